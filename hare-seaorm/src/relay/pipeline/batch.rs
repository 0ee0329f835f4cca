//! Takes a claimed batch through decoding, delivery and settling.
//!
//! Invariant: a panic in user code ends its batch, and not the relay. Tested in
//! `tests/relay/panics.rs`.

use std::collections::{BTreeSet, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use futures_util::future::join;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

use super::calls::HeldWorkGuard;
use super::control::BatchControl;
use super::in_flight::{BatchKind, BatchSize, FollowUp, FreedKeys, Occupancy, SettledPart};
use super::sender::{BatchSender, release_when_unlocked};
use super::settle::Settler;
use super::{Driver, Pipeline};
use crate::delivery::{DeliveryError, REQUESTED_FAILURES, Sender, panic_text};
use crate::error::Error;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::causes::{Causes, remove_too_deep};
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::batch::lane::{Lane, arrange, fail_at};
use crate::relay::batch::lease::Leases;
use crate::relay::batch::marks::{set_previous_headers, warn_if_not_indexed};
use crate::relay::batch::outcomes::Outcomes;
use crate::relay::batch::skipped::Skipped;
use crate::relay::batch::suspects::Isolation;
use crate::relay::batch::task::share_newest_task;
use crate::relay::limits::breaker::Destination;
use crate::relay::limits::memory::BatchMemory;
use crate::relay::limits::rate_limit::max_batch_size;
#[cfg(feature = "webhook")]
use crate::relay::limits::retries::BatchRetries;
use crate::relay::shared::queue::Queue;
use crate::relay::shared::state::PipelineState;
use crate::store::claim::{Claimed, ClaimedRow};
use crate::store::run::deadline::STOP_GRACE;

/// The events of one claim, before they are decoded.
pub(super) struct Batch<'a> {
    pub(super) claimed: Claimed,
    pub(super) token: Uuid,
    /// Larger payloads have not been read yet.
    pub(super) max_payload_bytes: usize,
    pub(super) memory: BatchMemory<'a>,
    /// The leases run from this time.
    pub(super) leased_at: Instant,
    pub(super) kind: BatchKind,
    /// Whether the claim took every event that it could find, and each lane to its end.
    pub(super) is_caught_up: bool,
    pub(super) probe: Option<ProbeGuard>,
    /// Held until the batch has been settled.
    pub(super) isolation: Option<Isolation>,
}

/// Marks a probe of a destination as in flight, until it is dropped.
pub(super) struct ProbeGuard {
    state: Arc<PipelineState>,
    destination: Destination,
}

impl ProbeGuard {
    /// Returns `None` if the circuit has closed or another probe is in flight.
    pub(super) fn start(state: &Arc<PipelineState>, destination: Destination) -> Option<Self> {
        let may_probe = state.breaker.lock().start_probe(destination);
        may_probe.then(|| Self {
            state: Arc::clone(state),
            destination,
        })
    }
}

impl Drop for ProbeGuard {
    fn drop(&mut self) {
        self.state.breaker.lock().end_probe(self.destination);
    }
}

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Delivers and settles a batch.
    pub(super) async fn process_catching_panics<'a>(
        &'a self,
        batch: Batch<'a>,
        held_work: Option<HeldWorkGuard<'a>>,
        mut occupancy: Occupancy,
    ) -> (BatchSize, SettledPart) {
        let token = batch.token;
        let kind = batch.kind;
        let sequences = batch.claimed.sequences();
        let processing = self.process(batch, held_work, &mut occupancy);
        let ended = match AssertUnwindSafe(processing).catch_unwind().await {
            Ok(result) => result.unwrap_or_else(SettledPart::from),
            Err(panic) => {
                self.abandon(token, kind, &sequences).await;
                SettledPart::from(Error::retryable("delivering events", panic_text(&*panic)))
            }
        };
        self.update_health(&ended);
        occupancy.end(ended)
    }

    fn update_health(&self, part: &SettledPart) {
        let has_failed = part.settled.error.is_some();
        self.state.status.lock().batch_failed_at = has_failed.then(|| self.now());
    }

    /// Gives up a batch after a panic.
    ///
    /// The events are released and their claim stays counted. An event that keeps causing panics is
    /// therefore soon isolated. It then keeps its lease, so that it does not become a dead letter
    /// within moments.
    async fn abandon(&self, token: Uuid, kind: BatchKind, sequences: &[i64]) {
        let store = &self.queue.store;
        tracing::error!(
            name: "hare.poll_panicked",
            outbox = store.outbox(),
            "processing a batch panicked; its events will be claimed again"
        );
        if kind != BatchKind::Isolated {
            // If this fails, the leases expire.
            store.ok_or_log(self.queue.release_keeping_count(token, sequences).await);
        }
    }

    /// Delivers and settles a batch, and returns its last part.
    async fn process<'a>(
        &'a self,
        mut batch: Batch<'a>,
        held_work: Option<HeldWorkGuard<'a>>,
        occupancy: &mut Occupancy,
    ) -> Result<SettledPart, Error> {
        let queue = self.queue;
        let Batch {
            token,
            leased_at,
            kind,
            is_caught_up,
            ..
        } = batch;
        let rows = &batch.claimed.rows;
        let sizes = Vec::from_iter(rows.iter().map(|row| (row.sequence, row.payload_bytes)));
        // Let the task of the next claim send its statement before this thread starts decoding.
        // With several threads another one runs it, and a yield could wait for a call that blocks.
        if !is_caught_up && Handle::current().metrics().num_workers() == 1 {
            tokio::task::yield_now().await;
        }
        queue.context.heartbeat.start(queue.options.lease);
        let (leases, _renewal) = Leases::start(
            queue.store.clone(),
            queue.context.state.spare_connection.clone(),
            token,
            &batch.claimed.sequences(),
            leased_at,
            queue.options.lease,
        );
        if !(self.state.receiver.sends_individually && queue.context.spawns_calls) {
            // The delivery runs in this task, and may block its thread before the renewal starts.
            share_newest_task();
        }
        let followers = batch.claimed.followers().collect();
        let rows = self.load_payloads(&mut batch).await?;
        let (mut lanes, mut outcomes) = arrange(rows.into_iter().map(ClaimedRow::decode));
        self.remove_suspects(&batch, &leases, &mut lanes, &mut outcomes)
            .await;
        let is_whole = lanes.iter().map(Lane::len).sum::<usize>() == sizes.len();
        let is_caught_up = is_caught_up && is_whole;

        let claimed_at = batch.claimed.claimed_at;
        let mut settler = Settler::new(queue, &leases, claimed_at, leased_at, followers);
        let (early_outcomes, mut early_parts) = mpsc::unbounded_channel::<Outcomes<E::Model>>();
        let holds_send_lock = batch
            .isolation
            .as_ref()
            .is_some_and(Isolation::is_exclusive);
        let sender = BatchSender {
            pipeline: self,
            control: self.control(&batch, &leases, &mut lanes, &mut outcomes),
            queued_at: &batch.claimed.queued_at,
            send_lock: (self.shares_relay() && !holds_send_lock)
                .then_some(&queue.context.state.send_lock),
            early_outcomes,
            outcomes: &mut outcomes,
        };
        let sending = self.send(sender, lanes, kind, held_work, batch.probe.take());
        let settling_early = async {
            while let Some(mut outcomes) = early_parts.recv().await {
                while let Ok(more) = early_parts.try_recv() {
                    outcomes.add(more);
                }
                let sequences = Vec::from_iter(outcomes.sequences());
                let part = self
                    .settle(&mut settler, &leases, outcomes, is_caught_up)
                    .await;
                let bytes = total_bytes(&sizes, &sequences);
                leases.forget(&sequences);
                batch.memory.shrink(bytes);
                self.update_health(&part);
                occupancy.end_part(sequences.len(), bytes, part);
            }
        };
        let (sent, ()) = join(sending, settling_early).await;

        let mut last = self
            .settle(&mut settler, &leases, outcomes, is_caught_up)
            .await;
        last.settled.keep_error(sent);
        last.settled.outcome.claimed = sizes.len();
        if kind != BatchKind::Regular || !is_whole {
            // Claims have skipped the events that were set aside, or that waited for this one.
            self.planner().rewind(0);
        }
        Ok(last)
    }

    /// Settles a batch or a part of one, and lets claims find the events that this unblocks.
    async fn settle(
        &self,
        settler: &mut Settler<'_, E>,
        leases: &Leases,
        outcomes: Outcomes<E::Model>,
        is_caught_up: bool,
    ) -> SettledPart {
        let sequences = Vec::from_iter(outcomes.sequences());
        let mut unrecorded = Vec::from_iter(outcomes.sent());
        let has_keys = outcomes
            .delivered
            .iter()
            .any(|event| event.ordering_key().is_some());
        let settling = async {
            leases.begin_settling(&sequences).await;
            let (settled, freed_keys) = settler.settle(outcomes).await;
            unrecorded.clear();
            let is_complete = is_caught_up
                && settled.outcome.delivered == sequences.len()
                && settled.error.is_none()
                && !settler.has_repeats();
            let follow_up = self.follow_up(freed_keys, is_complete).await;
            SettledPart { settled, follow_up }
        };
        let part = self
            .queue
            .context
            .drained
            .with_grace(STOP_GRACE, settling)
            .await;
        let part = part.unwrap_or_else(|| {
            let mut part = SettledPart::from(Error::retryable(
                "recording outcomes",
                format!("it timed out after {STOP_GRACE:?} during shutdown"),
            ));
            part.settled.add(settler.abandon(unrecorded));
            part
        });
        if let Some(&first) = sequences.iter().min()
            && (has_keys || part.settled.outcome.delivered < sequences.len())
        {
            self.planner().rewind(first);
        }
        part
    }

    /// Decides what the pipeline does after a batch. `is_complete` means that the batch has
    /// delivered all the events that its claim could find.
    async fn follow_up(&self, freed_keys: BTreeSet<String>, is_complete: bool) -> FollowUp {
        // Only a lookup can wake the receiver with which a key continues.
        let may_hand_over = self.has_siblings() && !freed_keys.is_empty();
        if is_complete && self.driver == Driver::Run && !may_hand_over {
            return FollowUp::Check(FreedKeys::new(freed_keys, self.now()));
        }
        self.continue_keys(&Vec::from_iter(freed_keys)).await;
        FollowUp::Claim
    }

    /// Prepares the sends of a batch. Events that cannot be sent move from `lanes` to `outcomes`.
    fn control(
        &self,
        batch: &Batch<'_>,
        leases: &Arc<Leases>,
        lanes: &mut [Lane<E::Model>],
        outcomes: &mut Outcomes<E::Model>,
    ) -> Arc<BatchControl> {
        let Queue { store, options, .. } = self.queue;
        let probe = batch.probe.as_ref();
        let requested = options.topics.failure_patterns().into();
        let find_skipped = || Skipped::find(&*self.queue.delivery, lanes);
        let mut skipped = REQUESTED_FAILURES.sync_scope(requested, find_skipped);
        // A claim that expected skipped events can have more sends than the rate limit allows soon.
        if let Some(limit) = self.state.receiver.rate_limit {
            skipped.limit_sends(max_batch_size(limit, 0), lanes, outcomes);
        }
        let last_skipped = &self.state.last_skipped;
        last_skipped.store(skipped.count(), Ordering::Relaxed);
        if let Some(max_depth) = options.max_depth {
            remove_too_deep(max_depth, &skipped, lanes, outcomes);
        }
        let mut destinations = self.find_destinations(lanes, outcomes);
        if probe.is_some_and(|probe| probe.destination.is_none()) {
            // The result must apply to the circuit that is being probed.
            destinations.clear();
        }
        Arc::new(BatchControl {
            outbox: store.outbox(),
            sender: store
                .subscription()
                .map_or_else(Sender::default, |subscription| {
                    Sender::subscription(subscription.id, batch.claimed.revision)
                }),
            clock: store.clock().clone(),
            pipeline: Arc::clone(&self.state),
            leases: Arc::clone(leases),
            destinations,
            causes: Causes::of(lanes.iter().flatten(), options, store),
            skipped,
            is_probe: probe.is_some(),
            claimed_at: batch.claimed.claimed_at,
            #[cfg(feature = "webhook")]
            retries: BatchRetries::new(store.clone(), batch.claimed.claimed_at),
            sends: Mutex::default(),
        })
    }

    /// Sends the lanes, and gives each of their events an outcome.
    async fn send(
        &self,
        mut sender: BatchSender<'_, E>,
        lanes: Vec<Lane<E::Model>>,
        kind: BatchKind,
        held_work: Option<HeldWorkGuard<'_>>,
        _probe: Option<ProbeGuard>,
    ) -> Result<(), Error> {
        let store = &self.queue.store;
        let context = self.queue.context;
        let subscription = store.subscription().map(|subscription| subscription.id);
        let key_locks = &context.state.key_locks;
        let (mut lanes, contended) = key_locks.lock(subscription, &sender.control.leases, lanes);
        let is_contended = !contended.is_empty();
        let checked = sender.remove_conflicting_lanes(&mut lanes).await;
        if self.queue.options.previous_events {
            let check = || warn_if_not_indexed(store);
            let checked = &context.state.previous_index_checked;
            checked.get_or_init(check).await;
            let events = Vec::from_iter(lanes.iter_mut().flat_map(|lane| &mut lane.events));
            set_previous_headers::<E>(store, events.into_iter()).await;
        }
        let timeout = self.queue.options.delivery_timeout;
        let releasing = release_when_unlocked(contended, timeout, sender.early_outcomes.clone());
        let sending = async {
            let _sending = context.sending.subscribe();
            let sent = if self.state.receiver.sends_individually {
                let claims_continue = self.driver == Driver::Run && kind == BatchKind::Regular;
                sender
                    .send_as_calls(lanes, held_work, claims_continue)
                    .await
            } else {
                self.send_sequentially(&mut sender, lanes).await
            };
            let limit = &self.queue.state.loop_warnings;
            sender.control.causes.warn_of_loop(store, limit);
            if is_contended {
                sender.settle_early();
            }
            sent
        };
        checked.and(join(sending, releasing).await.0)
    }

    /// Sends the lanes with one call at a time, and releases the events that are left. Lanes whose
    /// calls of a batch handler have timed out follow as individual calls.
    async fn send_sequentially(
        &self,
        sender: &mut BatchSender<'_, E>,
        mut lanes: Vec<LockedLane<E::Model>>,
    ) -> Result<(), Error> {
        let mut timed_out = Vec::new();
        let sent = if self.queue.options.has_batch_handler {
            timed_out = self.state.splitter.lock().take_timed_out(&mut lanes);
            sender.send_to_batch_handler(&mut lanes).await
        } else {
            sender.send_in_rounds(&mut lanes).await
        };
        for lane in lanes {
            sender.outcomes.release(lane.events);
        }
        if timed_out.is_empty() {
            return sent;
        }
        sender.settle_early();
        let _after_timeout = self.slots.after_timeout.subscribe();
        sent.and(sender.send_as_calls(timed_out, None, false).await)
    }

    /// Takes the possible poison events out of the lanes, unless the batch may deliver them.
    async fn remove_suspects(
        &self,
        batch: &Batch<'_>,
        leases: &Leases,
        lanes: &mut Vec<Lane<E::Model>>,
        outcomes: &mut Outcomes<E::Model>,
    ) {
        if batch.kind == BatchKind::Isolated {
            return self.state.suspects.give_up(lanes, outcomes);
        }
        let suspects = self.state.suspects.set_aside(lanes, &mut outcomes.released);
        if suspects.is_empty() {
            return;
        }
        // Release them at once, so that they are not held while other events are delivered.
        leases.forget(&suspects);
        let releasing = self.queue.release_keeping_count(batch.token, &suspects);
        if self.queue.store.ok_or_log(releasing.await).is_none() {
            outcomes.released.extend(suspects);
        }
    }

    /// Returns the destination of each event that has one, by sequence.
    ///
    /// A lane ends before an event for which the delivery panics. The event fails if it is the head
    /// of the lane, and is released otherwise.
    fn find_destinations(
        &self,
        lanes: &mut [Lane<E::Model>],
        outcomes: &mut Outcomes<E::Model>,
    ) -> HashMap<i64, u64> {
        let destination_of = |topic: &str| match &self.state.receiver.destination_of {
            Some(destination_of) => destination_of(topic),
            None => self.queue.delivery.receiver_of(topic),
        };
        let mut destinations = HashMap::new();
        for lane in lanes {
            for position in 0..lane.len() {
                let event = &lane[position];
                match catch_unwind(AssertUnwindSafe(|| destination_of(event.topic()))) {
                    Ok(destination) => {
                        destinations.extend(destination.map(|id| (event.sequence(), id)))
                    }
                    Err(panic) => {
                        let error = DeliveryError::failed(panic_text(&*panic));
                        fail_at(lane, position, error, outcomes);
                        break;
                    }
                }
            }
        }
        destinations
    }
}

/// Adds up the payload sizes of `sequences`. `sizes` is in sequence order.
fn total_bytes(sizes: &[(i64, usize)], sequences: &[i64]) -> usize {
    let index_of = |sequence| sizes.binary_search_by_key(sequence, |size| size.0).ok();
    sequences
        .iter()
        .filter_map(index_of)
        .map(|index| sizes[index].1)
        .sum()
}
