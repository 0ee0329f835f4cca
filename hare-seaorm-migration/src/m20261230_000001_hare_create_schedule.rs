//! Creates the table `hare_schedule`.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .create_schedule_table(manager)
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_schedule_table(manager)
            .await
    }

    /// Makes the migration atomic on SQLite as well as PostgreSQL.
    fn use_transaction(&self) -> Option<bool> {
        Some(true)
    }
}
