//! Restricts an UPDATE or DELETE to the rows that capture has locked, with a list of their keys.

use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{DbBackend, DbErr, Value};

use super::find::keys::{MAX_POSTGRES_TUPLES, matches_any, padded, scalar_or_tuple, too_many_keys};
use super::long_write::is_long;
use crate::capture::data::table_name::TableName;
use crate::capture::sql::{Clauses, RowFilter, Volatility};
use crate::connection::Conn;
use crate::error::Error;
use crate::sql::Fragment;
use crate::store::write::insert::{bind_limit, max_allowed_packet};

/// The length from which MariaDB [turns a list into a join][join], unless it is below an `OR`. A
/// write would then become a multi-table one, which counts rows and applies its limit differently.
///
/// [join]: https://mariadb.com/kb/en/conversion-of-big-in-predicates-into-subqueries/
const MIN_JOINED_VALUES: usize = 1_000;

/// How a restricted statement finds the locked rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// As the optimizer chooses. On MySQL that is the original's plan, if the filter stays whole.
    Unchanged,
    /// Like `Unchanged`, and the `LIMIT` still applies.
    UpToLimit,
    /// As the optimizer chooses after it has seen the list.
    Listed,
    /// By looking up this many primary keys.
    PrimaryKey { rows: u64, is_mariadb: bool },
}

/// Returns the condition `columns IN (rows)`.
pub(super) fn row_list(backend: DbBackend, columns: Vec<Expr>, mut rows: Vec<Expr>) -> Fragment {
    let render = |expr| Fragment::of_expr(expr, backend);
    if backend == DbBackend::Postgres && columns.len() > 1 && rows.len() > MAX_POSTGRES_TUPLES {
        // `COALESCE` prevents a join, which stale statistics could turn into a nested loop.
        let mut sql = Fragment::text("COALESCE(").followed_by(render(Expr::tuple(columns)));
        sql.push(" IN (VALUES ");
        sql.append(Fragment::joined(", ", rows.into_iter().map(render)));
        sql.push("))");
        return sql;
    }
    let width = columns.len();
    let columns = scalar_or_tuple(columns);
    if backend != DbBackend::MySql || rows.len().next_power_of_two() * width < MIN_JOINED_VALUES {
        return render(matches_any(backend, &columns, rows).into());
    }
    // A list that is not cached needs no padding.
    if !is_long(rows.len(), width) {
        rows = padded(rows, backend);
    }
    let second_half = rows.split_off(rows.len() / 2);
    Fragment::joined(
        " OR ",
        [rows, second_half].map(|rows| render(columns.clone().is_in(rows))),
    )
}

/// Returns `restrict(is_locked)`. The keys become literals if the statement would exceed the bind
/// limit.
///
/// # Errors
/// Fails if the statement still exceeds the limit.
pub(super) fn within_bind_limit(
    table: &TableName,
    is_locked: Fragment,
    backend: DbBackend,
    restrict: impl Fn(Fragment) -> Clauses,
) -> Result<Clauses, Error> {
    let fitting = |is_locked| {
        let restricted = restrict(is_locked);
        (restricted.parameter_count() <= bind_limit(backend)).then_some(restricted)
    };
    fitting(is_locked.clone())
        .or_else(|| fitting(is_locked.with_keys_inline(backend)))
        .ok_or_else(|| too_many_keys(table))
}

/// Returns true if `sql` exceeds MySQL's `max_allowed_packet`. The server would close the
/// connection.
pub(super) async fn exceeds_packet(conn: Conn<'_>, sql: &Fragment) -> Result<bool, DbErr> {
    // These sizes allow for the protocol's overhead.
    let value_bytes = sql.parameters().iter().map(|value| match value {
        Value::String(Some(text)) => 16 + text.len(),
        Value::Bytes(Some(bytes)) => 16 + bytes.len(),
        _ => 32,
    });
    let bytes = 16 + sql.as_str().len() + value_bytes.sum::<usize>();
    let max_bytes = max_allowed_packet(conn, bytes).await?;
    Ok(max_bytes.is_some_and(|max_bytes| bytes >= max_bytes))
}

/// Removes the operands of the condition that a restricted statement does not evaluate. Returns
/// true if there were any.
///
/// A second evaluation could reject rows that the first one chose, so few operands stay. MySQL
/// needs them for its strict mode, and for rows that the SELECT may have read from a snapshot.
fn remove_unrepeatable(filter: &mut RowFilter, backend: DbBackend) -> bool {
    let is_volatile = filter.is_volatile();
    let is_kept = |operand| match operand {
        Volatility::RowOnly => true,
        Volatility::Subquery | Volatility::Unknown => backend == DbBackend::MySql,
        Volatility::Locks => !is_volatile,
        Volatility::Clock | Volatility::Volatile => false,
    };
    filter.retain(is_kept, backend)
}

/// Returns true if each locked row is certain to match the restricted form of `filter`.
pub(super) fn keeps_matching(filter: &RowFilter, backend: DbBackend) -> bool {
    let mut kept = filter.clone();
    remove_unrepeatable(&mut kept, backend);
    let reads_other_rows = kept.retain(|operand| operand == Volatility::RowOnly, backend);
    // Otherwise the statement may also check that its rows sort first.
    !reads_other_rows && (filter.is_volatile() || !filter.may_read_snapshot(backend))
}

/// Restricts `clauses` to the rows that match `is_locked`.
pub(super) fn restrict(
    clauses: &Clauses,
    mut is_locked: Fragment,
    access: Access,
    backend: DbBackend,
) -> Clauses {
    let is_mysql = backend == DbBackend::MySql;
    let mut restricted = clauses.clone();
    let filter = &mut restricted.filter;
    let has_removed = remove_unrepeatable(filter, backend);
    match access {
        Access::PrimaryKey { rows, is_mariadb } => {
            restricted.force_primary_key(is_locked, rows, is_mariadb);
            return restricted;
        }
        Access::Unchanged => {
            if filter.may_read_snapshot(backend)
                && !filter.is_volatile()
                && let Some(sorts_first) = clauses.sorts_first(is_locked.clone())
            {
                filter.and(sorts_first);
            }
            if is_mysql && !has_removed && !filter.has_limit() {
                is_locked = hidden(is_locked);
            }
            // If a key is not unique, the limit would hide that from the count.
            filter.lift_limit();
        }
        Access::UpToLimit => is_locked = hidden(is_locked),
        Access::Listed => filter.lift_limit(),
    }
    filter.and(is_locked);
    restricted
}

/// Hides a condition from the optimizer, so that the original's plan determines the order of rows.
fn hidden(condition: Fragment) -> Fragment {
    Fragment::text("COALESCE").followed_by(condition.parenthesized())
}
