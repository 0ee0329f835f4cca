//! Finds the names of an outbox's indexes on MariaDB and MySQL, for index hints.
//!
//! With the statistics of an empty outbox, these databases may read all pending events to find the
//! events of one key. Only `FORCE INDEX` prevents that on both, and it fails if the index does not
//! exist: <https://mariadb.com/kb/en/force-index/>. An outbox may have been renamed or created by
//! hand, so its indexes are identified by their columns.
//!
//! Invariant: a relay keeps delivering if an index of the outbox is renamed, hidden or dropped.
//! Tested in `tests/it/relay/cost.rs` and `tests/it/subscriptions/old_snapshots.rs`.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use crate::error::Error;
use crate::store::run::Store;
use crate::store::sql::layout::{LANE_COLUMNS, PENDING_COLUMNS};
use crate::store::sql::statement;
use crate::store::sql::table::{IndexNames, TableNames};

impl Store {
    /// Like [`find_indexes`], on the pool.
    pub(in crate::store) async fn find_indexes(&self) -> Result<(), Error> {
        // `SHOW INDEX` can succeed behind a table lock. Under the caller's operation name, that
        // success would clear the server-side timeout of an operation that keeps timing out.
        const DURING: &str = "looking up indexes";
        if !needs_lookup(&self.names) {
            return Ok(());
        }
        let rows = self.rows(DURING, lookup_statement(&self.names)).await?;
        remember(&self.names, &rows).map_err(|error| Error::database(DURING, error))
    }
}

/// Looks up the outbox's indexes, unless they are known. Call it before building a statement that
/// looks up many keys or starts at a later sequence.
///
/// While an index is missing, every call repeats the lookup, so that a restored index is found.
pub(in crate::store) async fn find_indexes(
    db: &impl ConnectionTrait,
    names: &TableNames,
) -> Result<(), DbErr> {
    if !needs_lookup(names) {
        return Ok(());
    }
    remember(names, &db.query_all_raw(lookup_statement(names)).await?)
}

fn needs_lookup(names: &TableNames) -> bool {
    names.backend == DbBackend::MySql && !names.has_delivery_rows() && {
        let known = names.indexes.lock();
        known.pending.is_none() || known.lane.is_none()
    }
}

fn lookup_statement(names: &TableNames) -> Statement {
    statement!(names, "SHOW INDEX FROM {table}")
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
