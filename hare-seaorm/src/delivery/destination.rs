//! Chooses the Kafka topic, stream or queue of an event, because a broker keeps order only in one.
//!
//! Invariant: the choice depends only on the stored event, so a relay without the entities makes
//! the same one. Tested in `tests/transports/destinations.rs`.
#![cfg_attr(not(feature = "kafka"), allow(dead_code, reason = "for brokers"))]

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::value::RawValue;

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
/// `key` starts with a parent's label, that replaces the entity's own. A tenant's part stays.
pub(crate) fn of_change<'t>(topic: &'t str, label: &str, key: &str) -> Cow<'t, str> {
    let Some(entity) = without_operation(topic) else {
        return topic.into();
    };
    if let Some((parent, _)) = key.split_once(':')
        && is_parent(parent, label)
        && let Some((prefix, suffix)) = entity.split_once(label.to_lowercase().as_str())
        && (suffix.is_empty() || suffix.starts_with('.'))
    {
        return format!("{prefix}{}{suffix}", parent.to_lowercase()).into();
    }
    entity.into()
}

pub(super) fn without_operation(topic: &str) -> Option<&str> {
    let (entity, operation) = topic.rsplit_once('.')?;
    OPERATION_TEXTS.contains(&operation).then_some(entity)
}

/// Returns true if `text` is another label of the same app. A key can also start with a row's
/// value, such as `jane.Doe`, which must not choose a destination.
fn is_parent(text: &str, label: &str) -> bool {
    let app = label.trim_end_matches(|c: char| c != '.');
    let name = text.strip_prefix(app).unwrap_or_default();
    text != label && name.starts_with(char::is_uppercase) && !name.contains('.')
}

/// Returns the label in the envelope of a captured change, which may be a CloudEvent's `data`.
fn label_of(payload: &str) -> Option<String> {
    // A derived struct would also accept a custom event's array.
    let mut members: HashMap<String, &RawValue> = serde_json::from_str(payload).ok()?;
    if !members.contains_key("pk") {
        members = serde_json::from_str(members.remove("data")?.get()).ok()?;
    }
    let label = serde_json::from_str::<String>(members.get("model")?.get()).ok()?;
    (members.contains_key("pk") && members.contains_key("operation")).then_some(label)
}
