//! Formats values as human-readable text.

use chrono::{DateTime, Utc};
use hare_seaorm::__private::redact;
pub(crate) use hare_seaorm::__private::{format_duration, format_time, pluralize};
use hare_seaorm::admin::{SubscriptionStatus, TopicPause};

/// The number of characters that [`truncate`] keeps.
const MAX_SUMMARY_CHARS: usize = 100;

/// Makes untrusted text safe for a terminal: line breaks and other control characters become
/// spaces.
pub(crate) fn sanitize(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Like [`sanitize`], but also redacts credentials, because an error may quote a URL.
pub(crate) fn sanitize_error(error: &str) -> String {
    sanitize(&redact(error))
}

/// Like [`sanitize`], but returns `-` for `None`.
pub(crate) fn sanitize_or_dash(text: Option<&str>) -> String {
    text.map_or_else(|| "-".to_owned(), sanitize)
}

/// Like [`format_time`], but returns `-` for `None`.
pub(crate) fn time_or_dash(time: Option<DateTime<Utc>>) -> String {
    time.map_or_else(|| "-".to_owned(), format_time)
}

/// Like [`pluralize`], for a noun whose plural ends in `s`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    pluralize(count, noun, &format!("{noun}s"))
}

/// Shortens `text` to [`MAX_SUMMARY_CHARS`] characters, and appends `...` if it was longer.
pub(crate) fn truncate(text: &str) -> String {
    hare_seaorm::__private::truncate(text, MAX_SUMMARY_CHARS)
}

/// Returns ` (last error: ...)` with the start of `error`. It is empty for `None`.
pub(crate) fn last_error_suffix(error: Option<&str>) -> String {
    let suffix = |error| format!(" (last error: {})", truncate(&sanitize_error(error)));
    error.map(suffix).unwrap_or_default()
}

/// Describes a pause on one line: `<topic> in subscription <name> since <time> until <time>, by
/// <operator> (<reason>)`. The parts that the pause does not have are omitted.
pub(crate) fn describe_pause(pause: &TopicPause) -> String {
    let mut text = sanitize(&pause.topic);
    if let Some(name) = &pause.subscription {
        text += &format!(" in subscription {}", sanitize(name));
    }
    text += &format!(" since {}", format_time(pause.since));
    if pause.is_replay {
        text += " until a replay ends";
    } else if let Some(until) = pause.until {
        text += &format!(" until {}", format_time(until));
    }
    if let Some(operator) = &pause.operator {
        text += &format!(", by {}", sanitize(operator));
    }
    if let Some(reason) = &pause.reason {
        text += &format!(" ({})", truncate(&sanitize(reason)));
    }
    text
}

/// Describes a disabled subscription, with a further line for each of its last errors.
pub(crate) fn describe_disabled(subscription: &SubscriptionStatus) -> Option<String> {
    let disabled = subscription.disabled?;
    let success = subscription.last_success_at.map(format_time);
    let mut text = format!(
        "Disabled: {} since {} ({}), last success: {}",
        sanitize(&subscription.name),
        format_time(disabled.at),
        disabled.reason.as_str(),
        success.as_deref().unwrap_or("none recorded")
    );
    for recent in &subscription.last_errors {
        let error = sanitize_error(&recent.error);
        text += &format!("\n  {}  {error}", format_time(recent.failed_at));
    }
    Some(text)
}

/// Returns the shell command that resumes `topic`, in `subscription` or in the whole outbox.
pub(crate) fn resume_command(topic: &str, subscription: Option<&str>) -> String {
    let flag = subscription_flag(subscription);
    let end_of_flags = if topic.starts_with('-') { "-- " } else { "" };
    format!("hare-outbox resume{flag} {end_of_flags}{}", quote(topic))
}

/// Returns the option that selects `subscription`, with a leading space. It is empty for `None`.
pub(crate) fn subscription_flag(subscription: Option<&str>) -> String {
    subscription.map_or_else(String::new, |name| {
        let separator = if name.starts_with('-') { '=' } else { ' ' };
        format!(" --subscription{separator}{}", quote(name))
    })
}

/// Quotes `text` as one argument for a POSIX shell.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", sanitize(text).replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_command_quotes_its_subscription() {
        assert_eq!(
            resume_command("-a", Some("-it's")),
            r"hare-outbox resume --subscription='-it'\''s' -- '-a'"
        );
    }

    #[test]
    fn untrusted_text_is_sanitized_and_truncated() {
        assert_eq!(sanitize("a\u{1b}[2Jb\nc"), "a [2Jb c");
        assert_eq!(
            truncate(&"ä".repeat(101)),
            format!("{}...", "ä".repeat(100))
        );
        assert_eq!(truncate("ä"), "ä");
    }
}
