//! Locks, stores and removes schedule keys in the caller's transaction.
//!
//! Invariant: transactions that use the same key are serialised, even if the key has no row yet. On
//! MySQL, those that wait for a row can deadlock if it disappears.
//!
//! Without statistics, PostgreSQL may answer an equality on the primary key from the index on
//! `(outbox, sequence)`, and read every key. Writers therefore find keys only through `ON CONFLICT`
//! or [`row_of`]. Tested in `tests/subscriptions/scheduling/cost.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::key::Key;
use super::transaction::{Schedule, conflict, require_count};
use crate::error::{ConfigError, Error, is_rejected_by_rule, is_unknown_or_denied};
use crate::store::queue::publish::EventRef;
use crate::store::sql::clock::{after_statement_start, time_value};
use crate::store::sql::table::{DELIVERY_TABLE, SCHEDULE_TABLE, TableNames};
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, and_without_scan, padded, sql, table_sql, unindexed,
};

/// The condition under which the `INSERT` of [`Schedule::insert_if_new`] must add its event.
pub(super) const IS_NEW_KEY: &str = "NOT EXISTS (SELECT FROM hare_found)";

/// Roughly limits the late events of several keys in one statement, for `max_allowed_packet`.
const MAX_STORED_EVENTS: usize = 8_192;

/// Keys by name, and the database's time when they were read.
#[derive(Default)]
pub(crate) struct Keys {
    pub(super) by_name: BTreeMap<String, Key>,
    pub(super) now: DateTimeUtc,
}

/// Whether a query locks the rows that it reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Read {
    Snapshot,
    Locking,
}

impl Schedule<'_> {
    /// Locks the keys `names`, which must be sorted and distinct to avoid deadlocks. The caller
    /// must then [`store`](Self::store) or [`remove`](Self::remove) each key without an event.
    pub(super) async fn lock(&mut self, names: &[&str]) -> Result<Keys, DbErr> {
        let mut keys = Keys::default();
        for names in names.chunks(MAX_CHUNK_ROWS) {
            let row = |key: &&str| table_sql!(self.names, "({outbox_key}, {key})", key = *key);
            let rows = Fragment::joined(", ", names.iter().map(row));
            let insert = upsert(self.names, &[], rows, &[]);
            let rows = if self.names.backend == DbBackend::Postgres {
                self.rows(returning_keys(self.names, insert)).await?
            } else {
                self.execute(insert).await?;
                self.rows(read(self.names, names, Read::Locking)).await?
            };
            self.add_locked(&mut keys, &rows, names.len())?;
        }
        Ok(keys)
    }

    /// Locks one key on PostgreSQL. If the key is new, the same statement runs `insert`, and makes
    /// the key refer to that event. Returns the key, and a row with the event's columns.
    ///
    /// If another transaction adds the key meanwhile, the event is inserted without being assigned.
    pub(super) async fn insert_if_new(
        &mut self,
        key: &str,
        max_wait: Option<Duration>,
        insert: Statement,
    ) -> Result<(Keys, Vec<QueryResult>), DbErr> {
        let statement = insert_if_new(self.names, key, max_wait, insert);
        let rows = match self.conn.query_all_raw(statement).await {
            // The separate statements of the next attempt work, or explain what is missing.
            Err(error) if is_unknown_or_denied(&error) || is_rejected_by_rule(&error) => {
                return Err(conflict(Some(error)));
            }
            result => result?,
        };
        let mut keys = Keys::default();
        self.add_locked(&mut keys, &rows, 1)?;
        Ok((keys, rows))
    }

    /// Returns those of the keys `names` that an [unlocked read](Self::unlocked_rows) finds.
    pub(super) async fn read(&self, names: &[&str]) -> Result<BTreeMap<String, Key>, DbErr> {
        let mut keys = BTreeMap::new();
        for names in names.chunks(MAX_CHUNK_ROWS) {
            for row in self
                .unlocked_rows(read(self.names, names, Read::Snapshot))
                .await?
            {
                keys.insert(row.try_get("", "hare_name")?, decode(&row)?);
            }
        }
        Ok(keys)
    }

    fn add_locked(
        &mut self,
        keys: &mut Keys,
        rows: &[QueryResult],
        expected: usize,
    ) -> Result<(), DbErr> {
        require_count(rows.len(), expected)?;
        for row in rows {
            keys.by_name
                .insert(row.try_get("", "hare_name")?, decode(row)?);
            keys.now = row.try_get("", "hare_now")?;
        }
        if let (DbBackend::Postgres, Some(row)) = (self.names.backend, rows.first()) {
            let flag = |name| row.try_get::<bool>("", name);
            if !flag("hare_is_sibling")? {
                let problem = "the table `hare_schedule` is not in the outbox's schema: run a \
                               migration that calls `OutboxTable::upgrade`";
                return Err(Error::from(ConfigError::new(problem)).into());
            }
            self.is_protected = flag("hare_is_protected")?;
        }
        Ok(())
    }

    /// Writes at most [`MAX_CHUNK_ROWS`] locked keys.
    pub(super) async fn store(&self, keys: &[(&str, &Key)]) -> Result<(), DbErr> {
        let lengths = keys.iter().map(|(_, key)| key.late.len());
        let longest = lengths.fold(1, usize::max);
        for keys in keys.chunks(MAX_STORED_EVENTS.div_ceil(longest)) {
            let statement = store_statement(self.names, keys);
            match self.names.backend {
                // MySQL counts a changed row twice, and its triggers cannot skip a row.
                DbBackend::MySql => self.execute(statement).await.map(drop)?,
                _ => self.change(statement, keys.len()).await?,
            }
        }
        Ok(())
    }

    /// Deletes the locked `key`.
    pub(super) async fn remove(&self, key: &str) -> Result<(), DbErr> {
        self.change(remove(self.names, key), 1).await
    }
}

fn decode(row: &QueryResult) -> Result<Key, DbErr> {
    let sequence: Option<i64> = row.try_get("", "hare_sequence")?;
    let id: Option<Uuid> = row.try_get("", "hare_event_id")?;
    let late: Vec<(i64, Uuid)> = decode_list(row, "late_events")?;
    let cause: Option<Uuid> = row.try_get("", "hare_cause_id")?;
    let event = |(sequence, id)| EventRef { sequence, id };
    Ok(Key {
        latest: sequence.zip(id).map(event),
        late: late.into_iter().map(event).collect(),
        cause,
        // A stored key can have this column although its chain has ended.
        earlier_causes: match cause {
            Some(_) => decode_list(row, "earlier_causes")?,
            None => Vec::new(),
        },
        due_by: row.try_get("", "hare_due_by")?,
    })
}

/// Decodes a column with a JSON array, which is null if it is empty.
fn decode_list<T: DeserializeOwned>(row: &QueryResult, column: &str) -> Result<Vec<T>, DbErr> {
    let text: Option<String> = row.try_get("hare_", column)?;
    serde_json::from_str(text.as_deref().unwrap_or("[]"))
        .map_err(|error| DbErr::Json(format!("invalid `hare_schedule.{column}`: {error}")))
}

fn encode_list(list: &[impl Serialize]) -> Value {
    let text = (!list.is_empty()).then(|| serde_json::json!(list).to_string());
    text.into()
}

/// Returns the columns of the key `k` that [`decode`] reads. Their prefix distinguishes them from
/// those of a custom outbox.
fn columns(names: &TableNames) -> Fragment {
    sql!(
        "k.schedule_key AS hare_name, k.sequence AS hare_sequence, k.event_id AS hare_event_id,\
         \n  k.late_events AS hare_late_events, k.cause_id AS hare_cause_id, k.due_by AS hare_due_by,\
         \n  k.earlier_causes AS hare_earlier_causes, {time} AS hare_now",
        time = match names.backend {
            DbBackend::Postgres => Fragment::text("clock_timestamp()"),
            _ => table_sql!(names, "{now}"),
        },
    )
}

/// Makes an [`upsert`] on PostgreSQL return the keys, and what later statements need to know about
/// the tables. The search path may have found the `hare_schedule` of another schema.
fn returning_keys(names: &TableNames, upsert: Fragment) -> Fragment {
    table_sql!(
        names,
        "{upsert}\nRETURNING {columns},\
         \n  {is_sibling} = 1 AS hare_is_sibling,\
         \n  (SELECT row_security_active(to_regclass({quoted_name})) OR row_security_active(to_regclass({deliveries}))) IS TRUE AS hare_is_protected",
        upsert,
        columns = columns(names),
        is_sibling = names.sibling_marker(SCHEDULE_TABLE),
        deliveries = names.sibling_name(DELIVERY_TABLE),
    )
}

/// Builds the statement that inserts `rows`, which have the primary key and then `columns`. If a
/// key exists, the statement locks it, and sets the columns `updated`.
///
/// A locking read of a missing row would lock nothing on PostgreSQL, and a
/// [gap](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) on MySQL.
fn upsert(names: &TableNames, columns: &[&str], rows: Fragment, updated: &[&str]) -> Fragment {
    let (template, assignment) = match names.backend {
        DbBackend::MySql => (
            "INSERT INTO {schedule_table} ({columns}) VALUES {rows}\nON DUPLICATE KEY UPDATE {assignments}",
            "{column} = VALUES({column})",
        ),
        _ => (
            "INSERT INTO {schedule_table} AS k ({columns}) VALUES {rows}\
             \nON CONFLICT (outbox, schedule_key) DO UPDATE SET {assignments}",
            "{column} = excluded.{column}",
        ),
    };
    let assign = |column: &&str| sql!(assignment, column = Fragment::text(*column));
    let updated = if updated.is_empty() {
        &["outbox"]
    } else {
        updated
    };
    table_sql!(
        names,
        template,
        columns = Fragment::text([&["outbox", "schedule_key"], columns].concat().join(", ")),
        rows,
        assignments = Fragment::joined(", ", updated.iter().map(assign)),
    )
}

fn insert_if_new(
    names: &TableNames,
    key: &str,
    max_wait: Option<Duration>,
    insert: Statement,
) -> Statement {
    let mut columns = vec!["sequence", "event_id"];
    let mut values = vec![table_sql!(
        names,
        "{outbox_key}, {key}, (SELECT sequence FROM hare_event), (SELECT id FROM hare_event)",
        key
    )];
    if let Some(max_wait) = max_wait {
        columns.push("due_by");
        values.push(after_statement_start(names.backend, max_wait));
    }
    let row = sql!("({values})", values = Fragment::joined(", ", values));
    let statement = sql!(
        "WITH hare_found AS (\n{found}\n), hare_event AS (\n{insert}\n), hare_key AS (\n{lock}\n)\
         \nSELECT * FROM hare_key LEFT JOIN hare_event ON true",
        found = row_of(names, key),
        insert = Fragment::text(insert.sql),
        lock = returning_keys(names, upsert(names, &columns, row, &[])),
    );
    let inserted = insert.values.map(|values| values.0).unwrap_or_default();
    statement.into_statement_after(names.backend, inserted)
}

/// Builds the PostgreSQL query for the `ctid` of `key`. Only the primary key has this order, and
/// the hint makes a sort look expensive.
fn row_of(names: &TableNames, key: &str) -> Fragment {
    table_sql!(
        names,
        "SELECT k.ctid FROM (SELECT k.ctid, k.outbox, k.schedule_key FROM {schedule_table} AS k{in_queue_order}\
         \n  WHERE (k.outbox, k.schedule_key) >= ({outbox_key}, {key})\
         \n  ORDER BY k.outbox, k.schedule_key LIMIT 1) AS k WHERE {is_key}",
        key,
        is_key = is_key(names, key),
    )
}

/// Returns the condition that selects the row of `key`.
pub(super) fn is_key(names: &TableNames, key: &str) -> Fragment {
    table_sql!(names, "outbox = {outbox_key} AND schedule_key = {key}", key)
}

/// Returns the condition that the row `k` has one of `keys`.
pub(super) fn is_listed(names: &TableNames, keys: &[&str]) -> Fragment {
    table_sql!(
        names,
        "k.outbox = {outbox_key} AND k.schedule_key IN ({keys})",
        keys = padded(keys)
    )
}

fn read(names: &TableNames, keys: &[&str], how: Read) -> Fragment {
    let query = |condition: Fragment| {
        table_sql!(
            names,
            "SELECT {columns}\nFROM {schedule_table} AS k{by_primary} WHERE {condition}",
            columns = columns(names),
            condition,
        )
    };
    if names.backend == DbBackend::MySql && how == Read::Locking {
        // With a list, MySQL could scan and lock all keys of the outbox.
        let lock = |key: &&str| sql!("({read} FOR UPDATE)", read = query(is_key(names, key)));
        return Fragment::joined("\nUNION ALL ", keys.iter().map(lock));
    }
    query(is_listed(names, keys))
}

/// Builds the upsert of locked keys.
pub(super) fn store_statement(names: &TableNames, keys: &[(&str, &Key)]) -> Fragment {
    let columns = [
        "sequence",
        "event_id",
        "late_events",
        "cause_id",
        "due_by",
        "earlier_causes",
    ];
    let row = |(name, key): &(&str, &Key)| {
        let late = Vec::from_iter(key.late.iter().map(|event| (event.sequence, event.id)));
        let values: [Value; 6] = [
            key.latest.map(|event| event.sequence).into(),
            key.latest.map(|event| event.id).into(),
            encode_list(&late),
            key.cause.into(),
            time_value(names.backend, key.due_by),
            encode_list(&key.earlier_causes),
        ];
        table_sql!(
            names,
            "({outbox_key}, {name}, {values})",
            name = *name,
            values = Fragment::list(values),
        )
    };
    let rows = Fragment::joined(", ", keys.iter().map(row));
    upsert(names, &columns, rows, &columns)
}

fn remove(names: &TableNames, key: &str) -> Fragment {
    let is_key = is_key(names, key);
    match names.backend {
        DbBackend::Postgres => table_sql!(
            names,
            "DELETE FROM {schedule_table} WHERE ctid = ({row})\n  AND {is_key}{without_scan}",
            row = row_of(names, key),
            is_key = unindexed(names.backend, &is_key),
            without_scan = and_without_scan(names.backend, "length(schedule_key)"),
        ),
        // Without the hint, MariaDB may read another index and lock its gaps.
        DbBackend::MySql => table_sql!(
            names,
            "DELETE k FROM {schedule_table} AS k{by_primary} WHERE {is_key}",
            is_key
        ),
        _ => table_sql!(names, "DELETE FROM {schedule_table} WHERE {is_key}", is_key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let key = Key::default();
        let parts = [
            read(names, &["a", "b"], Read::Locking),
            store_statement(names, &[("a", &key)]),
            remove(names, "a"),
        ];
        let mut statements = Vec::from_iter(parts.map(|part| part.into_statement(names.backend)));
        if names.backend == DbBackend::Postgres {
            let insert = Statement::from_sql_and_values(names.backend, "INSERT $1", [1.into()]);
            statements.push(insert_if_new(names, "a", Some(Duration::ZERO), insert));
        }
        statements
    }

    reviewed_sql!(every_statement);
}
