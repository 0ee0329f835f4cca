//! The searchable list of events, newest first.

use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::delivery_status::dispatch_note;
use super::filters::{
    EXACT_TOPIC, STATE_CHOICES, filter_params, filter_params_except, parse_filter,
};
use crate::admin::search::SearchPage;
use crate::dashboard::format::{compact_time, error_preview, preview};
use crate::dashboard::html::{Html, html};
use crate::dashboard::json::JsonObject;
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::{nav_link, text_input};
use crate::error::Error;
use crate::outbox::Status;
use crate::store::conventions::last_error::has_been_postponed;
use crate::store::search::{SearchFilter, SearchHit, State};

/// The number of events on a page.
const PAGE_SIZE: usize = 50;

const MAX_HEADERS_PER_ROW: usize = 3;

/// Renders a page of the events that match the request's filters. If the search text is the id of
/// an event, redirects to that event instead.
///
/// The `below` parameter is the pagination cursor: only events with a lower sequence are listed.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let admin = &view.admin;
    let filter = parse_filter(view)?;
    let text = view.params.get("q").unwrap_or_default();
    if let Ok(id) = text.parse::<Uuid>()
        && admin.show(id).await?.is_some()
    {
        return Ok(Reply::Redirect(view.link([("event", text)])));
    }
    let below = view.params.get_parsed::<i64>("below");
    let is_first_page = below.is_none();
    let results = admin
        .search(&filter, below.unwrap_or(i64::MAX), PAGE_SIZE)
        .await?;
    let now = Utc::now();
    let list = if !results.events.is_empty() {
        let rows = results.events.iter().map(|hit| event_row(view, hit, now));
        html!("<div class=\"events\">{}</div>", rows.collect::<Html>())
    } else if results.timed_out {
        html!("<p class=\"none\">No matches in the events searched so far.</p>")
    } else {
        html!(
            "<p class=\"none\">No matching events.{}</p>",
            payload_search_link(view, &filter)
        )
    };
    let body = html!(
        "<h1 class=\"hidden\">Events</h1>{}{}{}<div id=\"events\"{}>{}</div>{}",
        search_form(view),
        dispatch_note(view),
        bulk_action_buttons(view, &filter).filter(|_| !results.events.is_empty()),
        // `data-live` makes the page refresh itself. Set it only on the first page, because the
        // rows of a later page would shift while the user reads them.
        is_first_page.then(|| html!(" data-live")),
        list,
        pagination(view, &results, is_first_page)
    );
    Ok(view.page(Tab::Events, "Events", body))
}

/// Renders a link that searches payloads and headers for the text in the Search field. Returns
/// `None` if that field is empty or the payload filter is already set.
///
/// Users often type something like an order number into the Search field, which does not search
/// payloads.
fn payload_search_link(view: &View<'_>, filter: &SearchFilter) -> Option<Html> {
    if filter.body.is_some() {
        return None;
    }
    let text = view.params.get("q")?;
    let link = view.events_link(filter_params_except(view, "q").chain([("body", text)]));
    Some(html!(
        " <a href=\"{}\">Search payloads and headers instead</a>",
        link
    ))
}

/// Renders the links that filter by state. Returns `None` for an audit log, which has no states.
fn state_links(view: &View<'_>) -> Option<Html> {
    if view.admin.is_audit_log() {
        return None;
    }
    let current = view.params.get("state").unwrap_or_default();
    let links = STATE_CHOICES.iter().map(|choice| {
        let params = filter_params_except(view, "state").chain([("state", choice.value)]);
        let aria_current = (choice.value == current).then_some("true");
        let label = match choice.value {
            "delivered" if view.dispatches() => "Dispatched",
            _ => choice.label,
        };
        nav_link(label, &view.events_link(params), aria_current)
    });
    Some(html!(
        "<nav class=\"states\" aria-label=\"Filter by status\">{}</nav>",
        links.collect::<Html>()
    ))
}

/// Renders the search form, filled in with the request's filters, and the state links below it.
fn search_form(view: &View<'_>) -> Html {
    // The `key` and `exact_topic` filters have no text input. If set, each is shown as a chip: a
    // label with a link that removes the filter.
    let chip = |name: &str, label: &str| {
        let value = view.params.get(name)?;
        Some(html!(
            "<span class=\"chip\">{} <b>{}</b> \
             <a href=\"{}\" aria-label=\"Remove the {} filter\">\u{d7}</a></span>",
            label,
            quote_if_needed(value),
            view.events_link(filter_params_except(view, name)),
            label
        ))
    };
    let input = |label: &str, name: &str, attributes: Html| {
        let input = text_input(name, view.params.get(name), attributes);
        html!("<label>{} {}</label>", label, input)
    };
    let search_attributes =
        html!("type=\"search\" placeholder=\"id, topic, key or error\" size=\"24\"");
    let topic_attributes = html!("placeholder=\"mail.*\" size=\"14\" autocapitalize=\"none\"");
    let body_attributes = html!("placeholder=\"any text\" size=\"14\"");
    let current = |name: &str| view.params.get(name).unwrap_or_default();
    let hidden = [
        ("show", "events"),
        ("state", current("state")),
        ("key", current("key")),
        (EXACT_TOPIC, current(EXACT_TOPIC)),
    ];
    html!(
        "<form class=\"search\" method=\"get\" role=\"search\">{}{}{}{}<button>Search</button>{}</form>{}",
        view.hidden_fields(&hidden),
        input("Search", "q", search_attributes),
        chip(EXACT_TOPIC, "topic").unwrap_or_else(|| input("Topic", "topic", topic_attributes)),
        input("Payload or headers", "body", body_attributes),
        chip("key", "ordering key"),
        state_links(view)
    )
}

/// Renders the buttons that act on all matching events. The buttons appear only if the
/// filter selects retrying events or dead letters. Returns `None` for any other filter, and for a
/// read-only user.
fn bulk_action_buttons(view: &View<'_>, filter: &SearchFilter) -> Option<Html> {
    let button = |label: &str, action| {
        let pairs: Vec<_> = filter_params(view).chain([("act", action)]).collect();
        view.action_button(label, &pairs)
    };
    let (retry_label, second_button) = match filter.state? {
        State::Retrying => (
            "Retry all now\u{2026}",
            button("Dead-letter all\u{2026}", "dead_letter"),
        ),
        State::Dead => ("Retry all\u{2026}", button("Delete all\u{2026}", "delete")),
        _ => return None,
    };
    let retry_button = button(retry_label, "retry")?;
    Some(html!(
        "<div class=\"acts\">{}{}</div>",
        retry_button,
        second_button
    ))
}

/// Renders the links to the newest events and to the next page. If the search ran out of time
/// before it filled the page, the link to the next page is labelled "Continue search".
fn pagination(view: &View<'_>, results: &SearchPage, is_first_page: bool) -> Html {
    let newest = view.events_link(filter_params(view));
    let first = (!is_first_page).then(|| html!("<a href=\"{}\" rel=\"first\">Newest</a>", newest));
    let next = results.next.map(|below| {
        let below = below.to_string();
        let link = view.events_link(filter_params(view).chain([("below", below.as_str())]));
        if results.timed_out {
            html!(
                "<span class=\"soft\">Older events have not been searched yet.</span>\
                 <a class=\"button\" href=\"{}\" rel=\"next\">Continue search</a>",
                link
            )
        } else {
            html!(
                "<a class=\"button\" href=\"{}\" rel=\"next\">Older</a>",
                link
            )
        }
    });
    html!(
        "<nav class=\"pages\" aria-label=\"Pagination\">{}{}</nav>",
        first,
        next
    )
}

/// Renders an event's status as a coloured label.
pub(super) fn status_chip(view: &View<'_>, status: Status, is_retrying: bool) -> Html {
    let (class, label) = match status {
        _ if view.admin.is_audit_log() => ("", "recorded"),
        Status::Published => ("good", "delivered"),
        Status::DeadLettered => ("bad", "dead letter"),
        Status::Pending if is_retrying => ("warn", "retrying"),
        Status::Pending => ("", "pending"),
    };
    html!("<span class=\"chip {}\">{}</span>", class, label)
}

/// Renders the label of a dispatched event. It is not green, because the event may still fail in a
/// subscription.
pub(super) fn dispatched_chip() -> Html {
    html!("<span class=\"chip\">dispatched</span>")
}

/// Renders an event as a row of a list: its topic, payload summary, last error, headers, ordering
/// key, time and status. The last error is omitted for a delivered event.
pub(super) fn event_row(view: &View<'_>, hit: &SearchHit, now: DateTimeUtc) -> Html {
    let event = &hit.event;
    let id = event.id.to_string();
    let is_retrying = has_been_postponed(event.attempts, event.last_error.as_deref());
    let error = event
        .last_error
        .as_deref()
        .filter(|_| event.status != Status::Published)
        .map(|error| html!("<span class=\"error\">{}</span>", error_preview(error)));
    let chip = if hit.is_dispatched {
        dispatched_chip()
    } else {
        status_chip(view, event.status, is_retrying)
    };
    html!(
        "<article><a href=\"{}\" class=\"topic\">{}</a><span class=\"what\">{}{}</span><span class=\"by\">{}</span>\
         <span class=\"key\">{}</span><span class=\"when\">{}</span>{}</article>",
        view.link([("event", id.as_str())]),
        event.topic,
        payload_summary(event.payload.as_ref().map(|payload| payload.as_str())),
        error,
        hit.headers
            .as_ref()
            .map(|headers| header_summary(headers.as_str())),
        event.ordering_key,
        compact_time(event.created_at, now),
        chip
    )
}

/// Renders the values of the first few application headers, which typically say who wrote the event
/// and why. Skips the headers of tracing, CloudEvents and this library.
fn header_summary(headers: &str) -> Html {
    const INTERNAL_PREFIXES: [&str; 4] = ["trace", "hare-", "ce-", "baggage"];
    JsonObject::parse(headers)
        .display_entries()
        .filter(|(name, _)| {
            !INTERNAL_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix))
        })
        .take(MAX_HEADERS_PER_ROW)
        .map(|(name, value)| html!("<span title=\"{}\">{}</span>", name, preview(&value)))
        .collect()
}
