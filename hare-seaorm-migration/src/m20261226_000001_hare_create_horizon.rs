//! Creates the table `hare_horizon`, which records how far each topic's events have been deleted.

use sea_orm_migration::prelude::*;

use crate::horizon_table;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        horizon_table::create(manager).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        horizon_table::drop_unless_table_exists(manager, "hare_history").await
    }
}
