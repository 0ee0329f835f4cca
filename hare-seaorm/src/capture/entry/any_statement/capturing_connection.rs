//! Decides whether a statement may produce events, and if so, runs it through the capture engine.

use sea_orm::sea_query::Query;
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::raw::check_indirect;
use super::target::target_entity;
use crate::capture::data::{AnyEntity, Column};
use crate::capture::engine::capture_off;
use crate::capture::engine::plan::Plan;
use crate::capture::engine::run::{Handled, run};
use crate::capture::engine::uncaptured::{self, StatementOutput, is_indirect};
use crate::capture::engine::write::{ResultMode, Write};
use crate::capture::engine::written_tables::check_query;
use crate::capture::schema::registry::resolve_table;
use crate::connection::{Conn, DataStatement, attribution};
use crate::context::is_capture_off;
use crate::error::{Error, PlainCall};
use crate::sql::Fragment;

/// A connection wrapper that captures inserts, updates and deletes, and passes all other statements
/// through.
#[derive(Clone, Copy)]
pub(crate) struct CapturingConnection<'a> {
    conn: Conn<'a>,
    source: EntitySource,
}

/// How a [`CapturingConnection`] determines the entity that a statement writes.
#[derive(Clone, Copy)]
enum EntitySource {
    /// Every statement comes from a builder of `entity`.
    Builder {
        entity: &'static AnyEntity,
        /// What the builder reads from the result of `execute`.
        mode: ResultMode,
    },
    /// The entity is looked up by the statement's table.
    Table,
}

/// What the caller of a statement expects back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReturnKind {
    /// An `ExecResult`, for `execute`.
    ExecResult,
    /// The returned rows, for `query_one` and `query_all`.
    Rows,
}

impl<'a> CapturingConnection<'a> {
    /// Wraps `db` for a builder of `entity`. Writes are captured even if `db` is SeaORM's own pool
    /// or transaction.
    ///
    /// `mode` is what the builder reads from the result of `execute`.
    pub(crate) fn for_builder(
        db: &'a impl ConnectionTrait,
        entity: &'static AnyEntity,
        mode: ResultMode,
    ) -> Self {
        Self {
            conn: Conn::new(db),
            source: EntitySource::Builder { entity, mode },
        }
    }

    /// Wraps `db` so that the entity of each statement is looked up by its table. Nothing is
    /// captured unless `db` [captures statements](Conn::captures_statements).
    pub(super) fn by_table(db: &'a impl ConnectionTrait) -> Self {
        Self {
            conn: Conn::new(db),
            source: EntitySource::Table,
        }
    }

    /// Returns the wrapped connection, which runs statements without capturing them.
    pub(super) fn conn(&self) -> Conn<'a> {
        self.conn
    }

    /// Runs `statement` and emits its events.
    ///
    /// Returns [`Handled::Passthrough`], without running the statement, if it cannot produce an
    /// event. The output of a captured statement is of the kind that `returns` requests.
    pub(super) async fn run(
        &self,
        statement: DataStatement<'_>,
        returns: ReturnKind,
    ) -> Result<Handled<StatementOutput>, DbErr> {
        let returns_rows = returns == ReturnKind::Rows;
        let result = self.plan_and_run(statement, returns_rows).await;
        result.map_err(|error| PlainCall::returning_rows(returns_rows).convert(error))
    }

    async fn plan_and_run(
        &self,
        statement: DataStatement<'_>,
        returns_rows: bool,
    ) -> Result<Handled<StatementOutput>, DbErr> {
        let is_from_builder = matches!(self.source, EntitySource::Builder { .. });
        if self.conn.is_mock() || (!is_from_builder && !self.conn.captures_statements()) {
            return Ok(Handled::Passthrough);
        }
        let Some(mut write) = Write::of(statement, self.conn.backend()) else {
            // The `WITH` clause of a query may write captured rows.
            if capture_off::checks_with_clauses(self.conn) {
                check_query(self.conn, statement).await?;
            }
            return Ok(Handled::Passthrough);
        };
        if capture_off::checks_with_clauses(self.conn) {
            write.check_with_clause(self.conn, is_from_builder).await?;
        }
        let table = match self.source {
            EntitySource::Builder { entity, .. } => &entity.table,
            EntitySource::Table if let Some(table) = write.tables.first() => table,
            EntitySource::Table => return Ok(Handled::Passthrough),
        };
        if is_capture_off() {
            let output = Box::pin(capture_off::run(self.conn, table, &write, returns_rows)).await?;
            return Ok(output.map_or(Handled::Passthrough, Handled::Captured));
        }
        let (entity, mode) = match self.source {
            EntitySource::Builder { entity, mode } => (entity, mode),
            EntitySource::Table => {
                let Some(captured) = resolve_table(self.conn, table).await? else {
                    // A write to an uncaptured table can still cascade to captured rows.
                    let cascades = uncaptured::look_up_cascades(self.conn, table, &write).await?;
                    if attribution::as_library(is_indirect(self.conn, table, &write)).await? {
                        let check = check_indirect(self.conn, statement, cascades.is_some());
                        attribution::as_library(check).await?;
                    }
                    let Some(cascades) = cascades else {
                        return Ok(Handled::Passthrough);
                    };
                    let output = uncaptured::run(self.conn, write, cascades, returns_rows).await?;
                    return Ok(Handled::Captured(output));
                };
                let entity = target_entity(self.conn, captured, statement)?;
                (entity, ResultMode::Result)
            }
        };
        let has_returning = !write.returning.is_empty();
        let mut returning_check = Ok(());
        if !is_from_builder {
            // The statement may say `public.loan` where the entity says `loan`, or vice versa.
            write.tables[0].clone_from(&entity.table);
            if returns_rows && has_returning {
                returning_check = check_returning(entity, &write, self.conn.backend());
            }
        }
        let Some(plan) = Plan::new(self.conn, entity, write).await? else {
            return Ok(Handled::Passthrough);
        };
        // Report an unsupported `RETURNING` clause only now that the write is known to be captured.
        // A statement that produces no events may have any clause.
        returning_check?;
        let output = if !returns_rows {
            let outcome = run(self.conn, plan, mode).await?;
            StatementOutput::Result(outcome.into_result(self.conn).await?)
        } else if has_returning {
            StatementOutput::Rows(run(self.conn, plan, ResultMode::Rows).await?.rows)
        } else {
            run(self.conn, plan, ResultMode::Count).await?;
            StatementOutput::Rows(Vec::new())
        };
        Ok(Handled::Captured(output))
    }
}

/// Fails with [`Error::Unsupported`] unless `write` has one of the `RETURNING` clauses that SeaORM
/// generates for `entity`.
///
/// Capture replaces the statement's `RETURNING` clause with its own, which returns every column of
/// the entity. The caller of a statement with a custom clause, such as `RETURNING id + 1`, would
/// therefore receive values that it did not request.
fn check_returning(entity: &AnyEntity, write: &Write, backend: DbBackend) -> Result<(), Error> {
    let requested = write.returning.as_str().trim_end();
    let returned = |column: &Column| column.typed.returning_expr(backend);
    // A custom `select_as` cast is not applied.
    let with_enum_cast = |column: &Column| column.typed.select_enum_as(returned(column));
    let with_all_casts = |column: &Column| column.cast_for_select(returned(column));
    let supported = [
        // All columns.
        Query::returning().exprs(entity.columns_to_read(true).map(with_all_casts)),
        // Only the primary key.
        Query::returning().exprs(entity.columns_to_read(false).map(with_all_casts)),
        // All columns, with a cast only on enums.
        Query::returning().exprs(entity.columns.iter().map(with_enum_cast)),
    ];
    let is_requested = |clause| Fragment::of_returning(clause, backend).as_str() == requested;
    if supported.into_iter().any(is_requested) {
        return Ok(());
    }
    Err(Error::unsupported(
        format!("a custom RETURNING clause in a statement on `{entity}`"),
        "capture uses RETURNING to build the events; use SeaORM's `exec_with_returning`, or read \
         the rows afterwards",
    ))
}
