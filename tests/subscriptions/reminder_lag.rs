//! The lag of a scheduled event counts from its due time, whatever has happened to it since.

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::MemoryDelivery;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm_tests::bench::{MINUTE, at, message, relay, set, write_messages};
use hare_seaorm_tests::subscriptions::{admin, flush, relay_for, status_of};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};

/// Writes an event that was scheduled 14 days ago, and has been due for a minute.
async fn write_reminder(t: &TestDb) -> i64 {
    let reminder = message("reminder")
        .ordering_key("k")
        .not_before(Utc::now() - MINUTE);
    let sequence = write_messages(t, [reminder]).await[0];
    let created_at = at(t, -14.0 * 86_400.0);
    set(t, sequence, &format!("created_at = {created_at}")).await;
    sequence
}

/// Returns the assignments that put a failed event in each state that has replaced its due time.
fn states(t: &TestDb) -> [String; 5] {
    let zone = match t.backend {
        Backend::Postgres | Backend::Sqlite => "+00:00",
        Backend::MariaDb | Backend::MySql => "",
    };
    [
        "attempts = 1".to_owned(),
        "attempts = 0, last_error = 'deferred: throttled'".to_owned(),
        format!("last_error = NULL, next_attempt_at = '9999-01-01 00:00:00.000001{zone}'"),
        // A claim clears the due time of a parked event.
        "next_attempt_at = NULL".to_owned(),
        "last_error = 'receiver unavailable: 503'".to_owned(),
    ]
}

#[track_caller]
fn assert_is_a_minute(lag: Option<Duration>, state: &str) {
    let is_a_minute = lag.is_some_and(|lag| (MINUTE / 2..3 * MINUTE).contains(&lag));
    assert!(is_a_minute, "{lag:?} with {state}");
}

#[on_every_backend]
async fn the_scheduled_wait_is_not_part_of_a_direct_relays_lag(t: TestDb) {
    let sequence = write_reminder(&t).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next(1);
    let relay = relay(&t.db, delivery).retry_base(MINUTE);
    assert_eq!(flush(&relay).await.failed, 1);
    for state in states(&t) {
        set(&t, sequence, &state).await;
        let status = admin(&t).status().await.unwrap();
        assert_is_a_minute(status.total.oldest_pending_age, &state);
    }
    for value in ["\"soon\"", "null", "\"99999999999999999999\""] {
        let headers = format!(r#"headers = '{{"hare-not-before-ms":{value}}}'"#);
        set(&t, sequence, &headers).await;
        assert_eq!(
            admin(&t).status().await.unwrap().total.pending,
            1,
            "{value}"
        );
    }
}

#[on_every_backend]
async fn the_scheduled_wait_is_not_part_of_a_subscriptions_lag(t: TestDb) {
    let sequence = write_reminder(&t).await;
    // A stored event can lack the header.
    set(&t, sequence, "headers = '{}'").await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_next(1);
    assert_eq!(flush(&relay).await.failed, 1);
    let subscription = admin(&t).subscription("mail").await.unwrap();
    for state in states(&t) {
        t.execute(&format!("UPDATE hare_delivery SET {state}"))
            .await;
        assert_is_a_minute(status_of(&t, "mail").await.lag, &state);
        let status = subscription.status().await.unwrap();
        assert_is_a_minute(status.total.oldest_pending_age, &state);
    }
}

#[on_every_backend]
async fn a_reminder_that_has_just_become_due_does_not_hide_an_older_event(t: TestDb) {
    write_reminder(&t).await;
    let stuck = write_messages(&t, [message("reminder")]).await[0];
    set(&t, stuck, &format!("created_at = {}", at(&t, -3_600.0))).await;
    let assert_is_an_hour = |age: Option<Duration>, source: &str| {
        let is_an_hour = age.is_some_and(|age| (59 * MINUTE..63 * MINUTE).contains(&age));
        assert!(is_an_hour, "{age:?} in {source}");
    };
    let status = admin(&t).status().await.unwrap();
    assert_is_an_hour(status.total.oldest_pending_age, "the outbox's status");

    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_when(|_| Some(DeliveryError::throttled("429", MINUTE)));
    flush(&relay).await;
    assert_is_an_hour(status_of(&t, "mail").await.lag, "the list of subscriptions");
    let subscription = admin(&t).subscription("mail").await.unwrap();
    let status = subscription.status().await.unwrap();
    assert_is_an_hour(status.total.oldest_pending_age, "the subscription's status");
}

#[on_every_backend]
async fn each_subscription_has_the_lag_of_its_own_due_events(t: TestDb) {
    for name in ["idle", "later", "prompt", "undue"] {
        admin(&t).create_subscription(name).await.unwrap();
    }
    write_messages(&t, [message("first"), message("second")]).await;
    let (hour_ago, minute_ago, tomorrow) = (at(&t, -3_600.0), at(&t, -60.0), at(&t, 86_400.0));
    for (name, topic, created_at, due_at) in [
        ("later", "first", &hour_ago, tomorrow.as_str()),
        ("later", "second", &minute_ago, "NULL"),
        ("prompt", "first", &minute_ago, "NULL"),
        ("undue", "first", &hour_ago, tomorrow.as_str()),
    ] {
        t.execute(&format!(
            "INSERT INTO hare_delivery \
             (sequence, subscription_id, id, topic, created_at, next_attempt_at) \
             SELECT o.sequence, s.id, o.id, o.topic, {created_at}, {due_at} \
             FROM hare_outbox AS o JOIN hare_subscription AS s ON o.topic = '{topic}' \
             AND s.outbox = 'hare_outbox' AND s.name = '{name}'"
        ))
        .await;
    }
    for (name, pending, minutes) in [
        ("idle", 0, None),
        ("later", 2, Some(1)),
        ("prompt", 1, Some(1)),
        ("undue", 1, Some(0)),
    ] {
        let rounded = |lag: Option<Duration>| lag.map(|lag| (lag.as_secs() + 10) / 60);
        let listed = status_of(&t, name).await;
        assert_eq!(
            (listed.pending, rounded(listed.lag)),
            (pending, minutes),
            "{name}"
        );
        let subscription = admin(&t).subscription(name).await.unwrap();
        let total = subscription.status().await.unwrap().subscriptions[0].counts;
        assert_eq!(
            (total.pending, rounded(total.oldest_pending_age)),
            (pending, minutes),
            "{name}"
        );
    }
}

#[on_backends(sqlite)]
async fn the_scheduled_wait_does_not_count_towards_max_unavailable(t: TestDb) {
    for error in [
        || DeliveryError::throttled("429", MINUTE),
        || DeliveryError::unavailable("503"),
    ] {
        t.execute("DELETE FROM hare_outbox").await;
        let sequence = write_reminder(&t).await;
        set(&t, sequence, "last_error = 'deferred: throttled'").await;
        let delivery = MemoryDelivery::new();
        delivery.fail_when(move |_| Some(error()));
        let outcome = flush(&relay(&t.db, delivery)).await;
        assert!(outcome.claimed > 0 && outcome.failed == 0, "{outcome:?}");
    }
}
