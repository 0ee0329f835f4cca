//! Drops the topic index of `hare_outbox`, which is not needed to write or deliver events.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_topic_index(manager)
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox").index_topic(manager).await
    }

    /// Outside a transaction, PostgreSQL can drop the index with `CONCURRENTLY`, which does not
    /// block reads or writes.
    fn use_transaction(&self) -> Option<bool> {
        Some(false)
    }
}
