//! Subscriptions as plain data: their identity, their topics and where they start.

use std::collections::BTreeMap;
use std::sync::Arc;

use sea_orm::prelude::DateTimeUtc;
use serde_json::value::RawValue;
use uuid::Uuid;

use super::topics::{TopicFilter, TopicPattern, parse_patterns};
use super::{Status, abbreviate};

/// The header that addresses a backfill's event to one subscription.
///
/// Its value is [`backfill_address`]. The address includes the event's id, so that it has no effect
/// on another event to which an application has copied the headers.
pub(crate) const BACKFILL_HEADER: &str = "hare-outbox-backfill-for";

const MAX_NAME_CHARS: usize = 200;

/// Selects the first events of a new [subscription](crate::Subscription).
///
/// It applies once, when the subscription is stored in the database. Changing it later has no
/// effect.
#[doc(alias = "offset reset", alias = "initial position")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// The subscription receives the events that commit after it has been stored.
    ///
    /// It also receives older events that no relay has dispatched or delivered yet, such as the
    /// backlog of an outbox that gets its first subscription.
    #[default]
    Now,
    /// The subscription first receives the matching events that the outbox still holds, except for
    /// [erased](crate::history::erase) ones.
    Retained,
    /// The subscription also receives a [snapshot](crate::capture::backfill) of each existing row
    /// whose snapshot topic it matches. Other subscriptions do not receive these events.
    Backfill,
}

impl Start {
    /// Returns the name in lower case, such as `retained`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Retained => "retained",
            Self::Backfill => "backfill",
        }
    }

    /// Parses the result of [`as_str`](Self::as_str).
    pub(crate) fn parse(text: &str) -> Option<Self> {
        [Self::Now, Self::Retained, Self::Backfill]
            .into_iter()
            .find(|start| start.as_str() == text)
    }
}

/// The state of one event in one subscription, as listed in
/// [`ShownEvent::subscriptions`](crate::admin::ShownEvent::subscriptions).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventInSubscription {
    /// The subscription's name.
    pub subscription: String,
    /// Whether the event is pending, published or a dead letter in this subscription.
    pub status: Status,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt, deferral or outage.
    pub last_error: Option<String>,
    /// When the event was delivered to this subscription.
    pub published_at: Option<DateTimeUtc>,
    /// When the event became a dead letter in this subscription.
    pub dead_lettered_at: Option<DateTimeUtc>,
}

/// Identifies a stored subscription. Its id is never used again, but its name can be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubscriptionRef {
    pub(crate) id: i64,
    pub(crate) name: Arc<str>,
}

/// A subscription that is about to be stored.
#[derive(Debug, Clone)]
pub(crate) struct NewSubscription {
    pub(crate) name: String,
    pub(crate) topics: Vec<String>,
    pub(crate) start: Start,
}

/// A row of `hare_subscription`.
#[derive(Debug, Clone)]
pub(crate) struct StoredSubscription {
    pub(crate) id: i64,
    pub(crate) name: Arc<str>,
    pub(crate) topics: Vec<TopicPattern>,
    pub(crate) start: Start,
    /// Whether the retained events have been copied, or the backfill has been written.
    pub(crate) is_started: bool,
    /// A random number that changes with `topics` and `is_started`.
    pub(crate) revision: i64,
    pub(crate) created_at: DateTimeUtc,
}

impl StoredSubscription {
    pub(crate) fn reference(&self) -> SubscriptionRef {
        SubscriptionRef {
            id: self.id,
            name: Arc::clone(&self.name),
        }
    }

    pub(crate) fn matches(&self, topic: &str) -> bool {
        self.topics.iter().any(|pattern| pattern.matches(topic))
    }

    pub(crate) fn topic_filter(&self) -> TopicFilter {
        TopicFilter {
            included: Some(self.topics.clone()),
            ..TopicFilter::default()
        }
    }

    /// Returns the topic patterns as text.
    pub(crate) fn patterns(&self) -> Vec<String> {
        self.topics.iter().map(ToString::to_string).collect()
    }

    /// Returns whether relays may claim its events. They must not while older events of the same
    /// keys are still to be copied.
    pub(crate) fn is_claimable(&self) -> bool {
        self.is_started || self.start != Start::Retained
    }
}

/// All subscriptions of an outbox at one point in time, in the order of their ids.
#[derive(Debug, Clone, Default)]
pub(crate) struct SubscriptionSet(pub(crate) Vec<StoredSubscription>);

impl SubscriptionSet {
    /// Returns the sum of the revisions, which changes whenever a subscription is added, changed or
    /// removed.
    pub(crate) fn revision(&self) -> i64 {
        self.0.iter().map(|stored| stored.revision).sum()
    }

    pub(crate) fn get(&self, id: i64) -> Option<&StoredSubscription> {
        let index = self.0.binary_search_by_key(&id, |stored| stored.id).ok()?;
        self.0.get(index)
    }

    pub(crate) fn named(&self, name: &str) -> Option<&StoredSubscription> {
        self.0.iter().find(|stored| *stored.name == *name)
    }

    /// Returns the ids of the subscriptions to `topic`.
    pub(crate) fn matching(&self, topic: &str) -> impl Iterator<Item = i64> {
        let matching = self.0.iter().filter(move |stored| stored.matches(topic));
        matching.map(|stored| stored.id)
    }
}

/// Returns the value of [`BACKFILL_HEADER`] for an event that only this subscription receives.
pub(crate) fn backfill_address(subscription_id: i64, event_id: Uuid) -> String {
    format!("{subscription_id}/{event_id}")
}

/// Returns the id of the only subscription that receives the event, if its headers name one.
pub(crate) fn backfill_recipient(headers: &str, event_id: Uuid) -> Option<i64> {
    if !headers.contains(BACKFILL_HEADER) {
        return None;
    }
    let headers: BTreeMap<String, &RawValue> = serde_json::from_str(headers).ok()?;
    let address: String = serde_json::from_str(headers.get(BACKFILL_HEADER)?.get()).ok()?;
    let subscription_id = address.split_once('/')?.0.parse().ok()?;
    (address == backfill_address(subscription_id, event_id)).then_some(subscription_id)
}

/// Returns a message for each invalid part of a subscription's name and topic patterns.
pub(crate) fn definition_problems(name: &str, topics: &[String]) -> Vec<String> {
    let length = name.chars().count();
    let name_problem = if !(1..=MAX_NAME_CHARS).contains(&length) {
        Some(format!(
            "the name has {length} characters: it must have 1 to {MAX_NAME_CHARS}"
        ))
    } else if name.contains(char::is_control) || name.contains('*') {
        Some("the name contains `*` or a control character: remove it".to_owned())
    } else if name.trim() != name {
        Some("the name starts or ends with whitespace: remove it".to_owned())
    } else {
        None
    };
    let topic_problems = parse_patterns("topics", topics).err().unwrap_or_default();
    name_problem
        .into_iter()
        .chain(topic_problems)
        .map(|problem| about_subscription(name, &problem))
        .collect()
}

/// Puts the subscription's name in front of a message.
pub(crate) fn about_subscription(name: &str, problem: &str) -> String {
    let name = abbreviate(name);
    format!("the subscription `{}`: {problem}", name.escape_debug())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_applies_only_to_its_own_event() {
        let id = Uuid::now_v7();
        let headers = serde_json::json!({"user": "ada", BACKFILL_HEADER: backfill_address(7, id)});
        let headers = headers.to_string();
        assert_eq!(backfill_recipient(&headers, id), Some(7));
        assert_eq!(backfill_recipient(&headers, Uuid::now_v7()), None);
        assert_eq!(backfill_recipient(r#"{"user":"ada"}"#, id), None);
    }
}
