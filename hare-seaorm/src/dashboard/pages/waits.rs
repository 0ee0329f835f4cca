//! Why an event does not go out, in a sentence, and what can be done about it.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::View;
use crate::admin::{TopicPause, WaitsFor};
use crate::dashboard::html::{Html, html};
use crate::dashboard::words::{ago, counted, short_error};

/// What has to be known of an event to say why it waits.
pub(super) struct Waiting<'a> {
    pub(super) id: Uuid,
    pub(super) attempts: i32,
    /// What it failed with last, where that is not said already.
    pub(super) error: Option<&'a str>,
    pub(super) waits_for: &'a WaitsFor,
}

/// The sentence, and buttons for who may press them.
pub(super) fn reason(view: &View<'_>, event: &Waiting<'_>, now: DateTimeUtc) -> Html {
    let id = event.id.to_string();
    let attempts = u64::try_from(event.attempts).unwrap_or(0);
    let with = |error| html!(" with <q>{}</q>", short_error(error));
    let error = event.error.map(with);
    let delete = [("act", "delete"), ("state", "dead"), ("event", &id)];
    match event.waits_for {
        WaitsFor::Decision => html!(
            "<p>It was given up after {}{}. Mend what its error says and deliver it again; or delete it, and what stands behind it goes on \
             without it.</p><div class=\"acts\">{}{}</div>",
            counted(attempts, "attempt", "attempts"),
            error,
            view.retry_button("Deliver again", "dead", &id),
            view.asking_button("Delete\u{2026}", &delete)
        ),
        WaitsFor::Time { due_at } if attempts > 0 => html!(
            "<p>It failed {}{} and is tried again {}.</p><div class=\"acts\">{}</div>",
            match attempts {
                1 => "once".to_owned(),
                _ => format!("{attempts} times"),
            },
            error,
            ago(*due_at, now),
            view.retry_button("Try now", "retrying", &id)
        ),
        WaitsFor::Time { due_at } => html!("<p>It was delayed, and is due {}.</p>", ago(*due_at, now)),
        WaitsFor::Outcome { relay, lease_until } => html!(
            "<p>The relay <b>{}</b> is delivering it. Should that relay have died, another one takes the event {}.</p>",
            relay,
            ago(*lease_until, now)
        ),
        WaitsFor::Paused(pause) => html!(
            "<p>Its topic is paused. {}.</p><div class=\"acts\">{}</div>",
            paused(pause, now),
            resume(view, pause)
        ),
        WaitsFor::Earlier {
            event: earlier,
            waits_for,
        } => {
            let before = earlier.id.to_string();
            let error = earlier.last_error.as_deref();
            let of_earlier = Waiting {
                id: earlier.id,
                attempts: earlier.attempts,
                error: None,
                waits_for,
            };
            html!(
                "<p>It stands behind <a href=\"{}\">an earlier event of its ordering key</a>, of {}{}. Once that is delivered or deleted, this \
                 one goes out.</p><div class=\"earlier\"><h3>The event in front</h3>{}</div>",
                view.link([("event", before.as_str())]),
                earlier.topic,
                error.map(|error| html!(", which failed{}", with(error))),
                reason(view, &of_earlier, now)
            )
        }
        WaitsFor::Relay => html!(
            "<p>It is due: a relay takes it within seconds. If none does, see whether one runs that has this topic among its <code>topics</code>.</p>"
        ),
    }
}

/// Since when, by whom, until when and why.
pub(super) fn paused(pause: &TopicPause, now: DateTimeUtc) -> Html {
    let by = pause.operator.as_deref().map(|name| html!(" by <b>{}</b>", name));
    let until = match pause.until {
        _ if pause.is_replay => html!(", while its old events are delivered again"),
        Some(until) => html!(", it goes on {}", ago(until, now)),
        None => html!(", until somebody resumes it"),
    };
    let reason = pause.reason.as_deref().filter(|_| !pause.is_replay);
    let why = reason.map(|reason| html!(": {}", reason));
    html!(
        "<code>{}</code> was paused {}{}{}{}",
        pause.topic,
        ago(pause.since, now),
        by,
        until,
        why
    )
}

pub(super) fn resume(view: &View<'_>, pause: &TopicPause) -> Option<Html> {
    view.asking_button("Resume\u{2026}", &[("act", "resume"), ("topic", &pause.topic)])
        .filter(|_| !pause.is_replay)
}
