//! Splits a JSON Schema into alternatives, each of which allows values of a single JSON type.
//!
//! `anyOf`, `oneOf`, `enum` and a list of types all express a choice. Reducing them to one flat
//! list makes two schemas comparable even if they express the same choice in different ways.

use serde_json::{Value as Json, json};

use super::reference::{members, resolve};

/// A value of the JSON Schema keyword `type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum JsonType {
    /// The schema does not restrict the type.
    Any,
    Null,
    Boolean,
    Integer,
    Number,
    String,
    Array,
    Object,
}

impl JsonType {
    /// Parses a value of the `type` keyword. An unknown name becomes [`Self::Any`].
    fn from_name(name: &str) -> Self {
        match name {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "integer" => Self::Integer,
            "number" => Self::Number,
            "string" => Self::String,
            "array" => Self::Array,
            "object" => Self::Object,
            _ => Self::Any,
        }
    }

    fn of_value(value: &Json) -> Self {
        match value {
            Json::Null => Self::Null,
            Json::Bool(_) => Self::Boolean,
            Json::Number(number) if number.is_f64() => Self::Number,
            Json::Number(_) => Self::Integer,
            Json::String(_) => Self::String,
            Json::Array(_) => Self::Array,
            Json::Object(_) => Self::Object,
        }
    }

    /// Returns the phrase for this type in the report of a breaking change.
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Any => "anything",
            Self::Null => "null",
            Self::Boolean => "a boolean",
            Self::Integer => "an integer",
            Self::Number => "a number",
            Self::String => "a string",
            Self::Array => "an array",
            Self::Object => "an object",
        }
    }

    /// Returns true if `other` is the same type, or is an integer where a number is expected.
    ///
    /// [`Self::Any`] gets no special treatment here, so callers check for it first.
    pub(super) fn accepts(self, other: Self) -> bool {
        self == other || (self == Self::Number && other == Self::Integer)
    }
}

/// One of the choices that a schema allows.
pub(super) struct Alternative {
    pub(super) json_type: JsonType,
    /// The constraints on the values. The `type` keyword in this schema may be missing or list
    /// other types, so use `json_type` instead.
    pub(super) schema: Json,
    /// Identifies the alternative when a recursive type leads back to it.
    ///
    /// The origin is normally the `$ref` that led to the schema, plus the index of each `anyOf` or
    /// `oneOf` branch taken. A schema that was [merged](merge) without a `$ref` uses the JSON text
    /// of its parts instead. Constants and other inline schemas have no origin.
    pub(super) origin: Option<String>,
}

/// Returns the alternatives of `schema`, whose references are resolved in `document`.
pub(super) fn alternatives(document: &Json, schema: &Json) -> Vec<Alternative> {
    expand(document, schema, None, &[])
}

/// Recursively expands the `$ref`, `anyOf`, `oneOf` and `allOf` of `schema` into alternatives.
///
/// `origin` is the [`Alternative::origin`] inherited from the enclosing schema. `ancestors` holds
/// the schemas whose expansion led to this one, and is used to detect cycles.
fn expand(
    document: &Json,
    schema: &Json,
    origin: Option<String>,
    ancestors: &[&Json],
) -> Vec<Alternative> {
    let origin = origin.or_else(|| schema["$ref"].as_str().map(str::to_owned));
    let schema = resolve(document, schema);
    if ancestors.contains(&schema) {
        // A schema that lists itself as an alternative allows no additional values.
        return Vec::new();
    }
    let ancestors = &[ancestors, &[schema]].concat();
    let merge_and_expand = |keyword: &str, parts: &[Json], origin: Option<String>| {
        // Give the merged schema an origin, or the comparison in `breaks.rs` could recurse forever
        // on a recursive type. `merge` inlines the `$ref`s that would have served as the origin, so
        // fall back to the JSON text of `schema` and `parts`.
        let origin = origin.unwrap_or_else(|| json!([schema, parts]).to_string());
        let merged = merge(document, schema, keyword, parts);
        expand(document, &merged, Some(origin), ancestors)
    };
    for keyword in ["anyOf", "oneOf"] {
        let Some(branches) = schema[keyword].as_array() else {
            continue;
        };
        // Object constraints next to `anyOf` or `oneOf` apply to every branch, so merge them into
        // each branch before expanding it.
        let has_common_constraints = ["properties", "required", "additionalProperties"]
            .iter()
            .any(|constraint| schema.get(constraint).is_some());
        let mut expanded = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            let origin = origin.as_ref().map(|origin| format!("{origin}/{index}"));
            expanded.extend(if has_common_constraints {
                merge_and_expand(keyword, std::slice::from_ref(branch), origin)
            } else {
                expand(document, branch, origin, ancestors)
            });
        }
        return expanded;
    }
    if let Some(parts) = schema["allOf"].as_array() {
        return merge_and_expand("allOf", parts, origin);
    }
    expand_leaf(schema, origin)
}

/// Returns the alternatives of a resolved schema that has no `anyOf`, `oneOf` or `allOf`.
///
/// A schema with `const` or `enum` has one alternative per value. Any other schema has one
/// alternative per type.
fn expand_leaf(schema: &Json, origin: Option<String>) -> Vec<Alternative> {
    let for_constant = |value: &Json| Alternative {
        json_type: JsonType::of_value(value),
        schema: json!({"const": value}),
        origin: None,
    };
    if let Some(value) = schema.get("const") {
        return vec![for_constant(value)];
    }
    if let Some(values) = schema["enum"].as_array() {
        return values.iter().map(for_constant).collect();
    }
    let for_type = |json_type: JsonType| Alternative {
        json_type,
        schema: schema.clone(),
        origin: origin.clone(),
    };
    match &schema["type"] {
        Json::String(name) => vec![for_type(JsonType::from_name(name))],
        Json::Array(names) => names
            .iter()
            .filter_map(Json::as_str)
            .map(|name| for_type(JsonType::from_name(name)))
            .collect(),
        _ if schema.get("properties").is_some() => vec![for_type(JsonType::Object)],
        _ => vec![for_type(JsonType::Any)],
    }
}

/// Returns `schema` without the keyword `combinator`, and with the keywords of all `parts` added.
///
/// If a keyword occurs more than once, objects (such as `properties`) and arrays (such as
/// `required`) are combined. For any other value, the first occurrence wins.
fn merge(document: &Json, schema: &Json, combinator: &str, parts: &[Json]) -> Json {
    let mut merged = schema.as_object().cloned().unwrap_or_default();
    merged.remove(combinator);
    for part in parts {
        for (keyword, value) in members(resolve(document, part)) {
            match (merged.get_mut(keyword), value) {
                (Some(Json::Object(existing)), Json::Object(added)) => {
                    existing.extend(added.clone());
                }
                (Some(Json::Array(existing)), Json::Array(added)) => {
                    // Skip duplicates. `expand` detects a cycle by finding an equal schema, which
                    // it never would if a recursive schema grew with each merge.
                    let new = added.iter().filter(|item| !existing.contains(item));
                    existing.extend(Vec::from_iter(new.cloned()));
                }
                _ => {
                    merged.entry(keyword).or_insert_with(|| value.clone());
                }
            }
        }
    }
    merged.into()
}
