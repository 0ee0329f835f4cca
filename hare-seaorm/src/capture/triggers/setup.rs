//! Installs, refreshes and removes the triggers.

use std::time::Duration;

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend};

use super::catalog::Table;
use super::function::Function;
use super::script;
use super::status::{Status, behind_view, not_installed, refusal};
use super::unwanted::LibraryTriggers;
use crate::capture::data::AnyEntity;
use crate::capture::schema::registry;
use crate::connection::{Conn, attribution};
use crate::error::{ConfigError, Error, is_retryable};

/// Installs the triggers of every entity that sets `triggers`, and refreshes existing ones.
///
/// First deploy the option to every process that writes these entities. The writes of a process
/// without it get two events. Run it again whenever another entity gets the option.
///
/// It leaves current triggers unchanged. If no old process writes a table, as with a new one, you
/// can install its triggers directly after the migration, with [`only`](Setup::only).
pub fn install() -> Setup {
    Setup::new(Action::Install)
}

/// Updates the installed triggers to match the entities and their tables. Run it after every
/// `Migrator::up`.
///
/// It also restores triggers that were dropped or disabled, but installs none for an entity that
/// never had them. It logs `hare.triggers_skipped` for each such entity, which needs [`install`].
/// If the triggers are current, it blocks no write and needs no privilege.
///
/// The triggers never block `ALTER TABLE`. If a column of the entity is renamed, dropped or given
/// another type, raw writes fail until the refresh. Any new type counts, even `text` for
/// `varchar(80)`. A write of the library fails too if it makes one of your triggers or functions
/// write that table.
pub fn refresh() -> Setup {
    Setup::new(Action::Refresh)
}

/// Removes the triggers from the tables of all captured entities, with or without the option.
///
/// Run it before you deploy a version that lacks the option, or revert the outbox's migration.
#[doc(alias = "uninstall")]
pub fn remove() -> Setup {
    Setup::new(Action::Remove)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Install,
    Refresh,
    Remove,
}

/// A change to the capture triggers, from [`install`], [`refresh`] or [`remove`].
///
/// If you call [`outbox::set_wakeup`](crate::outbox::set_wakeup), do so first. The triggers then
/// notify a `ListenNotifyWakeup` too. The same applies to
/// [`enable_transaction_ids`](crate::enable_transaction_ids). Triggers that write transaction ids
/// keep doing so until you [`remove`] them, even if a process without that call refreshes them.
///
/// To stop writing ids, run [`remove`] and [`install`] in one transaction. A refresh from a process
/// without the wakeup keeps the `NOTIFY`, unless the table's name or owner has changed.
///
/// Creating triggers briefly blocks writes to the table, and dropping them also blocks reads. A
/// refresh normally replaces only their function, and blocks nothing.
#[derive(Debug, Clone)]
#[must_use = "nothing happens until you call `run` or `sql`"]
pub struct Setup {
    action: Action,
    entities: Vec<&'static AnyEntity>,
    lock_timeout: Duration,
}

/// The change to one table.
struct Step {
    /// The entity's label, or the name of a table of the library.
    label: String,
    table: String,
    script: String,
}

impl Setup {
    fn new(action: Action) -> Self {
        let entities = registry::all()
            .filter(|entity| entity.has_triggers || action == Action::Remove)
            .sorted_by_key(|entity| (&entity.table, !entity.has_triggers, &entity.label));
        Self {
            action,
            entities: entities.collect(),
            lock_timeout: Duration::from_secs(2),
        }
    }

    /// Keeps only the entities for whose label, such as `library.Loan`, `is_wanted` returns true.
    ///
    /// After several calls, an entity must match all of them.
    pub fn only(mut self, is_wanted: impl Fn(&str) -> bool) -> Self {
        self.entities.retain(|entity| is_wanted(&entity.label));
        self
    }

    /// Sets how long to wait for each lock. Other statements on the table can be blocked for as
    /// long. The default is 2 s, and the minimum is 1 ms.
    pub fn lock_timeout(mut self, timeout: Duration) -> Self {
        self.lock_timeout = timeout;
        self
    }

    /// Applies the change, and returns the labels of the entities whose triggers have changed.
    ///
    /// Regardless of [`only`](Self::only), it also drops any capture triggers on the library's own
    /// tables, and returns the names of those tables.
    ///
    /// The role must own the tables. Each table changes atomically, and on a pool in its own
    /// transaction. It is safe to repeat the call, and to run it in several processes at once.
    ///
    /// # Errors
    /// - [`Error::Config`] lists the entities that cannot have triggers. Nothing has changed.
    /// - [`Error::Retryable`] names a table that could not be locked in time.
    /// - [`Error::Database`] if a statement fails for another reason.
    ///
    /// # Cancel safety
    /// If cancelled, some tables may already have changed.
    pub async fn run<C: ConnectionTrait>(&self, db: &C) -> Result<Vec<String>, Error> {
        self.apply(Conn::new(db)).boxed().await
    }

    /// Returns the SQL that [`run`](Self::run) would execute, and changes nothing. It is empty if
    /// there is nothing to do.
    ///
    /// # Errors
    /// Returns [`Error::Config`] or [`Error::Database`], like `run`.
    ///
    /// # Cancel safety
    /// This method is cancel safe, because it only reads.
    #[doc(alias = "dry run", alias = "print")]
    pub async fn sql<C: ConnectionTrait>(&self, db: &C) -> Result<String, Error> {
        let steps = self.plan(Conn::new(db)).boxed().await?;
        Ok(steps.into_iter().map(|step| step.script).collect())
    }

    async fn apply(&self, conn: Conn<'_>) -> Result<Vec<String>, Error> {
        let mut changed = Vec::new();
        for step in self.plan(conn).await? {
            let table = &step.table;
            match attribution::as_library(conn.execute_unprepared(&step.script)).await {
                Ok(_) => changed.push(step.label),
                Err(source) if is_retryable(&source) => {
                    return Err(Error::Retryable {
                        what: "changing capture triggers",
                        reason: format!(
                            "`{table}` could not be locked within {:?}; try again, or raise \
                             `lock_timeout`",
                            self.lock_timeout
                        ),
                        source: Some(source),
                    });
                }
                Err(source) => return Err(Error::database("changing capture triggers", source)),
            }
        }
        Ok(changed)
    }

    async fn plan(&self, conn: Conn<'_>) -> Result<Vec<Step>, Error> {
        if conn.backend() != DbBackend::Postgres || conn.is_mock() {
            return Ok(Vec::new());
        }
        let mut problems = Vec::new();
        let mut tables: Vec<(&'static AnyEntity, Table)> = Vec::new();
        for &entity in &self.entities {
            if self.action == Action::Refresh {
                // Initialise the wakeup even without triggers. Otherwise a late `set_wakeup` would
                // start to fail only after `install`.
                (entity.outbox.wakeup)();
            }
            let table = Table::read(conn, entity)
                .await
                .map_err(|source| Error::database("reading capture triggers", source))?;
            let is_install = self.action == Action::Install;
            match table {
                // `library_steps` drops its triggers.
                Some(table) if self.action == Action::Refresh && table.is_outbox() => {}
                Some(table) if self.action == Action::Remove => {
                    let is_renamed = entity.has_triggers && table.viewed.is_some();
                    if table.was_installed() || is_renamed {
                        tables.push((entity, table));
                    }
                }
                Some(Table {
                    viewed: Some(viewed),
                    ..
                }) => log_skipped(entity, &behind_view(entity, &viewed)),
                Some(table) if is_install || table.was_installed() => tables.push((entity, table)),
                Some(_) => log_skipped(entity, &not_installed(entity)),
                None if is_install => {
                    let reason = format!(
                        "`{}` is missing: run the application's migrations first, or exclude the \
                         entity with `only`",
                        entity.table
                    );
                    problems.push(refusal(entity, &reason));
                }
                None => {}
            }
        }
        // A renamed table goes first. It drops its old function, whose name a new table may need.
        tables.sort_by_key(|(_, table)| (table.function.is_some(), table.name.clone()));
        let mut steps = self.library_steps(conn).await?;
        for sharing in tables.chunk_by(|(_, a), (_, b)| a.name == b.name) {
            match self.step(sharing) {
                Ok(step) => steps.extend(step),
                Err(problem) => problems.push(problem),
            }
        }
        ConfigError::check(problems)?;
        Ok(steps)
    }

    /// Plans the removal of triggers from the library's tables. It skips those that the role cannot
    /// drop, so that `refresh` keeps working without privileges. `check` reports them.
    async fn library_steps(&self, conn: Conn<'_>) -> Result<Vec<Step>, Error> {
        let mut found = LibraryTriggers::find(conn)
            .await
            .map_err(|source| Error::database("reading capture triggers", source))?;
        found.retain(|triggers| triggers.is_owned);
        let steps = found.into_iter().map(|triggers| Step {
            label: triggers.table.clone(),
            table: triggers.table,
            script: script::remove_function(&triggers.function, self.lock_timeout),
        });
        Ok(steps.collect())
    }

    /// Plans the change to the table that all of `sharing` are declared on, or returns a problem.
    fn step(&self, sharing: &[(&'static AnyEntity, Table)]) -> Result<Option<Step>, String> {
        let (entity, table) = &sharing[0];
        let step = |script| Step {
            label: entity.label.clone(),
            table: entity.table.to_string(),
            script,
        };
        if self.action == Action::Remove {
            return Ok(Some(step(script::remove(entity, table, self.lock_timeout))));
        }
        if let Some((other, _)) = sharing.get(1) {
            let reason = format!(
                "`{entity}` has them on the same table: set `triggers` on only one of them"
            );
            return Err(refusal(other, &reason));
        }
        let function = Function::new(entity, table).map_err(|reason| refusal(entity, &reason))?;
        let is_current = matches!(
            Status::of(entity, table, &function),
            Status::Working { warnings } if warnings.is_empty()
        );
        Ok((!is_current)
            .then(|| step(script::install(entity, table, &function, self.lock_timeout))))
    }
}

fn log_skipped(entity: &AnyEntity, problem: &str) {
    tracing::warn!(
        name: "hare.triggers_skipped",
        model = entity.label, problem,
        "the capture triggers of an entity were neither installed nor refreshed"
    );
}
