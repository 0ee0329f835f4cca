//! The table `hare_horizon`, which records how far the events of each topic have been deleted.
//!
//! Two migrations create it, one for `hare_operation` and one for `hare_history`, and a database
//! may have recorded either or both. Whichever is reverted last drops the table.

use sea_orm_migration::prelude::*;

use crate::ddl::{Goal, TableDdl};
use crate::dialect::Dialect;

const TABLE: &str = "hare_horizon";
const INDEX: &str = "hare_horizon_time";

/// Creates the table if it is missing.
pub(crate) async fn create(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    let dialect = Dialect::detect(manager).await?;
    let table = Table::create()
        .col(dialect.key_column("outbox").not_null())
        .col(dialect.key_column("topic").not_null())
        .col(dialect.timestamp_column("deleted_until").not_null())
        .primary_key(Index::create().col("outbox").col("topic"))
        .take();
    TableDdl::new(manager, None, TABLE)
        .create(table, Vec::new())
        .await
}

/// Creates the index on the time if it is missing.
pub(crate) async fn create_index(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    let mut index = Index::create();
    index.name(INDEX).col("outbox").col("deleted_until");
    let ddl = TableDdl::new(manager, None, TABLE);
    ddl.create_index(index).await
}

/// Drops the index of [`create_index`].
pub(crate) async fn drop_index(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    let ddl = TableDdl::new(manager, None, TABLE);
    ddl.drop_index(INDEX, false).await
}

/// Drops `hare_horizon` unless `other_table` exists, whose migration then still needs it.
pub(crate) async fn drop_unless_table_exists(
    manager: &SchemaManager<'_>,
    other_table: &str,
) -> Result<(), DbErr> {
    let other = TableDdl::new(manager, None, other_table);
    if other.is_reached(Goal::NoTable).await? {
        TableDdl::new(manager, None, TABLE).drop().await?;
    }
    Ok(())
}
