//! Subscriptions as plain data: their identity, their topics and where they start.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;

use super::backfills::Backfills;
use super::disabling::{Disabled, RecentAttempts};
use super::serialize;
use super::topics::{
    MAX_TOPIC_CHARS, TopicFilter, TopicPattern, parse_patterns, quote, quote_list,
};
use super::waits_for::WaitsFor;
use super::{Status, abbreviate};
use crate::error::ConfigError;

const MAX_NAME_CHARS: usize = 200;

/// A statement can bind each pattern several times, and SQLite allows 32,766 values.
const MAX_PATTERNS: usize = 10_000;

/// A claim compares each event with the prefixes one by one.
const MAX_PREFIXES: usize = 500;

pub(crate) const SWITCHING_BACK: &str = "the outbox is switching back to direct relays: if that \
    was interrupted, run `hare-outbox subscriptions switch-back` again";

pub(crate) const STILL_COPYING: &str =
    "it is still getting the retained events: wait for that, or remove it";

pub(crate) const STILL_STARTING: &str = "it is still getting its initial events: wait for that, or \
    end a backfill with `hare-outbox subscriptions backfill --cancel`";

/// Selects the first events of a new [subscription](crate::Subscription).
///
/// It applies when the subscription is stored in the database. [`Backfill`](Self::Backfill) also
/// applies to a stored one, once for each entity that it has not covered yet. To repeat a backfill,
/// call [`backfill_subscription`](crate::admin::OutboxAdmin::backfill_subscription).
#[doc(alias = "offset reset", alias = "initial position")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Start {
    /// The subscription receives the events that commit after it has been stored.
    ///
    /// It also receives older events that no relay has dispatched or delivered yet, such as the
    /// backlog of an outbox that gets its first subscription, and the
    /// [scheduled](crate::OutboxMessage::not_before) events that are not due yet.
    #[default]
    Now,
    /// The subscription first receives the matching events that the outbox still holds, except for
    /// [erased](crate::history::erase) ones, and those with a key that a cleanup has kept only
    /// because another subscription needs them.
    ///
    /// It gets each key's events from some point on. If the topics of a key have different
    /// retentions, that applies to each retention separately.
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct EventInSubscription {
    /// The subscription's name.
    #[serde(rename = "name")]
    pub subscription: String,
    /// Whether the event is pending, published or a dead letter in this subscription.
    pub status: Status,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt, deferral or outage.
    #[serde(serialize_with = "serialize::optional_error")]
    pub last_error: Option<String>,
    /// When the event was delivered to this subscription.
    #[serde(serialize_with = "serialize::optional_time")]
    pub published_at: Option<DateTimeUtc>,
    /// When the event became a dead letter in this subscription.
    #[serde(serialize_with = "serialize::optional_time")]
    pub dead_lettered_at: Option<DateTimeUtc>,
    /// The reason why this subscription has not received the event. A handle that has selected a
    /// subscription leaves it `None`.
    pub waits_for: Option<WaitsFor>,
}

impl EventInSubscription {
    /// Returns the sort key that puts dead letters first, then failures, and deliveries last.
    pub(crate) fn urgency(&self) -> (bool, bool, bool, bool) {
        let is_pending = self.status == Status::Pending;
        let is_delivered = self.status == Status::Published;
        (
            is_delivered,
            is_pending,
            self.attempts == 0,
            self.last_error.is_none(),
        )
    }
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
    /// The id under which events have already been copied for it.
    pub(crate) id: Option<i64>,
    pub(crate) name: String,
    pub(crate) topics: Vec<String>,
    pub(crate) start: Start,
}

/// A row of `hare_subscription`.
#[derive(Debug, Clone)]
pub(crate) struct StoredSubscription {
    pub(crate) id: i64,
    pub(crate) name: Arc<str>,
    /// The names that it had before a rename, and that no subscription has now.
    pub(crate) former_names: Vec<String>,
    pub(crate) topics: Vec<TopicPattern>,
    /// For each renamed subscription whose failures it takes, the topics of all that one's names.
    pub(crate) failure_aliases: Vec<Vec<String>>,
    pub(crate) start: Start,
    /// Whether the retained events have been copied, or the backfill has been written.
    pub(crate) is_started: bool,
    /// Whether its events are being returned to the outbox, for direct relays.
    pub(crate) is_switching_back: bool,
    /// The JSON text that describes the scheduled events that it is still to get.
    pub(crate) pending_copy: Option<String>,
    /// If set, a relay is still to discard the undelivered events that the subscription no longer
    /// [wants](Self::wants), and those that were dispatched before this time.
    pub(crate) discard_before: Option<DateTimeUtc>,
    pub(crate) disabled: Option<Disabled>,
    /// The time from which it has missed events, while it is disabled and until it has got them.
    pub(crate) missed_since: Option<DateTimeUtc>,
    pub(crate) backfills: Backfills,
    /// A random number that changes with any of the fields above, and with a catch-up.
    pub(crate) revision: i64,
    pub(crate) created_at: DateTimeUtc,
    pub(crate) recent: RecentAttempts,
    /// Whether an event that it has missed since it was last disabled is past its retention.
    pub(crate) has_gap: bool,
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
            || self.failure_aliases.iter().flatten().any(|it| it == topic)
    }

    /// Like [`matches`](Self::matches), but returns false while the subscription is disabled.
    pub(crate) fn wants(&self, topic: &str) -> bool {
        self.disabled.is_none() && self.matches(topic)
    }

    /// Fails if the subscription is disabled.
    pub(crate) fn require_enabled(&self) -> Result<(), ConfigError> {
        let problem = "it is disabled: first run `hare-outbox subscriptions enable`, or remove it";
        ConfigError::check(
            self.disabled
                .map(|_| about_subscription(&self.name, problem)),
        )
    }

    /// Returns the patterns that ask for failure events.
    pub(crate) fn failure_patterns(&self) -> impl Iterator<Item = &TopicPattern> {
        self.topics.iter().filter(|it| it.names_failures())
    }

    pub(crate) fn was_named(&self, name: &str) -> bool {
        self.former_names.iter().any(|former| former == name)
    }

    pub(crate) fn topic_filter(&self) -> TopicFilter {
        let aliases = self.failure_aliases.concat().into_iter();
        let patterns = self.topics.iter().cloned();
        TopicFilter::including(patterns.chain(aliases.map(TopicPattern::Name)).collect())
    }

    /// Returns the topic patterns as text.
    pub(crate) fn patterns(&self) -> Vec<String> {
        self.topics.iter().map(ToString::to_string).collect()
    }

    /// Returns whether it has exactly these patterns, regardless of order and repetition.
    pub(crate) fn has_patterns(&self, patterns: &[String]) -> bool {
        let own = self.patterns();
        BTreeSet::from_iter(&own) == BTreeSet::from_iter(patterns)
    }

    /// Returns whether it has its retained events or its backfill, and its scheduled events.
    pub(crate) fn has_initial_events(&self) -> bool {
        self.is_started && self.pending_copy.is_none() && self.backfills.pending.is_empty()
    }

    /// Returns whether a deploy has requested a backfill that can begin now.
    pub(crate) fn awaits_backfill(&self) -> bool {
        self.is_started && self.is_claimable() && !self.backfills.pending.is_empty()
    }

    /// Returns whether a relay is still to run or finish its backfill.
    pub(crate) fn is_backfilling(&self) -> bool {
        !self.is_started && self.start == Start::Backfill && self.missed_since.is_none()
    }

    /// Returns whether relays may claim its events. They must not while older events of the same
    /// keys are still to be copied or discarded.
    pub(crate) fn is_claimable(&self) -> bool {
        (self.is_started || self.start != Start::Retained)
            && self.pending_copy.is_none()
            && self.discard_before.is_none()
            && self.missed_since.is_none()
            && !self.is_switching_back
    }
}

/// Records that an operator has removed a subscription, or has set its topics.
#[derive(Debug, Clone)]
pub(crate) struct OperatorChange {
    /// Is higher for each later change.
    pub(crate) number: i64,
    /// The topics that a switch back has handed to direct relays. Empty for other changes.
    pub(crate) direct_topics: Vec<TopicPattern>,
}

/// All subscriptions of an outbox at one point in time.
#[derive(Debug, Clone, Default)]
pub(crate) struct SubscriptionSet {
    /// In the order of their ids.
    pub(crate) list: Vec<StoredSubscription>,
    /// The last change of each subscription, by id. It includes recently removed subscriptions.
    pub(crate) changes: BTreeMap<i64, OperatorChange>,
    /// When the set was read, by the database's clock. It is meaningless if `list` is empty.
    pub(crate) read_at: DateTimeUtc,
}

impl SubscriptionSet {
    /// Returns a number that changes whenever a subscription is added, changed or removed.
    pub(crate) fn revision(&self) -> i64 {
        if self.list.is_empty() {
            return -self.last_change();
        }
        self.list.iter().map(|stored| stored.revision).sum()
    }

    pub(crate) fn has_pending_copies(&self) -> bool {
        self.list.iter().any(|stored| stored.pending_copy.is_some())
    }

    /// Returns the number of the last change by an operator, or 0.
    pub(crate) fn last_change(&self) -> i64 {
        let numbers = self.changes.values().map(|change| change.number);
        numbers.max().unwrap_or(0)
    }

    /// Returns whether an operator has changed or removed the subscription `id` since `earlier`.
    pub(crate) fn has_newer_change(&self, id: i64, earlier: &Self) -> bool {
        let number = |set: &Self| set.changes.get(&id).map(|change| change.number);
        number(self) > number(earlier)
    }

    /// Returns the topics that were handed to direct relays, if the last change was a switch back.
    pub(crate) fn switched_back_topics(&self) -> impl Iterator<Item = &TopicPattern> {
        let last = self.last_change();
        let changes = self
            .changes
            .values()
            .filter(move |change| change.number == last);
        changes.flat_map(|change| &change.direct_topics)
    }

    /// Fails during a switch back, when only that operation may dispatch events.
    pub(crate) fn require_no_switch_back(&self) -> Result<(), ConfigError> {
        if self.list.iter().any(|stored| stored.is_switching_back) {
            return Err(ConfigError::new(SWITCHING_BACK));
        }
        Ok(())
    }

    /// Returns whether `earlier` still exists with the same names and failure topics, so that the
    /// same code serves it with the same options.
    pub(crate) fn still_has(&self, earlier: &StoredSubscription) -> bool {
        self.get(earlier.id).is_some_and(|stored| {
            stored.name == earlier.name
                && stored.former_names == earlier.former_names
                && stored.failure_aliases == earlier.failure_aliases
                && stored.failure_patterns().eq(earlier.failure_patterns())
        })
    }

    pub(crate) fn get(&self, id: i64) -> Option<&StoredSubscription> {
        let index = self
            .list
            .binary_search_by_key(&id, |stored| stored.id)
            .ok()?;
        self.list.get(index)
    }

    pub(crate) fn named(&self, name: &str) -> Option<&StoredSubscription> {
        self.list.iter().find(|stored| *stored.name == *name)
    }

    /// Like [`named`](Self::named), but also accepts a former name.
    pub(crate) fn known_as(&self, name: &str) -> Option<&StoredSubscription> {
        let renamed = || self.list.iter().find(|stored| stored.was_named(name));
        self.named(name).or_else(renamed)
    }

    /// Like [`named`](Self::named), but explains why there is no such subscription.
    pub(crate) fn require(&self, name: &str) -> Result<&StoredSubscription, ConfigError> {
        let problem = match self.known_as(name) {
            Some(stored) if *stored.name == *name => return Ok(stored),
            Some(stored) => format!("it has been renamed: use the name {}", quote(&stored.name)),
            None => "it does not exist: check the name, or create the subscription first".into(),
        };
        Err(ConfigError::new(about_subscription(name, &problem)))
    }

    /// Returns those of `wanted` that do not exist. Fails if one exists with other topics.
    pub(crate) fn missing(
        &self,
        wanted: &[NewSubscription],
    ) -> Result<Vec<NewSubscription>, ConfigError> {
        let mut missing = Vec::new();
        let by_name: HashMap<_, _> = self.list.iter().map(|it| (&*it.name, it)).collect();
        for new in wanted {
            match by_name.get(&*new.name) {
                None => missing.push(new.clone()),
                Some(stored) if stored.has_patterns(&new.topics) => {}
                Some(stored) => {
                    let problem = format!(
                        "it already exists with the topics {}: change them with \
                         `set_subscription_topics`, or choose another name",
                        quote_list(&stored.topics)
                    );
                    return Err(ConfigError::new(about_subscription(&new.name, &problem)));
                }
            }
        }
        Ok(missing)
    }

    /// Returns whether any subscription has `topic`, even a disabled one.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.list.iter().any(|stored| stored.matches(topic))
    }

    /// Returns the ids of the enabled subscriptions to `topic`.
    pub(crate) fn matching(&self, topic: &str) -> impl Iterator<Item = i64> {
        let matching = self.list.iter().filter(move |stored| stored.wants(topic));
        matching.map(|stored| stored.id)
    }
}

/// Returns a message for each invalid part of a subscription's name and topic patterns.
pub(crate) fn definition_problems(name: &str, topics: &[String]) -> Vec<String> {
    let topic_problems = match limit_problem(topics) {
        Some(problem) => vec![problem],
        None => parse_patterns("topics", topics).err().unwrap_or_default(),
    };
    let problems = name_problem(name).into_iter().chain(topic_problems);
    problems
        .map(|problem| about_subscription(name, &problem))
        .collect()
}

/// Returns a message for each invalid pattern of `abandon_topics`.
pub(crate) fn abandoned_problems(patterns: &[String]) -> Vec<String> {
    let problems = parse_patterns("abandon_topics", patterns).err();
    problems
        .filter(|_| !patterns.is_empty())
        .unwrap_or_default()
}

/// Returns why `name` is not valid for a subscription.
pub(crate) fn name_problem(name: &str) -> Option<String> {
    let length = name.chars().count();
    if !(1..=MAX_NAME_CHARS).contains(&length) {
        Some(format!(
            "the name has {length} characters: it must have 1 to {MAX_NAME_CHARS}"
        ))
    } else if name.contains(char::is_control) || name.contains('*') {
        Some("the name contains `*` or a control character: remove it".to_owned())
    } else if name.trim() != name {
        Some("the name starts or ends with whitespace: remove it".to_owned())
    } else {
        None
    }
}

/// Returns why not every database could store `topics` and use them in a query.
pub(crate) fn limit_problem(topics: &[String]) -> Option<String> {
    let prefixes = topics.iter().filter(|text| text.ends_with('*')).count();
    for (count, noun, max) in [
        (topics.len(), "patterns", MAX_PATTERNS),
        (prefixes, "prefixes", MAX_PREFIXES),
    ] {
        if count > max {
            return Some(format!(
                "`topics` has {count} {noun}, but at most {max} are allowed: replace some with a \
                 common prefix"
            ));
        }
    }
    topics.iter().find_map(|text| {
        let problem = if text.contains('\0') {
            "has a NUL character: remove it".to_owned()
        } else if text.strip_suffix('*').unwrap_or(text).chars().count() > MAX_TOPIC_CHARS {
            format!("is too long: a topic has at most {MAX_TOPIC_CHARS} characters")
        } else {
            return None;
        };
        Some(format!("the pattern {} in `topics` {problem}", quote(text)))
    })
}

/// Puts the subscription's name in front of a message.
pub(crate) fn about_subscription(name: &str, problem: &str) -> String {
    let name = abbreviate(name);
    format!("the subscription `{}`: {problem}", name.escape_debug())
}
