//! The indexes that the statements on an outbox table rely on, for `capture::check` to verify.
//!
//! The migration crate creates them. `tests/capture/check.rs` tests that the two agree.

use sea_orm::DbBackend;

/// An index that an outbox table needs. Unique indexes are needed for correctness, and the others
/// for performance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NeededIndex {
    pub(crate) columns: Vec<&'static str>,
    /// Whether the index enforces uniqueness. Without it, duplicate rows could be written.
    pub(crate) is_unique: bool,
    /// Whether the index is partial: it covers only the rows that its queries need.
    pub(crate) is_partial: bool,
}

/// The columns of the index of pending events on MySQL, which has no partial indexes.
pub(in crate::store) const PENDING_COLUMNS: [&str; 4] = [
    "published_at",
    "dead_lettered_at",
    "next_attempt_at",
    "sequence",
];

/// The columns of the lane index on MySQL.
pub(in crate::store) const LANE_COLUMNS: [&str; 3] = ["ordering_key", "published_at", "sequence"];

/// The columns of the partial lane index on PostgreSQL and SQLite.
pub(crate) const PARTIAL_LANE_COLUMNS: [&str; 2] = ["ordering_key", "sequence"];

/// The columns of the optional index that finds previous events in an outbox.
pub(crate) const PREVIOUS_COLUMNS: [&str; 3] = ["ordering_key", "topic", "sequence"];

/// The columns of the corresponding index of `hare_delivery`.
pub(in crate::store) const PREVIOUS_DELIVERY_COLUMNS: [&str; 4] =
    ["ordering_key", "topic", "subscription_id", "sequence"];

/// Returns the indexes that an outbox table needs. `conflict_columns` are the columns that make an
/// idempotency key unique. They need a unique index, unless the list is empty.
pub(crate) fn needed_indexes(
    backend: DbBackend,
    conflict_columns: &[&'static str],
) -> Vec<NeededIndex> {
    let index = |columns: &[&'static str]| NeededIndex {
        columns: columns.to_vec(),
        is_unique: false,
        is_partial: false,
    };
    let unique = |columns: &[&'static str]| NeededIndex {
        is_unique: true,
        ..index(columns)
    };
    let partial = |columns: &[&'static str]| NeededIndex {
        is_partial: true,
        ..index(columns)
    };
    let mut needed = vec![unique(&["id"])];
    if !conflict_columns.is_empty() {
        needed.push(unique(conflict_columns));
    }
    if backend == DbBackend::MySql {
        needed.extend([index(&PENDING_COLUMNS), index(&LANE_COLUMNS)]);
    } else {
        needed.extend([
            partial(&["next_attempt_at", "sequence"]),
            partial(&PARTIAL_LANE_COLUMNS),
            partial(&["published_at"]),
            partial(&["dead_lettered_at"]),
        ]);
    }
    needed
}
