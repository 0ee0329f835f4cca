//! Tests on a coordinator with two workers. Each test needs its own process, because the library
//! remembers the layouts of tables.

mod commits;
mod findings;
mod moves;
mod writes;

use std::ops::{Deref, RangeInclusive};

use hare_seaorm_tests::TestDb;
use hare_seaorm_tests::citus::{Cluster, enable_two_phase_commit};
use sea_orm::{ConnectOptions, Database};

use crate::entities::{COLUMNS, row, sale};

/// A database with the library's tables, two-phase commit and the distributed table `sale`.
struct Citus {
    t: TestDb,
    cluster: Cluster,
}

impl Deref for Citus {
    type Target = TestDb;

    fn deref(&self) -> &TestDb {
        &self.t
    }
}

impl Citus {
    async fn start() -> Self {
        let settings = ["--citus.recover_2pc_interval=-1", "--deadlock_timeout=50"];
        let cluster = Cluster::start(&settings).await;
        let t = cluster.database().await;
        enable_two_phase_commit(&t).await;
        let citus = Self { t, cluster };
        citus.distribute("sale", "").await;
        citus
    }

    /// Creates a table that is distributed by `tenant`. `constraints` is empty or starts with `,`.
    async fn distribute(&self, table: &str, constraints: &str) {
        self.execute(&format!(
            "CREATE TABLE {table} ({COLUMNS}, PRIMARY KEY (tenant, id){constraints})"
        ))
        .await;
        self.execute(&format!(
            "SELECT create_distributed_table('{table}', 'tenant')"
        ))
        .await;
    }

    /// Creates a distributed table whose rows are deleted with their `parent` in `parent_table`.
    async fn distribute_child(&self, table: &str, parent_table: &str) {
        let key =
            format!(", FOREIGN KEY (tenant, parent) REFERENCES {parent_table} ON DELETE CASCADE");
        self.distribute(table, &key).await;
    }

    /// Distributes `schema`, and reconnects with it first in the search path.
    async fn distribute_schema(&mut self, schema: &str) {
        self.execute(&format!("SELECT citus_schema_distribute('{schema}')"))
            .await;
        let mut options = ConnectOptions::new(&self.url);
        options.set_schema_search_path(format!("{schema},public"));
        self.t.db = Database::connect(options).await.unwrap();
    }

    /// Inserts a sale with each of `ids` for each of `tenants`.
    async fn insert_sales(&self, tenants: RangeInclusive<i64>, ids: RangeInclusive<i32>) {
        let rows =
            tenants.flat_map(|tenant| ids.clone().map(move |id| row!(sale, tenant, id, "new")));
        let insert = sale::Entity::insert_many(rows);
        insert.exec_without_returning(&self.db).await.unwrap();
    }
}
