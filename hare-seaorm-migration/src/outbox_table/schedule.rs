//! The DDL of `hare_schedule`, which maps each schedule key to its events.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use crate::dialect::Dialect;

pub(super) const SCHEDULE: &str = "hare_schedule";

/// The columns of [`OutboxTable::extend_schedule_table`].
const EXTENSION: [&str; 3] = ["late_events", "cause_id", "due_by"];

const EARLIER_CAUSES: &str = "earlier_causes";

impl OutboxTable {
    /// Creates `hare_schedule` in this outbox's schema, if it is missing.
    ///
    /// All outboxes of a schema share this table. [`upgrade`](Self::upgrade) includes this step,
    /// and those that complete the table.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn create_schedule_table(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let index = |suffix, columns: &[&str]| Self::new(SCHEDULE).index(suffix, columns);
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
        self.sibling(manager, SCHEDULE).create(table, indexes).await
    }

    /// Adds three nullable columns to the table of
    /// [`create_schedule_table`](Self::create_schedule_table), if they are missing.
    ///
    /// They record the events that were cancelled or replaced too late, and the maximum wait of a
    /// debounce. [`upgrade`](Self::upgrade) includes this step.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn extend_schedule_table(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let ddl = self.sibling(manager, SCHEDULE);
        let [late_events, cause_id, due_by] = EXTENSION;
        let columns = [
            dialect.text_column(late_events),
            ColumnDef::new(cause_id).uuid().take(),
            dialect.timestamp_column(due_by),
        ];
        for (name, column) in EXTENSION.into_iter().zip(columns) {
            ddl.add_column(name, column).await?;
        }
        Ok(())
    }

    /// Drops the columns of [`extend_schedule_table`](Self::extend_schedule_table).
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn revert_schedule_extension(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        let ddl = self.sibling(manager, SCHEDULE);
        for name in EXTENSION.into_iter().rev() {
            ddl.drop_column(name).await?;
        }
        Ok(())
    }

    /// Adds the nullable column `earlier_causes` to `hare_schedule`, if it is missing.
    ///
    /// It records the undelivered reminders whose successors have run, so that their retries do not
    /// count as superseded. [`upgrade`](Self::upgrade) includes this step.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn add_earlier_causes(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let column = Dialect::detect(manager).await?.text_column(EARLIER_CAUSES);
        self.sibling(manager, SCHEDULE)
            .add_column(EARLIER_CAUSES, column)
            .await
    }

    /// Drops the column of [`add_earlier_causes`](Self::add_earlier_causes).
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_earlier_causes(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.sibling(manager, SCHEDULE)
            .drop_column(EARLIER_CAUSES)
            .await
    }

    /// Drops the table of [`create_schedule_table`](Self::create_schedule_table). The scheduled
    /// events are still delivered, but can no longer be cancelled.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_schedule_table(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.sibling(manager, SCHEDULE).drop().await
    }
}
