//! `once` handlers share their pool with the application, and release what a timed-out call holds.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::{OutboxRelay, Subscription, Transaction, outbox};
use hare_seaorm_tests::bench::{SECOND, message, write, write_messages};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::{admin, empty_relay, flush};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, start_all, within};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr, Statement,
    TransactionTrait,
};
use tokio::sync::watch;

use super::fixtures::{Calls, errors, relay};

const TIMEOUT: Duration = Duration::from_millis(300);

/// Counts the calls of its handlers, which return once it is open.
#[derive(Clone, Default)]
struct Door(Arc<watch::Sender<DoorState>>);

#[derive(Default)]
struct DoorState {
    is_open: bool,
    started: usize,
    running: usize,
    max_running: usize,
}

impl Door {
    fn subscription(&self, name: &str, db: &DatabaseConnection) -> Subscription {
        async fn pass(door: Door, txn: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
            door.0.send_modify(|state| {
                state.started += 1;
                state.running += 1;
                state.max_running = state.max_running.max(state.running);
            });
            door.until(|state| state.is_open).await;
            txn.execute_unprepared("SELECT 1").await?;
            door.0.send_modify(|state| state.running -= 1);
            Ok(())
        }
        Subscription::once_with_state(name, db.clone(), self.clone(), pass)
    }

    async fn until(&self, condition: impl Fn(&DoorState) -> bool) {
        let mut states = self.0.subscribe();
        drop(within(states.wait_for(condition)).await.unwrap());
    }

    fn open(&self) {
        self.0.send_modify(|state| state.is_open = true);
    }

    fn max_running(&self) -> usize {
        self.0.borrow().max_running
    }
}

async fn write_events(t: &TestDb, count: usize) {
    write_messages(t, (0..count).map(|_| message("mail"))).await;
}

/// Waits until `count` events are leased.
async fn until_claimed(t: &TestDb, count: i64) {
    let leased = "hare_delivery WHERE published_at IS NULL AND lease_token IS NOT NULL";
    eventually(async || t.count(leased).await >= count).await;
}

/// Creates the accounts 1 and 2, and returns a transaction that has locked the second.
async fn lock_second_account(t: &TestDb) -> DatabaseTransaction {
    t.execute("CREATE TABLE account (id INT PRIMARY KEY, cents INT NOT NULL)")
        .await;
    t.execute("INSERT INTO account VALUES (1, 0), (2, 0)").await;
    let blocker = t.db.begin().await.unwrap();
    let lock = "SELECT id FROM account WHERE id = 2 FOR UPDATE";
    blocker.execute_unprepared(lock).await.unwrap();
    blocker
}

async fn transfer(txn: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
    for id in [1, 2] {
        let update = format!("UPDATE account SET cents = cents + 1 WHERE id = {id}");
        txn.execute_unprepared(&update).await?;
    }
    Ok(())
}

/// Waits until the first account is unlocked and `pool` has a connection. Asserts a rollback.
async fn assert_released(t: &TestDb, pool: &DatabaseConnection) {
    let update = pool.execute_unprepared("UPDATE account SET cents = cents WHERE id = 1");
    let updated = tokio::time::timeout(10 * SECOND, update).await;
    updated.expect("the call keeps its lock").unwrap();
    assert_eq!(t.count("account WHERE cents > 0").await, 0);
    assert_eq!(t.count("hare_inbox").await, 0);
}

#[on_backends(postgres, mariadb, mysql)]
async fn timed_out_calls_release_their_locks_although_they_fill_the_pool(t: TestDb) {
    let blocker = lock_second_account(&t).await;
    let pool = t.another_pool(4).await;
    let subscription = Subscription::once("transfer", pool.clone(), transfer)
        .concurrency(4)
        .delivery_timeout(TIMEOUT);
    write_events(&t, 4).await;
    flush(&relay(&t, subscription)).await;
    assert_eq!(errors(&t).await.len(), 4);
    assert_released(&t, &pool).await;
    blocker.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_cancelled_poll_releases_the_locks_of_its_call(t: TestDb) {
    let blocker = lock_second_account(&t).await;
    let pool = t.another_pool(1).await;
    let relay = relay(&t, Subscription::once("transfer", pool.clone(), transfer));
    write_events(&t, 1).await;
    tokio::select! {
        _ = flush(&relay) => panic!("the call did not wait for the lock"),
        () = until_someone_waits_for_a_lock(&t) => {}
    }
    assert_released(&t, &pool).await;
    blocker.rollback().await.unwrap();
}

#[on_backends(postgres)]
async fn a_commit_that_waits_for_a_deferred_constraint_is_cancelled(t: TestDb) {
    async fn book(txn: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
        let sql = "UPDATE account SET cents = 1 WHERE id = 1; INSERT INTO booking VALUES (2)";
        txn.execute_unprepared(sql).await.map(drop)
    }
    lock_second_account(&t).await.rollback().await.unwrap();
    t.execute("CREATE TABLE booking (account INT REFERENCES account INITIALLY DEFERRED)")
        .await;
    let blocker = t.db.begin().await.unwrap();
    let lock = "SELECT id FROM account WHERE id = 2 FOR UPDATE";
    blocker.execute_unprepared(lock).await.unwrap();
    let pool = t.another_pool(1).await;
    write_events(&t, 1).await;
    let subscription = Subscription::once("book", pool.clone(), book).delivery_timeout(TIMEOUT);
    flush(&relay(&t, subscription)).await;
    assert_released(&t, &pool).await;
    blocker.rollback().await.unwrap();
}

#[on_backends(postgres)]
async fn the_timeouts_of_a_call_are_local_and_never_loosen_those_of_the_session(t: TestDb) {
    async fn timeouts(db: &impl ConnectionTrait) -> String {
        let sql = "SELECT current_setting('statement_timeout') || ' ' \
                   || current_setting('lock_timeout')";
        let query = Statement::from_string(DbBackend::Postgres, sql);
        let row = db.query_one_raw(query).await.unwrap().unwrap();
        row.try_get_by_index(0).unwrap()
    }
    async fn read(calls: Calls<String>, txn: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
        calls.push(timeouts(txn).await);
        Ok(())
    }
    let (calls, pool) = (Calls::new(), t.another_pool(1).await);
    let subscription = Subscription::once_with_state("read", pool.clone(), calls.clone(), read);
    let relay = relay(&t, subscription.delivery_timeout(20 * SECOND));
    for (session, call) in [
        (["0", "0"], "21s 21s"),
        (["1h", "500ms"], "21s 500ms"),
        (["15s", "1min"], "15s 21s"),
    ] {
        let [statement, lock] = session;
        let set = format!("SET statement_timeout = '{statement}'; SET lock_timeout = '{lock}'");
        pool.execute_unprepared(&set).await.unwrap();
        write_events(&t, 1).await;
        flush(&relay).await;
        assert_eq!(calls.take(), [call]);
        assert_eq!(timeouts(&pool).await, session.join(" "));
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_timeout_on_an_exhausted_pool_names_the_pool(t: TestDb) {
    async fn read(db: DatabaseConnection, _: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
        db.execute_unprepared("SELECT 1").await.map(drop)
    }
    let hang = async |_: &Transaction, _: outbox::Model| pending::<Result<(), DbErr>>().await;
    let (small, large) = (t.another_pool(1).await, t.another_pool(4).await);
    let reading = Subscription::once_with_state("read", small.clone(), small.clone(), read);
    let hanging = Subscription::once("hang", large, hang);
    for (subscription, is_exhausted) in [(reading, true), (hanging, false)] {
        let relay = relay(&t, subscription.delivery_timeout(TIMEOUT));
        relay.register_subscriptions().await.unwrap();
        write_events(&t, 1).await;
        flush(&relay).await;
        let error = errors(&t).await.pop().unwrap();
        assert!(error.contains("not delivered within 300ms"), "{error}");
        assert_eq!(error.contains("pool"), is_exhausted, "{error}");
    }
    small.execute_unprepared("SELECT 1").await.unwrap();
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn all_handlers_of_a_pool_leave_half_of_it_free(t: TestDb) {
    let (door, pool) = (Door::default(), t.another_pool(10).await);
    let declared = empty_relay(&pool).subscribe(door.subscription("declared", &pool));
    let (tenants, tenant_pool) = (door.clone(), pool.clone());
    let run_time = empty_relay(&pool).serve_subscriptions("tenant-*", move |name| {
        tenants.subscription(name, &tenant_pool)
    });
    declared.register_subscriptions().await.unwrap();
    admin(&t).create_subscription("tenant-1").await.unwrap();
    write_events(&t, 30).await;
    // Either relay can dispatch the events, and the other finds them at its next poll.
    let running =
        start_all([declared, run_time].map(|relay| relay.poll_interval(SECOND / 20))).await;
    door.until(|state| state.running >= 5).await;
    until_claimed(&t, 6).await;
    pool.execute_unprepared("SELECT 1").await.unwrap();
    door.open();
    door.until(|state| state.started == 60).await;
    for relay in running {
        within(relay.stop()).await;
    }
    assert_eq!(door.max_running(), 5);
}

#[on_backends(postgres)]
async fn polls_and_replays_share_the_limit(t: TestDb) {
    let (door, pool) = (Door::default(), t.another_pool(4).await);
    let relay = relay(&t, door.subscription("a", &pool)).subscribe(door.subscription("b", &pool));
    write_events(&t, 10).await;
    door.open();
    assert_eq!(flush(&relay).await.delivered, 20);
    t.execute("DELETE FROM hare_inbox").await;
    let replay = async |name| {
        let handle: OutboxRelay = relay.subscription(name).await.unwrap();
        handle.replay().to_another_receiver().await.unwrap();
    };
    tokio::join!(Box::pin(replay("a")), Box::pin(replay("b")));
    assert_eq!(t.count("hare_inbox").await, 20);
    assert!(door.max_running() <= 2, "{}", door.max_running());
}

#[on_backends(postgres)]
async fn subscriptions_take_turns_on_a_pool_of_one(t: TestDb) {
    async fn record(
        (door, calls, name): (Door, Calls<&'static str>, &'static str),
        _: &Transaction,
        _: outbox::Model,
    ) -> Result<(), DbErr> {
        calls.push(name);
        door.until(|state| state.is_open).await;
        Ok(())
    }
    let (door, calls, pool) = (Door::default(), Calls::new(), t.another_pool(1).await);
    let subscription = |name| {
        let state = (door.clone(), calls.clone(), name);
        Subscription::once_with_state(name, pool.clone(), state, record)
    };
    let relay = relay(&t, subscription("a")).subscribe(subscription("b"));
    write_events(&t, 10).await;
    let open = async {
        let leased = "SELECT DISTINCT subscription_id FROM hare_delivery WHERE claims > 0";
        eventually(async || t.rows(leased).await.len() == 2).await;
        door.open();
    };
    assert_eq!(tokio::join!(flush(&relay), open).0.delivered, 20);
    let calls = calls.take();
    let turns = calls.chunk_by(|first, second| first == second).count();
    assert!(turns > 6, "{calls:?}");
}

#[on_backends(postgres)]
async fn a_stuck_handler_does_not_delay_another(t: TestDb) {
    let (stuck, free, pool) = (Door::default(), Door::default(), t.another_pool(10).await);
    write_events(&t, 10).await;
    let stuck_relay = relay(&t, stuck.subscription("stuck", &pool))
        .start()
        .await
        .unwrap();
    stuck.until(|state| state.running == 4).await;
    // Rotating a password does not make it another pool.
    let sqlx_pool = pool.get_postgres_connection_pool();
    sqlx_pool.set_connect_options((*sqlx_pool.connect_options()).clone());
    let free_relay = relay(&t, free.subscription("free", &pool));
    free_relay.register_subscriptions().await.unwrap();
    write_events(&t, 10).await;
    free.open();
    assert_eq!(flush(&free_relay).await.delivered, 10);
    assert_eq!(free.max_running(), 1);
    stuck.open();
    within(stuck_relay.stop()).await;
}

#[on_backends(postgres)]
async fn a_handler_can_flush_another_handler_of_its_pool(t: TestDb) {
    async fn outer(
        inner: Arc<OutboxRelay>,
        _: &Transaction,
        _: outbox::Model,
    ) -> Result<(), DbErr> {
        assert_eq!(flush(&inner).await.delivered, 1);
        Ok(())
    }
    let (door, pool) = (Door::default(), t.another_pool(2).await);
    door.open();
    let inner = Arc::new(relay(&t, door.subscription("inner", &pool)));
    inner.register_subscriptions().await.unwrap();
    write_events(&t, 1).await;
    let outer = Subscription::once_with_state("outer", pool.clone(), inner, outer);
    assert_eq!(flush(&relay(&t, outer)).await.delivered, 1);
}

#[on_backends(postgres)]
async fn waiting_for_the_pool_is_no_attempt_and_does_not_delay_a_stop(t: TestDb) {
    let (holder, waiter, pool) = (Door::default(), Door::default(), t.another_pool(1).await);
    let holding = relay(&t, holder.subscription("holder", &pool));
    let waiting = waiter.subscription("waiter", &pool);
    let waiting = relay(&t, waiting.delivery_timeout(Duration::from_millis(1))).lease(SECOND);
    waiting.register_subscriptions().await.unwrap();
    holding.register_subscriptions().await.unwrap();
    write_events(&t, 1).await;
    let holding = holding.start().await.unwrap();
    holder.until(|state| state.running == 1).await;

    let waiting = waiting.start().await.unwrap();
    let short_leases = "hare_delivery WHERE lease_until < now() + interval '2 seconds'";
    let lease = async || {
        let rows = t
            .rows(&format!("SELECT lease_until::text FROM {short_leases}"))
            .await;
        rows.first()
            .map(|row| row.try_get_by_index::<String>(0).unwrap())
    };
    eventually(async || lease().await.is_some() || !errors(&t).await.is_empty()).await;
    let first = lease().await;
    eventually(async || lease().await != first || first.is_none()).await;
    within(waiting.stop()).await;
    assert_eq!(errors(&t).await, [""; 0]);

    holder.open();
    within(holding.stop()).await;
    assert_eq!(waiter.max_running(), 0);
    let untouched = "hare_delivery WHERE published_at IS NULL AND lease_token IS NULL";
    assert_eq!(t.count(untouched).await, 1);
}

#[on_backends(postgres)]
async fn a_subscription_that_waits_for_its_rate_limit_holds_no_share_of_the_pool(t: TestDb) {
    let (door, pool) = (Door::default(), t.another_pool(1).await);
    door.open();
    let limited = door.subscription("limited", &pool).topics(["mail"]);
    let free = door.subscription("free", &pool).topics(["other"]);
    let relay = relay(&t, limited.rate_limit(2, SECOND).burst(1)).subscribe(free);
    write_events(&t, 10).await;
    write_messages(&t, (0..20).map(|_| message("other"))).await;
    let running = relay.start().await.unwrap();
    let count = async |name: &str| {
        t.count(&format!("hare_inbox WHERE consumer = '{name}'"))
            .await
    };
    eventually(async || count("free").await == 20).await;
    assert!(count("limited").await < 10);
    within(running.stop()).await;
}

#[on_backends(postgres)]
async fn an_explicit_concurrency_is_respected(t: TestDb) {
    let (door, pool) = (Door::default(), t.another_pool(10).await);
    write_events(&t, 8).await;
    let relay = relay(&t, door.subscription("wide", &pool)).concurrency(8);
    let running = relay.start().await.unwrap();
    door.until(|state| state.running == 8).await;
    door.open();
    within(running.stop()).await;
}

#[on_backends(sqlite)]
async fn explicit_settings_that_can_fill_the_pool_cause_a_warning(t: TestDb) {
    logs::listen();
    write(&t, "mail", None).await;
    let door = Door::default();
    door.open();
    for (size, settings, warnings) in [
        (10, [None, None], 0),
        (1, [None, None], 0),
        (10, [Some(4), Some(5)], 0),
        (10, [Some(4), None], 0),
        (10, [Some(5), Some(5)], 1),
        (10, [Some(6), None], 1),
    ] {
        let pool = t.another_pool(size).await;
        let mut relay = empty_relay(&t.db);
        for (name, setting) in ["a", "b"].into_iter().zip(settings) {
            let subscription = door.subscription(name, &pool);
            relay = relay.subscribe(match setting {
                Some(calls) => subscription.concurrency(calls),
                None => subscription,
            });
        }
        flush(&relay).await;
        let logged = logs::take_own("hare.pool_too_small");
        assert_eq!(logged.len(), warnings, "{size}, {settings:?}");
    }
}
