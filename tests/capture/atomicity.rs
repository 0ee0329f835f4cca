//! With the multi-statement strategy, a row and its event are written together or not at all.

use hare_seaorm::Error;
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel, ModelTrait, Set,
    TransactionTrait, Unchanged,
};

type Widget = widget::portable::ActiveModel;

fn new() -> Widget {
    Widget {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

fn plain_row() -> plain::ActiveModel {
    plain::ActiveModel {
        name: Set("own".to_owned()),
        ..Default::default()
    }
}

/// Makes every later insert of an event fail, without dropping the outbox table.
async fn break_the_outbox(t: &TestDb) {
    match t.backend {
        Backend::Postgres | Backend::Sqlite => {
            t.execute("ALTER TABLE hare_outbox RENAME COLUMN headers TO broken")
                .await
        }
        Backend::MariaDb | Backend::MySql => {
            t.execute("ALTER TABLE hare_outbox CHANGE headers broken longtext")
                .await
        }
    }
}

async fn rows(t: &TestDb) -> Vec<widget::portable::Model> {
    widget::portable::Entity::find().all(&t.db).await.unwrap()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn on_the_pool_a_failing_event_undoes_the_row(t: Shop) {
    let row = new().insert(&t.db).await.unwrap();
    break_the_outbox(&t).await;
    let error = new().insert(&t.db).await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Database { .. })),
        "{error:?}"
    );
    assert_eq!(error.sql_err(), None);
    Widget {
        id: Unchanged(row.id),
        size: Set(1),
        ..Default::default()
    }
    .update(&t.db)
    .await
    .unwrap_err();
    Widget {
        id: Unchanged(row.id),
        size: Set(1),
        ..Default::default()
    }
    .update_without_returning(&t.db)
    .await
    .unwrap_err();
    Widget {
        id: Unchanged(row.id),
        size: Set(1),
        ..Default::default()
    }
    .save(&t.db)
    .await
    .unwrap_err();
    row.clone().delete(&t.db).await.unwrap_err();
    assert_eq!(rows(&t).await, [row]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn in_a_plain_transaction_a_failing_event_undoes_only_its_row(t: Shop) {
    let row = new().insert(&t.db).await.unwrap();
    break_the_outbox(&t).await;
    let txn = t.db.begin().await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    new().insert(&txn).await.unwrap_err();
    Widget {
        id: Unchanged(row.id),
        size: Set(1),
        ..Default::default()
    }
    .update(&txn)
    .await
    .unwrap_err();
    row.clone().delete(&txn).await.unwrap_err();
    plain_row().insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(rows(&t).await, [row]);
    assert_eq!(t.count("plain").await, 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn in_a_capturing_transaction_a_failing_event_undoes_only_its_row(t: Shop) {
    break_the_outbox(&t).await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    new().insert(&txn).await.unwrap_err();
    let nested = txn.begin().await.unwrap();
    new().insert(&nested).await.unwrap_err();
    plain_row().insert(&nested).await.unwrap();
    nested.commit().await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(rows(&t).await, []);
    assert_eq!(t.count("plain").await, 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn in_a_generic_write_a_failing_event_undoes_only_its_row(t: Shop) {
    let row = new().insert(&t.db).await.unwrap();
    break_the_outbox(&t).await;
    let txn = t.db.begin().await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    ActiveModelTrait::insert(new(), &txn).await.unwrap_err();
    let change = Widget {
        id: Unchanged(row.id),
        size: Set(1),
        ..Default::default()
    };
    ActiveModelTrait::update(change, &txn).await.unwrap_err();
    ModelTrait::delete(row.clone(), &txn).await.unwrap_err();
    plain_row().insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(rows(&t).await, [row]);
    assert_eq!(t.count("plain").await, 2);
}

#[on_every_backend]
async fn a_topic_too_long_for_the_table_leaves_no_row(t: Shop) {
    match t.backend {
        Backend::Postgres => {
            t.execute("ALTER TABLE hare_outbox ALTER topic TYPE varchar(30)")
                .await
        }
        Backend::MariaDb | Backend::MySql => {
            t.execute("ALTER TABLE hare_outbox MODIFY topic varchar(30) NOT NULL")
                .await
        }
        // SQLite does not enforce column lengths, so a trigger does it instead.
        Backend::Sqlite => {
            t.execute(
                "CREATE TRIGGER short_topics BEFORE INSERT ON hare_outbox \
                 WHEN length(NEW.topic) > 30 \
                 BEGIN SELECT RAISE(ABORT, 'topic too long'); END",
            )
            .await;
        }
    }
    let new = || widget::long_topic::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    new().insert(&t.db).await.unwrap_err();
    for is_inherent in [false, true] {
        let txn = t.db.begin().await.unwrap();
        plain_row().insert(&txn).await.unwrap();
        let error = if is_inherent {
            new().insert(&txn).await
        } else {
            ActiveModelTrait::insert(new(), &txn).await
        };
        assert!(Error::find(&error.unwrap_err()).is_some());
        txn.commit().await.unwrap();
    }
    assert_eq!(rows(&t).await, []);
    assert_eq!(t.count("plain").await, 2);
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_dropped_outbox_table_leaves_no_row(t: Shop) {
    t.execute("DROP TABLE hare_outbox").await;
    new().insert(&t.db).await.unwrap_err();
    let txn = t.db.begin().await.unwrap();
    new().insert(&txn).await.unwrap_err();
    ActiveModelTrait::insert(new(), &txn).await.unwrap_err();
    plain_row().insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(rows(&t).await, []);
    assert_eq!(t.count("plain").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_rollback_discards_the_row_and_its_event(t: Shop) {
    let txn = t.db.begin().await.unwrap();
    new().insert(&txn).await.unwrap();
    txn.rollback().await.unwrap();
    assert_eq!((rows(&t).await, t.events().await), (vec![], vec![]));

    let outer = t.db.begin().await.unwrap();
    let kept = new().insert(&outer).await.unwrap();
    let inner = outer.begin().await.unwrap();
    new().insert(&inner).await.unwrap();
    inner.rollback().await.unwrap();
    outer.commit().await.unwrap();
    assert_eq!(rows(&t).await, [kept]);
    assert_eq!(t.take_events().await.len(), 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failing_write_between_good_ones_leaves_the_good_ones(t: Shop) {
    let txn = t.db.begin().await.unwrap();
    let row = new().insert(&txn).await.unwrap();
    // The write's savepoint undoes the failed statement, even on PostgreSQL.
    let duplicate = Widget {
        id: Set(row.id),
        name: Set("twin".to_owned()),
        ..Default::default()
    };
    let error = duplicate.insert(&txn).await.unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    assert_eq!(
        Widget {
            id: Unchanged(99),
            size: Set(1),
            ..Default::default()
        }
        .update(&txn)
        .await,
        Err(DbErr::RecordNotUpdated)
    );
    let mut change = row.into_active_model();
    change.size = Set(9);
    change.update(&txn).await.unwrap();
    txn.commit().await.unwrap();
    let operations: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.operation().to_owned())
        .collect();
    assert_eq!(operations, ["insert", "update"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_pool_of_one_connection_is_enough(t: Shop) {
    let one = t.another_pool(1).await;
    let row = new().insert(&one).await.unwrap();
    row.delete(&one).await.unwrap();
    one.execute_unprepared("SELECT 1").await.unwrap();
    assert_eq!(t.take_events().await.len(), 2);
}
