//! Explains why an event has not been delivered, and offers the actions that would unblock it.

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::outages::probe_button;
use crate::admin::{DisableReason, Disabled, ListedEvent, TopicPause, WaitsFor};
use crate::dashboard::format::{pluralize, relative_time, truncated};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::view::{Scope, View};
use crate::dashboard::widgets::link_button;
use crate::logs::redaction::redact;
use crate::outbox::Status;
use crate::store::sql::conventions::last_error::{has_been_postponed, is_deferral, is_outage};

/// The facts about an undelivered event that [`explain_status`] needs.
pub(super) struct UndeliveredEvent<'a> {
    pub(super) id: Uuid,
    pub(super) attempts: i32,
    pub(super) last_error: Option<&'a str>,
    /// False if the caller shows the last error itself.
    pub(super) shows_error: bool,
    pub(super) waits_for: &'a WaitsFor,
}

/// Renders an event's status as a coloured label. For a pending event, it names `waits_for`.
pub(super) fn status_chip(
    status: Status,
    (attempts, last_error): (i32, Option<&str>),
    waits_for: Option<&WaitsFor>,
) -> Html {
    let (class, label) = match (status, waits_for) {
        (Status::Published, _) => ("good", "delivered"),
        (Status::DeadLettered, _) => ("bad", "dead letter"),
        (
            _,
            Some(WaitsFor::Receiver {
                other_topic: None, ..
            }),
        ) => ("bad", "unavailable"),
        (_, Some(WaitsFor::Disabled(_))) => ("warn", "disabled"),
        (_, Some(WaitsFor::Paused(_))) => ("warn", "paused"),
        // An event behind one that is about to be delivered needs no attention.
        (_, Some(WaitsFor::Earlier { waits_for, .. }))
            if !matches!(**waits_for, WaitsFor::Relay | WaitsFor::Outcome { .. }) =>
        {
            ("warn", "blocked")
        }
        _ if has_been_postponed(attempts, last_error) => ("warn", "retrying"),
        (_, Some(WaitsFor::Time { .. })) => ("", "scheduled"),
        (_, Some(WaitsFor::Outcome { .. })) => ("", "in flight"),
        _ => ("", "pending"),
    };
    html! { span.chip.(class) { (label) } }
}

/// Renders the label of a dispatched event for which no subscription has an undelivered row.
pub(super) fn dispatched_chip(is_delivered: bool, is_missing: bool) -> Html {
    let (class, label) = match (is_delivered, is_missing) {
        (true, false) => ("good", "delivered"),
        (true, true) => ("warn", "partly delivered"),
        (false, true) => ("warn", "not delivered"),
        (false, false) => ("", "dispatched"),
    };
    html! { span.chip.(class) { (label) } }
}

/// Renders what the event is waiting for, with action buttons if the user may make changes.
///
/// If the event is blocked by an earlier one, that event's status is included.
pub(super) fn explain_status(
    view: &View<'_>,
    event: &UndeliveredEvent<'_>,
    now: DateTimeUtc,
) -> Html {
    let id = event.id.to_string();
    let attempts = u64::try_from(event.attempts).unwrap_or(0);
    let error = last_error(event.last_error.filter(|_| event.shows_error));
    let (is_deferred, has_outage) = (is_deferral(event.last_error), is_outage(event.last_error));
    let params = |action, state| [("act", action), ("state", state), ("event", id.as_str())];
    let dead_letter_button =
        view.action_button("Dead-letter\u{2026}", &params("dead_letter", "retrying"));
    // A retry that is already due has no backoff to skip, but can still become a dead letter.
    let is_due_retry = (attempts > 0 || is_deferred || has_outage)
        && matches!(
            event.waits_for,
            WaitsFor::Relay | WaitsFor::Paused(_) | WaitsFor::Receiver { .. }
        );
    let has_probe = matches!(event.waits_for, WaitsFor::Receiver { .. });
    let attempts_text = pluralize(attempts, "attempt", "attempts");
    html! {
        @match event.waits_for {
            WaitsFor::Decision => {
                (error)
                p {
                    "This event became a dead letter after " (attempts_text)
                    ". Fix the cause and retry it, or delete it to skip it."
                }
                div.acts {
                    (view.retry_button("Retry", "dead", &id))
                    (view.action_button("Delete\u{2026}", &params("delete", "dead")))
                }
            }
            WaitsFor::Time { due_at } if is_deferred || attempts > 0 => {
                (error)
                p {
                    @if is_deferred {
                        "The receiver cannot take this event yet."
                    } @else {
                        (attempts_text) " failed."
                    }
                    " The next retry is " (relative_time(*due_at, now)) "."
                }
                div.acts { (view.retry_button("Retry now", "retrying", &id)) (dead_letter_button) }
            }
            WaitsFor::Time { due_at } => p {
                "This event is scheduled for delivery " (relative_time(*due_at, now)) "."
            },
            WaitsFor::Outcome { relay, lease_until } => p {
                "This event is in flight on relay " b { (relay) }
                ". If that relay has crashed, another one takes over when the lease expires "
                (relative_time(*lease_until, now)) "."
            },
            WaitsFor::Paused(pause) => {
                p {
                    "This event's topic is paused. "
                    (describe_pause(pause, now)) (pause_scope_note(view, pause))
                }
                div.acts { (resume_button(view, pause)) }
            }
            WaitsFor::Earlier { event, waits_for } => {
                (explain_blocked(view, event, waits_for, now))
            }
            WaitsFor::Receiver { error, other_topic } => {
                p {
                    "The receiver "
                    @if let Some(topic) = other_topic { "of " code { (topic) } " " }
                    "is unavailable: " q { (redact(error)) }
                }
                p {
                    "A running relay probes it, and delivers this event once it has recovered."
                    @if other_topic.is_some() {
                        " If this event has another receiver, it only waits for a relay."
                    }
                }
            }
            WaitsFor::Disabled(disabled) => div.acts { (explain_disabled(view, *disabled, now)) },
            WaitsFor::Subscription { is_switching_back: true } => p {
                "The outbox is switching back to direct relays. If that was interrupted, run "
                code { "hare-outbox subscriptions switch-back" } " again."
            },
            WaitsFor::Subscription { .. } => p {
                "This subscription is changing. A relay that serves it first queues its retained, \
                 missed or scheduled events, and then delivers this one."
            },
            WaitsFor::Relay => p { (explain_unclaimed(view)) },
        }
        @if (is_due_retry || has_probe) && view.operator.is_some() {
            div.acts {
                @if has_probe { (probe_button(view, None)) }
                @if is_due_retry { (dead_letter_button) }
            }
        }
    }
}

/// Renders why the selected subscription is disabled, and the button that enables it.
pub(super) fn explain_disabled(view: &View<'_>, disabled: Disabled, now: DateTimeUtc) -> Html {
    html! {
        p {
            b { "This subscription was disabled" } " " (relative_time(disabled.at, now))
            ", because "
            @match disabled.reason {
                DisableReason::Gone => "its endpoint responded with status 410 (Gone)",
                DisableReason::Failing => "all its attempts had failed for too long",
            }
            ". It gets no events until you enable it."
        }
        (view.action_button("Enable\u{2026}", &[("act", "enable")]))
    }
}

fn last_error(error: Option<&str>) -> Html {
    html! { @if let Some(error) = error { p { "Last error: " q { (redact(error)) } } } }
}

/// Renders that an event is blocked by `earlier`, and what that one `waits_for`.
fn explain_blocked(
    view: &View<'_>,
    earlier: &ListedEvent,
    waits_for: &WaitsFor,
    now: DateTimeUtc,
) -> Html {
    let error = earlier.last_error.as_deref();
    let blocking_event = UndeliveredEvent {
        id: earlier.id,
        attempts: earlier.attempts,
        last_error: error,
        shows_error: false,
        waits_for,
    };
    let link = view.link([("event", earlier.id.to_string().as_str())]);
    html! {
        p {
            "This event is blocked by " a href=(link) { "an earlier event" }
            " with the same ordering key. It stays pending until that event is delivered or \
             deleted."
        }
        div.earlier {
            h3 { "Blocking event: " (earlier.topic) }
            (last_error(error))
            (explain_status(view, &blocking_event, now))
        }
    }
}

/// Renders what to check if no relay claims a due event.
fn explain_unclaimed(view: &View<'_>) -> Html {
    const DUE: &str = "This event is due and waiting for a relay to claim it. If it stays pending,";
    match view.scope {
        Scope::DirectOutbox => html! {
            (DUE) " check that a relay is running and that its " code { "topics" }
            " include this topic."
        },
        Scope::AllSubscriptions => html! {
            "This event is waiting to be dispatched to its subscriptions. If it stays pending, \
             check that a relay with subscriptions is running."
        },
        Scope::Subscription(_) => html! {
            (DUE) " check on the " a href=(view.link([])) { "subscription's overview" }
            " that a relay serves it."
        },
    }
}

/// Returns true if a subscription is selected and `pause` is that of the whole outbox.
pub(super) fn is_inherited(view: &View<'_>, pause: &TopicPause) -> bool {
    view.subscription().is_some() && pause.subscription.is_none()
}

/// Returns a sentence to follow [`describe_pause`] if the pause applies to all subscriptions.
pub(super) fn pause_scope_note(view: &View<'_>, pause: &TopicPause) -> &'static str {
    if is_inherited(view, pause) {
        " The pause applies to the whole outbox, so it cannot be resumed here."
    } else if view.covers_subscriptions() && pause.subscription.is_none() {
        " The pause applies to all subscriptions."
    } else {
        ""
    }
}

/// Renders a sentence that says when the topic was paused, by whom, until when and why.
pub(super) fn describe_pause(pause: &TopicPause, now: DateTimeUtc) -> Html {
    html! {
        code { (quote_if_needed(&pause.topic)) } " was paused " (relative_time(pause.since, now))
        @if let Some(name) = &pause.operator { " by " b { (name) } }
        @if pause.is_replay {
            " for a replay."
        } @else {
            @if let Some(until) = pause.until { " and resumes " (relative_time(until, now)) }
            "."
            @if let Some(reason) = &pause.reason {
                " Reason: \u{201c}" (truncated(reason)) "\u{201d}."
            }
        }
    }
}

/// Renders the button that opens the confirmation page for resuming a topic. Renders nothing for a
/// read-only user, or if the pause belongs to a replay. An [inherited](is_inherited) pause gets a
/// link to the outbox's pauses instead.
pub(super) fn resume_button(view: &View<'_>, pause: &TopicPause) -> Html {
    if pause.is_replay {
        return Html::default();
    }
    if is_inherited(view, pause) {
        let link = view.outbox_link([("show", "pauses")]);
        return link_button("View outbox pauses", &link);
    }
    let params = [("act", "resume"), ("topic", pause.topic.as_str())];
    view.queue_action_button(pause.subscription.as_deref(), "Resume\u{2026}", &params)
}
