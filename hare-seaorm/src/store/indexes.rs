//! Finds the names of an outbox's indexes on MariaDB and MySQL, for index hints.
//!
//! With the statistics of an empty outbox, these databases may read all pending events to find the
//! events of one key. Only `FORCE INDEX` prevents that on both, and it fails unless the index has
//! exactly the given name: <https://mariadb.com/kb/en/force-index/>. An outbox may have been
//! renamed or created by hand, so its indexes are identified by their columns.
//!
//! Invariant: a relay keeps delivering if an index is renamed, hidden or dropped. Tested in
//! `tests/it/relay/cost.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult};

use super::layout::{LANE_COLUMNS, PENDING_COLUMNS};
use super::run::Store;
use super::sql::statement;
use super::table::{DELIVERY_TABLE, TableNames};
use crate::error::Error;

/// The name of the outbox's lane index, if a lookup has found it. Clones share the name.
#[derive(Debug, Clone, Default)]
pub(super) struct LaneIndex(Arc<Mutex<Option<String>>>);

impl LaneIndex {
    pub(super) fn get(&self) -> Option<String> {
        self.0.lock().clone()
    }

    pub(super) fn set(&self, name: Option<String>) {
        *self.0.lock() = name;
    }
}

impl Store {
    /// Runs [`find_lane_index`] on the pool.
    pub(super) async fn find_lane_index(&self, during: &'static str) -> Result<(), Error> {
        if !needs_lane_index(&self.names) {
            return Ok(());
        }
        let (db, names) = (self.pool(), self.names.clone());
        self.run(during, async move { find_lane_index(&db, &names).await })
            .await
    }
}

/// Looks up the lane index unless it is known, so that later statements of `names` force it.
pub(super) async fn find_lane_index(
    db: &impl ConnectionTrait,
    names: &TableNames,
) -> Result<(), DbErr> {
    if needs_lane_index(names) {
        let name = index_on(db, names, &LANE_COLUMNS).await?;
        names.lane_index.set(name);
    }
    Ok(())
}

fn needs_lane_index(names: &TableNames) -> bool {
    names.backend == DbBackend::MySql
        && names.subscription.is_none()
        && names.lane_index.get().is_none()
}

/// Returns the name of the index of pending events. Unless that index is forced, MariaDB scans it
/// from the first pending event, even if the claim starts at a later sequence.
pub(super) async fn pending_index(
    db: &impl ConnectionTrait,
    names: &TableNames,
) -> Result<Option<String>, DbErr> {
    if names.subscription.is_some() {
        return Ok(Some(format!("{DELIVERY_TABLE}_pending")));
    }
    index_on(db, names, &PENDING_COLUMNS).await
}

/// Returns the name of a usable index on exactly these columns.
async fn index_on(
    db: &impl ConnectionTrait,
    names: &TableNames,
    wanted: &[&str],
) -> Result<Option<String>, DbErr> {
    let statement = statement!(names, "SHOW INDEX FROM {table}");
    let mut indexes: BTreeMap<String, Vec<Option<String>>> = BTreeMap::new();
    let rows = db.query_all_raw(statement).await?;
    for row in rows.iter().filter(|row| !is_hidden(row)) {
        // The rows list the columns in index order. A functional key part in MySQL has no column
        // name.
        let columns = indexes.entry(row.try_get("", "Key_name")?).or_default();
        columns.push(row.try_get("", "Column_name")?);
    }
    let is_wanted = |columns: &[Option<String>]| {
        let wanted = wanted.iter().copied().map(Some);
        columns.iter().map(Option::as_deref).eq(wanted)
    };
    Ok(indexes
        .into_iter()
        .find_map(|(name, columns)| is_wanted(&columns).then_some(name)))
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
