//! Creates the table `hare_attempt`, which records each failed delivery attempt and its error.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_attempt";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let table = Table::create()
            .col(ColumnDef::new("id").uuid().not_null().primary_key())
            .col(ColumnDef::new("event_id").uuid().not_null())
            .col(ColumnDef::new("attempt").integer().not_null())
            .col(dialect.timestamp_column("failed_at").not_null())
            .col(ColumnDef::new("relay").string_len(255).not_null())
            .col(ColumnDef::new("error").text().not_null())
            .take();
        // One index to look up an event's attempts, and one to find old attempts.
        let indexes = ["event_id", "failed_at"].map(|column| {
            let name = format!("hare_attempt_{column}");
            Index::create().name(name).col(column).take()
        });
        TableDdl::new(manager, None, TABLE)
            .create(table, indexes.into())
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        TableDdl::new(manager, None, TABLE).drop().await
    }

    /// Makes the migration atomic on SQLite as well as PostgreSQL. MySQL commits DDL implicitly, so
    /// there a single statement creates the table and its indexes.
    fn use_transaction(&self) -> Option<bool> {
        Some(true)
    }
}
