//! The SQL behind `history`: reading, erasing and deleting recorded events, and the catalog queries
//! that an undo needs for a captured table.
//!
//! All statements run on the caller's connection, so a transaction sees its own writes. Reads take
//! no locks, except with [`ReadMode::LatestCommitted`] on MySQL.

pub(crate) mod horizon;

use std::collections::HashSet;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Expr, ExprTrait, PostgresQueryBuilder, Query, TableRef};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use super::queue::publish::{EventRef, RowFilter};
use super::queue::settle;
use super::run::{all, model};
use super::sql::table::TableNames;
use super::sql::{
    Fragment, MAX_CHUNK_ROWS, in_sequences, max_list_len, number, pad, padded, sql, statement,
    table_sql, unindexed,
};
use super::write::insert::ExtraValue;
use crate::connection::{CatalogScope, Conn};
use crate::json::{JsonText, write_string};

/// The optional envelope key that lists the fields that `history::erase_column` has removed, under
/// the names that they had in the event.
pub(crate) const ERASED_FIELDS: &str = "hare_erased";

/// The columns of an event that are needed to reconstruct a captured change.
#[derive(Debug, FromQueryResult)]
pub(crate) struct StoredEvent {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) ordering_key: Option<String>,
    pub(crate) created_at: DateTimeUtc,
    pub(crate) payload: JsonText,
    pub(crate) headers: JsonText,
}

pub(super) const STORED_EVENT_COLUMNS: &str =
    "o.sequence, o.id, o.ordering_key, o.created_at, o.payload, o.headers";

/// Returns whether the table exists. On SQLite, if the name is qualified with a database, the
/// function only checks whether that database is attached.
pub(crate) async fn table_exists(conn: Conn<'_>, names: &TableNames) -> Result<bool, DbErr> {
    let statement = table_exists_statement(names);
    Ok(!conn
        .query_catalog(statement, CatalogScope::OneTable)
        .await?
        .is_empty())
}

fn table_exists_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => "SELECT 1 AS here WHERE to_regclass({quoted_name}) IS NOT NULL",
        DbBackend::MySql => {
            "SELECT 1 AS here FROM information_schema.tables\
             \nWHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = {table_name}"
        }
        // For a qualified name such as `audit.events` on SQLite, only check that `audit` is
        // attached. Looking up the table would fail with an error if `audit` is not.
        _ if names.schema.is_some() => {
            "SELECT 1 AS here FROM pragma_database_list WHERE name = {schema_name} COLLATE NOCASE"
        }
        _ => "SELECT 1 AS here FROM pragma_table_xinfo({table_name}) LIMIT 1",
    };
    statement!(names, template)
}

/// Returns the names of the table's generated columns, which cannot be written.
///
/// `GENERATED ALWAYS AS IDENTITY` columns are not included. An undo leaves the returned columns out
/// when it restores a deleted row. Leaving out an identity column would give the row a new id.
pub(crate) async fn generated_columns(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<String>, DbErr> {
    let statement = generated_columns_statement(names);
    let rows = conn
        .query_catalog(statement, CatalogScope::OneTable)
        .await?;
    rows.iter().map(|row| row.try_get("", "name")).collect()
}

fn generated_columns_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT a.attname::text AS name FROM pg_catalog.pg_attribute AS a\
             \nWHERE a.attrelid = to_regclass({quoted_name}) AND a.attgenerated <> ''"
        }
        DbBackend::MySql => {
            "SELECT column_name AS name FROM information_schema.columns\
             \nWHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = {table_name} AND generation_expression <> ''"
        }
        // `hidden` is 2 for virtual and 3 for stored generated columns:
        // <https://www.sqlite.org/pragma.html#pragma_table_xinfo>.
        _ => {
            "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name}) WHERE hidden IN (2, 3)"
        }
    };
    statement!(names, template)
}

/// Returns the columns of a SQLite table that probably have values that SeaORM did not format:
/// those with a default, and those without one of the `_text` types of SeaORM's migrations.
pub(crate) async fn sqlite_foreign_formats(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<String>, DbErr> {
    let statement = statement!(
        names,
        "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name})\
         \nWHERE dflt_value IS NOT NULL OR lower(type) NOT GLOB '*_text'",
    );
    all(&conn, statement, |row| row.try_get("", "name")).await
}

/// Returns the schemas (on MySQL, the databases) that may be tenants sharing `outbox`. Each has a
/// table with the same name as `table`, whose events may go to `outbox`.
///
/// On PostgreSQL that table must also have similar columns. If the name of `outbox` is unqualified,
/// other schemas that have their own outbox are left out.
pub(crate) async fn tenant_schemas(
    conn: Conn<'_>,
    table: &TableNames,
    outbox: &TableNames,
) -> Result<Vec<String>, DbErr> {
    match tenant_schemas_statement(table, outbox) {
        Some(statement) => all(&conn, statement, |row| row.try_get("", "name")).await,
        None => Ok(Vec::new()),
    }
}

/// Builds the query for [`tenant_schemas`]. Returns `None` if schemas cannot share the outbox: on
/// SQLite, and on MySQL if the outbox's name is unqualified.
fn tenant_schemas_statement(table: &TableNames, outbox: &TableNames) -> Option<Statement> {
    match (table.backend, &outbox.schema) {
        // Another schema's table counts if its columns are a subset or a superset of those of
        // `table`. That allows for tenants that are a migration apart, and excludes an unrelated
        // table of the same name.
        (DbBackend::Postgres, outbox_schema) => Some(statement!(
            table,
            "WITH t AS (SELECT c.oid, c.relnamespace, ARRAY(SELECT a.attname FROM pg_catalog.pg_attribute AS a\
             \n    WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns\
             \n  FROM pg_catalog.pg_class AS c WHERE c.relname = {table_name}\
             \n  AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND NOT c.relispartition)\
             \nSELECT n.nspname::text AS name FROM t JOIN pg_catalog.pg_namespace AS n ON n.oid = t.relnamespace\
             \nLEFT JOIN t AS own ON own.oid = to_regclass({quoted_name})\
             \nWHERE t.oid = own.oid OR (own.oid IS NULL OR t.columns @> own.columns OR t.columns <@ own.columns)\
             \nAND ({is_qualified} OR NOT EXISTS (SELECT FROM pg_catalog.pg_class AS o WHERE o.relname = {outbox_name}\
             \n  AND o.relnamespace = t.relnamespace AND o.oid <> to_regclass({quoted_outbox})))\
             \nORDER BY 1",
            is_qualified = outbox_schema.is_some(),
            outbox_name = outbox.name,
            quoted_outbox = outbox.common("quoted_name")?,
        )),
        (DbBackend::MySql, Some(outbox_schema)) => Some(statement!(
            table,
            "SELECT CAST(table_schema AS CHAR) AS name FROM information_schema.tables\
             \nWHERE table_name = {table_name} AND table_type <> 'VIEW' AND DATABASE() <> {outbox_schema} ORDER BY 1",
            outbox_schema = outbox_schema.as_str(),
        )),
        _ => None,
    }
}

/// Defers the `DEFERRABLE INITIALLY IMMEDIATE` constraints that involve these tables, and returns
/// the constraint names for [`check_constraints`]. Does nothing on databases other than PostgreSQL.
pub(crate) async fn defer_constraints(
    conn: Conn<'_>,
    tables: &[TableNames],
) -> Result<Vec<String>, DbErr> {
    if conn.backend() != DbBackend::Postgres {
        return Ok(Vec::new());
    }
    let quoted_tables: Vec<String> = tables
        .iter()
        .map(|table| {
            table_sql!(table, "{table}")
                .into_statement(table.backend)
                .sql
        })
        .collect();
    let names: Vec<String> = all(&conn, deferrable_statement(&quoted_tables), |row| {
        row.try_get("", "name")
    })
    .await?;
    set_constraints(conn, &names, "DEFERRED").await?;
    Ok(names)
}

/// Checks the constraints that [`defer_constraints`] has deferred, and makes them `IMMEDIATE`
/// again.
pub(crate) async fn check_constraints(conn: Conn<'_>, names: &[String]) -> Result<(), DbErr> {
    set_constraints(conn, names, "IMMEDIATE").await
}

/// Sets these constraints to `mode`, which is `DEFERRED` or `IMMEDIATE`. See
/// <https://www.postgresql.org/docs/current/sql-set-constraints.html>.
async fn set_constraints(conn: Conn<'_>, names: &[String], mode: &str) -> Result<(), DbErr> {
    if !names.is_empty() {
        conn.execute_unprepared(&format!("SET CONSTRAINTS {} {mode}", names.join(", ")))
            .await?;
    }
    Ok(())
}

/// Builds the PostgreSQL query for the `DEFERRABLE INITIALLY IMMEDIATE` constraints that are on
/// these tables or reference them.
fn deferrable_statement(quoted_tables: &[String]) -> Statement {
    let tables = Fragment::joined(
        ", ",
        quoted_tables
            .iter()
            .map(|table| sql!("to_regclass({table})", table = table.as_str())),
    );
    sql!(
        "SELECT DISTINCT c.connamespace::regnamespace::text || '.' || quote_ident(c.conname) AS name\
         \nFROM pg_catalog.pg_constraint AS c WHERE c.condeferrable AND NOT c.condeferred\
         \nAND (c.conrelid IN ({tables}) OR c.confrelid IN ({tables}))",
        tables,
    )
    .into_statement(DbBackend::Postgres)
}

/// A row of [`oldest_keys`]. That of a mock may have only the ordering key.
#[derive(Debug, FromQueryResult)]
pub(crate) struct EventKey {
    pub(crate) sequence: Option<i64>,
    pub(crate) topic: Option<String>,
    pub(crate) ordering_key: Option<String>,
}

/// Returns the topics and ordering keys of the table's first `limit` events.
pub(crate) async fn oldest_keys(
    conn: Conn<'_>,
    names: &TableNames,
    limit: u64,
) -> Result<Vec<EventKey>, DbErr> {
    all(&conn, oldest_keys_statement(names, limit), model).await
}

fn oldest_keys_statement(names: &TableNames, limit: u64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.topic, o.ordering_key FROM {table} AS o ORDER BY o.sequence LIMIT {limit}",
        limit = number(limit)
    )
}

/// Whether a read in a MySQL transaction sees later commits. It has no effect on other databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// A plain read, which sees the transaction's snapshot.
    Snapshot,
    /// A read with shared locks, which also sees events committed after the snapshot was taken.
    LatestCommitted,
}

/// Returns the events of these ordering keys with a sequence above `after`. The events of each key
/// are in sequence order, but the list as a whole may not be.
pub(crate) async fn events_of_keys(
    conn: Conn<'_>,
    names: &TableNames,
    keys: &[String],
    after: i64,
    mode: ReadMode,
) -> Result<Vec<StoredEvent>, DbErr> {
    let mut events = Vec::new();
    for chunk in keys.chunks(MAX_CHUNK_ROWS) {
        let statement = events_of_keys_statement(names, chunk, after, mode);
        events.extend(all(&conn, statement, model::<StoredEvent>).await?);
    }
    Ok(events)
}

fn events_of_keys_statement(
    names: &TableNames,
    keys: &[String],
    after: i64,
    mode: ReadMode,
) -> Statement {
    let lock = match names.backend {
        DbBackend::MySql if mode == ReadMode::LatestCommitted => "\nLOCK IN SHARE MODE",
        _ => "",
    };
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{no_primary}\
         \nWHERE o.ordering_key IN ({keys}) AND o.sequence > {after}\
         \nORDER BY o.sequence{lock}",
        lock = Fragment::text(lock),
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        keys = padded(keys),
        after,
    )
}

/// Returns the events whose header `name` has the JSON `value`, in sequence order. The result can
/// contain false positives, which the caller must filter out.
///
/// This scans the whole table, unless it has a PostgreSQL index on `(headers ->> 'name')`.
pub(crate) async fn events_with_header(
    conn: Conn<'_>,
    names: &TableNames,
    name: &str,
    value: &JsonText,
) -> Result<Vec<StoredEvent>, DbErr> {
    all(&conn, with_header_statement(names, name, value), model).await
}

fn with_header_statement(names: &TableNames, name: &str, value: &JsonText) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o WHERE {condition} ORDER BY o.sequence",
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        condition = header_condition(names.backend, name, value),
    )
}

/// Returns a condition that is true if the header `name` of the event `o` may have this value.
fn header_condition(backend: DbBackend, name: &str, value: &JsonText) -> Fragment {
    match backend {
        DbBackend::Postgres => {
            // `->>` returns a JSON string without its quotes.
            let text = value
                .parse::<String>()
                .unwrap_or_else(|_| value.as_str().to_owned());
            // The name must be a literal: with a bound parameter, the expression index is not used.
            let name = Fragment::text(postgres_literal(name));
            sql!("o.headers ->> {name} = {text}", name, text)
        }
        _ => {
            // Search for the substring `"name":value`, exactly as this library serialises it. This
            // can match too much: `"user":1` also finds `"user":17`.
            let mut header = String::new();
            write_string(&mut header, name);
            header.extend([":", value.as_str()]);
            sql!("INSTR(o.headers, {header}) > 0", header)
        }
    }
}

/// Returns the condition of [`EventFilter::Text`] for the event `o`.
pub(super) fn text_condition(backend: DbBackend, labels: &[String], words: &[String]) -> Fragment {
    let (has_label, and_has_word) = match backend {
        // Under a Turkish collation, the lower case of `I` would not be `i`.
        DbBackend::Postgres => (
            "strpos(CAST(o.payload AS text), {json}) > 0",
            " AND strpos(lower(CAST(o.payload AS text) COLLATE \"C\"), {word}) > 0",
        ),
        _ => (
            "INSTR(o.payload, {json}) > 0",
            " AND INSTR(LOWER(o.payload), {word}) > 0",
        ),
    };
    let labels = labels.iter().map(|label| {
        let mut json = String::new();
        write_string(&mut json, label);
        sql!(has_label, json)
    });
    let words = words
        .iter()
        .map(|word| sql!(and_has_word, word = word.as_str()));
    sql!(
        "({labels}){words}",
        labels = Fragment::joined(" OR ", labels),
        words = Fragment::joined("", words),
    )
}

/// Returns `text` as a quoted and escaped PostgreSQL string literal.
fn postgres_literal(text: &str) -> String {
    let select = Query::select()
        .expr(Expr::val(text))
        .to_string(PostgresQueryBuilder);
    select.strip_prefix("SELECT ").unwrap_or(&select).to_owned()
}

/// A search for events, which [`event_sizes`] runs one part at a time.
#[derive(Debug, Clone)]
pub(crate) struct EventSearch {
    pub(crate) filter: EventFilter,
    /// The exclusive lower bound of the sequences.
    pub(crate) after: i64,
    /// The exclusive upper bound of the sequences.
    pub(crate) before: i64,
    pub(crate) direction: Direction,
}

/// The events that a search matches.
#[derive(Debug, Clone)]
pub(crate) enum EventFilter {
    /// The events with one of these ordering keys. The list must not be empty.
    Keys(Vec<String>),
    /// The events of [`events_with_header`], including its false positives.
    Header { name: String, value: JsonText },
    /// The events whose payload contains one of `labels` as a JSON string, and all of `words` in
    /// any case. The words must be lower-case ASCII. This scans the table.
    Text {
        labels: Vec<String>,
        words: Vec<String>,
    },
}

/// The order of a search, by sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    OldestFirst,
    NewestFirst,
}

/// A row of [`event_sizes`].
#[derive(Debug, FromQueryResult)]
pub(crate) struct EventSize {
    pub(crate) sequence: i64,
    pub(crate) payload_bytes: i64,
}

/// Returns the payload sizes of the first `limit` events of a search, in its order.
pub(crate) async fn event_sizes(
    conn: Conn<'_>,
    names: &TableNames,
    search: &EventSearch,
    limit: usize,
) -> Result<Vec<EventSize>, DbErr> {
    all(&conn, event_sizes_statement(names, search, limit), model).await
}

/// Builds the query for [`event_sizes`]. The payloads are measured outside the subquery that has
/// the `LIMIT`. Inside it, a plan with a sort would measure every matching event.
fn event_sizes_statement(names: &TableNames, search: &EventSearch, limit: usize) -> Statement {
    let matching = match &search.filter {
        EventFilter::Keys(keys) => table_sql!(
            names,
            "{table} AS o{no_primary} WHERE o.ordering_key IN ({keys})",
            keys = padded(keys),
        ),
        EventFilter::Header { name, value } => table_sql!(
            names,
            "{table} AS o WHERE {condition}",
            condition = header_condition(names.backend, name, value),
        ),
        EventFilter::Text { labels, words } => table_sql!(
            names,
            "{table} AS o WHERE {condition}",
            condition = text_condition(names.backend, labels, words),
        ),
    };
    let direction = match search.direction {
        Direction::OldestFirst => "",
        Direction::NewestFirst => " DESC",
    };
    statement!(
        names,
        "SELECT p.sequence,\
         \n  (SELECT {size} FROM {table} AS o WHERE o.sequence = p.sequence) AS payload_bytes\
         \nFROM (SELECT o.sequence FROM {matching}\
         \n  AND o.sequence > {after} AND o.sequence < {before}\
         \n  ORDER BY o.sequence{direction} LIMIT {limit}) AS p\
         \nORDER BY p.sequence{direction}",
        size = names.payload_bytes(),
        matching,
        after = search.after,
        before = search.before,
        direction = Fragment::text(direction),
        limit = number(limit),
    )
}

/// Returns the events with these sequences, in any order. Events that no longer exist are omitted.
/// `sequences` must not be empty or longer than [`max_list_len`].
pub(crate) async fn events_at(
    conn: Conn<'_>,
    names: &TableNames,
    sequences: &[i64],
) -> Result<Vec<StoredEvent>, DbErr> {
    all(&conn, events_at_statement(names, sequences), model).await
}

fn events_at_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o WHERE {condition}",
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        condition = in_sequences(names.backend, "o.sequence", sequences),
    )
}

/// Returns those of `ids` for which the table has an event.
pub(crate) async fn existing_ids(
    conn: Conn<'_>,
    names: &TableNames,
    ids: &[Uuid],
) -> Result<HashSet<Uuid>, DbErr> {
    let read = |row: &QueryResult| row.try_get::<Uuid>("", "id");
    let mut existing = HashSet::new();
    for chunk in ids.chunks(MAX_CHUNK_ROWS) {
        existing.extend(all(&conn, existing_ids_statement(names, chunk), read).await?);
    }
    Ok(existing)
}

fn existing_ids_statement(names: &TableNames, ids: &[Uuid]) -> Statement {
    statement!(
        names,
        "SELECT o.id FROM {table} AS o WHERE o.id IN ({ids})",
        ids = padded(ids),
    )
}

/// The maximum number of events that [`lock_payloads`] accepts.
pub(crate) const MAX_LOCKED_EVENTS: usize = MAX_CHUNK_ROWS;

/// The columns of a [`StoredPayload`].
const PAYLOAD_COLUMNS: &str =
    "o.sequence, o.id, o.payload, o.headers, o.ordering_key, o.published_at";

/// The erasable parts of an event, and the time of its delivery if it was delivered.
#[derive(Debug, FromQueryResult)]
pub(crate) struct StoredPayload {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) payload: JsonText,
    /// `None` only in the row of a mock.
    pub(crate) headers: Option<JsonText>,
    pub(crate) ordering_key: Option<String>,
    pub(crate) published_at: Option<DateTimeUtc>,
}

/// Returns the payloads of the events with these ids. Events that no longer exist are omitted.
pub(crate) async fn read_payloads(
    conn: Conn<'_>,
    names: &TableNames,
    ids: &[Uuid],
) -> Result<Vec<StoredPayload>, DbErr> {
    let mut payloads = Vec::with_capacity(ids.len());
    for chunk in ids.chunks(MAX_CHUNK_ROWS) {
        let statement = payloads_statement(names, chunk);
        payloads.extend(all(&conn, statement, model::<StoredPayload>).await?);
    }
    Ok(payloads)
}

/// Like [`read_payloads`], but locks the events until the transaction ends. Accepts at most
/// [`MAX_LOCKED_EVENTS`] events.
pub(crate) async fn lock_payloads(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<Vec<StoredPayload>, DbErr> {
    all(&conn, lock_payloads_statement(names, events), model).await
}

fn lock_payloads_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    let (sequences, ids): (Vec<i64>, Vec<Uuid>) = events
        .iter()
        .map(|event| (event.sequence, event.id))
        .unzip();
    let lock = match names.backend {
        DbBackend::Sqlite => "",
        _ => " FOR UPDATE",
    };
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{by_primary}\
         \nWHERE o.sequence IN ({sequences}) AND o.id IN ({ids}) ORDER BY o.sequence{lock}",
        columns = Fragment::text(PAYLOAD_COLUMNS),
        sequences = padded(&sequences),
        ids = padded(&ids),
        lock = Fragment::text(lock),
    )
}

fn payloads_statement(names: &TableNames, ids: &[Uuid]) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o WHERE o.id IN ({ids})",
        columns = Fragment::text(PAYLOAD_COLUMNS),
        ids = padded(ids),
    )
}

/// An event that is pending or a dead letter, in an outbox or in a subscription.
#[derive(Debug, FromQueryResult)]
pub(crate) struct Unpublished {
    pub(crate) id: Uuid,
    pub(crate) is_dead: bool,
}

/// Returns those of `events` that are not published. Accepts 1 to [`MAX_LOCKED_EVENTS`] events.
pub(crate) async fn unpublished(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<Vec<Unpublished>, DbErr> {
    all(&conn, unpublished_statement(names, events), model).await
}

fn unpublished_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "SELECT o.id, o.dead_lettered_at IS NOT NULL AS is_dead FROM {table} AS o{by_primary}\
         \nWHERE {is_listed} AND {is_unpublished}",
        is_listed = RowFilter::ById(events).condition(names.backend, "o."),
        is_unpublished = unindexed(names.backend, &Fragment::text("o.published_at IS NULL")),
    )
}

/// The new contents of an event. `None` leaves a column unchanged.
#[derive(Debug)]
pub(crate) struct ErasedEvent {
    pub(crate) event: EventRef,
    pub(crate) payload: Option<String>,
    pub(crate) headers: Option<String>,
}

/// Stores the new contents of these events, and optionally clears their ordering keys. Also clears
/// their `last_error`, in which a receiver may have quoted them.
pub(crate) async fn erase(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[ErasedEvent],
    clears_keys: bool,
) -> Result<(), DbErr> {
    for chunk in events.chunks(MAX_CHUNK_ROWS) {
        conn.execute_raw(erase_statement(names, chunk, clears_keys))
            .await?;
    }
    Ok(())
}

/// Builds one `UPDATE` for all `events`. A row must match both `sequence` and `id`, because another
/// event can reuse the sequence after a failover.
fn erase_statement(names: &TableNames, events: &[ErasedEvent], clears_keys: bool) -> Statement {
    let sequences: Vec<i64> = events.iter().map(|new| new.event.sequence).collect();
    let ids: Vec<Uuid> = events.iter().map(|new| new.event.id).collect();
    let template = match names.backend {
        DbBackend::Postgres => {
            "{column} = CAST(CASE id{cases} ELSE CAST({column} AS text) END AS json), "
        }
        _ => "{column} = CASE id{cases} ELSE {column} END, ",
    };
    let assignment = |column: &str, json_of: fn(&ErasedEvent) -> Option<&str>| {
        let cases: Vec<Fragment> = events
            .iter()
            .filter_map(|new| {
                Some(sql!(
                    " WHEN {id} THEN {json}",
                    id = new.event.id,
                    json = json_of(new)?
                ))
            })
            .collect();
        if cases.is_empty() {
            return Fragment::default();
        }
        sql!(
            template,
            column = Fragment::text(column),
            cases = Fragment::joined("", pad(&cases).cloned()),
        )
    };
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {payloads}{headers}{keys}last_error = NULL\
         \nWHERE sequence IN ({sequences}) AND id IN ({ids})",
        payloads = assignment("payload", |new| new.payload.as_deref()),
        headers = assignment("headers", |new| new.headers.as_deref()),
        keys = Fragment::text(if clears_keys {
            "ordering_key = NULL, "
        } else {
            ""
        }),
        ids = padded(&ids),
        sequences = padded(&sequences),
    )
}

/// Assigns `values`, which must not be empty, to the custom columns of the events with these ids.
pub(crate) async fn overwrite_columns(
    conn: Conn<'_>,
    table: TableRef,
    ids: &[Uuid],
    values: &[ExtraValue],
) -> Result<(), DbErr> {
    for chunk in ids.chunks(MAX_CHUNK_ROWS) {
        let statement = overwrite_statement(conn.backend(), table.clone(), chunk, values);
        conn.execute_raw(statement).await?;
    }
    Ok(())
}

fn overwrite_statement(
    backend: DbBackend,
    table: TableRef,
    ids: &[Uuid],
    values: &[ExtraValue],
) -> Statement {
    let update = Query::update()
        .table(table)
        .values(
            values
                .iter()
                .map(|value| (value.column, value.expr.clone())),
        )
        .and_where(Expr::col("id").is_in(pad(ids).copied()))
        .take();
    backend.build(&update)
}

/// A row of [`event_ages`].
#[derive(Debug, FromQueryResult)]
pub(crate) struct EventAge {
    pub(crate) sequence: i64,
    /// Whether the event is older than the requested age.
    pub(crate) is_old: bool,
}

/// Returns the first `limit` events with a sequence above `after`, and whether each is older than
/// `older_than`.
///
/// The scan follows the primary key because `created_at` has no index. `created_at` increases with
/// the sequence, so the oldest events come first.
pub(crate) async fn event_ages(
    conn: Conn<'_>,
    names: &TableNames,
    older_than: Duration,
    after: i64,
    limit: u64,
) -> Result<Vec<EventAge>, DbErr> {
    let statement = event_ages_statement(names, older_than, after, limit);
    all(&conn, statement, model).await
}

fn event_ages_statement(
    names: &TableNames,
    older_than: Duration,
    after: i64,
    limit: u64,
) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.created_at < {before} AS is_old FROM {table} AS o\
         \nWHERE o.sequence > {after} ORDER BY o.sequence LIMIT {limit}",
        before = names.before(older_than),
        after,
        limit = number(limit),
    )
}

/// Deletes the events with these sequences that are older than `older_than`, and returns how many
/// were deleted. The age check protects a new event that has reused one of `sequences` after a
/// failover.
pub(crate) async fn delete(
    conn: Conn<'_>,
    names: &TableNames,
    sequences: &[i64],
    older_than: Duration,
) -> Result<u64, DbErr> {
    let mut deleted = 0;
    for chunk in sequences.chunks(max_list_len(names.backend)) {
        let result = conn
            .execute_raw(delete_statement(names, chunk, older_than))
            .await?;
        deleted += result.rows_affected();
    }
    Ok(deleted)
}

fn delete_statement(names: &TableNames, sequences: &[i64], older_than: Duration) -> Statement {
    let (delete, prefix) = settle::delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {of}sequence IN ({list}) AND {of}created_at < {before}",
        delete,
        of = Fragment::text(prefix),
        list = padded(sequences),
        before = names.before(older_than)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;
    use crate::store::sql::table::table_ref;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let keys = ["library.Loan:7".to_owned()];
        let erased = [1, 2].map(|sequence| ErasedEvent {
            event: EventRef {
                sequence,
                id: Uuid::nil(),
            },
            payload: Some("{}".to_owned()),
            headers: (sequence == 1).then(|| "{}".to_owned()),
        });
        let tenant = ExtraValue {
            column: "tenant_id",
            value: 0.into(),
            expr: Expr::val(0),
            has_valid_type: true,
        };
        let outbox = table_ref(None, "tenant_outbox".to_owned());
        let by_key = EventSearch {
            filter: EventFilter::Keys(keys.to_vec()),
            after: 0,
            before: i64::MAX,
            direction: Direction::NewestFirst,
        };
        let by_header = EventSearch {
            filter: EventFilter::Header {
                name: "user".to_owned(),
                value: JsonText::of(&17).unwrap(),
            },
            direction: Direction::OldestFirst,
            ..by_key.clone()
        };
        let by_text = EventSearch {
            filter: EventFilter::Text {
                labels: vec!["library.Loan".to_owned()],
                words: vec!["7".to_owned()],
            },
            ..by_key.clone()
        };
        vec![
            table_exists_statement(names),
            generated_columns_statement(names),
            events_of_keys_statement(names, &keys, 0, ReadMode::LatestCommitted),
            with_header_statement(names, "user's", &JsonText::of("Zoë").unwrap()),
            with_header_statement(names, "user", &JsonText::of(&17).unwrap()),
            event_sizes_statement(names, &by_key, 16),
            event_sizes_statement(names, &by_header, 16),
            event_sizes_statement(names, &by_text, 16),
            events_at_statement(names, &[1, 3]),
            existing_ids_statement(names, &[Uuid::nil(); 2]),
            payloads_statement(names, &[Uuid::nil(); 2]),
            lock_payloads_statement(names, &[erased[0].event]),
            unpublished_statement(names, &[erased[0].event]),
            oldest_keys_statement(names, 1000),
            deferrable_statement(&["loan".to_owned()]),
            erase_statement(names, &erased, true),
            overwrite_statement(names.backend, outbox, &[Uuid::nil()], &[tenant]),
            event_ages_statement(names, Duration::from_secs(60), 0, 1000),
            delete_statement(names, &[1, 2], Duration::from_secs(60)),
        ]
        .into_iter()
        .chain(tenant_schemas_statement(
            names,
            &names.clone().in_table(table_ref(
                Some("shared".to_owned()),
                "hare_history".to_owned(),
            )),
        ))
        .collect()
    }

    reviewed_sql!(every_statement);
}
