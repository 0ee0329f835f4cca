//! Matches topic patterns, and suggests corrections for mistyped ones.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::text::sanitize;

/// The maximum number of topics that a hint lists.
const MAX_LISTED_TOPICS: usize = 20;

/// The maximum number of typos in a topic for which a correction is suggested.
const MAX_TYPOS: usize = 2;

/// Returns whether `topic` matches one of the `patterns`.
pub(crate) fn matches_any(patterns: &[String], topic: &str) -> bool {
    patterns.iter().any(|pattern| is_match(pattern, topic))
}

fn is_match(pattern: &str, topic: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => topic.starts_with(prefix),
        None => topic == pattern,
    }
}

/// Returns a warning with a hint if `pattern` matches none of the `known` topics.
pub(crate) fn unknown_topic_warning(pattern: &str, known: &BTreeSet<String>) -> Option<String> {
    if known.iter().any(|topic| is_match(pattern, topic)) {
        return None;
    }
    let mut warning = format!(
        "warning: `{}` matches no recently used topic\n",
        sanitize(pattern)
    );
    if let Some(suggestion) = suggest(pattern, known) {
        warning += &format!("hint: did you mean `{}`?\n", sanitize(&suggestion));
    } else if !known.is_empty() {
        let listed: Vec<_> = known
            .iter()
            .take(MAX_LISTED_TOPICS)
            .map(|topic| sanitize(topic))
            .collect();
        let ellipsis = if known.len() > MAX_LISTED_TOPICS {
            ", ..."
        } else {
            ""
        };
        warning += &format!(
            "hint: recently used topics: {}{ellipsis}\n",
            listed.join(", ")
        );
    }
    Some(warning)
}

/// Returns a pattern that resembles `pattern` and matches a `known` topic.
fn suggest(pattern: &str, known: &BTreeSet<String>) -> Option<String> {
    let topics = known.iter().map(String::as_str);
    let prefixes = topics.clone().flat_map(prefixes_of);
    if let Some(prefix) = pattern.strip_suffix('*') {
        return closest(prefix, prefixes).map(|prefix| format!("{prefix}*"));
    }
    if let Some(topic) = closest(pattern, topics) {
        return Some(topic.to_owned());
    }
    // Try adding `.*`, in case the user typed `mail` but meant `mail.*`.
    let dotted_prefixes = prefixes.filter(|prefix| prefix.ends_with('.'));
    closest(&format!("{pattern}."), dotted_prefixes).map(|prefix| format!("{prefix}*"))
}

/// Returns every non-empty prefix of `topic`, including `topic` itself.
fn prefixes_of(topic: &str) -> impl Iterator<Item = &str> {
    topic
        .char_indices()
        .map(move |(start, character)| &topic[..start + character.len_utf8()])
}

/// Returns the candidate that is most similar to `text`, ignoring case, if any is similar enough. A
/// tie goes to the longest candidate. For example, `mai.` is one typo away from both `mail` and
/// `mail.`, and the result is `mail.`.
pub(crate) fn closest<'a>(
    text: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let lowercase = text.to_lowercase();
    let length = lowercase.chars().count();
    // Allow one typo per three characters, so that a short text does not match everything.
    let max_typos = (length / 3).min(MAX_TYPOS);
    candidates
        .filter(|candidate| candidate.chars().count().abs_diff(length) <= max_typos)
        .map(|candidate| {
            (
                strsim::osa_distance(&lowercase, &candidate.to_lowercase()),
                candidate,
            )
        })
        .filter(|(typos, _)| *typos <= max_typos)
        .min_by_key(|(typos, candidate)| (*typos, Reverse(candidate.len())))
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known() -> BTreeSet<String> {
        BTreeSet::from(["bücher.neu", "mail.sent", "order.paid"].map(str::to_owned))
    }

    #[test]
    fn a_pattern_that_matches_gets_no_warning() {
        for pattern in ["*", "mail.*", "mail.sent", "mail.sent*"] {
            assert_eq!(unknown_topic_warning(pattern, &known()), None, "{pattern}");
        }
    }

    #[test]
    fn a_similar_topic_is_suggested() {
        for (typed, meant) in [
            ("Mail.*", "mail.*"),
            ("MAIL.SENT", "mail.sent"),
            ("BÜCHER.*", "bücher.*"),
            ("mial.*", "mail.*"),
            ("orders.*", "order.*"),
            ("ordr*", "order*"),
            ("mail.send", "mail.sent"),
            ("mail", "mail.*"),
        ] {
            assert_eq!(suggest(typed, &known()).as_deref(), Some(meant), "{typed}");
        }
    }

    #[test]
    fn without_a_similar_topic_the_known_ones_are_listed() {
        let warning = "warning: `sms.*` matches no recently used topic\n";
        let hint = "hint: recently used topics: bücher.neu, mail.sent, order.paid\n";
        assert_eq!(
            unknown_topic_warning("sms.*", &known()),
            Some(format!("{warning}{hint}"))
        );
        assert_eq!(
            unknown_topic_warning("sms.*", &BTreeSet::new()).as_deref(),
            Some(warning)
        );
    }
}
