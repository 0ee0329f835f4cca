//! The workload in which an old snapshot stops the database from removing dead row versions.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DatabaseConnection, IsolationLevel, TransactionTrait};

use super::hare::{Mode, query_integer};
use super::library::{Client, Handler, Library, Polling};
use super::metric::Metric;
use super::probe::{self, Probe, TOPIC};
use crate::load::{BoxError, Load};
use crate::{backlog, pool};

const LOAD: Load = Load {
    rows_per_second: 20,
    duration: Duration::from_secs(5),
};

/// How many events the relay delivers itself after a fast-forward.
const MIN_RELAYED_EVENTS: u32 = 10_000;

/// The options of the `snapshot` workload.
#[derive(Debug, clap::Args)]
pub struct SnapshotOptions {
    /// How many events pass while the `snapshot` workload of `handlers` holds its snapshot.
    #[arg(long, default_value_t = 200_000)]
    snapshot_events: u32,
    /// Passes all but the last 10,000 of `--snapshot-events` with bulk SQL instead of the relay.
    #[arg(long)]
    fast_forward: bool,
}

pub async fn run(
    mode: Mode,
    url: &str,
    options: &SnapshotOptions,
) -> Result<Vec<Metric>, BoxError> {
    let mut probe = Probe::new();
    let handlers = &[probe.handler.clone()];
    let client = mode.connect(url).await?;
    client.reset(handlers).await?;
    let _relay = client.start(handlers, Polling::Default).await?;
    probe.measure(&client, LOAD.warm_up()).await?;
    let before = probe.measure(&client, LOAD).await?;

    let db = pool::connect_with_defaults(url).await?;
    let backup = db
        .begin_with_config(Some(IsolationLevel::RepeatableRead), None)
        .await?;
    // Read once, because a transaction takes its snapshot at its first read.
    backup
        .execute_unprepared("SELECT COUNT(*) FROM hare_outbox")
        .await?;
    let events = options.snapshot_events;
    let relayed = if options.fast_forward {
        events.min(MIN_RELAYED_EVENTS)
    } else {
        events
    };
    fast_forward(&db, mode, events - relayed).await?;
    relay_events(&*client, &probe.handler, relayed.try_into()?).await?;
    // The relay needs a few seconds to notice the rows of a fast-forward.
    probe.measure(&client, LOAD).await?;
    let after = probe.measure(&client, LOAD).await?;
    backup.rollback().await?;

    let mut metrics = Vec::new();
    for (phase, sample) in [
        ("before", before),
        (&format!("after {events} events"), after),
    ] {
        metrics.extend(probe::latencies("snapshot", phase, &sample));
        metrics.push(Metric::cores(
            &format!("snapshot: CPU usage {phase}"),
            sample.cores,
        ));
    }
    Ok(metrics)
}

/// Enqueues `events` untimed events, and waits until the running relay has delivered them.
async fn relay_events(client: &dyn Client, handler: &Handler, events: i32) -> Result<(), BoxError> {
    const CHUNK: i32 = 5_000;
    let total = handler.finished() + events;
    for first in (-events..0).step_by(CHUNK as usize) {
        client.enqueue(TOPIC, first..(first + CHUNK).min(0)).await?;
        // Stay up to three chunks ahead, so that the relay always has work.
        handler.wait_for(total + first - CHUNK).await?;
    }
    handler.wait_for(total).await
}

/// Inserts, dispatches and publishes `events` events, which leaves the same dead index entries as a
/// relay does. It omits the leases, which change no indexed column.
///
/// Each chunk is one transaction, so the running relay never sees its events as pending.
async fn fast_forward(db: &DatabaseConnection, mode: Mode, events: u32) -> Result<(), BoxError> {
    const CHUNK: u32 = 50_000;
    for first in (0..events).step_by(CHUNK as usize) {
        let last = query_integer(db, "SELECT MAX(sequence) FROM hare_outbox").await?;
        let mut statements = vec![format!(
            "INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key)
             SELECT {id}, '{TOPIC}', '0', '{{}}', CONCAT('{TOPIC}:-', n + {offset}) FROM {series}",
            id = backlog::id_sql(db),
            offset = MIN_RELAYED_EVENTS + first,
            series = backlog::series_sql(db, CHUNK.min(events - first)),
        )];
        if mode == Mode::Subscriptions {
            statements.push(format!(
                "INSERT INTO hare_delivery
                 (subscription_id, sequence, id, topic, ordering_key, created_at)
                 SELECT s.id, o.sequence, o.id, o.topic, o.ordering_key, o.created_at
                 FROM hare_subscription AS s, hare_outbox AS o
                 WHERE s.name = '{TOPIC}' AND o.sequence > {last}"
            ));
            statements.push(format!(
                "UPDATE hare_outbox SET published_at = created_at, leased_by = 'hare:dispatched'
                 WHERE sequence > {last}"
            ));
        }
        statements.push(format!(
            "UPDATE {} SET published_at = created_at WHERE sequence > {last}",
            mode.queue_table()
        ));
        let txn = db
            .begin_with_config(Some(IsolationLevel::ReadCommitted), None)
            .await?;
        for statement in &statements {
            txn.execute_unprepared(statement).await?;
        }
        txn.commit().await?;
    }
    Ok(())
}
