//! Locks rows of a table that has no entity, and reads the values that their children reference.
//!
//! The types of the columns are unknown, so each value is read in a form that compares equal to it
//! when it is bound.

use itertools::Itertools;
use sea_orm::sea_query::{Expr, ExprTrait, Func, Query, SelectStatement};
use sea_orm::{Condition, DbBackend, DbErr, QueryResult, Value};
use uuid::Uuid;

use super::referenced_values::ReferencedValues;
use crate::capture::data::table_name::{TableName, table_ref, with_alias};
use crate::capture::engine::find::mysql::{
    for_each_locked_row, query_preferring_index, select_all_rows,
};
use crate::capture::engine::find::{LockFor, Report, shards};
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::sql::Clauses;
use crate::connection::Conn;

/// A value of any column type, and the type that it has to be cast to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Operand(Value, Option<Box<str>>);

/// The values of a row in the referenced columns. `None` stands for NULL.
pub(super) type UncapturedRow = Vec<Option<Operand>>;

/// Locked rows of an uncaptured table.
pub(crate) struct UncapturedRows {
    table: TableName,
    /// The lists of columns that the foreign keys of the cascade reference.
    pub(crate) references: Vec<Vec<String>>,
    /// The columns of each of `rows`.
    columns: Vec<String>,
    pub(super) rows: Vec<UncapturedRow>,
}

impl UncapturedRows {
    /// Returns an empty list for rows of `table` that will undergo `change`.
    pub(crate) fn new(keys: &ForeignKeys, table: &TableName, change: &ParentChange) -> Self {
        let followed = keys.leading_to_events(table, change).into_iter();
        let references = followed
            .map(|(key, _)| key.referenced.clone())
            .unique()
            .collect_vec();
        Self {
            table: table.clone(),
            columns: references.iter().flatten().unique().cloned().collect(),
            references,
            rows: Vec::new(),
        }
    }

    /// Locks and adds the rows of the statement with `clauses`, and returns the read's report.
    pub(crate) async fn lock(
        &mut self,
        conn: Conn<'_>,
        clauses: &Clauses,
        lock_for: LockFor,
    ) -> Result<Report, DbErr> {
        let backend = conn.backend();
        let mut select = self.select(clauses.alias.as_deref(), lock_for, backend);
        Report::request(&mut select, clauses, true, backend);
        let mut report = Report::default();
        let condition = clauses.filter.to_condition(backend);
        for condition in shards::split(conn, &self.table, condition).await? {
            let query = backend.build(select.clone().cond_where(condition));
            let mut add = |row| {
                report
                    .read(conn, &row)
                    .and_then(|()| self.add(&row, backend))
            };
            for_each_locked_row(conn, query, &mut add).await?;
        }
        Ok(report)
    }

    /// Locks and adds the rows that match `condition`. MySQL uses `index` for that.
    pub(super) async fn lock_children(
        &mut self,
        conn: Conn<'_>,
        condition: Condition,
        index: Option<&str>,
        lock_for: LockFor,
    ) -> Result<(), DbErr> {
        let backend = conn.backend();
        for condition in shards::split(conn, &self.table, condition).await? {
            let mut select = self.select(None, lock_for, backend);
            select.cond_where(condition);
            let mut add = |row| self.add(&row, backend);
            if index.is_some() {
                let rows = query_preferring_index(conn, &select, index).await?;
                rows.into_iter().try_for_each(add)?;
            } else {
                conn.for_each_row(backend.build(&select), &mut add).await?;
            }
        }
        Ok(())
    }

    fn select(
        &self,
        alias: Option<&str>,
        lock_for: LockFor,
        backend: DbBackend,
    ) -> SelectStatement {
        let mut select = Query::select();
        select.from(with_alias(table_ref(&self.table), alias));
        for column in &self.columns {
            select.exprs(forms_of(Expr::col(column.clone()), backend));
        }
        select_all_rows(&mut select, backend);
        if let Some(lock) = lock_for.lock(backend) {
            select.lock(lock);
        }
        select
    }

    fn add(&mut self, row: &QueryResult, backend: DbBackend) -> Result<(), DbErr> {
        let values = (0..self.columns.len()).map(|index| decode(row, index, backend));
        self.rows.push(values.try_collect()?);
        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the values of each row in the columns `names`, unless one of them is NULL.
    pub(crate) fn tuples(&self, names: &[String]) -> Vec<Vec<Expr>> {
        self.tuples_of(&self.rows, names)
    }

    /// Returns the values that children reference in `rows`, which are some of these rows.
    pub(super) fn referenced_values(&self, rows: &[UncapturedRow]) -> ReferencedValues {
        let values_in = |names: &Vec<String>| (names.clone(), self.tuples_of(rows, names));
        self.references.iter().map(values_in).collect()
    }

    fn tuples_of(&self, rows: &[UncapturedRow], names: &[String]) -> Vec<Vec<Expr>> {
        let value = |row: &UncapturedRow, name: &String| {
            let index = self.columns.iter().position(|column| column == name)?;
            Some(match row[index].clone()? {
                Operand(value, Some(cast)) => Expr::val(value).cast_as(cast.into_string()),
                Operand(value, None) => Expr::val(value),
            })
        };
        let tuple = |row| names.iter().map(|name| value(row, name)).collect();
        rows.iter().filter_map(tuple).collect()
    }
}

/// Returns the expressions from which [`decode`] reads `column`.
fn forms_of(column: Expr, backend: DbBackend) -> Vec<Expr> {
    let call = |name: &'static str| Expr::from(Func::cust(name).arg(column.clone()));
    match backend {
        DbBackend::Postgres => {
            // The modifier -1 names `char(n)` as `bpchar`. A cast to `character` would truncate.
            let name = Func::cust("format_type").args([call("pg_typeof"), Expr::cust("-1")]);
            vec![column.cast_as("text"), name.into()]
        }
        DbBackend::MySql => vec![call("CHARSET"), column.clone().cast_as("CHAR"), column],
        _ => vec![call("typeof"), column],
    }
}

/// Decodes the column at `index` from its [forms](forms_of).
fn decode(row: &QueryResult, index: usize, backend: DbBackend) -> Result<Option<Operand>, DbErr> {
    let text = |position| row.try_get_by_index::<Option<String>>(position);
    let value = match backend {
        DbBackend::Postgres => {
            let typed = text(2 * index)?.zip(text(2 * index + 1)?);
            return Ok(typed.map(|(text, type_name)| postgres_operand(text, type_name)));
        }
        // Numbers and dates also have the character set `binary`.
        DbBackend::MySql if text(3 * index)?.is_some_and(|charset| charset == "binary") => {
            let raw = 3 * index + 2;
            let native = row
                .try_get_by_index(raw)
                .map(Value::BigInt)
                .or_else(|_| row.try_get_by_index(raw).map(Value::BigUnsigned))
                .or_else(|_| row.try_get_by_index(raw).map(Value::Bytes))
                .or_else(|_| row.try_get_by_index(raw).map(Value::Double));
            match native {
                Ok(value) => value,
                Err(_) => return Ok(text(3 * index + 1)?.map(mysql_operand)),
            }
        }
        DbBackend::MySql => Value::String(text(3 * index + 1)?),
        _ => match text(2 * index)?.as_deref() {
            Some("integer") => Value::BigInt(row.try_get_by_index(2 * index + 1)?),
            Some("real") => Value::Double(row.try_get_by_index(2 * index + 1)?),
            Some("blob") => Value::Bytes(row.try_get_by_index(2 * index + 1)?),
            _ => Value::String(text(2 * index + 1)?),
        },
    };
    Ok(value.is_some().then_some(Operand(value, None)))
}

/// Casts the text of a `DECIMAL` back, because the server may compare it as a float otherwise
/// (<https://dev.mysql.com/doc/refman/8.4/en/type-conversion.html>).
fn mysql_operand(text: String) -> Operand {
    let digits = text.strip_prefix('-').unwrap_or(&text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let is_number = whole
        .chars()
        .chain(fraction.chars())
        .all(|c| c.is_ascii_digit());
    let cast = is_number.then(|| format!("DECIMAL(65, {})", fraction.len()).into());
    Operand(text.into(), cast)
}

/// Avoids the cast for the usual key types, because a generic plan would repeat it for each row.
fn postgres_operand(text: String, type_name: String) -> Operand {
    let native = match type_name.as_str() {
        "integer" => text.parse::<i32>().ok().map(Value::from),
        "bigint" => text.parse::<i64>().ok().map(Value::from),
        "uuid" => text.parse::<Uuid>().ok().map(Value::from),
        _ => None,
    };
    match native {
        Some(value) => Operand(value, None),
        None => Operand(text.into(), Some(type_name.into())),
    }
}
