//! Sends the lanes of a batch in rounds. Each round is one call of the delivery.
//!
//! A round holds the first event of each lane, or whole lanes if the delivery keeps the order of
//! keys. A lane ends at the first event that is not delivered, and the rest of it is released.

use std::collections::{HashMap, HashSet};
use std::iter::zip;

use itertools::izip;

use super::sender::{BatchSender, SendResult, call};
use crate::delivery::{BatchPermit, DeliveryError, SendControl};
use crate::error::Error;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::limits::breaker::Destination;

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Sends the lanes. The events that get no outcome stay in them.
    ///
    /// # Errors
    /// Fails if the rate limit cannot be read.
    ///
    /// # Cancel safety
    /// If cancelled, events may have been delivered without an outcome. They are delivered again.
    pub(super) async fn send_in_rounds(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
    ) -> Result<(), Error> {
        let keeps_key_order = self.pipeline.queue.delivery.keeps_key_order();
        let lane_depth = if keeps_key_order { usize::MAX } else { 1 };
        self.deliver_skipped(lanes);
        while lanes.iter().any(|lane| !lane.events.is_empty()) {
            // Other batches do not wait for a probe, so it takes no permit.
            let permit = if self.control.is_probe {
                None
            } else {
                self.pipeline.gate.acquire().await
            };
            let _send_lock = match self.send_lock {
                Some(lock) => Some(lock.read().await),
                None => None,
            };
            let mut round = self.sendable_events(lanes, lane_depth);
            if !round.is_empty() && self.pipeline.state.receiver.rate_limit.is_some() {
                let wanted = match &permit {
                    Some(permit) => round.len().min(permit.free_sends().await),
                    None => round.len(),
                };
                let tokens = self.pipeline.wait_for_clearance(wanted).await?.sends;
                // A lease may have been lost, or a circuit opened, during the wait.
                round = self.sendable_events(lanes, lane_depth);
                round.truncate(tokens);
            }
            if round.is_empty() {
                break;
            }
            self.send_round(lanes, round, permit).await;
            self.deliver_skipped(lanes);
        }
        Ok(())
    }

    /// Returns the lane index of each event that can be sent next, in the order of the events'
    /// sequences. A lane ends before an event that may not be sent.
    pub(super) fn sendable_events(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        lane_depth: usize,
    ) -> Vec<usize> {
        if self.pipeline.stop.is_requested() {
            return Vec::new();
        }
        let mut sendable = Vec::new();
        for (index, lane) in lanes.iter_mut().enumerate() {
            let refused = lane
                .events
                .iter()
                .take(lane_depth)
                .position(|event| !self.control.may_start(event.sequence()));
            if let Some(position) = refused {
                self.release_lane(lane.events.split_off(position));
            }
            let events = lane.events.iter().take(lane_depth);
            sendable.extend(events.map(|event| (event.sequence(), index)));
        }
        sendable.sort_unstable();
        sendable.into_iter().map(|(_, index)| index).collect()
    }

    /// Sends the next event of each listed lane in one call, and records the results.
    async fn send_round(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        lane_indexes: Vec<usize>,
        permit: Option<BatchPermit>,
    ) {
        let events = take_events(lanes, &lane_indexes);
        let limits = self.limits().with_permit(permit);
        let delivery = &*self.pipeline.queue.delivery;
        let results = call(delivery, self.control.sender, &events, limits).await;
        let mut errors = results.iter().filter_map(|result| result.as_ref().err());
        let has_outage = errors.any(DeliveryError::is_unavailable);
        let has_retracted = self.control.retract_masked_outages(has_outage);
        let results = self.blame_busy_events(&events, results);

        let (refused_in_error, results): (Vec<_>, Vec<_>) = izip!(lane_indexes, events, results)
            .partition(|(_, _, result)| {
                has_retracted && result.as_ref().is_err_and(DeliveryError::is_not_started)
            });
        for (index, event, _) in refused_in_error.into_iter().rev() {
            self.control.forget_refusal(event.sequence());
            lanes[index].events.push_front(event);
        }
        self.record_call(lanes, results, Self::record_result);
    }

    /// Passes the results of a call, which come with their lane indexes, to `record`. It has the
    /// arguments of [`record_result`](Self::record_result). A lane ends at its first event that is
    /// not delivered, and its rest is released.
    pub(super) fn record_call(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        results: impl IntoIterator<Item = (usize, E::Model, SendResult)>,
        mut record: impl FnMut(&mut Self, E::Model, SendResult, bool),
    ) {
        let mut ended_lanes = HashSet::new();
        for (index, event, result) in results {
            let is_blocked = ended_lanes.contains(&index);
            if result.is_err() {
                ended_lanes.insert(index);
                self.outcomes.release(lanes[index].events.drain(..));
            }
            record(self, event, result, is_blocked);
        }
    }

    /// [Resolves](DeliveryError::resolve_busy) the `busy` errors of a round by its later events.
    fn blame_busy_events(&self, events: &[E::Model], results: Vec<SendResult>) -> Vec<SendResult> {
        if !results
            .iter()
            .any(|result| result.as_ref().is_err_and(DeliveryError::is_busy))
        {
            return results;
        }
        let destination = |event: &E::Model| self.control.destination(event.sequence());
        let last_accepted: HashMap<Destination, i64> = zip(events, &results)
            .filter(|(_, result)| result.is_ok())
            .map(|(event, _)| (destination(event), event.sequence()))
            .collect();
        let blame = |(event, result): (&E::Model, SendResult)| {
            let last = last_accepted.get(&destination(event));
            result.map_err(|error| error.resolve_busy(last > Some(&event.sequence())))
        };
        zip(events, results).map(blame).collect()
    }
}

/// Removes the next event from each listed lane.
pub(super) fn take_events<M>(lanes: &mut [LockedLane<M>], lane_indexes: &[usize]) -> Vec<M> {
    let take = |&index: &usize| lanes[index].events.pop_front();
    lane_indexes.iter().filter_map(take).collect()
}
