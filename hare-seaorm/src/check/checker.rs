//! The state and the helpers that the individual checks share.

use std::fmt;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use super::catalog;
use super::causes::{Case, Causes};
use super::report::{Level, Report};
use crate::capture::data::table_name::{TableName, same_name};
use crate::connection::Conn;

/// Runs checks on one connection and collects their findings.
///
/// The checks are methods, defined in the sibling modules. They add their findings to `report`, and
/// only return an error if a query fails.
pub(super) struct Checker<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) report: Report,
    causes: Causes,
}

impl<'a> Checker<'a> {
    pub(super) fn new(conn: Conn<'a>) -> Self {
        Self {
            conn,
            report: Report::default(),
            causes: Causes::default(),
        }
    }

    /// Reports a finding that can repeat for each entity, table or column. `message` describes this
    /// `case`. Cases with an equal `cause` share one finding, so they must have the same fix.
    pub(super) fn add_case(&mut self, level: Level, cause: &str, case: Case, message: String) {
        self.causes
            .add(&mut self.report, level, cause, case, message);
    }

    /// Returns the column names of a table. The list is empty if the table does not exist.
    pub(super) async fn existing_columns(&self, table: &TableName) -> Result<Vec<String>, DbErr> {
        if self.is_detached(table.schema.as_deref()).await? {
            return Ok(Vec::new());
        }
        catalog::columns(self.conn, table).await
    }

    /// Returns true if `schema` is a SQLite database that is not attached. Queries on it fail.
    pub(super) async fn is_detached(&self, schema: Option<&str>) -> Result<bool, DbErr> {
        match schema {
            Some(schema) if self.conn.backend() == DbBackend::Sqlite => {
                Ok(!catalog::sqlite_has_database(self.conn, schema).await?)
            }
            _ => Ok(false),
        }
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
