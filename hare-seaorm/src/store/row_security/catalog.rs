//! Reads the policies that apply to the current role on the library's tables.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};

use super::policies::{Command, Condition, Policies, Policy, ProtectedTable, Table};
use crate::connection::{Conn, Kind};
use crate::logs::Chain;
use crate::store::run::{all, model, with_label};
use crate::store::sql::{Fragment, inline_number, sql, statement};
use crate::store::table::TableNames;

pub(super) const DURING: &str = "checking row-level security";

/// A protected table, with one of its policies if it has any.
#[derive(FromQueryResult)]
struct Row {
    /// An index into [`Table::ALL`].
    kind: i32,
    name: String,
    role: String,
    new_policy: String,
    is_unused: bool,
    can_select: bool,
    can_update: bool,
    can_delete: bool,
    policy: Option<String>,
    command: Option<String>,
    is_permissive: Option<bool>,
    condition: Option<String>,
    reads_columns: Option<bool>,
    reads_outbox_column: bool,
}

/// Returns the policies on the outbox `names` and on the tables that go with it.
///
/// A condition that reads no column, such as `current_user = 'relay'`, is evaluated. That can fail
/// and abort a transaction, so in one it is only done for the `SELECT` policies of the tables that
/// the caller is `about_to_read`.
pub(super) async fn load(
    conn: Conn<'_>,
    names: &TableNames,
    about_to_read: &[Table],
) -> Result<Policies, DbErr> {
    if names.backend != DbBackend::Postgres || conn.is_mock() {
        return Ok(Policies::default());
    }
    let query = with_label(DURING, policies_statement(names));
    let mut tables: Vec<ProtectedTable> = Vec::new();
    for row in all(&conn, query, model::<Row>).await? {
        let mut kinds = (0..).zip(Table::ALL);
        let Some((_, kind)) = kinds.find(|(index, _)| *index == row.kind) else {
            continue;
        };
        if row.is_unused && kind != Table::Outbox {
            continue;
        }
        let policy = policy(conn, &row, about_to_read.contains(&kind)).await?;
        match tables.last_mut().filter(|table| table.name == row.name) {
            Some(table) => table.policies.extend(policy),
            None => tables.push(table(kind, row, policy)),
        }
    }
    Ok(Policies { tables })
}

fn table(kind: Table, row: Row, policy: Option<Policy>) -> ProtectedTable {
    let granted = [
        row.can_select.then_some(Command::Select),
        row.can_update.then_some(Command::Update),
        row.can_delete.then_some(Command::Delete),
    ];
    ProtectedTable {
        kind,
        name: row.name,
        role: row.role,
        new_policy: row.new_policy,
        granted: granted.into_iter().flatten().collect(),
        policies: Vec::from_iter(policy),
    }
}

async fn policy(conn: Conn<'_>, row: &Row, will_be_read: bool) -> Result<Option<Policy>, DbErr> {
    let (Some(name), Some(text)) = (&row.policy, &row.condition) else {
        return Ok(None);
    };
    let command = match row.command.as_deref() {
        Some("r") => Some(Command::Select),
        Some("w") => Some(Command::Update),
        Some("d") => Some(Command::Delete),
        _ => None,
    };
    let will_run = will_be_read && matches!(command, None | Some(Command::Select));
    let value = match text.parse() {
        Ok(value) => Some(value),
        Err(_) if row.reads_columns == Some(true) || !row.can_select => None,
        Err(_) if will_run => Some(evaluate(conn, text).await?),
        Err(_) if matches!(conn.kind(), Kind::Pool(_)) => {
            evaluate(conn, text).await.inspect_err(log_failure).ok()
        }
        Err(_) => None,
    };
    Ok(Some(Policy {
        name: name.clone(),
        command,
        is_permissive: row.is_permissive == Some(true),
        condition: value.map_or_else(|| Condition::PerRow(text.clone()), Condition::Constant),
        reads_outbox_column: row.reads_outbox_column,
    }))
}

/// Evaluates a policy's condition, with the same privileges as the server would.
async fn evaluate(conn: Conn<'_>, condition: &str) -> Result<bool, DbErr> {
    let query = Statement::from_string(DbBackend::Postgres, format!("SELECT WHERE {condition}"));
    let row = conn.query_one_raw(with_label(DURING, query)).await?;
    Ok(row.is_some())
}

fn log_failure(error: &DbErr) {
    tracing::debug!(
        name: "hare.policy_not_evaluated",
        error = %Chain(error),
        "failed to evaluate a row-level security policy; assuming that it admits some rows"
    );
}

/// Builds the query for the tables on which row-level security applies to the role, and for their
/// [policies](https://www.postgresql.org/docs/current/catalog-pg-policy.html) with a `USING` clause.
///
/// A table whose file is empty has no rows to hide. A `VAR` node is a reference to a column.
fn policies_statement(names: &TableNames) -> Statement {
    let mut tables = Vec::new();
    for (kind, table) in Table::ALL.into_iter().enumerate() {
        let mut add = |name: Fragment, is_sibling: bool| {
            let kind = inline_number(kind);
            tables.push(sql!(
                "({kind}, {name}, {is_sibling})",
                kind,
                name,
                is_sibling
            ));
        };
        let sibling = Fragment::value(names.sibling_name(table.name().unwrap_or(&names.name)));
        match table {
            Table::Outbox | Table::Subscription | Table::Delivery => add(sibling, true),
            Table::Horizon => {
                add(sibling, true);
                add(Fragment::value(table.name()), false);
            }
            _ => add(Fragment::value(table.name()), false),
        }
    }
    statement!(
        names,
        "SELECT DISTINCT t.kind, CAST(CAST(c.oid AS regclass) AS text) AS name, quote_ident(current_user) AS role,\
         \n  quote_ident('hare_' || current_user) AS new_policy, c.relkind = 'r' AND pg_relation_size(c.oid) = 0 AS is_unused,\
         \n  has_any_column_privilege(c.oid, 'SELECT') AS can_select, has_any_column_privilege(c.oid, 'UPDATE') AS can_update,\
         \n  has_table_privilege(c.oid, 'DELETE') AS can_delete,\
         \n  CAST(p.polname AS text) AS policy, CAST(p.polcmd AS text) AS command, p.polpermissive AS is_permissive,\
         \n  pg_get_expr(p.polqual, c.oid) AS condition, strpos(CAST(p.polqual AS text), chr(123) || 'VAR ') > 0 AS reads_columns,\
         \n  EXISTS (SELECT FROM pg_catalog.pg_depend AS d JOIN pg_catalog.pg_attribute AS a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid\
         \n    WHERE d.classid = p.tableoid AND d.objid = p.oid AND a.attrelid = c.oid AND a.attname = 'outbox') AS reads_outbox_column\
         \nFROM (VALUES {tables}) AS t (kind, name, is_sibling)\
         \nJOIN pg_catalog.pg_class AS c ON c.oid = to_regclass(t.name) AND c.relrowsecurity AND row_security_active(c.oid)\
         \n  AND (NOT t.is_sibling OR c.relnamespace = (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass({quoted_name})))\
         \nLEFT JOIN pg_catalog.pg_policy AS p ON p.polrelid = c.oid AND p.polqual IS NOT NULL\
         \n  AND EXISTS (SELECT FROM unnest(p.polroles) AS r WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END)\
         \nORDER BY t.kind, name, policy",
        tables = Fragment::joined(", ", tables),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox;

    #[test]
    fn reviewed_sql() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::Postgres);
        insta::assert_snapshot!(policies_statement(&names).sql);
    }
}
