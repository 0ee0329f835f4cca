//! The objects that `--json` prints, one per line.
//!
//! Scripts depend on the field and variant names, so they must not change.

use std::collections::BTreeMap;

use hare_seaorm::__private::redact;
use hare_seaorm::admin::{
    CombinedStatus, Counts, EventInSubscription, FailedAttempt, ListedEvent, Outage,
    RecordedChanges, RetryingEvent, SubscriptionStatus, TopicPause, WaitsFor,
};
use hare_seaorm::json::JsonText;
use hare_seaorm::outbox::{self, DeadLetter};
use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::event_report::{EventReport, Stage};
use crate::outages::of_subscription;
use crate::text::{format_time, subscription_state};

/// A line of `sql`.
#[derive(Serialize)]
pub(crate) struct SqlStepLine<'a> {
    pub(crate) step: usize,
    pub(crate) name: &'a str,
    pub(crate) sql: &'a str,
}

/// A line of `status` for an outbox.
#[derive(Default, Serialize)]
pub(crate) struct StatusLine<'a> {
    /// The table name.
    outbox: &'a str,
    /// `None` for the total of all topics.
    topic: Option<&'a str>,
    #[serde(flatten)]
    counts: CountFields,
    audit_log: bool,
    outages: Vec<OutageFields<'a>>,
    /// Only the total of an outbox with subscriptions has these fields.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    breakdown: Option<BreakdownFields<'a>>,
}

impl<'a> StatusLine<'a> {
    pub(crate) fn new(
        table: &'a str,
        topic: Option<&'a str>,
        counts: &Counts,
        outages: &'a [Outage],
        breakdown: Option<&'a CombinedStatus>,
    ) -> Self {
        let has_topic = |outage: &&Outage| {
            topic.is_none_or(|topic| outage.topics.iter().any(|known| known == topic))
        };
        Self {
            outbox: table,
            topic,
            counts: CountFields::new(counts),
            audit_log: false,
            outages: Vec::from_iter(outages.iter().filter(has_topic).map(OutageFields::new)),
            breakdown: breakdown.map(BreakdownFields::new),
        }
    }
}

#[derive(Serialize)]
struct OutageFields<'a> {
    subscription: Option<&'a str>,
    topics: &'a [String],
    error: String,
    waiting_since: String,
}

impl<'a> OutageFields<'a> {
    fn new(outage: &'a Outage) -> Self {
        Self {
            subscription: outage.subscription.as_deref(),
            topics: &outage.topics,
            error: redact(&outage.error),
            waiting_since: format_time(outage.waiting_since),
        }
    }
}

/// The line of `retry`.
#[derive(Serialize)]
pub(crate) struct RetryLine<'a> {
    retried: u64,
    /// The unavailable receivers. Relays probe those that receive the selected topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outages: Vec<OutageFields<'a>>,
}

impl<'a> RetryLine<'a> {
    pub(crate) fn new(retried: u64, outages: &'a [Outage]) -> Self {
        Self {
            retried,
            outages: Vec::from_iter(outages.iter().map(OutageFields::new)),
        }
    }
}

#[derive(Default, Serialize)]
struct CountFields {
    pending: u64,
    leased: u64,
    waiting: u64,
    retrying: u64,
    retry_due: u64,
    held_back: u64,
    oldest_pending_age_seconds: Option<f64>,
    dead_lettered: u64,
}

impl CountFields {
    fn new(counts: &Counts) -> Self {
        Self {
            pending: counts.pending,
            leased: counts.leased,
            waiting: counts.waiting,
            retrying: counts.retrying,
            retry_due: counts.retry_due,
            held_back: counts.held_back,
            oldest_pending_age_seconds: counts.oldest_pending_age.map(|age| age.as_secs_f64()),
            dead_lettered: counts.dead_lettered,
        }
    }
}

#[derive(Serialize)]
struct BreakdownFields<'a> {
    undispatched: CountFields,
    subscriptions: Vec<SubscriptionCounts<'a>>,
    unsubscribed_topics: &'a BTreeMap<String, u64>,
}

impl<'a> BreakdownFields<'a> {
    fn new(breakdown: &'a CombinedStatus) -> Self {
        let subscriptions = breakdown.subscriptions.iter();
        Self {
            undispatched: CountFields::new(&breakdown.undispatched),
            subscriptions: subscriptions
                .map(|(subscription, counts)| SubscriptionCounts {
                    name: &subscription.name,
                    state: subscription_state(subscription),
                    counts: CountFields::new(counts),
                    attempts: attempt_fields(subscription),
                })
                .collect(),
            unsubscribed_topics: &breakdown.unsubscribed_topics,
        }
    }
}

#[derive(Serialize)]
struct SubscriptionCounts<'a> {
    name: &'a str,
    state: &'static str,
    #[serde(flatten)]
    counts: CountFields,
    #[serde(flatten)]
    attempts: Value,
}

/// Returns the fields that show whether and why a subscription is disabled.
fn attempt_fields(subscription: &SubscriptionStatus) -> Value {
    let errors = (subscription.last_errors.iter())
        .map(|it| json!({"failed_at": format_time(it.failed_at), "error": redact(&it.error)}));
    json!({
        "disabled": (subscription.disabled)
            .map(|it| json!({"at": format_time(it.at), "reason": it.reason})),
        "last_success_at": subscription.last_success_at.map(format_time),
        "last_errors": Vec::from_iter(errors),
    })
}

/// A line of `subscriptions list`.
#[derive(Serialize)]
pub(crate) struct SubscriptionLine<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    former_names: &'a [String],
    state: &'static str,
    topics: &'a [String],
    start_at: &'static str,
    created_at: String,
    served_at: Option<String>,
    pending: u64,
    lag_seconds: Option<f64>,
    dead_lettered: u64,
    outages: Vec<OutageFields<'a>>,
    #[serde(flatten)]
    attempts: Value,
}

impl<'a> SubscriptionLine<'a> {
    pub(crate) fn new(subscription: &'a SubscriptionStatus, outages: &'a [Outage]) -> Self {
        let outages = of_subscription(outages, &subscription.name);
        Self {
            name: &subscription.name,
            state: subscription_state(subscription),
            former_names: &subscription.former_names,
            topics: &subscription.topics,
            start_at: subscription.start.as_str(),
            created_at: format_time(subscription.created_at),
            served_at: subscription.served_at.map(format_time),
            pending: subscription.pending,
            lag_seconds: subscription.lag.map(|lag| lag.as_secs_f64()),
            dead_lettered: subscription.dead_lettered,
            outages: Vec::from_iter(outages.map(OutageFields::new)),
            attempts: attempt_fields(subscription),
        }
    }
}

/// A line of `status` for an audit log.
#[derive(Serialize)]
pub(crate) struct AuditLogLine<'a> {
    /// An empty backlog, so that scripts can read the same fields for every table.
    #[serde(flatten)]
    status: StatusLine<'a>,
    changes: u64,
    oldest_change_at: Option<String>,
    newest_change_at: Option<String>,
}

impl<'a> AuditLogLine<'a> {
    pub(crate) fn new(table: &'a str, topic: Option<&'a str>, changes: &RecordedChanges) -> Self {
        Self {
            status: StatusLine {
                outbox: table,
                topic,
                audit_log: true,
                ..StatusLine::default()
            },
            changes: changes.count,
            oldest_change_at: changes.oldest_at.map(format_time),
            newest_change_at: changes.newest_at.map(format_time),
        }
    }
}

/// A line of `tail`. The output of `show` contains these fields too.
#[derive(Serialize)]
pub(crate) struct EventLine<'a> {
    sequence: i64,
    id: Uuid,
    topic: &'a str,
    ordering_key: Option<&'a str>,
    created_at: String,
    status: String,
    attempts: i32,
    last_error: Option<String>,
    /// `None` omits the field. `Some(None)` prints `null`: the payload was requested, but is not
    /// available.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<Option<&'a JsonText>>,
}

impl<'a> EventLine<'a> {
    /// `status` is the text of the `status` field. The caller supplies it because an audit log's
    /// events are printed as `recorded`, although they are stored as pending.
    pub(crate) fn new(event: &'a ListedEvent, status: String, with_payload: bool) -> Self {
        Self {
            sequence: event.sequence,
            id: event.id,
            topic: &event.topic,
            ordering_key: event.ordering_key.as_deref(),
            created_at: format_time(event.created_at),
            status,
            attempts: event.attempts,
            last_error: event.last_error.as_deref().map(redact),
            payload: with_payload.then_some(event.payload.as_ref()),
        }
    }
}

/// A line of `retrying list`.
#[derive(Serialize)]
pub(crate) struct RetryingLine<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription: Option<&'a str>,
    sequence: i64,
    id: Uuid,
    topic: &'a str,
    ordering_key: Option<&'a str>,
    created_at: String,
    attempts: i32,
    last_error: Option<String>,
    next_attempt_at: Option<String>,
    leased: bool,
}

impl<'a> RetryingLine<'a> {
    pub(crate) fn new(event: &'a RetryingEvent) -> Self {
        Self {
            subscription: event.subscription.as_deref(),
            sequence: event.sequence,
            id: event.id,
            topic: &event.topic,
            ordering_key: event.ordering_key.as_deref(),
            created_at: format_time(event.created_at),
            attempts: event.attempts,
            last_error: event.last_error.as_deref().map(redact),
            next_attempt_at: event.next_attempt_at.map(format_time),
            leased: event.is_leased,
        }
    }
}

/// A line of `dead list` or `dead show`.
#[derive(Serialize)]
pub(crate) struct DeadLetterLine<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription: Option<&'a str>,
    sequence: i64,
    id: Uuid,
    topic: &'a str,
    ordering_key: Option<&'a str>,
    created_at: String,
    dead_lettered_at: Option<String>,
    attempts: i32,
    last_error: Option<String>,
    releases_key: bool,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    body: Option<EventBody<'a>>,
}

impl<'a> DeadLetterLine<'a> {
    pub(crate) fn without_body(dead_letter: &'a DeadLetter) -> Self {
        Self {
            subscription: dead_letter.subscription.as_deref(),
            sequence: dead_letter.sequence,
            id: dead_letter.id,
            topic: &dead_letter.topic,
            ordering_key: dead_letter.ordering_key.as_deref(),
            created_at: format_time(dead_letter.created_at),
            dead_lettered_at: Some(format_time(dead_letter.dead_lettered_at)),
            attempts: dead_letter.attempts,
            last_error: dead_letter.last_error.as_deref().map(redact),
            releases_key: dead_letter.releases_key,
            body: None,
        }
    }

    pub(crate) fn with_body(dead_letter: &'a outbox::Model, subscription: Option<&'a str>) -> Self {
        Self {
            subscription,
            sequence: dead_letter.sequence,
            id: dead_letter.id,
            topic: &dead_letter.topic,
            ordering_key: dead_letter.ordering_key.as_deref(),
            created_at: format_time(dead_letter.created_at),
            dead_lettered_at: dead_letter.dead_lettered_at.map(format_time),
            attempts: dead_letter.attempts,
            last_error: dead_letter.last_error.as_deref().map(redact),
            releases_key: dead_letter.releases_key,
            body: Some(EventBody::new(dead_letter)),
        }
    }
}

/// The fields that `show` and `dead show` print but `dead list` omits.
#[derive(Serialize)]
struct EventBody<'a> {
    idempotency_key: Option<&'a str>,
    headers: &'a JsonText,
    payload: &'a JsonText,
}

impl<'a> EventBody<'a> {
    fn new(event: &'a outbox::Model) -> Self {
        Self {
            idempotency_key: event.idempotency_key.as_deref(),
            headers: &event.headers,
            payload: &event.payload,
        }
    }
}

/// The output of `show`.
#[derive(Serialize)]
pub(crate) struct ShownEventLine<'a> {
    #[serde(flatten)]
    event: EventLine<'a>,
    published_at: Option<String>,
    dead_lettered_at: Option<String>,
    /// `None` if the event has been delivered or is in an audit log.
    waits_for: Option<WaitReason<'a>>,
    failed_attempts: Vec<FailedAttemptEntry<'a>>,
    /// The selected subscription, to which the other fields refer.
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription: Option<&'a str>,
    /// Only a dispatched event has this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    subscriptions: Option<Vec<SubscriptionEntry<'a>>>,
    #[serde(flatten)]
    body: EventBody<'a>,
}

impl<'a> ShownEventLine<'a> {
    /// `status` is the text of the `status` field. The caller supplies it because an audit log's
    /// events are printed as `recorded`, although they are stored as pending.
    pub(crate) fn new(report: &'a EventReport, status: String) -> Self {
        let subscriptions = match &report.stage {
            Stage::Dispatched(states) => Some(states.iter().map(SubscriptionEntry::new).collect()),
            _ => None,
        };
        let shown = &report.shown;
        let event = &shown.event;
        Self {
            event: EventLine {
                sequence: event.sequence,
                id: event.id,
                topic: &event.topic,
                ordering_key: event.ordering_key.as_deref(),
                created_at: format_time(event.created_at),
                status,
                attempts: event.attempts,
                last_error: event.last_error.as_deref().map(redact),
                // `body` prints the payload. Both structs are flattened into one JSON object, so
                // setting this field too would print the key `payload` twice.
                payload: None,
            },
            published_at: event.published_at.map(format_time),
            dead_lettered_at: event.dead_lettered_at.map(format_time),
            waits_for: shown.waits_for.as_ref().map(WaitReason::new),
            failed_attempts: shown
                .failed_attempts
                .iter()
                .map(FailedAttemptEntry::new)
                .collect(),
            subscription: report.subscription(),
            subscriptions,
            body: EventBody::new(event),
        }
    }
}

/// The state of an event in one subscription.
#[derive(Serialize)]
struct SubscriptionEntry<'a> {
    name: &'a str,
    status: String,
    attempts: i32,
    last_error: Option<String>,
    published_at: Option<String>,
    dead_lettered_at: Option<String>,
    waits_for: Option<WaitReason<'a>>,
}

impl<'a> SubscriptionEntry<'a> {
    fn new((state, waits_for): &'a (EventInSubscription, Option<WaitsFor>)) -> Self {
        Self {
            name: &state.subscription,
            status: state.status.to_string(),
            attempts: state.attempts,
            last_error: state.last_error.as_deref().map(redact),
            published_at: state.published_at.map(format_time),
            dead_lettered_at: state.dead_lettered_at.map(format_time),
            waits_for: waits_for.as_ref().map(WaitReason::new),
        }
    }
}

#[derive(Serialize)]
struct FailedAttemptEntry<'a> {
    number: i32,
    failed_at: String,
    relay: &'a str,
    error: String,
}

impl<'a> FailedAttemptEntry<'a> {
    fn new(attempt: &'a FailedAttempt) -> Self {
        Self {
            number: attempt.number,
            failed_at: format_time(attempt.failed_at),
            relay: &attempt.relay,
            error: redact(&attempt.error),
        }
    }
}

/// The JSON form of [`WaitsFor`], the reason why an event has not been delivered.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum WaitReason<'a> {
    /// The event is in flight, and `relay` holds its lease until `until`.
    Outcome { relay: &'a str, until: String },
    /// The event is not due before `until`.
    Time { until: String },
    /// The event's topic is paused.
    Pause {
        topic: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        until: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        subscription: Option<&'a str>,
    },
    /// The event is a dead letter, which an operator must retry or delete.
    Decision,
    /// The event is blocked by `event`, which has the same ordering key.
    EarlierEvent {
        event: EventLine<'a>,
        waits_for: Box<Self>,
    },
    /// The event is due, and no relay has claimed it yet.
    Relay,
}

impl<'a> WaitReason<'a> {
    fn new(waits_for: &'a WaitsFor) -> Self {
        match waits_for {
            WaitsFor::Outcome { relay, lease_until } => Self::Outcome {
                relay,
                until: format_time(*lease_until),
            },
            WaitsFor::Time { due_at } => Self::Time {
                until: format_time(*due_at),
            },
            WaitsFor::Paused(pause) => Self::Pause {
                topic: &pause.topic,
                until: pause.until.map(format_time),
                subscription: pause.subscription.as_deref(),
            },
            WaitsFor::Decision => Self::Decision,
            WaitsFor::Earlier { event, waits_for } => Self::EarlierEvent {
                event: EventLine::new(event, event.status.to_string(), false),
                waits_for: Box::new(Self::new(waits_for)),
            },
            // This arm handles `WaitsFor::Relay`. It is a wildcard because the enum is
            // non-exhaustive.
            _ => Self::Relay,
        }
    }
}

/// A line of `paused`.
#[derive(Serialize)]
pub(crate) struct PauseLine<'a> {
    topic: &'a str,
    since: String,
    until: Option<String>,
    operator: Option<&'a str>,
    reason: Option<&'a str>,
    /// Whether the pause belongs to a replay, and ends with that replay.
    is_replay: bool,
    /// Omitted for a pause of the whole outbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription: Option<&'a str>,
}

impl<'a> PauseLine<'a> {
    pub(crate) fn new(pause: &'a TopicPause) -> Self {
        Self {
            topic: &pause.topic,
            since: format_time(pause.since),
            until: pause.until.map(format_time),
            operator: pause.operator.as_deref(),
            reason: pause.reason.as_deref(),
            is_replay: pause.is_replay,
            subscription: pause.subscription.as_deref(),
        }
    }
}
