//! Dispatching and claiming read a bounded number of rows, as counted by the server.

use hare_seaorm::MemoryDelivery;
use hare_seaorm_tests::bench::{at, relay};
use hare_seaorm_tests::cost::{
    MAX_LANE_ENTRIES, lane_entries_read, read_so_far, write_failing_backlog,
};
use hare_seaorm_tests::subscriptions::{relay_for, write_bulk};
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, Statement};

/// The number of old events. One subscription has received them, and the other has not.
const HISTORY: usize = 15_000;

/// How many index entries and rows may be read to dispatch and deliver 100 events.
const BOUND: i64 = 8_000;

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_poll_reads_neither_the_history_nor_the_backlog_of_another_subscription(t: TestDb) {
    let tables = ["hare_outbox", "hare_delivery"];
    let keep_statistics = match t.backend {
        Backend::Postgres => "SET (autovacuum_enabled = false)",
        _ => "STATS_AUTO_RECALC = 0",
    };
    for table in tables {
        t.execute(&format!("ALTER TABLE {table} {keep_statistics}"))
            .await;
    }
    // The backlog has the lower subscription id, so it comes first in every index.
    relay_for(&t.db, ["backlog", "current"])
        .0
        .register_subscriptions()
        .await
        .unwrap();
    write_bulk(&t, HISTORY, 100).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = {}",
        at(&t, -60.0)
    ))
    .await;
    t.execute(
        "INSERT INTO hare_delivery \
         (sequence, subscription_id, id, topic, ordering_key, created_at, published_at) \
         SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at, \
         CASE WHEN s.name = 'current' THEN o.published_at END \
         FROM hare_outbox AS o, hare_subscription AS s",
    )
    .await;

    for has_statistics in [false, true] {
        if has_statistics {
            let analyze = if t.backend == Backend::Postgres {
                "ANALYZE"
            } else {
                "ANALYZE TABLE"
            };
            t.execute(&format!("{analyze} {}", tables.join(", "))).await;
        }
        let one = t.another_pool(1).await;
        let (relay, _) = relay_for(&one, ["current"]);
        let mut costs = Vec::new();
        for _ in 0..5 {
            write_bulk(&t, 100, 100).await;
            let before = read_so_far(&one, t.backend).await;
            assert_eq!(within(relay.flush(100)).await.unwrap().delivered, 100);
            costs.push(read_so_far(&one, t.backend).await - before);
        }
        one.close().await.unwrap();
        // The first poll also reads the entries that the setup has left in the indexes.
        costs.sort_unstable();
        assert!(
            costs[costs.len() / 2] < BOUND,
            "with statistics: {has_statistics}, rows read: {costs:?}"
        );
    }
}

#[on_backends(mariadb)]
async fn a_poll_creates_no_temporary_table_on_disk(t: TestDb) {
    let one = t.another_pool(1).await;
    let tables_on_disk = async || -> String {
        let show = "SHOW SESSION STATUS LIKE 'Created_tmp_disk_tables'";
        let show = Statement::from_string(one.get_database_backend(), show);
        let row = one.query_one_raw(show).await.unwrap().unwrap();
        row.try_get("", "Value").unwrap()
    };
    let (relay, _) = relay_for(&one, ["current"]);
    // The first poll also reads the catalog.
    within(relay.poll_once()).await.unwrap();
    write_bulk(&t, 100, 10).await;

    let before = tables_on_disk().await;
    assert_eq!(within(relay.flush(100)).await.unwrap().delivered, 100);
    assert_eq!(tables_on_disk().await, before);
}

#[on_backends(mysql)]
async fn a_claim_does_not_look_up_the_head_of_each_blocked_event(t: TestDb) {
    t.execute("ALTER TABLE hare_delivery STATS_AUTO_RECALC = 0")
        .await;
    let (relay, _) = relay_for(&t.db, ["current"]);
    relay.register_subscriptions().await.unwrap();
    write_failing_backlog(&t, 1).await;
    t.execute(
        "INSERT INTO hare_delivery \
         (sequence, subscription_id, id, topic, ordering_key, created_at, next_attempt_at) \
         SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at, o.next_attempt_at \
         FROM hare_outbox AS o, hare_subscription AS s WHERE s.name = 'current'",
    )
    .await;
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;

    for has_statistics in [false, true] {
        if has_statistics {
            t.execute("ANALYZE TABLE hare_delivery").await;
        }
        let (relay, _) = relay_for(&t.db, ["current"]);
        let before = lane_entries_read(&t).await;
        assert_eq!(within(relay.flush(100)).await.unwrap().delivered, 100);
        let read = lane_entries_read(&t).await - before;
        assert!(
            (100..MAX_LANE_ENTRIES).contains(&read),
            "{read} entries, with statistics: {has_statistics}"
        );
    }
}

#[on_backends(postgres)]
async fn a_plan_that_was_cached_for_a_new_table_does_not_scan_it_later(t: TestDb) {
    for table in ["hare_outbox", "hare_delivery"] {
        t.execute(&format!(
            "ALTER TABLE {table} SET (autovacuum_enabled = false)"
        ))
        .await;
    }
    for has_subscription in [false, true] {
        t.execute("TRUNCATE hare_outbox").await;
        let one = t.another_pool(1).await;
        let (relay, table) = if has_subscription {
            (relay_for(&one, ["current"]).0, "hare_delivery")
        } else {
            (relay(&one, MemoryDelivery::new()), "hare_outbox")
        };
        let poll = async || {
            // The second event of a key is locked by another part of the claim.
            write_bulk(&t, 2, 1).await;
            let before = read_so_far(&one, t.backend).await;
            assert_eq!(within(relay.flush(100)).await.unwrap().delivered, 2);
            read_so_far(&one, t.backend).await - before
        };
        // PostgreSQL caches a plan after five executions.
        for _ in 0..10 {
            poll().await;
        }
        let (columns, values) = if has_subscription {
            (
                "sequence, subscription_id, created_at",
                "-1 - n, s.id, now()",
            )
        } else {
            ("payload, headers", "'{}', '{}'")
        };
        t.execute(&format!(
            "INSERT INTO {table} (id, topic, published_at, {columns}) \
                 SELECT gen_random_uuid(), 'old', now(), {values} \
                 FROM generate_series(1, {HISTORY}) AS n LEFT JOIN hare_subscription AS s ON true"
        ))
        .await;
        let cost = poll().await;
        assert!(cost < BOUND, "{table}: {cost} rows read");
        one.close().await.unwrap();
    }
}
