//! The claim step of a pipeline: due probes first, then one batch.

use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::batch::ProbeGuard;
use super::in_flight::{BatchKind, InFlightBatches};
use super::{Driver, Pipeline};
use crate::error::{Error, is_read_only};
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::relay::batch::suspects::{ISOLATED_AT_CLAIM, Isolation};
use crate::relay::limits::breaker::Probe;
use crate::relay::planner::{Capacity, ClaimStats, NextClaim};
use crate::relay::shared::telemetry;
use crate::store::claim::{
    ClaimFilter, ClaimRequest, Claimed, Narrowing, NewLease, Ownership, Scan,
};

/// The delays before a claim is retried.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];

/// The result of one claim step.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct ClaimStep {
    /// The number of events that the step has put in flight.
    pub(in crate::relay) events: usize,
    pub(super) next: NextClaim,
}

impl ClaimStep {
    /// A step that claimed nothing and has no reason to try again.
    const IDLE: Self = Self {
        events: 0,
        next: NextClaim::OnDemand,
    };
}

/// A claim that the database has executed.
pub(super) struct Claim {
    pub(super) request: ClaimRequest,
    pub(super) claimed: Claimed,
    /// The leases run from this time.
    pub(super) started_at: Instant,
    duration: Duration,
}

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Claims up to `limit` events and adds them to `batches`.
    pub(super) async fn claim<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        limit: usize,
    ) -> Result<ClaimStep, Error> {
        let Continue(mut turn) = self.wait_for_turn(batches).await else {
            return Ok(ClaimStep::IDLE);
        };
        self.unpark_freed_keys_if_due(batches).await;
        batches
            .drive_during(self.queue.context.require_rows())
            .await?;
        batches.drive_during(self.recheck_subscriptions()).await?;
        let topics = batches.drive_during(self.unpaused_topics()).await?;
        let mut step = ClaimStep::IDLE;
        if topics.matches_nothing() {
            return Ok(step);
        }
        // Each probe costs a claim, so many unavailable destinations must not keep a batch waiting.
        let max_probes = self.limits.concurrency;
        let probes = self.state.breaker.lock().due_probes(self.now(), max_probes);
        let more_probes = if probes.len() == max_probes {
            NextClaim::Now
        } else {
            NextClaim::OnDemand
        };
        let mut probes = probes.into_iter();
        loop {
            let capacity = self.capacity(batches);
            let Some(mut capacity) = capacity.filter(|_| step.events < limit) else {
                step.next = NextClaim::Now;
                return Ok(step);
            };
            capacity.events = capacity.events.min(limit - step.events);
            if self.stop.is_requested() {
                return Ok(step);
            }
            if self.state.suspects.are_waiting() {
                // The wait for isolation can last as long as a delivery.
                drop(turn.take());
            }
            if let Some(probe) = probes.next() {
                step.events += self.claim_probe(batches, &topics, probe, capacity).await?;
                continue;
            }
            if self.state.breaker.lock().blocks_receiver() {
                return Ok(step);
            }
            let last = if self.isolates_events() || self.state.suspects.are_waiting() {
                self.claim_isolated(batches, topics, capacity).await?
            } else if let Some(next) = self.postpone_claim(batches, &topics, capacity).await? {
                ClaimStep { events: 0, next }
            } else {
                self.claim_batch(batches, topics, capacity).await?
            };
            step.events += last.events;
            step.next = last.next.min(more_probes);
            return Ok(step);
        }
    }

    /// Claims a batch as the planner directs.
    async fn claim_batch<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        topics: TopicFilter,
        capacity: Capacity,
    ) -> Result<ClaimStep, Error> {
        let was_busy = batches.load().batches > 0;
        let scan = self
            .planner()
            .plan(&capacity.limits, capacity.events, self.now());
        let request = self.request(self.available_events(topics), scan, capacity);
        let claim = self.execute(batches, request).await?;

        let lanes = claim.claimed.lane_summary();
        let stats = ClaimStats {
            events: claim.claimed.rows.len(),
            found_heads: claim.claimed.found_heads,
            taken_heads: lanes.heads.len(),
            longest_lane: lanes.longest,
            position: lanes.heads.get(lanes.heads.len() / 2).copied(),
            was_busy,
            duration: claim.duration,
            ended_at: self.now(),
        };
        // A poll cannot schedule a rescan, so it does not keep the cursor once it has caught up.
        let shares_queue = self.driver == Driver::Run && *self.topics != TopicFilter::default();
        let next = self
            .planner()
            .record_claim(&capacity.limits, &scan, &stats, shares_queue);

        let mut batch = self
            .fit_batch(batches, claim, capacity, BatchKind::Regular)
            .await?;
        let next = if batch.claimed.rows.len() < stats.events {
            NextClaim::Now
        } else {
            next
        };
        batch.is_caught_up = next == NextClaim::OnDemand
            && stats.events < scan.limit
            && stats.longest_lane < scan.lane_length;
        let events = self.start_batch(batches, batch);
        Ok(ClaimStep { events, next })
    }

    /// Claims one event, which the pipeline delivers while it holds no other.
    async fn claim_isolated<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        topics: TopicFilter,
        capacity: Capacity,
    ) -> Result<ClaimStep, Error> {
        let Continue(isolation) = self.wait_for_isolation(batches).await else {
            return Ok(ClaimStep::IDLE);
        };
        let mut request = self.request(
            self.available_events(topics),
            Scan::single_event(),
            capacity,
        );
        request.lease.max_claims = i32::MAX;
        let claim = self.execute(batches, request).await?;
        let mut batch = self
            .fit_batch(batches, claim, capacity, BatchKind::Isolated)
            .await?;
        batch.isolation = isolation;
        let events = self.start_batch(batches, batch);
        let next = if events > 0 {
            NextClaim::Now
        } else {
            NextClaim::OnDemand
        };
        Ok(ClaimStep { events, next })
    }

    /// Claims the event for a probe, and returns the number of events claimed.
    async fn claim_probe<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        topics: &TopicFilter,
        probe: Probe,
        capacity: Capacity,
    ) -> Result<usize, Error> {
        let Some(guard) = ProbeGuard::start(&self.state, probe.destination) else {
            return Ok(0);
        };
        // A possible poison event must be isolated even as a probe, or it could never be sent.
        let Continue(isolation) = self.wait_for_isolation(batches).await else {
            return Ok(0);
        };
        let is_isolated = self.isolates_events() || isolation.is_some();
        let narrowing = match probe.destination {
            Some(_) => Narrowing::Only(probe.topics),
            None => Narrowing::Without(Vec::new()),
        };
        let filter = ClaimFilter {
            topics: topics.clone(),
            narrowing,
            except: probe.avoid,
        };
        let mut request = self.request(filter, Scan::single_event(), capacity);
        if is_isolated {
            request.lease.max_claims = i32::MAX;
        }
        let mut claim = self.execute(batches, request).await?;
        if claim.claimed.rows.is_empty() && claim.request.filter.except.take().is_some() {
            claim = self.execute(batches, claim.request).await?;
        }
        if claim.claimed.rows.is_empty() {
            self.state
                .breaker
                .lock()
                .record_empty_probe(probe.destination);
        }
        let kind = if is_isolated {
            BatchKind::Isolated
        } else {
            BatchKind::Probe
        };
        let mut batch = self.fit_batch(batches, claim, capacity, kind).await?;
        batch.probe = Some(guard);
        batch.isolation = isolation;
        Ok(self.start_batch(batches, batch))
    }

    /// If a possible poison event is waiting, waits until it can be sent alone. Breaks if the relay
    /// is stopping.
    async fn wait_for_isolation(
        &self,
        batches: &mut InFlightBatches<'_>,
    ) -> ControlFlow<(), Option<Isolation>> {
        let isolation = self
            .state
            .suspects
            .take_one(&self.queue.context.state.send_lock);
        tokio::select! {
            biased;
            () = self.stop.requested() => Break(()),
            isolation = batches.drive_during(isolation) => Continue(isolation),
        }
    }

    async fn unpaused_topics(&self) -> Result<TopicFilter, Error> {
        let paused = self
            .queue
            .state
            .pauses
            .paused_topics(&self.queue.store)
            .await?;
        Ok(self.topics.clone().without(&paused))
    }

    /// Selects the events of `topics` whose circuits are not known to be open.
    pub(super) fn available_events(&self, topics: TopicFilter) -> ClaimFilter {
        ClaimFilter {
            topics,
            narrowing: Narrowing::Without(self.state.breaker.lock().excluded_topics()),
            except: None,
        }
    }

    pub(super) fn request(
        &self,
        filter: ClaimFilter,
        scan: Scan,
        capacity: Capacity,
    ) -> ClaimRequest {
        ClaimRequest {
            filter,
            scan,
            lease: NewLease {
                token: Uuid::now_v7(),
                duration: self.queue.options.lease,
                holder: self.queue.options.name.clone(),
                max_claims: ISOLATED_AT_CLAIM,
            },
            // However many events the claim returns, their payloads fit into the capacity.
            max_payload_bytes: capacity.bytes / scan.limit,
        }
    }

    /// Runs a claim, after a parking pass if one is due.
    async fn execute(
        &self,
        batches: &mut InFlightBatches<'_>,
        mut request: ClaimRequest,
    ) -> Result<Claim, Error> {
        let store = &self.queue.store;
        // Concurrent claims must not count on the same memory for the payloads that they return.
        let _memory = self
            .memory
            .hold(request.max_payload_bytes * request.scan.limit);
        self.park_if_due(&request.scan, batches).await?;
        request.scan.is_obstructed = self.planner().parking.is_obstructed();
        loop {
            let claim = batches
                .drive_during(self.execute_with_retries(request))
                .await?;
            let events = claim.claimed.rows.len();
            let ownership = claim.claimed.ownership;
            let checked = batches
                .drive_during(self.require_deliverable(&claim.claimed))
                .await;
            if checked.is_err() || ownership == Ownership::Withdrawn {
                let token = claim.request.lease.token;
                let sequences = claim.claimed.sequences();
                batches
                    .drive_during(self.queue.release(token, &sequences))
                    .await?;
                checked?;
                // Each subscription has its own signal. Its batches in flight start no more sends.
                self.stop.request();
                return Ok(Claim {
                    claimed: Claimed::default(),
                    ..claim
                });
            }
            if events > 0 {
                // A topic may have been paused while the claim ran.
                let topics = batches.drive_during(self.unpaused_topics()).await;
                if !topics
                    .as_ref()
                    .is_ok_and(|topics| *topics == claim.request.filter.topics)
                {
                    request = claim.request;
                    let sequences = claim.claimed.sequences();
                    batches
                        .drive_during(self.queue.release(request.lease.token, &sequences))
                        .await?;
                    request.filter.topics = topics?;
                    request.lease.token = Uuid::now_v7();
                    continue;
                }
            }
            telemetry::record_claim(store.outbox(), events, claim.duration);
            if claim.request.scan.window.is_none() {
                let scanned_to = claim.claimed.scanned_to;
                self.planner().parking.record_claim(scanned_to);
            }
            return Ok(claim);
        }
    }

    /// Runs a claim. Unless the relay is stopping, retries after a conflict with another session,
    /// and after an error for which the store has replaced the pool's connections.
    async fn execute_with_retries(&self, request: ClaimRequest) -> Result<Claim, Error> {
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            let lock = self.queue.context.turns.lock_claims().await;
            let started_at = self.now();
            let result = if request.filter.topics.matches_nothing() {
                Ok(Claimed::default())
            } else {
                self.queue.store.claim(&request).await
            };
            drop(lock);
            let error = match result {
                Ok(claimed) => {
                    return Ok(Claim {
                        request,
                        claimed,
                        started_at,
                        duration: self.now().saturating_duration_since(started_at),
                    });
                }
                Err(error) => error,
            };
            let may_succeed = error.is_retryable()
                || matches!(&error, Error::Database { source, .. } if is_read_only(source));
            let may_retry = may_succeed && !self.stop.is_requested();
            match delays.next() {
                Some(delay) if may_retry => tokio::time::sleep(delay).await,
                _ => return Err(error),
            }
        }
    }
}
