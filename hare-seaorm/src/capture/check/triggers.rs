//! Checks the entities' [capture triggers](crate::capture::triggers).
//!
//! Tested in `tests/triggers/`.

use std::collections::HashSet;

use sea_orm::{DbBackend, DbErr};

use super::catalog::Definition;
use super::checker::Checker;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::foreign_keys::ForeignKeys;
use crate::capture::sql::definition::tables_written_in_body;
use crate::capture::triggers::duplicates;
use crate::capture::triggers::status::Status;

impl Checker<'_> {
    /// Reports missing, disabled and stale triggers, and duplicate events. Returns the entities
    /// whose triggers work, followed by all others.
    pub(super) async fn check_triggers(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(Vec<&'static AnyEntity>, Vec<&'static AnyEntity>), DbErr> {
        let (mut covered, mut uncovered) = (Vec::new(), Vec::new());
        for &entity in entities {
            if entity.has_triggers && self.has_working_triggers(entity).await? {
                covered.push(entity);
            } else {
                uncovered.push(entity);
            }
        }
        if self.conn.backend() == DbBackend::Postgres {
            for problem in duplicates::unmarked_writers(self.conn, entities).await? {
                self.report.add_problem(problem);
            }
        }
        Ok((covered, uncovered))
    }

    async fn has_working_triggers(&mut self, entity: &AnyEntity) -> Result<bool, DbErr> {
        match Status::read(self.conn, entity).await? {
            Status::Absent(warning) => self.report.add_warning(warning),
            Status::Broken(problem) => self.report.add_problem(problem),
            Status::Working { warnings } => {
                let duplicates = duplicates::in_recent_events(self.conn, entity).await?;
                for warning in warnings.into_iter().chain(duplicates) {
                    self.report.add_warning(warning);
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Warns if one statement can both change rows of a `covered` entity and fire one of the
    /// application's triggers that changes them too. The second change can get its event first.
    ///
    /// Tables are compared by name, without their schemas.
    pub(super) fn check_nested_writes(
        &mut self,
        covered: &[&'static AnyEntity],
        definitions: &[Definition],
        keys: &ForeignKeys,
    ) {
        if covered.is_empty() {
            return;
        }
        let mut writes = Vec::new();
        for definition in definitions {
            for written in tables_written_in_body(&definition.sql, keys.backend) {
                writes.push((definition, written.name.table));
            }
        }
        let cascades: Vec<Edge<'_>> = keys
            .all
            .iter()
            .map(|key| (&*key.parent.name.table, &*key.child.name.table))
            .collect();
        let mut edges = cascades.clone();
        edges.extend(writes.iter().map(|(by, to)| (&*by.table.table, &**to)));
        for entity in covered {
            let parents = sources(&entity.table.table, &cascades);
            let writers = sources(&entity.table.table, &edges);
            for (definition, written) in &writes {
                let Definition {
                    kind, name, table, ..
                } = definition;
                if writers.contains(written.as_str())
                    && !parents.is_disjoint(&sources(&table.table, &cascades))
                {
                    self.report.add_warning(format!(
                        "the {kind} `{name}` on `{table}` can write rows of `{}` during a \
                         statement that also changes that table, so their events can be out of \
                         order, repeated or missing: assign to `NEW` in a `BEFORE` trigger, or \
                         write these rows in a separate statement",
                        entity.label
                    ));
                }
            }
        }
    }
}

/// Two tables, where a write to the first can cause a write to the second.
type Edge<'a> = (&'a str, &'a str);

/// Returns `table` and all tables from which `edges` lead to it.
fn sources<'a>(table: &'a str, edges: &[Edge<'a>]) -> HashSet<&'a str> {
    let (mut found, mut pending) = (HashSet::new(), vec![table]);
    while let Some(table) = pending.pop() {
        if found.insert(table) {
            let incoming = edges.iter().filter(|(_, to)| *to == table);
            pending.extend(incoming.map(|(from, _)| *from));
        }
    }
    found
}
