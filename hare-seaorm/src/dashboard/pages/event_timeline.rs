//! The section of an event's page that lists what has happened to the event, and what comes next.

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use crate::admin::{ShownEvent, WaitsFor};
use crate::dashboard::format::{absolute_time, format_latency, pluralize, relative_time};
use crate::logs::redaction::redact;
use crate::store::inspect::operations::Operation;
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::last_error::{has_been_postponed, is_deferral, is_outage};

/// The maximum number of failed attempts in the timeline. The latest ones are shown.
const MAX_ATTEMPTS_SHOWN: usize = 50;

/// An entry in an event's timeline.
struct TimelineStep {
    /// The CSS class: `good`, `bad`, `next` for a step that has not finished yet, or empty.
    class: &'static str,
    label: String,
    time: Option<DateTimeUtc>,
    detail: Option<Html>,
}

impl TimelineStep {
    fn new(class: &'static str, label: impl Into<String>, time: Option<DateTimeUtc>) -> Self {
        Self {
            class,
            label: label.into(),
            time,
            detail: None,
        }
    }

    fn with_note(mut self, text: &str) -> Self {
        self.detail = Some(html! { p.soft { (text) } });
        self
    }

    /// Shows `error`, if any, below the step, with credentials redacted.
    fn with_error(mut self, error: Option<&str>) -> Self {
        self.detail = error.map(|error| html! { p.error { (redact(error)) } });
        self
    }
}

/// Renders the event's timeline: when it was written, its failed attempts, its `resends`, and its
/// outcome or what it is waiting for.
pub(super) fn section(shown: &ShownEvent, resends: &[Operation], now: DateTimeUtc) -> Html {
    let event = &shown.event;
    let mut steps = vec![TimelineStep::new("", "Written", Some(event.created_at))];
    steps.extend(failure_steps(shown));
    for resend in resends.iter().rev() {
        let by = (resend.operator.as_ref()).map_or_default(|name| format!(" by {name}"));
        let later = steps
            .iter()
            .position(|step| step.time > Some(resend.began_at));
        let position = later.unwrap_or(steps.len());
        steps.insert(
            position,
            TimelineStep::new("", format!("Resent{by}"), Some(resend.began_at)),
        );
        steps.insert(
            position,
            TimelineStep::new("good", "Delivered", resend.delivered_at),
        );
    }
    if let Some(published_at) = event.published_at {
        let note = match resends {
            [] => format_latency(event.created_at, published_at) + " after it was written",
            _ => String::new(),
        };
        let step = if is_dispatched(event.leased_by.as_deref()) {
            TimelineStep::new("", "Dispatched", Some(published_at))
        } else {
            TimelineStep::new("good", "Delivered", Some(published_at))
        };
        steps.push(step.with_note(&note));
    }
    if let Some(dead_lettered_at) = event.dead_lettered_at {
        let note = match &event.ordering_key {
            None => "",
            Some(_) if event.releases_key => "Does not block its ordering key",
            Some(_) => "Blocks its ordering key",
        };
        let step = TimelineStep::new("bad", "Became a dead letter", Some(dead_lettered_at));
        steps.push(step.with_note(note));
    }
    steps.extend(next_step(shown));
    html! {
        section {
            h2 { "Timeline" }
            ol.way {
                @for step in steps {
                    li.(step.class) {
                        b { (step.label) } " "
                        @if let Some(time) = step.time {
                            (absolute_time(time)) " " span.soft { (relative_time(time, now)) }
                        }
                        (step.detail.unwrap_or_default())
                    }
                }
            }
        }
    }
}

/// Returns the timeline steps for the event's latest failed attempts, oldest first.
fn failure_steps(shown: &ShownEvent) -> Vec<TimelineStep> {
    let mut steps = Vec::new();
    let failures = &shown.failed_attempts;
    let omitted = failures.len().saturating_sub(MAX_ATTEMPTS_SHOWN);
    if omitted > 0 {
        let attempts = pluralize(omitted as u64, "earlier attempt", "earlier attempts");
        let hint = "Run `hare-outbox show` with this event's id to list every attempt.";
        steps.push(TimelineStep::new("bad", format!("{attempts} not shown"), None).with_note(hint));
    }

    let mut previous_error = None;
    for attempt in &failures[omitted..] {
        let label = format!("Attempt {} failed", attempt.number);
        let error = Some(attempt.error.as_str());
        // Consecutive attempts with the same error show it only once.
        let new_error = if error == previous_error { None } else { error };
        steps.push(TimelineStep::new("bad", label, Some(attempt.failed_at)).with_error(new_error));
        previous_error = error;
    }

    // If the event's last error is not listed above, add a summary step from the event's own
    // `attempts` and `last_error`. `failed_attempts` comes from a separate table, which may be
    // missing or may have been cleaned up.
    let event = &shown.event;
    let last_error = event.last_error.as_deref();
    let has_failed = event.attempts > 0 || last_error.is_some();
    let is_last_error_listed = previous_error.is_some() && previous_error == last_error;
    if has_failed && !is_last_error_listed {
        let label = match event.attempts {
            0 if is_outage(last_error) => "Receiver unavailable".to_owned(),
            0 if is_deferral(last_error) => "Deferred".to_owned(),
            0 => "Failed previously".to_owned(),
            1 => "Failed once".to_owned(),
            times => format!("Failed {times} times"),
        };
        steps.push(TimelineStep::new("bad", label, None).with_error(last_error));
    }
    steps
}

/// Returns the timeline step that the event is waiting for, or `None` if the event is delivered,
/// dead-lettered or in an audit log table.
fn next_step(shown: &ShownEvent) -> Option<TimelineStep> {
    let step = |label: &str, time: Option<DateTimeUtc>| TimelineStep::new("next", label, time);
    Some(match shown.waits_for.as_ref()? {
        WaitsFor::Time { due_at } if is_retrying(shown) => step("Next retry", Some(*due_at)),
        WaitsFor::Time { due_at } => step("Scheduled", Some(*due_at)),
        WaitsFor::Outcome { relay, lease_until } => {
            step("In flight, lease expires", Some(*lease_until))
                .with_note(&format!("Claimed by relay {relay}"))
        }
        WaitsFor::Earlier { .. } => step("Blocked by an earlier event", None),
        WaitsFor::Paused(_) => step("Topic paused", None),
        WaitsFor::Receiver { .. } => step("Waiting for the receiver", None),
        WaitsFor::Disabled(_) | WaitsFor::Subscription { .. } => {
            step("Waiting for the subscription", None)
        }
        WaitsFor::Relay => step("Waiting for a relay", None),
        WaitsFor::Decision => return None,
    })
}

fn is_retrying(shown: &ShownEvent) -> bool {
    has_been_postponed(shown.event.attempts, shown.event.last_error.as_deref())
}
