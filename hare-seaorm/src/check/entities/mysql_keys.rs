//! Reports the foreign keys of MariaDB and MySQL whose cascades capture cannot follow.
//!
//! Tested in `tests/capture/blind_spots.rs`.

use std::iter::zip;

use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::same_name;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys};
use crate::check::catalog::no_pad_types;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;

const MYSQL: DbBackend = DbBackend::MySql;

impl Checker<'_> {
    /// Checks each foreign key through which a cascade can reach the table of one of `entities`.
    pub(in crate::check) async fn check_mysql_keys(
        &mut self,
        entities: &[&'static AnyEntity],
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        if keys.backend != MYSQL {
            return Ok(());
        }
        let mut unchecked = Vec::from_iter(keys.all.iter());
        let mut tables = Vec::from_iter(entities.iter().map(|entity| &entity.table));
        while let Some(table) = tables.pop() {
            let own = Vec::from_iter(unchecked.extract_if(.., |key| key.child.is(table, MYSQL)));
            for key in own {
                self.check_mysql_key(key).await?;
                tables.push(&key.parent.name);
            }
        }
        Ok(())
    }

    async fn check_mysql_key(&mut self, key: &ForeignKey) -> Result<(), DbErr> {
        let (parent, child) = (&key.parent.name.table, &key.child.name.table);
        let parent_types = no_pad_types(self.conn, &key.parent.name).await?;
        if parent_types.is_empty() {
            let message = format!(
                "this role cannot see `{parent}` or its foreign keys, so a cascade through it to \
                 `{child}` produces no events: grant SELECT on `{parent}`"
            );
            let case = Case::of(parent).detail(format!("cascades to `{child}`"));
            self.add_case(Level::Warning, "hidden parent", case, message);
            return Ok(());
        }
        // InnoDB's foreign keys compare a `CHAR` with its padding, but a query compares it without.
        let child_types = no_pad_types(self.conn, &key.child.name).await?;
        for (column, referenced) in zip(&key.columns, &key.referenced) {
            let types = type_of(&child_types, column).zip(type_of(&parent_types, referenced));
            if matches!(types, Some(("char", "varchar") | ("varchar", "char"))) {
                let message = format!(
                    "the foreign key on `{child}`.`{column}` mixes CHAR and VARCHAR in a NO PAD \
                     collation, so its cascades produce no events for values that are padded with \
                     spaces: give both columns the same type"
                );
                let case = Case::of(child).part(column);
                self.add_case(Level::Note, "mixed padding", case, message);
            }
        }
        Ok(())
    }
}

fn type_of<'t>(types: &'t [(String, Option<String>)], column: &str) -> Option<&'t str> {
    let (_, name) = types
        .iter()
        .find(|(name, _)| same_name(name, column, MYSQL))?;
    name.as_deref()
}
