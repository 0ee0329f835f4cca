//! Inserts events into an outbox table.
//!
//! Invariant: events get their sequences in the order in which they are passed in. The database
//! numbers a statement's rows in the order of its `VALUES`, and the statements run one at a time.

use std::collections::HashMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::extension::mysql::{IndexHintScope, MySqlSelectStatementExt};
use sea_orm::sea_query::{
    Expr, ExprTrait, InsertStatement, LockType, OnConflict, Query, SelectStatement, SimpleExpr,
    TableRef,
};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DbBackend, DbErr, FromQueryResult, IdenStatic, Iterable,
    QueryFilter, QueryResult, QueryTrait, Statement, Value,
};
use uuid::Uuid;

use super::transaction_id::{self, TransactionId};
use crate::connection::{Conn, SavedId};
use crate::error::{Error, is_duplicate, is_unknown_index, is_unmatched_sqlite_conflict_target};
use crate::event::{OutboxEntity, OutboxEvent};
use crate::store::sql::clock::{after_statement_start, time_value};
use crate::store::sql::returning;

/// A validated event that is ready to be inserted.
#[derive(Clone, Default)]
pub(crate) struct NewEvent {
    pub(crate) id: Uuid,
    pub(crate) topic: String,
    /// JSON text.
    pub(crate) payload: String,
    /// JSON text of an object, without the transaction id.
    pub(crate) headers: String,
    pub(crate) ordering_key: Option<String>,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) not_before: Option<DueTime>,
    pub(crate) max_attempts: Option<i32>,
    /// Values for the extra columns that a custom outbox has in addition to the library's.
    pub(crate) extra_values: Vec<ExtraValue>,
}

/// When a scheduled event becomes due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DueTime {
    At(DateTimeUtc),
    /// This long after the event is written, by the database's clock.
    After(Duration),
}

impl DueTime {
    /// Returns the time for an event that is written at `now`. It saturates.
    pub(crate) fn at(self, now: DateTimeUtc) -> DateTimeUtc {
        match self {
            Self::At(time) => time,
            Self::After(delay) => chrono::TimeDelta::from_std(delay)
                .ok()
                .and_then(|delay| now.checked_add_signed(delay))
                .unwrap_or(DateTimeUtc::MAX_UTC),
        }
    }
}

/// The value for one extra column of a custom outbox.
#[derive(Debug, Clone)]
pub(crate) struct ExtraValue {
    pub(crate) column: &'static str,
    pub(crate) value: Value,
    /// The expression to insert: `value` with any cast that the column needs, such as to an enum
    /// type.
    pub(crate) expr: SimpleExpr,
    /// Whether `value` is null or has the type of the column's model field.
    pub(crate) has_valid_type: bool,
}

impl std::fmt::Debug for NewEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewEvent")
            .field("id", &self.id)
            .field("topic", &self.topic)
            .field("payload", &"[redacted]")
            .finish_non_exhaustive()
    }
}

impl NewEvent {
    /// Replaces the database's default for `created_at`.
    pub(crate) fn set_created_at(&mut self, backend: DbBackend, time: DateTimeUtc) {
        let value = time_value(backend, Some(time));
        self.extra_values.push(ExtraValue {
            column: "created_at",
            expr: Expr::val(value.clone()),
            value,
            has_valid_type: true,
        });
    }

    /// Returns true if one `INSERT` can write both `self` and `other`.
    ///
    /// Either both or neither must have an idempotency key. They must also set the same extra
    /// columns, because an omitted column must get the table's default rather than `NULL`.
    pub(crate) fn can_share_statement(&self, other: &Self) -> bool {
        self.idempotency_key.is_some() == other.idempotency_key.is_some()
            && self.extra_columns().eq(other.extra_columns())
    }

    fn extra_columns(&self) -> impl Iterator<Item = &'static str> {
        self.extra_values.iter().map(|extra| extra.column)
    }
}

/// The number of values that one statement can bind on every backend. This is SQLite's limit, the
/// smallest of the three (`SQLITE_MAX_VARIABLE_NUMBER` in <https://www.sqlite.org/limits.html>).
pub(crate) const BIND_LIMIT: usize = 32_766;

/// Returns the number of values that one statement can bind on `backend`. The protocols of
/// [PostgreSQL](https://www.postgresql.org/docs/current/protocol-message-formats.html) and
/// [MySQL](https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_com_stmt_prepare.html)
/// use a 16-bit count.
pub(crate) fn bind_limit(backend: DbBackend) -> usize {
    match backend {
        DbBackend::Sqlite => BIND_LIMIT,
        _ => usize::from(u16::MAX),
    }
}

/// Inserts `events` in order, in as many statements as the bind and size limits require. Touches no
/// other row. All events must be able to [share a statement](NewEvent::can_share_statement).
pub(crate) async fn insert(
    conn: Conn<'_>,
    outbox: &TableRef,
    events: &[NewEvent],
) -> Result<(), DbErr> {
    let max_bytes = max_statement_bytes(conn, events).await?;
    let saved = conn.save_last_id().await?;
    for chunk in chunks(events, max_bytes, conn.backend()) {
        let id = TransactionId::next_on(conn);
        let insert = insert_statement(outbox.clone(), conn.backend(), chunk, id)?;
        let result = conn.execute(&insert).await?;
        if conn.backend() != DbBackend::Postgres && result.rows_affected() > 0 {
            conn.record_library_id(result.last_insert_id());
        }
    }
    conn.set_last_id(saved.id()).await
}

/// The result of [`insert_new`].
#[derive(Debug)]
pub(crate) struct InsertOutcome<M> {
    /// The inserted rows, by event id.
    pub(crate) inserted: HashMap<Uuid, M>,
    /// The duplicate-key error of each event that MySQL rejected, by event id. Other backends skip
    /// a conflicting event without an error, so that event is in neither map.
    pub(crate) rejected: HashMap<Uuid, DbErr>,
}

/// Inserts `events` in order, skipping those whose idempotency key is already taken. All events
/// must be able to [share a statement](NewEvent::can_share_statement).
///
/// Does not modify existing rows. If another transaction is inserting one of the same idempotency
/// keys, waits for it to end.
///
/// PostgreSQL and SQLite skip duplicates with `ON CONFLICT DO NOTHING`. MySQL cannot restrict that
/// behaviour to one unique key, so there a duplicate fails the whole statement but leaves the
/// transaction usable. The failed batch is split in half and retried in order, until the rejected
/// events are isolated.
pub(crate) async fn insert_new<O: OutboxEntity>(
    conn: Conn<'_>,
    events: &[NewEvent],
) -> Result<InsertOutcome<O::Model>, DbErr> {
    let is_keyed = events.iter().any(|event| event.idempotency_key.is_some());
    let is_mysql = conn.backend() == DbBackend::MySql;
    let mut inserted = HashMap::with_capacity(events.len());
    let mut rejected = HashMap::new();
    let max_bytes = max_statement_bytes(conn, events).await?;
    let mut batches = chunks(events, max_bytes, conn.backend());
    // The halves of batches that MySQL rejected for a duplicate key. This is a stack with the
    // earliest events on top, so the events are still inserted in order.
    let mut retries = Vec::new();
    let mut saved = conn.save_last_id().await?;
    while let Some(batch) = retries.pop().or_else(|| batches.next()) {
        let id = TransactionId::next_on(conn);
        let table = O::default().table_ref();
        let mut insert = insert_statement(table, conn.backend(), batch, id)?;
        if is_keyed && !is_mysql {
            insert = skipping_conflicts::<O>(insert);
        }
        match execute_returning::<O>(conn, insert, batch, &mut saved).await {
            Ok(rows) => {
                for row in &rows {
                    let event = O::Model::from_query_result(row, "")?;
                    inserted.insert(event.id(), event);
                }
            }
            Err(error) if is_keyed && is_mysql && is_duplicate(&error) => {
                if let [event] = batch {
                    rejected.insert(event.id, error);
                } else {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    retries.extend([second, first]);
                }
            }
            Err(error) => return Err(error),
        }
    }
    Ok(InsertOutcome { inserted, rejected })
}

/// The maximum total size of the events in one statement. A larger event is inserted on its own.
const MAX_STATEMENT_BYTES: usize = 4 * 1024 * 1024;

/// On MySQL, events with a total size below this are sent without first reading
/// `max_allowed_packet`. That is safe because even the oldest servers default to 1 MiB.
const PACKET_CHECK_THRESHOLD: usize = 512 * 1024;

/// Returns an upper bound for the bytes that an event adds to a statement.
fn estimated_size(event: &NewEvent) -> usize {
    // Covers the id, the other fixed-size values and the protocol overhead.
    const ROW_OVERHEAD: usize = 128;
    let keys = event.ordering_key.iter().chain(&event.idempotency_key);
    let texts = keys.chain([&event.topic, &event.payload, &event.headers]);
    let extra_sizes = event.extra_values.iter().map(|extra| match &extra.value {
        Value::String(Some(text)) => text.len() + 16,
        Value::Bytes(Some(bytes)) => bytes.len() + 16,
        Value::Json(Some(json)) => json.to_string().len() + 16,
        _ => 32,
    });
    ROW_OVERHEAD
        + transaction_id::added_bytes()
        + texts.map(String::len).chain(extra_sizes).sum::<usize>()
}

/// Returns the maximum total size of the events in one statement. On MySQL, large inserts are
/// limited to half of `max_allowed_packet`.
///
/// # Errors
/// [`Error::Unsupported`] if one event exceeds `max_allowed_packet`. The server would close the
/// connection (<https://dev.mysql.com/doc/refman/8.4/en/packet-too-large.html>).
async fn max_statement_bytes(conn: Conn<'_>, events: &[NewEvent]) -> Result<usize, DbErr> {
    if conn.backend() != DbBackend::MySql {
        return Ok(MAX_STATEMENT_BYTES);
    }
    let bytes = events.iter().map(estimated_size).sum();
    let Some(max_packet) = max_allowed_packet(conn, bytes).await? else {
        return Ok(MAX_STATEMENT_BYTES);
    };
    match events.iter().find(|event| estimated_size(event) > max_packet) {
        None => Ok(MAX_STATEMENT_BYTES.min(max_packet / 2)),
        Some(event) => Err(Error::unsupported(
            format!("an event of {} bytes on the topic `{}`", estimated_size(event), event.topic),
            format!(
                "the server's `max_allowed_packet` is {max_packet} bytes; raise it and reconnect, or make the event \
                 smaller: a captured entity can use `payload = \"after\"` or `\"keys\"`, or leave large columns \
                 out of `fields(...)`"
            ),
        )
        .into()),
    }
}

/// Returns MySQL's `max_allowed_packet`, or `None` if no server would reject that many `bytes`.
pub(crate) async fn max_allowed_packet(
    conn: Conn<'_>,
    bytes: usize,
) -> Result<Option<usize>, DbErr> {
    if conn.backend() != DbBackend::MySql || conn.is_mock() || bytes < PACKET_CHECK_THRESHOLD {
        return Ok(None);
    }
    let setting = Expr::cust("CAST(@@max_allowed_packet AS SIGNED)");
    let Some(row) = conn.query_one(Query::select().expr(setting)).await? else {
        return Ok(None);
    };
    let max_packet = row.try_get_by_index::<i64>(0)?;
    Ok(Some(usize::try_from(max_packet).unwrap_or(usize::MAX)))
}

/// Splits `events` into consecutive chunks that stay within [`BIND_LIMIT`] and `max_bytes`. An
/// event that exceeds `max_bytes` gets a chunk to itself. See also [`of_few_lengths`].
fn chunks(
    events: &[NewEvent],
    max_bytes: usize,
    backend: DbBackend,
) -> impl Iterator<Item = &[NewEvent]> {
    const LIBRARY_COLUMNS: usize = 8;
    let binds_per_row =
        LIBRARY_COLUMNS + events.first().map_or(0, |event| event.extra_values.len());
    let max_rows = (BIND_LIMIT / binds_per_row).max(1);
    // The totals of the current chunk. `rows == 0` means that `event` starts a new chunk.
    let mut rows = 0;
    let mut bytes = 0;
    let within_limits = events.chunk_by(move |event, next| {
        if rows == 0 {
            rows = 1;
            bytes = estimated_size(event);
        }
        rows += 1;
        bytes += estimated_size(next);
        let fits = rows <= max_rows && bytes <= max_bytes;
        if !fits {
            rows = 0;
        }
        fits
    });
    within_limits.flat_map(move |chunk| of_few_lengths(chunk, backend))
}

/// Splits `events` on MariaDB and MySQL, so that the statements have only a few different lengths.
///
/// Each length is another prepared statement. sqlx caches 100 of them per connection, and the
/// server needs about 5 KB for each of their rows.
fn of_few_lengths(
    mut events: &[NewEvent],
    backend: DbBackend,
) -> impl Iterator<Item = &[NewEvent]> {
    const MAX_ROWS_OF_ANY_LENGTH: usize = 32;
    const MAX_ROWS: usize = 256;
    std::iter::from_fn(move || {
        let length = match events.len() {
            0 => return None,
            length if backend != DbBackend::MySql || length <= MAX_ROWS_OF_ANY_LENGTH => length,
            length => MAX_ROWS.min(1 << length.ilog2()),
        };
        events.split_off(..length)
    })
}

/// Executes `insert`, the statement for `events`, and returns the inserted rows.
///
/// `RETURNING` is used on SQLite regardless of SeaORM's feature flag, because this library requires
/// a SQLite version that supports it.
async fn execute_returning<O: OutboxEntity>(
    conn: Conn<'_>,
    mut insert: InsertStatement,
    events: &[NewEvent],
    saved: &mut SavedId,
) -> Result<Vec<QueryResult>, DbErr> {
    if conn.backend() == DbBackend::MySql {
        let result = conn.execute(&insert).await?;
        conn.record_library_id(result.last_insert_id());
        if let SavedId::MockRows(rows) = saved {
            let rows = std::mem::take(rows);
            *saved = SavedId::Unneeded;
            return Ok(rows);
        }
        return read_inserted::<O>(conn, events, result.last_insert_id(), saved).await;
    }
    return_all_columns::<O>(&mut insert, conn.backend());
    let rows = match conn.query_all(&insert).await {
        // SQLite checks the conflict target against the connection's cached schema, which may be
        // older than the unique index. A query on the same connection makes it reload the schema.
        Err(error) if is_unmatched_sqlite_conflict_target(&error) => {
            let mut retry = conn.backend().build(&insert);
            retry.sql = format!("SELECT 1 FROM sqlite_master LIMIT 0; {}", retry.sql);
            conn.query_all_raw(retry).await
        }
        result => result,
    }?;
    if let Some(row) = rows.last().filter(|_| conn.backend() == DbBackend::Sqlite) {
        conn.record_library_id(row.try_get::<i64>("", "sequence")?.cast_unsigned());
    }
    Ok(rows)
}

fn return_all_columns<O: OutboxEntity>(insert: &mut InsertStatement, backend: DbBackend) {
    let returned = |column: O::Column| {
        let expr = column.into_returning_expr(backend);
        let cast = |expr| column.select_as(expr);
        returning::named(expr, cast, column.as_str(), backend)
    };
    insert.returning(Query::returning().exprs(O::Column::iter().map(returned)));
}

/// Builds the PostgreSQL statement that inserts and returns `event` if the SQL `condition` holds.
pub(in crate::store) fn conditional_insert<O: OutboxEntity>(
    event: &NewEvent,
    condition: &'static str,
) -> Result<Statement, DbErr> {
    let backend = DbBackend::Postgres;
    let id = TransactionId::on_postgres();
    let (columns, rows) = columns_and_rows(backend, std::slice::from_ref(event), id);
    let mut row = if id == TransactionId::FromServer {
        transaction_id::select_with_id(&columns, rows)
    } else {
        Query::select().exprs(rows.flatten()).take()
    };
    row.and_where(Expr::cust(condition));
    let mut insert = insert_selected(O::default().table_ref(), columns, row)?;
    return_all_columns::<O>(&mut insert, backend);
    Ok(backend.build(&insert))
}

/// Reads back the rows that the transaction has just inserted on MySQL. `first_sequence` is the
/// sequence of the first one. The read also restores the `saved` last id.
///
/// The read takes a shared lock, because a locking read does not start the transaction's snapshot.
/// A plain read would start it. With MariaDB's `innodb_snapshot_isolation`, the transaction would
/// then fail if it later writes a row that another transaction has changed since that snapshot.
///
/// The rows are selected by exact sequence, which locks nothing else. A locking read by `id` alone
/// would also lock the index gap before each row, where another transaction may need to insert its
/// next event. The sequences can be computed because the rows of one `INSERT` are numbered without
/// gaps (<https://dev.mysql.com/doc/refman/8.0/en/innodb-auto-increment-handling.html>).
///
/// Falls back to a plain read by `id` if some rows are not found or the table has no primary key.
async fn read_inserted<O: OutboxEntity>(
    conn: Conn<'_>,
    events: &[NewEvent],
    first_sequence: u64,
    saved: &SavedId,
) -> Result<Vec<QueryResult>, DbErr> {
    let ids = events.iter().map(|event| event.id);
    let mut by_id = O::find().filter(Expr::col("id").is_in(ids)).into_query();
    saved.restore_in(&mut by_id);
    let sequences = (0_u64..).zip(events).map(|(index, _)| {
        Expr::val(first_sequence)
            .add(Expr::val(index).mul(Expr::cust("@@auto_increment_increment")))
    });
    let mut locking_read = by_id.clone();
    locking_read
        .and_where(Expr::col("sequence").is_in(sequences))
        .force_index("PRIMARY", IndexHintScope::All)
        .lock(LockType::Share);
    match conn.query_all(&locking_read).await {
        Ok(rows) if rows.len() == events.len() => Ok(rows),
        Err(error) if !is_unknown_index(&error) => Err(error),
        _ => conn.query_all(&by_id).await,
    }
}

fn insert_statement(
    outbox: TableRef,
    backend: DbBackend,
    events: &[NewEvent],
    id: TransactionId,
) -> Result<InsertStatement, DbErr> {
    let (columns, rows) = columns_and_rows(backend, events, id);
    if id == TransactionId::FromServer {
        let rows = transaction_id::select_with_id(&columns, rows);
        return insert_selected(outbox, columns, rows);
    }
    let mut insert = Query::insert();
    insert.into_table(outbox).columns(columns);
    for row in rows {
        insert.values_panic(row);
    }
    Ok(insert)
}

fn insert_selected(
    outbox: TableRef,
    columns: Vec<&'static str>,
    rows: SelectStatement,
) -> Result<InsertStatement, DbErr> {
    let mut insert = Query::insert();
    insert.into_table(outbox).columns(columns);
    (insert.select_from(rows)).map_err(|error| DbErr::Custom(error.to_string()))?;
    Ok(insert)
}

/// Returns the columns and values to insert. An optional column is included only if at least one
/// event sets it. The extra columns are those of the first event.
fn columns_and_rows(
    backend: DbBackend,
    events: &[NewEvent],
    id: TransactionId,
) -> (Vec<&'static str>, impl Iterator<Item = Vec<SimpleExpr>>) {
    let is_keyed = events.iter().any(|event| event.idempotency_key.is_some());
    let is_delayed = events.iter().any(|event| event.not_before.is_some());
    let has_max_attempts = events.iter().any(|event| event.max_attempts.is_some());
    let mut columns = vec!["id", "topic", "payload", "headers", "ordering_key"];
    if is_keyed {
        columns.push("idempotency_key");
    }
    if is_delayed {
        columns.push("next_attempt_at");
    }
    if has_max_attempts {
        columns.push("max_attempts");
    }
    columns.extend(events.first().into_iter().flat_map(NewEvent::extra_columns));

    let rows = events.iter().map(move |event| {
        let headers = match id {
            TransactionId::Omitted => json(backend, &event.headers),
            TransactionId::Generated(id) => {
                Expr::val(transaction_id::headers_with(&event.headers, id))
            }
            TransactionId::FromServer => Expr::val(transaction_id::headers_start(&event.headers)),
        };
        let mut values = vec![
            Expr::val(event.id),
            Expr::val(event.topic.as_str()),
            json(backend, &event.payload),
            headers,
            Expr::val(event.ordering_key.as_deref()),
        ];
        if is_keyed {
            values.push(Expr::val(event.idempotency_key.as_deref()));
        }
        if is_delayed {
            values.push(due_time(backend, event.not_before));
        }
        if has_max_attempts {
            values.push(Expr::val(event.max_attempts));
        }
        values.extend(event.extra_values.iter().map(|extra| extra.expr.clone()));
        values
    });
    (columns, rows)
}

fn due_time(backend: DbBackend, due: Option<DueTime>) -> SimpleExpr {
    match due {
        None => Expr::val(time_value(backend, None)),
        Some(DueTime::At(time)) => Expr::val(time_value(backend, Some(time))),
        Some(DueTime::After(delay)) => {
            let time = after_statement_start(backend, delay).into_statement(backend);
            Expr::cust_with_values(time.sql, time.values.into_iter().flatten())
        }
    }
}

/// Adds an `ON CONFLICT DO NOTHING` clause for the idempotency key. Conflicts on other unique keys
/// still fail.
fn skipping_conflicts<O: OutboxEntity>(mut insert: InsertStatement) -> InsertStatement {
    let mut conflict = OnConflict::columns(O::conflict_columns());
    insert.on_conflict(conflict.do_nothing().to_owned());
    insert
}

/// Binds JSON text, with a cast on PostgreSQL, which does not accept text for a `json` column.
fn json(backend: DbBackend, text: &str) -> SimpleExpr {
    match backend {
        DbBackend::Postgres => Expr::val(text).cast_as("json"),
        _ => Expr::val(text),
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::EntityName;

    use super::*;
    use crate::outbox;

    fn every_statement(backend: DbBackend) -> Vec<Statement> {
        let minimal = NewEvent::default();
        let full = NewEvent {
            idempotency_key: Some("k".to_owned()),
            not_before: Some(DueTime::At(DateTimeUtc::UNIX_EPOCH)),
            max_attempts: Some(3),
            extra_values: vec![ExtraValue {
                column: "tenant_id",
                value: Value::from(7),
                expr: Expr::val(7),
                has_valid_type: true,
            }],
            ..NewEvent::default()
        };
        let insert = |events: &[NewEvent]| {
            let table = outbox::Entity.table_ref();
            insert_statement(table, backend, events, TransactionId::Omitted).unwrap()
        };
        let full = insert(&[full]);
        let mut statements = vec![insert(&[minimal.clone(), minimal]), full.clone()];
        if backend != DbBackend::MySql {
            statements.push(skipping_conflicts::<outbox::Entity>(full));
        }
        statements
            .iter()
            .map(|insert| backend.build(insert))
            .collect()
    }

    reviewed_sql!(|names| every_statement(names.backend));
}
