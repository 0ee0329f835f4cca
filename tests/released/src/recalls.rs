//! The outbox that the application added with bb662d8.

use hare_seaorm_migration::OutboxTable;
use sea_orm_migration::prelude::*;

pub mod recalls_outbox {
    #[hare_seaorm::outbox_event(table_name = "recalls_outbox")]
    pub struct Model {}
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("recalls_outbox").create(manager).await
    }
}

/// The application's earlier migrations, and the one for this table.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = crate::renewals::Migrator::migrations();
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
