//! Reads the tenant of a change, and selects a tenant's rows.
//!
//! Invariant: an event with a tenant's topic contains only rows of that tenant. Different tenants
//! have different topics, and the tenant is a [fixed column](AnyEntity::fixed_columns). Tested in
//! `tests/capture/tenants.rs` and `tests/triggers/tenant_topics.rs`.

use std::any::type_name;

use sea_orm::sea_query::{Expr, ExprTrait, Func, Query, ValueType};
use sea_orm::{Condition, ConnectionTrait, DbErr, Value};

use crate::capture::data::{AnyEntity, Column, Operation, RowChange, value_from_json};
use crate::connection::Conn;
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

/// Returns the error for an insert whose tenant ends with a space that is not padding. The row's
/// events would reach the tenant without that space.
pub(crate) fn trailing_space_error() -> Error {
    let reason = "it ends with a space, which does not tell tenants apart; trim it";
    Error::validation("the row's tenant", reason)
}

/// Fails unless the tenant's column of `entity` ignores trailing spaces.
pub(crate) async fn require_padding(conn: Conn<'_>, entity: &AnyEntity) -> Result<(), DbErr> {
    let mut none = Query::select();
    none.from(entity.table_ref.clone())
        .exprs(entity.tenant().map(Column::expr))
        .and_where(Expr::cust("1 = 0"));
    // The result of `COALESCE` has the type and the collation of the column.
    let padded = Func::coalesce([none.into(), Expr::cust("'a '")]);
    let mut select = Query::select();
    select
        .expr(Expr::cust("1"))
        .and_where(padded.eq(Expr::cust("'a'")));
    match conn.query_one(&select).await? {
        Some(_) => Ok(()),
        None => Err(trailing_space_error().into()),
    }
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

    /// Returns true if this inserts a row whose tenant ends with a space.
    pub(crate) fn inserts_padded_tenant(&self) -> bool {
        self.operation == Operation::Insert
            && self.snapshot.is_none()
            && matches!(self.tenant(), Some(Value::String(Some(text))) if text.ends_with(' '))
    }
}
