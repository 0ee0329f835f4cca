//! The order-entry load while a relay delivers its events to an instant function.
//!
//! A measurement ends when the last event has arrived, and its CPU time is that of the whole
//! machine. It therefore has the requirements of `steady`.

use std::sync::Arc;
use std::time::Instant;

use hare_seaorm::outbox;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, PaginatorTrait};
use tokio::sync::Semaphore;

use super::orders::MIX;
use super::{Variant, WRITERS, run_mixes};
use crate::comparison::Comparison;
use crate::deliveries::CountingDelivery;
use crate::delivery_kind::DeliveryKind;
use crate::error::to_db_err;
use crate::load::CpuClock;
use crate::retained::STEADY;
use crate::selection::Selection;
use crate::steady::{CAPTURE_ONLY, note};
use crate::subscriptions::{self, DIRECT, ONE};

/// How often each writer runs the mix in a measurement.
const REPEATS: u32 = 8;

/// Measures capture alone, and then each selected relay. Measures nothing if none is selected.
pub async fn run(
    db: &DatabaseConnection,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let mut relays = vec![None, Some(DIRECT), Some(ONE)];
    relays.retain(|relay| relay.is_none_or(|relay| selection.includes(relay.name)));
    if relays.len() == 1 {
        return Ok(Vec::new());
    }
    db.execute_unprepared(note::CREATE_TABLE).await?;
    let mut times = Comparison::new("a transaction and its delivery", ONE.name);
    let mut cpu = Comparison::new("their CPU time", ONE.name);
    for seed in (1_000..).step_by(2).take(rounds) {
        for &relay in &relays {
            let delivered = Arc::new(Semaphore::new(0));
            let handle = start(db, relay, &delivered).await?;
            let mut awaited = u64::from(STEADY.events);
            let mut write_and_deliver = async |seed, repeats| {
                run_mixes(db, Variant::Captured, WRITERS, seed, repeats).await?;
                let events = outbox::Entity::find().count(db).await? - awaited;
                awaited += events;
                if relay.is_some() {
                    let events = u32::try_from(events).unwrap();
                    delivered.acquire_many(events).await.unwrap().forget();
                }
                Ok::<_, DbErr>(())
            };
            // Each connection prepares its statements again after the tables have been filled.
            write_and_deliver(seed, REPEATS / 2).await?;
            let (start, clock) = (Instant::now(), CpuClock::start().map_err(to_db_err)?);
            write_and_deliver(seed + 1, REPEATS).await?;
            let name = relay.map_or(CAPTURE_ONLY, |relay| relay.name);
            let transactions = REPEATS * MIX * WRITERS.unsigned_abs();
            times.add(name, start.elapsed() / transactions);
            cpu.add(name, clock.busy_time().map_err(to_db_err)? / transactions);
            if let Some(handle) = handle {
                handle.stop().await;
            }
        }
    }
    Ok(vec![times, cpu])
}

/// Replaces all events with the delivered ones that `steady` starts with, and starts `relay`.
async fn start(
    db: &DatabaseConnection,
    relay: Option<subscriptions::Variant>,
    delivered: &Arc<Semaphore>,
) -> Result<Option<hare_seaorm::RelayHandle>, DbErr> {
    subscriptions::clear(db).await?;
    let counter = || {
        DeliveryKind::Callable.wrap(CountingDelivery {
            delivered: Arc::clone(delivered),
            keeps_key_order: false,
        })
    };
    let has_subscriptions = relay.is_some_and(|relay| relay.has_subscriptions());
    let relay = match relay {
        Some(relay) => Some(relay.relay(db, counter).await?),
        None => None,
    };
    note::retain(db, STEADY, has_subscriptions)
        .await
        .map_err(to_db_err)?;
    match relay {
        Some(relay) => Ok(Some(relay.start().await.map_err(to_db_err)?)),
        None => Ok(None),
    }
}
