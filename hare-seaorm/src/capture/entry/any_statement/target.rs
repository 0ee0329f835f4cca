//! Determines which entity a statement on a captured table belongs to.

use sea_orm::DbErr;

use crate::capture::data::{AnyEntity, Operations};
use crate::capture::engine::written_tables::build_statement;
use crate::capture::entry::expected;
use crate::capture::schema::registry::CapturedTable;
use crate::connection::{Conn, DataStatement};
use crate::error::Error;

/// Returns the entity that a write to `table` belongs to.
///
/// If several entities capture the table, it chooses the first of these that applies:
///
/// 1. The connection's preferred entity, which the many-to-many link methods set. If the connection
///    has none, the entity whose before-hook announced this statement (see [`expected`]).
/// 2. The only entity that captures the statement's operation.
/// 3. If no entity captures the operation, the first with fixed columns, or else the first.
///
/// # Errors
/// Returns [`Error::Unsupported`] if the first rule does not apply and several entities capture the
/// operation.
pub(super) fn target_entity(
    conn: Conn<'_>,
    table: &'static CapturedTable,
    statement: DataStatement<'_>,
) -> Result<&'static AnyEntity, DbErr> {
    if let [entity] = table.entities.as_slice() {
        return Ok(*entity);
    }
    let preferred_id = conn
        .preferred_entity()
        .or_else(|| expected::take_entity(&build_statement(statement, conn.backend())));
    if let Some(entity) = table.entities.iter().find(|it| Some(it.id) == preferred_id) {
        return Ok(*entity);
    }
    let captures_operation = |operations: Operations| match statement {
        // An insert may be an upsert, which can also produce update events.
        DataStatement::Insert(_) => operations.insert || operations.update,
        DataStatement::Update(_) => operations.update,
        _ => operations.delete,
    };
    let mut candidates = table
        .entities
        .iter()
        .filter(|entity| captures_operation(entity.operations));
    match (candidates.next(), candidates.next()) {
        (Some(first), Some(second)) => Err(Error::unsupported(
            format!("a statement on the table `{}`", table.name),
            format!(
                "the table is captured by both `{first}` and `{second}`, and the statement does \
                 not identify the entity; use the entity's own method"
            ),
        )
        .into()),
        (Some(entity), None) => Ok(*entity),
        // No entity captures the operation. The statement still needs an entity, because it may
        // change an ordering key or cascade to captured rows.
        (None, _) => {
            let mut entities = table.entities.iter();
            let checking =
                entities.find(|entity| entity.has_fixed_columns() || entity.has_fixed_key());
            Ok(*checking.unwrap_or(&table.entities[0]))
        }
    }
}
