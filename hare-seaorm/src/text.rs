//! Formats numbers, times and long text for errors, the dashboard and `hare-outbox`.

use std::fmt::Display;
use std::time::Duration;

use chrono::SecondsFormat;
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;

/// Formats `number` with thousands separators, as in `1,234,567`.
pub(crate) fn format_number(number: u64) -> String {
    let mut text = number.to_string();
    for index in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(index, ',');
    }
    text
}

/// Formats `count` followed by the singular or plural, as in `1 event` and `2 events`.
pub fn pluralize(count: u64, singular: &str, plural: &str) -> String {
    let noun = if count == 1 { singular } else { plural };
    format!("{} {}", format_number(count), noun)
}

/// Formats `duration` in its largest unit, rounded down, as in `59 min`.
///
/// If the number is small, a nonzero remainder follows in the next smaller unit, as in `2 h 5 min`.
/// This applies to 1 to 4 minutes, 1 to 4 hours, and 1 or 2 days.
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86_400;
    match (days, hours % 24, minutes % 60, seconds % 60) {
        (0, 0, 0, _) => format!("{seconds} s"),
        (0, 0, ..5, rest @ 1..) => format!("{minutes} min {rest} s"),
        (0, 0, _, _) => format!("{minutes} min"),
        (0, ..5, rest @ 1.., _) => format!("{hours} h {rest} min"),
        (0, _, _, _) => format!("{hours} h"),
        (..3, rest @ 1.., _, _) => format!("{days} d {rest} h"),
        _ => format!("{days} d"),
    }
}

/// Formats `time` as RFC 3339 with milliseconds.
pub fn format_time(time: DateTimeUtc) -> String {
    time.to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// Returns the first `max_chars` characters of `text`, followed by `...` if there are more.
pub fn truncate(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Joins the first `limit` of `items` with commas, and counts the others: `a, b and 3 more`.
pub(crate) fn join_first(mut items: impl Iterator<Item = impl Display>, limit: usize) -> String {
    let listed = items.by_ref().take(limit).join(", ");
    match items.count() {
        0 => listed,
        others => format!("{listed} and {others} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_durations_are_formatted_for_display() {
        assert_eq!(
            [0, 999, 1000, 1_234_567].map(format_number),
            ["0", "999", "1,000", "1,234,567"]
        );
        let shown = [0, 59, 61, 3540, 7500, 90_000, 864_000]
            .map(|s| format_duration(Duration::from_secs(s)));
        assert_eq!(
            shown,
            [
                "0 s",
                "59 s",
                "1 min 1 s",
                "59 min",
                "2 h 5 min",
                "1 d 1 h",
                "10 d"
            ]
        );
    }

    #[test]
    fn text_is_truncated_by_characters() {
        assert_eq!([truncate("äöü", 2), truncate("äö", 2)], ["äö...", "äö"]);
    }
}
