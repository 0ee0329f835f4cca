//! Finds the breaking changes between two AsyncAPI documents.
//!
//! A change is breaking if a consumer written for the earlier document might not understand an
//! event of the later one. Every value that the later schema allows must therefore be allowed by
//! the earlier schema. A field that the earlier schema does not name may hold anything, so adding a
//! field is not a breaking change.
//!
//! An *alternative* is one of the choices that a schema allows, and has a single JSON type. For
//! example, a nullable string has two alternatives.

use std::collections::HashSet;
use std::fmt::Display;
use std::ops::RangeInclusive;

use itertools::Itertools;
use serde_json::{Map, Value as Json};

use super::alternative::{Alternative, JsonType, alternatives};
use super::reference::{members, resolve};

/// The JSON Schema keywords that describe the format of a string.
const STRING_KEYWORDS: [&str; 3] = ["format", "contentEncoding", "pattern"];

/// Returns a description of each breaking change from `earlier` to `later`, grouped by topic.
pub(super) fn between(earlier: &Json, later: &Json) -> Vec<String> {
    let (Some(earlier_channels), Some(later_channels)) = (
        earlier["channels"].as_object(),
        later["channels"].as_object(),
    ) else {
        return vec![
            "the earlier document is not an AsyncAPI 3 document: it has no `channels`".to_owned(),
        ];
    };
    let mut breaks = Vec::new();
    for (channel_id, earlier_channel) in earlier_channels {
        let address = earlier_channel["address"].as_str();
        let topic = address.unwrap_or(channel_id);
        let Some(later_channel) = find_channel(later_channels, channel_id, address) else {
            breaks.push(format!("`{topic}`: the topic was removed"));
            continue;
        };
        if let Some(destination) = earlier_channel["bindings"]["kafka"]["topic"].as_str()
            && later_channel["bindings"]["kafka"]["topic"] != destination
        {
            breaks.push(format!("`{topic}`: it no longer goes to `{destination}`"));
        }
        for (id, message) in members(&earlier_channel["messages"]) {
            let earlier_message = resolve(earlier, message);
            let later_message = resolve(later, &later_channel["messages"][id]);
            if later_message.is_null() {
                breaks.push(format!("`{topic}`: the event `{id}` was removed"));
                continue;
            }
            let mut comparison = Comparison::new(earlier, later);
            for (path, part) in [("", "payload"), ("headers", "headers")] {
                comparison.compare(path, &earlier_message[part], &later_message[part]);
            }
            for change in comparison.breaks {
                breaks.push(format!("`{topic}`: {change}"));
            }
        }
    }
    // Remove duplicates. The events of a topic share their header schema and often a row schema, so
    // one change can be found several times.
    breaks.into_iter().unique().collect()
}

/// Returns the channel whose address (its topic) is `address`.
///
/// A channel has no address if its topics are chosen at run time. If `address` is `None`, the
/// channel is therefore looked up by `id`.
fn find_channel<'d>(
    channels: &'d Map<String, Json>,
    id: &str,
    address: Option<&str>,
) -> Option<&'d Json> {
    match address {
        Some(address) => channels.values().find(|it| it["address"] == address),
        None => channels.get(id).filter(|it| it["address"].is_null()),
    }
}

/// Compares two versions of one message and collects the breaking changes.
///
/// The methods take the `path` of the field that they compare, such as `after.tags[]`. The empty
/// path is the payload itself.
#[derive(Clone)]
struct Comparison<'d> {
    earlier_document: &'d Json,
    later_document: &'d Json,
    /// The pairs of alternatives that have been compared already. Skipping them keeps the
    /// comparison of a recursive type from looping forever. An alternative is identified by its
    /// [origin](Alternative::origin), or by its JSON text if it has none.
    visited: HashSet<(JsonType, String, String)>,
    breaks: Vec<String>,
}

impl<'d> Comparison<'d> {
    fn new(earlier_document: &'d Json, later_document: &'d Json) -> Self {
        Self {
            earlier_document,
            later_document,
            visited: HashSet::new(),
            breaks: Vec::new(),
        }
    }

    /// Records a breaking change to the field at `path`.
    fn report(&mut self, path: &str, change: impl Display) {
        self.breaks.push(match path {
            "" => format!("the payload {change}"),
            _ => format!("`{path}` {change}"),
        });
    }

    /// Reports the values that the schema `later` allows and the schema `earlier` does not.
    ///
    /// Both schemas are split into alternatives of a single JSON type. Each later alternative is
    /// checked against the earlier alternative that fits it best.
    fn compare(&mut self, path: &str, earlier: &Json, later: &Json) {
        let earlier_alternatives = alternatives(self.earlier_document, earlier);
        let allowed_anything = earlier_alternatives
            .iter()
            .any(|alternative| alternative.json_type == JsonType::Any);
        if allowed_anything {
            return;
        }
        for later_alternative in alternatives(self.later_document, later) {
            if let Some(best) = self.best_match(path, &earlier_alternatives, &later_alternative) {
                self.breaks.extend(best.breaks);
                self.visited = best.visited;
            } else {
                let earlier_types = earlier_alternatives
                    .iter()
                    .map(|alternative| alternative.json_type.description())
                    .dedup()
                    .join(" or ");
                let later_type = later_alternative.json_type.description();
                self.report(
                    path,
                    format!("was {earlier_types}, and may now be {later_type}"),
                );
            }
        }
    }

    /// Compares `later` with each of the earlier `candidates` that accepts its type, and returns
    /// the comparison that found the fewest breaking changes.
    ///
    /// Each comparison runs on a copy of `self` that starts with no breaking changes. Returns
    /// `None` if no candidate accepts the type.
    fn best_match(
        &self,
        path: &str,
        candidates: &[Alternative],
        later: &Alternative,
    ) -> Option<Self> {
        candidates
            .iter()
            .filter(|earlier| earlier.json_type.accepts(later.json_type))
            .map(|earlier| {
                let mut trial = Self {
                    breaks: Vec::new(),
                    ..self.clone()
                };
                trial.compare_alternatives(path, earlier, later);
                trial
            })
            .min_by_key(|trial| trial.breaks.len())
    }

    /// Compares the constraints of two alternatives whose types are compatible.
    fn compare_alternatives(&mut self, path: &str, earlier: &Alternative, later: &Alternative) {
        let may_be_recursive = earlier.origin.is_some() || later.origin.is_some();
        if may_be_recursive {
            let identify = |alternative: &Alternative| match &alternative.origin {
                Some(origin) => origin.clone(),
                None => alternative.schema.to_string(),
            };
            let pair = (later.json_type, identify(earlier), identify(later));
            if !self.visited.insert(pair) {
                return;
            }
        }
        self.compare_constants(path, &earlier.schema, &later.schema);
        match later.json_type {
            JsonType::String => self.compare_strings(path, &earlier.schema, &later.schema),
            JsonType::Integer => self.compare_integers(path, &earlier.schema, &later.schema),
            JsonType::Array => {
                self.compare_items(path, &earlier.schema["items"], &later.schema["items"]);
            }
            JsonType::Object => self.compare_objects(path, &earlier.schema, &later.schema),
            JsonType::Any | JsonType::Null | JsonType::Boolean | JsonType::Number => {}
        }
    }

    /// Reports a `const` that was changed or removed.
    fn compare_constants(&mut self, path: &str, earlier: &Json, later: &Json) {
        match (earlier.get("const"), later.get("const")) {
            (Some(earlier_value), Some(later_value)) if earlier_value != later_value => {
                self.report(path, format!("may now be `{later_value}`"));
            }
            (Some(_), None) => self.report(
                path,
                "was limited to fixed values, and may now be any value",
            ),
            _ => {}
        }
    }

    /// Reports each format, encoding or pattern of a string that was changed or removed.
    ///
    /// Adding such a keyword is not a breaking change, because it only narrows the allowed strings.
    fn compare_strings(&mut self, path: &str, earlier: &Json, later: &Json) {
        for keyword in STRING_KEYWORDS {
            let Some(earlier_format) = earlier[keyword].as_str() else {
                continue;
            };
            if later[keyword] == earlier[keyword] {
                continue;
            }
            // Find the new format to name in the report. Prefer the same keyword, and fall back to
            // the other `STRING_KEYWORDS`.
            let later_format = std::iter::once(keyword)
                .chain(STRING_KEYWORDS)
                .find_map(|keyword| later[keyword].as_str());
            let change = match (later.get("const"), later_format) {
                // The later schema allows only one string. Report it even if it fits
                // `earlier_format`, because this function does not validate strings.
                (Some(value), _) => format!("may now be `{value}`"),
                (None, Some(later_format)) => format!("is now `{later_format}`"),
                (None, None) => "may now be any string".to_owned(),
            };
            self.report(path, format!("was `{earlier_format}`, and {change}"));
        }
    }

    /// Reports an integer range that has grown. If both bounds moved, only the upper is reported.
    fn compare_integers(&mut self, path: &str, earlier: &Json, later: &Json) {
        let (earlier_min, earlier_max) = integer_range(earlier).into_inner();
        let (later_min, later_max) = integer_range(later).into_inner();
        if later_max > earlier_max {
            self.report(path, format!("may now be above {earlier_max}"));
        } else if later_min < earlier_min {
            self.report(path, format!("may now be below {earlier_min}"));
        }
    }

    /// Compares the `items` keywords of two array schemas.
    ///
    /// `items` is either one schema for all elements or, for a tuple, an array with one schema per
    /// position. Tuples are compared up to the length of the shorter one.
    fn compare_items(&mut self, path: &str, earlier: &Json, later: &Json) {
        let shortest_tuple = [earlier, later]
            .into_iter()
            .filter_map(Json::as_array)
            .map(Vec::len)
            .min();
        let Some(length) = shortest_tuple else {
            self.compare(&format!("{path}[]"), earlier, later);
            return;
        };
        for index in 0..length {
            // If one side is not a tuple, its single schema applies at every position.
            let earlier_item = earlier.get(index).unwrap_or(earlier);
            let later_item = later.get(index).unwrap_or(later);
            self.compare(&format!("{path}[{index}]"), earlier_item, later_item);
        }
    }

    /// Reports properties that were removed or became optional, and compares the schemas of the
    /// remaining ones.
    fn compare_objects(&mut self, path: &str, earlier: &Json, later: &Json) {
        for (name, earlier_property) in members(&earlier["properties"]) {
            let path = match path {
                "" => name.clone(),
                _ => format!("{path}.{name}"),
            };
            let Some(later_property) = later["properties"].get(name) else {
                self.report(&path, "was removed");
                continue;
            };
            if is_required(earlier, name) && !is_required(later, name) {
                self.report(&path, "may now be missing");
            }
            self.compare(&path, earlier_property, later_property);
        }
        // `additionalProperties` describes the values of a map. Skip the comparison if it is
        // `false` in the later schema. The map then has no entries, so no value can break a
        // consumer.
        let earlier_values = &earlier["additionalProperties"];
        let later_values = &later["additionalProperties"];
        if earlier_values.is_object() && *later_values != Json::Bool(false) {
            self.compare(&format!("{path}.*"), earlier_values, later_values);
        }
    }
}

/// Returns true if the object schema lists `property` as required.
fn is_required(schema: &Json, property: &str) -> bool {
    schema["required"]
        .as_array()
        .is_some_and(|names| names.iter().any(|name| name == property))
}

/// Returns the integers that a schema allows: the range of its `format`, narrowed by its `const`
/// or by its `minimum` and `maximum`.
fn integer_range(schema: &Json) -> RangeInclusive<i128> {
    let (format_min, format_max): (i128, i128) = match schema["format"].as_str() {
        Some("int8") => (i8::MIN.into(), i8::MAX.into()),
        Some("int16") => (i16::MIN.into(), i16::MAX.into()),
        Some("int32") => (i32::MIN.into(), i32::MAX.into()),
        Some("int64") => (i64::MIN.into(), i64::MAX.into()),
        Some("uint8") => (0, u8::MAX.into()),
        Some("uint16") => (0, u16::MAX.into()),
        Some("uint32") => (0, u32::MAX.into()),
        Some("uint64") => (0, u64::MAX.into()),
        _ => (i128::MIN, i128::MAX),
    };
    let explicit_bound = |keyword: &str| schema.get("const").unwrap_or(&schema[keyword]).as_i64();
    let min = explicit_bound("minimum").map_or(format_min, |bound| format_min.max(bound.into()));
    let max = explicit_bound("maximum").map_or(format_max, |bound| format_max.min(bound.into()));
    min..=max
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a document with one topic, `t`, whose only message, `M`, has this payload schema.
    fn document(payload: Json) -> Json {
        json!({
            "channels": {"t": {"address": "t", "messages": {"M": {"$ref": "#/components/messages/M"}}}},
            "components": {
                "messages": {"M": {"payload": payload}},
                "schemas": {
                    "Row": {"type": "object", "properties": {"id": {"type": "integer"}}, "required": ["id"]},
                    "Comment": {"type": "object", "properties": {"parent": {"anyOf": [{"$ref": "#/components/schemas/Comment"}, {"type": "null"}]}}},
                    "Tree": {"type": "object", "properties": {"children": {"type": "array", "items": {"$ref": "#/components/schemas/Tree"}}}},
                },
            },
        })
    }

    /// Returns the breaking changes between two payload schemas, without the topic prefix.
    fn payload_breaks(earlier: &Json, later: &Json) -> Vec<String> {
        between(&document(earlier.clone()), &document(later.clone()))
            .into_iter()
            .map(|change| change.strip_prefix("`t`: ").unwrap().to_owned())
            .collect()
    }

    /// Returns the schema of an object with one required property, `a`.
    fn field(schema: &Json) -> Json {
        json!({"type": "object", "properties": {"a": schema}, "required": ["a"]})
    }

    #[test]
    fn widening_or_removing_a_field_is_breaking() {
        let [text, integer, number, object] =
            ["string", "integer", "number", "object"].map(|kind| json!({"type": kind}));
        let [int32, int64] =
            ["int32", "int64"].map(|format| json!({"type": "integer", "format": format}));
        let [int32_or_null, int64_or_null] =
            ["int32", "int64"].map(|format| json!({"type": ["integer", "null"], "format": format}));
        let unsigned = json!({"type": "integer", "format": "int64", "minimum": 0});
        let [uuid, time] =
            ["uuid", "date-time"].map(|format| json!({"type": "string", "format": format}));
        let [uuid_0, uuid_1] = ["^0", "^1"]
            .map(|pattern| json!({"type": "string", "format": "uuid", "pattern": pattern}));
        let digit = json!({"type": "string", "pattern": "^[0-9]$"});
        let only_x = json!({"enum": ["x"]});
        let text_x = json!({"type": "string", "enum": ["x"]});
        let [texts, integers, tuple] = [&text, &integer, &json!([integer])]
            .map(|items| json!({"type": "array", "items": items}));
        let or_null = json!({"type": ["string", "null"]});
        let row = json!({"$ref": "#/components/schemas/Row"});
        let row_or_null = json!({"anyOf": [row, {"type": "null"}]});
        for (earlier, later, expected) in [
            (
                &text,
                &integer,
                "`a` was a string, and may now be an integer",
            ),
            (&text, &or_null, "`a` was a string, and may now be null"),
            (
                &text,
                &json!({}),
                "`a` was a string, and may now be anything",
            ),
            (
                &integer,
                &number,
                "`a` was an integer, and may now be a number",
            ),
            (
                &only_x,
                &json!({"enum": ["x", "y"]}),
                "`a` may now be `\"y\"`",
            ),
            (
                &text_x,
                &text,
                "`a` was limited to fixed values, and may now be any value",
            ),
            (&int32, &int64, "`a` may now be above 2147483647"),
            (&uuid, &text, "`a` was `uuid`, and may now be any string"),
            (&digit, &time, "`a` was `^[0-9]$`, and is now `date-time`"),
            (&uuid_0, &uuid_1, "`a` was `^0`, and is now `^1`"),
            (&digit, &only_x, "`a` was `^[0-9]$`, and may now be `\"x\"`"),
            (
                &texts,
                &integers,
                "`a[]` was a string, and may now be an integer",
            ),
            (&row, &field(&text), "`a.id` was removed"),
            (
                &tuple,
                &texts,
                "`a[0]` was an integer, and may now be a string",
            ),
            (&unsigned, &int64, "`a` may now be below 0"),
            (
                &int32_or_null,
                &int64_or_null,
                "`a` may now be above 2147483647",
            ),
            (&row, &row_or_null, "`a` was an object, and may now be null"),
        ] {
            assert_eq!(payload_breaks(&field(earlier), &field(later)), [expected]);
        }

        let [with_a, with_b] =
            ["a", "b"].map(|name| json!({"type": "object", "properties": {name: text}}));
        let a_and_b = json!({"type": "object", "properties": {"a": text}, "oneOf": [with_b]});
        let only_b = json!({"type": "object", "oneOf": [with_b]});
        let map = |values| json!({"type": "object", "additionalProperties": values});
        for (earlier, later, expected) in [
            (field(&text), object, "`a` was removed"),
            (field(&text), with_a, "`a` may now be missing"),
            (a_and_b, only_b, "`a` was removed"),
            (
                map(&text),
                map(&or_null),
                "`.*` was a string, and may now be null",
            ),
        ] {
            assert_eq!(payload_breaks(&earlier, &later), [expected]);
        }
    }

    #[test]
    fn narrowing_or_adding_a_field_is_not_breaking() {
        let tree = json!({"$ref": "#/components/schemas/Tree"});
        let row = json!({"$ref": "#/components/schemas/Row"});
        let comment = json!({"$ref": "#/components/schemas/Comment"});
        let text = field(&json!({"type": "string"}));
        let integer = |format| field(&json!({"type": "integer", "format": format}));
        let unsigned = field(&json!({"type": "integer", "format": "uint32", "minimum": 0}));
        let digit = field(&json!({"type": "string", "pattern": "^[0-9]$"}));
        let x_or_y =
            json!({"oneOf": [{"type": "string", "const": "x"}, {"type": "string", "const": "y"}]});
        for (earlier, later) in [
            (comment.clone(), comment),
            (
                field(&x_or_y),
                field(&json!({"type": "string", "enum": ["x", "y"]})),
            ),
            (integer("int64"), unsigned),
            (text.clone(), digit),
            (json!({}), text.clone()),
            (json!({"type": "object"}), text.clone()),
            (field(&json!({"type": ["string", "null"]})), text),
            (field(&json!({"type": "number"})), integer("int32")),
            (integer("int64"), integer("int32")),
            (
                field(&json!({"enum": ["x", "y"]})),
                field(&json!({"const": "y"})),
            ),
            (
                field(&json!({"anyOf": [row, {"type": "null"}]})),
                field(&json!({"allOf": [row], "description": "a row"})),
            ),
            (tree.clone(), tree),
        ] {
            assert_eq!(payload_breaks(&earlier, &later), Vec::<String>::new());
        }
    }

    #[test]
    fn circular_references_are_followed_once() {
        let itself = json!({"$ref": "#/components/messages/M/payload"});
        let text = json!({"anyOf": [itself, itself, {"type": "string"}]});
        let or_itself = json!({"type": "object", "required": ["a"], "oneOf": [itself, {}]});
        // schemars generates this form for a field that has a doc comment.
        let described = json!({"allOf": [itself], "description": "the next one"});
        for schema in [&itself, &text, &or_itself, &described, &field(&described)] {
            assert_eq!(payload_breaks(schema, schema), Vec::<String>::new());
        }
        let changed = payload_breaks(&text, &json!({"type": "null"}));
        assert_eq!(changed, ["the payload was a string, and may now be null"]);

        // One schema has its references at even depths, and the other at odd depths.
        let inner = json!({"$ref": "#/components/messages/M/payload/properties/a"});
        let (even, odd) = (field(&field(&itself)), field(&field(&field(&inner))));
        assert_eq!(payload_breaks(&even, &odd), Vec::<String>::new());

        let mut earlier = document(json!({}));
        earlier["components"]["messages"]["M"] = json!({"$ref": "#/components/messages/M"});
        assert_eq!(between(&earlier, &document(text)), Vec::<String>::new());
    }

    #[test]
    fn percent_encoded_references_of_older_documents_are_followed() {
        let mut earlier = document(json!({"$ref": "#/components/schemas/Gr%C3%B6%C3%9Fe~1100%25"}));
        earlier["components"]["schemas"]["Größe/100%"] = json!({"type": "string"});
        assert_eq!(
            between(&earlier, &document(json!({"type": "string"}))),
            Vec::<String>::new()
        );
        assert_eq!(
            between(&earlier, &document(json!({"type": "null"}))),
            ["`t`: the payload was a string, and may now be null"]
        );
    }

    #[test]
    fn a_header_change_is_reported_once_per_topic() {
        let with_headers = |headers: Json| {
            let mut document = document(json!({}));
            document["channels"]["t"]["messages"]["N"] = json!({"$ref": "#/components/messages/M"});
            document["components"]["messages"]["M"]["headers"] = headers;
            document
        };
        let original = with_headers(field(&json!({"type": "string"})));
        let renamed =
            with_headers(json!({"type": "object", "properties": {"b": {"type": "string"}}}));
        assert_eq!(
            between(&original, &renamed),
            ["`t`: `headers.a` was removed"]
        );
        // A document without a header schema makes no promises about headers.
        assert_eq!(
            between(&document(json!({})), &original),
            Vec::<String>::new()
        );
    }

    #[test]
    fn removing_a_topic_or_an_event_is_breaking() {
        let now = document(json!({}));
        let empty = json!({"channels": {}});
        assert_eq!(between(&now, &empty), ["`t`: the topic was removed"]);
        let mut other = now.clone();
        other["channels"]["t"]["messages"] = json!({});
        assert_eq!(between(&now, &other), ["`t`: the event `M` was removed"]);
        assert_eq!(between(&empty, &now), Vec::<String>::new());
        assert_eq!(between(&json!([]), &now).len(), 1);
    }
}
