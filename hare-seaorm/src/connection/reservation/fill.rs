//! Opens the missing connections of a SQLite pool while no transaction is open on it.
//!
//! Opening a connection can write to the database: [`PRAGMA auto_vacuum`][pragma] does, and so may
//! an `after_connect` hook. That would fail a deferred transaction like any other write.
//!
//! [pragma]: https://www.sqlite.org/pragma.html#pragma_auto_vacuum

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::maybe_done;
use sea_orm::sqlx::SqlitePool;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep, timeout};

pub(super) const IN_USE: &str = "a connection stayed in use";
pub(super) const NOT_OPENED: &str = "a connection could not be opened";
pub(super) const OVERTAKEN: &str = "the application opened a connection at the same time";

/// The interval between attempts to take the connections that are in use.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns whether the pool may have to open a connection, and is known to write when it does.
pub(super) fn may_write_on_connect(pool: &SqlitePool) -> bool {
    // sqlx has no getter for pragmas.
    pool.size() < pool.options().get_max_connections()
        && format!("{:?}", pool.connect_options()).contains(r#""auto_vacuum": Some("#)
}

/// Brings the pool to its maximum size, or returns the reason why it could not.
///
/// It waits up to `wait` for the connections that are in use, and then blocks the pool for up to
/// `max_hold`.
pub(super) async fn fill(
    pool: &SqlitePool,
    wait: Duration,
    max_hold: Duration,
) -> Result<(), &'static str> {
    let max_size = pool.options().get_max_connections();
    let deadline = Instant::now() + wait;
    // Unlike `acquire`, `try_acquire` never opens a connection.
    let mut held = Vec::new();
    let size = loop {
        let size = pool.size();
        if size == max_size {
            return Ok(());
        }
        held.extend(std::iter::from_fn(|| pool.try_acquire()));
        if held.len() == size as usize {
            break size;
        }
        if Instant::now() >= deadline {
            return Err(IN_USE);
        }
        sleep(POLL_INTERVAL).await;
    };
    // The first poll of `acquire` takes a slot of the pool and starts to open the file. The pragmas
    // wait for a later poll, so nothing is written if the application takes a slot first. The
    // exception is a first poll that is preempted until the file is open. sqlx has no way to take
    // a slot without connecting.
    let mut opening = Vec::new();
    for taken in size + 1..=max_size {
        // The check after the poll cannot detect that the application took the last slot.
        if pool.size() != taken - 1 {
            return Err(OVERTAKEN);
        }
        let mut connection = Box::pin(maybe_done(pool.acquire()));
        unconstrained(connection.as_mut()).now_or_never();
        opening.push(connection);
        if pool.size() != taken {
            return Err(OVERTAKEN);
        }
    }
    // Connections that open at once would wait for each other's write lock.
    let open = async {
        for mut connection in opening {
            connection.as_mut().await;
            held.push(connection.as_mut().take_output()?.ok()?);
        }
        Some(())
    };
    timeout(max_hold, open)
        .await
        .ok()
        .flatten()
        .ok_or(NOT_OPENED)
}
