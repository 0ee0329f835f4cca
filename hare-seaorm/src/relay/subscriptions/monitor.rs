//! Measures the subscriptions in the background, records which of them this relay serves, and
//! reports those that no relay serves.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::relay::background::monitor::{HEALTH_INTERVAL, log_failure, measurement_interval};
use crate::relay::shared::context::RunContext;
use crate::relay::shared::state::SubscriptionStates;
use crate::relay::shared::telemetry;
use crate::store::Store;
use crate::store::subscriptions::{SERVED_INTERVAL, SubscriptionBacklog};

/// Runs forever. Its statements also keep the relay's last round trip current.
pub(in crate::relay) async fn monitor(context: &RunContext, states: &SubscriptionStates) -> ! {
    tokio::select! {
        never = record_serving(&context.store, states) => never,
        never = measure(context, states) => never,
    }
}

async fn record_serving(store: &Store, states: &SubscriptionStates) -> ! {
    loop {
        store.clock().sleep(SERVED_INTERVAL).await;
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

async fn measure(context: &RunContext, states: &SubscriptionStates) -> ! {
    let store = &context.store;
    let clock = store.clock();
    let mut next_measurement_at = clock.monotonic() + HEALTH_INTERVAL;
    loop {
        clock.wait_until(next_measurement_at).await;
        let now = clock.monotonic();
        let started_at = std::time::Instant::now();
        let result = update_backlogs(context, states).await;
        next_measurement_at = now + HEALTH_INTERVAL.max(measurement_interval(started_at.elapsed()));
        if let Err(error) = result {
            log_failure(store.outbox(), &error);
        }
    }
}

/// Measures the subscriptions.
async fn backlogs(context: &RunContext) -> Result<HashMap<i64, SubscriptionBacklog>, Error> {
    context.require_rows().await?;
    let store = context.store.for_background();
    let undispatched = store.backlog(&TopicFilter::default()).await?;
    let mut backlogs = store.subscription_backlogs().await?;
    for backlog in backlogs.values_mut() {
        backlog.include_dispatch_lag(undispatched.oldest_pending_age);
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
        entry.backlog = backlogs.as_ref().ok().and_then(|all| all.get(id)).copied();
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
