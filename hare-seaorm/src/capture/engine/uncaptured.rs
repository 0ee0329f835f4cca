//! Runs a write to an uncaptured table that cascades to captured rows.
//!
//! The rows that match the statement's condition are locked first, and the captured rows that
//! reference them are read. The statement then runs with its own condition.
//!
//! If the statement affects more rows than were locked, it is rolled back, because the children of
//! the extra rows were not read. Affecting fewer rows is not an error: a self-referencing foreign
//! key can delete a row before the statement reaches it, and a trigger can skip a row.

use std::cmp::Ordering;
use std::sync::Arc;

use sea_orm::sea_query::{InsertStatement, Query};
use sea_orm::{Condition, DbErr, ExecResult, QueryResult};

use super::assignments::without_condition;
use super::cascade::lock_and_count;
use super::mark;
use super::retry::retry_if;
use super::write::Write;
use crate::capture::data::table_name::{TableName, table_ref};
use crate::capture::schema::catalog::columns_changed_by_upsert;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::schema::lookup::{Cascades, cascades_of_uncaptured};
use crate::capture::sql::{InsertParts, RowFilter};
use crate::connection::Conn;
use crate::error::Error;
use crate::transaction::Written;

/// The `what` field of the error from [`concurrent_change_error`]. It distinguishes that error from
/// other retryable errors.
const CASCADING_STATEMENT: &str = "a statement that cascades to captured rows";

/// The output of a statement: the driver's result, or the rows of its `RETURNING` clause.
#[derive(Debug)]
pub(crate) enum StatementOutput {
    Result(ExecResult),
    Rows(Vec<QueryResult>),
}

impl StatementOutput {
    fn rows_affected(&self) -> u64 {
        match self {
            Self::Result(result) => result.rows_affected(),
            Self::Rows(rows) => rows.len() as u64,
        }
    }
}

/// The arguments of [`run`], shared by all of its attempts.
struct CascadingWrite {
    table: TableName,
    write: Write,
    cascades: Cascades,
    returns_rows: bool,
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
    if let Write::Insert(statement) = write {
        reject_cascading_insert(conn, table, statement).await?;
    }
    match write.parent_change(conn.backend()) {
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
    statement: &InsertStatement,
) -> Result<(), DbErr> {
    let may_cascade = |change| async {
        Ok::<_, DbErr>(cascades_of_uncaptured(conn, table, change).await?.is_some())
    };
    let verb = match InsertParts::of(statement, conn.backend()) {
        // The statement could not be parsed. It may be a `REPLACE`, which deletes conflicting rows.
        None if may_cascade(ParentChange::Delete).await? => "replaces",
        Some(parts)
            if parts.may_update()
                && may_cascade(ParentChange::update_of(&parts.changed_columns)).await? =>
        {
            let changed = columns_changed_by_upsert(conn, table, &parts).await?;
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
/// Returns [`Error::Retryable`] if the statement affects more rows than were locked. On a pool, the
/// write is retried several times before that error is returned.
pub(crate) async fn run(
    conn: Conn<'_>,
    table: TableName,
    write: Write,
    cascades: Cascades,
    returns_rows: bool,
) -> Result<StatementOutput, DbErr> {
    let request = Arc::new(CascadingWrite {
        table,
        write,
        cascades,
        returns_rows,
    });
    // Retrying is safe: an attempt that detects a concurrent change fails before it emits an event,
    // and is rolled back.
    retry_if(conn, is_concurrent_change_error, move |conn| {
        Box::pin(attempt(conn, request))
    })
    .await
}

/// Runs one attempt in the transaction of `conn`: locks the rows, writes them and emits events.
async fn attempt(
    conn: Conn<'_>,
    request: Arc<CascadingWrite>,
) -> Result<Written<StatementOutput>, DbErr> {
    let CascadingWrite {
        table,
        write,
        cascades,
        returns_rows,
    } = &*request;
    let condition = where_condition(conn, table, write)?;
    let locked_count = lock_and_count(conn, table, condition.clone()).await?;
    let mut cascade = cascades.find_dependent_rows_where(conn, condition).await?;
    let mut write = write.clone();
    write.and_where(mark::expr(conn, cascade.entities()));
    let output = if *returns_rows {
        StatementOutput::Rows(write.query_all(conn).await?)
    } else {
        StatementOutput::Result(write.execute(conn).await?)
    };
    match output.rows_affected().cmp(&(locked_count as u64)) {
        // A trigger may have skipped a locked row, whose children then still exist. Check that each
        // child is gone before its delete event is emitted.
        Ordering::Less => cascade.require_delete_check(),
        Ordering::Equal => {}
        Ordering::Greater => return Err(concurrent_change_error(table).into()),
    }
    Ok(Written {
        signals: cascade.emit(conn, None).await?,
        value: output,
    })
}

/// Returns the `WHERE` condition of an UPDATE or DELETE. It is empty if the statement has none.
///
/// # Errors
/// Returns [`Error::Unsupported`] if the condition alone does not determine the affected rows.
fn where_condition(conn: Conn<'_>, table: &TableName, write: &Write) -> Result<Condition, Error> {
    let backend = conn.backend();
    let filter = match write {
        Write::Insert(_) => None,
        Write::Update(statement) => {
            let unconditional = without_condition(table_ref(table), statement);
            RowFilter::of_update(statement, &unconditional, backend)
        }
        Write::Delete(statement) => {
            let unconditional = Query::delete().from_table(table_ref(table)).take();
            RowFilter::of_delete(statement, &unconditional, backend)
        }
    };
    let Some(filter) = filter.filter(|filter| !filter.has_order_or_limit()) else {
        return Err(Error::unsupported(
            format!(
                "a statement with a join, WITH, ORDER BY or LIMIT on `{table}`, which captured \
                 rows reference,"
            ),
            "the affected rows cannot be determined in advance; select them with a WHERE condition \
             only",
        ));
    };
    let condition = filter
        .condition
        .map(|condition| condition.into_expr(backend));
    Ok(Condition::all().add_option(condition))
}

/// Returns the error for a statement that affected more rows of `table` than were locked.
fn concurrent_change_error(table: &TableName) -> Error {
    Error::Retryable {
        what: CASCADING_STATEMENT,
        reason: format!(
            "it matched more rows of `{table}` than it had locked, because of a concurrent change, \
             and was rolled back"
        ),
        source: None,
    }
}

fn is_concurrent_change_error(error: &DbErr) -> bool {
    matches!(
        Error::find(error),
        Some(Error::Retryable { what, .. }) if *what == CASCADING_STATEMENT
    )
}
