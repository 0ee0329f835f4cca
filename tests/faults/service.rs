//! A child process that runs an ignored test of this binary, until it is killed.

use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hare_seaorm::Connection;
use hare_seaorm_tests::TestDb;
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DbErr, Statement, TryGetableMany};

const URL: &str = "HARE_TEST_SERVICE_URL";

/// Dropping it kills the process with SIGKILL, and panics if the process had already ended.
pub(crate) struct Service(Child);

impl Service {
    pub(crate) fn start(t: &TestDb, test: &str, variables: &[(&str, &str)]) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([test, "--exact", "--ignored", "--nocapture"])
            .env(URL, &t.url)
            .envs(variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::null());
        Self(command.spawn().unwrap())
    }

    pub(crate) fn has_failed(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let has_failed = self.has_failed();
        self.0.kill().unwrap();
        self.0.wait().unwrap();
        assert!(
            !has_failed || std::thread::panicking(),
            "a service has failed"
        );
    }
}

/// Connects to the campaign's database, or returns `None` if this process is not a [`Service`]. The
/// process exits when its stdin is closed, so that it does not outlive the campaign.
pub(crate) async fn connect() -> Option<Connection> {
    let mut options = ConnectOptions::new(std::env::var(URL).ok()?);
    std::thread::spawn(|| {
        drop(std::io::stdin().read_to_end(&mut Vec::new()));
        std::process::exit(0);
    });
    options
        .max_connections(5)
        .sqlx_logging(false)
        .map_sqlx_sqlite_opts(|sqlite| sqlite.busy_timeout(Duration::from_secs(20)));
    Some(Connection::new(Database::connect(options).await.unwrap()))
}

pub(crate) async fn select<T: TryGetableMany>(
    db: &impl ConnectionTrait,
    sql: &str,
) -> Result<Vec<T>, DbErr> {
    let query = Statement::from_string(db.get_database_backend(), sql);
    let rows = db.query_all_raw(query).await?;
    rows.iter()
        .map(sea_orm::QueryResult::try_get_many_by_index)
        .collect()
}
