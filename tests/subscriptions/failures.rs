//! Failure events, which report the dead letters of a subscription.

use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER, DeadLetterFilter};
use hare_seaorm::{
    CallableDelivery, CustomEvent, EntityChange, FailedEvent, InProcessWakeup, MemoryDelivery,
    OutboxMessage, OutboxRelay, ReceivedEvent, Subscription, Transaction, history,
};
use hare_seaorm_tests::bench::{MINUTE, message, write, write_and_wake, write_messages};
use hare_seaorm_tests::subscriptions::{
    admin, assert_error, dead_letters_of, empty_relay, flush, permanent,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend};
use sea_orm::DbErr;
use serde_json::{Value as Json, json};

use super::backfill::{Notebook, new_note, note};

pub(super) type Calls<I = Model> = Arc<Mutex<Vec<FailedEvent<I>>>>;

pub(super) async fn record<I>(calls: Calls<I>, failed: FailedEvent<I>) -> Result<(), Infallible> {
    calls.lock().unwrap().push(failed);
    Ok(())
}

/// Returns a subscription to the failures of `payments`, and the calls of its handler.
fn watcher() -> (Subscription, Calls) {
    let calls = Calls::default();
    let subscription = Subscription::with_state("watcher", calls.clone(), record::<Model>);
    (subscription.failures_of(["payments"]), calls)
}

/// Returns a subscription to `charge` that makes each event a dead letter.
pub(super) fn refusing(name: &str) -> Subscription {
    let refuse = CallableDelivery::new(|_: Model| async { Err::<(), _>(permanent()) });
    Subscription::new(name, refuse).topics(["charge"])
}

async fn failure_events(t: &TestDb) -> Vec<Model> {
    let mut events = t.outbox().await;
    events.retain(|event| event.topic.starts_with("hare.failed."));
    events
}

/// Stores `subscription`, and leaves its events pending.
async fn register(t: &TestDb, subscription: Subscription) {
    flush(&empty_relay(&t.db).subscribe(subscription)).await;
}

#[on_every_backend]
async fn a_running_relay_reports_each_dead_letter_once_without_copying_it(t: TestDb) {
    let charge = OutboxMessage::new("charge", &"secret").unwrap();
    let charge = charge.ordering_key("secret").header("user", "secret");
    write_messages(&t, [charge.unwrap()]).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next(2);
    let payments = Subscription::new("payments", delivery)
        .topics(["charge"])
        .retry_base(Duration::from_millis(1))
        .max_delivery_attempts(2);
    let (watcher, calls) = watcher();
    // It has no wakeup and does not poll, so only the dead letter can trigger the dispatch.
    let relay = empty_relay(&t.db)
        .subscribe(payments)
        .subscribe(refusing("mail"))
        .subscribe(watcher);
    let running = relay.start().await.unwrap();
    eventually(async || !calls.lock().unwrap().is_empty()).await;
    eventually(async || dead_letters_of(&t, "mail").await.len() == 1).await;
    running.stop().await;

    let dead = dead_letters_of(&t, "payments").await.remove(0);
    let [failed] = <[_; 1]>::try_from(calls.lock().unwrap().clone()).unwrap();
    assert_eq!(failed.event().payload.as_str(), r#""secret""#);
    assert_eq!(
        (failed.event().id, failed.subscription(), failed.attempts()),
        (dead.id, "payments", 2)
    );
    assert_eq!(Some(failed.error()), dead.last_error.as_deref());

    let [event] = <[_; 1]>::try_from(failure_events(&t).await).unwrap();
    assert_eq!(
        (event.topic.as_str(), event.ordering_key),
        ("hare.failed.payments", None)
    );
    let payload: Json = event.payload.parse().unwrap();
    let expected = json!({
        "subscription": "payments", "subscription_id": payload["subscription_id"].as_i64().unwrap(),
        "sequence": dead.sequence, "event_id": dead.id, "topic": "charge",
    });
    assert_eq!(payload, expected);
    assert_eq!(
        event.headers.parse::<Json>().unwrap(),
        json!({CAUSE_ID_HEADER: dead.id, CAUSE_DEPTH_HEADER: 1})
    );
}

#[on_backends(sqlite)]
async fn timeouts_and_poison_events_are_reported(t: TestDb) {
    let hang = CallableDelivery::new(|_: Model| pending::<Result<(), Infallible>>());
    let payments = Subscription::new("payments", hang)
        .topics(["charge"])
        .delivery_timeout(Duration::from_millis(50))
        .max_delivery_attempts(1);
    let (watcher, calls) = watcher();
    let relay = empty_relay(&t.db).subscribe(payments).subscribe(watcher);
    write(&t, "charge", None).await;
    flush(&relay).await;

    // Another relay dispatches the second event, which has then crashed five processes.
    let poison = write(&t, "charge", None).await;
    register(&t, Subscription::new("other", MemoryDelivery::new())).await;
    let crashes = format!("UPDATE hare_delivery SET claims = 5 WHERE sequence = {poison}");
    t.execute(&crashes).await;
    flush(&relay).await;

    let calls = calls.lock().unwrap();
    let errors = Vec::from_iter(calls.iter().map(FailedEvent::error));
    assert_eq!(errors.len(), 2, "{errors:?}");
    assert!(errors[0].contains("50ms"), "{errors:?}");
    assert!(errors[1].starts_with("never settled"), "{errors:?}");
}

#[on_every_backend]
async fn a_dead_letter_is_not_sent_again_if_its_failure_event_is_rejected(t: TestDb) {
    logs::listen();
    let (watcher, calls) = watcher();
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(watcher);
    write_messages(&t, ["charge", "charge"].map(message)).await;
    let (reject, accept) = if t.backend == Backend::Sqlite {
        (
            "CREATE TRIGGER no_failures BEFORE INSERT ON hare_outbox \
             WHEN NEW.payload LIKE '%\"sequence\":1,%' \
             BEGIN SELECT RAISE(ABORT, 'no_failures'); END",
            "DROP TRIGGER no_failures",
        )
    } else {
        (
            "ALTER TABLE hare_outbox ADD CONSTRAINT no_failures \
             CHECK (CONCAT(payload, '') NOT LIKE '%\"sequence\":1,%')",
            "ALTER TABLE hare_outbox DROP CONSTRAINT no_failures",
        )
    };
    t.execute(reject).await;
    let outcome = relay.flush(100).await;
    t.execute(accept).await;
    assert_eq!(outcome.unwrap().dead_lettered, 2);
    let dead = dead_letters_of(&t, "payments").await;
    let reported = Vec::from_iter(calls.lock().unwrap().iter().map(|it| it.event().id));
    assert_eq!(reported, [dead[1].id]);
    let line = logs::named("hare.failure_event_rejected", &dead[0].id).await;
    assert!(line.fields["error"].contains("no_failures"), "{line:?}");
}

#[on_every_backend]
async fn an_operators_dead_letters_are_reported(t: TestDb) {
    let delivery = MemoryDelivery::new();
    delivery.fail_next(60);
    let (watcher, calls) = watcher();
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::new("payments", delivery).topics(["charge"]))
        .subscribe(watcher);
    // More than one transaction takes.
    write_messages(&t, (0..60).map(|_| message("charge"))).await;
    assert_eq!(flush(&relay).await.failed, 60);
    assert_eq!(failure_events(&t).await.len(), 0);

    let payments = admin(&t).subscription("payments").await.unwrap();
    for expected in [60, 0] {
        let all = DeadLetterFilter::all();
        let count = payments.retrying().dead_letter(&all).await.unwrap();
        assert_eq!((count, failure_events(&t).await.len()), (expected, 60));
    }
    flush(&relay).await;
    assert_eq!(calls.lock().unwrap().len(), 60);
}

#[on_backends(sqlite)]
async fn a_retried_dead_letter_is_skipped_and_a_deleted_one_is_logged(t: TestDb) {
    logs::listen();
    let (watcher, calls) = watcher();
    let watching = empty_relay(&t.db).subscribe(watcher);
    let paying = empty_relay(&t.db).subscribe(refusing("payments"));
    flush(&watching).await;
    flush(&paying).await;
    let payments = admin(&t).subscription("payments").await.unwrap();
    write(&t, "charge", None).await;
    flush(&paying).await;
    let all = DeadLetterFilter::all();

    payments.dead_letters().retry(&all).await.unwrap();
    assert_eq!(flush(&watching).await.delivered, 1);

    // The retry fails too.
    flush(&paying).await;
    assert_eq!(failure_events(&t).await.len(), 2);
    payments.dead_letters().remove(&all).await.unwrap();
    assert_eq!(flush(&watching).await.delivered, 1);
    assert_eq!(logs::about(&"deleted before").len(), 1);

    // A debounce replaces the first value, and a cleanup keeps the second.
    for _ in 0..2 {
        let value = message("charge").debounce("k", Duration::ZERO, MINUTE);
        outbox::enqueue(&t.db, value).await.unwrap();
        assert_eq!(flush(&paying).await.dead_lettered, 1);
    }
    t.execute("UPDATE hare_delivery SET dead_lettered_at = '2020-01-01' WHERE attempts > 0")
        .await;
    assert_eq!(payments.cleanup_dead_lettered(MINUTE).await.unwrap(), 0);

    write(&t, "charge", None).await;
    flush(&paying).await;
    admin(&t).remove_subscription("payments").await.unwrap();
    assert_eq!(flush(&watching).await.delivered, 3);
    assert_eq!(logs::about(&"deleted before").len(), 4);

    // These events have been delivered, so their dead letters are not missed.
    let watcher = watching.subscription("watcher").await.unwrap();
    watcher.replay().to_another_receiver().await.unwrap();
    assert_eq!(logs::about(&"deleted before").len(), 4);
    assert_eq!(calls.lock().unwrap().len(), 0);
}

#[on_backends(sqlite)]
async fn a_failure_handler_inherits_the_headers_of_the_dead_letter(t: TestDb) {
    async fn notify(txn: &Transaction, _: FailedEvent) -> Result<(), hare_seaorm::Error> {
        outbox::enqueue(txn, message("unpaid")).await.map(drop)
    }
    let unpaid = Subscription::once("unpaid", t.db.clone(), notify).inherit_headers(["user"]);
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(unpaid.failures_of(["payments"]));
    let headers = ContextHeaders::new().header("user", "ada").unwrap();
    let headers = headers.header("request", &1).unwrap();
    with_context(headers, write(&t, "charge", None)).await;
    flush(&relay).await;

    let [_, failure, written] = <[_; 3]>::try_from(t.outbox().await).unwrap();
    assert!(!failure.headers.as_str().contains("ada"));
    assert_eq!(
        written.headers.parse::<Json>().unwrap(),
        json!({"user": "ada", CAUSE_ID_HEADER: failure.id, CAUSE_DEPTH_HEADER: 2})
    );
}

/// Returns a subscription to the failures of `failing`, and the calls of its handler.
pub(super) fn watcher_of(name: &str, failing: &str) -> (Subscription, Calls) {
    let calls = Calls::default();
    let subscription = Subscription::with_state(name, calls.clone(), record::<Model>);
    (subscription.failures_of([failing]), calls)
}

#[on_backends(sqlite)]
async fn after_a_rename_either_name_selects_new_failure_events(t: TestDb) {
    let [(unpaid, old), (alerts, all)] =
        [("unpaid", "payments"), ("alerts", "*")].map(|(name, of)| watcher_of(name, of));
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(unpaid)
        .subscribe(alerts);
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = relay.wakeup(wakeup.clone());
    let running = relay.start().await.unwrap();
    let fail = async |expected: usize| {
        write_and_wake(&t, [message("charge")], &wakeup).await;
        eventually(async || all.lock().unwrap().len() == expected).await;
        eventually(async || old.lock().unwrap().len() == expected).await;
    };
    // The pipelines of both handlers are running before the rename.
    fail(1).await;
    let renamed = admin(&t).rename_subscription("payments", "billing").await;
    assert!(renamed.unwrap());
    fail(2).await;
    running.stop().await;

    let unpaid = relay.subscription("unpaid").await.unwrap();
    assert_eq!(unpaid.replay().to_another_receiver().await.unwrap(), 2);
}

#[on_backends(sqlite)]
async fn after_a_rename_the_new_name_selects_pending_failure_events(t: TestDb) {
    logs::listen();
    register(&t, watcher().0).await;
    write(&t, "charge", None).await;
    register(&t, refusing("payments")).await;
    let renamed = admin(&t).rename_subscription("payments", "billing").await;
    assert!(renamed.unwrap());

    let (watcher, pending) = watcher_of("watcher", "billing");
    let (audit, retained) = watcher_of("audit", "billing");
    let audit = audit.start_at(hare_seaorm::Start::Retained);
    flush(&empty_relay(&t.db).subscribe(watcher).subscribe(audit)).await;
    let counts = [pending, retained].map(|calls| calls.lock().unwrap().len());
    assert_eq!(counts, [1, 1]);
    assert_eq!(logs::about(&"does not deliver").len(), 0);
}

#[on_backends(sqlite)]
async fn a_once_handler_runs_for_each_failure_of_one_event(t: TestDb) {
    async fn note_failure(txn: &Transaction, failed: FailedEvent) -> Result<(), DbErr> {
        let noted = outbox::enqueue(txn, message(failed.subscription())).await;
        noted.map(drop).map_err(DbErr::from)
    }
    let relay = empty_relay(&t.db)
        .subscribe(refusing("hook-1"))
        .subscribe(refusing("hook-2"))
        .subscribe(
            Subscription::once("watcher", t.db.clone(), note_failure).failures_of(["hook-*"]),
        );
    write(&t, "charge", None).await;
    flush(&relay).await;
    let watcher = relay.subscription("watcher").await.unwrap();
    assert_eq!(watcher.replay().to_another_receiver().await.unwrap(), 0);
    for name in ["hook-1", "hook-2"] {
        let noted = format!("hare_outbox WHERE topic = '{name}'");
        assert_eq!(t.count(&noted).await, 1);
    }
}

#[on_backends(sqlite)]
async fn a_change_is_decoded_and_an_erasure_leaves_no_copy(t: Notebook) {
    let calls = Calls::<EntityChange<note::Entity>>::default();
    let watcher = Subscription::with_state("watcher", calls.clone(), record);
    let delivery = MemoryDelivery::new();
    delivery.fail_next(1);
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::new("search", delivery).max_delivery_attempts(1))
        .subscribe(watcher.failures_of(["search"]).on_insert());
    let written = new_note(1, "secret").insert(&t.db).await.unwrap();
    flush(&relay).await;
    assert_eq!(calls.lock().unwrap()[0].event().after(), Some(&written));

    let search = admin(&t).subscription("search").await.unwrap();
    let all = DeadLetterFilter::all();
    search.dead_letters().retry(&all).await.unwrap();
    flush(&relay).await;
    let changes = history::with_key::<note::Entity>(1, &t.db).await.unwrap();
    history::erase(&changes, &t.db).await.unwrap();
    assert_eq!(failure_events(&t).await.len(), 1);
    assert_eq!(
        t.count("hare_outbox WHERE payload LIKE '%secret%'").await,
        0
    );
}

#[on_backends(sqlite)]
async fn a_dead_letter_of_another_topic_is_not_decoded(t: TestDb) {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Refund(Json);

    impl CustomEvent for Refund {
        const TOPIC: &'static str = "refund";
    }

    let calls = Calls::<ReceivedEvent<Refund>>::default();
    let watcher = Subscription::with_state("watcher", calls.clone(), record);
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(watcher.failures_of(["payments"]).max_delivery_attempts(1));
    write(&t, "charge", None).await;
    flush(&relay).await;
    assert_eq!(calls.lock().unwrap().len(), 0);
    let error = dead_letters_of(&t, "watcher").await.remove(0).last_error;
    assert!(error.unwrap().contains("has the topic `charge`"));
}

#[on_backends(sqlite)]
async fn failures_do_not_recurse(t: TestDb) {
    logs::listen();
    let db = t.db.clone();
    let charge_again = CallableDelivery::new(move |_: Model| {
        let db = db.clone();
        async move { outbox::enqueue(&db, message("charge")).await }
    });
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments").max_depth(5))
        .subscribe(Subscription::new("again", charge_again).failures_of(["payments"]))
        .subscribe(refusing("alerts").failures_of(["*"]));
    write(&t, "charge", None).await;
    flush(&relay).await;

    // The charges have the depths 0, 2, ... 18. The dead letters of `alerts` get no event.
    assert_eq!(dead_letters_of(&t, "payments").await.len(), 10);
    assert_eq!(dead_letters_of(&t, "alerts").await.len(), 9);
    assert_eq!(failure_events(&t).await.len(), 9);
    let warnings = logs::take_own("hare.possible_loop");
    assert!(warnings.iter().any(|it| it.text.contains("no failure")));
}

#[on_backends(sqlite)]
async fn only_failures_of_enables_the_events_and_it_follows_a_rename(t: TestDb) {
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(Subscription::new("archive", MemoryDelivery::new()));
    write(&t, "charge", None).await;
    assert_eq!(flush(&relay).await.dead_lettered, 1);
    assert_eq!(failure_events(&t).await.len(), 0);

    // A relay that has already run must store a further subscription too.
    let (watcher, calls) = watcher();
    let relay = relay.subscribe(watcher);
    flush(&relay).await;
    let renamed = admin(&t).rename_subscription("payments", "billing").await;
    assert!(renamed.unwrap());
    write(&t, "charge", None).await;
    flush(&relay).await;
    let calls = calls.lock().unwrap();
    let names = Vec::from_iter(calls.iter().map(FailedEvent::subscription));
    assert_eq!(names, ["billing"]);
}

#[on_backends(sqlite)]
async fn mistakes_are_reported(t: Notebook) {
    logs::listen();
    register(&t, watcher().0).await;
    let warnings = logs::take_own("hare.topic_mismatch");
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].text.contains("the failures of `payments`"));

    let relay = |subscription| -> OutboxRelay { empty_relay(&t.db).subscribe(subscription) };
    let unnamed = Subscription::with_state("w", Calls::default(), record::<Model>);
    let result = relay(unnamed).flush(1).await;
    assert_error(result, &["name the failing subscriptions"]);

    let ignore = async |_: EntityChange<note::Entity>| Ok::<_, Infallible>(());
    let of_changes = Subscription::typed("w", ignore).failures_of(["payments"]);
    let result = relay(of_changes).flush(1).await;
    assert_error(result, &["`failures_of` applies only", "`FailedEvent`"]);
}

#[on_backends(sqlite)]
async fn topics_that_are_set_in_a_transaction_select_the_failures_of_either_name(t: TestDb) {
    let hook = MemoryDelivery::new();
    let shared = hook.clone();
    let relay = empty_relay(&t.db)
        .subscribe(refusing("payments"))
        .subscribe(watcher_of("alerts", "*").0)
        .serve_subscriptions("hook-*", move |name| {
            Subscription::new(name, shared.clone())
        });
    flush(&relay).await;
    let admin = admin(&t);
    let renamed = admin.rename_subscription("payments", "billing").await;
    assert!(renamed.unwrap());

    let txn = sea_orm::TransactionTrait::begin(&t.db).await.unwrap();
    let (changes, former) = (admin.in_transaction(&txn), ["hare.failed.payments"]);
    for (name, topics) in [("hook-new", former), ("hook-changed", ["other"])] {
        let creation = changes.create_subscription(name).topics(topics);
        creation.await.unwrap();
    }
    let changed = changes.set_subscription_topics("hook-changed", former);
    changed.await.unwrap();
    txn.commit().await.unwrap();

    write(&t, "charge", None).await;
    flush(&relay).await;
    let topics = Vec::from_iter(hook.take().into_iter().map(|event| event.topic));
    assert_eq!(topics, ["hare.failed.billing"; 2]);
}
