//! Tracks whether any part of a relay is working, for `TestClock::until_idle`.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::store::sql::clock::Clock;

/// Counts the active parts of one run. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(in crate::relay) struct Activity {
    active: Arc<Mutex<usize>>,
    clock: Clock,
}

/// Keeps the relay from being idle until it is dropped.
#[derive(Debug)]
pub(in crate::relay) struct Active(Activity);

impl Activity {
    pub(in crate::relay) fn new(clock: Clock) -> Self {
        Self {
            active: Arc::default(),
            clock,
        }
    }

    pub(in crate::relay) fn begin(&self) -> Active {
        let mut active = self.active.lock();
        *active += 1;
        self.clock.set_idle(false);
        Active(self.clone())
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        let mut active = self.0.active.lock();
        *active -= 1;
        self.0.clock.set_idle(*active == 0);
    }
}
