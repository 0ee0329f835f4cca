//! Keeps claims short when a few keys have all the events.
//!
//! A claim searches the queue until it has found enough heads. If there are only a few keys, it
//! would read the whole queue in vain. Two rules prevent that:
//!
//! - A claim reads only as many heads, and as much of each lane, as the last full batch needed.
//! - While a few keys fill the batches, claims search only a *window* at the front of the queue.
//!   The whole queue is searched again when the window no longer keeps the pipeline busy.

use std::time::Duration;

use tokio::time::Instant;

use super::capacity::{Limits, MAX_BATCHES};
use super::stats::{ClaimStats, NextClaim};
use crate::store::claim::Scan;

/// The size of the window in addition to one batch. It covers the blocked events that parking
/// leaves in the queue.
const WINDOW_MARGIN: usize = 400;

/// How long all keys in the window must be in flight before a claim searches beyond it.
const STALL_TIME: Duration = Duration::from_millis(100);

/// After a search beyond the window has found nothing, the next waits this many times as long as
/// that search took.
const SEARCH_COST_FACTOR: u32 = 10;

/// Decides how many heads a claim looks for, and whether it is confined to the window.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The number of heads that fill a batch. `None` if the last claim did not fill its batch.
    needed_heads: Option<usize>,
    /// The longest lane of the last claim that took several events of a key.
    longest_lane: usize,
    /// Initially `false`, so that the first claim is cheap whatever the queue holds.
    has_many_keys: bool,
    /// The number of consecutive claims in the window that did not fill their batches.
    short_claims: usize,
    /// Set while all keys in the window are in flight.
    stalled_at: Option<Instant>,
    search_not_before: Option<Instant>,
}

impl Window {
    /// Plans a claim of `limit` events from the start of the queue.
    pub(super) fn plan(&self, limits: &Limits, limit: usize, now: Instant) -> Scan {
        // The number is part of the SQL text. Powers of two keep the prepared statements few.
        let heads = self.needed_heads.map(usize::next_power_of_two);
        let mut scan = Scan {
            limit,
            heads: heads.unwrap_or(limit).min(limit),
            lane_length: limits.lane_length.min(limit),
            // Leaves enough keys in a batch for twice the concurrency.
            lane_priority: (limits.batch_size / (2 * limits.concurrency)).max(1),
            ..Scan::single_event()
        };
        if heads.is_some() {
            // Each lane is read to its full length, however little of it is taken.
            let enough = self.longest_lane.max(scan.lane_priority) + 1;
            scan.lane_length = scan.lane_length.min(enough.next_power_of_two());
        }
        if self.has_many_keys || self.search_at().is_some_and(|at| at <= now) {
            return scan;
        }
        scan.window = Some(limit + WINDOW_MARGIN);
        if let Some(heads) = heads.filter(|_| limits.lanes_may_grow) {
            // Half of the keys fill the batch, so the other half can be claimed while it is sent.
            scan.lane_length = (2 * limit / heads).clamp(limits.lane_length.min(limit), limit);
            scan.lane_priority = scan.lane_length;
        }
        scan
    }

    /// Returns the time from which a stalled pipeline searches the whole queue.
    fn search_at(&self) -> Option<Instant> {
        let after_stall = self.stalled_at? + STALL_TIME;
        Some(after_stall.max(self.search_not_before.unwrap_or(after_stall)))
    }

    pub(super) fn reset_sizing(&mut self) {
        self.needed_heads = None;
    }

    /// Records that a batch has ended, so that its keys can be claimed again.
    pub(super) fn batch_ended(&mut self) {
        self.stalled_at = None;
    }

    /// Records the result of a claim, and returns when the next one may find more.
    pub(super) fn record(&mut self, limits: &Limits, scan: &Scan, stats: &ClaimStats) -> NextClaim {
        let is_windowed = scan.window.is_some();
        if limits.is_trial && is_windowed && stats.events >= scan.limit {
            // Such a small claim does not show how many keys a full batch needs.
            return NextClaim::Now;
        }
        if stats.events == 0 && stats.was_busy && !self.has_many_keys {
            if !is_windowed {
                self.search_not_before = Some(stats.ended_at + SEARCH_COST_FACTOR * stats.duration);
                self.stalled_at = None;
            }
            return self.stall(stats.ended_at);
        }
        let found = stats.found_heads;
        let has_more = found > 0 && (found >= scan.heads || found > stats.taken_heads);
        // If every lane reached its length, longer lanes will fill the next batch.
        let can_grow = limits.lanes_may_grow
            && is_windowed
            && stats.events >= (stats.taken_heads * scan.lane_length).max(1);
        let is_full = stats.events >= scan.limit || can_grow;

        // A short claim is normal if the other keys are in flight or its lanes were read too
        // briefly, unless it keeps happening.
        let lanes_were_cut = stats.longest_lane > self.longest_lane.max(1);
        let is_remainder = is_windowed
            && !is_full
            && (stats.was_busy || lanes_were_cut)
            && self.needed_heads.is_some();
        if stats.longest_lane > 1 {
            self.longest_lane = stats.longest_lane;
        }
        self.short_claims = if is_remainder {
            self.short_claims + 1
        } else {
            0
        };
        if !is_remainder || self.short_claims >= MAX_BATCHES {
            let needed = stats.taken_heads + stats.taken_heads / 4 + 1;
            let has_few_keys = if found < scan.heads {
                // All keys can be in flight at once, and the next search would then find no head.
                found < MAX_BATCHES * needed
            } else {
                is_windowed && scan.heads < scan.limit
            };
            self.needed_heads = is_full.then_some(needed);
            self.has_many_keys = !(is_full && has_few_keys);
        }

        self.stalled_at = None;
        if has_more || (is_windowed && self.has_many_keys) {
            NextClaim::Now
        } else if self.has_many_keys {
            NextClaim::OnDemand
        } else {
            self.stall(stats.ended_at)
        }
    }

    fn stall(&mut self, now: Instant) -> NextClaim {
        self.stalled_at.get_or_insert(now);
        self.search_at().map_or(NextClaim::OnDemand, NextClaim::At)
    }
}

#[cfg(test)]
mod tests {
    use super::super::capacity::tests::LIMITS;
    use super::*;

    const GROWING: Limits = Limits {
        lanes_may_grow: true,
        ..LIMITS
    };

    /// Plans a claim at the time of `stats` and records `stats` as its result.
    fn claim(window: &mut Window, limits: &Limits, stats: ClaimStats) -> (Scan, NextClaim) {
        let scan = window.plan(limits, 100, stats.ended_at);
        (scan, window.record(limits, &scan, &stats))
    }

    #[test]
    fn a_few_keys_stay_in_the_window_until_they_have_stalled() {
        let mut window = Window::default();
        let now = Instant::now();
        let (first, next) = claim(&mut window, &GROWING, ClaimStats::new(75, 3, 3, now));
        assert_eq!((first.window, first.lane_length), (Some(500), 25));
        assert_eq!(next, NextClaim::At(now + STALL_TIME));

        let second = window.plan(&GROWING, 100, now);
        assert_eq!(
            (second.window, second.heads, second.lane_length),
            (Some(500), 4, 50)
        );
        assert_eq!(window.plan(&GROWING, 100, now + STALL_TIME).window, None);
        window.batch_ended();
        assert_eq!(
            window.plan(&GROWING, 100, now + STALL_TIME).window,
            Some(500)
        );
    }

    #[test]
    fn an_expensive_search_that_finds_nothing_is_not_repeated_soon() {
        let mut window = Window::default();
        let now = Instant::now();
        claim(&mut window, &GROWING, ClaimStats::new(75, 3, 3, now));
        let later = now + STALL_TIME;
        let in_vain = ClaimStats {
            duration: STALL_TIME,
            ..ClaimStats::new(0, 0, 0, later).while_busy()
        };
        let (scan, next) = claim(&mut window, &GROWING, in_vain);
        assert_eq!(scan.window, None);
        assert_eq!(next, NextClaim::At(later + 10 * STALL_TIME));
    }

    #[test]
    fn a_claim_looks_for_as_many_heads_as_fill_a_batch() {
        let mut window = Window::default();
        let now = Instant::now();
        for found in [50, 32, 32] {
            let (_, next) = claim(&mut window, &LIMITS, ClaimStats::new(100, found, 20, now));
            assert_eq!(next, NextClaim::Now);
            let scan = window.plan(&LIMITS, 100, now);
            assert_eq!((scan.window, scan.heads), (Some(500), 32));
        }
    }

    #[test]
    fn lanes_are_read_only_slightly_further_than_they_were_taken() {
        let mut window = Window::default();
        let now = Instant::now();
        for (longest_lane, next_length) in [(5, 8), (8, 16), (1, 16), (16, 25)] {
            let stats = ClaimStats {
                longest_lane,
                ..ClaimStats::new(100, 32, 20, now)
            };
            claim(&mut window, &LIMITS, stats);
            assert_eq!(window.plan(&LIMITS, 100, now).lane_length, next_length);
        }
    }

    #[test]
    fn only_repeated_short_claims_leave_the_window() {
        let mut window = Window::default();
        let now = Instant::now();
        claim(&mut window, &LIMITS, ClaimStats::new(100, 30, 20, now));
        for _ in 0..MAX_BATCHES {
            let short = ClaimStats::new(60, 10, 10, now).while_busy();
            assert_eq!(claim(&mut window, &LIMITS, short).0.window, Some(500));
        }
        assert_eq!(window.plan(&LIMITS, 100, now).window, None);
    }

    #[test]
    fn the_whole_queue_is_searched_if_keys_are_many_or_the_window_has_too_few_events() {
        let now = Instant::now();
        for (events, found, taken) in [(100, 100, 100), (60, 30, 30), (0, 0, 0)] {
            let mut window = Window::default();
            let stats = ClaimStats::new(events, found, taken, now);
            assert_eq!(claim(&mut window, &GROWING, stats).1, NextClaim::Now);
            let (scan, next) = claim(&mut window, &GROWING, ClaimStats::new(0, 0, 0, now));
            assert_eq!((scan.window, next), (None, NextClaim::OnDemand));
        }
    }
}
