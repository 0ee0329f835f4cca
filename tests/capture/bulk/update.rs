use hare_seaorm::Connection;
use hare_seaorm_tests::shop::{line, plain, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, Order, Query};
use sea_orm::{ColumnTrait, DbErr, EntityTrait, QueryFilter, QueryTrait, Set, TransactionTrait};
use serde_json::json;

use super::{event_summaries, image, keys, named, new_line, operations};

use widget::both::Entity;
type Column = widget::both::Column;

/// An entity whose rows are read before an update, on every database.
mod booth {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "booth")]
    #[hare(capture(app = "shop", payload = "before_and_after", strategy = "portable"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub hall: i64,
        #[sea_orm(primary_key, auto_increment = false)]
        pub number: i64,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

macro_rules! insert_widgets {
    ($t:expr, $module:ident, $sizes:expr) => {{
        let rows = $sizes.map(|size| named::<widget::$module::ActiveModel>("nut", size));
        widget::$module::Entity::insert_many(rows)
            .exec_without_returning(&$t.db)
            .await
            .unwrap();
        $t.take_events().await;
    }};
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn each_matched_row_emits_an_event_even_if_it_is_unchanged(t: Shop) {
    insert_widgets!(t, both, [1, 2, 3]);
    let update = Entity::update_many()
        .col_expr(Column::Size, Expr::val(2))
        .filter(Column::Size.gte(2));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 2);
    let events = t.take_events().await;
    assert_eq!(
        event_summaries(&events),
        [
            (
                "update",
                json!(2),
                json!(["size"]),
                image(2, "nut", 2),
                image(2, "nut", 2)
            ),
            (
                "update",
                json!(3),
                json!(["size"]),
                image(3, "nut", 3),
                image(3, "nut", 2)
            ),
        ]
    );
    let none = Entity::update_many()
        .col_expr(Column::Size, Expr::val(2))
        .filter(Column::Size.eq(77));
    assert_eq!(none.exec(&t.db).await.unwrap().rows_affected, 0);
    assert_eq!(t.take_events().await, []);
}

#[on_every_backend]
async fn events_have_the_stored_results_of_expressions_and_subqueries(t: Shop) {
    insert_widgets!(t, both, [1, 2, 3]);
    plain::ActiveModel {
        name: Set("2".to_owned()),
        ..Default::default()
    }
    .insert_plain(&t)
    .await;
    let update = Entity::update_many()
        .col_expr(Column::Size, Expr::col(Column::Size).mul(10))
        .set(widget::both::ActiveModel {
            note: Set(Some("x".to_owned())),
            ..Default::default()
        })
        .filter(
            Column::Id.in_subquery(
                Query::select()
                    .expr(Expr::col(plain::Column::Id).add(1))
                    .from(plain::Entity)
                    .take(),
            ),
        );
    update.exec(&t.db).await.unwrap();
    let event = t.event().await;
    assert_eq!(event.payload["changed"], json!(["size", "note"]));
    assert_eq!(
        (
            &event.payload["before"]["size"],
            &event.payload["after"]["size"]
        ),
        (&json!(2), &json!(20))
    );
    assert_eq!(event.payload["after"]["note"], json!("x"));
}

#[on_every_backend]
async fn each_payload_mode_runs_only_the_statements_that_it_needs(t: Shop) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    insert_widgets!(t, after, [1, 2]);
    widget::after::Entity::update_many()
        .col_expr(Column::Size, Expr::val(5))
        .exec(&db)
        .await
        .unwrap();
    let sql = statements.take();
    // PostgreSQL needs only one statement. See `one_statement/statements.rs`.
    let is_single_statement = t.backend == Backend::Postgres;
    let has_returning = !t.backend.is_mysql_family();
    if is_single_statement {
        assert_eq!(sql.len(), 1, "{sql:#?}");
    } else if has_returning {
        assert_eq!(sql.len(), 2, "{sql:#?}");
        assert!(
            sql[0].starts_with("UPDATE") && sql[0].contains("RETURNING"),
            "{}",
            sql[0]
        );
        assert!(
            sql[1].starts_with("INSERT INTO \"hare_outbox\""),
            "{}",
            sql[1]
        );
    } else {
        assert_eq!(sql.len(), 4, "{sql:#?}");
    }
    let events = t.take_events().await;
    assert_eq!(operations(&events), ["update"; 2]);
    assert!(
        events
            .iter()
            .all(|event| event.payload["before"] == json!(null)
                && event.payload["after"]["size"] == 5)
    );

    widget::keys::Entity::update_many()
        .col_expr(Column::Size, Expr::val(5))
        .exec(&db)
        .await
        .unwrap();
    let sql = statements.take();
    assert!(
        sql.iter()
            .all(|sql| !sql.contains("\"note\"") && !sql.contains("`note`")),
        "{sql:#?}"
    );
    assert_eq!(
        sql.len(),
        if is_single_statement {
            1
        } else if has_returning {
            2
        } else {
            3
        },
        "{sql:#?}"
    );
    assert_eq!(keys(&t.take_events().await), [json!(1), json!(2)]);

    Entity::update_many()
        .col_expr(Column::Size, Expr::val(6))
        .exec(&db)
        .await
        .unwrap();
    let sql = statements.take();
    // The statements lock and read the rows, update and return them, and insert the events.
    assert_eq!(
        sql.len(),
        if is_single_statement {
            1
        } else if has_returning {
            3
        } else {
            4
        },
        "{sql:#?}"
    );
    let events = t.take_events().await;
    assert!(
        events.iter().all(
            |event| event.payload["before"]["size"] == 5 && event.payload["after"]["size"] == 6
        )
    );
}

#[on_every_backend]
async fn exec_with_returning_returns_the_rows_if_the_database_supports_it(t: Shop) {
    insert_widgets!(t, both, [1, 2]);
    for filter in [1, 77] {
        let update = Entity::update_many()
            .col_expr(Column::Name, Expr::val("bolt"))
            .filter(Column::Size.eq(filter));
        let rows = update.exec_with_returning(&t.db).await;
        if t.backend.is_mysql_family() {
            assert!(
                matches!(rows, Err(DbErr::BackendNotSupported { .. })),
                "{rows:?}"
            );
        } else {
            let rows = rows.unwrap();
            assert_eq!(rows.len(), usize::from(filter == 1));
            assert!(rows.iter().all(|row| row.name == "bolt"));
        }
    }
    assert_eq!(
        t.take_events().await.len(),
        usize::from(!t.backend.is_mysql_family())
    );
}

#[on_every_backend]
async fn a_single_row_update_returns_the_same_results_and_errors_as_seaorm(t: Shop) {
    insert_widgets!(t, both, [1]);
    let change = |id: i32| widget::both::ActiveModel {
        id: sea_orm::Unchanged(id),
        size: Set(9),
        ..Default::default()
    };
    let row = Entity::update(change(1)).exec(&t.db).await.unwrap();
    assert_eq!((row.id, row.size), (1, 9));
    let result = Entity::update(change(1))
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(result.rows_affected, 1);
    assert_eq!(operations(&t.take_events().await), ["update", "update"]);

    let missing = Entity::update(change(2)).exec(&t.db).await.unwrap_err();
    assert_eq!(missing, DbErr::RecordNotUpdated);
    let missing = Entity::update(change(2))
        .exec_without_returning(&t.db)
        .await
        .unwrap_err();
    assert_eq!(missing, DbErr::RecordNotUpdated);
    let no_key = widget::both::ActiveModel {
        size: Set(9),
        ..Default::default()
    };
    let ours = Entity::update(no_key.clone())
        .exec(&t.db)
        .await
        .unwrap_err();
    let theirs = sea_orm::Update::one(no_key).exec(&t.db).await.unwrap_err();
    assert_eq!(ours, theirs);

    // With a filter, the update may match no row.
    let filtered = Entity::update(change(1))
        .validate()
        .unwrap()
        .filter(Column::Size.eq(77));
    assert_eq!(
        filtered.exec(&t.db).await.unwrap_err(),
        DbErr::RecordNotUpdated
    );
    // With nothing to set, the update writes nothing and returns the row.
    let same = widget::both::ActiveModel {
        id: sea_orm::Unchanged(1),
        ..Default::default()
    };
    assert_eq!(Entity::update(same).exec(&t.db).await.unwrap().size, 9);
    assert_eq!(t.take_events().await, []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_update_without_values_returns_the_same_result_as_seaorm(t: Shop) {
    insert_widgets!(t, both, [1]);
    let ours = Entity::update_many().exec(&t.db).await;
    let theirs = sea_orm::Update::many(Entity).exec(&t.db).await;
    assert_eq!(
        ours.map(|result| result.rows_affected),
        theirs.map(|result| result.rows_affected)
    );
    assert_eq!(t.take_events().await, []);
}

#[on_every_backend]
async fn updating_part_of_a_composite_key_emits_the_new_key(t: Shop) {
    line::Entity::insert_many([new_line(1, 1, "nut"), new_line(1, 2, "bolt")])
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    t.take_events().await;
    let update = line::Entity::update_many()
        .col_expr(line::Column::Number, Expr::val(5))
        .filter(line::Column::Number.eq(1));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 1);
    let event = t.event().await;
    assert_eq!(event.payload["pk"], json!({"order_id": 1, "number": 5}));
    assert_eq!(event.payload["changed"], json!(["number"]));
    assert_eq!(
        (
            &event.payload["before"]["number"],
            &event.payload["after"]["number"]
        ),
        (&json!(1), &json!(5))
    );
    assert_eq!(event.ordering_key.as_deref(), Some("shop.Line:1:5"));
}

#[on_every_backend]
async fn updating_a_single_column_key_emits_the_new_key(t: Shop) {
    insert_widgets!(t, both, [1, 2]);
    let update = Entity::update_many()
        .col_expr(Column::Id, Expr::val(70))
        .filter(Column::Id.eq(2));
    update.exec(&t.db).await.unwrap();
    let event = t.event().await;
    assert_eq!(
        event_summaries(std::slice::from_ref(&event)),
        [(
            "update",
            json!(70),
            json!(["id"]),
            image(2, "nut", 2),
            image(70, "nut", 2)
        )]
    );
}

#[on_every_backend]
async fn a_key_can_be_updated_with_any_integer_type(t: Shop) {
    use booth::{ActiveModel, Column, Entity};
    t.create_table(Entity).await;
    let rows = [1, 2].map(|hall| ActiveModel {
        hall: Set(hall),
        number: Set(1),
    });
    Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    t.take_events().await;
    let image = |hall: i64, number: i64| json!({"hall": hall, "number": number});
    let moved = |changed, before: (i64, i64), after: (i64, i64)| {
        (
            "update",
            image(after.0, after.1),
            changed,
            image(before.0, before.1),
            image(after.0, after.1),
        )
    };
    // The columns are 64 bits wide.
    let some = Entity::update_many().col_expr(Column::Number, Expr::val(20_i32));
    assert_eq!(some.exec(&t.db).await.unwrap().rows_affected, 2);
    let mut events = t.take_events().await;
    events.sort_by_key(|event| event.payload["pk"].to_string());
    assert_eq!(
        event_summaries(&events),
        [
            moved(json!(["number"]), (1, 1), (1, 20)),
            moved(json!(["number"]), (2, 1), (2, 20)),
        ]
    );
    let whole = sea_orm::Update::many(Entity)
        .col_expr(Column::Hall, Expr::val(3_i16))
        .col_expr(Column::Number, Expr::val(30_i32))
        .filter(Column::Hall.eq(2));
    assert_eq!(
        whole
            .exec(&Connection::new(t.db.clone()))
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(
        event_summaries(&t.take_events().await),
        [moved(json!(["hall", "number"]), (2, 20), (3, 30))]
    );
}

#[on_every_backend]
async fn setting_a_key_to_an_expression_requires_a_single_statement(t: Shop) {
    insert_widgets!(t, both, [1, 2]);
    let moved = |id: i32| Expr::col(Column::Id).add(id);
    use widget::portable;
    let error = portable::Entity::update_many()
        .col_expr(Column::Id, moved(100))
        .exec(&t.db)
        .await
        .unwrap_err();
    assert!(
        matches!(
            hare_seaorm::Error::find(&error),
            Some(hare_seaorm::Error::Unsupported { .. })
        ),
        "{error:?}"
    );
    assert_eq!(t.take_events().await, []);
    let rows = Entity::find()
        .filter(Column::Id.gt(100))
        .all(&t.db)
        .await
        .unwrap();
    assert_eq!(rows, []);

    let after = widget::after::Entity::update_many()
        .col_expr(Column::Id, moved(100))
        .exec(&t.db)
        .await;
    // Only a single statement can pair each new key with the old one.
    if t.backend != Backend::Postgres {
        after.unwrap_err();
        assert_eq!(t.take_events().await, []);
    } else {
        after.unwrap();
        let events = t.take_events().await;
        assert_eq!(keys(&events), [json!(101), json!(102)]);
        assert_eq!(events[1].payload["hare_previous_pk"], 2);
    }
}

#[on_every_backend]
async fn a_failing_update_leaves_neither_rows_nor_events(t: Shop) {
    insert_widgets!(t, both, [1, 2]);
    let txn = t.db.begin().await.unwrap();
    Entity::update_many()
        .col_expr(Column::Size, Expr::val(3))
        .exec(&txn)
        .await
        .unwrap();
    let inner = txn.begin().await.unwrap();
    let twice = Entity::update_many()
        .col_expr(Column::Id, Expr::val(9))
        .exec(&inner)
        .await;
    twice.unwrap_err();
    inner.rollback().await.unwrap();
    Entity::update_many()
        .col_expr(Column::Size, Expr::val(4))
        .exec(&txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    let sizes: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["after"]["size"].clone())
        .collect();
    assert_eq!(sizes, [json!(3), json!(3), json!(4), json!(4)]);
}

// MariaDB and MySQL have no `UPDATE ... FROM`.
#[on_backends(postgres, sqlite)]
async fn an_update_from_another_table_is_refused_where_rows_are_read_first(t: Shop) {
    insert_widgets!(t, both, [1]);
    plain::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
    .insert_plain(&t)
    .await;
    let mut update = Entity::update_many().col_expr(Column::Size, Expr::val(5));
    QueryTrait::query(&mut update).from(plain::Entity);
    let update = update
        .filter(Expr::col((plain::Entity, plain::Column::Name)).equals((Entity, Column::Name)));
    let result = update.exec(&t.db).await;
    if t.backend == hare_seaorm_tests::Backend::Postgres {
        // The statement returns its old rows itself.
        assert_eq!(result.unwrap().rows_affected, 1);
        let payload = t.event().await.payload;
        assert_eq!(
            (&payload["before"]["size"], &payload["after"]["size"]),
            (&json!(1), &json!(5))
        );
        return;
    }
    let error = result.unwrap_err();
    assert!(
        matches!(
            hare_seaorm::Error::find(&error),
            Some(hare_seaorm::Error::Unsupported { .. })
        ),
        "{error:?}"
    );
    assert_eq!(Entity::find().one(&t.db).await.unwrap().unwrap().size, 1);

    let mut update = widget::after::Entity::update_many().col_expr(Column::Size, Expr::val(5));
    QueryTrait::query(&mut update).from(plain::Entity);
    let update = update
        .filter(Expr::col((plain::Entity, plain::Column::Name)).equals((Entity, Column::Name)));
    update.exec(&t.db).await.unwrap();
    assert_eq!(t.event().await.payload["after"]["size"], json!(5));
}

#[on_every_backend]
async fn a_soft_delete_is_an_update_of_its_column(t: Shop) {
    insert_widgets!(t, both, [1]);
    Entity::update_many()
        .col_expr(Column::Note, Expr::val("deleted"))
        .exec(&t.db)
        .await
        .unwrap();
    let event = t.event().await;
    assert_eq!(
        (event.operation(), &event.payload["changed"]),
        ("update", &json!(["note"]))
    );
}

#[on_backends(mariadb, mysql)]
async fn an_update_with_order_and_limit_emits_events_for_exactly_the_updated_rows(t: Shop) {
    insert_widgets!(t, both, [5, 3, 9, 1]);
    let mut update = Entity::update_many()
        .col_expr(Column::Note, Expr::val("low"))
        .filter(Column::Size.lt(9));
    QueryTrait::query(&mut update)
        .order_by(Column::Size, Order::Asc)
        .limit(2);
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 2);
    let mut emitted_keys = keys(&t.take_events().await);
    emitted_keys.sort_by_key(serde_json::Value::to_string);
    assert_eq!(emitted_keys, [json!(2), json!(4)]);
    let low = Entity::find()
        .filter(Column::Note.eq("low"))
        .all(&t.db)
        .await
        .unwrap();
    assert_eq!(low.iter().map(|row| row.size).collect::<Vec<_>>(), [3, 1]);
}

#[on_backends(postgres)]
async fn an_update_with_a_limit_is_a_syntax_error_as_without_capture(t: Shop) {
    insert_widgets!(t, both, [5, 3]);
    let mut update = Entity::update_many().col_expr(Column::Note, Expr::val("low"));
    QueryTrait::query(&mut update).limit(1);
    let plain = sea_orm::ConnectionTrait::execute(&t.db, update.as_query())
        .await
        .unwrap_err();
    let captured = update.exec(&t.db).await.unwrap_err();
    assert_eq!(captured.to_string(), plain.to_string());
    assert_eq!(t.count("widget WHERE note = 'low'").await, 0);
    assert_eq!(t.events().await, []);
}

/// Inserts a row of an uncaptured entity.
trait InsertPlain {
    async fn insert_plain(self, t: &hare_seaorm_tests::TestDb);
}

impl InsertPlain for plain::ActiveModel {
    async fn insert_plain(self, t: &hare_seaorm_tests::TestDb) {
        sea_orm::ActiveModelTrait::insert(self, &t.db)
            .await
            .unwrap();
    }
}
