//! The searchable list of events, newest first.

use chrono::Utc;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::delivery_status::{dispatched_chip, status_chip};
use super::event_selection::{ROW, SELECT, SELECT_ROWS, row_value};
use super::filters::{
    EXACT_TOPIC, HEADER, STATE_CHOICES, TRANSACTION, filter_params, filter_params_except,
    parse_filter,
};
use crate::admin::search::SearchPage;
use crate::dashboard::format::{compact_time, error_preview, format_number, preview};
use crate::dashboard::json::display_value;
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{BACK, Reply, Tab, View};
use crate::dashboard::widgets::{TextInput, nav_link};
use crate::error::Error;
use crate::json::OrderedObject;
use crate::outbox::Status;
use crate::store::inspect::search::{Cursor, SearchFilter, SearchHit, State};
use crate::store::inspect::statistics::{MAX_SCANNED_EVENTS, UndeliveredCounts};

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
    let mut filter = match parse_filter(view) {
        Ok(filter) => filter,
        Err(error) => {
            let invalid = view.with_invalid(&error);
            return Ok(invalid.page(Tab::Events, "Events", filter_forms(view, &|_| None)));
        }
    };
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
    let mut results = admin.search(&filter, PAGE_SIZE).await?;
    if !matches!(filter.state, Some(State::Dead | State::Delivered)) {
        let obstacles = admin.obstacles().await?;
        (admin.explain_hits(&obstacles, &filter, &mut results.events)).await?;
    }
    // The counts are by topic, so they do not apply to other filters.
    let is_counted = |(name, _)| matches!(name, "state" | "topic" | EXACT_TOPIC);
    let counts = match !admin.is_audit_log() && filter_params(view).all(is_counted) {
        true => Some(
            view.outbox
                .counts(admin, view.covers_subscriptions())
                .await?,
        ),
        false => None,
    };
    let body = html! {
        (filter_forms(view, &|state| count_label(counts.as_ref()?, &filter, state)))
        @if filter.transaction_id.is_some() && !is_first_page {
            p.soft.note {
                "Much newer events are not covered by this page. "
                a href=(view.events_link(filter_params(view))) { "Search from the newest event" }
            }
        }
        @if !results.events.is_empty() { (bulk_action_buttons(view, &filter)) }
        // `data-live` makes the page refresh itself. The rows of a later page would shift while the
        // user reads them, and the address of a rejected request would fail again.
        div id="events" data-live[is_first_page && view.problem.is_none()] {
            @if !results.events.is_empty() {
                (event_list(view, &filter, &results.events))
            } @else if results.timed_out {
                p.none { "No matches in the events searched so far." }
            } @else {
                p.none { "No matching events." (payload_search_link(view, &filter)) }
            }
        }
        (pagination(view, &results, is_first_page))
    };
    Ok(view.page(Tab::Events, "Events", body))
}

/// Renders the rows of `hits`. If the user can act on them, they are a form with checkboxes.
fn event_list(view: &View<'_>, filter: &SearchFilter, hits: &[SearchHit]) -> Html {
    let actions = state_actions(view, filter);
    let now = Utc::now();
    let rows = html! {
        div.events { @for hit in hits { (event_row(view, hit, now, actions.is_some())) } }
    };
    let Some(actions) = actions else {
        return rows;
    };
    let back = view.back();
    let fields = Vec::from_iter(filter_params(view).chain([(SELECT, SELECT_ROWS), (BACK, &back)]));
    html! {
        // After Back, a browser would restore the ticks by position, and so to other events.
        form.selection method="get" autocomplete="off" {
            (view.hidden_fields(&fields))
            div.picked {
                label { input type="checkbox" data-select-all; " Select all" }
                @for (value, verb, _) in actions {
                    button name="act" value=(value) { (verb) " selected\u{2026}" }
                }
            }
            (rows)
        }
    }
}

/// Returns the number of events in `state` that have the topics of `filter`, for the state's tab.
fn count_label(
    counts: &[UndeliveredCounts],
    filter: &SearchFilter,
    state: State,
) -> Option<String> {
    let of: fn(&UndeliveredCounts) -> (u64, u64) = match state {
        State::Pending => |topic| (topic.pending, topic.pending),
        State::Retrying => |topic| (topic.retrying, topic.pending),
        State::Dead => |topic| (topic.dead, topic.dead),
        State::Delivered => return None,
    };
    let selected = counts.iter().filter(|it| filter.topics.includes(&it.topic));
    let sampled: u64 = counts.iter().map(|topic| of(topic).1).sum();
    let more = if sampled > MAX_SCANNED_EVENTS as u64 {
        "+"
    } else {
        ""
    };
    Some(format!(
        " ({}{more})",
        format_number(selected.map(|topic| of(topic).0).sum())
    ))
}

/// Renders a link that searches payloads and headers for the text in the Search field. Renders
/// nothing if that field is empty or the payload filter is already set.
///
/// Users often type something like an order number into the Search field, which does not search
/// payloads. Text such as `user=barbara` also gets a link that searches for that header.
fn payload_search_link(view: &View<'_>, filter: &SearchFilter) -> Html {
    html! {
        @if let (Some(text), None) = (view.params.get("q"), &filter.body) {
            @let params = filter_params_except(view, "q").chain([("body", text)]);
            " " a href=(view.events_link(params)) { "Search payloads and headers instead" }
        }
        @for field in ["q", "body"].into_iter().filter(|_| filter.header.is_none()) {
            @if let Some(text) = view.params.get(field).filter(|text| text.contains('=')) {
                @let params = filter_params_except(view, field).chain([(HEADER, text)]);
                br; a href=(view.events_link(params)) { "Search for this header" }
            }
        }
    }
}

/// Renders the page's heading and its filters, filled in from the request. `count` returns the end
/// of a status tab's label.
fn filter_forms(view: &View<'_>, count: &dyn Fn(State) -> Option<String>) -> Html {
    // The `transaction` and `exact_topic` filters have no text input. If set, each is shown as a
    // chip: a label with a link that removes the filter.
    let chip = |name: &str, label: &str| {
        let value = view.params.get(name)?;
        let link = view.events_link(filter_params_except(view, name));
        Some(html! {
            span.chip {
                (label) " " b { (quote_if_needed(value)) } " "
                a href=(link) aria-label={ "Remove the " (label) " filter" } { "\u{d7}" }
            }
        })
    };
    let input = |label: &str, name: &str, placeholder: &str, size| {
        let input = TextInput {
            name,
            placeholder: Some(placeholder),
            size: Some(size),
            is_search: name == "q",
            is_required: false,
        };
        html! { label { (label) " " (input.render(view.params.get(name))) } }
    };
    let current = |name: &str| view.params.get(name).unwrap_or_default();
    let hidden = [
        ("show", "events"),
        ("state", current("state")),
        (TRANSACTION, current(TRANSACTION)),
        (EXACT_TOPIC, current(EXACT_TOPIC)),
    ];
    let params: Vec<_> = filter_params(view).chain([("show", "events")]).collect();
    html! {
        h1.hidden { "Events" }
        (view.subscription_filter(&params))
        form.search method="get" role="search" autocomplete="off" {
            (view.hidden_fields(&hidden))
            (input("Search", "q", "id, topic or error", 18))
            details open[filter_params(view).any(|(name, _)| !matches!(name, "q" | "state"))] {
                summary { "More filters" }
                div {
                    @let topic = || input("Topic", "topic", "mail.*", 11);
                    (chip(EXACT_TOPIC, "topic").unwrap_or_else(topic))
                    (input("Exact key", "key", "shop.Order:5", 16))
                    (input("Header", HEADER, "user=barbara", 13))
                    (input("Payload or headers", "body", "any text", 11))
                }
            }
            button { "Search" }
            (chip(TRANSACTION, "transaction").unwrap_or_default())
        }
        // An audit log has no states.
        @if !view.admin.is_audit_log() {
            nav.states aria-label="Filter by status" {
                @for (value, label, state) in STATE_CHOICES {
                    @let label = format!("{label}{}", state.and_then(count).unwrap_or_default());
                    @let others = filter_params_except(view, "state");
                    @let link = view.events_link(others.chain([("state", value)]));
                    @let is_current = value == current("state");
                    (nav_link(&label, &link, is_current.then_some("true")))
                }
            }
        }
    }
}

/// An action that the list offers for the events of one state: the value of the `act` parameter,
/// its verb, and the label of the button for all matching events.
type StateAction = (&'static str, &'static str, &'static str);

/// Returns the actions for a list of retrying events or dead letters. Returns `None` for any other
/// list, and for a read-only user.
fn state_actions(view: &View<'_>, filter: &SearchFilter) -> Option<[StateAction; 2]> {
    match filter.state.filter(|_| view.operator.is_some())? {
        State::Retrying => Some([
            ("retry", "Retry", "Retry all now\u{2026}"),
            ("dead_letter", "Dead-letter", "Dead-letter all\u{2026}"),
        ]),
        State::Dead => Some([
            ("retry", "Retry", "Retry all\u{2026}"),
            ("delete", "Delete", "Delete all\u{2026}"),
        ]),
        State::Pending | State::Delivered => None,
    }
}

/// Renders the buttons that apply the [`state_actions`] to all matching events.
fn bulk_action_buttons(view: &View<'_>, filter: &SearchFilter) -> Html {
    html! {
        @if let Some(actions) = state_actions(view, filter) {
            div.acts {
                @for (value, _, label) in actions {
                    @let pairs = filter_params(view).chain([("act", value)]);
                    (view.action_button(label, &Vec::from_iter(pairs)))
                }
            }
        }
    }
}

/// Renders the links to the newest events and to the next page. If the search ran out of time
/// before it filled the page, the link to the next page is labelled "Continue search".
fn pagination(view: &View<'_>, results: &SearchPage, is_first_page: bool) -> Html {
    let next = results.next.map(|cursor| {
        let below = cursor.sequence.to_string();
        let id = (cursor.subscription_id != 0).then(|| cursor.subscription_id.to_string());
        let id = id.as_deref().unwrap_or_default();
        let position = [("below", below.as_str()), (BELOW_SUBSCRIPTION, id)];
        view.events_link(filter_params(view).chain(position))
    });
    html! {
        nav.pages aria-label="Pagination" {
            @if !is_first_page {
                a href=(view.events_link(filter_params(view))) rel="first" { "Newest" }
            }
            @match next {
                Some(link) if results.timed_out => {
                    span.soft { "Older events have not been searched yet." }
                    a.button href=(link) rel="next" { "Continue search" }
                }
                Some(link) => a.button href=(link) rel="next" { "Older" },
                None => {}
            }
        }
    }
}

/// Renders an event as a row of a list: its topic, payload summary, last error, headers, ordering
/// key, time, subscription and status. The last error is omitted for a delivered event.
pub(super) fn event_row(
    view: &View<'_>,
    hit: &SearchHit,
    now: DateTimeUtc,
    is_selectable: bool,
) -> Html {
    let event = &hit.event;
    let id = event.id.to_string();
    let error = (event.last_error.as_deref()).filter(|_| event.status != Status::Published);
    let subscription = hit.subscription.as_ref().map(|found| &*found.name);
    html! {
        article {
            a href=(view.queue_link(subscription, [("event", id.as_str())])) class="topic" {
                (event.topic)
            }
            span.what {
                (payload_summary(event.payload.as_ref().map(|payload| payload.as_str())))
                @if let Some(error) = error { span.error { (error_preview(error)) } }
            }
            span.by { @if let Some(headers) = &hit.headers { (header_summary(headers.as_str())) } }
            span.key {
                @if let Some(key) = event.ordering_key.as_deref() {
                    a href=(view.events_link([("key", key)])) { (key) }
                }
            }
            span.when { (compact_time(event.created_at, now)) }
            @if view.covers_subscriptions() { span class="in" { (subscription_cell(view, hit)) } }
            @if is_selectable {
                label.pick {
                    input type="checkbox" name=(ROW)
                        value=(row_value(event.id, hit.subscription.as_ref()))
                        aria-label={ "Select " (event.topic) };
                }
            }
            @if view.admin.is_audit_log() {
                span.chip { "recorded" }
            } @else if hit.lacks_subscription || hit.is_dispatched {
                (dispatched_chip(hit.summarised.is_some(), hit.lacks_subscription))
            } @else {
                (status_chip(event.status, (event.attempts, error), hit.waits_for.as_ref()))
            }
        }
    }
}

/// Renders the subscriptions that a row's status applies to, with a link that filters the list by
/// the first one.
fn subscription_cell(view: &View<'_>, hit: &SearchHit) -> Html {
    let (name, count) = match (&hit.subscription, &hit.summarised) {
        (Some(subscription), _) => (&*subscription.name, 1),
        (None, Some(group)) => (group.name.as_str(), group.count),
        (None, None) if hit.lacks_subscription => return Html::default(),
        (None, None) if hit.event.status == Status::Published => return html! { "no subscription" },
        (None, None) => return html! { "not dispatched" },
    };
    let params: Vec<_> = filter_params(view).chain([("show", "events")]).collect();
    html! {
        a href=(view.subscription_link(name, params)) { (name) }
        @if count > 1 { " and " (format_number(count - 1)) " more" }
    }
}

/// Renders the first few application headers, which typically say who wrote the event and why.
/// Skips the headers of tracing, CloudEvents and this library.
fn header_summary(headers: &str) -> Html {
    let is_internal = |name: &str| {
        matches!(name, "traceparent" | "tracestate" | "baggage")
            || name.starts_with("hare-")
            || name.starts_with("ce-")
    };
    let headers = OrderedObject::parse(headers).unwrap_or_default();
    let shown = headers.0.iter().filter(|(name, _)| !is_internal(name));
    html! {
        @for (name, value) in shown.take(MAX_HEADERS_PER_ROW) {
            span { i { (preview(name)) } " " (preview(&display_value(value))) }
        }
    }
}
