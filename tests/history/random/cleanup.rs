//! Deletes random events through each of the library's cleanup calls.

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{DeadLetterPolicy, Error, MemoryDelivery, OutboxRelay, history, outbox};
use rand::RngExt;
use rand::rngs::StdRng;
use sea_orm::DatabaseConnection;
use sea_orm::prelude::DateTimeUtc;

use super::schema::pick;

/// Patterns for some of the topics in `hare_outbox`.
const TOPICS: [&str; 5] = [
    "random.link.inserted",
    "random.link.updated",
    "random.link.deleted",
    "random.link.*",
    "random.tag.*",
];

#[derive(Debug)]
pub enum Cleanup {
    /// Delivers up to `limit` events, then deletes the delivered events that match `topics`.
    Published { limit: usize, topics: &'static str },
    /// Rejects the link events of one operation, then deletes these dead letters.
    DeadLetters {
        operation: &'static str,
        by_age: bool,
    },
    /// Deletes the events in `hare_history` up to about the time of this snapshot.
    History { snapshot: usize },
}

impl Cleanup {
    pub fn generate(random: &mut StdRng, snapshots: usize) -> Self {
        match random.random_range(0..6) {
            0 => Self::Published {
                limit: random.random_range(1..=20),
                topics: "*",
            },
            1 => Self::Published {
                limit: 1_000,
                topics: pick(random, &TOPICS),
            },
            2 => Self::DeadLetters {
                operation: pick(random, &["inserted", "updated", "deleted"]),
                by_age: random.random_bool(0.5),
            },
            _ => Self::History {
                snapshot: random.random_range(1..snapshots),
            },
        }
    }

    /// Returns the number of deleted events. `times` are the times of the snapshots.
    pub async fn run(&self, times: &[DateTimeUtc], db: &DatabaseConnection) -> Result<u64, Error> {
        let receiver = MemoryDelivery::<outbox::Model>::new();
        let relay = || OutboxRelay::new(db.clone(), receiver.clone()).without_wakeup();
        match *self {
            Self::Published { limit, topics } => {
                relay().flush(limit).await?;
                OutboxAdmin::new(db.clone())
                    .topics([topics])
                    .cleanup_published(Duration::ZERO)
                    .await
            }
            Self::DeadLetters { operation, by_age } => {
                let topic = format!("random.link.{operation}");
                receiver.fail_when(move |event| {
                    (event.topic == topic).then(|| DeliveryError::failed("rejected"))
                });
                let relay = relay()
                    .max_delivery_attempts(1)
                    .dead_letter_policy("*", DeadLetterPolicy::Skip);
                relay.flush(1_000).await?;
                if by_age {
                    OutboxAdmin::new(db.clone())
                        .cleanup_dead_lettered(Duration::ZERO)
                        .await
                } else {
                    OutboxAdmin::new(db.clone())
                        .dead_letters()
                        .remove(&DeadLetterFilter::all())
                        .await
                }
            }
            Self::History { snapshot } => {
                let age = (Utc::now() - times[snapshot]).to_std().unwrap_or_default();
                history::cleanup(age, db).await
            }
        }
    }
}
