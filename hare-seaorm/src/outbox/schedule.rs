//! Cancels and replaces scheduled events by their schedule keys.

use std::borrow::Cow;
use std::sync::Arc;

use futures_util::{FutureExt, TryFutureExt};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};
use uuid::Uuid;

use super::enqueued::Enqueued;
use super::entity::Entity;
use super::retry::retry_on_conflict;
use super::validation::{check_connection, check_key};
use super::{idempotency, tenant};
use crate::connection::Conn;
use crate::context;
use crate::error::Error;
use crate::event::OutboxEntity;
use crate::store::queue::publish::EventRef;
use crate::store::schedule::{Attempt, Cancellation, KeyRequest, Replaced, Schedule, Started};
use crate::store::sql::table::TableNames;
use crate::store::write::insert::NewEvent;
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
/// Even if it is too late, the event's handler can no longer
/// [schedule a successor](super::OutboxMessage::schedule_key).
///
/// The call waits for another transaction that has used the same key, but never for a delivery.
///
/// On MariaDB and MySQL, the call reads the event's state on a *side connection*, one of up to four
/// beyond the pool's. It therefore does not start the snapshot of a REPEATABLE READ transaction,
/// unless that is a plain transaction of a pool that the library has never seen. If a relay claims
/// the event during the call, it cannot record its batch until your transaction ends. An open
/// cancellation also delays the event with the same sequence in another outbox. READ COMMITTED
/// avoids this.
///
/// # Accuracy of the result
///
/// The result relies on the event's stored delivery state. If that state is lost, a due event can
/// be reported as [`Cancelled`](Cancellation::Cancelled) although an attempt was made. That can
/// follow:
///
/// - the removal of a subscription, one of its topics or its dead letter;
/// - a catch-up, a switch to or from subscriptions, or a restore;
/// - a PostgreSQL crash just after the claim of an event that was blocked by its ordering key.
///
/// The result stays [`TooLate`](Cancellation::TooLate) while a claimed event of the key is
/// undelivered or a dead letter. In a PostgreSQL transaction above READ COMMITTED, it is also
/// `TooLate` for a due event that a relay has dispatched since the snapshot.
///
/// # Errors
///
/// - [`Error::Validation`] if the key is empty or longer than 255 characters.
/// - [`Error::Config`] if row-level security hides the event's rows.
/// - [`Error::Database`] if `hare_schedule` is missing, or the role lacks a privilege.
/// - [`Error::Unsupported`] if no side connection opens under REPEATABLE READ.
/// - [`Error::Retryable`] after a deadlock with another writer, or with a migration of the outbox.
///   In a PostgreSQL transaction above READ COMMITTED, also if the key was used or its event was
///   dispatched after the snapshot.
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
    let handled = handled_events();
    let run = |attempt| {
        let handled = handled.clone();
        let (names, key, wakeup) = (TableNames::of::<E>(backend), key.to_owned(), E::wakeup());
        atomic(conn, move |conn| {
            Box::pin(async move {
                let mut schedule = Schedule::new(conn, &names, attempt);
                let outcome = schedule.cancel(&key, &handled).await?;
                let signals = wake_all(wakeup.filter(|_| outcome.has_freed_key));
                Ok(Written {
                    value: outcome.cancellation,
                    signals,
                })
            })
        })
        .map_err(|source| Error::database("cancelling a scheduled event", source))
    };
    retry_on_conflict(conn, || Attempt::repeat(run)).await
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
    attempt: Attempt,
    events: &[NewEvent],
    keys: &[Option<KeyRequest>],
) -> Result<Vec<Enqueued<E::Model>>, DbErr> {
    let names = TableNames::of::<E>(conn.backend());
    let mut schedule = Schedule::new(conn, &names, attempt);
    let prepared = match schedule.start::<E>(events, keys).await? {
        Started::Written(event) => return Ok(vec![Enqueued::new(event, true)]),
        Started::Locked(locked) => schedule.prepare(locked, keys, &handled_events()).await?,
    };
    tenant::check_replaced::<E>(conn, &prepared, events, keys).await?;
    let mut events = Cow::Borrowed(events);
    for (index, key) in keys.iter().enumerate() {
        if let Some(key) = key.as_ref().filter(|key| key.max_wait.is_some()) {
            prepared.limit_due_time(&mut events.to_mut()[index], key);
        }
    }
    let mut written = idempotency::write::<E>(conn, &events).await?;
    let mut inserted = Vec::new();
    for (index, (enqueued, key)) in written.iter().zip(keys).enumerate() {
        if let Some(key) = key.as_ref().filter(|_| enqueued.is_new) {
            inserted.push((index, key, EventRef::of(&enqueued.event)));
        }
    }
    for (index, effect) in schedule.finish(prepared, inserted).await? {
        let enqueued = &mut written[index];
        match effect {
            Replaced::Previous(result) => enqueued.replaced = result,
            Replaced::Overtaken => enqueued.is_new = false,
            Replaced::Superseded => (enqueued.is_new, enqueued.is_superseded) = (false, true),
        }
    }
    Ok(written)
}

/// Returns the ids of the events that the current task handles. Only a batch handler has several.
fn handled_events() -> Vec<Uuid> {
    context::current_cause().map_or_else(Vec::new, |cause| cause.event_ids())
}
