//! Keys in a `TIMESTAMP` column. MariaDB finds only one row for `k IN (?, ?)` if the parameters
//! have that type.

use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{QueryFilter, Set};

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
