//! Schedules the passes that park blocked events and unpark those that nothing blocks any more.
//!
//! `store::queue::waiting` explains parking, and `pipeline::parking` runs a pass.

use std::time::Duration;

use tokio::time::Instant;

use crate::store::claim::Scan;
use crate::store::queue::waiting::ParkingWindow;

/// The minimum time between two passes, and the maximum time that one pass spends on parking.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(5);

/// The time between two passes, as a multiple of the time that the last one spent on scanning.
const SCAN_COST_FACTOR: u32 = 10;

/// The number of events at the front of the queue that a pass scans, in addition to one batch.
const WINDOW_MARGIN: usize = 1_000;

/// A pass spends one part in this many of the time since the last pass on unparking.
const UNPARK_TIME_SHARE: u32 = 50;

/// The work of one pass.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct ParkingPass {
    /// `None` if the coming claim is confined to a window, so that nothing needs to be parked.
    pub(in crate::relay) window: Option<ParkingWindow>,
    pub(in crate::relay) park_until: Instant,
    /// Whether to stop after one window, because claims fill their batches in spite of the blocked
    /// events.
    pub(in crate::relay) is_low_priority: bool,
    /// The sequence after which the scan of the parked events continues.
    pub(in crate::relay) unpark_after: i64,
    pub(in crate::relay) unpark_time: Duration,
}

/// The result of a pass.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct PassResult {
    /// Whether more events remain to be parked. `None` if the pass did not try.
    pub(in crate::relay) is_obstructed: Option<bool>,
    pub(in crate::relay) unpark_after: i64,
    /// The time that the pass spent on scans that parked nothing.
    pub(in crate::relay) scan_time: Duration,
    pub(in crate::relay) ended_at: Instant,
}

#[derive(Debug, Default)]
pub(in crate::relay) struct ParkingSchedule {
    next_pass_at: Option<Instant>,
    last_pass_at: Option<Instant>,
    unpark_after: i64,
    /// The highest sequence that a claim has searched since the last pass.
    scanned_to: i64,
    is_obstructed: bool,
}

impl ParkingSchedule {
    /// Returns the pass to run before the claim `scan`, if one is due.
    pub(in crate::relay) fn due_pass(
        &self,
        scan: &Scan,
        batch_size: usize,
        now: Instant,
    ) -> Option<ParkingPass> {
        // A claim that skips the front of the queue gains nothing from parking it.
        if scan.from > 0 || self.next_pass_at.is_some_and(|at| now < at) {
            return None;
        }
        let is_single = scan.limit == 1;
        let window = ParkingWindow {
            length: WINDOW_MARGIN + batch_size,
            heads: if is_single { batch_size } else { scan.heads },
            reached: self.scanned_to,
        };
        let since_last = self
            .last_pass_at
            .map_or(MAX_INTERVAL, |at| now.duration_since(at));
        Some(ParkingPass {
            window: scan.window.is_none().then_some(window),
            park_until: now + MIN_INTERVAL,
            is_low_priority: !is_single && self.scanned_to < i64::MAX,
            unpark_after: self.unpark_after,
            unpark_time: since_last.min(MAX_INTERVAL) / UNPARK_TIME_SHARE,
        })
    }

    pub(in crate::relay) fn record_pass(&mut self, result: PassResult) {
        let interval = (SCAN_COST_FACTOR * result.scan_time).clamp(MIN_INTERVAL, MAX_INTERVAL);
        *self = Self {
            next_pass_at: Some(result.ended_at + interval),
            last_pass_at: Some(result.ended_at),
            unpark_after: result.unpark_after,
            scanned_to: 0,
            is_obstructed: result.is_obstructed.unwrap_or(self.is_obstructed),
        };
    }

    /// Records how far a claim without a window has searched. `None` is the end of the queue.
    pub(in crate::relay) fn record_claim(&mut self, scanned_to: Option<i64>) {
        self.scanned_to = self.scanned_to.max(scanned_to.unwrap_or(i64::MAX));
    }

    /// Makes a pass due before the next claim.
    pub(super) fn run_next(&mut self) {
        self.next_pass_at = None;
    }

    /// Returns whether the queue starts with many blocked events that are not parked yet.
    pub(in crate::relay) fn is_obstructed(&self) -> bool {
        self.is_obstructed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCAN: Scan = Scan {
        limit: 100,
        heads: 32,
        lane_length: 25,
        lane_priority: 5,
        from: 0,
        window: None,
        is_obstructed: false,
    };

    #[test]
    fn passes_are_one_to_five_seconds_apart_depending_on_their_cost() {
        let now = Instant::now();
        for (scan_millis, interval_millis) in [(1, 1_000), (300, 3_000), (9_000, 5_000)] {
            let mut schedule = ParkingSchedule::default();
            schedule.record_pass(PassResult {
                is_obstructed: None,
                unpark_after: 7,
                scan_time: Duration::from_millis(scan_millis),
                ended_at: now,
            });
            let pass = |millis| schedule.due_pass(&SCAN, 100, now + Duration::from_millis(millis));
            assert!(pass(interval_millis - 1).is_none());
            assert_eq!(pass(interval_millis).unwrap().unpark_after, 7);
        }
    }

    #[test]
    fn only_a_claim_that_searches_the_whole_queue_needs_parking() {
        let mut schedule = ParkingSchedule::default();
        let now = Instant::now();
        let windowed = Scan {
            window: Some(500),
            ..SCAN
        };
        assert!(
            schedule
                .due_pass(&Scan { from: 7, ..SCAN }, 100, now)
                .is_none()
        );
        assert!(
            schedule
                .due_pass(&windowed, 100, now)
                .unwrap()
                .window
                .is_none()
        );
        assert!(schedule.due_pass(&SCAN, 100, now).unwrap().is_low_priority);
        schedule.record_claim(None);
        assert!(!schedule.due_pass(&SCAN, 100, now).unwrap().is_low_priority);
    }
}
