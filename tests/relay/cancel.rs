//! A poll that is cancelled at any await point may leave leases behind, but never a lock or an open
//! transaction in the pool.

use std::any::Any;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use hare_seaorm::MemoryDelivery;
use hare_seaorm_tests::bench::{MINUTE, open_transactions, relay_with_clock, write_keys};
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend};

/// Polls `future` up to `polls` times and then drops it. Returns whether it completed.
async fn cancel_after<F: Future>(polls: usize, future: F) -> bool {
    let mut future = pin!(future);
    let mut left = polls;
    poll_fn(|context| {
        if left == 0 {
            return Poll::Ready(false);
        }
        left -= 1;
        match future.as_mut().poll(context) {
            Poll::Ready(_) => Poll::Ready(true),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}

/// Takes a connection from the pool without running a statement on it.
async fn acquire(pool: &DatabaseConnection) -> Box<dyn Any> {
    match pool.get_database_backend() {
        DbBackend::Postgres => Box::new(
            within(pool.get_postgres_connection_pool().acquire())
                .await
                .unwrap(),
        ),
        DbBackend::MySql => Box::new(
            within(pool.get_mysql_connection_pool().acquire())
                .await
                .unwrap(),
        ),
        _ => Box::new(
            within(pool.get_sqlite_connection_pool().acquire())
                .await
                .unwrap(),
        ),
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_poll_dropped_at_any_await_leaves_no_transaction_open(t: TestDb) {
    let pool = t.another_pool(1).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&pool, receiver.clone());
    let mut completed = 0;
    for polls in 0..120 {
        write_keys(&t, ["a", "a", ""]).await;
        completed += usize::from(within(cancel_after(polls, relay.poll_once())).await);
        // The pool's only connection is still usable.
        within(pool.execute_unprepared("SELECT 1")).await.unwrap();
        // The dropped poll's last statement runs in a task, and may not have started yet. While
        // the test holds the connection, any open transaction is a leaked one.
        let held = acquire(&pool).await;
        assert_eq!(open_transactions(&t).await, 0, "after {polls} polls");
        // Another session can write, so no lock was left behind.
        within(t.execute("UPDATE hare_outbox SET topic = topic")).await;
        drop(held);
        // Flush in every round, or the relay would treat the events as possible poison events.
        clock.advance(2 * MINUTE);
        within(relay.flush(100_000)).await.unwrap();
        if completed > 3 {
            break;
        }
    }
    assert!(completed > 0, "at least one poll completed");
    let mut lost = t.outbox().await;
    lost.retain(|row| row.published_at.is_none());
    assert_eq!(lost, [], "nothing was lost");
}
