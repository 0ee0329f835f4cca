//! One poll of a relay with subscriptions, for `poll_once` and `flush`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;

use super::served::{Served, Subscriptions};
use super::start::start;
use crate::delivery::StopSignal;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::PollOutcome;
use crate::relay::pipeline::poll::poll as poll_queue;
use crate::relay::pipeline::settle::Settled;
use crate::relay::shared::context::RunContext;

/// Starts new subscriptions, dispatches the outbox's events and delivers up to `limit` in total.
///
/// The subscriptions that have events share the limit equally, and take turns if it is too low.
/// Batch handlers can take up to `spare` more events to fill their batches.
pub(in crate::relay) async fn poll<E: OutboxEntity>(
    context: &RunContext,
    subscriptions: &Subscriptions<E::Model>,
    limit: usize,
    mut spare: usize,
) -> Result<PollOutcome, Error> {
    let served = Served::<E>::new(context, subscriptions);
    let states = served.states;
    dispatch_existing(&served).await?;
    // A subscription that cannot be started must not hold up the others.
    let mut total = Settled::default();
    if served.set().has_pending_copies()
        && total
            .keep_error(served.finish_copies(false).await)
            .is_some()
    {
        dispatch_existing(&served).await?;
    }
    for stored in served.unstarted() {
        let (mut next, stop) = (Some(stored), StopSignal::default());
        while let Some(stored) = next
            && total.keep_error(start(served, &stored, &stop).await) == Some(true)
        {
            dispatch_existing(&served).await?;
            // A deploy's backfill follows any other start.
            let mut unstarted = served.unstarted().into_iter();
            next = unstarted.find(|it| it.id == stored.id && it.awaits_backfill());
        }
    }
    context.store.mark_served(&states.served_ids()).await?;

    let mut ids = context
        .store
        .subscriptions_with_work(&served.set(), Duration::ZERO)
        .await?;
    ids.sort_unstable();
    let mut queues = Vec::from_iter(ids.into_iter().filter_map(|id| served.queue(id)));
    let first = states.first_to_poll.fetch_add(limit, Ordering::Relaxed) % queues.len().max(1);
    queues.rotate_left(first);
    for group in queues.chunks(limit) {
        let mut polls = Vec::new();
        for (index, queue) in group.iter().enumerate() {
            let mut share = limit / group.len() + usize::from(index < limit % group.len());
            if queue.options.has_batch_handler {
                let extra = queue.options.batch_size.saturating_sub(share).min(spare);
                spare -= extra;
                share += extra;
            }
            polls.push(poll_queue(queue, share).boxed());
        }
        for outcome in join_all(polls).await {
            let outcome = total.keep_error(outcome).unwrap_or_default();
            total.outcome += outcome;
        }
        if total.outcome.claimed > 0 || total.error.is_some() {
            break;
        }
    }
    total.error.map_or(Ok(total.outcome), Err)
}

/// Dispatches the events that are in the outbox now, and possibly some later ones.
async fn dispatch_existing<E: OutboxEntity>(served: &Served<'_, E>) -> Result<(), Error> {
    if served.dispatch().await?.continues_after.is_some() {
        let newest = served.context.store.newest_sequence().await?;
        while served
            .dispatch()
            .await?
            .continues_after
            .is_some_and(|last| last < newest)
        {}
    }
    Ok(())
}
