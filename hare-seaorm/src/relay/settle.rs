//! Settling a claim: one statement for what was delivered, one for what failed, one for what is given back.
//!
//! Each is tried a few times, because an outcome that is not recorded is a delivery that is repeated. What cannot be recorded
//! keeps its lease until that ends, and is then delivered again.
//!
//! Invariant: of one key no outcome is recorded for good before the delivery of an earlier event, so that what is repeated is repeated in order.
//! Tested in `tests/it/relay/settle.rs` and `retention.rs`.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::Instant;
use uuid::Uuid;

use super::PollOutcome;
use super::deliver::Verdicts;
use super::lane::Claim;
use super::observer::{self, DeadLettered, Delivered, Released, Report};
use super::policy::{DeadLetterPolicy, Policies};
use super::retry::Backoff;
use super::suspects::NEVER_SETTLED;
use crate::delivery::{DeliveryError, LONGEST_ASKED};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::attempts::NewAttempt;
use crate::store::claim::Unreadable;
use crate::store::settle::Failure;

/// The longest `last_error`, in characters.
const LONGEST_ERROR: usize = 4000;

/// How many attempts more an event gets while it fails without having been sent itself.
const MORE_UNTRIED: i32 = 10;

/// The waits between tries of a statement that failed.
const WAITS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(250)];

/// How outcomes are recorded.
#[derive(Debug, Clone, Copy)]
pub(super) struct OutcomeRules<'a> {
    pub(super) backoff: Backoff,
    pub(super) max_attempts: i32,
    pub(super) policies: &'a Policies,
    /// The topics whose delivered events are not kept.
    pub(super) removed: &'a [TopicFilter],
}

/// Claimed events that fail without having been sent.
#[derive(Debug)]
pub(super) struct Undelivered<M> {
    pub(super) unreadable: Vec<(i64, Unreadable)>,
    /// For good: see [`super::suspects`].
    pub(super) given_up: Vec<Claim<M>>,
}

/// A failure with what is told of it.
struct Failed {
    record: Failure,
    /// The error with its causes.
    chain: String,
    id: Option<Uuid>,
    topic: String,
    ordering_key: Option<String>,
    attempt: i32,
    /// How long before the claim it was written.
    age: Option<Duration>,
}

/// What was recorded of a claim, or of several.
#[derive(Debug)]
pub(super) struct Settled {
    pub(super) outcome: PollOutcome,
    /// For the observer, if there is one.
    pub(super) reports: Vec<Report>,
    /// The first error met.
    pub(super) result: Result<(), Error>,
}

impl Default for Settled {
    fn default() -> Self {
        Self {
            outcome: PollOutcome::default(),
            reports: Vec::new(),
            result: Ok(()),
        }
    }
}

impl Settled {
    pub(super) fn add(&mut self, other: Self) {
        self.outcome += other.outcome;
        self.reports.extend(other.reports);
        if self.result.is_ok() {
            self.result = other.result;
        }
    }
}

/// Records everything that can be recorded, and answers what has failed too. `observed`: when the claim began, if reports are wanted.
pub(super) async fn settle<M: OutboxEvent>(
    store: &Store,
    token: Uuid,
    verdicts: Verdicts<M>,
    undelivered: Undelivered<M>,
    rules: OutcomeRules<'_>,
    observed: Option<Instant>,
) -> (Settled, Vec<NewAttempt>) {
    let mut outcome = PollOutcome::default();
    let mut reports = Vec::new();
    let mut failed_attempts = Vec::new();
    let mut first_error = Ok(());
    let outbox = store.outbox();
    let since_claim = || observed.map(|began| store.clock().monotonic().saturating_duration_since(began));

    let is_removed = |claim: &&Claim<M>| {
        rules
            .removed
            .iter()
            .any(|topics| topics.includes(claim.event.topic()))
    };
    let removed = verdicts.delivered.iter().filter(is_removed);
    let removed = sorted(removed.map(Claim::sequence).collect());
    let delivered = sorted(verdicts.delivered.iter().map(Claim::sequence).collect());
    let keys = verdicts.delivered.iter();
    let keys: BTreeSet<String> = keys
        .filter_map(|claim| claim.event.ordering_key().map(str::to_owned))
        .collect();
    // The keys whose next events may go on, and those of which some are delivered again.
    let (mut freed, mut repeated) = (BTreeSet::new(), BTreeSet::new());
    match record_deliveries(store, &delivered, &removed).await {
        Ok(()) => {
            outcome.delivered = delivered.len();
            freed = keys;
            if let Some(since_claim) = since_claim() {
                let reported = verdicts
                    .delivered
                    .iter()
                    .map(|claim| of_success(outbox, claim, since_claim));
                reports.extend(reported);
            }
        }
        Err(error) => {
            repeated = keys;
            first_error = first_error.and(Err(error));
        }
    }

    let mut failed: Vec<Failed> = verdicts
        .failed
        .iter()
        .map(|(claim, error)| rules.of_delivery(claim, error))
        .collect();
    let unreadable = undelivered.unreadable.into_iter();
    failed.extend(unreadable.map(|(sequence, error)| rules.of_unreadable(sequence, error)));
    failed.extend(undelivered.given_up.iter().map(|claim| rules.of_given_up(claim)));
    // What failed behind a delivery that is repeated is tried again after it. As a dead letter it would not be, and may have reached the receiver.
    failed.retain(|failure| {
        let key = failure.ordering_key.as_ref();
        key.is_none_or(|key| !repeated.contains(key))
    });
    failed.sort_unstable_by_key(|failure| failure.record.sequence);
    let records: Vec<Failure> = failed.iter().map(|failure| failure.record.clone()).collect();
    match persistently(outbox, || store.fail(token, &records).boxed()).await {
        // One that was not recorded is another relay's now: it is not logged, counted or reported here either.
        Ok(recorded) => {
            let since_claim = since_claim();
            failed.retain(|failure| recorded.contains(&failure.record.sequence));
            for failure in failed {
                failure.log(outbox);
                failed_attempts.extend(failure.attempt());
                if failure.record.retry_after.is_some() {
                    outcome.failed += 1;
                } else {
                    outcome.dead_lettered += 1;
                    freed.extend(
                        failure
                            .ordering_key
                            .clone()
                            .filter(|_| failure.record.releases_key),
                    );
                }
                reports.extend(since_claim.map(|since_claim| failure.into_report(outbox, since_claim)));
            }
        }
        Err(error) => first_error = first_error.and(Err(error)),
    }

    let released = sorted(verdicts.released);
    match persistently(outbox, || store.release(token, &released).boxed()).await {
        Ok(()) => {
            outcome.released = released.len();
            if observed.is_some() && !released.is_empty() {
                reports.push(Report::Released(Released {
                    outbox,
                    sequences: released,
                }));
            }
        }
        Err(error) => first_error = first_error.and(Err(error)),
    }
    let freed = Vec::from_iter(freed);
    if !freed.is_empty() {
        // Nothing is lost if it fails: relays look through what is parked.
        drop(store.let_in_first(&freed).await);
    }
    let settled = Settled {
        outcome,
        reports,
        result: first_error,
    };
    (settled, failed_attempts)
}

/// Records deliveries; those of `removed` events by deleting them, which is one change fewer. But not where others of the batch are kept: a key
/// may have both, and of two statements only the first may come to be. There all are published, and what is not kept is deleted afterwards.
async fn record_deliveries(store: &Store, delivered: &[i64], removed: &[i64]) -> Result<(), Error> {
    let outbox = store.outbox();
    if removed.len() == delivered.len() {
        return persistently(outbox, || store.remove(removed).boxed()).await;
    }
    persistently(outbox, || store.publish(delivered).boxed()).await?;
    if removed.is_empty() {
        return Ok(());
    }
    if let Err(error) = persistently(outbox, || store.remove(removed).boxed()).await {
        tracing::warn!(name: "hare.retention_failed", outbox, error = %Chain(&error), "delivered events that are not to be kept were not deleted, the next cleanup does it");
    }
    Ok(())
}

/// All statements lock rows in the same order.
fn sorted(mut sequences: Vec<i64>) -> Vec<i64> {
    sequences.sort_unstable();
    sequences
}

async fn persistently<'s, T>(
    outbox: &'static str,
    statement: impl Fn() -> BoxFuture<'s, Result<T, Error>>,
) -> Result<T, Error> {
    for wait in WAITS {
        match statement().await {
            Ok(done) => return Ok(done),
            Err(error) => {
                tracing::debug!(name: "hare.outcome_not_recorded", outbox, error = %Chain(&error), "an outcome was not recorded, trying again");
                tokio::time::sleep(wait).await;
            }
        }
    }
    statement().await
}

/// How long before it was claimed an event was written.
fn age<M: OutboxEvent>(claim: &Claim<M>) -> Duration {
    (claim.claimed_at - claim.event.created_at())
        .to_std()
        .unwrap_or_default()
}

fn of_success<M: OutboxEvent>(outbox: &'static str, claim: &Claim<M>, since_claim: Duration) -> Report {
    let event = &claim.event;
    Report::Delivered(Delivered {
        outbox,
        sequence: event.sequence(),
        event_id: event.id(),
        topic: event.topic().to_owned(),
        ordering_key: event.ordering_key().map(str::to_owned),
        attempts: event.attempts(),
        delay: age(claim) + since_claim,
    })
}

impl OutcomeRules<'_> {
    fn of_given_up<M: OutboxEvent>(&self, claim: &Claim<M>) -> Failed {
        let mut failed = self.of_delivery(claim, &DeliveryError::failed(NEVER_SETTLED));
        failed.record.retry_after = None;
        failed
    }

    fn of_delivery<M: OutboxEvent>(&self, claim: &Claim<M>, error: &DeliveryError) -> Failed {
        let event = &claim.event;
        let attempt = event.attempts().saturating_add(1);
        Failed {
            record: Failure {
                sequence: event.sequence(),
                retry_after: self.retry_after(attempt, event.max_attempts(), Some(error)),
                releases_key: self.releases_key(event.topic()),
                error: kept_text(&error.text_with_answer()),
            },
            chain: chain_text(error),
            id: Some(event.id()),
            topic: event.topic().to_owned(),
            ordering_key: event.ordering_key().map(str::to_owned),
            attempt,
            age: Some(age(claim)),
        }
    }

    fn of_unreadable(&self, sequence: i64, row: Unreadable) -> Failed {
        let attempt = row.attempts.saturating_add(1);
        let text = |source: &dyn std::fmt::Display| format!("the row cannot be read as an event: {source}");
        Failed {
            record: Failure {
                sequence,
                error: kept_text(&text(&row.source)),
                retry_after: self.retry_after(attempt, row.max_attempts, None),
                releases_key: self.releases_key(&row.topic),
            },
            chain: kept_text(&text(&Chain(&row.source))),
            id: row.id,
            topic: row.topic,
            ordering_key: row.ordering_key,
            attempt,
            age: row.age,
        }
    }

    fn retry_after(
        &self,
        attempt: i32,
        max_attempts: Option<i32>,
        error: Option<&DeliveryError>,
    ) -> Option<Duration> {
        if error.is_some_and(DeliveryError::is_for_good) {
            return None;
        }
        let chance = rand::random::<f64>() * 2.0 - 1.0;
        let most = max_attempts.unwrap_or(self.max_attempts);
        let asked = error.and_then(DeliveryError::wait);
        let wait = self.backoff.wait(attempt, asked, chance);
        if error.is_some_and(DeliveryError::is_untried) {
            let asked = asked.unwrap_or_default().min(LONGEST_ASKED);
            return (attempt < most.saturating_add(MORE_UNTRIED)).then(|| wait.max(asked));
        }
        (attempt < most).then_some(wait)
    }

    fn releases_key(&self, topic: &str) -> bool {
        self.policies.of(topic) == DeadLetterPolicy::Skip
    }
}

impl Failed {
    fn log(&self, outbox: &'static str) {
        let Failure {
            sequence,
            retry_after,
            releases_key,
            ..
        } = self.record;
        let event_id = self.id.map(tracing::field::display);
        let (topic, attempt, error) = (&self.topic, self.attempt, &self.chain);
        match retry_after {
            Some(wait) => {
                let retry_after_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
                tracing::warn!(
                    name: "hare.delivery_failed",
                    outbox, sequence, event_id, topic, attempt, error, retry_after_ms,
                    "delivery failed, trying again in {wait:?}"
                );
            }
            None => tracing::error!(
                name: "hare.dead_lettered",
                outbox, sequence, event_id, topic, attempt, error, releases_key,
                "delivery failed for the last time: the event is a dead letter"
            ),
        }
    }

    fn attempt(&self) -> Option<NewAttempt> {
        Some(NewAttempt {
            event_id: self.id?,
            number: self.attempt,
            error: self.record.error.clone(),
        })
    }

    fn into_report(self, outbox: &'static str, since_claim: Duration) -> Report {
        let Self { record, .. } = self;
        let delay = self.age.map(|age| age + since_claim);
        match record.retry_after {
            Some(retry_after) => Report::Failed(observer::Failed {
                outbox,
                sequence: record.sequence,
                event_id: self.id,
                topic: self.topic,
                ordering_key: self.ordering_key,
                attempts: self.attempt,
                delay,
                error: record.error,
                retry_after,
            }),
            None => Report::DeadLettered(DeadLettered {
                outbox,
                sequence: record.sequence,
                event_id: self.id,
                topic: self.topic,
                ordering_key: self.ordering_key,
                attempts: self.attempt,
                delay,
                error: record.error,
                releases_key: record.releases_key,
            }),
        }
    }
}

/// An error's text as it is kept and logged: no longer than the limit, and without the NUL that PostgreSQL refuses in text.
fn kept_text(text: &str) -> String {
    text.replace('\0', "\\0").chars().take(LONGEST_ERROR).collect()
}

/// A delivery's error with its causes, as it is logged.
pub(super) fn chain_text(error: &DeliveryError) -> String {
    let chain = Chain(error).to_string();
    if chain.trim().is_empty() {
        kept_text(&error.text())
    } else {
        kept_text(&chain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_given_up_after_its_last_attempt_or_for_good_but_not_for_what_happened_to_others() {
        let second = Duration::from_secs(1);
        let rules = OutcomeRules {
            backoff: Backoff {
                base: second,
                max: second,
                spread: 0.0,
            },
            max_attempts: 5,
            policies: &Policies::default(),
            removed: &[],
        };
        let sent = || DeliveryError::failed("no answer").retry_after(second * 60);
        let wait = |attempt, max, error: DeliveryError| rules.retry_after(attempt, max, Some(&error));
        assert_eq!(wait(4, None, sent()), Some(second));
        assert_eq!(wait(5, None, sent()), None);
        assert_eq!(wait(1, None, sent().for_good()), None);
        assert_eq!(wait(5, None, sent().untried()), Some(second * 60));
        assert_eq!(wait(1, Some(1), sent().untried()), Some(second * 60));
        assert_eq!(wait(14, None, sent().untried()), Some(second * 60));
        assert_eq!(wait(15, None, sent().untried()), None);
        let forever = DeliveryError::failed("").untried().retry_after(Duration::MAX);
        assert_eq!(wait(1, None, forever), Some(LONGEST_ASKED));
    }

    #[test]
    fn what_a_receiver_said_is_kept_but_not_logged() {
        let error = DeliveryError::failed("answered 422").answer("no such customer: Zoë");
        assert_eq!(error.text_with_answer(), "answered 422: no such customer: Zoë");
        assert_eq!(chain_text(&error), "answered 422");
    }

    #[test]
    fn error_texts_are_cut_by_characters_and_show_nul() {
        assert_eq!(kept_text("a\0b"), "a\\0b");
        assert_eq!(kept_text(&"é".repeat(5000)), "é".repeat(4000));
        #[derive(Debug)]
        struct Silent;
        impl std::fmt::Display for Silent {
            fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                Ok(())
            }
        }
        impl std::error::Error for Silent {}
        assert!(DeliveryError::failed(Silent).text().ends_with("::Silent"));
    }
}
