//! Injects the faults one after another. [`crate::reckoning`] verifies the results.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::replica::client_url;
use hare_seaorm_tests::{Backend, Proxy, TestDb};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection};
use uuid::Uuid;

use crate::backlog::Backlog;
use crate::compare::Event;
use crate::consumers::Consumers;
use crate::failure_events::DeadLetter;
use crate::receiver::Receiver;
use crate::relays::{LEASE, Relays};
use crate::replaying::Replaying;
use crate::retention::Cleaner;
use crate::subscribers::Subscriber;
use crate::topology::{Topology, on_server};
use crate::writers::{Writers, create_accounts};

/// How long the remaining events may take to arrive after the last fault.
const DRAIN: Duration = Duration::from_secs(90);

/// How long the faults go on after their planned end, at most, to complete the
/// [coverage](crate::coverage).
const MAX_OVERTIME: Duration = Duration::from_secs(180);

/// The longest time between two faults during overtime.
const MAX_FAULT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
enum Fault<S> {
    KillRelay,
    FreezeRelay,
    CutConnections,
    RefuseConnections,
    SilenceConnections,
    Servers(S),
}

/// Returns the faults of one round, which happen in random order.
fn round<T: Topology>() -> Vec<Fault<T::Fault>> {
    let mut round = vec![Fault::KillRelay; 5];
    round.extend([Fault::FreezeRelay; 2]);
    round.extend([Fault::CutConnections; 2]);
    round.extend([Fault::RefuseConnections, Fault::SilenceConnections]);
    round.extend(T::FAULTS.iter().copied().map(Fault::Servers));
    round
}

/// The number of faults of each kind.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) kills: usize,
    pub(crate) freezes: usize,
    pub(crate) restarts: usize,
    pub(crate) cuts: usize,
    /// Connections that went silent.
    pub(crate) silenced: usize,
    pub(crate) failovers: usize,
    pub(crate) switchovers: usize,
    /// Events that became dead letters, and were retried.
    pub(crate) dead_letters_retried: usize,
    /// The number of complete replays.
    pub(crate) replays: usize,
}

/// The state of the outbox when the archive was added.
#[derive(Debug)]
pub(crate) struct Addition {
    /// The newest event just before.
    pub(crate) last_sequence: i64,
    /// The events that had expired just after. The subscription must receive all others.
    pub(crate) expired: HashSet<Uuid>,
}

/// The fields are dropped in order, so the servers must come last.
#[derive(Debug)]
pub(crate) struct Campaign<T> {
    pub(crate) seed: u64,
    length: Duration,
    rng: StdRng,
    pub(crate) started_at: Instant,
    pub(crate) tally: Tally,
    /// A line for each fault with its start and end, for failure messages.
    pub(crate) timeline: Vec<String>,
    pub(crate) consumers: Consumers,
    pub(crate) addition: Option<Addition>,
    /// Events that were committed on a primary and lost in a failover.
    pub(crate) discarded: Vec<Event>,
    /// The dead letters that former primaries recorded, including those that a failover lost.
    pub(crate) before_failovers: HashSet<DeadLetter>,
    /// When each payment was retried after its failure had been handled.
    pub(crate) retried_at: HashMap<Uuid, Instant>,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) relays: Relays,
    pub(crate) receiver: Receiver,
    pub(crate) t: TestDb,
    pub(crate) servers: T,
}

impl<T: Topology> Campaign<T> {
    pub(crate) async fn new(backend: Backend, servers: T, consumers: Consumers) -> Self {
        let number = |variable, default| {
            std::env::var(variable).map_or(default, |number| number.parse().expect("a number"))
        };
        let seed = number("HARE_TEST_SEED", 1);
        let seconds = match consumers {
            Consumers::Router => 30,
            Consumers::Subscriptions => 15,
        };
        let endpoints = servers.endpoints();
        let t = TestDb::on_server(backend, client_url(backend, &endpoints[0].application)).await;
        consumers.prepare(&t).await;
        create_accounts(&t).await;
        servers.prepare(&t).await;
        let relay_urls = endpoints.iter().map(|endpoint| url(&t, &endpoint.relays));
        let receiver = Receiver::start().await;
        Self {
            seed,
            length: Duration::from_secs(number("HARE_TEST_FAULT_SECONDS", seconds)),
            rng: StdRng::seed_from_u64(seed),
            started_at: Instant::now(),
            tally: Tally::default(),
            timeline: Vec::new(),
            consumers,
            addition: None,
            discarded: Vec::new(),
            before_failovers: HashSet::new(),
            retried_at: HashMap::new(),
            backlog: Backlog::watch(t.db.clone(), consumers),
            relays: Relays::start(relay_urls.collect(), receiver.port, consumers),
            receiver,
            t,
            servers,
        }
    }

    pub(crate) async fn run(mut self) {
        println!("{:?}: HARE_TEST_SEED={}", self.t.backend, self.seed);
        let pools = self.writer_pools().await;
        let writers = Writers::start(&self.t, &pools, self.seed, Arc::clone(&self.backlog));
        let replaying = Replaying::start(self.replayed_queue().await);
        let cleaner =
            (self.consumers == Consumers::Subscriptions).then(|| Cleaner::start(self.t.db.clone()));
        let round = round::<T>();
        let mut remaining = Vec::new();
        let mut overtime_started_at = None;
        loop {
            let faults = self.timeline.len();
            if faults >= round.len() && self.started_at.elapsed() >= self.length {
                let overtime = overtime_started_at.get_or_insert_with(Instant::now);
                if overtime.elapsed() > MAX_OVERTIME || self.is_covered().await {
                    break;
                }
            }
            let is_halfway =
                2 * faults >= round.len() && 2 * self.started_at.elapsed() >= self.length;
            if let Some(cleaner) = &cleaner
                && is_halfway
                && self.addition.is_none()
            {
                self.add_archive(cleaner).await;
            }
            if remaining.is_empty() {
                remaining.clone_from(&round);
                remaining.shuffle(&mut self.rng);
                self.retry_dead_letters().await;
            }
            let (fault, start) = (remaining.pop().expect("a fault"), self.started_at.elapsed());
            self.inject(fault).await;
            let end = self.started_at.elapsed();
            self.timeline
                .push(format!("{start:.3?} to {end:.3?}: {fault:?}"));
            self.pause(500).await;
            self.relays.check();
            self.relays.thaw(Instant::now());
            if self.consumers == Consumers::Subscriptions {
                self.retry_handled_payments().await;
            }
            if let Some(started_at) = overtime_started_at {
                // On a slow machine, the relays need more time between faults to make progress.
                self.until_covered(started_at.elapsed()).await;
            }
        }
        // No relay is killed from here on, so the last events arrive only if the relays replace
        // their silent connections.
        for endpoint in self.servers.endpoints() {
            self.tally.silenced += endpoint.relays.silence(|| true);
        }
        let transactions = writers.stop().await;
        self.servers.catch_up().await;
        self.tally.replays = replaying.stop().await;
        self.relays.thaw_all();
        self.receiver.recover();
        if self.addition.is_some() {
            self.until_archive_is_started().await;
        }
        self.drain().await;
        if let Some(cleaner) = cleaner {
            cleaner.stop().await;
        }
        self.verify(&transactions).await;
    }

    /// Waits until the coverage is complete, for `limit` at most.
    async fn until_covered(&mut self, limit: Duration) {
        let started_at = Instant::now();
        while started_at.elapsed() < limit.min(MAX_FAULT_INTERVAL) && !self.is_covered().await {
            self.pause(2_000).await;
            self.relays.thaw(Instant::now());
        }
    }

    /// Returns a pool for each endpoint.
    async fn writer_pools(&self) -> Vec<DatabaseConnection> {
        let mut pools = vec![self.t.db.clone()];
        for endpoint in &self.servers.endpoints()[1..] {
            let mut options = ConnectOptions::new(url(&self.t, &endpoint.application));
            // The node may not have applied `CREATE DATABASE` yet.
            options.connect_lazy(true).sqlx_logging(false);
            pools.push(Database::connect(options).await.unwrap());
        }
        pools
    }

    /// Returns a handle for a subscription, or for the outbox if `subscriber` is `None`.
    async fn queue(&self, subscriber: Option<Subscriber>) -> OutboxAdmin {
        let admin = OutboxAdmin::new(self.t.db.clone());
        match subscriber {
            Some(subscriber) => admin.subscription(subscriber.name()).await.unwrap(),
            None => admin,
        }
    }

    /// Returns the subscription that is replayed, or `None` if the whole outbox is.
    pub(crate) fn replayed(&self) -> Option<Subscriber> {
        self.relays.subscribers.first().copied()
    }

    pub(crate) async fn replayed_queue(&self) -> OutboxAdmin {
        self.queue(self.replayed()).await
    }

    pub(crate) async fn last_sequence(&self) -> i64 {
        let sql = "SELECT COALESCE(MAX(sequence), 0) FROM hare_outbox";
        self.t.rows(sql).await[0].try_get_by_index(0).unwrap()
    }

    pub(crate) async fn pause(&mut self, max_ms: u64) {
        tokio::time::sleep(Duration::from_millis(self.rng.random_range(0..max_ms))).await;
    }

    async fn inject(&mut self, fault: Fault<T::Fault>) {
        let slot = self.rng.random_range(0..self.relays.count());
        match fault {
            Fault::KillRelay => {
                self.relays.kill(slot);
                self.tally.kills += 1;
            }
            Fault::FreezeRelay => {
                self.relays
                    .freeze(slot, LEASE.mul_f64(self.rng.random_range(1.1..2.0)));
                self.tally.freezes += 1;
            }
            Fault::CutConnections => self.cut_connections().await,
            Fault::RefuseConnections => {
                let time = Duration::from_millis(self.rng.random_range(100..1_000));
                self.receiver.refuse_for(time).await;
            }
            Fault::SilenceConnections => {
                // Silence the oldest connection, and a third of the others.
                let mut is_first = true;
                let mut choose = || std::mem::take(&mut is_first) || self.rng.random_ratio(1, 3);
                for endpoint in self.servers.endpoints() {
                    self.tally.silenced += endpoint.relays.silence(&mut choose);
                }
            }
            Fault::Servers(fault) => T::inject(self, fault).await,
        }
    }

    /// Terminates a random third of the relays' and writers' connections.
    async fn cut_connections(&mut self) {
        let (all, cut) = match self.t.backend {
            Backend::Postgres => (
                "SELECT CAST(pid AS bigint) FROM pg_stat_activity \
                 WHERE datname = current_database() AND pid <> pg_backend_pid()",
                "SELECT pg_terminate_backend",
            ),
            _ => (
                &*format!(
                    "SELECT CAST(ID AS SIGNED) FROM {} \
                     WHERE USER = 'app' AND ID <> CONNECTION_ID()",
                    self.t.backend.processlist()
                ),
                "KILL ",
            ),
        };
        for connection in self.t.rows(all).await {
            if self.rng.random_ratio(1, 3) {
                let id: i64 = connection.try_get_by_index(0).unwrap();
                // The connection may already be closed.
                let _ = self.t.db.execute_unprepared(&format!("{cut}({id})")).await;
                self.tally.cuts += 1;
            }
        }
    }

    /// Retries all dead letters, except for the intended ones of [`Subscriber::Billing`]. Another
    /// event may become one only because its relays were repeatedly killed or frozen.
    pub(crate) async fn retry_dead_letters(&mut self) {
        self.retry_dead_letters_of(None).await;
        for subscriber in self.relays.subscribers.clone() {
            if subscriber != Subscriber::Billing {
                self.retry_dead_letters_of(Some(subscriber)).await;
            }
        }
    }

    async fn retry_dead_letters_of(&mut self, subscriber: Option<Subscriber>) {
        let queue = self.queue(subscriber).await;
        let dead = queue.dead_letters();
        let mut letters = dead
            .list(&DeadLetterFilter::all(), 10_000, None)
            .await
            .unwrap();
        letters.retain(|letter| letter.subscription.as_deref() == queue.subscription_name());
        for letter in &letters {
            let history = self.history(letter.id).await;
            let error = letter.last_error.as_deref().unwrap_or_default();
            assert!(error.starts_with("never settled"), "{error}\n{history}");
            println!("retrying a dead letter: {history}");
        }
        self.tally.dead_letters_retried += letters.len();
        let ids = letters.iter().map(|letter| letter.id);
        dead.retry(&DeadLetterFilter::all().ids(ids)).await.unwrap();
    }

    async fn drain(&mut self) {
        let undelivered = self.consumers.undelivered();
        let started_at = Instant::now();
        loop {
            let remaining = self.t.count(undelivered).await;
            if remaining == 0 {
                return;
            }
            self.relays.check();
            self.retry_dead_letters().await;
            if started_at.elapsed() > DRAIN {
                let first = format!("SELECT id FROM {undelivered} ORDER BY sequence LIMIT 1");
                let first = self.t.rows(&first).await;
                let first = self.history(first[0].try_get_by_index(0).unwrap()).await;
                panic!(
                    "HARE_TEST_SEED={}: {remaining} events are undelivered after {DRAIN:?}, \
                     the first is\n{first}",
                    self.seed
                );
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Returns the URL of the test's database behind `proxy`.
fn url(t: &TestDb, proxy: &Proxy) -> String {
    on_server(&t.url, &client_url(t.backend, proxy))
}
