//! A separate database for each test, on each backend.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbBackend, QueryResult,
    Statement,
};
use sea_orm_migration::prelude::*;

use crate::formatting::format_statements;
use crate::gate::Gate;
use crate::process::in_own_process;
use crate::reuse::{Lease, Tables};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    Postgres,
    MariaDb,
    MySql,
    Sqlite,
}

impl Backend {
    /// Returns true for MariaDB and MySQL, which share SeaORM's `DbBackend::MySql`.
    pub fn is_mysql_family(self) -> bool {
        matches!(self, Self::MariaDb | Self::MySql)
    }

    /// Returns the table of sessions on MariaDB or MySQL.
    ///
    /// On MySQL 9.6, `information_schema.PROCESSLIST` and `INNODB_TRX` fail with error 3854 while
    /// any session runs a statement with binary values.
    pub fn processlist(self) -> &'static str {
        match self {
            Self::MySql => "performance_schema.processlist",
            _ => "information_schema.PROCESSLIST",
        }
    }

    /// Returns the clause that makes a text column case-sensitive, as that of a tenant must be.
    pub fn case_sensitive(self) -> &'static str {
        match self.is_mysql_family() {
            true => "COLLATE utf8mb4_bin",
            false => "",
        }
    }

    /// Returns the `CREATE DATABASE` options for full Unicode, whatever the server's default is.
    pub(crate) fn unicode(self) -> &'static str {
        match self {
            Self::Postgres => "ENCODING 'UTF8' TEMPLATE template0",
            _ => "CHARACTER SET utf8mb4",
        }
    }

    /// Returns the URL of a database that always exists on the shared server, or `None` for SQLite.
    pub fn server_url(self) -> Option<String> {
        let (variable, default) = match self {
            Self::Postgres if IS_NEWEST.get() => {
                ("POSTGRES18", "postgres://postgres@127.0.0.1:5418/postgres")
            }
            Self::Postgres => ("POSTGRES", "postgres://postgres@127.0.0.1:5432/postgres"),
            Self::MariaDb => ("MARIADB", "mysql://root@127.0.0.1:3306/mysql"),
            Self::MySql => ("MYSQL", "mysql://root@127.0.0.1:3384/mysql"),
            Self::Sqlite => return None,
        };
        Some(
            std::env::var(format!("HARE_TEST_{variable}_URL"))
                .unwrap_or_else(|_| default.to_owned()),
        )
    }
}

/// Returns a derived table `numbers` whose column `n` holds 1 to `count`, in no particular order.
///
/// It works on every database. MariaDB and MySQL stop a recursive query after 1,000 rows.
pub fn numbers(count: usize) -> String {
    let digits =
        Vec::from_iter((0..10).map(|digit| format!("SELECT {digit} AS d"))).join(" UNION ALL ");
    let places = 0..=count.saturating_sub(1).max(1).ilog10();
    let tables = Vec::from_iter(
        places
            .clone()
            .map(|place| format!("({digits}) AS p{place}")),
    );
    let terms = Vec::from_iter(places.map(|place| format!("{} * p{place}.d", 10_usize.pow(place))));
    let (tables, sum) = (tables.join(", "), terms.join(" + "));
    format!("(SELECT {sum} + 1 AS n FROM {tables} WHERE {sum} < {count}) AS numbers")
}

thread_local! {
    static IS_NEWEST: Cell<bool> = const { Cell::new(false) };
}

/// Returns [`Backend::Postgres`]. If `is_newest` is true, this thread's test uses PostgreSQL 18.
pub fn postgres(is_newest: bool) -> Backend {
    IS_NEWEST.set(is_newest);
    Backend::Postgres
}

/// The migrations that the README teaches.
#[derive(Debug)]
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// A database for one test. Dropping this value drops the database, or releases it for reuse.
#[derive(Debug)]
pub struct TestDb {
    pub db: DatabaseConnection,
    pub backend: Backend,
    pub url: String,
    home: Home,
}

#[derive(Debug)]
enum Home {
    Server { admin: String, name: String },
    Reused(Lease),
    File(#[expect(dead_code, reason = "removes the folder when dropped")] tempfile::TempDir),
}

impl std::ops::Deref for TestDb {
    type Target = DatabaseConnection;
    fn deref(&self) -> &DatabaseConnection {
        &self.db
    }
}

/// Returns a name for a database, a queue or a topic that no other test uses.
pub fn unique_name() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    format!(
        "hare_test_{}_{}",
        std::process::id(),
        COUNT.fetch_add(1, Ordering::Relaxed)
    )
}

/// Boxed, because sqlx's future is nested so deeply that callers would reach the recursion limit.
fn open_pool(options: ConnectOptions) -> BoxFuture<'static, Result<DatabaseConnection, DbErr>> {
    Box::pin(Database::connect(options))
}

pub(crate) async fn admin_connection(url: &str) -> DatabaseConnection {
    let mut options = ConnectOptions::new(url);
    options
        .max_connections(1)
        .connect_timeout(Duration::from_secs(10))
        .sqlx_logging(false);
    open_pool(options).await.unwrap_or_else(|error| {
        panic!("no database server at {url}: run `scripts/services up` first ({error})")
    })
}

impl TestDb {
    /// Returns a database with all of the library's tables.
    pub async fn new(backend: Backend) -> Self {
        Self::migrated::<Migrator>(backend).await
    }

    /// The same as [`new`](Self::new), for the test attributes.
    pub async fn make(backend: Backend) -> Self {
        Self::new(backend).await
    }

    /// Returns a database without tables.
    pub async fn empty(backend: Backend) -> Self {
        let Some(server) = backend.server_url() else {
            return Self::in_file(None).await;
        };
        let (url, home) = create_on_server(server, backend.unicode()).await.unwrap();
        Self::in_home(backend, url, home).await
    }

    /// Returns a SQLite database that is a copy of `template`, or else empty.
    pub(crate) async fn in_file(template: Option<&Path>) -> Self {
        let folder = tempfile::tempdir().expect("a folder for the database file");
        let file = folder.path().join("test.db");
        if let Some(template) = template {
            std::fs::copy(template, &file).expect("a copy of the template");
        }
        let url = format!("sqlite://{}?mode=rwc", file.display());
        Self::in_home(Backend::Sqlite, url, Home::File(folder)).await
    }

    /// Returns a database with these empty tables on the shared MariaDB or MySQL server.
    pub(crate) async fn with_tables(backend: Backend, tables: &Tables) -> Self {
        let server = backend.server_url().unwrap();
        let (url, home) = match Lease::acquire(backend, &server).await {
            Some(lease) => (lease.url(), Home::Reused(lease)),
            None => create_on_server(server, backend.unicode()).await.unwrap(),
        };
        tables.restore(backend, &url).await;
        Self::in_home(backend, url, home).await
    }

    /// Returns a copy of a database on the shared PostgreSQL server.
    pub(crate) async fn copy_of(template: &str) -> Result<Self, String> {
        let server = Backend::Postgres.server_url().unwrap();
        let (url, home) = create_on_server(server, &format!("TEMPLATE {template}")).await?;
        Ok(Self::in_home(Backend::Postgres, url, home).await)
    }

    async fn in_home(backend: Backend, url: String, home: Home) -> Self {
        if backend.is_mysql_family() && std::env::var_os("HARE_TEST_NAME_CASES").is_some() {
            // `tests/statements.py` finds this in the server's log.
            let case = ["NEXTEST_BINARY_ID", "NEXTEST_TEST_NAME"].map(std::env::var);
            let marker = format!("DO 'case {}'", case.map(Result::unwrap).join(" "));
            run_on_server(&url, &[marker]).await.unwrap();
        }
        Self {
            db: connect(&url, 10).await,
            backend,
            url,
            home,
        }
    }

    /// Returns another database on the same server, with all of the library's tables.
    pub async fn twin(&self) -> Self {
        match &self.home {
            Home::Server { admin, .. } => Self::on_server(self.backend, admin.clone()).await,
            Home::Reused(_) | Home::File(_) => Self::new(self.backend).await,
        }
    }

    /// Returns a database with all of the library's tables, on the server of the URL `admin`.
    ///
    /// On a private server, it has the character set that the test has configured there.
    pub async fn on_server(backend: Backend, admin: String) -> Self {
        let is_shared = backend.server_url().as_ref() == Some(&admin);
        let options = if is_shared { backend.unicode() } else { "" };
        let (url, home) = create_on_server(admin, options).await.unwrap();
        let made = Self::in_home(backend, url, home).await;
        Migrator::up(&made.db, None)
            .await
            .expect("the library's migrations apply");
        made
    }

    /// Returns another pool for this database, with at most `connections`.
    pub async fn another_pool(&self, connections: u32) -> DatabaseConnection {
        connect(&self.url, connections).await
    }

    /// Returns a pool whose responses pass through a gate.
    pub async fn gated_pool(&self, connections: u32) -> (DatabaseConnection, Gate) {
        if self.backend == Backend::Sqlite {
            let gate = Gate::unused();
            let mut options = options(&self.url, connections);
            let of_connections = gate.clone();
            options.map_sqlx_sqlite_pool_opts(move |pool| {
                let gate = of_connections.clone();
                pool.after_connect(move |connection, _| {
                    let gate = gate.clone();
                    Box::pin(async move { gate.before_sqlite(connection).await })
                })
            });
            let mut db = connect_with(options).await;
            gate.count_writes(&mut db);
            return (db, gate);
        }
        let (address, gate) = Gate::before(self.server_address());
        let mut db = self.pool_through(address, connections).await;
        gate.count_writes(&mut db);
        (db, gate)
    }

    /// The address of the database server, for a proxy.
    pub fn server_address(&self) -> SocketAddr {
        let (_, place) = self.url.split_once('@').expect("a url with a login");
        let (server, _) = place.split_once('/').expect("a url with a database");
        server
            .parse()
            .unwrap_or_else(|_| panic!("a proxy needs the server as address and port: {server}"))
    }

    /// A pool that reaches this database through the proxy at `proxy`, without TLS.
    pub async fn pool_through(&self, proxy: SocketAddr, connections: u32) -> DatabaseConnection {
        let ssl = if self.backend == Backend::Postgres {
            "?sslmode=disable"
        } else {
            "?ssl-mode=disabled"
        };
        let url = self
            .url
            .replace(&self.server_address().to_string(), &proxy.to_string());
        connect(&format!("{url}{ssl}"), connections).await
    }

    /// Runs one or more statements on one connection of the pool.
    ///
    /// SQLite compiles a statement against the connection's cached schema, and [notices a change]
    /// when it runs one. Some errors, such as "index already exists", come before that check. A
    /// query therefore refreshes the cache first, in case another connection has run DDL.
    ///
    /// [notices a change]: https://www.sqlite.org/fileformat2.html#schema_cookie
    pub async fn execute(&self, sql: &str) {
        let refresh = match self.backend {
            Backend::Sqlite => "SELECT 1 FROM sqlite_schema LIMIT 0; ",
            _ => "",
        };
        self.db
            .execute_unprepared(&format!("{refresh}{sql}"))
            .await
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    pub async fn rows(&self, sql: &str) -> Vec<QueryResult> {
        let statement = Statement::from_string(self.db.get_database_backend(), sql);
        self.db
            .query_all_raw(statement)
            .await
            .unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub async fn count(&self, table: &str) -> i64 {
        self.rows(&format!("SELECT COUNT(*) FROM {table}")).await[0]
            .try_get_by_index(0)
            .expect("a number")
    }

    /// Returns true on PostgreSQL of this major version or a later one.
    pub async fn is_postgres_from(&self, version: u32) -> bool {
        let setting =
            format!("pg_settings WHERE name = 'server_version_num' AND setting >= '{version}0000'");
        self.backend == Backend::Postgres && self.count(&setting).await == 1
    }

    pub fn is(&self, backend: DbBackend) -> bool {
        self.db.get_database_backend() == backend
    }
}

/// Creates a database, with `options` at the end of the statement, and returns its URL.
async fn create_on_server(admin: String, options: &str) -> Result<(String, Home), String> {
    let name = unique_name();
    let statements = [
        format!("DROP DATABASE IF EXISTS {name}"),
        format!("CREATE DATABASE {name} {options}"),
    ];
    run_on_server(&admin, &statements).await?;
    Ok((url_of(&admin, &name), Home::Server { admin, name }))
}

/// Returns the URL of the database `name` on the server of the URL `admin`.
pub(crate) fn url_of(admin: &str, name: &str) -> String {
    let (host, _) = admin
        .rsplit_once('/')
        .expect("the url ends in a database name");
    format!("{host}/{name}")
}

/// Runs statements on a new connection to `url`, and stops at the first error.
pub(crate) async fn run_on_server(url: &str, statements: &[String]) -> Result<(), String> {
    let server = admin_connection(url).await;
    for statement in statements {
        let done = server.execute_unprepared(statement).await;
        done.map_err(|error| format!("{statement}: {error}"))?;
    }
    server.close().await.map_err(|error| error.to_string())
}

/// Runs `statements` on the server at `url`, from a thread without a runtime.
pub fn on_server(url: &str, statements: &[String]) -> Result<(), String> {
    block_on(run_on_server(url, statements))
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    runtime.block_on(future)
}

async fn connect(url: &str, connections: u32) -> DatabaseConnection {
    connect_with(options(url, connections)).await
}

fn options(url: &str, connections: u32) -> ConnectOptions {
    let mut options = ConnectOptions::new(url);
    options
        .max_connections(connections)
        .min_connections(0)
        .acquire_timeout(Duration::from_secs(20))
        .sqlx_logging(false)
        // Some tests have more distinct statements than the default cache holds.
        .map_sqlx_mysql_opts(|mysql| mysql.statement_cache_capacity(2000))
        .map_sqlx_mysql_pool_opts(|pool| {
            if !isolates_snapshots() {
                return pool;
            }
            pool.after_connect(|connection, _| {
                let set = "SET SESSION innodb_snapshot_isolation = ON";
                Box::pin(async move {
                    sea_orm::sqlx::Executor::execute(connection, set)
                        .await
                        .map(drop)
                })
            })
        })
        .map_sqlx_sqlite_opts(|sqlite| {
            sqlite
                .journal_mode(sea_orm::sqlx::sqlite::SqliteJournalMode::Wal)
                .busy_timeout(Duration::from_secs(20))
        });
    options
}

/// Returns true if `HARE_TEST_SNAPSHOT_ISOLATION` is `ON`. MariaDB then aborts a transaction that
/// writes a row which has changed since its snapshot, as it does by default from 11.6 on.
pub fn isolates_snapshots() -> bool {
    std::env::var("HARE_TEST_SNAPSHOT_ISOLATION").is_ok_and(|setting| setting == "ON")
}

async fn connect_with(options: ConnectOptions) -> DatabaseConnection {
    let url = options.get_url().to_owned();
    let mut db = open_pool(options)
        .await
        .unwrap_or_else(|error| panic!("no connection to {url}: {error}"));
    format_statements(&mut db);
    db
}

/// Limits the wait for open transactions on MariaDB and MySQL, which by default is at least a day.
pub(crate) const LIMIT_LOCK_WAITS: &str = "SET lock_wait_timeout = 30";

pub(crate) async fn drop_database(backend: Backend, admin: &str, name: &str) -> Result<(), String> {
    let drop = format!("DROP DATABASE IF EXISTS {name}");
    let statements = match backend {
        Backend::Postgres => vec![drop + " WITH (FORCE)"],
        _ => vec![LIMIT_LOCK_WAITS.to_owned(), drop],
    };
    run_on_server(admin, &statements).await
}

impl Drop for TestDb {
    /// Uses another thread, because the test's runtime is shutting down.
    fn drop(&mut self) {
        let (backend, has_failed) = (self.backend, std::thread::panicking());
        let home = &self.home;
        let clean_up = || match home {
            Home::Server { admin, name } => block_on(drop_database(backend, admin, name)),
            Home::Reused(lease) => block_on(lease.release(has_failed)),
            Home::File(_) => Ok(()),
        };
        let dropped = std::thread::scope(|scope| scope.spawn(clean_up).join());
        if let Ok(Err(failure)) = dropped
            && !has_failed
        {
            panic!("a transaction was left open in the test's database? {failure}");
        }
    }
}

/// A fixture with an empty database.
#[derive(Debug)]
pub struct Empty;

impl Empty {
    pub async fn make(backend: Backend) -> TestDb {
        TestDb::empty(backend).await
    }
}

/// A fixture without a database. The test gets the backend, and starts a private server.
#[derive(Debug)]
pub struct Private;

impl Private {
    pub async fn make(backend: Backend) -> Backend {
        backend
    }
}

/// Runs a test as `tokio::test` does, on two threads and in its own process.
#[doc(hidden)]
pub fn run_test(test: LocalBoxFuture<'_, ()>) {
    in_own_process(|| {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(test);
    });
}

/// Waits until the server reports a session that waits for a lock in this database.
pub async fn until_someone_waits_for_a_lock(t: &TestDb) {
    until_sessions_wait_for_a_lock(t, 1).await;
}

/// Waits until the server reports this many sessions that wait for a lock.
pub async fn until_sessions_wait_for_a_lock(t: &TestDb, sessions: i64) {
    let waits = async {
        while count_lock_waits(t).await < sessions {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), waits)
        .await
        .expect("a session waits for a lock");
}

async fn count_lock_waits(t: &TestDb) -> i64 {
    match t.backend {
        Backend::Postgres => {
            t.count(
                "pg_stat_activity WHERE datname = current_database() \
                 AND wait_event_type = 'Lock'",
            )
            .await
        }
        Backend::MySql => {
            t.count(
                "performance_schema.threads WHERE processlist_db = DATABASE() \
                 AND (processlist_state = 'Waiting for table metadata lock' \
                 OR thread_id IN \
                 (SELECT requesting_thread_id FROM performance_schema.data_lock_waits))",
            )
            .await
        }
        Backend::MariaDb => {
            count_innodb_sessions(
                t,
                "x.trx_state = 'LOCK WAIT' OR p.STATE = 'Waiting for table metadata lock'",
            )
            .await
        }
        Backend::Sqlite => panic!("SQLite does not report lock waits"),
    }
}

/// Counts MariaDB's sessions `p` of this database that match `wanted`. `x` is the session's open
/// transaction, if it has one.
///
/// InnoDB lists transactions from a cache, which it refreshes only [after 100 ms without a
/// reader][copy]. The tests therefore read it one at a time, under a lock.
///
/// [copy]: https://github.com/MariaDB/server/blob/mariadb-10.11.14/storage/innobase/trx/trx0i_s.cc
pub async fn count_innodb_sessions(t: &TestDb, wanted: &str) -> i64 {
    let session = t.another_pool(1).await;
    session
        .execute_unprepared("DO GET_LOCK('the copy of transactions', 60), SLEEP(0.11)")
        .await
        .expect("the lock");
    let sql = format!(
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST p \
         LEFT JOIN information_schema.INNODB_TRX x ON p.ID = x.trx_mysql_thread_id \
         WHERE p.DB = DATABASE() AND ({wanted})"
    );
    let count = session
        .query_one_raw(Statement::from_string(DbBackend::MySql, sql))
        .await
        .expect("the sessions");
    // Closing the session releases the lock.
    session.close().await.expect("the session ends");
    count.expect("a row").try_get_by_index(0).expect("a number")
}
