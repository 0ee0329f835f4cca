//! Makes a MySQL upsert record the existing rows that it conflicts with.
//!
//! The upsert is rewritten. Before it assigns anything to a conflicting row, it appends the row as
//! JSON to a session variable
//! (<https://mariadb.com/docs/server/reference/sql-structure/sql-language-structure/user-defined-variables>).
//! No separate read is needed, so the upsert locks no row that it would not lock without capture,
//! and triggers fire only once.
//!
//! Appending copies the whole variable, which is slow for a long one, so two variables are used.
//! Each row goes into the short buffer `@hare_last`, which is flushed to `@hare_rows` when it is
//! full. Both are binary, because text would be validated on every append.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, Statement};
use serde_json::value::RawValue;

use crate::capture::data::{AnyEntity, Column};
use crate::capture::engine::multi_statement::errors::unsupported_statement;
use crate::capture::engine::multi_statement::row_json::{field_value, json_object, row_json};
use crate::capture::engine::multi_statement::statement_time::StatementTime;
use crate::capture::sql::InsertParts;
use crate::connection::{Conn, attribution, backticked};
use crate::error::{Error, is_too_large};
use crate::sql::Fragment;

/// The length above which `@hare_last` is flushed to `@hare_rows`.
const MAX_BUFFER_BYTES: usize = 16_000;

/// An existing row that a row of the upsert conflicted with.
#[derive(serde::Deserialize)]
pub(super) struct ConflictingRow {
    /// The existing row at the time of the conflict. It has only the key columns if the events
    /// need only keys.
    pub(super) row: Box<RawValue>,
    /// The primary key that the statement tried to insert. It is only recorded if the statement
    /// specifies the key of every row, and is an empty object otherwise.
    #[serde(rename = "given")]
    pub(super) proposed_key: Box<RawValue>,
}

/// What an upsert does for each conflict, besides recording the existing row.
#[derive(Clone, Copy)]
pub(super) struct Recording {
    /// Whether it records [`ConflictingRow::proposed_key`].
    pub(super) has_explicit_keys: bool,
    /// Whether the row's generated key becomes the id in the result, even if the row is unchanged.
    pub(super) reports_key: bool,
}

/// Executes an upsert and records its conflicts in the session, for [`read_conflicts`].
pub(super) async fn execute_recording_conflicts(
    conn: Conn<'_>,
    entity: &AnyEntity,
    statement: Fragment,
    parts: &InsertParts,
    recording: Recording,
    time: &StatementTime,
) -> Result<ExecResult, DbErr> {
    let sql = add_recording(entity, statement, parts, recording).ok_or_else(|| {
        unsupported_statement(
            entity,
            "an upsert with clauses other than its rows and assignments",
        )
    })?;
    let clear = conn.execute_unprepared("SET @hare_rows = x'', @hare_last = x''");
    attribution::keeping_facts(clear).await?;
    let mut statement = sql.into_statement(DbBackend::MySql);
    if let Some(hint) = merge_hint(entity) {
        statement.sql.insert_str("INSERT ".len(), &hint);
    }
    match conn.execute_raw(time.apply(statement)).await {
        Err(error) if is_too_large(&error) => Err(too_large_error(entity).into()),
        result => result,
    }
}

/// Returns the conflicts that the last upsert recorded, in the order in which they occurred.
pub(super) async fn read_conflicts(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Vec<ConflictingRow>, DbErr> {
    let query = Statement::from_string(DbBackend::MySql, "SELECT @hare_rows, @hare_last");
    let Some(variables) = conn.query_one_raw(query).await? else {
        return Err(unsupported_statement(entity, "an upsert").into());
    };
    let mut json = vec![b'['];
    for index in 0..2 {
        // A NULL variable has overflowed. The upsert appends to it with `CONCAT`, which returns
        // NULL if its result exceeds `max_allowed_packet`.
        let entries: Option<Vec<u8>> = variables.try_get_by_index(index)?;
        json.extend(entries.ok_or_else(|| too_large_error(entity))?);
    }
    // Every entry ends in a comma, which JSON does not allow after the last one.
    json.pop_if(|last| *last == b',');
    json.push(b']');
    // The parser's error is discarded, because it may quote the values of a row.
    Ok(serde_json::from_slice(&json).map_err(|_| unsupported_statement(entity, "an upsert"))?)
}

/// Rewrites an upsert so that it appends a [`ConflictingRow`] to the session variables for each
/// conflict. Returns `None` if the statement or the type of a column is not supported.
fn add_recording(
    entity: &AnyEntity,
    statement: Fragment,
    parts: &InsertParts,
    recording: Recording,
) -> Option<Fragment> {
    let row_columns = entity
        .model_columns()
        .filter(|column| column.is_key || entity.needs_row_values());
    let row = row_json(entity, row_columns, &entity.table.table)?;
    let key_columns = entity
        .model_columns()
        .filter(|column| column.is_key && recording.has_explicit_keys);
    let proposed = |column: &Column| format!("VALUES({})", backticked(column.name));
    let proposed_key = json_object(key_columns, proposed, &[])?;
    // This condition is evaluated for its side effects: it appends the conflict to `@hare_last`,
    // and moves `@hare_last` to the end of `@hare_rows` once it exceeds `MAX_BUFFER_BYTES`. The
    // condition is false unless a variable has exceeded `max_allowed_packet` and become NULL.
    let mut record = format!(
        "(@hare_last := CONCAT(@hare_last, CAST(CONCAT('{{\"row\":', {row}, ',\"given\":', {proposed_key}, '}},') AS BINARY))) IS NULL \
         OR (LENGTH(@hare_last) > {MAX_BUFFER_BYTES} AND (@hare_rows := CONCAT(@hare_rows, @hare_last)) IS NOT NULL \
         AND (@hare_last := SUBSTRING(@hare_last, LENGTH(@hare_last) + 1)) IS NULL)"
    );
    if recording.reports_key {
        // MySQL would optimize the call away in `IS NULL`.
        let key = field_value(&entity.table.table, entity.key().next()?);
        record.push_str(&format!(" OR CONCAT(LAST_INSERT_ID({key})) = ''"));
    }
    statement.with_conflict_probe(&record, no_op_column(entity, parts))
}

/// Returns an inserted column that an upsert can assign to itself in order to skip a conflicting
/// row, or `None` if no column is suitable.
///
/// SeaORM skips a row with `id = id`, but this function avoids key columns. If an `AUTO_INCREMENT`
/// key is assigned, MariaDB 10.11 numbers the statement's next new row from the skipped row's key.
/// After skipping row 7, it would try 8, which an unrelated row may have. Tested in
/// `tests/databases/imports.rs`. Date columns are avoided too, because an existing row may hold an
/// invalid date.
fn no_op_column(entity: &AnyEntity, parts: &InsertParts) -> Option<&'static str> {
    entity
        .columns
        .iter()
        .filter(|column| !column.is_key && !column.is_date)
        .map(|column| column.name)
        .find(|name| parts.position(name).is_some())
}

/// Returns the hint that an upsert needs if the table is a view. It assigns session variables
/// to record its conflicts. Without the hint, MySQL does not merge a view into such a statement,
/// and an unmerged view is not insertable (error 1471). See
/// <https://dev.mysql.com/doc/refman/8.4/en/derived-table-optimization.html>.
fn merge_hint(entity: &AnyEntity) -> Option<String> {
    let table = backticked(&entity.table.table);
    // A `*/` in the table's name would end the hint early.
    (!table.contains("*/")).then(|| format!("/*+ MERGE({table}) */ "))
}

/// Returns the error for conflicting rows that do not fit in the session variables.
fn too_large_error(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("an upsert of `{entity}` with this many rows"),
        "the updated rows do not fit in `max_allowed_packet`; upsert fewer rows at a time, or raise that \
         setting",
    )
}
