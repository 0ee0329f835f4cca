//! A failure handler that discards the dead letters that it has handled.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    CallableDelivery, DeliveryError, EntityChange, FailedEvent, MemoryDelivery, OutboxRelay,
    Subscription, Transaction,
};
use hare_seaorm_tests::bench::{MINUTE, write};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, clean_up, dead_letters_of, empty_relay, flush, permanent, relay_of,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::backfill::{Notebook, new_note, note};
use super::failures::{Calls, record, refusing, watcher_of};

fn discarding(name: &str) -> (Subscription, Calls) {
    let (subscription, calls) = watcher_of(name, "payments");
    (subscription.discard_dead_letters(), calls)
}

fn count(calls: &Calls) -> usize {
    calls.lock().unwrap().len()
}

async fn park(t: &TestDb, next: i64) {
    let offset = if t.backend.is_mysql_family() {
        ""
    } else {
        "+00:00"
    };
    let parked = format!("next_attempt_at = '9999-01-01 00:00:00.000001{offset}'");
    t.execute(&format!(
        "UPDATE hare_delivery SET {parked} WHERE sequence = {next}"
    ))
    .await;
}

fn alarms() -> usize {
    logs::take_own("hare.failure_not_handled").len()
}

#[on_every_backend]
async fn a_handled_dead_letter_is_deleted_and_its_key_continues(t: TestDb) {
    let sends = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sends);
    let pay = CallableDelivery::new(move |event: Model| {
        counter.fetch_add(1, Ordering::SeqCst);
        let is_declined = event.topic == "pay.declined";
        async move {
            if is_declined {
                Err(permanent())
            } else {
                Ok(())
            }
        }
    });
    let (unpaid, calls) = discarding("unpaid");
    let paying = empty_relay(&t.db).subscribe(Subscription::new("payments", pay).topics(["pay.*"]));
    flush(&empty_relay(&t.db).subscribe(discarding("unpaid").0)).await;
    write(&t, "pay.declined", Some("card")).await;
    let next = write(&t, "pay.accepted", Some("card")).await;
    assert_eq!(flush(&paying).await.dead_lettered, 1);
    park(&t, next).await;

    // It has no wakeup and does not poll, so only the handler can wake the blocked subscription.
    let relay = paying.subscribe(unpaid);
    let running = relay.start().await.unwrap();
    eventually(async || t.count("hare_delivery WHERE published_at IS NULL").await == 0).await;
    running.stop().await;
    assert_eq!((count(&calls), sends.load(Ordering::SeqCst)), (1, 2));

    let payments = relay.subscription("payments").await.unwrap();
    let all = DeadLetterFilter::all();
    let selected = admin(&t).subscription("payments").await.unwrap();
    assert_eq!(selected.dead_letters().retry(&all).await.unwrap(), 0);
    assert_eq!(payments.replay().to_another_receiver().await.unwrap(), 1);
}

#[on_backends(sqlite)]
async fn it_stays_until_the_handler_has_succeeded(t: TestDb) {
    async fn mark(
        calls: Arc<AtomicUsize>,
        _: &Transaction,
        _: FailedEvent,
    ) -> Result<(), DeliveryError> {
        match calls.fetch_add(1, Ordering::SeqCst) {
            0 => Err(DeliveryError::failed("not yet")),
            _ => Ok(()),
        }
    }
    let unpaid = Subscription::once_with_state("unpaid", t.db.clone(), Arc::default(), mark);
    let clock = TestClock::new();
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(unpaid.discard_dead_letters().failures_of(["payments"]))
        .clock(clock.clone());
    write(&t, "charge", None).await;
    for expected in [1, 0] {
        flush(&relay).await;
        assert_eq!(dead_letters_of(&t, "payments").await.len(), expected);
        clock.advance(MINUTE);
    }
}

/// A dead letter with two failure handlers. `unpaid` discards, and `alerts` has its own relay.
struct TwoHandlers {
    relay: OutboxRelay,
    clock: TestClock,
    unpaid: Calls,
    alerting: OutboxRelay,
    alerts: Calls,
}

async fn two_handlers(t: &TestDb) -> TwoHandlers {
    logs::listen();
    let (subscription, alerts) = watcher_of("alerts", "*");
    let alerting = empty_relay(&t.db).subscribe(subscription);
    flush(&alerting).await;
    // No relay serves it, but it has not asked for failure events.
    admin(t).create_subscription("archive").await.unwrap();
    let (subscription, unpaid) = discarding("unpaid");
    let clock = TestClock::new();
    let relay = empty_relay(&t.db).subscribe(subscription);
    flush(&relay).await;
    write(t, "charge", None).await;
    flush(&empty_relay(&t.db).subscribe(refusing("payments"))).await;
    TwoHandlers {
        relay: relay.clock(clock.clone()),
        clock,
        unpaid,
        alerting,
        alerts,
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_handler_runs_after_the_other_failure_handlers(t: TestDb) {
    let it = two_handlers(&t).await;
    for _ in 0..2 {
        assert_eq!(flush(&it.relay).await.delivered, 0);
        it.clock.advance(2 * MINUTE);
    }
    assert_eq!(count(&it.unpaid), 0);
    let waiting = "hare_delivery WHERE attempts = 0 AND last_error LIKE '%waiting for%`alerts`'";
    assert_eq!(t.count(waiting).await, 1);

    flush(&it.alerting).await;
    assert_eq!(flush(&it.relay).await.delivered, 1);
    assert_eq!(dead_letters_of(&t, "payments").await.len(), 0);
    assert_eq!([&it.unpaid, &it.alerts].map(count), [1; 2]);
    assert_eq!(logs::about(&"deleted before").len(), 0);
}

#[on_backends(sqlite)]
async fn after_an_hour_the_handler_runs_and_the_dead_letter_stays_for_the_others(t: TestDb) {
    let it = two_handlers(&t).await;
    // The relay has been down, so the event is already old when it first waits.
    for (wait, calls) in [(2 * HOUR, 0), (2 * MINUTE, 1), (2 * MINUTE, 1)] {
        it.clock.advance(wait);
        flush(&it.relay).await;
        assert_eq!(count(&it.unpaid), calls);
    }
    let dead = dead_letters_of(&t, "payments").await;
    let line = logs::named("hare.dead_letter_kept", &dead[0].id).await;
    assert!(line.fields["reason"].contains("`alerts`"), "{line:?}");
    flush(&it.alerting).await;
    assert_eq!(count(&it.alerts), 1);
}

#[on_backends(sqlite)]
async fn a_refused_deletion_is_logged_and_does_not_repeat_the_call(t: TestDb) {
    let it = two_handlers(&t).await;
    flush(&it.alerting).await;
    t.execute(
        "CREATE TRIGGER no_deletes BEFORE DELETE ON hare_delivery \
         BEGIN SELECT RAISE(ABORT, 'no_deletes'); END",
    )
    .await;
    let outcome = flush(&it.relay).await;
    t.execute("DROP TRIGGER no_deletes").await;
    assert_eq!((outcome.delivered, count(&it.unpaid)), (1, 1));
    let dead = dead_letters_of(&t, "payments").await;
    let line = logs::named("hare.dead_letter_kept", &dead[0].id).await;
    assert!(line.fields["reason"].contains("no_deletes"), "{line:?}");
}

#[on_backends(sqlite)]
async fn only_one_subscription_may_discard_the_same_dead_letters(t: TestDb) {
    let with_second = |failing| {
        empty_relay(&t.db)
            .subscribe(discarding("unpaid").0)
            .subscribe(watcher_of("second", failing).0.discard_dead_letters())
    };
    let result = with_second("pay*").flush(1).await;
    assert_error(result, &["`second`", "on only one"]);
    flush(&with_second("mail")).await;
}

#[on_backends(sqlite)]
async fn a_dead_letter_that_a_condition_skips_stays(t: Notebook) {
    let calls = Calls::<EntityChange<note::Entity>>::default();
    let watcher = Subscription::with_state("watcher", calls, record).on_delete();
    let relay = empty_relay(&t.db)
        .subscribe(refusing("search").topics(["*"]))
        .subscribe(watcher.failures_of(["search"]).discard_dead_letters());
    let written = new_note(1, "a").insert(&t.db).await;
    written.unwrap();
    flush(&relay).await;
    let dead = dead_letters_of(&t, "search").await;
    assert!(!dead[0].topic.starts_with("hare.failed"), "{dead:?}");
}

#[on_backends(sqlite)]
async fn the_option_needs_a_handler_of_failed_events(t: TestDb) {
    let ignore = async |_: Model| Ok::<_, Infallible>(());
    for subscription in [
        Subscription::new("a", MemoryDelivery::new()),
        Subscription::typed("a", ignore),
    ] {
        let subscription = subscription.failures_of(["*"]).discard_dead_letters();
        let result = empty_relay(&t.db).subscribe(subscription).flush(1).await;
        assert_error(
            result,
            &["`discard_dead_letters` applies only", "`FailedEvent`"],
        );
    }
}

/// Flushes `relay`, and ends its connection while it changes the rows of the event `sequence`.
/// SQLite has no connection to lose, so a trigger fails with an error that is not a refusal.
async fn flush_and_disconnect(t: &TestDb, relay: &OutboxRelay, command: &str, sequence: i64) {
    if t.backend == Backend::Sqlite {
        t.execute(&format!(
            "CREATE TRIGGER fault BEFORE {command} ON hare_delivery WHEN OLD.sequence = {sequence} \
             BEGIN SELECT json('malformed'); END"
        ))
        .await;
        flush(relay).await;
        return t.execute("DROP TRIGGER fault").await;
    }
    let pool = t.another_pool(1).await;
    let holder = pool.begin().await.unwrap();
    let id = "SELECT id FROM hare_subscription WHERE name = 'payments'";
    let id: i64 = t.rows(id).await[0].try_get_by_index(0).unwrap();
    let lock = format!(
        "SELECT 1 FROM hare_delivery WHERE sequence = {sequence} AND subscription_id = {id} \
         FOR UPDATE"
    );
    holder.execute_unprepared(&lock).await.unwrap();
    let disconnect = async {
        until_someone_waits_for_a_lock(t).await;
        if t.backend == Backend::Postgres {
            t.execute(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                 WHERE datname = current_database() AND wait_event_type = 'Lock'",
            )
            .await;
        } else {
            // MySQL 8.0 does not list the text of a prepared statement that runs again.
            let waiting = match t.backend {
                Backend::MySql => "SELECT CAST(processlist_id AS SIGNED) \
                    FROM performance_schema.threads WHERE processlist_db = DATABASE() AND thread_id \
                    IN (SELECT requesting_thread_id FROM performance_schema.data_lock_waits)"
                    .to_owned(),
                _ => format!(
                    "SELECT CAST(ID AS SIGNED) FROM {} WHERE DB = DATABASE() \
                     AND ID <> CONNECTION_ID() AND INFO LIKE '%{command} %hare_delivery%'",
                    t.backend.processlist()
                ),
            };
            let id: i64 = t.rows(&waiting).await[0].try_get_by_index(0).unwrap();
            t.execute(&format!("KILL {id}")).await;
        }
    };
    tokio::join!(flush(relay), disconnect);
    holder.rollback().await.unwrap();
}

#[on_every_backend]
async fn a_lost_connection_only_delays_the_discard(t: TestDb) {
    logs::listen();
    let clock = TestClock::new();
    let unpaid = discarding("unpaid").0.max_delivery_attempts(1);
    let relay = empty_relay(&t.db).subscribe(unpaid).clock(clock.clone());
    let paying = empty_relay(&t.db).subscribe(refusing("payments"));
    let (accepting, accepted) = relay_of(&t, "payments", &["charge"]);
    let accepting = accepting.clock(clock.clone());
    flush(&relay).await;
    // The `UPDATE` unparks the next event, after the dead letter has been deleted. It skips
    // locked rows, so only SQLite's trigger can interrupt it.
    let rounds = if t.backend == Backend::Sqlite { 2 } else { 1 };
    for command in ["DELETE", "UPDATE"].into_iter().take(rounds) {
        let dead = write(&t, "charge", Some("card")).await;
        let next = write(&t, "charge", Some("card")).await;
        assert_eq!(flush(&paying).await.dead_lettered, 1);
        park(&t, next).await;
        let locked = if command == "DELETE" { dead } else { next };
        flush_and_disconnect(&t, &relay, command, locked).await;

        clock.advance(2 * MINUTE);
        assert_eq!(flush(&relay).await.delivered, 1, "{command}");
        let blocked = "hare_delivery WHERE next_attempt_at > '9000-01-01'";
        assert_eq!((t.count(blocked).await, alarms()), (0, 0), "{command}");
        flush(&accepting).await;
        assert_eq!(accepted.take().len(), 1, "{command}");
    }
}

#[on_backends(sqlite)]
async fn a_database_error_while_loading_the_dead_letter_uses_no_attempt(t: TestDb) {
    let (subscription, calls) = watcher_of("alerts", "payments");
    let clock = TestClock::new();
    let relay = empty_relay(&t.db).subscribe(subscription.max_delivery_attempts(1));
    let relay = relay.clock(clock.clone());
    flush(&relay).await;
    let dead = write(&t, "charge", None).await;
    flush(&empty_relay(&t.db).subscribe(refusing("payments"))).await;
    for (attempts, expected) in [("'unreadable'", 0), ("1", 1)] {
        let set = format!("UPDATE hare_delivery SET attempts = {attempts} WHERE sequence = {dead}");
        t.execute(&set).await;
        flush(&relay).await;
        assert_eq!(count(&calls), expected);
        clock.advance(2 * MINUTE);
    }
}

#[on_every_backend]
async fn a_crash_after_the_discard_raises_no_alarm(t: TestDb) {
    logs::listen();
    let is_called = Arc::new(AtomicUsize::new(0));
    let hang = async |is_called: Arc<AtomicUsize>, _: FailedEvent| {
        is_called.store(1, Ordering::SeqCst);
        pending::<Result<(), Infallible>>().await
    };
    let hanging = Subscription::with_state("unpaid", Arc::clone(&is_called), hang);
    let crashing = empty_relay(&t.db).subscribe(hanging.failures_of(["payments"]));
    flush(&crashing).await;
    write(&t, "charge", None).await;
    flush(&empty_relay(&t.db).subscribe(refusing("payments"))).await;
    tokio::select! {
        _ = flush(&crashing) => unreachable!(),
        () = eventually(async || is_called.load(Ordering::SeqCst) == 1) => {}
    }
    t.execute("DELETE FROM hare_delivery WHERE dead_lettered_at IS NOT NULL")
        .await;

    let clock = TestClock::new();
    clock.advance(HOUR);
    let relay = empty_relay(&t.db).subscribe(discarding("unpaid").0);
    assert_eq!(flush(&relay.clock(clock)).await.delivered, 1);
    assert_eq!(alarms(), 0);
}

#[on_backends(sqlite)]
async fn two_failures_of_one_event_raise_no_alarm(t: TestDb) {
    logs::listen();
    let (unpaid, calls) = discarding("unpaid");
    let relay = empty_relay(&t.db).subscribe(unpaid.concurrency(1));
    flush(&relay).await;
    let clock = TestClock::new();
    let paying = empty_relay(&t.db).subscribe(refusing("payments"));
    let paying = paying.clock(clock.clone());
    write(&t, "charge", None).await;
    flush(&paying).await;
    let payments = admin(&t).subscription("payments").await.unwrap();
    let all = DeadLetterFilter::all();
    payments.dead_letters().retry(&all).await.unwrap();
    clock.advance(MINUTE);
    flush(&paying).await;

    assert_eq!(flush(&relay).await.delivered, 2);
    assert_eq!((count(&calls), alarms()), (1, 0));
    assert_eq!(dead_letters_of(&t, "payments").await.len(), 0);
}

#[on_every_backend]
async fn a_cleanup_keeps_a_dead_letter_for_its_paused_handler(t: TestDb) {
    logs::listen();
    let (alerts, calls) = watcher_of("alerts", "payments");
    let alerting = empty_relay(&t.db).subscribe(alerts);
    flush(&alerting).await;
    let alerts = admin(&t).subscription("alerts").await.unwrap();
    alerts.pause("*").await.unwrap();
    write(&t, "charge", None).await;
    let failing = empty_relay(&t.db).subscribe(refusing("payments"));
    flush(&failing.subscribe(refusing("mail"))).await;
    let clock = TestClock::new();
    clock.advance(HOUR);
    let cleaner = admin(&t).clock(clock);
    let clean = async || {
        let cleanup = cleaner.cleanup_dead_lettered(MINUTE);
        (cleanup.count().await.unwrap(), cleanup.await.unwrap())
    };
    // No handler takes the failures of `mail`.
    assert_eq!(clean().await, (1, 1));
    assert_eq!(dead_letters_of(&t, "payments").await.len(), 1);

    // An operator's dead letter has a failure event that is not dispatched yet.
    let (retrying, delivery) = relay_of(&t, "payments", &["charge"]);
    delivery.fail_next(1);
    write(&t, "charge", None).await;
    flush(&retrying).await;
    let payments = admin(&t).subscription("payments").await.unwrap();
    let all = DeadLetterFilter::all();
    assert_eq!(payments.retrying().dead_letter(&all).await.unwrap(), 1);
    assert_eq!(clean().await, (0, 0));

    alerts.resume("*").await.unwrap();
    let (alerts, resumed_calls) = watcher_of("alerts", "payments");
    flush(&empty_relay(&t.db).subscribe(alerts)).await;
    assert_eq!((count(&calls), count(&resumed_calls), alarms()), (0, 2, 0));
    assert_eq!(clean().await, (2, 2));
}

#[on_every_backend]
async fn a_cleanup_after_a_successful_retry_raises_no_alarm(t: TestDb) {
    logs::listen();
    let (alerts, calls) = watcher_of("alerts", "payments");
    let alerting = empty_relay(&t.db).subscribe(alerts);
    flush(&alerting).await;
    write(&t, "charge", None).await;
    flush(&empty_relay(&t.db).subscribe(refusing("payments"))).await;
    let payments = admin(&t).subscription("payments").await.unwrap();
    let all = DeadLetterFilter::all();
    payments.dead_letters().retry(&all).await.unwrap();
    flush(&relay_of(&t, "payments", &["charge"]).0).await;

    let clock = TestClock::new();
    clock.advance(HOUR);
    assert_eq!(clean_up(&t, &clock).await, 0);
    assert_eq!(flush(&alerting).await.delivered, 1);
    assert_eq!((count(&calls), alarms()), (0, 0));
    assert_eq!(clean_up(&t, &clock).await, 2);
}
