//! Decides when a subscription is disabled, and describes a disabled one. No I/O.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::serialize;

const MAX_ERRORS: usize = 5;
const MAX_ERROR_CHARS: usize = 500;

/// The longest interval at which a relay stores the successes of a subscription without failures.
pub(crate) const MAX_SUCCESS_INTERVAL: Duration = Duration::from_mins(1);

/// The maximum number of skipped dead letters that a disabling records.
pub(crate) const MAX_SKIPPED: usize = 500;

/// The event that a relay writes when it [disables](crate::Subscription::disable_after) a
/// subscription.
///
/// Its topic is `hare.disabled`, and it has no ordering key. A handler takes it as
/// `ReceivedEvent<SubscriptionDisabled>`. Webhooks and the live feed get it only through a pattern
/// that starts with `hare.disabled`.
///
/// It has the tenant of the event that failed last, which need not own the subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SubscriptionDisabled {
    /// The subscription's name.
    pub subscription: String,
    /// Why it was disabled.
    pub reason: DisableReason,
    /// The error of its last attempt, without the body of the response.
    pub last_error: String,
    /// The id of the event of that attempt.
    pub event_id: Uuid,
}

/// Why a subscription was [disabled](crate::Subscription::disable_after).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum DisableReason {
    /// A webhook responded with status 410 (Gone).
    Gone,
    /// All attempts failed for too long.
    Failing,
}

impl DisableReason {
    /// Returns `gone` or `failing`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::Failing => "failing",
        }
    }
}

/// When and why a subscription was [disabled](crate::Subscription::disable_after).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Disabled {
    /// When it was disabled.
    #[serde(serialize_with = "serialize::time")]
    pub at: DateTimeUtc,
    /// Why it was disabled.
    pub reason: DisableReason,
}

/// An error in [`SubscriptionStatus::last_errors`](crate::admin::SubscriptionStatus::last_errors).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecentError {
    /// When an attempt last failed with this error.
    pub failed_at: DateTimeUtc,
    /// The first 500 characters of the message, without the body of the response.
    pub error: String,
}

/// Whether an [enabled](crate::admin::InTransaction::enable_subscription) subscription gets the
/// events that it has missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissedEvents {
    /// It first gets all of them, in order per key. The call fails if some are past their
    /// retention.
    Send,
    /// Like [`Send`](Self::Send), but leaves out those that are past their retention.
    SendRetained,
    /// It gets only new events, and the scheduled ones that are not due yet.
    Skip,
}

/// What a relay has seen of a subscription's attempts. Times are by the database's clock.
#[derive(Debug, Clone)]
pub(crate) struct AttemptReport {
    /// When the last batch was claimed.
    pub(crate) claimed_at: DateTimeUtc,
    pub(crate) settled_at: DateTimeUtc,
    /// The relay's last success, which may be from an earlier batch.
    pub(crate) succeeded_at: Option<DateTimeUtc>,
    /// An error of the batch. It must be fit for logs, because an erasure does not remove it.
    pub(crate) error: Option<String>,
    pub(crate) is_gone: bool,
    /// The longest wait for a retry that the batch has caused.
    pub(crate) retry_after: Duration,
    pub(crate) disable_after: Duration,
}

/// The stored form of `hare_subscription.recent_attempts`, as JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RecentAttempts {
    pub(crate) last_success_at: Option<DateTimeUtc>,
    /// The distinct errors since the last success, newest first.
    pub(crate) errors: Vec<RecentError>,
    /// How long all attempts have failed, without idle periods.
    failing_for: Duration,
    /// The time of the latest retry that has been scheduled.
    retry_at: DateTimeUtc,
    enabled_at: DateTimeUtc,
    /// The sequences of the dead letters that had released their keys at the last disabling, newest
    /// first. It has at most [`MAX_SKIPPED`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped: Vec<i64>,
}

impl RecentAttempts {
    /// Returns the state of a subscription that is enabled at `now`.
    pub(crate) fn restarted(&self, now: DateTimeUtc) -> Self {
        Self {
            last_success_at: self.last_success_at,
            enabled_at: now,
            skipped: self.skipped.clone(),
            ..Self::default()
        }
    }

    /// Returns the latest time at which a relay may have delivered an event.
    pub(crate) fn may_have_succeeded_until(&self) -> Option<DateTimeUtc> {
        self.last_success_at.map(|at| at + MAX_SUCCESS_INTERVAL)
    }

    /// Returns whether a later event of its key can have been delivered before this missed event.
    pub(crate) fn may_have_skipped(&self, sequence: i64) -> bool {
        Some(&sequence) < self.skipped.get(MAX_SKIPPED - 1) || self.skipped.contains(&sequence)
    }

    /// Adds `report`, and returns why the subscription must be disabled. Adding a report again has
    /// no further effect.
    pub(crate) fn add(&mut self, report: &AttemptReport) -> Option<DisableReason> {
        let between = |from: DateTimeUtc, to: DateTimeUtc| (to - from).to_std().unwrap_or_default();
        let last_failure = |errors: &[RecentError]| errors.first().map(|error| error.failed_at);
        if let Some(success) = report.succeeded_at
            && Some(success) > self.last_success_at
        {
            self.last_success_at = Some(success);
            self.errors.retain(|error| error.failed_at > success);
            let since_success = between(success, last_failure(&self.errors).unwrap_or(success));
            self.failing_for = self.failing_for.min(since_success);
        }
        // A batch from before the subscription was enabled may have used the former endpoint.
        let error = (report.error.as_ref()).filter(|_| report.claimed_at >= self.enabled_at)?;
        let previous = last_failure(&self.errors).unwrap_or(report.settled_at);
        let failed_at = previous.max(report.settled_at);
        // Once no retry is awaited, the subscription is idle. Without the allowance, one that
        // never retries would never be disabled.
        let awaited = between(previous, self.retry_at).max(report.disable_after / 10);
        self.failing_for += between(previous, failed_at).min(awaited);
        self.retry_at = self.retry_at.max(failed_at + report.retry_after);
        let error = String::from_iter(error.chars().take(MAX_ERROR_CHARS));
        self.errors.retain(|earlier| earlier.error != error);
        self.errors.insert(0, RecentError { failed_at, error });
        self.errors.truncate(MAX_ERRORS);
        if report.is_gone {
            return Some(DisableReason::Gone);
        }
        (self.failing_for >= report.disable_after).then_some(DisableReason::Failing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn at(hour: u32) -> DateTimeUtc {
        DateTimeUtc::UNIX_EPOCH + hour * HOUR
    }

    fn failure(hour: u32, retry_hours: u32) -> AttemptReport {
        AttemptReport {
            claimed_at: at(hour),
            settled_at: at(hour),
            succeeded_at: None,
            error: Some(format!("error {}", hour % 7)),
            is_gone: false,
            retry_after: retry_hours * HOUR,
            disable_after: 100 * HOUR,
        }
    }

    /// Returns the first of `hours` at which a failure disables the subscription.
    fn disabled_at(hours: impl IntoIterator<Item = u32>, retry_hours: u32) -> Option<u32> {
        let mut recent = RecentAttempts::default();
        let mut hours = hours.into_iter();
        hours.find(|&hour| recent.add(&failure(hour, retry_hours)).is_some())
    }

    #[test]
    fn only_retry_waits_and_short_gaps_count() {
        assert_eq!(disabled_at([0, 50, 99, 100], 50), Some(100));
        assert_eq!(disabled_at(0..200, 0), Some(100));
        assert_eq!(disabled_at([0, 1_000, 2_000], 1), None);
        assert_eq!(disabled_at((0..20).map(|it| it * 1_000), 0), Some(10_000));
    }

    #[test]
    fn a_success_that_is_reported_late_still_shortens_the_period() {
        let mut recent = RecentAttempts::default();
        for hour in 0..100 {
            assert_eq!(recent.add(&failure(hour, 1)), None);
        }
        assert_eq!(recent.errors.len(), MAX_ERRORS);
        let mut late = failure(100, 1);
        late.succeeded_at = Some(at(97));
        for _ in 0..2 {
            assert_eq!(recent.add(&late), None);
            assert_eq!((recent.failing_for, recent.errors.len()), (3 * HOUR, 3));
        }
    }

    #[test]
    fn a_batch_from_before_the_subscription_was_enabled_does_not_count() {
        let mut gone = failure(1, 0);
        gone.is_gone = true;
        assert_eq!(RecentAttempts::default().restarted(at(2)).add(&gone), None);
        let reason = RecentAttempts::default().restarted(at(1)).add(&gone);
        assert_eq!(reason, Some(DisableReason::Gone));
    }

    #[test]
    fn the_stored_form_stays_readable() {
        let stored = r#"{"last_success_at":"1970-01-01T01:00:00Z","errors":[{"failed_at":
            "1970-01-01T02:00:00Z","error":"no"}],"failing_for":{"secs":3600,"nanos":0},
            "retry_at":"1970-01-01T03:00:00Z","enabled_at":"1970-01-01T00:00:00Z"}"#;
        let recent: RecentAttempts = serde_json::from_str(stored).unwrap();
        let stored: serde_json::Value = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::json!(recent), stored);
    }
}
