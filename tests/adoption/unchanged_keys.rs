//! A write may assign a key, if the assignment cannot change it.

use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{ColumnTrait, ConnectionTrait, DbErr, QueryFilter, Set, TransactionTrait};
use serde_json::json;

use crate::fixture::{Club, member, new_team, tag, take_topics, team};

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, DbErr>) {
    let error = result.unwrap_err();
    let found = Error::find(&error);
    assert!(matches!(found, Some(Error::Unsupported { .. })), "{error}");
}

async fn set_id(db: &impl ConnectionTrait, id: Expr) -> Result<u64, DbErr> {
    let update = team::Entity::update_many().col_expr(team::Column::Id, id);
    let update = update.filter(team::Column::Id.eq(1));
    Ok(update.exec(db).await?.rows_affected)
}

#[on_every_backend]
async fn a_key_can_be_assigned_to_itself(t: Club) {
    for id in [
        Expr::col(team::Column::Id),
        team::Column::Id.into_expr(),
        Expr::cust("id"),
        Expr::cust("team.id"),
        Expr::Constant(1.into()),
    ] {
        assert_eq!(set_id(&t.db, id.clone()).await.unwrap(), 1);
        let event = t.event().await.payload;
        assert_eq!(event["changed"], json!(["id"]));
        assert_eq!(event["before"], json!({"id": 1, "score": 0}));
        assert_eq!(event["after"], event["before"]);

        let transaction = t.db.begin().await.unwrap();
        assert_eq!(set_id(&transaction, id).await.unwrap(), 1);
        transaction.commit().await.unwrap();
        assert_eq!(take_topics(&t).await, ["club.team.updated"]);
    }
    let generic = sea_orm::Update::many(member::Entity).col_expr("id", Expr::col("id"));
    generic.exec(&Connection::new(t.db.clone())).await.unwrap();
    assert_eq!(take_topics(&t).await, ["club.member.updated"]);
}

#[on_every_backend]
async fn each_row_keeps_its_before_image(t: Club) {
    t.execute("INSERT INTO team VALUES (2, 10), (3, 20)").await;
    let update = team::Entity::update_many()
        .col_expr("id", Expr::col("id"))
        .col_expr("score", Expr::col("score").add(1));
    update.exec(&t.db).await.unwrap();
    let events = t.events().await;
    assert_eq!(events.len(), 3);
    for event in events {
        let score = (event.payload["pk"].as_i64().unwrap() - 1) * 10;
        assert_eq!(event.payload["before"]["score"], score);
        assert_eq!(event.payload["after"]["score"], score + 1);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn expressions_that_can_change_the_key_are_still_refused(t: Club) {
    for id in [Expr::col("score"), Expr::cust("id + 1")] {
        assert_refused(set_id(&t.db, id).await);
    }
    t.execute("UPDATE club_member SET id = 7").await;
    let joined = Query::update()
        .table("team")
        .value("id", Expr::col(("club_member", "id")))
        .from("club_member")
        .take();
    assert_refused(Connection::new(t.db.clone()).execute(&joined).await);
    assert_eq!(t.count("team WHERE id = 1").await, 1);
}

#[on_every_backend]
async fn an_upsert_can_assign_the_key_that_it_conflicts_on(t: Club) {
    let proposed = OnConflict::column("id").update_column("id").to_owned();
    let existing = Expr::col(("team", "id"));
    let existing = OnConflict::column("id").value("id", existing).to_owned();
    for mut on_conflict in [proposed, existing] {
        Club::reset(&t).await;
        on_conflict.update_column("score");
        let one = team::Entity::insert(new_team(1, 5)).on_conflict(on_conflict.clone());
        one.exec(&t.db).await.unwrap();
        let event = t.event().await.payload;
        assert_eq!(event["before"], json!({"id": 1, "score": 0}));
        assert_eq!(event["after"], json!({"id": 1, "score": 5}));

        let transaction = t.db.begin().await.unwrap();
        let many = team::Entity::insert_many([new_team(2, 6), new_team(1, 6)]);
        let many = many.on_conflict(on_conflict);
        many.exec(&transaction).await.unwrap();
        transaction.commit().await.unwrap();
        let topics = take_topics(&t).await;
        assert_eq!(topics, ["club.team.inserted", "club.team.updated"]);
    }
}

async fn upsert_tag(t: &TestDb, name: &str, target: &'static str) -> Result<u64, DbErr> {
    let row = tag::ActiveModel {
        name: Set(name.to_owned()),
        score: Set(0),
    };
    let mut on_conflict = OnConflict::column(target);
    on_conflict.update_columns(["name", "score"]);
    let upsert = tag::Entity::insert(row).on_conflict(on_conflict);
    upsert.exec_without_returning(&t.db).await
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_upsert_can_assign_a_text_key_unless_it_conflicts_on_another_key(t: Club) {
    upsert_tag(&t, "a", "name").await.unwrap();
    assert_eq!(take_topics(&t).await, ["club.tag.updated"]);
    t.execute("CREATE UNIQUE INDEX tag_score ON tag (score)")
        .await;
    assert_refused(upsert_tag(&t, "b", "score").await);
}

#[on_every_backend]
async fn an_upsert_of_a_case_insensitive_key_is_still_refused(t: TestDb) {
    let text = match t.backend {
        Backend::Postgres => {
            t.execute("CREATE EXTENSION citext").await;
            "citext"
        }
        Backend::Sqlite => "text COLLATE NOCASE",
        _ => "varchar(20) COLLATE utf8mb4_general_ci",
    };
    t.execute(&format!(
        "CREATE TABLE tag (name {text} PRIMARY KEY, score integer);
         CREATE TABLE club_member (id integer PRIMARY KEY, tag {text},
            FOREIGN KEY (tag) REFERENCES tag (name) ON UPDATE CASCADE);
         INSERT INTO tag VALUES ('a', 0)"
    ))
    .await;
    assert_refused(upsert_tag(&t, "A", "name").await);
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_can_return_the_existing_key_through_last_insert_id(t: TestDb) {
    t.execute(
        "CREATE TABLE team (id integer AUTO_INCREMENT PRIMARY KEY, score integer UNIQUE);
         INSERT INTO team VALUES (7, 1), (8, 2)",
    )
    .await;
    let db = Connection::new(t.db.clone());
    for (score, id, operation) in [(3, 9, "insert"), (1, 7, "update")] {
        let mut on_conflict = OnConflict::new();
        on_conflict.value("id", Expr::cust("LAST_INSERT_ID(id)"));
        let upsert = Query::insert()
            .into_table("team")
            .columns(["score"])
            .values_panic([score.into()])
            .on_conflict(on_conflict)
            .take();
        assert_eq!(db.execute(&upsert).await.unwrap().last_insert_id(), id);
        let event = t.event().await;
        assert_eq!(event.operation(), operation);
        assert_eq!(event.payload["pk"], id);
    }
}

#[on_every_backend]
async fn an_uncaptured_parent_can_assign_its_key_too(t: TestDb) {
    t.execute(
        "CREATE TABLE league (id integer PRIMARY KEY);
         CREATE TABLE team (id integer PRIMARY KEY, score integer,
            FOREIGN KEY (id) REFERENCES league (id) ON UPDATE CASCADE);
         INSERT INTO league VALUES (1); INSERT INTO team VALUES (1, 0)",
    )
    .await;
    let db = Connection::new(t.db.clone());
    let mut update = Query::update();
    update.table("league").value("id", Expr::col("id"));
    db.execute(&update).await.unwrap();
    let upsert = Query::insert()
        .into_table("league")
        .columns(["id"])
        .values_panic([1.into()])
        .on_conflict(OnConflict::column("id").update_column("id").to_owned())
        .take();
    db.execute(&upsert).await.unwrap();
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, sqlite)]
async fn an_insert_into_an_uncaptured_parent_can_be_streamed(t: TestDb) {
    use futures_util::StreamExt;
    use sea_orm::StreamTrait;

    t.execute(
        "CREATE TABLE league (id integer PRIMARY KEY);
         CREATE TABLE team (id integer PRIMARY KEY REFERENCES league ON DELETE CASCADE)",
    )
    .await;
    let db = Connection::new(t.db.clone());
    let insert = Query::insert()
        .into_table("league")
        .columns(["id"])
        .values_panic([1.into()])
        .returning_all()
        .take();
    assert_eq!(db.stream(&insert).await.unwrap().count().await, 1);
    assert_eq!(t.count("league").await, 1);
}

#[on_backends(mariadb, mysql)]
async fn last_insert_id_is_refused_for_a_text_key(t: Club) {
    let row = tag::ActiveModel {
        name: Set("007".to_owned()),
        score: Set(0),
    };
    let mut on_conflict = OnConflict::new();
    on_conflict.value("name", Expr::cust("LAST_INSERT_ID(name)"));
    assert_refused(
        tag::Entity::insert(row)
            .on_conflict(on_conflict)
            .exec(&t.db)
            .await,
    );
}

// A deferred transaction waits for other writers only if its first statement is a write.
#[on_backends(sqlite)]
async fn key_assignments_succeed_in_concurrent_deferred_transactions(t: Club) {
    let writer = async || {
        for score in 0..20 {
            let transaction = t.db.begin().await.unwrap();
            if score % 2 == 0 {
                set_id(&transaction, Expr::col("id")).await.unwrap();
            }
            let mut on_conflict = OnConflict::column("id");
            on_conflict.update_columns(["id", "score"]);
            let upsert = team::Entity::insert(new_team(1, score)).on_conflict(on_conflict);
            upsert.exec(&transaction).await.unwrap();
            transaction.commit().await.unwrap();
        }
    };
    tokio::join!(writer(), writer(), writer());
    assert_eq!(t.events().await.len(), 90);
}
