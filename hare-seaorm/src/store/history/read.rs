//! Reads and searches recorded events. Reads take no locks, except with
//! [`ReadMode::LatestCommitted`] on MySQL.

use std::collections::HashSet;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use crate::connection::Conn;
use crate::json::JsonText;
use crate::store::run::{all, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, in_sequences, number, padded, sql, statement, table_sql,
};

/// The columns of an event that are needed to reconstruct a captured change.
#[derive(Debug, Clone, FromQueryResult)]
pub(crate) struct StoredEvent {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) ordering_key: Option<String>,
    pub(crate) created_at: DateTimeUtc,
    pub(crate) payload: JsonText,
    pub(crate) headers: JsonText,
    /// `None` only in the row of a mock.
    pub(crate) topic: Option<String>,
    pub(crate) idempotency_key: Option<String>,
}

pub(in crate::store) const STORED_EVENT_COLUMNS: &str = "o.sequence, o.id, o.ordering_key, o.created_at, o.payload, o.headers, o.topic, o.idempotency_key";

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

/// Returns all events that one of the disjoint `filters` matches, in sequence order.
pub(crate) async fn events_matching(
    conn: Conn<'_>,
    names: &TableNames,
    filters: &[EventFilter],
) -> Result<Vec<StoredEvent>, DbErr> {
    let statement = matching_statement(names, filters);
    let mut events = all(&conn, statement, model::<StoredEvent>).await?;
    events.sort_by_key(|event| event.sequence);
    Ok(events)
}

/// Builds one query for all `filters`, so that it sees a transaction's events together.
pub(super) fn matching_statement(names: &TableNames, filters: &[EventFilter]) -> Statement {
    let columns = Fragment::text(STORED_EVENT_COLUMNS);
    let query = |it: &EventFilter| sql!("SELECT {columns} FROM {it}", columns, it = it.sql(names));
    Fragment::joined("\nUNION ALL ", filters.iter().map(query)).into_statement(names.backend)
}

/// Returns the condition of [`EventFilter::Text`] for the event `o`.
pub(in crate::store) fn text_condition(
    backend: DbBackend,
    labels: &[String],
    words: &[String],
) -> Fragment {
    Fragment::joined("", [has_label(backend, labels), and_words(backend, words)])
}

/// Returns the condition that the payload of the event `o` has one of `labels` as a JSON string.
pub(super) fn has_label(backend: DbBackend, labels: &[String]) -> Fragment {
    let has = |label: &String| payload_contains(backend, &serde_json::json!(label).to_string());
    let labels = labels.iter().map(has);
    sql!("({labels})", labels = Fragment::joined(" OR ", labels))
}

/// Returns an ` AND` condition for each of `words`, which the payload must contain in any case.
pub(super) fn and_words(backend: DbBackend, words: &[String]) -> Fragment {
    let template = match backend {
        // Under a Turkish collation, the lower case of `I` would not be `i`.
        DbBackend::Postgres => {
            " AND strpos(lower(CAST(o.payload AS text) COLLATE \"C\"), {word}) > 0"
        }
        _ => " AND INSTR(LOWER(o.payload), {word}) > 0",
    };
    let words = words
        .iter()
        .map(|word| sql!(template, word = word.as_str()));
    Fragment::joined("", words)
}

/// Returns the payload of the event `o` for text functions. On MySQL, they are several times as
/// fast on bytes.
pub(super) fn payload_text(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        DbBackend::Postgres => "CAST(o.payload AS text)",
        DbBackend::MySql => "CAST(o.payload AS BINARY)",
        _ => "o.payload",
    })
}

pub(super) fn payload_contains(backend: DbBackend, part: &str) -> Fragment {
    sql!(
        "{position} > 0",
        position = position(backend, payload_text(backend), part)
    )
}

/// Returns the position of `part` in `text`, counting from 1, or 0 if it does not occur.
pub(super) fn position(backend: DbBackend, text: Fragment, part: &str) -> Fragment {
    match backend {
        DbBackend::Postgres => sql!("strpos({text}, {part})", text, part),
        _ => sql!("INSTR({text}, {part})", text, part),
    }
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

impl EventSearch {
    /// Returns a search of the whole table.
    pub(crate) fn all(filter: EventFilter, direction: Direction) -> Self {
        Self {
            filter,
            after: 0,
            before: i64::MAX,
            direction,
        }
    }
}

/// The events that a search matches.
#[derive(Debug, Clone)]
pub(crate) enum EventFilter {
    /// The events with one of these ordering keys. The list must not be empty.
    Keys(Vec<String>),
    /// A search by a header: the table `o` and a `WHERE` clause.
    Header(Fragment),
    /// The events whose payload contains one of `labels` as a JSON string, and all of `words` in
    /// any case. The words must be lower-case ASCII. This scans the table.
    Text {
        labels: Vec<String>,
        words: Vec<String>,
    },
    /// A search by a field of the payload: the table `o` and a `WHERE` clause.
    Field(Fragment),
}

impl EventFilter {
    /// Returns the table `o` and a `WHERE` clause.
    fn sql(&self, names: &TableNames) -> Fragment {
        match self {
            Self::Keys(keys) => table_sql!(
                names,
                "{table} AS o{no_primary} WHERE o.ordering_key IN ({keys})",
                keys = padded(keys),
            ),
            Self::Text { labels, words } => table_sql!(
                names,
                "{table} AS o WHERE {condition}",
                condition = text_condition(names.backend, labels, words),
            ),
            Self::Header(matching) | Self::Field(matching) => matching.clone(),
        }
    }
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
pub(super) fn event_sizes_statement(
    names: &TableNames,
    search: &EventSearch,
    limit: usize,
) -> Statement {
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
        matching = search.filter.sql(names),
        after = search.after,
        before = search.before,
        direction = Fragment::text(direction),
        limit = number(limit),
    )
}

/// Returns the events with these sequences, in any order. Events that no longer exist are omitted.
/// `sequences` must not be empty or longer than
/// [`max_list_len`](crate::store::sql::max_list_len).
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

/// Returns the first events, by id, that may have one of `labels`. `ids` are exclusive bounds.
pub(crate) async fn events_between(
    conn: Conn<'_>,
    names: &TableNames,
    labels: &[String],
    ids: [Uuid; 2],
) -> Result<Vec<StoredEvent>, DbErr> {
    all(&conn, between_statement(names, labels, ids), model).await
}

fn between_statement(names: &TableNames, labels: &[String], ids: [Uuid; 2]) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{no_primary}\
         \nWHERE o.id > {after} AND o.id < {before} AND {has_label} ORDER BY o.id LIMIT 200",
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        after = ids[0],
        before = ids[1],
        has_label = text_condition(names.backend, labels, &[]),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let keys = ["library.Loan:7".to_owned()];
        let by_key = EventSearch {
            filter: EventFilter::Keys(keys.to_vec()),
            after: 0,
            before: i64::MAX,
            direction: Direction::NewestFirst,
        };
        let by_text = EventSearch {
            filter: EventFilter::Text {
                labels: vec!["library.Loan".to_owned()],
                words: vec!["7".to_owned()],
            },
            ..by_key.clone()
        };
        vec![
            events_of_keys_statement(names, &keys, 0, ReadMode::LatestCommitted),
            event_sizes_statement(names, &by_key, 16),
            event_sizes_statement(names, &by_text, 16),
            events_at_statement(names, &[1, 3]),
            existing_ids_statement(names, &[Uuid::nil(); 2]),
            oldest_keys_statement(names, 1000),
            between_statement(
                names,
                &["library.Loan".to_owned()],
                [Uuid::nil(), Uuid::max()],
            ),
        ]
    }

    reviewed_sql!(every_statement);
}
