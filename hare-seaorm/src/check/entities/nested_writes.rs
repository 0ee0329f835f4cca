//! Finds the application's triggers, rules and functions that can write a table with capture
//! triggers during another write to it.
//!
//! Tested in `tests/triggers/nested.rs`.

use std::collections::{HashMap, HashSet};

use itertools::{Itertools, chain};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::sql::assigned_columns;
use crate::capture::sql::definition::tables_written_in_body;
use crate::check::catalog::Definition;
use crate::check::causes::Case;
use crate::check::checker::{Checker, format_names};
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::connection::Conn;

impl Checker<'_> {
    /// Reports that one statement can both change rows of a `covered` entity and fire one of the
    /// application's triggers that changes them too. The second change can get its event first.
    ///
    /// Tables are compared by name, without their schemas.
    pub(in crate::check) async fn check_nested_writes(
        &mut self,
        covered: &[&'static AnyEntity],
        definitions: &[Definition],
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        if covered.is_empty() {
            return Ok(());
        }
        let paths = WritePaths::read(self.conn).await?;
        self.note_writing_functions(covered, &paths);
        let statement = || chain(cascades(keys), edges(&paths.partitions));
        let children = Graph::new(statement());
        let parents = Graph::new(statement().map(|(from, to)| (to, from)));
        let aliases = Graph::new(chain(edges(&paths.partitions), edges(&paths.views)));
        let mut writes = Vec::new();
        for definition in definitions {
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
                    let message = format!(
                        "the {kind} `{name}` on `{table}` can write rows of `{}` during a \
                         statement that also changes that table, so their events can be out of \
                         order, repeated or missing: assign to `NEW` in a `BEFORE` trigger, or \
                         write these rows in a separate statement",
                        entity.label
                    );
                    let case = Case::of(&entity.label).detail(format!("`{name}` on `{table}`"));
                    self.add_case(Finding::NestedWrite, "nested write", case, message);
                }
            }
        }
        Ok(())
    }

    /// Notes the functions that write the table of a `covered` entity. If a captured write of that
    /// table calls one, its mark also hides the function's rows.
    fn note_writing_functions(&mut self, covered: &[&'static AnyEntity], paths: &WritePaths) {
        let by_table = edges(&paths.functions)
            .flat_map(|(name, sql)| {
                let written = tables_written_in_body(sql, DbBackend::Postgres).into_iter();
                written.map(move |written| (written.name.table, name))
            })
            .into_group_map();
        for entity in covered {
            if let Some(names) = by_table.get(&entity.table.table) {
                let functions = format_names(names.iter().sorted().dedup());
                let message = format!(
                    "if a statement writes `{}` and calls {functions}, the events of the \
                     function's writes can be missing or out of order: call it in a separate \
                     statement",
                    entity.table
                );
                let case = Case::of(&entity.table).detail(functions);
                self.add_case(Level::Note, "writing function", case, message);
            }
        }
    }
}

/// The ways in which a trigger can write a table without naming it, apart from foreign keys.
#[derive(Default)]
struct WritePaths {
    /// Each partition and its parent, in both directions.
    partitions: Vec<(String, String)>,
    /// Each view and a relation that it selects from.
    views: Vec<(String, String)>,
    /// The lower-case name and the source of each function that may write.
    functions: Vec<(String, String)>,
}

impl WritePaths {
    async fn read(conn: Conn<'_>) -> Result<Self, DbErr> {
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
        let query = Statement::from_string(DbBackend::Postgres, sql);
        let mut paths = Self::default();
        for row in conn.query_all_raw(query).await? {
            let (kind, from, to): (String, _, _) = row.try_get_many_by_index()?;
            match kind.as_str() {
                "partition" => paths.partitions.push((from, to)),
                "view" => paths.views.push((from, to)),
                _ => paths.functions.push((from, to)),
            }
        }
        Ok(paths)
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
