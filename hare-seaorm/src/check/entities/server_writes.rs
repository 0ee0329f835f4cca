//! Reports the triggers, rules, constraints and views through which the database changes
//! captured rows without an event.
//!
//! Tested in `tests/capture/blind_spots.rs`.

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use super::nested_writes::cascades_to_any;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation::{self, Delete, Insert, Update};
use crate::capture::data::table_name::TableName;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::schema::registry;
use crate::capture::sql::assigned_columns;
use crate::capture::sql::definition::{
    raising_trigger, replaces_on_conflict, tables_written_in_body, view_sources,
    writes_only_own_row,
};
use crate::check::catalog::{self, Definition};
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::store::catalog::is_detached;

impl Checker<'_> {
    /// Returns the triggers, rules and SQLite tables in the schemas of `entities`.
    pub(in crate::check) async fn definitions(
        &self,
        entities: &[&'static AnyEntity],
    ) -> Result<Vec<Definition>, DbErr> {
        let schemas = entities.iter().map(|entity| entity.table.schema.clone());
        let mut definitions = Vec::new();
        for schema in schemas.unique().collect_vec() {
            if !is_detached(self.conn, schema.as_deref()).await? {
                definitions.extend(catalog::definitions(self.conn, schema.as_deref()).await?);
            }
        }
        Ok(definitions)
    }

    /// Checks whether `definitions` change rows of `entities` without an event.
    pub(in crate::check) async fn check_definitions(
        &mut self,
        definitions: &[Definition],
        entities: &[&'static AnyEntity],
        keys: &ForeignKeys,
        uses_triggers: bool,
    ) -> Result<(), DbErr> {
        if entities.is_empty() {
            return Ok(());
        }
        for definition in definitions {
            if definition.kind == "table" {
                self.check_replacing_constraint(definition, entities, keys)
                    .await?;
            } else {
                self.check_trigger_writes(definition, entities, keys, uses_triggers)
                    .await?;
                self.check_raise_fail(definition, entities).await?;
            }
        }
        Ok(())
    }

    /// Returns one of `entities` that captures any of `operations` on `table`.
    async fn find_capturing(
        &self,
        entities: &[&'static AnyEntity],
        table: &TableName,
        operations: &[Operation],
    ) -> Result<Option<&'static AnyEntity>, DbErr> {
        let Some(table) = registry::resolve_table(self.conn, table).await? else {
            return Ok(None);
        };
        Ok(entities.iter().copied().find(|entity| {
            let is_captured = |operation: &Operation| entity.operations.contains(*operation);
            entity.table == table.name && operations.iter().any(is_captured)
        }))
    }

    /// Reports a problem if a trigger or rule writes captured rows, directly or through a foreign
    /// key. With `uses_triggers`, a cascade must reach `entities`, because triggers may capture
    /// other rows.
    async fn check_trigger_writes(
        &mut self,
        trigger: &Definition,
        entities: &[&'static AnyEntity],
        keys: &ForeignKeys,
        uses_triggers: bool,
    ) -> Result<(), DbErr> {
        let Definition {
            kind,
            name,
            table,
            sql,
            ..
        } = trigger;
        let assigned = assigned_columns(sql, keys.backend);
        let update = ParentChange::update_of(&assigned);
        for written in tables_written_in_body(sql, keys.backend) {
            let target = self.qualify(written.name, table);
            let operations = written.operations;
            let cascades = |change: &ParentChange| {
                operations.contains(&change.operation())
                    && keys.may_cascade_to_captured(&target, change)
                    && !is_alias(table, &target, keys)
                    && (!uses_triggers || cascades_to_any(&target.table, entities, keys))
            };
            let updates_own_table = target.table == table.table && operations == [Update];
            // On SQLite, capture reads the row again after its triggers.
            let is_read_again = |entity: &AnyEntity| {
                let key = Vec::from_iter(entity.key().map(|column| column.name));
                let is_key = |name: &String| key.iter().any(|it| it.eq_ignore_ascii_case(name));
                keys.backend == DbBackend::Sqlite
                    && updates_own_table
                    && !assigned.iter().any(is_key)
                    && writes_only_own_row(sql, &table.table, &key)
            };
            let rows = match self.find_capturing(entities, &target, &operations).await? {
                Some(entity) if !is_read_again(entity) => format!("rows of `{}`", entity.label),
                _ if cascades(&ParentChange::Delete) || cascades(&update) => {
                    format!("`{target}`, which cascades to captured rows")
                }
                _ => continue,
            };
            let hint = if updates_own_table {
                "set the columns in the entity's `before_save` instead"
            } else {
                "write these rows from the application instead"
            };
            let message = format!(
                "the {kind} `{name}` on `{table}` writes {rows}, and these changes produce no \
                 events: {hint}"
            );
            let case = Case::of(table).detail(format!("`{name}` writes {rows}"));
            self.add_case(Finding::TriggerWrite, hint, case, message);
        }
        Ok(())
    }

    /// Reports a problem if a SQLite trigger can fail a generic insert or delete without undoing
    /// it. SeaORM then skips the hook that writes the event.
    async fn check_raise_fail(
        &mut self,
        trigger: &Definition,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        let Definition {
            name, table, sql, ..
        } = trigger;
        if self.conn.backend() == DbBackend::Sqlite
            && self.is_plain_writer()
            && let Some((operation @ (Insert | Delete), true)) = raising_trigger(sql, "fail")
            && let Some(entity) = self.find_capturing(entities, table, &[operation]).await?
        {
            let message = format!(
                "the trigger `{name}` on `{table}` uses `RAISE(FAIL)`, so a generic {operation} of \
                 `{}` can fail but keep its change, without an event: use `RAISE(ABORT, ...)`, or \
                 write through a `hare_seaorm::Connection`",
                entity.label
            );
            let case = Case::of(table).part(name);
            let cause = format!("failed {operation}");
            self.add_case(Finding::RaiseFail, &cause, case, message);
        }
        Ok(())
    }

    /// Reports a problem if a constraint of a SQLite table deletes rows whose deletion should
    /// produce events.
    async fn check_replacing_constraint(
        &mut self,
        Definition { table, sql, .. }: &Definition,
        entities: &[&'static AnyEntity],
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        if replaces_on_conflict(sql)
            && (keys.may_cascade_to_captured(table, &ParentChange::Delete)
                || self
                    .find_capturing(entities, table, &[Delete])
                    .await?
                    .is_some())
        {
            let message = format!(
                "an `ON CONFLICT REPLACE` constraint of `{table}` deletes conflicting rows, and \
                 neither these deletes nor their cascades produce events: remove the clause and \
                 use an upsert"
            );
            let (cause, case) = ("replacing constraint", Case::of(table));
            self.add_case(Finding::ReplacingConstraint, cause, case, message);
        }
        Ok(())
    }

    /// Reports a problem if `entity` is declared on a view, and capture misses the cascades of a
    /// table that the view selects from, directly or through other views.
    pub(in crate::check) async fn check_view(
        &mut self,
        entity: &AnyEntity,
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        let AnyEntity {
            label, table: view, ..
        } = entity;
        if !self.table(view).await?.indexes.is_empty() {
            return Ok(());
        }
        let (mut pending, mut seen) = (vec![view.clone()], Vec::new());
        while let Some(table) = pending.pop() {
            if seen.contains(&table) {
                continue;
            }
            match catalog::view_definition(self.conn, &table).await? {
                Some(sql) if sql.is_empty() => {
                    let message = format!(
                        "the view `{table}` of `{label}` was not checked for cascades that produce \
                         no events, because the role lacks `SHOW VIEW`"
                    );
                    let case = Case::of(label).part(&table);
                    self.add_case(Level::Note, "hidden view", case, message);
                }
                Some(sql) => {
                    let sources = view_sources(&sql, keys.backend).into_iter();
                    pending.extend(sources.map(|source| self.qualify(source, &table)));
                }
                None if table != *view && misses_cascade(entity, &table, keys) => {
                    let message = format!(
                        "`{label}` is declared on the view `{view}`, through which the foreign \
                         keys of `{table}` are not followed, so their cascades can lack events: \
                         declare the entity on the table"
                    );
                    let case = Case::of(label).part(&table);
                    self.add_case(Finding::ViewCascade, "view", case, message);
                }
                None => {}
            }
            seen.push(table);
        }
        Ok(())
    }

    /// Notes that a cascade also changes the rows that row-level security hides from capture
    /// (<https://www.postgresql.org/docs/current/ddl-rowsecurity.html>).
    pub(in crate::check) async fn note_row_security(
        &mut self,
        entity: &AnyEntity,
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        if !keys.child_columns(&entity.table).is_empty()
            && self.table(&entity.table).await?.has_row_security
        {
            let message = format!(
                "a cascade can lack the events of the rows of `{}` that row-level security hides: \
                 let a role that changes a parent select and update all its children",
                entity.label
            );
            let case = Case::of(&entity.label);
            self.add_case(Level::Note, "hidden children", case, message);
        }
        Ok(())
    }

    /// Resolves a `name` in a definition that belongs to `owner`. Only PostgreSQL looks it up in
    /// the session's schemas instead of the owner's.
    fn qualify(&self, mut name: TableName, owner: &TableName) -> TableName {
        if name.schema.is_none() && self.conn.backend() != DbBackend::Postgres {
            name.schema.clone_from(&owner.schema);
        }
        name
    }
}

/// Returns true if a foreign key of `table` can cascade without an event, because `entity` is
/// declared on a view of that table.
fn misses_cascade(entity: &AnyEntity, table: &TableName, keys: &ForeignKeys) -> bool {
    let backend = keys.backend;
    let misses_parents = keys.child_columns(&entity.table).is_empty();
    let misses_children = !is_alias(&entity.table, table, keys);
    keys.all.iter().any(|key| {
        let leads_in = misses_parents && key.child.is(table, backend);
        let leads_out = misses_children && key.parent.is(table, backend);
        let needs_event = |effect: ParentChange| {
            (leads_in && entity.operations.contains(effect.operation()))
                || (leads_out && keys.may_emit_through(key, &effect))
        };
        [
            ParentChange::Delete,
            ParentChange::update_of(&key.referenced),
        ]
        .iter()
        .filter_map(|change| change.effect_on_children(key, backend))
        .any(needs_event)
    })
}

/// Returns true if `keys` lists the keys that reference `table` under the name `view` too, as it
/// does for an updatable PostgreSQL view of one table.
fn is_alias(view: &TableName, table: &TableName, keys: &ForeignKeys) -> bool {
    keys.referencing(table).all(|key| {
        keys.referencing(view).any(|copy| {
            copy.parent != key.parent && copy.child == key.child && copy.columns == key.columns
        })
    })
}
