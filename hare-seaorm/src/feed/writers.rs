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

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::sequences::Sequences;
use crate::error::Error;
use crate::store::Store;
use crate::store::feed::{Columns, OpenWriter, Scan, Visibility};

/// The maximum number of uncommitted rows that one query reads.
const SCAN_BATCH_SIZE: usize = 1024;

/// The open transactions that write to an outbox on PostgreSQL.
#[derive(Debug, Clone)]
pub(super) struct LockHolders {
    /// For each holder, a sequence that is lower than all of its sequences.
    floors: HashMap<String, i64>,
    /// The `head` of the previous sample.
    sampled_head: i64,
    /// The result of the previous sample.
    watermark: i64,
}

impl LockHolders {
    /// Creates a tracker that considers the sequences up to `watermark` final.
    pub(super) fn new(watermark: i64) -> Self {
        Self {
            floors: HashMap::new(),
            sampled_head: watermark,
            watermark,
        }
    }

    /// Returns the *watermark*: no open transaction has a sequence up to it. Returns `None` on a
    /// standby. `head` must be a sequence that was allocated before this call.
    pub(super) async fn sample(&mut self, store: &Store, head: i64) -> Result<Option<i64>, Error> {
        let writers = store.open_writers().await?;
        Ok(writers.map(|writers| self.update(writers, head)))
    }

    /// Returns the holders of the last sample that may have a sequence up to `sequence`.
    pub(super) fn up_to(&self, sequence: i64) -> Vec<&str> {
        let holders = self.floors.iter().filter(|(_, floor)| **floor < sequence);
        holders.map(|(id, _)| id.as_str()).collect()
    }

    fn update(&mut self, writers: Vec<OpenWriter>, head: i64) -> i64 {
        let mut floors = HashMap::new();
        for writer in writers {
            let floor = match self.floors.get(&writer.id) {
                Some(floor) => *floor,
                // It may be any holder of the previous sample, under a new id.
                None if writer.is_prepared => self.watermark,
                None => self.sampled_head,
            };
            floors.insert(writer.id, floor);
        }
        self.watermark = floors.values().copied().fold(head, i64::min);
        self.sampled_head = head;
        self.floors = floors;
        self.watermark
    }
}

/// Tracks which sequences were allocated more than a grace period ago.
#[derive(Debug, Clone)]
pub(super) struct GracePeriod {
    pub(super) length: Duration,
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

    fn writers(ids: &[&str]) -> Vec<OpenWriter> {
        let writer = |id: &&str| OpenWriter {
            id: (*id).to_owned(),
            is_prepared: id.starts_with('-'),
        };
        ids.iter().map(writer).collect()
    }

    #[test]
    fn a_writer_holds_back_the_sequences_since_the_sample_before_it() {
        let mut holders = LockHolders::new(0);
        assert_eq!(holders.update(writers(&[]), 10), 10);
        assert_eq!(holders.update(writers(&["3/1"]), 20), 10);
        assert_eq!(holders.update(writers(&["3/1", "4/1"]), 30), 10);
        assert_eq!(holders.update(writers(&["4/1"]), 40), 20);
        assert_eq!(holders.update(writers(&["-1/700"]), 50), 20);
        assert_eq!(holders.update(writers(&[]), 60), 60);
    }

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
