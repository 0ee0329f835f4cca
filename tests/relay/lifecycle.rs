//! Starting, waking and stopping a relay.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::wakeup::{InProcessWakeup, OutboxWakeup, Signals, WakeupError};
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::bench::{
    MINUTE, manual_delivery, relay, relay_with_clock, row, sequences, write_keys,
};
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, TestDb, config_problems, on_backends, on_every_backend, within};
use sea_orm::DatabaseConnection;
use tokio::sync::{Semaphore, oneshot};

/// Writes an event and signals it.
async fn enqueue(t: &TestDb, topic: &str, wakeup: &Arc<InProcessWakeup>) -> i64 {
    let wakeup: Arc<dyn OutboxWakeup> = wakeup.clone();
    let message = OutboxMessage::new(topic, &1).unwrap().wakeup(wakeup);
    outbox::enqueue(&t.db, message)
        .await
        .unwrap()
        .event
        .sequence
}

/// A wakeup that counts its active listeners.
#[derive(Default)]
struct CountingWakeup {
    inner: InProcessWakeup,
    listening: Arc<AtomicUsize>,
}

struct Listener(Arc<AtomicUsize>);

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for CountingWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.inner.signal(topics).await
    }
    async fn listen(&self, db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        self.listening.fetch_add(1, Ordering::SeqCst);
        let _listener = Listener(Arc::clone(&self.listening));
        self.inner.listen(db, signals).await
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_keeps_polling_while_events_are_due(t: TestDb) {
    write_keys(&t, [""; 10]).await;
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, receiver.clone())
        .batch_size(2)
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(10)).await;
    within(handle.stop()).await;
    assert_eq!(receiver.take().len(), 10);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_signal_ends_the_wait_and_one_during_a_poll_causes_one_more(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    let first = enqueue(&t, "a", &wakeup).await;
    let send = sends.next().await;
    assert_eq!(send.event.sequence, first);
    // Written and signalled while the first event is in flight. The poll interval is a day.
    let second = enqueue(&t, "a", &wakeup).await;
    send.answer.send(Ok(())).unwrap();
    let send = sends.next().await;
    assert_eq!(send.event.sequence, second);
    send.answer.send(Ok(())).unwrap();
    within(handle.stop()).await;
}

#[on_every_backend]
async fn only_signals_of_its_topics_wake_a_relay(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let handle = relay
        .topics(["mine"])
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    enqueue(&t, "other", &wakeup).await;
    let mine = enqueue(&t, "mine", &wakeup).await;
    within(receiver.wait_for(1)).await;
    assert_eq!(sequences(&receiver.take()), [mine]);
    // A signal without topics wakes every relay.
    let quiet = Arc::new(InProcessWakeup::new());
    enqueue(&t, "mine", &quiet).await;
    wakeup.signal(&[]).await.unwrap();
    within(receiver.wait_for(2)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn without_a_wakeup_polling_delivers(t: TestDb) {
    write_keys(&t, ["a", "a"]).await;
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, receiver.clone())
        .poll_interval(Duration::from_millis(50))
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(2)).await;
    write_keys(&t, ["a"]).await;
    within(receiver.wait_for(3)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failing_poll_does_not_end_the_relay(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    // The relay verifies its tables only once.
    relay.flush(0).await.unwrap();
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    let handle = relay.wakeup(wakeup.clone()).start().await.unwrap();
    within(clock.until_idle()).await;
    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    enqueue(&t, "a", &wakeup).await;
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn start_and_stop_may_be_repeated(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    let first = relay.start().await.unwrap();
    let again = relay.start().await.unwrap();
    // `stop` does not wait for the poll interval, which is a day.
    within(first.stop()).await;
    within(first.stop()).await;
    within(again.stop()).await;
    write_keys(&t, [""]).await;
    let next = relay.start().await.unwrap();
    drop(first);
    drop(again);
    within(receiver.wait_for(1)).await;
    within(next.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn stop_finishes_in_flight_sends_releases_the_rest_and_then_closes_the_delivery(t: TestDb) {
    let [sent, behind, free] = write_keys(&t, ["a", "a", ""]).await;
    let (delivery, mut sends) = manual_delivery();
    let closed = Arc::clone(&sends.closed);
    let wakeup = Arc::new(CountingWakeup::default());
    let listening = Arc::clone(&wakeup.listening);
    let relay = relay(&t.db, delivery).concurrency(1).wakeup(wakeup);
    let handle = Arc::new(relay.start().await.unwrap());
    let send = sends.next().await;
    assert_eq!(
        (send.event.sequence, listening.load(Ordering::SeqCst)),
        (sent, 1)
    );
    let stopping = tokio::spawn({
        let handle = Arc::clone(&handle);
        async move { handle.stop().await }
    });
    tokio::task::yield_now().await;
    assert!(!stopping.is_finished());
    assert_eq!(closed.available_permits(), 0);
    assert_stopping(&handle).await;
    send.answer.send(Ok(())).unwrap();
    within(stopping).await.unwrap();
    assert_eq!(
        (closed.available_permits(), listening.load(Ordering::SeqCst)),
        (1, 0)
    );
    assert!(row(&t, sent).await.published_at.is_some());
    for sequence in [behind, free] {
        let row = row(&t, sequence).await;
        assert_eq!(
            (row.published_at, row.attempts, row.claims, row.lease_token),
            (None, 0, 0, None)
        );
    }
    assert!(sends.is_empty());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delivery_whose_close_hangs_does_not_block_stop(t: TestDb) {
    struct NeverClosed;

    #[async_trait::async_trait]
    impl OutboxDelivery for NeverClosed {
        async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
            Ok(Receipt::default())
        }
        async fn close(&self) -> Result<(), DeliveryError> {
            std::future::pending().await
        }
    }

    let handle = relay(&t.db, NeverClosed)
        .delivery_timeout(Duration::from_millis(50))
        .start()
        .await
        .unwrap();
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_cancelled_stop_still_records_the_outcome(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let closed = Arc::clone(&sends.closed);
    let handle = relay(&t.db, delivery).start().await.unwrap();
    let send = sends.next().await;
    assert!(
        tokio::time::timeout(Duration::from_millis(10), handle.stop())
            .await
            .is_err()
    );
    drop(handle);
    send.answer.send(Ok(())).unwrap();
    within(closed.acquire()).await.unwrap().forget();
    assert!(row(&t, event).await.published_at.is_some());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_dropped_handle_loses_nothing_but_lease_time(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery).start().await.unwrap();
    let send = sends.next().await;
    drop(handle);
    // The send is dropped with the relay.
    within(send.answer.until_closed()).await;
    assert!(row(&t, event).await.lease_token.is_some());
    let receiver = MemoryDelivery::new();
    let (other, clock) = relay_with_clock(&t.db, receiver.clone());
    assert_eq!(other.poll_once().await.unwrap().claimed, 0);
    clock.advance(2 * MINUTE);
    assert_eq!(other.poll_once().await.unwrap().delivered, 1);
    assert_eq!(receiver.take()[0].id, send.event.id);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_may_run_as_one_future_until_a_shutdown(t: TestDb) {
    write_keys(&t, ["a", "a"]).await;
    let receiver = MemoryDelivery::new();
    let (shut_down, shutdown) = oneshot::channel::<()>();
    let relay = relay(&t.db, receiver.clone());
    let running = relay.run_until(async { drop(shutdown.await) });
    let driving = async {
        receiver.wait_for(2).await;
        shut_down.send(()).unwrap();
    };
    let (result, ()) = within(async { tokio::join!(running, driving) }).await;
    result.unwrap();
    assert!(
        t.outbox()
            .await
            .iter()
            .all(|row| row.published_at.is_some())
    );
}

/// Asserts that a stop is in progress: a second call to `stop` waits too.
async fn assert_stopping(handle: &hare_seaorm::RelayHandle) {
    assert!(
        tokio::time::timeout(Duration::from_millis(1), handle.stop())
            .await
            .is_err()
    );
}

trait UntilClosed {
    async fn until_closed(&self);
}

impl<T> UntilClosed for oneshot::Sender<T> {
    async fn until_closed(&self) {
        while !self.is_closed() {
            tokio::task::yield_now().await;
        }
    }
}

/// A delivery that records the peak number of concurrent calls.
#[derive(Clone, Default)]
struct Peak {
    in_flight: Arc<AtomicUsize>,
    peak: Arc<AtomicUsize>,
    calls: Arc<AtomicUsize>,
    permits: Option<Arc<Semaphore>>,
}

#[async_trait::async_trait]
impl OutboxDelivery for Peak {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("batches only")
    }
    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        self.peak.fetch_max(
            self.in_flight.fetch_add(1, Ordering::SeqCst) + 1,
            Ordering::SeqCst,
        );
        if let Some(permits) = &self.permits {
            permits.acquire().await.unwrap().forget();
        }
        self.calls.fetch_add(events.len(), Ordering::SeqCst);
        self.in_flight.fetch_sub(1, Ordering::SeqCst);
        events.iter().map(|_| Ok(Receipt::default())).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_signals_never_polls_twice_at_once() {
    // Larger batches are claimed and recorded while another is delivered.
    for batch_size in [1, 10] {
        let t = TestDb::new(Backend::Sqlite).await;
        let wakeup = Arc::new(InProcessWakeup::new());
        let permits = Arc::new(Semaphore::new(0));
        let delivery = Peak {
            permits: Some(Arc::clone(&permits)),
            ..Peak::default()
        };
        let handle = relay(&t.db, delivery.clone())
            .batch_size(batch_size)
            .wakeup(wakeup.clone())
            .start()
            .await
            .unwrap();
        for _ in 0..50 {
            enqueue(&t, "a", &wakeup).await;
        }
        permits.add_permits(50);
        within(async {
            while delivery.calls.load(Ordering::SeqCst) < 50 {
                tokio::task::yield_now().await;
            }
        })
        .await;
        within(handle.stop()).await;
        assert_eq!(
            delivery.peak.load(Ordering::SeqCst),
            1,
            "with batches of {batch_size}"
        );
    }
}

#[tokio::test]
async fn a_stopping_relay_starts_no_further_round() {
    let t = TestDb::new(Backend::Sqlite).await;
    let [sent, behind] = write_keys(&t, ["a", "a"]).await;
    let permits = Arc::new(Semaphore::new(0));
    // This delivery does not check whether the relay is stopping.
    let delivery = Peak {
        permits: Some(Arc::clone(&permits)),
        ..Peak::default()
    };
    let handle = Arc::new(relay(&t.db, delivery.clone()).start().await.unwrap());
    within(async {
        while delivery.in_flight.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert_stopping(&handle).await;
    permits.add_permits(2);
    within(handle.stop()).await;
    assert_eq!(delivery.calls.load(Ordering::SeqCst), 1);
    assert!(row(&t, sent).await.published_at.is_some());
    let behind = row(&t, behind).await;
    assert_eq!(
        (behind.published_at, behind.claims, behind.lease_token),
        (None, 0, None)
    );
}

#[tokio::test]
async fn stop_waits_at_most_one_delivery_timeout_for_a_hanging_batch() {
    let t = TestDb::new(Backend::Sqlite).await;
    let all = write_keys(&t, [""; 100]).await;
    let delivery = Peak {
        permits: Some(Arc::new(Semaphore::new(0))),
        ..Peak::default()
    };
    // The timeouts of these 100 sends add up to 50 s.
    let relay = relay(&t.db, delivery.clone())
        .concurrency(1)
        .delivery_timeout(Duration::from_millis(500));
    let handle = relay.start().await.unwrap();
    within(async {
        while delivery.in_flight.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    within(handle.stop()).await;
    let error = row(&t, all[0]).await.last_error.unwrap();
    assert!(error.contains("after the relay was stopped"), "{error}");
}

#[tokio::test]
async fn bad_options_fail_every_way_of_starting() {
    let t = TestDb::new(Backend::Sqlite).await;
    let bad = |size| {
        relay(&t.db, MemoryDelivery::new())
            .batch_size(size)
            .concurrency(0)
    };
    for size in [0, 10_001] {
        let text = bad(size).start().await.unwrap_err().to_string();
        assert!(
            text.contains("`batch_size`") && text.contains("`concurrency`"),
            "{text}"
        );
        assert!(matches!(bad(size).poll_once().await, Err(Error::Config(_))));
        assert!(matches!(bad(size).flush(1).await, Err(Error::Config(_))));
        assert!(bad(size).run_until(std::future::pending()).await.is_err());
    }
    let none: [&str; 0] = [];
    assert!(
        relay(&t.db, MemoryDelivery::new())
            .topics(none)
            .start()
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_wakeup_that_rejects_the_database_fails_the_start() {
    let t = TestDb::new(Backend::Sqlite).await;
    let refusing = Arc::new(RecordingWakeup {
        refuses: true,
        ..RecordingWakeup::default()
    });
    let error = relay(&t.db, MemoryDelivery::new())
        .wakeup(refusing)
        .start()
        .await
        .unwrap_err();
    assert_eq!(config_problems(error), ["this database is refused"]);
}

#[test]
fn starting_outside_a_runtime_is_an_error() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let t = runtime.block_on(TestDb::new(Backend::Sqlite));
    let error = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .start()
        .now_or_never()
        .unwrap()
        .unwrap_err();
    assert!(error.to_string().contains("tokio runtime"), "{error}");
    drop(runtime);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_is_woken_by_the_outboxs_own_wakeup() {
    let t = TestDb::new(Backend::Sqlite).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone()).poll_interval(60 * MINUTE);
    let handle = relay.start().await.unwrap();
    outbox::enqueue(&t.db, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

#[test]
fn relays_of_two_runtimes_share_a_wakeup_whichever_stops_first() {
    let runtime = || {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap()
    };
    for first_stops_first in [true, false] {
        let (first, second) = (runtime(), runtime());
        let t = first.block_on(TestDb::new(Backend::Sqlite));
        let wakeup = Arc::new(InProcessWakeup::new());
        let start = |runtime: &tokio::runtime::Runtime| {
            let receiver = MemoryDelivery::new();
            let handle = runtime.block_on(async {
                let db = t.another_pool(2).await;
                let relay = OutboxRelay::new(db, receiver.clone())
                    .wakeup(wakeup.clone())
                    .poll_interval(60 * MINUTE);
                relay.start().await.unwrap()
            });
            (handle, receiver)
        };
        let (a, a_receiver) = start(&first);
        let (b, b_receiver) = start(&second);
        let (stopping, running, receiver) = if first_stops_first {
            (a, b, b_receiver)
        } else {
            (b, a, a_receiver)
        };
        first.block_on(within(stopping.stop()));
        // The event is written on a third runtime.
        runtime().block_on(async {
            let db = t.another_pool(1).await;
            let message = OutboxMessage::new("a", &1).unwrap().wakeup(wakeup.clone());
            outbox::enqueue(&db, message).await.unwrap();
        });
        first.block_on(within(receiver.wait_for(1)));
        first.block_on(within(running.stop()));
    }
}
