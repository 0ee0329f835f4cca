//! The audit log of operator actions.

use chrono::Utc;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::event_actions::SEVERAL_QUEUES_PREFIX;
use crate::dashboard::format::{absolute_time, pluralize, relative_time, truncated};
use crate::dashboard::view::{Reply, Scope, Tab, View};
use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::store::inspect::operations::{Listing, MAX_LISTED_OPERATIONS, Operation};
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;

/// Renders a page of operator actions, newest first. It starts after the action `before`.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let (mut store, mut subscriptions) = (view.admin.store()?, SubscriptionSet::default());
    if view.covers_subscriptions() {
        subscriptions = store.subscriptions().await?;
        store = view.admin.across_subscriptions().store()?;
    }
    let subscriptions = (view.scope != Scope::DirectOutbox).then_some(subscriptions);
    let before = view.params.get_parsed("before");
    let mut operations = store.operations(Listing::Page { before }).await?;
    let has_more = operations.len() > MAX_LISTED_OPERATIONS;
    operations.truncate(MAX_LISTED_OPERATIONS);
    let link = |before: &str| view.link([("show", "operations"), ("before", before)]);
    let now = Utc::now();
    let subject = match view.scope {
        Scope::DirectOutbox => "this outbox",
        Scope::AllSubscriptions => "this outbox and its subscriptions",
        Scope::Subscription(_) => {
            "this subscription and on the outbox. An action on several subscriptions is listed \
             even if this one is not among them"
        }
    };
    let body = html! {
        (view.subscription_filter(&[("show", "operations")]))
        section {
            h1 { "Audit log" }
            p.soft {
                "Operator actions on " (subject) ". To see who changed a row, search its events."
            }
            @if operations.is_empty() {
                p.none { "No operator actions have been recorded." }
            } @else {
                div.scroll {
                    table.counts {
                        thead {
                            tr {
                                th { "Time" } th { "Operator" }
                                @if subscriptions.is_some() { th { "Subscription" } }
                                th { "Action" } th { "Details" }
                            }
                        }
                        tbody {
                            @for operation in &operations {
                                (operation_row(view, subscriptions.as_ref(), operation, now))
                            }
                        }
                    }
                }
            }
        }
        nav.pages aria-label="Pagination" {
            @if before.is_some() { a href=(link("")) rel="first" { "Newest" } }
            @if let Some(last) = operations.last().filter(|_| has_more) {
                a.button href=(link(&last.id.to_string())) rel="next" { "Older" }
            }
        }
    };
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
    let subscription = html! {
        @if let Some(name) = name {
            a href=(view.subscription_link(name, [("show", "operations")])) { (name) }
        } @else if id.is_some() {
            span.soft { "removed" }
        } @else if operation.events.is_none() {
            span.chip { "whole outbox" }
        } @else if reason.starts_with(SEVERAL_QUEUES_PREFIX) {
            span.soft { "several, see details" }
        } @else {
            span.soft { "outbox" }
        }
    };
    html! {
        tr {
            td { (relative_time(operation.began_at, now)) }
            td.operator { (operation.operator.as_deref().unwrap_or("not recorded")) }
            @if subscriptions.is_some() { td class="in" { (subscription) } }
            td.action { (describe_action(operation)) (describe_end(operation, now)) }
            td.wide { (details(view, name, operation)) }
        }
    }
}

/// Renders what the operator did, such as "Retried 3 events".
fn describe_action(operation: &Operation) -> Html {
    let topic = operation.topic.as_deref().unwrap_or_default();
    let events = u64::try_from(operation.events.unwrap_or(0)).unwrap_or(0);
    let events = pluralize(events, "event", "events");
    html! {
        @match operation.action.as_str() {
            "pause" => { "Paused " code { (topic) } }
            "replay" if operation.events.is_some() => { "Replayed " (events) }
            "replay" => { "Replayed " code { (topic) } }
            "retry" if operation.events == Some(0) => "Requested a probe",
            "subscription" => "Changed subscriptions",
            "retry" => { "Retried " (events) }
            "dead_letter" => { "Dead-lettered " (events) }
            "cancel" => { "Cancelled " (events) }
            "resend" => { "Resent " (events) }
            "delete" => { "Deleted " (events) }
            other => { (other) " " code { (topic) } }
        }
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
        (Some(ended_at), _) => html! {
            ", ended " (absolute_time(ended_at))
            @if let Some(name) = &operation.ended_by { " by " (name) }
        },
        (None, Some(until)) if until <= now => html! { ", expired " (absolute_time(until)) },
        (None, Some(until)) => html! { ", resumes " (relative_time(until, now)) },
        (None, None) => html! { " (active)" },
    }
}

/// Renders the reason for a pause, or the description of the affected events.
///
/// A single event is shown as a link to its page. A deleted event has no page to link to.
fn details(view: &View<'_>, subscription: Option<&str>, operation: &Operation) -> Html {
    let reason = operation.reason.as_deref().unwrap_or_default();
    if let (Some(_), Some((summary, events))) = (operation.events, reason.split_once('\n')) {
        return html! { details { summary { (truncated(summary)) } pre { (events) } } };
    }
    let reason = truncated(reason);
    if let "retry" | "dead_letter" | "resend" = operation.action.as_str()
        && let Some(description) = reason.strip_prefix(SINGLE_EVENT_PREFIX)
        && let (id, rest) = description.split_once(' ').unwrap_or((description, ""))
        && id.parse::<Uuid>().is_ok()
    {
        let link = view.queue_link(subscription, [("event", id)]);
        return html! { "Event " a href=(link) { (id) } " " (rest) };
    }
    html! { (reason) }
}
