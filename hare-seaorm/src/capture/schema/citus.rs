//! Remembers which tables Citus manages.
//!
//! Citus rejects some statements of the multi-statement strategy, which has other forms for them.
//! Writes on plain PostgreSQL must not pay for a lookup, so the [`Layout`] of a table is only read
//! by the startup check, and after Citus has rejected a statement.
//!
//! Invariant: a layout is only a hint. The process shares it between all databases, so the forms
//! for Citus must be correct on any table. Tested in `tests/extensions/citus/`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, TryGetableMany};

use super::foreign_keys::ForeignKey;
use crate::capture::data::table_name::TableName;
use crate::connection::{Conn, Extension, attribution};

/// How Citus stores a table
/// (<https://docs.citusdata.com/en/stable/get_started/concepts.html#table-types>).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Layout {
    /// The value of `column` determines the shard of a row.
    Distributed { column: String },
    /// Every node has a copy of the table.
    Reference,
    /// The table is the only shard, on a worker. Schema-based sharding creates such tables.
    SingleShard,
    /// The table is on the coordinator.
    Local,
}

/// Tables under their qualified names, and also under their bare names if these find them.
pub(crate) type Layouts = BTreeMap<TableName, Layout>;

static KNOWN: RwLock<Layouts> = RwLock::new(BTreeMap::new());

/// The number of changes to [`KNOWN`].
static REVISION: AtomicU64 = AtomicU64::new(0);

/// Returns a number that changes whenever a layout is added or changed.
pub(crate) fn revision() -> u64 {
    REVISION.load(Ordering::Acquire)
}

/// Returns the last layout that was read for `table`. It runs no statement.
pub(crate) fn known_layout(conn: Conn<'_>, table: &TableName) -> Option<Layout> {
    if revision() == 0 || conn.backend() != DbBackend::Postgres {
        return None;
    }
    KNOWN.read().get(table).cloned()
}

/// Reads and remembers the layouts of all tables that Citus manages. There are none without Citus.
pub(crate) async fn read_layouts(conn: Conn<'_>) -> Result<Layouts, DbErr> {
    let mut layouts = Layouts::new();
    if !Extension::Citus.is_installed(conn).await? {
        return Ok(layouts);
    }
    // <https://docs.citusdata.com/en/stable/develop/api_metadata.html#partition-table>
    let sql = "SELECT CAST(n.nspname AS text), CAST(c.relname AS text), \
                 pg_catalog.pg_table_is_visible(c.oid), \
                 pg_catalog.column_to_column_name(p.logicalrelid, p.partkey), \
                 p.repmodel = 't', p.colocationid = 0 \
               FROM pg_catalog.pg_dist_partition p \
               JOIN pg_catalog.pg_class c ON c.oid = p.logicalrelid \
               JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace";
    let query = Statement::from_string(DbBackend::Postgres, sql);
    for row in attribution::as_library(conn.query_all_raw(query)).await? {
        let (schema, table, is_visible, column, is_reference, is_local) =
            <(String, String, bool, Option<String>, bool, bool)>::try_get_many_by_index(&row)?;
        let layout = match column {
            Some(column) => Layout::Distributed { column },
            None if is_reference => Layout::Reference,
            None if is_local => Layout::Local,
            None => Layout::SingleShard,
        };
        for schema in [Some(schema)].into_iter().chain(is_visible.then_some(None)) {
            let table = table.clone();
            layouts.insert(TableName { schema, table }, layout.clone());
        }
    }
    let mut known = KNOWN.write();
    for (table, layout) in &layouts {
        if known.insert(table.clone(), layout.clone()).as_ref() != Some(layout) {
            REVISION.fetch_add(1, Ordering::Release);
        }
    }
    Ok(layouts)
}

/// Returns true if `key` leads from a reference table to a table on the workers. `layout_of` looks
/// a table up.
///
/// Citus locks a row of a reference table on only one node. Another transaction can still insert a
/// child on another node, and a cascade would change that child without an event.
pub(crate) fn is_unlockable(
    key: &ForeignKey,
    layout_of: impl Fn(&TableName) -> Option<Layout>,
) -> bool {
    layout_of(&key.parent.name) == Some(Layout::Reference)
        && matches!(
            layout_of(&key.child.name),
            Some(Layout::Distributed { .. } | Layout::SingleShard)
        )
}

/// Explains why a cascade through an [unlockable](is_unlockable) key is rejected, and the fix.
pub(crate) const UNLOCKABLE_REASON: &str = "Citus cannot lock a row of a reference table against \
    new references from distributed tables, so events could be lost; change the foreign key to \
    `RESTRICT`, and write the referencing rows first";
