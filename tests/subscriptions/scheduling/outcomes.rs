//! What a cancellation or a replacement reports, and what is delivered afterwards.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound, TooLate};
use hare_seaorm::{MemoryDelivery, OutboxMessage, Subscription, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{manual_delivery, message, relay, run_after, write};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, clean_up, empty_relay, flush, taken,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm_migration::SchemaManager;
use serde_json::json;

use super::{MODES, Mode, Setup, cancel, overdue, reminder, schedule};

const NOW: Duration = Duration::ZERO;

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_cancelled_event_is_never_sent_and_frees_its_keys(t: TestDb) {
    for mode in MODES {
        let setup = Setup::new(&t, mode).await;
        let message = || reminder("a").ordering_key("k").idempotency_key("once");
        assert_eq!(schedule(&t.db, message()).await.replaced, NotFound);
        let follower = write(&t, "other", Some("k")).await;
        let kept = schedule(&t.db, reminder("A")).await.event.sequence;
        setup.assert_sends(NOW, &[]).await;

        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        assert_eq!(cancel(&txn, "a").await, Cancelled);
        assert_eq!(cancel(&txn, "A").await, Cancelled);
        txn.rollback().await.unwrap();
        setup.assert_sends(NOW, &[]).await;

        assert_eq!(cancel(&t.db, "a").await, Cancelled);
        assert_eq!(cancel(&t.db, "a").await, NotFound);
        setup.assert_sends(NOW, &[follower]).await;
        setup.assert_sends(2 * HOUR, &[kept]).await;
        assert_eq!(t.count("hare_outbox").await, 2);
        assert_eq!(t.count("hare_schedule").await, 1);
        assert_eq!(t.count("hare_horizon").await, 0);
        let deliveries = if mode == Mode::Direct { 0 } else { 4 };
        assert_eq!(t.count("hare_delivery").await, deliveries);
        assert!(schedule(&t.db, message()).await.is_new);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replacement_is_written_even_if_it_is_too_late(t: TestDb) {
    for mode in MODES {
        let setup = Setup::new(&t, mode).await;
        let first = schedule(&t.db, reminder("a")).await;
        setup.assert_sends(NOW, &[]).await;
        let second = schedule(&t.db, overdue("a")).await;
        assert_ne!(first.event.id, second.event.id);
        // A due event can be replaced until a relay claims it.
        let third = schedule(&t.db, overdue("a")).await;
        assert_eq!([second.replaced, third.replaced], [Cancelled; 2]);
        setup.assert_sends(NOW, &[third.event.sequence]).await;

        assert_eq!(cancel(&t.db, "a").await, TooLate);
        assert_eq!(cancel(&t.db, "a").await, TooLate);
        let fourth = schedule(&t.db, reminder("a")).await;
        assert_eq!((fourth.is_new, fourth.replaced), (true, TooLate));
        setup.assert_sends(2 * HOUR, &[fourth.event.sequence]).await;
    }
}

#[on_every_backend]
async fn a_batch_replaces_in_order_and_a_duplicate_replaces_nothing(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    let messages = [
        reminder("b"),
        reminder("a").idempotency_key("once"),
        message("plain"),
        reminder("b"),
        reminder("a").idempotency_key("once"),
        reminder("c").idempotency_key("once"),
    ];
    let written = outbox::enqueue_many(&t.db, messages).await.unwrap();
    let replaced = Vec::from_iter(written.iter().map(|enqueued| enqueued.replaced));
    assert_eq!(
        replaced,
        [NotFound, NotFound, NotFound, Cancelled, NotFound, NotFound]
    );
    assert_eq!(t.count("hare_schedule").await, 2);
    let expected = [1, 2, 3].map(|index| written[index].event.sequence);
    setup.assert_sends(2 * HOUR, &expected).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_one_subscription_has_tried_stays_in_all(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    let sms = admin(&t).subscription("sms").await.unwrap();
    sms.pause("*").await.unwrap();
    setup.receivers[0].fail_next(1);
    let event = schedule(&t.db, overdue("a")).await.event.sequence;
    assert_eq!(flush(&setup.relay).await.failed, 1);
    assert_eq!(cancel(&t.db, "a").await, TooLate);
    sms.resume("*").await.unwrap();
    setup.assert_sends(HOUR, &[event]).await;
}

#[on_every_backend]
async fn a_key_is_not_cancelled_while_an_earlier_event_awaits_a_retry(t: TestDb) {
    for mode in MODES {
        let setup = Setup::new(&t, mode).await;
        setup.receivers[0].fail_next(1);
        let failed = schedule(&t.db, overdue("a")).await.event.sequence;
        assert_eq!(flush(&setup.relay).await.failed, 1);
        for _ in 0..2 {
            assert_eq!(schedule(&t.db, reminder("a")).await.replaced, TooLate);
        }
        for _ in 0..2 {
            assert_eq!(cancel(&t.db, "a").await, TooLate);
        }
        // The events that no relay had claimed are deleted all the same.
        assert_eq!(t.count("hare_outbox").await, 1);

        assert_eq!(schedule(&t.db, reminder("a")).await.replaced, TooLate);
        setup.clock.advance(HOUR / 2);
        flush(&setup.relay).await;
        for receiver in &setup.receivers {
            assert_eq!(taken(receiver), [failed]);
        }
        assert_eq!(cancel(&t.db, "a").await, Cancelled);
        assert_eq!(cancel(&t.db, "a").await, NotFound);
        setup.assert_sends(2 * HOUR, &[]).await;
    }
}

#[on_every_backend]
async fn a_cleanup_keeps_a_key_whose_earlier_event_awaits_a_retry(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    setup.receivers[0].fail_next(1);
    let failed = schedule(&t.db, overdue("a")).await.event.sequence;
    assert_eq!(flush(&setup.relay).await.failed, 1);
    let sent = schedule(&t.db, overdue("a")).await.event.sequence;
    setup.assert_sends(NOW, &[sent]).await;
    assert_eq!(clean_up(&t, &setup.clock).await, 1);
    assert_eq!(schedule(&t.db, overdue("a")).await.replaced, TooLate);
    assert_eq!(cancel(&t.db, "a").await, TooLate);

    setup.assert_sends(HOUR, &[failed]).await;
    assert_eq!(clean_up(&t, &setup.clock).await, 1);
    assert_eq!(t.count("hare_schedule").await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_released_event_may_have_been_sent(t: TestDb) {
    write(&t, "other", Some("k")).await;
    schedule(&t.db, overdue("a").ordering_key("k")).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    let outcome = flush(&relay(&t.db, receiver)).await;
    assert_eq!((outcome.failed, outcome.released), (1, 1));
    assert_eq!(cancel(&t.db, "a").await, TooLate);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancellation_neither_waits_for_a_delivery_nor_delays_its_record(t: TestDb) {
    for mode in MODES {
        Setup::new(&t, Mode::Direct).await;
        schedule(&t.db, overdue("a")).await;
        let (delivery, mut sends) = manual_delivery();
        let relay = match mode {
            Mode::Direct => relay(&t.db, delivery),
            Mode::Subscriptions => empty_relay(&t.db).subscribe(Subscription::new("m", delivery)),
        };
        let polling = tokio::spawn(async move { flush(&relay).await });
        let send = sends.next().await;
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        assert_eq!(cancel(&txn, "a").await, TooLate);
        send.answer.send(Ok::<_, DeliveryError>(())).unwrap();
        // SQLite has one writer at a time.
        let open = if t.is(sea_orm::DbBackend::Sqlite) {
            txn.commit().await.unwrap();
            None
        } else {
            Some(txn)
        };
        assert_eq!(within(polling).await.unwrap().delivered, 1);
        if let Some(txn) = open {
            txn.commit().await.unwrap();
        }
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_leaves_out_an_event_that_can_still_be_cancelled(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    let sent = schedule(&t.db, overdue("sent")).await.event.sequence;
    setup.assert_sends(NOW, &[sent]).await;
    admin(&t).pause("*").await.unwrap();
    schedule(&t.db, overdue("waiting")).await;
    setup.assert_sends(HOUR, &[]).await;

    let receiver = MemoryDelivery::new();
    admin(&t)
        .relay_to(receiver.clone())
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    assert_eq!(taken(&receiver), [sent]);
    assert_eq!(cancel(&t.db, "waiting").await, Cancelled);
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_replay_leaves_out_an_event_that_is_cancelled_after_it_was_read(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    admin(&t).pause("*").await.unwrap();
    schedule(&t.db, overdue("a")).await;
    setup.assert_sends(NOW, &[]).await;
    let (mut db, url) = (t.another_pool(2).await, t.url.clone());
    run_after(&mut db, "looking for scheduled events", async move || {
        let other = sea_orm::Database::connect(url).await.unwrap();
        assert_eq!(cancel(&other, "a").await, Cancelled);
    });
    let receiver = MemoryDelivery::new();
    let replaying = OutboxAdmin::new(db).relay_to(receiver.clone());
    replaying.replay().to_another_receiver().await.unwrap();
    assert_eq!(
        (t.count("hare_outbox").await, receiver.take().len()),
        (0, 0)
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn cancelling_an_event_that_may_be_a_change_raises_the_horizon(t: TestDb) {
    let change = json!({"model": "shop.Order", "operation": "update", "pk": 1});
    let message = OutboxMessage::new("shop.order.updated", &change).unwrap();
    let message = message.not_before(chrono::Utc::now() + HOUR);
    schedule(&t.db, message.schedule_key("a")).await;
    assert_eq!(cancel(&t.db, "a").await, Cancelled);
    let horizons = "hare_horizon WHERE topic = 'shop.order.updated'";
    assert_eq!(t.count(horizons).await, 1);
}

#[on_every_backend]
async fn a_cleanup_prunes_the_keys_of_deleted_events(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    let sent = schedule(&t.db, overdue("sent")).await.event.sequence;
    schedule(&t.db, reminder("waiting")).await;
    setup.assert_sends(NOW, &[sent]).await;
    assert_eq!(clean_up(&t, &setup.clock).await, 1);
    assert_eq!(t.count("hare_schedule").await, 1);
    assert_eq!(cancel(&t.db, "sent").await, NotFound);
    assert_eq!(cancel(&t.db, "waiting").await, Cancelled);
}

#[on_backends(sqlite)]
async fn each_outbox_has_its_own_keys(t: TestDb) {
    #[hare_seaorm::outbox_event(table_name = "other_outbox")]
    pub struct Model {}

    let table = OutboxTable::new("other_outbox");
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    schedule(&t.db, reminder("a")).await;
    let other = OutboxMessage::for_outbox::<Entity>("reminder", "body").unwrap();
    let other = other
        .not_before(chrono::Utc::now() + HOUR)
        .schedule_key("a");
    let written = outbox::enqueue(&t.db, other).await.unwrap();
    assert_eq!(written.replaced, NotFound);
    let cancelled = outbox::cancel_for_outbox::<Entity>(&t.db, "a").await;
    assert_eq!(cancelled.unwrap(), Cancelled);
    assert_eq!(t.count("other_outbox").await, 0);
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_call_names_the_fix_and_leaves_the_transaction_usable(t: TestDb) {
    t.execute("DROP TABLE hare_schedule").await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let undated = message("reminder").schedule_key("a");
    assert_error(outbox::enqueue(&txn, undated).await, &["`not_before`"]);
    assert_error(outbox::cancel(&txn, "").await, &["schedule key", "empty"]);
    let fix = ["hare_schedule", "recommended_migrations"];
    assert_error(outbox::enqueue(&txn, reminder("a")).await, &fix);
    assert_error(outbox::cancel(&txn, "a").await, &fix);
    outbox::enqueue(&txn, message("plain")).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 1);
}
