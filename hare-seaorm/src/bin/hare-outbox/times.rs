//! Parses the durations and dates in arguments.

use std::time::Duration;

use chrono::{DateTime, Utc};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use jiff::{Span, Timestamp};

use crate::text::format_time;

const DURATION: &str = "expected a duration such as 30min, 1h30m or 7d";

const DURATION_OR_DATE: &str = "expected a duration such as 30min, 1h30m or 7d, or a date such as \
                                2027-01-31 or 2027-01-31T12:00:00Z";

/// Parses the start of a period: a date, or a duration before now by the local clock.
pub(crate) fn parse_since(text: &str) -> Result<DateTime<Utc>, String> {
    let now = Utc::now();
    match parse_date(text) {
        Some(date) if date > now => Err(wrong_side("future", now)),
        Some(date) => Ok(date),
        None => Ok(now - length_of(-parse_span(text, DURATION_OR_DATE)?)?),
    }
}

/// Parses a duration, or a date as the time that remains until then.
pub(crate) fn parse_until(text: &str) -> Result<Duration, String> {
    let now = Utc::now();
    match parse_date(text) {
        Some(date) => (date - now).to_std().map_err(|_| wrong_side("past", now)),
        None => length_of(parse_span(text, DURATION_OR_DATE)?),
    }
}

/// Parses the age for a cleanup. A date is refused: each batch measures the age anew, so a long
/// cleanup or a prompt would move the limit past the date, and delete newer events.
pub(crate) fn parse_age(text: &str) -> Result<Duration, String> {
    if parse_date(text).is_none() {
        return length_of(-parse_span(text, DURATION)?);
    }
    let hours = (Utc::now() - parse_since(text)?).num_hours() + 1;
    Err(format!(
        "a cleanup takes an age, not a date; use {}d{}h",
        hours / 24,
        hours % 24
    ))
}

fn wrong_side(side: &str, now: DateTime<Utc>) -> String {
    format!(
        "the date is in the {side}: it is now {}, and a date without an offset is in UTC",
        format_time(now)
    )
}

/// Parses a duration, ignoring case. `expected` is the error for text that is no duration.
fn parse_span(text: &str, expected: &str) -> Result<Span, String> {
    let units = Vec::from_iter(text.split(|character: char| !character.is_alphabetic()));
    let has_years = units.iter().any(|unit| unit.starts_with(['y', 'Y']));
    if units.contains(&"M") || (has_years && units.contains(&"m")) {
        return Err("the unit could mean minutes or months; write `min` or `months`".to_owned());
    }
    let span = text.trim().to_lowercase().parse::<Span>().ok();
    span.filter(|span| !span.is_negative())
        .ok_or_else(|| expected.to_owned())
}

/// Returns the length of `span`, measured from now. A negative span reaches into the past, whose
/// months have other lengths.
fn length_of(span: Span) -> Result<Duration, String> {
    let length = span.to_duration(Offset::UTC.to_datetime(Timestamp::now()));
    length
        .map(|length| length.unsigned_abs())
        .map_err(|_| "the duration is too long".to_owned())
}

/// Parses ISO 8601, in which leading zeros, the offset, the seconds or the whole time may be
/// missing. The default is UTC, in which this program and the dashboard print their dates.
fn parse_date(text: &str) -> Option<DateTime<Utc>> {
    let text = Vec::from_iter(text.split_whitespace())
        .join(" ")
        .to_ascii_uppercase()
        .replace(" +", "+")
        .replace(" -", "-");
    let text = with_leading_zeros(text.trim_end_matches("UTC").trim_end_matches([' ', 'Z']));
    let pieces = Pieces::parse(&text).ok()?;
    // Without a time zone database, `[Europe/Paris]` would be silently ignored.
    if pieces.time_zone_annotation().is_some() {
        return None;
    }
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    DateTime::from_timestamp_micros(offset.to_timestamp(time).ok()?.as_microsecond())
}

/// Pads the month, day, hour, minute and second to two digits. An offset stays as it is.
fn with_leading_zeros(text: &str) -> String {
    let (mut padded, mut rest) = (String::new(), text);
    for separators in ["-", "-", "T ", ":", ":"] {
        let after_number = rest.trim_start_matches(|it: char| it.is_ascii_digit());
        let Some(field) = after_number.strip_prefix(|it| separators.contains(it)) else {
            break;
        };
        padded += &rest[..rest.len() - field.len()];
        if field.bytes().take_while(u8::is_ascii_digit).count() == 1 {
            padded.push('0');
        }
        rest = field;
    }
    padded + rest
}

#[cfg(test)]
mod tests {
    use chrono::{Months, TimeDelta};

    use super::*;

    #[test]
    fn a_duration_has_units_in_any_case() {
        const DAY: u64 = 24 * 60 * 60;
        for (text, seconds) in [
            ("0s", 0),
            ("90s", 90),
            ("1m", 60),
            ("007h", 7 * 3600),
            ("7d", 7 * DAY),
            ("2w", 14 * DAY),
            ("7D", 7 * DAY),
            ("7 days", 7 * DAY),
            ("30min", 1800),
            ("30MIN", 1800),
            ("1h30m", 5400),
            ("1.5h", 5400),
            ("1d 1h", DAY + 3600),
            ("2 h 5 min", 7500),
        ] {
            let expected = Ok(Duration::from_secs(seconds));
            assert_eq!(parse_age(text), expected, "{text}");
            assert_eq!(parse_until(text), expected, "{text}");
        }
    }

    #[test]
    fn a_month_is_a_calendar_month() {
        let (now, month) = (Utc::now(), Months::new(1));
        assert_eq!(now - parse_age("1Month").unwrap(), now - month);
        assert_eq!(now + parse_until("1Month").unwrap(), now + month);
    }

    #[test]
    fn a_date_is_in_utc_unless_it_has_an_offset() {
        for (text, expected) in [
            ("2020-01-31T12:30:05.123Z", "2020-01-31T12:30:05.123Z"),
            ("2020-01-31 12:30:05.123 UTC", "2020-01-31T12:30:05.123Z"),
            ("2020-01-31 12:30:05", "2020-01-31T12:30:05.000Z"),
            ("2020-01-31t12:30:05+02:00", "2020-01-31T10:30:05.000Z"),
            ("2020-01-31 10:30:00+00", "2020-01-31T10:30:00.000Z"),
            ("2020-01-31 10:30:00.25-03", "2020-01-31T13:30:00.250Z"),
            ("2020-01-31 10:30:00+05:30", "2020-01-31T05:00:00.000Z"),
            ("2020-01-31 12:30:00 +0200", "2020-01-31T10:30:00.000Z"),
            ("2020-01-31T12:30+02:00", "2020-01-31T10:30:00.000Z"),
            ("2020-01-31 12:30 -02", "2020-01-31T14:30:00.000Z"),
            ("2020-01-31 12:30", "2020-01-31T12:30:00.000Z"),
            ("2020-01-31T12:30Z", "2020-01-31T12:30:00.000Z"),
            ("2020-01-31", "2020-01-31T00:00:00.000Z"),
            ("2020-01-31Z", "2020-01-31T00:00:00.000Z"),
            ("2020-1-3", "2020-01-03T00:00:00.000Z"),
            ("2020-1-31 10:30", "2020-01-31T10:30:00.000Z"),
            ("2020-1-3  9:5:7.5 -02:00", "2020-01-03T11:05:07.500Z"),
        ] {
            let date = parse_since(text).map(format_time);
            assert_eq!(date.as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn an_unclear_time_is_refused() {
        for (text, expected) in [
            ("", "expected"),
            ("7", "expected"),
            ("d", "expected"),
            ("-1d", "expected"),
            ("1h30", "expected"),
            ("1 30m", "expected"),
            ("20-01-31", "expected"),
            ("2020-02-30", "expected"),
            ("2020-01-31 12:30 CET", "expected"),
            ("2020-01-31 12:30+26", "expected"),
            ("2020-01-31 12:30+2", "expected"),
            ("2020-01-31T12:30[Europe/Paris]", "expected"),
            ("1M", "minutes or months"),
            ("1H30M", "minutes or months"),
            ("1y6m", "minutes or months"),
            ("9999999999999999999w", "expected"),
            ("19000y", "too long"),
            ("9999-01-01", "in the future"),
        ] {
            for error in [parse_since(text).unwrap_err(), parse_age(text).unwrap_err()] {
                assert!(error.contains(expected), "{text}: {error}");
            }
        }
        assert!(
            parse_until("2020-01-31")
                .unwrap_err()
                .contains("in the past")
        );
        let date = format_time(Utc::now() - TimeDelta::minutes(49 * 60 + 30));
        assert!(parse_age(&date).unwrap_err().ends_with("use 2d2h"));
    }
}
