//! Writes the *envelope*: the JSON object that describes a change in an event's payload.
//!
//! On PostgreSQL, the single-statement strategy has the database build the same JSON (see
//! `engine/single_statement/`). Any change to the format must be made in both places.

use sea_orm::Value;
use sea_orm::prelude::DateTimeUtc;

use super::exact::{EXACT, write_exact};
use crate::capture::data::{Column, Payload, Row, RowChange};
use crate::error::Error;
use crate::json::{EncodeError, write_document, write_list, write_string, write_value};
use crate::store::history::ERASED_FIELDS;

/// The built-in keys of an envelope. An extension cannot use these names in any payload mode.
pub(crate) const ENVELOPE_KEYS: [&str; 10] = [
    "model",
    "operation",
    "pk",
    "changed",
    "before",
    "after",
    "occurred_at",
    EXACT,
    ERASED_FIELDS,
    PREVIOUS_PK,
];

/// The envelope key for the old `pk`, which only an update that has changed the primary key has.
pub(crate) const PREVIOUS_PK: &str = "hare_previous_pk";

/// The operation name in the envelope and the topic of an event that a backfill emits.
pub(crate) const SNAPSHOT: &str = "snapshot";

impl RowChange<'_> {
    /// Returns the envelope of this change, as JSON text.
    ///
    /// # Errors
    /// Returns [`Error::Validation`], naming the column, if a value cannot be encoded as JSON.
    pub(crate) fn envelope(&self, occurred_at: DateTimeUtc) -> Result<String, Error> {
        let has_images = self.entity.payload != Payload::Keys;
        let operation = if self.snapshot.is_some() {
            SNAPSHOT
        } else {
            self.entity.operation_format.name(self.operation)
        };
        let mut out = String::with_capacity(256);
        out.push_str("{\"model\":");
        write_string(&mut out, &self.entity.label);
        out.push_str(",\"operation\":\"");
        out.push_str(operation);
        out.push_str("\",\"pk\":");
        self.write_key(&mut out)?;
        out.push_str(",\"changed\":");
        match &self.changed {
            None => out.push_str("null"),
            Some(fields) => write_list(&mut out, fields),
        }
        if has_images {
            out.push_str(",\"before\":");
            write_image(&mut out, self.before)?;
            out.push_str(",\"after\":");
            write_image(&mut out, self.after)?;
        }
        out.push_str(",\"occurred_at\":");
        write_field_value(&mut out, "occurred_at", &Value::from(occurred_at))?;
        if has_images {
            write_exact(&mut out, self.before, self.after)?;
        }
        if let Some(key) = &self.previous_key {
            out.push_str(&format!(",\"{PREVIOUS_PK}\":"));
            Self::deleted_key(self.entity, key.clone()).write_key(&mut out)?;
        }
        out.push('}');
        Ok(out)
    }

    /// Appends the primary key as JSON: a bare value, or an object by field name if the key is
    /// composite.
    pub(crate) fn write_key(&self, out: &mut String) -> Result<(), Error> {
        if let [value] = &*self.key
            && let Some(column) = self.entity.key().next()
        {
            return write_field_value(out, column.field, value);
        }
        for (index, (column, value)) in self.entity.key().zip(self.key.iter()).enumerate() {
            out.push(if index == 0 { '{' } else { ',' });
            write_string(out, column.field);
            out.push(':');
            write_field_value(out, column.field, value)?;
        }
        out.push('}');
        Ok(())
    }
}

/// Appends the value of the envelope's `before` or `after` key, called an *image*.
///
/// An image is a JSON object with the columns that the entity includes in events, by field name. It
/// is `null` if `row` is `None`.
pub(crate) fn write_image(out: &mut String, row: Option<&Row>) -> Result<(), Error> {
    let Some(row) = row else {
        out.push_str("null");
        return Ok(());
    };
    out.push('{');
    for (index, column) in row.entity.image_columns().enumerate() {
        if index > 0 {
            out.push(',');
        }
        write_string(out, column.field);
        out.push(':');
        write_column(out, row, column)?;
    }
    out.push('}');
    Ok(())
}

/// Appends the value of `column` as JSON.
///
/// Uses the first of these that exists:
///
/// - The result of the column's `json_with` function.
/// - The database's original text, which the row keeps for JSON columns and for MySQL's zero dates,
///   such as `0000-00-00`.
/// - The model's value.
fn write_column(out: &mut String, row: &Row, column: &Column) -> Result<(), Error> {
    if let Some(json_with) = &column.json_with {
        out.push_str(json_with(row.parts().model)?.as_str());
        Ok(())
    } else if let Some(document) = row.document(column.field) {
        write_document(out, document).map_err(|error| column_error(error, column.field))
    } else {
        write_field_value(out, column.field, &row.get(column))
    }
}

/// Appends `value` as JSON. `field` is only used in the error.
fn write_field_value(out: &mut String, field: &str, value: &Value) -> Result<(), Error> {
    write_value(out, value).map_err(|error| column_error(error, field))
}

/// Converts an encoding error to an [`Error::Validation`] that names the column's field.
fn column_error(error: EncodeError, field: &str) -> Error {
    error.into_validation(format!("the column `{field}`"))
}
