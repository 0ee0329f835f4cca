//! Erases all events of one tenant.
//!
//! Each event becomes a tombstone. Deleting it would raise the horizon, which shortens the known
//! history of the entity's other rows, and could remove the anchor of a feed position.
//!
//! Invariant: every event is erased, is reported, provably belongs to another tenant, or has a
//! topic that the caller has declared as shared. Tested in `tests/history/tenant_erasure.rs`,
//! `tests/life/tenants/erasure.rs` and the simulation.

mod batch;
mod parents;
mod passes;
mod report;
mod selector;

use std::collections::BTreeMap;

use derive_where::derive_where;
use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, Value};

use self::batch::Discards;
use self::passes::Erasure;
pub use self::report::TenantErasureReport;
use self::selector::TenantSelector;
use crate::capture::TableName;
use crate::capture::schema::registration::custom_outboxes;
use crate::connection::{Conn, Kind, attribution};
use crate::error::{ConfigError, Error};
use crate::event::topics::{TopicFilter, parse_patterns};
use crate::outbox;
use crate::store::sql::clock::Clock;

/// Permanently erases a tenant's delivered events from every outbox of this program, and its
/// changes from `hare_history`. The erasure runs when you await the result.
///
/// `namespaces` are those of your [`TenantTopics`](crate::TenantTopics). The call erases:
///
/// - The tenant's changes and snapshots. Those from before the tenant was declared are found if
///   their payload has the tenant's field.
/// - Its [custom events](crate::OutboxMessage::tenant), including those in `namespaces`.
/// - Every event that has the tenant in the `#[hare(tenant)]` column of a custom outbox.
/// - The events without a tenant that have the ordering key of one of its rows, such as those of an
///   invoice's lines. If the row has no event left, the call reads it from its table.
/// - The failure events and `hare.disabled` events that these have caused.
///
/// The report lists the topic of every other event, unless that belongs to a tenant that differs in
/// more than letter case. [Declare](EraseTenant::shared_topics) those that hold no tenant's data.
///
/// Two attributions can be wrong. If a row has moved to another tenant and its changes have since
/// expired, its children's older events count as the new tenant's. And if tenants are texts, the
/// `invoice` of `public.invoice.paid` counts as one, so a namespace must have no such topic.
///
/// An event loses its payload, headers, keys and failed attempts. Its id, topic, times and custom
/// columns remain until a cleanup deletes it. Replays and new subscriptions skip it. A listener or
/// pull that has yet to read it is asked to reload. The audit log of operator actions is not
/// changed, and can name topics, ordering keys and schedule keys. Nor are the
/// [recent errors](crate::Subscription::disable_after) of a subscription, which the log has too.
///
/// Delete the tenant's rows first, because the events of those deletes contain the data again.
/// Undelivered events are left as they are, so repeat the call until the report
/// [is complete](TenantErasureReport::is_complete).
///
/// The call scans each table twice, or four times if it has a tenant's column, and reads every
/// event without a tenant. Without an index of the ordering keys, it scans them again for each
/// 8,192 such events. On a pool, each transaction erases at most 256 events.
///
/// ```
/// # use hare_seaorm::{Error, history};
/// # async fn erase(db: sea_orm::DatabaseConnection) -> Result<(), Error> {
/// let erasure = history::erase_tenant(7, &[], &db).shared_topics(["shop.plan.*"]);
/// let report = erasure.cancel_scheduled().await?;
/// if !report.is_complete() {
///     println!("not erased yet: {report:?}");
/// }
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// These errors erase nothing:
///
/// - [`Error::Validation`] if `tenant` is NULL or ends with a space, or if a namespace is invalid.
/// - [`Error::Unsupported`] if several schemas share a table of events, in a PostgreSQL transaction
///   above `READ COMMITTED`, or in any transaction if the call is to discard events.
/// - [`Error::Config`] if the database has no outbox, if row-level security hides rows from the
///   role, or if a shared topic is not a valid pattern.
///
/// After [`Error::Database`] or [`Error::Retryable`], call it again.
///
/// # Cancel safety
///
/// If cancelled, some events may already be erased. Call it again.
#[doc(alias = "GDPR", alias = "offboarding", alias = "delete_tenant")]
pub fn erase_tenant<'a>(
    tenant: impl Into<Value>,
    namespaces: &[&str],
    db: &'a impl ConnectionTrait,
) -> EraseTenant<'a> {
    let mut outboxes = BTreeMap::from([(TableName::of::<outbox::Entity>(), Vec::new())]);
    for outbox in custom_outboxes() {
        let columns = outboxes.entry(outbox.table).or_default();
        columns.extend(outbox.tenant.map(|(column, _)| column.to_owned()));
    }
    EraseTenant {
        conn: Conn::new(db),
        tenant: tenant.into(),
        namespaces: namespaces.iter().map(|it| (*it).to_owned()).collect(),
        outboxes,
        fields: None,
        shared_topics: Vec::new(),
        kept_columns: Vec::new(),
        discards: Discards::default(),
        clock: Clock::default(),
        on_progress: Some(&|_| ()),
    }
}

/// The builder of [`erase_tenant`]. The erasure runs when you await it.
#[derive_where(Debug)]
#[derive_where(skip_inner)]
#[must_use = "nothing is erased unless you `.await` it"]
pub struct EraseTenant<'a> {
    conn: Conn<'a>,
    tenant: Value,
    namespaces: Vec<String>,
    /// Each outbox, with the names that its tenant's column may have.
    pub(crate) outboxes: BTreeMap<TableName, Vec<String>>,
    /// The names of the tenant's field in any row, if the entities are unknown.
    pub(crate) fields: Option<Vec<String>>,
    shared_topics: Vec<String>,
    kept_columns: Vec<String>,
    discards: Discards,
    clock: Clock,
    /// Gets the number of erased events after each batch. Without it, they are only counted.
    pub(crate) on_progress: Option<&'a (dyn Fn(usize) + Sync)>,
}

impl EraseTenant<'_> {
    /// Declares that the events of these topics hold no tenant's data, unless they provably belong
    /// to one. The report then does not [list](TenantErasureReport::skipped_topics) them.
    ///
    /// Each pattern is a topic, or a prefix followed by `*`. Further calls add patterns.
    pub fn shared_topics(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.shared_topics
            .extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Declares that these custom outbox columns hold no tenant's data, or that you clear them
    /// yourself. The report then does not [list](TenantErasureReport::remaining_columns) them.
    pub fn keep_columns(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.kept_columns.extend(names.into_iter().map(Into::into));
        self
    }

    /// Also [cancels](crate::outbox::cancel) the tenant's scheduled events that no relay has
    /// claimed, with or without a schedule key. That includes debounced ones.
    #[doc(alias = "reminders")]
    pub fn cancel_scheduled(mut self) -> Self {
        self.discards.scheduled = true;
        self
    }

    /// Also deletes the tenant's dead letters, in the outbox and in every subscription.
    ///
    /// The later events of their keys are then delivered. If a dead letter is the delete of a row,
    /// its consumer keeps that row.
    pub fn delete_dead_letters(mut self) -> Self {
        self.discards.dead_letters = true;
        self
    }

    /// Sets a test clock, by which the erasure decides whether a scheduled event is due.
    #[cfg(feature = "testing")]
    pub fn clock(mut self, clock: crate::store::sql::clock::TestClock) -> Self {
        self.clock = clock.into();
        self
    }

    async fn run(self) -> Result<TenantErasureReport, Error> {
        let selector = TenantSelector::new(&self.tenant, &self.namespaces, self.fields)?;
        let shared = match self.shared_topics.as_slice() {
            [] => Vec::new(),
            texts => parse_patterns("shared_topics", texts)
                .map_err(|problems| ConfigError { problems })?,
        };
        if self.conn.is_mock() {
            return Ok(TenantErasureReport::default());
        }
        if self.discards != Discards::default() && !matches!(self.conn.kind(), Kind::Pool(_)) {
            return Err(Error::cannot(
                "discard a tenant's events in a transaction",
                "relays would wait for it; pass the pool",
            ));
        }
        let erasure = Erasure {
            conn: self.conn,
            selector: &selector,
            shared: TopicFilter::including(shared),
            discards: self.discards,
            clock: self.clock,
            on_progress: self.on_progress,
        };
        let mut report = attribution::as_library(erasure.run(self.outboxes)).await?;
        (report.remaining_columns).retain(|name| !self.kept_columns.contains(name));
        Ok(report)
    }
}

impl<'a> IntoFuture for EraseTenant<'a> {
    type Output = Result<TenantErasureReport, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}
