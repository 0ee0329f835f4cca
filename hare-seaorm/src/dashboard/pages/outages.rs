//! The alert for an unavailable receiver, and the action that makes relays probe it.

use sea_orm::prelude::DateTimeUtc;

use super::filters::error_search_text;
use crate::dashboard::format::{describe_set, error_preview, relative_time};
use crate::dashboard::html::{Html, html};
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::event::outage::Outage;

/// Renders the alert for `outage`, with a link to the events that were sent to the receiver.
/// `subscription` is `None` for an outage of the selected queue.
pub(super) fn alert(
    view: &View<'_>,
    subscription: Option<&str>,
    outage: &Outage,
    now: DateTimeUtc,
) -> Html {
    let text = error_search_text(&outage.error);
    let params = [
        ("show", "events"),
        ("state", "pending"),
        ("q", text.as_str()),
    ];
    let topic = outage.topics.first().map_or("", String::as_str);
    let receiver = subscription.map(|name| {
        html!(
            " of <a href=\"{}\">{}</a>",
            view.subscription_link(name, []),
            name
        )
    });
    html!(
        "<li class=\"bad\"><p><b>The receiver{} is unavailable</b> for {}: <q>{}</q>. The oldest \
         waiting event was due {}.</p>{}{}</li>",
        receiver,
        describe_set(topic, outage.topics.len() as u64),
        error_preview(&outage.error),
        relative_time(outage.waiting_since, now),
        link_button("View", &view.queue_link(subscription, params)),
        probe_button(view, subscription)
    )
}

/// Renders the button that opens the confirmation page for a probe of `subscription`, or of the
/// selected queue. Returns `None` for a read-only user.
pub(super) fn probe_button(view: &View<'_>, subscription: Option<&str>) -> Option<Html> {
    // The operator returns to the page of all subscriptions, if they came from there.
    let back = if subscription.is_some() { "outbox" } else { "" };
    let params = [("act", "probe"), ("back", back)];
    view.queue_action_button(subscription, "Retry now\u{2026}", &params)
}

/// Returns the page that asks the operator to confirm a probe.
pub(super) fn confirm_probe(view: &View<'_>) -> Reply {
    let back = view.params.get("back").unwrap_or_default();
    let scope = if view.covers_subscriptions() {
        Some(html!(
            "<p>This affects only the events that have not been dispatched.</p>"
        ))
    } else {
        view.scope_note()
    };
    let body = html!(
        "<section class=\"message\"><h1>Retry now?</h1><p>Relays probe the receiver at their next \
         poll, and resume delivery if it has recovered. All events that are waiting for a retry \
         become due immediately. Dead letters are not retried.</p>{}<form method=\"post\">{}\
         <button>Retry now</button><a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        scope,
        view.hidden_fields(&[("act", "probe"), ("back", back)]),
        return_link(view, "")
    );
    view.page(Tab::None, "Retry now", body)
}

/// Ends the backoff of the selected queue and its receiver, and redirects to the overview.
pub(super) async fn probe(view: &View<'_>) -> Result<Reply, Error> {
    let retried = view.admin.request_probe().await?;
    let result = if retried.is_recorded {
        "probe"
    } else {
        "unrecorded_probe"
    };
    let done = format!("{result}-{}", retried.events);
    Ok(Reply::Redirect(return_link(view, &done)))
}

fn return_link(view: &View<'_>, done: &str) -> String {
    match view.params.get("back") {
        Some("outbox") => view.outbox_link([("done", done)]),
        _ => view.link([("done", done)]),
    }
}
