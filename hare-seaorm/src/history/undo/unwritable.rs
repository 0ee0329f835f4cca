//! The columns that an undo cannot write, or not exactly, according to the catalog.

use std::any::TypeId;
use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::sea_query::ArrayType;
use sea_orm::{DbBackend, DbErr};

use super::step::column_named;
use crate::capture::{AnyEntity, Column};
use crate::connection::Conn;
use crate::history::change::Change;
use crate::history::source::table_names;
use crate::json::has_time_of_day;
use crate::store::catalog;

/// The names of the columns that an undo cannot write, by entity.
#[derive(Default)]
pub(super) struct UnwritableColumns {
    generated: HashMap<TypeId, Vec<String>>,
    unmapped: HashMap<TypeId, Vec<String>>,
    reformatted: HashMap<TypeId, Vec<&'static Column>>,
}

impl UnwritableColumns {
    /// Reads the columns of the changed tables from the catalog.
    pub(super) async fn load(conn: Conn<'_>, changes: &[Change]) -> Result<Self, DbErr> {
        let entities = changes
            .iter()
            .filter_map(Change::entity)
            .unique_by(|entity| entity.id)
            .collect_vec();
        let mut columns = Self::default();
        for entity in entities {
            let names = table_names(conn, &entity.table);
            let generated = catalog::generated_columns(conn, &names).await?;
            let mut unmapped = catalog::column_names(conn, &names).await?;
            unmapped.retain(|name| {
                !generated.contains(name) && column_named(entity, name, conn.backend()).is_none()
            });
            if conn.backend() == DbBackend::Sqlite && entity.model_columns().any(has_own_format) {
                let names = catalog::sqlite_foreign_formats(conn, &names).await?;
                let found = names
                    .iter()
                    .filter_map(|name| column_named(entity, name, conn.backend()));
                columns.reformatted.insert(
                    entity.id,
                    found.filter(|column| has_own_format(column)).collect(),
                );
            }
            columns.generated.insert(entity.id, generated);
            columns.unmapped.insert(entity.id, unmapped);
        }
        Ok(columns)
    }

    /// Returns the time columns whose stored text may differ from what an undo writes.
    pub(super) fn reformatted(&self, entity: &AnyEntity) -> &[&'static Column] {
        self.reformatted.get(&entity.id).map_or(&[], Vec::as_slice)
    }

    /// Returns the generated columns, which only the database can write.
    pub(super) fn generated(&self, entity: &AnyEntity) -> &[String] {
        self.generated.get(&entity.id).map_or(&[], Vec::as_slice)
    }

    /// Returns the columns that are not generated, and that the entity has no field for.
    pub(super) fn unmapped(&self, entity: &AnyEntity) -> &[String] {
        self.unmapped.get(&entity.id).map_or(&[], Vec::as_slice)
    }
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
