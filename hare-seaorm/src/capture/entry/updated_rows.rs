//! Keeps the row of a generic update between its hooks.
//!
//! The before-hook runs the update on a plain connection. SeaORM then reads the row by its key, and
//! passes the result to the after-hook. On a pool, that can be another session's newer version.
//!
//! The hooks share only a [`Slot`], so an update waits until its slot is free. A cancelled update
//! and `update_without_returning` run no after-hook, and so *abandon* their row. Nothing
//! distinguishes such a row from one whose read is still running, so the wait needs a time limit.
//!
//! Tested in `tests/databases/same_results/returned_rows.rs`.

use std::any::TypeId;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::capture::data::{AnyEntity, Key, Row};
use crate::connection::attribution::Origin;

/// The capacity of [`KEPT`] and of [`IMPATIENT`], beyond which the oldest entry is evicted.
const MAX_ROWS: usize = 1_024;

/// The age at which a row counts as abandoned, if another update needs its slot.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Newest first, with at most one row per slot.
static KEPT: Mutex<VecDeque<KeptRow>> = Mutex::new(VecDeque::new());

/// The latest tasks that have waited in vain for a row of an entity. They do not wait again,
/// or a loop that calls `update_without_returning` on one row would wait in each iteration.
static IMPATIENT: Mutex<VecDeque<(Origin, TypeId)>> = Mutex::new(VecDeque::new());

/// All that the two hooks of an update have in common.
#[derive(PartialEq)]
pub(super) struct Slot {
    origin: Origin,
    /// The address of the connection that SeaORM passes to the hooks.
    connection: usize,
    entity: TypeId,
    key: Key,
}

struct KeptRow {
    slot: Slot,
    row: Row,
    kept_at: Instant,
    /// Dropping this wakes the updates that wait for the slot.
    freed: watch::Sender<()>,
}

impl Slot {
    /// Returns the current task's slot for the row of `entity` with `key`.
    pub(super) fn new<C>(db: &C, entity: &AnyEntity, key: Key) -> Self {
        Self {
            origin: Origin::current(),
            connection: std::ptr::from_ref(db).addr(),
            entity: entity.id,
            key,
        }
    }

    /// Keeps `row` for [`take`](Self::take), as soon as the slot is free.
    ///
    /// A row that was kept before `live_since` is known to be abandoned.
    pub(super) async fn keep(self, row: Row, live_since: Option<Instant>) {
        while let Some((wait, mut freed)) = self.occupant(live_since) {
            if tokio::time::timeout(wait, freed.changed()).await.is_err() {
                push(&IMPATIENT, (self.origin, self.entity));
            }
        }
        // A slot belongs to one task, so no other update can have filled it since the check.
        self.take();
        let kept = KeptRow {
            slot: self,
            row,
            kept_at: Instant::now(),
            freed: watch::Sender::new(()),
        };
        push(&KEPT, kept);
    }

    /// Returns how long to wait for the row in this slot, or `None` if there is no need to wait.
    fn occupant(&self, live_since: Option<Instant>) -> Option<(Duration, watch::Receiver<()>)> {
        let rows = KEPT.lock();
        let kept = rows.iter().find(|kept| kept.slot == *self)?;
        let wait = MAX_WAIT.checked_sub(kept.kept_at.elapsed())?;
        let must_wait = live_since.is_none_or(|since| kept.kept_at >= since)
            && !IMPATIENT.lock().contains(&(self.origin, self.entity));
        must_wait.then(|| (wait, kept.freed.subscribe()))
    }

    /// Removes and returns the row in this slot.
    pub(super) fn take(&self) -> Option<Row> {
        let mut rows = KEPT.lock();
        let index = rows.iter().position(|kept| kept.slot == *self)?;
        rows.remove(index).map(|kept| kept.row)
    }
}

fn push<T>(queue: &Mutex<VecDeque<T>>, entry: T) {
    let mut queue = queue.lock();
    queue.push_front(entry);
    queue.truncate(MAX_ROWS);
}
