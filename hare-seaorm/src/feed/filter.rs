//! Selects the events of one listener.

use std::collections::BTreeSet;
use std::sync::Arc;

use itertools::Itertools;
use sha2::{Digest, Sha256};

use super::item::{FeedEvent, FeedItem};
use super::missed::MissedReason;
use super::position::{Anchor, Step};
use crate::capture::{AnyEntity, topic_patterns};
use crate::event::failure::is_requested;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::{TopicFilter, TopicPattern};
use crate::store::feed::ScannedRow;
use crate::store::sql::conventions::backfill::backfill_recipient;
use crate::store::sql::conventions::erased::{TOMBSTONE_LABEL, is_erased};

/// A row that was read for listeners or a pull. `T` holds the decoded event.
pub(super) enum Candidate<T> {
    Event(T),
    /// The event belongs to the backfill of one subscription, so no reader receives it.
    Addressed,
    /// The payload no longer has the values of the change.
    Erased(T),
    /// The row could not be decoded. This is its topic, if known.
    Undecodable(Option<String>),
}

impl<M: OutboxEvent> Candidate<FeedEvent<M>> {
    /// Decodes the next row of `step`, and advances `anchor` past it.
    pub(super) fn in_step(
        row: &ScannedRow,
        step: &Arc<Step>,
        anchor: &mut Anchor,
        outbox: &'static str,
    ) -> Self {
        *anchor = anchor.or_later(&row.key);
        Self::decode(row, outbox, |event| FeedEvent::new(event, *anchor, step))
    }
}

impl<T> Candidate<T> {
    pub(super) fn decode<M: OutboxEvent>(
        row: &ScannedRow,
        outbox: &'static str,
        wrap: impl FnOnce(M) -> T,
    ) -> Self {
        if let Some(event) = row.decode::<M>() {
            if backfill_recipient(event.headers().as_str(), event.id()).is_some() {
                return Self::Addressed;
            }
            if is_erased(event.id(), event.payload(), event.headers()) {
                return Self::Erased(wrap(event));
            }
            return Self::Event(wrap(event));
        }
        tracing::warn!(
            name: "hare.feed_event_skipped",
            outbox,
            sequence = row.key.sequence,
            "the live feed skipped an event with a value that does not fit the outbox's model"
        );
        Self::Undecodable(row.topic())
    }
}

/// Selects the events that match any of some topic patterns or entities.
#[derive(Debug)]
pub(super) struct Filter {
    /// Includes every topic that a selected event can have.
    pub(super) topics: TopicFilter,
    /// The patterns that select all events of their topics.
    patterns: Vec<TopicPattern>,
    /// The current and former labels of the entities. Several entities can share a topic.
    labels: Vec<String>,
}

impl Filter {
    /// Creates a filter. Without any patterns or entities, it selects all events.
    pub(super) fn new(patterns: Vec<TopicPattern>, entities: &[&'static AnyEntity]) -> Self {
        let mut included = patterns.clone();
        let mut labels = Vec::new();
        for entity in entities {
            included.extend(topic_patterns(entity));
            labels.extend(entity.labels().cloned());
        }
        let is_unrestricted =
            included.is_empty() || included.iter().any(TopicPattern::is_every_topic);
        Self {
            topics: TopicFilter {
                included: (!is_unrestricted).then_some(included),
                ..TopicFilter::default()
            },
            patterns,
            labels,
        }
    }

    /// Returns a number that identifies the patterns in every version, whatever their order.
    pub(super) fn digest(&self) -> i64 {
        let texts = BTreeSet::from_iter(self.patterns.iter().map(ToString::to_string));
        let hash = Sha256::digest(texts.iter().join("\0"));
        (hash.iter().take(6)).fold(0, |digest, &byte| digest << 8 | i64::from(byte))
    }

    /// Returns the item that the listener receives for `candidate`, if any.
    pub(super) fn select<M: OutboxEvent>(
        &self,
        candidate: &Candidate<FeedEvent<M>>,
    ) -> Option<FeedItem<M>> {
        match candidate {
            Candidate::Event(event) => self.matches(event).then(|| FeedItem::Event(event.clone())),
            Candidate::Addressed => None,
            Candidate::Erased(event) => self
                .matches(event)
                .then_some(FeedItem::Missed(MissedReason::Erased)),
            Candidate::Undecodable(topic) => topic
                .as_deref()
                .is_none_or(|topic| self.includes(topic))
                .then_some(FeedItem::Missed(MissedReason::Undecodable)),
        }
    }

    fn matches<M: OutboxEvent>(&self, event: &FeedEvent<M>) -> bool {
        let topic = event.event().topic();
        // A tombstone does not show its entity.
        let is_selected =
            |label: &str| label == TOMBSTONE_LABEL || self.labels.iter().any(|it| it == label);
        self.includes(topic)
            && (self.labels.is_empty()
                || self.patterns.iter().any(|pattern| pattern.matches(topic))
                || event.label().is_some_and(is_selected))
    }

    /// A failure event needs a pattern that names it, because the feed may reach a browser.
    pub(super) fn includes(&self, topic: &str) -> bool {
        self.topics.includes(topic) && is_requested(&self.patterns, topic)
    }
}
