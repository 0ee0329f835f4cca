//! Captured writes of the application, delivered by its relays.
#![deny(warnings)]
#![forbid(unsafe_code)]

use std::sync::{Arc, Mutex};

use hare_seaorm::outbox::{OutboxEntity, OutboxEvent};
use hare_seaorm::{CallableDelivery, OutboxRelay, outbox};
use hare_seaorm_newest::{Migrator, billing_outbox, invoice, loan};
use sea_orm::{ConnectOptions, Database, DatabaseConnection, IntoActiveModel, Set};
use sea_orm_migration::MigratorTrait;

async fn database() -> DatabaseConnection {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
    let db = Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    db
}

/// Flushes an outbox, and returns the topic and payload of each delivered event.
async fn delivered<O: OutboxEntity>(db: &DatabaseConnection) -> Vec<(String, serde_json::Value)> {
    let received = Arc::new(Mutex::new(Vec::new()));
    let receiver = Arc::clone(&received);
    let delivery = CallableDelivery::new(move |event: O::Model| {
        let received = (event.topic().to_owned(), event.payload().parse().unwrap());
        receiver.lock().unwrap().push(received);
        std::future::ready(Ok::<_, std::io::Error>(()))
    });
    let relay = OutboxRelay::for_outbox::<O>(db.clone(), delivery);
    relay.flush(10).await.unwrap();
    std::mem::take(&mut *received.lock().unwrap())
}

#[tokio::test]
async fn captured_writes_are_delivered() {
    let db = database().await;
    let loan = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let mut returned = loan.insert(&db).await.unwrap().into_active_model();
    returned.status = Set("returned".to_owned());
    returned.update(&db).await.unwrap();
    let events = delivered::<outbox::Entity>(&db).await;
    let topics: Vec<&str> = events.iter().map(|(topic, _)| topic.as_str()).collect();
    assert_eq!(topics, ["library.loan.inserted", "library.loan.updated"]);
    assert_eq!(
        events[1].1["before"],
        serde_json::json!({"id": 1, "status": "open"})
    );
    assert_eq!(
        events[1].1["after"],
        serde_json::json!({"id": 1, "status": "returned"})
    );
}

#[tokio::test]
async fn events_in_a_custom_outbox_are_delivered() {
    let db = database().await;
    invoice::ActiveModel::default().insert(&db).await.unwrap();
    assert_eq!(delivered::<outbox::Entity>(&db).await, []);
    let events = delivered::<billing_outbox::Entity>(&db).await;
    assert_eq!(events.len(), 1);
    assert_eq!(
        events[0].1["after"],
        serde_json::json!({"id": 1, "cents": 100})
    );
}
