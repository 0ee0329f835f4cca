//! Drops the lane index of `hare_history` on PostgreSQL and SQLite.
//!
//! Only relays need it, and none delivers from this table. Its rows are never published, so the
//! index covers all of them, as `hare_history_previous` does. MySQL has only the lane index, and
//! reads histories through it.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use crate::ddl::TableDdl;
use crate::outbox_table::OutboxTable;

const TABLE: &str = "hare_history";

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        if manager.get_database_backend() == DbBackend::MySql {
            return Ok(());
        }
        OutboxTable::new(TABLE).drop_index(manager, "lane").await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        if manager.get_database_backend() == DbBackend::MySql {
            return Ok(());
        }
        let index = OutboxTable::new(TABLE).partial_lane_index();
        TableDdl::new(manager, None, TABLE)
            .create_index(index)
            .await
    }

    /// Outside a transaction, PostgreSQL can drop the index with `CONCURRENTLY`, which does not
    /// block reads or writes.
    fn use_transaction(&self) -> Option<bool> {
        Some(false)
    }
}
