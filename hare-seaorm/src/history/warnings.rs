//! Warns about results that may be incomplete, but that are too often correct to refuse.

use std::any::TypeId;

use crate::capture::AnyEntity;
use crate::logs::KeyedWarningLatch;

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
