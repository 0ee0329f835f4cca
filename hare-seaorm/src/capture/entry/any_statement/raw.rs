//! Refuses raw SQL that would change captured rows without an event.
//!
//! Invariant: a read is never refused, and costs no query (`tests/capture/write_paths.rs`).

use itertools::Itertools;
use sea_orm::DbErr;

use crate::capture::engine::written_tables::changed_entities;
use crate::capture::sql::written_tables;
use crate::capture::triggers::status::are_enabled;
use crate::connection::{Conn, attribution};
use crate::context::is_capture_off;
use crate::error::Error;

/// Fails with [`Error::Unsupported`] if `sql` may change captured rows that have no triggers.
pub(super) async fn check_raw(conn: Conn<'_>, sql: &str) -> Result<(), DbErr> {
    if !conn.captures_statements() || conn.is_mock() || is_capture_off() {
        return Ok(());
    }
    for table in written_tables(sql, conn.backend()).into_iter().unique() {
        for entity in attribution::as_library(changed_entities(conn, &table, sql)).await? {
            if !entity.uses_triggers(conn.backend()) || !are_enabled(conn, entity).await? {
                let what = format!("a raw {} on `{}`", table.kind, table.name);
                let reason = format!(
                    "it can change rows of `{entity}` without an event; use the entity's methods, \
                     or on PostgreSQL its `triggers` option and `capture::triggers::install`; to \
                     write without events, run it inside `hare_seaorm::without_capture`"
                );
                return Err(Error::unsupported(what, reason).into());
            }
        }
    }
    Ok(())
}
