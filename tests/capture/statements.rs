//! A capturing connection captures every typed statement on a captured table, regardless of how it
//! was built.

use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::shop::{customer, line, plain, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{CommonTableExpression, Expr, ExprTrait, OnConflict, Query, WithClause};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ColumnTrait, ConnectionTrait, DbErr, EntityTrait,
    Insert, IntoActiveModel, ModelTrait, QueryFilter, Set, StreamTrait, TransactionError,
    TransactionTrait, TryInsertResult, Unchanged, Update,
};
use serde_json::json;

use super::bulk::part;

fn new(code: &str) -> part::ActiveModel {
    part::ActiveModel {
        code: Set(code.to_owned()),
        ..Default::default()
    }
}

/// Returns the operation and key of each event, and empties the outbox.
async fn take_changes(t: &TestDb) -> Vec<(String, serde_json::Value)> {
    let events = t.take_events().await;
    events
        .iter()
        .map(|event| (event.operation().to_owned(), event.payload["pk"].clone()))
        .collect()
}

fn expected_changes(operations: &[(&str, i32)]) -> Vec<(String, serde_json::Value)> {
    operations
        .iter()
        .map(|(operation, key)| ((*operation).to_owned(), json!(key)))
        .collect()
}

/// Increments a column from code that is generic over `EntityTrait`.
async fn restock<E, C>(db: &C, column: E::Column) -> Result<u64, DbErr>
where
    E: EntityTrait,
    C: ConnectionTrait,
{
    let raised = Expr::col(column).add(1);
    Ok(E::update_many()
        .col_expr(column, raised)
        .exec(db)
        .await?
        .rows_affected)
}

/// Writes with each of SeaORM's builders, instead of the entity's inherent methods.
async fn write_with_builders<C: ConnectionTrait>(db: &C, t: &TestDb) {
    let last = Insert::one(new("a")).exec(db).await.unwrap().last_insert_id;
    assert_eq!(last, 1);
    let row = Insert::one(new("b")).exec_with_returning(db).await.unwrap();
    assert_eq!((row.id, row.stock), (2, 1));
    assert_eq!(
        Insert::one(new("c"))
            .exec_without_returning(db)
            .await
            .unwrap(),
        1
    );
    Insert::many([new("d"), new("e")]).exec(db).await.unwrap();
    let skipped = Insert::one(new("a"))
        .on_conflict_do_nothing_on([part::Column::Code])
        .exec(db)
        .await;
    assert!(
        matches!(skipped, Ok(TryInsertResult::Conflicted)),
        "{skipped:?}"
    );
    assert_eq!(
        take_changes(t).await,
        expected_changes(&[
            ("insert", 1),
            ("insert", 2),
            ("insert", 3),
            ("insert", 4),
            ("insert", 5)
        ])
    );

    let raised = part::ActiveModel {
        id: Unchanged(1),
        stock: Set(5),
        ..Default::default()
    };
    assert_eq!(Update::one(raised).exec(db).await.unwrap().stock, 5);
    assert_eq!(
        restock::<part::Entity, _>(db, part::Column::Stock)
            .await
            .unwrap(),
        5
    );
    let upsert = Insert::one(new("b")).on_conflict(
        OnConflict::column(part::Column::Code)
            .update_column(part::Column::Stock)
            .to_owned(),
    );
    upsert.exec_without_returning(db).await.unwrap();
    // The database decides the order of the events within one statement.
    let mut updated = take_changes(t).await;
    updated.sort_by_key(|(_, key)| key.as_i64());
    assert_eq!(
        updated,
        expected_changes(&[1, 1, 2, 2, 3, 4, 5].map(|id| ("update", id)))
    );

    assert_eq!(
        sea_orm::Delete::one(row.into_active_model())
            .exec(db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    let by_code = sea_orm::Delete::many(part::Entity).filter(part::Column::Code.eq("c"));
    assert_eq!(by_code.exec(db).await.unwrap().rows_affected, 1);
    let rest = <part::Entity as EntityTrait>::delete_many()
        .exec(db)
        .await
        .unwrap();
    assert_eq!(rest.rows_affected, 3);
    let mut deleted = take_changes(t).await;
    deleted.sort_by_key(|(_, key)| key.as_i64());
    assert_eq!(
        deleted,
        expected_changes(&[1, 2, 3, 4, 5].map(|id| ("delete", id)))
    );
}

async fn generic_cycle<A, C>(db: &C, new: A, column: <A::Entity as EntityTrait>::Column)
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    let row = new.insert(db).await.unwrap();
    let mut change = row.into_active_model();
    change.set(column, 9.into());
    assert_eq!(
        change
            .clone()
            .update_without_returning(db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    let row = change.update(db).await.unwrap();
    assert_eq!(row.delete(db).await.unwrap().rows_affected, 1);
}

const CYCLE: [&str; 4] = ["insert", "update", "update", "delete"];

async fn operations(t: &TestDb) -> Vec<String> {
    t.take_events()
        .await
        .iter()
        .map(|event| event.operation().to_owned())
        .collect()
}

/// Runs each call on a plain pool, where it emits no event, and on a capturing connection, where it
/// must return the same result and emit events.
macro_rules! assert_same_results {
    ($t:ident, $db:ident => [$($call:expr),* $(,)?]) => {
        $({
            prepare(&$t).await;
            let $db = &$t.db;
            let plain = format!("{:?}", $call.await);
            assert_eq!($t.take_events().await, [], "{}", stringify!($call));
            prepare(&$t).await;
            let $db = &Connection::new($t.db.clone());
            let captured = format!("{:?}", $call.await);
            assert_eq!(captured, plain, "{}", stringify!($call));
            let writes = plain.starts_with("Ok(") && !plain.contains("Conflicted");
            assert_eq!(
                $t.take_events().await.is_empty(),
                !writes,
                "{}: {captured}",
                stringify!($call)
            );
        })*
    };
}

/// Resets the table to the two parts `a` and `b`.
async fn prepare(t: &TestDb) {
    t.execute("DELETE FROM part").await;
    t.execute("INSERT INTO part (id, code, stock) VALUES (1, 'a', 1), (2, 'b', 1)")
        .await;
}

#[on_every_backend]
async fn every_typed_write_on_a_capturing_connection_is_captured(t: Shop) {
    t.create_table(part::Entity).await;
    write_with_builders(&Connection::new(t.db.clone()), &t).await;
}

#[on_every_backend]
async fn every_builder_returns_the_same_result_as_on_a_plain_connection(t: Shop) {
    use part::{Column, Entity};
    t.create_table(part::Entity).await;
    let row = |id: i32, code: &str| part::ActiveModel {
        id: Set(id),
        code: Set(code.to_owned()),
        ..Default::default()
    };
    let rows = || [row(7, "g"), row(8, "h")];
    let raised = || part::ActiveModel {
        id: Unchanged(1),
        stock: Set(3),
        ..Default::default()
    };
    let to_delete = || part::ActiveModel {
        id: Unchanged(2),
        ..Default::default()
    };
    let raise = || {
        Update::many(Entity)
            .col_expr(Column::Stock, Expr::val(4))
            .filter(Column::Id.gt(1))
    };
    let some = || sea_orm::Delete::many(Entity).filter(Column::Id.eq(1));
    assert_same_results!(t, db => [
        Insert::one(row(7, "g")).exec(db),
        Insert::one(row(7, "g")).exec_without_returning(db),
        Insert::one(row(7, "g")).exec_with_returning(db),
        Insert::one(row(7, "g")).exec_with_returning_keys(db),
        Insert::many(rows()).exec(db),
        Insert::many(rows()).exec_without_returning(db),
        Insert::many(rows()).exec_with_returning(db),
        Insert::many(rows()).exec_with_returning_keys(db),
        Insert::one(row(7, "g")).try_insert().exec(db),
        Insert::one(row(7, "a")).on_conflict_do_nothing_on([Column::Code]).exec(db),
        Insert::one(row(7, "g")).on_conflict_do_nothing().exec_without_returning(db),
        Insert::one(row(7, "g")).on_conflict_do_nothing().exec_with_returning(db),
        Insert::many(rows()).on_conflict_do_nothing().exec_with_returning_keys(db),
        Insert::many(rows()).on_conflict_do_nothing().exec_with_returning_many(db),
        Update::one(raised()).exec(db),
        Update::one(raised()).exec_without_returning(db),
        raise().exec(db),
        raise().exec_with_returning(db),
        sea_orm::Delete::one(to_delete()).exec(db),
        sea_orm::Delete::one(to_delete()).exec_with_returning(db),
        some().exec(db),
        some().exec_with_returning(db),
        <Entity as EntityTrait>::delete_by_id(1).exec(db),
    ]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn generic_code_is_captured_once_on_a_connection_and_may_insert_and_delete(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    generic_cycle(&db, new("a"), part::Column::Stock).await;
    assert_eq!(operations(&t).await, CYCLE);
    // Several entities are declared on this table, and the hooks identify the right one.
    let widget = widget::both::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    generic_cycle(&db, widget, widget::both::Column::Size).await;
    let events = t.take_events().await;
    let models: Vec<_> = events
        .iter()
        .map(|event| (event.operation(), event.payload["before"].is_object()))
        .collect();
    assert_eq!(
        models,
        [
            ("insert", false),
            ("update", true),
            ("update", true),
            ("delete", true)
        ]
    );
    // The entity's own methods are not captured twice.
    new("b").insert(&db).await.unwrap();
    part::Entity::delete_many().exec(&db).await.unwrap();
    assert_eq!(operations(&t).await, ["insert", "delete"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_capturing_transaction_captures_writes_and_rolls_back_their_events(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    let kept = db.transaction::<_, _, DbErr>(|txn| {
        Box::pin(async move {
            Insert::one(new("a")).exec(txn).await?;
            generic_cycle(txn, new("b"), part::Column::Stock).await;
            let nested = txn.begin().await?;
            Insert::one(new("c")).exec(&nested).await?;
            nested.rollback().await
        })
    });
    kept.await.unwrap();
    let mut expected = vec!["insert"];
    expected.extend(CYCLE);
    assert_eq!(operations(&t).await, expected);
    let undone = db.transaction::<_, (), DbErr>(|txn| {
        Box::pin(async move {
            Insert::one(new("d")).exec(txn).await?;
            Err(DbErr::Custom("no".to_owned()))
        })
    });
    assert!(matches!(
        undone.await,
        Err(TransactionError::Transaction(_))
    ));
    assert_eq!(operations(&t).await, Vec::<String>::new());
    assert_eq!(part::Entity::find().all(&t.db).await.unwrap().len(), 1);
}

#[on_backends(sqlite)]
async fn async_closures_get_a_capturing_transaction(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    let stock = part::Column::Stock;
    let kept = db.transaction_async::<_, _, DbErr>(async |txn| {
        // `ConnectionTrait` and `StreamTrait` are in scope, and both have this method.
        assert_eq!(txn.get_database_backend(), db.get_database_backend());
        Insert::one(new("a")).exec(txn).await?;
        let nested =
            txn.transaction_async(async |txn| restock::<part::Entity, _>(txn, stock).await);
        assert_eq!(nested.await.unwrap(), 1);
        let nested = txn.transaction_with_config_async(
            async |txn| restock::<part::Entity, _>(txn, stock).await,
            None,
            None,
        );
        assert_eq!(nested.await.unwrap(), 1);
        let undone = txn.transaction_async::<_, (), DbErr>(async |txn| {
            restock::<part::Entity, _>(txn, stock).await?;
            Err(DbErr::Custom("no".to_owned()))
        });
        assert!(matches!(
            undone.await,
            Err(TransactionError::Transaction(_))
        ));
        Ok(())
    });
    kept.await.unwrap();
    assert_eq!(operations(&t).await, ["insert", "update", "update"]);
    let rows = part::Entity::find().all(&t.db).await.unwrap();
    assert_eq!(rows[0].stock, 3);
}

#[on_every_backend]
async fn a_statement_whose_event_cannot_be_written_is_undone(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    let txn = db.begin().await.unwrap();
    Insert::one(new("a")).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    t.execute("DROP TABLE hare_outbox").await;
    restock::<part::Entity, _>(&db, part::Column::Stock)
        .await
        .unwrap_err();
    assert_eq!(
        part::Entity::find()
            .one(&t.db)
            .await
            .unwrap()
            .unwrap()
            .stock,
        1
    );
}

// SeaORM's own `delete_by_...`, which it generates for a unique column.
#[on_every_backend]
async fn a_delete_by_a_unique_column_is_captured(t: Shop) {
    let db = Connection::new(t.db.clone());
    let new = customer::ActiveModel {
        name: Set("Ann".to_owned()),
        email: Set(Some("a@b".to_owned())),
        password: Set("x".to_owned()),
        ..Default::default()
    };
    new.insert(&db).await.unwrap();
    assert_eq!(
        customer::Entity::delete_by_email("a@b".to_owned())
            .exec(&db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(operations(&t).await, ["insert", "delete"]);
}

#[on_every_backend]
async fn statements_on_uncaptured_tables_run_unchanged(t: Shop) {
    async fn write<C: ConnectionTrait>(db: &C, statements: &Statements) -> Vec<String> {
        let new = plain::ActiveModel {
            name: Set("nut".to_owned()),
            ..Default::default()
        };
        Insert::one(new).exec(db).await.unwrap();
        Update::many(plain::Entity)
            .col_expr(plain::Column::Name, Expr::val("bolt"))
            .exec(db)
            .await
            .unwrap();
        sea_orm::Delete::many(plain::Entity).exec(db).await.unwrap();
        statements.take()
    }
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let plain = write(&pool, &statements).await;
    // The statements are the same, apart from an occasional lookup of foreign keys.
    assert_eq!(
        write(&Connection::new(pool.clone()), &statements).await,
        plain
    );
    pool.execute_unprepared("DELETE FROM widget").await.unwrap();
    assert_eq!(t.events().await, []);
}

#[on_every_backend]
async fn an_uncapturable_statement_is_refused_before_it_runs(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    new("a").insert(&db).await.unwrap();
    t.take_events().await;
    let refused = |error: DbErr, what: &str| {
        assert!(
            matches!(Error::find(&error), Some(Error::Unsupported { .. })),
            "{error:?}"
        );
        assert!(error.to_string().contains(what), "{error}");
    };
    let delete = Query::delete().from_table(part::Entity).take();
    let with = |name: &'static str| {
        let select = Query::select().expr(Expr::val(1)).to_owned();
        WithClause::new()
            .cte(
                CommonTableExpression::new()
                    .query(select)
                    .table_name(name)
                    .to_owned(),
            )
            .to_owned()
    };
    refused(
        db.execute(&delete.clone().with(with("one")))
            .await
            .unwrap_err(),
        "a WITH",
    );
    let stream = Query::delete()
        .from_table(part::Entity)
        .returning_all()
        .take();
    refused(
        db.stream(&stream).await.map(drop).unwrap_err(),
        "streaming the rows",
    );
    if !t.backend.is_mysql_family() {
        let custom_returning = Query::delete()
            .from_table(part::Entity)
            .returning(Query::returning().expr(Expr::val(1)))
            .take();
        refused(
            db.query_all(&custom_returning).await.unwrap_err(),
            "a custom RETURNING",
        );
    }
    if t.backend != Backend::Postgres {
        let mut replace = part::Entity::insert(new("a"));
        sea_orm::QueryTrait::query(&mut replace).replace();
        refused(
            replace.exec_without_returning(&t.db).await.unwrap_err(),
            "a REPLACE",
        );
    }
    // Several entities capture this table, and the statement does not identify one.
    refused(
        restock::<widget::both::Entity, _>(&db, widget::both::Column::Size)
            .await
            .unwrap_err(),
        "is captured by both",
    );
    assert_eq!(part::Entity::find().all(&t.db).await.unwrap().len(), 1);
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_composite_key_is_resolved_from_the_table_name(t: Shop) {
    let db = Connection::new(t.db.clone());
    let new = line::ActiveModel {
        order_id: Set(1),
        number: Set(2),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    };
    Insert::one(new).exec_without_returning(&db).await.unwrap();
    Update::many(line::Entity)
        .col_expr(line::Column::Number, Expr::val(3))
        .exec(&db)
        .await
        .unwrap();
    let events = t.take_events().await;
    assert_eq!(events[1].payload["pk"], json!({"order_id": 1, "number": 3}));
    assert_eq!(events[1].payload["before"]["number"], json!(2));
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_qualified_table_is_matched_only_in_its_own_schema(t: Shop) {
    t.create_table(part::Entity).await;
    let db = Connection::new(t.db.clone());
    new("a").insert(&db).await.unwrap();
    t.take_events().await;
    let delete = |schema: &str| {
        Query::delete()
            .from_table((schema.to_owned(), "part"))
            .take()
    };
    if t.backend == Backend::Postgres {
        t.execute("CREATE SCHEMA other").await;
        t.execute("CREATE TABLE other.part AS SELECT 1 AS id").await;
        assert_eq!(
            db.execute(&delete("other")).await.unwrap().rows_affected(),
            1
        );
        assert_eq!(operations(&t).await, Vec::<String>::new());
    }
    let current = match t.backend {
        Backend::Postgres => "SELECT current_schema()::text",
        _ => "SELECT DATABASE()",
    };
    let own_schema: String = t.rows(current).await[0].try_get_by_index(0).unwrap();
    assert_eq!(
        db.execute(&delete(&own_schema))
            .await
            .unwrap()
            .rows_affected(),
        1
    );
    assert_eq!(operations(&t).await, ["delete"]);
}

/// `bypass.rs` declares an entity for `Depot` in each of these schemas.
#[on_backends(postgres)]
async fn an_unqualified_name_is_resolved_among_all_schemas_with_an_entity(t: TestDb) {
    for schema in ["north", "south"] {
        let pool = t.another_pool(1).await;
        let setup = format!(
            r#"CREATE SCHEMA {schema}; SET search_path = {schema}, public;
               CREATE TABLE "Depot" (id int PRIMARY KEY); INSERT INTO "Depot" VALUES (1)"#
        );
        pool.execute_unprepared(&setup).await.unwrap();
        let delete = Query::delete().from_table("Depot").take();
        Connection::new(pool).execute(&delete).await.unwrap();
        assert_eq!(t.take_events().await.len(), 1, "{schema}");
    }
}
