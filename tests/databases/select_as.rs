//! Events contain a `select_as` field as SeaORM reads it.

use hare_seaorm::history::{self, Change};
use hare_seaorm::{Connection, OutboxMessage, outbox};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{NotSet, Set, TransactionTrait};
use serde_json::json;

use crate::entities::{entity, event_summaries};

// Every database accepts this cast. The column is an integer.
entity!(meter, "cast_meter", [name = "CastMeter", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub state: i32,
    #[sea_orm(select_as = "char(2)", save_as = "decimal")]
    pub reading: Option<String>,
});

entity!(code, "cast_code", [name = "CastCode", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false, select_as = "text")]
    pub id: String,
});

entity!(visit, "cast_visit", [name = "CastVisit", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[sea_orm(select_as = "date")]
    pub day: Date,
});

mod cast_outbox {
    #[hare_seaorm::outbox_event(table_name = "hare_outbox")]
    pub struct Model {
        #[sea_orm(select_as = "text")]
        pub shard: Option<String>,
    }
}

const CREATE: &str =
    "CREATE TABLE cast_meter (id int PRIMARY KEY, state int NOT NULL, reading int)";

fn row(state: i32) -> meter::ActiveModel {
    meter::ActiveModel {
        id: Set(1),
        state: Set(state),
        reading: Set(Some("42".to_owned())),
    }
}

async fn upsert(t: &TestDb, state: i32) {
    let mut conflict = OnConflict::column(meter::Column::Id);
    conflict.update_column(meter::Column::State);
    let insert = meter::Entity::insert(row(state)).on_conflict(conflict);
    insert.exec(&t.db).await.unwrap();
}

/// Returns the summaries of an insert, of `updates` updates and of a delete.
fn expected(updates: i32) -> Vec<Json> {
    let image = |state: i32| json!({"id": 1, "state": state, "reading": "42"});
    let mut events = vec![json!(["insert", null, image(0)])];
    events.extend((0..updates).map(|state| json!(["update", image(state), image(state + 1)])));
    events.push(json!(["delete", image(updates), null]));
    events
}

#[on_every_backend]
async fn every_write_emits_the_value_and_undo_restores_it(t: TestDb) {
    t.execute(CREATE).await;
    row(0).insert(&t.db).await.unwrap();
    row(1).update(&t.db).await.unwrap();
    upsert(&t, 2).await;
    let update = meter::Entity::update_many().col_expr(meter::Column::State, Expr::val(3));
    update.exec(&t.db).await.unwrap();
    meter::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.events().await), expected(3));

    let delete = Change::from_event(t.outbox().await.last().unwrap()).unwrap();
    history::undo(&[delete], &t.db).await.unwrap();
    assert_eq!(t.count("cast_meter WHERE reading = 42").await, 1);
}

#[on_every_backend]
async fn generic_writes_emit_the_value(t: TestDb) {
    async fn write(db: &impl ConnectionTrait) {
        ActiveModelTrait::insert(row(0), db).await.unwrap();
        ActiveModelTrait::update(row(1), db).await.unwrap();
        ActiveModelTrait::delete(row(1), db).await.unwrap();
    }
    t.execute(CREATE).await;
    write(&Connection::new(t.db.clone())).await;
    assert_eq!(event_summaries(&t.take_events().await), expected(1));
    let txn = t.db.begin().await.unwrap();
    write(&txn).await;
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), expected(1));
}

#[on_backends(sqlite)]
async fn the_name_of_a_missing_column_is_not_taken_for_its_value(t: TestDb) {
    t.execute("CREATE TABLE cast_meter (id int PRIMARY KEY, state int NOT NULL)")
        .await;
    let mut row = row(0);
    row.reading = NotSet;
    let error = row.insert(&t.db).await.unwrap_err().to_string();
    assert!(error.contains("no such column: reading"), "{error}");
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_casts_its_before_image(t: TestDb) {
    t.execute("CREATE TABLE cast_visit (id int PRIMARY KEY, day datetime NOT NULL)")
        .await;
    t.execute("INSERT INTO cast_visit VALUES (1, '2020-01-02 03:04')")
        .await;
    let row = visit::ActiveModel {
        id: Set(1),
        day: Set("2021-01-01".parse().unwrap()),
    };
    let mut conflict = OnConflict::column(visit::Column::Id);
    conflict.update_column(visit::Column::Day);
    let upsert = visit::Entity::insert(row).on_conflict(conflict);
    upsert.exec(&t.db).await.unwrap();
    assert_eq!(t.event().await.payload["before"]["day"], "2020-01-02");
}

#[on_backends(sqlite)]
async fn a_key_can_have_a_cast(t: TestDb) {
    t.execute("CREATE TABLE cast_code (id int PRIMARY KEY); INSERT INTO cast_code VALUES (7)")
        .await;
    code::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(t.event().await.payload["before"], json!({"id": "7"}));
}

#[on_backends(sqlite)]
async fn enqueue_returns_a_custom_column_with_a_cast(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox ADD COLUMN shard int DEFAULT 7")
        .await;
    let message = OutboxMessage::for_outbox::<cast_outbox::Entity>("t", &1).unwrap();
    let event = outbox::enqueue(&t.db, message).await.unwrap().event;
    assert_eq!(event.shard.as_deref(), Some("7"));
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_sorts_by_the_column_and_not_by_its_cast(t: TestDb) {
    t.execute(CREATE).await;
    t.execute("INSERT INTO cast_meter VALUES (1, 0, 10), (2, 0, 9)")
        .await;
    let mut delete = meter::Entity::delete_many();
    sea_orm::QueryTrait::query(&mut delete)
        .order_by("reading", sea_orm::Order::Asc)
        .limit(1);
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(t.event().await.payload["pk"], 2);
}
