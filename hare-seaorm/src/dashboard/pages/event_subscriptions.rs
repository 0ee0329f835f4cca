//! The section of an event's page that shows its state in each subscription.

use sea_orm::prelude::DateTimeUtc;

use super::events::status_chip;
use super::pagination::paginate;
use crate::admin::{EventInSubscription, ShownEvent};
use crate::dashboard::format::{error_preview, format_number, pluralize, relative_time};
use crate::dashboard::html::{Html, html};
use crate::dashboard::view::View;
use crate::outbox::Status;
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::last_error::has_been_postponed;

/// Renders the event's subscriptions, most urgent first. Returns `None` if the event has not been
/// dispatched.
///
/// A subscription's page links to the list instead, so that all its states and buttons are its own.
pub(super) fn section(view: &View<'_>, shown: &ShownEvent, now: DateTimeUtc) -> Option<Html> {
    let id = shown.event.id.to_string();
    let params = [("event", id.as_str())];
    if view.subscription().is_some() {
        return Some(html!(
            "<p class=\"note\"><a href=\"{}\">View this event in all subscriptions</a></p>",
            view.outbox_link(params)
        ));
    }
    if shown.subscriptions.is_empty() {
        return is_dispatched(shown.event.leased_by.as_deref()).then(|| {
            html!(
                "<section><h2>Subscriptions</h2><p class=\"soft\">No subscription has this event. \
                 Either none matched it when it was dispatched, or an operator has since deleted it \
                 from them or removed them.</p></section>"
            )
        });
    }
    let mut states = Vec::from_iter(&shown.subscriptions);
    states.sort_by_key(|state| urgency(state));
    let is_delivered = |state: &&EventInSubscription| state.status == Status::Published;
    let delivered = shown.subscriptions.iter().filter(is_delivered).count();
    let (page, navigation) = paginate(view, &params, "subscriptions", &states);
    let rows = page.iter().map(|state| row(view, &id, state, now));
    Some(html!(
        "<section><h2>Subscriptions</h2><p class=\"soft\">Delivered to {} of {}.</p>\
         <table class=\"counts\"><thead><tr><th>Subscription</th><th>Status</th>\
         <th class=\"number\">Failed attempts</th><th>Details</th></tr></thead>\
         <tbody>{}</tbody></table>{}</section>",
        format_number(delivered as u64),
        pluralize(states.len() as u64, "subscription", "subscriptions"),
        rows.collect::<Html>(),
        navigation
    ))
}

fn is_retrying(state: &EventInSubscription) -> bool {
    has_been_postponed(state.attempts, state.last_error.as_deref())
}

/// Returns the sort key: dead letters first, and delivered events last.
fn urgency(state: &EventInSubscription) -> u8 {
    match state.status {
        Status::DeadLettered => 0,
        Status::Pending if is_retrying(state) => 1,
        Status::Pending => 2,
        Status::Published => 3,
    }
}

/// Renders the state of the event `id` in one subscription, with a link to its page there.
fn row(view: &View<'_>, id: &str, state: &EventInSubscription, now: DateTimeUtc) -> Html {
    let details = match (state.published_at, &state.last_error) {
        (Some(published_at), _) => relative_time(published_at, now),
        (None, Some(error)) => html!("<span class=\"error\">{}</span>", error_preview(error)),
        (None, None) => Html::default(),
    };
    html!(
        "<tr><td class=\"name\"><a href=\"{}\">{}</a></td><td>{}</td>\
         <td class=\"number\" data-label=\"Failed attempts\">{}</td><td>{}</td></tr>",
        view.subscription_link(&state.subscription, [("event", id)]),
        state.subscription,
        status_chip(view, state.status, is_retrying(state)),
        state.attempts,
        details
    )
}
