//! Follows a statement's writes through views, partitions and routines to the tables behind them.
//!
//! The triggers of ordinary tables are not followed. The startup check reports those that write
//! captured rows.
//!
//! Neither is a lone insert that reads MySQL's `ROW_COUNT()`. Any query replaces that value, so the
//! insert would fail whenever the cached lookup has expired.

use std::collections::{HashSet, VecDeque};

use sea_orm::{DbBackend, DbErr};

use crate::capture::data::{Operation, TableName};
use crate::capture::schema::catalog::indirect::{
    Indirection, indirect_names, indirections, routines,
};
use crate::capture::schema::registry::{self, possible_tables};
use crate::capture::sql::definition::view_sources;
use crate::capture::sql::{BypassKind, Call, Naming, Script, WrittenTable};
use crate::connection::{Conn, LastResultUse};
use crate::sql::{Token, Tokenizer};

/// A table that a statement writes.
#[derive(Debug, Clone)]
pub(crate) struct ReachedTable {
    pub(crate) table: WrittenTable,
    /// The view, partition or routine that the statement names instead, if it does.
    pub(crate) through: Option<TableName>,
}

/// Yields the tables that a statement names, and then those behind them. The catalog is queried
/// only after the named ones, so a caller that refuses one of those needs no lookup.
pub(crate) struct ReachedTables {
    found: VecDeque<ReachedTable>,
    /// The tables that may be views or partitions, and were not followed yet.
    unresolved: Vec<ReachedTable>,
    /// The calls that were not followed yet, each with its [`ReachedTable::through`].
    calls: Vec<(Call, Option<TableName>)>,
    seen_tables: HashSet<WrittenTable>,
    seen_calls: HashSet<Call>,
    may_query: bool,
}

impl ReachedTables {
    /// Starts with `script`, which describes `sql`.
    pub(crate) fn new(script: Script, sql: &str, backend: DbBackend) -> Self {
        let only_inserts = || {
            let is_end = |token: &Token<'_>| *token == Token::Symbol(';');
            let mut rest = Tokenizer::new(sql, backend).skip_while(|token| !is_end(token));
            rest.all(|token| is_end(&token))
                && script.tables.iter().all(|it| it.kind == BypassKind::Insert)
                && !script
                    .calls
                    .iter()
                    .any(|it| matches!(it, Call::Procedure(_)))
        };
        let keeps_count = reads_row_count(sql, backend) && only_inserts();
        let mut reached = Self {
            found: VecDeque::new(),
            unresolved: Vec::new(),
            calls: Vec::new(),
            seen_tables: HashSet::new(),
            seen_calls: HashSet::new(),
            may_query: !keeps_count && registry::all().next().is_some(),
        };
        reached.add(script, None);
        reached
    }

    pub(crate) async fn next(&mut self, conn: Conn<'_>) -> Result<Option<ReachedTable>, DbErr> {
        loop {
            if let Some(reached) = self.found.pop_front() {
                return Ok(Some(reached));
            } else if !self.may_query {
                return Ok(None);
            } else if let Some(reached) = self.unresolved.pop() {
                self.follow_table(conn, reached).await?;
            } else if let Some((call, through)) = self.calls.pop() {
                self.follow_call(conn, &call, through).await?;
            } else {
                return Ok(None);
            }
        }
    }

    fn add(&mut self, script: Script, through: Option<&TableName>) {
        for table in script.tables {
            self.add_table(table, through);
        }
        for call in script.calls {
            if self.seen_calls.insert(call.clone()) {
                self.calls.push((call, through.cloned()));
            }
        }
    }

    fn add_table(&mut self, table: WrittenTable, through: Option<&TableName>) {
        if self.seen_tables.insert(table.clone()) {
            let through = through.cloned();
            let reached = ReachedTable { table, through };
            self.unresolved.push(reached.clone());
            self.found.push_back(reached);
        }
    }

    async fn follow_table(&mut self, conn: Conn<'_>, reached: ReachedTable) -> Result<(), DbErr> {
        let (ReachedTable { table, through }, backend) = (reached, conn.backend());
        // An entity on a view decides itself which writes to that view need events.
        if possible_tables(&table.name, backend).any(|captured| captured.name == table.name)
            || (table.naming == Naming::Mentioned && !is_listed(conn, &table.name).await?)
        {
            return Ok(());
        }
        let through = Some(through.as_ref().unwrap_or(&table.name));
        let indirections = indirections(conn, &table.name, table.naming).await?;
        let is_replaced = |wanted: &Operation| {
            indirections.iter().any(|it| {
                matches!(it, Indirection::Trigger { operation, replaces_write: true, .. }
                    if operation == wanted)
            })
        };
        for indirection in &*indirections {
            match indirection {
                // Views in several schemas can have this name, each with its own triggers.
                Indirection::View(_)
                    if table.naming == Naming::Exact
                        && table.operations.iter().all(is_replaced) => {}
                Indirection::View(query) => {
                    for name in view_sources(query, backend) {
                        let columns = table.columns.behind_view(query, backend);
                        self.add_table(
                            WrittenTable {
                                name,
                                columns,
                                ..table.clone()
                            },
                            through,
                        );
                    }
                }
                Indirection::Relative { name, gets_inserts } => {
                    let mut table = table.clone();
                    table.name = name.clone();
                    (table.operations).retain(|it| *gets_inserts || *it != Operation::Insert);
                    // It is not followed, because its other relatives keep their rows.
                    let through = through.cloned();
                    self.found.push_back(ReachedTable { table, through });
                }
                Indirection::Trigger {
                    operation, body, ..
                } => {
                    if table.operations.contains(operation) {
                        self.add(Script::of_body(body, backend, None), through);
                    }
                }
            }
        }
        Ok(())
    }

    async fn follow_call(
        &mut self,
        conn: Conn<'_>,
        call: &Call,
        through: Option<TableName>,
    ) -> Result<(), DbErr> {
        let (name, backend) = (call.name(), conn.backend());
        if backend == DbBackend::Sqlite
            || (matches!(call, Call::Possible(_)) && !is_listed(conn, name).await?)
        {
            return Ok(());
        }
        for routine in &*routines(conn, name).await? {
            let script = if routine.is_sql {
                Script::of_body(&routine.body, backend, routine.schema.clone())
            } else {
                Script::of_unclear(&routine.body, backend)
            };
            self.add(script, Some(through.as_ref().unwrap_or(name)));
        }
        Ok(())
    }
}

/// Returns true if a lookup would replace a value that `sql` reads.
pub(super) fn reads_row_count(sql: &str, backend: DbBackend) -> bool {
    backend == DbBackend::MySql && LastResultUse::of(sql, backend).reads_count
}

async fn is_listed(conn: Conn<'_>, name: &TableName) -> Result<bool, DbErr> {
    Ok(indirect_names(conn)
        .await?
        .contains(&name.table.to_lowercase()))
}
