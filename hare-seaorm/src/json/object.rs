//! A JSON object that keeps the order and the text of its members.

use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::encoding::object_text;

/// The keys of a JSON object and the text of their values, in their original order.
#[derive(Debug, Default)]
pub(crate) struct OrderedObject(pub(crate) Vec<(String, String)>);

impl OrderedObject {
    /// Returns `None` if `json` is not an object.
    pub(crate) fn parse(json: &str) -> Option<Self> {
        let mut deserializer = serde_json::Deserializer::from_str(json);
        deserializer.deserialize_map(Self::default()).ok()
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.0.iter().position(|(name, _)| name == key)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        Some(self.0[self.position(key)?].1.as_str())
    }

    pub(crate) fn object(&self, key: &str) -> Option<Self> {
        Self::parse(self.get(key)?)
    }

    pub(crate) fn set(&mut self, key: &str, json: String) {
        match self.position(key) {
            Some(index) => self.0[index].1 = json,
            None => self.0.push((key.to_owned(), json)),
        }
    }

    /// Removes a member, and returns its key if it existed.
    pub(crate) fn remove(&mut self, key: &str) -> Option<String> {
        let index = self.position(key)?;
        Some(self.0.remove(index).0)
    }

    pub(crate) fn to_json(&self) -> String {
        object_text(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl<'de> Visitor<'de> for OrderedObject {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &'de RawValue>()? {
            self.0.push((key, value.get().to_owned()));
        }
        Ok(self)
    }
}
