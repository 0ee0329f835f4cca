//! A small shop with relations: the entities that the tests share.
//!
//! `customer` and `order` use `#[sea_orm::model]`. `line` uses the expanded format and has a
//! composite key. The others use the compact format. `widget` is one table with an entity for each
//! set of capture options.

use sea_orm::{ConnectionTrait, EntityTrait, Schema};
use sea_orm_migration::MigratorTrait;

use crate::{Backend, Migrator, TestDb};

pub mod customer;
pub mod hooked;
pub mod line;
pub mod order;
pub mod outbox;
pub mod plain;
pub mod widget;

/// A database with the library's tables and the shop's, for the test macros.
#[derive(Debug)]
pub struct Shop;

impl Shop {
    pub async fn make(backend: Backend) -> TestDb {
        TestDb::from_template(backend, "shop", |t| {
            Box::pin(async {
                Migrator::up(&t.db, None).await.unwrap();
                t.create_table(customer::Entity).await;
                t.create_table(order::Entity).await;
                t.create_table(line::Entity).await;
                t.create_table(widget::after::Entity).await;
                t.create_table(plain::Entity).await;
                t.create_table(hooked::Entity).await;
            })
        })
        .await
    }
}

impl TestDb {
    pub async fn create_table<E: EntityTrait>(&self, entity: E) {
        let backend = self.db.get_database_backend();
        let schema = Schema::new(backend);
        for create_type in schema.create_enum_from_entity(entity) {
            self.db
                .execute(&create_type)
                .await
                .expect("the enum type can be created");
        }
        self.db
            .execute(&schema.create_table_from_entity(entity))
            .await
            .expect("the table can be created");
    }
}
