//! The topic filter options of a relay.

use crate::event::topics::names_failures;
use crate::outbox::topics::{TopicFilter, TopicPattern, parse_patterns};

/// The unparsed [topic patterns](TopicPattern) of a relay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::relay) struct Topics {
    /// `None` includes every topic.
    pub(in crate::relay) included: Option<Vec<String>>,
    /// `None` excludes no topic.
    pub(in crate::relay) excluded: Option<Vec<String>>,
}

impl Topics {
    /// Parses the patterns, or returns every problem with them.
    pub(in crate::relay) fn parse(&self) -> Result<TopicFilter, Vec<String>> {
        let mut problems = Vec::new();
        let mut parse = |option, patterns: &Option<Vec<String>>| {
            let patterns = parse_patterns(option, patterns.as_ref()?);
            patterns.map_err(|found| problems.extend(found)).ok()
        };
        let included = parse("topics", &self.included);
        let excluded = parse("exclude_topics", &self.excluded).unwrap_or_default();
        if excluded.iter().any(TopicPattern::is_every_topic) {
            problems.push("`exclude_topics` contains `*`, which excludes every topic".to_owned());
        }
        if problems.is_empty() {
            Ok(TopicFilter {
                included,
                excluded,
                ..TopicFilter::default()
            })
        } else {
            Err(problems)
        }
    }

    /// Returns the included patterns that ask for failure events.
    pub(in crate::relay) fn failure_patterns(&self) -> Vec<TopicPattern> {
        // This runs for each call of a delivery, so it does not parse all patterns.
        let texts = self.included.iter().flatten();
        let named = texts.filter(|text| names_failures(text));
        named.flat_map(|text| TopicPattern::parse(text)).collect()
    }

    /// Returns the parsed patterns. The options must have been validated.
    pub(in crate::relay) fn filter(&self) -> TopicFilter {
        // If validation was skipped and a pattern is invalid, match no topic instead of every
        // topic.
        self.parse().unwrap_or(TopicFilter::including(Vec::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(included: &[&str], excluded: &[&str]) -> Topics {
        let owned = |texts: &[&str]| Some(texts.iter().map(|text| (*text).to_owned()).collect());
        Topics {
            included: owned(included),
            excluded: owned(excluded),
        }
    }

    #[test]
    fn every_invalid_pattern_is_reported() {
        let problems = topics(&["a*b", "", "ok"], &["x?"]).parse().unwrap_err();
        assert_eq!(problems.len(), 3, "{problems:?}");
        for part in [
            "`topics` contains the invalid pattern `a*b`",
            "`topics` contains an empty",
            "`exclude_topics` contains the invalid pattern `x?`",
        ] {
            assert!(problems.join("; ").contains(part), "{part}: {problems:?}");
        }
        assert_eq!(topics(&["a"], &["b", "*"]).parse().unwrap_err().len(), 1);
        let problems = topics(&[], &[]).parse().unwrap_err();
        assert_eq!(
            problems,
            [
                "`topics` is empty: pass at least one pattern, or omit the option",
                "`exclude_topics` is empty: pass at least one pattern, or omit the option"
            ]
        );
    }
}
