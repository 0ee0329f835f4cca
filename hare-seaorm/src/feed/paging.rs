//! Limits the pages of a reader in events and in bytes.
//!
//! A scan returns the small payloads, and only the sizes of the large ones. The page ends before
//! the first event that does not fit. A second statement then reads the large payloads that the
//! reader wants, so a page of small events costs one statement.
//!
//! Invariant: a page is a prefix of its scan, and is never shortened to nothing. An event that is
//! larger than a page is therefore read alone. Tested in `tests/it/feed/bounds.rs`.

use std::collections::HashMap;

use super::sequences::Sequences;
use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::feed::{Columns, Scan, ScannedRow, Visibility};
use crate::store::inspect::budget::fitting_prefix;

/// The maximum number of events in a page that has whole events.
pub(super) const MAX_PAGE_EVENTS: usize = 256;

/// The maximum size of the payloads in a page of several events, unless a listener resumes.
pub(super) const MAX_PAGE_BYTES: usize = 8 * 1024 * 1024;

/// The maximum number of sequences that a query for some topics covers. It limits the cost of a
/// rare topic.
const MAX_SPAN: i64 = 10_000;

/// Selects the rows whose payload a reader needs.
pub(crate) type IsWanted<'a> = &'a (dyn Fn(&ScannedRow) -> bool + Sync);

/// Sizes the pages of one reader.
#[derive(Debug, Clone)]
pub(crate) struct Pager {
    /// The columns of the next scan.
    pub(super) columns: Columns,
    max_events: usize,
    max_bytes: usize,
    /// The maximum number of events in the next page.
    pub(super) limit: usize,
}

impl Pager {
    /// Creates a pager that reads only the keys of events.
    pub(crate) fn of_keys(max_events: usize) -> Self {
        Self::new(Columns::Keys, max_events, usize::MAX)
    }

    /// Creates a pager that measures payloads, for a caller that reads the events itself.
    pub(crate) fn of_sizes(max_events: usize, max_bytes: usize) -> Self {
        Self::new(Columns::Sizes, max_events, max_bytes)
    }

    /// Creates a pager that reads whole events, at most [`MAX_PAGE_EVENTS`] at a time.
    pub(super) fn of_events(max_events: usize, max_bytes: usize) -> Self {
        let columns = Columns::WithPayloadUpTo(max_bytes / MAX_PAGE_EVENTS);
        Self::new(columns, max_events.min(MAX_PAGE_EVENTS), max_bytes)
    }

    fn new(columns: Columns, max_events: usize, max_bytes: usize) -> Self {
        Self {
            columns,
            max_events,
            max_bytes,
            limit: max_events,
        }
    }

    /// Reads the first events among `sequences` that have one of the `topics` and are wanted.
    /// Returns them, and the last sequence that they cover.
    pub(super) async fn read(
        &mut self,
        store: &Store,
        sequences: &Sequences,
        topics: &TopicFilter,
        is_wanted: IsWanted<'_>,
    ) -> Result<(Vec<ScannedRow>, i64), Error> {
        let mut end = i64::MAX;
        if sequences.span() >= MAX_SPAN {
            let scan = Scan::new(sequences.ranges(), Columns::Keys, 1);
            if let Some(oldest) = store.scan(&scan, Visibility::Committed).await?.pop() {
                end = oldest.key.sequence.saturating_add(MAX_SPAN - 1);
            }
        }
        let window = sequences.through(end);
        let scan = Scan {
            topics: topics.clone(),
            ..Scan::new(window.ranges(), self.columns, self.limit)
        };
        let mut rows = store.scan(&scan, Visibility::Committed).await?;
        let is_full = rows.len() == scan.limit;
        let last = self.fill(store, &mut rows, is_full, is_wanted).await?;
        rows.retain(is_wanted);
        Ok((rows, last.unwrap_or(end)))
    }

    /// Turns the `rows` of a scan into a page. `is_full` is whether the scan reached its limit.
    ///
    /// Returns the last sequence that the page covers, or `None` if it covers all that the scan
    /// was asked for. Unwanted rows stay in the page, but may lack their payload.
    pub(super) async fn fill(
        &mut self,
        store: &Store,
        rows: &mut Vec<ScannedRow>,
        is_full: bool,
        is_wanted: IsWanted<'_>,
    ) -> Result<Option<i64>, Error> {
        rows.truncate(self.limit);
        let size = |row: &ScannedRow| {
            if row.has_payload() || is_wanted(row) {
                row.payload_bytes
            } else {
                0
            }
        };
        let fitting = fitting_prefix(rows.iter().map(size), self.max_bytes).max(1);
        let is_full = is_full || fitting < rows.len();
        rows.truncate(fitting);
        // Measuring a payload costs almost as much as reading it, so do not measure many more than
        // fit. Each limit is a statement of its own, so use few different ones.
        self.limit = if is_full {
            (2 * fitting).next_power_of_two().min(self.max_events)
        } else {
            self.max_events
        };
        let last = rows.last().filter(|_| is_full).map(|row| row.key.sequence);
        if matches!(self.columns, Columns::WithPayloadUpTo(_)) {
            read_large_events(store, rows, is_wanted).await?;
        }
        Ok(last)
    }
}

/// Reads the wanted `rows` that lack their payload again, in full.
///
/// An event that has been deleted or lost in a restore since the scan is removed from `rows`. The
/// reader then detects the loss as if it had preceded the scan.
async fn read_large_events(
    store: &Store,
    rows: &mut Vec<ScannedRow>,
    is_wanted: IsWanted<'_>,
) -> Result<(), Error> {
    let is_large = |row: &ScannedRow| !row.has_payload() && is_wanted(row);
    let large = Sequences::of_rows(rows.iter().filter(|row| is_large(row)));
    let scan = Scan::new(large.ranges(), Columns::All, MAX_PAGE_EVENTS);
    let found = store.scan(&scan, Visibility::Committed).await?;
    let key = |row: &ScannedRow| (row.key.sequence, row.key.id);
    let mut found: HashMap<_, _> = found.into_iter().map(|row| (key(&row), row)).collect();
    let complete = |row: ScannedRow| {
        if large.contains(row.key.sequence) {
            found.remove(&key(&row))
        } else {
            Some(row)
        }
    };
    *rows = rows.drain(..).filter_map(complete).collect();
    Ok(())
}
