//! Finds and overwrites the events that `history::erase_tenant` erases.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use uuid::Uuid;

use super::read::{EventFilter, payload_contains, position};
use crate::connection::Conn;
use crate::event::topics::TopicFilter;
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::sql::conventions::erased::TOMBSTONE;
use crate::store::sql::table::{TableNames, quoted, table_ref};
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, sql, statement, table_sql};

/// The places in which an event can have a tenant.
pub(crate) struct TenantSearch {
    /// The text of the tenant's value.
    pub(crate) tenant: String,
    pub(crate) topics: TopicFilter,
    /// A text that further topics of the tenant contain.
    pub(crate) infix: String,
    /// The names of the payload's members that can have the tenant, at any depth.
    pub(crate) fields: Vec<String>,
}

impl TenantSearch {
    /// Returns a filter with false positives for the topics and fields, and one for the events that
    /// have the tenant in the custom `column`. No event matches both. Each scans the table.
    pub(crate) fn filters(
        &self,
        names: &TableNames,
        column: Option<&str>,
    ) -> (EventFilter, Option<EventFilter>) {
        let backend = names.backend;
        let in_topic = position(backend, Fragment::text("o.topic"), &self.infix);
        let mut conditions = vec![sql!("{in_topic} > 0", in_topic)];
        if !self.topics.matches_nothing() {
            let topics = and_topics(backend, "o.", &self.topics);
            conditions.push(sql!("(TRUE{topics})", topics));
        }
        let (tenant, string) = (&self.tenant, serde_json::json!(self.tenant).to_string());
        for field in &self.fields {
            let values = [&string, &format!("{tenant},"), &format!("{tenant}}}")];
            conditions
                .extend(values.map(|it| payload_contains(backend, &format!("\"{field}\":{it}"))));
        }
        let any = Fragment::joined("\n  OR ", conditions);
        let filter =
            |test| EventFilter::Field(table_sql!(names, "{table} AS o WHERE {test}", test));
        let Some(column) = column else {
            return (filter(sql!("({any})", any)), None);
        };
        let in_column = self.in_column(backend, column);
        let elsewhere = sql!("({in_column}) IS NOT TRUE AND ({any})", in_column, any);
        (filter(elsewhere), Some(filter(in_column)))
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
            column = Fragment::text(quoted(backend, table_ref(None, column.to_owned()))),
            forms = Fragment::list(forms.into_iter().flatten().map(<[u8]>::to_vec)),
        )
    }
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
            tenant: "7".to_owned(),
            topics: TopicFilter::of_patterns(&["shop/7/invoice", "public.7.*"], &[]),
            infix: ".7.".to_owned(),
            fields: vec!["tenant_id".to_owned()],
        };
        let (possible, certain) = search.filters(names, Some("tenant_id"));
        let searches = [possible, certain.unwrap()].map(|filter| {
            let search = EventSearch::all(filter, Direction::OldestFirst);
            event_sizes_statement(names, &search, 16)
        });
        let (sequence, id) = (1, Uuid::nil());
        let overwrite = tombstone_statement(names, &[EventRef { sequence, id }]);
        searches.into_iter().chain([overwrite]).collect()
    }

    reviewed_sql!(every_statement);
}
