//! Pausing and resuming topics: the confirmation pages and the actions.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::Utc;
use maud::{Html, html};

use super::delivery_status::{describe_pause, is_inherited};
use super::filters::EXACT_TOPIC;
use super::topics::recent_topics;
use super::{cancel_button, confirmation_form};
use crate::admin::TopicPause;
use crate::admin::obstacles::Obstacles;
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::dashboard::widgets::TextInput;
use crate::error::{ConfigError, Error};
use crate::event::topics::TopicPattern;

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
    let is_literal = exact.is_some() || topic.contains('?');
    let Some((prefix, _)) = topic.split_once(['*', '?']).filter(|_| is_literal) else {
        return (topic.to_owned(), None);
    };
    let warning = html! {
        p.error {
            code { (quote_if_needed(topic)) }
            " cannot be paused on its own, because a pause cannot match a literal "
            code { "*" } " or " code { "?" } ". The pattern below "
            b {
                @if prefix.is_empty() {
                    "pauses all topics"
                } @else {
                    "pauses every topic that starts with " code { (quote_if_needed(prefix)) }
                }
            }
            "."
        }
    };
    (format!("{prefix}*"), Some(warning))
}

/// Returns the form for pausing a topic, prefilled from the request.
pub(super) fn confirm_pause(view: &View<'_>) -> Reply {
    let (pattern, warning) = pause_pattern(view);
    let input = TextInput {
        name: "topic",
        is_required: true,
        ..TextInput::default()
    };
    let body = html! {
        p {
            "All relays stop claiming the topic's events within a second. New events are still \
             written and stay pending. They block later events with the same ordering key."
        }
        (view.scope_note())
        (warning.unwrap_or_default())
        form method="post" class="stacked" {
            (view.hidden_fields(&[("act", "pause")]))
            label {
                span { "Topic, or a prefix followed by " code { "*" } }
                (input.render(Some(&pattern)))
            }
            label {
                "Reason (optional) "
                input name="reason" value=[view.params.get("reason")] maxlength="1000"
                    autofocus;
            }
            label {
                "Duration "
                select name="minutes" {
                    @for (minutes, label) in PAUSE_DURATIONS {
                        @let is_selected = view.params.get("minutes") == Some(minutes);
                        option value=(minutes) selected[is_selected] { (label) }
                    }
                }
            }
            div { button { "Pause" } (cancel_button(view)) }
        }
    };
    view.dialog("Pause a topic", "Pause a topic", body)
}

/// Returns the confirmation page for resuming the requested topic, or a `404 Not Found` page if no
/// operator has paused it. A pause of the whole outbox cannot be resumed for one subscription.
pub(super) async fn confirm_resume(view: &View<'_>) -> Result<Reply, Error> {
    view.admin.require_table().await?;
    let obstacles = view.admin.obstacles().await?;
    let topic = view.params.get("topic").unwrap_or_default();
    let queue = view.subscription().map(|selected| &*selected.name);
    let is_requested = |pause: &&TopicPause| {
        pause.topic == topic && !pause.is_replay && pause.subscription.as_deref() == queue
    };
    let Some(pause) = obstacles.pauses.iter().find(is_requested) else {
        let text = "The topic has already been resumed, or the pause has expired.";
        let not_paused = || view.error_page(StatusCode::NOT_FOUND, "Topic not paused", text);
        return Ok(inherited_pause_page(view, &obstacles.pauses, topic).unwrap_or_else(not_paused));
    };
    let other = overlapping_pauses(view, &obstacles, topic)
        .into_iter()
        .find(|it| !is_requested(it));
    let body = html! {
        p { (describe_pause(pause, Utc::now())) }
        (view.scope_note())
        @if let Some(other) = other {
            p {
                b {
                    "Another pause still holds its events"
                    @if let Some(name) = &other.subscription { " in " (name) } "."
                }
                " " (describe_pause(other, Utc::now()))
            }
        }
        p {
            "Relays start delivering the events that are no longer paused immediately. Deliveries \
             cannot be undone."
        }
        (confirmation_form(view, "Resume", &[("act", "resume"), ("topic", topic)]))
    };
    let heading = format!("Resume {}?", quote_if_needed(topic));
    Ok(view.dialog("Resume a topic", &heading, body))
}

/// Returns the pauses that hold a topic of `pattern` in the selected scope.
fn overlapping_pauses<'a>(
    view: &View<'_>,
    obstacles: &'a Obstacles,
    pattern: &str,
) -> Vec<&'a TopicPause> {
    let queue = view.subscription().map(|selected| &*selected.name);
    let pattern = TopicPattern::parse_stored(pattern).ok();
    pattern.map_or_default(|pattern| obstacles.pauses_of(queue, &pattern))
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

/// Pauses the topic or pattern in the form. If the form is invalid, shows it again.
///
/// A pattern that matches no topic is accepted, because its events may be yet to come.
pub(super) async fn pause_topic(view: &View<'_>) -> Result<Outcome, Error> {
    let topic = view.params.get("topic").unwrap_or_default();
    match start_pause(view, topic).await {
        Err(Error::Config(error)) => {
            Ok(Outcome::Refused(confirm_pause(&view.with_invalid(&error))))
        }
        Err(error) => Err(error),
        // The pause is active, so a failed lookup must not be reported as its failure. The overview
        // that follows runs into the same error.
        Ok(()) if topic == "*" || is_in_use(view, topic).await.unwrap_or(true) => {
            Ok(Outcome::Done("pause-1".to_owned()))
        }
        Ok(()) => Ok(Outcome::Done("unmatched_pause-1".to_owned())),
    }
}

/// Returns true if `pattern` matches a recent or an undelivered event.
async fn is_in_use(view: &View<'_>, pattern: &str) -> Result<bool, Error> {
    let pattern = TopicPattern::parse_stored(pattern).map_err(ConfigError::new)?;
    let recent = recent_topics(view).await?;
    if recent.iter().any(|topic| pattern.matches(topic)) {
        return Ok(true);
    }
    let topics = &view.stats().await?.topics;
    Ok(topics.iter().any(|counts| pattern.matches(&counts.topic)))
}

async fn start_pause(view: &View<'_>, topic: &str) -> Result<(), Error> {
    let mut pause = view.admin.pause(topic);
    if let Some(reason) = view.params.get("reason") {
        pause = pause.reason(reason);
    }
    if let Some(minutes) = view.params.get("minutes") {
        let invalid = |_| ConfigError::new("the duration must be a number of minutes");
        let minutes: u32 = minutes.parse().map_err(invalid)?;
        pause = pause.lasting(Duration::from_mins(minutes.into()));
    }
    pause.await
}

/// Resumes the topic or pattern in the form.
pub(super) async fn resume_topic(view: &View<'_>) -> Result<Outcome, Error> {
    let topic = view.params.get("topic").unwrap_or_default();
    let was_paused = view.admin.resume(topic).await?;
    let obstacles = view.admin.obstacles().await?;
    if !was_paused && let Some(error_page) = inherited_pause_page(view, &obstacles.pauses, topic) {
        return Ok(Outcome::Refused(error_page));
    }
    let others = overlapping_pauses(view, &obstacles, topic);
    Ok(Outcome::Done(match others[..] {
        [] => format!("resume-{}", u8::from(was_paused)),
        _ => format!("still_paused-{}", u8::from(was_paused)),
    }))
}
