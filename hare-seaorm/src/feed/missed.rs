//! The reasons for which a listener may have missed events.

use std::fmt;

/// Why a reader may have missed events. See [`FeedItem::Missed`](super::FeedItem::Missed) and
/// [`Pulled::Reload`](super::Pulled::Reload).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MissedReason {
    /// The listener fell behind by more than the feed's [`buffer`](super::LiveFeed::buffer).
    Lagged,
    /// The position is malformed, belongs to another outbox, or was lost in a failover or restore.
    UnknownPosition,
    /// Retention or a cleanup may have deleted events before the listener could read them.
    Deleted,
    /// A long, blocked or remote transaction may have committed untracked events. See
    /// [late commits](crate::feed#late-commits).
    LateCommit,
    /// The database reuses sequences after a failover or restore. Events that the listener has
    /// received may no longer exist.
    SequencesReused,
    /// An event has a value that does not fit the outbox's model, and was skipped.
    Undecodable,
    /// The database kept failing while the listener resumed, the feed's server was a replica for a
    /// while, or the feed's task has ended.
    Interrupted,
    /// An event was [erased](crate::history::erase) before the listener read it, and was skipped.
    Erased,
    /// The position passed to [`pull`](super::LiveFeed::pull) is empty, so this is the first load.
    NoPosition,
    /// The position passed to [`pull`](super::LiveFeed::pull) belongs to other topics.
    TopicsChanged,
}

impl fmt::Display for MissedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lagged => "the listener fell behind",
            Self::UnknownPosition => "the position is not one of this outbox",
            Self::Deleted => "events may have been deleted before they were read",
            Self::LateCommit => "a long transaction may have committed events that were not read",
            Self::SequencesReused => "the database was restored or has failed over",
            Self::Undecodable => "an event could not be decoded",
            Self::Interrupted => "the feed was interrupted",
            Self::Erased => "an event was erased before it was read",
            Self::NoPosition => "the reader has no position yet",
            Self::TopicsChanged => "the position belongs to other topics",
        })
    }
}
