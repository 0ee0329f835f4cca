//! The stream of one listener.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};

use super::item::FeedItem;
use super::missed::MissedReason;
use super::position::Position;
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
/// # Cancel safety
///
/// Waiting for the next item is cancel safe.
#[must_use = "a listener does nothing unless it is polled"]
pub struct Listener<M: OutboxEvent = outbox::Model> {
    items: BoxStream<'static, FeedItem<M>>,
    start_position: String,
}

impl<M: OutboxEvent> Listener<M> {
    /// Joins `task`. `last_event_id` is the position to resume from, or empty.
    pub(super) async fn start(
        task: Arc<TaskHandle<M>>,
        store: Store,
        queue: Queue<M>,
        last_event_id: String,
    ) -> Result<Self, Error> {
        let queue = Arc::new(queue);
        let mut joined = task.join(&queue).await?;
        let (start_position, backlog) = match Position::parse(&last_event_id) {
            Some(position) => (
                position.to_string(),
                resume(
                    store,
                    task.resume_permits(),
                    Arc::clone(&queue),
                    position,
                    joined.progress,
                ),
            ),
            None if last_event_id.is_empty() => (joined.to_string(), stream::empty().boxed()),
            None => {
                // A client that stores this position but not the notice must get another notice.
                joined.progress.is_complete = false;
                let notice = FeedItem::Missed(MissedReason::UnknownPosition);
                (joined.to_string(), stream::iter([notice]).boxed())
            }
        };
        // The stream owns the handle, which keeps the task running.
        let live = stream::unfold((queue, task), |(queue, task)| async move {
            let item = queue.pop().await?;
            Some((item, (queue, task)))
        });
        Ok(Self {
            items: backlog.chain(live).fuse().boxed(),
            start_position,
        })
    }

    /// Returns the position before this listener's first item.
    ///
    /// Send it to the client at once. The client can then resume even if it disconnects before it
    /// has received an event.
    pub fn start_position(&self) -> &str {
        &self.start_position
    }
}

impl<M: OutboxEvent> Stream for Listener<M> {
    type Item = FeedItem<M>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.items.poll_next_unpin(context)
    }
}

impl<M: OutboxEvent> fmt::Debug for Listener<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener")
            .field("start_position", &self.start_position)
            .finish_non_exhaustive()
    }
}
