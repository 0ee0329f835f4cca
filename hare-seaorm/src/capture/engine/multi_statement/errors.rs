//! Errors that several kinds of write share.

use crate::capture::data::AnyEntity;
use crate::error::Error;

/// Returns the error for a statement whose affected rows cannot be determined. `description` is a
/// noun phrase, such as "a delete with a WITH clause".
pub(super) fn unsupported_statement(entity: &AnyEntity, description: &str) -> Error {
    Error::unsupported(
        format!("{description} on `{entity}`"),
        "the affected rows cannot be determined in advance; use a plain statement that identifies them by a \
         WHERE condition or by primary key",
    )
}

/// Returns the retryable error for a bulk write whose statement did not match exactly the rows that
/// were locked beforehand. `description` is a noun phrase, such as "an update".
pub(super) fn concurrent_change_error(entity: &AnyEntity, description: &str) -> Error {
    let reason = format!(
        "{description} of `{entity}` did not match the rows that it had locked, because of a \
         concurrent change, and was rolled back"
    );
    Error::retryable("a bulk write", reason)
}

/// Returns the error for an inserted row that is not found under its expected key.
pub(super) fn inserted_row_not_found(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("an insert of `{entity}` whose row cannot be read back by its key"),
        "the database stored the primary key in a different format; set the key in the format that the \
         database stores",
    )
}
