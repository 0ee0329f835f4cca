//! The table `hare_migration`, which records the migrations that `install` has applied.
//!
//! `install` does not write to `seaql_migrations`, because a `Migrator` fails on a name that it
//! does not list. The columns are the same, so an application can copy the records there.

use std::collections::HashSet;
use std::time::UNIX_EPOCH;

use sea_orm_migration::prelude::*;

use crate::ddl::{Goal, TableDdl};

pub(super) const TABLE: &str = "hare_migration";
pub(super) const MIGRATOR_TABLE: &str = "seaql_migrations";

/// Returns the names of the migrations in `table`, which need not exist.
pub(super) async fn read(
    manager: &SchemaManager<'_>,
    table: &'static str,
) -> Result<HashSet<String>, DbErr> {
    let ddl = TableDdl::new(manager, None, table);
    if ddl.is_reached(Goal::NoTable).await? {
        return Ok(HashSet::new());
    }
    let query = Query::select().column("version").from(table).to_owned();
    let rows = manager.get_connection().query_all(&query).await?;
    rows.iter().map(|row| row.try_get("", "version")).collect()
}

/// Creates `hare_migration` if it is missing.
pub(super) async fn create_table(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    let ddl = TableDdl::new(manager, None, TABLE);
    if !ddl.is_reached(Goal::NoTable).await? {
        return Ok(());
    }
    let table = Table::create()
        .col(ColumnDef::new("version").string_len(255).not_null())
        .col(ColumnDef::new("applied_at").big_integer().not_null())
        .primary_key(Index::create().col("version"))
        .take();
    ddl.create(table, Vec::new()).await
}

/// Records the migration `name` in `hare_migration`.
pub(super) async fn insert(manager: &SchemaManager<'_>, name: &str) -> Result<(), DbErr> {
    let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let insert = Query::insert()
        .into_table(TABLE)
        .columns(["version", "applied_at"])
        .values_panic([Expr::val(name), Expr::val(seconds.cast_signed())])
        .to_owned();
    manager.execute(insert).await
}
