//! The columns that the write returns, from which the events are built.

use std::iter::repeat;

use sea_orm::sea_query::{Expr, Query, ReturningClause};

use crate::capture::data::{AnyEntity, Column, Payload};
use crate::capture::engine::postgres::json::json_of;
use crate::capture::engine::write::ResultMode;

/// The columns of the CTE `hare_written`, which holds the rows that the write returns.
///
/// A column can be returned in two versions, so the CTE names its columns by position: `now_0`,
/// `now_1` and so on for `written`, followed by `before_0` and so on for `old`.
pub(super) struct ReturnedColumns<'e> {
    /// The columns that are returned for [`RowVersion::Written`].
    written: Vec<&'e Column>,
    /// The columns that are returned for [`RowVersion::Old`]. Empty unless the write is an UPDATE
    /// whose events have a before image, or whose old and new rows are compared.
    old: Vec<&'e Column>,
}

/// A version of a row that the write returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowVersion {
    /// The row of a plain `RETURNING`: the new row of an INSERT or UPDATE, or the deleted row.
    Written,
    /// The row as it was before an UPDATE.
    Old,
}

impl<'e> ReturnedColumns<'e> {
    /// Returns the columns of the written row that the caller and the events need.
    ///
    /// These are all columns if the caller wants rows. Otherwise they are the primary key and the
    /// columns of the before and after images, if events contain images. The sources of the
    /// entity's `outbox_columns`, its tenant and its ordering key are always included.
    pub(super) fn new(entity: &'e AnyEntity, mode: ResultMode) -> Self {
        let written: Vec<&Column> = if mode == ResultMode::Rows {
            entity.columns.iter().collect()
        } else {
            let mut columns: Vec<&Column> = entity.key().collect();
            if entity.payload != Payload::Keys {
                columns.extend(entity.image_columns().filter(|column| !column.is_key));
            }
            columns
        };
        let mut returned = Self {
            written,
            old: Vec::new(),
        };
        let sources = entity.outbox_columns().map(|(_, source)| source);
        returned.add(RowVersion::Written, sources.chain(entity.routing_columns()));
        returned
    }

    /// Adds each of `columns` that is not yet returned in this `version`.
    pub(super) fn add(&mut self, version: RowVersion, columns: impl Iterator<Item = &'e Column>) {
        let list = match version {
            RowVersion::Written => &mut self.written,
            RowVersion::Old => &mut self.old,
        };
        for column in columns {
            if list.iter().all(|other| other.name != column.name) {
                list.push(column);
            }
        }
    }

    /// Returns the write's `RETURNING` clause: the written columns, the old columns, then `extra`.
    ///
    /// `written_expr` returns the expression for a written column. Old columns need PostgreSQL 18.
    pub(super) fn returning_clause(
        &self,
        written_expr: impl Fn(&Column) -> Expr,
        extra: Option<Expr>,
    ) -> ReturningClause {
        let written = self.written.iter().map(|column| written_expr(column));
        let old = self
            .old
            .iter()
            .map(|column| column.aliased_select_expr(Some("old")));
        Query::returning().exprs(written.chain(old).chain(extra))
    }

    /// Returns the columns and their versions, in the order of the `RETURNING` clause.
    pub(super) fn columns(&self) -> impl Iterator<Item = (RowVersion, &'e Column)> {
        let written = repeat(RowVersion::Written).zip(self.written.iter().copied());
        written.chain(repeat(RowVersion::Old).zip(self.old.iter().copied()))
    }

    /// Returns the quoted names of the columns, in the order of the `RETURNING` clause.
    pub(super) fn aliases(&self) -> impl Iterator<Item = String> {
        let written = (0..self.written.len()).map(|index| RowVersion::Written.alias(index));
        let old = (0..self.old.len()).map(|index| RowVersion::Old.alias(index));
        written.chain(old)
    }

    /// Returns SQL that reads a column from `hare_written`, or `None` if it is not returned.
    pub(super) fn value(&self, version: RowVersion, column: &Column) -> Option<String> {
        let columns = match version {
            RowVersion::Written => &self.written,
            RowVersion::Old => &self.old,
        };
        let index = columns.iter().position(|other| other.name == column.name)?;
        Some(format!("\"hare_written\".{}", version.alias(index)))
    }

    /// Returns SQL for the JSON form of a column of `hare_written`.
    ///
    /// Returns `None` if the column is not returned or can only be encoded in Rust.
    pub(super) fn json(&self, version: RowVersion, column: &Column) -> Option<String> {
        let value = self.value(version, column)?;
        json_of(column.kind.as_ref()?, &value)
    }
}

impl RowVersion {
    /// Returns the quoted name in `hare_written` of this version's column at `index`.
    fn alias(self, index: usize) -> String {
        let prefix = match self {
            Self::Written => "now",
            Self::Old => "before",
        };
        format!("\"{prefix}_{index}\"")
    }
}
