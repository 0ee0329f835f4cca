//! Deletes a scheduled event that no relay has claimed, in the caller's transaction.
//!
//! Invariant: an event is deleted only while its row and all its rows in `hare_delivery` are locked
//! and unclaimed. Claims skip locked rows, and no row is added to `hare_delivery` without a lock on
//! its event.
//!
//! Invariant: a cancellation waits only for the rows of an event that is not due. Relays lock those
//! only to dispatch or copy them, and wait for no other such row meanwhile.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult};
use uuid::Uuid;

use super::keys::{Schedule, delete};
use crate::error::ErrorClass;
use crate::store::conventions::dispatched;
use crate::store::horizon::{self, TopicTimes, add_events, event_columns};
use crate::store::publish::EventRef;
use crate::store::row_security::{Command, Table, require_rows};
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, padded, sql, table_sql};
use crate::store::subscriptions::erasure::{has_tables, require_no_hidden_tables};
use crate::store::table::TableNames;

/// The subscription ids of the two rows that [`insert_fences`] adds.
const FENCES: [i64; 2] = [i64::MIN, i64::MAX];

/// The result of cancelling or replacing a scheduled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cancellation {
    /// No relay has sent the event. Once the transaction commits, none will.
    Cancelled,
    /// No event has the key. It was never used, its event was already cancelled, or a cleanup has
    /// removed it after the delivery.
    NotFound,
    /// A relay may have claimed the event, so some receiver or subscription may have it. The event
    /// is unchanged, and is delivered and retried as usual.
    TooLate,
}

/// A scheduled event that no relay had claimed when it was read.
struct Unclaimed {
    is_due: bool,
    /// The number of its rows in `hare_delivery`, or `None` if there is no such table.
    deliveries: Option<usize>,
}

/// The result of [`Schedule::cancel`].
pub(crate) struct Outcome {
    pub(crate) cancellation: Cancellation,
    /// Whether the cancelled event held an ordering key.
    pub(crate) has_freed_key: bool,
}

impl From<Cancellation> for Outcome {
    fn from(cancellation: Cancellation) -> Self {
        Self {
            cancellation,
            has_freed_key: false,
        }
    }
}

impl Schedule<'_> {
    /// Like [`cancel`](Self::cancel), but also removes the key unless it is too late.
    pub(crate) async fn cancel_and_remove(
        &self,
        key: &str,
        event: Option<EventRef>,
    ) -> Result<Outcome, DbErr> {
        let result = self.cancel(key, event).await?;
        if result.cancellation != Cancellation::TooLate {
            self.remove(key).await?;
        }
        Ok(result)
    }

    /// Cancels `event`, which the locked `key` refers to. The key stays unchanged.
    pub(crate) async fn cancel(
        &self,
        key: &str,
        event: Option<EventRef>,
    ) -> Result<Outcome, DbErr> {
        let Some(event) = event else {
            return Ok(Cancellation::NotFound.into());
        };
        let deleted = match self.inspect(key, event).await? {
            None => None,
            Some(unclaimed) if self.names.backend == DbBackend::Postgres => {
                self.delete_in_savepoint(event, &unclaimed).await?
            }
            Some(unclaimed) => self.delete(event, &unclaimed).await?,
        };
        let Some(row) = deleted else {
            return Ok(Cancellation::TooLate.into());
        };
        let ordering_key: Option<String> = row.try_get("", "ordering_key")?;
        Ok(Outcome {
            cancellation: Cancellation::Cancelled,
            has_freed_key: ordering_key.is_some(),
        })
    }

    /// Reads the event's state without locks. Returns `None` if it is too late.
    ///
    /// InnoDB keeps the locks of a failed attempt until the transaction ends. On an event in flight
    /// they would block its relay, and on a deleted event they would block writers.
    async fn inspect(&self, key: &str, event: EventRef) -> Result<Option<Unclaimed>, DbErr> {
        let (conn, names) = (self.conn, self.names);
        let writes = [Command::Update, Command::Delete];
        let needs = [Table::Outbox, Table::Delivery].map(|table| writes.map(|it| (table, it)));
        let is_due = match self.rows(event_query(names, event)).await?.first() {
            Some(row) if !flag(row, "is_unclaimed")? => return Ok(None),
            Some(row) => flag(row, "is_due")?,
            // On MySQL, a lock finds the key and the event even if they follow the snapshot.
            None if names.backend == DbBackend::MySql && self.read(key).await? != Some(event) => {
                false
            }
            None => {
                require_rows(conn, names, &needs[0]).await?;
                return Ok(None);
            }
        };
        if !has_tables(conn, names).await? {
            require_no_hidden_tables(conn, names, &[event]).await?;
            require_rows(conn, names, &needs[0]).await?;
            let deliveries = None;
            return Ok(Some(Unclaimed { is_due, deliveries }));
        }
        require_rows(conn, names, needs.as_flattened()).await?;
        let rows = self.rows(deliveries_query(names, event)).await?;
        Ok(unclaimed_subscriptions(&rows)?.map(|ids| Unclaimed {
            is_due,
            deliveries: Some(ids.len()),
        }))
    }

    /// Runs [`delete`](Self::delete) on PostgreSQL, and releases its locks if it is too late.
    async fn delete_in_savepoint(
        &self,
        event: EventRef,
        unclaimed: &Unclaimed,
    ) -> Result<Option<QueryResult>, DbErr> {
        self.conn
            .execute_unprepared("SAVEPOINT hare_cancel")
            .await?;
        let deleted = match self.delete(event, unclaimed).await {
            // Above READ COMMITTED, a row that a relay has changed since the snapshot can be
            // neither locked nor read. If the event is due, that relay may have claimed it.
            Err(error)
                if unclaimed.is_due && ErrorClass::of(&error) == Some(ErrorClass::Retryable) =>
            {
                None
            }
            result => result?,
        };
        let end = match deleted {
            Some(_) => "RELEASE SAVEPOINT hare_cancel",
            None => "ROLLBACK TO SAVEPOINT hare_cancel; RELEASE SAVEPOINT hare_cancel",
        };
        self.conn.execute_unprepared(end).await?;
        Ok(deleted)
    }

    /// Locks the event's rows, and deletes them unless one has been claimed. Returns the event's
    /// row of [`event_query`] if it has deleted them.
    async fn delete(
        &self,
        event: EventRef,
        unclaimed: &Unclaimed,
    ) -> Result<Option<QueryResult>, DbErr> {
        let names = self.names;
        let query = locking(names, event_query(names, event), unclaimed.is_due);
        let rows = self.rows(query).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        if !flag(row, "is_unclaimed")? {
            return Ok(None);
        }
        if let Some(expected) = unclaimed.deliveries {
            let Some(ids) = self.lock_deliveries(event, unclaimed, expected).await? else {
                return Ok(None);
            };
            // Without its rows, a dispatched event does not show whether it has been sent.
            if ids.is_empty() && flag(row, "is_due")? && flag(row, "is_published")? {
                return Ok(None);
            }
            self.delete_deliveries(event, &ids).await?;
        }
        // Raising the horizon locks a row that all events of the topic share, and makes live feeds
        // report a loss. Only an event that `history` can read needs it.
        if flag(row, "may_be_change")? {
            let mut times = TopicTimes::new();
            add_events(&mut times, &rows);
            horizon::raise(self.conn, names, &times).await?;
        }
        self.change(delete_event(names, event), 1).await?;
        Ok(rows.into_iter().next())
    }

    /// Locks the event's rows in `hare_delivery`, of which the snapshot has `expected`. Returns
    /// their subscriptions, or `None` if it is too late.
    async fn lock_deliveries(
        &self,
        event: EventRef,
        unclaimed: &Unclaimed,
        expected: usize,
    ) -> Result<Option<Vec<i64>>, DbErr> {
        let names = self.names;
        let needs_fences = names.backend == DbBackend::MySql;
        if needs_fences {
            self.change(insert_fences(names, event), FENCES.len())
                .await?;
        }
        let lock = |skips| self.rows(locking(names, deliveries_query(names, event), skips));
        let is_busy = unclaimed.is_due && lock(true).await?.len() < expected;
        let ids = if is_busy {
            None
        } else {
            unclaimed_subscriptions(&lock(false).await?)?
        };
        if needs_fences {
            self.delete_deliveries(event, &FENCES).await?;
        }
        Ok(ids)
    }

    async fn delete_deliveries(&self, event: EventRef, ids: &[i64]) -> Result<(), DbErr> {
        // On MySQL, only a whole primary key rules out a scan, which would lock other rows.
        let chunk_size = match self.names.backend {
            DbBackend::MySql => 1,
            _ => MAX_CHUNK_ROWS,
        };
        for ids in ids.chunks(chunk_size) {
            let statement = delete_deliveries(self.names, event, ids);
            self.change(statement, ids.len()).await?;
        }
        Ok(())
    }
}

fn flag(row: &QueryResult, column: &str) -> Result<bool, DbErr> {
    row.try_get("", column)
}

/// Returns the subscriptions of these rows of [`deliveries_query`], unless one has been claimed.
fn unclaimed_subscriptions(rows: &[QueryResult]) -> Result<Option<Vec<i64>>, DbErr> {
    let id = |row: &QueryResult| {
        let id = row.try_get("", "subscription_id")?;
        Ok(flag(row, "is_unclaimed")?.then_some(id))
    };
    rows.iter().map(id).collect()
}

/// Returns the condition that the row `alias` of a scheduled event has no evidence of a claim,
/// apart from its `published_at`. Only a claim clears the due time.
pub(super) fn has_no_claim(alias: &str) -> Fragment {
    sql!(
        "{of}.claims = 0 AND {of}.attempts = 0 AND {of}.lease_token IS NULL AND {of}.last_error IS NULL\
         \n    AND {of}.dead_lettered_at IS NULL AND {of}.next_attempt_at IS NOT NULL",
        of = Fragment::text(alias),
    )
}

fn locking(names: &TableNames, query: Fragment, skips_locked_rows: bool) -> Fragment {
    let template = match names.backend {
        DbBackend::Sqlite => "{query}",
        _ if skips_locked_rows => "{query}\nFOR UPDATE SKIP LOCKED",
        _ => "{query}\nFOR UPDATE",
    };
    sql!(template, query)
}

fn event_query(names: &TableNames, event: EventRef) -> Fragment {
    let has_member = |name: &str| {
        let template = match names.backend {
            DbBackend::Postgres => "strpos(CAST(o.payload AS text), '\"{name}\"') > 0",
            _ => "INSTR(o.payload, '\"{name}\"') > 0",
        };
        sql!(template, name = Fragment::text(name))
    };
    table_sql!(
        names,
        "SELECT {columns}, o.ordering_key, o.published_at IS NOT NULL AS is_published,\
         \n  ((o.published_at IS NULL OR {is_dispatched}) AND {has_no_claim}) IS TRUE AS is_unclaimed,\
         \n  (o.next_attempt_at <= {now}{elapsed} OR o.next_attempt_at = {parked}) IS TRUE AS is_due,\
         \n  ({has_members}) IS TRUE AS may_be_change\
         \nFROM {outbox_table} AS o{by_primary} WHERE o.sequence = {sequence} AND o.id = {id}",
        columns = event_columns(names.backend),
        is_dispatched = dispatched::condition(),
        has_no_claim = has_no_claim("o"),
        // On PostgreSQL, `now()` is the start of the caller's transaction.
        elapsed = Fragment::text(match names.backend {
            DbBackend::Postgres => " + (statement_timestamp() - now())",
            _ => "",
        }),
        has_members = Fragment::joined(" AND ", ["model", "operation"].map(has_member)),
        sequence = event.sequence,
        id = event.id,
    )
}

/// Builds the query for the event's rows between the [`FENCES`]. With an equality on the sequence,
/// MySQL could ignore those bounds.
fn deliveries_query(names: &TableNames, event: EventRef) -> Fragment {
    table_sql!(
        names,
        "SELECT d.subscription_id, (d.published_at IS NULL AND {has_no_claim}) AS is_unclaimed\
         \nFROM {delivery_table} AS d{by_primary}\
         \nWHERE d.sequence >= {sequence} AND d.sequence <= {sequence}\
         \n  AND d.subscription_id > {first} AND d.subscription_id < {last} AND d.id = {id}",
        has_no_claim = has_no_claim("d"),
        sequence = event.sequence,
        first = FENCES[0],
        last = FENCES[1],
        id = event.id,
    )
}

/// Builds the MySQL `INSERT` of a row before and a row after the event's rows in `hare_delivery`.
///
/// At REPEATABLE READ, a locking read also
/// [locks the gaps](https://dev.mysql.com/doc/refman/8.4/en/innodb-locking.html#innodb-gap-locks)
/// around its rows, which would block the dispatch of other events. These rows end the gaps, and
/// keep doing so after they are deleted. They are never committed.
fn insert_fences(names: &TableNames, event: EventRef) -> Fragment {
    let row = |subscription: i64| {
        table_sql!(
            names,
            "({sequence}, {subscription}, {id}, '', {now})",
            sequence = event.sequence,
            subscription,
            id = Uuid::nil(),
        )
    };
    table_sql!(
        names,
        "INSERT INTO {delivery_table} (sequence, subscription_id, id, topic, created_at) VALUES {rows}",
        rows = Fragment::joined(", ", FENCES.map(row)),
    )
}

fn delete_deliveries(names: &TableNames, event: EventRef, ids: &[i64]) -> Fragment {
    let condition = sql!(
        "sequence = {sequence} AND subscription_id IN ({ids})",
        sequence = event.sequence,
        ids = padded(ids),
    );
    delete(names, table_sql!(names, "{delivery_table}"), condition)
}

fn delete_event(names: &TableNames, event: EventRef) -> Fragment {
    let condition = sql!("sequence = {sequence}", sequence = event.sequence);
    delete(names, table_sql!(names, "{outbox_table}"), condition)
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
            locking(names, event_query(names, EVENT), true),
            insert_fences(names, EVENT),
            locking(names, deliveries_query(names, EVENT), false),
            delete_deliveries(names, EVENT, &[3]),
            delete_event(names, EVENT),
        ]
        .map(|part| part.into_statement(names.backend))
    ));
}
