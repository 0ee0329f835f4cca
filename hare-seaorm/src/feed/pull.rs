//! Reads the events that follow a position, without a listener.
//!
//! Invariant: a pull removes from the position exactly the [settled](super::settled) sequences that
//! it has read, so successive pulls neither repeat nor skip an event. It stops before the position
//! would have more gaps than its text can hold. Tested in `tests/it/feed/pull.rs`.

use serde::{Deserialize, Serialize};

use super::cursor::Cursor;
use super::deleted::{Loss, find_loss, next_horizon, unread_since};
use super::filter::{Candidate, Filter};
use super::missed::MissedReason;
use super::paging::{MAX_PAGE_BYTES, Pager};
use super::position::{Anchor, MAX_GAPS, Position, Selection};
use super::sequences::Sequences;
use super::settled::Settled;
use super::validity::{has_survived, validate};
use super::writers::GRACE;
use crate::error::Error;
use crate::outbox::{self, OutboxEvent};
use crate::store::Store;
use crate::store::sql::conventions::future_horizon::is_ahead;

/// The maximum number of events in a page.
pub(super) const MAX_LIMIT: usize = 10_000;

/// The maximum number of times that one pull reads events. It limits the cost of a rare topic.
const MAX_READS: usize = 64;

/// The result of [`LiveFeed::pull`](super::LiveFeed::pull). `M` is the model of the outbox.
#[derive(Debug, Clone)]
#[must_use = "the next pull needs the position"]
pub enum Pulled<M = outbox::Model> {
    /// The next events. Store their effects together with `position`.
    Events {
        /// The events, in the order in which to apply them. The list can be empty.
        events: Vec<M>,
        /// The position after these events. It can advance even if there are none.
        position: String,
        /// When to pull again.
        status: PullStatus,
    },
    /// The events do not suffice to update the reader's copy. Load the data, replace the copy, and
    /// continue from `position`.
    ///
    /// The next pages can have changes that the load already contains. Each is followed by all
    /// later changes of its row, so applying them in order is harmless.
    Reload {
        /// The position from which to continue after the load.
        position: String,
        /// Why the reader must load the data.
        reason: MissedReason,
    },
}

/// Whether more events follow a [page](Pulled::Events). It serialises in snake case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PullStatus {
    /// More events may be available. Pull again at once.
    More,
    /// Further events, or a reload, may be blocked until an open transaction has ended. Pull again
    /// after a delay.
    Waiting,
    /// The reader has all events that committed before the call.
    CaughtUp,
}

/// One call of [`LiveFeed::pull`](super::LiveFeed::pull).
pub(super) struct Pull<'a> {
    pub(super) store: &'a Store,
    pub(super) settled: &'a mut Settled,
    pub(super) filter: &'a Filter,
    pub(super) limit: usize,
}

impl Pull<'_> {
    pub(super) async fn run<M: OutboxEvent>(mut self, text: &str) -> Result<Pulled<M>, Error> {
        let store = self.store;
        self.settled.check_server(store).await?;
        let digest = self.filter.digest();
        let anchor = Anchor::NONE;
        let selection = Selection::split(text).map_or(Selection { digest, anchor }, |it| it.0);
        let reason = match Position::parse(text) {
            Some(_) if selection.digest != digest => MissedReason::TopicsChanged,
            Some(position) => match self.page(position, selection).await? {
                Ok(page) => return Ok(page),
                Err(reason) => reason,
            },
            None if text.trim().is_empty() => MissedReason::NoPosition,
            None => MissedReason::UnknownPosition,
        };
        Ok(match self.position_for_load().await? {
            Some((position, anchor)) => Pulled::Reload {
                position: Selection { digest, anchor }.text(&position),
                reason,
            },
            None => Pulled::Events {
                events: Vec::new(),
                position: text.to_owned(),
                status: PullStatus::Waiting,
            },
        })
    }

    /// Returns the position after all committed events and the anchor of its selection, unless a
    /// transaction is untracked.
    async fn position_for_load(&mut self) -> Result<Option<(Position, Anchor)>, Error> {
        let (store, topics) = (self.store, &self.filter.topics);
        let horizon = store.horizon_of_topics(topics).await?;
        if let Some(horizon) = horizon
            && is_ahead(horizon, store.current_time().await?)
        {
            return Err(Error::unsupported(
                "pulling events that a relay deletes on delivery",
                "the reader would have to reload all the time; keep these topics for at least a \
                 minute with `Retention`, or leave them out of `topics`",
            ));
        }
        let mut position = Cursor::start(store, GRACE).await?.position();
        let progress = &mut position.progress;
        if !progress.is_complete {
            return Ok(None);
        }
        // Otherwise, the sequences of expired events would later look like a loss.
        let newest = store.newest_committed().await?;
        let committed = newest.map_or(0, |event| event.sequence);
        let passed = progress
            .unread
            .through(progress.unread.head().min(committed));
        self.settled.refresh(store, newest).await?;
        let (closed, _) = self.settled.among(store, &passed).await?;
        progress.unread = progress.unread.without(&closed);
        // The load covers every event that has committed by now, also a deleted one.
        progress.horizon = next_horizon(store, progress).await?;
        progress.horizon = unread_since(store, progress).await?;
        progress.passed_until = progress.passed_until.max(horizon);
        let last = store.last_of_topics(topics, progress.unread.head()).await?;
        let mut anchor = Anchor::NONE;
        anchor.created_at = horizon;
        let anchor =
            (last.iter().filter(|it| it.created_at > horizon)).fold(anchor, Anchor::or_later);
        Ok((progress.unread.ranges().len() <= MAX_GAPS + 1).then_some((position, anchor)))
    }

    /// Returns the page after `position`, or the reason for a reload.
    async fn page<M: OutboxEvent>(
        &mut self,
        position: Position,
        mut selection: Selection,
    ) -> Result<Result<Pulled<M>, MissedReason>, Error> {
        let store = self.store;
        let newest = store.newest_committed().await?;
        let head = newest.map_or(0, |event| event.sequence);
        let is_dated = position.progress.passed_until.is_some();
        let mut position = match validate(store, position, head).await? {
            Ok(position) => position,
            Err(reason) => return Ok(Err(reason)),
        };
        if !has_survived(store, selection.anchor, &self.filter.topics).await? {
            return Ok(Err(MissedReason::UnknownPosition));
        }
        if !is_dated {
            position.progress.horizon = unread_since(store, &position.progress).await?;
        }
        let before = position.progress.clone();
        let (mut events, mut status) = (Vec::new(), PullStatus::CaughtUp);
        if !before.unread.through(head).is_empty() {
            self.settled.refresh(store, newest).await?;
            let anchor = &mut selection.anchor;
            status = match self.read(&mut position, anchor, head, &mut events).await? {
                Ok(status) => status,
                Err(reason) => return Ok(Err(reason)),
            };
        }
        if position.progress.unread != before.unread {
            if let Some(last) = store.last_through(position.progress.unread.head()).await?
                && !position.progress.unread.contains(last.sequence)
            {
                position.pass(&last);
            }
            position.progress.horizon = unread_since(store, &position.progress).await?;
        }
        let (topics, after) = (&self.filter.topics, &mut position.progress);
        let end = (status == PullStatus::CaughtUp).then_some(head);
        match find_loss(store, topics, &before, after, end).await? {
            Loss::Likely => return Ok(Err(MissedReason::Deleted)),
            Loss::Undecided if end.is_some() => status = PullStatus::Waiting,
            _ => {}
        }
        after.committed = end.unwrap_or(head.max(before.committed));
        let position = selection.text(&position);
        Ok(Ok(Pulled::Events {
            events,
            position,
            status,
        }))
    }

    /// Fills `events` from the sequences up to `head`, and advances `position` and `anchor`.
    async fn read<M: OutboxEvent>(
        &mut self,
        position: &mut Position,
        anchor: &mut Anchor,
        head: i64,
        events: &mut Vec<M>,
    ) -> Result<Result<PullStatus, MissedReason>, Error> {
        let (store, filter) = (self.store, self.filter);
        // Each limit is a statement of its own, so use few different ones.
        let mut pager = Pager::of_events(self.limit.next_power_of_two(), MAX_PAGE_BYTES);
        let (mut readable, mut status) = (Sequences::default(), PullStatus::More);
        let mut bytes = 0;
        for _ in 0..MAX_READS {
            if readable.is_empty() {
                let unread = &position.progress.unread;
                let (settled, end) = self.settled.among(store, &unread.through(head)).await?;
                let blocked = first_blocked(unread, &settled);
                readable = settled.through(blocked.map_or(end, |first| first - 1));
                status = match blocked {
                    Some(_) => PullStatus::Waiting,
                    None if end >= head => PullStatus::CaughtUp,
                    None => PullStatus::More,
                };
            }
            let (rows, mut end) = pager
                .read(store, &readable, &filter.topics, &|_| true)
                .await?;
            for row in &rows {
                if events.len() == self.limit {
                    end = row.key.sequence - 1;
                    break;
                }
                position.pass(&row.key);
                if row.topic().is_some_and(|topic| !filter.includes(&topic)) {
                    continue;
                }
                *anchor = anchor.or_later(&row.key);
                match Candidate::decode(row, store.outbox(), |event: M| event) {
                    Candidate::Event(event) => {
                        bytes += event.payload().as_str().len();
                        events.push(event);
                    }
                    Candidate::Addressed => {}
                    Candidate::Erased(_) => return Ok(Err(MissedReason::Erased)),
                    Candidate::Undecodable(_) => return Ok(Err(MissedReason::Undecodable)),
                }
            }
            position.progress.unread = position.progress.unread.without(&readable.through(end));
            readable = readable.after(end);
            if readable.is_empty() && status != PullStatus::More {
                return Ok(Ok(status));
            }
            if events.len() == self.limit || bytes >= MAX_PAGE_BYTES {
                break;
            }
        }
        Ok(Ok(PullStatus::More))
    }
}

/// Returns the first of the `settled` sequences that would leave too many gaps in `unread`.
fn first_blocked(unread: &Sequences, settled: &Sequences) -> Option<i64> {
    let mut ranges = unread.ranges().len();
    for &(first, last) in settled.ranges() {
        // A page can end inside this range, and then both of its ends are unread.
        ranges += usize::from(unread.contains(first - 1));
        if ranges > MAX_GAPS + 1 {
            return Some(first);
        }
        ranges -= usize::from(!unread.contains(last.saturating_add(1)));
    }
    None
}
