//! Indexes `hare_horizon` by time, so that a reader need not scan the topics of all tenants.

use sea_orm_migration::prelude::*;

use crate::horizon_table;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        horizon_table::create_index(manager).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        horizon_table::drop_index(manager).await
    }
}
