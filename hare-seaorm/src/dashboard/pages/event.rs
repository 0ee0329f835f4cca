//! The detail page of one event: its delivery status, subscriptions, payload, timeline, cause,
//! transaction and headers, and the other events with its ordering key.

use axum::http::StatusCode;
use chrono::Utc;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::delivery_status::{UndeliveredEvent, dispatched_chip, explain_status, status_chip};
use super::event_cancellation;
use super::events::event_row;
use super::filters::{HEADER, TRANSACTION, header_filter};
use super::{event_cause, event_resend, event_subscriptions, event_timeline};
use crate::admin::obstacles::Obstacles;
use crate::admin::search::MAX_EXPLAINED_QUEUES;
use crate::admin::{ShownEvent, Stage, WaitsFor};
use crate::dashboard::format::{pluralize, preview, truncated};
use crate::dashboard::json::{display_value, pretty_print};
use crate::dashboard::payload::{CapturedChange, FieldDiff};
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::event::transaction;
use crate::json::OrderedObject;
use crate::outbox::{self, Status};
use crate::store::inspect::operations::Listing;
use crate::store::inspect::search::{Cursor, SearchFilter};

/// The maximum number of events listed for the event's ordering key.
const MAX_SAME_KEY_EVENTS: usize = 25;

/// The maximum number of rows in a table of fields or headers.
const MAX_FIELDS_SHOWN: usize = 200;

/// The maximum number of subscriptions whose delivery status is explained.
const MAX_EXPLAINED_SUBSCRIPTIONS: usize = 3;

/// How many sequences after an event the search for its transaction starts. The first query of a
/// search then covers as many on either side of the event.
const TRANSACTION_MARGIN: i64 = 1_000;

/// Renders the event whose id is in the `event` parameter, or a `404 Not Found` page.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let obstacles = view.admin.obstacles().await?;
    let Some(mut shown) = view.requested_event().await? else {
        let text = match view.subscription() {
            Some(_) => {
                "This subscription has no event with this id. The event may not have been dispatched \
                 to it, or may have been deleted by an operator or by cleanup."
            }
            None => "No event has this id. It may have been deleted by an operator or by cleanup.",
        };
        return Ok(view.error_page(StatusCode::NOT_FOUND, "Event not found", text));
    };
    view.admin
        .explain(&mut shown, &obstacles, MAX_EXPLAINED_QUEUES)
        .await?;
    let event = &shown.event;
    let now = Utc::now();
    let (same_key_events, is_key_undelivered) =
        same_key_section(view, &obstacles, event, now).await?;
    let cause = event_cause::section(view, event).await;
    let transaction = transaction_section(view, event).await?;
    let schedule = event_cancellation::section(view, &shown).await?;
    let statuses = subscription_statuses(view, &shown, &obstacles.subscriptions, now).await?;
    let resends = match view.subscription() {
        Some(_) => {
            view.admin
                .store()?
                .operations(Listing::ResendsOf(event.id))
                .await?
        }
        None => Vec::new(),
    };
    let is_awaited = (shown.subscriptions.iter()).any(|state| state.status != Status::Published);
    let is_undelivered = shown.waits_for.is_some() || is_awaited || is_key_undelivered;
    let body = html! {
        // `data-live` makes the page refresh itself, for as long as a status on it can change.
        div id="event" data-live[is_undelivered] {
            div.title { h1 { (event.topic) } (heading_chip(&shown)) }
            (own_status(view, &shown, now))
            @for status in statuses { (status) }
            (schedule)
            (event_resend::button(view, &shown))
            (event_subscriptions::section(view, &shown, now))
            div.sides {
                div { (payload_section(event)) }
                div {
                    (event_timeline::section(&shown, &resends, now))
                    (cause)
                    (transaction)
                    (metadata_sections(view, event))
                }
            }
            (same_key_events)
        }
    };
    Ok(view.page(Tab::None, &event.topic, body))
}

/// Renders the event's status. A dispatched event has that of its most urgent subscription.
fn heading_chip(shown: &ShownEvent) -> Html {
    let failures = (shown.event.attempts, shown.event.last_error.as_deref());
    match shown.stage {
        Stage::Recorded => return html! { span.chip { "recorded" } },
        Stage::Dispatched => {}
        _ => return status_chip(shown.status, failures, shown.waits_for.as_ref()),
    }
    let mut states = event_subscriptions::by_urgency(shown);
    states.retain(|state| !event_subscriptions::is_held_by_subscription(state));
    let is_missing = states.len() < shown.subscriptions.len() + shown.missing_from.len();
    match states.first() {
        Some(state) if state.status != Status::Published => event_subscriptions::chip(state),
        first => dispatched_chip(first.is_some(), is_missing),
    }
}

/// Renders the latest events with the same ordering key as `event`, and highlights `event` among
/// them. Renders nothing if it has no ordering key. Also returns whether any is undelivered.
async fn same_key_section(
    view: &View<'_>,
    obstacles: &Obstacles,
    event: &outbox::Model,
    now: DateTimeUtc,
) -> Result<(Html, bool), Error> {
    let Some(key) = &event.ordering_key else {
        return Ok(Default::default());
    };
    let mut filter = SearchFilter {
        ordering_key: Some(key.clone()),
        covers_subscriptions: view.covers_subscriptions(),
        ..SearchFilter::default()
    };
    let mut page = view.admin.search(&filter, MAX_SAME_KEY_EVENTS).await?;
    if page.timed_out && page.events.iter().all(|hit| hit.event.id != event.id) {
        // The search ran out of time before it reached `event`. Search again, starting at the
        // event's sequence.
        filter.after = Some(Cursor::below(event.sequence.saturating_add(1)));
        page = view.admin.search(&filter, MAX_SAME_KEY_EVENTS).await?;
    }
    view.admin
        .explain_hits(obstacles, &filter, &mut page.events)
        .await?;
    let key_link = view.events_link([("key", key.as_str())]);
    let section = html! {
        section {
            h2 { "Events with ordering key " a href=(key_link) { code { (key) } } }
            div.events.of-key {
                @for hit in &page.events {
                    div.here[hit.event.id == event.id] { (event_row(view, hit, now, false)) }
                }
            }
            @if page.next.is_some() {
                p { a href=(key_link) { "View all events with this ordering key" } }
            }
        }
    };
    let is_undelivered = page
        .events
        .iter()
        .any(|hit| hit.event.status != Status::Published);
    Ok((section, is_undelivered && !view.admin.is_audit_log()))
}

/// Renders a link to the events of the same transaction, if the event has a transaction id.
///
/// No index covers headers, so a search from the newest event might not reach an old transaction.
async fn transaction_section(view: &View<'_>, event: &outbox::Model) -> Result<Html, Error> {
    let Some(id) = transaction::read(&event.headers) else {
        return Ok(Html::default());
    };
    let (_, newest) = view.admin.store()?.sequence_range().await?;
    let start = event.sequence.saturating_add(TRANSACTION_MARGIN);
    let below = (start <= newest).then(|| start.to_string());
    let (id, below) = (id.to_string(), below.as_deref().unwrap_or_default());
    let params = [("show", "events"), (TRANSACTION, &id), ("below", below)];
    Ok(html! {
        section {
            h2 { "Transaction" }
            p { a href=(view.outbox_link(params)) { "View the events of this transaction" } }
        }
    })
}

/// Renders the [`status_section`] of the most urgent subscriptions that lack the event.
async fn subscription_statuses(
    view: &View<'_>,
    shown: &ShownEvent,
    subscriptions: &SubscriptionSet,
    now: DateTimeUtc,
) -> Result<Vec<Html>, Error> {
    let states = event_subscriptions::by_urgency(shown).into_iter();
    let waiting = states.filter_map(|state| Some((state, state.waits_for.as_ref()?)));
    let mut sections = Vec::new();
    for (state, waits_for) in Vec::from_iter(waiting.take(MAX_EXPLAINED_SUBSCRIPTIONS)) {
        let Some(stored) = subscriptions.named(&state.subscription) else {
            continue;
        };
        let view = view.in_subscription(stored.reference());
        let event = UndeliveredEvent {
            id: shown.event.id,
            attempts: state.attempts,
            last_error: state.last_error.as_deref(),
            shows_error: true,
            waits_for,
        };
        let is_skipped = state.status == Status::DeadLettered
            && (view.admin.show_in_queue(event.id).await?).is_some_and(|row| is_skipped(&row));
        let heading = format!("Delivery status in {}", stored.name);
        sections.push(status_section(&view, &heading, &event, is_skipped, now));
    }
    Ok(sections)
}

/// Renders the [`status_section`] of the selected queue. Renders nothing for a delivered event, and
/// for an event in an audit log table.
fn own_status(view: &View<'_>, shown: &ShownEvent, now: DateTimeUtc) -> Html {
    let Some(waits_for) = &shown.waits_for else {
        return Html::default();
    };
    let event = UndeliveredEvent {
        id: shown.event.id,
        attempts: shown.event.attempts,
        last_error: shown.event.last_error.as_deref(),
        shows_error: true,
        waits_for,
    };
    status_section(view, "Delivery status", &event, is_skipped(shown), now)
}

/// Returns whether the event is a dead letter that does not block its ordering key.
fn is_skipped(shown: &ShownEvent) -> bool {
    shown.status == Status::DeadLettered && shown.event.releases_key
}

/// Renders why `event` has not been delivered.
fn status_section(
    view: &View<'_>,
    heading: &str,
    event: &UndeliveredEvent<'_>,
    is_skipped: bool,
    now: DateTimeUtc,
) -> Html {
    let is_stuck = matches!(
        event.waits_for,
        WaitsFor::Decision | WaitsFor::Earlier { .. } | WaitsFor::Receiver { .. }
    );
    html! {
        section.why.bad[is_stuck] {
            h2 { (heading) }
            @if is_skipped {
                p {
                    "This dead letter does not block its ordering key, so a retry may deliver it \
                     out of order."
                }
            }
            (explain_status(view, event, now))
        }
    }
}

/// Renders a note if a table of `total` fields or headers is truncated.
fn truncation_note(total: usize) -> Html {
    html! {
        @if total > MAX_FIELDS_SHOWN { p.soft { (total - MAX_FIELDS_SHOWN) " more not shown." } }
    }
}

/// Renders the fields of a captured change. If only some fields changed, the unchanged fields are
/// collapsed.
fn change_section(change: &CapturedChange) -> Html {
    let fields = change.field_diffs().into_iter();
    let (changed, unchanged): (Vec<_>, Vec<_>) = fields.partition(|field| field.is_changed);
    let operation = match change.operation.as_str() {
        "insert" => "inserted",
        "update" => "updated",
        "delete" => "deleted",
        _ => "snapshot",
    };
    let count = unchanged.len() as u64;
    let summary = pluralize(count, "unchanged field", "unchanged fields");
    html! {
        section {
            h2 { (preview(&change.model)) " " (operation) }
            div.scroll {
                (fields_table(change, &changed))
                @if changed.is_empty() {
                    (fields_table(change, &unchanged))
                } @else if !unchanged.is_empty() {
                    details { summary { (summary) } (fields_table(change, &unchanged)) }
                }
            }
        }
    }
}

/// Renders `fields` of `change` as a table. An update has a header row, and a column for the old
/// values if the old row was captured.
fn fields_table(change: &CapturedChange, fields: &[FieldDiff]) -> Html {
    if fields.is_empty() {
        return Html::default();
    }
    let is_update = change.operation == "update";
    // Omit the "Before" column if the old row was not captured. Empty cells would look like empty
    // strings.
    let has_before_column = is_update && change.before.is_some();
    let text = |value: &Option<String>| truncated(value.as_deref().unwrap_or_default());
    html! {
        table.fields {
            @if is_update {
                thead {
                    tr { th { "Field" } @if has_before_column { th { "Before" } } th { "After" } }
                }
            }
            @for field in fields.iter().take(MAX_FIELDS_SHOWN) {
                tr {
                    th scope="row" { (truncated(&field.name)) }
                    @if has_before_column { td.before { (text(&field.before)) } }
                    // `latest_value` can be the old value, which must not appear under "After".
                    td.after {
                        @if is_update {
                            (text(&field.after))
                        } @else {
                            (truncated(field.latest_value()))
                        }
                    }
                }
            }
        }
        (truncation_note(fields.len()))
    }
}

/// Renders the payload as indented JSON. A captured change is shown as a table of fields, with the
/// JSON collapsed below it.
fn payload_section(event: &outbox::Model) -> Html {
    let json = html! { pre tabindex="0" { (pretty_print(event.payload.as_str())) } };
    html! {
        @if let Some(change) = CapturedChange::parse(event.payload.as_str()) {
            (change_section(&change))
            details { summary { "Raw payload" } (json) }
        } @else {
            section { h2 { "Payload" } (json) }
        }
    }
}

/// Renders a section with the event's headers, and one with its id, sequence and keys.
fn metadata_sections(view: &View<'_>, event: &outbox::Model) -> Html {
    let headers = OrderedObject::parse(event.headers.as_str()).unwrap_or_default();
    let count = headers.0.len();
    html! {
        section {
            h2 { "Headers" }
            @if count == 0 {
                p.soft { "No headers. Use " code { "with_context" } " to record a user or reason." }
            } @else {
                dl {
                    @for (name, value) in headers.0.iter().take(MAX_FIELDS_SHOWN) {
                        @let text = truncated(&display_value(value));
                        dt { (truncated(name)) }
                        dd {
                            @if let Some(filter) = header_filter(name, value) {
                                a href=(view.events_link([(HEADER, filter.as_str())])) { (text) }
                            } @else {
                                (text)
                            }
                        }
                    }
                }
                (truncation_note(count))
            }
        }
        section {
            h2 { "Identifiers" }
            dl {
                dt { "ID" } dd { code { (event.id) } }
                dt { "Sequence" } dd { code { (event.sequence) } }
                @if let Some(key) = &event.ordering_key {
                    dt { "Ordering key" } dd { code { (key) } }
                }
                @if let Some(key) = &event.idempotency_key {
                    dt { "Idempotency key" } dd { code { (key) } }
                }
            }
        }
    }
}
