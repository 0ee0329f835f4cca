//! Statements that change an outbox for an operator or a cleanup, and the log of these operations.

pub(crate) mod cleanup;
pub(crate) mod dead_letters;
mod expiry;
#[cfg(feature = "dashboard")]
pub(crate) mod forms;
pub(crate) mod operations;
pub(crate) mod retry_requests;
mod retrying;
