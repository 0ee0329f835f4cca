//! The reason why an event is undelivered.

use sea_orm::prelude::DateTimeUtc;
use serde::{Serialize, Serializer};

use super::disabling::Disabled;
use super::listed::ListedEvent;
use super::pause::TopicPause;
use super::serialize;
use crate::text::format_time;

/// The reason why an event has not been delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum WaitsFor {
    /// The event is due, and is waiting for a relay that serves its topic to claim it.
    Relay,
    /// The event is due, but its receiver is unavailable. A running relay probes the receiver, and
    /// [`retry_waiting`](crate::admin::OutboxAdmin::retry_waiting) makes it probe at once.
    Receiver {
        /// The error of the last send.
        #[serde(serialize_with = "serialize::error")]
        error: String,
        /// The topic of that send, if it is not this event's. The database does not record which
        /// topics share a receiver. If these two do not, the event only waits for a relay.
        #[serde(skip_serializing_if = "Option::is_none")]
        other_topic: Option<String>,
    },
    /// The subscription is disabled. It gets the event if it is
    /// [enabled](crate::admin::OutboxAdmin::enable_subscription) with its missed events.
    Disabled(Disabled),
    /// The subscription delivers nothing until a change to it is complete.
    ///
    /// A relay must first queue its retained, missed or scheduled events, or discard some.
    Subscription {
        /// Whether the change is a switch back to direct relays, which no relay completes. If it
        /// was interrupted, repeat it.
        is_switching_back: bool,
    },
    /// The event is in flight: a relay holds its lease.
    ///
    /// If that relay has crashed, another relay delivers the event after the lease expires.
    Outcome {
        /// The name of the relay that holds the lease.
        relay: String,
        /// When the lease expires, unless the relay renews it.
        #[serde(rename = "until", serialize_with = "serialize::time")]
        lease_until: DateTimeUtc,
    },
    /// The event is not due yet: it is scheduled for later, or is waiting for a retry.
    Time {
        /// When the event becomes due.
        #[serde(rename = "until", serialize_with = "serialize::time")]
        due_at: DateTimeUtc,
    },
    /// The event's topic is [paused](crate::admin::OutboxAdmin::pause).
    #[serde(rename = "pause")]
    Paused(#[serde(serialize_with = "serialize_pause")] TopicPause),
    /// The event is a dead letter, which an operator must retry or delete.
    ///
    /// See [`OutboxAdmin::dead_letters`](crate::admin::OutboxAdmin::dead_letters).
    Decision,
    /// The event is blocked by an earlier event with the same ordering key.
    #[serde(rename = "earlier_event")]
    Earlier {
        /// The blocking event, without its payload.
        event: Box<ListedEvent>,
        /// The reason why the blocking event has not been delivered.
        waits_for: Box<Self>,
    },
}

/// Serialises what a pause covers and when it ends.
fn serialize_pause<S: Serializer>(pause: &TopicPause, to: S) -> Result<S::Ok, S::Error> {
    let fields = [
        ("topic", Some(pause.topic.clone())),
        ("until", pause.until.map(format_time)),
        ("subscription", pause.subscription.clone()),
    ];
    to.collect_map(fields.into_iter().filter(|(_, value)| value.is_some()))
}
