//! Decides whether a reader can continue from a position, or a failover or restore has invalidated
//! it.
//!
//! Only retention may have deleted the anchor. The events above the anchor can be missing, because
//! they may have been cancelled. Their sequences become unread again, in case they are reused.
//! Tested in `tests/it/feed/resuming.rs`.

use chrono::TimeDelta;

use super::missed::MissedReason;
use super::position::{Anchor, Position};
use super::sequences::Sequences;
use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;

/// An event counts as a reuse of its sequence if it is this much newer than the position.
/// Concurrent events are out of order by less, and a failover takes longer.
const REUSE_DELAY: TimeDelta = TimeDelta::seconds(1);

/// Returns the position from which to continue, or the reason why there is none.
///
/// `newest` is the highest sequence that the caller knows to have been committed.
pub(super) async fn validate(
    store: &Store,
    mut position: Position,
    newest: i64,
) -> Result<Result<Position, MissedReason>, Error> {
    let Position { anchor, progress } = &mut position;
    if !progress.is_complete {
        return Ok(Err(MissedReason::LateCommit));
    }
    let head = progress.unread.head();
    let last = store.last_through(head).await?;
    let mut stored = last;
    if last.is_none_or(|last| last.sequence != anchor.sequence) {
        stored = store.last_through(anchor.sequence).await?;
    }
    let stored = stored.filter(|event| event.sequence == anchor.sequence);
    let created_at = last.and_then(|last| last.created_at);
    let is_intact = last.map_or(0, |last| last.sequence) == head
        && (stored.is_some() || *anchor == Anchor::NONE)
        && progress.passed_until.is_some();
    let horizon = match is_intact {
        true => None,
        false => store.horizon_of_topics(&TopicFilter::default()).await?,
    };
    let has_reached = |time: Option<_>| horizon.is_some() && horizon >= time;
    let has_expired = has_reached(anchor.created_at.or(progress.passed_until));
    let is_valid = match (stored, progress.passed_until) {
        (Some(event), _) if !anchor.is(&event) => false,
        (_, Some(until)) => {
            let is_passed = last.is_some_and(|last| !progress.unread.contains(last.sequence));
            let is_reused = is_passed && created_at.is_some_and(|time| time - until > REUSE_DELAY);
            !is_reused && (stored.is_some() || *anchor == Anchor::NONE || has_expired)
        }
        // A position of 0.1.11 has at most a horizon to explain a missing event.
        (_, None) => {
            let has_none = *anchor == Anchor::NONE;
            let is_present = stored.is_some() || (has_none && progress.horizon.is_none());
            let is_last_known = last.is_none()
                || (has_none && created_at.is_some() && created_at <= progress.horizon);
            // Only a restore moves a horizon back, and deleting the anchor moves it forward.
            let is_explained =
                has_reached(progress.horizon) && (has_none || progress.horizon != horizon);
            (is_present && head <= newest) || (is_last_known && is_explained)
        }
    };
    if !is_valid {
        return Ok(Err(MissedReason::UnknownPosition));
    }
    if progress.passed_until.is_none() {
        *anchor = stored.iter().fold(Anchor::NONE, Anchor::or_later);
        progress.passed_until = Some(created_at.max(progress.horizon).unwrap_or_default());
    } else if !has_expired {
        let kept = last.map_or(0, |last| last.sequence).max(anchor.sequence);
        progress.unread = progress.unread.union(&Sequences::above(kept));
    }
    Ok(Ok(position))
}

/// Returns false if a restore has lost the latest event of `topics` that a pull has passed.
/// [`validate`] can take that for the retention of another topic.
pub(super) async fn has_survived(
    store: &Store,
    anchor: Anchor,
    topics: &TopicFilter,
) -> Result<bool, Error> {
    let stored = store.last_through(anchor.sequence).await?;
    match (
        stored.filter(|it| it.sequence == anchor.sequence),
        anchor.created_at,
    ) {
        (Some(event), _) => Ok(anchor.is(&event)),
        (None, Some(time)) => store.has_horizon_reached(topics, time).await,
        (None, None) => Ok(true),
    }
}
