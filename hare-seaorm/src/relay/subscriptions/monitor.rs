//! Measures the subscriptions in the background, records which of them this relay serves, and
//! reports those that no relay serves and events that bypassed them.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use crate::error::Error;
use crate::outbox::topics::{TopicFilter, quote_list};
use crate::relay::background::monitor::{HEALTH_INTERVAL, log_failure, measurement_interval};
use crate::relay::shared::context::RunContext;
use crate::relay::shared::state::SubscriptionStates;
use crate::relay::shared::telemetry;
use crate::store::Store;
use crate::store::subscriptions::{SERVED_INTERVAL, SubscriptionBacklog};

/// The interval between searches for bypassed events.
const BYPASS_INTERVAL: Duration = Duration::from_secs(60);

/// How far back each of those searches reaches.
const BYPASS_WINDOW: Duration = Duration::from_secs(2 * BYPASS_INTERVAL.as_secs());

/// Runs forever. Its statements also keep the relay's last round trip current.
pub(in crate::relay) async fn monitor(
    context: &RunContext,
    states: &SubscriptionStates,
) -> Infallible {
    tokio::select! {
        never = record_serving(&context.store, states) => never,
        never = measure(context, states) => never,
    }
}

async fn record_serving(store: &Store, states: &SubscriptionStates) -> Infallible {
    let clock = store.clock();
    loop {
        clock.wait_until(clock.monotonic() + SERVED_INTERVAL).await;
        let ids = states.served_ids();
        let result = if ids.is_empty() {
            store.has_work_within(Duration::ZERO).await.map(drop)
        } else {
            store.mark_served(&ids).await
        };
        if let Err(error) = result {
            log_failure(store.outbox(), &error);
        }
    }
}

async fn measure(context: &RunContext, states: &SubscriptionStates) -> Infallible {
    let store = &context.store.for_background();
    let clock = store.clock();
    let mut next_search_at = clock.monotonic();
    let mut next_measurement_at = next_search_at + HEALTH_INTERVAL;
    let mut last_bypassed = None;
    loop {
        clock.wait_until(next_measurement_at).await;
        let now = clock.monotonic();
        let started_at = std::time::Instant::now();
        let mut result = update_backlogs(context, states).await;
        next_measurement_at = now + HEALTH_INTERVAL.max(measurement_interval(started_at.elapsed()));
        if result.is_ok() && now >= next_search_at {
            next_search_at = now + BYPASS_INTERVAL;
            result = report_bypassed(store, &mut last_bypassed).await;
            result = result.and(report_bypassed_topics(store, states).await);
        }
        if let Err(error) = result {
            log_failure(store.outbox(), &error);
        }
    }
}

/// Measures the subscriptions. Each lags at least as much as dispatching does.
async fn backlogs(context: &RunContext) -> Result<HashMap<i64, SubscriptionBacklog>, Error> {
    context.require_rows().await?;
    let store = context.store.for_background();
    let undispatched = store.backlog(&TopicFilter::default()).await?;
    let mut backlogs = store.subscription_backlogs().await?;
    for backlog in backlogs.values_mut() {
        backlog.lag = backlog.lag.max(undispatched.oldest_pending_age);
    }
    Ok(backlogs)
}

async fn update_backlogs(context: &RunContext, states: &SubscriptionStates) -> Result<(), Error> {
    let store = &context.store;
    let backlogs = backlogs(context).await;
    let set = Arc::clone(&states.set.lock());
    for (id, entry) in states.entries.lock().iter_mut() {
        let was_unserved = entry.is_unserved();
        // After a failure the lag is unknown. An old value would look like a current one.
        entry.backlog = backlogs
            .as_ref()
            .ok()
            .and_then(|backlogs| backlogs.get(id))
            .copied();
        let Some(stored) = set.get(*id) else { continue };
        if entry.is_unserved() && !was_unserved {
            tracing::warn!(
                name: "hare.subscription_unserved",
                outbox = store.outbox(), subscription = &*stored.name,
                "no relay serves the subscription, so its events accumulate and are never deleted; \
                 start a relay for it, or run `hare-outbox subscriptions remove`"
            );
        } else if was_unserved && !entry.is_unserved() && entry.backlog.is_some() {
            // Another relay reports it from now on.
            telemetry::clear_subscription(store.outbox(), &stored.name);
        }
    }
    backlogs.map(drop)
}

/// Logs the recently bypassed events, unless their last sequence is `reported`.
async fn report_bypassed(store: &Store, reported: &mut Option<i64>) -> Result<(), Error> {
    let Some(bypassed) = store.bypassed_events(Some(BYPASS_WINDOW)).await? else {
        return Ok(());
    };
    if reported.replace(bypassed.last_sequence) != Some(bypassed.last_sequence) {
        tracing::error!(
            name: "hare.subscriptions_bypassed",
            outbox = store.outbox(), events = bypassed.events, sequence = bypassed.first_sequence,
            "a relay that runs version 0.1.0 or cannot see `hare_subscription` has delivered \
             events, which no subscription received; stop that relay"
        );
    }
    Ok(())
}

/// Logs the topics whose bypassed events are deleted on delivery, and so cannot be counted.
async fn report_bypassed_topics(store: &Store, states: &SubscriptionStates) -> Result<(), Error> {
    let set = Arc::clone(&states.set.lock());
    let topics = store.bypassed_topics(&set).await?;
    if !topics.is_empty() {
        tracing::error!(
            name: "hare.bypassed_events_deleted",
            outbox = store.outbox(), topics = quote_list(&topics),
            "a relay that runs version 0.1.0 or cannot see `hare_subscription` is delivering \
             and deleting events, which no subscription receives; stop that relay"
        );
    }
    Ok(())
}
