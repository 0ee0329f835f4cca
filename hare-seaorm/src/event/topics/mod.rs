//! Topic patterns, and filters that select topics with them.
//!
//! A pattern is either an exact topic name or a prefix followed by `*`. `*` alone matches every
//! topic. There are no other wildcards, and matching is case-sensitive.
//!
//! Invariant: [`TopicFilter::includes`] selects exactly the same topics as the SQL built by
//! [`crate::store::sql::topics`]. The topics that wake a relay are therefore those that it claims,
//! counts and cleans up. Tested in `tests/relay/topics.rs`.

pub(crate) mod spelling;

use std::fmt;
use std::sync::Arc;

use itertools::Itertools;

use super::routes::RouteFilter;

/// The maximum length of a topic, in characters.
pub(crate) const MAX_TOPIC_CHARS: usize = 255;

/// The topic of the event that reports a [disabled](super::disabling) subscription.
pub(crate) const DISABLED_TOPIC: &str = "hare.disabled";

/// Returns whether `pattern` asks for [failure events](super::failure) or for [`DISABLED_TOPIC`].
pub(crate) fn names_failures(pattern: &str) -> bool {
    pattern.starts_with("hare.failed") || pattern.starts_with(DISABLED_TOPIC)
}

/// The most topics or invalid patterns that one message names.
const MAX_NAMED: usize = 10;

/// A pattern that matches one topic by name, or all topics with a prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TopicPattern {
    Name(String),
    /// The prefix without the trailing `*`.
    Prefix(String),
}

impl TopicPattern {
    /// Parses a pattern that a user has given.
    ///
    /// # Errors
    /// Fails if the pattern is empty, contains `?`, has a `*` anywhere but at the end, or is
    /// [mistyped](typing_mistake). The message starts with a verb, as in "contains an empty
    /// pattern", so that the caller can put an option's name in front of it.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Some(mistake) = typing_mistake(text, text.contains(',')) else {
            return Self::parse_stored(text);
        };
        let text = quote(text);
        Err(format!("contains the invalid pattern {text}: {mistake}"))
    }

    /// Like [`parse`](Self::parse), but takes commas and whitespace literally. Version 0.1.11 has
    /// stored such patterns, and topics can contain both.
    pub(crate) fn parse_stored(text: &str) -> Result<Self, String> {
        let prefix = text.strip_suffix('*');
        if text.is_empty() {
            Err(
                "contains an empty pattern: use a topic name, or a prefix followed by `*`"
                    .to_owned(),
            )
        } else if prefix.unwrap_or(text).contains(['*', '?']) {
            Err(format!(
                "contains the invalid pattern {}: use a topic name, or a prefix followed by one \
                 `*`; `?` is not supported",
                quote(text)
            ))
        } else if let Some(prefix) = prefix {
            Ok(Self::Prefix(prefix.to_owned()))
        } else {
            Ok(Self::Name(text.to_owned()))
        }
    }

    pub(crate) fn matches(&self, topic: &str) -> bool {
        match self {
            Self::Name(name) => topic == name,
            Self::Prefix(prefix) => topic.starts_with(prefix),
        }
    }

    /// Returns true if this pattern matches every topic that `other` matches.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Name(name)) => self.matches(name),
            (Self::Prefix(prefix), Self::Prefix(other)) => other.starts_with(prefix),
            (Self::Name(_), Self::Prefix(_)) => false,
        }
    }

    /// Returns true if the pattern is `*`.
    pub(crate) fn is_every_topic(&self) -> bool {
        matches!(self, Self::Prefix(prefix) if prefix.is_empty())
    }

    /// Returns whether the pattern asks for failure events. A wider one, such as `*`, does not.
    pub(crate) fn names_failures(&self) -> bool {
        let (Self::Name(text) | Self::Prefix(text)) = self;
        names_failures(text)
    }
}

/// Returns a function that tests in logarithmic time whether one of `patterns`
/// [covers](TopicPattern::covers) a pattern.
pub(crate) fn coverage(patterns: &[TopicPattern]) -> impl Fn(&TopicPattern) -> bool {
    // In this order, a pattern is directly followed by those that it covers.
    fn order(pattern: &TopicPattern) -> (&str, bool) {
        let (TopicPattern::Name(text) | TopicPattern::Prefix(text)) = pattern;
        (text, matches!(pattern, TopicPattern::Name(_)))
    }
    let mut widest = Vec::from_iter(patterns);
    widest.sort_unstable_by_key(|&pattern| order(pattern));
    widest.dedup_by(|later, earlier| earlier.covers(later));
    move |pattern| {
        let end = widest.partition_point(|own| order(own) <= order(pattern));
        widest[..end].last().is_some_and(|own| own.covers(pattern))
    }
}

/// Formats the pattern in the syntax that [`TopicPattern::parse`] accepts.
impl fmt::Display for TopicPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::Prefix(prefix) => write!(f, "{prefix}*"),
        }
    }
}

/// Selects the topics that match an included pattern and no excluded pattern, and that pass all
/// route filters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TopicFilter {
    /// `None` includes every topic, and an empty list includes none.
    pub(crate) included: Option<Vec<TopicPattern>>,
    pub(crate) excluded: Vec<TopicPattern>,
    /// Restricts the filter to the topics of one receiver. Empty for every topic.
    pub(crate) routes: Vec<Arc<RouteFilter>>,
}

impl TopicFilter {
    /// Creates a filter for the topics that match one of `patterns`.
    pub(crate) fn including(patterns: Vec<TopicPattern>) -> Self {
        Self {
            included: Some(patterns),
            ..Self::default()
        }
    }

    /// Returns true if the filter selects `topic`.
    pub(crate) fn includes(&self, topic: &str) -> bool {
        let matches_any =
            |patterns: &[TopicPattern]| patterns.iter().any(|pattern| pattern.matches(topic));
        self.included.as_deref().is_none_or(matches_any)
            && !matches_any(&self.excluded)
            && self.routes.iter().all(|route| route.includes(topic))
    }

    /// Returns true if one of `patterns` has a topic in common with the included patterns.
    pub(crate) fn overlaps(&self, patterns: &[TopicPattern]) -> bool {
        (self.included.as_ref()).is_none_or(|included| {
            included.iter().any(coverage(patterns)) || patterns.iter().any(coverage(included))
        })
    }

    /// Returns this filter with `topics` excluded as well.
    ///
    /// An included pattern is removed if one of `topics` [covers](TopicPattern::covers) it. That
    /// lets [`matches_nothing`](Self::matches_nothing) detect that no topic remains.
    pub(crate) fn without(mut self, topics: &[TopicPattern]) -> Self {
        let is_covered = coverage(topics);
        match &mut self.included {
            Some(included) => included.retain(|pattern| !is_covered(pattern)),
            None if topics.iter().any(TopicPattern::is_every_topic) => {
                self.included = Some(Vec::new());
            }
            None => {}
        }
        self.excluded.extend_from_slice(topics);
        self
    }

    /// Returns true if the list of included patterns is empty, so that no topic can match. Excluded
    /// patterns and routes are not considered.
    pub(crate) fn matches_nothing(&self) -> bool {
        self.included.as_ref().is_some_and(Vec::is_empty)
    }

    /// Describes the included patterns for `hare_operation`.
    pub(crate) fn describe(&self) -> String {
        match &self.included {
            Some(patterns) => format!("Topic: {}", patterns.iter().join(", ")),
            None => "All topics".to_owned(),
        }
    }

    /// Returns the value for `hare_operation.topic`, if the filter includes exactly one pattern.
    pub(crate) fn only_pattern(&self) -> Option<String> {
        let [pattern] = self.included.as_deref()? else {
            return None;
        };
        Some(pattern.to_string()).filter(|text| text.chars().count() <= MAX_TOPIC_CHARS)
    }
}

/// Returns the cause and the fix if `pattern` is a list or is padded, and would never match.
pub(crate) fn typing_mistake(pattern: &str, has_comma: bool) -> Option<&'static str> {
    if has_comma {
        return Some("it has a comma; pass each pattern separately");
    }
    (pattern.trim() != pattern).then_some("it starts or ends with whitespace; trim it")
}

/// Parses patterns that are stored or have been validated. Returns none if one is invalid.
pub(crate) fn stored_patterns(texts: &[String]) -> Vec<TopicPattern> {
    let patterns = texts.iter().map(|text| TopicPattern::parse_stored(text));
    patterns.collect::<Result<_, _>>().unwrap_or_default()
}

/// Parses the patterns of the configuration option named `option`.
///
/// # Errors
/// Returns a message for each of the first invalid patterns, or a single message if `texts` is
/// empty. Each message starts with the option's name.
pub(crate) fn parse_patterns(
    option: &str,
    texts: &[String],
) -> Result<Vec<TopicPattern>, Vec<String>> {
    if texts.is_empty() {
        return Err(vec![format!(
            "`{option}` is empty: pass at least one pattern, or omit the option"
        )]);
    }
    let parse = |text: &String| {
        TopicPattern::parse(text).map_err(|problem| format!("`{option}` {problem}"))
    };
    let (patterns, problems): (Vec<_>, Vec<_>) = texts.iter().map(parse).partition_result();
    if problems.is_empty() {
        Ok(patterns)
    } else {
        Err(problems.into_iter().take(MAX_NAMED).collect())
    }
}

/// Formats an untrusted topic or pattern for a message: shortened, escaped and in backticks.
pub(crate) fn quote(topic: &str) -> String {
    format!("`{}`", crate::text::truncate(topic, 80).escape_debug())
}

/// [Quotes](quote) the first of `topics`, and counts the others.
pub(crate) fn quote_list(topics: &[impl ToString]) -> String {
    let quoted = topics.iter().map(|topic| quote(&topic.to_string()));
    crate::text::join_first(quoted, MAX_NAMED)
}

/// Returns the problem that the rule of `method` for `pattern` never applies, but `earlier` does.
pub(crate) fn shadowed_rule(method: &str, pattern: &str, earlier: &str) -> String {
    let (pattern, earlier) = (quote(pattern), quote(earlier));
    format!("`{method}` for {pattern} is shadowed by {earlier}: add it first, or remove it")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patterns(texts: &[&str]) -> Vec<TopicPattern> {
        Vec::from_iter(texts.iter().map(|text| TopicPattern::parse(text).unwrap()))
    }

    impl TopicFilter {
        pub(crate) fn of_patterns(included: &[&str], excluded: &[&str]) -> Self {
            Self {
                included: Some(patterns(included)),
                excluded: patterns(excluded),
                routes: Vec::new(),
            }
        }
    }

    #[test]
    fn the_only_valid_wildcard_is_a_trailing_star() {
        for wrong in ["", "a*b", "*a", "**", "a**", "a?", "?", "a?*"] {
            let problem = TopicPattern::parse(wrong).unwrap_err();
            assert!(
                wrong.is_empty() || problem.contains(&format!("`{wrong}`")),
                "{problem}"
            );
        }
        for plain in ["a", "a_%[b].\\", "a_*", "*"] {
            TopicPattern::parse(plain).unwrap();
        }
    }

    #[test]
    fn coverage_agrees_with_a_comparison_of_all_pairs() {
        let all = patterns(&["b", "a*", "ab", "*", "a", "ab*", "abc", "aa*", "b*", "ac"]);
        for some in all.iter().cloned().powerset() {
            let is_covered = coverage(&some);
            for pattern in &all {
                let expected = some.iter().any(|own| own.covers(pattern));
                assert_eq!(is_covered(pattern), expected, "{pattern} in {some:?}");
            }
        }
    }

    #[test]
    fn without_excludes_topics_and_can_empty_the_filter() {
        let served = |included: &[&str]| TopicFilter::of_patterns(included, &[]);
        let all = TopicFilter::default;
        let remaining = served(&["mail.*", "shop.order"]).without(&patterns(&["mail.*"]));
        assert!(
            remaining.includes("shop.order")
                && !remaining.includes("mail.sent")
                && !remaining.matches_nothing()
        );
        let remaining = all().without(&patterns(&["mail.*"]));
        assert!(
            remaining.includes("shop.order")
                && !remaining.includes("mail.sent")
                && !remaining.matches_nothing()
        );
        assert!(all().without(&patterns(&["a", "*"])).matches_nothing());
        let remaining = served(&["a.b", "a.c.*"]).without(&patterns(&["a.*"]));
        assert!(remaining.matches_nothing());
        assert!(
            !served(&["a.*"])
                .without(&patterns(&["a.b"]))
                .matches_nothing()
        );
    }

    #[test]
    fn patterns_match_literally_and_case_sensitively() {
        let matches =
            |pattern: &str, topic: &str| TopicPattern::parse(pattern).unwrap().matches(topic);
        assert!(matches("library.*", "library.loan") && matches("library.*", "library."));
        assert!(!matches("library.*", "library") && !matches("library.*", "Library.loan"));
        assert!(!matches("a_*", "axb") && matches("a_*", "a_b") && !matches("a%*", "axb"));
        assert!(!matches("a", "a ") && !matches("a", "A") && matches("*", "anything"));
    }
}
