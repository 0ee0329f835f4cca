//! Keys in a `TIMESTAMP` column. MariaDB finds only one row for `k IN (?, ?)` if the parameters
//! have that type.

use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{ColumnTrait, ConnectionTrait, QueryFilter, Set};

use super::{changes, claim, each, entity, labels};

entity!(reading, "reading", "before_and_after", (taken_at: DateTimeUtc));
entity!(footnote, "footnote", "before_and_after", (id: i32), taken_at: DateTimeUtc);

fn at(hour: i32) -> DateTimeUtc {
    format!("2026-03-01T{hour:02}:00:00Z").parse().unwrap()
}

fn readings(n: i32) -> [reading::ActiveModel; 3] {
    [1, 2, 3].map(|label| reading::ActiveModel {
        taken_at: Set(at(label)),
        label: Set(label),
        n: Set(n),
    })
}

async fn create_tables(t: &TestDb) {
    let timestamp = match t.backend {
        Backend::Postgres => "timestamptz NOT NULL",
        // Without a default, older servers add `ON UPDATE CURRENT_TIMESTAMP`.
        _ => "timestamp NOT NULL DEFAULT '2000-01-01 00:00:00'",
    };
    t.execute(&format!(
        "CREATE TABLE reading (taken_at {timestamp} PRIMARY KEY, label int NOT NULL, \
         n int NOT NULL); \
         CREATE TABLE footnote (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         taken_at {timestamp}, \
         FOREIGN KEY (taken_at) REFERENCES reading (taken_at) ON DELETE CASCADE)"
    ))
    .await;
}

/// Creates three readings with one footnote each, and emits no events.
async fn create_rows(t: &TestDb) {
    create_tables(t).await;
    let insert = sea_orm::Insert::many(readings(0));
    insert.exec_without_returning(&t.db).await.unwrap();
    t.execute("INSERT INTO footnote SELECT label, label, 0, taken_at FROM reading")
        .await;
}

#[on_every_backend]
async fn an_upsert_of_rows_with_timestamp_keys_emits_an_update_for_each(t: TestDb) {
    create_rows(&t).await;
    let on_conflict = OnConflict::column(reading::Column::TakenAt)
        .update_column(reading::Column::N)
        .to_owned();
    let upsert = reading::Entity::insert_many(readings(1)).on_conflict(on_conflict);
    upsert.exec_without_returning(&t.db).await.unwrap();
    assert_eq!(labels(&t, "reading WHERE n = 1").await, [1, 2, 3]);
    assert_eq!(changes(&t).await, each("update reading", 1..=3));
}

#[on_every_backend]
async fn a_cascade_through_timestamp_keys_emits_a_delete_for_each_child(t: TestDb) {
    create_rows(&t).await;
    let deleted = reading::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!((deleted.rows_affected, t.count("footnote").await), (3, 0));
    let expected = ["delete footnote", "delete reading"].map(|change| each(change, 1..=3));
    assert_eq!(changes(&t).await, expected.concat());
}

#[on_every_backend]
async fn rows_with_timestamp_keys_are_inserted_together(t: TestDb) {
    create_tables(&t).await;
    let inserted = reading::Entity::insert_many(readings(0)).exec_without_returning(&t.db);
    assert_eq!(inserted.await.unwrap(), 3);
    assert_eq!(changes(&t).await, each("insert reading", 1..=3));
}

#[on_every_backend]
async fn rows_with_timestamp_keys_are_updated_together(t: TestDb) {
    create_rows(&t).await;
    let update = |n: i32| reading::Entity::update_many().col_expr(reading::Column::N, Expr::val(n));
    for update in [update(1), update(2).filter(claim(&t, "reading", "n = 1"))] {
        assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 3);
        assert_eq!(changes(&t).await, each("update reading", 1..=3));
    }
    assert_eq!(labels(&t, "reading WHERE n = 2").await, [1, 2, 3]);
}

#[on_backends(mariadb, mysql)]
async fn a_key_in_the_hour_that_repeats_never_stands_for_another_row(t: TestDb) {
    // In this zone, the clocks go back from UTC+1 to UTC at the time of the second reading.
    let change = at(2).timestamp();
    t.execute(&format!(
        "INSERT IGNORE INTO mysql.time_zone VALUES (900001, 'N'); \
         INSERT IGNORE INTO mysql.time_zone_name VALUES ('hare/fold', 900001); \
         INSERT IGNORE INTO mysql.time_zone_transition_type \
         VALUES (900001, 0, 3600, 0, 'A'), (900001, 1, 0, 0, 'B'); \
         INSERT IGNORE INTO mysql.time_zone_transition VALUES (900001, 1, 0), (900001, {change}, 1)"
    ))
    .await;
    create_rows(&t).await;
    let db = t.another_pool(1).await;
    let set = db.execute_unprepared("SET time_zone = 'hare/fold'").await;
    for table in ["", "_name", "_transition_type", "_transition"] {
        let delete = format!("DELETE FROM mysql.time_zone{table} WHERE time_zone_id = 900001");
        t.execute(&delete).await;
    }
    set.unwrap();

    let delete = |n| reading::Entity::delete_many().filter(reading::Column::Label.eq(n));
    let error = delete(2).exec(&db).await.unwrap_err();
    assert!(error.to_string().contains("occurs twice"), "{error}");
    assert_eq!(labels(&t, "reading").await, [1, 2, 3]);
    delete(1).exec(&db).await.unwrap();
    assert_eq!(changes(&t).await, ["delete footnote 1", "delete reading 1"]);
}

#[on_backends(mariadb)]
async fn a_cascade_from_a_zero_timestamp_emits_the_child(t: TestDb) {
    t.execute(
        "CREATE TABLE survey_day (taken_at datetime PRIMARY KEY); \
         CREATE TABLE footnote (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         taken_at datetime NOT NULL REFERENCES survey_day (taken_at) ON DELETE CASCADE); \
         INSERT INTO survey_day VALUES (0); INSERT INTO footnote VALUES (1, 1, 0, 0)",
    )
    .await;
    let db = hare_seaorm::Connection::new(t.db.clone());
    let delete = Query::delete().from_table("survey_day").take();
    db.execute(&delete).await.unwrap();
    assert_eq!(changes(&t).await, ["delete footnote 1"]);
}
