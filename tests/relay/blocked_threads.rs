//! Leases are renewed while a delivery blocks one thread of a runtime that is otherwise idle.
//!
//! The relay has a runtime to itself, because the test's own queries would wake its threads.

use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::Model;
use hare_seaorm_tests::bench::{relay, row, write_keys};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::{ConnectOptions, Database};
use tokio::runtime::Builder;
use tokio::sync::{Notify, oneshot};

/// A delivery that blocks its thread until the sender of `unblock` is dropped.
struct Blocking {
    sends_individually: bool,
    awaits_first: bool,
    is_blocked: Arc<Notify>,
    unblock: Mutex<mpsc::Receiver<()>>,
}

#[async_trait::async_trait]
impl OutboxDelivery for Blocking {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        if self.awaits_first {
            // All threads park meanwhile. The one that polls the timers then continues this call.
            tokio::time::sleep(Duration::from_millis(330)).await;
        }
        self.is_blocked.notify_one();
        self.unblock.lock().unwrap().recv().unwrap_err();
        Ok(Receipt::default())
    }

    fn sends_individually(&self) -> bool {
        self.sends_individually
    }
}

async fn check(t: &TestDb, sends_individually: bool, awaits_first: bool) {
    let [event] = write_keys(t, ["a"]).await;
    let (unblock, unblocked) = mpsc::channel();
    let is_blocked = Arc::new(Notify::new());
    let delivery = Blocking {
        sends_individually,
        awaits_first,
        is_blocked: Arc::clone(&is_blocked),
        unblock: Mutex::new(unblocked),
    };
    let mut options = ConnectOptions::new(&t.url);
    options.max_connections(4).sqlx_logging(false);
    let (stop, stopping) = oneshot::channel::<()>();
    let running = std::thread::spawn(move || {
        let runtime = Builder::new_multi_thread()
            .worker_threads(8)
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let db = Database::connect(options).await.unwrap();
            let relay = relay(&db, delivery).lease(Duration::from_millis(600));
            let handle = relay.start().await.unwrap();
            stopping.await.unwrap_err();
            handle.stop().await;
        });
    });

    within(is_blocked.notified()).await;
    let token = row(t, event).await.lease_token;
    for _ in 0..2 {
        let until = row(t, event).await.lease_until;
        eventually(async || row(t, event).await.lease_until > until).await;
    }
    assert_eq!(row(t, event).await.lease_token, token);
    drop((unblock, stop));
    running.join().unwrap();
    assert!(row(t, event).await.published_at.is_some());
}

#[on_backends(postgres, sqlite)]
async fn a_function_that_blocks_after_an_await_keeps_its_lease(t: TestDb) {
    check(&t, true, true).await;
}

#[on_backends(postgres)]
async fn a_function_that_blocks_at_once_keeps_its_lease(t: TestDb) {
    check(&t, true, false).await;
}

#[on_backends(postgres, sqlite)]
async fn a_batch_that_blocks_after_an_await_keeps_its_lease(t: TestDb) {
    check(&t, false, true).await;
}

#[on_backends(postgres)]
async fn a_batch_that_blocks_at_once_keeps_its_lease(t: TestDb) {
    check(&t, false, false).await;
}
