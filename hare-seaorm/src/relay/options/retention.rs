//! Retention periods, and the events to which each applies. `sweep` does the deleting.
//!
//! Invariant: an event is deleted only if the most specific pattern that matches its topic sets a
//! retention period for its state.

use std::time::Duration;

use crate::outbox::topics::{TopicFilter, TopicPattern, parse_patterns};
use crate::store::operate::cleanup::{CleanupFilter, FinalState};

/// How long delivered events and dead letters stay in the outbox.
///
/// Events for which no period is set are kept forever. Pass a `Retention` to
/// [`OutboxRelay::retention`] or [`OutboxRelay::topic_retention`].
///
/// # Deleted events and history
///
/// Before the library deletes events, it records the `created_at` of the newest one in the table
/// `hare_horizon`, per outbox and topic. A [history](crate::history) may be incomplete before that
/// time, so point-in-time queries for earlier times return an error. Cleanups and deleting dead
/// letters are recorded too. The table keeps one row per topic permanently.
///
/// A failure to write the record prevents the deletion.
///
/// An outbox uses the `hare_horizon` in its own schema or database. If there is none, it uses the
/// one in the connection's default schema. All relays and readers of the outbox must then have the
/// same default schema.
///
/// [`OutboxRelay::retention`]: crate::relay::OutboxRelay::retention
/// [`OutboxRelay::topic_retention`]: crate::relay::OutboxRelay::topic_retention
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[must_use]
pub struct Retention {
    published: Option<Duration>,
    dead_lettered: Option<Duration>,
    inbox: Option<Duration>,
}

impl Retention {
    /// Creates a retention that keeps all events forever.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how long an event is kept after it is delivered.
    ///
    /// The event's idempotency key stays in use for the same period.
    ///
    /// With zero, the relay deletes each event instead of marking it as published. This gives the
    /// highest throughput, but the events cannot be inspected or replayed, and a
    /// [live feed](crate::feed) sends notices instead of them.
    pub fn published(mut self, keep: Duration) -> Self {
        self.published = Some(keep);
        self
    }

    /// Sets how long a dead letter is kept. The period must be greater than zero.
    ///
    /// Deleting a dead letter permanently discards an undelivered event, and unblocks the later
    /// events of its ordering key. A dead letter stays until its failure handlers have run.
    pub fn dead_lettered(mut self, keep: Duration) -> Self {
        self.dead_lettered = Some(keep);
        self
    }

    /// Sets how long the inboxes of the relay's [`once`](crate::Subscription::once) handlers keep
    /// the id of a processed event. By default they keep it forever.
    ///
    /// A handler runs again if an event is redelivered or replayed after its id was deleted. The
    /// period must therefore be greater than zero, and at least the [`published`](Self::published)
    /// period of the handlers' topics. It applies to all topics, so pass it to
    /// [`retention`](crate::OutboxRelay::retention) and not to `topic_retention`.
    ///
    /// A running relay deletes old ids every ten minutes. It does not clean other inboxes.
    pub fn inbox(mut self, keep: Duration) -> Self {
        self.inbox = Some(keep);
        self
    }

    /// Returns the periods that are set, each with the state to which it applies.
    fn periods(self) -> impl Iterator<Item = (FinalState, Duration)> {
        let periods = [
            (FinalState::Published, self.published),
            (FinalState::DeadLettered, self.dead_lettered),
        ];
        periods
            .into_iter()
            .filter_map(|(state, keep)| Some((state, keep?)))
    }
}

/// The retentions of a relay, one per topic pattern. The pattern `*` holds the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::relay) struct Retentions(Vec<(String, Retention)>);

impl Retentions {
    /// Sets the retention for `pattern`, replacing any earlier one.
    pub(in crate::relay) fn set(&mut self, pattern: &str, retention: Retention) {
        self.0.retain(|(existing, _)| existing != pattern);
        self.0.push((pattern.to_owned(), retention));
    }

    pub(in crate::relay) fn problems(&self) -> impl Iterator<Item = String> {
        self.0.iter().flat_map(|(pattern, retention)| {
            let invalid = TopicPattern::parse(pattern)
                .err()
                .map(|problem| format!("`topic_retention` {problem}"));
            let zero = retention.dead_lettered.is_some_and(|keep| keep.is_zero()).then(|| {
                format!(
                    "the dead letter retention for `{pattern}` is zero: it must be greater than zero; omit \
                     it to keep dead letters forever"
                )
            });
            let inbox = match retention.inbox {
                Some(_) if pattern != "*" => Some(format!(
                    "the retention for `{pattern}` sets `inbox`, which applies to all topics: move \
                     it to `retention`"
                )),
                Some(keep) if keep.is_zero() => Some(
                    "the inbox retention is zero: it must be greater than zero; omit it to keep \
                     ids forever"
                        .to_owned(),
                ),
                _ => None,
            };
            invalid.into_iter().chain(zero).chain(inbox)
        })
    }

    /// Returns whether the events of all topics are deleted as soon as they are delivered.
    pub(in crate::relay) fn keeps_no_event(&self) -> bool {
        self.0.iter().any(|(pattern, _)| pattern == "*")
            && (self.0.iter()).all(|(_, retention)| retention.published == Some(Duration::ZERO))
    }

    /// Returns how long inboxes keep their ids, or `None` if they keep them forever.
    pub(in crate::relay) fn inbox(&self) -> Option<Duration> {
        let (_, default) = self.0.iter().find(|(pattern, _)| pattern == "*")?;
        default.inbox
    }

    /// Returns a message if an event of `topics` can be replayed after its id has left an inbox.
    pub(in crate::relay) fn inbox_problem(&self, topics: &[String]) -> Option<String> {
        let inbox = self.inbox()?;
        let all = self.parsed();
        let topics = parse_patterns("topics", topics).ok()?;
        let applies = |pattern: &TopicPattern, topic: &TopicPattern| {
            let is_replaced = all
                .iter()
                .any(|(other, _)| other != pattern && pattern.covers(other) && other.covers(topic));
            topic.covers(pattern) || pattern.covers(topic) && !is_replaced
        };
        let (pattern, _) = all.iter().find(|(pattern, retention)| {
            retention.published.is_none_or(|keep| keep > inbox)
                && topics.iter().any(|topic| applies(pattern, topic))
        })?;
        Some(format!(
            "the inbox retention is {inbox:?}, but the delivered events of `{pattern}` are kept \
             longer, so a replay could run the handler twice: raise or remove `inbox`, or set a \
             shorter `published`"
        ))
    }

    fn parsed(&self) -> Vec<(TopicPattern, Retention)> {
        let parse = |(pattern, retention): &(String, Retention)| {
            Some((TopicPattern::parse(pattern).ok()?, *retention))
        };
        self.0.iter().filter_map(parse).collect()
    }

    /// Returns whether any retention deletes published events.
    pub(in crate::relay) fn deletes_published(&self) -> bool {
        self.0.iter().any(|(_, it)| it.published.is_some())
    }

    /// Returns a filter for the expired events of each retention period, restricted to
    /// `relay_topics`. The filters are disjoint, because each excludes the more specific patterns.
    pub(in crate::relay) fn cleanup_filters(
        &self,
        relay_topics: &TopicFilter,
    ) -> Vec<CleanupFilter> {
        let all = self.parsed();
        let filters = all.iter().flat_map(|(pattern, retention)| {
            let more_specific = all.iter().map(|(other, _)| other);
            let more_specific =
                more_specific.filter(|other| *other != pattern && pattern.covers(other));
            let matching = TopicFilter {
                included: Some(vec![pattern.clone()]),
                excluded: more_specific.cloned().collect(),
                ..TopicFilter::default()
            };
            retention
                .periods()
                .map(move |(state, older_than)| CleanupFilter {
                    state,
                    older_than,
                    topics: vec![relay_topics.clone(), matching.clone()],
                })
        });
        filters.collect()
    }

    /// Returns the topics whose events are deleted as soon as they are delivered.
    pub(in crate::relay) fn zero_retention_topics(&self) -> Vec<TopicFilter> {
        let filters = self.cleanup_filters(&TopicFilter::default()).into_iter();
        filters
            .filter(|filter| filter.state == FinalState::Published && filter.older_than.is_zero())
            .flat_map(|filter| filter.topics.into_iter().next_back())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use itertools::Itertools;

    use super::*;
    use crate::relay::options::DAY;

    fn published(days: u32) -> Retention {
        Retention::new().published(DAY * days)
    }

    fn retentions(given: &[(&str, Retention)]) -> Retentions {
        let mut retentions = Retentions::default();
        for (pattern, retention) in given {
            retentions.set(pattern, *retention);
        }
        retentions
    }

    /// Returns the retention period in days of each filter that matches published events of
    /// `topic`.
    fn days(retentions: &Retentions, topic: &str) -> Vec<u64> {
        let filters = retentions.cleanup_filters(&TopicFilter::default());
        let matching = filters.iter().filter(|filter| {
            filter.state == FinalState::Published
                && filter.topics.iter().all(|topics| topics.includes(topic))
        });
        matching
            .map(|filter| filter.older_than.as_secs() / DAY.as_secs())
            .collect()
    }

    #[test]
    fn most_specific_pattern_applies_regardless_of_order() {
        let mut given = [
            ("*", published(7)),
            ("billing.*", published(365)),
            ("billing.test.*", published(1)),
            ("billing.test.kept", Retention::new()),
            ("billing", published(2)),
        ];
        for _ in 0..given.len() {
            given.rotate_left(1);
            let retentions = retentions(&given);
            assert_eq!(days(&retentions, "shop.order"), [7]);
            assert_eq!(days(&retentions, "billing"), [2]);
            assert_eq!(days(&retentions, "billing.paid"), [365]);
            assert_eq!(days(&retentions, "billing.test.x"), [1]);
            assert!(days(&retentions, "billing.test.kept").is_empty());
        }
    }

    #[test]
    fn most_specific_pattern_also_decides_zero_retention() {
        let given = [
            ("*", published(0)),
            ("billing.*", published(365)),
            ("billing.test", published(0)),
        ];
        let deleted = retentions(&given).zero_retention_topics();
        let is_deleted = |topic| deleted.iter().any(|topics| topics.includes(topic));
        assert_eq!(
            ["shop.order", "billing.paid", "billing.test"].map(is_deleted),
            [true, false, true]
        );
        assert!(
            retentions(&[("*", published(1))])
                .zero_retention_topics()
                .is_empty()
        );
    }

    #[test]
    fn events_without_a_retention_period_never_expire() {
        assert!(
            Retentions::default()
                .cleanup_filters(&TopicFilter::default())
                .is_empty()
        );
        let only_dead = retentions(&[
            ("*", Retention::new().dead_lettered(DAY)),
            ("a", Retention::new()),
        ]);
        let filters = only_dead.cleanup_filters(&TopicFilter::default());
        assert!(matches!(&filters[..], [filter] if filter.state == FinalState::DeadLettered));
        assert!(days(&only_dead, "a").is_empty() && days(&only_dead, "b").is_empty());
    }

    #[test]
    fn an_inbox_must_outlast_the_events_of_its_topics() {
        let retentions = retentions(&[
            ("*", Retention::new().inbox(30 * DAY)),
            ("shop.*", published(30)),
            ("shop.invoice.*", published(31)),
        ]);
        let problem = |topic: &str| retentions.inbox_problem(&[topic.to_owned()]);
        assert_eq!(problem("shop.order.*"), None);
        for (topic, pattern) in [
            ("mail", "`*`"),
            ("shop.*", "`shop.invoice.*`"),
            ("shop.invoice.paid", "`shop.invoice.*`"),
        ] {
            assert!(problem(topic).unwrap().contains(pattern), "{topic}");
        }
    }

    #[test]
    fn an_inbox_retention_is_positive_and_for_all_topics() {
        let problems = |pattern, keep| {
            let given = retentions(&[(pattern, Retention::new().inbox(keep))]);
            given.problems().join("\n")
        };
        assert_eq!(problems("*", DAY), "");
        assert!(problems("*", Duration::ZERO).contains("is zero"));
        assert!(problems("a.*", DAY).contains("move it to `retention`"));
    }

    #[test]
    fn setting_a_pattern_again_replaces_its_retention() {
        assert_eq!(
            days(
                &retentions(&[("a*", published(1)), ("a*", published(2))]),
                "ab"
            ),
            [2]
        );
    }
}
