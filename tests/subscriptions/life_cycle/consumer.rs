//! The consumers of a program, which record events, fail them and schedule their successors.

use std::collections::BTreeMap;
use std::sync::Arc;

use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::outbox::{self, Enqueued, Model};
use hare_seaorm::{OutboxDelivery, OutboxMessage};
use hare_seaorm_tests::subscriptions::{HOUR, permanent};
use sea_orm::DatabaseConnection;
use tokio::sync::Mutex;

use super::model::Failure;

/// The name of a consumer, and the key and number of an event that it has received.
pub(super) type Received = (String, Option<String>, u32);

/// The state that all consumers share.
#[derive(Default)]
pub(super) struct Consumers {
    pub(super) failure: Option<Failure>,
    pub(super) received: Vec<Received>,
    /// The events that get a successor in each attempt, with their schedule keys.
    pub(super) repeating: BTreeMap<u32, &'static str>,
    /// The number of the last event before the successors.
    pub(super) last_number: u32,
    /// The number of each cause, and the result of scheduling its successor.
    pub(super) successors: Vec<(u32, Enqueued<Model>)>,
}

#[derive(Clone)]
pub(super) struct Consumer {
    pub(super) name: String,
    pub(super) db: DatabaseConnection,
    pub(super) shared: Arc<Mutex<Consumers>>,
}

impl Consumer {
    pub(super) fn named(&self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..self.clone()
        }
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for Consumer {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        let mut shared = self.shared.lock().await;
        let number = event.payload.parse().unwrap();
        if let Some(key) = shared.repeating.get(&number).copied() {
            shared.last_number += 1;
            let successor = OutboxMessage::new(&event.topic, &shared.last_number).unwrap();
            let written = outbox::enqueue(&self.db, successor.delay(HOUR).schedule_key(key));
            shared.successors.push((number, written.await.unwrap()));
        }
        match shared
            .failure
            .filter(|failure| failure.topic == event.topic)
        {
            Some(failure) if failure.is_permanent => return Err(permanent()),
            Some(_) => return Err(DeliveryError::failed("refused")),
            None => {}
        }
        let received = (self.name.clone(), event.ordering_key.clone(), number);
        shared.received.push(received);
        Ok(Receipt::default())
    }

    fn sends_individually(&self) -> bool {
        true
    }
}
