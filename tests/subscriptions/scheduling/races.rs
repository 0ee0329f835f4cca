//! Writers cancel and replace events while two relays dispatch and claim them.
//! `HARE_TEST_PROGRAMS` sets the number of transactions of each writer.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use chrono::Utc;
use futures_util::future::join_all;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::{MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{MINUTE, message, relay};
use hare_seaorm_tests::subscriptions::{empty_relay, in_key_order};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter};
use uuid::Uuid;

use super::{MODES, Mode, Setup, reminder};

const WRITERS: u64 = 3;

/// Runs random transactions on two keys of its own. Returns the events that must be delivered, and
/// the results of its calls.
async fn run_writer(
    t: &TestDb,
    writer: u64,
    transactions: u32,
) -> (BTreeSet<Uuid>, Vec<Cancellation>) {
    let mut random = StdRng::seed_from_u64(writer);
    let mut expected = BTreeSet::new();
    let mut latest: HashMap<String, Uuid> = HashMap::new();
    let mut results = Vec::new();
    // It can be too late because of an earlier event, although the latest one was deleted.
    let mut doubtful = BTreeSet::new();
    let started = Instant::now();
    for number in 1..=transactions {
        // Events become due at about the time of the next transaction, on a machine of any speed.
        let period = started.elapsed() / number;
        let before = (expected.clone(), latest.clone());
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        for key in ["x", "y"].map(|name| format!("{writer}{name}")) {
            let previous = latest.get(&key).copied();
            let result = if random.random_bool(0.3) {
                let result = outbox::cancel(&txn, &key).await.unwrap();
                if result == Cancellation::Cancelled {
                    latest.remove(&key);
                }
                result
            } else {
                let delay = period.mul_f64(random.random_range(0.0..2.0));
                let event = reminder(&key).not_before(Utc::now() + delay);
                let written = outbox::enqueue(&txn, event.ordering_key(&key))
                    .await
                    .unwrap();
                expected.insert(written.event.id);
                latest.insert(key.clone(), written.event.id);
                written.replaced
            };
            assert_eq!(result == Cancellation::NotFound, previous.is_none());
            if result == Cancellation::Cancelled {
                expected.remove(&previous.unwrap());
            } else if let Some(previous) = previous {
                doubtful.insert(previous);
            }
            results.push(result);
            if random.random_bool(0.3) {
                let follower = outbox::enqueue(&txn, message("other").ordering_key(&key));
                expected.insert(follower.await.unwrap().event.id);
            }
        }
        if random.random_bool(0.2) {
            txn.rollback().await.unwrap();
            (expected, latest) = before;
        } else {
            txn.commit().await.unwrap();
        }
    }
    let stored = outbox::Entity::find().filter(outbox::Column::Id.is_in(doubtful.clone()));
    for event in stored.all(&t.db).await.unwrap() {
        doubtful.remove(&event.id);
    }
    (&expected - &doubtful, results)
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn exactly_the_events_that_were_not_cancelled_are_delivered(t: TestDb) {
    let transactions: u32 =
        std::env::var("HARE_TEST_PROGRAMS").map_or(10, |count| count.parse().unwrap());
    let time_limit = MINUTE * transactions.div_ceil(10);
    for mode in MODES {
        let receivers = Setup::new(&t, mode).await.receivers;
        let start = async || {
            let copy = |index: usize| MemoryDelivery::clone(&receivers[index]);
            let relay = match mode {
                Mode::Direct => relay(&t.db, copy(0)),
                Mode::Subscriptions => empty_relay(&t.db)
                    .subscribe(Subscription::new("mail", copy(0)))
                    .subscribe(Subscription::new("sms", copy(1))),
            };
            let relay = relay.poll_interval(Duration::from_millis(10));
            relay.start().await.unwrap()
        };
        let relays = [start().await, start().await];
        let writers = (0..WRITERS).map(|writer| run_writer(&t, writer, transactions));
        let (mut expected, mut results) = (BTreeSet::new(), HashMap::<_, usize>::new());
        let written = tokio::time::timeout(time_limit, join_all(writers)).await;
        for (events, outcomes) in written.expect("the writers finish in time") {
            expected.extend(events);
            for outcome in outcomes {
                *results.entry(outcome).or_default() += 1;
            }
        }
        eventually(async || {
            t.count("hare_outbox WHERE published_at IS NULL").await == 0
                && t.count("hare_delivery WHERE published_at IS NULL").await == 0
        })
        .await;
        for relay in relays {
            relay.stop().await;
        }
        println!("{mode:?}: {results:?}");
        for receiver in &receivers {
            let events = in_key_order(receiver.take());
            assert_eq!(events.len(), expected.len());
            assert_eq!(BTreeSet::from_iter(events.iter().map(|it| it.id)), expected);
        }
    }
}
