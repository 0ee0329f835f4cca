//! Reads one page of the changes that several searches find.
//!
//! Each search runs in sequence order. The searches of one table are merged by sequence, and the
//! tables as in `change/order.rs`.

use std::collections::{BTreeMap, VecDeque};

use sea_orm::{DbBackend, DbErr};
use uuid::Uuid;

use super::cursor::{Cursor, MergePosition, Position, mismatch_error};
use super::options::{PageBuffer, PageOptions};
use crate::capture::{ForeignKey, TableName, foreign_keys};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::order::compare_across_outboxes;
use crate::history::read::load::keep_times_monotonic_per_row;
use crate::history::scanner::Scanner;
use crate::history::source::read_error;
use crate::store::history::{self as store, Direction, EventFilter, EventSearch};
use crate::store::sql::table::TableNames;

/// A page of changes, returned by [`with_header_paged`](super::with_header_paged) and
/// [`of_family_paged`](super::of_family_paged).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ChangePage {
    /// The page's changes, oldest first.
    pub changes: Vec<Change>,
    /// The cursor for the next page, or `None` if this is the last page.
    pub next: Option<Cursor>,
}

/// A page that is being read.
pub(super) struct Merge<'c> {
    conn: Conn<'c>,
    /// The fingerprint of the read, for its cursors.
    query: u64,
    position: Option<&'c MergePosition>,
    changes_to_read: usize,
    page: PageBuffer,
    /// Sorted by table.
    scans: Vec<Scan<'c>>,
}

/// Rejects the false positives of the searches.
type Includes<'a> = &'a (dyn Fn(&Change) -> bool + Sync);

impl<'c> Merge<'c> {
    /// Fails if a limit is invalid, or if the cursor belongs to another read.
    pub(super) fn new(conn: Conn<'c>, query: u64, options: &'c PageOptions) -> Result<Self, Error> {
        let page = options.empty_page()?;
        let position = match &options.after {
            None => None,
            Some(Cursor(Position::Merge(position))) if position.query == query => Some(position),
            Some(_) => return Err(mismatch_error()),
        };
        Ok(Self {
            conn,
            query,
            position,
            changes_to_read: options.changes_to_read(),
            page,
            scans: Vec::new(),
        })
    }

    /// Adds a search. It skips the events that have a copy in the table `copies`.
    pub(super) fn add(
        &mut self,
        table: &'c TableName,
        filter: EventFilter,
        copies: Option<TableNames>,
    ) {
        let after = |position: &MergePosition| position.after.get(&table.to_string()).copied();
        let Some(after) = self.position.map_or(Some(0), after) else {
            return;
        };
        let search = EventSearch {
            after,
            ..EventSearch::all(filter, Direction::OldestFirst)
        };
        self.scans.push(Scan {
            table,
            copies,
            scanner: Scanner::new(self.conn, table, search, self.changes_to_read),
            fetched: VecDeque::new(),
        });
        self.scans.sort_by_key(|scan| scan.table);
    }

    /// Reads the page. A change that several searches find is returned once.
    pub(super) async fn read(mut self, includes: Includes<'_>) -> Result<ChangePage, Error> {
        self.fill(includes).await.map_err(read_error)?;
        let after: BTreeMap<String, i64> = self
            .next_of_each_table()
            .map(|next| (next.location.outbox.to_string(), next.location.sequence - 1))
            .collect();
        let query = self.query;
        let has_more = !after.is_empty();
        let next = has_more.then_some(Cursor(Position::Merge(MergePosition { query, after })));
        let mut changes = self.page.changes;
        keep_times_monotonic_per_row(&mut changes);
        Ok(ChangePage { changes, next })
    }

    /// Moves the earliest changes to the page until it is full. Afterwards, each scan that has
    /// further changes has fetched at least one.
    async fn fill(&mut self, includes: Includes<'_>) -> Result<(), DbErr> {
        self.fetch(includes).await?;
        let tables_with_changes = self.next_of_each_table().count();
        let catalog = match self.conn.backend() {
            DbBackend::Sqlite if tables_with_changes > 1 => Some(foreign_keys(self.conn).await?),
            _ => None,
        };
        let sqlite_foreign_keys = catalog.as_ref().map_or(&[][..], |catalog| &catalog.all);
        while self.take_earliest(sqlite_foreign_keys) {
            self.fetch(includes).await?;
        }
        Ok(())
    }

    async fn fetch(&mut self, includes: Includes<'_>) -> Result<(), DbErr> {
        for scan in &mut self.scans {
            scan.fetch(self.conn, includes).await?;
        }
        Ok(())
    }

    /// Moves the earliest change to the page. Returns false if there is none, or no room for it.
    fn take_earliest(&mut self, sqlite_foreign_keys: &[ForeignKey]) -> bool {
        let earliest = self
            .next_of_each_table()
            .min_by(|a, b| compare_across_outboxes(sqlite_foreign_keys, a, b))
            .filter(|next| self.page.has_room_for(next));
        let Some(taken) = earliest.map(|next| next.location.clone()) else {
            return false;
        };
        let is_taken = |next: &Change| {
            next.location.sequence == taken.sequence && next.location.outbox == taken.outbox
        };
        let mut change = None;
        for scan in &mut self.scans {
            if scan.fetched.front().is_some_and(is_taken) {
                change = scan.fetched.pop_front();
            }
        }
        change.map(|change| self.page.push(change)).is_some()
    }

    /// Returns the next change of each table that has one.
    fn next_of_each_table(&self) -> impl Iterator<Item = &Change> {
        let tables = self.scans.chunk_by(|a, b| a.table == b.table);
        tables.filter_map(|scans| {
            let next = scans.iter().filter_map(|scan| scan.fetched.front());
            next.min_by_key(|change| change.location.sequence)
        })
    }
}

/// A search of one table.
struct Scan<'c> {
    table: &'c TableName,
    copies: Option<TableNames>,
    scanner: Scanner<'c>,
    fetched: VecDeque<Change>,
}

impl Scan<'_> {
    /// Fetches changes until there is at least one, or the search has no more.
    async fn fetch(&mut self, conn: Conn<'_>, includes: Includes<'_>) -> Result<(), DbErr> {
        while self.fetched.is_empty() {
            let Some(mut changes) = self.scanner.next_changes().await? else {
                break;
            };
            changes.retain(includes);
            if let Some(copies) = &self.copies {
                let ids: Vec<Uuid> = changes.iter().map(|change| change.event_id).collect();
                let copied = store::existing_ids(conn, copies, &ids).await?;
                changes.retain(|change| !copied.contains(&change.event_id));
            }
            self.fetched.extend(changes);
        }
        Ok(())
    }
}
