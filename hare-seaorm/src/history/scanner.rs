//! Reads the changes of one table a few at a time, in bounded memory.
//!
//! The scanner first lists the sequences and sizes of some events, and then fetches as many of them
//! as fit in [`MAX_FETCH_BYTES`]. The lists start short and grow, so a caller that stops early has
//! paid for few events that it did not use.

use std::collections::VecDeque;

use sea_orm::DbErr;

use super::change::Change;
use super::source::table_names;
use crate::capture::TableName;
use crate::connection::Conn;
use crate::store::history::{
    self as store, Direction, EventFilter, EventSearch, EventSize, StoredEvent,
};
use crate::store::sql::table::TableNames;

/// The maximum total size of the payloads that one query fetches. A larger event is fetched alone.
const MAX_FETCH_BYTES: i64 = 2 * 1024 * 1024;

/// The usual length of the first list.
const MIN_LIST_LEN: usize = 16;

/// The maximum length of a list. One statement can match this many sequences on every database.
const MAX_LIST_LEN: usize = 512;

/// A search in progress.
pub(super) struct Scanner<'c> {
    conn: Conn<'c>,
    table: &'c TableName,
    names: TableNames,
    /// The part of the search that is not listed yet. `None` once all events are listed.
    unlisted: Option<EventSearch>,
    direction: Direction,
    /// The events that are listed but not fetched, in the order of the search.
    listed: VecDeque<EventSize>,
    list_len: usize,
    max_list_len: usize,
}

impl<'c> Scanner<'c> {
    /// Creates a scanner. `expected` is the number of changes after which the caller is likely to
    /// stop. It limits only how far the scanner reads ahead.
    pub(super) fn new(
        conn: Conn<'c>,
        table: &'c TableName,
        search: EventSearch,
        expected: usize,
    ) -> Self {
        // Without an index, each further match for a header can cost a scan of the rest of the
        // table. A page may need only the first match, to compare it with those of other tables.
        let list_len = match search.filter {
            EventFilter::Keys(_) | EventFilter::Text { .. } | EventFilter::Field(_) => MIN_LIST_LEN,
            EventFilter::Header(_) => 1,
        };
        Self {
            conn,
            table,
            names: table_names(conn, table),
            direction: search.direction,
            unlisted: Some(search),
            listed: VecDeque::new(),
            list_len,
            max_list_len: expected.clamp(MIN_LIST_LEN, MAX_LIST_LEN),
        }
    }

    /// Creates a scanner that lists all events in one query, oldest first.
    pub(super) fn at_once(conn: Conn<'c>, table: &'c TableName, filter: EventFilter) -> Self {
        let search = EventSearch::all(filter, Direction::OldestFirst);
        Self {
            list_len: 1 << 28,
            ..Self::new(conn, table, search, MAX_LIST_LEN)
        }
    }

    /// Returns the next changes in the order of the search, or `None` at its end.
    ///
    /// Custom events and events that were deleted after they were listed are skipped, so the result
    /// can be empty before the end.
    pub(super) async fn next_changes(&mut self) -> Result<Option<Vec<Change>>, DbErr> {
        let Some(events) = self.next_events().await? else {
            return Ok(None);
        };
        let changes = events
            .into_iter()
            .filter_map(|event| Change::from_stored(self.table, event))
            .collect();
        Ok(Some(changes))
    }

    /// Like [`next_changes`](Self::next_changes), but returns all events as they are stored. It
    /// returns at most `expected` events, or [`MIN_LIST_LEN`] if that is more.
    pub(super) async fn next_events(&mut self) -> Result<Option<Vec<StoredEvent>>, DbErr> {
        if self.listed.is_empty() {
            self.list().await?;
        }
        let sequences = self.take_sequences();
        if sequences.is_empty() {
            return Ok(None);
        }
        let mut events = store::events_at(self.conn, &self.names, &sequences).await?;
        events.sort_by_key(|event| event.sequence);
        if self.direction == Direction::NewestFirst {
            events.reverse();
        }
        Ok(Some(events))
    }

    /// Lists the next events, if there are any.
    async fn list(&mut self) -> Result<(), DbErr> {
        let Some(search) = &mut self.unlisted else {
            return Ok(());
        };
        let sizes = store::event_sizes(self.conn, &self.names, search, self.list_len).await?;
        match sizes.last() {
            Some(last) if sizes.len() == self.list_len => match self.direction {
                Direction::OldestFirst => search.after = last.sequence,
                Direction::NewestFirst => search.before = last.sequence,
            },
            _ => self.unlisted = None,
        }
        self.listed.extend(sizes);
        self.list_len = (self.list_len * 4).clamp(MIN_LIST_LEN, self.max_list_len);
        Ok(())
    }

    /// Removes the events for the next fetch from the list, and returns their sequences.
    fn take_sequences(&mut self) -> Vec<i64> {
        let mut sequences = Vec::new();
        let mut bytes = 0;
        while let Some(event) = self.listed.front() {
            bytes += event.payload_bytes;
            let is_full = bytes > MAX_FETCH_BYTES || sequences.len() == self.max_list_len;
            if is_full && !sequences.is_empty() {
                break;
            }
            sequences.push(event.sequence);
            self.listed.pop_front();
        }
        sequences
    }
}
