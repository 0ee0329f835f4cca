//! Reports the foreign keys of MariaDB and MySQL whose cascades capture cannot follow.
//!
//! Tested in `tests/capture/blind_spots.rs`.

use std::iter::zip;

use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::same_name;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys};
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;

const MYSQL: DbBackend = DbBackend::MySql;

impl Checker<'_> {
    /// Checks each foreign key through which a cascade can reach the table of one of `entities`.
    pub(in crate::check) async fn check_mysql_keys(
        &mut self,
        entities: &[&'static AnyEntity],
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        if keys.backend != MYSQL || !self.is_writer {
            return Ok(());
        }
        let mut unchecked = Vec::from_iter(keys.all.iter());
        let mut tables = Vec::from_iter(entities.iter().map(|entity| &entity.table));
        let mut reaching = Vec::new();
        while let Some(table) = tables.pop() {
            for key in unchecked.extract_if(.., |key| key.child.is(table, MYSQL)) {
                tables.push(&key.parent.name);
                reaching.push(key);
            }
        }
        let parents = reaching.iter().map(|key| &key.parent.name);
        let children = reaching.iter().map(|key| &key.child.name);
        self.read_tables(parents.chain(children).collect()).await?;
        for key in reaching {
            self.check_mysql_key(key).await?;
        }
        Ok(())
    }

    async fn check_mysql_key(&mut self, key: &ForeignKey) -> Result<(), DbErr> {
        let (parent, child) = (&key.parent.name.table, &key.child.name.table);
        let parent_table = self.table(&key.parent.name).await?;
        if key.has_hidden_actions() {
            let message = format!(
                "this role cannot see whether the foreign key from `{child}` to `{parent}` cascades: \
                 grant `REFERENCES` on the whole database"
            );
            self.add_case(Level::Warning, "hidden actions", Case::of(child), message);
            return Ok(());
        }
        if !parent_table.exists() {
            let message = format!(
                "this role cannot see `{parent}` or its foreign keys, so a cascade through it to \
                 `{child}` produces no events: grant SELECT on `{parent}`"
            );
            let case = Case::of(parent).detail(format!("cascades to `{child}`"));
            self.add_case(Finding::HiddenParent, "hidden parent", case, message);
            return Ok(());
        }
        // InnoDB's foreign keys compare a `CHAR` with its padding, but a query compares it without.
        let child_types = self.table(&key.child.name).await?.no_pad_types;
        let parent_types = parent_table.no_pad_types;
        for (column, referenced) in zip(&key.columns, &key.referenced) {
            let types = type_of(&child_types, column).zip(type_of(&parent_types, referenced));
            if matches!(types, Some(("char", "varchar") | ("varchar", "char"))) {
                let message = format!(
                    "the foreign key on `{child}`.`{column}` mixes CHAR and VARCHAR in a NO PAD \
                     collation, so its cascades produce no events for values that are padded with \
                     spaces: give both columns the same type"
                );
                let case = Case::of(child).part(column);
                self.add_case(Finding::MixedPadding, "padding", case, message);
            }
        }
        Ok(())
    }
}

fn type_of<'t>(types: &'t [(String, String)], column: &str) -> Option<&'t str> {
    let (_, name) = types
        .iter()
        .find(|(name, _)| same_name(name, column, MYSQL))?;
    Some(name)
}
