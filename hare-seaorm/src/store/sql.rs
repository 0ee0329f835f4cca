//! SQL text with its bound values kept beside it, so that a statement reads as SQL and every value is bound.
//!
//! Half of what a claim needs (`FOR UPDATE` inside a `WITH`, `MATERIALIZED`, `FORCE INDEX`) sea-query cannot say, so these
//! statements are text. Values never become text: they are parameters, numbered when the statement is made.

use sea_orm::{DbBackend, Statement, Value};

/// A [`Fragment`] of a template and its parts, named as the arguments of `format!` are: `sql!("{a} AND {b}", a, b = holds("e"))`.
macro_rules! sql {
    (@part $name:ident) => { &$name };
    (@part $name:ident $part:expr) => { &$part };
    ($template:expr $(, $name:ident $(= $part:expr)?)* $(,)?) => {
        $crate::store::sql::Fragment::fill($template, &[$((stringify!($name), $crate::store::sql::sql!(@part $name $($part)?))),*])
    };
}

/// The same as a statement on the table of these [names](super::table::TableNames), which is `{table}`.
macro_rules! statement {
    ($names:expr, $template:expr $(, $($parts:tt)*)?) => {
        $crate::store::sql::sql!($template, table = $names.table $(, $($parts)*)?).into_statement($names.backend)
    };
}

pub(super) use {sql, statement};

/// A piece of SQL and the values it binds, in order.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Fragment(Vec<Piece>);

#[derive(Debug, Clone, PartialEq)]
enum Piece {
    Text(String),
    Value(Value),
}

impl Fragment {
    /// SQL without values. Only for text of this crate and identifiers of [`TableNames`](super::table::TableNames).
    pub(crate) fn text(text: impl Into<String>) -> Self {
        Self(vec![Piece::Text(text.into())])
    }

    /// One bound value.
    pub(crate) fn value(value: impl Into<Value>) -> Self {
        Self(vec![Piece::Value(value.into())])
    }

    /// Bound values with commas between them.
    pub(crate) fn list(values: impl IntoIterator<Item = Value>) -> Self {
        Self::joined(", ", values.into_iter().map(Self::value))
    }

    /// Fragments with a text between them.
    pub(crate) fn joined(separator: &str, parts: impl IntoIterator<Item = Self>) -> Self {
        let mut whole = Self::default();
        for (index, part) in parts.into_iter().enumerate() {
            if index > 0 {
                whole.0.push(Piece::Text(separator.to_owned()));
            }
            whole.0.extend(part.0);
        }
        whole
    }

    /// Puts each part in place of its `{name}`. The template is text of this crate.
    pub(crate) fn fill(template: &str, parts: &[(&str, &Fragment)]) -> Self {
        let mut whole = Self::default();
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('{') {
            let (name, following) = after.split_once('}').unwrap_or((after, ""));
            let part = parts.iter().find(|(known, _)| *known == name);
            debug_assert!(
                part.is_some(),
                "the template names `{name}`, which it was not given"
            );
            whole.0.push(Piece::Text(before.to_owned()));
            whole
                .0
                .extend(part.into_iter().flat_map(|(_, part)| part.0.iter().cloned()));
            rest = following;
        }
        whole.0.push(Piece::Text(rest.to_owned()));
        whole
    }

    /// How many values it binds.
    pub(crate) fn values(&self) -> usize {
        self.0
            .iter()
            .filter(|piece| matches!(piece, Piece::Value(_)))
            .count()
    }

    /// The statement, with the placeholders of `backend`.
    pub(crate) fn into_statement(self, backend: DbBackend) -> Statement {
        let mut sql = String::new();
        let mut values = Vec::new();
        for piece in self.0 {
            match piece {
                Piece::Text(text) => sql.push_str(&text),
                Piece::Value(value) => {
                    values.push(value);
                    match backend {
                        DbBackend::Postgres => {
                            sql.push('$');
                            sql.push_str(&values.len().to_string());
                        }
                        _ => sql.push('?'),
                    }
                }
            }
        }
        Statement::from_sql_and_values(backend, sql, values)
    }
}

/// The most sequences that one statement names with a value for each: a `CASE` over all of them stays cheap.
pub(crate) const CHUNK: usize = 256;

/// The most sequences that one statement names with nothing else: each of its own is a commit more. Far below every bind limit, of which SQLite's
/// is the smallest (32,766). MariaDB reads longer lists [in another way](https://mariadb.com/docs/server/ha-and-performance/optimization-and-tuning/query-optimizations/subquery-optimizations/conversion-of-big-in-predicates-into-subqueries).
pub(crate) fn long_chunk(backend: DbBackend) -> usize {
    match backend {
        DbBackend::MySql => 512,
        _ => 4096,
    }
}

/// The values as a list of 1, 2, 4, .. of them, the last one repeated: few distinct texts, so that the prepared statements
/// of a connection are found again.
pub(crate) fn padded<V: Into<Value> + Clone>(values: &[V]) -> Fragment {
    let length = values.len().next_power_of_two();
    let last = values.last();
    Fragment::list(
        values
            .iter()
            .chain(last.into_iter().cycle())
            .take(length)
            .map(|value| value.clone().into()),
    )
}

/// That `column` is one of these sequences, of which there is at least one, found by the primary key.
///
/// Neighbours are a range; but not on MySQL, which would [lock the row behind it](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html)
/// too. SQLite is told the range of any: by statistics from when the table was small, it would read all of it for a list.
pub(crate) fn one_of(backend: DbBackend, column: &str, sequences: &[i64]) -> Fragment {
    let column = Fragment::text(column);
    let [first, last] =
        [sequences.iter().min(), sequences.iter().max()].map(|end| Fragment::value(end.copied()));
    let range = sql!("{column} BETWEEN {first} AND {last}", column, first, last);
    let are_neighbours = sequences
        .windows(2)
        .all(|pair| pair[0].checked_add(1) == Some(pair[1]));
    match backend {
        DbBackend::Postgres if are_neighbours && sequences.len() > 1 => range,
        DbBackend::Sqlite if are_neighbours => range,
        DbBackend::Sqlite => {
            let list = Fragment::value(serde_json::json!(sequences).to_string());
            sql!(
                "{range} AND {column} IN (SELECT value FROM json_each({list}))",
                range,
                column,
                list
            )
        }
        _ => sql!("{column} IN ({list})", column, list = padded(sequences)),
    }
}

/// The value of each of these sequences, of which there is at least one; padded likewise.
pub(crate) fn by_sequence(values: impl ExactSizeIterator<Item = (i64, Value)>) -> Fragment {
    let length = values.len().next_power_of_two();
    let mut cases: Vec<Fragment> = values
        .map(|(sequence, value)| {
            sql!(
                " WHEN {sequence} THEN {value}",
                sequence = Fragment::value(sequence),
                value = Fragment::value(value),
            )
        })
        .collect();
    if let Some(last) = cases.last().cloned() {
        cases.resize(length, last);
    }
    sql!("CASE sequence{cases} END", cases = Fragment::joined("", cases))
}

/// A condition on rows that are found by another, which no index is to be used for and no estimate made of. PostgreSQL and SQLite may take a partial
/// index for smaller than it is, by old statistics, and would read all of it.
pub(crate) fn of_found(backend: DbBackend, condition: &Fragment) -> Fragment {
    match backend {
        DbBackend::MySql => condition.clone(),
        // <https://www.sqlite.org/optoverview.html#disqualifying_where_clause_terms_using_unary_>
        DbBackend::Sqlite => sql!("+({condition})", condition),
        _ => sql!("CASE WHEN {condition} THEN true END", condition),
    }
}

/// A condition by which an index finds few rows. SQLite is [told so](https://www.sqlite.org/lang_corefunc.html#likelihood): by statistics that
/// `ANALYZE` made while a queue was long, it would read the whole table, also when most of that was delivered.
pub(crate) fn rare(backend: DbBackend, condition: &Fragment) -> Fragment {
    match backend {
        DbBackend::Sqlite => sql!("likelihood({condition}, 0.0001)", condition),
        _ => condition.clone(),
    }
}

/// A number of rows, bound.
pub(crate) fn number(number: impl TryInto<i64>) -> Fragment {
    Fragment::value(number.try_into().unwrap_or(i64::MAX))
}

/// One that takes few values, in the text: only where it sees such a number before, PostgreSQL keeps the plan of a statement, and need not make it
/// [anew each time](https://www.postgresql.org/docs/current/sql-prepare.html#SQL-PREPARE-NOTES).
pub(crate) fn fixed(number: usize) -> Fragment {
    Fragment::text(number.to_string())
}

/// MySQL may else walk the primary key, and read all delivered events before the first pending one.
pub(crate) fn no_primary(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        DbBackend::MySql => " IGNORE INDEX (PRIMARY)",
        _ => "",
    })
}

/// What follows the table in a query that reads the beginning of the index of pending events.
///
/// By statistics from when nothing was pending, which is the usual case, PostgreSQL expects one row, and would read the whole queue from the lane
/// index and sort it. A join with one row that it [takes for 1,000](https://www.postgresql.org/docs/current/sql-createfunction.html) (`ROWS`)
/// makes sorting look dear. Tested in `tests/it/relay/cost.rs`.
pub(crate) fn in_queue_order(backend: DbBackend) -> Fragment {
    match backend {
        DbBackend::Postgres => Fragment::text(" CROSS JOIN generate_series(1, (SELECT 1)) AS once"),
        _ => no_primary(backend),
    }
}

/// On MySQL the primary key is forced: on a small table the optimizer would scan all rows, and wait for those that are locked.
pub(crate) fn by_primary(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        DbBackend::MySql => " FORCE INDEX (PRIMARY)",
        _ => "",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_numbered_in_the_order_of_the_text() {
        let list = padded(&[7_i64, 8, 9]);
        let whole = sql!("a = {one} AND b IN ({list})", list, one = Fragment::value(5_i64));
        let postgres = whole.clone().into_statement(DbBackend::Postgres);
        assert_eq!(postgres.sql, "a = $1 AND b IN ($2, $3, $4, $5)");
        assert_eq!(
            postgres.values.map(|values| values.0),
            Some([5_i64, 7, 8, 9, 9].map(Value::from).to_vec())
        );
        assert_eq!(
            whole.into_statement(DbBackend::Sqlite).sql,
            "a = ? AND b IN (?, ?, ?, ?)"
        );
    }

    #[test]
    fn no_sequences_are_no_values() {
        assert_eq!(padded::<i64>(&[]), Fragment::default());
    }
}
