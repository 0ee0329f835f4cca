//! The `relay` and `relay-long` benchmarks: how fast relays drain a backlog when the receiver
//! accepts every event immediately.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::relay::Retention;
use hare_seaorm::{OutboxRelay, RelayHandle};
use hare_seaorm_migration::OutboxTable;
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbBackend, DbErr, IsolationLevel, Statement,
    TransactionTrait,
};
use sea_orm_migration::SchemaManager;
use tokio::sync::Semaphore;

use crate::backlog::{self, OUTBOX};
use crate::by_hand;
use crate::comparison::Comparison;
use crate::deliveries::CountingDelivery;
use crate::delivery_kind::DeliveryKind;
use crate::error::to_db_err;
use crate::selection::Selection;

/// The number and configuration of the relays in one measurement.
#[derive(Clone, Copy)]
struct RelaySetup {
    relays: usize,
    batch_size: usize,
    /// Sets further options on each relay.
    configure: fn(OutboxRelay) -> OutboxRelay,
    /// Whether the delivery accepts several events of one ordering key in a batch.
    keeps_key_order: bool,
    kind: DeliveryKind,
}

impl RelaySetup {
    /// Returns the setup for one relay with default options, whose delivery keeps key order.
    fn new(batch_size: usize) -> Self {
        Self {
            relays: 1,
            batch_size,
            configure: |relay| relay,
            keeps_key_order: true,
            kind: DeliveryKind::Custom,
        }
    }
}

/// Starts the relays, waits until they have delivered `events` events, and stops them. Returns the
/// mean time per event, including startup and shutdown.
async fn time_per_event(
    db: &DatabaseConnection,
    events: u32,
    setup: RelaySetup,
) -> Result<Duration, DbErr> {
    let delivered = Arc::new(Semaphore::new(0));
    let start = Instant::now();
    let mut handles: Vec<RelayHandle> = Vec::new();
    for _ in 0..setup.relays {
        let delivery = CountingDelivery {
            delivered: Arc::clone(&delivered),
            keeps_key_order: setup.keeps_key_order,
        };
        let relay =
            OutboxRelay::new(db.clone(), setup.kind.wrap(delivery)).batch_size(setup.batch_size);
        handles.push((setup.configure)(relay).start().await.map_err(to_db_err)?);
    }
    delivered
        .acquire_many(events)
        .await
        .map_err(to_db_err)?
        .forget();
    for handle in handles {
        handle.stop().await;
    }
    Ok(start.elapsed() / events)
}

/// The events that the outbox holds in addition to the measured backlog.
#[derive(Clone, Copy)]
enum ExtraEvents {
    Nothing,
    /// A million pending events, after the backlog.
    Pending,
    /// A million delivered events, before the backlog.
    Delivered,
    /// 100,000 events before the backlog. The first event of each key has failed and blocks the
    /// rest.
    Blocked,
    /// Like `Blocked`, but the blocked events are already parked: marked so that claims skip them.
    Parked,
}

/// Runs `relay-long`, which measures how much other events in the table slow a relay down.
pub async fn long_table(
    db: &DatabaseConnection,
    rounds: usize,
    events: u32,
    batch_size: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let mut polls = Comparison::new("polling for one new event", "nothing else");
    let mut comparison = Comparison::new("delivering from a long table, an event", "nothing else");
    for _ in 0..rounds {
        for (variant, extra) in [
            ("nothing else", ExtraEvents::Nothing),
            ("more behind", ExtraEvents::Pending),
            ("delivered before", ExtraEvents::Delivered),
            ("blocked before", ExtraEvents::Blocked),
            ("parked before", ExtraEvents::Parked),
        ] {
            if !selection.includes(variant) {
                continue;
            }
            fill_long_table(db, events, extra).await?;
            let time = time_per_event(db, events, RelaySetup::new(batch_size)).await?;
            comparison.add(variant, time);
            if !matches!(extra, ExtraEvents::Pending) {
                polls.add(variant, time_per_poll(db).await?);
            }
        }
    }
    Ok(vec![comparison, polls])
}

/// Returns the median time that a relay without a backlog takes to deliver one new event.
async fn time_per_poll(db: &DatabaseConnection) -> Result<Duration, DbErr> {
    const POLLS: usize = 11;
    let delivery = CountingDelivery {
        delivered: Arc::new(Semaphore::new(0)),
        keeps_key_order: false,
    };
    let relay = OutboxRelay::new(db.clone(), delivery);
    let mut times = Vec::new();
    for _ in 0..POLLS {
        backlog::insert(db, OUTBOX, 1, "NULL", "NULL").await?;
        let start = Instant::now();
        relay.poll_once().await.map_err(to_db_err)?;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times[POLLS / 2])
}

/// Replaces the contents of the outbox with a backlog of `events` events and the `extra` events.
async fn fill_long_table(
    db: &DatabaseConnection,
    events: u32,
    extra: ExtraEvents,
) -> Result<(), DbErr> {
    const MILLION: u32 = 1_000_000;
    backlog::truncate(db, OUTBOX).await?;
    match extra {
        ExtraEvents::Nothing | ExtraEvents::Pending => {}
        ExtraEvents::Delivered => backlog::insert(db, OUTBOX, MILLION, "NULL", "now()").await?,
        ExtraEvents::Blocked => insert_blocked_events(db).await?,
        ExtraEvents::Parked => {
            insert_blocked_events(db).await?;
            // Park the blocked events, which are those with no attempts, as a running relay would
            // have done. A relay parks an event by setting this far-future `next_attempt_at`, so
            // that claims skip it.
            let park = "UPDATE hare_outbox SET next_attempt_at = '9999-01-01 00:00:00.000001' WHERE attempts = 0";
            db.execute_unprepared(park).await?;
        }
    }
    backlog::insert(db, OUTBOX, events, "NULL", "NULL").await?;
    if matches!(extra, ExtraEvents::Pending) {
        backlog::insert(db, OUTBOX, MILLION, "NULL", "NULL").await?;
    }
    backlog::analyze(db, OUTBOX).await
}

/// Inserts 100,000 events with 100 keys into the empty outbox. The first event of each key is
/// marked as failed and due again in a day, so it blocks the others.
async fn insert_blocked_events(db: &DatabaseConnection) -> Result<(), DbErr> {
    let key = backlog::key_sql(db, Some(100));
    backlog::insert(db, OUTBOX, 100_000, &key, "NULL").await?;
    db.execute_unprepared(
        "UPDATE hare_outbox SET attempts = 1, next_attempt_at = now() + INTERVAL '1' DAY
                         WHERE sequence < (SELECT low FROM (SELECT MIN(sequence) + 100 AS low FROM hare_outbox) AS first)",
    )
    .await?;
    Ok(())
}

/// Runs `relay`, which drains a backlog with a hand-written loop and with relays in various
/// configurations. Returns the time per event and, on PostgreSQL, the WAL bytes per event.
///
/// The hand-written loop runs regardless of `selection`.
pub async fn drain(
    db: &DatabaseConnection,
    rounds: usize,
    events: u32,
    batch_size: usize,
    selection: Selection<'_>,
    kind: DeliveryKind,
) -> Result<Vec<Comparison>, DbErr> {
    by_hand::create_table(db).await?;
    let mut benchmark = DrainBenchmark {
        db,
        events,
        base_setup: RelaySetup {
            kind,
            ..RelaySetup::new(batch_size)
        },
        selection,
        times: Comparison::new("draining a queue, an event", "no keys"),
        wal_bytes: Comparison::of_bytes(
            "written to the log, from its insert to its delivery, an event",
            "no keys",
        ),
    };
    for _ in 0..rounds {
        benchmark.measure_hand_written_loop().await?;
        benchmark.measure_relay_and_key_counts().await?;
        benchmark.measure_one_event_per_key().await?;
        benchmark.measure_hot_key().await?;
        benchmark.measure_low_fillfactor().await?;
        benchmark.measure_previous_events().await?;
        benchmark.measure_old_snapshot().await?;
    }
    let mut comparisons = vec![benchmark.times];
    if db.get_database_backend() == DbBackend::Postgres {
        comparisons.push(benchmark.wal_bytes);
    }
    Ok(comparisons)
}

/// The settings and results of the `relay` benchmark.
struct DrainBenchmark<'a> {
    db: &'a DatabaseConnection,
    /// The number of events in each backlog.
    events: u32,
    /// The setup that the variants start from.
    base_setup: RelaySetup,
    selection: Selection<'a>,
    times: Comparison,
    wal_bytes: Comparison,
}

impl DrainBenchmark<'_> {
    /// Measures the baseline, which drains a table of its own and ignores ordering keys.
    async fn measure_hand_written_loop(&mut self) -> Result<(), DbErr> {
        let variant = "by hand";
        let wal_start = wal_position(self.db).await?;
        backlog::fill(self.db, "by_hand", self.events, None).await?;
        let start = Instant::now();
        by_hand::drain(self.db, self.base_setup.batch_size as u64).await?;
        self.times.add(variant, start.elapsed() / self.events);
        self.record_wal_since(variant, wal_start).await
    }

    /// Measures different numbers of relays and ordering keys, and deletion on delivery.
    async fn measure_relay_and_key_counts(&mut self) -> Result<(), DbErr> {
        let base = self.base_setup;
        let delete_on_delivery = RelaySetup {
            configure: |relay: OutboxRelay| {
                relay.retention(Retention::new().published(Duration::ZERO))
            },
            ..base
        };
        for (variant, keys, setup) in [
            ("no keys", None, base),
            ("2 relays", None, RelaySetup { relays: 2, ..base }),
            ("4 relays", None, RelaySetup { relays: 4, ..base }),
            ("deleted", None, delete_on_delivery),
            ("a key each", Some(self.events), base),
            ("2000 keys", Some(2_000), base),
            ("10 keys", Some(10), base),
            ("one key", Some(1), base),
        ] {
            if !self.selection.includes(variant) {
                continue;
            }
            let wal_start = wal_position(self.db).await?;
            backlog::fill(self.db, OUTBOX, self.events, keys).await?;
            self.time_relays(variant, setup).await?;
            self.record_wal_since(variant, wal_start).await?;
        }
        Ok(())
    }

    /// Measures a delivery that takes one event per key at a time, as the built-in deliveries do.
    async fn measure_one_event_per_key(&mut self) -> Result<(), DbErr> {
        let setup = RelaySetup {
            keeps_key_order: false,
            ..self.base_setup
        };
        for (variant, keys) in [
            ("200 in rounds", 200),
            ("50 in rounds", 50),
            ("10 in rounds", 10),
        ] {
            if self.selection.includes(variant) {
                backlog::fill(self.db, OUTBOX, self.events, Some(keys)).await?;
                self.time_relays(variant, setup).await?;
            }
        }
        Ok(())
    }

    /// Measures a backlog in which every fifth event has the same key, and the rest have none.
    async fn measure_hot_key(&mut self) -> Result<(), DbErr> {
        let variant = "a fifth of one key";
        if !self.selection.includes(variant) {
            return Ok(());
        }
        backlog::truncate(self.db, OUTBOX).await?;
        let key = "CASE WHEN n % 5 = 0 THEN 'library.Loan:1' END";
        backlog::insert(self.db, OUTBOX, self.events, key, "NULL").await?;
        backlog::analyze(self.db, OUTBOX).await?;
        self.time_relays(variant, self.base_setup).await
    }

    /// Measures an outbox with `fillfactor = 30`, then restores the library's fillfactor. Runs only
    /// on PostgreSQL.
    async fn measure_low_fillfactor(&mut self) -> Result<(), DbErr> {
        let variant = "fillfactor 30";
        if !self.selection.includes(variant)
            || self.db.get_database_backend() != DbBackend::Postgres
        {
            return Ok(());
        }
        self.db
            .execute_unprepared("ALTER TABLE hare_outbox SET (fillfactor = 30)")
            .await?;
        let wal_start = wal_position(self.db).await?;
        backlog::fill(self.db, OUTBOX, self.events, None).await?;
        self.time_relays(variant, self.base_setup).await?;
        self.record_wal_since(variant, wal_start).await?;
        let manager = SchemaManager::new(self.db);
        OutboxTable::new(OUTBOX).set_fillfactor(&manager).await?;
        Ok(())
    }

    /// Measures a relay with `previous_events`. The index that this option needs is dropped
    /// afterwards, so that it does not affect the other variants.
    async fn measure_previous_events(&mut self) -> Result<(), DbErr> {
        let variant = "2000 keys, previous named";
        if !self.selection.includes(variant) {
            return Ok(());
        }
        let table = OutboxTable::new(OUTBOX);
        let manager = SchemaManager::new(self.db);
        table.index_previous(&manager).await?;
        backlog::fill(self.db, OUTBOX, self.events, Some(2_000)).await?;
        let setup = RelaySetup {
            configure: OutboxRelay::previous_events,
            ..self.base_setup
        };
        self.time_relays(variant, setup).await?;
        table.drop_previous_index(&manager).await?;
        Ok(())
    }

    /// Measures a relay while another transaction holds an old snapshot, which stops the database
    /// from removing dead row versions. Does not run on SQLite.
    async fn measure_old_snapshot(&mut self) -> Result<(), DbErr> {
        let variant = "old snapshot";
        if !self.selection.includes(variant) || self.db.get_database_backend() == DbBackend::Sqlite
        {
            return Ok(());
        }
        backlog::fill(self.db, OUTBOX, self.events, Some(2_000)).await?;
        let txn = self
            .db
            .begin_with_config(Some(IsolationLevel::RepeatableRead), None)
            .await?;
        // Read once, because a transaction takes its snapshot at its first read.
        txn.execute_unprepared("SELECT count(*) FROM hare_outbox")
            .await?;
        self.time_relays(variant, self.base_setup).await?;
        txn.rollback().await
    }

    /// Drains the backlog that is in the outbox, and records the time per event.
    async fn time_relays(&mut self, variant: &'static str, setup: RelaySetup) -> Result<(), DbErr> {
        let time = time_per_event(self.db, self.events, setup).await?;
        self.times.add(variant, time);
        Ok(())
    }

    /// Records the WAL bytes per event that were written since the position `start`.
    async fn record_wal_since(&mut self, variant: &'static str, start: f64) -> Result<(), DbErr> {
        let bytes = wal_position(self.db).await? - start;
        self.wal_bytes
            .add_sample(variant, bytes / f64::from(self.events));
        Ok(())
    }
}

/// Returns PostgreSQL's current WAL insert position in bytes, or 0 on other databases.
pub async fn wal_position(db: &DatabaseConnection) -> Result<f64, DbErr> {
    if db.get_database_backend() != DbBackend::Postgres {
        return Ok(0.0);
    }
    let row = db
        .query_one_raw(Statement::from_string(
            DbBackend::Postgres,
            "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8 AS bytes",
        ))
        .await?;
    row.map_or(Ok(0.0), |row| row.try_get("", "bytes"))
}
