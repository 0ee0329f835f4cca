//! Adding `hare_rate_limit` to the database of each baseline.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Receiver};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use crate::baseline::{EveryDump, add_table};
use crate::tables::Migrator;

/// The application's migrations after it has added a rate limit.
struct WithRateLimits;

impl MigratorTrait for WithRateLimits {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = Migrator::migrations();
        migrations.extend(hare_seaorm_migration::rate_limit_migrations());
        migrations
    }
}

pub(crate) async fn row_counts(t: &TestDb) -> Vec<i64> {
    let tables = [
        "billing_outbox",
        "hare_attempt",
        "hare_history",
        "hare_inbox",
        "hare_operation",
    ];
    let mut counts = Vec::new();
    for table in tables {
        counts.push(t.count(table).await);
    }
    counts
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_migration_keeps_the_stored_data_and_the_limit_applies_to_it(dumps: EveryDump) {
    for t in dumps {
        let events = t.outbox().await;
        let counts = row_counts(&t).await;
        add_table::<WithRateLimits>(&t, "hare_rate_limit").await;
        assert_eq!(t.outbox().await, events);
        assert_eq!(row_counts(&t).await, counts);
        let report = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
        assert!(
            report.problems().is_empty() && report.warnings().is_empty(),
            "{report}"
        );

        // Each dump has six events that are due.
        let hour = Duration::from_secs(60 * 60);
        let receiver = Receiver::new("mail", MemoryDelivery::new()).rate_limit(2, hour);
        let limited = OutboxRelay::new(t.db.clone(), receiver);
        assert_eq!(limited.flush(1_000).await.unwrap().delivered, 2);
        let unlimited = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
        assert_eq!(unlimited.flush(1_000).await.unwrap().delivered, 4);
    }
}
