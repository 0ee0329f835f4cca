//! The alert for an unavailable receiver, and the action that makes relays probe it.

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::confirmation_form;
use crate::dashboard::format::{describe_set, error_preview, relative_time};
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::event::outage::Outage;

/// Renders the alert for `outage`, with a link to the pending events of its queue.
/// `subscription` is `None` for an outage of the selected queue.
pub(super) fn alert(
    view: &View<'_>,
    subscription: Option<&str>,
    outage: &Outage,
    now: DateTimeUtc,
) -> Html {
    // Only the events that were sent have the error, and the receiver can have further topics. A
    // filter on either would hide events that wait for it.
    let pending = view.queue_link(subscription, [("show", "events"), ("state", "pending")]);
    let topic = outage.topics.first().map_or("", String::as_str);
    html! {
        li.bad {
            p {
                b {
                    "The receiver"
                    @if let Some(name) = subscription {
                        " of " a href=(view.subscription_link(name, [])) { (name) }
                    }
                    " is unavailable"
                }
                " for " (describe_set(topic, outage.topics.len() as u64)) ": "
                q { (error_preview(&outage.error)) }
                ". The oldest waiting event was due " (relative_time(outage.waiting_since, now)) "."
            }
            (link_button("View", &pending))
            (probe_button(view, subscription))
        }
    }
}

/// Renders the button that opens the confirmation page for a probe of `subscription`, or of the
/// selected queue. Renders nothing for a read-only user.
pub(super) fn probe_button(view: &View<'_>, subscription: Option<&str>) -> Html {
    view.queue_action_button(subscription, "Retry now\u{2026}", &[("act", "probe")])
}

/// Returns the page that asks the operator to confirm a probe.
pub(super) fn confirm_probe(view: &View<'_>) -> Reply {
    let body = html! {
        p {
            "Relays probe the receiver at their next poll, and resume delivery if it has \
             recovered. All events that are waiting for a retry become due immediately. Dead \
             letters are not retried."
        }
        @if view.covers_subscriptions() {
            p { "This affects only the events that have not been dispatched." }
        } @else {
            (view.scope_note())
        }
        (confirmation_form(view, "Retry now", &[("act", "probe")]))
    };
    view.dialog("Retry now", "Retry now?", body)
}

/// Ends the backoff of the selected queue and its receiver.
pub(super) async fn probe(view: &View<'_>) -> Result<Outcome, Error> {
    let retried = view.admin.request_probe().await?;
    let result = if retried.is_recorded {
        "probe"
    } else {
        "unrecorded_probe"
    };
    Ok(Outcome::Done(format!("{result}-{}", retried.events)))
}
