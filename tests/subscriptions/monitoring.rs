//! Subscriptions in `OutboxAdmin`, the health, metrics, the observer and the log.

use std::sync::{Arc, Mutex};

use hare_seaorm::admin::{MissedEvents, WaitsFor};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Status;
use hare_seaorm::relay::{DeadLettered, Delivered, Failed, PollFailed, ReceiverState, Released};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, RelayObserver, Start, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, at, message, row, set, write, write_and_wake, write_keys,
};
use hare_seaorm_tests::subscriptions::{
    admin, disable_hook, empty_relay, flush, health_of, relay_for, status_of, taken,
};
use hare_seaorm_tests::telemetry::{measured, with_recorder};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, unique_name, within};

/// Keeps each report as its kind and its subscription.
#[derive(Clone, Default)]
struct Reports(Arc<Mutex<Vec<String>>>);

impl Reports {
    fn add(&self, kind: &str, subscription: Option<&str>) {
        let report = format!("{kind} in {}", subscription.unwrap_or("the outbox"));
        self.0.lock().unwrap().push(report);
    }

    fn sorted(&self) -> Vec<String> {
        let mut reports = self.0.lock().unwrap().clone();
        reports.sort_unstable();
        reports
    }
}

#[async_trait::async_trait]
impl RelayObserver for Reports {
    async fn delivered(&self, report: &Delivered) {
        self.add("delivered", report.subscription.as_deref());
    }

    async fn failed(&self, report: &Failed) {
        self.add("failed", report.subscription.as_deref());
    }

    async fn dead_lettered(&self, report: &DeadLettered) {
        self.add("dead-lettered", report.subscription.as_deref());
    }

    async fn released(&self, report: &Released) {
        self.add("released", report.subscription.as_deref());
    }

    async fn poll_failed(&self, report: &PollFailed) {
        self.add("poll failed", report.subscription.as_deref());
    }
}

/// Creates a subscription that has existed for two minutes without being served.
async fn create_unserved(t: &TestDb, name: &str) {
    admin(t).create_subscription(name).await.unwrap();
    t.execute(&format!(
        "UPDATE hare_subscription SET created_at = {} WHERE name = '{name}'",
        at(t, -120.0)
    ))
    .await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_admin_the_observer_and_the_log_show_each_subscription(t: TestDb) {
    logs::listen();
    let [first, second] = write_keys(&t, ["k", "k"]).await;
    set(&t, first, &format!("created_at = {}", at(&t, -3600.0))).await;
    let (relay, [_, partner, mail]) = relay_for(&t.db, ["search", "partner", "mail"]);
    mail.fail_next_with(DeliveryError::failed("mailbox full"));
    partner.fail_next_with(DeliveryError::failed("gone").permanent());
    let reports = Reports::default();
    let relay = relay.name("worker").observer(reports.clone());
    flush(&relay).await;

    let expected = [
        "dead-lettered in partner",
        "delivered in search",
        "delivered in search",
        "failed in mail",
        "released in mail",
        "released in partner",
    ];
    assert_eq!(reports.sorted(), expected);
    let id = row(&t, first).await.id;
    assert_eq!(
        logs::named("hare.delivery_failed", &id).await.fields["subscription"],
        "mail"
    );
    assert_eq!(
        logs::named("hare.dead_lettered", &id).await.fields["subscription"],
        "partner"
    );

    let admin = admin(&t);
    let listed = admin.subscriptions().await.unwrap();
    let counts = Vec::from_iter(listed.iter().map(|status| {
        (
            status.name.as_str(),
            status.pending,
            status.dead_lettered,
            status.lag.is_some(),
        )
    }));
    assert_eq!(
        counts,
        [
            ("mail", 2, 0, true),
            ("partner", 1, 1, true),
            ("search", 0, 0, false)
        ]
    );
    assert!(
        listed[0].lag > Some(59 * MINUTE) && listed[1].lag < Some(MINUTE),
        "{listed:?}"
    );
    for status in &listed {
        assert!(
            status.topics == ["*"] && status.start == Start::Now && status.is_started,
            "{status:?}"
        );
        assert!(
            status.served_at.is_some() && !status.is_unserved,
            "{status:?}"
        );
    }
    let backlog = admin.status().await.unwrap().total;
    assert_eq!((backlog.pending, backlog.dead_lettered), (3, 1));
    assert_eq!(
        admin.status().await.unwrap().undispatched.pending,
        0,
        "both events have been dispatched"
    );

    let shown = admin.show(id).await.unwrap().unwrap();
    let states = Vec::from_iter(shown.subscriptions.iter().map(|state| {
        (
            state.subscription.as_str(),
            state.status,
            state.attempts,
            state.last_error.as_deref(),
        )
    }));
    let expected = [
        ("mail", Status::Pending, 1, Some("mailbox full")),
        ("partner", Status::DeadLettered, 1, Some("gone")),
        ("search", Status::Published, 0, None),
    ];
    assert_eq!(states, expected);
    assert!(shown.failed_attempts.is_empty(), "{shown:?}");

    let of_mail = admin.subscription("mail").await.unwrap();
    let counts = of_mail.status().await.unwrap().total;
    assert_eq!(
        (
            counts.pending,
            counts.retrying,
            counts.held_back,
            counts.dead_lettered
        ),
        (2, 1, 1, 0)
    );
    let shown = of_mail.show(id).await.unwrap().unwrap();
    assert!(
        matches!(shown.waits_for, Some(WaitsFor::Time { .. })),
        "{shown:?}"
    );
    assert!(
        matches!(&shown.failed_attempts[..], [attempt] if attempt.relay == "worker"),
        "{shown:?}"
    );
    let shown = of_mail
        .show(row(&t, second).await.id)
        .await
        .unwrap()
        .unwrap();
    assert!(
        matches!(
            &shown.waits_for,
            Some(WaitsFor::Earlier { event, .. }) if event.sequence == first
        ),
        "{shown:?}"
    );
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn the_health_lists_served_subscriptions_and_those_that_no_relay_serves(t: TestDb) {
    logs::listen();
    let name = unique_name();
    create_unserved(&t, &name).await;
    assert!(status_of(&t, &name).await.is_unserved);
    write_keys(&t, ["k", "k"]).await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_next_with(DeliveryError::failed("gone").permanent());
    let clock = TestClock::new();
    let handle = relay.clock(clock.clone()).start().await.unwrap();
    within(clock.until_idle()).await;

    clock.advance(6 * SECOND);
    assert_eq!(
        logs::named("hare.subscription_unserved", &name).await.level,
        tracing::Level::WARN
    );
    let summary = |name: &str| {
        health_of(handle.health(), name)
            .map(|health| (health.state, health.pending, health.dead_lettered))
    };
    assert_eq!(
        summary(&name),
        Some((ReceiverState::Unserved, Some(2), Some(0)))
    );
    assert_eq!(
        summary("mail"),
        Some((ReceiverState::Idle, Some(1), Some(1)))
    );
    assert!(
        handle.health().is_healthy,
        "restarting this relay would not help"
    );

    let other = relay_for(&t.db, [name.as_str()]).0.clock(clock.clone());
    assert_eq!(flush(&other).await.delivered, 2);
    assert!(!status_of(&t, &name).await.is_unserved);
    eventually(async || {
        clock.advance(5 * SECOND);
        flush(&other).await;
        summary(&name).is_none()
    })
    .await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_dispatch_is_reported_and_retried(t: TestDb) {
    logs::listen();
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    let reports = Reports::default();
    let wakeup = Arc::new(InProcessWakeup::new());
    let clock = TestClock::new();
    let handle = relay
        .observer(reports.clone())
        .wakeup(wakeup.clone())
        .clock(clock.clone())
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    assert!(handle.health().is_healthy);

    t.execute("ALTER TABLE hare_delivery RENAME TO elsewhere")
        .await;
    let written = write_and_wake(&t, [message("a")], &wakeup).await;
    eventually(async || {
        reports
            .sorted()
            .iter()
            .any(|report| report == "poll failed in the outbox")
    })
    .await;
    assert!(!handle.health().is_healthy);
    assert_eq!(row(&t, written[0]).await.published_at, None);
    logs::named("hare.dispatch_failed", &"hare_delivery").await;

    t.execute("ALTER TABLE elsewhere RENAME TO hare_delivery")
        .await;
    within(mail.wait_for(1)).await;
    eventually(async || handle.health().is_healthy).await;
    within(handle.stop()).await;
    assert_eq!(taken(&mail), written);
}

#[test]
fn metrics_name_the_subscription() {
    with_recorder(async |snapshotter| {
        let t = TestDb::new(Backend::Sqlite).await;
        create_unserved(&t, "partner").await;
        write_keys(&t, ["a", "b"]).await;
        let (relay, [mail, _]) = relay_for(&t.db, ["mail", "search"]);
        mail.fail_next_with(DeliveryError::failed("gone").permanent());
        flush(&relay).await;
        let counters = measured(snapshotter);
        for (name, subscription, value) in [
            ("delivered_total", "search", 2.0),
            ("delivered_total", "mail", 1.0),
            ("dead_lettered_total", "mail", 1.0),
        ] {
            let series = format!("hare_outbox_{name} hare_outbox shop.order {subscription}");
            assert_eq!(counters.get(&series), Some(&value), "{counters:#?}");
        }

        let clock = TestClock::new();
        let handle = relay.clock(clock.clone()).start().await.unwrap();
        let mut gauges = counters;
        eventually(async || {
            clock.advance(5 * SECOND);
            gauges = measured(snapshotter);
            gauges.contains_key("hare_outbox_subscription_unserved hare_outbox partner")
        })
        .await;
        within(handle.stop()).await;
        for (name, subscription, value) in [
            ("subscription_unserved", "partner", 1.0),
            ("subscription_unserved", "mail", 0.0),
            ("subscription_dead_letters", "mail", 1.0),
            ("receiver_pending", "partner", 2.0),
            ("receiver_pending", "search", 0.0),
        ] {
            let series = format!("hare_outbox_{name} hare_outbox {subscription}");
            assert_eq!(gauges.get(&series), Some(&value), "{series}: {gauges:#?}");
        }
    });
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outage_is_not_reported_once_its_subscription_is_disabled(t: TestDb) {
    let (clock, delivery) = (TestClock::new(), MemoryDelivery::new());
    delivery.fail_when(|_| Some(DeliveryError::unavailable("connection refused")));
    let hook = Subscription::new("hook", delivery)
        .topics(["order"])
        .disable_after(10 * MINUTE);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(hook);
    write(&t, "order", None).await;
    let handle = relay.poll_interval(MINUTE).start().await.unwrap();
    within(clock.until_idle()).await;
    let health = health_of(handle.health(), "hook").unwrap();
    assert_eq!(health.state, ReceiverState::Unavailable);

    let reaches = async |state| {
        clock.advance(MINUTE);
        clock.until_idle().await;
        let health = handle.health();
        health.is_healthy
            && health_of(health, "hook")
                .is_some_and(|it| (it.state, it.pending) == (state, Some(0)))
    };
    eventually(async || reaches(ReceiverState::Disabled).await).await;
    let admin = admin(&t).clock(clock.clone());
    assert!(
        admin
            .enable_subscription("hook", MissedEvents::Skip)
            .await
            .unwrap()
    );
    // No event would close the circuit.
    eventually(async || reaches(ReceiverState::Idle).await).await;
    within(handle.stop()).await;
}

#[on_backends(sqlite)]
async fn a_disabled_subscription_needs_no_relay_and_keeps_its_topics(t: TestDb) {
    logs::listen();
    let _ = disable_hook(&t, "refused").await;
    let served_at = at(&t, -120.0);
    t.execute(&format!(
        "UPDATE hare_subscription SET served_at = {served_at}"
    ))
    .await;
    write(&t, "order", None).await;
    let clock = TestClock::new();
    let mail = Subscription::new("mail", MemoryDelivery::new()).topics(["hare.disabled"]);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(mail);
    logs::take_own("hare.topic_unsubscribed");
    let handle = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    clock.advance(6 * SECOND);
    eventually(async || {
        health_of(handle.health(), "mail")
            .unwrap()
            .pending
            .is_some()
    })
    .await;
    assert_eq!(health_of(handle.health(), "hook"), None);
    assert!(logs::take_own("hare.topic_unsubscribed").is_empty());
    within(handle.stop()).await;
}
