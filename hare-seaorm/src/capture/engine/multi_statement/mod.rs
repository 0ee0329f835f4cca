//! The multi-statement strategy, which runs a write and emits its events in separate statements.
//!
//! It works on every database, and is used whenever the single-statement strategy cannot run a
//! write. Each attempt runs in a transaction or savepoint and has these steps:
//!
//! 1. `resolve` looks up the foreign keys and indexes that affect the write.
//! 2. `target` locks and reads the rows of an UPDATE or DELETE, unless the statement itself can
//!    provide everything that the events need.
//! 3. `insert`, `upsert`, `update` or `delete` writes the rows, collects their images and emits the
//!    events.
//!
//! Invariant: the events describe exactly the rows that the statement wrote, with their actual
//! before and after images. Tested in `tests/programs/capture/`.
//!
//! Images come from the stored row, as the statement left it, and never from the model in memory.
//! MySQL reads the row back with a lock, because a plain read would see the transaction's snapshot.
//!
//! Rows that are read before the write are locked, and the write is restricted to their keys, in
//! their stored form (`capture/data/key.rs`). A row that starts to match in between is not written,
//! and emits no event.

mod delete;
mod errors;
mod insert;
mod mysql_insert;
mod resolve;
mod target;
mod update;
mod upsert;
mod writer;

use std::sync::Arc;

use sea_orm::DbErr;

use self::errors::TooManyRows;
use self::resolve::{Resolved, ResolvedStatement, resolve};
use self::writer::{Extent, Writer};
use super::outcome::Outcome;
use super::plan::Plan;
use super::retry::retry_deadlocks;
use super::write::ResultMode;
use crate::connection::Conn;
use crate::transaction::Written;

/// Runs a write in several statements, inside a transaction or savepoint.
///
/// The first attempt writes all rows with one statement, where `RETURNING` makes that possible. If
/// the statement returns too many rows to hold in memory, the attempt is rolled back. A second
/// attempt then locks the rows and writes them in batches.
pub(super) async fn run(conn: Conn<'_>, plan: Plan, mode: ResultMode) -> Result<Outcome, DbErr> {
    let entity = plan.entity;
    let plan = Arc::new(plan);
    let run_with = |extent| {
        let plan = Arc::clone(&plan);
        retry_deadlocks(conn, entity, move |conn| {
            Box::pin(attempt(conn, plan, mode, extent))
        })
    };
    match run_with(Extent::Whole).await {
        Err(error) if TooManyRows::is(&error) => run_with(Extent::ByKeys).await,
        outcome => outcome,
    }
}

/// Resolves the schema, writes the rows and emits their events, in the transaction of `conn`.
async fn attempt(
    conn: Conn<'_>,
    plan: Arc<Plan>,
    mode: ResultMode,
    extent: Extent,
) -> Result<Written<Outcome>, DbErr> {
    let Resolved {
        cascades,
        statement,
    } = resolve(conn, &plan, mode).await?;
    // The foreign key lookup has taken SQLite's write lock, if there was a change to look up.
    let conn = if conn.may_be_deferred() && plan.write.parent_change(conn.backend()).is_some() {
        conn.with_write_lock()
    } else {
        conn
    };
    let writer = Writer {
        conn,
        entity: plan.entity,
        cascades: cascades.as_deref(),
        mode,
    };
    let has_no_events = !plan.is_captured && cascades.is_none();
    if has_no_events && writer.can_run_without_capture() {
        let outcome = writer.run_without_capture(&plan.write).await?;
        return Ok(Written::without_events(outcome));
    }
    match statement {
        ResolvedStatement::Insert(insert) => insert::run(&writer, &insert).await,
        ResolvedStatement::Update { statement, locked } => {
            update::run(&writer, statement, extent, locked).await
        }
        ResolvedStatement::Delete { statement, locked } => {
            delete::run(&writer, statement, extent, locked).await
        }
    }
}
