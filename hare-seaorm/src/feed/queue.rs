//! The bounded queue between the feed's task and one listener.
//!
//! Invariant: adding an item never waits, so a slow listener delays no other. An item is discarded
//! only in exchange for a notice.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::filter::Filter;
use super::item::FeedItem;
use super::missed::MissedReason;
use super::position::{Mark, Position};
use crate::outbox::OutboxEvent;

pub(super) struct Queue<M: OutboxEvent> {
    pub(super) filter: Filter,
    capacity: usize,
    state: Mutex<State<M>>,
    changed: Notify,
}

struct State<M: OutboxEvent> {
    items: VecDeque<FeedItem<M>>,
    /// The position before `items`, or `None` if it has not moved since the listener joined.
    start: Option<Mark>,
    /// The position after `items`, if the task has reported it.
    end: Option<Mark>,
    is_closed: bool,
}

impl<M: OutboxEvent> State<M> {
    fn pop(&mut self) -> Option<FeedItem<M>> {
        let item = self.items.pop_front()?;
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
            state: Mutex::new(State {
                items: VecDeque::new(),
                start: None,
                end: None,
                is_closed: false,
            }),
            changed: Notify::new(),
        }
    }

    /// Adds `item`. If the queue is full, a notice first replaces its contents.
    pub(super) fn push(&self, item: FeedItem<M>) {
        let mut state = self.state.lock();
        state.end = None;
        // A notice that is still waiting covers this one too.
        if let (FeedItem::Missed(new), Some(FeedItem::Missed(last))) = (&item, state.items.back())
            && new == last
        {
            return;
        }
        if state.items.len() >= self.capacity {
            state.items.clear();
            let notice = FeedItem::Missed(MissedReason::Lagged);
            state.items.push_back(notice);
        }
        state.items.push_back(item);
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
