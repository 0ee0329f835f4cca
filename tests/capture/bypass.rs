//! `BypassDetector` reports every uncaptured write to a captured table, and no captured write.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::capture::{Bypass, BypassDetector, BypassKind};
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::shop::{hooked, line, plain, widget};
use hare_seaorm_tests::{Backend, Shop, TestDb, logs, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ColumnTrait, ConnectionTrait, DatabaseConnection, DbErr,
    EntityTrait, Insert, IntoActiveModel, ModelTrait, QueryFilter, Set, Statement,
    TransactionTrait, Unchanged, Update,
};

type Widget = widget::both::ActiveModel;

/// Only its deletes are captured.
mod parcel {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "parcel")]
    #[hare(capture(app = "shop", operations(delete)))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[sea_orm(unique)]
        pub name: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// An entity whose hook makes an uncaptured write.
mod sneaky {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use sea_orm::sea_query::Expr;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "sneaky")]
    #[hare(capture(app = "shop", hooks, on_pool = "non_atomic"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    #[hare_seaorm::behavior]
    impl ActiveModelBehavior for ActiveModel {
        async fn after_save<C: ConnectionTrait>(
            model: Model,
            db: &C,
            _insert: bool,
        ) -> Result<Model, DbErr> {
            let touched =
                sea_orm::Update::many(Entity).col_expr(Column::Name, Expr::val("touched"));
            touched.exec(db).await?;
            Ok(model)
        }
    }
}

fn new(name: &str) -> Widget {
    Widget {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

async fn insert<A, C>(db: &C, new: A) -> Result<<A::Entity as EntityTrait>::Model, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    new.insert(db).await
}

async fn update<A, C>(db: &C, change: A) -> Result<<A::Entity as EntityTrait>::Model, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    change.update(db).await
}

async fn delete<M, A, C>(db: &C, row: M) -> Result<u64, DbErr>
where
    M: ModelTrait + IntoActiveModel<A>,
    A: ActiveModelTrait<Entity = M::Entity> + ActiveModelBehavior + Send,
    C: ConnectionTrait,
{
    Ok(row.delete(db).await?.rows_affected)
}

async fn watched(t: &TestDb) -> (DatabaseConnection, BypassDetector) {
    let mut db = t.another_pool(5).await;
    let detector = BypassDetector::new();
    detector.install(&mut db);
    (db, detector)
}

async fn raw(db: &impl ConnectionTrait, sql: &str) {
    let statement = Statement::from_string(db.get_database_backend(), sql);
    db.execute_raw(statement).await.unwrap();
}

fn bypass_summaries(found: Vec<Bypass>) -> Vec<(BypassKind, String, usize)> {
    found
        .into_iter()
        .map(|bypass| (bypass.kind, bypass.table, bypass.times))
        .collect()
}

/// Writes with each of the entities' inherent methods.
async fn write_with_inherent_methods(db: &impl ConnectionTrait) {
    let row = new("nut").insert(db).await.unwrap();
    let mut change = row.into_active_model();
    change.size = Set(8);
    let row = change.save(db).await.unwrap();
    let change = Widget {
        id: row.id.clone(),
        size: Set(9),
        ..Default::default()
    };
    change.clone().update_without_returning(db).await.unwrap();
    // Sets the values that the row already has.
    change.update(db).await.unwrap();
    row.delete(db).await.unwrap();
    Widget {
        id: Unchanged(999),
        size: Set(1),
        ..Default::default()
    }
    .update(db)
    .await
    .unwrap_err();
    Widget {
        id: Set(999),
        ..Default::default()
    }
    .delete(db)
    .await
    .unwrap();

    let number = line::ActiveModel {
        order_id: Set(1),
        number: Set(2),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    };
    number.insert(db).await.unwrap().delete(db).await.unwrap();
    hooked::ActiveModel {
        name: Set(" nut".to_owned()),
        ..Default::default()
    }
    .insert(db)
    .await
    .unwrap()
    .delete(db)
    .await
    .unwrap();
}

/// Writes with code that is generic over the entity.
async fn write_with_generic_code(db: &impl ConnectionTrait) {
    let row = insert(db, new("nut")).await.unwrap();
    let row = update(
        db,
        Widget {
            id: Unchanged(row.id),
            size: Set(8),
            ..Default::default()
        },
    )
    .await
    .unwrap();
    delete(db, row.clone()).await.unwrap();
    // There is nothing left to delete.
    delete(db, row).await.unwrap();
    let number = line::ActiveModel {
        order_id: Set(1),
        number: Set(2),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    };
    let number = insert(db, number).await.unwrap();
    delete(db, number).await.unwrap();
    let row = insert(
        db,
        hooked::ActiveModel {
            name: Set(" nut".to_owned()),
            ..Default::default()
        },
    )
    .await
    .unwrap();
    delete(db, row).await.unwrap();
}

#[on_every_backend]
async fn no_captured_write_is_reported(t: Shop) {
    let (db, detector) = watched(&t).await;
    write_with_inherent_methods(&db).await;
    let plain = db.begin().await.unwrap();
    write_with_inherent_methods(&plain).await;
    write_with_generic_code(&plain).await;
    let nested = plain.begin().await.unwrap();
    write_with_generic_code(&nested).await;
    nested.commit().await.unwrap();
    plain.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&db).await.unwrap();
    write_with_inherent_methods(&capturing).await;
    write_with_generic_code(&capturing).await;
    let nested = capturing.begin().await.unwrap();
    write_with_inherent_methods(&nested).await;
    write_with_generic_code(&nested).await;
    nested.commit().await.unwrap();
    capturing.commit().await.unwrap();

    let accepted = widget::non_atomic::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    let row = insert(&db, accepted).await.unwrap();
    delete(&db, row).await.unwrap();
    outbox::enqueue(&db, OutboxMessage::new("own", &1).unwrap())
        .await
        .unwrap();
    detector.assert_none();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn no_captured_write_that_fails_or_is_refused_is_reported(t: Shop) {
    let (db, detector) = watched(&t).await;
    let row = new("nut").insert(&db).await.unwrap();
    let duplicate = || Widget {
        id: Set(row.id),
        ..new("twin")
    };
    duplicate().insert(&db).await.unwrap_err();
    insert(&db, new("refused")).await.unwrap_err();
    for _ in 0..2 {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        insert(&txn, duplicate()).await.unwrap_err();
        txn.rollback().await.unwrap();
    }
    detector.assert_none();
}

#[on_every_backend]
async fn concurrent_captured_writes_are_not_reported(t: Shop) {
    let (db, detector) = watched(&t).await;
    let write = |name: &'static str| {
        let db = db.clone();
        async move {
            let txn = hare_seaorm::begin(&db).await.unwrap();
            let row = insert(&txn, new(name)).await.unwrap();
            delete(&txn, row).await.unwrap();
            new(name).insert(&txn).await.unwrap();
            txn.commit().await.unwrap();
        }
    };
    // First in one task, then in a task each. Two of the writes are identical.
    tokio::join!(write("a"), write("b"), write("b"));
    let tasks = ["a", "b", "b"].map(|name| tokio::spawn(write(name)));
    for task in tasks {
        task.await.unwrap();
    }
    detector.assert_none();
    assert_eq!(t.count("widget").await, 6);
}

#[on_every_backend]
async fn every_other_write_is_reported(t: Shop) {
    use BypassKind::{Delete, Insert as Inserted, Update as Updated};
    let (db, detector) = watched(&t).await;
    raw(&db, "INSERT INTO widget (name) VALUES ('secret')").await;
    raw(&db, "UPDATE widget SET size = 1 WHERE name = 'secret'").await;
    raw(&db, "DELETE FROM widget WHERE name = 'another secret'").await;
    raw(&db, "DELETE FROM widget WHERE name = 'yet another'").await;
    let found = detector.take();
    let widgets: Vec<_> = [(Inserted, 1), (Updated, 1), (Delete, 2)]
        .map(|(kind, times)| (kind, "widget".to_owned(), times))
        .into();
    assert_eq!(bypass_summaries(found.clone()), widgets);
    assert!(
        found[0].entities.contains(&"shop.Widget".to_owned()),
        "{found:?}"
    );
    assert_eq!(found[1].sql, "UPDATE widget SET size = ? WHERE name = ?");
    assert!(!format!("{found:?}").contains("secret"), "{found:?}");

    let txn = db.begin().await.unwrap();
    Insert::one(new("secret")).exec(&txn).await.unwrap();
    Insert::many([new("secret"), new("b")])
        .exec(&txn)
        .await
        .unwrap();
    Update::many(widget::both::Entity)
        .col_expr(widget::both::Column::Size, Expr::val(4))
        .exec(&txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&db).await.unwrap();
    sea_orm::Delete::many(widget::both::Entity)
        .filter(widget::both::Column::Size.eq(4))
        .exec(capturing.plain())
        .await
        .unwrap();
    line::Entity::delete_many()
        .exec(capturing.plain())
        .await
        .unwrap();
    capturing.commit().await.unwrap();
    let found = detector.take();
    assert!(!format!("{found:?}").contains("secret"), "{found:?}");
    let tables: Vec<_> = found
        .iter()
        .map(|bypass| (bypass.kind, bypass.table.as_str()))
        .collect();
    let widget = "widget";
    assert_eq!(
        tables[..4],
        [
            (Inserted, widget),
            (Inserted, widget),
            (Updated, widget),
            (Delete, widget)
        ]
    );
    assert_eq!(detector.found(), []);
}

#[on_every_backend]
async fn a_statement_that_needs_no_event_is_not_reported(t: Shop) {
    t.create_table(parcel::Entity).await;
    let (db, detector) = watched(&t).await;
    plain::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
    .insert(&db)
    .await
    .unwrap();
    raw(&db, "SELECT * FROM widget").await;
    raw(
        &db,
        "UPDATE plain SET note = (SELECT MAX(name) FROM widget)",
    )
    .await;
    outbox::Entity::delete_many().exec(&db).await.unwrap();
    // The declaration does not capture inserts or updates.
    parcel::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
    .insert(&db)
    .await
    .unwrap();
    raw(&db, "UPDATE parcel SET name = 'bolt'").await;
    detector.assert_none();
    raw(&db, "DELETE FROM parcel").await;
    assert_eq!(
        bypass_summaries(detector.take()),
        [(BypassKind::Delete, "parcel".to_owned(), 1)]
    );
}

#[on_every_backend]
async fn an_upsert_or_replace_is_reported_only_if_it_may_run_a_captured_operation(t: Shop) {
    t.create_table(parcel::Entity).await;
    let (db, detector) = watched(&t).await;
    if t.backend != Backend::Postgres {
        raw(&db, "REPLACE INTO parcel (name) VALUES ('nut')").await;
        assert_eq!(
            bypass_summaries(detector.take()),
            [(BypassKind::Replace, "parcel".to_owned(), 1)]
        );
    }
    let upsert = if t.backend.is_mysql_family() {
        "INSERT INTO parcel (name) VALUES ('nut') ON DUPLICATE KEY UPDATE name = 'bolt'"
    } else {
        "INSERT INTO parcel (name) VALUES ('nut') ON CONFLICT (name) DO UPDATE SET name = 'bolt'"
    };
    raw(&db, upsert).await;
    detector.assert_none();
}

// Between SeaORM's hooks, the detector expects only SeaORM's own statement.
#[on_every_backend]
async fn a_bypass_concurrent_with_a_generic_write_is_reported(t: Shop) {
    let (db, detector) = watched(&t).await;
    let txn = db.begin().await.unwrap();
    // An identical statement, in the same task but on another connection.
    let concurrent = async { Insert::one(new("nut")).exec_without_returning(&db).await };
    if t.backend == Backend::Sqlite {
        // SQLite allows only one writer at a time.
        insert(&txn, new("nut")).await.unwrap();
        txn.commit().await.unwrap();
        concurrent.await.unwrap();
    } else {
        let (inserted, concurrent) = tokio::join!(insert(&txn, new("nut")), concurrent);
        inserted.unwrap();
        concurrent.unwrap();
        txn.commit().await.unwrap();
    }
    assert_eq!(
        bypass_summaries(detector.take()),
        [(BypassKind::Insert, "widget".to_owned(), 1)]
    );
}

// The detector stops expecting a statement when its write ends, even if it never saw the statement.
#[on_every_backend]
async fn a_generic_write_on_another_pool_hides_no_later_bypass(t: Shop) {
    let (db, detector) = watched(&t).await;
    let txn = t.db.begin().await.unwrap();
    let row = insert(&txn, new("nut")).await.unwrap();
    delete(&txn, row.clone()).await.unwrap();
    txn.commit().await.unwrap();
    Insert::one(new("nut"))
        .exec_without_returning(&db)
        .await
        .unwrap();
    sea_orm::Delete::one(row.into_active_model())
        .exec(&db)
        .await
        .unwrap();
    let kinds: Vec<_> = detector.take().iter().map(|bypass| bypass.kind).collect();
    assert_eq!(kinds, [BypassKind::Insert, BypassKind::Delete]);
}

// If a write is cancelled between the hook and its statement, the detector still expects that one
// statement, but only from the same task.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_generic_write_hides_only_its_own_statement(t: Shop) {
    let (db, detector) = watched(&t).await;
    let txn = db.begin().await.unwrap();
    let dropped = ActiveModelBehavior::before_save(new("nut"), &txn, true)
        .await
        .unwrap();
    txn.rollback().await.unwrap();
    Insert::one(new("bolt"))
        .exec_without_returning(&db)
        .await
        .unwrap();
    let elsewhere = db.clone();
    let same = Insert::one(dropped.clone());
    tokio::spawn(async move { same.exec_without_returning(&elsewhere).await })
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        bypass_summaries(detector.take()),
        [(BypassKind::Insert, "widget".to_owned(), 2)]
    );
    Insert::one(dropped.clone())
        .exec_without_returning(&db)
        .await
        .unwrap();
    detector.assert_none();
    Insert::one(dropped)
        .exec_without_returning(&db)
        .await
        .unwrap();
    assert_eq!(
        bypass_summaries(detector.take()),
        [(BypassKind::Insert, "widget".to_owned(), 1)]
    );
}

#[on_every_backend]
async fn an_uncaptured_write_in_a_hook_is_reported(t: Shop) {
    t.create_table(sneaky::Entity).await;
    let (db, detector) = watched(&t).await;
    let new = || sneaky::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    new().insert(&db).await.unwrap();
    insert(&db, new()).await.unwrap();
    let found = detector.take();
    assert_eq!(found[0].entities, ["shop.Sneaky"]);
    assert_eq!(
        bypass_summaries(found),
        [(BypassKind::Update, "sneaky".to_owned(), 2)]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn chained_metric_callbacks_are_called(t: Shop) {
    t.create_table(parcel::Entity).await;
    let mut db = t.another_pool(1).await;
    let seen = Arc::new(AtomicUsize::new(0));
    let (one, other) = (Arc::clone(&seen), Arc::clone(&seen));
    let detector = BypassDetector::new()
        .and_then(move |_| {
            one.fetch_add(1, Ordering::Relaxed);
        })
        .and_then(move |info| {
            other.fetch_add(
                100 * usize::from(info.statement.sql == "DELETE FROM parcel"),
                Ordering::Relaxed,
            );
        });
    db.set_metric_callback(detector.callback());
    raw(&db, "DELETE FROM parcel").await;
    raw(&db, "SELECT 1").await;
    assert_eq!(seen.load(Ordering::Relaxed), 102);
    let found = std::panic::catch_unwind(AssertUnwindSafe(|| detector.assert_none())).unwrap_err();
    let found = found.downcast::<String>().unwrap();
    assert!(
        found.contains("DELETE on `parcel` (shop.Parcel), 1 times: DELETE FROM parcel"),
        "{found}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_repeated_bypass_is_logged_once(t: Shop) {
    logs::listen();
    let (db, _detector) = watched(&t).await;
    let marker = format!("of_{:?}", t.backend).to_lowercase();
    for secret in ["one", "two"] {
        raw(
            &db,
            &format!("UPDATE widget AS {marker} SET note = 'secret {secret}'"),
        )
        .await;
    }
    let lines = logs::about(&marker);
    assert_eq!(lines.len(), 1, "{lines:#?}");
    assert_eq!(
        (lines[0].name, lines[0].level),
        ("hare.bypass_found", tracing::Level::WARN)
    );
    assert!(!lines[0].text.contains("secret"), "{lines:#?}");
}

#[on_backends(postgres, sqlite)]
async fn a_statement_that_returns_rows_is_reported(t: Shop) {
    use sea_orm::StreamTrait;
    let (db, detector) = watched(&t).await;
    let statement = |sql: &str| Statement::from_string(db.get_database_backend(), sql);
    let row = db
        .query_one_raw(statement(
            "INSERT INTO widget (name) VALUES ('nut') RETURNING id",
        ))
        .await
        .unwrap();
    assert!(row.is_some());
    db.query_all_raw(statement(
        "WITH a AS (SELECT 1) UPDATE widget SET size = 2 RETURNING id",
    ))
    .await
    .unwrap();
    drop(
        db.stream_raw(statement("DELETE FROM widget RETURNING id"))
            .await
            .unwrap(),
    );
    let kinds: Vec<_> = detector.take().iter().map(|bypass| bypass.kind).collect();
    assert_eq!(
        kinds,
        [BypassKind::Insert, BypassKind::Update, BypassKind::Delete]
    );
}

/// A table that exists in three schemas. Two of them have a captured entity.
mod depot {
    macro_rules! depot {
        ($module:ident, $($table:tt)*) => {
            pub(super) mod $module {
                use hare_seaorm::ChangeCapture;
                use sea_orm::entity::prelude::*;

                #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
                #[sea_orm($($table)*)]
                #[hare(capture(app = "shop"))]
                pub struct Model {
                    #[sea_orm(primary_key)]
                    pub id: i32,
                }

                #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
                pub enum Relation {}
            }
        };
    }
    depot!(north, schema_name = "north", table_name = "Depot");
    depot!(south, schema_name = "south", table_name = "Depot");
}

#[on_backends(postgres)]
async fn tables_are_matched_by_schema_and_case(t: Shop) {
    for schema in ["north", "south", "west"] {
        t.execute(&format!("CREATE SCHEMA {schema}")).await;
        t.execute(&format!(
            r#"CREATE TABLE {schema}."Depot" (id serial PRIMARY KEY)"#
        ))
        .await;
        t.execute(&format!(
            "CREATE TABLE {schema}.depot (id serial PRIMARY KEY)"
        ))
        .await;
    }
    let (db, detector) = watched(&t).await;
    depot::north::ActiveModel {
        ..Default::default()
    }
    .insert(&db)
    .await
    .unwrap();
    for schema in ["north", "south", "west"] {
        raw(&db, &format!("DELETE FROM {schema}.Depot")).await;
    }
    raw(&db, r#"DELETE FROM west."Depot""#).await;
    detector.assert_none();
    raw(&db, r#"DELETE FROM ONLY "south"."Depot" USING widget"#).await;
    raw(&db, "TRUNCATE widget, plain").await;
    raw(
        &db,
        "WITH gone AS (DELETE FROM hooked RETURNING *) \
         INSERT INTO plain (name) SELECT name FROM gone",
    )
    .await;
    let tables: Vec<_> = detector
        .take()
        .into_iter()
        .map(|bypass| bypass.table)
        .collect();
    assert_eq!(tables, ["south.Depot", "widget", "hooked"]);
}

#[on_backends(postgres)]
async fn a_merge_is_a_bypass(t: Shop) {
    let (db, detector) = watched(&t).await;
    raw(
        &db,
        "MERGE INTO public.widget USING plain ON widget.id = plain.id WHEN MATCHED THEN DELETE",
    )
    .await;
    let tables: Vec<_> = detector
        .take()
        .into_iter()
        .map(|bypass| bypass.table)
        .collect();
    assert_eq!(tables, ["widget"]);
}
