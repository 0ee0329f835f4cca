//! Records the outcomes of a batch, with one statement for each kind of outcome.
//!
//! Each statement is retried, because a delivery that is not recorded is repeated. Events whose
//! outcomes cannot be recorded keep their leases, and are delivered again when those expire.
//!
//! Invariant: only the head of a lane can become a dead letter. A crash could undo the record of an
//! earlier event, which would then be repeated after a send that is never repeated.
//!
//! Invariant: a sent event counts as a lost lease if its record fails, matches no row or is not
//! tried. Another relay may have overtaken the send, so its key's later events are queued again.
//! Both are tested in `tests/relay/lost_leases.rs`, and modelled in `tests/model/leases.pml`.

use std::collections::{BTreeSet, HashSet};
use std::mem::take;
use std::time::Duration;

use futures_util::{FutureExt, TryFutureExt};
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::disabling::report_attempts;
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::PollOutcome;
use crate::relay::batch::failure::FailedAttempt;
use crate::relay::batch::lease::Leases;
use crate::relay::batch::outcomes::Outcomes;
use crate::relay::observer::{Delivered, LeasesLost, Released, Report};
use crate::relay::shared::queue::Queue;
use crate::store::queue::attempts::NewAttempt;
use crate::store::queue::failure_events::MAX_FAILURE_EVENTS;
use crate::store::queue::publish::{Claimant, Conflicts, EventRef, SentEvent};
use crate::store::queue::settle::Deferral;
use crate::store::write::not_before;

/// The recorded outcomes of one or more batches.
#[derive(Debug, Default)]
pub(in crate::relay) struct Settled {
    pub(in crate::relay) outcome: PollOutcome,
    /// Empty unless an observer or the metrics need them.
    pub(in crate::relay) reports: Vec<Report>,
    /// How many of the released events were released only to end their lanes early.
    pub(in crate::relay) interrupted: usize,
    /// The first error that occurred.
    pub(in crate::relay) error: Option<Error>,
}

impl Settled {
    pub(in crate::relay) fn add(&mut self, other: Self) {
        self.outcome += other.outcome;
        self.interrupted += other.interrupted;
        self.reports.extend(other.reports);
        self.error = self.error.take().or(other.error);
    }

    /// Like [`Result::ok`], but keeps the error if it is the first.
    pub(in crate::relay) fn keep_error<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        result.map_err(|error| self.error.get_or_insert(error)).ok()
    }
}

/// Settles one batch, at once or in parts. A part has all the successful sends of its lanes. Every
/// statement lists its rows in sequence order, which prevents deadlocks.
pub(in crate::relay) struct Settler<'a, E: OutboxEntity> {
    queue: &'a Queue<'a, E>,
    leases: &'a Leases,
    /// The time of the claim by the database's clock.
    claimed_at: DateTimeUtc,
    /// The time of the claim by the relay's monotonic clock.
    leased_at: Instant,
    settled: Settled,
    /// The keys whose next events are no longer blocked.
    freed_keys: BTreeSet<String>,
    /// The sequences of the events that are not the heads of their lanes, in order.
    followers: Vec<i64>,
    has_repeats: bool,
    is_abandoned: bool,
}

impl<'a, E: OutboxEntity> Settler<'a, E> {
    pub(in crate::relay) fn new(
        queue: &'a Queue<'a, E>,
        leases: &'a Leases,
        claimed_at: DateTimeUtc,
        leased_at: Instant,
        followers: Vec<i64>,
    ) -> Self {
        Self {
            queue,
            leases,
            claimed_at,
            leased_at,
            settled: Settled::default(),
            freed_keys: BTreeSet::new(),
            followers,
            has_repeats: false,
            is_abandoned: false,
        }
    }

    /// Records every outcome that can be recorded. Also returns the keys that this has unblocked,
    /// whose next events the caller must unpark.
    pub(in crate::relay) async fn settle(
        &mut self,
        mut outcomes: Outcomes<E::Model>,
    ) -> (Settled, BTreeSet<String>) {
        let sent = Vec::from_iter(outcomes.sent());
        if self.is_abandoned {
            return (self.abandon(sent), BTreeSet::new());
        }
        // This comes first, so that a crash repeats the send instead of losing a success.
        let now = self.claimed_at + self.time_since(self.claimed_at);
        let reported = report_attempts(self.queue, &outcomes, self.claimed_at, now).await;
        let is_disabled = self.keep_lasting_error(reported) == Some(true);
        let options = &self.queue.options;
        let mut failures = Vec::new();
        let mut scheduled = Vec::new();
        for (event, error) in &outcomes.failed {
            if not_before::read(event.headers()).is_some() {
                let key = event.ordering_key().map(str::to_owned);
                scheduled.extend(key.map(|key| (key, EventRef::of(event))));
            }
            failures.push(FailedAttempt::of_delivery(options, event, error));
        }
        for event in outcomes.unreadable {
            failures.push(FailedAttempt::of_unreadable(options, event));
        }

        // A follower that would become a dead letter is sent again, as the head of the next lane.
        // A disabled subscription would discard a dead letter before its failure handler had run.
        let dead_followers = failures.extract_if(.., |FailedAttempt { record, .. }| {
            record.retry_after.is_none()
                && (is_disabled || self.followers.binary_search(&record.sequence).is_ok())
        });
        for FailedAttempt { record, .. } in dead_followers {
            outcomes.errors.push((record.sequence, record.error));
            outcomes.released.push(record.sequence);
            outcomes.interrupted += 1;
        }

        self.settle_delivered(&outcomes.delivered).await;
        self.record_errors(outcomes.errors).await;
        // The rest of a lane comes first. A claim of its head would have to wait for these leases.
        self.settle_released(outcomes.released).await;
        self.settle_deferred(outcomes.deferred).await;
        let attempts = self.settle_failed(failures).await;
        self.write_attempts(&attempts).await;
        self.discard_corrected(scheduled).await;
        self.settled.interrupted = outcomes.interrupted.min(self.settled.outcome.released);

        self.write_reports(&outcomes.reports).await;
        self.report_lost_leases();
        self.repeat_after_late_sends(sent).await;
        if is_disabled {
            self.wake_other_queues().await;
        }
        (take(&mut self.settled), take(&mut self.freed_keys))
    }

    /// Gives up the outcomes of these sent events, after [`settle`](Self::settle) has timed out.
    /// Later parts are not recorded either, so that they do not delay the shutdown.
    pub(super) fn abandon(&mut self, sent: Vec<i64>) -> Settled {
        self.is_abandoned = true;
        self.leases.record_loss(sent);
        self.report_lost_leases();
        take(&mut self.settled)
    }

    fn report_lost_leases(&mut self) {
        let store = &self.queue.store;
        let sequences = self.leases.take_lost();
        if self.queue.context.needs_reports() && !sequences.is_empty() {
            self.settled.reports.push(Report::LeasesLost(LeasesLost {
                outbox: store.outbox(),
                subscription: store.subscription_name().map(str::to_owned),
                sequences,
            }));
        }
    }

    /// Queues the events again that another claim may have delivered before one of `sent` arrived.
    async fn repeat_after_late_sends(&mut self, mut sent: Vec<i64>) {
        sent.retain(|&sequence| self.leases.may_be_overtaken(sequence));
        // After an error, further attempts would only delay the relay's recovery.
        if sent.is_empty() || self.settled.error.is_some() {
            return;
        }
        sent.sort_unstable();
        let queue = self.queue;
        let repeat = || queue.store.repeat_after(&sent).boxed();
        let repeated = queue.with_retries(repeat).await;
        self.has_repeats |= self.settled.keep_error(repeated) == Some(true);
    }

    async fn settle_delivered(&mut self, events: &[E::Model]) {
        let recorded = self.record_deliveries(events).await;
        let Some(conflicts) = self.settled.keep_error(recorded) else {
            let sequences = events.iter().map(OutboxEvent::sequence);
            return self.leases.record_loss(sequences.collect());
        };
        self.leases.record_loss(conflicts.lost);
        self.release_repeated(events, &conflicts.keys).await;
        if self.queue.options.discards_dead_letters && !events.is_empty() {
            self.wake_other_queues().await;
        }
        let keys = events.iter().filter_map(OutboxEvent::ordering_key);
        self.freed_keys = keys.map(str::to_owned).collect();
        self.settled.outcome.delivered = events.len();
        if self.queue.context.needs_reports() {
            for event in events {
                let report = Delivered {
                    outbox: self.queue.store.outbox(),
                    subscription: self.queue.store.subscription_name().map(str::to_owned),
                    sequence: event.sequence(),
                    event_id: event.id(),
                    topic: event.topic().to_owned(),
                    ordering_key: event.ordering_key().map(str::to_owned),
                    attempts: event.attempts(),
                    delay: self.time_since(event.created_at()),
                };
                self.settled.reports.push(Report::Delivered(report));
            }
        }
    }

    /// Returns whether the batch has delivered events that must be claimed again.
    pub(super) fn has_repeats(&self) -> bool {
        self.has_repeats
    }

    /// Releases the delivered events that must be sent again after an earlier event of their key.
    async fn release_repeated(&mut self, events: &[E::Model], keys: &HashSet<String>) {
        self.has_repeats |= !keys.is_empty();
        let repeated = events
            .iter()
            .filter(|event| event.ordering_key().is_some_and(|key| keys.contains(key)));
        let sequences: Vec<i64> = repeated.map(OutboxEvent::sequence).sorted().collect();
        let released = self.queue.release(self.leases.token(), &sequences).await;
        self.settled.keep_error(released);
    }

    /// Marks events as published, or deletes them if their retention is zero.
    ///
    /// If there may be both kinds, all are published first. One key can have both kinds, and with
    /// two independent statements a later event could be recorded without an earlier one.
    async fn record_deliveries(&self, events: &[E::Model]) -> Result<Conflicts, Error> {
        let store = &self.queue.store;
        let claimant = Claimant {
            token: self.leases.token(),
            lease: self.queue.options.lease,
            // A claim of several statements reads the time after it has written the leases.
            exclusive_until: self.claimed_at + self.queue.options.lease / 2,
        };
        let mut sent = Vec::from_iter(events.iter().map(|event| SentEvent {
            event: EventRef::of(event),
            key: event.ordering_key(),
        }));
        sent.sort_unstable();
        let removed = self.prepare_removal(events).await;
        if removed.len() == sent.len() {
            return self
                .queue
                .with_retries(|| store.remove(claimant, &sent).boxed())
                .await;
        }
        let conflicts = self
            .queue
            .with_retries(|| store.publish(claimant, &sent).boxed())
            .await?;
        if let Err(error) = self
            .queue
            .with_retries(|| store.remove_published(&removed).boxed())
            .await
        {
            self.log_not_removed(&error);
        }
        Ok(conflicts)
    }

    /// Returns the delivered events to delete now, after raising the horizon to cover them and
    /// deleting their failed attempts.
    ///
    /// If that fails, it returns none. The events are then published instead of being redelivered.
    async fn prepare_removal(&self, delivered: &[E::Model]) -> Vec<EventRef> {
        let queue = self.queue;
        let mut removed = Vec::new();
        for event in delivered {
            if queue
                .zero_retention
                .iter()
                .any(|topics| topics.includes(event.topic()))
            {
                removed.push(event);
            }
        }
        let covered = queue
            .context
            .state
            .horizons
            .cover(&queue.store, &removed, self.claimed_at);
        let failed = removed.iter().filter(|event| event.last_error().is_some());
        let forgotten = queue
            .store
            .forget_attempts(failed.map(|event| event.id()).collect());
        if let Err(error) = covered.and_then(|()| forgotten).await {
            self.log_not_removed(&error);
            return Vec::new();
        }
        removed.into_iter().map(EventRef::of).sorted().collect()
    }

    /// Records failures, and returns the rows for `hare_attempt`.
    async fn settle_failed(&mut self, mut failures: Vec<FailedAttempt>) -> Vec<NewAttempt> {
        let store = &self.queue.store;
        failures.sort_unstable_by_key(|failure| failure.record.sequence);
        let recorded = self.record_failures(&failures).await;
        // A failure that is not recorded is not logged, counted or reported either.
        let lost = failures.extract_if(.., |failure| !recorded.contains(&failure.record.sequence));
        self.leases
            .record_loss(lost.map(|failure| failure.record.sequence).collect());

        let attempts = failures.iter().filter_map(FailedAttempt::attempt).collect();
        for failure in failures {
            failure.log(store);
            if failure.record.retry_after.is_some() {
                self.settled.outcome.failed += 1;
            } else {
                self.settled.outcome.dead_lettered += 1;
                if failure.record.releases_key {
                    self.freed_keys.extend(failure.event.ordering_key.clone());
                }
            }
            if self.queue.context.needs_reports() {
                let delay = failure.event.created_at.map(|time| self.time_since(time));
                self.settled.reports.push(failure.into_report(store, delay));
            }
        }
        attempts
    }

    /// Returns the sequences of the failures that were recorded. Dead letters with failure events
    /// get their own transactions, so that an outbox that rejects those delays no other failure.
    async fn record_failures(&mut self, failures: &[FailedAttempt]) -> HashSet<i64> {
        let (queue, token) = (self.queue, self.leases.token());
        let store = &queue.store;
        let has_dead_letters = failures.iter().any(|it| it.record.retry_after.is_none());
        let watched = has_dead_letters.then(|| queue.watched()).flatten();
        let (mut plain, mut reported) = (Vec::new(), Vec::new());
        for failure in failures {
            let event = |watched| failure.failure_event(watched, &queue.options, store);
            match watched.as_ref().and_then(event) {
                Some(event) => reported.push((failure.record.clone(), event)),
                None => plain.push(failure.record.clone()),
            }
        }
        let result = queue
            .with_retries(|| store.fail(token, &plain).boxed())
            .await;
        let mut recorded = self.settled.keep_error(result).unwrap_or_default();
        for chunk in reported.chunks(MAX_FAILURE_EVENTS) {
            let result = queue
                .with_retries(|| store.fail_with_events(token, chunk).boxed())
                .await;
            recorded.extend(self.settled.keep_error(result).unwrap_or_default());
            self.wake_other_queues().await;
        }
        recorded
    }

    async fn wake_other_queues(&self) {
        self.queue.context.signals.merge(&[]);
        // The relay stays active until the scheduler has seen the signal.
        tokio::task::yield_now().await;
    }

    /// Deletes the failed debounced values that were replaced while they were in flight. `failed`
    /// has the scheduled events that have failed, with their ordering keys.
    async fn discard_corrected(&mut self, failed: Vec<(String, EventRef)>) {
        if failed.is_empty() {
            return;
        }
        let keys = self.queue.store.discard_corrected(failed).await;
        let keys = self.keep_lasting_error(keys);
        self.freed_keys.extend(keys.unwrap_or_default());
    }

    async fn settle_deferred(&mut self, mut deferrals: Vec<Deferral>) {
        deferrals.sort_unstable_by_key(|deferral| deferral.sequence);
        let store = &self.queue.store;
        let token = self.leases.token();
        let recorded = self
            .queue
            .with_retries(|| store.defer(token, &deferrals).boxed())
            .await;
        let sequences = Vec::from_iter(deferrals.iter().map(|deferral| deferral.sequence));
        if !matches!(recorded, Ok(true)) {
            self.leases.record_loss(sequences.clone());
        }
        self.count_released(recorded.map(drop), sequences);
    }

    /// Stores errors that count no attempt. Their events must not have been released or deferred.
    async fn record_errors(&mut self, mut errors: Vec<(i64, String)>) {
        errors.sort_unstable();
        let store = &self.queue.store;
        let token = self.leases.token();
        let recorded = self
            .queue
            .with_retries(|| store.set_last_errors(token, &errors).boxed())
            .await;
        if self.settled.keep_error(recorded) != Some(true) {
            let sequences = errors.iter().map(|(sequence, _)| *sequence);
            self.leases.record_loss(sequences.collect());
        }
    }

    async fn settle_released(&mut self, mut sequences: Vec<i64>) {
        sequences.sort_unstable();
        let recorded = self.queue.release(self.leases.token(), &sequences).await;
        self.count_released(recorded, sequences);
    }

    fn count_released(&mut self, recorded: Result<(), Error>, sequences: Vec<i64>) {
        if self.settled.keep_error(recorded).is_none() || sequences.is_empty() {
            return;
        }
        self.settled.outcome.released += sequences.len();
        if self.queue.context.needs_reports() {
            let store = &self.queue.store;
            self.settled.reports.push(Report::Released(Released {
                outbox: store.outbox(),
                subscription: store.subscription_name().map(str::to_owned),
                sequences,
            }));
        }
    }

    /// Writes the delivery's reports to its report column, if it has one.
    async fn write_reports(&self, reports: &[(EventRef, serde_json::Value)]) {
        let store = &self.queue.store;
        if let Some(column) = self.queue.delivery.report_column()
            && let Err(error) = store.write_reports(column, reports).await
        {
            tracing::warn!(
                name: "hare.reports_not_written",
                outbox = store.outbox(), column, error = %Chain(&error),
                "failed to write delivery reports to the report column"
            );
        }
    }

    /// Writes failed attempts to `hare_attempt`.
    async fn write_attempts(&mut self, attempts: &[NewAttempt]) {
        let queue = self.queue;
        let written = queue
            .store
            .add_attempts(&queue.options.name, attempts)
            .await;
        self.keep_lasting_error(written);
    }

    /// Fails the poll for an error after the outcomes are recorded, such as a revoked privilege. A
    /// conflict or a timeout is only logged, because no delivery depends on the statement.
    fn keep_lasting_error<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        if result.as_ref().is_err_and(Error::is_retryable) {
            return self.queue.store.ok_or_log(result);
        }
        self.settled.keep_error(result)
    }

    /// Returns the time that has passed since `time`, which is by the database's clock.
    fn time_since(&self, time: DateTimeUtc) -> Duration {
        let now = self.queue.store.clock().monotonic();
        let before_claim = (self.claimed_at - time).to_std().unwrap_or_default();
        before_claim + now.saturating_duration_since(self.leased_at)
    }

    fn log_not_removed(&self, error: &Error) {
        tracing::warn!(
            name: "hare.retention_failed",
            outbox = self.queue.store.outbox(), error = %Chain(error),
            "failed to delete delivered events with zero retention; the next cleanup will delete them"
        );
    }
}
