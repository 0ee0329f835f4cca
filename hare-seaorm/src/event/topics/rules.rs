//! Finds the per-topic rules, such as policies and routes, that can never match.

use std::iter::zip;
use std::sync::Arc;

use super::set::TopicSet;
use super::{TopicPattern, quote, quote_list};
use crate::event::glob::Glob;

/// A list of rules, of which the first that matches a topic applies.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rules {
    pub(crate) list: Vec<Rule>,
    /// For a router, the rules of each of its deliveries.
    pub(crate) nested: Vec<Rules>,
}

/// A pattern that the application has configured.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    /// The name of the method that added it.
    option: &'static str,
    pattern: String,
    glob: Arc<Glob>,
    /// The index of the [nested](Rules::nested) rules that its topics go on to.
    target: Option<usize>,
}

impl Rule {
    /// Describes a router's route to the delivery `target`. Returns `None` for an invalid pattern.
    pub(crate) fn route(option: &'static str, pattern: &str, target: usize) -> Option<Self> {
        Some(Self {
            option,
            pattern: pattern.to_owned(),
            glob: Arc::new(Glob::parse(pattern).ok()?),
            target: Some(target),
        })
    }

    /// Explains why this rule gets none of `topics`.
    fn problem(&self, topics: &TopicSet, earlier: &[Self]) -> String {
        let rule = format!("`{}` for {}", self.option, quote(&self.pattern));
        let own = topics.select(&self.glob, &[]);
        if own.is_empty() {
            return format!(
                "{rule} matches no topic that reaches it: unless it is meant for another relay, \
                 check it against the topic filters, outer routes and overrides of subscriptions"
            );
        }
        let shadowing = earlier
            .iter()
            .filter(|other| !own.select(&other.glob, &[]).is_empty());
        format!(
            "{rule} is shadowed by {}: remove it, or reorder or narrow the patterns",
            quote_list(&Vec::from_iter(shadowing.map(|other| &other.pattern)))
        )
    }
}

impl Rules {
    /// Describes the patterns of the method `option`, which must be in order of precedence.
    pub(crate) fn new(
        option: &'static str,
        patterns: impl IntoIterator<Item = TopicPattern>,
    ) -> Self {
        let rule = |pattern: TopicPattern| Rule {
            option,
            pattern: pattern.to_string(),
            glob: pattern.to_glob(),
            target: None,
        };
        Self {
            list: patterns.into_iter().map(rule).collect(),
            nested: Vec::new(),
        }
    }

    /// Returns a message for each rule that applies to none of `topics`.
    pub(crate) fn unreachable(&self, topics: &TopicSet) -> Vec<String> {
        let globs = Vec::from_iter(self.list.iter().map(|rule| Arc::clone(&rule.glob)));
        let mut passed_on = vec![TopicSet::default(); self.nested.len()];
        let mut problems = Vec::new();
        let all = TopicSet::all();
        for (index, rule) in self.list.iter().enumerate() {
            let share_of = |topics: &TopicSet| topics.select(&rule.glob, &globs[..index]);
            // A fallback is no mistake just because the current topics do not need it.
            let relevant = if rule.pattern == "*" { &all } else { topics };
            if share_of(relevant).is_empty() {
                problems.push(rule.problem(relevant, &self.list[..index]));
            } else if let Some(target) = rule.target {
                passed_on[target].add(share_of(topics));
            }
        }
        for (rules, topics) in zip(&self.nested, &passed_on) {
            if !rules.list.is_empty() && !topics.is_empty() {
                problems.extend(rules.unreachable(topics));
            }
        }
        problems
    }
}
