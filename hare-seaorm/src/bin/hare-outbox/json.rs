//! The lines of `--json` that add to an object of the admin API, or have none.
//!
//! Scripts depend on the field names, so they must not change.

use std::collections::BTreeMap;

use hare_seaorm::admin::{Counts, Outage, RecordedChanges, SubscriptionCounts, SubscriptionStatus};
use hare_seaorm::json::JsonText;
use serde::Serialize;
use serde_json::Value;

/// A line of `sql`.
#[derive(Serialize)]
pub(crate) struct SqlStepLine<'a> {
    pub(crate) step: usize,
    pub(crate) name: &'a str,
    pub(crate) sql: &'a str,
}

/// A line of `status`. That of an audit log has an empty backlog, so that scripts can read the same
/// fields for every table.
#[derive(Default, Serialize)]
pub(crate) struct StatusLine<'a> {
    /// The table name.
    pub(crate) outbox: &'a str,
    /// `None` for the total of all topics.
    pub(crate) topic: Option<&'a str>,
    #[serde(flatten)]
    pub(crate) counts: Counts,
    pub(crate) audit_log: bool,
    pub(crate) outages: Vec<&'a Outage>,
    #[serde(flatten)]
    pub(crate) breakdown: Option<Breakdown<'a>>,
    #[serde(flatten)]
    pub(crate) changes: Option<&'a RecordedChanges>,
}

/// The fields of `status` that only the total of an outbox with subscriptions has.
#[derive(Serialize)]
pub(crate) struct Breakdown<'a> {
    pub(crate) undispatched: Counts,
    pub(crate) subscriptions: &'a [SubscriptionCounts],
    pub(crate) unsubscribed_topics: &'a BTreeMap<String, u64>,
}

/// The line of `retry`.
#[derive(Serialize)]
pub(crate) struct RetryLine<'a> {
    pub(crate) retried: u64,
    /// The unavailable receivers. Relays probe those that receive the selected topics.
    #[serde(skip_serializing_if = "<[Outage]>::is_empty")]
    pub(crate) outages: &'a [Outage],
}

/// A line of `subscriptions list`.
#[derive(Serialize)]
pub(crate) struct SubscriptionLine<'a> {
    #[serde(flatten)]
    pub(crate) subscription: &'a SubscriptionStatus,
    pub(crate) outages: Vec<&'a Outage>,
}

/// A line of `tail`.
#[derive(Serialize)]
pub(crate) struct TailLine {
    /// The event without its payload, because a `Value` would round large numbers.
    #[serde(flatten)]
    pub(crate) event: Value,
    /// `Some(None)` prints `null`: the payload was requested, but is not available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<Option<JsonText>>,
}
