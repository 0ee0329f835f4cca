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
        #[hare(tenant)]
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
            outbox.create(manager).await
        }

        async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
            manager
                .drop_table(Table::drop().table("billing_outbox").to_owned())
                .await
        }
    }
}

use hare_seaorm::capture::CapturedEntity;
use hare_seaorm::{
    CustomEvent, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox, testing,
};
use sea_orm::{ConnectionTrait, DatabaseConnection, IntoActiveModel, Schema, Set};
use sea_orm_migration::{MigrationTrait, SchemaManager};
use serde::{Deserialize, Serialize};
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

#[derive(Serialize, Deserialize)]
struct Receipt {
    order_id: i32,
}

impl CustomEvent for Receipt {
    const TOPIC: &'static str = "mail.receipt";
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
    let events = testing::written(&db).await;
    assert_eq!(
        events.topics(),
        [
            "shop.order.inserted",
            "shop.order.updated",
            "shop.order.paid"
        ]
    );
    assert_eq!(events[2].ordering_key, events[1].ordering_key);
    Ok(())
}

#[tokio::test]
async fn a_type_states_the_topic_of_its_events() -> Result<(), BoxError> {
    let db = super::database().await;
    testing::written(&db).await.assert_none(Receipt::TOPIC);

    let message = Receipt { order_id: 7 }.to_message()?.max_attempts(3);
    outbox::enqueue(&db, message).await?;

    let receipt = testing::written(&db).await.assert_one_of::<Receipt>();
    assert_eq!(receipt.order_id, 7);

    let mail = Subscription::new("mail", MemoryDelivery::new());
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(mail);
    relay.flush(10).await?;
    let mail = testing::subscription(&db, "mail").await;
    assert_eq!(mail.delivered.assert_one_of::<Receipt>().order_id, 7);
    assert!(mail.pending.all_of::<Receipt>().is_empty());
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

    let message = Receipt { order_id: 7 }.to_message_for::<billing_outbox::Entity>()?;
    outbox::enqueue(&db, message.set(billing_outbox::Column::TenantId, 12)).await?;
    let events = testing::written_to::<billing_outbox::Entity, _>(&db).await;
    assert_eq!(events.assert_one_of::<Receipt>().order_id, 7);
    Ok(())
}
