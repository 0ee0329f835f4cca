//! Finds the topic patterns that are probably misspelled.
//!
//! Custom events and other services can have any topic, so an unknown topic alone is no mistake. A
//! pattern is reported only if it also resembles a known topic that its consumer does not get.

use std::collections::BTreeSet;

use super::{MAX_NAMED, TopicPattern, quote};

/// The operations in the topics of captured events, and the words that users expect instead.
const SYNONYMS: [(&str, &[&str]); 3] = [
    ("inserted", &["insert", "create", "created", "added"]),
    ("updated", &["update", "changed", "modified", "edited"]),
    ("deleted", &["delete", "removed", "destroyed"]),
];

/// In a shorter topic, one different character is as likely to make another word.
const MIN_LENGTH_FOR_TYPO: usize = 8;

/// The most typos for which an operator gets a correction.
const MAX_TYPOS: usize = 2;

/// The topics that an outbox is known to have.
#[derive(Debug, Default)]
pub(crate) struct KnownTopics {
    topics: BTreeSet<String>,
    /// Each topic and each of its prefixes up to a dot, with its [`normalize`]d form.
    suggestions: Vec<(TopicPattern, String)>,
}

impl FromIterator<String> for KnownTopics {
    fn from_iter<I: IntoIterator<Item = String>>(topics: I) -> Self {
        let topics = BTreeSet::from_iter(topics);
        let prefixes: BTreeSet<&str> = topics
            .iter()
            .flat_map(|topic| topic.match_indices('.').map(|(end, _)| &topic[..=end]))
            .collect();
        let names = topics
            .iter()
            .map(|name| (TopicPattern::Name(name.clone()), normalize(name)));
        let prefixes = prefixes
            .into_iter()
            .map(|prefix| (TopicPattern::Prefix(prefix.to_owned()), normalize(prefix)));
        // The topics of rows without a tenant, which have a `~`, resemble those of some tenants.
        let suggestions = (names.chain(prefixes)).filter(|(it, _)| !it.to_string().contains('~'));
        let suggestions = suggestions.collect();
        Self {
            topics,
            suggestions,
        }
    }
}

impl KnownTopics {
    /// Adds the topics of recent events, which are never suggested.
    pub(crate) fn accepting(mut self, topics: impl IntoIterator<Item = String>) -> Self {
        self.topics.extend(topics);
        self
    }

    /// Returns a message for each of the first misspelled patterns of one consumer.
    pub(crate) fn misspellings(&self, patterns: &[TopicPattern]) -> Vec<String> {
        let misspelling = |pattern| self.misspelling(pattern, patterns);
        Vec::from_iter(patterns.iter().filter_map(misspelling).take(MAX_NAMED))
    }

    /// Returns a message if `pattern`, which is one of `all`, is misspelled.
    pub(crate) fn misspelling(
        &self,
        pattern: &TopicPattern,
        all: &[TopicPattern],
    ) -> Option<String> {
        let meant = self.suggestion(pattern, all)?;
        Some(format!(
            "no known topic matches {}; did you mean {}?",
            quote(&pattern.to_string()),
            quote(&meant.to_string())
        ))
    }

    /// Returns whether `pattern` matches a known topic.
    fn has(&self, pattern: &TopicPattern) -> bool {
        let (TopicPattern::Name(text) | TopicPattern::Prefix(text)) = pattern;
        let next = self.topics.range::<String, _>(text..).next();
        next.is_some_and(|topic| pattern.matches(topic))
    }

    /// Returns what an operator may have meant by `typed`. It allows more typos than
    /// [`misspellings`](Self::misspellings), because the caller knows that nothing has matched.
    pub(crate) fn correction(&self, typed: &str) -> Option<&TopicPattern> {
        self.closest(typed, |typed, other| {
            // Allow one typo per three characters, so that a short text does not match everything.
            let max_typos = (typed.chars().count() / 3).min(MAX_TYPOS);
            typed.chars().count().abs_diff(other.chars().count()) <= max_typos
                && strsim::osa_distance(typed, other) <= max_typos
        })
    }

    fn suggestion(&self, pattern: &TopicPattern, all: &[TopicPattern]) -> Option<&TopicPattern> {
        if self.has(pattern) {
            return None;
        }
        let closest = self.closest(&pattern.to_string(), resembles)?;
        (!all.iter().any(|own| own.covers(closest))).then_some(closest)
    }

    /// Returns the suggestion with the fewest typos among those that are similar to `text`.
    fn closest(&self, text: &str, is_similar: fn(&str, &str) -> bool) -> Option<&TopicPattern> {
        let text = normalize(text);
        let similar = (self.suggestions.iter()).filter(|(_, other)| is_similar(&text, other));
        let (closest, _) = similar.min_by_key(|(_, other)| strsim::osa_distance(&text, other))?;
        Some(closest)
    }
}

/// Removes the differences in case, in separators and between [`SYNONYMS`].
pub(crate) fn normalize(topic: &str) -> String {
    let topic = topic.to_lowercase();
    let words = topic.split(|character: char| !character.is_alphanumeric());
    let words = words.map(|word| {
        let synonyms = SYNONYMS.iter().find(|(_, words)| words.contains(&word));
        synonyms.map_or(word, |(operation, _)| operation)
    });
    words.collect()
}

/// Returns whether two texts are equal, or differ by one letter or by a swap of two. A different
/// digit means another tenant or version.
pub(crate) fn resembles(a: &str, b: &str) -> bool {
    let digits = |text: &str| text.replace(|it: char| !it.is_ascii_digit(), "");
    // One typo leaves the start or the end as it is, which is much cheaper to test.
    let (a_bytes, b_bytes) = (a.as_bytes(), b.as_bytes());
    let shares_end = a_bytes.first_chunk::<3>() == b_bytes.first_chunk()
        || a_bytes.last_chunk::<3>() == b_bytes.last_chunk();
    a == b
        || (shares_end
            && a.chars().count() >= MIN_LENGTH_FOR_TYPO
            && strsim::osa_distance(a, b) == 1
            && digits(a) == digits(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suggestion(patterns: &[&str]) -> Option<String> {
        let topics = [
            "shop.order.inserted",
            "shop.orderline.deleted",
            "tenant-7.paid",
            "mail",
        ];
        let known = KnownTopics::from_iter(topics.map(str::to_owned));
        let patterns = Vec::from_iter(patterns.iter().flat_map(|text| TopicPattern::parse(text)));
        known
            .suggestion(&patterns[0], &patterns)
            .map(ToString::to_string)
    }

    #[test]
    fn common_mistakes_get_a_suggestion() {
        for (pattern, meant) in [
            ("shop.order.created", "shop.order.inserted"),
            ("shop.Order.insert", "shop.order.inserted"),
            ("shop.orders.created", "shop.order.inserted"),
            ("shop.ordre.inserted", "shop.order.inserted"),
            ("shop.order_line.removed", "shop.orderline.deleted"),
            ("shop.orders.*", "shop.order.*"),
            ("shop.order", "shop.order.*"),
            ("Mail", "mail"),
        ] {
            assert_eq!(suggestion(&[pattern]).as_deref(), Some(meant), "{pattern}");
        }
    }

    #[test]
    fn known_and_unrelated_topics_get_none() {
        for pattern in [
            "*",
            "shop.or*",
            "mail",
            "main",
            "shop.order.paid",
            "tenant-8.paid",
        ] {
            assert_eq!(suggestion(&[pattern]), None, "{pattern}");
        }
        assert_eq!(
            suggestion(&["shop.order.created", "shop.order.inserted"]),
            None
        );
    }
}
