//! Text keys whose character set or collation differs from the connection's.

use hare_seaorm::capture::backfill;
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{ColumnTrait, ConnectionTrait, QueryFilter, Set};

use super::{changes, claim, each, entity, labels};

entity!(chore, "chore", "before_and_after", (tenant: i32, code: String));
entity!(glyph, "glyph", "before_and_after", (code: String));
entity!(toggle, "toggle", "after", (is_on: bool));
entity!(stroke, "stroke", "before_and_after", (id: i32), code: String);

#[on_backends(mariadb, mysql)]
async fn a_claim_writes_every_row_whose_composite_key_has_utf16_text(t: TestDb) {
    t.execute(
        "CREATE TABLE chore (tenant int, code char(5) CHARACTER SET utf16, \
         label int NOT NULL UNIQUE, n int NOT NULL, PRIMARY KEY (tenant, code)); \
         INSERT INTO chore VALUES \
         (1, 'a', 1, 1), (1, 'bb', 2, 1), (2, 'ccc', 3, 1), (2, 'd', 4, 0)",
    )
    .await;
    let update = chore::Entity::update_many()
        .col_expr(chore::Column::N, Expr::val(2))
        .filter(claim(&t, "chore", "n = 1"));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 3);
    assert_eq!(labels(&t, "chore WHERE n = 2").await, [1, 2, 3]);
    assert_eq!(changes(&t).await, each("update chore", 1..=3));

    let delete = chore::Entity::delete_many().filter(claim(&t, "chore", "n = 2"));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 3);
    assert_eq!(labels(&t, "chore").await, [4]);
    assert_eq!(changes(&t).await, each("delete chore", 1..=3));
}

/// Creates two rows in `parent`, with one stroke each. Both keys decode to `≒`, which the server
/// encodes as the key of row 2.
async fn create_twins(t: &TestDb, parent: &str) {
    let code = "code varchar(5) CHARACTER SET cp932 NOT NULL";
    t.execute(&format!(
        "CREATE TABLE {parent} ({code} PRIMARY KEY, label int NOT NULL UNIQUE, n int NOT NULL); \
         CREATE TABLE stroke (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, {code}, \
         FOREIGN KEY (code) REFERENCES {parent} (code) ON DELETE CASCADE); \
         INSERT INTO {parent} VALUES (x'8790', 1, 1), (x'81E0', 2, 2); \
         INSERT INTO stroke SELECT label, label, n, code FROM {parent}"
    ))
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_claim_deletes_its_own_row_of_two_whose_keys_decode_alike(t: TestDb) {
    create_twins(&t, "glyph").await;
    t.execute("DROP TABLE stroke").await;
    let delete = glyph::Entity::delete_many().filter(claim(&t, "glyph", "n = 1"));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(labels(&t, "glyph").await, [2]);
    assert_eq!(changes(&t).await, ["delete glyph 1"]);
}

#[on_backends(mariadb, mysql)]
async fn a_claim_updates_its_own_row_of_two_whose_keys_decode_alike(t: TestDb) {
    create_twins(&t, "glyph").await;
    let update = glyph::Entity::update_many()
        .col_expr(glyph::Column::N, Expr::val(9))
        .filter(claim(&t, "glyph", "n = 1"));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(labels(&t, "glyph WHERE n = 9").await, [1]);
    assert_eq!(changes(&t).await, ["update glyph 1"]);
}

#[on_backends(mariadb, mysql)]
async fn a_cascade_emits_the_child_of_its_own_parent_of_two_whose_keys_decode_alike(t: TestDb) {
    create_twins(&t, "glyph").await;
    let delete = glyph::Entity::delete_many().filter(glyph::Column::Label.eq(1));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(labels(&t, "glyph").await, [2]);
    assert_eq!(labels(&t, "stroke").await, [2]);
    assert_eq!(changes(&t).await, ["delete glyph 1", "delete stroke 1"]);
}

#[on_backends(mariadb, mysql)]
async fn a_cascade_emits_the_child_of_its_own_uncaptured_parent(t: TestDb) {
    create_twins(&t, "symbol").await;
    let delete = Query::delete()
        .from_table("symbol")
        .and_where(Expr::cust("label = 1"))
        .take();
    let deleted = Connection::new(t.db.clone()).execute(&delete).await;
    assert_eq!(deleted.unwrap().rows_affected(), 1);
    assert_eq!(labels(&t, "symbol").await, [2]);
    assert_eq!(labels(&t, "stroke").await, [2]);
    assert_eq!(changes(&t).await, ["delete stroke 1"]);
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_emits_the_row_that_it_conflicts_with_of_two_whose_keys_decode_alike(t: TestDb) {
    create_twins(&t, "glyph").await;
    let row = glyph::ActiveModel {
        code: Set("new".to_owned()),
        label: Set(1),
        n: Set(9),
    };
    let on_conflict = OnConflict::column(glyph::Column::Label)
        .update_column(glyph::Column::N)
        .to_owned();
    let upsert = glyph::Entity::insert(row).on_conflict(on_conflict);
    upsert.exec_without_returning(&t.db).await.unwrap();
    assert_eq!(labels(&t, "glyph WHERE n = 9").await, [1]);
    let event = t.event().await;
    let image = |n: i32| serde_json::json!({"code": "≒", "label": 1, "n": n});
    assert_eq!(
        (&event.payload["before"], &event.payload["after"]),
        (&image(1), &image(9))
    );
}

#[on_backends(mariadb, mysql)]
async fn a_backfill_emits_each_of_two_rows_whose_keys_decode_alike_once(t: TestDb) {
    create_twins(&t, "glyph").await;
    // One key lies between the two, and one after them.
    t.execute("INSERT INTO glyph VALUES (x'82A0', 3, 0), (x'889F', 4, 0)")
        .await;
    let emitted = backfill::<glyph::Entity>(&t.db)
        .batch_size(1)
        .on_progress(|so_far| assert!(so_far.rows() <= 4, "the backfill repeats rows"));
    assert_eq!(emitted.await.unwrap(), 4);
    assert_eq!(changes(&t).await, each("snapshot glyph", 1..=4));
}

#[on_backends(mariadb, mysql)]
async fn a_write_of_two_rows_whose_keys_decode_alike_is_exact_or_refused(t: TestDb) {
    create_twins(&t, "glyph").await;
    let delete = glyph::Entity::delete_many().filter(claim(&t, "glyph", "n > 0"));
    match delete.exec(&t.db).await {
        Ok(deleted) => {
            assert_eq!((deleted.rows_affected, t.count("glyph").await), (2, 0));
            let expected = [each("delete glyph", 1..=2), each("delete stroke", 1..=2)];
            assert_eq!(changes(&t).await, expected.concat());
        }
        Err(error) => {
            let is_refusal = matches!(Error::find(&error), Some(Error::Unsupported { .. }));
            assert!(is_refusal, "{error}");
            assert_eq!(labels(&t, "glyph").await, [1, 2]);
            assert_eq!(changes(&t).await, [""; 0]);
        }
    }
}

#[on_backends(mariadb, mysql)]
async fn a_backfill_resumes_before_a_key_that_its_checkpoint_cannot_hold(t: TestDb) {
    // The key of row 2 decodes to that of row 4.
    t.execute(
        "CREATE TABLE glyph (code varchar(5) COLLATE cp932_bin PRIMARY KEY, label int NOT NULL, \
         n int NOT NULL); \
         INSERT INTO glyph VALUES ('a', 1, 0), (x'ED40', 2, 0), (x'ED41', 3, 0), (x'FA5C', 4, 0)",
    )
    .await;
    let mut checkpoints = Vec::new();
    let first_run = backfill::<glyph::Entity>(&t.db)
        .batch_size(2)
        .on_progress(|so_far| checkpoints.push((so_far.rows(), so_far.checkpoint())));
    assert_eq!(first_run.await.unwrap(), 4);
    assert!(!checkpoints.is_empty());
    for (emitted, checkpoint) in checkpoints {
        let resumed = backfill::<glyph::Entity>(&t.db).resume_from(&checkpoint);
        assert!(emitted + resumed.await.unwrap() >= 4, "{checkpoint}");
    }
}

#[on_backends(mariadb, mysql)]
async fn an_insert_from_a_select_never_emits_a_row_that_existed(t: TestDb) {
    create_twins(&t, "glyph").await;
    t.execute(
        "CREATE TABLE draft AS SELECT * FROM glyph WHERE label = 1; \
         DELETE FROM glyph WHERE label = 1",
    )
    .await;
    let columns = ["code", "label", "n"];
    let select = Query::select().columns(columns).from("draft").take();
    let mut insert = Query::insert();
    let insert = insert.into_table("glyph").columns(columns);
    let db = Connection::new(t.db.clone());
    let error = (db.execute(insert.select_from(select).unwrap()).await).unwrap_err();
    assert!(matches!(
        Error::find(&error),
        Some(Error::Unsupported { .. })
    ));
    assert_eq!(labels(&t, "glyph").await, [2]);

    // Another character set is no obstacle.
    t.execute(
        "DELETE FROM glyph; ALTER TABLE draft CONVERT TO CHARACTER SET utf16; \
         INSERT INTO draft VALUES ('b', 3, 0)",
    )
    .await;
    assert_eq!(db.execute(insert).await.unwrap().rows_affected(), 2);
    assert_eq!(changes(&t).await, each("insert glyph", [1, 3]));
}

#[on_backends(postgres, sqlite)]
async fn a_cascade_that_changes_only_the_case_of_a_key_is_not_overlooked(t: TestDb) {
    let text = match t.backend {
        Backend::Postgres => {
            t.execute("CREATE EXTENSION citext").await;
            "citext"
        }
        _ => "text COLLATE NOCASE",
    };
    t.execute(&format!(
        "CREATE TABLE chore (tenant int, code {text}, label int NOT NULL, n int NOT NULL, \
         PRIMARY KEY (tenant, code)); \
         CREATE TABLE glyph (code {text} PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         FOREIGN KEY (n, code) REFERENCES chore (tenant, code) ON UPDATE CASCADE); \
         INSERT INTO chore VALUES (1, 'Ada', 1, 0); INSERT INTO glyph VALUES ('ada', 2, 1)"
    ))
    .await;
    let update = chore::Entity::update_many().col_expr(chore::Column::Tenant, Expr::val(2));
    let result = update.exec(&t.db).await;
    if t.backend == Backend::Sqlite {
        result.unwrap();
        assert_eq!(changes(&t).await, ["update chore 1", "update glyph 2"]);
    } else {
        // Without `save_as`, the key is compared as `text`.
        let error = result.unwrap_err().to_string();
        assert!(error.contains("stored in a different format"), "{error}");
        assert_eq!(labels(&t, "glyph WHERE n = 1").await, [2]);
    }
}

#[on_every_backend]
async fn a_cascade_follows_a_column_that_the_model_lacks(t: TestDb) {
    t.execute(
        "CREATE TABLE glyph (code varchar(5) PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         alias varchar(5) UNIQUE); \
         CREATE TABLE stroke (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         code varchar(5) NOT NULL, \
         FOREIGN KEY (code) REFERENCES glyph (alias) ON DELETE CASCADE); \
         INSERT INTO glyph VALUES ('a', 1, 1, 'b'), ('b', 2, 2, 'a'), ('c', 3, 1, NULL); \
         INSERT INTO stroke VALUES (1, 1, 0, 'b'), (2, 2, 0, 'a')",
    )
    .await;
    let delete = glyph::Entity::delete_many().filter(glyph::Column::N.eq(1));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 2);
    let expected = ["delete glyph 1", "delete glyph 3", "delete stroke 1"];
    assert_eq!(changes(&t).await, expected);
}

#[on_backends(sqlite)]
async fn an_upsert_does_not_take_a_new_row_for_one_whose_key_decodes_alike(t: TestDb) {
    t.execute(
        "CREATE TABLE toggle (is_on boolean PRIMARY KEY, label int NOT NULL UNIQUE, \
         n int NOT NULL); \
         INSERT INTO toggle VALUES (2, 1, 0)",
    )
    .await;
    let rows = [(false, 1), (true, 2)].map(|(is_on, label)| toggle::ActiveModel {
        is_on: Set(is_on),
        label: Set(label),
        n: Set(1),
    });
    let mut on_conflict = OnConflict::column(toggle::Column::Label);
    on_conflict.update_column(toggle::Column::N);
    let upsert = toggle::Entity::insert_many(rows).on_conflict(on_conflict);
    let error = upsert.exec_without_returning(&t.db).await.unwrap_err();
    assert!(
        error.to_string().contains("the same primary key"),
        "{error}"
    );
    assert_eq!(labels(&t, "toggle WHERE n = 0").await, [1]);
}
