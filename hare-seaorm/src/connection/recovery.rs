//! Replaces pooled connections that are unresponsive or are connected to a demoted primary.
//!
//! SeaORM does not expose the connection that runs a statement, and sqlx keeps a connection for as
//! long as it responds to a ping. Nothing here closes a SQLite connection: it has no network link
//! to lose, and it may be all that keeps an in-memory database alive.
//!
//! Tested in `tests/relay/deadlines.rs` and `tests/relay/failover.rs`.

use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use sea_orm::DatabaseConnection;
#[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
use sea_orm::{DatabaseConnectionType, sqlx};
use tokio::runtime::{Builder, Handle};

/// A future that closes its pooled connection if it is cancelled.
///
/// sqlx returns a dropped connection to its pool in a spawned task, which pings the connection
/// first. On an unresponsive connection that ping never finishes, so the pool would lose the slot.
///
/// This wrapper drops the cancelled future in the context of a runtime that has shut down. sqlx's
/// task is then dropped as soon as it is spawned, which closes the socket and frees the slot. See
/// `PoolConnection::return_to_pool` in
/// <https://docs.rs/sqlx-core/0.9.0/src/sqlx_core/pool/connection.rs.html>.
///
/// The wrapped future must hold its connection itself, not in a task that it spawns.
pub(crate) struct CloseOnCancel<'a, T> {
    /// `None` once the future has completed.
    work: Option<BoxFuture<'a, T>>,
}

impl<'a, T> CloseOnCancel<'a, T> {
    pub(crate) fn new(work: BoxFuture<'a, T>) -> Self {
        Self { work: Some(work) }
    }
}

impl<T> Future for CloseOnCancel<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let Some(work) = &mut self.work else {
            return Poll::Pending;
        };
        let output = ready!(work.as_mut().poll(context));
        self.work = None;
        Poll::Ready(output)
    }
}

impl<T> Drop for CloseOnCancel<'_, T> {
    fn drop(&mut self) {
        if let Some(work) = self.work.take() {
            drop_and_close(work);
        }
    }
}

/// Drops `holder`, and closes its pooled connection as [`CloseOnCancel`] does.
pub(super) fn drop_and_close<T>(holder: T) {
    static STOPPED_RUNTIME: LazyLock<Option<Handle>> = LazyLock::new(|| {
        // Building a runtime without an I/O driver cannot fail.
        let runtime = Builder::new_current_thread().build().ok()?;
        let handle = runtime.handle().clone();
        runtime.shutdown_background();
        Some(handle)
    });
    let _entered = STOPPED_RUNTIME.as_ref().map(Handle::enter);
    drop(holder);
}

/// Closes the pool's idle connections, so that the next statements open new ones.
///
/// Use it after a failover, which affects all of the pool's connections. If they stayed in the
/// pool, each could cost a timeout before it was replaced. Connections that become idle within
/// `wait` are closed too. Does nothing on SQLite.
///
/// # Cancel safety
/// This function is cancel safe. If it is cancelled, some connections may stay open.
#[cfg_attr(
    not(any(feature = "sqlx-mysql", feature = "sqlx-postgres")),
    expect(unused_variables, reason = "only a server's connections are closed")
)]
pub(crate) async fn close_idle_connections(db: &DatabaseConnection, wait: Duration) {
    match &db.inner {
        #[cfg(feature = "sqlx-postgres")]
        DatabaseConnectionType::SqlxPostgresPoolConnection(_) => {
            close_idle(db.get_postgres_connection_pool(), wait).await;
        }
        #[cfg(feature = "sqlx-mysql")]
        DatabaseConnectionType::SqlxMySqlPoolConnection(_) => {
            close_idle(db.get_mysql_connection_pool(), wait).await;
        }
        _ => {}
    }
}

/// Closes idle connections, waiting up to `wait` for busy ones.
///
/// Closes at most as many connections as the pool had at the start, so that the loop ends even if
/// the pool keeps opening new ones.
#[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
async fn close_idle<DB: sqlx::Database>(pool: &sqlx::Pool<DB>, wait: Duration) {
    use tokio::time::{Instant, sleep};

    let deadline = Instant::now() + wait;
    let mut remaining = pool.size();
    while remaining > 0 && pool.size() > 0 {
        match pool.try_acquire() {
            Some(mut connection) => {
                connection.close_on_drop();
                remaining -= 1;
            }
            None if Instant::now() < deadline => sleep(Duration::from_millis(5)).await,
            None => break,
        }
    }
}

/// Returns a separate pool of one connection, with the options and session settings of `db`. It
/// connects when it runs its first statement. Returns `None` for SQLite and for a closed pool.
pub(crate) fn spare_pool(db: &DatabaseConnection) -> Option<DatabaseConnection> {
    match &db.inner {
        #[cfg(feature = "sqlx-postgres")]
        DatabaseConnectionType::SqlxPostgresPoolConnection(_) => {
            spare_sqlx_pool(db.get_postgres_connection_pool()).map(Into::into)
        }
        #[cfg(feature = "sqlx-mysql")]
        DatabaseConnectionType::SqlxMySqlPoolConnection(_) => {
            spare_sqlx_pool(db.get_mysql_connection_pool()).map(Into::into)
        }
        _ => None,
    }
}

/// Returns a lazily connecting pool of one connection with the options of `pool`, or `None` if
/// `pool` is closed.
#[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
fn spare_sqlx_pool<DB: sqlx::Database>(pool: &sqlx::Pool<DB>) -> Option<sqlx::Pool<DB>> {
    // Clone the pool's options to keep its `after_connect` hook. SeaORM sets the `search_path` in
    // that hook, so the new pool resolves table names as `pool` does.
    let options = pool.options().clone().min_connections(0).max_connections(1);
    (!pool.is_closed()).then(|| options.connect_lazy_with((*pool.connect_options()).clone()))
}
