//! Runs one delivery in a direct relay and in a subscription.

use std::sync::Arc;

use hare_seaorm::delivery::OutboxDelivery;
use hare_seaorm::{InProcessWakeup, OutboxRelay, Subscription};
use sea_orm::DatabaseConnection;

use crate::TestDb;
use crate::bench::{MINUTE, message, relay, write_and_wake};
use crate::subscriptions::empty_relay;
use crate::waiting::eventually;

pub const LEASED: &str = "lease_token IS NOT NULL";
pub const PUBLISHED: &str = "published_at IS NOT NULL";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Direct,
    Subscription,
}

impl Mode {
    /// In this order, because a subscription stops direct relays.
    pub const ALL: [Self; 2] = [Self::Direct, Self::Subscription];

    /// Returns a direct relay, or one that serves the subscription `mail`.
    pub fn relay(self, db: &DatabaseConnection, delivery: impl OutboxDelivery) -> OutboxRelay {
        match self {
            Self::Direct => relay(db, delivery),
            Self::Subscription => empty_relay(db).subscribe(Subscription::new("mail", delivery)),
        }
    }

    /// Empties the outbox, and prints the mode so that the output of a failed test shows it.
    pub async fn queue(self, t: &TestDb) -> Queue<'_> {
        println!("{self:?}");
        t.execute("DELETE FROM hare_outbox").await;
        Queue {
            t,
            mode: self,
            wakeup: Arc::new(InProcessWakeup::new()),
        }
    }
}

/// The rows that the relays of a [`Mode`] claim.
#[derive(Debug)]
pub struct Queue<'t> {
    t: &'t TestDb,
    mode: Mode,
    wakeup: Arc<InProcessWakeup>,
}

impl Queue<'_> {
    /// Returns a relay that [`write`](Self::write) wakes. None of its timers expires during a test.
    pub fn relay(&self, delivery: impl OutboxDelivery) -> OutboxRelay {
        self.mode
            .relay(&self.t.db, delivery)
            .wakeup(self.wakeup.clone())
            .lease(60 * MINUTE)
            .retry_base(60 * MINUTE)
            .delivery_timeout(60 * MINUTE)
    }

    /// Writes an event for each key, and returns their sequences.
    pub async fn write(&self, keys: impl IntoIterator<Item = usize>) -> Vec<i64> {
        let event = |key: usize| message("mail").ordering_key(key.to_string());
        write_and_wake(self.t, keys.into_iter().map(event), &self.wakeup).await
    }

    pub async fn count(&self, condition: &str) -> i64 {
        self.t
            .count(&format!("{} WHERE {condition}", self.table()))
            .await
    }

    pub async fn until_count(&self, condition: &str, expected: i64) {
        println!("waiting for {expected} rows with {condition}");
        eventually(async || self.count(condition).await == expected).await;
    }

    pub async fn set(&self, sequence: i64, assignments: &str) {
        let table = self.table();
        let sql = format!("UPDATE {table} SET {assignments} WHERE sequence = {sequence}");
        self.t.execute(&sql).await;
    }

    fn table(&self) -> &'static str {
        match self.mode {
            Mode::Direct => "hare_outbox",
            Mode::Subscription => "hare_delivery",
        }
    }
}
