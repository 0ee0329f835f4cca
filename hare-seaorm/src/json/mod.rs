//! JSON text for payloads, headers and row images, and serde helpers for column values.
//!
//! JSON is serialised once and stays text until it reaches the consumer, so numbers never lose
//! precision.
//!
//! # Decimals
//!
//! The trailing zeros of a captured decimal depend on the database. SQLite stores a float, which
//! has no scale. On PostgreSQL, sqlx drops the scale of a zero, and reads a `BigDecimal` in groups
//! of four digits, so `12.50` becomes `"12.5000"`. To get PostgreSQL's own text, use a `String`
//! field with `select_as = "text", save_as = "numeric"`.
//!
//! # Exact values
//!
//! A captured event's `before` and `after` write both SQL `NULL` and JSON `null` as `null`, and
//! truncate times to microseconds. If this loses information, the payload has the exact values in
//! the additional key `hare_exact`, as in `{"before": {"details": null}}`.
//!
//! A `null` there means that a nullable JSON column holds the document `null`. A time there has
//! more than six fractional digits, which only SQLite stores. Omitted columns and columns with
//! `json_with` have no entries.
//!
//! History uses the key to restore rows exactly. Consumers can ignore it, and generated contracts
//! do not list it.

mod column;
mod deserialize;
mod encoding;
mod mysql;
mod object;
mod plain;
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
pub(crate) use encoding::{EncodeError, MAX_JSON_DEPTH, check_depth, to_text};
pub(crate) use encoding::{object_text, write_list, write_string};
pub(crate) use mysql::mysql_json_object;
pub(crate) use object::OrderedObject;
pub(crate) use plain::{nullable_text, value_text};
pub(crate) use scan::{Token, contains_nul, tokens};
pub(crate) use text::{read_json_array, to_document};
