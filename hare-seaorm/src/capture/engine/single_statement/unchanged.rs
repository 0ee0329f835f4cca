//! SQL for `skip_unchanged`, which compares an updated row with its old version. It must skip the
//! same updates as `capture/event/unchanged.rs`.
//!
//! The SQL compares *fingerprints*. A fingerprint is one text that holds the JSON forms of several
//! columns. It exists for types without `=`, such as `json`, and does not inherit the collation of
//! a column. It has the database's default collation, which treats texts as equal only if their
//! bytes are (<https://www.postgresql.org/docs/current/collation.html#COLLATION-NONDETERMINISTIC>).

use sea_orm::sea_query::ArrayType;

use super::returned::{ReturnedColumns, RowVersion};
use crate::capture::data::{AnyEntity, Column};
use crate::capture::engine::postgres::json::json_of;

/// SQL for the fingerprints of one version of a row. Neither text is NULL or contains `chr(1)`.
pub(super) struct Fingerprints {
    /// Covers the entity's [compared columns](AnyEntity::compared_columns).
    pub(super) compared: String,
    /// Covers the entity's [tracked columns](AnyEntity::tracked_columns).
    pub(super) tracked: String,
}

impl Fingerprints {
    /// Builds the fingerprints of the row whose columns `column_sql` returns.
    ///
    /// Returns `None` if `column_sql` does, or if a column can only be encoded in Rust.
    pub(super) fn of(
        entity: &AnyEntity,
        column_sql: impl Fn(&Column) -> Option<String>,
    ) -> Option<Self> {
        Some(Self {
            compared: fingerprint(entity.compared_columns(), &column_sql)?,
            tracked: fingerprint(entity.tracked_columns(), &column_sql)?,
        })
    }
}

/// Conditions on `hare_written` that decide where the event of an updated row goes.
pub(super) struct ChangeConditions {
    /// Holds if the event goes to the outbox.
    pub(super) is_delivered: String,
    /// Holds if the event goes to any table. Differs from `is_delivered` only if the entity copies
    /// its events to `hare_history`.
    pub(super) is_recorded: String,
}

impl ChangeConditions {
    /// Compares the written row with the fingerprints of its `old` version.
    ///
    /// Returns `None` if a column can only be encoded in Rust.
    pub(super) fn new(
        entity: &AnyEntity,
        returned: &ReturnedColumns<'_>,
        old: &Fingerprints,
    ) -> Option<Self> {
        let new = Fingerprints::of(entity, |column| returned.value(RowVersion::Written, column))?;
        Some(Self {
            is_delivered: format!("{} <> {}", old.compared, new.compared),
            is_recorded: format!("{} <> {}", old.tracked, new.tracked),
        })
    }
}

/// Returns SQL for the fingerprint of `columns`.
///
/// The text of a `ROW` quotes its members and distinguishes NULL from every other value
/// (<https://www.postgresql.org/docs/current/rowtypes.html#ROWTYPES-IO-SYNTAX>).
pub(super) fn fingerprint<'c>(
    columns: impl Iterator<Item = &'c Column>,
    column_sql: &impl Fn(&Column) -> Option<String>,
) -> Option<String> {
    let mut members = Vec::new();
    for column in columns {
        let kind = column.kind.as_ref()?;
        let json = json_of(kind, &column_sql(column)?)?;
        let text = format!("CAST(to_json({json}) AS text)");
        members.push(if kind.element == ArrayType::Json {
            // Rust reads a `json` document without the whitespace around it.
            format!("btrim({text}, ' ' || chr(9) || chr(10) || chr(13))")
        } else {
            text
        });
    }
    Some(format!("CAST(ROW({}) AS text)", members.join(", ")))
}
