//! A backfill emits an event for each existing row.

use std::collections::BTreeMap;

use hare_seaorm::capture::{Operation, backfill};
use hare_seaorm::inbox::ReceivedChange;

use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::{Event, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{
    ColumnTrait, ConnectionTrait, EntityTrait, QueryFilter, Schema, Set, TransactionTrait,
    Unchanged,
};
use serde_json::{Value as Json, json};

use super::{keys, new_line, new_widget};

use widget::both::{Column, Entity, Model};

/// Inserts widgets with the sizes 1 to `count`. Emits no events.
async fn insert_widgets(t: &TestDb, count: i32) {
    let rows = (1..=count).map(|size| new_widget("nut", size));
    sea_orm::Insert::many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
}

/// Returns the rows that a consumer has after it applies these events.
fn replayed(events: &[Event]) -> BTreeMap<i64, Json> {
    let mut rows = BTreeMap::new();
    for event in events {
        let key = event.payload["pk"].as_i64().unwrap();
        match event.operation() {
            "delete" => drop(rows.remove(&key)),
            _ => drop(rows.insert(key, event.payload["after"].clone())),
        }
    }
    rows
}

async fn stored(t: &TestDb) -> BTreeMap<i64, Json> {
    let rows = Entity::find().all(&t.db).await.unwrap();
    let image =
        |row: Model| json!({"id": row.id, "name": row.name, "size": row.size, "note": row.note});
    rows.into_iter()
        .map(|row| (row.id.into(), image(row)))
        .collect()
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_backfill_emits_a_snapshot_of_each_row_in_key_order(t: Shop) {
    insert_widgets(&t, 5).await;
    let mut progress = Vec::new();
    let emitted = backfill::<Entity>(&t.db)
        .batch_size(2)
        .on_progress(|so_far| progress.push((so_far.rows(), so_far.last())))
        .await;
    assert_eq!(emitted.unwrap(), 5);
    assert_eq!(progress, [(2, 2), (4, 4), (5, 5)]);
    let events = t.take_events().await;
    assert_eq!(keys(&events), [1, 2, 3, 4, 5].map(Json::from));
    assert_eq!(replayed(&events), stored(&t).await);
    assert_eq!(
        (events[0].topic.as_str(), events[0].operation()),
        ("shop.widget.snapshot", "snapshot")
    );
    assert_eq!(
        (&events[0].payload["before"], &events[0].payload["changed"]),
        (&Json::Null, &Json::Null)
    );

    let change: ReceivedChange<Json> = serde_json::from_str(&events[0].text).unwrap();
    assert_eq!(
        (
            change.operation,
            change.is_snapshot,
            change.pk::<i32>().unwrap()
        ),
        (Operation::Insert, true, 1)
    );

    // A snapshot has the same ordering key as the row's other events.
    let grown = widget::both::ActiveModel {
        id: Unchanged(1),
        size: Set(9),
        ..Default::default()
    };
    grown.update(&t.db).await.unwrap();
    assert_eq!(t.event().await.ordering_key, events[0].ordering_key);
}

#[on_every_backend]
async fn a_backfill_accepts_filters_a_topic_and_a_checkpoint(t: Shop) {
    insert_widgets(&t, 9).await;
    let emitted = backfill::<widget::keys::Entity>(&t.db)
        .filter(widget::keys::Column::Size.gt(2))
        .filter(widget::keys::Column::Size.ne(6))
        .topic("search.widget")
        .after(4)
        .rows_per_second(100_000)
        .await;
    assert_eq!(emitted.unwrap(), 4);
    let events = t.take_events().await;
    assert_eq!(keys(&events), [5, 7, 8, 9].map(Json::from));
    assert!(
        events
            .iter()
            .all(|event| event.topic == "search.widget" && event.payload.get("after").is_none())
    );
}

#[on_every_backend]
async fn composite_keys_are_scanned_in_order(t: Shop) {
    let lines = [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2), (3, 1)];
    let new = lines.map(|(order_id, number)| new_line(order_id, number, "nut"));
    sea_orm::Insert::many(new)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let mut last = None;
    let emitted = backfill::<line::Entity>(&t.db)
        .batch_size(2)
        .after((1, 1))
        .on_progress(|so_far| last = Some(so_far.last()));
    assert_eq!(emitted.await.unwrap(), 5);
    assert_eq!(last, Some((3, 1)));
    let events = t.take_events().await;
    let expected = lines[1..]
        .iter()
        .map(|(order_id, number)| json!({"order_id": order_id, "number": number}));
    assert_eq!(keys(&events), expected.collect::<Vec<_>>());
}

#[on_every_backend]
async fn replaying_the_events_yields_the_stored_rows_despite_concurrent_writes(t: Shop) {
    insert_widgets(&t, 40).await;
    let db = t.another_pool(4).await;
    let write = async |from: i32| {
        for round in 0..40 {
            let id = (from + round * 7) % 40 + 1;
            let grown = Entity::update_many()
                .col_expr(Column::Size, Expr::val(100 * from + round))
                .filter(Column::Id.eq(id));
            grown.exec(&db).await.unwrap();
            if round % 5 == from {
                Entity::delete_by_id(id).exec(&db).await.unwrap();
                new_widget("new", round).insert(&db).await.unwrap();
            }
        }
    };
    let run_backfill = async {
        backfill::<Entity>(&db).batch_size(3).await.unwrap();
    };
    tokio::join!(write(0), write(1), run_backfill);
    assert_eq!(replayed(&t.events().await), stored(&t).await);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_backfill_rejects_a_transaction_and_an_overlong_topic(t: Shop) {
    insert_widgets(&t, 1).await;
    let plain = t.db.begin().await.unwrap();
    let error = backfill::<Entity>(&plain).await.unwrap_err().to_string();
    assert!(
        error.contains("a backfill of `shop.Widget` in a transaction")
            && error.contains("pass the pool instead"),
        "{error}"
    );
    plain.rollback().await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    backfill::<Entity>(&capturing).await.unwrap_err();
    capturing.rollback().await.unwrap();
    let too_long = backfill::<Entity>(&t.db)
        .topic("t".repeat(256))
        .await
        .unwrap_err()
        .to_string();
    assert!(too_long.contains("the topic"), "{too_long}");
    assert_eq!(t.events().await, []);
}

// SQLite locks no rows.
#[on_backends(postgres, mariadb, mysql)]
async fn a_backfill_holds_no_row_locks_while_it_waits_for_a_row(t: Shop) {
    insert_widgets(&t, 3).await;
    let other = t.db.begin().await.unwrap();
    let set = |id: i32| {
        sea_orm::Update::many(Entity)
            .col_expr(Column::Note, Expr::val("theirs"))
            .filter(Column::Id.eq(id))
    };
    set(2).exec(&other).await.unwrap();
    let (emitted, ()) = tokio::join!(async { backfill::<Entity>(&t.db).await.unwrap() }, async {
        until_someone_waits_for_a_lock(&t).await;
        // These updates would deadlock if the backfill held locks on their rows.
        set(1).exec(&other).await.unwrap();
        set(3).exec(&other).await.unwrap();
        other.commit().await.unwrap();
    },);
    assert_eq!(emitted, 3);
    let events = t.take_events().await;
    assert_eq!(keys(&events), [1, 3, 2].map(Json::from));
    assert_eq!(events[2].payload["after"]["note"], "theirs");
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_row_deleted_while_the_backfill_waits_for_it_emits_no_event(t: Shop) {
    insert_widgets(&t, 2).await;
    let other = t.db.begin().await.unwrap();
    sea_orm::Delete::many(Entity)
        .filter(Column::Id.eq(1))
        .exec(&other)
        .await
        .unwrap();
    let (emitted, ()) = tokio::join!(async { backfill::<Entity>(&t.db).await.unwrap() }, async {
        until_someone_waits_for_a_lock(&t).await;
        other.commit().await.unwrap();
    },);
    assert_eq!(emitted, 1);
    assert_eq!(keys(&t.take_events().await), [json!(2)]);
}

mod berth {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "berth_kind")]
    pub enum Kind {
        #[sea_orm(string_value = "pending")]
        Pending,
        #[sea_orm(string_value = "active")]
        Active,
    }

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "berth")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub kind: Kind,
        #[sea_orm(primary_key, auto_increment = false)]
        pub number: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

// MariaDB sorts enum values in declaration order, but compares them as text.
#[on_every_backend]
async fn a_key_with_an_enum_column_is_scanned_completely(t: Shop) {
    let schema = Schema::new(t.db.get_database_backend());
    for kind in schema.create_enum_from_entity(berth::Entity) {
        t.db.execute(&kind).await.unwrap();
    }
    t.db.execute(&schema.create_table_from_entity(berth::Entity))
        .await
        .unwrap();
    let berths = [berth::Kind::Pending, berth::Kind::Active]
        .into_iter()
        .flat_map(|kind| (1..=3).map(move |number| (kind, number)));
    let new = berths.map(|(kind, number)| berth::ActiveModel {
        kind: Set(kind),
        number: Set(number),
    });
    sea_orm::Insert::many(new)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(
        backfill::<berth::Entity>(&t.db)
            .batch_size(2)
            .await
            .unwrap(),
        6
    );
    let emitted_keys: std::collections::BTreeSet<String> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["pk"].to_string())
        .collect();
    assert_eq!(emitted_keys.len(), 6);
}
