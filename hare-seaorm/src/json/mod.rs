//! JSON text for payloads, headers and row images, and serde helpers for column values.
//!
//! JSON is serialised once and stays text until it reaches the consumer, so numbers never lose
//! precision.

mod column;
mod deserialize;
mod encoding;
mod mysql;
mod scan;
mod serialize;
mod text;

pub use deserialize::{from_column, from_seconds};
pub use serialize::{as_column, as_seconds};
pub use text::JsonText;

pub(crate) use column::{has_time_of_day, nanosecond_time, write_document, write_value};
#[cfg(feature = "postgres-vector")]
pub(crate) use deserialize::vector_value;
pub(crate) use deserialize::{COLUMN_ERROR_PREFIX, column_value};
pub(crate) use encoding::{EncodeError, MAX_JSON_DEPTH, check_depth, to_text, write_string};
pub(crate) use mysql::mysql_json_object;
pub(crate) use scan::{Token, contains_nul, tokens};
pub(crate) use text::{read_json_array, to_document};
