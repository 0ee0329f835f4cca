//! The current schema of the tables that go with an outbox.
//!
//! The migration crate creates it. `tests/databases/grants.rs` tests that the two agree.

use super::table::{
    DELIVERY_COLUMNS, DELIVERY_TABLE, SCHEDULE_TABLE, SUBSCRIPTION_TABLE, TableNames,
};

/// An outbox, or one of the tables that go with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Table {
    /// An outbox or `hare_history`.
    Outbox,
    Subscription,
    Delivery,
    Schedule,
    Operation,
    Attempt,
    Horizon,
    RateLimit,
    Form,
    Inbox,
}

impl Table {
    /// The tables on which a task can have [needs](super::needs). An inbox checks its own table.
    pub(in crate::store) const VERIFIED: [Self; 9] = [
        Self::Outbox,
        Self::Subscription,
        Self::Delivery,
        Self::Schedule,
        Self::Operation,
        Self::Attempt,
        Self::Horizon,
        Self::RateLimit,
        Self::Form,
    ];

    pub(in crate::store) fn name(self, names: &TableNames) -> &str {
        match self {
            Self::Outbox => &names.name,
            Self::Subscription => SUBSCRIPTION_TABLE,
            Self::Delivery => DELIVERY_TABLE,
            Self::Schedule => SCHEDULE_TABLE,
            Self::Operation => "hare_operation",
            Self::Attempt => "hare_attempt",
            Self::Horizon => "hare_horizon",
            Self::RateLimit => "hare_rate_limit",
            Self::Form => "hare_form",
            Self::Inbox => "hare_inbox",
        }
    }

    /// Returns whether the table must be in the outbox's schema. Statements name the others without
    /// a schema.
    pub(in crate::store) fn is_with_outbox(self) -> bool {
        matches!(
            self,
            Self::Outbox | Self::Subscription | Self::Delivery | Self::Schedule
        )
    }

    /// Returns the columns to verify. Those of an outbox depend on its entity, so `check` has them.
    pub(in crate::store) fn columns(self) -> Vec<&'static str> {
        let columns = match self {
            Self::Outbox | Self::Inbox => "",
            Self::Subscription => {
                "id outbox name topics revision created_at served_at start_mode is_started \
                 start_position lease_token lease_until pending_copy disabled_at missed_since \
                 discard_before disabled_reason recent_attempts backfills has_gap"
            }
            Self::Delivery => return [&["subscription_id"][..], &DELIVERY_COLUMNS].concat(),
            Self::Schedule => {
                "outbox schedule_key sequence event_id late_events cause_id due_by earlier_causes"
            }
            Self::Operation => {
                "id outbox action topic operator reason events began_at holds_until ended_at \
                 ended_by delivered_at"
            }
            Self::Attempt => "id event_id attempt failed_at relay error",
            Self::Horizon => "outbox topic deleted_until",
            Self::RateLimit => "receiver empty_at_us",
            Self::Form => "id submitted_at claim result error",
        };
        columns.split_whitespace().collect()
    }

    /// Returns the columns to which relays and operators write free text, such as errors. A
    /// character set that rejects one would keep a relay from recording the outcome.
    pub(in crate::store) fn text_columns(self) -> &'static [&'static str] {
        match self {
            Self::Outbox | Self::Delivery => &["last_error", "leased_by"],
            Self::Operation => &["operator", "reason", "ended_by"],
            Self::Attempt => &["relay", "error"],
            Self::Subscription => &["recent_attempts"],
            _ => &[],
        }
    }
}
