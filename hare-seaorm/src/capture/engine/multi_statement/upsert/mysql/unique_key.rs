//! The unique keys of a MySQL table. An upsert uses them to predict conflicts among its own rows,
//! and to read its new rows back.

use std::collections::HashSet;

use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{Condition, DbBackend};

use crate::capture::data::AnyEntity;
use crate::capture::engine::zero_key::ZeroKey;
use crate::capture::sql::InsertParts;
use crate::connection::MysqlIndex;
use crate::error::Error;
use crate::sql::Fragment;

/// The primary key or a unique index of a table.
pub(super) struct UniqueKey {
    pub(super) name: String,
    pub(super) columns: Vec<KeyColumn>,
}

/// A column of a [`UniqueKey`].
pub(super) struct KeyColumn {
    pub(super) name: String,
    /// The number of leading characters that are indexed, or `None` for the whole value.
    prefix_length: Option<i64>,
    zero: ZeroKey,
}

impl UniqueKey {
    /// Returns the unique keys among `indexes`: the primary key first, and then the others by name.
    ///
    /// # Errors
    /// Fails if a unique key contains an expression.
    pub(super) fn all_of(
        entity: &AnyEntity,
        indexes: &[MysqlIndex],
        zero: ZeroKey,
    ) -> Result<Vec<Self>, Error> {
        let mut keys = Vec::new();
        for index in indexes.iter().filter(|index| index.is_unique) {
            let columns = index.parts.iter().map(|part| {
                let is_key = entity.key().any(|column| part.is_on(column.name));
                Some(KeyColumn {
                    name: part.column.clone()?,
                    prefix_length: part.prefix,
                    zero: if is_key { zero } else { ZeroKey::Stored },
                })
            });
            let Some(columns) = columns.collect::<Option<Vec<_>>>() else {
                return Err(Error::unsupported(
                    format!(
                        "an upsert of `{entity}`, whose table has a unique key on an expression,"
                    ),
                    "the inserted rows cannot be looked up by that key",
                ));
            };
            keys.push(Self {
                name: index.name.clone(),
                columns,
            });
        }
        keys.sort_by_key(|key| (!key.is_primary(), key.name.to_lowercase()));
        Ok(keys)
    }

    fn is_primary(&self) -> bool {
        self.name == "PRIMARY"
    }

    /// Returns the condition that finds an inserted `row` by this key, or `None` if a column of the
    /// key is omitted, NULL or generated in the row.
    pub(super) fn condition_for(
        &self,
        entity: &AnyEntity,
        parts: &InsertParts,
        row: &[Fragment],
    ) -> Option<Condition> {
        let mut condition = Condition::all();
        for key_column in &self.columns {
            let value = row.get(parts.position(&key_column.name)?)?;
            if key_column.zero.is_like_null(value) {
                return None;
            }
            let value = value.clone().into_expr(DbBackend::MySql);
            let column = Expr::col((entity.table.table.clone(), key_column.name.clone()));
            condition = condition.add(match key_column.prefix_length {
                None => column.eq(value),
                Some(length) => Expr::cust_with_exprs(
                    "LEFT(?, ?) = LEFT(?, ?)",
                    [column, Expr::val(length), value, Expr::val(length)],
                ),
            });
        }
        Some(condition)
    }

    /// Returns `true` if two of `rows` may conflict with each other on this key.
    ///
    /// Values are compared as text, ignoring case. This can miss a conflict, because the database
    /// may treat different texts as equal.
    pub(super) fn may_conflict_among(&self, parts: &InsertParts, rows: &[Vec<Fragment>]) -> bool {
        let positions = self
            .columns
            .iter()
            .map(|column| parts.position(&column.name));
        let Some(positions) = positions.collect::<Option<Vec<_>>>() else {
            return false;
        };
        let mut seen = HashSet::with_capacity(rows.len());
        let mut has_null_key = false;
        for row in rows {
            let values: Vec<_> = positions.iter().map(|&position| &row[position]).collect();
            let mut columns = self.columns.iter().zip(&values);
            if columns.any(|(column, value)| column.zero.is_like_null(value)) {
                has_null_key = true;
            } else if !seen.insert(format!("{values:?}").to_lowercase()) {
                return true;
            }
        }
        // `AUTO_INCREMENT` replaces a NULL primary key with a new value, which may equal one of the
        // explicit keys in `seen`.
        self.is_primary() && has_null_key && !seen.is_empty()
    }
}
