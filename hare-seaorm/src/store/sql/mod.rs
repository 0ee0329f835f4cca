//! Builds the store's statements. This file has the templates, and helpers for common conditions.
//!
//! | Module | Job |
//! |---|---|
//! | [`table`] | The quoted names of an outbox's tables, and its select lists |
//! | [`common`] | The placeholders that every template on those tables can use |
//! | [`schema`], [`needs`] | The columns and the privileges that the statements rely on |
//! | [`layout`] | The indexes that the statements rely on |
//! | [`conventions`] | The values that give a column a second meaning |
//! | [`clock`] | Expressions for the database's clock |
//! | [`topics`], [`routes`] | Conditions for topic filters and route filters |
//! | [`floor`] | Lets a search skip the index entries that an old snapshot keeps alive |
//! | [`returning`] | The result columns of a `RETURNING` clause |
//!
//! sea-query cannot express much of what a claim needs (`FOR UPDATE` inside a `WITH`,
//! `MATERIALIZED`, `FORCE INDEX`), so the statements are written as text. Values are never
//! interpolated. A [`Fragment`] keeps them separate from the text, and placeholders are numbered
//! when the fragment becomes a statement.
//!
//! Invariant: a template with an unknown or unclosed placeholder never becomes a statement. Without
//! its `{scope}`, for example, a statement would be valid and apply to all subscriptions. A literal
//! template is checked at compile time, and any other panics in every build profile.
//!
//! Templates are `&'static str` and parts are never scanned, so a brace in a user's table name is
//! not a placeholder.

pub(crate) mod clock;
pub(super) mod common;
pub(crate) mod conventions;
pub(crate) mod floor;
pub(crate) mod layout;
pub(super) mod needs;
pub(crate) mod returning;
pub(super) mod routes;
pub(super) mod schema;
pub(crate) mod table;
pub(crate) mod topics;

use itertools::Itertools;
use sea_orm::{DbBackend, Value};

pub(crate) use crate::sql::Fragment;

/// Builds a [`Fragment`] from a template and its [parts](Part). Parts are named like the arguments
/// of `format!`, but must all be listed: `sql!("id = {id} AND {b}", id, b = inline_number(1))`.
macro_rules! sql {
    (@part $name:ident) => { &$name };
    (@part $name:ident $part:expr) => { &$part };
    (@with $known:expr, $common:expr, $template:literal $(, $name:ident $(= $part:expr)?)* $(,)?) => {{
        const _: () = $crate::store::sql::check_template($template, &[$(stringify!($name)),*], $known);
        $crate::store::sql::sql!(@fill $common, $template $(, $name $(= $part)?)*)
    }};
    (@with $known:expr, $($arguments:tt)*) => { $crate::store::sql::sql!(@fill $($arguments)*) };
    (@fill $common:expr, $template:expr $(, $name:ident $(= $part:expr)?)* $(,)?) => {
        $crate::store::sql::Fragment::fill($template, &[$((stringify!($name), $crate::store::sql::sql!(@part $name $($part)?))),*], $common)
    };
    ($($arguments:tt)*) => { $crate::store::sql::sql!(@with &[], &|_| None, $($arguments)*) };
}

/// Like `sql!`, but the template may also use the [common parts](common::CommonPart) of the table
/// `$names`, such as `{table}` and `{now}`.
macro_rules! table_sql {
    ($names:expr, $($arguments:tt)*) => {{
        use $crate::store::sql::common::CommonPart;
        $crate::store::sql::sql!(@with CommonPart::NAMES, &|name| Some(CommonPart::named(name)?.sql(&$names)), $($arguments)*)
    }};
}

/// Like `table_sql!`, but returns a [`sea_orm::Statement`] for the table's backend.
macro_rules! statement {
    ($names:expr, $($arguments:tt)*) => { $crate::store::sql::table_sql!($names, $($arguments)*).into_statement($names.backend) };
}

pub(super) use {sql, statement, table_sql};

/// Panics unless every placeholder of `template` is closed, and is named in `parts` or `common`.
pub(super) const fn check_template(template: &str, parts: &[&str], common: &[&str]) {
    let mut rest = template.as_bytes();
    while let [byte, following @ ..] = rest {
        assert!(
            *byte != b'{'
                || starts_with_name(following, parts)
                || starts_with_name(following, common),
            "the SQL template has an unknown or unclosed placeholder"
        );
        rest = following;
    }
}

/// Returns whether `text` starts with one of `names` and a closing brace.
const fn starts_with_name(text: &[u8], mut names: &[&str]) -> bool {
    while let [name, other_names @ ..] = names {
        let mut rest = (name.as_bytes(), text);
        while let ([expected, name @ ..], [found, text @ ..]) = rest
            && *expected == *found
        {
            rest = (name, text);
        }
        if matches!(rest, ([], [b'}', ..])) {
            return true;
        }
        names = other_names;
    }
    false
}

/// A replacement for a `{name}` in a template. Only a [`Fragment`] is inserted as SQL text.
/// Everything else, including strings, is bound as a value.
pub(crate) trait Part {
    fn append_to(&self, output: &mut Fragment);
}

impl Part for Fragment {
    fn append_to(&self, output: &mut Fragment) {
        output.append_copy(self);
    }
}

impl Part for &Fragment {
    fn append_to(&self, output: &mut Fragment) {
        Fragment::append_to(self, output);
    }
}

impl<V: Into<Value> + Clone> Part for V {
    fn append_to(&self, output: &mut Fragment) {
        output.push_value(self.clone().into());
    }
}

impl Fragment {
    /// Replaces each `{name}` in `template` with the part of that name. Names that are not in
    /// `parts` are looked up with `common`.
    ///
    /// The template is not escaped, so it must be SQL written in this crate.
    ///
    /// # Panics
    /// Panics if a placeholder is unknown or unclosed.
    #[track_caller]
    pub(crate) fn fill(
        template: &'static str,
        parts: &[(&str, &dyn Part)],
        common: &dyn Fn(&str) -> Option<Self>,
    ) -> Self {
        let mut output = Self::default();
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('{') {
            let Some((name, following)) = after.split_once('}') else {
                panic!("the SQL template has an unclosed placeholder: {template}");
            };
            output.push(before);
            if let Some((_, part)) = parts.iter().find(|(part_name, _)| *part_name == name) {
                part.append_to(&mut output);
            } else if let Some(part) = common(name) {
                part.append_to(&mut output);
            } else {
                panic!("the SQL template has no value for `{name}`: {template}");
            }
            rest = following;
        }
        output.push(rest);
        output
    }
}

/// The maximum number of rows in a statement that binds values for each row. At this size a `CASE`
/// with one branch per row is still cheap.
pub(crate) const MAX_CHUNK_ROWS: usize = 256;

/// Returns the maximum number of rows in a statement that only lists their keys.
///
/// The limit is high because a longer list is split into several statements, each with its own
/// commit. It is still far below the smallest bind limit (32,766 on SQLite). The limit is lower on
/// the MySQL backend, because MariaDB [converts long lists into
/// subqueries](https://mariadb.com/docs/server/ha-and-performance/optimization-and-tuning/query-optimizations/subquery-optimizations/conversion-of-big-in-predicates-into-subqueries).
pub(crate) fn max_list_len(backend: DbBackend) -> usize {
    match backend {
        DbBackend::MySql => 512,
        _ => 4096,
    }
}

/// Pads `items` to a power-of-two length by repeating the last item. An empty slice stays empty.
///
/// Padding keeps the number of distinct SQL texts small, so that a connection can reuse its
/// prepared statements.
pub(crate) fn pad<T>(items: &[T]) -> impl Iterator<Item = &T> {
    let padding = items.last().into_iter().cycle();
    items
        .iter()
        .chain(padding)
        .take(items.len().next_power_of_two())
}

/// Returns a [padded](pad), comma-separated list of bound values.
pub(crate) fn padded<V: Into<Value> + Clone>(values: &[V]) -> Fragment {
    Fragment::list(pad(values).cloned())
}

/// Returns the condition that `column` is one of `sequences`, in a form that uses the primary key.
/// `sequences` must not be empty.
///
/// The condition is an `IN` list, or a `BETWEEN` range if the sequences are consecutive. MySQL
/// always gets the list, because a range also [locks the next
/// row](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html). On SQLite a list is
/// combined with a range, because outdated statistics can make a list alone scan the whole table.
pub(crate) fn in_sequences(backend: DbBackend, column: &str, sequences: &[i64]) -> Fragment {
    let column = Fragment::text(column);
    let first = sequences.iter().min().copied();
    let last = sequences.iter().max().copied();
    let range = sql!("{column} BETWEEN {first} AND {last}", column, first, last);
    match backend {
        DbBackend::Postgres if is_range(sequences) => range,
        DbBackend::Sqlite if is_range(sequences) || sequences.len() == 1 => range,
        DbBackend::Sqlite => {
            let json = serde_json::json!(sequences).to_string();
            let list = sql!("SELECT value FROM json_each({json})", json);
            sql!("{range} AND {column} IN ({list})", range, column, list)
        }
        _ => sql!("{column} IN ({list})", column, list = padded(sequences)),
    }
}

/// Like [`in_sequences`], for a statement that a relay runs for every batch.
///
/// On PostgreSQL, one statement and one cached plan serve any number of sequences, because the
/// planner estimates the result of a subquery at ten elements. It would estimate a range with
/// unknown bounds at a share of the table.
pub(super) fn in_batch(backend: DbBackend, column: &str, sequences: &[i64]) -> Fragment {
    if backend != DbBackend::Postgres {
        return in_sequences(backend, column, sequences);
    }
    sql!(
        "{column} = ANY (ARRAY(SELECT unnest(CAST(CAST({list} AS text) AS bigint[])))){without_scan}{with_cached_plan}",
        list = format!("{{{}}}", sequences.iter().join(",")),
        without_scan = and_without_scan(backend, column),
        with_cached_plan = and_with_cached_plan(backend),
        column = Fragment::text(column),
    )
}

/// Returns a further condition that makes PostgreSQL use the statement's cached plan from its sixth
/// execution on. That plan must be good for all bound values.
///
/// PostgreSQL [plans each execution](https://www.postgresql.org/docs/current/sql-prepare.html#SQL-PREPARE-NOTES)
/// while the cached plan's estimated cost exceeds the average of the earlier custom plans. Those
/// may date from a smaller table, so one `ANALYZE` can disable the cached plan for the rest of the
/// session. Setting `plan_cache_mode` instead would need a transaction around each statement.
///
/// The condition is always true, and never generates its series. A custom plan knows the length of
/// the series and is charged 12,500 for it, an eighth of the default `jit_above_cost`. The cached
/// plan assumes 1,000 rows. Tested in `tests/subscriptions/plans.rs`.
pub(super) fn and_with_cached_plan(backend: DbBackend) -> Fragment {
    if backend != DbBackend::Postgres {
        return Fragment::default();
    }
    sql!(
        "\n  AND (SELECT COUNT(*) FROM generate_series(1, {length}) WHERE (SELECT false)) = 0",
        length = 1_000_000_i32,
    )
}

/// Returns a further condition that the row `o` has at least the sequence `from`, if that is set.
/// On PostgreSQL, a subquery hides the value from the planner, so that the statement is planned
/// only once.
pub(super) fn and_from_sequence(backend: DbBackend, from: Option<i64>) -> Fragment {
    match (from, backend) {
        (None, _) => Fragment::default(),
        (Some(from), DbBackend::Postgres) => sql!(" AND o.sequence >= (SELECT {from})", from),
        (Some(from), _) => sql!(" AND o.sequence >= {from}", from),
    }
}

/// Returns whether there are several `sequences`, each of which follows the one before it.
pub(super) fn is_range(sequences: &[i64]) -> bool {
    let follows = |pair: &[i64]| pair[0].checked_add(1) == Some(pair[1]);
    sequences.len() > 1 && sequences.windows(2).all(follows)
}

/// Returns a [padded](pad) `CASE sequence WHEN .. THEN ..` expression that gives each row a
/// different value.
///
/// `case` returns the sequence and the value for an item. `items` must not be empty.
pub(crate) fn case_by_sequence<T, V: Part>(items: &[T], case: impl Fn(&T) -> (i64, V)) -> Fragment {
    let when = |(sequence, value): (i64, V)| sql!(" WHEN {sequence} THEN {value}", sequence, value);
    let cases = Fragment::joined("", pad(items).map(case).map(when));
    sql!("CASE sequence{cases} END", cases)
}

/// Wraps `condition` so that the planner cannot use it to choose an index or to estimate rows. Use
/// this function to filter rows that another condition already locates.
///
/// For example, `published_at IS NULL` matches a partial index. With stale statistics, PostgreSQL
/// and SQLite can underestimate that index and scan all of it instead of using the primary key. On
/// MySQL the condition is returned unchanged.
pub(crate) fn unindexed(backend: DbBackend, condition: &Fragment) -> Fragment {
    match backend {
        DbBackend::MySql => condition.clone(),
        // <https://www.sqlite.org/optoverview.html#disqualifying_where_clause_terms_using_unary_>
        DbBackend::Sqlite => sql!("+({condition})", condition),
        _ => sql!("CASE WHEN {condition} THEN true END", condition),
    }
}

/// Returns a last condition for rows that PostgreSQL selects by a list of sequences in `column`.
///
/// A plan that is cached while the table is new would otherwise scan it until the next `ANALYZE`.
/// The condition is always true and its subquery normally never runs, but the planner charges a
/// scan for it on every row. Tested in `tests/subscriptions/cost.rs`.
pub(super) fn and_without_scan(backend: DbBackend, column: &str) -> Fragment {
    if backend != DbBackend::Postgres {
        return Fragment::default();
    }
    sql!(
        "\n  AND CASE WHEN {column} > 0 OR (SELECT COUNT(*) FROM generate_series(0, {column})) >= 0 THEN true END",
        column = Fragment::text(column),
    )
}

/// Marks `condition` as matching few rows, so that SQLite uses an index for it. On other backends
/// the condition is returned unchanged.
///
/// Without the [`likelihood` hint](https://www.sqlite.org/lang_corefunc.html#likelihood),
/// statistics that `ANALYZE` collected during a large backlog make SQLite scan the whole table,
/// even after most of the backlog has been delivered.
pub(crate) fn selective(backend: DbBackend, condition: &Fragment) -> Fragment {
    match backend {
        DbBackend::Sqlite => sql!("likelihood({condition}, 0.0001)", condition),
        _ => condition.clone(),
    }
}

/// Binds a row count as an `i64`. A number that does not fit becomes `i64::MAX`.
pub(crate) fn number(number: impl TryInto<i64>) -> Fragment {
    Fragment::value(number.try_into().unwrap_or(i64::MAX))
}

/// Writes `number` into the SQL text instead of binding it. Use this function only if `number`
/// takes few distinct values, because each value makes a different statement.
///
/// With a literal, PostgreSQL can cache the plan instead of
/// [planning each execution](https://www.postgresql.org/docs/current/sql-prepare.html#SQL-PREPARE-NOTES).
pub(crate) fn inline_number(number: usize) -> Fragment {
    Fragment::text(number.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_numbered_in_the_order_of_the_text() {
        let list = padded(&[7_i64, 8, 9]);
        let fragment = sql!("a = {one} AND b IN ({list})", list, one = 5_i64);
        let postgres = fragment.clone().into_statement(DbBackend::Postgres);
        assert_eq!(postgres.sql, "a = $1 AND b IN ($2, $3, $4, $5)");
        assert_eq!(
            postgres.values.map(|values| values.0),
            Some([5_i64, 7, 8, 9, 9].map(Value::from).to_vec())
        );
        assert_eq!(
            fragment.into_statement(DbBackend::Sqlite).sql,
            "a = ? AND b IN (?, ?, ?, ?)"
        );
    }

    #[test]
    #[should_panic(expected = "no value for `scoep`")]
    fn an_unknown_placeholder_panics() {
        let template = "DELETE FROM t WHERE {scoep}TRUE";
        sql!(template, scope = Fragment::default());
    }

    #[test]
    #[should_panic(expected = "unclosed placeholder")]
    fn an_unclosed_placeholder_panics() {
        let template = "DELETE FROM t WHERE id = {id";
        sql!(template, id = 1);
    }

    #[test]
    fn the_compile_time_check_accepts_only_exact_names() {
        let is_accepted = |template: &str| {
            std::panic::catch_unwind(|| check_template(template, &["id", "ids"], &["now"])).is_ok()
        };
        for template in ["", "TRUE", "{ids}{id} < {now}"] {
            assert!(is_accepted(template), "{template}");
        }
        for template in ["{", "{}", "{i}", "{idx}", "{id", "{id {now}", "{id}{x}"] {
            assert!(!is_accepted(template), "{template}");
        }
    }

    #[test]
    fn padding_an_empty_list_binds_nothing() {
        assert_eq!(padded::<i64>(&[]), Fragment::default());
    }
}
