//! A PostgreSQL crash undoes a claim, and the relay claims a key that it is still sending.

use std::time::Duration;

use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{CallableDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, Subscription};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Server, TestDb, within};
use tokio::sync::watch;
use tracing_subscriber::layer::SubscriberExt;
use uuid::Uuid;

use crate::consumers::Consumers;
use crate::lost_leases::OnLostLease;

const KEY: &str = "order-1";
const HOUR: Duration = Duration::from_secs(3_600);

/// These keep asynchronous commits in memory for as long as possible.
const SETTINGS: [&str; 3] = [
    "--wal_writer_delay=10s",
    "--autovacuum=off",
    "--bgwriter_lru_maxpages=0",
];

/// The calls of the handler. The first one lasts until `may_finish` is set.
#[derive(Debug, Default)]
struct Calls {
    first_lease: Option<Uuid>,
    may_finish: bool,
    /// The numbers of the events of [`KEY`], in the order in which their calls ended.
    ended: Vec<u32>,
    in_flight: usize,
    max_in_flight: usize,
    has_other_key: bool,
    lost_leases: Vec<Uuid>,
}

async fn until(calls: &watch::Sender<Calls>, is_reached: fn(&Calls) -> bool) {
    within(calls.subscribe().wait_for(is_reached))
        .await
        .unwrap();
}

async fn handle(event: Model, calls: watch::Sender<Calls>) -> std::io::Result<()> {
    if event.ordering_key.as_deref() != Some(KEY) {
        calls.send_modify(|calls| calls.has_other_key = true);
        return Ok(());
    }
    let is_first = calls.borrow().first_lease.is_none();
    calls.send_modify(|calls| {
        calls.first_lease = calls.first_lease.or(event.lease_token);
        calls.in_flight += 1;
        calls.max_in_flight = calls.max_in_flight.max(calls.in_flight);
    });
    if is_first {
        until(&calls, |calls| calls.may_finish).await;
    }
    // Let a second lane of the key start its call, if there is one.
    tokio::task::yield_now().await;
    calls.send_modify(|calls| {
        calls.in_flight -= 1;
        calls.ended.push(event.payload.parse().unwrap());
    });
    Ok(())
}

async fn enqueue(t: &TestDb, key: &str, number: u32) {
    let message = OutboxMessage::new("shop.order", &number).unwrap();
    outbox::enqueue(&t.db, message.ordering_key(key))
        .await
        .unwrap();
}

/// Returns a relay that neither renews a lease nor times a call out during the test.
fn relay(t: &TestDb, consumers: Consumers, delivery: impl OutboxDelivery) -> OutboxRelay {
    let relay = match consumers {
        Consumers::Router => OutboxRelay::new(t.db.clone(), delivery),
        Consumers::Subscriptions => OutboxRelay::with_subscriptions(t.db.clone())
            .subscribe(Subscription::new("search", delivery).topics(["shop.order"])),
    };
    relay
        .lease(HOUR)
        .delivery_timeout(HOUR)
        .poll_interval(Duration::from_millis(100))
}

/// Crashes the server during the first call, and checks the deliveries. Returns `false` without a
/// check if the claim has survived.
async fn crash_during_first_call(server: &mut Server, consumers: Consumers) -> bool {
    let t = TestDb::on_server(Backend::Postgres, server.url()).await;
    let calls = watch::Sender::new(Calls::default());
    let (logged, handled) = (calls.clone(), calls.clone());
    let layer = OnLostLease(move |token| logged.send_modify(|calls| calls.lost_leases.push(token)));
    let _subscriber = tracing::subscriber::set_default(tracing_subscriber::registry().with(layer));
    let delivery = CallableDelivery::new(move |event| handle(event, handled.clone()));
    let relay = relay(&t, consumers, delivery);
    if consumers == Consumers::Subscriptions {
        relay.register_subscriptions().await.unwrap();
    }
    for number in 1..=10 {
        enqueue(&t, KEY, number).await;
    }
    let relay = relay.start().unwrap();
    until(&calls, |calls| calls.first_lease.is_some()).await;
    let token = calls.borrow().first_lease.unwrap();

    server.stop_immediately();
    server.start_again().await;
    let table = consumers.queue_table();
    if t.count(&format!("{table} WHERE lease_token = '{token}'"))
        .await
        > 0
    {
        return false;
    }
    enqueue(&t, KEY, 11).await;
    // Claims start at the front. When this event arrives, the relay has found the key again.
    enqueue(&t, "order-2", 0).await;
    until(&calls, |calls| calls.has_other_key).await;
    calls.send_modify(|calls| calls.may_finish = true);
    eventually(async || t.count(consumers.undelivered()).await == 0).await;
    within(relay.stop()).await;

    let calls = &*calls.borrow();
    assert_eq!(calls.max_in_flight, 1, "calls overlapped: {calls:?}");
    let has_skipped = calls.ended.windows(2).any(|pair| pair[1] > pair[0] + 1);
    assert!(!has_skipped, "{calls:?}");
    assert_eq!(calls.ended.last(), Some(&11), "{calls:?}");
    assert!(calls.lost_leases.contains(&token), "{calls:?}");
    true
}

async fn check(consumers: Consumers) {
    let mut server = Server::start_with(Backend::Postgres, &SETTINGS).await;
    // The WAL writer can still happen to run between the claim and the crash.
    for _ in 0..10 {
        if crash_during_first_call(&mut server, consumers).await {
            return;
        }
    }
    panic!("no crash undid the claim");
}

#[tokio::test]
async fn a_direct_relay_does_not_race_with_itself() {
    check(Consumers::Router).await;
}

#[tokio::test]
async fn a_subscription_does_not_race_with_itself() {
    check(Consumers::Subscriptions).await;
}
