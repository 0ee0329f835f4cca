//! Tracks the sequences that a reader has not read and that can still be committed.
//!
//! These are all sequences above the *head*, which is the highest sequence read, and the *gaps*
//! below it. Every read covers both. A gap is closed once [no writer](super::writers) can fill it.
//!
//! Invariant: a gap is removed only by a read that started after the gap was found to be final.
//!
//! A long transaction can keep any number of gaps open. Beyond [`MAX_GAPS`], some are replaced by
//! one [`Unwatched`] range with a checksum. A commit in that range is detected but not read. A
//! rollback does not change the checksum, but a deletion does. Tested in `tests/it/feed/`.

use std::time::Duration;

use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::expired::ExpiredGaps;
use super::sequences::Sequences;
use super::writers::{GracePeriod, empty_ranges, last_expired};
use crate::error::Error;
use crate::store::Store;
use crate::store::feed::Visibility;
use crate::store::feed::lock_holders::LockHolders;

/// The number of open gaps above which some become [`Unwatched`].
const MAX_GAPS: usize = 1000;

/// The number of oldest gaps that stay watched. They are likely to belong to the long transaction.
const KEPT_OLDEST: usize = 250;

/// The number of newest gaps that stay watched. They are likely to belong to short transactions.
const KEPT_NEWEST: usize = 500;

/// Gaps are reviewed after this time, or once there are [`REVIEW_GROWTH`] more of them.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
const REVIEW_GROWTH: usize = 100;

/// The number of latest sequences that a new reader always checks for gaps.
const START_WINDOW: i64 = 256;

/// How far a new reader extends its search around a transaction that is already open. It must
/// cover the largest `INSERT` of events.
const OPEN_WRITER_WINDOW: i64 = 4096;

/// The maximum number of older sequences that a new reader searches for gaps, or covers with a
/// checksum.
const MAX_START_SPAN: i64 = 1_000_000;

/// A range with gaps that are not tracked individually.
#[derive(Debug, Clone, Copy)]
struct Unwatched {
    first: i64,
    last: i64,
    /// The checksum of the range's committed events. With `None`, a commit is assumed.
    checksum: Option<i64>,
}

/// The findings of [`Gaps::review`]. They take effect with the next read.
#[derive(Debug, Default)]
pub(super) struct Review {
    /// Whether an event may have been committed in the unwatched range or in an expired gap.
    pub(super) has_missed: bool,
    closed: Sequences,
    /// Whether `closed` relies on the grace period.
    is_presumed: bool,
    unwatched: Option<Unwatched>,
}

/// The unread sequences of one reader.
#[derive(Debug, Clone)]
pub(super) struct Gaps {
    backend: DbBackend,
    /// The gaps, and all sequences above the head.
    pub(super) unread: Sequences,
    unwatched: Option<Unwatched>,
    /// On PostgreSQL, the ids of all transactions that can commit in `unwatched`, if they are
    /// known.
    unwatched_writers: Option<Vec<i64>>,
    holders: LockHolders,
    grace: GracePeriod,
    expired: ExpiredGaps,
    /// The time of the last review, and the number of gaps that it left open.
    last_review: Option<(Instant, usize)>,
}

impl Gaps {
    /// Returns a state that covers every event that is not committed yet, and some that are.
    pub(super) async fn start(store: &Store, grace: Duration) -> Result<Self, Error> {
        let newest = store.newest_sequence().await?;
        let mut gaps = Self {
            backend: store.db().get_database_backend(),
            unread: Sequences::above(newest.saturating_sub(START_WINDOW).max(0)),
            unwatched: None,
            unwatched_writers: None,
            holders: LockHolders::new(0),
            grace: GracePeriod::new(grace),
            expired: ExpiredGaps::new(),
            last_review: None,
        };
        if gaps.backend == DbBackend::MySql {
            // Otherwise, the first positions would list the sequences of deleted events as unread,
            // and the next cleanup would look like a loss.
            gaps.grace.expire_through(last_expired(store, grace).await?);
            for (first, last) in store.uncommitted_blocks(newest).await? {
                let block = Sequences::range(first.max(1), last.saturating_add(OPEN_WRITER_WINDOW));
                gaps.unread = gaps.unread.union(&block);
            }
        } else if gaps.backend == DbBackend::Postgres {
            match gaps.holders.sample_after_waiting(store, newest).await? {
                Some(watermark) if newest - watermark <= MAX_START_SPAN => {
                    gaps.unread = gaps.unread.union(&Sequences::above(watermark));
                }
                _ => gaps.cover_unknown_writer(store, newest).await?,
            }
        }
        Ok(gaps)
    }

    /// Covers a transaction that may have any sequence: exactly among the recent sequences, and
    /// with an unwatched range below them.
    async fn cover_unknown_writer(&mut self, store: &Store, newest: i64) -> Result<(), Error> {
        let oldest = store.oldest_sequence().await?;
        let last = newest.saturating_sub(OPEN_WRITER_WINDOW);
        if last < oldest.max(1) {
            self.unread = Sequences::above(0);
            return Ok(());
        }
        // A writer that ends before this query has committed before the feed has started.
        let writers = store.transaction_ids(&self.holders.up_to(last)).await?;
        self.unwatched_writers = writers.into_iter().collect();
        let checksum = if last.saturating_sub(oldest) <= MAX_START_SPAN {
            let checksum = store.range_checksum((1, last), Visibility::Committed);
            Some(checksum.await?)
        } else {
            None
        };
        self.unread = Sequences::above(last);
        self.unwatched = Some(Unwatched {
            first: 1,
            last,
            checksum,
        });
        Ok(())
    }

    /// Returns when the writers began that were still open at the start, if that is known.
    pub(super) fn writers_since(&self) -> Option<DateTimeUtc> {
        self.holders.since
    }

    /// Returns true if [`unread`](Self::unread) has every sequence that can still be committed.
    pub(super) fn is_complete(&self) -> bool {
        self.unwatched.is_none()
    }

    /// Returns true if an event with this sequence may be a late commit.
    pub(super) fn is_open(&self, sequence: i64) -> bool {
        let is_inside = |range: Unwatched| (range.first..=range.last).contains(&sequence);
        self.unread.contains(sequence) || self.unwatched.is_some_and(is_inside)
    }

    /// Finds the gaps that are final, if a review is due. Call it before a read, and pass the
    /// result to [`advance`](Self::advance).
    pub(super) async fn review(&mut self, store: &Store) -> Result<Review, Error> {
        let head = self.unread.head();
        let gaps = self.unread.through(head);
        let mut has_missed = self.expired.check(store).await?;
        if !self.is_review_due(gaps.ranges().len()) {
            return Ok(Review {
                has_missed,
                ..Review::default()
            });
        }
        let watermark = match self.backend {
            DbBackend::Postgres => self.holders.sample(store, head).await?,
            _ => None,
        };
        let is_presumed = watermark.is_none();
        // Under heavy load, the grace period of the oldest gaps ends early.
        let watermark = watermark.unwrap_or_else(|| {
            let expired = self.grace.expired(head, Instant::now());
            expired.max(excess(&gaps).map_or(0, |(_, last)| last))
        });
        let mut closed = gaps.through(watermark);
        if self.backend == DbBackend::MySql {
            closed = empty_ranges(store, closed).await?;
        }
        has_missed |= self.check_unwatched(store, watermark).await?;
        let open = gaps.without(&closed);
        let unwatched = match excess(&open) {
            Some(range) => Some(self.extend_unwatched(store, range).await?),
            None => None,
        };
        self.last_review = Some((Instant::now(), open.ranges().len()));
        Ok(Review {
            has_missed,
            closed,
            is_presumed,
            unwatched,
        })
    }

    fn is_review_due(&self, gaps: usize) -> bool {
        if self.backend == DbBackend::Sqlite || (gaps == 0 && self.unwatched.is_none()) {
            return false;
        }
        gaps > MAX_GAPS
            || self.last_review.is_none_or(|(reviewed_at, open)| {
                reviewed_at.elapsed() >= REVIEW_INTERVAL || gaps >= open + REVIEW_GROWTH
            })
    }

    /// Returns true if the unwatched range may have new events. Drops the range once it is final.
    async fn check_unwatched(&mut self, store: &Store, watermark: i64) -> Result<bool, Error> {
        let Some(mut unwatched) = self.unwatched else {
            return Ok(false);
        };
        let range = (unwatched.first, unwatched.last);
        let is_mysql = self.backend == DbBackend::MySql;
        // The checksum can be expensive, so wait until the oldest writer has ended.
        if !is_mysql && watermark < unwatched.first {
            return Ok(false);
        }
        let mut is_final = watermark >= unwatched.last;
        let mut has_missed = is_final;
        if let Some(previous) = unwatched.checksum {
            let uncommitted = if is_mysql {
                Some(store.range_checksum(range, Visibility::Uncommitted).await?)
            } else {
                None
            };
            let committed = store.range_checksum(range, Visibility::Committed).await?;
            is_final = uncommitted.map_or(is_final, |uncommitted| uncommitted == committed);
            has_missed = committed != previous;
            unwatched.checksum = Some(committed);
        }
        if has_missed && let Some(writers) = &self.unwatched_writers {
            has_missed = !writers.is_empty() && store.may_have_committed(writers).await?;
        }
        self.unwatched = (!is_final).then_some(unwatched);
        Ok(has_missed)
    }

    /// Returns the unwatched range, extended to include `range`.
    async fn extend_unwatched(&self, store: &Store, range: (i64, i64)) -> Result<Unwatched, Error> {
        let (mut first, mut last) = range;
        let mut known = Sequences::default();
        let mut checksum = Some(0_i64);
        if let Some(current) = self.unwatched {
            first = first.min(current.first);
            last = last.max(current.last);
            known = Sequences::range(current.first, current.last);
            checksum = current.checksum;
        }
        let added = Sequences::range(first, last).without(&known);
        if let Some(total) = &mut checksum {
            for &part in added.ranges() {
                let addend = store.range_checksum(part, Visibility::Committed).await?;
                *total = total.wrapping_add(addend);
            }
        }
        Ok(Unwatched {
            first,
            last,
            checksum,
        })
    }

    /// Records a read that returned the sequences `found`, and that covered all unread sequences up
    /// to `read_through`.
    pub(super) fn advance(&mut self, review: &Review, found: &Sequences, read_through: i64) {
        let closed = review.closed.through(read_through);
        if review.is_presumed {
            self.expired.extend(&closed.without(found));
        }
        self.unread = self.unread.without(found).without(&closed);
        if self.backend == DbBackend::Sqlite {
            self.unread = Sequences::above(self.unread.head());
        }
        if let Some(unwatched) = review.unwatched
            && unwatched.last <= read_through
        {
            let range = Sequences::range(unwatched.first, unwatched.last);
            self.unread = self.unread.without(&range);
            self.unwatched = Some(unwatched);
            self.unwatched_writers = None;
        }
    }

    /// Makes all sequences above `head` unread again, because the database may reuse them.
    pub(super) fn rewind(&mut self, head: i64) {
        self.unread = self.unread.union(&Sequences::above(head));
        self.holders.rewind(head);
        self.unwatched_writers = None;
        self.grace.rewind(head);
        self.expired.rewind(head);
        self.last_review = None;
    }

    /// Drops the unwatched range. The caller must report a miss.
    pub(super) fn forget_unwatched(&mut self) {
        self.unwatched = None;
    }
}

/// If there are too many gaps, returns the range from the first to the last that can be given up.
fn excess(gaps: &Sequences) -> Option<(i64, i64)> {
    let ranges = gaps.ranges();
    (ranges.len() > MAX_GAPS).then(|| {
        let (first, _) = ranges[KEPT_OLDEST];
        let (_, last) = ranges[ranges.len() - KEPT_NEWEST - 1];
        (first, last)
    })
}
