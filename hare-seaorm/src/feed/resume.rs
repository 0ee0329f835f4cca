//! Reads the events that a resuming listener has missed.
//!
//! These are the events that are unread at the listener's position, and that the feed had already
//! read when the listener joined. They are all committed, so no gaps need to be tracked. The feed
//! queues all other events, including late commits.
//!
//! Invariant: a notice precedes every event whose position lies beyond the loss. A client that
//! disconnects before the notice therefore gets it again. Tested in `tests/it/feed/`.
//!
//! Invariant: every statement runs under one of the feed's permits, so any number of listeners can
//! resume without exhausting the pool. Tested in `tests/it/feed/bounds.rs`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use tokio::sync::{Semaphore, oneshot};

use super::deleted::{UnreadSince, may_be_deleted};
use super::filter::Candidate;
use super::item::FeedItem;
use super::missed::MissedReason;
use super::paging::{MAX_PAGE_EVENTS, Pager};
use super::position::{Anchor, Position, Progress, Step};
use super::queue::Queue;
use super::sequences::Sequences;
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::feed::{Columns, Scan, ScannedRow, Visibility};
use crate::store::history::horizon::Horizon;

/// The maximum size of the payloads in a page of several events. It is smaller than the feed's,
/// because each resuming listener holds a page of its own.
const MAX_PAGE_BYTES: usize = 1024 * 1024;

/// The maximum number of sequences that one query covers. It limits the cost of a rare topic.
const MAX_SPAN: i64 = 10_000;

/// How often a page is tried before the listener gets a notice instead, and the delay in between.
const MAX_ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the items that take a listener from `position` to the feed's progress `joined`.
pub(super) fn resume<M: OutboxEvent>(
    store: Store,
    permits: Arc<Semaphore>,
    queue: Arc<Queue<M>>,
    position: Position,
    joined: Progress,
) -> BoxStream<'static, FeedItem<M>> {
    let resume = Resume {
        store,
        permits,
        queue,
        pager: Pager::of_events(MAX_PAGE_EVENTS, MAX_PAGE_BYTES),
        unverified: Some(position.anchor),
        since: UnreadSince::default(),
        has_reported_erasure: false,
        remaining: position.progress.unread.through(joined.unread.head()),
        is_done: false,
        step: Arc::new(Step {
            before: position.progress,
            after: joined,
        }),
    };
    let pages = stream::unfold(resume, |mut resume| async move {
        if resume.is_done {
            return None;
        }
        let items = resume.next_page().await;
        Some((stream::iter(items), resume))
    });
    pages.flatten().boxed()
}

#[derive(Clone)]
struct Resume<M: OutboxEvent> {
    store: Store,
    /// Limits the concurrent statements of all resuming listeners of the feed.
    permits: Arc<Semaphore>,
    /// Only its filter is used.
    queue: Arc<Queue<M>>,
    pager: Pager,
    /// The position's anchor, until it has been found in the outbox.
    unverified: Option<Anchor>,
    since: UnreadSince,
    has_reported_erasure: bool,
    remaining: Sequences,
    is_done: bool,
    step: Arc<Step>,
}

impl<M: OutboxEvent> Resume<M> {
    async fn next_page(&mut self) -> Vec<FeedItem<M>> {
        for attempt in 1..=MAX_ATTEMPTS {
            match self.read_page_with_permit().await {
                Ok(items) => return items,
                Err(error) => tracing::warn!(
                    name: "hare.feed_resume_failed",
                    outbox = self.store.outbox(),
                    error = %Chain(&error),
                    "failed to read the events for a resuming listener"
                ),
            }
            if attempt < MAX_ATTEMPTS {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        self.give_up(MissedReason::Interrupted)
    }

    /// Ends with a notice. The remaining events are skipped, because the listener reloads anyway.
    fn give_up(&mut self, reason: MissedReason) -> Vec<FeedItem<M>> {
        self.is_done = true;
        vec![FeedItem::Missed(reason)]
    }

    /// Waits for a permit and reads a page. `self` is unchanged after an error.
    async fn read_page_with_permit(&mut self) -> Result<Vec<FeedItem<M>>, Error> {
        let mut next = self.clone();
        let (mut reply, replied) = oneshot::channel();
        // A separate task releases the permit even if the listener is no longer polled. It is not
        // aborted with the listener, because its statement would keep running without a permit.
        tokio::spawn(async move {
            let _permit = tokio::select! {
                biased;
                () = reply.closed() => return,
                // The semaphore is never closed.
                permit = Arc::clone(&next.permits).acquire_owned() => permit,
            };
            let outcome = next.read_page().await;
            // Sending fails only if the listener was dropped.
            drop(reply.send(outcome.map(|items| (next, items))));
        });
        let (next, items) = replied.await.map_err(|_| Error::Retryable {
            what: "resuming a listener",
            reason: "its task has panicked, or its runtime has shut down".to_owned(),
            source: None,
        })??;
        *self = next;
        Ok(items)
    }

    async fn read_page(&mut self) -> Result<Vec<FeedItem<M>>, Error> {
        if let Some(anchor) = self.unverified {
            if let Some(reason) = self.verify(anchor).await? {
                return Ok(self.give_up(reason));
            }
            self.since = UnreadSince::read(&self.store, &self.step.before).await?;
            // This check only avoids a useless scan. The one after each scan detects the loss.
            if may_be_deleted(&self.store, &self.queue.filter.topics, self.since).await? {
                return Ok(self.give_up(MissedReason::Deleted));
            }
            self.unverified = None;
        }
        let end = self.window_end().await?;
        let (rows, read_through) = self.scan(end).await?;
        if may_be_deleted(&self.store, &self.queue.filter.topics, self.since).await? {
            return Ok(self.give_up(MissedReason::Deleted));
        }
        self.remaining = self.remaining.after(read_through);
        self.is_done = self.remaining.ranges().is_empty();
        let mut items = Vec::new();
        for row in &rows {
            let candidate = Candidate::<M>::decode(row, &self.step, self.store.outbox());
            items.extend(self.queue.filter.select(&candidate));
        }
        // All of these events are committed already, so one reload covers them.
        items.retain(|item| {
            !matches!(item, FeedItem::Missed(MissedReason::Erased))
                || !std::mem::replace(&mut self.has_reported_erasure, true)
        });
        Ok(items)
    }

    /// Returns the last sequence of the next scan, whose span starts at the oldest remaining event.
    async fn window_end(&self) -> Result<i64, Error> {
        let scan = Scan::new(self.remaining.ranges(), Columns::Keys, 1);
        let oldest = self.store.scan(&scan, Visibility::Committed).await?.pop();
        Ok(oldest.map_or(i64::MAX, |row| {
            row.key.sequence.saturating_add(MAX_SPAN - 1)
        }))
    }

    /// Reads the first remaining events up to `end` that have one of the listener's topics. Returns
    /// them, and the last sequence that they cover.
    async fn scan(&mut self, end: i64) -> Result<(Vec<ScannedRow>, i64), Error> {
        let window = self.remaining.through(end);
        let scan = Scan {
            topics: self.queue.filter.topics.clone(),
            ..Scan::new(window.ranges(), self.pager.columns(), self.pager.limit())
        };
        let mut rows = self.store.scan(&scan, Visibility::Committed).await?;
        let is_full = rows.len() == scan.limit;
        // The feed queues the events that it had not read when the listener joined.
        let is_wanted = |row: &ScannedRow| !self.step.after.unread.contains(row.key.sequence);
        let last = self
            .pager
            .fill(&self.store, &mut rows, is_full, &is_wanted)
            .await?;
        rows.retain(is_wanted);
        Ok((rows, last.unwrap_or(end)))
    }

    /// Returns the reason why the listener cannot resume from its position, if there is one.
    async fn verify(&self, anchor: Anchor) -> Result<Option<MissedReason>, Error> {
        if !self.step.before.is_complete {
            return Ok(Some(MissedReason::LateCommit));
        }
        let before = &self.step.before;
        let mut is_anchored = anchor == Anchor::NONE && before.horizon.is_none();
        if anchor != Anchor::NONE
            && let Some(event) = self.store.refs_down_from(anchor.sequence, 1).await?.pop()
            && event.sequence == anchor.sequence
        {
            if Anchor::new(event.sequence, event.id) != anchor {
                return Ok(Some(MissedReason::UnknownPosition));
            }
            is_anchored = true;
        }
        // The table can have grown since the listener joined, and a restore can have shortened it.
        let newest = self.store.newest_sequence().await?;
        if is_anchored && before.unread.head() <= newest.min(self.step.after.unread.head()) {
            return Ok(None);
        }
        if self.has_only_expired(anchor).await? {
            return Ok(None);
        }
        // A restore cannot be ruled out. The horizon only selects the reason.
        let since = UnreadSince::read(&self.store, before).await?;
        let is_deleted = may_be_deleted(&self.store, &self.queue.filter.topics, since).await?;
        Ok(Some(if is_deleted {
            MissedReason::Deleted
        } else {
            MissedReason::UnknownPosition
        }))
    }

    /// Returns true if retention explains why the position has no anchor in the outbox, and no
    /// stored event can have reused a sequence that the position skips.
    async fn has_only_expired(&self, anchor: Anchor) -> Result<bool, Error> {
        let before = &self.step.before;
        let last = self
            .store
            .refs_down_from(before.unread.head(), 1)
            .await?
            .pop();
        let is_last_known = last.is_none_or(|event| {
            anchor == Anchor::NONE
                && event.created_at.is_some()
                && event.created_at <= before.horizon
        });
        let horizon = self
            .store
            .horizon_of_topics(&TopicFilter::default())
            .await?;
        // Only a restore moves a horizon back, and deleting the anchor would have moved it forward.
        let is_explained = |time| match anchor {
            Anchor::NONE => Some(time) >= before.horizon,
            _ => Some(time) > before.horizon,
        };
        Ok(is_last_known && matches!(horizon, Horizon::At(time) if is_explained(time)))
    }
}
