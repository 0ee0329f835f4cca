//! Locks and rewrites the events that `history::erase` and `history::erase_column` change.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Expr, ExprTrait, Query, TableRef};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};
use uuid::Uuid;

use crate::connection::Conn;
use crate::event::failure::FAILURE_TOPIC_PREFIX;
use crate::event::topics::DISABLED_TOPIC;
use crate::json::JsonText;
use crate::store::queue::publish::EventRef;
use crate::store::run::{all, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, pad, padded, sql, statement};
use crate::store::write::insert::ExtraValue;

/// The optional envelope key that lists the fields that `history::erase_column` has removed, under
/// the names that they had in the event.
pub(crate) const ERASED_FIELDS: &str = "hare_erased";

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
    let (sequences, ids): (Vec<_>, Vec<_>) = events.iter().map(|it| (it.sequence, it.id)).unzip();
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
        let case = |new: &ErasedEvent| {
            let (id, json) = (new.event.id, json_of(new)?);
            Some(sql!(" WHEN {id} THEN {json}", id, json))
        };
        let cases = Vec::from_iter(events.iter().filter_map(case));
        if cases.is_empty() {
            return Fragment::default();
        }
        sql!(
            template,
            column = Fragment::text(column),
            cases = Fragment::joined("", pad(&cases).cloned()),
        )
    };
    let keys = clears_keys.then_some("ordering_key = NULL, ");
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {payloads}{headers}{keys}last_error = NULL\
         \nWHERE sequence IN ({sequences}) AND id IN ({ids})",
        payloads = assignment("payload", |new| new.payload.as_deref()),
        headers = assignment("headers", |new| new.headers.as_deref()),
        keys = Fragment::text(keys.unwrap_or_default()),
        ids = padded(&ids),
        sequences = padded(&sequences),
    )
}

/// A failure or `hare.disabled` event, which has copies of the custom columns of the event
/// `event_id`.
#[derive(serde::Deserialize)]
pub(crate) struct FailureOf {
    #[serde(skip)]
    pub(crate) id: Uuid,
    pub(crate) event_id: Uuid,
}

/// Returns all such events of an outbox.
pub(crate) async fn failure_events(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<FailureOf>, DbErr> {
    let found = all(&conn, failures_statement(names), model::<StoredPayload>).await?;
    let read = |failure: &StoredPayload| {
        Some(FailureOf {
            id: failure.id,
            ..failure.payload.parse().ok()?
        })
    };
    Ok(found.iter().filter_map(read).collect())
}

fn failures_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o WHERE o.topic LIKE {topics} OR o.topic = {disabled}",
        columns = Fragment::text(PAYLOAD_COLUMNS),
        topics = format!("{FAILURE_TOPIC_PREFIX}%"),
        disabled = DISABLED_TOPIC,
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
        .values(values.iter().map(|it| (it.column, it.expr.clone())))
        .and_where(Expr::col("id").is_in(pad(ids).copied()))
        .take();
    backend.build(&update)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;
    use crate::store::sql::table::table_ref;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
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
        vec![
            payloads_statement(names, &[Uuid::nil(); 2]),
            lock_payloads_statement(names, &[erased[0].event]),
            erase_statement(names, &erased, true),
            failures_statement(names),
            overwrite_statement(names.backend, outbox, &[Uuid::nil()], &[tenant]),
        ]
    }

    reviewed_sql!(every_statement);
}
