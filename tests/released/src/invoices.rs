//! The outbox of `resends.rs`.

use hare_seaorm_migration::OutboxTable;
use sea_orm_migration::prelude::*;

pub mod invoices_outbox {
    #[hare_seaorm::outbox_event(table_name = "invoices_outbox")]
    pub struct Model {
        pub tenant: String,
    }
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        OutboxTable::new("invoices_outbox")
            .column(ColumnDef::new("tenant").string_len(40).not_null())
            .create(manager)
            .await
    }
}

/// The application's earlier migrations, and the one for this table.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = crate::recalls::Migrator::migrations();
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
