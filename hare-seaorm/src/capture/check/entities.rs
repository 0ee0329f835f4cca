//! Checks captured entities: their declarations, their tables, and the triggers, rules and foreign
//! keys that can change rows without an event.
//!
//! An entity's *label* is its name in events, such as `library.Loan`.

use sea_orm::{DbBackend, DbErr};

use super::catalog::{self, Diversion, DiversionKind};
use super::checker::{Checker, format_names};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation::{Delete, Insert, Update};
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys, ParentChange};
use crate::capture::schema::labels;

impl Checker<'_> {
    /// Reports a problem if entities of different tables write to one outbox under the same label.
    pub(super) fn check_labels(&mut self, entities: &[&'static AnyEntity]) {
        for problem in labels::problems_of(entities.iter().copied()) {
            self.report.add_problem(problem);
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
            self.report
                .add_problem(format!("cannot capture `{}`: {error}", entity.label));
        }
        self.check_shared_table(entity, entities);
        self.check_reused_label(entity, entities);
        self.check_sensitive_fields(entity);
        self.check_likely_secrets(entity);
        self.check_entity_table(entity).await
    }

    /// Warns if `fields(...)` puts a `sensitive` value into events, and no `json_with` masks it.
    fn check_sensitive_fields(&mut self, entity: &AnyEntity) {
        for index in &entity.sensitive_indexes {
            let column = &entity.columns[*index];
            if entity.has_images()
                && entity.image_indexes.contains(index)
                && column.json_with.is_none()
            {
                self.report.add_warning(format!(
                    "the events of `{}` contain `{}`, although it is marked `sensitive`: remove it \
                     from `fields(...)`, mask it with `json_with`, or remove the mark",
                    entity.label, column.field
                ));
            }
        }
    }

    /// Warns if more than one of `entities` captures the table of `entity`.
    fn check_shared_table(&mut self, entity: &AnyEntity, entities: &[&'static AnyEntity]) {
        let labels: Vec<_> = entities
            .iter()
            .filter(|other| other.table == entity.table)
            .map(|other| &other.label)
            .collect();
        if labels.len() > 1 {
            self.report.add_warning(format!(
                "the table `{}` is captured by {} entities, {}: a write produces events only for \
                 the entity that it goes through",
                entity.table,
                labels.len(),
                format_names(&labels)
            ));
        }
    }

    /// Warns if the history of `entity` would include the events of another table.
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
                && other
                    .outboxes()
                    .any(|outbox| outbox.table == history_source.table)
            {
                self.report.add_warning(format!(
                    "`{}` lists `{}` in `renamed_from`, but the entity of the table `{}` now has \
                     that name, so their histories are mixed: give that entity another `name`",
                    entity.label, other.label, other.table
                ));
            }
        }
    }

    /// Checks that the entity's table exists and has the entity's columns. Warns about any trigger
    /// or rule that may *divert* a write: skip the row, and possibly write other rows instead.
    async fn check_entity_table(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        let AnyEntity { label, table, .. } = entity;
        let existing = self.existing_columns(table).await?;
        if existing.is_empty() {
            self.report.add_problem(format!(
                "the table `{table}` of `{label}` is missing: run the application's migrations or, \
                 if the table is in another database, exclude the entity with `capture::check_only`"
            ));
            return Ok(());
        }
        let required: Vec<_> = entity.columns.iter().map(|column| column.name).collect();
        let missing = self.missing_columns(&existing, &required);
        if missing.is_empty() {
            self.check_field_types(entity).await?;
        } else {
            self.report.add_problem(format!(
                "the table `{table}` has no column {}, which `{label}` declares: run the \
                 application's migrations",
                format_names(missing)
            ));
        }
        self.check_uncaptured_columns(entity, &existing);
        for diversion in catalog::diversions(self.conn, table).await? {
            self.check_diversion(entity, &diversion);
        }
        self.note_undeclared_unique_columns(entity).await
    }

    /// Notes the unique columns of a PostgreSQL table that `entity` does not declare as such. A
    /// write to one takes no lock against new foreign keys.
    async fn note_undeclared_unique_columns(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        let backend = self.conn.backend();
        if backend != DbBackend::Postgres {
            return Ok(());
        }
        let mut indexes = catalog::indexes(self.conn, &entity.table).await?;
        indexes.retain(|index| index.is_unique_key() && index.columns.len() == 1);
        let fields = entity.fields_where(|column| {
            !column.is_key
                && !column.is_unique
                && indexes
                    .iter()
                    .any(|index| index.has_column(column.name, backend))
        });
        if !fields.is_empty() {
            self.report.add_note(format!(
                "`{}` does not declare {} as unique, so an update can miss the cascade of a \
                 foreign key that is being added at that moment: add `#[sea_orm(unique)]`",
                entity.label,
                format_names(fields)
            ));
        }
        Ok(())
    }

    /// Warns if the trigger or rule `diversion` fires for an operation that `entity` captures. Such
    /// a trigger or rule can skip the row and write other rows instead, which produce no events.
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
        self.report.add_warning(format!(
            "the {object_type} `{}` on `{}` {effect} during {} of `{}`, so any rows that it writes \
             instead produce no events: {hint}",
            diversion.name,
            diversion.table,
            affected_operations.join(" and "),
            entity.label
        ));
    }

    /// Warns about foreign keys through which a write to an uncaptured table cascades to the table
    /// of one of `entities`.
    pub(super) fn check_cascades(&mut self, entities: &[&'static AnyEntity], keys: &ForeignKeys) {
        let backend = self.conn.backend();
        for entity in entities {
            for key in keys.all.iter() {
                if key.child.is(&entity.table, backend)
                    && key.parent.entities(backend).next().is_none()
                {
                    // Check both writes to the parent that can cascade: a delete, and an update of
                    // the referenced columns. `None` stands for an unknown new value.
                    let updated_columns =
                        key.referenced.iter().map(|column| (column.clone(), None));
                    let key_update = ParentChange::Update(updated_columns.collect());
                    self.check_uncaptured_parent(entity, key, &ParentChange::Delete);
                    self.check_uncaptured_parent(entity, key, &key_update);
                }
            }
        }
    }

    /// Warns if `key` cascades `parent_change` from an uncaptured parent table to the rows of
    /// `entity`. There is no warning if `entity` does not capture the resulting delete or update.
    fn check_uncaptured_parent(
        &mut self,
        entity: &AnyEntity,
        key: &ForeignKey,
        parent_change: &ParentChange,
    ) {
        let effect = match parent_change.effect_on_children(key, self.conn.backend()) {
            Some(ParentChange::Delete) if entity.operations.delete => "deletes",
            Some(ParentChange::Update(_)) if entity.operations.update => "changes",
            _ => return,
        };
        let parent = &key.parent.name.table;
        let cause = match parent_change {
            ParentChange::Delete => format!(
                "rows of `{parent}` are deleted (ON DELETE {})",
                key.on_delete.as_str()
            ),
            ParentChange::Update(_) => format!(
                "a key of `{parent}` is changed (ON UPDATE {})",
                key.on_update.as_str()
            ),
        };
        self.report.add_warning(format!(
            "a foreign key {effect} rows of `{}` when {cause}, but `{parent}` is not captured, so \
             these changes produce no events on a plain connection: write to `{parent}` through a \
             `hare_seaorm::Connection`, or derive `ChangeCapture` on its entity (with an empty \
             `operations()` if it needs no events of its own)",
            entity.label
        ));
    }
}
