//! The multi-statement strategy, which runs a write and emits its events in separate statements.
//!
//! It works on every database, and is used whenever the single-statement strategy cannot run a
//! write. Each attempt runs in a transaction or savepoint and has these steps:
//!
//! 1. `resolve` looks up the foreign keys and indexes that affect the write.
//! 2. `target` locks and reads the rows of an UPDATE or DELETE, if its [`Path`] requires that.
//! 3. `insert`, `upsert`, `update` or `delete` writes the rows, collects their images and emits the
//!    events.
//!
//! Invariant: the events describe exactly the rows that the statement wrote, with their actual
//! before and after images. Tested in `tests/programs/capture/`.
//!
//! Images come from the stored row, as the statement left it, and never from the model in memory.
//! MySQL reads the row back with a lock, because a plain read would see the transaction's snapshot.
//!
//! Invariant: an UPDATE or DELETE takes effect as one statement, with the caller's assignments and
//! the rows that the caller's filter selects. Only the events are split into chunks. If rows were
//! read beforehand, `engine/scope.rs` ensures that no others are written. Tested against plain
//! SeaORM in `tests/programs/equivalence/` and `tests/databases/same_rows/`.

mod after_triggers;
mod delete;
mod errors;
mod insert;
mod mysql_insert;
mod mysql_insert_result;
mod mysql_insert_select;
mod mysql_update;
mod resolve;
mod row_json;
mod statement_time;
mod target;
mod update;
mod upsert;
mod writer;

use std::sync::Arc;

use sea_orm::{DbBackend, DbErr};

use self::resolve::{Resolved, ResolvedStatement, resolve};
use self::writer::Writer;
use super::outcome::Outcome;
use super::path::Path;
use super::plan::Plan;
use super::retry::{Attempt, retry_deadlocks, retry_mismatches};
use super::scope::Failure;
use super::single_statement::Fallback;
use super::write::ResultMode;
use crate::connection::{Conn, attribution};
use crate::transaction::{Written, atomic_or_undo};

/// Runs a write in several statements, inside a transaction or savepoint.
pub(super) async fn run(
    conn: Conn<'_>,
    plan: Plan,
    mode: ResultMode,
    fallback: Fallback,
) -> Result<Outcome, DbErr> {
    let (entities, plan) = (&[plan.entity], &Arc::new(plan));
    let fallback = (conn.backend() == DbBackend::Postgres).then_some(fallback);
    let run_with = |attempt| {
        retry_deadlocks(conn, entities, move || {
            let plan = Arc::clone(plan);
            atomic_or_undo(conn, move |conn| {
                let write = run_attempt(conn, plan, mode, attempt, fallback);
                Box::pin(attribution::as_captured_write(write))
            })
        })
    };
    let outcome = retry_mismatches(conn, &plan.entity.table, run_with).await?;
    plan.known.record_lock();
    Ok(outcome)
}

/// Resolves the schema, writes the rows and emits their events, in the transaction of `conn`.
async fn run_attempt(
    conn: Conn<'_>,
    plan: Arc<Plan>,
    mode: ResultMode,
    attempt: Attempt,
    fallback: Option<Fallback>,
) -> Result<Written<Outcome>, Failure> {
    let Resolved {
        cascades,
        statement,
        locked,
    } = resolve(conn, &plan, mode, attempt).await?;
    // The foreign key lookup has taken SQLite's write lock, if there was a change to look up.
    let conn = if conn.may_be_deferred() && plan.write.parent_change().is_some() {
        conn.with_write_lock()
    } else {
        conn
    };
    let writer = Writer {
        conn,
        entity: plan.entity,
        cascades: cascades.as_deref(),
        mode,
        plan: &plan,
        attempt,
        fallback,
    };
    let facts = writer.facts();
    let path = Path::choose(&facts, None);
    path.log(facts.table, facts.operation, facts.fallback);
    match statement {
        _ if path == Path::WithoutEvents => {
            let outcome = writer.run_without_capture().await?;
            Ok(Written::without_events(outcome))
        }
        ResolvedStatement::Insert(insert) => insert::run(&writer, &insert).await,
        ResolvedStatement::Update(clauses) => update::run(&writer, path, clauses, locked).await,
        ResolvedStatement::Delete(clauses) => delete::run(&writer, path, clauses, locked).await,
    }
}
