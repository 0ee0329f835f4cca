//! The protections against proxies that need no proxy to be tested. See also `pgpool.rs`.

use std::sync::Mutex;
use std::time::Duration;

use hare_seaorm::outbox::enqueue;
use hare_seaorm::{
    MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, Transaction, capture, outbox,
};
use hare_seaorm_tests::database::on_server;
use hare_seaorm_tests::replica::{make_read_only, start_primary};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Private, Replica, TestDb, logs, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr};

async fn write(t: &TestDb) {
    let message = OutboxMessage::new("booked", &1).unwrap().ordering_key("a");
    enqueue(&t.db, message).await.unwrap();
}

/// Lets a `once` call lock a row and time out in the PL/pgSQL block `wait`. The lock must then be
/// released, although the server's timeouts are off.
async fn time_out_in(t: &TestDb, wait: &'static str) {
    async fn book(wait: &'static str, txn: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
        let lock = "SET LOCAL statement_timeout = 0; UPDATE account SET cents = 1";
        txn.execute_unprepared(lock).await?;
        let wait = format!("DO $$ BEGIN {wait} END $$");
        txn.execute_unprepared(&wait).await.map(drop)
    }
    t.execute("CREATE TABLE account AS SELECT 0 AS cents").await;
    write(t).await;
    let subscription = Subscription::once_with_state("book", t.another_pool(1).await, wait, book)
        .delivery_timeout(Duration::from_secs(1));
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(subscription);
    assert_eq!(within(relay.poll_once()).await.unwrap().failed, 1);
    within(t.execute("UPDATE account SET cents = cents")).await;
    assert_eq!(t.count("account WHERE cents > 0").await, 0);
}

#[on_backends(postgres)]
async fn a_timed_out_once_call_is_cancelled_until_it_ends(t: TestDb) {
    // A sequence survives the rollback. A terminated session would not reach it.
    t.execute("CREATE SEQUENCE cancellations").await;
    let wait = "PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN \
        BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN \
        PERFORM nextval('cancellations'); END;";
    time_out_in(&t, wait).await;
    assert_eq!(t.count("cancellations WHERE is_called").await, 1);
}

#[on_backends(postgres)]
async fn a_once_call_that_ignores_cancellations_is_terminated(t: TestDb) {
    let wait =
        "LOOP BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN END; END LOOP;";
    time_out_in(&t, wait).await;
}

#[on_backends(postgres)]
async fn the_statements_of_a_relay_start_with_the_hint_for_the_primary(t: TestDb) {
    write(&t).await;
    let mut pool = t.another_pool(2).await;
    let statements = Statements::watch(&mut pool);
    let relay = OutboxRelay::new(pool, MemoryDelivery::new());
    within(relay.poll_once()).await.unwrap();
    let mut sent = statements.take_all();
    sent.retain(|sql| sql.contains("/* hare: "));
    assert!(sent.iter().any(|sql| sql.contains("checking claimed keys")));
    sent.retain(|sql| !sql.starts_with("/*NO LOAD BALANCE*/ "));
    assert_eq!(sent, [""; 0]);
}

/// Hides the claim from the key check, as a lagging replica does.
const HIDE_CLAIM: (&str, &str) = ("claiming events", "NULL, leased_by = lease_token");

/// Returns a pool that sets `lease_token` after the statements with these labels, last one first.
async fn pool_with(t: &TestDb, steps: Vec<(&'static str, &'static str)>) -> DatabaseConnection {
    let steps = Mutex::new(steps);
    let (mut pool, url) = (t.another_pool(2).await, t.url.clone());
    pool.set_metric_callback(move |info| {
        let mut steps = steps.lock().unwrap();
        if let Some((_, token)) = steps.pop_if(|(label, _)| info.statement.sql.contains(*label)) {
            let update = [format!("UPDATE hare_outbox SET lease_token = {token}")];
            let run = || on_server(&url, &update).unwrap();
            std::thread::scope(|scope| scope.spawn(run).join().unwrap());
        }
    });
    pool
}

#[on_backends(postgres)]
async fn a_relay_that_never_sees_its_claims_sends_nothing_and_warns(t: TestDb) {
    logs::listen();
    let receiver = MemoryDelivery::new();
    let pool = pool_with(&t, vec![HIDE_CLAIM; 100]).await;
    let relay = OutboxRelay::new(pool, receiver.clone());
    for warnings in [0, 0, 1] {
        t.execute("DELETE FROM hare_outbox").await;
        write(&t).await;
        within(relay.poll_once()).await.unwrap();
        assert_eq!(logs::take_own("hare.database_unsafe").len(), warnings);
    }
    assert!(receiver.take().is_empty());
}

#[on_backends(postgres)]
async fn a_key_check_that_misses_its_own_claim_is_repeated_on_the_primary(t: TestDb) {
    logs::listen();
    write(&t).await;
    let show_claim = ("checking claimed keys", "CAST(leased_by AS uuid)");
    let pool = pool_with(&t, vec![show_claim, HIDE_CLAIM]).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(pool, receiver.clone());
    within(relay.poll_once()).await.unwrap();
    assert_eq!(receiver.take().len(), 1);
    logs::named("hare.database_unsafe", &"answered by a replica").await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_check_and_a_starting_relay_warn_if_a_replica_answers(backend: Private) {
    async fn warns(db: &DatabaseConnection) -> bool {
        let report = capture::check_only(db, |_| false).await.unwrap();
        let mut warnings = report.warnings().iter();
        warnings.any(|warning| warning.contains("answered by a replica"))
    }
    logs::listen();
    let primary = start_primary(backend).await;
    let t = TestDb::on_server(backend, primary.url()).await;
    let replica = Replica::start(&primary).await;
    if backend != Backend::Postgres {
        make_read_only(replica.server()).await;
    }
    let address = ([127, 0, 0, 1], replica.server().port());
    let pool = t.pool_through(address.into(), 2).await;
    assert!(!warns(&t.db).await);
    assert!(warns(&pool).await);
    let relay = OutboxRelay::new(pool, MemoryDelivery::new());
    let relay = relay.start().await.unwrap();
    logs::named("hare.database_unsafe", &"answered by a replica").await;
    within(relay.stop()).await;
}
