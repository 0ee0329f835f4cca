//! The notice that reports the result of an action, on the page that the action redirects to.
//!
//! The redirect has the result in its `done` parameter, as `<action>-<count>`, and in a cookie. The
//! notice needs both, and showing it clears the cookie. It therefore appears once, also without
//! JavaScript, and not on the pages of other tabs.

use axum::http::{HeaderMap, HeaderValue, header};
use maud::{Html, html};

use super::format::pluralize;

const COOKIE: &str = "hare_notice";

/// Returns the `Set-Cookie` value that enables the notice for `result`, or disables it for `None`.
pub(super) fn cookie(result: Option<&str>) -> Option<HeaderValue> {
    let (value, seconds) = result.map_or(("", 0), |result| (result, 60));
    let cookie = format!("{COOKIE}={value}; Max-Age={seconds}; HttpOnly; SameSite=Lax");
    cookie.try_into().ok()
}

/// Returns true if the browser with these request headers has yet to see the notice for `result`.
pub(super) fn is_unseen(headers: &HeaderMap, result: &str) -> bool {
    let expected = format!("{COOKIE}={result}");
    (headers.get_all(header::COOKIE).iter())
        .flat_map(|cookies| cookies.as_bytes().split(|&byte| byte == b';'))
        .any(|cookie| cookie.trim_ascii() == expected.as_bytes())
}

/// Renders the notice for `result`, such as `retry-3`. Returns `None` for an unknown result.
pub(super) fn render(result: &str) -> Option<Html> {
    let (action, count) = result.split_once('-')?;
    let count: u64 = count.parse().ok()?;
    let events = pluralize(count, "event", "events");
    let dead_letters = pluralize(count, "dead letter", "dead letters");
    let text: &str = match (action, count) {
        ("retry", 0) => "No events were retried: they are already due or no longer failed",
        ("retry", _) => &format!("Queued {events} for retry"),
        ("probe", 0) => "Asked the relays to probe the receiver. No events were in backoff",
        ("probe", _) => {
            &format!("Asked the relays to probe the receiver, and queued {events} for retry")
        }
        ("unrecorded_probe", _) => &format!(
            "Queued {events} for retry. No probe was requested, because the outage has ended"
        ),
        ("dead_letter", 0) => {
            "No events were dead-lettered: they are in flight or no longer retrying"
        }
        ("dead_letter", _) => &format!("Dead-lettered {events}"),
        ("delete", _) => &format!("Deleted {dead_letters}"),
        ("cancel", _) => "Scheduled event cancelled",
        ("resend", _) => "Event queued. A relay sends it again",
        ("pause", _) => "Topic paused. Relays stop claiming its events within a second",
        ("unmatched_pause", _) => {
            "The pause is active, but it matches no recently used topic. Check its spelling on the \
             Topics page"
        }
        ("resume", 0) => "The topic was not paused",
        ("resume", _) => "Topic resumed",
        ("still_paused", 0) => "There is no such pause, but another pause still holds the topic",
        ("still_paused", _) => {
            "The pause has ended, but another pause still holds the topic. The Topics page lists it"
        }
        ("enable", 0) => "The subscription was not disabled",
        ("enable", _) => "Subscription enabled",
        _ => return None,
    };
    let is_problem = matches!(action, "unmatched_pause" | "still_paused");
    Some(html! { p.done.problem[is_problem] role="status" { (text) "." } })
}
