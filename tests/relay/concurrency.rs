//! Several relays on one table.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::{self, Model, enqueue};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{CallableDelivery, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::bench::{
    LEASED, manual_delivery, message, relay, relay_with_clock, row, sequences, set, write,
    write_keys, write_messages,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ColumnTrait, EntityTrait, PaginatorTrait, QueryFilter};
use tokio::task::JoinSet;

/// Whether the relays of a test steal each other's leases.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leases {
    Kept,
    Stolen,
}

/// An event whose lease is stolen often enough counts as a poison event, and blocks its key.
async fn retry_stolen_events(admin: &OutboxAdmin) {
    let (dead, all) = (admin.dead_letters(), DeadLetterFilter::all());
    for letter in dead.list(&all, 100, None).await.unwrap() {
        let error = letter.last_error.unwrap_or_default();
        assert!(error.starts_with("never settled"), "{error}");
    }
    dead.retry(&all).await.unwrap();
}

/// Polls with several relays at once until nothing is left. A failure shows the remaining rows.
async fn drain(t: &TestDb, relays: impl IntoIterator<Item = OutboxRelay>, leases: Leases) {
    let unpublished = || outbox::Entity::find().filter(outbox::Column::PublishedAt.is_null());
    let mut polling = JoinSet::new();
    for relay in relays {
        let db = t.db.clone();
        polling.spawn(async move {
            while unpublished().count(&db).await.unwrap() > 0 {
                if relay.poll_once().await.unwrap().dead_lettered > 0 && leases == Leases::Stolen {
                    retry_stolen_events(&OutboxAdmin::new(db.clone())).await;
                }
            }
        });
    }
    let draining =
        within(async { while polling.join_next().await.transpose().unwrap().is_some() {} });
    if AssertUnwindSafe(draining).catch_unwind().await.is_err() {
        panic!("remaining: {:#?}", unpublished().all(&t.db).await.unwrap());
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn four_relays_deliver_each_event_once(t: TestDb) {
    let mut written = write_keys(&t, [""; 40]).await.to_vec();
    let receiver = MemoryDelivery::new();
    drain(
        &t,
        (0..4).map(|_| relay(&t.db, receiver.clone()).batch_size(5)),
        Leases::Kept,
    )
    .await;
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    written.sort_unstable();
    assert_eq!(delivered, written);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn three_relays_deliver_a_key_in_order(t: TestDb) {
    let written = write_keys(&t, ["a"; 10]).await;
    let receiver = MemoryDelivery::new();
    drain(
        &t,
        (0..3).map(|_| relay(&t.db, receiver.clone()).batch_size(3)),
        Leases::Kept,
    )
    .await;
    assert_eq!(sequences(&receiver.take()), written);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_relay_skips_the_events_that_another_relay_is_delivering(t: TestDb) {
    let [first] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let busy = relay(&t.db, delivery);
    let polling = tokio::spawn(async move { busy.poll_once().await });
    let send = sends.next().await;
    let [behind, free] = write_keys(&t, ["a", ""]).await;
    let receiver = MemoryDelivery::new();
    let other = relay(&t.db, receiver.clone());
    within(other.poll_once()).await.unwrap();
    assert_eq!(sequences(&receiver.take()), [free]);
    send.answer.send(Ok(())).unwrap();
    within(polling).await.unwrap().unwrap();
    assert!(row(&t, first).await.published_at.is_some());
    other.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [behind]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn relays_of_different_topics_claim_only_their_own_events(t: TestDb) {
    let (a, b) = (write(&t, "a", None).await, write(&t, "b", None).await);
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone())
        .topics(["a"])
        .poll_once()
        .await
        .unwrap();
    assert_eq!(sequences(&receiver.take()), [a]);
    relay(&t.db, receiver.clone())
        .topics(["b", "c"])
        .poll_once()
        .await
        .unwrap();
    assert_eq!(sequences(&receiver.take()), [b]);
}

#[on_every_backend]
async fn slow_topics_on_a_separate_relay_do_not_delay_other_topics(t: TestDb) {
    for number in 0..30 {
        write(&t, &format!("slow.{}", number % 3), None).await;
        write(&t, "shop.order", None).await;
    }
    let (hanging, mut sends) = manual_delivery();
    let slow = relay(&t.db, hanging)
        .topics(["slow.*"])
        .start()
        .await
        .unwrap();
    let held = sends.next().await;
    assert!(held.event.topic.starts_with("slow."));
    let receiver = MemoryDelivery::new();
    let others = relay(&t.db, receiver.clone())
        .exclude_topics(["slow.*"])
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(30)).await;
    within(others.stop()).await;
    assert_eq!(receiver.topics(), ["shop.order"; 30]);
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 30);
    drop(slow);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_relay_loses_nothing_with_four_concurrent_sqlite_writers() {
    let t = TestDb::new(Backend::Sqlite).await;
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.another_pool(2).await, receiver.clone())
        .poll_interval(Duration::from_millis(2))
        .start()
        .await
        .unwrap();
    let mut writers = JoinSet::new();
    for writer in 0..4 {
        let db = t.another_pool(1).await;
        writers.spawn(async move {
            let mut committed = Vec::new();
            for number in 0..50 {
                let message = OutboxMessage::new("shop.order", &number).unwrap();
                let message = message.ordering_key(format!("writer {writer}"));
                let transaction = hare_seaorm::begin(&db).await.unwrap();
                let event = enqueue(&transaction, message).await.unwrap().event;
                if number % 5 == 4 {
                    transaction.rollback().await.unwrap();
                } else {
                    transaction.commit().await.unwrap();
                    committed.push(event.id);
                }
            }
            committed
        });
    }
    let committed = within(writers.join_all()).await;
    within(receiver.wait_for(160)).await;
    within(handle.stop()).await;
    let delivered = receiver.take();
    assert_eq!(delivered.len(), 160);
    for writer_ids in committed {
        let in_order = delivered
            .iter()
            .map(|event| event.id)
            .filter(|id| writer_ids.contains(id));
        assert_eq!(in_order.collect::<Vec<_>>(), writer_ids);
    }
}

// Six relays concurrently claim, fail, lose leases to each other and settle. The first deliveries
// of a key stay in order, and no two relays ever hold the same live lease.
#[on_backends(postgres, mariadb, mysql)]
async fn order_survives_relays_that_steal_from_each_other(t: TestDb) {
    let mut by_key: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    // Six batches, and three lanes for each key.
    let keys = Vec::from_iter((0..120).map(|number| format!("key {}", number % 7)));
    let messages = keys
        .iter()
        .map(|key| message("shop.order").ordering_key(key));
    let written = write_messages(&t, messages).await;
    for (key, sequence) in keys.into_iter().zip(written) {
        by_key.entry(key).or_default().push(sequence);
    }
    let arrivals: Arc<Mutex<Vec<Model>>> = Arc::default();
    let pool = t.another_pool(8).await;
    let relays = (0_u64..6).map(|number| {
        let arrivals = Arc::clone(&arrivals);
        let mut state = number;
        let next_random = Arc::new(Mutex::new(move || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            state >> 33
        }));
        let delivery = CallableDelivery::new(move |event: Model| {
            let (arrivals, next_random) = (Arc::clone(&arrivals), Arc::clone(&next_random));
            async move {
                let chance = next_random.lock().unwrap()() % 100;
                if chance < 5 {
                    return Err(DeliveryError::failed("refused"));
                }
                tokio::time::sleep(Duration::from_millis(chance % 3)).await;
                arrivals.lock().unwrap().push(event);
                Ok(())
            }
        });
        // Every second relay's clock is ahead of the other relays' leases, so leases are lost in
        // mid-delivery.
        let clock = hare_seaorm::testing::TestClock::new();
        let moved = clock.clone();
        let relay = relay(&pool, delivery)
            .clock(clock)
            .batch_size(20)
            .lane_length(6)
            .max_delivery_attempts(10_000)
            .retry_base(Duration::ZERO);
        if number % 2 == 0 {
            moved.advance(Duration::from_secs(120));
        }
        relay
    });
    drain(&t, relays, Leases::Stolen).await;
    let arrivals = std::mem::take(&mut *arrivals.lock().unwrap());
    let mut first: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for event in arrivals {
        let arrived = first.entry(event.ordering_key.unwrap()).or_default();
        if !arrived.contains(&event.sequence) {
            arrived.push(event.sequence);
        }
    }
    assert_eq!(first, by_key);
    pool.close().await.unwrap();
}

/// The relay has lost the head of a lane, so it must release the rest although it has sent it.
#[on_backends(postgres)]
async fn a_release_that_loses_a_deadlock_is_repeated(t: TestDb) {
    let [head, _] = write_keys(&t, ["a", "a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let receiving = async {
        sends.accept(1).await;
        let follower = sends.next().await;
        set(&t, head, "lease_token = NULL, lease_until = NULL").await;
        t.execute(
            "CREATE SEQUENCE releases; \
             CREATE FUNCTION lose_deadlock() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
               IF nextval('releases') = 1 THEN RAISE deadlock_detected; END IF; \
               RETURN NEW; \
             END $$; \
             CREATE TRIGGER lose_deadlock BEFORE UPDATE ON hare_outbox FOR EACH ROW \
               WHEN (NEW.lease_token IS NULL AND NEW.published_at IS NULL) \
               EXECUTE FUNCTION lose_deadlock()",
        )
        .await;
        // In the second half of a lease, the relay checks each event before it records any.
        clock.advance(Duration::from_secs(6));
        follower.accept();
    };
    let (polled, ()) = tokio::join!(within(relay.poll_once()), receiving);
    polled.unwrap();
    assert_eq!(t.count(LEASED).await, 0);
    assert_eq!(t.count("releases WHERE last_value = 2").await, 1);
}
