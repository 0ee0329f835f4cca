//! Refuses the statements that would change captured rows without an event: raw SQL, and sea-query
//! statements on a view or partition of a captured table.
//!
//! Invariant: a refusal comes before any write has run. A query of tables is never refused, and
//! costs no lookup. Tested in `tests/capture/raw_sql.rs` and `tests/programs/raw_sql/`.

use sea_orm::DbErr;

use crate::capture::data::AnyEntity;
use crate::capture::engine::indirect_writes::{ReachedTable, ReachedTables};
use crate::capture::engine::written_tables::{build_statement, changed_entities, own_entities};
use crate::capture::sql::{Naming, Script};
use crate::capture::triggers::status::are_enabled;
use crate::connection::{Conn, DataStatement, attribution};
use crate::context::is_capture_off;
use crate::error::Error;

/// Returns true if raw SQL on `conn` must pass [`check_script`].
pub(super) fn checks_raw_sql(conn: Conn<'_>) -> bool {
    conn.captures_statements() && !conn.is_mock() && !is_capture_off()
}

/// Runs [`check_script`] if `conn` [checks raw SQL](checks_raw_sql).
pub(super) async fn check_raw(conn: Conn<'_>, sql: &str) -> Result<(), DbErr> {
    if !checks_raw_sql(conn) {
        return Ok(());
    }
    check_script(conn, sql).await
}

/// Fails with [`Error::Unsupported`] if `sql` may change captured rows that have no triggers.
pub(super) async fn check_script(conn: Conn<'_>, sql: &str) -> Result<(), DbErr> {
    let script = Script::of(sql, conn.backend());
    let changes_schema = script.changes_schema;
    if !script.is_inert() {
        let mut tables = ReachedTables::new(script, sql, conn.backend());
        attribution::as_library(async {
            while let Some(reached) = tables.next(conn).await? {
                let entities = changed_entities(conn, &reached.table).await?;
                require_triggers(conn, &reached, entities).await?;
            }
            Ok::<_, DbErr>(())
        })
        .await?;
    }
    if let Some(cache) = conn.schema_cache().filter(|_| changes_schema) {
        cache.forget_objects();
    }
    Ok(())
}

/// Fails like [`check_script`] if `statement`, which writes an uncaptured view or partition,
/// changes captured rows. `has_cascades` is true if the caller emits the events of its cascades.
pub(super) async fn check_indirect(
    conn: Conn<'_>,
    statement: DataStatement<'_>,
    has_cascades: bool,
) -> Result<(), DbErr> {
    let backend = conn.backend();
    let sql = build_statement(statement, backend).sql;
    let mut tables = ReachedTables::new(Script::of(&sql, backend), &sql, backend);
    while let Some(reached) = tables.next(conn).await? {
        let entities = match reached.through {
            None => continue,
            Some(_) if has_cascades => own_entities(conn, &reached.table).await?,
            Some(_) => changed_entities(conn, &reached.table).await?,
        };
        require_triggers(conn, &reached, entities).await?;
    }
    Ok(())
}

/// Refuses the write of `reached` unless capture triggers emit the events of all `entities`.
async fn require_triggers(
    conn: Conn<'_>,
    reached: &ReachedTable,
    entities: Vec<&'static AnyEntity>,
) -> Result<(), DbErr> {
    for entity in entities {
        if !entity.uses_triggers(conn.backend()) || !are_enabled(conn, entity).await? {
            return Err(refusal(reached, entity));
        }
    }
    Ok(())
}

fn refusal(ReachedTable { table, through }: &ReachedTable, entity: &AnyEntity) -> DbErr {
    let (name, kind) = (&table.name, table.kind);
    let action = match (through, table.naming) {
        (None, Naming::Mentioned) => format!("determine what raw SQL does to `{name}`"),
        (Some(through), Naming::Mentioned) => {
            format!("determine what `{through}` does to `{name}`")
        }
        (None, _) => format!("run a raw {kind} on `{name}`"),
        (Some(through), _) => format!("write `{name}` through `{through}`"),
    };
    let reason = format!(
        "it can change rows of `{entity}` without an event, so nothing was written; use the \
         entity's methods, or on PostgreSQL its `triggers` option and \
         `capture::triggers::install`; to write without events, run it inside \
         `hare_seaorm::without_capture`"
    );
    Error::cannot(action, reason).into_refusal()
}
