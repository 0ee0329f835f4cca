//! A failure handler that discards the dead letters that it has handled.

use std::convert::Infallible;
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
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, dead_letters_of, empty_relay, flush, permanent,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend};

use super::backfill::{Notebook, new_note, note};
use super::failures::{Calls, record, refusing, watcher_of};

fn discarding(name: &str) -> (Subscription, Calls) {
    let (subscription, calls) = watcher_of(name, "payments");
    (subscription.discard_dead_letters(), calls)
}

fn count(calls: &Calls) -> usize {
    calls.lock().unwrap().len()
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
