//! The detail page of one event: its delivery status, subscriptions, payload, timeline, cause,
//! transaction and headers, and the other events with its ordering key.

use axum::http::StatusCode;
use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::delivery_status::{UndeliveredEvent, explain_status};
use super::event_cancellation;
use super::events::{dispatched_chip, event_row, status_chip};
use super::filters::TRANSACTION;
use super::{event_cause, event_resend, event_subscriptions};
use crate::admin::{ShownEvent, WaitsFor};
use crate::dashboard::format::{
    absolute_time, format_latency, pluralize, preview, relative_time, truncated,
};
use crate::dashboard::html::{Html, html};
use crate::dashboard::json::{JsonObject, pretty_print};
use crate::dashboard::payload::{CapturedChange, FieldDiff};
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::Error;
use crate::event::transaction;
use crate::logs::redaction::redact;
use crate::outbox::{self, Status};
use crate::store::inspect::search::{Cursor, SearchFilter};
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::last_error::{has_been_postponed, is_deferral, is_outage};

/// The maximum number of events listed for the event's ordering key.
const MAX_SAME_KEY_EVENTS: usize = 25;

/// The maximum number of failed attempts in the timeline. The latest ones are shown.
const MAX_ATTEMPTS_SHOWN: usize = 50;

/// The maximum number of rows in a table of fields or headers.
const MAX_FIELDS_SHOWN: usize = 200;

/// How many sequences after an event the search for its transaction starts. The first query of a
/// search then covers as many on either side of the event.
const TRANSACTION_MARGIN: i64 = 1_000;

/// Renders the event whose id is in the `event` parameter, or a `404 Not Found` page.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let shown = match view.params.get_parsed::<Uuid>("event") {
        Some(id) => view.admin.show_in_queue(id).await?,
        None => None,
    };
    let Some(shown) = shown else {
        let text = match view.subscription() {
            Some(_) => {
                "This subscription has no event with this id. The event may not have been dispatched \
                 to it, or may have been deleted by an operator or by cleanup."
            }
            None => "No event has this id. It may have been deleted by an operator or by cleanup.",
        };
        return Ok(view.error_page(StatusCode::NOT_FOUND, "Event not found", text));
    };
    let event = &shown.event;
    let now = Utc::now();
    let same_key_events = same_key_section(view, event, now).await?;
    let cause = event_cause::section(view, event).await;
    let transaction = transaction_section(view, event).await?;
    let schedule = event_cancellation::section(view, &shown).await?;
    let chip = if is_dispatched(event.leased_by.as_deref()) {
        dispatched_chip()
    } else {
        status_chip(view, shown.status, is_retrying(&shown))
    };
    let is_undelivered = shown.waits_for.is_some()
        || shown
            .subscriptions
            .iter()
            .any(|state| state.status != Status::Published);
    let body = html!(
        "<div id=\"event\"{}><div class=\"title\"><h1>{}</h1>{}</div>{}{}{}{}<div class=\"sides\"><div>{}</div><div>{}{}{}{}</div></div>{}</div>",
        // `data-live` makes the page refresh itself. Set it only for an undelivered event, whose
        // status can still change.
        is_undelivered.then(|| html!(" data-live")),
        event.topic,
        chip,
        status_section(view, &shown, now),
        schedule,
        event_resend::button(view, &shown),
        event_subscriptions::section(view, &shown, now),
        payload_section(event),
        timeline_section(&shown, now),
        cause,
        transaction,
        metadata_sections(event),
        same_key_events
    );
    Ok(view.page(Tab::None, &event.topic, body))
}

/// Renders the latest events with the same ordering key as `event`, and highlights `event` among
/// them. Renders nothing if it has no ordering key.
async fn same_key_section(
    view: &View<'_>,
    event: &outbox::Model,
    now: DateTimeUtc,
) -> Result<Html, Error> {
    let Some(key) = &event.ordering_key else {
        return Ok(Html::default());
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
    let key_link = view.events_link([("key", key.as_str())]);
    let link = page.next.map(|_| &key_link);
    let rows = page.events.iter().map(|hit| {
        let class = (hit.event.id == event.id).then_some("here");
        html!(
            "<div class=\"{}\">{}</div>",
            class,
            event_row(view, hit, now, None)
        )
    });
    Ok(html!(
        "<section><h2>Events with ordering key <a href=\"{}\"><code>{}</code></a></h2><div class=\"events of-key\">{}</div>{}</section>",
        key_link,
        key,
        rows.collect::<Html>(),
        link.map(|link| html!(
            "<p><a href=\"{}\">View all events with this ordering key</a></p>",
            link
        ))
    ))
}

/// Renders a link to the events of the same transaction. Returns `None` if the event has no
/// transaction id.
///
/// No index covers headers, so a search from the newest event might not reach an old transaction.
async fn transaction_section(
    view: &View<'_>,
    event: &outbox::Model,
) -> Result<Option<Html>, Error> {
    let Some(id) = transaction::read(&event.headers) else {
        return Ok(None);
    };
    let (_, newest) = view.admin.store()?.sequence_range().await?;
    let start = event.sequence.saturating_add(TRANSACTION_MARGIN);
    let below = if start <= newest {
        start.to_string()
    } else {
        String::new()
    };
    let id = id.to_string();
    let params = [
        ("show", "events"),
        (TRANSACTION, id.as_str()),
        ("below", below.as_str()),
    ];
    Ok(Some(html!(
        "<section><h2>Transaction</h2><p><a href=\"{}\">View the events of this transaction</a></p></section>",
        view.outbox_link(params)
    )))
}

/// Renders why the event has not been delivered. Returns `None` for a delivered event, and for an
/// event in an audit log table.
fn status_section(view: &View<'_>, shown: &ShownEvent, now: DateTimeUtc) -> Option<Html> {
    let waits_for = shown.waits_for.as_ref()?;
    let event = UndeliveredEvent {
        id: shown.event.id,
        attempts: shown.event.attempts,
        is_deferred: is_deferral(shown.event.last_error.as_deref()),
        has_outage: has_outage(shown),
        last_error: shown.event.last_error.as_deref(),
        waits_for,
    };
    let class = match waits_for {
        WaitsFor::Decision | WaitsFor::Earlier { .. } => "why bad",
        _ => "why",
    };
    let may_reorder = shown.status == Status::DeadLettered && shown.event.releases_key;
    let order_warning = may_reorder.then(|| {
        html!(
            "<p>This dead letter does not block its ordering key, so a retry may deliver it out of order.</p>"
        )
    });
    Some(html!(
        "<section class=\"{}\"><h2>Delivery status</h2>{}{}</section>",
        class,
        order_warning,
        explain_status(view, &event, now)
    ))
}

/// An entry in an event's timeline.
struct TimelineStep {
    /// The CSS class: `good`, `bad`, `next` for a step that has not finished yet, or empty.
    class: &'static str,
    label: String,
    time: Option<DateTimeUtc>,
    detail: Option<Html>,
}

impl TimelineStep {
    fn new(class: &'static str, label: impl Into<String>, time: Option<DateTimeUtc>) -> Self {
        Self {
            class,
            label: label.into(),
            time,
            detail: None,
        }
    }

    fn with_note(mut self, text: &str) -> Self {
        self.detail = Some(html!("<p class=\"soft\">{}</p>", text));
        self
    }

    /// Shows `error`, if any, below the step, with credentials redacted.
    fn with_error(mut self, error: Option<&str>) -> Self {
        self.detail = error.map(|error| html!("<p class=\"error\">{}</p>", redact(error)));
        self
    }

    fn to_html(&self, now: DateTimeUtc) -> Html {
        let time = self.time.map(|time| {
            html!(
                "{} <span class=\"soft\">{}</span>",
                absolute_time(time),
                relative_time(time, now)
            )
        });
        html!(
            "<li class=\"{}\"><b>{}</b> {}{}</li>",
            self.class,
            self.label,
            time,
            self.detail
        )
    }
}

/// Renders the event's timeline: when it was written, its failed attempts, and its outcome or what
/// it is waiting for.
fn timeline_section(shown: &ShownEvent, now: DateTimeUtc) -> Html {
    let event = &shown.event;
    let mut steps = vec![TimelineStep::new("", "Written", Some(event.created_at))];
    steps.extend(failure_steps(shown));
    if let Some(published_at) = event.published_at {
        let note = format!(
            "{} after it was written",
            format_latency(event.created_at, published_at)
        );
        let step = if is_dispatched(event.leased_by.as_deref()) {
            TimelineStep::new("", "Dispatched", Some(published_at))
        } else {
            TimelineStep::new("good", "Delivered", Some(published_at))
        };
        steps.push(step.with_note(&note));
    }
    if let Some(dead_lettered_at) = event.dead_lettered_at {
        let note = match &event.ordering_key {
            None => "",
            Some(_) if event.releases_key => "Does not block its ordering key",
            Some(_) => "Blocks its ordering key",
        };
        steps.push(
            TimelineStep::new("bad", "Became a dead letter", Some(dead_lettered_at))
                .with_note(note),
        );
    }
    steps.extend(next_step(shown));
    let items: Html = steps.iter().map(|step| step.to_html(now)).collect();
    html!(
        "<section><h2>Timeline</h2><ol class=\"way\">{}</ol></section>",
        items
    )
}

/// Returns the timeline steps for the event's latest failed attempts, oldest first.
fn failure_steps(shown: &ShownEvent) -> Vec<TimelineStep> {
    let mut steps = Vec::new();
    let omitted = shown
        .failed_attempts
        .len()
        .saturating_sub(MAX_ATTEMPTS_SHOWN);
    if omitted > 0 {
        let attempts = pluralize(omitted as u64, "earlier attempt", "earlier attempts");
        let hint = "Run `hare-outbox show` with this event's id to list every attempt.";
        steps.push(TimelineStep::new("bad", format!("{attempts} not shown"), None).with_note(hint));
    }

    let mut previous_error = None;
    for attempt in shown.failed_attempts.iter().skip(omitted) {
        let label = format!("Attempt {} failed", attempt.number);
        let error = Some(attempt.error.as_str());
        // Consecutive attempts with the same error show it only once.
        let new_error = if error == previous_error { None } else { error };
        steps.push(TimelineStep::new("bad", label, Some(attempt.failed_at)).with_error(new_error));
        previous_error = error;
    }

    // If the event's last error is not listed above, add a summary step from the event's own
    // `attempts` and `last_error`. `failed_attempts` comes from a separate table, which may be
    // missing or may have been cleaned up.
    let event = &shown.event;
    let last_error = event.last_error.as_deref();
    let has_failed = event.attempts > 0 || last_error.is_some();
    let is_last_error_listed = previous_error.is_some() && previous_error == last_error;
    if has_failed && !is_last_error_listed {
        let label = match event.attempts {
            0 if has_outage(shown) => "Receiver unavailable".to_owned(),
            0 if is_deferral(last_error) => "Deferred".to_owned(),
            0 => "Failed previously".to_owned(),
            1 => "Failed once".to_owned(),
            times => format!("Failed {times} times"),
        };
        steps.push(TimelineStep::new("bad", label, None).with_error(last_error));
    }
    steps
}

/// Returns the timeline step that the event is waiting for, or `None` if the event is delivered,
/// dead-lettered or in an audit log table.
fn next_step(shown: &ShownEvent) -> Option<TimelineStep> {
    let step = |label: &str, time: Option<DateTimeUtc>| TimelineStep::new("next", label, time);
    Some(match shown.waits_for.as_ref()? {
        WaitsFor::Time { due_at } if is_retrying(shown) => step("Next retry", Some(*due_at)),
        WaitsFor::Time { due_at } => step("Scheduled", Some(*due_at)),
        WaitsFor::Outcome { relay, lease_until } => {
            step("In flight, lease expires", Some(*lease_until))
                .with_note(&format!("Claimed by relay {relay}"))
        }
        WaitsFor::Earlier { .. } => step("Blocked by an earlier event", None),
        WaitsFor::Paused(_) => step("Topic paused", None),
        WaitsFor::Relay if has_outage(shown) => step("Waiting for the receiver", None),
        WaitsFor::Relay => step("Waiting for a relay", None),
        WaitsFor::Decision => return None,
    })
}

fn has_outage(shown: &ShownEvent) -> bool {
    is_outage(shown.event.last_error.as_deref())
}

fn is_retrying(shown: &ShownEvent) -> bool {
    has_been_postponed(shown.event.attempts, shown.event.last_error.as_deref())
}

/// Returns a note if a table of `total` fields or headers is truncated.
fn truncation_note(total: usize) -> Option<Html> {
    let omitted = total.saturating_sub(MAX_FIELDS_SHOWN);
    (omitted > 0).then(|| html!("<p class=\"soft\">{} more not shown.</p>", omitted))
}

/// Renders the fields of a captured change. If only some fields changed, the unchanged fields are
/// collapsed.
fn change_section(change: &CapturedChange) -> Html {
    let (changed, unchanged): (Vec<_>, Vec<_>) = change
        .field_diffs()
        .into_iter()
        .partition(|field| field.is_changed);
    let tables = match (changed.is_empty(), unchanged.is_empty()) {
        (false, false) => html!(
            "{}<details><summary>{}</summary>{}</details>",
            fields_table(change, &changed),
            pluralize(
                unchanged.len() as u64,
                "unchanged field",
                "unchanged fields"
            ),
            fields_table(change, &unchanged)
        ),
        (false, true) => fields_table(change, &changed),
        (true, false) => fields_table(change, &unchanged),
        (true, true) => Html::default(),
    };
    let operation = match change.operation.as_str() {
        "insert" => "inserted",
        "update" => "updated",
        "delete" => "deleted",
        _ => "snapshot",
    };
    html!(
        "<section><h2>{} {}</h2><div class=\"scroll\">{}</div></section>",
        preview(&change.model),
        operation,
        tables
    )
}

/// Renders `fields` of `change` as a table. An update has a header row, and a column for the old
/// values if the old row was captured.
fn fields_table(change: &CapturedChange, fields: &[FieldDiff]) -> Html {
    let is_update = change.operation == "update";
    // Omit the "Before" column if the old row was not captured. Empty cells would look like empty
    // strings.
    let has_before_column = is_update && change.before.is_some();
    let header = is_update.then(|| {
        html!(
            "<thead><tr><th>Field</th>{}<th>After</th></tr></thead>",
            has_before_column.then(|| html!("<th>Before</th>"))
        )
    });
    let rows = fields.iter().take(MAX_FIELDS_SHOWN).map(|field| {
        let before = field.before.as_deref().map(truncated);
        // Avoid `latest_value` for an update. If `field.after` is `None`, it returns the old value,
        // which must not appear under "After".
        let value = if is_update {
            field.after.as_deref()
        } else {
            Some(field.latest_value())
        };
        html!(
            "<tr><th scope=\"row\">{}</th>{}<td class=\"after\">{}</td></tr>",
            truncated(&field.name),
            has_before_column.then(|| html!("<td class=\"before\">{}</td>", before)),
            value.map(truncated)
        )
    });
    html!(
        "<table class=\"fields\">{}{}</table>{}",
        header,
        rows.collect::<Html>(),
        truncation_note(fields.len())
    )
}

/// Renders the payload as indented JSON. A captured change is shown as a table of fields, with the
/// JSON collapsed below it.
fn payload_section(event: &outbox::Model) -> Html {
    let json = html!(
        "<pre tabindex=\"0\">{}</pre>",
        pretty_print(event.payload.as_str())
    );
    match CapturedChange::parse(event.payload.as_str()) {
        Some(change) => html!(
            "{}<details><summary>Raw payload</summary>{}</details>",
            change_section(&change),
            json
        ),
        None => html!("<section><h2>Payload</h2>{}</section>", json),
    }
}

/// Renders a section with the event's headers, and one with its id, sequence and keys.
fn metadata_sections(event: &outbox::Model) -> Html {
    let headers = JsonObject::parse(event.headers.as_str());
    let items: Html = headers
        .display_entries()
        .take(MAX_FIELDS_SHOWN)
        .map(|(name, value)| html!("<dt>{}</dt><dd>{}</dd>", truncated(name), truncated(&value)))
        .collect();
    let header_list = if items.is_empty() {
        html!(
            "<p class=\"soft\">No headers. Use <code>with_context</code> to record a user or reason.</p>"
        )
    } else {
        html!(
            "<dl>{}</dl>{}",
            items,
            truncation_note(headers.entries().count())
        )
    };
    let identifier = |name: &str, value: Option<&str>| {
        value.map(|value| html!("<dt>{}</dt><dd><code>{}</code></dd>", name, value))
    };
    html!(
        "<section><h2>Headers</h2>{}</section><section><h2>Identifiers</h2><dl>{}{}{}{}</dl></section>",
        header_list,
        identifier("ID", Some(&event.id.to_string())),
        identifier("Sequence", Some(&event.sequence.to_string())),
        identifier("Ordering key", event.ordering_key.as_deref()),
        identifier("Idempotency key", event.idempotency_key.as_deref())
    )
}
