//! Checks an outbox on a Citus cluster.
//!
//! The outbox must be an ordinary table on the coordinator, because each node draws from its own
//! range of a distributed sequence. Citus does not track writes to such a table, so it commits a
//! write to one shard in one phase, before the coordinator commits the event. The trigger of
//! `hare_seaorm_migration::enable_two_phase_commit` prevents that.
//!
//! Tested in `tests/extensions/citus/`.

use std::collections::HashSet;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};

use crate::connection::Conn;
use crate::store::run::model;
use crate::store::sql::statement;
use crate::store::sql::table::TableNames;

/// The state of the cluster and of one outbox.
#[derive(FromQueryResult)]
struct Setup {
    is_on_worker: bool,
    /// Whether Citus manages the outbox.
    is_managed: bool,
    /// Whether any table has rows on the workers.
    has_remote_tables: bool,
    /// The tables whose writes do not cause a two-phase commit, in backticks.
    one_phase_tables: Option<String>,
}

/// The parts of a setup that can lose or reorder events.
#[derive(Default)]
pub(crate) struct Problems {
    /// Writes that reach a worker.
    pub(crate) placement: Vec<String>,
    pub(crate) one_phase_commit: Option<String>,
}

/// Inspects the setup of an outbox. Citus must be installed.
pub(crate) async fn problems(conn: Conn<'_>, names: &TableNames) -> Result<Problems, DbErr> {
    let mut problems = Problems::default();
    let Some(row) = conn.query_one_raw(setup_statement(names)).await? else {
        return Ok(problems);
    };
    let setup: Setup = model(&row)?;
    let outbox = &names.name;
    if setup.is_on_worker {
        problems.placement.push(format!(
            "this connection leads to a Citus worker, and each node numbers the events of \
             `{outbox}` independently, so events can be reordered: connect all writers and relays \
             to the coordinator"
        ));
    }
    if setup.is_managed {
        problems.placement.push(format!(
            "Citus manages `{outbox}`, so relays cannot claim its events, and each node that writes \
             to it uses its own range of sequences, which reorders events: make it an ordinary \
             table on the coordinator with `undistribute_table`"
        ));
    }
    if let Some(tables) = setup.one_phase_tables
        && setup.has_remote_tables
    {
        problems.one_phase_commit = Some(format!(
            "Citus can commit a write to one shard without the same transaction's write to \
             {tables}, so a crash can lose an event or repeat a handler: call \
             `hare_seaorm_migration::enable_two_phase_commit` in a migration"
        ));
    }
    Ok(problems)
}

/// Builds the query for the [`Setup`]. It covers the outbox, and the library's other tables in its
/// schema that applications write in their own transactions.
fn setup_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT (SELECT groupid <> 0 FROM pg_catalog.pg_dist_local_group) AS is_on_worker,\
         \n  c.oid IN (SELECT logicalrelid FROM pg_catalog.pg_dist_partition) AS is_managed,\
         \n  EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE colocationid <> 0)\
         \n    AS has_remote_tables,\
         \n  (SELECT string_agg(concat('`', w.relname, '`'), ', ' ORDER BY w.relname)\
         \n    FROM pg_catalog.pg_class AS w\
         \n    WHERE w.relnamespace = c.relnamespace\
         \n      AND w.relname IN (c.relname, 'hare_inbox', 'hare_schedule')\
         \n      AND w.oid NOT IN (SELECT logicalrelid FROM pg_catalog.pg_dist_partition)\
         \n      AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger AS t\
         \n        JOIN pg_catalog.pg_proc AS f ON f.oid = t.tgfoid\
         \n        JOIN pg_catalog.pg_class AS m\
         \n          ON m.relname = f.proname AND m.relnamespace = f.pronamespace\
         \n        JOIN pg_catalog.pg_dist_partition AS p ON p.logicalrelid = m.oid\
         \n        WHERE t.tgrelid = w.oid AND t.tgenabled = 'A'\
         \n          AND f.proname = 'hare_two_phase_commit')) AS one_phase_tables\
         \nFROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace\
         \nWHERE c.relname = {table_name}\
         \n  AND COALESCE(n.nspname = {schema_name}, pg_catalog.pg_table_is_visible(c.oid))",
    )
}

/// Returns the ids of the transactions that the workers have prepared and not yet committed. Their
/// events may already be visible, but their rows are not.
///
/// # Errors
/// Fails if a worker is unavailable.
pub(crate) async fn prepared_transactions(conn: Conn<'_>) -> Result<HashSet<String>, DbErr> {
    // <https://docs.citusdata.com/en/stable/develop/reference_propagation.html>
    let sql = "SELECT success, result FROM pg_catalog.run_command_on_workers($$\
               SELECT string_agg(gid, ' ') FROM pg_catalog.pg_prepared_xacts \
               WHERE database = current_database() AND starts_with(gid, 'citus_')$$)";
    let query = Statement::from_string(DbBackend::Postgres, sql);
    let mut ids = HashSet::new();
    for row in conn.query_all_raw(query).await? {
        let result: String = row.try_get_by_index(1)?;
        if !row.try_get_by_index::<bool>(0)? {
            return Err(DbErr::Custom(format!("a Citus worker failed: {result}")));
        }
        ids.extend(result.split_whitespace().map(str::to_owned));
    }
    Ok(ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::sql_of;

    #[test]
    fn reviewed_sql_postgres() {
        let sql = sql_of(DbBackend::Postgres, |names| vec![setup_statement(names)]);
        insta::assert_snapshot!(sql);
    }
}
