//! Translates a [`RouteFilter`] into an SQL condition.
//!
//! A decision list becomes a `CASE` expression. Exact names use `IN`, and a glob's literal prefix
//! uses [`starts_with`]. If the rest of the glob is more than `*`, the whole glob is also matched
//! as a regular expression, or with `GLOB` on SQLite.
//!
//! Invariant: the condition selects the same topics as [`RouteFilter::includes`]. Tested in
//! `tests/relay/route_sql.rs`. There are two exceptions: SQLite's `GLOB` ends a topic at a NUL
//! character and reads U+FFFE and U+FFFF as U+FFFD, and a PostgreSQL database that is not in UTF-8
//! applies `?` and sets to the characters of its own encoding. Such an event may be claimed by
//! another receiver's pipeline. The router still sends it to the right delivery.

use std::cmp::Ordering;
use std::ops::RangeInclusive;
use std::sync::Arc;

use itertools::Itertools;
use sea_orm::DbBackend;

use super::{Fragment, sql};
use crate::event::glob::{Glob, Token};
use crate::event::routes::{DecisionList, RouteFilter};

/// Returns one ` AND` condition for each of `filters` that rejects any topic. Exact names are
/// compared with the expression `topic`, and globs with the plain `column`.
pub(super) fn and_routes(
    backend: DbBackend,
    topic: &Fragment,
    column: &Fragment,
    filters: &[Arc<RouteFilter>],
) -> Fragment {
    let conditions = filters
        .iter()
        .filter(|filter| filter.constant_verdict() != Some(true))
        .map(|filter| match &**filter {
            RouteFilter::List(list) => {
                sql!(" AND {case}", case = case(backend, topic, column, list))
            }
            RouteFilter::AnyPath(paths) => {
                let paths = paths.iter().map(|path| {
                    let routes = and_routes(backend, topic, column, path);
                    sql!("(true{routes})", routes)
                });
                sql!(" AND ({any})", any = Fragment::joined(" OR ", paths))
            }
        });
    Fragment::joined("", conditions)
}

/// Returns the `CASE` expression that evaluates `list`.
fn case(backend: DbBackend, topic: &Fragment, column: &Fragment, list: &DecisionList) -> Fragment {
    let mut rules = Vec::new();
    for verdict in [true, false] {
        let names = list
            .names
            .iter()
            .filter(|&(name, name_verdict)| *name_verdict == verdict && is_storable(backend, name))
            .map(|(name, _)| name.as_str());
        let names = Fragment::list(names);
        if !names.parameters().is_empty() {
            rules.push((sql!("{topic} IN ({names})", topic, names), verdict));
        }
    }
    for (glob, verdict) in &list.globs {
        if is_storable(backend, glob.literal_prefix()) {
            rules.push((matches_glob(backend, column, glob), *verdict));
        }
    }
    let otherwise = boolean(list.otherwise);
    if rules.is_empty() {
        return otherwise;
    }
    let branches = rules.into_iter().map(|(condition, verdict)| {
        let verdict = boolean(verdict);
        sql!("WHEN {condition} THEN {verdict}", condition, verdict)
    });
    let branches = Fragment::joined(" ", branches);
    sql!("CASE {branches} ELSE {otherwise} END", branches, otherwise)
}

fn boolean(value: bool) -> Fragment {
    Fragment::text(value.to_string())
}

/// Returns true if a topic can contain `text`. PostgreSQL cannot store a NUL character, and would
/// also reject a statement that binds one.
fn is_storable(backend: DbBackend, text: &str) -> bool {
    backend != DbBackend::Postgres || !text.contains('\0')
}

/// Returns the condition that `glob` matches `topic`.
///
/// The literal prefix is always compared separately. [`RouteFilter::partition`] relies on that
/// comparison, which also spares most rows the regular expression.
fn matches_glob(backend: DbBackend, topic: &Fragment, glob: &Glob) -> Fragment {
    let prefix = glob.literal_prefix();
    if glob.is_prefix() {
        return starts_with(backend, topic, prefix);
    }
    let (template, pattern) = match backend {
        DbBackend::Postgres => ("{topic} ~ {pattern}", postgres_regex(glob)),
        DbBackend::MySql => ("{topic} REGEXP {pattern}", mysql_regex(glob)),
        _ => ("{topic} GLOB {pattern}", sqlite_glob(glob)),
    };
    let is_match = sql!(template, topic, pattern);
    if prefix.is_empty() {
        return is_match;
    }
    Fragment::joined(" AND ", [starts_with(backend, topic, prefix), is_match])
}

/// Returns the condition that `topic` starts with `prefix`.
pub(in crate::store) fn starts_with(
    backend: DbBackend,
    topic: &Fragment,
    prefix: &str,
) -> Fragment {
    let to_i32 = |length: usize| i32::try_from(length).unwrap_or(i32::MAX);
    match backend {
        DbBackend::Postgres => sql!("starts_with({topic}, {prefix})", topic, prefix),
        DbBackend::MySql => {
            // `left` counts characters.
            let length = to_i32(prefix.chars().count());
            sql!("left({topic}, {length}) = {prefix}", topic, length, prefix)
        }
        // Cast to a blob and compare bytes. On text, SQLite's `substr` would stop at the first NUL
        // character.
        _ => sql!(
            "substr(CAST({topic} AS BLOB), 1, {length}) = {prefix}",
            topic,
            length = to_i32(prefix.len()),
            prefix = prefix.as_bytes(),
        ),
    }
}

/// Translates `glob` into a [regular
/// expression](https://www.postgresql.org/docs/current/functions-matching.html#FUNCTIONS-POSIX-REGEXP)
/// for PostgreSQL.
///
/// By default, `.` matches a newline there and `$` matches only at the end. The engine does not
/// backtrack for such an expression.
fn postgres_regex(glob: &Glob) -> String {
    let escape = |character: char| match character {
        '\0' => r"\u0000".to_owned(),
        _ if character.is_ascii_punctuation() => format!(r"\{character}"),
        _ => character.to_string(),
    };
    format!("^{}$", regex(glob.tokens(), ".", escape))
}

/// Translates `glob` into a regular expression that means the same on MySQL
/// ([ICU](https://dev.mysql.com/doc/refman/8.4/en/regexp.html)) and on MariaDB
/// ([PCRE](https://mariadb.com/docs/server/reference/sql-functions/string-functions/regular-expressions-functions/pcre)),
/// whatever the collation and MariaDB's `default_regex_flags` are.
///
/// Both engines backtrack, so a plain translation of several `*` could exceed MySQL's
/// `regexp_time_limit` and fail the statement. As in Python's `fnmatch`, each part between two `*`
/// is therefore matched atomically at its first occurrence.
fn mysql_regex(glob: &Glob) -> String {
    // Even with `(?s)`, `.` would not do: ICU lets it consume CR LF as one character.
    const ANY: &str = r"[\s\S]";
    let escape = |character: char| match character {
        _ if character.is_ascii_alphanumeric() => character.to_string(),
        _ if character.is_ascii_punctuation() => format!(r"\{character}"),
        _ => format!(r"\x{{{:x}}}", u32::from(character)),
    };
    let parts = glob
        .tokens()
        .split(|token| *token == Token::AnySequence)
        .map(|tokens| regex(tokens, ANY, escape));
    let mut expression = String::from(r"(?-i)\A");
    for (position, part) in parts.with_position() {
        expression.push_str(&match (position.is_first, position.is_last) {
            (true, true) => format!(r"{part}\z"),
            _ if part.is_empty() => continue,
            (true, false) => part,
            // This is `(?>.*?part)` without the lazy quantifier, which MariaDB's `UNGREEDY` flag
            // would make greedy. A possessive quantifier is an atomic group that ignores the flag.
            (false, false) => format!("(?:(?!{part}){ANY})*+{part}"),
            (false, true) => format!(r"{ANY}*{part}\z"),
        });
    }
    expression
}

/// Translates `tokens` into an unanchored regular expression. `any` is the expression for any one
/// character, and `escape` returns the expression for a literal, which must also be valid in a set.
fn regex(tokens: &[Token], any: &str, escape: impl Fn(char) -> String) -> String {
    let translate_range = |range: &RangeInclusive<char>| {
        if range.start() == range.end() {
            escape(*range.start())
        } else {
            format!("{}-{}", escape(*range.start()), escape(*range.end()))
        }
    };
    let translate = |token: &Token| match token {
        Token::AnySequence => format!("{any}*"),
        Token::AnyChar => any.to_owned(),
        Token::Literal(literal) => escape(*literal),
        Token::Set { ranges, is_negated } => {
            let negation = if *is_negated { "^" } else { "" };
            let members: String = ranges.iter().map(translate_range).collect();
            format!("[{negation}{members}]")
        }
    };
    tokens.iter().map(translate).collect()
}

/// Translates `glob` into a pattern for SQLite's
/// [`GLOB`](https://www.sqlite.org/lang_expr.html#like), which has no escape character.
fn sqlite_glob(glob: &Glob) -> String {
    let translate = |token: &Token| match token {
        Token::AnySequence => "*".to_owned(),
        Token::AnyChar => "?".to_owned(),
        Token::Literal('\0') => sqlite_set(&[], false),
        // `GLOB` has the same special characters as our syntax, so a literal is never one of them.
        Token::Literal(literal) => literal.to_string(),
        Token::Set { ranges, is_negated } => sqlite_set(ranges, *is_negated),
    };
    glob.tokens().iter().map(translate).collect()
}

/// Translates a set for SQLite's `GLOB`.
///
/// Three characters are members only in certain positions: `]` must be first, `-` first or last,
/// and `^` anywhere but first. They are therefore split out of the ranges. NUL is left out, because
/// it would end the pattern.
fn sqlite_set(ranges: &[RangeInclusive<char>], is_negated: bool) -> String {
    /// All characters except NUL, `-`, `]` and `^`.
    const ORDINARY: [(char, char); 3] = [('\u{1}', ','), ('.', '\\'), ('_', char::MAX)];
    let is_member = |character: &char| ranges.iter().any(|range| range.contains(character));
    let mut members = String::new();
    members.extend([']'].into_iter().filter(is_member));
    for (range, (min, max)) in ranges.iter().cartesian_product(ORDINARY) {
        let first = min.max(*range.start());
        let last = max.min(*range.end());
        match first.cmp(&last) {
            Ordering::Less => members.extend([first, '-', last]),
            Ordering::Equal => members.push(first),
            Ordering::Greater => {}
        }
    }
    members.extend(['^', '-'].into_iter().filter(is_member));
    match members.as_str() {
        "" if is_negated => "?".to_owned(),
        // A set that matches no character.
        "" => format!("[^\u{1}-{}]", char::MAX),
        _ if is_negated => format!("[^{members}]"),
        "^" => "^".to_owned(),
        "^-" => "[-^]".to_owned(),
        _ => format!("[{members}]"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conditions(backend: DbBackend, filter: RouteFilter) -> String {
        let topic = Fragment::text("topic");
        and_routes(backend, &topic, &topic, &[Arc::new(filter)])
            .into_statement(backend)
            .sql
    }

    /// Returns the filter of target 0, in a router whose default route is target 1.
    fn filter(routes: &[(&str, usize)]) -> RouteFilter {
        RouteFilter::of_routes(routes, 1).remove(0)
    }

    #[test]
    fn a_list_is_one_case_expression_with_bound_values() {
        let routes = [("x", 0), ("a.b", 1), ("*.c", 1), ("a.*", 0), ("b?", 0)];
        assert_eq!(
            conditions(DbBackend::Postgres, filter(&routes)),
            " AND CASE WHEN topic IN ($1) THEN true WHEN topic IN ($2) THEN false \
             WHEN topic ~ $3 THEN false WHEN starts_with(topic, $4) THEN true \
             WHEN starts_with(topic, $5) AND topic ~ $6 THEN true ELSE false END"
        );
        assert_eq!(
            conditions(DbBackend::MySql, filter(&[("*.c", 0)])),
            " AND CASE WHEN topic REGEXP ? THEN true ELSE false END"
        );
        assert_eq!(
            conditions(DbBackend::Sqlite, filter(&[("*.c", 0)])),
            " AND CASE WHEN topic GLOB ? THEN true ELSE false END"
        );
    }

    #[test]
    fn a_list_without_rules_needs_no_case_expression() {
        let postgres = |filter| conditions(DbBackend::Postgres, filter);
        assert_eq!(postgres(filter(&[("*", 0)])), "");
        assert_eq!(postgres(filter(&[])), " AND false");
        assert_eq!(postgres(filter(&[("a\0", 0), ("b\0*", 0)])), " AND false");
    }

    #[test]
    fn globs_are_translated_for_each_database() {
        let glob = Glob::parse("a.*[!0-9é]**?").unwrap();
        assert_eq!(postgres_regex(&glob), r"^a\..*[^0-9é].*.*.$");
        assert_eq!(
            mysql_regex(&glob),
            r"(?-i)\Aa\.(?:(?![^0-9\x{e9}])[\s\S])*+[^0-9\x{e9}][\s\S]*[\s\S]\z"
        );
        assert_eq!(sqlite_glob(&glob), "a.*[^0-9é]**?");
    }

    #[test]
    fn special_characters_are_split_out_of_sqlite_sets() {
        for (pattern, expected) in [
            ("[+-a]", r"[]+-,.-\_-a^-]"),
            ("[^]", "^"),
            ("[!^]", "[^^]"),
            ("[^-]", "[-^]"),
            ("[^a]", "[a^]"),
            ("[!\0]", "?"),
        ] {
            assert_eq!(sqlite_glob(&Glob::parse(pattern).unwrap()), expected);
        }
    }
}
