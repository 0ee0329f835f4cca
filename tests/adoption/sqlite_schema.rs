//! SQLite's cached foreign keys are never stale, even if `schema_version` is ambiguous.

use hare_seaorm::outbox;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, Database, DbBackend, EntityTrait, Statement, TransactionTrait};
use sea_orm_migration::MigratorTrait;

use crate::fixture::{TEAM_TABLE, team};

const CASCADE: &str = "REFERENCES team (id) ON DELETE CASCADE";

/// Foreign keys of equal schema versions, and the number of events that a delete must emit.
const ALTERNATIVES: [(&str, u64); 4] = [("", 1), (CASCADE, 2), ("", 1), (CASCADE, 2)];

async fn execute(db: &impl ConnectionTrait, sql: &str) {
    db.execute_unprepared(sql).await.unwrap();
}

async fn create_tables(db: &impl ConnectionTrait, schema: &str, foreign_key: &str) {
    let sql = format!(
        "{TEAM_TABLE}; CREATE TABLE club_member \
         (id integer PRIMARY KEY, team_id integer {foreign_key}, tag text, score integer)"
    );
    execute(db, &sql.replace("TABLE ", &format!("TABLE {schema}."))).await;
}

/// Deletes a team that has one member, and returns the number of events.
async fn delete_team(db: &impl ConnectionTrait) -> u64 {
    let rows = "INSERT INTO team VALUES (1, 0); REPLACE INTO club_member VALUES (1, 1, NULL, 0)";
    execute(db, rows).await;
    team::Entity::delete_by_id(1).exec(db).await.unwrap();
    let events = outbox::Entity::delete_many().exec(db).await.unwrap();
    events.rows_affected
}

#[on_backends(sqlite)]
async fn rolled_back_ddl_leaves_no_foreign_keys_behind(t: TestDb) {
    let db = t.another_pool(1).await;
    for (foreign_key, events) in ALTERNATIVES {
        let transaction = db.begin().await.unwrap();
        create_tables(&transaction, "main", foreign_key).await;
        assert_eq!(delete_team(&transaction).await, events);
        transaction.rollback().await.unwrap();
    }
    let transaction = db.begin().await.unwrap();
    for (foreign_key, events) in ALTERNATIVES {
        let savepoint = transaction.begin().await.unwrap();
        create_tables(&savepoint, "main", foreign_key).await;
        assert_eq!(delete_team(&savepoint).await, events);
        savepoint.rollback().await.unwrap();
    }
    transaction.commit().await.unwrap();
    create_tables(&t.db, "main", "").await;
    assert_eq!(delete_team(&db).await, 1);
}

#[on_backends(sqlite)]
async fn ddl_of_another_connection_is_noticed(t: TestDb) {
    let db = t.another_pool(1).await;
    let other = t.another_pool(1).await;
    for (foreign_key, events) in ALTERNATIVES {
        create_tables(&other, "main", foreign_key).await;
        assert_eq!(delete_team(&db).await, events);
        execute(&other, "DROP TABLE club_member; DROP TABLE team").await;
    }
}

#[tokio::test]
async fn databases_with_the_same_name_and_version_are_distinguished() {
    for (foreign_key, events) in ALTERNATIVES {
        let db = Database::connect("sqlite::memory:").await.unwrap();
        hare_seaorm_tests::Migrator::up(&db, None).await.unwrap();
        create_tables(&db, "main", foreign_key).await;
        assert_eq!(delete_team(&db).await, events);
    }
}

#[on_backends(sqlite)]
async fn cascades_in_an_attached_database_emit_events(t: TestDb) {
    let db = t.another_pool(1).await;
    for (foreign_key, events) in ALTERNATIVES {
        execute(&db, "ATTACH ':memory:' AS \"a 'b\"").await;
        create_tables(&db, "\"a 'b\"", foreign_key).await;
        assert_eq!(delete_team(&db).await, events);
        execute(&db, "DETACH \"a 'b\"").await;
    }
}

#[on_backends(sqlite)]
async fn the_foreign_keys_of_a_shadowed_table_are_ignored(t: TestDb) {
    let db = t.another_pool(1).await;
    execute(&db, "ATTACH ':memory:' AS archive").await;
    for (schema, foreign_key, events) in [("archive", "", 1), ("main", CASCADE, 2), ("temp", "", 1)]
    {
        create_tables(&db, schema, foreign_key).await;
        assert_eq!(delete_team(&db).await, events, "{schema}");
    }
}

#[on_backends(sqlite)]
async fn disabling_foreign_keys_is_noticed(t: TestDb) {
    let db = t.another_pool(1).await;
    create_tables(&db, "main", CASCADE).await;
    for (setting, events) in [("OFF", 1), ("ON", 2), ("OFF", 1), ("ON", 2)] {
        execute(&db, &format!("PRAGMA foreign_keys = {setting}")).await;
        assert_eq!(delete_team(&db).await, events);
    }
}

#[on_backends(sqlite)]
async fn the_main_application_id_is_unchanged_and_read_only_connections_work(t: TestDb) {
    create_tables(&t.db, "main", CASCADE).await;
    assert_eq!(delete_team(&t.db).await, 2);
    let db = t.another_pool(1).await;
    execute(&db, "PRAGMA query_only = ON").await;
    let report = hare_seaorm::capture::check_only(&db, |label| label == "club.Team").await;
    report.unwrap().into_result().unwrap();
    let query = Statement::from_string(DbBackend::Sqlite, "PRAGMA application_id");
    let row = db.query_one_raw(query).await.unwrap().unwrap();
    assert_eq!(row.try_get_by_index::<i32>(0).unwrap(), 0);
}

#[on_backends(sqlite)]
async fn the_connections_of_a_pool_can_have_different_databases(t: TestDb) {
    create_tables(&t.db, "main", CASCADE).await;
    for size in 2..5 {
        let db = t.another_pool(size).await;
        let pool = db.get_sqlite_connection_pool();
        drop(futures_util::future::join_all((0..size).map(|_| pool.acquire())).await);
        execute(
            &db,
            "ATTACH ':memory:' AS other; CREATE TEMP TABLE scratch (x)",
        )
        .await;
        for _ in 0..2 * size {
            let report = hare_seaorm::capture::check_only(&db, |label| label == "club.Team");
            hare_seaorm_tests::within(report)
                .await
                .unwrap()
                .into_result()
                .unwrap();
            assert_eq!(delete_team(&db).await, 2);
        }
    }
}
