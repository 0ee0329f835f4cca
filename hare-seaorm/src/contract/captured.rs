//! Derives the messages and schemas of a captured entity from its declaration.
//!
//! A *message* is AsyncAPI's description of one kind of event. The *envelope* is the JSON object
//! that describes one change.

use serde_json::{Value as Json, json};

use super::column::{string_with_format, value_schema};
use super::message::{Channel, Message};
use super::reference::{sanitize_id, schema_ref};
use crate::capture::event::envelope::PREVIOUS_PK;
use crate::capture::event::routing::topic_parts;
use crate::capture::{
    AnyEntity, Code, Column, EnvelopeForm, Operation, Payload, SNAPSHOT, piece_text, source_of,
    topic_of, type_of,
};
use crate::delivery::destination::{of_change, shared_topic};

/// What an event reports: a write to a row, or an existing row that a backfill has read.
#[derive(Clone, Copy)]
enum EventKind {
    Change(Operation),
    Snapshot,
}

impl EventKind {
    /// Returns the value of the envelope's `operation` field, such as `update`.
    fn operation_name(self, entity: &AnyEntity) -> &'static str {
        match self {
            Self::Change(operation) => entity.operation_format.name(operation),
            Self::Snapshot => SNAPSHOT,
        }
    }

    /// Returns the word for this kind in topics, message ids and titles, such as `updated`.
    fn past_tense(self) -> &'static str {
        match self {
            Self::Change(operation) => operation.past_tense(),
            Self::Snapshot => SNAPSHOT,
        }
    }

    /// Returns true if the event's `before` field holds a row instead of `null`. Not for use with
    /// [`Payload::Keys`], whose events have neither `before` nor `after`.
    fn has_before_image(self, payload: Payload) -> bool {
        match self {
            Self::Change(Operation::Update) => payload == Payload::BeforeAndAfter,
            Self::Change(Operation::Delete) => true,
            Self::Change(Operation::Insert) | Self::Snapshot => false,
        }
    }

    /// Returns true if the event's `after` field holds a row instead of `null`.
    fn has_after_image(self) -> bool {
        !matches!(self, Self::Change(Operation::Delete))
    }
}

/// Returns a message for each kind of event that the entity emits.
///
/// The list is empty if the entity passes its changes to a sink instead of writing events. The
/// payloads refer to the [`row_schema`] by the id [`row_schema_name`].
pub(super) fn messages(entity: &AnyEntity, include_snapshots: bool) -> Vec<Message> {
    if entity.code == Code::Sink {
        return Vec::new();
    }
    [Operation::Insert, Operation::Update, Operation::Delete]
        .into_iter()
        .filter(|operation| entity.operations.contains(*operation))
        .map(EventKind::Change)
        .chain(include_snapshots.then_some(EventKind::Snapshot))
        .map(|kind| message(entity, kind))
        .collect()
}

/// Returns the schema of the row in the `before` and `after` fields of the entity's events.
///
/// Returns `None` if the events hold only keys, or if the entity has a sink and writes no events.
pub(super) fn row_schema(entity: &AnyEntity) -> Option<Json> {
    if entity.code == Code::Sink || entity.payload == Payload::Keys {
        return None;
    }
    Some(columns_schema(&entity.name, entity.image_columns()))
}

/// Returns the preferred id of the entity's row schema, such as `library_Loan`.
///
/// The dot of the label (`library.Loan`) is replaced, because code generators would read it as a
/// module separator.
pub(super) fn row_schema_name(entity: &AnyEntity) -> String {
    sanitize_id(&entity.label).replace('.', "_")
}

/// Returns the message that describes the entity's events of one kind.
fn message(entity: &AnyEntity, kind: EventKind) -> Message {
    let past_tense = kind.past_tense();
    let (initial, rest) = past_tense.split_at(1);
    let title = format!("{}{}{rest}", entity.name, initial.to_uppercase());
    let topic = topic_of(entity, &entity.label, past_tense, "{tenant}");
    let channel = if entity.computes_topics() {
        Channel::Dynamic {
            entity_label: entity.label.clone(),
        }
    } else if entity.has_tenant_topics() {
        Channel::PerTenant(topic)
    } else {
        Channel::Topic(topic)
    };
    let payload = match entity.envelope {
        EnvelopeForm::Plain => envelope_schema(entity, kind, &title),
        EnvelopeForm::CloudEvents => {
            let data_schema = envelope_schema(entity, kind, &format!("{title}Data"));
            cloud_event_schema(entity, &title, &channel, data_schema)
        }
    };
    let key_start: String = (entity.ordering_key.as_deref().unwrap_or_default().iter())
        .map_while(|piece| piece_text(entity, &entity.label, past_tense, piece))
        .collect();
    let destination =
        (!entity.computes_topics() && entity.ordering_key_with.is_none()).then(|| {
            let topic = match topic_parts(entity, &entity.label, past_tense) {
                (start, Some(end)) => shared_topic(&start, &end, &entity.label),
                (topic, None) => topic,
            };
            of_change(&topic, &entity.label, &key_start).into_owned()
        });
    Message {
        id: format!("{}.{past_tense}", entity.label),
        title,
        channel,
        destination,
        payload,
    }
}

/// Returns the schema of the envelope for one kind of event.
fn envelope_schema(entity: &AnyEntity, kind: EventKind, title: &str) -> Json {
    let changed_schema = match kind {
        EventKind::Change(Operation::Update) => {
            json!({"type": "array", "items": {"type": "string"}})
        }
        _ => json!({"type": "null"}),
    };
    let mut properties = vec![
        ("model", json!({"const": entity.label})),
        ("operation", json!({"const": kind.operation_name(entity)})),
        ("pk", key_schema(entity)),
        ("changed", changed_schema),
    ];
    if entity.payload != Payload::Keys {
        let image_schema = |has_image: bool| {
            if has_image {
                json!({"$ref": schema_ref(&row_schema_name(entity))})
            } else {
                json!({"type": "null"})
            }
        };
        let before = image_schema(kind.has_before_image(entity.payload));
        let after = image_schema(kind.has_after_image());
        properties.extend([("before", before), ("after", after)]);
    }
    properties.push(("occurred_at", string_with_format("date-time")));
    let mut schema = object_schema(title, properties);
    if entity.ordering_key_may_change && matches!(kind, EventKind::Change(Operation::Update)) {
        schema["properties"][PREVIOUS_PK] = key_schema(entity);
    }
    schema
}

/// Returns the schema of the `pk` field: the value itself for a single-column primary key, and an
/// object for a composite one.
fn key_schema(entity: &AnyEntity) -> Json {
    let mut columns = entity.key();
    match (columns.next(), columns.next()) {
        (Some(column), None) => column_schema(column),
        _ => columns_schema(&format!("{}Key", entity.name), entity.key()),
    }
}

/// Returns the schema of a CloudEvent whose `data` has `data_schema`.
///
/// [`EnvelopeForm::CloudEvents`] lists the attributes.
fn cloud_event_schema(
    entity: &AnyEntity,
    title: &str,
    channel: &Channel,
    data_schema: Json,
) -> Json {
    // The `type` attribute is the event's topic.
    let type_schema = match channel {
        Channel::Topic(topic) => json!({"const": type_of(topic)}),
        Channel::PerTenant(_) | Channel::Dynamic { .. } => json!({"type": "string"}),
    };
    let properties = [
        ("specversion", json!({"const": "1.0"})),
        ("id", string_with_format("uuid")),
        (
            "source",
            json!({"const": source_of(entity.app, &entity.name)}),
        ),
        ("type", type_schema),
        ("time", string_with_format("date-time")),
        ("datacontenttype", json!({"const": "application/json"})),
        ("data", data_schema),
    ];
    let mut schema = object_schema(title, properties);
    // Add the optional `subject` afterwards, because `object_schema` makes every property required.
    schema["properties"]["subject"] = json!({"type": "string"});
    schema
}

/// Returns the schema of an object with one required property per column, named after its field.
fn columns_schema<'c>(title: &str, columns: impl Iterator<Item = &'c Column>) -> Json {
    let properties = columns.map(|column| (column.field, column_schema(column)));
    object_schema(title, properties)
}

/// Returns the schema of an object in which all of `properties` are required.
fn object_schema<'n>(title: &str, properties: impl IntoIterator<Item = (&'n str, Json)>) -> Json {
    let (names, schemas): (Vec<&str>, Vec<Json>) = properties.into_iter().unzip();
    let properties: Json = names.iter().copied().zip(schemas).collect();
    json!({"title": title, "type": "object", "properties": properties, "required": names})
}

/// Returns the schema of a column's values.
///
/// The schema allows any value if the column has a `json_with` function, whose output is unknown,
/// or if the model has no field for the column.
fn column_schema(column: &Column) -> Json {
    match (&column.kind, &column.json_with) {
        (Some(kind), None) => value_schema(kind),
        _ => json!({}),
    }
}
