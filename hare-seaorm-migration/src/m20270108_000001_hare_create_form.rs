//! Creates the table `hare_form`, which lets each form of the dashboard act only once.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;
use crate::privileges::KEEP_INSERT;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_form";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let table = Table::create()
            .col(ColumnDef::new("id").uuid().not_null().primary_key())
            .col(dialect.timestamp_column("submitted_at").not_null())
            .col(ColumnDef::new("claim").uuid())
            .col(dialect.text_column("result"))
            .col(dialect.text_column("error"))
            .take();
        TableDdl::new(manager, None, TABLE)
            .create(table, Vec::new())
            .await?;
        KEEP_INSERT.restrict(manager, None, TABLE).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        TableDdl::new(manager, None, TABLE).drop().await
    }
}
