//! Inspects and manages an outbox: its backlog, recent events, dead letters, pauses and cleanup.
//!
//! Use [`OutboxAdmin`] to build an admin page, a health check or a maintenance job. The
//! `hare-outbox` command-line tool (Cargo feature `cli`) is built on the same API.
//!
//! An outbox is selected by its table name, so you do not need its entity. Custom columns of the
//! table are not read.
//!
//! ```no_run
//! # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
//! use hare_seaorm::admin::OutboxAdmin;
//! use hare_seaorm::relay::DeadLetterFilter;
//!
//! let outbox = OutboxAdmin::new(db).table("billing_outbox").topics(["billing.*"]);
//! outbox.check().await?.into_result()?;
//! let all = outbox.all_subscriptions();
//! let status = all.status().await?;
//! println!("{} pending, {} dead letters", status.total.pending, status.total.dead_lettered);
//! all.retry_dead_letters(&DeadLetterFilter::all()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Methods and commands
//!
//! | `hare-outbox` command | Method |
//! |---|---|
//! | `status` | [`AllSubscriptions::status`], [`OutboxAdmin::audit_log_status`] |
//! | `show`, `tail` | [`OutboxAdmin::show`], [`OutboxAdmin::tail`] |
//! | `retry` | [`AllSubscriptions::retry_waiting`] |
//! | `retrying list` | [`RetryingEvents::list`] |
//! | `retrying dead-letter` | [`RetryingEvents::dead_letter`] |
//! | `dead list` | [`AllSubscriptions::list_dead_letters`] |
//! | `dead show` | [`AllSubscriptions::show_dead_letter`] |
//! | `dead retry` | [`AllSubscriptions::retry_dead_letters`] |
//! | `dead delete` | [`AllSubscriptions::remove_dead_letters`] |
//! | `resend` | [`OutboxAdmin::resend`] |
//! | `cancel` | [`OutboxAdmin::cancel_scheduled`] |
//! | `pause`, `resume` | [`OutboxAdmin::pause`], [`OutboxAdmin::resume`] |
//! | `paused` | [`AllSubscriptions::pauses`] |
//! | `replay` | [`OutboxAdmin::relay_to`] |
//! | `subscriptions list` | [`OutboxAdmin::subscriptions`] |
//! | `cleanup` | [`OutboxAdmin::cleanup_published`], [`OutboxAdmin::cleanup_dead_lettered`] |
//! | `erase-tenant` | [`history::erase_tenant`](crate::history::erase_tenant) |
//! | `check` | [`OutboxAdmin::check`] |

mod all_subscriptions;
mod audit_log;
mod backfill;
#[cfg(feature = "dashboard")]
pub(crate) mod bulk_actions;
mod catch_up;
mod in_transaction;
mod pauses;
mod queues;
mod receiver;
mod resend;
mod retrying;
mod schedule;
#[cfg(feature = "dashboard")]
pub(crate) mod search;
mod shown;
mod subscription_changes;
mod subscription_creation;
mod subscriptions;
mod tail;
#[cfg(feature = "dashboard")]
pub(crate) mod tenant_erasure;
mod wait;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sea_orm::DatabaseConnection;

use crate::capture::Report;
use crate::capture::TableName;
use crate::check::{check_outbox, require_outbox};
use crate::connection::AnyPool;
use crate::delivery::OutboxDelivery;
use crate::error::Error;
use crate::outbox;
use crate::relay::{Cleanup, DeadLetters, OutboxHandle, OutboxRelay, Scope};
use crate::store::Store;
use crate::store::operate::cleanup::FinalState;
use crate::store::sql::table::table_ref;
use crate::store::verify::Needs;
use crate::wakeup::OutboxWakeup;

pub use crate::event::RecordedChanges;
pub use crate::event::disabling::{DisableReason, Disabled, MissedEvents, RecentError};
pub use crate::event::outage::Outage;
pub use crate::event::retrying::RetryingEvent;
pub use crate::event::subscription::EventInSubscription;
pub use crate::outbox::backlog::Counts;
pub use crate::outbox::listed::ListedEvent;
pub use crate::store::queue::attempts::FailedAttempt;
pub use crate::store::subscriptions::{CaughtUp, Resend};
pub use all_subscriptions::{AllSubscriptions, CombinedStatus};
pub use audit_log::AuditLogStatus;
pub use catch_up::CatchUp;
pub use in_transaction::InTransaction;
pub use pauses::{Pause, TopicPause};
pub use receiver::receiver;
pub use retrying::RetryingEvents;
pub use shown::{ShownEvent, WaitsFor};
pub use subscription_creation::CreateSubscription;
pub use subscriptions::SubscriptionStatus;
pub use tail::Tail;
pub use wait::WaitOutcome;

/// A handle for inspecting and managing one outbox.
///
/// See the [module documentation](crate::admin) for an example.
///
/// # Errors
///
/// Each method first verifies the tables and privileges that it needs. It returns an
/// [`Error::Config`] that lists the missing ones with their fixes. A handle and its clones remember
/// a success.
///
/// Most actions are recorded in `hare_operation` after they have taken effect. A call that fails to
/// record one returns that error.
#[doc(alias = "management", alias = "monitoring")]
#[derive(Debug, Clone)]
#[must_use]
pub struct OutboxAdmin {
    db: DatabaseConnection,
    table: TableName,
    outbox: OutboxHandle,
}

/// A snapshot of an outbox's undelivered events, returned by [`OutboxAdmin::status`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboxStatus {
    /// The counts for all topics together.
    pub total: Counts,
    /// The counts for each topic that has pending events or dead letters.
    pub topics: BTreeMap<String, Counts>,
    /// The receivers that are unavailable.
    pub outages: Vec<Outage>,
}

impl OutboxAdmin {
    /// Creates a handle for the built-in outbox, `hare_outbox`.
    ///
    /// Use [`table`](Self::table) to select another outbox.
    pub fn new(db: impl Into<AnyPool>) -> Self {
        let db = db.into();
        Self {
            db: db.plain().clone(),
            table: TableName::of::<outbox::Entity>(),
            outbox: OutboxHandle::new(db, Scope::Outbox),
        }
    }

    /// Sets the operator name that is recorded with this handle's changes, except for cleanups of
    /// published events.
    ///
    /// The [dashboard](../dashboard/index.html) shows these records. Without an operator name,
    /// only pauses, retries, resends and dead-lettering are recorded.
    pub fn operator(mut self, name: impl Into<String>) -> Self {
        self.outbox.set_operator(name.into());
        self
    }

    /// Selects a custom outbox by its table name.
    ///
    /// If the table is not in the connection's default schema, qualify the name, as in
    /// `accounts.outbox`.
    pub fn table(mut self, name: impl AsRef<str>) -> Self {
        let name = name.as_ref();
        let (schema, table) = match name.split_once('.') {
            Some((schema, table)) => (Some(schema.to_owned()), table.to_owned()),
            None => (None, name.to_owned()),
        };
        self.outbox
            .set_table(table_ref(schema.clone(), table.clone()));
        self.table = TableName { schema, table };
        self
    }

    /// Restricts the handle to the topics that match `patterns`.
    ///
    /// The patterns have the same syntax as in [`OutboxRelay::topics`]. The filter does not apply
    /// to [`check`](Self::check), [`show`](Self::show) or pauses.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.outbox
            .set_topics(patterns.into_iter().map(Into::into).collect());
        self
    }

    /// Sets the wakeup that notifies relays when an operation makes events deliverable.
    ///
    /// Defaults to the wakeup of the built-in outbox. Relays that the wakeup does not reach find
    /// the events at their next poll.
    pub fn wakeup(mut self, wakeup: Arc<dyn OutboxWakeup>) -> Self {
        self.outbox.set_wakeup(wakeup);
        self
    }

    /// Sets a test clock, by which this handle measures ages and due times, as in a cleanup.
    #[cfg(feature = "testing")]
    pub fn clock(mut self, clock: crate::store::sql::clock::TestClock) -> Self {
        self.outbox.clock = clock.into();
        self
    }

    /// Counts the pending events and dead letters, in total and per topic.
    ///
    /// This reads every undelivered event, so its cost grows with the backlog. For `hare_history`,
    /// use [`audit_log_status`](Self::audit_log_status).
    ///
    /// If the outbox has subscriptions, use [`all_subscriptions`](Self::all_subscriptions) or
    /// [select one](Self::subscription). Otherwise only the undispatched events are covered, and
    /// the handle logs the warning `hare.subscriptions_not_covered` once.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, and [`Error::Database`] if the
    /// query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    #[doc(alias = "lag", alias = "queue depth", alias = "health check")]
    pub async fn status(&self) -> Result<OutboxStatus, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::STATUS).await?;
        store.require_queue(&[]).await?;
        let backlogs = store.backlog_by_topic(&topics).await?;
        self.outbox.warn_about_subscriptions().await;
        let mut status = OutboxStatus::default();
        for (topic, counts) in backlogs {
            status.total.add(&counts);
            status.topics.insert(topic, counts);
        }
        if status.total.retrying + status.total.retry_due > 0 {
            status.outages = store.find_outages(&topics, None).await?;
        }
        Ok(status)
    }

    /// Returns a handle for listing, retrying and deleting dead letters.
    ///
    /// If the outbox has subscriptions, use [`all_subscriptions`](Self::all_subscriptions) or
    /// [select one](Self::subscription). Otherwise only the undispatched events are covered, and
    /// the handle logs the warning `hare.subscriptions_not_covered` once.
    #[doc(alias = "DLQ", alias = "dead letter queue")]
    pub fn dead_letters(&self) -> DeadLetters<'_, outbox::Entity> {
        self.outbox.dead_letters()
    }

    /// Skips the backoff of all events that are waiting for a retry, and returns their number.
    ///
    /// Call this method after you have fixed the cause of the failures, because the next attempt
    /// may be hours away. It does not reset attempt counts. It wakes the relays that share this
    /// handle's [`wakeup`](Self::wakeup).
    ///
    /// Every relay also probes its unavailable receivers of this handle's [`topics`](Self::topics)
    /// within a poll, even before their `Retry-After` has ended. Relays learn of the retry from
    /// `hare_operation`. The events of an outage are due already, so the result does not count
    /// them.
    ///
    /// If the outbox has subscriptions, use [`all_subscriptions`](Self::all_subscriptions) or
    /// [select one](Self::subscription). Otherwise only the undispatched events are covered, and
    /// the handle logs the warning `hare.subscriptions_not_covered` once.
    ///
    /// ```no_run
    /// # use hare_seaorm::admin::OutboxAdmin;
    /// # async fn retry(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let retried = OutboxAdmin::new(db).topics(["billing.*"]).retry_waiting().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or the wakeup is invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some events may
    /// already be due. Call the method again to process the rest.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already be due. Relays find them at their next poll.
    #[doc(alias = "retry now", alias = "skip backoff")]
    pub async fn retry_waiting(&self) -> Result<u64, Error> {
        Ok(self.outbox.retry_waiting().await?.events)
    }

    /// Returns a cleanup that deletes the events published more than `older_than` ago.
    ///
    /// Awaiting it returns their number. It applies only to this handle's [`topics`](Self::topics)
    /// and uses the database's clock. After an event is deleted, its idempotency key can be used
    /// again. To delete old events automatically, set [`OutboxRelay::retention`].
    ///
    /// Events are deleted in batches, and each batch commits on its own. The cleanup does not wait
    /// for writers, except on MySQL if a writer has locked a row that is to be deleted.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use hare_seaorm::admin::OutboxAdmin;
    /// # async fn clean(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// const WEEK: Duration = Duration::from_hours(7 * 24);
    /// let admin = OutboxAdmin::new(db);
    /// let deleted = admin.cleanup_published(WEEK).await?;
    /// let deleted_in_small_batches = admin.cleanup_published(WEEK).batch_size(100).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The cleanup returns [`Error::Config`] if a topic pattern or the batch size is invalid, or if
    /// this handle is for one [subscription](Self::subscription).
    ///
    /// It returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some events may
    /// already be deleted. Run the cleanup again to delete the rest.
    #[doc(alias = "purge", alias = "prune")]
    pub fn cleanup_published(&self, older_than: Duration) -> Cleanup<'_, outbox::Entity> {
        self.outbox.cleanup(FinalState::Published, older_than)
    }

    /// Returns a cleanup that deletes the events dead-lettered more than `older_than` ago.
    ///
    /// It works like [`cleanup_published`](Self::cleanup_published), but also accepts a handle for
    /// one subscription. It unblocks the later events of the affected ordering keys, and wakes
    /// relays to deliver them. It keeps a dead letter until its failure handlers have run.
    pub fn cleanup_dead_lettered(&self, older_than: Duration) -> Cleanup<'_, outbox::Entity> {
        self.outbox.cleanup(FinalState::DeadLettered, older_than)
    }

    /// Creates a relay that sends this handle's table and topics to `delivery`.
    ///
    /// Use it to [replay](OutboxRelay::replay) delivered events.
    pub fn relay_to(&self, delivery: impl OutboxDelivery) -> OutboxRelay {
        OutboxRelay::for_handle(&self.outbox, delivery)
    }

    /// Checks the outbox table's columns, indexes and sequence.
    ///
    /// The table must exist, have the columns and indexes that the library needs, and assign
    /// sequence numbers in increasing order. To check captured entities as well, call
    /// [`capture::check`](crate::capture::check()) from the application that defines them.
    ///
    /// Run it with the relay's role. It reports each table, column and privilege that any relay of
    /// this outbox needs and lacks. It warns of a subscription's topic that looks like a
    /// misspelling of a recent one.
    ///
    /// The check also reports an unfinished [switch back](Self::switch_back), statement-based
    /// binary logging, an untested engine, row-level security that hides events from this role, and
    /// SQLite without a temporary directory. Subscriptions are checked only if there is no other
    /// problem.
    ///
    /// # Errors
    /// Returns [`Error::Database`] if the database's catalog cannot be read. Problems with the
    /// table are listed in the [`Report`] instead.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn check(&self) -> Result<Report, Error> {
        let mut report = check_outbox(&self.db, &self.table).await?;
        if report.problems().is_empty() && !self.is_audit_log() {
            self.check_relay(&mut report).await?;
        }
        Ok(report)
    }

    /// Returns the same handle for another queue.
    fn with_scope(&self, scope: Scope) -> Self {
        Self {
            db: self.db.clone(),
            table: self.table.clone(),
            outbox: self.outbox.with_scope(scope),
        }
    }

    /// Fails with [`Error::Config`] unless the table exists and has the columns of an outbox.
    pub(crate) async fn require_table(&self) -> Result<(), Error> {
        require_outbox(&self.store()?, &self.table).await
    }

    /// Like [`store`](Self::store), but also [verifies](Store::verify) `needs`.
    pub(crate) async fn verified(&self, needs: Needs) -> Result<Store, Error> {
        let store = self.store()?;
        store.verify(needs).await?;
        Ok(store)
    }

    /// Returns the store that runs statements on this outbox's table.
    ///
    /// Fails with [`Error::Config`] if a topic pattern is invalid.
    pub(crate) fn store(&self) -> Result<Store, Error> {
        let (store, _topics) = self.outbox.checked_store()?;
        Ok(store)
    }
}
