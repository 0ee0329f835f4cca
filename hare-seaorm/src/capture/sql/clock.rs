//! Gives a write on MariaDB or MySQL the time of its locking read.
//!
//! Each statement has [its own time][now], so a filter with `NOW()` would match other rows in the
//! write than in the read. The read therefore returns the value of each call, and the write uses
//! these values. MySQL cannot set the time for only one statement.
//!
//! [now]: https://dev.mysql.com/doc/refman/8.4/en/date-and-time-functions.html

use std::ops::Range;

use itertools::Itertools;
use sea_orm::DbBackend;

use super::clauses::Clauses;
use super::volatility::reads_clock;
use crate::sql::{Fragment, Token};

/// The clock functions whose name could be a column's, unless parentheses follow it.
const UNRESERVED: [&str; 4] = ["curdate", "curtime", "now", "unix_timestamp"];

/// Is true unless the local time occurs twice, at the end of daylight saving time. MariaDB then
/// stores `NOW()` in a `TIMESTAMP` column as another instant than its text.
const IS_UNAMBIGUOUS: &str = "UNIX_TIMESTAMP(CONCAT(NOW())) = UNIX_TIMESTAMP()";

impl Clauses {
    /// Returns the expressions whose values [`at_time`](Self::at_time) needs. There are none unless
    /// the filter reads the clock.
    pub(crate) fn clock_expressions(&self) -> Vec<&str> {
        let filter = self.filter.condition.iter().chain([&self.filter.order]);
        let mut expressions = filter.flat_map(call_texts).collect_vec();
        let assigned = call_texts(&self.set).collect_vec();
        if !expressions.is_empty() && !assigned.is_empty() {
            expressions.extend(assigned.into_iter().chain([IS_UNAMBIGUOUS]));
        }
        expressions.into_iter().unique().collect()
    }

    /// Replaces the calls with `values`, which are the texts of the
    /// [`clock_expressions`](Self::clock_expressions).
    pub(crate) fn at_time(&self, values: &[String]) -> Self {
        let expressions = self.clock_expressions();
        let value_of = |expression: &str| {
            let position = expressions.iter().position(|known| *known == expression);
            values.get(position?).map(String::as_str)
        };
        // A statement near the bind limit has no room for further parameters.
        let is_inline = self.parameter_count() > usize::from(u16::MAX / 2);
        let replace = |sql: &Fragment| {
            let mut replaced = sql.clone();
            for span in calls(sql).into_iter().rev() {
                if let Some(value) = value_of(&sql.as_str()[span.clone()]) {
                    let (head, tail) = replaced.split_at(span.end);
                    let (head, _) = head.split_at(span.start);
                    replaced = head
                        .followed_by(constant(value, is_inline))
                        .followed_by(tail);
                }
            }
            replaced
        };
        let mut clauses = self.clone();
        if !values.is_empty() {
            clauses.filter = self.filter.map(replace, DbBackend::MySql);
        }
        if value_of(IS_UNAMBIGUOUS) == Some("1") {
            clauses.set = replace(&self.set);
        }
        clauses
    }
}

fn call_texts(sql: &Fragment) -> impl Iterator<Item = &str> {
    calls(sql).into_iter().map(|span| &sql.as_str()[span])
}

/// Returns the position of each call that returns the statement's time.
fn calls(sql: &Fragment) -> Vec<Range<usize>> {
    let mut tokenizer = sql.tokens();
    let (tokens, spans): (Vec<_>, Vec<_>) =
        std::iter::from_fn(|| tokenizer.next_with_span()).unzip();
    let call_at = |index: usize| {
        let name = tokens[index];
        let is_qualified = matches!(tokens[..index], [.., Token::Symbol('.' | '@')]);
        if !reads_clock(name) || is_qualified || name.is_keyword("sysdate") {
            return None;
        }
        let arguments = match tokens[index + 1..] {
            [Token::Symbol('('), Token::Symbol(')'), ..] => 2,
            // The argument is a precision, except in `UNIX_TIMESTAMP`, where it replaces the clock.
            [Token::Symbol('('), Token::Literal, Token::Symbol(')'), ..] => 3,
            [Token::Symbol('('), ..] => return None,
            _ => 0,
        };
        let is_call = match arguments {
            0 => !name.is_any_keyword(&UNRESERVED),
            2 => true,
            _ => !name.is_keyword("unix_timestamp"),
        };
        is_call.then(|| spans[index].start..spans[index + arguments].end)
    };
    (0..tokens.len()).filter_map(call_at).collect()
}

/// Returns a constant with the type and the precision of the function that returned `value`.
fn constant(value: &str, is_inline: bool) -> Fragment {
    let precision = value.split_once('.').map_or(0, |(_, digits)| digits.len());
    let cast = match (value.contains('-'), value.contains(':')) {
        (true, true) => format!("DATETIME({precision})"),
        (true, false) => "DATE".to_owned(),
        (false, true) => format!("TIME({precision})"),
        (false, false) => "SIGNED".to_owned(),
    };
    // Without `CONCAT`, MySQL infers the parameter's type, and then reads a time as zero.
    let mut sql = Fragment::text("CAST(CONCAT(").followed_by(Fragment::value(value));
    sql.push(&format!(") AS {cast})"));
    match is_inline {
        true => sql.with_simple_values_inline(DbBackend::MySql),
        false => sql,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(sql: &str) -> Clauses {
        Clauses::parse(Fragment::text(sql), DbBackend::MySql)
    }

    #[test]
    fn only_calls_that_read_the_clock_are_found() {
        let sql = Fragment::text(
            "now + t.current_date + @utc_time + 'NOW()' + UNIX_TIMESTAMP(a) + UNIX_TIMESTAMP('1') \
             + now (3) + CURRENT_DATE + UNIX_TIMESTAMP(curtime())",
        );
        let expected = ["now (3)", "CURRENT_DATE", "curtime()"];
        assert_eq!(call_texts(&sql).collect_vec(), expected);
    }

    #[test]
    fn an_assignment_gets_the_time_of_the_filter_unless_that_is_ambiguous() {
        let clauses = parse("UPDATE t SET a = CURDATE() WHERE b < NOW(1)");
        for (is_unambiguous, assigned) in [
            ("1", "CAST(CONCAT('2026-10-25') AS DATE)"),
            ("0", "CURDATE()"),
        ] {
            let values = ["2026-10-25 02:30:00.5", "2026-10-25", is_unambiguous];
            let fixed = clauses.at_time(&values.map(str::to_owned));
            assert!(fixed.filter.is_stable());
            let statement = fixed.into_sql(None).into_statement(DbBackend::MySql);
            let filter = "b < CAST(CONCAT('2026-10-25 02:30:00.5') AS DATETIME(1))";
            assert_eq!(
                statement.to_string(),
                format!("UPDATE t SET a = {assigned} WHERE {filter}")
            );
        }
    }

    #[test]
    fn an_assignment_alone_keeps_its_own_time() {
        let clauses = parse("UPDATE t SET a = NOW() WHERE b = 1");
        assert_eq!(clauses.clock_expressions(), [""; 0]);
    }
}
