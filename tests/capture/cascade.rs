//! Rows that a foreign key action deletes or updates emit the same events as a direct write.

use std::collections::BTreeSet;

use hare_seaorm::capture::{BoxError, CapturedChange, CapturedEntity, ChangeSink, Extension};
use hare_seaorm::{Connection, Error, OutboxMessage, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::statements::{Statements, is_about_foreign_keys};
use hare_seaorm_tests::{Backend, Event, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::Uuid;
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel,
    PaginatorTrait, QueryFilter, Set, TransactionTrait,
};
use serde_json::{Value as Json, json};

/// Declares an entity with the primary key `id`. The tests create its table with SQL, because
/// SeaORM's schema builder cannot express everything they need.
macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], $($field:ident: $type:ty),*) => {
        pub(super) mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "shop", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(pub $field: $type,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(buyer, "buyer", [payload = "before_and_after", ordering_key_may_change], code: i32);
entity!(purchase, "purchase", [payload = "before_and_after"], buyer_id: i32);
entity!(item, "item", [payload = "keys"], purchase_id: i32);
entity!(
    remark, "remark", [payload = "before_and_after"],
    buyer_id: Option<i32>, buyer_code: Option<i32>
);
entity!(folder, "folder", [payload = "after"], parent_id: Option<i32>);
// Emits no events itself, but its cascades are captured.
entity!(shelf, "shelf", [operations()], room: i32);
entity!(volume, "volume", [payload = "after"], shelf_id: i32);
// The tables between this one and `buyer` are not captured.
entity!(seal, "seal", [payload = "after"], parcel_id: i32);

// Has a composite primary key that another table refers to.
mod seat {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "seat")]
    #[hare(capture(app = "shop", payload = "keys"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub row: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub number: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}
entity!(ticket, "ticket", [payload = "after"], row: Option<i32>, number: Option<i32>);
// Is in a separate schema, and is referred to from the default one.
mod hall {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(schema_name = "venues", table_name = "hall")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}
entity!(show, "show", [payload = "after"], hall_id: i32);

entity!(nest, "nest", [
    payload = "before_and_after", ordering_key_may_change
], parent_id: Option<i32>);

// `code` is unique in the database, but the entity does not declare that.
entity!(station, "station", [payload = "after"], code: i32);
entity!(
    portable_station, "station", [name = "Station", payload = "after", strategy = "portable"],
    code: i32
);
entity!(halt, "halt", [payload = "after"], station_code: i32);

entity!(voyage, "voyage", [payload = "after", ordering_key_may_change], code: i32);
// Its primary key starts with the key of its voyage, but with a different type.
mod cabin {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cabin")]
    #[hare(capture(app = "shop", payload = "after"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub voyage_id: i64,
        #[sea_orm(primary_key, auto_increment = false)]
        pub number: i32,
        pub voyage_code: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}
entity!(trunk, "trunk", [payload = "after"], cabin_code: i32);
// Its parents form a tree in an uncaptured table.
entity!(product, "product", [payload = "after"], category_id: i32);

// Their callbacks reveal which changes were passed in the same call.
entity!(team, "team", [extend_many = super::mark], size: i32);
entity!(player, "player", [extend_many = super::mark], team_id: i32, rival_id: Option<i32>);
entity!(branch, "branch", [extend_many = super::mark], parent_id: Option<i32>);
entity!(leaf, "leaf", [sink = super::Tally], parent_id: Option<i32>);

async fn mark<E: CapturedEntity, C: ConnectionTrait>(
    _: &C,
    changes: Vec<CapturedChange<E>>,
) -> Result<Vec<Option<Extension>>, Error> {
    let call = Uuid::now_v7().to_string();
    let mark = |_| Extension::new().envelope("call", &call).map(Some);
    changes.iter().map(mark).collect()
}

/// Returns the number of calls to `mark` that produced these events.
fn calls(events: &[Event]) -> usize {
    let calls = events.iter().map(|event| {
        event.payload["call"]
            .as_str()
            .expect("the callback marked the event")
    });
    calls.collect::<BTreeSet<_>>().len()
}

/// A sink that enqueues the number of changes in each call.
pub(super) struct Tally;

impl<E: CapturedEntity> ChangeSink<E> for Tally {
    async fn write<C: ConnectionTrait>(
        db: &C,
        changes: Vec<CapturedChange<E>>,
    ) -> Result<(), BoxError> {
        outbox::enqueue(db, OutboxMessage::new("tally", &changes.len())?).await?;
        Ok(())
    }
}

/// Returns a delete of `shelf`, which captures no operation, redirected to `table`.
fn delete_shelves_from(
    table: &'static str,
) -> hare_seaorm::capture::builders::DeleteMany<shelf::Entity> {
    let mut delete = shelf::Entity::delete_many();
    sea_orm::QueryTrait::query(&mut delete).from_table(table);
    delete
}

#[on_every_backend]
async fn a_redirected_write_is_rejected_only_if_it_may_miss_events(t: TestDb) {
    for sql in [
        "CREATE TABLE shelf (id INT PRIMARY KEY, room INT NOT NULL)",
        "CREATE TABLE shelf_2024 (id INT PRIMARY KEY, room INT NOT NULL)",
        "CREATE TABLE shelf_2025 (id INT PRIMARY KEY, room INT NOT NULL)",
        "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL, \
         FOREIGN KEY (shelf_id) REFERENCES shelf_2025 (id) ON DELETE CASCADE)",
        "INSERT INTO shelf_2024 VALUES (1, 1)",
        "INSERT INTO shelf_2025 VALUES (1, 1)",
        "INSERT INTO volume VALUES (1, 1)",
    ] {
        t.execute(sql).await;
    }
    let capturing = Connection::new(t.db.clone());
    for table in ["shelf_2025", "volume"] {
        for result in [
            delete_shelves_from(table).exec(&t.db).await,
            delete_shelves_from(table).exec(&capturing).await,
        ] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains("redirected to"), "{error}");
        }
    }
    assert_eq!(t.count("volume").await, 1);

    let deleted = delete_shelves_from("shelf_2024").exec(&capturing).await;
    assert_eq!(deleted.unwrap().rows_affected, 1);
    assert_eq!(t.take_events().await, vec![]);
}

/// The servers have `lower_case_table_names = 0`, the default on Linux.
#[on_backends(mariadb, mysql)]
async fn a_table_whose_name_differs_only_in_case_is_not_captured(t: TestDb) {
    for sql in [
        "CREATE TABLE shelf (id INT PRIMARY KEY, room INT NOT NULL)",
        "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL)",
        "CREATE TABLE VOLUME (id INT PRIMARY KEY, shelf_id INT NOT NULL, \
         FOREIGN KEY (shelf_id) REFERENCES shelf (id) ON DELETE CASCADE)",
        "INSERT INTO shelf VALUES (1, 1)",
        "INSERT INTO volume VALUES (1, 1), (2, 1), (3, 1)",
        "INSERT INTO VOLUME VALUES (1, 1), (2, 1)",
    ] {
        t.execute(sql).await;
    }
    let delete = Query::delete()
        .from_table("VOLUME")
        .and_where(Expr::cust("id = 1"))
        .take();
    let capturing = Connection::new(t.db.clone());
    capturing.execute(&delete).await.unwrap();
    assert_eq!(t.count("VOLUME").await, 1);

    let mut insert = volume::Entity::insert(volume::ActiveModel {
        id: Set(3),
        shelf_id: Set(1),
    });
    sea_orm::QueryTrait::query(&mut insert).into_table("VOLUME");
    let error = insert.exec(&t.db).await.unwrap_err().to_string();
    assert!(error.contains("into a different table"), "{error}");

    shelf::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(t.count("VOLUME").await, 0);
    assert_eq!(t.count("volume").await, 3);
    assert_eq!(t.take_events().await, vec![]);
}

const CREATE_HALT: &str = "CREATE TABLE halt (id INT PRIMARY KEY, station_code INT NOT NULL, \
                    FOREIGN KEY (station_code) REFERENCES station (code) ON UPDATE CASCADE)";

/// Creates a station with the code 10 and, if `has_halt`, a halt that refers to it.
pub(super) async fn build_station(t: &TestDb, has_halt: bool) {
    t.execute("CREATE TABLE station (id INT PRIMARY KEY, code INT NOT NULL UNIQUE)")
        .await;
    t.execute("INSERT INTO station VALUES (1, 10)").await;
    if has_halt {
        t.execute(CREATE_HALT).await;
        t.execute("INSERT INTO halt VALUES (1, 10)").await;
    }
}

/// Changes the station's code, and returns the summaries of the emitted events.
async fn recode(t: &TestDb, code: i32) -> Vec<String> {
    let recoded = station::ActiveModel {
        id: Set(1),
        code: Set(code),
    };
    assert_eq!(recoded.update(&t.db).await.unwrap().code, code);
    event_summaries(&t.take_events().await)
}

const TABLES: [&str; 10] = [
    "CREATE TABLE buyer (id INT PRIMARY KEY, code INT NOT NULL UNIQUE)",
    "CREATE TABLE purchase (id INT PRIMARY KEY, buyer_id INT NOT NULL, \
     FOREIGN KEY (buyer_id) REFERENCES buyer (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE item (id INT PRIMARY KEY, purchase_id INT NOT NULL, \
     FOREIGN KEY (purchase_id) REFERENCES purchase (id) ON DELETE CASCADE)",
    "CREATE TABLE remark (id INT PRIMARY KEY, buyer_id INT, buyer_code INT, \
     FOREIGN KEY (buyer_id) REFERENCES buyer (id) ON DELETE SET NULL ON UPDATE CASCADE, \
     FOREIGN KEY (buyer_code) REFERENCES buyer (code) ON DELETE SET NULL ON UPDATE CASCADE)",
    "CREATE TABLE folder (id INT PRIMARY KEY, parent_id INT, \
     FOREIGN KEY (parent_id) REFERENCES folder (id) ON DELETE CASCADE)",
    "CREATE TABLE shelf (id INT PRIMARY KEY, room INT NOT NULL)",
    "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL, \
     FOREIGN KEY (shelf_id) REFERENCES shelf (id) ON DELETE CASCADE)",
    "CREATE TABLE wagon (id INT PRIMARY KEY, buyer_id INT NOT NULL, \
     FOREIGN KEY (buyer_id) REFERENCES buyer (id) ON DELETE CASCADE)",
    "CREATE TABLE parcel_box (id INT PRIMARY KEY, wagon_id INT NOT NULL, \
     FOREIGN KEY (wagon_id) REFERENCES wagon (id) ON DELETE CASCADE)",
    "CREATE TABLE seal (id INT PRIMARY KEY, parcel_id INT NOT NULL, \
     FOREIGN KEY (parcel_id) REFERENCES parcel_box (id) ON DELETE CASCADE)",
];

pub(super) struct Market;

impl Market {
    pub(super) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        for table in TABLES {
            t.execute(table).await;
        }
        for rows in [
            "INSERT INTO buyer VALUES (1, 10), (2, 20)",
            "INSERT INTO purchase VALUES (11, 1), (12, 1), (21, 2)",
            "INSERT INTO item VALUES (111, 11), (112, 11), (121, 12), (211, 21)",
            "INSERT INTO remark VALUES (1, 1, 10), (2, 2, 20), (3, 1, NULL)",
            "INSERT INTO folder VALUES (1, NULL), (2, 1), (3, 2), (4, 2), (5, NULL)",
            "INSERT INTO shelf VALUES (1, 1), (2, 1)",
            "INSERT INTO volume VALUES (1, 1), (2, 1), (3, 2)",
            "INSERT INTO wagon VALUES (1, 1), (2, 2)",
            "INSERT INTO parcel_box VALUES (1, 1), (2, 2)",
            "INSERT INTO seal VALUES (1, 1), (2, 2)",
        ] {
            t.execute(rows).await;
        }
        t
    }
}

/// Summarizes each event as, for example, `delete Item 111`, in sequence order. Consecutive events
/// with the same operation and entity are sorted by key.
pub(super) fn event_summaries(events: &[Event]) -> Vec<String> {
    let mut summaries: Vec<String> = events
        .iter()
        .map(|event| {
            let model = event.payload["model"]
                .as_str()
                .unwrap()
                .trim_start_matches("shop.");
            format!("{} {model} {}", event.operation(), event.payload["pk"])
        })
        .collect();
    let kind = |text: &String| text.rsplit_once(' ').unwrap().0.to_owned();
    for group in summaries.chunk_by_mut(|one, next| kind(one) == kind(next)) {
        group.sort();
    }
    summaries
}

const BUYER_1_DELETE_EVENTS: [&str; 9] = [
    "delete Item 111",
    "delete Item 112",
    "delete Item 121",
    "delete Purchase 11",
    "delete Purchase 12",
    "update Remark 1",
    "update Remark 3",
    "delete Seal 1",
    "delete Buyer 1",
];

fn sorted(mut summaries: Vec<String>) -> Vec<String> {
    summaries.sort();
    summaries
}

fn assert_buyer_1_delete_events(events: &[Event]) {
    let summaries = event_summaries(events);
    let mut expected: Vec<String> = BUYER_1_DELETE_EVENTS.map(str::to_owned).to_vec();
    assert_eq!(summaries.last(), expected.last(), "{summaries:?}");
    let position_of = |text: &str| {
        summaries
            .iter()
            .position(|summary| summary.as_str() == text)
    };
    // A dependent row comes before its parent.
    assert!(
        position_of("delete Item 111") < position_of("delete Purchase 11"),
        "{summaries:?}"
    );
    expected.sort();
    assert_eq!(sorted(summaries), expected);
}

fn payload_of<'e>(events: &'e [Event], operation: &str, model: &str, key: i32) -> &'e Json {
    let is_match = |event: &&Event| {
        event.operation() == operation
            && event.payload["model"] == model
            && event.payload["pk"] == key
    };
    &events
        .iter()
        .find(is_match)
        .expect("the event was emitted")
        .payload
}

async fn folders(db: &impl ConnectionTrait) -> u64 {
    folder::Entity::find().count(db).await.unwrap()
}

#[on_every_backend]
async fn cascaded_deletes_are_emitted_before_their_parent_at_every_depth(t: Market) {
    let one = buyer::Entity::find_by_id(1)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        one.into_active_model()
            .delete(&t.db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    let events = t.take_events().await;
    assert_buyer_1_delete_events(&events);
    assert_eq!(
        payload_of(&events, "delete", "shop.Purchase", 11)["before"],
        json!({"id": 11, "buyer_id": 1})
    );
    let remark = payload_of(&events, "update", "shop.Remark", 1);
    assert_eq!(remark["changed"], json!(["buyer_id", "buyer_code"]));
    assert_eq!(
        remark["before"],
        json!({"id": 1, "buyer_id": 1, "buyer_code": 10})
    );
    assert_eq!(
        remark["after"],
        json!({"id": 1, "buyer_id": null, "buyer_code": null})
    );
    assert_eq!(t.count("item").await, 1);
}

#[on_every_backend]
async fn every_captured_delete_path_emits_the_cascade(t: Market) {
    let txn = t.db.begin().await.unwrap();
    buyer::Entity::delete_many()
        .filter(buyer::Column::Code.eq(10))
        .exec(&txn)
        .await
        .unwrap();
    txn.rollback().await.unwrap();
    assert_eq!(t.events().await, []);
    let txn = t.db.begin().await.unwrap();
    buyer::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_buyer_1_delete_events(&t.take_events().await);

    let db = Connection::new(t.db.clone());
    assert_eq!(
        sea_orm::Delete::many(buyer::Entity)
            .exec(&db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(
        sorted(event_summaries(&t.take_events().await)),
        [
            "delete Buyer 2",
            "delete Item 211",
            "delete Purchase 21",
            "delete Seal 2",
            "update Remark 2"
        ]
    );
}

#[on_every_backend]
async fn a_key_update_emits_events_for_the_dependent_rows(t: Market) {
    let moved = buyer::Entity::update_many()
        .col_expr(buyer::Column::Id, Expr::val(3))
        .filter(buyer::Column::Id.eq(2));
    // The foreign key of `wagon` has no ON UPDATE action, so it would reject the update.
    t.execute("DELETE FROM wagon WHERE id = 2").await;
    assert_eq!(moved.exec(&t.db).await.unwrap().rows_affected, 1);
    let events = t.take_events().await;
    assert_eq!(
        sorted(event_summaries(&events)),
        ["update Buyer 3", "update Purchase 21", "update Remark 2"]
    );
    let purchase = payload_of(&events, "update", "shop.Purchase", 21);
    assert_eq!(
        (&purchase["changed"], &purchase["after"]["buyer_id"]),
        (&json!(["buyer_id"]), &json!(3))
    );

    // A single-row update of a unique column that is not the primary key.
    let recoded = buyer::ActiveModel {
        id: Set(3),
        code: Set(30),
    };
    recoded.update(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(
        event_summaries(&events),
        ["update Remark 2", "update Buyer 3"]
    );
    assert_eq!(
        payload_of(&events, "update", "shop.Remark", 2)["after"]["buyer_code"],
        json!(30)
    );
    // Setting the same value does not cascade.
    buyer::ActiveModel {
        id: Set(3),
        code: Set(30),
    }
    .update(&t.db)
    .await
    .unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["update Buyer 3"]);
}

#[on_every_backend]
async fn deleting_a_self_referencing_tree_emits_each_row_once(t: Market) {
    folder::Entity::delete_many()
        .filter(folder::Column::Id.lte(2))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(
        sorted(event_summaries(&t.take_events().await)),
        [
            "delete Folder 1",
            "delete Folder 2",
            "delete Folder 3",
            "delete Folder 4"
        ]
    );
    // A row may refer to itself.
    t.execute("UPDATE folder SET parent_id = 5 WHERE id = 5")
        .await;
    folder::Entity::delete_by_id(5).exec(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Folder 5"]);
    assert_eq!(folders(&t.db).await, 0);
}

// InnoDB refuses this update:
// https://dev.mysql.com/doc/refman/8.4/en/create-table-foreign-keys.html
#[on_backends(postgres, sqlite)]
async fn a_row_that_refers_to_itself_follows_its_own_key(t: Market) {
    t.execute(
        "CREATE TABLE nest (id INT PRIMARY KEY, parent_id INT, \
             FOREIGN KEY (parent_id) REFERENCES nest (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    )
    .await;
    t.execute("INSERT INTO nest VALUES (4, 4), (5, 4)").await;
    nest::Entity::update_many()
        .col_expr(nest::Column::Id, 1.into())
        .filter(nest::Column::Id.eq(4))
        .exec(&t.db)
        .await
        .unwrap();
    let events = t.events().await;
    let last = events
        .iter()
        .rev()
        .find(|event| event.payload["pk"] == 1)
        .unwrap();
    assert_eq!(last.payload["after"]["parent_id"], 1, "{}", last.text);
    assert_eq!(last.payload["changed"], json!(["id", "parent_id"]));
    let child = payload_of(&events, "update", "shop.Nest", 5);
    assert_eq!(child["after"]["parent_id"], 1);
}

#[on_every_backend]
async fn a_parent_without_captured_operations_emits_its_dependent_rows(t: Market) {
    shelf::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Volume 1", "delete Volume 2"]
    );
    let other = shelf::Entity::find_by_id(2)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    other.into_active_model().delete(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
}

#[on_every_backend]
async fn a_capturing_connection_captures_cascades_from_uncaptured_tables(t: Market) {
    let db = Connection::new(t.db.clone());
    let delete = sea_orm::sea_query::Query::delete()
        .from_table("wagon")
        .and_where(Expr::cust("id = 1"))
        .take();
    assert_eq!(db.execute(&delete).await.unwrap().rows_affected(), 1);
    assert_eq!(event_summaries(&t.take_events().await), ["delete Seal 1"]);
    let txn = db.begin().await.unwrap();
    txn.execute(
        &sea_orm::sea_query::Query::delete()
            .from_table("parcel_box")
            .take(),
    )
    .await
    .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Seal 2"]);
}

#[on_every_backend]
async fn a_cascading_generic_delete_is_refused_on_a_plain_transaction(t: Market) {
    async fn remove<A: ActiveModelTrait + sea_orm::ActiveModelBehavior + Send>(
        db: &impl ConnectionTrait,
        row: A,
    ) -> Result<u64, DbErr> {
        Ok(row.delete(db).await?.rows_affected)
    }
    let row = |id| buyer::ActiveModel {
        id: Set(id),
        ..Default::default()
    };
    let txn = t.db.begin().await.unwrap();
    let error = remove(&txn, row(1)).await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    assert!(
        error.to_string().contains("hare_seaorm::Connection"),
        "{error}"
    );
    txn.rollback().await.unwrap();
    assert_eq!(t.events().await, []);
    assert_eq!(
        remove(&Connection::new(t.db.clone()), row(1))
            .await
            .unwrap(),
        1
    );
    assert_buyer_1_delete_events(&t.take_events().await);
    // No row refers to this buyer, so no event can be lost.
    t.execute("INSERT INTO buyer VALUES (4, 40)").await;
    let txn = t.db.begin().await.unwrap();
    assert_eq!(remove(&txn, row(4)).await.unwrap(), 1);
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Buyer 4"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failing_event_rolls_back_the_whole_cascade(t: Market) {
    t.execute("ALTER TABLE hare_outbox RENAME TO gone").await;
    let txn = t.db.begin().await.unwrap();
    buyer::Entity::delete_by_id(1).exec(&txn).await.unwrap_err();
    txn.commit().await.unwrap();
    assert_eq!((t.count("buyer").await, t.count("item").await), (2, 4));
}

#[on_every_backend]
async fn a_composite_foreign_key_is_matched_on_all_its_columns(t: Market) {
    let quote = if t.backend.is_mysql_family() {
        "`"
    } else {
        "\""
    };
    let row = format!("{quote}row{quote}");
    t.execute(&format!(
        "CREATE TABLE seat ({row} INT NOT NULL, number INT NOT NULL, PRIMARY KEY ({row}, number))"
    ))
    .await;
    t.execute(&format!(
        "CREATE TABLE ticket (id INT PRIMARY KEY, {row} INT, number INT, \
         FOREIGN KEY ({row}, number) \
         REFERENCES seat ({row}, number) ON DELETE SET NULL ON UPDATE CASCADE)"
    ))
    .await;
    t.execute("INSERT INTO seat VALUES (1, 1), (1, 2), (2, 1)")
        .await;
    t.execute("INSERT INTO ticket VALUES (1, 1, 1), (2, 1, 2), (3, 2, 1), (4, NULL, 1)")
        .await;
    let moved = seat::Entity::update_many()
        .col_expr(seat::Column::Number, Expr::val(7))
        .filter(seat::Column::Number.eq(2));
    moved.exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(
        event_summaries(&events),
        ["update Ticket 2", "update Seat {\"number\":7,\"row\":1}"]
    );
    assert_eq!(events[0].payload["changed"], json!(["number"]));
    seat::Entity::delete_by_id((1, 1))
        .exec(&t.db)
        .await
        .unwrap();
    let events = t.take_events().await;
    assert_eq!(
        event_summaries(&events),
        ["update Ticket 1", "delete Seat {\"number\":1,\"row\":1}"]
    );
    assert_eq!(
        events[0].payload["after"],
        json!({"id": 1, "row": null, "number": null})
    );
}

#[on_every_backend]
async fn a_cascade_to_a_primary_key_emits_the_new_key(t: TestDb) {
    // MySQL and MariaDB require both columns to have the same type.
    let wide = if t.backend.is_mysql_family() {
        "INT"
    } else {
        "BIGINT"
    };
    for sql in [
        "CREATE TABLE voyage (id INT PRIMARY KEY, code INT NOT NULL UNIQUE)",
        &format!(
            "CREATE TABLE cabin (voyage_id {wide} NOT NULL, number INT NOT NULL, \
             voyage_code INT NOT NULL UNIQUE, PRIMARY KEY (voyage_id, number), \
             FOREIGN KEY (voyage_id) REFERENCES voyage (id) ON UPDATE CASCADE, \
             FOREIGN KEY (voyage_code) REFERENCES voyage (code) ON UPDATE CASCADE)"
        ),
        "CREATE TABLE trunk (id INT PRIMARY KEY, cabin_code INT NOT NULL, \
             FOREIGN KEY (cabin_code) REFERENCES cabin (voyage_code) ON UPDATE CASCADE)",
        "INSERT INTO voyage VALUES (10, 100), (11, 110)",
        "INSERT INTO cabin VALUES (10, 1, 100), (11, 1, 110)",
        "INSERT INTO trunk VALUES (1, 100), (2, 110)",
    ] {
        t.execute(sql).await;
    }
    let update = |id: i32| voyage::Entity::update_many().filter(voyage::Column::Id.eq(id));
    let moved = update(10)
        .col_expr(voyage::Column::Id, Expr::val(20))
        .exec(&t.db)
        .await;
    assert_eq!(moved.unwrap().rows_affected, 1);
    let events = t.take_events().await;
    assert_eq!(
        event_summaries(&events),
        [
            "update Cabin {\"number\":1,\"voyage_id\":20}",
            "update Voyage 20"
        ]
    );
    assert_eq!(events[0].payload["changed"], json!(["voyage_id"]));

    // Two foreign keys update the same row, and another table refers to one of its columns.
    let both = update(20)
        .col_expr(voyage::Column::Id, Expr::val(30))
        .col_expr(voyage::Column::Code, Expr::val(300));
    assert_eq!(both.exec(&t.db).await.unwrap().rows_affected, 1);
    let events = t.take_events().await;
    assert_eq!(
        sorted(event_summaries(&events)),
        [
            "update Cabin {\"number\":1,\"voyage_id\":30}",
            "update Trunk 1",
            "update Voyage 30"
        ]
    );
    let cabin = events
        .iter()
        .find(|event| event.payload["model"] == "shop.Cabin")
        .unwrap();
    assert_eq!(
        cabin.payload["changed"],
        json!(["voyage_id", "voyage_code"])
    );
}

#[on_every_backend]
async fn deleting_an_uncaptured_tree_emits_its_captured_dependent_rows(t: TestDb) {
    for sql in [
        "CREATE TABLE category (id INT PRIMARY KEY, parent_id INT, \
         FOREIGN KEY (parent_id) REFERENCES category (id) ON DELETE CASCADE)",
        "CREATE TABLE product (id INT PRIMARY KEY, category_id INT NOT NULL, \
             FOREIGN KEY (category_id) REFERENCES category (id) ON DELETE CASCADE)",
        "INSERT INTO category VALUES (1, NULL), (2, 1), (3, 2), (4, NULL)",
        "INSERT INTO product VALUES (11, 1), (21, 2), (31, 3), (41, 4)",
    ] {
        t.execute(sql).await;
    }
    let db = Connection::new(t.db.clone());
    let delete = sea_orm::sea_query::Query::delete()
        .from_table("category")
        .and_where(Expr::cust("id <= 3"))
        .take();
    db.execute(&delete).await.unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        [
            "delete Product 11",
            "delete Product 21",
            "delete Product 31"
        ]
    );
    assert_eq!(
        (t.count("category").await, t.count("product").await),
        (1, 1)
    );
}

#[on_every_backend]
async fn deleting_a_tree_larger_than_a_chunk_emits_every_row(t: Market) {
    let leaves: Vec<String> = (101..=5_100).map(|id| format!("({id}, 1)")).collect();
    t.execute(&format!("INSERT INTO folder VALUES {}", leaves.join(", ")))
        .await;
    let db = Connection::new(t.db.clone());
    let deleted = sea_orm::Delete::many(folder::Entity)
        .exec(&db)
        .await
        .unwrap();
    assert_eq!(
        (folders(&t.db).await, t.count("hare_outbox").await),
        (0, 5_005)
    );
    if t.backend == Backend::Postgres {
        // PostgreSQL counts every row, because foreign key actions run after the statement.
        assert_eq!(deleted.rows_affected, 5_005);
    }
}

#[on_every_backend]
async fn foreign_keys_are_queried_only_if_a_write_may_trigger_one(t: Market) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let lookups = || {
        statements
            .take_all()
            .iter()
            .filter(|sql| is_about_foreign_keys(sql))
            .count()
    };
    folder::Entity::delete_by_id(4).exec(&db).await.unwrap();
    folder::ActiveModel {
        id: Set(2),
        parent_id: Set(None),
    }
    .update(&db)
    .await
    .unwrap();
    assert!(lookups() > 0);
    // A single-statement update of a non-key column checks for foreign keys itself. Otherwise the
    // table's indexes decide whether a lookup is needed, and MariaDB has an index on this column.
    folder::ActiveModel {
        id: Set(2),
        parent_id: Set(Some(1)),
    }
    .update(&db)
    .await
    .unwrap();
    let max_lookups = match t.backend {
        Backend::Postgres => 0,
        Backend::MariaDb | Backend::MySql => 5,
        // The second lookup is for triggers.
        Backend::Sqlite => 2,
    };
    assert!(lookups() <= max_lookups);
    folder::Entity::delete_by_id(3).exec(&db).await.unwrap();
    // Other tests change tables on the same MariaDB server, which forces a reload: the version, two
    // lists and the version again; or only the lists. MySQL has no version: it checks for
    // referrers, then reads the two lists.
    let expected: &[usize] = match t.backend {
        Backend::MariaDb => &[1, 2, 3, 4],
        Backend::MySql => &[3],
        _ => &[1],
    };
    let lookups = lookups();
    assert!(expected.contains(&lookups), "{lookups}");
}

#[on_every_backend]
async fn a_new_foreign_key_takes_effect_immediately(t: Market) {
    shelf::Entity::delete_by_id(2).exec(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
    t.execute("DROP TABLE volume").await;
    t.execute(
        "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT, \
         FOREIGN KEY (shelf_id) REFERENCES shelf (id) ON DELETE SET NULL)",
    )
    .await;
    t.execute("INSERT INTO volume VALUES (7, 1)").await;
    let nullable = shelf::Entity::delete_by_id(1).exec(&t.db).await;
    // The entity declares the column as not nullable, so the read fails and no event is lost.
    nullable.unwrap_err();
    assert_eq!(
        (t.count("shelf").await, t.count("hare_outbox").await),
        (1, 0)
    );
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn references_to_a_column_are_tracked_per_database_and_stay_current(t: TestDb) {
    let twin = t.twin().await;
    build_station(&t, false).await;
    build_station(&twin, true).await;
    assert_eq!(recode(&t, 20).await, ["update Station 1"]);
    assert_eq!(
        recode(&twin, 20).await,
        ["update Halt 1", "update Station 1"]
    );
    t.execute(CREATE_HALT).await;
    t.execute("INSERT INTO halt VALUES (1, 20)").await;
    assert_eq!(recode(&t, 30).await, ["update Halt 1", "update Station 1"]);
    t.execute("DROP TABLE halt").await;
    assert_eq!(recode(&t, 40).await, ["update Station 1"]);
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn every_update_path_detects_a_referenced_column(t: TestDb) {
    build_station(&t, true).await;
    let both = ["update Halt 1", "update Station 1"];
    let txn = t.db.begin().await.unwrap();
    let many = station::Entity::update_many().col_expr(station::Column::Code, 20.into());
    assert_eq!(many.exec(&txn).await.unwrap().rows_affected, 1);
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), both);
    let portable = portable_station::ActiveModel {
        id: Set(1),
        code: Set(30),
    };
    portable.update_without_returning(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), both);
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    ActiveModelTrait::update(
        station::ActiveModel {
            id: Set(1),
            code: Set(40),
        },
        &capturing,
    )
    .await
    .unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), both);

    let conflict = OnConflict::column(station::Column::Id)
        .update_column(station::Column::Code)
        .to_owned();
    let upsert = station::Entity::insert(station::ActiveModel {
        id: Set(1),
        code: Set(50),
    })
    .on_conflict(conflict);
    let error = upsert.exec(&t.db).await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    let missing = station::ActiveModel {
        id: Set(9),
        code: Set(50),
    }
    .update(&t.db)
    .await;
    assert_eq!(missing, Err(DbErr::RecordNotUpdated));
    assert_eq!((t.events().await, t.count("station").await), (vec![], 1));
}

#[on_every_backend]
async fn a_callback_is_called_once_per_statement_and_entity(t: TestDb) {
    for sql in [
        "CREATE TABLE team (id INT PRIMARY KEY, size INT NOT NULL)",
        "CREATE TABLE player (id INT PRIMARY KEY, team_id INT NOT NULL, rival_id INT, \
         FOREIGN KEY (team_id) REFERENCES team (id) ON DELETE CASCADE, \
         FOREIGN KEY (rival_id) REFERENCES team (id) ON DELETE SET NULL)",
        "INSERT INTO team VALUES (1, 2), (2, 2)",
        "INSERT INTO player VALUES (1, 1, NULL), (2, 1, 2), (3, 2, 1), (4, 2, NULL)",
    ] {
        t.execute(sql).await;
    }
    let new = (11..=60).map(|id| team::ActiveModel {
        id: Set(id),
        size: Set(0),
    });
    team::Entity::insert_many(new)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let events = t.take_events().await;
    assert_eq!((events.len(), calls(&events)), (50, 1));

    team::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(calls(&events), 2);
    assert_eq!(events.last().unwrap().payload["model"], "shop.Team");
    assert_eq!(
        sorted(event_summaries(&events)),
        [
            "delete Player 1",
            "delete Player 2",
            "delete Team 1",
            "update Player 3"
        ]
    );
    let rest = team::Entity::find_by_id(2)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    rest.into_active_model().delete(&t.db).await.unwrap();
    assert_eq!(calls(&t.take_events().await), 2);
}

#[on_every_backend]
async fn a_callback_is_called_once_for_a_self_referencing_tree(t: TestDb) {
    for table in ["branch", "leaf"] {
        let key = format!("FOREIGN KEY (parent_id) REFERENCES {table} (id) ON DELETE CASCADE");
        t.execute(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY, parent_id INT, {key})"
        ))
        .await;
        t.execute(&format!(
            "INSERT INTO {table} VALUES (1, NULL), (2, 1), (3, 2), (4, 2)"
        ))
        .await;
    }
    branch::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(calls(&events), 1);
    assert_eq!(
        event_summaries(&events),
        [
            "delete Branch 1",
            "delete Branch 2",
            "delete Branch 3",
            "delete Branch 4"
        ]
    );
    let keys: Vec<_> = events
        .iter()
        .map(|event| event.payload["pk"].as_i64())
        .collect();
    assert_eq!(
        keys[2..],
        [Some(2), Some(1)],
        "a dependent row comes before its parent"
    );
    leaf::Entity::delete_many()
        .filter(leaf::Column::Id.eq(1))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(t.event().await.payload, json!(4));
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_child_inserted_while_its_parent_is_deleted_is_not_missed(t: Market) {
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    buyer::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    let db = t.db.clone();
    let late = tokio::spawn(async move {
        purchase::ActiveModel {
            id: Set(13),
            buyer_id: Set(1),
        }
        .insert(&db)
        .await
    });
    until_someone_waits_for_a_lock(&t).await;
    txn.commit().await.unwrap();
    late.await.unwrap().unwrap_err();
    assert_buyer_1_delete_events(&t.take_events().await);

    // In the opposite order, the delete waits and then emits an event for the new child.
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    purchase::ActiveModel {
        id: Set(22),
        buyer_id: Set(2),
    }
    .insert(&txn)
    .await
    .unwrap();
    let db = t.db.clone();
    let delete = tokio::spawn(async move { buyer::Entity::delete_by_id(2).exec(&db).await });
    until_someone_waits_for_a_lock(&t).await;
    txn.commit().await.unwrap();
    delete.await.unwrap().unwrap();
    let summaries = event_summaries(&t.take_events().await);
    assert_eq!(summaries[0], "insert Purchase 22");
    assert!(
        summaries.contains(&"delete Purchase 22".to_owned()),
        "{summaries:?}"
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn disabled_foreign_key_checks_emit_no_cascade_events(t: Market) {
    let txn = t.db.begin().await.unwrap();
    txn.execute_unprepared(match t.backend {
        Backend::Postgres => "SET LOCAL session_replication_role = replica",
        _ => "SET foreign_key_checks = 0",
    })
    .await
    .unwrap();
    shelf::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    if t.backend.is_mysql_family() {
        txn.execute_unprepared("SET foreign_key_checks = 1")
            .await
            .unwrap();
    }
    txn.commit().await.unwrap();
    assert_eq!((t.events().await, t.count("volume").await), (vec![], 3));
}

// InnoDB refuses such a table.
#[on_backends(postgres, sqlite)]
async fn set_default_emits_an_update_event(t: Market) {
    t.execute("INSERT INTO shelf VALUES (0, 0)").await;
    t.execute("DROP TABLE volume").await;
    t.execute(
        "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL DEFAULT 0 \
         REFERENCES shelf (id) ON DELETE SET DEFAULT)",
    )
    .await;
    t.execute("INSERT INTO volume VALUES (1, 1), (2, 2)").await;
    shelf::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(event_summaries(&events), ["update Volume 1"]);
    assert_eq!(events[0].payload["after"]["shelf_id"], json!(0));
}

#[on_backends(postgres)]
async fn a_cascade_is_followed_across_schemas(t: Market) {
    t.execute("CREATE SCHEMA venues").await;
    t.execute("CREATE TABLE venues.hall (id INT PRIMARY KEY)")
        .await;
    t.execute("CREATE TABLE hall (id INT PRIMARY KEY)").await;
    t.execute(
        "CREATE TABLE show (id INT PRIMARY KEY, hall_id INT NOT NULL \
         REFERENCES venues.hall (id) ON DELETE CASCADE)",
    )
    .await;
    t.execute(
        "CREATE TABLE venues.show (id INT PRIMARY KEY, hall_id INT NOT NULL \
         REFERENCES hall (id) ON DELETE CASCADE)",
    )
    .await;
    t.execute("INSERT INTO venues.hall VALUES (1)").await;
    t.execute("INSERT INTO show VALUES (5, 1)").await;
    hall::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Show 5", "delete Hall 1"]
    );
}

#[on_backends(postgres18)]
async fn a_not_enforced_foreign_key_emits_no_cascade_events(t: Market) {
    t.execute("DROP TABLE volume").await;
    t.execute(
        "CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL \
         REFERENCES shelf (id) ON DELETE CASCADE NOT ENFORCED)",
    )
    .await;
    t.execute("INSERT INTO volume VALUES (1, 1)").await;
    // Deletes of `shelf` are not captured, so this uses the multi-statement strategy.
    shelf::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(
        (
            event_summaries(&t.take_events().await),
            t.count("volume").await
        ),
        (vec![], 1)
    );
}

#[on_backends(sqlite)]
async fn a_reference_to_a_rowid_is_compared_as_a_number(t: TestDb) {
    t.execute(
        "CREATE TABLE shelf (id INTEGER PRIMARY KEY, room INT); \
         CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT, \
            untyped REFERENCES shelf ON DELETE CASCADE); \
         INSERT INTO shelf VALUES (1, 1), (2, 1); \
         INSERT INTO volume VALUES (1, 0, 1), (2, 0, '1'), (3, 0, '2')",
    )
    .await;
    shelf::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(t.count("volume").await, 1);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Volume 1", "delete Volume 2"]
    );
}
