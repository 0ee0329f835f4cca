//! Keyset paging through a table in the order of its primary key.
//!
//! Paging requires `key > value` to agree with `ORDER BY key`. For some column types, a comparison
//! with a bound string uses a different order. MySQL sorts
//! [`ENUM`](https://dev.mysql.com/doc/refman/8.4/en/enum.html#enum-sorting) and `SET` by ordinal
//! and compares them as text. PostgreSQL compares `citext` and `char(n)` with a `text` parameter as
//! `text`. The entity does not show these types, so they are read from the catalog.
//!
//! A pager starts in field order. If the [index order](super::index_order) differs, each such page
//! scans the table, so callers switch with [`Pager::in_index_order`].
//!
//! Invariant: the rows after a cursor are exactly those that sort after it. Tested in
//! `tests/capture/bulk/paging.rs`.

use std::collections::{HashMap, HashSet};

use sea_orm::sea_query::{Expr, ExprTrait, Func, Order, Query, SelectStatement};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, Value};

use super::index_order::differing_index_order;
use super::keys::{keys_per_chunk, scalar_or_tuple};
use crate::capture::data::{AnyEntity, Column, Key, ValueKind, select_rows};
use crate::connection::{CatalogScope, Conn};
use crate::store::sql::table;

/// Pages through the keys of an entity's table.
pub(crate) struct Pager<'c> {
    conn: Conn<'c>,
    entity: &'c AnyEntity,
    /// The primary key columns in field order, each with the comparison that it needs.
    columns: Vec<(&'c Column, Comparison)>,
    /// The sort order, as indexes into `columns`.
    order: Vec<usize>,
    /// Pages omit the rows up to this position in field order.
    skipped: Option<Cursor>,
}

impl<'c> Pager<'c> {
    /// Creates a pager. On PostgreSQL and MySQL, reads the types of the key columns from the
    /// catalog, unless they are all integers.
    pub(crate) async fn new(conn: Conn<'c>, entity: &'c AnyEntity) -> Result<Self, DbErr> {
        let is_integer = |column: &Column| column.kind.as_ref().is_some_and(ValueKind::is_integer);
        let has_integer_key = entity.key().all(is_integer);
        let comparisons = match conn.backend() {
            DbBackend::Postgres if !has_integer_key => postgres_comparisons(conn, entity).await?,
            DbBackend::MySql if !has_integer_key => mysql_comparisons(conn, entity).await?,
            _ => HashMap::new(),
        };
        let columns = entity.key().map(|column| {
            let comparison = comparisons.get(&column.name.to_lowercase());
            (column, comparison.cloned().unwrap_or(Comparison::Plain))
        });
        Ok(Self {
            conn,
            entity,
            columns: columns.collect(),
            order: (0..entity.key().len()).collect(),
            skipped: None,
        })
    }

    /// Returns a pager that sorts in index order, or `None` if that is the field order. Reads the
    /// catalog if the key has several columns.
    pub(crate) async fn in_index_order(&self) -> Result<Option<Self>, DbErr> {
        let order = differing_index_order(self.conn, self.entity).await?;
        Ok(order.map(|order| Self {
            columns: self.columns.clone(),
            order,
            skipped: None,
            ..*self
        }))
    }

    /// Omits the rows up to `cursor` in field order from every page.
    pub(crate) fn skip_to(&mut self, cursor: Option<Cursor>) {
        self.skipped = cursor;
    }

    /// Returns the positions of the key's fields, in the order in which this pager sorts by them.
    pub(crate) fn order(&self) -> &[usize] {
        &self.order
    }

    /// Returns the cursor for a key that was not read from its row.
    ///
    /// The cursor is normally the key itself. On SQLite, a value such as a timestamp must have the
    /// format in which its row stores it. On MySQL, an `ENUM` or `SET` value must be replaced with
    /// its ordinal. The format or ordinal is read from an existing row, so the result is `None` if
    /// no row has the value.
    pub(crate) async fn locate(&self, key: &Key) -> Result<Option<Cursor>, DbErr> {
        if self.conn.backend() == DbBackend::Sqlite && key.may_differ_on_sqlite() {
            let found = self.scan_for(HashSet::from([key])).await?;
            return Ok(found.iter().next().map(|key| self.cursor_at(key)));
        }
        let mut cursor = self.cursor_at(key);
        for (index, column) in self.ordinal_columns() {
            let select = Query::select()
                .expr(ordinal(column))
                .from(self.entity.table_ref.clone())
                .and_where(column.equals(key[index].clone()))
                .limit(1)
                .take();
            let Some(row) = self.conn.query_one(&select).await? else {
                return Ok(None);
            };
            cursor.0[index] = row.try_get_by_index::<u64>(0)?.into();
        }
        Ok(Some(cursor))
    }

    /// Returns the keys of the first `limit` rows that match `condition` and sort after `after`.
    /// Starts at the beginning of the table if `after` is `None`. Takes no locks.
    pub(crate) async fn page(
        &self,
        condition: &Condition,
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Page, DbErr> {
        let select = self.select(condition, after, limit);
        self.decode(&self.conn.query_all(&select).await?)
    }

    /// Builds the query of [`page`](Self::page).
    pub(crate) fn select(
        &self,
        condition: &Condition,
        after: Option<&Cursor>,
        limit: usize,
    ) -> SelectStatement {
        let mut select = select_rows(self.entity, self.conn.backend(), false);
        for (index, column) in self.ordinal_columns() {
            select.expr_as(ordinal(column), ordinal_alias(index));
        }
        let after = after.map(|cursor| self.sorts_after(self.order.iter().copied(), cursor));
        select.cond_where(Condition::all().add(condition.clone()).add_option(after));
        if let Some(skipped) = &self.skipped {
            // `COALESCE` hides the comparison from the planner. It could otherwise choose an index
            // on the first field, and sort the remaining rows for every page.
            let remaining = Expr::from(self.sorts_after(0..self.columns.len(), skipped));
            let hidden = Func::cust("COALESCE").args([remaining, Expr::cust("1 = 0")]);
            select.and_where(hidden.into());
        }
        for &index in &self.order {
            select.order_by_expr(self.columns[index].0.expr(), Order::Asc);
        }
        select.limit(limit as u64);
        select
    }

    /// Decodes the result of [`select`](Self::select).
    pub(crate) fn decode(&self, rows: &[QueryResult]) -> Result<Page, DbErr> {
        let keys = rows
            .iter()
            .map(|row| self.entity.read_key(row))
            .collect::<Result<Vec<_>, _>>()?;
        let end = rows
            .last()
            .zip(keys.last())
            .map(|(row, key)| self.cursor_of(row, key))
            .transpose()?;
        Ok(Page { keys, end })
    }

    /// Scans the table for the keys in `missing`, and returns the keys that it finds, in the format
    /// in which their rows store them. If a key is stored in two formats, returns the format that
    /// sorts first.
    pub(super) async fn scan_for(&self, mut missing: HashSet<&Key>) -> Result<HashSet<Key>, DbErr> {
        let mut stored = HashSet::new();
        let (all, size, mut after) = (Condition::all(), keys_per_chunk(self.entity), None);
        while !missing.is_empty() {
            let page = self.page(&all, after.as_ref(), size).await?;
            stored.extend(page.keys.into_iter().filter(|key| missing.remove(key)));
            after = page.end;
            if after.is_none() {
                break;
            }
        }
        Ok(stored)
    }

    /// Returns a condition that matches the rows that sort after `cursor` by the fields in `order`.
    fn sorts_after(&self, order: impl Iterator<Item = usize>, cursor: &Cursor) -> Condition {
        let parts = order.map(|index| (&self.columns[index], &cursor.0[index]));
        if self.conn.backend() != DbBackend::MySql {
            let (columns, values) = parts
                .map(|((column, comparison), value)| operands(column, comparison, value))
                .unzip();
            return Condition::all().add(scalar_or_tuple(columns).gt(scalar_or_tuple(values)));
        }
        // MariaDB scans the whole table for `(a, b) > (x, y)`, so expand the comparison to
        // `a > x OR (a = x AND b > y)`.
        let mut any = Condition::any();
        let mut prefix = Condition::all();
        for ((column, comparison), value) in parts {
            let (equal, greater) = compare_on_mysql(column, comparison, value);
            any = any.add(prefix.clone().add(greater));
            prefix = prefix.add(equal);
        }
        any
    }

    /// Returns the position of a key that was read from its row.
    ///
    /// On MySQL, the caller must replace the values of `ENUM` and `SET` columns with ordinals.
    fn cursor_at(&self, key: &Key) -> Cursor {
        let columns = self.entity.key().enumerate();
        Cursor(Vec::from_iter(
            columns.map(|(index, column)| key.operand(index, column)),
        ))
    }

    /// Returns true if [`locate`](Self::locate) finds the position of `key`, which was read from a
    /// row, by its decoded values alone. A later backfill has no more than those to resume from.
    pub(crate) async fn can_locate(&self, key: &Key) -> Result<bool, DbErr> {
        let backend = self.conn.backend();
        let is_exact = |index| {
            key.stored_form(index)
                .is_none_or(|form| form.is(&key[index]))
        };
        let scans = backend == DbBackend::Sqlite && key.may_differ_on_sqlite();
        if scans || (0..key.len()).all(is_exact) {
            return Ok(true);
        }
        let mut select = select_rows(self.entity, backend, false);
        for ((column, comparison), value) in self.columns.iter().zip(key.iter()) {
            let (column, value) = operands(column, comparison, &column.value_expr(value.clone()));
            select.and_where(column.eq(value));
        }
        match self.conn.query_one(&select).await? {
            Some(row) => Ok(self.entity.read_key(&row)?.is_stored_like(key)),
            None => Ok(false),
        }
    }

    /// Returns the position of a row that [`page`](Self::page) has selected.
    fn cursor_of(&self, row: &QueryResult, key: &Key) -> Result<Cursor, DbErr> {
        let mut cursor = self.cursor_at(key);
        for (index, _) in self.ordinal_columns() {
            cursor.0[index] = row.try_get::<u64>("", &ordinal_alias(index))?.into();
        }
        Ok(cursor)
    }

    /// Returns the `ENUM` and `SET` columns, each with its index in the primary key.
    fn ordinal_columns(&self) -> Vec<(usize, &'c Column)> {
        self.columns
            .iter()
            .enumerate()
            .filter(|(_, (_, comparison))| {
                matches!(comparison, Comparison::Enum(_) | Comparison::Set)
            })
            .map(|(index, (column, _))| (index, *column))
            .collect()
    }
}

/// The position of a row: the values that the key columns are compared with, in field order.
#[derive(Debug, Clone)]
pub(crate) struct Cursor(Vec<Expr>);

/// A page of keys, in the pager's order.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) keys: Vec<Key>,
    /// The position of the last key; `None` if there are no keys.
    pub(crate) end: Option<Cursor>,
}

/// How a key column is compared, so that the comparison agrees with its sort order.
#[derive(Debug, Clone)]
enum Comparison {
    /// The column is compared directly with the bound value.
    Plain,
    /// PostgreSQL: the value is cast to this type.
    Cast(String),
    /// PostgreSQL: this type's operators are not on the `search_path`, so `>` would compare as
    /// `text`. Both sides are wrapped in arrays, which [compare by the sort order of their element
    /// type](https://www.postgresql.org/docs/current/functions-array.html).
    InArray(String),
    /// MySQL: by ordinal. The `ENUM` has at most this many members.
    Enum(u64),
    /// MySQL: by bit mask.
    Set,
}

/// Returns the left and right operands of a comparison, other than with an ordinal.
fn operands(column: &Column, comparison: &Comparison, value: &Expr) -> (Expr, Expr) {
    let value = value.clone();
    match comparison {
        Comparison::Cast(column_type) => (column.expr(), value.cast_as(column_type.clone())),
        Comparison::InArray(column_type) => {
            let array = |element: Expr| {
                let arguments = [Expr::cust("NULL"), element.cast_as(column_type.clone())];
                Expr::from(Func::cust("array_append").args(arguments))
            };
            (array(column.expr()), array(value))
        }
        _ => (column.expr(), value),
    }
}

/// Returns two conditions for MySQL: that `column` equals `value`, and that it sorts after `value`.
fn compare_on_mysql(column: &Column, comparison: &Comparison, value: &Expr) -> (Expr, Expr) {
    let compare = |left: Expr| (left.clone().eq(value.clone()), left.gt(value.clone()));
    match (comparison, value) {
        (Comparison::Enum(members), Expr::Value(value @ Value::BigUnsigned(Some(current)))) => {
            // List all later ordinals. MySQL can use an index for `IN` on an `ENUM`, but not for
            // `>`.
            let later = (current + 1..=*members).map(|ordinal| Expr::Constant(ordinal.into()));
            (
                column.expr().eq(Expr::Constant(value.clone())),
                column.expr().is_in(later),
            )
        }
        (Comparison::Set, _) => compare(ordinal(column)),
        _ => compare(column.expr()),
    }
}

/// Returns the number by which MySQL sorts an `ENUM` or `SET` column.
fn ordinal(column: &Column) -> Expr {
    column.expr().cast_as("UNSIGNED")
}

fn ordinal_alias(index: usize) -> String {
    format!("hare_ordinal_{index}")
}

/// Reads the comparison of each string column whose type is not `text` or `varchar`, keyed by
/// lower-case column name.
async fn postgres_comparisons(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<HashMap<String, Comparison>, DbErr> {
    // The type names are used in casts. `format_type` gets the modifier -1 so that it names
    // `char(n)` as `bpchar`; a cast to `character` would mean `char(1)`. A domain is resolved to
    // its base type, because a cast to the domain would run its constraints.
    let sql = "WITH RECURSIVE types (name, type) AS (\
               SELECT a.attname::text, a.atttypid FROM pg_catalog.pg_attribute a WHERE a.attrelid = to_regclass($1) \
               UNION ALL SELECT c.name, t.typbasetype FROM types c \
               JOIN pg_catalog.pg_type t ON t.oid = c.type AND t.typtype = 'd') \
               SELECT c.name, pg_catalog.format_type(t.oid, -1), pg_catalog.pg_type_is_visible(t.oid) \
               FROM types c JOIN pg_catalog.pg_type t ON t.oid = c.type \
               WHERE t.typtype <> 'd' AND t.typcategory = 'S' AND t.typname NOT IN ('text', 'varchar')";
    let table = table::quoted(DbBackend::Postgres, entity.table_ref.clone());
    let statement = Statement::from_sql_and_values(DbBackend::Postgres, sql, [table.into()]);
    let mut comparisons = HashMap::new();
    let rows = conn.catalog_rows::<(String, String, bool)>(statement, CatalogScope::OneTable);
    for (name, column_type, is_visible) in rows.await? {
        let comparison = if is_visible {
            Comparison::Cast(column_type)
        } else {
            Comparison::InArray(column_type)
        };
        comparisons.insert(name.to_lowercase(), comparison);
    }
    Ok(comparisons)
}

/// Reads the comparison of each `ENUM` and `SET` column, keyed by lower-case column name.
async fn mysql_comparisons(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<HashMap<String, Comparison>, DbErr> {
    let table = &entity.table;
    let schema = if table.schema.is_some() {
        "?"
    } else {
        "DATABASE()"
    };
    let sql = format!(
        "SELECT CAST(COLUMN_NAME AS CHAR), CAST(COLUMN_TYPE AS CHAR) FROM information_schema.COLUMNS \
         WHERE TABLE_SCHEMA = {schema} AND TABLE_NAME = ?"
    );
    let names = table.schema.iter().chain([&table.table]).cloned();
    let statement = Statement::from_sql_and_values(DbBackend::MySql, sql, names.map(Value::from));
    let mut comparisons = HashMap::new();
    let rows = conn.catalog_rows::<(String, String)>(statement, CatalogScope::OneTable);
    for (name, column_type) in rows.await? {
        if column_type.starts_with("enum(") {
            // The type looks like `enum('a','b')`. A member that contains `','` makes the count too
            // high. That is harmless, because the count is only used as an upper bound on the
            // ordinals.
            let members = column_type.split("','").count() as u64;
            comparisons.insert(name.to_lowercase(), Comparison::Enum(members));
        } else if column_type.starts_with("set(") {
            comparisons.insert(name.to_lowercase(), Comparison::Set);
        }
    }
    Ok(comparisons)
}
