//! Per-topic policies for whether a dead letter blocks its ordering key.

use itertools::Itertools;

use crate::event::topics::shadowed_rule;
use crate::outbox::topics::TopicPattern;

/// Determines whether a dead letter blocks the later events of its ordering key.
///
/// Set it with [`OutboxRelay::dead_letter_policy`](crate::relay::OutboxRelay::dead_letter_policy).
#[doc(alias = "head-of-line blocking")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DeadLetterPolicy {
    /// Later events of the key wait until the dead letter is retried or deleted, which preserves
    /// their order.
    #[default]
    Block,
    /// Later events of the key are delivered without the dead letter. If you
    /// [retry](crate::admin::DeadLetters::retry) the dead letter, it arrives out of order.
    Skip,
}

/// The dead letter policies of a relay, in the order in which they were added. An invalid pattern
/// is stored as its error message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::relay) struct Policies(Vec<(Result<TopicPattern, String>, DeadLetterPolicy)>);

impl Policies {
    pub(in crate::relay) fn add(&mut self, text: &str, policy: DeadLetterPolicy) {
        self.0.push((TopicPattern::parse(text), policy));
    }

    pub(in crate::relay) fn problems(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(pattern, policy)| match pattern {
            Err(problem) => Some(format!("`dead_letter_policy` {problem}")),
            Ok(pattern) => {
                let (first, applied) = self.by_precedence().find(|(it, _)| it.covers(pattern))?;
                let (pattern, first) = (pattern.to_string(), first.to_string());
                (applied != *policy).then(|| shadowed_rule("dead_letter_policy", &pattern, &first))
            }
        })
    }

    /// Returns the policy for `topic`.
    pub(in crate::relay) fn of(&self, topic: &str) -> DeadLetterPolicy {
        self.by_precedence()
            .find(|(pattern, _)| pattern.matches(topic))
            .map_or_else(DeadLetterPolicy::default, |(_, policy)| policy)
    }

    /// Returns the exact names and then the prefixes, each in the order in which they were added.
    fn by_precedence(&self) -> impl Iterator<Item = (&TopicPattern, DeadLetterPolicy)> {
        self.0
            .iter()
            .filter_map(|(pattern, policy)| Some((pattern.as_ref().ok()?, *policy)))
            .sorted_by_key(|(pattern, _)| matches!(pattern, TopicPattern::Prefix(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_name_takes_precedence_and_otherwise_the_first_match_applies() {
        use DeadLetterPolicy::{Block, Skip};
        let mut policies = Policies::default();
        policies.add("mail.*", Skip);
        policies.add("*", Block);
        policies.add("mail.x", Block);
        assert_eq!(policies.of("mail.bill.sent"), Skip);
        assert_eq!(policies.of("mail.x"), Block);
        assert_eq!(policies.of("other"), Block);
        assert_eq!(Policies::default().of("other"), Block);
        assert_eq!(policies.problems().count(), 0);
        policies.add("a*b", Skip);
        let problem = policies.problems().next().unwrap();
        assert!(problem.contains("`dead_letter_policy` contains the invalid pattern `a*b`"));
    }
}
