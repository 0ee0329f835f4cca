//! A panic while a relay reads, routes or settles an event affects only that event.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxMessage};
use hare_seaorm_tests::bench::{
    MINUTE, foreign_token, relay, relay_with_clock, row, sequences, set, write, write_keys,
};
use hare_seaorm_tests::{TestDb, logs, on_backends, within};

/// The topic that makes the delivery panic.
const POISON: &str = "shop.odd";

/// Where the delivery panics if a batch contains the topic [`POISON`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum PanicAt {
    /// In `receiver_of`, so that the relay can blame one event.
    Event,
    /// In the next call of `keeps_key_order`, which concerns the whole batch.
    Batch,
}

struct Panicking {
    receiver: MemoryDelivery,
    panic_at: PanicAt,
    is_armed: AtomicBool,
}

impl Panicking {
    fn new(receiver: &MemoryDelivery, panic_at: PanicAt) -> Self {
        Self {
            receiver: receiver.clone(),
            panic_at,
            is_armed: AtomicBool::new(false),
        }
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for Panicking {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.receiver.deliver(event).await
    }

    fn receiver_of(&self, topic: &str) -> Option<u64> {
        if topic == POISON {
            assert!(self.panic_at != PanicAt::Event, "nobody takes this topic");
            self.is_armed.store(true, Ordering::SeqCst);
        }
        None
    }

    fn keeps_key_order(&self) -> bool {
        let is_armed = self.is_armed.swap(false, Ordering::SeqCst);
        assert!(!is_armed, "nobody takes this topic");
        false
    }
}

/// Writes an event and wakes a relay.
async fn enqueue(t: &TestDb, topic: &str, wakeup: &Arc<InProcessWakeup>) {
    let message = OutboxMessage::new(topic, &1)
        .unwrap()
        .wakeup(wakeup.clone());
    outbox::enqueue(&t.db, message).await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_started_relay_continues_after_a_panic(t: TestDb) {
    for panic_at in [PanicAt::Event, PanicAt::Batch] {
        let (receiver, wakeup) = (MemoryDelivery::new(), Arc::new(InProcessWakeup::new()));
        let (relay, clock) = relay_with_clock(&t.db, Panicking::new(&receiver, panic_at));
        let handle = relay.wakeup(wakeup.clone()).start().await.unwrap();
        within(clock.until_idle()).await;
        enqueue(&t, POISON, &wakeup).await;
        enqueue(&t, "a", &wakeup).await;
        within(receiver.wait_for(1)).await;
        within(handle.stop()).await;
        assert_eq!(receiver.topics(), ["a"]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_for_whose_topic_the_delivery_panics_fails_alone(t: TestDb) {
    let before = write(&t, "a", Some("key")).await;
    let poison = write(&t, POISON, Some("key")).await;
    let behind = write(&t, "a", Some("key")).await;
    let free = write(&t, "a", None).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, Panicking::new(&receiver, PanicAt::Event)).concurrency(1);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.delivered, outcome.failed, outcome.released),
        (2, 0, 2)
    );
    assert_eq!(sequences(&receiver.take()), [before, free]);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.delivered, outcome.failed, outcome.released),
        (0, 1, 1),
        "the event is now the head of its key"
    );
    let failed = row(&t, poison).await;
    assert_eq!(failed.attempts, 1);
    assert!(
        failed
            .last_error
            .unwrap()
            .contains("nobody takes this topic")
    );
    assert_eq!(row(&t, behind).await.claims, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_the_event_that_makes_each_batch_panic_becomes_a_dead_letter(t: TestDb) {
    let before = write(&t, "a", None).await;
    let poison = write(&t, POISON, None).await;
    let after = write(&t, "a", None).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, Panicking::new(&receiver, PanicAt::Batch));
    let mut panics = 0;
    loop {
        match within(relay.poll_once()).await {
            Err(error) => {
                assert!(
                    error.to_string().contains("nobody takes this topic"),
                    "{error}"
                );
                panics += 1;
            }
            Ok(outcome) if outcome.dead_lettered > 0 => break,
            // The events of a batch that panicked stay leased.
            Ok(outcome) if outcome.claimed == 0 => clock.advance(MINUTE),
            Ok(_) => {}
        }
    }
    assert_eq!(
        panics, 4,
        "twice in a shared batch, then twice in isolation"
    );
    assert_eq!(sequences(&receiver.take()), [before, after]);
    assert!(
        row(&t, poison)
            .await
            .last_error
            .unwrap()
            .contains("never settled")
    );
    for sequence in [before, after] {
        let delivered = row(&t, sequence).await;
        assert!(delivered.published_at.is_some() && delivered.attempts == 0);
    }
}

// sqlx panics when it decodes one of PostgreSQL's infinite timestamps.
#[on_backends(postgres)]
async fn a_row_with_an_infinite_time_is_unreadable(t: TestDb) {
    logs::listen();
    let (receiver, wakeup) = (MemoryDelivery::new(), Arc::new(InProcessWakeup::new()));
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let handle = relay
        .max_delivery_attempts(1)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    let [due, written] = write_keys(&t, ["", ""]).await;
    let ids = [row(&t, due).await.id, row(&t, written).await.id];
    set(&t, due, "next_attempt_at = '-infinity'").await;
    set(&t, written, "created_at = 'infinity'").await;
    enqueue(&t, "a", &wakeup).await;
    within(receiver.wait_for(1)).await;
    for id in ids {
        let line = logs::named("hare.dead_lettered", &id).await;
        assert!(line.text.contains("cannot be read"), "{}", line.text);
    }
    within(handle.stop()).await;
    assert_eq!(receiver.topics(), ["a"]);
    assert_eq!(
        t.count(
            "hare_outbox WHERE dead_lettered_at IS NOT NULL AND last_error LIKE '%cannot be read%'"
        )
        .await,
        2
    );
}

#[on_backends(postgres)]
async fn an_infinite_lease_does_not_prevent_a_relay_from_starting(t: TestDb) {
    let [held, free] = write_keys(&t, ["", ""]).await;
    let token = foreign_token(&t);
    set(
        &t,
        held,
        &format!("lease_until = 'infinity', leased_by = 'somebody', lease_token = {token}"),
    )
    .await;
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, receiver.clone()).start().await.unwrap();
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
    assert_eq!(sequences(&receiver.take()), [free]);
}
