//! The state and the operations that all kinds of write share during one attempt.

use sea_orm::sea_query::{Expr, Query, ReturningClause};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Statement};

use super::target::target_of;
use crate::capture::data::{AnyEntity, Operation};
use crate::capture::engine::cascade::{DependentRows, OwnRows};
use crate::capture::engine::find::keys::list_item;
use crate::capture::engine::find::{LockedRows, Reader, Spool, Target};
use crate::capture::engine::mark;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::path::WriteFacts;
use crate::capture::engine::plan::Plan;
use crate::capture::engine::retry::Attempt;
use crate::capture::engine::scope::Failure;
use crate::capture::engine::selection::{LockedWrite, Selection};
use crate::capture::engine::single_statement::Fallback;
use crate::capture::engine::write::ResultMode;
use crate::capture::schema::lookup::Cascades;
use crate::capture::sql::Clauses;
use crate::connection::Conn;
use crate::error::Error;

/// The context of one attempt at a write, which runs in one transaction or savepoint.
pub(super) struct Writer<'w> {
    pub(super) conn: Conn<'w>,
    pub(super) entity: &'static AnyEntity,
    /// The foreign keys that the write triggers, if they lead to captured rows.
    pub(super) cascades: Option<&'w Cascades>,
    pub(super) mode: ResultMode,
    pub(super) plan: &'w Plan,
    pub(super) attempt: Attempt,
    /// Why a write on PostgreSQL is not a single statement.
    pub(super) fallback: Option<Fallback>,
}

impl<'w> Writer<'w> {
    /// Returns a reader for whole rows if the caller or the events need them, and for keys
    /// otherwise.
    pub(super) fn reader(&self) -> Reader<'_> {
        let whole_rows = self.mode.needs_whole_rows(self.entity);
        Reader::new(self.conn, self.entity, whole_rows)
    }

    /// Returns a `RETURNING` clause with the columns that the [reader](Self::reader) needs.
    pub(super) fn returning(&self) -> ReturningClause {
        self.entity
            .returning(self.conn.backend(), self.reader().whole_rows)
    }

    /// Returns the columns for the `RETURNING` clause of an INSERT. They end with its mark, if it
    /// needs one, because an INSERT has no `WHERE` clause.
    pub(super) fn inserted_columns(&self) -> impl Iterator<Item = Expr> {
        let columns = self.entity.columns_to_read(self.reader().whole_rows);
        columns
            .map(|column| column.returning_expr(self.conn.backend()))
            .chain(mark::expr(self.conn, [self.entity]))
    }

    /// Adds the [`mark`] to a statement that also changes the rows of `cascade`.
    pub(super) fn marked(&self, statement: Clauses, cascade: &DependentRows) -> Clauses {
        let entities = cascade.entities().chain([self.entity]);
        statement.and_where(mark::expr(self.conn, entities))
    }

    /// Returns `true` if `RETURNING` can be used on this database.
    pub(super) fn has_returning(&self) -> bool {
        matches!(self.conn.backend(), DbBackend::Postgres | DbBackend::Sqlite)
    }

    /// Returns `true` if the caller needs the `ExecResult` of the statement that wrote the rows. A
    /// query with `RETURNING` produces rows but no `ExecResult`.
    ///
    /// Always `false` on PostgreSQL, where [`Outcome::into_result`] creates the result afterwards.
    pub(super) fn needs_result(&self) -> bool {
        matches!(self.mode, ResultMode::Result | ResultMode::InsertId)
            && self.conn.backend() != DbBackend::Postgres
    }

    /// Describes the write, for the choice of its path.
    pub(super) fn facts(&self) -> WriteFacts<'w> {
        let (entity, write) = (self.entity, &self.plan.write);
        let filter = write.clauses().map(|clauses| &clauses.filter);
        let is_update = write.operation == Operation::Update;
        WriteFacts {
            backend: self.conn.backend(),
            table: &entity.table,
            operation: write.operation,
            clauses: write.clauses(),
            is_captured: self.plan.is_captured,
            cascades: self.cascades.is_some(),
            needs_before_images: is_update
                && (entity.needs_old_rows() || write.may_change_key(entity)),
            needs_rows: self.mode == ResultMode::Rows,
            needs_result: self.needs_result(),
            names_one_key: filter.is_some_and(|filter| filter.names_one_key(entity)),
            keeps_its_only_key: is_update
                && filter.is_some_and(|filter| filter.is_only_a_key(entity))
                && !write.may_change_key(entity),
            fallback: self.fallback.map(Fallback::description),
        }
    }

    /// Runs a write without capturing it. If the caller wants its rows, that takes `RETURNING`.
    pub(super) async fn run_without_capture(&self) -> Result<Outcome, DbErr> {
        if self.mode != ResultMode::Rows {
            return Ok(Outcome::from_result(
                self.plan.write.execute(self.conn).await?,
            ));
        }
        let rows = self.query_all(self.returning()).await?;
        Ok(Outcome::from_rows(rows, self.mode))
    }

    /// Runs the caller's statement with `returning`, and buffers its rows.
    pub(super) async fn query_all(
        &self,
        returning: ReturningClause,
    ) -> Result<Vec<QueryResult>, DbErr> {
        let sql = self.plan.write.with_returning(returning);
        self.conn
            .query_all_raw(sql.into_statement(self.conn.backend()))
            .await
    }

    /// Describes the rows to lock before the statement with `clauses` runs.
    pub(super) fn target<'c>(&'c self, clauses: &'c Clauses) -> Result<Target<'c>, Error> {
        let mut target = target_of(self.conn, self.plan, clauses, self.mode, self.attempt)?;
        // Child rows are found by the values that they reference, which need not be in the key.
        target.reader.whole_rows |= self.cascades.is_some();
        Ok(target)
    }

    /// Locks and reads the captured rows that a write of `rows` will cascade to.
    pub(super) async fn find_dependent_rows(
        &self,
        rows: &mut Spool,
    ) -> Result<DependentRows, Failure> {
        let Some(cascades) = self.cascades else {
            return Ok(DependentRows::default());
        };
        let found = Box::pin(cascades.find_dependent_rows(self.conn, self.entity, rows)).await;
        found.map_err(|error| self.attempt.cascade_failure(error))
    }

    /// Plans the write of the `locked` rows, and returns it with its statement.
    pub(super) async fn plan_locked<'l>(
        &'l self,
        clauses: &'l Clauses,
        locked: &mut LockedRows,
        own_rows: OwnRows,
    ) -> Result<(LockedWrite<'l>, Clauses), DbErr> {
        let (entity, rows) = (self.entity, &mut locked.rows);
        let selection = Selection {
            facts: self.facts(),
            write: &self.plan.write,
            clauses,
            attempt: self.attempt,
            key: entity.key().map(|column| column.name.to_owned()).collect(),
            rows: rows.len() as u64,
            is_in_key_order: !self.has_returning() && rows.is_in_key_order()?,
            report: std::mem::take(&mut locked.report),
            own_rows,
        };
        let write = selection.plan(self.conn).await?;
        let statement = write.statement(&mut || {
            let keys = rows.keys(0..rows.len())?.into_iter();
            Ok(keys.map(|key| list_item(entity, &key)).collect())
        })?;
        Ok((write, statement))
    }

    /// Runs an UPDATE or DELETE with `RETURNING`, and decodes its rows with `reader`.
    pub(super) async fn query(
        &self,
        statement: Clauses,
        reader: Reader<'_>,
    ) -> Result<(Spool, Outcome), DbErr> {
        let Self { conn, entity, .. } = *self;
        let backend = conn.backend();
        let returning = if backend == DbBackend::Postgres && !statement.is_selectable() {
            // An unqualified column could also belong to a table of the `FROM` clause.
            let qualifier = self.plan.write.qualifier();
            let columns = entity.columns_to_read(reader.whole_rows);
            Query::returning()
                .exprs(columns.map(|column| column.aliased_select_expr(Some(&qualifier))))
        } else {
            entity.returning(backend, reader.whole_rows)
        };
        let is_buffered = self.mode == ResultMode::Rows || statement.filter.names_one_key(entity);
        let statement = statement.into_sql(Some(returning)).into_statement(backend);
        let (mut rows, mut outcome) = (Spool::default(), Outcome::default());
        if is_buffered {
            let returned = conn.query_all_raw(statement).await?;
            rows.extend(reader.read_all(&returned)?)?;
            outcome = Outcome::from_rows(returned, self.mode);
        } else {
            let mut add = |row| Ok(rows.push(reader.read(&row)?)?);
            conn.for_each_row(statement, &mut add).await?;
            outcome.affected = rows.len() as u64;
        }
        outcome.result = self.last_exec_result().await?;
        Ok((rows, outcome))
    }

    /// Returns the `ExecResult` of the write with `RETURNING` that has just run on SQLite, or
    /// `None` if the caller does not need it. The result is always `None` on PostgreSQL.
    ///
    /// SQLite [keeps the row count][changes] until the next `INSERT`, `UPDATE` or `DELETE`, so a
    /// statement that does nothing reports it. That cannot be a `SELECT`, because sqlx reports zero
    /// for [read-only statements][readonly] from 0.9.1 on.
    ///
    /// [changes]: https://www.sqlite.org/c3ref/changes.html
    /// [readonly]: https://www.sqlite.org/c3ref/stmt_readonly.html
    pub(super) async fn last_exec_result(&self) -> Result<Option<ExecResult>, DbErr> {
        if !self.needs_result() {
            return Ok(None);
        }
        // No other connection sees the `temp` schema, so this takes no lock.
        let no_op = "DROP INDEX IF EXISTS temp.hare_no_such_index";
        let no_op = Statement::from_string(DbBackend::Sqlite, no_op);
        self.conn.execute_raw(no_op).await.map(Some)
    }
}
