//! Takes all connections of a SQLite pool, or none.
//!
//! An attempt queues for every connection at once. sqlx serves its queue in order, so the attempt
//! succeeds as soon as the running statements and transactions end, even if the pool is never idle.
//! Later statements wait behind the attempt, and an open transaction may be waiting for one of
//! them. An attempt therefore gives up quickly, and the next one follows after a pause.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::sqlx::pool::PoolConnection;
use sea_orm::sqlx::{Sqlite, SqlitePool};
use sea_orm::{ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbErr, TransactionTrait};
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::fill::{IN_USE, NOT_OPENED, OVERTAKEN, fill, may_write_on_connect};
use super::{IMMEDIATE_TRANSACTIONS, MAX_RESERVED_CONNECTIONS, Reservation};
use crate::connection::per_pool::PerPool;
use crate::connection::rollback::reopen_on_sqlite;
use crate::error::is_retryable;
use crate::logs::WarningLatch;

/// How long an attempt waits for connections, and the pause before the next attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(20);

/// The pause after the first quarter of the wait. The transactions are then long, so the attempts
/// must not miss the end of one.
const SHORT_PAUSE: Duration = Duration::from_millis(2);

/// The time between attempts on a pool that could not be reserved. Writes in between do not wait.
const BUSY_POOL_BACKOFF: Duration = Duration::from_millis(200);

/// How long a write may keep the application from using the pool.
const MAX_HOLD: Duration = Duration::from_secs(2);

/// Ends a deferred transaction, or fails at once if another connection has the write lock. SQLite
/// does not [wait](https://www.sqlite.org/c3ref/busy_handler.html) in a transaction that has read.
/// The pragma is a write that needs no table.
const PROBE_WRITE_LOCK: &str =
    "SELECT 1 FROM sqlite_schema LIMIT 0; PRAGMA incremental_vacuum(1); ROLLBACK";

/// The state that all writes on one pool share.
#[derive(Default)]
struct PoolState {
    /// Serializes reservations, which would otherwise each get a part of the pool.
    lock: Arc<AsyncMutex<()>>,
    /// Set from a failed reservation until the next successful one.
    next_attempt_at: Mutex<Option<Instant>>,
    warning: WarningLatch,
}

impl PoolState {
    /// Records that a write runs without a reservation, and that the next writes should not wait.
    fn give_up(&self, max_connections: u32, reason: &'static str) {
        *self.next_attempt_at.lock() = Some(Instant::now() + BUSY_POOL_BACKOFF);
        self.warn_once(max_connections, reason);
    }

    fn warn_once(&self, max_connections: u32, reason: &'static str) {
        if self.warning.allows() {
            tracing::warn!(
                name: "hare.pool_not_reserved",
                max_connections, reason,
                "a background write could not reserve the SQLite pool, so transactions that read \
                 before they write can fail with \"database is locked\": {IMMEDIATE_TRANSACTIONS}, \
                 and then call `without_pool_reservation` on the relay"
            );
        }
    }
}

/// Reserves the SQLite pool `db`. Returns `None` if that is not possible within `wait`.
pub(super) async fn reserve(
    db: &DatabaseConnection,
    wait: Duration,
) -> Result<Option<Reservation>, DbErr> {
    static STATES: PerPool<PoolState> = PerPool::new();
    let pool = db.get_sqlite_connection_pool();
    let state = STATES.get(pool, PoolState::default);
    let size = pool.options().get_max_connections();
    if size > MAX_RESERVED_CONNECTIONS {
        state.warn_once(size, "the pool has too many connections");
        return Ok(None);
    }
    let started_at = Instant::now();
    let deadline = started_at + wait;
    let Ok(lock) = timeout_at(deadline, Arc::clone(&state.lock).lock_owned()).await else {
        state.warn_once(size, IN_USE);
        return Ok(None);
    };
    let next_attempt_at = *state.next_attempt_at.lock();
    if next_attempt_at.is_some_and(|next| Instant::now() < next) {
        return Ok(None);
    }
    let max_hold = limit(pool, MAX_HOLD);
    let (connection, others) = loop {
        let reason = match fill(pool, limit(pool, ATTEMPT_TIMEOUT), max_hold).await {
            Ok(()) => {
                let connection = db.begin().await?;
                match attempt(pool, &connection).await {
                    Ok(others) => break (connection, others),
                    Err(reason) => reason,
                }
            }
            Err(reason) => reason,
        };
        if reason == OVERTAKEN && may_write_on_connect(pool) {
            state.warn_once(size, reason);
        }
        if next_attempt_at.is_some() || Instant::now() >= deadline {
            state.give_up(size, reason);
            return Ok(None);
        }
        let is_early = started_at.elapsed() < wait / 4;
        sleep(if is_early {
            ATTEMPT_TIMEOUT
        } else {
            SHORT_PAUSE
        })
        .await;
    };
    *state.next_attempt_at.lock() = None;

    let (guard, released) = oneshot::channel();
    let hold = async move {
        if timeout(max_hold, released).await.is_err() {
            state.give_up(size, "the write took too long");
        }
        drop((others, lock));
    };
    tokio::spawn(hold.boxed());
    Ok(Some(Reservation {
        connection,
        others: guard,
    }))
}

/// Takes all connections besides that of `transaction`, and leaves that one in autocommit mode. On
/// failure, returns the reason and leaves the transaction open.
async fn attempt(
    pool: &SqlitePool,
    transaction: &DatabaseTransaction,
) -> Result<Vec<PoolConnection<Sqlite>>, &'static str> {
    let wanted = pool.options().get_max_connections() as usize - 1;
    let mut held: Vec<_> = std::iter::from_fn(|| pool.try_acquire())
        .take(wanted)
        .collect();
    // These tasks outlive a failed attempt. Cancelling `acquire` can close a connection, which may
    // be the last one to an in-memory database.
    let tasks: Vec<_> = (held.len()..wanted)
        .map(|_| tokio::spawn(pool.acquire()))
        .collect();
    let deadline = Instant::now() + limit(pool, ATTEMPT_TIMEOUT);
    for task in tasks {
        match timeout_at(deadline, task).await {
            Ok(Ok(Ok(connection))) => held.push(connection),
            Ok(_) => return Err(NOT_OPENED),
            Err(_) => return Err(IN_USE),
        }
    }
    // Do not block the pool's readers while the write waits for another process.
    if let Err(error) = transaction.execute_unprepared(PROBE_WRITE_LOCK).await {
        reopen_on_sqlite(transaction).await;
        // Any other error, such as a read-only database, is for the write itself to report.
        if is_retryable(&error) || transaction.execute_unprepared("ROLLBACK").await.is_err() {
            return Err("the database's write lock was unavailable");
        }
    }
    Ok(held)
}

/// Shortens `duration` so that the application's statements do not time out waiting for the pool.
fn limit(pool: &SqlitePool, duration: Duration) -> Duration {
    duration.min(pool.options().get_acquire_timeout() / 4)
}
