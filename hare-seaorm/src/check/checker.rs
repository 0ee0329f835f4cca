//! The state and the helpers that the individual checks share.

use std::fmt;

use itertools::Itertools;
use sea_orm::DbErr;

use super::causes::{Case, Causes};
use super::report::{Level, Report};
use crate::capture::data::table_name::{TableName, same_name, table_ref};
use crate::connection::{Conn, Extension};
use crate::outbox;
use crate::store::catalog::{column_names, is_detached};
use crate::store::sql::table::TableNames;

/// Runs checks on one connection and collects their findings.
///
/// The checks are methods, defined in the sibling modules. They add their findings to `report`, and
/// only return an error if a query fails.
pub(super) struct Checker<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) report: Report,
    causes: Causes,
    /// `None` until a check asks for the [extensions](Self::extensions).
    extensions: Option<Vec<Extension>>,
}

impl<'a> Checker<'a> {
    pub(super) fn new(conn: Conn<'a>) -> Self {
        Self {
            conn,
            report: Report::default(),
            causes: Causes::default(),
            extensions: None,
        }
    }

    /// Returns the complete report. Until then, `report` has only the first case of each cause.
    pub(super) fn finish(mut self) -> Report {
        self.causes.list_other_cases(&mut self.report);
        self.report
    }

    /// Returns the installed PostgreSQL extensions. Only the first call queries the database.
    pub(super) async fn extensions(&mut self) -> Result<Vec<Extension>, DbErr> {
        if self.extensions.is_none() {
            self.extensions = Some(Extension::installed(self.conn).await?);
        }
        Ok(self.extensions.clone().unwrap_or_default())
    }

    pub(super) async fn has_citus(&mut self) -> Result<bool, DbErr> {
        Ok(self.extensions().await?.contains(&Extension::Citus))
    }

    /// Reports a finding that can repeat for each entity, table or column. `message` describes this
    /// `case`. Cases with an equal `cause` share one finding, so they must have the same fix.
    pub(super) fn add_case(&mut self, level: Level, cause: &str, case: Case, message: String) {
        self.causes
            .add(&mut self.report, level, cause, case, message);
    }

    /// Returns the column names of a table. The list is empty if the table does not exist.
    pub(super) async fn existing_columns(&self, table: &TableName) -> Result<Vec<String>, DbErr> {
        if is_detached(self.conn, table.schema.as_deref()).await? {
            return Ok(Vec::new());
        }
        column_names(self.conn, &self.names_of(table)).await
    }

    /// Returns the names with which the statements of `store` refer to `table`.
    pub(super) fn names_of(&self, table: &TableName) -> TableNames {
        TableNames::of::<outbox::Entity>(self.conn.backend()).in_table(table_ref(table))
    }

    /// Returns the `required` columns that are not among the `existing` ones.
    pub(super) fn missing_columns<'c>(
        &self,
        existing: &[String],
        required: &[&'c str],
    ) -> Vec<&'c str> {
        let backend = self.conn.backend();
        let exists = |name: &str| {
            existing
                .iter()
                .any(|column| same_name(column, name, backend))
        };
        required
            .iter()
            .copied()
            .filter(|name| !exists(name))
            .collect()
    }
}

/// Formats names for a message: each in backticks, separated by commas.
pub(super) fn format_names(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).join(", ")
}
