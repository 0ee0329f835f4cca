//! The way of a batch, from its claim to its outcome; several may be on it at once.
//!
//! Claims come one after the other, and so do the deliveries of batches, but the next claim and the recording of the last batch go on
//! while a batch is delivered. Events of one key are never in two batches: the first one holds their leases until it is settled.
//!
//! Invariant: what panics in a batch, as the user's own code may, ends that batch and not the relay. Tested in `tests/it/relay/panics.rs`.

use std::collections::HashSet;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::time::Instant;
use tracing::{Instrument, debug_span};
use uuid::Uuid;

use super::PollOutcome;
use super::availability::{Asking, Return, Topics};
use super::claim::{self, Share};
use super::deliver::{Rules, Unreachable, deliver};
use super::lane::{Arranged, Claim, arrange};
use super::lease::{Leases, Renewal};
use super::marks::name_previous;
use super::observer::{LeasesLost, Report, tell};
use super::run::Runner;
use super::settle::{OutcomeRules, Settled, Undelivered, settle};
use super::telemetry;
use crate::capture::check_format;
use crate::delivery::{DeliveryError, Stop, Turns, panic_text};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::store::claim::{Claimed, Row};

/// The most batches at once: one that is delivered, one that waits for that, and those whose last answers or recording take longer. Slow
/// single sends and receivers that are asked whether they are back have batches beyond that: they would else keep all others waiting.
pub(super) const MOST_BATCHES: usize = 4;

/// Events that were not delivered, and why.
type Failed<M> = Vec<(Claim<M>, DeliveryError)>;

/// Batches on their way. Whoever waits for anything else while there are some does it through [`during`](Self::during).
#[derive(Default)]
pub(super) struct Serving<'r> {
    /// Each answers, too, whether it asked a receiver if it is back.
    batches: FuturesUnordered<BoxFuture<'r, (Settled, bool)>>,
    /// How many of them ask one.
    asking: usize,
    /// The one event on its way must stay alone.
    is_alone: bool,
    /// Some have ended since the last claim began: what stood behind their events may be claimed now.
    have_ended: bool,
    /// Another claim may find more at once.
    may_be_more: bool,
    /// What became of those that have ended.
    settled: Settled,
}

impl<'r> Serving<'r> {
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether no batch may join them. `turns`: theirs.
    pub(super) fn is_full(&self, turns: &Turns) -> bool {
        self.is_alone || self.batches.len() - self.asking >= MOST_BATCHES + turns.waiting()
    }

    /// Waits for one to end, or until another may join them.
    ///
    /// # Cancel safety
    /// As [`next`](Self::next).
    pub(super) async fn until_room(&mut self, turns: &Turns) {
        poll_fn(|context| {
            let has_ended = pin!(self.next()).poll(context).is_ready();
            // They begin their last sends while they are polled, so nothing else needs to wake this.
            match has_ended || !self.is_full(turns) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }

    pub(super) fn may_be_more(&self) -> bool {
        self.may_be_more
    }

    pub(super) fn have_ended(&self) -> bool {
        self.have_ended
    }

    /// Something else that went wrong.
    pub(super) fn add_failure(&mut self, error: Error) {
        if self.settled.result.is_ok() {
            self.settled.result = Err(error);
        }
    }

    pub(super) fn take_settled(&mut self) -> Settled {
        std::mem::take(&mut self.settled)
    }

    /// Waits for one to end; false if there is none.
    ///
    /// # Cancel safety
    /// Cancel safe: they stop where they are until somebody waits again.
    pub(super) async fn next(&mut self) -> bool {
        let Some((settled, has_asked)) = self.batches.next().await else {
            return false;
        };
        self.settled.add(settled);
        self.asking -= usize::from(has_asked);
        self.have_ended = true;
        self.is_alone = false;
        true
    }

    /// Does something else while they go on.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                true = self.next() => {}
            }
        }
    }
}

impl<E: OutboxEntity> Runner<E> {
    /// Claims at most `limit` events, delivers them, records the outcomes, and tells of them.
    pub(super) async fn poll(&self, limit: usize, stop: &Stop) -> Result<PollOutcome, Error> {
        let mut serving = Serving::default();
        let claimed = self.claim(&mut serving, limit, stop).await;
        while serving.next().await {}
        let Settled {
            outcome,
            reports,
            result,
        } = serving.take_settled();
        self.tell(&reports).await;
        claimed.and(result).map(|()| outcome)
    }

    /// Claims at most `limit` events and sends them on their way.
    ///
    /// Receivers that are asked whether they are back do not keep each other or the rest waiting, nor do they use up the limit
    /// where there is nothing to ask with.
    pub(super) async fn claim<'r>(
        &'r self,
        serving: &mut Serving<'r>,
        limit: usize,
        stop: &'r Stop,
    ) -> Result<(), Error> {
        (serving.have_ended, serving.may_be_more) = (false, false);
        let suspects = &self.memory.suspects;
        let mut turn = tokio::select! {
            biased;
            () = stop.requested() => return Ok(()),
            turn = suspects.turn() => turn,
        };
        let db = self.store.db();
        let is_known = self.memory.is_known.get_or_try_init(|| check_format::<E>(db));
        serving.during(is_known).await?;
        let is_alone = limit == 1 || suspects.take_one();
        let limit = if is_alone { 1 } else { limit };
        let clock = self.store.clock();
        let availability = &self.memory.availability;
        let topics = serving.during(self.open_topics()).await?;
        let allowance = availability.allowance(clock.monotonic());
        let shares = claim::shares(&self.options, &topics, allowance, is_alone);
        let mut left = limit;
        // One after the other: on MariaDB a claim skips what another is just looking at.
        for share in shares {
            if left == 0 || stop.is_requested() {
                break;
            }
            let mut share = share.within(left);
            let asking = share.probed.map(|receiver| availability.ask(receiver));
            let may_skip = share.probed.is_none() && !is_alone;
            let (claimed, claimed_from) = self.claim_share(serving, &mut share, may_skip, stop).await?;
            if !claimed.rows.is_empty() {
                left = left.saturating_sub(claimed.rows.len());
                // Those that ask may have left no room for the rest.
                serving.may_be_more |= left == 0 && share.probed.is_some();
                let span = debug_span!(
                    "hare.batch",
                    outbox = self.store.outbox(),
                    events = claimed.rows.len()
                );
                let (turn, asks) = (turn.take(), asking.is_some());
                let token = share.request.token;
                let sequences = claimed.rows.iter().map(|row| row.sequence).collect();
                let served = self.serve(share, asking, is_alone, claimed, claimed_from, stop);
                let batch = self
                    .outliving(served, token, sequences, is_alone)
                    .map(move |settled| {
                        drop(turn);
                        (settled, asks)
                    });
                serving.batches.push(batch.instrument(span).boxed());
                serving.asking += usize::from(asks);
                serving.is_alone = is_alone;
            }
        }
        Ok(())
    }

    /// Claims for one share, and answers from when on its leases run. What is not found in the part of the queue that it looks at, if it
    /// `may_skip` some, is looked for in the whole; and where there is no event but the one that it excepts, it takes that.
    async fn claim_share(
        &self,
        serving: &mut Serving<'_>,
        share: &mut Share,
        may_skip: bool,
        stop: &Stop,
    ) -> Result<(Claimed, Instant), Error> {
        let (clock, start, reach) = (self.store.clock(), &self.memory.claim_start, &self.memory.reach);
        let request = &mut share.request;
        if may_skip {
            request.from = start.next();
            let lanes_may_grow = self.options.lanes_may_grow() && self.delivery.keeps_key_order();
            reach.limit(request, !serving.is_empty(), lanes_may_grow, clock.monotonic());
        }
        loop {
            if request.topics.is_nothing() {
                return Ok((Claimed::none(), clock.monotonic()));
            }
            let batch_size = self.options.batch_size;
            let heads = if may_skip { request.heads } else { batch_size };
            let heads = request.window.is_none().then_some(heads);
            let parking = self
                .memory
                .parking
                .look_after(&self.store, batch_size, heads, stop);
            if !serving.is_empty() && reach.is_patient_until().is_some() {
                // The keys under way have more to claim as soon as a batch ends, which is sooner than all of that is parked.
                tokio::select! {
                    biased;
                    parked = parking => parked?,
                    true = serving.next() => {
                        self.memory.parking.hurry();
                        return Ok((Claimed::none(), clock.monotonic()));
                    }
                }
            } else {
                serving.during(parking).await?;
            }
            let claimed_from = clock.monotonic();
            let claimed = serving.during(claim::claim(&self.store, request)).await?;
            let took = clock.monotonic().saturating_duration_since(claimed_from);
            let count = claimed.rows.len();
            if count > 0 {
                // Some of them may have been paused since the topics were looked at.
                let topics = serving.during(self.open_topics()).await;
                if !matches!(&topics, Ok(topics) if *topics == request.topics) {
                    let sequences: Vec<i64> = claimed.rows.iter().map(|row| row.sequence).collect();
                    self.store.release(request.token, &sequences).await?;
                    (request.topics, request.token) = (topics?, Uuid::now_v7());
                    continue;
                }
            }
            telemetry::claimed(self.store.outbox(), count, took);
            if may_skip {
                // Not those that follow a head in its lane: others that come before them may not have been taken.
                let heads = claimed.taken_heads();
                let middle = heads.get(heads.len() / 2).copied();
                start.ended(request.from, took, middle.filter(|_| count == request.limit));
                serving.may_be_more = reach.claimed(request, &claimed, heads.len(), took, clock.monotonic());
            }
            if request.window.is_none() {
                self.memory.parking.claimed(claimed.reached);
            }
            if count == 0 && request.except.take().is_some() {
                continue;
            }
            if count == 0 && request.from > 0 {
                request.from = 0;
            } else if count == 0
                && request.window.is_some()
                && serving.is_empty()
                // Else what has ended meanwhile held the keys at the beginning when it looked.
                && !serving.have_ended
            {
                request.window = None;
                self.memory.parking.hurry();
            } else {
                return Ok((claimed, claimed_from));
            }
        }
    }

    /// Measures, and tells the observer, if there is one.
    pub(super) async fn tell(&self, reports: &[Report]) {
        telemetry::reported(reports);
        if let Some(observer) = &self.observer {
            let limit = self.options.delivery_timeout;
            tell(&**observer, self.store.outbox(), reports, limit).await;
        }
    }

    /// Serves a batch of these events.
    ///
    /// If something panics meanwhile, the events are given back, and the claim stays counted: one that each batch panics over is soon
    /// [claimed alone](super::suspects). Then it keeps its lease, so that it is not given up within moments.
    async fn outliving(
        &self,
        served: impl Future<Output = Settled> + Send,
        token: Uuid,
        sequences: Vec<i64>,
        is_alone: bool,
    ) -> Settled {
        let reason = match AssertUnwindSafe(served).catch_unwind().await {
            Ok(settled) => return settled,
            Err(panic) => panic_text(&*panic),
        };
        let outbox = self.store.outbox();
        tracing::error!(name: "hare.poll_panicked", outbox, "a batch panicked, its events are claimed again");
        if !is_alone {
            // If it fails, their leases end.
            drop(self.store.set_aside(token, &sequences).await);
        }
        Settled {
            result: Err(Error::Retryable {
                what: "delivering events",
                reason,
                source: None,
            }),
            ..Settled::default()
        }
    }

    /// Delivers what a share of a poll claimed, and records the outcomes. Sends nothing to receivers that are waited for, unless the
    /// share asks whether it is back.
    async fn serve(
        &self,
        share: Share,
        asking: Option<Asking<'_>>,
        is_alone: bool,
        claimed: Claimed,
        claimed_from: Instant,
        stop: &Stop,
    ) -> Settled {
        let (store, options) = (&self.store, &self.options);
        let (availability, suspects) = (&self.memory.availability, &self.memory.suspects);
        let token = share.request.token;
        let count = claimed.rows.len();
        // The next claim has just been started, and its task begins only when this thread is free: its statement goes first, then this batch is read.
        tokio::task::yield_now().await;
        let mut arranged = arrange(claimed.rows.into_iter().map(Row::read));
        let mut given_up = Vec::new();
        if is_alone {
            given_up = suspects.give_up(&mut arranged);
        } else {
            let suspected = suspects.set_aside(&mut arranged);
            // At once: none of them is to be held while others are delivered. If it fails, it is done with the rest.
            if !suspected.is_empty() && store.set_aside(token, &suspected).await.is_err() {
                arranged.surplus.extend(suspected);
            }
        }
        let (met, unanswered) = self.topics_of(&mut arranged);

        let ours: HashSet<i64> = arranged.lanes.iter().flatten().map(Claim::sequence).collect();
        let leases = Arc::new(Leases::new(
            ours,
            claimed_from + options.lease,
            store.clock().clone(),
        ));
        let renewal = Renewal::start(
            store.clone(),
            token,
            Arc::clone(&leases),
            claimed_from,
            options.lease,
        );
        let rules = Rules {
            concurrency: options.concurrency,
            timeout: options.delivery_timeout,
            max_unavailable: options.max_unavailable,
            availability,
            asked: share.probed,
            // One that asks takes no turn: others do not wait for its answer.
            turns: share.probed.is_none().then_some(&self.turns),
            leases: &leases,
            stop,
        };
        if options.names_previous {
            let claims = arranged.lanes.iter_mut().flatten();
            name_previous::<E>(store, claims.map(|claim| &mut claim.event)).await;
        }
        let mut verdicts = deliver(&*self.delivery, arranged.lanes, &rules).await;
        renewal.end().await;
        let lost = leases.take_lost();

        for receiver in &verdicts.reached {
            if let Some(Return { topic, away }) = availability.reached(*receiver, store.clock().monotonic()) {
                let outbox = store.outbox();
                let away_ms = u64::try_from(away.as_millis()).unwrap_or(u64::MAX);
                tracing::info!(name: "hare.receiver_available", outbox, topic, away_ms, "the receiver answers again, after {away:?}");
            }
        }
        for (receiver, unreachable) in &verdicts.unreachable {
            let Unreachable { topic, error, .. } = unreachable;
            if let Some(wait) = availability.unreachable(*receiver, store.clock().monotonic(), unreachable) {
                let outbox = store.outbox();
                tracing::warn!(name: "hare.receiver_unavailable", outbox, topic, error, "the receiver cannot be reached, trying again in {wait:?}");
            }
        }
        availability.remember(met);
        drop(asking);
        verdicts.failed.extend(unanswered);
        verdicts.released.extend(arranged.surplus);
        let rules = OutcomeRules {
            backoff: options.backoff(),
            max_attempts: options.max_attempts(),
            policies: &options.dead_letter_policies,
            removed: &self.removed,
        };
        let is_observed = self.observer.is_some() || telemetry::IS_ON;
        let observed = is_observed.then_some(claimed_from);
        let undelivered = Undelivered {
            unreadable: arranged.unreadable,
            given_up,
        };
        let reports = std::mem::take(&mut verdicts.reports);
        let (mut settled, failed_attempts) =
            settle(store, token, verdicts, undelivered, rules, observed).await;
        self.write_reports(reports).await;
        self.keep_attempts(failed_attempts).await;
        settled.outcome.claimed = count;
        if is_observed && !lost.is_empty() {
            settled.reports.push(Report::LeasesLost(LeasesLost {
                outbox: store.outbox(),
                sequences: lost,
            }));
        }
        settled
    }

    /// Keeps what the delivery reports where it says; elsewhere nobody asks for it.
    async fn write_reports(&self, reports: Vec<(i64, serde_json::Value)>) {
        let Some(column) = self.delivery.report_column() else {
            return;
        };
        if reports.is_empty() {
            return;
        }
        if let Err(error) = self.store.write_reports(column, &reports).await {
            let outbox = self.store.outbox();
            tracing::warn!(name: "hare.reports_not_written", outbox, column, error = %Chain(&error), "what a delivery reports could not be written");
        }
    }

    /// The topics of these events, by receiver; nothing if there is but one. Takes out the events for whose topic the delivery panics instead of
    /// naming a receiver, with what stands behind them: the first of a lane has failed, as if it had been sent, and the others are surplus.
    fn topics_of(&self, arranged: &mut Arranged<E::Model>) -> (Topics, Failed<E::Model>) {
        let (mut topics, mut unanswered) = (Topics::new(), Vec::new());
        for lane in &mut arranged.lanes {
            for place in 0..lane.len() {
                let topic = lane[place].event.topic();
                match catch_unwind(AssertUnwindSafe(|| self.delivery.receiver_of(topic))) {
                    Ok(None) => {}
                    Ok(receiver) => {
                        topics.entry(receiver).or_default().insert(topic.to_owned());
                    }
                    Err(panic) => {
                        // Behind others it is not its turn yet.
                        if place == 0 {
                            let error = DeliveryError::failed(panic_text(&*panic));
                            unanswered.extend(lane.pop_front().map(|claim| (claim, error)));
                        }
                        let behind = lane.drain(place..);
                        arranged.surplus.extend(behind.map(|claim| claim.sequence()));
                        break;
                    }
                }
            }
        }
        (topics, unanswered)
    }
}
