//! The background task that reads an outbox for all listeners of a feed.
//!
//! Invariant: a listener joins between two rounds, after a round that began later than its request
//! and read all events committed before it. It then receives exactly the events that the cursor
//! reads from there on. Tested in `tests/it/feed/`.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::cursor::{Cursor, Page};
use super::deleted::{DeletionWatch, Losses, next_horizon};
use super::filter::Candidate;
use super::item::FeedItem;
use super::missed::MissedReason;
use super::paging::{MAX_PAGE_BYTES, Pager};
use super::position::{Position, Step};
use super::primary::{PRIMARY_CHECK_INTERVAL, require_primary};
use super::queue::Queue;
use super::writers::GRACE;
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::relay::listen::listen;
use crate::store::Store;
use crate::store::feed::ScannedRow;
use crate::wakeup::{OutboxWakeup, Signals};

/// The minimum time between the starts of two rounds. It limits the query rate under many signals.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(5);

/// The delay after a failed round.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// If the feed last caught up this long ago, any deletion since then causes a notice.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// How often the feed updates the horizon in its positions.
const HORIZON_INTERVAL: Duration = Duration::from_secs(5);

/// The maximum number of statements that resuming listeners run at once.
const MAX_RESUME_STATEMENTS: usize = 2;

/// The settings of a task.
pub(super) struct Settings {
    pub(super) store: Store,
    pub(super) wakeup: Option<Arc<dyn OutboxWakeup>>,
    pub(super) options: Options,
}

/// The limits and intervals of a feed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Options {
    pub(super) poll_interval: Duration,
    pub(super) statement_timeout: Duration,
    pub(super) stale_after: Duration,
    pub(super) buffer: usize,
}

/// A running task. Its listeners share this handle, and the task ends when the last one drops it.
pub(super) struct TaskHandle<M: OutboxEvent> {
    joins: mpsc::UnboundedSender<Join<M>>,
    task: AbortHandle,
    /// The semaphore that all resuming listeners share.
    pub(super) resume_permits: Arc<Semaphore>,
    /// Whether a round has been due for longer than [`Settings::stale_after`].
    pub(super) is_stale: watch::Receiver<bool>,
}

/// A listener's request to join.
struct Join<M: OutboxEvent> {
    queue: Weak<Queue<M>>,
    reply: oneshot::Sender<Result<Arc<Position>, Error>>,
}

impl<M: OutboxEvent> TaskHandle<M> {
    pub(super) fn spawn(runtime: &Handle, settings: Settings) -> Self {
        let (joins, receiver) = mpsc::unbounded_channel();
        let (staleness, is_stale) = watch::channel(false);
        let task = runtime.spawn(run::<M>(settings, receiver, staleness));
        Self {
            joins,
            task: task.abort_handle(),
            resume_permits: Arc::new(Semaphore::new(MAX_RESUME_STATEMENTS)),
            is_stale,
        }
    }

    /// Returns false if the task has panicked or its runtime has shut down.
    pub(super) fn is_running(&self) -> bool {
        !self.joins.is_closed()
    }

    /// Adds a listener, and returns the position from which the task fills its queue.
    pub(super) async fn join(&self, queue: &Arc<Queue<M>>) -> Result<Arc<Position>, Error> {
        let (reply, replied) = oneshot::channel();
        let queue = Arc::downgrade(queue);
        // If the task has ended, `reply` is dropped, which the next statement reports.
        drop(self.joins.send(Join { queue, reply }));
        replied.await.unwrap_or_else(|_| {
            let reason = "the feed's task has panicked, or its runtime has shut down";
            Err(Error::retryable("starting a listener", reason))
        })
    }
}

impl<M: OutboxEvent> Drop for TaskHandle<M> {
    /// Aborts the task. A statement in flight still completes, because it has a task of its own.
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run<M: OutboxEvent>(
    settings: Settings,
    joins: mpsc::UnboundedReceiver<Join<M>>,
    is_stale: watch::Sender<bool>,
) {
    let signals = Signals::default();
    let mut reader = Reader {
        settings: &settings,
        cursor: None,
        // A larger page would overflow the queue of even the fastest listener.
        pager: Pager::of_events(settings.options.buffer, MAX_PAGE_BYTES),
        queues: Queues(Vec::new()),
        deletions: DeletionWatch::new(),
        horizon_due_at: Instant::now(),
        caught_up_at: Instant::now(),
        is_behind: false,
        is_failing: false,
        primary_checked_at: Instant::now(),
        was_on_replica: false,
    };
    tokio::select! {
        // The wakeup starts before the first round, so that one of the two sees each event.
        biased;
        never = receive_signals(&settings, &signals) => match never {},
        never = reader.serve(joins, &signals, &is_stale) => match never {},
    }
}

async fn receive_signals(settings: &Settings, signals: &Signals) -> ! {
    let store = &settings.store;
    match &settings.wakeup {
        Some(wakeup) => listen(&**wakeup, store.outbox(), store.db(), signals).await,
        None => std::future::pending().await,
    }
}

struct Reader<'a, M: OutboxEvent> {
    settings: &'a Settings,
    /// `None` until the first round has found the end of the outbox.
    cursor: Option<Cursor>,
    pager: Pager,
    queues: Queues<M>,
    deletions: DeletionWatch,
    horizon_due_at: Instant,
    /// When the feed last reached the end of the outbox.
    caught_up_at: Instant,
    /// Whether the last page was full.
    is_behind: bool,
    is_failing: bool,
    /// When the server was last found to be the primary.
    primary_checked_at: Instant,
    /// Whether the feed has found a replica and has not notified its listeners yet.
    was_on_replica: bool,
}

impl<M: OutboxEvent> Reader<'_, M> {
    async fn serve(
        &mut self,
        mut joins: mpsc::UnboundedReceiver<Join<M>>,
        signals: &Signals,
        is_stale: &watch::Sender<bool>,
    ) -> ! {
        let options = self.settings.options;
        let mut waiting = Vec::new();
        let set_stale = |new| is_stale.send_if_modified(|old| std::mem::replace(old, new) != new);
        let mut stale_at = None;
        loop {
            let started_at = Instant::now();
            while let Ok(join) = joins.try_recv() {
                waiting.push(join);
            }
            if !waiting.is_empty() {
                // Earlier deletions must cause no notice for the new listeners.
                self.deletions.make_due();
                self.horizon_due_at = started_at;
            }
            let deadline = *stale_at.get_or_insert(started_at + options.stale_after);
            let outcome = {
                let mut round = pin!(self.round());
                tokio::select! {
                    biased;
                    () = tokio::time::sleep_until(deadline) => {
                        set_stale(true);
                        round.await
                    }
                    outcome = &mut round => outcome,
                }
            };
            if outcome.is_ok() && !self.is_behind {
                stale_at = None;
                set_stale(false);
            }
            for join in waiting.drain(..) {
                if outcome.is_ok() {
                    self.queues.0.push(join.queue);
                }
                // Sending fails only if the listener's start was cancelled.
                drop(join.reply.send(outcome.clone()));
            }
            if let Err(error) = &outcome {
                self.report_failure(error);
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            self.is_failing = false;
            if self.is_behind {
                continue;
            }
            self.caught_up_at = Instant::now();
            tokio::select! {
                Some(join) = joins.recv() => waiting.push(join),
                _ = signals.take() => {}
                () = tokio::time::sleep(options.poll_interval) => {}
            }
            tokio::time::sleep_until(started_at + MIN_ROUND_INTERVAL).await;
        }
    }

    /// Passes the events committed so far to the listeners, and returns the position after them.
    ///
    /// Later events can be left to the next round, so that sustained writes cannot block a join.
    async fn round(&mut self) -> Result<Arc<Position>, Error> {
        let settings = self.settings;
        let store = &settings.store;
        let mut end: Option<i64> = None;
        loop {
            let Some(cursor) = &self.cursor else {
                require_primary(store, false).await?;
                self.cursor = Some(Cursor::start(store, GRACE).await?);
                continue;
            };
            let is_horizon_due = Instant::now() >= self.horizon_due_at;
            let mut horizon = cursor.horizon;
            if is_horizon_due && !self.is_behind {
                horizon = next_horizon(store, &cursor.progress()).await?;
                self.horizon_due_at = Instant::now() + HORIZON_INTERVAL;
            }
            // No listener joins during a round, so none can need a payload that is left out here.
            let is_wanted = |row: &ScannedRow| self.queues.may_want(row);
            let (mut next, mut page) = cursor.read(store, &mut self.pager, &is_wanted).await?;
            if !page.is_full {
                next.horizon = horizon;
            }
            self.check_primary().await?;
            let is_delayed = self.is_failing || self.caught_up_at.elapsed() >= MAX_DELAY;
            // Nothing may fail between this check and `publish`, or the losses would be forgotten.
            let losses = self
                .deletions
                .check(store, &next, &page, is_delayed)
                .await?;
            if std::mem::take(&mut self.was_on_replica) {
                page.missed = page.missed.or(Some(MissedReason::Interrupted));
            }
            let step = Arc::new(Step {
                before: page.before.progress.clone(),
                after: next.progress(),
            });
            let position = Arc::new(next.position());
            self.cursor = Some(next);
            self.queues
                .publish(&page, &losses, &step, &position, store.outbox());
            self.is_behind = page.is_full;
            if !page.is_full {
                return Ok(position);
            }
            if end.is_none() {
                end = Some(store.newest_sequence().await?);
            }
            if page.rows.last().map(|row| row.key.sequence) >= end {
                return Ok(position);
            }
        }
    }

    /// Fails if a check is due and a switchover has made the server a replica, or row-level
    /// security has hidden the outbox.
    async fn check_primary(&mut self) -> Result<(), Error> {
        if self.primary_checked_at.elapsed() < PRIMARY_CHECK_INTERVAL {
            return Ok(());
        }
        let checked = require_primary(&self.settings.store, true).await;
        self.was_on_replica |= matches!(checked, Err(Error::Unsupported { .. }));
        checked?;
        self.primary_checked_at = Instant::now();
        Ok(())
    }

    /// Logs the first failure of an outage.
    fn report_failure(&mut self, error: &Error) {
        if !self.is_failing {
            tracing::warn!(
                name: "hare.feed_failed",
                outbox = self.settings.store.outbox(),
                error = %Chain(error),
                "the live feed failed to read events; retrying until it succeeds"
            );
        }
        self.is_failing = true;
    }
}

/// The queues of the listeners that have joined.
struct Queues<M: OutboxEvent>(Vec<Weak<Queue<M>>>);

impl<M: OutboxEvent> Queues<M> {
    /// Returns false if the topic of `row` rules out every listener.
    fn may_want(&self, row: &ScannedRow) -> bool {
        let mut queues = self.0.iter().filter_map(Weak::upgrade);
        row.topic()
            .is_none_or(|topic| queues.any(|queue| queue.filter.topics.includes(&topic)))
    }

    fn publish(
        &mut self,
        page: &Page,
        losses: &Losses,
        step: &Arc<Step>,
        end: &Arc<Position>,
        outbox: &'static str,
    ) {
        self.0.retain(|queue| queue.strong_count() > 0);
        let mut anchor = page.before.anchor;
        let decode = |row| Candidate::in_step(row, step, &mut anchor, outbox);
        let rows = page.rows.iter().filter(|row| row.has_payload());
        let candidates = Vec::from_iter(rows.map(decode));
        for queue in self.0.iter().filter_map(Weak::upgrade) {
            let has_loss = losses.iter().any(|it| queue.filter.topics.includes(it));
            let deleted = has_loss.then_some(MissedReason::Deleted);
            if let Some(reason) = page.missed.or(deleted) {
                queue.push(FeedItem::Missed(reason));
            }
            for candidate in &candidates {
                if let Some(item) = queue.filter.select(candidate) {
                    queue.push(item);
                }
            }
            queue.advance(end);
        }
    }
}

impl<M: OutboxEvent> Drop for Queues<M> {
    /// Ends the remaining listeners if the task panics or its runtime shuts down.
    fn drop(&mut self) {
        for queue in self.0.iter().filter_map(Weak::upgrade) {
            queue.close();
        }
    }
}
