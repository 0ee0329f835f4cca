//! Describes a service's topics and events as JSON Schemas and as an [AsyncAPI
//! 3](https://www.asyncapi.com/docs/reference/specification/v3.0.0) document.
//!
//! Both are generated from your entity declarations, without a database.
//!
//! ```
//! mod loan {
//!     use hare_seaorm::ChangeCapture;
//!     use sea_orm::entity::prelude::*;
//!
//!     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
//!     #[sea_orm(table_name = "loan")]
//!     #[hare(capture(app = "library"))]
//!     pub struct Model {
//!         #[sea_orm(primary_key)]
//!         pub id: i32,
//!         pub returned: Option<Date>,
//!     }
//!
//!     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
//!     pub enum Relation {}
//! }
//!
//! use hare_seaorm::contract::Contract;
//!
//! let contract = Contract::new("library", "1.4.0").entity::<loan::Entity>();
//! println!("{:#}", contract.async_api());
//!
//! let updated = &contract.schemas()["library.loan.updated"];
//! assert_eq!(updated["definitions"]["library_Loan"]["properties"]["returned"]["type"], serde_json::json!(["string", "null"]));
//! ```
//!
//! With the `testing` feature, `testing::assert_contract_kept` fails a test when a change to the
//! events would break consumers.

mod alternative;
mod breaks;
mod captured;
mod column;
#[cfg(feature = "schemars")]
mod custom;
mod message;
mod reference;

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use serde_json::{Map, Value as Json, json};

use crate::capture::triggers::ORIGIN_HEADER;
use crate::capture::{AnyEntity, CapturedEntity, all_captured};
use crate::delivery::HeaderNames;
use crate::event::tenant::{PLACEHOLDER, TENANT_HEADER};
use crate::event::transaction::{self, TRANSACTION_ID_HEADER};
use crate::outbox::CustomEvent;
use crate::relay::PREVIOUS_HEADER;
use message::{Channel, JSON_CONTENT_TYPE, Message};
use reference::{
    HEADERS_SCHEMA_ID, SharedSchemas, into_self_contained, rewrite_refs, schema_ref, unique_id,
};

/// A description of the events that a service emits.
#[doc(alias = "AsyncAPI", alias = "JSON Schema", alias = "event schema")]
#[derive(Debug, Clone)]
#[must_use = "a contract does nothing until you call `async_api`, `schemas` or `breaks`"]
pub struct Contract {
    title: String,
    version: String,
    headers: HeaderNames,
    entities: Vec<&'static AnyEntity>,
    include_snapshots: bool,
    /// The topics of the custom events whose payloads are not described.
    custom_topics: BTreeSet<&'static str>,
    #[cfg(feature = "schemars")]
    custom_events: custom::CustomEvents,
}

impl Contract {
    /// Creates an empty contract for the service with the given name and version.
    pub fn new(title: impl Into<String>, version: impl Into<String>) -> Self {
        Self {
            title: title.into(),
            version: version.into(),
            headers: HeaderNames::default(),
            entities: Vec::new(),
            include_snapshots: false,
            custom_topics: BTreeSet::new(),
            #[cfg(feature = "schemars")]
            custom_events: custom::CustomEvents::default(),
        }
    }

    /// Adds the events of a captured entity.
    pub fn entity<E: CapturedEntity>(mut self) -> Self {
        self.entities.push(E::captured());
        self
    }

    /// Adds the events of every captured entity in the program, including those from other crates.
    pub fn every_entity(mut self) -> Self {
        self.entities
            .extend(all_captured().filter(|entity| entity.is_selected()));
        self
    }

    /// Includes the snapshot events that a [`backfill`](crate::capture::backfill) emits for
    /// existing rows.
    pub fn snapshots(mut self) -> Self {
        self.include_snapshots = true;
        self
    }

    /// Adds the [`CustomEvent`] `T`, with its topic and the schema of its payload.
    ///
    /// This is [`event`](Self::event) with the topic `T::TOPIC`.
    #[cfg(feature = "schemars")]
    pub fn custom_event<T: CustomEvent + schemars::JsonSchema>(self) -> Self {
        self.event::<T>(T::TOPIC)
    }

    /// Adds the topic of the [`CustomEvent`] `T`, with a schema that allows any payload.
    ///
    /// The contract then detects that the topic was renamed or removed, but no change to the
    /// payload. To describe that too, enable the `schemars` feature and call `custom_event`.
    ///
    /// ```
    /// use hare_seaorm::CustomEvent;
    /// use hare_seaorm::contract::Contract;
    ///
    /// struct Overdue {}
    ///
    /// impl CustomEvent for Overdue {
    ///     const TOPIC: &'static str = "library.loan.overdue";
    /// }
    ///
    /// let contract = Contract::new("library", "1.4.0").custom_topic::<Overdue>();
    /// assert!(contract.schemas().contains_key("library.loan.overdue"));
    /// ```
    pub fn custom_topic<T: CustomEvent>(mut self) -> Self {
        self.custom_topics.insert(T::TOPIC);
        self
    }

    /// Adds a custom event with the given topic and the payload type `T`.
    ///
    /// The schemas of nested types are stored under their type names. AsyncAPI allows only ASCII
    /// letters, digits, `.`, `-` and `_` in these keys, so other characters become `_`. A key that
    /// is already taken gets a numeric suffix.
    ///
    /// ```
    /// use hare_seaorm::contract::Contract;
    ///
    /// #[derive(serde::Serialize, schemars::JsonSchema)]
    /// struct Overdue {
    ///     loan: i32,
    ///     days: u16,
    /// }
    ///
    /// let contract = Contract::new("library", "1.4.0").event::<Overdue>("library.loan.overdue");
    /// assert_eq!(contract.schemas()["library.loan.overdue"]["title"], "Overdue");
    /// ```
    #[cfg(feature = "schemars")]
    pub fn event<T: schemars::JsonSchema>(mut self, topic: impl Into<String>) -> Self {
        self.custom_events.add::<T>(topic.into());
        self
    }

    /// Sets the header names, if your deliveries use a prefix other than the default.
    pub fn headers(mut self, names: HeaderNames) -> Self {
        self.headers = names;
        self
    }

    /// Returns an AsyncAPI 3 document for the whole service. Use `{:#}` to pretty-print it.
    ///
    /// Each topic is a channel. For a captured change, its Kafka binding names the default Kafka
    /// topic, which is also the default Redis stream.
    ///
    /// A message whose payload is a CloudEvent has the content type `application/cloudevents+json`.
    /// The document describes the default structured mode of CloudEvents, not the binary mode of
    /// `binary_cloud_events()`.
    pub fn async_api(&self) -> Json {
        let (messages, schemas) = self.messages_and_schemas();

        let mut messages_by_id = Map::new();
        let mut message_refs_by_channel: BTreeMap<Channel, Map<String, Json>> = BTreeMap::new();
        let mut destinations = BTreeMap::new();
        for message in messages {
            if let Some(destination) = &message.destination {
                destinations.insert(message.channel.clone(), destination.clone());
            }
            let id = unique_id(&message.id, |id| messages_by_id.contains_key(id));
            let definition = json!({
                "name": message.id,
                "title": message.title,
                "contentType": message.content_type(&schemas),
                "headers": {"$ref": schema_ref(HEADERS_SCHEMA_ID)},
                "payload": message.payload,
            });
            let reference = json!({"$ref": format!("#/components/messages/{id}")});
            message_refs_by_channel
                .entry(message.channel)
                .or_default()
                .insert(id.clone(), reference);
            messages_by_id.insert(id, definition);
        }

        let mut channels = Map::new();
        let mut operations = json!({});
        for (channel, message_refs) in message_refs_by_channel {
            let id = unique_id(channel.name(), |id| channels.contains_key(id));
            operations[format!("send.{id}")] =
                json!({"action": "send", "channel": {"$ref": format!("#/channels/{id}")}});
            let mut definition = match &channel {
                Channel::Topic(topic) => json!({"address": topic, "messages": message_refs}),
                Channel::PerTenant(topic) => json!({
                    "address": topic,
                    "parameters": {"tenant": {"description": "The tenant, percent-encoded."}},
                    "messages": message_refs,
                }),
                Channel::Dynamic { entity_label } => json!({
                    "address": null,
                    "description": format!("The service chooses the topic of each event of `{entity_label}`."),
                    "messages": message_refs,
                }),
            };
            if let Some(topic) = destinations.get(&channel) {
                definition["bindings"] = json!({"kafka": {"topic": topic}});
            }
            channels.insert(id, definition);
        }

        let mut schemas: Map<String, Json> = schemas.into_iter().collect();
        schemas.insert(HEADERS_SCHEMA_ID.to_owned(), self.header_schema());
        json!({
            "asyncapi": "3.0.0",
            "info": {
                "title": self.title,
                "version": self.version,
                "description": "Events are delivered at least once, and in order per ordering key. Duplicates have the same event id.",
            },
            "defaultContentType": JSON_CONTENT_TYPE,
            "channels": channels,
            "operations": operations,
            "components": {"messages": messages_by_id, "schemas": schemas},
        })
    }

    /// Returns a self-contained JSON Schema (draft 7) for the payloads of each topic.
    ///
    /// The map is keyed by topic. If a function chooses an entity's topics, the key is the entity's
    /// label instead, such as `library.Loan`.
    pub fn schemas(&self) -> BTreeMap<String, Json> {
        let (messages, schemas) = self.messages_and_schemas();
        messages
            .into_iter()
            .map(|message| (message.channel.name().to_owned(), message.payload))
            .into_group_map()
            .into_iter()
            .map(|(topic, mut payloads)| {
                let payload = match payloads.len() {
                    1 => payloads.remove(0),
                    _ => json!({"title": topic, "anyOf": payloads}),
                };
                (topic, into_self_contained(payload, &schemas))
            })
            .collect()
    }

    /// Returns the breaking changes since `earlier`, a document from
    /// [`async_api`](Self::async_api).
    ///
    /// A change is breaking if it removes a topic, event, field or header, or if a field now allows
    /// values that it did not allow before. Additions are not breaking. Content types are not
    /// compared, because a switch to or from CloudEvents also changes the payload's schema and is
    /// reported there.
    ///
    /// Only the constraints in `earlier` are checked. An older version of this library may have
    /// described a column in less detail. A change to that column's type can then go unnoticed. So
    /// after upgrading the library, commit the regenerated document before you change any column.
    #[doc(
        alias = "breaking changes",
        alias = "compatibility",
        alias = "schema evolution"
    )]
    pub fn breaks(&self, earlier: &Json) -> Vec<String> {
        breaks::between(earlier, &self.async_api())
    }

    /// Returns a message for each kind of event, sorted by id, and the shared schemas that their
    /// payloads refer to.
    fn messages_and_schemas(&self) -> (Vec<Message>, SharedSchemas) {
        let mut messages: Vec<Message> = Vec::new();
        let mut schemas = SharedSchemas::new();
        // An entity that was added twice must get the same row schema id both times.
        let mut row_ids_by_label: BTreeMap<&str, String> = BTreeMap::new();
        // Sort by label (such as `library.Loan`), so that the ids do not depend on the order of
        // `self.entities`. If two labels map to the same schema name, the second one gets the
        // suffix `_2`.
        let entities = self.entities.iter().sorted_by(|a, b| a.label.cmp(&b.label));
        for entity in entities {
            let mut entity_messages = captured::messages(entity, self.include_snapshots);
            if let Some(row_schema) = captured::row_schema(entity) {
                let name = captured::row_schema_name(entity);
                let id = row_ids_by_label
                    .entry(entity.label.as_str())
                    .or_insert_with(|| unique_id(&name, |id| schemas.contains_key(id)))
                    .clone();
                // Point the payloads' references at `id`. They refer to the row schema by `name`,
                // which differs from `id` if that name was taken.
                let name_ref = schema_ref(&name);
                for message in &mut entity_messages {
                    rewrite_refs(&mut message.payload, &mut |reference| {
                        (reference == name_ref).then(|| schema_ref(&id))
                    });
                }
                schemas.insert(id, row_schema);
            }
            messages.extend(entity_messages);
        }
        #[cfg(feature = "schemars")]
        self.custom_events.append_to(&mut messages, &mut schemas);
        for topic in &self.custom_topics {
            let channel = Channel::of_custom(topic);
            // An alternative that allows any payload would make the topic's schema useless.
            if messages.iter().all(|other| other.channel != channel) {
                let is_taken = |id: &str| messages.iter().any(|other| other.id == id);
                // The id matches that of `event`, so that adding a schema later breaks nothing.
                let id = if is_taken(topic) {
                    unique_id(topic, is_taken)
                } else {
                    (*topic).to_owned()
                };
                messages.push(Message {
                    id,
                    title: (*topic).to_owned(),
                    channel,
                    destination: None,
                    payload: json!({}),
                });
            }
        }
        messages.sort_by(|a, b| a.id.cmp(&b.id));
        messages.dedup_by(|a, b| a.id == b.id);
        (messages, schemas)
    }

    /// Returns the schema of the headers that this library adds to events.
    fn header_schema(&self) -> Json {
        let mut schema = json!({
            "type": "object",
            "properties": {
                self.headers.event_id(): {"type": "string", "format": "uuid", "description": "The event id. Duplicates have the same id."},
                self.headers.topic(): {"type": "string"},
                self.headers.idempotency_key(): {"type": "string"},
                self.headers.ordering_key(): {"type": "string", "description": "The percent-encoded ordering key, if the event has one."},
                PREVIOUS_HEADER: {"type": "string", "format": "uuid", "description": "The id of the previous event with the same topic and ordering key."},
            },
        });
        if self.entities.iter().any(|entity| entity.has_triggers) {
            let description = "`trigger` if a database trigger wrote the event.";
            schema["properties"][ORIGIN_HEADER] =
                json!({"type": "string", "description": description});
        }
        let has_tenant = |topic: &&str| topic.contains(PLACEHOLDER);
        if self.entities.iter().any(|entity| entity.tenant().is_some())
            || self.custom_topics.iter().any(has_tenant)
        {
            let description = "The tenant, if the event has one.";
            schema["properties"][TENANT_HEADER] =
                json!({"type": "string", "description": description});
        }
        if transaction::is_enabled() {
            let description = "The id of the database transaction that wrote the event, if known.";
            schema["properties"][TRANSACTION_ID_HEADER] =
                json!({"type": "string", "format": "uuid", "description": description});
        }
        schema
    }
}

#[cfg(test)]
mod tests {
    use super::message::CLOUD_EVENTS_CONTENT_TYPE;
    use super::reference::sanitize_id;
    use super::*;
    use crate::capture::{CaptureProfile, ProfileFunctions};

    /// Declares a captured entity in a new module.
    macro_rules! entity {
        ($module:ident, $table:tt, ($($capture:tt)*), $fields:tt) => {
            mod $module {
                use sea_orm::entity::prelude::*;

                #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, crate::ChangeCapture)]
                #[sea_orm(table_name = $table)]
                #[hare(crate = "crate", capture(app = "contract", $($capture)*))]
                pub(super) struct Model $fields

                #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
                pub(super) enum Relation {}
            }
        };
    }

    /// Declares a book entity with the given capture options.
    macro_rules! book {
        ($module:ident, $($capture:tt)*) => {
            entity!($module, "contract_book", ($($capture)*), {
                #[sea_orm(primary_key, auto_increment = false)]
                pub(super) shelf: i16,
                #[sea_orm(primary_key, auto_increment = false)]
                pub(super) place: i64,
                pub(super) title: Option<String>,
                #[hare(sensitive)]
                pub(super) price: i32,
            });
        };
    }

    book!(book, payload = "before_and_after");
    book!(
        one_topic,
        name = "Volume",
        topic = "books",
        payload = "keys",
        operations(insert, delete)
    );
    book!(cloud_event, name = "Print", envelope = "cloudevents");
    book!(size, name = "Größe");
    book!(greetings, name = "Grüße");
    book!(chosen, name = "Copy", profile = super::DynamicTopicProfile);

    /// Declares a version of the `Due` entity whose `due` column has the given type.
    macro_rules! due {
        ($module:ident, $kind:ident) => {
            entity!($module, "contract_due", (name = "Due"), {
                #[sea_orm(primary_key)]
                pub(super) id: i32,
                pub(super) due: $kind,
            });
        };
    }

    due!(text, String);
    due!(naive, DateTime);
    due!(aware, DateTimeUtc);
    due!(time, Time);
    #[cfg(feature = "with-rust_decimal")]
    due!(decimal, Decimal);

    /// A profile with functions, which may choose the topic of each event at run time.
    pub(crate) struct DynamicTopicProfile;

    impl CaptureProfile for DynamicTopicProfile {
        type Outbox = crate::outbox::Entity;
        type Functions = Self;
    }

    impl ProfileFunctions<crate::outbox::Entity> for DynamicTopicProfile {}

    fn contract() -> Contract {
        Contract::new("Books", "2")
    }

    #[test]
    fn a_declaration_describes_its_events() {
        insta::assert_snapshot!(format!(
            "{:#}",
            contract().entity::<book::Entity>().async_api()
        ));
    }

    #[test]
    fn an_entity_that_is_added_twice_is_described_once() {
        let once = contract().entity::<book::Entity>();
        assert_eq!(
            once.clone().entity::<book::Entity>().async_api(),
            once.async_api()
        );
    }

    #[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
    #[derive(serde::Serialize)]
    struct Overdue {
        days: u16,
    }

    impl CustomEvent for Overdue {
        const TOPIC: &'static str = "loan/overdue";
    }

    #[test]
    fn a_custom_topic_is_listed_and_its_removal_is_breaking() {
        let listed = contract().custom_topic::<Overdue>();
        assert_eq!(Vec::from_iter(listed.schemas().keys()), ["loan/overdue"]);
        let document = listed.async_api();
        assert_eq!(listed.breaks(&document), [""; 0]);
        let breaks = contract().breaks(&document);
        assert!(
            matches!(&breaks[..], [only] if only.contains("loan/overdue")),
            "{breaks:?}"
        );
    }

    #[cfg(feature = "schemars")]
    #[test]
    fn a_custom_event_adds_a_schema_to_its_topic() {
        let described = contract().custom_event::<Overdue>();
        let document = described.async_api();
        assert_eq!(described.schemas()["loan/overdue"]["required"][0], "days");
        let both = described.clone().custom_topic::<Overdue>();
        assert_eq!(both.async_api(), document);

        let listed = contract().custom_topic::<Overdue>();
        assert_eq!(described.breaks(&listed.async_api()), [""; 0]);
        assert_ne!(listed.breaks(&document), [""; 0]);
    }

    #[test]
    fn events_that_share_a_topic_are_its_alternatives() {
        let schemas = contract()
            .entity::<one_topic::Entity>()
            .snapshots()
            .schemas();
        let books = schemas["books"]["anyOf"].as_array().unwrap();
        let operations: Vec<&Json> = books
            .iter()
            .map(|event| &event["properties"]["operation"]["const"])
            .collect();
        assert_eq!(operations, ["delete", "insert", "snapshot"]);
        assert_eq!(books[0]["properties"].get("before"), None);
    }

    #[test]
    fn a_cloud_event_has_the_change_as_its_data() {
        let schemas = contract().entity::<cloud_event::Entity>().schemas();
        let event = &schemas["contract.print.inserted"]["properties"];
        assert_eq!(event["source"]["const"], "/contract/Print");
        assert_eq!(event["type"]["const"], "contract.print.inserted");
        assert_eq!(event["data"]["properties"]["operation"]["const"], "insert");
    }

    #[test]
    fn a_cloud_event_has_its_own_content_type() {
        let contract = contract()
            .entity::<cloud_event::Entity>()
            .entity::<book::Entity>();
        let document = contract.snapshots().async_api();
        let messages = document["components"]["messages"].as_object().unwrap();
        assert_eq!(messages.len(), 8);
        for (id, message) in messages {
            let expected = if id.starts_with("contract.Print.") {
                "application/cloudevents+json"
            } else {
                "application/json"
            };
            assert_eq!(message["contentType"], expected, "{id}");
        }
    }

    #[test]
    fn the_content_type_of_an_older_document_is_not_a_breaking_change() {
        let contract = contract().entity::<cloud_event::Entity>();
        let older = contract
            .async_api()
            .to_string()
            .replace(CLOUD_EVENTS_CONTENT_TYPE, JSON_CONTENT_TYPE);
        let older: Json = serde_json::from_str(&older).unwrap();
        assert_ne!(older, contract.async_api());
        assert_eq!(contract.breaks(&older), Vec::<String>::new());
    }

    /// Asserts that every `$ref` in the contract's document and schemas resolves.
    pub(super) fn assert_references_resolve(contract: &Contract) {
        let document = contract.async_api();
        for id in document["components"]["schemas"]
            .as_object()
            .unwrap()
            .keys()
        {
            assert_eq!(*id, sanitize_id(id), "AsyncAPI does not allow this key");
        }
        for root in contract.schemas().into_values().chain([document]) {
            rewrite_refs(&mut root.clone(), &mut |reference| {
                let pointer = reference.strip_prefix('#').unwrap();
                let target = root.pointer(pointer);
                assert!(
                    target.is_some_and(Json::is_object),
                    "{reference} in {root:#}"
                );
                None
            });
        }
    }

    #[test]
    fn entities_whose_names_map_to_one_id_keep_their_own_rows() {
        let reversed = contract()
            .entity::<greetings::Entity>()
            .entity::<size::Entity>();
        let both = contract()
            .entity::<size::Entity>()
            .entity::<greetings::Entity>();
        assert_references_resolve(&both);
        let document = both.async_api();
        assert_eq!(document, reversed.async_api());
        let schemas = &document["components"]["schemas"];
        assert_eq!(schemas["contract_Gr__e"]["title"], "Größe");
        assert_eq!(schemas["contract_Gr__e_2"]["title"], "Grüße");
        let message = &document["components"]["messages"]["contract.Gr__e.inserted_2"];
        assert_eq!(message["name"], "contract.Grüße.inserted");
        assert_eq!(
            message["payload"]["properties"]["after"]["$ref"],
            "#/components/schemas/contract_Gr__e_2"
        );
    }

    #[test]
    fn a_topic_that_a_function_chooses_has_no_address() {
        let contract = contract().entity::<chosen::Entity>();
        let document = contract.async_api();
        let channel = &document["channels"]["contract.Copy"];
        assert_eq!(channel["address"], Json::Null);
        assert_eq!(channel["messages"].as_object().unwrap().len(), 3);
        assert!(contract.schemas().contains_key("contract.Copy"));
        assert_eq!(contract.breaks(&document), Vec::<String>::new());
    }

    /// Returns the path of each field that has a breaking change from `Earlier` to `Later`.
    fn broken_fields<Earlier: CapturedEntity, Later: CapturedEntity>() -> Vec<String> {
        let document = contract().entity::<Earlier>().async_api();
        let breaks = contract().entity::<Later>().breaks(&document);
        let fields = breaks
            .iter()
            .map(|change| change.split('`').nth(3).unwrap());
        fields.map(str::to_owned).collect()
    }

    /// The paths of the `due` column in the delete, insert and update events.
    const DUE_PATHS: [&str; 3] = ["before.due", "after.due", "after.due"];

    #[test]
    fn a_time_that_gets_or_loses_its_time_zone_breaks_receivers() {
        assert_eq!(broken_fields::<naive::Entity, aware::Entity>(), DUE_PATHS);
        assert_eq!(broken_fields::<aware::Entity, naive::Entity>(), DUE_PATHS);
        assert_eq!(broken_fields::<naive::Entity, time::Entity>(), DUE_PATHS);
        assert_eq!(broken_fields::<naive::Entity, text::Entity>(), DUE_PATHS);
        assert_eq!(
            broken_fields::<naive::Entity, naive::Entity>(),
            Vec::<String>::new()
        );
    }

    #[cfg(feature = "with-rust_decimal")]
    #[test]
    fn a_decimal_that_becomes_any_text_breaks_receivers() {
        assert_eq!(broken_fields::<decimal::Entity, text::Entity>(), DUE_PATHS);
        assert_eq!(
            broken_fields::<text::Entity, decimal::Entity>(),
            Vec::<String>::new()
        );
    }

    #[test]
    fn describing_a_column_in_more_detail_is_not_breaking() {
        let contract = contract().entity::<naive::Entity>();
        let mut document = contract.async_api();
        let column = &mut document["components"]["schemas"]["contract_Due"]["properties"]["due"];
        assert!(column["pattern"].is_string(), "{column}");
        *column = json!({"type": "string"});
        assert_eq!(contract.breaks(&document), Vec::<String>::new());
    }

    #[test]
    fn a_header_with_another_name_breaks_receivers() {
        let contract = contract().entity::<one_topic::Entity>();
        let document = contract.async_api();
        let breaks = contract
            .headers(HeaderNames::with_prefix("x-"))
            .breaks(&document);
        let removed = ["event-id", "idempotency-key", "ordering-key", "topic"]
            .map(|name| format!("`books`: `headers.hare-outbox-{name}` was removed"));
        assert_eq!(breaks, removed);
    }

    #[test]
    fn topics_that_sanitize_to_the_same_id_get_distinct_ids() {
        let mut channels = Map::new();
        let ids = ["a/b", "a_b", "a b"].map(|topic| {
            let id = unique_id(topic, |id| channels.contains_key(id));
            channels.insert(id.clone(), Json::Null);
            id
        });
        assert_eq!(ids, ["a_b", "a_b_2", "a_b_3"]);
    }
}
