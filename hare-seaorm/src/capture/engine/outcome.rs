//! The result of a captured write.

use sea_orm::{ConnectionTrait, DbErr, ExecResult, FromQueryResult, QueryResult, Statement};

use super::find::RowOrKey;
use super::write::ResultMode;
use crate::capture::data::Row;
use crate::capture::declaration::CapturedEntity;
use crate::connection::Conn;
use crate::error::Error;

/// The result of a captured write. The [`ResultMode`] determines which fields are filled.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// The rows of the `RETURNING` clause. Empty unless the mode is [`ResultMode::Rows`].
    pub(crate) rows: Vec<QueryResult>,
    /// The rows as they were read back after the write. They are needed if the database has no
    /// `RETURNING`, or if a foreign key may have changed the rows again after they were returned.
    pub(super) reloaded_rows: Vec<Row>,
    /// The number of affected rows.
    pub(crate) affected: u64,
    /// The driver's result, if the write produced one. A statement with `RETURNING` produces rows
    /// instead; see [`into_result`](Self::into_result).
    pub(crate) result: Option<ExecResult>,
}

impl Outcome {
    /// Counts the rows of a `RETURNING` clause, and keeps them only if `mode` requires it.
    pub(super) fn from_rows(rows: Vec<QueryResult>, mode: ResultMode) -> Self {
        let keeps_rows = mode == ResultMode::Rows;
        Self {
            affected: rows.len() as u64,
            rows: if keeps_rows { rows } else { Vec::new() },
            ..Self::default()
        }
    }

    pub(super) fn from_result(result: ExecResult) -> Self {
        Self {
            affected: result.rows_affected(),
            result: Some(result),
            ..Self::default()
        }
    }

    /// Adds rows that were read back after the write. Entries that are only a key are skipped.
    ///
    /// # Errors
    /// Returns an error if the model cannot represent a row, because it holds a MySQL zero date.
    pub(super) fn add_reloaded_rows(&mut self, rows: Vec<RowOrKey>) -> Result<(), Error> {
        for row in rows.into_iter().filter_map(RowOrKey::into_row) {
            row.reject_zero_date()?;
            self.reloaded_rows.push(row);
        }
        Ok(())
    }

    /// Converts the outcome of a single-row write into the entity's model. Returns `None` if no row
    /// was written.
    ///
    /// A reloaded row takes precedence over a returned one, because it is more recent.
    pub(crate) fn into_model<E: CapturedEntity>(mut self) -> Result<Option<E::Model>, DbErr> {
        match (self.reloaded_rows.pop(), self.rows.pop()) {
            (Some(row), _) => Ok(Some(row.into_model::<E>()?)),
            (None, Some(row)) => E::Model::from_query_result(&row, "").map(Some),
            (None, None) => Ok(None),
        }
    }

    /// Converts the outcome into SeaORM's `ExecResult`.
    ///
    /// Normally returns the write's own result. On PostgreSQL, a write with `RETURNING` has no
    /// result. `ExecResult` has no public constructor, so this method then runs a SELECT that
    /// reports the same row count.
    pub(crate) async fn into_result(self, conn: Conn<'_>) -> Result<ExecResult, DbErr> {
        if let Some(result) = self.result {
            return Ok(result);
        }
        // PostgreSQL reports the number of selected rows as the number of affected rows.
        let sql = format!("SELECT FROM generate_series(1, {})", self.affected);
        conn.execute_raw(Statement::from_string(conn.backend(), sql))
            .await
    }
}
