//! Determines whether MySQL stores a primary key of 0 or generates a key instead.
//!
//! An `AUTO_INCREMENT` column treats 0 like NULL, unless `sql_mode` has
//! [`NO_AUTO_VALUE_ON_ZERO`](https://dev.mysql.com/doc/refman/8.4/en/sql-mode.html#sqlmode_no_auto_value_on_zero).
//! The table can still contain an older row with key 0.
//!
//! Invariant: that row is never mistaken for a new one. An insert without a 0 in its keys runs no
//! extra statement. Tested in `tests/databases/zero_keys.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, Value};

use crate::capture::data::{AnyEntity, Column, Key};
use crate::capture::sql::InsertParts;
use crate::connection::Conn;
use crate::error::Error;
use crate::sql::{Fragment, as_integer};

/// What the server does with a key of 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ZeroKey {
    Generated,
    Stored,
}

impl ZeroKey {
    /// Returns the treatment of 0 in an insert.
    ///
    /// The server is queried only if the insert mixes 0 with other keys. Otherwise this trusts the
    /// entity. If the entity is wrong, the insert fails, because it has no generated key or in
    /// [`reject_replaced_zero`].
    pub(super) async fn of(
        conn: Conn<'_>,
        entity: &AnyEntity,
        parts: &InsertParts,
    ) -> Result<Self, DbErr> {
        let Some(column) = entity.key().next().filter(|_| entity.generates_keys) else {
            return Ok(Self::Stored);
        };
        let rows = parts.rows.as_deref().unwrap_or_default();
        let zeros = parts.position(column.name).map_or(0, |position| {
            let keys = rows.iter().filter_map(|row| row[position].as_value());
            keys.filter(|key| is_zero(key)).count()
        });
        let is_mixed = 0 < zeros && zeros < rows.len();
        if is_mixed && !replaces_zero(conn, entity, column).await? {
            return Ok(Self::Stored);
        }
        Ok(Self::Generated)
    }

    /// Returns true if the server treats `value` as NULL.
    pub(super) fn is_like_null(self, value: &Fragment) -> bool {
        value.is_null() || (self == Self::Generated && value.as_value().is_some_and(is_zero))
    }
}

/// Fails if the server has replaced a 0 in one of `keys`, by which new rows are read back.
pub(crate) async fn reject_replaced_zero(
    conn: Conn<'_>,
    entity: &AnyEntity,
    keys: &[Key],
) -> Result<(), DbErr> {
    let columns: Vec<&Column> = entity.key().collect();
    for (index, column) in columns.into_iter().enumerate() {
        if keys.iter().any(|key| is_zero(&key[index]))
            && replaces_zero(conn, entity, column).await?
        {
            return Err(Error::unsupported(
                format!(
                    "an insert of `{entity}` with 0 in the AUTO_INCREMENT column `{}`",
                    column.name
                ),
                "the database replaces 0 with a generated key, so the row cannot be read back; \
                 set another key, or add NO_AUTO_VALUE_ON_ZERO to `sql_mode` to store 0",
            )
            .into());
        }
    }
    Ok(())
}

/// Returns true if this session replaces a 0 in the key column `column` with a generated value.
async fn replaces_zero(conn: Conn<'_>, entity: &AnyEntity, column: &Column) -> Result<bool, DbErr> {
    let table = &entity.table;
    let is_auto_increment = conn
        .is_auto_increment(table.schema.as_deref(), &table.table, column.name)
        .await?;
    if !is_auto_increment.unwrap_or(entity.generates_keys) {
        return Ok(false);
    }
    let sql = "SELECT 1 FROM DUAL WHERE FIND_IN_SET('NO_AUTO_VALUE_ON_ZERO', @@sql_mode)";
    let stores_zero = conn.query_one_raw(Statement::from_string(DbBackend::MySql, sql));
    Ok(stores_zero.await?.is_none())
}

fn is_zero(value: &Value) -> bool {
    as_integer(value) == Some(Some(0))
}
