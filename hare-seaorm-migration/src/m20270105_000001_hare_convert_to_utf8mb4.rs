//! Converts the text columns of the library's tables to `utf8mb4` on MariaDB and MySQL.

use sea_orm_migration::prelude::*;

use crate::utf8mb4;

/// The tables with columns that are created in the database's default character set.
pub(crate) const FREE_TEXT_TABLES: [&str; 5] = [
    "hare_outbox",
    "hare_history",
    "hare_delivery",
    "hare_operation",
    "hare_attempt",
];

/// The tables that need a conversion only if something else has created or altered them.
const OTHER_TABLES: [&str; 5] = [
    "hare_horizon",
    "hare_inbox",
    "hare_rate_limit",
    "hare_schedule",
    "hare_subscription",
];

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        for table in FREE_TEXT_TABLES.into_iter().chain(OTHER_TABLES) {
            utf8mb4::convert(manager, None, table).await?;
        }
        Ok(())
    }

    /// Keeps the character set, because the former one may be unable to hold the stored text.
    async fn down(&self, _: &SchemaManager) -> Result<(), DbErr> {
        Ok(())
    }
}
