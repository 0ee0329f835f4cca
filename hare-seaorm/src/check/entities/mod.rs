//! The checks of captured entities.
//!
//! This file checks an entity's declaration, its table and the foreign keys that cascade to it.
//! Each submodule adds the checks of one further subject.

mod coverage;
mod exposure;
mod extensions;
mod mysql_keys;
mod nested_writes;
mod parent_keys;
mod plain_connection;
mod row_identity;
mod server_writes;
mod tenants;
mod triggers;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use super::catalog::{self, Diversion, DiversionKind};
use super::causes::{Case, format_cases};
use super::checker::{Checker, format_names};
use super::report::Level;
use super::tables::Index;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation::{Delete, Insert, Update};
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys, ParentChange};
use crate::capture::schema::labels;
use crate::capture::sql::definition::tables_written_in_body;
use crate::check::finding::Finding;

impl Checker<'_> {
    /// Reports a problem if entities of different tables write to one outbox under the same label.
    pub(super) fn check_labels(&mut self, entities: &[&'static AnyEntity]) {
        for problem in labels::problems_of(entities.iter().copied()) {
            self.add(Level::Problem, problem);
        }
    }

    /// Checks the declaration and the table of `entity`. `entities` holds all entities that are
    /// being checked, including `entity`.
    pub(super) async fn check_entity(
        &mut self,
        entity: &AnyEntity,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        if let Some(error) = &entity.config_error {
            let message = format!("cannot capture `{}`: {error}", entity.label);
            let case = Case::of(&entity.label);
            self.add_case(Level::Problem, &error.to_string(), case, message);
        }
        self.check_shared_table(entity, entities);
        self.check_reused_label(entity, entities);
        self.check_entity_table(entity).await
    }

    /// Warns if more than one of `entities` captures the table of `entity`.
    fn check_shared_table(&mut self, entity: &AnyEntity, entities: &[&'static AnyEntity]) {
        let labels: Vec<_> = entities
            .iter()
            .filter(|other| other.table == entity.table)
            .map(|other| &other.label)
            .collect();
        if labels.len() > 1 {
            let message = format!(
                "the table `{}` is captured by {} entities, {}: a write produces events only for \
                 the entity that it goes through",
                entity.table,
                labels.len(),
                format_names(&labels)
            );
            let case = Case::of(&entity.table).detail(format_names(labels));
            self.add_case(Level::Warning, "shared table", case, message);
        }
    }

    /// Reports a problem if the history of `entity` would include the events of another table.
    ///
    /// The history of `entity` includes the events under its former labels (`renamed_from`).
    /// Suppose that `Loan` was once called `Lending`, and a new entity now has that name. If the
    /// new entity writes its events to the table that `Loan`'s history is read from, they appear in
    /// that history.
    fn check_reused_label(&mut self, entity: &AnyEntity, entities: &[&'static AnyEntity]) {
        let history_source = entity.history.as_ref().unwrap_or(&entity.outbox);
        for other in entities {
            if other.table != entity.table
                && entity.former_labels.contains(&other.label)
                && other.outboxes().any(|it| it.table == history_source.table)
            {
                let message = format!(
                    "`{}` lists `{}` in `renamed_from`, but the entity of the table `{}` now has \
                     that name, so their histories are mixed: give that entity another `name`",
                    entity.label, other.label, other.table
                );
                let case = Case::of(&entity.label).part(&other.label);
                self.add_case(Finding::ReusedLabel, "reused label", case, message);
            }
        }
    }

    /// Returns those of `entities` whose tables and keys exist, and reports what is missing. A
    /// relay takes that for a sign of another database or version, because writes fail with an
    /// error.
    pub(super) async fn in_this_database(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<Vec<&'static AnyEntity>, DbErr> {
        let tables = entities.iter().map(|entity| &entity.table);
        self.read_tables(tables.collect()).await?;
        let (table_level, column_level) = if self.is_relay {
            (Level::Note, Level::Warning)
        } else {
            (Level::Problem, Level::Problem)
        };
        let mut found = Vec::new();
        for &entity in entities {
            let AnyEntity { label, table, .. } = entity;
            let found_table = self.table(table).await?;
            let missing = self.columns_missing_for(entity).await?;
            if !found_table.exists() || found_table.is_out_of_reach {
                let message = format!(
                    "the table `{table}` of `{label}` is missing: unless it is in another database \
                     or hidden from this role, run the application's migrations"
                );
                let case = Case::of(label).part(table);
                self.add_case(table_level, "missing table", case, message);
            } else if missing.is_empty() {
                found.push(entity);
            } else {
                // Cascades and triggers still change its rows.
                if entity.key().all(|key| !missing.contains(&key.name)) {
                    found.push(entity);
                }
                let message = format!(
                    "the table `{table}` has no column {}, which `{label}` declares: run the \
                     application's migrations",
                    format_names(&missing)
                );
                let case = Case::of(label).detail(format_names(missing));
                self.add_case(column_level, "missing column", case, message);
            }
        }
        Ok(found)
    }

    /// Returns the columns of `entity` that its table lacks.
    async fn columns_missing_for(
        &mut self,
        entity: &AnyEntity,
    ) -> Result<Vec<&'static str>, DbErr> {
        let existing = self.table(&entity.table).await?.columns;
        let required = Vec::from_iter(entity.columns.iter().map(|column| column.name));
        Ok(self.missing_columns(&existing, &required))
    }

    /// Returns true if the role may insert into the table of one of `entities`.
    pub(super) async fn may_write_any(&mut self, entities: &[&AnyEntity]) -> Result<bool, DbErr> {
        for entity in entities {
            if self.table(&entity.table).await?.is_writable {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks the columns, keys and policies of the entity's table, and any trigger or rule that
    /// may *divert* a write: skip the row, and possibly write other rows instead.
    async fn check_entity_table(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        let table = self.table(&entity.table).await?;
        self.check_uncaptured_columns(entity, &table.columns);
        if table.may_divert {
            for diversion in catalog::diversions(self.conn, &entity.table).await? {
                self.check_diversion(entity, &diversion);
            }
        }
        let mut indexes = table.indexes;
        indexes.retain(Index::is_unique_key);
        self.check_key_is_unique(entity, &indexes).await?;
        self.note_undeclared_unique_columns(entity, indexes);
        if table.has_row_security {
            self.note_write_only_rows(entity).await?;
        }
        Ok(())
    }

    /// Notes the unique columns of a PostgreSQL table that `entity` does not declare as such. A
    /// write to one takes no lock against new foreign keys.
    fn note_undeclared_unique_columns(&mut self, entity: &AnyEntity, mut indexes: Vec<Index>) {
        let backend = self.conn.backend();
        if backend != DbBackend::Postgres {
            return;
        }
        indexes.retain(|index| index.columns.len() == 1);
        let fields = entity.fields_where(|column| {
            !column.is_key
                && !column.is_unique
                && indexes.iter().any(|it| it.has_column(column.name, backend))
        });
        if !fields.is_empty() {
            let message = format!(
                "`{}` does not declare {} as unique, so an update can miss the cascade of a \
                 foreign key that is being added at that moment: add `#[sea_orm(unique)]`",
                entity.label,
                format_names(&fields)
            );
            let case = Case::of(&entity.label).detail(format_names(fields));
            self.add_case(Level::Note, "undeclared unique", case, message);
        }
    }

    /// Reports the trigger or rule `diversion` if it fires for an operation that `entity` captures.
    /// It is a problem if its SQL writes other rows and never returns the captured one. Otherwise
    /// it is a warning, because the text does not show whether any row replaces the captured one.
    fn check_diversion(&mut self, entity: &AnyEntity, diversion: &Diversion) {
        let mut affected_operations = Vec::new();
        for (operation, description) in [
            (Insert, "an insert"),
            (Update, "an update"),
            (Delete, "a delete"),
        ] {
            if diversion.operations.contains(operation) && entity.operations.contains(operation) {
                affected_operations.push(description);
            }
        }
        if affected_operations.is_empty() {
            return;
        }
        let (object_type, effect, hint) = match diversion.kind {
            DiversionKind::ReturnNullTrigger => (
                "trigger",
                "may skip the row (`RETURN NULL`)",
                "return the row from the trigger, use partitioning if it routes rows to other \
                 tables, or capture the target table and write to it directly",
            ),
            DiversionKind::RaiseIgnoreTrigger => (
                "trigger",
                "may skip the row (`RAISE(IGNORE)`)",
                "use `RAISE(ABORT, ...)` instead, or capture the target table and write to it \
                 directly",
            ),
            DiversionKind::InsteadRule => (
                "rule",
                "replaces the statement without returning rows",
                "make the rule unconditional and end it with `RETURNING`, or capture the target \
                 table and write to it directly",
            ),
        };
        let message = format!(
            "the {object_type} `{}` on `{}` {effect} during {} of `{}`, so any rows that it writes \
             instead produce no events: {hint}",
            diversion.name,
            diversion.table,
            affected_operations.join(" and "),
            entity.label
        );
        let cause = format!("{effect} during {affected_operations:?}");
        let object = format!("`{}` on `{}`", diversion.name, diversion.table);
        let case = Case::of(&entity.label).detail(object);
        let words = diversion.sql.to_lowercase();
        let words = words
            .split(|it: char| !it.is_alphanumeric())
            .filter(|it| !it.is_empty());
        let can_keep_row = words
            .tuple_windows()
            .any(|pair| matches!(pair, ("return", "new" | "old")));
        let writes = !tables_written_in_body(&diversion.sql, self.conn.backend()).is_empty();
        let level = if writes && !can_keep_row {
            Level::Silent(Finding::TriggerWrite)
        } else {
            Level::Warning
        };
        self.add_case(level, &cause, case, message);
    }

    /// Reports the foreign keys through which a write to an uncaptured table cascades to the table
    /// of one of `entities`. A capturing connection follows them, or refuses the write.
    ///
    /// A key is only a warning if MariaDB hides its actions, or if it is normal during a deploy or
    /// until capture triggers are installed.
    pub(super) fn check_cascades(&mut self, entities: &[&'static AnyEntity], keys: &ForeignKeys) {
        let backend = self.conn.backend();
        let (mut certain, mut doubtful) = (Vec::new(), Vec::new());
        for entity in entities {
            for key in keys.all.iter() {
                if !key.child.is(&entity.table, backend)
                    || key.parent.entities(backend).next().is_some()
                {
                    continue;
                }
                let fields = Vec::from_iter(entity.columns.iter().map(|it| it.name.to_owned()));
                let columns = Vec::from_iter(key.columns.iter().map(String::as_str));
                // A newer version, which may capture the parent, has added such a key.
                let is_newer = self.is_relay && !self.missing_columns(&fields, &columns).is_empty();
                let is_doubtful =
                    is_newer || entity.uses_triggers(backend) || key.has_hidden_actions();
                let cases = if is_doubtful && self.is_plain_writer() {
                    &mut doubtful
                } else {
                    &mut certain
                };
                for action in captured_actions(entity, key, backend) {
                    let detail = format!("{action} to `{}`", entity.label);
                    cases.push(Case::of(&key.parent.name.table).detail(detail));
                }
            }
        }
        let silent = Level::Silent(Finding::UncapturedParent);
        for (level, cases) in [(silent, certain), (Level::Warning, doubtful)] {
            if !cases.is_empty() {
                self.report_uncaptured_parents(level, &format_cases(&cases));
            }
        }
    }

    fn report_uncaptured_parents(&mut self, level: Level, parents: &str) {
        if self.is_plain_writer() {
            let message = format!(
                "these uncaptured tables cascade to captured rows, which produces no events on a \
                 plain connection: {parents}; write to them through a `hare_seaorm::Connection` \
                 and pass that to the relay, or derive `ChangeCapture` on their entities (with an \
                 empty `operations()` if they need no events of their own)"
            );
            self.add(level, message);
        } else {
            let message = format!(
                "these uncaptured tables cascade to captured rows: {parents}; write to them only \
                 through a `hare_seaorm::Connection`, or those rows get no events"
            );
            self.add(Level::Note, message);
        }
    }
}

/// Returns the actions of `key`, such as `ON DELETE CASCADE`, whose effect `entity` captures.
fn captured_actions(entity: &AnyEntity, key: &ForeignKey, backend: DbBackend) -> Vec<String> {
    // `None` stands for an unknown new value.
    let updated_columns = key.referenced.iter().map(|column| (column.clone(), None));
    let key_update = ParentChange::Update(updated_columns.collect());
    let mut actions = Vec::new();
    for (change, event, action) in [
        (ParentChange::Delete, "DELETE", key.on_delete.as_str()),
        (key_update, "UPDATE", key.on_update.as_str()),
    ] {
        let effect = change.effect_on_children(key, backend);
        if effect.is_some_and(|effect| entity.operations.contains(effect.operation())) {
            actions.push(format!("ON {event} {action}"));
        }
    }
    actions
}
