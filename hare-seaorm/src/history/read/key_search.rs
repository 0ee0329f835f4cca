//! Finds the changes of primary keys by their payloads, whatever their ordering keys are.
//!
//! The database discards most events in one scan, and the remaining ones are compared here. Tested
//! in `tests/history/erasure.rs` and `tests/history/many_keys.rs`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::sea_query::{IntoValueTuple, OptionEnum};
use sea_orm::{ConnectionTrait, PrimaryKeyTrait, Value};

use super::key_index::{is_same_key, take_indexed};
use super::key_path::{KeyChange, KeyScan, previous_key};
use super::load::{check_undeclared_rename, keep_times_monotonic_per_row};
use super::timeline::RowState;
use crate::capture::{AnyEntity, CapturedEntity, Key, TableName};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{key_from_pk, key_text, key_text_from_pk};
use crate::history::change::order::sort_changes;
use crate::history::renames::oldest_events;
use crate::history::scanner::Scanner;
use crate::history::source::{check_readable, check_source, check_stored, read_error, table_names};
use crate::history::warnings::warn_incomplete;
use crate::json::write_value;
use crate::store::history::{Direction, EventFilter, EventSearch, KeysSearch};
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;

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
/// It scans the entity's outbox, so pass several keys to [`with_keys`] instead. It also scans
/// `hare_history`, unless that table's index has the key's rows from their inserts on, and the key
/// has only one spelling. Earlier keys of the rows take further scans. The result is unbounded.
///
/// If the event of a key change is erased, or has neither `before` nor `hare_previous_pk`, the call
/// cannot find the earlier key and logs `hare.history_incomplete`. Search for that key too. A
/// spelling with other accents is never found. A row that gave up the key in its first stored
/// change may be found only by its new key.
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
    with_keys::<E>([id], db).await
}

/// Like [`with_key`], for any number of keys, at about the cost of one.
///
/// ```
/// # use hare_seaorm::{Error, capture::CapturedEntity, history};
/// # use sea_orm::{DatabaseConnection, PrimaryKeyTrait};
/// # async fn erase<Loan>(db: DatabaseConnection) -> Result<(), Error>
/// # where Loan: CapturedEntity<PrimaryKey: PrimaryKeyTrait<ValueType = i32>> {
/// let changes = history::with_keys::<Loan>([7, 12, 40], &db).await?;
/// history::erase(&changes, &db).await?;
/// # Ok(())
/// # }
/// ```
///
/// The scan returns all of the entity's events to this process, which is slower, in these cases:
///
/// - There are more than 4,096 keys.
/// - More than 16 keys have text that is not ASCII, or that has a quote or a backslash.
/// - No column of the key is an integer, a UUID, a string or an enum.
///
/// # Errors
///
/// Returns the same errors as [`with_key`].
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_keys<E: CapturedEntity>(
    ids: impl IntoIterator<Item: Into<<E::PrimaryKey as PrimaryKeyTrait>::ValueType>>,
    db: &impl ConnectionTrait,
) -> Result<Vec<Change>, Error> {
    let mut keys = Vec::new();
    for id in ids {
        keys.push(id.into().into_value_tuple().into_iter().collect());
    }
    load(Conn::new(db), E::captured(), keys).boxed().await
}

async fn load(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: Vec<Key>,
) -> Result<Vec<Change>, Error> {
    check_stored(entity)?;
    let keys = by_text(entity, keys)?;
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
        changes.extend(search.run(keys.clone()).await?);
    }
    let mut changes = sort_changes(conn, changes).await.map_err(read_error)?;
    keep_times_monotonic_per_row(&mut changes);
    let is_backfilled =
        |it: &&Change| it.is_snapshot && it.headers.as_str().contains(BACKFILL_HEADER);
    let backfilled: Arc<[Change]> = changes.iter().filter(is_backfilled).cloned().collect();
    let mut first_by_key = HashMap::new();
    for change in &mut changes {
        change.location.backfilled = Some(Arc::clone(&backfilled));
        let text = key_text_from_pk(entity, &change.pk).unwrap_or_default();
        first_by_key.entry(text).or_insert(&*change);
    }
    let mut without_insert = Vec::new();
    for (text, key) in keys {
        let first = first_by_key.get(&text).copied();
        if !first.is_some_and(Change::creates_row) {
            without_insert.push((key, first.map_or(RowState::Unknown, RowState::before)));
        }
    }
    if !without_insert.is_empty() {
        let sample = oldest_events(conn, entity).await?;
        check_undeclared_rename(conn, entity, &without_insert, &sample).await?;
    }
    Ok(changes)
}

fn by_text(entity: &'static AnyEntity, keys: Vec<Key>) -> Result<HashMap<String, Key>, Error> {
    let entry = |key: Key| Ok((key_text(entity, key.clone())?, key));
    keys.into_iter().map(entry).collect()
}

/// A search for the changes of one entity in one table.
struct KeySearch<'c> {
    conn: Conn<'c>,
    entity: &'static AnyEntity,
    table: &'static TableName,
}

impl KeySearch<'_> {
    /// Returns the changes in any order.
    async fn run(&self, mut keys: HashMap<String, Key>) -> Result<Vec<Change>, Error> {
        let entity = self.entity;
        let mut unvisited = take_indexed(self.conn, entity, self.table, &mut keys).await?;
        unvisited.extend(self.changes_of(&keys).await?);
        let mut visited = HashSet::new();
        let mut changes = Vec::new();
        // Each round follows all key changes back by one key, with one scan.
        while !unvisited.is_empty() {
            let mut key_changes = Vec::new();
            for change in unvisited.drain(..).filter(|it| visited.insert(it.event_id)) {
                if let Some(key_change) = KeyChange::of(entity, &change) {
                    key_changes.push(key_change);
                } else if change.before.is_none() && self.sets_key(&change) {
                    warn_incomplete(entity, UNKNOWN_FORMER_KEY);
                }
                changes.push(change);
            }
            let old_keys = key_changes.iter().map(|it| it.old_key.clone());
            let old_keys = by_text(entity, old_keys.collect())?;
            let earlier = (self.changes_of(&old_keys).await?.into_iter())
                .into_group_map_by(|change| key_text_from_pk(entity, &change.pk));
            for key_change in &key_changes {
                let text = Some(key_text(entity, key_change.old_key.clone())?);
                let mut scan = KeyScan::new(entity, &key_change.old_key, Some(key_change), None)?;
                scan.fetched = earlier.get(&text).cloned().unwrap_or_default();
                scan.walk_back(|change| unvisited.push(change)).await?;
            }
        }
        Ok(changes)
    }

    fn sets_key(&self, change: &Change) -> bool {
        let mut fields = change.changed.iter().flatten();
        fields.any(|field| self.entity.key().any(|column| column.field == field))
    }

    /// Returns the changes whose row had one of `keys` before or after the change, oldest first.
    async fn changes_of(&self, keys: &HashMap<String, Key>) -> Result<Vec<Change>, Error> {
        let (conn, entity) = (self.conn, self.entity);
        let mut changes = Vec::new();
        if keys.is_empty() {
            return Ok(changes);
        }
        let fold = |text: &str| text.replace(' ', "").to_lowercase();
        let similar = keys.iter().map(|(text, key)| (fold(text), key));
        let similar = similar.into_group_map();
        // Whether the table treats a key's text as one of `keys`.
        let mut is_wanted: HashMap<_, _> = keys.keys().map(|text| (text.clone(), true)).collect();
        let filter = keys_search(entity, keys).filter(&table_names(conn, self.table));
        let search = EventSearch::all(filter, Direction::OldestFirst);
        let mut scanner = Scanner::new(conn, self.table, search, usize::MAX);
        while let Some(found) = scanner.next_changes().await.map_err(read_error)? {
            for change in found.into_iter().filter(|it| it.model == entity.label) {
                let mut has_key = false;
                let new_key = key_from_pk(entity, &change.pk);
                for other in new_key.into_iter().chain(previous_key(entity, &change)) {
                    let text = key_text(entity, other.clone())?;
                    if !is_wanted.contains_key(&text)
                        && let Some(similar) = similar.get(&fold(&text))
                    {
                        let mut is_same = false;
                        for key in similar {
                            is_same |= is_same_key(conn, entity, key, &other).await?;
                        }
                        is_wanted.insert(text.clone(), is_same);
                    }
                    has_key |= is_wanted.get(&text) == Some(&true);
                }
                changes.extend(has_key.then_some(change));
            }
        }
        Ok(changes)
    }
}

/// Returns a search by the column in which `keys` have the most tokens.
fn keys_search(entity: &AnyEntity, keys: &HashMap<String, Key>) -> KeysSearch {
    let token = |key: &Key, index: usize| {
        let mut json = String::new();
        stable_text(&key[index]).and(write_value(&mut json, &key[index]).ok())?;
        KeysSearch::token(&json)
    };
    let tokens = |index| Vec::from_iter(keys.values().filter_map(|key| token(key, index)).unique());
    let is_composite = entity.key().len() > 1;
    let columns = entity.key().enumerate();
    let column = columns
        .filter(|(_, column)| !is_composite || column.former_fields.is_empty())
        .max_by_key(|(index, _)| tokens(*index).len());
    let index = column.map(|(index, _)| index);
    let without_token = keys
        .values()
        .filter(|key| index.and_then(|it| token(key, it)).is_none());
    let fields = entity
        .key()
        .flat_map(|it| it.former_fields.iter().chain([&it.field]));
    KeysSearch {
        labels: entity.labels().cloned().collect(),
        field: column.filter(|_| is_composite).map(|(_, it)| it.field),
        tokens: index.map(tokens).unwrap_or_default(),
        words: without_token.map(words).collect(),
        key_fields: fields.copied().collect(),
    }
}

/// Returns a filter for the entity's events that may mention `key`. It scans the table.
pub(super) fn text_filter(entity: &AnyEntity, key: &Key) -> EventFilter {
    EventFilter::Text {
        labels: entity.labels().cloned().collect(),
        words: words(key),
    }
}

/// Returns lower-case ASCII words that the JSON of `key` contains, however it is escaped.
fn words(key: &Key) -> Vec<String> {
    let text = key.iter().filter_map(stable_text).join(" ");
    text.split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_ascii_lowercase)
        .take(MAX_WORDS)
        .collect()
}

/// Returns the text of `value`, or `None` for a type whose text can vary.
fn stable_text(value: &Value) -> Option<String> {
    Some(match value {
        Value::String(Some(text)) => text.clone(),
        Value::Enum(OptionEnum::Some(variant)) => variant.value.to_string(),
        Value::Uuid(Some(id)) => id.to_string(),
        Value::SmallInt(Some(number)) => number.to_string(),
        Value::Int(Some(number)) => number.to_string(),
        Value::BigInt(Some(number)) => number.to_string(),
        Value::Unsigned(Some(number)) => number.to_string(),
        Value::BigUnsigned(Some(number)) => number.to_string(),
        _ => return None,
    })
}
