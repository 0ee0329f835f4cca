//! Verifies that the database allocates the `sequence` column in increasing order.
//!
//! Relays and the history order events by this column. If a later insert can get a lower value,
//! events are reordered without any error.
//!
//! An `AUTO_INCREMENT` counter cannot fall behind its table, neither in InnoDB
//! (<https://mariadb.com/docs/server/server-usage/storage-engines/innodb/auto_increment-handling-in-innodb>)
//! nor in SQLite (<https://www.sqlite.org/autoinc.html>), so only PostgreSQL is checked for a
//! counter that is behind.
//!
//! Tested in `tests/it/sequence.rs`, and with few privileges in `tests/databases/rights.rs`.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, QueryResult, Statement};

use crate::connection::Conn;
use crate::error::Error;
use crate::store::run::{Store, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, number, statement};

/// The results of the check. Each entry is a message that ends with the fix.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Conditions that reorder events.
    pub(crate) problems: Vec<String>,
    /// Conditions that may reorder events.
    pub(crate) warnings: Vec<String>,
    /// Parts of the check that were skipped.
    pub(crate) notes: Vec<String>,
}

impl Store {
    /// Runs [`inspect`] on this store's pool.
    pub(crate) async fn inspect_sequence(&self) -> Result<Findings, Error> {
        const DURING: &str = "checking the sequence";
        let query =
            |statement| async move { self.rows(DURING, statement).await.map_err(DbErr::from) };
        let findings = inspect(&self.names, query).await;
        findings.map_err(|source| Error::database(DURING, source))
    }
}

/// Inspects how the table's `sequence` is allocated. `query` runs a read-only statement. SQLite
/// needs no check, and has no findings.
pub(crate) async fn inspect<F: Future<Output = Result<Vec<QueryResult>, DbErr>>>(
    names: &TableNames,
    query: impl Fn(Statement) -> F,
) -> Result<Findings, DbErr> {
    match names.backend {
        DbBackend::Postgres => inspect_postgres(names, query).await,
        DbBackend::MySql => inspect_mysql(names, query).await,
        _ => Ok(Findings::default()),
    }
}

/// Checks the definition of the column's sequence, and that the sequence is not behind the table.
/// There are no findings if the table or its sequence is not found.
///
/// Privileges are looked up first, because a denied statement aborts a PostgreSQL transaction.
async fn inspect_postgres<F: Future<Output = Result<Vec<QueryResult>, DbErr>>>(
    names: &TableNames,
    query: impl Fn(Statement) -> F,
) -> Result<Findings, DbErr> {
    let mut findings = Findings::default();
    let Some(row) = query(definition_statement(names)).await?.pop() else {
        return Ok(findings);
    };
    let sequence: Sequence = model(&row)?;
    sequence.check_definition(&mut findings);
    if !sequence.can_read_table || !sequence.can_read_last_value {
        findings.notes.push(sequence.missing_privileges());
    } else if let Some(row) = query(position_statement(names, &sequence)).await?.pop() {
        sequence.check_position(&model(&row)?, &mut findings);
    }
    Ok(findings)
}

/// Checks for setups in which several servers allocate ids independently: a multi-primary cluster,
/// or TiDB with its id cache.
async fn inspect_mysql<F: Future<Output = Result<Vec<QueryResult>, DbErr>>>(
    names: &TableNames,
    query: impl Fn(Statement) -> F,
) -> Result<Findings, DbErr> {
    let mut findings = Findings::default();
    let Some(row) = query(server_statement(names)).await?.pop() else {
        return Ok(findings);
    };
    let table = &names.name;
    let increment: i64 = row.try_get("", "increment")?;
    if increment > 1 {
        findings.warnings.push(format!(
            "`auto_increment_increment` is {increment}, as in a Galera or other multi-primary \
             cluster, where each node numbers the events of `{table}` independently, so events can \
             be reordered: connect all writers and relays to one node"
        ));
    }
    if row.try_get::<String>("", "version")?.contains("TiDB")
        && let Some(row) = query(statement!(names, "SHOW CREATE TABLE {table}"))
            .await?
            .pop()
        && tidb_caches_ids(&row.try_get_by_index::<String>(1)?)
    {
        findings.problems.push(format!(
            "each TiDB server caches its own range of ids for `{table}`, so events are reordered: recreate the \
             table with `AUTO_ID_CACHE 1`"
        ));
    }
    Ok(findings)
}

/// Returns true if the server shares its `AUTO_INCREMENT` values with other nodes.
pub(crate) async fn is_interleaved(conn: Conn<'_>, names: &TableNames) -> Result<bool, DbErr> {
    if names.backend != DbBackend::MySql {
        return Ok(false);
    }
    let row = conn.query_one_raw(server_statement(names)).await?;
    Ok(row.map_or(Ok(1_i64), |row| row.try_get("", "increment"))? > 1)
}

/// Returns true if several nodes have written the latest `events` events, not counting those that
/// are over a minute old. Only for a server that [`is_interleaved`].
pub(crate) async fn has_several_writers(
    conn: Conn<'_>,
    names: &TableNames,
    events: usize,
) -> Result<bool, DbErr> {
    let row = conn.query_one_raw(writers_statement(names, events)).await?;
    Ok(row.map_or(Ok(0_i64), |row| row.try_get("", "nodes"))? > 1)
}

/// The PostgreSQL sequence that feeds the column, and the current role's privileges.
#[derive(Debug, Default, FromQueryResult)]
struct Sequence {
    /// The quoted, schema-qualified name of the sequence.
    name: String,
    /// `name` as a string literal.
    literal: String,
    /// The quoted, schema-qualified name of the table.
    outbox: String,
    cache: i64,
    increment: i64,
    cycles: bool,
    can_read_table: bool,
    /// The role has `SELECT` or `USAGE` on the sequence.
    can_read_last_value: bool,
    /// The role has `SELECT` on the sequence.
    can_select: bool,
}

/// How far the table and its sequence have advanced.
#[derive(Debug, FromQueryResult)]
struct Position {
    /// `None` for an empty table.
    highest: Option<i64>,
    /// `None` if the sequence is unused and the role has only `USAGE` on it.
    last_value: Option<i64>,
    /// Whether `nextval` has already returned `last_value`.
    is_called: bool,
}

impl Sequence {
    /// Reports sequence options that reorder events: `CACHE`, a negative increment and `CYCLE`. See
    /// the notes in <https://www.postgresql.org/docs/current/sql-createsequence.html>.
    fn check_definition(&self, findings: &mut Findings) {
        let Self {
            name,
            outbox,
            cache,
            ..
        } = self;
        if *cache > 1 {
            findings.problems.push(format!(
                "the sequence of `{outbox}` has CACHE {cache}, so each connection numbers events from its own range and \
                 events are reordered: run `ALTER SEQUENCE {name} CACHE 1`"
            ));
        }
        if self.increment < 0 {
            findings.problems.push(format!(
                "the sequence of `{outbox}` is descending, so events are ordered newest first: run `ALTER SEQUENCE {name} \
                 INCREMENT BY 1 NO MAXVALUE`"
            ));
        }
        if self.cycles {
            findings.problems.push(format!(
                "the sequence of `{outbox}` has CYCLE, so events are reordered when it wraps around: run `ALTER SEQUENCE \
                 {name} NO CYCLE NO MAXVALUE`"
            ));
        }
    }

    /// Reports a sequence whose next value is not above the table's highest `sequence`.
    fn check_position(&self, position: &Position, findings: &mut Findings) {
        let Self {
            literal, outbox, ..
        } = self;
        let Some(highest) = position.highest else {
            return;
        };
        // The suggested fix takes the greater of the table's maximum and `nextval`. The maximum
        // alone would rewind a sequence that has moved past it by the time the user runs the fix.
        let fix = format!(
            "SELECT setval({literal}, GREATEST(max(sequence), nextval({literal}))) FROM {outbox}"
        );
        let Some(last_value) = position.last_value else {
            findings.warnings.push(format!(
                "the sequence of `{outbox}` is unused although the table holds event {highest}, so it may be behind its \
                 table: run `{fix}`"
            ));
            return;
        };
        // `max(1)` treats a descending sequence as if it counted up by 1. `check_definition`
        // reports a negative increment separately, and suggests that fix.
        let step = if position.is_called {
            self.increment.max(1)
        } else {
            0
        };
        let next = last_value.saturating_add(step);
        if next <= highest {
            findings.problems.push(format!(
                "the sequence of `{outbox}` is behind its table (next value {next}, highest event {highest}), so new events \
                 are ordered before older ones or fail to insert: run `{fix}`"
            ));
        }
    }

    /// Returns the note for a role that lacks the privileges to read the [`Position`].
    fn missing_privileges(&self) -> String {
        let Self { name, outbox, .. } = self;
        format!(
            "this role cannot check whether the sequence of `{outbox}` is behind its table: grant it `SELECT` on the table \
             and `SELECT ON SEQUENCE {name}`"
        )
    }
}

/// Builds the query for the column's [`Sequence`]: its identity sequence, or the one that its
/// default calls.
///
/// The query finds the table by comparing names in `pg_class`. It avoids `to_regclass`, which fails
/// if the role lacks `USAGE` on the schema.
fn definition_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT format('%I.%I', sn.nspname, s.relname) AS name, quote_literal(format('%I.%I', sn.nspname, s.relname)) AS literal,\
         \n  format('%I.%I', n.nspname, c.relname) AS outbox, q.seqcache AS cache, q.seqincrement AS increment, q.seqcycle AS cycles,\
         \n  has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, a.attnum, 'SELECT') AS can_read_table,\
         \n  has_schema_privilege(sn.oid, 'USAGE') AND has_sequence_privilege(q.seqrelid, 'SELECT, USAGE') AS can_read_last_value,\
         \n  has_sequence_privilege(q.seqrelid, 'SELECT') AS can_select\
         \nFROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace\
         \nJOIN pg_catalog.pg_attribute AS a ON a.attrelid = c.oid AND a.attname = 'sequence'\
         \nCROSS JOIN LATERAL (\
         \n  SELECT d.objid AS oid FROM pg_catalog.pg_depend AS d\
         \n  WHERE d.classid = 'pg_catalog.pg_class'::regclass AND d.refclassid = d.classid\
         \n    AND d.refobjid = c.oid AND d.refobjsubid = a.attnum AND d.deptype = 'i'\
         \n  UNION SELECT d.refobjid FROM pg_catalog.pg_attrdef AS f JOIN pg_catalog.pg_depend AS d ON d.objid = f.oid\
         \n  WHERE d.classid = 'pg_catalog.pg_attrdef'::regclass AND d.refclassid = 'pg_catalog.pg_class'::regclass\
         \n    AND f.adrelid = c.oid AND f.adnum = a.attnum\
         \n) AS source JOIN pg_catalog.pg_sequence AS q ON q.seqrelid = source.oid\
         \nJOIN pg_catalog.pg_class AS s ON s.oid = q.seqrelid JOIN pg_catalog.pg_namespace AS sn ON sn.oid = s.relnamespace\
         \nWHERE c.relname = {table_name} AND COALESCE(n.nspname = {schema_name}, pg_catalog.pg_table_is_visible(c.oid))",
    )
}

/// Builds the query for the [`Position`].
///
/// The table is read as of the statement's snapshot. The sequence ignores snapshots and is read
/// later, so concurrent inserts can only put the sequence further ahead of the table. They cannot
/// make it appear to be behind.
fn position_statement(names: &TableNames, sequence: &Sequence) -> Statement {
    let template = if sequence.can_select {
        "SELECT (SELECT MAX(o.sequence) FROM {table} AS o) AS highest, last_value, is_called FROM {quoted}"
    } else {
        "SELECT (SELECT MAX(o.sequence) FROM {table} AS o) AS highest,\
         \n  pg_catalog.pg_sequence_last_value({name}::text::regclass) AS last_value, true AS is_called"
    };
    let quoted = Fragment::text(&sequence.name);
    statement!(names, template, quoted, name = sequence.name)
}

/// Builds the query for MySQL's `auto_increment_increment` and version. Galera raises the increment
/// to the number of nodes: <https://mariadb.org/auto-increments-in-galera/>.
fn server_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT CAST(@@auto_increment_increment AS SIGNED) AS increment, VERSION() AS version",
    )
}

/// Builds the query for [`has_several_writers`]. Each node has its own `auto_increment_offset`:
/// <https://dev.mysql.com/doc/mysql-shell/8.0/en/mysql-innodb-cluster-auto-increment.html>.
fn writers_statement(names: &TableNames, events: usize) -> Statement {
    statement!(
        names,
        "SELECT COUNT(DISTINCT latest.sequence MOD @@auto_increment_increment) AS nodes FROM (\
         \n  SELECT o.sequence, o.created_at FROM {table} AS o ORDER BY o.sequence DESC LIMIT {limit}\
         \n) AS latest WHERE latest.created_at > {time}",
        limit = number(events),
        time = names.before(Duration::from_secs(60)),
    )
}

/// Returns true if each TiDB server caches a range of ids for the table that `create_table`
/// defines. Only in MySQL compatibility mode do ids increase across servers:
/// <https://docs.pingcap.com/tidb/stable/auto-increment/#mysql-compatibility-mode>.
fn tidb_caches_ids(create_table: &str) -> bool {
    !create_table
        .split_whitespace()
        .any(|word| word == "AUTO_ID_CACHE=1")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let sequence = |can_select| Sequence {
            name: "public.hare_outbox_sequence_seq".to_owned(),
            can_select,
            ..Sequence::default()
        };
        match names.backend {
            DbBackend::Postgres => vec![
                definition_statement(names),
                position_statement(names, &sequence(true)),
                position_statement(names, &sequence(false)),
            ],
            _ => vec![server_statement(names), writers_statement(names, 100)],
        }
    }

    #[test]
    fn reviewed_sql() {
        let sql = [DbBackend::Postgres, DbBackend::MySql]
            .map(|backend| crate::store::sql::table::tests::sql_of(backend, every_statement));
        insta::assert_snapshot!(sql.join("\n\n"));
    }

    #[test]
    fn tidb_caches_ids_unless_the_cache_size_is_one() {
        assert!(tidb_caches_ids(") ENGINE=InnoDB"));
        assert!(tidb_caches_ids(
            ") /*T![auto_id_cache] AUTO_ID_CACHE=100 */"
        ));
        assert!(!tidb_caches_ids(") /*T![auto_id_cache] AUTO_ID_CACHE=1 */"));
    }
}
