//! Decodes a captured change for [`EntityChange`](super::EntityChange) and
//! [`PartialChange`](super::PartialChange), which differ in how they treat absent values.

use std::collections::HashMap;

use sea_orm::sea_query::ColumnType;
use sea_orm::{ActiveModelTrait, EntityTrait, Value};
use serde_json::value::RawValue;

use super::decode::{
    DEPLOY_WRITER, EventOf, Field, Image, PrimaryKeyOf, erased, is_optional, omission, read_change,
    set, typed_column,
};
use super::previous_key::PreviousKey;
use super::upcast::Upcasts;
use crate::capture::event::routing::tenant_in;
use crate::capture::event::tenant::parse_segment;
use crate::capture::{AnyEntity, CapturedEntity, Column, Operation, value_from_json};
use crate::error::Error;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

const USE_PARTIAL: &str =
    "use `PartialChange` instead of `EntityChange`, for example with `Subscription::typed`";

/// The type of the rows that a handler takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rows {
    /// Every field needs a value.
    Models,
    /// A field without a value is `NotSet`.
    ActiveModels,
}

impl Rows {
    /// Returns the reason why the entity's events do not have such rows, if there is one.
    pub(super) fn problem(self, entity: &AnyEntity) -> Option<String> {
        if self == Self::ActiveModels || !entity.has_images() {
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
}

/// A change of the entity `E`, with rows of the type `R`.
pub(super) struct DecodedChange<E: CapturedEntity, R> {
    pub(super) change: ReceivedChange<R>,
    pub(super) key: PrimaryKeyOf<E>,
    pub(super) previous_key: PreviousKey<E>,
    pub(super) missing_fields: Vec<&'static str>,
    /// The tenant in the row, if the event has it there.
    row_tenant: Option<Value>,
    pub(super) event: EventOf<E>,
}

impl<E: CapturedEntity, R> DecodedChange<E, R> {
    /// Decodes `event` by the rules of `rows`, and passes each row through `convert`.
    pub(super) fn new(
        event: EventOf<E>,
        upcasts: &Upcasts,
        rows: Rows,
        convert: fn(E::ActiveModel) -> Result<R, String>,
    ) -> Result<Self, Error> {
        let (entity, is_partial) = (E::captured(), rows == Rows::ActiveModels);
        let (mut missing_fields, mut row_tenant) = (Vec::new(), None);
        let (key, previous_key, change) = read_change(entity, &event, upcasts, |mut envelope| {
            if let Some(problem) = rows.problem(entity) {
                return Err(problem);
            }
            let (operation, lacks_row) = (envelope.change.operation, envelope.lacks_row());
            let (before, after) = (envelope.take_before()?, envelope.take_after()?);
            let (before, after) = (before.as_ref(), after.as_ref());
            let tenant = entity.tenant().filter(|it| it.json_with.is_none());
            if let Some((image, column)) = after.or(before).zip(tenant)
                && let Ok(Field::Present(value)) = image.field(column)
            {
                row_tenant = Some(value);
            }
            // For a model, an error in a row takes precedence over one in the key.
            let key = match envelope.key::<E>(after.or(before)) {
                Err(reason) if is_partial => return Err(reason),
                key => key,
            };
            // A handler may take an absent `after` for a delete. So if the change lacks its row, an
            // active model is empty instead, and a model is an error.
            let mut decode = |image: Option<&Image<'_>>, is_required: bool| {
                (image.is_some() || is_required && lacks_row && is_partial)
                    .then(|| decode_row::<E>(image, rows, &mut missing_fields).and_then(convert))
                    .transpose()
            };
            let old_row = decode(before, operation == Operation::Delete)?;
            let new_row = decode(after, operation != Operation::Delete)?;
            let key = key?;
            if lacks_row && !is_partial {
                return Err(format!(
                    "it has no row, because it was erased or written with `payload = \"keys\"`; \
                     {USE_PARTIAL}"
                ));
            }
            let previous_key = PreviousKey::<E>::new(&envelope.change, &key, before, after);
            Ok((key, previous_key, envelope.with_rows(old_row, new_row)))
        })?;
        Ok(Self {
            change,
            key,
            previous_key,
            missing_fields,
            row_tenant,
            event,
        })
    }

    /// Returns the tenant in the event's topic, or else in its row or primary key.
    pub(super) fn tenant(&self) -> Option<Value> {
        let (entity, column) = (E::captured(), E::captured().tenant()?);
        let in_topic = tenant_in(entity, self.event.topic());
        let in_key = || {
            let mut json: Box<RawValue> = self.change.pk().ok().filter(|_| column.is_key)?;
            if entity.key().len() > 1 {
                let mut members: HashMap<String, _> = self.change.pk().ok()?;
                json = members.remove(column.field)?;
            }
            value_from_json(column, json.get(), true)
        };
        (in_topic.and_then(|segment| parse_segment(column, segment)))
            .or_else(|| self.row_tenant.clone())
            .or_else(in_key)
    }
}

/// Defines the methods and traits that the public changes share. `$change` keeps a
/// [`DecodedChange`] with rows of the type `$row` in its field `decoded`.
macro_rules! impl_change {
    ($change:ident, $row:ty) => {
        impl<E: CapturedEntity> $change<E> {
            /// Returns the row before the change.
            ///
            /// An update has it with `payload = "before_and_after"`. A delete has it unless the
            /// payload is `"keys"`.
            pub fn before(&self) -> Option<&$row> {
                self.decoded.change.before.as_ref()
            }

            /// Returns the row after the change, or `None` for a delete and with
            /// `payload = "keys"`.
            pub fn after(&self) -> Option<&$row> {
                self.decoded.change.after.as_ref()
            }

            /// Returns the row after the change, or the row before it for a delete.
            ///
            /// # Errors
            ///
            /// Returns [`Error::Unsupported`] if the entity has `payload = "keys"`.
            pub fn try_row(&self) -> Result<&$row, Error> {
                let row = self.decoded.change.row();
                row.ok_or_else(|| super::decoded_change::no_row(E::captured()))
            }

            /// Returns the row's primary key, which is a tuple if the key is composite.
            #[doc(alias = "primary_key")]
            pub fn key(&self) -> &PrimaryKeyOf<E> {
                &self.decoded.key
            }

            /// Returns the row's tenant, as in `change.tenant::<i32>()?`, with every `payload`
            /// option. Returns `None` if the entity has no tenant, or if the row's is NULL.
            ///
            /// # Errors
            ///
            /// Returns [`Error::Unsupported`] if `T` is not the type of the field, without its
            /// `Option`. It also fails if neither the topic nor the payload has the tenant, as in
            /// an event with `payload = "keys"` from before the tenant was declared.
            pub fn tenant<T: sea_orm::sea_query::ValueType>(&self) -> Result<Option<T>, Error> {
                let tenant = self.decoded.tenant();
                crate::capture::event::tenant::typed_tenant(E::captured(), tenant.as_ref())
            }

            /// Returns the row's old primary key if an update has changed it, and `None` otherwise.
            ///
            /// Only an entity with `ordering_key_may_change` has such updates. They have the
            /// ordering key of the new row. A handler that stores rows by their key must remove the
            /// old one.
            ///
            /// # Errors
            ///
            /// Returns [`Error::Unsupported`] if the old key does not fit the model.
            #[doc(alias = "old key", alias = "primary key change")]
            pub fn previous_key(&self) -> Result<Option<&PrimaryKeyOf<E>>, Error> {
                self.decoded.previous_key.get(&self.decoded.event)
            }

            /// Returns true if [`history::undo`](crate::history::undo()) made this change.
            ///
            /// An undo matches conditions like any other write. For example, undoing the
            /// cancellation of a paid order makes it paid again, and a handler should not ship it a
            /// second time.
            #[doc(alias = "revert", alias = "hare-undo")]
            pub fn is_undo(&self) -> bool {
                is_undo(self.decoded.event.headers())
            }
        }

        impl<E: CapturedEntity> Deref for $change<E> {
            type Target = ReceivedChange<$row>;

            fn deref(&self) -> &Self::Target {
                &self.decoded.change
            }
        }

        /// Omits the key, the rows and the event, to keep column values out of logs.
        impl<E: CapturedEntity> fmt::Debug for $change<E> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($change))
                    .field("change", &self.decoded.change)
                    .field("missing_fields", &self.decoded.missing_fields)
                    .finish_non_exhaustive()
            }
        }
    };
}
pub(super) use impl_change;

/// Decodes a row, and adds the fields that it lacks to `missing_fields`. Without an `image`, it
/// lacks them all.
fn decode_row<E: CapturedEntity>(
    image: Option<&Image<'_>>,
    rows: Rows,
    missing_fields: &mut Vec<&'static str>,
) -> Result<E::ActiveModel, String> {
    let (entity, is_partial) = (E::captured(), rows == Rows::ActiveModels);
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    for column in entity.model_columns() {
        if is_partial && omission(entity, column).is_some() {
            continue;
        }
        let field = match image {
            Some(image) => image.field(column)?,
            None => Field::Missing(None),
        };
        if matches!(field, Field::Missing(_)) && !missing_fields.contains(&column.field) {
            missing_fields.push(column.field);
        }
        let value = match (field, image) {
            (Field::Present(value), _) => value,
            (Field::Missing(Some(_)), Some(image)) => image.missing_value(column)?,
            _ if is_partial => continue,
            (Field::Missing(_), Some(image)) if is_optional(column) => {
                image.missing_value(column)?
            }
            (Field::Missing(_), _) => return Err(missing_field::<E>(column)),
            (Field::Erased, _) => return Err(format!("{}, or {USE_PARTIAL}", erased(column))),
        };
        set::<E>(&mut row, column, value)?;
    }
    Ok(row)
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

/// Returns the error of `try_row` for a change without a row.
pub(super) fn no_row(entity: &AnyEntity) -> Error {
    Error::cannot(
        format!("read the row of a change of `{}`", entity.label),
        "the entity has `payload = \"keys\"`; load the row by its `key()`, or remove that option",
    )
}
