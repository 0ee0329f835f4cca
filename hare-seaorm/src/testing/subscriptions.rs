//! Reads which events a subscription has received, and which it still awaits.

use sea_orm::DatabaseConnection;

use super::events::{Events, written_to};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{self, OutboxEntity, OutboxEvent, Status};
use crate::store::Store;
use crate::store::sql::clock::Clock;
use crate::store::sql::conventions::backfill::backfill_recipient;

/// The events of one subscription by their status, returned by [`subscription`].
///
/// Each list is in sequence order. An event's attempts, last error and times are those in this
/// subscription.
#[derive(Debug, Clone)]
#[non_exhaustive]
#[must_use]
pub struct SubscriptionEvents<M: OutboxEvent = outbox::Model> {
    /// The events that the subscription has received, unless a cleanup has deleted them since.
    pub delivered: Events<M>,
    /// The events that it has still to receive, including those that no relay has dispatched yet.
    pub pending: Events<M>,
    /// Its dead letters.
    pub dead_lettered: Events<M>,
}

/// Returns the events of a [subscription](crate::Subscription) to the built-in outbox.
///
/// The function reads the database, so it works with any delivery. It runs one query per event in
/// the outbox.
///
/// ```no_run
/// # async fn example(db: sea_orm::DatabaseConnection) {
/// let mail = hare_seaorm::testing::subscription(&db, "mail").await;
/// mail.delivered.assert_one("library.loan.inserted", ());
/// mail.pending.assert_none("*");
/// # }
/// ```
///
/// # Panics
///
/// Panics if a query fails, if the subscription is not stored, or if it still lacks its retained
/// events or its backfill. A relay's first [`poll_once`](crate::OutboxRelay::poll_once) stores and
/// starts its subscriptions.
pub async fn subscription(db: &DatabaseConnection, name: &str) -> SubscriptionEvents {
    subscription_to::<outbox::Entity>(db, name).await
}

/// Like [`subscription`], but for a custom outbox.
///
/// # Panics
///
/// Panics in the same cases as [`subscription`].
pub async fn subscription_to<E: OutboxEntity>(
    db: &DatabaseConnection,
    name: &str,
) -> SubscriptionEvents<E::Model> {
    read::<E>(db, name)
        .await
        .unwrap_or_else(|error| panic!("cannot read a subscription's events: {}", Chain(&error)))
}

async fn read<E: OutboxEntity>(
    db: &DatabaseConnection,
    name: &str,
) -> Result<SubscriptionEvents<E::Model>, Error> {
    let store = Store::new::<E>(db.clone(), None, Clock::default());
    let stored = store.require_subscription(name).await?;
    assert!(
        stored.has_initial_events(),
        "the subscription `{name}` does not have its initial events yet: call `poll_once` on its \
         relay first"
    );
    let queue = store.for_subscription(stored.reference());
    let will_be_dispatched = |event: &E::Model| {
        let recipient = backfill_recipient(event.headers().as_str(), event.id());
        event.published_at().is_none()
            && stored.wants(event.topic())
            && recipient.is_none_or(|id| id == stored.id)
    };

    let mut delivered = Vec::new();
    let mut pending = Vec::new();
    let mut dead_lettered = Vec::new();
    // The outbox is read first, so an event that a relay dispatches meanwhile is not missed.
    let written = written_to::<E, _>(db).await;
    for event in written.iter() {
        let event = match queue.find_event::<E::Model>(event.id()).await? {
            Some((in_subscription, _now)) => in_subscription,
            None if will_be_dispatched(event) => event.clone(),
            None => continue,
        };
        match Status::of(&event) {
            Status::Published => delivered.push(event),
            Status::Pending => pending.push(event),
            Status::DeadLettered => dead_lettered.push(event),
        }
    }
    Ok(SubscriptionEvents {
        delivered: delivered.into(),
        pending: pending.into(),
        dead_lettered: dead_lettered.into(),
    })
}
