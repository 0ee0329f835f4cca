//! Backpressure for everything that writes events.
//!
//! The faults leave the relays less throughput than the writers have. Without a limit, the backlog
//! would grow for as long as the campaign lasts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use sea_orm::{ConnectionTrait, DatabaseConnection, Statement};

use crate::consumers::Consumers;

/// Writers pause while this many events are undelivered.
const MAX_PENDING: i64 = 1_000;

/// The number of undelivered events, counted in the database every 100 ms.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pending: AtomicI64,
    peak: AtomicI64,
    may_overflow: AtomicBool,
}

impl Backlog {
    /// Starts counting, until the result is dropped.
    pub(crate) fn watch(db: DatabaseConnection, consumers: Consumers) -> Arc<Self> {
        let backlog = Arc::new(Self::default());
        let watched = Arc::downgrade(&backlog);
        let sql = format!("SELECT COUNT(*) FROM {}", consumers.undelivered());
        let count = Statement::from_string(db.get_database_backend(), sql);
        tokio::spawn(async move {
            while let Some(backlog) = watched.upgrade() {
                // The query fails while the server is down, and so do the writers.
                if let Ok(Some(row)) = db.query_one_raw(count.clone()).await {
                    let pending = row.try_get_by_index(0).unwrap();
                    backlog.pending.store(pending, Ordering::Relaxed);
                    backlog.peak.fetch_max(pending, Ordering::Relaxed);
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        backlog
    }

    pub(crate) fn has_room(&self) -> bool {
        self.may_overflow.load(Ordering::Relaxed)
            || self.pending.load(Ordering::Relaxed) < MAX_PENDING
    }

    /// Lifts or restores the limit, for a fault that needs new events while no relay delivers.
    pub(crate) fn allow_overflow(&self, may_overflow: bool) {
        self.may_overflow.store(may_overflow, Ordering::Relaxed);
    }

    pub(crate) fn peak(&self) -> i64 {
        self.peak.load(Ordering::Relaxed)
    }
}
