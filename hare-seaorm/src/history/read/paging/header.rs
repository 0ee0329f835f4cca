//! Reads one page of the changes that have a given header.
//!
//! Each table is scanned in sequence order, and the scans are merged as in `change/order.rs`.

use std::collections::{BTreeMap, VecDeque};

use futures_util::FutureExt;
use sea_orm::{ConnectionTrait, DbBackend, DbErr};
use serde::Serialize;
use uuid::Uuid;

use super::cursor::{Cursor, HeaderPosition, Position, fingerprint, mismatch_error};
use super::options::{PageBuffer, PageOptions};
use crate::capture::{ForeignKey, TableName, foreign_keys};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::order::compare_across_outboxes;
use crate::history::entity::Entity;
use crate::history::read::load::{event_tables, has_header, keep_times_monotonic_per_row};
use crate::history::scanner::Scanner;
use crate::history::source::{check_sources, read_error, table_names};
use crate::json::JsonText;
use crate::store::history::{self as store, Direction, EventFilter, EventSearch};
use crate::store::sql::table::TableNames;

/// A page of changes, returned by [`with_header_paged`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ChangePage {
    /// The page's changes, oldest first.
    pub changes: Vec<Change>,
    /// The cursor for the next page, or `None` if this is the last page.
    pub next: Option<Cursor>,
}

/// Loads one page of the changes that have the given header value. This is the bounded form of
/// [`with_header`](crate::history::with_header). See [`PageOptions`] for an example.
///
/// The pages return the same changes as `with_header`, oldest first. They are separate reads, so
/// changes that commit after the first page was read may be missing, even parts of a transaction.
/// For a snapshot, read all pages in one `REPEATABLE READ` transaction. Like `with_header`, this
/// function does not report deleted events.
///
/// If the database's clock has stepped back, a row's times can decrease from one page to the next.
/// The order of its changes is still correct.
///
/// # Errors
///
/// - The errors of [`with_header`](crate::history::with_header).
/// - [`Error::Validation`] if the limit or the memory budget is 0, or if the cursor belongs to
///   another read.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_header_paged<T: Serialize + ?Sized>(
    name: &str,
    value: &T,
    options: PageOptions,
    db: &impl ConnectionTrait,
) -> Result<ChangePage, Error> {
    let value = JsonText::of(value)?;
    load(Conn::new(db), name, &value, &options).boxed().await
}

async fn load(
    conn: Conn<'_>,
    name: &str,
    value: &JsonText,
    options: &PageOptions,
) -> Result<ChangePage, Error> {
    let mut page = options.empty_page()?;
    let query = fingerprint(name, value.as_str());
    let position = match &options.after {
        None => None,
        Some(Cursor(Position::Header(position))) if position.query == query => Some(position),
        Some(_) => return Err(mismatch_error()),
    };

    let tables = event_tables(conn).await?;
    let history = TableName::of::<Entity>();
    let has_history = tables.contains(&&history);
    let mut scans = Vec::new();
    for table in tables {
        let after = match position {
            None => Some(0),
            Some(position) => position.after.get(&table.to_string()).copied(),
        };
        let Some(after) = after else {
            continue;
        };
        let search = EventSearch {
            filter: EventFilter::Header {
                name: name.to_owned(),
                value: value.clone(),
            },
            after,
            before: i64::MAX,
            direction: Direction::OldestFirst,
        };
        scans.push(TableScan {
            conn,
            name,
            value,
            history: (has_history && *table != history).then(|| table_names(conn, &history)),
            scanner: Scanner::new(conn, table, search, options.changes_to_read()),
            fetched: VecDeque::new(),
        });
    }
    merge(conn, &mut scans, &mut page)
        .await
        .map_err(read_error)?;

    let mut changes = page.changes;
    check_sources(conn, &changes).await?;
    keep_times_monotonic_per_row(&mut changes);
    let after: BTreeMap<String, i64> = scans
        .iter()
        .filter_map(|scan| scan.fetched.front())
        .map(|next| (next.location.outbox.to_string(), next.location.sequence - 1))
        .collect();
    let next = if after.is_empty() {
        None
    } else {
        Some(Cursor(Position::Header(HeaderPosition { query, after })))
    };
    Ok(ChangePage { changes, next })
}

/// Moves the earliest changes of `scans` to `page` until it is full. Afterwards, each scan that has
/// further changes has fetched at least one.
async fn merge(
    conn: Conn<'_>,
    scans: &mut [TableScan<'_>],
    page: &mut PageBuffer,
) -> Result<(), DbErr> {
    for scan in &mut *scans {
        scan.fetch().await?;
    }
    let tables_with_changes = scans.iter().filter(|scan| !scan.fetched.is_empty()).count();
    let catalog = match conn.backend() {
        DbBackend::Sqlite if tables_with_changes > 1 => Some(foreign_keys(conn).await?),
        _ => None,
    };
    let sqlite_foreign_keys = catalog.as_ref().map_or(&[][..], |catalog| &catalog.all);
    while let Some(index) = earliest_scan(sqlite_foreign_keys, scans) {
        let scan = &mut scans[index];
        let fits = scan
            .fetched
            .front()
            .is_some_and(|next| page.has_room_for(next));
        if !fits {
            break;
        }
        if let Some(change) = scan.fetched.pop_front() {
            page.push(change);
        }
        scan.fetch().await?;
    }
    Ok(())
}

/// Returns the index of the scan whose next change comes first, or `None` if all have ended.
fn earliest_scan(sqlite_foreign_keys: &[ForeignKey], scans: &[TableScan<'_>]) -> Option<usize> {
    scans
        .iter()
        .enumerate()
        .filter_map(|(index, scan)| Some((index, scan.fetched.front()?)))
        .min_by(|(_, a), (_, b)| compare_across_outboxes(sqlite_foreign_keys, a, b))
        .map(|(index, _)| index)
}

/// Reads the changes of one table whose header `name` has `value`.
struct TableScan<'c> {
    conn: Conn<'c>,
    name: &'c str,
    value: &'c JsonText,
    /// `hare_history`, if it can have copies of this table's events. The copy takes precedence.
    history: Option<TableNames>,
    scanner: Scanner<'c>,
    fetched: VecDeque<Change>,
}

impl TableScan<'_> {
    /// Fetches changes until there is at least one, or the table has no more.
    async fn fetch(&mut self) -> Result<(), DbErr> {
        while self.fetched.is_empty() {
            let Some(mut changes) = self.scanner.next_changes().await? else {
                break;
            };
            // The query only compares text, and can return false positives.
            changes.retain(|change| has_header(change, self.name, self.value));
            if let Some(history) = &self.history {
                let ids: Vec<Uuid> = changes.iter().map(|change| change.event_id).collect();
                let copied = store::existing_ids(self.conn, history, &ids).await?;
                changes.retain(|change| !copied.contains(&change.event_id));
            }
            self.fetched.extend(changes);
        }
        Ok(())
    }
}
