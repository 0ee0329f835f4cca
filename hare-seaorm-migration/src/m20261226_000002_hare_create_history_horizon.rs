//! Creates the table `hare_horizon` as part of `history_migrations`. The table records how far the
//! events of each topic have been deleted.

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
        horizon_table::drop_unless_table_exists(manager, "hare_operation").await
    }
}
