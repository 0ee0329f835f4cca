use hare_seaorm_migration::OutboxTable;
use sea_orm::{ConnectionTrait, Schema};
use sea_orm_migration::prelude::*;

use crate::{invoice, loan};

pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = hare_seaorm_migration::recommended_migrations();
        migrations.push(Box::new(CreateTables));
        migrations
    }
}

#[derive(DeriveMigrationName)]
struct CreateTables;

fn billing_outbox() -> OutboxTable {
    OutboxTable::new("billing_outbox").column(ColumnDef::new("tenant_id").integer())
}

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let db = manager.get_connection();
        let schema = Schema::new(db.get_database_backend());
        db.execute(&schema.create_table_from_entity(loan::Entity))
            .await?;
        db.execute(&schema.create_table_from_entity(invoice::Entity))
            .await?;
        billing_outbox().create(manager).await
    }

    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        billing_outbox().drop(manager).await?;
        manager
            .drop_table(Table::drop().table(invoice::Entity).take())
            .await?;
        manager
            .drop_table(Table::drop().table(loan::Entity).take())
            .await
    }
}
