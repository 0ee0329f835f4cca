//! The state that a relay keeps from one poll or run to the next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::horizon::HorizonCache;
use super::row_security::PolicyCheck;
use crate::delivery::{ReceiverSpec, Receivers};
use crate::error::ConfigError;
use crate::event::backlog::Counts;
use crate::event::subscription::{NewSubscription, SubscriptionSet};
use crate::logs::{KeyedWarningLatch, WarningLimit};
use crate::outbox::topics::TopicFilter;
use crate::relay::batch::key_locks::KeyLocks;
use crate::relay::batch::lease::SpareConnection;
use crate::relay::batch::pacer::Pacer;
use crate::relay::batch::splitter::Splitter;
use crate::relay::batch::suspects::{SendLock, Suspects};
use crate::relay::limits::breaker::{CircuitBreaker, OutageMasking};
use crate::relay::limits::pauses::PauseCache;
use crate::relay::planner::ClaimPlanner;
use crate::store::claim::Checkpoints;
use crate::store::run::deadline::{LastRoundTrip, TimedOut};
use crate::store::subscriptions::{ScheduledEvents, SubscriptionBacklog};

/// The maximum number of topics without a subscription that one relay logs.
const MAX_UNSUBSCRIBED_TOPICS: usize = 1_000;

/// The state that all queues of a relay share.
#[derive(Debug)]
pub(in crate::relay) struct RelayState {
    pub(in crate::relay) queues: QueueStates,
    /// The number of runs that have started and not ended.
    pub(in crate::relay) runs: AtomicUsize,
    pub(in crate::relay) policy_check: PolicyCheck,
    /// Set once the relay has looked for the index of previous events.
    pub(in crate::relay) previous_index_checked: OnceCell<()>,
    /// The messages about mistaken topics that the relay has logged.
    pub(in crate::relay) reported_topics: KeyedWarningLatch<String>,
    pub(in crate::relay) horizons: HorizonCache,
    pub(in crate::relay) send_lock: SendLock,
    pub(in crate::relay) key_locks: Arc<KeyLocks>,
    pub(in crate::relay) spare_connection: SpareConnection,
    pub(in crate::relay) timed_out: TimedOut,
    pub(in crate::relay) last_round_trip: LastRoundTrip,
}

impl RelayState {
    pub(in crate::relay) fn new(queues: QueueStates) -> Self {
        Self {
            queues,
            runs: AtomicUsize::default(),
            policy_check: PolicyCheck::default(),
            previous_index_checked: OnceCell::new(),
            reported_topics: KeyedWarningLatch::new(),
            horizons: HorizonCache::default(),
            send_lock: SendLock::default(),
            key_locks: Arc::default(),
            spare_connection: SpareConnection::default(),
            timed_out: TimedOut::default(),
            last_round_trip: LastRoundTrip::default(),
        }
    }
}

/// The state of a relay's queues, without their deliveries.
#[derive(Debug)]
pub(in crate::relay) enum QueueStates {
    Direct(Arc<QueueState>),
    Subscriptions(Arc<SubscriptionStates>),
}

/// The state of one queue: an outbox, or the rows of one subscription.
#[derive(Debug, Default)]
pub(in crate::relay) struct QueueState {
    /// One entry per receiver. Never empty.
    pub(in crate::relay) pipelines: Vec<Arc<PipelineState>>,
    /// The index of the pipeline with which `poll_once` starts, so that receivers take turns.
    pub(in crate::relay) first_to_poll: AtomicUsize,
    /// Whether a direct relay's last check found subscriptions.
    pub(in crate::relay) has_subscriptions: AtomicBool,
    pub(in crate::relay) pauses: PauseCache,
    /// Limits the warnings that a handler of this queue may be in a loop.
    pub(in crate::relay) loop_warnings: WarningLimit,
    pub(in crate::relay) successes: Mutex<Successes>,
}

/// The successes of a subscription with `disable_after`, by the database's clock.
#[derive(Debug, Default)]
pub(in crate::relay) struct Successes {
    pub(in crate::relay) last_at: Option<DateTimeUtc>,
    /// The last one that the relay has stored, unless an attempt has failed since.
    pub(in crate::relay) stored_at: Option<DateTimeUtc>,
}

impl QueueState {
    pub(in crate::relay) fn new(receivers: Receivers) -> Self {
        let pipeline = |receiver| PipelineState {
            receiver,
            ..PipelineState::default()
        };
        let pipelines = receivers.resolve().into_iter().map(pipeline);
        Self {
            pipelines: pipelines.map(Arc::new).collect(),
            ..Self::default()
        }
    }
}

/// What a relay knows about the subscriptions of its outbox.
#[derive(Debug, Default)]
pub(in crate::relay) struct SubscriptionStates {
    /// The lock is held while `set` is reloaded.
    pub(in crate::relay) registration: tokio::sync::Mutex<Registration>,
    /// The topics without a subscription that the relay has logged.
    pub(in crate::relay) unsubscribed_topics: KeyedWarningLatch<String, MAX_UNSUBSCRIBED_TOPICS>,
    pub(in crate::relay) dispatching: Mutex<PollStatus>,
    /// The position of the subscription with which `poll_once` starts, so that they take turns.
    pub(in crate::relay) first_to_poll: AtomicUsize,
    /// The subscriptions as of the last dispatch.
    pub(in crate::relay) set: Mutex<Arc<SubscriptionSet>>,
    /// The scheduled events as of the last copy. The lock is held during a copy.
    pub(in crate::relay) scheduled: tokio::sync::Mutex<Option<ScheduledEvents>>,
    /// Has an entry for each subscription in `set`, by id.
    pub(in crate::relay) entries: Mutex<BTreeMap<i64, SubscriptionState>>,
}

impl SubscriptionStates {
    /// Returns whether the relay has stored its subscriptions, is storing them or has been refused.
    pub(in crate::relay) fn has_tried_to_register(&self) -> bool {
        let registration = self.registration.try_lock();
        registration.map_or(true, |state| {
            state.confirmed_at.is_some() || state.refusal.is_some()
        })
    }

    /// Returns the ids of the subscriptions that this relay serves, in ascending order.
    pub(in crate::relay) fn served_ids(&self) -> Vec<i64> {
        let entries = self.entries.lock();
        let served = entries.iter().filter(|(_, entry)| entry.is_served_here());
        served.map(|(&id, _)| id).collect()
    }
}

/// How far a relay has got with storing the subscriptions that it declares.
#[derive(Debug, Default)]
pub(in crate::relay) struct Registration {
    /// When the known subscriptions were last found to be current, by the database's clock. `None`
    /// until the relay has stored its own.
    pub(in crate::relay) confirmed_at: Option<DateTimeUtc>,
    /// Whether the last dispatch may have left events.
    pub(in crate::relay) has_backlog: bool,
    /// What a restore has lost of each known subscription, by id, until that has been repaired.
    pub(in crate::relay) lost: BTreeMap<i64, NewSubscription>,
    /// Why the switch from direct relays was refused. It holds until the outbox has a subscription,
    /// because retention may delete the evidence.
    pub(in crate::relay) refusal: Option<ConfigError>,
}

/// The state of one subscription in this relay.
#[derive(Debug, Default)]
pub(in crate::relay) struct SubscriptionState {
    /// Whether this relay serves the subscription.
    pub(in crate::relay) is_local: bool,
    /// Whether the application's last definition of it was invalid.
    pub(in crate::relay) is_invalid: bool,
    /// When this relay last failed to copy its retained events or to run its backfill.
    pub(in crate::relay) start_failed_at: Option<Instant>,
    /// The state of its pipeline, once it has had events.
    pub(in crate::relay) queue: Option<Arc<QueueState>>,
    /// The last measurement.
    pub(in crate::relay) backlog: Option<SubscriptionBacklog>,
}

impl SubscriptionState {
    pub(in crate::relay) fn is_served_here(&self) -> bool {
        self.is_local && !self.is_invalid
    }

    /// Returns whether no relay is known to serve the subscription.
    pub(in crate::relay) fn is_unserved(&self) -> bool {
        !self.is_served_here() && self.backlog.is_some_and(|backlog| backlog.is_unserved)
    }
}

/// The state of one receiver's pipeline.
#[derive(Debug, Default)]
pub(in crate::relay) struct PipelineState {
    pub(in crate::relay) receiver: ReceiverSpec,
    pub(in crate::relay) breaker: Mutex<CircuitBreaker>,
    pub(in crate::relay) planner: Mutex<ClaimPlanner>,
    pub(in crate::relay) suspects: Suspects,
    pub(in crate::relay) checkpoints: Mutex<Checkpoints>,
    /// Only for a batch handler.
    pub(in crate::relay) splitter: Mutex<Splitter>,
    /// Only for a batch handler.
    pub(in crate::relay) pacer: Mutex<Pacer>,
    pub(in crate::relay) status: Mutex<PipelineStatus>,
    pub(in crate::relay) outage_masking: OutageMasking,
    /// The number of events that the delivery skipped in the latest batch.
    pub(in crate::relay) last_skipped: AtomicUsize,
}

impl PipelineState {
    /// Returns those of `topics` that are routed to this receiver.
    pub(in crate::relay) fn topics_within(&self, topics: &TopicFilter) -> TopicFilter {
        TopicFilter {
            routes: self.receiver.routes.clone(),
            ..topics.clone()
        }
    }
}

/// The facts about a pipeline that health checks report.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::relay) struct PipelineStatus {
    /// The number of events that are claimed and not yet settled.
    pub(in crate::relay) in_flight: usize,
    /// The pipeline claims nothing before this time, when its rate limit has a token again.
    pub(in crate::relay) rate_limited_until: Option<Instant>,
    pub(in crate::relay) claiming: PollStatus,
    /// When the last batch ended with an error. `None` if it was settled.
    pub(in crate::relay) batch_failed_at: Option<Instant>,
    /// The last measurement.
    pub(in crate::relay) backlog: Option<Counts>,
}

/// The progress of a step that is repeated, which is a claim or a dispatch.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::relay) struct PollStatus {
    /// When the last step failed. `None` if it succeeded.
    pub(in crate::relay) failed_at: Option<Instant>,
    pub(in crate::relay) is_running: bool,
}

impl PollStatus {
    pub(in crate::relay) fn begin(&mut self) {
        self.is_running = true;
    }

    pub(in crate::relay) fn end(&mut self, has_succeeded: bool, now: Instant) {
        self.is_running = false;
        self.failed_at = (!has_succeeded).then_some(now);
    }
}
