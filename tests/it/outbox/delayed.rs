//! Delayed events, and events with their own attempt limit.

use std::time::{Duration, SystemTime};

use chrono::{DateTime, TimeDelta, Utc};
use hare_seaorm::outbox::{enqueue, enqueue_many};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

fn message(topic: &str) -> OutboxMessage {
    OutboxMessage::new(topic, &1).unwrap()
}

fn relay(t: &TestDb) -> (OutboxRelay, MemoryDelivery, TestClock) {
    let (delivery, clock) = (MemoryDelivery::new(), TestClock::new());
    let relay = OutboxRelay::new(t.db.clone(), delivery.clone())
        .retry_jitter(0.0)
        .clock(clock.clone());
    (relay, delivery, clock)
}

const HOUR: Duration = Duration::from_hours(1);

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_is_not_delivered_before_its_time_and_holds_its_key(t: TestDb) {
    let in_an_hour = Utc::now() + TimeDelta::hours(1);
    let delayed = enqueue(
        &t.db,
        message("delayed").ordering_key("k").not_before(in_an_hour),
    )
    .await
    .unwrap()
    .event;
    let difference = (delayed.next_attempt_at.expect("a due time") - in_an_hour)
        .num_microseconds()
        .unwrap();
    assert!(
        difference.abs() <= 1,
        "the time must be stored with microsecond precision: {difference}"
    );
    enqueue(&t.db, message("behind it").ordering_key("k"))
        .await
        .unwrap();
    enqueue(&t.db, message("free")).await.unwrap();
    let (relay, delivery, clock) = relay(&t);
    relay.flush(10).await.unwrap();
    assert_eq!(delivery.topics(), ["free"]);
    clock.advance(HOUR + Duration::from_secs(60));
    relay.flush(10).await.unwrap();
    assert_eq!(delivery.topics(), ["free", "delayed", "behind it"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn not_before_accepts_any_time_zone_and_precision(t: TestDb) {
    let zoned: DateTime<chrono::FixedOffset> = "2020-02-29T01:02:03.5+05:30".parse().unwrap();
    let past = SystemTime::UNIX_EPOCH;
    let far: DateTime<Utc> = "9999-12-31T23:59:59Z".parse().unwrap();
    let nanos: DateTime<Utc> = "2020-02-29T01:02:03.000000999Z".parse().unwrap();
    let messages = [
        message("zoned").not_before(zoned),
        message("past").not_before(past),
        message("far").not_before(far),
        message("nanos").not_before(nanos),
    ];
    let stored = enqueue_many(&t.db, messages).await.unwrap();
    assert_eq!(stored[0].event.next_attempt_at.unwrap(), zoned.to_utc());
    assert_eq!(stored[2].event.next_attempt_at.unwrap(), far);
    let (relay, delivery, _) = relay(&t);
    relay.flush(10).await.unwrap();
    assert_eq!(delivery.topics(), ["zoned", "past", "nanos"]);
}

#[on_backends(sqlite)]
async fn an_out_of_range_not_before_is_rejected(t: TestDb) {
    for time in ["0999-12-31T23:59:59Z", "+10000-01-01T00:00:00Z"] {
        let time: DateTime<Utc> = time.parse().unwrap();
        let error = enqueue(&t.db, message("t").not_before(time))
            .await
            .unwrap_err();
        assert!(
            matches!(&error, Error::Validation { what, .. } if what == "`not_before`"),
            "{error}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_every_backend]
async fn an_events_max_attempts_overrides_the_relays_limit(t: TestDb) {
    let (relay, delivery, clock) = relay(&t);
    let relay = relay.max_delivery_attempts(2);
    enqueue_many(
        &t.db,
        [
            message("eight").max_attempts(8),
            message("one").max_attempts(1),
            message("the relay's"),
        ],
    )
    .await
    .unwrap();
    delivery.fail_next(1000);
    let mut dead = Vec::new();
    for _ in 0..8 {
        relay.poll_once().await.unwrap();
        clock.advance(HOUR);
        dead.push(
            t.outbox()
                .await
                .iter()
                .filter(|event| event.dead_lettered_at.is_some())
                .count(),
        );
    }
    assert_eq!(dead, [1, 2, 2, 2, 2, 2, 2, 3]);
    assert_eq!(
        t.outbox()
            .await
            .iter()
            .map(|event| event.attempts)
            .collect::<Vec<_>>(),
        [8, 1, 2]
    );

    for attempts in [0, 10_001] {
        let error = enqueue(&t.db, message("t").max_attempts(attempts))
            .await
            .unwrap_err();
        assert!(
            matches!(&error, Error::Validation { what, .. } if what == "`max_attempts`"),
            "{error}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 3);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn ordering_keys_are_compared_byte_for_byte(t: TestDb) {
    let keys = [
        "Order-1",
        "order-1",
        "order-1 ",
        "órder-1",
        "order-1\u{301}",
    ];
    for key in keys {
        enqueue(&t.db, message(key).ordering_key(key))
            .await
            .unwrap();
        enqueue(&t.db, message("second").ordering_key(key))
            .await
            .unwrap();
    }
    let (relay, delivery, _) = relay(&t);
    // Each key is distinct, so the failure of the first event blocks no other key.
    delivery.fail_next(1);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.failed, outcome.delivered),
        (1, 2 * (keys.len() - 1))
    );
    assert_eq!(
        delivery
            .topics()
            .iter()
            .filter(|topic| *topic != "second")
            .collect::<Vec<_>>(),
        keys[1..].iter().collect::<Vec<_>>()
    );
}

#[on_backends(sqlite)]
async fn sqlite_stores_timestamps_as_fixed_width_text(t: TestDb) {
    for time in [
        "2026-12-01T12:00:00Z",
        "2026-12-01T12:00:00.5Z",
        "2026-12-01T12:00:00.000000999Z",
    ] {
        let time: DateTime<Utc> = time.parse().unwrap();
        enqueue(&t.db, message("t").not_before(time)).await.unwrap();
    }
    let texts = t
        .rows("SELECT next_attempt_at FROM hare_outbox ORDER BY sequence")
        .await;
    let texts: Vec<String> = texts
        .iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect();
    assert_eq!(
        texts,
        [
            "2026-12-01 12:00:00.000000+00:00",
            "2026-12-01 12:00:00.500000+00:00",
            "2026-12-01 12:00:00.000000+00:00"
        ]
    );
}
