//! Runs a parking pass. `planner::parking` schedules the passes, and `store::queue::waiting`
//! has the SQL.

use super::Pipeline;
use super::in_flight::InFlightBatches;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::relay::planner::{ParkingPass, PassResult};
use crate::store::claim::Scan;
use crate::store::queue::waiting::{DueRange, ParkedPage};

/// Up to this many blocked events in a window cost less to skip than to park.
const MAX_UNPARKED_EVENTS: usize = 200;

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Runs a parking pass before the claim `scan`, if one is due.
    ///
    /// # Cancel safety
    /// If cancelled, the pass stays due.
    pub(super) async fn park_if_due(
        &self,
        scan: &Scan,
        batches: &mut InFlightBatches<'_>,
    ) -> Result<(), Error> {
        let store = &self.queue.store;
        let mut scan_started_at = self.now();
        let size = self.batch_size();
        let pass = self.planner().parking.due_pass(scan, size, scan_started_at);
        let Some(pass) = pass else {
            return Ok(());
        };
        // The relay's topic options do not apply. Other topics' blocked events are in the way too.
        let topics = self.state.topics_within(&TopicFilter::default());
        let mut is_obstructed = None;
        while let Some(window) = pass.window {
            let parking = store.park_blocked(&topics, window, MAX_UNPARKED_EVENTS);
            let parked = batches.drive_during(parking).await?;
            is_obstructed = Some(parked.is_some());
            let Some(range) = parked else { break };
            scan_started_at = self.now();
            // Delivery comes first: a batch that has ended has made room for another claim.
            if batches.has_ended
                || self.stop.is_requested()
                || scan_started_at >= pass.park_until
                || (pass.is_low_priority && matches!(range, DueRange::Immediate))
            {
                break;
            }
        }
        let unpark_after = batches.drive_during(self.unpark(&pass)).await?;
        let ended_at = self.now();
        self.planner().parking.record_pass(PassResult {
            is_obstructed,
            unpark_after,
            scan_time: ended_at.saturating_duration_since(scan_started_at),
            ended_at,
        });
        Ok(())
    }

    /// Unparks the parked events that nothing blocks, and returns where the next pass continues.
    ///
    /// Every pass scans the oldest page, which most likely has the next event of a freed key.
    async fn unpark(&self, pass: &ParkingPass) -> Result<i64, Error> {
        let until = self.now() + pass.unpark_time;
        let oldest = self.unpark_page(0).await?;
        let mut next = oldest.map(|next| next.max(pass.unpark_after));
        while let Some(after) = next {
            next = self.unpark_page(after).await?;
            if self.now() >= until {
                break;
            }
        }
        Ok(next.unwrap_or(0))
    }

    async fn unpark_page(&self, after: i64) -> Result<Option<i64>, Error> {
        let ParkedPage { unparked, next } = self.queue.store.unpark_page(after).await?;
        if !unparked.is_empty() && self.has_siblings() {
            self.queue.demand.wake_all();
        }
        Ok(next)
    }
}
