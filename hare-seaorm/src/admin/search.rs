//! Event search and recent activity for the dashboard.
//!
//! The dashboard's operations do a bounded amount of work, however large the table is. Results
//! indicate when they are incomplete, so that the dashboard can show a notice.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::obstacles::Obstacles;
use super::{ListedEvent, OutboxAdmin, WaitsFor};
use crate::delivery::header_filter::{has_library_prefix, parse_headers};
use crate::error::Error;
use crate::event::Status;
use crate::json::JsonText;
use crate::store::Store;
use crate::store::inspect::events::{DeliveredFilter, ListOptions};
use crate::store::inspect::operations::Listing;
use crate::store::inspect::search::{Cursor, SearchFilter, SearchHit, SearchScope, State};
use crate::store::inspect::statistics::{
    CountsByMinute, FinishedCount, MAX_COUNTED_EVENTS, RetainedRange,
};
use crate::store::operate::cleanup::FinalState;
use crate::store::verify::Needs;

/// After this time, a search starts no further query and returns a partial page.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(250);

/// The size of a scan's first *window*, the range of sequences that one query covers. Scans move
/// from the newest event to the oldest, and each window is larger than the one before.
const INITIAL_WINDOW: i64 = 2_000;

/// The maximum window size of a search.
const MAX_WINDOW: i64 = 50_000;

/// The maximum window size of a search that has to read payloads and headers.
const MAX_BODY_SEARCH_WINDOW: i64 = 5_000;

/// How many sequences a later page of undelivered events scans before it uses their index.
const NEXT_PAGE_WINDOW: i64 = 10_000;

/// The maximum number of queues for which a page looks up why events are pending.
pub(crate) const MAX_EXPLAINED_QUEUES: usize = 8;

/// The maximum number of sequences that are scanned to count the events written per minute, and a
/// subscription's deliveries per minute. Across subscriptions, it limits the rows instead.
pub(crate) const MAX_ACTIVITY_SEQUENCES: u64 = 100_000;

/// The number of recent events whose topics [`OutboxAdmin::known_topics`] reads.
const RECENT_EVENTS: u64 = 10_000;

/// A page of search results, newest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct SearchPage {
    pub(crate) events: Vec<SearchHit>,
    /// The cursor for the next page, or `None` if there are no more results.
    pub(crate) next: Option<Cursor>,
    /// Whether the search hit [`SEARCH_TIMEOUT`]. The page may then be short or empty, although
    /// older events match.
    pub(crate) timed_out: bool,
}

impl SearchPage {
    /// Keeps the first `limit` events. If there were more, sets `next` to the position of the last
    /// event that was kept.
    fn limit_to(&mut self, limit: usize) {
        if self.events.len() > limit {
            self.events.truncate(limit);
            self.next = self.events.last().map(SearchHit::cursor);
            self.timed_out = false;
        }
    }

    /// Adds the results of another search from the same position. The page ends where the first
    /// of the two searches has stopped.
    fn merge(&mut self, other: Self, limit: usize) {
        if other.next > self.next {
            (self.next, self.timed_out) = (other.next, other.timed_out);
        }
        let end = self.next;
        self.events.extend(other.events);
        self.events.retain(|hit| Some(hit.cursor()) >= end);
        self.events.sort_by_key(|hit| Reverse(hit.cursor()));
        self.limit_to(limit);
    }
}

/// The events per minute in the last hour. Events that have been deleted are not counted.
///
/// Minutes are numbered from the Unix epoch.
#[derive(Debug, Clone)]
pub(crate) struct RecentActivity {
    /// The period for which the table still holds delivered events, and the database's time.
    pub(crate) retained: RetainedRange,
    /// The events written per minute. A minute can appear more than once, and can be more than an
    /// hour old.
    pub(crate) written: CountsByMinute,
    /// The first minute for which `written` is complete.
    pub(crate) written_from: i64,
    /// The delivered events that became pending again, per minute.
    pub(crate) resent: CountsByMinute,
    pub(crate) delivered: Vec<FinishedCount>,
    pub(crate) dead: Vec<FinishedCount>,
    /// Whether `delivered` omits the events before the newest [`MAX_ACTIVITY_SEQUENCES`]. That
    /// happens only for subscriptions.
    pub(crate) omits_old_events: bool,
}

impl OutboxAdmin {
    /// Returns the topics of the latest events and of a bounded number of undelivered ones, so the
    /// cost does not grow with the table. Only `hare-outbox` may call this: it is not a stable API.
    #[doc(hidden)]
    pub async fn known_topics(&self) -> Result<BTreeSet<String>, Error> {
        let store = self.store()?;
        let options = ListOptions::default();
        let recent = store.latest_events(&options, RECENT_EVENTS).await?;
        let undelivered = store.count_undelivered().await?;
        let recent = recent.into_iter().map(|event| event.topic);
        let undelivered = undelivered.into_iter().map(|counts| counts.topic);
        Ok(recent.chain(undelivered).collect())
    }

    /// Scans the events of a replay until it finds headers that an allow-list could remove, and
    /// returns their names. Only `hare-outbox` may call this: it is not a stable API.
    #[doc(hidden)]
    pub async fn replayed_headers(
        &self,
        ordering_key: Option<String>,
        since: Option<DateTimeUtc>,
        after: i64,
    ) -> Result<BTreeSet<String>, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::REPLAY).await?;
        let mut filter = DeliveredFilter {
            topics,
            ordering_key,
            since,
            after,
            ..DeliveredFilter::default()
        };
        loop {
            let events = store.delivered_headers(&filter).await?;
            let names: BTreeSet<String> = events
                .iter()
                // Invalid headers fail the event when it is sent.
                .flat_map(|(_, headers)| parse_headers(headers).unwrap_or_default().into_keys())
                .filter(|name| !has_library_prefix(name))
                .collect();
            match events.last() {
                Some((last, _)) if names.is_empty() => filter.after = *last,
                _ => return Ok(names),
            }
        }
    }

    /// Returns up to `limit` events that match `filter` and follow its cursor, newest first.
    ///
    /// If the filter covers subscriptions and has a state, an event is listed once for each
    /// subscription in which it has that state. Without a state, it is listed once, and
    /// [`explain_hits`](Self::explain_hits) finds its state.
    ///
    /// The page can be short if the search [timed out](SearchPage::timed_out).
    pub(crate) async fn search(
        &self,
        filter: &SearchFilter,
        limit: usize,
    ) -> Result<SearchPage, Error> {
        let store = self.store()?;
        if filter.covers_subscriptions && filter.state.is_some() {
            let subscriptions = store.across_subscriptions();
            let mut page = search_queue(&subscriptions, filter, i64::MIN, limit).await?;
            let end = page.next.map_or(i64::MIN, |cursor| cursor.sequence);
            page.merge(search_queue(&store, filter, end, limit).await?, limit);
            return Ok(page);
        }
        search_queue(&store, filter, i64::MIN, limit).await
    }

    /// Adds to the `hits` of `filter` why they are pending. An event that is listed once for all
    /// subscriptions first gets its most urgent state.
    pub(crate) async fn explain_hits(
        &self,
        obstacles: &Obstacles,
        filter: &SearchFilter,
        hits: &mut [SearchHit],
    ) -> Result<(), Error> {
        if self.is_audit_log() {
            return Ok(());
        }
        let store = self.store()?;
        if filter.covers_subscriptions && filter.state.is_none() {
            summarise_subscriptions(&store, obstacles, hits).await?;
        }
        add_reasons(&store, obstacles, hits).await
    }

    /// Returns the event with this sequence and the reason why it waits, if it is pending.
    pub(crate) async fn pending_by_sequence(
        &self,
        obstacles: &Obstacles,
        sequence: i64,
    ) -> Result<Option<(ListedEvent, WaitsFor)>, Error> {
        let (store, options) = (self.store()?, ListOptions::default());
        let event = store.events_by_sequence(&options, &[sequence]).await?.pop();
        let mut reasons = obstacles.reasons(&store, &[sequence]).await?;
        let event = event.filter(|event| event.status == Status::Pending);
        Ok(event.zip(reasons.remove(&sequence)))
    }

    /// Counts the events that were written, delivered and dead-lettered in each minute of the last
    /// hour.
    pub(crate) async fn recent_activity(&self) -> Result<RecentActivity, Error> {
        let store = self.store()?;
        if store.spans_subscriptions() || store.subscription().is_some() {
            return subscription_activity(&store).await;
        }
        let retained = store.retained_range().await?;
        let (lowest, highest) = store.sequence_range().await?;
        let minute_an_hour_ago = retained.now.timestamp() / 60 - 60;

        // Written events are counted by scanning sequences backwards from the newest event.
        let scan_end = highest
            .saturating_sub_unsigned(MAX_ACTIVITY_SEQUENCES)
            .max(lowest);
        let mut written = CountsByMinute::new();
        let mut written_from = minute_an_hour_ago;
        let mut below = highest.saturating_add(1);
        let mut window = INITIAL_WINDOW;
        while below > lowest {
            if below <= scan_end {
                // The scan has covered `MAX_ACTIVITY_SEQUENCES` and stops here. The oldest counted
                // minute may have more events below `scan_end`, so `written_from` starts after that
                // minute.
                if let Some(oldest) = written.iter().map(|(minute, _)| *minute).min() {
                    written_from = minute_an_hour_ago.max(oldest + 1);
                }
                break;
            }
            let from = below.saturating_sub(window).max(scan_end);
            let counts = store.count_written_by_minute(from, below).await?;
            // Sequences are allocated in nearly chronological order, so the scan can stop after a
            // window whose events are all more than an hour old.
            let newest = counts.iter().map(|(minute, _)| *minute).max();
            written.extend(counts);
            if newest.is_some_and(|minute| minute < minute_an_hour_ago) {
                break;
            }
            below = from;
            window *= 2;
        }
        Ok(RecentActivity {
            retained,
            written,
            written_from,
            resent: Vec::new(),
            delivered: store
                .count_finished_by_minute(FinalState::Published)
                .await?,
            dead: store
                .count_finished_by_minute(FinalState::DeadLettered)
                .await?,
            omits_old_events: false,
        })
    }
}

/// Returns the [`RecentActivity`] of one or all subscriptions. No index orders their rows by the
/// time of delivery, so this scans the newest [`MAX_ACTIVITY_SEQUENCES`].
async fn subscription_activity(store: &Store) -> Result<RecentActivity, Error> {
    let retained = store.retained_range().await?;
    let (lowest, highest) = store.sequence_range().await?;
    let from = if store.spans_subscriptions() {
        let end = store.delivery_scan_end(i64::MAX, MAX_ACTIVITY_SEQUENCES as i64);
        end.await?.unwrap_or(lowest)
    } else {
        highest.saturating_sub_unsigned(MAX_ACTIVITY_SEQUENCES - 1)
    };
    let mut activity = RecentActivity {
        retained,
        written: CountsByMinute::new(),
        written_from: retained.now.timestamp() / 60 - 60,
        resent: Vec::new(),
        delivered: Vec::new(),
        dead: store
            .count_finished_by_minute(FinalState::DeadLettered)
            .await?,
        omits_old_events: from > lowest,
    };
    if activity.omits_old_events
        && let Some(first) = store.first_written_at(from).await?
    {
        // The minute of the first scanned event may have earlier events too.
        activity.written_from = activity.written_from.max(first.timestamp() / 60 + 1);
    }
    for group in store.count_activity(from).await? {
        if let Some(minute) = group.written_minute {
            activity.written.push((minute, group.events));
        }
        if let Some(minute) = group.delivered_minute {
            activity.delivered.push(FinishedCount {
                minute,
                events: group.events,
                due_since: group.due_since,
            });
        }
    }
    // A resend overwrites the row's delivery, so only the audit log has the earlier one.
    for resend in store.operations(Listing::RecentResends).await? {
        activity.resent.push((resend.began_at.timestamp() / 60, 1));
        activity
            .delivered
            .extend(resend.delivered_at.map(|at| FinishedCount {
                minute: at.timestamp() / 60,
                events: 1,
                due_since: None,
            }));
    }
    if store.spans_subscriptions() {
        // Undispatched events are part of the backlog, but have no rows in subscriptions yet.
        let undispatched = store.for_outbox().count_pending_by_minute().await?;
        activity.written.extend(undispatched);
    }
    Ok(activity)
}

/// Looks up why the pending `hits` wait, in the first [`MAX_EXPLAINED_QUEUES`] queues. A hit that
/// stands for several subscriptions gets the reason of the one that it names.
async fn add_reasons(
    store: &Store,
    obstacles: &Obstacles,
    hits: &mut [SearchHit],
) -> Result<(), Error> {
    let queue_of = |hit: &SearchHit| match &hit.summarised {
        _ if hit.event.status != Status::Pending => None,
        None => Some(hit.subscription.clone()),
        Some(group) => Some(Some(
            obstacles.subscriptions.named(&group.name)?.reference(),
        )),
    };
    let queues = hits.iter().filter_map(queue_of);
    let queues = queues.unique_by(|queue| queue.as_ref().map(|it| it.id));
    for queue in Vec::from_iter(queues.take(MAX_EXPLAINED_QUEUES)) {
        let is_in_queue = |hit: &&mut SearchHit| queue_of(hit).as_ref() == Some(&queue);
        let hits = Vec::from_iter(hits.iter_mut().filter(is_in_queue));
        let sequences = Vec::from_iter(hits.iter().map(|hit| hit.event.sequence));
        let store = queue.map_or_else(|| store.clone(), |it| store.for_subscription(it));
        let mut reasons = obstacles.reasons(&store, &sequences).await?;
        for hit in hits {
            hit.waits_for = reasons.remove(&hit.event.sequence);
        }
    }
    Ok(())
}

/// Replaces the state of each dispatched event with its most urgent state in any subscription.
async fn summarise_subscriptions(
    store: &Store,
    obstacles: &Obstacles,
    hits: &mut [SearchHit],
) -> Result<(), Error> {
    let sequences: Vec<i64> = hits.iter().map(|hit| hit.event.sequence).collect();
    let states = store.shared_states(&sequences).await?;
    for hit in hits {
        let state = states.iter().find(|state| state.id == hit.event.id);
        if let (true, Some(dispatched_at)) = (hit.is_dispatched, hit.published_at)
            && state.is_none_or(|state| state.status == Status::Published)
        {
            let headers = hit.headers.as_ref().map_or("{}", JsonText::as_str);
            let (id, topic) = (hit.event.id, &hit.event.topic);
            let expected = obstacles.recipients(id, topic, headers, dispatched_at);
            let delivered = state.map_or(0, |state| state.subscriptions.count);
            hit.lacks_subscription = expected.count() as u64 > delivered;
        }
        if let Some(state) = state {
            hit.is_dispatched = false;
            hit.event.status = state.status;
            hit.event.attempts = state.attempts;
            hit.event.last_error.clone_from(&state.last_error);
            hit.summarised = Some(state.subscriptions.clone());
        }
    }
    Ok(())
}

/// Searches the rows of `store`. The caller needs no event with a sequence less than `end`.
async fn search_queue(
    store: &Store,
    filter: &SearchFilter,
    end: i64,
    limit: usize,
) -> Result<SearchPage, Error> {
    let below = match filter.after {
        Some(cursor) if cursor.subscription_id == 0 => cursor.sequence,
        Some(cursor) => cursor.sequence.saturating_add(1),
        None => i64::MAX,
    };
    // The indexes by state are not in sequence order, so each page reads all their entries. If
    // the matches fill several pages, the next ones are usually close to the cursor.
    if filter.after.is_some() && filter.state.is_some_and(|state| state != State::Delivered) {
        let from = below.saturating_sub(NEXT_PAGE_WINDOW).max(end);
        let page = search_by_sequence(store, filter, from..below, limit).await?;
        if page.next.is_some() && !page.timed_out {
            return Ok(page);
        }
    }
    // Dead letters and pending events are indexed by state, so a single query can search all
    // events in either state. For pending events, which include retrying ones, that query is
    // fast enough only if the backlog is small. Every other search scans the table by sequence.
    let use_state_index = match filter.state {
        Some(State::Dead) => true,
        Some(State::Pending | State::Retrying) => {
            store.count_pending().await? <= MAX_COUNTED_EVENTS as u64
        }
        Some(State::Delivered) | None => false,
    };
    if !use_state_index {
        return search_by_sequence(store, filter, end..below, limit).await;
    }
    let (mut page, scope) = (SearchPage::default(), SearchScope::Undelivered { below });
    // Request one event more than `limit`, to learn whether there is a next page.
    page.events = store.search(filter, scope, limit + 1).await?;
    page.limit_to(limit);
    Ok(page)
}

/// Returns up to `limit` events that match `filter`, newest first. Scans `sequences` in growing
/// windows, with one query per window.
///
/// Stops when it has found more than `limit` events, has reached the oldest event, or has run for
/// longer than [`SEARCH_TIMEOUT`].
async fn search_by_sequence(
    store: &Store,
    filter: &SearchFilter,
    sequences: Range<i64>,
    limit: usize,
) -> Result<SearchPage, Error> {
    let (lowest, highest) = store.sequence_range().await?;
    let lowest = lowest.max(sequences.start);
    let started_at = Instant::now();
    let max_window = if filter.reads_bodies() {
        MAX_BODY_SEARCH_WINDOW
    } else {
        MAX_WINDOW
    };
    let mut page = SearchPage::default();
    let mut below = sequences.end.min(highest.saturating_add(1));
    let mut window = INITIAL_WINDOW;
    while below > lowest {
        let mut from = below.saturating_sub(window).max(lowest);
        // An event can have a row in every subscription, so limit the window in rows too.
        if (store.spans_subscriptions() || filter.reads_subscription_errors())
            && let Some(end) = store.delivery_scan_end(below, window).await?
        {
            from = from.max(end);
        }
        // Request one event more than `limit`, to learn whether there is a next page.
        let remaining = limit + 1 - page.events.len();
        let scope = SearchScope::Sequences { from, below };
        page.events
            .extend(store.search(filter, scope, remaining).await?);
        page.limit_to(limit);
        if page.next.is_some() {
            break;
        }
        below = from;
        window = (window * 4).min(max_window);
        if started_at.elapsed() > SEARCH_TIMEOUT && below > lowest {
            page.next = Some(Cursor::below(below));
            page.timed_out = true;
            break;
        }
    }
    Ok(page)
}
