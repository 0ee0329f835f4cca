//! The request parameters that filter events, for the list of events and for bulk actions.

use uuid::Uuid;

use crate::dashboard::json::display_value;
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::view::View;
use crate::error::ConfigError;
use crate::logs::redaction::redact;
use crate::outbox::topics::{TopicFilter, TopicPattern};
use crate::store::inspect::search::{SearchFilter, State};

/// The maximum length of an error or a header in a search link, in characters.
const MAX_SEARCH_TEXT_CHARS: usize = 200;

/// The choices of the `state` filter: the parameter's value, the label, and the selected state.
pub(super) const STATE_CHOICES: [(&str, &str, Option<State>); 5] = [
    ("", "All", None),
    ("pending", "Pending", Some(State::Pending)),
    ("retrying", "Retrying", Some(State::Retrying)),
    ("dead", "Dead letters", Some(State::Dead)),
    ("delivered", "Delivered", Some(State::Delivered)),
];

/// The parameter that selects one topic by name. A `*` in its value is literal, whereas in the
/// `topic` parameter a trailing `*` is a wildcard.
pub(super) const EXACT_TOPIC: &str = "exact_topic";

/// The parameter that selects the events of one transaction by its id.
pub(super) const TRANSACTION: &str = "transaction";

/// The parameter that selects the events with one header, as `name=value`.
pub(super) const HEADER: &str = "header";

/// The name and the label of each filter parameter.
const FILTERS: [(&str, &str); 8] = [
    ("state", "Status"),
    ("topic", "Topic"),
    (EXACT_TOPIC, "Exact topic"),
    ("key", "Ordering key"),
    ("q", "Search"),
    ("body", "Payload or headers"),
    (HEADER, "Header"),
    (TRANSACTION, "Transaction"),
];

/// Returns the name and value of the parameter that selects `topic` and no other topic.
pub(super) fn topic_param(topic: &str) -> (&str, &str) {
    let name = if topic.contains('*') {
        EXACT_TOPIC
    } else {
        "topic"
    };
    (name, topic)
}

/// Returns the value of [`HEADER`] that finds this header. Returns `None` if there is none, or if
/// it is too long for a link. Databases agree only on the text of strings and integers.
pub(super) fn header_filter(name: &str, value: &str) -> Option<String> {
    let is_comparable = value.starts_with('"') || value.parse::<i64>().is_ok();
    let text = display_value(value);
    let is_plain = text.trim() == text && !text.starts_with('"');
    let filter = format!("{name}={}", if is_plain { &text } else { value });
    let fits = filter.chars().count() <= MAX_SEARCH_TEXT_CHARS;
    let is_name = name.trim() == name && !name.contains(['=', '\0']);
    (is_comparable && fits && is_name && !text.contains('\0')).then_some(filter)
}

/// Returns the search text that finds the events that failed with `error`.
///
/// The text is a prefix of `error` that ends before the first redacted credential. The text goes
/// into a link, so it must not contain the credential. It cannot contain the `…` that replaces the
/// credential either, because the search runs on the stored, unredacted error.
pub(super) fn error_search_text(error: &str) -> String {
    let prefix: String = redact(error)
        .chars()
        .zip(error.chars())
        .take_while(|(redacted, original)| redacted == original)
        .map(|(character, _)| character)
        .take(MAX_SEARCH_TEXT_CHARS)
        .collect();
    prefix.trim().to_owned()
}

/// Parses the topic filter of the request. It does not call [`TopicPattern::parse`], which rejects
/// `?`, because users must be able to search for a topic that contains `?`.
fn topic_pattern(view: &View<'_>) -> Result<Option<TopicPattern>, ConfigError> {
    let pattern = match (view.params.get("topic"), view.params.get(EXACT_TOPIC)) {
        (None, exact) => return Ok(exact.map(|name| TopicPattern::Name(name.to_owned()))),
        (Some(pattern), None) => pattern,
        (Some(_), Some(_)) => {
            let problem = "`topic` and `exact_topic` cannot be used together";
            return Err(ConfigError::new(problem));
        }
    };
    match pattern.split_once('*') {
        None => Ok(Some(TopicPattern::Name(pattern.to_owned()))),
        Some((prefix, "")) => Ok(Some(TopicPattern::Prefix(prefix.to_owned()))),
        Some(_) => Err(ConfigError::new(format!(
            "the topic filter `{pattern}` is not valid: `*` is allowed only at the end; to find a topic \
             that contains `*`, use the Search field"
        ))),
    }
}

/// Builds the search filter from the request's parameters. Fails if one of them is invalid.
///
/// `state` is ignored for an audit log table, whose events are never delivered.
pub(super) fn parse_filter(view: &View<'_>) -> Result<SearchFilter, ConfigError> {
    let state = if view.admin.is_audit_log() {
        None
    } else {
        let value = view.params.get("state").unwrap_or_default();
        let choice = STATE_CHOICES.iter().find(|(known, ..)| *known == value);
        let unknown =
            || ConfigError::new(format!("the status `{value}` is unknown: select another"));
        let &(.., state) = choice.ok_or_else(unknown)?;
        state
    };
    let topics = TopicFilter {
        included: topic_pattern(view)?.map(|pattern| vec![pattern]),
        ..TopicFilter::default()
    };
    let parse_transaction_id = |text: &str| {
        text.parse::<Uuid>().map_err(|_| {
            ConfigError::new(format!(
                "the transaction id `{text}` is not a UUID: copy it from an event's headers"
            ))
        })
    };
    let parse_header = |text: &str| match text.split_once('=') {
        Some((name, value)) => {
            // PostgreSQL would reject a NUL, which a quoted value can have as an escape.
            let value = display_value(value.trim()).replace('\0', "\u{fffd}");
            Ok((name.trim().to_owned(), value))
        }
        None => Err(ConfigError::new(format!(
            "the header filter `{text}` is not valid: enter a name and a value, as in \
             `user=barbara`"
        ))),
    };
    let param = |name| view.params.get(name);
    Ok(SearchFilter {
        header: param(HEADER).map(parse_header).transpose()?,
        transaction_id: param(TRANSACTION).map(parse_transaction_id).transpose()?,
        covers_subscriptions: view.covers_subscriptions(),
        state,
        topics,
        ordering_key: param("key").map(str::to_owned),
        text: param("q").map(str::to_owned),
        body: param("body").map(str::to_owned),
        ..SearchFilter::default()
    })
}

/// Returns the request's filter parameters, to carry them over to a link or a form.
pub(super) fn filter_params<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let with_value = |(name, _)| Some((name, view.params.get(name)?));
    FILTERS.into_iter().filter_map(with_value)
}

/// Describes each filter of the request except the status, as in `Topic: mail.*`. The values of
/// the parameters in `secret` are left out.
pub(super) fn describe_filters(view: &View<'_>, secret: &[&str]) -> Vec<String> {
    let describe = |(name, label): &(&str, &str)| {
        let value = quote_if_needed(view.params.get(name)?);
        let value = if secret.contains(name) {
            "(not recorded)"
        } else {
            &value
        };
        Some(format!("{label}: {value}"))
    };
    FILTERS[1..].iter().filter_map(describe).collect()
}

/// Like [`filter_params`], but omits the parameter named `excluded`.
pub(super) fn filter_params_except<'a>(
    view: &View<'a>,
    excluded: &str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    filter_params(view).filter(move |(name, _)| *name != excluded)
}
