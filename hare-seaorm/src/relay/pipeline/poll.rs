//! One poll of a queue's pipelines, for `poll_once` and `flush`.

use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::sync::Mutex;

use super::settle::Settled;
use super::{Driver, InFlightBatches, Pipeline};
use crate::delivery::StopSignal;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::PollOutcome;
use crate::relay::shared::queue::Queue;

/// Claims up to `limit` events in total, delivers them and records the outcomes.
///
/// If an ordering key continues with another receiver, that receiver is polled again. The poll then
/// delivers the key's events as a relay with a single receiver would.
pub(in crate::relay) async fn poll<E: OutboxEntity>(
    queue: &Queue<'_, E>,
    limit: usize,
) -> Result<PollOutcome, Error> {
    let stop = StopSignal::default();
    let pipelines = Pipeline::all(queue, &stop, Driver::Poll { limit });
    let first = queue.state.first_to_poll.load(Ordering::Relaxed);
    let mut indexes: Vec<usize> = (first..pipelines.len()).chain(0..first).collect();
    let mut settled = Settled::default();
    while !indexes.is_empty() && settled.outcome.claimed < limit && settled.error.is_none() {
        // The pipelines claim in the order of `indexes`, and deliver concurrently. The lock is
        // fair, so they get it in the order in which they are first polled.
        let remaining = Mutex::new(limit - settled.outcome.claimed);
        let mut polls = Vec::new();
        for index in indexes {
            polls.push(poll_pipeline(&pipelines[index], &remaining).boxed());
        }
        for polled in join_all(polls).await {
            settled.add(polled);
        }
        indexes = (0..pipelines.len())
            .filter(|&index| queue.demand.take(index))
            .collect();
    }
    queue.publish_reports(&settled.reports).await;
    settled.error.map_or(Ok(settled.outcome), Err)
}

/// Polls one pipeline, and subtracts its events from `remaining`. After an error, nothing remains.
async fn poll_pipeline<E: OutboxEntity>(
    pipeline: &Pipeline<'_, E>,
    remaining: &Mutex<usize>,
) -> Settled {
    let mut batches = InFlightBatches::default();
    let mut remaining = remaining.lock().await;
    if *remaining > 0 {
        let claimed = pipeline.claim_once(&mut batches, *remaining).await;
        *remaining = batches
            .settled
            .keep_error(claimed)
            .map_or(0, |events| *remaining - events);
        if *remaining == 0 {
            let state = &pipeline.queue.state;
            let next = (pipeline.index + 1) % state.pipelines.len();
            state.first_to_poll.store(next, Ordering::Relaxed);
        }
    }
    drop(remaining);
    finish(pipeline, batches).await
}

/// Waits for the batches, and claims the rest of each lane that ends early. It counts only once.
async fn finish<'a, E: OutboxEntity>(
    pipeline: &'a Pipeline<'_, E>,
    mut batches: InFlightBatches<'a>,
) -> Settled {
    let mut resumed = 0;
    loop {
        let waiting = batches.settled.interrupted - resumed;
        if waiting > 0 && batches.settled.error.is_none() && pipeline.capacity(&batches).is_some() {
            resumed += waiting;
            let claimed = pipeline.claim_once(&mut batches, waiting).await;
            batches.settled.keep_error(claimed);
        } else if !batches.next().await {
            break;
        }
    }
    let outcome = &mut batches.settled.outcome;
    // A batch that has panicked reports no claimed events.
    outcome.claimed = outcome.claimed.saturating_sub(resumed);
    outcome.released -= resumed;
    batches.settled
}
