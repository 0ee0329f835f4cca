//! The `capture-transaction` benchmark: whole transactions of an order-entry load.

mod delivery;
mod journal;
mod network;
mod orders;
mod tables;

use std::time::{Duration, Instant};

use hare_seaorm::Connection;
use sea_orm::{DatabaseConnection, DbBackend, DbErr, TransactionTrait};
use tokio::task::JoinSet;

use self::journal::Journal;
use self::network::Network;
use self::orders::{MIX, Terminal};
use crate::comparison::Comparison;
use crate::pool;
use crate::selection::Selection;

const WRITERS: i32 = 4;

/// How often the variants take turns in a round. In each turn, every writer runs the mix once.
const TURNS: u32 = 4;

const VARIANTS: [(&str, Variant); 3] = [
    ("plain", Variant::Plain),
    ("by hand", Variant::ByHand),
    ("captured", Variant::Captured),
];

#[derive(Clone, Copy)]
enum Variant {
    Plain,
    ByHand,
    Captured,
}

/// Measures the time per transaction with `delay` added to each round trip, and counts the round
/// trips. Then measures it with a relay.
pub async fn run(
    url: &str,
    rounds: usize,
    selection: Selection<'_>,
    delay: Duration,
) -> Result<Vec<Comparison>, DbErr> {
    let mut db = pool::connect_with_defaults(url).await?;
    tables::create(&db, WRITERS).await?;
    let variants = Vec::from_iter(
        VARIANTS
            .into_iter()
            .filter(|(name, _)| selection.includes(name)),
    );

    let mut trips = Comparison::with_unit("round trips per transaction", "captured", "trips");
    if db.get_database_backend() != DbBackend::Sqlite {
        let network =
            Network::start(url, delay).map_err(|error| DbErr::Custom(error.to_string()))?;
        // One connection, so that the count includes no preparation of a statement.
        let one = pool::connect(&network.url, 1).await?;
        for &(name, variant) in &variants {
            run_mixes(&one, variant, 1, 0, TURNS).await?;
            let before = network.round_trips();
            run_mixes(&one, variant, 1, 0, TURNS).await?;
            let count = network.round_trips() - before;
            trips.add_sample(name, f64::from(count) / f64::from(TURNS * MIX));
        }
        if !delay.is_zero() {
            db = pool::connect_with_defaults(&network.url).await?;
        }
    } else if !delay.is_zero() {
        let reason = "SQLite has no round trips: omit `--delay-us`";
        return Err(DbErr::Custom(reason.to_owned()));
    }

    let mut times = Comparison::new("a transaction, modelled on TPC-C", "captured");
    let mut seeds = 1..;
    // The first round is a warm-up.
    for round in 0..=rounds {
        let mut totals = vec![Duration::ZERO; variants.len()];
        for seed in seeds.by_ref().take(TURNS as usize) {
            for (&(_, variant), total) in variants.iter().zip(&mut totals) {
                let start = Instant::now();
                run_mixes(&db, variant, WRITERS, seed, 1).await?;
                *total += start.elapsed();
            }
        }
        for ((name, _), total) in variants.iter().zip(totals).filter(|_| round > 0) {
            times.add(name, total / (TURNS * MIX * WRITERS.unsigned_abs()));
        }
    }
    let mut comparisons = vec![times, trips];
    comparisons.extend(delivery::run(&db, rounds, selection).await?);
    db.close().await?;
    Ok(comparisons)
}

/// Lets each of `writers` concurrent writers run the mix `repeats` times.
async fn run_mixes(
    db: &DatabaseConnection,
    variant: Variant,
    writers: i32,
    seed: u64,
    repeats: u32,
) -> Result<(), DbErr> {
    let capturing = Connection::new(db.clone());
    let mut tasks = JoinSet::new();
    for warehouse_id in 1..=writers {
        let (db, capturing) = (db.clone(), capturing.clone());
        let seed = seed << 8 | u64::from(warehouse_id.unsigned_abs());
        let mut terminal = Terminal::new(warehouse_id, seed);
        tasks.spawn(async move {
            for number in 0..repeats * MIX {
                let journal = match variant {
                    Variant::ByHand => Journal::recording(),
                    Variant::Plain | Variant::Captured => Journal::default(),
                };
                if let Variant::Captured = variant {
                    let txn = capturing.begin().await?;
                    orders::captured::run(txn, &mut terminal, journal, number).await?;
                } else {
                    orders::plain::run(db.begin().await?, &mut terminal, journal, number).await?;
                }
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}
