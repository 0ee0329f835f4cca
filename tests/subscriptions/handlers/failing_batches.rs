//! A batch handler that keeps failing, or times out.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hare_seaorm::outbox::Model;
use hare_seaorm::testing::{self, TestClock};
use hare_seaorm::{DeliveryError, InProcessWakeup, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, message, sequences, write_and_wake, write_messages,
};
use hare_seaorm_tests::subscriptions::{HOUR, flush, write_bulk};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, within};
use tokio::sync::{Semaphore, mpsc};

use super::batches::{Batches, DELIVERED, attempts, search, sizes};
use super::fixtures::relay;

#[on_backends(sqlite)]
async fn a_handler_that_fails_for_every_event_gets_few_calls_until_it_recovers(t: TestDb) {
    logs::listen();
    let (calls, is_broken) = (Batches::new(), Arc::new(AtomicBool::new(true)));
    let handler = |(calls, is_broken): (Batches, Arc<AtomicBool>), events: Vec<Model>| async move {
        calls.push(sequences(&events));
        if is_broken.load(Ordering::Relaxed) || events.iter().any(|it| it.topic == "poison") {
            return Err(DeliveryError::failed("refused"));
        }
        Ok(())
    };
    let state = (calls.clone(), Arc::clone(&is_broken));
    let clock = TestClock::new();
    let relay = relay(&t, Subscription::with_state("search", state, handler))
        .retry_base(SECOND)
        .clock(clock.clone());
    write_bulk(&t, 999, 999).await;
    let poison = write_messages(&t, [message("poison")]).await[0];
    for _ in 0..20 {
        flush(&relay).await;
        clock.advance(SECOND);
    }
    let calls_in_20_seconds = calls.take().len();
    assert!(calls_in_20_seconds < 100, "{calls_in_20_seconds}");
    let warnings = logs::about(&"refused").len();
    assert!((10..100).contains(&warnings), "{warnings}");

    is_broken.store(false, Ordering::Relaxed);
    clock.advance(2 * MINUTE);
    assert_eq!(flush(&relay).await.delivered, 999);
    assert!(calls.take().len() < 100);
    let pending = testing::subscription(&t.db, "search").await.pending;
    assert!(matches!(attempts(&pending)[..], [(sequence, 1..)] if sequence == poison));
}

#[on_backends(sqlite)]
async fn a_run_of_poison_events_is_passed_a_batch_at_a_time(t: TestDb) {
    for poison_events in [99, 500] {
        t.execute("DELETE FROM hare_delivery").await;
        write_messages(&t, (0..poison_events).map(|_| message("error"))).await;
        write_messages(&t, [message("ok")]).await;
        let (search, calls) = search();
        assert_eq!(flush(&relay(&t, search)).await.delivered, 1);
        assert!(calls.take().len() < 50);
    }
}

#[on_backends(sqlite)]
async fn a_paused_handler_is_tested_with_one_event_per_second(t: TestDb) {
    let topics = [&["error"; 20][..], &["ok"], &["error"; 20]].concat();
    write_messages(&t, topics.into_iter().map(message)).await;
    let clock = TestClock::new();
    let ((search, calls), started_at) = (search(), Instant::now());
    let relay = relay(&t, search).retry_base(HOUR).clock(clock.clone());
    let running = relay.start().await.unwrap();
    // The first ten failures pause the handler. Its calls then start with the newest event.
    let failed = async || t.count("hare_delivery WHERE attempts > 0").await;
    for failures in 10..=29 {
        eventually(async || failed().await >= failures).await;
        within(clock.until_idle()).await;
        if failures == 20 {
            let seconds = 10 + usize::try_from(started_at.elapsed().as_secs()).unwrap();
            let lone_calls = sizes(&calls).into_iter().filter(|size| *size == 1);
            assert!(lone_calls.count() <= 10 + seconds + 1);
        }
        clock.advance(SECOND);
    }
    eventually(async || t.count(DELIVERED).await == 1).await;
    running.stop().await;
}

#[on_backends(sqlite)]
async fn the_retry_of_a_failed_event_does_not_fail_another_call(t: TestDb) {
    let poison = write_messages(&t, [message("error")]).await;
    let (search, calls) = search();
    let clock = TestClock::new();
    let relay = relay(&t, search).clock(clock.clone());
    flush(&relay).await;
    let others = write_messages(&t, ["ok"; 5].map(message)).await;
    clock.advance(2 * MINUTE);
    flush(&relay).await;
    assert_eq!(calls.take(), [poison.clone(), others, poison]);
}

#[on_backends(sqlite)]
async fn repeated_events_count_against_the_rate_limit(t: TestDb) {
    write_messages(&t, [message("error")]).await;
    write_bulk(&t, 99, 99).await;
    // Each round has a new relay, as a cron job has.
    let clock = TestClock::new();
    for round in 0..3 {
        let (search, calls) = search();
        let search = search.rate_limit(100, 100 * MINUTE).burst(100);
        flush(&relay(&t, search).clock(clock.clone())).await;
        let sizes = sizes(&calls);
        assert!(sizes.iter().sum::<usize>() <= 100, "{sizes:?}");
        assert!(round > 0 || sizes == [100]);
        clock.advance(100 * MINUTE);
    }
    assert_eq!(t.count(DELIVERED).await, 99);
}

#[on_backends(sqlite)]
async fn a_call_takes_no_tokens_for_the_events_that_it_leaves_out(t: TestDb) {
    // After nine failures, the next call tests the handler with only one event of its batch.
    write_messages(&t, ["error"; 9].map(message)).await;
    let (search, calls) = search();
    let search = search.rate_limit(1, HOUR).burst(100);
    let relay = relay(&t, search).retry_base(HOUR);
    flush(&relay).await;
    write_messages(&t, ["error"; 20].map(message)).await;
    flush(&relay).await;

    // The rest of the burst is still available.
    t.execute("DELETE FROM hare_delivery").await;
    write_bulk(&t, 100, 100).await;
    flush(&relay).await;
    assert_eq!(sizes(&calls).iter().sum::<usize>(), 100);
}

/// Reports each call with the event `hang`, and then waits for a permit.
async fn hang(
    (hung, permits): (mpsc::UnboundedSender<usize>, Arc<Semaphore>),
    events: Vec<Model>,
) -> Result<(), Infallible> {
    if events.iter().any(|event| event.topic == "hang") {
        hung.send(events.len()).unwrap();
        permits.acquire().await.unwrap().forget();
    }
    Ok(())
}

#[on_backends(sqlite)]
async fn other_keys_continue_after_one_timeout_and_during_the_retries(t: TestDb) {
    write_messages(&t, [message("hang").ordering_key("hung")]).await;
    write_bulk(&t, 99, 99).await;
    let (sender, mut hung) = mpsc::unbounded_channel();
    let permits = Arc::new(Semaphore::new(0));
    let search = Subscription::with_state("search", (sender, Arc::clone(&permits)), hang);
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = relay(&t, search.delivery_timeout(2 * SECOND))
        .retry_base(Duration::from_millis(1))
        .wakeup(wakeup.clone());
    let running = relay.start().await.unwrap();
    assert_eq!(within(hung.recv()).await, Some(100));
    assert_eq!(within(hung.recv()).await, Some(1));
    eventually(async || t.count(DELIVERED).await == 99).await;

    // A new event overtakes a retry, which then succeeds before its timeout.
    let mut delivered = 99;
    loop {
        while hung.try_recv().is_ok() {}
        assert_eq!(within(hung.recv()).await, Some(1));
        write_and_wake(&t, [message("ok")], &wakeup).await;
        delivered += 1;
        eventually(async || t.count(DELIVERED).await == delivered).await;
        if hung.is_empty() {
            break;
        }
        assert!(delivered < 110, "each new event waits for a timeout");
    }
    permits.add_permits(1);
    eventually(async || t.count(DELIVERED).await == delivered + 1).await;
    running.stop().await;
}

#[on_backends(sqlite)]
async fn an_explicit_concurrency_also_limits_the_calls_after_a_timeout(t: TestDb) {
    async fn exclusive(slot: Arc<Semaphore>, events: Vec<Model>) -> Result<(), DeliveryError> {
        let overlap = |_| DeliveryError::failed("two calls overlap").permanent();
        let _slot = slot.try_acquire().map_err(overlap)?;
        if events.iter().any(|event| event.topic == "hang") {
            std::future::pending::<()>().await;
        }
        tokio::task::yield_now().await;
        Ok(())
    }

    logs::listen();
    write_messages(&t, [message("hang")]).await;
    write_bulk(&t, 29, 29).await;
    let search = Subscription::with_state("search", Arc::new(Semaphore::new(1)), exclusive)
        .batch_size(10)
        .concurrency(1)
        .delivery_timeout(Duration::from_millis(200));
    let running = relay(&t, search).start().await.unwrap();
    eventually(async || t.count(DELIVERED).await == 29).await;
    running.stop().await;
    assert!(logs::about(&"two calls overlap").is_empty());
}

#[on_backends(sqlite)]
async fn later_batches_keep_a_size_that_did_not_time_out(t: TestDb) {
    async fn slow(calls: Batches, events: Vec<Model>) -> Result<(), Infallible> {
        calls.push(sequences(&events));
        if events.len() > 20 {
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    let calls = Batches::new();
    let search = Subscription::with_state("search", calls.clone(), slow);
    let relay = relay(&t, search.delivery_timeout(Duration::from_millis(10)));
    let timeouts = |sizes: &[usize]| sizes.iter().filter(|size| **size > 20).count();
    write_bulk(&t, 1_000, 1_000).await;
    assert_eq!(flush(&relay).await.delivered, 1_000);
    assert_eq!(timeouts(&sizes(&calls)), 2);

    write_bulk(&t, 96, 96).await;
    flush(&relay).await;
    assert_eq!(sizes(&calls), [16; 6]);

    // A replay learns the size once, and the relay tries larger calls again later.
    let replay = relay.subscription("search").await.unwrap();
    assert_eq!(replay.replay().to_another_receiver().await.unwrap(), 1_096);
    assert_eq!(timeouts(&sizes(&calls)), 2);
    write_bulk(&t, 1_000, 1_000).await;
    flush(&relay).await;
    assert_eq!(timeouts(&sizes(&calls)), 1);
}
