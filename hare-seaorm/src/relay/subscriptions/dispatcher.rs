//! A round of a relay with subscriptions: dispatches events and wakes their pipelines.
//!
//! A subscription gets a pipeline when it first has events.

use std::collections::{BTreeSet, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::served::{Served, Subscriptions, idle_timeout};
use super::start::start;
use super::tasks::Tasks;
use crate::backoff::Backoff;
use crate::error::{Error, panic_message};
use crate::event::subscription::{StoredSubscription, SubscriptionSet};
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::relay::batch::task::StopOnDrop;
use crate::relay::limits::turns::QueueClass;
use crate::relay::observer::{PollFailed, Report};
use crate::relay::pipeline::run_pipelines;
use crate::relay::planner::NextClaim;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::demand::Reasons;
use crate::relay::shared::queue::Queue;

/// The most subscriptions that a relay starts at once, and the most whose events it discards.
const MAX_STARTS: usize = 4;

/// The wait after a round that has skipped locked events. No signal reports the end of a lock.
const SKIP_DELAY: Duration = Duration::from_millis(200);

/// The wait after a failed round.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

/// The last task that was started to finish pending copies.
struct Copying {
    /// The task requests its own stop when it ends.
    guard: StopOnDrop,
    /// The revisions of the subscriptions that had a pending copy.
    revisions: BTreeSet<i64>,
    retry_at: Instant,
}

/// Runs the pipelines and starts of subscriptions. Dropping it asks them to stop.
pub(in crate::relay) struct Dispatcher<'r, E: OutboxEntity> {
    served: Served<'r, E>,
    tasks: Tasks<'r>,
    /// The running queues, by the id of their subscription.
    queues: HashMap<i64, (Arc<Queue<'r, E>>, StopOnDrop)>,
    /// The starts, by the id of their subscription and whether they only discard. A start that ends
    /// requests its own stop.
    starts: HashMap<(i64, bool), StopOnDrop>,
    start_permits: Arc<Semaphore>,
    discard_permits: Arc<Semaphore>,
    copying: Option<Copying>,
    /// Whether a round must look for subscriptions that have work, or that need to be started.
    needs_search: bool,
    /// The number of consecutive rounds that have failed.
    failures: u32,
}

impl<'r, E: OutboxEntity> Dispatcher<'r, E> {
    /// Creates a dispatcher, and the future that runs its pipelines and starts. That future ends
    /// once the dispatcher has been dropped and they have stopped.
    pub(in crate::relay) fn new(
        context: &'r RunContext,
        subscriptions: &'r Subscriptions<E::Model>,
    ) -> (Self, BoxFuture<'r, ()>) {
        let (tasks, running) = Tasks::new();
        let dispatcher = Self {
            served: Served::new(context, subscriptions),
            tasks,
            queues: HashMap::new(),
            starts: HashMap::new(),
            start_permits: Arc::new(Semaphore::new(MAX_STARTS)),
            discard_permits: Arc::new(Semaphore::new(MAX_STARTS)),
            copying: None,
            needs_search: true,
            failures: 0,
        };
        (dispatcher, running)
    }

    /// Runs a round, and returns when the next one is due. It clears the `reasons` that it has
    /// served, and reports a failure to the health, logs and observer.
    pub(in crate::relay) async fn round(&mut self, reasons: &mut Reasons) -> NextClaim {
        let context = self.served.context;
        let clock = context.store.clock();
        let status = &self.served.states.dispatching;
        self.needs_search |= std::mem::take(&mut reasons.is_poll_due);
        self.needs_search |= std::mem::take(&mut reasons.signals.any);
        status.lock().begin();
        let result = catch_failure(self.dispatch_and_wake(&mut reasons.signals.topics)).await;
        status.lock().end(result.is_ok(), clock.monotonic());
        let error = match result {
            Ok(next) => {
                self.failures = 0;
                return next;
            }
            Err(error) => error,
        };
        let outbox = context.store.outbox();
        tracing::error!(
            name: "hare.dispatch_failed",
            outbox, error,
            "failed to dispatch events"
        );
        let report = Report::PollFailed(PollFailed {
            outbox,
            subscription: None,
            error,
        });
        context.publish_reports(&[report], None).await;
        self.failures = self.failures.saturating_add(1);
        NextClaim::At(clock.monotonic() + BACKOFF.delay(self.failures))
    }

    /// Dispatches one batch, and wakes the subscriptions that may have events.
    async fn dispatch_and_wake(
        &mut self,
        signalled: &mut BTreeSet<String>,
    ) -> Result<NextClaim, Error> {
        let context = self.served.context;
        let known = self.served.set();
        let dispatched = self.served.dispatch().await;
        let set = self.served.set();
        if !Arc::ptr_eq(&set, &known) {
            self.queues.retain(|&id, _| {
                known.get(id).is_some_and(|before| set.still_has(before))
                    && set.get(id).is_some_and(StoredSubscription::is_claimable)
            });
            self.starts.retain(|&(id, _), _| set.get(id).is_some());
            self.needs_search = true;
        }
        let mut woken = BTreeSet::new();
        if let Ok(dispatched) = &dispatched {
            woken.extend(&dispatched.recipients);
            // Another relay may have dispatched the signalled events.
            if dispatched.continues_after.is_none() {
                for topic in std::mem::take(signalled) {
                    woken.extend(set.matching(&topic));
                }
            }
        }
        woken.iter().for_each(|&id| self.wake(id));
        // Events that were dispatched earlier are delivered even if dispatching keeps failing.
        if self.needs_search && !set.list.is_empty() {
            let horizon = context.options.poll_interval;
            for id in context.store.subscriptions_with_work(&set, horizon).await? {
                if !woken.contains(&id) {
                    self.wake(id);
                }
            }
            for stored in self.served.unstarted() {
                self.start(stored);
            }
            self.finish_copies(&set);
        }
        let dispatched = dispatched?;
        self.needs_search = false;
        Ok(if dispatched.continues_after.is_some() {
            NextClaim::Now
        } else if dispatched.first_skipped.is_some() {
            NextClaim::At(context.store.clock().monotonic() + SKIP_DELAY)
        } else {
            NextClaim::OnDemand
        })
    }

    /// Wakes the pipeline of a subscription, or starts one.
    fn wake(&mut self, id: i64) {
        // A pipeline stops by itself if a claim finds that its subscription has changed.
        if let Some((queue, guard)) = self.queues.get(&id)
            && !guard.0.is_requested()
        {
            return queue.demand.wake_all();
        }
        let Some(queue) = self.served.queue(id).map(Arc::new) else {
            return;
        };
        let guard = StopOnDrop::default();
        let stop = guard.0.clone();
        self.queues.insert(id, (Arc::clone(&queue), guard));
        self.tasks.spawn(async move {
            run_pipelines(&queue, &stop).await;
            // The relay closes the deliveries of its declared subscriptions when it stops.
            if queue.class == QueueClass::RunTime {
                queue.context.close(&*queue.delivery).await;
            }
        });
    }

    /// Finishes the pending copies of `set`. A copy that has failed is repeated after a lease.
    fn finish_copies(&mut self, set: &SubscriptionSet) {
        let served = self.served;
        let now = served.context.store.clock().monotonic();
        let pending = set.list.iter().filter(|it| it.pending_copy.is_some());
        let revisions = BTreeSet::from_iter(pending.map(|stored| stored.revision));
        let must_wait = |last: &Copying| {
            !last.guard.0.is_requested()
                || revisions.is_subset(&last.revisions) && now < last.retry_at
        };
        if revisions.is_empty() || self.copying.as_ref().is_some_and(must_wait) {
            return;
        }
        let copying = self.copying.insert(Copying {
            guard: StopOnDrop::default(),
            revisions,
            retry_at: now + idle_timeout(&served.context.options),
        });
        let stop = StopOnDrop(copying.guard.0.clone());
        let active = served.context.activity.begin();
        self.tasks.spawn(async move {
            let result = tokio::select! {
                () = stop.0.requested() => return,
                result = catch_failure(served.finish_copies(true)) => result,
            };
            if let Err(error) = result {
                tracing::warn!(
                    name: "hare.scheduled_copy_failed",
                    outbox = served.context.store.outbox(), error,
                    "failed to copy the scheduled events of new subscriptions or topics; their \
                     events wait until a retry succeeds"
                );
            }
            // The next round must be able to start the copies that have appeared meanwhile.
            drop(stop);
            served.context.signals.merge(&[]);
            // The relay stays active until the scheduler has seen the signal.
            tokio::task::yield_now().await;
            drop(active);
        });
    }

    /// Begins the start of a subscription, unless this relay is already working on it.
    fn start(&mut self, mut stored: StoredSubscription) {
        // Deliveries wait for a discard, so it runs on its own, and waits for no backfill.
        let is_discard = stored.discard_before.is_some();
        stored.is_started |= is_discard;
        let key = (stored.id, is_discard);
        if self
            .starts
            .get(&key)
            .is_some_and(|guard| !guard.0.is_requested())
        {
            return;
        }
        let guard = StopOnDrop::default();
        let stop = StopOnDrop(guard.0.clone());
        self.starts.insert(key, guard);
        let served = self.served;
        let context = served.context;
        let permits = Arc::clone(match is_discard {
            true => &self.discard_permits,
            false => &self.start_permits,
        });
        let active = context.activity.begin();
        self.tasks.spawn(async move {
            let _permit = permits.acquire().await;
            let result = catch_failure(start(served, &stored, &stop.0)).await;
            // The next round must be able to begin the work that has appeared meanwhile.
            drop(stop);
            let is_changed = |it: &StoredSubscription| it.revision != stored.revision;
            match result {
                Ok(false) if !served.set().get(stored.id).is_some_and(is_changed) => {}
                // A round may have left a restarted backfill to this task.
                Ok(_) => {
                    context.signals.merge(&[]);
                    // The relay stays active until the scheduler has seen the signal.
                    tokio::task::yield_now().await;
                }
                Err(error) => tracing::error!(
                    name: "hare.subscription_start_failed",
                    outbox = context.store.outbox(), subscription = &*stored.name, error,
                    "failed to give the subscription its initial events, or to discard those that \
                     it no longer wants; retrying at the next poll"
                ),
            }
            drop(active);
        });
    }
}

/// Awaits `work`, and returns its error or panic as text.
async fn catch_failure<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    match AssertUnwindSafe(work).catch_unwind().await {
        Ok(result) => result.map_err(|error| Chain(&error).to_string()),
        Err(panic) => Err(format!("it panicked: {}", panic_message(&*panic))),
    }
}
