//! Decodes a captured change into the model of its entity.

use std::fmt;
use std::ops::Deref;

use sea_orm::TryIntoModel;

use super::decode::{EventOf, PrimaryKeyOf};
use super::decoded_change::{DecodedChange, Rows, impl_change};
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::error::Error;
use crate::event::undo::is_undo;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

/// A captured change of the entity `E`, with its rows decoded as `E::Model`.
///
/// [Typed handlers](crate::Subscription::typed) and the handler of a
/// [`ChangeDelivery`](super::ChangeDelivery) receive it. It dereferences to
/// [`ReceivedChange`], which has the operation, the changed fields and the extensions. The model
/// does not need `Deserialize`.
///
/// # Requirements
///
/// A model needs all its fields, so events must either contain the whole row or, with
/// `payload = "keys"`, none of it. A relay does not start if the entity omits a field (`sensitive`,
/// `exclude`, `fields`), uses `json_with` or has a vector column. For such an entity, use
/// [`PartialChange`](super::PartialChange).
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

    /// Returns the outbox row, with the event's id, topic and headers.
    pub fn event(&self) -> &EventOf<E> {
        &self.decoded.event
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

impl_change!(EntityChange, E::Model);
