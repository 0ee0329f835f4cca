//! Rewrites the rows of an event that another version of the application has written.

use std::collections::BTreeMap;
use std::sync::Arc;

use derive_where::derive_where;
use sea_orm::Value;
use serde_json::Value as Json;
use serde_json::value::to_raw_value;

use crate::inbox::change::Members;

pub(super) type Upcast = Arc<dyn Fn(&mut Json) + Send + Sync>;

/// The arguments of a delivery's `upcast` and `default_value` calls. It is public only because a
/// sealed trait names it.
#[derive(Clone, Default)]
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub struct Upcasts {
    pub(super) functions: Vec<Upcast>,
    /// The values of fields that an event lacks, by column name.
    pub(super) defaults: BTreeMap<&'static str, Value>,
    /// The [values](super::missing_fields) that one event lacks, once they have been read.
    pub(super) missing: BTreeMap<&'static str, Value>,
}

impl Upcasts {
    /// Passes `image` to the functions, and removes the fields that they change from `exact`.
    ///
    /// The other fields keep their text, because parsing rounds large numbers. Returns the fields
    /// that the functions added as `null`, which `image` does not get.
    pub(super) fn rewrite(
        &self,
        image: &mut Members,
        exact: &mut Members,
    ) -> Result<Vec<String>, String> {
        if self.functions.is_empty() {
            return Ok(Vec::new());
        }
        // A value that exceeds the limits of `serde_json::Value` is hidden from the functions.
        let original: serde_json::Map<String, Json> = image
            .iter()
            .filter_map(|(field, json)| {
                Some((field.clone(), serde_json::from_str(json.get()).ok()?))
            })
            .collect();
        let mut row = Json::Object(original.clone());
        for function in &self.functions {
            function(&mut row);
        }
        let Json::Object(mut row) = row else {
            return Err("`upcast` must leave the row as a JSON object".to_owned());
        };
        // Indexing a `&mut Value` inserts `null`, which must not pass for the row's value.
        let mut added_nulls = Vec::new();
        row.retain(|field, value| {
            if value.is_null() && !image.contains_key(field) {
                added_nulls.push(field.clone());
            }
            original.contains_key(field) || !value.is_null() && !image.contains_key(field)
        });
        let is_unchanged = |field: &String| row.get(field) == original.get(field);
        image.retain(|field, _| is_unchanged(field));
        exact.retain(|field, _| is_unchanged(field));
        for (field, value) in row.iter().filter(|(field, _)| !is_unchanged(field)) {
            let json = to_raw_value(value).map_err(|error| error.to_string())?;
            image.insert(field.clone(), json);
        }
        Ok(added_nulls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_fields_lose_their_text_and_exact_value() {
        let upcasts = Upcasts {
            functions: vec![Arc::new(|row| {
                row["b"] = row.as_object_mut().unwrap().remove("c").unwrap();
            })],
            ..Upcasts::default()
        };
        let members = |text| serde_json::from_str::<Members>(text).unwrap();
        let mut image = members(r#"{"a":123456789012345678901234567890,"b":1,"c":2}"#);
        let mut exact = members(r#"{"a":null,"b":null}"#);
        upcasts.rewrite(&mut image, &mut exact).unwrap();
        assert_eq!(
            serde_json::to_string(&[image, exact]).unwrap(),
            r#"[{"a":123456789012345678901234567890,"b":2},{"a":null}]"#
        );
    }
}
