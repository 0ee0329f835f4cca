//! Chooses the Kafka topic, stream or queue of an event, because a broker keeps order only in one.
//!
//! Invariant: the choice depends only on the stored event, so a relay without the entities makes
//! the same one. The exception is a change with a tenant that 0.2.0 has written. Tested in
//! `tests/transports/destinations.rs`.
#![cfg_attr(not(feature = "kafka"), allow(dead_code, reason = "for brokers"))]

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use crate::capture::OPERATION_TEXTS;
use crate::capture::schema::tenant_topics::find_segment;
use crate::event::cause::parse_header;
use crate::event::tenant::{
    self, NO_TENANT, POSITION_HEADER, from_segment, segment, without_segment,
};
use crate::outbox::OutboxEvent;

/// The longest name that Kafka allows, which is the lowest limit of the brokers.
const MAX_NAME_LEN: usize = 249;

/// How a delivery maps events to destinations.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Destinations {
    /// The entity's destination for its changes and its custom events, and otherwise the topic.
    /// Neither has a tenant.
    #[default]
    PerEntity,
    /// Like `PerEntity`, with the tenant.
    PerTenant,
    PerTopic,
    Fixed(String),
}

impl Destinations {
    /// Returns true if the library chooses the destinations, and tries to keep each key in one.
    pub(super) fn follow_keys(&self) -> bool {
        matches!(self, Self::PerEntity | Self::PerTenant)
    }

    pub(super) fn of<'a>(&'a self, event: &'a impl OutboxEvent) -> Cow<'a, str> {
        if let Self::Fixed(name) = self {
            return name.into();
        }
        let (topic, key) = (event.topic(), event.ordering_key().unwrap_or_default());
        let label = label_of(event.payload().as_str());
        let own = segment(tenant::read(event.headers().as_str()).as_deref());
        let place = place_of_segment(event, &own, label.as_deref());
        let name_with = |part: Option<&str>| -> Cow<'a, str> {
            let around = (place.as_ref()).map(|place| (&topic[..place.start], &topic[place.end..]));
            let topic: Cow<'a, str> = match (around, part, &label) {
                (None, ..) => topic.into(),
                (Some((start, end)), Some(part), _) => format!("{start}{part}{end}").into(),
                (Some((start, end)), None, Some(label)) => shared_topic(start, end, label).into(),
                (Some((start, end)), None, None) => without_segment(start, end).into(),
            };
            let (name, has_tenant) = match &label {
                _ if *self == Self::PerTopic => return topic,
                Some(label) => (of_change(&topic, label, key).into(), place.is_some()),
                None if let Some(entity) = entity_of(&topic, key) => (entity, false),
                None => return topic,
            };
            match part.filter(|_| !has_tenant) {
                Some(part) => format!("{name}.{part}").into(),
                None => name.into(),
            }
        };
        // A topic of 0.2.0 can have padding.
        let in_topic = |place: Range<usize>| segment(from_segment(&topic[place]).as_deref());
        let segment = place.clone().map_or(own, in_topic);
        if *self == Self::PerEntity || segment == NO_TENANT {
            return name_with(None);
        }
        // Kafka allows no `%`. No segment has a dot, so the tenants stay distinct.
        let name = name_with(Some(&segment.replace('%', ".")));
        if name.len() <= MAX_NAME_LEN {
            return name;
        }
        name_with(Some(&format!("x.{}", hex::encode(Sha256::digest(segment)))))
    }
}

/// Joins the parts of a change's topic around its segment. If they do not name the entity `label`,
/// it returns the label, because the operations of a row must share a destination.
pub(crate) fn shared_topic(start: &str, end: &str, label: &str) -> String {
    match without_segment(start, end) {
        rest if rest.is_empty() || OPERATION_TEXTS.contains(&&*rest) => label.to_lowercase(),
        rest => rest,
    }
}

/// Returns the place of the tenant's segment in the topic of `event`. `own` is the segment for its
/// header, and `label` is that of its entity.
fn place_of_segment(
    event: &impl OutboxEvent,
    own: &str,
    label: Option<&str>,
) -> Option<Range<usize>> {
    let topic = event.topic();
    let by_default = || {
        let start = without_operation(topic)?.strip_suffix(own)?;
        (start.strip_suffix('.')? == label?.to_lowercase()).then_some(start.len())
    };
    let start = parse_header::<usize>(event.headers(), POSITION_HEADER).or_else(by_default);
    if let Some(start) = start.filter(|&at| topic.get(at..).is_some_and(|it| it.starts_with(own))) {
        return Some(start..start + own.len());
    }
    let label = label?;
    Some(find_segment(topic).find(|(it, _)| *it == label)?.1)
}

/// Returns the destination of the entity whose label starts `key`, if `topic` is under it.
fn entity_of(topic: &str, key: &str) -> Option<String> {
    let (label, _) = key.split_once(':')?;
    let (_, name) = label.rsplit_once('.')?;
    let entity = label.to_lowercase();
    let is_under = topic.strip_prefix(&entity)?.starts_with('.');
    (is_under && name.starts_with(char::is_uppercase)).then_some(entity)
}

/// Returns the destination of a change of the entity `label`: its topic without the operation. If
/// `key` starts with a parent's label, that replaces the entity's own.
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
