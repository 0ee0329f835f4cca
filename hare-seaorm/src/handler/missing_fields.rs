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

use super::decode::{Envelope, Field, Image, is_optional, omission, read_change};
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
    /// The columns that it lacks and that have a substitute.
    substitutes: Vec<(&'static Column, Value)>,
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
        let substitute = |column: &Column| match row?.field(column) {
            Ok(Field::Missing(None)) if is_optional(column) => {
                value_from_json(column, "null", true)
            }
            Ok(Field::Missing(default)) => default,
            _ => None,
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
            substitutes: Vec::from_iter(columns.filter_map(|it| Some((it, substitute(it)?)))),
        })
    }

    /// Returns true if the row can have another value of `column` afterwards.
    fn replaces(&self, column: &Column) -> bool {
        let is_it =
            |name: &String| *name == column.field || column.former_fields.contains(&&**name);
        matches!(self.operation, Some(Operation::Insert | Operation::Delete))
            || self.changed.iter().any(is_it)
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
    let version = |event: &M| read_change(entity, event, upcasts, |it| Version::new(entity, it));
    let own = version(event).ok().filter(|it| !it.substitutes.is_empty());
    let Some((own, store)) = own.zip(store) else {
        completed.missing.clone_from(&upcasts.defaults);
        return Ok(completed);
    };
    let neighbours = async |are_later| {
        let events = store.neighbours(event, are_later).await?;
        let versions = events.iter().filter_map(|event| version(event).ok());
        Ok::<_, Error>(Vec::from_iter(versions.filter(|it| it.key == own.key)))
    };
    // The row comes first, so that the later events include each change that it has.
    let is_delete = own.operation == Some(Operation::Delete);
    let row = match is_delete {
        true => None,
        false => read_row(entity, &own.key, store).await?,
    };
    for (column, substitute) in &own.substitutes {
        let mut value = row.as_ref().map(|row| row.get(column));
        if value.as_ref() != Some(substitute) {
            let later = neighbours(true).await?;
            let next = later.iter().find(|it| it.replaces(column));
            let next = is_delete.then_some(&own).or(next);
            if let Some(before) = next.and_then(|it| it.before.get(column.name)) {
                value = Some(before.clone());
            } else if next.is_some() || row.is_none() {
                let earlier = neighbours(false).await?;
                let mut earlier = std::iter::once(&own).chain(&earlier);
                let is_new = |it: &Version| it.operation == Some(Operation::Insert);
                let known = earlier.find(|it| it.after.contains_key(column.name) || is_new(it));
                value = known.map_or(value, |it| it.after.get(column.name).cloned());
            }
            if value.is_none() && next.is_none() && store.may_hide_rows(&entity.table_ref).await? {
                return Err(hidden(entity, column));
            }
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
    row.map_err(|error| Error::database("decoding the row of an event", error))
}

fn hidden(entity: &AnyEntity, column: &Column) -> Error {
    Error::cannot(
        format!("read the field `{}`, which the event lacks", column.field),
        format!(
            "row-level security may hide its row in `{}`; let this role see the row, or set the \
             field in `upcast`",
            entity.table
        ),
    )
}
