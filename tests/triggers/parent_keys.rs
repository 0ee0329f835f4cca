//! Triggers render an ordering key's columns as the library does, and refuse to change them.

use hare_seaorm::capture::CapturedEntity;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, EntityTrait};

use crate::comparison::assert_same;
use crate::fixture::{CREATE_LOAN, entity, install, loan, payload, take, take_summaries};
use crate::installation::{assert_finding, assert_healthy, refresh};

entity!(stamp, "stamp", [
    triggers,
    payload = "keys",
    operations(insert, delete),
    ordering_key = "{branch}/{card_id}"
], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub branch: String,
    #[sea_orm(select_as = "bigint")]
    pub card_id: Option<i64>,
});

const CREATE_STAMP: &str =
    "CREATE TABLE stamp (id int PRIMARY KEY, branch char(4) NOT NULL, card_id numeric(5, 1))";

#[on_backends(postgres, matrix(postgres18))]
async fn raw_sql_has_the_key_of_the_columns_and_cannot_change_it(t: TestDb) {
    install(&t, CREATE_STAMP, &["Stamp"]).await;
    t.execute("INSERT INTO stamp VALUES (1, 'Rom', 7), (2, 'Rom', NULL)")
        .await;
    assert_eq!(
        take_summaries(&t).await,
        ["insert Rom /7", "insert Stamp:2"]
    );
    let row = stamp::Entity::find_by_id(1).one(&t.db).await.unwrap();
    let key = stamp::Entity::ordering_key(&row.unwrap()).unwrap();
    assert_eq!(key.as_deref(), Some("Rom /7"));

    for (assignment, field) in [
        ("branch = 'rom'", "branch"),
        ("card_id = NULL", "card_id"),
        ("card_id = 7", "card_id"),
        ("id = id + 10", "id"),
    ] {
        let sql = format!("UPDATE stamp SET {assignment}");
        let error = t.db.execute_unprepared(&sql).await.unwrap_err().to_string();
        assert!(error.contains(&format!("it changes `{field}`")), "{error}");
    }
    t.execute("UPDATE stamp SET branch = 'Rom'").await;
    stamp::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    t.execute("TRUNCATE stamp").await;
    assert_eq!(
        take_summaries(&t).await,
        ["*delete Rom /7", "delete Stamp:2"]
    );
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_move_between_partitions_changes_the_key_only_with_the_primary_key(t: TestDb) {
    let ddl = "CREATE TABLE stamp (id int, branch text, card_id bigint, day int,
          PRIMARY KEY (id, day)) PARTITION BY LIST (day);
        CREATE TABLE stamp_1 PARTITION OF stamp FOR VALUES IN (1);
        CREATE TABLE stamp_2 PARTITION OF stamp FOR VALUES IN (2);
        INSERT INTO stamp VALUES (1, 'Rom', 7, 1)";
    install(&t, ddl, &["Stamp"]).await;
    let sql = "UPDATE stamp SET day = 2, card_id = 8";
    let error = t.db.execute_unprepared(sql).await.unwrap_err().to_string();
    assert!(error.contains("it changes `card_id`"), "{error}");

    t.execute("UPDATE stamp SET day = 2").await;
    t.execute("UPDATE stamp SET day = 1, card_id = 8, id = 2")
        .await;
    assert_eq!(
        take_summaries(&t).await,
        [
            "delete Rom/7",
            "insert Rom/7",
            "delete Rom/7",
            "insert Rom/8"
        ]
    );
}

#[on_backends(postgres)]
async fn an_allowed_change_of_the_primary_key_has_the_old_one(t: TestDb) {
    let ddl = format!("{CREATE_LOAN}; INSERT INTO loan VALUES (1)");
    install(&t, &ddl, &["Loan"]).await;
    t.execute("UPDATE loan SET id = 7; UPDATE loan SET id = 1")
        .await;
    let raw = take(&t).await;
    assert_eq!(payload(&raw[0])["hare_previous_pk"], 1);
    let update = loan::Entity::update_many().col_expr(loan::Column::Id, 7.into());
    update.exec(&t.db).await.unwrap();
    assert_same(&raw[..1], &take(&t).await);
}

#[on_backends(postgres)]
async fn a_trigger_that_allows_the_change_is_stale(t: TestDb) {
    install(&t, CREATE_STAMP, &["Stamp"]).await;
    t.execute(
        "DO $$ BEGIN EXECUTE replace(pg_get_functiondef('hare_capture_stamp'::regproc),
           'RAISE check_violation', 'RAISE NOTICE'); END $$",
    )
    .await;
    assert_finding(&t.db, "Stamp", "warning", "are stale").await;
    assert_eq!(refresh(&t.db, &["Stamp"]).await, ["library.Stamp"]);
    assert_healthy(&t.db, &["Stamp"]).await;
}
