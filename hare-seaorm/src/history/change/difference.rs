//! The columns in which two versions of a row differ.

use itertools::Itertools;
use serde::Serialize;

use super::image::{Image, json_eq, to_json_text};
use crate::json::JsonText;

/// A column whose value changed.
#[doc(alias = "diff")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Difference {
    /// The column's field name.
    pub column: String,
    /// The old value. `None` if the row did not exist, or if the events omit the value.
    pub before: Option<JsonText>,
    /// The new value. `None` if the row no longer exists, or if the events omit the value.
    pub after: Option<JsonText>,
}

/// Returns the columns that differ between two images (a row's values by field name), sorted by
/// name. A column that is in only one image counts as different.
pub(in crate::history) fn differences(before: &Image, after: &Image) -> Vec<Difference> {
    let names = before.keys().merge(after.keys()).dedup();
    names
        .filter_map(|name| match (before.get(name), after.get(name)) {
            (Some(old), Some(new)) if json_eq(old, new) => None,
            (old, new) => Some(Difference {
                column: name.clone(),
                before: old.map(|value| to_json_text(value)),
                after: new.map(|value| to_json_text(value)),
            }),
        })
        .collect()
}
