//! The loop of a running relay, which turns signals and polls into demand for its pipelines.
//!
//! Each *round* of the loop wakes the pipelines that may have events. A relay with subscriptions
//! first dispatches the new events.
//!
//! Invariant: a pipeline without events causes no query. A poll finds the queues that have work
//! with one statement, and wakes only those. Tested in `tests/subscriptions/`.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::join;
use tokio::time::Instant;

use crate::delivery::StopSignal;
use crate::outbox::OutboxEntity;
use crate::relay::background::floors::maintain_floors;
use crate::relay::mode::Mode;
use crate::relay::pipeline::run_pipelines;
use crate::relay::planner::NextClaim;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::demand::Reasons;
use crate::relay::shared::queue::Queue;
use crate::relay::subscriptions::Dispatcher;

/// Delivers events until `stop` is requested, and then finishes the batches in flight.
pub(in crate::relay) async fn run<E: OutboxEntity>(
    context: &RunContext,
    mode: &Mode<E::Model>,
    stop: &StopSignal,
) {
    let (queues, delivering) = match mode {
        Mode::Direct(consumer) => {
            let queue = Arc::new(Queue::<E>::of_outbox(context, consumer.clone()));
            let running = Arc::clone(&queue);
            let pipelines = async move { run_pipelines(&running, stop).await };
            (Queues::Direct(queue), pipelines.boxed())
        }
        Mode::Subscriptions(all) => {
            let (dispatcher, tasks) = Dispatcher::new(context, all);
            (Queues::Subscriptions(dispatcher), tasks)
        }
    };
    let scheduler = Scheduler {
        context,
        queues,
        reasons: Reasons::default(),
    };
    // Dropping the scheduler stops the tasks of subscriptions.
    let scheduling = async {
        tokio::select! {
            biased;
            () = stop.requested() => {}
            never = scheduler.run() => match never {},
            never = maintain_floors(context).boxed() => match never {},
        }
    };
    join(scheduling, delivering).await;
}

struct Scheduler<'r, E: OutboxEntity> {
    context: &'r RunContext,
    queues: Queues<'r, E>,
    /// The reasons that no round has served yet.
    reasons: Reasons,
}

/// The queues of a running relay.
enum Queues<'r, E: OutboxEntity> {
    Direct(Arc<Queue<'r, E>>),
    Subscriptions(Dispatcher<'r, E>),
}

impl<E: OutboxEntity> Scheduler<'_, E> {
    async fn run(mut self) -> ! {
        let context = self.context;
        let clock = context.store.clock();
        let interval = context.options.poll_interval;
        let mut next_poll_at = clock.monotonic() + interval;
        let mut active = context.activity.begin();
        loop {
            let started_at = clock.monotonic();
            if started_at >= next_poll_at {
                self.reasons.is_poll_due = true;
                next_poll_at = started_at + interval;
            }
            let next_round_at = match self.round().await {
                NextClaim::Now => started_at,
                NextClaim::At(time) => time.min(next_poll_at),
                NextClaim::OnDemand => next_poll_at,
            };
            if !self.take_signals() && clock.monotonic() < next_round_at {
                drop(active);
                self.wait_for_signals(next_round_at).await;
                active = context.activity.begin();
            }
            let paced_until = context.pace.next_round_at(started_at).min(next_round_at);
            if clock.monotonic() < paced_until {
                clock.wait_until(paced_until).await;
                self.take_signals();
            }
        }
    }

    /// Wakes the pipelines that may have events, and returns when the next round is due.
    async fn round(&mut self) -> NextClaim {
        match &mut self.queues {
            Queues::Subscriptions(dispatcher) => dispatcher.round(&mut self.reasons).await,
            Queues::Direct(queue) => {
                let reasons = std::mem::take(&mut self.reasons);
                queue.demand.dispatch(&reasons.signals);
                if reasons.is_poll_due {
                    poll_outbox(queue).await;
                }
                NextClaim::OnDemand
            }
        }
    }

    /// Takes the signals that have arrived, and returns whether there were any.
    fn take_signals(&mut self) -> bool {
        let signals = self.context.signals.take().now_or_never();
        signals.map(|signals| self.reasons.add(signals)).is_some()
    }

    async fn wait_for_signals(&mut self, until: Instant) {
        tokio::select! {
            signals = self.context.signals.take() => self.reasons.add(signals),
            () = self.context.store.clock().wait_until(until) => {}
        }
    }
}

/// Wakes all pipelines of a direct relay, unless the outbox has nothing for them to do.
async fn poll_outbox<E: OutboxEntity>(queue: &Queue<'_, E>) {
    // The query may be waiting for a dead connection, which must not delay new events.
    let forward_signals = async {
        loop {
            queue.demand.dispatch(&queue.context.signals.take().await);
        }
    };
    let has_work = tokio::select! {
        has_work = queue.store.has_work_within(queue.options.poll_interval) => has_work,
        never = forward_signals => never,
    };
    // After an error, the pipelines poll and report the failure.
    if has_work.unwrap_or(true) {
        queue.demand.wake_all();
    }
}
