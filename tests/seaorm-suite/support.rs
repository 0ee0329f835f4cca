//! Helpers for the copy of SeaORM's tests: a database name for each test, and the outbox table for
//! the captured run.

use std::io::Write;

use sea_orm::{ConnectionTrait, DatabaseConnection, Statement};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

/// Returns a database name with the prefix that `scripts/services clean` looks for. The test's name
/// is truncated because MySQL allows 64 characters.
pub fn database(test: &str) -> String {
    format!("hare_test_{}_{test:.40}", std::process::id())
}

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

pub async fn create_outbox(db: &DatabaseConnection) {
    Migrator::up(db, None)
        .await
        .expect("the outbox table is created");
}

/// Reports how many events the test emitted. Writes directly to stderr, because the test runner
/// captures the output of `eprintln!`.
pub async fn count_events(db: &DatabaseConnection) {
    let count = Statement::from_string(
        db.get_database_backend(),
        "SELECT COUNT(*) FROM hare_outbox",
    );
    if let Ok(Some(row)) = db.query_one_raw(count).await {
        let events: i64 = row.try_get_by_index(0).expect("a number");
        let _ = writeln!(std::io::stderr(), "events: {events}");
    }
}
