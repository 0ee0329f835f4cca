//! Determines which missing sequences no transaction can commit any more.
//!
//! A missing sequence below a committed event is already allocated. It belongs either to a
//! transaction that is still open, or to nothing.
//!
//! - On PostgreSQL, an `INSERT` locks its table before it allocates a sequence, and the transaction
//!   keeps the lock until it ends. Only the current holders of that lock can fill a gap. Snapshots
//!   cannot show this: a transaction can allocate a sequence before it has an id, and its id can be
//!   above a snapshot's `xmax`.
//! - InnoDB shows uncommitted rows to a READ UNCOMMITTED transaction. An `INSERT` allocates
//!   consecutive sequences for its rows, so one uncommitted row keeps its whole gap open. A grace
//!   period covers the time between the allocation and the first row. The gap is then
//!   [checked less often](super::expired).
//! - SQLite has one writer at a time, so its events commit in sequence order.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::sequences::Sequences;
use crate::error::Error;
use crate::store::Store;
use crate::store::feed::{Columns, Scan, Visibility};

/// How long a missing sequence stays open on MariaDB and MySQL without an uncommitted row.
pub(super) const GRACE: Duration = Duration::from_secs(5);

/// The maximum number of uncommitted rows that one query reads.
const SCAN_BATCH_SIZE: usize = 1024;

/// Tracks which sequences were allocated more than a grace period ago.
#[derive(Debug, Clone)]
pub(super) struct GracePeriod {
    length: Duration,
    /// Earlier heads, oldest first.
    heads: VecDeque<(Instant, i64)>,
    expired: i64,
}

impl GracePeriod {
    pub(super) fn new(length: Duration) -> Self {
        Self {
            length,
            heads: VecDeque::new(),
            expired: 0,
        }
    }

    /// Ends the period of the sequences up to `sequence`.
    pub(super) fn expire_through(&mut self, sequence: i64) {
        self.expired = self.expired.max(sequence);
    }

    /// Allows for a database that allocates the sequences above `head` again.
    pub(super) fn rewind(&mut self, head: i64) {
        let heads = self.heads.iter_mut().map(|(_, earlier)| earlier);
        for sequence in heads.chain([&mut self.expired]) {
            *sequence = head.min(*sequence);
        }
    }

    /// Records that `head` is allocated, and returns the highest sequence whose period has ended.
    pub(super) fn expired(&mut self, head: i64, now: Instant) -> i64 {
        self.heads.push_back((now, head));
        while let Some(&(recorded_at, earlier)) = self.heads.front()
            && now.duration_since(recorded_at) >= self.length
        {
            self.expire_through(earlier);
            self.heads.pop_front();
        }
        self.expired
    }
}

/// Returns a sequence that was allocated more than `grace` ago, for a reader that has not watched
/// the head. `created_at` is the start of the statement, so the event must be twice as old.
pub(super) async fn last_expired(store: &Store, grace: Duration) -> Result<i64, Error> {
    let now = store.current_time().await?;
    store.last_created_before(now - 2 * grace).await
}

/// Returns the ranges of `gaps` that contain no row, not even an uncommitted one. Only for MariaDB
/// and MySQL.
pub(super) async fn empty_ranges(store: &Store, mut gaps: Sequences) -> Result<Sequences, Error> {
    loop {
        let scan = Scan::new(gaps.ranges(), Columns::Keys, SCAN_BATCH_SIZE);
        let rows = store.scan(&scan, Visibility::Uncommitted).await?;
        let has_no_row = |&(first, last): &(i64, i64)| {
            let index = rows.partition_point(|row| row.key.sequence < first);
            rows.get(index).is_none_or(|row| row.key.sequence > last)
        };
        gaps = gaps.ranges().iter().copied().filter(has_no_row).collect();
        if rows.len() < SCAN_BATCH_SIZE {
            return Ok(gaps);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequence_expires_one_period_after_it_was_recorded() {
        let length = Duration::from_secs(4);
        let start = Instant::now();
        let mut grace = GracePeriod::new(length);
        assert_eq!(grace.expired(10, start), 0);
        assert_eq!(grace.expired(20, start + length / 2), 0);
        assert_eq!(grace.expired(30, start + length), 10);
        assert_eq!(grace.expired(30, start + length * 2), 30);
    }
}
