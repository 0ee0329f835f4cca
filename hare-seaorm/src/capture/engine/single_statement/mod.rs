//! The single-statement strategy: on PostgreSQL, one statement performs a write and inserts its
//! events. In a plain SeaORM transaction, the same statement can also notify the relays.
//!
//! ```sql
//! WITH "hare_written" AS (UPDATE ... RETURNING ...),
//!      "hare_events" AS (INSERT INTO "hare_outbox" ... SELECT ... FROM "hare_written")
//! SELECT ... FROM "hare_written"
//! ```
//!
//! A statement is atomic, so it needs neither a transaction on a pool nor a savepoint in a
//! transaction, and cancellation cannot separate a row from its event. The server sends rows only
//! if the caller wants them.
//!
//! A write falls back to the multi-statement strategy if the entity's Rust code has to see each
//! change, if a value can only be encoded in Rust, or if the write may cascade to captured rows.
//! So does a write that assigns a column of the ordering key, unless that key may change.
//! When foreign keys have not been looked up, the statement contains a *guard*: a condition that
//! stops the write if it would trigger a foreign key action.
//!
//! Invariant: both strategies emit the same events. Tested with random programs in
//! `tests/programs/strategies/`.

mod assemble;
mod cache;
mod cached_statement;
mod event;
mod exact;
mod failure;
mod guard;
mod json_depth;
mod key_change;
mod key_text;
mod outbox_columns;
mod request;
mod returned;
mod rewrite;
mod saved_row;
mod shape;
mod table;
mod target;
mod template;
mod tenant;
pub(crate) mod trigger_event;
mod unchanged;

use std::sync::atomic::Ordering;

use sea_orm::{ConnectionTrait, DbErr};

use self::assemble::{AssembledStatement, assemble};
use self::cache::StatementCache;
use self::failure::fall_back_or_fail;
use self::json_depth::check_json_depth;
use self::shape::StatementShape;
use self::table::TableKind;
use super::outcome::Outcome;
use super::write::ResultMode;
use crate::capture::data::{AnyEntity, Operation};
use crate::capture::schema::catalog::may_change_a_key;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::schema::lookup::upsert_may_cascade;
use crate::connection::Conn;
use crate::transaction::{Written, in_one_statement};

pub(super) use self::request::{Attempt, Fallback, Request};

/// Runs a captured write and inserts its events in a single statement.
///
/// Returns [`Attempt::Fallback`], without having written anything, if that is not possible.
///
/// # Errors
/// Returns an error if the write is rejected before it runs, or if a statement fails. A failed
/// statement aborts the surrounding transaction, as always on PostgreSQL.
pub(super) async fn run(conn: Conn<'_>, request: &Request<'_>) -> Result<Attempt, DbErr> {
    let entity = request.entity;
    let mode = request.mode;

    let Some(cache) = StatementCache::for_entity(conn, entity) else {
        return Ok(Attempt::Fallback(Fallback::Entity));
    };
    let table_kind = cache.table_kind(conn, entity).await?;
    if table_kind == TableKind::HasRules {
        return Ok(Attempt::Fallback(Fallback::Rules));
    }
    if is_cascading_delete(request, cache) {
        return Ok(Attempt::Fallback(Fallback::Cascade));
    }

    let parameters = request.write.body.parameters();
    check_json_depth(entity, request.write, parameters)?;

    let shape = StatementShape::new(conn, request, table_kind).await;
    let Some(cached) = cache.get_or_build(shape, request) else {
        return Ok(Attempt::Fallback(Fallback::Statement));
    };
    if cache.guard_flag(&cached).load(Ordering::Relaxed) {
        return Ok(Attempt::Fallback(Fallback::Cascade));
    }
    if upsert_may_cascade(conn, entity, &cached.upserted_columns).await? {
        // The multi-statement strategy rejects the upsert, unless it can rule the cascade out.
        return Ok(Attempt::Fallback(Fallback::Cascade));
    }

    let assembled = assemble(conn, entity, &cached, parameters)?;
    if assembled.exceeds_bind_limit() {
        return Ok(Attempt::Fallback(Fallback::BindLimit));
    }

    // Executing consumes the statement, so keep its text. After an error, `fall_back_or_fail` uses
    // the text to determine whether the write or the INSERT of its events failed.
    let sql = assembled.statement.sql.clone();
    let result = in_one_statement(conn, move |conn| Box::pin(execute(conn, assembled, mode))).await;

    let guard_fired = match &result {
        Ok(outcome) => outcome.affected == 0 && guard::fired_silently(conn, request).await?,
        Err(error) => guard::is_guard_error(error),
    };
    if guard_fired {
        cache.guard_flag(&cached).store(true, Ordering::Relaxed);
        return Ok(Attempt::Fallback(Fallback::Cascade));
    }
    match result {
        Ok(outcome) => Ok(Attempt::Written(outcome)),
        Err(error) => fall_back_or_fail(conn, entity, cache, &sql, error),
    }
}

/// Returns true if `entity` can use this strategy on `conn`, and `cause` is unlikely to trigger a
/// foreign key action. This is only an estimate, and runs no query.
pub(super) fn expects_no_cascade(conn: Conn<'_>, entity: &AnyEntity, cause: &ParentChange) -> bool {
    StatementCache::for_entity(conn, entity).is_some_and(|cache| match cause {
        ParentChange::Delete => !cache.cascades_on_delete(),
        ParentChange::Update(_) => !may_change_a_key(entity, cause),
    })
}

/// Returns true if the request is a DELETE whose foreign keys have not been looked up, on a table
/// whose deletes are known to cascade.
///
/// Such a DELETE is not attempted. Its foreign key guard would keep it from deleting rows, but the
/// DELETE could still fire the table's statement-level triggers.
fn is_cascading_delete(request: &Request<'_>, cache: &StatementCache) -> bool {
    request.checks_cascades
        && request.write.operation == Operation::Delete
        && cache.cascades_on_delete()
}

/// Executes the statement, and returns its outcome with the wakeup signals to send.
///
/// The signals are discarded if the statement wrote no row. They are kept if `skip_unchanged` has
/// dropped every event, because the statement does not report that. A signal is only a hint.
async fn execute(
    conn: Conn<'_>,
    assembled: AssembledStatement,
    mode: ResultMode,
) -> Result<Written<Outcome>, DbErr> {
    let AssembledStatement { statement, signals } = assembled;
    let outcome = if mode == ResultMode::Rows {
        Outcome::from_rows(conn.query_all_raw(statement).await?, mode)
    } else {
        Outcome::from_result(conn.execute_raw(statement).await?)
    };
    if outcome.affected == 0 {
        return Ok(Written::without_events(outcome));
    }
    Ok(Written {
        value: outcome,
        signals,
    })
}
