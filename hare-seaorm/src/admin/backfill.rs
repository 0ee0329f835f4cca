//! Requests and cancels the backfill of an existing subscription.
//!
//! Invariant: every row is read after the last request, because a request resets the position and
//! revokes the lease in one statement. Tested in `tests/subscriptions/backfill_again.rs`.

use futures_util::future::BoxFuture;
use sea_orm::Value;

use super::OutboxAdmin;
use crate::error::Error;
use crate::event::tenant;
use crate::event::topics::quote;
use crate::store::subscriptions::in_transaction::Change;

/// The builder of [`OutboxAdmin::backfill_subscription`]. The request is made when you await it.
#[derive(Debug)]
#[must_use = "no backfill is requested unless you `.await` it"]
pub struct BackfillSubscription<'a> {
    admin: &'a OutboxAdmin,
    name: String,
    tenant: Option<Value>,
}

impl BackfillSubscription<'_> {
    /// Restricts the backfill to the rows of one tenant. It leaves out entities without a tenant.
    ///
    /// If an earlier backfill is unfinished or cancelled, the new one also covers its tenants.
    pub fn tenant(mut self, tenant: impl Into<Value>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }
}

impl<'a> IntoFuture for BackfillSubscription<'a> {
    type Output = Result<(), Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let tenant = self.tenant.as_ref().map(tenant::required).transpose()?;
            let scope =
                (tenant.as_ref()).map_or_default(|it| format!(" for the tenant {}", quote(it)));
            let (admin, name) = (self.admin, self.name);
            let description = format!("Requested a backfill of the subscription {name}{scope}");
            let change = Change::Backfill(name.clone(), tenant);
            admin.change_start(&name, change, description).await?;
            Ok(())
        })
    }
}

impl OutboxAdmin {
    /// Requests a snapshot of each existing row for one subscription, as [`Start::Backfill`] does
    /// for a new one. Use it to rebuild or repair a copy of the data.
    ///
    /// ```no_run
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// hare_seaorm::admin::OutboxAdmin::new(db).backfill_subscription("search").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The call stores the request, records it in the audit log and returns. A relay that serves
    /// the subscription then runs the backfill, and another continues after a crash. The
    /// subscription is reported as starting until all snapshots are written. A backfill that is
    /// already running starts over, so every row is read after the call.
    ///
    /// No other subscription or listener gets the snapshots. They have new ids, so a
    /// [`once`](crate::Subscription::once) handler processes them. Delivery continues meanwhile,
    /// and each snapshot is in order with the changes of its row. A pause or a dead letter blocks
    /// snapshots like other events. A deleted row has no snapshot, so the consumer must remove its
    /// leftover rows itself.
    ///
    /// The subscription need not have started with a backfill. The backfill fails if the relay has
    /// no entity whose snapshot topic matches, if the handler has conditions, or if the relay lacks
    /// a backfill's privileges. The subscription is then reported as `start_failed`, and the relay
    /// logs the cause as `hare.subscription_start_failed`. It retries at each poll, until you fix
    /// the cause or [cancel the backfill](Self::cancel_backfill).
    ///
    /// Any relay that serves the subscription can run the backfill, and reads only the entities
    /// that its program has and the rows that its role sees. Finish a rolling deploy first. An
    /// entity with `topic_with` always counts as a match, even if none of its snapshots is
    /// selected.
    ///
    /// [`Start::Backfill`]: crate::Start::Backfill
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, is disabled or is still
    /// getting its retained or missed events, and during a [switch back](Self::switch_back).
    /// Returns [`Error::Validation`] for a tenant that is NULL or ends with a space, and
    /// [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the backfill may be requested without an audit log entry.
    #[doc(alias = "rebuild", alias = "resync", alias = "reindex")]
    pub fn backfill_subscription(&self, name: &str) -> BackfillSubscription<'_> {
        BackfillSubscription {
            admin: self,
            name: name.to_owned(),
            tenant: None,
        }
    }

    /// Ends the unfinished backfill of a subscription. Returns `false` if it has none.
    ///
    /// The snapshots that are already written are still delivered.
    /// [`wait_until_handled`](Self::wait_until_handled) reports the cancellation until you request
    /// another backfill, or [dismiss](Self::dismiss_backfill) this one.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, and [`Error::Database`] or
    /// [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the backfill may have ended without an audit log entry.
    pub async fn cancel_backfill(&self, name: &str) -> Result<bool, Error> {
        let description = format!("Cancelled the backfill of the subscription {name}");
        let change = Change::CancelBackfill(name.to_owned());
        self.change_start(name, change, description).await
    }

    /// Accepts that a subscription lacks the rest of its [cancelled](Self::cancel_backfill)
    /// backfill, so that it can count as handled again. Returns `false` if it has none.
    ///
    /// # Errors
    /// Returns the same errors as [`cancel_backfill`](Self::cancel_backfill).
    ///
    /// # Cancel safety
    /// If cancelled, the backfill may be dismissed without an audit log entry.
    pub async fn dismiss_backfill(&self, name: &str) -> Result<bool, Error> {
        let description = format!("Dismissed the cancelled backfill of the subscription {name}");
        let change = Change::DismissBackfill(name.to_owned());
        self.change_start(name, change, description).await
    }
}
