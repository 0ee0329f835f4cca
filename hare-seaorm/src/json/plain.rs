//! The text that a value has in a topic or an ordering key.

use std::fmt::Display;

use sea_orm::Value;

use super::column::write_value;
use crate::error::Error;

/// Formats a value as JSON, except that a string is not quoted or escaped. `what` describes the
/// value in an error message.
pub(crate) fn value_text(value: &Value, what: impl Display) -> Result<String, Error> {
    if let Value::String(Some(text)) = value {
        return Ok(text.clone());
    }
    let mut json = String::new();
    write_value(&mut json, value).map_err(|error| error.into_validation(what.to_string()))?;
    if json.starts_with('"') {
        json = serde_json::from_str(&json).unwrap_or(json);
    }
    Ok(json)
}

/// Like [`value_text`], but returns `None` for NULL.
pub(crate) fn nullable_text(value: &Value, what: impl Display) -> Result<Option<String>, Error> {
    (*value != value.as_null())
        .then(|| value_text(value, what))
        .transpose()
}
