//! Detects a commit in a gap that was closed because its grace period had ended.
//!
//! Such a gap is only presumed final. The database shows no row for an `INSERT` that waits for a
//! lock, or for an open transaction on another server. The late event is reported as a miss instead
//! of being read, because a later event of its key may have been read already.
//!
//! Invariant: a gap is forgotten only directly after a check. Tested in `tests/it/feed/`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::sequences::Sequences;
use crate::error::Error;
use crate::store::Store;
use crate::store::feed::{Columns, Scan, Visibility};

/// The number of newest gaps that are kept after a check.
const MAX_GAPS: usize = 5000;

/// How long the gaps are kept after the last one has expired.
const MAX_AGE: Duration = Duration::from_hours(1);

/// The maximum number of gaps, and of rows, in one query.
const BATCH_SIZE: usize = 1000;

/// The pause between two checks, for each batch of gaps.
const INTERVAL_PER_BATCH: Duration = Duration::from_secs(1);

/// The most recent gaps whose grace period has ended.
#[derive(Debug, Clone)]
pub(super) struct ExpiredGaps {
    /// Shared, because each read clones its cursor.
    gaps: Arc<Sequences>,
    extended_at: Instant,
    due_at: Instant,
}

impl ExpiredGaps {
    pub(super) fn new() -> Self {
        Self {
            gaps: Arc::default(),
            extended_at: Instant::now(),
            due_at: Instant::now(),
        }
    }

    pub(super) fn extend(&mut self, gaps: &Sequences) {
        if !gaps.is_empty() {
            self.gaps = Arc::new(self.gaps.union(gaps));
            self.extended_at = Instant::now();
        }
    }

    /// Forgets the gaps above `head`, which the reader reads again.
    pub(super) fn rewind(&mut self, head: i64) {
        self.gaps = Arc::new(self.gaps.through(head));
    }

    /// Returns true if a check is due and finds an event. Each event is reported once.
    pub(super) async fn check(&mut self, store: &Store) -> Result<bool, Error> {
        if self.gaps.is_empty() || Instant::now() < self.due_at {
            return Ok(false);
        }
        let found = committed_in(store, Sequences::clone(&self.gaps)).await?;
        let mut kept = Sequences::default();
        if self.extended_at.elapsed() < MAX_AGE {
            let empty = self.gaps.without(&found);
            let newest = empty.ranges().iter().rev().take(MAX_GAPS);
            kept = newest.copied().collect();
        }
        let batches = kept.ranges().len().div_ceil(BATCH_SIZE);
        self.due_at = Instant::now() + INTERVAL_PER_BATCH * batches as u32;
        self.gaps = Arc::new(kept);
        Ok(!found.is_empty())
    }
}

/// Returns the sequences in `gaps` that have a committed event.
async fn committed_in(store: &Store, mut gaps: Sequences) -> Result<Sequences, Error> {
    let mut found = Sequences::default();
    while let Some(batch @ &[.., (_, end)]) = gaps.ranges().chunks(BATCH_SIZE).next() {
        let scan = Scan::new(batch, Columns::Keys, BATCH_SIZE);
        let rows = store.scan(&scan, Visibility::Committed).await?;
        found = found.union(&Sequences::of_rows(&rows));
        let last_of_full_scan = rows.get(BATCH_SIZE - 1);
        gaps = gaps.after(last_of_full_scan.map_or(end, |row| row.key.sequence));
    }
    Ok(found)
}
