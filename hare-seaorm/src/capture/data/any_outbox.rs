//! An outbox whose entity type is erased.

use std::any::TypeId;
use std::sync::Arc;

use sea_orm::sea_query::{ArrayType, TableRef};
use sea_orm::{EntityTrait, IdenStatic, Iterable};

use super::table_name::TableName;
use crate::error::EventTable;
use crate::outbox::OutboxEntity;
use crate::wakeup::OutboxWakeup;

/// The table and wakeup of an outbox entity, without its Rust type.
pub(crate) struct AnyOutbox {
    pub(crate) id: TypeId,
    pub(crate) table: TableName,
    pub(crate) table_ref: TableRef,
    /// The column names in the database.
    pub(crate) columns: Vec<&'static str>,
    /// The columns of the unique index that deduplicates events by idempotency key.
    pub(crate) conflict_columns: Vec<&'static str>,
    /// The name and the type of the column that is marked `tenant`.
    pub(crate) tenant: Option<(&'static str, ArrayType)>,
    /// Returns the outbox's wakeup, which notifies relays of new events. This is a function because
    /// the application may set the wakeup after this struct was created.
    pub(crate) wakeup: fn() -> Option<Arc<dyn OutboxWakeup>>,
}

impl AnyOutbox {
    /// Erases the type of the outbox entity `O`.
    pub(crate) fn of<O: OutboxEntity>() -> Self {
        Self {
            id: TypeId::of::<O>(),
            table: TableName::of::<O>(),
            table_ref: O::default().table_ref(),
            columns: column_names::<O>(),
            conflict_columns: O::conflict_columns()
                .iter()
                .map(IdenStatic::as_str)
                .collect(),
            tenant: O::tenant_column().map(|(column, kind)| (column.as_str(), kind)),
            wakeup: O::wakeup,
        }
    }

    /// Describes the table for the errors of a captured write.
    pub(crate) fn event_table(&self) -> EventTable<'_> {
        EventTable {
            schema: self.table.schema.as_deref(),
            name: &self.table.table,
            privileges: "INSERT",
        }
    }
}

/// Returns the names of an entity's columns in the database.
pub(crate) fn column_names<E: EntityTrait>() -> Vec<&'static str> {
    E::Column::iter().map(|column| column.as_str()).collect()
}
