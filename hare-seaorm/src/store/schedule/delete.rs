//! Deletes the scheduled events that no relay has claimed, in the caller's transaction.
//!
//! Invariant: an event is deleted only while its row and all its rows in `hare_delivery` are locked
//! and unclaimed. Claims skip locked rows, and no row is added to `hare_delivery` without a lock on
//! its event.

use sea_orm::{DbBackend, DbErr, QueryResult};

use super::inspect::{Events, is_unclaimed_delivery};
use super::key::Key;
use super::keys::store_statement;
use super::lock::LockedRows;
use super::transaction::{Schedule, conflict, lock_error, require_count};
use crate::store::history::horizon::{self, TopicTimes, add_events};
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, and_without_scan, in_sequences, padded, sql, table_sql,
};

impl Schedule<'_> {
    /// Deletes the cancellable events `deleted` and their rows, and stores the `changed` keys. Each
    /// list has at most [`MAX_CHUNK_ROWS`] entries.
    pub(super) async fn delete(
        &self,
        deleted: &[EventRef],
        events: &mut Events,
        locked: LockedRows,
        changed: &[(&str, &Key)],
    ) -> Result<(), DbErr> {
        let names = self.names;
        for rows in locked.0.chunks(MAX_CHUNK_ROWS) {
            self.change(delete_rows(names, rows), rows.len()).await?;
        }
        if deleted.is_empty() {
            return self.store(changed).await;
        }
        let states = Vec::from_iter(deleted.iter().filter_map(|it| events.0.remove_entry(it)));
        let due = states.iter().filter(|(_, state)| state.is_due);
        let due = Vec::from_iter(due.map(|(event, _)| event.sequence));
        let deliveries = states.iter().map(|(_, state)| state.deliveries).sum();
        let changes = Vec::from_iter(states.into_iter().filter_map(|(_, state)| state.change));
        self.raise_horizon(changes).await?;
        if names.backend == DbBackend::Postgres {
            return self.delete_at_once(deleted, &due, changed).await;
        }
        if names.backend == DbBackend::Sqlite && deliveries > 0 {
            let statement = delete_deliveries(names, deleted);
            self.change(statement, deliveries).await?;
        }
        self.discard(deleted).await?;
        self.store(changed).await
    }

    /// Raises the horizon above these [changes](super::inspect::Event::change).
    ///
    /// That locks a row that all events of the topic share, and makes live feeds report a loss.
    /// Only an event that `history` can read needs it.
    pub(super) async fn raise_horizon(
        &self,
        changes: impl IntoIterator<Item = QueryResult>,
    ) -> Result<(), DbErr> {
        let changes = Vec::from_iter(changes);
        if changes.is_empty() {
            return Ok(());
        }
        let mut times = TopicTimes::new();
        add_events(&mut times, &changes);
        horizon::raise(self.conn, self.names, &times).await
    }

    /// Runs all of [`delete`](Self::delete) in one statement on PostgreSQL.
    async fn delete_at_once(
        &self,
        deleted: &[EventRef],
        due: &[i64],
        changed: &[(&str, &Key)],
    ) -> Result<(), DbErr> {
        let keys = (!changed.is_empty()).then(|| store_statement(self.names, changed));
        let statement = delete_at_once(self.names, deleted, due, keys);
        for row in self.rows(statement).await.map_err(lock_error)? {
            let count = |name| row.try_get::<i64>("", name);
            if count("remaining")? > 0 {
                return Err(conflict(None));
            }
            require_count(count("events")?, deleted.len())?;
            require_count(count("keys")?, changed.len())?;
        }
        Ok(())
    }

    /// Deletes events that have no rows in `hare_delivery`, such as those of this transaction.
    pub(super) async fn discard(&self, events: &[EventRef]) -> Result<(), DbErr> {
        for events in events.chunks(MAX_CHUNK_ROWS) {
            let statement = delete_events(self.names, events);
            self.change(statement, events.len()).await?;
        }
        Ok(())
    }
}

/// Builds the MySQL `DELETE` of the rows of `table` whose primary key `columns` have one of `keys`.
/// With a list in its condition, MySQL could scan and lock the whole table.
fn delete_by_key<const N: usize>(
    names: &TableNames,
    table: Fragment,
    columns: [&str; N],
    keys: impl Iterator<Item = [i64; N]>,
) -> Fragment {
    let cast = |(value, column): (i64, &str)| {
        let column = Fragment::text(column);
        sql!("CAST({value} AS SIGNED) AS {column}", value, column)
    };
    let row = |key: [i64; N]| {
        let values = Fragment::joined(", ", key.into_iter().zip(columns).map(cast));
        sql!("SELECT {values}", values)
    };
    let is_equal = |column| Fragment::text(format!("t.{column} = l.{column}"));
    table_sql!(
        names,
        "DELETE t FROM ({rows}) AS l\nSTRAIGHT_JOIN {from} AS t{by_primary} ON {is_listed}",
        rows = Fragment::joined(" UNION ALL ", keys.map(row)),
        from = table,
        is_listed = Fragment::joined(" AND ", columns.map(is_equal)),
    )
}

/// Builds the MySQL `DELETE` of these rows of `hare_delivery`.
fn delete_rows(names: &TableNames, rows: &[(i64, i64)]) -> Fragment {
    let table = table_sql!(names, "{delivery_table}");
    let keys = rows.iter().copied().map(Into::into);
    delete_by_key(names, table, ["sequence", "subscription_id"], keys)
}

/// Returns the condition that the row `d` of `hare_delivery` belongs to one of `events`.
fn is_of(names: &TableNames, events: &[EventRef]) -> Fragment {
    RowFilter::ById(events).condition(names.backend, "d.")
}

fn delete_deliveries(names: &TableNames, events: &[EventRef]) -> Fragment {
    table_sql!(
        names,
        "DELETE FROM {delivery_table} AS d WHERE {is_listed}",
        is_listed = is_of(names, events),
    )
}

fn delete_events(names: &TableNames, events: &[EventRef]) -> Fragment {
    let sequences = Vec::from_iter(events.iter().map(|event| event.sequence));
    if names.backend == DbBackend::MySql {
        let keys = sequences.into_iter().map(|sequence| [sequence]);
        let table = table_sql!(names, "{outbox_table}");
        return delete_by_key(names, table, ["sequence"], keys);
    }
    table_sql!(
        names,
        "DELETE FROM {outbox_table} AS o WHERE {is_listed}{without_scan}",
        is_listed = in_sequences(names.backend, "o.sequence", &sequences),
    )
}

/// Builds the PostgreSQL statement that deletes the locked `events`, and runs the upsert `keys`.
///
/// It also deletes the events' unclaimed rows, and skips the locked rows of the sequences `due`. If
/// it leaves any, the caller must roll back.
fn delete_at_once(
    names: &TableNames,
    events: &[EventRef],
    due: &[i64],
    keys: Option<Fragment>,
) -> Fragment {
    let nothing = || Fragment::text("SELECT WHERE false");
    let returning = |change: Fragment| sql!("{change} RETURNING 1", change);
    let is_free = match due {
        [] => Fragment::default(),
        _ => table_sql!(
            names,
            "\n    AND (d.sequence NOT IN ({due}) OR EXISTS (SELECT FROM {delivery_table} AS f\
                 \n      WHERE f.sequence = d.sequence AND f.subscription_id = d.subscription_id{without_scan}\
                 \n      FOR UPDATE SKIP LOCKED))",
            due = padded(due),
            without_scan = and_without_scan(names.backend, "f.sequence"),
        ),
    };
    // The `CASE` tests a row for a lock only after it has matched.
    let condition = sql!(
        "CASE WHEN {is_listed} AND {is_unclaimed} THEN true{is_free} END",
        is_listed = is_of(names, events),
        is_unclaimed = is_unclaimed_delivery(),
        is_free,
    );
    let delete = [delete_deliveries(names, events), condition];
    let rows = table_sql!(
        names,
        "SELECT FROM {delivery_table} AS d WHERE {is_listed}",
        is_listed = is_of(names, events),
    );
    sql!(
        "WITH hare_rows AS (\n{rows}\n), hare_deliveries AS (\n{deliveries}\n), hare_events AS (\n{events}\n), hare_keys AS (\n{keys}\n)\
         \nSELECT (SELECT COUNT(*) FROM hare_rows) - (SELECT COUNT(*) FROM hare_deliveries) AS remaining,\
         \n  (SELECT COUNT(*) FROM hare_events) AS events, (SELECT COUNT(*) FROM hare_keys) AS keys",
        rows,
        deliveries = returning(Fragment::joined("\n  AND ", delete)),
        events = returning(delete_events(names, events)),
        keys = keys.map_or_else(nothing, returning),
    )
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::store::schedule::lock::{IfLocked, insert_fences, lock_deliveries};

    const EVENT: EventRef = EventRef {
        sequence: 7,
        id: Uuid::nil(),
    };

    reviewed_sql!(|names| {
        let mut parts = match names.backend {
            DbBackend::Postgres => vec![delete_at_once(names, &[EVENT], &[7], None)],
            DbBackend::MySql => vec![
                insert_fences(names, &[(7, 1), (7, 2)]),
                lock_deliveries(names, &[EVENT, EVENT], IfLocked::Skip),
                delete_rows(names, &[(7, 1), (7, 2)]),
            ],
            _ => vec![delete_deliveries(names, &[EVENT])],
        };
        parts.push(delete_events(names, &[EVENT]));
        Vec::from_iter(parts.into_iter().map(|it| it.into_statement(names.backend)))
    });
}
