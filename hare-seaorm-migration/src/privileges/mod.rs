//! Revokes the privileges of PostgreSQL's public roles: `PUBLIC`, and the roles as which a data API
//! runs its clients' requests.
//!
//! - [Supabase](https://supabase.com/docs/guides/database/data-api): `anon` and `authenticated`.
//! - [Neon](https://neon.com/docs/data-api/access-control): `anonymous` and `authenticated`.
//! - [PostgREST's tutorial](https://docs.postgrest.org/en/v10/tutorials/tut0.html): `web_anon`.
//!
//! Default privileges can grant every new table to these roles, and an entity's row-level security
//! does not protect its events. `REVOKE` affects only the caller's own grants
//! (<https://www.postgresql.org/docs/current/sql-revoke.html>), so a script fails if any remain.
//!
//! Invariant: these roles keep nothing on the tables, or on their columns, partitions and
//! sequences. `check/public_roles.rs` in `hare-seaorm` lists the same roles. Tested in
//! `tests/databases/row_security/public_roles.rs`.

use sea_orm_migration::prelude::*;

use crate::ddl::{TableDdl, run_on_postgres};

/// A script that revokes privileges. Released migrations run each of them, so none ever changes.
#[derive(Clone, Copy)]
pub(crate) struct Revocation(&'static str);

/// Leaves `INSERT` on outboxes, and knows fewer roles. New code uses [`KEEP_NOTHING`].
pub(crate) const KEEP_INSERT: Revocation = Revocation(include_str!("keep_insert.sql"));

pub(crate) const KEEP_NOTHING: Revocation = Revocation(include_str!("keep_nothing.sql"));

impl Revocation {
    /// Restricts the tables that match the SQL `condition`. It can use their row `t` in `pg_class`,
    /// and `s.has_events`, which is true for a table with the columns of an outbox.
    pub(crate) async fn restrict_all(
        self,
        manager: &SchemaManager<'_>,
        condition: &str,
    ) -> Result<(), DbErr> {
        let script = self.0.trim_end().replace("{condition}", condition);
        run_on_postgres(manager, &script).await
    }

    /// Restricts the table `name`, if it exists.
    pub(crate) async fn restrict(
        self,
        manager: &SchemaManager<'_>,
        schema: Option<&str>,
        name: &str,
    ) -> Result<(), DbErr> {
        let name = TableDdl::new(manager, schema, name).quoted_name();
        let name = name.replace('\\', "\\\\").replace('\'', "''");
        let condition = format!("t.oid = to_regclass(E'{name}')");
        self.restrict_all(manager, &condition).await
    }
}
