//! A *step* of an undo: the write that reverses one change.
//!
//! An *image* is the JSON object in which an event records a row, before or after the change.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{NaiveDateTime, Timelike};
use itertools::Itertools;
use sea_orm::sea_query::{Expr, Keyword, Query};
use sea_orm::{Condition, DbBackend, Value};

use super::parsed_change::ParsedChange;
use crate::capture::{
    AnyEntity, Column, ForeignKey, Key, Operation, UndoParts, Write, matches_keys, same_name,
};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::difference::differences;
use crate::history::change::recorded::{RecordedRow, is_known_field};

/// The write that reverses one change.
#[derive(Clone)]
pub(super) struct Step {
    pub(super) entity: &'static AnyEntity,
    /// The change that this step reverses.
    pub(super) change: Arc<Change>,
    /// The row's primary key after the change. If the change altered the key, the old key follows.
    /// The row can have either key when the step runs, because a key column may reference a parent.
    /// An earlier step that reverts the parent then restores the old key through
    /// `ON UPDATE CASCADE`.
    pub(super) keys: Vec<Key>,
    /// The operation of this step, such as a delete if the change was an insert.
    pub(super) operation: Operation,
    /// The values to write. Empty for a delete.
    values: Vec<Assignment>,
    /// The row before this step. Empty for an insert.
    pub(super) from: Arc<RecordedRow>,
    /// The row after this step. Empty for a delete.
    pub(super) to: Arc<RecordedRow>,
}

/// A column's name in the database, and the value to write to it.
type Assignment = (&'static str, Expr);

impl Step {
    /// Returns the step that reverses a change, or `None` if there is nothing to write.
    ///
    /// `generated` names the table's generated columns, which the step does not write. `clocked`
    /// names those that need [`clock_expr`]. Fails if the event lacks a value that the step needs,
    /// or has a field that the entity does not know.
    pub(super) fn reversing(
        parsed: ParsedChange,
        generated: &[String],
        clocked: &[String],
        backend: DbBackend,
    ) -> Result<Option<Self>, Error> {
        let (entity, change) = (parsed.entity, parsed.change);
        let (before, after) = (parsed.before, parsed.after);
        let is_in = |names: &[String], column: &Column| {
            names.iter().any(|it| same_name(it, column.name, backend))
        };
        let (operation, mut columns) = match (&before, &after) {
            (None, None) => return Ok(None),
            (None, Some(_)) => (Operation::Delete, Vec::new()),
            (Some(row), None) => (Operation::Insert, inserted_columns(entity, &change, row)?),
            (Some(before), Some(after)) => {
                let columns = updated_columns(entity, &change, before, after)?;
                (Operation::Update, columns)
            }
        };
        columns.retain(|column| !is_in(generated, column));
        if operation == Operation::Update && columns.is_empty() {
            return Ok(None);
        }
        let to = before.unwrap_or_default();
        let assigned = call_before_undo(entity, &change, operation, &to, backend)?;
        columns.retain(|column| !assigned.contains_key(column.name));
        let assignment = |column: &Column| {
            let missing = || change.missing_value_error(column.field);
            let expr = to.expr(column, backend).ok_or_else(missing)?;
            let clock = is_in(clocked, column).then(|| clock_expr(&to, column));
            Ok((column.name, clock.flatten().unwrap_or(expr)))
        };
        let values = columns
            .into_iter()
            .map(assignment)
            .chain(assigned.into_iter().map(Ok))
            .collect::<Result<_, Error>>()?;
        Ok(Some(Self {
            entity,
            change,
            keys: [parsed.key, parsed.old_key].into_iter().dedup().collect(),
            operation,
            values,
            from: Arc::new(after.unwrap_or_default()),
            to: Arc::new(to),
        }))
    }

    /// Returns true if one statement can perform both steps.
    pub(super) fn can_batch_with(&self, other: &Self) -> bool {
        if self.entity.id != other.entity.id || self.operation != other.operation {
            return false;
        }
        match self.operation {
            Operation::Update => {
                self.values == other.values && self.keys.len() == 1 && other.keys.len() == 1
            }
            _ => self.columns().eq(other.columns()),
        }
    }

    /// Returns the names of the columns that this step writes.
    pub(super) fn columns(&self) -> impl Iterator<Item = &'static str> {
        self.values.iter().map(|(name, _)| *name)
    }

    /// Returns roughly how many bytes this step adds to a batch's statement. Only inserts count,
    /// because the other operations add just a key per row.
    pub(super) fn estimated_bytes(&self) -> usize {
        match self.operation {
            Operation::Insert => self.to.image.values().map(|json| json.get().len()).sum(),
            _ => 0,
        }
    }

    /// Splits an insert or a delete in two, to break a cycle of foreign keys.
    ///
    /// Between the two steps, the row's columns in the foreign keys `detached_keys` hold
    /// [placeholders](placeholder_values): `NULL`, or a reference to the row itself. `foreign_keys`
    /// are all foreign keys of the database. Returns `None` for an update, or if no column can take
    /// a placeholder.
    pub(super) fn split(
        &self,
        detached_keys: &[&ForeignKey],
        foreign_keys: &[ForeignKey],
        backend: DbBackend,
    ) -> Option<(Self, Self)> {
        let row = match self.operation {
            Operation::Insert => &self.to,
            Operation::Delete => &self.from,
            Operation::Update => return None,
        };
        let (placeholders, references): (Vec<Assignment>, Vec<Assignment>) =
            placeholder_values(self.entity, row, detached_keys, foreign_keys, backend)
                .into_iter()
                .filter_map(|(column, placeholder)| {
                    let reference = row.expr(column, backend)?;
                    Some(((column.name, placeholder), (column.name, reference)))
                })
                .unzip();
        if placeholders.is_empty() {
            return None;
        }
        if self.operation == Operation::Delete {
            return Some(self.split_delete(placeholders));
        }
        // The insert writes the placeholders, and an update then writes the real references.
        let mut insert = self.clone();
        for (name, value) in &mut insert.values {
            if let Some((_, placeholder)) = placeholders.iter().find(|it| it.0 == *name) {
                *value = placeholder.clone();
            }
        }
        // The update also assigns the date and time columns. If it left them out, MySQL's `ON
        // UPDATE CURRENT_TIMESTAMP` would overwrite their restored values.
        let is_date = |name: &str| {
            column_named(self.entity, name, backend)
                .is_some_and(|column| column.is_date && !column.is_key)
        };
        let dates = self.values.iter().filter(|(name, _)| is_date(name));
        let values = references.into_iter().chain(dates.cloned());
        let values = values.unique_by(|(name, _)| *name).collect();
        Some((insert, self.to_update(values)))
    }

    /// Splits a delete into an update that writes the placeholders, followed by the delete.
    fn split_delete(&self, placeholders: Vec<Assignment>) -> (Self, Self) {
        // Remove the columns that the update overwrites from the delete's `from` row. If the delete
        // still cannot run, it is split again, and `split` skips the columns that `from` lacks.
        let mut row = RecordedRow::clone(&self.from);
        for column in self.entity.model_columns() {
            if placeholders.iter().any(|(name, _)| *name == column.name) {
                row.image.remove(column.field);
            }
        }
        let mut delete = self.clone();
        delete.from = Arc::new(row);
        (self.to_update(placeholders), delete)
    }

    /// Returns a step that writes `values` to the same row with an update.
    fn to_update(&self, values: Vec<Assignment>) -> Self {
        Self {
            operation: Operation::Update,
            values,
            ..self.clone()
        }
    }

    /// Returns one step that has the effect of this step followed by `next`, a step of the same
    /// row.
    ///
    /// Three pairs can be merged: update then delete, update then update, and insert then update.
    /// Returns `None` for other pairs, or if either step changes the primary key.
    pub(super) fn merged_with(&self, next: &Self) -> Option<Self> {
        if self.keys.len() > 1 || next.keys.len() > 1 {
            return None;
        }
        let mut merged = Self {
            from: Arc::clone(&self.from),
            ..next.clone()
        };
        match (self.operation, next.operation) {
            (Operation::Update, Operation::Delete) => {}
            (Operation::Insert | Operation::Update, Operation::Update) => {
                if self.operation == Operation::Insert {
                    // `before_undo` may have computed these from a row that does not exist yet.
                    merged.values.retain(|it| !is_ignored(self.entity, it.0));
                }
                let mut not_overwritten = self.values.clone();
                not_overwritten.retain(|(name, _)| !merged.columns().contains(name));
                merged.values.extend(not_overwritten);
                merged.operation = self.operation;
            }
            _ => return None,
        }
        Some(merged)
    }

    /// Returns a condition that matches the children of this step's row in the child table of
    /// `foreign_key`. It uses the values that the row has before the step runs.
    ///
    /// Returns `None` if a referenced column is `NULL`, because no row can reference it then. Fails
    /// if the event lacks the value of a referenced column.
    pub(super) fn children_condition(
        &self,
        foreign_key: &ForeignKey,
        backend: DbBackend,
    ) -> Result<Option<Condition>, Error> {
        let mut condition = Condition::all();
        for (index, referenced) in foreign_key.referenced.iter().enumerate() {
            let column = column_named(self.entity, referenced, backend);
            let value = column.and_then(|column| self.from.value(column));
            let (column, value) = column
                .zip(value)
                .ok_or_else(|| self.change.missing_value_error(referenced))?;
            if value == value.as_null() {
                return Ok(None);
            }
            condition = condition.add(foreign_key.column_equals(index, column.value_expr(value)));
        }
        Ok(Some(condition))
    }

    /// Returns a condition that matches the row if a cascade has already restored its old key.
    ///
    /// A cascade copies the parent's value, which can be spelled differently from the recorded old
    /// key: under a case-insensitive collation, `"Ada"` instead of `"ada"`. So a key column that is
    /// part of a foreign key is compared with the collation or cast that this foreign key uses.
    ///
    /// Returns `None` if this step does not change the primary key, or if no key column is part of
    /// a foreign key.
    fn cascaded_key_condition(
        &self,
        foreign_keys: &[ForeignKey],
        backend: DbBackend,
    ) -> Option<Condition> {
        let old_key = self.keys.get(1)?;
        let outgoing_keys = foreign_keys
            .iter()
            .filter(|key| key.child.is(&self.entity.table, backend));
        let mut has_foreign_key = false;
        let mut condition = Condition::all();
        for (column, value) in self.entity.key().zip(old_key.iter()) {
            let comparison = outgoing_keys.clone().find_map(|key| {
                let is_named = |name: &String| same_name(name, column.name, backend);
                let index = key.columns.iter().position(is_named)?;
                Some(key.column_equals(index, column.value_expr(value.clone())))
            });
            has_foreign_key |= comparison.is_some();
            condition = condition.add(comparison.unwrap_or_else(|| column.equals(value.clone())));
        }
        has_foreign_key.then_some(condition)
    }
}

/// Builds the statement that performs a non-empty batch of steps. See [`Step::can_batch_with`].
///
/// `stored_keys` are the rows' primary keys as the database stores them. They can differ from the
/// recorded keys on SQLite, which has several formats for values such as timestamps. An insert does
/// not use `stored_keys`.
pub(super) fn batch_statement(
    batch: &[Step],
    stored_keys: &[Key],
    foreign_keys: &[ForeignKey],
    backend: DbBackend,
) -> Write {
    let first = &batch[0];
    let table = first.entity.table_ref.clone();
    match first.operation {
        Operation::Insert => {
            let mut insert = Query::insert();
            insert.into_table(table).columns(first.columns());
            for step in batch {
                insert.values_panic(step.values.iter().map(|(_, value)| value.clone()));
            }
            Write::insert(&insert, backend)
        }
        Operation::Update => {
            let is_target = Condition::any()
                .add(matches_keys(backend, first.entity, stored_keys))
                .add_option(first.cascaded_key_condition(foreign_keys, backend));
            let mut update = Query::update();
            update.table(table).values(first.values.iter().cloned());
            Write::update(update.cond_where(is_target), backend)
        }
        Operation::Delete => {
            let is_target = matches_keys(backend, first.entity, stored_keys);
            let mut delete = Query::delete();
            Write::delete(delete.from_table(table).cond_where(is_target), backend)
        }
    }
}

/// Returns the entity's column with this name in the database.
pub(super) fn column_named<'e>(
    entity: &'e AnyEntity,
    name: &str,
    backend: DbBackend,
) -> Option<&'e Column> {
    entity
        .model_columns()
        .find(|column| same_name(column.name, name, backend))
}

/// Returns a time in the format of SQLite's `CURRENT_TIMESTAMP`, if that can have produced it.
/// SeaORM's format sorts differently, and the application's own times have fractions of a second.
fn clock_expr(row: &RecordedRow, column: &Column) -> Option<Expr> {
    let (text, format) = (row.json(column)?.get(), "\"%Y-%m-%dT%H:%M:%S%.f");
    let (time, offset) = NaiveDateTime::parse_and_remainder(text, format).ok()?;
    let is_default = time.nanosecond() == 0 && ["\"", "+00:00\""].contains(&offset);
    is_default.then(|| column.value_expr(Value::from(time.to_string())))
}

fn is_ignored(entity: &AnyEntity, name: &str) -> bool {
    entity.ignored_columns().any(|column| column.name == name)
}

/// Returns the values that the entity's `before_undo` function adds to the write of the row `to`.
/// Fails if the function refuses the write, or sets a column that is not ignored.
fn call_before_undo(
    entity: &AnyEntity,
    change: &Change,
    operation: Operation,
    to: &RecordedRow,
    backend: DbBackend,
) -> Result<BTreeMap<&'static str, Expr>, Error> {
    let Some(function) = &entity.before_undo else {
        return Ok(BTreeMap::new());
    };
    let value = |column: &Column| Some((column.name, to.expr(column, backend)?));
    let parts = UndoParts {
        operation,
        recorded: entity.model_columns().filter_map(value).collect(),
        assigned: BTreeMap::new(),
    };
    let refusal = |error| change.cannot_undo(format!("`before_undo` has refused it: {error}"));
    let mut assigned = function(parts).map_err(refusal)?.assigned;
    if let Some(name) = assigned.keys().find(|name| !is_ignored(entity, name)) {
        return Err(change.cannot_undo(format!(
            "`before_undo` sets the column `{name}`, which an undo must restore; add its field to \
             `ignore(...)`, or do not set it"
        )));
    }
    assigned.retain(|_, _| operation != Operation::Delete);
    Ok(assigned)
}

/// Returns the columns to insert in order to restore a deleted row. Fails if the event has a field
/// that the entity does not know.
fn inserted_columns(
    entity: &'static AnyEntity,
    change: &Change,
    row: &RecordedRow,
) -> Result<Vec<&'static Column>, Error> {
    if let Some(name) = row.unknown_field(entity) {
        return Err(change.unknown_field_error(name));
    }
    // If the entity's events now record a nullable column that `row` never had, it was added after
    // the delete. Leave it out of the insert. It then gets its default, as it did in the rows that
    // existed when it was added.
    let was_added_later = |column: &Column| {
        let is_recorded = entity.image_columns().any(|it| it.field == column.field);
        column.may_be_null && row.never_had(column) && is_recorded
    };
    let columns = entity.model_columns();
    Ok(columns.filter(|column| !was_added_later(column)).collect())
}

/// Returns the columns that an update changed. A column that the before image omits counts as
/// changed if the update set it. Fails if the update touched a field that the entity does not know.
fn updated_columns(
    entity: &'static AnyEntity,
    change: &Change,
    before: &RecordedRow,
    after: &RecordedRow,
) -> Result<Vec<&'static Column>, Error> {
    let assigned = change.changed.as_deref().unwrap_or_default();
    let differences = differences(&before.image, &after.image);
    let mut fields = differences.iter().map(|it| &it.column).chain(assigned);
    if let Some(name) = fields.find(|name| !is_known_field(entity, name)) {
        return Err(change.unknown_field_error(name));
    }
    let has_changed = |column: &&Column| match before.json(column) {
        Some(_) => !before.has_same_json(after, column),
        None => assigned.iter().any(|name| name == column.field),
    };
    Ok(entity.model_columns().filter(has_changed).collect())
}

/// Returns temporary values for the columns of the foreign keys `detached_keys`, so that the row no
/// longer references other rows through those columns.
///
/// A nullable column gets `NULL`. A `NOT NULL` column of a self-referencing foreign key gets a
/// reference to the row itself. Any other column is omitted. A column is also omitted if it already
/// holds its placeholder. So is a column that other rows can reference, because overwriting it
/// would affect those rows.
fn placeholder_values(
    entity: &'static AnyEntity,
    row: &RecordedRow,
    detached_keys: &[&ForeignKey],
    foreign_keys: &[ForeignKey],
    backend: DbBackend,
) -> Vec<(&'static Column, Expr)> {
    let can_be_referenced = |column: &Column| {
        let mut referenced = foreign_keys
            .iter()
            .filter(|key| key.parent.is(&entity.table, backend))
            .flat_map(|key| &key.referenced);
        column.is_key || referenced.any(|name| same_name(name, column.name, backend))
    };
    let placeholder = |key: &ForeignKey, name: &str, referenced: &str| {
        let column =
            column_named(entity, name, backend).filter(|column| !can_be_referenced(column))?;
        let json = row.json(column)?.get();
        if column.may_be_null {
            return (json != "null").then_some((column, Expr::Keyword(Keyword::Null)));
        }
        if !key.parent.is(&entity.table, backend) {
            return None;
        }
        let target = column_named(entity, referenced, backend)?;
        if row.json(target)?.get() == json {
            return None;
        }
        Some((column, row.expr(target, backend)?))
    };
    detached_keys
        .iter()
        .flat_map(|key| {
            let pairs = key.columns.iter().zip(&key.referenced);
            pairs.filter_map(move |(name, referenced)| placeholder(key, name, referenced))
        })
        .unique_by(|(column, _)| column.name)
        .collect()
}
