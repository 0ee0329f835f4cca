//! The autovacuum parameters of a queue's table on PostgreSQL.
//!
//! A delivered event stays in the indexes of pending events until a vacuum, and each claim reads
//! past the entries of its keys. `docs/reference/performance.md` has the measurements.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;

/// With so low a scale factor, `vacuum_index_cleanup = auto` would often
/// [skip the indexes](https://www.postgresql.org/docs/current/sql-vacuum.html), because few of the
/// table's pages have dead rows.
const SET: &str = "SET (autovacuum_vacuum_scale_factor = 0.02, vacuum_index_cleanup = on)";
const RESET: &str = "RESET (autovacuum_vacuum_scale_factor, vacuum_index_cleanup)";

/// Matches a table that has the parameters of [`SET`].
const HAS_OWN_PARAMETERS: &str =
    "t.reloptions @> '{autovacuum_vacuum_scale_factor=0.02,vacuum_index_cleanup=on}'";

/// Matches a table that an operator has tuned, or that accepts no storage parameters.
const MUST_STAY: &str = "t.relkind <> 'r' \
    OR current_setting('autovacuum_vacuum_scale_factor')::float8 < 0.02 \
    OR array_to_string(t.reloptions, ',') ~ 'autovacuum_vacuum_(scale_factor|threshold)|index_cleanup'";

impl OutboxTable {
    /// Makes PostgreSQL vacuum the table when 2 % of its rows are dead, instead of 20 %.
    ///
    /// Relays otherwise slow down between the vacuums of a table that retains millions of events.
    /// The method also works for `hare_delivery`, and does not block reads or writes.
    ///
    /// It does nothing on other databases, for a partitioned table, or if the server has a lower
    /// `autovacuum_vacuum_scale_factor`. It also leaves a table alone that has its own scale
    /// factor, `autovacuum_vacuum_threshold` or `vacuum_index_cleanup`.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "bloat")]
    pub async fn set_autovacuum(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let is_postgres = manager.get_database_backend() == DbBackend::Postgres;
        if is_postgres && !self.ddl(manager).matches_class(MUST_STAY).await? {
            self.alter_storage_parameter(manager, SET).await?;
        }
        Ok(())
    }

    /// Reverts [`set_autovacuum`](Self::set_autovacuum), unless the table has other values by now.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn reset_autovacuum(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let is_postgres = manager.get_database_backend() == DbBackend::Postgres;
        if is_postgres && self.ddl(manager).matches_class(HAS_OWN_PARAMETERS).await? {
            self.alter_storage_parameter(manager, RESET).await?;
        }
        Ok(())
    }
}
