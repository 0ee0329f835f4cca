//! Makes PostgreSQL vacuum `hare_delivery` more often.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

const TABLE: &str = "hare_delivery";

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new(TABLE).set_autovacuum(manager).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new(TABLE).reset_autovacuum(manager).await
    }
}
