//! Reports the attempts of a subscription with `disable_after`, and disables it.

use sea_orm::prelude::DateTimeUtc;

use crate::error::Error;
use crate::event::disabling::{AttemptReport, MAX_SUCCESS_INTERVAL};
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::outcomes::{Outcomes, loggable_text};
use crate::relay::shared::queue::Queue;
use crate::store::queue::publish::EventRef;
use crate::store::subscriptions::Recorded;

/// Stores what `outcomes` show of the subscription. Returns true if that is disabled afterwards.
pub(super) async fn report_attempts<E: OutboxEntity>(
    queue: &Queue<'_, E>,
    outcomes: &Outcomes<E::Model>,
    claimed_at: DateTimeUtc,
    settled_at: DateTimeUtc,
) -> Result<bool, Error> {
    let (options, store) = (&queue.options, &queue.store);
    let Some(disable_after) = options.disable_after else {
        return Ok(false);
    };
    let has_success = outcomes.has_success;
    let failed = || outcomes.failed.iter();
    let worst = failed().max_by_key(|(_, error)| (error.is_gone(), !error.is_untried()));
    let (cause, error) = worst
        .map(|(event, error)| (EventRef::of(event), loggable_text(error)))
        .or_else(|| outcomes.outage.clone())
        .unzip();
    let succeeded_at = {
        let mut seen = queue.state.successes.lock();
        seen.last_at = seen.last_at.max(has_success.then_some(settled_at));
        let interval = MAX_SUCCESS_INTERVAL.min(disable_after / 100);
        let is_stored = seen.stored_at.is_some_and(|at| settled_at < at + interval);
        if error.is_none() && (is_stored || !has_success) {
            return Ok(false);
        }
        seen.stored_at = None;
        seen.last_at
    };
    let waits = failed().filter_map(|(event, error)| {
        let attempt = event.attempts().saturating_add(1);
        let wait = options.retry_after(attempt, event.max_attempts(), error)?;
        // A throttled retry is deferred for this long before it fails.
        let deferral = options.max_unavailable.filter(|_| error.is_throttled());
        Some(wait + deferral.unwrap_or_default())
    });
    let report = AttemptReport {
        claimed_at,
        settled_at,
        succeeded_at,
        error,
        is_gone: worst.is_some_and(|(_, error)| error.is_gone()),
        retry_after: waits.max().unwrap_or_default(),
        disable_after,
    };
    let recorded = match (store.record_attempts(&report).await?, cause) {
        (Recorded::Overdue, Some(cause)) => store.disable(&report, cause).await?,
        (recorded, _) => recorded,
    };
    match recorded {
        Recorded::Enabled if cause.is_none() => {
            queue.state.successes.lock().stored_at = Some(settled_at);
        }
        Recorded::Disabled(reason) => tracing::warn!(
            name: "hare.subscription_disabled",
            outbox = store.outbox(), subscription = store.subscription_name(),
            reason = reason.as_str(), error = report.error,
            "the subscription is disabled, and gets no events; once its receiver works, run \
             `hare-outbox subscriptions enable`"
        ),
        _ => {}
    }
    Ok(matches!(
        recorded,
        Recorded::Disabled(_) | Recorded::AlreadyDisabled
    ))
}
