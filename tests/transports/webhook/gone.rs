//! Status 410 disables a subscription with `disable_after`.

use std::sync::{Arc, Mutex};

use hare_seaorm::admin::DisableReason;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    OutboxRelay, ReceivedEvent, Subscription, SubscriptionDisabled, WebhookDelivery,
};
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::subscriptions::{HOUR, admin, flush, status_of};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::TransactionTrait;

use super::failures::with_target;
use super::receiver::Receiver;

#[on_backends(sqlite_with_services)]
async fn it_disables_at_once_and_no_other_webhook_learns_of_that(t: TestDb) {
    let topics = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&topics);
    let receiver = Receiver::responding(move |request| {
        if request.path == "/gone" {
            return 410;
        }
        let topic = request.event.header("hare-outbox-topic").unwrap();
        recorded
            .lock()
            .unwrap()
            .push(format!("{} {topic}", request.path));
        200
    })
    .await;
    let reasons = Arc::new(Mutex::new(Vec::new()));
    let notified = Arc::clone(&reasons);
    let notify = move |disabled: ReceivedEvent<SubscriptionDisabled>| {
        notified.lock().unwrap().push(disabled.reason);
        async { Ok::<_, std::io::Error>(()) }
    };
    let one_url = |path| WebhookDelivery::new(receiver.url(path));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("one-url", one_url("/gone")).disable_after(HOUR))
        .subscribe(
            Subscription::new("target", with_target(receiver.url("/gone"))).disable_after(HOUR),
        )
        .subscribe(Subscription::new(
            "without",
            with_target(receiver.url("/gone")),
        ))
        .subscribe(Subscription::new("partner", one_url("/partner")))
        .subscribe(Subscription::new("alerts", one_url("/alerts")).topics(["hare.disabled"]))
        .subscribe(Subscription::typed("notify", notify));
    write(&t, "order", Some("a")).await;
    assert_eq!(flush(&relay).await.dead_lettered, 1);

    assert_eq!(*reasons.lock().unwrap(), [DisableReason::Gone; 2]);
    topics.lock().unwrap().sort();
    let alert = "/alerts hare.disabled";
    assert_eq!(*topics.lock().unwrap(), [alert, alert, "/partner order"]);
    for name in ["one-url", "target"] {
        let status = status_of(&t, name).await;
        assert_eq!(status.disabled.unwrap().reason, DisableReason::Gone);
        assert!(
            status.last_errors[0].error.ends_with("410 Gone"),
            "{status:?}"
        );
    }
    assert_eq!(status_of(&t, "without").await.disabled, None);
}

#[on_backends(postgres)]
async fn a_retry_disables_if_the_subscription_was_locked(t: TestDb) {
    let (receiver, clock) = (Receiver::responding(|_| 410).await, TestClock::new());
    let hook = Subscription::new("hook", with_target(receiver.url("/gone"))).disable_after(HOUR);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .clock(clock.clone())
        .subscribe(hook);
    flush(&relay).await;
    let (txn, admin) = (t.db.begin().await.unwrap(), admin(&t));
    let changes = admin.in_transaction(&txn);
    changes
        .set_subscription_topics("hook", ["*"])
        .await
        .unwrap();
    write(&t, "order", Some("a")).await;
    assert_eq!(flush(&relay).await.dead_lettered, 0);
    txn.rollback().await.unwrap();

    clock.advance(HOUR / 2);
    flush(&relay).await;
    let disabled = status_of(&t, "hook").await.disabled;
    assert_eq!(disabled.unwrap().reason, DisableReason::Gone);
}
