//! Finds a [`DeliveryError`] inside another error.
//!
//! Downcasting each source is not enough. A boxed `anyhow::Error`, and a variant with `thiserror`'s
//! [`transparent`](https://docs.rs/thiserror/2/thiserror/#details), forward `Display` and `source`
//! to the error that they hold, so that error is never in the chain itself. Forwarding `Display` is
//! what all wrappers have in common. The search therefore formats the chain, and a `DeliveryError`
//! reports that it is being formatted.
//!
//! SeaORM's `TransactionError` has no `source`, and is generic, so it cannot be downcast. It
//! forwards `Debug`, which reaches the sources of the error inside. It also forwards `{:#}`, with
//! which an `anyhow::Error` prints its causes.
//!
//! Tested in `tests/subscriptions/handlers/wrapped_errors.rs`.

use std::cell::Cell;
use std::error::Error as StdError;

use super::DeliveryError;
use crate::logs::{add_cause, error_chain};

thread_local! {
    static IS_SEARCHING: Cell<bool> = const { Cell::new(false) };
    static FOUND: Cell<Option<DeliveryError>> = const { Cell::new(None) };
}

type AnyError = dyn StdError + 'static;

/// Returns a copy of the outermost `DeliveryError` in `error`, with only the text of its source.
pub(super) fn find(error: &AnyError) -> Option<DeliveryError> {
    search(|| error_chain(error)).or_else(|| {
        let last = last_transaction_error(error)?;
        search(|| format!("{last:#?}"))
    })
}

/// Returns the text of `error` and its sources, including those inside a `TransactionError`.
pub(super) fn with_causes(error: &AnyError) -> String {
    let mut text = error_chain(error);
    if let Some(last) = last_transaction_error(error) {
        let inner = search(|| format!("{last:#?}")).map(|inner| inner.unredacted_text());
        let causes = format!("{last:#}: {}", inner.unwrap_or_default());
        causes.split(": ").for_each(|it| add_cause(&mut text, it));
    }
    text
}

/// Returns the last of the sources of `error`, if it is or forwards to a closure's
/// `TransactionError`.
fn last_transaction_error(error: &AnyError) -> Option<&AnyError> {
    let last = std::iter::successors(Some(error), |&error| error.source()).last();
    // Only the alternate form has a line break here, and no quoted text can contain one.
    last.filter(|last| format!("{last:#?}").contains("Transaction(\n"))
}

/// Returns a copy of the first `DeliveryError` that `format` formats.
fn search(format: impl FnOnce() -> String) -> Option<DeliveryError> {
    FOUND.set(None);
    IS_SEARCHING.set(true);
    drop(format());
    IS_SEARCHING.set(false);
    FOUND.take()
}

/// Ends a running search with `error`.
pub(super) fn report_formatted(error: &DeliveryError) {
    if IS_SEARCHING.replace(false) {
        FOUND.set(Some(error.with_text_only()));
    }
}
