//! Parses query strings and forms, and builds links.
//!
//! All pages share one path, and the query string selects the page. Links consist of only a query
//! string, so they work under any prefix and behind any proxy.
//!
//! Invariant: a value that a page puts in a link or a form comes back unchanged. Browsers rewrite
//! line breaks and NUL in form fields, and [`Params::parse`] trims values. A value that would be
//! altered is therefore sent as a JSON string, together with the marker `quoted=<field name>`.
//! Tested in `tests/dashboard/round_trips.rs`.

use std::collections::HashSet;

use sha2::{Digest, Sha256};
use uuid::Uuid;

/// The name of the marker parameter. `quoted=q` means that the value of `q` is a JSON string. A
/// request can have several markers.
const QUOTED: &str = "quoted";

/// The name and the value of a parameter.
pub(super) type Param<'a> = (&'a str, &'a str);

/// The decoded name-value pairs of a query string or a form.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Params(Vec<(String, String)>);

impl Params {
    /// Parses `application/x-www-form-urlencoded` text:
    /// <https://url.spec.whatwg.org/#urlencoded-parsing>.
    ///
    /// Values are trimmed. If the text contains `quoted=<name>`, the value of `<name>` is then
    /// decoded as a JSON string.
    pub(super) fn parse(text: &str) -> Self {
        let mut pairs: Vec<(String, String)> = form_urlencoded::parse(text.as_bytes())
            .map(|(name, value)| (name.into_owned(), value.trim().to_owned()))
            .collect();
        let markers = pairs.iter().filter(|(name, _)| name == QUOTED);
        let quoted_names: HashSet<String> = markers.map(|(_, value)| value.clone()).collect();
        for (name, value) in &mut pairs {
            // Decode a marked value only if it is a JSON string. The marker is a hidden input, so
            // the form still sends it after the user has replaced the quoted value with plain text.
            if quoted_names.contains(name.as_str())
                && let Ok(unquoted) = serde_json::from_str::<String>(value.as_str())
            {
                *value = unquoted;
            }
        }
        Self(pairs)
    }

    /// Returns the first value of a parameter, or `None` if it is missing or empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.iter().find(|(key, _)| key == name)?.1.as_str();
        (!value.is_empty()).then_some(value)
    }

    /// Returns every value of a repeated parameter.
    pub(super) fn get_all(&self, name: &str) -> Vec<&str> {
        let pairs = self.0.iter().filter(|(key, _)| key == name);
        pairs.map(|(_, value)| value.as_str()).collect()
    }

    /// Returns a parameter parsed as a `T`, or `None` if it is missing or invalid.
    pub(super) fn get_parsed<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    /// Returns the name of a parameter whose value contains a NUL.
    pub(super) fn with_nul(&self) -> Option<&str> {
        let (name, _) = self.0.iter().find(|(_, value)| value.contains('\0'))?;
        Some(name)
    }

    /// Returns a link to the page that these parameters select, with the notice for `done`.
    pub(super) fn page_link(&self, done: &str) -> String {
        let pairs = self.0.iter().map(|(name, value)| (&**name, &**value));
        let pairs = pairs.filter(|(name, _)| !matches!(*name, QUOTED | "done"));
        query_link(pairs.chain([("done", done)]))
    }

    /// Returns a hash of all parameters that is the same in every process.
    pub(super) fn digest(&self) -> Uuid {
        let hash = Sha256::digest(serde_json::json!(self.0).to_string());
        Uuid::from_bytes(std::array::from_fn(|index| hash[index]))
    }
}

/// Returns true for control characters, including those that reorder bidirectional text.
pub(super) fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns true if `value` might be altered on its way through a form and [`Params::parse`].
pub(super) fn needs_quotes(value: &str) -> bool {
    value.trim() != value || value.chars().any(is_control)
}

/// Returns `value`, as a JSON string if it has control characters or surrounding whitespace.
pub(super) fn quote_if_needed(value: &str) -> String {
    if !needs_quotes(value) {
        return value.to_owned();
    }
    let escaped = value.chars().map(|character| match character {
        '"' | '\\' | '\n' | '\r' | '\t' => character.escape_default().to_string(),
        _ if is_control(character) => format!("\\u{:04x}", u32::from(character)),
        _ => character.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// Returns the marker `quoted=<name>` as a name-value pair, or `None` if `value` needs no quotes.
/// The marker tells [`Params::parse`] to undo [`quote_if_needed`] for the field `name`.
pub(super) fn quote_marker<'a>(name: &'a str, value: &str) -> Option<Param<'a>> {
    needs_quotes(value).then_some((QUOTED, name))
}

/// Returns the parameters to send for `pairs`. Omits empty values, and sends a value that needs
/// quotes as a JSON string with a `quoted` marker.
pub(super) fn outgoing_params<'a>(
    pairs: impl IntoIterator<Item = Param<'a>>,
) -> Vec<(&'a str, String)> {
    let mut params = Vec::new();
    for (name, value) in pairs.into_iter().filter(|(_, value)| !value.is_empty()) {
        params.push((name, quote_if_needed(value)));
        if let Some((marker, quoted_name)) = quote_marker(name, value) {
            params.push((marker, quoted_name.to_owned()));
        }
    }
    params
}

/// Returns a relative link, `?name=value&...`, with these parameters. Omits empty values.
pub(super) fn query_link<'a>(pairs: impl IntoIterator<Item = Param<'a>>) -> String {
    let mut link = form_urlencoded::Serializer::for_suffix("?".to_owned(), 1);
    link.extend_pairs(outgoing_params(pairs)).finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_parameters_round_trip() {
        let hostile = "a&b=c d+e%\"<ä";
        let link = query_link([("q", hostile), ("topic", ""), ("show", "events")]);
        let params = Params::parse(&link[1..]);
        assert_eq!(
            (params.get("q"), params.get("show")),
            (Some(hostile), Some("events"))
        );
        assert_eq!(params.get("topic"), None);
    }

    #[test]
    fn quoted_values_come_back_unchanged() {
        for value in [
            "a\nb",
            "a\r\n",
            "\0",
            " ",
            " \"a\\n\"",
            "a\u{202e}\u{85}b",
            "\"a\"",
        ] {
            assert!(!quote_if_needed(value).chars().any(is_control), "{value:?}");
            assert_eq!(
                Params::parse(&query_link([("q", value)])[1..]).get("q"),
                Some(value)
            );
        }
    }

    #[test]
    fn only_marked_json_strings_are_unquoted() {
        let params = Params::parse("q=+typed+&quoted=q&body=%22name%22");
        assert_eq!(params.get("q"), Some("typed"));
        assert_eq!(params.get("body"), Some("\"name\""));
    }

    #[test]
    fn a_form_is_parsed_as_browsers_encode_it() {
        let params = Params::parse("reason=it+is+down%2C+since+9&empty=&&number=7&bad=%ff");
        assert_eq!(params.get("reason"), Some("it is down, since 9"));
        assert_eq!(
            (params.get("empty"), params.get_parsed::<u64>("number")),
            (None, Some(7))
        );
        assert_eq!(params.get("bad"), Some("\u{fffd}"));
    }
}
