//! Decodes a captured change into active models, in which a field can be absent.

use std::fmt;
use std::ops::Deref;

use itertools::Itertools;
use sea_orm::{ActiveModelTrait, ActiveValue, Value};

use super::decode::{EventOf, PrimaryKeyOf, typed_column};
use super::decoded_change::{DecodedChange, Rows, impl_change};
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::error::Error;
use crate::event::undo::is_undo;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

/// A captured change of the entity `E`, with its rows decoded as `E::ActiveModel`.
///
/// Unlike [`EntityChange`](super::EntityChange), it works for an entity that omits fields
/// from its events, such as a user with a `sensitive` password. It dereferences to
/// [`ReceivedChange`].
///
/// ```
/// # mod member {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "member")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub email: String,
/// #     #[hare(sensitive)]
/// #     pub password: String,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// use hare_seaorm::{Error, PartialChange, Subscription};
///
/// async fn welcome(change: PartialChange<member::Entity>) -> Result<(), Error> {
///     println!("welcome, {}", change.get(|member| &member.email)?);
///     assert!(change.try_row()?.password.is_not_set());
///     Ok(())
/// }
///
/// let subscription = Subscription::typed("welcome", welcome).on_insert();
/// ```
///
/// A field is `Set` if the event has its value. It is `NotSet` in these cases:
///
/// - The entity omits it (`sensitive`, `exclude`, `fields` or a profile), even if the event is
///   older than that option.
/// - It has a custom JSON form (`json_with`), which may not be its value.
/// - It has been [erased](crate::history::erase_column).
/// - The event [lacks it](Self::missing_fields), and it has no
///   [`default_value`](crate::Subscription::default_value). This also applies to an `Option`.
#[doc(alias = "sensitive", alias = "partial model")]
pub struct PartialChange<E: CapturedEntity> {
    decoded: DecodedChange<E, E::ActiveModel>,
}

impl<E: CapturedEntity> PartialChange<E> {
    /// Decodes an event of the entity's outbox, such as one from a [`LiveFeed`](crate::LiveFeed).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the event is not a change of `E`, or has a value that does
    /// not fit its field. The error contains no column values.
    pub fn from_event(event: EventOf<E>) -> Result<Self, Error> {
        Self::with_upcasts(event, &Upcasts::default())
    }

    pub(super) fn with_upcasts(event: EventOf<E>, upcasts: &Upcasts) -> Result<Self, Error> {
        let decoded =
            DecodedChange::<E, E::ActiveModel>::new(event, upcasts, Rows::ActiveModels, Ok)?;
        Ok(Self { decoded })
    }

    /// Returns one field of [`try_row`](Self::try_row), as in `change.get(|user| &user.email)?`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if there is no row, or if the field is `NotSet`.
    pub fn get<T: Into<Value>>(
        &self,
        field: impl FnOnce(&E::ActiveModel) -> &ActiveValue<T>,
    ) -> Result<&T, Error> {
        let row = self.try_row()?;
        match field(row) {
            ActiveValue::Set(value) | ActiveValue::Unchanged(value) => Ok(value),
            ActiveValue::NotSet => Err(self.not_set(row)),
        }
    }

    fn not_set(&self, row: &E::ActiveModel) -> Error {
        let entity = E::captured();
        let absent = entity.fields_where(|column| {
            typed_column::<E>(column.name).is_some_and(|typed| row.is_not_set(typed))
        });
        Error::cannot(
            format!(
                "read a field of `{}` in event {}",
                entity.label,
                self.decoded.event.id()
            ),
            format!(
                "the event has no value for `{}`; load an omitted field from the database, or set \
                 a `default_value` for a new one",
                absent.iter().join("`, `")
            ),
        )
    }

    /// Returns the outbox row, with the event's id, topic and headers. Its payload is as it was
    /// written, so it can contain a field that has since become `sensitive`.
    pub fn event(&self) -> &EventOf<E> {
        &self.decoded.event
    }

    /// Returns the fields that the entity's events have and this event lacks. Each is `NotSet`,
    /// unless it has a [`default_value`](crate::Subscription::default_value). It is then
    /// [read from the row](super::EntityChange::missing_fields).
    ///
    /// This happens if another version of the application has written the event.
    pub fn missing_fields(&self) -> &[&'static str] {
        &self.decoded.missing_fields
    }
}

impl_change!(PartialChange, E::ActiveModel);
