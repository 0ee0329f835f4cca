//! Checks the entities whose tables Citus manages.
//!
//! Tested in `tests/extensions/citus/`.

use sea_orm::DbErr;

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::Code;
use crate::capture::schema::citus;
use crate::capture::sql::quoted_table;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::connection::{Extension, is_citus_view};

impl Checker<'_> {
    /// Reports the entities on views of Citus tables, and notes the sinks of such tables. It also
    /// remembers the layouts of the tables, so that no write has to find them out by failing.
    pub(in crate::check) async fn check_citus_tables(
        &mut self,
        entities: &[&AnyEntity],
    ) -> Result<(), DbErr> {
        let has_citus = self.has_citus().await?;
        citus::read_layouts_if(self.conn, has_citus).await?;
        if !has_citus {
            return Ok(());
        }
        for entity in entities {
            let AnyEntity { table, label, .. } = entity;
            let name = quoted_table(entity);
            if is_citus_view(self.conn, &name).await? {
                let message = format!(
                    "`{label}` reads the view `{table}`, and a Citus shard move does not wait for \
                     locks in a view, so a backfill during a move can emit outdated rows: capture \
                     the view's tables instead"
                );
                let case = Case::of(label).part(table);
                self.add_case(Finding::CitusView, "view", case, message);
            }
            if entity.code == Code::Sink && Extension::Citus.manages(self.conn, &name).await? {
                let message = format!(
                    "if the sink of `{label}` writes an ordinary table on the coordinator, Citus \
                     can commit a row without that write: give the table an `AFTER INSERT` trigger \
                     that executes `hare_two_phase_commit()`"
                );
                self.add_case(Level::Note, "Citus sink", Case::of(label), message);
            }
        }
        Ok(())
    }
}
