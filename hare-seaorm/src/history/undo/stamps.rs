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

use super::rows::{execute, lock_rows};
use crate::capture::{AnyEntity, Column, Key, Write, matches_keys, resolve_stored_keys};
use crate::connection::{Conn, ExclusiveConn, attribution};
use crate::error::ErrorClass;
use crate::history::change::Change;
use crate::history::change::recorded::RecordedRow;
use crate::transaction::Savepoint;

/// How far a clock can be from this process's. It covers all time zones.
const MAX_CLOCK_OFFSET_SECONDS: u64 = 24 * 60 * 60;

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

    fn follows(self, previous: Self) -> bool {
        matches!((previous, self), (Self::Integer(a), Self::Integer(b)) if a.checked_add(1) == Some(b))
    }

    /// Returns true if this can be the current time. An integer is a Unix time in any usual unit.
    fn is_near_now(self) -> bool {
        let now = chrono::Utc::now().timestamp();
        let is_near = |seconds: i64| seconds.abs_diff(now) <= MAX_CLOCK_OFFSET_SECONDS;
        match self {
            Self::Null => false,
            Self::Integer(value) => (0..4).any(|unit| is_near(value / 1_000_i64.pow(unit))),
            Self::Time(time) => is_near(time.and_utc().timestamp()),
        }
    }
}

/// A column whose value has changed since an event recorded it.
pub(super) struct Candidate<'a> {
    pub(super) column: &'static Column,
    pub(super) recorded: &'a RecordedRow,
}

impl Candidate<'_> {
    /// Returns true if the column behaved like a counter or a clock in the probe's two writes.
    /// `was_assigned` means that a later write set only candidates, and this one among them.
    fn is_stamp(
        &self,
        current: &RecordedRow,
        probed: &[RecordedRow; 2],
        was_assigned: bool,
    ) -> bool {
        let values = [self.recorded, current, &probed[0], &probed[1]]
            .map(|row| StampValue::of(row, self.column));
        let [Some(recorded), Some(current), Some(first), Some(second)] = values else {
            return false;
        };
        // The trigger keeps explicit values, so the current one is the application's.
        if first == recorded && was_assigned {
            return false;
        }
        // A counter adds 1 to the old value or to the assigned one. A sum can add any amount.
        if second.follows(first) || (first == second && first.follows(recorded)) {
            return true;
        }
        if !second.is_near_now() {
            return false;
        }
        if second != current {
            return second > current.max(recorded);
        }
        // Either the clock has not advanced, or a trigger protects a value that a user has set.
        second != recorded && !was_assigned
    }

    /// Returns true if `change` assigned a new value to this column, and to none outside `all`.
    fn is_assigned_by(&self, change: &Change, all: &[Self]) -> bool {
        let assigned = change.changed.as_deref().unwrap_or_default();
        let mut differences = change.differences();
        differences.retain(|difference| assigned.contains(&difference.column));
        let fields = || differences.iter().map(|it| it.column.as_str());
        fields().any(|field| field == self.column.field)
            && fields().all(|field| all.iter().any(|other| other.column.field == field))
    }
}

/// Returns true if the column has a value in `row` that a stamp could have.
pub(super) fn may_be_stamp(row: &RecordedRow, column: &Column) -> bool {
    !column.is_key && StampValue::of(row, column).is_some()
}

/// Returns true if all `candidates` are stamps of the locked row `current`. `later` are the row's
/// later changes that are not undone.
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
            savepoint.discard().await?;
            Ok(candidates.iter().all(|candidate| {
                let assigns = |change: &&Change| candidate.is_assigned_by(change, candidates);
                candidate.is_stamp(current, &probed, later.iter().any(assigns))
            }))
        }
        Err(error) if ErrorClass::of(&error) == Some(ErrorClass::Retryable) => {
            Err(savepoint.roll_back(error).await)
        }
        Err(_) => {
            savepoint.discard().await?;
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
        if execute(conn, entity, Write::update(&update, conn.backend())).await? == 0 {
            return Err(DbErr::RecordNotUpdated);
        }
        let stored = lock_rows(conn, entity, vec![key.clone()]).await?;
        *row = stored.into_values().next().unwrap_or_default();
    }
    Ok(probed)
}
