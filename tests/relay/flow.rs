//! Overlapping batches: a running relay keeps claiming while a batch is in flight.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{
    CallableDelivery, InProcessWakeup, MemoryDelivery, OutboxMessage, OutboxRelay, outbox,
};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, manual_delivery, relay, relay_with_clock, row, sequences, write, write_keys,
};
use hare_seaorm_tests::{TestDb, on_backends, within};

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_slow_send_blocks_only_its_key(t: TestDb) {
    let [slow, behind] = write_keys(&t, ["a", "a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = relay(&t.db, delivery)
        .concurrency(2)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    let held = sends.next().await;
    assert_eq!(held.event.sequence, slow);
    for number in 0..20 {
        let message = OutboxMessage::new("shop.order", &number)
            .unwrap()
            .wakeup(wakeup.clone());
        let fast = outbox::enqueue(&t.db, message)
            .await
            .unwrap()
            .event
            .sequence;
        let send = sends.next().await;
        assert_eq!(send.event.sequence, fast);
        send.answer.send(Ok(())).unwrap();
        within(async { while row(&t, fast).await.published_at.is_none() {} }).await;
    }
    held.answer.send(Ok(())).unwrap();
    let next = sends.next().await;
    assert_eq!(next.event.sequence, behind);
    next.answer.send(Ok(())).unwrap();
    within(handle.stop()).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn slow_sends_block_no_other_event_while_a_send_slot_is_free(t: TestDb) {
    let (delivery, mut sends) = manual_delivery();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = relay(&t.db, delivery)
        .concurrency(10)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    let mut slow = Vec::new();
    for number in 0..20 {
        let message = OutboxMessage::new("shop.order", &number)
            .unwrap()
            .wakeup(wakeup.clone());
        let written = outbox::enqueue(&t.db, message)
            .await
            .unwrap()
            .event
            .sequence;
        let send = sends.next().await;
        assert_eq!(send.event.sequence, written);
        if slow.len() < 9 {
            slow.push(send);
        } else {
            send.answer.send(Ok(())).unwrap();
        }
    }
    for send in slow {
        send.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_long_queue_drains_despite_a_slow_send_in_each_of_many_batches(t: TestDb) {
    write_keys(&t, [""; 100]).await;
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery)
        .batch_size(10)
        .concurrency(10)
        .start()
        .await
        .unwrap();
    let mut slow = Vec::new();
    for number in 0..100 {
        let send = sends.next().await;
        if number % 10 == 0 && slow.len() < 8 {
            slow.push(send);
        } else {
            send.answer.send(Ok(())).unwrap();
        }
    }
    for send in slow {
        send.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

// The busy keys fill the front of the queue, and a claim scans no further while that part makes
// progress.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_key_behind_many_events_of_few_others_does_not_wait_for_their_slow_sends(t: TestDb) {
    let message = |key: String| {
        OutboxMessage::new("shop.order", &key)
            .unwrap()
            .ordering_key(key)
            .wakeup(Arc::new(InProcessWakeup::new()))
    };
    let busy = (0..500).map(|number| message(format!("busy-{}", number % 5)));
    outbox::enqueue_many(&t.db, busy.chain([message("other".to_owned())]))
        .await
        .unwrap();
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery)
        .batch_size(10)
        .concurrency(10)
        .start()
        .await
        .unwrap();
    let mut held = Vec::new();
    let other = loop {
        let send = sends.next().await;
        if send.event.ordering_key.as_deref() == Some("other") {
            break send;
        }
        held.push(send);
    };
    assert_eq!(held.len(), 5, "one send per busy key");
    other.answer.send(Ok(())).unwrap();
    let mut last = BTreeMap::new();
    for _ in 0..500 {
        let send = match held.pop() {
            Some(send) => send,
            None => sends.next().await,
        };
        let before = last.insert(send.event.ordering_key, send.event.sequence);
        assert!(before < Some(send.event.sequence));
        send.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_concurrency_limit_applies_across_batches(t: TestDb) {
    for _ in 0..60 {
        write(&t, "shop.order", None).await;
    }
    let (in_flight, peak, done) = (
        Arc::new(AtomicUsize::new(0)),
        Arc::new(AtomicUsize::new(0)),
        MemoryDelivery::new(),
    );
    let (current, highest, all) = (in_flight.clone(), peak.clone(), done.clone());
    let delivery = CallableDelivery::new(move |event: Model| {
        let (current, highest, all) = (current.clone(), highest.clone(), all.clone());
        async move {
            highest.fetch_max(current.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            for _ in 0..event.sequence % 7 {
                tokio::task::yield_now().await;
            }
            current.fetch_sub(1, Ordering::SeqCst);
            hare_seaorm::delivery::OutboxDelivery::deliver(&all, &event)
                .await
                .map(drop)
        }
    });
    let handle = relay(&t.db, delivery)
        .batch_size(5)
        .concurrency(3)
        .start()
        .await
        .unwrap();
    within(done.wait_for(60)).await;
    within(handle.stop()).await;
    assert_eq!(peak.load(Ordering::SeqCst), 3);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_pool_of_one_connection_is_enough_for_a_relay_and_its_delivery(t: TestDb) {
    let one = t.another_pool(1).await;
    for number in 0..150 {
        write(&t, "shop.order", Some(&format!("key {}", number % 10))).await;
    }
    let done = MemoryDelivery::new();
    let (db, all) = (one.clone(), done.clone());
    let delivery = CallableDelivery::new(move |event: Model| {
        let (db, all) = (db.clone(), all.clone());
        async move {
            sea_orm::ConnectionTrait::execute_unprepared(&db, "SELECT 1").await?;
            hare_seaorm::delivery::OutboxDelivery::deliver(&all, &event).await?;
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
        }
    });
    let handle = relay(&one, delivery).batch_size(20).start().await.unwrap();
    within(done.wait_for(150)).await;
    within(handle.stop()).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
    one.close().await.unwrap();
}

// The poll interval is a day.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_event_is_retried_when_its_backoff_ends(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    let first = AtomicUsize::new(0);
    receiver.fail_when(move |_: &Model| {
        (first.fetch_add(1, Ordering::SeqCst) == 0).then(|| DeliveryError::failed("refused"))
    });
    let handle = relay(&t.db, receiver.clone())
        .retry_base(Duration::from_millis(200))
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

// Some retries become due during a claim. The poll interval is a day.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_that_often_waits_for_a_connection_misses_no_retry(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    let refused = AtomicUsize::new(0);
    receiver.fail_when(move |_: &Model| {
        (refused.fetch_add(1, Ordering::SeqCst) < 25).then(|| DeliveryError::failed("refused"))
    });
    let one = t.another_pool(1).await;
    let retry = Duration::from_millis(90);
    let relay = relay(&one, receiver.clone())
        .retry_base(retry)
        .retry_max(retry)
        .max_delivery_attempts(100);
    let handle = relay.start().await.unwrap();
    let others = async {
        for number in (0..23).cycle() {
            let held = sea_orm::TransactionTrait::begin(&one).await.unwrap();
            tokio::time::sleep(Duration::from_millis(number * 7 % 23)).await;
            held.rollback().await.unwrap();
        }
    };
    tokio::select! {
        () = within(receiver.wait_for(1)) => {}
        () = others => {}
    }
    within(handle.stop()).await;
    one.close().await.unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_long_outage_loses_none_of_1000_events_and_keeps_their_order(t: TestDb) {
    let messages = (0..1_000).map(|number| {
        OutboxMessage::new("shop.order", &number)
            .unwrap()
            .ordering_key(format!("key {}", number % 20))
    });
    outbox::enqueue_many(&t.db, messages.collect::<Vec<_>>())
        .await
        .unwrap();
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::unavailable("connection refused")));
    let (relay, clock): (OutboxRelay, _) = relay_with_clock(&t.db, receiver.clone());
    // A failing event would use up its attempts in less time, and in fewer polls.
    for _ in 0..40 {
        relay.flush(10_000).await.unwrap();
        clock.advance(MINUTE + SECOND);
    }
    assert_eq!(
        t.count("hare_outbox WHERE dead_lettered_at IS NOT NULL OR attempts > 0")
            .await,
        0
    );
    receiver.recover();
    assert_eq!(relay.flush(10_000).await.unwrap().delivered, 1_000);
    let mut by_key: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    let delivered = receiver.take();
    for event in &delivered {
        by_key
            .entry(event.ordering_key.clone().unwrap())
            .or_default()
            .push(event.sequence);
    }
    assert_eq!(sequences(&delivered).len(), 1_000);
    assert!(by_key.values().all(|sequences| sequences.is_sorted()));
}
