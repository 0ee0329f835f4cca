//! Finds the privileges of PostgreSQL's public roles on the library's tables and sequences.
//!
//! The migrations revoke them, but a restore under default privileges or a later
//! `GRANT ... ON ALL TABLES` brings them back. Policies are ignored, because they do not cover
//! sequences or `TRUNCATE`, and a policy that admits the library's events admits forged ones too.
//!
//! Invariant: accepting a writer's `INSERT` does not accept the grants of a restore. Tested in
//! `tests/databases/row_security/public_roles.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};
use serde_json::{Value, json};

use super::checker::Checker;
use super::finding::Finding;
use crate::capture::data::table_name::TableName;
use crate::error::library_tables;

/// The roles as which a data API runs its clients' requests. `privileges/mod.rs` in
/// `hare-seaorm-migration` names their sources.
pub(super) const API_ROLES: [&str; 4] = ["anon", "anonymous", "authenticated", "web_anon"];

/// The privileges of `PUBLIC`, of an API role, or of a role whose privileges an API role inherits.
#[derive(FromQueryResult)]
struct PublicGrants {
    /// Quoted.
    grantee: String,
    /// The quoted tables and sequences, separated by commas.
    relations: String,
    /// Whether the grantee has no more than a captured write needs.
    only_inserts: bool,
}

impl Checker<'_> {
    /// Adds a problem for each grantee through which a public role can use one of `outboxes`, or a
    /// table of the library in their schemas or on the `search_path`.
    pub(super) async fn check_public_roles(
        &mut self,
        outboxes: &[&TableName],
    ) -> Result<(), DbErr> {
        if self.conn.backend() != DbBackend::Postgres {
            return Ok(());
        }
        let lists = [
            Value::from_iter(outboxes.iter().map(|it| json!([it.schema, it.table]))),
            Value::from_iter(library_tables()),
            Value::from_iter(API_ROLES),
        ];
        let values = lists.map(|list| sea_orm::Value::from(list.to_string()));
        let sql = include_str!("public_roles.sql");
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
        for row in self.conn.query_all_raw(query).await? {
            let grants = PublicGrants::from_query_result(&row, "")?;
            let (finding, abuse) = if grants.only_inserts {
                (Finding::PublicInsert, "forge")
            } else {
                (Finding::PublicEvents, "read, forge or suppress")
            };
            let (grantee, relations) = (grants.grantee, grants.relations);
            let message = format!(
                "the privileges of `{grantee}` on the library's tables can let a public role, such \
                 as that of a data API's clients, {abuse} events: grant the application's own \
                 roles what they need, and run `REVOKE ALL ON {relations} FROM {grantee} CASCADE` \
                 as the tables' owner, or as the role that granted them"
            );
            self.add(finding, message);
        }
        Ok(())
    }
}
