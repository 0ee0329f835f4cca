//! Rejects JSON documents that would make an event too deeply nested for consumers to parse.
//!
//! PostgreSQL builds the events, so the library never sees them. It checks the JSON values that the
//! caller's statement binds instead.

use sea_orm::Value;

use crate::capture::data::{AnyEntity, EnvelopeForm, Operation, Payload};
use crate::capture::engine::write::{Action, Write};
use crate::error::Error;
use crate::json::{MAX_JSON_DEPTH, check_depth, write_value};

/// Checks the depth of the JSON documents among the `parameters` of `write`.
///
/// A document that is too deep is still accepted if it is assigned only to columns that events
/// leave out. If its column cannot be determined, it is rejected.
///
/// # Errors
/// Returns [`Error::Validation`] for the first document that is nested too deeply.
pub(super) fn check_json_depth(
    entity: &AnyEntity,
    write: &Write,
    parameters: &[Value],
) -> Result<(), Error> {
    // Events that hold only keys contain no documents, and a DELETE stores none.
    if entity.payload == Payload::Keys || write.operation == Operation::Delete {
        return Ok(());
    }
    for parameter in parameters {
        if !matches!(parameter, Value::Json(Some(_))) {
            continue;
        }
        // In a CloudEvent, the document is nested in three objects, as in
        // `{"data": {"after": {"column": ...}}}`. One bracket stands for each object.
        let mut text = "[[[".to_owned();
        // `write_value` ignores these brackets. It checks the document's own depth, against a limit
        // that leaves room for the two objects of a plain event.
        let (error, fits_plain_event) = match write_value(&mut text, parameter) {
            Err(error) => (error, false),
            Ok(()) if entity.envelope != EnvelopeForm::CloudEvents => continue,
            Ok(()) if let Err(error) = check_depth(&text, MAX_JSON_DEPTH) => (error, true),
            Ok(()) => continue,
        };
        let fields = fields_set_to(entity, write, parameter);
        let image_field = fields
            .iter()
            .find(|field| entity.image_columns().any(|column| column.field == **field));
        if image_field.is_none() && !fields.is_empty() {
            continue;
        }
        return Err(match image_field {
            _ if fits_plain_event => error.into_validation("the CloudEvent"),
            Some(field) => error.into_validation(format!("the column `{field}`")),
            None => error.into_validation("a JSON document"),
        });
    }
    Ok(())
}

/// Returns the names of the fields that `write` sets to `value`.
///
/// The list is empty if there are none, or if they cannot be determined from the statement.
fn fields_set_to(entity: &AnyEntity, write: &Write, value: &Value) -> Vec<&'static str> {
    match write.action() {
        Action::Insert(insert) => entity.fields_where(|column| {
            let Some(index) = insert.position(column.name) else {
                return false;
            };
            insert
                .rows
                .iter()
                .flatten()
                .filter_map(|row| row.get(index))
                .any(|expr| expr.parameters().contains(value))
        }),
        Action::Update(_) => entity.fields_where(|column| {
            write
                .assignment(column)
                .is_some_and(|assignment| assignment.value.as_ref() == Some(value))
        }),
        Action::OpaqueInsert | Action::Delete(_) => Vec::new(),
    }
}
