//! Deadlines for the statements of a running relay.
//!
//! Invariant: a relay waits for a statement no longer than its timeout. Once a stopping relay has
//! finished its sends, it waits no longer than [`STOP_GRACE`]. Tested in
//! `tests/relay/deadlines.rs`.
//!
//! The connection of a cancelled statement is closed instead of returned to the pool
//! (`connection/recovery.rs`).

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::Instrument;

use crate::connection::{AnyOutput, CloseOnCancel, ErasedFuture};
use crate::error::is_query_canceled;

/// How long a stopping relay waits for the database.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(5);

/// The operations that have timed out and not succeeded since. Each is identified by its `during`
/// phrase, such as "claiming events".
pub(crate) type TimedOut = Arc<Mutex<HashSet<&'static str>>>;

/// The most recent statement of a relay that succeeded.
pub(crate) type LastRoundTrip = Arc<Mutex<Option<RoundTrip>>>;

/// The time at which a statement succeeded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RoundTrip {
    /// By the relay's monotonic clock.
    pub(crate) ended_at: Instant,
    pub(crate) wall_time: DateTimeUtc,
}

/// How long a statement may take.
#[derive(Debug, Clone)]
pub(crate) struct Deadline {
    pub(crate) timeout: Duration,
    /// Becomes true when a stopping relay has finished its sends.
    pub(crate) stopping: watch::Receiver<bool>,
    pub(crate) timed_out: TimedOut,
    pub(crate) last_round_trip: LastRoundTrip,
}

/// The reason why a statement was abandoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Expiry {
    /// The statement exceeded this timeout.
    Timeout(Duration),
    /// The relay is stopping, and [`STOP_GRACE`] has elapsed.
    Stop,
}

impl Deadline {
    /// Runs `work` and returns its result, or an [`Expiry`] if it misses the deadline.
    ///
    /// Expired work is cancelled and its connection is closed. On SQLite the work continues in the
    /// background instead, bounded by the busy timeout.
    ///
    /// Except on SQLite, an expiry adds the operation `during` to `timed_out`, and a success
    /// removes it. While the operation is in that set, it also gets a [server-side
    /// timeout](Self::server_timeout).
    pub(super) async fn enforce(
        &self,
        backend: DbBackend,
        during: &'static str,
        mut work: ErasedFuture<'static>,
    ) -> Result<Result<AnyOutput, DbErr>, Expiry> {
        if backend == DbBackend::Sqlite {
            let outcome = self.race(&mut work).await;
            if outcome.is_err() {
                // Let `work` finish in the background. Its result is discarded, because the caller
                // gets the `Expiry` instead.
                tokio::spawn(work.map(drop).in_current_span().boxed());
            }
            return outcome;
        }
        let outcome = self.race(CloseOnCancel::new(work)).await;
        match &outcome {
            Ok(Ok(_)) => {
                self.timed_out.lock().remove(during);
            }
            // PostgreSQL's server-side timeout is set to fire just before the deadline. Report the
            // cancelled statement as a missed deadline.
            Ok(Err(error))
                if is_query_canceled(error) && self.server_timeout(backend, during).is_some() =>
            {
                return Err(Expiry::Timeout(self.timeout));
            }
            Ok(Err(_)) => {}
            Err(_) => {
                self.timed_out.lock().insert(during);
            }
        }
        outcome
    }

    /// Awaits `work` until the timeout elapses, or until [`STOP_GRACE`] after `stopping` becomes
    /// true, whichever comes first.
    async fn race<T>(&self, work: impl Future<Output = T>) -> Result<T, Expiry> {
        let mut stopping = self.stopping.clone();
        let grace = async move {
            if stopping.wait_for(|stopping| *stopping).await.is_err() {
                // The sender was dropped and nothing can request a stop, so only the timeout
                // applies.
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(STOP_GRACE).await;
        };
        tokio::select! {
            biased;
            output = work => Ok(output),
            () = tokio::time::sleep(self.timeout) => Err(Expiry::Timeout(self.timeout)),
            () = grace => Err(Expiry::Stop),
        }
    }

    /// Returns the timeout that the server should enforce for the operation `during`, or `None` if
    /// the client-side deadline is enough.
    ///
    /// Setting a server-side timeout costs four more round trips. An operation therefore gets one
    /// only after it has missed a deadline, and until it next succeeds.
    ///
    /// By default PostgreSQL does not notice that a client has disconnected while its statement
    /// waits for a lock (`client_connection_check_interval` in
    /// <https://www.postgresql.org/docs/current/runtime-config-connection.html>). Behind a long
    /// table lock, every client-side timeout would leave one more session waiting, until the server
    /// runs out of connections. The server-side timeout ends that wait, at 80% of `self.timeout`.
    ///
    /// MySQL does not notice a disconnect either. Its setting is `lock_wait_timeout`, in whole
    /// seconds. It is set to two seconds more than `self.timeout`, so that the deadline expires
    /// first and the caller gets an [`Expiry`] rather than MySQL's error.
    pub(super) fn server_timeout(
        &self,
        backend: DbBackend,
        during: &'static str,
    ) -> Option<Duration> {
        let timeout = match backend {
            DbBackend::Postgres => self.timeout.mul_f64(0.8).max(Duration::from_millis(1)),
            DbBackend::MySql => self.timeout.saturating_add(Duration::from_secs(2)),
            _ => return None,
        };
        self.timed_out.lock().contains(during).then_some(timeout)
    }
}

impl Expiry {
    /// Describes the expiry for an error message.
    pub(in crate::store) fn reason(self) -> String {
        match self {
            Self::Timeout(timeout) => format!(
                "the database did not answer within {timeout:?} (`statement_timeout`): check for locks on the outbox table, an \
                 exhausted pool or a network fault, or raise the timeout"
            ),
            Self::Stop => {
                format!(
                    "the relay is stopping, and the database did not answer within {STOP_GRACE:?}"
                )
            }
        }
    }
}
