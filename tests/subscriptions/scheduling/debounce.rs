//! Relative delays and debouncing.

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound, TooLate};
use hare_seaorm::outbox::{self, Enqueued, Model};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{OutboxMessage, Subscription};
use hare_seaorm_tests::bench::{MINUTE, at, manual_delivery, message, relay};
use hare_seaorm_tests::subscriptions::{HOUR, assert_error, empty_relay, flush, permanent};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DatabaseConnection};

use super::{MODES, Mode, Setup, cancel, overdue, schedule};

const NOW: Duration = Duration::ZERO;

fn debounced(delay: Duration) -> OutboxMessage {
    message("index").debounce("a", delay, 2 * HOUR)
}

/// Returns the argument of [`TestDb::count`] for the undelivered events that have failed.
fn failed(mode: Mode) -> String {
    let table = match mode {
        Mode::Direct => "hare_outbox",
        Mode::Subscriptions => "hare_delivery",
    };
    format!("{table} WHERE published_at IS NULL AND attempts > 0")
}

/// Asserts that the event is due `delay` from now, give or take a minute.
#[track_caller]
fn assert_due_in(written: &Enqueued<Model>, delay: Duration) -> DateTimeUtc {
    let due = written.event.next_attempt_at.unwrap();
    let error = due - (Utc::now() + delay);
    assert!(error.abs().to_std().unwrap() < MINUTE, "{due}");
    due
}

/// Makes the maximum wait of the current burst end `seconds` from now.
async fn end_burst_in(t: &TestDb, seconds: f64) {
    let time = at(t, seconds);
    t.execute(&format!("UPDATE hare_schedule SET due_by = {time}"))
        .await;
}

#[on_every_backend]
async fn a_delay_counts_from_the_write(t: TestDb) {
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let plain = schedule(&txn, message("plain")).await.event;
    let immediate = schedule(&txn, message("a").delay(NOW)).await.event;
    assert!(immediate.next_attempt_at >= Some(plain.created_at));
    let messages = [
        message("a").delay(HOUR),
        message("b").not_before(Utc::now() + 2 * HOUR),
        message("c").delay(24 * 365 * 100 * HOUR).schedule_key("c"),
    ];
    let written = outbox::enqueue_many(&txn, messages).await.unwrap();
    for (written, hours) in written.iter().zip([1, 2, 24 * 365 * 100]) {
        assert_due_in(written, hours * HOUR);
    }
    txn.commit().await.unwrap();
}

#[on_backends(sqlite)]
async fn a_weekly_reminder_runs_once_per_week_of_a_test_clock(t: TestDb) {
    const WEEK: Duration = Duration::from_hours(7 * 24);
    let weekly = || message("weekly").delay(WEEK).schedule_key("a");
    let handler = move |db: DatabaseConnection, _: Model| async move {
        outbox::enqueue(&db, weekly()).await.map(drop)
    };
    let clock = TestClock::new();
    let subscription = Subscription::with_state("remind", t.db.clone(), handler);
    let relay = empty_relay(&t.db).subscribe(subscription);
    let relay = relay.clock(clock.clone());
    schedule(&t.db, weekly()).await;
    for (time, calls) in [(WEEK, 1), (WEEK / 2, 0), (WEEK / 2, 1), (3 * WEEK, 1)] {
        clock.advance(time + MINUTE);
        assert_eq!(flush(&relay).await.delivered, calls);
    }
}

#[on_every_backend]
async fn a_newer_value_replaces_one_that_has_failed(t: TestDb) {
    for mode in MODES {
        let setup = Setup::new(&t, mode).await;
        // The first value awaits its retry, and the second is a dead letter.
        for max_attempts in [2, 1] {
            setup.receivers[0].fail_next(1);
            schedule(&t.db, debounced(NOW).max_attempts(max_attempts)).await;
            let outcome = flush(&setup.relay).await;
            assert_eq!(outcome.failed + outcome.dead_lettered, 1);
            setup.receivers.iter().for_each(|other| drop(other.take()));

            let rolled_back = hare_seaorm::begin(&t.db).await.unwrap();
            schedule(&rolled_back, debounced(NOW)).await;
            rolled_back.rollback().await.unwrap();
            assert_eq!(t.count(&failed(mode)).await, 1);

            let correction = schedule(&t.db, debounced(NOW)).await;
            assert_eq!(correction.replaced, TooLate);
            setup.assert_sends(NOW, &[correction.event.sequence]).await;
            setup.assert_sends(HOUR, &[]).await;
            assert_eq!(t.count(&failed(mode)).await, 0);
        }
    }
}

#[on_every_backend]
async fn a_value_that_fails_after_its_correction_was_written_is_not_retried(t: TestDb) {
    for mode in MODES {
        t.execute("DELETE FROM hare_outbox; DELETE FROM hare_schedule")
            .await;
        let (delivery, mut sends) = manual_delivery();
        let relay = match mode {
            Mode::Direct => relay(&t.db, delivery),
            Mode::Subscriptions => empty_relay(&t.db).subscribe(Subscription::new("a", delivery)),
        };
        schedule(&t.db, debounced(NOW)).await;
        let receiving = async {
            let rejected = sends.next().await;
            let correction = schedule(&t.db, debounced(NOW)).await.event;
            rejected.answer.send(Err(permanent())).unwrap();
            correction.sequence
        };
        let (_, correction) = tokio::join!(within(relay.poll_once()), receiving);
        assert_eq!(t.count(&failed(mode)).await, 0);
        let receiving = async {
            let send = sends.next().await;
            send.answer.send(Ok(())).unwrap();
            send.event.sequence
        };
        assert_eq!(tokio::join!(flush(&relay), receiving).1, correction);
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_correction_does_not_wait_for_a_failed_value_that_is_locked(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    setup.receivers[0].fail_next(1);
    schedule(&t.db, debounced(NOW)).await;
    flush(&setup.relay).await;
    let claiming = hare_seaorm::begin(&t.db).await.unwrap();
    let lock = "UPDATE hare_delivery SET claims = claims";
    claiming.execute_unprepared(lock).await.unwrap();
    assert!(schedule(&t.db, debounced(NOW)).await.is_new);
    claiming.rollback().await.unwrap();
    assert_eq!(t.count(&failed(Mode::Subscriptions)).await, 1);
}

#[on_backends(sqlite)]
async fn a_plain_replacement_keeps_the_event_that_has_failed(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    setup.receivers[0].fail_next(2);
    let ordered = || overdue("a").ordering_key("a");
    let first = schedule(&t.db, ordered()).await.event.sequence;
    flush(&setup.relay).await;
    let second = schedule(&t.db, ordered()).await.event.sequence;
    setup.assert_sends(HOUR, &[]).await;
    setup.assert_sends(HOUR, &[first, second]).await;
}

#[on_every_backend]
async fn frequent_writes_delay_an_event_only_until_the_maximum_wait(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    for expected in [NotFound, Cancelled] {
        let written = schedule(&t.db, debounced(HOUR)).await;
        assert_eq!(written.replaced, expected);
        assert_due_in(&written, HOUR);
        // A longer delay ends with the burst, which the first message has started.
        let longer = message("index").debounce("a", 5 * HOUR, 9 * HOUR);
        assert_due_in(&schedule(&t.db, longer).await, 2 * HOUR);
    }
    end_burst_in(&t, 600.0).await;
    let due = assert_due_in(&schedule(&t.db, debounced(HOUR)).await, 10 * MINUTE);
    let batch = outbox::enqueue_many(&t.db, [debounced(HOUR), debounced(HOUR)]);
    let last = batch.await.unwrap().remove(1);
    assert_eq!(last.event.next_attempt_at, Some(due));
    let headers = format!(r#"{{"hare-not-before-ms":"{}"}}"#, due.timestamp_millis());
    assert_eq!(last.event.headers.as_str(), headers);

    // The next burst leaves the overdue event alone, although no relay has claimed it yet.
    end_burst_in(&t, -1.0).await;
    let next = schedule(&t.db, debounced(HOUR)).await;
    assert_eq!(next.replaced, TooLate);
    assert_due_in(&next, HOUR);
    setup.assert_sends(HOUR / 2, &[last.event.sequence]).await;
    setup.assert_sends(HOUR, &[next.event.sequence]).await;
}

#[on_every_backend]
async fn a_delivery_ends_the_burst(t: TestDb) {
    let setup = Setup::new(&t, Mode::Direct).await;
    for is_deleted in [false, true] {
        let sent = schedule(&t.db, debounced(NOW)).await.event.sequence;
        end_burst_in(&t, 600.0).await;
        setup.assert_sends(NOW, &[sent]).await;
        if is_deleted {
            t.execute("DELETE FROM hare_outbox").await;
        }
        assert_due_in(&schedule(&t.db, debounced(HOUR)).await, HOUR);
        assert_eq!(cancel(&t.db, "a").await, Cancelled);
    }
}

#[on_backends(sqlite)]
async fn invalid_times_are_rejected_with_their_fix(t: TestDb) {
    for (message, parts) in [
        (debounced(3 * HOUR), ["7200s", "pass the delay first"]),
        (
            debounced(NOW).not_before(Utc::now()),
            ["`debounce`", "`not_before`"],
        ),
        (message("a").delay(Duration::MAX), ["delay", "shorter"]),
        (
            message("a").debounce("a", NOW, Duration::MAX),
            ["maximum wait", "shorter"],
        ),
    ] {
        assert_error(outbox::enqueue(&t.db, message).await, &parts);
    }
    assert_eq!(t.count("hare_outbox").await, 0);
}
