//! The names by which a statement refers to the tables that receive an entity's events.

use std::collections::BTreeMap;

use sea_orm::DbBackend;

use crate::capture::data::{AnyEntity, AnyOutbox};
use crate::store::sql::table;

/// The quoted names of an entity's outbox and history table. A trigger has a fixed `search_path`,
/// so it needs other names than the entity declares.
pub(crate) struct Target {
    pub(crate) outbox: String,
    pub(crate) history: Option<String>,
    /// The types to which values of `outbox_columns` are cast instead of the declared ones, by
    /// column name.
    pub(crate) column_types: BTreeMap<String, String>,
}

impl Target {
    /// Returns the names that `entity` declares.
    pub(crate) fn declared(entity: &AnyEntity) -> Self {
        Self {
            outbox: declared_name(&entity.outbox),
            history: entity.history.as_ref().map(declared_name),
            column_types: BTreeMap::new(),
        }
    }
}

pub(super) fn declared_name(outbox: &AnyOutbox) -> String {
    table::quoted(DbBackend::Postgres, outbox.table_ref.clone())
}
