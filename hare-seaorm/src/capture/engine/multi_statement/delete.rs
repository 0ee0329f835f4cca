//! Runs a captured DELETE.
//!
//! If `RETURNING` provides everything that the events need, the caller's statement runs with that
//! clause added. Otherwise the rows are locked and read first.
//!
//! Invariant: only rows that no longer exist get a delete event. If the database deletes fewer rows
//! than were locked, a trigger may have skipped some, so the locked rows are looked up again.
//! Tested in `tests/capture/kept.rs`.

use std::borrow::Cow;
use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::DbErr;

use super::writer::Writer;
use crate::capture::data::{Key, Operation};
use crate::capture::engine::cascade::{DependentRows, OwnRows};
use crate::capture::engine::emit::build_events;
use crate::capture::engine::find::keys::non_unique_key;
use crate::capture::engine::find::{LockedRows, Spool, existing_keys};
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::path::Path;
use crate::capture::engine::scope::{Counts, Failure, Mismatch, Next, Scope};
use crate::capture::engine::write::ResultMode;
use crate::capture::sql::Clauses;
use crate::error::is_rejected_by_rule;
use crate::transaction::Written;

/// Runs a delete and emits its events. `locked` holds the rows to delete, if the caller has already
/// locked them.
pub(super) async fn run(
    writer: &Writer<'_>,
    path: Path,
    clauses: &Clauses,
    locked: Option<LockedRows>,
) -> Result<Written<Outcome>, Failure> {
    if path == Path::Returning {
        let cascade = DependentRows::default();
        let statement = writer.marked(clauses.clone(), &cascade);
        let (rows, outcome) = writer.query(statement, writer.reader()).await?;
        return Ok(emit_deletes(writer, rows, &HashSet::new(), cascade, outcome).await?);
    }

    let (mut locked, mut cascade) = lock(writer, clauses, locked).await?;
    let (write, statement) = writer
        .plan_locked(clauses, &mut locked, cascade.own_rows)
        .await?;
    let statement = writer.marked(statement, &cascade);
    let (scope, mut rows) = (write.scope, locked.rows);

    // The count is enough if the statement can delete no other rows than the locked ones.
    let is_one_row = clauses.filter.names_one_key(writer.entity) && rows.len() <= 1;
    let needs_keys = scope == Scope::Original && !is_one_row;
    let uses_returning = writer.has_returning() && !writer.facts().prefers_select();
    let (outcome, survivors) = if uses_returning && (needs_keys || writer.mode == ResultMode::Rows)
    {
        delete_with_returning(writer, scope, statement, &mut rows).await?
    } else {
        let outcome = write.execute(writer.conn, statement.into_sql(None)).await?;
        let outcome = Outcome::from_result(outcome);
        let counts = write.counts(outcome.affected);
        let survivors = verify_count(writer, scope, counts, needs_keys, &mut rows).await?;
        (outcome, survivors)
    };
    if !survivors.is_empty() {
        // The children of the skipped rows still exist too, and must get no delete event.
        cascade.require_delete_check();
    }
    Ok(emit_deletes(writer, rows, &survivors, cascade, outcome).await?)
}

/// Locks the rows of the delete unless they are `locked`, and the rows that it cascades to.
///
/// On MySQL, a row that the statement's own cascade has removed does not count towards its `LIMIT`.
/// This locks further rows, until the limit is reached by those that the cascade cannot remove.
async fn lock(
    writer: &Writer<'_>,
    clauses: &Clauses,
    mut locked: Option<LockedRows>,
) -> Result<(LockedRows, DependentRows), Failure> {
    let Writer { conn, attempt, .. } = *writer;
    let is_first_choice = attempt.scope.is_none() && !clauses.filter.is_volatile();
    let limit = clauses.filter.limit();
    let limit = limit.filter(|_| is_first_choice && !writer.has_returning());
    let mut clauses = Cow::Borrowed(clauses);
    loop {
        let mut target = writer.target(&clauses)?;
        if let Some(cascades) = writer.cascades {
            target.lock_for = cascades.statement_lock(conn, &clauses, attempt).await?;
        }
        let mut locked = match locked.take() {
            Some(locked) => locked,
            None => target.lock().await?,
        };
        let cascade = writer.find_dependent_rows(&mut locked.rows).await?;
        let rows = locked.rows.len() as u64;
        match (cascade.own_rows, limit) {
            (OwnRows::Deleted { locked: removed }, Some(limit))
                if rows - removed < limit && Some(rows) == clauses.filter.limit() =>
            {
                clauses.to_mut().filter.set_limit(2 * rows);
            }
            // Under READ COMMITTED, new rows can displace those that the longer read was for.
            (OwnRows::None | OwnRows::Deleted { locked: 0 }, Some(limit)) if rows > limit => {
                return Err(Mismatch::followed_by(Next::StartOver));
            }
            _ => return Ok((locked, cascade)),
        }
    }
}

/// Verifies that a delete without `RETURNING` has removed only `locked` rows. Returns the keys of
/// the locked rows that still exist.
async fn verify_count(
    writer: &Writer<'_>,
    scope: Scope,
    counts: Counts<'_>,
    needs_keys: bool,
    locked: &mut Spool,
) -> Result<HashSet<Key>, Failure> {
    let mut survivors = HashSet::new();
    if counts.affected < counts.locked || (needs_keys && counts.needs_lookup(scope)) {
        let keys = locked.keys(0..locked.len())?;
        survivors = existing_keys(writer.conn, writer.entity, &keys).await?;
    }
    counts.verify(scope, !survivors.is_empty())?;
    if counts.affected + survivors.len() as u64 > counts.locked {
        return Err(non_unique_key(writer.entity).into());
    }
    Ok(survivors)
}

/// Runs the delete, and verifies that it returns only `locked` rows. Returns its outcome, and the
/// keys of the locked rows that still exist.
async fn delete_with_returning(
    writer: &Writer<'_>,
    scope: Scope,
    statement: Clauses,
    locked: &mut Spool,
) -> Result<(Outcome, HashSet<Key>), Failure> {
    let is_original = scope == Scope::Original;
    let mut reader = writer.reader();
    reader.whole_rows = writer.mode == ResultMode::Rows;
    let (mut deleted, outcome) = match writer.query(statement, reader).await {
        // A restricted statement needs no `RETURNING`.
        Err(error) if is_original && is_rejected_by_rule(&error) => {
            return Err(Mismatch::retry_with(Scope::Locked));
        }
        result => result?,
    };
    // A key can occur several times if the entity declares only a part of the table's key.
    let mut remaining = locked.keys(0..locked.len())?.into_iter().counts();
    let has_duplicates = remaining.len() < locked.len();
    for index in 0..deleted.len() {
        match remaining.get_mut(&deleted.take(index)?.key()) {
            Some(count @ 1..) => *count -= 1,
            _ if is_original => return Err(Mismatch::retry_with(Scope::Locked)),
            _ => return Err(non_unique_key(writer.entity).into()),
        }
    }
    remaining.retain(|_, count| *count > 0);
    if has_duplicates && !remaining.is_empty() {
        return Err(non_unique_key(writer.entity).into());
    }
    // A cascade or a trigger may have deleted a row before the statement reached it.
    let keys = Vec::from_iter(remaining.into_keys());
    Ok((
        outcome,
        existing_keys(writer.conn, writer.entity, &keys).await?,
    ))
}

/// Emits the events of `cascade`, and then a delete event for each of `rows` except `survivors`.
async fn emit_deletes(
    writer: &Writer<'_>,
    mut rows: Spool,
    survivors: &HashSet<Key>,
    cascade: DependentRows,
    outcome: Outcome,
) -> Result<Written<Outcome>, DbErr> {
    let entity = writer.entity;
    let mut chunks = rows.chunks(entity);
    // An entity that does not capture deletes still needs the events of the cascade.
    chunks.retain(|_| entity.operations.contains(Operation::Delete));
    let mut batches = chunks.into_iter().map(|range| {
        let mut rows = rows.take_all(range)?;
        rows.retain(|row| survivors.is_empty() || !survivors.contains(&row.key()));
        let changes: Vec<_> = rows.iter().map(|row| row.deleted(entity)).collect();
        build_events(entity, &changes)
    });
    Ok(Written {
        signals: cascade.emit(writer.conn, &mut batches).await?,
        value: outcome,
    })
}
