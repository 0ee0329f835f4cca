//! Turns a failed delivery into a retry or a dead letter, and describes it for logs and observers.

use std::time::Duration;

use super::causes::MAX_QUIET_DEPTH;
use super::outcomes::{loggable_text, storable_text};
use crate::delivery::DeliveryError;
use crate::event::cause::depth;
use crate::event::failure::{FailureEvent, WatchedSubscription};
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::relay::observer::{self, DeadLettered, Report};
use crate::relay::options::RelayOptions;
use crate::relay::options::policy::DeadLetterPolicy;
use crate::store::Store;
use crate::store::claim::{EventSummary, UnreadableEvent};
use crate::store::queue::attempts::NewAttempt;
use crate::store::queue::settle::Failure;

/// The `last_error` of a subscription's row whose event is no longer in the outbox.
const MISSING_EVENT: &str = "the event was deleted from the outbox before this subscription \
    received it, by hand or by the cleanup of a version without subscriptions";

/// A failed attempt, with the details for the log and the observer.
pub(in crate::relay) struct FailedAttempt {
    pub(in crate::relay) record: Failure,
    /// The error with its causes, for the log.
    error_chain: String,
    /// The failed event. Its `attempts` count includes this attempt.
    pub(in crate::relay) event: EventSummary,
    depth: u32,
}

impl FailedAttempt {
    pub(in crate::relay) fn of_delivery<M: OutboxEvent>(
        options: &RelayOptions,
        event: &M,
        error: &DeliveryError,
    ) -> Self {
        let summary = EventSummary {
            sequence: event.sequence(),
            id: Some(event.id()),
            topic: event.topic().to_owned(),
            ordering_key: event.ordering_key().map(str::to_owned),
            created_at: Some(event.created_at()),
            attempts: event.attempts(),
            max_attempts: event.max_attempts(),
        };
        Self {
            depth: depth(event.headers()),
            ..Self::new(options, summary, error)
        }
    }

    pub(in crate::relay) fn of_unreadable(
        options: &RelayOptions,
        unreadable: UnreadableEvent,
    ) -> Self {
        let error = if unreadable.is_missing {
            DeliveryError::failed(MISSING_EVENT).permanent()
        } else {
            let source = Chain(&unreadable.error);
            DeliveryError::failed(format!("the row cannot be read as an event: {source}"))
        };
        Self::new(options, unreadable.summary, &error)
    }

    fn new(options: &RelayOptions, mut event: EventSummary, error: &DeliveryError) -> Self {
        event.attempts = event.attempts.saturating_add(1);
        let record = Failure {
            sequence: event.sequence,
            retry_after: options.retry_after(event.attempts, event.max_attempts, error),
            releases_key: options.dead_letter_policies.of(&event.topic) == DeadLetterPolicy::Skip,
            error: storable_text(&error.text_with_answer()),
        };
        Self {
            record,
            error_chain: loggable_text(error),
            event,
            depth: 0,
        }
    }

    /// Returns the failure event, if this attempt makes a dead letter that gets one.
    pub(in crate::relay) fn failure_event(
        &self,
        watched: &WatchedSubscription,
        options: &RelayOptions,
        store: &Store,
    ) -> Option<FailureEvent> {
        let Self { event, depth, .. } = self;
        if self.record.retry_after.is_some() {
            return None;
        }
        let failure = watched.failure_of(event.sequence, event.id, &event.topic, *depth)?;
        // `max_depth` cannot end a loop through failure events, because it makes dead letters.
        let first_too_deep = options.max_depth.map_or(0, |max| max.saturating_add(1));
        if *depth > first_too_deep.max(MAX_QUIET_DEPTH) {
            tracing::warn!(
                name: "hare.possible_loop",
                outbox = store.outbox(), subscription = store.subscription_name(),
                topic = event.topic, event_id = event.id.map(tracing::field::display), depth,
                "a dead letter gets no failure event, because its depth suggests that the handler \
                 of failures keeps writing events that fail; if the chain is intended, raise \
                 `Subscription::max_depth`"
            );
            return None;
        }
        Some(failure)
    }

    pub(in crate::relay) fn log(&self, store: &Store) {
        let outbox = store.outbox();
        let subscription = store.subscription_name();
        let sequence = self.record.sequence;
        let releases_key = self.record.releases_key;
        let event_id = self.event.id.map(tracing::field::display);
        let topic = &self.event.topic;
        let attempt = self.event.attempts;
        let error = &self.error_chain;
        match self.record.retry_after {
            Some(wait) => {
                let retry_after_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
                tracing::warn!(
                    name: "hare.delivery_failed",
                    outbox, subscription, sequence, event_id, topic, attempt, error, retry_after_ms,
                    "delivery failed; retrying in {wait:?}"
                );
            }
            None => tracing::error!(
                name: "hare.dead_lettered",
                outbox, subscription, sequence, event_id, topic, attempt, error, releases_key,
                "delivery failed and will not be retried; the event is now a dead letter"
            ),
        }
    }

    pub(in crate::relay) fn attempt(&self) -> Option<NewAttempt> {
        Some(NewAttempt {
            event_id: self.event.id?,
            number: self.event.attempts,
            error: self.record.error.clone(),
        })
    }

    pub(in crate::relay) fn into_report(self, store: &Store, delay: Option<Duration>) -> Report {
        let outbox = store.outbox();
        let subscription = store.subscription_name().map(str::to_owned);
        let Self { record, .. } = self;
        match record.retry_after {
            Some(retry_after) => Report::Failed(observer::Failed {
                outbox,
                subscription,
                sequence: record.sequence,
                event_id: self.event.id,
                topic: self.event.topic,
                ordering_key: self.event.ordering_key,
                attempts: self.event.attempts,
                delay,
                error: record.error,
                retry_after,
            }),
            None => Report::DeadLettered(DeadLettered {
                outbox,
                subscription,
                sequence: record.sequence,
                event_id: self.event.id,
                topic: self.event.topic,
                ordering_key: self.event.ordering_key,
                attempts: self.event.attempts,
                delay,
                error: record.error,
                releases_key: record.releases_key,
            }),
        }
    }
}
