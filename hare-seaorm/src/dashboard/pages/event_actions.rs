//! Retrying, dead-lettering and deleting failed events: the confirmation page and the actions.
//!
//! [`event_selection`](super::event_selection) finds the events. Those that match a filter can
//! change while the confirmation page is open, so its form records their count and a checksum.

use axum::http::StatusCode;
use itertools::Itertools;

use super::event_selection::{EventSelection, Mode, ROW, SELECT, row_value};
use super::filters::{EXACT_TOPIC, TRANSACTION, filter_params};
use crate::admin::OutboxAdmin;
use crate::admin::bulk_actions::{
    BulkAction, BulkOutcome, MAX_EVENTS_PER_ACTION, QueueSelection, by_queue,
};
use crate::admin::search::SearchPage;
use crate::dashboard::format::{error_preview, format_number, pluralize};
use crate::dashboard::html::{Html, html};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::Error;
use crate::outbox;
use crate::store::inspect::search::{SearchFilter, State};
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;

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
    Ok(queue
        .show_in_queue(event.id)
        .await?
        .map(|shown| shown.event))
}

/// Returns up to [`MAX_BLOCKED_EVENTS`] pending events with the ordering key of `dead_letter`. The
/// page is empty if the dead letter has no ordering key, or does not block its key.
async fn blocked_events(
    queue: &OutboxAdmin,
    dead_letter: &outbox::Model,
) -> Result<SearchPage, Error> {
    if dead_letter.ordering_key.is_none() || dead_letter.releases_key {
        return Ok(SearchPage::default());
    }
    let filter = SearchFilter {
        state: Some(State::Pending),
        ordering_key: dead_letter.ordering_key.clone(),
        ..SearchFilter::default()
    };
    queue.search(&filter, MAX_BLOCKED_EVENTS).await
}

/// Returns the page that asks the operator to confirm the requested action.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    let selection = EventSelection::load(view).await?;
    confirmation_page(view, &selection, None).await
}

/// Applies the action to the selected events, and redirects to a page that reports how many were
/// affected. If the selection fails [`EventSelection::is_confirmed`], changes nothing and shows the
/// confirmation page again.
///
/// `action_name` is the form's `act` parameter: `retry`, `dead_letter` or `delete`.
pub(super) async fn perform(view: &View<'_>, action_name: &str) -> Result<Reply, Error> {
    let selection = EventSelection::load(view).await?;
    if !selection.is_confirmed(view) {
        let note = "The matching events have changed, so no changes were made. Confirm again.";
        return confirmation_page(view, &selection, Some(note)).await;
    }
    let queues = by_queue(&selection.events);
    let mut description = match single_event(view, &selection).await? {
        Some(event) => describe_event(&event),
        None if selection.mode == Mode::Rows => describe_rows(&selection),
        None => describe_filters(view),
    };
    if queues.len() > 1 {
        let counts = abbreviated(queues.iter().map(describe_queue).collect());
        description = format!("{SEVERAL_QUEUES_PREFIX}{counts}. {description}");
    }
    let outcome = view
        .admin
        .apply_bulk_action(selection.action, selection.state, queues, description)
        .await?;
    let done = match outcome {
        BulkOutcome::Changed(count) => format!("{action_name}-{count}"),
        BulkOutcome::ProbeRequested => "probe-0".to_owned(),
    };
    Ok(Reply::Redirect(return_link(view, Some(&done))))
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
    let (action_name, button_class) = match selection.action {
        BulkAction::Delete => ("delete", "danger"),
        BulkAction::Retry => ("retry", ""),
        BulkAction::DeadLetter => ("dead_letter", "danger"),
    };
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
    let truncation_note = selection.is_truncated.then(|| {
        html!(
            "<p>More than {} events match. Only the newest are selected. Repeat the action for the rest.</p>",
            format_number(MAX_EVENTS_PER_ACTION as u64)
        )
    });
    let event = single_event(view, selection).await?;
    let summary = match &event {
        Some(event) => event_summary(event),
        None if selection.mode == Mode::Rows => html!("<p>This applies to the selected rows.</p>"),
        None => filter_summary(view),
    };
    let warning = match &event {
        Some(event) if selection.action == BulkAction::Delete => {
            blocked_events_warning(view, selection, event).await?
        }
        _ => None,
    };
    let count = count.to_string();
    let checksum = selection.checksum();
    let mut rows: Vec<String> = Vec::new();
    let mut fields: Vec<_> = selection_params(view).collect();
    fields.push(("act", action_name));
    if selection.mode == Mode::Rows {
        let events = selection.events.iter();
        rows.extend(events.map(|event| row_value(event.id, event.subscription.as_ref())));
        fields.extend(rows.iter().map(|row| (ROW, row.as_str())));
    } else {
        fields.extend([("number", count.as_str()), ("mark", checksum.as_str())]);
    }
    let body = html!(
        "<section class=\"message\"><h1>{}?</h1>{}{}{}{}<p>{}</p>{}<form method=\"post\">{}<button class=\"{}\">{}</button>\
         <a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        title,
        note.map(|note| html!("<p class=\"done\">{}</p>", note)),
        summary,
        truncation_note,
        warning,
        consequences,
        affected_subscriptions(view, selection),
        view.hidden_fields(&fields),
        button_class,
        title,
        return_link(view, None)
    );
    Ok(view.page(Tab::None, &title, body))
}

/// Renders which subscriptions the action affects. Returns `None` if the outbox has none.
fn affected_subscriptions(view: &View<'_>, selection: &EventSelection) -> Option<Html> {
    if !view.covers_subscriptions() {
        return view.scope_note();
    }
    let queues = by_queue(&selection.events);
    let items = queues
        .iter()
        .map(|queue| html!("<li>{}</li>", describe_queue(queue)));
    // Relays learn of a retry from its one audit entry, which then applies to the whole outbox.
    let probe_note = (selection.action == BulkAction::Retry && queues.len() > 1).then(|| {
        html!("<p class=\"soft\">Relays also probe the unavailable receivers of all subscriptions.</p>")
    });
    Some(html!(
        "<p>Affected subscriptions:</p><ul class=\"affected\">{}</ul>{}",
        items.collect::<Html>(),
        probe_note
    ))
}

/// Names a queue of an outbox with subscriptions, with its number of selected events.
fn describe_queue(queue: &QueueSelection) -> String {
    let name = (queue.subscription.as_ref()).map_or("not dispatched", |found| &*found.name);
    format!("{name} ({})", format_number(queue.ids.len() as u64))
}

/// Joins the first [`MAX_RECORDED_NAMES`] of `names`, and counts the others.
fn abbreviated(mut names: Vec<String>) -> String {
    let omitted = names.len().saturating_sub(MAX_RECORDED_NAMES);
    names.truncate(MAX_RECORDED_NAMES);
    match omitted {
        0 => names.join(", "),
        _ => format!("{} and {omitted} more", names.join(", ")),
    }
}

/// Describes the selected rows for the audit log.
fn describe_rows(selection: &EventSelection) -> String {
    let ids = selection.events.iter().map(|event| event.id.to_string());
    format!("Events: {}", abbreviated(ids.unique().collect()))
}

/// Renders the one selected event for the confirmation page.
fn event_summary(event: &outbox::Model) -> Html {
    let error = event.last_error.as_deref();
    html!(
        "<div><b>{}</b> <span class=\"soft\">{}</span><br>{}<br><span class=\"error\">{}</span></div>",
        event.topic,
        event.ordering_key,
        payload_summary(Some(event.payload.as_str())),
        error.map(error_preview)
    )
}

/// Renders the request's filters for the confirmation page, or a note that there are none.
fn filter_summary(view: &View<'_>) -> Html {
    let items: Html = selection_params(view)
        .filter_map(|(name, value)| {
            let label = param_label(name)?;
            Some(html!(
                "<dt>{}</dt><dd><code>{}</code></dd>",
                label,
                quote_if_needed(value)
            ))
        })
        .collect();
    if items.is_empty() {
        html!("<p>No filter is set, so this applies to all topics.</p>")
    } else {
        html!("<dl>{}</dl>", items)
    }
}

/// Renders a warning that the dead letter to be deleted blocks other events, with a button to retry
/// it instead. Returns `None` if it blocks none. `selection` must consist of `dead_letter`.
async fn blocked_events_warning(
    view: &View<'_>,
    selection: &EventSelection,
    dead_letter: &outbox::Model,
) -> Result<Option<Html>, Error> {
    let subscription = selection.events[0].subscription.as_ref();
    let blocked = blocked_events(&view.admin.for_queue(subscription), dead_letter).await?;
    if blocked.events.is_empty() {
        return Ok(None);
    }
    let id = dead_letter.id.to_string();
    let queue = subscription.or(view.subscription());
    let retry = [("act", "retry"), ("state", "dead"), ("event", id.as_str())];
    Ok(Some(html!(
        "<p><b>{}{} by this dead letter.</b> If you delete it, consumers receive the later events \
         without it. If the cause is fixed, retry it instead.</p><div class=\"acts\">\
         <form method=\"post\">{}<button>Retry instead</button></form></div>",
        blocked.next.map(|_| "More than "),
        pluralize(
            blocked.events.len() as u64,
            "event is blocked",
            "events are blocked"
        ),
        view.hidden_fields_for(queue, &retry)
    )))
}

/// Returns the request's parameters that select events: the filters, `event` and `select`.
fn selection_params<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let with_value = |name: &'a str| view.params.get(name).map(|value| (name, value));
    filter_params(view)
        .chain(with_value("event"))
        .chain(with_value(SELECT))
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
        "body" => "Payload or headers",
        _ => return None,
    })
}

/// Describes an event for the audit log. The topic and ordering key are included because the log
/// entry remains after the event is deleted, when the id can no longer be looked up.
fn describe_event(event: &outbox::Model) -> String {
    let key = event
        .ordering_key
        .as_deref()
        .map(|key| format!(", ordering key {key}"))
        .unwrap_or_default();
    format!(
        "{SINGLE_EVENT_PREFIX}{} (topic {}{key})",
        event.id, event.topic
    )
}

/// Describes the request's filters for the audit log.
fn describe_filters(view: &View<'_>) -> String {
    let filters: Vec<String> = selection_params(view)
        .filter_map(|(name, value)| {
            // Do not record the text of a payload search. The text matched the selected events, so
            // it reveals part of their payloads or headers. That data must not be stored outside
            // the events.
            let value = if name == "body" {
                "(not recorded)"
            } else {
                value
            };
            Some(format!(
                "{}: {}",
                param_label(name)?,
                quote_if_needed(value)
            ))
        })
        .collect();
    if filters.is_empty() {
        "All topics".to_owned()
    } else {
        filters.join(", ")
    }
}

/// Returns the link that leaves the confirmation page.
///
/// If the request names one event, the link leads to that event's page. After a deletion or a bulk
/// action, the link leads to the list of events with the same filters.
///
/// `done` is the result to report on the target page, as `<action>-<count>`, or `None` for the
/// Cancel button.
fn return_link(view: &View<'_>, done: Option<&str>) -> String {
    let was_deleted = done.is_some() && view.params.get("act") == Some("delete");
    let done_param = ("done", done.unwrap_or_default());
    match view.params.get("event") {
        Some(id) if !was_deleted => view.link([("event", id), done_param]),
        _ => view.events_link([done_param].into_iter().chain(filter_params(view))),
    }
}
