//! What a claim costs with a long queue before what it takes: index entries and rows that the
//! server read for it, counted by the server. `scripts/soak claims` does it over 1,000,000 rows.

use std::sync::{Arc, Mutex};

use hare_seaorm::MemoryDelivery;
use hare_seaorm::relay::{DeadLetterFilter, PREVIOUS_HEADER};
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, admin, numbers, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, Statement, TransactionTrait};
use sea_orm_migration::SchemaManager;

use super::bench::{SECOND, at, is_for, relay, relay_with_clock, row, sequences};

/// How much the cheapest poll may read that takes 100 events.
const BOUND: i64 = 3_000;
/// And the one in the middle. Others also read what the ones before have left in the indexes, which
/// PostgreSQL clears away when it can; and one in each second looks through what is parked, for as
/// long as there is time.
const LARGER_BOUND: i64 = 20_000;
const POLLS: usize = 7;

/// The `next_attempt_at` of a parked event.
const PARKED: &str = "'9999-01-01 00:00:00.000001'";

/// How much stands in the table: `HARE_TEST_ROWS` published events, by default 100,000, a tenth as
/// many blocked ones, and a fiftieth free.
struct Size {
    published: usize,
    blocked: usize,
    free: usize,
}

fn size() -> Size {
    let published = match std::env::var("HARE_TEST_ROWS") {
        Ok(rows) => rows.parse().expect("HARE_TEST_ROWS is a number"),
        Err(_) => 100_000,
    };
    Size {
        published,
        blocked: published / 10,
        free: published / 50,
    }
}

/// Writes so many events; `columns` may use the number of each as `n`.
async fn write(t: &TestDb, count: usize, columns: &str, values: &str) {
    let (series, id) = match t.backend {
        Backend::Postgres => (
            format!("generate_series(1, {count}) AS n"),
            "gen_random_uuid()",
        ),
        _ => (numbers(count), "UNHEX(REPLACE(UUID(), '-', ''))"),
    };
    t.execute(&format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers, {columns}) SELECT {id}, 'shop.order', '{{}}', '{{}}', {values} FROM {series} ORDER BY n"
    ))
    .await;
}

/// How many index entries and rows the server has read for this connection, of the outbox and of
/// `hare_delivery`.
pub(crate) async fn read_so_far(db: &DatabaseConnection, backend: Backend) -> i64 {
    let sql = match backend {
        Backend::Postgres => {
            flush_statistics(db).await;
            "SELECT CAST(SUM(seq_tup_read + (SELECT SUM(idx_tup_read) FROM pg_stat_user_indexes AS i WHERE i.relid = t.relid)) AS bigint)
             FROM pg_stat_user_tables AS t WHERE relname IN ('hare_outbox', 'hare_delivery')".to_owned()
        }
        _ => format!(
            "SELECT CAST(SUM(variable_value) AS SIGNED) FROM {}.session_status WHERE variable_name IN
             ('HANDLER_READ_KEY', 'HANDLER_READ_NEXT', 'HANDLER_READ_PREV', 'HANDLER_READ_RND_NEXT', 'HANDLER_READ_FIRST')",
            if backend == Backend::MySql { "performance_schema" } else { "information_schema" },
        ),
    };
    query_number(db, &sql).await
}

async fn query_number(db: &DatabaseConnection, sql: &str) -> i64 {
    admin::row(db, sql).await.try_get_by_index(0).unwrap()
}

/// Makes PostgreSQL publish the counters of this connection.
async fn flush_statistics(db: &DatabaseConnection) {
    if db
        .execute_unprepared("SELECT pg_stat_force_next_flush()")
        .await
        .is_ok()
    {
        return;
    }
    // Before version 15, a session sends all its counters together, twice a second at most. A scan
    // of another table marks when they have arrived.
    db.execute_unprepared("CREATE TABLE IF NOT EXISTS marker ()")
        .await
        .unwrap();
    let scans = "SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'marker'";
    let before = query_number(db, scans).await;
    query_number(db, "SELECT COUNT(*) FROM marker").await;
    eventually(async || query_number(db, scans).await > before).await;
}

/// How the server runs a claim, in a transaction that is rolled back.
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

/// A connection, and the last claim on it.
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

/// Polls some times with a batch of 100, and answers what each read, in order of that. Prints the
/// plan.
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

/// Published events, as many blocked ones as the test writes, and then free ones.
async fn fill(t: &TestDb, blocked: impl AsyncFnOnce(usize)) {
    let size = size();
    if t.backend == Backend::Postgres {
        // Its look at so many new rows would keep the entries of changed ones in the indexes.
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

async fn of_key(t: &TestDb, key: &str, count: usize) -> Vec<i64> {
    let sql = format!(
        "SELECT sequence FROM hare_outbox WHERE ordering_key = '{key}' ORDER BY sequence LIMIT {count}"
    );
    let rows = t.rows(&sql).await;
    rows.iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect()
}

/// Has relays poll until what is in the way is parked, which they do in parts.
async fn park(t: &TestDb) {
    const IN_THE_WAY: &str = "hare_outbox WHERE published_at IS NULL AND dead_lettered_at IS NULL AND next_attempt_at IS NULL \
                              AND ordering_key NOT LIKE 'free-%'";
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    within(async {
        // Fewer stay where they are.
        while t.count(IN_THE_WAY).await > 200 {
            relay.flush(1).await.unwrap();
            clock.advance(10 * SECOND);
        }
    })
    .await;
}

/// Whatever the server believes of the table.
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
        let told = format!(
            "with {statistics} statistics, polls of 100 events read so many index entries and rows: {costs:?}"
        );
        println!("{told}");
        assert!(
            costs[0] < BOUND && costs[POLLS / 2] < LARGER_BOUND,
            "{told}"
        );
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn events_behind_one_that_is_blocked_are_not_read_by_every_claim(t: TestDb) {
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
        relay
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    let freed = of_key(&t, "blocked", 50).await;
    for lane in freed.chunks(25) {
        relay.poll_once().await.unwrap();
        let mut delivered = receiver.take();
        delivered.retain(|event| event.ordering_key.as_deref() == Some("blocked"));
        assert_eq!(
            sequences(&delivered),
            *lane,
            "a key that is freed is claimed at the next poll, in order"
        );
    }
}

#[on_backends(postgres, mariadb, mysql)]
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
    let [dead, behind] = of_key(&t, "dead-777", 2).await[..] else {
        panic!("two of the key")
    };
    let id = row(&t, dead).await.id;
    assert_eq!(
        relay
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
        "a key that is freed is claimed at the next poll"
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_backlog_on_a_few_failing_keys_does_not_delay_other_events(t: TestDb) {
    if t.backend.is_mysql_family() {
        // Keeps the statistics of the empty table, which a sudden backlog finds.
        t.execute("ALTER TABLE hare_outbox STATS_AUTO_RECALC = 0")
            .await;
    }
    write(
        &t,
        5,
        "ordering_key, attempts, next_attempt_at",
        &format!("CONCAT('stuck-', n % 5), 1, {}", at(&t, 3600.0)),
    )
    .await;
    write(&t, 20_000, "ordering_key", "CONCAT('stuck-', n % 5)").await;
    write(&t, 1_000, "ordering_key", "CONCAT('free-', n)").await;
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

#[on_backends(postgres, mariadb, mysql)]
async fn naming_previous_events_does_not_read_all_events_of_a_key(t: TestDb) {
    for migration in hare_seaorm_migration::previous_event_migrations() {
        migration.up(&SchemaManager::new(&t.db)).await.unwrap();
    }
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
    assert!(read < LARGER_BOUND, "{read}");
    assert!(
        receiver
            .take()
            .iter()
            .all(|event| event.headers.as_str().contains(PREVIOUS_HEADER))
    );
    one.close().await.unwrap();
}

// Parking costs a change for each event, so it is only for what stands in the way.
#[on_backends(postgres, mariadb, mysql)]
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

#[on_backends(postgres, mariadb, mysql)]
async fn keys_that_come_under_way_after_a_look_have_their_events_parked_at_the_next(t: TestDb) {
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
        "for which it looked through the whole queue"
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

#[on_backends(postgres, mariadb, mysql)]
async fn a_claim_does_not_wait_until_all_is_parked_that_is_in_its_way(t: TestDb) {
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
        // As if parking a part took so long.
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
async fn blocked_events_whose_time_has_come_are_not_read_by_every_claim(t: TestDb) {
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
        "they are parked first"
    );
}

// Whoever deletes rows by hand tells nobody.
#[on_backends(postgres, mariadb, mysql)]
async fn a_parked_event_whose_key_was_freed_by_hand_is_found(t: TestDb) {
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
    let freed = of_key(&t, "blocked", 200).await;
    clock.advance(10 * SECOND);
    relay.flush(200).await.unwrap();
    assert_eq!(sequences(&receiver.take()), freed);
}

#[on_backends(postgres, mariadb, mysql)]
async fn one_that_stands_behind_many_others_is_found_too(t: TestDb) {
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
    let freed = of_key(&t, "dead-2", 10).await;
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

// Relays keep an outbox empty, so that is what its statistics mostly say.
#[on_backends(postgres)]
async fn a_queue_that_came_since_the_statistics_were_made_is_not_read_by_every_claim(t: TestDb) {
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
            costs[0] < BOUND && costs[POLLS / 2] < LARGER_BOUND,
            "with {keys} keys: {costs:?}"
        );
    }
}

#[on_backends(postgres)]
async fn a_relay_with_much_to_deliver_reads_each_blocked_event_once_and_parks_few(t: TestDb) {
    const BLOCKED: usize = 50_000;
    write(
        &t,
        10,
        "ordering_key, dead_lettered_at",
        &format!("CONCAT('blocked-', n % 10), {}", at(&t, 0.0)),
    )
    .await;
    write(&t, 1_500, "ordering_key", "CONCAT('blocked-', n % 10)").await;
    // At the front of what is left after one part was parked.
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
    let [early, first_free] = of_key(&t, "early", 2).await[..] else {
        panic!("two of the key")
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
async fn what_was_delivered_of_a_key_is_not_passed_for_each_event_that_waits_for_it(t: TestDb) {
    write(&t, 1_150, "ordering_key", "'busy'").await;
    // Keeps what is delivered in the indexes.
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
    assert!(read < LARGER_BOUND, "{read}");
    old.rollback().await.unwrap();
    one.close().await.unwrap();
}

// What PostgreSQL takes for dear it compiles first, which takes longer than a hundred claims,
// and each claim anew: <https://www.postgresql.org/docs/current/jit-decision.html>
#[on_backends(postgres)]
async fn a_claim_from_many_keys_with_many_events_is_not_compiled(t: TestDb) {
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
async fn no_statistics_have_a_batch_read_the_whole_table(t: TestDb) {
    let write = async |count: usize, keys: usize, published_at: &str| {
        t.execute(&format!(
                "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})
                 INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key, published_at)
                 SELECT randomblob(16), 't', '{{}}', '{{}}', 'key-' || (n % {keys}), {published_at} FROM numbers WHERE n > 0"
            ))
            .await;
    };
    let mut long = Vec::new();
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
            // A list that was found before has the name of its table.
            let lists = steps.iter().filter(|step| *step == "CO-ROUTINE o").count();
            let is_long = |step: &&String| {
                let words: Vec<&str> = step.split(' ').collect();
                matches!(words[..], ["SCAN", "o" | "e" | "hare_outbox", ..])
                    || step.contains("ANY(")
                    || step.ends_with("(rowid>?)")
            };
            let found: Vec<&String> = steps.iter().filter(is_long).collect();
            if found.len() > lists {
                long.push(format!(
                    "{delivered} delivered, {pending} pending: {found:?} in {:.90}",
                    statement.sql
                ));
            }
        }
        one.close().await.unwrap();
    }
    assert!(long.is_empty(), "{long:#?}");
}
