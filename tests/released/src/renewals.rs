//! The tables that the application added with ab0c7f3: a captured table and its outbox. It also
//! left the library's migrations to `install`.

use std::time::Duration;

use hare_seaorm_migration::OutboxTable;
use sea_orm::Schema;
use sea_orm_migration::prelude::*;

/// The unit of the debounce's times. A stored burst must still be open when a test reads it.
pub const DECADE: Duration = Duration::from_secs(3_650 * 24 * 60 * 60);

pub mod renewal {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "renewal")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::renewals_outbox::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub days: i32,
    }
}

pub mod renewals_outbox {
    #[hare_seaorm::outbox_event(table_name = "renewals_outbox")]
    pub struct Model {}
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let schema = Schema::new(manager.get_database_backend());
        manager
            .create_table(schema.create_table_from_entity(renewal::Entity))
            .await?;
        OutboxTable::new("renewals_outbox").create(manager).await
    }
}

/// The application's earlier migrations, and the one for these tables.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = crate::holds::Migrator::migrations();
        migrations.retain(|migration| !migration.name().contains("hare"));
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
