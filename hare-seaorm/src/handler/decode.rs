//! Reads the fields of a captured change, which another version of the application may have
//! written. [`EntityChange`](super::EntityChange),
//! [`PartialChange`](super::PartialChange) and conditions share this code, and differ only
//! in how they treat an absent field.
//!
//! Invariant: no error contains a column value.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::sea_query::FromValueTuple;
use sea_orm::{ActiveModelTrait, EntityTrait, IdenStatic, Iterable, PrimaryKeyTrait, Value};
use serde_json::value::RawValue;

use super::upcast::Upcasts;
use crate::capture::{
    AnyEntity, CapturedEntity, Code, Column, EXACT, Operation, value_from_json, value_tuple,
};
use crate::error::Error;
use crate::inbox::change::{Members, ReceivedChange};
use crate::outbox::OutboxEvent;

/// The model of the outbox that stores the events of the entity `E`.
pub(super) type EventOf<E> = <<E as CapturedEntity>::Outbox as EntityTrait>::Model;

/// The type of an entity's primary key.
pub(super) type PrimaryKeyOf<E> = <<E as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// [`as_field`] for one entity.
pub(super) type AsField = fn(&str, Value) -> Option<Value>;

const USE_OWN_STRUCT: &str = "parse the payload as a `ReceivedChange` of your own struct instead";

/// The fix for an event of a later version, which looks like one of an earlier version.
pub(super) const DEPLOY_WRITER: &str = "if a newer version wrote the event, deploy that version";

/// Parses `event` as a change of `entity`, and passes it to `read`.
pub(super) fn read_change<T>(
    entity: &'static AnyEntity,
    event: &impl OutboxEvent,
    upcasts: &Upcasts,
    read: impl FnOnce(Envelope<'_>) -> Result<T, String>,
) -> Result<T, Error> {
    Envelope::parse(entity, event, upcasts)
        .and_then(read)
        .map_err(|reason| {
            let (id, label) = (event.id(), &entity.label);
            Error::cannot(
                format!("decode event {id} as a change of `{label}`"),
                reason,
            )
        })
}

/// A change whose rows are still JSON.
pub(super) struct Envelope<'u> {
    pub(super) change: ReceivedChange<Members>,
    entity: &'static AnyEntity,
    upcasts: &'u Upcasts,
    /// For each side, the values that its row cannot represent.
    exact: HashMap<String, Members>,
    /// The implied former names that an upcast has converted or removed. `changed` keeps them.
    converted: Vec<&'static str>,
}

impl<'u> Envelope<'u> {
    fn parse(
        entity: &'static AnyEntity,
        event: &impl OutboxEvent,
        upcasts: &'u Upcasts,
    ) -> Result<Self, String> {
        let change: ReceivedChange<Members> = serde_json::from_str(event.payload().as_str())
            .map_err(|error| format!("it is not a captured change ({error})"))?;
        if !has_label(entity, &change.model) {
            return Err(format!("it is a change of `{}`", change.model));
        }
        if let Some(problem) = sink_problem(entity) {
            return Err(problem);
        }
        let exact = change.extension(EXACT).map_err(|error| error.to_string())?;
        Ok(Self {
            change,
            entity,
            upcasts,
            exact: exact.unwrap_or_default(),
            converted: Vec::new(),
        })
    }

    /// Removes the row before the change, and upcasts it.
    pub(super) fn take_before(&mut self) -> Result<Option<Image<'u>>, String> {
        let fields = self.change.before.take();
        self.image(fields, "before")
    }

    /// Removes the row after the change, and upcasts it.
    pub(super) fn take_after(&mut self) -> Result<Option<Image<'u>>, String> {
        let fields = self.change.after.take();
        self.image(fields, "after")
    }

    fn image(&mut self, fields: Option<Members>, side: &str) -> Result<Option<Image<'u>>, String> {
        let Some(mut fields) = fields.filter(|_| self.entity.has_images()) else {
            return Ok(None);
        };
        let mut exact = self.exact.remove(side).unwrap_or_default();
        apply_declared_renames(self.entity, &mut fields);
        apply_declared_renames(self.entity, &mut exact);
        // SeaORM's `renamed_from` does not promise that the value has kept its meaning, so an
        // upcast gets the old name, and may convert the field.
        let mut implied = self.entity.implied_fields.to_vec();
        implied.retain(|former| fields.contains_key(*former));
        let added_nulls = self.upcasts.rewrite(&mut fields, &mut exact)?;
        for former in implied {
            let is_nulled = column_of_field(self.entity, former)
                .is_some_and(|column| added_nulls.iter().any(|name| name == column.field));
            // `exact` only follows the row. Otherwise its old value would replace a converted one.
            if !is_nulled && rename_member(self.entity, former, &mut fields) {
                rename_member(self.entity, former, &mut exact);
            } else {
                self.converted.push(former);
            }
        }
        Ok(Some(Image {
            entity: self.entity,
            upcasts: self.upcasts,
            fields,
            exact,
            erased: self.change.erased_fields(),
        }))
    }

    /// Returns whether the change lacks the row that the entity's events have for its operation.
    pub(super) fn lacks_row(&self) -> bool {
        let row = match self.change.operation {
            Operation::Delete => &self.change.before,
            Operation::Insert | Operation::Update => &self.change.after,
        };
        row.is_none() && self.entity.has_images()
    }

    /// Decodes the primary key. `row` is the row after the change, or else the row before it.
    pub(super) fn key<E: CapturedEntity>(
        &self,
        row: Option<&Image<'_>>,
    ) -> Result<PrimaryKeyOf<E>, String> {
        let entity = self.entity;
        // The functions may have converted the key, and they do not get the envelope's `pk`.
        let is_upcast = !self.upcasts.functions.is_empty()
            && entity
                .key()
                .all(|column| omission(entity, column).is_none());
        match row.filter(|_| is_upcast) {
            Some(row) => decode_key::<E>(&row.fields),
            None if entity.has_images() => decode_key::<E>(&self.key_members()?),
            None => decode_key::<E>(&self.key_members()?)
                .map_err(|_| format!("its primary key does not fit the model; {USE_OWN_STRUCT}")),
        }
    }

    /// Returns the fields of the envelope's `pk`, which is an object if the key is composite.
    pub(super) fn key_members(&self) -> Result<Members, String> {
        let members = match self.entity.key().exactly_one().ok() {
            Some(column) => self
                .change
                .pk::<Box<RawValue>>()
                .map(|json| Members::from([(column.field.to_owned(), json)])),
            None => self.change.pk::<Members>(),
        };
        let mut members = members.map_err(|error| {
            format!("its primary key has other fields ({error}); {USE_OWN_STRUCT}")
        })?;
        apply_declared_renames(self.entity, &mut members);
        // An upcast does not get the `pk`, so its value may be one that needs a conversion.
        if self.upcasts.functions.is_empty() {
            for former in self.entity.implied_fields {
                rename_member(self.entity, former, &mut members);
            }
        }
        Ok(members)
    }

    /// Returns the change with these rows, and with the current label and field names.
    pub(super) fn with_rows<T>(mut self, before: Option<T>, after: Option<T>) -> ReceivedChange<T> {
        self.change.model.clone_from(&self.entity.label);
        for name in self.change.changed.iter_mut().flatten() {
            if !self.converted.contains(&name.as_str())
                && let Some(column) = column_of_field(self.entity, name)
            {
                column.field.clone_into(name);
            }
        }
        self.change.with_rows(before, after)
    }
}

/// The row before or after a change, with the current names of its fields.
pub(super) struct Image<'u> {
    entity: &'static AnyEntity,
    upcasts: &'u Upcasts,
    pub(super) fields: Members,
    exact: Members,
    erased: Vec<String>,
}

/// The content of an [`Image`] for one column.
pub(super) enum Field {
    Present(Value),
    /// The row had a value of its own, so neither `None` nor a default may replace it.
    Erased,
    /// The writer did not have the field, or omitted it. Contains its `default_value`.
    Missing(Option<Value>),
}

impl Image<'_> {
    /// Reads `column`. Fails if its JSON has another type, or may be there under another name.
    pub(super) fn field(&self, column: &Column) -> Result<Field, String> {
        let is_own = |name: &String| {
            column_of_field(self.entity, name).is_some_and(|own| own.name == column.name)
        };
        let value = match (self.exact.get(column.field), self.fields.get(column.field)) {
            (_, None) if self.erased.iter().any(is_own) => return Ok(Field::Erased),
            // An exact `null` is the JSON document `null`.
            (Some(json), _) => value_from_json(column, json.get(), false),
            (None, Some(json)) => value_from_json(column, json.get(), is_optional(column)),
            (None, None) => {
                self.check_not_renamed(column)?;
                let default = self.upcasts.defaults.get(column.name);
                return Ok(Field::Missing(default.cloned()));
            }
        };
        value.map(Field::Present).ok_or_else(|| misfit(column))
    }

    /// Returns the value of the missing `column`. Fails if it has not been read from the row.
    pub(super) fn missing_value(&self, column: &Column) -> Result<Value, String> {
        let value = self.upcasts.missing.get(column.name).cloned();
        value.ok_or_else(|| {
            format!(
                "it lacks the field `{}`, for which the row may have a value; decode it with \
                 `EntityChange::load`, or as a `PartialChange`",
                column.field
            )
        })
    }

    /// Fails if the row may have the value of the missing `column` under another name.
    fn check_not_renamed(&self, column: &Column) -> Result<(), String> {
        let entity = self.entity;
        let is_unknown = |name: &&str| {
            // The column's implied name remains if an upcast has prevented the rename.
            (entity.implied_fields.contains(name) && column.former_fields.contains(name))
                || (column_of_field(entity, name).is_none()
                    && !entity.removed_fields.contains(name))
        };
        match self.fields.keys().map(String::as_str).find(is_unknown) {
            Some(unknown) => Err(format!(
                "it has the unknown field `{unknown}` and lacks `{}`; if the field was renamed, \
                 add `#[hare(renamed_from(\"{unknown}\"))]` to it, and otherwise list it in \
                 `removed_fields`; {DEPLOY_WRITER}",
                column.field
            )),
            None => Ok(()),
        }
    }
}

/// Returns true if `label` is the entity's current label or a former one.
pub(super) fn has_label(entity: &AnyEntity, label: &str) -> bool {
    entity.labels().any(|own| own == label)
}

pub(super) fn sink_problem(entity: &AnyEntity) -> Option<String> {
    (entity.code == Code::Sink)
        .then(|| "the entity has a `sink`, so it writes no events; remove it".to_owned())
}

/// Returns the reason why the rows of the entity's events do not have the value of `column`.
pub(super) fn omission(entity: &AnyEntity, column: &Column) -> Option<&'static str> {
    if !entity.image_columns().any(|held| held.name == column.name) {
        Some("is omitted from events (`sensitive`, `exclude` or `fields`)")
    } else if column.json_with.is_some() {
        Some("has a custom JSON form (`json_with`)")
    } else {
        None
    }
}

pub(super) fn is_optional(column: &Column) -> bool {
    column.kind.as_ref().is_some_and(|kind| kind.may_be_null)
}

/// Returns the column that has the field `name`, or else one that formerly had it.
pub(super) fn column_of_field<'e>(entity: &'e AnyEntity, name: &str) -> Option<&'e Column> {
    let was_named = |column: &&Column| column.former_fields.contains(&name);
    let current = entity.model_columns().find(|column| column.field == name);
    current.or_else(|| entity.model_columns().find(was_named))
}

/// Renames the members that have a name in a field's `#[hare(renamed_from(...))]`.
fn apply_declared_renames(entity: &AnyEntity, members: &mut Members) {
    for column in entity.model_columns() {
        for former in column.former_fields {
            if !entity.implied_fields.contains(former) {
                rename_member(entity, former, members);
            }
        }
    }
}

/// Gives the member `former` its field's current name, unless that name is present too. Returns
/// whether it renamed the member.
fn rename_member(entity: &AnyEntity, former: &str, members: &mut Members) -> bool {
    if let Some(column) = column_of_field(entity, former)
        && !members.contains_key(column.field)
        && let Some(json) = members.remove(former)
    {
        members.insert(column.field.to_owned(), json);
        return true;
    }
    false
}

pub(super) fn decode_key<E: CapturedEntity>(members: &Members) -> Result<PrimaryKeyOf<E>, String> {
    let mut values = Vec::new();
    for column in E::captured().key() {
        let field = column.field;
        let json = members.get(field).ok_or_else(|| {
            format!("it lacks the key field `{field}`; add it in `upcast`, or {USE_OWN_STRUCT}")
        })?;
        // `from_value_tuple` panics on a value that does not fit.
        let value = value_from_json(column, json.get(), false)
            .and_then(|value| as_field::<E>(column.name, value));
        values.push(value.ok_or_else(|| misfit(column))?);
    }
    Ok(FromValueTuple::from_value_tuple(value_tuple(values)))
}

pub(super) fn typed_column<E: EntityTrait>(name: &str) -> Option<E::Column> {
    E::Column::iter().find(|typed| typed.as_str() == name)
}

/// Returns `value` as the field of the column `name` holds it, or `None` if it does not fit.
pub(super) fn as_field<E: EntityTrait>(name: &str, value: Value) -> Option<Value> {
    let typed = typed_column::<E>(name)?;
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    row.try_set(typed, value).ok()?;
    row.take(typed).into_value()
}

/// Sets the field of `column`. Fails if the field cannot hold the value.
pub(super) fn set<E: EntityTrait>(
    row: &mut E::ActiveModel,
    column: &Column,
    value: Value,
) -> Result<(), String> {
    // SeaORM's error is dropped, because it may quote the value.
    match typed_column::<E>(column.name) {
        Some(typed) if row.try_set(typed, value).is_ok() => Ok(()),
        _ => Err(misfit(column)),
    }
}

/// Returns the reason for a value that the field of `column` cannot hold.
pub(super) fn misfit(column: &Column) -> String {
    format!(
        "the field `{}` cannot hold the event's value; convert it with `.upcast(...)` on the \
         subscription or `ChangeDelivery`; {DEPLOY_WRITER}",
        column.field
    )
}

/// Returns the reason for a field that is required and [erased](Field::Erased).
pub(super) fn erased(column: &Column) -> String {
    format!(
        "the field `{}` has been erased from it; set a non-null placeholder in `upcast`",
        column.field
    )
}
