//! Looks up the topics that are paused by an operator or held for a replay.
//!
//! Invariant: one second after a topic is paused, no relay claims an event of it. Events that were
//! claimed earlier are still delivered, and their leases show that. A relay that found no
//! `hare_operation` table at its last check needs five seconds, once. Tested in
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

/// How often a relay checks whether `hare_operation` has been created, and the longest time for
/// which it can miss the end of a pause.
pub(in crate::relay) const PAUSE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The result of the last lookup, which all pipelines of a relay share.
#[derive(Debug, Default)]
pub(in crate::relay) struct PauseCache(Mutex<Lookup>);

#[derive(Debug, Default, Clone)]
struct Lookup {
    /// The outbox's name in `hare_operation`, or `None` while that table does not exist.
    outbox: Option<OutboxName>,
    topics: Vec<TopicPattern>,
    valid_until: Option<Instant>,
}

impl PauseCache {
    /// Returns whether the last lookup found a pause.
    pub(in crate::relay) fn has_pauses(&self) -> bool {
        !self.0.lock().topics.is_empty()
    }

    /// Returns the paused topics. While there are any, every call queries the database, so that a
    /// topic that is resumed is claimed at once. All queues of a relay share `access_checked`.
    pub(in crate::relay) async fn paused_topics(
        &self,
        store: &Store,
        access_checked: &OnceCell<()>,
    ) -> Result<Vec<TopicPattern>, Error> {
        let now = store.clock().monotonic();
        let last = self.0.lock().clone();
        if last.topics.is_empty() && last.valid_until.is_some_and(|until| now < until) {
            return Ok(Vec::new());
        }
        let result = look_up(store, last.outbox, now).await;
        if result.as_ref().is_ok_and(|lookup| lookup.outbox.is_none()) {
            access_checked
                .get_or_try_init(|| warn_if_denied(store))
                .await?;
        }
        let mut cached = self.0.lock();
        // The table may have been dropped, so the next lookup checks for it again.
        let lookup = result.inspect_err(|_| cached.outbox = None)?;
        if lookup.topics != cached.topics {
            log_change(store, &lookup.topics);
        }
        *cached = lookup;
        Ok(cached.topics.clone())
    }
}

async fn look_up(store: &Store, outbox: Option<OutboxName>, now: Instant) -> Result<Lookup, Error> {
    let outbox = match outbox {
        Some(outbox) => Some(outbox),
        None => store.name_in_operations().await?,
    };
    let Some(name) = &outbox else {
        return Ok(Lookup {
            valid_until: Some(now + PAUSE_CHECK_INTERVAL),
            ..Lookup::default()
        });
    };
    let holds = store.active_holds(name).await?;
    let topics = holds
        .iter()
        .filter_map(|hold| TopicPattern::parse(&hold.topic).ok());
    Ok(Lookup {
        topics: topics.collect(),
        outbox,
        valid_until: Some(now + MAX_CACHE_AGE),
    })
}

async fn warn_if_denied(store: &Store) -> Result<(), Error> {
    if store.is_denied_operations().await? {
        tracing::warn!(
            name: "hare.pauses_unreadable",
            outbox = store.outbox(),
            "the relay ignores pauses, and does not hold new events during a replay; grant its \
             role `SELECT` on `hare_operation`"
        );
    }
    Ok(())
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
