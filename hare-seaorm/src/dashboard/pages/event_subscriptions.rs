//! The section of an event's page that shows its state in each subscription.

use std::collections::HashSet;

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::events::status_chip;
use super::pagination::paginate;
use crate::admin::search::expected_subscriptions;
use crate::admin::{EventInSubscription, ShownEvent};
use crate::dashboard::format::{error_preview, format_number, pluralize, relative_time};
use crate::dashboard::view::View;
use crate::event::subscription::SubscriptionSet;
use crate::outbox::Status;
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::last_error::has_been_postponed;

/// A row of the table.
enum Row<'a> {
    Queued(&'a EventInSubscription),
    /// The name of a subscription that has the event's topic, but not the event.
    Missing(&'a str),
}

/// Renders the event's subscriptions, most urgent first, if it has been dispatched.
///
/// A subscription's page links to the list instead, so that all its states and buttons are its own.
pub(super) fn section(
    view: &View<'_>,
    shown: &ShownEvent,
    subscriptions: &SubscriptionSet,
    now: DateTimeUtc,
) -> Html {
    let id = shown.event.id.to_string();
    let params = [("event", id.as_str())];
    if view.subscription().is_some() {
        return html! {
            p.note { a href=(view.outbox_link(params)) { "View this event in all subscriptions" } }
        };
    }
    let mut states = by_urgency(shown);
    let undelivered = states.partition_point(|state| state.status != Status::Published);
    let delivered = states.split_off(undelivered);
    let mut rows = Vec::from_iter(states.into_iter().map(Row::Queued));
    rows.extend(missing(shown, subscriptions).into_iter().map(Row::Missing));
    rows.extend(delivered.iter().copied().map(Row::Queued));
    if rows.is_empty() && !is_dispatched(shown.event.leased_by.as_deref()) {
        return Html::default();
    }
    let (page, navigation) = paginate(view, &params, "subscriptions", &rows);
    html! {
        section {
            h2 { "Subscriptions" }
            @if rows.is_empty() {
                p.soft {
                    "No subscription has this event. Either none matched it when it was \
                     dispatched, or an operator has since removed them."
                }
            } @else {
                p.soft {
                    "Delivered to " (format_number(delivered.len() as u64)) " of "
                    (pluralize(rows.len() as u64, "subscription", "subscriptions")) "."
                }
                table.counts {
                    thead {
                        tr {
                            th { "Subscription" } th { "Status" }
                            th.number { "Failed attempts" } th { "Details" }
                        }
                    }
                    tbody { @for row in page { tr { (cells(view, &id, row, now)) } } }
                }
                (navigation)
            }
        }
    }
}

/// Returns the names of the subscriptions that should have the event, but do not.
fn missing<'s>(shown: &ShownEvent, subscriptions: &'s SubscriptionSet) -> Vec<&'s str> {
    let event = &shown.event;
    let dispatched_at = event.published_at;
    let Some(time) = dispatched_at.filter(|_| is_dispatched(event.leased_by.as_deref())) else {
        return Vec::new();
    };
    let states = shown.subscriptions.iter();
    let queued: HashSet<&str> = states.map(|state| &*state.subscription).collect();
    let headers = event.headers.as_str();
    let expected = expected_subscriptions(subscriptions, event.id, &event.topic, headers, time);
    let names = expected.into_iter().map(|stored| &*stored.name);
    names.filter(|name| !queued.contains(name)).collect()
}

fn is_retrying(state: &EventInSubscription) -> bool {
    has_been_postponed(state.attempts, state.last_error.as_deref())
}

/// Returns the event's states in its subscriptions: dead letters first, and deliveries last.
pub(super) fn by_urgency(shown: &ShownEvent) -> Vec<&EventInSubscription> {
    let mut states = Vec::from_iter(&shown.subscriptions);
    states.sort_by_key(|state| match state.status {
        Status::DeadLettered => 0,
        Status::Pending if is_retrying(state) => 1,
        Status::Pending => 2,
        Status::Published => 3,
    });
    states
}

/// Renders the state of the event `id` in one subscription, with a link to its page there.
fn cells(view: &View<'_>, id: &str, row: &Row<'_>, now: DateTimeUtc) -> Html {
    match row {
        Row::Queued(state) => html! {
            @let name = &state.subscription;
            td.name { a href=(view.subscription_link(name, [("event", id)])) { (name) } }
            td { (status_chip(view, state.status, is_retrying(state))) }
            td.number data-label="Failed attempts" { (state.attempts) }
            td {
                @if let Some(published_at) = state.published_at {
                    (relative_time(published_at, now))
                } @else if let Some(error) = &state.last_error {
                    span.error { (error_preview(error)) }
                }
            }
        },
        Row::Missing(name) => html! {
            td.name { a href=(view.subscription_link(name, [("show", "operations")])) { (name) } }
            td { span.chip.warn { "not delivered" } }
            td.number data-label="Failed attempts" { "\u{2013}" }
            td.soft { "Deleted from this subscription, or never dispatched to it" }
        },
    }
}
