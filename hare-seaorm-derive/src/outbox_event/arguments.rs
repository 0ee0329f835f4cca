//! Parses the arguments of `#[outbox_event(...)]` into typed values with spans.
//!
//! [`super::conflict`] checks the columns in `conflict(...)` against the struct's fields.

use darling::Result;
use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use syn::{Ident, Path};

use crate::crate_path::CratePath;
use crate::diagnostics::Report;
use crate::keys::{Key, for_each_argument};

const ARGUMENT_NAMES: [&str; 6] = [
    "conflict",
    "crate",
    "hooks",
    "schema_name",
    "table_name",
    "wakeup",
];

/// The parsed arguments of `#[outbox_event(...)]`.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    pub(super) crate_path: CratePath,
    /// Empty if the argument is missing or invalid.
    pub(super) table_name: String,
    pub(super) schema_name: Option<String>,
    /// The function that creates the outbox's wakeup. With `None`, relays rely on polling.
    pub(super) wakeup: Option<Path>,
    /// With `None`, the unique index covers only `idempotency_key`.
    pub(super) conflict: Option<ConflictArgument>,
    /// Whether the user implements `ActiveModelBehavior`.
    pub(super) hooks: bool,
}

/// The `conflict(...)` argument, which lists the columns of the unique index on idempotency keys.
#[derive(Debug)]
pub(super) struct ConflictArgument {
    /// The span of the `conflict` key.
    pub(super) span: Span,
    pub(super) columns: Vec<Ident>,
}

impl Arguments {
    /// Parses the arguments. An invalid argument is reported to `errors` and keeps its default.
    pub(super) fn parse(arguments: TokenStream, errors: &mut Accumulator) -> Self {
        let mut parsed = Self::default();
        match for_each_argument(arguments, |key, errors| parsed.apply(key, errors)) {
            // After an error, do not report a missing `table_name` as well. The invalid argument
            // may be a misspelled `table_name`.
            Err(error) => errors.push(error),
            Ok(()) if parsed.table_name.is_empty() => errors.report(
                Span::call_site(),
                "missing argument `table_name`: `#[outbox_event(table_name = \"...\")]`",
            ),
            Ok(()) => {}
        }
        parsed
    }

    /// Stores the value of one argument. Fails if the argument is unknown or malformed.
    fn apply(&mut self, key: &Key, errors: &mut Accumulator) -> Result<()> {
        match key.name.as_str() {
            "table_name" => self.table_name = key.non_blank_string()?,
            "schema_name" => self.schema_name = Some(key.non_blank_string()?),
            "wakeup" => self.wakeup = Some(key.path("function")?),
            "crate" => self.crate_path = key.crate_path()?,
            "conflict" => {
                self.conflict = Some(ConflictArgument {
                    span: key.span,
                    columns: key.idents("tenant_id, idempotency_key")?,
                });
            }
            "hooks" => self.hooks = key.flag(errors),
            _ => return Err(key.unknown_error("argument", &ARGUMENT_NAMES)),
        }
        Ok(())
    }
}
