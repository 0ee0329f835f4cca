//! Lets claims skip the front of the queue when it is expensive to read.
//!
//! The front can hold the backlog of another receiver, blocked events, or index entries that an old
//! snapshot keeps alive. Claims then resume where the last one found its events. A pipeline that
//! has caught up skips those entries with the [floor](crate::store::sql::floor) instead.
//!
//! An event can appear before the cursor, for example if its transaction commits late. A *rescan*
//! from the start finds it. Rescans take a twentieth of the time, and are at most five seconds
//! apart. The cursor therefore affects only latency, and never the order of a key.

use std::time::Duration;

use tokio::time::Instant;

use super::stats::{ClaimStats, NextClaim};
use crate::store::claim::Scan;

/// If a claim from the start takes no longer than this, the cursor is not used.
const CHEAP_CLAIM: Duration = Duration::from_millis(10);

/// The time between two rescans, as a multiple of the extra time that a rescan takes.
const RESCAN_COST_FACTOR: u32 = 19;

const MAX_RESCAN_INTERVAL: Duration = Duration::from_secs(5);

/// How far the cursor trails a pipeline that has caught up. Transactions commit out of order at the
/// end of the queue, and their events should not have to wait for a rescan.
const COMMIT_MARGIN: Duration = Duration::from_secs(1);

/// The sequence at which claims resume.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    position: i64,
    /// A position that takes effect at the given time.
    trailing: Option<(i64, Instant)>,
    /// The lowest rewind since the last claim started. That claim may have missed the event.
    rewound_to: Option<i64>,
    /// Whether the next claim resumes even if a rescan is due. Beside another receiver's backlog,
    /// the claim for a new event then does not have to wait for the rescan.
    defers_rescan: bool,
    rescanned_at: Option<Instant>,
    /// The durations of the last two rescans. The shorter counts, which ignores a single outlier.
    rescan_durations: [Duration; 2],
    /// The duration of the last claim from the cursor since the last rescan.
    resumed_duration: Duration,
}

impl Cursor {
    /// Returns the sequence at which the next claim starts. 0 makes it a rescan.
    pub(super) fn start_claim(&mut self, now: Instant) -> i64 {
        self.rewound_to = None;
        match self.rescan_at() {
            Some(rescan_at) if now < rescan_at || self.defers_rescan => self.position,
            _ => 0,
        }
    }

    /// Returns the time of the next rescan, or `None` if every claim can be one.
    fn rescan_at(&self) -> Option<Instant> {
        let duration = self.rescan_durations[0].min(self.rescan_durations[1]);
        let extra = duration.saturating_sub(self.resumed_duration);
        let interval = MAX_RESCAN_INTERVAL.min(RESCAN_COST_FACTOR * extra);
        let rescanned_at = self.rescanned_at.filter(|_| duration > CHEAP_CLAIM)?;
        Some(rescanned_at + interval)
    }

    /// Moves the cursor back, so that the next claim can find the event with this sequence.
    pub(super) fn rewind(&mut self, sequence: i64) {
        self.position = self.position.min(sequence);
        self.rewound_to = Some(sequence.min(self.rewound_to.unwrap_or(sequence)));
        if let Some((position, _)) = &mut self.trailing {
            *position = sequence.min(*position);
        }
    }

    /// Records the result of a claim, and returns when the skipped events must be searched.
    ///
    /// `shares_queue` is true if the queue can hold events of other receivers. Only then is the
    /// cursor kept after the pipeline has caught up.
    pub(super) fn record(
        &mut self,
        scan: &Scan,
        stats: &ClaimStats,
        shares_queue: bool,
    ) -> NextClaim {
        let now = stats.ended_at;
        if scan.from == 0 {
            self.rescanned_at = Some(now);
            self.rescan_durations = [stats.duration, self.rescan_durations[0]];
            self.resumed_duration = Duration::ZERO;
        } else {
            self.resumed_duration = stats.duration;
        }

        // Such a rescan has not shown that nothing is claimable between its window and the cursor.
        let is_incomplete_rescan = scan.from == 0 && scan.window.is_some() && stats.events == 0;
        if stats.events >= scan.limit {
            self.position = stats.position.unwrap_or(0);
            self.trailing = None;
        } else if shares_queue && !is_incomplete_rescan {
            self.trail(stats.position, now);
        } else {
            self.position = 0;
            self.trailing = None;
        }
        if let Some(sequence) = self.rewound_to {
            self.rewind(sequence);
        }

        let is_overdue = scan.from > 0 && self.rescan_at().is_some_and(|at| at <= now);
        self.defers_rescan = shares_queue && !is_overdue;
        match self.rescan_at() {
            _ if scan.from == 0 => NextClaim::OnDemand,
            Some(rescan_at) if self.position > 0 => NextClaim::At(rescan_at),
            _ => NextClaim::Now,
        }
    }

    /// Advances the cursor to `position` after [`COMMIT_MARGIN`].
    fn trail(&mut self, position: Option<i64>, now: Instant) {
        if let Some((position, _)) = self.trailing.take_if(|(_, at)| *at <= now) {
            self.position = position;
        }
        if self.trailing.is_none() {
            self.trailing = position.map(|position| (position, now + COMMIT_MARGIN));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pipeline whose claims take a fixed time from the start and from the cursor.
    struct Simulation {
        cursor: Cursor,
        now: Instant,
        millis: [u64; 2],
        shares_queue: bool,
    }

    impl Simulation {
        fn new(millis: [u64; 2], shares_queue: bool) -> Self {
            Self {
                cursor: Cursor::default(),
                now: Instant::now(),
                millis,
                shares_queue,
            }
        }

        /// Claims `events` of up to 100 at `position`, and returns where the claim started.
        fn claim(&mut self, events: usize, position: i64) -> (i64, NextClaim) {
            let scan = Scan {
                limit: 100,
                from: self.cursor.start_claim(self.now),
                ..Scan::single_event()
            };
            let duration = Duration::from_millis(self.millis[usize::from(scan.from > 0)]);
            self.now += duration;
            let stats = ClaimStats {
                position: Some(position),
                duration,
                ..ClaimStats::new(events, events, events, self.now)
            };
            (
                scan.from,
                self.cursor.record(&scan, &stats, self.shares_queue),
            )
        }
    }

    #[test]
    fn the_more_a_rescan_costs_the_rarer_it_is() {
        let rescans = |millis| {
            let mut simulation = Simulation::new(millis, false);
            (0..100).filter(|_| simulation.claim(100, 7).0 == 0).count()
        };
        let counts = [[9, 1], [20, 20], [24, 20], [40, 20], [9_000, 100]].map(rescans);
        assert_eq!(counts, [100, 51, 21, 6, 3]);
    }

    #[test]
    fn a_sole_pipeline_rescans_as_soon_as_it_has_caught_up() {
        let mut simulation = Simulation::new([100, 1], false);
        simulation.claim(100, 7);
        simulation.claim(100, 8);
        assert_eq!(simulation.claim(3, 9), (8, NextClaim::Now));
        assert_eq!(simulation.claim(0, 0), (0, NextClaim::OnDemand));
    }

    #[test]
    fn beside_another_backlog_the_cursor_trails_and_a_rescan_is_scheduled() {
        let mut simulation = Simulation::new([100, 1], true);
        simulation.claim(1, 7);
        simulation.now += COMMIT_MARGIN;
        assert_eq!(simulation.claim(1, 8).0, 0);
        let rescan_at = simulation.now + Duration::from_millis(19 * 99);
        assert_eq!(simulation.claim(1, 9), (7, NextClaim::At(rescan_at)));
        simulation.cursor.rewind(3);
        assert_eq!(simulation.claim(1, 10).0, 3);
        simulation.now = rescan_at;
        assert_eq!(simulation.claim(1, 11), (3, NextClaim::At(rescan_at)));
        assert_eq!(simulation.claim(0, 0), (0, NextClaim::OnDemand));
    }

    #[test]
    fn a_rescan_that_finds_nothing_in_its_window_resets_the_cursor() {
        let mut simulation = Simulation::new([100, 1], true);
        simulation.claim(100, 70);
        simulation.claim(100, 80);
        let mut cursor = simulation.cursor;
        let rescan = Scan {
            window: Some(500),
            ..Scan::single_event()
        };
        let stats = ClaimStats {
            duration: Duration::from_millis(100),
            ..ClaimStats::new(0, 0, 0, simulation.now)
        };
        cursor.record(&rescan, &stats, true);
        assert_eq!(cursor.start_claim(simulation.now), 0);
    }

    #[test]
    fn a_rewind_during_a_claim_is_not_lost() {
        let mut simulation = Simulation::new([100, 1], true);
        simulation.claim(100, 70);
        simulation.claim(100, 80);
        let mut cursor = simulation.cursor;
        let scan = Scan {
            from: cursor.start_claim(simulation.now),
            ..Scan::single_event()
        };
        cursor.rewind(5);
        let stats = ClaimStats {
            position: Some(90),
            ..ClaimStats::new(1, 1, 1, simulation.now)
        };
        cursor.record(&scan, &stats, true);
        assert_eq!(cursor.start_claim(simulation.now), 5);
    }
}
