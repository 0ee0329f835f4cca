//! [`Cursor`], the position at which a paged read continues, and its text form.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sha2::{Digest, Sha256};

use crate::error::Error;

/// The position after a page. Pass it to [`PageOptions::after`](super::PageOptions::after).
///
/// A cursor is valid only for the row, header or family whose page returned it. To send it to a
/// client or store it, convert it with `to_string` and `parse`, or with serde. The text is opaque
/// and safe to use in a URL.
///
/// A cursor is neither signed nor encrypted. It holds event positions, times, table names and a
/// hash of the key or header, but no column values. An altered cursor can select only events that
/// have the requested header, belong to the requested family, or have a primary key that the
/// requested row has had.
#[doc(alias = "page token", alias = "continuation token")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor(pub(super) Position);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Position {
    Row(RowPosition),
    #[serde(rename = "Header")]
    Merge(MergePosition),
}

/// A position in one row's history. Times are in nanoseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RowPosition {
    /// The [`fingerprint`] of the entity's label and the primary key.
    pub(super) query: u64,
    /// The sequence after which the next page starts.
    pub(super) after: i64,
    /// The sequences of the later changes to the row's primary key, newest first.
    pub(super) key_changes: Vec<i64>,
    /// The time of the last returned change.
    pub(super) latest: Option<i64>,
    /// The result of `known_since` on the previous page.
    pub(super) known_since: Option<i64>,
}

/// A position in the changes of a header or a family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MergePosition {
    /// The [`fingerprint`] of the header's name and value, or of the family.
    pub(super) query: u64,
    /// The sequence after which the next page starts, by table name. Tables without further changes
    /// are left out, so that they are not scanned again for each page.
    pub(super) after: BTreeMap<String, i64>,
}

/// Returns a hash that identifies the subject of a read, and is the same in every process.
pub(super) fn fingerprint(name: &str, value: &str) -> u64 {
    let digest = Sha256::digest(format!("{name}\0{value}"));
    u64::from_be_bytes(std::array::from_fn(|index| digest[index]))
}

/// Returns the error for a cursor that another read has returned.
pub(super) fn mismatch_error() -> Error {
    Error::validation(
        "the history cursor",
        "it belongs to another row or header, or to another family; pass the `next` cursor of the \
         same read, or no cursor for the first page",
    )
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_vec(&self.0).map_err(|_| fmt::Error)?;
        f.write_str(&URL_SAFE_NO_PAD.encode(json))
    }
}

impl FromStr for Cursor {
    type Err = Error;

    /// Parses the result of `to_string`. Returns [`Error::Validation`] for any other text.
    fn from_str(text: &str) -> Result<Self, Error> {
        let json = URL_SAFE_NO_PAD.decode(text).ok();
        let position = json.and_then(|json| serde_json::from_slice::<Position>(&json).ok());
        position.map(Self).ok_or_else(|| {
            Error::validation(
                "the history cursor",
                "its text is malformed; pass the unchanged text of a page's `next` cursor",
            )
        })
    }
}

impl Serialize for Cursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Cursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse::<Self>().map_err(de::Error::custom)
    }
}
