//! Finds events by the value of a header.
//!
//! `OutboxTable::index_header` in the migration crate can index a *key*, which is at most the first
//! 128 characters of the value. The caller must therefore check each event. No key fails for any
//! headers, because that would fail the insert into an indexed table.
//!
//! PostgreSQL parses the headers. The other databases search their text for `"name":`, because
//! their JSON functions fail on deep nesting, and differ between versions. If that text occurs
//! twice, one may be in another header's value. The key is then `*`, which every search includes.
//!
//! Invariant: the keys and the column's name are those of the released indexes, so they never
//! change. Tested in `tests/history/headers.rs`.

use sea_orm::{DbBackend, DbErr};

use super::read::EventFilter;
use crate::connection::Conn;
use crate::json::JsonText;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, table_sql};

/// Returns disjoint filters that together match every event whose header `name` has this value.
pub(crate) async fn header_filters(
    conn: Conn<'_>,
    names: &TableNames,
    name: &str,
    value: &JsonText,
) -> Result<Vec<EventFilter>, DbErr> {
    // On MariaDB and MySQL, a query must name the indexed column.
    let mut column = None;
    if names.backend == DbBackend::MySql {
        let fnv1a = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325, fnv1a);
        let indexes = conn
            .mysql_indexes(names.schema.as_deref(), &names.name)
            .await?;
        let mut parts = indexes.iter().filter_map(|index| index.parts.first());
        column = Some(format!("hare_header_{hash:016x}"));
        column = column.filter(|column| parts.any(|part| part.is_on(column)));
    }
    Ok(filters(names, name, value, column))
}

fn filters(
    names: &TableNames,
    name: &str,
    value: &JsonText,
    column: Option<String>,
) -> Vec<EventFilter> {
    let filter =
        |it: Fragment| EventFilter::Header(table_sql!(names, "{table} AS o WHERE {it}", it));
    if names.backend == DbBackend::Postgres {
        let key = postgres_key(&Fragment::text("CAST(headers AS text)"), name);
        let headers = Fragment::value(format!("{{\"v\":{}}}", value.as_str()));
        let start = postgres_key(&headers, "v");
        // The subquery is evaluated once, even in a cached plan.
        return vec![filter(sql!("{key} = (SELECT {start})", key, start))];
    }
    let member = format!("{}:", serde_json::json!(name));
    // This can match too much: `"user":1` also finds `"user":17`.
    let text = format!("{member}{}", value.as_str());
    let start = text_key(value.as_str());
    if names.backend == DbBackend::Sqlite {
        let key = sqlite_key(&member);
        // `||` hides the `*` from the statistics. If it is frequent, a page would scan the table.
        let template = "INSTR(o.headers, {text}) > 0 AND {key} IN ({start}, '*' || '')";
        return vec![filter(sql!(template, text, key, start))];
    }
    // Bytes are faster to search than text, and are compared as the key is.
    let template = "INSTR(CAST(CONVERT(o.headers USING utf8mb4) AS BINARY), {text}) > 0";
    let has_text = sql!(template, text);
    let Some(column) = column.map(Fragment::text) else {
        return vec![filter(has_text)];
    };
    // With `IN`, each page would read and sort all later matches.
    let range = |start: String| {
        EventFilter::Header(table_sql!(
            names,
            "{table} AS o{no_primary} WHERE {has_text} AND o.{column} = {start}",
            has_text,
            column,
            start,
        ))
    };
    vec![range(start), range("*".to_owned())]
}

/// Returns the key of a JSON value, except on PostgreSQL. It ends before anything that can follow
/// the value.
fn text_key(json: &str) -> String {
    let is_inside = |&it: &char| it != '}' && (it != ',' || json.starts_with('{'));
    let start = json.chars().take_while(is_inside);
    String::from_iter(start.filter(|it| !it.is_ascii_whitespace()).take(128))
}

/// Returns SQL for the [`text_key`] of the value that follows `member`.
fn sqlite_key(member: &str) -> Fragment {
    let literal = format!("'{}'", member.replace('\'', "''"));
    let at = format!("INSTR(headers, {literal})");
    let rest = format!("SUBSTR(headers, {at} + {})", member.chars().count());
    let end = format!("CASE SUBSTR({rest}, 1, 1) WHEN '{{' THEN '}}' ELSE ',' END");
    let cut = format!(
        "SUBSTR({rest}, 1, MIN(INSTR({rest} || '}}', '}}'), INSTR({rest} || {end}, {end})) - 1)"
    );
    let remove = |text, byte| format!("REPLACE({text}, char({byte}), '')");
    let compact = [9, 10, 13, 32].into_iter().fold(cut, remove);
    Fragment::text(format!(
        "CASE WHEN {at} > 0 THEN CASE WHEN INSTR(SUBSTR(headers, {at} + 1), {literal}) > 0 \
         THEN '*' ELSE SUBSTR({compact}, 1, 128) END END"
    ))
}

/// Returns SQL for the key in the headers `text`. With a bound name, no index would be used.
///
/// PostgreSQL stores the escapes of NUL and of a lone surrogate, but fails to extract from such a
/// document. The pattern removes them, and skips escaped backslashes and surrogate pairs.
/// `->>` does not distinguish a JSON null from a missing header, so the text decides.
fn postgres_key(text: &Fragment, name: &str) -> Fragment {
    let name = name.replace('\\', r"\\").replace('\'', "''");
    let pattern = r"E'(\\\\\\\\|\\\\ud[89ab]..\\\\ud[c-f]..)|\\\\u(?:0000|d[89a-f]..)'";
    sql!(
        "left(COALESCE(CAST(CASE WHEN strpos({text}, chr(92)) = 0 THEN {text} \
         ELSE regexp_replace({text} COLLATE \"C\", {pattern}, E'\\\\1', 'gi') END AS json) \
         ->> E'{name}', CASE WHEN strpos({text}, 'null') > 0 THEN 'null' END), \
         128) COLLATE \"C\"",
        text,
        pattern = Fragment::text(pattern),
        name = Fragment::text(name.replace('\0', "")),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::Statement;

    use super::*;
    use crate::history;
    use crate::store::history::read::{event_sizes_statement, matching_statement};
    use crate::store::history::{Direction, EventSearch};

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let value = JsonText::of(&17).unwrap();
        let unindexed = filters(names, "user's", &value, None).remove(0);
        let indexed = filters(names, "user", &value, Some("hare_header_0".to_owned())).remove(0);
        let search = EventSearch::all(indexed, Direction::OldestFirst);
        vec![
            matching_statement(names, &[unindexed]),
            event_sizes_statement(names, &search, 16),
        ]
    }

    reviewed_sql!(every_statement);
}
