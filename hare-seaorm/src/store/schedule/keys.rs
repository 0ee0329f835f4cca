//! Locks, assigns and removes schedule keys in the caller's transaction.
//!
//! Invariant: transactions that use the same key are serialised, even if the key has no row yet.
//! Those that use different keys do not wait for each other.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult};
use uuid::Uuid;

use crate::connection::Conn;
use crate::error::{ConfigError, Error};
use crate::store::idempotency::has_snapshot_isolation;
use crate::store::publish::EventRef;
use crate::store::sql::{Fragment, sql, table_sql};
use crate::store::table::{SCHEDULE_TABLE, TableNames};

/// The schedule keys of one outbox, as a transaction sees them.
///
/// The caller must roll back after an error, because a locked key may have a row without an event.
pub(crate) struct Schedule<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) names: &'a TableNames,
    /// The text before each statement.
    prefix: &'static str,
}

impl<'a> Schedule<'a> {
    pub(crate) async fn new(conn: Conn<'a>, names: &'a TableNames) -> Self {
        // With this setting, MariaDB would roll the transaction back for locking an event that a
        // relay has dispatched since the snapshot.
        let is_strict = names.backend == DbBackend::MySql && has_snapshot_isolation(conn).await;
        let prefix = if is_strict {
            "SET STATEMENT innodb_snapshot_isolation = 0 FOR "
        } else {
            ""
        };
        Self {
            conn,
            names,
            prefix,
        }
    }

    /// Locks `key`, and returns its event. The caller must then [`assign`](Self::assign) or
    /// [`remove`](Self::remove) a key without an event.
    pub(crate) async fn lock(&self, key: &str) -> Result<Option<EventRef>, DbErr> {
        let mut rows = self.rows(upsert(self.names, key)).await?;
        if self.names.backend == DbBackend::MySql {
            let read = sql!("{read} FOR UPDATE", read = read(self.names, key));
            rows = self.rows(read).await?;
        }
        match rows.first() {
            Some(row) => decode(row),
            None => Err(Error::from(
                self.names
                    .missing_sibling(SCHEDULE_TABLE, "OutboxTable::create_schedule_table"),
            )
            .into()),
        }
    }

    /// Returns the event of `key` in the transaction's snapshot.
    pub(super) async fn read(&self, key: &str) -> Result<Option<EventRef>, DbErr> {
        let rows = self.rows(read(self.names, key)).await?;
        rows.first().map_or(Ok(None), decode)
    }

    /// Makes the locked `key` refer to `event`.
    pub(crate) async fn assign(&self, key: &str, event: EventRef) -> Result<(), DbErr> {
        self.change(assign(self.names, key, event), 1).await
    }

    /// Deletes the locked `key`.
    pub(crate) async fn remove(&self, key: &str) -> Result<(), DbErr> {
        self.change(remove(self.names, key), 1).await
    }

    pub(super) async fn rows(&self, query: Fragment) -> Result<Vec<QueryResult>, DbErr> {
        self.conn.query_all_raw(self.statement(query)).await
    }

    /// Runs a statement that must change `expected` rows.
    pub(super) async fn change(&self, change: Fragment, expected: usize) -> Result<(), DbErr> {
        let result = self.conn.execute_raw(self.statement(change)).await?;
        if result.rows_affected() == expected as u64 {
            return Ok(());
        }
        let problem = "a trigger or a row-level security policy keeps this role from changing \
                       a scheduled event: allow its writes to `hare_schedule`, `hare_delivery` \
                       and the outbox";
        Err(Error::from(ConfigError::new(problem)).into())
    }

    fn statement(&self, text: Fragment) -> sea_orm::Statement {
        Fragment::joined("", [Fragment::text(self.prefix), text]).into_statement(self.names.backend)
    }
}

fn decode(row: &QueryResult) -> Result<Option<EventRef>, DbErr> {
    let sequence: Option<i64> = row.try_get("", "sequence")?;
    let id: Option<Uuid> = row.try_get("", "event_id")?;
    Ok(sequence
        .zip(id)
        .map(|(sequence, id)| EventRef { sequence, id }))
}

/// Returns the condition that selects the row of `key`.
pub(super) fn is_key(names: &TableNames, key: &str) -> Fragment {
    table_sql!(names, "outbox = {outbox_key} AND schedule_key = {key}", key)
}

/// Builds the statement that locks the row of `key`, and inserts one without an event if there is
/// none. A locking read of a missing row would lock nothing on PostgreSQL, and a
/// [gap](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) on MySQL.
///
/// On PostgreSQL, it returns no row if the search path finds the table of another schema.
fn upsert(names: &TableNames, key: &str) -> Fragment {
    let template = match names.backend {
        DbBackend::MySql => {
            "INSERT INTO {schedule_table} (outbox, schedule_key) VALUES ({outbox_key}, {key})\
             \nON DUPLICATE KEY UPDATE outbox = outbox"
        }
        _ => {
            "INSERT INTO {schedule_table} (outbox, schedule_key) SELECT {outbox_key}, {key}\
             \nWHERE {has_table} = 1\
             \nON CONFLICT (outbox, schedule_key) DO UPDATE SET outbox = excluded.outbox\
             \nRETURNING sequence, event_id"
        }
    };
    let has_table = names.sibling_marker(SCHEDULE_TABLE);
    table_sql!(names, template, key, has_table)
}

fn read(names: &TableNames, key: &str) -> Fragment {
    table_sql!(
        names,
        "SELECT sequence, event_id FROM {schedule_table}{by_primary} WHERE {is_key}",
        is_key = is_key(names, key),
    )
}

fn assign(names: &TableNames, key: &str, event: EventRef) -> Fragment {
    table_sql!(
        names,
        "UPDATE {schedule_table}{by_primary} SET sequence = {sequence}, event_id = {id} WHERE {is_key}",
        sequence = event.sequence,
        id = event.id,
        is_key = is_key(names, key),
    )
}

fn remove(names: &TableNames, key: &str) -> Fragment {
    delete(
        names,
        table_sql!(names, "{schedule_table}"),
        is_key(names, key),
    )
}

/// Builds a `DELETE` by primary key. Without the hint, MariaDB may read another index and lock its
/// gaps.
pub(super) fn delete(names: &TableNames, from: Fragment, condition: Fragment) -> Fragment {
    let template = match names.backend {
        DbBackend::MySql => "DELETE o FROM {from} AS o{by_primary} WHERE {condition}",
        _ => "DELETE FROM {from} WHERE {condition}",
    };
    table_sql!(names, template, from, condition)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVENT: EventRef = EventRef {
        sequence: 7,
        id: Uuid::nil(),
    };

    reviewed_sql!(|names| Vec::from_iter(
        [
            upsert(names, "a"),
            read(names, "a"),
            assign(names, "a", EVENT),
            remove(names, "a")
        ]
        .map(|part| part.into_statement(names.backend))
    ));
}
