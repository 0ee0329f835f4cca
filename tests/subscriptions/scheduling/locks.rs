//! A cancellation that is concurrent with relays and other writers. SQLite has only one writer.

use std::time::Duration;

use futures_util::future::{join, join_all};
use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound, TooLate};
use hare_seaorm::{Error, MemoryDelivery, Start, Subscription, outbox};
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::database::{until_sessions_wait_for_a_lock, until_someone_waits_for_a_lock};
use hare_seaorm_tests::subscriptions::{HOUR, admin, empty_relay, flush, write_bulk};
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseTransaction, IsolationLevel, TransactionTrait};

use super::{MODES, Mode, Setup, cancel, overdue, reminder, schedule};

const NOW: Duration = Duration::ZERO;

/// Begins a REPEATABLE READ transaction, and takes its snapshot.
async fn snapshot(db: &sea_orm::DatabaseConnection) -> DatabaseTransaction {
    let level = Some(IsolationLevel::RepeatableRead);
    let txn = db.begin_with_config(level, None).await.unwrap();
    let read = txn.execute_unprepared("SELECT COUNT(*) FROM hare_outbox");
    read.await.unwrap();
    txn
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn an_open_cancellation_delays_only_its_own_key(t: TestDb) {
    for (mode, is_dispatched) in [(MODES[0], false), (MODES[1], false), (MODES[1], true)] {
        let setup = Setup::new(&t, mode).await;
        schedule(&t.db, reminder("a").ordering_key("k")).await;
        if is_dispatched {
            setup.assert_sends(NOW, &[]).await;
        }
        let txn = t.db.begin().await.unwrap();
        assert_eq!(cancel(&txn, "a").await, Cancelled);
        assert_eq!(cancel(&txn, "unused").await, NotFound);

        let follower = write(&t, "other", Some("k")).await;
        let free = write(&t, "other", Some("free")).await;
        let due = schedule(&t.db, overdue("b")).await.event.sequence;
        setup.assert_sends(2 * HOUR, &[free, due]).await;
        txn.commit().await.unwrap();
        setup.assert_sends(NOW, &[follower]).await;
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_dispatch_passes_more_than_a_batch_of_blocked_events(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, reminder("a").ordering_key("0")).await;
    write_bulk(&t, 1_100, 1).await;
    t.execute("UPDATE hare_outbox SET ordering_key = '0' WHERE sequence > 1")
        .await;
    let txn = t.db.begin().await.unwrap();
    assert_eq!(cancel(&txn, "a").await, Cancelled);
    let free = write(&t, "other", Some("free")).await;
    setup.assert_sends(NOW, &[free]).await;
    assert_eq!(t.count("hare_delivery").await, 2);
    txn.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn unparking_does_not_wait_for_a_cancellation(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    schedule(&t.db, overdue("a").ordering_key("k")).await;
    let free = write(&t, "other", Some("free")).await;
    t.execute("UPDATE hare_outbox SET next_attempt_at = '9999-01-01 00:00:00.000001'")
        .await;
    let txn = t.db.begin().await.unwrap();
    assert_eq!(cancel(&txn, "a").await, Cancelled);
    setup.assert_sends(NOW, &[free]).await;
    txn.commit().await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_relay_that_acts_after_the_snapshot_causes_no_wrong_result(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, overdue("sent")).await;
    schedule(&t.db, reminder("dispatched")).await;
    let txn = snapshot(&t.db).await;
    assert_eq!(flush(&setup.relay).await.delivered, 2);
    for receiver in &setup.receivers {
        receiver.take();
    }

    assert_eq!(cancel(&txn, "sent").await, TooLate);
    if t.backend == Backend::Postgres {
        // The transaction can neither see nor delete the new rows.
        let error = outbox::cancel(&txn, "dispatched").await.unwrap_err();
        assert!(error.is_retryable(), "{error}");
        txn.commit().await.unwrap();
        assert_eq!(cancel(&t.db, "dispatched").await, Cancelled);
    } else {
        schedule(&t.db, reminder("new")).await;
        setup.assert_sends(NOW, &[]).await;
        assert_eq!(cancel(&txn, "dispatched").await, Cancelled);
        assert_eq!(cancel(&txn, "new").await, Cancelled);
        let other = write(&t, "other", None).await;
        setup.assert_sends(NOW, &[other]).await;
        txn.commit().await.unwrap();
    }
    setup.assert_sends(2 * HOUR, &[]).await;
    let undelivered = "hare_delivery WHERE published_at IS NULL";
    assert_eq!(t.count(undelivered).await, 0);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_subscription_that_starts_after_the_snapshot_is_not_missed(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, reminder("a")).await;
    setup.assert_sends(NOW, &[]).await;
    let txn = snapshot(&t.db).await;
    let late = Subscription::new("late", MemoryDelivery::new()).start_at(Start::Retained);
    flush(&empty_relay(&t.db).subscribe(late)).await;
    assert_eq!(t.count("hare_delivery").await, 3);

    let result = outbox::cancel(&txn, "a").await;
    txn.commit().await.unwrap();
    if t.backend == Backend::Postgres {
        assert!(result.unwrap_err().is_retryable());
        assert_eq!(cancel(&t.db, "a").await, Cancelled);
    } else {
        assert_eq!(result.unwrap(), Cancelled);
    }
    assert_eq!(t.count("hare_delivery").await, 0);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_cancellation_waits_for_the_transaction_that_schedules_its_key(t: TestDb) {
    let txn = t.db.begin().await.unwrap();
    schedule(&txn, reminder("a")).await;
    let db = t.db.clone();
    let cancelling = tokio::spawn(async move { cancel(&db, "a").await });
    until_someone_waits_for_a_lock(&t).await;
    txn.commit().await.unwrap();
    assert_eq!(within(cancelling).await.unwrap(), Cancelled);
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_replacement_that_waits_for_a_new_key_gets_the_higher_sequence(t: TestDb) {
    let txn = t.db.begin().await.unwrap();
    schedule(&txn, reminder("a")).await;
    let db = t.db.clone();
    let replacing = tokio::spawn(async move { schedule(&db, reminder("a")).await });
    until_someone_waits_for_a_lock(&t).await;
    let replaced = schedule(&txn, reminder("a")).await.event;
    txn.commit().await.unwrap();
    let last = within(replacing).await.unwrap();
    assert!(last.replaced == Cancelled && last.event.sequence > replaced.sequence);
    assert_eq!(t.outbox().await, [last.event]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_cancellation_does_not_wait_for_a_claim_in_progress(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    admin(&t).pause("*").await.unwrap();
    let event = schedule(&t.db, overdue("a")).await.event.sequence;
    setup.assert_sends(NOW, &[]).await;
    let ids = t.rows("SELECT subscription_id FROM hare_delivery").await;
    let lock = |index: usize| {
        let id: i64 = ids[index].try_get_by_index(0).unwrap();
        format!(
            "SELECT id FROM hare_delivery WHERE sequence = {event} AND subscription_id = {id} \
             FOR UPDATE NOWAIT"
        )
    };
    let claim = t.db.begin().await.unwrap();
    claim.execute_unprepared(&lock(1)).await.unwrap();
    let txn = t.db.begin().await.unwrap();
    assert_eq!(cancel(&txn, "a").await, TooLate);
    if t.backend == Backend::Postgres {
        // The other subscription's row has been unlocked again.
        claim.execute_unprepared(&lock(0)).await.unwrap();
    }
    claim.rollback().await.unwrap();
    txn.commit().await.unwrap();
    admin(&t).resume("*").await.unwrap();
    setup.assert_sends(HOUR, &[event]).await;
}

#[on_backends(mariadb, mysql)]
async fn an_earlier_event_that_follows_the_snapshot_is_not_taken_for_a_deleted_one(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    let txn = snapshot(&t.db).await;
    setup.receivers[0].fail_next(1);
    schedule(&t.db, overdue("a")).await;
    assert_eq!(flush(&setup.relay).await.failed, 1);
    assert_eq!(cancel(&txn, "a").await, TooLate);
    for _ in 0..2 {
        assert_eq!(schedule(&txn, reminder("a")).await.replaced, TooLate);
    }
    assert_eq!(cancel(&txn, "a").await, TooLate);
    txn.commit().await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn waiting_for_a_key_that_disappears_causes_at_most_a_retryable_deadlock(t: TestDb) {
    let db = t.another_pool(3).await;
    for is_in_transaction in [true, false] {
        let key = is_in_transaction.to_string();
        let first = db.begin().await.unwrap();
        schedule(&first, reminder(&key)).await;
        let write = async || {
            if !is_in_transaction {
                return outbox::enqueue(&db, reminder(&key)).await;
            }
            let txn = db.begin().await.unwrap();
            let written = outbox::enqueue(&txn, reminder(&key)).await?;
            txn.commit().await.unwrap();
            Ok(written)
        };
        let roll_back = async {
            until_sessions_wait_for_a_lock(&t, 2).await;
            first.rollback().await.unwrap();
        };
        let (results, ()) = within(join(join_all([write(), write()]), roll_back)).await;
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        let may_deadlock = is_in_transaction && t.backend.is_mysql_family();
        assert!(errors.len() <= usize::from(may_deadlock), "{errors:?}");
        assert!(errors.iter().all(Error::is_retryable), "{errors:?}");
        assert_eq!(t.count("hare_outbox").await, 1);
        assert_eq!(cancel(&t.db, &key).await, Cancelled);
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_open_batch_of_replacements_blocks_no_other_event(t: TestDb) {
    for mode in MODES {
        let setup = Setup::new(&t, mode).await;
        let batch = || ["a", "b", "c", "c"].map(reminder);
        outbox::enqueue_many(&t.db, batch()).await.unwrap();
        schedule(&t.db, reminder("bb")).await;
        setup.assert_sends(NOW, &[]).await;
        let txn = t.db.begin().await.unwrap();
        outbox::enqueue_many(&txn, batch()).await.unwrap();
        assert_eq!(cancel(&t.db, "bb").await, Cancelled);
        let due = schedule(&t.db, overdue("ab")).await.event.sequence;
        setup.assert_sends(NOW, &[due]).await;
        txn.commit().await.unwrap();
    }
}

#[on_backends(postgres)]
async fn the_first_claim_of_a_scheduled_event_survives_a_crash(t: TestDb) {
    t.execute(
        "CREATE TABLE seen (topic text, setting text); \
         CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           INSERT INTO seen VALUES (NEW.topic, current_setting('synchronous_commit')); \
           RETURN NULL; END $$; \
         CREATE CONSTRAINT TRIGGER record AFTER UPDATE ON hare_outbox INITIALLY DEFERRED \
           FOR EACH ROW WHEN (NEW.lease_token IS NOT NULL) EXECUTE FUNCTION record()",
    )
    .await;
    let rows = t.rows("SELECT current_database()::text").await;
    let name: String = rows[0].try_get_by_index(0).unwrap();
    t.execute(&format!(
        "ALTER DATABASE {name} SET synchronous_commit = local"
    ))
    .await;
    let db = sea_orm::Database::connect(&t.url).await.unwrap();
    let relay = hare_seaorm_tests::bench::relay(&db, MemoryDelivery::new());
    write(&t, "other", None).await;
    flush(&relay).await;
    schedule(&t.db, overdue("a")).await;
    flush(&relay).await;
    for seen in ["'other', 'off'", "'reminder', 'local'"] {
        let claims = format!("seen WHERE (topic, setting) = ({seen})");
        assert_eq!(t.count(&claims).await, 1, "{seen}");
    }
}
