//! Decides whether each send of a batch may start, and reports outages to the circuit breaker.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "webhook")]
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;

use crate::context::Cause;
use crate::delivery::{DeliveryError, SendControl, Sender};
use crate::relay::batch::causes::Causes;
use crate::relay::batch::lease::Leases;
use crate::relay::batch::outcomes::loggable_text;
use crate::relay::batch::skipped::Skipped;
use crate::relay::limits::breaker::{Destination, Outage, Recovery};
#[cfg(feature = "webhook")]
use crate::relay::limits::retries::BatchRetries;
use crate::relay::shared::state::PipelineState;
use crate::store::sql::clock::Clock;

/// The [`SendControl`] of one batch.
#[derive(Debug)]
pub(super) struct BatchControl {
    pub(super) outbox: &'static str,
    pub(super) sender: Sender,
    pub(super) clock: Clock,
    pub(super) pipeline: Arc<PipelineState>,
    pub(super) leases: Arc<Leases>,
    /// The destination of each event that has one, by sequence.
    pub(super) destinations: HashMap<i64, u64>,
    pub(super) causes: Causes,
    pub(super) skipped: Skipped,
    pub(super) is_probe: bool,
    /// When the batch was claimed, by the database's clock.
    pub(super) claimed_at: DateTimeUtc,
    #[cfg(feature = "webhook")]
    pub(super) retries: BatchRetries,
    pub(super) sends: Mutex<SendLog>,
}

/// What is known about the sends of a batch, by sequence.
#[derive(Debug, Default)]
pub(super) struct SendLog {
    refused: HashSet<i64>,
    /// The events whose outages the circuit breaker knows.
    reported_outages: HashSet<i64>,
    /// The events whose sends have reported an outage during the current round.
    early_outages: Vec<i64>,
}

impl BatchControl {
    pub(super) fn destination(&self, sequence: i64) -> Destination {
        self.destinations.get(&sequence).copied()
    }

    /// Returns whether [`may_start`](SendControl::may_start) has returned `false` for the event.
    pub(super) fn was_refused(&self, sequence: i64) -> bool {
        self.sends.lock().refused.contains(&sequence)
    }

    /// Opens the circuit of the event's destination. Does nothing for an event that was reported.
    pub(super) fn record_outage(&self, sequence: i64, topic: &str, error: &DeliveryError) {
        if !self.sends.lock().reported_outages.insert(sequence) {
            return;
        }
        let outage = Outage {
            topic,
            retry_after: error.wait(),
            possible_cause: error.is_busy().then_some(sequence),
            is_probe: self.is_probe,
            claimed_at: self.claimed_at,
        };
        let destination = self.destination(sequence);
        let now = self.clock.monotonic();
        let delay = self
            .pipeline
            .breaker
            .lock()
            .record_outage(destination, outage, now);
        if let Some(delay) = delay {
            tracing::warn!(
                name: "hare.receiver_unavailable",
                outbox = self.outbox,
                receiver = self.pipeline.receiver.name,
                topic,
                error = loggable_text(error),
                "the receiver is unavailable; retrying in {delay:?}"
            );
        }
    }

    /// Records that the event's destination has responded. If this is a probe, closes its circuit.
    ///
    /// The failure of an aborted call is no response, so an outage that its send reported stands.
    pub(super) fn record_response(&self, sequence: i64) {
        if self.is_probe && !self.sends.lock().reported_outages.contains(&sequence) {
            self.close_circuit(sequence);
        }
    }

    /// Ends a round. `has_outage` is whether any of its results is an outage.
    ///
    /// If a send has reported an outage that the results do not confirm, a wrapper has handled the
    /// error. This method then closes the circuits again, and returns whether that was necessary.
    pub(super) fn retract_masked_outages(&self, has_outage: bool) -> bool {
        let early_outages = std::mem::take(&mut self.sends.lock().early_outages);
        if early_outages.is_empty() || !self.pipeline.outage_masking.record_round(has_outage) {
            return false;
        }
        let mut has_retracted = false;
        for sequence in early_outages {
            if self.sends.lock().reported_outages.remove(&sequence) {
                self.close_circuit(sequence);
                has_retracted = true;
            }
        }
        has_retracted
    }

    /// Lets an event that was refused start in a later round.
    pub(super) fn forget_refusal(&self, sequence: i64) {
        self.sends.lock().refused.remove(&sequence);
    }

    fn close_circuit(&self, sequence: i64) {
        let now = self.clock.monotonic();
        let recovery = self
            .pipeline
            .breaker
            .lock()
            .close(self.destination(sequence), now);
        if let Some(Recovery { topic, downtime }) = recovery {
            tracing::info!(
                name: "hare.receiver_available",
                outbox = self.outbox,
                receiver = self.pipeline.receiver.name,
                topic,
                away_ms = u64::try_from(downtime.as_millis()).unwrap_or(u64::MAX),
                "the receiver is available again after {downtime:?}"
            );
        }
    }

    /// Keeps an unsent event out of the next claims if its circuit is open. Returns a delay if the
    /// event must be deferred to that end.
    pub(super) fn exclude(&self, sequence: i64, topic: &str) -> Option<Duration> {
        let now = self.clock.monotonic();
        self.pipeline
            .breaker
            .lock()
            .exclude(self.destination(sequence), topic, now)
    }
}

impl SendControl for BatchControl {
    fn may_start(&self, sequence: i64) -> bool {
        let is_available = self.is_probe
            || !self
                .pipeline
                .breaker
                .lock()
                .is_open(self.destination(sequence));
        let mut sends = self.sends.lock();
        // A refusal holds for the round, even if a late renewal succeeds or the circuit closes.
        if !is_available || !self.leases.are_held() {
            sends.refused.insert(sequence);
        }
        !sends.refused.contains(&sequence)
    }

    fn cause(&self, sequence: i64) -> Option<Arc<Cause>> {
        self.causes.get(sequence)
    }

    #[cfg(feature = "webhook")]
    fn retried_at<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Option<tokio::time::Instant>> {
        Box::pin(self.retries.retried_at(topic))
    }

    #[cfg(feature = "webhook")]
    fn clock_offset(&self) -> Duration {
        self.clock.offset().unwrap_or_default()
    }

    fn call_aborted(&self, sequence: i64) {
        let early_outages = &mut self.sends.lock().early_outages;
        // Retract none of the round's outages, because they may share this event's circuit.
        if early_outages.contains(&sequence) {
            early_outages.clear();
        }
    }

    fn send_failed(&self, sequence: i64, topic: &str, error: &DeliveryError) {
        // An individual call reports its final result, which a wrapper may have changed.
        if !error.stops_sends() || self.pipeline.receiver.sends_individually {
            return;
        }
        self.sends.lock().early_outages.push(sequence);
        if !self.pipeline.outage_masking.is_active() {
            self.record_outage(sequence, topic, error);
        }
    }
}
