//! The relay, which delivers events from the outbox at least once and in order per ordering key.
//!
//! Start with [`OutboxRelay`]. It can also [delete old events](OutboxRelay::retention) and
//! [replay](OutboxRelay::replay) delivered ones. To run your own code after each delivery outcome,
//! implement [`RelayObserver`]. To measure the backlog or manage dead letters, use
//! [`OutboxAdmin`](crate::admin::OutboxAdmin).
//!
//! To deliver each event to several consumers, use [`Subscription`]s.
//!
//! # How a relay works
//!
//! A relay runs an independent pipeline for each [receiver](crate::Receiver). A pipeline repeats
//! three steps:
//!
//! - It *claims* a batch of due events, which gives it a [lease](OutboxRelay::lease) on them.
//! - It passes the events to its [delivery](crate::OutboxDelivery), in order per key.
//! - It records the outcomes, with one statement each for delivered, failed and released events.
//!   The outcomes of [individual calls](crate::OutboxDelivery::sends_individually) are recorded as
//!   they arrive.
//!
//! Between claiming and recording, the relay holds only leases: no transaction, lock or connection.
//! A crash at any point therefore loses nothing. The leases expire, and the events are delivered
//! again.

mod background;
mod batch;
mod limits;
pub(crate) mod listen;
mod mode;
mod observer;
mod options;
mod outbox_handle;
mod pipeline;
mod planner;
mod replay;
mod run;
mod shared;
mod subscription_api;
mod subscriptions;
mod verify;

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use sea_orm::{EntityTrait, IdenStatic, Iterable};
use tokio::sync::OnceCell;

use crate::capture::labels;
use crate::capture::{Finding, TableName};
use crate::connection::AnyPool;
use crate::context::with_capture;
use crate::delivery::{OutboxDelivery, StopSignal};
use crate::error::{ConfigError, Error};
use crate::event::subscription::about_subscription;
use crate::outbox::{self, OutboxEntity};
use crate::wakeup::OutboxWakeup;

pub use crate::event::DeadLetterFilter;
pub use crate::event::cause::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
pub use crate::event::subscription::Start;
pub use batch::marks::{PREVIOUS_HEADER, REPLAY_HEADER};
use mode::Mode;
pub use observer::{
    DeadLettered, Delivered, Failed, LeasesLost, PollFailed, RelayObserver, Released,
};
pub use options::policy::DeadLetterPolicy;
pub use options::retention::Retention;
pub(crate) use outbox_handle::{OutboxHandle, Scope};
pub(crate) use pipeline::is_inside_delivery;
pub(crate) use replay::hold::{require_outbox_name, while_held};
pub use replay::{Progress, Replay};
use run::handle::LastRun;
pub use run::handle::RelayHandle;
use run::loops::{self, Loops};
use shared::context::RunContext;
use shared::health::HealthSource;
pub use shared::health::{ReceiverHealth, ReceiverState, RelayHealth};
use shared::queue::Consumer;
use shared::state::RelayState;
use shared::telemetry;
pub use subscriptions::Subscription;

const NOT_FOR_SUBSCRIPTIONS: &str = "this relay has a delivery instead of subscriptions: create it \
    with `OutboxRelay::with_subscriptions`";

/// Delivers the events of one outbox table.
///
/// Any number of relays can share a table, in one process or many. Each event is delivered at least
/// once. A failed delivery is retried with exponential backoff and jitter, and blocks only its own
/// ordering key in the meantime.
///
/// A key's committed events are delivered in the order in which they were written, which can differ
/// from commit order if several rows share the key. A duplicate can arrive after later events of
/// its key, so consumers must deduplicate by event id. `docs/reference/guarantees.md` in the source
/// repository lists every exception.
///
/// ```no_run
/// # use hare_seaorm::{CallableDelivery, OutboxRelay, outbox};
/// # async fn start(db: hare_seaorm::Connection) -> Result<(), Box<dyn std::error::Error>> {
/// let print = CallableDelivery::new(|event: outbox::Model| async move {
///     println!("{} {}", event.topic, event.payload.as_str());
///     Ok::<_, std::io::Error>(())
/// });
/// let relay = OutboxRelay::new(db.clone(), print).batch_size(500).start().await?;
/// // ... run the application ...
/// relay.stop().await;
/// # Ok(())
/// # }
/// ```
#[doc(
    alias = "dispatcher",
    alias = "publisher",
    alias = "poller",
    alias = "worker"
)]
#[must_use = "a relay does nothing until it is started"]
pub struct OutboxRelay<E: OutboxEntity = outbox::Entity> {
    outbox: OutboxHandle<E>,
    mode: Mode<E::Model>,
    /// Whether a subscription was added to a direct relay, which the relay reports when it starts.
    has_misplaced_subscription: bool,
    observer: Option<Arc<dyn RelayObserver>>,
    /// The problems of the startup check that do not stop the relay.
    accepted: Vec<Finding>,
    /// Set once the relay has verified its setup.
    verified: OnceCell<()>,
    state: Arc<RelayState>,
    last_run: Mutex<LastRun>,
    loops: Loops<E>,
}

impl<E: OutboxEntity> fmt::Debug for OutboxRelay<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutboxRelay")
            .field("options", &self.outbox.options)
            .finish_non_exhaustive()
    }
}

/// The event counts of one [`poll_once`](OutboxRelay::poll_once) or [`flush`](OutboxRelay::flush).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PollOutcome {
    /// The number of events claimed. It can exceed the sum of the other counts if another relay
    /// took over some of the events.
    pub claimed: usize,
    /// The number of events delivered.
    pub delivered: usize,
    /// The number of events that failed and will be retried.
    pub failed: usize,
    /// The number of events that became dead letters.
    pub dead_lettered: usize,
    /// The number of events released without using up an attempt, because they were blocked by a
    /// failed event, were throttled or were not sent.
    pub released: usize,
}

impl std::ops::AddAssign for PollOutcome {
    fn add_assign(&mut self, other: Self) {
        self.claimed += other.claimed;
        self.delivered += other.delivered;
        self.failed += other.failed;
        self.dead_lettered += other.dead_lettered;
        self.released += other.released;
    }
}

impl OutboxRelay {
    /// Creates a relay for the built-in outbox. The relay does nothing until it is started.
    pub fn new(db: impl Into<AnyPool>, delivery: impl OutboxDelivery<outbox::Model>) -> Self {
        let outbox = OutboxHandle::new(db.into(), Scope::Outbox);
        Self::direct(outbox, delivery, loops::BUILT_IN)
    }

    /// Creates a relay for a custom outbox:
    /// `OutboxRelay::for_outbox::<my_outbox::Entity>(db, delivery)`.
    pub fn for_outbox<E: OutboxEntity>(
        db: impl Into<AnyPool>,
        delivery: impl OutboxDelivery<E::Model>,
    ) -> OutboxRelay<E> {
        let outbox = OutboxHandle::new(db.into(), Scope::Outbox);
        OutboxRelay::direct(outbox, delivery, Loops::new())
    }

    /// Creates a relay with the table, scope and options of `outbox`.
    pub(crate) fn for_handle(outbox: &OutboxHandle, delivery: impl OutboxDelivery) -> Self {
        Self::direct(outbox.for_new_relay(), delivery, loops::BUILT_IN)
    }
}

impl<E: OutboxEntity> OutboxRelay<E> {
    fn direct(
        outbox: OutboxHandle<E>,
        delivery: impl OutboxDelivery<E::Model>,
        loops: Loops<E>,
    ) -> Self {
        let mode = Mode::Direct(Consumer::new(Arc::new(delivery)));
        Self::from_parts(outbox, mode, loops)
    }

    fn from_parts(outbox: OutboxHandle<E>, mode: Mode<E::Model>, loops: Loops<E>) -> Self {
        Self {
            outbox,
            state: Arc::new(RelayState::new(mode.states())),
            mode,
            has_misplaced_subscription: false,
            observer: None,
            accepted: Vec::new(),
            verified: OnceCell::new(),
            last_run: Mutex::default(),
            loops,
        }
    }

    /// Verifies the setup, stores the relay's subscriptions, and starts the relay in a task on the
    /// current tokio runtime.
    ///
    /// The relay verifies its tables and privileges, and runs the
    /// [startup check](crate::capture::check()) for the captured entities that write to its outbox
    /// or only to `hare_history`. It logs the check's warnings and notes. An entity's missing table
    /// or column is no problem, because it may belong to another database or version. A relay
    /// verifies only once, however often it is started or polled.
    ///
    /// Once this method has returned, each subscription gets every later event of its topics, even
    /// if the relay of another process dispatches it. The exception is a start during a
    /// [switch back](crate::admin::OutboxAdmin::switch_back), which stores nothing.
    ///
    /// The relay runs until you call [`RelayHandle::stop`] or drop its last handle. Functions and
    /// other deliveries that [send individually](OutboxDelivery::sends_individually) are called in
    /// separate tasks, so that they can use all threads of the runtime.
    ///
    /// If the relay is already running, this method returns another handle to the same task. If the
    /// relay is shutting down, the new task starts delivering after the old one has finished.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] in these cases, or if called outside a tokio runtime:
    ///
    /// - An option is out of range.
    /// - The delivery's [`check`](OutboxDelivery::check) failed.
    /// - The wakeup is misconfigured or does not support this database.
    /// - A table or column of the library is missing, or the role lacks a privilege on it.
    /// - The startup check found a problem that you have not [accepted](Self::accept).
    /// - A subscription has a [misspelled topic](Finding::MisspelledTopic), or those of an entity
    ///   that has [moved](Finding::ChangedApp).
    /// - The first subscriptions leave out [topics of direct relays](Self::abandon_topics).
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. After any error,
    /// the relay is not running, and you can call this method again.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, the relay is not started. Its subscriptions may have been stored.
    #[doc(alias = "spawn")]
    pub async fn start(&self) -> Result<RelayHandle, Error> {
        let wakeups = self.checked_wakeups()?;
        let runtime = tokio::runtime::Handle::try_current().map_err(|_| {
            ConfigError::new(
                "cannot start the relay outside a tokio runtime: call `start` from within one, or use \
                 `run_until`",
            )
        })?;
        self.prepare_run().await?;
        let run = |stop| {
            let mut context = self.context();
            context.spawns_calls = true;
            (self.loops.run)(context, self.mode.clone(), wakeups, stop)
        };
        let health = self.health_source();
        Ok(self.last_run.lock().join_or_spawn(&runtime, health, run))
    }

    /// Returns the relay's health immediately, without a query, like [`RelayHandle::health`].
    ///
    /// Use this method with [`run_until`](Self::run_until), which has no handle.
    pub fn health(&self) -> RelayHealth {
        self.health_source().snapshot()
    }

    /// Runs the relay until `shutdown` completes, then shuts down gracefully like
    /// [`RelayHandle::stop`].
    ///
    /// The relay runs in the calling task. It spawns tasks only for database statements and lease
    /// renewals. Deliveries therefore see the caller's task-local values, but share one thread.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`start`](Self::start). Once the relay runs, it does not fail.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the relay stops immediately without releasing its leases. Events
    /// that were in flight are delivered again after the leases expire.
    #[doc(alias = "graceful shutdown", alias = "with_graceful_shutdown")]
    pub async fn run_until(&self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let wakeups = self.checked_wakeups()?;
        tokio::pin!(shutdown);
        tokio::select! {
            biased;
            prepared = self.prepare_run() => prepared?,
            () = &mut shutdown => return Ok(()),
        }
        let stop = StopSignal::default();
        let running = (self.loops.run)(self.context(), self.mode.clone(), wakeups, stop.clone());
        let running = with_capture(running);
        tokio::pin!(running);
        tokio::select! {
            () = &mut running => {}
            () = shutdown => {
                stop.request();
                running.await;
            }
        }
        Ok(())
    }

    /// Claims up to [`batch_size`](Self::batch_size) events, delivers them and records the
    /// outcomes.
    ///
    /// If the delivery has several receivers, they share that limit and take turns at being first.
    /// The method waits up to a second at a time for a receiver's rate limit, and releases events
    /// that would have to wait longer.
    ///
    /// After a [`DeliveryError::unavailable`](crate::delivery::DeliveryError::unavailable), the
    /// relay backs off from that receiver, initially for 1 s. During that time, this method claims
    /// no events for the receiver. If the delivery has other receivers, their events are still
    /// claimed.
    ///
    /// # Errors
    ///
    /// A failed delivery is not an error. It is counted in the [`PollOutcome`].
    ///
    /// - The errors of [`start`](Self::start). The first call verifies the setup in the same way.
    /// - [`Error::Database`] or [`Error::Retryable`] if the relay could not claim events or record
    ///   an outcome. Claimed events are then delivered again after their leases expire.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the leases are not released. Events that were in flight are
    /// delivered again after the leases expire.
    pub async fn poll_once(&self) -> Result<PollOutcome, Error> {
        let context = self.prepare_poll().await?;
        let batch_size = self.outbox.options.batch_size;
        with_capture((self.loops.poll)(&context, &self.mode, batch_size, 0)).await
    }

    /// Delivers the events that are due, up to `limit`, and then returns.
    ///
    /// Use this method instead of a long-running relay in a cron job. It polls until one of the
    /// following is true:
    ///
    /// - No more events are due.
    /// - It has claimed `limit` events.
    /// - Every receiver that has due events is unavailable, or must wait more than a second for its
    ///   rate limit.
    ///
    /// If a batch handler keeps failing, the events that it has not been given are deferred. In a
    /// test, use `testing::flush`, which also fails if a handler does.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`poll_once`](Self::poll_once). Outcomes that were recorded
    /// before the error stay recorded.
    ///
    /// # Cancel safety
    ///
    /// The same as for [`poll_once`](Self::poll_once).
    #[doc(alias = "drain", alias = "cron")]
    pub async fn flush(&self, limit: usize) -> Result<PollOutcome, Error> {
        let context = self.prepare_poll().await?;
        let mut total = PollOutcome::default();
        while total.claimed < limit {
            let batch_size = self.outbox.options.batch_size.min(limit - total.claimed);
            let spare = limit - total.claimed - batch_size;
            let polling = (self.loops.poll)(&context, &self.mode, batch_size, spare);
            let outcome = with_capture(polling).await?;
            total += outcome;
            if outcome.claimed == 0 {
                break;
            }
        }
        Ok(total)
    }

    /// Validates and verifies the setup, and returns the context for polls.
    async fn prepare_poll(&self) -> Result<RunContext, Error> {
        self.check_for_delivery(self.run_problem())?;
        self.verify().await?;
        telemetry::describe();
        Ok(self.context())
    }

    /// Validates the options, the consumers and the names of the captured entities. The error also
    /// lists `other_problems`.
    fn check_for_delivery(
        &self,
        other_problems: impl IntoIterator<Item = String>,
    ) -> Result<(), ConfigError> {
        let options = &self.outbox.options;
        let mut problems = match &self.mode {
            Mode::Direct(consumer) => delivery_problems::<E>(&*consumer.delivery),
            Mode::Subscriptions(all) => all.declarations.problems(&TableName::of::<E>(), options),
        };
        if self.has_misplaced_subscription {
            problems.push(NOT_FOR_SUBSCRIPTIONS.to_owned());
        }
        problems.extend(labels::problems_in(&TableName::of::<E>()));
        options.check(problems.into_iter().chain(other_problems))
    }

    /// Validates the whole configuration of a run, and returns its wakeups.
    fn checked_wakeups(&self) -> Result<Vec<Arc<dyn OutboxWakeup>>, ConfigError> {
        let problems = self.outbox.wakeup_problems();
        self.check_for_delivery(problems.into_iter().chain(self.run_problem()))?;
        Ok(self.outbox.wakeups())
    }

    /// Verifies the setup, and stores the subscriptions.
    async fn prepare_run(&self) -> Result<(), Error> {
        self.verify().await?;
        (self.loops.register)(&self.context(), &self.mode).await
    }

    /// Returns a message if this value is only a handle for managing a subscription.
    fn run_problem(&self) -> Option<String> {
        let problem =
            "its handle cannot deliver events: run the relay that serves the subscription";
        let name = self.outbox.subscription_name()?;
        Some(about_subscription(name, problem))
    }

    #[cfg(feature = "testing")]
    pub(crate) async fn last_errors(&self) -> Result<Vec<(String, bool)>, Error> {
        let of_subscriptions = matches!(self.mode, Mode::Subscriptions(_));
        self.outbox.store().last_errors(of_subscriptions).await
    }

    fn context(&self) -> RunContext {
        RunContext::new(
            self.outbox.store(),
            self.outbox.options.clone(),
            Arc::clone(&self.state),
            self.observer.clone(),
        )
    }

    fn health_source(&self) -> HealthSource {
        HealthSource {
            outbox: E::default().table_name(),
            state: Arc::clone(&self.state),
            clock: self.outbox.clock.clone(),
        }
    }
}

/// Returns a message for each problem of a direct relay's delivery.
fn delivery_problems<E: OutboxEntity>(delivery: &dyn OutboxDelivery<E::Model>) -> Vec<String> {
    let mut problems = delivery.check().err().map_or_default(|it| it.problems);
    let is_custom = |column: &str| has_column::<E>(column) && !has_column::<outbox::Entity>(column);
    if let Some(column) = delivery.report_column().filter(|column| !is_custom(column)) {
        problems.push(format!(
            "the delivery's report column `{column}` is not a custom column of `{}`: add it to the \
             outbox, or choose another column",
            E::default().table_name()
        ));
    }
    problems
}

fn has_column<E: EntityTrait>(name: &str) -> bool {
    E::Column::iter().any(|column| column.as_str() == name)
}
