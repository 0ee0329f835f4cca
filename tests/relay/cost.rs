//! The cost of a claim when a long queue precedes the claimable events, measured as the index
//! entries and rows that the server reports having read. `scripts/soak claims` runs these tests
//! with 1,000,000 rows.

use std::sync::{Arc, Mutex};

use hare_seaorm::MemoryDelivery;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::{DeadLetterFilter, PREVIOUS_HEADER};
use hare_seaorm::testing::TestClock;
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{SECOND, Seen, at, is_for, relay, relay_with_clock, row, sequences};
use hare_seaorm_tests::cost::{
    MAX_LANE_ENTRIES, lane_entries_read, read_so_far, write, write_failing_backlog,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, Statement, TransactionTrait};
use sea_orm_migration::SchemaManager;

/// The limit on the reads of the cheapest poll of 100 events.
const MAX_BEST_READS: i64 = 3_000;
/// The limit on the reads of the median poll. Polls also read the dead index entries that earlier
/// polls have left, until PostgreSQL removes them. In addition, one poll per second scans the
/// parked events for as long as its time budget allows.
const MAX_TYPICAL_READS: i64 = 20_000;
const POLLS: usize = 7;

/// The `next_attempt_at` of a parked event.
const PARKED: &str = "'9999-01-01 00:00:00.000001'";

/// The number of events in the table: `HARE_TEST_ROWS` published ones, a tenth as many blocked
/// ones, and a fiftieth as many claimable ones. The defaults and minimums are such that reading the
/// published or the blocked events exceeds a limit, and that all polls find a full batch.
struct Size {
    published: usize,
    blocked: usize,
    free: usize,
}

fn size() -> Size {
    let published = match std::env::var("HARE_TEST_ROWS") {
        Ok(rows) => rows.parse().expect("HARE_TEST_ROWS is a number"),
        Err(_) => 40_000,
    };
    Size {
        published,
        blocked: (published / 10).max(10_000),
        free: (published / 50).max(2_000),
    }
}

/// Returns the execution plan of a claim, which runs in a transaction that is rolled back.
async fn plan(db: &DatabaseConnection, backend: Backend, claim: Statement) -> String {
    let explain = match backend {
        Backend::Postgres => "EXPLAIN (ANALYZE, BUFFERS)",
        Backend::MySql => "EXPLAIN ANALYZE",
        _ => "ANALYZE FORMAT=JSON",
    };
    let explained = Statement {
        sql: format!("{explain} {}", claim.sql),
        ..claim
    };
    let transaction = db.begin().await.unwrap();
    let rows = transaction.query_all_raw(explained).await.unwrap();
    transaction.rollback().await.unwrap();
    let lines = rows
        .iter()
        .map(|row| row.try_get_by_index::<String>(0).unwrap());
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns a connection, and a slot that holds its latest claim statement.
async fn watched(t: &TestDb) -> (DatabaseConnection, Arc<Mutex<Option<Statement>>>) {
    let mut one = t.another_pool(1).await;
    let claim = Arc::new(Mutex::new(None));
    let last = Arc::clone(&claim);
    one.set_metric_callback(move |info| {
        if is_for(&info.statement.sql, "claiming events") {
            *last.lock().unwrap() = Some(info.statement.clone());
        }
    });
    (one, claim)
}

/// Polls several times with a batch size of 100, and returns the reads of each poll in ascending
/// order. Prints the plan of the last claim.
async fn costs_of_polls(t: &TestDb) -> Vec<i64> {
    let (one, claim) = watched(t).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&one, receiver.clone());
    relay.poll_once().await.unwrap();
    let mut costs = Vec::new();
    for _ in 0..POLLS {
        let before = read_so_far(&one, t.backend).await;
        assert_eq!(relay.poll_once().await.unwrap().delivered, 100);
        costs.push(read_so_far(&one, t.backend).await - before);
    }
    let claim = claim.lock().unwrap().take().unwrap();
    println!("{}", plan(&one, t.backend, claim).await);
    one.close().await.unwrap();
    costs.sort_unstable();
    costs
}

/// Writes the published events, calls `blocked` to write the blocked ones, and then writes the
/// claimable ones.
async fn fill(t: &TestDb, blocked: impl AsyncFnOnce(usize)) {
    let size = size();
    if t.backend == Backend::Postgres {
        // While autovacuum processes this many new rows, the indexes would keep the dead entries of
        // updated rows.
        t.execute("ALTER TABLE hare_outbox SET (autovacuum_enabled = false)")
            .await;
    }
    let now = at(t, 0.0);
    write(
        t,
        size.published,
        "ordering_key, published_at",
        &format!("CONCAT('old-', n % 1000), {now}"),
    )
    .await;
    blocked(size.blocked).await;
    write(t, size.free, "ordering_key", "CONCAT('free-', n)").await;
}

async fn sequences_of_key(t: &TestDb, key: &str, count: usize) -> Vec<i64> {
    let sql = format!(
        "SELECT sequence FROM hare_outbox WHERE ordering_key = '{key}' \
         ORDER BY sequence LIMIT {count}"
    );
    let rows = t.rows(&sql).await;
    rows.iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect()
}

/// Polls until the blocked events are parked. A relay parks them in chunks.
async fn park(t: &TestDb) {
    const UNPARKED: &str = "hare_outbox WHERE published_at IS NULL AND dead_lettered_at IS NULL \
                            AND next_attempt_at IS NULL AND ordering_key NOT LIKE 'free-%'";
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    within(async {
        // A relay does not park fewer events than this.
        while t.count(UNPARKED).await > 200 {
            relay.flush(1).await.unwrap();
            clock.advance(10 * SECOND);
        }
    })
    .await;
}

/// Asserts that polls are cheap, both without table statistics and with fresh ones.
async fn assert_cheap(t: &TestDb) {
    park(t).await;
    for statistics in ["none", "new"] {
        if statistics == "new" {
            let analyze = if t.backend == Backend::Postgres {
                "ANALYZE"
            } else {
                "ANALYZE TABLE"
            };
            t.execute(&format!("{analyze} hare_outbox")).await;
        }
        let costs = costs_of_polls(t).await;
        let summary = format!(
            "index entries and rows read per poll of 100 events (statistics: {statistics}): \
             {costs:?}"
        );
        println!("{summary}");
        assert!(
            costs[0] < MAX_BEST_READS && costs[POLLS / 2] < MAX_TYPICAL_READS,
            "{summary}"
        );
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn the_events_of_a_blocked_key_are_not_read_by_every_claim(t: TestDb) {
    fill(&t, async |blocked| {
        write(
            &t,
            1,
            "ordering_key, dead_lettered_at",
            &format!("'blocked', {}", at(&t, 0.0)),
        )
        .await;
        write(&t, blocked, "ordering_key", "'blocked'").await;
    })
    .await;
    assert_cheap(&t).await;

    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    let freed = sequences_of_key(&t, "blocked", 50).await;
    for lane in freed.chunks(25) {
        relay.poll_once().await.unwrap();
        let mut delivered = receiver.take();
        delivered.retain(|event| event.ordering_key.as_deref() == Some("blocked"));
        assert_eq!(
            sequences(&delivered),
            *lane,
            "an unblocked key is claimed at the next poll, in order"
        );
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn many_blocked_keys_are_not_read_by_every_claim(t: TestDb) {
    fill(&t, async |blocked| {
        let (now, later) = (at(&t, 0.0), at(&t, 3600.0));
        write(
            &t,
            blocked / 2,
            "ordering_key, dead_lettered_at",
            &format!("CONCAT('dead-', n), {now}"),
        )
        .await;
        write(&t, blocked / 2, "ordering_key", "CONCAT('dead-', n)").await;
        write(
            &t,
            blocked / 2,
            "ordering_key, next_attempt_at",
            &format!("CONCAT('failed-', n), {later}"),
        )
        .await;
    })
    .await;
    assert_cheap(&t).await;

    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    let [dead, behind] = sequences_of_key(&t, "dead-777", 2).await[..] else {
        panic!("expected two events of the key")
    };
    let id = row(&t, dead).await.id;
    assert_eq!(
        admin(&t)
            .dead_letters()
            .remove(&DeadLetterFilter::all().ids([id]))
            .await
            .unwrap(),
        1
    );
    relay.poll_once().await.unwrap();
    assert_eq!(
        sequences(&receiver.take())[0],
        behind,
        "an unblocked key is claimed at the next poll"
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_backlog_on_a_few_failing_keys_does_not_delay_other_events(t: TestDb) {
    assert_failing_backlog_is_skipped(&t).await;
}

#[on_backends(mariadb, mysql)]
async fn a_lane_index_with_another_name_and_more_columns_is_used(t: TestDb) {
    t.execute(
        "ALTER TABLE hare_outbox DROP INDEX hare_outbox_lane, \
         ADD INDEX `by ``key``` (ordering_key, published_at, sequence, claims)",
    )
    .await;
    assert_failing_backlog_is_skipped(&t).await;
}

#[on_backends(mariadb, mysql)]
async fn a_relay_recovers_if_the_lane_index_is_renamed_hidden_or_dropped(t: TestDb) {
    let (hidden, shown) = match t.backend {
        Backend::MySql => ("INVISIBLE", "VISIBLE"),
        _ => ("IGNORED", "NOT IGNORED"),
    };
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).poll_interval(SECOND / 100);
    let relay = relay.start().await.unwrap();
    let changes = [
        "COMMENT 'unchanged'",
        "RENAME INDEX hare_outbox_lane TO lanes",
        &format!("ALTER INDEX lanes {hidden}"),
        &format!("ALTER INDEX lanes {shown}"),
        "DROP INDEX lanes",
    ];
    for (done, change) in (1..).zip(changes) {
        t.execute(&format!("ALTER TABLE hare_outbox {change}"))
            .await;
        write(&t, 3, "ordering_key", "'key'").await;
        let published = "hare_outbox WHERE published_at IS NOT NULL";
        eventually(async || t.count(published).await == 3 * done).await;
    }
    relay.stop().await;
    let written = sequences_of_key(&t, "key", 15).await;
    assert_eq!(sequences(&receiver.take()), written);
}

#[on_backends(mariadb, mysql)]
async fn the_first_statement_has_its_index_hint_and_none_has_a_placeholder(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let mut seen = Seen::watch(&mut db);
    for (change, hint) in [
        ("COMMENT 'unchanged'", "e FORCE INDEX (`hare_outbox_lane`)"),
        ("DROP INDEX hare_outbox_lane", "e IGNORE INDEX (PRIMARY)"),
    ] {
        t.execute(&format!("ALTER TABLE hare_outbox {change}"))
            .await;
        let dead = format!("'key', {}", at(&t, 0.0));
        write(&t, 1, "ordering_key, dead_lettered_at", &dead).await;
        write(&t, 1, "ordering_key", "'key'").await;
        let relay = relay(&db, MemoryDelivery::new());
        let all = DeadLetterFilter::all();
        OutboxAdmin::new(db.clone())
            .dead_letters()
            .remove(&all)
            .await
            .unwrap();
        assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
        let statements = seen.drain();
        let first = statements.iter().find(|sql| sql.contains("o.place = 1"));
        assert!(first.unwrap().contains(hint), "{first:?}");
        assert!(!statements.concat().contains("/* lane */"));
    }
}

#[on_backends(mariadb, mysql)]
async fn parking_does_not_read_the_queue_for_each_key(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox STATS_AUTO_RECALC = 0")
        .await;
    let failed = format!("CONCAT('stuck-', n % 500), 1, {}", at(&t, 3600.0));
    write(&t, 500, "ordering_key, attempts, next_attempt_at", &failed).await;
    write(&t, 5_000, "ordering_key", "CONCAT('stuck-', n % 500)").await;
    let one = t.another_pool(1).await;
    let (relay, clock) = relay_with_clock(&one, MemoryDelivery::new());
    let before = read_so_far(&one, t.backend).await;
    for _ in 0..3 {
        assert_eq!(within(relay.poll_once()).await.unwrap().claimed, 0);
        clock.advance(10 * SECOND);
    }
    let read = read_so_far(&one, t.backend).await - before;
    assert!(
        t.count(&format!("hare_outbox WHERE next_attempt_at = {PARKED}"))
            .await
            > 0
    );
    // Without the lane index, each of a pass's 500 lookups could read all 5,500 events.
    assert!(read < 300_000, "{read}");
    one.close().await.unwrap();
}

/// Asserts that a relay reaches the events behind [`write_failing_backlog`] with few reads.
async fn assert_failing_backlog_is_skipped(t: &TestDb) {
    if t.backend.is_mysql_family() {
        // Keeps the statistics of the empty table, which a sudden backlog finds.
        t.execute("ALTER TABLE hare_outbox STATS_AUTO_RECALC = 0")
            .await;
    }
    write_failing_backlog(t, 1).await;
    let one = t.another_pool(1).await;
    let relay = relay(&one, MemoryDelivery::new());
    let before = read_so_far(&one, t.backend).await;
    assert_eq!(within(relay.poll_once()).await.unwrap().delivered, 100);
    // Sorting a key's backlog for each blocked event would read 4,000 entries per event.
    let read = read_so_far(&one, t.backend).await - before;
    assert!(read < 50 * 20_000, "{read}");
    assert_eq!(within(relay.flush(900)).await.unwrap().delivered, 900);
    one.close().await.unwrap();
}

#[on_backends(mysql)]
async fn a_claim_does_not_look_up_the_head_of_each_blocked_event(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox STATS_AUTO_RECALC = 0")
        .await;
    for (run, has_statistics) in [(1, false), (4_000, false), (1, true)] {
        t.execute("TRUNCATE hare_outbox").await;
        write_failing_backlog(&t, run).await;
        if has_statistics {
            t.execute("ANALYZE TABLE hare_outbox").await;
        }
        let relay = relay(&t.db, MemoryDelivery::new());
        let before = lane_entries_read(&t).await;
        assert_eq!(within(relay.poll_once()).await.unwrap().delivered, 100);
        let read = lane_entries_read(&t).await - before;
        assert!(
            (100..MAX_LANE_ENTRIES).contains(&read),
            "{read} entries with runs of {run}, with statistics: {has_statistics}"
        );
    }
}

/// Writes a dead letter that blocks its key, and 1,500 events of that key.
async fn obstruct(t: &TestDb) {
    let dead = format!("'blocked', {}", at(t, 0.0));
    write(t, 1, "ordering_key, dead_lettered_at", &dead).await;
    write(t, 1_500, "ordering_key", "'blocked'").await;
}

/// Returns the sequences of the events that [`obstruct`] does not block, in order.
async fn free_sequences(t: &TestDb) -> Vec<i64> {
    let sql = "SELECT sequence FROM hare_outbox WHERE COALESCE(ordering_key, '') <> 'blocked' \
               ORDER BY sequence";
    let rows = t.rows(sql).await;
    rows.iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect()
}

/// Polls once with a new relay, and returns the delivered sequences in ascending order.
async fn poll_sequences(t: &TestDb) -> Vec<i64> {
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    within(relay.poll_once()).await.unwrap();
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    delivered
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_claim_finds_every_head_between_blocked_events(t: TestDb) {
    obstruct(&t).await;
    let key = "CASE n % 64 WHEN 0 THEN CONCAT('free-', n) WHEN 1 THEN NULL ELSE 'blocked' END";
    write(&t, 4_000, "ordering_key", key).await;
    let free = free_sequences(&t).await;
    assert_eq!(poll_sequences(&t).await, free[..100]);
    obstruct(&t).await;
    assert_eq!(poll_sequences(&t).await, free[100..]);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_claim_skips_locked_heads_behind_blocked_events(t: TestDb) {
    obstruct(&t).await;
    write(&t, 300, "ordering_key", "CONCAT('free-', n)").await;
    let free = free_sequences(&t).await;
    let other = t.db.begin().await.unwrap();
    for sequence in &free[10..160] {
        let lock = format!("SELECT 1 FROM hare_outbox WHERE sequence = {sequence} FOR UPDATE");
        other.execute_unprepared(&lock).await.unwrap();
    }
    let unlocked = [&free[..10], &free[160..250]].concat();
    assert_eq!(poll_sequences(&t).await, unlocked);
    other.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn naming_previous_events_does_not_read_all_events_of_a_key(t: TestDb) {
    OutboxTable::new("hare_outbox")
        .index_previous(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    write(
        &t,
        5_000,
        "ordering_key, published_at",
        &format!("CONCAT('key-', n % 5), {}", at(&t, 0.0)),
    )
    .await;
    write(&t, 5_000, "ordering_key", "CONCAT('key-', n % 5)").await;
    let (one, receiver) = (t.another_pool(1).await, MemoryDelivery::new());
    let relay = relay(&one, receiver.clone()).previous_events();
    relay.poll_once().await.unwrap();
    let before = read_so_far(&one, t.backend).await;
    assert_eq!(relay.poll_once().await.unwrap().delivered, 100);
    // Reading a key's events for each of the 100 would take 200,000 entries.
    let read = read_so_far(&one, t.backend).await - before;
    assert!(read < MAX_TYPICAL_READS, "{read}");
    assert!(
        receiver
            .take()
            .iter()
            .all(|event| event.headers.as_str().contains(PREVIOUS_HEADER))
    );
    one.close().await.unwrap();
}

// Parking costs an update per event, so only events that obstruct claims are parked.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_long_queue_is_not_parked_whether_its_keys_are_many_or_few(t: TestDb) {
    for keys in [1_000, 100, 50, 10] {
        t.execute("DELETE FROM hare_outbox").await;
        write(
            &t,
            5_000,
            "ordering_key",
            &format!("CONCAT('key-', n % {keys})"),
        )
        .await;
        let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
        for _ in 0..5 {
            assert_eq!(relay.poll_once().await.unwrap().delivered, 100);
            clock.advance(2 * SECOND);
        }
        assert_eq!(
            t.count("hare_outbox WHERE next_attempt_at IS NOT NULL")
                .await,
            0,
            "with {keys} keys"
        );
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn events_of_keys_leased_after_a_scan_are_parked_by_the_next_scan(t: TestDb) {
    write(&t, 5_000, "ordering_key", "CONCAT('key-', n % 450)").await;
    let mut slow = t.another_pool(2).await;
    let clock = TestClock::new();
    let passing = clock.clone();
    slow.set_metric_callback(move |info| {
        // After a slow scan the relay waits 5 s instead of 1 s, so the second poll starts none.
        if is_for(&info.statement.sql, "checking parked events") {
            passing.advance(SECOND / 2);
        }
    });
    let relay = relay(&slow, MemoryDelivery::new()).clock(clock.clone());
    assert_eq!(relay.poll_once().await.unwrap().delivered, 100);
    let lease = async |until: &str| {
        t.execute(&format!(
            "UPDATE hare_outbox SET lease_until = {until} WHERE sequence <= 2400"
        ))
        .await
    };
    lease(&at(&t, 3600.0)).await;
    assert_eq!(
        relay.poll_once().await.unwrap().claimed,
        0,
        "the claim scans the whole queue and finds nothing"
    );
    assert_eq!(
        t.count("hare_outbox WHERE next_attempt_at IS NOT NULL")
            .await,
        0
    );
    lease("NULL").await;
    clock.advance(10 * SECOND);
    relay.poll_once().await.unwrap();
    assert!(
        t.count("hare_outbox WHERE next_attempt_at IS NOT NULL")
            .await
            > 500
    );
    slow.close().await.unwrap();
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_claim_does_not_wait_until_all_blocked_events_are_parked(t: TestDb) {
    write(
        &t,
        1,
        "ordering_key, dead_lettered_at",
        &format!("'blocked', {}", at(&t, 0.0)),
    )
    .await;
    write(&t, 5_000, "ordering_key", "'blocked'").await;
    write(&t, 200, "ordering_key", "CONCAT('free-', n)").await;
    let mut slow = t.another_pool(2).await;
    let clock = TestClock::new();
    let passing = clock.clone();
    slow.set_metric_callback(move |info| {
        // Simulates a chunk that takes this long to park.
        if is_for(&info.statement.sql, "parking blocked events") {
            passing.advance(10 * SECOND);
        }
    });
    let relay = relay(&slow, MemoryDelivery::new()).clock(clock.clone());
    let mut parked = 0;
    for _ in 0..2 {
        assert_eq!(relay.poll_once().await.unwrap().delivered, 100);
        let before = parked;
        parked = t
            .count("hare_outbox WHERE next_attempt_at IS NOT NULL")
            .await;
        assert!(before < parked && parked < 5_000, "{before}, then {parked}");
        clock.advance(10 * SECOND);
    }
    slow.close().await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn blocked_events_that_are_due_are_not_read_by_every_claim(t: TestDb) {
    write(
        &t,
        1,
        "ordering_key, dead_lettered_at",
        &format!("'blocked', {}", at(&t, 0.0)),
    )
    .await;
    write(
        &t,
        1_000,
        "ordering_key, next_attempt_at",
        &format!("'blocked', {}", at(&t, -60.0)),
    )
    .await;
    write(&t, 5_000, "ordering_key", "'blocked'").await;
    relay(&t.db, MemoryDelivery::new())
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        t.count(&format!(
            "hare_outbox WHERE next_attempt_at < {}",
            at(&t, 0.0)
        ))
        .await,
        0,
        "blocked events that are due are parked first"
    );
}

// A manual DELETE neither unparks events nor notifies a relay.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_parked_event_is_found_after_its_head_is_deleted_manually(t: TestDb) {
    write(
        &t,
        1,
        "ordering_key, dead_lettered_at",
        &format!("'blocked', {}", at(&t, 0.0)),
    )
    .await;
    write(
        &t,
        10_000,
        "ordering_key, next_attempt_at",
        &format!("'blocked', {PARKED}"),
    )
    .await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    t.execute("DELETE FROM hare_outbox WHERE dead_lettered_at IS NOT NULL")
        .await;
    let freed = sequences_of_key(&t, "blocked", 200).await;
    clock.advance(10 * SECOND);
    relay.flush(200).await.unwrap();
    assert_eq!(sequences(&receiver.take()), freed);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn an_unblocked_event_is_found_behind_many_other_parked_events(t: TestDb) {
    write(
        &t,
        2,
        "ordering_key, dead_lettered_at",
        &format!("CONCAT('dead-', n), {}", at(&t, 0.0)),
    )
    .await;
    write(
        &t,
        5_000,
        "ordering_key, next_attempt_at",
        &format!("'dead-1', {PARKED}"),
    )
    .await;
    write(
        &t,
        10,
        "ordering_key, next_attempt_at",
        &format!("'dead-2', {PARKED}"),
    )
    .await;
    t.execute(
        "DELETE FROM hare_outbox WHERE dead_lettered_at IS NOT NULL AND ordering_key = 'dead-2'",
    )
    .await;
    let freed = sequences_of_key(&t, "dead-2", 10).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    within(async {
        while relay.poll_once().await.unwrap().delivered == 0 {
            clock.advance(10 * SECOND);
        }
    })
    .await;
    assert_eq!(sequences(&receiver.take()), freed);
}

// Relays keep the queue empty, so the table statistics usually describe an empty queue.
#[on_backends(postgres)]
async fn a_queue_newer_than_the_statistics_is_not_read_by_every_claim(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox SET (autovacuum_enabled = false)")
        .await;
    for keys in [10, 30_000] {
        write(&t, 20_000, "ordering_key", "CONCAT('old-', n)").await;
        t.execute("UPDATE hare_outbox SET published_at = now() WHERE published_at IS NULL")
            .await;
        t.execute("VACUUM ANALYZE hare_outbox").await;
        write(
            &t,
            30_000,
            "ordering_key",
            &format!("CONCAT('key-', n % {keys})"),
        )
        .await;
        let costs = costs_of_polls(&t).await;
        assert!(
            costs[0] < MAX_BEST_READS && costs[POLLS / 2] < MAX_TYPICAL_READS,
            "with {keys} keys: {costs:?}"
        );
    }
}

#[on_backends(postgres)]
async fn a_busy_relay_reads_each_blocked_event_once_and_parks_few(t: TestDb) {
    const BLOCKED: usize = 50_000;
    write(
        &t,
        10,
        "ordering_key, dead_lettered_at",
        &format!("CONCAT('blocked-', n % 10), {}", at(&t, 0.0)),
    )
    .await;
    write(&t, 1_500, "ordering_key", "CONCAT('blocked-', n % 10)").await;
    // This event is at the front of the queue after the first chunk has been parked.
    write(&t, 1, "ordering_key", "'early'").await;
    write(
        &t,
        BLOCKED - 1_500,
        "ordering_key",
        "CONCAT('blocked-', n % 10)",
    )
    .await;
    write(
        &t,
        200,
        "ordering_key",
        "CASE WHEN n = 1 THEN 'early' WHEN n % 2 = 0 THEN CONCAT('free-', n) END",
    )
    .await;
    t.execute("ANALYZE hare_outbox").await;
    let (one, receiver) = (t.another_pool(1).await, MemoryDelivery::new());
    let before = read_so_far(&one, t.backend).await;
    relay(&one, receiver.clone()).poll_once().await.unwrap();
    let read = read_so_far(&one, t.backend).await - before;
    let [early, first_free] = sequences_of_key(&t, "early", 2).await[..] else {
        panic!("expected two events of the key")
    };
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    assert_eq!(
        delivered,
        Vec::from_iter([early].into_iter().chain(first_free..).take(100))
    );
    assert!(usize::try_from(read).unwrap() < BLOCKED * 3 / 2, "{read}");
    assert_eq!(
        t.count("hare_outbox WHERE next_attempt_at IS NOT NULL")
            .await,
        1_100
    );
    one.close().await.unwrap();
}

#[on_backends(postgres)]
async fn a_claim_does_not_rescan_the_delivered_events_of_a_key_for_each_blocked_event(t: TestDb) {
    write(&t, 1_150, "ordering_key", "'busy'").await;
    // An open transaction keeps the index entries of the delivered events from being removed.
    let old = t.db.begin().await.unwrap();
    old.execute_unprepared("SELECT pg_current_xact_id()")
        .await
        .unwrap();
    t.execute("UPDATE hare_outbox SET published_at = now() WHERE sequence <= 1000")
        .await;
    t.execute(&format!(
        "UPDATE hare_outbox SET lease_until = {} WHERE sequence = 1001",
        at(&t, 3600.0)
    ))
    .await;
    t.execute("ANALYZE hare_outbox").await;
    let one = t.another_pool(1).await;
    let before = read_so_far(&one, t.backend).await;
    assert_eq!(
        relay(&one, MemoryDelivery::new())
            .poll_once()
            .await
            .unwrap()
            .claimed,
        0
    );
    let read = read_so_far(&one, t.backend).await - before;
    assert!(read < MAX_TYPICAL_READS, "{read}");
    old.rollback().await.unwrap();
    one.close().await.unwrap();
}

// PostgreSQL JIT-compiles a query that it estimates to be expensive. That takes longer than a
// hundred claims, and is repeated for each claim:
// <https://www.postgresql.org/docs/current/jit-decision.html>
#[on_backends(postgres)]
async fn a_claim_from_many_keys_with_many_events_is_not_jit_compiled(t: TestDb) {
    write(&t, 100_000, "ordering_key", "CONCAT('key-', n % 400)").await;
    t.execute("ANALYZE hare_outbox").await;
    let (one, claim) = watched(&t).await;
    let relay = relay(&one, MemoryDelivery::new()).batch_size(1_000);
    for _ in 0..5 {
        assert!(relay.poll_once().await.unwrap().delivered > 0);
        let claim = claim.lock().unwrap().take().unwrap();
        let plan = plan(&one, t.backend, claim).await;
        assert!(!plan.contains("JIT:"), "{plan}");
    }
    one.close().await.unwrap();
}

#[on_backends(sqlite)]
async fn a_batch_never_scans_the_whole_table_whatever_the_statistics(t: TestDb) {
    let write = async |count: usize, keys: usize, published_at: &str| {
        t.execute(&format!(
            "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers \
             WHERE n < {count})
                 INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key, published_at)
                 SELECT randomblob(16), 't', '{{}}', '{{}}', 'key-' || (n % {keys}), \
                 {published_at} FROM numbers WHERE n > 0"
        ))
        .await;
    };
    let mut full_scans = Vec::new();
    for (delivered, pending, keys) in [
        (0, 20, 20),
        (0, 100, 1),
        (300, 0, 9),
        (5_000, 0, 9),
        (5_000, 3, 9),
        (0, 5_000, 3),
    ] {
        t.execute("DELETE FROM hare_outbox").await;
        write(delivered, keys, &at(&t, 0.0)).await;
        write(pending, keys, "NULL").await;
        t.execute("ANALYZE; DELETE FROM hare_outbox").await;
        write(2_000, 200, "NULL").await;
        let mut one = t.another_pool(1).await;
        let (sender, run) = std::sync::mpsc::channel();
        one.set_metric_callback(move |info| drop(sender.send(info.statement.clone())));
        assert_eq!(
            relay(&one, MemoryDelivery::new())
                .flush(200)
                .await
                .unwrap()
                .delivered,
            200
        );
        // The lookup of pauses reads `hare_operation`, under the alias that the outbox has
        // elsewhere.
        let statements = run
            .try_iter()
            .filter(|statement| !is_for(&statement.sql, "looking for paused topics"));
        for mut statement in Vec::from_iter(statements) {
            statement.sql.insert_str(0, "EXPLAIN QUERY PLAN ");
            let steps = one.query_all_raw(statement.clone()).await.unwrap();
            let steps: Vec<String> = steps
                .iter()
                .map(|step| step.try_get("", "detail").unwrap())
                .collect();
            // A subquery has the alias of its table, so its scan looks like a table scan.
            let subqueries = steps.iter().filter(|step| *step == "CO-ROUTINE o").count();
            let is_full_scan = |step: &&String| {
                let words: Vec<&str> = step.split(' ').collect();
                matches!(words[..], ["SCAN", "o" | "e" | "hare_outbox", ..])
                    || step.contains("ANY(")
                    || step.ends_with("(rowid>?)")
            };
            let found: Vec<&String> = steps.iter().filter(is_full_scan).collect();
            if found.len() > subqueries {
                full_scans.push(format!(
                    "{delivered} delivered, {pending} pending: {found:?} in {:.90}",
                    statement.sql
                ));
            }
        }
        one.close().await.unwrap();
    }
    assert!(full_scans.is_empty(), "{full_scans:#?}");
}
