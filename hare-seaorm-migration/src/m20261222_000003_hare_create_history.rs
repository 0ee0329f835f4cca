//! Creates the audit log table, `hare_history`.
//!
//! It is an outbox table that no relay delivers from, with an index to look up a row's events by
//! their ordering key.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let table = OutboxTable::new("hare_history");
        table.create_layout(manager).await?;
        match manager.get_database_backend() {
            // History looks up a row's events by `ordering_key`. On MySQL, the table already has
            // a full index on that column, named `hare_history_lane`.
            DbBackend::MySql => Ok(()),
            // Elsewhere, that index is partial (`WHERE published_at IS NULL`), so a query without
            // this condition cannot use it. `index_previous` adds a full index that starts with
            // `ordering_key`.
            _ => table.index_previous(manager).await,
        }
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_history").drop(manager).await
    }

    /// Makes the migration atomic on SQLite as well as PostgreSQL. MySQL commits DDL implicitly, so
    /// there a single statement creates the table and its indexes.
    fn use_transaction(&self) -> Option<bool> {
        Some(true)
    }
}
