//! Creates the table `hare_operation`, which records operator actions, including paused topics.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_operation";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let table = Table::create()
            .col(ColumnDef::new("id").uuid().not_null().primary_key())
            .col(dialect.key_column("outbox").not_null())
            .col(dialect.key_column("action").not_null())
            .col(dialect.key_column("topic"))
            .col(ColumnDef::new("operator").string_len(255))
            .col(ColumnDef::new("reason").text())
            .col(ColumnDef::new("events").big_integer())
            .col(dialect.insert_time_column("began_at"))
            .col(dialect.timestamp_column("holds_until"))
            .col(dialect.timestamp_column("ended_at"))
            .col(ColumnDef::new("ended_by").string_len(255))
            .take();
        // This index serves the frequent query for an outbox's active operations
        // (`ended_at IS NULL`).
        let index = Index::create()
            .name("hare_operation_ended")
            .col("outbox")
            .col("ended_at")
            .take();
        TableDdl::new(manager, None, TABLE)
            .create(table, vec![index])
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
