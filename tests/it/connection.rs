//! The connection types that a captured write accepts and rejects.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::connection::{ConnectionRef, register};
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DatabaseExecutor, DatabaseTransaction,
    DbBackend, DbErr, EntityTrait, ExecResult, MockDatabase, MockExecResult, QueryResult, Set,
    Statement, TransactionError, TransactionTrait,
};

fn new() -> widget::after::ActiveModel {
    widget::after::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

macro_rules! wrapper {
    ($name:ident, $inner:ty) => {
        struct $name($inner);

        #[async_trait::async_trait]
        impl ConnectionTrait for $name {
            fn get_database_backend(&self) -> DbBackend {
                ConnectionTrait::get_database_backend(&self.0)
            }
            async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
                self.0.execute_raw(statement).await
            }
            async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
                self.0.execute_unprepared(sql).await
            }
            async fn query_one_raw(
                &self,
                statement: Statement,
            ) -> Result<Option<QueryResult>, DbErr> {
                self.0.query_one_raw(statement).await
            }
            async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
                self.0.query_all_raw(statement).await
            }
        }
    };
}

wrapper!(UnregisteredPool, DatabaseConnection);
wrapper!(RegisteredPool, DatabaseConnection);
wrapper!(RegisteredTransaction, DatabaseTransaction);

#[expect(unsafe_code, reason = "neither type has a lifetime parameter")]
fn register_wrappers() {
    // SAFETY: neither type has a lifetime parameter.
    unsafe {
        register::<RegisteredPool>(|pool| ConnectionRef::Pool(&pool.0));
        register::<RegisteredTransaction>(|_| ConnectionRef::Transaction);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_unregistered_connection_type_is_rejected(t: Shop) {
    let error = new()
        .insert(&UnregisteredPool(t.db.clone()))
        .await
        .unwrap_err();
    let found = Error::find(&error);
    assert!(
        matches!(found, Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    let text = error.to_string();
    assert!(
        text.contains("UnregisteredPool") && text.contains("hare_seaorm::connection::register"),
        "{text}"
    );
    assert_eq!(widget::after::Entity::find().all(&t.db).await.unwrap(), []);
    let message = hare_seaorm::OutboxMessage::new("t", &1).unwrap();
    hare_seaorm::outbox::enqueue(&UnregisteredPool(t.db.clone()), message)
        .await
        .unwrap_err();

    // `update_each` must be atomic even if its updates are not captured.
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let named = widget::deletes::ActiveModel {
        id: Set(1),
        name: Set("bolt".to_owned()),
        ..Default::default()
    };
    let error = hare_seaorm::capture::update_each(&UnregisteredPool(db), [named])
        .await
        .unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    assert_eq!(statements.take(), Vec::<String>::new());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_capturing_pool_forwards_ping_metric_callbacks_and_close(t: Shop) {
    let mut db = Connection::new(t.another_pool(1).await);
    db.ping().await.unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    db.set_metric_callback(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
    });
    new().insert(&db).await.unwrap();
    assert!(count.load(Ordering::Relaxed) > 0);
    db.close_by_ref().await.unwrap();
    db.ping().await.unwrap_err();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn registered_pool_and_transaction_types_are_captured(t: Shop) {
    register_wrappers();
    new().insert(&RegisteredPool(t.db.clone())).await.unwrap();
    let txn = RegisteredTransaction(t.db.begin().await.unwrap());
    new().insert(&txn).await.unwrap();
    txn.0.commit().await.unwrap();
    assert_eq!(t.take_events().await.len(), 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_executor_is_treated_as_the_connection_that_it_wraps(t: Shop) {
    new().insert(&DatabaseExecutor::from(&t.db)).await.unwrap();
    let txn = t.db.begin().await.unwrap();
    new().insert(&DatabaseExecutor::from(&txn)).await.unwrap();
    txn.rollback().await.unwrap();
    assert_eq!(t.take_events().await.len(), 1);
    let error = ActiveModelTrait::insert(new(), &DatabaseExecutor::from(&t.db))
        .await
        .unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "a pool behind an executor is a pool"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn writes_in_transaction_closures_are_captured(t: Shop) {
    let done =
        t.db.transaction::<_, _, DbErr>(|txn| Box::pin(async move { new().insert(txn).await }));
    done.await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    let failed: Result<(), TransactionError<DbErr>> = capturing
        .transaction(|txn| {
            Box::pin(async move {
                new().insert(txn).await?;
                Err(DbErr::Custom("given up".to_owned()))
            })
        })
        .await;
    assert!(matches!(failed, Err(TransactionError::Transaction(_))));
    capturing
        .transaction::<_, _, DbErr>(|txn| Box::pin(async move { new().insert(txn).await }))
        .await
        .unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(t.take_events().await.len(), 2);
}

// SeaORM's mock logs exactly the statements that it would log without capture.
#[tokio::test]
async fn capture_is_off_on_a_mock_connection() {
    let row = widget::after::Model {
        id: 1,
        name: "nut".to_owned(),
        size: 7,
        note: None,
    };
    let mock = MockDatabase::new(DbBackend::Postgres)
        .append_query_results([[row.clone()], [row.clone()]])
        .append_exec_results([MockExecResult {
            last_insert_id: 0,
            rows_affected: 1,
        }]);
    let db = mock.into_connection();
    assert_eq!(new().insert(&db).await.unwrap(), row);
    assert_eq!(ActiveModelTrait::insert(new(), &db).await.unwrap(), row);
    assert_eq!(row.delete(&db).await.unwrap().rows_affected, 1);
    let log: Vec<String> = db
        .into_transaction_log()
        .iter()
        .flat_map(|entry| entry.statements().to_vec())
        .map(|statement| statement.sql)
        .collect();
    assert_eq!(log.len(), 3, "{log:#?}");
    assert!(
        log[0].starts_with(r#"INSERT INTO "widget""#)
            && log[0] == log[1]
            && log[2].starts_with("DELETE"),
        "{log:#?}"
    );
}

#[tokio::test]
async fn capture_is_off_in_a_capturing_transaction_on_a_mock_connection() {
    let row = widget::after::Model {
        id: 1,
        name: "nut".to_owned(),
        size: 7,
        note: None,
    };
    let db = MockDatabase::new(DbBackend::Postgres)
        .append_query_results([[row.clone()]])
        .into_connection();
    let txn = hare_seaorm::begin(&db).await.unwrap();
    assert_eq!(new().insert(&txn).await.unwrap(), row);
    txn.commit().await.unwrap();
    let log = db.into_transaction_log();
    assert_eq!(
        log[0].statements().len(),
        3,
        "BEGIN, INSERT, COMMIT: {log:#?}"
    );
}
