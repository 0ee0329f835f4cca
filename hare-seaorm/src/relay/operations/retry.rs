//! Retries events, and records the retry so that relays probe their unavailable receivers.
//!
//! Invariant: a retry is recorded before its events become due. Otherwise a relay could claim them,
//! find no retry, and fail them on an open circuit.

use super::descriptions::only_pattern;
use super::outbox_handle::OutboxHandle;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::store::operate::dead_letters::{FailedEventFilter, FailureState};
use crate::store::operate::operations::Action;
use crate::store::row_security::Command;
use crate::store::verify::Needs;

/// The result of a retry.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Retried {
    /// The number of events that have become due.
    pub(crate) events: u64,
    /// Whether the retry is in `hare_operation`, where relays with an open circuit find it.
    pub(crate) is_recorded: bool,
}

impl<E: OutboxEntity> OutboxHandle<E> {
    /// Checks the options, the wakeups, the privileges and the policies that a retry needs.
    pub(crate) async fn check_retry(&self) -> Result<(), Error> {
        self.options.check(self.wakeup_problems())?;
        let store = self.verified(Needs::RETRY).await?;
        store.require_queue(&[Command::Update]).await
    }

    /// Makes the selected events due, and records the retry with `description`.
    ///
    /// The events of an outage are due already, so a retry that changes none is recorded too if an
    /// open circuit may be delaying them.
    pub(crate) async fn retry(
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
        let topic = if selection.ids.is_some() {
            failed.topic
        } else {
            selection.topics.iter().rev().find_map(only_pattern)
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
    pub(crate) async fn recording_retry(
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
}
