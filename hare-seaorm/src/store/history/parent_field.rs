//! Finds the events of child rows by a field of their payloads, such as `order_id`.
//!
//! Two expressions extract the field, and `OutboxTable::index_parent` in the migration crate can
//! index them. The *current* one has the value after an insert or an update, and before a delete.
//! If the event lacks the field, it has the entity's label instead. The *former* one has the value
//! in `before`.
//!
//! Both are truncated, and ignore case, spaces and quotes, so the caller must check each event.
//! Neither fails for any payload, because that would fail the insert into an indexed table.
//!
//! Invariant: the expressions are those of the released indexes, so they never change. Tested in
//! `tests/history/family.rs`.

use sea_orm::{DbBackend, DbErr};

use super::read::EventFilter;
use crate::connection::{Conn, backticked};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, table_sql};

/// A field by which the events of one table are searched.
pub(crate) struct ParentField<'a> {
    names: &'a TableNames,
    field: &'static str,
    current: Fragment,
    former: Fragment,
    /// A planner hint that goes after the table's alias.
    hint: Fragment,
}

impl<'a> ParentField<'a> {
    /// Looks up the field's indexes on MariaDB and MySQL, where a query must name their columns.
    pub(crate) async fn find(
        conn: Conn<'_>,
        names: &'a TableNames,
        field: &'static str,
    ) -> Result<Self, DbErr> {
        let mut found = Self::new(names, field);
        if names.backend == DbBackend::MySql {
            let schema = names.schema.as_deref();
            let indexes = conn.mysql_indexes(schema, &names.name).await?;
            let columns = ["current", "former"].map(|kind| format!("hare_{field}_{kind}"));
            let parts = || indexes.iter().filter_map(|index| index.parts.first());
            if columns.iter().all(|name| parts().any(|it| it.is_on(name))) {
                [found.current, found.former] =
                    columns.map(|name| Fragment::text(backticked(&name)));
                found.hint = table_sql!(names, "{no_primary}");
            }
        }
        Ok(found)
    }

    fn new(names: &'a TableNames, field: &'static str) -> Self {
        let [current, former] = extractions(names.backend, field)
            .map(|json| index_key(names.backend, Fragment::text(json)));
        Self {
            names,
            field,
            current,
            former,
            hint: Fragment::default(),
        }
    }

    /// Returns filters that together match every event whose row had this JSON value in the field,
    /// before or after the change. Each reads one range of an index, in sequence order.
    pub(crate) fn with_value(&self, json: &str) -> Vec<EventFilter> {
        let mut ranges = vec![(&self.current, json), (&self.former, json)];
        if self.names.backend == DbBackend::MySql {
            // The payloads that the server cannot parse.
            ranges.push((&self.current, "\"\""));
        }
        let filter = |(key, value)| self.filter(self.field, json, self.equals(key, value));
        ranges.into_iter().map(filter).collect()
    }

    /// Returns a filter for the events of `label` that have the field under none of its names:
    /// neither this one nor `others`.
    pub(crate) fn missing_in(&self, label: &str, others: &[Self]) -> EventFilter {
        let json = serde_json::json!(label).to_string();
        let fields = std::iter::once(self).chain(others);
        let conditions = fields.map(|field| field.equals(&field.current, &json));
        self.filter("model", &json, Fragment::joined(" AND ", conditions))
    }

    /// Returns a filter for `condition`. A text search for `"member":json` comes first, so that a
    /// scan parses few payloads.
    fn filter(&self, member: &str, json: &str, condition: Fragment) -> EventFilter {
        let backend = self.names.backend;
        let (position, payload) = text_search(backend);
        EventFilter::Field(table_sql!(
            self.names,
            "{table} AS o{hint}\nWHERE {position}({payload}, {text}) > 0\n  AND {condition}",
            hint = self.hint,
            position = Fragment::text(position),
            payload = folded(backend, Fragment::text(payload)),
            text = folded(backend, Fragment::value(format!("{member}:{json}"))),
            condition,
        ))
    }

    /// Returns a condition that `key` has the value `json`, spelled as the extraction spells it.
    fn equals(&self, key: &Fragment, json: &str) -> Fragment {
        let json = match self.names.backend {
            DbBackend::Postgres => Fragment::value(json.replace("\\u", "\\/")),
            DbBackend::MySql => sql!("JSON_EXTRACT({json}, '$')", json),
            _ => Fragment::value(json),
        };
        let value = index_key(self.names.backend, json);
        sql!("{key} = {value}", key, value)
    }
}

/// Returns the function that finds a substring, and the payload as text.
fn text_search(backend: DbBackend) -> (&'static str, &'static str) {
    match backend {
        DbBackend::Postgres => ("strpos", "CAST(payload AS text)"),
        _ => ("INSTR", "payload"),
    }
}

/// Returns SQL for the field's current and former value, as JSON text.
fn extractions(backend: DbBackend, field: &str) -> [String; 2] {
    // Only a mistaken `renamed_from` can contain these characters.
    let field = &field.replace(['\'', '"', '\\', '\0'], "");
    let (position, payload) = text_search(backend);
    let member = |path: &[&str]| match backend {
        // PostgreSQL stores escapes such as `\u0000`, but fails to extract from such a document.
        DbBackend::Postgres => format!(
            "CAST(json_extract_path(CAST(replace({payload}, chr(92) || 'u', chr(92) || '/') \
             AS json), '{}') AS text)",
            path.join("', '")
        ),
        DbBackend::MySql => format!("JSON_EXTRACT(payload, '$.\"{}\"')", path.join("\".\"")),
        _ => format!("payload -> '$.\"{}\"'", path.join("\".\"")),
    };
    // A CloudEvent has the envelope in `data`.
    let either = |path: &[&str]| {
        let in_data = [&["data"][..], path].concat();
        format!("{}, {}", member(path), member(&in_data))
    };
    let is_valid = match backend {
        DbBackend::Postgres => "TRUE",
        // On MySQL, even `JSON_VALID` fails for more than 100 levels.
        DbBackend::MySql => {
            "CASE WHEN LENGTH(payload) - LENGTH(REPLACE(REPLACE(payload, '[', ''), '{', '')) < 100 \
             THEN JSON_VALID(payload) END"
        }
        _ => "json_valid(payload)",
    };
    let has_field = format!("{position}({payload}, '\"{field}\"') > 0");
    let values = ["after", "before", "pk"].map(|object| either(&[object, field]));
    [
        format!(
            "CASE WHEN {is_valid} THEN COALESCE(CASE WHEN {has_field} THEN COALESCE({}) END, {}) \
             WHEN {has_field} THEN '' END",
            values.join(", "),
            either(&["model"]),
        ),
        format!(
            "CASE WHEN {has_field} THEN CASE WHEN {is_valid} THEN COALESCE({}) END END",
            either(&["before", field]),
        ),
    ]
}

/// Returns `text` in lower case, without spaces and quotes. A child can spell its parent's key
/// differently under a collation, with `char(n)` padding, or after a change of type.
fn folded(backend: DbBackend, text: Fragment) -> Fragment {
    let text = match backend {
        DbBackend::Postgres => sql!("{text} COLLATE \"C\"", text),
        DbBackend::MySql => sql!("CONVERT({text} USING utf8mb4) COLLATE utf8mb4_bin", text),
        _ => text,
    };
    sql!("LOWER(REPLACE(REPLACE({text}, ' ', ''), '\"', ''))", text)
}

/// Returns the start of the [`folded`] text, which always fits in an index.
fn index_key(backend: DbBackend, text: Fragment) -> Fragment {
    let text = folded(backend, text);
    match backend {
        DbBackend::MySql => sql!("SUBSTR(CAST({text} AS BINARY), 1, 255)", text),
        _ => sql!("SUBSTR({text}, 1, 255)", text),
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::Statement;

    use super::*;
    use crate::history;
    use crate::store::history::read::event_sizes_statement;
    use crate::store::history::{Direction, EventSearch};

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let field = ParentField::new(names, "order_id");
        let mut filters = field.with_value("7");
        filters.push(field.missing_in("shop.Line", &[]));
        let statement = |filter| {
            let search = EventSearch::all(filter, Direction::OldestFirst);
            event_sizes_statement(names, &search, 16)
        };
        filters.into_iter().map(statement).collect()
    }

    reviewed_sql!(every_statement);
}
