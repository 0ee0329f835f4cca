//! PostgreSQL compiles no statement of a running relay or feed, whatever the statistics say.
//!
//! [JIT compilation](https://www.postgresql.org/docs/current/jit-decision.html) depends only on the
//! estimated cost, is repeated for each execution, and can take seconds.

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::feed::LiveFeed;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::Retention;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    CallableDelivery, OutboxRelay, Receiver, Subscription, TopicRouter, Transaction,
};
use hare_seaorm_tests::bench::{MINUTE, SECOND, message, relay, write_messages};
use hare_seaorm_tests::statements::pool_interrupted_by;
use hare_seaorm_tests::subscriptions::{HOUR, admin, empty_relay};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Server, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};

/// The planner takes each analyzed row for this many, so that it expects 60 million.
const MAGNIFICATION: u32 = 20_000;

/// The tables that grow with the number of events.
const TABLES: [&str; 5] = [
    "hare_outbox",
    "hare_delivery",
    "hare_inbox",
    "hare_attempt",
    "hare_schedule",
];

/// States of the queues at the time of an `ANALYZE`. Each assigns columns of 3,000 pending rows.
const SKEWS: [(&str, &str); 6] = [
    (
        "reminders, and the backlog of a deploy",
        "next_attempt_at = CASE WHEN sequence % 2 = 0 THEN now() + sequence * interval '1 h' END, \
         published_at = CASE WHEN sequence % 13 > 0 THEN now() END",
    ),
    ("nothing pending", "published_at = now()"),
    ("one hot key", "ordering_key = 'hot'"),
    (
        "leased retries",
        "ordering_key = sequence % 3, lease_until = now() + interval '1 year', attempts = 1, \
         last_error = 'refused', next_attempt_at = now() - sequence * interval '1 s'",
    ),
    (
        "dead letters",
        "dead_lettered_at = now() - sequence * interval '1 h', releases_key = sequence % 100 > 0",
    ),
    (
        "parked events",
        "ordering_key = sequence % 3, next_attempt_at = '9999-01-01 00:00:00.000001+00'",
    ),
];

/// Parts of the statements that each run must have covered. It checks all others too.
const COVERED: [&str; 12] = [
    "claiming events",
    "checking claimed keys",
    "recording deliveries",
    "recording failed deliveries",
    "looking for the next due time",
    "looking for paused topics",
    "parking blocked events",
    "checking parked events",
    "measuring the lag",
    "cleaning up",
    "pruning schedule keys",
    "DELETE FROM hare_attempt",
];

/// Enough for a statement to get its generic plan on each connection.
const MIN_CLAIMS: i64 = 40;

async fn handle(event: Model) -> Result<(), DeliveryError> {
    match event.topic.as_str() {
        "shop.failing" => Err(DeliveryError::failed("refused")),
        "shop.throttled" => Err(DeliveryError::throttled("quota", HOUR)),
        _ => Ok(()),
    }
}

/// Leaves the [`TABLES`] empty, with the statistics of large ones. `assignments` sets the state of
/// both queues.
async fn skew(t: &TestDb, assignments: &str) {
    let tables = TABLES.join(", ");
    let deletes = TABLES.map(|table| format!("DELETE FROM {table};")).concat();
    t.execute(&format!(
        "TRUNCATE {tables}; \
         INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key) \
         SELECT gen_random_uuid(), 'other', '{{}}', '{{}}', n FROM generate_series(1, 3000) AS n; \
         INSERT INTO hare_delivery \
         (sequence, subscription_id, id, topic, ordering_key, created_at) \
         SELECT sequence, 1, id, topic, ordering_key, created_at FROM hare_outbox; \
         UPDATE hare_outbox SET {assignments}; \
         UPDATE hare_delivery SET {assignments}; \
         INSERT INTO hare_inbox SELECT 'mail', id, now() - interval '1 day' FROM hare_outbox; \
         INSERT INTO hare_attempt \
         SELECT id, id, 1, now() - interval '1 day', 'relay', 'refused' FROM hare_outbox; \
         INSERT INTO hare_schedule SELECT 'hare_outbox', id, sequence, id FROM hare_outbox; \
         ANALYZE {tables}; \
         {deletes}"
    ))
    .await;
    t.execute(&format!(
        "UPDATE pg_class SET reltuples = reltuples * {MAGNIFICATION} \
         WHERE relname ~ '^({})' AND relkind IN ('r', 'i')",
        TABLES.join("|")
    ))
    .await;
    t.execute("SELECT pg_stat_statements_reset()").await;
}

async fn statements(t: &TestDb, condition: &str) -> Vec<String> {
    let query = format!("SELECT query FROM pg_stat_statements WHERE {condition}");
    let rows = t.rows(&query).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()))
}

async fn write_traffic(t: &TestDb) {
    let order = |key: &str| message("shop.order").ordering_key(key);
    let mut messages = vec![
        message("shop.failing").ordering_key("blocked"),
        message("shop.throttled"),
        message("shop.order"),
        message("mail").not_before(Utc::now() + HOUR),
    ];
    messages.extend((0..20).map(|n| order(["blocked", "a", "b", "c", "d", "e"][n % 6])));
    messages.extend((0..20).map(|_| order("blocked")));
    write_messages(t, messages).await;
}

fn retention() -> Retention {
    Retention::new().published(MINUTE).dead_lettered(MINUTE)
}

/// Runs the relay of `build` and a feed under each of the [`SKEWS`], until they have also run the
/// statements that contain `covered`.
async fn assert_never_compiled(covered: &[&str], build: fn(&DatabaseConnection) -> OutboxRelay) {
    let settings = [
        "--shared_preload_libraries=pg_stat_statements",
        "--autovacuum=off",
    ];
    let server = Server::start_with(Backend::Postgres, &settings).await;
    let t = TestDb::on_server(Backend::Postgres, server.url()).await;
    let has_jit = t.count("pg_jit_available() AS has_jit WHERE has_jit").await == 1;
    assert!(
        has_jit,
        "this test needs a server with JIT, such as Debian's"
    );
    t.execute("CREATE EXTENSION pg_stat_statements").await;
    let pool = t.another_pool(2).await;
    for (name, assignments) in SKEWS {
        skew(&t, assignments).await;
        let clock = TestClock::new();
        let relay = build(&pool)
            .clock(clock.clone())
            .poll_interval(SECOND)
            .lease(HOUR)
            .retry_base(HOUR);
        let running = relay.start().await.unwrap();
        let feed = LiveFeed::new(pool.clone()).poll_interval(Duration::from_millis(50));
        let listener = within(feed.listen().topics(["shop.*"]).start()).await;
        write_traffic(&t).await;
        eventually(async || {
            assert_eq!(statements(&t, "jit_functions > 0").await, [""; 0], "{name}");
            write_messages(&t, [message("shop.order").ordering_key("a")]).await;
            clock.advance(20 * SECOND);
            let seen = statements(&t, "true").await.concat();
            let claims = "pg_stat_statements, generate_series(1, calls) \
                          WHERE query ~ 'hare: claiming events'";
            let parts = COVERED.iter().chain(covered);
            let missing = Vec::from_iter(parts.filter(|part| !seen.contains(*part)));
            println!("{name}: waiting for {missing:?}");
            missing.is_empty() && t.count(claims).await >= MIN_CLAIMS
        })
        .await;
        admin(&t).status().await.unwrap();
        within(running.stop()).await;
        drop(listener.unwrap());
        assert_eq!(statements(&t, "jit_functions > 0").await, [""; 0], "{name}");
    }

    // The application's statements are still compiled, on each connection that the relay has used.
    let sessions = [pool.begin().await.unwrap(), pool.begin().await.unwrap()];
    for session in sessions {
        let scan = "SELECT max(topic) FROM hare_outbox";
        session.execute_unprepared(scan).await.unwrap();
        assert_eq!(statements(&t, "jit_functions > 0").await, [scan]);
        t.execute("SELECT pg_stat_statements_reset()").await;
        session.rollback().await.unwrap();
    }
}

#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn no_statement_of_a_direct_relay_is_compiled() {
    Box::pin(assert_never_compiled(&[], |db| {
        let limited = Receiver::new("shop", CallableDelivery::new(handle)).rate_limit(1000, SECOND);
        let router = TopicRouter::new()
            .route("shop.*", limited)
            .route("mail", CallableDelivery::new(handle));
        relay(db, router).previous_events().retention(retention())
    }))
    .await;
}

#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn no_statement_of_a_relay_with_subscriptions_is_compiled() {
    async fn once(_: &Transaction, event: Model) -> Result<(), DeliveryError> {
        handle(event).await
    }
    let covered = ["dispatching events", "DELETE FROM hare_inbox"];
    Box::pin(assert_never_compiled(&covered, |db| {
        let shop = Subscription::typed("shop", handle).topics(["shop.*"]);
        empty_relay(db)
            .subscribe(shop.rate_limit(1000, SECOND))
            .subscribe(Subscription::once("mail", db.clone(), once).topics(["mail"]))
            .retention(retention().inbox(HOUR))
    }))
    .await;
}

#[on_backends(postgres)]
async fn a_relay_that_freezes_after_a_query_does_not_block_a_migration(t: TestDb) {
    let migration = "SET lock_timeout = '20s'; ALTER TABLE hare_operation ADD COLUMN added int";
    let pool = pool_interrupted_by(&t, "looking for paused topics", migration).await;
    let relay = relay(&pool, CallableDelivery::new(handle)).statement_timeout(SECOND);
    // The first poll loses its connection.
    drop(relay.poll_once().await);
    assert_eq!(t.count("hare_operation WHERE added IS NULL").await, 0);
    write_messages(&t, [message("shop.order")]).await;
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
}
