//! A lane is recorded once, in one commit. A lane of slow calls ends early, so that a crash
//! repeats few of them.

use std::time::Duration;

use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::bench::{Batches, MINUTE, manual_handler, relay, run_after};
use hare_seaorm_tests::consumers::{Mode, PUBLISHED};
use hare_seaorm_tests::{TestDb, on_backends, within};

/// Longer than any lane may continue.
const SLOW_CALL: Duration = Duration::from_millis(1_100);

#[on_backends(sqlite)]
async fn a_delivery_is_not_recorded_while_its_claim_sends_the_next_event_of_its_key(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0, 0, 1]).await;
        let (handler, mut sends) = manual_handler();
        let relay = queue.relay(handler);
        let polling = tokio::spawn(async move { relay.poll_once().await });
        let mut heads = sends.take(2).await;
        heads.sort_by_key(|send| send.event.sequence);
        let other_key = heads.pop().unwrap();
        let first = heads.pop().unwrap().accept();
        other_key.accept();
        let second = sends.next().await;

        let is_published = |event| format!("sequence = {event} AND {PUBLISHED}");
        queue.until_count(&is_published(events[2]), 1).await;
        // On a slow machine, the lane can have ended after its first call.
        let is_new_claim = second.event.lease_token != first.lease_token;
        let is_recorded = queue.count(&is_published(events[0])).await == 1;
        assert_eq!(is_recorded, is_new_claim);
        second.accept();
        assert_eq!(within(polling).await.unwrap().unwrap().delivered, 3);
    }
}

#[on_backends(sqlite)]
async fn a_running_relay_records_a_slow_call_before_the_next_of_its_key(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write([0; 100]).await;
        let (handler, mut sends) = manual_handler();
        let _handle = queue.relay(handler).start().await.unwrap();
        for ended in 0..3 {
            let send = sends.next().await;
            assert_eq!(queue.count(PUBLISHED).await, ended);
            if ended < 2 {
                tokio::time::sleep(SLOW_CALL).await;
                send.accept();
            }
        }
    }
}

#[on_backends(sqlite)]
async fn a_poll_continues_a_slow_key_without_waiting_for_others_and_counts_it_once(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write([0, 0, 0, 1]).await;
        let (handler, mut sends) = manual_handler();
        let relay = queue.relay(handler);
        let polling = tokio::spawn(async move { relay.poll_once().await });
        let mut heads = sends.take(2).await;
        heads.sort_by_key(|send| send.event.sequence);
        let other_key = heads.pop().unwrap();
        tokio::time::sleep(SLOW_CALL).await;
        heads.pop().unwrap().accept();
        let next = sends.next().await;
        assert_eq!(queue.count(PUBLISHED).await, 1);
        next.accept();
        sends.accept(1).await;
        other_key.accept();
        let outcome = within(polling).await.unwrap().unwrap();
        assert_eq!(
            (outcome.claimed, outcome.delivered, outcome.released),
            (4, 4, 0)
        );
    }
}

#[on_backends(sqlite)]
async fn a_lane_that_waits_behind_a_slow_call_is_recorded(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    queue.write([0, 1, 0]).await;
    let (handler, mut sends) = manual_handler();
    let relay = queue.relay(handler).concurrency(1);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    sends.accept(1).await;
    let slow = sends.next().await;
    queue.until_count(PUBLISHED, 1).await;
    slow.accept();
    sends.accept(1).await;
    let outcome = within(polling).await.unwrap().unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (3, 3));
}

#[on_backends(postgres)]
async fn a_lane_that_needs_several_statements_is_recorded_in_one_commit(t: TestDb) {
    // One statement records 4,096 events. A record after half of the lease checks 256 at a time.
    for (events, is_late) in [(4_097, false), (257, true)] {
        let queue = Mode::Direct.queue(&t).await;
        queue.write(vec![0; events]).await;
        let mut delivery = Batches::accepting();
        delivery.keeps_order = true;
        let clock = TestClock::new();
        let mut db = t.another_pool(2).await;
        if is_late {
            let clock = clock.clone();
            run_after(&mut db, "claiming events", async move || {
                clock.advance(31 * MINUTE);
            });
        }
        let relay = relay(&db, delivery)
            .clock(clock)
            .lease(60 * MINUTE)
            .batch_size(events)
            .lane_length(events);
        assert_eq!(relay.poll_once().await.unwrap().delivered, events);
        let commits = format!("(SELECT DISTINCT xmin::text FROM hare_outbox WHERE {PUBLISHED}) o");
        assert_eq!(t.count(&commits).await, 1, "{events} events");
        assert_eq!(queue.count("published_at IS NULL").await, 0);
    }
}
