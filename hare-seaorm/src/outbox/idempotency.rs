//! Inserts custom events, and keeps at most one event per idempotency key. The first writer wins.
//!
//! The *holder* of a key is the stored event that has that key. The *unique key* is the table's
//! unique index on the idempotency key, which may include other columns. Text keys are compared
//! byte for byte on every database.
//!
//! Invariant: an event is reported as new only if this call's INSERT added it. If its key is
//! already in use, the call returns the holder or an error. The result of the INSERT decides which
//! case applies, never a comparison of ids. Tested in `tests/it/outbox/idempotency.rs`.
//!
//! PostgreSQL and SQLite skip a row that conflicts on the declared unique key, and fail on any
//! other conflict. MySQL cannot skip conflicts on one key only, so there the INSERT fails, which
//! rolls back only that statement. The holder is then looked up. On all three databases, the INSERT
//! waits for any transaction that is writing the same key.

use std::collections::{HashMap, HashSet};

use itertools::Itertools;
use sea_orm::{ColumnTrait, ColumnType, DbBackend, DbErr, IdenStatic, ModelTrait, Value};

use super::enqueued::Enqueued;
use super::tenant::check_holder;
use super::validation::missing_unique_key_error;
use crate::connection::{Conn, Visibility};
use crate::error::{
    ConfigError, Error, ErrorClass, EventTable, is_invisible_conflict, is_missing_unique_key,
    violated_key_ends_with,
};
use crate::event::{OutboxEntity, OutboxEvent};
use crate::logs::Chain;
use crate::store::write::idempotency::{find, has_snapshot_isolation, has_unique_key, key_of};
use crate::store::write::insert::{InsertOutcome, NewEvent, insert_new};

/// The operation that errors name when writing an event fails.
pub(super) const DURING: &str = "writing an event";

const HOLDER_INVISIBLE_REASON: &str = "the idempotency key belongs to an event that was committed \
    after this transaction's snapshot; retry the transaction";

const HOLDER_DELETED_REASON: &str =
    "the event with the same idempotency key was deleted concurrently";

/// Returns true if [`write()`] failed because the holder of a key was deleted between the INSERT
/// and the lookup.
pub(super) fn is_holder_deleted(error: &Error) -> bool {
    matches!(error, Error::Retryable { reason, .. } if reason == HOLDER_DELETED_REASON)
}

/// Inserts the events in order, and returns one result per event, in the same order.
///
/// An event whose idempotency key is in use is not inserted. Its result is the key's holder.
pub(super) async fn write<E: OutboxEntity>(
    conn: Conn<'_>,
    events: &[NewEvent],
) -> Result<Vec<Enqueued<E::Model>>, Error> {
    if events.iter().any(|event| event.idempotency_key.is_some())
        && conn.backend() == DbBackend::MySql
    {
        // Check that the table has its unique index on the idempotency key. Without that index,
        // MySQL would insert duplicates without an error.
        check_unique_key_exists::<E>(conn).await?;
    }
    // One entry per event: the inserted row, or `None` if the event conflicted.
    let mut rows: Vec<Option<E::Model>> = Vec::with_capacity(events.len());
    let mut conflicts = Vec::new();
    for run in split_into_runs(events) {
        let mut outcome = insert_run::<E>(conn, run).await?;
        for event in run {
            let row = outcome.inserted.remove(&event.id);
            if row.is_none() {
                conflicts.push(Conflict {
                    event,
                    index: rows.len(),
                    insert_error: outcome.rejected.remove(&event.id),
                });
            }
            rows.push(row);
        }
    }
    let mut holders = find_holders::<E>(conn, &conflicts).await?;
    check_holders_came_first::<E>(&rows, &conflicts, &holders)?;
    for (index, holder) in &holders {
        check_holder::<E>(holder, &events[*index])?;
    }
    rows.into_iter()
        .enumerate()
        .map(|(index, row)| {
            let is_new = row.is_some();
            let event = row
                .or_else(|| holders.remove(&index))
                .ok_or_else(|| Error::database(DURING, DbErr::RecordNotInserted))?;
            Ok(Enqueued::new(event, is_new))
        })
        .collect()
}

/// An event that was not inserted because it conflicts with a stored row.
struct Conflict<'e> {
    event: &'e NewEvent,
    /// The index of the event in the slice passed to [`write()`].
    index: usize,
    /// MySQL's duplicate-key error, which may be about any unique key of the table. `None` on
    /// PostgreSQL and SQLite, which skip the row without an error.
    insert_error: Option<DbErr>,
}

/// Checks that no conflicting event is mistaken for a duplicate of a later event in the same batch.
/// Fails with the conflicting event's INSERT error if one is. Only MySQL reports such errors.
///
/// For example, events A and B have the same idempotency key. A is rejected because its id already
/// exists, and B is then inserted. The lookup finds B as the holder of A's key. But the key was
/// still free when A failed, so A is not a duplicate.
///
/// `rows` and `holders` are both indexed by [`Conflict::index`].
fn check_holders_came_first<E: OutboxEntity>(
    rows: &[Option<E::Model>],
    conflicts: &[Conflict<'_>],
    holders: &HashMap<usize, E::Model>,
) -> Result<(), Error> {
    let index_by_sequence: HashMap<i64, usize> = rows
        .iter()
        .enumerate()
        .filter_map(|(index, row)| Some((row.as_ref()?.sequence(), index)))
        .collect();
    for conflict in conflicts {
        if let Some(insert_error) = &conflict.insert_error
            && let Some(holder) = holders.get(&conflict.index)
            && let Some(&holder_index) = index_by_sequence.get(&holder.sequence())
            && holder_index > conflict.index
        {
            return Err(Error::database(DURING, insert_error.clone()));
        }
    }
    Ok(())
}

/// Splits the events into *runs*: consecutive events that can share an INSERT.
///
/// An event whose id already occurs in the current run starts a new run. The inserted rows are
/// matched to their events by id, so the ids in a run must be distinct.
fn split_into_runs(events: &[NewEvent]) -> impl Iterator<Item = &[NewEvent]> {
    let mut ids = HashSet::new();
    events.chunk_by(move |event, next| {
        ids.insert(event.id);
        let is_same_run = event.can_share_statement(next) && !ids.contains(&next.id);
        if !is_same_run {
            ids.clear();
        }
        is_same_run
    })
}

/// Inserts one run of events, except those whose idempotency key is in use.
///
/// Returns the inserted rows by event id. On MySQL, also returns the duplicate-key error of each
/// rejected event.
async fn insert_run<E: OutboxEntity>(
    conn: Conn<'_>,
    run: &[NewEvent],
) -> Result<InsertOutcome<E::Model>, Error> {
    let has_idempotency_key = run.iter().any(|event| event.idempotency_key.is_some());
    let entity = E::default();
    let table = EventTable {
        schema: entity.schema_name(),
        name: entity.table_name(),
        privileges: "SELECT, INSERT",
    };
    let write_error = |source| Error::writing_to(table, DURING, source);
    match insert_new::<E>(conn, run).await {
        Ok(outcome) => Ok(outcome),
        Err(source) if !has_idempotency_key => Err(write_error(source)),
        Err(source) if is_invisible_conflict(&source) => Err(Error::Integrity {
            reason: HOLDER_INVISIBLE_REASON.to_owned(),
            source: Some(source),
        }),
        Err(source) if is_missing_unique_key(&source) => {
            Err(missing_unique_key_error::<E>().into())
        }
        Err(source) if conn.backend() == DbBackend::Sqlite && ErrorClass::of(&source).is_none() => {
            // The error may mean that the table lacks the unique key, for which SQLite has no
            // specific error code. Check whether the key exists, to report that case clearly.
            check_unique_key_exists::<E>(conn).await?;
            Err(Error::database(DURING, source))
        }
        Err(source) => Err(write_error(source)),
    }
}

/// Looks up the holder of each conflicting event's key. Returns the holders by [`Conflict::index`].
async fn find_holders<E: OutboxEntity>(
    conn: Conn<'_>,
    conflicts: &[Conflict<'_>],
) -> Result<HashMap<usize, E::Model>, Error> {
    if conflicts.is_empty() {
        return Ok(HashMap::new());
    }
    let events: Vec<&NewEvent> = conflicts.iter().map(|conflict| conflict.event).collect();
    // On MySQL, an insert that failed on its key has locked it, so the holder is committed or the
    // transaction's own. After any other failure, it could be another transaction's.
    let has_locked_key = |conflict: &Conflict<'_>| {
        let error = conflict.insert_error.as_ref();
        error.is_some_and(|error| violated_key_ends_with(error, "idempotency_key"))
    };
    let visibility = match conflicts.iter().all(has_locked_key) {
        true => Visibility::Uncommitted,
        false => Visibility::Committed,
    };
    let found = match find::<E>(conn.outside_snapshot(visibility), &events, false).await {
        Err(error) if matches!(Error::find(&error), Some(Error::Unsupported { .. })) => {
            tracing::debug!(
                name: "hare.holders_locked",
                error = %Chain(&error),
                "no side connection can look up idempotency keys, so their events are locked"
            );
            Vec::new()
        }
        found => found.map_err(lookup_error)?,
    };
    let by_key = found
        .iter()
        .into_group_map_by(|&stored| stored.idempotency_key());
    let mut holders = HashMap::with_capacity(conflicts.len());
    for conflict in conflicts {
        let event = conflict.event;
        // Several stored events can share an idempotency key if the unique key has more columns,
        // such as `(tenant, idempotency_key)`. The holder must match in all of them.
        let candidates = by_key.get(&event.idempotency_key.as_deref());
        let mut candidates = candidates.into_iter().flatten().copied();
        let holder = match candidates.find(|stored| has_same_key::<E>(stored, event)) {
            Some(holder) => holder.clone(),
            None => find_unmatched_holder::<E>(conn, conflict).await?,
        };
        holders.insert(conflict.index, holder);
    }
    Ok(holders)
}

/// Looks up the holder of one conflict, after the bulk lookup in [`find_holders`] found no exact
/// match.
///
/// The holder may store the key in a different form that the database treats as equal, or it may
/// have been committed after this transaction's snapshot.
///
/// # Errors
/// Fails if no holder is visible, or if the holder's key matches only because of a collation.
async fn find_unmatched_holder<E: OutboxEntity>(
    conn: Conn<'_>,
    conflict: &Conflict<'_>,
) -> Result<E::Model, Error> {
    let event = conflict.event;
    // On MySQL, use a locking read, which also sees rows that were committed after the snapshot.
    // With MariaDB's `innodb_snapshot_isolation` on, use a plain read instead, because a locking
    // read of such a row would abort the transaction.
    let has_snapshot_isolation =
        conn.backend() == DbBackend::MySql && has_snapshot_isolation(conn).await;
    let mut found = find::<E>(conn, &[event], !has_snapshot_isolation)
        .await
        .map_err(lookup_error)?;
    if let Some(holder) = found.pop() {
        return match differing_key_column::<E>(&holder, event) {
            Some(column) => Err(inexact_collation_error::<E>(column).into()),
            None => Ok(holder),
        };
    }
    Err(match &conflict.insert_error {
        // The INSERT failed on the idempotency key's index, so a holder exists. The plain read
        // missed it because it was committed after the snapshot.
        Some(error)
            if has_snapshot_isolation && violated_key_ends_with(error, "idempotency_key") =>
        {
            Error::Retryable {
                what: DURING,
                reason: HOLDER_INVISIBLE_REASON.to_owned(),
                source: Some(error.clone()),
            }
        }
        // No event holds the key, so this is not a duplicate. Report the INSERT's own error.
        Some(error) => Error::database(DURING, error.clone()),
        None => Error::retryable(DURING, HOLDER_DELETED_REASON),
    })
}

fn lookup_error(source: DbErr) -> Error {
    Error::database("looking up an idempotency key", source)
}

/// Returns true if `stored` has exactly the event's value in every column of the unique key.
fn has_same_key<E: OutboxEntity>(stored: &E::Model, event: &NewEvent) -> bool {
    key_of::<E>(event)
        .is_some_and(|key| key.iter().all(|part| stored.get(part.column) == part.value))
}

/// Returns the first text column of the unique key in which `holder` and `event` differ. The
/// database has matched the two, so a difference such as `a` and `A` reveals an inexact collation.
///
/// Trailing spaces are ignored in a `char` column, because the database pads its values.
fn differing_key_column<E: OutboxEntity>(
    holder: &E::Model,
    event: &NewEvent,
) -> Option<&'static str> {
    key_of::<E>(event)?.into_iter().find_map(|part| {
        let (Value::String(Some(stored)), Value::String(Some(requested))) =
            (holder.get(part.column), part.value)
        else {
            return None;
        };
        let differs = match part.column.def().get_column_type() {
            ColumnType::Char(_) => stored.trim_end_matches(' ') != requested.trim_end_matches(' '),
            _ => stored != requested,
        };
        differs.then(|| part.column.as_str())
    })
}

/// Returns the error for a key column whose collation treats different values as equal. The second
/// event would be mistaken for a duplicate of the first, and lost.
fn inexact_collation_error<E: OutboxEntity>(column: &str) -> ConfigError {
    ConfigError::new(format!(
        "the column `{column}` of `{}` treats different values as equal, so an event would be mistaken for \
         a duplicate: give the column a binary collation, or normalise the values",
        E::default().table_name()
    ))
}

/// Checks that the table has the unique key that enforces idempotency keys.
async fn check_unique_key_exists<E: OutboxEntity>(conn: Conn<'_>) -> Result<(), Error> {
    let failed = |source| Error::database("reading the unique keys of the outbox", source);
    let exists = has_unique_key::<E>(conn).await.map_err(failed)?;
    exists.ok_or_else(|| missing_unique_key_error::<E>().into())
}
