//! Pausing and resuming topics: the confirmation pages and the actions.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::Utc;

use super::delivery_status::{describe_pause, is_inherited};
use super::filters::EXACT_TOPIC;
use crate::admin::TopicPause;
use crate::dashboard::html::{Html, html};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::text_input;
use crate::error::Error;

/// The choices for the length of a pause: the value of the `minutes` field, and its label.
const PAUSE_DURATIONS: [(&str, &str); 5] = [
    ("", "Until resumed"),
    ("15", "15 minutes"),
    ("60", "1 hour"),
    ("480", "8 hours"),
    ("1440", "1 day"),
];

/// Returns the pattern with which to prefill the pause form, and a warning if that pattern pauses
/// more than the requested topic.
///
/// Normally the pattern is the requested topic. But a pause cannot match a literal `*` or `?`,
/// because patterns have no escapes. For a topic with such a character, the pattern is the text
/// before that character, followed by `*`.
fn pause_pattern(view: &View<'_>) -> (String, Option<Html>) {
    let exact = view.params.get(EXACT_TOPIC);
    let topic = exact.or(view.params.get("topic")).unwrap_or_default();
    // Use a `topic` parameter without `?` unchanged. A `*` in that parameter is already meant as a
    // wildcard, as in `mail.*`. Only in `exact_topic` is a `*` literal.
    if exact.is_none() && !topic.contains('?') {
        return (topic.to_owned(), None);
    }
    let Some((prefix, _)) = topic.split_once(['*', '?']) else {
        return (topic.to_owned(), None);
    };
    let scope = match prefix {
        "" => html!("all topics"),
        _ => html!(
            "every topic that starts with <code>{}</code>",
            quote_if_needed(prefix)
        ),
    };
    let warning = html!(
        "<p class=\"error\"><code>{}</code> cannot be paused on its own, because a pause cannot match a \
         literal <code>*</code> or <code>?</code>. The pattern below <b>pauses {}</b>.</p>",
        quote_if_needed(topic),
        scope
    );
    (format!("{prefix}*"), Some(warning))
}

/// Returns the form for pausing a topic, prefilled with the requested one.
pub(super) fn confirm_pause(view: &View<'_>) -> Reply {
    let options = PAUSE_DURATIONS
        .iter()
        .map(|(minutes, label)| html!("<option value=\"{}\">{}</option>", minutes, label));
    let (pattern, warning) = pause_pattern(view);
    let body = html!(
        "<section class=\"message\"><h1>Pause a topic</h1><p>All relays stop claiming the topic's events \
         within a second. New events are still written and stay pending. They block later events with the \
         same ordering key.</p>{}{}<form method=\"post\" class=\"stacked\">{}\
         <label><span>Topic, or a prefix followed by <code>*</code></span>{}</label>\
         <label>Reason (optional) <input name=\"reason\" maxlength=\"1000\" autofocus></label>\
         <label>Duration <select name=\"minutes\">{}</select></label>\
         <div><button>Pause</button><a class=\"button\" href=\"{}\">Cancel</a></div></form></section>",
        view.scope_note(),
        warning,
        view.hidden_fields(&[("act", "pause")]),
        text_input("topic", Some(pattern.as_str()), html!("required")),
        options.collect::<Html>(),
        view.link([])
    );
    view.page(Tab::None, "Pause a topic", body)
}

/// Returns the confirmation page for resuming the requested topic, or a `404 Not Found` page if no
/// operator has paused it. A pause of the whole outbox cannot be resumed for one subscription.
pub(super) async fn confirm_resume(view: &View<'_>) -> Result<Reply, Error> {
    view.admin.require_table().await?;
    let pauses = view.admin.stored_pauses().await?;
    let topic = view.params.get("topic").unwrap_or_default();
    let is_requested = |pause: &&TopicPause| {
        pause.topic == topic && !pause.is_replay && !is_inherited(view, pause)
    };
    let Some(pause) = pauses.iter().find(is_requested) else {
        return Ok(
            inherited_pause_page(view, &pauses, topic).unwrap_or_else(|| {
                view.error_page(
                    StatusCode::NOT_FOUND,
                    "Topic not paused",
                    "The topic has already been resumed, or the pause has expired.",
                )
            }),
        );
    };
    let body = html!(
        "<section class=\"message\"><h1>Resume {}?</h1><p>{}</p>{}\
         <p>Relays start delivering its pending events immediately. Deliveries cannot be undone.</p>\
         <form method=\"post\">{}<button>Resume</button><a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        quote_if_needed(topic),
        describe_pause(pause, Utc::now()),
        view.scope_note(),
        view.hidden_fields(&[("act", "resume"), ("topic", topic)]),
        view.link([])
    );
    Ok(view.page(Tab::None, "Resume a topic", body))
}

/// Returns an error page if the selected subscription inherits a pause of `topic`.
fn inherited_pause_page(view: &View<'_>, pauses: &[TopicPause], topic: &str) -> Option<Reply> {
    let is_paused = pauses
        .iter()
        .any(|pause| pause.topic == topic && !pause.is_replay && is_inherited(view, pause));
    is_paused.then(|| {
        view.error_page(
            StatusCode::CONFLICT,
            "Paused for the whole outbox",
            "No changes were made, because this pause cannot be resumed for one subscription. To \
             resume it for all subscriptions, open the overview of the outbox.",
        )
    })
}

/// Pauses the topic or pattern in the form, and redirects to the overview.
pub(super) async fn pause_topic(view: &View<'_>) -> Result<Reply, Error> {
    let topic = view.params.get("topic").unwrap_or_default();
    let mut pause = view.admin.pause(topic);
    if let Some(reason) = view.params.get("reason") {
        pause = pause.reason(reason);
    }
    if let Some(minutes) = view.params.get_parsed::<u32>("minutes") {
        pause = pause.lasting(Duration::from_secs(u64::from(minutes) * 60));
    }
    pause.await?;
    Ok(Reply::Redirect(view.link([("done", "pause-1")])))
}

/// Resumes the topic or pattern in the form, and redirects to the overview.
pub(super) async fn resume_topic(view: &View<'_>) -> Result<Reply, Error> {
    let topic = view.params.get("topic").unwrap_or_default();
    let was_paused = view.admin.resume(topic).await?;
    if !was_paused && view.subscription().is_some() {
        let pauses = view.admin.stored_pauses().await?;
        if let Some(error_page) = inherited_pause_page(view, &pauses, topic) {
            return Ok(error_page);
        }
    }
    let done = if was_paused { "resume-1" } else { "resume-0" };
    Ok(Reply::Redirect(view.link([("done", done)])))
}
