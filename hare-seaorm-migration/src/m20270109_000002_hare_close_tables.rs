//! Revokes the remaining privileges of PostgreSQL's public roles on the library's tables and on the
//! custom outboxes on the `search_path`.

use sea_orm_migration::prelude::*;

use crate::privileges::KEEP_NOTHING;

const TABLES: &str = "(t.relname IN ('hare_attempt', 'hare_form', 'hare_horizon', \
    'hare_migration', 'hare_operation', 'hare_rate_limit', 'hare_schedule', 'hare_subscription') \
    OR s.has_events) \
    AND t.relkind IN ('r', 'p') AND NOT t.relispartition AND pg_catalog.pg_table_is_visible(t.oid)";

#[derive(DeriveMigrationName)]
pub(crate) struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        KEEP_NOTHING.restrict_all(manager, TABLES).await
    }

    /// Grants nothing, because the former privileges are unknown.
    async fn down(&self, _: &SchemaManager) -> Result<(), DbErr> {
        Ok(())
    }
}
