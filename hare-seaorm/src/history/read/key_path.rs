//! Follows a row through the primary keys that it has had.
//!
//! An event is stored under the primary key that its row had after the change. A row whose key was
//! changed therefore has events under both keys, and no event under the old key records the move.
//! The path to the row's oldest change must be traced backwards.
//!
//! Under an old key, the changes of other rows that had that key earlier or later are omitted.
//! Under the requested key, the changes of earlier rows are kept, such as those of a row that was
//! deleted and inserted again. Tested in `tests/history/read.rs` and `tests/history/paging.rs`.

use std::collections::HashMap;

use sea_orm::prelude::DateTimeUtc;

use crate::capture::{AnyEntity, Key, Operation, history_key};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::image::parse_object;
use crate::history::change::keys::{key_from_image, key_from_pk, key_text, key_text_from_pk};
use crate::history::scanner::Scanner;
use crate::history::source::{
    check_readable, check_stored, history_table, read_error, table_names,
};
use crate::store::history::{self as store, Direction, EventFilter, EventSearch, ReadMode};

/// Returns the changes of the row that has this key or had it last, oldest first.
pub(super) async fn load_row_changes(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::new();
    let collect = |change| changes.push(change);
    KeyPath::walk(conn, entity, key, Fetch::WholeKey, collect).await?;
    changes.reverse();
    Ok(changes)
}

/// How a walk reads the events under a primary key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fetch {
    /// With one statement per key. In an outbox without an index, each one scans the table.
    WholeKey,
    /// A few at a time, in bounded memory.
    Bounded,
}

/// The unread part of a row's history.
#[derive(Clone)]
pub(super) struct KeyPath {
    entity: &'static AnyEntity,
    /// The key by which the history was requested.
    pub(super) key: Key,
    /// The unread changes of the row's primary key, newest first.
    key_changes: Vec<KeyChange>,
    /// The sequence after which the unread part starts.
    pub(super) after: i64,
}

/// An event that moved the row away from `old_key`.
#[derive(Clone)]
pub(super) struct KeyChange {
    pub(super) old_key: Key,
    pub(super) sequence: i64,
    written_at: DateTimeUtc,
}

impl KeyChange {
    /// Returns `None` if `change` kept the primary key, or does not show the old one.
    pub(super) fn of(entity: &'static AnyEntity, change: &Change) -> Option<Self> {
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
        let mut has_changes = false;
        let path = Self::walk(conn, entity, key, Fetch::Bounded, |_| has_changes = true).await?;
        Ok(has_changes.then_some(path))
    }

    /// Passes the changes of the row that has `key` or had it last to `visit`, newest first.
    /// Returns the row's whole path.
    async fn walk(
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        key: &Key,
        fetch: Fetch,
        mut visit: impl FnMut(Change),
    ) -> Result<Self, Error> {
        let mut path = Self::new(entity, key.clone());
        // The changes that `Fetch::WholeKey` loaded but did not visit, by key text. The walk can
        // return to a key, for example if the row's key went from 1 to 2 and back to 1.
        let mut unvisited: HashMap<String, Vec<Change>> = HashMap::new();
        path.after = loop {
            let mut scan = match fetch {
                Fetch::Bounded => path.scan_oldest_key(conn, Direction::NewestFirst, usize::MAX)?,
                Fetch::WholeKey => path.load_oldest_key(conn, &mut unvisited).await?,
            };
            let key_change = match scan.walk_back(&mut visit).await? {
                Start::KeyChange(key_change) => key_change,
                Start::After(sequence) => break sequence,
            };
            path.key_changes.push(key_change);
            if fetch == Fetch::WholeKey {
                unvisited.insert(scan.key_text, scan.fetched);
            }
        };
        Ok(path)
    }

    /// Returns the path that had this [`after`](Self::after) and these
    /// [`key_change_sequences`](Self::key_change_sequences).
    ///
    /// It reads the old keys from the events again. If a cursor held the keys, a client could alter
    /// it to read any row's history.
    ///
    /// # Errors
    /// Fails if one of the key changes is no longer stored with its old key.
    pub(super) async fn resume(
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        key: Key,
        after: i64,
        key_changes: &[i64],
    ) -> Result<Self, Error> {
        let mut path = Self::new(entity, key);
        for &sequence in key_changes {
            path.after = sequence.saturating_sub(1);
            let mut scan = path.scan_oldest_key(conn, Direction::OldestFirst, 1)?;
            let change = scan.next_change().await?;
            let change = change.filter(|change| change.location.sequence == sequence);
            let Some(key_change) = change.and_then(|change| KeyChange::of(entity, &change)) else {
                return Err(Error::cannot(
                    format!("continue the history of a row of `{}`", entity.label),
                    "an event that changed its primary key was deleted or erased after the \
                     previous page; start again without a cursor",
                ));
            };
            path.key_changes.push(key_change);
        }
        path.after = after;
        Ok(path)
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

    /// Continues the path under its next key. Returns false if the row has no further key.
    pub(super) fn leave_oldest_key(&mut self) -> bool {
        let Some(key_change) = self.key_changes.pop() else {
            return false;
        };
        // The key change itself is the row's first event under the next key.
        self.after = key_change.sequence - 1;
        true
    }

    /// Returns the oldest key of the path, and the change that moved the row away from it.
    fn oldest_key(&self) -> (&Key, Option<&KeyChange>) {
        let moved_by = self.key_changes.last();
        (moved_by.map_or(&self.key, |it| &it.old_key), moved_by)
    }

    /// Starts a scan of the unread changes under the oldest key of the path. See [`Scanner::new`]
    /// for `expected`.
    pub(super) fn scan_oldest_key<'c>(
        &self,
        conn: Conn<'c>,
        direction: Direction,
        expected: usize,
    ) -> Result<KeyScan<'c>, Error> {
        let (key, moved_by) = self.oldest_key();
        let search = EventSearch {
            filter: EventFilter::Keys(ordering_keys(self.entity, key)?),
            after: self.after,
            before: moved_by.map_or(i64::MAX, |moved_by| moved_by.sequence),
            direction,
        };
        let scanner = Scanner::new(conn, history_table(self.entity), search, expected);
        KeyScan::new(self.entity, key, moved_by, Some(scanner))
    }

    /// Returns a scan that holds all changes under the oldest key of the path, newest first. It
    /// takes them from `unvisited` if that has the key.
    async fn load_oldest_key<'c>(
        &self,
        conn: Conn<'c>,
        unvisited: &mut HashMap<String, Vec<Change>>,
    ) -> Result<KeyScan<'c>, Error> {
        let (key, moved_by) = self.oldest_key();
        let mut scan = KeyScan::new(self.entity, key, moved_by, None)?;
        if let Some(changes) = unvisited.remove(&scan.key_text) {
            scan.fetched = changes;
            return Ok(scan);
        }
        let outbox = history_table(self.entity);
        check_readable(conn, outbox)?;
        let keys = ordering_keys(self.entity, key)?;
        let names = table_names(conn, outbox);
        let events = store::events_of_keys(conn, &names, &keys, 0, ReadMode::Snapshot).await;
        for event in events.map_err(read_error)? {
            scan.fetched.extend(Change::from_stored(outbox, event));
        }
        Ok(scan)
    }
}

/// Where a row's changes under one primary key start.
pub(super) enum Start {
    /// At this change, by which the row took the key.
    KeyChange(KeyChange),
    /// After this sequence. The row has no known earlier key.
    After(i64),
}

/// Reads an entity's changes under one primary key.
pub(super) struct KeyScan<'c> {
    /// `None` if `fetched` has all of the changes.
    scanner: Option<Scanner<'c>>,
    /// The fetched changes that are not returned yet, with the next one at the end.
    pub(super) fetched: Vec<Change>,
    entity: &'static AnyEntity,
    key_text: String,
    /// The change that moved the row away from the key, if this is an old key.
    moved_by: Option<KeyChange>,
}

impl<'c> KeyScan<'c> {
    pub(super) fn new(
        entity: &'static AnyEntity,
        key: &Key,
        moved_by: Option<&KeyChange>,
        scanner: Option<Scanner<'c>>,
    ) -> Result<Self, Error> {
        Ok(Self {
            scanner,
            fetched: Vec::new(),
            entity,
            key_text: key_text(entity, key.clone())?,
            moved_by: moved_by.cloned(),
        })
    }

    /// Passes the row's changes under the key to `visit`. The scan must run newest first.
    pub(super) async fn walk_back(
        &mut self,
        mut visit: impl FnMut(Change),
    ) -> Result<Start, Error> {
        let is_old_key = self.moved_by.is_some();
        while let Some(change) = self.next_change().await? {
            let sequence = change.location.sequence;
            // The row still existed when it left an old key, so a delete under that key belongs to
            // an earlier row.
            if is_old_key && change.operation == Operation::Delete {
                return Ok(Start::After(sequence));
            }
            let key_change = KeyChange::of(self.entity, &change);
            let creates_row = change.creates_row();
            visit(change);
            if let Some(key_change) = key_change {
                return Ok(Start::KeyChange(key_change));
            }
            if is_old_key && creates_row {
                return Ok(Start::After(sequence - 1));
            }
        }
        Ok(Start::After(0))
    }

    pub(super) async fn next_change(&mut self) -> Result<Option<Change>, Error> {
        loop {
            while let Some(change) = self.fetched.pop() {
                if self.includes(&change) {
                    return Ok(Some(change));
                }
            }
            let Some(scanner) = &mut self.scanner else {
                return Ok(None);
            };
            let Some(changes) = scanner.next_changes().await.map_err(read_error)? else {
                return Ok(None);
            };
            self.fetched.extend(changes.into_iter().rev());
        }
    }

    /// Returns false for a change of another row or entity, which can have the same ordering key.
    fn includes(&self, change: &Change) -> bool {
        // The changes of one statement share their `written_at`. A statement writes each row only
        // once, so its change under an old key belongs to another row that took over the key.
        let precedes_move = self.moved_by.as_ref().is_none_or(|moved_by| {
            change.location.sequence < moved_by.sequence
                && change.location.written_at != moved_by.written_at
        });
        precedes_move
            && change.model == self.entity.label
            && key_text_from_pk(self.entity, &change.pk).as_ref() == Some(&self.key_text)
    }
}

/// Returns the row's old primary key if `change` changed it. Returns `None` if the key stayed the
/// same, or if the event does not show the old key.
pub(super) fn previous_key(entity: &'static AnyEntity, change: &Change) -> Option<Key> {
    let old_key = key_from_image(entity, &parse_object(change.before.as_ref()))
        .or_else(|| key_from_pk(entity, change.previous_pk.as_ref()?))?;
    let new_key = key_from_pk(entity, &change.pk)?;
    let has_changed = key_text(entity, old_key.clone()).ok() != key_text(entity, new_key).ok();
    has_changed.then_some(old_key)
}

/// Returns the ordering keys of a row's events: one for each label that its entity has had. Fails
/// if the entity's events cannot be looked up by row.
fn ordering_keys(entity: &'static AnyEntity, key: &Key) -> Result<Vec<String>, Error> {
    let cannot_load = |reason: &str| {
        let reason = format!(
            "{reason}; add `history` to its capture options, or use `history::with_header` to \
             find changes by user or request"
        );
        let action = format!("load the history of a row of `{}`", entity.label);
        Error::cannot(action, reason)
    };
    check_stored(entity)?;
    if entity.ordering_key_with.is_some() && entity.history.is_none() {
        return Err(cannot_load(
            "the entity uses `ordering_key_with`, so the events of one row can have different \
             ordering keys",
        ));
    }
    if entity.template_needs_row() && entity.history.is_none() {
        return Err(cannot_load(
            "the entity's `ordering_key` has a column outside the primary key, so only \
             `history::with_key` finds a row's events, by a scan",
        ));
    }
    let ordering_key = |label: &String| {
        history_key(entity, label, key.clone())?.ok_or_else(|| {
            cannot_load("the entity is `unordered`, so its events have no ordering key")
        })
    };
    entity.labels().map(ordering_key).collect()
}
