//! Enabling a subscription beside retention: it gets every missed event, or the call fails.

use std::time::Duration;

use hare_seaorm::admin::MissedEvents;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    DeadLetterPolicy, DeliveryError, Error, MemoryDelivery, OutboxRelay, Subscription,
};
use hare_seaorm_tests::bench::{MINUTE, SECOND, message, write, write_messages};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, status_of, taken_by_key,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};

const DAY: Duration = Duration::from_hours(24);

/// The subscription `hook` takes `order` and `mail`, and is disabled by its second failure.
struct Bench {
    t: TestDb,
    relay: OutboxRelay,
    clock: TestClock,
    hook: MemoryDelivery,
}

impl Bench {
    async fn make(backend: Backend) -> Self {
        Self::with_policy(TestDb::new(backend).await, DeadLetterPolicy::Block).await
    }

    async fn with_policy(t: TestDb, policy: DeadLetterPolicy) -> Self {
        let (clock, hook) = (TestClock::new(), MemoryDelivery::new());
        let subscription = Subscription::new("hook", hook.clone())
            .topics(["order", "mail"])
            .retry_delays([HOUR; 3])
            .dead_letter_policy(policy)
            .disable_after(HOUR);
        let relay = empty_relay(&t.db).clock(clock.clone());
        let relay = relay.subscribe(subscription);
        flush(&relay).await;
        Self {
            t,
            relay,
            clock,
            hook,
        }
    }

    async fn flush_after(&self, wait: Duration) -> Vec<i64> {
        self.clock.advance(wait);
        flush(&self.relay).await;
        taken_by_key(&self.hook)
    }

    async fn write(&self, topic: &str) -> i64 {
        write(&self.t, topic, Some(topic)).await
    }

    /// Makes the first attempt of each pending order fail.
    async fn fail(&self) -> Vec<i64> {
        let reject = |event: &hare_seaorm::outbox::Model| event.topic == "order";
        (self.hook).fail_when(move |it| reject(it).then(|| DeliveryError::failed("status 500")));
        self.flush_after(SECOND).await
    }

    async fn disable(&self) {
        self.flush_after(HOUR + MINUTE).await;
        assert!(status_of(&self.t, "hook").await.disabled.is_some());
        self.hook.recover();
    }

    async fn clean_up(&self, topic: &str, age: Duration) -> u64 {
        self.clock.advance(SECOND);
        let admin = admin(&self.t).clock(self.clock.clone()).topics([topic]);
        admin.cleanup_published(age).await.unwrap()
    }

    async fn enable(&self, missed: MissedEvents) -> Result<bool, Error> {
        let admin = admin(&self.t).clock(self.clock.clone());
        admin.enable_subscription("hook", missed).await
    }

    async fn assert_gap(&self) {
        let refusal = self.enable(MissedEvents::Send).await;
        assert!(
            matches!(refusal, Err(Error::Unsupported { .. })),
            "{refusal:?}"
        );
        assert_error(refusal, &["`hook`", "retention", "SendRetained"]);
        assert!(status_of(&self.t, "hook").await.disabled.is_some());
        assert!(self.enable(MissedEvents::SendRetained).await.unwrap());
    }
}

#[on_every_backend]
async fn a_deleted_event_of_another_topic_withholds_no_missed_event(bench: Bench) {
    let first = bench.write("order").await;
    assert_eq!(bench.flush_after(SECOND).await, [first]);
    let mut missed = Vec::new();
    for _ in 0..3 {
        missed.push(bench.write("order").await);
    }
    let mail = bench.write("mail").await;
    assert_eq!(bench.fail().await, [mail]);
    bench.disable().await;
    assert_eq!(bench.clean_up("mail", Duration::ZERO).await, 1);
    missed.push(bench.write("order").await);
    bench.flush_after(SECOND).await;

    assert!(bench.enable(MissedEvents::Send).await.unwrap());
    assert_eq!(bench.flush_after(SECOND).await, missed);
}

#[on_every_backend]
async fn a_deleted_event_withholds_only_the_dead_letter_that_it_has_overtaken(t: TestDb) {
    let bench = Bench::with_policy(t, DeadLetterPolicy::Skip).await;
    let pending = bench.write("order").await;
    let skipped = write(&bench.t, "order", Some("mail")).await;
    let overtaking = bench.write("mail").await;
    bench.hook.fail_when(move |event| {
        let error = DeliveryError::failed("refused");
        match event.sequence {
            sequence if sequence == skipped => Some(error.permanent()),
            sequence => (sequence == pending).then_some(error),
        }
    });
    assert_eq!(bench.flush_after(SECOND).await, [overtaking]);
    bench.flush_after(HOUR + MINUTE).await;
    bench.disable().await;
    assert_eq!(bench.clean_up("mail", Duration::ZERO).await, 1);

    assert!(bench.enable(MissedEvents::Send).await.unwrap());
    assert_eq!(bench.flush_after(SECOND).await, [pending]);
}

#[on_every_backend]
async fn the_retention_of_a_missed_reminder_starts_when_it_is_due(bench: Bench) {
    let reminder = || message("mail").not_before(bench.clock.now() + 10 * DAY);
    let reminders = write_messages(&bench.t, [reminder(), reminder().ordering_key("a")]).await;
    bench.flush_after(SECOND).await;
    bench.clock.advance(9 * DAY);
    assert_eq!(bench.clean_up("*", 7 * DAY).await, 0);
    let order = bench.write("order").await;
    bench.fail().await;
    bench.disable().await;
    bench.flush_after(2 * DAY).await;
    assert_eq!(bench.clean_up("*", 7 * DAY).await, 0);

    assert!(bench.enable(MissedEvents::Send).await.unwrap());
    let missed = [reminders, vec![order]].concat();
    assert_eq!(bench.flush_after(SECOND).await, missed);
}

#[on_every_backend]
async fn missed_events_past_their_retention_fail_the_call(bench: Bench) {
    for is_kept_for_another in [false, true] {
        if is_kept_for_another {
            let admin = admin(&bench.t);
            admin.create_subscription("stalled").await.unwrap();
        }
        bench.write("order").await;
        bench.fail().await;
        bench.disable().await;
        bench.clock.advance(8 * DAY);
        let retained = bench.write("order").await;
        bench.flush_after(SECOND).await;
        let deleted = bench.clean_up("order", 7 * DAY).await;
        assert_eq!(deleted, 1);
        bench.assert_gap().await;
        assert_eq!(bench.flush_after(SECOND).await, [retained]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_expired_while_it_was_retried_is_a_gap_only_once(bench: Bench) {
    bench.write("order").await;
    bench.fail().await;
    assert_eq!(bench.clean_up("order", Duration::ZERO).await, 0);
    bench.disable().await;
    bench.assert_gap().await;
    assert_eq!(bench.flush_after(SECOND).await, [0; 0]);

    let missed = bench.write("order").await;
    bench.fail().await;
    bench.disable().await;
    assert!(bench.enable(MissedEvents::Send).await.unwrap());
    assert_eq!(bench.flush_after(SECOND).await, [missed]);
}

#[on_every_backend]
async fn a_cleanup_waits_until_the_missed_events_are_queued(bench: Bench) {
    let missed = bench.write("order").await;
    bench.fail().await;
    bench.disable().await;
    assert!(bench.enable(MissedEvents::Send).await.unwrap());
    assert_eq!(bench.clean_up("order", Duration::ZERO).await, 0);
    assert_eq!(bench.flush_after(SECOND).await, [missed]);
    assert_eq!(bench.clean_up("order", Duration::ZERO).await, 1);
}
