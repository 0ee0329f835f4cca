//! Closes `hare_inbox` to PostgreSQL's public roles. It is separate from the next migration, which
//! must still be pending when a service with only an inbox adds the other tables.

use sea_orm_migration::prelude::*;

use crate::privileges::KEEP_INSERT;

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        KEEP_INSERT.restrict(manager, None, "hare_inbox").await
    }

    /// Grants nothing, because the former privileges are unknown.
    async fn down(&self, _: &SchemaManager) -> Result<(), DbErr> {
        Ok(())
    }
}
