//! Cancels and replaces scheduled events by their schedule keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{FutureExt, TryFutureExt};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::enqueued::Enqueued;
use super::entity::Entity;
use super::idempotency;
use super::retry::retry_on_conflict;
use super::validation::{check_connection, check_key};
use crate::connection::Conn;
use crate::error::Error;
use crate::event::OutboxEntity;
use crate::store::insert::NewEvent;
use crate::store::publish::EventRef;
use crate::store::schedule::{Cancellation, Schedule};
use crate::store::table::TableNames;
use crate::transaction::{Written, atomic};
use crate::wakeup::{OutboxWakeup, SignalBatch};

/// Cancels the event that was scheduled with this [key](super::OutboxMessage::schedule_key), unless
/// a relay has claimed it.
///
/// In a transaction, the cancellation commits or rolls back with that transaction. On a pool, it
/// commits immediately. It deletes the event from the outbox and from every subscription, which
/// frees its ordering key and its idempotency key.
///
/// ```no_run
/// use hare_seaorm::outbox::{self, Cancellation};
///
/// # async fn example(txn: hare_seaorm::Transaction) -> Result<(), hare_seaorm::Error> {
/// if outbox::cancel(&txn, "reminder:7").await? == Cancellation::TooLate {
///     println!("the reminder may have been sent");
/// }
/// # Ok(())
/// # }
/// ```
///
/// The call waits for another transaction that has used the same key, but never for a delivery.
///
/// # Errors
///
/// - [`Error::Validation`] if the key is empty or longer than 255 characters.
/// - [`Error::Config`] if row-level security hides the event's rows.
/// - [`Error::Database`] if `hare_schedule` is missing, or the role lacks a privilege.
/// - [`Error::Retryable`] after a deadlock with another writer. In a PostgreSQL transaction above
///   READ COMMITTED, also if the key was used or its event was dispatched after the snapshot.
///
/// A failed call changes nothing. On a pool, it is first retried after a conflict.
///
/// # Cancel safety
///
/// Dropping the future has the same effect as for [`enqueue_many`](super::enqueue_many()).
#[doc(alias = "unschedule", alias = "remove_job")]
pub async fn cancel(db: &impl ConnectionTrait, key: &str) -> Result<Cancellation, Error> {
    cancel_on::<Entity>(Conn::new(db), key).boxed().await
}

/// Like [`cancel`], for a custom outbox. Each outbox has its own keys.
///
/// # Errors
///
/// Returns the same errors as [`cancel`].
pub async fn cancel_for_outbox<E: OutboxEntity>(
    db: &impl ConnectionTrait,
    key: &str,
) -> Result<Cancellation, Error> {
    cancel_on::<E>(Conn::new(db), key).boxed().await
}

async fn cancel_on<E: OutboxEntity>(conn: Conn<'_>, key: &str) -> Result<Cancellation, Error> {
    check_connection(conn)?;
    let backend = conn.backend();
    check_key("the schedule key", key, backend == DbBackend::Postgres)?;
    let attempt = || {
        let (names, key, wakeup) = (TableNames::of::<E>(backend), key.to_owned(), E::wakeup());
        atomic(conn, move |conn| {
            Box::pin(async move {
                let schedule = Schedule::new(conn, &names).await;
                let event = schedule.lock(&key).await?;
                let outcome = schedule.cancel_and_remove(&key, event).await?;
                let signals = wake_all(wakeup.filter(|_| outcome.has_freed_key));
                Ok(Written {
                    value: outcome.cancellation,
                    signals,
                })
            })
        })
        .map_err(|source| Error::database("cancelling a scheduled event", source))
    };
    retry_on_conflict(conn, attempt).await
}

/// Returns a signal for all topics, because the events that were blocked can have any.
fn wake_all(wakeup: Option<Arc<dyn OutboxWakeup>>) -> SignalBatch {
    let mut signals = SignalBatch::default();
    if let Some(wakeup) = wakeup {
        signals.add(&wakeup, []);
    }
    signals
}

/// Writes `events` in a transaction, and makes each new one replace the event of its schedule key.
/// `keys` has one entry per event.
pub(super) async fn write<E: OutboxEntity>(
    conn: Conn<'_>,
    events: &[NewEvent],
    keys: &[Option<String>],
) -> Result<Vec<Enqueued<E::Model>>, DbErr> {
    let names = TableNames::of::<E>(conn.backend());
    let schedule = Schedule::new(conn, &names).await;
    // Lock in sorted order to avoid deadlocks, and before the insert, so that the event which stays
    // has the highest sequence.
    let mut current = BTreeMap::new();
    for key in BTreeSet::from_iter(keys.iter().flatten()) {
        current.insert(key, schedule.lock(key).await?);
    }
    let mut written = idempotency::write::<E>(conn, events).await?;
    for (enqueued, key) in written.iter_mut().zip(keys) {
        if let Some(key) = key.as_ref().filter(|_| enqueued.is_new) {
            let event = EventRef::of(&enqueued.event);
            let previous = current.insert(key, Some(event)).flatten();
            enqueued.replaced = schedule.cancel(key, previous).await?.cancellation;
            schedule.assign(key, event).await?;
        }
    }
    // These keys belong only to duplicates, which were not written.
    for (key, _) in current.iter().filter(|(_, event)| event.is_none()) {
        schedule.remove(key).await?;
    }
    Ok(written)
}
