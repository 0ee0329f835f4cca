//! The tables that the application added with e9e1b68: a captured table, its outbox, and the
//! library's tables for subscriptions and rate limits.

use std::time::Duration;

use hare_seaorm_migration::OutboxTable;
use sea_orm::Schema;
use sea_orm_migration::prelude::*;

/// The subscription `sms` may send one event per period.
pub const SMS_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);

pub mod parcel {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "parcel")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::shipping_outbox::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }
}

pub mod shipping_outbox {
    #[hare_seaorm::outbox_event(table_name = "shipping_outbox")]
    pub struct Model {}
}

#[derive(DeriveMigrationName)]
struct CreateTables;

#[async_trait::async_trait]
impl MigrationTrait for CreateTables {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let schema = Schema::new(manager.get_database_backend());
        manager
            .create_table(schema.create_table_from_entity(parcel::Entity))
            .await?;
        OutboxTable::new("shipping_outbox").create(manager).await
    }
}

/// The earlier migrations, followed by those for these tables.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = crate::tables::Migrator::migrations();
        migrations.extend(hare_seaorm_migration::rate_limit_migrations());
        migrations.extend(hare_seaorm_migration::subscription_migrations());
        migrations.push(Box::new(CreateTables));
        migrations
    }
}
