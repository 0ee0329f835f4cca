//! Builds the statement that writes the rows of a locking read, for a captured or uncaptured table.
//!
//! [`Selection::plan`] gathers the facts that [`Path::choose`] needs, and the resulting
//! [`LockedWrite`] edits and checks the statement.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult};

use super::cascade::OwnRows;
use super::find::keys::too_many_keys;
use super::find::{Report, Subqueries};
use super::long_write;
use super::path::{Path, ReadFacts, WriteFacts};
use super::restrict::{Access, exceeds_packet, restrict, row_list, within_bind_limit};
use super::retry::Attempt;
use super::scope::{Counts, Failure, Mismatch, Scope};
use super::write::Write;
use crate::capture::data::{Operation, TableName};
use crate::capture::sql::{Clauses, RowFilter, Volatility};
use crate::connection::{Conn, MysqlIndex, backticked};
use crate::error::{Error, ErrorClass};
use crate::sql::Fragment;
use crate::store::write::insert::bind_limit;

/// The last value of [`ReadFacts::has_primary_key`] for each table. It saves a write of one row the
/// lookup. If it is outdated, the statement's count still reveals a key that is not unique.
static HAS_PRIMARY_KEY: Mutex<BTreeMap<TableName, bool>> = Mutex::new(BTreeMap::new());

/// The rows that the locking read of an UPDATE or DELETE has selected.
pub(super) struct Selection<'a> {
    pub(super) facts: WriteFacts<'a>,
    pub(super) write: &'a Write,
    pub(super) clauses: &'a Clauses,
    pub(super) attempt: Attempt,
    /// The columns that identify the rows. It is empty if there are none.
    pub(super) key: Vec<String>,
    pub(super) rows: u64,
    /// Whether the read is known to have returned the rows in the order of `key`.
    pub(super) is_in_key_order: bool,
    pub(super) report: Report,
    pub(super) own_rows: OwnRows,
}

/// The write of the rows of a [`Selection`].
pub(super) struct LockedWrite<'a> {
    selection: Selection<'a>,
    read: ReadFacts,
    pub(super) scope: Scope,
    /// Whether the statement is a [long write](long_write).
    is_long: bool,
    /// The caller's statement, at the time of the read.
    pub(super) clauses: Clauses,
}

impl<'a> Selection<'a> {
    /// Chooses the scope of the write, and logs its path.
    pub(super) async fn plan(self, conn: Conn<'_>) -> Result<LockedWrite<'a>, DbErr> {
        let facts = &self.facts;
        let is_mysql = facts.backend == DbBackend::MySql;
        let mut clauses = self.clauses.clone();
        let mut read = ReadFacts {
            retry: self.attempt.scope,
            is_exact: !clauses.filter.may_read_snapshot(facts.backend),
            has_safe_updates: self.report.has_safe_updates,
            depends_on_plan: self.depends_on_plan(),
            own_rows: self.own_rows,
            ..ReadFacts::default()
        };
        if is_mysql && !facts.names_one_key {
            clauses = clauses.at_time(&self.report.times);
            read.exceeds_bind_limit = self.rows as usize > self.max_keys(&clauses);
            self.inspect_subqueries(conn, &clauses.filter, &mut read)
                .await?;
            self.inspect_indexes(conn, &mut read).await?;
        }
        if read.depends_on_plan {
            // A repeated statement needs the same plan, so it keeps a `SKIP LOCKED` subquery too.
            clauses.filter.volatility = clauses.filter.volatility.min(Volatility::Unknown);
        }
        let path = Path::choose(facts, Some(&read));
        path.log(facts.table, facts.operation, facts.fallback);
        let scope = match path {
            Path::Locked(scope, _) => scope,
            _ => Scope::Original,
        };
        let is_long = is_mysql
            && scope != Scope::Original
            && long_write::is_long(self.rows as usize, self.key.len().max(1));
        Ok(LockedWrite {
            is_long,
            selection: self,
            read,
            scope,
            clauses,
        })
    }

    /// Returns true if this is an update that may run as a join, whose plan decides its values.
    fn depends_on_plan(&self) -> bool {
        let (clauses, report) = (self.clauses, &self.report);
        let volatility = clauses.filter.volatility;
        // In a join, an assignment can get the old value of a column that an earlier one sets:
        // <https://dev.mysql.com/doc/refman/8.4/en/update.html>.
        let is_chained = || volatility >= Volatility::Subquery && clauses.chains_assignments();
        // In some plans, MariaDB 10.11 computes all rows of a sorted join from the last one.
        let may_mix_rows = || report.is_mariadb && clauses.sorts_and_reads_itself();
        volatility != Volatility::Volatile
            && ((report.joins_subqueries && is_chained()) || (self.rows > 1 && may_mix_rows()))
    }

    /// Returns how many keys `clauses` can bind. The restriction can also add a limit.
    fn max_keys(&self, clauses: &Clauses) -> usize {
        let free = bind_limit(self.facts.backend).saturating_sub(clauses.parameter_count() + 1);
        free / self.key.len().max(1)
    }

    /// Sets the facts of `read` that depend on what the subqueries of `filter` read. The locking
    /// clauses of a SELECT do not reach into a stored function, nor into every view.
    async fn inspect_subqueries(
        &self,
        conn: Conn<'_>,
        filter: &RowFilter,
        read: &mut ReadFacts,
    ) -> Result<(), DbErr> {
        let known = self.report.subqueries;
        read.is_exact =
            filter.volatility <= Volatility::Subquery && known != Subqueries::MayStartSnapshot;
        let may_cascade = self.facts.operation == Operation::Delete || self.facts.cascades;
        let needs_ancestors = may_cascade && self.rows > 0 && filter.may_test_absence();
        if known == Subqueries::ReadOnlyTables && !needs_ancestors {
            return Ok(());
        }
        let mut tables = filter.sources().tables;
        let mut next = 0;
        while read.is_exact && next < tables.len() {
            let parents = conn.cascading_parents(&tables[next]).await?;
            read.is_exact = parents.is_some();
            for parent in parents.into_iter().flatten().filter(|_| needs_ancestors) {
                let is_written = |name: &String| name.eq_ignore_ascii_case(&self.facts.table.table);
                if parent.last().is_some_and(is_written) {
                    read.cascades_to_subquery = true;
                } else if !tables.contains(&parent) {
                    tables.push(parent);
                }
            }
            next += 1;
        }
        Ok(())
    }

    /// Sets the facts of `read` that depend on the table's indexes.
    async fn inspect_indexes(&self, conn: Conn<'_>, read: &mut ReadFacts) -> Result<(), DbErr> {
        let table = self.facts.table;
        let known = HAS_PRIMARY_KEY.lock().get(table).copied();
        if let Some(known) = known.filter(|_| self.rows <= 1) {
            read.has_primary_key = known && !self.key.is_empty();
            return Ok(());
        }
        let indexes = table.mysql_indexes(conn).await?;
        let is_known_key = |index: &MysqlIndex| {
            let mut parts = index.parts.iter();
            index.name == "PRIMARY"
                && parts.all(|part| self.key.iter().any(|name| part.is_on(name)))
        };
        read.has_primary_key = indexes.iter().any(is_known_key);
        HAS_PRIMARY_KEY
            .lock()
            .insert(table.clone(), read.has_primary_key);

        // MySQL checks a unique index after each row, so `SET n = n - 1` can rely on its order.
        let mut unique_parts =
            (indexes.iter().filter(|index| index.is_unique)).flat_map(|index| &index.parts);
        let shifts_unique_values = !self.is_in_key_order
            && !self.clauses.filter.has_order()
            && unique_parts.any(|part| self.write.computed_columns().any(|name| part.is_on(name)));
        read.depends_on_order =
            self.rows > 1 && (shifts_unique_values || self.clauses.assigns_variable());
        Ok(())
    }
}

impl LockedWrite<'_> {
    /// Returns the statement to run. `keys` returns the value of the key in each locked row.
    ///
    /// # Errors
    /// Fails if the statement would exceed the bind limit.
    pub(super) fn statement(
        &self,
        keys: &mut dyn FnMut() -> Result<Vec<Expr>, Error>,
    ) -> Result<Clauses, Error> {
        let Selection { facts, key, .. } = &self.selection;
        let mut clauses = self.clauses.clone();
        if self.scope == Scope::Original {
            return Ok(clauses);
        }
        if self.scope == Scope::Keys && self.selection.rows == 0 {
            // The statement runs only for its errors and its result. Without this setting, it reads
            // no row. With it, the server judges the filter as usual.
            clauses
                .filter
                .and_first(Fragment::text("@@sql_safe_updates"));
            return Ok(clauses);
        }
        let (access, keys) = (self.access(), keys()?);
        if matches!(access, Access::PrimaryKey { .. }) {
            match (self.scope, &key[..]) {
                // The order stays the same, but needs no filesort, which could stop a delete early.
                (Scope::Tree, [column]) => clauses.filter.set_order(&backticked(column)),
                _ => clauses.filter.lift_limit(),
            }
        }
        let columns = key.iter().cloned().map(Expr::col).collect();
        let backend = facts.backend;
        let is_locked = row_list(backend, columns, keys);
        let restrict = |is_locked| restrict(&clauses, is_locked, access, backend);
        within_bind_limit(facts.table, is_locked, backend, restrict)
    }

    fn access(&self) -> Access {
        let Selection { rows, .. } = self.selection;
        let by_key = Access::PrimaryKey {
            rows,
            is_mariadb: self.selection.report.is_mariadb,
        };
        let is_volatile = self.clauses.filter.is_volatile();
        let can_force = rows > 1 && self.read.has_primary_key && !self.clauses.searches_text();
        match self.scope {
            Scope::Keys if can_force => by_key,
            Scope::Keys => Access::Listed,
            // The count of such a delete depends on the order of its rows.
            Scope::Tree if can_force && self.selection.is_in_key_order => by_key,
            Scope::Tree => Access::UpToLimit,
            _ if is_volatile && can_force => by_key,
            _ => Access::Unchanged,
        }
    }

    /// Executes `sql`, which is the text of [`statement`](Self::statement).
    pub(super) async fn execute(
        &self,
        conn: Conn<'_>,
        sql: Fragment,
    ) -> Result<ExecResult, Failure> {
        self.check_size(conn, &sql).await?;
        let statement = sql.into_statement(conn.backend());
        let result = match self.is_long {
            true => long_write::execute(conn, statement).await,
            false => conn.execute_raw(statement).await,
        };
        result.map_err(|error| self.failure(error))
    }

    /// Checks that the server accepts `sql`.
    async fn check_size(&self, conn: Conn<'_>, sql: &Fragment) -> Result<(), Failure> {
        if self.scope == Scope::Original || !exceeds_packet(conn, sql).await? {
            return Ok(());
        }
        Err(match self.scope {
            Scope::Keys | Scope::Tree => Mismatch::retry_with(Scope::Original),
            _ => too_many_keys(self.selection.facts.table).into(),
        })
    }

    /// Handles the `error` of the statement. MySQL checks constraints after each row, so the order
    /// of the primary key may have caused a violation. The caller's statement then decides.
    fn failure(&self, error: DbErr) -> Failure {
        let may_be_reordered = matches!(self.scope, Scope::Keys | Scope::Tree)
            && self.selection.rows > 1
            && !self.clauses.filter.has_order();
        if may_be_reordered && ErrorClass::of(&error) == Some(ErrorClass::Integrity) {
            return Mismatch::retry_with(Scope::Original);
        }
        error.into()
    }

    /// Collects the facts by which a statement that has `affected` so many rows is verified.
    pub(super) fn counts(&self, affected: u64) -> Counts<'_> {
        let Selection { facts, attempt, .. } = &self.selection;
        Counts {
            backend: facts.backend,
            table: facts.table,
            filter: &self.clauses.filter,
            is_delete: facts.operation == Operation::Delete,
            locked: self.selection.rows,
            affected,
            cascades_to_itself: self.selection.own_rows != OwnRows::None,
            cascades_to_subquery: self.read.cascades_to_subquery,
            // On a pool, each attempt has a new snapshot.
            next_read_is_current: self.read.is_exact || attempt.is_on_pool,
        }
    }
}
