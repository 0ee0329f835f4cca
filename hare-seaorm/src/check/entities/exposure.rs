//! Finds grants on the library's tables that let a role get around an entity's row-level security.
//!
//! Events copy an entity's rows, but not its [policies]. Default privileges can open the outbox to
//! a role that the policies restrict, which can then read every row, or forge and suppress events.
//!
//! [policies]: https://www.postgresql.org/docs/current/ddl-rowsecurity.html

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::{TableName, table_ref};
use crate::capture::sql::{literal, regclass};
use crate::check::checker::{Checker, format_names};
use crate::check::public_roles::API_ROLES;
use crate::check::report::Level;
use crate::error::library_tables;
use crate::store::sql::table::quoted;

/// Returns a row for each table and grantee through which a restricted role has too much access.
///
/// `{entity}` is the entity's table, `{outboxes}` are the tables that get its events, and
/// `{library_tables}` are the names to look for in their schemas. It omits `PUBLIC` and the
/// `{api_roles}`, which have [their own check](crate::check::public_roles).
const OPEN_GRANTS: &str = include_str!("exposure.sql");

/// Privileges that one role should not have on one table. Names are quoted.
#[derive(FromQueryResult)]
struct OpenGrant {
    table_name: String,
    grantee: String,
    /// Whether the grantee's captured writes need `INSERT` on the table.
    needs_insert: bool,
}

impl Checker<'_> {
    /// Adds one finding for each grantee that the library's tables are open to. It is only a
    /// warning, because the application's own roles may need their privileges.
    pub(in crate::check) async fn check_exposure(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        let mut found = Vec::new();
        for &entity in entities {
            if self.table(&entity.table).await?.has_row_security {
                for row in self.conn.query_all_raw(open_grants_query(entity)).await? {
                    found.push((entity, OpenGrant::from_query_result(&row, "")?));
                }
            }
        }
        found.sort_by(|(_, a), (_, b)| a.grantee.cmp(&b.grantee));
        for grants in found.chunk_by(|(_, a), (_, b)| a.grantee == b.grantee) {
            self.add(Level::Warning, describe(grants));
        }
        Ok(())
    }
}

/// Returns the finding about the grants of one grantee.
fn describe(grants: &[(&AnyEntity, OpenGrant)]) -> String {
    let grantee = &grants[0].1.grantee;
    let labels = format_names(grants.iter().map(|(entity, _)| &entity.label).unique());
    let tables = |is_wanted: fn(&OpenGrant) -> bool| {
        let wanted = grants.iter().filter(|(_, grant)| is_wanted(grant));
        let names = wanted.map(|(_, grant)| &grant.table_name);
        names.unique().join(", ")
    };
    let mut fix = format!("REVOKE ALL ON {} FROM {grantee}", tables(|_| true));
    let written = tables(|grant| grant.needs_insert);
    if !written.is_empty() {
        fix += &format!("; GRANT INSERT ON {written} TO {grantee}");
    }
    format!(
        "row-level security protects {labels}, but the privileges of `{grantee}` on the library's \
         tables let a restricted role read, forge or suppress events: unless relays or `enqueue` \
         depend on those privileges, run `{fix}`"
    )
}

fn open_grants_query(entity: &AnyEntity) -> Statement {
    let outbox = |table: &TableName| {
        let name = literal(&quoted(DbBackend::Postgres, table_ref(table)));
        format!("to_regclass({name})")
    };
    let outboxes = entity.outboxes().map(|it| outbox(&it.table)).join(", ");
    let library_tables = library_tables().map(literal).join(", ");
    // The parts are joined once, so that a brace in a table's name is not taken for a placeholder.
    let sql = OPEN_GRANTS.split(['{', '}']).map(|part| match part {
        "entity" => regclass(entity),
        "outboxes" => outboxes.clone(),
        "library_tables" => library_tables.clone(),
        "api_roles" => API_ROLES.map(literal).join(", "),
        text => text.to_owned(),
    });
    Statement::from_string(DbBackend::Postgres, sql.collect::<String>())
}
