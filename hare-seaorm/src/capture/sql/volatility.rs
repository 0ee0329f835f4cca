//! Determines what the value of an expression depends on.

use sea_orm::DbBackend;

use crate::sql::Token;

/// The keywords and types that can precede a parenthesis, and common built-in functions whose
/// result depends only on their arguments. An omitted function counts as a stored one, so a write
/// that calls it needs a verification.
#[rustfmt::skip]
const PURE_WORDS: &[&str] = &[
    "abs", "adddate", "all", "and", "any", "between", "bin_to_uuid", "binary", "by", "case", "cast",
    "ceil", "ceiling", "char", "char_length", "coalesce", "concat", "concat_ws", "convert",
    "date_add", "date_format", "date_sub", "datediff", "day", "dayofweek", "decimal", "else",
    "extract", "field", "find_in_set", "floor", "from_unixtime", "greatest", "hex", "hour", "if",
    "ifnull", "ilike", "in", "inet6_aton", "inet_aton", "instr", "isnull", "json_contains",
    "json_extract", "json_length", "json_overlaps", "json_type", "json_unquote", "json_valid",
    "json_value", "least", "left", "length", "like", "locate", "lower", "lpad", "ltrim", "md5",
    "minute", "mod", "month", "not", "nullif", "numeric", "or", "regexp_like", "replace", "right",
    "round", "row", "rtrim", "sha1", "sha2", "str_to_date", "subdate", "substr", "substring",
    "substring_index", "then", "timestampadd", "timestampdiff", "trim", "unhex", "upper",
    "uuid_to_bin", "values", "varchar", "week", "weekday", "when", "xor", "year",
];

/// Further such functions of MariaDB and MySQL.
#[rustfmt::skip]
const PURE_MYSQL_WORDS: &[&str] = &[
    "addtime", "against", "ascii", "bit_count", "character_length", "conv", "convert_tz", "crc32",
    "dayofmonth", "dayofyear", "div", "elt", "format", "from_base64", "interval",
    "json_array", "json_contains_path", "json_exists", "json_keys", "json_object", "json_quote",
    "json_search", "last_day", "lcase", "ln", "log", "match", "microsecond", "mid", "octet_length",
    "of", "point", "position", "pow", "power", "quarter", "regexp", "regexp_instr",
    "regexp_replace", "regexp_substr", "repeat", "reverse", "rlike", "rpad", "second", "sign",
    "sqrt", "st_contains", "st_distance", "st_distance_sphere", "st_geomfromtext",
    "st_intersects", "st_within", "strcmp", "subtime", "time_to_sec", "to_base64", "to_days",
    "truncate", "ucase", "yearweek",
];

/// The keywords and aggregate functions that can precede a parenthesis in a subquery.
#[rustfmt::skip]
const SUBQUERY_WORDS: &[&str] = &[
    "as", "avg", "count", "dense_rank", "distinct", "except", "exists", "from", "group_concat",
    "having", "index", "intersect", "join", "lag", "lateral", "lead", "max", "min", "on", "over",
    "rank", "row_number", "select", "some", "sum", "union", "using", "where",
];

/// Like [`PURE_WORDS`], except on SQLite, where these functions can read the clock.
const DATE_FUNCTIONS: &[&str] = &["date", "datetime", "time", "timediff", "timestamp"];

/// The functions that read the clock. Some need no parentheses.
#[rustfmt::skip]
const CLOCK_FUNCTIONS: &[&str] = &[
    "curdate", "current_date", "current_time", "current_timestamp", "curtime", "localtime",
    "localtimestamp", "now", "sysdate", "unix_timestamp", "utc_date", "utc_time", "utc_timestamp",
];

/// The built-in functions that return a random value or have a side effect.
#[rustfmt::skip]
const VOLATILE_FUNCTIONS: &[&str] = &[
    "gen_random_uuid", "get_lock", "nextval", "pg_try_advisory_lock", "pg_try_advisory_xact_lock",
    "rand", "random", "random_bytes", "random_normal", "randomblob", "uuid", "uuid_generate_v4",
    "uuid_short", "uuidv4",
];

/// What the value of an expression may depend on. Each level includes the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Volatility {
    /// Constants, and the columns of the current row.
    RowOnly,
    /// The time of the statement.
    Clock,
    /// Other rows, through a `SELECT`.
    Subquery,
    /// Anything that an unknown function, a `TABLE` query or a `WITH` clause reads.
    Unknown,
    /// The locks of other sessions, through `SKIP LOCKED` on MySQL.
    Locks,
    /// Chance, or the number of earlier evaluations.
    Volatile,
}

impl Volatility {
    pub(super) fn of<'a>(tokens: impl Iterator<Item = Token<'a>>, backend: DbBackend) -> Self {
        let highest = Self::of_each(tokens, backend).max();
        highest.unwrap_or(Self::RowOnly)
    }

    /// Returns the volatility that each token contributes.
    pub(super) fn of_each<'a>(
        tokens: impl Iterator<Item = Token<'a>>,
        backend: DbBackend,
    ) -> impl Iterator<Item = Self> {
        let mut tokens = tokens.peekable();
        std::iter::from_fn(move || {
            let token = tokens.next()?;
            Some(Self::of_token(token, tokens.peek().copied(), backend))
        })
    }

    fn of_token(token: Token<'_>, next: Option<Token<'_>>, backend: DbBackend) -> Self {
        let is_call = next == Some(Token::Symbol('('));
        let is_mysql = backend == DbBackend::MySql;
        let skips_locked =
            token.is_keyword("skip") && next.is_some_and(|next| next.is_keyword("locked"));
        match token {
            Token::Symbol(':') if next == Some(Token::Symbol('=')) => Self::Volatile,
            Token::Symbol(_) | Token::Literal => Self::RowOnly,
            _ if token.is_keyword("tablesample") => Self::Volatile,
            _ if is_call && token.is_any_keyword(VOLATILE_FUNCTIONS) => Self::Volatile,
            _ if is_mysql && skips_locked => Self::Locks,
            // Unlike `NOW()`, `SYSDATE()` advances during a statement.
            _ if is_mysql && is_call && token.is_keyword("sysdate") => Self::Volatile,
            _ if reads_clock(token) => Self::Clock,
            _ if token.is_keyword("select") => Self::Subquery,
            _ if token.is_keyword("table") || (is_mysql && token.is_keyword("with")) => {
                Self::Unknown
            }
            _ if backend != DbBackend::Sqlite && token.is_any_keyword(DATE_FUNCTIONS) => {
                Self::RowOnly
            }
            _ if !is_call || token.is_any_keyword(PURE_WORDS) => Self::RowOnly,
            _ if is_mysql && token.is_any_keyword(PURE_MYSQL_WORDS) => Self::RowOnly,
            _ if token.is_any_keyword(SUBQUERY_WORDS) => Self::Subquery,
            _ => Self::Unknown,
        }
    }
}

/// Returns true if `token` is the name of a function that reads the clock.
pub(crate) fn reads_clock(token: Token<'_>) -> bool {
    token.is_any_keyword(CLOCK_FUNCTIONS)
}

#[cfg(test)]
mod tests {
    use super::Volatility::{Clock, Locks, RowOnly, Subquery, Unknown, Volatile};
    use super::*;
    use crate::sql::Fragment;

    #[test]
    fn an_expression_has_the_highest_volatility_of_its_parts() {
        for (sql, expected) in [
            ("lower(uuid) IN ('rand()') /* now() */", RowOnly),
            ("DATE(a) = 1 AND YEAR(b) = 2", RowOnly),
            ("a < CURRENT_TIMESTAMP AND (b)", Clock),
            ("a < NOW() AND b IN (select 1)", Subquery),
            ("EXISTS (SELECT MAX(a) FROM (SELECT 1) d)", Subquery),
            ("a IN (SELECT a FROM t FOR UPDATE SKIP LOCKED)", Locks),
            (r#""is_due"(a)"#, Unknown),
            ("a IN (SELECT a FROM t ORDER BY random() LIMIT 1)", Volatile),
            ("(@n := @n + 1) < 3", Volatile),
        ] {
            assert_eq!(
                Volatility::of(Fragment::text(sql).tokens(), DbBackend::MySql),
                expected,
                "{sql}"
            );
        }
    }

    #[test]
    fn a_date_function_of_sqlite_is_not_stable() {
        let sql = Fragment::text("a < date('now')");
        assert_ne!(Volatility::of(sql.tokens(), DbBackend::Sqlite), RowOnly);
    }
}
