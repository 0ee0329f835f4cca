//! Combines the results of a split insert on MySQL into the result that it has as one statement.
//!
//! Tested in `tests/databases/same_results/insert_ids.rs`.

use sea_orm::{DbBackend, ExecResult};

use crate::capture::data::AnyEntity;
use crate::capture::engine::find::RowOrKey;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::{ResultMode, Write};
use crate::connection::{Conn, LastResultUse};
use crate::error::Error;

/// Where the id in a statement's result comes from, in ascending order of
/// [precedence](https://dev.mysql.com/doc/c-api/8.4/en/mysql-insert-id.html).
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IdSource {
    /// The key of the last row, or of the row that it conflicted with. It is 0 if no row changed.
    #[default]
    LastRow,
    /// The last call of `LAST_INSERT_ID(expr)`.
    Function,
    /// The first generated key of an inserted row.
    Generated,
}

/// The rows that one or more statements inserted, and their combined result.
#[derive(Default)]
pub(super) struct InsertedRows {
    pub(super) rows: Vec<RowOrKey>,
    statements: usize,
    affected: u64,
    /// The result with the id that one statement for all rows would report.
    result: Option<ExecResult>,
    source: IdSource,
    has_reported_id: bool,
}

impl InsertedRows {
    /// Adds a statement that has just run on `conn`.
    pub(super) fn add(
        &mut self,
        conn: Conn<'_>,
        rows: Vec<RowOrKey>,
        result: ExecResult,
        source: IdSource,
    ) {
        self.rows.extend(rows);
        self.statements += 1;
        self.affected += result.rows_affected();
        self.has_reported_id |= result.last_insert_id() != 0;
        if source != IdSource::LastRow {
            conn.record_library_id(result.last_insert_id());
        }
        if self.source != IdSource::Generated && source >= self.source {
            (self.result, self.source) = (Some(result), source);
        }
        if self.source != IdSource::LastRow {
            let id = self.result.as_ref().map(ExecResult::last_insert_id);
            conn.record_own_id(id.filter(|id| *id != 0));
        }
    }

    /// Returns the `LAST_INSERT_ID()` that a split insert would have set as one statement.
    pub(super) fn id_of_split(&self) -> Option<u64> {
        let sets_id = self.statements > 1 && self.source != IdSource::LastRow;
        let id = self.result.as_ref().map(ExecResult::last_insert_id);
        id.filter(|id| sets_id && *id != 0)
    }

    /// Returns true if the combined result is the key of the last row, even if that row will not
    /// change. A statement for only that row would then report 0.
    pub(super) fn needs_last_key(&self) -> bool {
        self.source == IdSource::LastRow && self.has_reported_id
    }

    /// # Errors
    /// Fails if the caller needs one `ExecResult` for all rows and there were several statements.
    pub(super) fn into_outcome(
        self,
        entity: &AnyEntity,
        mode: ResultMode,
    ) -> Result<Outcome, Error> {
        if mode == ResultMode::Result && self.statements > 1 {
            return Err(Error::unsupported(
                format!("returning the result of a multi-statement insert of `{entity}`"),
                "this database does not report which rows were written by an upsert or by an \
                 insert that mixes explicit and generated keys, so the insert is split; use the \
                 entity's own `insert_many`, or one insert per kind of row",
            ));
        }
        let mut outcome = Outcome {
            affected: self.affected,
            result: self.result,
            ..Outcome::default()
        };
        if mode == ResultMode::Rows {
            outcome.add_reloaded_rows(self.rows)?;
        }
        Ok(outcome)
    }
}

/// Rejects an insert that is about to be split if it reads `LAST_INSERT_ID()`, which each part
/// could change for the next.
pub(super) fn reject_split_of_id_reader(entity: &AnyEntity, write: &Write) -> Result<(), Error> {
    if !LastResultUse::of(write.body.as_str(), DbBackend::MySql).reads_id {
        return Ok(());
    }
    Err(Error::unsupported(
        format!("`LAST_INSERT_ID()` in a multi-statement insert of `{entity}`"),
        "each statement could change its value; read the id first, and bind it as a value",
    ))
}
