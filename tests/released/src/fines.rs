//! The tables that the application added with e72e732: a table with capture triggers, and its
//! outbox.

use hare_seaorm_migration::OutboxTable;
use sea_orm::Schema;
use sea_orm_migration::prelude::*;

/// When the scheduled event is due.
pub const REMINDER_DUE_AT: &str = "2100-01-01T00:00:00Z";

pub mod fine {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "fine")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::fines_outbox::Entity,
        triggers
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub cents: i32,
    }
}

pub mod fines_outbox {
    #[hare_seaorm::outbox_event(table_name = "fines_outbox")]
    pub struct Model {}
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let schema = Schema::new(manager.get_database_backend());
        manager
            .create_table(schema.create_table_from_entity(fine::Entity))
            .await?;
        OutboxTable::new("fines_outbox").create(manager).await
    }
}

/// The earlier migrations, followed by the one for these tables.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = crate::shipping::Migrator::migrations();
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
