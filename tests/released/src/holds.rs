//! The tables that the application added with 6ae9f33: two captured tables with a history, and
//! their outbox. It also moved to `all_migrations`.

use hare_seaorm::CustomEvent;
use hare_seaorm_migration::OutboxTable;
use sea_orm::Schema;
use sea_orm_migration::prelude::*;

pub mod hold {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "hold")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::holds_outbox::Entity,
        history
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }
}

pub mod patron {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "patron")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::holds_outbox::Entity,
        history
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
        /// Nullable, so that only its erasure keeps an undo from restoring a deleted row.
        pub email: Option<String>,
    }
}

pub mod holds_outbox {
    #[hare_seaorm::outbox_event(table_name = "holds_outbox")]
    pub struct Model {}
}

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Reminder {
    pub text: String,
}

impl CustomEvent for Reminder {
    const TOPIC: &'static str = "reminder";
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let schema = Schema::new(manager.get_database_backend());
        manager
            .create_table(schema.create_table_from_entity(hold::Entity))
            .await?;
        manager
            .create_table(schema.create_table_from_entity(patron::Entity))
            .await?;
        OutboxTable::new("holds_outbox").create(manager).await
    }
}

/// All of the library's migrations, the application's earlier ones, and the one for these tables.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = hare_seaorm_migration::all_migrations();
        let earlier = crate::fines::Migrator::migrations().into_iter();
        migrations.extend(earlier.filter(|migration| !migration.name().contains("hare")));
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
