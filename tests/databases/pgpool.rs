//! Pgpool-II in front of a private primary and its lagging standby. `scripts/soak pgpool` runs
//! these tests, and `proxies.rs` has those that need no Pgpool-II.

use std::fs::{File, read_to_string};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{enqueue, enqueue_many};
use hare_seaorm::{
    MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, Transaction, capture, outbox,
};
use hare_seaorm_tests::replica::start_primary;
use hare_seaorm_tests::server::send;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Replica, Server, TestDb, free_port, logs, own_process, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, TransactionTrait};
use tempfile::TempDir;

const HOUR: Duration = Duration::from_hours(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Makes Pgpool-II balance a query although it starts with a comment.
const IGNORES_COMMENTS: &str = "allow_sql_comments = on";

/// A Pgpool-II process, which is stopped on drop.
struct Pgpool {
    process: Child,
    address: SocketAddr,
    folder: TempDir,
}

impl Pgpool {
    /// Starts a proxy that sends every read that it can to `standby`. `settings` are further lines
    /// for its configuration file.
    async fn start(primary: &Server, standby: &Server, settings: &str) -> Self {
        let variable = |name| std::env::var_os(name).expect("run `scripts/soak pgpool`");
        let folder = tempfile::tempdir().unwrap();
        let (home, port) = (folder.path().display(), free_port());
        let configuration = format!(
            "backend_clustering_mode = 'streaming_replication'\n\
             listen_addresses = '127.0.0.1'\nport = {port}\nsocket_dir = '{home}'\n\
             pcp_listen_addresses = ''\npcp_socket_dir = '{home}'\nwd_ipc_socket_dir = '{home}'\n\
             pid_file_name = '{home}/pid'\nlogdir = '{home}'\npool_passwd = ''\n\
             sr_check_user = 'postgres'\nlog_per_node_statement = on\n\
             backend_hostname0 = '127.0.0.1'\nbackend_port0 = {}\nbackend_weight0 = 0\n\
             backend_hostname1 = '127.0.0.1'\nbackend_port1 = {}\nbackend_weight1 = 1\n\
             {settings}\n",
            primary.port(),
            standby.port(),
        );
        std::fs::write(folder.path().join("pgpool.conf"), configuration).unwrap();
        File::create(folder.path().join("pcp.conf")).unwrap();
        let log = File::create(folder.path().join("log")).unwrap();
        let process = Command::new(variable("HARE_TEST_PGPOOL"))
            .env("LD_LIBRARY_PATH", variable("HARE_TEST_PGPOOL_LIBRARIES"))
            .current_dir(folder.path())
            .args(["-n", "-f", "pgpool.conf", "-F", "pcp.conf"])
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut proxy = Self {
            process,
            address: ([127, 0, 0, 1], port).into(),
            folder,
        };
        eventually(async || {
            let has_exited = proxy.process.try_wait().unwrap().is_some();
            assert!(!has_exited, "{}", proxy.log());
            proxy.log().contains("successfully started")
        })
        .await;
        proxy
    }

    fn log(&self) -> String {
        read_to_string(self.folder.path().join("log")).unwrap()
    }

    fn assert_no_table_was_read_on_the_standby(&self) {
        let log = self.log();
        let is_for_standby = |entry: &&str| entry.starts_with("  DB node id: 1 ");
        let mut statements = Vec::from_iter(log.split("LOG:").filter(is_for_standby));
        assert!(!statements.is_empty(), "the proxy does not use the standby");
        statements.retain(|statement| statement.contains("hare_"));
        assert_eq!(statements.first(), None);
    }
}

impl Drop for Pgpool {
    fn drop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            // Unlike `KILL`, this also ends its child processes.
            send("INT", &self.process);
            self.process.wait().unwrap();
        }
    }
}

/// The fields are dropped in this order.
struct Cluster {
    /// Connects through the proxy.
    pool: DatabaseConnection,
    proxy: Pgpool,
    /// Connects to the primary.
    t: TestDb,
    standby: Replica,
    primary: Server,
}

impl Cluster {
    /// The standby has the library's tables, and applies later commits after `lag`.
    async fn start(lag: &str, settings: &str) -> Self {
        logs::listen();
        let primary = start_primary(Backend::Postgres).await;
        let t = TestDb::on_server(Backend::Postgres, primary.url()).await;
        t.execute(
            "CREATE TABLE account (id INT PRIMARY KEY, cents INT NOT NULL); \
             CREATE TABLE booking (account INT REFERENCES account INITIALLY DEFERRED); \
             INSERT INTO account VALUES (1, 0), (2, 0)",
        )
        .await;
        let standby = Replica::start(&primary).await;
        standby.lag_by(lag).await;
        let proxy = Pgpool::start(&primary, standby.server(), settings).await;
        Self {
            pool: t.pool_through(proxy.address, 6).await,
            proxy,
            t,
            standby,
            primary,
        }
    }

    /// Writes events that take turns on two keys.
    async fn write(&self, count: usize) {
        let message = |number: usize| {
            let message = OutboxMessage::new("booked", &number).unwrap();
            message.ordering_key(["a", "b"][number % 2])
        };
        let messages = Vec::from_iter((0..count).map(message));
        enqueue_many(&self.t.db, messages).await.unwrap();
    }

    async fn check_warns_of_a_replica(&self) -> bool {
        let report = capture::check_only(&self.pool, |_| false).await.unwrap();
        let mut warnings = report.warnings().iter();
        warnings.any(|warning| warning.contains("allow_sql_comments"))
    }
}

/// Waits for `count` events, which must each arrive once and in order per key.
async fn assert_delivered(receiver: &MemoryDelivery, count: usize) {
    within(receiver.wait_for(count)).await;
    let events = receiver.events();
    assert_eq!(events.len(), count);
    for key in ["a", "b"] {
        let has_key = |event: &&outbox::Model| event.ordering_key.as_deref() == Some(key);
        let sequences = events.iter().filter(has_key).map(|event| event.sequence);
        assert!(sequences.is_sorted_by(|a, b| a < b), "{key}");
    }
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn a_timed_out_once_call_releases_its_locks_without_a_failover() {
    /// Locks the first account, and then waits in the way that the event's topic names.
    async fn book(txn: &Transaction, event: outbox::Model) -> Result<(), DbErr> {
        // Only the relay can end the wait.
        let unlimited = "SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0";
        txn.execute_unprepared(unlimited).await?;
        txn.execute_unprepared("UPDATE account SET cents = 1 WHERE id = 1")
            .await?;
        let wait = match event.topic.as_str() {
            "lock" => "UPDATE account SET cents = 1 WHERE id = 2",
            "commit" => "INSERT INTO booking VALUES (2)",
            // Outlasts the cancellations, and then ends by itself.
            _ => {
                "DO $$ DECLARE stop timestamptz = clock_timestamp() + '4s'; BEGIN \
                 WHILE clock_timestamp() < stop LOOP \
                 BEGIN PERFORM pg_sleep(1); EXCEPTION WHEN query_canceled THEN END; \
                 END LOOP; END $$"
            }
        };
        txn.execute_unprepared(wait).await.map(drop)
    }
    let cluster = Cluster::start("100ms", "").await;
    let Cluster { t, pool, proxy, .. } = &cluster;
    let blocker = t.db.begin().await.unwrap();
    let lock = "SELECT id FROM account WHERE id = 2 FOR UPDATE";
    blocker.execute_unprepared(lock).await.unwrap();
    let subscription =
        Subscription::once("book", pool.clone(), book).delivery_timeout(Duration::from_secs(1));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(HOUR)
        .retry_max(HOUR)
        .subscribe(subscription);
    for topic in ["lock", "commit", "ignore"] {
        let message = OutboxMessage::new(topic, &1).unwrap();
        enqueue(&t.db, message).await.unwrap();
        let poll = within(relay.poll_once()).await.unwrap();
        assert_eq!(poll.failed, 1, "{topic}");
        let update = "UPDATE account SET cents = cents WHERE id = 1";
        within(t.execute(update)).await;
        let updated = within(pool.execute_unprepared(update)).await;
        let log = proxy.log();
        assert!(
            !log.contains("degenerate backend request"),
            "{topic}: {log}"
        );
        updated.expect(topic);
        assert_eq!(t.count("account WHERE cents > 0").await, 0);
    }
    assert_eq!(t.count("hare_inbox").await, 0);
    blocker.commit().await.unwrap();
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn a_relay_claims_each_event_once_although_the_standby_lags() {
    let cluster = Cluster::start("100ms", "").await;
    cluster.write(2000).await;
    let count_claims = "CREATE TABLE claim (sequence BIGINT); \
        CREATE FUNCTION count_claim() RETURNS trigger LANGUAGE plpgsql AS \
        'BEGIN INSERT INTO claim VALUES (NEW.sequence); RETURN NULL; END'; \
        CREATE TRIGGER count_claim AFTER UPDATE ON hare_outbox FOR EACH ROW \
        WHEN (NEW.lease_token IS NOT NULL AND NEW.lease_token IS DISTINCT FROM OLD.lease_token) \
        EXECUTE FUNCTION count_claim()";
    cluster.t.execute(count_claims).await;
    // On the standby, every event stays pending.
    cluster.standby.catch_up(&cluster.primary).await;
    cluster.standby.lag_by("1h").await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(cluster.pool.clone(), receiver.clone());
    let relay = relay.poll_interval(POLL_INTERVAL).start().await.unwrap();
    assert_delivered(&receiver, 2000).await;
    within(relay.stop()).await;
    assert_eq!(cluster.t.count("claim").await, 2000);
    cluster.proxy.assert_no_table_was_read_on_the_standby();
    assert!(logs::about(&"allow_sql_comments").is_empty());
    // Captured writes have no hint.
    assert!(cluster.check_warns_of_a_replica().await);
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn the_documented_setting_keeps_all_reads_on_the_primary() {
    let setting = format!("{IGNORES_COMMENTS}\ndatabase_redirect_preference_list = '.*:primary'");
    let cluster = Cluster::start("1h", &setting).await;
    assert!(!cluster.check_warns_of_a_replica().await);
    assert_subscriptions_work(&cluster).await;
    assert!(!cluster.proxy.log().contains("DB node id: 1 "));
}

/// Dispatches, copies and cleans up, although the standby never gets an event.
async fn assert_subscriptions_work(cluster: &Cluster) {
    let relay = || OutboxRelay::with_subscriptions(cluster.pool.clone());
    cluster.write(200).await;
    let first = MemoryDelivery::new();
    let dispatching = relay().subscribe(Subscription::new("first", first.clone()));
    let dispatching = dispatching
        .poll_interval(POLL_INTERVAL)
        .start()
        .await
        .unwrap();
    assert_delivered(&first, 200).await;
    within(dispatching.stop()).await;

    let late = MemoryDelivery::new();
    let subscription = Subscription::new("late", late.clone()).start_at(Start::Retained);
    let copying = relay().subscribe(subscription).poll_interval(POLL_INTERVAL);
    let copying = copying.start().await.unwrap();
    assert_delivered(&late, 200).await;
    within(copying.stop()).await;

    let cleaning = OutboxAdmin::new(cluster.pool.clone());
    let deleted = cleaning.cleanup_published(Duration::ZERO).await;
    assert_eq!(deleted.unwrap(), 200);
    assert_eq!(cluster.t.count("hare_outbox").await, 0);
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn dispatches_copies_and_cleanups_read_the_primary() {
    let cluster = Cluster::start("1h", "").await;
    assert_subscriptions_work(&cluster).await;
    cluster.proxy.assert_no_table_was_read_on_the_standby();
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn a_proxy_that_ignores_comments_is_reported_and_subscriptions_still_work() {
    let cluster = Cluster::start("1h", IGNORES_COMMENTS).await;
    assert!(cluster.check_warns_of_a_replica().await);
    assert_subscriptions_work(&cluster).await;
    logs::named("hare.database_unsafe", &"allow_sql_comments").await;
}

#[tokio::test]
#[ignore = "run by `scripts/soak pgpool`"]
#[own_process]
async fn the_key_check_notices_a_standby_and_finds_the_other_claim_on_the_primary() {
    let cluster = Cluster::start("1h", IGNORES_COMMENTS).await;
    cluster.write(4).await;
    // The first event of the key `a` has committed late, after another relay claimed the second.
    let other_claim = "UPDATE hare_outbox SET lease_token = gen_random_uuid(), \
        lease_until = now() + '1h', leased_by = 'other' WHERE sequence = 3";
    cluster.t.execute(other_claim).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(cluster.pool.clone(), receiver.clone());
    within(relay.poll_once()).await.unwrap();
    let delivered = Vec::from_iter(receiver.take().iter().map(|event| event.sequence));
    assert_eq!(delivered, [2, 4]);
    logs::named("hare.database_unsafe", &"allow_sql_comments").await;
}
