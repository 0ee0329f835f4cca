//! The history of failed attempts, which operators use to diagnose an event.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Retention, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, message, relay, relay_with_clock, row, write, write_messages,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

const DAY: Duration = Duration::from_hours(24);

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_lists_the_failed_attempts_of_an_event(t: TestDb) {
    let event = write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.name("mailer");
    for error in ["no answer", "too many requests"] {
        receiver.fail_next_with(DeliveryError::failed(error));
        assert_eq!(relay.flush(10).await.unwrap().failed, 1);
        clock.advance(10 * MINUTE);
    }
    // A send to an unavailable receiver does not count as an attempt.
    receiver.fail_next_with(DeliveryError::unavailable("away"));
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    clock.advance(10 * MINUTE);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);

    let admin = OutboxAdmin::new(t.db.clone());
    let shown = admin.show(row(&t, event).await.id).await.unwrap().unwrap();
    let attempts = &shown.failed_attempts;
    let summaries: Vec<_> = attempts
        .iter()
        .map(|attempt| {
            (
                attempt.number,
                attempt.relay.as_str(),
                attempt.error.as_str(),
            )
        })
        .collect();
    assert_eq!(
        summaries,
        [
            (1, "mailer", "no answer"),
            (2, "mailer", "too many requests")
        ]
    );
    assert_eq!(
        (attempts[1].failed_at - attempts[0].failed_at).num_minutes(),
        10,
        "{attempts:?}"
    );
}

#[on_every_backend]
async fn attempts_are_kept_for_a_month(t: TestDb) {
    let [old, new] = [
        write(&t, "mail.old", None).await,
        write(&t, "mail.new", None).await,
    ];
    let receiver = MemoryDelivery::new();
    let clock = TestClock::new();
    for (later, topic) in [(0, "mail.old"), (20, "mail.new"), (11, "mail.new")] {
        clock.advance(later * DAY);
        receiver.fail_next(1);
        let relay = relay(&t.db, receiver.clone())
            .clock(clock.clone())
            .topics([topic]);
        assert_eq!(relay.flush(10).await.unwrap().failed, 1);
    }
    let admin = OutboxAdmin::new(t.db.clone());
    let mut kept = Vec::new();
    for event in [old, new] {
        kept.push(
            admin
                .show(row(&t, event).await.id)
                .await
                .unwrap()
                .unwrap()
                .failed_attempts
                .len(),
        );
    }
    assert_eq!(kept, [0, 2]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_poll_that_cannot_record_an_attempt_fails_and_keeps_the_outcome(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let (relay, _clock) = relay_with_clock(&t.db, receiver.clone());
    relay.flush(10).await.unwrap();
    t.execute("DROP TABLE hare_attempt").await;
    let event = write(&t, "mail.sent", None).await;
    receiver.fail_next(1);
    let error = relay.flush(10).await.unwrap_err().to_string();
    assert!(error.contains("`hare_attempt`"), "{error}");
    assert_eq!(row(&t, event).await.attempts, 1);
}

#[on_backends(sqlite)]
async fn a_failure_to_record_an_attempt_fails_the_poll_but_keeps_the_outcome(t: TestDb) {
    t.execute(
        "CREATE TRIGGER refuse BEFORE INSERT ON hare_attempt \
         BEGIN SELECT RAISE(ABORT, 'no room for attempts'); END",
    )
    .await;
    let event = write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    let error = relay(&t.db, receiver).flush(10).await.unwrap_err();
    assert!(
        error.to_string().contains("recording failed attempts"),
        "{error}"
    );
    assert_eq!(row(&t, event).await.attempts, 1);
}

/// Makes the first attempt at each event fail with an error that quotes personal data.
fn quoting_receiver() -> MemoryDelivery {
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|event: &Model| {
        let error = DeliveryError::failed("422: invalid address ada@example.com");
        (event.attempts == 0).then_some(error)
    });
    receiver
}

/// Fails all events once, and checks that this has recorded `attempts` in total.
async fn fail_all(t: &TestDb, relay: &OutboxRelay, attempts: i64) {
    relay.flush(10).await.unwrap();
    assert_eq!(t.count("hare_attempt").await, attempts);
}

#[on_every_backend]
async fn a_cleanup_deletes_the_attempts_of_a_removed_subscription_with_their_event(t: TestDb) {
    let clock = TestClock::new();
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("gone", quoting_receiver()).topics(["gone"]))
        .subscribe(Subscription::new("kept", quoting_receiver()).topics(["kept"]))
        .clock(clock.clone());
    write(&t, "gone", None).await;
    let kept = write(&t, "kept", None).await;
    fail_all(&t, &relay, 2).await;
    let admin = OutboxAdmin::new(t.db.clone()).clock(clock.clone());
    admin.remove_subscription("gone").await.unwrap();
    clock.advance(MINUTE);
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 1);
    assert_eq!(t.count("hare_attempt").await, 1);
    let shown = admin.subscription("kept").await.unwrap();
    let shown = shown.show(row(&t, kept).await.id).await.unwrap().unwrap();
    assert_eq!(shown.failed_attempts.len(), 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn every_way_to_delete_an_event_deletes_its_attempts(t: TestDb) {
    let (relay, clock) = relay_with_clock(&t.db, quoting_receiver());
    let relay = relay.topic_retention("zero", Retention::new().published(Duration::ZERO));
    let debounced = message("debounced").debounce("key", Duration::ZERO, Duration::ZERO);
    let dead = |topic| message(topic).max_attempts(1);
    let messages = [debounced, dead("a"), dead("b"), message("zero")];
    write_messages(&t, messages).await;
    clock.advance(MINUTE);
    fail_all(&t, &relay, 4).await;

    write_messages(&t, [message("debounced").debounce("key", DAY, DAY)]).await;
    assert_eq!(t.count("hare_attempt").await, 3, "a debounce");
    let filter = DeadLetterFilter::all().topics(["a"]);
    admin(&t)
        .clock(clock.clone())
        .dead_letters()
        .remove(&filter)
        .await
        .unwrap();
    assert_eq!(t.count("hare_attempt").await, 2, "a deleted dead letter");
    clock.advance(10 * MINUTE);
    admin(&t)
        .clock(clock.clone())
        .cleanup_dead_lettered(Duration::ZERO)
        .await
        .unwrap();
    assert_eq!(t.count("hare_attempt").await, 1, "an old dead letter");
    let relay = relay.topics(["zero"]);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    assert_eq!(t.count("hare_attempt").await, 0, "a retention of zero");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn old_attempts_are_deleted_without_another_failure(t: TestDb) {
    let (relay, clock) = relay_with_clock(&t.db, quoting_receiver());
    write(&t, "mail", None).await;
    fail_all(&t, &relay, 1).await;
    clock.advance(29 * DAY);
    admin(&t)
        .clock(clock.clone())
        .cleanup_published(365 * DAY)
        .await
        .unwrap();
    assert_eq!(t.count("hare_attempt").await, 1);
    clock.advance(2 * DAY);
    admin(&t)
        .clock(clock.clone())
        .cleanup_published(365 * DAY)
        .await
        .unwrap();
    assert_eq!(t.count("hare_attempt").await, 0, "a cleanup");

    write(&t, "mail", None).await;
    fail_all(&t, &relay, 1).await;
    let running = relay.start().await.unwrap();
    eventually(async || {
        clock.advance(31 * DAY);
        t.count("hare_attempt").await == 0
    })
    .await;
    running.stop().await;
    assert_eq!(t.count("hare_outbox").await, 2);
}
