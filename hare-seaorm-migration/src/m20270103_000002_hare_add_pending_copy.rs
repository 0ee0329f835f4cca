//! Adds the column for unfinished copies of scheduled events to `hare_subscription`.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .add_pending_copy(manager)
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_pending_copy(manager)
            .await
    }
}
