//! Times, numbers and what an event waits for, in the words that people use.

use std::time::Duration;

use chrono::{SecondsFormat, TimeDelta};
use sea_orm::prelude::DateTimeUtc;

use super::html::{Html, html};
use super::payload::short;

/// A number with a mark at its thousands.
pub(super) fn number(number: u64) -> String {
    let mut text = number.to_string();
    for place in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(place, ',');
    }
    text
}

/// A number with its word.
pub(super) fn counted(events: u64, one: &str, many: &str) -> String {
    format!("{} {}", number(events), if events == 1 { one } else { many })
}

/// The largest unit, and the next one while that says something.
pub(super) fn length(length: Duration) -> String {
    let seconds = length.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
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

fn between(early: DateTimeUtc, late: DateTimeUtc) -> Duration {
    (late - early).to_std().unwrap_or_default()
}

/// How long ago, or in how long, with the exact time as a tooltip.
pub(super) fn ago(time: DateTimeUtc, now: DateTimeUtc) -> Html {
    let text = match time > now {
        true => format!("in {}", length(between(now, time))),
        false if between(time, now).as_secs() == 0 => "now".to_owned(),
        false => format!("{} ago", length(between(time, now))),
    };
    stamped(time, &text)
}

/// How long ago, or the day and the time if that is hours.
pub(super) fn moment(time: DateTimeUtc, now: DateTimeUtc) -> Html {
    const LONG: TimeDelta = TimeDelta::hours(3);
    match now - time > LONG {
        true => stamped(time, &time.format("%b %-d, %H:%M").to_string()),
        false => ago(time, now),
    }
}

/// How long from one time to another.
pub(super) fn took(early: DateTimeUtc, late: DateTimeUtc) -> String {
    let took = between(early, late);
    match took.as_secs() {
        0 => format!("{} ms", took.as_millis()),
        1..10 => format!("{:.1} s", took.as_secs_f64()),
        _ => length(took),
    }
}

/// The exact time.
pub(super) fn at(time: DateTimeUtc) -> Html {
    stamped(time, &time.format("%Y-%m-%d %H:%M:%S").to_string())
}

fn stamped(time: DateTimeUtc, text: &str) -> Html {
    html!(
        "<time datetime=\"{}\" title=\"{} UTC\">{}</time>",
        time.to_rfc3339_opts(SecondsFormat::Millis, true),
        time.format("%Y-%m-%d %H:%M:%S%.3f").to_string(),
        text
    )
}

/// The beginning of an error, without logins.
pub(super) fn short_error(error: &str) -> String {
    short(&without_logins(error))
}

/// The text without what stands before the `@` of its URLs, which may be a password, and without what follows a `password=`.
pub(super) fn without_logins(text: &str) -> String {
    const HIDDEN: &str = "\u{2026}";
    let (mut safe, mut rest) = (String::new(), text);
    while let Some((before, url)) = rest.split_once("://") {
        safe.extend([before, "://"]);
        rest = url;
        if let Some(end) = end_of_login(url) {
            safe.push_str(HIDDEN);
            rest = &url[end..];
        }
    }
    safe.push_str(rest);
    let (mut shown, mut rest) = (String::new(), safe.as_str());
    while let Some((before, value)) = rest.split_once("password=") {
        shown.extend([before, "password=", HIDDEN]);
        rest = after_password(value);
    }
    shown + rest
}

/// Where the `@` is that ends the login of a URL, which is given from behind its `://`.
///
/// A password may hold quotes, brackets and `@`, so it is the last one before a space or a password in the query.
fn end_of_login(url: &str) -> Option<usize> {
    let url = url.split(char::is_whitespace).next()?;
    let query = url.find('?').unwrap_or(url.len());
    let end = url[query..].find("password=").map_or(url.len(), |at| query + at);
    url[..end].rfind('@')
}

/// What follows the value of a `password=`. Unless the value is quoted, it goes up to a space or `&`, without closing punctuation.
fn after_password(value: &str) -> &str {
    let quoted = |quote| value.strip_prefix(quote)?.split_once(quote);
    let rest = quoted('\'').or(quoted('"')).map_or(value, |(_, rest)| rest);
    let end = rest.find(|letter: char| letter.is_whitespace() || letter == '&');
    let secret = rest[..end.unwrap_or(rest.len())].trim_end_matches(['\'', '"', '`', ')', '>', ',', ';']);
    &rest[secret.len()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_lengths_are_read_at_a_glance() {
        assert_eq!(
            [0, 999, 1000, 1_234_567].map(number),
            ["0", "999", "1,000", "1,234,567"]
        );
        let shown = [0, 59, 61, 3540, 7500, 90_000, 864_000].map(|s| length(Duration::from_secs(s)));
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
    fn no_login_is_shown() {
        for (text, safe) in [
            ("nothing to hide: 7", "nothing to hide: 7"),
            ("(amqp://me:p)a's\"s>@host)", "(amqp://\u{2026}@host)"),
            ("amqp://me:password=1@host", "amqp://\u{2026}@host"),
            ("(db://h?password=p@a)s,s)", "(db://h?password=\u{2026})"),
            ("password='pa ss' user=me", "password=\u{2026} user=me"),
            (
                "no answer (amqp://me:s3@cr/et@host/x) today",
                "no answer (amqp://\u{2026}@host/x) today",
            ),
            (
                "http://host/a and https://k@host",
                "http://host/a and https://\u{2026}@host",
            ),
            (
                "host=db password=s3cret user=me",
                "host=db password=\u{2026} user=me",
            ),
        ] {
            assert_eq!(without_logins(text), safe);
        }
    }
}
