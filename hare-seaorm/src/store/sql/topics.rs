//! Translates a [`TopicFilter`] into SQL conditions.
//!
//! Topics are compared byte for byte on every backend, as in [`TopicFilter::includes`]. `LIKE` is
//! never used, because it ignores case on SQLite and MySQL and treats `_` and `%` as wildcards.
//!
//! On MySQL and SQLite the conditions are by default written so that no index applies. Those
//! planners would otherwise read a topic's entire history to find its pending events. PostgreSQL
//! chooses a plan from its statistics. Prefixes are therefore matched there with `starts_with`, for
//! which it uses the statistics. With `left`, it would assume that every prefix is rare.
//!
//! In every function, `qualifier` is the table alias followed by a dot, such as `"o."`, or empty.

use sea_orm::{DbBackend, Value};

use super::routes::{and_routes, starts_with};
use super::{Fragment, sql};
use crate::event::topics::{TopicFilter, TopicPattern};

/// Returns ` AND ...` conditions for `filter`, or an empty fragment if it matches every topic. On
/// MySQL and SQLite the conditions cannot use the topic index.
pub(crate) fn and_topics(backend: DbBackend, qualifier: &str, filter: &TopicFilter) -> Fragment {
    let topic = unindexed_topic(backend, qualifier);
    conditions(backend, &topic, qualifier, filter)
}

/// Returns the [`and_topics`] conditions of all `filters`, for the table alias `o`.
pub(crate) fn and_all_filters(backend: DbBackend, filters: &[TopicFilter]) -> Fragment {
    let of_filter = |filter| and_topics(backend, "o.", filter);
    Fragment::joined("", filters.iter().map(of_filter))
}

/// Like [`and_topics`], but allows the topic index. Use it for queries over a topic's entire
/// history.
pub(crate) fn and_topics_indexed(
    backend: DbBackend,
    qualifier: &str,
    filter: &TopicFilter,
) -> Fragment {
    let topic = Fragment::text(format!("{qualifier}topic"));
    conditions(backend, &topic, qualifier, filter)
}

/// Returns the `topic` column as an expression that cannot use an index. On PostgreSQL it returns
/// the plain column.
pub(crate) fn unindexed_topic(backend: DbBackend, qualifier: &str) -> Fragment {
    Fragment::text(match backend {
        DbBackend::MySql => format!("CONCAT({qualifier}topic)"),
        DbBackend::Sqlite => format!("+{qualifier}topic"),
        _ => format!("{qualifier}topic"),
    })
}

/// Returns one ` AND` condition for the included patterns, one for the excluded patterns and one
/// for each route filter. A condition that every topic would pass is left out. `topic` is the
/// expression that exact names are compared with.
fn conditions(
    backend: DbBackend,
    topic: &Fragment,
    qualifier: &str,
    filter: &TopicFilter,
) -> Fragment {
    let column = Fragment::text(format!("{qualifier}topic"));
    let mut conditions = Fragment::default();
    if let Some(included) = &filter.included
        && !included.iter().any(TopicPattern::is_every_topic)
    {
        let any = any_of(backend, topic, &column, included);
        conditions = sql!(" AND ({any})", any);
    }
    if !filter.excluded.is_empty() {
        let any = any_of(backend, topic, &column, &filter.excluded);
        conditions = sql!("{conditions} AND NOT ({any})", conditions, any);
    }
    let routes = and_routes(backend, topic, &column, &filter.routes);
    Fragment::joined("", [conditions, routes])
}

/// Returns the condition that at least one of `patterns` matches. Exact names are compared with the
/// expression `topic`, and prefixes with the plain `column`.
fn any_of(
    backend: DbBackend,
    topic: &Fragment,
    column: &Fragment,
    patterns: &[TopicPattern],
) -> Fragment {
    let mut names = Vec::new();
    let mut alternatives = Vec::new();
    for pattern in patterns {
        match pattern {
            TopicPattern::Name(name) => names.push(Value::from(name.as_str())),
            TopicPattern::Prefix(prefix) => alternatives.push(starts_with(backend, column, prefix)),
        }
    }
    if !names.is_empty() {
        let names = Fragment::list(names);
        alternatives.insert(0, sql!("{topic} IN ({names})", topic, names));
    }
    // Each `OR` makes the expression one level deeper, and SQLite limits the depth to 1,000:
    // <https://www.sqlite.org/limits.html#max_expr_depth>.
    const GROUP_SIZE: usize = 32;
    if alternatives.len() > GROUP_SIZE {
        let group = |group: &[Fragment]| Fragment::joined(" OR ", group.to_vec()).parenthesized();
        alternatives = alternatives.chunks(GROUP_SIZE).map(group).collect();
    }
    Fragment::joined(" OR ", alternatives)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sql(backend: DbBackend, included: &[&str], excluded: &[&str]) -> String {
        let filter = TopicFilter::of_patterns(included, excluded);
        and_topics(backend, "o.", &filter)
            .into_statement(backend)
            .sql
    }

    #[test]
    fn patterns_are_bound() {
        let included = ["a", "library.*", "b"];
        let excluded = ["library.loan.*"];
        assert_eq!(
            sql(DbBackend::Postgres, &included, &excluded),
            " AND (o.topic IN ($1, $2) OR starts_with(o.topic, $3)) AND NOT (starts_with(o.topic, $4))"
        );
        assert_eq!(
            sql(DbBackend::MySql, &included, &excluded),
            " AND (CONCAT(o.topic) IN (?, ?) OR left(o.topic, ?) = ?) AND NOT (left(o.topic, ?) = ?)"
        );
        assert_eq!(
            sql(DbBackend::Sqlite, &included, &excluded),
            " AND (+o.topic IN (?, ?) OR substr(CAST(o.topic AS BLOB), 1, ?) = ?) \
             AND NOT (substr(CAST(o.topic AS BLOB), 1, ?) = ?)"
        );
        assert_eq!(sql(DbBackend::Postgres, &["a", "*"], &[]), "");
    }
}
