//! Statements that run in the transaction of a writer or a consumer.

pub(crate) mod idempotency;
pub(crate) mod inbox;
pub(crate) mod insert;
pub(crate) mod not_before;
pub(crate) mod transaction_id;
