//! Decodes a captured change into the model of its entity.

use std::fmt;
use std::ops::Deref;

use sea_orm::TryIntoModel;

use super::decode::{EventOf, PrimaryKeyOf};
use super::decoded_change::{DecodedChange, Rows};
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::error::Error;
use crate::event::undo::is_undo;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

/// A captured change of the entity `E`, with its rows decoded as `E::Model`.
///
/// [Typed handlers](crate::Subscription::typed) and the handler of a
/// [`ChangeDelivery`](crate::inbox::ChangeDelivery) receive it. It dereferences to
/// [`ReceivedChange`], which has the operation, the changed fields and the extensions. The model
/// does not need `Deserialize`.
///
/// # Requirements
///
/// A model needs all its fields, so events must either contain the whole row or, with
/// `payload = "keys"`, none of it. A relay does not start if the entity omits a field (`sensitive`,
/// `exclude`, `fields`), uses `json_with` or has a vector column. For such an entity, use
/// [`PartialChange`](crate::inbox::PartialChange).
///
/// # Schema changes
///
/// An event can be older or newer than the model:
///
/// - Labels and fields that are declared in `renamed_from` get their current names.
/// - A field that the model does not have is ignored.
/// - An `Option` field that the event lacks is `None`, and is listed in
///   [`missing_fields`](Self::missing_fields).
/// - Any other missing field is an error, unless it has a
///   [`default_value`](crate::Subscription::default_value).
/// - A required field that was [erased](crate::history::erase_column) is an error, and so is a
///   value that does not fit its field. To read such an event,
///   [`upcast`](crate::Subscription::upcast) it.
#[doc(alias = "typed change", alias = "typed event")]
pub struct EntityChange<E: CapturedEntity> {
    decoded: DecodedChange<E, E::Model>,
}

impl<E: CapturedEntity> EntityChange<E> {
    /// Decodes an event of the entity's outbox, such as one from a [`LiveFeed`](crate::LiveFeed).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the event is not a change of `E`, has been erased, or does
    /// not fit the model. The error contains no column values.
    pub fn from_event(event: EventOf<E>) -> Result<Self, Error>
    where
        EventOf<E>: OutboxEvent,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        Self::with_upcasts(event, &Upcasts::default())
    }

    pub(super) fn with_upcasts(event: EventOf<E>, upcasts: &Upcasts) -> Result<Self, Error>
    where
        EventOf<E>: OutboxEvent,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let decoded = DecodedChange::<E, E::Model>::new(event, upcasts, Rows::Models, |row| {
            row.try_into_model().map_err(|error| error.to_string())
        })?;
        Ok(Self { decoded })
    }

    /// Returns the row before the change.
    ///
    /// An update has it with `payload = "before_and_after"`. A delete has it unless the payload is
    /// `"keys"`.
    pub fn before(&self) -> Option<&E::Model> {
        self.decoded.change.before.as_ref()
    }

    /// Returns the row after the change, or `None` for a delete and with `payload = "keys"`.
    pub fn after(&self) -> Option<&E::Model> {
        self.decoded.change.after.as_ref()
    }

    /// Returns the row after the change, or the row before it for a delete.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the entity has `payload = "keys"`.
    pub fn try_row(&self) -> Result<&E::Model, Error> {
        self.decoded.try_row()
    }

    /// Returns the row's primary key, which is a tuple if the key is composite.
    #[doc(alias = "primary_key")]
    pub fn key(&self) -> &PrimaryKeyOf<E> {
        &self.decoded.key
    }

    /// Returns the row's old primary key if an update has changed it, and `None` otherwise.
    ///
    /// Only an entity with `ordering_key_may_change` has such updates. They have the ordering key
    /// of the new row. A handler that stores rows by their key must remove the old one.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the old key does not fit the model.
    #[doc(alias = "old key", alias = "primary key change")]
    pub fn previous_key(&self) -> Result<Option<&PrimaryKeyOf<E>>, Error> {
        self.decoded.previous_key.get(&self.decoded.event)
    }

    /// Returns the outbox row, with the event's id, topic and headers.
    pub fn event(&self) -> &EventOf<E> {
        &self.decoded.event
    }

    /// Returns true if [`history::undo`](crate::history::undo()) made this change.
    ///
    /// An undo matches conditions like any other write. For example, undoing the cancellation of a
    /// paid order makes it paid again, and a handler should not ship it a second time.
    #[doc(alias = "revert", alias = "hare-undo")]
    pub fn is_undo(&self) -> bool {
        is_undo(self.decoded.event.headers())
    }

    /// Returns the fields that the event lacks. Each is `None`, or has its
    /// [`default_value`](crate::Subscription::default_value).
    ///
    /// This happens if the event was written by a version of the application without the field. The
    /// stored row may have a value.
    pub fn missing_fields(&self) -> &[&'static str] {
        &self.decoded.missing_fields
    }
}

impl<E: CapturedEntity> Deref for EntityChange<E> {
    type Target = ReceivedChange<E::Model>;

    fn deref(&self) -> &Self::Target {
        &self.decoded.change
    }
}

/// Omits the key, the rows and the event, to keep column values out of logs.
impl<E: CapturedEntity> fmt::Debug for EntityChange<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.decoded.fmt_as("EntityChange", f)
    }
}
