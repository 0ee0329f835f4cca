//! Describes custom events, using the schemas that `schemars` derives for their payload types.

use std::collections::{BTreeMap, HashMap};

use percent_encoding::percent_decode_str;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value as Json, json};

use super::message::{Channel, Message};
use super::reference::{HEADERS_SCHEMA_ID, SharedSchemas, rewrite_refs, schema_ref, unique_id};

/// The custom events of a contract.
///
/// Their schemas are generated on demand instead of by a stored [`SchemaGenerator`]. A contract can
/// be cloned, and a cloned generator forgets which names it has assigned. The clone could then give
/// two different types the same name.
#[derive(Debug, Clone, Default)]
pub(super) struct CustomEvents(Vec<CustomEvent>);

#[derive(Debug, Clone)]
struct CustomEvent {
    topic: String,
    /// The schema name of the payload type.
    title: String,
    generate_schema: fn(&mut SchemaGenerator) -> Schema,
}

impl CustomEvents {
    /// Adds an event on `topic` whose payload has the type `T`.
    pub(super) fn add<T: JsonSchema>(&mut self, topic: String) {
        self.0.push(CustomEvent {
            topic,
            title: T::schema_name().into_owned(),
            generate_schema: SchemaGenerator::root_schema_for::<T>,
        });
    }

    /// Appends a message for each event to `messages`, and adds the schemas of nested types to
    /// `schemas`.
    ///
    /// An event is skipped if `messages` already has one with the same topic and payload schema.
    pub(super) fn append_to(&self, messages: &mut Vec<Message>, schemas: &mut SharedSchemas) {
        let mut importer = SchemaImporter {
            generator: SchemaSettings::draft07().for_serialize().into_generator(),
            schemas,
            ids_by_name: BTreeMap::new(),
            payloads: HashMap::new(),
        };
        for event in &self.0 {
            let payload = importer.import_payload(event);
            let channel = Channel::of_custom(&event.topic);
            let is_duplicate = messages
                .iter()
                .any(|other| other.channel == channel && other.payload == payload);
            if is_duplicate {
                continue;
            }
            let id = event.unique_message_id(messages);
            messages.push(Message {
                id,
                title: event.title.clone(),
                channel,
                destination: None,
                payload,
            });
        }
    }
}

impl CustomEvent {
    /// Returns an id that none of `messages` has. It tries `<topic>`, then `<topic>.<title>`, then
    /// `<topic>.<title>_2` and so on.
    fn unique_message_id(&self, messages: &[Message]) -> String {
        let titled = format!("{}.{}", self.topic, self.title);
        // Add a number as a last resort, because different types can share a title: `Tree<i32>` and
        // `Tree<String>` are both `Tree`.
        let numbered = (2..).map(|number| format!("{titled}_{number}"));
        let mut candidates = [self.topic.clone(), titled.clone()]
            .into_iter()
            .chain(numbered);
        candidates
            .find(|id| messages.iter().all(|other| other.id != *id))
            .unwrap_or_default()
    }
}

/// Generates payload schemas, and moves their `definitions` into the document's shared schemas.
struct SchemaImporter<'s> {
    /// One generator for all events, so that it can tell two types called `Item` apart, as `Item`
    /// and `Item2`.
    generator: SchemaGenerator,
    schemas: &'s mut SharedSchemas,
    /// The id in `schemas` of each imported definition, by its name in the generator.
    ids_by_name: BTreeMap<String, String>,
    /// The payloads imported so far, so that a type that is used twice is imported only once. Each
    /// key is the schema as `schemars` generated it, without `$schema` and `definitions`.
    payloads: HashMap<Json, Json>,
}

impl SchemaImporter<'_> {
    /// Returns the schema of an event's payload, and adds the schemas of its nested types to
    /// `schemas`.
    fn import_payload(&mut self, event: &CustomEvent) -> Json {
        let (generated, mut definitions) = self.generate(event);
        if let Some(imported) = self.payloads.get(&generated) {
            return imported.clone();
        }
        // The generator also returns the definitions of earlier events, which are already imported.
        // Drop them. They may refer to their own event's payload as `#` (the root schema), and the
        // code below would rewrite that `#` to the current payload.
        definitions.retain(|name, _| !self.ids_by_name.contains_key(name));
        self.reserve_ids(&definitions);

        // A recursive payload refers to itself as `#`. Inside the document, `#` would be the whole
        // document, so such a payload becomes a shared schema with the id `payload_id`.
        let payload_id = self.unique_schema_id(&format!("{}-payload", event.title));
        let mut is_recursive = false;
        let ids_by_name = &self.ids_by_name;
        let mut to_shared_ref = |reference: &str| {
            if reference == "#" {
                is_recursive = true;
                return Some(schema_ref(&payload_id));
            }
            let id = ids_by_name.get(&definition_name(reference)?)?;
            Some(schema_ref(id))
        };
        let mut payload = generated.clone();
        rewrite_refs(&mut payload, &mut to_shared_ref);
        for (name, mut schema) in definitions {
            rewrite_refs(&mut schema, &mut to_shared_ref);
            let id = ids_by_name[&name].clone();
            // If the id differs from the type's name, keep the name as the `title` for readers and
            // code generators.
            if id != name
                && let Json::Object(members) = &mut schema
            {
                members.entry("title").or_insert(Json::String(name));
            }
            self.schemas.insert(id, schema);
        }
        if is_recursive {
            let reference = json!({"$ref": schema_ref(&payload_id)});
            self.schemas.insert(payload_id, payload);
            payload = reference;
        }
        self.payloads.insert(generated, payload.clone());
        payload
    }

    /// Generates the schema of an event's payload, and returns the schema and its `definitions`
    /// separately. The `$schema` keyword is dropped.
    fn generate(&mut self, event: &CustomEvent) -> (Json, Map<String, Json>) {
        let mut schema = Json::from((event.generate_schema)(&mut self.generator));
        let mut definitions = Map::new();
        if let Json::Object(members) = &mut schema {
            members.remove("$schema");
            if let Some(Json::Object(removed)) = members.remove("definitions") {
                definitions = removed;
            }
        }
        (schema, definitions)
    }

    /// Assigns an id to each definition, and marks the id as taken with a placeholder in `schemas`.
    ///
    /// Definitions refer to each other, so all ids must be known before a reference is rewritten.
    fn reserve_ids(&mut self, definitions: &Map<String, Json>) {
        for name in definitions.keys() {
            let id = self.unique_schema_id(name);
            self.schemas.insert(id.clone(), Json::Null);
            self.ids_by_name.insert(name.clone(), id);
        }
    }

    /// Returns an id for `name` that is neither in `schemas` nor reserved for the header schema.
    fn unique_schema_id(&self, name: &str) -> String {
        unique_id(name, |id| {
            id == HEADERS_SCHEMA_ID || self.schemas.contains_key(id)
        })
    }
}

/// Returns the unescaped name in a `#/definitions/<name>` reference, or `None` for any other
/// reference.
fn definition_name(reference: &str) -> Option<String> {
    let name = percent_decode_str(reference.strip_prefix("#/definitions/")?).decode_utf8_lossy();
    // The escapes of a JSON Pointer: https://www.rfc-editor.org/rfc/rfc6901#section-4
    Some(name.replace("~1", "/").replace("~0", "~"))
}

#[cfg(test)]
mod tests {
    use schemars::JsonSchema;
    use serde::Serialize;
    use serde_json::{Value as Json, json};

    use crate::contract::Contract;
    use crate::contract::tests::assert_references_resolve;

    #[derive(Serialize, JsonSchema)]
    struct Comment {
        place: (i32, String),
        answers: Vec<Comment>,
    }

    #[derive(Serialize, JsonSchema)]
    struct Posted {
        first: Comment,
    }

    #[test]
    fn recursive_types_are_described_once_and_can_be_compared() {
        let contract = Contract::new("forum", "1")
            .event::<Comment>("comment")
            .event::<Posted>("posted");
        let document = contract.async_api();
        let schemas = &document["components"]["schemas"];
        let payload = &document["components"]["messages"]["comment"]["payload"];
        assert_eq!(
            payload,
            &json!({"$ref": "#/components/schemas/Comment-payload"})
        );
        let answers = &schemas["Comment-payload"]["properties"]["answers"]["items"];
        assert_eq!(answers, payload);
        assert_eq!(
            schemas["Comment"]["properties"]["place"]["items"][0]["type"],
            "integer"
        );
        assert_eq!(contract.breaks(&document), Vec::<String>::new());
    }

    #[test]
    fn several_types_on_one_topic_are_all_described() {
        let contract = Contract::new("forum", "1")
            .event::<Comment>("new")
            .event::<Posted>("new")
            .event::<Posted>("new");
        assert_eq!(
            contract.schemas()["new"]["anyOf"].as_array().unwrap().len(),
            2
        );
    }

    /// Follows the `$ref` of `schema` within `root`.
    fn target<'r>(root: &'r Json, schema: &Json) -> &'r Json {
        root.pointer(&schema["$ref"].as_str().unwrap()[1..])
            .unwrap()
    }

    /// Declares a struct with the given schema name and one field, `value`.
    macro_rules! named {
        ($type:ident, $name:tt, $value:ty) => {
            #[derive(Serialize, JsonSchema)]
            #[schemars(rename = $name)]
            struct $type {
                value: $value,
            }
        };
    }

    named!(Size, "Größe", i32);
    named!(Greetings, "Grüße", String);
    named!(Plain, "Gr__e", bool);
    named!(Escaped, "a/b~1 100%25", f64);
    named!(Reserved, "hare-headers", Vec<i32>);
    named!(Chain, "連鎖 ~/%", Vec<Chain>);

    #[derive(Serialize, JsonSchema)]
    #[schemars(rename = "Page<{T}>")]
    struct Page<T> {
        value: Vec<T>,
    }

    #[derive(Serialize, JsonSchema)]
    struct Named {
        size: Size,
        greetings: Greetings,
        plain: Plain,
        escaped: Escaped,
        reserved: Reserved,
        page: Page<Size>,
        chain: Chain,
    }

    #[test]
    fn every_reference_leads_to_its_own_type_whatever_the_name() {
        let contract = Contract::new("names", "1")
            .event::<Chain>("chain")
            .event::<Named>("named");
        assert_references_resolve(&contract);
        let (document, schemas) = (contract.async_api(), contract.schemas());
        let payload = &document["components"]["messages"]["named"]["payload"];
        for (root, payload) in [(&document, payload), (&schemas["named"], &schemas["named"])] {
            for (field, title, kind) in [
                ("size", "Größe", "integer"),
                ("greetings", "Grüße", "string"),
                ("escaped", "a/b~1 100%25", "number"),
                ("reserved", "hare-headers", "array"),
                ("page", "Page<Größe>", "array"),
                ("chain", "連鎖 ~/%", "array"),
            ] {
                let schema = target(root, &payload["properties"][field]);
                assert_eq!(schema["title"], title);
                assert_eq!(schema["properties"]["value"]["type"], kind, "{field}");
            }
            let plain = target(root, &payload["properties"]["plain"]);
            assert_eq!(plain["properties"]["value"]["type"], "boolean");
        }
        assert_eq!(contract.breaks(&document), Vec::<String>::new());
    }

    #[derive(Serialize, JsonSchema)]
    struct Tree<T> {
        value: T,
        children: Vec<Tree<T>>,
    }

    #[test]
    fn recursive_types_with_one_name_stay_distinct() {
        let contract = Contract::new("trees", "1")
            .event::<Tree<i32>>("tree")
            .event::<Tree<String>>("tree")
            .event::<Tree<bool>>("tree")
            .event::<Tree<bool>>("tree");
        assert_references_resolve(&contract);
        let schemas = contract.schemas();
        let root = &schemas["tree"];
        let payloads = root["anyOf"].as_array().unwrap();
        assert_eq!(payloads.len(), 3);
        for (payload, kind) in payloads.iter().zip(["integer", "string", "boolean"]) {
            let members = &target(root, payload)["properties"];
            assert_eq!(members["value"]["type"], kind);
            assert_eq!(&members["children"]["items"], payload);
        }
    }

    named!(Folder, "Folder", Vec<Entry>);
    named!(Entry, "Entry", Folder);

    #[test]
    fn a_later_event_does_not_redirect_mutually_recursive_types() {
        let alone = Contract::new("files", "1").event::<Folder>("folder");
        let both = alone.clone().event::<Size>("size");
        assert_references_resolve(&both);
        assert_eq!(both.schemas()["folder"], alone.schemas()["folder"]);
        assert_eq!(both.schemas()["size"]["title"], "Größe");
    }

    #[test]
    fn a_cloned_contract_keeps_types_with_one_name_distinct() {
        let first = Contract::new("trees", "1").event::<Page<Tree<i32>>>("numbers");
        let cloned = first.clone().event::<Page<Tree<bool>>>("flags");
        assert_eq!(
            cloned.schemas(),
            first.event::<Page<Tree<bool>>>("flags").schemas()
        );
    }

    #[test]
    fn a_custom_cloud_event_has_the_content_type_that_deliveries_send() {
        #[derive(Serialize, JsonSchema)]
        struct Event<Id> {
            specversion: String,
            id: Id,
            source: String,
            #[serde(rename = "type")]
            kind: String,
        }

        let contract = Contract::new("cloud", "1").event::<Event<String>>("valid");
        let document = contract.event::<Event<i32>>("invalid").async_api();
        let messages = &document["components"]["messages"];
        assert_eq!(
            messages["valid"]["contentType"],
            "application/cloudevents+json"
        );
        assert_eq!(messages["invalid"]["contentType"], "application/json");
    }
}
