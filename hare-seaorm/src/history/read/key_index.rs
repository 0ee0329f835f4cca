//! Finds the changes of primary keys through the index of `hare_history`.
//!
//! The index has a change under the key that its row had afterwards, in one spelling. A key is
//! therefore answered here only if its changes show each of its rows from the insert until the
//! delete or until now, and if the table has no other spelling of it. Tested in
//! `tests/history/many_keys.rs`.

use std::collections::{HashMap, HashSet};

use itertools::{Itertools, iproduct, izip};
use sea_orm::sea_query::{Expr, Query, UnionType};
use sea_orm::{ConnectionTrait, Value};

use super::key_path::KeyChange;
use crate::capture::event::routing::ROW_KEY;
use crate::capture::{AnyEntity, Key, Operation, TableName, history_key, read_by_keys};
use crate::connection::{Conn, Kind};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{is_respelling, key_text, key_text_from_pk};
use crate::history::entity::Entity;
use crate::history::source::{check_readable, read_error, table_names};
use crate::store::history::{self as store, ReadMode};

/// Removes the keys that the index answers completely from `keys`, which maps each key's text to
/// the key. Returns their changes.
pub(super) async fn take_indexed(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    table: &TableName,
    keys: &mut HashMap<String, Key>,
) -> Result<Vec<Change>, Error> {
    let has_row_keys = entity.history.is_some()
        || (entity.ordering_key_with.is_none() && entity.ordering_key.as_deref() == Some(&ROW_KEY));
    if *table != TableName::of::<Entity>() || !has_row_keys || conn.is_mock() {
        return Ok(Vec::new());
    }
    let mut ordering_keys = Vec::new();
    for (key, label) in iproduct!(keys.values(), entity.labels().collect_vec()) {
        ordering_keys.extend(history_key(entity, label, key.clone())?);
    }
    let names = table_names(conn, table);
    let events = store::events_of_keys(conn, &names, &ordering_keys, 0, ReadMode::Snapshot).await;
    let mut by_key = (events.map_err(read_error)?.into_iter())
        .sorted_by_key(|event| event.sequence)
        .filter_map(|event| Change::from_stored(table, event))
        .filter(|change| change.model == entity.label)
        .filter_map(|change| Some((key_text_from_pk(entity, &change.pk)?, change)))
        .into_group_map();
    let is_delete = |change: &Change| change.operation == Operation::Delete;
    by_key.retain(|text, changes| {
        let mut pairs = changes.iter().tuple_windows();
        keys.contains_key(text)
            && changes[0].creates_row()
            && pairs.all(|(previous, next)| is_delete(previous) == next.creates_row())
            && changes.iter().all(|it| KeyChange::of(entity, it).is_none())
    });
    let is_closed = |changes: &[Change]| changes.last().is_some_and(is_delete);
    let open = by_key.iter().filter(|(_, changes)| !is_closed(changes));
    let open = open.map(|(text, _)| keys[text].clone()).collect_vec();
    let Some(sample) = by_key.keys().next().map(|text| &keys[text]) else {
        return Ok(Vec::new());
    };
    // The role may be unable to read the table, and that error would abort a transaction. The scan
    // reports any other error.
    let existing = match conn.kind() {
        Kind::Pool(_) => existing_keys(conn, entity, sample, &open)
            .await
            .ok()
            .flatten(),
        _ => (!sample.iter().any(|it| matches!(it, Value::String(_)))).then(HashSet::new),
    };
    let Some(existing) = existing else {
        return Ok(Vec::new());
    };
    by_key.retain(|text, changes| existing.contains(text) || is_closed(changes));
    keys.retain(|text, _| !by_key.contains_key(text));
    Ok(by_key.into_values().flatten().collect())
}

/// Returns the texts of those of `keys` that have a row. Returns `None` if the table may treat
/// another spelling of `sample` as equal.
async fn existing_keys(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    sample: &Key,
    keys: &[Key],
) -> Result<Option<HashSet<String>>, Error> {
    check_readable(conn, &entity.table)?;
    for (index, column) in entity.key().enumerate() {
        let with_text = |text: &str| {
            let value = |(at, value): (_, &Value)| {
                if at == index {
                    text.into()
                } else {
                    value.clone()
                }
            };
            Key::from_iter(sample.iter().enumerate().map(value))
        };
        for other in ["A", "a "] {
            if matches!(sample[index], Value::String(_))
                && (column.has_cast
                    || is_same_key(conn, entity, &with_text("a"), &with_text(other)).await?)
            {
                return Ok(None);
            }
        }
    }
    let rows = read_by_keys(conn, entity, keys, false, None).await;
    let keys = rows.map_err(read_error)?.into_keys();
    keys.map(|key| key_text(entity, key))
        .try_collect()
        .map(Some)
}

/// Returns true if the entity's table treats `other` as equal to `key`.
pub(super) async fn is_same_key(
    conn: Conn<'_>,
    entity: &AnyEntity,
    key: &Key,
    other: &Key,
) -> Result<bool, Error> {
    // The first branch of the union returns no rows. It only supplies the columns' collations.
    let [mut union, mut first, mut second] = [(); 3].map(|()| Query::select());
    for (column, a, b) in izip!(entity.key(), key.iter(), other.iter()) {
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
        .from(entity.table_ref.clone())
        .and_where(Expr::cust("1 = 0"))
        .union(UnionType::Distinct, first)
        .union(UnionType::Distinct, second);
    Ok(conn.query_all(&union).await.map_err(read_error)?.len() == 1)
}
