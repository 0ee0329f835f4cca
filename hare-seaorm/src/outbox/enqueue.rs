//! [`enqueue`] and [`enqueue_many`], which validate custom events, write them and signal relays.

use std::sync::Arc;

use futures_util::{FutureExt, TryFutureExt};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, TransactionOptions};

use super::after_commit::signal;
use super::enqueued::Enqueued;
use super::idempotency::{self, DURING};
use super::message::OutboxMessage;
use super::retry::retry_on_conflict;
use super::schedule;
use super::validation::check_connection;
use crate::connection::reservation::Reserve;
use crate::connection::{
    Conn, ExclusiveConn, Kind, attribution, in_new_transaction, run_to_completion,
};
use crate::error::Error;
use crate::event::{OutboxEntity, OutboxEvent};
use crate::store::schedule::{Attempt, KeyRequest};
use crate::store::write::insert::NewEvent;
use crate::transaction::{Written, atomic};
use crate::wakeup::{OutboxWakeup, SignalBatch};

/// Writes a custom event to the outbox.
///
/// In a transaction, the event commits or rolls back with that transaction. On a pool, it commits
/// immediately. The outbox entity's hooks do not run.
///
/// # Idempotency keys
///
/// If an event with the message's [idempotency key](OutboxMessage::idempotency_key) already exists,
/// the call writes nothing and returns that event. This is not an error, so the surrounding
/// transaction can continue.
///
/// If another transaction is writing an event with the same key, the call waits for that
/// transaction to end. If that transaction commits, the call returns the committed event. If it
/// rolls back, the call writes the message.
///
/// If retention deletes the event that holds the key during the call, the call retries. On a pool
/// it also retries after a deadlock or a serialization failure.
///
/// # Schedule keys
///
/// A message with a [schedule key](OutboxMessage::schedule_key) replaces the previous event with
/// that key, and [`Enqueued::replaced`] has the outcome. The call then runs like [`enqueue_many`],
/// and can also return the errors of [`cancel`](super::cancel()).
///
/// # Wakeups
///
/// On a pool, the call wakes relays immediately. In a [`Transaction`](crate::Transaction), relays
/// are woken after the commit. A duplicate does not wake relays.
///
/// The library cannot observe the commit of a plain SeaORM transaction, so only two kinds of wakeup
/// work there. A wakeup that goes through the database notifies relays on commit.
/// [`InProcessWakeup`](crate::InProcessWakeup) makes the relays of this process poll more often for
/// a while.
///
/// # Errors
///
/// Returns [`Error::Validation`], without writing anything, if:
///
/// - the topic or a key is empty or longer than 255 characters;
/// - the topic has `{tenant}` and the message has no tenant, or the tenant ends with a space;
/// - the id is not a UUIDv7;
/// - the due time, the maximum wait or `max_attempts` is out of range;
/// - the message has a schedule key, but no due time;
/// - the message sets a built-in column, or sets a custom column to a value of the wrong type;
/// - any text contains a NUL character, on PostgreSQL.
///
/// Returns [`Error::Config`], without writing anything, if:
///
/// - the outbox table does not exist, or the role lacks a privilege on it;
/// - the message has an idempotency key, but the table has no unique key to enforce it;
/// - the table's collation treats the idempotency key as equal to a different one;
/// - the wakeup is misconfigured or does not support this database.
///
/// Returns [`Error::Integrity`] if the event violates another unique or foreign key of the table,
/// for example on its id or a custom column. It is also returned if the event of another
/// [tenant](OutboxMessage::tenant) has the idempotency key or the schedule key.
///
/// Returns an error that [is retryable](Error::is_retryable) if:
///
/// - a deadlock occurred ([`Error::Retryable`]);
/// - the idempotency key belongs to an event that was committed after this transaction's snapshot
///   ([`Error::Integrity`] or [`Error::Retryable`]);
/// - the lock wait for a key that another transaction is writing timed out.
///
/// In a transaction on MariaDB or MySQL, a replacement reads on a side connection, and can fail
/// for the same reasons as [`cancel`](super::cancel). A duplicate locks the existing event if it
/// gets no such connection.
///
/// On PostgreSQL, a failed statement aborts the surrounding transaction, as usual. A duplicate
/// idempotency key does not.
///
/// # Cancel safety
///
/// If the call is cancelled on a pool, the event may still be written.
#[doc(alias = "publish", alias = "emit", alias = "produce")]
pub async fn enqueue<C, E>(db: &C, message: OutboxMessage<E>) -> Result<Enqueued<E::Model>, Error>
where
    C: ConnectionTrait,
    E: OutboxEntity,
{
    enqueue_on(Conn::new(db), message).boxed().await
}

/// Implements [`enqueue`].
async fn enqueue_on<E: OutboxEntity>(
    conn: Conn<'_>,
    message: OutboxMessage<E>,
) -> Result<Enqueued<E::Model>, Error> {
    let prepared = PreparedMessages::new(conn, [message])?;
    let mut written = if prepared.has_schedule_keys() {
        write_many::<E>(conn, prepared).boxed().await?
    } else {
        let events = Arc::new(prepared.events);
        let written = retry_on_conflict(conn, || write_one::<E>(conn, Arc::clone(&events))).await?;
        signal(conn, signals_for(&written, &prepared.wakeups)).await?;
        written
    };
    written
        .pop()
        .ok_or_else(|| Error::database(DURING, DbErr::RecordNotInserted))
}

/// Makes one attempt to write the event of [`enqueue`]. `events` has exactly one element.
///
/// On a pool, the write runs in a separate task, so that cancelling the caller cannot interrupt a
/// statement.
async fn write_one<E: OutboxEntity>(
    conn: Conn<'_>,
    events: Arc<Vec<NewEvent>>,
) -> Result<Vec<Enqueued<E::Model>>, Error> {
    let Kind::Pool(pool) = conn.kind() else {
        // A concurrent write would save this event's id as the one to restore.
        let _exclusive = if conn.is_plain_on_mysql() {
            let exclusive = ExclusiveConn::acquire(conn).await;
            Some(exclusive.map_err(|source| Error::database(DURING, source))?)
        } else {
            None
        };
        return attribution::as_library(idempotency::write::<E>(conn, &events)).await;
    };
    let written = if conn.backend() == DbBackend::MySql {
        // MySQL has no `RETURNING`, so `idempotency::write` runs an INSERT and then reads the event
        // back. Run both in one transaction, so that a failed read rolls the INSERT back. Without
        // that, the caller would get an error for a stored event, and might write it again.
        let options = TransactionOptions::default();
        in_new_transaction(pool, Reserve::Never, options, move |transaction| {
            Box::pin(async move {
                let conn = Conn::from_write_transaction(transaction);
                Ok(idempotency::write::<E>(conn, &events).await?)
            })
        })
        .await
    } else {
        let pool = pool.clone();
        let write = async move { Ok(idempotency::write::<E>(Conn::new(&pool), &events).await?) };
        run_to_completion(write).await
    };
    written.map_err(|source| Error::database(DURING, source))
}

/// Writes several custom events atomically, and returns one result per message, in the same order.
///
/// Each message is handled as by [`enqueue`]. Sequence numbers follow the order of the messages, so
/// events with the same ordering key are delivered in that order. Messages with the same
/// idempotency key produce a single event. If there are no messages, the call does nothing.
///
/// On a pool, the call runs in its own transaction. In a transaction, it uses a savepoint, so a
/// failed call writes nothing and the transaction can continue.
///
/// Consecutive messages with the same shape share an INSERT, up to the database's limits on
/// parameters and statement size. Messages have the same shape if they set the same custom columns,
/// and either all or none have an idempotency key. On MariaDB and MySQL, more than 32 messages can
/// take several statements, which keeps the server's memory for prepared statements small.
///
/// The existing events for duplicate keys are then fetched in bulk, normally with one SELECT. If
/// the unique index on the idempotency key includes other columns, there is one SELECT per 500
/// duplicates.
///
/// Idempotency keys are locked in the order of the messages, so two calls that use the same keys in
/// different orders can deadlock. On a pool, the call that loses is retried. In a transaction, it
/// returns [`Error::Retryable`].
///
/// ```no_run
/// # use hare_seaorm::{Error, OutboxMessage, outbox};
/// # async fn write(db: sea_orm::DatabaseConnection, paid: Vec<i64>) -> Result<(), Error> {
/// // Build all messages first, so that an invalid payload fails before anything is written.
/// let messages = paid
///     .iter()
///     .map(|id| Ok(OutboxMessage::new("billing.invoice.paid", id)?.ordering_key(format!("invoice:{id}"))))
///     .collect::<Result<Vec<_>, Error>>()?;
/// outbox::enqueue_many(&db, messages).await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// Returns the same errors as [`enqueue`]. All messages are validated before anything is written.
///
/// # Cancel safety
///
/// The effect of cancelling the call depends on `db`:
///
/// - On a pool, either all events are written or none.
/// - A [`Transaction`](crate::Transaction) becomes rollback-only.
/// - A plain SeaORM transaction may contain only some of the events, so you must roll it back.
#[doc(alias = "batch", alias = "bulk")]
pub async fn enqueue_many<C, E>(
    db: &C,
    messages: impl IntoIterator<Item = OutboxMessage<E>> + Send,
) -> Result<Vec<Enqueued<E::Model>>, Error>
where
    C: ConnectionTrait,
    E: OutboxEntity,
{
    let conn = Conn::new(db);
    let prepared = PreparedMessages::new(conn, messages)?;
    write_many::<E>(conn, prepared).boxed().await
}

/// Writes all events atomically.
async fn write_many<E: OutboxEntity>(
    conn: Conn<'_>,
    prepared: PreparedMessages,
) -> Result<Vec<Enqueued<E::Model>>, Error> {
    if prepared.events.is_empty() {
        return Ok(Vec::new());
    }
    let prepared = Arc::new(prepared);
    let run = |attempt| {
        let prepared = Arc::clone(&prepared);
        atomic(conn, move |conn| {
            Box::pin(async move {
                let value = if prepared.has_schedule_keys() {
                    let (events, keys) = (&prepared.events, &prepared.schedule_keys);
                    schedule::write::<E>(conn, attempt, events, keys).await?
                } else {
                    idempotency::write::<E>(conn, &prepared.events).await?
                };
                let signals = signals_for(&value, &prepared.wakeups);
                Ok(Written { value, signals })
            })
        })
        .map_err(|source| Error::database("writing events", source))
    };
    retry_on_conflict(conn, || Attempt::repeat(run)).await
}

/// Validated messages that are ready to be inserted.
#[derive(Default)]
struct PreparedMessages {
    events: Vec<NewEvent>,
    /// The wakeup to signal for the event at the same index, if there is one.
    wakeups: Vec<Option<Arc<dyn OutboxWakeup>>>,
    /// The schedule key of the event at the same index, if it has one.
    schedule_keys: Vec<Option<KeyRequest>>,
}

impl PreparedMessages {
    /// Validates the connection, the messages and their wakeups, without running a query.
    fn new<E: OutboxEntity>(
        conn: Conn<'_>,
        messages: impl IntoIterator<Item = OutboxMessage<E>>,
    ) -> Result<Self, Error> {
        check_connection(conn)?;
        let mut prepared = Self::default();
        for message in messages {
            let wakeup = message.wakeup_or_default();
            if let Some(wakeup) = &wakeup {
                wakeup.check(conn.backend())?;
            }
            prepared.wakeups.push(wakeup);
            prepared
                .schedule_keys
                .push(message.checked_schedule_key(conn.backend())?);
            prepared.events.push(message.into_event(conn.backend())?);
        }
        Ok(prepared)
    }

    fn has_schedule_keys(&self) -> bool {
        self.schedule_keys.iter().any(Option::is_some)
    }
}

/// Returns the signals for the new events in `written`. Duplicates are not signalled.
///
/// `wakeups` has one entry per event, in the same order.
fn signals_for<M: OutboxEvent>(
    written: &[Enqueued<M>],
    wakeups: &[Option<Arc<dyn OutboxWakeup>>],
) -> SignalBatch {
    let mut signals = SignalBatch::default();
    for (enqueued, wakeup) in written.iter().zip(wakeups) {
        if let Some(wakeup) = wakeup
            && enqueued.is_new
        {
            signals.add(wakeup, [enqueued.event.topic().to_owned()]);
        }
    }
    signals
}
