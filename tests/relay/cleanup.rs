//! Deleting old events.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, outbox};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, Seen, at, execute_after, relay, relay_with_clock, sequences, set, write,
    write_keys,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

async fn published(t: &TestDb, sequence: i64, seconds: f64) {
    set(t, sequence, &format!("published_at = {}", at(t, seconds))).await;
}

async fn dead(t: &TestDb, sequence: i64, seconds: f64) {
    set(
        t,
        sequence,
        &format!("dead_lettered_at = {}", at(t, seconds)),
    )
    .await;
}

#[on_every_backend]
async fn published_events_are_deleted_batch_by_batch_once_they_are_old_enough(t: TestDb) {
    let [old, older, oldest, recent, pending, dead_letter] = write_keys(&t, [""; 6]).await;
    published(&t, old, -3700.0).await;
    published(&t, older, -7200.0).await;
    published(&t, oldest, -720_000.0).await;
    published(&t, recent, -3500.0).await;
    dead(&t, dead_letter, -720_000.0).await;
    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let admin = OutboxAdmin::new(db);
    assert_eq!(
        admin
            .cleanup_published(60 * MINUTE)
            .batch_size(1)
            .await
            .unwrap(),
        3
    );
    assert_eq!(sequences(&t.outbox().await), [recent, pending, dead_letter]);
    let deletes = seen
        .drain()
        .iter()
        .filter(|sql| sql.contains("DELETE "))
        .count();
    assert!(deletes >= 3, "expected one DELETE per event, got {deletes}");
    assert_eq!(admin.cleanup_published(60 * MINUTE).await.unwrap(), 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_age_cutoff_is_strict_and_uses_the_database_clock(t: TestDb) {
    let [event] = write_keys(&t, [""]).await;
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    relay.flush(1).await.unwrap();
    let admin = admin(&t).clock(clock.clone());
    assert_eq!(admin.cleanup_published(MINUTE).await.unwrap(), 0);
    clock.advance(MINUTE - SECOND);
    assert_eq!(admin.cleanup_published(MINUTE).await.unwrap(), 0);
    // The writer's clock has no effect on the age.
    set(&t, event, &format!("created_at = {}", at(&t, -720_000.0))).await;
    assert_eq!(admin.cleanup_published(10 * MINUTE).await.unwrap(), 0);
    for huge_age in [
        Duration::MAX,
        Duration::from_secs(u64::MAX),
        Duration::from_secs(1 << 40),
    ] {
        assert_eq!(admin.cleanup_published(huge_age).await.unwrap(), 0);
        assert_eq!(admin.cleanup_dead_lettered(huge_age).await.unwrap(), 0);
    }
    // Even with an age of zero, an event is deleted only once its `published_at` has passed.
    published(&t, event, 3600.0).await;
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 0);
    published(&t, event, 0.0).await;
    clock.advance(2 * SECOND);
    assert_eq!(admin.cleanup_published(MINUTE).await.unwrap(), 1);
}

#[on_every_backend]
async fn a_cleanup_skips_other_topics_and_reports_its_progress(t: TestDb) {
    let mut kept = Vec::new();
    for number in 0..12 {
        let topic = if number % 3 == 0 { "goes" } else { "stays" };
        let sequence = write(&t, topic, None).await;
        // Events that are settled together have the same `published_at`.
        published(&t, sequence, -7200.0 + f64::from(number / 6)).await;
        if topic == "stays" {
            kept.push(sequence);
        }
    }
    let admin = admin(&t).topics(["goes"]);
    assert_eq!(admin.cleanup_published(MINUTE).count().await.unwrap(), 4);
    assert_eq!(
        admin.cleanup_published(180 * MINUTE).count().await.unwrap(),
        0
    );
    assert_eq!(t.count("hare_outbox").await, 12, "counting deletes nothing");
    let mut progress = Vec::new();
    let cleanup = admin
        .cleanup_published(MINUTE)
        .batch_size(1)
        .on_progress(|deleted| progress.push(deleted));
    assert_eq!(cleanup.await.unwrap(), 4);
    assert_eq!(progress, [1, 2, 3, 4, 4]);
    assert_eq!(sequences(&t.outbox().await), kept);
}

#[on_every_backend]
async fn removing_an_old_dead_letter_frees_its_key(t: TestDb) {
    let [old, behind, recent, held] = write_keys(&t, ["a", "a", "b", "b"]).await;
    dead(&t, old, -3700.0).await;
    dead(&t, recent, -3500.0).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    assert_eq!(relay.flush(100).await.unwrap().claimed, 0);
    assert_eq!(
        admin(&t).cleanup_published(Duration::ZERO).await.unwrap(),
        0
    );
    assert_eq!(
        admin(&t)
            .cleanup_dead_lettered(60 * MINUTE)
            .batch_size(1)
            .await
            .unwrap(),
        1
    );
    relay.flush(100).await.unwrap();
    assert_eq!(sequences(&receiver.take()), [behind]);
    assert_eq!(sequences(&t.outbox().await), [behind, recent, held]);
}

#[on_every_backend]
async fn cleanups_honour_topics(t: TestDb) {
    let mut kept = Vec::new();
    for (topic, stays) in [
        ("a.x", false),
        ("a.secret.x", true),
        ("b", true),
        ("A.x", true),
        ("exact", false),
    ] {
        for state in ["published_at", "dead_lettered_at"] {
            let sequence = write(&t, topic, None).await;
            set(&t, sequence, &format!("{state} = {}", at(&t, -100.0))).await;
            if stays {
                kept.push(sequence);
            }
        }
    }
    let admin = admin(&t).topics(["a.x*", "exact"]);
    assert_eq!(admin.cleanup_published(SECOND).await.unwrap(), 2);
    assert_eq!(admin.cleanup_dead_lettered(SECOND).await.unwrap(), 2);
    assert_eq!(sequences(&t.outbox().await), kept);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_batch_size_of_a_cleanup_has_a_range(t: TestDb) {
    let admin = admin(&t);
    for bad in [0, 10_001] {
        for cleanup in [
            admin.cleanup_published(SECOND),
            admin.cleanup_dead_lettered(SECOND),
        ] {
            match cleanup.batch_size(bad).await {
                Err(Error::Config(error)) => assert_eq!(
                    error.problems,
                    [format!(
                        "the `batch_size` of the cleanup is {bad}: it must be from 1 to 10000"
                    )]
                ),
                other => panic!("expected a configuration error, got {other:?}"),
            }
        }
    }
    assert_eq!(
        admin
            .cleanup_published(SECOND)
            .batch_size(10_000)
            .await
            .unwrap(),
        0
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_running_relay_deletes_nothing_by_itself(t: TestDb) {
    let [old, dead_letter, next] = write_keys(&t, [""; 3]).await;
    published(&t, old, -720_000.0).await;
    dead(&t, dead_letter, -720_000.0).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let handle = relay.start().await.unwrap();
    within(receiver.wait_for(1)).await;
    clock.advance(1000 * MINUTE);
    within(handle.stop()).await;
    assert_eq!(sequences(&t.outbox().await), [old, dead_letter, next]);
}

// SQLite allows only one writer at a time.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_cleanup_does_not_wait_for_a_writer(t: TestDb) {
    let [old] = write_keys(&t, [""]).await;
    published(&t, old, -100.0).await;
    let writer = t.db.begin().await.unwrap();
    outbox::enqueue(&writer, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    let admin = admin(&t);
    let cleaning = async { admin.cleanup_published(SECOND).await };
    assert_eq!(within(cleaning).await.unwrap(), 1);
    // Conversely, the cleanup has left no lock that blocks the writer.
    outbox::enqueue(&writer, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    writer.commit().await.unwrap();
}

// SQLite allows only one writer at a time.
#[on_backends(postgres, mariadb, mysql)]
async fn a_dead_letter_that_is_retried_during_a_cleanup_is_kept(t: TestDb) {
    let t = Arc::new(t);
    let [event] = write_keys(&t, [""]).await;
    dead(&t, event, -100.0).await;
    let retried =
        format!("UPDATE hare_outbox SET dead_lettered_at = NULL WHERE sequence = {event}");
    match t.backend {
        // The retry happens between the cleanup's SELECT and its DELETE.
        Backend::MariaDb | Backend::MySql => {
            let mut db = t.another_pool(2).await;
            execute_after(&mut db, &t, "cleaning up", retried);
            assert_eq!(
                OutboxAdmin::new(db)
                    .cleanup_dead_lettered(SECOND)
                    .await
                    .unwrap(),
                0
            );
        }
        // The cleanup is a single statement, which runs before the retry commits.
        Backend::Postgres => {
            let operator = t.db.begin().await.unwrap();
            operator.execute_unprepared(&retried).await.unwrap();
            let admin = admin(&t);
            let cleaning = async { admin.cleanup_dead_lettered(SECOND).await };
            assert_eq!(
                within(cleaning).await.unwrap(),
                0,
                "the cleanup skips the locked row"
            );
            operator.commit().await.unwrap();
        }
        Backend::Sqlite => unreachable!(),
    }
    assert_eq!(sequences(&t.outbox().await), [event]);
}
