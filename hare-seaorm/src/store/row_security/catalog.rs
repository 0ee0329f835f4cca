//! Reads the policies that apply to the current role on the library's tables.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};

use super::policies::{Condition, Policies, Policy, ProtectedTable};
use crate::connection::{Conn, Kind};
use crate::logs::Chain;
use crate::store::run::{all, model, with_label};
use crate::store::sql::needs::Command;
use crate::store::sql::schema::Table;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, sql, statement};
use crate::transaction::{Written, atomic};

pub(super) const DURING: &str = "checking row-level security";

/// The tables whose policies are read.
const TABLES: [Table; 8] = [
    Table::Outbox,
    Table::Subscription,
    Table::Delivery,
    Table::Operation,
    Table::Horizon,
    Table::Attempt,
    Table::RateLimit,
    Table::Inbox,
];

/// A protected table, with one of its policies if it has any.
#[derive(FromQueryResult)]
struct Row {
    /// An index into [`TABLES`].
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
    /// The columns of its own table that the policy reads, separated by commas, or `*` for all.
    columns: Option<String>,
}

/// Returns the policies on the outbox `names` and on the tables that go with it.
pub(super) async fn load(conn: Conn<'_>, names: &TableNames) -> Result<Policies, DbErr> {
    if names.backend != DbBackend::Postgres || conn.is_mock() {
        return Ok(Policies::default());
    }
    let query = with_label(DURING, policies_statement(names));
    let mut policies = Policies::default();
    for row in all(&conn, query, model::<Row>).await? {
        let Some((_, kind)) = (0..).zip(TABLES).find(|(index, _)| *index == row.kind) else {
            continue;
        };
        let tables = if row.is_unused && kind != Table::Outbox {
            &mut policies.unused
        } else {
            &mut policies.tables
        };
        let policy = policy(conn, names, kind, &row).await;
        match tables.last_mut().filter(|table| table.name == row.name) {
            Some(table) => table.policies.extend(policy),
            None => tables.push(table(kind, row, policy)),
        }
    }
    Ok(policies)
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

async fn policy(conn: Conn<'_>, names: &TableNames, kind: Table, row: &Row) -> Option<Policy> {
    let (name, text) = row.policy.as_ref().zip(row.condition.as_ref())?;
    let columns = row.columns.as_deref();
    let value = match (text.parse(), kind, columns) {
        (Ok(value), ..) => Some(value),
        _ if !row.can_select => None,
        (_, _, None) => evaluate(conn, names, text).await,
        // The policy shows either all of this outbox's subscriptions or none.
        (_, Table::Subscription, Some("outbox")) => {
            evaluate(conn, names, text).await.filter(|admits| !admits)
        }
        _ => None,
    };
    let outbox_column = match kind {
        Table::Delivery => "subscription_id",
        _ => "outbox",
    };
    Some(Policy {
        name: name.clone(),
        command: match row.command.as_deref() {
            Some("r") => Some(Command::Select),
            Some("w") => Some(Command::Update),
            Some("d") => Some(Command::Delete),
            _ => None,
        },
        is_permissive: row.is_permissive == Some(true),
        condition: value.map_or_else(|| Condition::PerRow(text.clone()), Condition::Constant),
        is_by_outbox: columns == Some(outbox_column),
    })
}

/// Evaluates a condition that is the same for all rows of this outbox, such as
/// `current_user = 'relay'`.
///
/// Returns `None` after an error, which does not abort a transaction. The policy may work all the
/// same: the server skips it if another admits every row, and needs no `USAGE` on its schemas.
async fn evaluate(conn: Conn<'_>, names: &TableNames, condition: &str) -> Option<bool> {
    let query = statement!(
        names,
        "SELECT FROM (SELECT {outbox_key} AS outbox) AS hare_subscription WHERE {condition}",
        condition = Fragment::text(condition),
    );
    let query = with_label(DURING, query);
    let row = match conn.kind() {
        Kind::Pool(_) => conn.query_one_raw(query).await,
        _ => {
            atomic(conn, |conn| {
                Box::pin(
                    async move { conn.query_one_raw(query).await.map(Written::without_events) },
                )
            })
            .await
        }
    };
    row.inspect_err(log_failure).ok().map(|row| row.is_some())
}

fn log_failure(error: &DbErr) {
    tracing::debug!(
        name: "hare.policy_not_evaluated",
        error = %Chain(error),
        "failed to evaluate a row-level security policy; assuming that it admits some rows"
    );
}

/// Builds the query for the tables on which row-level security applies to the role, and for their
/// [policies] that have a `USING` clause.
///
/// A table whose file is empty has no rows to hide. A policy depends on each column that it reads,
/// but a reference to a whole row shows only in its parse tree, as column 0. The dependencies also
/// cover `WITH CHECK`, so they count only if `USING` refers to a column at all.
///
/// [policies]: https://www.postgresql.org/docs/current/catalog-pg-policy.html
fn policies_statement(names: &TableNames) -> Statement {
    let mut tables = Vec::new();
    for (kind, table) in TABLES.into_iter().enumerate() {
        let (kind, name) = (inline_number(kind), table.name(names));
        let row = |name: &str, is_sibling: bool| {
            sql!("({kind}, {name}, {is_sibling})", kind, name, is_sibling)
        };
        if table.is_with_outbox() || table == Table::Horizon {
            tables.push(row(&names.sibling_name(name), true));
        }
        if !table.is_with_outbox() {
            tables.push(row(name, false));
        }
    }
    statement!(
        names,
        "SELECT DISTINCT t.kind, CAST(CAST(c.oid AS regclass) AS text) AS name, quote_ident(current_user) AS role,\
         \n  quote_ident('hare_' || current_user) AS new_policy, c.relkind = 'r' AND pg_relation_size(c.oid) = 0 AS is_unused,\
         \n  has_any_column_privilege(c.oid, 'SELECT') AS can_select, has_any_column_privilege(c.oid, 'UPDATE') AS can_update,\
         \n  has_table_privilege(c.oid, 'DELETE') AS can_delete,\
         \n  CAST(p.polname AS text) AS policy, CAST(p.polcmd AS text) AS command, p.polpermissive AS is_permissive,\
         \n  pg_get_expr(p.polqual, c.oid) AS condition,\
         \n  CASE WHEN strpos(CAST(p.polqual AS text), ':varattno 0 ') > 0 THEN '*' WHEN strpos(CAST(p.polqual AS text), ':varattno ') > 0 THEN (\
         \n    SELECT string_agg(DISTINCT CAST(a.attname AS text), ',') FROM pg_catalog.pg_depend AS d\
         \n    JOIN pg_catalog.pg_attribute AS a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid\
         \n    WHERE d.classid = p.tableoid AND d.objid = p.oid AND a.attrelid = c.oid) END AS columns\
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
