//! On PostgreSQL, a relay keeps cheap, cached plans after its tables have grown and been analyzed.
//!
//! Each test uses one connection, because plans belong to a session and other sessions publish
//! their statistics late.

use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::cost::read_so_far;
use hare_seaorm_tests::subscriptions::{flush, relay_for};
use hare_seaorm_tests::{Backend, TestDb, admin, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};

/// The number of events in one poll.
const BATCH: usize = 12;
const POLLS: i64 = 8;
/// The limit on the pages that writing and delivering a batch reads, on average.
const MAX_PAGES: i64 = 2_000;
/// PostgreSQL plans the first five executions of every prepared statement.
const MAX_CUSTOM_PLANS: i64 = 5;

/// A third of the events belong to four hot keys, and the others have a key each.
const KEYS: &str =
    "CASE WHEN n % 3 = 0 THEN CONCAT('hot-', n % 4) ELSE CAST(gen_random_uuid() AS text) END";

const PAGES: &str = "SELECT CAST(SUM(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read) \
                     AS bigint) FROM pg_statio_user_tables \
                     WHERE relname IN ('hare_outbox', 'hare_delivery')";
/// The index of previous events also starts with the ordering key, but has the key's whole history.
const HISTORY_ENTRIES: &str =
    "SELECT idx_tup_read FROM pg_stat_user_indexes WHERE indexrelname = 'hare_outbox_previous'";

async fn execute(db: &DatabaseConnection, sql: &str) {
    db.execute_unprepared(sql).await.expect(sql);
}

/// Returns the current value of a statistics counter.
async fn counter(db: &DatabaseConnection, sql: &str) -> i64 {
    // This also publishes the session's statistics.
    read_so_far(db, Backend::Postgres).await;
    admin::row(db, sql).await.try_get_by_index(0).unwrap()
}

async fn write(db: &DatabaseConnection, count: usize, key: &str) {
    let sql = format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key) \
         SELECT gen_random_uuid(), 'bulk', '{{}}', '{{}}', {key} \
         FROM generate_series(1, {count}) AS n"
    );
    execute(db, &sql).await;
}

async fn poll_batches(db: &DatabaseConnection, relay: &OutboxRelay) {
    for _ in 0..POLLS {
        write(db, BATCH, KEYS).await;
        assert!(flush(relay).await.delivered > 0);
    }
}

/// Adds delivered events, and analyzes the tables while a few events are pending. The indexes of
/// pending events then have many pages per entry, as they have under a steady load.
async fn age(db: &DatabaseConnection) {
    write(db, 6_000, KEYS).await;
    let deliver = "INSERT INTO hare_delivery \
                   (sequence, subscription_id, id, topic, ordering_key, created_at) \
                   SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at \
                   FROM hare_outbox AS o, hare_subscription AS s WHERE o.published_at IS NULL; \
                   UPDATE hare_delivery SET published_at = now() WHERE published_at IS NULL; \
                   UPDATE hare_outbox SET published_at = now() WHERE published_at IS NULL";
    execute(db, deliver).await;
    write(db, 3, KEYS).await;
    execute(db, "VACUUM ANALYZE hare_outbox, hare_delivery").await;
}

async fn assert_cheap_after_ageing(t: &TestDb, db: &DatabaseConnection, relay: &OutboxRelay) {
    let prepare = "ALTER TABLE hare_outbox SET (autovacuum_enabled = false); \
                   ALTER TABLE hare_delivery SET (autovacuum_enabled = false); \
                   CREATE INDEX IF NOT EXISTS hare_outbox_previous \
                   ON hare_outbox (ordering_key, topic, sequence)";
    execute(db, prepare).await;
    poll_batches(db, relay).await;
    age(db).await;

    let pages_before = counter(db, PAGES).await;
    let entries_before = counter(db, HISTORY_ENTRIES).await;
    poll_batches(db, relay).await;
    let pages = (counter(db, PAGES).await - pages_before) / POLLS;
    assert!(pages < MAX_PAGES, "{pages} pages per batch");
    assert_eq!(counter(db, HISTORY_ENTRIES).await, entries_before);

    // Earlier versions do not count plans.
    if t.is_postgres_from(14).await {
        let most_planned = "SELECT custom_plans, statement FROM pg_prepared_statements \
                            WHERE statement ~ 'hare: (claiming|dispatching|recording) [a-z]+ \\*/$' \
                            ORDER BY custom_plans DESC LIMIT 1";
        let row = admin::row(db, most_planned).await;
        let plans: i64 = row.try_get_by_index(0).unwrap();
        let statement: String = row.try_get_by_index(1).unwrap();
        assert!(plans <= MAX_CUSTOM_PLANS, "{plans} plans for {statement}");
    }
}

#[on_backends(postgres)]
async fn a_direct_relay_keeps_cheap_plans_on_an_analyzed_table(t: TestDb) {
    let one = t.another_pool(1).await;
    assert_cheap_after_ageing(&t, &one, &relay(&one, MemoryDelivery::new())).await;
    one.close().await.unwrap();
}

#[on_backends(postgres)]
async fn subscriptions_keep_cheap_plans_on_analyzed_tables(t: TestDb) {
    let one = t.another_pool(1).await;
    let (relay, _) = relay_for(&one, ["current"]);
    assert_cheap_after_ageing(&t, &one, &relay).await;

    // A dispatch that passes a page of skipped events looks for an earlier event of each key, as
    // one that starts at a floor does.
    write(&one, 1_000, "'skipped'").await;
    let schedule = "UPDATE hare_outbox SET next_attempt_at = now() + interval '1 hour' \
                    WHERE sequence = (SELECT MAX(sequence) - 999 FROM hare_outbox)";
    execute(&one, schedule).await;
    let cancellation = t.db.begin().await.unwrap();
    let lock = "SELECT 1 FROM hare_outbox WHERE next_attempt_at IS NOT NULL FOR UPDATE";
    cancellation.execute_unprepared(lock).await.unwrap();
    write(&one, BATCH, KEYS).await;
    let entries_before = counter(&one, HISTORY_ENTRIES).await;
    assert!(flush(&relay).await.delivered > 0);
    assert_eq!(counter(&one, HISTORY_ENTRIES).await, entries_before);
    cancellation.rollback().await.unwrap();
    one.close().await.unwrap();
}
