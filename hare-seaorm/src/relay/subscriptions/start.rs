//! Gives a new subscription its retained events or its backfill, and an enabled one its missed
//! events. It also discards the events that a subscription no longer wants.
//!
//! Invariant: a subscription that starts with the retained events misses none, and gets each key in
//! order. An event that committed before the copy began is copied. Any other event committed after
//! the subscription, so it is dispatched to it. No relay claims the subscription's events until the
//! copy has ended. Tested in `tests/subscriptions/` and `tests/faults/`.

use std::panic::{AssertUnwindSafe, resume_unwind};

use futures_util::FutureExt;
use uuid::Uuid;

use super::served::{Served, idle_timeout};
use super::subscription::MATCHES_NO_SNAPSHOT;
use crate::capture::{TableName, subscription_backfill};
use crate::check::deploys::Writers;
use crate::delivery::StopSignal;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{Start, StoredSubscription, about_subscription};
use crate::outbox::OutboxEntity;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::telemetry;
use crate::store::subscriptions::{CatchUpRequest, Scan};

/// Does the work of the subscription's start, unless another relay is doing it. Returns whether
/// this call has completed it.
///
/// # Cancel safety
/// If cancelled, another call continues from the last saved position after the lease has expired.
pub(super) async fn start<E: OutboxEntity>(
    served: Served<'_, E>,
    stored: &StoredSubscription,
    stop: &StopSignal,
) -> Result<bool, Error> {
    let context = served.context;
    let token = Uuid::now_v7();
    let result = AssertUnwindSafe(attempt(served, stored, token, stop))
        .catch_unwind()
        .await;
    if !matches!(result, Ok(Ok(_))) {
        report_failure(served, stored);
        // If this statement fails, the lease expires.
        let released = context.store.fail_start(stored.id, token).await;
        context.store.ok_or_log(released);
    }
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

/// Reports a failed attempt to the metrics and health checks.
fn report_failure<E: OutboxEntity>(served: Served<'_, E>, stored: &StoredSubscription) {
    let store = &served.context.store;
    telemetry::record_failed_start(store.outbox(), &stored.name);
    if let Some(entry) = served.states.entries.lock().get_mut(&stored.id) {
        entry.start_failed_at = Some(store.clock().monotonic());
    }
}

/// Takes the lease as `token` and does the work. After an error, the caller releases the lease.
async fn attempt<E: OutboxEntity>(
    served: Served<'_, E>,
    stored: &StoredSubscription,
    token: Uuid,
    stop: &StopSignal,
) -> Result<bool, Error> {
    let context = served.context;
    let store = &context.store;
    let lease = idle_timeout(&context.options);
    if stored.discard_before.is_some() {
        let is_same = |other: &StoredSubscription| other.id == stored.id;
        tokio::select! {
            result = store.finish_copies(&is_same, lease).boxed() => drop(result?),
            () = stop.requested() => return Ok(false),
        }
        if stored.is_started {
            return Ok(true);
        }
    } else if stored.is_started {
        let (outbox, pending) = (TableName::of::<E>(), &stored.backfills.pending);
        let position = subscription_backfill::position_for(&outbox, pending);
        if !store.begin_backfill(stored, position).await? {
            return Ok(false);
        }
    }
    if stop.is_requested() || !store.lease_start(stored.id, token, lease).await? {
        return Ok(false);
    }
    // If a renewal fails, another relay may repeat a part of the work, which is harmless.
    let renew_once = || store.renew_start(stored.id, token, Some(lease));
    let renew = async {
        loop {
            tokio::time::sleep(lease / 3).await;
            if store.ok_or_log(renew_once().await) == Some(false) {
                return;
            }
        }
    };
    let completed = tokio::select! {
        result = work(served, stored, token) => Some(result),
        () = renew => None,
        () = stop.requested() => None,
    };
    let is_finished = match completed {
        Some(Ok(end)) => store.finish_start(stored.id, token, &end).await?,
        // An operator has restarted or cancelled the work, or another relay has taken it over.
        Some(Err(_)) if matches!(renew_once().await, Ok(false)) => false,
        Some(Err(error)) => return Err(error),
        None => false,
    };
    if is_finished {
        tracing::info!(
            name: "hare.subscription_started",
            outbox = store.outbox(), subscription = &*stored.name, start = stored.start.as_str(),
            "the subscription has all its initial events"
        );
    } else {
        // If this fails, the lease expires.
        store.ok_or_log(store.renew_start(stored.id, token, None).await);
    }
    Ok(is_finished)
}

/// Does the work of the start. Returns the last position that it has saved.
async fn work<E: OutboxEntity>(
    served: Served<'_, E>,
    stored: &StoredSubscription,
    token: Uuid,
) -> Result<String, Error> {
    let context = served.context;
    let (store, timeout) = (&context.store, idle_timeout(&context.options));
    // Since `stored` was read, it may have been disabled and enabled, or a backfill requested.
    let current = store.on_primary().subscriptions().await?;
    let stored = current.get(stored.id).unwrap_or(stored);
    if stored.missed_since.is_some() {
        return queue_missed::<E>(context, stored.id, token).boxed().await;
    }
    match stored.start {
        Start::Now => Ok(String::new()),
        Start::Retained => {
            let end = store.copy_retained(stored, token, timeout).await?;
            // A transaction can commit between two pages. Its earlier events were then not copied,
            // and must be in the queue before its later ones are claimed.
            store.dispatch_existing(timeout).await?;
            Ok(end)
        }
        Start::Backfill => {
            let outbox = TableName::of::<E>();
            let topics = stored.topic_filter();
            let problem = match served.definition(stored) {
                Ok(definition) if definition.has_conditions => Some(MATCHES_NO_SNAPSHOT.to_owned()),
                _ => subscription_backfill::problem(&outbox, &topics),
            };
            let unknown = subscription_backfill::unknown_label(&outbox, &stored.backfills.running);
            let problem = problem.or(unknown.map(|label| {
                format!("its backfill needs `{label}`, which this process lacks: finish the deploy")
            }));
            let name = &stored.name;
            let explain = |problem| {
                let cancel = format!("`hare-outbox subscriptions backfill {name} --cancel`");
                let problem = format!("{problem}; to cancel the backfill, run {cancel}");
                about_subscription(name, &problem)
            };
            ConfigError::check(problem.map(explain))?;
            // Events are dispatched in order, so a backfill that ran ahead would delay the events
            // of all other subscriptions. The relay's own rounds report a failure to dispatch.
            let dispatch = || store.dispatch_existing(timeout).map(drop).boxed();
            let (id, tenants) = (stored.id, stored.backfills.tenants.as_ref());
            subscription_backfill::run(store, &outbox, &topics, tenants, id, token, &dispatch).await
        }
    }
}

/// Queues the events that the subscription `id` has missed while it was disabled. Returns the
/// position that it has saved afterwards.
async fn queue_missed<E: OutboxEntity>(
    context: &RunContext,
    id: i64,
    token: Uuid,
) -> Result<String, Error> {
    let (store, idle_timeout) = (&context.store, idle_timeout(&context.options));
    // A dispatch that has left the subscription out may still be in flight.
    store.dispatch_existing(idle_timeout).await?;
    // The end of a copy changes the revision, which would interrupt the scan.
    let is_same = |stored: &StoredSubscription| stored.id == id;
    let mut set = store.finish_copies(&is_same, idle_timeout).await?;
    let end = token.to_string();
    while let Some(stored) = set.get(id).filter(|it| it.missed_since.is_some()).cloned() {
        let request = CatchUpRequest {
            patterns: stored.topic_filter().included.unwrap_or_default(),
            written_since: None,
            includes_outdated: false,
            renames: Writers::of(&TableName::of::<E>()).former_keys(),
            idle_timeout,
        };
        let mut scan = Scan::new(request, store, stored);
        let queue = async {
            scan.run().await?;
            // A failover that loses a page also loses this position, or fails the next step.
            let from = store.start_position(id).await?.unwrap_or_default();
            store.save_start(id, token, &from, &end).await?;
            store.change_revision(&mut scan.stored).await
        };
        let Err(error) = queue.await else { break };
        set = store.finish_copies(&is_same, idle_timeout).await?;
        if set.get(id).map(|it| it.revision) == Some(scan.stored.revision) {
            return Err(error);
        }
    }
    Ok(end)
}
