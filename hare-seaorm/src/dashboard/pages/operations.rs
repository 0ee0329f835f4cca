//! Who did what.

use chrono::Utc;
use uuid::Uuid;

use super::acts::OF_EVENT;
use super::{Answer, Tab, View};
use crate::dashboard::html::{Html, html};
use crate::dashboard::words::{ago, at, counted, number};
use crate::error::Error;
use crate::store::search::Operation;

pub(super) async fn page(view: &View<'_>) -> Result<Answer, Error> {
    let kept = view.admin.operations().await?;
    let operations = kept.as_deref().unwrap_or_default();
    let now = Utc::now();
    let rows = operations.iter().map(|operation| {
        let ended_by = operation.ended_by.as_deref().map(|name| html!(" by {}", name));
        let ended = match (operation.ended_at, operation.holds_until) {
            _ if operation.events.is_some() => Html::default(),
            (Some(ended), _) => html!(", until {}{}", at(ended), ended_by),
            (None, Some(until)) if until <= now => html!(", until {}", at(until)),
            (None, Some(until)) => html!(", goes on {}", ago(until, now)),
            (None, None) => html!(", still"),
        };
        html!(
            "<tr><td>{}</td><td>{}</td><td class=\"wide\">{}{}</td><td>{}</td></tr>",
            ago(operation.began_at, now),
            operation.operator.as_deref().unwrap_or("somebody"),
            done(operation),
            ended,
            which(view, operation)
        )
    });
    let list = match operations.is_empty() {
        true if kept.is_none() => html!(
            "<p class=\"none\">Nobody knows: the table <code>hare_operation</code> is missing, or may not be read. The library's migrations make it.</p>"
        ),
        true => html!(
            "<p class=\"none\">Nobody has done anything yet: no topic was paused, no event retried or deleted here.</p>"
        ),
        false => html!(
            "<div class=\"scroll\"><table class=\"counts\"><thead><tr><th>When</th><th>Who</th><th>What</th><th>Why, or which</th></tr></thead>\
             <tbody>{}</tbody></table></div>",
            rows.collect::<Html>()
        ),
    };
    let listed = operations.len() as u64;
    let note = (listed >= 100).then(|| html!("<p class=\"soft\">The last {}.</p>", number(listed)));
    let body = html!(
        "<section><h1>Who did what</h1><p class=\"soft\">To this outbox. Who changed a row stands in its events.</p>{}{}</section>",
        list,
        note
    );
    Ok(view.page(Tab::Operations, "Who did what", body))
}

/// The reason, or which events; one that is there still leads to its page.
fn which(view: &View<'_>, operation: &Operation) -> Html {
    let reason = operation.reason.as_deref().unwrap_or_default();
    let named = reason.strip_prefix(OF_EVENT);
    let named = named.map(|named| named.split_once(' ').unwrap_or((named, "")));
    match named.filter(|(id, _)| operation.action == "retry" && id.parse::<Uuid>().is_ok()) {
        Some((id, rest)) => html!("<a href=\"{}\">an event</a> {}", view.link([("event", id)]), rest),
        None => html!("{}", reason),
    }
}

fn done(operation: &Operation) -> Html {
    let topic = &operation.topic;
    let events = u64::try_from(operation.events.unwrap_or(0)).unwrap_or(0);
    let events = counted(events, "event", "events");
    match operation.action.as_str() {
        "pause" => html!("paused <code>{}</code>", topic),
        "replay" => html!("delivered old events of <code>{}</code> again", topic),
        "retry" => html!("had {} tried again", events),
        "delete" => html!("deleted {}", events),
        other => html!("{} <code>{}</code>", other, topic),
    }
}
