//! Runs a relay with subscriptions: one loop dispatches events and wakes the pipelines.
//!
//! Invariant: a subscription without events causes no query. The loop finds the subscriptions that
//! have work with one statement, and starts a pipeline only for those. Tested in
//! `tests/it/subscriptions/`.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::{Semaphore, mpsc};

use super::declarations::Declarations;
use super::served::Served;
use super::start::start;
use crate::delivery::StopSignal;
use crate::error::{Error, panic_message};
use crate::event::subscription::StoredSubscription;
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::relay::context::RunContext;
use crate::relay::observer::{PollFailed, Report};
use crate::relay::pipeline::{Mode, Pipeline};
use crate::wakeup::{PendingSignals, Signals};

/// The most subscriptions that a relay starts at once.
const MAX_STARTS: usize = 4;

/// The wait after a first failed dispatch. It doubles with each further failure.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Dispatches and delivers events until `stop` is requested, and then finishes the batches in
/// flight.
pub(in crate::relay) async fn run<E: OutboxEntity>(
    root: &RunContext<E>,
    declarations: &Declarations<E::Model>,
    signals: &Signals,
    stop: &StopSignal,
) {
    let Some(states) = &root.state.subscriptions else {
        return;
    };
    let start_permits = Semaphore::new(MAX_STARTS);
    let (sender, receiver) = mpsc::unbounded_channel();
    let mut dispatcher = Dispatcher {
        served: Served {
            root,
            declarations,
            states,
        },
        signals,
        start_permits: &start_permits,
        tasks: sender,
        pipelines: HashMap::new(),
        starts: HashMap::new(),
        signalled: PendingSignals::default(),
    };
    let dispatching = async move {
        tokio::select! {
            biased;
            () = stop.requested() => {}
            never = dispatcher.run() => match never {},
        }
        // This stops all tasks.
        drop(dispatcher);
    };
    tokio::join!(dispatching, drive(receiver));
}

/// Runs the received tasks until the channel is closed and all have ended.
async fn drive(mut receiver: mpsc::UnboundedReceiver<BoxFuture<'_, ()>>) {
    let mut tasks = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(task) = receiver.recv() => tasks.push(task),
            Some(()) = tasks.next() => {}
            else => return,
        }
    }
}

/// Asks a task to stop when it is dropped.
#[derive(Default)]
struct StopOnDrop(StopSignal);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.request();
    }
}

struct Dispatcher<'r, E: OutboxEntity> {
    served: Served<'r, E>,
    signals: &'r Signals,
    start_permits: &'r Semaphore,
    tasks: mpsc::UnboundedSender<BoxFuture<'r, ()>>,
    /// The running pipelines, by the id of their subscription.
    pipelines: HashMap<i64, (Arc<RunContext<E>>, StopOnDrop)>,
    /// The starts, by the id of their subscription. A start that ends requests its own stop.
    starts: HashMap<i64, StopOnDrop>,
    /// The signals whose subscriptions have not been woken yet.
    signalled: PendingSignals,
}

impl<'r, E: OutboxEntity> Dispatcher<'r, E> {
    async fn run(&mut self) -> Infallible {
        let root = self.served.root;
        let clock = root.store.clock();
        let interval = root.options.poll_interval;
        let mut next_poll_at = clock.monotonic();
        let mut retry_delay = MIN_RETRY_DELAY;
        loop {
            if clock.monotonic() >= next_poll_at {
                self.signalled.any = true;
                next_poll_at = clock.monotonic() + interval;
            }
            let wake_at = match self.reported_round().await {
                Some(has_more) => {
                    retry_delay = MIN_RETRY_DELAY;
                    if has_more {
                        clock.monotonic()
                    } else {
                        next_poll_at
                    }
                }
                None => {
                    let retry_at = next_poll_at.min(clock.monotonic() + retry_delay);
                    retry_delay = MAX_RETRY_DELAY.min(2 * retry_delay);
                    retry_at
                }
            };
            let signals = if clock.monotonic() >= wake_at {
                self.signals.take().now_or_never()
            } else {
                root.demand.set_idle(0, true);
                tokio::select! {
                    signals = self.signals.take() => Some(signals),
                    () = clock.wait_until(wake_at) => None,
                }
            };
            root.demand.set_idle(0, false);
            if let Some(signals) = signals {
                self.signalled.any |= signals.any;
                self.signalled.topics.extend(signals.topics);
            }
        }
    }

    /// Runs a [`round`](Self::round), and reports its failure to the health, logs and observer.
    async fn reported_round(&mut self) -> Option<bool> {
        let root = self.served.root;
        let status = &root.state.pipelines[0].status;
        status.lock().is_claiming = true;
        let result = match AssertUnwindSafe(self.round()).catch_unwind().await {
            Ok(result) => result.map_err(|error| Chain(&error).to_string()),
            Err(panic) => Err(format!("it panicked: {}", panic_message(&*panic))),
        };
        status.lock().is_claiming = false;
        status.lock().claim_failed_at = result.is_err().then(|| root.store.clock().monotonic());
        let error = match result {
            Ok(has_more) => return Some(has_more),
            Err(error) => error,
        };
        let outbox = root.store.outbox();
        tracing::error!(name: "hare.dispatch_failed", outbox, error, "failed to dispatch events");
        let report = Report::PollFailed(PollFailed {
            outbox,
            subscription: None,
            error,
        });
        root.publish_reports(&[report]).await;
        None
    }

    /// Dispatches one batch, and wakes the subscriptions that may have events. Returns whether more
    /// events may be waiting.
    async fn round(&mut self) -> Result<bool, Error> {
        let root = self.served.root;
        let known = self.served.set();
        let dispatched = self.served.dispatch().await;
        let set = self.served.set();
        if !Arc::ptr_eq(&set, &known) {
            self.pipelines.retain(|&id, _| {
                known.get(id).is_some_and(|before| set.still_has(before))
                    && set.get(id).is_some_and(StoredSubscription::is_claimable)
            });
            self.starts.retain(|&id, _| set.get(id).is_some());
            self.signalled.any = true;
        }
        let mut woken = BTreeSet::new();
        if let Ok(dispatched) = &dispatched {
            woken.extend(&dispatched.recipients);
            // Another relay may have dispatched the signalled events.
            if dispatched.continues_after.is_none() {
                for topic in std::mem::take(&mut self.signalled.topics) {
                    woken.extend(set.matching(&topic));
                }
            }
        }
        woken.iter().for_each(|&id| self.wake(id));
        // Events that were dispatched earlier are delivered even if dispatching keeps failing.
        if self.signalled.any && !set.list.is_empty() {
            for id in root
                .store
                .subscriptions_with_work(root.options.poll_interval)
                .await?
            {
                if !woken.contains(&id) {
                    self.wake(id);
                }
            }
            self.served
                .unstarted()
                .into_iter()
                .for_each(|stored| self.start(stored));
        }
        let has_more = dispatched?.continues_after.is_some();
        self.signalled.any = false;
        Ok(has_more)
    }

    /// Wakes the pipeline of a subscription, or starts one.
    fn wake(&mut self, id: i64) {
        // A pipeline stops by itself if a claim finds that its subscription has changed.
        if let Some((context, guard)) = self.pipelines.get(&id)
            && !guard.0.is_requested()
        {
            return context.demand.wake_all();
        }
        let Some(context) = self.served.queue(id).map(Arc::new) else {
            return;
        };
        let guard = StopOnDrop::default();
        let stop = guard.0.clone();
        self.pipelines.insert(id, (Arc::clone(&context), guard));
        // The relay closes the deliveries of its declared subscriptions when it stops.
        let mut declared = self.served.declarations.fixed.iter();
        let owns_delivery = !declared.any(|known| Arc::ptr_eq(&known.delivery, &context.delivery));
        self.spawn(async move {
            for pipeline in Pipeline::all(&context, &stop, Mode::Run) {
                pipeline.run().await;
            }
            if owns_delivery {
                context.close(&*context.delivery).await;
            }
        });
    }

    /// Begins the start of a subscription, unless this relay is already working on it.
    fn start(&mut self, stored: StoredSubscription) {
        if self
            .starts
            .get(&stored.id)
            .is_some_and(|guard| !guard.0.is_requested())
        {
            return;
        }
        let guard = StopOnDrop::default();
        let stop = StopOnDrop(guard.0.clone());
        self.starts.insert(stored.id, guard);
        let root = self.served.root;
        let signals = self.signals;
        let permits = self.start_permits;
        let active = root.activity.begin();
        self.spawn(async move {
            let _permit = permits.acquire().await;
            let result = match AssertUnwindSafe(start(root, &stored, &stop.0))
                .catch_unwind()
                .await
            {
                Ok(result) => result.map_err(|error| Chain(&error).to_string()),
                Err(panic) => Err(format!("it panicked: {}", panic_message(&*panic))),
            };
            match result {
                Ok(true) => {
                    root.demand.set_idle(0, false);
                    signals.merge(&[]);
                }
                Ok(false) => {}
                Err(error) => tracing::error!(
                    name: "hare.subscription_start_failed",
                    outbox = root.store.outbox(), subscription = &*stored.name, error,
                    "failed to give the subscription its initial events; retrying at the next poll"
                ),
            }
            drop((stop, active));
        });
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'r) {
        // The receiver outlives the dispatcher.
        drop(self.tasks.send(task.boxed()));
    }
}
