//! A started relay runs individual calls in separate tasks. Its other methods do not.

use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery};
use hare_seaorm::outbox::Model;
use hare_seaorm::{CallableDelivery, Subscription};
use hare_seaorm_tests::bench::manual_handler;
use hare_seaorm_tests::consumers::{LEASED, Mode, PUBLISHED};
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Returns a handler that blocks its thread. Each call sends its sequence and a guard, and returns
/// when the guard is dropped.
fn blocking_handler() -> (impl OutboxDelivery, UnboundedReceiver<(i64, Sender<()>)>) {
    let (started, calls) = unbounded_channel();
    let handler = CallableDelivery::new(move |event: Model| {
        let (guard, dropped) = channel();
        // A task that is woken from this thread could be queued behind the blocked call.
        std::thread::scope(|scope| drop(scope.spawn(|| started.send((event.sequence, guard)))));
        dropped.recv().unwrap_err();
        async { Ok::<_, DeliveryError>(()) }
    });
    (handler, calls)
}

/// Runs an `async fn(TestDb)` on each database, in a runtime with 16 threads.
macro_rules! on_many_threads {
    ($test:ident) => {
        mod $test {
            on_many_threads!($test, sqlite, Sqlite);
            on_many_threads!($test, postgres, Postgres, "needs postgres: run scripts/test");
            on_many_threads!($test, mariadb, MariaDb, "needs mariadb: run scripts/test");
            on_many_threads!($test, mysql, MySql, "needs mysql: run scripts/test");
        }
    };
    ($test:ident: sqlite) => {
        mod $test {
            on_many_threads!($test, sqlite, Sqlite);
        }
    };
    ($test:ident, $name:ident, $backend:ident $(, $needs:literal)?) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 16)]
        #[hare_seaorm_tests::own_process]
        $(#[cfg_attr(not(feature = "full"), ignore = $needs)])?
        async fn $name() {
            let t = super::TestDb::new(super::Backend::$backend).await;
            Box::pin(super::$test(t)).await;
        }
    };
}

on_many_threads!(calls_that_only_compute_run_in_parallel_up_to_the_concurrency);
async fn calls_that_only_compute_run_in_parallel_up_to_the_concurrency(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..8).await;
        let (handler, mut calls) = blocking_handler();
        let handle = queue.relay(handler).concurrency(4).start().await.unwrap();
        for published in [0, 4] {
            let mut running = Vec::new();
            for _ in 0..4 {
                running.push(within(calls.recv()).await);
            }
            queue.until_count(PUBLISHED, published).await;
            assert!(calls.is_empty());
        }
        within(handle.stop()).await;
        assert_eq!(queue.count(PUBLISHED).await, 8);
    }
}

on_many_threads!(a_subscription_that_blocks_its_threads_does_not_delay_another);
async fn a_subscription_that_blocks_its_threads_does_not_delay_another(t: TestDb) {
    let queue = Mode::Subscription.queue(&t).await;
    let (blocking, mut calls) = blocking_handler();
    let (healthy, mut sends) = manual_handler();
    let relay = queue
        .relay(blocking)
        .subscribe(Subscription::new("search", healthy));
    let _handle = relay.start().await.unwrap();
    let mut blocked = Vec::new();
    for key in 0..15 {
        queue.write([key]).await;
        if key < 10 {
            blocked.push(within(calls.recv()).await);
        }
        sends.accept(1).await;
    }
    queue.until_count(PUBLISHED, 15).await;
}

on_many_threads!(a_blocked_call_holds_its_key_beyond_its_timeout_and_its_run: sqlite);
async fn a_blocked_call_holds_its_key_beyond_its_timeout_and_its_run(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let first = queue.write([0]).await[0];
    let (handler, mut calls) = blocking_handler();
    let relay = queue
        .relay(handler)
        .delivery_timeout(Duration::from_nanos(1));
    let handle = relay.start().await.unwrap();
    let blocked = within(calls.recv()).await;
    let mut next = async || within(calls.recv()).await.unwrap().0;
    let written = queue.write([0, 1]).await;
    assert_eq!(next().await, written[1]);
    queue.until_count(PUBLISHED, 1).await;
    assert_eq!(queue.count(LEASED).await, 1);

    drop(handle);
    let handle = relay.start().await.unwrap();
    let other = queue.write([2]).await[0];
    assert_eq!(next().await, other);
    queue
        .set(first, "lease_token = NULL, lease_until = NULL")
        .await;
    let other = queue.write([3]).await[0];
    assert_eq!(next().await, other);
    drop(blocked);
    assert_eq!([next().await, next().await], [first, written[0]]);
    within(handle.stop()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[hare_seaorm_tests::own_process]
async fn calls_leave_the_threads_of_the_runtime_once_one_has_blocked() {
    let t = TestDb::new(Backend::Sqlite).await;
    let queue = Mode::Direct.queue(&t).await;
    queue.write(0..5).await;
    let (handler, mut calls) = blocking_handler();
    let _handle = queue.relay(handler).start().await.unwrap();
    let first = within(calls.recv()).await;
    // This is the duration of the first call.
    std::thread::sleep(Duration::from_millis(200));
    drop(first);
    let mut blocked = Vec::new();
    for _ in 0..4 {
        blocked.push(within(calls.recv()).await);
    }
    queue.until_count(PUBLISHED, 1).await;
}

#[tokio::test(flavor = "current_thread")]
async fn a_panic_in_a_task_of_a_single_threaded_runtime_fails_only_its_event() {
    let t = TestDb::new(Backend::Sqlite).await;
    let queue = Mode::Direct.queue(&t).await;
    let first = queue.write(0..3).await[0];
    let handler = CallableDelivery::new(move |event: Model| async move {
        assert_ne!(event.sequence, first, "the handler panics");
        Ok::<_, DeliveryError>(())
    });
    let _handle = queue.relay(handler).start().await.unwrap();
    queue
        .until_count("attempts = 1 AND last_error LIKE '%the handler panics%'", 1)
        .await;
    queue.until_count(PUBLISHED, 2).await;
}

tokio::task_local! {
    static TENANT: u32;
}

#[on_backends(sqlite)]
async fn polls_replays_and_run_until_keep_the_task_locals_of_their_caller(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let handler = CallableDelivery::new(async |_: Model| TENANT.try_with(|tenant| *tenant));
    let relay = queue.relay(handler);
    let work = async {
        queue.write([0]).await;
        assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
        queue.write([1]).await;
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        queue.write([2]).await;
        relay
            .run_until(queue.until_count(PUBLISHED, 3))
            .await
            .unwrap();
        relay.replay().to_another_receiver().await.unwrap();
    };
    within(TENANT.scope(7, Box::pin(work))).await;
}
