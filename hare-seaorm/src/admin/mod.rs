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
//! let status = outbox.status().await?;
//! println!("{} pending, {} dead letters", status.total.pending, status.total.dead_lettered);
//! outbox.dead_letters().retry(&DeadLetterFilter::all()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Subscriptions
//!
//! A handle covers the outbox table and all its subscriptions, until
//! [`subscription`](OutboxAdmin::subscription) narrows it to one. An event counts once for each
//! subscription. A call looks up the current subscriptions and changes them in turn, so it is not
//! atomic.
//!
//! # JSON
//!
//! The statuses and events implement `Serialize`, with the field names of `hare-outbox --json`.
//! Times are RFC 3339 with milliseconds, and errors have no credentials. Payloads and headers stay
//! unchanged, which requires one of serde_json's serialisers.
//!
//! # Methods and commands
//!
//! | `hare-outbox` command | Method |
//! |---|---|
//! | `status` | [`OutboxAdmin::status`], [`OutboxAdmin::audit_log_status`] |
//! | `show`, `tail` | [`OutboxAdmin::show`], [`OutboxAdmin::tail`] |
//! | `retry` | [`OutboxAdmin::retry_waiting`] |
//! | `retrying list` | [`RetryingEvents::list`] |
//! | `retrying dead-letter` | [`RetryingEvents::dead_letter`] |
//! | `dead list` | [`DeadLetters::list`] |
//! | `dead show` | [`DeadLetters::show`] |
//! | `dead retry` | [`DeadLetters::retry`] |
//! | `dead delete` | [`DeadLetters::remove`] |
//! | `resend` | [`OutboxAdmin::resend`] |
//! | `cancel` | [`OutboxAdmin::cancel_scheduled`] |
//! | `pause`, `resume` | [`OutboxAdmin::pause`], [`OutboxAdmin::resume`] |
//! | `paused` | [`OutboxAdmin::pauses`] |
//! | `replay` | [`OutboxAdmin::relay_to`] |
//! | `subscriptions list` | [`OutboxAdmin::subscriptions`] |
//! | `cleanup` | [`OutboxAdmin::cleanup_published`], [`OutboxAdmin::cleanup_dead_lettered`] |
//! | `erase-tenant` | [`history::erase_tenant`](crate::history::erase_tenant) |
//! | `check` | [`OutboxAdmin::check`] |

mod audit_log;
mod backfill;
#[cfg(feature = "dashboard")]
pub(crate) mod bulk_actions;
mod catch_up;
mod cleanup;
mod dead_letters;
mod in_transaction;
pub(crate) mod obstacles;
mod pauses;
mod queue_actions;
mod queues;
mod receiver;
mod resend;
mod retrying;
mod schedule;
#[cfg(feature = "dashboard")]
pub(crate) mod search;
mod shown;
mod status;
mod subscription_changes;
mod subscription_creation;
mod subscriptions;
mod tail;
#[cfg(feature = "dashboard")]
pub(crate) mod tenant_erasure;
mod wait;

use std::sync::Arc;

use sea_orm::DatabaseConnection;

use crate::capture::Report;
use crate::capture::TableName;
use crate::check::{check_outbox, require_outbox};
use crate::connection::AnyPool;
use crate::delivery::OutboxDelivery;
use crate::error::Error;
use crate::outbox;
use crate::relay::{OutboxHandle, OutboxRelay, Scope};
use crate::store::Store;
use crate::store::sql::table::table_ref;
use crate::store::verify::Needs;
use crate::wakeup::OutboxWakeup;

pub use crate::event::RecordedChanges;
pub use crate::event::disabling::{DisableReason, Disabled, MissedEvents, RecentError};
pub use crate::event::outage::Outage;
pub use crate::event::pause::TopicPause;
pub use crate::event::retrying::RetryingEvent;
pub use crate::event::subscription::EventInSubscription;
pub use crate::event::waits_for::WaitsFor;
pub use crate::outbox::backlog::Counts;
pub use crate::outbox::listed::ListedEvent;
pub use crate::store::queue::attempts::FailedAttempt;
pub use crate::store::subscriptions::{CaughtUp, Resend};
pub use audit_log::AuditLogStatus;
pub use backfill::BackfillSubscription;
pub use catch_up::CatchUp;
pub use cleanup::Cleanup;
pub use dead_letters::DeadLetters;
pub use in_transaction::InTransaction;
pub use pauses::Pause;
pub use receiver::receiver;
pub use retrying::RetryingEvents;
pub use shown::{ShownDeadLetter, ShownEvent, Stage};
pub use status::{OutboxStatus, SubscriptionCounts};
pub use subscription_creation::CreateSubscription;
pub use subscriptions::{SubscriptionState, SubscriptionStatus};
pub use tail::Tail;
pub use wait::WaitOutcome;

/// A handle for inspecting and managing one outbox and its subscriptions.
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
    /// binary logging, an untested engine, row-level security that hides events from this role, the
    /// privileges of public roles, and SQLite without a temporary directory. This role's privileges
    /// and the subscriptions are checked only if [`Report::accept`] can remove all other problems.
    ///
    /// # Errors
    /// Returns [`Error::Database`] if the database's catalog cannot be read. Problems with the
    /// table are listed in the [`Report`] instead.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn check(&self) -> Result<Report, Error> {
        let mut report = check_outbox(&self.db, &self.table).await?;
        if report.is_acceptable() && !self.is_audit_log() {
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
