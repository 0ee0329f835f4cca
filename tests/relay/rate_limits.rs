//! Rate limits per receiver, which all relays share through `hare_rate_limit`.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::ReceiverState;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, Receiver, TopicRouter};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, relay, relay_with_clock, sequences, write, write_keys,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::DatabaseConnection;

const HOUR: Duration = Duration::from_hours(1);

/// Slightly more than the time in which a limit of three per hour gains one token.
const ONE_TOKEN: Duration = Duration::from_mins(21);

/// Returns a relay whose only receiver, `mail`, accepts `events` events per hour.
fn hourly_relay(
    db: &DatabaseConnection,
    delivery: &MemoryDelivery,
    events: u32,
    clock: &TestClock,
) -> OutboxRelay {
    let receiver = Receiver::new("mail", delivery.clone()).rate_limit(events, HOUR);
    relay(db, receiver).clock(clock.clone())
}

async fn write_many(t: &TestDb, topic: &str, count: usize) {
    for _ in 0..count {
        write(t, topic, None).await;
    }
}

/// Flushes the relay and returns the number of delivered events.
async fn flush(relay: &OutboxRelay) -> usize {
    within(relay.flush(1_000)).await.unwrap().delivered
}

/// Returns the stored state of the only bucket.
async fn stored_time(t: &TestDb) -> i64 {
    let rows = t.rows("SELECT empty_at_us FROM hare_rate_limit").await;
    assert_eq!(rows.len(), 1);
    rows[0].try_get_by_index(0).unwrap()
}

/// Asserts that `count` events are unpublished, and that none has a lease, a claim or an attempt.
async fn assert_pending_and_untouched(t: &TestDb, count: usize) {
    let mut pending = t.outbox().await;
    pending.retain(|event| event.published_at.is_none());
    assert_eq!(pending.len(), count);
    for event in pending {
        assert_eq!((event.attempts, event.claims), (0, 0), "{event:?}");
        assert_eq!((event.lease_token, event.last_error), (None, None));
    }
}

fn sequences_of_key(events: &[Model], key: &str) -> Vec<i64> {
    events
        .iter()
        .filter(|event| event.ordering_key.as_deref() == Some(key))
        .map(|event| event.sequence)
        .collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_burst_is_sent_and_the_rest_is_released_without_an_attempt(t: TestDb) {
    write_many(&t, "mail", 5).await;
    let delivery = MemoryDelivery::new();
    let relay = hourly_relay(&t.db, &delivery, 3, &TestClock::new()).max_delivery_attempts(1);

    let outcome = within(relay.flush(100)).await.unwrap();
    assert_eq!(
        (outcome.delivered, outcome.failed, outcome.dead_lettered),
        (3, 0, 0)
    );
    assert_eq!(outcome.released, outcome.claimed - 3);
    assert_eq!(delivery.take().len(), 3);
    assert_pending_and_untouched(&t, 2).await;

    assert_eq!(
        relay.health().receivers[0].state,
        ReceiverState::RateLimited
    );
    assert_eq!(within(relay.poll_once()).await.unwrap().claimed, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn tokens_are_refilled_at_the_rate_and_up_to_the_burst(t: TestDb) {
    write_many(&t, "mail", 12).await;
    let clock = TestClock::new();
    let relay = hourly_relay(&t.db, &MemoryDelivery::new(), 3, &clock);
    assert_eq!(flush(&relay).await, 3);
    for (minutes, expected) in [(15, 0), (6, 1), (40, 2), (24 * 60, 3)] {
        clock.advance(minutes * MINUTE);
        assert_eq!(
            flush(&relay).await,
            expected,
            "after {minutes} more minutes"
        );
    }
    assert_pending_and_untouched(&t, 3).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_burst_can_differ_from_the_rate_and_bounds_a_claim(t: TestDb) {
    write_many(&t, "mail", 8).await;
    let receiver = Receiver::new("mail", MemoryDelivery::new())
        .rate_limit(1, HOUR)
        .burst(4);
    let (relay, clock) = relay_with_clock(&t.db, receiver);
    let outcome = within(relay.poll_once()).await.unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (4, 4));
    clock.advance(HOUR + MINUTE);
    assert_eq!(flush(&relay).await, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn concurrent_relays_share_one_limit(t: TestDb) {
    write_many(&t, "mail", 24).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let mut relays = Vec::new();
    for _ in 0..4 {
        let pool = t.another_pool(2).await;
        relays.push(hourly_relay(&pool, &delivery, 7, &clock).batch_size(2));
    }
    // In the first round, the relays also race to create the bucket.
    for round in 0..2 {
        let delivered = join_all(relays.iter().map(flush)).await;
        assert_eq!(
            delivered.iter().sum::<usize>(),
            7,
            "round {round}: {delivered:?}"
        );
        assert_eq!(delivery.take().len(), 7);
        clock.advance(2 * HOUR);
    }
    assert_pending_and_untouched(&t, 10).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_new_relay_finds_the_bucket_empty_and_does_not_change_it(t: TestDb) {
    write_many(&t, "mail", 4).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    assert_eq!(flush(&hourly_relay(&t.db, &delivery, 3, &clock)).await, 3);
    let before = stored_time(&t).await;
    assert_eq!(flush(&hourly_relay(&t.db, &delivery, 3, &clock)).await, 0);
    assert_eq!(stored_time(&t).await, before);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn events_of_a_key_stay_in_order(t: TestDb) {
    let [a1, b1, a2, a3, b2, a4, b3] = write_keys(&t, ["a", "b", "a", "a", "b", "a", "b"]).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = hourly_relay(&t.db, &delivery, 3, &clock);
    for expected in [3, 1, 1, 1, 1] {
        assert_eq!(flush(&relay).await, expected);
        clock.advance(ONE_TOKEN);
    }
    let events = delivery.take();
    assert_eq!(sequences_of_key(&events, "a"), [a1, a2, a3, a4]);
    assert_eq!(sequences_of_key(&events, "b"), [b1, b2, b3]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn other_routes_are_not_limited(t: TestDb) {
    write_many(&t, "mail", 5).await;
    write_many(&t, "search", 5).await;
    let mail = MemoryDelivery::new();
    let search = MemoryDelivery::new();
    let router = TopicRouter::new()
        .route(
            "mail",
            Receiver::new("mail", mail.clone()).rate_limit(3, HOUR),
        )
        .default_route(search.clone());
    let relay = relay(&t.db, router);
    assert_eq!(flush(&relay).await, 8);
    assert_eq!((mail.take().len(), search.take().len()), (3, 5));

    write_many(&t, "search", 4).await;
    assert_eq!(flush(&relay).await, 4);
    assert_pending_and_untouched(&t, 2).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn each_name_has_its_own_bucket(t: TestDb) {
    write_many(&t, "mail", 5).await;
    // MySQL's default collations consider the first three names equal.
    let longest = "m".repeat(200);
    for name in ["mail", "Mail", "maíl", longest.as_str()] {
        let receiver = Receiver::new(name, MemoryDelivery::new()).rate_limit(1, HOUR);
        assert_eq!(flush(&relay(&t.db, receiver)).await, 1, "{name}");
    }
    assert_eq!(t.count("hare_rate_limit").await, 4);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_raised_limit_applies_at_once(t: TestDb) {
    write_many(&t, "mail", 5).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    assert_eq!(flush(&hourly_relay(&t.db, &delivery, 1, &clock)).await, 1);

    let raised = hourly_relay(&t.db, &delivery, 12, &clock);
    assert_eq!(flush(&raised).await, 0);
    clock.advance(11 * MINUTE);
    assert_eq!(flush(&raised).await, 2);
}

#[on_every_backend]
async fn a_clock_that_steps_back_blocks_for_one_interval(t: TestDb) {
    write_many(&t, "mail", 3).await;
    let delivery = MemoryDelivery::new();
    let ahead = TestClock::new();
    ahead.advance(24 * HOUR);
    assert_eq!(flush(&hourly_relay(&t.db, &delivery, 3, &ahead)).await, 3);

    write_many(&t, "mail", 3).await;
    let clock = TestClock::new();
    let relay = hourly_relay(&t.db, &delivery, 3, &clock);
    assert_eq!(flush(&relay).await, 0);
    clock.advance(ONE_TOKEN);
    assert_eq!(flush(&relay).await, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_started_relay_resumes_when_tokens_are_refilled(t: TestDb) {
    write_many(&t, "mail", 5).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let handle = hourly_relay(&t.db, &delivery, 3, &clock)
        .start()
        .await
        .unwrap();
    within(delivery.wait_for(3)).await;
    eventually(async || {
        let health = handle.health();
        let is_limited = health
            .receivers
            .iter()
            .any(|receiver| receiver.state == ReceiverState::RateLimited);
        is_limited
            && t.count("hare_outbox WHERE published_at IS NULL AND lease_token IS NOT NULL")
                .await
                == 0
    })
    .await;
    assert_eq!(delivery.events().len(), 3);

    clock.advance(HOUR);
    within(delivery.wait_for(5)).await;
    within(handle.stop()).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_every_backend]
async fn without_the_table_nothing_is_sent_and_the_error_names_the_migration(t: TestDb) {
    t.execute("ALTER TABLE hare_rate_limit RENAME TO hidden")
        .await;
    let written = write_keys(&t, ["a", "a"]).await;
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = hourly_relay(&t.db, &delivery, 3, &clock);

    let error = within(relay.poll_once()).await.unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    assert!(
        error
            .to_string()
            .contains("`hare_seaorm_migration::recommended_migrations()`"),
        "{error}"
    );
    assert!(delivery.events().is_empty());
    assert_pending_and_untouched(&t, 2).await;

    t.execute("ALTER TABLE hidden RENAME TO hare_rate_limit")
        .await;
    clock.advance(HOUR);
    assert_eq!(flush(&relay).await, 2);
    assert_eq!(sequences(&delivery.take()), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_receiver_without_a_limit_needs_no_table(t: TestDb) {
    t.execute("DROP TABLE hare_rate_limit").await;
    write_many(&t, "mail", 2).await;
    let receiver = Receiver::new("mail", MemoryDelivery::new()).concurrency(2);
    assert_eq!(flush(&relay(&t.db, receiver)).await, 2);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_waits_for_the_limit(t: TestDb) {
    let written = write_keys(&t, ["a"; 5]).await;
    assert_eq!(flush(&relay(&t.db, MemoryDelivery::new())).await, 5);
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = hourly_relay(&t.db, &delivery, 3, &clock);

    let refill = async {
        delivery.wait_for(3).await;
        assert_eq!(t.count("hare_rate_limit").await, 1);
        assert_eq!(delivery.events().len(), 3);
        // The replay may start its wait after an advance, so one advance is not enough.
        eventually(async || {
            clock.advance(ONE_TOKEN);
            delivery.events().len() == 5
        })
        .await;
    };
    let replay = relay.replay().to_another_receiver().into_future();
    let (replayed, ()) = within(async { tokio::join!(replay, refill) }).await;
    assert_eq!(replayed.unwrap(), 5);
    assert_eq!(sequences(&delivery.take()), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_short_wait_keeps_the_claim(t: TestDb) {
    write_many(&t, "mail", 3).await;
    let receiver = Receiver::new("mail", MemoryDelivery::new())
        .rate_limit(10, SECOND)
        .burst(1);
    let outcome = within(relay(&t.db, receiver).poll_once()).await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.released),
        (3, 3, 0)
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_rate_holds_in_real_time(t: TestDb) {
    write_many(&t, "mail", 30).await;
    let receiver = Receiver::new("mail", MemoryDelivery::new())
        .rate_limit(50, SECOND)
        .burst(1);
    let relay = relay(&t.db, receiver);
    let started_at = Instant::now();
    assert_eq!(flush(&relay).await, 30);
    // 29 intervals of 20 ms, less a margin for the resolution of the database's clock.
    let elapsed = started_at.elapsed();
    assert!(elapsed >= Duration::from_millis(570), "{elapsed:?}");
}
