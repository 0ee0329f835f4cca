//! An application can move to `recommended_migrations` or `all_migrations` from any combination of
//! the other lists.

use hare_seaorm_migration::{
    OutboxTable, all_migrations, history_migrations, inbox_migrations, migrations,
    operation_migrations, previous_event_migrations, rate_limit_migrations, recommended_migrations,
    schedule_migrations, subscription_migrations,
};
use hare_seaorm_tests::{Empty, OutboxOnly, TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use sea_orm_migration::{MigrationTrait, MigratorTraitSelf, SchemaManager};

use crate::migration_rerun::schema;

type List = fn() -> Vec<Box<dyn MigrationTrait>>;

/// A migrator that concatenates lists.
struct Lists<'a>(&'a [List]);

const ALL: Lists<'static> = Lists(&[all_migrations]);
const RECOMMENDED: Lists<'static> = Lists(&[recommended_migrations]);

const INDEX: &str = "hare_outbox_previous";

impl MigratorTraitSelf for Lists<'_> {
    fn migrations(&self) -> Vec<Box<dyn MigrationTrait>> {
        self.0.iter().flat_map(|list| list()).collect()
    }
}

/// Returns every combination that can run. `migrations` includes `operation_migrations`, and
/// `previous_event_migrations` needs its outbox.
fn combinations() -> Vec<Vec<List>> {
    let mut combinations = vec![
        vec![],
        vec![operation_migrations as List],
        vec![migrations as List],
        vec![migrations as List, previous_event_migrations],
    ];
    let independent: [List; 5] = [
        history_migrations,
        inbox_migrations,
        rate_limit_migrations,
        subscription_migrations,
        schedule_migrations,
    ];
    for list in independent {
        let mut extended = combinations.clone();
        for lists in &mut extended {
            lists.push(list);
        }
        combinations.extend(extended);
    }
    combinations.push(vec![all_migrations as List]);
    combinations
}

async fn has_index(t: &TestDb) -> bool {
    schema(t).await.iter().any(|line| line.contains(INDEX))
}

/// Applies `lists` and then the recommended list, and returns the resulting schema without the
/// optional index. Asserts that the move neither builds nor drops that index, and that reverting
/// the migrations leaves nothing behind.
async fn schema_after_moving(t: &TestDb, db: &DatabaseConnection, lists: &[List]) -> Vec<String> {
    let before = schema(t).await;
    Lists(lists).up(db, None).await.unwrap();
    let had_index = has_index(t).await;
    RECOMMENDED.up(db, None).await.unwrap();
    assert_eq!(has_index(t).await, had_index);
    let mut moved = schema(t).await;
    moved.retain(|line| !line.contains(INDEX));
    RECOMMENDED.reset(db).await.unwrap();
    assert_eq!(schema(t).await, before);
    moved
}

#[on_backends(sqlite)]
async fn every_combination_of_lists_leads_to_the_same_schema_and_back(t: Empty) {
    let db = t.another_pool(1).await;
    db.execute_unprepared("PRAGMA synchronous = OFF")
        .await
        .unwrap();
    let expected = schema_after_moving(&t, &db, &[]).await;
    for (number, lists) in combinations().iter().enumerate() {
        let moved = schema_after_moving(&t, &db, lists).await;
        assert_eq!(moved, expected, "combination {number}");
    }
}

#[on_every_backend]
async fn an_application_with_only_a_custom_outbox_can_move_and_revert(t: Empty) {
    let db = t.another_pool(1).await;
    let custom = OutboxTable::new("own");
    custom.create(&SchemaManager::new(&db)).await.unwrap();
    t.insert_event("own", &[]).await.unwrap();
    let expected = schema_after_moving(&t, &db, &[]).await;
    let lists: [List; 3] = [
        subscription_migrations,
        history_migrations,
        operation_migrations,
    ];
    assert_eq!(schema_after_moving(&t, &db, &lists).await, expected);
    assert_eq!(t.count("own").await, 1);
}

#[on_every_backend]
async fn an_outbox_keeps_its_events_while_it_gains_and_loses_the_index(t: OutboxOnly) {
    let db = t.another_pool(1).await;
    t.insert_event("hare_outbox", &[]).await.unwrap();
    for lists in [ALL, RECOMMENDED] {
        lists.up(&db, None).await.unwrap();
        assert!(has_index(&t).await);
    }
    OutboxTable::new("hare_outbox")
        .drop_previous_index(&SchemaManager::new(&db))
        .await
        .unwrap();
    assert!(!has_index(&t).await);
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(sqlite)]
async fn all_migrations_has_nothing_to_add_to_the_recommended_list(t: Empty) {
    let db = t.another_pool(1).await;
    RECOMMENDED.up(&db, None).await.unwrap();
    assert!(ALL.get_pending_migrations(&db).await.unwrap().is_empty());
    assert!(!has_index(&t).await);
}

#[on_backends(postgres)]
async fn moving_accepts_an_index_and_tables_that_the_application_has_created(t: OutboxOnly) {
    t.execute(
        "CREATE INDEX CONCURRENTLY hare_outbox_previous \
         ON hare_outbox (ordering_key, topic, sequence)",
    )
    .await;
    OutboxTable::new("own")
        .create_subscription_tables(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    ALL.up(&t.db, None).await.unwrap();
    assert!(ALL.get_pending_migrations(&t.db).await.unwrap().is_empty());
}
