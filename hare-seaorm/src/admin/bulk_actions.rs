//! Retries, dead-letters and deletes the failed events that an operator selects in the dashboard.
//!
//! Invariant: an action affects only the listed events in the listed subscriptions, and is one
//! entry in the audit log. Tested in `tests/dashboard/selection.rs`.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::OutboxAdmin;
use super::queue_actions::Retried;
use crate::error::Error;
use crate::event::subscription::SubscriptionRef;
use crate::relay::Scope;
use crate::store::inspect::search::{QueuedEvent, SearchFilter, SearchScope, State};
use crate::store::operate::dead_letters::{FailedEventFilter, FailureState};
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

/// The maximum number of events that one [`BulkAction`] applies to.
pub(crate) const MAX_EVENTS_PER_ACTION: usize = 10_000;

/// An operator's action on a set of failed events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BulkAction {
    Retry,
    Delete,
    DeadLetter,
}

/// The result of a [`BulkAction`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum BulkOutcome {
    /// The number of affected events.
    Changed(u64),
    /// A retry has changed no event, but relays probe their receivers. The events of an outage are
    /// due already.
    ProbeRequested,
}

/// The selected events of one queue.
#[derive(Debug)]
pub(crate) struct QueueSelection {
    /// `None` is the handle's own queue.
    pub(crate) subscription: Option<SubscriptionRef>,
    pub(crate) ids: Vec<Uuid>,
}

impl QueueSelection {
    fn filter(&self, state: FailureState) -> FailedEventFilter {
        FailedEventFilter {
            state,
            topics: Vec::new(),
            ids: Some(self.ids.clone()),
        }
    }
}

/// Groups `events` by queue, in the order of the subscriptions' names.
pub(crate) fn by_queue(events: &[QueuedEvent]) -> Vec<QueueSelection> {
    let mut queues = BTreeMap::new();
    for event in events {
        let name = event.subscription.as_ref().map(|found| &found.name);
        let queue = queues.entry(name).or_insert_with(|| QueueSelection {
            subscription: event.subscription.clone(),
            ids: Vec::new(),
        });
        queue.ids.push(event.event.id);
    }
    queues.into_values().collect()
}

impl OutboxAdmin {
    /// Returns the newest `limit` events that match `filter`, whose state must be an undelivered
    /// one. If the filter covers subscriptions, up to `limit` of their events follow.
    pub(crate) async fn failed_events(
        &self,
        filter: &SearchFilter,
        limit: usize,
    ) -> Result<Vec<QueuedEvent>, Error> {
        let scope = SearchScope::Undelivered { below: i64::MAX };
        let store = self.store()?;
        let mut events = store.search_queued(filter, scope, limit).await?;
        if filter.covers_subscriptions {
            let store = store.across_subscriptions();
            events.extend(store.search_queued(filter, scope, limit).await?);
        }
        Ok(events)
    }

    /// Returns the handle for `subscription`, or a copy of this one for `None`.
    pub(crate) fn for_queue(&self, subscription: Option<&SubscriptionRef>) -> Self {
        match subscription {
            Some(subscription) => self.with_scope(Scope::Subscription(subscription.clone())),
            None => self.clone(),
        }
    }

    /// Applies `action` to the events of `queues`.
    ///
    /// A deletion affects only dead letters. A retry affects dead letters if `state` is
    /// [`State::Dead`]. With any other `state`, a retry affects events that are waiting for their
    /// backoff to elapse. Only retrying events that are not leased become dead letters.
    ///
    /// The action is recorded in `hare_operation`, where `description` identifies the events. An
    /// action on several queues is recorded for the whole outbox.
    pub(crate) async fn apply_bulk_action(
        &self,
        action: BulkAction,
        state: State,
        queues: Vec<QueueSelection>,
        description: String,
    ) -> Result<BulkOutcome, Error> {
        let state = match (action, state) {
            (BulkAction::DeadLetter, _) => FailureState::Retrying,
            (BulkAction::Delete, _) | (BulkAction::Retry, State::Dead) => {
                FailureState::DeadLettered
            }
            (BulkAction::Retry, _) => FailureState::AwaitingRetry,
        };
        if queues.is_empty() {
            return Ok(BulkOutcome::Changed(0));
        }
        let (needs, recorded_action) = match action {
            BulkAction::Retry => (Needs::RETRY, Action::Retry),
            BulkAction::Delete => (Needs::DELETE, Action::Delete),
            BulkAction::DeadLetter => (Needs::RETRY, Action::DeadLetter),
        };
        self.outbox.verified_for_action(needs).await?;
        if action == BulkAction::Retry {
            let retried = self.retry_queues(state, &queues, description).await?;
            return Ok(match retried.events {
                0 if retried.is_recorded => BulkOutcome::ProbeRequested,
                events => BulkOutcome::Changed(events),
            });
        }
        let recorder = match &queues[..] {
            [only] => self.for_queue(only.subscription.as_ref()).outbox,
            _ => self.outbox.clone(),
        };
        let mut affected = 0;
        let change = self.change_queues(action, state, &queues, &mut affected);
        let result = change.await;
        let recorded = recorder.record_operation(recorded_action, description, affected);
        result.and(recorded.await)?;
        Ok(BulkOutcome::Changed(affected))
    }

    /// Retries the events of `queues`. Several queues get one record for the whole outbox.
    async fn retry_queues(
        &self,
        state: FailureState,
        queues: &[QueueSelection],
        description: String,
    ) -> Result<Retried, Error> {
        if let [only] = queues {
            let outbox = self.for_queue(only.subscription.as_ref()).outbox;
            return outbox.retry(only.filter(state), description).await;
        }
        let selected = queues.iter().map(|queue| queue.ids.len() as u64).sum();
        let mut result = Ok(());
        // The work reports its count even after a failure, so that the record is corrected.
        let work = async {
            let mut affected = 0;
            let change = self.change_queues(BulkAction::Retry, state, queues, &mut affected);
            result = change.await;
            Ok(affected)
        };
        let outbox = &self.outbox;
        let retried = outbox
            .recording_retry(description, None, selected, work)
            .await?;
        result.map(|()| retried)
    }

    /// Applies `action` to each queue in turn, and adds the changed events to `affected`.
    async fn change_queues(
        &self,
        action: BulkAction,
        state: FailureState,
        queues: &[QueueSelection],
        affected: &mut u64,
    ) -> Result<(), Error> {
        for queue in queues {
            let outbox = self.for_queue(queue.subscription.as_ref()).outbox;
            let filter = queue.filter(state);
            match action {
                BulkAction::Retry => {
                    outbox.check_retry().await?;
                    *affected += outbox.retry_failed(filter).await?;
                }
                BulkAction::Delete => outbox.remove_failed(filter, affected).await?,
                BulkAction::DeadLetter => outbox.dead_letter_failed(filter, affected).await?,
            }
        }
        Ok(())
    }
}
