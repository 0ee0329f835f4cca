//! The data that an `extend` function adds to an event, and the errors of such functions and sinks.

use std::marker::PhantomData;
use std::sync::Arc;

use sea_orm::{DbErr, Value};
use serde::Serialize;
use uuid::Uuid;

use super::CapturedEntity;
use crate::capture::data::additions::Additions;
use crate::capture::event::envelope::ENVELOPE_KEYS;
use crate::error::Error;
use crate::json::to_document;
use crate::outbox::{Entity as Outbox, OutboxEntity};

/// The error type of `extend` functions and sinks.
///
/// A [`DbErr`] is returned unchanged to the caller of the write. An [`Error`] is wrapped in a
/// [`DbErr`], and [`Error::find`] extracts it again. Any other error becomes the source of an
/// [`Error::Validation`].
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Extra envelope keys, headers and outbox columns for the event of a captured change.
///
/// Return it from the entity's `extend` or `extend_many` function.
///
/// ```
/// mod loan {
///     use hare_seaorm::ChangeCapture;
///     use hare_seaorm::capture::{CapturedChange, Extension};
///     use sea_orm::entity::prelude::*;
///
///     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
///     #[sea_orm(table_name = "loan")]
///     #[hare(capture(app = "library", extend = extend))]
///     pub struct Model {
///         #[sea_orm(primary_key)]
///         pub id: i32,
///         pub branch: String,
///     }
///
///     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
///     pub enum Relation {}
///
///     /// Runs in the write's transaction, after the row is written, so queries see the change.
///     async fn extend<C: ConnectionTrait>(
///         db: &C,
///         change: CapturedChange<Entity>,
///     ) -> Result<Option<Extension>, DbErr> {
///         let Some(branch) = change.after().map(|loan| loan.branch.clone()) else {
///             return Ok(None);
///         };
///         let of_branch = Entity::find().filter(Column::Branch.eq(&branch)).count(db).await?;
///         Ok(Some(Extension::new().envelope("of_branch", &of_branch)?.header("branch", &branch)?))
///     }
/// }
/// ```
#[doc(alias = "enrich", alias = "metadata")]
#[must_use = "an extension has no effect unless you return it"]
pub struct Extension<O = Outbox> {
    pub(super) additions: Additions,
    outbox: PhantomData<fn() -> O>,
}

impl<O> std::fmt::Debug for Extension<O> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Extension").finish_non_exhaustive()
    }
}

impl Extension {
    /// Creates an empty extension for an event in the built-in outbox.
    pub fn new() -> Self {
        Self::for_outbox()
    }

    /// Creates an empty extension for an event in the custom outbox `O`.
    ///
    /// Call it as `Extension::for_outbox::<my_outbox::Entity>()`.
    pub fn for_outbox<O: OutboxEntity>() -> Extension<O> {
        Extension {
            additions: Additions::default(),
            outbox: PhantomData,
        }
    }
}

impl Default for Extension {
    fn default() -> Self {
        Self::new()
    }
}

impl<O: OutboxEntity> Extension<O> {
    /// Adds a key to the envelope, after the built-in keys.
    ///
    /// Setting the same name again replaces the value.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if `value` cannot be serialised as JSON, or if `name` is
    /// reserved. The names `model`, `operation`, `pk`, `changed`, `before`, `after`, `occurred_at`,
    /// `hare_previous_pk`, `hare_exact` and `hare_erased` are reserved in every payload mode.
    pub fn envelope<T: Serialize + ?Sized>(
        mut self,
        name: impl Into<String>,
        value: &T,
    ) -> Result<Self, Error> {
        let name = name.into();
        let what = || format!("the key `{name}` of an extension");
        if ENVELOPE_KEYS.contains(&name.as_str()) {
            return Err(Error::validation(
                what(),
                "the name is reserved for a built-in envelope key; choose a different name",
            ));
        }
        let value = to_document(value).map_err(|error| error.into_validation(what()))?;
        self.additions.envelope.insert(name, value.into_string());
        Ok(self)
    }

    /// Adds a header with any JSON value.
    ///
    /// Setting the same name again replaces the value. The header also overrides a header of the
    /// same name from [`with_context`](crate::capture::with_context).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if `name` does not have 1 to 255 characters, if `value` cannot
    /// be serialised as JSON, or if there are more than 10,000 headers.
    pub fn header<T: Serialize + ?Sized>(
        mut self,
        name: impl Into<String>,
        value: &T,
    ) -> Result<Self, Error> {
        self.additions.headers.set(name, value)?;
        Ok(self)
    }

    /// Sets a custom column of the outbox table.
    ///
    /// The value must have the type of the column's field, except that an integer may have a
    /// different width. Setting the same column again replaces the value. A column that you do not
    /// set gets its value from `outbox_columns` if that option lists it. Otherwise it gets its
    /// default, or `NULL`.
    ///
    /// The write fails with [`Error::Validation`] if `column` is a built-in column or `value` has
    /// the wrong type.
    pub fn set(mut self, column: O::Column, value: impl Into<Value>) -> Self {
        self.additions.custom_columns.set::<O>(column, value.into());
        self
    }

    /// Sets the event id. The default is a new UUIDv7.
    ///
    /// The write fails with [`Error::Validation`] if `id` is not a version 7 UUID.
    pub fn id(mut self, id: Uuid) -> Self {
        self.additions.id = Some(id);
        self
    }
}

/// Converts an error from an `extend` function or a sink to the error that the write returns.
///
/// A [`DbErr`] is returned unchanged, and an [`Error`] is wrapped in a `DbErr`. Any other error
/// becomes the source of an [`Error::Validation`]. Its message names `option`, the capture option
/// whose code failed, such as `extend`.
pub fn refused<E: CapturedEntity>(option: &str, error: impl Into<BoxError>) -> DbErr {
    let error = match error.into().downcast::<DbErr>() {
        Ok(db_error) => return *db_error,
        Err(error) => error,
    };
    match error.downcast::<Error>() {
        Ok(hare_error) => DbErr::from(*hare_error),
        Err(other) => DbErr::from(Error::Validation {
            what: format!("a change of `{}`", E::captured().label),
            reason: format!("the entity's `{option}` returned an error"),
            source: Some(Arc::from(other)),
        }),
    }
}
