//! Waits until a subscription has handled the events that committed before the call.

use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout as with_timeout};
use uuid::Uuid;

use super::OutboxAdmin;
use super::subscription_changes::refusal;
use crate::error::Error;
use crate::event::subscription::SWITCHING_BACK;
use crate::event::topics::{TopicFilter, stored_patterns};
use crate::store::Store;
use crate::store::row_security::Table;
use crate::store::subscriptions::Awaited;
use crate::store::verify::Needs;

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long the single check of a zero timeout may take.
const MAX_SINGLE_CHECK: Duration = Duration::from_secs(10);

/// The result of [`OutboxAdmin::wait_until_handled`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "the subscription may not have handled the events"]
pub enum WaitOutcome {
    /// The subscription has handled all awaited events.
    Handled,
    /// The timeout has elapsed. The subscription may still handle the events later.
    TimedOut,
    /// An awaited event is a dead letter, which you must retry or delete.
    DeadLetter {
        /// The event's id. There can be further dead letters.
        id: Uuid,
    },
    /// The topic of an awaited event is [paused](OutboxAdmin::pause), in this subscription or in
    /// the whole outbox, or the subscription is [disabled](crate::Subscription::disable_after).
    Paused,
    /// The last attempt at the subscription's backfill, or at copying its earlier events, has
    /// failed. The relay logs the cause as `hare.subscription_start_failed`, and retries.
    StartFailed,
    /// The subscription has handled its events, but lacks the rest of a
    /// [cancelled backfill](OutboxAdmin::cancel_backfill). That is reported until you request
    /// another backfill, or [dismiss](OutboxAdmin::dismiss_backfill) this one.
    BackfillCancelled,
}

impl WaitOutcome {
    /// Returns `true` for [`Handled`](Self::Handled).
    pub fn is_handled(&self) -> bool {
        *self == Self::Handled
    }
}

impl OutboxAdmin {
    /// Waits until the subscription `name` has handled every event that committed before the call.
    ///
    /// Use it before you read your own writes from a read model, check a copy for drift, or switch
    /// to a rebuilt table. It polls the database, so the relay can run in any process. `name` can
    /// be a former name. A zero `timeout` checks once, which may take up to 10 s.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let admin = hare_seaorm::admin::OutboxAdmin::new(db);
    /// let outcome = admin.wait_until_handled("search", Duration::from_secs(5)).await?;
    /// if !outcome.is_handled() {
    ///     println!("the search index is out of date: {outcome:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Awaited events
    /// - The call waits for undispatched, pending and retrying events. With
    ///   [`topics`](Self::topics), it covers only those topics.
    /// - If a backfill, a catch-up, a replay or a copy of retained or missed events is outstanding,
    ///   it waits for that too. After a backfill or another change to the subscription, it also
    ///   waits for the events that have committed in the meantime.
    /// - It reports a dead letter of any age, even one that no longer blocks its ordering key. A
    ///   deleted dead letter and a cancelled event count as handled.
    /// - It does not wait for open transactions, or for scheduled events that are not due at the
    ///   call. It does wait for an event that one of those blocks, and can then time out.
    ///
    /// The cost does not depend on retained events or on the backlog. It grows with the
    /// subscription's scheduled events, which a poll reads if no other event is pending.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist or is removed, during a
    /// [switch back](Self::switch_back), or if row-level security may hide events from this role.
    /// Returns [`Error::Retryable`] on a replica or a read-only connection, and [`Error::Database`]
    /// if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads. After a timeout or a cancellation, a running
    /// query keeps its connection until it ends.
    #[doc(alias = "read your writes", alias = "barrier", alias = "caught up")]
    pub async fn wait_until_handled(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<WaitOutcome, Error> {
        let polls = !timeout.is_zero();
        let limit = if polls { timeout } else { MAX_SINGLE_CHECK };
        let outcome = with_timeout(limit, self.wait(name, polls).boxed()).await;
        outcome.unwrap_or(Ok(WaitOutcome::TimedOut))
    }

    async fn wait(&self, name: &str, polls: bool) -> Result<WaitOutcome, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::PAUSES).await?;
        let store = store.for_outbox().on_primary();
        let mut stored = store.require_subscription(name).await?;
        let outbox_name = store.name_in_operations().await?;
        let started_at = Instant::now();
        while stored.disabled.is_none() {
            if stored.is_switching_back {
                return Err(refusal(name, SWITCHING_BACK));
            }
            let queue = store.for_subscription(stored.reference());
            // The end of a backfill changes the revision, so the next bound covers its snapshots.
            let newest = store.newest_sequence().await?;
            let awaited = Awaited {
                subscription: stored.reference(),
                subscribed: stored.topic_filter(),
                filters: vec![topics.clone()],
                last_sequence: if stored.is_started { newest } else { i64::MAX },
                due_by: store.current_time().await?,
            };
            let mut checked_pauses = Vec::new();
            loop {
                let polled_at = Instant::now();
                // A catch-up holds the queue while it adds events, so the holds are read first.
                let holds = queue.active_holds(&outbox_name).await?;
                let holds = Vec::from_iter(holds.into_iter().map(|hold| hold.pause));
                let is_held = (holds.iter()).any(|it| it.is_replay && it.subscription.is_some());
                let found = store.find_unhandled(&awaited).await?;
                if found.revision != Some(stored.revision) {
                    break;
                }
                if let Some(id) = found.dead_letter {
                    return Ok(WaitOutcome::DeadLetter { id });
                }
                if !stored.is_started && found.has_start_failed() {
                    return Ok(WaitOutcome::StartFailed);
                }
                if found.pending.is_some() {
                    let pauses = holds.into_iter().filter(|it| !it.is_replay);
                    let pauses = Vec::from_iter(pauses.map(|it| it.topic));
                    // This search can read the whole backlog, so it is not repeated for each poll.
                    if pauses != checked_pauses && is_paused(&store, &awaited, &pauses).await? {
                        return Ok(WaitOutcome::Paused);
                    }
                    checked_pauses = pauses;
                } else if stored.has_initial_events() && stored.is_claimable() && !is_held {
                    let policies = store.policies().await?;
                    for table in [Table::Outbox, Table::Delivery, Table::Operation] {
                        policies.require_all_rows(table)?;
                    }
                    return Ok(match stored.backfills.is_cancelled {
                        true => WaitOutcome::BackfillCancelled,
                        false => WaitOutcome::Handled,
                    });
                }
                if !polls {
                    return Ok(WaitOutcome::TimedOut);
                }
                // Polls become rarer during a long wait, and if they are slow.
                let delay = (started_at.elapsed() / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
                sleep(delay.max(2 * polled_at.elapsed())).await;
            }
            let set = store.subscriptions().await?;
            let removed = || refusal(name, "it was removed during the wait: create it again");
            stored = set.get(stored.id).ok_or_else(removed)?.clone();
        }
        Ok(WaitOutcome::Paused)
    }
}

/// Returns whether a pending awaited event matches one of the patterns `pauses`.
async fn is_paused(store: &Store, awaited: &Awaited, pauses: &[String]) -> Result<bool, Error> {
    let patterns = stored_patterns(pauses);
    if patterns.is_empty() {
        return Ok(false);
    }
    let mut paused = awaited.clone();
    paused.filters.push(TopicFilter::including(patterns));
    Ok(store.find_unhandled(&paused).await?.pending.is_some())
}
