//! Checks `outbox_columns(...)`, which copies fields of the captured row to its outbox.
//!
//! The macro cannot see the outbox's fields. The generated code names each target field, so the
//! compiler reports one that is missing or has the wrong type.

use darling::Result;
use darling::error::Accumulator;
use syn::Ident;

use super::columns::{Column, ModelField};
use super::selection::resolve_entry;
use crate::attributes::OutboxColumnEntry;
use crate::diagnostics;
use crate::outbox_event::standard_column_names;
use crate::sea_orm::default_variant;
use crate::syntax::ident_name;

/// A valid entry of `outbox_columns(...)`.
#[derive(Debug)]
pub(super) struct CopiedColumn {
    /// The field of the outbox.
    pub(super) target: Ident,
    /// The variant of the outbox's `Column` enum.
    pub(super) target_variant: Ident,
    pub(super) source: Column,
}

/// Resolves `entries`. An invalid entry is reported and skipped.
pub(super) fn copied_columns(
    entries: &[OutboxColumnEntry],
    fields: &[ModelField],
    errors: &mut Accumulator,
) -> Vec<CopiedColumn> {
    entries
        .iter()
        .filter_map(|entry| errors.handle(resolve(entry, fields)))
        .collect()
}

/// Checks one entry and finds its source among `fields`.
fn resolve(entry: &OutboxColumnEntry, fields: &[ModelField]) -> Result<CopiedColumn> {
    let reject = |ident: &Ident, message: String| Err(diagnostics::error(ident.span(), message));
    let target_name = ident_name(&entry.target);
    let source_name = ident_name(&entry.source);
    if standard_column_names().contains(&target_name) {
        let message = format!(
            "`{target_name}` is a built-in column of the outbox; copy the field to a custom \
             column, as in `outbox_columns(my_column = {source_name})`"
        );
        return reject(&entry.target, message);
    }
    let Some(target_variant) = default_variant(&target_name, entry.target.span()) else {
        let message = format!("cannot derive a `Column` variant name from `{target_name}`");
        return reject(&entry.target, message);
    };
    let columns = resolve_entry(&entry.source, fields)?;
    let [source] = columns.as_slice() else {
        let message =
            format!("relation `{source_name}` has several columns; copy each one separately");
        return reject(&entry.source, message);
    };
    if source.is_sensitive {
        let message = format!(
            "cannot copy `{}` to the outbox, because it is marked `sensitive`; remove the mark, or \
             store a derived value with `extend`",
            source.field_name
        );
        return reject(&entry.source, message);
    }
    Ok(CopiedColumn {
        target: entry.target.clone(),
        target_variant,
        source: source.clone(),
    })
}
