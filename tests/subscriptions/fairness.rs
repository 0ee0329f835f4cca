//! Subscriptions share claims and memory fairly, and an idle one uses neither.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{Delivered, RelayObserver};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    InProcessWakeup, MemoryDelivery, OutboxMessage, OutboxRelay, RelayHandle, Start, Subscription,
};
use hare_seaorm_tests::bench::{SECOND, UNPUBLISHED, manual_delivery, message, write_and_wake};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{admin, empty_relay};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, numbers, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};
use tokio::sync::Semaphore;

use super::backfill::{Notebook, insert_uncaptured};

/// An argument for [`TestDb::count`].
const UNDELIVERED: &str = "hare_delivery WHERE published_at IS NULL";

/// Creates `count` run-time subscriptions to the topic `order`.
async fn create_customers(t: &TestDb, count: usize) {
    let admin = admin(t);
    let first = admin.create_subscription("0").topics(["order"]);
    first.await.unwrap();
    t.execute(&format!(
        "INSERT INTO hare_subscription \
         (outbox, name, topics, start_mode, is_started, revision, created_at) \
         SELECT s.outbox, n, s.topics, s.start_mode, s.is_started, n, s.created_at \
         FROM hare_subscription AS s, {} WHERE s.name = '0'",
        numbers(count - 1)
    ))
    .await;
}

fn sized(topic: &str, bytes: usize) -> OutboxMessage {
    OutboxMessage::new(topic, &"x".repeat(bytes)).unwrap()
}

/// A running relay that serves the customers, and declares the subscription `search` to the topic
/// `ticket`.
struct Shop {
    search: MemoryDelivery,
    /// The delivery that all customers share.
    customers: MemoryDelivery,
    wakeup: Arc<InProcessWakeup>,
    clock: TestClock,
    handle: RelayHandle,
}

impl Shop {
    async fn start(db: &DatabaseConnection, configure: fn(OutboxRelay) -> OutboxRelay) -> Self {
        let search = MemoryDelivery::new();
        let customers = MemoryDelivery::new();
        let shared = customers.clone();
        let wakeup = Arc::new(InProcessWakeup::new());
        let clock = TestClock::new();
        let relay = configure(empty_relay(db))
            .subscribe(Subscription::new("search", search.clone()).topics(["ticket"]))
            .serve_subscriptions("*", move |name| Subscription::new(name, shared.clone()))
            .wakeup(wakeup.clone())
            .clock(clock.clone());
        relay.register_subscriptions().await.unwrap();
        let handle = relay.start().await.unwrap();
        within(clock.until_idle()).await;
        Self {
            search,
            customers,
            wakeup,
            clock,
            handle,
        }
    }

    /// Writes events, and waits until they are delivered and the relay is idle.
    async fn deliver(&self, t: &TestDb, messages: impl IntoIterator<Item = OutboxMessage>) {
        write_and_wake(t, messages, &self.wakeup).await;
        eventually(async || t.count(UNPUBLISHED).await == 0).await;
        eventually(async || t.count(UNDELIVERED).await == 0).await;
        within(self.clock.until_idle()).await;
    }
}

#[on_backends(postgres, sqlite)]
async fn an_event_for_many_customers_does_not_delay_a_declared_subscription(t: TestDb) {
    const CUSTOMERS: usize = 200;
    create_customers(&t, CUSTOMERS).await;
    let shop = Shop::start(&t.another_pool(4).await, |relay| relay).await;
    shop.deliver(&t, [message("ticket")]).await;
    let (sender, mut served_earlier) = tokio::sync::mpsc::unbounded_channel();
    let customers = shop.customers.clone();
    shop.search.fail_when(move |_: &Model| {
        sender.send(customers.events().len()).unwrap();
        None
    });

    write_and_wake(&t, [message("order")], &shop.wakeup).await;
    // Otherwise one dispatch could take both events.
    within(shop.customers.wait_for(1)).await;
    write_and_wake(&t, [message("ticket")], &shop.wakeup).await;
    let served_earlier = within(served_earlier.recv()).await.unwrap();
    within(shop.customers.wait_for(CUSTOMERS)).await;
    within(shop.handle.stop()).await;
    assert!(
        served_earlier < CUSTOMERS / 2,
        "{served_earlier} of {CUSTOMERS} customers were served first"
    );
}

#[on_backends(postgres, sqlite)]
async fn idle_subscriptions_do_not_shrink_the_batches_of_a_busy_one(t: TestDb) {
    // Half of the budget holds about 100 tickets. An equal share would hold four.
    const CUSTOMERS: usize = 40;
    create_customers(&t, CUSTOMERS).await;
    let shop = Shop::start(&t.db, |relay| relay.memory_budget(400_000)).await;
    let count_batches = async || {
        let tickets = (0..300).map(|_| sized("ticket", 2_000));
        shop.deliver(&t, tickets).await;
        let delivered = shop.search.take();
        assert_eq!(delivered.len(), 300);
        BTreeSet::from_iter(delivered.iter().map(|event| event.lease_token.unwrap())).len()
    };
    let alone = count_batches().await;
    shop.deliver(&t, [message("order")]).await;
    assert_eq!(shop.customers.take().len(), CUSTOMERS);
    let with_idle = count_batches().await;
    within(shop.handle.stop()).await;
    assert!(
        with_idle <= 2 * alone,
        "{alone} batches alone, and {with_idle} with the idle subscriptions"
    );
}

#[on_backends(postgres, sqlite)]
async fn few_subscriptions_hold_an_event_that_exceeds_the_budget_at_once(t: TestDb) {
    const CUSTOMERS: usize = 30;
    create_customers(&t, CUSTOMERS).await;
    let (delivery, mut sends) = manual_delivery();
    let delivery = Arc::new(delivery);
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = empty_relay(&t.db)
        .serve_subscriptions("*", move |name| {
            Subscription::new(name, Arc::clone(&delivery))
        })
        .memory_budget(100_000)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    write_and_wake(&t, [sized("order", 200_000)], &wakeup).await;

    let mut held = VecDeque::new();
    let mut max_held = 0;
    for remaining in (0..CUSTOMERS).rev() {
        while held.is_empty() || !sends.is_empty() {
            held.push_back(sends.next().await);
        }
        max_held = max_held.max(held.len());
        held.pop_front().unwrap().answer.send(Ok(())).unwrap();
        // The relay can start further sends during this wait.
        eventually(async || usize::try_from(t.count(UNDELIVERED).await) == Ok(remaining)).await;
    }
    within(handle.stop()).await;
    assert!(max_held <= 5, "{max_held} handlers held the event at once");
}

#[on_backends(postgres, sqlite)]
async fn customers_that_hang_with_large_events_do_not_block_a_declared_subscription(t: TestDb) {
    create_customers(&t, 6).await;
    let (delivery, mut sends) = manual_delivery();
    let delivery = Arc::new(delivery);
    let search = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = empty_relay(&t.db)
        .subscribe(Subscription::new("search", search.clone()).topics(["ticket"]))
        .serve_subscriptions("*", move |name| {
            Subscription::new(name, Arc::clone(&delivery))
        })
        .memory_budget(100_000)
        .delivery_timeout(3_600 * SECOND)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    write_and_wake(&t, [sized("order", 200_000)], &wakeup).await;
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(sends.next().await);
    }

    write_and_wake(&t, [sized("ticket", 200_000)], &wakeup).await;
    within(search.wait_for(1)).await;
    for send in held {
        send.answer.send(Ok(())).unwrap();
    }
    for _ in 4..6 {
        sends.next().await.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
}

/// Adds a permit for each delivery that the relay reports.
struct CountDeliveries(Arc<Semaphore>);

#[async_trait::async_trait]
impl RelayObserver for CountDeliveries {
    async fn delivered(&self, _: &Delivered) {
        self.0.add_permits(1);
    }
}

#[on_backends(postgres, sqlite)]
async fn a_batch_that_ends_while_its_pipeline_waits_for_a_turn_is_reported(t: TestDb) {
    const CUSTOMERS: usize = 100;
    create_customers(&t, CUSTOMERS).await;
    let (delivery, mut sends) = manual_delivery();
    let delivery = Arc::new(delivery);
    let reported = Arc::new(Semaphore::new(0));
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = empty_relay(&t.db)
        .serve_subscriptions("*", move |name| {
            Subscription::new(name, Arc::clone(&delivery))
        })
        .observer(CountDeliveries(Arc::clone(&reported)))
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    write_and_wake(&t, [message("order")], &wakeup).await;
    // Each send lasts for 20 later claims, so its pipeline has asked for another turn by then.
    let mut held = VecDeque::new();
    for _ in 0..CUSTOMERS {
        held.push_back(sends.next().await);
        if held.len() > 20 {
            held.pop_front().unwrap().answer.send(Ok(())).unwrap();
        }
    }
    for send in held {
        send.answer.send(Ok(())).unwrap();
    }
    let all_reported = reported.acquire_many(CUSTOMERS.try_into().unwrap());
    within(all_reported).await.unwrap().forget();
    within(handle.stop()).await;
}

/// Counts the statements of a relay during 18 s of its clock, in which it delivers three tickets.
/// Each customer has had one event before.
async fn statements_with_idle_customers(t: &TestDb) -> usize {
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let shop = Shop::start(&db, |relay| relay).await;
    shop.deliver(t, [message("order")]).await;
    statements.take_all();
    for _ in 0..3 {
        shop.clock.advance(6 * SECOND);
        shop.deliver(t, [message("ticket")]).await;
    }
    within(shop.handle.stop()).await;
    statements.take_all().len()
}

#[on_backends(postgres, sqlite)]
async fn a_pause_of_another_topic_does_not_make_idle_subscriptions_poll(t: TestDb) {
    // If they polled, the three rounds would take at least 120 more statements.
    create_customers(&t, 40).await;
    let without_pause = statements_with_idle_customers(&t).await;
    admin(&t).pause("unrelated").await.unwrap();
    let with_pause = statements_with_idle_customers(&t).await;
    assert!(
        with_pause <= without_pause + 50,
        "{without_pause} statements without the pause, and {with_pause} with it"
    );
}

#[on_backends(postgres)]
async fn a_backfill_is_dispatched_batch_by_batch(t: Notebook) {
    const BATCH_SIZE: i64 = 1_000;
    // The fourth batch waits for this lock.
    insert_uncaptured(&t, 3_001).await;
    let writer = t.db.begin().await.unwrap();
    let lock = "UPDATE notebook_note SET text = 'locked' WHERE id = 3001";
    writer.execute_unprepared(lock).await.unwrap();
    let search = Subscription::new("search", MemoryDelivery::new())
        .topics(["notebook.*"])
        .start_at(Start::Backfill);
    let mail = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = empty_relay(&t.another_pool(4).await)
        .subscribe(search)
        .subscribe(Subscription::new("mail", mail.clone()).topics(["order"]))
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    eventually(async || t.count("hare_outbox").await == 3 * BATCH_SIZE).await;
    until_someone_waits_for_a_lock(&t).await;

    // Events are dispatched in order, so a new one waits for all of these.
    let undispatched = t.count(UNPUBLISHED).await;
    write_and_wake(&t, [message("order")], &wakeup).await;
    within(mail.wait_for(1)).await;
    writer.rollback().await.unwrap();
    within(handle.stop()).await;
    assert!(
        undispatched <= BATCH_SIZE,
        "the event was queued behind {undispatched} snapshots"
    );
}
