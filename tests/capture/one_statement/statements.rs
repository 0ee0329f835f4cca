//! The number and content of the statements, and the state after one fails.

use std::sync::Arc;

use hare_seaorm::{Error, ListenNotifyWakeup};
use hare_seaorm_tests::shop::outbox::Notifying;
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{Set, TransactionTrait, Unchanged};

use widget::both::{ActiveModel as Widget, Column, Entity};

fn new(name: &str) -> Widget {
    Widget {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

fn plain_row() -> plain::ActiveModel {
    plain::ActiveModel {
        name: Set("own".to_owned()),
        ..Default::default()
    }
}

/// Runs every kind of write on `widget`. Returns the expected number of events.
async fn write_all(db: &impl ConnectionTrait) -> usize {
    let row = new("nut").insert(db).await.unwrap();
    Entity::insert_many([new("a"), new("b")])
        .exec(db)
        .await
        .unwrap();
    let change = Widget {
        id: Unchanged(row.id),
        size: Set(3),
        ..Default::default()
    };
    change.clone().update(db).await.unwrap();
    change.update_without_returning(db).await.unwrap();
    let many = Entity::update_many().col_expr(Column::Size, 4.into());
    assert_eq!(many.exec(db).await.unwrap().rows_affected, 3);
    let conflict = OnConflict::column(Column::Id)
        .update_column(Column::Name)
        .to_owned();
    let duplicate = Widget {
        id: Set(row.id),
        ..new("twin")
    };
    Entity::insert(duplicate)
        .on_conflict(conflict)
        .exec(db)
        .await
        .unwrap();
    row.delete(db).await.unwrap();
    assert_eq!(
        Entity::delete_many().exec(db).await.unwrap().rows_affected,
        2
    );
    1 + 2 + 1 + 1 + 3 + 1 + 1 + 2
}

#[on_backends(postgres, postgres18)]
async fn every_write_is_one_statement(t: Shop) {
    let mut one = t.another_pool(1).await;
    let statements = Statements::watch(&mut one);
    let events = write_all(&one).await;
    let ran = statements.take();
    assert_eq!(ran.len(), 8, "{ran:#?}");
    assert!(
        ran.iter().all(|sql| sql.starts_with("WITH \"hare_")),
        "{ran:#?}"
    );
    // An update needs no separate read for its before images.
    assert!(!ran.iter().any(|sql| sql.contains("FOR NO KEY UPDATE")));
    assert_eq!(t.take_events().await.len(), events);

    let txn = one.begin().await.unwrap();
    let events = write_all(&txn).await;
    txn.commit().await.unwrap();
    let ran = statements.take();
    assert_eq!(ran.len(), 8, "{ran:#?}");
    assert_eq!(t.take_events().await.len(), events);
}

#[on_backends(postgres, postgres18)]
async fn an_event_that_fails_leaves_no_row_on_a_pool(t: Shop) {
    let row = new("nut").insert(&t.db).await.unwrap();
    t.execute("ALTER TABLE hare_outbox ADD CHECK (topic = 'none') NOT VALID")
        .await;
    for broken in [false, true] {
        if broken {
            t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
                .await;
        }
        let failures = [
            new("nut").insert(&t.db).await.unwrap_err(),
            Entity::update_many()
                .col_expr(Column::Size, 4.into())
                .exec(&t.db)
                .await
                .unwrap_err(),
            row.clone().delete(&t.db).await.unwrap_err(),
        ];
        for error in failures {
            let hare_error = Error::find(&error);
            assert!(
                matches!(hare_error, Some(Error::Config(_) | Error::Integrity { .. })),
                "{error:?}"
            );
            assert_eq!(
                error.sql_err(),
                None,
                "the violated constraint is not on the caller's table"
            );
        }
    }
    assert_eq!(Entity::find().all(&t.db).await.unwrap(), [row]);
}

#[on_backends(postgres, postgres18)]
async fn an_error_on_the_captured_table_is_returned_as_seaorms_error(t: Shop) {
    let row = new("nut").insert(&t.db).await.unwrap();
    let duplicate = Widget {
        id: Set(row.id),
        ..new("twin")
    };
    let error = duplicate.insert(&t.db).await.unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    assert!(Error::find(&error).is_none());
}

#[on_backends(postgres, postgres18)]
async fn after_a_failure_a_transaction_keeps_nothing(t: Shop) {
    t.execute("ALTER TABLE hare_outbox ADD CHECK (topic = 'none')")
        .await;
    let txn = t.db.begin().await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    new("nut").insert(&txn).await.unwrap_err();
    plain_row().insert(&txn).await.unwrap_err();
    txn.commit().await.unwrap();
    assert_eq!((t.count("plain").await, t.count("widget").await), (0, 0));

    // An enclosing transaction keeps its writes.
    let txn = t.db.begin().await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    let inner = txn.begin().await.unwrap();
    new("nut").insert(&inner).await.unwrap_err();
    inner.rollback().await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!((t.count("plain").await, t.count("widget").await), (1, 0));
}

#[on_backends(postgres)]
async fn a_write_in_a_plain_transaction_notifies_in_the_same_statement(t: Shop) {
    let mut one = t.another_pool(1).await;
    let _notifying = Notifying::through(Arc::new(ListenNotifyWakeup::new(&t.db))).await;
    let mut listener = sea_orm::sqlx::postgres::PgListener::connect(&t.url)
        .await
        .unwrap();
    listener.listen("hare_outbox").await.unwrap();
    let statements = Statements::watch(&mut one);
    let txn = one.begin().await.unwrap();
    let new = widget::notified::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    new.insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(statements.take().len(), 1);
    let notification = listener.recv().await.unwrap();
    assert_eq!(notification.payload(), "shop.widget.inserted");
}
