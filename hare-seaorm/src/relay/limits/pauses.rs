//! Looks up the topics that are paused by an operator or held for a replay.
//!
//! Invariant: one second after a topic is paused, no relay claims an event of it. Events that were
//! claimed earlier are still delivered, and their leases show that. Tested in
//! `tests/relay/pauses.rs`.
//!
//! A caller that also waits for those leases to end has exclusive use of the topic, as a replay
//! does.

use std::time::Duration;

use itertools::Itertools;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::error::Error;
use crate::outbox::topics::TopicPattern;
use crate::store::Store;
use crate::store::operate::operations::OutboxName;

/// How long a relay trusts a lookup that found no pause.
pub(in crate::relay) const MAX_CACHE_AGE: Duration = Duration::from_secs(1);

/// The longest time for which a relay can miss the end of a pause.
pub(in crate::relay) const PAUSE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The result of the last lookup, which all pipelines of a relay share.
#[derive(Debug, Default)]
pub(in crate::relay) struct PauseCache {
    outbox: OnceCell<OutboxName>,
    last: Mutex<Lookup>,
}

#[derive(Debug, Default, Clone)]
struct Lookup {
    topics: Vec<TopicPattern>,
    valid_until: Option<Instant>,
}

impl PauseCache {
    /// Returns whether the last lookup found a pause.
    pub(in crate::relay) fn has_pauses(&self) -> bool {
        !self.last.lock().topics.is_empty()
    }

    /// Returns the paused topics. While there are any, every call queries the database, so that a
    /// topic that is resumed is claimed at once.
    pub(in crate::relay) async fn paused_topics(
        &self,
        store: &Store,
    ) -> Result<Vec<TopicPattern>, Error> {
        let now = store.clock().monotonic();
        let last = self.last.lock().clone();
        if last.topics.is_empty() && last.valid_until.is_some_and(|until| now < until) {
            return Ok(Vec::new());
        }
        let outbox = self.outbox.get_or_try_init(|| store.name_in_operations());
        let holds = store.active_holds(outbox.await?).await?;
        let patterns = holds
            .iter()
            .map(|hold| TopicPattern::parse_stored(&hold.pause.topic));
        let topics = Vec::from_iter(patterns.flatten());
        let mut cached = self.last.lock();
        if topics != cached.topics {
            log_change(store, &topics);
        }
        cached.topics.clone_from(&topics);
        cached.valid_until = Some(now + MAX_CACHE_AGE);
        Ok(topics)
    }
}

fn log_change(store: &Store, paused: &[TopicPattern]) {
    let outbox = store.outbox();
    let subscription = store.subscription_name();
    if paused.is_empty() {
        tracing::info!(
            name: "hare.topics_resumed",
            outbox, subscription,
            "all topics have been resumed"
        );
    } else {
        let topics = paused.iter().join(", ");
        tracing::info!(
            name: "hare.topics_paused",
            outbox, subscription, topics,
            "topics are paused; their events will not be claimed until they are resumed"
        );
    }
}
