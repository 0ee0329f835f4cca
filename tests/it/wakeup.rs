//! How captured writes and custom events signal a wakeup.

use std::sync::Arc;

use hare_seaorm::outbox::enqueue;
use hare_seaorm::{ConfigError, Error, InProcessWakeup, MemoryDelivery, OutboxMessage};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::shop::outbox::{Notifying, RecordedSignals};
use hare_seaorm_tests::shop::widget::{after, notified, recorded, refused};
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Shop, TestDb, logs, on_backends, within};
use sea_orm::prelude::Uuid;
use sea_orm::{
    ActiveModelTrait, DbErr, EntityTrait, IntoActiveModel, ModelTrait, Set, TransactionTrait,
    Unchanged,
};

const NO_SIGNALS: Vec<Vec<String>> = Vec::new();

fn new() -> recorded::ActiveModel {
    recorded::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, DbErr>) {
    let error = outcome.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Config(_))),
        "{error:?}"
    );
    assert!(
        error.to_string().contains("this database is refused"),
        "{error}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failing_signal_is_logged_and_does_not_fail_the_write(t: TestDb) {
    logs::listen();
    let fails = RecordingWakeup {
        fails: true,
        ..Default::default()
    };
    let panics = RecordingWakeup {
        panics: true,
        ..Default::default()
    };
    for (wakeup, expected) in [(fails, "set to fail"), (panics, "the wakeup panicked")] {
        let topic = Uuid::now_v7().to_string();
        let message = || {
            OutboxMessage::new(&*topic, &1)
                .unwrap()
                .wakeup(Arc::new(wakeup.clone()))
        };
        enqueue(&t.db, message()).await.unwrap();
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        enqueue(&txn, message()).await.unwrap();
        txn.commit().await.unwrap();
        assert_eq!(wakeup.take().len(), 2);
        assert_eq!(t.take_events().await.len(), 2);
        let logged = logs::about(&topic);
        let reports_failure = |line: &logs::Line| {
            line.name == "hare.signal_failed" && line.fields["error"].contains(expected)
        };
        assert!(
            logged.len() == 2 && logged.iter().all(reports_failure),
            "{logged:?}"
        );
    }
}

#[on_backends(sqlite)]
async fn a_wakeup_may_refuse_the_database_before_anything_is_written(t: TestDb) {
    let wakeup = RecordingWakeup {
        refuses: true,
        ..Default::default()
    };
    let message = OutboxMessage::new("a", &1)
        .unwrap()
        .wakeup(Arc::new(wakeup.clone()));
    let error = enqueue(&t.db, message).await.unwrap_err();
    assert!(
        matches!(
            &error,
            Error::Config(ConfigError { problems, .. }) if problems == &["this database is refused"]
        ),
        "{error:?}"
    );
    assert_eq!(t.events().await, []);
    assert_eq!(wakeup.take(), NO_SIGNALS);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_captured_write_on_the_pool_signals_once_after_its_commit(t: Shop) {
    let signals = RecordedSignals::from_now_on().await;
    let row = new().insert(&t.db).await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.inserted"]]);
    let change = |size| recorded::ActiveModel {
        id: Unchanged(row.id),
        size: Set(size),
        ..Default::default()
    };
    change(1).update(&t.db).await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.updated"]]);
    change(2).update_without_returning(&t.db).await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.updated"]]);
    ActiveModelTrait::update(change(3), &t.db).await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.updated"]]);
    row.clone().delete(&t.db).await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.deleted"]]);
    assert_eq!(t.take_events().await.len(), 5);

    // No event, no signal.
    change(4).update(&t.db).await.unwrap_err();
    row.delete(&t.db).await.unwrap();
    t.execute("DROP TABLE hare_outbox").await;
    new().insert(&t.db).await.unwrap_err();
    assert_eq!(signals.take(), NO_SIGNALS);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn captured_writes_in_a_transaction_signal_together_after_its_commit(t: Shop) {
    let signals = RecordedSignals::from_now_on().await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let row = new().insert(&txn).await.unwrap();
    ActiveModelTrait::insert(new(), &txn).await.unwrap();
    let nested = txn.begin().await.unwrap();
    row.delete(&nested).await.unwrap();
    nested.commit().await.unwrap();
    assert_eq!(signals.take(), NO_SIGNALS);
    txn.commit().await.unwrap();
    assert_eq!(
        signals.take(),
        [["shop.widget.deleted", "shop.widget.inserted"]]
    );
    assert_eq!(t.take_events().await.len(), 3);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn captured_writes_that_are_rolled_back_signal_nothing(t: Shop) {
    let signals = RecordedSignals::from_now_on().await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    new().insert(&txn).await.unwrap();
    ActiveModelTrait::insert(new(), &txn).await.unwrap();
    txn.rollback().await.unwrap();
    assert_eq!(signals.take(), NO_SIGNALS);

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let row = new().insert(&txn).await.unwrap();
    let undone = txn.begin().await.unwrap();
    row.delete(&undone).await.unwrap();
    undone.rollback().await.unwrap();
    drop(txn.begin().await.unwrap());
    txn.commit().await.unwrap();
    assert_eq!(signals.take(), [["shop.widget.inserted"]]);
    assert_eq!(t.take_events().await.len(), 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn captured_writes_in_a_plain_transaction_signal_nothing(t: Shop) {
    let signals = RecordedSignals::from_now_on().await;
    let txn = t.db.begin().await.unwrap();
    let row = new().insert(&txn).await.unwrap();
    ActiveModelTrait::insert(new(), &txn).await.unwrap();
    let mut change = row.into_active_model();
    change.size = Set(8);
    change.update(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(signals.take(), NO_SIGNALS);
    assert_eq!(t.take_events().await.len(), 3);
}

// The relay's poll interval is a day, so a regular poll cannot find the events.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_in_process_relay_finds_events_committed_in_a_plain_transaction(t: Shop) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let _notifying = Notifying::through(wakeup.clone()).await;
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, receiver.clone())
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    for writes in 1..4 {
        let txn = t.db.begin().await.unwrap();
        if writes % 2 == 1 {
            notified::ActiveModel {
                name: Set("nut".to_owned()),
                ..Default::default()
            }
            .insert(&txn)
            .await
            .unwrap();
        } else {
            enqueue(
                &txn,
                OutboxMessage::new("a", &1).unwrap().wakeup(wakeup.clone()),
            )
            .await
            .unwrap();
        }
        txn.commit().await.unwrap();
        within(receiver.wait_for(writes)).await;
    }
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_wakeup_may_refuse_the_database_before_a_captured_write(t: Shop) {
    let kept = after::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    t.take_events().await;
    let row = refused::Entity::find_by_id(kept.id)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    let new = || refused::ActiveModel {
        name: Set("bolt".to_owned()),
        ..Default::default()
    };
    let change = || refused::ActiveModel {
        id: Unchanged(row.id),
        size: Set(8),
        ..Default::default()
    };

    assert_refused(new().insert(&t.db).await);
    assert_refused(new().save(&t.db).await);
    assert_refused(change().update(&t.db).await);
    assert_refused(change().save(&t.db).await);
    assert_refused(change().update_without_returning(&t.db).await);
    assert_refused(row.clone().into_active_model().delete(&t.db).await);
    assert_refused(row.clone().delete(&t.db).await);
    assert_refused(ActiveModelTrait::insert(new(), &t.db).await);
    assert_refused(ActiveModelTrait::update(change(), &t.db).await);
    assert_refused(ModelTrait::delete(row.clone(), &t.db).await);

    macro_rules! in_transaction {
        ($txn:expr) => {{
            let txn = $txn;
            assert_refused(new().insert(&txn).await);
            assert_refused(change().update(&txn).await);
            assert_refused(row.clone().delete(&txn).await);
            assert_refused(ActiveModelTrait::insert(new(), &txn).await);
            assert_refused(ActiveModelTrait::update(change(), &txn).await);
            assert_refused(ModelTrait::delete(row.clone(), &txn).await);
            txn.commit().await.unwrap();
        }};
    }
    in_transaction!(t.db.begin().await.unwrap());
    in_transaction!(hare_seaorm::begin(&t.db).await.unwrap());

    assert_eq!(after::Entity::find().all(&t.db).await.unwrap(), [kept]);
    assert_eq!(t.events().await, []);
}
