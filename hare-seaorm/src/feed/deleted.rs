//! Determines whether events may have been deleted before a reader reached them.
//!
//! In the table, a deleted event looks the same as a rollback. Only the
//! [horizon](crate::store::history::horizon) distinguishes the two. Tested in
//! `tests/it/feed/deletions.rs`.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::time::Duration;

use chrono::TimeDelta;
use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::cursor::{Cursor, Page};
use super::position::{Progress, time_before_later_events};
use super::sequences::Sequences;
use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::feed::tail::NumberedEvent;
use crate::store::feed::{Columns, Scan, Visibility};
use crate::store::history::horizon::TopicHorizon;

/// How far a horizon can be rounded up.
const ROUNDING: TimeDelta = TimeDelta::microseconds(999);

/// The maximum number of events in which a pull looks for a missing one.
const MAX_CHECKED_EVENTS: usize = 4096;

/// A horizon is *recent* if it is less than this old. It may then cover an `INSERT` in flight.
const RECENT: Duration = Duration::from_secs(10);

/// How often a feed reads the recent horizons.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the notice is repeated while a relay deletes a topic's events on delivery.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Returns a time that precedes all unread events.
pub(super) async fn unread_since(
    store: &Store,
    progress: &Progress,
) -> Result<Option<DateTimeUtc>, Error> {
    let last_read = progress.unread.first().map_or(0, |first| first - 1);
    let previous = store.last_through(last_read).await?;
    let time = previous.as_ref().and_then(time_before_later_events);
    Ok(time.max(progress.horizon))
}

/// Returns true if the events from `event` onwards are all later than `horizon`.
fn is_clear_of(event: &NumberedEvent, horizon: DateTimeUtc) -> bool {
    time_before_later_events(event) > Some(horizon)
}

/// Whether a reader has missed a deleted event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    None,
    /// A gap that is still open may be that of a deleted event.
    Undecided,
    Likely,
}

/// Determines whether a pull from `before` to `after` has missed a deleted event of `topics`. `end`
/// is the newest sequence of the outbox, if the pull has caught up with it.
///
/// If the horizon is close to the position, only a missing sequence counts as a loss. Otherwise,
/// every reader of an idle outbox would reload when the last events expire.
pub(super) async fn find_loss(
    store: &Store,
    topics: &TopicFilter,
    before: &Progress,
    after: &mut Progress,
    end: Option<i64>,
) -> Result<Loss, Error> {
    let Some(horizon) = store.horizon_after(topics, before.horizon).await? else {
        return Ok(Loss::None);
    };
    // Such an event need not leave a gap. It can be the newest, or have a reused sequence.
    let is_newer = horizon - before.passed_until.unwrap_or_default() > ROUNDING;
    let allocated = after
        .unread
        .through(before.committed.max(after.unread.head()));
    if is_newer || end.is_some_and(|end| !allocated.after(end).is_empty()) {
        return Ok(Loss::Likely);
    }
    let passed = before.unread.without(&after.unread);
    let scan = Scan::new(passed.ranges(), Columns::Keys, MAX_CHECKED_EVENTS);
    let rows = store.scan(&scan, Visibility::Committed).await?;
    let clear = rows.iter().find(|row| is_clear_of(&row.key, horizon));
    let doubtful = passed.through(clear.map_or(i64::MAX, |row| row.key.sequence));
    if !doubtful.without(&Sequences::of_rows(&rows)).is_empty() {
        return Ok(Loss::Likely);
    }
    // A late commit is older than the events that the reader has passed.
    if !after.unread.through(before.unread.head()).is_empty() {
        return Ok(Loss::Undecided);
    }
    // Move the position past this horizon, so that a later rollback does not look like a loss.
    if end.is_some() && after.unread.ranges().len() == 1 {
        let next = next_horizon(store, after).await?;
        let scan = Scan::new(after.unread.ranges(), Columns::Keys, 1);
        if store.scan(&scan, Visibility::Committed).await?.is_empty() {
            after.horizon = after.horizon.max(next);
        }
    }
    Ok(Loss::None)
}

/// Returns whether an event of `topics` that was created after `time` may have been deleted.
pub(crate) async fn is_deleted_after(
    store: &Store,
    topics: &TopicFilter,
    time: DateTimeUtc,
) -> Result<bool, Error> {
    let horizon = store.horizon_of_topics(topics).await?;
    Ok(horizon.is_some_and(|horizon| horizon - time > ROUNDING))
}

/// Returns the next value of [`Progress::horizon`]. It is valid once a read that starts after this
/// call has reached the end of the outbox.
pub(super) async fn next_horizon(
    store: &Store,
    progress: &Progress,
) -> Result<Option<DateTimeUtc>, Error> {
    let Some(horizon) = store.horizon_older_than(RECENT).await? else {
        return Ok(progress.horizon);
    };
    let since = unread_since(store, progress).await?;
    if since >= Some(horizon) {
        return Ok(since);
    }
    let precedes_open_writers = match store.db().get_database_backend() {
        DbBackend::Postgres => store
            .open_writers()
            .await?
            .is_some_and(|writers| writers.is_empty()),
        DbBackend::MySql => {
            let scan = Scan::new(progress.unread.ranges(), Columns::Keys, 1);
            let oldest = store.scan(&scan, Visibility::Uncommitted).await?.pop();
            oldest.is_none_or(|row| is_clear_of(&row.key, horizon))
        }
        // SQLite's only writer began after the horizon was written.
        _ => true,
    };
    Ok(precedes_open_writers.then_some(horizon).or(since))
}

/// The topics of which a feed may have missed deleted events.
pub(super) type Losses = BTreeSet<String>;

/// Detects that events were deleted between two reads of a running feed.
///
/// A cleanup raises the horizon to the events that it deletes. A relay that deletes events on
/// delivery raises it in advance, so its further deletions leave no trace, and are assumed.
///
/// Deleting a late commit may not raise the horizon either. A gap that closes without an event
/// therefore counts as a loss for each topic whose horizon has passed the events before the gap.
pub(super) struct DeletionWatch {
    /// `None` if the next page must be checked.
    checked_at: Option<Instant>,
    /// The time of the last check at the end of the outbox.
    caught_up_at: Instant,
    /// The result of the last check.
    known: HashSet<(String, DateTimeUtc)>,
    /// Whether a page since the last check may have left out an event that is not the newest.
    may_have_skipped: bool,
    /// The lowest sequence that was closed without an event since the last check.
    first_closed: Option<i64>,
    /// The latest `created_at` among the events that were read or are known to be deleted.
    passed_until: DateTimeUtc,
    /// The head and `passed_until` of earlier checks, from the last one before the first open gap.
    checkpoints: VecDeque<(i64, DateTimeUtc)>,
    /// The topics whose horizon has been in the future since `repeated_at`.
    ahead: BTreeSet<String>,
    repeated_at: Instant,
}

impl DeletionWatch {
    pub(super) fn new() -> Self {
        Self {
            checked_at: None,
            caught_up_at: Instant::now(),
            known: HashSet::new(),
            may_have_skipped: false,
            first_closed: None,
            passed_until: DateTimeUtc::UNIX_EPOCH,
            checkpoints: VecDeque::new(),
            ahead: BTreeSet::new(),
            repeated_at: Instant::now(),
        }
    }

    pub(super) fn make_due(&mut self) {
        self.checked_at = None;
    }

    /// Returns the losses since the last check, if one is due. `cursor` follows `page`.
    pub(super) async fn check(
        &mut self,
        store: &Store,
        cursor: &Cursor,
        page: &Page,
        is_delayed: bool,
    ) -> Result<Losses, Error> {
        self.may_have_skipped |= page.has_gaps || page.is_full || is_delayed;
        self.first_closed = self.first_closed.into_iter().chain(page.first_closed).min();
        let now = Instant::now();
        if !is_delayed && self.checked_at.is_some_and(|at| now - at < CHECK_INTERVAL) {
            return Ok(Losses::new());
        }
        let newest_read = cursor.newest_created_at();
        self.passed_until = self.passed_until.max(newest_read.unwrap_or_default());
        let before_gap = self.first_closed.and_then(|gap| self.passed_before(gap));
        let age = now - self.caught_up_at + RECENT;
        let since = before_gap.unwrap_or(self.passed_until);
        let recent = store.horizons_since(age, Some(since)).await?;
        self.first_closed = None;
        self.checked_at = Some(now);
        if !page.is_full {
            self.caught_up_at = now;
        }
        let losses = self.update(recent, newest_read, before_gap, now);
        self.add_checkpoint(cursor.unread());
        Ok(losses)
    }

    /// Returns `passed_until` from before the feed reached `sequence`, or else from its start.
    fn passed_before(&self, sequence: i64) -> Option<DateTimeUtc> {
        let checkpoint = self.checkpoints.get(self.checkpoint_before(sequence));
        checkpoint.map(|&(_, time)| time)
    }

    /// Returns the index of the last checkpoint before `sequence`, or 0.
    fn checkpoint_before(&self, sequence: i64) -> usize {
        let count = self
            .checkpoints
            .partition_point(|&(head, _)| head < sequence);
        count.saturating_sub(1)
    }

    fn add_checkpoint(&mut self, unread: &Sequences) {
        let head = unread.head();
        // The head moves back after a failover.
        self.checkpoints.retain(|&(earlier, _)| earlier <= head);
        if self.checkpoints.back().is_none_or(|&(last, _)| last < head) {
            self.checkpoints.push_back((head, self.passed_until));
        }
        let first_unread = unread.first().unwrap_or(0);
        self.checkpoints
            .drain(..self.checkpoint_before(first_unread));
    }

    fn update(
        &mut self,
        recent: Vec<TopicHorizon>,
        newest_read: Option<DateTimeUtc>,
        before_gap: Option<DateTimeUtc>,
        now: Instant,
    ) -> Losses {
        let mut lost = BTreeSet::new();
        if self.ahead.is_empty() || now - self.repeated_at >= REPEAT_INTERVAL {
            lost = std::mem::take(&mut self.ahead);
            self.repeated_at = now;
        }
        let known = std::mem::take(&mut self.known);
        let may_have_skipped = std::mem::take(&mut self.may_have_skipped);
        for horizon in recent {
            let (topic, deleted_until) = (horizon.topic, horizon.deleted_until);
            let is_after = |time: DateTimeUtc| deleted_until - time > ROUNDING;
            if horizon.is_ahead {
                self.ahead.insert(topic.clone());
            } else {
                self.passed_until = self.passed_until.max(deleted_until);
            }
            let covers_gap = !horizon.is_ahead && before_gap.is_some_and(is_after);
            let is_unread =
                newest_read.is_none_or(is_after) || (horizon.is_recent && may_have_skipped);
            let entry = (topic.clone(), deleted_until);
            if covers_gap || (is_unread && !known.contains(&entry)) {
                lost.insert(topic);
            }
            self.known.insert(entry);
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_is_repeated_until_the_horizon_has_passed() {
        let mut watch = DeletionWatch::new();
        let start = Instant::now();
        let notified = (0..30).filter(|&second| {
            let horizon = TopicHorizon {
                topic: "mail".to_owned(),
                deleted_until: DateTimeUtc::UNIX_EPOCH,
                is_ahead: second < 12,
                is_recent: true,
            };
            let now = start + Duration::from_secs(second);
            !watch.update(vec![horizon], None, None, now).is_empty()
        });
        assert_eq!(Vec::from_iter(notified), [0, 5, 10, 15]);
    }
}
