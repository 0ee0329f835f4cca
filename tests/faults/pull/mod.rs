//! Pullers keep copies of a table, while writers and pullers are killed. In the end, each copy
//! equals the table, and no puller has repeated or skipped an event, or reloaded.
//!
//! [`writers`] commit late, roll back, and cancel scheduled events. An import keeps more gaps open
//! than a position holds. A relay publishes the events, and retention deletes them.

mod compare;
mod coverage;
mod journal;
mod pullers;
mod writers;

use std::time::{Duration, Instant, SystemTime};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::PullStatus;
use hare_seaorm::{CallableDelivery, Connection, OutboxRelay, Transaction, outbox};
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sea_orm::{DatabaseConnection, DbErr, TransactionTrait};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::compare::{read_history, verify};
use self::journal::Worker;
use self::pullers::{Entry, PULLERS, Start};
use self::writers::{Note, TENANTS, import, item, new_item};
use crate::retention::record_deletions;
use crate::service::select;

/// How long the campaign goes on after its planned end, at most, to complete the [`coverage`].
const MAX_OVERTIME: Duration = Duration::from_secs(120);

/// A run of this length also deletes events that were written during the run.
const LONG_RUN: Duration = Duration::from_secs(30);

const FIRST_IMPORT: Duration = Duration::from_secs(1);
const IMPORT_INTERVAL: Duration = Duration::from_secs(15);

/// The chunks in the two parts of an import. Each leaves a gap, and a position holds only 200.
const IMPORT_PARTS: [i64; 2] = [40, 170];

/// How long a gap stays open on MariaDB and MySQL.
const GAP_LIFE: Duration = Duration::from_secs(10);

/// How far retention stays behind a position's oldest gap. The feed needs 5 s, and the rest allows
/// for the writers' open transactions.
const MARGIN: Duration = Duration::from_secs(10);

/// A long transaction. Every second one is rolled back.
struct Import {
    started_at: SystemTime,
    /// The number of parts that have been started.
    parts: usize,
    writing: Option<JoinHandle<Result<Transaction, DbErr>>>,
    open: Option<Transaction>,
    ended_at: Option<SystemTime>,
}

struct Campaign<'a> {
    t: &'a TestDb,
    db: Connection,
    length: Duration,
    rng: StdRng,
    started_at: Instant,
    writers: [Worker<Note>; 2],
    /// One for each of [`PULLERS`].
    pullers: [Worker<Entry>; PULLERS.len()],
    imports: Vec<Import>,
    imported_chunks: i64,
}

impl Campaign<'_> {
    fn start_pullers(&mut self, start: Start) {
        for (worker, puller) in self.pullers.iter_mut().zip(&PULLERS) {
            if puller.start == start && !worker.is_running() {
                worker.restart(self.t, &mut self.rng);
            }
        }
    }

    fn running_pullers(&self) -> impl Iterator<Item = &Worker<Entry>> {
        self.pullers.iter().filter(|puller| puller.is_running())
    }

    fn have_pullers_loaded(&self) -> bool {
        let has_position = |entry: &Entry| !entry.position.is_empty();
        self.running_pullers()
            .all(|it| it.entries.last().is_some_and(has_position))
    }

    /// Kills each writer that waits for it, and sometimes the puller with the fewest kills.
    fn kill_some(&mut self) {
        for writer in &mut self.writers {
            writer.refresh();
            if !writer.is_running() || writer.recent().contains(&Note::AwaitingKill) {
                writer.restart(self.t, &mut self.rng);
            }
        }
        self.pullers.iter_mut().for_each(Worker::refresh);
        // Each process first makes some progress, even on a slow machine.
        let candidates = self.pullers.iter_mut().filter(|it| it.recent().len() > 3);
        if let Some(puller) = candidates.min_by_key(|puller| puller.kills)
            && self.rng.random_ratio(1, 5)
        {
            puller.restart(self.t, &mut self.rng);
        }
    }

    fn is_importing(&self) -> bool {
        self.imports.last().is_some_and(|it| it.ended_at.is_none())
    }

    async fn start_import_if_due(&mut self) {
        let number = self.imports.len();
        let due = FIRST_IMPORT + IMPORT_INTERVAL * number as u32;
        if self.started_at.elapsed() >= due
            && (number == 0 || due < self.length)
            && self.have_pullers_loaded()
        {
            let txn = self.begin().await;
            self.imports.push(Import {
                started_at: SystemTime::now(),
                parts: 0,
                writing: None,
                open: Some(txn),
                ended_at: None,
            });
        }
    }

    /// Begins a transaction, and meanwhile kills any writer that keeps SQLite's write lock.
    async fn begin(&mut self) -> Transaction {
        let db = self.db.clone();
        let begin = tokio::spawn(async move { db.begin().await });
        eventually(async || {
            self.kill_some();
            begin.is_finished()
        })
        .await;
        begin.await.unwrap().unwrap()
    }

    /// Starts a puller after each part of the import. The second part waits for the first puller's
    /// load, and the end waits until the second puller has pulled and another one is blocked.
    async fn continue_import(&mut self) {
        let (have_loaded, should_commit) =
            (self.have_pullers_loaded(), self.imports.len() % 2 == 1);
        let current = self.imports.last_mut().unwrap();
        if let Some(writing) = current.writing.take_if(|task| task.is_finished()) {
            current.open = Some(writing.await.unwrap().unwrap());
            let start = [Start::Early, Start::Late][current.parts - 1];
            return self.start_pullers(start);
        }
        if let Some(&count) = IMPORT_PARTS.get(current.parts) {
            if let Some(txn) = current.open.take_if(|_| have_loaded) {
                let chunks = self.imported_chunks..self.imported_chunks + count;
                self.imported_chunks = chunks.end;
                current.parts += 1;
                current.writing = Some(tokio::spawn(import(self.db.clone(), txn, chunks)));
            }
            return;
        }
        let mut latest = self.pullers.iter().filter_map(|it| it.entries.last());
        let has_waited = latest.any(|entry| {
            let is_waiting = entry.status() == Some(PullStatus::Waiting);
            is_waiting && entry.called_at > current.started_at && !entry.position.is_empty()
        });
        let may_end = self.pullers.iter().all(|puller| !puller.entries.is_empty())
            && (has_waited || self.t.backend == Backend::Sqlite);
        if let Some(txn) = current.open.take_if(|_| may_end) {
            match should_commit {
                true => txn.commit().await.unwrap(),
                false => txn.rollback().await.unwrap(),
            }
            current.ended_at = Some(SystemTime::now());
        }
    }

    /// Returns a time such that no running puller needs the events that had committed by then.
    fn passed_until(&self) -> Option<SystemTime> {
        let passed_by = |puller: &Worker<Entry>| {
            let is_complete = |it: &&Entry| it.status().is_none_or(|it| it == PullStatus::CaughtUp);
            Some(puller.entries.iter().rfind(is_complete)?.called_at)
        };
        self.running_pullers().map(passed_by).min()?
    }

    /// Returns the time up to which events may be deleted without causing a reload.
    fn retention_cutoff(&self) -> Option<SystemTime> {
        let gaps_since = self.passed_until()? - GAP_LIFE;
        let imports = self.imports.iter();
        let with_gaps = imports.filter(|it| it.ended_at.is_none_or(|end| end > gaps_since));
        let starts = with_gaps.map(|import| import.started_at);
        Some(starts.fold(gaps_since, SystemTime::min) - MARGIN)
    }

    /// Runs until the planned end, and then until every kind of disturbance has occurred.
    async fn disturb(&mut self, cutoff: &watch::Sender<Option<SystemTime>>) {
        self.start_pullers(Start::Before);
        loop {
            tokio::time::sleep(Duration::from_millis(self.rng.random_range(10..70))).await;
            self.kill_some();
            if self.is_importing() {
                self.continue_import().await;
            } else {
                self.start_import_if_due().await;
            }
            cutoff.send_replace(self.retention_cutoff());
            let elapsed = self.started_at.elapsed();
            let is_overdue = elapsed > self.length + MAX_OVERTIME;
            if is_overdue || (elapsed >= self.length && !self.is_importing()) {
                let coverage = self.coverage(&read_history(self.t).await);
                if !self.is_importing() && coverage.values().all(|&count| count > 0) {
                    return println!("after {elapsed:.1?}: {coverage:?}");
                }
                assert!(!is_overdue, "the campaign is incomplete: {coverage:?}");
            }
        }
    }

    /// Stops the writers, waits until the pullers have caught up, and verifies their journals.
    async fn finish(mut self) {
        self.writers.iter_mut().for_each(Worker::kill);
        loop {
            let events = read_history(self.t).await.len();
            let now = SystemTime::now();
            eventually(async || {
                self.pullers.iter_mut().for_each(Worker::refresh);
                self.passed_until() > Some(now)
            })
            .await;
            let mut tables = Vec::new();
            for puller in &PULLERS {
                tables.push(puller.load(&self.db).await);
            }
            // The server may have completed a killed writer's commit meanwhile.
            let history = read_history(self.t).await;
            if history.len() == events {
                for ((puller, worker), table) in PULLERS.iter().zip(&self.pullers).zip(tables) {
                    verify(puller, &worker.entries, &history, &table);
                }
                let calls: usize = self.pullers.iter().map(|it| it.entries.len()).sum();
                return println!("{events} events, {calls} pulls");
            }
        }
    }
}

/// Creates the table, with rows whose events are old enough to expire one by one from the start.
async fn prepare(t: &TestDb) {
    t.create_table(item::Entity).await;
    record_deletions(t).await;
    let rows = (0..200).map(|id| new_item(id, id % TENANTS));
    let insert = item::Entity::insert_many(rows);
    insert.exec_without_returning(&t.db).await.unwrap();
    let sequences = select(&t.db, "SELECT sequence FROM hare_outbox ORDER BY sequence");
    let sequences: Vec<i64> = sequences.await.unwrap();
    for (index, chunk) in sequences.chunks(10).enumerate() {
        let time = at(t, index as f64 - (GAP_LIFE + MARGIN).as_secs_f64());
        let (first, last) = (chunk[0], chunk[chunk.len() - 1]);
        t.execute(&format!(
            "UPDATE hare_outbox SET created_at = {time}, published_at = {time} \
             WHERE sequence BETWEEN {first} AND {last}"
        ))
        .await;
    }
}

/// Deletes the events that were published before `cutoff`, until its sender is dropped.
async fn clean(db: DatabaseConnection, mut cutoff: watch::Receiver<Option<SystemTime>>) {
    let admin = OutboxAdmin::new(db);
    while cutoff.changed().await.is_ok() {
        let Some(time) = *cutoff.borrow_and_update() else {
            continue;
        };
        if let Err(error) = admin.cleanup_published(time.elapsed().unwrap()).await {
            assert!(error.is_retryable(), "{error:?}");
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn every_copy_equals_the_table_without_a_reload(t: TestDb) {
    let number = |variable, default| {
        std::env::var(variable).map_or(default, |number| number.parse::<u64>().unwrap())
    };
    let seed = number("HARE_TEST_SEED", 1);
    println!("{:?}: HARE_TEST_SEED={seed}", t.backend);
    prepare(&t).await;
    let accept = |_: outbox::Model| async { Ok::<_, DbErr>(()) };
    let relay = OutboxRelay::new(t.another_pool(3).await, CallableDelivery::new(accept))
        .without_pool_reservation()
        .poll_interval(Duration::from_millis(200));
    let relay = relay.start().await.unwrap();
    let (cutoff, cutoffs) = watch::channel(None);
    let cleaner = tokio::spawn(clean(t.another_pool(2).await, cutoffs));

    let mut campaign = Campaign {
        t: &t,
        db: Connection::new(t.another_pool(2).await),
        length: Duration::from_secs(number("HARE_TEST_FAULT_SECONDS", 4)),
        rng: StdRng::seed_from_u64(seed),
        started_at: Instant::now(),
        writers: std::array::from_fn(|number| Worker::new("pull::writers::process", number)),
        pullers: std::array::from_fn(|number| Worker::new("pull::pullers::process", number)),
        imports: Vec::new(),
        imported_chunks: 0,
    };
    campaign.disturb(&cutoff).await;
    drop(cutoff);
    campaign.finish().await;
    cleaner.await.unwrap();
    relay.stop().await;
}
