//! The statistics that the overview and topics pages show for an outbox with all its
//! subscriptions, or for one subscription.
//!
//! The queries read a bounded number of rows, so on a large table the statistics may be partial.

use std::cmp::Reverse;
use std::iter::chain;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

use crate::admin::OutboxAdmin;
use crate::admin::search::RecentActivity;
use crate::error::Error;
use crate::event::outage::Outage;
use crate::store::Store;
use crate::store::inspect::statistics::{
    CountsByMinute, ErrorGroup, MAX_COUNTED_EVENTS, MAX_SCANNED_EVENTS, UndeliveredCounts,
};

/// A topic or a subscription is *overdue* once its oldest pending event has been due for this long.
pub(super) const OVERDUE_AFTER: Duration = Duration::from_secs(60);

const MAX_TOP_ERRORS: usize = 10;
pub(super) const MAX_OUTAGES: usize = 5;

/// The number of minutes over which the delivery rate is averaged.
const RATE_WINDOW_MINUTES: usize = 5;

#[derive(Debug)]
pub(super) struct OutboxStats {
    /// The database's time when the statistics were loaded.
    pub(super) now: DateTimeUtc,
    /// The number of pending events, which is exact up to [`MAX_COUNTED_EVENTS`].
    pub(super) pending: u64,
    /// The counts of undelivered events by topic and subscription, most urgent first. They may be
    /// [partial](Self::is_partial).
    pub(super) topics: Vec<UndeliveredCounts>,
    /// The most frequent last errors of undelivered events.
    pub(super) top_errors: Vec<ErrorGroup>,
    /// The outages of the selected queue. For an outbox, they exclude those of its subscriptions.
    pub(super) outages: Vec<Outage>,
    pub(super) last_hour: LastHour,
    /// Whether `last_hour` may lack deliveries: see [`RecentActivity::omits_old_events`].
    pub(super) omits_old_events: bool,
}

/// Per-minute statistics for the part of the last hour for which the data is complete.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LastHour {
    /// Consecutive minutes, oldest first. The last one is the current minute.
    pub(super) minutes: Vec<MinuteStats>,
    /// True if the hour had too many events to count, so its earlier minutes are missing.
    pub(super) is_truncated: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct MinuteStats {
    /// Minutes since the Unix epoch.
    pub(super) epoch_minute: i64,
    pub(super) written: u64,
    pub(super) delivered: u64,
    /// The number of pending events at the end of the minute, derived from the current backlog.
    /// `None` if the current backlog is too large to count.
    pub(super) pending: Option<u64>,
    /// How long the oldest pending event had been due at the end of the minute, or 0 if none was.
    pub(super) oldest_age_secs: u64,
}

impl OutboxStats {
    /// Queries the statistics from the database.
    pub(super) async fn load(
        admin: &OutboxAdmin,
        covers_subscriptions: bool,
    ) -> Result<Self, Error> {
        let subscriptions = covers_subscriptions.then(|| admin.across_subscriptions());
        let mut stores = vec![admin.store()?];
        stores.extend(subscriptions.as_ref().map(OutboxAdmin::store).transpose()?);
        let topics = load_topics(admin, covers_subscriptions).await?;
        let (mut top_errors, mut pending) = (Vec::new(), 0);
        for store in &stores {
            top_errors.extend(store.top_errors(MAX_TOP_ERRORS).await?);
        }
        let outages = load_outages(&stores[0]).await?;
        let widest = subscriptions.as_ref().unwrap_or(admin);
        let activity = widest.recent_activity().await?;
        for store in &stores {
            pending += store.count_pending().await?;
        }
        Ok(Self {
            now: activity.retained.now,
            pending,
            last_hour: LastHour::reconstruct(&activity, pending, earliest_due(&topics)),
            topics,
            top_errors,
            outages,
            omits_old_events: activity.omits_old_events,
        })
    }

    /// Returns true if `topics`, `top_errors` and `outages` cover only some of the pending events.
    pub(super) fn is_partial(&self) -> bool {
        self.pending > MAX_SCANNED_EVENTS as u64
    }

    /// Returns the number of dead letters in the selected queue, capped at
    /// [`MAX_SCANNED_EVENTS`] plus one.
    pub(super) fn dead_letter_count(&self) -> u64 {
        self.own_topics().map(|topic| topic.dead).sum()
    }

    /// Returns the counts of the selected queue. For an outbox, those exclude its subscriptions.
    pub(super) fn own_topics(&self) -> impl Iterator<Item = &UndeliveredCounts> {
        let topics = self.topics.iter();
        topics.filter(|topic| topic.subscription.is_none())
    }

    /// Returns how long the oldest pending event has been due, or `None` if none has become due.
    pub(super) fn oldest_pending_age(&self) -> Option<Duration> {
        let due_since = earliest_due(&self.topics)?;
        Some((self.now - due_since).to_std().unwrap_or_default())
    }

    /// Returns the average number of deliveries per minute over the last [`RATE_WINDOW_MINUTES`]
    /// complete minutes. If the statistics cover fewer complete minutes, averages over that shorter
    /// period. Returns `None` if they cover no complete minute.
    pub(super) fn delivery_rate(&self) -> Option<f64> {
        let (_current, complete) = self.last_hour.minutes.split_last()?;
        let window = &complete[complete.len().saturating_sub(RATE_WINDOW_MINUTES)..];
        if window.is_empty() {
            return None;
        }
        let delivered: u64 = window.iter().map(|minute| minute.delivered).sum();
        Some(delivered as f64 / window.len() as f64)
    }
}

/// Returns the value of [`OutboxStats::topics`].
pub(super) async fn load_topics(
    admin: &OutboxAdmin,
    covers_subscriptions: bool,
) -> Result<Vec<UndeliveredCounts>, Error> {
    let store = admin.store()?;
    let mut topics = store.count_undelivered().await?;
    if covers_subscriptions {
        topics.extend(store.across_subscriptions().count_undelivered().await?);
    }
    topics.sort_by_key(urgency);
    Ok(topics)
}

/// Returns up to [`MAX_OUTAGES`] outages among the first pending events of one queue.
pub(super) async fn load_outages(store: &Store) -> Result<Vec<Outage>, Error> {
    let mut outages = store.sample_outages().await?;
    outages.truncate(MAX_OUTAGES);
    Ok(outages)
}

/// Returns the sort key of a topic: most dead letters first, then most retrying events, then
/// longest wait.
fn urgency(topic: &UndeliveredCounts) -> (Reverse<u64>, Reverse<u64>, DateTimeUtc) {
    let due_since = topic.due_since.unwrap_or(DateTimeUtc::MAX_UTC);
    (Reverse(topic.dead), Reverse(topic.retrying), due_since)
}

/// Returns the earliest time at which a pending event of any topic became due.
fn earliest_due(topics: &[UndeliveredCounts]) -> Option<DateTimeUtc> {
    topics.iter().filter_map(|topic| topic.due_since).min()
}

/// Returns true if the query that returned `count` stopped at its row limit.
fn is_capped(count: u64) -> bool {
    count > MAX_COUNTED_EVENTS as u64
}

impl LastHour {
    /// Builds the statistics of each minute. Past backlogs are not stored, so they are derived by
    /// working backwards from the current backlog.
    ///
    /// `pending_now` is the current number of pending events, and `due_since` is the time at which
    /// the oldest pending event became due. Each step back undoes one minute of `activity`.
    fn reconstruct(
        activity: &RecentActivity,
        pending_now: u64,
        mut due_since: Option<DateTimeUtc>,
    ) -> Self {
        let now_secs = activity.retained.now.timestamp();
        let current_minute = now_secs / 60;
        let minute_an_hour_ago = current_minute - 60;
        let [delivered, dead_lettered] = [&activity.delivered, &activity.dead]
            .map(|groups| groups.iter().map(|it| (it.minute, it.events)).collect());

        // Omit the minutes before `retained.since`, the oldest delivery that is still in the table.
        // Cleanup may have deleted the events of those minutes, so their counts could be too low.
        // If the table has no delivered event, omit every minute.
        let since = activity.retained.since;
        let retained_from = since.map_or(current_minute + 1, |since| since.timestamp() / 60);
        let counted_from = [&delivered, &dead_lettered]
            .map(|counts| first_fully_counted_minute(counts, minute_an_hour_ago))
            .into_iter()
            .fold(activity.written_from, i64::max);
        let first_minute = counted_from.max(retained_from).max(minute_an_hour_ago + 1);

        let mut pending = (!is_capped(pending_now)).then_some(pending_now);
        let mut minutes = Vec::new();
        for epoch_minute in (first_minute..=current_minute).rev() {
            let end_secs = now_secs.min(epoch_minute * 60 + 60);
            let oldest_age_secs = due_since.map_or(0, |since| end_secs - since.timestamp());
            let minute = MinuteStats {
                epoch_minute,
                written: events_in(&activity.written, epoch_minute),
                delivered: events_in(&delivered, epoch_minute),
                pending,
                oldest_age_secs: u64::try_from(oldest_age_secs).unwrap_or(0),
            };
            // Move `due_since` and `pending` back to the start of this minute. The events that were
            // delivered or dead-lettered during the minute become pending again. The events that
            // were written or resent during the minute are subtracted.
            due_since = chain(&activity.delivered, &activity.dead)
                .filter(|group| group.minute == epoch_minute)
                .filter_map(|group| group.due_since)
                .chain(due_since)
                .min();
            let finished = minute.delivered + events_in(&dead_lettered, epoch_minute);
            let added = minute.written + events_in(&activity.resent, epoch_minute);
            pending = pending.map(|pending| (pending + finished).saturating_sub(added));
            minutes.push(minute);
        }
        minutes.reverse();
        Self {
            minutes,
            is_truncated: counted_from > minute_an_hour_ago + 1,
        }
    }
}

/// Returns the first epoch minute for which `counts` includes every event.
///
/// `counts` comes from a query that counts the newest events first and has a row limit. Normally
/// the query stays within the limit, and the result is `minute_an_hour_ago`. If it stopped at the
/// limit, the oldest minute in `counts` may be incomplete, so the result is the minute after it.
fn first_fully_counted_minute(counts: &CountsByMinute, minute_an_hour_ago: i64) -> i64 {
    let total: u64 = counts.iter().map(|(_, events)| events).sum();
    match counts.iter().map(|(minute, _)| *minute).min() {
        Some(oldest) if is_capped(total) => oldest + 1,
        _ => minute_an_hour_ago,
    }
}

/// Returns the number of events in `epoch_minute`.
///
/// Sums all entries for that minute. `counts` may combine the results of several queries, so a
/// minute can occur more than once.
fn events_in(counts: &CountsByMinute, epoch_minute: i64) -> u64 {
    let matching = counts.iter().filter(|(minute, _)| *minute == epoch_minute);
    matching.map(|(_, events)| events).sum()
}

#[cfg(test)]
mod tests {
    use crate::store::inspect::statistics::{self, FinishedCount};

    use super::*;

    /// The current epoch minute.
    const NOW: i64 = 1000;

    /// Returns the time 30 seconds into an epoch minute.
    fn time(minute: i64) -> DateTimeUtc {
        DateTimeUtc::from_timestamp(minute * 60 + 30, 0).unwrap()
    }

    /// Builds an hour of activity from `(epoch minute, event count)` pairs, plus one dead letter in
    /// the current minute.
    fn activity(
        first_delivery: i64,
        written: &[(i64, u64)],
        delivered: &[(i64, u64)],
    ) -> RecentActivity {
        // Each event became due two minutes before it was delivered or dead-lettered.
        let group = |&(minute, events): &(i64, u64)| FinishedCount {
            minute,
            events,
            due_since: Some(time(minute - 2)),
        };
        RecentActivity {
            retained: statistics::RetainedRange {
                since: Some(time(first_delivery)),
                now: time(NOW),
            },
            written: written.to_vec(),
            written_from: NOW - 60,
            resent: Vec::new(),
            delivered: delivered.iter().map(group).collect(),
            dead: vec![group(&(NOW, 1))],
            omits_old_events: false,
        }
    }

    #[test]
    fn past_backlog_is_derived_from_the_current_one() {
        let activity = activity(0, &[(NOW, 4), (NOW - 1, 5)], &[(NOW, 2), (NOW - 1, 1)]);
        let hour = LastHour::reconstruct(&activity, 10, None);
        assert_eq!((hour.minutes.len(), hour.is_truncated), (60, false));
        let pending: Vec<_> = hour
            .minutes
            .iter()
            .rev()
            .map(|minute| minute.pending)
            .collect();
        // 9 pending + 4 written - 2 delivered - 1 dead-lettered = 10 pending.
        assert_eq!(pending[..4], [Some(10), Some(9), Some(5), Some(5)]);
    }

    #[test]
    fn each_minute_has_the_age_of_its_oldest_pending_event() {
        let oldest = |due_since| {
            let hour = LastHour::reconstruct(&activity(0, &[], &[(NOW - 4, 1)]), 1, due_since);
            let ages = hour
                .minutes
                .iter()
                .rev()
                .map(|minute| minute.oldest_age_secs);
            ages.take(8).collect::<Vec<_>>()
        };
        // The current minute's dead letter and the event that was delivered four minutes ago had
        // each been due for two minutes.
        assert_eq!(oldest(None), [0, 90, 30, 0, 0, 90, 30, 0]);
        assert_eq!(
            oldest(Some(time(NOW - 3))),
            [180, 150, 90, 30, 0, 90, 30, 0]
        );
    }

    #[test]
    fn minutes_with_incomplete_data_are_omitted() {
        let hour = LastHour::reconstruct(&activity(NOW - 3, &[], &[(NOW - 3, 7)]), 0, None);
        assert_eq!((hour.minutes.len(), hour.is_truncated), (4, false));
        let many = MAX_COUNTED_EVENTS as u64;
        let hour = LastHour::reconstruct(
            &activity(0, &[], &[(NOW - 2, many), (NOW - 1, 1)]),
            many + 1,
            None,
        );
        assert_eq!(
            (hour.minutes[0].epoch_minute, hour.is_truncated),
            (NOW - 1, true)
        );
        assert_eq!(hour.minutes[0].pending, None);
        let mut none_retained = activity(0, &[], &[]);
        none_retained.retained.since = None;
        assert_eq!(LastHour::reconstruct(&none_retained, 5, None).minutes, []);
    }
}
