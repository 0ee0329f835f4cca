mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

use std::time::Duration;

use hare_seaorm::testing::{self, TestClock};
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Schema, Set};
use serde_json::json;

async fn test_database() -> DatabaseConnection {
    let db = super::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(loan::Entity))
        .await
        .unwrap();
    db
}

async fn lend(db: &DatabaseConnection) -> Result<loan::Model, DbErr> {
    let new = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    new.insert(db).await
}

#[tokio::test]
async fn lending_emits_an_event() {
    let db = test_database().await; // runs the application's migrations
    let loan = lend(&db).await.unwrap();

    let events = testing::written(&db).await;
    events.assert_one(
        "library.loan.inserted",
        json!({"pk": loan.id, "after": {"status": "open"}}),
    );
    events.assert_none("mail.*");
}

#[tokio::test]
async fn a_receiver_that_fails_once_gets_the_event_later() {
    let db = test_database().await;
    lend(&db).await.unwrap();

    let (receiver, clock) = (MemoryDelivery::new(), TestClock::new());
    receiver.fail_next(1);
    let relay = OutboxRelay::new(db, receiver.clone()).clock(clock.clone());
    assert_eq!(relay.poll_once().await.unwrap().failed, 1);
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0); // the retry is not due yet
    clock.advance(Duration::from_secs(2));
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    assert_eq!(receiver.topics(), ["library.loan.inserted"]);
}

#[tokio::test]
async fn a_subscription_awaits_an_event_and_then_receives_it() {
    let db = test_database().await;
    let mailer = MemoryDelivery::new();

    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(Subscription::new("mail", mailer).topics(["library.loan.*"]));
    relay.register_subscriptions().await.unwrap();
    lend(&db).await.unwrap();

    let mail = testing::subscription(&db, "mail").await;
    mail.pending.assert_one("library.loan.inserted", ());

    relay.poll_once().await.unwrap();
    let mail = testing::subscription(&db, "mail").await;
    mail.delivered.assert_one("library.loan.inserted", ());
    mail.dead_lettered.assert_none("*");
}
