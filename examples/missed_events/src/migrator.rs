//! The library's tables, and the index that gap detection needs.
#![allow(
    elided_lifetimes_in_paths,
    reason = "the trait's signature elides the lifetime of `SchemaManager`"
)]

use hare_seaorm_migration::OutboxTable;
use sea_orm_migration::prelude::*;

pub(crate) struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = hare_seaorm_migration::recommended_migrations();
        migrations.push(Box::new(IndexPrevious));
        migrations
    }
}

#[derive(DeriveMigrationName)]
struct IndexPrevious;

#[async_trait::async_trait]
impl MigrationTrait for IndexPrevious {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("hare_outbox")
            .index_previous(manager)
            .await
    }
}
