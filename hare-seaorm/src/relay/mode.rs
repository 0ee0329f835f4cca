//! Where a relay sends its events: to one delivery, or to subscriptions.

use std::sync::Arc;

use derive_where::derive_where;

use super::options::RelayOptions;
use super::shared::queue::Consumer;
use super::shared::state::QueueStates;
use super::subscriptions::Subscriptions;
use crate::outbox::OutboxEvent;

const ABANDON_TOPICS_IGNORED: &str = "`abandon_topics` has no effect on a relay without \
    subscriptions: remove it, or use `exclude_topics` to leave these topics undelivered";

/// The consumers of a relay. Clones share their state.
#[derive_where(Clone)]
pub(super) enum Mode<M> {
    /// The relay delivers one queue itself.
    Direct(Consumer<M>),
    /// The relay dispatches the outbox, and delivers the queues of the subscriptions it serves.
    Subscriptions(Subscriptions<M>),
}

impl<M: OutboxEvent> Mode<M> {
    /// Returns a message for each rule of the relay and its consumers that can never match.
    pub(super) fn unreachable_rules(&self, options: &RelayOptions) -> Vec<String> {
        let topics = options.topics.to_set();
        let mut problems = options.topics.unreachable();
        problems.extend(options.retentions.rules().unreachable(&topics));
        match self {
            Self::Direct(consumer) => {
                problems.extend(options.dead_letter_policies.rules().unreachable(&topics));
                problems.extend(consumer.delivery.receivers().rules.unreachable(&topics));
                if options.abandons_topics {
                    problems.push(ABANDON_TOPICS_IGNORED.to_owned());
                }
            }
            Self::Subscriptions(all) => {
                problems.extend(all.declarations.unreachable_rules(options))
            }
        }
        problems
    }

    pub(super) fn states(&self) -> QueueStates {
        match self {
            Self::Direct(consumer) => QueueStates::Direct(Arc::clone(&consumer.state)),
            Self::Subscriptions(all) => QueueStates::Subscriptions(Arc::clone(&all.states)),
        }
    }
}
