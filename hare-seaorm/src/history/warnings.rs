//! Warns about results that may be incomplete, but that are too often correct to refuse.

use std::any::TypeId;

use crate::capture::AnyEntity;
use crate::logs::KeyedWarningLatch;

pub(super) const UNREADABLE_ROW: &str = "the row could not be read, so `at` assumes that it has not \
    changed since its last event; check that the role can read the table, and the entity decode it";

pub(super) const FORMER_TEMPLATE: &str = "the entity has events from before its current \
    `ordering_key` template, which a lookup by row omits; use `history::with_key` to find them";

pub(super) const UNKNOWN_FORMER_KEY: &str = "an update set the primary key, and its event does not \
    show the former key; if the key changed, also pass the former one to `history::with_key`";

/// Logs that a history of this entity may be incomplete, once per process and `problem`.
pub(super) fn warn_incomplete(entity: &AnyEntity, problem: &'static str) {
    static LATCH: KeyedWarningLatch<(TypeId, &str)> = KeyedWarningLatch::new();
    if LATCH.allows((entity.id, problem)) {
        tracing::warn!(
            name: "hare.history_incomplete",
            model = %entity.label,
            problem,
            "a row's history may be incomplete"
        );
    }
}
