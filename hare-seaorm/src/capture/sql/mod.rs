//! Inspects and edits SQL text. Nothing in this module does I/O.
//!
//! sea-query does not expose most parts of a statement, such as its condition, its rows or its
//! conflict clause. [`Clauses`] and [`InsertParts`] recover them from the rendered statement, a
//! [`Fragment`](crate::sql::Fragment).
//!
//! [`Script`] and [`redact_literals`] accept any SQL text, including raw SQL from the application.

mod assigned_value;
mod clauses;
mod clock;
pub(crate) mod definition;
mod inline;
mod insert_parts;
mod placeholders;
mod quote;
mod redact;
mod rewrite;
mod row_filter;
mod script;
mod subqueries;
mod volatility;
mod written_columns;
mod written_table;

pub(crate) use assigned_value::{may_change, table_after};
pub(crate) use clauses::Clauses;
pub(crate) use insert_parts::{Assignment, Conflict, InsertParts};
pub(crate) use placeholders::numbered_statement;
pub(crate) use quote::{MAX_IDENTIFIER_LEN, expr_text, literal, quoted, quoted_table, regclass};
pub(crate) use redact::redact_literals;
pub(crate) use row_filter::{MAX_LIMIT, RowFilter};
pub(crate) use script::{Call, Script, session_prefix_len, written_tables};
pub(crate) use subqueries::{Sources, with_locking_subqueries, without_shared_locks};
pub(crate) use volatility::{Volatility, reads_clock};
pub(crate) use written_columns::{WrittenColumns, assigned_columns};
pub use written_table::BypassKind;
pub(crate) use written_table::{Naming, WrittenTable};
