//! Handles the failure of a statement that combines a write and its events. The write either falls
//! back to the multi-statement strategy or returns an error.

use sea_orm::DbErr;

use super::cache::StatementCache;
use super::event::insert_start;
use super::request::{Attempt, Fallback};
use super::table::TableKind;
use super::target::declared_name;
use super::{key_change, tenant};
use crate::capture::data::{AnyEntity, AnyOutbox};
use crate::capture::engine::emit::WRITING_EVENT;
use crate::connection::{Conn, Kind};
use crate::error::{
    Error, ErrorLocation, error_location, is_rejected_by_extension, is_rejected_by_rule,
};

/// The fix for a table that an extension manages.
const PORTABLE_HINT: &str = "set `strategy = \"portable\"` in `#[hare(capture(...))]`, \
    or `STRATEGY` in the entity's profile";

/// Handles the `error` of the statement `sql`.
///
/// The multi-statement strategy avoids the error for a table with rules, which is then recorded in
/// `cache`. On a pool, it leads to [`Attempt::Fallback`].
///
/// # Errors
/// - If the multi-statement strategy avoids the error but `conn` is a transaction, returns
///   [`Error::Retryable`].
/// - If an update changed a row's ordering key, or a tenant is too long, returns
///   [`Error::Validation`].
/// - If Citus or TimescaleDB rejected the statement, returns [`Error::Unsupported`].
/// - If inserting the events failed, returns an error about the outbox.
/// - Otherwise the caller's write failed, and `error` is returned unchanged.
pub(super) fn fall_back_or_fail(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cache: &StatementCache,
    sql: &str,
    error: DbErr,
) -> Result<Attempt, DbErr> {
    if is_rejected_by_rule(&error) {
        cache.set_table_kind(TableKind::HasRules);
        if matches!(conn.kind(), Kind::Pool(_)) {
            return Ok(Attempt::Fallback(Fallback::Rules));
        }
        // A transaction cannot fall back, because the failed statement has aborted it.
        return Err(DbErr::from(Error::Retryable {
            what: "a captured write",
            reason: "the table now has rules or is a view; roll back and retry the transaction"
                .to_owned(),
            source: Some(error),
        }));
    }
    if let Some(refusal) = key_change::refusal(entity, &error).or_else(|| tenant::refusal(&error)) {
        return Err(refusal.into());
    }
    if is_rejected_by_extension(&error) {
        let what = format!("this write of `{entity}` in one statement");
        let reason = format!(
            "if it works without capture on a Citus table or a TimescaleDB hypertable, \
             {PORTABLE_HINT} ({error})"
        );
        return Err(Error::unsupported(what, reason).into());
    }
    match failed_outbox(entity, &error, sql) {
        Some(outbox) => Err(Error::writing_to(outbox.event_table(), WRITING_EVENT, error).into()),
        None => Err(error),
    }
}

/// Returns the outbox or history table whose INSERT made the statement `sql` fail, if any did.
fn failed_outbox<'e>(entity: &'e AnyEntity, error: &DbErr, sql: &str) -> Option<&'e AnyOutbox> {
    // `outboxes` must yield the outbox before the history table. `is_caused_by` accepts any error
    // position from the start of a table's INSERT onwards. The outbox INSERT comes last in `sql`,
    // so an error inside it would match the history table too.
    entity
        .outboxes()
        .find(|outbox| is_caused_by(outbox, error, sql))
}

/// Returns true if `error` names the table of `outbox`, or if its position in `sql` is at or after
/// the start of the INSERT into that table.
fn is_caused_by(outbox: &AnyOutbox, error: &DbErr, sql: &str) -> bool {
    match error_location(error) {
        // A missing privilege has no location.
        None => outbox.event_table().explain_denial(error).is_some(),
        Some(ErrorLocation::Table(table)) => table == outbox.table.table,
        // PostgreSQL's position is 1-based and counts characters, not bytes.
        Some(ErrorLocation::Position(position)) => sql
            .find(&insert_start(&declared_name(outbox)))
            .is_some_and(|start| sql[..start].chars().count() < position),
    }
}
