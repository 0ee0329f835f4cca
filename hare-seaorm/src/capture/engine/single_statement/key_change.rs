//! SQL that fails an update if it changes a [fixed column](AnyEntity::fixed_columns) or key, and
//! that reports a new primary key. This module is the counterpart of `capture/event/key_change.rs`.
//!
//! An error aborts a PostgreSQL transaction. A statement that assigns such a column therefore uses
//! the multi-statement strategy, which has a savepoint. The check here catches the changes that a
//! trigger or a generated column makes, and those of raw SQL.

use std::iter::{once, zip};

use itertools::Itertools;
use sea_orm::DbErr;

use super::returned::{ReturnedColumns, RowVersion};
use super::unchanged::fingerprint;
use crate::capture::data::{AnyEntity, Column};
use crate::capture::engine::postgres::json::json_of;
use crate::capture::event::key_change::key_change_error;
use crate::capture::sql::literal;
use crate::error::{Error, is_unknown_setting};

/// Returns the columns that a write must not change. `assigns_key` is true if it may change the
/// primary key.
pub(super) fn checked_columns(
    entity: &AnyEntity,
    assigns_key: bool,
) -> impl Iterator<Item = &Column> + Clone {
    (entity.fixed_columns()).chain(entity.fixed_key().filter(move |_| assigns_key))
}

/// Returns SQL for the [`fingerprint`] of each of `columns`, in the row whose columns `column_sql`
/// returns. Returns `None` if `column_sql` does, or if a column can only be encoded in Rust.
pub(super) fn fingerprints<'c>(
    columns: impl Iterator<Item = &'c Column>,
    column_sql: impl Fn(&Column) -> Option<String>,
) -> Option<Vec<String>> {
    columns
        .map(|column| fingerprint(once(column), &column_sql))
        .collect()
}

/// Returns SQL for the text of the envelope's `pk`, in the row whose columns `column_sql` returns.
pub(super) fn key_json(
    entity: &AnyEntity,
    column_sql: impl Fn(&Column) -> Option<String>,
) -> Option<String> {
    let mut members = Vec::new();
    for column in entity.key() {
        let value = json_of(column.kind.as_ref()?, &column_sql(column)?)?;
        if entity.key().len() == 1 {
            return Some(format!("CAST(to_json({value}) AS text)"));
        }
        members.push(format!("'\"{}\":', to_json({value})", column.field));
    }
    Some(format!("concat('{{', {}, '}}')", members.join(", ',', ")))
}

/// Returns a condition that raises an error if a row of `hare_written` differs from its `old`
/// [`fingerprints`], and is true otherwise. `is_update` is a condition that selects the rows.
///
/// `columns` must not be empty. Returns `None` if one can only be encoded in Rust.
pub(super) fn postcondition<'c>(
    columns: impl Iterator<Item = &'c Column> + Clone,
    returned: &ReturnedColumns<'_>,
    old: &[String],
    is_update: &str,
) -> Option<String> {
    let new = fingerprints(columns.clone(), |column| {
        returned.value(RowVersion::Written, column)
    })?;
    let cases = zip(columns, zip(old, new))
        .map(|(column, (old, new))| {
            format!("WHEN {old} <> {new} THEN {}", literal(&setting(column)))
        })
        .join(" ");
    // `current_setting` fails for an unknown name, and returns NULL for NULL.
    Some(format!(
        "(SELECT current_setting(min(CASE {cases} END)) FROM \"hare_written\" \
         WHERE {is_update}) IS NULL"
    ))
}

/// Returns the refusal that `error` stands for, if the [`postcondition`] raised it.
pub(super) fn refusal(entity: &AnyEntity, error: &DbErr) -> Option<Error> {
    checked_columns(entity, true)
        .find(|column| is_unknown_setting(error, &setting(column)))
        .map(|column| key_change_error(entity, column))
}

/// Returns the name of a setting that does not exist, and that identifies `column` in an error.
fn setting(column: &Column) -> String {
    format!("hare_seaorm.{}.changes_the_ordering_key", column.field)
}
