//! Decodes a captured change into the model of its entity.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;

use itertools::Itertools;
use sea_orm::sea_query::{ColumnType, FromValueTuple};
use sea_orm::{
    ActiveModelTrait, EntityTrait, IdenStatic, Iterable, PrimaryKeyTrait, TryIntoModel, Value,
};
use serde_json::value::RawValue;

use super::change::{Members, ReceivedChange};
use crate::capture::{
    AnyEntity, CapturedEntity, Code, Column, EXACT, Operation, Payload, value_from_json,
    value_tuple,
};
use crate::error::Error;
use crate::outbox::OutboxEvent;

/// The model of the outbox that stores the events of the entity `E`.
type EventOf<E> = <<E as CapturedEntity>::Outbox as EntityTrait>::Model;

/// The type of an entity's primary key.
type PrimaryKeyOf<E> = <<E as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// A captured change of the entity `E`, with its rows decoded as `E::Model`.
///
/// The handlers of [`Subscription::for_changes`](crate::Subscription::for_changes) and
/// [`ChangeDelivery`](super::ChangeDelivery) receive it. It dereferences to [`ReceivedChange`],
/// which has the operation, the changed fields and the extensions. The model does not need
/// `Deserialize`.
///
/// # Requirements
///
/// A model needs all its fields, so events must either contain the whole row or, with
/// `payload = "keys"`, none of it. A relay does not start if the entity omits a field (`sensitive`,
/// `exclude`, `fields`), uses `json_with` or has a vector column. For such an entity, parse the
/// payload as a [`ReceivedChange`] of your own struct.
///
/// # Schema changes
///
/// An event can be older or newer than the model:
///
/// - Labels and fields that are declared in `renamed_from` get their current names.
/// - A field that the model does not have is ignored.
/// - An `Option` field that the event lacks is `None`, and is listed in
///   [`missing_fields`](Self::missing_fields).
/// - Any other missing field, or a value that does not fit its field, is an error.
#[doc(alias = "typed change", alias = "typed event")]
pub struct EntityChange<E: CapturedEntity> {
    change: ReceivedChange<E::Model>,
    key: PrimaryKeyOf<E>,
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
        let id = event.id();
        let payload = event.payload().parse::<ReceivedChange<Members>>();
        payload
            .map_err(|error| format!("it is not a captured change ({error})"))
            .and_then(|change| Self::decode(change, event))
            .map_err(|reason| {
                let label = &E::captured().label;
                Error::cannot(
                    format!("decode event {id} as a change of `{label}`"),
                    reason,
                )
            })
    }

    fn decode(mut change: ReceivedChange<Members>, event: EventOf<E>) -> Result<Self, String>
    where
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let entity = E::captured();
        if !has_label(entity, &change.model) {
            return Err(format!("it is a change of `{}`", change.model));
        }
        if let Some(problem) = declaration_problem(entity) {
            return Err(problem);
        }
        let key = decode_key::<E>(&change)?;
        let exact = change.extension::<BTreeMap<String, Members>>(EXACT);
        let exact = exact
            .map_err(|error| error.to_string())?
            .unwrap_or_default();
        let mut missing_fields = Vec::new();
        let mut decode = |image: Option<&Members>, side: &str| {
            image
                .filter(|_| entity.payload != Payload::Keys)
                .map(|image| decode_row::<E>(image, exact.get(side), &mut missing_fields))
                .transpose()
        };
        let before = decode(change.before.as_ref(), "before")?;
        let after = decode(change.after.as_ref(), "after")?;
        // A handler may take an absent `after` for a delete.
        let has_row = match change.operation {
            Operation::Delete => before.is_some(),
            Operation::Insert | Operation::Update => after.is_some(),
        };
        if !has_row && entity.payload != Payload::Keys {
            return Err(format!(
                "it has no row, because it was erased or written with `payload = \"keys\"`; \
                 {USE_OWN_STRUCT}"
            ));
        }
        change.model.clone_from(&entity.label);
        for name in change.changed.iter_mut().flatten() {
            if let Some(column) = column_of_field(entity, name) {
                column.field.clone_into(name);
            }
        }
        Ok(Self {
            change: change.with_rows(before, after),
            key,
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

    /// Returns the row's primary key, which is a tuple if the key is composite.
    #[doc(alias = "primary_key")]
    pub fn key(&self) -> &PrimaryKeyOf<E> {
        &self.key
    }

    /// Returns the outbox row, with the event's id, topic and headers.
    pub fn event(&self) -> &EventOf<E> {
        &self.event
    }

    /// Returns the `Option` fields that are `None` only because the event lacks them.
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

const USE_OWN_STRUCT: &str = "parse the payload as a `ReceivedChange` of your own struct instead";

/// Returns true if `label` is the entity's current label or a former one.
pub(super) fn has_label(entity: &AnyEntity, label: &str) -> bool {
    entity.label == label || entity.former_labels.iter().any(|former| former == label)
}

/// Returns the reason why no event of the entity can be decoded into its model, if there is one.
pub(super) fn declaration_problem(entity: &AnyEntity) -> Option<String> {
    if entity.code == Code::Sink {
        return Some("the entity has a `sink`, so it writes no events; remove it".to_owned());
    }
    if entity.payload == Payload::Keys {
        return None;
    }
    entity.model_columns().find_map(|column| {
        let column_type = column.kind.as_ref().map(|kind| &kind.column);
        let reason = if !entity.image_columns().any(|held| held.name == column.name) {
            "is omitted from events (`sensitive`, `exclude` or `fields`)"
        } else if column.json_with.is_some() {
            "has a custom JSON form (`json_with`)"
        } else if matches!(column_type, Some(ColumnType::Vector(_))) {
            "is a vector"
        } else {
            return None;
        };
        Some(format!(
            "the field `{}` {reason}, so no model can be built; {USE_OWN_STRUCT}",
            column.field
        ))
    })
}

/// Returns the column that has the field `name`, or else one that formerly had it.
fn column_of_field<'e>(entity: &'e AnyEntity, name: &str) -> Option<&'e Column> {
    let was_named = |column: &&Column| column.former_fields.contains(&name);
    let current = entity.model_columns().find(|column| column.field == name);
    current.or_else(|| entity.model_columns().find(was_named))
}

/// Returns the JSON of `column` in an object, under the field's current name or a former one.
fn member<'m>(entity: &AnyEntity, members: &'m Members, column: &Column) -> Option<&'m str> {
    let under_former_name = |name: &&str| {
        let is_own = column_of_field(entity, name)?.name == column.name;
        members.get(*name).filter(|_| is_own)
    };
    let json = members
        .get(column.field)
        .or_else(|| column.former_fields.iter().find_map(under_former_name));
    json.map(|json| json.get())
}

/// Decodes the envelope's `pk`, which is an object if the key is composite.
fn decode_key<E: CapturedEntity>(
    change: &ReceivedChange<Members>,
) -> Result<PrimaryKeyOf<E>, String> {
    let entity = E::captured();
    let members = match entity.key().exactly_one().ok() {
        Some(column) => change
            .pk::<Box<RawValue>>()
            .map(|json| Members::from([(column.field.to_owned(), json)])),
        None => change.pk::<Members>(),
    };
    let members = members.map_err(|error| error.to_string())?;
    // `from_value_tuple` panics on a value that does not fit, so each is first set on a row.
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    let mut values = Vec::new();
    for column in entity.key() {
        let json = member(entity, &members, column).ok_or_else(|| missing_field(column))?;
        let value = value_from_json(column, json, false);
        set::<E>(&mut row, column, value.clone())?;
        values.extend(value);
    }
    Ok(FromValueTuple::from_value_tuple(value_tuple(values)))
}

/// Decodes the envelope's `before` or `after`, and adds the optional fields that it lacks to
/// `missing_fields`. `exact` has the values that `image` cannot represent.
fn decode_row<E: CapturedEntity>(
    image: &Members,
    exact: Option<&Members>,
    missing_fields: &mut Vec<&'static str>,
) -> Result<E::Model, String>
where
    E::ActiveModel: TryIntoModel<E::Model>,
{
    let entity = E::captured();
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    for column in entity.model_columns() {
        let is_optional = column.kind.as_ref().is_some_and(|kind| kind.may_be_null);
        let exact_json = exact.and_then(|exact| member(entity, exact, column));
        let json = match exact_json.or(member(entity, image, column)) {
            Some(json) => json,
            None => {
                check_may_be_missing(entity, image, column, is_optional)?;
                if !missing_fields.contains(&column.field) {
                    missing_fields.push(column.field);
                }
                "null"
            }
        };
        // An exact `null` is the JSON document `null`.
        let null_is_sql_null = is_optional && exact_json.is_none();
        let value = value_from_json(column, json, null_is_sql_null);
        set::<E>(&mut row, column, value)?;
    }
    row.try_into_model().map_err(|error| error.to_string())
}

/// Fails unless `None` can stand in for a column that `image` lacks.
fn check_may_be_missing(
    entity: &AnyEntity,
    image: &Members,
    column: &Column,
    is_optional: bool,
) -> Result<(), String> {
    let is_unknown = |name: &&str| {
        column_of_field(entity, name).is_none() && !entity.removed_fields.contains(name)
    };
    match image.keys().map(String::as_str).find(is_unknown) {
        Some(unknown) => Err(format!(
            "it has the unknown field `{unknown}` and lacks `{}`; if the field was renamed, add \
             `#[hare(renamed_from(\"{unknown}\"))]` to it, and otherwise list it in \
             `removed_fields`",
            column.field
        )),
        None if is_optional => Ok(()),
        None => Err(missing_field(column)),
    }
}

fn missing_field(column: &Column) -> String {
    format!(
        "it lacks the field `{}`; make a new field an `Option` until the older events are \
         delivered, or {USE_OWN_STRUCT}",
        column.field
    )
}

/// Sets the field of `column`. Fails if there is no value, or if the field cannot hold it.
fn set<E: EntityTrait>(
    row: &mut E::ActiveModel,
    column: &Column,
    value: Option<Value>,
) -> Result<(), String> {
    let typed = E::Column::iter().find(|typed| typed.as_str() == column.name);
    // SeaORM's error is dropped, because it may quote the value.
    if let Some((typed, value)) = typed.zip(value)
        && row.try_set(typed, value).is_ok()
    {
        return Ok(());
    }
    Err(format!(
        "the field `{}` cannot hold the event's value; change its type, or {USE_OWN_STRUCT}",
        column.field
    ))
}
