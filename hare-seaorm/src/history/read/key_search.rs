//! Finds the changes of a primary key by their payloads, whatever their ordering keys are.
//!
//! The database discards most events by a text search, and the remaining ones are compared here.
//! Tested in `tests/history/erasure.rs`.

use std::collections::{HashMap, HashSet};

use futures_util::FutureExt;
use itertools::{Itertools, izip};
use sea_orm::sea_query::{Expr, IntoValueTuple, OptionEnum, Query, UnionType};
use sea_orm::{ConnectionTrait, PrimaryKeyTrait, Value};

use super::key_path::{KeyChange, KeyScan, previous_key};
use super::load::{check_undeclared_rename, keep_times_monotonic_per_row};
use super::timeline::RowState;
use crate::capture::{AnyEntity, CapturedEntity, Key, TableName};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{is_respelling, key_from_pk, key_text};
use crate::history::change::order::sort_changes;
use crate::history::renames::oldest_events;
use crate::history::scanner::Scanner;
use crate::history::source::{check_readable, check_source, check_stored, read_error};
use crate::history::warnings::warn_incomplete;
use crate::store::history::{Direction, EventFilter, EventSearch};

const UNKNOWN_FORMER_KEY: &str = "an update set the primary key, and its event does not \
    show the former key; if the key changed, also pass the former one to `history::with_key`";

/// The maximum number of a key's words that the database searches for.
const MAX_WORDS: usize = 8;

/// Returns all stored changes that involve a primary key, oldest first. Use it to find the changes
/// to [`erase`](crate::history::erase).
///
/// Unlike [`of_id`](crate::history::of_id), it also finds:
///
/// - Events with any ordering key, such as one from a former template or from `ordering_key_with`.
/// - Events in the outbox that have no copy in `hare_history`.
/// - Spellings of the key that differ in case or trailing spaces, if the table ignores those.
/// - The changes of **every row that has had the key**, from its insert until it gave up the key.
///   If your keys are reused, select the changes of the right row from the result.
///
/// It scans the entity's outbox and its `hare_history`, once for the key and once for each earlier
/// key of those rows. The result is unbounded.
///
/// If the event of a key change is erased, or has neither `before` nor `hare_previous_pk`, the call
/// cannot find the earlier key and logs `hare.history_incomplete`. Search for that key too. A
/// spelling with other accents is never found.
///
/// # Errors
///
/// - [`Error::Unsupported`] if the entity has a `sink`, if several tenants share the outbox, or if
///   the entity seems to have been renamed without `renamed_from`.
/// - [`Error::Database`] or [`Error::Retryable`] if a query fails.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_key<E: CapturedEntity>(
    id: impl Into<<E::PrimaryKey as PrimaryKeyTrait>::ValueType>,
    db: &impl ConnectionTrait,
) -> Result<Vec<Change>, Error> {
    let key = id.into().into_value_tuple().into_iter().collect();
    load(Conn::new(db), E::captured(), key).boxed().await
}

async fn load(conn: Conn<'_>, entity: &'static AnyEntity, key: Key) -> Result<Vec<Change>, Error> {
    check_stored(entity)?;
    let mut changes = Vec::new();
    for outbox in entity.outboxes().collect_vec() {
        let table = &outbox.table;
        check_readable(conn, table)?;
        check_source(conn, entity, table).await?;
        let search = KeySearch {
            conn,
            entity,
            table,
        };
        changes.extend(search.run(&key).await?);
    }
    let mut changes = sort_changes(conn, changes).await.map_err(read_error)?;
    keep_times_monotonic_per_row(&mut changes);
    if !changes.first().is_some_and(Change::creates_row) {
        let earliest = changes.first().map_or(RowState::Unknown, RowState::before);
        let sample = oldest_events(conn, entity).await?;
        check_undeclared_rename(conn, entity, &key, earliest, &sample).await?;
    }
    Ok(changes)
}

/// A search for the changes of one entity in one table.
struct KeySearch<'c> {
    conn: Conn<'c>,
    entity: &'static AnyEntity,
    table: &'static TableName,
}

impl<'c> KeySearch<'c> {
    /// Returns the changes in any order.
    async fn run(&self, key: &Key) -> Result<Vec<Change>, Error> {
        let mut unvisited = self.changes_of(key).await?;
        let mut visited = HashSet::new();
        let mut changes = Vec::new();
        while let Some(change) = unvisited.pop() {
            if !visited.insert(change.event_id) {
                continue;
            }
            if let Some(key_change) = KeyChange::of(self.entity, &change) {
                let old_key = &key_change.old_key;
                let scanner = self.scan(old_key, key_change.sequence);
                let mut scan =
                    KeyScan::new(self.entity, old_key, Some(&key_change), Some(scanner))?;
                scan.walk_back(|earlier| unvisited.push(earlier)).await?;
            } else if change.before.is_none() && self.sets_key(&change) {
                warn_incomplete(self.entity, UNKNOWN_FORMER_KEY);
            }
            changes.push(change);
        }
        Ok(changes)
    }

    fn sets_key(&self, change: &Change) -> bool {
        let mut fields = change.changed.iter().flatten();
        fields.any(|field| self.entity.key().any(|column| column.field == field))
    }

    /// Returns the changes whose row had `key` before or after the change.
    async fn changes_of(&self, key: &Key) -> Result<Vec<Change>, Error> {
        let mut spellings = HashMap::from([(key_text(self.entity, key.clone())?, true)]);
        let mut changes = Vec::new();
        let mut scanner = self.scan(key, i64::MAX);
        while let Some(found) = scanner.next_changes().await.map_err(read_error)? {
            for change in found {
                if change.model != self.entity.label {
                    continue;
                }
                let keys = [
                    key_from_pk(self.entity, &change.pk),
                    previous_key(self.entity, &change),
                ];
                let mut has_key = false;
                for other in keys.into_iter().flatten() {
                    has_key |= self.is_same_key(key, &other, &mut spellings).await?;
                }
                changes.extend(has_key.then_some(change));
            }
        }
        Ok(changes)
    }

    /// Starts a scan of the events below the sequence `before` that may mention `key`.
    fn scan(&self, key: &Key, before: i64) -> Scanner<'c> {
        let mut search = EventSearch::all(text_filter(self.entity, key), Direction::NewestFirst);
        search.before = before;
        Scanner::new(self.conn, self.table, search, usize::MAX)
    }

    /// Returns true if the entity's table treats `other` as equal to `key`. `spellings` caches the
    /// database's answers by key text.
    async fn is_same_key(
        &self,
        key: &Key,
        other: &Key,
        spellings: &mut HashMap<String, bool>,
    ) -> Result<bool, Error> {
        let text = key_text(self.entity, other.clone())?;
        if let Some(&is_same) = spellings.get(&text) {
            return Ok(is_same);
        }
        // The first branch of the union returns no rows. It only supplies the columns' collations.
        let [mut union, mut first, mut second] = [(); 3].map(|()| Query::select());
        for (column, a, b) in izip!(self.entity.key(), key.iter(), other.iter()) {
            if is_respelling(a, b) {
                union.expr(column.expr());
                first.expr(column.value_expr(a.clone()));
                second.expr(column.value_expr(b.clone()));
            } else if a != b {
                return Ok(false);
            }
        }
        if key == other {
            return Ok(true);
        }
        union
            .from(self.entity.table_ref.clone())
            .and_where(Expr::cust("1 = 0"))
            .union(UnionType::Distinct, first)
            .union(UnionType::Distinct, second);
        let rows = self.conn.query_all(&union).await.map_err(read_error)?;
        spellings.insert(text, rows.len() == 1);
        Ok(rows.len() == 1)
    }
}

/// Returns a filter for the entity's events that may mention `key`. It scans the table.
pub(super) fn text_filter(entity: &AnyEntity, key: &Key) -> EventFilter {
    EventFilter::Text {
        labels: entity.labels().cloned().collect(),
        words: key.iter().flat_map(words).take(MAX_WORDS).collect(),
    }
}

/// Returns lower-case ASCII words that the JSON of `value` contains, however it is escaped. The
/// result is empty for types whose text can vary.
fn words(value: &Value) -> Vec<String> {
    let text = match value {
        Value::String(Some(text)) => text.clone(),
        Value::Enum(OptionEnum::Some(variant)) => variant.value.to_string(),
        Value::Uuid(Some(id)) => id.to_string(),
        Value::Int(Some(number)) => number.to_string(),
        Value::BigInt(Some(number)) => number.to_string(),
        Value::Unsigned(Some(number)) => number.to_string(),
        Value::BigUnsigned(Some(number)) => number.to_string(),
        _ => return Vec::new(),
    };
    text.split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_ascii_lowercase)
        .collect()
}
