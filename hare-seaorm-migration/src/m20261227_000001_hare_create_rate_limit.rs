//! Creates the table `hare_rate_limit`, which holds the token bucket of each rate-limited receiver.

use sea_orm_migration::prelude::*;

use crate::ddl::TableDdl;
use crate::dialect::Dialect;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

const TABLE: &str = "hare_rate_limit";

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        // `empty_at_us` is a Unix time in microseconds. It is not a timestamp column, because
        // SQLite's date arithmetic has only millisecond precision.
        let table = Table::create()
            .col(dialect.key_column("receiver").not_null())
            .col(ColumnDef::new("empty_at_us").big_integer().not_null())
            .primary_key(Index::create().col("receiver"))
            .take();
        TableDdl::new(manager, None, TABLE)
            .create(table, Vec::new())
            .await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        TableDdl::new(manager, None, TABLE).drop().await
    }
}
