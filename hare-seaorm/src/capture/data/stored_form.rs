//! Reads a column's value in a form that finds its row again.
//!
//! A value that a model has decoded need not match the stored one when it is bound:
//!
//! - A field can lose information. A `bool` reads 2 as true, and a `Decimal` keeps 28 digits.
//! - A field can have another type than its column, such as a `Uuid` that is stored as text.
//! - SQLite [has no types][sqlite] for times, booleans or `f32`. `CURRENT_TIMESTAMP` writes
//!   `2026-12-24 08:00:00`, but the decoded time is bound as `2026-12-24T08:00:00+00:00`.
//! - PostgreSQL returns a `char(n)` with its padding, but compares it with `text` without.
//! - MySQL converts text to Unicode, which [merges characters][cp932] of some character sets.
//!
//! The *stored form* does not pass through the model. It comes from the driver's raw value where
//! that is exact, and otherwise from a further column of the query, which [`StoredForm::select`]
//! builds.
//!
//! Invariant: a stored form equals the value that it was read from, and only values that the
//! column's own comparison takes for the same. If there is no such form, the read fails. Tested in
//! `tests/capture/key_round_trips/`, `stored_keys.rs` and `tests/programs/equivalence/keys/`.
//!
//! [sqlite]: https://www.sqlite.org/datatype3.html#date_and_time_datatype
//! [cp932]: https://dev.mysql.com/doc/refman/8.4/en/charset-cp932.html

use derive_where::derive_where;
use sea_orm::sea_query::{ArrayType, Expr, ExprTrait};
use sea_orm::{ColIdx, DbBackend, DbErr, QueryResult, Value};
use uuid::Uuid;

use super::column::Column;
use crate::error::Error;
use crate::json::write_value;

/// PostgreSQL's name for a `char(n)` of any length.
const PADDED: &str = "bpchar";

/// An operand that equals a stored value. Its `Debug` output omits the value.
#[derive(Clone, PartialEq, Eq, Hash)]
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub(crate) struct StoredForm {
    pub(super) value: Value,
    pub(super) conversion: Option<Conversion>,
}

/// How the database converts the value of a [`StoredForm`] before it compares it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Conversion {
    /// A cast to this type.
    Cast(Box<str>),
    /// From hexadecimal digits to text with this collation, on MySQL.
    Collation(Box<str>),
    /// From text to the column's type, on MySQL. The parameter gets parentheses, so that it does
    /// not share a cached statement with a model's value. MySQL 8.4 can miss a row if one parameter
    /// has first been a time, and is then text.
    Implicit,
}

impl From<Value> for StoredForm {
    fn from(value: Value) -> Self {
        Self {
            value,
            conversion: None,
        }
    }
}

impl StoredForm {
    fn cast(value: impl Into<Value>, type_name: impl Into<Box<str>>) -> Self {
        Self {
            value: value.into(),
            conversion: Some(Conversion::Cast(type_name.into())),
        }
    }

    /// Returns the expression to compare the column with.
    pub(crate) fn to_expr(&self) -> Expr {
        let value = Expr::val(self.value.clone());
        match &self.conversion {
            None => value,
            Some(Conversion::Implicit) => Expr::cust_with_expr("(?)", value),
            Some(Conversion::Cast(type_name)) => value.cast_as(type_name.to_string()),
            Some(Conversion::Collation(collation)) => {
                let charset = charset_of(collation);
                let sql = format!("CONVERT(UNHEX(?) USING {charset}) COLLATE {collation}");
                Expr::cust_with_expr(sql, value)
            }
        }
    }

    /// Returns the form of a `value` that is assigned to the same column, if it needs one.
    pub(super) fn for_other_value(self, value: &Value) -> Option<Self> {
        let is_padded = matches!(&self.conversion, Some(Conversion::Cast(to)) if **to == *PADDED);
        is_padded.then(|| Self::cast(value.clone(), PADDED))
    }

    /// Returns true if this form binds just `value`.
    pub(crate) fn is(&self, value: &Value) -> bool {
        self.conversion.is_none()
            && match (value, &self.value) {
                (Value::Uuid(Some(id)), Value::Bytes(Some(bytes))) => id.as_bytes() == &bytes[..],
                (value, stored) => value == stored,
            }
    }

    /// Returns the character set and the digits, if this is MySQL text that is not in UTF-8.
    pub(crate) fn encoded(&self) -> Option<(&str, &Value)> {
        match &self.conversion {
            Some(Conversion::Collation(collation)) => Some((charset_of(collation), &self.value)),
            _ => None,
        }
    }

    /// Returns the SQL from whose result [`read`](Self::read) gets the form of `column`, which is
    /// a quoted name. On MySQL, a `BIT` and most values of a `FLOAT` have no such form.
    pub(crate) fn select(column: &str, backend: DbBackend) -> String {
        match backend {
            // The modifier -1 names `char(n)` as `bpchar`. A cast to `character` would truncate.
            DbBackend::Postgres => {
                format!("format_type(pg_typeof({column}), -1) || chr(10) || CAST({column} AS text)")
            }
            // `CONCAT` returns the bytes of a string, and the text of any other type. Those types
            // have the coercibility of a number:
            // <https://dev.mysql.com/doc/refman/8.4/en/charset-collation-coercibility.html>.
            DbBackend::MySql => {
                let text = format!("CONCAT({column})");
                format!(
                    "CAST(CONCAT(CASE WHEN {column} <> {text} THEN 'rounded' \
                     WHEN COERCIBILITY({column}) < COERCIBILITY(0) THEN COLLATION({column}) \
                     WHEN {text} LIKE '____-__-__ %' \
                     AND UNIX_TIMESTAMP({column}) <> UNIX_TIMESTAMP({text}) THEN 'ambiguous' \
                     ELSE 'text' END, ' ', HEX({text})) AS CHAR)"
                )
            }
            _ => column.to_owned(),
        }
    }

    /// Decodes the result of [`select`](Self::select). Returns `None` for NULL, and if `row` has no
    /// column with the name `index`.
    pub(crate) fn read(
        row: &QueryResult,
        index: impl ColIdx,
        backend: DbBackend,
    ) -> Result<Option<Self>, DbErr> {
        if backend == DbBackend::Sqlite {
            return Ok(read_on_sqlite(row, index));
        }
        let Some(text) = row.try_get_by::<Option<String>, _>(index)? else {
            return Ok(None);
        };
        Ok(Some(match backend {
            DbBackend::MySql => Self::parse_mysql(&text)?,
            _ => Self::parse_postgres(&text),
        }))
    }

    /// Avoids the cast for the usual key types, because a generic plan repeats it for each row.
    fn parse_postgres(form: &str) -> Self {
        let (type_name, text) = form.split_once('\n').unwrap_or_default();
        let native = match type_name {
            "integer" => text.parse::<i32>().ok().map(Value::from),
            "bigint" => text.parse::<i64>().ok().map(Value::from),
            "uuid" => text.parse::<Uuid>().ok().map(Value::from),
            _ => None,
        };
        native.map_or_else(|| Self::cast(text, type_name), Self::from)
    }

    /// Parses the result of [`select`](Self::select) on MariaDB or MySQL.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if no operand equals the value.
    pub(crate) fn parse_mysql(form: &str) -> Result<Self, Error> {
        let (kind, digits) = form.split_once(' ').unwrap_or_default();
        let bytes = hex::decode(digits).map_err(|_| inexact_key())?;
        if kind == "binary" {
            return Ok(Value::from(bytes).into());
        }
        Ok(match (kind, String::from_utf8(bytes)) {
            ("ambiguous", _) => return Err(ambiguous_time()),
            ("text", Ok(text)) => Self::of_mysql_text(text),
            ("double", Ok(text)) => Value::Double(text.parse().ok()).into(),
            (_, Ok(text)) if kind.starts_with("utf8") => Value::from(text).into(),
            _ if kind.contains('_') => Self {
                value: digits.into(),
                conversion: Some(Conversion::Collation(kind.into())),
            },
            _ => return Err(inexact_key()),
        })
    }

    /// Converts the text of a number back, because the server would compare it as a float
    /// (<https://dev.mysql.com/doc/refman/8.4/en/type-conversion.html>).
    fn of_mysql_text(text: String) -> Self {
        let integer = text.parse::<i64>().map(Value::from);
        if let Ok(integer) = integer.or_else(|_| text.parse::<u64>().map(Value::from)) {
            return integer.into();
        }
        let digits = text.strip_prefix('-').unwrap_or(&text);
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let mut characters = whole.chars().chain(fraction.chars());
        if characters.all(|character| character.is_ascii_digit()) {
            let type_name = format!("DECIMAL(65, {})", fraction.len());
            return Self::cast(text, type_name);
        }
        Self {
            value: text.into(),
            conversion: Some(Conversion::Implicit),
        }
    }
}

/// A collation's name starts with that of its character set.
fn charset_of(collation: &str) -> &str {
    collation.split('_').next().unwrap_or(collation)
}

impl Column {
    /// Returns true unless the model's value or the driver's raw value is exact for any row.
    pub(crate) fn needs_selected_form(&self, backend: DbBackend) -> bool {
        let Some(kind) = self.kind.as_ref().filter(|_| !self.has_cast) else {
            return true;
        };
        match (backend, &kind.element) {
            _ if kind.is_integer() => false,
            (DbBackend::MySql, _) => true,
            (DbBackend::Postgres, ArrayType::Json | ArrayType::ChronoTime) => true,
            #[cfg(feature = "with-time")]
            (DbBackend::Postgres, ArrayType::TimeTime) => true,
            (DbBackend::Postgres, _) => {
                kind.is_list || matches!(kind.column, sea_orm::ColumnType::Decimal(_))
            }
            _ => false,
        }
    }

    /// Like [`StoredForm::select`], for this column under the quoted name `sql`.
    pub(crate) fn select_form(&self, sql: &str, backend: DbBackend) -> String {
        let kind = self.kind.as_ref().filter(|_| !self.has_cast);
        let Some(kind) = kind.filter(|_| backend == DbBackend::MySql) else {
            return StoredForm::select(sql, backend);
        };
        // The server prints only six digits of a `FLOAT`, and the bytes of a `BIT`.
        let (tag, number) = match kind.element {
            ArrayType::Float | ArrayType::Double => ("double", "* 1e0"),
            _ if kind.is_integer() || kind.element == ArrayType::Bool => ("text", "+ 0"),
            _ => return StoredForm::select(sql, backend),
        };
        format!("CAST(CONCAT('{tag} ', HEX(CONCAT({sql} {number}))) AS CHAR)")
    }

    /// Returns the name under which a query selects the result of [`Self::select_form`].
    pub(crate) fn form_alias(&self) -> String {
        format!("hare_stored_{}", self.index)
    }

    /// Returns the stored form of this column in `row`, or `None` if the model's value is to be
    /// bound. `decoded` returns that value.
    pub(super) fn stored_form(
        &self,
        row: &QueryResult,
        decoded: impl FnOnce() -> Value,
    ) -> Result<Option<StoredForm>, DbErr> {
        let Some(backend) = backend_of(row) else {
            return Ok(None);
        };
        if !self.needs_selected_form(backend) {
            return Ok(self.raw_form(row, backend, decoded));
        }
        if !self.is_key {
            return Ok(None);
        }
        let form = StoredForm::read(row, self.form_alias().as_str(), backend)?;
        Ok(form.filter(|form| {
            // The model's value needs no cast.
            let (DbBackend::Postgres, Value::String(Some(text))) = (backend, &form.value) else {
                return true;
            };
            match decoded() {
                Value::String(Some(decoded)) => decoded != *text,
                decoded => {
                    let mut json = String::new();
                    write_value(&mut json, &decoded).is_err() || json.trim_matches('"') != text
                }
            }
        }))
    }

    /// Returns the driver's raw value, if it differs from the model's.
    fn raw_form(
        &self,
        row: &QueryResult,
        backend: DbBackend,
        decoded: impl FnOnce() -> Value,
    ) -> Option<StoredForm> {
        let kind = self.kind.as_ref().filter(|kind| !kind.is_integer())?;
        let is_padded = backend == DbBackend::Postgres && is_padded(row, self.name);
        let form = match backend {
            _ if kind.holds::<String>() && !is_padded => return None,
            DbBackend::Sqlite => read_on_sqlite(row, self.name)?,
            DbBackend::Postgres if kind.element == ArrayType::String => {
                let text: String = row.try_get("", self.name).ok()?;
                match is_padded {
                    true => StoredForm::cast(text, PADDED),
                    false => Value::from(text).into(),
                }
            }
            _ => return None,
        };
        (!form.is(&decoded())).then_some(form)
    }
}

/// Returns the database that `row` came from, or `None` for a mock.
#[cfg_attr(
    not(any(
        feature = "sqlx-mysql",
        feature = "sqlx-postgres",
        feature = "sqlx-sqlite"
    )),
    expect(unused_variables, reason = "only a driver has rows")
)]
pub(super) fn backend_of(row: &QueryResult) -> Option<DbBackend> {
    let backends = [
        None,
        #[cfg(feature = "sqlx-mysql")]
        row.try_as_mysql_row().map(|_| DbBackend::MySql),
        #[cfg(feature = "sqlx-postgres")]
        row.try_as_pg_row().map(|_| DbBackend::Postgres),
        #[cfg(feature = "sqlx-sqlite")]
        row.try_as_sqlite_row().map(|_| DbBackend::Sqlite),
    ];
    backends.into_iter().flatten().next()
}

/// Returns true if `column` is a PostgreSQL `char(n)`.
#[cfg(feature = "sqlx-postgres")]
fn is_padded(row: &QueryResult, column: &str) -> bool {
    use sea_orm::sqlx::{Column, Row, TypeInfo};
    let column = (row.try_as_pg_row()).and_then(|row| row.try_column(column).ok());
    column.is_some_and(|column| column.type_info().name() == "CHAR")
}

#[cfg(not(feature = "sqlx-postgres"))]
fn is_padded(_: &QueryResult, _: &str) -> bool {
    false
}

/// Reads a value in its [storage class](https://www.sqlite.org/datatype3.html).
#[cfg(feature = "sqlx-sqlite")]
fn read_on_sqlite(row: &QueryResult, index: impl ColIdx) -> Option<StoredForm> {
    use sea_orm::sqlx::{Row, TypeInfo, ValueRef};
    let (row, index) = (row.try_as_sqlite_row()?, || index.as_sqlx_sqlite_index());
    let raw = row.try_get_raw(index()).ok().filter(|raw| !raw.is_null())?;
    let value = match raw.type_info().name() {
        "INTEGER" => Value::BigInt(row.try_get(index()).ok()),
        "REAL" => Value::Double(row.try_get(index()).ok()),
        "BLOB" => Value::Bytes(row.try_get(index()).ok()),
        _ => match String::from_utf8(row.try_get(index()).ok()?) {
            Ok(text) => text.into(),
            Err(invalid) => return Some(StoredForm::cast(invalid.into_bytes(), "TEXT")),
        },
    };
    Some(value.into())
}

#[cfg(not(feature = "sqlx-sqlite"))]
fn read_on_sqlite(_: &QueryResult, _: impl ColIdx) -> Option<StoredForm> {
    None
}

fn inexact_key() -> Error {
    Error::cannot(
        "identify a row by its key",
        "the server does not return the exact value of a `FLOAT`, a `BIT` or an invalid date here; \
         give the key another type or value",
    )
}

fn ambiguous_time() -> Error {
    Error::cannot(
        "identify a row by its `TIMESTAMP` key",
        "that time occurs twice in the session's time zone, because the clocks go back; connect \
         with the time zone `+00:00`, which is sqlx's default",
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::sea_query::{MysqlQueryBuilder, Query};

    use super::*;

    fn operand(kind: &str, bytes: &[u8]) -> Result<String, Error> {
        let form = StoredForm::parse_mysql(&format!("{kind} {}", hex::encode_upper(bytes)))?;
        let sql = (Query::select().expr(form.to_expr())).to_string(MysqlQueryBuilder);
        Ok(sql["SELECT ".len()..].to_owned())
    }

    #[test]
    fn a_form_on_mysql_has_the_type_of_its_column() {
        for (kind, bytes, expected) in [
            ("text", &b"-007"[..], "-7"),
            ("text", b"18446744073709551615", "18446744073709551615"),
            ("text", b"-1.50", "CAST('-1.50' AS DECIMAL(65, 2))"),
            ("text", b"2026-12-24 08:00:00", "('2026-12-24 08:00:00')"),
            ("binary", b"\xff", "x'FF'"),
            ("utf8mb4_bin", "é".as_bytes(), "'é'"),
            ("utf8mb3_bin", b"", "''"),
            (
                "cp932_bin",
                b"\x87\x90",
                "CONVERT(UNHEX('8790') USING cp932) COLLATE cp932_bin",
            ),
        ] {
            assert_eq!(operand(kind, bytes).unwrap(), expected);
        }
    }

    #[test]
    fn a_value_without_an_exact_form_is_refused() {
        for kind in ["rounded", "ambiguous"] {
            let error = operand(kind, b"1").unwrap_err();
            assert!(matches!(error, Error::Unsupported { .. }), "{kind}");
        }
    }
}
