//! Services add and remove customers' endpoints, and are killed meanwhile. In the end, exactly the
//! committed endpoints have subscriptions, and each has received its events in order.
//!
//! Half of the customers' endpoints also fail for a while, so that relays disable them. Services
//! enable them with their missed events, and each disabling must have exactly one event.
//!
//! Every transaction takes the next number of its customer, which orders that customer's payments,
//! additions and removals.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use hare_seaorm::admin::{MissedEvents, OutboxAdmin};
use hare_seaorm::outbox::Model;
use hare_seaorm::{
    CallableDelivery, Connection, DeadLetterFilter, OutboxMessage, OutboxRelay, Subscription,
    SubscriptionDisabled, TenantTopics, Transaction, is_retryable, outbox,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, TransactionTrait};
use uuid::Uuid;

use crate::service::{self, Service, select};

const CUSTOMERS: i32 = 6;
const MIN_KILLS: usize = 12;

/// Returns `flaky` if the customer's endpoints can be disabled. No cleanup deletes its events.
fn kind(customer: i32) -> &'static str {
    ["public", "flaky"][usize::from(customer % 2 == 1)]
}

fn topics(customer: i32) -> TenantTopics {
    TenantTopics::new(kind(customer), customer).unwrap()
}

/// Returns the subscription that stores each `hare.disabled` event in the table `notice`.
fn notices(db: DatabaseConnection) -> Subscription {
    let store = move |event: Model| {
        let notice: SubscriptionDisabled = serde_json::from_str(event.payload.as_str()).unwrap();
        let (db, name) = (db.clone(), notice.subscription);
        let insert = format!("INSERT INTO notice VALUES ('{name}', '{}')", event.id);
        async move { db.execute_unprepared(&insert).await.map(drop) }
    };
    Subscription::new("notices", CallableDelivery::new(store)).topics(["hare.disabled"])
}

/// Returns a relay that stores each delivery in the table `received`.
fn relay(db: &DatabaseConnection) -> OutboxRelay {
    let pool = db.clone();
    let define = move |name: &str| {
        let (db, endpoint) = (pool.clone(), name.to_owned());
        let receive = move |event: Model| {
            let (customer, number): (i32, i32) =
                serde_json::from_str(event.payload.as_str()).unwrap();
            let insert = format!(
                "INSERT INTO received (name, customer, n) VALUES ('{endpoint}', {customer}, {number})"
            );
            let down = format!("SELECT down FROM endpoint WHERE name = '{endpoint}'");
            let db = db.clone();
            async move {
                if select::<(i32,)>(&db, &down).await? == [(1,)] {
                    return Err(DbErr::Custom("the endpoint is down".to_owned()));
                }
                db.execute_unprepared(&insert).await.map(drop)
            }
        };
        let subscription = Subscription::new(name, CallableDelivery::new(receive));
        match name.starts_with("endpoint-flaky") {
            true => subscription.disable_after(Duration::from_millis(5)),
            false => subscription,
        }
    };
    OutboxRelay::with_subscriptions(db.clone())
        .subscribe(notices(db.clone()))
        .serve_subscriptions("endpoint-*", define)
        .lease(crate::relays::LEASE)
        .delivery_timeout(Duration::from_secs(1))
        .poll_interval(Duration::from_millis(100))
        .retry_base(Duration::from_millis(10))
        .retry_max(Duration::from_millis(100))
        .max_delivery_attempts(10_000)
}

/// Repairs the endpoint `name`. If it was disabled, this enables it, and counts that.
async fn repair(admin: &OutboxAdmin, txn: &Transaction, name: &str) -> Result<(), DbErr> {
    let subscriptions = admin.in_transaction(txn);
    let enabled = subscriptions.enable_subscription(name, MissedEvents::Send);
    let enabled = i32::from(enabled.await?);
    let update = format!(
        "UPDATE endpoint SET down = 0, enabled = enabled + {enabled} WHERE name = '{name}'"
    );
    txn.execute_unprepared(&update).await.map(drop)
}

/// Retries the dead letters. An event may become one only because its relays were repeatedly
/// killed while they had claimed it.
async fn retry_dead_letters(admin: &OutboxAdmin) {
    let (dead, all) = (admin.dead_letters(), DeadLetterFilter::all());
    for letter in dead.list(&all, 10_000, None).await.unwrap() {
        let error = letter.last_error.as_deref().unwrap_or_default();
        assert!(error.starts_with("never settled"), "{letter:?}");
        println!("retrying {letter:?}");
        dead.retry(&all.clone().ids([letter.id])).await.unwrap();
    }
}

/// Runs one transaction with a payment, which may also add, remove, break or repair an endpoint.
async fn transact(db: &Connection) -> Result<(), DbErr> {
    let customer = rand::random_range(0..CUSTOMERS);
    let txn = db.begin().await?;
    let next = format!("UPDATE payer SET n = n + 1 WHERE id = {customer}");
    txn.execute_unprepared(&next).await?;
    let number = format!("SELECT n FROM payer WHERE id = {customer}");
    let (number,): (i32,) = select(&txn, &number).await?[0];
    let payment = OutboxMessage::new(topics(customer).topic("paid")?, &(customer, number))?;
    outbox::enqueue(&txn, payment.ordering_key(customer.to_string())).await?;

    let admin = OutboxAdmin::new(db.clone());
    let subscriptions = admin.in_transaction(&txn);
    let live = format!("SELECT name FROM endpoint WHERE customer = {customer} AND removed IS NULL");
    let live: Vec<(String,)> = select(&txn, &live).await?;
    let choice = rand::random_range(0..8);
    if choice < 2 && live.len() < 4 {
        let name = format!("endpoint-{}-{}", kind(customer), Uuid::now_v7());
        let insert =
            format!("INSERT INTO endpoint VALUES ('{name}', {customer}, {number}, NULL, 0, 0)");
        txn.execute_unprepared(&insert).await?;
        let creation = subscriptions.create_subscription(name);
        assert!(creation.topics(topics(customer).patterns(["*"])?).await?);
    } else if choice == 2 && live.len() > 2 {
        let (name,) = &live[rand::random_range(0..live.len())];
        let update = format!("UPDATE endpoint SET removed = {number} WHERE name = '{name}'");
        txn.execute_unprepared(&update).await?;
        assert!(subscriptions.remove_subscription(name).await?);
    } else if choice > 2 && kind(customer) == "flaky" && !live.is_empty() {
        let (name,) = &live[rand::random_range(0..live.len())];
        if choice < 5 {
            let update = format!("UPDATE endpoint SET down = 1 WHERE name = '{name}'");
            txn.execute_unprepared(&update).await?;
        } else {
            repair(&admin, &txn, name).await?;
        }
    }
    match rand::random_ratio(1, 5) {
        true => txn.rollback().await,
        false => txn.commit().await,
    }
}

/// The entry point of a service. It runs until it is killed, or its stdin is closed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the campaign, in a separate process"]
async fn service_process() {
    let Some(db) = service::connect().await else {
        return;
    };
    let _running = relay(db.plain()).start().await.unwrap();
    let admin = OutboxAdmin::new(db.clone()).topics(["public.*"]);
    loop {
        let cleanup = admin.cleanup_published(Duration::ZERO).into_future();
        let (first, second, cleaned) = tokio::join!(transact(&db), transact(&db), cleanup);
        for result in [first, second, cleaned.map(drop).map_err(DbErr::from)] {
            assert!(result.as_ref().err().is_none_or(is_retryable), "{result:?}");
        }
    }
}

async fn prepare(t: &TestDb) {
    let id = match t.backend {
        Backend::Postgres => "serial PRIMARY KEY",
        Backend::Sqlite => "integer PRIMARY KEY",
        _ => "int PRIMARY KEY AUTO_INCREMENT",
    };
    for table in [
        "payer (id int PRIMARY KEY, n int)",
        "endpoint (name varchar(60) PRIMARY KEY, customer int, added int, removed int, down int, \
         enabled int)",
        "notice (name varchar(60), id varchar(36))",
        &format!("received (id {id}, name varchar(60), customer int, n int)"),
    ] {
        t.execute(&format!("CREATE TABLE {table}")).await;
    }
    for customer in 0..CUSTOMERS {
        t.execute(&format!("INSERT INTO payer VALUES ({customer}, 0)"))
            .await;
        let reminder = OutboxMessage::new(topics(customer).topic("reminder").unwrap(), &1).unwrap();
        let reminder = reminder.delay(Duration::from_hours(24));
        outbox::enqueue(&t.db, reminder).await.unwrap();
    }
    relay(&t.db).flush(10).await.unwrap();
}

async fn verify(t: &TestDb) {
    let last: HashMap<i32, i32> =
        HashMap::from_iter(select(&t.db, "SELECT id, n FROM payer").await.unwrap());
    let mut received: HashMap<String, Vec<(i32, i32)>> = HashMap::new();
    let deliveries = select(&t.db, "SELECT name, customer, n FROM received ORDER BY id");
    for (name, customer, number) in deliveries.await.unwrap() {
        received.entry(name).or_default().push((customer, number));
    }
    let endpoints = select(&t.db, "SELECT name, customer, added, removed FROM endpoint");
    let endpoints: Vec<(String, i32, i32, Option<i32>)> = endpoints.await.unwrap();
    let mut live = BTreeSet::new();
    for (name, customer, added, removed) in endpoints {
        let events = received.remove(&name).unwrap_or_default();
        let context = format!("{name} from {added} to {removed:?}: {events:?}");
        assert!(events.iter().all(|event| event.0 == customer), "{context}");
        let numbers = Vec::from_iter(events.iter().map(|event| event.1));
        // An event can be repeated, but none is skipped.
        assert!(
            numbers.first().is_none_or(|&first| first <= added),
            "{context}"
        );
        assert!(
            numbers.windows(2).all(|pair| pair[1] <= pair[0] + 1),
            "{context}"
        );
        let end = removed.map_or(last[&customer], |removed| removed - 1);
        assert!(numbers.iter().all(|&number| number <= end), "{context}");
        if removed.is_none() {
            assert_eq!(numbers.last(), Some(&end), "{context}");
            live.insert(name);
        }
    }
    assert!(received.is_empty(), "uncommitted endpoints: {received:?}");
    // An endpoint can be removed while it is disabled.
    let miscounted = "SELECT name, enabled, notices FROM (SELECT name, enabled, removed, \
        (SELECT COUNT(DISTINCT id) FROM notice WHERE notice.name = endpoint.name) AS notices \
        FROM endpoint) AS e WHERE notices <> enabled AND (removed IS NULL OR notices <> enabled + 1)";
    let miscounted: Vec<(String, i32, i64)> = select(&t.db, miscounted).await.unwrap();
    assert_eq!(miscounted, []);
    let mut stored = OutboxAdmin::new(t.db.clone())
        .subscriptions()
        .await
        .unwrap();
    stored.retain(|status| status.name != "notices");
    let names = BTreeSet::from_iter(stored.iter().map(|status| status.name.clone()));
    assert_eq!(names, live);
    // Each still awaits its customer's reminder, which was dispatched before it existed.
    assert!(
        stored.iter().all(|status| status.pending == 1),
        "{stored:?}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn exactly_the_committed_endpoints_get_their_events(t: TestDb) {
    prepare(&t).await;
    let seconds = std::env::var("HARE_TEST_FAULT_SECONDS").map_or(0, |it| it.parse().unwrap());
    let end = Instant::now() + Duration::from_secs(seconds);
    let start = || Service::start(&t, "sign_ups::service_process", &[]);
    let mut services = [start(), start()];
    let mut kills = 0;
    while kills < MIN_KILLS
        || Instant::now() < end
        || t.count("endpoint WHERE removed IS NOT NULL").await < 5
        || t.count("endpoint WHERE enabled > 0").await < 4
    {
        let target = t.count("received").await + rand::random_range(10..60);
        eventually(async || t.count("received").await >= target).await;
        services[kills % 2] = start();
        kills += 1;
    }
    drop(services);

    t.execute("UPDATE endpoint SET down = 0").await;
    let running = relay(&t.db).start().await.unwrap();
    let db = Connection::new(t.db.clone());
    let admin = OutboxAdmin::new(db.clone());
    let mut report_at = Instant::now() + Duration::from_secs(30);
    eventually(async || {
        let is_dispatched = t.count("hare_outbox WHERE published_at IS NULL").await == 0;
        let mut unfinished = admin.subscriptions().await.unwrap();
        unfinished.retain(|status| {
            let reminders = u64::from(status.name != "notices");
            let is_drained = status.pending <= reminders && status.dead_lettered == 0;
            !(is_drained && status.is_started && status.disabled.is_none())
        });
        for status in &unfinished {
            if status.disabled.is_some() {
                let txn = db.begin().await.unwrap();
                repair(&admin, &txn, &status.name).await.unwrap();
                txn.commit().await.unwrap();
            } else if status.dead_lettered > 0 {
                retry_dead_letters(&admin).await;
            }
        }
        if Instant::now() >= report_at {
            report_at += Duration::from_secs(10);
            println!("waiting for {unfinished:#?} in {:#?}", running.health());
        }
        is_dispatched && unfinished.is_empty()
    })
    .await;
    running.stop().await;
    verify(&t).await;
    let (endpoints, deliveries) = (t.count("endpoint").await, t.count("received").await);
    let disabled = t.count("notice").await;
    println!("{kills} kills, {endpoints} endpoints, {deliveries} deliveries, {disabled} disabled");
}
