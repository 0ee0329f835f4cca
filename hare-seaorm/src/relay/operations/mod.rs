//! The operator tasks that need no delivery.

pub(super) mod cleanup;
pub(super) mod dead_letters;
pub(super) mod descriptions;
pub(super) mod outbox_handle;
pub(super) mod retry;
