//! The checks of outbox tables, including `hare_history`, which has the same layout.
//!
//! This file checks a table's columns, *format* (schema version), indexes, sequence, policies and
//! wakeup. Each submodule adds one further check.

mod column_definitions;
mod stored_values;

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbErr};

use super::checker::{Checker, format_names};
use super::finding::Finding;
use super::tables::Index;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_outbox::{AnyOutbox, column_names};
use crate::capture::data::table_name::TableName;
use crate::check::report::Level;
use crate::error::migration_hint;
use crate::outbox;
use crate::store::check::{citus, format, hidden, sequence};
use crate::store::row_security;
use crate::store::sql::layout::{NeededIndex, PARTIAL_LANE_COLUMNS, needed_indexes};

/// The suggested fix for an outbox table that is incomplete.
const MIGRATE_HINT: &str = "run `hare_seaorm_migration::recommended_migrations()` (for a custom \
                            outbox, `OutboxTable::upgrade`)";

impl Checker<'_> {
    /// Checks that an outbox's table matches its declaration, and compares its events and
    /// subscriptions with `entities`. Also checks its wakeup, except for a relay, which has its
    /// own.
    pub(super) async fn check_declared_outbox(
        &mut self,
        outbox: &AnyOutbox,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        let table = &outbox.table;
        let writers = entities
            .iter()
            .filter(|entity| entity.outboxes().any(|used| used.id == outbox.id));
        let labels = format_names(writers.map(|entity| &entity.label).dedup());
        let used_by = Some(labels.as_str()).filter(|labels| !labels.is_empty());
        if !self.is_relay
            && let Some(wakeup) = (outbox.wakeup)()
            && let Err(error) = wakeup.check(self.conn.backend())
        {
            let message = format!(
                "the wakeup of the outbox `{table}` cannot be used with this database: {error}"
            );
            self.add(Level::Problem, message);
        }
        let is_complete = self
            .check_outbox_columns(table, &outbox.columns, used_by)
            .await?;
        self.check_definition(table, &outbox.conflict_columns)
            .await?;
        // On PostgreSQL, a query on a missing column would abort the caller's transaction.
        if is_complete {
            self.check_deploys(table, entities).await;
        }
        Ok(())
    }

    /// Checks everything about an outbox table but the names of its columns, if it exists.
    ///
    /// `conflict_columns` are the columns of the unique key that deduplicates events. If the slice
    /// is empty, that key is not required.
    async fn check_definition(
        &mut self,
        table: &TableName,
        conflict_columns: &[&'static str],
    ) -> Result<(), DbErr> {
        let found = self.table(table).await?;
        if !found.exists() {
            return Ok(());
        }
        self.check_indexes(table, &found.indexes, conflict_columns);
        self.check_column_definitions(table, &found.indexes).await?;
        self.check_sequence(table).await?;
        self.check_citus_outbox(table).await?;
        self.check_policies(table).await?;
        self.check_hidden_tables(table).await
    }

    /// Checks an outbox table whose declaration is not available.
    ///
    /// The built-in outbox must have a unique key on exactly `idempotency_key`. A custom outbox's
    /// declaration can add columns to that key, or omit the key. For a custom outbox, any unique
    /// key that includes `idempotency_key` is therefore accepted, and a missing key is only a
    /// warning.
    pub(super) async fn check_outbox_by_name(&mut self, table: &TableName) -> Result<(), DbErr> {
        const KEY_COLUMN: &str = "idempotency_key";
        let columns = required_columns();
        self.check_outbox_columns(table, &columns, None).await?;
        if !self.table(table).await?.exists() {
            return Ok(());
        }
        let is_built_in = *table == TableName::of::<outbox::Entity>();
        let conflict_columns = is_built_in.then_some(KEY_COLUMN);
        self.check_definition(table, conflict_columns.as_slice())
            .await?;
        let indexes = self.table(table).await?.indexes;
        let backend = self.conn.backend();
        let has_unique_key = indexes
            .iter()
            .any(|index| index.is_unique_key() && index.has_column(KEY_COLUMN, backend));
        if !is_built_in && !has_unique_key {
            self.add(Level::Warning, format!(
                "the outbox table `{table}` has no unique key that includes `{KEY_COLUMN}`: this \
                 is correct only if the outbox is declared with an empty `conflict()`"
            ));
        }
        Ok(())
    }

    /// Returns true if an outbox table exists, has the `required` columns and has a supported
    /// format. Otherwise, reports a problem.
    ///
    /// `used_by` names the entities that write to the outbox, for the message about a missing
    /// table.
    pub(super) async fn check_outbox_columns(
        &mut self,
        table: &TableName,
        required: &[&str],
        used_by: Option<&str>,
    ) -> Result<bool, DbErr> {
        let existing = self.table(table).await?.columns;
        let missing = format_names(self.missing_columns(&existing, required));
        let version = format::of(&existing);
        let problem = if existing.is_empty() {
            let used_by = used_by.map_or_else(String::new, |labels| format!(", used by {labels},"));
            format!("{used_by} is missing: {}", migration_hint(&table.table))
        } else if version > format::NEXT {
            format!(
                " has format {version}, but this version of `hare-seaorm` supports formats up to \
                 {}: upgrade `hare-seaorm`",
                format::NEXT
            )
        } else if !missing.is_empty() {
            format!(" has no column {missing}: {MIGRATE_HINT}")
        } else {
            return Ok(true);
        };
        let message = format!("the outbox table `{table}`{problem}");
        self.add(Level::Problem, message);
        Ok(false)
    }

    /// Reports each index that an outbox table needs and lacks.
    fn check_indexes(
        &mut self,
        table: &TableName,
        indexes: &[Index],
        conflict_columns: &[&'static str],
    ) {
        let backend = self.conn.backend();
        for needed in needed_indexes(backend, conflict_columns) {
            // Only relays read the partial lane index, so a migration drops that of the history.
            if table.is_history() && needed.columns == PARTIAL_LANE_COLUMNS {
                continue;
            }
            if !indexes.iter().any(|it| it.satisfies(&needed, backend)) {
                self.report_missing_index(table, &needed);
            }
        }
    }

    /// Reports a missing index. A missing unique key is a problem, because duplicate events can be
    /// written without it. Any other missing index only affects performance, so it is a warning.
    fn report_missing_index(&mut self, table: &TableName, needed: &NeededIndex) {
        let columns = format_names(&needed.columns);
        if needed.is_unique {
            let message = format!(
                "the outbox table `{table}` has no unique key on {columns}: {MIGRATE_HINT}"
            );
            return self.add(Finding::MissingUniqueKey, message);
        }
        let partial = if needed.is_partial { "partial " } else { "" };
        self.add(Level::Warning, format!(
            "the outbox table `{table}` has no {partial}index on {columns}, so relays and cleanups \
             scan more rows than necessary: {MIGRATE_HINT}"
        ));
    }

    /// Reports the rows of the table, or of those that go with it, that row-level security hides.
    /// Most are only warnings, because a role that only writes events needs to see none.
    async fn check_policies(&mut self, table: &TableName) -> Result<(), DbErr> {
        let policies = row_security::policies(self.conn, &self.names_of(table)).await?;
        for finding in policies.findings(!table.is_history()) {
            match finding {
                row_security::Finding::Problem(problem) => {
                    self.add(Finding::HiddenSubscription, problem);
                }
                row_security::Finding::Warning(warning) => self.add(Level::Warning, warning),
                row_security::Finding::Note(note) => self.add(Level::Note, note),
            }
        }
        Ok(())
    }

    /// Warns if the table hides another with pending events, which only a running relay can clear.
    /// No relay delivers the events of a history.
    async fn check_hidden_tables(&mut self, table: &TableName) -> Result<(), DbErr> {
        if table.is_history() {
            return Ok(());
        }
        let names = self.names_of(table);
        for warning in hidden::warnings(self.conn, &names).await? {
            self.add(Level::Warning, warning);
        }
        Ok(())
    }

    /// Checks that the database assigns the table's `sequence` values in increasing order.
    async fn check_sequence(&mut self, table: &TableName) -> Result<(), DbErr> {
        let conn = self.conn;
        let names = self.names_of(table);
        let query = |statement| async move { conn.query_all_raw(statement).await };
        let findings = sequence::inspect(&names, query).await?;
        for problem in findings.problems {
            self.add(Finding::UnorderedSequence, problem);
        }
        for warning in findings.warnings {
            self.add(Level::Warning, warning);
        }
        for note in findings.notes {
            self.add(Level::Note, note);
        }
        Ok(())
    }

    async fn check_citus_outbox(&mut self, table: &TableName) -> Result<(), DbErr> {
        if self.has_citus().await? {
            let problems = citus::problems(self.conn, &self.names_of(table)).await?;
            for problem in problems.placement {
                self.add(Finding::CitusPlacement, problem);
            }
            if let Some(problem) = problems.one_phase_commit {
                self.add(Finding::CitusOnePhaseCommit, problem);
            }
        }
        Ok(())
    }
}

/// Returns the columns that the library requires in every outbox table.
pub(super) fn required_columns() -> Vec<&'static str> {
    column_names::<outbox::Entity>()
}

/// Returns the outboxes that `entities` write events to, without duplicates.
pub(super) fn distinct_outboxes(entities: &[&'static AnyEntity]) -> Vec<&'static AnyOutbox> {
    entities
        .iter()
        .copied()
        .flat_map(AnyEntity::outboxes)
        .unique_by(|outbox| outbox.id)
        .collect()
}
