//! Formats numbers, durations, timestamps and long text for display.

use std::time::Duration;

use chrono::TimeDelta;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use crate::logs::redaction::redact;
pub(super) use crate::text::{format_duration, format_number, pluralize};
use crate::text::{format_time, truncate};

/// The maximum length of a value in a one-line summary, in characters.
const MAX_PREVIEW_CHARS: usize = 60;

/// The maximum length of an error in a list, in characters. It leaves room for the response body
/// that follows a webhook's URL and status.
const MAX_LISTED_ERROR_CHARS: usize = 500;

/// The maximum displayed length of a field, a header or a reason, in characters.
const MAX_VALUE_CHARS: usize = 2_000;

/// Formats a count from a query that stops counting once it exceeds `limit`. A count above `limit`
/// is not exact, so it is shown as `> limit`.
pub(super) fn format_capped_count(count: u64, limit: usize) -> String {
    if count > limit as u64 {
        format!("> {}", format_number(limit as u64))
    } else {
        format_number(count)
    }
}

/// Describes a set of `count` topics or subscriptions by one `name`, as in `orders and 2 more`.
pub(super) fn describe_set(name: &str, count: u64) -> String {
    match count {
        0 | 1 => name.to_owned(),
        _ => format!("{name} and {} more", format_number(count - 1)),
    }
}

/// Returns the time from `start` to `end`, or zero if `end` is earlier.
fn duration_between(start: DateTimeUtc, end: DateTimeUtc) -> Duration {
    (end - start).to_std().unwrap_or_default()
}

/// Formats the time from `start` to `end`, with sub-second precision below 10 seconds.
pub(super) fn format_latency(start: DateTimeUtc, end: DateTimeUtc) -> String {
    let latency = duration_between(start, end);
    match latency.as_secs() {
        0 => format!("{} ms", latency.as_millis()),
        1..10 => format!("{:.1} s", latency.as_secs_f64()),
        _ => format_duration(latency),
    }
}

/// Renders `time` relative to `now`, as in `5 min ago`, `just now` or `in 5 min`.
pub(super) fn relative_time(time: DateTimeUtc, now: DateTimeUtc) -> Html {
    let age = duration_between(time, now);
    let text = if time > now {
        format!("in {}", format_duration(duration_between(now, time)))
    } else if age.as_secs() == 0 {
        "just now".to_owned()
    } else {
        format!("{} ago", format_duration(age))
    };
    time_element(time, &text)
}

/// Renders `time` relative to `now`. A time more than three hours ago is rendered as a date and
/// time of day instead.
pub(super) fn compact_time(time: DateTimeUtc, now: DateTimeUtc) -> Html {
    const MAX_RELATIVE_AGE: TimeDelta = TimeDelta::hours(3);
    if now - time > MAX_RELATIVE_AGE {
        time_element(time, &time.format("%b %-d, %H:%M UTC").to_string())
    } else {
        relative_time(time, now)
    }
}

/// Renders `time` as a full date and time in UTC.
pub(super) fn absolute_time(time: DateTimeUtc) -> Html {
    time_element(time, &time.format("%Y-%m-%d %H:%M:%S UTC").to_string())
}

/// Renders a `<time>` element that shows `text`, with the exact time as its tooltip.
fn time_element(time: DateTimeUtc, text: &str) -> Html {
    html! {
        time datetime=(format_time(time))
            title=(time.format("%Y-%m-%d %H:%M:%S%.3f UTC")) { (text) }
    }
}

/// Returns the start of `error` for a list or an alert, with credentials redacted.
pub(super) fn error_preview(error: &str) -> String {
    truncate(&redact(error), MAX_LISTED_ERROR_CHARS)
}

/// Returns `text`, truncated to [`MAX_PREVIEW_CHARS`] characters for a one-line summary.
pub(super) fn preview(text: &str) -> String {
    truncate(text, MAX_PREVIEW_CHARS)
}

/// Returns `text`, truncated to [`MAX_VALUE_CHARS`] characters.
pub(super) fn truncated(text: &str) -> String {
    truncate(text, MAX_VALUE_CHARS)
}
