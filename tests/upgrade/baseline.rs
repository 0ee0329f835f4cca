//! Restores and upgrades the dumps that `scripts/released` has recorded.

use std::path::{Path, PathBuf};

use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::ConnectionTrait;
use sea_orm_migration::{MigrationTrait, MigratorTrait, SchemaManager};

use crate::tables::custom_outboxes;

/// A commit whose stored data is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Baseline(&'static str);

impl Baseline {
    pub(crate) fn all() -> Vec<Self> {
        let commits = include_str!("../released/baselines").lines();
        commits.map(Self).collect()
    }

    /// Returns this baseline and the later ones.
    pub(crate) fn since(commit: &str) -> Vec<Self> {
        let mut all = Self::all();
        let first = all.iter().position(|baseline| baseline.0 == commit);
        all.split_off(first.expect("a recorded baseline"))
    }

    /// Like [`since`](Self::since), but returns only the first baseline and the last two, unless
    /// `HARE_TEST_EVERY_DUMP` is set. Each takes about a second to restore.
    fn some_since(commit: &str) -> Vec<Self> {
        let mut all = Self::since(commit);
        if std::env::var("HARE_TEST_EVERY_DUMP").is_err() && all.len() > 3 {
            all.drain(1..all.len() - 2);
        }
        all
    }

    fn path(self, file: &str) -> PathBuf {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
        released.join(self.0).join(file)
    }

    pub(crate) fn dump(self, backend: Backend) -> String {
        let read = |file| std::fs::read_to_string(self.path(file)).unwrap();
        match backend {
            Backend::Postgres => read("postgres.sql"),
            Backend::MariaDb => read("mariadb.sql"),
            Backend::MySql if self.path("mysql.sql").exists() => read("mysql.sql"),
            // These are the only differences between the tables on the two servers.
            Backend::MySql => read("mariadb.sql")
                .replace("utf8mb4_nopad_bin", "utf8mb4_0900_bin")
                .replace("DEFAULT utc_timestamp(6)", "DEFAULT (utc_timestamp(6))"),
            Backend::Sqlite => read("sqlite.sql"),
        }
    }

    /// Restores the dump into a new database, and upgrades it.
    async fn restore(self, backend: Backend) -> TestDb {
        let t = TestDb::empty(backend).await;
        let mut dump = self.dump(backend);
        if let Backend::MariaDb | Backend::MySql = backend {
            // An upgrade keeps the database's name, which `hare_operation` contains.
            let (_, name) = t.url.rsplit_once('/').unwrap();
            dump = dump.replace("hare_test_released", name);
        }
        // The dump changes session settings, so it gets its own connection.
        let session = t.another_pool(1).await;
        session.execute_unprepared(&dump).await.unwrap();
        session.close().await.unwrap();
        upgrade(&t).await;
        t
    }
}

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Runs the library's migrations in the same way as the program that filled the dump.
async fn upgrade(t: &TestDb) {
    let manager = SchemaManager::new(&t.db);
    if manager.has_table("hare_migration").await.unwrap() {
        hare_seaorm_migration::install(&t.db).await.unwrap();
    } else {
        // `Migrator` lacks that program's own migrations.
        t.execute("DELETE FROM seaql_migrations WHERE version NOT LIKE '%hare%'")
            .await;
        Migrator::up(&t.db, None).await.unwrap();
    }
    for (name, outbox) in custom_outboxes() {
        if manager.has_table(name).await.unwrap() {
            outbox.upgrade(&manager).await.unwrap();
        }
    }
}

/// Declares fixtures for the test macros. Each makes one upgraded database for each baseline that
/// it lists.
macro_rules! fixtures {
    ($($(#[$doc:meta])* $name:ident: $baselines:expr;)*) => {$(
        $(#[$doc])*
        pub(crate) struct $name;

        impl $name {
            pub(crate) async fn make(backend: Backend) -> Vec<TestDb> {
                let mut restored = Vec::new();
                for baseline in $baselines {
                    restored.push(baseline.restore(backend).await);
                }
                restored
            }
        }
    )*};
}

fixtures! {
    EveryDump: Baseline::all();
    DumpsSince543e947: Baseline::some_since("543e947");
    /// The dumps that have history, pauses and failed attempts.
    DumpsSince31edf3e: Baseline::some_since("31edf3e");
    /// The dumps that have subscriptions, rate limits and horizons.
    DumpsSinceE9e1b68: Baseline::some_since("e9e1b68");
    /// The dumps that have renames, expired events and capture triggers.
    DumpsSinceE72e732: Baseline::since("e72e732");
    /// The dumps that have schedule keys, causes and erased columns.
    DumpsSince6ae9f33: Baseline::some_since("6ae9f33");
    /// The dumps that have `install`, debouncing and transaction ids.
    DumpsSinceAb0c7f3: Baseline::some_since("ab0c7f3");
    /// The dumps that have failure events, earlier causes and pending copies.
    DumpsSinceBb662d8: Baseline::some_since("bb662d8");
    /// The dumps that have a resend, and subscriptions that were changed in a transaction.
    DumpsSince51837c5: Baseline::some_since("51837c5");
    /// The dumps that have tenants, disabled subscriptions, positions and header indexes.
    DumpsSince54dcd03: Baseline::some_since("54dcd03");
}
