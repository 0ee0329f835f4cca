//! Explains why an event has not been delivered, and offers the actions that would unblock it.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::outages::probe_button;
use crate::admin::{TopicPause, WaitsFor};
use crate::dashboard::format::{pluralize, relative_time, truncated};
use crate::dashboard::html::{Html, html};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::view::{Scope, View};
use crate::dashboard::widgets::link_button;
use crate::logs::redaction::redact;
use crate::store::sql::conventions::last_error::{is_deferral, is_outage};

/// The facts about an undelivered event that [`explain_status`] needs.
pub(super) struct UndeliveredEvent<'a> {
    pub(super) id: Uuid,
    pub(super) attempts: i32,
    /// Whether the relay last postponed the event without counting an attempt.
    pub(super) is_deferred: bool,
    /// Whether its last send found the receiver unavailable.
    pub(super) has_outage: bool,
    /// The last error to show. `None` if there is none, or if the caller shows it itself.
    pub(super) last_error: Option<&'a str>,
    pub(super) waits_for: &'a WaitsFor,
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
    let render_error = |error: &str| html!("<p>Last error: <q>{}</q></p>", redact(error));
    let error = event.last_error.map(render_error);
    let delete_params = [("act", "delete"), ("state", "dead"), ("event", &id)];
    let dead_letter_params = [
        ("act", "dead_letter"),
        ("state", "retrying"),
        ("event", &id),
    ];
    let dead_letter_button = || view.action_button("Dead-letter\u{2026}", &dead_letter_params);
    // A retry that is already due has no backoff to skip, but can still become a dead letter.
    let is_due_retry = (attempts > 0 || event.is_deferred || event.has_outage)
        && matches!(event.waits_for, WaitsFor::Relay | WaitsFor::Paused(_));
    let due_actions = dead_letter_button().filter(|_| is_due_retry).map(|button| {
        let probe = probe_button(view, None).filter(|_| event.has_outage);
        html!("<div class=\"acts\">{}{}</div>", probe, button)
    });
    let explanation = match event.waits_for {
        WaitsFor::Decision => html!(
            "{}<p>This event became a dead letter after {}. Fix the cause and retry it, or delete it to \
             skip it.</p><div class=\"acts\">{}{}</div>",
            error,
            pluralize(attempts, "attempt", "attempts"),
            view.retry_button("Retry", "dead", &id),
            view.action_button("Delete\u{2026}", &delete_params)
        ),
        WaitsFor::Time { due_at } if event.is_deferred => html!(
            "{}<p>The receiver cannot take this event yet. The next retry is {}.</p>\
             <div class=\"acts\">{}{}</div>",
            error,
            relative_time(*due_at, now),
            view.retry_button("Retry now", "retrying", &id),
            dead_letter_button()
        ),
        WaitsFor::Time { due_at } if attempts > 0 => html!(
            "{}<p>{} failed. The next retry is {}.</p><div class=\"acts\">{}{}</div>",
            error,
            pluralize(attempts, "attempt", "attempts"),
            relative_time(*due_at, now),
            view.retry_button("Retry now", "retrying", &id),
            dead_letter_button()
        ),
        WaitsFor::Time { due_at } => {
            html!(
                "<p>This event is scheduled for delivery {}.</p>",
                relative_time(*due_at, now)
            )
        }
        WaitsFor::Outcome { relay, lease_until } => html!(
            "<p>This event is in flight on relay <b>{}</b>. If that relay has crashed, another one takes \
             over when the lease expires {}.</p>",
            relay,
            relative_time(*lease_until, now)
        ),
        WaitsFor::Paused(pause) => html!(
            "<p>This event's topic is paused. {}{}</p><div class=\"acts\">{}</div>",
            describe_pause(pause, now),
            pause_scope_note(view, pause),
            resume_button(view, pause)
        ),
        WaitsFor::Earlier {
            event: earlier,
            waits_for,
        } => {
            let earlier_id = earlier.id.to_string();
            let blocking_event = UndeliveredEvent {
                id: earlier.id,
                attempts: earlier.attempts,
                is_deferred: is_deferral(earlier.last_error.as_deref()),
                has_outage: is_outage(earlier.last_error.as_deref()),
                last_error: None,
                waits_for,
            };
            html!(
                "<p>This event is blocked by <a href=\"{}\">an earlier event</a> with the same ordering \
                 key. It stays pending until that event is delivered or deleted.</p>\
                 <div class=\"earlier\"><h3>Blocking event: {}</h3>{}{}</div>",
                view.link([("event", earlier_id.as_str())]),
                earlier.topic,
                earlier.last_error.as_deref().map(render_error),
                explain_status(view, &blocking_event, now)
            )
        }
        WaitsFor::Relay if event.has_outage => html!(
            "{}<p>The receiver is unavailable. A running relay probes it, and delivers this event \
             once it has recovered.</p>",
            error
        ),
        WaitsFor::Relay => match view.scope {
            Scope::DirectOutbox => html!(
                "<p>This event is due and waiting for a relay to claim it. If it stays pending, check that a \
                 relay is running and that its <code>topics</code> include this topic.</p>"
            ),
            Scope::AllSubscriptions => html!(
                "<p>This event is waiting to be dispatched to its subscriptions. If it stays pending, \
                 check that a relay with subscriptions is running.</p>"
            ),
            Scope::Subscription(_) => html!(
                "<p>This event is due and waiting for a relay to claim it. If it stays pending, check \
                 on the <a href=\"{}\">subscription's overview</a> that a relay serves it and that it \
                 has started.</p>",
                view.link([])
            ),
        },
    };
    html!("{}{}", explanation, due_actions)
}

/// Returns true if a subscription is selected and `pause` is that of the whole outbox.
pub(super) fn is_inherited(view: &View<'_>, pause: &TopicPause) -> bool {
    view.subscription().is_some() && pause.subscription.is_none()
}

/// Returns a sentence to follow [`describe_pause`] if the pause applies to all subscriptions.
pub(super) fn pause_scope_note(view: &View<'_>, pause: &TopicPause) -> Option<&'static str> {
    if is_inherited(view, pause) {
        return Some(" The pause applies to the whole outbox, so it cannot be resumed here.");
    }
    (view.covers_subscriptions() && pause.subscription.is_none())
        .then_some(" The pause applies to all subscriptions.")
}

/// Renders a sentence that says when the topic was paused, by whom, until when and why.
pub(super) fn describe_pause(pause: &TopicPause, now: DateTimeUtc) -> Html {
    let by = pause
        .operator
        .as_deref()
        .map(|name| html!(" by <b>{}</b>", name));
    let until = if pause.is_replay {
        Some(html!(" for a replay"))
    } else {
        pause
            .until
            .map(|until| html!(" and resumes {}", relative_time(until, now)))
    };
    let reason = match &pause.reason {
        Some(reason) if !pause.is_replay => {
            Some(html!(" Reason: \u{201c}{}\u{201d}.", truncated(reason)))
        }
        _ => None,
    };
    html!(
        "<code>{}</code> was paused {}{}{}.{}",
        quote_if_needed(&pause.topic),
        relative_time(pause.since, now),
        by,
        until,
        reason
    )
}

/// Renders the button that opens the confirmation page for resuming a topic. Returns `None` for a
/// read-only user, or if the pause belongs to a replay. An [inherited](is_inherited) pause gets a
/// link to the outbox's pauses instead.
pub(super) fn resume_button(view: &View<'_>, pause: &TopicPause) -> Option<Html> {
    if pause.is_replay {
        return None;
    }
    if is_inherited(view, pause) {
        let link = view.outbox_link([("show", "pauses")]);
        return Some(link_button("View outbox pauses", &link));
    }
    let params = [("act", "resume"), ("topic", pause.topic.as_str())];
    view.queue_action_button(pause.subscription.as_deref(), "Resume\u{2026}", &params)
}
