//! Retrying, dead-lettering and deleting failed events: the confirmation page and the actions.
//!
//! [`event_selection`](super::event_selection) finds the events. Those that match a filter can
//! change while the confirmation page is open, so its form records their count and a checksum.

use axum::http::StatusCode;
use itertools::Itertools;
use maud::{Html, html};

use super::event_selection::{EventSelection, Mode, ROW, SELECT, SELECT_ROWS, row_value};
use super::filters::{EXACT_TOPIC, HEADER, TRANSACTION, filter_params};
use super::{cancel_button, events};
use crate::admin::bulk_actions::{
    BulkAction, BulkOutcome, MAX_EVENTS_PER_ACTION, QueueSelection, by_queue,
};
use crate::dashboard::format::{error_preview, format_number, pluralize};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::error::Error;
use crate::outbox;
use crate::store::inspect::search::State;
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;
use crate::text::join_first;

/// The maximum number of subscriptions or events that an entry of the audit log names.
const MAX_RECORDED_NAMES: usize = 10;

/// The maximum number of blocked events that are counted for the warning before a deletion.
const MAX_BLOCKED_EVENTS: usize = 100;

/// The start of the audit log's description of an action on several queues.
pub(super) const SEVERAL_QUEUES_PREFIX: &str = "Subscriptions: ";

/// Returns the selected event, if there is exactly one and it exists.
async fn single_event(
    view: &View<'_>,
    selection: &EventSelection,
) -> Result<Option<outbox::Model>, Error> {
    let [event] = &selection.events[..] else {
        return Ok(None);
    };
    let queue = view.admin.for_queue(event.subscription.as_ref());
    let shown = queue.show_in_queue(event.id).await?;
    Ok(shown.map(|shown| shown.event))
}

/// Counts the events that the selected dead letters block. It stops above [`MAX_BLOCKED_EVENTS`].
async fn count_blocked(view: &View<'_>, queues: &[QueueSelection]) -> Result<usize, Error> {
    let mut blocked = 0;
    for queue in queues {
        let store = view.admin.for_queue(queue.subscription.as_ref()).store()?;
        blocked += store
            .count_blocked(&queue.ids, MAX_BLOCKED_EVENTS + 1)
            .await?;
        if blocked > MAX_BLOCKED_EVENTS {
            break;
        }
    }
    Ok(blocked)
}

/// Returns the page that asks the operator to confirm the requested action.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    if view.params.get(SELECT) == Some(SELECT_ROWS) && view.params.get(ROW).is_none() {
        let problem = "No events are selected. Select at least one row first";
        return events::page(&view.with_problem(StatusCode::BAD_REQUEST, problem)).await;
    }
    let selection = EventSelection::load(view).await?;
    confirmation_page(view, &selection, None).await
}

/// Applies the action to the selected events. If the selection fails
/// [`EventSelection::is_confirmed`], changes nothing and shows the confirmation page again.
///
/// `action_name` is the form's `act` parameter: `retry`, `dead_letter` or `delete`.
pub(super) async fn perform(view: &View<'_>, action_name: &str) -> Result<Outcome, Error> {
    let selection = EventSelection::load(view).await?;
    if !selection.is_confirmed(view) {
        let note = "The matching events have changed, so no changes were made. Confirm again.";
        let page = confirmation_page(view, &selection, Some(note)).await?;
        return Ok(Outcome::Refused(page));
    }
    let queues = by_queue(&selection.events);
    let mut description = match single_event(view, &selection).await? {
        Some(event) => describe_event(&event),
        None if selection.mode == Mode::Rows => describe_rows(&selection),
        None => describe_filters(view),
    };
    if queues.len() > 1 {
        let counts = join_first(queues.iter().map(describe_queue), MAX_RECORDED_NAMES);
        description = format!("{SEVERAL_QUEUES_PREFIX}{counts}. {description}");
    }
    let outcome = view
        .admin
        .apply_bulk_action(selection.action, selection.state, queues, description)
        .await?;
    Ok(Outcome::Done(match outcome {
        BulkOutcome::Changed(count) => format!("{action_name}-{count}"),
        BulkOutcome::ProbeRequested => "probe-0".to_owned(),
    }))
}

/// Renders the confirmation page for `selection`, with `note` below the heading. Returns a
/// `404 Not Found` page if the selection is empty.
async fn confirmation_page(
    view: &View<'_>,
    selection: &EventSelection,
    note: Option<&str>,
) -> Result<Reply, Error> {
    if selection.events.is_empty() {
        let text = if view.covers_subscriptions() && selection.mode == Mode::MatchingInQueue {
            "No failed events match among the undispatched ones. To include the subscriptions, use \
             the buttons on the Events page."
        } else {
            "No failed events match. They may have been retried, delivered or deleted in the meantime."
        };
        return Ok(view.error_page(StatusCode::NOT_FOUND, "No matching events", text));
    }
    let count = selection.events.len() as u64;
    let events = match selection.state {
        State::Dead => pluralize(count, "dead letter", "dead letters"),
        _ => pluralize(count, "failed event", "failed events"),
    };
    let action_name = view.params.get("act").unwrap_or_default();
    let (title, consequences) = match (selection.action, selection.state) {
        (BulkAction::Delete, _) => (
            format!("Delete {events}"),
            "This cannot be undone. Deleted events are never delivered and no longer block their \
             ordering keys.",
        ),
        (BulkAction::DeadLetter, _) => (
            format!("Dead-letter {events}"),
            "Relays stop retrying these events. They become dead letters, and block their ordering \
             keys until you delete or retry them. Events that are in flight are skipped.",
        ),
        (BulkAction::Retry, State::Dead) => (
            format!("Retry {events}"),
            "Retried dead letters become pending immediately, with their attempt count reset. Fix the \
             cause first, or they will fail again.",
        ),
        (BulkAction::Retry, _) => (
            format!("Retry {events} now"),
            "Retried events skip the rest of their backoff and become due immediately.",
        ),
    };
    let event = single_event(view, selection).await?;
    let queues = by_queue(&selection.events);
    let blocked = match selection.action {
        BulkAction::Delete => count_blocked(view, &queues).await?,
        BulkAction::Retry | BulkAction::DeadLetter => 0,
    };
    let body = html! {
        @if let Some(note) = note { p.done { (note) } }
        @match &event {
            Some(event) => (event_summary(event)),
            None if selection.mode == Mode::Rows => p { "This applies to the selected rows." },
            None => (filter_summary(view)),
        }
        @if selection.is_truncated {
            p {
                "More than " (format_number(MAX_EVENTS_PER_ACTION as u64))
                " events match. Only the newest are selected. Repeat the action for the rest."
            }
        }
        @if blocked > 0 { (blocked_events_warning(view, selection, blocked)) }
        p { (consequences) }
        (affected_subscriptions(view, selection.action, &queues))
        form method="post" {
            (confirmed_fields(view, selection, action_name))
            button.danger[selection.action != BulkAction::Retry] { (title) }
            (cancel_button(view))
        }
    };
    Ok(view.dialog(&title, &format!("{title}?"), body))
}

/// Renders the hidden inputs of a form that applies `action` to `selection`.
fn confirmed_fields(view: &View<'_>, selection: &EventSelection, action: &str) -> Html {
    let events = &selection.events;
    let confirmed = if selection.mode == Mode::Rows {
        Vec::from_iter((events.iter()).map(|it| (ROW, row_value(it.id, it.subscription.as_ref()))))
    } else {
        let number = events.len().to_string();
        vec![("number", number), ("mark", selection.checksum())]
    };
    let mut fields = Vec::from_iter(selection_params(view).chain([("act", action)]));
    fields.extend(confirmed.iter().map(|(name, value)| (*name, &**value)));
    view.hidden_fields(&fields)
}

/// Renders which subscriptions the action affects, if the outbox has any.
fn affected_subscriptions(view: &View<'_>, action: BulkAction, queues: &[QueueSelection]) -> Html {
    if !view.covers_subscriptions() {
        return view.scope_note();
    }
    html! {
        p { "Affected subscriptions:" }
        ul.affected { @for queue in queues { li { (describe_queue(queue)) } } }
        // Relays learn of a retry from its one audit entry, which then applies to the whole outbox.
        @if action == BulkAction::Retry && queues.len() > 1 {
            p.soft { "Relays also probe the unavailable receivers of all subscriptions." }
        }
    }
}

/// Names a queue of an outbox with subscriptions, with its number of selected events.
fn describe_queue(queue: &QueueSelection) -> String {
    let name = (queue.subscription.as_ref()).map_or("not dispatched", |found| &*found.name);
    format!("{name} ({})", format_number(queue.ids.len() as u64))
}

/// Describes the selected rows for the audit log.
fn describe_rows(selection: &EventSelection) -> String {
    let ids = selection.events.iter().map(|event| event.id.to_string());
    format!("Events: {}", join_first(ids.unique(), MAX_RECORDED_NAMES))
}

/// Renders the one selected event for the confirmation page.
fn event_summary(event: &outbox::Model) -> Html {
    html! {
        div {
            b { (event.topic) } " "
            span.soft { (event.ordering_key.as_deref().unwrap_or_default()) }
            br;
            (payload_summary(Some(event.payload.as_str())))
            br;
            span.error { (error_preview(event.last_error.as_deref().unwrap_or_default())) }
        }
    }
}

/// Renders the request's filters for the confirmation page, or a note that there are none.
fn filter_summary(view: &View<'_>) -> Html {
    let labelled = |(name, value)| Some((param_label(name)?, quote_if_needed(value)));
    let filters = Vec::from_iter(selection_params(view).filter_map(labelled));
    html! {
        @if filters.is_empty() {
            p { "No filter is set, so this applies to all topics." }
        } @else {
            dl { @for (label, value) in filters { dt { (label) } dd { code { (value) } } } }
        }
    }
}

/// Renders a warning that the dead letters to be deleted block other events, with a button to retry
/// them instead.
fn blocked_events_warning(view: &View<'_>, selection: &EventSelection, blocked: usize) -> Html {
    let (cause, pronoun) = match selection.events.len() {
        1 => ("this dead letter", "it"),
        _ => ("these dead letters", "them"),
    };
    let counted = blocked.min(MAX_BLOCKED_EVENTS) as u64;
    html! {
        p {
            b {
                @if blocked > MAX_BLOCKED_EVENTS { "More than " }
                (pluralize(counted, "event is", "events are")) " blocked by " (cause) "."
            }
            " If you delete " (pronoun) ", consumers receive the later events without " (pronoun)
            ". If the cause is fixed, retry " (pronoun) " instead."
        }
        div.acts {
            form method="post" {
                (confirmed_fields(view, selection, "retry"))
                button { "Retry instead" }
            }
        }
    }
}

/// Returns the request's parameters that select events: the filters, `event` and `select`.
fn selection_params<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let with_value = |name| Some((name, view.params.get(name)?));
    filter_params(view).chain(["event", SELECT].into_iter().filter_map(with_value))
}

/// Returns the display name of a parameter from [`selection_params`], or `None` if it is not
/// listed.
fn param_label(name: &str) -> Option<&str> {
    Some(match name {
        "q" => "Search",
        "key" => "Ordering key",
        "topic" => "Topic",
        EXACT_TOPIC => "Exact topic",
        "event" => "Event",
        TRANSACTION => "Transaction",
        HEADER => "Header",
        "body" => "Payload or headers",
        _ => return None,
    })
}

/// Describes an event for the audit log. The topic and ordering key are included because the log
/// entry remains after the event is deleted, when the id can no longer be looked up.
fn describe_event(event: &outbox::Model) -> String {
    let key = (event.ordering_key.as_ref()).map(|key| format!(", ordering key {key}"));
    let (id, topic, key) = (event.id, &event.topic, key.unwrap_or_default());
    format!("{SINGLE_EVENT_PREFIX}{id} (topic {topic}{key})")
}

/// Describes the request's filters for the audit log.
fn describe_filters(view: &View<'_>) -> String {
    let describe = |(name, value)| {
        // Do not record the text of a payload or header search. It reveals part of the selected
        // events, and that data must not be stored outside them.
        let value = match name {
            "body" | HEADER => "(not recorded)".to_owned(),
            _ => quote_if_needed(value),
        };
        Some(format!("{}: {value}", param_label(name)?))
    };
    let filters = Vec::from_iter(selection_params(view).filter_map(describe));
    if filters.is_empty() {
        "All topics".to_owned()
    } else {
        filters.join(", ")
    }
}
