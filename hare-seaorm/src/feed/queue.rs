//! The bounded queue between the feed's task and one listener.
//!
//! Invariant: adding an item never waits, so a slow listener delays no other. An item is discarded
//! only in exchange for a notice.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::filter::Filter;
use super::item::FeedItem;
use super::missed::MissedReason;
use crate::outbox::OutboxEvent;

pub(super) struct Queue<M: OutboxEvent> {
    pub(super) filter: Filter,
    capacity: usize,
    state: Mutex<State<M>>,
    changed: Notify,
}

struct State<M: OutboxEvent> {
    items: VecDeque<FeedItem<M>>,
    is_closed: bool,
}

impl<M: OutboxEvent> Queue<M> {
    pub(super) fn new(filter: Filter, capacity: usize) -> Self {
        Self {
            filter,
            capacity,
            state: Mutex::new(State {
                items: VecDeque::new(),
                is_closed: false,
            }),
            changed: Notify::new(),
        }
    }

    /// Adds `item`. If the queue is full, a notice first replaces its contents.
    pub(super) fn push(&self, item: FeedItem<M>) {
        let mut state = self.state.lock();
        if state.items.len() >= self.capacity {
            state.items.clear();
            let notice = FeedItem::Missed(MissedReason::Lagged);
            state.items.push_back(notice);
        }
        state.items.push_back(item);
        self.changed.notify_one();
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
                    return state.items.pop_front();
                }
            }
            self.changed.notified().await;
        }
    }
}
