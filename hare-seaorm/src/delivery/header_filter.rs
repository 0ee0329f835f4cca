//! The allow-list behind every `forward_headers` option.
//!
//! Invariant: a header that the list excludes never reaches the receiver. If it cannot be removed,
//! the event fails. Tested in `tests/relay/headers.rs` and, for each transport, with
//! `tests/transports/headers.rs`.
//!
//! A `Receiver` cannot remove the ordering key from an event, because its delivery orders by it.
//! It passes its list on in a task-local instead, and a webhook applies that to the key's header.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;

use sea_orm::EntityTrait;
use serde_json::value::RawValue;
use tokio::task::futures::TaskLocalFuture;

use super::DeliveryError;
use crate::event::abbreviate;
use crate::event::cause::is_cause_header;
use crate::json::JsonText;
use crate::outbox::OutboxEvent;

/// The default prefix of the library's headers. The headers that a relay adds always have this
/// prefix, even if a transport is configured with another.
pub(super) const LIBRARY_PREFIX: &str = "hare-outbox-";

/// Selects the headers of an event that a receiver gets. The default allows all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HeaderFilter {
    /// `None` allows every header.
    allowed: Option<Vec<String>>,
}

tokio::task_local! {
    /// The list of the `Receiver` whose delivery is running.
    static ENCLOSING: HeaderFilter;
}

impl HeaderFilter {
    /// Creates a filter that allows only `names` and the headers with the [`LIBRARY_PREFIX`].
    pub(crate) fn only(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            allowed: Some(names.into_iter().map(Into::into).collect()),
        }
    }

    pub(super) fn allows_all(&self) -> bool {
        self.allowed.is_none()
    }

    /// Returns `true` if the header `name` is forwarded. ASCII case is ignored, as in HTTP.
    pub(super) fn allows(&self, name: &str) -> bool {
        self.lists(name) || has_library_prefix(name)
    }

    /// Like [`allows`](Self::allows), but without the exception for the [`LIBRARY_PREFIX`].
    pub(super) fn lists(&self, name: &str) -> bool {
        let is_listed = |other: &String| other.eq_ignore_ascii_case(name);
        (self.allowed.as_ref()).is_none_or(|allowed| allowed.iter().any(is_listed))
    }

    /// Runs `call` with this filter as the [enclosing one](Self::and_enclosing).
    pub(super) fn enclose<F: Future>(&self, call: F) -> TaskLocalFuture<Self, F> {
        ENCLOSING.scope(self.and_enclosing(), call)
    }

    /// Returns a filter that lists only the names that an enclosing `Receiver` lists too.
    pub(super) fn and_enclosing(&self) -> Self {
        let mut both = ENCLOSING.try_with(Self::clone).unwrap_or_default();
        match &mut both.allowed {
            Some(names) => names.retain(|name| self.lists(name)),
            None => both.clone_from(self),
        }
        both
    }

    /// Returns one message for each invalid name in the list.
    pub(crate) fn problems(&self) -> Vec<String> {
        let names = self.allowed.iter().flatten();
        names
            .filter_map(|name| Some(about_name("forward_headers", name, name_problem(name)?)))
            .collect()
    }

    /// Returns the allowed members of `headers`, with their values unchanged. The result is
    /// borrowed if no header is removed.
    ///
    /// # Errors
    ///
    /// Fails if there is a list and `headers` is not a JSON object.
    pub(super) fn apply<'h>(
        &self,
        headers: &'h JsonText,
    ) -> Result<Cow<'h, JsonText>, DeliveryError> {
        if self.allows_all() {
            return Ok(Cow::Borrowed(headers));
        }
        let mut members = parse_headers(headers)?;
        let stored_count = members.len();
        members.retain(|name, _| self.allows(name));
        if members.len() == stored_count {
            return Ok(Cow::Borrowed(headers));
        }
        let text = serde_json::to_string(&members).map_err(DeliveryError::failed)?;
        Ok(Cow::Owned(JsonText::from_trusted(text)))
    }

    /// Returns `event` with only the allowed headers. It is cloned only if a header is removed.
    ///
    /// # Errors
    ///
    /// Fails like [`apply`](Self::apply), or if the model does not accept the remaining headers.
    pub(super) fn apply_to_event<'e, M: OutboxEvent>(
        &self,
        event: &'e M,
    ) -> Result<Cow<'e, M>, DeliveryError> {
        let Cow::Owned(headers) = self.apply(event.headers())? else {
            return Ok(Cow::Borrowed(event));
        };
        let mut copy = event.clone();
        let column = <M::Entity as EntityTrait>::Column::from_str("headers");
        if !column.is_ok_and(|column| copy.try_set(column, headers.into()).is_ok()) {
            return Err(DeliveryError::failed(
                "cannot apply `forward_headers`: the event's headers are nested too deeply, \
                 or its model has no `headers` field of type `JsonText`",
            ));
        }
        Ok(Cow::Owned(copy))
    }
}

/// Parses an event's stored headers into names and JSON values.
///
/// # Errors
///
/// Fails if `headers` is not a JSON object.
pub(crate) fn parse_headers(
    headers: &JsonText,
) -> Result<BTreeMap<String, &RawValue>, DeliveryError> {
    // Discard the parse error, because it can quote a value.
    serde_json::from_str(headers.as_str())
        .map_err(|_| DeliveryError::failed("the event's stored headers are not a JSON object"))
}

pub(crate) fn has_library_prefix(name: &str) -> bool {
    name.get(..LIBRARY_PREFIX.len())
        .is_some_and(|prefix| prefix.eq_ignore_ascii_case(LIBRARY_PREFIX))
}

/// Returns a message if `name` is not valid in `inherit_headers`.
pub(crate) fn inherited_name_problem(name: &str) -> Option<String> {
    let is_reserved = has_library_prefix(name) || is_cause_header(name);
    let reserved = is_reserved.then_some("is reserved for the library's own headers: remove it");
    let problem = name_problem(name).or(reserved)?;
    Some(about_name("inherit_headers", name, problem))
}

fn about_name(option: &str, name: &str, problem: &str) -> String {
    let name = abbreviate(name);
    format!("the name `{}` in `{option}` {problem}", name.escape_debug())
}

/// Returns the reason if `name` is not valid in a list.
///
/// An event can have a header with any non-empty name. The other names that are rejected here are
/// far more likely to be mistakes, which would drop the intended header without notice.
fn name_problem(name: &str) -> Option<&'static str> {
    let problem = if name.is_empty() {
        "is empty: remove it"
    } else if name.contains(char::is_control) {
        "contains a control character: remove the character"
    } else if name.trim() != name {
        "starts or ends with whitespace: remove the whitespace"
    } else if name.contains('*') {
        "contains `*`, but patterns are not supported: list each header by its full name"
    } else if name.contains(',') {
        "contains a comma: pass each name as a separate item"
    } else {
        return None;
    };
    Some(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> JsonText {
        JsonText::from_text(text).unwrap()
    }

    #[test]
    fn whole_names_match_and_ascii_case_is_ignored() {
        let filter = HeaderFilter::only(["TraceParent", "é"]);
        for name in ["traceparent", "TRACEPARENT", "é", "Hare-Outbox-Replay"] {
            assert!(filter.allows(name), "{name}");
        }
        // In the last name, the prefix would end inside a character.
        for name in [
            "",
            "trace",
            "traceparent2",
            "É",
            "x-hare-outbox-a",
            "hare-outboxé",
        ] {
            assert!(!filter.allows(name), "{name}");
            assert!(HeaderFilter::default().allows(name), "{name}");
        }
    }

    #[test]
    fn the_remaining_values_are_unchanged() {
        let headers = json(r#"{"n": [0.10,  1180591620717411303424], "\u0075ser": "ada"}"#);
        let apply = |filter: HeaderFilter| filter.apply(&headers).unwrap().as_str().to_owned();
        assert_eq!(
            apply(HeaderFilter::only(["n"])),
            r#"{"n":[0.10,  1180591620717411303424]}"#
        );
        assert_eq!(apply(HeaderFilter::only(["n", "user"])), headers.as_str());
        assert_eq!(apply(HeaderFilter::only(Vec::<String>::new())), "{}");
    }

    #[test]
    fn headers_that_are_not_an_object_fail_only_with_a_list() {
        let headers = json(r#""ada""#);
        assert!(HeaderFilter::default().apply(&headers).is_ok());
        let error = HeaderFilter::only(["a"]).apply(&headers).unwrap_err();
        assert!(error.text().contains("not a JSON object") && !error.text().contains("ada"));
    }

    #[test]
    fn each_invalid_name_is_one_problem() {
        for (name, part) in [
            ("", "is empty"),
            ("a\nb", r"`a\nb` in `forward_headers` contains a control"),
            (" a", "whitespace"),
            ("trace*", "patterns"),
            ("traceparent,tracestate", "comma"),
        ] {
            let problems = HeaderFilter::only(["user name", name]).problems();
            assert!(
                problems.len() == 1 && problems[0].contains(part),
                "{part}: {problems:?}"
            );
        }
    }
}
