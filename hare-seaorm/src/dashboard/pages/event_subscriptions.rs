//! The section of an event's page that shows its state in each subscription.

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::delivery_status::status_chip;
use super::pagination::paginate;
use crate::admin::{EventInSubscription, ShownEvent, WaitsFor};
use crate::dashboard::format::{error_preview, format_number, pluralize, relative_time};
use crate::dashboard::view::View;
use crate::outbox::Status;
use crate::store::sql::conventions::dispatched::is_dispatched;

/// A row of the table.
enum Row<'a> {
    Queued(&'a EventInSubscription),
    /// The name of a subscription that has the event's topic, but not the event.
    Missing(&'a str),
}

/// Renders the event's subscriptions, most urgent first, if it has been dispatched.
///
/// A subscription's page links to the list instead, so that all its states and buttons are its own.
pub(super) fn section(view: &View<'_>, shown: &ShownEvent, now: DateTimeUtc) -> Html {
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
    rows.extend(shown.missing_from.iter().map(|name| Row::Missing(name)));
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

/// Returns the event's states in its subscriptions: dead letters first, and deliveries last.
pub(super) fn by_urgency(shown: &ShownEvent) -> Vec<&EventInSubscription> {
    let mut states = Vec::from_iter(&shown.subscriptions);
    states.sort_by_key(|state| state.urgency());
    states
}

/// Returns whether the subscription delivers no event at all.
pub(super) fn is_held_by_subscription(state: &EventInSubscription) -> bool {
    matches!(
        state.waits_for,
        Some(WaitsFor::Disabled(_) | WaitsFor::Subscription { .. })
    )
}

pub(super) fn chip(state: &EventInSubscription) -> Html {
    let failures = (state.attempts, state.last_error.as_deref());
    status_chip(state.status, failures, state.waits_for.as_ref())
}

/// Renders the state of the event `id` in one subscription, with a link to its page there.
fn cells(view: &View<'_>, id: &str, row: &Row<'_>, now: DateTimeUtc) -> Html {
    match row {
        Row::Queued(state) => html! {
            @let name = &state.subscription;
            // Such a subscription may have no row for the event, and so no page.
            @let id = if is_held_by_subscription(state) { "" } else { id };
            td.name { a href=(view.subscription_link(name, [("event", id)])) { (name) } }
            td { (chip(state)) }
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
