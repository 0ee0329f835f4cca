//! A batch of captured rows that a cascade reaches: read before the statement runs, and converted
//! to events afterwards.

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{Condition, DbBackend, DbErr, Value};

use super::changed_fields::differing_fields;
use super::visited::{Visit, VisitedRows};
use crate::capture::data::{AnyEntity, Column, Key, Row, RowChange, same_name, value_from_json};
use crate::capture::engine::emit::{EventBatch, build_events};
use crate::capture::engine::find::keys::{DistinctKeys, non_unique_key};
use crate::capture::engine::find::mysql::{query_preferring_index, select_all_rows};
use crate::capture::engine::find::{
    LockFor, RowOrKey, existing_keys, read_after_cascade, read_by_keys, select_for_update, shards,
};
use crate::capture::schema::citus::known_layout;
use crate::capture::schema::foreign_keys::{AssignedColumn, ParentChange};
use crate::connection::Conn;
use crate::error::Error;
use crate::json::write_value;

/// A PostgreSQL condition that holds if any table has an enabled `BEFORE DELETE` row trigger.
///
/// Such a trigger can keep a row although its parent is deleted. A MySQL trigger cannot, and on
/// SQLite the statement would fail. The mask 11 combines the `tgtype` bits `ROW` (1), `BEFORE` (2)
/// and `DELETE` (8)
/// (<https://github.com/postgres/postgres/blob/master/src/include/catalog/pg_trigger.h>).
const HAS_BEFORE_DELETE_TRIGGER: &str = "EXISTS (SELECT FROM pg_catalog.pg_trigger \
    WHERE tgtype & 11 = 11 AND tgenabled <> 'D' AND NOT tgisinternal)";

/// The alias under which [`HAS_BEFORE_DELETE_TRIGGER`] is selected with the columns of a row.
const TRIGGER_CHECK_ALIAS: &str = "hare_may_stay";

/// Locked rows of one entity that one foreign key will delete or update.
pub(super) struct ReachedBatch {
    pub(super) entity: &'static AnyEntity,
    /// The before images.
    pub(super) rows: Vec<Row>,
    /// What the foreign key does to the rows.
    change: ParentChange,
    /// The columns of all cascading foreign keys of the table. Several foreign keys can update the
    /// same row, and the row's single event has to list all of their changes.
    foreign_key_columns: Vec<String>,
    /// Whether rows may survive a delete, as when a trigger skips them. If so, they are looked up
    /// again after the statement.
    pub(super) may_survive: bool,
}

impl ReachedBatch {
    /// Locks and reads the rows that match `condition`, to which a foreign key will apply `change`.
    /// MySQL uses `index` for that.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if two of the rows have the same primary key.
    pub(super) async fn lock(
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        condition: &Condition,
        index: Option<&str>,
        lock_for: LockFor,
        change: &ParentChange,
        foreign_key_columns: Vec<String>,
    ) -> Result<Self, DbErr> {
        let backend = conn.backend();
        let can_be_skipped = backend == DbBackend::Postgres && *change == ParentChange::Delete;
        // Citus rejects the check for triggers, so assume that there is one.
        let checks_triggers = can_be_skipped && known_layout(conn, &entity.table).is_none();
        let mut results = Vec::new();
        for condition in shards::split(conn, &entity.table, condition.clone()).await? {
            let mut select = select_for_update(conn, entity, condition, lock_for, true).await?;
            select_all_rows(&mut select, backend);
            if checks_triggers {
                select.expr_as(Expr::cust(HAS_BEFORE_DELETE_TRIGGER), TRIGGER_CHECK_ALIAS);
            }
            results.extend(query_preferring_index(conn, &select, index).await?);
        }
        let may_survive = match results.first() {
            Some(result) if checks_triggers => result.try_get("", TRIGGER_CHECK_ALIAS)?,
            Some(_) => can_be_skipped,
            None => false,
        };
        let rows = results
            .iter()
            .map(|result| Row::read(entity, result))
            .collect::<Result<Vec<_>, _>>()?;
        if !rows.iter().map(Row::key).all_unique() {
            DistinctKeys::default().check(entity, &rows.iter().map(Row::key).collect_vec())?;
            return Err(non_unique_key(entity).into());
        }
        Ok(Self {
            entity,
            rows,
            change: change.clone(),
            foreign_key_columns,
            may_survive,
        })
    }

    /// Records the rows in `visited`, and removes from the batch the rows that were visited before.
    ///
    /// Returns the removed rows in which this batch assigns a column that no earlier visit
    /// assigned. The caller has to follow foreign keys from these rows again, because other rows
    /// may reference that column.
    pub(super) fn remove_visited(&mut self, visited: &mut VisitedRows) -> Result<Vec<Row>, Error> {
        let mut changed_again = Vec::new();
        for row in std::mem::take(&mut self.rows) {
            match visited.visit(&row, &self.foreign_key_columns, &self.change)? {
                Visit::First => self.rows.push(row),
                Visit::AssignsMoreColumns => changed_again.push(row),
                Visit::Duplicate => {}
            }
        }
        Ok(changed_again)
    }

    /// Builds the events of the rows, after the statement has run. There are none if the entity
    /// does not capture the operation. `is_from_delete` is true if the statement is a DELETE.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if a row whose primary key changed cannot be found again.
    pub(super) async fn into_events(
        self,
        conn: Conn<'_>,
        visited: &VisitedRows,
        is_from_delete: bool,
    ) -> Result<EventBatch, DbErr> {
        if !self.change.is_observed_by(self.entity, conn.backend()) {
            return Ok(build_events(self.entity, &[])?);
        }
        if self.change == ParentChange::Delete {
            self.into_delete_events(conn).await
        } else {
            self.into_update_events(conn, visited, is_from_delete).await
        }
    }

    /// Builds a delete event for each row that is gone.
    async fn into_delete_events(mut self, conn: Conn<'_>) -> Result<EventBatch, DbErr> {
        if self.may_survive {
            let keys: Vec<Key> = self.rows.iter().map(Row::key).collect();
            let survivors = existing_keys(conn, self.entity, &keys).await?;
            self.rows.retain(|row| !survivors.contains(&row.key()));
        }
        let changes: Vec<_> = self.rows.iter().map(RowChange::deleted).collect();
        Ok(build_events(self.entity, &changes)?)
    }

    /// Reads the after images, and builds an update event for each row that has changed.
    async fn into_update_events(
        self,
        conn: Conn<'_>,
        visited: &VisitedRows,
        is_from_delete: bool,
    ) -> Result<EventBatch, DbErr> {
        let entity = self.entity;
        // Several foreign keys can each change a part of a key.
        let new_key =
            |row: &Row| key_after_update(row, visited.assigned_columns(row), conn.backend());
        let new_keys: Vec<Key> = self.rows.iter().map(new_key).collect();
        let mut after_images = read_after_cascade(conn, entity, &new_keys, true).await?;

        // If a row is not found under its new key, look for it under its old key. A trigger may
        // have skipped its update. A row that is found under neither key is an error.
        let old_keys: Vec<Key> = self
            .rows
            .iter()
            .map(Row::key)
            .zip(&new_keys)
            .filter(|(old, new)| old != *new && !after_images.contains_key(*new))
            .map(|(old, _)| old)
            .collect();
        if !old_keys.is_empty() {
            let skipped = read_by_keys(conn, entity, &old_keys, true, None).await?;
            if skipped.len() < old_keys.len() {
                return Err(row_not_found_error(entity).into());
            }
            after_images.extend(skipped);
        }

        let mut changes = Vec::new();
        for (before, new_key) in self.rows.iter().zip(&new_keys) {
            let after = after_images
                .get(new_key)
                .or_else(|| after_images.get(&before.key()));
            match after {
                Some(after) => {
                    if let Some(mut update) = self.update_between(before, after, conn.backend()) {
                        update.set_old_key(before.key())?;
                        changes.push(update);
                    }
                }
                // The same statement has also deleted the row, so it gets a delete event instead.
                None if is_from_delete => {}
                None => return Err(row_not_found_error(entity).into()),
            }
        }
        Ok(build_events(entity, &changes)?)
    }

    /// Returns the update from `before` to `after`, or `None` if no foreign key column differs.
    fn update_between<'r>(
        &self,
        before: &'r Row,
        after: &'r RowOrKey,
        backend: DbBackend,
    ) -> Option<RowChange<'r>> {
        let mut update = after.updated(self.entity);
        let changed = differing_fields(before, update.after?, &self.foreign_key_columns, backend);
        if changed.is_empty() {
            return None;
        }
        update.changed = Some(changed);
        update.set_old_row(Some(before));
        Some(update)
    }
}

/// Returns the lock that `change` needs. Changing the primary key needs the same lock as a delete,
/// so that no other transaction can add a reference to the old key.
///
/// # Errors
/// Returns [`Error::Unsupported`] if `change` sets a primary key column to an unknown value.
pub(super) fn required_lock(
    entity: &AnyEntity,
    change: &ParentChange,
    backend: DbBackend,
) -> Result<LockFor, Error> {
    let mut lock_for = match change {
        ParentChange::Delete => LockFor::Delete,
        ParentChange::Update(_) => LockFor::Update,
    };
    for (name, value) in change.assigned() {
        if entity.key().any(|part| same_name(part.name, name, backend)) {
            if value.is_none() {
                return Err(unknown_key_error(entity, name));
            }
            lock_for = LockFor::Delete;
        }
    }
    Ok(lock_for)
}

/// Returns the primary key that `row` has once the `assigned` columns are updated.
fn key_after_update(row: &Row, assigned: &[AssignedColumn], backend: DbBackend) -> Key {
    let mut key = row.key();
    for (index, column) in row.entity.key().enumerate() {
        let assignment = assigned
            .iter()
            .find(|(name, _)| same_name(column.name, name, backend));
        if let Some((_, Some(value))) = assignment {
            key.set(index, &convert_to_column_type(column, value));
        }
    }
    key
}

/// Converts a value that was assigned to a parent's column to the type of the child's `column`.
/// Returns the value unchanged if that type cannot hold it.
///
/// For example, an `i64` column can reference an `i32` column. `Value::Int(7)` does not equal
/// `Value::BigInt(7)`, so a child's key that held the parent's value would not match the key that
/// is read from the child's row.
fn convert_to_column_type(column: &Column, value: &Value) -> Value {
    let mut json = String::new();
    if write_value(&mut json, value).is_err() {
        return value.clone();
    }
    // Databases also accept a number for a text column and vice versa, so try the JSON both without
    // and with quotes: `7` and `"7"`.
    let unquoted = json.trim_matches('"');
    let quoted = format!("\"{unquoted}\"");
    let converted = [json.as_str(), unquoted, &quoted]
        .into_iter()
        .find_map(|form| value_from_json(column, form, false));
    converted.unwrap_or_else(|| value.clone())
}

fn unknown_key_error(entity: &AnyEntity, column: &str) -> Error {
    Error::unsupported(
        format!(
            "using an expression or a default to change a key that `{entity}` references through \
             `{column}`"
        ),
        "`ON UPDATE` would give the referencing rows primary keys that are not known in advance, \
         so they could not be read back; set the key to a value",
    )
}

fn row_not_found_error(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("a key change that cascades to `{entity}` and is stored in a different format"),
        "the referencing rows were not found under their new primary keys after `ON UPDATE`; set \
         the key in the format that the database stores",
    )
}
