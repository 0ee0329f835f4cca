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
use super::upcast::Upcasts;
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
/// - Any other missing field, an [erased](crate::history::erase_column) one, or a value that does
///   not fit its field, is an error. To read such an event, set a
///   [`default_value`](crate::Subscription::default_value) or
///   [`upcast`](crate::Subscription::upcast) it.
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
        Self::with_upcasts(event, &Upcasts::default())
    }

    pub(super) fn with_upcasts(event: EventOf<E>, upcasts: &Upcasts) -> Result<Self, Error>
    where
        EventOf<E>: OutboxEvent,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let id = event.id();
        let payload = event.payload().parse::<ReceivedChange<Members>>();
        payload
            .map_err(|error| format!("it is not a captured change ({error})"))
            .and_then(|change| Self::decode(change, event, upcasts))
            .map_err(|reason| {
                let label = &E::captured().label;
                Error::cannot(
                    format!("decode event {id} as a change of `{label}`"),
                    reason,
                )
            })
    }

    fn decode(
        mut change: ReceivedChange<Members>,
        event: EventOf<E>,
        upcasts: &Upcasts,
    ) -> Result<Self, String>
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
        let exact = change.extension::<BTreeMap<String, Members>>(EXACT);
        let mut exact = exact
            .map_err(|error| error.to_string())?
            .unwrap_or_default();
        let erased = change.erased_fields();
        let mut missing_fields = Vec::new();
        let mut decode = |image: Option<&mut Members>, side: &str| {
            let Some(image) = image.filter(|_| entity.payload != Payload::Keys) else {
                return Ok(None);
            };
            let mut exact = exact.remove(side).unwrap_or_default();
            use_current_names(entity, image);
            use_current_names(entity, &mut exact);
            upcasts.rewrite(image, &mut exact)?;
            check_not_erased(entity, image, &erased)?;
            decode_row::<E>(image, &exact, upcasts, &mut missing_fields).map(Some)
        };
        let before = decode(change.before.as_mut(), "before")?;
        let after = decode(change.after.as_mut(), "after")?;
        let key = match change.row().filter(|_| !upcasts.functions.is_empty()) {
            // The functions may have converted the key, and they do not get the envelope's `pk`.
            Some(row) if entity.payload != Payload::Keys => decode_key::<E>(row)?,
            _ if entity.payload == Payload::Keys => decode_key::<E>(&key_members(entity, &change)?)
                .map_err(|_| format!("its primary key does not fit the model; {USE_OWN_STRUCT}"))?,
            _ => decode_key::<E>(&key_members(entity, &change)?)?,
        };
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

const USE_OWN_STRUCT: &str = "parse the payload as a `ReceivedChange` of your own struct instead";

/// The fix for an event of a later version, which looks like one of an earlier version.
pub(super) const DEPLOY_WRITER: &str = "if a newer version wrote the event, deploy that version";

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

/// Renames the members that have a former name of a field, unless the current name is present too.
fn use_current_names(entity: &AnyEntity, members: &mut Members) {
    for column in entity.model_columns() {
        for &former in column.former_fields {
            if !members.contains_key(column.field)
                && column_of_field(entity, former).is_some_and(|own| own.name == column.name)
                && let Some(json) = members.remove(former)
            {
                members.insert(column.field.to_owned(), json);
            }
        }
    }
}

/// Returns the fields of the envelope's `pk`, which is an object if the key is composite.
fn key_members(entity: &AnyEntity, change: &ReceivedChange<Members>) -> Result<Members, String> {
    let members = match entity.key().exactly_one().ok() {
        Some(column) => change
            .pk::<Box<RawValue>>()
            .map(|json| Members::from([(column.field.to_owned(), json)])),
        None => change.pk::<Members>(),
    };
    let mut members = members
        .map_err(|error| format!("its primary key has other fields ({error}); {USE_OWN_STRUCT}"))?;
    use_current_names(entity, &mut members);
    Ok(members)
}

fn decode_key<E: CapturedEntity>(members: &Members) -> Result<PrimaryKeyOf<E>, String> {
    // `from_value_tuple` panics on a value that does not fit, so each is first set on a row.
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    let mut values = Vec::new();
    for column in E::captured().key() {
        let field = column.field;
        let json = members.get(field).ok_or_else(|| {
            format!("it lacks the key field `{field}`; add it in `upcast`, or {USE_OWN_STRUCT}")
        })?;
        let value = value_from_json(column, json.get(), false);
        set::<E>(&mut row, column, value.clone())?;
        values.extend(value);
    }
    Ok(FromValueTuple::from_value_tuple(value_tuple(values)))
}

/// Decodes the envelope's `before` or `after`, and adds the fields that it lacks to
/// `missing_fields`. `exact` has the values that `image` cannot represent.
fn decode_row<E: CapturedEntity>(
    image: &Members,
    exact: &Members,
    upcasts: &Upcasts,
    missing_fields: &mut Vec<&'static str>,
) -> Result<E::Model, String>
where
    E::ActiveModel: TryIntoModel<E::Model>,
{
    let entity = E::captured();
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    for column in entity.model_columns() {
        let is_optional = column.kind.as_ref().is_some_and(|kind| kind.may_be_null);
        let value = match (exact.get(column.field), image.get(column.field)) {
            // An exact `null` is the JSON document `null`.
            (Some(json), _) => value_from_json(column, json.get(), false),
            (None, Some(json)) => value_from_json(column, json.get(), is_optional),
            (None, None) => {
                check_not_renamed(entity, image, column)?;
                if !missing_fields.contains(&column.field) {
                    missing_fields.push(column.field);
                }
                match upcasts.defaults.get(column.name) {
                    Some(default) => Some(default.clone()),
                    None if is_optional => value_from_json(column, "null", true),
                    None => return Err(missing_field::<E>(column)),
                }
            }
        };
        set::<E>(&mut row, column, value)?;
    }
    row.try_into_model().map_err(|error| error.to_string())
}

/// Fails if `image` lacks an `erased` field of the model. Neither `None` nor a default may replace
/// it, because the row had a value of its own.
fn check_not_erased(entity: &AnyEntity, image: &Members, erased: &[String]) -> Result<(), String> {
    let mut columns = erased
        .iter()
        .filter_map(|name| column_of_field(entity, name));
    match columns.find(|column| !image.contains_key(column.field)) {
        Some(column) => Err(format!(
            "the field `{}` has been erased from it; set a non-null placeholder in `upcast`, or \
             {USE_OWN_STRUCT}",
            column.field
        )),
        None => Ok(()),
    }
}

/// Fails if `image` may have the value of the missing `column` under another name.
fn check_not_renamed(entity: &AnyEntity, image: &Members, column: &Column) -> Result<(), String> {
    let is_unknown = |name: &&str| {
        column_of_field(entity, name).is_none() && !entity.removed_fields.contains(name)
    };
    match image.keys().map(String::as_str).find(is_unknown) {
        Some(unknown) => Err(format!(
            "it has the unknown field `{unknown}` and lacks `{}`; if the field was renamed, add \
             `#[hare(renamed_from(\"{unknown}\"))]` to it, and otherwise list it in \
             `removed_fields`; {DEPLOY_WRITER}",
            column.field
        )),
        None => Ok(()),
    }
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

fn typed_column<E: EntityTrait>(name: &str) -> Option<E::Column> {
    E::Column::iter().find(|typed| typed.as_str() == name)
}

/// Returns whether `E` has the column `name`, and its field can hold `value`.
pub(super) fn can_hold<E: EntityTrait>(name: &str, value: &Value) -> bool {
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    typed_column::<E>(name).is_some_and(|typed| row.try_set(typed, value.clone()).is_ok())
}

/// Sets the field of `column`. Fails if there is no value, or if the field cannot hold it.
fn set<E: EntityTrait>(
    row: &mut E::ActiveModel,
    column: &Column,
    value: Option<Value>,
) -> Result<(), String> {
    // SeaORM's error is dropped, because it may quote the value.
    if let Some((typed, value)) = typed_column::<E>(column.name).zip(value)
        && row.try_set(typed, value).is_ok()
    {
        return Ok(());
    }
    Err(format!(
        "the field `{}` cannot hold the event's value; convert it with `.upcast(...)` on the \
         subscription or `ChangeDelivery`; {DEPLOY_WRITER}",
        column.field
    ))
}
