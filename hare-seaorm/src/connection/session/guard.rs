//! Runs statements on a locked session, and keeps the session's state up to date.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::{
    ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, ExecResult, QueryResult, Statement,
};

use super::last_result::Effect;
use super::request::{self, Request, Response, impl_connection_trait};
use super::{LastResultUse, Session, SessionGuard};
use crate::connection::cancellation::finish_if_cancelled;
use crate::connection::rollback::RollbackDetector;
use crate::connection::transaction_state::RollbackReason;
use crate::error::ErrorClass;

impl<'a> SessionGuard<'a> {
    fn session(&self) -> &'a Session {
        self.session
    }

    /// Runs `statement` in another task, which keeps the session locked. If that fails, the
    /// transaction becomes rollback-only.
    pub(in crate::connection) fn execute_detached(&self, statement: Statement) {
        let state = Arc::clone(&self.session.state);
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return state.set_rollback_only(RollbackReason::IncompleteWrite);
        };
        let (inner, lock) = (Arc::clone(self.session.inner()), Arc::clone(&self.lock));
        let task = async move {
            if inner.execute_raw(statement).await.is_err() {
                state.set_rollback_only(RollbackReason::IncompleteWrite);
            }
            // The next lock holder may commit, which fails while a clone of `inner` exists.
            drop(inner);
            drop(lock);
        };
        runtime.spawn(task.boxed());
    }

    /// Runs a statement of the application or the library.
    pub(super) fn run(&self, mut request: Request) -> BoxFuture<'_, Result<Response, DbErr>> {
        Box::pin(async move {
            let session = self.session;
            if session.pool.is_mock {
                return request.send(session.inner()).await;
            }
            let backend = self.get_database_backend();
            let sql = request.sql_mut();
            let uses = LastResultUse::of(sql, backend);
            self.check_last_result(uses).await?;
            let savepoint_sql = session.take_savepoint_sql();
            if backend != DbBackend::Postgres {
                session.facts.reset_unless_kept_by(sql);
            }
            let effect = Effect::begin(&session.last_result, sql, uses, backend);
            if let Some(savepoint_sql) = savepoint_sql {
                sql.insert_str(0, &savepoint_sql);
            }
            let response = self.send(request).await?;
            effect.finish(&response);
            Ok(response)
        })
    }

    /// Sends `sql` without the checks of [`run`](Self::run).
    pub(super) async fn execute_directly(&self, sql: impl Into<String>) -> Result<(), DbErr> {
        let request = Request::ExecuteUnprepared(sql.into());
        self.send(request).await.map(drop)
    }

    /// Sends a statement, and tracks whether its failure has rolled the transaction back.
    ///
    /// On MySQL the statement runs to completion, holding the lock, even if the caller is
    /// cancelled. If the statement were dropped midway, sqlx would mistake the unread response for
    /// that of the next statement.
    pub(super) async fn send(&self, request: Request) -> Result<Response, DbErr> {
        let session = self.session;
        let detector = &session.detector;
        match self.get_database_backend() {
            DbBackend::Postgres => detector.track(request.send(session.inner())).await,
            DbBackend::MySql => {
                let inner = Arc::clone(session.inner());
                let statement = send_on_mysql(inner, Arc::clone(detector), request);
                let lock = Arc::clone(&self.lock);
                finish_if_cancelled(Box::pin(async move {
                    let _lock = lock;
                    statement.await
                }))
                .await
            }
            // SQLite.
            _ => {
                // An unconfirmed statement is an earlier one whose effect is unknown, for example
                // because it was cancelled. It may have rolled the transaction back. Check that
                // first, or the new statement would autocommit.
                if detector.has_unconfirmed_statements() {
                    session.verify_open(&self.lock).await?;
                }
                let outcome = detector.track(request.send(session.inner())).await;
                // Some errors roll the transaction back, so `track` leaves a failed statement
                // unconfirmed. Confirm it if the transaction is still open. If it is not,
                // `verify_open` records the rollback, so that later statements fail.
                if outcome.is_err() && session.verify_open(&self.lock).await.is_ok() {
                    detector.confirm_statement();
                }
                outcome
            }
        }
    }
}

impl_connection_trait!(SessionGuard<'_>, SessionGuard::session);

/// Sends a statement. If it fails, determines whether MySQL rolled the transaction back, and
/// records the result in `detector`.
async fn send_on_mysql(
    inner: Arc<DatabaseTransaction>,
    detector: Arc<RollbackDetector>,
    request: Request,
) -> Result<Response, DbErr> {
    let error = match detector.track(request.send(&inner)).await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    match ErrorClass::of(&error) {
        // `Retryable` means a conflict such as a deadlock. InnoDB resolves a deadlock by rolling
        // back the whole transaction, with its savepoints
        // (https://dev.mysql.com/doc/refman/8.4/en/innodb-deadlock-detection.html).
        Some(ErrorClass::Retryable) => {
            let rollback_error: DbErr = RollbackReason::RolledBackByDatabase.error(None).into();
            detector.record_rollback(&inner, rollback_error).await;
        }
        // A constraint violation leaves the transaction open.
        Some(ErrorClass::Integrity) => detector.confirm_statement(),
        None if detector.probe(&inner).await.is_ok() => detector.confirm_statement(),
        None => {}
    }
    Err(error)
}
