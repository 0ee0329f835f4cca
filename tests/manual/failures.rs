//! The example of "Failure events" in `docs/reference/handlers.md`, with the retry delays of
//! `docs/reference/relay.md`.

mod order {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "unpaid_order")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub failure: Option<String>,
    }

    impl ActiveModelBehavior for ActiveModel {}
}

use std::time::Duration;

use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    CustomEvent, DeliveryError, FailedEvent, OutboxMessage, OutboxRelay, ReceivedEvent,
    Subscription, Transaction, outbox,
};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, Schema, Set, Unchanged};

const DAY: Duration = Duration::from_hours(24);

#[derive(serde::Serialize, serde::Deserialize)]
struct Charge {
    order_id: i32,
}

impl CustomEvent for Charge {
    const TOPIC: &'static str = "shop.charge";
}

async fn charge(_: ReceivedEvent<Charge>) -> Result<(), DeliveryError> {
    Err(DeliveryError::failed("card declined"))
}

async fn mark_failed(
    txn: &Transaction,
    failed: FailedEvent<ReceivedEvent<Charge>>,
) -> Result<(), DbErr> {
    let order = order::ActiveModel {
        id: Unchanged(failed.event().order_id),
        failure: Set(Some("The payment has failed.".to_owned())),
    };
    order.update(txn).await.map(drop)
}

#[tokio::test]
async fn an_order_is_marked_when_its_payment_fails() -> Result<(), Box<dyn std::error::Error>> {
    let db = crate::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(order::Entity))
        .await?;
    let new = order::ActiveModel {
        id: Set(7),
        failure: Set(None),
    };
    new.insert(&db).await?;
    let message = OutboxMessage::new(Charge::TOPIC, &Charge { order_id: 7 })?;
    outbox::enqueue(&db, message.ordering_key("7")).await?;

    let payments = Subscription::typed("payments", charge);
    let unpaid = Subscription::once("unpaid", db.clone(), mark_failed).failures_of(["payments"]);
    let payments = payments.retry_delays([DAY, 3 * DAY, 7 * DAY]);
    let clock = TestClock::new();
    let relay = OutboxRelay::with_subscriptions(db.clone())
        .clock(clock.clone())
        .subscribe(payments)
        .subscribe(unpaid);
    for days in [1, 3, 7] {
        assert_eq!(relay.flush(100).await?.failed, 1);
        clock.advance(days * DAY);
    }
    relay.flush(100).await?;

    let order = order::Entity::find_by_id(7).one(&db).await?.unwrap();
    assert_eq!(order.failure.as_deref(), Some("The payment has failed."));
    Ok(())
}
