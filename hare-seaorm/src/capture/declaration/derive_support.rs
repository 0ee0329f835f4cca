//! Functions that the derive's generated code calls to build and run an entity's declaration.

use sea_orm::{ColumnTrait, EntityTrait, IdenStatic};
use serde::Serialize;

use crate::capture::data::outbox_column::OutboxColumn;
use crate::error::Error;
use crate::json::{JsonText, to_document};

/// Returns the default name of an entity: the name of its module in `UpperCamelCase`.
///
/// For example, `crate::entity::loan_item` becomes `LoanItem`.
pub fn name_of_module(module_path: &str) -> String {
    let module = module_path.rsplit("::").next().unwrap_or(module_path);
    let mut name = String::new();
    for word in module.split('_') {
        let mut chars = word.trim_start_matches("r#").chars();
        if let Some(first) = chars.next() {
            name.extend(first.to_uppercase());
            name.push_str(chars.as_str());
        }
    }
    name
}

/// Describes an entry of `outbox_columns`, which copies `source` to the column `target` of the
/// outbox `O`.
///
/// `S` is the type of the source's field. `_target_field` is never called. It gives the compiler
/// the type `T` of the target's field, so that a mismatch is a compile error.
pub fn outbox_column<O: EntityTrait, S: FitsOutboxColumn<T>, T>(
    source: impl IdenStatic,
    target: O::Column,
    _target_field: fn(&O::Model) -> &T,
) -> OutboxColumn {
    OutboxColumn {
        name: target.as_str(),
        source: source.as_str(),
        save_as: Box::new(move |value| target.save_as(value)),
    }
}

/// A field type whose values can be copied to an outbox field of the type `T`.
#[diagnostic::on_unimplemented(
    message = "a field of type `{Self}` cannot be copied to an outbox column of type `{T}`",
    label = "the types of the two fields differ",
    note = "give the outbox's field the same type as the entity's field, or an `Option` of it"
)]
pub trait FitsOutboxColumn<T> {}

impl<T> FitsOutboxColumn<T> for T {}

impl<T> FitsOutboxColumn<Option<T>> for T {}

/// Serialises the value that the `json_with` function of `field` returned.
///
/// # Errors
/// Returns [`Error::Validation`], naming the column, if the value cannot be serialised as JSON.
pub fn json_form<T: Serialize + ?Sized>(field: &'static str, value: &T) -> Result<JsonText, Error> {
    to_document(value).map_err(|error| error.into_validation(format!("the column `{field}`")))
}

/// Converts the return value of a `topic_with` function to a `Result`.
///
/// # Errors
/// Returns the error that the user's function returned, if any.
pub fn topic_of<Marker>(topic: impl IntoResult<String, Marker>) -> Result<String, Error> {
    topic.into_result()
}

/// Converts the return value of an `ordering_key_with` function to a `Result`.
///
/// # Errors
/// Returns the error that the user's function returned, if any.
pub fn ordering_key_of<Marker>(
    key: impl IntoResult<Option<String>, Marker>,
) -> Result<Option<String>, Error> {
    key.into_result()
}

/// A valid return type for a user's function that computes a `T`: either a type that converts into
/// `T`, or a `Result` of such a type.
///
/// `Marker` is [`Plain`] or [`Fallible`], and the compiler infers it. Without this parameter, the
/// two blanket implementations would overlap.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be converted into `{T}`",
    note = "a `topic_with` function must return `String` or `Result<String, Error>`",
    note = "an `ordering_key_with` function must return `Option<String>` or `Result<Option<String>, Error>`"
)]
pub trait IntoResult<T, Marker> {
    /// Returns the converted value, or the function's error.
    fn into_result(self) -> Result<T, Error>;
}

/// The [`IntoResult`] marker for a function that returns its value directly.
#[derive(Debug)]
pub enum Plain {}

/// The [`IntoResult`] marker for a function that returns a `Result`.
#[derive(Debug)]
pub enum Fallible {}

impl<T, V: Into<T>> IntoResult<T, Plain> for V {
    fn into_result(self) -> Result<T, Error> {
        Ok(self.into())
    }
}

impl<T, V: Into<T>, E: Into<Error>> IntoResult<T, Fallible> for Result<V, E> {
    fn into_result(self) -> Result<T, Error> {
        self.map(Into::into).map_err(Into::into)
    }
}
