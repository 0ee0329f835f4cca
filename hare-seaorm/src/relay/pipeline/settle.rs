//! Records the outcomes of a batch, with one statement for each kind of outcome.
//!
//! Each statement is retried, because a delivery that is not recorded is repeated. Events whose
//! outcomes cannot be recorded keep their leases, and are delivered again when those expire.
//!
//! Invariant: no event gets a final outcome unless the deliveries of the earlier events of its key
//! are recorded. Repeated deliveries are therefore in order too. Tested in
//! `tests/it/relay/settle.rs` and `tests/it/relay/retention.rs`.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;
use uuid::Uuid;

use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::PollOutcome;
use crate::relay::batch::failure::FailedAttempt;
use crate::relay::batch::lease::Leases;
use crate::relay::batch::outcomes::Outcomes;
use crate::relay::observer::{Delivered, LeasesLost, Released, Report};
use crate::relay::shared::queue::Queue;
use crate::store::attempts::NewAttempt;
use crate::store::publish::{Claimant, Conflicts, EventRef, SentEvent};
use crate::store::settle::{Deferral, Failure};

/// The delays before a failed statement is retried.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(250)];

/// The recorded outcomes of one or more batches.
#[derive(Debug, Default)]
pub(in crate::relay) struct Settled {
    pub(in crate::relay) outcome: PollOutcome,
    /// Empty unless an observer or the metrics need them.
    pub(in crate::relay) reports: Vec<Report>,
    /// The first error that occurred.
    pub(in crate::relay) error: Option<Error>,
}

impl From<Error> for Settled {
    fn from(error: Error) -> Self {
        Self {
            error: Some(error),
            ..Self::default()
        }
    }
}

impl Settled {
    pub(in crate::relay) fn add(&mut self, other: Self) {
        self.outcome += other.outcome;
        self.reports.extend(other.reports);
        self.error = self.error.take().or(other.error);
    }

    /// Like [`Result::ok`], but keeps the error if it is the first.
    pub(in crate::relay) fn keep_error<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        result.map_err(|error| self.error.get_or_insert(error)).ok()
    }
}

/// Settles one batch, at once or in parts. Every statement lists its rows in sequence order, which
/// prevents deadlocks.
pub(in crate::relay) struct Settler<'a, E: OutboxEntity> {
    queue: &'a Queue<'a, E>,
    leases: &'a Leases,
    token: Uuid,
    /// The time of the claim by the database's clock.
    claimed_at: DateTimeUtc,
    /// The time of the claim by the relay's monotonic clock.
    leased_at: Instant,
    settled: Settled,
    /// The keys whose next events are no longer blocked.
    freed_keys: BTreeSet<String>,
    /// The keys that have a delivery that could not be recorded.
    repeated_keys: BTreeSet<String>,
    /// The deliveries of earlier parts, with their keys.
    recorded: Vec<(EventRef, String)>,
    is_abandoned: bool,
}

impl<'a, E: OutboxEntity> Settler<'a, E> {
    pub(in crate::relay) fn new(
        queue: &'a Queue<'a, E>,
        leases: &'a Leases,
        token: Uuid,
        claimed_at: DateTimeUtc,
        leased_at: Instant,
    ) -> Self {
        Self {
            queue,
            leases,
            token,
            claimed_at,
            leased_at,
            settled: Settled::default(),
            freed_keys: BTreeSet::new(),
            repeated_keys: BTreeSet::new(),
            recorded: Vec::new(),
            is_abandoned: false,
        }
    }

    /// Records every outcome that can be recorded. Also returns the keys that this has unblocked,
    /// whose next events the caller must unpark.
    pub(in crate::relay) async fn settle(
        &mut self,
        mut outcomes: Outcomes<E::Model>,
    ) -> (Settled, BTreeSet<String>) {
        if self.is_abandoned {
            return Default::default();
        }
        let options = &self.queue.options;
        let mut failures = Vec::new();
        for (event, error) in outcomes.failed {
            failures.push(FailedAttempt::of_delivery(options, &event, &error));
        }
        for event in outcomes.unreadable {
            failures.push(FailedAttempt::of_unreadable(options, event));
        }

        self.settle_delivered(outcomes.delivered, &failures).await;
        // An event behind a delivery that will be repeated must be sent again after it. As a dead
        // letter it would not be, although it may have reached the receiver.
        let repeated = failures.extract_if(.., |failure| {
            self.is_repeated(failure.event.ordering_key.as_deref())
        });
        outcomes
            .released
            .extend(repeated.map(|failure| failure.record.sequence));
        let attempts = self.settle_failed(failures).await;
        self.settle_deferred(outcomes.deferred).await;
        self.record_outages(outcomes.outages).await;
        self.settle_released(outcomes.released).await;

        self.write_reports(&outcomes.reports).await;
        self.write_attempts(&attempts).await;
        self.report_lost_leases();
        (take(&mut self.settled), take(&mut self.freed_keys))
    }

    /// Gives up after [`settle`](Self::settle) was cancelled. Later parts are not recorded, because
    /// they could overtake the cancelled one.
    pub(super) fn abandon(&mut self) {
        self.is_abandoned = true;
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

    async fn settle_delivered(&mut self, mut events: Vec<E::Model>, failures: &[FailedAttempt]) {
        self.release_repeated(&events).await;
        events.retain(|event| !self.is_repeated(event.ordering_key()));
        let keyed =
            |event: &E::Model| Some((EventRef::of(event), event.ordering_key()?.to_owned()));
        let keyed = Vec::from_iter(events.iter().filter_map(keyed));
        let keys = BTreeSet::from_iter(keyed.iter().map(|(_, key)| key.clone()));
        let has_outcome = |key: &String| {
            keys.contains(key)
                || failures
                    .iter()
                    .any(|failure| failure.event.ordering_key.as_ref() == Some(key))
        };
        let earlier = Vec::from_iter(self.recorded.iter().filter(|(_, key)| has_outcome(key)));
        let recorded = self.record_deliveries(&events, &earlier).await;
        let Some(conflicts) = self.settled.keep_error(recorded) else {
            let earlier_keys = earlier.iter().map(|(_, key)| key.clone());
            return self.repeated_keys.extend(earlier_keys.chain(keys));
        };
        self.leases.record_loss(conflicts.lost);
        self.repeated_keys.extend(conflicts.keys);
        self.release_repeated(&events).await;
        self.recorded.extend(keyed);
        self.freed_keys = keys;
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

    fn is_repeated(&self, key: Option<&str>) -> bool {
        key.is_some_and(|key| self.repeated_keys.contains(key))
    }

    /// Returns whether the batch has delivered events that must be claimed again.
    pub(super) fn has_repeats(&self) -> bool {
        !self.repeated_keys.is_empty()
    }

    /// Releases the delivered events that must be sent again after an earlier event of their key.
    async fn release_repeated(&self, events: &[E::Model]) {
        let repeated = events
            .iter()
            .filter(|event| self.is_repeated(event.ordering_key()));
        let sequences: Vec<i64> = repeated.map(OutboxEvent::sequence).sorted().collect();
        // If this fails, the leases expire.
        drop(self.queue.store.release(self.token, &sequences).await);
    }

    /// Marks events as published, or deletes them if their retention is zero. The `earlier`
    /// deliveries of their lanes are recorded again.
    ///
    /// If there may be both kinds, all are published first. One key can have both kinds, and with
    /// two independent statements a later event could be recorded without an earlier one.
    async fn record_deliveries(
        &self,
        events: &[E::Model],
        earlier: &[&(EventRef, String)],
    ) -> Result<Conflicts, Error> {
        let store = &self.queue.store;
        let claimant = Claimant {
            token: self.token,
            lease: self.queue.options.lease,
            // A claim of several statements reads the time after it has written the leases.
            exclusive_until: self.claimed_at + self.queue.options.lease / 2,
        };
        let mut sent = Vec::from_iter(events.iter().map(|event| SentEvent {
            event: EventRef::of(event),
            key: event.ordering_key(),
            was_recorded: false,
        }));
        for (event, key) in earlier {
            sent.push(SentEvent {
                event: *event,
                key: Some(key),
                was_recorded: true,
            });
        }
        sent.sort_unstable();
        let removed = self.prepare_removal(events).await;
        if removed.len() == sent.len() {
            return self
                .with_retries(|| store.remove(claimant, &sent).boxed())
                .await;
        }
        let conflicts = self
            .with_retries(|| store.publish(claimant, &sent).boxed())
            .await?;
        if let Err(error) = self
            .with_retries(|| store.remove_published(&removed).boxed())
            .await
        {
            self.log_not_removed(&error);
        }
        Ok(conflicts)
    }

    /// Returns the delivered events to delete now, after raising the horizon to cover them.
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
        if let Err(error) = covered.await {
            self.log_not_removed(&error);
            return Vec::new();
        }
        removed.into_iter().map(EventRef::of).sorted().collect()
    }

    /// Records failures, and returns the rows for `hare_attempt`.
    async fn settle_failed(&mut self, mut failures: Vec<FailedAttempt>) -> Vec<NewAttempt> {
        let store = &self.queue.store;
        failures.sort_unstable_by_key(|failure| failure.record.sequence);
        let records: Vec<Failure> = failures
            .iter()
            .map(|failure| failure.record.clone())
            .collect();
        let token = self.token;
        let recorded = self
            .with_retries(|| store.fail(token, &records).boxed())
            .await;
        let Some(recorded) = self.settled.keep_error(recorded) else {
            return Vec::new();
        };
        // A failure is not recorded if another relay has taken over the event. It is then not
        // logged, counted or reported either.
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

    async fn settle_deferred(&mut self, mut deferrals: Vec<Deferral>) {
        deferrals.sort_unstable_by_key(|deferral| deferral.sequence);
        let store = &self.queue.store;
        let token = self.token;
        let recorded = self
            .with_retries(|| store.defer(token, &deferrals).boxed())
            .await;
        let sequences = deferrals.iter().map(|deferral| deferral.sequence).collect();
        self.count_released(recorded, sequences);
    }

    /// Stores the errors of outages. Their events must not have been released yet.
    async fn record_outages(&mut self, mut outages: Vec<(i64, String)>) {
        outages.sort_unstable();
        let store = &self.queue.store;
        let token = self.token;
        let recorded = self
            .with_retries(|| store.set_last_errors(token, &outages).boxed())
            .await;
        self.settled.keep_error(recorded);
    }

    async fn settle_released(&mut self, mut sequences: Vec<i64>) {
        sequences.sort_unstable();
        let store = &self.queue.store;
        let token = self.token;
        let recorded = self
            .with_retries(|| store.release(token, &sequences).boxed())
            .await;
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
                name: "hare.reports_not_written", target: "hare_seaorm::relay::serve",
                outbox = store.outbox(), column, error = %Chain(&error),
                "failed to write delivery reports to the report column"
            );
        }
    }

    /// Writes failed attempts to `hare_attempt`, if that table exists. An error is ignored, because
    /// the outcomes are already recorded and each event has its `last_error`.
    async fn write_attempts(&self, attempts: &[NewAttempt]) {
        let queue = self.queue;
        let has_table = &queue.context.state.has_attempts_table;
        if !attempts.is_empty()
            && (has_table.load(Ordering::Relaxed)
                || matches!(queue.store.has_attempts_table("INSERT").await, Ok(true)))
        {
            has_table.store(true, Ordering::Relaxed);
            drop(
                queue
                    .store
                    .add_attempts(&queue.options.name, attempts)
                    .await,
            );
        }
    }

    async fn with_retries<'s, T>(
        &self,
        statement: impl Fn() -> BoxFuture<'s, Result<T, Error>>,
    ) -> Result<T, Error> {
        for delay in RETRY_DELAYS {
            match statement().await {
                Ok(value) => return Ok(value),
                Err(error) => {
                    tracing::debug!(
                        name: "hare.outcome_not_recorded", target: "hare_seaorm::relay::settle",
                        outbox = self.queue.store.outbox(), error = %Chain(&error),
                        "failed to record an outcome; retrying"
                    );
                }
            }
            tokio::time::sleep(delay).await;
        }
        statement().await
    }

    /// Returns the time that has passed since `time`, which is by the database's clock.
    fn time_since(&self, time: DateTimeUtc) -> Duration {
        let now = self.queue.store.clock().monotonic();
        let before_claim = (self.claimed_at - time).to_std().unwrap_or_default();
        before_claim + now.saturating_duration_since(self.leased_at)
    }

    fn log_not_removed(&self, error: &Error) {
        tracing::warn!(
            name: "hare.retention_failed", target: "hare_seaorm::relay::settle",
            outbox = self.queue.store.outbox(), error = %Chain(error),
            "failed to delete delivered events with zero retention; the next cleanup will delete them"
        );
    }
}
