//! The audit log of operator actions.

use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::event_actions::SEVERAL_QUEUES_PREFIX;
use crate::dashboard::format::{absolute_time, format_number, pluralize, relative_time, truncated};
use crate::dashboard::html::{Html, html};
use crate::dashboard::view::{Reply, Scope, Tab, View};
use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::store::inspect::operations::{MAX_LISTED_OPERATIONS, Operation};
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;

/// Renders the latest operator actions, newest first.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let (admin, subscriptions) = match view.scope {
        Scope::DirectOutbox => (view.admin.clone(), None),
        Scope::AllSubscriptions => {
            let set = view.admin.store()?.subscriptions().await?;
            (view.admin.across_subscriptions(), Some(set))
        }
        Scope::Subscription(_) => (view.admin.clone(), Some(SubscriptionSet::default())),
    };
    let operations = admin.recent_operations().await?;
    let now = Utc::now();
    let list = match &operations[..] {
        [] => html!("<p class=\"none\">No operator actions have been recorded.</p>"),
        operations => {
            let rows = operations
                .iter()
                .map(|operation| operation_row(view, subscriptions.as_ref(), operation, now));
            html!(
                "<div class=\"scroll\"><table class=\"counts\"><thead><tr><th>Time</th><th>Operator</th>\
                 {}<th>Action</th><th>Details</th></tr></thead><tbody>{}</tbody></table></div>",
                subscriptions
                    .is_some()
                    .then(|| html!("<th>Subscription</th>")),
                rows.collect::<Html>()
            )
        }
    };
    let count = operations.len();
    let limit_note = (count >= MAX_LISTED_OPERATIONS).then(|| {
        html!(
            "<p class=\"soft\">Showing the latest {} actions.</p>",
            format_number(count as u64)
        )
    });
    let subject = match view.scope {
        Scope::DirectOutbox => "this outbox",
        Scope::AllSubscriptions => "this outbox and its subscriptions",
        Scope::Subscription(_) => {
            "this subscription and on the outbox. An action on several subscriptions is listed \
             even if this one is not among them"
        }
    };
    let body = html!(
        "{}<section><h1>Audit log</h1><p class=\"soft\">Operator actions on {}. To see who \
         changed a row, search its events.</p>{}{}</section>",
        view.subscription_filter(&[("show", "operations")]),
        subject,
        list,
        limit_note
    );
    Ok(view.page(Tab::Operations, "Audit log", body))
}

/// Renders one operator action as a table row: its time, operator, subscription, description and
/// details. `subscriptions` is `None` if the outbox has none.
fn operation_row(
    view: &View<'_>,
    subscriptions: Option<&SubscriptionSet>,
    operation: &Operation,
    now: DateTimeUtc,
) -> Html {
    let id = operation.subscription_id();
    let name = id.and_then(|id| match view.subscription() {
        Some(selected) => Some(&*selected.name),
        None => subscriptions?.get(id).map(|stored| &*stored.name),
    });
    let reason = operation.reason.as_deref().unwrap_or_default();
    let subscription = match (id, name) {
        (_, Some(name)) => html!(
            "<a href=\"{}\">{}</a>",
            view.subscription_link(name, [("show", "operations")]),
            name
        ),
        (Some(_), None) => html!("<span class=\"soft\">removed</span>"),
        (None, None) if operation.events.is_none() => {
            html!("<span class=\"chip\">whole outbox</span>")
        }
        (None, None) if reason.starts_with(SEVERAL_QUEUES_PREFIX) => {
            html!("<span class=\"soft\">several, see details</span>")
        }
        (None, None) => html!("<span class=\"soft\">outbox</span>"),
    };
    html!(
        "<tr><td>{}</td><td class=\"operator\">{}</td>{}<td class=\"action\">{}{}</td>\
         <td class=\"wide\">{}</td></tr>",
        relative_time(operation.began_at, now),
        operation.operator.as_deref().unwrap_or("not recorded"),
        subscriptions.map(|_| html!("<td class=\"in\">{}</td>", subscription)),
        describe_action(operation),
        describe_end(operation, now),
        details(view, name, operation)
    )
}

/// Renders what the operator did, such as "Retried 3 events".
fn describe_action(operation: &Operation) -> Html {
    let topic = &operation.topic;
    let events = u64::try_from(operation.events.unwrap_or(0)).unwrap_or(0);
    let events = pluralize(events, "event", "events");
    match operation.action.as_str() {
        "pause" => html!("Paused <code>{}</code>", topic),
        "replay" if operation.events.is_some() => html!("Replayed {}", events),
        "replay" => html!("Replayed <code>{}</code>", topic),
        "retry" if operation.events == Some(0) => html!("Requested a probe"),
        "subscription" => html!("Changed subscriptions"),
        "retry" => html!("Retried {}", events),
        "dead_letter" => html!("Dead-lettered {}", events),
        "cancel" => html!("Cancelled {}", events),
        "resend" => html!("Resent {}", events),
        "delete" => html!("Deleted {}", events),
        other => html!("{} <code>{}</code>", other, topic),
    }
}

/// Renders how a pause or a replay ended or will end, as a suffix for [`describe_action`].
fn describe_end(operation: &Operation, now: DateTimeUtc) -> Html {
    // Render nothing for an action on events, which has no duration. `events` identifies those
    // actions, because it is `None` for a pause or a replay.
    if operation.events.is_some() {
        return Html::default();
    }
    match (operation.ended_at, operation.holds_until) {
        (Some(ended_at), _) => {
            let ended_by = operation
                .ended_by
                .as_deref()
                .map(|name| html!(" by {}", name));
            html!(", ended {}{}", absolute_time(ended_at), ended_by)
        }
        (None, Some(until)) if until <= now => html!(", expired {}", absolute_time(until)),
        (None, Some(until)) => html!(", resumes {}", relative_time(until, now)),
        (None, None) => html!(" (active)"),
    }
}

/// Renders the reason for a pause, or the description of the affected events.
///
/// A single event is shown as a link to its page. A deleted event has no page to link to.
fn details(view: &View<'_>, subscription: Option<&str>, operation: &Operation) -> Html {
    let reason = truncated(operation.reason.as_deref().unwrap_or_default());
    if matches!(
        operation.action.as_str(),
        "retry" | "dead_letter" | "resend"
    ) && let Some(description) = reason.strip_prefix(SINGLE_EVENT_PREFIX)
    {
        let (id, rest) = description.split_once(' ').unwrap_or((description, ""));
        if id.parse::<Uuid>().is_ok() {
            return html!(
                "Event <a href=\"{}\">{}</a> {}",
                view.queue_link(subscription, [("event", id)]),
                id,
                rest
            );
        }
    }
    html!("{}", reason)
}
