//! Keeps background writes from failing the application's SQLite transactions.
//!
//! SeaORM's transactions are [deferred]. One that has read fails with `SQLITE_BUSY` at its first
//! write, without waiting, if another connection has written since or is writing. A relay would add
//! that failure to an application that has a single writer. A background write therefore takes a
//! *reservation*: it holds every connection of the pool, so that no transaction is open.
//!
//! Invariant: a reservation lasts for one statement or one short transaction. A write that cannot
//! get one in time runs without it. Tested in `tests/adoption/transactions.rs`.
//!
//! [deferred]: https://www.sqlite.org/lang_transaction.html#deferred_immediate_and_exclusive_transactions

#[cfg(feature = "sqlx-sqlite")]
mod acquire;
#[cfg(feature = "sqlx-sqlite")]
mod fill;

use std::time::Duration;

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbErr};
use tokio::sync::oneshot;

use super::rollback::reopen_on_sqlite;

/// The largest pool that is reserved. Each of its connections must be open, and has a thread.
#[cfg(feature = "sqlx-sqlite")]
pub(crate) const MAX_RESERVED_CONNECTIONS: u32 = 32;

/// How an application makes its transactions safe without a reservation.
#[cfg(feature = "sqlx-sqlite")]
pub(crate) const IMMEDIATE_TRANSACTIONS: &str = "begin transactions on a \
    `hare_seaorm::Connection`, with `hare_seaorm::begin` or with SeaORM's \
    `SqliteTransactionMode::Immediate`";

/// Whether a write reserves its pool. It has no effect on databases other than SQLite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reserve {
    Never,
    /// The write waits this long for the reservation.
    Within(Duration),
}

impl Reserve {
    pub(crate) const MAX_WAIT: Duration = Duration::from_secs(2);
    pub(crate) const DEFAULT: Self = Self::Within(Self::MAX_WAIT);

    /// Reserves `db`. Returns `None` if that is unnecessary or not possible.
    ///
    /// # Cancel safety
    /// This method is not cancel safe. Call it inside
    /// [`run_to_completion`](super::run_to_completion).
    #[cfg_attr(
        not(feature = "sqlx-sqlite"),
        expect(unused_variables, reason = "only SQLite pools are reserved")
    )]
    pub(crate) async fn acquire(
        self,
        db: &DatabaseConnection,
    ) -> Result<Option<Reservation>, DbErr> {
        #[cfg(feature = "sqlx-sqlite")]
        if let Self::Within(wait) = self
            && sqlite_pool_size(db).is_some_and(|size| size > 1)
        {
            return futures_util::FutureExt::boxed(acquire::reserve(db, wait)).await;
        }
        Ok(None)
    }

    /// Keeps the next reads on `db` from opening a connection that writes as it opens.
    ///
    /// # Cancel safety
    /// Like [`acquire`](Self::acquire), this method is not cancel safe.
    #[cfg_attr(
        not(feature = "sqlx-sqlite"),
        expect(unused_variables, reason = "only SQLite pools are reserved")
    )]
    pub(crate) async fn before_reading(self, db: &DatabaseConnection) -> Result<(), DbErr> {
        #[cfg(feature = "sqlx-sqlite")]
        if sqlite_pool_size(db).is_some()
            && fill::may_write_on_connect(db.get_sqlite_connection_pool())
            && let Some(reservation) = self.acquire(db).await?
        {
            return reservation.run(|_| Box::pin(async { Ok(()) })).await;
        }
        Ok(())
    }
}

/// Returns `max_connections` if `db` is a SQLite pool.
#[cfg(feature = "sqlx-sqlite")]
pub(crate) fn sqlite_pool_size(db: &DatabaseConnection) -> Option<u32> {
    match db.inner {
        sea_orm::DatabaseConnectionType::SqlxSqlitePoolConnection(_) => Some(
            db.get_sqlite_connection_pool()
                .options()
                .get_max_connections(),
        ),
        _ => None,
    }
}

/// All connections of a pool. It must end in [`run`](Self::run) or [`begin`](Self::begin).
pub(crate) struct Reservation {
    /// The connection to write on. It is in autocommit mode, but a transaction is SeaORM's only
    /// handle to a single connection.
    connection: DatabaseTransaction,
    others: ReservationGuard,
}

/// Returns the other connections of a [`Reservation`] to the pool when it is dropped.
pub(crate) type ReservationGuard = oneshot::Sender<()>;

impl Reservation {
    /// Runs one statement in autocommit mode, and ends the reservation.
    ///
    /// In a transaction, the statement would keep the write lock until this task is polled again,
    /// which a delivery that blocks its thread can delay indefinitely.
    pub(crate) async fn run<T>(
        self,
        statement: impl for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, DbErr>>,
    ) -> Result<T, DbErr> {
        let result = statement(&self.connection).await;
        drop(self.others);
        reopen_on_sqlite(&self.connection).await;
        result
    }

    /// Begins an immediate transaction. Keep the guard until the transaction has ended.
    pub(super) async fn begin(self) -> Result<(DatabaseTransaction, ReservationGuard), DbErr> {
        if let Err(error) = self.connection.execute_unprepared("BEGIN IMMEDIATE").await {
            reopen_on_sqlite(&self.connection).await;
            return Err(error);
        }
        Ok((self.connection, self.others))
    }
}
