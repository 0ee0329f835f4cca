//! AsyncAPI messages and channels: the kinds of event in a contract, and their topics.

use serde_json::{Value as Json, json};

use super::reference::{SharedSchemas, resolve_shared};

pub(super) const JSON_CONTENT_TYPE: &str = "application/json";
pub(super) const CLOUD_EVENTS_CONTENT_TYPE: &str = "application/cloudevents+json";

/// The description of one kind of event.
#[derive(Debug, Clone)]
pub(super) struct Message {
    /// Identifies the kind of event across versions of the contract: `library.Loan.updated`.
    pub(super) id: String,
    /// The name of the payload's type: `LoanUpdated`.
    pub(super) title: String,
    pub(super) channel: Channel,
    /// The default Kafka topic of a captured change, unless a function decides it.
    pub(super) destination: Option<String>,
    /// The JSON Schema of the payload. It may refer to shared schemas.
    pub(super) payload: Json,
}

impl Message {
    /// Returns the content type that deliveries send for this kind of event.
    ///
    /// A payload counts as a CloudEvent if its schema requires the four mandatory CloudEvents
    /// attributes as strings. A delivery picks the content type by looking for these attributes in
    /// the payload. So a custom event that has them is sent as a CloudEvent too.
    pub(super) fn content_type(&self, schemas: &SharedSchemas) -> &'static str {
        let payload = resolve_shared(&self.payload, schemas);
        let is_required_string = |name: &str| {
            let required = payload["required"].as_array();
            let property = resolve_shared(&payload["properties"][name], schemas);
            required.is_some_and(|required| required.contains(&json!(name)))
                && (property["type"] == "string" || property["const"].is_string())
        };
        let cloud_event_attributes = ["specversion", "id", "source", "type"];
        if cloud_event_attributes.into_iter().all(is_required_string) {
            CLOUD_EVENTS_CONTENT_TYPE
        } else {
            JSON_CONTENT_TYPE
        }
    }
}

/// Where the events of a [`Message`] are published.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Channel {
    /// A fixed topic.
    Topic(String),
    /// A topic that contains the parameter `{tenant}`.
    PerTenant(String),
    /// The topics that an entity's `topic_with` function chooses at run time.
    Dynamic { entity_label: String },
}

impl Channel {
    /// Returns the channel of a custom event's topic.
    pub(super) fn of_custom(topic: &str) -> Self {
        match topic.contains(crate::event::tenant::PLACEHOLDER) {
            true => Self::PerTenant(topic.to_owned()),
            false => Self::Topic(topic.to_owned()),
        }
    }

    /// Returns the topic, or the entity's label if the topic is chosen at run time.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Topic(topic) | Self::PerTenant(topic) => topic,
            Self::Dynamic { entity_label } => entity_label,
        }
    }
}
