//! Creates, changes, enables and removes subscriptions in the application's transaction.

use derive_where::derive_where;
use futures_util::{FutureExt, TryFutureExt};
use sea_orm::ConnectionTrait;

use super::OutboxAdmin;
use crate::connection::{Conn, Visibility};
use crate::error::{ConfigError, Error};
use crate::event::disabling::MissedEvents;
use crate::event::subscription::{about_subscription, definition_problems, name_problem};
use crate::outbox::{check_connection, retry_on_conflict};
use crate::store::check::survey::Survey;
use crate::store::subscriptions::in_transaction::{Author, Change, DURING, Registry};
use crate::transaction::{Written, atomic};
use crate::wakeup::SignalBatch;

impl OutboxAdmin {
    /// Returns a handle that changes subscriptions in the transaction `txn`.
    ///
    /// The change commits or rolls back together with your own rows, such as a customer's endpoint.
    ///
    /// ```no_run
    /// # use hare_seaorm::admin::OutboxAdmin;
    /// # use sea_orm::TransactionTrait;
    /// # async fn example(db: hare_seaorm::Connection) -> Result<(), hare_seaorm::Error> {
    /// let admin = OutboxAdmin::new(db.clone());
    /// # let txn = db.begin().await.unwrap();
    /// let subscriptions = admin.in_transaction(&txn);
    /// subscriptions.create_subscription("endpoint-7").topics(["order.paid"]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The calls use no other connection of the pool. On a pool, each commits at once.
    pub fn in_transaction<'a>(&'a self, txn: &'a impl ConnectionTrait) -> InTransaction<'a> {
        InTransaction {
            admin: self,
            conn: Conn::new(txn),
        }
    }
}

/// Creates, changes, enables and removes subscriptions in a transaction. Get it from
/// [`OutboxAdmin::in_transaction`].
///
/// A call reads and writes a few rows, however many events and subscriptions there are. After the
/// commit, a relay adds or discards the events that the change concerns. That subscription's
/// deliveries wait until it has done so.
///
/// The role needs `SELECT`, `INSERT`, `UPDATE` and `DELETE` on `hare_subscription`, and `SELECT` on
/// the outbox. The changes are the application's, so they are not in the audit log of operators.
///
/// # Concurrency
///
/// An open transaction delays no delivery, except on SQLite, which has one writer at a time. It
/// delays other changes of the same subscription, and its start. A change during that
/// subscription's backfill can deadlock with it.
///
/// On MariaDB and MySQL, a call does not start the snapshot of a REPEATABLE READ transaction. It
/// reads on a side connection, as [`cancel`](crate::outbox::cancel) does. At that level, two rare
/// cases also delay the creation of subscriptions with neighbouring names: a change or removal of a
/// name that does not exist, and the creation of one that was just in use.
///
/// In a PostgreSQL transaction above READ COMMITTED, a call sees only the subscriptions of the
/// snapshot. It returns [`Error::Retryable`] if a relay has updated its subscription since.
///
/// # Errors
///
/// A call that fails changes nothing, and the transaction can continue unless the error is
/// [`Error::Retryable`]. It returns [`Error::Config`] if a name or a pattern is invalid or a
/// migration is missing, and [`Error::Database`] if a statement fails.
///
/// # Cancel safety
///
/// Dropping a call has the same effect as for [`enqueue_many`](crate::outbox::enqueue_many()).
#[derive(Clone, Copy)]
#[derive_where(Debug)]
#[must_use]
pub struct InTransaction<'a> {
    pub(super) admin: &'a OutboxAdmin,
    #[derive_where(skip)]
    conn: Conn<'a>,
}

impl InTransaction<'_> {
    /// Replaces the topics of a subscription, for the events that are dispatched after the commit.
    ///
    /// A new pattern also applies to the scheduled events that are not due yet. A relay discards
    /// the pending events and dead letters of all other topics, so that they block no key. It lets
    /// the sends in flight finish first.
    ///
    /// # Errors
    /// Also returns [`Error::Config`] if the subscription does not exist, or is still getting the
    /// retained events.
    pub async fn set_subscription_topics<T: Into<String>>(
        self,
        name: &str,
        patterns: impl IntoIterator<Item = T>,
    ) -> Result<(), Error> {
        let topics: Vec<String> = patterns.into_iter().map(Into::into).collect();
        ConfigError::check(definition_problems(name, &topics))?;
        self.run(Change::SetTopics(name.to_owned(), topics))
            .await
            .map(drop)
    }

    /// Enables a [disabled](crate::Subscription::disable_after) subscription. Returns `false`, and
    /// changes nothing, if it is not disabled.
    ///
    /// It gets the events of the transaction and of later commits, and the scheduled events that
    /// are not due yet.
    ///
    /// With [`MissedEvents::Send`], a relay first queues the events of its topics that it has not
    /// received, from the oldest that was undelivered when it was disabled. Each starts again at
    /// its first attempt. That includes deleted dead letters. It leaves out erased events, and
    /// [skipped](crate::DeadLetterPolicy::Skip) dead letters that a later event of their key may
    /// have overtaken. No cleanup deletes published events until they are queued.
    ///
    /// # Errors
    /// Also returns [`Error::Config`] if the subscription does not exist. With
    /// [`MissedEvents::Send`], it returns [`Error::Unsupported`] if a missed event is past its
    /// retention. To send the others, pass [`MissedEvents::SendRetained`].
    #[doc(alias = "recover", alias = "reactivate")]
    pub async fn enable_subscription(
        self,
        name: &str,
        missed: MissedEvents,
    ) -> Result<bool, Error> {
        ConfigError::check(name_problem(name).map(|problem| about_subscription(name, &problem)))?;
        self.run(Change::Enable(name.to_owned(), missed)).await
    }

    /// Removes a subscription. Returns `false` if none has the name `name` now.
    ///
    /// After the commit, relays claim no more of its events, but may still send those in flight.
    /// Its pending events and dead letters no longer keep the outbox from being cleaned up, and are
    /// deleted with their events. If row-level security may hide subscriptions from a role, its
    /// cleanups fail on such rows, so use [`OutboxAdmin::remove_subscription`] instead.
    ///
    /// # Errors
    /// See [`InTransaction`].
    pub async fn remove_subscription(self, name: &str) -> Result<bool, Error> {
        Ok(name_problem(name).is_none() && self.run(Change::Remove(name.to_owned())).await?)
    }

    /// Applies `change`, and returns whether it had an effect.
    pub(super) async fn run(self, change: Change) -> Result<bool, Error> {
        check_connection(self.conn)?;
        let names = self.admin.store()?.for_outbox().into_names();
        let attempt = || {
            let (names, change) = (names.clone(), change.clone());
            let mut signals = SignalBatch::default();
            for wakeup in self.admin.outbox.wakeups() {
                signals.add(&wakeup, []);
            }
            let written = atomic(self.conn, move |conn| {
                Box::pin(async move {
                    let registry = Registry::open(conn, &names, Author::Application).await?;
                    if let (Change::Create(_, abandoned), false) = (&change, registry.has_any) {
                        let survey =
                            Survey::Caller(conn.outside_snapshot(Visibility::Committed), &names);
                        survey.require_no_direct_relay(abandoned).await?;
                    }
                    let value = registry.apply(change).await?;
                    Ok(Written { value, signals })
                })
            });
            written.map_err(|source| Error::database(DURING, source))
        };
        retry_on_conflict(self.conn, attempt).boxed().await
    }
}
