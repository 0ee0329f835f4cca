//! `update_each`, which atomically updates many rows with different values, and `insert_select`.

use hare_seaorm::capture::{insert_select, update_each};
use hare_seaorm_tests::shop::hooked::{self, hooks_of};
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, Query, SelectStatement};
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, EntityTrait, MockDatabase, NotSet, Set, TransactionTrait,
    Unchanged,
};
use serde_json::json;

use super::{event_summaries, image, keys, named, new_line, new_part, operations, part};

use widget::both::{ActiveModel, Column, Entity};

async fn insert_five_widgets(t: &TestDb) {
    let rows = [1, 2, 3, 4, 5].map(|size| named::<ActiveModel>("nut", size));
    Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    t.take_events().await;
}

fn resized(id: i32, size: i32) -> ActiveModel {
    ActiveModel {
        id: Unchanged(id),
        size: Set(size),
        ..Default::default()
    }
}

/// Selects the lines of order 1, with their order id changed to 11.
fn copied() -> SelectStatement {
    Query::select()
        .expr(Expr::col(line::Column::OrderId).add(10))
        .columns([
            line::Column::Number,
            line::Column::Product,
            line::Column::Quantity,
        ])
        .from(line::Entity)
        .and_where(Expr::col(line::Column::OrderId).eq(1))
        .take()
}

const LINE: [line::Column; 4] = [
    line::Column::OrderId,
    line::Column::Number,
    line::Column::Product,
    line::Column::Quantity,
];

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn each_row_gets_its_own_values_and_emits_its_own_event(t: Shop) {
    insert_five_widgets(&t).await;
    let rows = update_each(&t.db, [resized(4, 40), resized(2, 20), resized(4, 44)])
        .await
        .unwrap();
    let sizes: Vec<_> = rows
        .iter()
        .map(|row| (row.id, row.size, row.name.as_str()))
        .collect();
    assert_eq!(sizes, [(4, 40, "nut"), (2, 20, "nut"), (4, 44, "nut")]);
    assert_eq!(
        event_summaries(&t.take_events().await),
        [
            (
                "update",
                json!(4),
                json!(["size"]),
                image(4, "nut", 4),
                image(4, "nut", 40)
            ),
            (
                "update",
                json!(2),
                json!(["size"]),
                image(2, "nut", 2),
                image(2, "nut", 20)
            ),
            (
                "update",
                json!(4),
                json!(["size"]),
                image(4, "nut", 40),
                image(4, "nut", 44)
            ),
        ]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_missing_row_rolls_back_all_updates(t: Shop) {
    insert_five_widgets(&t).await;
    let models = || {
        [
            resized(1, 10),
            resized(2, 20),
            resized(77, 1),
            resized(4, 40),
            resized(5, 50),
        ]
    };
    let error = update_each(&t.db, models()).await.unwrap_err();
    assert!(matches!(error, DbErr::RecordNotUpdated), "{error:?}");
    assert_eq!(t.take_events().await, []);
    assert_eq!(t.count("widget WHERE size > 5").await, 0);

    // In a transaction, the other writes are kept.
    let plain = t.db.begin().await.unwrap();
    resized(3, 30).update(&plain).await.unwrap();
    let error = update_each(&plain, models()).await.unwrap_err();
    assert!(matches!(error, DbErr::RecordNotUpdated), "{error:?}");
    update_each(&plain, [resized(5, 50)]).await.unwrap();
    plain.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    update_each(&capturing, models()).await.unwrap_err();
    update_each(&capturing, [resized(4, 40)]).await.unwrap();
    capturing.commit().await.unwrap();
    let after: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["after"]["size"].clone())
        .collect();
    assert_eq!(after, [json!(30), json!(50), json!(40)]);
    assert_eq!(t.count("widget WHERE size > 5").await, 3);
}

#[on_every_backend]
async fn a_constraint_violation_rolls_back_all_updates(t: Shop) {
    t.create_table(part::Entity).await;
    for code in ["a", "b", "c"] {
        new_part(code, 1).insert(&t.db).await.unwrap();
    }
    t.take_events().await;
    let coded = |id, code: &str| part::ActiveModel {
        id: Unchanged(id),
        code: Set(code.to_owned()),
        stock: NotSet,
    };
    let error = update_each(&t.db, [coded(1, "d"), coded(2, "e"), coded(3, "d")])
        .await
        .unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    assert_eq!(t.take_events().await, []);
    assert_eq!(t.count("part WHERE code IN ('a', 'b', 'c')").await, 3);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_model_without_changes_emits_no_event(t: Shop) {
    insert_five_widgets(&t).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    assert_eq!(
        update_each(&db, Vec::<ActiveModel>::new()).await.unwrap(),
        []
    );
    assert_eq!(statements.take(), Vec::<String>::new());
    let unset = ActiveModel {
        id: Unchanged(2),
        ..Default::default()
    };
    let rows = update_each(&db, [unset, resized(3, 30)]).await.unwrap();
    assert_eq!((rows[0].size, rows[1].size), (2, 30));
    assert_eq!(t.event().await.payload["pk"], json!(3));
}

#[on_every_backend]
async fn hooks_run_for_each_model_in_the_callers_task(t: Shop) {
    let names = |names: [&str; 2]| {
        [(1, names[0].to_owned()), (2, names[1].to_owned())].map(|(id, name)| hooked::ActiveModel {
            id: Set(id),
            name: Set(name),
        })
    };
    hooked::Entity::insert_many(names(["nut", "bolt"]))
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    t.take_events().await;
    let (rows, ran) = hooks_of(update_each(&t.db, names([" a", " b"]))).await;
    rows.unwrap();
    assert_eq!(
        ran,
        [
            "before_save false",
            "after_save false a",
            "before_save false",
            "after_save false b"
        ]
    );
    assert_eq!(operations(&t.take_events().await), ["update"; 2]);
    // An error from a hook rolls back all updates.
    for round in ["pool", "transaction"] {
        let transaction = hare_seaorm::begin(&t.db).await.unwrap();
        let (rows, ran) = match round {
            "pool" => {
                transaction.rollback().await.unwrap();
                hooks_of(update_each(&t.db, names(["c", "refuse"]))).await
            }
            _ => {
                let done = hooks_of(update_each(&transaction, names(["c", "refuse"]))).await;
                transaction.commit().await.unwrap();
                done
            }
        };
        rows.unwrap_err();
        assert_eq!(ran.len(), 4, "{ran:?}");
        assert_eq!(t.take_events().await, []);
        let kept = hooked::Entity::find().all(&t.db).await.unwrap();
        assert!(
            kept.iter().all(|row| row.name == "a" || row.name == "b"),
            "{kept:?}"
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn uncaptured_updates_are_atomic_too(t: Shop) {
    insert_five_widgets(&t).await;
    let resized = |id, size| widget::deletes::ActiveModel {
        id: Unchanged(id),
        size: Set(size),
        ..Default::default()
    };
    update_each(&t.db, [resized(1, 10), resized(77, 1)])
        .await
        .unwrap_err();
    assert_eq!(t.count("widget WHERE size = 10").await, 0);
    assert_eq!(
        update_each(&t.db, [resized(1, 10), resized(2, 20)])
            .await
            .unwrap()
            .len(),
        2
    );
    assert_eq!(t.count("widget WHERE size >= 10").await, 2);
    assert_eq!(t.take_events().await, []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_select_is_inserted_with_an_event_for_each_row(t: Shop) {
    line::Entity::insert_many([
        new_line(1, 1, "nut"),
        new_line(1, 2, "bolt"),
        new_line(2, 1, "nail"),
    ])
    .exec_without_returning(&t.db)
    .await
    .unwrap();
    t.take_events().await;
    let transaction = t.db.begin().await.unwrap();
    assert_eq!(
        insert_select::<line::Entity, _>(&transaction, LINE, copied())
            .await
            .unwrap(),
        2
    );
    transaction.rollback().await.unwrap();
    assert_eq!(t.take_events().await, []);
    assert_eq!(
        insert_select::<line::Entity, _>(&t.db, LINE, copied())
            .await
            .unwrap(),
        2
    );
    let mut after: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["after"].clone())
        .collect();
    after.sort_by_key(|after| after["number"].to_string());
    assert_eq!(
        after,
        [
            json!({"order_id": 11, "number": 1, "product": "nut", "quantity": 1}),
            json!({"order_id": 11, "number": 2, "product": "bolt", "quantity": 1}),
        ]
    );
    // A second run conflicts with the existing keys, so it inserts nothing.
    let error = insert_select::<line::Entity, _>(&t.db, LINE, copied())
        .await
        .unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    assert_eq!(t.take_events().await, []);
    assert_eq!(t.count("order_line").await, 5);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_select_of_no_rows_inserts_none(t: Shop) {
    assert_eq!(
        insert_select::<line::Entity, _>(&t.db, LINE, copied())
            .await
            .unwrap(),
        0
    );
    assert_eq!(t.take_events().await, []);
}

#[on_backends(sqlite)]
async fn a_select_of_too_few_values_is_refused(t: Shop) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let one = Query::select()
        .column(line::Column::Number)
        .from(line::Entity)
        .take();
    let error = insert_select::<line::Entity, _>(&db, LINE, one)
        .await
        .unwrap_err();
    let message = hare_seaorm::Error::find(&error).unwrap().to_string();
    assert!(message.contains("shop.Line"), "{message}");
    assert_eq!(statements.take(), Vec::<String>::new());
}

#[on_every_backend]
async fn an_uncaptured_insert_select_runs_only_seaorms_statement(t: Shop) {
    insert_five_widgets(&t).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    type Column = widget::deletes::Column;
    let select = Query::select()
        .column(Column::Name)
        .expr(Expr::col(Column::Size).add(10))
        .from(widget::deletes::Entity)
        .take();
    let columns = [Column::Name, Column::Size];
    assert_eq!(
        insert_select::<widget::deletes::Entity, _>(&db, columns, select)
            .await
            .unwrap(),
        5
    );
    assert_eq!(statements.take().len(), 1);
    assert_eq!(t.count("widget WHERE size > 10").await, 5);
    assert_eq!(t.take_events().await, []);
}

#[on_backends(postgres, sqlite)]
async fn insert_select_events_have_the_generated_keys(t: Shop) {
    insert_five_widgets(&t).await;
    let select = Query::select()
        .column(Column::Name)
        .expr(Expr::col(Column::Size).add(10))
        .from(Entity)
        .take();
    assert_eq!(
        insert_select::<Entity, _>(&t.db, [Column::Name, Column::Size], select)
            .await
            .unwrap(),
        5
    );
    let mut keys = keys(&t.take_events().await);
    keys.sort_by_key(|key| key.as_i64());
    assert_eq!(keys, [6, 7, 8, 9, 10].map(|key| json!(key)));
}

#[on_backends(mariadb, mysql)]
async fn a_select_without_the_key_is_refused_before_anything_is_written(t: Shop) {
    insert_five_widgets(&t).await;
    let select = Query::select()
        .column(Column::Name)
        .column(Column::Size)
        .from(Entity)
        .take();
    let error = insert_select::<Entity, _>(&t.db, [Column::Name, Column::Size], select)
        .await
        .unwrap_err();
    let message = hare_seaorm::Error::find(&error).unwrap().to_string();
    assert!(
        message.contains("shop.Widget")
            && message.contains("from a SELECT without the primary key"),
        "{message}"
    );
    assert_eq!(t.count("widget").await, 5);
    assert_eq!(t.take_events().await, []);
}

#[tokio::test]
async fn update_each_runs_only_seaorms_updates_on_a_mock_connection() {
    let row = |size| widget::both::Model {
        id: 1,
        name: "nut".to_owned(),
        size,
        note: None,
    };
    let db = MockDatabase::new(DbBackend::Postgres)
        .append_query_results([[row(2)], [row(3)]])
        .into_connection();
    assert!(db.is_mock_connection());
    update_each(&db, [resized(1, 2), resized(1, 3)])
        .await
        .unwrap();
    assert_eq!(db.into_transaction_log().len(), 2);
}
