//! Finds and overwrites the events that `history::erase_tenant` erases.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use uuid::Uuid;

use super::read::{EventFilter, STORED_EVENT_COLUMNS, StoredEvent};
use crate::connection::Conn;
use crate::event::tenant::TENANT_HEADER;
use crate::event::topics::TopicFilter;
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::{all, model};
use crate::store::sql::conventions::erased::TOMBSTONE;
use crate::store::sql::table::{TableNames, json_text, quoted, table_ref};
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, padded, sql, statement, table_sql};

/// The searches of an erasure, each of which scans the table. `column` is the name of the tenant's
/// column in a custom outbox. An event is *tagged* if that column or its header has a tenant.
pub(crate) struct TenantSearch {
    /// The text of the tenant's value.
    pub(crate) tenant: String,
    /// The topics of the tenant's namespaces.
    pub(crate) topics: TopicFilter,
}

impl TenantSearch {
    pub(crate) fn untagged(names: &TableNames, column: Option<&str>) -> EventFilter {
        filter(names, is_untagged(names.backend, column))
    }

    /// Returns filters for the events that have one of these ordering keys.
    ///
    /// Only MySQL always has an index of them. The others get one filter, and so need one scan. Its
    /// list is one value, because a generic plan would compare each row with each parameter.
    pub(crate) fn with_keys(names: &TableNames, keys: &[String]) -> Vec<EventFilter> {
        let template = match names.backend {
            _ if keys.is_empty() => return Vec::new(),
            DbBackend::MySql => {
                let chunks = keys.chunks(MAX_CHUNK_ROWS);
                return chunks.map(|it| EventFilter::Keys(it.to_vec())).collect();
            }
            DbBackend::Postgres => {
                "o.ordering_key IN (SELECT json_array_elements_text(CAST({list} AS json)))"
            }
            _ => "o.ordering_key IN (SELECT value FROM json_each({list}))",
        };
        let list = serde_json::json!(keys).to_string();
        vec![filter(names, sql!(template, list))]
    }

    /// Returns a filter for the events that may have the tenant in their header or topic, and for
    /// the untagged ones up to the sequence `last`. It omits those of [`certain`](Self::certain).
    pub(crate) fn likely(
        &self,
        names: &TableNames,
        column: Option<&str>,
        last: i64,
    ) -> EventFilter {
        let backend = names.backend;
        let any = sql!(
            "(({has_header} AND {has_tenant}) OR (TRUE{topics})\
             \n  OR (o.sequence <= {last} AND {is_untagged}))",
            has_header = in_headers(backend, TENANT_HEADER),
            has_tenant = in_headers(backend, &self.tenant),
            topics = match self.topics.matches_nothing() {
                true => Fragment::text(" AND FALSE"),
                false => and_topics(backend, "o.", &self.topics),
            },
            last,
            is_untagged = is_untagged(backend, column),
        );
        let Some(column) = column else {
            return filter(names, any);
        };
        let in_column = self.in_column(backend, column);
        filter(
            names,
            sql!("({in_column}) IS NOT TRUE AND {any}", in_column, any),
        )
    }

    /// Returns a filter for the events that have the tenant in `column`.
    pub(crate) fn certain(&self, names: &TableNames, column: &str) -> EventFilter {
        filter(names, self.in_column(names.backend, column))
    }

    /// Returns a filter for the events whose `column` has the tenant in another letter case or with
    /// padding, or `None` if the tenant is a number.
    pub(crate) fn similar(&self, names: &TableNames, column: &str) -> Option<EventFilter> {
        self.tenant.parse::<i128>().err()?;
        let text = match names.backend {
            DbBackend::MySql => "CONVERT(o.{column} USING utf8mb4) COLLATE utf8mb4_bin",
            _ => "CAST(o.{column} AS text)",
        };
        let test = sql!(
            "LOWER(RTRIM({text})) = LOWER({tenant}) AND NOT ({in_column})",
            text = sql!(text, column = column_name(names.backend, column)),
            tenant = self.tenant.clone(),
            in_column = self.in_column(names.backend, column),
        );
        Some(filter(names, test))
    }

    /// Compares bytes, so that neither the column's type nor its collation matters. MySQL and
    /// SQLite store a UUID as 16 bytes.
    fn in_column(&self, backend: DbBackend, column: &str) -> Fragment {
        let template = match backend {
            DbBackend::Postgres => "convert_to(CAST(o.{column} AS text), 'UTF8') IN ({forms})",
            DbBackend::MySql => {
                "(CAST(o.{column} AS BINARY) IN ({forms})\
                 \n  OR CAST(CONVERT(o.{column} USING utf8mb4) AS BINARY) IN ({forms}))"
            }
            _ => "CAST(o.{column} AS BLOB) IN ({forms})",
        };
        let id = Uuid::try_parse(&self.tenant).ok();
        let id = id.filter(|id| id.to_string() == self.tenant);
        let forms = [Some(self.tenant.as_bytes()), id.as_ref().map(Uuid::as_ref)];
        sql!(
            template,
            column = column_name(backend, column),
            forms = Fragment::list(forms.into_iter().flatten().map(<[u8]>::to_vec)),
        )
    }
}

fn filter(names: &TableNames, test: Fragment) -> EventFilter {
    EventFilter::Field(table_sql!(names, "{table} AS o WHERE {test}", test))
}

fn column_name(backend: DbBackend, column: &str) -> Fragment {
    Fragment::text(quoted(backend, table_ref(None, column.to_owned())))
}

fn is_untagged(backend: DbBackend, column: Option<&str>) -> Fragment {
    let is_null = |it| sql!(" AND o.{it} IS NULL", it = column_name(backend, it));
    sql!(
        "NOT ({has_header}){is_null}",
        has_header = in_headers(backend, TENANT_HEADER),
        is_null = column.map_or_default(is_null),
    )
}

/// Returns the condition that the headers contain `text` as a JSON string, in any letter case.
fn in_headers(backend: DbBackend, text: &str) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "strpos(lower({headers}), lower({string})) > 0",
        _ => "INSTR(LOWER({headers}), LOWER({string})) > 0",
    };
    let (headers, string) = (json_text(backend, "headers"), serde_json::json!(text));
    sql!(template, headers, string = string.to_string())
}

/// Returns the events with these ids, of which there are 1 to [`MAX_CHUNK_ROWS`].
pub(crate) async fn events_with_ids(
    conn: Conn<'_>,
    names: &TableNames,
    ids: &[Uuid],
) -> Result<Vec<StoredEvent>, DbErr> {
    all(&conn, ids_statement(names, ids), model).await
}

fn ids_statement(names: &TableNames, ids: &[Uuid]) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o WHERE o.id IN ({ids})",
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        ids = padded(ids),
    )
}

/// Removes the schedule keys whose latest event is one of 1 to [`MAX_CHUNK_ROWS`] `events`.
pub(crate) async fn remove_schedule_keys(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<(), DbErr> {
    let statement = schedule_statement(names, events);
    conn.execute_raw(statement).await.map(drop)
}

fn schedule_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    let (sequences, ids): (Vec<_>, Vec<_>) = events.iter().map(|it| (it.sequence, it.id)).unzip();
    statement!(
        names,
        "{by_key_is_safe}DELETE FROM {schedule_table}\
         \nWHERE outbox = {outbox_key} AND sequence IN ({sequences}) AND event_id IN ({ids})",
        sequences = padded(&sequences),
        ids = padded(&ids),
    )
}

/// Replaces the payloads of `events`, and removes their headers, keys and errors.
pub(crate) async fn overwrite_with_tombstones(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<(), DbErr> {
    for chunk in events.chunks(MAX_CHUNK_ROWS) {
        conn.execute_raw(tombstone_statement(names, chunk)).await?;
    }
    Ok(())
}

fn tombstone_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET payload = '{tombstone}', headers = '{empty}',\
         \n  ordering_key = NULL, idempotency_key = NULL, last_error = NULL\
         \nWHERE {is_listed}",
        tombstone = Fragment::text(TOMBSTONE),
        empty = Fragment::text("{}"),
        is_listed = RowFilter::ById(events).condition(names.backend, ""),
    )
}

#[cfg(test)]
mod tests {
    use super::super::read::{Direction, EventSearch, event_sizes_statement};
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let search = TenantSearch {
            tenant: "a".to_owned(),
            topics: TopicFilter::of_patterns(&["public.a.*"], &[]),
        };
        let filters = [
            TenantSearch::untagged(names, Some("tenant_id")),
            search.likely(names, Some("tenant_id"), 9),
            search.certain(names, "tenant_id"),
            search.similar(names, "tenant_id").unwrap(),
            TenantSearch::with_keys(names, &["shop.Order:1".to_owned()]).remove(0),
        ];
        let searches = filters.map(|filter| {
            let search = EventSearch::all(filter, Direction::OldestFirst);
            event_sizes_statement(names, &search, 16)
        });
        let (sequence, id) = (1, Uuid::nil());
        let events = [EventRef { sequence, id }];
        let others = [
            ids_statement(names, &[id]),
            schedule_statement(names, &events),
            tombstone_statement(names, &events),
        ];
        searches.into_iter().chain(others).collect()
    }

    reviewed_sql!(every_statement);
}
