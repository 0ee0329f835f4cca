//! The `testing` module on an outbox with subscriptions.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::{self, TestClock};
use hare_seaorm::{DeliveryError, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::bench::{MINUTE, manual_handler, write};
use hare_seaorm_tests::consumers::Mode;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

/// Returns the topics of the delivered events, the pending events and the dead letters.
async fn topics(t: &TestDb, name: &str) -> [String; 3] {
    let events = testing::subscription(&t.db, name).await;
    [events.delivered, events.pending, events.dead_lettered].map(|list| list.topics().join(" "))
}

#[on_every_backend]
async fn each_subscription_has_its_own_events_from_before_the_dispatch(t: TestDb) {
    let mailer: MemoryDelivery = MemoryDelivery::new();
    let clock = TestClock::new();
    mailer.fail_next(2);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .without_wakeup()
        .clock(clock.clone())
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .subscribe(
            Subscription::new("mail", mailer)
                .topics(["mail.*"])
                .max_delivery_attempts(2),
        );
    relay.register_subscriptions().await.unwrap();
    write(&t, "mail.sent", None).await;
    write(&t, "order.paid", None).await;
    assert_eq!(topics(&t, "mail").await, ["", "mail.sent", ""]);
    assert_eq!(topics(&t, "search").await, ["", "mail.sent order.paid", ""]);

    relay.poll_once().await.unwrap();
    assert_eq!(topics(&t, "search").await, ["mail.sent order.paid", "", ""]);
    let mail = testing::subscription(&t.db, "mail").await;
    let failed = mail.pending.assert_one("*", "body");
    assert_eq!((failed.attempts, failed.published_at), (1, None));

    clock.advance(MINUTE);
    relay.poll_once().await.unwrap();
    assert_eq!(topics(&t, "mail").await, ["", "", "mail.sent"]);
    assert_eq!(
        testing::written(&t.db).await.topics(),
        ["mail.sent", "order.paid"]
    );

    OutboxAdmin::new(t.db.clone())
        .create_subscription("late")
        .await
        .unwrap();
    assert_eq!(topics(&t, "late").await, ["", "", ""]);
}

#[on_every_backend]
async fn flush_fails_a_test_whose_handler_panics_or_fails(t: TestDb) {
    async fn mail(event: hare_seaorm::outbox::Model) -> Result<(), &'static str> {
        match event.topic.as_str() {
            "panic" => panic!("no template"),
            "error" => Err("no address"),
            _ => Ok(()),
        }
    }
    let relay = OutboxRelay::with_subscriptions(t.db.clone());
    let relay = relay.subscribe(Subscription::typed("mail", mail));
    write(&t, "success", None).await;
    assert_eq!(testing::flush(&relay).await.delivered, 1);
    for (topic, error) in [("panic", "no template"), ("error", "no address")] {
        write(&t, topic, None).await;
        let panic = AssertUnwindSafe(testing::flush(&relay))
            .catch_unwind()
            .await;
        let message = panic.unwrap_err().downcast::<String>().unwrap();
        assert!(message.contains(error), "{message}");
    }
}

#[on_every_backend]
async fn flush_fails_a_test_whose_receiver_is_unavailable(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write([0]).await;
        let (delivery, mut sends) = manual_handler();
        let relay = queue.relay(delivery);
        let flushing = tokio::spawn(async move { testing::flush(&relay).await });
        let error = DeliveryError::unavailable("connection refused");
        sends.next().await.fail(error);
        let panic = flushing.await.unwrap_err().into_panic();
        let message = panic.downcast::<String>().unwrap();
        assert!(message.contains("connection refused"), "{message}");
    }
}

#[on_backends(sqlite)]
async fn a_subscription_whose_events_are_unknown_panics(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    admin
        .create_subscription("audit")
        .start_at(Start::Retained)
        .await
        .unwrap();
    for (name, expected) in [("adit", "does not exist"), ("audit", "call `poll_once`")] {
        let read = AssertUnwindSafe(testing::subscription(&t.db, name));
        let panic = read.catch_unwind().await.unwrap_err();
        let message = panic.downcast::<String>().unwrap();
        assert!(
            message.contains(name) && message.contains(expected),
            "{message}"
        );
    }
}
