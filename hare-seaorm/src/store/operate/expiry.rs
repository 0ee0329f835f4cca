//! Deletes a batch of old events, and marks the published ones that remain as expired.
//!
//! Invariant: the unexpired events of an ordering key have no gap, so a replay or a new
//! subscription never ends on an old state. A batch is one transaction. It locks its events before
//! it checks for a subscription that copies them, and such a copy locks an event before it decides
//! to take it. If an event is locked, the later events of its key stay. Tested in
//! `tests/subscriptions/expiry.rs`.

use std::collections::HashSet;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use crate::connection::Conn;
use crate::store::queue::attempts;
use crate::store::queue::settle::delete_clause;
use crate::store::run::{all, sequence, with_label};
use crate::store::sql::conventions::expired;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, statement, unindexed};
use crate::store::subscriptions::orphans_statement;

pub(super) const DURING: &str = "cleaning up";

/// An event that is past its retention.
pub(super) struct OldEvent {
    pub(super) sequence: i64,
    /// `None` if it cannot be decoded, which must not stop the cleanup.
    pub(super) id: Option<Uuid>,
    pub(super) ordering_key: Option<String>,
    /// Whether a subscription may still need the event.
    pub(super) may_be_needed: bool,
    /// Whether a subscription is still to copy retained or missed events.
    pub(super) is_suspended: bool,
}

impl OldEvent {
    pub(super) fn decode(row: &QueryResult) -> Result<Self, DbErr> {
        let flag = |column| !matches!(row.try_get::<i32>("", column), Ok(0));
        Ok(Self {
            sequence: sequence(row)?,
            id: row.try_get("", "id").ok(),
            ordering_key: row.try_get("", "ordering_key").unwrap_or_default(),
            may_be_needed: flag("may_be_needed"),
            is_suspended: flag("is_suspended"),
        })
    }
}

/// The events that one transaction deletes or marks.
pub(super) struct Batch {
    pub(super) names: TableNames,
    /// In ascending order.
    pub(super) sequences: Vec<i64>,
    /// The events that the horizon covers, which alone may be deleted.
    pub(super) deletable: HashSet<i64>,
    /// The query for those of the events that are still old.
    pub(super) recheck: Statement,
    pub(super) has_deliveries: bool,
}

/// What a batch has done.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) deleted: u64,
    pub(super) marked: u64,
    /// Whether an event remains that later batches must not pass.
    pub(super) is_blocked: bool,
}

impl Batch {
    /// Runs the steps of the batch in the transaction `conn`.
    pub(super) async fn run(self, conn: Conn<'_>) -> Result<Progress, DbErr> {
        let names = &self.names;
        let execute = |statement| conn.execute_raw(with_label(DURING, statement));
        let lock = lock_statement(names, &self.sequences);
        let locked: HashSet<i64> = if names.backend == DbBackend::Sqlite {
            execute(lock).await?;
            self.sequences.iter().copied().collect()
        } else {
            HashSet::from_iter(all(&conn, with_label(DURING, lock), sequence).await?)
        };
        let mut events = all(&conn, with_label(DURING, self.recheck), OldEvent::decode).await?;
        let mut progress = Progress::default();
        if events.iter().any(|event| event.is_suspended) {
            progress.is_blocked = true;
            return Ok(progress);
        }
        events.sort_unstable_by_key(|event| event.sequence);
        let mut blocked_keys = HashSet::new();
        events.retain(|event| {
            let is_locked = locked.contains(&event.sequence);
            blocked_keys.extend(event.ordering_key.clone().filter(|_| !is_locked));
            is_locked && !(event.ordering_key.iter()).any(|key| blocked_keys.contains(key))
        });
        progress.is_blocked = !blocked_keys.is_empty();

        let (sequences, ids): (Vec<_>, Vec<_>) = events
            .iter()
            .filter(|event| self.deletable.contains(&event.sequence))
            .filter(|event| !event.may_be_needed)
            .map(|event| (event.sequence, event.id))
            .unzip();
        if !sequences.is_empty() {
            let ids = Vec::from_iter(ids.into_iter().flatten());
            let delete = delete_statement(names, &sequences);
            progress.deleted = execute(delete).await?.rows_affected();
            if self.has_deliveries {
                execute(orphans_statement(names, &sequences, &ids)).await?;
            }
            if names.subscription.is_none() {
                attempts::remove(conn, &ids).await?;
            }
        }
        // This includes an event that a trigger has kept.
        if self.has_deliveries && progress.deleted < events.len() as u64 {
            let sequences = Vec::from_iter(events.iter().map(|event| event.sequence));
            let mark = mark_statement(names, &sequences);
            progress.marked = execute(mark).await?.rows_affected();
        }
        Ok(progress)
    }
}

/// Builds the query that locks the events, skipping locked ones. On SQLite, it is an `UPDATE` that
/// only takes the write lock.
fn lock_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    if names.backend == DbBackend::Sqlite {
        return statement!(names, "UPDATE {table} SET claims = claims WHERE {scope}0");
    }
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{by_primary} WHERE {o_scope}{is_listed} FOR UPDATE SKIP LOCKED",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
    )
}

fn delete_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let (delete, prefix) = delete_clause(names);
    let is_listed = in_sequences(names.backend, &format!("{prefix}sequence"), sequences);
    // If the condition has only key columns, MySQL scans a small table despite the index hint. That
    // waits for locked rows, and `sql_safe_updates` rejects it.
    let by_key = names.only_on(DbBackend::MySql, " AND o.attempts + 0 IS NOT NULL");
    statement!(
        names,
        "{delete} WHERE {scope}{is_listed}{by_key}",
        delete,
        is_listed,
        by_key,
    )
}

/// Builds the `UPDATE` that marks the events that have an ordering key as expired.
fn mark_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let has_key = Fragment::text("o.ordering_key IS NOT NULL");
    let is_unmarked = Fragment::joined(" AND ", [has_key, expired::unexpired_condition()]);
    statement!(
        names,
        "UPDATE {outbox_table} AS o{by_primary} SET {mark}\nWHERE {is_listed} AND {is_unmarked}",
        mark = expired::assignment(),
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        is_unmarked = unindexed(names.backend, &is_unmarked),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        lock_statement(names, &[1, 3]),
        delete_statement(names, &[1, 3]),
        mark_statement(names, &[1, 3]),
    ]);
}
