//! Finds the table that holds an entity's history, and checks that the connection may use it.

use itertools::Itertools;
use sea_orm::DbErr;

use super::change::Change;
use super::entity::Entity;
use crate::capture::{self, AnyEntity, Code, TableName, table_ref};
use crate::connection::Conn;
use crate::error::Error;
use crate::outbox;
use crate::store::history as store;
use crate::store::row_security::{self, Command, READ_SUBSCRIPTIONS, Table};
use crate::store::sql::table::TableNames;

/// Wraps a database error that occurred while reading a history.
pub(super) fn read_error(source: DbErr) -> Error {
    Error::database("reading the history", source)
}

/// Returns the table from which the entity's history is read: `hare_history` if the entity copies
/// its events there, and otherwise its outbox.
pub(super) fn history_table(entity: &AnyEntity) -> &TableName {
    &entity.history.as_ref().unwrap_or(&entity.outbox).table
}

/// Returns true if `change` is one of the entity's, and was read from its [`history_table`].
pub(super) fn is_in_history(entity: &AnyEntity, change: &Change) -> bool {
    change.model == entity.label && change.location.outbox == *history_table(entity)
}

/// Returns the identifiers with which the statements in `store` refer to `table`.
pub(super) fn table_names(conn: Conn<'_>, table: &TableName) -> TableNames {
    TableNames::of::<outbox::Entity>(conn.backend()).in_table(table_ref(table))
}

/// Fails if no table stores the entity's changes.
pub(super) fn check_stored(entity: &AnyEntity) -> Result<(), Error> {
    if entity.code == Code::Sink {
        let action = format!("load the history of `{}`", entity.label);
        let reason = "the entity sends its changes to a `sink`, so no outbox stores them";
        return Err(Error::cannot(action, reason));
    }
    Ok(())
}

/// Fails if `conn` is restricted to an RBAC user who may not read this table.
pub(super) fn check_readable(conn: Conn<'_>, table: &TableName) -> Result<(), Error> {
    #[cfg(feature = "rbac")]
    conn.check_read_permission(&table_ref(table))
        .map_err(read_error)?;
    #[cfg(not(feature = "rbac"))]
    let _ = (conn, table);
    Ok(())
}

/// Fails if row-level security hides the events of `table` from `command`.
pub(super) async fn check_visible(
    conn: Conn<'_>,
    table: &TableName,
    command: Command,
) -> Result<(), Error> {
    let names = table_names(conn, table);
    row_security::require_rows(conn, &names, &[(Table::Outbox, command)]).await
}

/// Fails if row-level security would make an erasure in `table` skip an event, or overlook a
/// subscription that still needs one.
pub(super) async fn check_erasable(conn: Conn<'_>, table: &TableName) -> Result<(), Error> {
    let is_history = *table == TableName::of::<Entity>();
    let policies = row_security::policies(conn, &table_names(conn, table))
        .await
        .map_err(read_error)?;
    policies.require_updatable(Table::Outbox)?;
    if !is_history {
        policies.require(&READ_SUBSCRIPTIONS)?;
        policies.require_updatable(Table::Delivery)?;
    }
    policies.require(&[(Table::Attempt, Command::Delete)])?;
    Ok(())
}

/// Fails unless the events that `conn` finds in `outbox` are the entity's history.
///
/// They are not if row-level security hides some, or if several tenants may write them there.
/// A *tenant* is a schema with its own copy of the entity's table. Events do not record their
/// schema, so one tenant could read, undo or erase another's changes.
pub(super) async fn check_source(
    conn: Conn<'_>,
    entity: &AnyEntity,
    outbox: &TableName,
) -> Result<(), Error> {
    check_visible(conn, outbox, Command::Select).await?;
    if entity.table.schema.is_some() || conn.is_mock() {
        return Ok(());
    }
    let entity_names = table_names(conn, &entity.table);
    let outbox_names = table_names(conn, outbox);
    let mut schemas = store::tenant_schemas(conn, &entity_names, &outbox_names)
        .await
        .map_err(read_error)?;
    // `schemas` lists the possible tenants. Remove a schema if its table belongs to another entity,
    // which names that schema explicitly and has a different label. Every event records its
    // entity's label (such as `library.Loan`), so the events of the two entities cannot be
    // confused.
    schemas.retain(|schema| {
        !capture::all_captured().any(|other| {
            other.table.schema.as_ref() == Some(schema)
                && other.table.table == entity.table.table
                && other.label != entity.label
        })
    });
    if schemas.len() < 2 {
        return Ok(());
    }
    Err(Error::cannot(
        format!("use the history of `{}`", entity.label),
        format!(
            "the table `{}` exists in several schemas (such as `{}`) that share `{outbox}`, and \
             events do not record their schema; give each tenant its own `{}` table, or set \
             `schema_name` on the entity if it uses only one schema",
            entity.table,
            schemas.iter().take(2).join("` and `"),
            outbox.table,
        ),
    ))
}

/// Returns the entity of each label and table that these changes come from.
pub(super) fn entities_of(changes: &[Change]) -> impl Iterator<Item = &'static AnyEntity> {
    one_per_source(changes).filter_map(Change::entity)
}

fn one_per_source(changes: &[Change]) -> impl Iterator<Item = &Change> {
    (changes.iter()).unique_by(|change| (&change.model, &change.location.outbox))
}

/// Runs [`check_source`] for each entity and table that these changes come from.
pub(super) async fn check_sources(conn: Conn<'_>, changes: &[Change]) -> Result<(), Error> {
    for change in one_per_source(changes).collect_vec() {
        if let Some(entity) = change.entity() {
            check_source(conn, entity, &change.location.outbox).await?;
        }
    }
    Ok(())
}
