//! Retrying, dead-lettering and deleting failed events: the confirmation page and the actions.
//!
//! [`event_selection`](super::event_selection) finds the events. Those that match a filter can
//! change while the confirmation page is open, so its form names each of them.

use axum::http::StatusCode;
use itertools::Itertools;
use maud::{Html, html};

use super::event_selection::{EventSelection, ROW, SELECT, SELECT_ROWS, row_value};
use super::filters::{HEADER, describe_filters, filter_params};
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
use crate::store::inspect::search::{QueuedEvent, State};
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;
use crate::text::{join_first, truncate};

/// The maximum number of subscriptions or topics that a summary names.
const MAX_NAMES: usize = 10;

/// The maximum number of events that a confirmation lists.
const MAX_LISTED_EVENTS: usize = 100;

/// The maximum number of events that an entry of the audit log lists: one page of the list.
const MAX_RECORDED_EVENTS: usize = 50;

/// The maximum length of an entry of the audit log. `TEXT` has 64 KiB on MariaDB and MySQL.
const MAX_RECORDED_CHARS: usize = 16_000;

/// The maximum number of blocked events that are counted for the warning before a deletion.
const MAX_BLOCKED_EVENTS: usize = 100;

/// The start of the audit log's description of an action on several queues.
pub(super) const SEVERAL_QUEUES_PREFIX: &str = "Subscriptions: ";

/// Returns the selected event, if there is exactly one and it exists.
async fn single_event(
    view: &View<'_>,
    selection: &EventSelection,
) -> Result<Option<outbox::Model>, Error> {
    let [only] = &selection.events[..] else {
        return Ok(None);
    };
    let queue = view.admin.for_queue(only.subscription.as_ref());
    let shown = queue.show_in_queue(only.event.id).await?;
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
    confirmation_page(view, &selection).await
}

/// Applies the action to the events that the form names. If it has only filters, changes nothing
/// and shows the confirmation page.
///
/// `action_name` is the form's `act` parameter: `retry`, `dead_letter` or `delete`.
pub(super) async fn perform(view: &View<'_>, action_name: &str) -> Result<Outcome, Error> {
    let selection = EventSelection::load(view).await?;
    if !selection.is_named {
        return Ok(Outcome::Refused(confirmation_page(view, &selection).await?));
    }
    let queues = by_queue(&selection.events);
    let description = describe(view, &selection.events, &queues);
    let outcome = view
        .admin
        .apply_bulk_action(selection.action, selection.state, queues, description)
        .await?;
    Ok(Outcome::Done(match outcome {
        BulkOutcome::Changed(count) => format!("{action_name}-{count}"),
        BulkOutcome::ProbeRequested => "probe-0".to_owned(),
    }))
}

/// Renders the confirmation page for `selection`, or a `404 Not Found` page if that is empty.
async fn confirmation_page(view: &View<'_>, selection: &EventSelection) -> Result<Reply, Error> {
    if selection.events.is_empty() {
        let text = "No failed events match. They may have been retried, delivered or deleted in \
                    the meantime.";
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
        @for filter in describe_filters(view, &[]) { p.soft { (filter) } }
        @match &event {
            Some(event) => (event_summary(event)),
            None => (event_list(&selection.events)),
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
    let events = selection.events.iter();
    let rows = events
        .map(|it| row_value(it.event.id, it.subscription.as_ref()))
        .join(" ");
    let named = match view.params.get("event") {
        Some(id) => [("event", id), (ROW, "")],
        None => [(SELECT, SELECT_ROWS), (ROW, &rows)],
    };
    view.hidden_fields(&Vec::from_iter(
        filter_params(view).chain([("act", action)]).chain(named),
    ))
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

/// Renders the one event that a confirmation is about.
pub(super) fn event_summary(event: &outbox::Model) -> Html {
    html! {
        div {
            b { (event.topic) } " " code { (event.ordering_key.as_deref().unwrap_or_default()) }
            br;
            (payload_summary(Some(event.payload.as_str())))
            br;
            span.error { (error_preview(event.last_error.as_deref().unwrap_or_default())) }
        }
    }
}

/// Renders the topic, the ordering key and the error of the first `events`, and the topics of all.
fn event_list(events: &[QueuedEvent]) -> Html {
    html! {
        ul.changed tabindex="0" aria-label="Affected events" {
            @for QueuedEvent { event, subscription } in events.iter().take(MAX_LISTED_EVENTS) {
                li {
                    b { (event.topic) } " "
                    code { (event.ordering_key.as_deref().unwrap_or_default()) }
                    @if let Some(it) = subscription { span.soft { " in " (it.name) } }
                    span.error { (error_preview(event.last_error.as_deref().unwrap_or_default())) }
                }
            }
        }
        @if events.len() > MAX_LISTED_EVENTS {
            p { "Showing the first " (MAX_LISTED_EVENTS) ". Topics: " (count_topics(events)) "." }
        }
    }
}

/// Names the topics of `events` with their numbers, as in `mail.sent (7), order.paid (1)`.
fn count_topics(events: &[QueuedEvent]) -> String {
    let topics = events
        .iter()
        .map(|it| &it.event.topic)
        .sorted()
        .dedup_with_count();
    let describe = |(count, topic): (usize, &String)| {
        format!(
            "{} ({})",
            quote_if_needed(topic),
            format_number(count as u64)
        )
    };
    join_first(
        topics
            .sorted_by_key(|it| std::cmp::Reverse(it.0))
            .map(describe),
        MAX_NAMES,
    )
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

/// Describes `events` for the audit log: a summary, and a line for each. The entry outlasts the
/// events, so it has their topics and ordering keys. Payloads and errors can have personal data.
fn describe(view: &View<'_>, events: &[QueuedEvent], queues: &[QueueSelection]) -> String {
    let identify = |QueuedEvent { event, .. }: &QueuedEvent| {
        let key = event.ordering_key.as_deref().map(quote_if_needed);
        let key = key.map_or_default(|key| format!(", ordering key {key}"));
        format!(
            "{} (topic {}{key})",
            event.id,
            quote_if_needed(&event.topic)
        )
    };
    if let [only] = events {
        return format!("{SINGLE_EVENT_PREFIX}{}", identify(only));
    }
    // The text of a search reveals part of the selected events or their errors.
    let filters = describe_filters(view, &["q", "body", HEADER]);
    let subscriptions = (queues.len() > 1).then(|| {
        let counts = join_first(queues.iter().map(describe_queue), MAX_NAMES);
        format!("{SEVERAL_QUEUES_PREFIX}{counts}")
    });
    let topics = format!("Selected: {}", count_topics(events));
    let summary = subscriptions
        .into_iter()
        .chain([topics])
        .chain(filters)
        .join(". ");
    let mut lines = events.iter().map(identify).unique();
    let listed = lines.by_ref().take(MAX_RECORDED_EVENTS).join("\n");
    let rest = match lines.count() {
        0 => String::new(),
        others => format!("\nand {} more", format_number(others as u64)),
    };
    truncate(&format!("{summary}\n{listed}{rest}"), MAX_RECORDED_CHARS)
}
