//! Measures the backlog in the background, for health checks and metrics.

use std::time::Duration;

use crate::error::Error;
use crate::event::Backlog;
use crate::logs::Chain;
use crate::outbox::topics::TopicFilter;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::state::{QueueState, QueueStates};
use crate::relay::shared::telemetry;
use crate::store::Store;
use crate::store::row_security::READ_SUBSCRIPTIONS;

pub(in crate::relay) const HEALTH_INTERVAL: Duration = Duration::from_secs(5);
const BACKLOG_INTERVAL: Duration = Duration::from_secs(30);

/// The minimum time between two measurements of the lag, as a multiple of the time that the last
/// one took. A measurement reads the whole backlog.
const LAG_COST_FACTOR: u32 = 50;

const MAX_LAG_INTERVAL: Duration = Duration::from_mins(5);

/// Keeps the receivers' lag and the last round trip current, even while no pipeline claims.
pub(in crate::relay) async fn measure_lag(context: &RunContext, queue: &QueueState) -> ! {
    let store = &context.store;
    let clock = store.clock();
    let mut next_measurement_at = clock.monotonic();
    let mut next_check_at = next_measurement_at + HEALTH_INTERVAL;
    loop {
        clock.wait_until(next_check_at).await;
        let now = clock.monotonic();
        next_check_at = now + HEALTH_INTERVAL;
        let result = if now < next_measurement_at {
            store.has_work_within(Duration::ZERO).await.map(drop)
        } else {
            let started_at = std::time::Instant::now();
            let result = update_backlogs(context, queue).await;
            next_measurement_at = now + measurement_interval(started_at.elapsed());
            result
        };
        if let Err(error) = result {
            log_failure(store.outbox(), &error);
        }
    }
}

/// Returns the minimum time until the next measurement of the lag, given the duration of the last.
pub(in crate::relay) fn measurement_interval(duration: Duration) -> Duration {
    MAX_LAG_INTERVAL.min(LAG_COST_FACTOR * duration)
}

/// Counts the undelivered events of a relay. With subscriptions, an event counts once for each
/// subscription that still needs it, or once if it has not been dispatched.
async fn backlog(context: &RunContext, store: &Store) -> Result<Backlog, Error> {
    store.require_queue(&[]).await?;
    let mut total = store.backlog(&context.topics).await?;
    if let QueueStates::Subscriptions(_) = context.state.queues {
        store.require_rows(&READ_SUBSCRIPTIONS).await?;
        for backlog in store.subscription_backlogs().await?.into_values() {
            total.pending += backlog.pending;
            total.dead_lettered += backlog.dead_lettered;
            total.oldest_pending_age = total.oldest_pending_age.max(backlog.lag);
        }
    }
    Ok(total)
}

async fn update_backlogs(context: &RunContext, queue: &QueueState) -> Result<(), Error> {
    let pipelines = &queue.pipelines;
    let all = TopicFilter::default();
    let receivers = Vec::from_iter(pipelines.iter().map(|it| it.topics_within(&all)));
    let store = context.store.for_background();
    let backlogs = match context.require_rows().await {
        Ok(()) => store.receiver_backlogs(&context.topics, &receivers).await,
        Err(hidden) => Err(hidden),
    };
    for (index, pipeline) in pipelines.iter().enumerate() {
        // After a failure the lag is unknown. An old value would look like a current one.
        pipeline.status.lock().backlog = backlogs.as_ref().ok().map(|backlogs| backlogs[index]);
    }
    backlogs.map(drop)
}

/// Exports the health as metrics. It runs no query, so it continues while the database hangs.
pub(in crate::relay) async fn export_health(context: &RunContext) -> ! {
    let clock = context.store.clock();
    let health = context.health();
    loop {
        let next_export_at = clock.monotonic() + HEALTH_INTERVAL;
        telemetry::record_health(&health.snapshot());
        clock.wait_until(next_export_at).await;
    }
}

/// Exports the backlog of the whole relay as metrics.
pub(in crate::relay) async fn export_backlog(context: &RunContext) -> ! {
    let store = context.store.for_background();
    loop {
        let started_at = std::time::Instant::now();
        match backlog(context, &store).await {
            Ok(backlog) => telemetry::record_backlog(store.outbox(), &backlog),
            Err(error) => log_failure(store.outbox(), &error),
        }
        let interval = BACKLOG_INTERVAL.max(measurement_interval(started_at.elapsed()));
        tokio::time::sleep(interval).await;
    }
}

/// Logs at DEBUG, because the next poll reports a failing database.
pub(in crate::relay) fn log_failure(outbox: &'static str, error: &Error) {
    tracing::debug!(
        name: "hare.backlog_not_measured",
        outbox, error = %Chain(error),
        "failed to measure the backlog"
    );
}
