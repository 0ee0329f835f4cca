//! Keeps events from replacing `LAST_INSERT_ID()` in a plain transaction on MariaDB or MySQL, whose
//! statements the library cannot [check](super::session).
//!
//! The id is read before events are inserted, and [restored] afterwards. A captured write reads it
//! together with its rows, and `enqueue` restores it while it reads its event back. Either takes
//! one round trip.
//!
//! Invariant: this needs no user variable, and no query with several statements, because proxies
//! reject both. Tested in `tests/databases/round_trips.rs` and `same_results/last_result.rs`.
//!
//! [restored]: https://dev.mysql.com/doc/refman/8.4/en/information-functions.html#function_last-insert-id

use sea_orm::sea_query::{Expr, SelectStatement};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::conn::{Conn, KnownLastId};
use super::session::LastResultUse;
use crate::sql::starts_with_keyword;

const LAST_ID: &str = "CAST(LAST_INSERT_ID() AS UNSIGNED)";
const ALIAS: &str = "hare_last_id";

/// The result of [`Conn::save_last_id`].
pub(crate) enum SavedId {
    /// The connection needs no restoring.
    Unneeded,
    Id(u64),
    /// A mock's transaction has returned these rows, which its test has prepared for the next
    /// query. Only a result reveals such a transaction.
    MockRows(Vec<QueryResult>),
}

impl SavedId {
    pub(crate) fn id(&self) -> Option<u64> {
        match self {
            Self::Id(id) => Some(*id),
            Self::Unneeded | Self::MockRows(_) => None,
        }
    }

    /// Makes `select` restore the id, if it returns a row.
    pub(crate) fn restore_in(&self, select: &mut SelectStatement) {
        if let Self::Id(id) = self {
            select.expr_as(Expr::cust_with_values("LAST_INSERT_ID(?)", [*id]), ALIAS);
        }
    }
}

impl<'a> Conn<'a> {
    /// Lets the reads of one write store the last id in `known`. The write must have exclusive use
    /// of the transaction.
    pub(crate) fn tracking_last_id(mut self, known: &'a KnownLastId) -> Self {
        self.forget_last_id();
        self.known_last_id = self.is_plain_on_mysql().then_some(known);
        self
    }

    /// Makes `select` return the last id for [`record_last_id`](Self::record_last_id), if needed.
    pub(crate) fn request_last_id(&self, select: &mut SelectStatement) {
        if self.known_last_id.is_some() {
            select.expr_as(Expr::cust(LAST_ID), ALIAS);
        }
    }

    /// Records the last id if `row` has it. No statement may have followed its query.
    pub(crate) fn record_last_id(&self, row: &QueryResult) {
        if let Some(known) = self.known_last_id {
            *known.0.lock() = row.try_get("", ALIAS).ok();
        }
    }

    pub(super) fn forget_last_id(&self) {
        if let Some(known) = self.known_last_id {
            *known.0.lock() = None;
        }
    }

    /// Forgets the id unless `sql`, which is about to run, cannot set it. A trigger or a stored
    /// function restores the id when it ends.
    pub(super) fn forget_last_id_unless_kept_by(&self, sql: &str) {
        let is_kept = || {
            (starts_with_keyword(sql, "delete") || starts_with_keyword(sql, "update"))
                && !LastResultUse::of(sql, DbBackend::MySql).sets_id
        };
        if self.known_last_id.is_some() && !is_kept() {
            self.forget_last_id();
        }
    }

    /// Returns the id to restore after statements that replace it.
    pub(crate) async fn save_last_id(&self) -> Result<SavedId, DbErr> {
        if !self.is_plain_on_mysql() {
            return Ok(SavedId::Unneeded);
        }
        if let Some(id) = self.known_last_id.and_then(|known| *known.0.lock()) {
            return Ok(SavedId::Id(id));
        }
        let sql = format!("SELECT {LAST_ID} AS {ALIAS}");
        let query = Statement::from_string(DbBackend::MySql, sql);
        let rows = self.query_all_raw(query).await?;
        match rows.first() {
            Some(row) if row.column_names() == [ALIAS] => row.try_get("", ALIAS).map(SavedId::Id),
            _ => Ok(SavedId::MockRows(rows)),
        }
    }

    /// Makes `id`, if any, the last id of a plain transaction.
    pub(crate) async fn set_last_id(&self, id: Option<u64>) -> Result<(), DbErr> {
        if let Some(id) = id.filter(|_| self.is_plain_on_mysql()) {
            let sql = format!("SELECT LAST_INSERT_ID({id})");
            self.execute_unprepared(&sql).await?;
            if let Some(known) = self.known_last_id {
                *known.0.lock() = Some(id);
            }
        }
        Ok(())
    }
}
