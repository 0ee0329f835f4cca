//! The state of a schedule key, and how cancellations and replacements change it. No I/O.
//!
//! Invariant: the result is `Cancelled` only if no event of the key is pending. Tested against a
//! model in `tests/subscriptions/life_cycle/`.

use std::collections::HashSet;

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use crate::store::queue::publish::EventRef;

/// The number of events at each end of a key's late events whose state every call reads.
const END_LEN: usize = 16;

/// The result of cancelling or replacing the events of a schedule key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cancellation {
    /// No relay has sent the key's latest event, and no earlier one is pending. Once the
    /// transaction commits, relays send none of them.
    Cancelled,
    /// No event has the key. It was never used, its event was already cancelled, or a cleanup has
    /// removed it after the delivery.
    NotFound,
    /// A relay may have claimed the key's latest event, or an earlier one is still pending. That
    /// event is unchanged, and is delivered and retried as usual. If no relay has claimed the
    /// latest event, it is deleted all the same. A [debounce](crate::OutboxMessage::debounce) also
    /// deletes the events that have failed.
    TooLate,
}

/// The relation between a key and the code that uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    /// Any code that does not handle an event of the key.
    Application,
    /// The handler of this event of the key, which may schedule its successor.
    Handler(Uuid),
    /// The handler of an event whose successor has already been claimed. It changes nothing.
    Overtaken,
    /// The handler of an event that has been cancelled or replaced too late. It changes nothing.
    Superseded,
}

impl Caller {
    pub(super) fn may_change_key(self) -> bool {
        matches!(self, Self::Application | Self::Handler(_))
    }
}

/// A row of `hare_schedule`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Key {
    /// `None` only inside the transaction that has locked a new key, or emptied one.
    pub(super) latest: Option<EventRef>,
    /// The events that were cancelled or replaced too late and may be pending, oldest first. After
    /// a cancellation, they include `latest`.
    pub(super) late: Vec<EventRef>,
    /// The event of this key whose handler has scheduled `latest`.
    pub(super) cause: Option<Uuid>,
    /// The late events whose handlers have scheduled `cause`, directly or through successors.
    pub(super) earlier_causes: Vec<Uuid>,
    /// The end of a debounce's maximum wait.
    pub(super) due_by: Option<DateTimeUtc>,
}

impl Key {
    /// Returns the event that a cancellation may be able to delete.
    pub(super) fn current(&self) -> Option<EventRef> {
        self.latest.filter(|latest| !self.late.contains(latest))
    }

    /// Returns the oldest and the newest late events with the current one, and those in between.
    pub(super) fn ends_and_middle(&self) -> (Vec<EventRef>, &[EventRef]) {
        let (oldest, rest) = self.late.split_at(END_LEN.min(self.late.len()));
        let (middle, newest) = rest.split_at(rest.len().saturating_sub(END_LEN));
        ([oldest, newest, self.current().as_slice()].concat(), middle)
    }

    /// Returns whether the current event is a debounced value.
    pub(super) fn is_debounced(&self) -> bool {
        self.due_by.is_some() && self.current().is_some()
    }

    /// Returns whether `caller` has scheduled the current event.
    pub(super) fn has_successor_of(&self, caller: Caller) -> bool {
        self.current().is_some() && self.cause.map(Caller::Handler) == Some(caller)
    }

    /// Classifies the code that handles the events `handled`, which can be none.
    pub(super) fn caller(&self, handled: &[Uuid]) -> Caller {
        let own = [self.current().map(|event| event.id), self.cause];
        if let Some(cause) = own.into_iter().flatten().find(|id| handled.contains(id)) {
            Caller::Handler(cause)
        } else if self.earlier_causes.iter().any(|id| handled.contains(id)) {
            Caller::Overtaken
        } else if self.late.iter().any(|event| handled.contains(&event.id)) {
            Caller::Superseded
        } else {
            Caller::Application
        }
    }

    /// Records that a cancellation has deleted the [current](Self::current) event.
    pub(super) fn cancel(
        &mut self,
        caller: Caller,
        is_pending: impl Fn(EventRef) -> bool,
    ) -> Cancellation {
        self.late.retain(|&event| is_pending(event));
        self.latest = self.late.last().copied();
        self.cancel_too_late(caller);
        match self.latest {
            None => Cancellation::Cancelled,
            Some(_) => Cancellation::TooLate,
        }
    }

    /// Records that a cancellation could not delete the latest event, so that it gets no successor.
    /// A handler that cancels its own key can still schedule one.
    pub(super) fn cancel_too_late(&mut self, caller: Caller) {
        if caller == Caller::Application {
            self.late.extend(self.current());
            self.set_cause(None);
        }
    }

    /// Makes `event` the latest one. `has_deleted` states whether the current event was deleted.
    pub(super) fn replace(
        &mut self,
        event: EventRef,
        caller: Caller,
        has_deleted: bool,
        is_pending: impl Fn(EventRef) -> bool,
    ) -> Cancellation {
        self.late.extend(self.current().filter(|_| !has_deleted));
        self.late.retain(|&event| is_pending(event));
        self.set_cause(match caller {
            Caller::Handler(cause) => Some(cause),
            Caller::Application | Caller::Overtaken | Caller::Superseded => None,
        });
        match self.latest.replace(event) {
            None => Cancellation::NotFound,
            Some(_) if has_deleted && self.late.is_empty() => Cancellation::Cancelled,
            Some(_) => Cancellation::TooLate,
        }
    }

    /// Continues the chain of successors with `cause`, or ends it.
    fn set_cause(&mut self, cause: Option<Uuid>) {
        let previous = std::mem::replace(&mut self.cause, cause);
        self.earlier_causes
            .extend(previous.filter(|_| previous != cause));
        let late: HashSet<Uuid> = self.late.iter().map(|event| event.id).collect();
        self.earlier_causes
            .retain(|id| cause.is_some() && late.contains(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_handler_is_classified_by_the_event_of_the_key() {
        let [late, current, other] = [1, 2, 3].map(Uuid::from_u128);
        let key = Key {
            latest: Some(EventRef {
                sequence: 2,
                id: current,
            }),
            late: vec![EventRef {
                sequence: 1,
                id: late,
            }],
            ..Key::default()
        };
        assert_eq!(key.caller(&[other]), Caller::Application);
        assert_eq!(key.caller(&[other, late]), Caller::Superseded);
        assert_eq!(key.caller(&[late, current]), Caller::Handler(current));
    }
}
