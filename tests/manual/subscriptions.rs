use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::Migrator;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, Schema, Set, TransactionTrait,
};
use sea_orm_migration::MigratorTrait;
use serde_json::json;

mod ticket {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "ticket")]
    #[hare(capture(app = "desk"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub title: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Returns a database with one ticket, which has no event.
async fn database() -> DatabaseConnection {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
    let db = Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(ticket::Entity);
    db.execute(&table).await.unwrap();
    db.execute_unprepared("INSERT INTO ticket VALUES (1, 'old')")
        .await
        .unwrap();
    db
}

async fn open_ticket(db: &DatabaseConnection) {
    let ticket = ticket::ActiveModel {
        title: Set("new".to_owned()),
        ..Default::default()
    };
    ticket.insert(db).await.unwrap();
}

#[tokio::test]
async fn one_change_reaches_three_subscriptions() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let received = [(); 3].map(|()| MemoryDelivery::new());
    let [index, mailer, webhook] = received.clone();

    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(
            Subscription::new("search", index)
                .topics(["desk.ticket.*"])
                .start_at(Start::Backfill),
        )
        .subscribe(Subscription::new("mail", mailer).rate_limit(5, Duration::from_secs(1)))
        .subscribe(Subscription::new("partner", webhook).forward_headers(["traceparent"]));
    let running = relay.start().await?;

    received[0].wait_for(1).await;
    open_ticket(&db).await;
    for (delivery, events) in received.iter().zip([2, 1, 1]) {
        delivery.wait_for(events).await;
    }
    running.stop().await;
    assert_eq!(
        received[0].topics(),
        ["desk.ticket.snapshot", "desk.ticket.inserted"]
    );

    let mail = OutboxAdmin::new(db.clone()).subscription("mail").await?;
    mail.pause("*").reason("the provider is down").await?;
    mail.resume("*").await?;
    mail.dead_letters().retry(&DeadLetterFilter::all()).await?;

    let replayed = relay.subscription("search").await?.replay().await?;

    assert_eq!(replayed, 2);
    assert_eq!(received[1].topics(), ["desk.ticket.inserted"]);
    Ok(())
}

#[tokio::test]
async fn a_customer_subscribes_at_run_time() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let received = MemoryDelivery::new();
    let endpoint = received.clone();
    let webhook_of = move |_: &str| endpoint.clone();

    let running = OutboxRelay::with_subscriptions(db.clone())
        .serve_subscriptions("customer-*", move |name| {
            Subscription::new(name, webhook_of(name))
        })
        .start()
        .await?;

    let txn = db.begin().await?;
    let outbox = OutboxAdmin::new(db.clone());
    let subscriptions = outbox.in_transaction(&txn);
    subscriptions
        .create_subscription("customer-7")
        .topics(["order.paid"])
        .await?;
    txn.commit().await?;

    outbox::enqueue(&db, OutboxMessage::new("order.paid", &json!({}))?).await?;
    received.wait_for(1).await;
    running.stop().await;

    let discarded = outbox.remove_subscription("customer-7").await?;
    assert_eq!(discarded, 0);
    Ok(())
}
