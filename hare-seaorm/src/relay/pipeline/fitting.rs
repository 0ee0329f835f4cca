//! Fits a claim into the pipeline's memory, and reads the payloads that the claim has left out.

use std::time::Duration;

use super::batch::Batch;
use super::claim::Claim;
use super::in_flight::{BatchKind, InFlightBatches};
use super::{Driver, Pipeline};
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::limits::memory::BatchMemory;
use crate::relay::planner::Capacity;
use crate::store::claim::ClaimedRow;
use crate::store::inspect::budget::fitting_prefix;

/// How long a running pipeline keeps a batch whose payloads it has failed to read. If it released
/// the batch at once, a lasting fault would make it claim and fail without a pause.
const READ_ERROR_BACKOFF: Duration = Duration::from_secs(1);

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Keeps the claimed events that fit into `capacity`, and releases the others.
    ///
    /// The kept events are a prefix by sequence, so no lane gets a gap.
    pub(super) async fn fit_batch<'a>(
        &'a self,
        batches: &mut InFlightBatches<'_>,
        claim: Claim,
        capacity: Capacity,
        kind: BatchKind,
    ) -> Result<Batch<'a>, Error> {
        let Claim {
            request,
            mut claimed,
            started_at,
            ..
        } = claim;
        let mut excess = Vec::new();
        if let Some(first) = claimed.rows.first() {
            // Other pipelines may have borrowed memory during the claim.
            let load = batches.load();
            let free_bytes = self.memory.limit().saturating_sub(load.bytes);
            let sizes = claimed.rows.iter().map(|row| row.payload_bytes);
            let keeps_first = load.events == 0 || first.payload_bytes <= free_bytes;
            let kept = fitting_prefix(sizes, capacity.bytes.min(free_bytes));
            let kept = kept.max(usize::from(keeps_first));
            // If the first event does not fit, the pipeline must wait until there is room for it.
            let expected_bytes = match kept {
                0 => first.payload_bytes,
                _ => claimed.payload_bytes() / claimed.rows.len(),
            };
            self.planner().expect_event_bytes(expected_bytes);
            excess.extend(claimed.rows.drain(kept..).map(|row| row.sequence));
        }
        let bytes = claimed.payload_bytes();
        // A payload that the claim has returned is already in memory, whether or not it fits.
        let memory = if bytes <= request.max_payload_bytes || self.memory.has_room_for(bytes) {
            BatchMemory::Held(self.memory.hold(bytes))
        } else {
            BatchMemory::Oversized(None)
        };
        let token = request.lease.token;
        if let Some(&first_excess) = excess.first() {
            self.planner().rewind(first_excess);
            let releasing = self.queue.release(token, &excess);
            batches.drive_during(releasing).await?;
        }
        Ok(Batch {
            claimed,
            token,
            max_payload_bytes: request.max_payload_bytes,
            memory,
            leased_at: started_at,
            kind,
            is_caught_up: false,
            probe: None,
            isolation: None,
        })
    }

    /// Takes the rows of `batch`, and reads the payloads that the claim has left out.
    ///
    /// If that fails, it releases the events. It also does so if the relay begins to stop while the
    /// batch waits for memory, and then returns no rows.
    pub(super) async fn load_payloads<'a>(
        &'a self,
        batch: &mut Batch<'a>,
    ) -> Result<Vec<ClaimedRow>, Error> {
        let store = &self.queue.store;
        let sequences = batch.claimed.sequences();
        // A possible poison event takes no slot, because the holders may be waiting for its end.
        if let BatchMemory::Oversized(slot) = &mut batch.memory
            && batch.isolation.is_none()
        {
            tokio::select! {
                biased;
                permit = self.queue.context.memory.oversized_slot(self.queue.class) => *slot = permit,
                () = self.stop.requested() => {
                    return self.queue.release(batch.token, &sequences).await.map(|()| Vec::new());
                }
            }
        }
        let mut rows = std::mem::take(&mut batch.claimed.rows);
        let loading = store.load_large_payloads(batch.token, batch.max_payload_bytes, &mut rows);
        let Err(error) = loading.await else {
            return Ok(rows);
        };
        if self.driver == Driver::Run {
            let clock = store.clock();
            tokio::select! {
                () = self.stop.requested() => {}
                () = clock.wait_until(clock.monotonic() + READ_ERROR_BACKOFF) => {}
            }
        }
        // If this fails, the leases expire.
        store.ok_or_log(self.queue.release(batch.token, &sequences).await);
        self.planner().rewind(0);
        Err(error)
    }
}
