use hare_seaorm::Error;
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel, QueryTrait, Schema,
    Set, TransactionTrait, TryInsertResult,
};
use serde_json::json;

use super::{
    event_summaries, image, keys, named, new_line, new_part, new_widget, operations, part,
};

#[on_every_backend]
async fn insert_many_emits_one_event_per_row_in_order_with_its_generated_key(t: Shop) {
    let rows = [9, 5, 7].map(|size| new_widget("nut", size));
    let result = widget::both::Entity::insert_many(rows)
        .exec(&t.db)
        .await
        .unwrap();
    let events = t.take_events().await;
    let expected: Vec<_> = (1..)
        .zip([9, 5, 7])
        .map(|(id, size)| {
            (
                "insert",
                json!(id),
                json!(null),
                json!(null),
                image(id, "nut", size),
            )
        })
        .collect();
    assert_eq!(event_summaries(&events), expected);
    // MariaDB and MySQL return the first key that a statement generates.
    assert_eq!(
        result.last_insert_id,
        Some(if t.backend.is_mysql_family() { 1 } else { 3 })
    );
}

// For example, an entity may have one table per year. The images must not be read from the entity's
// default table.
#[on_every_backend]
async fn an_insert_into_another_table_emits_the_inserted_row_or_is_rejected(t: Shop) {
    let mut create =
        Schema::new(t.db.get_database_backend()).create_table_from_entity(widget::both::Entity);
    t.db.execute(create.table("widget_2025")).await.unwrap();
    widget::both::ActiveModel {
        id: Set(1),
        ..new_widget("nut", 1)
    }
    .insert(&t.db)
    .await
    .unwrap();
    t.take_events().await;
    let mut insert = widget::both::Entity::insert(widget::both::ActiveModel {
        id: Set(1),
        ..new_widget("bolt", 2)
    });
    insert.query().into_table("widget_2025");
    let inserted = insert.exec(&t.db).await;
    if t.backend.is_mysql_family() {
        assert!(matches!(
            Error::find(&inserted.unwrap_err()),
            Some(Error::Unsupported { .. })
        ));
        assert_eq!(
            (t.count("widget_2025").await, t.take_events().await),
            (0, vec![])
        );
        return;
    }
    assert_eq!(inserted.unwrap().last_insert_id, 1);
    assert_eq!(
        event_summaries(&t.take_events().await),
        [(
            "insert",
            json!(1),
            json!(null),
            json!(null),
            image(1, "bolt", 2)
        )]
    );
}

#[on_backends(mariadb, mysql)]
async fn a_qualified_insert_is_accepted_only_in_the_current_database(t: Shop) {
    let own: String = t.rows("SELECT DATABASE()").await[0]
        .try_get_by_index(0)
        .unwrap();
    let other = format!("{own}_other");
    let insert_into = |database: &str, name: &str| {
        let mut insert = widget::both::Entity::insert(widget::both::ActiveModel {
            id: Set(1),
            ..new_widget(name, 1)
        });
        insert.query().into_table((database.to_owned(), "widget"));
        insert
    };
    insert_into(&own, "nut").exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(events[0].payload["after"], image(1, "nut", 1));

    t.execute(&format!("CREATE DATABASE {other}")).await;
    t.execute(&format!("CREATE TABLE {other}.widget LIKE widget"))
        .await;
    let inserted = insert_into(&other, "bolt").exec(&t.db).await;
    let count = t.count(&format!("{other}.widget")).await;
    t.execute(&format!("DROP DATABASE {other}")).await;
    assert!(matches!(
        Error::find(&inserted.unwrap_err()),
        Some(Error::Unsupported { .. })
    ));
    assert_eq!((count, t.take_events().await), (0, vec![]));
}

// These databases read the conflicting rows with a separate statement.
#[on_backends(sqlite, mariadb, mysql)]
async fn an_upsert_into_another_table_is_rejected(t: Shop) {
    let mut create =
        Schema::new(t.db.get_database_backend()).create_table_from_entity(widget::both::Entity);
    t.db.execute(create.table("widget_2025")).await.unwrap();
    let row = |name: &str| widget::both::ActiveModel {
        id: Set(1),
        ..new_widget(name, 1)
    };
    row("nut").insert(&t.db).await.unwrap();
    t.take_events().await;
    let rename = OnConflict::column("id").update_column("name").to_owned();
    let mut upsert = widget::both::Entity::insert(row("bolt")).on_conflict(rename);
    upsert.query().into_table("widget_2025");
    let error = upsert.exec(&t.db).await.unwrap_err();
    assert!(error.to_string().contains("a different table"), "{error}");
    assert_eq!(
        (t.count("widget_2025").await, t.take_events().await),
        (0, vec![])
    );
}

#[on_every_backend]
async fn events_with_explicit_keys_keep_the_order_of_the_models(t: Shop) {
    let rows = [9, 5, 7].map(|id| widget::both::ActiveModel {
        id: Set(id),
        ..new_widget("nut", 1)
    });
    let count = widget::both::Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(count, 3);
    assert_eq!(keys(&t.take_events().await), [json!(9), json!(5), json!(7)]);

    let rows = [(2, 1), (1, 2), (1, 1)].map(|(order, number)| new_line(order, number, "nut"));
    line::Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let key = |order, number| json!({"order_id": order, "number": number});
    assert_eq!(
        keys(&t.take_events().await),
        [key(2, 1), key(1, 2), key(1, 1)]
    );
}

#[on_every_backend]
async fn events_have_the_stored_keys_when_generated_and_explicit_keys_are_mixed(t: Shop) {
    let rows =
        [None, Some(50), None, None, Some(60)].map(|id: Option<i32>| widget::both::ActiveModel {
            id: id.map_or(sea_orm::NotSet, Set),
            ..new_widget("nut", 1)
        });
    let inserted = widget::both::Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await;
    let events = t.take_events().await;
    if t.backend == Backend::Postgres {
        // SeaORM writes NULL for the keys that are not given, which PostgreSQL refuses.
        assert!(inserted.is_err());
        assert_eq!(events, []);
        return;
    }
    inserted.unwrap();
    let mut emitted: Vec<_> = keys(&events)
        .iter()
        .map(|key| key.as_i64().unwrap())
        .collect();
    let mut stored: Vec<_> = widget::both::Entity::find()
        .all(&t.db)
        .await
        .unwrap()
        .iter()
        .map(|row| i64::from(row.id))
        .collect();
    assert_eq!((emitted[1], emitted[4]), (50, 60));
    emitted.sort_unstable();
    stored.sort_unstable();
    assert_eq!(emitted, stored);
}

#[on_every_backend]
async fn each_insert_method_returns_the_same_result_as_seaorm(t: Shop) {
    type Entity = widget::both::Entity;
    let result = Entity::insert(new_widget("a", 1))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(result.last_insert_id, 1);
    assert_eq!(
        Entity::insert(new_widget("b", 2))
            .exec_without_returning(&t.db)
            .await
            .unwrap(),
        1
    );
    let row = Entity::insert(new_widget("c", 3))
        .exec_with_returning(&t.db)
        .await
        .unwrap();
    assert_eq!((row.id, row.size, row.note), (3, 3, None));
    let keys = Entity::insert(new_widget("d", 4))
        .exec_with_returning_keys(&t.db)
        .await;
    let rows = Entity::insert(new_widget("e", 5))
        .exec_with_returning_many(&t.db)
        .await;
    if t.backend.is_mysql_family() {
        assert!(
            matches!(keys, Err(DbErr::BackendNotSupported { .. })),
            "{keys:?}"
        );
        assert!(
            matches!(rows, Err(DbErr::BackendNotSupported { .. })),
            "{rows:?}"
        );
        assert_eq!(operations(&t.take_events().await), ["insert"; 3]);
    } else {
        assert_eq!(keys.unwrap(), [4]);
        assert_eq!(rows.unwrap()[0].id, 5);
        assert_eq!(operations(&t.take_events().await), ["insert"; 5]);
    }
}

#[on_every_backend]
async fn each_insert_many_method_returns_the_same_result_as_seaorm(t: Shop) {
    type Entity = widget::both::Entity;
    let two = || [new_widget("a", 1), new_widget("b", 2)];
    let result = Entity::insert_many(two()).exec(&t.db).await.unwrap();
    let theirs = sea_orm::Insert::many(two()).exec(&t.db).await.unwrap();
    let distance = theirs.last_insert_id.unwrap() - result.last_insert_id.unwrap();
    assert_eq!(distance, 2, "captured: {result:?}, SeaORM: {theirs:?}");
    assert_eq!(
        Entity::insert_many(two())
            .exec_without_returning(&t.db)
            .await
            .unwrap(),
        2
    );
    assert_eq!(operations(&t.take_events().await), ["insert"; 4]);
    let rows = Entity::insert_many(two()).exec_with_returning(&t.db).await;
    let keys = Entity::insert_many(two())
        .exec_with_returning_keys(&t.db)
        .await;
    if t.backend.is_mysql_family() {
        assert!(
            matches!(rows, Err(DbErr::BackendNotSupported { .. })),
            "{rows:?}"
        );
        assert!(
            matches!(keys, Err(DbErr::BackendNotSupported { .. })),
            "{keys:?}"
        );
        assert_eq!(t.take_events().await, []);
    } else {
        let names: Vec<_> = rows
            .unwrap()
            .into_iter()
            .map(|row| (row.id, row.name))
            .collect();
        assert_eq!(names, [(7, "a".to_owned()), (8, "b".to_owned())]);
        assert_eq!(keys.unwrap(), [9, 10]);
        assert_eq!(operations(&t.take_events().await), ["insert"; 4]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_empty_insert_many_runs_no_statement(t: Shop) {
    type Entity = widget::both::Entity;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let none = || Vec::<widget::both::ActiveModel>::new();
    assert_eq!(
        Entity::insert_many(none())
            .exec(&db)
            .await
            .unwrap()
            .last_insert_id,
        None
    );
    assert_eq!(
        Entity::insert_many(none())
            .exec_without_returning(&db)
            .await
            .unwrap(),
        0
    );
    assert_eq!(statements.take(), Vec::<String>::new());
    let empty = Entity::insert_many(none()).try_insert();
    assert!(matches!(
        empty.exec_without_returning(&db).await.unwrap(),
        TryInsertResult::Empty
    ));
    assert_eq!(statements.take(), Vec::<String>::new());
}

#[on_every_backend]
async fn each_payload_mode_reads_only_the_columns_that_it_emits(t: Shop) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let mut events = Vec::new();
    let rows = || [1, 2].map(|size| named::<widget::keys::ActiveModel>("nut", size));
    widget::keys::Entity::insert_many(rows())
        .exec_without_returning(&db)
        .await
        .unwrap();
    let sql = statements.take();
    events.extend(t.take_events().await);
    assert!(
        events
            .iter()
            .all(|event| event.payload.get("after").is_none())
    );
    match t.backend {
        Backend::Postgres => assert_eq!(sql.len(), 1, "{sql:#?}"),
        Backend::Sqlite => {
            assert_eq!(sql.len(), 2, "{sql:#?}");
            assert!(
                sql[0].ends_with(r#"RETURNING "id""#) || sql[0].contains(r#"RETURNING CAST("id""#),
                "{}",
                sql[0]
            );
        }
        // The statements insert the rows, read their keys and insert the events.
        Backend::MariaDb | Backend::MySql => {
            assert_eq!(sql.len(), 3, "{sql:#?}");
            assert!(!sql[1].contains("`name`"), "{}", sql[1]);
        }
    }
    let rows = [1, 2].map(|size| named::<widget::after::ActiveModel>("nut", size));
    widget::after::Entity::insert_many(rows)
        .exec_without_returning(&db)
        .await
        .unwrap();
    let expected = match t.backend {
        Backend::Postgres => 1,
        Backend::Sqlite => 2,
        Backend::MariaDb | Backend::MySql => 3,
    };
    assert_eq!(statements.take().len(), expected);
    assert!(
        t.take_events()
            .await
            .iter()
            .all(|event| event.payload["after"]["name"] == "nut")
    );
}

#[on_every_backend]
async fn events_have_the_stored_values_of_defaults_and_expressions(t: Shop) {
    let mut insert = widget::both::Entity::insert(new_widget("nut", 1));
    *QueryTrait::query(&mut insert) = Query::insert()
        .into_table(widget::both::Entity)
        .columns([widget::both::Column::Name, widget::both::Column::Size])
        .values_panic([Expr::val("a"), Expr::val(20).add(2)])
        .values_panic([Expr::val("b"), Expr::val(4)])
        .take();
    insert.exec_without_returning(&t.db).await.unwrap();
    let events = t.take_events().await;
    let after: Vec<_> = events
        .iter()
        .map(|event| event.payload["after"]["size"].clone())
        .collect();
    assert_eq!(after, [json!(22), json!(4)]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failing_insert_of_many_leaves_neither_rows_nor_events(t: Shop) {
    t.create_table(part::Entity).await;
    let txn = t.db.begin().await.unwrap();
    part::Entity::insert(super::new_part("kept", 1))
        .exec(&txn)
        .await
        .unwrap();
    let twice = part::Entity::insert_many([
        super::new_part("a", 1),
        super::new_part("b", 1),
        super::new_part("a", 1),
    ]);
    let inner = txn.begin().await.unwrap();
    let error = twice.exec_without_returning(&inner).await.unwrap_err();
    inner.rollback().await.unwrap();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    part::Entity::insert(super::new_part("too", 1))
        .exec(&txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("part").await, 2);
    assert_eq!(operations(&t.take_events().await), ["insert", "insert"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failed_event_insert_rolls_back_every_row(t: Shop) {
    t.execute("DROP TABLE hare_outbox").await;
    let many = widget::both::Entity::insert_many([new_widget("a", 1), new_widget("b", 1)]);
    many.exec(&t.db).await.unwrap_err();
    assert_eq!(t.count("widget").await, 0);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn each_row_inserted_from_a_select_emits_an_event(t: Shop) {
    line::Entity::insert_many([
        new_line(1, 1, "nut"),
        new_line(1, 2, "bolt"),
        new_line(2, 1, "nail"),
    ])
    .exec_without_returning(&t.db)
    .await
    .unwrap();
    t.take_events().await;
    let mut insert = line::Entity::insert(new_line(0, 0, ""));
    let select = Query::select()
        .expr(Expr::col(line::Column::OrderId).add(10))
        .columns([
            line::Column::Number,
            line::Column::Product,
            line::Column::Quantity,
        ])
        .from(line::Entity)
        .and_where(Expr::col(line::Column::OrderId).eq(1))
        .take();
    *QueryTrait::query(&mut insert) = Query::insert()
        .into_table(line::Entity)
        .columns([
            line::Column::OrderId,
            line::Column::Number,
            line::Column::Product,
            line::Column::Quantity,
        ])
        .select_from(select)
        .unwrap()
        .take();
    assert_eq!(insert.exec_without_returning(&t.db).await.unwrap(), 2);
    let mut after: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| {
            (
                event.operation().to_owned(),
                event.payload["after"]["order_id"].clone(),
                event.payload["after"]["product"].clone(),
            )
        })
        .collect();
    after.sort_by_key(|(_, _, product)| product.to_string());
    assert_eq!(
        after,
        [
            ("insert".to_owned(), json!(11), json!("bolt")),
            ("insert".to_owned(), json!(11), json!("nut"))
        ]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_uncaptured_insert_runs_only_seaorms_statements(t: Shop) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let new = || [1, 2].map(|size| named::<widget::deletes::ActiveModel>("nut", size));
    widget::deletes::Entity::insert_many(new())
        .exec(&db)
        .await
        .unwrap();
    let ours = statements.take();
    sea_orm::Insert::many(new()).exec(&db).await.unwrap();
    assert_eq!(ours, statements.take());
    assert_eq!(t.take_events().await, []);
}

#[on_every_backend]
async fn an_active_model_converted_from_a_model_is_captured(t: Shop) {
    let row = widget::both::Model {
        id: 5,
        name: "nut".to_owned(),
        size: 1,
        note: None,
    };
    widget::both::Entity::insert(row.into_active_model().reset_all())
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(t.event().await.payload["pk"], json!(5));
}

#[on_backends(mariadb, mysql)]
async fn a_key_that_the_database_computes_is_refused_before_anything_is_written(t: Shop) {
    let mut insert = line::Entity::insert(new_line(0, 0, ""));
    *QueryTrait::query(&mut insert) = Query::insert()
        .into_table(line::Entity)
        .columns([
            line::Column::OrderId,
            line::Column::Number,
            line::Column::Product,
            line::Column::Quantity,
        ])
        .values_panic([
            Expr::val(1).add(1),
            Expr::val(1),
            Expr::val("nut"),
            Expr::val(1),
        ])
        .take();
    let error = insert.exec_without_returning(&t.db).await.unwrap_err();
    let message = hare_seaorm::Error::find(&error).unwrap().to_string();
    assert!(
        message.contains("shop.Line") && message.contains("primary key"),
        "{message}"
    );
    assert_eq!(t.count("order_line").await, 0);
}
