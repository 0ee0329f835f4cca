//! Creates the table `hare_outbox` and its indexes.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox").create_layout(manager).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox").drop(manager).await
    }

    /// Makes the migration atomic on SQLite as well as PostgreSQL. MySQL commits DDL implicitly, so
    /// there a single statement creates the table and its indexes.
    fn use_transaction(&self) -> Option<bool> {
        Some(true)
    }
}
