//! Reads a webhook's HTTP response and converts it to an error and a report.

use std::error::Error as StdError;
use std::time::{Duration, SystemTime};

use chrono::DateTime;
use itertools::Itertools;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Response, StatusCode};
use tokio::time::{Instant, timeout_at};

use super::endpoints::Outcome;
use crate::delivery::DeliveryError;
use crate::logs::Chain;
use crate::logs::redaction::{redact_with, replace_secrets};

/// The maximum length of a string in a report.
const MAX_REPORT_CHARS: usize = 4000;

/// The maximum length of the body excerpt in an error.
const MAX_EXCERPT_CHARS: usize = 500;

/// The maximum size of the stored body. It fits [`MAX_REPORT_CHARS`] characters, each of which
/// takes up to four bytes in UTF-8.
const MAX_STORED_BYTES: usize = MAX_REPORT_CHARS * 4;

/// The size at which reading a body stops.
///
/// Reading continues past [`MAX_STORED_BYTES`] and discards the excess, because a connection can be
/// reused only if the body was read to its end.
const MAX_READ_BYTES: usize = 64 * 1024;

/// The timeout for reading a body.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The shortest pause after a 429 response with `Retry-After`. The response counts as no attempt,
/// so a delay of zero or a date in the past would otherwise cause a busy loop.
const MIN_RATE_LIMIT_PAUSE: Duration = Duration::from_secs(1);

/// The pause of a per-customer endpoint after a 429 response without a valid `Retry-After`.
const DEFAULT_RATE_LIMIT_PAUSE: Duration = Duration::from_secs(5);

/// The parts of an HTTP response that the delivery needs.
#[derive(Debug)]
pub(super) struct WebhookResponse {
    status: StatusCode,
    /// The parsed `Retry-After` header, regardless of the status.
    retry_after: Option<Duration>,
    has_invalid_retry_after: bool,
    /// The first [`MAX_STORED_BYTES`] of the body.
    body: String,
}

impl WebhookResponse {
    /// Reads `response` until its body ends, or until [`MAX_READ_BYTES`], [`READ_TIMEOUT`] or
    /// `deadline` is reached.
    ///
    /// If reading fails, the partial body is kept. The status alone determines whether the event
    /// was delivered.
    pub(super) async fn read(mut response: Response, deadline: Instant) -> Self {
        let status = response.status();
        let retry_after = parse_retry_after(response.headers(), SystemTime::now());
        let has_invalid_retry_after =
            retry_after.is_none() && response.headers().contains_key(RETRY_AFTER);
        let mut body = Vec::new();
        let deadline = deadline.min(Instant::now() + READ_TIMEOUT);
        match timeout_at(deadline, read_body(&mut response, &mut body)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => log_incomplete_body(&error.without_url()),
            Err(elapsed) => log_incomplete_body(&elapsed),
        }
        Self {
            status,
            retry_after,
            has_invalid_retry_after,
            body: String::from_utf8_lossy(&body).into_owned(),
        }
    }

    pub(super) fn is_success(&self) -> bool {
        self.status.is_success()
    }

    /// Redacts `secrets` in the body, which both the error and the report quote. The body of a
    /// success keeps its URLs, because applications parse it.
    pub(super) fn redact(&mut self, secrets: Vec<String>) {
        self.body = if self.is_success() {
            replace_secrets(std::mem::take(&mut self.body), &secrets)
        } else {
            redact_with(&self.body, secrets)
        };
    }

    /// Returns `true` for status 502, 503 or 504, which mean that the server behind a gateway or
    /// load balancer is unavailable.
    fn is_gateway_error(&self) -> bool {
        matches!(self.status.as_u16(), 502..=504)
    }

    /// Returns the delay that the receiver requested with `Retry-After`. The header is ignored
    /// unless the status is 429 or 503.
    fn requested_delay(&self) -> Option<Duration> {
        match self.status {
            StatusCode::TOO_MANY_REQUESTS => Some(self.retry_after?.max(MIN_RATE_LIMIT_PAUSE)),
            StatusCode::SERVICE_UNAVAILABLE => self.retry_after,
            _ => None,
        }
    }

    /// Classifies the response by its effect on a per-customer endpoint.
    pub(super) fn outcome(&self) -> Outcome {
        let is_rate_limit = self.status == StatusCode::TOO_MANY_REQUESTS;
        match self.requested_delay() {
            Some(delay) if is_rate_limit => Outcome::RateLimited(delay),
            // The event fails, because some endpoints respond like this permanently, for example
            // when their plan has expired.
            None if is_rate_limit => Outcome::Unavailable(DEFAULT_RATE_LIMIT_PAUSE),
            // A 503 with a delay below one second counts as a gateway error. Otherwise it would
            // reset the breaker's failure count while hardly pausing anything.
            Some(delay) if delay.as_secs() > 0 => Outcome::Unavailable(delay),
            _ if self.is_gateway_error() => Outcome::Unreachable,
            _ => Outcome::Responded,
        }
    }

    /// Returns the error that the status represents, or `None` if the receiver accepted the event.
    ///
    /// The message identifies the receiver by `origin`, the scheme, host and port of its URL. The
    /// error also carries an excerpt of the body.
    pub(super) fn to_error(&self, origin: &str) -> Option<DeliveryError> {
        if self.status.is_success() {
            return None;
        }
        let mut message = format!("{origin} responded with {}", self.status);
        if self.has_invalid_retry_after && matches!(self.status.as_u16(), 429 | 503) {
            message += " and an invalid `Retry-After` header";
        }
        let mut error = match self.status {
            // A rate limit applies to all events, so it is not a failure of this one.
            StatusCode::TOO_MANY_REQUESTS => DeliveryError::unavailable(message),
            _ if self.is_gateway_error() => DeliveryError::busy(message),
            StatusCode::GONE => DeliveryError::failed(message).gone(),
            status if status.is_redirection() => {
                DeliveryError::failed(message + ": redirects are not followed")
            }
            _ => DeliveryError::failed(message),
        };
        let excerpt = excerpt(&self.body);
        if !excerpt.is_empty() {
            error = error.answer(excerpt);
        }
        if let Some(delay) = self.requested_delay() {
            error = error.retry_after(delay);
        }
        Some(error)
    }
}

/// Reads the body until it ends or reaches [`MAX_READ_BYTES`], and appends the first
/// [`MAX_STORED_BYTES`] to `body`.
///
/// # Cancel safety
///
/// If cancelled, `body` keeps the bytes that were read so far.
async fn read_body(response: &mut Response, body: &mut Vec<u8>) -> Result<(), reqwest::Error> {
    let mut bytes_read = 0;
    while bytes_read < MAX_READ_BYTES
        && let Some(chunk) = response.chunk().await?
    {
        let remaining = MAX_STORED_BYTES.saturating_sub(body.len());
        body.extend_from_slice(&chunk[..chunk.len().min(remaining)]);
        bytes_read += chunk.len();
    }
    Ok(())
}

/// Logs why a body was not read to its end. `error` must not contain the URL, which can be secret.
fn log_incomplete_body(error: &(dyn StdError + 'static)) {
    tracing::debug!(
        name: "hare.webhook_body_not_read",
        error = %Chain(error),
        "failed to read the body of a webhook response"
    );
}

/// Builds the JSON report of an attempt, which the relay stores in the event's report column.
///
/// `response` is `None` if there was no response, and `error` is `None` if the event was delivered.
/// The corresponding fields are then null.
pub(super) fn build_report(
    response: Option<&WebhookResponse>,
    error: Option<&DeliveryError>,
) -> serde_json::Value {
    serde_json::json!({
        "status_code": response.map(|response| response.status.as_u16()),
        "body": response.map(|response| report_text(&response.body)),
        "error": error.map(|error| report_text(&error.text())),
    })
}

/// Returns the first [`MAX_EXCERPT_CHARS`] of `body` as one line.
fn excerpt(body: &str) -> String {
    let line = body.split_whitespace().join(" ");
    line.chars().take(MAX_EXCERPT_CHARS).collect()
}

/// Truncates `text` to [`MAX_REPORT_CHARS`] and replaces each NUL, which PostgreSQL does not
/// support in JSON, with U+FFFD.
fn report_text(text: &str) -> String {
    String::from_iter(text.chars().take(MAX_REPORT_CHARS)).replace('\0', "\u{fffd}")
}

/// Returns the longest delay in the `Retry-After` headers, or `None` if there is no valid one.
///
/// A gateway can add a second header, and a proxy can join the two with a comma.
fn parse_retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let delays = headers.get_all(RETRY_AFTER).iter().filter_map(|value| {
        let value = value.to_str().ok()?.trim();
        match parse_date(value) {
            Some(date) => Some(date.duration_since(now).unwrap_or_default()),
            None => (value.split(',').map(parse_seconds))
                .try_fold(Duration::ZERO, |longest, delay| Some(longest.max(delay?))),
        }
    });
    delays.max()
}

/// Parses a decimal number of seconds. A negative one yields zero.
fn parse_seconds(text: &str) -> Option<Duration> {
    let seconds = text.trim().parse::<f64>().ok().filter(|it| !it.is_nan())?;
    // The conversion can fail only on overflow.
    Some(Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX))
}

/// Parses a date in one of the
/// [three HTTP formats](https://www.rfc-editor.org/rfc/rfc9110.html#name-date-time-formats), or in
/// that of RFC 2822 or RFC 3339.
fn parse_date(text: &str) -> Option<SystemTime> {
    let text = text.replace("UTC", "GMT");
    httpdate::parse_http_date(&text).ok().or_else(|| {
        let date = DateTime::parse_from_rfc2822(&text);
        let date = date.or_else(|_| DateTime::parse_from_rfc3339(&text));
        date.ok().map(SystemTime::from)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_in_seconds_or_a_date() {
        let now = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:07 GMT").unwrap();
        let wait = |value: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            parse_retry_after(&headers, now).map(|wait| wait.as_secs())
        };
        for (value, seconds) in [
            ("0", Some(0)),
            ("120", Some(120)),
            (" 7 ", Some(7)),
            ("99999999999999999999999", Some(u64::MAX)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(30)),
            ("Sunday, 06-Nov-94 08:49:37 GMT", Some(30)),
            ("Sun Nov  6 08:49:37 1994", Some(30)),
            ("Sun, 06 Nov 1994 08:49:00 GMT", Some(0)),
            ("", None),
            ("-1", Some(0)),
            ("1.5", Some(1)),
            ("600, 60", Some(600)),
            ("Sun, 06 Nov 1994 09:49:37 +0100", Some(30)),
            ("1994-11-06T08:49:37Z", Some(30)),
            ("1901-01-01T00:00:00Z", Some(0)),
            ("Nov 6, 1994", None),
            ("soon", None),
        ] {
            assert_eq!(wait(value), seconds, "{value}");
        }
        assert_eq!(parse_retry_after(&HeaderMap::new(), now), None);
    }

    #[test]
    fn the_outcome_depends_on_the_status_and_on_retry_after() {
        let minute = Duration::from_secs(60);
        for (status, seconds, outcome) in [
            (204, Some(60), Outcome::Responded),
            (500, Some(60), Outcome::Responded),
            (429, None, Outcome::Unavailable(DEFAULT_RATE_LIMIT_PAUSE)),
            (429, Some(0), Outcome::RateLimited(MIN_RATE_LIMIT_PAUSE)),
            (429, Some(60), Outcome::RateLimited(minute)),
            (503, Some(60), Outcome::Unavailable(minute)),
            (503, Some(0), Outcome::Unreachable),
            (503, None, Outcome::Unreachable),
            (502, Some(60), Outcome::Unreachable),
        ] {
            let response = WebhookResponse {
                status: StatusCode::from_u16(status).unwrap(),
                retry_after: seconds.map(Duration::from_secs),
                has_invalid_retry_after: false,
                body: String::new(),
            };
            assert_eq!(response.outcome(), outcome, "{response:?}");
        }
    }

    #[test]
    fn an_excerpt_is_one_short_line() {
        assert_eq!(excerpt("<p>no\r\n\tsuch  key</p>"), "<p>no such key</p>");
        let long = "é ".repeat(5000);
        assert_eq!(excerpt(&long).chars().count(), 500);
    }

    #[test]
    fn report_text_is_truncated_by_characters_and_has_no_nul() {
        let body = format!("\0{}", "é".repeat(5000));
        let text = report_text(&body);
        assert_eq!(text.chars().count(), 4000);
        assert!(text.starts_with("\u{fffd}é"));
    }
}
