//! Creates the tables `hare_subscription` and `hare_delivery`.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .create_subscription_layout(manager)
            .await?;
        // Free space lets a claim update a row without writing index entries.
        OutboxTable::new("hare_delivery")
            .set_fillfactor(manager)
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_subscription_tables(manager)
            .await
    }

    /// Makes the migration atomic on SQLite as well as PostgreSQL.
    fn use_transaction(&self) -> Option<bool> {
        Some(true)
    }
}
