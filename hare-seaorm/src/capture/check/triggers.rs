//! Checks the entities' [capture triggers](crate::capture::triggers).
//!
//! Tested in `tests/triggers/`.

use std::collections::{HashMap, HashSet};

use itertools::{Itertools, chain};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::catalog::Definition;
use super::checker::Checker;
use super::server_writes::Definitions;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::sql::assigned_columns;
use crate::capture::sql::definition::tables_written_in_body;
use crate::capture::triggers::duplicates;
use crate::capture::triggers::status::Status;
use crate::connection::Conn;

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
        definitions: &Definitions,
        keys: &ForeignKeys,
    ) {
        let Some(paths) = &definitions.paths else {
            return;
        };
        let statement = || chain(cascades(keys), edges(&paths.partitions));
        let children = Graph::new(statement());
        let parents = Graph::new(statement().map(|(from, to)| (to, from)));
        let aliases = Graph::new(chain(edges(&paths.partitions), edges(&paths.views)));
        let mut writes = Vec::new();
        for definition in &definitions.all {
            let sql = paths.with_called_functions(&definition.sql);
            writes.push((definition, changed_tables(&sql, keys, &aliases, &children)));
        }
        let nested = Graph::new(
            writes
                .iter()
                .flat_map(|(by, tables)| tables.iter().map(|to| (&*by.table.table, to.as_str()))),
        );
        for (definition, tables) in &writes {
            let Definition {
                kind, name, table, ..
            } = definition;
            let by_trigger = nested.reach(tables.iter().map(String::as_str));
            let by_statement = children.reach(parents.reach([&*table.table]));
            for entity in covered {
                let captured = &*entity.table.table;
                if by_trigger.contains(captured) && by_statement.contains(captured) {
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

/// The ways in which a trigger can write a table without naming it, apart from foreign keys.
#[derive(Default)]
pub(super) struct WritePaths {
    /// Each partition and its parent, in both directions.
    partitions: Vec<(String, String)>,
    /// Each view and a relation that it selects from.
    views: Vec<(String, String)>,
    /// The lower-case name and the source of each function that may write.
    functions: Vec<(String, String)>,
}

impl WritePaths {
    /// Returns `None` without a query if none of `entities` uses triggers.
    pub(super) async fn read(
        conn: Conn<'_>,
        entities: &[&AnyEntity],
    ) -> Result<Option<Self>, DbErr> {
        let backend = conn.backend();
        if !entities.iter().any(|entity| entity.uses_triggers(backend)) {
            return Ok(None);
        }
        // The OIDs of built-in objects are below 16384:
        // <https://www.postgresql.org/docs/current/system-catalog-initial-data.html>.
        let sql = "SELECT kind, a.relname::text, b.relname::text FROM (\
                SELECT 'partition', inhrelid, inhparent FROM pg_catalog.pg_inherits \
                UNION SELECT 'partition', inhparent, inhrelid FROM pg_catalog.pg_inherits \
                UNION SELECT 'view', r.ev_class, d.refobjid FROM pg_catalog.pg_rewrite r \
                JOIN pg_catalog.pg_depend d ON d.classid = r.tableoid AND d.objid = r.oid \
                WHERE r.ev_type = '1' AND r.oid >= 16384\
            ) edge (kind, source, target) \
            JOIN pg_catalog.pg_class a ON a.oid = source AND a.relkind IN ('r', 'p', 'v') \
            JOIN pg_catalog.pg_class b ON b.oid = target \
            UNION ALL SELECT 'function', lower(proname::text), prosrc FROM pg_catalog.pg_proc \
            WHERE oid >= 16384 AND provolatile = 'v' AND prorettype <> 'trigger'::regtype";
        let query = Statement::from_string(backend, sql);
        let mut paths = Self::default();
        for row in conn.query_all_raw(query).await? {
            let (kind, from, to): (String, _, _) = row.try_get_many_by_index()?;
            match kind.as_str() {
                "partition" => paths.partitions.push((from, to)),
                "view" => paths.views.push((from, to)),
                _ => paths.functions.push((from, to)),
            }
        }
        Ok(Some(paths))
    }

    /// Returns `sql`, followed by the source of each function that it names, recursively.
    fn with_called_functions(&self, sql: &str) -> String {
        let (mut found, mut pending) = (Vec::new(), vec![sql]);
        while let Some(source) = pending.pop() {
            if !found.contains(&source) {
                found.push(source);
                let words = source.split(|c: char| !c.is_alphanumeric() && c != '_');
                let words: HashSet<String> = words.map(str::to_lowercase).collect();
                let called = edges(&self.functions).filter(|(name, _)| words.contains(*name));
                pending.extend(called.map(|(_, source)| source));
            }
        }
        found.join("\n;")
    }
}

/// Returns the tables that `sql` can change: directly, through `aliases` or through a cascade.
fn changed_tables(
    sql: &str,
    keys: &ForeignKeys,
    aliases: &Graph<'_>,
    children: &Graph<'_>,
) -> Vec<String> {
    let update = ParentChange::update_of(&assigned_columns(sql, keys.backend));
    let mut tables = Vec::new();
    for written in tables_written_in_body(sql, keys.backend) {
        let targets = aliases.reach([&*written.name.table]);
        let triggered = keys.all.iter().filter(|key| {
            targets.contains(&*key.parent.name.table)
                && [&ParentChange::Delete, &update].iter().any(|change| {
                    written.operations.contains(&change.operation())
                        && change.effect_on_children(key, keys.backend).is_some()
                })
        });
        let cascaded = children.reach(triggered.map(|key| &*key.child.name.table));
        tables.extend(chain(targets, cascaded).map(str::to_owned));
    }
    tables
}

/// Returns true if cascading foreign keys lead from `table` to one of `entities`.
pub(super) fn cascades_to_any(table: &str, entities: &[&AnyEntity], keys: &ForeignKeys) -> bool {
    let reached = Graph::new(cascades(keys)).reach([table]);
    let mut tables = entities.iter().map(|entity| &*entity.table.table);
    tables.any(|table| reached.contains(table))
}

fn cascades(keys: &ForeignKeys) -> impl Iterator<Item = (&str, &str)> {
    let keys = keys.all.iter();
    keys.map(|key| (&*key.parent.name.table, &*key.child.name.table))
}

fn edges(pairs: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    pairs.iter().map(|(from, to)| (&**from, &**to))
}

/// A directed graph of table names.
struct Graph<'a>(HashMap<&'a str, Vec<&'a str>>);

impl<'a> Graph<'a> {
    fn new(edges: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        Self(edges.into_group_map())
    }

    /// Returns `tables` and all tables that can be reached from them.
    fn reach(&self, tables: impl IntoIterator<Item = &'a str>) -> HashSet<&'a str> {
        let (mut found, mut pending) = (HashSet::new(), Vec::from_iter(tables));
        while let Some(table) = pending.pop() {
            if found.insert(table) {
                pending.extend(self.0.get(table).into_iter().flatten().copied());
            }
        }
        found
    }
}
