//! Decodes a captured change into the model of its entity.

use std::fmt;
use std::ops::Deref;

use futures_util::FutureExt;
use sea_orm::TryIntoModel;

use super::decode::{EventOf, PrimaryKeyOf};
use super::decoded_change::{DecodedChange, Rows, impl_change};
use super::missing_fields::read_missing;
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::connection::AnyPool;
use crate::error::Error;
use crate::event::undo::is_undo;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;
use crate::store::Store;
use crate::store::sql::clock::Clock;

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
/// - A field that the event lacks is read from the row, if it is an `Option` or has a
///   [`default_value`](crate::Subscription::default_value). See
///   [`missing_fields`](Self::missing_fields). Any other missing field is an error.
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
    /// If the event lacks an `Option` field, because its writer did not have that field yet, the
    /// value is read from the row in `db`. No other event causes a query.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the event is not a change of `E`, has been erased, or does
    /// not fit the model. The error contains no column values. Returns [`Error::Database`] or
    /// [`Error::Retryable`] if a query fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    pub async fn load(event: EventOf<E>, db: &(impl Into<AnyPool> + Clone)) -> Result<Self, Error>
    where
        EventOf<E>: OutboxEvent,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        if let Ok(change) = Self::from_event(event.clone()) {
            return Ok(change);
        }
        let db = db.clone().into().plain().clone();
        let store = Store::new::<E::Outbox>(db, None, Clock::default());
        let none = Upcasts::default();
        let upcasts = read_missing(E::captured(), &event, &none, Some(&store)).boxed();
        let upcasts = upcasts.await?;
        Self::with_upcasts(event, &upcasts)
    }

    /// Like [`load`](Self::load), but without a database.
    ///
    /// # Errors
    ///
    /// Also returns [`Error::Unsupported`] if the event lacks an `Option` field.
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

    /// Returns the fields that the event lacks, because its writer did not have them.
    ///
    /// Each has the value that the row had at the change. If the field has been set again since,
    /// that value comes from the closest 64 events of the ordering key on each side, within 10,000
    /// sequences. If those do not show it, the field has the row's current value. If the row is
    /// deleted too, the field has its [`default_value`](crate::Subscription::default_value), or is
    /// `None`.
    pub fn missing_fields(&self) -> &[&'static str] {
        &self.decoded.missing_fields
    }
}

impl_change!(EntityChange, E::Model);
