//! Adds the column for the retries of repeating reminders to `hare_schedule`.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .add_earlier_causes(manager)
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_earlier_causes(manager)
            .await
    }
}
