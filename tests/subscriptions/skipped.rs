//! Events that a delivery skips: they use no rate limit, and keep their place in their keys.

use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, ReceiverState};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver, Subscription, TopicRouter};
use hare_seaorm_tests::bench::{
    MINUTE, UNPUBLISHED, is_for, message, relay, write, write_messages,
};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{HOUR, empty_relay, flush, taken, write_bulk};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, within};

/// Skips the topic `bulk`, and panics when it is asked about the topic `panic`.
struct Selective {
    sent: MemoryDelivery,
    sends_individually: bool,
}

fn selective(sent: &MemoryDelivery, sends_individually: bool) -> Selective {
    Selective {
        sent: sent.clone(),
        sends_individually,
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for Selective {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.sent.deliver(event).await
    }

    fn sends_individually(&self) -> bool {
        self.sends_individually
    }

    fn skips_without_sending(&self, event: &Model) -> bool {
        assert_ne!(event.topic, "panic", "on purpose");
        event.topic == "bulk"
    }
}

#[on_backends(sqlite)]
async fn a_backlog_of_skipped_events_needs_no_token_and_few_claims(t: TestDb) {
    let first = write(&t, "mail", None).await;
    write_bulk(&t, 2_000, 50).await;
    let sent = MemoryDelivery::new();
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let mail = Subscription::new("mail", selective(&sent, true)).rate_limit(1, HOUR);
    let running = empty_relay(&db).subscribe(mail).start().await.unwrap();
    eventually(async || {
        t.count("hare_delivery WHERE published_at IS NOT NULL")
            .await
            == 2_001
    })
    .await;
    running.stop().await;
    assert_eq!(taken(&sent), [first]);
    let statements = statements.take_all();
    let count = |label| statements.iter().filter(|sql| is_for(sql, label)).count();
    assert!((1..=4).contains(&count("taking rate limit tokens")));
    assert!(
        (1..400).contains(&count("claiming events")),
        "{}",
        count("claiming events")
    );
}

#[on_backends(sqlite)]
async fn a_large_claim_after_skipped_events_keeps_only_the_sends_of_one_second(t: TestDb) {
    write_bulk(&t, 200, 200).await;
    write_messages(&t, (0..100).map(|_| message("mail"))).await;
    let sent = MemoryDelivery::new();
    let receiver = Receiver::new("mail", selective(&sent, false)).rate_limit(20, MINUTE / 60);
    let relay = relay(&t.db, receiver);
    while sent.events().is_empty() {
        assert_ne!(within(relay.poll_once()).await.unwrap().claimed, 0);
    }
    assert!(sent.events().len() <= 20, "{}", sent.events().len());
}

#[on_backends(sqlite)]
async fn sends_between_skipped_events_obey_the_limit_and_the_order_of_their_key(t: TestDb) {
    for sends_individually in [true, false] {
        t.execute("DELETE FROM hare_outbox; DELETE FROM hare_rate_limit")
            .await;
        let topics = [
            "bulk", "bulk", "mail", "bulk", "mail", "bulk", "mail", "bulk",
        ];
        let written =
            write_messages(&t, topics.map(|topic| message(topic).ordering_key("k"))).await;
        let (sent, clock) = (MemoryDelivery::new(), TestClock::new());
        let router = TopicRouter::new().default_route(selective(&sent, sends_individually));
        let relay =
            relay(&t.db, Receiver::new("mail", router).rate_limit(1, HOUR)).clock(clock.clone());
        for (position, unpublished) in [(2, 4), (4, 2), (6, 0)] {
            flush(&relay).await;
            assert_eq!(taken(&sent), [written[position]]);
            assert_eq!(t.count(UNPUBLISHED).await, unpublished);
            clock.advance(HOUR + MINUTE);
        }
    }
}

#[on_backends(sqlite)]
async fn a_skipped_event_stays_behind_a_failed_event_of_its_key(t: TestDb) {
    for sends_individually in [true, false] {
        t.execute("DELETE FROM hare_outbox").await;
        let topics = ["bulk", "mail", "bulk"];
        write_messages(&t, topics.map(|topic| message(topic).ordering_key("k"))).await;
        let sent = MemoryDelivery::new();
        sent.fail_next(1);
        let relay = relay(&t.db, selective(&sent, sends_individually)).retry_base(HOUR);
        let outcome = flush(&relay).await;
        assert_eq!((outcome.delivered, outcome.failed), (1, 1));
        assert_eq!(t.count(UNPUBLISHED).await, 2);
    }
}

#[on_backends(sqlite)]
async fn a_skipped_event_is_no_success_that_prevents_disabling(t: TestDb) {
    let (sent, clock) = (MemoryDelivery::new(), TestClock::new());
    sent.fail_next(3);
    let mail = Subscription::new("mail", selective(&sent, true))
        .retry_delays([HOUR; 5])
        .disable_after(HOUR + HOUR / 2);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(mail);
    write(&t, "mail", None).await;
    for _ in 0..3 {
        write(&t, "bulk", None).await;
        flush(&relay).await;
        clock.advance(HOUR + 10 * MINUTE);
    }
    let status = hare_seaorm_tests::subscriptions::status_of(&t, "mail").await;
    assert!(status.disabled.is_some() && status.last_success_at.is_none());
}

#[on_backends(sqlite)]
async fn a_replay_takes_no_token_for_a_skipped_event(t: TestDb) {
    write_bulk(&t, 150, 3).await;
    let last = write(&t, "mail", None).await;
    flush(&relay(&t.db, MemoryDelivery::new())).await;
    let sent = MemoryDelivery::new();
    let relay = relay(
        &t.db,
        Receiver::new("mail", selective(&sent, true)).rate_limit(1, HOUR),
    );
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        151
    );
    assert_eq!(taken(&sent), [last]);
}

#[on_backends(sqlite)]
async fn an_event_is_sent_if_the_condition_panics(t: TestDb) {
    let written = write_messages(&t, ["panic", "bulk", "mail"].map(message)).await;
    let sent = MemoryDelivery::new();
    let relay = relay(&t.db, selective(&sent, false));
    assert_eq!(flush(&relay).await.delivered, 3);
    within(relay.replay().to_another_receiver().into_future())
        .await
        .unwrap();
    assert_eq!(taken(&sent), [0, 2, 0, 2].map(|index| written[index]));
}

#[on_backends(sqlite)]
async fn a_skipped_event_does_not_end_an_outage(t: TestDb) {
    let (sent, clock) = (MemoryDelivery::new(), TestClock::new());
    sent.fail_when(|_| Some(DeliveryError::busy("503").retry_after(Duration::from_secs(5))));
    let relay = relay(&t.db, selective(&sent, true)).clock(clock.clone());
    write(&t, "mail", None).await;
    flush(&relay).await;
    write(&t, "bulk", None).await;
    clock.advance(MINUTE);
    assert_eq!(within(relay.poll_once()).await.unwrap().delivered, 1);
    assert_eq!(
        relay.health().receivers[0].state,
        ReceiverState::Unavailable
    );
}

#[on_backends(sqlite)]
async fn max_depth_ignores_a_skipped_event(t: TestDb) {
    let deep = |topic| message(topic).header(CAUSE_DEPTH_HEADER, &9).unwrap();
    write_messages(&t, ["bulk", "mail"].map(deep)).await;
    let mail = Subscription::new("mail", selective(&MemoryDelivery::new(), true)).max_depth(1);
    let outcome = flush(&empty_relay(&t.db).subscribe(mail)).await;
    assert_eq!((outcome.delivered, outcome.dead_lettered), (1, 1));
}
