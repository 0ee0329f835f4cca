mod order {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "order")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

mod billing_outbox {
    use std::sync::Arc;

    use hare_seaorm::{InProcessWakeup, OutboxWakeup};

    #[hare_seaorm::outbox_event(table_name = "billing_outbox", wakeup = wakeup)]
    pub struct Model {
        pub tenant_id: i32,
    }

    fn wakeup() -> Arc<dyn OutboxWakeup> {
        Arc::new(InProcessWakeup::new())
    }
}

mod create_billing_outbox {
    use hare_seaorm_migration::OutboxTable;
    use sea_orm_migration::prelude::*;

    #[derive(DeriveMigrationName)]
    pub struct Migration;

    #[async_trait::async_trait]
    impl MigrationTrait for Migration {
        async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
            let outbox = OutboxTable::new("billing_outbox")
                .column(ColumnDef::new("tenant_id").integer().not_null());
            outbox.create(manager).await?;
            outbox.set_fillfactor(manager).await // PostgreSQL: 50, for faster relay updates
        }

        async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
            manager
                .drop_table(Table::drop().table("billing_outbox").to_owned())
                .await
        }
    }
}

use std::time::Duration;

use hare_seaorm::capture::CapturedEntity;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox, testing};
use sea_orm::{ConnectionTrait, DatabaseConnection, IntoActiveModel, Schema, Set};
use sea_orm_migration::{MigrationTrait, SchemaManager};
use serde_json::json;

type BoxError = Box<dyn std::error::Error>;

async fn pay(db: &DatabaseConnection, order: order::Model) -> Result<(), BoxError> {
    let txn = hare_seaorm::begin(db).await?;
    let mut paid = order.into_active_model();
    paid.status = Set("paid".to_owned());
    let order = paid.update(&txn).await?;

    let mut message = OutboxMessage::new("shop.order.paid", &json!({"order": order.id}))?
        .idempotency_key(format!("order:{}:paid", order.id))
        .header("source", "checkout")?;
    if let Some(key) = order::Entity::ordering_key(&order)? {
        message = message.ordering_key(key); // ordered with the order's captured changes
    }
    outbox::enqueue(&txn, message).await?;
    txn.commit().await?;
    Ok(())
}

async fn remind(db: &DatabaseConnection) -> Result<(), BoxError> {
    let tomorrow = chrono::Utc::now() + Duration::from_secs(24 * 60 * 60);
    let reminder = OutboxMessage::new("mail.reminder", &json!({"to": "ada@example.com"}))?
        .not_before(tomorrow)
        .max_attempts(3);
    outbox::enqueue(db, reminder).await?;
    Ok(())
}

async fn bill(db: &DatabaseConnection) -> Result<(), BoxError> {
    let message = OutboxMessage::for_outbox::<billing_outbox::Entity>(
        "billing.invoice.sent",
        &json!({"invoice": 7}),
    )?
    .set(billing_outbox::Column::TenantId, 12);
    outbox::enqueue(db, message).await?;
    Ok(())
}

#[tokio::test]
async fn a_custom_event_shares_the_ordering_key_of_its_row() -> Result<(), BoxError> {
    let db = super::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(order::Entity))
        .await?;
    let order = order::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    }
    .insert(&db)
    .await?;
    pay(&db, order).await?;
    remind(&db).await?;
    let events = testing::written(&db).await;
    assert_eq!(
        events.topics(),
        [
            "shop.order.inserted",
            "shop.order.updated",
            "shop.order.paid",
            "mail.reminder"
        ]
    );
    assert_eq!(events[2].ordering_key, events[1].ordering_key);
    Ok(())
}

#[tokio::test]
async fn a_custom_outbox_has_its_own_relay() -> Result<(), BoxError> {
    let db = super::database().await;
    create_billing_outbox::Migration
        .up(&SchemaManager::new(&db))
        .await?;
    bill(&db).await?;
    let delivery = MemoryDelivery::<billing_outbox::Model>::default();
    let relay = OutboxRelay::for_outbox::<billing_outbox::Entity>(db.clone(), delivery.clone());
    relay.poll_once().await?;
    assert_eq!(delivery.events()[0].tenant_id, 12);
    Ok(())
}
