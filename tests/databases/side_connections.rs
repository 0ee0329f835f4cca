//! Side connections follow their pool: its connect options, its timeouts and its end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hare_seaorm::{Connection, MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, unique_name};
use sea_orm::sqlx::mysql::{MySqlConnectOptions, MySqlPoolOptions};
use sea_orm::sqlx::{Connection as _, Executor, MySqlPool};
use sea_orm::{ConnectionTrait, DatabaseConnection, IsolationLevel, TransactionTrait};

use crate::catalog_lookups::{cart, create_carts, delete_cart, number};

/// An application that has its own account, and deletes carts.
struct App<'t> {
    t: &'t TestDb,
    user: String,
    pool: MySqlPool,
}

fn pool_of(connections: u32) -> MySqlPoolOptions {
    MySqlPoolOptions::new()
        .min_connections(connections)
        .max_connections(connections)
}

fn database(t: &TestDb) -> &str {
    t.url.rsplit('/').next().unwrap()
}

impl<'t> App<'t> {
    /// Creates an account that has these `limits`, and connects. It has no password, because sqlx
    /// needs TLS or RSA to send one.
    async fn start(t: &'t TestDb, limits: &str, pool: MySqlPoolOptions) -> Self {
        create_carts(t).await;
        let user = unique_name();
        t.execute(&format!(
            "CREATE TABLE tick (id serial); CREATE USER {user} {limits}; \
             GRANT ALL ON {}.* TO {user}",
            database(t)
        ))
        .await;
        let options: MySqlConnectOptions = t.url.parse().unwrap();
        let pool = pool.connect_with(options.username(&user)).await.unwrap();
        Self { t, user, pool }
    }

    async fn alter_user(&self, change: &str) {
        let sql = format!("ALTER USER {} {change}", self.user);
        self.t.execute(&sql).await;
    }

    fn set_connect_options(&self, user: &str) {
        let options = (*self.pool.connect_options()).clone();
        self.pool.set_connect_options(options.username(user));
    }

    /// Deletes a cart, and rolls back. Returns false if the delete has no side connection.
    async fn deletes_aside(&self, id: i32) -> bool {
        let db = Connection::new(self.pool.clone().into());
        let txn = db.begin().await.unwrap();
        if let Err(error) = cart::Entity::delete_by_id(id).exec(&txn).await {
            assert!(error.to_string().contains("no side connection"), "{error}");
            txn.rollback().await.unwrap();
            return false;
        }
        self.assert_no_snapshot(&txn).await;
        txn.rollback().await.unwrap();
        true
    }

    /// Deletes a cart in a plain transaction of a new, known pool, which it returns.
    async fn delete_plainly(&self, pool: MySqlPoolOptions, default_database: &str) -> MySqlPool {
        let options: MySqlConnectOptions = self.t.url.parse().unwrap();
        let pool = pool.connect_lazy_with(options.username(&self.user).database(default_database));
        let db = DatabaseConnection::from(pool.clone());
        drop(Connection::new(db.clone()));
        let txn = db.begin().await.unwrap();
        let switch = format!("USE {}", database(self.t));
        txn.execute_unprepared(&switch).await.unwrap();
        cart::Entity::delete_by_id(1).exec(&txn).await.unwrap();
        self.assert_no_snapshot(&txn).await;
        txn.rollback().await.unwrap();
        pool
    }

    async fn assert_no_snapshot(&self, txn: &impl ConnectionTrait) {
        let tick = self.t.db.execute_unprepared("INSERT INTO tick VALUES ()");
        let tick = tick.await.unwrap().last_insert_id();
        let seen = number(txn, &format!("SELECT COUNT(*) FROM tick WHERE id = {tick}")).await;
        assert_eq!(seen, 1, "the delete has started the snapshot");
    }

    async fn sessions(&self) -> i64 {
        let (table, user) = (self.t.backend.processlist(), &self.user);
        self.t
            .count(&format!("{table} WHERE user = '{user}'"))
            .await
    }

    async fn stop(self) {
        self.pool.close().await;
        eventually(async || self.sessions().await == 0).await;
        self.t.execute(&format!("DROP USER {}", self.user)).await;
    }
}

#[on_backends(mysql)]
async fn new_connect_options_leak_no_side_connection(t: TestDb) {
    let app = App::start(&t, "WITH MAX_USER_CONNECTIONS 8", pool_of(2)).await;
    for round in 0..10 {
        app.set_connect_options(&app.user);
        assert!(app.deletes_aside(1).await, "round {round}");
    }
    assert!(app.sessions().await <= 2 + 4);
    app.stop().await;
}

#[on_backends(mysql)]
async fn concurrent_deletes_with_different_settings_share_four_side_connections(t: TestDb) {
    let app = App::start(&t, "WITH MAX_USER_CONNECTIONS 14", pool_of(10)).await;
    let db = Connection::new(app.pool.clone().into());
    let delete = async |id| {
        let setup = format!("SET foreign_key_checks = {}", id % 2);
        delete_cart(&db, &setup, id).await.commit().await.unwrap();
    };
    join_all((1..=20).map(delete)).await;
    assert_eq!(t.count("hare_outbox").await, 20 + 10);
    app.stop().await;
}

#[on_backends(mysql)]
async fn concurrent_deletes_wait_for_the_only_side_connection(t: TestDb) {
    let app = App::start(&t, "WITH MAX_USER_CONNECTIONS 5", pool_of(4)).await;
    let deletes = [1, 6, 11, 16].map(|id| app.deletes_aside(id));
    assert_eq!(join_all(deletes).await, [true; 4]);
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_transaction_can_delete_while_its_pool_is_closing(t: TestDb) {
    let app = App::start(&t, "", pool_of(1)).await;
    let db = Connection::new(app.pool.clone().into());
    let txn = db.begin().await.unwrap();
    drop(app.pool.close());
    cart::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    app.assert_no_snapshot(&txn).await;
    txn.commit().await.unwrap();
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_plain_transaction_finds_its_pool_after_use_and_beside_an_outdated_one(t: TestDb) {
    let short_lived = || MySqlPoolOptions::new().idle_timeout(Duration::from_millis(100));
    let app = App::start(&t, "", short_lived()).await;
    let old = app
        .delete_plainly(short_lived(), "information_schema")
        .await;
    eventually(async || app.sessions().await == 0).await;
    old.set_connect_options((*old.connect_options()).clone().username("outdated"));
    drop(Connection::new(old.clone().into()));
    let new = app.delete_plainly(short_lived(), database(&t)).await;
    new.close().await;
    app.stop().await;
}

#[on_backends(mysql)]
async fn rejected_logins_do_not_lock_the_account(t: TestDb) {
    let limits = "FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1";
    // The fourth connection is idle, and reveals the limit.
    let app = App::start(&t, limits, pool_of(4)).await;
    app.alter_user("IDENTIFIED BY 'changed'").await;
    // The deletes outlast the backoff that follows a temporary refusal.
    let started_at = Instant::now();
    while started_at.elapsed() < Duration::from_millis(1500) {
        let deletes = [1, 8, 15].map(|id| app.deletes_aside(id));
        assert_eq!(join_all(deletes).await, [false; 3]);
    }
    app.alter_user("IDENTIFIED BY ''").await;
    app.set_connect_options(&app.user);
    assert!(app.deletes_aside(1).await, "the account is locked");
    app.stop().await;
}

#[on_backends(mariadb, mysql)]
async fn a_rejected_login_is_repeated_if_that_cannot_lock_the_account(t: TestDb) {
    let app = App::start(&t, "", pool_of(2)).await;
    let db = Connection::new(app.pool.clone().into());
    let message = OutboxMessage::new("own", &1).unwrap().idempotency_key("a");
    let reminder = message
        .clone()
        .schedule_key("a")
        .delay(Duration::from_hours(1));
    outbox::enqueue(&db, reminder).await.unwrap();
    let cancel = async |level| {
        let txn = db.begin_with_config(level, None).await.unwrap();
        assert!(!outbox::enqueue(&txn, message.clone()).await.unwrap().is_new);
        let result = outbox::cancel(&txn, "a").await;
        app.assert_no_snapshot(&txn).await;
        txn.rollback().await.unwrap();
        result
    };
    app.alter_user("IDENTIFIED BY 'changed'").await;
    assert!(!app.deletes_aside(1).await || t.backend == Backend::MariaDb);
    let error = cancel(None).await.unwrap_err().to_string();
    assert!(error.contains("`set_connect_options`"), "{error}");
    cancel(Some(IsolationLevel::ReadCommitted)).await.unwrap();
    app.alter_user("IDENTIFIED BY ''").await;
    eventually(async || cancel(None).await.is_ok()).await;
    assert!(app.deletes_aside(1).await);
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_plain_transaction_repeats_a_rejected_login_of_an_account_that_had_no_lockout(t: TestDb) {
    let app = App::start(&t, "", pool_of(1)).await;
    assert!(app.deletes_aside(1).await);
    let db = DatabaseConnection::from(app.pool.clone());
    let own = number(&db, "SELECT CAST(CONNECTION_ID() AS SIGNED)").await;
    app.alter_user("IDENTIFIED BY 'changed'").await;
    let sessions = "SELECT CAST(id AS SIGNED) FROM performance_schema.processlist";
    let side = format!("{sessions} WHERE user = '{}' AND id <> {own}", app.user);
    t.execute(&format!("KILL {}", number(&t.db, &side).await))
        .await;
    let deletes = async || {
        let txn = db.begin().await.unwrap();
        let result = cart::Entity::delete_by_id(1).exec(&txn).await;
        txn.rollback().await.unwrap();
        result.is_ok()
    };
    eventually(async || !deletes().await).await;
    app.alter_user("IDENTIFIED BY ''").await;
    eventually(async || deletes().await).await;
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_login_that_could_lock_the_account_is_repeated_after_a_successful_one(t: TestDb) {
    let limits = "FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1";
    let app = App::start(&t, limits, pool_of(1)).await;
    app.alter_user("IDENTIFIED BY 'changed'").await;
    assert!(!app.deletes_aside(1).await);
    app.alter_user("IDENTIFIED BY ''").await;
    // The pool replaces its connection, as after `max_lifetime`.
    app.pool.acquire().await.unwrap().close().await.unwrap();
    eventually(async || app.deletes_aside(1).await).await;
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_side_connection_logs_in_with_the_newest_credentials(t: TestDb) {
    let app = App::start(&t, "", pool_of(1)).await;
    app.set_connect_options(&unique_name());
    assert!(!app.deletes_aside(1).await);
    app.set_connect_options(&app.user);
    assert!(app.deletes_aside(1).await);
    app.stop().await;
}

#[on_backends(mysql)]
async fn an_open_side_connection_outlives_its_password(t: TestDb) {
    let app = App::start(&t, "", pool_of(1)).await;
    assert!(app.deletes_aside(1).await);
    app.alter_user("IDENTIFIED BY 'changed'").await;
    for id in 1..=5 {
        assert!(app.deletes_aside(id).await);
    }
    app.stop().await;
}

#[on_backends(mysql)]
async fn side_connections_recover_from_a_connection_limit(t: TestDb) {
    let app = App::start(&t, "WITH MAX_USER_CONNECTIONS 1", pool_of(1)).await;
    assert!(!app.deletes_aside(1).await);
    app.alter_user("WITH MAX_USER_CONNECTIONS 2").await;
    eventually(async || app.deletes_aside(1).await).await;
    app.stop().await;
}

async fn assert_side_connection_expires(t: &TestDb, pool: MySqlPoolOptions) {
    let app = App::start(t, "", pool.min_connections(0)).await;
    assert!(app.deletes_aside(1).await);
    eventually(async || app.sessions().await == 0).await;
    assert!(app.deletes_aside(1).await);
    app.stop().await;
}

#[on_backends(mysql)]
async fn an_unused_side_connection_closes_after_the_idle_timeout(t: TestDb) {
    assert_side_connection_expires(&t, pool_of(1).idle_timeout(Duration::from_millis(100))).await;
}

#[on_backends(mysql)]
async fn an_unused_side_connection_closes_after_the_max_lifetime(t: TestDb) {
    assert_side_connection_expires(&t, pool_of(1).max_lifetime(Duration::from_millis(100))).await;
}

#[on_backends(mysql)]
async fn side_connections_close_when_the_pool_is_dropped(t: TestDb) {
    let mut app = App::start(&t, "", pool_of(1)).await;
    assert!(app.deletes_aside(1).await);
    app.pool = MySqlPool::connect_lazy(&t.url).unwrap();
    app.stop().await;
}

#[on_backends(mysql)]
async fn the_pools_release_hook_does_not_reset_a_side_connection(t: TestDb) {
    let pool = pool_of(1).after_release(|connection, _| {
        Box::pin(async move {
            connection
                .execute("USE information_schema")
                .await
                .map(|_| true)
        })
    });
    let app = App::start(&t, "", pool).await;
    let db = Connection::new(app.pool.clone().into());
    for id in 1..=3 {
        let txn = delete_cart(&db, &format!("USE {}", database(&t)), id).await;
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("hare_outbox").await, 6);
    app.stop().await;
}

#[on_backends(mysql)]
async fn a_hanging_login_delays_one_delete_although_the_database_alternates(t: TestDb) {
    let other = t.twin().await;
    create_carts(&other).await;
    let logins = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&logins);
    let pool = pool_of(1)
        .min_connections(0)
        .acquire_timeout(Duration::from_secs(1))
        .after_connect(move |_, _| {
            let is_first = counter.fetch_add(1, Ordering::SeqCst) == 0;
            Box::pin(async move {
                if !is_first {
                    std::future::pending::<()>().await;
                }
                Ok(())
            })
        });
    let app = App::start(&t, "", pool).await;
    let grant = format!("GRANT ALL ON {}.* TO {}", database(&other), app.user);
    t.execute(&grant).await;
    let db = Connection::new(app.pool.clone().into());
    for (id, target) in (1..).zip([&t, &other, &t, &other]) {
        // A prepared statement keeps the database that was current when it was prepared.
        let mut connection = app.pool.acquire().await.unwrap();
        connection.clear_cached_statements().await.unwrap();
        let read_committed = "SET SESSION transaction_isolation = 'READ-COMMITTED'";
        connection.execute(read_committed).await.unwrap();
        drop(connection);
        let txn = delete_cart(&db, &format!("USE {}", database(target)), id).await;
        txn.commit().await.unwrap();
    }
    app.stop().await;
    assert_eq!(logins.load(Ordering::SeqCst), 2);
    assert_eq!(other.count("hare_outbox").await, 4);
}

#[on_backends(sqlite)]
async fn a_sqlite_pool_keeps_its_reservation_state_with_new_connect_options(t: TestDb) {
    logs::listen();
    t.execute("CREATE TABLE cart (id int PRIMARY KEY); INSERT INTO cart VALUES (1), (2)")
        .await;
    let db = t.another_pool(77).await;
    let relay = OutboxRelay::new(db.clone(), MemoryDelivery::new());
    for id in [1, 2] {
        let txn = Connection::new(db.clone()).begin().await.unwrap();
        cart::Entity::delete_by_id(id).exec(&txn).await.unwrap();
        txn.commit().await.unwrap();
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        let pool = db.get_sqlite_connection_pool();
        pool.set_connect_options((*pool.connect_options()).clone());
    }
    assert_eq!(logs::about(&"max_connections=77 ").len(), 1);
}
