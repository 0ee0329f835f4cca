//! Runs a write to an uncaptured table that cascades to captured rows.
//!
//! The rows that match the statement's condition are locked first, and the captured rows that
//! reference them are read. The statement then runs, and is [verified](super::scope) like a
//! captured one. The table's primary key is unknown, so the referenced columns identify its rows.

use std::sync::Arc;

use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult};

use super::cascade::UncapturedRows;
use super::find::keys::{ambiguous_rows, matches_any, scalar_or_tuple, values_per_list};
use super::find::shards;
use super::indirect_writes::reads_row_count;
use super::mark;
use super::path::WriteFacts;
use super::restrict::{row_list, within_bind_limit};
use super::retry::{Attempt, retry_deadlocks, retry_mismatches};
use super::scope::{Failure, Scope};
use super::selection::{LockedWrite, Selection};
use super::write::{Action, Write};
use crate::capture::data::{Operation, TableName};
use crate::capture::schema::catalog::columns_changed_by_upsert;
use crate::capture::schema::catalog::indirect::indirections;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::schema::lookup::{Cascades, cascades_of_uncaptured};
use crate::capture::schema::registry;
use crate::capture::sql::{Clauses, Naming};
use crate::connection::{Conn, attribution};
use crate::error::Error;
use crate::sql::Fragment;
use crate::transaction::{Written, atomic_or_undo};

/// The output of a statement: the driver's result, or the rows of its `RETURNING` clause.
#[derive(Debug)]
pub(crate) enum StatementOutput {
    Result(ExecResult),
    Rows(Vec<QueryResult>),
}

impl StatementOutput {
    /// Runs `sql`, an edited form of `write`. Returns its output, which is `Rows` if `returns_rows`
    /// is true, and the number of affected rows.
    pub(super) async fn of(
        conn: Conn<'_>,
        write: &Write,
        sql: Fragment,
        returns_rows: bool,
    ) -> Result<(Self, u64), DbErr> {
        let statement = sql.into_statement(conn.backend());
        if returns_rows && !write.returning.is_empty() {
            let rows = conn.query_all_raw(statement).await?;
            let affected = rows.len() as u64;
            return Ok((Self::Rows(rows), affected));
        }
        let result = conn.execute_raw(statement).await?;
        Ok(Self::of_result(result, returns_rows))
    }

    fn of_result(result: ExecResult, returns_rows: bool) -> (Self, u64) {
        let affected = result.rows_affected();
        let output = if returns_rows {
            Self::Rows(Vec::new())
        } else {
            Self::Result(result)
        };
        (output, affected)
    }
}

/// The arguments of [`run`], shared by all of its attempts.
struct CascadingWrite {
    write: Write,
    cascades: Cascades,
    returns_rows: bool,
}

impl CascadingWrite {
    /// Describes the write, whose rows are identified by the columns `key`.
    fn facts<'a>(
        &'a self,
        clauses: &'a Clauses,
        key: &[String],
        backend: DbBackend,
    ) -> WriteFacts<'a> {
        WriteFacts {
            backend,
            table: &self.cascades.table,
            operation: self.write.operation,
            clauses: Some(clauses),
            is_captured: false,
            cascades: true,
            needs_before_images: false,
            needs_rows: self.returns_rows,
            needs_result: false,
            names_one_key: !key.is_empty() && key.iter().all(|name| clauses.filter.fixes(name)),
            keeps_its_only_key: false,
            fallback: None,
        }
    }
}

/// Returns true if `write`, whose target is `table`, goes through a view or a partition.
pub(crate) async fn is_indirect(
    conn: Conn<'_>,
    table: &TableName,
    write: &Write,
) -> Result<bool, DbErr> {
    let keeps_count = write.operation == Operation::Insert
        && reads_row_count(write.body.as_str(), conn.backend());
    Ok(!keeps_count
        && registry::all().next().is_some()
        && !indirections(conn, table, Naming::Exact).await?.is_empty())
}

/// Looks up the foreign keys that `write` triggers on the uncaptured `table`. Returns `None` if the
/// write cannot cascade to captured rows.
///
/// # Errors
/// Returns [`Error::Unsupported`] for an insert that may cascade to captured rows.
pub(crate) async fn look_up_cascades(
    conn: Conn<'_>,
    table: &TableName,
    write: &Write,
) -> Result<Option<Cascades>, DbErr> {
    if write.operation == Operation::Insert {
        reject_cascading_insert(conn, table, write).await?;
    }
    match write.parent_change() {
        Some(parent_change) => cascades_of_uncaptured(conn, table, parent_change).await,
        None => Ok(None),
    }
}

/// Rejects a `REPLACE` or an upsert that may cascade to captured rows.
///
/// The rows that such a statement conflicts with cannot be determined before it runs.
async fn reject_cascading_insert(
    conn: Conn<'_>,
    table: &TableName,
    insert: &Write,
) -> Result<(), DbErr> {
    let may_cascade = |change| async {
        Ok::<_, DbErr>(cascades_of_uncaptured(conn, table, change).await?.is_some())
    };
    let verb = match insert.action() {
        Action::OpaqueInsert if may_cascade(ParentChange::Delete).await? => "replaces",
        Action::Insert(parts)
            if parts.may_update()
                && may_cascade(ParentChange::update_of(&parts.changed_columns)).await? =>
        {
            let changed = columns_changed_by_upsert(conn, table, parts).await?;
            if !may_cascade(ParentChange::update_of(&changed)).await? {
                return Ok(());
            }
            "changes"
        }
        _ => return Ok(()),
    };
    Err(Error::unsupported(
        format!("an insert that {verb} rows of `{table}` referenced by captured rows"),
        "the affected rows cannot be determined in advance; insert the new rows and update the \
         existing ones separately",
    )
    .into())
}

/// Runs `write`, and emits events for the captured rows that it cascades to.
///
/// Returns [`StatementOutput::Rows`] if `returns_rows` is true, and [`StatementOutput::Result`]
/// otherwise.
///
/// # Errors
/// Returns [`Error::Retryable`] if the statement keeps affecting other rows than were locked.
pub(crate) async fn run(
    conn: Conn<'_>,
    write: Write,
    cascades: Cascades,
    returns_rows: bool,
) -> Result<StatementOutput, DbErr> {
    write.check_syntax(&cascades.table)?;
    let request = &Arc::new(CascadingWrite {
        write,
        cascades,
        returns_rows,
    });
    let Cascades { keys, table, cause } = &request.cascades;
    let entities = &keys.reachable_entities(table, cause);
    retry_mismatches(conn, table, |attempt| {
        retry_deadlocks(conn, entities, move || {
            let request = Arc::clone(request);
            atomic_or_undo(conn, move |conn| {
                let write = run_attempt(conn, request, attempt);
                Box::pin(attribution::as_captured_write(write))
            })
        })
    })
    .await
}

/// Runs one attempt in the transaction of `conn`: locks the rows, writes them and emits events.
async fn run_attempt(
    conn: Conn<'_>,
    request: Arc<CascadingWrite>,
    attempt: Attempt,
) -> Result<Written<StatementOutput>, Failure> {
    let (write, cascades, returns_rows) = (&request.write, &request.cascades, request.returns_rows);
    let (backend, table) = (conn.backend(), &cascades.table);
    let clauses = supported_clauses(table, write)?;
    if clauses.alias.is_some() {
        shards::reject_if_distributed(conn, table).await?;
    }
    let lock_for = cascades.statement_lock(conn, clauses, attempt).await?;
    let mut locked = UncapturedRows::new(&cascades.keys, table, &cascades.cause);
    let report = locked
        .lock(conn, clauses, lock_for, attempt.is_on_pool)
        .await?;
    let mut cascade = cascades
        .find_dependents_of_uncaptured(conn, &locked)
        .await
        .map_err(|error| attempt.cascade_failure(error))?;

    let key = complete_key(&locked);
    let selection = Selection {
        facts: request.facts(clauses, key, backend),
        write,
        clauses,
        attempt,
        key: key.to_vec(),
        rows: locked.len() as u64,
        is_in_key_order: false,
        report,
        own_rows: cascade.own_rows,
    };
    let locked_write = selection.plan(conn).await?;
    let scope = locked_write.scope;
    let statement = if key.is_empty() && scope != Scope::Original {
        restrict_with_nulls(&locked, &locked_write, table, backend)?
    } else {
        locked_write.statement(&mut || Ok(values_of(&locked, key)))?
    };
    let statement = statement.and_where(mark::expr(conn, cascade.entities()));
    let sql = statement
        .into_sql(None)
        .with_clause(write.returning.clone());
    // Only the other databases have `RETURNING`, and the checks of `execute` are for MySQL.
    let (output, affected) = if backend == DbBackend::MySql {
        StatementOutput::of_result(locked_write.execute(conn, sql).await?, returns_rows)
    } else {
        StatementOutput::of(conn, write, sql, returns_rows).await?
    };

    let counts = locked_write.counts(affected);
    // Policies can let a delete write other rows than it can lock.
    let needs_lookup = counts.needs_lookup(scope)
        || (scope == Scope::Original && cascades.is_delete_under_policies());
    let has_missed_rows = needs_lookup && may_remain(conn, table, &locked).await?;
    counts.verify(scope, has_missed_rows)?;
    if affected < counts.locked {
        // A trigger may have skipped a locked row, whose children then still exist.
        cascade.require_delete_check();
    }
    Ok(Written {
        signals: cascade.emit(conn, &mut std::iter::empty()).await?,
        value: output,
    })
}

/// Returns the clauses of an UPDATE or DELETE whose condition alone determines the affected rows.
fn supported_clauses<'w>(table: &TableName, write: &'w Write) -> Result<&'w Clauses, Error> {
    match write.clauses() {
        Some(clauses) if clauses.is_selectable() && !clauses.filter.has_order_or_limit() => {
            Ok(clauses)
        }
        _ => Err(Error::unsupported(
            format!(
                "a statement with a join, WITH, ORDER BY or LIMIT on `{table}`, which captured \
                 rows reference,"
            ),
            "the affected rows cannot be determined in advance; select them with a WHERE condition \
             only",
        )),
    }
}

/// Returns the values of the columns `names`, in each row that has no NULL in them.
fn values_of(rows: &UncapturedRows, names: &[String]) -> Vec<Expr> {
    Vec::from_iter(rows.tuples(names).into_iter().map(scalar_or_tuple))
}

fn columns_of(names: &[String]) -> Vec<Expr> {
    names.iter().cloned().map(Expr::col).collect()
}

/// Returns a list of referenced columns that has a value in every row, or else no columns.
fn complete_key(rows: &UncapturedRows) -> &[String] {
    let mut keys = rows.references.iter();
    let key = keys.find(|names| rows.tuples(names).len() == rows.len());
    key.map_or(&[], Vec::as_slice)
}

/// Returns true unless the old key of each locked row is gone, which shows that it was written.
async fn may_remain(
    conn: Conn<'_>,
    table: &TableName,
    locked: &UncapturedRows,
) -> Result<bool, DbErr> {
    let key = complete_key(locked);
    if key.is_empty() {
        return Ok(true);
    }
    let columns = scalar_or_tuple(columns_of(key));
    for chunk in values_of(locked, key).chunks(values_per_list(conn.backend(), key.len())) {
        let condition = matches_any(conn.backend(), &columns, chunk.to_vec());
        if shards::lock_and_count(conn, table, condition).await? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Restricts the statement to the `locked` rows, which have no [complete key](complete_key).
fn restrict_with_nulls(
    locked: &UncapturedRows,
    write: &LockedWrite<'_>,
    table: &TableName,
    backend: DbBackend,
) -> Result<Clauses, Error> {
    let clauses = &write.clauses;
    if clauses.filter.is_volatile() {
        return Err(ambiguous_rows(table));
    }
    // No child can reference a key that has a NULL, so the condition alone may select such rows.
    let lists = locked.references.iter().map(|names| {
        let list = row_list(backend, columns_of(names), values_of(locked, names));
        let nulls = columns_of(names)
            .into_iter()
            .map(|column| Fragment::of_expr(column.is_null(), backend));
        Fragment::joined(" OR ", nulls.chain([list])).parenthesized()
    });
    let lists = Fragment::joined(" AND ", lists);
    within_bind_limit(table, lists, backend, |lists| {
        let mut restricted = clauses.clone();
        restricted.filter.and(lists);
        restricted
    })
}
