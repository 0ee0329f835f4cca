//! The columns that an undo cannot write, or not exactly, according to the catalog.

use std::any::TypeId;
use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::sea_query::ArrayType;
use sea_orm::{DbBackend, DbErr};

use super::step::column_named;
use crate::capture::Column;
use crate::connection::Conn;
use crate::history::change::Change;
use crate::history::source::table_names;
use crate::json::has_time_of_day;
use crate::store::catalog;

/// The columns of the changed tables, by entity.
pub(super) type Tables = HashMap<TypeId, UnwritableColumns>;

#[derive(Default)]
pub(super) struct UnwritableColumns {
    pub(super) generated: Vec<String>,
    /// The columns with MySQL's `ON UPDATE CURRENT_TIMESTAMP`.
    pub(super) auto_updated: Vec<String>,
    /// The columns that are not generated, and that have no field.
    pub(super) unmapped: Vec<String>,
    /// The time columns with SQLite's `DEFAULT CURRENT_TIMESTAMP`.
    pub(super) clocked: Vec<String>,
    /// The other time columns whose stored text may differ from what an undo writes.
    pub(super) reformatted: Vec<String>,
}

/// Reads the columns of the changed tables from the catalog.
pub(super) async fn load_tables(conn: Conn<'_>, changes: &[Change]) -> Result<Tables, DbErr> {
    let entities = changes.iter().filter_map(Change::entity);
    let entities = entities.unique_by(|entity| entity.id).collect_vec();
    let mut tables = Tables::new();
    for entity in entities {
        let (names, backend) = (table_names(conn, &entity.table), conn.backend());
        let table = tables.entry(entity.id).or_default();
        table.generated = catalog::generated_columns(conn, &names).await?;
        table.unmapped = catalog::column_names(conn, &names).await?;
        table.unmapped.retain(|name| {
            !table.generated.contains(name) && column_named(entity, name, backend).is_none()
        });
        if backend == DbBackend::MySql {
            table.auto_updated = catalog::clock_columns(conn, &names).await?;
        }
        if backend == DbBackend::Sqlite && entity.model_columns().any(has_own_format) {
            let mut found = catalog::sqlite_foreign_formats(conn, &names).await?;
            found.retain(|name| column_named(entity, name, backend).is_some_and(has_own_format));
            let defaults = catalog::clock_columns(conn, &names).await?;
            // A local time does not show whether it was stored in UTC.
            let is_clocked = |name: &String| {
                let kind = column_named(entity, name, backend).and_then(|it| it.kind.as_ref());
                defaults.contains(name)
                    && kind.is_some_and(|kind| kind.element != ArrayType::ChronoDateTimeLocal)
            };
            (table.clocked, table.reformatted) = found.into_iter().partition(is_clocked);
        }
    }
    Ok(tables)
}

/// Returns true for a time that sqlx does not write in the format of
/// [SQLite's functions](https://www.sqlite.org/lang_datefunc.html).
fn has_own_format(column: &Column) -> bool {
    column.kind.as_ref().is_some_and(|kind| {
        has_time_of_day(&kind.element)
            && !matches!(
                kind.element,
                ArrayType::ChronoTime | ArrayType::ChronoDateTime
            )
    })
}
