//! Plans a write and runs it with the first strategy that can perform it.

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use sea_orm::DbErr;

use super::capture_off;
use super::multi_statement;
use super::outcome::Outcome;
use super::path::Path;
use super::plan::{CascadeLookup, Plan};
use super::single_statement::{self, Attempt, Fallback, Request};
use super::write::{ResultMode, Write};
use crate::capture::data::any_entity::AnyEntity;
use crate::connection::Conn;
use crate::context::is_capture_off;
use crate::error::{PlainCall, is_missing_column};
use crate::logs::Chain;

/// Whether the engine ran a write.
#[derive(Debug)]
pub(crate) enum Handled<T> {
    /// The engine ran the write and wrote its events, unless capture is off.
    Captured(T),
    /// The write cannot produce an event and has not run. The caller has to run it.
    Passthrough,
}

impl<T> Handled<T> {
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Handled<U> {
        match self {
            Self::Captured(value) => Handled::Captured(convert(value)),
            Self::Passthrough => Handled::Passthrough,
        }
    }
}

/// Plans a write of `entity`, and runs it if it may produce events.
///
/// # Errors
/// Returns the errors of [`Plan::new`] and [`run`], [converted](PlainCall::convert) for the
/// statement that SeaORM would run.
pub(crate) async fn capture(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    write: Write,
    mode: ResultMode,
) -> Result<Handled<Outcome>, DbErr> {
    let call = PlainCall::returning_rows(mode == ResultMode::Rows && conn.can_use_returning());
    let result = plan_and_run(conn, entity, write, mode).await;
    result.map_err(|error| call.convert(error))
}

async fn plan_and_run(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    write: Write,
    mode: ResultMode,
) -> Result<Handled<Outcome>, DbErr> {
    if capture_off::checks_with_clauses(conn) {
        write.check_with_clause(conn, true).await?;
    }
    if is_capture_off() {
        let outcome = Box::pin(capture_off::run_for_entity(conn, entity, write, mode)).await?;
        return Ok(outcome.map_or(Handled::Passthrough, Handled::Captured));
    }
    match Plan::new(conn, entity, write).await? {
        Some(plan) => run(conn, plan, mode).await.map(Handled::Captured),
        None => Ok(Handled::Passthrough),
    }
}

/// Like [`capture`], but returns only the number of affected rows.
///
/// The future is boxed, so that generic callers do not prove it `Send` again.
pub(crate) fn count<'a>(
    conn: Conn<'a>,
    entity: &'static AnyEntity,
    write: Write,
) -> BoxFuture<'a, Result<Handled<u64>, DbErr>> {
    Box::pin(async move {
        let handled = capture(conn, entity, write, ResultMode::Count).await?;
        Ok(handled.map(|outcome| outcome.affected))
    })
}

/// Runs a planned write and writes its events, in a single statement if possible.
///
/// # Errors
/// Returns the statement's error, or [`Error::Unsupported`](crate::Error::Unsupported) if its rows
/// cannot be determined. In both cases nothing is written.
pub(crate) fn run(
    conn: Conn<'_>,
    mut plan: Plan,
    mode: ResultMode,
) -> BoxFuture<'_, Result<Outcome, DbErr>> {
    let entity = plan.entity;
    let write = async move {
        let mut attempt = try_single_statement(conn, &plan, mode).await?;
        if matches!(attempt, Attempt::Fallback(_))
            && matches!(plan.lookup, CascadeLookup::OnFallback)
        {
            plan.lookup = CascadeLookup::Done(plan.look_up_cascades(conn).await?);
            // Try again. The first try checked for cascades in SQL, and that check stops the write
            // for any foreign key action, even one that leads to no captured rows. If the lookup
            // found no cascade to captured rows, this try runs without the check.
            attempt = try_single_statement(conn, &plan, mode).await?;
        }
        match attempt {
            Attempt::Written(outcome) => {
                Path::SingleStatement.log(&entity.table, plan.write.operation, None);
                Ok(outcome)
            }
            Attempt::Fallback(fallback) => multi_statement::run(conn, plan, mode, fallback).await,
        }
    };
    Box::pin(write.inspect_err(move |error| explain_missing_column(entity, error)))
}

/// Logs the fix if a write failed for a missing column. The error itself stays the driver's,
/// because callers match on it.
fn explain_missing_column(entity: &AnyEntity, error: &DbErr) {
    if is_missing_column(error) {
        tracing::warn!(
            name: "hare.column_missing",
            model = %entity.label, error = %Chain(error),
            "a captured write failed for a missing column, and capture reads the entity's fields \
             even if the write does not set them; apply the pending migrations, or run the write \
             inside `hare_seaorm::without_capture` if it is part of an older migration"
        );
    }
}

/// Tries to run the write and insert its events in one statement. Returns [`Attempt::Fallback`] if
/// nothing was written and another way is needed.
///
/// A single statement only emits events for the rows that it writes itself, so it cannot perform a
/// write that cascades to captured rows. If the foreign keys have not been looked up yet, the
/// statement has to check for cascades itself.
async fn try_single_statement(
    conn: Conn<'_>,
    plan: &Plan,
    mode: ResultMode,
) -> Result<Attempt, DbErr> {
    if !plan.is_captured {
        return Ok(Attempt::Fallback(Fallback::Cascade));
    }
    let checks_cascades = match plan.lookup {
        CascadeLookup::Done(Some(_)) | CascadeLookup::AfterLockingRows => {
            return Ok(Attempt::Fallback(Fallback::Cascade));
        }
        CascadeLookup::Done(None) => false,
        CascadeLookup::OnFallback | CascadeLookup::PerAttempt => true,
    };
    let request = Request {
        entity: plan.entity,
        write: &plan.write,
        mode,
        checks_cascades,
    };
    single_statement::run(conn, &request).await
}
