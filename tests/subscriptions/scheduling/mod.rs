//! Cancelling and replacing scheduled events, for direct relays and subscriptions.

mod cost;
mod debounce;
mod locks;
mod operators;
mod outcomes;
mod races;
mod successors;

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::outbox::{self, Cancellation, Enqueued, Model};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::bench::{MINUTE, message, relay};
use hare_seaorm_tests::subscriptions::{HOUR, flush, relay_for, taken_by_key};
use hare_seaorm_tests::{TestDb, within};
use sea_orm::ConnectionTrait;

/// Returns a message that is due in an hour.
fn reminder(key: &str) -> OutboxMessage {
    message("reminder")
        .not_before(Utc::now() + HOUR)
        .schedule_key(key)
}

/// Returns a message that is already due.
fn overdue(key: &str) -> OutboxMessage {
    reminder(key).not_before(Utc::now() - MINUTE)
}

async fn schedule(db: &impl ConnectionTrait, message: OutboxMessage) -> Enqueued<Model> {
    within(outbox::enqueue(db, message)).await.unwrap()
}

async fn cancel(db: &impl ConnectionTrait, key: &str) -> Cancellation {
    within(outbox::cancel(db, key)).await.unwrap()
}

/// The two ways to deliver an outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Direct,
    Subscriptions,
}

/// A direct relay cannot follow subscriptions, so it comes first.
const MODES: [Mode; 2] = [Mode::Direct, Mode::Subscriptions];

/// A relay whose clock the test advances, and its one or two receivers.
struct Setup {
    relay: OutboxRelay,
    clock: TestClock,
    receivers: Vec<MemoryDelivery>,
}

impl Setup {
    /// Empties the outbox, and creates the relay.
    async fn new(t: &TestDb, mode: Mode) -> Self {
        t.execute("DELETE FROM hare_outbox; DELETE FROM hare_schedule")
            .await;
        let clock = TestClock::new();
        let (relay, receivers) = match mode {
            Mode::Direct => {
                let receiver = MemoryDelivery::new();
                (relay(&t.db, receiver.clone()), vec![receiver])
            }
            Mode::Subscriptions => {
                let (relay, receivers) = relay_for(&t.db, ["mail", "sms"]);
                relay.register_subscriptions().await.unwrap();
                (relay, receivers.to_vec())
            }
        };
        Self {
            relay: relay.clock(clock.clone()),
            clock,
            receivers,
        }
    }

    /// Advances the clock, delivers, and asserts that each receiver gets exactly `expected`.
    async fn assert_sends(&self, after: Duration, expected: &[i64]) {
        self.clock.advance(after);
        flush(&self.relay).await;
        for receiver in &self.receivers {
            assert_eq!(taken_by_key(receiver), expected);
        }
    }
}
