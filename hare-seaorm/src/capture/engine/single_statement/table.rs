//! Reads from the catalog whether a table has rules, triggers or cascading foreign keys.

use sea_orm::sea_query::{Expr, Query};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, TryGetableMany};

use crate::capture::data::AnyEntity;
use crate::capture::schema::catalog::no_cascade_condition;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::sql::quoted_table;
use crate::connection::{Conn, attribution};

/// Whether a table can be written inside a `WITH` clause, and with which restriction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TableKind {
    /// The table can be written inside a `WITH` clause.
    Ordinary,
    /// Like `Ordinary`, but the table has a row-level BEFORE UPDATE trigger, which makes
    /// `RETURNING old.*` unreliable.
    HasUpdateTrigger,
    /// The table has rules or is a view. Its writes need the multi-statement strategy.
    HasRules,
}

/// Queries the catalog for the entity's table. Returns its kind, and whether deleting a row
/// triggers a foreign key action that changes other rows. Returns `None` if it does not exist.
///
/// This has to run before the entity's first write, because just attempting the write is unsafe:
///
/// - If PostgreSQL rejects the write because of a rule, the caller's transaction is aborted.
/// - The write contains a check that stops it if foreign keys would cascade. On a view, this check
///   misses the foreign keys, because they reference the underlying table.
/// - A DELETE that this check stops still fires statement-level triggers.
pub(super) async fn inspect_table(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Option<(TableKind, bool)>, DbErr> {
    let query = Query::select()
        // Also true for a view, which PostgreSQL implements as a rule.
        .expr(Expr::cust("c.relhasrules"))
        // 19 combines the `tgtype` bits for FOR EACH ROW (1), BEFORE (2) and UPDATE (16).
        .expr(Expr::cust(
            "EXISTS (SELECT FROM pg_catalog.pg_trigger t \
             WHERE t.tgrelid = c.oid AND t.tgtype & 19 = 19)",
        ))
        .expr(no_cascade_condition(entity, &ParentChange::Delete))
        .from_as(("pg_catalog", "pg_class"), "c")
        .and_where(Expr::cust_with_values(
            "c.oid = to_regclass($1)",
            [quoted_table(entity)],
        ))
        .take();
    let row =
        attribution::as_library(conn.query_one_raw(DbBackend::Postgres.build(&query))).await?;
    let Some(row) = row else {
        return Ok(None);
    };
    let (has_rules, has_update_trigger, has_no_cascade) =
        <(bool, bool, bool)>::try_get_many_by_index(&row)?;
    let kind = if has_rules {
        TableKind::HasRules
    } else if has_update_trigger {
        TableKind::HasUpdateTrigger
    } else {
        TableKind::Ordinary
    };
    Ok(Some((kind, !has_no_cascade)))
}
