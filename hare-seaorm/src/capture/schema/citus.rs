//! Remembers which tables Citus manages.
//!
//! Citus rejects some statements of the multi-statement strategy, which has other forms for them.
//! Writes on plain PostgreSQL must not each pay for a lookup. A process therefore checks for Citus
//! only in the startup check, in [`detect`], in a cascade, and after a statement that Citus may
//! have rejected. Once it has found Citus, each locking read on any PostgreSQL database checks
//! again. The tables whose layouts it has read are *known*.
//!
//! Invariant: a known layout is only a hint, because it may be stale or belong to another database.
//! A write reads the [`current_layout`] before it relies on one. Tested in
//! `tests/extensions/citus/`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, TryGetableMany, Value};

use crate::capture::data::{TableName, table_ref};
use crate::connection::{Conn, Extension, attribution};
use crate::store::sql::table::quoted;

/// How Citus stores a table
/// (<https://docs.citusdata.com/en/stable/get_started/concepts.html#table-types>).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Layout {
    /// The value of `column` determines the shard of a row.
    Distributed {
        column: String,
        /// The column's type, if Citus can choose a shard by text that is cast to it. That needs
        /// an immutable cast.
        cast_type: Option<String>,
        /// A column that the role may read and assign, if there is one.
        assignable: Option<String>,
    },
    /// Every node has a copy of the table.
    Reference,
    /// The table is the only shard, on a worker. Schema-based sharding creates such tables.
    SingleShard { assignable: Option<String> },
    /// The table is on the coordinator.
    Local,
}

/// Tables under their qualified names, and also under their bare names if these find them.
pub(crate) type Layouts = BTreeMap<TableName, Layout>;

static KNOWN: RwLock<Layouts> = RwLock::new(BTreeMap::new());

/// The number of changes to [`KNOWN`].
static REVISION: AtomicU64 = AtomicU64::new(0);

/// When [`read_layouts`] last finished on any PostgreSQL database.
static CHECKED_AT: RwLock<Option<Instant>> = RwLock::new(None);

/// How often [`detect`] checks until it finds Citus, which can be installed while a process runs.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Whether any database of this process has had Citus.
static HAS_CITUS: AtomicBool = AtomicBool::new(false);

/// Checks for Citus, unless this process has found it or has checked recently. Call it before a
/// locking read, because Citus accepts one that is unsafe during a shard move.
pub(crate) async fn detect(conn: Conn<'_>) -> Result<(), DbErr> {
    let is_outdated =
        |at: Instant| !HAS_CITUS.load(Ordering::Acquire) && at.elapsed() >= CHECK_INTERVAL;
    if conn.backend() == DbBackend::Postgres && CHECKED_AT.read().is_none_or(is_outdated) {
        Box::pin(read_layouts(conn)).await?;
    }
    Ok(())
}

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

/// Returns the layout that `table` has in the database of `conn`. Until this process has found
/// Citus, it returns `None` and runs no statement.
pub(crate) async fn current_layout(
    conn: Conn<'_>,
    table: &TableName,
) -> Result<Option<Layout>, DbErr> {
    if !HAS_CITUS.load(Ordering::Acquire) || !Extension::Citus.is_installed(conn).await? {
        return Ok(None);
    }
    read_layout(conn, table).await
}

/// Reads and remembers the layout of `table`. Citus must be installed.
pub(crate) async fn read_layout(
    conn: Conn<'_>,
    table: &TableName,
) -> Result<Option<Layout>, DbErr> {
    let name = quoted(DbBackend::Postgres, table_ref(table));
    let filter = "WHERE p.logicalrelid = to_regclass($1)";
    let layouts = read(conn, filter, vec![name.into()]).await?;
    Ok(layouts.into_values().next())
}

/// Reads and remembers the layouts of all tables that Citus manages. There are none without Citus.
pub(crate) async fn read_layouts(conn: Conn<'_>) -> Result<Layouts, DbErr> {
    let has_citus = Extension::Citus.is_installed(conn).await?;
    read_layouts_if(conn, has_citus).await
}

/// Like [`read_layouts`], for a caller that has just checked whether Citus is installed.
pub(crate) async fn read_layouts_if(conn: Conn<'_>, has_citus: bool) -> Result<Layouts, DbErr> {
    let layouts = if has_citus {
        read(conn, "", Vec::new()).await?
    } else {
        Layouts::new()
    };
    if conn.backend() == DbBackend::Postgres && !conn.is_mock() {
        *CHECKED_AT.write() = Some(Instant::now());
    }
    Ok(layouts)
}

/// See <https://docs.citusdata.com/en/stable/develop/api_metadata.html#partition-table>.
async fn read(conn: Conn<'_>, filter: &str, values: Vec<Value>) -> Result<Layouts, DbErr> {
    HAS_CITUS.store(true, Ordering::Release);
    let sql = format!(
        "SELECT CAST(n.nspname AS text), CAST(c.relname AS text), \
           pg_catalog.pg_table_is_visible(c.oid), key.name, \
           (SELECT pg_catalog.format_type(t.oid, -1) FROM pg_catalog.pg_attribute a \
             JOIN pg_catalog.pg_type t ON t.oid = a.atttypid \
             JOIN pg_catalog.pg_proc f ON f.oid = t.typinput AND f.provolatile = 'i' \
             WHERE a.attrelid = c.oid AND a.attname = CAST(key.name AS name)), \
           (SELECT CAST(a.attname AS text) FROM pg_catalog.pg_attribute a \
             WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped \
               AND a.attgenerated = '' AND a.attidentity <> 'a' \
               AND pg_catalog.has_column_privilege(c.oid, a.attnum, 'SELECT') \
               AND pg_catalog.has_column_privilege(c.oid, a.attnum, 'UPDATE') \
             ORDER BY a.attnum LIMIT 1), \
           p.repmodel = 't', p.colocationid = 0 \
         FROM pg_catalog.pg_dist_partition p \
         JOIN pg_catalog.pg_class c ON c.oid = p.logicalrelid \
         JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace, \
           pg_catalog.column_to_column_name(p.logicalrelid, p.partkey) AS key (name) {filter}"
    );
    let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
    let mut layouts = Layouts::new();
    for row in attribution::as_library(conn.query_all_raw(query)).await? {
        let (schema, table, is_visible, column, cast_type, assignable, is_reference, is_local) =
            <(String, String, bool, _, _, _, bool, bool)>::try_get_many_by_index(&row)?;
        let layout = match column {
            Some(column) => Layout::Distributed {
                column,
                cast_type,
                assignable,
            },
            None if is_reference => Layout::Reference,
            None if is_local => Layout::Local,
            None => Layout::SingleShard { assignable },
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

/// Returns true if a foreign key leads from a reference table to a table on the workers.
///
/// Citus locks a row of a reference table on only one node. Another transaction can still insert a
/// child on another node, and a cascade would change that child without an event.
pub(crate) fn is_unlockable(parent: Option<&Layout>, child: Option<&Layout>) -> bool {
    parent == Some(&Layout::Reference)
        && matches!(
            child,
            Some(Layout::Distributed { .. } | Layout::SingleShard { .. })
        )
}

/// Explains why a cascade through an [unlockable](is_unlockable) key is rejected, and the fix.
pub(crate) const UNLOCKABLE_REASON: &str = "Citus cannot lock a row of a reference table against \
    new references from distributed tables, so events could be lost; change the foreign key to \
    `RESTRICT`, and write the referencing rows first";
