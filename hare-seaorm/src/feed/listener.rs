//! The stream of one listener.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use tokio::sync::watch;

use super::item::FeedItem;
use super::missed::MissedReason;
use super::position::{Mark, Position};
use super::queue::Queue;
use super::resume::resume;
use super::task::TaskHandle;
use crate::error::Error;
use crate::outbox::{self, OutboxEvent};
use crate::store::Store;

/// A [`Stream`] of the committed events of a [`LiveFeed`](super::LiveFeed). `M` is the model of the
/// outbox.
///
/// The stream continues after a notice and after database errors. It ends only if the feed's task
/// panics or its runtime shuts down. Drop the listener to stop listening.
///
/// After a database error, the feed logs `hare.feed_failed`, and catches up once the database is
/// available again. If that takes long, the listener yields [`FeedItem::Stale`].
///
/// # Cancel safety
///
/// Waiting for the next item is cancel safe.
#[must_use = "a listener does nothing unless it is polled"]
pub struct Listener<M: OutboxEvent = outbox::Model> {
    backlog: Option<Backlog<M>>,
    live: BoxStream<'static, FeedItem<M>>,
    queue: Arc<Queue<M>>,
    /// The position at which the backlog ends and the queue starts.
    joined: Arc<Position>,
    start_position: String,
}

/// The items that a resuming listener yields before those of its queue.
struct Backlog<M: OutboxEvent> {
    items: BoxStream<'static, FeedItem<M>>,
    position: Mark,
}

impl<M: OutboxEvent> Listener<M> {
    /// Joins `task`. `last_event_id` is the position to resume from, or empty. `was_stale` is
    /// whether the caller assumes that the feed is stale.
    pub(super) async fn start(
        task: Arc<TaskHandle<M>>,
        store: Store,
        queue: Queue<M>,
        last_event_id: String,
        was_stale: bool,
    ) -> Result<Self, Error> {
        let queue = Arc::new(queue);
        let joined = task.join(&queue).await?;
        let (start, items) = match Position::parse(&last_event_id) {
            Some(position) => {
                let (permits, queue) = (Arc::clone(&task.resume_permits), Arc::clone(&queue));
                let end = joined.progress.clone();
                let items = resume(store, permits, queue, position.clone(), end);
                (position, items)
            }
            None if last_event_id.is_empty() => (Position::clone(&joined), stream::empty().boxed()),
            None => {
                // A client that stores this position but not the notice must get another notice.
                let mut start = Position::clone(&joined);
                start.progress.is_complete = false;
                let notice = FeedItem::Missed(MissedReason::UnknownPosition);
                (start, stream::iter([notice]).boxed())
            }
        };
        // The stream owns the handle, which keeps the task running.
        let state = (Arc::clone(&queue), task, was_stale);
        let live = stream::unfold(state, |(queue, task, mut was_stale)| async move {
            let item = next_live(&queue, task.is_stale.clone(), &mut was_stale).await?;
            Some((item, (queue, task, was_stale)))
        });
        let position = Mark::At(Arc::new(start));
        Ok(Self {
            start_position: position.to_string(),
            backlog: (!last_event_id.is_empty()).then_some(Backlog { items, position }),
            live: live.fuse().boxed(),
            queue,
            joined,
        })
    }

    /// Returns the position after the items that this listener has yielded.
    ///
    /// It also advances past the events that the filter excludes. Send it to the client with each
    /// notice, and periodically. Otherwise the client of a quiet topic keeps a position that
    /// retention eventually invalidates.
    ///
    /// Give a server-sent event that carries the position some data, or Firefox ignores its id.
    pub fn position(&self) -> String {
        let mark = match &self.backlog {
            Some(backlog) => Some(backlog.position.clone()),
            None => self.queue.position(),
        };
        mark.map_or_else(|| self.joined.to_string(), |mark| mark.to_string())
    }

    /// Returns the position before this listener's first item.
    ///
    /// Send it to the client at once. The client can then resume even if it disconnects before it
    /// has received an event.
    pub fn start_position(&self) -> &str {
        &self.start_position
    }
}

/// Waits for the next item of `queue`, or until the feed's state differs from `was_stale`.
async fn next_live<M: OutboxEvent>(
    queue: &Queue<M>,
    mut feed: watch::Receiver<bool>,
    was_stale: &mut bool,
) -> Option<FeedItem<M>> {
    loop {
        let is_stale = *feed.borrow_and_update();
        // The feed has queued the events of an outage before it reports the recovery.
        if is_stale != *was_stale && (is_stale || queue.is_empty()) {
            *was_stale = is_stale;
            return Some(if is_stale {
                FeedItem::Stale
            } else {
                FeedItem::Current
            });
        }
        tokio::select! {
            biased;
            item = queue.pop() => return item,
            Ok(()) = feed.changed() => {}
        }
    }
}

impl<M: OutboxEvent> Stream for Listener<M> {
    type Item = FeedItem<M>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(backlog) = &mut self.backlog {
            let item = ready!(backlog.items.poll_next_unpin(context));
            match &item {
                Some(FeedItem::Event(event)) => backlog.position = event.mark(),
                // These notices replace single events. Any other replaces the rest of the backlog.
                Some(FeedItem::Missed(MissedReason::Erased | MissedReason::Undecodable)) => {}
                _ => self.backlog = None,
            }
            if item.is_some() {
                return Poll::Ready(item);
            }
        }
        self.live.poll_next_unpin(context)
    }
}

impl<M: OutboxEvent> fmt::Debug for Listener<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener")
            .field("start_position", &self.start_position)
            .finish_non_exhaustive()
    }
}
