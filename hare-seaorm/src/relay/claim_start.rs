//! Where a claim begins to look for its events.
//!
//! What was delivered stays in the index that claims read until the database clears it away, and an old snapshot prevents that: a
//! forgotten transaction, a long backup. With a long queue each claim would then pass more of it than the one before. So where it proves
//! quicker to begin where the last claim found its events, most claims do.
//!
//! Nothing depends on it but time. What stands before an event in its key is always looked for from the beginning, and so are events with
//! a due time: those that failed, and dead letters that are retried. Any other that stands before the place (committed late, given back,
//! held by a relay that died, or passed over while its key was under way) is found by every eighth claim, and by each that follows one with
//! room left. Were it fewer, the keys of such events would be missing to the claims in between.

use std::time::Duration;

/// How often a claim begins at the beginning all the same.
const WHOLE_EVERY: u32 = 8;

/// How often it is tried anew whether a place further on is quicker.
const TRY_EVERY: u32 = 64;

/// A claim that takes no longer needs no help.
const QUICK: Duration = Duration::from_millis(10);

/// What the last claims tell of the next.
#[derive(Debug, Default)]
pub(super) struct ClaimStart {
    claims: u32,
    /// Where the last claim found its events; 0 if it left nothing behind them.
    place: i64,
    /// How long the last claims took, from the beginning and from a place.
    from_beginning: Duration,
    from_place: Option<Duration>,
}

impl ClaimStart {
    /// From which sequence on the next claim looks; 0 is the beginning.
    pub(super) fn next(&mut self) -> i64 {
        self.claims = self.claims.wrapping_add(1);
        if self.claims.is_multiple_of(TRY_EVERY) {
            self.from_place = None;
        }
        let is_slow = self.from_beginning > QUICK;
        let is_worth_it = self
            .from_place
            .is_none_or(|from_place| 3 * self.from_beginning > 4 * from_place);
        if is_slow && is_worth_it && !self.claims.is_multiple_of(WHOLE_EVERY) {
            self.place
        } else {
            0
        }
    }

    /// How long a claim took that looked `from` there, and the place of its events if it took all that it might.
    pub(super) fn ended(&mut self, from: i64, took: Duration, place: Option<i64>) {
        if from == 0 {
            self.from_beginning = took;
        } else {
            self.from_place = Some(took);
        }
        self.place = place.unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Where each of so many claims begins that end at 500, if they take so long from the beginning and from there.
    fn places(claims: usize, from_beginning: u64, from_place: u64) -> Vec<i64> {
        let mut start = ClaimStart::default();
        (0..claims)
            .map(|_| {
                let from = start.next();
                let took = if from == 0 { from_beginning } else { from_place };
                start.ended(from, Duration::from_millis(took), Some(500));
                from
            })
            .collect()
    }

    #[test]
    fn claims_begin_at_the_beginning_while_that_is_quick() {
        assert_eq!(places(20, 9, 1), [0; 20]);
    }

    #[test]
    fn slow_ones_begin_where_the_last_did_but_for_every_eighth() {
        let expected = [
            0, 500, 500, 500, 500, 500, 500, 0, 500, 500, 500, 500, 500, 500, 500, 0,
        ];
        assert_eq!(places(16, 50, 5), expected);
    }

    #[test]
    fn where_that_helps_little_it_is_only_tried_now_and_then() {
        let elsewhere = places(130, 50, 40).iter().filter(|from| **from > 0).count();
        assert_eq!(elsewhere, 3);
    }

    #[test]
    fn after_a_claim_with_room_left_the_next_begins_at_the_beginning() {
        let mut start = ClaimStart::default();
        start.ended(0, Duration::from_millis(50), Some(500));
        assert_eq!(start.next(), 500);
        start.ended(500, Duration::from_millis(5), None);
        assert_eq!(start.next(), 0);
    }
}
