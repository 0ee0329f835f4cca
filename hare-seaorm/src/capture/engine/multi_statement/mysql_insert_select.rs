//! Finds the keys that an `INSERT ... SELECT` will write on MySQL, by running its SELECT first.
//!
//! The insert reads current rows. A SELECT can read the transaction's snapshot despite its locking
//! clauses, for example through a grouping view. A subquery of `SET` locks and reads current rows
//! instead, but returns only one value. It therefore computes a checksum, which the selected keys
//! must match.
//!
//! Tested in `tests/databases/same_rows/verification.rs`.

use itertools::Itertools;
use sea_orm::DbErr;

use super::mysql_update::digest_of;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::engine::find::DIGEST_ALIAS;
use crate::capture::engine::find::mysql::query_locked_rows;
use crate::capture::sql::{InsertParts, with_locking_subqueries};
use crate::connection::{Conn, attribution, backticked};
use crate::error::Error;
use crate::sql::Fragment;

/// The primary keys of the rows that an insert selects. The source rows are locked.
pub(super) struct SelectedKeys {
    pub(super) keys: Vec<Key>,
    /// False if the insert will select other keys.
    pub(super) is_current: bool,
}

impl SelectedKeys {
    /// Runs `select`, which is the source of the insert `parts`.
    pub(super) async fn read(
        conn: Conn<'_>,
        entity: &AnyEntity,
        parts: &InsertParts,
        select: &Fragment,
    ) -> Result<Self, DbErr> {
        if entity
            .key()
            .any(|column| parts.position(column.name).is_none())
        {
            return Err(Error::unsupported(
            format!(
                "an insert of `{}` from a SELECT without the primary key",
                entity.label
            ),
            "this database does not return inserted rows, so they must be read back by key; include the \
             primary key in the SELECT",
        )
        .into());
        }
        let backend = conn.backend();
        let columns = parts.columns.iter().map(|name| backticked(name)).join(", ");
        let with = Fragment::text(format!("WITH `hare_rows` ({columns}) AS ")).followed_by(
            with_locking_subqueries(select.clone().parenthesized(), &[], backend),
        );
        let digest = digest_of(entity.key());

        let mut set = Fragment::text("SET @hare_checksum = (").followed_by(with.clone());
        set.push(&format!(" SELECT BIT_XOR({digest}) FROM `hare_rows`)"));
        attribution::keeping_facts(query_locked_rows(conn, set.into_statement(backend))).await?;

        let key = entity
            .key()
            .map(|column| backticked(column.name))
            .join(", ");
        let mut query = with;
        query.push(&format!(
            " SELECT {key}, {digest} AS {DIGEST_ALIAS}, \
             CAST(@hare_checksum AS SIGNED) AS hare_checksum FROM `hare_rows`"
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
}
