//! Builds compile errors, including "did you mean" suggestions for misspelled names.

use std::fmt::Display;

use darling::Error;
use darling::error::Accumulator;
use proc_macro2::Span;

/// The maximum number of names that a message lists, to keep it readable in a terminal. All capture
/// options must fit.
const MAX_LISTED_NAMES: usize = 40;

/// Returns a compile error that points at `span`.
pub(crate) fn error(span: Span, message: impl Display) -> Error {
    Error::custom(message).with_span(&span)
}

/// Collects compile errors.
pub(crate) trait Report {
    /// Adds an [`error`] that points at `span`.
    fn report(&mut self, span: Span, message: impl Display);
}

impl Report for Accumulator {
    fn report(&mut self, span: Span, message: impl Display) {
        self.push(error(span, message));
    }
}

/// Returns a message such as "unknown attribute `topc`; did you mean `topic`?", where `kind` is
/// "attribute". If no name in `known` is similar, the message lists the known names instead.
pub(crate) fn unknown_name_message(name: &str, kind: &str, known: &[&str]) -> String {
    let list = quoted_list(known);
    match suggest(name, known) {
        Some(suggestion) => format!("unknown {kind} `{name}`; did you mean `{suggestion}`?"),
        None if known.len() == 1 => format!("unknown {kind} `{name}`; expected {list}"),
        None => format!("unknown {kind} `{name}`; expected one of {list}"),
    }
}

/// Returns the entry of `known` that the user most likely meant by `name`, if any.
///
/// Prefers the entry with the smallest edit distance. The distance may be at most a third of the
/// longer string's length, but one edit is always allowed. If no entry is that close and `name` is
/// at least three bytes long, returns the first entry that starts with `name`.
pub(crate) fn suggest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let closest = known
        .iter()
        .map(|candidate| (strsim::damerau_levenshtein(name, candidate), *candidate))
        .filter(|(distance, candidate)| *distance <= (name.len().max(candidate.len()) / 3).max(1))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate);
    // Edit distance alone would not suggest `before_and_after` for `before`.
    let extends_name = |candidate: &&str| name.len() >= 3 && candidate.starts_with(name);
    closest.or_else(|| known.iter().copied().find(extends_name))
}

/// Formats `names` as "`a`, `b`". Names beyond [`MAX_LISTED_NAMES`] are replaced with an ellipsis.
pub(crate) fn quoted_list(names: &[impl Display]) -> String {
    let listed = names
        .iter()
        .take(MAX_LISTED_NAMES)
        .map(|name| format!("`{name}`"));
    let ellipsis = (names.len() > MAX_LISTED_NAMES).then(|| "…".to_owned());
    listed.chain(ellipsis).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_gets_a_suggestion() {
        let known = [
            "topic",
            "payload",
            "ordering_key",
            "before_and_after",
            "app",
        ];
        assert_eq!(suggest("topc", &known), Some("topic"));
        assert_eq!(suggest("paylaod", &known), Some("payload"));
        assert_eq!(suggest("ordering_keys", &known), Some("ordering_key"));
        assert_eq!(suggest("ap", &known), Some("app"));
    }

    #[test]
    fn a_prefix_gets_a_suggestion() {
        let known = ["after", "before_and_after"];
        assert_eq!(suggest("before", &known), Some("before_and_after"));
        assert_eq!(suggest("be", &known), None);
    }

    #[test]
    fn the_closest_candidate_is_suggested() {
        assert_eq!(
            suggest("insrt", &["update", "insert", "inserts"]),
            Some("insert")
        );
    }

    #[test]
    fn known_names_are_listed_if_none_is_similar() {
        assert_eq!(
            unknown_name_message("colour", "attribute", &["topic", "app"]),
            "unknown attribute `colour`; expected one of `topic`, `app`"
        );
    }

    #[test]
    fn a_long_list_is_truncated() {
        let names = vec!["word"; MAX_LISTED_NAMES + 1];
        assert!(quoted_list(&names).ends_with("`word`, …"));
    }
}
