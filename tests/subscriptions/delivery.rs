//! Each subscription gets every matching event, unchanged and in order per key.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::PREVIOUS_HEADER;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    InProcessWakeup, MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription,
};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{
    MINUTE, UNPUBLISHED, manual_delivery, message, sequences, write, write_and_wake, write_keys,
    write_messages,
};
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, clean_up, empty_relay, flush, in_key_order, relay_for, taken, taken_by_key,
    write_bulk,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::Set;
use sea_orm_migration::SchemaManager;
use serde_json::{Value, json};

/// Returns the parts of each event that delivering it must not change.
fn contents(events: &[Model]) -> Vec<Value> {
    let content = |event: &Model| {
        json!({
            "sequence": event.sequence,
            "id": event.id.to_string(),
            "topic": event.topic,
            "key": event.ordering_key,
            "payload": event.payload.as_str(),
            "headers": event.headers.as_str(),
            "created_at": event.created_at.to_rfc3339(),
        })
    };
    events.iter().map(content).collect()
}

fn header(event: &Model, name: &str) -> Option<String> {
    let headers: Value = event.headers.parse().unwrap();
    headers[name].as_str().map(str::to_owned)
}

/// Inserts a captured row, and returns the statements that this took.
async fn statements_of_a_write(t: &TestDb) -> Vec<String> {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let row = widget::after::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    row.insert(&db).await.unwrap();
    statements.take()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn each_subscription_gets_its_topics_unchanged_and_in_order_per_key(t: TestDb) {
    let (relay, [all]) = relay_for(&t.db, ["all"]);
    let orders = MemoryDelivery::new();
    let partner = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = relay
        .subscribe(Subscription::new("orders", orders.clone()).topics(["order.*"]))
        .subscribe(
            Subscription::new("partner", partner.clone())
                .topics(["order.paid"])
                .forward_headers(["region"]),
        )
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    let numbered = |number: usize| {
        let topic = ["order.paid", "order.sent", "Order.paid"][number % 3];
        let message = OutboxMessage::new(topic, &json!({"number": number})).unwrap();
        let message = message
            .header("user", "ada")
            .unwrap()
            .header("region", "eu")
            .unwrap();
        message.ordering_key(format!("key-{}", number % 4))
    };
    write_and_wake(&t, (0..30).map(numbered), &wakeup).await;
    within(all.wait_for(30)).await;
    write_and_wake(&t, (30..60).map(numbered), &wakeup).await;
    for (delivery, events) in [(&all, 60), (&orders, 40), (&partner, 20)] {
        within(delivery.wait_for(events)).await;
    }
    within(handle.stop()).await;

    let mut expected = t.outbox().await;
    assert_eq!(contents(&in_key_order(all.take())), contents(&expected));
    expected.retain(|event| event.topic.starts_with("order."));
    assert_eq!(contents(&in_key_order(orders.take())), contents(&expected));
    expected.retain(|event| event.topic == "order.paid");
    let filtered = in_key_order(partner.take());
    assert_eq!(sequences(&filtered), sequences(&expected));
    for event in &filtered {
        assert_eq!(
            (header(event, "region").as_deref(), header(event, "user")),
            (Some("eu"), None)
        );
    }
    assert_eq!(
        t.count("hare_delivery WHERE published_at IS NOT NULL")
            .await,
        120
    );
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_writer_inserts_one_row_and_runs_no_extra_statement(t: TestDb) {
    t.create_table(widget::after::Entity).await;
    let without = statements_of_a_write(&t).await;
    let (relay, deliveries) = relay_for(&t.db, ["a", "b", "c"]);
    relay.register_subscriptions().await.unwrap();
    let with = statements_of_a_write(&t).await;
    assert!(with.len() <= without.len(), "{with:#?}");
    assert!(!with.concat().contains("hare_subscription"), "{with:#?}");
    assert_eq!(t.count("hare_delivery").await, 0);

    assert_eq!(flush(&relay).await.delivered, 6);
    let events = t.outbox().await;
    assert_eq!(events.len(), 2);
    for delivery in deliveries {
        assert_eq!(contents(&in_key_order(delivery.take())), contents(&events));
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delayed_event_and_its_key_wait_in_every_subscription(t: TestDb) {
    let delayed = message("a")
        .ordering_key("k")
        .not_before(chrono::Utc::now() + HOUR);
    let written = write_messages(&t, [delayed, message("a").ordering_key("k"), message("a")]).await;
    let (relay, deliveries) = relay_for(&t.db, ["mail", "search"]);
    let clock = TestClock::new();
    let handle = relay.clock(clock.clone()).start().await.unwrap();
    within(clock.until_idle()).await;
    for delivery in &deliveries {
        assert_eq!(taken(delivery), written[2..]);
    }
    // The next poll is a day away, so only the due time can wake the pipelines.
    clock.advance(HOUR + MINUTE);
    for delivery in &deliveries {
        within(delivery.wait_for(3)).await;
        assert_eq!(taken(delivery), written[..2]);
    }
    within(handle.stop()).await;
}

#[on_every_backend]
async fn payloads_larger_than_the_memory_budget_arrive_whole(t: TestDb) {
    let sized = |chars: usize| {
        OutboxMessage::new("a", &"é".repeat(chars))
            .unwrap()
            .ordering_key("k")
    };
    write_messages(&t, [10, 100_000, 2_000, 10].map(sized)).await;
    let (relay, deliveries) = relay_for(&t.db, ["mail", "search"]);
    assert_eq!(flush(&relay.memory_budget(64 * 1024)).await.delivered, 8);
    let expected = contents(&t.outbox().await);
    for delivery in deliveries {
        // `assert_eq` would print the payloads.
        assert!(contents(&delivery.take()) == expected);
    }
}

#[on_every_backend]
async fn outboxes_with_the_same_sequences_and_subscription_names_stay_apart(t: TestDb) {
    t.create_outboxes().await;
    let clock = TestClock::new();
    let (built_in, [mail]) = relay_for(&t.db, ["mail"]);
    let built_in = built_in.clock(clock.clone());
    built_in.register_subscriptions().await.unwrap();
    let written = write_keys(&t, ["k", "k"]).await;
    for origin in ["web", "phone"] {
        let bill = OutboxMessage::for_outbox::<billing::Entity>("bill", &1).unwrap();
        outbox::enqueue(
            &t.db,
            bill.ordering_key("k").set(billing::Column::Origin, origin),
        )
        .await
        .unwrap();
    }
    let bills = MemoryDelivery::<billing::Model>::default();
    let direct = OutboxRelay::for_outbox::<billing::Entity>(t.db.clone(), bills.clone());
    assert_eq!(
        direct.flush(10).await.unwrap().delivered,
        2,
        "this outbox has no subscription"
    );
    bills.take();

    let custom = OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(Subscription::new("mail", bills.clone()).start_at(Start::Retained))
        .retry_base(MINUTE)
        .clock(clock.clone());
    bills.fail_next(1);
    assert_eq!(custom.flush(10).await.unwrap().failed, 1);
    assert_eq!(flush(&built_in).await.delivered, 2);
    assert_eq!(mail.topics(), ["shop.order"; 2]);

    assert_eq!(clean_up(&t, &clock).await, 2);
    assert_eq!(
        admin(&t)
            .table("billing_outbox")
            .clock(clock.clone())
            .cleanup_published(Duration::ZERO)
            .await
            .unwrap(),
        0
    );
    let listed = admin(&t)
        .table("billing_outbox")
        .subscriptions()
        .await
        .unwrap();
    assert!(
        matches!(&listed[..], [status] if status.pending == 2),
        "{listed:?}"
    );
    clock.advance(2 * MINUTE);
    assert_eq!(custom.flush(10).await.unwrap().delivered, 2);
    let received = Vec::from_iter(
        bills
            .take()
            .into_iter()
            .map(|bill| (bill.sequence, bill.origin)),
    );
    assert_eq!(
        received,
        [
            (written[0], "web".to_owned()),
            (written[1], "phone".to_owned())
        ]
    );
}

#[on_every_backend]
async fn the_previous_event_is_the_one_that_the_subscription_received(t: TestDb) {
    let manager = SchemaManager::new(&t.db);
    OutboxTable::new("hare_outbox")
        .index_previous_deliveries(&manager)
        .await
        .unwrap();
    write_keys(&t, ["k"]).await;
    flush(&relay_for(&t.db, ["old"]).0).await;
    write_keys(&t, ["k", "k"]).await;
    let (relay, [old, new]) = relay_for(&t.db, ["old", "new"]);
    flush(&relay.previous_events()).await;

    let ids = Vec::from_iter(
        t.outbox()
            .await
            .iter()
            .map(|event| Some(event.id.to_string())),
    );
    let previous = |delivery: &MemoryDelivery| {
        Vec::from_iter(
            delivery
                .take()
                .iter()
                .map(|event| header(event, PREVIOUS_HEADER)),
        )
    };
    assert_eq!(previous(&old), ids[..2]);
    assert_eq!(previous(&new), [None, ids[1].clone()]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_poll_shares_its_limit_and_the_subscriptions_take_turns(t: TestDb) {
    let written = write_keys(&t, [""; 4]).await;
    let (relay, deliveries) = relay_for(&t.db, ["a", "b", "c"]);
    let relay = relay.batch_size(6);
    let received = || {
        deliveries
            .each_ref()
            .map(|delivery| delivery.events().len())
    };
    assert_eq!(relay.poll_once().await.unwrap().delivered, 6);
    assert_eq!(received(), [2; 3]);
    assert_eq!(admin(&t).status().await.unwrap().total.pending, 6);
    for _ in 0..3 {
        assert_eq!(relay.flush(1).await.unwrap().delivered, 1);
    }
    assert_eq!(received(), [3; 3]);
    assert_eq!(flush(&relay).await.delivered, 3);
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    for delivery in &deliveries {
        assert_eq!(taken_by_key(delivery), written);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_is_found_behind_more_unwanted_events_than_one_dispatch_takes(t: TestDb) {
    let mail = MemoryDelivery::new();
    let relay =
        empty_relay(&t.db).subscribe(Subscription::new("mail", mail.clone()).topics(["mail"]));
    write_bulk(&t, 1_100, 10).await;
    let polled = write(&t, "mail", None).await;
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);

    write_bulk(&t, 1_100, 10).await;
    let running = write(&t, "mail", None).await;
    let handle = relay.start().await.unwrap();
    within(mail.wait_for(2)).await;
    within(handle.stop()).await;
    assert_eq!(taken(&mail), [polled, running]);
    assert_eq!(
        (t.count(UNPUBLISHED).await, t.count("hare_delivery").await),
        (0, 2)
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn stopping_finishes_the_sends_in_flight_and_releases_the_other_events(t: TestDb) {
    let written = write_keys(&t, ["k"; 3]).await;
    let (delivery, mut sends) = manual_delivery();
    let relay = empty_relay(&t.db).subscribe(Subscription::new("mail", delivery));
    let handle = relay.start().await.unwrap();
    let mut send = sends.next().await;
    let mut stopping = pin!(handle.stop());
    assert!(stopping.as_mut().now_or_never().is_none());
    assert_eq!(sends.closed.available_permits(), 0);
    let mut received = Vec::new();
    // The relay may start another send before it has seen the request to stop.
    loop {
        received.push(send.event.sequence);
        send.answer.send(Ok(())).unwrap();
        send = tokio::select! {
            biased;
            () = &mut stopping => break,
            next = sends.next() => next,
        };
    }
    assert_eq!(sends.closed.available_permits(), 1);
    assert_eq!(
        t.count("hare_delivery WHERE lease_token IS NOT NULL OR attempts > 0")
            .await,
        0
    );

    let (next, [mail]) = relay_for(&t.db, ["mail"]);
    flush(&next).await;
    received.extend(taken(&mail));
    assert_eq!(received, written);
}
