//! The state and the operations that all kinds of write share during one attempt.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{Expr, ReturningClause};
use sea_orm::{DbBackend, DbErr, QueryResult};

use super::errors::TooManyRows;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::cascade::{DependentRows, find_dependent_rows};
use crate::capture::engine::find::keys::chunk_rows;
use crate::capture::engine::find::{Reader, RowOrKey};
use crate::capture::engine::mark;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::{ResultMode, Write};
use crate::capture::schema::lookup::Cascades;
use crate::connection::Conn;

/// The context of one attempt at a write, which runs in one transaction or savepoint.
pub(super) struct Writer<'w> {
    pub(super) conn: Conn<'w>,
    pub(super) entity: &'static AnyEntity,
    /// The foreign keys that the write triggers, if they lead to captured rows.
    pub(super) cascades: Option<&'w Cascades>,
    pub(super) mode: ResultMode,
}

impl<'w> Writer<'w> {
    /// Returns a reader for whole rows if the caller or the events need them, and for keys
    /// otherwise.
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader {
            conn: self.conn,
            entity: self.entity,
            whole_rows: self.mode.needs_whole_rows(self.entity),
        }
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

    /// Returns the [`mark`] for a statement that also changes the rows of `cascade`.
    pub(super) fn mark(&self, cascade: &DependentRows) -> Option<Expr> {
        mark::expr(self.conn, cascade.entities().chain([self.entity]))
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

    /// Returns `true` if the write's own statement can provide the result that the caller wants.
    ///
    /// Returns `false` if the caller wants the written rows and the database has no `RETURNING`.
    /// The rows then have to be read separately, even if the write produces no events.
    pub(super) fn can_run_without_capture(&self) -> bool {
        self.mode != ResultMode::Rows || self.has_returning()
    }

    /// Runs a write without capturing it. Requires
    /// [`can_run_without_capture`](Self::can_run_without_capture).
    pub(super) async fn run_without_capture(&self, write: &Write) -> Result<Outcome, DbErr> {
        if self.mode != ResultMode::Rows {
            return Ok(Outcome::from_result(write.execute(self.conn).await?));
        }
        let rows = self.query_rows(write.clone(), self.returning()).await?;
        Ok(Outcome::from_rows(rows, self.mode))
    }

    /// Runs a write with a `RETURNING` clause and returns its rows.
    ///
    /// # Errors
    /// Fails with [`TooManyRows`] if there are more than [`chunk_rows`] rows, so that the write
    /// can be repeated in batches. The limit does not apply if the caller wants all rows, or needs
    /// the `ExecResult` of one statement. All rows have to stay in memory in the first case, and
    /// the write cannot be split in the second.
    pub(super) async fn query_rows(
        &self,
        mut write: Write,
        returning: ReturningClause,
    ) -> Result<Vec<QueryResult>, DbErr> {
        write.and_where(mark::expr(self.conn, [self.entity]));
        write.set_returning(returning);
        if self.mode == ResultMode::Rows || self.needs_result() {
            return write.query_all(self.conn).await;
        }
        let rows = self
            .conn
            .query_at_most(write.statement(), chunk_rows())
            .await?;
        Ok(rows.ok_or(TooManyRows)?)
    }

    /// Returns `true` if a batch of locked rows needs no statement. That is the case for an empty
    /// batch, unless the caller wants an `ExecResult`, which only running a statement can produce.
    pub(super) fn can_skip_batch(&self, rows: &[RowOrKey]) -> bool {
        rows.is_empty() && !self.needs_result()
    }

    /// Locks and reads the captured rows that a write of `rows` will cascade to.
    ///
    /// This is not an `async fn`, because the future must not borrow `rows`: `Row` is not `Sync`,
    /// so such a future would not be `Send`.
    pub(super) fn find_dependent_rows(
        &self,
        rows: &[RowOrKey],
    ) -> BoxFuture<'w, Result<DependentRows, DbErr>> {
        let rows = rows.iter().filter_map(RowOrKey::row);
        find_dependent_rows(self.cascades, self.conn, rows)
    }
}

/// How an attempt runs an UPDATE or DELETE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// Write all rows with one statement where `RETURNING` provides what the events need. This can
    /// fail with [`TooManyRows`].
    Whole,
    /// Lock the rows first, and write them in batches of keys.
    ByKeys,
}
