//! Reads the tenant of a change, and selects a tenant's rows.
//!
//! Invariant: an event with a tenant's topic contains only rows of that tenant. Different tenants
//! have different topics, and the tenant is a [fixed column](AnyEntity::fixed_columns). Tested in
//! `tests/capture/tenants.rs` and `tests/triggers/tenant_topics.rs`.

use std::any::type_name;

use sea_orm::sea_query::{ExprTrait, ValueType};
use sea_orm::{Condition, Value};

use crate::capture::data::{AnyEntity, Column, RowChange, value_from_json};
use crate::error::Error;
use crate::event::tenant::{from_segment, to_value};

/// Returns the value of `column` that has this text, if it fits the field.
pub(crate) fn parse_text(column: &Column, text: &str) -> Option<Value> {
    to_value(text, &column.kind.as_ref()?.element)
}

/// Returns the value of the tenant's `column` that `segment` stands for, if it fits the field.
pub(crate) fn parse_segment(column: &Column, segment: &str) -> Option<Value> {
    match from_segment(segment) {
        Some(text) => parse_text(column, &text),
        None => value_from_json(column, "null", true),
    }
}

/// Returns the condition that the tenant's `column` has one of `tenants`. `None` is NULL.
pub(crate) fn is_one_of(
    column: &Column,
    tenants: impl IntoIterator<Item = Option<String>>,
) -> Condition {
    let tenants = Vec::from_iter(tenants);
    let values = tenants.iter().flatten();
    let values = values.filter_map(|text| Some(column.value_expr(parse_text(column, text)?)));
    let is_null = tenants.contains(&None).then(|| column.expr().is_null());
    Condition::any()
        .add(column.expr().is_in(values))
        .add_option(is_null)
}

/// Converts the tenant of a change of `entity` to the caller's type. `value` is `None` if the
/// change does not show its tenant.
pub(crate) fn typed_tenant<T: ValueType>(
    entity: &AnyEntity,
    value: Option<&Value>,
) -> Result<Option<T>, Error> {
    let what = || format!("read the tenant of a change of `{entity}`");
    match (entity.tenant(), value) {
        (None, _) => Ok(None),
        (_, Some(value)) if *value == value.as_null() => Ok(None),
        (Some(column), Some(value)) => T::try_from(value.clone()).map(Some).map_err(|_| {
            let (field, requested) = (column.field, type_name::<T>());
            Error::cannot(
                what(),
                format!("`{field}` is not a `{requested}`; use its type"),
            )
        }),
        (Some(_), None) => Err(Error::cannot(
            what(),
            "neither its topic nor its row has one; load the row by its key",
        )),
    }
}

impl RowChange<'_> {
    /// Returns the row's tenant, or `None` if the entity has none or the row was not read.
    pub(crate) fn tenant(&self) -> Option<Value> {
        Some(self.after.or(self.before)?.get(self.entity.tenant()?))
    }
}
