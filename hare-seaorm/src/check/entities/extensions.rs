//! Checks the entities whose tables Citus or TimescaleDB manages.
//!
//! No finding is a problem, because some writes work in each of these setups.
//!
//! Tested in `tests/extensions/`.

use sea_orm::DbErr;

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::Code;
use crate::capture::engine::{PORTABLE_HINT, supports_single_statement};
use crate::capture::schema::citus;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::sql::quoted_table;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;
use crate::connection::{Extension, is_citus_view};

impl Checker<'_> {
    /// Warns about each entity that needs the portable strategy and lacks it, and about views on
    /// Citus. It also notes the sinks of Citus tables.
    pub(in crate::check) async fn check_managed_tables(
        &mut self,
        entities: &[&AnyEntity],
    ) -> Result<(), DbErr> {
        for extension in self.extensions().await? {
            for entity in entities {
                let AnyEntity { table, label, .. } = entity;
                let name = quoted_table(entity);
                if extension == Extension::Citus && is_citus_view(self.conn, &name).await? {
                    let message = format!(
                        "`{label}` reads the view `{table}`, and a Citus shard move does not wait \
                         for locks in a view, so a backfill during a move can emit outdated rows: \
                         capture the view's tables instead"
                    );
                    let case = Case::of(label).part(table);
                    self.add_case(Level::Warning, "Citus view", case, message);
                }
                if !extension.manages(self.conn, &name).await? {
                    continue;
                }
                if supports_single_statement(entity) {
                    let message = format!(
                        "the table `{table}` of `{label}` is {}, on which some captured writes \
                         fail: {PORTABLE_HINT}",
                        extension.table_kind()
                    );
                    let case = Case::of(label).part(table);
                    self.add_case(Level::Warning, extension.table_kind(), case, message);
                }
                if extension == Extension::Citus && entity.code == Code::Sink {
                    let message = format!(
                        "if the sink of `{label}` writes an ordinary table on the coordinator, \
                         Citus can commit a row without that write: give the table an `AFTER \
                         INSERT` trigger that executes `hare_two_phase_commit()`"
                    );
                    let case = Case::of(label);
                    self.add_case(Level::Note, "Citus sink", case, message);
                }
            }
        }
        Ok(())
    }

    /// Warns about the cascades that are rejected on Citus. It also remembers the layouts of the
    /// tables, so that no write has to find them out by failing.
    pub(in crate::check) async fn check_citus_cascades(
        &mut self,
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        let has_citus = self.has_citus().await?;
        let layouts = citus::read_layouts_if(self.conn, has_citus).await?;
        for key in layouts.keys().flat_map(|table| keys.referencing(table)) {
            let changes = [
                ParentChange::Delete,
                ParentChange::update_of(&key.referenced),
            ];
            let may_emit = changes
                .iter()
                .filter_map(|change| change.effect_on_children(key, keys.backend))
                .any(|effect| keys.may_emit_through(key, &effect));
            let (parent, child) = (layouts.get(&key.parent.name), layouts.get(&key.child.name));
            if may_emit && citus::is_unlockable(parent, child) {
                let message = format!(
                    "a write that cascades from `{}` to `{}` is rejected: {}",
                    key.parent.name,
                    key.child.name,
                    citus::UNLOCKABLE_REASON
                );
                let case =
                    Case::of(&key.parent.name).detail(format!("cascades to `{}`", key.child.name));
                self.add_case(Level::Warning, "Citus cascade", case, message);
            }
        }
        Ok(())
    }
}
