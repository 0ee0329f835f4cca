//! Revokes the privileges of `PUBLIC`, `anon` and `authenticated` on PostgreSQL.
//!
//! [Supabase](https://supabase.com/docs/guides/api/securing-your-api) grants every new table to its
//! API roles, and an entity's row-level security does not protect its events. `REVOKE` affects only
//! the caller's own grants (<https://www.postgresql.org/docs/current/sql-revoke.html>), so the
//! script fails if any remain. Released migrations run it, so it never changes.
//!
//! Invariant: these roles keep only what a captured write needs, on the tables and on their
//! columns, partitions and sequences. Tested in `tests/databases/row_security/public_roles.rs`.

use sea_orm_migration::prelude::*;

use crate::ddl::{TableDdl, run_on_postgres};

/// Restricts the tables that match the SQL `condition`. It can use their row `t` in `pg_class`, and
/// `s.has_events`, which is true for a table with the columns of an outbox.
pub(crate) async fn restrict_all(
    manager: &SchemaManager<'_>,
    condition: &str,
) -> Result<(), DbErr> {
    let script = include_str!("privileges.sql").trim_end();
    run_on_postgres(manager, &script.replace("{condition}", condition)).await
}

/// Restricts the table `name`, if it exists.
pub(crate) async fn restrict(
    manager: &SchemaManager<'_>,
    schema: Option<&str>,
    name: &str,
) -> Result<(), DbErr> {
    let name = TableDdl::new(manager, schema, name).quoted_name();
    let name = name.replace('\\', "\\\\").replace('\'', "''");
    restrict_all(manager, &format!("t.oid = to_regclass(E'{name}')")).await
}
