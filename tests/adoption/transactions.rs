//! A relay does not make the application's transactions fail.

use std::time::Duration;

use hare_seaorm::relay::Retention;
use hare_seaorm::{CallableDelivery, MemoryDelivery, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::sqlx::sqlite::{SqliteAutoVacuum, SqliteJournalMode};
use sea_orm::{
    ConnectionTrait, Database, DatabaseConnection, DbErr, EntityTrait, TransactionTrait,
};
use sea_orm_migration::MigratorTrait;

use crate::fixture::{Club, TEAM_TABLE, new_team, team};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

async fn read(db: &impl ConnectionTrait) -> Result<team::Model, DbErr> {
    Ok(team::Entity::find_by_id(1).one(db).await?.unwrap())
}

async fn read_then_write(db: &DatabaseConnection) -> Result<(), DbErr> {
    let transaction = db.begin().await?;
    let team = read(&transaction).await?;
    new_team(1, team.score + 1).update(&transaction).await?;
    transaction.commit().await
}

fn relay(db: &DatabaseConnection) -> (OutboxRelay, MemoryDelivery) {
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(db.clone(), delivery.clone()).poll_interval(POLL_INTERVAL);
    (relay, delivery)
}

/// Returns how many events a race with the relay should produce. Only on SQLite can any write of
/// the relay fail a transaction that has read, so that database gets the most chances.
fn race_events(t: &TestDb) -> usize {
    if t.is(sea_orm::DbBackend::Sqlite) {
        300
    } else {
        60
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn paced_transactions_succeed_beside_a_relay(t: Club) {
    let db = t.another_pool(4).await;
    let (relay, delivery) = relay(&db);
    let running = relay.start().await.unwrap();
    for _ in 0..race_events(&t) {
        read_then_write(&db).await.unwrap();
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    within(delivery.wait_for(race_events(&t))).await;
    running.stop().await;
}

/// Writes without a pause until `delivery` has `events` events.
async fn write_until_delivered(db: &DatabaseConnection, delivery: &MemoryDelivery, events: usize) {
    within(async {
        while delivery.topics().len() < events {
            read_then_write(db).await.unwrap();
        }
    })
    .await;
}

#[on_every_backend]
async fn subscriptions_make_progress_beside_a_continuous_writer(t: Club) {
    let db = t.another_pool(4).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next(5);
    let subscribe = |name, start| Subscription::new(name, delivery.clone()).start_at(start);
    let running = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(subscribe("backfill", Start::Backfill))
        .subscribe(subscribe("retained", Start::Retained))
        .subscribe(subscribe("limited", Start::Now).rate_limit(500, Duration::from_secs(1)))
        .retention(Retention::new().published(Duration::ZERO))
        .retry_base(Duration::ZERO)
        .poll_interval(POLL_INTERVAL)
        .start()
        .await
        .unwrap();
    write_until_delivered(&db, &delivery, race_events(&t)).await;
    running.stop().await;
}

#[on_every_backend]
async fn transactions_succeed_during_a_backfill(t: Club) {
    let rows = hare_seaorm_tests::numbers(50);
    t.execute(&format!("INSERT INTO team SELECT n + 1, 0 FROM {rows}"))
        .await;
    let db = t.another_pool(4).await;
    let pool = db.clone();
    let backfill = tokio::spawn(async move {
        let backfill = hare_seaorm::capture::backfill::<team::Entity>(&pool);
        backfill.batch_size(1).await
    });
    while !backfill.is_finished() {
        read_then_write(&db).await.unwrap();
    }
    assert_eq!(backfill.await.unwrap().unwrap(), 51);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn transactions_succeed_during_inbox_cleanups(t: Club) {
    let db = t.another_pool(4).await;
    let pool = db.clone();
    let cleanups = tokio::spawn(async move {
        let inbox = hare_seaorm::inbox::Inbox::new("billing");
        for _ in 0..200 {
            inbox.cleanup(&pool, Duration::ZERO).await.unwrap();
        }
    });
    while !cleanups.is_finished() {
        read_then_write(&db).await.unwrap();
    }
    cleanups.await.unwrap();
}

#[on_backends(sqlite)]
async fn rollback_journal_and_in_memory_databases_are_protected_too(t: TestDb) {
    let journal = t.url.replace("test.db", "journal.db");
    for url in [&journal, "sqlite::memory:"] {
        let mut options = sea_orm::ConnectOptions::new(url);
        options.max_connections(4);
        let db = Database::connect(options).await.unwrap();
        hare_seaorm_tests::Migrator::up(&db, None).await.unwrap();
        db.execute_unprepared(TEAM_TABLE).await.unwrap();
        new_team(1, 0).insert(&db).await.unwrap();
        let (relay, delivery) = relay(&db);
        let running = relay.start().await.unwrap();
        write_until_delivered(&db, &delivery, 50).await;
        running.stop().await;
    }
}

/// Returns a new pool of ten connections, each of which writes when it is opened.
async fn auto_vacuum_pool(t: &TestDb) -> DatabaseConnection {
    let mut options = sea_orm::ConnectOptions::new(t.url.replace("test.db", "vacuum.db"));
    options.max_connections(10).map_sqlx_sqlite_opts(|sqlite| {
        sqlite
            .auto_vacuum(SqliteAutoVacuum::Incremental)
            .journal_mode(SqliteJournalMode::Wal)
    });
    Database::connect(options).await.unwrap()
}

#[on_backends(sqlite)]
async fn the_relay_opens_no_connection_beside_a_transaction(t: TestDb) {
    let db = auto_vacuum_pool(&t).await;
    hare_seaorm_tests::Migrator::up(&db, None).await.unwrap();
    db.execute_unprepared(TEAM_TABLE).await.unwrap();
    new_team(1, 0).insert(&db).await.unwrap();
    db.close().await.unwrap();

    let db = auto_vacuum_pool(&t).await;
    let (relay, delivery) = relay(&db);
    let pool = db.get_sqlite_connection_pool();
    let transaction = db.begin().await.unwrap();
    read(&transaction).await.unwrap();
    let size = pool.size();
    let (running, ()) = tokio::join!(relay.start(), async {
        // The transaction lasts for several polls.
        tokio::time::sleep(10 * POLL_INTERVAL).await;
        assert_eq!(pool.size(), size);
        new_team(1, 1).update(&transaction).await.unwrap();
        transaction.commit().await.unwrap();
    });
    let running = running.unwrap();
    for events in 2..=20 {
        within(delivery.wait_for(events)).await;
        read_then_write(&db).await.unwrap();
    }
    assert_eq!(pool.size(), 10);
    running.stop().await;
}

#[on_backends(sqlite)]
async fn a_transaction_can_use_a_second_connection_while_the_relay_waits(t: Club) {
    let db = t.another_pool(2).await;
    let (relay, delivery) = relay(&db);
    let running = relay.start().await.unwrap();
    for score in 0..50 {
        let transaction = db.begin().await.unwrap();
        read(&transaction).await.unwrap();
        read(&db).await.unwrap();
        new_team(1, score).update(&transaction).await.unwrap();
        transaction.commit().await.unwrap();
    }
    within(delivery.wait_for(50)).await;
    running.stop().await;
}

/// Returns the warnings about a pool of this size. Each test that counts them uses another size.
fn warnings(connections: u32) -> Vec<logs::Line> {
    let mut lines = logs::about(&format!("max_connections={connections} "));
    lines.retain(|line| line.name == "hare.pool_not_reserved");
    lines
}

#[on_backends(sqlite)]
async fn a_pool_that_cannot_be_reserved_gets_its_events_and_one_warning(t: Club) {
    logs::listen();
    for (connections, reason) in [(5, "in use"), (100, "too many")] {
        let db = t.another_pool(connections).await;
        let held = db.begin().await.unwrap();
        let (relay, _) = relay(&db);
        for score in 0..20 {
            new_team(1, score).update(&db).await.unwrap();
            assert_eq!(within(relay.flush(10)).await.unwrap().delivered, 1);
        }
        let [warning] = &warnings(connections)[..] else {
            panic!("expected one warning: {:?}", warnings(connections));
        };
        for text in [
            reason,
            "hare_seaorm::Connection",
            "hare_seaorm::begin",
            "Immediate",
        ] {
            assert!(warning.text.contains(text), "{warning:?}");
        }
        held.rollback().await.unwrap();
    }
}

#[on_backends(sqlite)]
async fn leases_are_renewed_while_a_connection_stays_in_use(t: Club) {
    let db = t.another_pool(4).await;
    new_team(1, 1).update(&db).await.unwrap();
    let (sender, mut deliveries) = tokio::sync::mpsc::unbounded_channel();
    let handler = CallableDelivery::new(move |_: outbox::Model| {
        let (finish, finished) = tokio::sync::oneshot::channel::<()>();
        sender.send(finish).unwrap();
        finished
    });
    let lease = Duration::from_secs(3);
    let running = OutboxRelay::new(db.clone(), handler)
        .lease(lease)
        .start()
        .await
        .unwrap();
    let finish = within(deliveries.recv()).await.unwrap();
    let _held = db.begin().await.unwrap();
    let lease_until = async || t.outbox().await[0].lease_until.unwrap();
    let first = lease_until().await;
    eventually(async || lease_until().await > first).await;
    // The renewal ran before the first lease expired.
    assert!(lease_until().await - lease < first);
    finish.send(()).unwrap();
    running.stop().await;
    assert!(t.outbox().await[0].published_at.is_some());
}

/// Must run alone, which only nextest can arrange: see `.config/nextest.toml`.
#[on_backends(sqlite_with_services)]
async fn the_pool_is_not_held_while_another_process_has_the_write_lock(t: Club) {
    logs::listen();
    let db = t.another_pool(6).await;
    new_team(1, 1).update(&db).await.unwrap();
    let other_process = hare_seaorm::begin(&t.db).await.unwrap();
    let (relay, delivery) = relay(&db);
    let running = relay.start().await.unwrap();
    let warning = logs::named("hare.pool_not_reserved", &"max_connections=6 ").await;
    assert!(warning.text.contains("write lock"), "{warning:?}");
    read(&db).await.unwrap();
    other_process.commit().await.unwrap();
    within(delivery.wait_for(1)).await;
    running.stop().await;
}

#[on_backends(sqlite)]
async fn a_relay_without_reservation_causes_a_retryable_error(t: Club) {
    logs::listen();
    let db = t.another_pool(7).await;
    new_team(1, 1).update(&db).await.unwrap();
    let transaction = db.begin().await.unwrap();
    read(&transaction).await.unwrap();
    let relay = relay(&db).0.without_pool_reservation();
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    assert!(warnings(7).is_empty());
    for error in [
        new_team(1, 2).update(&transaction).await.unwrap_err(),
        new_team(2, 2).insert(&transaction).await.unwrap_err(),
        transaction
            .execute_unprepared("DELETE FROM tag")
            .await
            .unwrap_err(),
    ] {
        assert!(hare_seaorm::is_retryable(&error), "{error}");
    }
    transaction.rollback().await.unwrap();
    read_then_write(&db).await.unwrap();
    let duplicate = new_team(1, 0).insert(&db).await.unwrap_err();
    assert!(!hare_seaorm::is_retryable(&duplicate));
}

#[on_backends(sqlite)]
async fn reservations_resume_when_the_connection_is_returned(t: Club) {
    let mut db = t.another_pool(4).await;
    let pool = db.get_sqlite_connection_pool().clone();
    let (sender, was_reserved) = tokio::sync::watch::channel(false);
    db.set_metric_callback(move |info| {
        if info.statement.sql.starts_with("UPDATE") {
            sender.send_replace(pool.size() == 4 && pool.num_idle() == 0);
        }
    });
    let (relay, _) = relay(&db);
    let deliver = async || {
        new_team(1, 1).update(&t.db).await.unwrap();
        relay.flush(10).await.unwrap();
        *was_reserved.borrow()
    };
    let held = db.begin().await.unwrap();
    eventually(async || !deliver().await).await;
    held.rollback().await.unwrap();
    eventually(deliver).await;
}
