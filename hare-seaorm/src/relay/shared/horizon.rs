//! Records the [horizon](crate::store::history::horizon) for events that are deleted on delivery.
//!
//! The horizon is set [`LEAD`] ahead and remembered, so a busy topic costs one write per minute
//! instead of one per batch.
//!
//! Invariant: the horizon is in the future when an event is claimed, however old the event is. This
//! is how a live feed detects that it may have missed the event.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;

use crate::error::Error;
use crate::outbox::OutboxEvent;
use crate::store::Store;
use crate::store::history::horizon::TopicTimes;
use crate::store::sql::conventions::future_horizon::LEAD;

/// How long before it is reached a horizon is renewed.
const RENEWAL: Duration = Duration::from_secs(5);

/// The horizons that this relay has recently recorded, by topic.
#[derive(Debug, Default)]
pub(in crate::relay) struct HorizonCache(Mutex<HashMap<String, DateTimeUtc>>);

impl HorizonCache {
    /// Ensures that the horizon covers `events`. `now` is the database's time at their claim.
    pub(in crate::relay) async fn cover<M: OutboxEvent>(
        &self,
        store: &Store,
        events: &[&M],
        now: DateTimeUtc,
    ) -> Result<(), Error> {
        let times = self.uncovered(events, now);
        if times.is_empty() {
            return Ok(());
        }
        store.raise_horizon(&times).await?;
        let mut recorded = self.0.lock();
        // Bounds the cache if topics are short-lived.
        recorded.retain(|_, horizon| *horizon >= now);
        recorded.extend(times);
        Ok(())
    }

    /// Returns a new horizon for each topic whose remembered one is too early or due for renewal.
    fn uncovered<M: OutboxEvent>(&self, events: &[&M], now: DateTimeUtc) -> TopicTimes {
        let recorded = self.0.lock();
        let mut times = TopicTimes::new();
        for &event in events {
            let (topic, created_at) = (event.topic(), event.created_at());
            let needed = created_at.max(now + RENEWAL);
            if recorded.get(topic).is_none_or(|horizon| *horizon < needed) {
                // Counting from `now` covers a whole backlog with one write.
                let horizon = created_at.max(now) + LEAD;
                let latest = times.entry(topic.to_owned()).or_insert(horizon);
                *latest = horizon.max(*latest);
            }
        }
        times
    }
}
