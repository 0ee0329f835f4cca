//! Removes one field from the payload of a change.
//!
//! Invariant: all other members keep their order and text. Numbers therefore keep their digits, and
//! the result is never taken for a [fully erased](crate::store::sql::conventions::erased) event.

use crate::capture::EXACT;
use crate::capture::event::envelope::ENVELOPE_KEYS;
use crate::json::OrderedObject;
use crate::store::history::ERASED_FIELDS;

const IMAGES: [&str; 2] = ["before", "after"];

/// The current and former names of a field and of its entity.
#[derive(Clone)]
pub(super) struct ErasedColumn {
    pub(super) labels: Vec<String>,
    pub(super) fields: Vec<&'static str>,
}

/// The result of [`ErasedColumn::remove_from`].
pub(super) struct Removal {
    /// The new payload, or `None` if the field was already erased.
    pub(super) payload: Option<String>,
    /// The envelope keys that an `extend` function added.
    pub(super) extensions: Vec<String>,
}

impl ErasedColumn {
    /// Removes the field from the images and their exact values, and lists it in [`ERASED_FIELDS`].
    /// Returns `None` unless `payload` is a change of the entity that has or had the field.
    pub(super) fn remove_from(&self, payload: &str) -> Option<Removal> {
        let mut outer = OrderedObject::parse(payload)?;
        if outer.get("specversion").is_none() || outer.get("model").is_some() {
            return self.remove_from_envelope(outer);
        }
        let mut removal = self.remove_from_envelope(outer.object("data")?)?;
        if let Some(data) = removal.payload.take() {
            outer.set("data", data);
            removal.payload = Some(outer.to_json());
        }
        Some(removal)
    }

    fn remove_from_envelope(&self, mut envelope: OrderedObject) -> Option<Removal> {
        envelope.get("operation").and(envelope.get("pk"))?;
        let label: String = serde_json::from_str(envelope.get("model")?).ok()?;
        if !self.labels.contains(&label) {
            return None;
        }
        let list = envelope.get(ERASED_FIELDS).unwrap_or("[]");
        let mut erased: Vec<String> = serde_json::from_str(list).unwrap_or_default();
        let removed = self.remove_from_images(&mut envelope);
        let mut payload = None;
        if !removed.is_empty() {
            self.remove_exact_values(&mut envelope);
            erased.extend(removed);
            erased.sort();
            erased.dedup();
            envelope.set(ERASED_FIELDS, serde_json::json!(erased).to_string());
            payload = Some(envelope.to_json());
        }
        let had_field = erased.iter().any(|it| self.fields.contains(&it.as_str()));
        let keys = envelope.0.into_iter().map(|(key, _)| key);
        let extensions = Vec::from_iter(keys.filter(|key| !ENVELOPE_KEYS.contains(&key.as_str())));
        had_field.then_some(Removal {
            payload,
            extensions,
        })
    }

    /// Removes the field from the `before` and `after` of `parent`, and returns the removed names.
    fn remove_from_images(&self, parent: &mut OrderedObject) -> Vec<String> {
        let mut removed = Vec::new();
        for side in IMAGES {
            if let Some(mut image) = parent.object(side) {
                removed.extend(self.fields.iter().filter_map(|field| image.remove(field)));
                parent.set(side, image.to_json());
            }
        }
        removed
    }

    fn remove_exact_values(&self, envelope: &mut OrderedObject) {
        let Some(mut exact) = envelope.object(EXACT) else {
            return;
        };
        self.remove_from_images(&mut exact);
        // An empty object would reveal that the field had an exact value, such as JSON `null`.
        exact.0.retain(|(_, entries)| entries != "{}");
        if exact.0.is_empty() {
            envelope.remove(EXACT);
        } else {
            envelope.set(EXACT, exact.to_json());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"model":"a.B","operation":"update","pk":7,"changed":["doc"],"before":{"z":123456789012345678901.10,"doc":null},"after":{"doc":1,"y":{"doc": 2},"a":null},"hare_exact":{"before":{"doc":null},"after":{"a":null}},"actor":1}"#;
    const ERASED: &str = r#"{"model":"a.B","operation":"update","pk":7,"changed":["doc"],"before":{"z":123456789012345678901.10},"after":{"y":{"doc": 2},"a":null},"hare_exact":{"after":{"a":null}},"actor":1,"hare_erased":["doc"]}"#;

    fn remove(field: &'static str, payload: &str) -> Option<Removal> {
        let column = ErasedColumn {
            labels: vec!["a.B".to_owned()],
            fields: vec![field],
        };
        column.remove_from(payload)
    }

    #[test]
    fn only_the_field_is_removed() {
        for form in ["@", r#"{"specversion":"1.0","id":"1","data":@}"#] {
            let erased = form.replace('@', ERASED);
            let removal = remove("doc", &form.replace('@', STORED)).unwrap();
            assert_eq!(removal.payload.unwrap(), erased);
            assert_eq!(removal.extensions, ["actor"]);
            assert!(remove("doc", &erased).unwrap().payload.is_none());
        }
    }

    #[test]
    fn a_second_field_joins_the_list() {
        let payload = remove("a", ERASED).unwrap().payload.unwrap();
        assert!(payload.ends_with(r#""hare_erased":["a","doc"]}"#));
        assert!(!payload.contains(EXACT));
    }

    #[test]
    fn other_payloads_are_skipped() {
        let other_entity = STORED.replace("a.B", "a.C");
        for payload in [
            other_entity.as_str(),
            r#""a.B""#,
            r#"{"model":"a.B","after":{"doc":1}}"#,
        ] {
            assert!(remove("doc", payload).is_none(), "{payload}");
        }
        assert!(remove("actor", STORED).is_none());
    }
}
