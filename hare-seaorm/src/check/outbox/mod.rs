//! The checks of outbox tables, including `hare_history`, which has the same layout.
//!
//! This file checks a table's columns, *format* (schema version), indexes, sequence, policies and
//! wakeup. Each submodule adds one further check.

mod column_definitions;
mod stored_values;
mod unused_index;

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbErr};

use super::catalog::{self, Index};
use super::checker::{Checker, format_names};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_outbox::{AnyOutbox, column_names};
use crate::capture::data::table_name::TableName;
use crate::error::migration_hint;
use crate::outbox;
use crate::store::check::{citus, format, hidden, sequence};
use crate::store::row_security::{self, Finding};
use crate::store::sql::layout::{NeededIndex, PARTIAL_LANE_COLUMNS, needed_indexes};

/// The suggested fix for an outbox table that is incomplete.
const MIGRATE_HINT: &str = "run `hare_seaorm_migration::recommended_migrations()` (for a custom \
                            outbox, its `OutboxTable` migration)";

/// Whether a checked table exists. The remaining checks are skipped for a missing table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TablePresence {
    Exists,
    Missing,
}

impl Checker<'_> {
    /// Checks each outbox that at least one of `entities` writes to, and then the library's other
    /// tables in their schemas.
    pub(super) async fn check_outboxes(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        let mut existing = Vec::new();
        for outbox in distinct_outboxes(entities) {
            if self.check_declared_outbox(outbox, entities).await? == TablePresence::Exists {
                existing.push(&outbox.table);
            }
        }
        self.check_sibling_defaults(&existing).await
    }

    /// Checks that an outbox's wakeup is configured correctly and that its table matches its
    /// declaration. If the table is missing, the reported problem lists the entities that write to
    /// it.
    async fn check_declared_outbox(
        &mut self,
        outbox: &AnyOutbox,
        entities: &[&'static AnyEntity],
    ) -> Result<TablePresence, DbErr> {
        let table = &outbox.table;
        if let Some(wakeup) = (outbox.wakeup)()
            && let Err(error) = wakeup.check(self.conn.backend())
        {
            self.report.add_problem(format!(
                "the wakeup of the outbox `{table}` cannot be used with this database: {error}"
            ));
        }
        let writers = entities
            .iter()
            .filter(|entity| entity.outboxes().any(|used| used.id == outbox.id));
        let labels = format_names(writers.map(|entity| &entity.label).dedup());
        let problems = self.report.problems().len();
        let presence = self
            .check_outbox_columns(table, &outbox.columns, Some(labels.as_str()))
            .await?;
        if presence == TablePresence::Missing {
            return Ok(presence);
        }
        let is_complete = self.report.problems().len() == problems;
        let indexes = self.check_indexes(table, &outbox.conflict_columns).await?;
        self.check_column_definitions(table, &indexes).await?;
        self.check_sequence(table).await?;
        self.check_policies(table).await?;
        self.check_hidden_tables(table).await?;
        // On PostgreSQL, a query on a missing column would abort the caller's transaction.
        if is_complete {
            self.check_deploys(table, entities).await;
        }
        Ok(presence)
    }

    /// Checks an outbox table whose declaration is not available.
    ///
    /// The built-in outbox must have a unique key on exactly `idempotency_key`. A custom outbox's
    /// declaration can add columns to that key, or omit the key. For a custom outbox, any unique
    /// key that includes `idempotency_key` is therefore accepted, and a missing key is only a
    /// warning.
    pub(super) async fn check_outbox_by_name(&mut self, table: &TableName) -> Result<(), DbErr> {
        const KEY_COLUMN: &str = "idempotency_key";
        let columns = required_columns(table);
        if self.check_outbox_columns(table, &columns, None).await? == TablePresence::Missing {
            return Ok(());
        }
        let is_built_in = is_built_in_outbox(table);
        let conflict_columns = if is_built_in {
            [KEY_COLUMN].as_slice()
        } else {
            &[]
        };
        let indexes = self.check_indexes(table, conflict_columns).await?;
        self.check_column_definitions(table, &indexes).await?;
        self.check_sibling_defaults(&[table]).await?;
        self.check_sequence(table).await?;
        self.check_policies(table).await?;
        self.check_hidden_tables(table).await?;
        let backend = self.conn.backend();
        let has_unique_key = indexes
            .iter()
            .any(|index| index.is_unique_key() && index.has_column(KEY_COLUMN, backend));
        if !is_built_in && !has_unique_key {
            self.report.add_warning(format!(
                "the outbox table `{table}` has no unique key that includes `{KEY_COLUMN}`: this \
                 is correct only if the outbox is declared with an empty `conflict()`"
            ));
        }
        Ok(())
    }

    /// Checks that an outbox table exists, has the `required` columns and has a supported format.
    ///
    /// `used_by` names the entities that write to the outbox, for the message about a missing
    /// table.
    pub(super) async fn check_outbox_columns(
        &mut self,
        table: &TableName,
        required: &[&str],
        used_by: Option<&str>,
    ) -> Result<TablePresence, DbErr> {
        let existing = self.existing_columns(table).await?;
        if existing.is_empty() {
            self.report_missing_table(table, used_by);
            return Ok(TablePresence::Missing);
        }
        let missing = self.missing_columns(&existing, required);
        if !missing.is_empty() {
            self.report.add_problem(format!(
                "the outbox table `{table}` has no column {}: {MIGRATE_HINT}",
                format_names(missing)
            ));
        }
        self.check_format_version(table, format::of(&existing));
        Ok(TablePresence::Exists)
    }

    fn report_missing_table(&mut self, table: &TableName, used_by: Option<&str>) {
        let used_by = used_by.map_or_else(String::new, |labels| format!(", used by {labels},"));
        let hint = migration_hint(&table.table);
        self.report.add_problem(format!(
            "the outbox table `{table}`{used_by} is missing: {hint}"
        ));
    }

    /// Warns if the table is one format ahead of this version of the library, and reports a problem
    /// if it is further ahead.
    fn check_format_version(&mut self, table: &TableName, version: u32) {
        match version {
            0..=format::NEWEST => {}
            format::NEXT => self.report.add_warning(format!(
                "the outbox table `{table}` has format {}, from a newer version of `hare-seaorm`: \
                 this version can use it during a rolling upgrade; finish upgrading every process",
                format::NEXT
            )),
            _ => self.report.add_problem(format!(
                "the outbox table `{table}` has format {version}, but this version of \
                 `hare-seaorm` supports formats up to {}: upgrade `hare-seaorm`",
                format::NEXT
            )),
        }
    }

    /// Reports each index that an outbox table needs and lacks, and notes an unused one. Returns
    /// the table's existing indexes.
    ///
    /// `conflict_columns` are the columns of the unique key that deduplicates events. If the slice
    /// is empty, that key is not required.
    async fn check_indexes(
        &mut self,
        table: &TableName,
        conflict_columns: &[&'static str],
    ) -> Result<Vec<Index>, DbErr> {
        let indexes = catalog::indexes(self.conn, table).await?;
        let backend = self.conn.backend();
        for needed in needed_indexes(backend, conflict_columns) {
            // Only relays read the partial lane index, so a migration drops that of the history.
            if table.is_history() && needed.columns == PARTIAL_LANE_COLUMNS {
                continue;
            }
            if !indexes
                .iter()
                .any(|index| index.satisfies(&needed, backend))
            {
                self.report_missing_index(table, &needed);
            }
        }
        self.note_unused_indexes(table, &indexes).await?;
        Ok(indexes)
    }

    /// Reports a missing index. A missing unique key is a problem, because duplicate events can be
    /// written without it. Any other missing index only affects performance, so it is a warning.
    fn report_missing_index(&mut self, table: &TableName, needed: &NeededIndex) {
        let columns = format_names(&needed.columns);
        if needed.is_unique {
            self.report.add_problem(format!(
                "the outbox table `{table}` has no unique key on {columns}: {MIGRATE_HINT}"
            ));
            return;
        }
        let partial = if needed.is_partial { "partial " } else { "" };
        self.report.add_warning(format!(
            "the outbox table `{table}` has no {partial}index on {columns}, so relays and cleanups \
             scan more rows than necessary: {MIGRATE_HINT}"
        ));
    }

    /// Warns if row-level security hides rows of the table, or of those that go with it. That is
    /// not a problem, because a role that only writes events needs to see none.
    async fn check_policies(&mut self, table: &TableName) -> Result<(), DbErr> {
        let policies = row_security::policies(self.conn, &self.names_of(table)).await?;
        for finding in policies.findings(!table.is_history()) {
            match finding {
                Finding::Warning(warning) => self.report.add_warning(warning),
                Finding::Note(note) => self.report.add_note(note),
            }
        }
        Ok(())
    }

    /// Warns if the table hides another with pending events. No relay delivers those of a history.
    async fn check_hidden_tables(&mut self, table: &TableName) -> Result<(), DbErr> {
        if table.is_history() {
            return Ok(());
        }
        let names = self.names_of(table);
        for warning in hidden::warnings(self.conn, &names).await? {
            // All outboxes of a schema share `hare_delivery`.
            if !self.report.warnings().contains(&warning) {
                self.report.add_warning(warning);
            }
        }
        Ok(())
    }

    /// Checks that the database assigns the table's `sequence` values in increasing order, and
    /// its setup on Citus.
    async fn check_sequence(&mut self, table: &TableName) -> Result<(), DbErr> {
        let conn = self.conn;
        let names = self.names_of(table);
        let query = |statement| async move { conn.query_all_raw(statement).await };
        let mut findings = sequence::inspect(&names, query).await?;
        for problem in findings.problems {
            self.report.add_problem(problem);
        }
        if self.has_citus().await? {
            let on_citus = citus::warnings(conn, &names).await?;
            findings.warnings.extend(on_citus);
        }
        for warning in findings.warnings {
            self.report.add_warning(warning);
        }
        for note in findings.notes {
            self.report.add_note(note);
        }
        Ok(())
    }
}

/// Returns the columns that the library requires in the outbox table with this name.
pub(super) fn required_columns(table: &TableName) -> Vec<&'static str> {
    let mut columns = column_names::<outbox::Entity>();
    if !is_built_in_outbox(table) {
        // Do not require the `hare_` columns of a custom outbox. Its table may still have the first
        // schema version (format 1), and those columns were added by later versions.
        columns.retain(|column| !column.starts_with("hare_"));
    }
    columns
}

fn is_built_in_outbox(table: &TableName) -> bool {
    *table == TableName::of::<outbox::Entity>()
}

/// Returns the outboxes that `entities` write events to, without duplicates.
fn distinct_outboxes(entities: &[&'static AnyEntity]) -> Vec<&'static AnyOutbox> {
    entities
        .iter()
        .copied()
        .flat_map(AnyEntity::outboxes)
        .unique_by(|outbox| outbox.id)
        .collect()
}
