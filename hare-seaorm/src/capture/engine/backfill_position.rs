//! The position from which a backfill resumes, and its stored form.
//!
//! Invariant: a key is only used in the sort order in which it was read. `current` and
//! `Progress::last` hold keys in field order, so a key in index order has a separate field. Tested
//! in `tests/capture/bulk/key_order.rs`.

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use crate::capture::data::{AnyEntity, Key, value_from_json};
use crate::json::write_value;

/// The rows of one table that a backfill has emitted: those up to either of two keys.
#[derive(Clone, Default)]
pub(crate) struct Emitted {
    /// The last key in field order.
    pub(crate) by_fields: Option<Key>,
    /// An index order that differs from the field order, and the last key in it.
    pub(crate) by_index: Option<(Vec<usize>, Key)>,
}

impl Emitted {
    /// Records that the rows up to `key` in `order` were emitted.
    pub(crate) fn advance(&mut self, order: &[usize], key: Key) {
        if order.is_sorted() {
            self.by_fields = Some(key);
        } else {
            self.by_index = Some((order.to_vec(), key));
        }
    }
}

/// The progress of a backfill, which is stored as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The [ids](entity_id) of the entities whose rows have all been emitted.
    pub(crate) finished: Vec<String>,
    /// The id of the entity in progress, and its last key in field order as [`key_texts`] returns
    /// it.
    current: Option<(String, Vec<String>)>,
    /// The [`Emitted::by_index`] of the entity in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    by_index: Option<(Vec<usize>, Vec<String>)>,
    /// Counts the transactions of a subscription's backfill, of which a batch can take several.
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<u64>,
}

impl Position {
    /// Returns the start if `text` is absent or invalid.
    pub(crate) fn parse(text: Option<&str>) -> Self {
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    pub(crate) fn to_text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Makes the stored form differ from that of the previous transaction.
    pub(super) fn count_transaction(&mut self) {
        self.transaction = Some(self.transaction.unwrap_or(0).wrapping_add(1));
    }

    /// Returns the rows of `entity` that need not be emitted again.
    pub(crate) fn emitted(&self, entity: &AnyEntity) -> Emitted {
        match &self.current {
            Some((id, texts)) if *id == entity_id(entity) => Emitted {
                by_fields: parse_key(entity, texts),
                by_index: self
                    .by_index
                    .as_ref()
                    .and_then(|(order, texts)| Some((order.clone(), parse_key(entity, texts)?))),
            },
            _ => Emitted::default(),
        }
    }

    pub(crate) fn set_current(&mut self, entity: &AnyEntity, emitted: &Emitted) {
        let by_fields = emitted.by_fields.as_ref().map(|key| key_texts(entity, key));
        self.current = Some((entity_id(entity), by_fields.unwrap_or_default()));
        self.by_index = emitted
            .by_index
            .as_ref()
            .map(|(order, key)| (order.clone(), key_texts(entity, key)));
    }

    /// Records that all rows of the entity with this id were emitted.
    pub(crate) fn finish(&mut self, id: String) {
        self.current = None;
        self.by_index = None;
        self.finished.push(id);
    }
}

/// Identifies an entity across processes. The id includes the names and types of the key's columns,
/// which determine the order of the rows.
pub(crate) fn entity_id(entity: &AnyEntity) -> String {
    let key = entity.key().map(|column| {
        let value_type = column.kind.as_ref().map(|kind| &kind.element);
        format!("{} {value_type:?}", column.name)
    });
    let key = key.format(", ");
    format!("{} {} ({key})", entity.module, entity.table)
}

/// Returns the JSON of each value of `key`. The list is empty if that would not restore the key
/// exactly, because resuming from a rounded key could skip rows.
fn key_texts(entity: &AnyEntity, key: &Key) -> Vec<String> {
    let texts = key.iter().map(|value| {
        let mut text = String::new();
        write_value(&mut text, value).ok().map(|()| text)
    });
    texts
        .collect::<Option<Vec<String>>>()
        .filter(|texts| parse_key(entity, texts).as_ref() == Some(key))
        .unwrap_or_default()
}

/// Parses the result of [`key_texts`]. Returns `None` unless it is a whole key of the entity.
fn parse_key(entity: &AnyEntity, texts: &[String]) -> Option<Key> {
    if texts.len() != entity.key().len() {
        return None;
    }
    entity
        .key()
        .zip(texts)
        .map(|(column, text)| {
            // No row sorts after NULL.
            value_from_json(column, text, false).filter(|_| text.trim() != "null")
        })
        .collect()
}
