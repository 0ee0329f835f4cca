//! SeaORM's schema sync, next to the library's tables and a custom outbox.

use hare_seaorm::capture::check;
use hare_seaorm::outbox;
use hare_seaorm_migration::{OutboxTable, install};
use sea_orm::{
    ConnectionTrait, Database, DatabaseConnection, DbBackend, EntityName, EntityTrait, Set,
};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

use crate::databases::{on_mysql, on_postgres, on_sqlite};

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
    for prefix in ["service::*", "hare_seaorm::*"] {
        db.get_schema_registry(prefix).sync(db).await.unwrap();
    }
}

async fn sync_neither_creates_nor_alters_an_outbox(url: String) {
    let db = Database::connect(url).await.unwrap();
    sync(&db).await;
    for table in ["hare_outbox", "hare_history", "billing_outbox"] {
        let query = format!("SELECT 1 FROM {table}");
        assert!(db.execute_unprepared(&query).await.is_err(), "{table}");
    }

    install(&db).await.unwrap();
    OutboxTable::new(billing_outbox::Entity.table_name())
        .column(ColumnDef::new("tenant").integer().not_null())
        .conflict(["tenant", "idempotency_key"])
        .create(&SchemaManager::new(&db))
        .await
        .unwrap();
    sync(&db).await;
    // This fails if the sync has dropped the index.
    let drop_index = match db.get_database_backend() {
        DbBackend::MySql => "DROP INDEX billing_outbox_idempotency_key ON billing_outbox",
        _ => "DROP INDEX billing_outbox_idempotency_key",
    };
    db.execute_unprepared(drop_index).await.unwrap();

    check(&db).await.unwrap().into_result().unwrap();
    let loan = loan::ActiveModel {
        title: Set("Emma".to_owned()),
        ..Default::default()
    };
    loan.insert(&db).await.unwrap();
    assert_eq!(outbox::Entity::find().all(&db).await.unwrap().len(), 1);
}

#[tokio::test]
async fn sync_leaves_the_outboxes_alone_on_postgres() {
    on_postgres(sync_neither_creates_nor_alters_an_outbox).await;
}

#[tokio::test]
async fn sync_leaves_the_outboxes_alone_on_mysql() {
    on_mysql(sync_neither_creates_nor_alters_an_outbox).await;
}

#[tokio::test]
async fn sync_leaves_the_outboxes_alone_on_sqlite() {
    on_sqlite(sync_neither_creates_nor_alters_an_outbox).await;
}
