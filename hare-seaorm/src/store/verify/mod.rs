//! Verifies that an outbox has the current schema, and that the role has the privileges for a task.
//!
//! Relays, feeds and operators verify once. No statement allows for a missing table, column or
//! privilege, so each fails if one disappears later. Writers do not verify, because they may have
//! only `INSERT`. The module `check` verifies the outbox table's own columns.
//!
//! Invariant: a verification changes nothing and locks no row. It takes one query, and on MariaDB
//! and MySQL one more per table from which the task deletes. Tested in `tests/databases/grants.rs`.

mod catalog;
mod problems;

use futures_util::FutureExt;
use sea_orm::DbBackend;

use self::catalog::{DURING, Lookup};
use super::run::Store;
use super::sql::needs::Command;
pub(crate) use super::sql::needs::Needs;
use super::sql::schema::Table;
use super::sql::table::TableNames;
use crate::connection::Conn;
use crate::error::{ConfigError, Error};

impl Store {
    /// Verifies the tables and privileges in `needs`. The copies of this store remember a success,
    /// and then run no statement for the same needs.
    ///
    /// # Errors
    /// Returns an [`Error::Config`] that lists every missing table, column and privilege with its
    /// fix. For a relay, it also lists the tables whose rows row-level security hides.
    pub(crate) async fn verify(&self, needs: Needs) -> Result<(), Error> {
        if self.verified.lock().contains(needs) || Conn::new(self.db()).is_mock() {
            return Ok(());
        }
        self.find_problems(needs).boxed().await?;
        *self.verified.lock() |= needs;
        Ok(())
    }

    async fn find_problems(&self, needs: Needs) -> Result<(), Error> {
        let (db, names) = (self.db().clone(), self.names.clone());
        let (mut problems, is_protected) = self
            .run(DURING, async move {
                let mut lookups = lookups(&names, needs);
                catalog::load(&db, &names, &mut lookups).await?;
                choose_tables(&mut lookups);
                let mut problems = problems::of_schema(&names, &lookups);
                if lookups.iter().any(|it| problems::lacks_grant(&names, it)) {
                    let role = catalog::role(&db).await?;
                    problems.extend(problems::of_privileges(&names, &lookups, &role));
                }
                Ok((problems, lookups.iter().any(|it| !it.has("BYPASSRLS"))))
            })
            .await?;
        if problems.is_empty() && is_protected && needs.contains(Needs::RELAY) {
            // A table without rows counts too, or the relay would miss the first pause.
            let hidden = self.policies().await?.including_unused().require(&[
                (Table::Operation, Command::Select),
                (Table::Attempt, Command::Delete),
            ]);
            problems.extend(hidden.err().into_iter().flat_map(|error| error.problems));
        }
        Ok(ConfigError::check(problems)?)
    }
}

/// Returns the tables of `needs`, starting with the outbox.
fn lookups(names: &TableNames, needs: Needs) -> Vec<Lookup> {
    let mut lookups = Vec::new();
    for table in Table::VERIFIED {
        let needed = (needs | Needs::EVENTS).on(table);
        if needed.is_empty() {
            continue;
        }
        let mut add = |schema| {
            lookups.push(Lookup {
                table,
                schema,
                needed: needed.clone(),
                columns: Vec::new(),
            });
        };
        if table == Table::Horizon && names.schema.is_some() && names.backend != DbBackend::Sqlite {
            add(names.schema.clone());
        }
        add(names.schema.clone().filter(|_| table.is_with_outbox()));
    }
    lookups
}

/// Keeps the tables that the statements will use for this outbox.
fn choose_tables(lookups: &mut Vec<Lookup>) {
    // The search path may find the table of another schema, whose outbox has the same name.
    if let Some(schema) = lookups[0].found_in().map(str::to_owned) {
        for lookup in lookups.iter_mut().filter(|it| it.table.is_with_outbox()) {
            if lookup.found_in().is_some_and(|found| found != schema) {
                lookup.columns.clear();
            }
        }
    }
    // The outbox's own `hare_horizon` is optional. If it exists, the default one is only read.
    let is_own = |it: &Lookup| it.table == Table::Horizon && it.schema.is_some();
    if let Some(own) = lookups.iter().position(is_own) {
        let default = own + 1;
        if !lookups[own].exists() {
            lookups.remove(own);
        } else if lookups[default].exists()
            && lookups[default].found_in() != lookups[own].found_in()
        {
            lookups[default].needed = vec![Command::Select];
        } else {
            lookups.remove(default);
        }
    }
}
