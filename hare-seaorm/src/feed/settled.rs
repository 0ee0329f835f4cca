//! Finds the sequences that a pull can pass.
//!
//! A sequence is *settled* once its event has committed, or [no writer](super::writers) can commit
//! one. This does not depend on the reader, so the pulls of a feed share what they have found. Each
//! works on a copy, and any copy is valid until a restore.
//!
//! Invariant: a pull passes a sequence only if the lower unread ones are settled, or had no
//! committed event at a time when it was already allocated. The changes of a row therefore stay in
//! order. Tested in `tests/it/feed/pull.rs`.

use std::time::Duration;

use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::position::{Anchor, MAX_GAPS, Position, Progress};
use super::primary::{PRIMARY_CHECK_INTERVAL, require_primary};
use super::sequences::Sequences;
use super::validity::validate;
use super::writers::{GRACE, GracePeriod, empty_ranges, last_expired};
use crate::error::{ConfigError, Error};
use crate::store::Store;
use crate::store::feed::lock_holders::LockHolders;
use crate::store::feed::tail::NumberedEvent;
use crate::store::feed::{Columns, Scan, Visibility};

/// The maximum numbers of events and of ranges in one search for gaps.
const MAX_KEYS: usize = 4096;
const MAX_RANGES: usize = 256;

/// The number of unsettled ranges at which the feed forgets what it has found.
const MAX_KNOWN_RANGES: usize = 5000;

/// How often a few recent gaps are reviewed. More are reviewed at once.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

/// The age at which a review is too old to distinguish new gaps from old ones.
const MAX_REVIEW_AGE: Duration = Duration::from_secs(5);

/// What a feed knows about the settled sequences.
#[derive(Debug, Clone)]
pub(super) struct Settled {
    /// The position of a reader that has passed all of them.
    known: Position,
    holders: LockHolders,
    grace: GracePeriod,
    reviewed_at: Option<Instant>,
    primary_checked_at: Option<Instant>,
}

impl Default for Settled {
    fn default() -> Self {
        let progress = Progress {
            unread: Sequences::above(0),
            is_complete: true,
            horizon: None,
            passed_until: Some(DateTimeUtc::UNIX_EPOCH),
            committed: 0,
        };
        Self {
            known: Position {
                anchor: Anchor::NONE,
                progress,
            },
            holders: LockHolders::new(0),
            grace: GracePeriod::new(GRACE),
            reviewed_at: None,
            primary_checked_at: None,
        }
    }
}

impl Settled {
    /// Records the `newest` committed event. Forgets everything after a restore.
    pub(super) async fn refresh(
        &mut self,
        store: &Store,
        newest: Option<NumberedEvent>,
    ) -> Result<(), Error> {
        if !newest.is_some_and(|event| self.known.anchor.is(&event)) {
            let is_small = self.known.progress.unread.ranges().len() < MAX_KNOWN_RANGES;
            match validate(store, self.known.clone(), i64::MAX).await? {
                Ok(known) if is_small => self.known = known,
                _ => *self = Self::default(),
            }
        }
        // Scheduled events above `newest` may have been lost.
        let head = newest.map_or(0, |event| event.sequence);
        let unsettled = &mut self.known.progress.unread;
        *unsettled = unsettled.union(&Sequences::above(head));
        self.holders.rewind(unsettled.head());
        self.grace.rewind(unsettled.head());
        if let Some(event) = newest {
            self.known.pass(&event);
            self.settle(&Sequences::range(head, head));
        }
        Ok(())
    }

    /// Fails if a check is due and the server cannot be followed.
    pub(super) async fn check_server(&mut self, store: &Store) -> Result<(), Error> {
        if is_due(self.primary_checked_at, PRIMARY_CHECK_INTERVAL) {
            let was_checked = self.primary_checked_at.is_some();
            require_primary(store, was_checked).await?;
            if !was_checked {
                ConfigError::check(store.inspect_sequence().await?.problems)?;
            }
            self.primary_checked_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Returns the first sequences of `unread` that can be passed, and the last one that was
    /// considered. `unread` must end with the newest event of the last refresh, or earlier.
    pub(super) async fn among(
        &mut self,
        store: &Store,
        unread: &Sequences,
    ) -> Result<(Sequences, i64), Error> {
        let backend = store.db().get_database_backend();
        let head = self.known.progress.unread.head();
        let is_outdated = is_due(self.reviewed_at, MAX_REVIEW_AGE);
        if backend == DbBackend::Sqlite {
            self.settle(&Sequences::range(1, head));
        } else if backend == DbBackend::Postgres && self.begin_review(&self.unsettled(unread)) {
            if is_outdated {
                self.holders.sample_after_waiting(store, head).await?;
            } else {
                self.holders.sample(store, head).await?;
            }
            self.settle(&Sequences::range(1, self.holders.watermark()));
        }
        let open = self.unsettled(unread);
        let (ranges, rest) = open.ranges().split_at(open.ranges().len().min(MAX_RANGES));
        let scan = Scan::new(ranges, Columns::Keys, MAX_KEYS);
        let rows = store.scan(&scan, Visibility::Committed).await?;
        let end = match rows.get(MAX_KEYS - 1) {
            Some(last) => last.key.sequence,
            None => rest.first().map_or(i64::MAX, |range| range.0 - 1),
        };
        self.settle(&Sequences::of_rows(&rows));
        let gaps = self.unsettled(unread).through(end);
        let mut closed = Sequences::default();
        if backend == DbBackend::MySql && self.begin_review(&gaps) {
            if is_outdated {
                self.grace.expire_through(last_expired(store, GRACE).await?);
            }
            let expired = gaps.through(self.grace.expired(head, Instant::now()));
            for ranges in expired.ranges().chunks(MAX_RANGES) {
                closed =
                    closed.union(&empty_ranges(store, ranges.iter().copied().collect()).await?);
            }
            // A position is untrusted, and may name only the unwritten part of an `INSERT`.
            let is_whole = |range: &(i64, i64)| !self.known.progress.unread.contains(range.0 - 1);
            let whole = closed.ranges().iter().copied().filter(is_whole).collect();
            self.settle(&whole);
        }
        let settled = unread.through(end).without(&self.known.progress.unread);
        Ok((settled.union(&closed), end))
    }

    /// Returns whether to check now if a writer can still commit one of the `open` sequences.
    fn begin_review(&mut self, open: &Sequences) -> bool {
        let may_block = open.span() >= MAX_GAPS as i64;
        let is_due = may_block || (!open.is_empty() && is_due(self.reviewed_at, REVIEW_INTERVAL));
        if is_due {
            self.reviewed_at = Some(Instant::now());
        }
        is_due
    }

    fn unsettled(&self, sequences: &Sequences) -> Sequences {
        sequences.intersection(&self.known.progress.unread)
    }

    fn settle(&mut self, sequences: &Sequences) {
        self.known.progress.unread = self.known.progress.unread.without(sequences);
    }
}

fn is_due(last: Option<Instant>, interval: Duration) -> bool {
    last.is_none_or(|last| last.elapsed() >= interval)
}
