//! Decodes a captured change into the model of its entity.

use std::fmt;
use std::ops::Deref;

use sea_orm::sea_query::ColumnType;
use sea_orm::{ActiveModelTrait, EntityTrait, TryIntoModel};

use super::decode::{
    DEPLOY_WRITER, EventOf, Field, Image, PrimaryKeyOf, erased, is_optional, misfit, no_row,
    omission, read_change, set, typed_column,
};
use super::previous_key::PreviousKey;
use super::upcast::Upcasts;
use crate::capture::{AnyEntity, CapturedEntity, Column, value_from_json};
use crate::error::Error;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

/// A captured change of the entity `E`, with its rows decoded as `E::Model`.
///
/// [Typed handlers](crate::Subscription::typed) and the handler of a
/// [`ChangeDelivery`](crate::inbox::ChangeDelivery) receive it. It dereferences to [`ReceivedChange`],
/// which has the operation, the changed fields and the extensions. The model does not need
/// `Deserialize`.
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
/// - Any other missing field, an [erased](crate::history::erase_column) one, or a value that does
///   not fit its field, is an error. To read such an event, set a
///   [`default_value`](crate::Subscription::default_value) or
///   [`upcast`](crate::Subscription::upcast) it.
#[doc(alias = "typed change", alias = "typed event")]
pub struct EntityChange<E: CapturedEntity> {
    change: ReceivedChange<E::Model>,
    key: PrimaryKeyOf<E>,
    previous_key: PreviousKey<E>,
    missing_fields: Vec<&'static str>,
    event: EventOf<E>,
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
        let entity = E::captured();
        let mut missing_fields = Vec::new();
        let (key, previous_key, change) = read_change(entity, &event, upcasts, |mut envelope| {
            if let Some(problem) = model_problem(entity) {
                return Err(problem);
            }
            let lacks_row = envelope.lacks_row();
            let (before, after) = (envelope.take_before()?, envelope.take_after()?);
            let mut decode = |image: &Option<Image<'_>>| match image {
                Some(image) => decode_row::<E>(image, &mut missing_fields).map(Some),
                None => Ok(None),
            };
            let rows = (decode(&before)?, decode(&after)?);
            let key = envelope.key::<E>(after.as_ref().or(before.as_ref()))?;
            // A handler may take an absent `after` for a delete.
            if lacks_row {
                return Err(format!(
                    "it has no row, because it was erased or written with `payload = \"keys\"`; \
                     {USE_PARTIAL}"
                ));
            }
            let operation = envelope.change.operation;
            let previous_key =
                PreviousKey::<E>::new(operation, &key, before.as_ref(), after.as_ref());
            Ok((key, previous_key, envelope.with_rows(rows.0, rows.1)))
        })?;
        Ok(Self {
            change,
            key,
            previous_key,
            missing_fields,
            event,
        })
    }

    /// Returns the row before the change.
    ///
    /// An update has it with `payload = "before_and_after"`. A delete has it unless the payload is
    /// `"keys"`.
    pub fn before(&self) -> Option<&E::Model> {
        self.change.before.as_ref()
    }

    /// Returns the row after the change, or `None` for a delete and with `payload = "keys"`.
    pub fn after(&self) -> Option<&E::Model> {
        self.change.after.as_ref()
    }

    /// Returns the row after the change, or the row before it for a delete.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the entity has `payload = "keys"`.
    pub fn try_row(&self) -> Result<&E::Model, Error> {
        self.change.row().ok_or_else(|| no_row(E::captured()))
    }

    /// Returns the row's primary key, which is a tuple if the key is composite.
    #[doc(alias = "primary_key")]
    pub fn key(&self) -> &PrimaryKeyOf<E> {
        &self.key
    }

    /// Returns the row's old primary key if an update has changed it, and `None` otherwise.
    ///
    /// A handler that stores rows by their key must remove the old one. By default, such an update
    /// has the ordering key of the new primary key, so it is not ordered with the events of the old
    /// one.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] for every update whose event lacks the old key, even if the
    /// key has not changed. The entity needs `payload = "before_and_after"`.
    #[doc(alias = "old key", alias = "primary key change")]
    pub fn previous_key(&self) -> Result<Option<&PrimaryKeyOf<E>>, Error> {
        self.previous_key.get(&self.event)
    }

    /// Returns the outbox row, with the event's id, topic and headers.
    pub fn event(&self) -> &EventOf<E> {
        &self.event
    }

    /// Returns the fields that the event lacks. Each is `None`, or has its
    /// [`default_value`](crate::Subscription::default_value).
    ///
    /// This happens if the event was written by a version of the application without the field. The
    /// stored row may have a value.
    pub fn missing_fields(&self) -> &[&'static str] {
        &self.missing_fields
    }
}

impl<E: CapturedEntity> Deref for EntityChange<E> {
    type Target = ReceivedChange<E::Model>;

    fn deref(&self) -> &Self::Target {
        &self.change
    }
}

/// Omits the key, the rows and the event, to keep column values out of logs.
impl<E: CapturedEntity> fmt::Debug for EntityChange<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityChange")
            .field("change", &self.change)
            .field("missing_fields", &self.missing_fields)
            .finish_non_exhaustive()
    }
}

const USE_PARTIAL: &str =
    "use `PartialChange` instead of `EntityChange`, for example with `Subscription::typed`";

/// Returns the reason why the entity's events do not have a whole model, if there is one.
pub(super) fn model_problem(entity: &AnyEntity) -> Option<String> {
    if !entity.has_images() {
        return None;
    }
    entity.model_columns().find_map(|column| {
        let column_type = column.kind.as_ref().map(|kind| &kind.column);
        let is_vector = matches!(column_type, Some(ColumnType::Vector(_)));
        let reason = omission(entity, column).or(is_vector.then_some("is a vector"))?;
        Some(format!(
            "the field `{}` {reason}, so no model can be built; {USE_PARTIAL}",
            column.field
        ))
    })
}

/// Decodes a row, and adds the fields that it lacks to `missing_fields`.
fn decode_row<E: CapturedEntity>(
    image: &Image<'_>,
    missing_fields: &mut Vec<&'static str>,
) -> Result<E::Model, String>
where
    E::ActiveModel: TryIntoModel<E::Model>,
{
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    for column in E::captured().model_columns() {
        let field = image.field(column)?;
        if matches!(field, Field::Missing(_)) && !missing_fields.contains(&column.field) {
            missing_fields.push(column.field);
            image.record_substitute(column);
        }
        let value = match field {
            Field::Present(value) | Field::Missing(Some(value)) => value,
            Field::Missing(None) if is_optional(column) => {
                value_from_json(column, "null", true).ok_or_else(|| misfit(column))?
            }
            Field::Missing(None) => return Err(missing_field::<E>(column)),
            Field::Erased => return Err(format!("{}, or {USE_PARTIAL}", erased(column))),
        };
        set::<E>(&mut row, column, value)?;
    }
    row.try_into_model().map_err(|error| error.to_string())
}

fn missing_field<E: EntityTrait>(column: &Column) -> String {
    let variant = typed_column::<E>(column.name).map(|typed| format!("{typed:?}"));
    format!(
        "it lacks the field `{}`; add `.default_value(Column::{}, ...)` to the subscription or \
         `ChangeDelivery`; {DEPLOY_WRITER}",
        column.field,
        variant.unwrap_or_default()
    )
}
