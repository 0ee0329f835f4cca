//! The released commits that `scripts/released add` recorded: their files, dumps and programs.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use hare_seaorm_tests::{Backend, TestDb, within};
use sea_orm::ConnectionTrait;
use sea_orm_migration::{MigratorTrait, SchemaManager};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::{fines, holds, recalls, renewals, shipping, tables};

/// Returns the path of a program in Cargo's output directory.
pub(crate) fn program(name: &str) -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_upgraded")).with_file_name(name)
}

/// Returns true under `scripts/soak baselines`, which builds the programs of all baselines.
pub(crate) fn is_soak() -> bool {
    std::env::var("HARE_TEST_BASELINES").is_ok_and(|value| value == "all")
}

/// A released commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Baseline(&'static str);

impl Baseline {
    pub(crate) fn all() -> Vec<Self> {
        Self::since("543e947")
    }

    /// Returns this baseline and the later ones.
    pub(crate) fn since(commit: &str) -> Vec<Self> {
        let all: Vec<_> = include_str!("../released/baselines")
            .lines()
            .map(Self)
            .collect();
        let first = all.iter().position(|baseline| baseline.0 == commit);
        all[first.expect("a recorded baseline")..].to_vec()
    }

    /// Like [`since`](Self::since), for a test that starts the baselines' programs.
    ///
    /// `scripts/test` builds only the newest program. `scripts/soak baselines` builds all of them,
    /// and sets `HARE_TEST_BASELINES=all`.
    pub(crate) fn programs_since(commit: &str) -> Vec<Self> {
        let mut baselines = Self::since(commit);
        if !is_soak() {
            baselines.drain(..baselines.len() - 1);
        }
        baselines
    }

    /// Like [`programs_since`](Self::programs_since), with a database for each baseline. The newest
    /// one gets `t`.
    pub(crate) async fn programs_with_databases(commit: &str, t: TestDb) -> Vec<(Self, TestDb)> {
        let baselines = Self::programs_since(commit);
        let mut databases = Vec::new();
        for _ in 1..baselines.len() {
            databases.push(t.twin().await);
        }
        databases.push(t);
        baselines.into_iter().zip(databases).collect()
    }

    /// Returns true if the baseline has subscriptions and rate limits.
    pub(crate) fn has_subscriptions(self) -> bool {
        Self::since("e9e1b68").contains(&self)
    }

    pub(crate) fn read(self, file: &str) -> String {
        let path = format!("{}/released/{}/{file}", env!("CARGO_MANIFEST_DIR"), self.0);
        std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Restores the baseline's dump into a new database and runs the current migrations.
    async fn restore(self, backend: Backend) -> TestDb {
        let t = TestDb::empty(backend).await;
        let dump = match backend {
            Backend::Postgres => self.read("postgres.sql"),
            // An upgrade keeps the database's name, which `hare_operation` contains.
            Backend::MariaDb | Backend::MySql => {
                let (_, name) = t.url.rsplit_once('/').unwrap();
                let dump = self.read("mariadb.sql").replace("hare_test_released", name);
                if backend == Backend::MySql {
                    for_mysql(&dump)
                } else {
                    dump
                }
            }
            Backend::Sqlite => self.read("sqlite.sql"),
        };
        // The dump changes session settings, so it gets its own connection.
        let session = t.another_pool(1).await;
        session.execute_unprepared(&dump).await.unwrap();
        session.close().await.unwrap();
        if Self::since("bb662d8").contains(&self) {
            hare_seaorm_migration::install(&t.db).await.unwrap();
            recalls::Migrator::up(&t.db, None).await.unwrap();
        } else if Self::since("ab0c7f3").contains(&self) {
            hare_seaorm_migration::install(&t.db).await.unwrap();
            renewals::Migrator::up(&t.db, None).await.unwrap();
        } else if Self::since("6ae9f33").contains(&self) {
            holds::Migrator::up(&t.db, None).await.unwrap();
        } else if Self::since("e72e732").contains(&self) {
            fines::Migrator::up(&t.db, None).await.unwrap();
        } else if self.has_subscriptions() {
            shipping::Migrator::up(&t.db, None).await.unwrap();
        } else {
            tables::Migrator::up(&t.db, None).await.unwrap();
        }
        t
    }

    /// Starts a command of `tests/released/src/main.rs`, built with this baseline.
    pub(crate) fn start(self, command: &str, t: &TestDb) -> Process {
        let mut child = Command::new(program(&format!("examples/released-{}", self.0)))
            .args([command, &t.url])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the baseline's program is built; run `scripts/released` first");
        Process {
            input: child.stdin.take().unwrap(),
            lines: BufReader::new(child.stdout.take().unwrap()).lines(),
            child,
        }
    }
}

async fn restore(baselines: Vec<Baseline>, backend: Backend) -> Vec<TestDb> {
    let mut restored = Vec::new();
    for baseline in baselines {
        restored.push(baseline.restore(backend).await);
    }
    restored
}

/// A fixture for the test macros: one upgraded database per baseline.
pub(crate) struct EveryDump;

impl EveryDump {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::all(), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have history, pauses and failed attempts.
pub(crate) struct DumpsSince31edf3e;

impl DumpsSince31edf3e {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("31edf3e"), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have subscriptions, rate limits and horizons.
pub(crate) struct DumpsSinceE9e1b68;

impl DumpsSinceE9e1b68 {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("e9e1b68"), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have renames, expired events and capture triggers.
pub(crate) struct DumpsSinceE72e732;

impl DumpsSinceE72e732 {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("e72e732"), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have schedule keys, causes and erased columns.
pub(crate) struct DumpsSince6ae9f33;

impl DumpsSince6ae9f33 {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("6ae9f33"), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have `install`, debouncing and transaction ids.
pub(crate) struct DumpsSinceAb0c7f3;

impl DumpsSinceAb0c7f3 {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("ab0c7f3"), backend).await
    }
}

/// Like [`EveryDump`], for the baselines that have failure events, earlier causes and pending
/// copies.
pub(crate) struct DumpsSinceBb662d8;

impl DumpsSinceBb662d8 {
    pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
        restore(Baseline::since("bb662d8"), backend).await
    }
}

/// Runs the migrations `M`, unless the dump already has `table`.
pub(crate) async fn add_table<M: MigratorTrait>(t: &TestDb, table: &str) {
    if !SchemaManager::new(&t.db).has_table(table).await.unwrap() {
        M::up(&t.db, None).await.unwrap();
    }
}

/// A process of a released version. It exits when its input is closed.
pub(crate) struct Process {
    child: Child,
    input: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Process {
    pub(crate) async fn line(&mut self) -> String {
        within(self.lines.next_line())
            .await
            .unwrap()
            .expect("the process is running")
    }

    /// Waits for a successful exit and returns the remaining output.
    pub(crate) async fn end(mut self) -> Vec<String> {
        drop(self.input);
        let mut rest = Vec::new();
        while let Some(line) = within(self.lines.next_line()).await.unwrap() {
            rest.push(line);
        }
        assert!(within(self.child.wait()).await.unwrap().success());
        rest
    }
}

/// Turns a MariaDB dump into the tables that the same release creates on MySQL.
fn for_mysql(dump: &str) -> String {
    dump.replace("utf8mb4_nopad_bin", "utf8mb4_0900_bin")
        .replace("DEFAULT utc_timestamp(6)", "DEFAULT (utc_timestamp(6))")
}
