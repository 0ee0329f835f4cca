//! Chooses the Kafka topic, stream or queue of an event, because a broker keeps order only in one.
//!
//! Invariant: the choice depends only on the stored event, so a relay without the entities makes
//! the same one. Tested in `tests/transports/destinations.rs`.
#![cfg_attr(not(feature = "kafka"), allow(dead_code, reason = "for brokers"))]

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::capture::OPERATION_TEXTS;
use crate::outbox::OutboxEvent;

/// How a delivery maps events to destinations.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Destinations {
    /// [`of_change`] for a captured change, and the topic for any other event.
    #[default]
    PerEntity,
    PerTopic,
    Fixed(String),
}

impl Destinations {
    pub(super) fn of<'a>(&'a self, event: &'a impl OutboxEvent) -> Cow<'a, str> {
        let topic = event.topic();
        if let Self::Fixed(name) = self {
            name.into()
        } else if *self == Self::PerEntity
            && without_operation(topic).is_some()
            && let Some(label) = label_of(event.payload().as_str())
        {
            of_change(topic, &label, event.ordering_key().unwrap_or_default())
        } else {
            topic.into()
        }
    }
}

/// Returns the destination of a change of the entity `label`: its topic without the operation. If
/// `key` starts with a parent's label, that replaces the entity's own at the end of the name.
pub(crate) fn of_change<'t>(topic: &'t str, label: &str, key: &str) -> Cow<'t, str> {
    let Some(entity) = without_operation(topic) else {
        return topic.into();
    };
    if let Some((parent, _)) = key.split_once(':')
        && parent != label
        && is_label(parent)
        && let Some(prefix) = entity.strip_suffix(&label.to_lowercase())
    {
        return format!("{prefix}{}", parent.to_lowercase()).into();
    }
    entity.into()
}

pub(super) fn without_operation(topic: &str) -> Option<&str> {
    let (entity, operation) = topic.rsplit_once('.')?;
    OPERATION_TEXTS.contains(&operation).then_some(entity)
}

/// Returns true for `shop.Order`, but not for a value that starts a key, such as a host or a name.
fn is_label(text: &str) -> bool {
    let is_app_char = |c: char| c.is_lowercase() || c.is_ascii_digit() || "._-".contains(c);
    text.rsplit_once('.').is_some_and(|(app, name)| {
        app.chars().all(is_app_char) && name.starts_with(char::is_uppercase)
    })
}

/// Returns the label in the envelope of a captured change, which may be a CloudEvent's `data`.
fn label_of(payload: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Envelope {
        model: String,
        #[serde(rename = "operation")]
        _operation: IgnoredAny,
        #[serde(rename = "pk")]
        _pk: IgnoredAny,
    }
    #[derive(Deserialize)]
    struct CloudEvent {
        data: Envelope,
    }
    let in_cloud_event = |_| serde_json::from_str::<CloudEvent>(payload).map(|event| event.data);
    let envelope = serde_json::from_str::<Envelope>(payload).or_else(in_cloud_event);
    Some(envelope.ok()?.model)
}
