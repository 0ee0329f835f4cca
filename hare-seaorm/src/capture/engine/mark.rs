//! Marks the library's writes, so that [capture triggers](crate::capture::triggers) skip their
//! rows.
//!
//! A *mark* is a transaction-local setting that a write sets in its own statement. It holds the
//! statement's timestamp and the OIDs of the tables whose events the library writes. It therefore
//! costs no round trip, survives a rename, and has no effect on the next statement.
//!
//! Invariant: the names and values of these settings never change, because installed triggers
//! outlive the version that created them. Tested in `tests/upgrade/stored_triggers.rs`.
//!
//! `capture/triggers/function.sql` reads the settings. Change both files together, within the
//! protocol of `docs/internals/triggers.md`.

use std::sync::LazyLock;

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::write::Write;
use crate::capture::data::{AnyEntity, Operation};
use crate::capture::schema::registry;
use crate::capture::sql::regclass;
use crate::connection::Conn;
use crate::error::Error;

/// The setting that holds the mark.
pub(crate) const MARK: &str = "hare_seaorm.captured";

/// SQL that identifies the client's current statement, whatever the session's time zone is.
pub(crate) const STATEMENT_ID: &str = "encode(timestamptz_send(statement_timestamp()), 'hex')";

/// The setting that lists the rows of unfinished generic writes. SeaORM builds their statements,
/// which therefore cannot set a mark.
///
/// The before-hook adds the entry `open:<OID>:<operation>;`. A trigger skips one row per entry and
/// changes `open` to `done`. The after-hook removes the entry.
pub(crate) const ANNOUNCED_ROWS: &str = "hare_seaorm.announced";

/// The name of the row trigger.
pub(crate) const ROW_TRIGGER: &str = "0_hare";

/// Returns SQL for the mark of the current statement. Each of `tables` is SQL for a `regclass`.
pub(crate) fn value(tables: &[String]) -> String {
    let oids = tables.iter().map(|table| format!("CAST({table} AS oid)"));
    format!("concat({STATEMENT_ID}, ARRAY[{}])", oids.format(", "))
}

/// Returns a condition that marks the tables of `entities` and is always true. Returns `None` if
/// none of them has triggers.
pub(super) fn condition<'e>(
    backend: DbBackend,
    entities: impl IntoIterator<Item = &'e AnyEntity>,
) -> Option<String> {
    let marked = entities
        .into_iter()
        .filter(|entity| entity.uses_triggers(backend));
    let tables = marked.map(regclass).sorted().dedup().collect_vec();
    (!tables.is_empty()).then(|| setting_to(&value(&tables)))
}

/// Returns a condition that marks every table with capture triggers and is always true.
///
/// The tables come from the catalog, because a cascade can reach a table whose entity this program
/// lacks, or whose schema its role cannot use.
pub(super) fn condition_for_all_tables() -> String {
    setting_to(&format!(
        "concat({STATEMENT_ID}, ARRAY(SELECT tgrelid FROM pg_catalog.pg_trigger \
         WHERE tgname = '{ROW_TRIGGER}' AND tgparentid = 0))"
    ))
}

fn setting_to(value: &str) -> String {
    format!("(SELECT set_config('{MARK}', {value}, true)) IS NOT NULL")
}

/// Returns true if an entity of this program sets `triggers`, and they can exist on `conn`.
pub(crate) fn may_have_triggers(conn: Conn<'_>) -> bool {
    static IS_USED: LazyLock<bool> =
        LazyLock::new(|| registry::all().any(|entity| entity.has_triggers));
    *IS_USED && conn.backend() == DbBackend::Postgres && !conn.is_mock()
}

/// Returns the [`condition`] for a `WHERE` or `RETURNING` clause.
pub(super) fn expr<'e>(
    conn: Conn<'_>,
    entities: impl IntoIterator<Item = &'e AnyEntity>,
) -> Option<Expr> {
    condition(conn.backend(), entities).map(Expr::cust)
}

/// Rejects a statement whose `WITH` clause writes the entity's table too. The mark would hide these
/// rows from the triggers.
pub(super) fn reject_second_write(
    conn: Conn<'_>,
    entity: &AnyEntity,
    write: &Write,
) -> Result<(), Error> {
    let own = (write.tables.iter()).filter(|name| name.table == entity.table.table);
    if !entity.uses_triggers(conn.backend()) || own.count() < 2 {
        return Ok(());
    }
    Err(Error::unsupported(
        format!("a WITH clause that writes `{}` again", entity.table),
        "its rows would get no events; run the write as a separate statement",
    ))
}

/// Tells the triggers to skip the row that SeaORM is about to write for a generic write.
pub(crate) async fn announce_row(
    conn: Conn<'_>,
    entity: &AnyEntity,
    operation: Operation,
) -> Result<(), DbErr> {
    edit_announced_rows(conn, entity, operation, |list, entry| {
        format!("concat({list}, 'open', {entry})")
    })
    .await
}

/// Removes the entry that [`announce_row`] added.
pub(crate) async fn finish_row(
    conn: Conn<'_>,
    entity: &AnyEntity,
    operation: Operation,
) -> Result<(), DbErr> {
    edit_announced_rows(conn, entity, operation, |list, entry| {
        format!("regexp_replace({list}, '(done|open)' || {entry}, '')")
    })
    .await
}

/// Sets [`ANNOUNCED_ROWS`] to the result of `edit`, which receives SQL for the current list and for
/// the row's entry without its state.
async fn edit_announced_rows(
    conn: Conn<'_>,
    entity: &AnyEntity,
    operation: Operation,
    edit: fn(&str, &str) -> String,
) -> Result<(), DbErr> {
    if !entity.uses_triggers(conn.backend()) {
        return Ok(());
    }
    let table = regclass(entity);
    let value = edit(
        &format!("current_setting('{ANNOUNCED_ROWS}', true)"),
        &format!("concat(':', CAST({table} AS oid), ':{operation};')"),
    );
    let sql = format!("SELECT set_config('{ANNOUNCED_ROWS}', {value}, true)");
    let statement = Statement::from_string(DbBackend::Postgres, sql);
    conn.execute_raw(statement).await.map(drop)
}
