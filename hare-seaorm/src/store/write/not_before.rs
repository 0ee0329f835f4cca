//! The header that keeps the time for which an event was scheduled.
//!
//! A failure, a deferral and parking overwrite `next_attempt_at`. Without the header, the lag of a
//! direct relay would then count from `created_at`, and include the scheduled wait.
//!
//! The header never affects when an event is due. A value before `created_at` is ignored, so it has
//! no effect on an event to which a handler has copied the headers.

use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;

use crate::event::Headers;
use crate::event::cause::parse_header;
use crate::json::JsonText;
use crate::store::sql::{Fragment, inline_number, sql};

/// Its value is the milliseconds since the Unix epoch, as a string, because a consumer may parse
/// all headers as strings. Stored events have this name.
pub(crate) const HEADER: &str = "hare-not-before-ms";

/// Returns the JSON text before the header's digits.
fn prefix() -> String {
    format!(r#""{HEADER}":""#)
}

/// Records that an event is scheduled for `time`.
pub(crate) fn stamp(headers: &mut Headers, time: DateTimeUtc) {
    // As the last header, it is the one that `restamp` finds.
    headers.retain(|name| name != HEADER);
    headers.set_string(HEADER, &time.timestamp_millis().to_string());
}

/// Changes the time of [`stamp`] in the JSON text of `headers`.
pub(in crate::store) fn restamp(headers: &mut String, time: DateTimeUtc) {
    let name = prefix();
    if let Some((before, rest)) = headers.rsplit_once(&name) {
        let after = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
        *headers = format!("{before}{name}{}{after}", time.timestamp_millis());
    }
}

/// Returns the time in the header, if there is a valid one.
pub(crate) fn read(headers: &JsonText) -> Option<DateTimeUtc> {
    DateTimeUtc::from_timestamp_millis(parse_header(headers, HEADER)?)
}

/// Returns an expression for the time in the header of the event `alias`, or null. It searches the
/// text, because a JSON function would fail the whole statement for one malformed row.
pub(in crate::store) fn expression(backend: DbBackend, alias: &str) -> Fragment {
    let name = prefix();
    let of = Fragment::text(alias);
    if backend == DbBackend::Postgres {
        return sql!(
            "CASE WHEN strpos(CAST({of}.headers AS text), '{name}') > 0\
             \n      THEN to_timestamp(CAST(substring(CAST({of}.headers AS text) FROM '{name}({digits})') AS bigint) / 1000.0) END",
            of,
            name = Fragment::text(name),
            digits = Fragment::text("[0-9]{1,15}"),
        );
    }
    // A cast to an integer reads the leading digits, and a time that is out of range is null.
    let template = match backend {
        DbBackend::MySql => {
            "timestamp '1970-01-01 00:00:00.000000' + INTERVAL CAST({text} AS SIGNED) * 1000 MICROSECOND"
        }
        _ => {
            "strftime('%Y-%m-%d %H:%M:%f000+00:00', CAST({text} AS INTEGER) / 1000.0, 'unixepoch')"
        }
    };
    let length = inline_number(name.len());
    let text = sql!(
        "SUBSTR({of}.headers, NULLIF(INSTR({of}.headers, '{name}'), 0) + {length}, 15)",
        of,
        name = Fragment::text(name),
        length,
    );
    sql!(template, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_is_frozen() {
        let time = DateTimeUtc::from_timestamp_millis(1_790_000_000_123).unwrap();
        let mut headers = Headers::default();
        stamp(&mut headers, time);
        let text = headers.to_json();
        assert_eq!(text, r#"{"hare-not-before-ms":"1790000000123"}"#);
        assert_eq!(read(&JsonText::from_trusted(text)), Some(time));
    }
}
