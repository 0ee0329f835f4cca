//! Finds a [`DeliveryError`] inside another error.
//!
//! Downcasting each source is not enough. A boxed `anyhow::Error`, and a variant with `thiserror`'s
//! [`transparent`](https://docs.rs/thiserror/2/thiserror/#details), forward `Display` and `source`
//! to the error that they hold, so that error is never in the chain itself. Forwarding `Display` is
//! what all wrappers have in common. The search therefore formats the chain, and a `DeliveryError`
//! reports that it is being formatted.
//!
//! Tested in `tests/it/subscriptions/handlers/wrapped_errors.rs`.

use std::cell::Cell;
use std::error::Error as StdError;

use super::DeliveryError;
use crate::logs::Chain;

thread_local! {
    static IS_SEARCHING: Cell<bool> = const { Cell::new(false) };
    static FOUND: Cell<Option<DeliveryError>> = const { Cell::new(None) };
}

/// Returns a copy of the outermost `DeliveryError` in `error`, without its source.
pub(super) fn find(error: &(dyn StdError + 'static)) -> Option<DeliveryError> {
    FOUND.set(None);
    IS_SEARCHING.set(true);
    drop(Chain(error).to_string());
    IS_SEARCHING.set(false);
    FOUND.take()
}

/// Ends a running search with `error`.
pub(super) fn report_formatted(error: &DeliveryError) {
    if IS_SEARCHING.replace(false) {
        FOUND.set(Some(error.without_source()));
    }
}
