//! Running relays, direct and with subscriptions, skip the rows that an old snapshot keeps alive.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use hare_seaorm::relay::{DeadLetterFilter, RelayHandle};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, outbox};
use hare_seaorm_tests::bench::{SECOND, at, is_for, message, set, write_and_wake, write_keys};
use hare_seaorm_tests::consumers::Mode;
use hare_seaorm_tests::cost::read_so_far;
use hare_seaorm_tests::subscriptions::{HOUR, admin, flush, relay_for, taken, write_bulk};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, IsolationLevel, TransactionTrait,
    Value,
};

/// The number of delivered events that the snapshot keeps alive. Each has its own key.
const DEAD_ROWS: usize = 30_000;

/// Opens a snapshot, and lets [`DEAD_ROWS`] events pass the outbox and all subscriptions.
async fn hold_snapshot(t: &TestDb) -> DatabaseTransaction {
    let level = Some(IsolationLevel::RepeatableRead);
    let snapshot = t.db.begin_with_config(level, None).await.unwrap();
    let read = "SELECT COUNT(*) FROM hare_horizon";
    snapshot.execute_unprepared(read).await.unwrap();
    write_bulk(t, DEAD_ROWS, DEAD_ROWS).await;
    t.execute(
        "INSERT INTO hare_delivery (sequence, subscription_id, id, topic, ordering_key, created_at) \
         SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at \
         FROM hare_outbox AS o, hare_subscription AS s WHERE o.topic = 'bulk' AND s.name = 'mail'",
    )
    .await;
    for table in ["hare_outbox", "hare_delivery"] {
        let published_at = at(t, -3_600.0);
        t.execute(&format!(
            "UPDATE {table} SET published_at = {published_at} WHERE topic = 'bulk'"
        ))
        .await;
    }
    snapshot
}

/// A running relay on one connection. It does not poll.
struct Running<'t> {
    t: &'t TestDb,
    db: DatabaseConnection,
    clock: TestClock,
    wakeup: Arc<InProcessWakeup>,
    delivery: MemoryDelivery,
    /// The sequence at which the last claim started.
    floor: Arc<AtomicI64>,
    /// The SQL of the last claim that started at a floor.
    claim_sql: Arc<Mutex<String>>,
    handle: RelayHandle,
}

impl<'t> Running<'t> {
    async fn start(t: &'t TestDb, mode: Mode) -> Self {
        let mut db = t.another_pool(1).await;
        let floor = Arc::new(AtomicI64::new(0));
        let seen = Arc::clone(&floor);
        let claim_sql = Arc::new(Mutex::new(String::new()));
        let seen_sql = Arc::clone(&claim_sql);
        db.set_metric_callback(move |info| {
            let (sql, values) = (&info.statement.sql, &info.statement.values);
            if is_for(sql, "claiming events") {
                let from = sql.split_once("o.sequence >= ").map(|(before, _)| {
                    values.as_ref().unwrap().0[before.matches(['$', '?']).count()].clone()
                });
                if from.is_some() {
                    seen_sql.lock().unwrap().clone_from(sql);
                }
                seen.store(from.map_or(0, Value::unwrap), Ordering::SeqCst);
            }
        });
        let delivery = MemoryDelivery::new();
        let (clock, wakeup) = (TestClock::new(), Arc::new(InProcessWakeup::new()));
        let relay = mode
            .relay(&db, delivery.clone())
            .lease(HOUR)
            .clock(clock.clone())
            .wakeup(wakeup.clone());
        let handle = relay.start().await.unwrap();
        Self {
            t,
            db,
            clock,
            wakeup,
            delivery,
            floor,
            claim_sql,
            handle,
        }
    }

    async fn write(&self, key: &str) -> i64 {
        let event = message("order").ordering_key(key);
        write_and_wake(self.t, [event], &self.wakeup).await[0]
    }

    /// Writes an event, and returns the events that are delivered until the relay is idle again.
    async fn deliver(&self, key: &str) -> Vec<i64> {
        self.write(key).await;
        eventually(async || !self.delivery.events().is_empty()).await;
        within(self.clock.until_idle()).await;
        taken(&self.delivery)
    }

    /// Delivers an event per second of the clock, until claims start after all existing events.
    async fn raise_floor(&self) {
        let newest = self.deliver("trickle").await[0];
        eventually(async || {
            self.clock.advance(SECOND);
            self.deliver("trickle").await;
            self.floor.load(Ordering::SeqCst) >= newest
        })
        .await;
    }

    /// Advances the clock until `count` events have been delivered, and returns them.
    async fn wait_for(&self, count: usize) -> Vec<i64> {
        eventually(async || {
            self.clock.advance(SECOND);
            self.delivery.events().len() >= count
        })
        .await;
        taken(&self.delivery)
    }

    /// Only PostgreSQL counts the dead index entries that a session reads.
    async fn assert_an_event_reads_few_rows(&self) {
        // A probe or a measurement of the lag can coincide with an event. That is frequent before
        // PostgreSQL 15, where reading the counters takes half a second.
        let is_slow = self.t.backend == Backend::Postgres && !self.t.is_postgres_from(15).await;
        let max_samples = if is_slow { 20 } else { 5 };
        let mut costs = Vec::new();
        while costs.iter().filter(|&&cost| cost < 1_000).count() < 3 {
            assert!(costs.len() < max_samples, "{costs:?}");
            let before = read_so_far(&self.db, self.t.backend).await;
            self.deliver(&format!("measured-{}", costs.len())).await;
            costs.push(read_so_far(&self.db, self.t.backend).await - before);
        }
        println!("rows read per event: {costs:?}");
    }

    async fn assert_the_next_claim_finds_a_late_commit(&self) {
        let writer = self.t.db.begin().await.unwrap();
        let late = outbox::enqueue(&writer, message("late")).await.unwrap();
        // Enough events and seconds for a floor to pass the uncommitted event.
        for _ in 0..12 {
            self.deliver("trickle").await;
            self.clock.advance(SECOND);
        }
        writer.commit().await.unwrap();
        assert!(self.deliver("next").await.contains(&late.event.sequence));
    }

    /// Writes an event of `key` under the sequence of a delivered one, as after a restore.
    async fn reuse(&self, sequence: i64, key: &str) {
        let id = match self.t.backend {
            Backend::Postgres => "gen_random_uuid()",
            _ => "UNHEX(REPLACE(UUID(), '-', ''))",
        };
        let assignments = format!("id = {id}, ordering_key = '{key}', published_at = NULL");
        set(self.t, sequence, &assignments).await;
    }

    async fn assert_an_event_below_the_floor_is_not_overtaken(&self) {
        self.raise_floor().await;
        self.reuse(100, "hidden").await;
        let next = self.write("hidden").await;
        self.write("other").await;
        eventually(async || !self.delivery.events().is_empty()).await;
        let mut delivered = self.wait_for(3).await;
        delivered.retain(|&sequence| sequence <= next);
        assert_eq!(delivered, [100, next]);
    }

    async fn assert_a_restore_is_noticed(&self) {
        self.raise_floor().await;
        self.reuse(200, "restored").await;
        let lose_newest = format!("DELETE FROM hare_outbox WHERE sequence > {DEAD_ROWS}");
        self.t.execute(&lose_newest).await;
        assert_eq!(self.wait_for(1).await, [200]);
    }
}

/// Runs the checks that both modes share. They share one setup, which takes most of the time.
async fn check_relay(t: &TestDb, mode: Mode) -> (Running<'_>, DatabaseTransaction) {
    // A blocked event at the front must not hold the floor, and must still be found later.
    let [dead, blocked] = write_keys(t, ["blocked"; 2]).await;
    set(t, dead, "dead_lettered_at = created_at").await;
    let mut queue = admin(t);
    if mode == Mode::Subscription {
        flush(&relay_for(&t.db, ["mail"]).0).await;
        queue = queue.subscription("mail").await.unwrap();
    }
    let snapshot = hold_snapshot(t).await;
    let running = Running::start(t, mode).await;
    running.raise_floor().await;
    running.assert_an_event_reads_few_rows().await;
    queue
        .dead_letters()
        .remove(&DeadLetterFilter::all())
        .await
        .unwrap();
    assert!(running.deliver("next").await.contains(&blocked));

    running.raise_floor().await;
    running.assert_an_event_reads_few_rows().await;
    running.assert_the_next_claim_finds_a_late_commit().await;
    running
        .assert_an_event_below_the_floor_is_not_overtaken()
        .await;
    running.assert_a_restore_is_noticed().await;
    (running, snapshot)
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_direct_relay_skips_dead_rows_and_misses_no_event(t: TestDb) {
    let (running, snapshot) = check_relay(&t, Mode::Direct).await;

    if t.backend.is_mysql_family() {
        // Claims from a floor name this index in a hint.
        running.raise_floor().await;
        t.execute("ALTER TABLE hare_outbox RENAME INDEX hare_outbox_pending TO renamed")
            .await;
        let next = running.write("renamed").await;
        assert_eq!(running.wait_for(1).await, [next]);
        running.raise_floor().await;
        let sql = running.claim_sql.lock().unwrap().clone();
        assert!(sql.contains("FORCE INDEX (`renamed`)"), "{sql}");
    }

    // The relay keeps running while an event is dispatched, and returned by a switch back.
    running.raise_floor().await;
    admin(&t).create_subscription("unserved").await.unwrap();
    let returned = write_keys(&t, ["returned"; 2]).await;
    flush(&relay_for(&t.db, ["mail"]).0).await;
    for _ in 0..3 {
        running.clock.advance(SECOND);
        running.db.ping().await.unwrap();
    }
    admin(&t).remove_subscription("mail").await.unwrap();
    assert_eq!(admin(&t).switch_back().await.unwrap(), 2);
    let next = running.write("returned").await;
    assert_eq!(running.wait_for(3).await, [returned[0], returned[1], next]);
    within(running.handle.stop()).await;
    snapshot.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn subscriptions_skip_dead_rows_and_miss_no_event(t: TestDb) {
    let (running, snapshot) = check_relay(&t, Mode::Subscription).await;
    within(running.handle.stop()).await;
    snapshot.rollback().await.unwrap();
}
