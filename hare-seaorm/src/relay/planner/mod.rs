//! Plans the claims of one pipeline. No I/O: the caller passes in the time and each claim's result.
//!
//! | Module | Decides |
//! |---|---|
//! | `capacity` | Whether to claim, and how many events and bytes |
//! | `lookahead` | How many events individual calls can start soon |
//! | `window` | How many heads to look for, and whether to search only the front of the queue |
//! | `cursor` | Whether to skip the front of the queue |
//! | `parking` | When to move blocked events out of the way |
//!
//! Only `capacity` enforces limits. The others are heuristics that affect speed alone, and
//! `docs/internals/relay.md` lists what each gains.

mod capacity;
mod cursor;
mod lookahead;
mod parking;
mod stats;
mod window;

use tokio::time::Instant;

use crate::store::claim::Scan;
pub(super) use capacity::{Capacity, Limits, Load};
use cursor::Cursor;
pub(super) use lookahead::{CallTimes, HeldWork};
use parking::ParkingSchedule;
pub(super) use parking::{ParkingPass, PassResult};
pub(super) use stats::{ClaimStats, NextClaim};
use window::Window;

/// The state from which a pipeline's next claim is planned.
#[derive(Debug, Default)]
pub(super) struct ClaimPlanner {
    /// The expected payload size of the next events.
    event_bytes: usize,
    window: Window,
    cursor: Cursor,
    pub(super) parking: ParkingSchedule,
}

impl ClaimPlanner {
    /// Returns the capacity for a claim, or `None` if a batch must end first.
    pub(super) fn capacity(&self, limits: &Limits, load: Load) -> Option<Capacity> {
        capacity::free_capacity(limits, load, self.event_bytes)
    }

    /// Plans a claim of up to `limit` events.
    pub(super) fn plan(&mut self, limits: &Limits, limit: usize, now: Instant) -> Scan {
        Scan {
            from: self.cursor.start_claim(now),
            ..self.window.plan(limits, limit, now)
        }
    }

    /// Records the result of a planned claim, and returns when the next one may find more.
    ///
    /// `shares_queue` is true if the queue can hold events of other receivers.
    pub(super) fn record_claim(
        &mut self,
        limits: &Limits,
        scan: &Scan,
        stats: &ClaimStats,
        shares_queue: bool,
    ) -> NextClaim {
        let rescan = self.cursor.record(scan, stats, shares_queue);
        if stats.events == 0 && rescan == NextClaim::Now {
            // The keys may be before the cursor, so this result says nothing about their number.
            return rescan;
        }
        let next = self.window.record(limits, scan, stats);
        if stats.events == 0 && next == NextClaim::Now {
            // Blocked events may fill the window. The next claim would have to read past them.
            self.parking.run_next();
        }
        next.min(rescan)
    }

    /// Sets the payload size by which the next claim is sized.
    pub(super) fn expect_event_bytes(&mut self, bytes: usize) {
        self.event_bytes = bytes;
    }

    /// Makes the next claim read enough heads and lanes to fill its batch, whatever its keys are.
    pub(super) fn reset_sizing(&mut self) {
        self.window.reset_sizing();
    }

    /// Records that a batch has ended.
    pub(super) fn batch_ended(&mut self) {
        self.window.batch_ended();
    }

    /// Records that events from this sequence on may have become claimable.
    pub(super) fn rewind(&mut self, sequence: i64) {
        self.cursor.rewind(sequence);
    }
}
