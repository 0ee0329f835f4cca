//! Finds the names of an outbox's indexes on MariaDB and MySQL, for index hints.
//!
//! With the statistics of an empty outbox, these databases may read all pending events to find the
//! events of one key. Only `FORCE INDEX` prevents that on both, and it fails if the index does not
//! exist: <https://mariadb.com/kb/en/force-index/>. An outbox may have been renamed or created by
//! hand, so its indexes are identified by their columns.
//!
//! A statement that is built before an index is known has a placeholder for the hint, which
//! [`Store::prepare`] replaces. While an index is missing, each such statement repeats the lookup,
//! so that a restored index is found.
//!
//! Invariant: a relay keeps delivering if an index of the outbox is renamed, hidden or dropped.
//! Tested in `tests/relay/cost.rs` and `tests/subscriptions/old_snapshots.rs`.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::{Store, with_label};
use crate::error::Error;
use crate::store::sql::layout::{LANE_COLUMNS, PENDING_COLUMNS};
use crate::store::sql::statement;
use crate::store::sql::table::{IndexNames, LANE_PLACEHOLDER, PENDING_PLACEHOLDER, TableNames};

impl Store {
    /// Completes the index hints of `statement`, and [labels](with_label) it.
    pub(in crate::store) async fn prepare(
        &self,
        during: &'static str,
        mut statement: Statement,
    ) -> Result<Statement, Error> {
        let sql = &mut statement.sql;
        let is_mysql = self.backend() == DbBackend::MySql;
        if is_mysql && (sql.contains(PENDING_PLACEHOLDER) || sql.contains(LANE_PLACEHOLDER)) {
            let names = self.find_indexes().await?;
            *sql = sql.replace(PENDING_PLACEHOLDER, names.force_pending_index().as_str());
            *sql = sql.replace(LANE_PLACEHOLDER, names.force_lane_index().as_str());
        }
        Ok(with_label(during, statement))
    }

    /// Like [`find_indexes`], on the pool. It is boxed because it calls the runner recursively.
    fn find_indexes(&self) -> BoxFuture<'_, Result<TableNames, Error>> {
        // `SHOW INDEX` can succeed behind a table lock. Under the caller's operation name, that
        // success would clear the server-side timeout of an operation that keeps timing out.
        const DURING: &str = "looking up indexes";
        Box::pin(async move {
            let rows = self.rows(DURING, lookup_statement(&self.names)).await?;
            remember(&self.names, &rows).map_err(|error| Error::database(DURING, error))?;
            Ok(self.for_outbox().names.without_placeholders())
        })
    }
}

/// Looks up the outbox's indexes unless they are known, and returns names with complete hints.
///
/// It serves statements that are built inside a transaction. [`Store::prepare`] would need a second
/// connection there.
pub(in crate::store) async fn find_indexes(
    db: &impl ConnectionTrait,
    names: &TableNames,
) -> Result<TableNames, DbErr> {
    if needs_lookup(names) {
        remember(names, &db.query_all_raw(lookup_statement(names)).await?)?;
    }
    Ok(names.clone().without_placeholders())
}

fn needs_lookup(names: &TableNames) -> bool {
    names.backend == DbBackend::MySql && !names.has_delivery_rows() && {
        let known = names.indexes.lock();
        known.pending.is_none() || known.lane.is_none()
    }
}

fn lookup_statement(names: &TableNames) -> Statement {
    statement!(names, "SHOW INDEX FROM {outbox_table}")
}

/// Stores the index names from the `rows` of [`lookup_statement`] in `names`.
fn remember(names: &TableNames, rows: &[QueryResult]) -> Result<(), DbErr> {
    let mut indexes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for row in rows.iter().filter(|row| !is_hidden(row)) {
        // The rows list the columns in index order. A functional key part in MySQL has no column
        // name.
        let column: Option<String> = row.try_get("", "Column_name")?;
        let columns = indexes.entry(row.try_get("", "Key_name")?).or_default();
        columns.push(column.unwrap_or_default().to_lowercase());
    }
    let starting_with = |wanted: &[&str]| {
        let matches = |columns: &[String]| columns.iter().take(wanted.len()).eq(wanted);
        let found = indexes.iter().find(|(_, columns)| matches(columns));
        found.map(|(name, _)| name.clone())
    };
    *names.indexes.lock() = IndexNames {
        pending: starting_with(&PENDING_COLUMNS),
        lane: starting_with(&LANE_COLUMNS),
    };
    Ok(())
}

/// Returns whether a row of `SHOW INDEX` belongs to an index that a hint must not name:
/// <https://dev.mysql.com/doc/refman/8.4/en/invisible-indexes.html> and
/// <https://mariadb.com/kb/en/ignored-indexes/>. Each database has only one of the two columns.
fn is_hidden(row: &QueryResult) -> bool {
    let has = |column, value| {
        row.try_get::<String>("", column)
            .is_ok_and(|text| text == value)
    };
    has("Visible", "NO") || has("Ignored", "YES")
}
