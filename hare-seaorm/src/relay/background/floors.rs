//! Maintains the [floors](crate::store::sql::floor) of a running relay, in the background.
//!
//! A *probe* reads a queue from the front. If that is slow, the queue gets a floor, which is raised
//! every second. Further probes remove the floor once the front is cheap again.
//!
//! A floor normally does not pass an event that can still appear:
//!
//! - On PostgreSQL, it stays below the sequences of open writers.
//! - On MariaDB and MySQL, it trails by a second, and uncommitted events become stragglers.
//! - A subscription's floor stays below the events that are not dispatched yet.
//!
//! A restore, a switch back, an InnoDB insert that waits for a lock, or another relay that releases
//! formerly parked events can still put events below a floor. All floors are therefore dropped if a
//! recently published event changes, the subscriptions change, a query fails, or a probe finds a
//! hidden event. Tested in `tests/subscriptions/old_snapshots.rs`.

use std::sync::Arc;
use std::time::Duration;

use sea_orm::DbBackend;
use tokio::time::Instant;

use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::logs::Chain;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::state::QueueStates;
use crate::store::Store;
use crate::store::claim::floor_scan::EventState;
use crate::store::feed::lock_holders::LockHolders;
use crate::store::sql::floor::{Floors, QueueId};

const RAISE_INTERVAL: Duration = Duration::from_secs(1);

/// Without floors, a probe is due after this many events. Fewer cannot slow a search down much.
const PROBE_EVENTS: i64 = 5_000;

/// With floors, the time between two probes as a multiple of the time that the last one took.
const PROBE_COST_FACTOR: u32 = 50;
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The wait after outdated floors were dropped, as a multiple of the time that the last probe took.
const RESET_COST_FACTOR: u32 = 5;

/// A probe is slow if it exceeds a round trip by this much, plus [`TIME_PER_EVENT`] for each event
/// that it finds. The events of a backlog share the cost of a search.
const SLOW_PROBE: Duration = Duration::from_millis(1);
const TIME_PER_EVENT: Duration = Duration::from_micros(50);

/// Maintains the floors, and signals the scheduler whenever they may have hidden events.
pub(in crate::relay) async fn maintain_floors(context: &RunContext) -> ! {
    let store = &context.store;
    if store.db().get_database_backend() == DbBackend::Sqlite {
        std::future::pending::<!>().await;
    }
    let clock = store.clock();
    let mut tracker = FloorTracker::new(context);
    loop {
        clock.sleep(RAISE_INTERVAL).await;
        // After a reset, the queues are probed again. A lasting cause must not make that
        // continuous.
        let backoff = match tracker.update().await {
            Ok(()) => continue,
            Err(Reset::Outdated) => RESET_COST_FACTOR * tracker.probe_time,
            Err(Reset::Failed(error)) => {
                tracing::debug!(
                    name: "hare.queue_front_not_found",
                    outbox = store.outbox(), error = %Chain(&error),
                    "failed to find the first pending event; searching the whole queue"
                );
                MIN_PROBE_INTERVAL.max(PROBE_COST_FACTOR * tracker.probe_time)
            }
        };
        tracker = FloorTracker::new(context);
        if !std::mem::take(&mut *store.floors()).is_empty() {
            context.signals.merge(&[]);
        }
        clock.sleep(backoff.min(MAX_PROBE_INTERVAL)).await;
    }
}

/// The reason to drop all floors.
enum Reset {
    Outdated,
    Failed(Error),
}

impl From<Error> for Reset {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

struct FloorTracker<'r> {
    context: &'r RunContext,
    /// The subscriptions for which the floors were set.
    set: Arc<SubscriptionSet>,
    next_probe_at: Instant,
    /// How long the last slow probe took.
    probe_time: Duration,
    /// The highest sequence that the relay had seen at the last probe.
    probed_sequence: i64,
    /// The highest sequence that was known to be allocated at the last raise.
    newest: i64,
    writers: LockHolders,
    /// A recently published event, which a restore would remove or make pending again.
    witness: Option<EventState>,
}

impl<'r> FloorTracker<'r> {
    fn new(context: &'r RunContext) -> Self {
        Self {
            context,
            set: Arc::default(),
            next_probe_at: context.store.clock().monotonic(),
            probe_time: Duration::ZERO,
            probed_sequence: 0,
            newest: 0,
            writers: LockHolders::new(0),
            witness: None,
        }
    }

    async fn update(&mut self) -> Result<(), Reset> {
        self.follow_subscriptions()?;
        if self.is_probe_due() {
            self.probe_queues().await?;
        }
        if self.has_floors() {
            self.raise_floors().await?;
        }
        Ok(())
    }

    fn has_floors(&self) -> bool {
        !self.context.store.floors().is_empty()
    }

    fn is_probe_due(&self) -> bool {
        let store = &self.context.store;
        let is_time = self.next_probe_at <= store.clock().monotonic();
        let floors = store.floors();
        if !floors.is_empty() {
            return is_time;
        }
        floors.newest - self.probed_sequence >= PROBE_EVENTS
            || (is_time && floors.newest >= PROBE_EVENTS && !floors.used.is_empty())
    }

    /// Fails if the subscriptions have changed, which may add rows below the floors.
    fn follow_subscriptions(&mut self) -> Result<(), Reset> {
        if let QueueStates::Subscriptions(states) = &self.context.state.queues {
            let known = std::mem::replace(&mut self.set, Arc::clone(&states.set.lock()));
            if !Arc::ptr_eq(&known, &self.set) && self.has_floors() {
                return Err(Reset::Outdated);
            }
        }
        Ok(())
    }

    /// Decides which queues have a floor.
    async fn probe_queues(&mut self) -> Result<(), Reset> {
        let store = &self.context.store;
        self.probed_sequence = store.floors().newest;
        if !self.has_floors() {
            // Nothing has watched for a restore, so the known sequence may be too high for a floor.
            store.floors().newest = 0;
        }
        let used = std::mem::take(&mut store.floors().used);
        let started_at = std::time::Instant::now();
        let round_trip = fastest_round_trip(store).await?;

        let is_outbox_slow = probe(store, round_trip).await?;
        for stored in self.set.list.iter().filter(|stored| stored.is_claimable()) {
            let id = QueueId::Subscription(stored.id);
            // Polls also search the queues that are idle, or that other relays serve.
            if is_outbox_slow || used.contains(&id) || store.floors().get(id).is_some() {
                let queue = store.for_subscription(stored.reference());
                if probe(&queue, round_trip).await? {
                    queue.add_floor();
                } else {
                    store.floors().remove(id);
                }
            }
        }
        let mut interval = MAX_PROBE_INTERVAL;
        // The floor of the outbox limits those of the subscriptions.
        if is_outbox_slow || !store.floors().subscriptions().is_empty() {
            store.add_floor();
            self.probe_time = started_at.elapsed();
            interval = (PROBE_COST_FACTOR * self.probe_time).clamp(MIN_PROBE_INTERVAL, interval);
        } else {
            // Nothing detects a restore from here on, so the known sequences can become too high.
            *store.floors() = Floors::default();
            *self = Self {
                probed_sequence: self.probed_sequence,
                ..Self::new(self.context)
            };
        }
        self.next_probe_at = store.clock().monotonic() + interval;
        Ok(())
    }

    async fn raise_floors(&mut self) -> Result<(), Reset> {
        let store = &self.context.store;
        // A switch back would return events that the floor of a direct relay has passed.
        if matches!(self.context.state.queues, QueueStates::Direct(_))
            && store.has_subscriptions().await?
        {
            return Err(Reset::Outdated);
        }
        let previous = self.newest;
        self.follow_outbox().await?;
        let watermark = if store.db().get_database_backend() == DbBackend::Postgres {
            let watermark = self.writers.sample(store, self.newest).await?;
            watermark.ok_or(Reset::Outdated)?
        } else {
            // InnoDB allocates a sequence shortly before it writes the row.
            previous
        };
        store.raise_floor(watermark).await?;
        let outbox = store.floors().get(QueueId::Outbox);
        let undispatched = outbox.map_or(0, |floor| floor.lowest());
        let ids = store.floors().subscriptions();
        for stored in ids.iter().filter_map(|&id| self.set.get(id)) {
            let queue = store.for_subscription(stored.reference());
            queue.raise_floor(undispatched).await?;
        }
        Ok(())
    }

    /// Updates the newest sequence and the witness. Fails if the last witness has changed.
    async fn follow_outbox(&mut self) -> Result<(), Reset> {
        let store = &self.context.store;
        // Events that are deleted on delivery show only in the relay's own claims.
        let seen = self.newest.max(store.floors().newest);
        let events = store.newest_events(seen - PROBE_EVENTS, i64::MAX).await?;
        if let Some(witness) = self.witness.filter(|witness| !events.contains(witness)) {
            let current = store.newest_events(witness.sequence, witness.sequence);
            if current.await? != [witness] {
                return Err(Reset::Outdated);
            }
        }
        self.newest = events.first().map_or(seen, |it| it.sequence.max(seen));
        let published = events.into_iter().find(|event| event.is_published);
        self.witness = published.or(self.witness);
        Ok(())
    }
}

/// Measures the baseline for probes. One slow sample would make a slow probe look normal.
async fn fastest_round_trip(store: &Store) -> Result<Duration, Error> {
    let mut fastest = Duration::MAX;
    for _ in 0..3 {
        let started_at = std::time::Instant::now();
        store.round_trip().await?;
        fastest = fastest.min(started_at.elapsed());
    }
    Ok(fastest)
}

/// Returns whether `queue` is slow to read from the front. Fails if its floor hides an event.
async fn probe(queue: &Store, round_trip: Duration) -> Result<bool, Reset> {
    // A new floor takes two slow reads, because the first may be an outlier.
    for _ in 0..2 {
        let started_at = std::time::Instant::now();
        let pending = queue.first_pending().await?;
        let events = u32::try_from(pending.len()).unwrap_or(u32::MAX);
        let is_slow = started_at.elapsed() > round_trip + SLOW_PROBE + events * TIME_PER_EVENT;
        match queue.floors().get(queue.queue_id()) {
            Some(floor) if pending.iter().any(|&sequence| floor.hides(sequence)) => {
                return Err(Reset::Outdated);
            }
            None if is_slow => {}
            _ => return Ok(is_slow),
        }
    }
    Ok(true)
}
