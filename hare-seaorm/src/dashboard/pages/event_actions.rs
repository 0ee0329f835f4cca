//! Retrying, dead-lettering and deleting failed events: the confirmation page and the actions.
//!
//! An action applies to the event in the `event` parameter, if there is one. Without that
//! parameter, the action applies to all events that match the request's filters.
//!
//! The matching events can change while the confirmation page is open. The page's form therefore
//! records their count and a checksum. The POST checks the count before a retry, and the checksum
//! before the other actions.

use axum::http::StatusCode;
use uuid::Uuid;

use super::filters::{EXACT_TOPIC, filter_params, parse_filter};
use crate::admin::search::{BulkAction, MAX_EVENTS_PER_ACTION, SearchPage};
use crate::dashboard::format::{error_preview, format_number, pluralize};
use crate::dashboard::html::{Html, html};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::{ConfigError, Error};
use crate::outbox;
use crate::store::search::{SearchFilter, State};

/// The maximum number of blocked events that are counted for the warning before a deletion.
const MAX_BLOCKED_EVENTS: usize = 100;

/// The text before the event id when the audit log describes an action on a single event. The audit
/// log page looks for this prefix to link to the event.
pub(super) const SINGLE_EVENT_PREFIX: &str = "the event ";

/// The failed events that a request selects, and the action to apply to them.
struct EventSelection {
    action: BulkAction,
    /// Either [`State::Dead`] or [`State::Retrying`].
    state: State,
    /// At most [`MAX_EVENTS_PER_ACTION`] ids, newest first.
    ids: Vec<Uuid>,
    /// True if more events match than `ids` can hold.
    is_truncated: bool,
    /// The event, if exactly one is selected and it exists.
    single_event: Option<outbox::Model>,
    /// The events that `single_event` blocks. Only loaded if the action is a deletion.
    blocked: SearchPage,
}

impl EventSelection {
    /// Finds the events that the request selects. Fails with a configuration error if the action
    /// does not apply to events in the requested state.
    async fn load(view: &View<'_>) -> Result<Self, Error> {
        let action = match view.params.get("act") {
            Some("delete") => BulkAction::Delete,
            Some("dead_letter") => BulkAction::DeadLetter,
            _ => BulkAction::Retry,
        };
        let filter = parse_filter(view)?;
        let state = match filter.state {
            Some(State::Dead) if action != BulkAction::DeadLetter => State::Dead,
            Some(State::Retrying) if action != BulkAction::Delete => State::Retrying,
            _ => {
                let problem = "only failed events can be retried, only retrying events can be \
                               dead-lettered, and only dead letters can be deleted";
                return Err(ConfigError::new(problem).into());
            }
        };
        let mut ids = match view.params.get("event") {
            // An invalid id selects nothing.
            Some(id) => id.parse().into_iter().collect(),
            None => view.admin.failed_event_ids(&filter).await?,
        };
        let is_truncated = ids.len() > MAX_EVENTS_PER_ACTION;
        ids.truncate(MAX_EVENTS_PER_ACTION);
        let single_event = match ids[..] {
            [id] => view.admin.show(id).await?.map(|shown| shown.event),
            _ => None,
        };
        let blocked = match &single_event {
            Some(dead_letter) if action == BulkAction::Delete => {
                blocked_events(view, dead_letter).await?
            }
            _ => SearchPage::default(),
        };
        Ok(Self {
            action,
            state,
            ids,
            is_truncated,
            single_event,
            blocked,
        })
    }

    /// Returns a checksum that identifies the set of events: the wrapping sum of their ids.
    fn checksum(&self) -> String {
        self.ids
            .iter()
            .map(Uuid::as_u128)
            .fold(0, u128::wrapping_add)
            .to_string()
    }

    /// Returns true if the submitted confirmation form still applies to this selection. The
    /// matching events may have changed since the confirmation page was rendered.
    ///
    /// A form that names one event is always valid. A bulk retry may select at most as many events
    /// as the operator confirmed (the `number` field). Any other bulk action must select exactly
    /// the same events (the checksum in the `mark` field).
    fn is_confirmed(&self, view: &View<'_>) -> bool {
        if view.params.get("event").is_some() {
            return true;
        }
        match self.action {
            BulkAction::Retry => view
                .params
                .get_parsed::<usize>("number")
                .is_some_and(|confirmed| self.ids.len() <= confirmed),
            BulkAction::Delete | BulkAction::DeadLetter => {
                view.params.get("mark") == Some(self.checksum().as_str())
            }
        }
    }
}

/// Returns up to [`MAX_BLOCKED_EVENTS`] pending events with the ordering key of `dead_letter`. The
/// page is empty if the dead letter has no ordering key, or does not block its key.
async fn blocked_events(view: &View<'_>, dead_letter: &outbox::Model) -> Result<SearchPage, Error> {
    if dead_letter.ordering_key.is_none() || dead_letter.releases_key {
        return Ok(SearchPage::default());
    }
    let filter = SearchFilter {
        state: Some(State::Pending),
        ordering_key: dead_letter.ordering_key.clone(),
        ..SearchFilter::default()
    };
    view.admin
        .search(&filter, i64::MAX, MAX_BLOCKED_EVENTS)
        .await
}

/// Returns the page that asks the operator to confirm the requested action.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    let selection = EventSelection::load(view).await?;
    Ok(confirmation_page(view, &selection, None))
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
        return Ok(confirmation_page(view, &selection, Some(note)));
    }
    let description = match &selection.single_event {
        Some(event) => describe_event(event),
        None => describe_filters(view),
    };
    let count = view
        .admin
        .apply_bulk_action(
            selection.action,
            selection.state,
            selection.ids,
            description,
        )
        .await?;
    let done = format!("{action_name}-{count}");
    Ok(Reply::Redirect(return_link(view, Some(&done))))
}

/// Renders the confirmation page for `selection`, with `note` below the heading. Returns a
/// `404 Not Found` page if the selection is empty.
fn confirmation_page(view: &View<'_>, selection: &EventSelection, note: Option<&str>) -> Reply {
    if selection.ids.is_empty() {
        return view.error_page(
            StatusCode::NOT_FOUND,
            "No matching events",
            "No failed events match. They may have been retried, delivered or deleted in the meantime.",
        );
    }
    let count = selection.ids.len() as u64;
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
    let summary = match &selection.single_event {
        Some(event) => event_summary(event),
        None => filter_summary(view),
    };
    let count = count.to_string();
    let checksum = selection.checksum();
    let confirmed = [
        ("act", action_name),
        ("number", &count),
        ("mark", &checksum),
    ];
    let fields: Vec<_> = selection_params(view).chain(confirmed).collect();
    let body = html!(
        "<section class=\"message\"><h1>{}?</h1>{}{}{}{}<p>{}</p>{}<form method=\"post\">{}<button class=\"{}\">{}</button>\
         <a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        title,
        note.map(|note| html!("<p class=\"done\">{}</p>", note)),
        summary,
        truncation_note,
        blocked_events_warning(view, selection),
        consequences,
        view.scope_note(),
        view.hidden_fields(&fields),
        button_class,
        title,
        return_link(view, None)
    );
    view.page(Tab::None, &title, body)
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
/// it instead. Returns `None` if `selection` has no blocked events.
fn blocked_events_warning(view: &View<'_>, selection: &EventSelection) -> Option<Html> {
    let blocked = &selection.blocked;
    if blocked.events.is_empty() {
        return None;
    }
    let dead_letter_id = selection.ids.first()?.to_string();
    Some(html!(
        "<p><b>{}{} by this dead letter.</b> If you delete it, consumers receive the later events \
         without it. If the cause is fixed, retry it instead.</p><div class=\"acts\">{}</div>",
        blocked.next.map(|_| "More than "),
        pluralize(
            blocked.events.len() as u64,
            "event is blocked",
            "events are blocked"
        ),
        view.retry_button("Retry instead", "dead", &dead_letter_id)
    ))
}

/// Returns the request's parameters that select events: the filters and `event`.
fn selection_params<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    filter_params(view).chain(view.params.get("event").map(|id| ("event", id)))
}

/// Returns the display name of a parameter from [`selection_params`], or `None` for `state`, which
/// is not listed.
fn param_label(name: &str) -> Option<&str> {
    Some(match name {
        "q" => "Search",
        "key" => "Ordering key",
        "topic" => "Topic",
        EXACT_TOPIC => "Exact topic",
        "event" => "Event",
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
