//! Creates the table `hare_inbox` and its index.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_inbox";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let table = Table::create()
            .col(dialect.key_column("consumer").not_null())
            .col(dialect.key_column("event_id").not_null())
            .col(dialect.insert_time_column("processed_at"))
            .primary_key(Index::create().col("consumer").col("event_id"))
            .take();
        // This index serves the inbox's cleanup, which deletes a consumer's rows by age.
        let index = Index::create()
            .name("hare_inbox_processed")
            .col("consumer")
            .col("processed_at")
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
