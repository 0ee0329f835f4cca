//! Runs a captured DELETE.
//!
//! If `RETURNING` provides everything that the events need, the caller's statement runs with that
//! clause added. Otherwise the rows are locked and read first, and then deleted in batches.
//!
//! Invariant: only rows that no longer exist get a delete event. If the database deletes fewer rows
//! than were locked, a trigger may have skipped some, so the locked rows are looked up again.
//! Tested in `tests/it/capture/kept.rs`.

use sea_orm::sea_query::DeleteStatement;
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::errors::{concurrent_change_error, unsupported_statement};
use super::target::{Scope, Target, primary_keys, unconditional_delete, with_condition};
use super::writer::{Extent, Writer};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation;
use crate::capture::engine::cascade::reached::existing_keys;
use crate::capture::engine::emit::{EventBatch, build_events, emit};
use crate::capture::engine::find::keys::matches_keys;
use crate::capture::engine::find::{LockedRows, RowOrKey};
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::{ResultMode, Write};
use crate::capture::sql::RowFilter;
use crate::error::Error;
use crate::transaction::Written;

/// Runs a delete and emits its events. `locked` holds the rows to delete, if the caller has already
/// locked them.
pub(super) async fn run(
    writer: &Writer<'_>,
    statement: &DeleteStatement,
    extent: Extent,
    locked: Option<LockedRows>,
) -> Result<Written<Outcome>, DbErr> {
    let is_returning_enough =
        writer.has_returning() && !writer.needs_result() && writer.cascades.is_none();
    if extent == Extent::Whole && is_returning_enough {
        run_with_returning(writer, statement).await
    } else {
        run_by_keys(writer, statement, locked).await
    }
}

/// Runs the caller's statement with `RETURNING`, and emits an event for each returned row.
async fn run_with_returning(
    writer: &Writer<'_>,
    statement: &DeleteStatement,
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let write = Write::Delete(statement.clone());
    let returned = writer.query_rows(write, writer.returning()).await?;
    let events = delete_events(entity, &writer.reader().read_all(&returned)?);
    emit(conn, events, Outcome::from_rows(returned, writer.mode)).await
}

/// Locks the rows, unless they are already `locked`, and deletes them batch by batch.
async fn run_by_keys(
    writer: &Writer<'_>,
    statement: &DeleteStatement,
    locked: Option<LockedRows>,
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let mut target = Target::of_delete(conn, entity, statement, writer.mode)
        .ok_or_else(|| unsupported_statement(entity, "a delete with a WITH clause"))?;
    // Read whole rows if the delete cascades. Child rows are found by the values that they
    // reference, which need not be in the primary key.
    target.reader.whole_rows |= writer.cascades.is_some();
    let mut written = Written::without_events(Outcome::default());
    let mut batches = target.batches(locked, writer.needs_result()).await?;
    while let Some(batch) = batches.next().await? {
        if conn.backend() == DbBackend::Postgres {
            // Count the locked rows that earlier batches have deleted through foreign keys. An
            // unbatched DELETE would count them too, because PostgreSQL runs foreign key actions
            // only after the statement.
            written.value.affected += (batch.locked_count - batch.rows.len()) as u64;
        }
        if !writer.can_skip_batch(&batch.rows) {
            write_batch(writer, statement, batch.scope, batch.rows, &mut written).await?;
        }
    }
    Ok(written)
}

/// Deletes one batch of locked rows, emits its events and adds its outcome to `written`.
async fn write_batch(
    writer: &Writer<'_>,
    statement: &DeleteStatement,
    scope: Scope<'_>,
    mut rows: Vec<RowOrKey>,
    written: &mut Written<Outcome>,
) -> Result<(), DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let mut delete = match scope {
        Scope::Keys(filter) => BatchDelete::by_keys(writer, filter, &rows),
        Scope::Original => BatchDelete::without_fallback(statement.clone()),
    };
    // Create the future and await it separately. `rows` is not `Sync`, so it must not be borrowed
    // across the await.
    let find_dependents = writer.find_dependent_rows(&rows);
    let mut cascade = find_dependents.await?;
    delete.statement.and_where_option(writer.mark(&cascade));

    let expected = rows.len() as u64;
    let deleted = delete.execute(writer, expected, &mut written.value).await?;
    written.value.affected += deleted;

    // If too few rows were deleted, find the rows that still exist, so that they get no event. A
    // delete by keys on MySQL needs no such check, because a MySQL trigger cannot skip a row. A low
    // count there means that a foreign key deleted some of `rows` before the statement reached
    // them.
    let is_original = matches!(scope, Scope::Original);
    let may_skip_rows = is_original || conn.backend() != DbBackend::MySql;
    if deleted < expected && may_skip_rows {
        let keys = primary_keys(&rows);
        let skipped = existing_keys(conn, entity, &keys).await?;
        if !skipped.is_empty() {
            rows.retain(|row| !skipped.contains(&row.key()));
            // The children of the skipped rows still exist too, and must get no delete event.
            cascade.require_delete_check();
        }
    }
    if is_original && deleted > rows.len() as u64 {
        return Err(concurrent_change_error(entity, "a delete").into());
    }

    // An entity that does not capture deletes still needs the events of the cascade.
    let events = if entity.operations.contains(Operation::Delete) {
        delete_events(entity, &rows)
    } else {
        build_events(entity, &[])
    };
    // Free the batch before the cascade's events are built.
    drop(rows);
    let signals = cascade.emit(conn, Some(events?)).await?;
    written.signals.join(signals);
    Ok(())
}

fn delete_events(entity: &'static AnyEntity, rows: &[RowOrKey]) -> Result<EventBatch, Error> {
    let changes: Vec<_> = rows.iter().map(|row| row.deleted(entity)).collect();
    build_events(entity, &changes)
}

/// The statements that delete one batch.
struct BatchDelete {
    statement: DeleteStatement,
    /// Runs if `statement` deletes fewer rows than the batch has. Only used on MySQL.
    fallback: Option<DeleteStatement>,
}

impl BatchDelete {
    fn without_fallback(statement: DeleteStatement) -> Self {
        Self {
            statement,
            fallback: None,
        }
    }

    /// Builds a delete of `rows` by their primary keys.
    ///
    /// For many keys of a small table, MySQL scans and locks the whole table, and a DELETE cannot
    /// force an index. On MySQL the statement therefore also has the caller's condition from
    /// `filter`, which limits the scan. That condition may no longer match all locked rows, so a
    /// fallback statement deletes the rest by their keys alone.
    fn by_keys(writer: &Writer<'_>, filter: &RowFilter, rows: &[RowOrKey]) -> Self {
        let Writer { conn, entity, .. } = *writer;
        let mut by_keys = unconditional_delete(entity);
        by_keys.cond_where(matches_keys(conn.backend(), entity, &primary_keys(rows)));
        if conn.backend() != DbBackend::MySql {
            return Self::without_fallback(by_keys);
        }
        if let Some(order_by) = &filter.order
            && let Some((expr, order)) = order_by.as_order(DbBackend::MySql)
        {
            // Keep the caller's `ORDER BY`. MySQL checks foreign keys row by row, so the caller may
            // rely on the order to delete a child before its parent.
            by_keys.order_by_expr(expr, order);
        }
        if filter.condition.is_some()
            && let Some(statement) = with_condition(&by_keys, filter)
        {
            return Self {
                statement,
                fallback: Some(by_keys),
            };
        }
        Self::without_fallback(by_keys)
    }

    /// Deletes the batch, which has `expected` rows, and returns the count that the database
    /// reports. Stores the returned rows or the `ExecResult` in `outcome` if the caller wants them.
    async fn execute(
        mut self,
        writer: &Writer<'_>,
        expected: u64,
        outcome: &mut Outcome,
    ) -> Result<u64, DbErr> {
        let Writer { conn, entity, .. } = *writer;
        if writer.mode == ResultMode::Rows && writer.has_returning() {
            self.statement.returning(writer.returning());
            let returned = conn.query_all(&self.statement).await?;
            let deleted = returned.len() as u64;
            outcome.rows.extend(returned);
            return Ok(deleted);
        }
        let result = conn.execute(&self.statement).await?;
        let mut deleted = result.rows_affected();
        if deleted < expected
            && let Some(fallback) = &self.fallback
        {
            // The fallback deletes nothing if a foreign key has already deleted the rows that
            // `result` does not count.
            let deleted_by_fallback = conn.execute(fallback).await?.rows_affected();
            if deleted_by_fallback > 0 && writer.needs_result() {
                // Fail, because the caller would receive `result`, which does not count the rows
                // that the fallback deleted.
                return Err(concurrent_change_error(entity, "a delete").into());
            }
            deleted += deleted_by_fallback;
        }
        outcome.result = writer.needs_result().then_some(result);
        Ok(deleted)
    }
}
