//! Finds the changes of one kind of child, by the parent's key in their payloads.
//!
//! A change belongs to a family if its row had the parent's key before or after it. No other event
//! is needed to decide that, so a page needs no state but its position.

use itertools::Itertools;
use sea_orm::{DbErr, Value};

use super::{Family, Reference};
use crate::capture::{AnyEntity, Column, Payload, value_from_json};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::image::{Image, parse_object};
use crate::history::change::keys::is_respelling;
use crate::history::source::{history_table, is_in_history, table_names};
use crate::history::warnings::warn_incomplete;
use crate::json::write_value;
use crate::sql::as_integer;
use crate::store::history::{self as store, Direction, EventFilter, EventSearch, ParentField};

const UNKNOWN_PARENT: &str = "some events lack the foreign key, so no family's history has them; \
    they were erased, predate the field or its capture, or need a `renamed_from`";

const SIMILAR_KEY: &str = "a family's history omits an event whose foreign key is incomplete, or \
    differs from the parent's key only in type, case or padding";

/// The changes of the rows that refer to the parent through one foreign key.
pub(in crate::history::read) struct Child {
    entity: &'static AnyEntity,
    /// The columns of the foreign key and the conditions, each with its value in the column's type.
    values: Vec<(&'static Column, Value)>,
    /// The column by which the database searches, and its value as JSON.
    searched: (&'static Column, String),
}

impl Child {
    /// Fails if the columns do not fit the parent's key, or if events do not record them.
    pub(in crate::history::read) fn new(
        family: &Family,
        reference: &Reference,
    ) -> Result<Self, Error> {
        let (entity, names) = (reference.entity, &reference.columns);
        let subject = format!("`{}` by ({})", entity.label, names.join(", "));
        let invalid = |reason: String| Error::validation(format!("the children {subject}"), reason);
        let mismatch = || {
            invalid(format!(
                "the columns do not hold the primary key of `{}`; pass those that refer to ({}), \
                 in that order",
                family.parent.label,
                family.parent.key().map(|column| column.name).join(", "),
            ))
        };
        let cannot = |reason: &str| Error::cannot(format!("find the changes of {subject}"), reason);
        if names.len() != family.key.len() || reference.has_other_target {
            return Err(mismatch());
        }
        let (mut values, mut searched) = (Vec::new(), None);
        let key = names.iter().copied().zip(family.key.iter().cloned());
        for (name, value) in key.chain(reference.conditions.clone()) {
            let is_key = values.len() < names.len();
            let mismatch = || match is_key {
                true => mismatch(),
                false => invalid(format!(
                    "the value for `{name}` does not fit; pass one of its type"
                )),
            };
            let column = entity.model_columns().find(|column| column.name == name);
            let column = column.ok_or_else(mismatch)?;
            let is_in_pk = column.is_key && entity.key().len() > 1;
            if column.json_with.is_some() || !(is_in_pk || is_in_images(entity, column)) {
                return Err(cannot(&format!(
                    "its events do not record `{}`; capture the field without `json_with`, and \
                     with a `payload` other than \"keys\"",
                    column.field
                )));
            }
            let mut json = String::new();
            write_value(&mut json, &value).map_err(|_| mismatch())?;
            let value = value_from_json(column, &json, !is_key).ok_or_else(mismatch)?;
            if is_key && has_one_spelling(&value) {
                searched = Some((column, json));
            }
            values.push((column, value));
        }
        if !values.iter().all(|it| shows_moves(entity, it.0)) {
            return Err(cannot(
                "its events would not show that a row has moved to another parent; use `payload = \
                 \"before_and_after\"` and do not ignore the foreign key, or forbid moves with an \
                 `ordering_key` that contains it",
            ));
        }
        let reason = "the key needs an integer, string, enum, UUID or binary column; find the \
                      changes with `history::with_header` instead";
        Ok(Self {
            entity,
            values,
            searched: searched.ok_or_else(|| cannot(reason))?,
        })
    }

    /// Returns the searches for each name of the field, with a text that identifies them. With
    /// `should_check`, also warns if they cannot find all changes.
    pub(crate) async fn filters(
        &self,
        conn: Conn<'_>,
        should_check: bool,
    ) -> Result<Vec<(String, Vec<EventFilter>)>, DbErr> {
        let (entity, (column, json)) = (self.entity, &self.searched);
        let names = table_names(conn, history_table(entity));
        let current = ParentField::find(conn, &names, column.field).await?;
        let id = |name| format!("{name}:{json}");
        let mut filters = vec![(id(column.field), current.with_value(json))];
        let mut former = Vec::new();
        for &name in column.former_fields {
            let field = ParentField::find(conn, &names, name).await?;
            filters.push((id(name), field.with_value(json)));
            former.push(field);
        }
        if should_check {
            for label in entity.labels() {
                let filter = current.missing_in(label, &former);
                let search = EventSearch::all(filter, Direction::OldestFirst);
                let found = store::event_sizes(conn, &names, &search, 1).await?;
                if !found.is_empty() {
                    warn_incomplete(entity, UNKNOWN_PARENT);
                }
            }
        }
        Ok(filters)
    }

    /// Returns true if the change's row had the parent's key before or after the change.
    pub(crate) fn includes(&self, change: &Change) -> bool {
        if !is_in_history(self.entity, change) {
            return false;
        }
        let pk = parse_object(Some(&change.pk));
        let images = [&change.before, &change.after].into_iter().flatten();
        let mut rows: Vec<Image> = images.map(|image| parse_object(Some(image))).collect();
        rows.resize_with(rows.len().max(1), Image::new);
        let has_key = |is_equal: fn(Option<Value>, &Value) -> bool| {
            rows.iter().any(|row| {
                self.values.iter().all(|(column, expected)| {
                    let json = row.get(column.field).or(pk.get(column.field));
                    let found = json.and_then(|json| value_from_json(column, json.get(), true));
                    is_equal(found, expected)
                })
            })
        };
        let is_included = has_key(|found, expected| found.as_ref() == Some(expected));
        if !is_included && has_key(may_be_equal) {
            warn_incomplete(self.entity, SIMILAR_KEY);
        }
        is_included
    }
}

/// Returns true if `found` is unknown, or if some collation makes it equal to `expected`.
fn may_be_equal(found: Option<Value>, expected: &Value) -> bool {
    found.is_none_or(|found| found == *expected || is_respelling(&found, expected))
}

fn is_in_images(entity: &AnyEntity, column: &Column) -> bool {
    entity.has_images() && entity.image_columns().any(|it| it.name == column.name)
}

/// Returns true if `column` cannot change without an event that has its former value.
fn shows_moves(entity: &AnyEntity, column: &Column) -> bool {
    (entity.payload == Payload::BeforeAndAfter
        && is_in_images(entity, column)
        && !entity.may_change_unrecorded(column))
        || (column.is_key && entity.has_fixed_key())
        || entity.fixed_columns().any(|it| it.name == column.name)
}

/// Returns false for types whose equal values can have different JSON, such as decimals and times.
fn has_one_spelling(value: &Value) -> bool {
    use Value::{Bytes, Enum, Uuid};
    as_integer(value).is_some() || matches!(value, Value::String(_) | Enum(_) | Uuid(_) | Bytes(_))
}
