//! Where a relay sends its events: to one delivery, or to subscriptions.

use std::sync::Arc;

use derive_where::derive_where;

use super::shared::queue::Consumer;
use super::shared::state::QueueStates;
use super::subscriptions::Subscriptions;
use crate::outbox::OutboxEvent;

/// The consumers of a relay. Clones share their state.
#[derive_where(Clone)]
pub(super) enum Mode<M> {
    /// The relay delivers one queue itself.
    Direct(Consumer<M>),
    /// The relay dispatches the outbox, and delivers the queues of the subscriptions it serves.
    Subscriptions(Subscriptions<M>),
}

impl<M: OutboxEvent> Mode<M> {
    pub(super) fn states(&self) -> QueueStates {
        match self {
            Self::Direct(consumer) => QueueStates::Direct(Arc::clone(&consumer.state)),
            Self::Subscriptions(all) => QueueStates::Subscriptions(Arc::clone(&all.states)),
        }
    }
}
