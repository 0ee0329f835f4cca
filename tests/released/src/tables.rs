//! The application's captured tables, its custom outbox and its migrations.

use hare_seaorm_migration::OutboxTable;
use sea_orm::Schema;
use sea_orm_migration::prelude::*;

pub mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

#[cfg(not(feature = "before-31edf3e"))]
pub mod reader {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "reader")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
    }
}

#[cfg(not(feature = "before-31edf3e"))]
pub fn contract() -> hare_seaorm::contract::Contract {
    hare_seaorm::contract::Contract::new("library", "1.0.0")
        .entity::<loan::Entity>()
        .entity::<reader::Entity>()
        .snapshots()
}

pub mod billing_outbox {
    #[hare_seaorm::outbox_event(table_name = "billing_outbox", conflict(tenant, idempotency_key))]
    pub struct Model {
        pub tenant: String,
        pub answer: Option<String>,
    }
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let schema = Schema::new(manager.get_database_backend());
        manager
            .create_table(schema.create_table_from_entity(loan::Entity))
            .await?;
        OutboxTable::new("billing_outbox")
            .column(ColumnDef::new("tenant").string_len(40).not_null())
            .column(ColumnDef::new("answer").text())
            .conflict(["tenant", "idempotency_key"])
            .create(manager)
            .await
    }
}

pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = hare_seaorm_migration::migrations();
        migrations.extend(hare_seaorm_migration::inbox_migrations());
        migrations.push(Box::new(CreateTables));
        #[cfg(not(feature = "before-31edf3e"))]
        {
            migrations.extend(hare_seaorm_migration::previous_event_migrations());
            migrations.extend(hare_seaorm_migration::history_migrations());
        }
        migrations
    }
}
