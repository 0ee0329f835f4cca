//! Counts of undelivered events.

use std::time::Duration;

use serde::Serialize;

use super::serialize;

/// The subset of [`Counts`] that metrics export.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    /// See [`Counts::pending`].
    pub(crate) pending: u64,
    /// See [`Counts::oldest_pending_age`].
    pub(crate) oldest_pending_age: Option<Duration>,
    /// The number of dead letters.
    pub(crate) dead_lettered: u64,
}

/// The numbers of undelivered events in an outbox or a topic, by state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Counts {
    /// The number of events still to be delivered, excluding dead letters.
    ///
    /// It includes events that are in flight, delayed, waiting for a retry, or blocked by an
    /// earlier event of their key.
    pub pending: u64,
    /// The number of pending events that a relay is delivering.
    pub leased: u64,
    /// The number of pending events that are not due yet, because they are delayed or waiting for a
    /// retry.
    pub waiting: u64,
    /// The number of `waiting` events that have failed or were deferred, and will be retried.
    pub retrying: u64,
    /// The number of pending events whose retry is due or in flight, as during an outage. Together
    /// with `retrying`, these are the [retrying events](crate::admin::RetryingEvents).
    pub retry_due: u64,
    /// The number of pending events that are blocked by a dead letter or a retrying event of their
    /// ordering key.
    pub held_back: u64,
    /// The longest time that a pending event has been due.
    ///
    /// The age is measured from when the event was written or, for a delayed event, from its
    /// scheduled time. It is `None` if no event is pending, and zero if all pending events are
    /// scheduled for the future.
    #[serde(
        rename = "oldest_pending_age_seconds",
        serialize_with = "serialize::seconds"
    )]
    pub oldest_pending_age: Option<Duration>,
    /// The number of dead letters.
    pub dead_lettered: u64,
}

impl Counts {
    /// Adds the counts of `other`, and keeps the higher age.
    pub(crate) fn add(&mut self, other: &Self) {
        self.pending += other.pending;
        self.leased += other.leased;
        self.waiting += other.waiting;
        self.retrying += other.retrying;
        self.retry_due += other.retry_due;
        self.held_back += other.held_back;
        self.oldest_pending_age = self.oldest_pending_age.max(other.oldest_pending_age);
        self.dead_lettered += other.dead_lettered;
    }
}
