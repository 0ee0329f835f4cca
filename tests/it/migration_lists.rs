//! A database that has recorded only some of the migrations is completed by the whole list.

use hare_seaorm_migration::{OutboxTable, install, recommended_migrations};
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use sea_orm_migration::{MigrationTrait, MigratorTrait, MigratorTraitSelf, SchemaManager};

use crate::migration_rerun::schema;

// The migrations of each feature, by the end of their names.
const OPERATIONS: &str = "create_operation create_attempt create_horizon";
const OUTBOX: &str = "create_outbox leave_room drop_topic_index vacuum_outbox";
const PREVIOUS: &str = "index_previous";
const HISTORY: &str = "create_history create_history_horizon drop_history_lane";
const INBOX: &str = "create_inbox";
const RATE_LIMITS: &str = "create_rate_limit";
const SUBSCRIPTIONS: &str = "create_subscription vacuum_delivery add_pending_copy add_disabling";
const SCHEDULE: &str = "create_schedule extend_schedule add_earlier_causes";

const INDEX: &str = "hare_outbox_previous";

/// A migrator for some features.
struct Features<'a>(&'a [&'a str]);

impl MigratorTraitSelf for Features<'_> {
    fn migrations(&self) -> Vec<Box<dyn MigrationTrait>> {
        let find = |end: &str| {
            let mut all = recommended_migrations().into_iter();
            all.find(|migration| migration.name().ends_with(end))
        };
        let names = self.0.iter().flat_map(|feature| feature.split(' '));
        names.map(|end| find(end).unwrap()).collect()
    }
}

/// Applies the migrations of `features`. With [`PREVIOUS`], the database has the optional index.
async fn apply(db: &DatabaseConnection, features: &[&str]) {
    Features(features).up(db, None).await.unwrap();
    if features.contains(&PREVIOUS) {
        let outbox = OutboxTable::new("hare_outbox");
        outbox
            .index_previous(&SchemaManager::new(db))
            .await
            .unwrap();
    }
}

/// Returns every combination of features that can run.
fn combinations() -> Vec<Vec<&'static str>> {
    let mut combinations = vec![
        vec![],
        vec![OPERATIONS],
        vec![OUTBOX, OPERATIONS],
        vec![OUTBOX, OPERATIONS, PREVIOUS],
    ];
    for feature in [HISTORY, INBOX, RATE_LIMITS, SUBSCRIPTIONS, SCHEDULE] {
        let mut extended = combinations.clone();
        for features in &mut extended {
            features.push(feature);
        }
        combinations.extend(extended);
    }
    combinations
}

async fn has_index(t: &TestDb) -> bool {
    schema(t).await.iter().any(|line| line.contains(INDEX))
}

/// Applies `features` and then the whole list, and returns the resulting schema without the
/// optional index. Asserts that the list neither builds nor drops that index, and that reverting
/// it leaves nothing behind.
async fn completed_schema(t: &TestDb, db: &DatabaseConnection, features: &[&str]) -> Vec<String> {
    apply(db, features).await;
    <Migrator as MigratorTrait>::up(db, None).await.unwrap();
    assert_eq!(has_index(t).await, features.contains(&PREVIOUS));
    let mut completed = schema(t).await;
    completed.retain(|line| !line.contains(INDEX));
    <Migrator as MigratorTrait>::reset(db).await.unwrap();
    assert_eq!(schema(t).await, [""; 0]);
    completed
}

#[on_backends(sqlite)]
async fn every_combination_of_features_leads_to_the_same_schema_and_back(t: Empty) {
    let db = t.another_pool(1).await;
    db.execute_unprepared("PRAGMA synchronous = OFF")
        .await
        .unwrap();
    let expected = completed_schema(&t, &db, &[]).await;
    for features in combinations() {
        let completed = completed_schema(&t, &db, &features).await;
        assert_eq!(completed, expected, "{features:?}");
    }
}

#[on_every_backend]
async fn a_database_with_or_without_the_outbox_is_completed_and_reverted(t: Empty) {
    let db = t.another_pool(1).await;
    let with = completed_schema(&t, &db, &[OUTBOX, OPERATIONS, PREVIOUS]).await;
    let without = completed_schema(&t, &db, &[SUBSCRIPTIONS, HISTORY, OPERATIONS]).await;
    assert_eq!(with, without);
}

#[on_every_backend]
async fn an_outbox_keeps_its_events_and_its_index_until_it_is_dropped(t: Empty) {
    let db = t.another_pool(1).await;
    apply(&db, &[OUTBOX, OPERATIONS, PREVIOUS]).await;
    t.insert_event("hare_outbox", &[]).await.unwrap();
    install(&db).await.unwrap();
    <Migrator as MigratorTrait>::up(&db, None).await.unwrap();
    assert!(has_index(&t).await);
    OutboxTable::new("hare_outbox")
        .drop_previous_index(&SchemaManager::new(&db))
        .await
        .unwrap();
    assert!(!has_index(&t).await);
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(postgres)]
async fn index_previous_accepts_an_index_that_was_built_concurrently(t: TestDb) {
    t.execute(
        "CREATE INDEX CONCURRENTLY hare_outbox_previous \
         ON hare_outbox (ordering_key, topic, sequence)",
    )
    .await;
    let before = schema(&t).await;
    OutboxTable::new("hare_outbox")
        .index_previous(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    assert_eq!(schema(&t).await, before);
}
