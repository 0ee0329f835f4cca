//! SQL text, independent of any table. No I/O.
//!
//! A [`Fragment`] is text with bound values. `store::sql` builds fragments from templates, and
//! `capture::sql` takes apart those that sea-query renders. [`Tokenizer`] scans text, and
//! [`TokenCursor`] parses its tokens.

mod dialect;
mod fragment;
mod token_cursor;
mod tokens;
mod value;

pub(crate) use dialect::{Dialect, Escapes, MysqlServer};
pub(crate) use fragment::{Fragment, PARAMETER_MARKER, is_select, starts_with_keyword};
pub(crate) use token_cursor::{QualifiedName, TokenCursor};
pub(crate) use tokens::{Token, Tokenizer, is_in_word};
pub(crate) use value::as_integer;
