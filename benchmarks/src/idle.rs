//! The `relay-idle` benchmark: the CPU usage of relays that poll an empty outbox.

use std::time::Duration;

use hare_seaorm::OutboxRelay;
use sea_orm::{DatabaseConnection, DbErr};

use crate::comparison::Comparison;
use crate::deliveries::TimestampingDelivery;
use crate::error::to_db_err;

const RELAYS: usize = 200;

/// Returns the user and system CPU time that this process has used. Works only on Linux.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // The process name is in parentheses and may contain any character, so count fields after it.
    let (_, fields) = stat.rsplit_once(')').unwrap();
    // Add up `utime` and `stime`, which are in ticks of 10 ms.
    let ticks: u64 = fields
        .split_whitespace()
        .skip(11)
        .take(2)
        .map(|field| field.parse::<u64>().unwrap())
        .sum();
    Duration::from_millis(10 * ticks)
}

/// Measures the CPU time per second that all idle relays use together. A round lasts 10 s.
pub async fn run(db: &DatabaseConnection, rounds: usize) -> Result<Vec<Comparison>, DbErr> {
    let mut comparison = Comparison::new("200 idle relays, processor time a second", "relays");
    let mut handles = Vec::new();
    for _ in 0..RELAYS {
        let relay = OutboxRelay::new(db.clone(), TimestampingDelivery::default()).without_wakeup();
        handles.push(relay.start().await.map_err(to_db_err)?);
    }
    // Exclude the cost of starting the relays.
    tokio::time::sleep(Duration::from_secs(5)).await;
    for _ in 0..rounds {
        let before = cpu_time();
        tokio::time::sleep(Duration::from_secs(10)).await;
        comparison.add("relays", (cpu_time() - before) / 10);
    }
    for handle in handles {
        handle.stop().await;
    }
    Ok(vec![comparison])
}
