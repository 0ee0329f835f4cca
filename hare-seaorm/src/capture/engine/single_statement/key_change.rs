//! SQL that fails an update if it changes a [fixed column](AnyEntity::fixed_columns). This module
//! is the counterpart of `capture/event/key_change.rs`.
//!
//! An error aborts a PostgreSQL transaction. A statement that assigns such a column therefore uses
//! the multi-statement strategy, which has a savepoint. The check here catches the changes that a
//! trigger or a generated column makes, and those of raw SQL.

use std::iter::{once, zip};

use itertools::Itertools;
use sea_orm::DbErr;

use super::returned::{ReturnedColumns, RowVersion};
use super::unchanged::fingerprint;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::event::key_change::key_change_error;
use crate::capture::sql::literal;
use crate::error::{Error, is_unknown_setting};

/// Returns SQL for the [`fingerprint`] of each fixed column, in the row whose columns `column_sql`
/// returns. Returns `None` if `column_sql` does, or if a column can only be encoded in Rust.
pub(super) fn fingerprints(
    entity: &AnyEntity,
    column_sql: impl Fn(&Column) -> Option<String>,
) -> Option<Vec<String>> {
    entity
        .fixed_columns()
        .map(|column| fingerprint(once(column), &column_sql))
        .collect()
}

/// Returns a condition that raises an error if a row of `hare_written` differs from its `old`
/// [`fingerprints`], and is true otherwise. `is_update` is a condition that selects the rows.
///
/// The entity must have fixed columns. Returns `None` if one can only be encoded in Rust.
pub(super) fn postcondition(
    entity: &AnyEntity,
    returned: &ReturnedColumns<'_>,
    old: &[String],
    is_update: &str,
) -> Option<String> {
    let new = fingerprints(entity, |column| returned.value(RowVersion::Written, column))?;
    let cases = zip(entity.fixed_columns(), zip(old, new))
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
    entity
        .fixed_columns()
        .find(|column| is_unknown_setting(error, &setting(column)))
        .map(|column| key_change_error(entity, column))
}

/// Returns the name of a setting that does not exist, and that identifies `column` in an error.
fn setting(column: &Column) -> String {
    format!("hare_seaorm.{}.changes_the_ordering_key", column.field)
}
