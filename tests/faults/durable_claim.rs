//! A PostgreSQL crash does not undo the claim of an ordering key, so no other relay overtakes it.

use std::time::Duration;

use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, Subscription};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Proxy, Server, TestDb, within};
use sea_orm::{ConnectOptions, Database};
use tokio::sync::watch;
use uuid::Uuid;

use crate::consumers::Consumers;

const KEY: &str = "order-1";
const HOUR: Duration = Duration::from_hours(1);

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
    let message = OutboxMessage::new("checkout.step", &number).unwrap();
    outbox::enqueue(&t.db, message.ordering_key(key))
        .await
        .unwrap();
}

/// Returns a relay behind `proxy` that neither renews a lease nor times a call out during the test.
async fn relay(
    t: &TestDb,
    proxy: &Proxy,
    consumers: Consumers,
    calls: &watch::Sender<Calls>,
) -> OutboxRelay {
    let (_, database) = t.url.rsplit_once('/').unwrap();
    let url = format!("postgres://postgres@127.0.0.1:{}/{database}", proxy.port());
    let mut options = ConnectOptions::new(url);
    options.sqlx_logging(false);
    let db = Database::connect(options).await.unwrap();
    let calls = calls.clone();
    let delivery = CallableDelivery::new(move |event| handle(event, calls.clone()));
    let relay = match consumers {
        Consumers::Router => OutboxRelay::new(db, delivery),
        Consumers::Subscriptions => OutboxRelay::with_subscriptions(db)
            .subscribe(Subscription::new("search", delivery).topics(["checkout.step"])),
    };
    relay
        .lease(HOUR)
        .delivery_timeout(HOUR)
        .poll_interval(Duration::from_millis(100))
}

/// Crashes the server during the first call, and checks the deliveries of two relays.
async fn check(consumers: Consumers) {
    let mut server = Server::start_with(Backend::Postgres, &SETTINGS).await;
    let t = TestDb::on_server(Backend::Postgres, server.url()).await;
    let proxy = Proxy::start(&server);
    let calls = watch::Sender::new(Calls::default());
    let first = relay(&t, &proxy, consumers, &calls).await;
    let second = relay(&t, &proxy, consumers, &calls).await;
    if consumers == Consumers::Subscriptions {
        first.register_subscriptions().await.unwrap();
    }
    for number in 1..=3 {
        enqueue(&t, KEY, number).await;
    }
    let first = first.start().await.unwrap();
    until(&calls, |calls| calls.first_lease.is_some()).await;

    server.stop_immediately();
    server.start_again().await;
    let second = second.start().await.unwrap();
    // Claims start at the front. When this event arrives, a relay has passed the key again.
    enqueue(&t, "order-2", 0).await;
    until(&calls, |calls| calls.has_other_key).await;
    calls.send_modify(|calls| calls.may_finish = true);
    eventually(async || t.count(consumers.undelivered()).await == 0).await;
    within(first.stop()).await;
    within(second.stop()).await;

    let calls = &*calls.borrow();
    assert_eq!(calls.max_in_flight, 1, "calls overlapped: {calls:?}");
    assert_eq!(calls.ended, [1, 2, 3], "{calls:?}");
}

#[tokio::test]
async fn a_claim_of_a_direct_relay_survives_a_crash() {
    check(Consumers::Router).await;
}

#[tokio::test]
async fn a_claim_of_a_subscription_survives_a_crash() {
    check(Consumers::Subscriptions).await;
}
