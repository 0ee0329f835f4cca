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

use super::deleted::unread_since;
use super::filter::Candidate;
use super::item::FeedItem;
use super::missed::MissedReason;
use super::paging::{MAX_PAGE_EVENTS, Pager};
use super::position::{Anchor, Position, Progress, Step};
use super::queue::Queue;
use super::sequences::Sequences;
use super::validity::validate;
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::store::Store;
use crate::store::feed::ScannedRow;

/// The maximum size of the payloads in a page of several events. It is smaller than the feed's,
/// because each resuming listener holds a page of its own.
const MAX_PAGE_BYTES: usize = 1024 * 1024;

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
        has_reported_erasure: false,
        anchor: position.anchor,
        remaining: None,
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
    has_reported_erasure: bool,
    anchor: Anchor,
    /// The sequences that are left to read. `None` until the position has been validated.
    remaining: Option<Sequences>,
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
        let (next, items) = replied.await.map_err(|_| {
            let reason = "its task has panicked, or its runtime has shut down";
            Error::retryable("resuming a listener", reason)
        })??;
        *self = next;
        Ok(items)
    }

    async fn read_page(&mut self) -> Result<Vec<FeedItem<M>>, Error> {
        let remaining = match self.remaining.take() {
            Some(remaining) => remaining,
            None => match self.start().await? {
                Ok(remaining) => remaining,
                Err(reason) => return Ok(self.give_up(reason)),
            },
        };
        // The feed queues the events that it had not read when the listener joined.
        let is_wanted = |row: &ScannedRow| !self.step.after.unread.contains(row.key.sequence);
        let filter = &self.queue.filter;
        let page = self
            .pager
            .read(&self.store, &remaining, &filter.topics, &is_wanted);
        let (rows, read_through) = page.await?;
        if self.may_be_deleted(&self.step.before).await? {
            return Ok(self.give_up(MissedReason::Deleted));
        }
        let remaining = self.remaining.insert(remaining.after(read_through));
        self.is_done = remaining.is_empty();
        let mut items = Vec::new();
        for row in &rows {
            let candidate =
                Candidate::in_step(row, &self.step, &mut self.anchor, self.store.outbox());
            items.extend(filter.select(&candidate));
        }
        // All of these events are committed already, so one reload covers them.
        items.retain(|item| {
            !matches!(item, FeedItem::Missed(MissedReason::Erased))
                || !std::mem::replace(&mut self.has_reported_erasure, true)
        });
        Ok(items)
    }

    /// Validates the position. Returns the sequences to read, or the reason for a notice.
    async fn start(&mut self) -> Result<Result<Sequences, MissedReason>, Error> {
        let (mut progress, after) = (self.step.before.clone(), self.step.after.clone());
        // The table can have grown since the listener joined, and a restore can have shortened it.
        let newest = self.store.newest_sequence().await?.min(after.unread.head());
        let position = Position {
            anchor: self.anchor,
            progress: progress.clone(),
        };
        let validated = validate(&self.store, position, newest).await?;
        progress.horizon = unread_since(&self.store, &progress).await?;
        // For a valid position, this only avoids a useless scan. The check after it detects a loss.
        if progress.is_complete && self.may_be_deleted(&progress).await? {
            return Ok(Err(MissedReason::Deleted));
        }
        Ok(validated.map(|position| {
            let before = Progress {
                horizon: progress.horizon,
                ..position.progress
            };
            let remaining = before.unread.through(after.unread.head());
            (self.anchor, self.step) = (position.anchor, Arc::new(Step { before, after }));
            remaining
        }))
    }

    async fn may_be_deleted(&self, progress: &Progress) -> Result<bool, Error> {
        let horizon = self
            .store
            .horizon_after(&self.queue.filter.topics, progress.horizon);
        Ok(horizon.await?.is_some())
    }
}
