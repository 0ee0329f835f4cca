//! Creates the tables `hare_subscription` and `hare_delivery`.

use sea_orm_migration::prelude::*;

use crate::dialect::Dialect;
use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let deliveries = OutboxTable::new("hare_delivery");
        deliveries.create_deliveries(manager, &dialect).await?;
        // Free space lets a claim update a row without writing index entries.
        deliveries.set_fillfactor(manager).await?;
        OutboxTable::new("hare_subscription")
            .create_subscriptions(manager, &dialect)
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
