//! Decides which events a catch-up queues, and stores them a page at a time.
//!
//! Invariant: the events that a catch-up has queued for a key end with the key's latest event, or
//! the catch-up reports them as outdated. This also holds after an interruption, because the newest
//! events are queued first. Relays deliver nothing of the subscription meanwhile. Tested in
//! `tests/subscriptions/catch_up.rs`.

use std::collections::HashMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

use super::catch_up::{PastEvent, PastState};
use super::due_later::time;
use super::retention::offered_at;
use crate::error::Error;
use crate::event::former_keys::FormerKeys;
use crate::event::subscription::StoredSubscription;
use crate::event::topics::TopicPattern;
use crate::store::Store;
use crate::store::sql::sql;

const DURING: &str = "catching up a subscription";

/// How often a page is read while other sessions lock, erase or delete its events.
const MAX_PAGE_ATTEMPTS: u32 = 20;

const PAGE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The result of a [catch-up](crate::admin::OutboxAdmin::catch_up_subscription).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct CaughtUp {
    /// The number of missed events that were queued.
    pub queued: u64,
    /// The number of missed events that are outdated. They are among the queued ones only with
    /// [`include_outdated`](crate::admin::CatchUp::include_outdated).
    pub outdated: u64,
    /// The number of later events that were queued to follow the outdated ones.
    pub repeated: u64,
    /// The number of missed events that were left out because they are erased.
    pub erased: u64,
}

/// The events that a [`Scan`] queues. If the subscription has a `missed_since`, that restricts them
/// too.
pub(crate) struct CatchUpRequest {
    pub(crate) patterns: Vec<TopicPattern>,
    pub(crate) written_since: Option<DateTimeUtc>,
    pub(crate) includes_outdated: bool,
    pub(crate) renames: Vec<FormerKeys>,
    pub(crate) idle_timeout: Duration,
}

/// The later events of a row or key, as far as a [`Scan`] has read them.
#[derive(Clone, PartialEq, Eq)]
enum Later {
    /// All are in the queue under this ordering key, so they would follow an event that has it.
    Queued(String),
    /// At least one would not follow.
    Overtaking,
}

/// Reads the outbox twice, newest first: to find the keys with missed events, and to queue those.
pub(crate) struct Scan<'a> {
    request: CatchUpRequest,
    store: &'a Store,
    pub(crate) stored: StoredSubscription,
    /// The sequence of the first wanted event of each [current key](Self::current_key).
    first_missed: HashMap<String, i64>,
    later: HashMap<String, Later>,
    pub(crate) counts: CaughtUp,
}

/// The events to queue from one page, and the changes to the [`Scan`] once they are stored.
struct Plan {
    sequences: Vec<i64>,
    later: HashMap<String, Later>,
    counts: CaughtUp,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(
        request: CatchUpRequest,
        store: &'a Store,
        stored: StoredSubscription,
    ) -> Self {
        Self {
            request,
            store,
            stored,
            first_missed: HashMap::new(),
            later: HashMap::new(),
            counts: CaughtUp::default(),
        }
    }

    pub(crate) async fn run(&mut self) -> Result<(), Error> {
        let result = self.queue_all().await;
        if self.counts.outdated > 0 {
            tracing::warn!(
                name: "hare.catch_up_outdated",
                outbox = self.store.outbox(), subscription = &*self.stored.name,
                events = self.counts.outdated, included = self.request.includes_outdated,
                "the subscription has missed events whose keys may have later events; if they are \
                 included, the consumer can end on an older state, which a backfill repairs"
            );
        }
        result
    }

    /// Returns a sequence below which no event is wanted.
    async fn first_sequence(&self) -> Result<i64, Error> {
        let Some(since) = self.stored.missed_since else {
            return Ok(i64::MIN);
        };
        let store = self.store.on_primary().without_deadline();
        let (at, since) = (offered_at(&store.names), time(&store.names, since));
        let is_missed = sql!("{at} >= {since}", at, since);
        let first = store.first_matching(DURING, &is_missed).await?;
        Ok(first.unwrap_or(i64::MAX))
    }

    async fn queue_all(&mut self) -> Result<(), Error> {
        // Repeated events need new deduplication ids, even if the scan is interrupted.
        self.store.change_revision(&mut self.stored).await?;
        let mut oldest = i64::MAX;
        let mut before = i64::MAX;
        let first = self.first_sequence().await?;
        while before > first
            && let Some(mut page) = self.store.past_events(&self.stored, &mut before).await?
        {
            page.retain(|event| self.is_wanted(event));
            for event in page {
                oldest = event.sequence;
                if let Some(key) = &event.ordering_key {
                    self.first_missed.insert(self.current_key(key), oldest);
                }
            }
        }
        before = i64::MAX;
        while before > oldest {
            before = self.queue_page(before).await?;
        }
        // This fails if a failover has lost the last page.
        self.store.change_revision(&mut self.stored).await
    }

    /// Queues the events of the page below `before`, and returns its lowest sequence.
    async fn queue_page(&mut self, before: i64) -> Result<i64, Error> {
        let store = self.store;
        for _ in 0..MAX_PAGE_ATTEMPTS {
            let (stored, mut end) = (&self.stored, before);
            let Some(page) = store.past_events(stored, &mut end).await? else {
                return Ok(i64::MIN);
            };
            // The horizon is read after the page, so that it covers all events that the page lacks.
            let mut deleted_until = store.horizon_of_topics(&stored.topic_filter()).await?;
            // A deleted event makes another outdated only if the subscription has received it.
            if stored.missed_since.is_some() {
                deleted_until = deleted_until.min(stored.recent.may_have_succeeded_until());
            }
            let plan = self.plan(page, deleted_until);
            if store
                .queue_past_events(&mut self.stored, plan.sequences, self.request.idle_timeout)
                .await?
            {
                self.later.extend(plan.later);
                self.counts = plan.counts;
                return Ok(end);
            }
            tokio::time::sleep(PAGE_RETRY_DELAY).await;
        }
        Err(Error::retryable(
            DURING,
            "other sessions keep locking or deleting its events",
        ))
    }

    fn plan(&self, page: Vec<PastEvent>, deleted_until: Option<DateTimeUtc>) -> Plan {
        let mut plan = Plan {
            sequences: Vec::new(),
            later: HashMap::new(),
            counts: self.counts,
        };
        for event in page {
            let is_wanted = self.is_wanted(&event);
            let is_absent = matches!(event.state, PastState::Missed | PastState::Expired);
            // After an enabling, only an event that was received can overtake a missed one.
            if self.stored.missed_since.is_some() && is_absent && (!is_wanted || event.is_erased) {
                continue;
            }
            let mut is_outdated = false;
            if let Some(key) = &event.ordering_key {
                let current = self.current_key(key);
                let first_missed = self.first_missed.get(&current);
                if first_missed.is_none_or(|&first| event.sequence < first) {
                    continue;
                }
                let queued = Later::Queued(key.clone());
                let later = plan.later.get(&current).or(self.later.get(&current));
                let may_be_overtaken = self.stored.missed_since.is_none()
                    || self.stored.recent.may_have_skipped(event.sequence);
                is_outdated = later.is_some_and(|later| *later != queued)
                    || may_be_overtaken && Some(event.created_at) <= deleted_until;
                let follows = event.state == PastState::HoldsKey || is_wanted && !event.is_erased;
                plan.later.insert(
                    current,
                    if follows && !is_outdated {
                        queued
                    } else {
                        Later::Overtaking
                    },
                );
            } else if !is_wanted {
                continue;
            }
            let is_queued = !event.is_erased
                && (is_absent || event.state == PastState::Delivered)
                && self.stored.matches(&event.topic)
                && (self.request.includes_outdated || is_wanted && !is_outdated);
            if !is_wanted {
                plan.counts.repeated += u64::from(is_queued);
            } else if event.is_erased {
                plan.counts.erased += 1;
            } else {
                plan.counts.queued += u64::from(is_queued);
                plan.counts.outdated += u64::from(is_outdated);
            }
            plan.sequences.extend(is_queued.then_some(event.sequence));
        }
        plan
    }

    fn is_wanted(&self, event: &PastEvent) -> bool {
        event.state == PastState::Missed
            && Some(event.created_at) >= self.request.written_since
            && Some(event.offered_at) >= self.stored.missed_since
            && (self.request.patterns.iter()).any(|pattern| pattern.matches(&event.topic))
    }

    /// Returns the ordering key that the row of `key` has under its entity's current label.
    fn current_key(&self, key: &str) -> String {
        let renamed = self.request.renames.iter().find_map(|it| it.rename(key));
        renamed.unwrap_or_else(|| key.to_owned())
    }
}
