//! The state and the helpers that the individual checks share.

use std::fmt;

use itertools::Itertools;
use sea_orm::DbErr;

use super::causes::{Case, Causes};
use super::report::{Level, Report};
use super::tables::{Table, Tables};
use crate::capture::data::table_name::{TableName, same_name, table_ref};
use crate::connection::{Conn, Extension};
use crate::outbox;
use crate::store::sql::table::TableNames;

/// Runs checks on one connection and collects their findings.
///
/// The checks are methods, defined in the sibling modules. They only return an error if a query
/// fails.
pub(super) struct Checker<'a> {
    pub(super) conn: Conn<'a>,
    /// Whether a relay is starting. It then omits the checks that it repeats while it runs.
    pub(super) is_relay: bool,
    /// Whether the application may write through `conn`. Otherwise, the findings that depend on the
    /// writer's role or kind of connection do not apply.
    pub(super) is_writer: bool,
    causes: Causes,
    tables: Tables,
    has_citus: Option<bool>,
}

impl<'a> Checker<'a> {
    pub(super) fn new(conn: Conn<'a>) -> Self {
        Self {
            conn,
            is_relay: false,
            is_writer: true,
            causes: Causes::default(),
            tables: Tables::default(),
            has_citus: None,
        }
    }

    pub(super) fn finish(self) -> Report {
        self.causes.into_report()
    }

    /// Returns true if the application writes through a plain SeaORM connection.
    pub(super) fn is_plain_writer(&self) -> bool {
        self.is_writer && !self.conn.captures_statements()
    }

    /// Returns true if Citus is installed. Only the first call queries the database.
    pub(super) async fn has_citus(&mut self) -> Result<bool, DbErr> {
        if self.has_citus.is_none() {
            self.has_citus = Some(Extension::Citus.is_installed(self.conn).await?);
        }
        Ok(self.has_citus == Some(true))
    }

    pub(super) fn add(&mut self, level: impl Into<Level>, message: impl Into<String>) {
        self.causes.add(level.into(), message.into());
    }

    /// Reports a finding that can repeat for each entity, table or column. `message` describes this
    /// `case`. Cases with an equal `cause` share one finding, so they must have the same fix.
    pub(super) fn add_case(
        &mut self,
        level: impl Into<Level>,
        cause: &str,
        case: Case,
        message: String,
    ) {
        self.causes.add_case(level.into(), cause, case, message);
    }

    /// Reads the definitions of several tables at once, for later calls of [`table`](Self::table).
    pub(super) async fn read_tables(&mut self, names: Vec<&TableName>) -> Result<(), DbErr> {
        self.tables.read(self.conn, names).await
    }

    /// Returns the definition of a table. Only the first call for a table queries the database.
    pub(super) async fn table(&mut self, name: &TableName) -> Result<Table, DbErr> {
        self.read_tables(vec![name]).await?;
        Ok(self.tables.get(name))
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
        let mut missing = required.to_vec();
        missing.retain(|name| !existing.iter().any(|it| same_name(it, name, backend)));
        missing
    }
}

/// Formats names for a message: each in backticks, separated by commas.
pub(super) fn format_names(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).join(", ")
}
