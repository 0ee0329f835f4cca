//! Reads rows that contain one of MySQL's *zero dates*: a date whose month or day is zero, such as
//! `0000-00-00`. See `NO_ZERO_DATE` in
//! <https://mariadb.com/docs/server/server-management/variables-and-modes/sql_mode>.
//!
//! No Rust date type can hold a zero date. SeaORM's bulk updates and deletes still work on such
//! rows, because they read nothing, but capture has to read the rows. Its `SELECT` therefore
//! replaces a zero date with a valid *placeholder* for the model, and returns the original text in
//! an extra column for the event.

use sea_orm::sea_query::{ArrayType, Expr, SelectStatement};
use sea_orm::{DbBackend, QueryResult};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::stored_form::backend_of;
use crate::connection::backticked;
use crate::error::Error;
use crate::json::JsonText;

/// Returns the SQL literal that replaces a zero date in `column`.
///
/// Returns `None` if the column is nullable, or if its field is not a date or datetime.
pub(super) fn placeholder(column: &Column) -> Option<&'static str> {
    const DATE: &str = "DATE '1970-01-02'";
    const TIMESTAMP: &str = "TIMESTAMP '1970-01-02 00:00:00'";
    if column.may_be_null {
        return None;
    }
    match column.kind.as_ref()?.element {
        ArrayType::ChronoDate => Some(DATE),
        ArrayType::ChronoDateTime
        | ArrayType::ChronoDateTimeUtc
        | ArrayType::ChronoDateTimeLocal
        | ArrayType::ChronoDateTimeWithTimeZone => Some(TIMESTAMP),
        #[cfg(feature = "with-time")]
        ArrayType::TimeDate => Some(DATE),
        #[cfg(feature = "with-time")]
        ArrayType::TimeDateTime | ArrayType::TimeDateTimeWithTimeZone => Some(TIMESTAMP),
        _ => None,
    }
}

/// Adds two expressions for a date column to `select`.
///
/// The first expression has the column's name and yields the date, with `placeholder` instead of a
/// zero date. The second is named by [`text_alias`]. It yields the text of a zero date, and NULL
/// for any other date.
pub(super) fn select_column(
    select: &mut SelectStatement,
    table: &str,
    column: &Column,
    placeholder: &str,
) {
    let column_sql = format!("{}.{}", backticked(table), backticked(column.name));
    let is_zero = format!("MONTH({column_sql}) = 0 OR DAYOFMONTH({column_sql}) = 0");
    let date = format!("IF({is_zero}, {placeholder}, {column_sql})");
    let text = format!("IF({is_zero}, CAST({column_sql} AS CHAR), NULL)");
    select.expr_as(column.cast_for_select(Expr::cust(date)), column.name);
    select.expr_as(Expr::cust(text), text_alias(column));
}

/// Returns each zero date in `row` as a JSON string, with the name of its field.
///
/// The result is empty if `row` is not from MariaDB or MySQL, or if its statement was not built
/// with [`select_column`].
pub(super) fn read(entity: &AnyEntity, row: &QueryResult) -> Vec<(&'static str, JsonText)> {
    if backend_of(row) != Some(DbBackend::MySql) {
        return Vec::new();
    }
    entity
        .model_columns()
        .filter(|column| placeholder(column).is_some())
        .filter_map(|column| {
            let text: Option<String> = row.try_get("", &text_alias(column)).ok()?;
            Some((column.field, JsonText::of(&text?).ok()?))
        })
        .collect()
}

/// Returns [`Error::Unsupported`] if any of the `zero_dates` from [`read`] is in the primary key.
pub(super) fn reject_in_key(
    entity: &AnyEntity,
    zero_dates: &[(&'static str, JsonText)],
) -> Result<(), Error> {
    for (field, date) in zero_dates {
        if entity.key().any(|column| column.field == *field) {
            return Err(Error::cannot(
                format!(
                    "capture a row of `{entity}` with {} in the primary key field `{field}`",
                    date.as_str()
                ),
                "no Rust date type can hold this value, so an event cannot identify the row; set a \
                 valid date with raw SQL inside `without_capture`",
            ));
        }
    }
    Ok(())
}

/// Returns the alias under which the text of a zero date in `column` is selected.
fn text_alias(column: &Column) -> String {
    format!("hare_zero_{}", column.name)
}
