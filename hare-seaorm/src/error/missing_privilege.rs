//! The `GRANT` that an error names for a missing privilege.
//!
//! The statement has a placeholder for the role. PostgreSQL's error does not name it, and has
//! aborted the transaction in which `SET LOCAL ROLE` may have chosen it.
//!
//! Tested in `tests/databases/rights.rs`.

use sea_orm::DbErr;

use super::database::{contains_name, denial_message, is_denied};
use super::missing_table::library_table_in;

/// An outbox or history table into which a statement inserts events.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EventTable<'a> {
    pub(crate) schema: Option<&'a str>,
    pub(crate) name: &'a str,
    /// What the statement needs, as `GRANT` lists it.
    pub(crate) privileges: &'static str,
}

impl EventTable<'_> {
    /// Returns the problem and its fix, if `error` denies access to the table or to the sequence of
    /// a `serial` column.
    pub(crate) fn explain_denial(self, error: &DbErr) -> Option<String> {
        let message = denial_message(error)?;
        let sequence = format!("{}_sequence_seq", self.name);
        let (grant, object) = if contains_name(message, self.name) {
            (format!("{} ON", self.privileges), self.name)
        } else if contains_name(message, &sequence) {
            ("USAGE ON SEQUENCE".to_owned(), sequence.as_str())
        } else {
            return None;
        };
        let (quote, caution) = if is_denied(error) {
            ("`", "")
        } else {
            ("\"", PUBLIC_ROLE_CAUTION)
        };
        let parts = self.schema.into_iter().chain([object]);
        let parts = parts.map(|it| [quote, &it.replace(quote, &quote.repeat(2)), quote].concat());
        Some(format!(
            "this role cannot write events to `{}` ({message}): run GRANT {grant} {} TO \
             <role>{caution}",
            self.name,
            Vec::from_iter(parts).join(".")
        ))
    }
}

const PUBLIC_ROLE_CAUTION: &str = "; for a public role such as `authenticated`, that lets its \
    clients forge events, so write as a role of the application that is a member of it";

/// Returns the problem and its fix, if `error` denies access to one of the library's tables.
pub(super) fn explain(error: &DbErr) -> Option<String> {
    let table = library_table_in(denial_message(error)?)?;
    Some(format!(
        "this role lacks a privilege on `{table}`: run GRANT <privileges> ON {table} TO <role>, as \
         the manual's page on privileges lists"
    ))
}
