//! A private Citus cluster, for `scripts/soak citus`.

use hare_seaorm::capture::Strategy;
use sea_orm::{ConnectOptions, Database, DatabaseConnection};
use sea_orm_migration::SchemaManager;

use crate::admin::{admin, execute, until};
use crate::{Backend, Server, TestDb};

const SETTINGS: [&str; 7] = [
    "--shared_preload_libraries=citus",
    "--citus.enable_statistics_collection=off",
    // Citus then generates no certificate, which rustls would reject.
    "--citus.node_conninfo=sslmode=disable",
    "--citus.local_hostname=127.0.0.1",
    "--citus.shard_count=8",
    "--max_connections=300",
    // Shard moves use logical replication.
    "--wal_level=logical",
];

/// Returns the strategy for entities that also run on Citus. `variable` is
/// `option_env!("HARE_TEST_CITUS")`, which `scripts/soak citus` sets for its build.
pub const fn strategy(variable: Option<&str>) -> Strategy {
    match variable {
        Some(_) => Strategy::Portable,
        None => Strategy::Auto,
    }
}

/// A coordinator and two workers.
#[derive(Debug)]
pub struct Cluster {
    pub coordinator: Server,
    pub workers: [Server; 2],
}

impl Cluster {
    /// Starts the nodes, with additional command-line arguments.
    pub async fn start(settings: &[&str]) -> Self {
        let settings = [&SETTINGS, settings].concat();
        let start = || Server::start_with(Backend::Postgres, &settings);
        Self {
            coordinator: start().await,
            workers: [start().await, start().await],
        }
    }

    /// Returns a distributed database with all of the library's tables.
    pub async fn database(&self) -> TestDb {
        let t = TestDb::on_server(Backend::Postgres, self.coordinator.url()).await;
        self.join(&t).await;
        t
    }

    /// Creates the coordinator's database `t` on the workers, and adds them as its nodes.
    pub async fn join(&self, t: &TestDb) {
        let port = self.coordinator.port();
        t.execute("CREATE EXTENSION citus").await;
        t.execute(&format!(
            "SELECT citus_set_coordinator_host('127.0.0.1', {port})"
        ))
        .await;
        for worker in &self.workers {
            let create = format!("CREATE DATABASE {}", name_of(t));
            execute(&admin(worker).await, &create).await;
            execute(&connect(worker, t).await, "CREATE EXTENSION citus").await;
            let port = worker.port();
            t.execute(&format!("SELECT citus_add_node('127.0.0.1', {port})"))
                .await;
        }
    }

    /// Waits until Citus has finished every two-phase commit.
    pub async fn until_recovered(&self) {
        for worker in &self.workers {
            let is_recovered = "SELECT NOT EXISTS (SELECT FROM pg_prepared_xacts)";
            until(&admin(worker).await, is_recovered).await;
        }
    }
}

/// Returns one connection to the database of `t` on `node`.
pub async fn connect(node: &Server, t: &TestDb) -> DatabaseConnection {
    let (port, name) = (node.port(), name_of(t));
    let mut options = ConnectOptions::new(format!("postgres://postgres@127.0.0.1:{port}/{name}"));
    options.max_connections(1).sqlx_logging(false);
    Database::connect(options).await.unwrap()
}

/// Returns the statement that moves a shard to the other worker. `shard` is an SQL expression for
/// its id, and `mode` is a `shard_transfer_mode`.
pub fn move_sql(shard: &str, mode: &str) -> String {
    format!(
        "SELECT citus_move_shard_placement(p.shardid, source.nodeid, target.nodeid, '{mode}') \
         FROM pg_dist_placement p JOIN pg_dist_node source USING (groupid) \
         JOIN pg_dist_node target ON target.groupid NOT IN (0, source.groupid) \
         WHERE p.shardid = {shard}"
    )
}

pub async fn enable_two_phase_commit(t: &TestDb) {
    let manager = SchemaManager::new(&t.db);
    let enabled = hare_seaorm_migration::enable_two_phase_commit(&manager).await;
    enabled.unwrap();
}

fn name_of(t: &TestDb) -> &str {
    t.url.rsplit_once('/').unwrap().1
}
