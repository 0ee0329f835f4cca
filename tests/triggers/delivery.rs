//! Relays deliver the events of triggers without further setup.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::capture::triggers;
use hare_seaorm::handler::EntityChange;
use hare_seaorm::wakeup::OutboxWakeup;
use hare_seaorm::{ListenNotifyWakeup, MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::DatabaseConnection;
use sea_orm::sqlx::postgres::PgListener;
use sea_orm_migration::SchemaManager;
use tokio::sync::mpsc;

use crate::fixture::{CREATE_LOAN, entity, install, is_from_trigger, loan, named, take_summaries};

const CHANNEL: &str = r#"Gift's "desk" \ $1"#;

/// The triggers use only the wakeup's channel, so it needs no database.
fn gift_wakeup() -> Arc<dyn OutboxWakeup> {
    Arc::new(ListenNotifyWakeup::new(&DatabaseConnection::default()).channel(CHANNEL))
}

mod gift_outbox {
    use sea_orm::entity::prelude::*;

    #[hare_seaorm::outbox_event(table_name = "gift_outbox", wakeup = super::gift_wakeup)]
    pub struct Model {}
}

entity!(gift, "gift", [triggers, outbox = super::gift_outbox::Entity, ordering_key_may_change], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

// The same table in a program that has no wakeup.
entity!(silent_gift, "gift", [triggers, name = "SilentGift", ordering_key_may_change], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

async fn install_gift(t: &TestDb) {
    let outbox = OutboxTable::new("gift_outbox");
    outbox.create(&SchemaManager::new(&t.db)).await.unwrap();
    install(t, "CREATE TABLE gift (id int PRIMARY KEY)", &["Gift"]).await;
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_notification_wakes_a_relay_that_filters_topics(t: TestDb) {
    install_gift(&t).await;
    let topics = ["inserted", "updated", "deleted"].map(|verb| format!("library.gift.{verb}"));
    let delivery = MemoryDelivery::<gift_outbox::Model>::default();
    let wakeup: Arc<dyn OutboxWakeup> = Arc::new(ListenNotifyWakeup::new(&t.db).channel(CHANNEL));
    let relay = OutboxRelay::for_outbox::<gift_outbox::Entity>(t.db.clone(), delivery.clone())
        .topics(topics.clone())
        .wakeup(wakeup)
        .poll_interval(Duration::from_hours(1));
    let running = relay.start().await.unwrap();
    // The relay's first polls could find a few events without a notification.
    let writes = [
        "INSERT INTO gift VALUES (1)",
        "UPDATE gift SET id = 2",
        "TRUNCATE gift",
    ];
    for (index, (sql, topic)) in writes.iter().zip(&topics).cycle().take(12).enumerate() {
        t.execute(sql).await;
        within(delivery.wait_for(index + 1)).await;
        assert_eq!(delivery.events()[index].topic, *topic);
    }
    running.stop().await;
}

#[on_backends(postgres, postgres18)]
async fn a_refresh_without_a_wakeup_keeps_the_notification(t: TestDb) {
    install_gift(&t).await;
    let refresh = triggers::refresh().only(named(&["SilentGift"]));
    assert_eq!(refresh.run(&t.db).await.unwrap(), ["library.SilentGift"]);
    assert!(refresh.run(&t.db).await.unwrap().is_empty());
    let mut listener = PgListener::connect(&t.url).await.unwrap();
    listener.listen(CHANNEL).await.unwrap();
    t.execute("INSERT INTO gift VALUES (1)").await;
    assert_eq!(within(listener.recv()).await.unwrap().channel(), CHANNEL);
    assert_eq!(take_summaries(&t).await, ["insert SilentGift:1"]);
}

#[on_backends(postgres, postgres18)]
async fn subscriptions_get_raw_and_captured_changes_in_order(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let (sender, mut statuses) = mpsc::unbounded_channel();
    let typed = move |change: EntityChange<loan::Entity>| {
        sender
            .send(change.after().map(|loan| loan.status.clone()))
            .unwrap();
        async { Ok::<_, std::io::Error>(()) }
    };
    let filtered = MemoryDelivery::new();
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::typed("typed", typed))
        .subscribe(Subscription::new("filtered", filtered.clone()).forward_headers(["user"]));
    relay.register_subscriptions().await.unwrap();
    // `serde_json::Value` can hold neither of these headers.
    let deep = "[".repeat(500) + &"]".repeat(500);
    t.execute(&format!(
        r#"SET LOCAL hare_seaorm.headers = '{{"deep": {deep}, "large": 1e999}}';
        INSERT INTO loan VALUES (1); UPDATE loan SET status = 'lost'"#
    ))
    .await;
    loan::Entity::delete_by_id(1).exec(&t.db).await.unwrap();

    let running = relay.start().await.unwrap();
    for expected in [Some("open"), Some("lost"), None] {
        assert_eq!(within(statuses.recv()).await.unwrap().as_deref(), expected);
    }
    within(filtered.wait_for(3)).await;
    running.stop().await;
    let origins: Vec<_> = filtered.take().iter().map(is_from_trigger).collect();
    assert_eq!(origins, [true, true, false]);
}
