//! The searchable list of events, newest first.

use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::event_selection::{ROW, SELECT, SELECT_ALL, SELECT_ROWS, row_value};
use super::filters::{
    EXACT_TOPIC, STATE_CHOICES, TRANSACTION, filter_params, filter_params_except, parse_filter,
};
use crate::admin::search::SearchPage;
use crate::dashboard::format::{compact_time, error_preview, format_number, preview};
use crate::dashboard::html::{Html, html};
use crate::dashboard::json::JsonObject;
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::{nav_link, text_input};
use crate::error::Error;
use crate::outbox::Status;
use crate::store::inspect::search::{Cursor, SearchFilter, SearchHit, State};
use crate::store::sql::conventions::last_error::has_been_postponed;

/// The number of events on a page.
const PAGE_SIZE: usize = 50;

const MAX_HEADERS_PER_ROW: usize = 3;

/// The second part of the pagination cursor.
const BELOW_SUBSCRIPTION: &str = "below_subscription";

/// Renders a page of the events that match the request's filters. If the search text is the id of
/// an event, redirects to that event instead.
///
/// The `below` parameter is the pagination cursor: only events with a lower sequence are listed.
/// With [`BELOW_SUBSCRIPTION`], the page starts with the remaining rows of that sequence.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let admin = &view.admin;
    let mut filter = parse_filter(view)?;
    let text = view.params.get("q").unwrap_or_default();
    if let Ok(id) = text.parse::<Uuid>()
        && admin.show_in_queue(id).await?.is_some()
    {
        return Ok(Reply::Redirect(view.link([("event", text)])));
    }
    filter.after = view.params.get_parsed("below").map(|sequence| Cursor {
        sequence,
        subscription_id: view.params.get_parsed(BELOW_SUBSCRIPTION).unwrap_or(0),
    });
    let is_first_page = filter.after.is_none();
    let results = admin.search(&filter, PAGE_SIZE).await?;
    let list = if !results.events.is_empty() {
        event_list(view, &filter, &results.events)
    } else if results.timed_out {
        html!("<p class=\"none\">No matches in the events searched so far.</p>")
    } else {
        html!(
            "<p class=\"none\">No matching events.{}</p>",
            payload_search_link(view, &filter)
        )
    };
    let params: Vec<_> = filter_params(view).chain([("show", "events")]).collect();
    let body = html!(
        "<h1 class=\"hidden\">Events</h1>{}{}{}{}<div id=\"events\"{}>{}</div>{}",
        view.subscription_filter(&params),
        search_form(view),
        newer_events_note(view, &filter),
        bulk_action_buttons(view, &filter).filter(|_| !results.events.is_empty()),
        // `data-live` makes the page refresh itself. Set it only on the first page, because the
        // rows of a later page would shift while the user reads them.
        is_first_page.then(|| html!(" data-live")),
        list,
        pagination(view, &results, is_first_page)
    );
    Ok(view.page(Tab::Events, "Events", body))
}

/// Renders the rows of `hits`. If the user can act on them, they are a form with checkboxes.
fn event_list(view: &View<'_>, filter: &SearchFilter, hits: &[SearchHit]) -> Html {
    let actions = state_actions(view, filter);
    let now = Utc::now();
    let rows = hits.iter().map(|hit| {
        let checkbox = actions.map(|_| {
            html!(
                "<label class=\"pick\"><input type=\"checkbox\" name=\"{}\" value=\"{}\" aria-label=\"Select {}\"></label>",
                ROW,
                row_value(hit.event.id, hit.subscription.as_ref()),
                hit.event.topic
            )
        });
        event_row(view, hit, now, checkbox)
    });
    let rows = html!("<div class=\"events\">{}</div>", rows.collect::<Html>());
    let Some(actions) = actions else {
        return rows;
    };
    let buttons = actions.iter().map(|action| {
        html!(
            "<button name=\"act\" value=\"{}\">{} selected\u{2026}</button>",
            action.value,
            action.verb
        )
    });
    let fields: Vec<_> = filter_params(view).chain([(SELECT, SELECT_ROWS)]).collect();
    html!(
        "<form class=\"selection\" method=\"get\">{}<div class=\"picked\">\
         <label><input type=\"checkbox\" data-select-all> Select all</label>{}</div>{}</form>",
        view.hidden_fields(&fields),
        buttons.collect::<Html>(),
        rows
    )
}

/// Renders a note if a search for a transaction has not started at the newest event.
fn newer_events_note(view: &View<'_>, filter: &SearchFilter) -> Option<Html> {
    (filter.transaction_id.is_some() && filter.after.is_some()).then(|| {
        html!(
            "<p class=\"soft note\">Much newer events are not covered by this page. \
             <a href=\"{}\">Search from the newest event</a></p>",
            view.events_link(filter_params(view))
        )
    })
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
        nav_link(choice.label, &view.events_link(params), aria_current)
    });
    Some(html!(
        "<nav class=\"states\" aria-label=\"Filter by status\">{}</nav>",
        links.collect::<Html>()
    ))
}

/// Renders the search form, filled in with the request's filters, and the state links below it.
fn search_form(view: &View<'_>) -> Html {
    // The `transaction` and `exact_topic` filters have no text input. If set, each is shown as a
    // chip: a label with a link that removes the filter.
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
    let search_attributes = html!("type=\"search\" placeholder=\"id, topic or error\" size=\"18\"");
    let key_attributes = html!("placeholder=\"shop.Order:5\" size=\"16\" autocapitalize=\"none\"");
    let topic_attributes = html!("placeholder=\"mail.*\" size=\"11\" autocapitalize=\"none\"");
    let body_attributes = html!("placeholder=\"any text\" size=\"11\"");
    let current = |name: &str| view.params.get(name).unwrap_or_default();
    let hidden = [
        ("show", "events"),
        ("state", current("state")),
        (TRANSACTION, current(TRANSACTION)),
        (EXACT_TOPIC, current(EXACT_TOPIC)),
    ];
    html!(
        "<form class=\"search\" method=\"get\" role=\"search\">{}{}{}{}{}<button>Search</button>{}</form>{}",
        view.hidden_fields(&hidden),
        input("Search", "q", search_attributes),
        chip(EXACT_TOPIC, "topic").unwrap_or_else(|| input("Topic", "topic", topic_attributes)),
        input("Exact key", "key", key_attributes),
        input("Payload or headers", "body", body_attributes),
        chip(TRANSACTION, "transaction"),
        state_links(view)
    )
}

/// An action that the list offers for the events of one state.
#[derive(Clone, Copy)]
struct StateAction {
    /// The value of the `act` parameter.
    value: &'static str,
    verb: &'static str,
    /// The label of the button for all matching events.
    all_label: &'static str,
}

/// Returns the actions for a list of retrying events or dead letters. Returns `None` for any other
/// list, and for a read-only user.
fn state_actions(view: &View<'_>, filter: &SearchFilter) -> Option<[StateAction; 2]> {
    let action = |value, verb, all_label| StateAction {
        value,
        verb,
        all_label,
    };
    match filter.state.filter(|_| view.operator.is_some())? {
        State::Retrying => Some([
            action("retry", "Retry", "Retry all now\u{2026}"),
            action("dead_letter", "Dead-letter", "Dead-letter all\u{2026}"),
        ]),
        State::Dead => Some([
            action("retry", "Retry", "Retry all\u{2026}"),
            action("delete", "Delete", "Delete all\u{2026}"),
        ]),
        State::Pending | State::Delivered => None,
    }
}

/// Renders the buttons that apply the [`state_actions`] to all matching events.
fn bulk_action_buttons(view: &View<'_>, filter: &SearchFilter) -> Option<Html> {
    let select = view.covers_subscriptions().then_some((SELECT, SELECT_ALL));
    let buttons = state_actions(view, filter)?
        .into_iter()
        .filter_map(|action| {
            let pairs = filter_params(view).chain([("act", action.value)]);
            view.action_button(action.all_label, &Vec::from_iter(pairs.chain(select)))
        });
    Some(html!(
        "<div class=\"acts\">{}</div>",
        buttons.collect::<Html>()
    ))
}

/// Renders the links to the newest events and to the next page. If the search ran out of time
/// before it filled the page, the link to the next page is labelled "Continue search".
fn pagination(view: &View<'_>, results: &SearchPage, is_first_page: bool) -> Html {
    let newest = view.events_link(filter_params(view));
    let first = (!is_first_page).then(|| html!("<a href=\"{}\" rel=\"first\">Newest</a>", newest));
    let next = results.next.map(|cursor| {
        let below = cursor.sequence.to_string();
        let subscription = match cursor.subscription_id {
            0 => String::new(),
            id => id.to_string(),
        };
        let position = [
            ("below", below.as_str()),
            (BELOW_SUBSCRIPTION, subscription.as_str()),
        ];
        let link = view.events_link(filter_params(view).chain(position));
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
/// key, time, subscription and status. The last error is omitted for a delivered event.
pub(super) fn event_row(
    view: &View<'_>,
    hit: &SearchHit,
    now: DateTimeUtc,
    checkbox: Option<Html>,
) -> Html {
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
    let key = event.ordering_key.as_deref().map(|key| {
        html!(
            "<a href=\"{}\">{}</a>",
            view.events_link([("key", key)]),
            key
        )
    });
    let subscription = hit.subscription.as_ref().map(|found| &*found.name);
    html!(
        "<article><a href=\"{}\" class=\"topic\">{}</a><span class=\"what\">{}{}</span><span class=\"by\">{}</span>\
         <span class=\"key\">{}</span><span class=\"when\">{}</span>{}{}{}</article>",
        view.queue_link(subscription, [("event", id.as_str())]),
        event.topic,
        payload_summary(event.payload.as_ref().map(|payload| payload.as_str())),
        error,
        hit.headers
            .as_ref()
            .map(|headers| header_summary(headers.as_str())),
        key,
        compact_time(event.created_at, now),
        subscription_cell(view, hit),
        checkbox,
        chip
    )
}

/// Renders the subscriptions that a row's status applies to, with a link that filters the list by
/// the first one. Returns `None` unless the page covers all subscriptions.
fn subscription_cell(view: &View<'_>, hit: &SearchHit) -> Option<Html> {
    if !view.covers_subscriptions() {
        return None;
    }
    let link = |name: &str, count: u64| {
        let params: Vec<_> = filter_params(view).chain([("show", "events")]).collect();
        html!(
            "<a href=\"{}\">{}</a>{}",
            view.subscription_link(name, params),
            name,
            (count > 1).then(|| format!(" and {} more", format_number(count - 1)))
        )
    };
    let content = match (&hit.subscription, &hit.summarised) {
        (Some(subscription), _) => link(&subscription.name, 1),
        (None, Some(group)) => link(&group.name, group.count),
        (None, None) if hit.event.status == Status::Published => html!("no subscription"),
        (None, None) => html!("not dispatched"),
    };
    Some(html!("<span class=\"in\">{}</span>", content))
}

/// Renders the first few application headers, which typically say who wrote the event and why.
/// Skips the headers of tracing, CloudEvents and this library.
fn header_summary(headers: &str) -> Html {
    let is_internal = |name: &str| {
        matches!(name, "traceparent" | "tracestate" | "baggage")
            || name.starts_with("hare-")
            || name.starts_with("ce-")
    };
    JsonObject::parse(headers)
        .display_entries()
        .filter(|(name, _)| !is_internal(name))
        .take(MAX_HEADERS_PER_ROW)
        .map(|(name, value)| html!("<span><i>{}</i> {}</span>", preview(name), preview(&value)))
        .collect()
}
