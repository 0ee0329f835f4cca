//! A private PgBouncer between one test and the shared PostgreSQL server.

use std::fs::{File, read_to_string};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use hare_seaorm_tests::{TestDb, free_port};
use sea_orm::sqlx::postgres::PgConnectOptions;
use sea_orm::{ConnectOptions, Database, DatabaseConnection};
use tempfile::TempDir;

/// Debian's user and group `nobody`: PgBouncer refuses to run as root.
const NOBODY: u32 = 65_534;

/// A PgBouncer that supports prepared statements. `scripts/services` installs it, because the
/// version in Debian 12 is too old.
const NEWER_PGBOUNCER: &str = "/var/tmp/hare-pgbouncer/pgbouncer";

/// The time that PgBouncer may take to start on a busy machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// PgBouncer's pool mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pooling {
    Sessions,
    /// Without `max_prepared_statements`, like every version before 1.21.
    Transactions,
    /// With `max_prepared_statements`.
    TransactionsWithStatements,
}

/// A PgBouncer process, which is killed on drop.
#[derive(Debug)]
pub(crate) struct PgBouncer {
    process: Child,
    pub(crate) url: String,
    folder: TempDir,
}

impl PgBouncer {
    /// Starts a PgBouncer in front of the test's database, and waits until it accepts connections.
    /// `settings` are additional lines for its configuration file.
    pub(crate) async fn start(t: &TestDb, pooling: Pooling, settings: &str) -> Self {
        let (login, address) = t.url.split_once('@').expect("a url with a login");
        let (server, database) = address.split_once('/').expect("a url with a database");
        let (host, server_port) = server.split_once(':').expect("a url with a port");
        let program = match pooling {
            Pooling::TransactionsWithStatements => NEWER_PGBOUNCER,
            _ => "pgbouncer",
        };
        let mode = match pooling {
            Pooling::Sessions => "pool_mode = session",
            Pooling::Transactions if supports_prepared_statements(program) => {
                "pool_mode = transaction\nmax_prepared_statements = 0"
            }
            Pooling::Transactions => "pool_mode = transaction",
            Pooling::TransactionsWithStatements => {
                "pool_mode = transaction\nmax_prepared_statements = 100"
            }
        };
        let port = free_port();
        let folder = tempfile::tempdir().unwrap();
        let configuration = folder.path().join("pgbouncer.ini");
        std::fs::write(
            &configuration,
            format!(
                "[databases]\n* = host={host} port={server_port} user=postgres\n\
                 [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
                 unix_socket_dir =\nauth_type = any\n{mode}\n{settings}\n"
            ),
        )
        .unwrap();
        let log = File::create(folder.path().join("log")).unwrap();
        for path in [folder.path(), &configuration] {
            if path.metadata().unwrap().uid() == 0 {
                chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
            }
        }
        let owner = folder.path().metadata().unwrap();
        let process = Command::new(program)
            .arg(&configuration)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .uid(owner.uid())
            .gid(owner.gid())
            .spawn()
            .unwrap_or_else(|error| panic!("{program}: run `scripts/services up` first ({error})"));
        let mut started = Self {
            process,
            url: format!("{login}@127.0.0.1:{port}/{database}"),
            folder,
        };
        started.wait_until_it_listens(port).await;
        started
    }

    async fn wait_until_it_listens(&mut self, port: u16) {
        let started_at = Instant::now();
        while tokio::net::TcpStream::connect(("127.0.0.1", port))
            .await
            .is_err()
        {
            let has_exited = self.process.try_wait().unwrap().is_some();
            assert!(
                !has_exited && started_at.elapsed() < STARTUP_TIMEOUT,
                "{}",
                self.log()
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn log(&self) -> String {
        read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Opens a pool of the given size through PgBouncer, as an application would.
    pub(crate) async fn pool(&self, connections: u32) -> DatabaseConnection {
        self.pool_with(connections, |options| options).await
    }

    /// Like [`pool`](Self::pool), but `change` adjusts the sqlx connection options.
    pub(crate) async fn pool_with(
        &self,
        connections: u32,
        change: impl Fn(PgConnectOptions) -> PgConnectOptions + Send + Sync + 'static,
    ) -> DatabaseConnection {
        let mut options = ConnectOptions::new(&self.url);
        options
            .max_connections(connections)
            .sqlx_logging(false)
            .map_sqlx_postgres_opts(change);
        let connected = Database::connect(options).await;
        connected.unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// Returns whether `program` supports `max_prepared_statements`, which was added in 1.21:
/// <https://www.pgbouncer.org/config.html#max_prepared_statements>.
fn supports_prepared_statements(program: &str) -> bool {
    let output = Command::new(program).arg("--version").output();
    let output = output
        .unwrap_or_else(|error| panic!("{program}: run `scripts/services up` first ({error})"));
    let text = String::from_utf8(output.stdout).unwrap();
    let version = text
        .split_whitespace()
        .nth(1)
        .expect("PgBouncer and its version");
    let mut numbers = version
        .split('.')
        .map(|number| number.parse::<u32>().unwrap());
    (numbers.next(), numbers.next()) >= (Some(1), Some(21))
}
