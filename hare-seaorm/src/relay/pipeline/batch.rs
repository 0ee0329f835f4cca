//! Takes a claimed batch through decoding, delivery and settling.
//!
//! Invariant: a panic in user code ends its batch, and not the relay. Tested in
//! `tests/it/relay/panics.rs`.

use std::collections::{BTreeSet, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::control::BatchControl;
use super::deliver::BatchSender;
use super::in_flight::{BatchKind, EndedBatch, FollowUp, FreedKeys};
use super::{Driver, Pipeline};
use crate::delivery::{DeliveryError, panic_text};
use crate::error::Error;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::lane::{Lane, arrange};
use crate::relay::batch::lease::{Leases, Renewal};
use crate::relay::batch::marks::{set_previous_headers, warn_if_not_retained};
use crate::relay::batch::outcomes::Outcomes;
use crate::relay::batch::suspects::Isolation;
use crate::relay::limits::breaker::Destination;
use crate::relay::limits::memory::BatchMemory;
use crate::relay::observer::{LeasesLost, Report};
use crate::relay::pipeline::settle::Settler;
use crate::relay::shared::state::PipelineState;
use crate::store::claim::{Claimed, ClaimedRow};
use crate::store::deadline::STOP_GRACE;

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
    pub(super) async fn process_catching_panics<'a>(&'a self, batch: Batch<'a>) -> EndedBatch {
        let token = batch.token;
        let kind = batch.kind;
        let sequences = batch.claimed.sequences();
        let ended = match AssertUnwindSafe(self.process(batch)).catch_unwind().await {
            Ok(result) => result.unwrap_or_else(EndedBatch::from),
            Err(panic) => {
                self.abandon(token, kind, &sequences).await;
                EndedBatch::from(Error::Retryable {
                    what: "delivering events",
                    reason: panic_text(&*panic),
                    source: None,
                })
            }
        };
        let has_failed = ended.settled.error.is_some();
        self.state.status.lock().batch_failed_at = has_failed.then(|| self.now());
        ended
    }

    /// Gives up a batch after a panic.
    ///
    /// The events are released and their claim stays counted. An event that keeps causing panics is
    /// therefore soon isolated. It then keeps its lease, so that it does not become a dead letter
    /// within moments.
    async fn abandon(&self, token: Uuid, kind: BatchKind, sequences: &[i64]) {
        let store = &self.queue.store;
        tracing::error!(
            name: "hare.poll_panicked", target: "hare_seaorm::relay::serve",
            outbox = store.outbox(),
            "processing a batch panicked; its events will be claimed again"
        );
        if kind != BatchKind::Isolated {
            // If this fails, the leases expire.
            drop(store.release_keeping_count(token, sequences).await);
        }
    }

    /// Delivers and settles a batch.
    async fn process<'a>(&'a self, mut batch: Batch<'a>) -> Result<EndedBatch, Error> {
        let queue = self.queue;
        let store = &queue.store;
        let Batch {
            token, leased_at, ..
        } = batch;
        let rows = &batch.claimed.rows;
        let event_count = rows.len();
        let first_sequence = rows.first().map_or(0, |row| row.sequence);
        let has_keys = rows.iter().any(|row| row.ordering_key.is_some());

        if !batch.is_caught_up {
            // Let the task of the next claim send its statement before this thread starts decoding.
            tokio::task::yield_now().await;
        }
        let (leases, renewal) = Renewal::start(
            store.clone(),
            queue.context.state.spare_connection.clone(),
            token,
            rows.iter().map(|row| row.sequence).collect(),
            leased_at,
            queue.options.lease,
        );
        let rows = self.load_payloads(&mut batch).await?;
        let (mut lanes, mut outcomes) = arrange(rows.into_iter().map(ClaimedRow::decode));
        self.remove_suspects(&batch, &leases, &mut lanes, &mut outcomes)
            .await;
        let sent = self.send(&mut batch, &leases, lanes, &mut outcomes).await;

        let is_complete = batch.is_caught_up && outcomes.delivered.len() == event_count;
        let settler = Settler::new(queue, token, batch.claimed.claimed_at, leased_at);
        let settling = async {
            let (settled, freed_keys) = renewal.until_settled(settler.settle(outcomes)).await;
            let is_complete = is_complete && settled.error.is_none();
            let follow_up = self.follow_up(freed_keys, is_complete).await;
            EndedBatch { settled, follow_up }
        };
        let ended = queue.context.drained.with_grace(STOP_GRACE, settling).await;
        let mut ended = ended.unwrap_or_else(|| {
            EndedBatch::from(Error::Retryable {
                what: "recording outcomes",
                reason: format!("it timed out after {STOP_GRACE:?} during shutdown"),
                source: None,
            })
        });
        let settled = &mut ended.settled;
        settled.keep_error(sent);
        settled.outcome.claimed = event_count;
        if batch.kind != BatchKind::Regular {
            // Claims have skipped the events that waited for this one.
            self.planner().rewind(0);
        } else if has_keys || settled.outcome.delivered < event_count {
            self.planner().rewind(first_sequence);
        }
        let lost = leases.take_lost();
        if queue.context.needs_reports() && !lost.is_empty() {
            settled.reports.push(Report::LeasesLost(LeasesLost {
                outbox: store.outbox(),
                subscription: store.subscription_name().map(str::to_owned),
                sequences: lost,
            }));
        }
        Ok(ended)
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

    /// Sends the lanes of `batch`, and adds an outcome for each of their events.
    async fn send(
        &self,
        batch: &mut Batch<'_>,
        leases: &Arc<Leases>,
        mut lanes: Vec<Lane<E::Model>>,
        outcomes: &mut Outcomes<E::Model>,
    ) -> Result<(), Error> {
        let store = &self.queue.store;
        let probe = batch.probe.take();
        let mut destinations = self.find_destinations(&mut lanes, outcomes);
        if probe
            .as_ref()
            .is_some_and(|probe| probe.destination.is_none())
        {
            // The result must apply to the circuit that is being probed.
            destinations.clear();
        }
        if self.queue.options.previous_events {
            let retentions = &self.queue.context.options.retentions;
            warn_if_not_retained::<E>(store.outbox(), retentions, lanes.iter().flatten());
            set_previous_headers::<E>(store, lanes.iter_mut().flatten()).await;
        }
        let _sending = self.queue.context.sending.subscribe();
        let sender = BatchSender {
            pipeline: self,
            control: Arc::new(BatchControl {
                outbox: store.outbox(),
                clock: store.clock().clone(),
                pipeline: Arc::clone(&self.state),
                leases: Arc::clone(leases),
                destinations,
                is_probe: probe.is_some(),
                sends: Mutex::default(),
            }),
            claimed_at: batch.claimed.claimed_at,
            queued_at: &batch.claimed.queued_at,
            holds_send_lock: batch
                .isolation
                .as_ref()
                .is_some_and(Isolation::is_exclusive),
            lanes,
            outcomes,
        };
        sender.send().await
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
        // Release them at once, so that they are not held while other events are delivered.
        let store = &self.queue.store;
        leases.forget(&suspects);
        if store
            .release_keeping_count(batch.token, &suspects)
            .await
            .is_err()
        {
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
                        let mut rest = lane.split_off(position);
                        if position == 0
                            && let Some(head) = rest.pop_front()
                        {
                            outcomes
                                .failed
                                .push((head, DeliveryError::failed(panic_text(&*panic))));
                        }
                        outcomes.release(rest);
                        break;
                    }
                }
            }
        }
        destinations
    }
}
