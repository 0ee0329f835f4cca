//! Keeps a handler from getting a substitute for a field that has another value.
//!
//! A *substitute* is the `default_value`, or the `None`, for a field that an event lacks. A version
//! without the field cannot change it, so the row still has the value of its previous event.
//!
//! Invariant: only an earlier event of the same row causes a failure, so a rolling deploy that
//! stores no other value causes none. Tested in `tests/subscriptions/handlers/rolling_deploys.rs`.

use std::collections::HashMap;

use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;

/// The number of values at which a handler forgets those that have caused no failure.
const MAX_VALUES: usize = 10_000;

/// The hash of a row's primary key, and the name of one of its columns.
pub(super) type Cell = (u64, &'static str);

/// An event's time and sequence. The sequences of outboxes that share a handler are unrelated.
pub(super) type Position = (DateTimeUtc, i64);

/// The cells whose last known value is not their substitute.
#[derive(Default)]
pub(super) struct Substitutions(Mutex<HashMap<Cell, OtherValue>>);

#[derive(Default)]
struct OtherValue {
    position: Position,
    /// The retries must fail too.
    has_caused_failure: bool,
}

impl Substitutions {
    /// Records whether `cell` has another value than its substitute after `position`.
    pub(super) fn record(&self, cell: Cell, position: Position, has_other_value: bool) {
        let mut values = self.0.lock();
        if values.get(&cell).is_some_and(|it| it.position >= position) {
            return;
        }
        values.remove(&cell);
        if has_other_value {
            if values.len() >= MAX_VALUES {
                values.retain(|_, value| value.has_caused_failure);
            }
            values.entry(cell).or_default().position = position;
        }
    }

    /// Returns true if an event before `position` has left another value in `cell`.
    pub(super) fn refuses(&self, cell: Cell, position: Position) -> bool {
        let mut values = self.0.lock();
        let earlier = values.get_mut(&cell).filter(|it| it.position < position);
        earlier.map(|it| it.has_caused_failure = true).is_some()
    }
}
