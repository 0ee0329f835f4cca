//! Shares the connection pool between the subscriptions of a relay and the application.
//!
//! An event for a thousand subscriptions wakes a thousand pipelines. If their statements all waited
//! for the pool, every other statement would wait behind them. A pipeline therefore needs a *turn*
//! to look for events. A batch needs none, because the claims already limit the rate of batches.
//!
//! Each [`QueueClass`] has its own turns, so the subscriptions of customers do not delay those that
//! the application declares. Tested in `tests/subscriptions/fairness.rs`.

use sea_orm::DbBackend;
use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

/// The number of turns of each class of subscriptions.
const MAX_TURNS: usize = 4;

/// The queues that share turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::relay) enum QueueClass {
    /// The queue of a direct relay, which needs no turn.
    Outbox,
    /// The subscriptions of `subscribe`.
    Declared,
    /// The subscriptions of `serve_subscriptions`.
    RunTime,
}

pub(in crate::relay) struct Turns {
    declared: Semaphore,
    run_time: Semaphore,
    claim_lock: Option<Mutex<()>>,
}

impl Turns {
    pub(in crate::relay) fn new(backend: DbBackend) -> Self {
        Self {
            declared: Semaphore::new(MAX_TURNS),
            run_time: Semaphore::new(MAX_TURNS),
            claim_lock: (backend == DbBackend::MySql).then(Mutex::default),
        }
    }

    /// Waits for a turn, which lasts until the result is dropped. Callers get the turns in the
    /// order of their calls.
    pub(in crate::relay) async fn take(&self, class: QueueClass) -> Option<SemaphorePermit<'_>> {
        match class {
            QueueClass::Outbox => None,
            QueueClass::Declared => self.declared.acquire().await.ok(),
            QueueClass::RunTime => self.run_time.acquire().await.ok(),
        }
    }

    /// On MariaDB and MySQL, waits until the relay runs no other claim.
    ///
    /// InnoDB briefly [locks](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) each
    /// row that a claim reads, including those of other receivers. A concurrent claim would skip
    /// its own event as locked, and the event would wait for the next poll.
    pub(in crate::relay) async fn lock_claims(&self) -> Option<MutexGuard<'_, ()>> {
        Some(self.claim_lock.as_ref()?.lock().await)
    }
}
