//! Retries, dead-letters and deletes the failed events of one queue.
//!
//! Invariant: a retry is recorded before its events become due. Otherwise a relay could claim them,
//! find no retry, and fail them on an open circuit.

use itertools::Itertools;

use crate::error::Error;
use crate::event::failure::WatchedSubscription;
use crate::event::topics::TopicFilter;
use crate::relay::OutboxHandle;
use crate::store::Store;
use crate::store::operate::dead_letters::{FailedEvent, FailedEventFilter, FailureState};
use crate::store::operate::operations::{Action, SINGLE_EVENT_PREFIX};
use crate::store::row_security::{Command, Table};
use crate::store::verify::Needs;
use crate::wakeup::SignalBatch;

/// The maximum number of events that one statement retries or deletes.
const BATCH_SIZE: u64 = 1024;

/// The maximum number of events that a description names.
const MAX_NAMED_EVENTS: usize = 10;

/// The result of a retry.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Retried {
    /// The number of events that have become due.
    pub(crate) events: u64,
    /// Whether the retry is in `hare_operation`, where relays with an open circuit find it.
    pub(crate) is_recorded: bool,
}

impl OutboxHandle {
    /// Checks the options, the wakeups, the privileges and the policies that a retry needs.
    pub(super) async fn check_retry(&self) -> Result<(), Error> {
        self.checked_topics(self.wakeup_problems())?;
        let store = self.verified(Needs::RETRY).await?;
        store.require_queue(&[Command::Update]).await
    }

    /// Makes the selected events due, and records the retry with `description`.
    ///
    /// The events of an outage are due already, so a retry that changes none is recorded too if an
    /// open circuit may be delaying them.
    pub(super) async fn retry(
        &self,
        selection: FailedEventFilter,
        description: String,
    ) -> Result<Retried, Error> {
        self.check_retry().await?;
        let store = self.store();
        let failed = store.count_failed(&selection).await?;
        let is_probe_only = failed.events == 0;
        if is_probe_only
            && (selection.state == FailureState::DeadLettered
                || !store.may_await_probe(&selection).await?)
        {
            return Ok(Retried::default());
        }
        let mut filters = selection.topics.iter().rev();
        let topic = match selection.ids {
            Some(_) => failed.topic,
            None => filters.find_map(TopicFilter::only_pattern),
        };
        let work = Box::pin(self.retry_failed(selection));
        let retried = self
            .recording_retry(description, topic, failed.events, work)
            .await?;
        if is_probe_only {
            self.wake_relays().await;
        }
        Ok(retried)
    }

    /// Records a retry of `expected` events, and then runs `work`, which returns their real number.
    /// The record stays if `work` fails.
    ///
    /// Relays probe the receivers of `topic` in this handle's queues, or all of them for `None`.
    pub(super) async fn recording_retry(
        &self,
        description: String,
        topic: Option<String>,
        expected: u64,
        work: impl Future<Output = Result<u64, Error>>,
    ) -> Result<Retried, Error> {
        let id = self
            .record(Action::Retry, topic, description, expected)
            .await?;
        let events = work.await?;
        if let Some(id) = id.filter(|_| events != expected) {
            self.store().set_operation_events(id, events).await?;
        }
        Ok(Retried {
            events,
            is_recorded: id.is_some(),
        })
    }

    /// Makes the selected events due immediately, in batches, and wakes relays. Returns the number
    /// of retried events. Call [`check_retry`](Self::check_retry) first.
    pub(super) async fn retry_failed(&self, selection: FailedEventFilter) -> Result<u64, Error> {
        let wakeups = self.wakeups();
        let store = &self.store();
        let state = selection.state;
        let mut retried = 0;
        let mut signals = SignalBatch::default();
        let retry = |events: Vec<FailedEvent>| async move { store.retry(state, &events).await };
        let count = |changed, events: &[FailedEvent]| {
            retried += changed;
            for wakeup in &wakeups {
                signals.add(wakeup, events.iter().map(|event| event.topic.clone()));
            }
        };
        let result = in_batches(store, &selection, retry, count).await;
        signals.send().await;
        result.map(|()| retried)
    }

    /// Deletes the selected dead letters in batches, and unblocks their ordering keys. Adds their
    /// number to `total`, also if a later step fails.
    pub(super) async fn remove_failed(
        &self,
        selection: FailedEventFilter,
        total: &mut u64,
    ) -> Result<(), Error> {
        let store = &self.store();
        store
            .require_queue(&[Command::Update, Command::Delete])
            .await?;
        store
            .require_rows(&[(Table::Attempt, Command::Delete)])
            .await?;
        let mut removed = 0;
        let remove =
            |events: Vec<FailedEvent>| async move { store.remove_dead_letters(&events).await };
        let result = in_batches(store, &selection, remove, |changed, _| removed += changed).await;
        *total += removed;
        let unblocked = self.unblock_keys(store, removed).await;
        result.and(unblocked)
    }

    /// Turns the selected events into dead letters in batches, unless they are leased. Adds their
    /// number to `total`, also if a later batch fails.
    pub(super) async fn dead_letter_failed(
        &self,
        selection: FailedEventFilter,
        total: &mut u64,
    ) -> Result<(), Error> {
        let store = &self.store();
        store.require_queue(&[Command::Update]).await?;
        let watched = match store.subscription() {
            Some(own) => {
                WatchedSubscription::find(&store.for_outbox().subscriptions().await?, own.id)
            }
            None => None,
        };
        let watched = watched.as_ref();
        let change =
            |events: Vec<FailedEvent>| async move { store.dead_letter(&events, watched).await };
        let result = in_batches(store, &selection, change, |changed, _| *total += changed).await;
        if watched.is_some() {
            self.wake_relays().await;
        }
        result
    }

    /// Unparks the events that deleted dead letters were blocking, and wakes relays.
    ///
    /// It unparks even if `deleted` is 0, because an earlier call may have deleted dead letters and
    /// been interrupted before this step.
    pub(super) async fn unblock_keys(&self, store: &Store, deleted: u64) -> Result<(), Error> {
        let unparked = store.unpark_all_heads().await;
        if deleted > 0 || matches!(unparked, Ok(true)) {
            // Wake all relays, because the unblocked events can have any topic.
            self.wake_relays().await;
        }
        unparked.map(drop)
    }
}

/// Describes a selection for `hare_operation`: its events if it has ids, and otherwise its topics.
///
/// Call it before the action, which may delete the events.
pub(super) async fn describe_selection(
    store: &Store,
    selection: &FailedEventFilter,
) -> Result<String, Error> {
    if selection.ids.is_none() {
        let mut filters = selection.topics.iter().rev();
        let narrowest = filters.find(|filter| filter.included.is_some());
        return Ok(narrowest.unwrap_or(&TopicFilter::default()).describe());
    }
    let limit = MAX_NAMED_EVENTS as u64 + 1;
    let events = store.failed_events(selection, i64::MIN, limit).await?;
    let names = events
        .iter()
        .take(MAX_NAMED_EVENTS)
        .map(|event| format!("{} (topic {})", event.id, event.topic))
        .join(", ");
    Ok(match events.len() {
        0 => "Selected by id".to_owned(),
        1 => format!("{SINGLE_EVENT_PREFIX}{names}"),
        2..=MAX_NAMED_EVENTS => format!("Events: {names}"),
        _ => format!("Events: {names} and more"),
    })
}

/// Applies `change` to the selected events, in batches and in sequence order. After each batch,
/// calls `on_batch` with the number of changed rows and the events of the batch.
///
/// Each event is visited once, so the loop ends even if retried events fail again in the meantime.
/// `change` is not an async closure, because its future could not be required to be `Send`.
async fn in_batches<F: Future<Output = Result<u64, Error>>>(
    store: &Store,
    selection: &FailedEventFilter,
    change: impl Fn(Vec<FailedEvent>) -> F,
    mut on_batch: impl FnMut(u64, &[FailedEvent]),
) -> Result<(), Error> {
    let mut after = i64::MIN;
    loop {
        let events = store.failed_events(selection, after, BATCH_SIZE).await?;
        let Some(last) = events.last() else {
            return Ok(());
        };
        on_batch(change(events.clone()).await?, &events);
        if (events.len() as u64) < BATCH_SIZE {
            return Ok(());
        }
        after = last.sequence;
    }
}
