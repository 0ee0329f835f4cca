//! Creates, resolves and rewrites the `$ref`s between schemas, and the ids that they point to.

use std::collections::{BTreeMap, HashSet};

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value as Json, json};

/// The shared schemas of an AsyncAPI document (`components.schemas`), by id.
pub(super) type SharedSchemas = BTreeMap<String, Json>;

/// The prefix of a `$ref` that points to a shared schema.
const SHARED_SCHEMA_PREFIX: &str = "#/components/schemas/";

/// The id of the shared schema that describes the headers. No other schema may take this id.
pub(super) const HEADERS_SCHEMA_ID: &str = "hare-headers";

/// Returns the `$ref` string that points to the shared schema `id`.
pub(super) fn schema_ref(id: &str) -> String {
    format!("{SHARED_SCHEMA_PREFIX}{id}")
}

/// Returns `name` with `_` in place of each character that AsyncAPI does not allow in a key.
pub(super) fn sanitize_id(name: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    name.replace(|c| !is_allowed(c), "_")
}

/// Returns a sanitised id for `name`, with a numeric suffix (`_2`, `_3`, ...) if the plain id is
/// taken.
///
/// The suffix is needed because different names, such as `a/b` and `a_b`, can sanitise to the same
/// id. The id needs no escaping in a `$ref`.
pub(super) fn unique_id(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let id = sanitize_id(name);
    let numbered = (2..).map(|number| format!("{id}_{number}"));
    let mut candidates = std::iter::once(id.clone()).chain(numbered);
    candidates.find(|id| !is_taken(id.as_str())).unwrap_or(id)
}

/// Follows `$ref`s within `document`, starting at `schema`, and returns the first value that is not
/// a reference.
///
/// Returns JSON `null` if a reference is dangling, circular or points outside the document.
pub(super) fn resolve<'d>(document: &'d Json, mut schema: &'d Json) -> &'d Json {
    let mut visited = HashSet::new();
    while let Some(reference) = schema["$ref"].as_str() {
        if !visited.insert(reference) {
            return &Json::Null;
        }
        schema = reference
            .strip_prefix('#')
            .and_then(|pointer| document.pointer(&percent_decode_str(pointer).decode_utf8_lossy()))
            .unwrap_or(&Json::Null);
    }
    schema
}

/// Returns the shared schema that `schema` refers to, or `schema` itself if it refers to none.
///
/// Unlike [`resolve`], it follows only one reference.
pub(super) fn resolve_shared<'s>(schema: &'s Json, schemas: &'s SharedSchemas) -> &'s Json {
    schema["$ref"]
        .as_str()
        .and_then(|reference| reference.strip_prefix(SHARED_SCHEMA_PREFIX))
        .and_then(|id| schemas.get(id))
        .unwrap_or(schema)
}

/// Turns the schema of a payload into a self-contained JSON Schema (draft 7).
///
/// Every shared schema that the payload refers to, directly or indirectly, is copied into the
/// result's `definitions`.
pub(super) fn into_self_contained(mut payload: Json, schemas: &SharedSchemas) -> Json {
    let mut definitions = Map::new();
    let mut pending_ids = point_refs_to_definitions(&mut payload);
    while let Some(id) = pending_ids.pop() {
        if !definitions.contains_key(&id)
            && let Some(schema) = schemas.get(&id)
        {
            let mut schema = schema.clone();
            pending_ids.extend(point_refs_to_definitions(&mut schema));
            definitions.insert(id, schema);
        }
    }
    if payload.is_object() {
        payload["$schema"] = json!("http://json-schema.org/draft-07/schema#");
        if !definitions.is_empty() {
            payload["definitions"] = definitions.into();
        }
    }
    payload
}

/// Rewrites each reference to a shared schema as `#/definitions/<id>`, and returns those ids.
fn point_refs_to_definitions(schema: &mut Json) -> Vec<String> {
    let mut ids = Vec::new();
    rewrite_refs(schema, &mut |reference| {
        let id = reference.strip_prefix(SHARED_SCHEMA_PREFIX)?;
        ids.push(id.to_owned());
        Some(format!("#/definitions/{id}"))
    });
    ids
}

/// Replaces each `$ref` in `schema`, at any depth, with the result of `rewrite`.
///
/// A reference for which `rewrite` returns `None` is left unchanged.
pub(super) fn rewrite_refs(schema: &mut Json, rewrite: &mut impl FnMut(&str) -> Option<String>) {
    if let Some(Json::String(reference)) = schema.get_mut("$ref")
        && let Some(rewritten) = rewrite(reference)
    {
        *reference = rewritten;
    }
    match schema {
        Json::Object(map) => map.values_mut().for_each(|it| rewrite_refs(it, rewrite)),
        Json::Array(list) => list.iter_mut().for_each(|it| rewrite_refs(it, rewrite)),
        _ => {}
    }
}

/// Returns the members of `object`, or none if it is not a JSON object.
pub(super) fn members(object: &Json) -> impl Iterator<Item = (&String, &Json)> {
    object.as_object().into_iter().flatten()
}
