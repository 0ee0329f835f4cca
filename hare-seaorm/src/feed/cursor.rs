//! Reads each committed event of an outbox once. The live feed and `admin::Tail` both use it.
//!
//! Invariant: every event that commits after the cursor has started is returned, unless it is
//! deleted first or a page reports a miss. The [exceptions](super#exceptions) of the feed apply.
//! Tested in `tests/it/feed/` and `tests/it/admin.rs`.
//!
//! Invariant: an event is never returned before one that has a lower sequence and committed
//! earlier. One statement reads the [gaps](super::gaps) and the new events, in sequence order.
//!
//! That statement also reads the event at the head again. If the event is missing or different, a
//! failover or restore may have reused sequences, and the cursor checks whether it must rewind.
//! An open transaction can reuse them invisibly, so the cursor also reopens the missing sequences
//! before it moves past a missing head. It reports reuse only if an event appears there, because
//! retention can delete the head too.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::gaps::Gaps;
use super::missed::MissedReason;
use super::paging::{IsWanted, Pager};
use super::position::{MARGIN, Position, Progress, time_before_later_events};
use super::seen::Seen;
use super::sequences::Sequences;
use crate::error::{ConfigError, Error};
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::feed::{Scan, ScannedRow, Visibility};

/// The maximum number of events whose keys one query reads.
const KEY_BATCH_SIZE: usize = 512;

/// How far a reader has followed an outbox, across all topics.
#[derive(Debug, Clone)]
pub(crate) struct Cursor {
    gaps: Gaps,
    seen: Seen,
    /// The sequences that are unread again because the events at the head have disappeared.
    reopened: Sequences,
    /// The last [`Survivor::presumed_id`] that was checked, so that it causes one notice at most.
    presumed_survivor: Option<Uuid>,
    /// See [`Progress::horizon`].
    pub(super) horizon: Option<DateTimeUtc>,
}

/// The result of [`Cursor::find_survivor`].
struct Survivor {
    /// The sequence of the highest seen event that still exists, or 0.
    sequence: i64,
    /// Whether an event above it has reused a sequence.
    is_reused: bool,
    /// Its id, if it was recognised only by its `created_at`. It may then be a new event from a
    /// server whose clock is behind.
    presumed_id: Option<Uuid>,
}

/// The result of one read.
pub(crate) struct Page {
    /// In sequence order. A row that the reader does not want may lack its payload.
    pub(crate) rows: Vec<ScannedRow>,
    /// Whether more events may be available immediately.
    pub(crate) is_full: bool,
    pub(crate) missed: Option<MissedReason>,
    /// Whether an unread sequence below the new head had no event.
    pub(super) has_gaps: bool,
    /// The lowest sequence that this read has closed without finding an event.
    pub(super) first_closed: Option<i64>,
    /// The position before these rows, after any rewind.
    pub(super) before: Position,
}

impl Cursor {
    /// Returns a cursor that has passed all committed events.
    ///
    /// A missing sequence stays open for at least `grace` on MariaDB and MySQL, and on a PostgreSQL
    /// standby.
    pub(crate) async fn start(store: &Store, grace: Duration) -> Result<Self, Error> {
        // The database must not allocate a sequence that the cursor has already passed.
        ConfigError::check(store.inspect_sequence().await?.problems)?;
        let gaps = Gaps::start(store, grace).await?;
        let head = gaps.unread.head();
        let mut seen = Seen::new(head);
        // `find_survivor` would take this event for a new one.
        if let Some(event) = store.last_through(head).await? {
            seen.insert(event);
        }
        let mut cursor = Self {
            // Those writers keep older gaps open too, which must not look like a loss later.
            horizon: gaps.writers_since().map(|since| since - MARGIN),
            gaps,
            seen,
            reopened: Sequences::default(),
            presumed_survivor: None,
        };
        let mut pager = Pager::of_keys(KEY_BATCH_SIZE);
        loop {
            let (next, page) = cursor.read(store, &mut pager, &|_| false).await?;
            if !page.is_full {
                return Ok(next);
            }
            cursor = next;
        }
    }

    /// Reads a page of events, and returns it with the cursor that follows it.
    ///
    /// `self` is unchanged, so an error or a cancellation skips no events.
    pub(crate) async fn read(
        &self,
        store: &Store,
        pager: &mut Pager,
        is_wanted: IsWanted<'_>,
    ) -> Result<(Self, Page), Error> {
        let limit = pager.limit;
        let mut next = self.clone();
        let mut missed = None;
        loop {
            let review = next.gaps.review(store).await?;
            if review.has_missed {
                missed = Some(MissedReason::LateCommit);
            }
            let head = next.gaps.unread.head();
            let at_head = Sequences::range(head.max(1), head);
            let wanted = next.gaps.unread.union(&at_head);
            let scan = Scan {
                omit_payload_of: head,
                ..Scan::new(wanted.ranges(), pager.columns, limit + 1)
            };
            let mut rows = store.scan(&scan, Visibility::Committed).await?;

            // Check for reuse after the read. In the opposite order, a failover between the two
            // statements would go unnoticed.
            let is_head_intact = rows
                .iter()
                .any(|row| row.key.sequence == head && next.seen.contains(&row.key));
            if !is_head_intact {
                let survivor = next.find_survivor(store).await?;
                // A new cursor's head can be a sequence that never had an event.
                let is_head_lost = survivor.sequence < head
                    && next.seen.last_through(head).map(|last| last.sequence) == Some(head);
                let would_advance = rows.last().is_some_and(|row| row.key.sequence > head);
                if survivor.is_reused {
                    next.rewind(survivor.sequence);
                    next.gaps.forget_unwatched();
                    next.reopened = Sequences::default();
                    missed = Some(MissedReason::SequencesReused);
                    continue;
                }
                // A cancellation can explain the loss of scheduled events.
                if is_head_lost
                    && next.seen.anchor.sequence > survivor.sequence
                    && let Some(id) = survivor.presumed_id
                    && next.presumed_survivor.replace(id) != Some(id)
                    && !next.is_behind_horizon(store).await?
                {
                    missed = Some(MissedReason::SequencesReused);
                }
                if is_head_lost && would_advance {
                    let lost = Sequences::above(survivor.sequence).without(&next.gaps.unread);
                    next.reopened = next.reopened.union(&lost);
                    next.rewind(survivor.sequence);
                    continue;
                }
            }

            let before = next.position();
            let is_full = rows.len() > limit;
            rows.retain(|row| row.key.sequence != head);
            let last = pager.fill(store, &mut rows, is_full, is_wanted).await?;
            let read_through = last.unwrap_or(i64::MAX);
            let found = Sequences::of_rows(&rows);
            next.gaps.advance(&review, &found, read_through);
            let expected = self.gaps.unread.through(next.gaps.unread.head());
            let missing = expected.without(&found).without(&self.reopened);
            for row in &rows {
                next.seen.insert(row.key);
                if next.reopened.contains(row.key.sequence) {
                    next.reopened = Sequences::default();
                    missed = Some(MissedReason::SequencesReused);
                }
            }
            let closed = next.reopened.without(&next.gaps.unread);
            next.reopened = next.reopened.without(&closed);
            let given_up = missing.without(&next.gaps.unread);
            let page = Page {
                rows,
                is_full: last.is_some(),
                missed,
                has_gaps: !missing.is_empty(),
                first_closed: given_up.first(),
                before,
            };
            return Ok((next, page));
        }
    }

    /// Returns true if a later read would return an event with this sequence.
    pub(crate) fn is_unread(&self, sequence: i64) -> bool {
        self.gaps.unread.contains(sequence)
    }

    pub(super) fn unread(&self) -> &Sequences {
        &self.gaps.unread
    }

    pub(super) fn progress(&self) -> Progress {
        let unread = self.gaps.unread.clone();
        let previous = self.seen.last_through(unread.first().unwrap_or(0));
        let before_unread = previous.and_then(time_before_later_events);
        Progress {
            unread,
            is_complete: self.gaps.is_complete(),
            horizon: self.horizon.max(before_unread),
            passed_until: Some(self.newest_created_at().unwrap_or_default()),
            committed: self.gaps.unread.head(),
        }
    }

    /// Returns the latest `created_at` among the events that were read.
    pub(crate) fn newest_created_at(&self) -> Option<DateTimeUtc> {
        self.seen.newest_created_at
    }

    pub(super) fn position(&self) -> Position {
        Position {
            anchor: self.seen.anchor,
            progress: self.progress(),
        }
    }

    /// Returns true if retention can explain why the newest seen event is gone.
    async fn is_behind_horizon(&self, store: &Store) -> Result<bool, Error> {
        let horizon = store.horizon_of_topics(&TopicFilter::default()).await?;
        Ok(horizon.is_some() && horizon >= self.newest_created_at())
    }

    fn rewind(&mut self, head: i64) {
        self.gaps.rewind(head);
        self.seen.rewind(head);
    }

    /// Finds the event to rewind to if the event at the head is missing or different.
    ///
    /// Scans backwards from the head until it reaches a seen event. An unseen event on the way is a
    /// sign of reuse, unless it is a late commit.
    async fn find_survivor(&self, store: &Store) -> Result<Survivor, Error> {
        let mut from = self.gaps.unread.head();
        // The first query reads only one event, because that event has usually been seen.
        let mut limit = 1;
        let mut is_reused = false;
        while from > 0 {
            let events = store.refs_down_from(from, limit).await?;
            for event in &events {
                if self.is_unread(event.sequence) {
                    continue;
                }
                if self.seen.contains(event) {
                    return Ok(Survivor {
                        sequence: event.sequence,
                        is_reused,
                        presumed_id: (!self.seen.has_id_for(event.sequence)).then_some(event.id),
                    });
                }
                is_reused |= !self.gaps.is_open(event.sequence);
            }
            from = events
                .last()
                .map_or(0, |lowest| lowest.sequence.saturating_sub(1));
            limit = KEY_BATCH_SIZE as u64;
        }
        Ok(Survivor {
            sequence: 0,
            is_reused,
            presumed_id: None,
        })
    }
}
