//! Finds the values of the fields that an event lacks, because its writer did not have them.
//!
//! Such a writer cannot change the field, so the row has the value until a later change sets it.
//! The row's other events then supply it. If they are deleted or too distant, the row's current
//! value stands in.
//!
//! Invariant: a handler gets a *substitute*, which is the `default_value` or `None`, only if the
//! row has that value, was inserted without the field, or is deleted. Tested in
//! `tests/life/new_fields.rs`.

use std::collections::HashMap;

use sea_orm::Value;

use super::decode::{Envelope, Field, Image, column_of_field, is_optional, omission, read_change};
use super::upcast::Upcasts;
use crate::capture::{
    AnyEntity, Column, Key, Operation, Row, matches_keys, select_rows, value_from_json,
};
use crate::error::Error;
use crate::outbox::OutboxEvent;
use crate::store::Store;

/// One change of a row.
struct Version {
    key: Key,
    /// `None` for a snapshot.
    operation: Option<Operation>,
    changed: Vec<String>,
    before: HashMap<&'static str, Value>,
    after: HashMap<&'static str, Value>,
    /// The columns that its row lacks, with their substitutes.
    substitutes: Vec<(&'static Column, Value)>,
    substitutes_before: Vec<(&'static Column, Value)>,
}

impl Version {
    fn new(entity: &'static AnyEntity, mut envelope: Envelope<'_>) -> Result<Self, String> {
        let (before, after) = (envelope.take_before()?, envelope.take_after()?);
        let columns = (entity.model_columns()).filter(|it| omission(entity, it).is_none());
        let values = |image: Option<&Image<'_>>| {
            let value = |column: &Column| match image?.field(column) {
                Ok(Field::Present(value)) => Some((column.name, value)),
                _ => None,
            };
            HashMap::from_iter(columns.clone().filter_map(value))
        };
        let row = after.as_ref().or(before.as_ref());
        let substitutes = |image: Option<&Image<'_>>| {
            let substitute = |column: &Column| match image?.field(column) {
                Ok(Field::Missing(None)) if is_optional(column) => {
                    value_from_json(column, "null", true)
                }
                Ok(Field::Missing(default)) => default,
                _ => None,
            };
            Vec::from_iter(columns.clone().filter_map(|it| Some((it, substitute(it)?))))
        };
        // An upcast may have converted the key in the row, which may also omit it.
        let (mut in_row, members) = (values(row), envelope.key_members().unwrap_or_default());
        let key = entity.key().map(|column| {
            let in_envelope = || value_from_json(column, members.get(column.field)?.get(), false);
            in_row.remove(column.name).or_else(in_envelope)
        });
        Ok(Self {
            key: (key.collect::<Option<_>>()).ok_or("its primary key does not fit the model")?,
            operation: (!envelope.change.is_snapshot).then_some(envelope.change.operation),
            changed: envelope.change.changed.unwrap_or_default(),
            before: values(before.as_ref()),
            after: values(after.as_ref()),
            substitutes: substitutes(row),
            substitutes_before: substitutes(before.as_ref()),
        })
    }

    /// Returns true if an earlier row with the same key is another row.
    fn is_insert_or_delete(&self) -> bool {
        matches!(self.operation, Some(Operation::Insert | Operation::Delete))
    }

    /// Returns true if the change may have set `column`. An upcast can convert an unknown field,
    /// and one of the two rows then has the column.
    fn sets(&self, entity: &AnyEntity, column: &Column, upcasts: &Upcasts) -> bool {
        let has_column = |row: &HashMap<&'static str, Value>| row.contains_key(column.name);
        let may_be_converted = !upcasts.functions.is_empty()
            && (self.before.is_empty() || has_column(&self.before) || has_column(&self.after));
        let may_be_it = |name: &String| {
            column_of_field(entity, name).map_or(may_be_converted, |it| it.name == column.name)
        };
        self.operation == Some(Operation::Insert) || self.changed.iter().any(may_be_it)
    }
}

/// Returns `upcasts` with the values that `event` lacks. Without a `store`, only a `default_value`
/// supplies one. An event that is no change of `entity` lacks nothing.
pub(super) async fn read_missing<M: OutboxEvent>(
    entity: &'static AnyEntity,
    event: &M,
    upcasts: &Upcasts,
    store: Option<&Store>,
) -> Result<Upcasts, Error> {
    let mut completed = upcasts.clone();
    completed.missing.clone_from(&upcasts.defaults);
    let version = |event: &M| read_change(entity, event, upcasts, |it| Version::new(entity, it));
    let Ok(own) = version(event) else {
        return Ok(completed);
    };
    // If only the row before an update lacks a field, an upcast has converted its `null`.
    for (column, substitute) in &own.substitutes_before {
        if own.after.contains_key(column.name) {
            completed.missing.insert(column.name, substitute.clone());
        }
    }
    let Some(store) = store.filter(|_| !own.substitutes.is_empty()) else {
        return Ok(completed);
    };
    let neighbours = async |are_later| {
        let events = store.neighbours(event, are_later).await?;
        let versions = events.iter().filter_map(|event| version(event).ok());
        Ok::<_, Error>(Vec::from_iter(versions.filter(|it| it.key == own.key)))
    };
    // The row comes first, so that the later events include each change that it has.
    let is_delete = own.operation == Some(Operation::Delete);
    let (mut row, mut later) = (None, Vec::new());
    if !is_delete {
        row = read_row(entity, &own.key, store).await?;
        later = neighbours(true).await?;
    }
    let is_gone = is_delete || later.iter().any(Version::is_insert_or_delete);
    if row.is_none() && !is_gone && store.may_hide_rows(&entity.table_ref).await? {
        return Err(unreadable(
            entity,
            "row-level security may hide it from this role",
        ));
    }
    let tenant = entity
        .tenant()
        .and_then(|it| Some((it, own.after.get(it.name)?)));
    row = row.filter(|row| !is_gone && tenant.is_none_or(|(column, own)| row.get(column) == *own));
    let mut earlier = None;
    for (column, substitute) in &own.substitutes {
        let mut value = row.as_ref().map(|row| row.get(column));
        let sets = |it: &Version| it.sets(entity, column, upcasts);
        let next = later.iter().find(|it| it.is_insert_or_delete() || sets(it));
        if let Some(before) = next.and_then(|it| it.before.get(column.name)) {
            value = Some(before.clone());
        } else if next.is_some() || row.is_none() {
            if earlier.is_none() {
                earlier = Some(neighbours(false).await?);
            }
            let mut earlier = std::iter::once(&own).chain(earlier.iter().flatten());
            let known = earlier.find(|it| it.after.contains_key(column.name) || sets(it));
            value = known.map_or(value, |it| it.after.get(column.name).cloned());
        }
        (completed.missing).insert(column.name, value.unwrap_or_else(|| substitute.clone()));
    }
    Ok(completed)
}

async fn read_row(
    entity: &'static AnyEntity,
    key: &Key,
    store: &Store,
) -> Result<Option<Row>, Error> {
    let backend = store.db().get_database_backend();
    let mut select = select_rows(entity, backend, true);
    select.cond_where(matches_keys(backend, entity, std::slice::from_ref(key)));
    let row = store.row_of_event(&select).await?;
    let row = row.map(|row| Row::read(entity, &row)).transpose();
    // SeaORM's error is dropped, because it may quote a value.
    row.map_err(|_| unreadable(entity, "it does not fit the model"))
}

fn unreadable(entity: &AnyEntity, reason: &str) -> Error {
    Error::cannot(
        format!(
            "read a field that the event lacks from its row in `{}`",
            entity.table
        ),
        format!("{reason}; fix that, or set the field in `upcast`"),
    )
}
