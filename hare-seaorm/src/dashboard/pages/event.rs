//! One event's whole way.

use axum::http::StatusCode;
use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::events::{row, state};
use super::waits::{Waiting, reason};
use super::{Answer, Tab, View};
use crate::admin::logins::without_logins;
use crate::admin::{ShownEvent, WaitsFor};
use crate::dashboard::html::{Html, html};
use crate::dashboard::payload::{Change, Difference, Fields, indented};
use crate::dashboard::words::{ago, at, took};
use crate::error::Error;
use crate::outbox::{self, Status};
use crate::store::search::Sought;

/// The events of its key that are shown with it.
const OF_KEY: usize = 25;

pub(super) async fn page(view: &View<'_>) -> Result<Answer, Error> {
    let shown = match view.asked.parsed::<Uuid>("event") {
        Some(id) => view.admin.show(id).await?,
        None => None,
    };
    let Some(shown) = shown else {
        return Ok(view.refusal(
            StatusCode::NOT_FOUND,
            "This event is not here",
            "It was deleted, perhaps because it was delivered long ago, or there never was one with this id.",
        ));
    };
    let event = &shown.event;
    let now = Utc::now();
    let of_key = of_key(view, event, now).await?;
    let body = html!(
        "<div id=\"event\"{}><div class=\"title\"><h1>{}</h1>{}</div>{}<div class=\"sides\"><div>{}</div><div>{}{}</div></div>{}</div>",
        // What was delivered stays as it is.
        shown.waits_for.is_some().then(|| html!(" data-live")),
        event.topic,
        state(shown.status, event.attempts),
        why(view, &shown, now),
        payload(event),
        timeline(&shown, now),
        facts(event),
        of_key
    );
    Ok(view.page(Tab::None, &event.topic, body))
}

/// The events that share the event's ordering key, if it has one.
async fn of_key(view: &View<'_>, event: &outbox::Model, now: DateTimeUtc) -> Result<Html, Error> {
    let Some(key) = &event.ordering_key else {
        return Ok(Html::default());
    };
    let same = Sought {
        ordering_key: Some(key.clone()),
        ..Sought::default()
    };
    let mut page = view.admin.search(&same, i64::MAX, OF_KEY).await?;
    if page.is_cut && page.events.iter().all(|found| found.event.id != event.id) {
        // The event is older than what was looked through.
        let below = event.sequence.saturating_add(1);
        page = view.admin.search(&same, below, OF_KEY).await?;
    }
    let link = page.next.map(|_| view.events_link([("key", key.as_str())]));
    let rows = page.events.iter().map(|found| {
        let class = (found.event.id == event.id).then_some("here");
        html!("<div class=\"{}\">{}</div>", class, row(view, found, now))
    });
    Ok(html!(
        "<section><h2>Everything of <code>{}</code></h2><div class=\"events of-key\">{}</div>{}</section>",
        key,
        rows.collect::<Html>(),
        link.map(|link| html!("<p><a href=\"{}\">More of this key</a></p>", link))
    ))
}

/// What holds the event back, unless it was delivered.
fn why(view: &View<'_>, shown: &ShownEvent, now: DateTimeUtc) -> Option<Html> {
    let waits_for = shown.waits_for.as_ref()?;
    let event = Waiting {
        id: shown.event.id,
        attempts: shown.event.attempts,
        error: shown.event.last_error.as_deref(),
        waits_for,
    };
    let class = match waits_for {
        WaitsFor::Decision | WaitsFor::Earlier { .. } => "why bad",
        _ => "why",
    };
    let is_late = shown.status == Status::DeadLettered && shown.event.releases_key;
    let late = is_late.then(|| {
        html!("<p>Its key went on without it. Delivered now, it arrives after events that were written later.</p>")
    });
    Some(html!(
        "<section class=\"{}\"><h2>Why it is not delivered</h2>{}{}</section>",
        class,
        late,
        reason(view, &event, now)
    ))
}

/// The event's timeline, from its writing to its end or its next step.
fn timeline(shown: &ShownEvent, now: DateTimeUtc) -> Html {
    let event = &shown.event;
    let mut steps = Html::default();
    let mut step = |class: &str, label: &str, time: Option<DateTimeUtc>, more: Option<Html>| {
        let time = time.map(|time| html!("{} <span class=\"soft\">{}</span>", at(time), ago(time, now)));
        let item = html!("<li class=\"{}\"><b>{}</b> {}{}</li>", class, label, time, more);
        steps.push(item);
    };
    let note = |text: &str| Some(html!("<p class=\"soft\">{}</p>", text));
    let failed = |error: &str| html!("<p class=\"error\">{}</p>", without_logins(error));
    step("", "Written", Some(event.created_at), None);
    let mut last = None;
    for attempt in &shown.failed_attempts {
        let label = format!("Attempt {} failed", attempt.number);
        // An error that repeats is shown once.
        let is_new = last.replace(attempt.error.as_str()) != Some(&attempt.error);
        let error = is_new.then(|| failed(&attempt.error));
        step("bad", &label, Some(attempt.failed_at), error);
    }
    let error = event.last_error.as_deref();
    // The last failure is not listed where attempts are not kept, or were too long ago.
    let is_listed = last.is_some() && last == error;
    if !is_listed && (event.attempts > 0 || error.is_some()) {
        let times = match event.attempts {
            0 => "Failed before".to_owned(),
            1 => "Failed once".to_owned(),
            times => format!("Failed {times} times"),
        };
        step("bad", &times, None, error.map(failed));
    }
    if let Some(published_at) = event.published_at {
        let after = format!("{} after it was written", took(event.created_at, published_at));
        step("good", "Delivered", Some(published_at), note(&after));
    }
    if let Some(dead_lettered_at) = event.dead_lettered_at {
        let key = match (&event.ordering_key, event.releases_key) {
            (None, _) => "",
            (_, true) => "its key goes on without it",
            (_, false) => "its key waits for it",
        };
        step("bad", "Given up", Some(dead_lettered_at), note(key));
    }
    match &shown.waits_for {
        Some(WaitsFor::Time { due_at }) => step("next", "Next attempt", Some(*due_at), None),
        Some(WaitsFor::Outcome { relay, lease_until }) => {
            let by = format!("by {relay}, whose lease is until then");
            step("next", "Being delivered", Some(*lease_until), note(&by));
        }
        Some(WaitsFor::Earlier { .. }) => step("next", "Waits for the event in front", None, None),
        Some(WaitsFor::Paused(_)) => step("next", "Waits for its topic to be resumed", None, None),
        Some(WaitsFor::Relay) => step("next", "Waits for a relay", None, None),
        Some(WaitsFor::Decision) | None => {}
    }
    html!(
        "<section><h2>Its way</h2><ol class=\"way\">{}</ol></section>",
        steps
    )
}

/// What a captured change changed.
fn changed_fields(change: &Change) -> Html {
    let fields = change.differences().into_iter();
    let (changed, same): (Vec<_>, Vec<_>) = fields.partition(|field| field.is_changed);
    let is_update = change.operation == "update";
    // Where the old row is not known, empty cells would look like empty texts.
    let tells_before = is_update && change.before.is_some();
    let row = |field: &Difference| {
        html!(
            "<tr><th scope=\"row\">{}</th>{}<td class=\"after\">{}</td></tr>",
            field.field,
            tells_before.then(|| html!("<td class=\"before\">{}</td>", field.before)),
            (field.after.is_some() || !is_update).then(|| field.latest())
        )
    };
    let rows = |fields: &[Difference]| fields.iter().map(row).collect::<Html>();
    let before = tells_before.then(|| html!("<th>Before</th>"));
    let head = is_update.then(|| html!("<thead><tr><th>Field</th>{}<th>After</th></tr></thead>", before));
    let done = match change.operation.as_str() {
        "insert" => "was inserted",
        "update" => "was changed",
        "delete" => "was deleted",
        _ => "as it is",
    };
    let table = |fields: &[Difference]| html!("<table class=\"fields\">{}{}</table>", head, rows(fields));
    let fields = match (changed.is_empty(), same.is_empty()) {
        (false, false) => html!(
            "{}<details><summary>{} more fields</summary>{}</details>",
            table(&changed),
            same.len(),
            table(&same)
        ),
        (false, true) => table(&changed),
        (true, false) => table(&same),
        (true, true) => Html::default(),
    };
    html!(
        "<section><h2>{} {}</h2><div class=\"scroll\">{}</div></section>",
        change.model,
        done,
        fields
    )
}

fn payload(event: &outbox::Model) -> Html {
    let shown = html!("<pre tabindex=\"0\">{}</pre>", indented(event.payload.as_str()));
    match Change::of(event.payload.as_str()) {
        Some(change) => html!(
            "{}<details><summary>The whole payload</summary>{}</details>",
            changed_fields(&change),
            shown
        ),
        None => html!("<section><h2>Payload</h2>{}</section>", shown),
    }
}

/// The event's headers, which say who wrote it and why, and its ids and keys.
fn facts(event: &outbox::Model) -> Html {
    let headers: Html = Fields::of(event.headers.as_str())
        .shown()
        .map(|(name, value)| html!("<dt>{}</dt><dd>{}</dd>", name, value))
        .collect();
    let said = match headers.is_empty() {
        true => html!("<p class=\"soft\">The program did not record it: <code>with_context</code> does.</p>"),
        false => html!("<dl>{}</dl>", headers),
    };
    let fact = |name: &str, value: Option<&str>| {
        value.map(|value| html!("<dt>{}</dt><dd><code>{}</code></dd>", name, value))
    };
    html!(
        "<section><h2>Who and why</h2>{}</section><section><h2>Names</h2><dl>{}{}{}{}</dl></section>",
        said,
        fact("id", Some(&event.id.to_string())),
        fact("sequence", Some(&event.sequence.to_string())),
        fact("ordering key", event.ordering_key.as_deref()),
        fact("idempotency key", event.idempotency_key.as_deref())
    )
}
