//! The bounded queue between the feed's task and one listener.
//!
//! Invariant: adding an item never waits, so a slow listener delays no other. An item is discarded
//! only in exchange for a notice.

use std::collections::VecDeque;
use std::sync::Arc;

use derive_where::derive_where;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::filter::Filter;
use super::item::FeedItem;
use super::missed::MissedReason;
use super::position::{Mark, Position};
use crate::outbox::OutboxEvent;

/// How many bytes a queue can hold for each event of its capacity, and at least.
const BYTES_PER_EVENT: usize = 64 * 1024;
const MIN_BYTES: usize = 64 * 1024 * 1024;

pub(super) struct Queue<M: OutboxEvent> {
    pub(super) filter: Filter,
    capacity: usize,
    max_bytes: usize,
    state: Mutex<State<M>>,
    changed: Notify,
}

#[derive_where(Default)]
struct State<M: OutboxEvent> {
    /// Each item with its [weight](Queue::weight).
    items: VecDeque<(FeedItem<M>, usize)>,
    /// The sum of the weights.
    bytes: usize,
    /// The position before `items`, or `None` if it has not moved since the listener joined.
    start: Option<Mark>,
    /// The position after `items`, if the task has reported it.
    end: Option<Mark>,
    is_closed: bool,
}

impl<M: OutboxEvent> State<M> {
    fn pop(&mut self) -> Option<FeedItem<M>> {
        let (item, weight) = self.items.pop_front()?;
        self.bytes -= weight;
        if self.items.is_empty() && self.end.is_some() {
            self.start = self.end.take();
        } else if let FeedItem::Event(event) = &item {
            self.start = Some(event.mark());
        }
        Some(item)
    }
}

impl<M: OutboxEvent> Queue<M> {
    pub(super) fn new(filter: Filter, capacity: usize) -> Self {
        Self {
            filter,
            capacity,
            max_bytes: capacity.saturating_mul(BYTES_PER_EVENT).max(MIN_BYTES),
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Returns the bytes that `item` counts for. That is at most half of the queue, so that an
    /// event of any size can wait together with others.
    fn weight(&self, item: &FeedItem<M>) -> usize {
        let FeedItem::Event(event) = item else {
            return 0;
        };
        let event = event.event();
        let bytes = event.payload().as_str().len() + event.headers().as_str().len();
        bytes.min(self.max_bytes / 2)
    }

    /// Adds `item`. If the queue is full, a notice first replaces its contents.
    pub(super) fn push(&self, item: FeedItem<M>) {
        let mut state = self.state.lock();
        state.end = None;
        // A notice that is still waiting covers this one too.
        if let (FeedItem::Missed(new), Some((FeedItem::Missed(last), _))) =
            (&item, state.items.back())
            && new == last
        {
            return;
        }
        let weight = self.weight(&item);
        if state.items.len() >= self.capacity || weight > self.max_bytes - state.bytes {
            state.items.clear();
            state.bytes = 0;
            let notice = FeedItem::Missed(MissedReason::Lagged);
            state.items.push_back((notice, 0));
        }
        state.items.push_back((item, weight));
        state.bytes += weight;
        self.changed.notify_one();
    }

    /// Records that all of the listener's items up to `position` have been added.
    pub(super) fn advance(&self, position: &Arc<Position>) {
        let mut state = self.state.lock();
        let mark = Some(Mark::At(Arc::clone(position)));
        if state.items.is_empty() {
            state.start = mark;
        } else {
            state.end = mark;
        }
    }

    /// Returns the position before the next item, if it has moved since the listener joined.
    pub(super) fn position(&self) -> Option<Mark> {
        self.state.lock().start.clone()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().items.is_empty()
    }

    /// Adds a final notice, after which [`pop`](Self::pop) returns `None`.
    pub(super) fn close(&self) {
        self.push(FeedItem::Missed(MissedReason::Interrupted));
        self.state.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// Waits for the next item.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub(super) async fn pop(&self) -> Option<FeedItem<M>> {
        loop {
            {
                let mut state = self.state.lock();
                if state.is_closed || !state.items.is_empty() {
                    return state.pop();
                }
            }
            self.changed.notified().await;
        }
    }
}
