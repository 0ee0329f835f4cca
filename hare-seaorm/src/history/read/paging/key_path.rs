//! Follows a row through the primary keys that it has had, without holding its changes in memory.
//!
//! A change of the primary key is recorded only under the new key. The path to the row's oldest
//! change must therefore be traced backwards, before the first page can be read. The rules are
//! those of `load_row_changes` in `read.rs`.
//!
//! A cursor holds the sequences of the key changes, and each page reads the old keys from these
//! events again. If the cursor held the keys, a client could alter it to read any row's history.

use std::vec;

use sea_orm::prelude::DateTimeUtc;

use super::cursor::RowPosition;
use crate::capture::{AnyEntity, Key, Operation};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{key_text, key_text_from_pk};
use crate::history::read::load::{ordering_keys, previous_key};
use crate::history::scanner::Scanner;
use crate::history::source::{history_table, read_error};
use crate::history::warnings::{EARLIER_OWNER, warn_incomplete};
use crate::store::history::{Direction, EventFilter, EventSearch};

/// The unread part of a row's history.
#[derive(Clone)]
pub(super) struct KeyPath {
    entity: &'static AnyEntity,
    /// The key by which the history was requested.
    key: Key,
    /// The unread changes of the row's primary key, newest first.
    key_changes: Vec<KeyChange>,
    /// The sequence after which the unread part starts.
    after: i64,
}

/// An event that moved the row away from `old_key`.
#[derive(Clone)]
struct KeyChange {
    old_key: Key,
    sequence: i64,
    written_at: DateTimeUtc,
}

impl KeyChange {
    /// Returns `None` if `change` kept the primary key, or does not show the old one.
    fn of(entity: &'static AnyEntity, change: &Change) -> Option<Self> {
        Some(Self {
            old_key: previous_key(entity, change)?,
            sequence: change.location.sequence,
            written_at: change.location.written_at,
        })
    }
}

impl KeyPath {
    /// Returns the path of a row that has never had another key.
    pub(super) fn new(entity: &'static AnyEntity, key: Key) -> Self {
        Self {
            entity,
            key,
            key_changes: Vec::new(),
            after: 0,
        }
    }

    /// Returns the whole path of the row that has `key` or had it last, or `None` if `key` has no
    /// changes. Reads each of the row's events once.
    pub(super) async fn trace(
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        key: &Key,
    ) -> Result<Option<Self>, Error> {
        let mut path = Self::new(entity, key.clone());
        let mut has_changes = false;
        // The last event under `key` before the row took that key, unless it is the row's own.
        let mut foreign_id = None;
        let mut scan = path.scan_oldest_key(conn, Direction::NewestFirst, usize::MAX)?;
        while let Some(change) = scan.next_change().await? {
            has_changes = true;
            let is_old_key = !path.key_changes.is_empty();
            if is_old_key && change.operation == Operation::Delete {
                // The delete belongs to an earlier row that had the same key.
                path.after = change.location.sequence;
                break;
            }
            foreign_id = foreign_id.filter(|id| *id != change.event_id);
            if let Some(key_change) = KeyChange::of(entity, &change) {
                if !is_old_key {
                    foreign_id = scan.next_change().await?.map(|earlier| earlier.event_id);
                }
                path.key_changes.push(key_change);
                scan = path.scan_oldest_key(conn, Direction::NewestFirst, usize::MAX)?;
            } else if is_old_key && change.creates_row() {
                path.after = change.location.sequence - 1;
                break;
            }
        }
        if foreign_id.is_some() {
            warn_incomplete(entity, EARLIER_OWNER);
        }
        Ok(has_changes.then_some(path))
    }

    /// Returns the path that was unread at `position`.
    ///
    /// # Errors
    /// Fails if one of the position's key changes is no longer stored with its old key.
    pub(super) async fn resume(
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        key: Key,
        position: &RowPosition,
    ) -> Result<Self, Error> {
        let mut path = Self::new(entity, key);
        for &sequence in &position.key_changes {
            path.after = sequence.saturating_sub(1);
            let mut scan = path.scan_oldest_key(conn, Direction::OldestFirst, 1)?;
            let key_change = scan
                .next_change()
                .await?
                .filter(|change| change.location.sequence == sequence)
                .and_then(|change| KeyChange::of(entity, &change));
            let Some(key_change) = key_change else {
                return Err(Error::cannot(
                    format!("continue the history of a row of `{}`", entity.label),
                    "an event that changed its primary key was deleted or erased after the \
                     previous page; start again without a cursor",
                ));
            };
            path.key_changes.push(key_change);
        }
        path.after = position.after;
        Ok(path)
    }

    pub(super) fn key(&self) -> &Key {
        &self.key
    }

    pub(super) fn after(&self) -> i64 {
        self.after
    }

    /// Returns the sequences of the unread key changes, newest first.
    pub(super) fn key_change_sequences(&self) -> Vec<i64> {
        self.key_changes.iter().map(|next| next.sequence).collect()
    }

    /// Marks the changes up to and including `sequence` as read.
    pub(super) fn advance_to(&mut self, sequence: i64) {
        self.after = sequence;
        self.key_changes.retain(|next| next.sequence > sequence);
    }

    /// Returns a reader of the unread changes. See [`Scanner::new`] for `expected`.
    pub(super) fn read<'c>(
        &self,
        conn: Conn<'c>,
        expected: usize,
    ) -> Result<PathReader<'c>, Error> {
        Ok(PathReader {
            conn,
            scan: self.scan_oldest_key(conn, Direction::OldestFirst, expected)?,
            path: self.clone(),
            expected,
        })
    }

    /// Starts a scan of the unread changes under the oldest key of the path.
    fn scan_oldest_key<'c>(
        &self,
        conn: Conn<'c>,
        direction: Direction,
        expected: usize,
    ) -> Result<KeyScan<'c>, Error> {
        let key_change = self.key_changes.last();
        let key = key_change.map_or(&self.key, |key_change| &key_change.old_key);
        let search = EventSearch {
            filter: EventFilter::Keys(ordering_keys(self.entity, key)?),
            after: self.after,
            before: key_change.map_or(i64::MAX, |key_change| key_change.sequence),
            direction,
        };
        Ok(KeyScan {
            scanner: Scanner::new(conn, history_table(self.entity), search, expected),
            fetched: Vec::new().into_iter(),
            entity: self.entity,
            key_text: key_text(self.entity, key.clone())?,
            moved_at: key_change.map(|key_change| key_change.written_at),
        })
    }
}

/// Reads the changes along a [`KeyPath`], oldest first.
pub(super) struct PathReader<'c> {
    conn: Conn<'c>,
    path: KeyPath,
    /// The scan under the oldest key of `path`.
    scan: KeyScan<'c>,
    expected: usize,
}

impl PathReader<'_> {
    pub(super) async fn next_change(&mut self) -> Result<Option<Change>, Error> {
        loop {
            if let Some(change) = self.scan.next_change().await? {
                return Ok(Some(change));
            }
            let Some(key_change) = self.path.key_changes.pop() else {
                return Ok(None);
            };
            // The key change itself is the row's first event under the next key.
            self.path.after = key_change.sequence - 1;
            self.scan =
                self.path
                    .scan_oldest_key(self.conn, Direction::OldestFirst, self.expected)?;
        }
    }
}

/// Reads an entity's changes under one primary key.
struct KeyScan<'c> {
    scanner: Scanner<'c>,
    fetched: vec::IntoIter<Change>,
    entity: &'static AnyEntity,
    key_text: String,
    /// The `written_at` of the statement that moved the row away from the key, if one did.
    moved_at: Option<DateTimeUtc>,
}

impl KeyScan<'_> {
    async fn next_change(&mut self) -> Result<Option<Change>, Error> {
        loop {
            match self.fetched.next() {
                Some(change) if self.includes(&change) => return Ok(Some(change)),
                Some(_) => {}
                None => match self.scanner.next_changes().await.map_err(read_error)? {
                    Some(changes) => self.fetched = changes.into_iter(),
                    None => return Ok(None),
                },
            }
        }
    }

    /// Returns false for a change of another row or entity that has the same ordering key. That
    /// includes a row that took over the key in the statement that moved this row away.
    fn includes(&self, change: &Change) -> bool {
        change.model == self.entity.label
            && Some(change.location.written_at) != self.moved_at
            && key_text_from_pk(self.entity, &change.pk).as_ref() == Some(&self.key_text)
    }
}
