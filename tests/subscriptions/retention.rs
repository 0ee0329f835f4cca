//! Events stay in the outbox while a subscription needs them, and their rows are deleted with them.

use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{DeadLetterFilter, Retention};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, Start, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, Seen, foreign_token, row, sequences, set, write, write_keys,
};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, clean_up, dead_letters_of, empty_relay, flush, permanent, relay_for, taken,
    taken_by_key,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

/// Advances `clock` an hour at a time until the outbox has exactly these events.
async fn advance_until_left(t: &TestDb, clock: &TestClock, expected: &[i64]) {
    eventually(async || {
        clock.advance(HOUR);
        sequences(&t.outbox().await) == expected
    })
    .await;
}

#[on_every_backend]
async fn a_cleanup_keeps_the_pending_events_and_dead_letters_of_any_subscription(t: TestDb) {
    let [_, failed, dead] = write_keys(&t, [""; 3]).await;
    let (subscribed, [mail, _]) = relay_for(&t.db, ["mail", "search"]);
    mail.fail_when(move |event: &Model| match event.sequence {
        sequence if sequence == failed => Some(DeliveryError::failed("refused")),
        sequence if sequence == dead => Some(permanent()),
        _ => None,
    });
    let clock = TestClock::new();
    let subscribed = subscribed.clock(clock.clone());
    assert_eq!(flush(&subscribed).await.delivered, 4);
    let cleaner = admin(&t).clock(clock.clone());
    clock.advance(2 * MINUTE);
    assert_eq!(
        cleaner
            .cleanup_published(Duration::ZERO)
            .count()
            .await
            .unwrap(),
        1
    );
    assert_eq!(clean_up(&t, &clock).await, 1);
    assert_eq!(sequences(&t.outbox().await), [failed, dead]);
    assert_eq!(t.count("hare_delivery").await, 4);

    mail.recover();
    assert_eq!(flush(&subscribed).await.delivered, 1);
    assert_eq!(clean_up(&t, &clock).await, 1);
    assert_eq!(cleaner.cleanup_dead_lettered(HOUR).await.unwrap(), 0);
    assert_eq!(
        cleaner.cleanup_dead_lettered(MINUTE).count().await.unwrap(),
        1
    );
    assert_eq!(cleaner.cleanup_dead_lettered(MINUTE).await.unwrap(), 1);
    assert_eq!(
        sequences(&t.outbox().await),
        [dead],
        "only the subscription's row is deleted"
    );
    assert_eq!(clean_up(&t, &clock).await, 1);
    assert_eq!(t.count("hare_delivery").await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn retention_keeps_an_event_until_an_unserved_subscription_has_received_it(t: TestDb) {
    admin(&t)
        .create_subscription("mail")
        .topics(["mail"])
        .await
        .unwrap();
    for keep in [Duration::ZERO, HOUR] {
        let needed = write(&t, "mail", None).await;
        let unneeded = write(&t, "other", None).await;
        let (relay, [search]) = relay_for(&t.db, ["search"]);
        let clock = TestClock::new();
        let handle = relay
            .retention(Retention::new().published(keep))
            .clock(clock.clone())
            .start()
            .await
            .unwrap();
        within(clock.until_idle()).await;
        assert_eq!(taken_by_key(&search), [needed, unneeded]);
        advance_until_left(&t, &clock, &[needed]).await;
        assert_eq!(t.count("hare_delivery").await, 2);

        let mail = MemoryDelivery::new();
        let shared = mail.clone();
        flush(
            &empty_relay(&t.db)
                .serve_subscriptions("mail", move |name| Subscription::new(name, shared.clone())),
        )
        .await;
        assert_eq!(taken(&mail), [needed]);
        advance_until_left(&t, &clock, &[]).await;
        within(handle.stop()).await;
        assert_eq!(t.count("hare_delivery").await, 0);
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_expired_dead_letter_is_deleted_from_its_subscription_and_unblocks_its_key(t: TestDb) {
    let [dead, blocked] = write_keys(&t, ["k", "k"]).await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_next_with(permanent());
    let clock = TestClock::new();
    let handle = relay
        .retention(Retention::new().dead_lettered(HOUR))
        .clock(clock.clone())
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    assert_eq!(dead_letters_of(&t, "mail").await.len(), 1);

    clock.advance(2 * HOUR);
    within(mail.wait_for(1)).await;
    within(handle.stop()).await;
    assert_eq!(taken(&mail), [blocked]);
    assert!(dead_letters_of(&t, "mail").await.is_empty());
    assert_eq!(sequences(&t.outbox().await), [dead, blocked]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_was_deleted_by_hand_becomes_a_dead_letter(t: TestDb) {
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    relay.register_subscriptions().await.unwrap();
    let [deleted, blocked, other] = write_keys(&t, ["a", "a", "b"]).await;
    flush(&relay_for(&t.db, ["search"]).0).await;
    let id = row(&t, deleted).await.id;
    t.execute(&format!(
        "DELETE FROM hare_outbox WHERE sequence = {deleted}"
    ))
    .await;

    assert_eq!(flush(&relay).await.dead_lettered, 1);
    assert_eq!(taken(&mail), [other]);
    let letter = dead_letters_of(&t, "mail").await.remove(0);
    assert_eq!(letter.id, id);
    assert!(
        letter
            .last_error
            .unwrap()
            .contains("deleted from the outbox")
    );

    let handle = admin(&t).subscription("mail").await.unwrap();
    assert_eq!(
        handle
            .dead_letters()
            .remove(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    flush(&relay).await;
    assert_eq!(taken(&mail), [blocked]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_with_a_reused_sequence_replaces_the_rows_of_the_old_one(t: TestDb) {
    let [sequence] = write_keys(&t, ["old"]).await;
    let old_id = row(&t, sequence).await.id;
    let (relay, deliveries) = relay_for(&t.db, ["delivered", "failed", "dead"]);
    deliveries[1].fail_next(1);
    deliveries[2].fail_next_with(permanent());
    assert_eq!(flush(&relay).await.delivered, 1);
    deliveries[0].take();

    // The state after a `TRUNCATE` and another write.
    let other_event = format!(
        "id = {}, topic = 'new', ordering_key = 'new', published_at = NULL, leased_by = NULL",
        foreign_token(&t)
    );
    set(&t, sequence, &other_event).await;
    assert_eq!(flush(&relay).await.delivered, 3);
    for delivery in deliveries {
        let event = delivery.take().remove(0);
        assert_ne!(event.id, old_id);
        assert_eq!(
            (event.topic.as_str(), event.ordering_key.as_deref()),
            ("new", Some("new"))
        );
        assert_eq!((event.attempts, event.last_error), (0, None));
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn retention_returns_to_the_events_that_expired_while_a_copy_suspended_it(t: TestDb) {
    let admin = admin(&t);
    admin
        .create_subscription("unserved")
        .topics(["other"])
        .start_at(Start::Retained)
        .await
        .unwrap();
    write_keys(&t, ["k"]).await;
    let mut db = t.another_pool(4).await;
    let mut seen = Seen::watch(&mut db);
    let clock = TestClock::new();
    let relay = relay_for(&db, ["mail"])
        .0
        .retention(Retention::new().published(MINUTE));
    let handle = relay.clock(clock.clone()).start().await.unwrap();
    within(clock.until_idle()).await;
    clock.advance(HOUR);
    seen.wait_for("cleaning up").await;

    admin.remove_subscription("unserved").await.unwrap();
    let mut elapsed = HOUR;
    eventually(async || {
        // The daily full sweep would delete the event in any case.
        if elapsed < 23 * HOUR {
            elapsed += MINUTE;
            clock.advance(MINUTE);
        }
        t.count("hare_outbox").await == 0
    })
    .await;
    within(handle.stop()).await;
}
