//! The privileges that each task needs on the library's tables.
//!
//! Invariant: the grants in `docs/reference/privileges.md` cover the tasks of their roles. Tested
//! in `tests/databases/grants.rs`.

use std::ops::{BitOr, BitOrAssign};

use self::Command::{Delete, Insert, Select, Update};
use super::schema::Table;

/// A command on a table, which needs the privilege of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    Select,
    Insert,
    Update,
    Delete,
}

impl Command {
    pub(in crate::store) const ALL: [Self; 4] = [Select, Insert, Update, Delete];

    pub(in crate::store) fn keyword(self) -> &'static str {
        match self {
            Select => "SELECT",
            Insert => "INSERT",
            Update => "UPDATE",
            Delete => "DELETE",
        }
    }
}

/// A set of privileges on an outbox and the tables that go with it. Combine tasks with `|`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Needs(u64);

impl Needs {
    /// Reading events and their topics.
    pub(crate) const EVENTS: Self = Self(0).and(Table::Outbox, &[Select]);

    /// A live feed or a tail, which must notice deleted events.
    pub(crate) const FEED: Self = Self::EVENTS.and(Table::Horizon, &[Select]);

    /// Counting and listing the events of an outbox and its subscriptions.
    pub(crate) const STATUS: Self = Self::EVENTS
        .and(Table::Subscription, &[Select])
        .and(Table::Delivery, &[Select]);

    /// Listing pauses, and waiting for a subscription.
    pub(crate) const PAUSES: Self = Self::STATUS.and(Table::Operation, &[Select]);

    /// Showing why an event is undelivered.
    pub(crate) const SHOW: Self = Self::PAUSES.and(Table::Attempt, &[Select]);

    /// The dashboard's pages. Each of its actions has further needs.
    #[cfg(feature = "dashboard")]
    pub(crate) const DASHBOARD: Self = Self::SHOW.and(Table::Schedule, &[Select]);

    /// A replay, which leaves out the events that can still be cancelled.
    pub(crate) const REPLAY: Self = Self::STATUS.and(Table::Schedule, &[Select]);

    /// Every relay. It deletes a debounced value that fails after it was replaced.
    pub(crate) const RELAY: Self = Self(0)
        .and(Table::Outbox, &[Select, Update, Delete])
        .and(Table::Subscription, &[Select])
        .and(Table::Schedule, &[Select])
        .and(Table::Operation, &[Select])
        .and(Table::Attempt, &[Select, Insert, Delete]);

    /// Serving or changing subscriptions. The horizon shows the topics of direct relays.
    pub(crate) const SUBSCRIPTIONS: Self = Self(0)
        .and(Table::Outbox, &[Select, Update])
        .and(Table::Subscription, &Command::ALL)
        .and(Table::Delivery, &Command::ALL)
        .and(Table::Horizon, &[Select]);

    /// Writing failure events, `hare.disabled` events, or the events of a backfill.
    pub(crate) const ENQUEUE: Self = Self(0).and(Table::Outbox, &[Insert]);

    pub(crate) const RATE_LIMIT: Self = Self(0).and(Table::RateLimit, &[Select, Insert, Update]);

    /// Pausing topics, and recording an operator's action.
    pub(crate) const RECORD: Self = Self::EVENTS.and(Table::Operation, &[Select, Insert, Update]);

    /// Submitting a form of the dashboard.
    #[cfg(feature = "dashboard")]
    pub(crate) const FORM: Self = Self(0).and(Table::Form, &[Select, Insert, Update]);

    /// Retrying, resending or dead-lettering events, which is always recorded.
    pub(crate) const RETRY: Self = Self(Self::STATUS.0 | Self::RECORD.0)
        .and(Table::Outbox, &[Update])
        .and(Table::Delivery, &[Update]);

    /// Deleting events with their failed attempts.
    pub(crate) const DELETE: Self = Self::STATUS
        .and(Table::Outbox, &[Update, Delete])
        .and(Table::Delivery, &[Delete])
        .and(Table::Attempt, &[Select, Delete])
        .and(Table::Horizon, &[Select, Insert, Update]);

    /// Retention and cleanups, which also remove the schedule keys of deleted events.
    pub(crate) const CLEANUP: Self = Self::DELETE.and(Table::Schedule, &[Select, Update, Delete]);

    /// Cancelling a scheduled event.
    pub(crate) const CANCEL: Self = Self::STATUS
        .and(Table::Outbox, &[Update, Delete])
        .and(Table::Delivery, &Command::ALL)
        .and(Table::Schedule, &Command::ALL);

    const fn and(self, table: Table, privileges: &[Command]) -> Self {
        match privileges {
            [] => self,
            [first, rest @ ..] => Self(self.0 | bit(table, *first)).and(table, rest),
        }
    }

    pub(in crate::store) fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns the privileges that are needed on `table`.
    pub(in crate::store) fn on(self, table: Table) -> Vec<Command> {
        let is_needed = |privilege: &Command| self.0 & bit(table, *privilege) != 0;
        Command::ALL.into_iter().filter(is_needed).collect()
    }
}

const fn bit(table: Table, privilege: Command) -> u64 {
    1 << (table as usize * Command::ALL.len() + privilege as usize)
}

impl BitOr for Needs {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Needs {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}
