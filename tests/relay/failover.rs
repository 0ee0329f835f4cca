//! Failovers and restores: sequences are reused, writes are forgotten, and the old primary becomes
//! read-only. `tests/faults` does the same with real replicas.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::relay::{PREVIOUS_HEADER, Retention};
use hare_seaorm::{MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{
    manual_delivery, open_connections, relay, run_after, sequences, set, write, write_keys,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, EntityTrait};
use sea_orm_migration::SchemaManager;
use sea_orm_migration::prelude::ColumnDef;

/// Leaves `table` as restoring a backup from before the event `first_lost` would.
async fn restore(t: &TestDb, table: &str, first_lost: i64) {
    t.execute(&format!(
        "DELETE FROM {table} WHERE sequence >= {first_lost}"
    ))
    .await;
    t.execute(&match t.backend {
        Backend::Postgres => {
            format!("ALTER TABLE {table} ALTER sequence RESTART WITH {first_lost}")
        }
        Backend::MariaDb | Backend::MySql => {
            format!("ALTER TABLE {table} AUTO_INCREMENT = {first_lost}")
        }
        Backend::Sqlite => {
            format!("UPDATE sqlite_sequence SET seq = {first_lost} - 1 WHERE name = '{table}'")
        }
    })
    .await;
}

const NO_LEASE: &str = "lease_token = NULL, lease_until = NULL, leased_by = NULL, claims = 0";

mod reported {
    use sea_orm::entity::prelude::*;

    #[hare_seaorm::outbox_event(table_name = "reported_outbox")]
    pub struct Model {
        pub result: Option<Json>,
    }
}

async fn write_reported(t: &TestDb) {
    let message = OutboxMessage::for_outbox::<reported::Entity>("a", &1).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
}

/// Replaces the event during its delivery, and returns a report for it.
struct ReportsAfterRestore(Arc<TestDb>);

#[async_trait::async_trait]
impl OutboxDelivery<reported::Model> for ReportsAfterRestore {
    async fn deliver(&self, event: &reported::Model) -> Result<Receipt, DeliveryError> {
        restore(&self.0, "reported_outbox", event.sequence).await;
        write_reported(&self.0).await;
        Ok(Receipt::default().report(serde_json::json!("accepted")))
    }

    fn report_column(&self) -> Option<&str> {
        Some("result")
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_outcome_does_not_touch_a_new_event_with_the_same_sequence(t: TestDb) {
    let deleted = Retention::new().published(Duration::ZERO);
    for (topics, succeeds) in [("none", true), ("*", true), ("mail", true), ("none", false)] {
        let old = [
            write(&t, "mail", None).await,
            write(&t, "order", Some("a")).await,
        ];
        let (delivery, mut sends) = manual_delivery();
        let first = relay(&t.db, delivery).topic_retention(topics, deleted);
        let polling = tokio::spawn(async move { first.poll_once().await });
        let in_flight = [sends.next().await, sends.next().await];
        restore(&t, "hare_outbox", old[0]).await;
        assert_eq!(
            [
                write(&t, "mail", None).await,
                write(&t, "order", Some("a")).await
            ],
            old
        );
        let before = t.outbox().await;
        for send in in_flight {
            let answer = if succeeds {
                Ok(())
            } else {
                Err(DeliveryError::failed("refused"))
            };
            send.answer.send(answer).unwrap();
        }
        within(polling).await.unwrap().unwrap();
        assert_eq!(t.outbox().await, before, "{topics} {succeeds}");
        assert_eq!(t.count("hare_attempt").await, 0);
        let receiver = MemoryDelivery::new();
        relay(&t.db, receiver.clone()).flush(10).await.unwrap();
        assert_eq!(sequences(&receiver.take()), old);
    }
}

#[on_every_backend]
async fn deleting_after_publishing_spares_a_new_event_with_the_same_sequence(t: TestDb) {
    let t = Arc::new(t);
    let mail = write(&t, "mail", None).await;
    write(&t, "order", None).await;
    let (mut db, other) = (t.another_pool(2).await, Arc::clone(&t));
    run_after(&mut db, "recording deliveries", move || async move {
        // The row becomes another event: it gets a new id and is pending.
        let id = match other.backend {
            Backend::Postgres => "gen_random_uuid()",
            Backend::MariaDb | Backend::MySql | Backend::Sqlite => {
                "x'018f0000000070008000000000000002'"
            }
        };
        let sql = format!(
            "UPDATE hare_outbox SET id = {id}, published_at = NULL WHERE sequence = {mail}"
        );
        other
            .another_pool(1)
            .await
            .execute_unprepared(&sql)
            .await
            .unwrap();
    });
    let deleted = Retention::new().published(Duration::ZERO);
    relay(&db, MemoryDelivery::new())
        .topic_retention("mail", deleted)
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        t.count("hare_outbox WHERE topic = 'mail' AND published_at IS NULL")
            .await,
        1
    );
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn only_a_delivery_without_a_key_is_recorded_if_the_database_forgot_its_claim(t: TestDb) {
    let events = write_keys(&t, ["", "a", "a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let first = relay(&t.db, delivery);
    let polling = tokio::spawn(async move { first.poll_once().await });
    for event in events {
        let send = sends.next().await;
        set(&t, event, NO_LEASE).await;
        send.answer.send(Ok(())).unwrap();
    }
    within(polling).await.unwrap().unwrap();
    // Another relay may have repeated an earlier event of the key in the meantime.
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone()).flush(10).await.unwrap();
    assert_eq!(sequences(&receiver.take()), events[1..]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn deliveries_that_the_database_forgot_are_repeated_in_order(t: TestDb) {
    let [earlier] = write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone()).flush(10).await.unwrap();
    let [later] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let first = relay(&t.db, delivery);
    let polling = tokio::spawn(async move { first.poll_once().await });
    let send = sends.next().await;
    set(&t, earlier, "published_at = NULL").await;
    set(&t, later, NO_LEASE).await;
    send.answer.send(Ok(())).unwrap();
    within(polling).await.unwrap().unwrap();
    receiver.take();
    relay(&t.db, receiver.clone()).flush(10).await.unwrap();
    assert_eq!(
        sequences(&receiver.take()),
        [earlier, later],
        "the receiver ends with the latest event"
    );
}

#[on_every_backend]
async fn a_report_is_not_written_to_a_new_event_with_the_same_sequence(t: TestDb) {
    let t = Arc::new(t);
    let mut column = ColumnDef::new("result");
    column.json_binary().null();
    OutboxTable::new("reported_outbox")
        .column(column)
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    write_reported(&t).await;
    let relay = OutboxRelay::for_outbox::<reported::Entity>(
        t.db.clone(),
        ReportsAfterRestore(Arc::clone(&t)),
    );
    relay.poll_once().await.unwrap();
    let new = reported::Entity::find().one(&t.db).await.unwrap().unwrap();
    assert_eq!(
        (new.sequence, new.result, new.published_at),
        (1, None, None)
    );
}

#[on_every_backend]
async fn an_event_does_not_name_the_predecessor_of_a_new_event_with_the_same_sequence(t: TestDb) {
    let t = Arc::new(t);
    write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone()).flush(10).await.unwrap();
    receiver.take();
    let [event] = write_keys(&t, ["b"]).await;
    let (mut db, other) = (t.another_pool(2).await, Arc::clone(&t));
    run_after(&mut db, "reading delivered events", move || async move {
        let id = match other.backend {
            Backend::Postgres => "gen_random_uuid()",
            Backend::MariaDb | Backend::MySql | Backend::Sqlite => {
                "x'018f0000000070008000000000000002'"
            }
        };
        let sql = format!(
            "UPDATE hare_outbox SET id = {id}, ordering_key = 'a' WHERE sequence = {event}"
        );
        other
            .another_pool(1)
            .await
            .execute_unprepared(&sql)
            .await
            .unwrap();
    });
    relay(&t.db, MemoryDelivery::new()).flush(10).await.unwrap();
    relay(&db, receiver.clone())
        .previous_events()
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    let replayed = receiver.take();
    assert_eq!(replayed[1].ordering_key.as_deref(), Some("b"));
    assert!(
        !replayed[1].headers.as_str().contains(PREVIOUS_HEADER),
        "{:?}",
        replayed[1].headers
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_relay_replaces_connections_that_became_read_only(t: TestDb) {
    let read_only = match t.backend {
        Backend::Postgres => "SET default_transaction_read_only = on",
        _ => "SET SESSION TRANSACTION READ ONLY",
    };
    for connections in [1, 10] {
        let pool = t.another_pool(connections).await;
        let events = write_keys(&t, ["a", "a"]).await;
        open_connections(&pool, connections, read_only).await;
        let receiver = MemoryDelivery::new();
        let handle = relay(&pool, receiver.clone()).start().await.unwrap();
        within(receiver.wait_for(2)).await;
        within(handle.stop()).await;
        assert_eq!(sequences(&receiver.take()), events);

        // The same during a delivery, which is then recorded on a new connection.
        write_keys(&t, ["a"]).await;
        let (delivery, mut sends) = manual_delivery();
        let second = relay(&pool, delivery);
        let polling = tokio::spawn(async move { second.poll_once().await });
        let send = sends.next().await;
        open_connections(&pool, connections, read_only).await;
        send.answer.send(Ok(())).unwrap();
        assert_eq!(within(polling).await.unwrap().unwrap().delivered, 1);
        assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
    }
}
