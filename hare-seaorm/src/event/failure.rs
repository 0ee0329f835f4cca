//! The *failure event*, which reports that an event has become a dead letter of a subscription.
//!
//! The stored topics of the subscriptions decide which dead letters get one. All relays and
//! operators therefore agree, without further state.
//!
//! Invariant: a failure event only refers to its dead letter. It has that event's tenant, but none
//! of its payload, other headers, ordering key or error. The erasure of a row therefore needs to
//! find it only to overwrite a custom column. Tested in `tests/subscriptions/failures.rs`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::subscription::{StoredSubscription, SubscriptionSet, about_subscription};
use super::topics::{DISABLED_TOPIC, TopicPattern, quote};

/// The start of a failure event's topic. The name of the dead letter's subscription follows.
pub(crate) const FAILURE_TOPIC_PREFIX: &str = "hare.failed.";

/// The payload of a failure event. Its members are part of the stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailurePayload {
    pub(crate) subscription: String,
    pub(crate) subscription_id: i64,
    pub(crate) sequence: i64,
    /// `None` if the id cannot be read.
    pub(crate) event_id: Option<Uuid>,
    pub(crate) topic: String,
}

/// A failure event that is about to be inserted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailureEvent {
    pub(crate) topic: String,
    pub(crate) payload: FailurePayload,
    pub(crate) depth: u32,
}

/// A subscription whose dead letters get failure events.
#[derive(Debug)]
pub(crate) struct WatchedSubscription {
    id: i64,
    name: String,
    failure_topic: String,
}

impl WatchedSubscription {
    /// Returns the subscription `id`, if a subscription of `set` takes its failures.
    ///
    /// After a rename, the topic keeps a former name until a subscription lists the new one,
    /// and handlers match it through [aliases](add_failure_aliases).
    pub(crate) fn find(set: &SubscriptionSet, id: i64) -> Option<Self> {
        let stored = set.get(id)?;
        let is_listed = |topic: &String| set.list.iter().any(|it| is_requested(&it.topics, topic));
        Some(Self {
            id,
            name: stored.name.to_string(),
            failure_topic: failure_topics(stored).find(is_listed)?,
        })
    }

    /// Returns the failure event of a dead letter, unless that is itself a failure event.
    pub(crate) fn failure_of(
        &self,
        sequence: i64,
        event_id: Option<Uuid>,
        topic: &str,
        depth: u32,
    ) -> Option<FailureEvent> {
        (!topic.starts_with(FAILURE_TOPIC_PREFIX)).then(|| FailureEvent {
            topic: self.failure_topic.clone(),
            payload: FailurePayload {
                subscription: self.name.clone(),
                subscription_id: self.id,
                sequence,
                event_id,
                topic: topic.to_owned(),
            },
            depth: depth.saturating_add(1),
        })
    }
}

/// Returns a message for each name in the `failures_of` of `stored` that no subscription has.
pub(crate) fn unknown_names(stored: &StoredSubscription, set: &SubscriptionSet) -> Vec<String> {
    let message = |pattern: &TopicPattern| {
        let TopicPattern::Name(topic) = pattern else {
            return None;
        };
        let name = topic.strip_prefix(FAILURE_TOPIC_PREFIX)?;
        set.known_as(name).is_none().then(|| {
            let problem = format!(
                "it takes the failures of {}, but no subscription has that name yet: check \
                 `failures_of`",
                quote(name)
            );
            about_subscription(&stored.name, &problem)
        })
    };
    stored.topics.iter().filter_map(message).collect()
}

/// Makes each name of a renamed subscription select the failure events of all its names.
pub(crate) fn add_failure_aliases(set: &mut SubscriptionSet) {
    let renamed = set.list.iter().filter(|it| !it.former_names.is_empty());
    let groups = Vec::from_iter(renamed.map(|it| Vec::from_iter(failure_topics(it))));
    for stored in &mut set.list {
        stored.failure_aliases = selected_groups(&stored.topics, &groups);
    }
}

/// Returns the `groups` of aliases in which one of `patterns` names a topic.
pub(crate) fn selected_groups(
    patterns: &[TopicPattern],
    groups: &[Vec<String>],
) -> Vec<Vec<String>> {
    let is_named = |topic: &String| is_requested(patterns, topic);
    let selected = groups.iter().filter(|group| group.iter().any(is_named));
    selected.cloned().collect()
}

/// Returns false for a failure event, or the event of a disabled subscription, that none of
/// `patterns` asks for by name.
pub(crate) fn is_requested(patterns: &[TopicPattern], topic: &str) -> bool {
    let names_it = |pattern: &TopicPattern| pattern.names_failures() && pattern.matches(topic);
    let is_notice = topic.starts_with(FAILURE_TOPIC_PREFIX) || topic == DISABLED_TOPIC;
    !is_notice || patterns.iter().any(names_it)
}

fn failure_topics(stored: &StoredSubscription) -> impl Iterator<Item = String> {
    let former_names = stored.former_names.iter().map(String::as_str);
    let names = std::iter::once(&*stored.name).chain(former_names);
    names.map(|name| format!("{FAILURE_TOPIC_PREFIX}{name}"))
}
