//! A database that does not answer stalls neither the relay nor its shutdown.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::{Error, InProcessWakeup, MemoryDelivery, OutboxRelay, OutboxWakeup};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, manual_delivery, open_connections, relay, relay_with_clock, sequences,
    write_keys,
};
use hare_seaorm_tests::database::{until_sessions_wait_for_a_lock, until_someone_waits_for_a_lock};
use hare_seaorm_tests::silence::Silence;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Server, TestDb, logs, on_backends, within};
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection};

use super::lease::until_renewed;

/// Longer than any test waits.
const HOUR: Duration = Duration::from_hours(1);

/// Locks the outbox table until the returned session is closed.
async fn lock_outbox(t: &TestDb) -> DatabaseConnection {
    let session = t.another_pool(1).await;
    let lock = match t.backend {
        Backend::Postgres => "BEGIN; LOCK TABLE hare_outbox",
        Backend::MariaDb | Backend::MySql => "LOCK TABLES hare_outbox WRITE",
        Backend::Sqlite => "BEGIN IMMEDIATE",
    };
    session.execute_unprepared(lock).await.unwrap();
    session
}

/// Runs a relay on a one-connection pool whose connection goes silent at the first statement that
/// contains `text`.
async fn survives_silence_at(t: &TestDb, text: &str) {
    logs::listen();
    let events = write_keys(t, ["a", "a", ""]).await;
    let (pool, silence) = Silence::pool(t, 1).await;
    silence.at(text);
    let receiver = MemoryDelivery::new();
    let relay = relay(&pool, receiver.clone()).statement_timeout(2 * SECOND);
    let handle = relay.poll_interval(SECOND / 10).start().await.unwrap();
    silence.until_closed(1).await;
    logs::named("hare.statement_timed_out", &"hare_outbox").await;
    eventually(async || t.count("hare_outbox WHERE published_at IS NULL").await == 0).await;
    within(handle.stop()).await;
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    assert_eq!(delivered, events, "each event is delivered once");
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_connection_that_goes_silent_in_a_claim_is_replaced(t: TestDb) {
    survives_silence_at(&t, "hare: claiming events").await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_connection_that_goes_silent_while_recording_is_replaced(t: TestDb) {
    survives_silence_at(&t, "hare: recording deliveries").await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_connection_that_goes_silent_while_unparking_is_replaced(t: TestDb) {
    survives_silence_at(&t, "hare: checking parked events").await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_connection_that_goes_silent_in_the_schema_check_is_replaced(t: TestDb) {
    let catalogue = if t.backend == Backend::Postgres {
        "attisdropped"
    } else {
        "information_schema"
    };
    write_keys(&t, ["a"]).await;
    let (pool, silence) = Silence::pool(&t, 1).await;
    silence.at(catalogue);
    let receiver = MemoryDelivery::new();
    let relay = relay(&pool, receiver.clone()).statement_timeout(2 * SECOND);
    let error = within(relay.start()).await.unwrap_err();
    assert!(error.is_retryable(), "{error}");
    silence.until_closed(1).await;
    let handle = relay.start().await.unwrap();
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn one_timeout_replaces_all_idle_connections(t: TestDb) {
    let (pool, silence) = Silence::pool(&t, 10).await;
    let relay = relay(&pool, MemoryDelivery::new());
    relay.poll_once().await.unwrap();
    open_connections(&pool, 10, "SELECT 1").await;
    let idle = || match t.backend {
        Backend::Postgres => pool.get_postgres_connection_pool().num_idle(),
        _ => pool.get_mysql_connection_pool().num_idle(),
    };
    eventually(async || idle() == 10).await;
    silence.all();
    write_keys(&t, ["a"]).await;
    // The first poll may fail, depending on which statement gets a silent connection.
    let relay = relay.statement_timeout(2 * SECOND);
    drop(within(relay.poll_once()).await);
    silence.until_closed(10).await;
    within(relay.statement_timeout(MINUTE).poll_once())
        .await
        .unwrap();
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_renewal_on_a_silent_connection_keeps_the_lease(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let (pool, silence) = Silence::pool(&t, 3).await;
    silence.at("hare: renewing leases");
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&pool, delivery);
    let relay = relay.lease(3 * MINUTE).statement_timeout(HOUR);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    until_renewed(&t, &clock).await;
    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 1);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_relay_stops_behind_a_table_lock(t: TestDb) {
    let pool = t.another_pool(3).await;
    let (relay, clock) = relay_with_clock(&pool, MemoryDelivery::new());
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = relay.wakeup(wakeup.clone()).poll_interval(MINUTE);
    let handle = relay
        .statement_timeout(HOUR)
        .delivery_timeout(HOUR)
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    let lock = lock_outbox(&t).await;
    // First a claim waits for the lock, and then the relay's periodic queries do.
    wakeup.signal(&[]).await.unwrap();
    until_someone_waits_for_a_lock(&t).await;
    clock.advance(2 * MINUTE);
    until_sessions_wait_for_a_lock(&t, 2).await;
    within(handle.stop()).await;
    // The relay holds no connection that would keep the pool from closing.
    within(pool.close()).await.unwrap();
    lock.close().await.unwrap();
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_relay_stops_when_it_cannot_record_a_delivery(t: TestDb) {
    logs::listen();
    write_keys(&t, ["a"]).await;
    let (pool, silence) = Silence::pool(&t, 3).await;
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&pool, delivery)
        .statement_timeout(HOUR)
        .delivery_timeout(HOUR)
        .start()
        .await
        .unwrap();
    let send = sends.next().await;
    let lock = lock_outbox(&t).await;
    silence.at("hare: recording deliveries");
    send.answer.send(Ok(())).unwrap();
    silence.until_silenced().await;
    within(handle.stop()).await;
    assert_eq!(
        sends.closed.available_permits(),
        1,
        "the delivery was closed"
    );
    logs::named("hare.leases_lost", &send.event.lease_token.unwrap()).await;
    lock.close().await.unwrap();
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NULL").await,
        1,
        "the event is still pending, and will be delivered again"
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_stopping_relay_waits_for_a_connection_that_its_handlers_hold(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let pool = t.another_pool(1).await;
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&pool, delivery);
    let handle = relay
        .poll_interval(MINUTE)
        .lease(24 * HOUR)
        .delivery_timeout(HOUR)
        .start()
        .await
        .unwrap();
    let first = sends.next().await;
    write_keys(&t, ["b"]).await;
    // The relay may not have begun to wait for its next poll yet.
    eventually(async || {
        clock.advance(MINUTE);
        !sends.is_empty()
    })
    .await;
    let second = sends.next().await;
    let held = sea_orm::TransactionTrait::begin(&pool).await.unwrap();
    first.answer.send(Ok(())).unwrap();
    // Longer than a stopping relay waits for the database.
    tokio::time::timeout(6 * SECOND, handle.stop())
        .await
        .unwrap_err();
    held.commit().await.unwrap();
    second.answer.send(Ok(())).unwrap();
    within(handle.stop()).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_backends(postgres, mariadb, mysql)]
async fn timeouts_behind_a_table_lock_do_not_pile_up_sessions(t: TestDb) {
    let pool = t.another_pool(3).await;
    let (relay, clock) = relay_with_clock(&pool, MemoryDelivery::new());
    relay.poll_once().await.unwrap();
    let relay = relay.statement_timeout(SECOND);
    let lock = lock_outbox(&t).await;
    for _ in 0..5 {
        // Every poll then starts with the same statement.
        clock.advance(MINUTE);
        let error = within(relay.poll_once()).await.unwrap_err();
        assert!(
            error.to_string().contains("`statement_timeout`"),
            "{error:?}"
        );
    }
    let waiting = match t.backend {
        Backend::Postgres => {
            "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        }
        _ => &format!(
            "{} WHERE DB = DATABASE() AND STATE = 'Waiting for table metadata lock'",
            t.backend.processlist()
        ),
    };
    eventually(async || t.count(waiting).await <= 1).await;
    lock.close().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_poll_that_times_out_on_a_lock_names_the_statement_timeout_option(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let lock = lock_outbox(&t).await;
    let relay = relay(&t.db, MemoryDelivery::new()).statement_timeout(SECOND / 2);
    let error = within(relay.poll_once()).await.unwrap_err();
    assert!(matches!(error, Error::Retryable { .. }), "{error:?}");
    assert!(
        error.to_string().contains("500ms (`statement_timeout`)"),
        "{error}"
    );
    lock.close().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failed_poll_is_repeated_before_a_long_poll_interval_ends(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    // The relay verifies its tables only once.
    relay.flush(0).await.unwrap();
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    let handle = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    clock.advance(5 * SECOND);
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

#[hare_seaorm_tests::needs_services]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_stops_while_the_database_is_down() {
    let mut server = Server::start(Backend::Postgres).await;
    let t = TestDb::on_server(Backend::Postgres, server.url()).await;
    write_keys(&t, ["a"]).await;
    let mut options = ConnectOptions::new(&t.url);
    options.acquire_timeout(HOUR);
    let (delivery, mut sends) = manual_delivery();
    let relay = OutboxRelay::new(Database::connect(options).await.unwrap(), delivery);
    let handle = relay
        .statement_timeout(HOUR)
        .delivery_timeout(HOUR)
        .start()
        .await
        .unwrap();
    let send = sends.next().await;
    server.stop();
    send.answer.send(Ok(())).unwrap();
    within(handle.stop()).await;
    server.start_again().await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 1);
}

/// Closing the only connection of an in-memory database would delete the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_timeout_keeps_an_in_memory_sqlite_database() {
    use sea_orm_migration::MigratorTrait;

    let db = Database::connect("sqlite::memory:").await.unwrap();
    hare_seaorm_tests::Migrator::up(&db, None).await.unwrap();
    let relay = relay(&db, MemoryDelivery::new()).statement_timeout(SECOND / 10);
    let held = sea_orm::TransactionTrait::begin(&db).await.unwrap();
    assert!(within(relay.poll_once()).await.unwrap_err().is_retryable());
    held.rollback().await.unwrap();
    within(relay.statement_timeout(MINUTE).poll_once())
        .await
        .unwrap();
}
