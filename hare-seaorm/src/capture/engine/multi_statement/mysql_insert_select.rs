//! Finds the keys that an `INSERT ... SELECT` will write on MySQL, by running its SELECT first.
//!
//! The insert reads current rows. A SELECT can read the transaction's snapshot despite its locking
//! clauses, for example through a grouping view. A subquery of `SET` locks and reads current rows
//! instead, but returns only one value. It therefore computes a checksum, which the selected keys
//! must match. In a transaction of the application, such a SELECT must not run at all, because it
//! would start the snapshot. There, `SET` [collects](collect) the keys themselves.
//!
//! Tested in `tests/databases/same_rows/verification.rs`.

use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{DbBackend, DbErr};

use super::errors::{inserted_row_not_found, unsupported_statement};
use super::mysql_update::digest_of;
use super::row_json::row_json;
use crate::capture::data::{AnyEntity, Column, Key, key_from_json};
use crate::capture::engine::find::current::{KEY_ALIAS, collect};
use crate::capture::engine::find::mysql::query_locked_rows;
use crate::capture::engine::find::{DIGEST_ALIAS, RowOrKey, Subqueries};
use crate::capture::engine::scope::{Failure, Mismatch, Next};
use crate::capture::sql::{InsertParts, MAX_LIMIT, Sources, with_locking_subqueries};
use crate::connection::{Conn, attribution, backticked};
use crate::error::Error;
use crate::sql::Fragment;

/// The primary keys of the rows that an insert selects. The source rows are locked.
pub(super) struct SelectedKeys {
    /// The stored forms are those of the source.
    keys: Vec<Key>,
    /// False if the insert will select other keys.
    is_current: bool,
}

impl SelectedKeys {
    /// Runs `select`, which is the source of the insert `parts`.
    pub(super) async fn read(
        conn: Conn<'_>,
        entity: &AnyEntity,
        parts: &InsertParts,
        select: &Fragment,
        is_on_pool: bool,
    ) -> Result<Self, DbErr> {
        if entity.key().any(|key| parts.position(key.name).is_none()) {
            let what = format!("an insert of `{entity}` from a SELECT without the primary key");
            let reason = "this database does not return inserted rows, so they must be read back \
                          by key; include the primary key in the SELECT";
            return Err(Error::unsupported(what, reason).into());
        }
        let backend = conn.backend();
        let columns = parts.columns.iter().map(|name| backticked(name)).join(", ");
        let select = select.clone().parenthesized();
        let sources = Sources::of(std::iter::once(&select));
        let mut with = Fragment::text(format!("WITH `hare_rows` ({columns}) AS "))
            .followed_by(with_locking_subqueries(select, &[], backend));
        if is_on_pool || Subqueries::of(conn, sources).await? == Subqueries::ReadOnlyTables {
            return Self::select(conn, entity, with).await;
        }
        let json = row_json(entity, entity.key(), "hare_rows")
            .ok_or_else(|| unsupported_statement(entity, "an insert from a SELECT"))?;
        with.push(&format!(" SELECT {json} AS {KEY_ALIAS} FROM `hare_rows`"));
        let keys = collect(conn, &entity.table, with, "").await?;
        Ok(Self {
            keys: keys
                .iter()
                .map(|key| key_from_json(entity, key))
                .try_collect()?,
            is_current: true,
        })
    }

    /// Reads the keys with a SELECT. `with` is the `WITH` clause that defines `hare_rows`.
    async fn select(conn: Conn<'_>, entity: &AnyEntity, with: Fragment) -> Result<Self, DbErr> {
        let backend = DbBackend::MySql;
        let digest = digest_of(entity.key());

        let mut set = Fragment::text("SET @hare_checksum = (").followed_by(with.clone());
        set.push(&format!(" SELECT BIT_XOR({digest}) FROM `hare_rows`)"));
        attribution::keeping_facts(query_locked_rows(conn, set.into_statement(backend))).await?;

        let forms = entity.key_forms(backend, |column: &Column| Expr::col(column.name));
        let key = (entity.key().map(|column| backticked(column.name)))
            .chain(forms.map(|(sql, alias)| format!("{sql} AS {alias}")))
            .join(", ");
        let mut query = with;
        query.push(&format!(
            " SELECT {key}, {digest} AS {DIGEST_ALIAS}, \
             CAST(@hare_checksum AS SIGNED) AS hare_checksum FROM `hare_rows` LIMIT {MAX_LIMIT}"
        ));
        let rows = query_locked_rows(conn, query.into_statement(backend)).await?;
        // Without rows, the insert's count shows a difference.
        let mut difference: i64 = rows
            .first()
            .map_or(Ok(0), |row| row.try_get("", "hare_checksum"))?;
        for row in &rows {
            difference ^= row.try_get::<i64>("", DIGEST_ALIAS)?;
        }
        Ok(Self {
            keys: rows.iter().map(|row| entity.read_key(row)).try_collect()?,
            is_current: difference == 0,
        })
    }

    /// Returns the keys under which to find the new rows. Text is bound as it was decoded where
    /// possible, because the table can have another character set than the source.
    pub(super) fn to_look_up(&self) -> Vec<Key> {
        let to_look_up = |key: &Key| {
            let forms = (key.stored_forms().iter().zip(key.iter())).map(|(form, value)| {
                form.clone()
                    .filter(|form| form.encoded().is_none() && !form.is(value))
            });
            Key::from_iter(key.iter().cloned()).with_stored_forms(forms.collect())
        };
        self.keys.iter().map(to_look_up).collect()
    }

    /// Fails unless `rows`, which were found under those keys, are the rows of the insert.
    pub(super) fn verify(&self, entity: &AnyEntity, rows: &[RowOrKey]) -> Result<(), Failure> {
        let sources: HashSet<&Key> = self.keys.iter().collect();
        for found in rows.iter().map(RowOrKey::key) {
            // Decoded text can find another row, which has other bytes in the same character set.
            let is_other_row = |index| {
                let (charset, digits) = sources.get(&found)?.stored_form(index)?.encoded()?;
                let (own_charset, own_digits) = found.stored_form(index)?.encoded()?;
                Some(charset == own_charset && digits != own_digits)
            };
            if (0..found.len()).any(|index| is_other_row(index) == Some(true)) {
                return Err(inserted_row_not_found(entity).into());
            }
        }
        match self.is_current {
            true => Ok(()),
            false => Err(Mismatch::followed_by(Next::StartOver)),
        }
    }
}
