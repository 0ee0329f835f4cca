//! Reports tables in which capture cannot identify, or cannot see, every row that a write changes.
//!
//! Tested in `tests/databases/same_rows/` and `tests/capture/blind_spots.rs`.

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::same_name;
use crate::capture::sql::definition::assigned_new_columns;
use crate::capture::sql::regclass;
use crate::check::catalog::{self, Definition};
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::check::tables::Index;
use crate::connection::MysqlIndex;

impl Checker<'_> {
    /// Notes PostgreSQL policies that may let a role write rows that it cannot select. `SELECT`
    /// policies apply to every write that reads a column, as each captured one does
    /// (<https://www.postgresql.org/docs/current/sql-createpolicy.html>).
    pub(super) async fn note_write_only_rows(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        let AnyEntity { label, table, .. } = entity;
        let condition = format!(
            "EXISTS (SELECT FROM pg_catalog.pg_policy w \
             WHERE w.polrelid = {} AND w.polcmd IN ('w', 'd') AND w.polpermissive \
             AND NOT EXISTS (SELECT FROM pg_catalog.pg_policy r \
             WHERE r.polrelid = w.polrelid AND r.polcmd IN ('r', '*') AND r.polpermissive \
             AND pg_get_expr(r.polqual, r.polrelid) IN ('true', pg_get_expr(w.polqual, w.polrelid))))",
            regclass(entity)
        );
        if catalog::holds(self.conn, &condition).await? {
            let message = format!(
                "the policies of `{table}` may allow writing rows that cannot be selected, which \
                 an update or delete of `{label}` skips even without a filter: make a SELECT policy \
                 cover those rows"
            );
            let case = Case::of(label).part(table);
            self.add_case(Level::Note, "write-only rows", case, message);
        }
        Ok(())
    }

    /// Reports a problem if a generated column or one of the triggers in `definitions` can change
    /// the primary key of `entity`. An update compares only a key that it assigns or routes by.
    pub(in crate::check) async fn check_key_is_stable(
        &mut self,
        entity: &AnyEntity,
        definitions: &[Definition],
    ) -> Result<(), DbErr> {
        let backend = self.conn.backend();
        let generated = self.table(&entity.table).await?.generated;
        let mut sources = vec![("its generation expression".to_owned(), generated)];
        for it in definitions {
            if it.can_edit_update && it.table == entity.table {
                let assigned = assigned_new_columns(&it.sql, backend);
                sources.push((format!("the trigger `{}`", it.name), assigned));
            }
        }
        for (key, (source, columns)) in entity.fixed_key().cartesian_product(&sources) {
            if columns.iter().any(|it| same_name(it, key.name, backend))
                && entity.fixed_columns().all(|it| it.index != key.index)
            {
                let message = format!(
                    "during an update of `{}`, {source} can change the primary key column `{}` \
                     unnoticed, so consumers would keep the row under its old key: compute the \
                     key only in a `BEFORE INSERT` trigger, or in the application",
                    entity.label, key.name
                );
                let case = Case::of(&entity.label).part(key.name);
                self.add_case(Finding::ChangingKey, "changing key", case, message);
            }
        }
        Ok(())
    }

    /// Reports a problem unless one of the unique `indexes` makes the key of `entity` unique.
    pub(super) async fn check_key_is_unique(
        &mut self,
        entity: &AnyEntity,
        indexes: &[Index],
    ) -> Result<(), DbErr> {
        let AnyEntity { label, table, .. } = entity;
        let backend = self.conn.backend();
        let is_key = |name: &String| entity.key().any(|key| same_name(key.name, name, backend));
        let is_key_part = |part: &Option<String>| part.as_ref().is_some_and(is_key);
        if indexes
            .iter()
            .any(|index| index.columns.iter().all(is_key_part))
        {
            return Ok(());
        }
        // `indexes` does not name the column of a prefix, which is unique if its prefix is.
        if backend == DbBackend::MySql {
            let is_on_key = |index: &MysqlIndex| {
                let mut columns = index.parts.iter().map(|part| &part.column);
                index.is_unique && columns.all(is_key_part)
            };
            let all = self
                .conn
                .mysql_indexes(table.schema.as_deref(), &table.table);
            if all.await?.iter().any(is_on_key) {
                return Ok(());
            }
        }
        // A view, a foreign table or a partitioned table may rely on the keys of other tables.
        let has_no_storage = if backend == DbBackend::Postgres {
            let sql = format!("pg_relation_filenode({}) IS NULL", regclass(entity));
            catalog::holds(self.conn, &sql).await?
        } else {
            catalog::view_definition(self.conn, table).await?.is_some()
        };
        if indexes.is_empty() && has_no_storage {
            return Ok(());
        }
        // SQLite lists no index for a key that is the rowid.
        if backend == DbBackend::Sqlite {
            let sql = "SELECT name FROM pragma_table_info(?1, ?2) WHERE pk";
            let key: Vec<String> = catalog::table_rows(self.conn, sql, table).await?;
            if !key.is_empty() && key.iter().all(is_key) {
                return Ok(());
            }
        }
        let message = format!(
            "the primary key of `{label}` is not unique in `{table}`, so events cannot identify a \
             row, and writes of rows that share a key can be refused: mark every column of the \
             table's key with `#[sea_orm(primary_key)]`"
        );
        let case = Case::of(label).part(table);
        self.add_case(Finding::PartialKey, "non-unique key", case, message);
        Ok(())
    }
}
