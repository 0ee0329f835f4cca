//! Subscriptions that are disabled after their attempts have failed, and enabled again.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::admin::{DisableReason, MissedEvents};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterPolicy;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    DeliveryError, InProcessWakeup, MemoryDelivery, OutboxRelay, Subscription,
    SubscriptionDisabled, outbox,
};
use hare_seaorm_tests::bench::{MINUTE, message, row, write, write_and_wake, write_messages};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, clean_up, empty_relay, flush, permanent, status_of, taken,
    taken_by_key, write_bulk,
};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::TransactionTrait;

const DAY: Duration = Duration::from_hours(24);

/// A relay with the subscription `hook`, which is disabled after a day, and one that watches that.
struct Bench<'a> {
    t: &'a TestDb,
    relay: OutboxRelay,
    clock: TestClock,
    hook: MemoryDelivery,
    watcher: MemoryDelivery,
}

impl<'a> Bench<'a> {
    fn new(t: &'a TestDb) -> Self {
        Self::with(t, |hook| hook.retry_delays([12 * HOUR; 3]))
    }

    fn with(t: &'a TestDb, options: impl FnOnce(Subscription) -> Subscription) -> Self {
        let (clock, hook, watcher) = (
            TestClock::new(),
            MemoryDelivery::new(),
            MemoryDelivery::new(),
        );
        let subscription = Subscription::new("hook", hook.clone())
            .topics(["order", "bulk"])
            .disable_after(DAY);
        let relay = empty_relay(&t.db)
            .clock(clock.clone())
            .subscribe(options(subscription))
            .subscribe(Subscription::new("watcher", watcher.clone()).topics(["hare.disabled"]));
        Self {
            t,
            relay,
            clock,
            hook,
            watcher,
        }
    }

    fn fail_with(&self, error: fn() -> DeliveryError) {
        self.hook.fail_when(move |_| Some(error()));
    }

    async fn flush_after(&self, wait: Duration) {
        self.clock.advance(wait + MINUTE);
        flush(&self.relay).await;
    }

    async fn is_disabled(&self) -> bool {
        status_of(self.t, "hook").await.disabled.is_some()
    }

    /// Fails all attempts until the last one, which the next poll makes.
    async fn fail_for_a_day(&self) {
        self.fail_with(|| DeliveryError::failed("status 500").answer("ada@example.com"));
        self.flush_after(Duration::ZERO).await;
        self.flush_after(12 * HOUR).await;
        assert!(!self.is_disabled().await);
        self.clock.advance(12 * HOUR + MINUTE);
    }

    async fn disable(&self) {
        self.fail_for_a_day().await;
        flush(&self.relay).await;
        assert!(self.is_disabled().await);
        self.hook.recover();
    }

    /// Enables the subscription in a transaction that also writes an event of the key `a`.
    async fn enable(&self, missed: MissedEvents) {
        let txn = self.t.db.begin().await.unwrap();
        let admin = admin(self.t).clock(self.clock.clone());
        let changes = admin.in_transaction(&txn);
        assert!(changes.enable_subscription("hook", missed).await.unwrap());
        assert!(!changes.enable_subscription("hook", missed).await.unwrap());
        let event = message("order").ordering_key("a");
        outbox::enqueue(&txn, event).await.unwrap();
        txn.commit().await.unwrap();
    }

    fn notices(&self) -> Vec<SubscriptionDisabled> {
        let decode = |event: Model| serde_json::from_str(event.payload.as_str()).unwrap();
        self.watcher.take().into_iter().map(decode).collect()
    }
}

#[on_every_backend]
async fn it_is_disabled_with_an_event_and_holds_back_no_retention(t: TestDb) {
    logs::listen();
    let bench = Bench::new(&t);
    write(&t, "order", Some("a")).await;
    flush(&bench.relay).await;
    let success = status_of(&t, "hook").await.last_success_at.unwrap();
    for key in [Some("a"), Some("a"), None] {
        write(&t, "order", key).await;
    }
    bench.disable().await;
    write(&t, "order", Some("a")).await;
    bench.flush_after(DAY).await;

    assert_eq!(taken(&bench.hook).len(), 1);
    let [notice] = &bench.notices()[..] else {
        panic!("not one event")
    };
    assert_eq!(
        (&*notice.subscription, &*notice.last_error),
        ("hook", "status 500")
    );
    assert_eq!(notice.reason, DisableReason::Failing);
    assert_eq!(logs::take_own("hare.subscription_disabled").len(), 1);
    assert_eq!(clean_up(&t, &bench.clock).await, 6);

    let status = status_of(&t, "hook").await;
    let disabled = status.disabled.unwrap();
    assert_eq!((status.pending, status.dead_lettered), (0, 0));
    assert_eq!(
        (disabled.reason, status.last_success_at),
        (notice.reason, Some(success))
    );
    assert!(disabled.at > success + DAY);
    let errors = Vec::from_iter(status.last_errors.iter().map(|it| &it.error));
    assert_eq!(errors, ["status 500"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_endpoint_that_rejects_one_event_stays_enabled(t: TestDb) {
    let bench = Bench::new(&t);
    let rejected = write(&t, "order", Some("a")).await;
    let reject =
        move |event: &Model| (event.sequence == rejected).then(|| DeliveryError::failed("no"));
    bench.hook.fail_when(reject);
    for _ in 0..4 {
        bench.flush_after(12 * HOUR).await;
        write(&t, "order", Some("b")).await;
        bench.flush_after(HOUR).await;
    }
    let status = status_of(&t, "hook").await;
    assert_eq!((status.disabled, status.dead_lettered), (None, 1));
    assert_eq!(status.last_errors, []);
}

#[on_backends(sqlite)]
async fn an_idle_period_and_a_throttle_are_no_failure(t: TestDb) {
    let bench = Bench::new(&t);
    bench.fail_with(permanent);
    for _ in 0..3 {
        write(&t, "order", None).await;
        bench.flush_after(30 * DAY).await;
    }
    assert_eq!(status_of(&t, "hook").await.dead_lettered, 3);

    let bench = Bench::with(&t, |hook| hook.max_unavailable(None));
    bench.fail_with(|| DeliveryError::throttled("slow down", HOUR));
    write(&t, "order", None).await;
    bench.flush_after(90 * DAY).await;
    for _ in 0..15 {
        bench.flush_after(2 * HOUR).await;
    }
    assert!(!bench.is_disabled().await);
}

#[on_backends(sqlite)]
async fn a_throttle_that_outlasts_max_unavailable_is_a_failure(t: TestDb) {
    let bench = Bench::with(&t, |hook| hook.max_unavailable(Some(11 * HOUR)));
    bench.fail_with(|| DeliveryError::throttled("slow down", HOUR));
    write(&t, "order", None).await;
    for hour in 0..42 {
        bench.flush_after(HOUR).await;
        assert!(hour > 30 || !bench.is_disabled().await);
    }
    assert!(bench.is_disabled().await);
}

#[on_backends(sqlite)]
async fn an_outage_is_a_failure(t: TestDb) {
    let bench = Bench::with(&t, |hook| hook.max_unavailable(None));
    bench.fail_with(|| DeliveryError::unavailable("connection refused"));
    write(&t, "order", None).await;
    bench.flush_after(Duration::ZERO).await;
    for _ in 0..12 {
        assert!(!bench.is_disabled().await);
        bench.flush_after(2 * HOUR).await;
    }
    assert_eq!(bench.notices()[0].last_error, "connection refused");
}

#[on_every_backend]
async fn it_gets_the_missed_events_in_order(t: TestDb) {
    let bench = Bench::new(&t);
    // It did not exist yet, so it has not missed this event.
    write(&t, "order", Some("a")).await;
    let other = Subscription::new("other", MemoryDelivery::new());
    flush(&empty_relay(&t.db).subscribe(other)).await;
    write(&t, "order", Some("a")).await;
    bench.flush_after(Duration::ZERO).await;
    assert_eq!(taken(&bench.hook).len(), 1);

    let mut missed = Vec::new();
    let scheduled = |days| message("order").not_before(bench.clock.now() + days * DAY);
    let reminders = write_messages(&t, [scheduled(2), scheduled(9)]).await;
    bench.flush_after(Duration::ZERO).await;
    for key in [Some("a"), Some("b"), Some("a"), None] {
        missed.push(write(&t, "order", key).await);
    }
    bench.disable().await;
    for key in [Some("b"), Some("a")] {
        missed.push(write(&t, "order", key).await);
    }
    bench.flush_after(2 * DAY).await;

    bench.enable(MissedEvents::Send).await;
    assert!(!status_of(&t, "hook").await.is_started);
    flush(&bench.relay).await;
    let mut received = taken_by_key(&bench.hook);
    assert!(received.pop() > missed.last().copied());
    assert_eq!(received, [&reminders[..1], &missed].concat());
    bench.flush_after(9 * DAY).await;
    assert_eq!(taken(&bench.hook), reminders[1..]);
    let status = status_of(&t, "hook").await;
    assert!(status.is_started && status.disabled.is_none() && status.last_errors.is_empty());
}

#[on_every_backend]
async fn it_can_be_enabled_before_its_events_are_discarded(t: TestDb) {
    let bench = Bench::new(&t);
    for (missed, expected) in [(MissedEvents::Skip, 1), (MissedEvents::Send, 3)] {
        write(&t, "order", Some("a")).await;
        write(&t, "order", Some("a")).await;
        let reminder = message("order").not_before(bench.clock.now() + 2 * DAY);
        let reminder = write_messages(&t, [reminder]).await;
        bench.fail_for_a_day().await;
        bench.relay.poll_once().await.unwrap();
        assert_eq!(status_of(&t, "hook").await.pending, 3);

        bench.hook.recover();
        bench.enable(missed).await;
        flush(&bench.relay).await;
        assert_eq!(taken_by_key(&bench.hook).len(), expected, "{missed:?}");
        bench.flush_after(DAY).await;
        assert_eq!(taken(&bench.hook), reminder);
        assert_eq!(bench.notices().len(), 1);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_dead_letter_that_a_later_event_has_overtaken_is_not_sent(t: TestDb) {
    let bench = Bench::with(&t, |hook| {
        let hook = hook.retry_delays([12 * HOUR; 3]);
        hook.dead_letter_policy(DeadLetterPolicy::Skip)
    });
    let overtaken = write(&t, "order", Some("b")).await;
    let last = write(&t, "order", Some("c")).await;
    write(&t, "order", Some("b")).await;
    let rejected = [overtaken, last];
    (bench.hook).fail_when(move |event| rejected.contains(&event.sequence).then(permanent));
    flush(&bench.relay).await;
    assert_eq!(taken(&bench.hook).len(), 1);
    let failing = write(&t, "order", None).await;
    bench.disable().await;

    bench.enable(MissedEvents::Send).await;
    flush(&bench.relay).await;
    assert_eq!(taken_by_key(&bench.hook)[..2], [last, failing]);
}

#[on_every_backend]
async fn a_dead_letter_is_not_sent_after_the_deleted_event_that_has_overtaken_it(t: TestDb) {
    let bench = Bench::with(&t, |hook| {
        let hook = hook.retry_delays([12 * HOUR; 3]);
        hook.dead_letter_policy(DeadLetterPolicy::Skip)
    });
    let overtaken = write(&t, "order", Some("b")).await;
    write(&t, "bulk", Some("b")).await;
    (bench.hook).fail_when(move |event| (event.sequence == overtaken).then(permanent));
    flush(&bench.relay).await;
    assert_eq!(taken(&bench.hook).len(), 1);
    let failing = write(&t, "order", None).await;
    bench.disable().await;
    let bulk = admin(&t).clock(bench.clock.clone()).topics(["bulk"]);
    assert_eq!(bulk.cleanup_published(MINUTE).await.unwrap(), 1);

    bench.enable(MissedEvents::Send).await;
    flush(&bench.relay).await;
    assert_eq!(taken_by_key(&bench.hook)[0], failing);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_short_retention_of_one_topic_withholds_no_event_of_another(t: TestDb) {
    let bench = Bench::new(&t);
    let missed = write(&t, "order", Some("a")).await;
    bench.disable().await;
    write(&t, "bulk", Some("b")).await;
    bench.flush_after(HOUR).await;
    bench.clock.advance(HOUR);
    let bulk = admin(&t).clock(bench.clock.clone()).topics(["bulk"]);
    assert_eq!(bulk.cleanup_published(MINUTE).await.unwrap(), 1);

    bench.enable(MissedEvents::SendRetained).await;
    flush(&bench.relay).await;
    let received = taken_by_key(&bench.hook);
    assert_eq!((received[0], received.len()), (missed, 2));
}

/// A trigger undoes the page once, as a failover does that keeps the relay's lease.
#[on_backends(postgres)]
async fn a_page_of_missed_events_that_is_lost_is_repeated(t: TestDb) {
    let bench = Bench::new(&t);
    let missed = write(&t, "order", Some("b")).await;
    bench.disable().await;
    t.execute(&format!(
        "CREATE SEQUENCE losses; \
         CREATE FUNCTION lose_page() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF NOT EXISTS (SELECT FROM hare_delivery WHERE sequence = {missed}) THEN RETURN NULL; \
           END IF; \
           IF nextval('losses') > 1 THEN RETURN NULL; END IF; \
           DELETE FROM hare_delivery WHERE sequence = {missed}; \
           UPDATE hare_subscription SET revision = OLD.revision WHERE id = OLD.id; \
           RETURN NULL; \
         END $$; \
         CREATE CONSTRAINT TRIGGER lose_page AFTER UPDATE OF revision ON hare_subscription \
           INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION lose_page()"
    ))
    .await;
    bench.enable(MissedEvents::Send).await;
    flush(&bench.relay).await;
    assert_eq!(t.count("losses WHERE is_called").await, 1);
    assert!(taken(&bench.hook).contains(&missed));
}

#[on_every_backend]
async fn a_running_relay_discards_and_sends_several_pages(t: TestDb) {
    const EVENTS: usize = 2_100;
    let (hook, watcher) = (MemoryDelivery::new(), MemoryDelivery::new());
    hook.fail_when(|_| Some(DeliveryError::failed("no")));
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .wakeup(wakeup.clone())
        .poll_interval(Duration::from_millis(50))
        .subscribe(Subscription::new("watcher", watcher.clone()).topics(["hare.disabled"]))
        .subscribe(
            Subscription::new("hook", hook.clone())
                .topics(["bulk"])
                .disable_after(Duration::from_nanos(1)),
        );
    write_bulk(&t, EVENTS, 7).await;
    let running = relay.start().await.unwrap();
    within(watcher.wait_for(1)).await;

    hook.recover();
    let admin = admin(&t);
    assert!(
        admin
            .enable_subscription("hook", MissedEvents::Send)
            .await
            .unwrap()
    );
    write_and_wake(&t, [message("bulk").ordering_key("1")], &wakeup).await;
    within(hook.wait_for(EVENTS + 1)).await;
    running.stop().await;
    assert_eq!(taken_by_key(&hook).len(), EVENTS + 1);
    assert_eq!(watcher.take().len(), 1);
}

#[on_every_backend]
async fn it_stays_enabled_if_its_event_cannot_be_written(t: TestDb) {
    let bench = Bench::new(&t);
    write(&t, "order", None).await;
    bench.fail_for_a_day().await;
    t.execute(match t.backend {
        Backend::Sqlite => {
            "CREATE TRIGGER no_notice BEFORE INSERT ON hare_outbox \
             BEGIN SELECT RAISE(ABORT, 'no_notice'); END"
        }
        _ => "ALTER TABLE hare_outbox ADD CONSTRAINT no_notice CHECK (topic <> 'hare.disabled')",
    })
    .await;
    bench.relay.flush(100).await.unwrap_err();
    let status = status_of(&t, "hook").await;
    assert_eq!((status.disabled, status.pending), (None, 1));
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_open_change_delays_no_delivery_and_hides_no_success(t: TestDb) {
    let bench = Bench::new(&t);
    write(&t, "order", Some("a")).await;
    bench.fail_with(|| DeliveryError::failed("no"));
    bench.flush_after(Duration::ZERO).await;
    bench.flush_after(12 * HOUR).await;

    let txn = t.db.begin().await.unwrap();
    let admin = admin(&t);
    let changes = admin.in_transaction(&txn);
    changes
        .set_subscription_topics("hook", ["*"])
        .await
        .unwrap();
    bench.hook.recover();
    let accepted = write(&t, "order", Some("b")).await;
    bench.flush_after(6 * HOUR).await;
    assert_eq!(taken(&bench.hook), [accepted]);
    txn.rollback().await.unwrap();

    bench.fail_with(|| DeliveryError::failed("no"));
    bench.flush_after(6 * HOUR).await;
    assert!(!bench.is_disabled().await);
}

#[on_backends(sqlite)]
async fn operations_that_would_queue_events_name_the_fix(t: TestDb) {
    let bench = Bench::new(&t);
    let delivered = write(&t, "order", None).await;
    flush(&bench.relay).await;
    write(&t, "order", None).await;
    bench.disable().await;

    let (admin, fix) = (
        admin(&t),
        ["`hook`: it is disabled", "subscriptions enable"],
    );
    let hook = admin.subscription("hook").await.unwrap();
    assert_error(hook.resend(row(&t, delivered).await.id).await, &fix);
    assert_error(admin.catch_up_subscription("hook", ["order"]).await, &fix);
    assert_error(admin.switch_back().await, &fix);
    let missing = admin.enable_subscription("other", MissedEvents::Send).await;
    assert_error(missing, &["`other`: it does not exist"]);
    let never = Bench::with(&t, |hook| hook.disable_after(Duration::ZERO));
    assert_error(never.relay.flush(1).await, &["`disable_after` is 0ns"]);
}
