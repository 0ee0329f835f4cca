//! The `relay-scaling` benchmark: how throughput depends on the number of relays, the split of
//! topics between relays or routes, the pool size and a rate limit.
//!
//! Every relay has default options and its own pool, as if it ran in a separate process. All events
//! have ordering keys.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::{OutboxRelay, Receiver, TopicRouter};
use sea_orm::{DatabaseConnection, DbErr};
use tokio::sync::Semaphore;

use crate::backlog::{self, OUTBOX, Stream};
use crate::comparison::Comparison;
use crate::deliveries::{CountingDelivery, SlowDelivery, time_deliveries};
use crate::error::to_db_err;
use crate::pool;
use crate::selection::Selection;

const TOPICS: [&str; 4] = ["orders", "invoices", "shipments", "refunds"];
/// The number of ordering keys of all topics together.
const KEYS: u32 = 2_000;
/// The number of timed events if the receiver, not the relay, limits the throughput.
const SLOW_RECEIVER_EVENTS: u32 = 6_000;
/// The rate limit in events per second, which is also its default burst size.
const RATE_LIMIT: u32 = 2_000;

/// The delivery of each relay. It accepts events immediately, unless stated otherwise.
#[derive(Clone, Copy)]
enum Delivery {
    /// One receiver for all topics.
    Single,
    /// One receiver for all topics, which takes 5 ms per event.
    Slow,
    /// One receiver for all topics, limited to [`RATE_LIMIT`].
    RateLimited,
    /// One receiver, in a relay that is restricted to one of the topics.
    OneTopic,
    /// A router with one route per topic.
    Router,
}

/// The events and relays of one variant.
#[derive(Clone, Copy)]
struct Setup {
    /// The number of timed events, of all topics together.
    events: u32,
    /// The number of events that are delivered before the timing starts.
    warm_up_events: u32,
    topics: &'static [&'static str],
    /// Whether the events of each key cycle through the topics. Otherwise a key has one topic.
    topics_share_keys: bool,
    relays: usize,
    delivery: Delivery,
    /// The size of each relay's pool.
    pool_size: u32,
}

/// A comparison, with the name and setup of each of its variants.
struct Group {
    comparison: Comparison,
    variants: Vec<(&'static str, Setup)>,
}

impl Group {
    /// Creates a group whose subject is its first variant. Each ratio is then a variant's
    /// throughput relative to the first.
    fn new(title: &'static str, variants: &[(&'static str, Setup)]) -> Self {
        Self {
            comparison: Comparison::new(title, variants[0].0),
            variants: variants.to_vec(),
        }
    }
}

/// Returns all variants. `events` is the size of the backlog for an instant receiver.
fn groups(events: u32) -> Vec<Group> {
    let single = Setup {
        events,
        warm_up_events: 0,
        topics: &TOPICS,
        topics_share_keys: false,
        relays: 1,
        delivery: Delivery::Single,
        pool_size: pool::TYPICAL_SIZE,
    };
    let router = Setup {
        delivery: Delivery::Router,
        ..single
    };
    let split = Setup {
        relays: TOPICS.len(),
        delivery: Delivery::OneTopic,
        ..single
    };
    let slow = |relays| Setup {
        events: SLOW_RECEIVER_EVENTS,
        relays,
        delivery: Delivery::Slow,
        ..single
    };
    let two_routes = |topics_share_keys| Setup {
        topics: &TOPICS[..2],
        topics_share_keys,
        ..router
    };
    let with_pool = |setup: Setup, pool_size| Setup { pool_size, ..setup };
    let rate_limited = |relays| Setup {
        events: SLOW_RECEIVER_EVENTS,
        // The initial burst is not subject to the rate.
        warm_up_events: RATE_LIMIT,
        relays,
        delivery: Delivery::RateLimited,
        ..single
    };
    vec![
        Group::new(
            "relays for a receiver that takes 5 ms, per event",
            &[
                ("5 ms with 1 relay", slow(1)),
                ("5 ms with 2 relays", slow(2)),
                ("5 ms with 4 relays", slow(4)),
            ],
        ),
        Group::new(
            "four topics, per event",
            &[
                ("topics in one receiver", single),
                ("topics in 4 relays", split),
                ("topics in 4 routes", router),
            ],
        ),
        Group::new(
            "a router with two routes, per event",
            &[
                ("keys stay on one route", two_routes(false)),
                ("keys alternate", two_routes(true)),
            ],
        ),
        Group::new(
            "pool sizes for one receiver, per event",
            &[
                ("pool of 1 for one receiver", with_pool(single, 1)),
                ("pool of 2 for one receiver", with_pool(single, 2)),
                ("pool of 5 for one receiver", with_pool(single, 5)),
                ("pool of 10 for one receiver", with_pool(single, 10)),
            ],
        ),
        Group::new(
            "pool sizes for four routes, per event",
            &[
                ("pool of 1 for 4 routes", with_pool(router, 1)),
                ("pool of 2 for 4 routes", with_pool(router, 2)),
                ("pool of 5 for 4 routes", with_pool(router, 5)),
                ("pool of 10 for 4 routes", with_pool(router, 10)),
            ],
        ),
        Group::new(
            "a rate limit of 2,000 per second (500 us), per event",
            &[
                ("rate limit with 1 relay", rate_limited(1)),
                ("rate limit with 2 relays", rate_limited(2)),
            ],
        ),
    ]
}

/// Measures the time per event of each variant. `db` is connected to the database at `url`.
pub async fn run(
    db: &DatabaseConnection,
    url: &str,
    rounds: usize,
    events: u32,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let mut groups = groups(events);
    for _ in 0..rounds {
        for group in &mut groups {
            for &(name, setup) in &group.variants {
                if selection.includes(name) {
                    setup.fill(db).await?;
                    group.comparison.add(name, setup.time_per_event(url).await?);
                }
            }
        }
    }
    Ok(groups.into_iter().map(|group| group.comparison).collect())
}

impl Setup {
    /// Replaces the contents of the outbox with this variant's events.
    async fn fill(self, db: &DatabaseConnection) -> Result<(), DbErr> {
        let topics = u32::try_from(self.topics.len()).unwrap();
        let mut streams = Vec::new();
        for &topic in self.topics {
            let mut stream = Stream::new(topic, KEYS / topics);
            if self.topics_share_keys {
                stream.key_prefix = "shared";
                stream.keys = KEYS;
            }
            streams.push(stream);
        }
        let events_per_topic = (self.warm_up_events + self.events).div_ceil(topics);
        backlog::truncate(db, OUTBOX).await?;
        backlog::insert_interleaved(db, &streams, events_per_topic).await?;
        backlog::analyze(db, OUTBOX).await
    }

    /// Drains the outbox, and returns the mean time per event, excluding shutdown.
    async fn time_per_event(self, url: &str) -> Result<Duration, DbErr> {
        let mut pools = Vec::new();
        for _ in 0..self.relays {
            pools.push(pool::connect(url, self.pool_size).await?);
        }
        let delivered = Arc::new(Semaphore::new(0));
        let mut handles = Vec::new();
        for (index, db) in pools.iter().enumerate() {
            let relay = self.create_relay(db.clone(), index, &delivered);
            handles.push(relay.start().await.map_err(to_db_err)?);
        }
        time_deliveries(&delivered, self.warm_up_events).await;
        let time = time_deliveries(&delivered, self.events).await;
        for handle in handles {
            handle.stop().await;
        }
        for db in pools {
            db.close().await?;
        }
        Ok(time)
    }

    /// Creates relay number `index`, which counts its events in `delivered`.
    fn create_relay(
        self,
        db: DatabaseConnection,
        index: usize,
        delivered: &Arc<Semaphore>,
    ) -> OutboxRelay {
        // Like the built-in deliveries, this one takes one event per key at a time.
        let instant = || CountingDelivery {
            delivered: Arc::clone(delivered),
            keeps_key_order: false,
        };
        match self.delivery {
            Delivery::Single => OutboxRelay::new(db, instant()),
            Delivery::Slow => {
                let delivery = SlowDelivery {
                    delivered: Arc::clone(delivered),
                    latency: |_| Duration::from_millis(5),
                };
                OutboxRelay::new(db, delivery)
            }
            Delivery::RateLimited => {
                let receiver = Receiver::new("limited", instant())
                    .rate_limit(RATE_LIMIT, Duration::from_secs(1));
                OutboxRelay::new(db, receiver)
            }
            Delivery::OneTopic => OutboxRelay::new(db, instant()).topics([self.topics[index]]),
            Delivery::Router => {
                let mut router = TopicRouter::new();
                for &topic in self.topics {
                    router = router.route(topic, instant());
                }
                OutboxRelay::new(db, router)
            }
        }
    }
}
