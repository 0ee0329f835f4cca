//! Finds events that no relay delivers, because PostgreSQL's `search_path` hides their table.
//!
//! An unqualified name resolves to the first schema that has it
//! (<https://www.postgresql.org/docs/current/ddl-schemas.html#DDL-SCHEMAS-PATH>). With a schema per
//! tenant, hiding an outbox in `public` is intended. A hidden table is therefore reported only if
//! it has due events and no sign of a relay. Tested in `tests/it/hidden_tables.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};

use crate::connection::Conn;
use crate::store::run::model;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement};

/// A table that one of the same name precedes on the `search_path`.
#[derive(FromQueryResult)]
struct HiddenTable {
    first_schema: String,
    later_schema: String,
    name: String,
    /// The hidden table as SQL, with its schema.
    quoted: String,
}

/// Returns a warning for each hidden outbox or `hare_delivery` whose events are stranded.
pub(crate) async fn warnings(conn: Conn<'_>, names: &TableNames) -> Result<Vec<String>, DbErr> {
    let mut warnings = Vec::new();
    if names.backend != DbBackend::Postgres || names.schema.is_some() || conn.is_mock() {
        return Ok(warnings);
    }
    for row in conn.query_all_raw(hidden_statement(names)).await? {
        let HiddenTable {
            first_schema,
            later_schema,
            name,
            quoted,
        } = model(&row)?;
        let stranded = stranded_statement(names, &quoted);
        if conn.query_one_raw(stranded).await?.is_some() {
            warnings.push(format!(
                "`{first_schema}.{name}` hides `{later_schema}.{name}` on the `search_path`, and \
                 no relay seems to deliver the pending events of the hidden table: run a relay \
                 whose `search_path` starts with `{later_schema}`"
            ));
        }
    }
    Ok(warnings)
}

/// Builds the query for each [`HiddenTable`]. It omits those on which [`stranded_statement`] could
/// fail, because that would abort the caller's transaction.
fn hidden_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT v.nspname::text AS first_schema, n.nspname::text AS later_schema,\
         \n  h.relname::text AS name, h.oid::regclass::text AS quoted\
         \nFROM pg_catalog.pg_class AS h JOIN pg_catalog.pg_namespace AS n ON n.oid = h.relnamespace\
         \nJOIN pg_catalog.pg_class AS c ON c.relname = h.relname AND c.oid <> h.oid\
         \nJOIN pg_catalog.pg_namespace AS v ON v.oid = c.relnamespace\
         \nWHERE h.relname IN ({table_name}, 'hare_delivery') AND h.relkind IN ('r', 'p')\
         \n  AND n.nspname = ANY (current_schemas(false)) AND pg_catalog.pg_table_is_visible(c.oid)\
         \n  AND has_table_privilege(h.oid, 'SELECT') AND NOT row_security_active(h.oid)\
         \n  AND (SELECT COUNT(*) FROM pg_catalog.pg_attribute AS a WHERE a.attrelid = h.oid\
         \n    AND a.attname IN ('sequence', 'next_attempt_at', 'lease_until', 'published_at',\
         \n      'dead_lettered_at')) = 5\
         \nORDER BY 3, 2",
    )
}

/// Builds a query that returns a row if `table` has due events, no lease and no recent delivery.
/// It searches only the newest rows for a delivery, because `hare_delivery` has no index for that.
fn stranded_statement(names: &TableNames, table: &str) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one WHERE EXISTS (SELECT FROM {hidden} AS o\
         \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL\
         \n      AND (o.next_attempt_at IS NULL OR o.next_attempt_at <= {now}))\
         \n  AND NOT EXISTS (SELECT FROM {hidden} AS o\
         \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.lease_until > {now})\
         \n  AND NOT EXISTS (SELECT FROM (\
         \n      SELECT o.published_at FROM {hidden} AS o ORDER BY o.sequence DESC LIMIT 1000\
         \n    ) AS newest WHERE newest.published_at > {now} - interval '1 minute')",
        hidden = Fragment::text(table),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::sql_of;

    #[test]
    fn reviewed_sql_postgres() {
        let sql = sql_of(DbBackend::Postgres, |names| {
            let stranded = stranded_statement(names, "public.hare_outbox");
            vec![hidden_statement(names), stranded]
        });
        insta::assert_snapshot!(sql);
    }
}
