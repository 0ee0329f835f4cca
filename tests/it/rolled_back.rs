//! Work that the database has rolled back is never reported as committed.

use hare_seaorm::capture::{BoxError, CapturedChange, CapturedEntity, ChangeSink, Extension};
use hare_seaorm::{Connection, Error, begin, without_capture};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{Backend, Shop, TestDb, numbers, on_backends, on_every_backend, rollback};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbErr, Set, TransactionError, TransactionTrait,
};

/// A database whose pool has one connection, so that a test sees what the last user left on it.
struct OneConnection;

impl OneConnection {
    async fn make(backend: Backend) -> TestDb {
        let mut t = TestDb::new(backend).await;
        rollback::prepare(&t).await;
        t.execute("CREATE TABLE work (id INT PRIMARY KEY)").await;
        t.db = t.another_pool(1).await;
        t
    }
}

async fn write(db: &impl ConnectionTrait, id: i32) -> Result<(), DbErr> {
    let sql = format!("INSERT INTO work VALUES ({id})");
    without_capture(db.execute_unprepared(&sql)).await.map(drop)
}

#[track_caller]
fn assert_rolled_back(outcome: Result<(), DbErr>) {
    let error = outcome.unwrap_err();
    let reason = Error::find(&error)
        .map(Error::to_string)
        .unwrap_or_default();
    assert!(reason.contains("rolled it back"), "{error:?}");
}

/// Asserts that nothing was committed, and that the pool's connection is still usable.
async fn assert_nothing_committed(t: &TestDb) {
    assert_eq!(
        (t.count("work").await, t.count("hare_outbox").await),
        (0, 0)
    );
    let txn = begin(&t.db).await.unwrap();
    write(&txn, 9).await.unwrap();
    txn.commit().await.unwrap();
    let other: DatabaseConnection = t.another_pool(1).await;
    let deleted = other.execute_unprepared("DELETE FROM work").await.unwrap();
    assert_eq!(deleted.rows_affected(), 1);
}

struct ErrorIgnoringSink;

impl<E: CapturedEntity> ChangeSink<E> for ErrorIgnoringSink {
    async fn write<C: ConnectionTrait>(db: &C, _: Vec<CapturedChange<E>>) -> Result<(), BoxError> {
        rollback::provoke(db).await;
        Ok(())
    }
}

async fn ignore_error<C: ConnectionTrait>(
    db: &C,
    _: CapturedChange<extended::Entity>,
) -> Result<Option<Extension>, DbErr> {
    rollback::provoke(db).await;
    Ok(None)
}

macro_rules! work {
    ($module:ident, $($capture:tt)*) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = "work")]
            #[hare(capture(app = "rolled_back", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

work!(with_sink, name = "Sunk", sink = super::ErrorIgnoringSink);
work!(extended, name = "Extended", extend = super::ignore_error);

async fn add_nothing<C: ConnectionTrait>(
    _: &C,
    _: CapturedChange<harmless::Entity>,
) -> Result<Option<Extension>, DbErr> {
    Ok(None)
}

work!(harmless, name = "Careful", extend = super::add_nothing);

#[on_every_backend]
async fn an_extension_leaves_the_savepoint_of_the_inbox_in_place(t: OneConnection) {
    let txn = t.db.begin().await.unwrap();
    let inbox = hare_seaorm::inbox::Inbox::new("billing");
    let failed = inbox.process_once(&txn, "event", async |txn| {
        harmless::ActiveModel { id: Set(1) }.insert(txn).await?;
        Err::<(), _>(DbErr::Custom("refused".to_owned()))
    });
    assert_eq!(
        failed.await.unwrap_err(),
        DbErr::Custom("refused".to_owned())
    );
    txn.commit().await.unwrap();
    assert_eq!((t.count("hare_inbox").await, t.count("work").await), (0, 0));
}

#[on_every_backend]
async fn commit_fails_and_later_statements_are_not_kept(t: OneConnection) {
    let txn = begin(&t.db).await.unwrap();
    write(&txn, 1).await.unwrap();
    rollback::provoke(&txn).await;
    write(&txn, 2).await.unwrap_err();
    let committed = txn.commit().await;
    let error = committed.clone().unwrap_err();
    assert_rolled_back(committed);
    // A unique violation would recur on a retry, but a lock wait timeout might not.
    assert_eq!(
        Error::find(&error).unwrap().is_retryable(),
        t.backend.is_mysql_family()
    );
    assert_nothing_committed(&t).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_closure_that_ignores_the_error_does_not_succeed(t: OneConnection) {
    let db = Connection::new(t.db.clone());
    let outcome = db.transaction::<_, (), DbErr>(|txn| {
        Box::pin(async move {
            write(txn, 1).await?;
            rollback::provoke(txn).await;
            Ok(())
        })
    });
    let Err(TransactionError::Connection(error)) = outcome.await else {
        panic!("the commit must fail")
    };
    assert_rolled_back(Err(error));
    assert_nothing_committed(&t).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failure_on_the_inner_seaorm_transaction_fails_the_commit(t: OneConnection) {
    let txn = begin(&t.db).await.unwrap();
    let inner = txn.plain();
    write(&txn, 1).await.unwrap();
    rollback::provoke(inner).await;
    assert_rolled_back(txn.commit().await);
    assert_nothing_committed(&t).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_nested_commit_fails_too(t: OneConnection) {
    let outer = begin(&t.db).await.unwrap();
    let nested = outer.begin().await.unwrap();
    write(&nested, 1).await.unwrap();
    rollback::provoke(&nested).await;
    assert_rolled_back(nested.commit().await);
    // Only PostgreSQL keeps the outer transaction.
    assert_eq!(outer.commit().await.is_ok(), t.backend == Backend::Postgres);
    assert_nothing_committed(&t).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failure_that_leaves_the_transaction_open_does_not_prevent_the_commit(t: OneConnection) {
    let txn = begin(&t.db).await.unwrap();
    let inner = txn.plain();
    write(inner, 1).await.unwrap();
    let nested = txn.begin().await.unwrap();
    write(&nested, 1).await.unwrap_err();
    nested
        .execute_unprepared("SELECT * FROM missing")
        .await
        .unwrap_err();
    nested.rollback().await.unwrap();
    write(&txn, 2).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("work").await, 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_sink_that_ignores_the_error_fails_the_write(t: OneConnection) {
    with_sink::ActiveModel { id: Set(1) }
        .insert(&t.db)
        .await
        .unwrap_err();
    assert_nothing_committed(&t).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_extension_that_ignores_the_error_leaves_no_event(t: OneConnection) {
    extended::ActiveModel { id: Set(1) }
        .insert(&t.db)
        .await
        .unwrap_err();
    assert_nothing_committed(&t).await;
}

#[on_backends(mariadb, mysql)]
async fn an_ignored_deadlock_fails_the_commit(t: TestDb) {
    t.execute("CREATE TABLE work (id INT PRIMARY KEY)").await;
    for bypasses in [false, true] {
        let (txn, other) = (begin(&t.db).await.unwrap(), t.db.begin().await.unwrap());
        write(&txn, 1).await.unwrap();
        // InnoDB rolls back the transaction that has written less.
        other
            .execute_unprepared(&format!(
                "INSERT INTO work SELECT n + 1 FROM {}",
                numbers(49)
            ))
            .await
            .unwrap();
        let deadlock = async {
            until_someone_waits_for_a_lock(&t).await;
            if bypasses {
                write(txn.plain(), 2).await.unwrap_err();
            } else {
                write(&txn, 2).await.unwrap_err();
                write(txn.plain(), 99).await.unwrap();
            }
        };
        let (written, ()) = tokio::join!(write(&other, 1), deadlock);
        written.unwrap();
        other.rollback().await.unwrap();
        txn.commit().await.unwrap_err();
        assert_eq!(t.count("work").await, 0);
    }
}

#[on_backends(sqlite)]
async fn a_trigger_that_rolls_a_captured_write_back_leaves_the_connection_usable(t: Shop) {
    t.execute(
        "CREATE TRIGGER refuse BEFORE INSERT ON widget WHEN NEW.name = 'bad' \
         BEGIN SELECT RAISE(ROLLBACK, 'no'); END",
    )
    .await;
    let db = t.another_pool(1).await;
    let new = |name: &str| widget::after::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    new("bad").insert(&db).await.unwrap_err();
    let txn = begin(&db).await.unwrap();
    new("lost").insert(&txn).await.unwrap();
    new("bad").insert(&txn).await.unwrap_err();
    assert_rolled_back(txn.commit().await);
    new("good").insert(&db).await.unwrap();
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (1, 1)
    );
}
