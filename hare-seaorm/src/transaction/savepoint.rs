//! Savepoints that make a multi-statement write atomic inside the caller's transaction.
//!
//! They surround a captured write, a call that writes several events, or an inbox handler.
//!
//! They use raw SQL instead of SeaORM's nested `begin`. If a nested `begin` is cancelled while its
//! `SAVEPOINT` is in flight, SeaORM rolls back the caller's transaction and leaves the caller's
//! handle in autocommit mode.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};

use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use crate::connection::{
    Conn, ExclusiveConn, Fact, Kind, LINGERING_SAVEPOINTS, LockedFacts, RollbackReason,
};
use crate::error::{Error, ErrorClass, is_aborted};
use crate::logs::Chain;

/// The name of the savepoint around a captured write.
///
/// One name is enough, because captured writes in a transaction run one at a time. A write that is
/// nested in another adds a suffix to the name. A fixed name also keeps the SQL text constant for
/// tools that group statements by their text.
const WRITE_SAVEPOINT: &str = "hare_write";

/// The name of the savepoint that stays open from SeaORM's before-hook to its after-hook. It needs
/// a separate name because another captured write may run between the hooks.
const HOOK_SAVEPOINT: &str = "hare_hook";

/// Returns `name`, with the nesting depth as a suffix if `conn` is inside another captured write.
///
/// For example, `hare_write` becomes `hare_write_1` at depth 1. Without the suffix, the inner
/// savepoint would have the same name as the enclosing write's, and MySQL would discard the
/// enclosing one.
fn name_at_depth(name: &'static str, conn: Conn<'_>) -> Cow<'static, str> {
    match conn.depth() {
        0 => Cow::Borrowed(name),
        depth => Cow::Owned(format!("{name}_{depth}")),
    }
}

/// An open savepoint, on which `release`, `roll_back` or `suspend` must be called.
///
/// If it is dropped instead, a row may have been written without its event. The drop marks a
/// [`crate::Transaction`] rollback-only. In a *plain* transaction, which is any other kind, the
/// drop can only log an error.
#[derive(Debug)]
pub(crate) struct Savepoint<'a> {
    conn: Conn<'a>,
    name: Cow<'static, str>,
    /// Whether dropping this value means that the write was interrupted.
    is_armed: bool,
    /// Whether unrelated statements may have written since the savepoint was opened. A rollback
    /// would undo them too.
    has_concurrent_writes: bool,
}

impl<'a> Savepoint<'a> {
    /// Opens a savepoint for a write that has exclusive use of the transaction. On SQLite, it may
    /// be deferred until the write's first statement.
    pub(crate) async fn open(exclusive: &'a ExclusiveConn<'_>) -> Result<Self, DbErr> {
        let conn = exclusive.conn();
        let may_linger = conn.backend() == DbBackend::Sqlite && conn.depth() == 0;
        if let Kind::CapturingTransaction(session) = conn.kind()
            && may_linger
            && let Some(name) = session.defer_savepoint()
        {
            return Ok(Self::armed(conn, Cow::Borrowed(name)));
        }
        Self::open_named(conn, name_at_depth(WRITE_SAVEPOINT, conn)).await
    }

    /// Opens a savepoint around application code, such as an inbox handler.
    ///
    /// This method does not lock the transaction, so that the application code can run captured
    /// writes, which open further savepoints. Savepoints of this kind can also nest, so each gets a
    /// unique name.
    pub(crate) async fn open_for_callback(conn: Conn<'a>) -> Result<Self, DbErr> {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        Self::open_named(conn, Cow::Owned(format!("hare_code_{number}"))).await
    }

    /// Opens a savepoint in SeaORM's before-hook. Call [`suspend`](Self::suspend) to keep it open
    /// while SeaORM runs its statement.
    pub(crate) async fn open_between_hooks(
        exclusive: &'a ExclusiveConn<'_>,
    ) -> Result<Self, DbErr> {
        let conn = exclusive.conn();
        Self::open_named(conn, name_at_depth(HOOK_SAVEPOINT, conn)).await
    }

    async fn open_named(conn: Conn<'a>, name: Cow<'static, str>) -> Result<Self, DbErr> {
        let sql = format!("SAVEPOINT {name}");
        conn.execute_unprepared(&sql).await?;
        Ok(Self::armed(conn, name))
    }

    fn armed(conn: Conn<'a>, name: Cow<'static, str>) -> Self {
        Self {
            conn,
            name,
            is_armed: true,
            has_concurrent_writes: false,
        }
    }

    /// Leaves the savepoint open in the database, for the after-hook to [`resume`](Self::resume).
    pub(crate) fn suspend(mut self) {
        self.is_armed = false;
        // Tell a `crate::Transaction` to watch for other writes until the after-hook. Skip this
        // inside another captured write, which holds the transaction's lock throughout.
        if let Kind::CapturingTransaction(session) = self.conn.kind()
            && self.conn.depth() == 0
        {
            session.suspend_write();
        }
    }

    /// Returns the savepoint that the before-hook [suspended](Self::suspend). It runs no statement.
    pub(crate) fn resume(write: &'a ResumedWrite<'_>) -> Self {
        let conn = write.conn();
        let mut savepoint = Self::armed(conn, name_at_depth(HOOK_SAVEPOINT, conn));
        savepoint.has_concurrent_writes = write.has_concurrent_writes;
        savepoint
    }

    /// Releases the savepoint, keeping everything that was written since it was opened.
    ///
    /// # Errors
    /// If PostgreSQL has aborted the transaction, this rolls back to the savepoint and returns
    /// [`Error::RolledBack`]. Any other failure marks a [`crate::Transaction`] rollback-only.
    pub(crate) async fn release(mut self) -> Result<(), DbErr> {
        // On MySQL, do not release a savepoint that a before-hook opened, because several
        // after-hooks may share it. For the rows of a junction table, SeaORM calls all
        // before-hooks, then inserts, then calls all after-hooks. Each before-hook opens a
        // savepoint of the same name, and MySQL keeps only the last one. If the first after-hook
        // released it, the others would fail. The savepoint ends with the transaction, or when the
        // next one of that name is opened.
        if self.conn.backend() == DbBackend::MySql && self.name.starts_with(HOOK_SAVEPOINT) {
            self.is_armed = false;
            return Ok(());
        }
        let facts = self.conn.locked_facts();
        if self.cancel_if_deferred() || facts.as_deref().is_some_and(|it| self.leave_open(it)) {
            self.is_armed = false;
            return Ok(());
        }
        let result = self.execute("RELEASE").await;
        // SQLite must not regain the fact, because its lingering savepoints would accumulate.
        if let (Ok(()), Some(facts), DbBackend::MySql) = (&result, facts, self.conn.backend()) {
            facts.insert(Fact::IsOpen);
        }
        if result.as_ref().is_err_and(is_aborted) {
            // PostgreSQL rejected the `RELEASE` because an earlier statement failed, and
            // application code ignored that error. Rolling back to the savepoint makes the
            // enclosing transaction usable again.
            return Err(self.roll_back(Error::rolled_back(None)).await);
        }
        self.is_armed = false;
        result.inspect_err(|_| self.set_rollback_only(RollbackReason::SavepointFailed))
    }

    fn lingering_name(&self) -> Option<&'static str> {
        (LINGERING_SAVEPOINTS.into_iter()).find(|name| *name == self.name)
    }

    /// Cancels the savepoint and returns true if it is still deferred, so no statement has run.
    fn cancel_if_deferred(&self) -> bool {
        matches!(self.conn.kind(), Kind::CapturingTransaction(session)
            if self.lingering_name().is_some() && session.take_deferred_savepoint().is_some())
    }

    /// Returns true if the savepoint of a successful write needs no round trip for its release.
    ///
    /// That requires a transaction that is known to be open. In any other, a failed release reveals
    /// that the transaction has ended, and that the write was not atomic.
    fn leave_open(&self, facts: &LockedFacts) -> bool {
        if !facts.contains(Fact::IsOpen) {
            return false;
        }
        if let Some(name) = self.lingering_name() {
            facts.insert(Fact::HasLingeringSavepoint(name));
            return true;
        }
        // MySQL replaces a savepoint with the next one of its name:
        // <https://dev.mysql.com/doc/refman/8.4/en/savepoint.html>.
        self.conn.backend() == DbBackend::MySql && self.name.starts_with(WRITE_SAVEPOINT)
    }

    /// Rolls back to the savepoint after a write failed with `cause`. Returns the error to report
    /// to the caller, which is usually `cause`.
    pub(crate) async fn roll_back(mut self, cause: DbErr) -> DbErr {
        let error = self.roll_back_or_set_rollback_only(cause).await;
        // Disarm only after the await. If the rollback is cancelled, `Drop` must still see
        // `is_armed` and treat the write as interrupted.
        self.is_armed = false;
        error
    }

    /// Rolls back to the savepoint and releases it. If the rollback is impossible, or would undo
    /// unrelated statements, marks the transaction rollback-only instead. Returns the error to
    /// report.
    async fn roll_back_or_set_rollback_only(&self, cause: DbErr) -> DbErr {
        // After a retryable error such as a deadlock, MySQL has already rolled back the whole
        // transaction. There is no savepoint left to roll back to.
        if self.conn.backend() == DbBackend::MySql
            && ErrorClass::of(&cause) == Some(ErrorClass::Retryable)
        {
            self.set_rollback_only(RollbackReason::RolledBackByDatabase);
            // Return a library error unchanged, because it already explains the rollback. Wrap only
            // a raw database error.
            if Error::find(&cause).is_some() {
                return cause;
            }
            return RollbackReason::RolledBackByDatabase
                .error(Some(cause))
                .into();
        }
        if self.has_concurrent_writes {
            self.set_rollback_only(RollbackReason::ConcurrentWrite);
            return cause;
        }
        if let Err(error) = self.roll_back_and_release().await {
            tracing::error!(
                name: "hare.savepoint_lost",
                error = %Chain(&error),
                "a failed write could not be rolled back to its savepoint"
            );
            self.set_rollback_only(RollbackReason::SavepointFailed);
        }
        cause
    }

    /// Undoes writes that were only a trial. A failure marks a [`crate::Transaction`]
    /// rollback-only.
    pub(crate) async fn discard(mut self) -> Result<(), DbErr> {
        let result = self.roll_back_and_release().await;
        self.is_armed = false;
        result.inspect_err(|_| self.set_rollback_only(RollbackReason::SavepointFailed))
    }

    async fn roll_back_and_release(&self) -> Result<(), DbErr> {
        if self.cancel_if_deferred() {
            return Ok(());
        }
        self.execute("ROLLBACK TO").await?;
        self.execute("RELEASE").await
    }

    /// Runs `<command> SAVEPOINT <name>`.
    async fn execute(&self, command: &str) -> Result<(), DbErr> {
        let sql = [command, " SAVEPOINT ", &self.name].concat();
        self.conn.execute_unprepared(&sql).await.map(drop)
    }

    /// Marks a [`crate::Transaction`] rollback-only. Does nothing in a plain transaction, whose
    /// commit the library cannot prevent.
    fn set_rollback_only(&self, reason: RollbackReason) {
        if let Kind::CapturingTransaction(session) = self.conn.kind() {
            session.set_rollback_only(reason);
        }
    }
}

impl Drop for Savepoint<'_> {
    fn drop(&mut self) {
        if !self.is_armed {
            return;
        }
        match self.conn.kind() {
            Kind::CapturingTransaction(session) => {
                session.set_rollback_only(RollbackReason::IncompleteWrite);
            }
            _ => tracing::error!(
                name: "hare.write_cut",
                "a captured write, a call that writes several events, or an inbox handler was cancelled in \
                 a plain transaction, so a commit may store only part of it; roll the transaction back, or \
                 use `hare_seaorm::begin`"
            ),
        }
    }
}

/// Exclusive access to the transaction for the after-hook of a suspended write.
#[derive(Debug)]
pub(crate) struct ResumedWrite<'a> {
    exclusive: ExclusiveConn<'a>,
    /// Whether a statement other than SeaORM's wrote between the hooks. Only a
    /// [`crate::Transaction`] can detect that, so it is always false in a plain transaction.
    has_concurrent_writes: bool,
}

impl<'a> ResumedWrite<'a> {
    /// Waits for exclusive access, in order to finish the write that the before-hook suspended.
    pub(crate) async fn acquire(conn: Conn<'a>) -> Result<Self, DbErr> {
        match conn.kind() {
            Kind::CapturingTransaction(session) if conn.depth() == 0 => {
                let (guard, has_concurrent_writes) = session.resume_write().await?;
                Ok(Self {
                    exclusive: ExclusiveConn::from_guard(conn, guard),
                    has_concurrent_writes,
                })
            }
            _ => Ok(Self {
                exclusive: ExclusiveConn::acquire(conn).await?,
                has_concurrent_writes: false,
            }),
        }
    }

    /// Returns the connection on which the after-hook must run its statements.
    pub(crate) fn conn(&self) -> Conn<'_> {
        self.exclusive.conn()
    }
}
