//! Recognises *stamps*: columns that a trigger advances on every update, such as `updated_at` or a
//! version counter. An undo cannot restore a stamp, so its newer value is not a conflict.
//!
//! The catalog cannot identify stamps. A trigger's function may be written in C, and MySQL hides
//! triggers from a role without the `TRIGGER` privilege. Nor can events, which miss the effect of
//! an `AFTER` trigger. So a *probe* writes the recorded values and observes what the table stores.
//!
//! Invariant: a probe is always rolled back, and runs only for a row whose undo would otherwise be
//! refused. Tested in `tests/history/table_triggers.rs`.

use chrono::NaiveDateTime;
use sea_orm::DbErr;
use sea_orm::sea_query::{Expr, Query};

use super::change::Change;
use super::recorded::RecordedRow;
use super::rows::{execute, lock_rows};
use crate::capture::{AnyEntity, Column, Key, Write, matches_keys, resolve_stored_keys};
use crate::connection::{Conn, ExclusiveConn, attribution};
use crate::error::ErrorClass;
use crate::transaction::Savepoint;

/// The smallest integer that is treated as a Unix time. In seconds, it is in September 2001.
const MIN_UNIX_TIME: i64 = 1_000_000_000;

/// A value that a stamp can have. `Null` precedes all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StampValue {
    Null,
    Integer(i64),
    Time(NaiveDateTime),
}

impl StampValue {
    /// Parses a column's JSON. Its type is ignored, because a time is often a `String` on SQLite.
    fn of(row: &RecordedRow, column: &Column) -> Option<Self> {
        let json = row.json(column)?.get();
        if json == "null" {
            return Some(Self::Null);
        }
        let Some(text) = json.strip_prefix('"') else {
            return json.parse().ok().map(Self::Integer);
        };
        let text = text.replacen('T', " ", 1);
        let (time, _) = NaiveDateTime::parse_and_remainder(&text, "%Y-%m-%d %H:%M:%S%.f").ok()?;
        Some(Self::Time(time))
    }
}

/// A column whose value has changed since an event recorded it.
pub(super) struct Candidate<'a> {
    pub(super) column: &'static Column,
    pub(super) recorded: &'a RecordedRow,
}

impl Candidate<'_> {
    /// Returns true if the column behaved like a counter or a clock in the probe's two writes.
    fn is_stamp(
        &self,
        current: &RecordedRow,
        probed: &[RecordedRow; 2],
        later: &[&Change],
    ) -> bool {
        let values = [self.recorded, current, &probed[0], &probed[1]]
            .map(|row| StampValue::of(row, self.column));
        let [Some(recorded), Some(current), Some(first), Some(second)] = values else {
            return false;
        };
        if second < StampValue::Integer(MIN_UNIX_TIME) {
            return first < second;
        }
        if second != current {
            return second > current.max(recorded);
        }
        // Either the clock has not advanced, or a trigger protects a value that a user has set.
        second != recorded && !later.iter().any(|change| self.is_assigned_by(change))
    }

    /// Returns true if this is the only column to which `change` assigned a new value.
    fn is_assigned_by(&self, change: &Change) -> bool {
        let assigned = change.changed.as_deref().unwrap_or_default();
        let differences = change.differences();
        differences
            .iter()
            .filter(|difference| assigned.contains(&difference.column))
            .map(|difference| difference.column.as_str())
            .eq([self.column.field])
    }
}

/// Returns true if the column has a value in `row` that a stamp could have.
pub(super) fn may_be_stamp(row: &RecordedRow, column: &Column) -> bool {
    !column.is_key && StampValue::of(row, column).is_some()
}

/// Returns true if all `candidates` are stamps of the locked row `current`. `later` are the row's
/// later changes that are not undone.
///
/// After a result of false, the caller must refuse the undo without another write. A trigger that
/// rejected the probe may have ended the transaction.
pub(super) async fn are_stamps(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
    current: &RecordedRow,
    candidates: &[Candidate<'_>],
    later: &[&Change],
) -> Result<bool, DbErr> {
    let mut values = Vec::new();
    for &Candidate { column, recorded } in candidates {
        match recorded.expr(column, conn.backend()) {
            Some(value) if may_be_stamp(recorded, column) && may_be_stamp(current, column) => {
                values.push((column.name, value));
            }
            _ => return Ok(false),
        }
    }
    let exclusive = ExclusiveConn::acquire(conn).await?;
    let savepoint = Savepoint::open(&exclusive).await?;
    let writes = probe(exclusive.conn().inside_write(), entity, key, values);
    match attribution::as_library(writes).await {
        Ok(probed) => {
            // `roll_back` requires a cause, which it only returns.
            let _cause = savepoint.roll_back(DbErr::RecordNotUpdated).await;
            Ok(candidates
                .iter()
                .all(|candidate| candidate.is_stamp(current, &probed, later)))
        }
        Err(error) => {
            let is_retryable = ErrorClass::of(&error) == Some(ErrorClass::Retryable);
            let error = savepoint.roll_back(error).await;
            if is_retryable {
                return Err(error);
            }
            // The error is not logged, because it may quote the row's values.
            tracing::debug!(
                name: "hare.undo_probe_failed",
                model = %entity.label,
                "a test write for an `updated_at` trigger failed, so the undo reports a conflict"
            );
            Ok(false)
        }
    }
}

/// Writes `values` twice, and returns the stored row after each write. The second write reveals a
/// counter, and a trigger that stamps a column only if the update leaves it unchanged.
async fn probe(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
    values: Vec<(&'static str, Expr)>,
) -> Result<[RecordedRow; 2], DbErr> {
    let stored_keys = resolve_stored_keys(conn, entity, vec![key.clone()]).await?;
    let update = Query::update()
        .table(entity.table_ref.clone())
        .values(values)
        .cond_where(matches_keys(conn.backend(), entity, &stored_keys))
        .take();
    let mut probed: [RecordedRow; 2] = Default::default();
    for row in &mut probed {
        if execute(conn, entity, Write::Update(update.clone())).await? == 0 {
            return Err(DbErr::RecordNotUpdated);
        }
        let stored = lock_rows(conn, entity, vec![key.clone()]).await?;
        *row = stored.into_values().next().unwrap_or_default();
    }
    Ok(probed)
}
