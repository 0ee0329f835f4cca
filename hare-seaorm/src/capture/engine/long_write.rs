//! Runs a write with a long list of keys on MariaDB or MySQL, without leaving it in the server.
//!
//! SeaORM prepares every statement that has values, and sqlx caches 100 of those per connection.
//! A list of 10,000 keys would keep tens of megabytes in the server for each different write.
//! A statement without values is not cached, but sqlx logs its text, and so its keys and payloads.
//!
//! The text and the values are therefore bound to user variables, from which the server
//! [prepares the statement][prepare], runs it and frees it. That takes one more round trip. If the
//! write fails, it stays prepared until the next long write replaces it.
//!
//! Tested in `tests/capture/key_round_trips/`.
//!
//! [prepare]: https://dev.mysql.com/doc/refman/8.4/en/sql-prepared-statements.html

use std::hash::{DefaultHasher, Hash, Hasher};

use chrono::Timelike;
use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, Statement, Value};

use crate::connection::{Conn, attribution};
use crate::sql::{Fragment, PARAMETER_MARKER};

/// The most values of keys that a cached write binds.
pub(super) const MAX_CACHED_VALUES: usize = 64;

/// Executes `sql`, which must neither read nor set the session's last id or row count.
pub(super) async fn execute(conn: Conn<'_>, sql: Fragment) -> Result<ExecResult, DbErr> {
    let (set, run) = statements(sql);
    attribution::keeping_facts(async {
        conn.execute_raw(set).await?;
        conn.execute_unprepared(&run).await
    })
    .await
}

/// Returns the statement that sets the variables, and the statements that run `sql` from them.
fn statements(sql: Fragment) -> (Statement, String) {
    // The caller's filter can have a long list too, and each value would need a variable. A few
    // values stay out of the text, which a syntax error quotes.
    let sql = match sql.parameters().len() > MAX_CACHED_VALUES {
        true => sql.with_exact_values_inline(),
        false => sql,
    };
    let (text, values) = sql.into_parts();
    let placeholders = values.iter().map(placeholder);
    let text = Value::from(String::from_iter(
        text.split(PARAMETER_MARKER).interleave(placeholders),
    ));
    let names = Vec::from_iter((1..=values.len()).map(|number| format!("@hare_{number}")));
    let assign = |value: &str| {
        let names = std::iter::once("@hare_sql").chain(names.iter().map(String::as_str));
        names.map(|name| format!("{name} = {value}")).join(", ")
    };
    let using = match names.is_empty() {
        true => String::new(),
        false => format!(" USING {}", names.join(", ")),
    };
    // Once a parameter of `SET` has been a number, MySQL silently converts later values to one.
    // Each combination of types therefore needs its own statement.
    let mut types = DefaultHasher::new();
    for value in &values {
        (std::mem::discriminant(value), value.is_some()).hash(&mut types);
    }
    let set = format!("SET {} /* {:x} */", assign("?"), types.finish());
    let values = std::iter::once(text).chain(values);
    (
        Statement::from_sql_and_values(DbBackend::MySql, set, values),
        format!(
            "PREPARE hare_write FROM @hare_sql; EXECUTE hare_write{using}; \
             DEALLOCATE PREPARE hare_write; SET {}",
            assign("NULL")
        ),
    )
}

/// Returns the placeholder for `value`. A user variable holds a date or a time as text.
fn placeholder(value: &Value) -> &str {
    const DATE: &str = "CAST(? AS DATE)";
    // MySQL would first try to read the operand of this cast as a date, so that `01:02:03` became
    // midnight. The inner cast keeps the parameter a string.
    const TIME: [&str; 2] = [
        "CAST(CAST(? AS CHAR) AS TIME)",
        "CAST(CAST(? AS CHAR) AS TIME(6))",
    ];
    const DATETIME: [&str; 2] = ["CAST(? AS DATETIME)", "CAST(? AS DATETIME(6))"];
    let with_fraction = |casts: [_; 2], nanoseconds: u32| casts[usize::from(nanoseconds >= 1_000)];
    match value {
        Value::ChronoDate(_) => DATE,
        Value::ChronoTime(Some(time)) => with_fraction(TIME, time.nanosecond()),
        Value::ChronoDateTime(Some(time)) => with_fraction(DATETIME, time.nanosecond()),
        Value::ChronoDateTimeUtc(Some(time)) => with_fraction(DATETIME, time.nanosecond()),
        Value::ChronoDateTimeLocal(Some(time)) => with_fraction(DATETIME, time.nanosecond()),
        #[cfg(feature = "with-time")]
        Value::TimeDate(_) => DATE,
        #[cfg(feature = "with-time")]
        Value::TimeTime(Some(time)) => with_fraction(TIME, time.nanosecond()),
        #[cfg(feature = "with-time")]
        Value::TimeDateTime(Some(time)) => with_fraction(DATETIME, time.nanosecond()),
        #[cfg(feature = "with-time")]
        Value::TimeDateTimeWithTimeZone(Some(time)) => with_fraction(DATETIME, time.nanosecond()),
        _ => "?",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statements_of(values: impl IntoIterator<Item = Value>) -> (Statement, String) {
        statements(Fragment::text("DO ").followed_by(Fragment::list(values)))
    }

    #[test]
    fn no_value_is_in_the_text_that_the_driver_logs() {
        let (set, run) = statements_of(["secret".into()]);
        assert!(set.sql.starts_with("SET @hare_sql = ?, @hare_1 = ? /*"));
        assert_eq!(set.values.unwrap().0, ["DO ?", "secret"].map(Value::from));
        assert_eq!(
            run,
            "PREPARE hare_write FROM @hare_sql; EXECUTE hare_write USING @hare_1; \
             DEALLOCATE PREPARE hare_write; SET @hare_sql = NULL, @hare_1 = NULL"
        );
    }

    #[test]
    fn a_long_list_of_simple_values_needs_no_variables() {
        let (set, _) = statements_of((0..100).map(Value::from).chain(["it's".into()]));
        assert_eq!(set.values.unwrap().0[1..], [Value::from("it's")]);
    }
}
