//! SeaORM's schema sync, next to the library's tables and a custom outbox.
#![deny(warnings)]

use hare_seaorm::capture::check;
use hare_seaorm_frameworks::{database, on_postgres, take_events};
use hare_seaorm_migration::OutboxTable;
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, EntityName, Set};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

pub mod loan {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub title: String,
    }
}

pub mod billing_outbox {
    #[hare_seaorm::outbox_event(table_name = "billing_outbox", conflict(tenant, idempotency_key))]
    pub struct Model {
        pub tenant: i32,
    }
}

/// Syncs the entities of this program and of the library.
async fn sync(db: &DatabaseConnection) {
    for prefix in ["schema_sync::*", "hare_seaorm::*"] {
        db.get_schema_registry(prefix).sync(db).await.unwrap();
    }
}

#[tokio::test]
async fn sync_creates_no_outbox() {
    let db = Database::connect("sqlite::memory:").await.unwrap();
    sync(&db).await;
    let manager = SchemaManager::new(&db);
    assert!(manager.has_table("loan").await.unwrap());
    for table in ["hare_outbox", "hare_history", "billing_outbox"] {
        assert!(!manager.has_table(table).await.unwrap(), "{table}");
    }
}

async fn sync_keeps_the_outboxes(db: DatabaseConnection) {
    OutboxTable::new(billing_outbox::Entity.table_name())
        .column(ColumnDef::new("tenant").integer().not_null())
        .conflict(["tenant", "idempotency_key"])
        .create(&SchemaManager::new(&db))
        .await
        .unwrap();
    sync(&db).await;
    // This fails if the sync has dropped the index.
    db.execute_unprepared("DROP INDEX billing_outbox_idempotency_key")
        .await
        .unwrap();
    check(&db).await.unwrap().into_result().unwrap();
    let loan = loan::ActiveModel {
        title: Set("Emma".to_owned()),
        ..Default::default()
    };
    loan.insert(&db).await.unwrap();
    assert_eq!(take_events(&db).await.len(), 1);
}

#[tokio::test]
async fn sync_keeps_the_outboxes_on_sqlite() {
    let (db, _detector) = database().await;
    sync_keeps_the_outboxes(db).await;
}

#[tokio::test]
async fn sync_keeps_the_outboxes_on_postgres() {
    on_postgres(sync_keeps_the_outboxes).await;
}
