//! The DDL of `hare_schedule`, which maps each schedule key to its latest event.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use crate::dialect::Dialect;

const TABLE: &str = "hare_schedule";

impl OutboxTable {
    /// Creates `hare_schedule` in this outbox's schema, if it is missing.
    ///
    /// All outboxes of a schema share this table. Use this method for an outbox that has a
    /// [`schema`](Self::schema), and [`schedule_migrations`](crate::schedule_migrations) otherwise.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn create_schedule_table(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let index = |suffix, columns: &[&str]| Self::new(TABLE).index(suffix, columns);
        // The last two columns are null only inside the transaction that locks a new key.
        let mut table = Table::create()
            .col(dialect.key_column("outbox").not_null())
            .col(dialect.key_column("schedule_key").not_null())
            .col(ColumnDef::new("sequence").big_integer())
            .col(ColumnDef::new("event_id").uuid())
            .take();
        if dialect.backend == DbBackend::Sqlite {
            // The counter in `sqlite_sequence` shows a cleanup whether the table is in use.
            table.col(
                ColumnDef::new("id")
                    .integer()
                    .auto_increment()
                    .primary_key(),
            );
            // A connection that had loaded the table before a separate index would not find it.
            table.index(index("key", &["outbox", "schedule_key"]).unique());
        } else {
            table.primary_key(Index::create().col("outbox").col("schedule_key"));
        }
        let indexes = vec![index("event", &["outbox", "sequence"])];
        self.sibling(manager, TABLE).create(table, indexes).await
    }

    /// Drops the table of [`create_schedule_table`](Self::create_schedule_table). The scheduled
    /// events are still delivered, but can no longer be cancelled.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_schedule_table(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.sibling(manager, TABLE).drop().await
    }
}
