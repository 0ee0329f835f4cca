//! Keeps the name under which a database may have built the optional index `hare_outbox_previous`.
//!
//! SeaORM rejects a database that has recorded a name which the `Migrator` does not list. The
//! migration neither builds nor drops the index on the way up, and drops it on the way down.

use sea_orm_migration::prelude::*;

use crate::outbox_table::OutboxTable;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, _: &SchemaManager) -> Result<(), DbErr> {
        Ok(())
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .drop_previous_index(manager)
            .await
    }
}
