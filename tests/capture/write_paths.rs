//! Covers the entries in the table of writes in `docs/reference/writes.md` that no other test does.
//! Each call is captured or bypasses capture, as the table says.

use futures_util::TryStreamExt;
use hare_seaorm::capture::{BypassDetector, BypassKind};
use hare_seaorm::{Connection, without_capture};
use hare_seaorm_tests::shop::customer;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, Query, Table};
use sea_orm::{
    ActiveModelAction, ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DatabaseConnection,
    DbErr, Deleter, EntityTrait, FromQueryResult, Insert, Inserter, IntoActiveModel, QueryTrait,
    Set, Statement, StreamTrait, TransactionTrait, Unchanged, UpdateResult,
};

use super::bulk::part::{self, ActiveModel as Part, Column, Entity};
use super::cascade::Market;

fn new(code: &str) -> Part {
    Part {
        code: Set(code.to_owned()),
        ..Default::default()
    }
}

/// Creates the parts `a` and `b`, and returns a pool with a bypass detector.
async fn watched(t: &TestDb) -> (DatabaseConnection, BypassDetector) {
    t.create_table(Entity).await;
    t.execute("INSERT INTO part (code) VALUES ('a'), ('b')")
        .await;
    let mut db = t.another_pool(5).await;
    let detector = BypassDetector::new();
    detector.install(&mut db);
    (db, detector)
}

async fn operations(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    events
        .iter()
        .map(|event| event.operation().to_owned())
        .collect()
}

fn kinds(detector: &BypassDetector) -> Vec<BypassKind> {
    let found = detector.take();
    found
        .iter()
        .flat_map(|bypass| vec![bypass.kind; bypass.times])
        .collect()
}

/// Runs sea-query statements through each of SeaORM's execution methods.
async fn write_typed(db: &impl ConnectionTrait) {
    let insert = |code: &str| Insert::one(new(code)).into_query();
    let inserted = Inserter::<Part>::new(None, insert("c"))
        .exec_without_returning(db)
        .await;
    assert_eq!(inserted.unwrap(), 1);
    assert_eq!(db.execute(&insert("d")).await.unwrap().rows_affected(), 1);
    let update = Query::update().table(Entity).value(Column::Stock, 2).take();
    assert_eq!(db.execute(&update).await.unwrap().rows_affected(), 4);
    let delete = |code: &str| {
        let has_code = Expr::col(Column::Code).eq(code);
        Query::delete()
            .from_table(Entity)
            .and_where(has_code)
            .take()
    };
    assert_eq!(
        Deleter::new(delete("c"))
            .exec(db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    if db.get_database_backend() == sea_orm::DbBackend::MySql {
        db.execute(&delete("d")).await.unwrap();
        db.execute(&delete("b")).await.unwrap();
        return;
    }
    let returning = |code: &str| delete(code).returning_col(Column::Id).to_owned();
    assert!(db.query_one(&returning("d")).await.unwrap().is_some());
    assert_eq!(db.query_all(&returning("b")).await.unwrap().len(), 1);
}

const TYPED: [&str; 9] = [
    "insert", "insert", "update", "update", "update", "update", "delete", "delete", "delete",
];

/// Runs raw SQL through each of SeaORM's execution methods.
async fn write_raw<C: ConnectionTrait + StreamTrait>(db: &C, backend: Backend) {
    let sql = |sql: &str| Statement::from_string(ConnectionTrait::get_database_backend(db), sql);
    db.execute_raw(sql("UPDATE part SET stock = 3"))
        .await
        .unwrap();
    // MySQL has no RETURNING, so the statements return no row there.
    let (returning, returned) = match backend {
        Backend::MySql => ("", 0),
        _ => (" RETURNING id, code, stock", 1),
    };
    let insert = |code: &str| {
        sql(&format!(
            "INSERT INTO part (code, stock) VALUES ('{code}', 1){returning}"
        ))
    };
    let delete = |code: &str| {
        sql(&format!(
            "DELETE FROM part WHERE code = '{code}'{returning}"
        ))
    };
    let row = db.query_one_raw(insert("c")).await.unwrap();
    assert_eq!(row.iter().count(), returned);
    let row = Entity::find()
        .from_raw_sql(insert("d"))
        .one(db)
        .await
        .unwrap();
    assert_eq!(row.iter().filter(|row| row.code == "d").count(), returned);
    assert_eq!(db.query_all_raw(delete("a")).await.unwrap().len(), returned);
    let rows = part::Model::find_by_statement(delete("c"))
        .all(db)
        .await
        .unwrap();
    assert_eq!(rows.len(), returned);
    let rows = db.stream_raw(delete("d")).await.unwrap();
    assert_eq!(rows.try_collect::<Vec<_>>().await.unwrap().len(), returned);
    db.execute_unprepared("DELETE FROM part").await.unwrap();
}

const RAW: [BypassKind; 6] = [
    BypassKind::Update,
    BypassKind::Insert,
    BypassKind::Insert,
    BypassKind::Delete,
    BypassKind::Delete,
    BypassKind::Delete,
];

/// Runs an update that returns only a row count, from generic code.
async fn generic_update_without_returning<A, C>(db: &C, change: A) -> Result<UpdateResult, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    change.update_without_returning(db).await
}

#[on_every_backend]
async fn a_nested_write_through_action_is_captured(t: Shop) {
    async fn act(db: &impl TransactionTrait) {
        let new = customer::ActiveModel::builder()
            .set_name("Ann")
            .set_password("x");
        let mut row = new.action(ActiveModelAction::Insert, db).await.unwrap();
        row.name = Set("Bea".to_owned());
        let mut row = row.action(ActiveModelAction::Update, db).await.unwrap();
        row.name = Set("Cid".to_owned());
        row.action(ActiveModelAction::Save, db).await.unwrap();
    }
    act(&t.db).await;
    assert_eq!(operations(&t).await, ["insert", "update", "update"]);
    act(&Connection::new(t.db.clone())).await;
    assert_eq!(operations(&t).await, ["insert", "update", "update"]);
}

#[on_every_backend]
async fn typed_statements_are_captured_on_a_capturing_connection(t: Shop) {
    let (db, detector) = watched(&t).await;
    let plain = db.begin().await.unwrap();
    write_typed(&plain).await;
    plain.rollback().await.unwrap();
    assert_eq!(operations(&t).await, Vec::<String>::new());
    assert_eq!(kinds(&detector).len(), 6);

    let capturing = Connection::new(db);
    let txn = capturing.begin().await.unwrap();
    write_typed(&txn).await;
    txn.rollback().await.unwrap();
    assert_eq!(operations(&t).await, Vec::<String>::new());
    write_typed(&capturing).await;
    assert_eq!(operations(&t).await, TYPED);
    detector.assert_none();
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn raw_sql_bypasses_capture_on_a_plain_connection_and_inside_without_capture(t: Shop) {
    let (db, detector) = watched(&t).await;
    let plain = db.begin().await.unwrap();
    write_raw(&plain, t.backend).await;
    plain.rollback().await.unwrap();
    assert_eq!(kinds(&detector), RAW);
    let capturing = Connection::new(db.clone());
    let txn = capturing.begin().await.unwrap();
    without_capture(write_raw(&txn, t.backend)).await;
    txn.rollback().await.unwrap();
    without_capture(write_raw(&capturing, t.backend)).await;
    assert_eq!(operations(&t).await, Vec::<String>::new());
}

/// Asserts that each of SeaORM's methods for raw SQL refuses `sql`, and names `label` and a fix.
async fn assert_refused<C: ConnectionTrait + StreamTrait>(db: &C, sql: &str, label: &str) {
    let statement = || Statement::from_string(ConnectionTrait::get_database_backend(db), sql);
    let errors = [
        db.execute_unprepared(sql).await.err(),
        db.execute_raw(statement()).await.err(),
        db.query_one_raw(statement()).await.err(),
        db.query_all_raw(statement()).await.err(),
        db.stream_raw(statement()).await.map(drop).err(),
    ];
    for error in errors {
        let text = error.expect(sql).to_string();
        assert!(
            text.contains(label) && text.contains("without_capture") && !text.contains("secret"),
            "{sql}: {text}"
        );
    }
}

#[on_every_backend]
async fn a_capturing_connection_refuses_raw_sql_that_writes_captured_rows(t: Market) {
    async fn check<C: ConnectionTrait + StreamTrait>(db: &C, backend: Backend) {
        for (sql, label) in [
            ("UPDATE volume SET shelf_id = 2 -- secret", "shop.Volume"),
            ("INSERT INTO volume VALUES (4, 1)", "shop.Volume"),
            ("SELECT 1; DELETE FROM volume", "shop.Volume"),
            ("TRUNCATE TABLE volume", "shop.Volume"),
            // These cascade. `shelf` captures no operation, and `wagon` has no entity.
            ("DELETE FROM shelf", "shop.Volume"),
            ("DELETE FROM wagon", "shop.Seal"),
        ] {
            assert_refused(db, sql, label).await;
        }
        if backend == Backend::Postgres {
            assert_refused(db, "TRUNCATE wagon CASCADE", "shop.Seal").await;
        }
        let read = match backend {
            Backend::Sqlite => "SELECT 'DELETE FROM volume' FROM volume",
            _ => "SELECT * FROM volume FOR UPDATE",
        };
        for sql in [read, "UPDATE shelf SET room = (SELECT MAX(id) FROM volume)"] {
            db.execute_unprepared(sql).await.expect(sql);
        }
    }
    let db = Connection::new(t.db.clone());
    check(&db, t.backend).await;
    let truncate = Table::truncate().table("volume").take();
    if t.backend != Backend::Sqlite {
        db.execute(&truncate).await.unwrap_err();
    }
    let txn = db.begin().await.unwrap();
    check(&txn, t.backend).await;
    txn.commit().await.unwrap();
    if t.backend == Backend::Postgres {
        // A query must not precede `LOCK`, so this script is refused after the lock.
        let txn = db.begin().await.unwrap();
        let script = "LOCK wagon; DELETE FROM wagon";
        txn.execute_unprepared(script).await.unwrap_err();
        txn.commit().await.unwrap();
    }
    assert_eq!((t.count("volume").await, t.count("seal").await), (3, 2));
    assert_eq!(t.count("shelf WHERE room = 3").await, 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_generic_update_without_returning_is_captured_but_counts_no_row_on_a_pool(t: Shop) {
    let (db, detector) = watched(&t).await;
    let change = Part {
        id: Unchanged(1),
        stock: Set(7),
        ..Default::default()
    };
    assert_eq!(
        generic_update_without_returning(&db, change.clone())
            .await
            .unwrap()
            .rows_affected,
        0
    );
    assert_eq!(operations(&t).await, ["update"]);
    let capturing = Connection::new(db);
    assert_eq!(
        generic_update_without_returning(&capturing, change)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(operations(&t).await, ["update"]);
    detector.assert_none();
}

// With before images, only PostgreSQL supports an update with a join.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_update_from_another_table_is_refused(t: Shop) {
    let (db, _detector) = watched(&t).await;
    let db = Connection::new(db);
    let update = Query::update()
        .table(Entity)
        .from("plain")
        .value(Column::Stock, 5)
        .and_where(Expr::col((Entity, Column::Id)).equals(("plain", "id")))
        .take();
    let result = db.execute(&update).await;
    if t.backend == hare_seaorm_tests::Backend::Postgres {
        assert_eq!(result.unwrap().rows_affected(), 0, "`plain` is empty");
        return;
    }
    let error = result.unwrap_err();
    let is_refused = hare_seaorm::Error::find(&error)
        .is_some_and(|error| error.to_string().contains("an update with a join"));
    assert!(is_refused, "{:?}: {error:?}", t.backend);
    assert_eq!(
        (
            t.events().await,
            t.rows("SELECT id FROM part WHERE stock = 5").await.len()
        ),
        (vec![], 0)
    );
}
