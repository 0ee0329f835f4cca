//! Adds `hare_operation.delivered_at`, which keeps the time of a delivery that a resend overwrites.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_operation";
const COLUMN: &str = "delivered_at";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let column = Dialect::detect(manager).await?.timestamp_column(COLUMN);
        let ddl = TableDdl::new(manager, None, TABLE);
        ddl.add_column(COLUMN, column).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        TableDdl::new(manager, None, TABLE)
            .drop_column(COLUMN)
            .await
    }
}
