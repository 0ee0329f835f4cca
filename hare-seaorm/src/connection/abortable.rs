//! [`AbortableTransaction`], which releases its locks and its connection when it is dropped.
//!
//! A dropped [`Transaction`] rolls back only after its statement has ended, and keeps its
//! connection until then. That takes indefinitely if the statement waits for a lock.
//!
//! Invariant: the caller's [`PoolPermit`] is held until the transaction has ended, or for
//! [`MAX_WAIT`] if the server does not respond. Tested in
//! `tests/subscriptions/handlers/once_pool.rs`.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, TransactionTrait};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::Instrument;

use super::cancellation::hand_over_if_cancelled;
use super::pool::Connection;
use super::pool_limit::PoolPermit;
use super::recovery::{CloseOnCancel, drop_and_close};
use super::rollback::log_rollback_failure;
use super::termination::ServerSession;
use super::transaction::Transaction;
use crate::logs::Chain;

/// How long a cancelled statement may take to end by itself, which saves opening a connection.
const GRACE: Duration = Duration::from_millis(50);

/// How much later than the caller's timeout the server ends a statement. The caller must time out
/// first, or it would report the statement's error instead.
const SERVER_TIMEOUT_MARGIN: Duration = Duration::from_secs(1);

/// How long terminating a session may take.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for a statement that could not be terminated. Its connection is then closed,
/// because it may be dead. This exceeds the default `innodb_lock_wait_timeout`.
const MAX_WAIT: Duration = Duration::from_secs(60);

tokio::task_local! {
    static CALL_TIMEOUT: Duration;
}

/// A transaction for application code that can be cancelled at any time.
///
/// If it is dropped while a statement is running, a background task interrupts the statement.
/// SeaORM cannot do that on SQLite, but there no statement waits for a lock after `BEGIN`.
pub(crate) struct AbortableTransaction {
    /// `None` once the commit or rollback has started.
    transaction: Option<Transaction>,
    supervisor: Supervisor,
}

impl AbortableTransaction {
    /// Declares that `call` is dropped after `timeout`. The server can then end the statements of
    /// its transaction even if the termination fails.
    pub(crate) fn cancelled_after<F: Future>(
        timeout: Duration,
        call: F,
    ) -> impl Future<Output = F::Output> {
        CALL_TIMEOUT.scope(timeout, call)
    }

    /// # Cancel safety
    /// This method is cancel safe.
    pub(crate) async fn begin(db: &Connection) -> Result<Self, DbErr> {
        let supervisor = Supervisor {
            pool: db.plain().clone(),
            session: None,
            permit: PoolPermit::current(),
        };
        let db = db.clone();
        let transaction = supervisor
            .run(async move { db.begin().await }.boxed())
            .await?;
        let mut this = Self {
            transaction: Some(transaction),
            supervisor,
        };
        let limit = CALL_TIMEOUT.try_with(|timeout| timeout.saturating_add(SERVER_TIMEOUT_MARGIN));
        let session = ServerSession::prepare(this.get(), limit.ok()).await?;
        this.supervisor.session = session;
        Ok(this)
    }

    #[expect(
        clippy::expect_used,
        reason = "only the methods that consume `self` take the transaction"
    )]
    pub(crate) fn get(&self) -> &Transaction {
        self.transaction
            .as_ref()
            .expect("the transaction is present until commit or rollback")
    }

    /// # Cancel safety
    /// If cancelled, the transaction either commits or rolls back.
    pub(crate) async fn commit(self) -> Result<(), DbErr> {
        self.end(|transaction| transaction.commit().boxed()).await
    }

    /// Rolls back. A failure is only logged, so that the caller can return its own error.
    pub(crate) async fn roll_back(self) {
        log_rollback_failure(self.end(|transaction| transaction.rollback().boxed()).await);
    }

    async fn end(
        mut self,
        finish: fn(Transaction) -> BoxFuture<'static, Result<(), DbErr>>,
    ) -> Result<(), DbErr> {
        if self.supervisor.backend() == DbBackend::MySql {
            // `finish` returns the connection to the pool, where a late termination would hit its
            // next user. So first wait for a statement that the application has abandoned.
            drop(self.get().session().acquire_lock().await);
            self.supervisor.session = None;
        }
        match self.transaction.take() {
            Some(transaction) => self.supervisor.run(finish(transaction)).await,
            None => Ok(()),
        }
    }
}

impl Drop for AbortableTransaction {
    fn drop(&mut self) {
        if let Some(transaction) = self.transaction.take() {
            self.supervisor.take_over(abort(transaction).boxed());
        }
    }
}

/// Waits for the running statement of `transaction`. Rolls it back on SQLite, and otherwise returns
/// it, for its connection to be closed.
async fn abort(transaction: Transaction) -> Option<Closing> {
    let session = transaction.session();
    if session.get_database_backend() == DbBackend::Sqlite {
        log_rollback_failure(transaction.rollback().await);
        return None;
    }
    let lock = session.acquire_lock().await;
    // Any response, including an error, shows that the earlier statements have ended.
    drop(session.inner().execute_unprepared("SELECT 1").await);
    drop(lock);
    Some(Closing(Some(transaction)))
}

/// A transaction whose connection is closed when it is dropped.
struct Closing(Option<Transaction>);

impl Drop for Closing {
    fn drop(&mut self) {
        drop_and_close(self.0.take());
    }
}

/// Ends the work of a cancelled caller.
#[derive(Clone)]
struct Supervisor {
    pool: DatabaseConnection,
    /// The session to terminate if the work does not end.
    session: Option<ServerSession>,
    permit: Option<PoolPermit>,
}

impl Supervisor {
    fn backend(&self) -> DbBackend {
        self.pool.get_database_backend()
    }

    /// Awaits `work`, and takes it over if the caller is cancelled.
    async fn run<T: 'static>(&self, work: BoxFuture<'static, T>) -> T {
        let take_over = |work: BoxFuture<'static, T>| self.take_over(work.map(|_| None).boxed());
        hand_over_if_cancelled(work, take_over).await
    }

    /// Continues `work` in a task that holds the permit.
    fn take_over(&self, work: BoxFuture<'static, Option<Closing>>) {
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        let aborting = self.permit.as_ref().map(PoolPermit::begin_abort);
        let supervisor = self.clone();
        let task = async move {
            // The connection stays open until its termination has ended, because a proxy could pass
            // its session to another client. It must not be used again.
            drop(supervisor.finish(work).await);
            drop((supervisor, aborting));
        };
        runtime.spawn(task.in_current_span().boxed());
    }

    /// Awaits `work`, and interrupts the session unless it ends at once.
    async fn finish(&self, work: BoxFuture<'static, Option<Closing>>) -> Option<Closing> {
        if self.backend() == DbBackend::Sqlite {
            return work.await;
        }
        let mut work = CloseOnCancel::new(work);
        if let Ok(ended) = timeout(GRACE, &mut work).await {
            return ended;
        }
        if let Some(session) = self.session {
            let (running, ended) = oneshot::channel();
            let terminating = CloseOnCancel::new(session.terminate(&self.pool, ended).boxed());
            let (ended, terminated) = join(
                timeout(TERMINATION_TIMEOUT, &mut work).inspect(|_| drop(running)),
                timeout(TERMINATION_TIMEOUT, terminating),
            )
            .await;
            if let Ok(ended) = ended {
                return ended;
            }
            let error = match terminated {
                Ok(Ok(())) => "the session was not found, or has not ended yet".to_owned(),
                Ok(Err(error)) => Chain(&error).to_string(),
                Err(_) => format!("no new connection answered within {TERMINATION_TIMEOUT:?}"),
            };
            tracing::warn!(
                name: "hare.call_not_aborted",
                error,
                "failed to terminate the session of a cancelled `once` call, so it keeps its locks \
                 until its statement ends; allow connections beyond the pool, or set a lock \
                 timeout in the database"
            );
        }
        timeout(MAX_WAIT, work).await.ok().flatten()
    }
}
