//! Locks rows of a table that has no entity, and reads the values that their children reference.
//!
//! The types of the columns are unknown, so each value is read as a [`StoredForm`].

use itertools::Itertools;
use sea_orm::sea_query::{Expr, Query, SelectStatement};
use sea_orm::{Condition, DbBackend, DbErr, QueryResult, Value};

use super::referenced_values::ReferencedValues;
use crate::capture::data::{StoredForm, TableName, table_ref, with_alias};
use crate::capture::engine::find::current::CurrentRead;
use crate::capture::engine::find::mysql::{
    for_each_locked_row, query_preferring_index, select_all_rows,
};
use crate::capture::engine::find::{LockFor, Report, Subqueries, shards};
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::sql::Clauses;
use crate::connection::Conn;
use crate::sql::Fragment;

/// The values of a row in the referenced columns. `None` stands for NULL.
pub(super) type UncapturedRow = Vec<Option<StoredForm>>;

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
        is_on_pool: bool,
    ) -> Result<Report, DbErr> {
        let backend = conn.backend();
        let mut select = self.select(clauses.alias.as_deref(), lock_for, backend);
        let (table, key) = (self.table.clone(), self.columns.clone());
        let mut report = Report::default();
        let subqueries = Subqueries::of_filter(conn, clauses, is_on_pool).await?;
        let mut add = |row| {
            report
                .read(conn, &row)
                .and_then(|()| self.add(&row, backend))
        };
        if subqueries == Subqueries::MayStartSnapshot {
            let read = CurrentRead {
                table: &table,
                clauses,
                order: Fragment::default(),
                key,
                columns: &[],
                select,
            };
            Box::pin(read.run(conn, &mut add)).await?;
        } else {
            Report::request(&mut select, clauses, true, backend);
            let condition = clauses.filter.to_condition(backend);
            for condition in shards::split(conn, &table, condition).await? {
                let query = backend.build(select.clone().cond_where(condition));
                for_each_locked_row(conn, query, &mut add).await?;
            }
        }
        report.subqueries = subqueries;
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
            select.exprs(forms_of(column, backend));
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
            row[index].as_ref().map(StoredForm::to_expr)
        };
        let tuple = |row| names.iter().map(|name| value(row, name)).collect();
        rows.iter().filter_map(tuple).collect()
    }
}

/// Returns the expressions from which [`decode`] reads the column `name`.
fn forms_of(name: &str, backend: DbBackend) -> impl Iterator<Item = Expr> {
    let column = Expr::col(name.to_owned());
    let quoted = Fragment::of_expr(column.clone(), backend);
    let form = Expr::cust(StoredForm::select(quoted.as_str(), backend));
    std::iter::once(form).chain((backend == DbBackend::MySql).then_some(column))
}

/// Decodes the column at `index` from its [forms](forms_of).
fn decode(
    row: &QueryResult,
    index: usize,
    backend: DbBackend,
) -> Result<Option<StoredForm>, DbErr> {
    if backend != DbBackend::MySql {
        return StoredForm::read(row, index, backend);
    }
    // Only the driver has the exact value of a `BIT` or a `FLOAT`.
    let raw = 2 * index + 1;
    let number = (row.try_get_by_index(raw).map(Value::BigInt))
        .or_else(|_| row.try_get_by_index(raw).map(Value::BigUnsigned))
        .or_else(|_| row.try_get_by_index(raw).map(Value::Double));
    match number {
        // sqlx reports a zero date as NULL.
        Ok(value) if value.is_some() => Ok(Some(value.into())),
        _ => StoredForm::read(row, 2 * index, backend),
    }
}
