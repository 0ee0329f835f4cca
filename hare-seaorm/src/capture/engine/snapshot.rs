//! Emits events for existing rows during a backfill, without changing the rows.
//!
//! Each batch of rows is locked and emitted in a transaction of its own. An earlier write to one of
//! these rows has committed by then, so its event has a lower sequence. A later write waits for the
//! lock, so its event has a higher one. A consumer that applies the events of a key in order
//! therefore ends up with the stored row.
//!
//! Invariant: a backfill never waits for an entity's row while it holds the lock of another, so it
//! cannot deadlock with a write. A batch skips rows that other transactions have locked, which are
//! then emitted one at a time. Tested in `tests/capture/bulk/backfill.rs`.

use std::collections::HashSet;
use std::sync::Arc;

use sea_orm::sea_query::LockBehavior;
use sea_orm::{Condition, DbBackend, DbErr};

use super::checkpoint::Checkpoint;
use super::emit::{build_events, emit};
use super::find::keys::order_by_key;
use super::find::mysql::{Index, query_preferring_index};
use super::find::{LockFor, Reader, RowOrKey, select_for_update, shards};
use super::retry::retry_deadlocks;
use super::write::ResultMode;
use crate::capture::data::{AnyEntity, Key, RowChange, Snapshot};
use crate::connection::{Conn, attribution};
use crate::transaction::{Written, atomic};

/// The rows that a backfill covers, and the options of their events.
#[derive(Debug)]
pub(crate) struct BackfillSpec {
    pub(crate) entity: &'static AnyEntity,
    /// Only rows that match this condition get an event.
    pub(crate) condition: Condition,
    pub(crate) snapshot: Snapshot,
    /// Present if the backfill is for a subscription.
    pub(crate) checkpoint: Option<Arc<Checkpoint>>,
}

/// The outcome of [`emit_snapshots`].
pub(crate) struct SnapshotOutcome {
    /// The number of rows that got an event.
    pub(crate) rows: usize,
    /// The keys for which no matching row was found.
    pub(crate) missing: HashSet<Key>,
}

/// How to handle a row that another transaction has locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OnLocked {
    Skip,
    Wait,
}

/// Emits an event for the row of each key, if the row exists and matches the condition of `spec`.
///
/// One transaction emits all rows that can be locked immediately. Each remaining key then gets a
/// separate transaction, which waits for the lock.
pub(crate) async fn emit_snapshots(
    conn: Conn<'_>,
    spec: &Arc<BackfillSpec>,
    keys: &[Key],
) -> Result<SnapshotOutcome, DbErr> {
    let emitted = emit_batch(conn, spec, keys, OnLocked::Skip).await?;
    let mut rows = emitted.len();
    let mut missing = HashSet::new();
    let is_emitted = |key: &Key| emitted.iter().any(|other| other.is_stored_like(key));
    for key in keys.iter().filter(|key| !is_emitted(key)) {
        let single_key = std::slice::from_ref(key);
        let found = emit_batch(conn, spec, single_key, OnLocked::Wait)
            .await?
            .len();
        if found == 0 {
            missing.insert(key.clone());
        }
        rows += found;
    }
    Ok(SnapshotOutcome { rows, missing })
}

/// Emits events for the rows of `keys` in one transaction. Returns the keys that got an event.
async fn emit_batch(
    conn: Conn<'_>,
    spec: &Arc<BackfillSpec>,
    keys: &[Key],
    on_locked: OnLocked,
) -> Result<Vec<Key>, DbErr> {
    let keys = Arc::<[Key]>::from(keys);
    let emitted = retry_deadlocks(conn, &[spec.entity], || {
        let (spec, keys) = (Arc::clone(spec), Arc::clone(&keys));
        atomic(conn, move |conn| {
            let emit = async move { lock_and_emit(conn, &spec, &keys, on_locked).await };
            Box::pin(attribution::as_captured_write(emit))
        })
    })
    .await?;
    if let Some(checkpoint) = &spec.checkpoint {
        checkpoint.confirm();
    }
    Ok(emitted)
}

/// Runs one attempt of [`emit_batch`] in the transaction of `conn`: locks the rows in primary key
/// order and writes an event for each.
async fn lock_and_emit(
    conn: Conn<'_>,
    spec: &BackfillSpec,
    keys: &[Key],
    on_locked: OnLocked,
) -> Result<Written<Vec<Key>>, DbErr> {
    let entity = spec.entity;
    // A backfill returns no rows to its caller, hence `Count`. Whole rows are read only if the
    // events contain them.
    let whole_rows = ResultMode::Count.needs_whole_rows(entity);
    let reader = Reader::new(conn, entity, whole_rows);
    let mut rows = Vec::new();
    for has_key in shards::split_for_keys(conn, entity, keys).await? {
        let condition = has_key.add(spec.condition.clone());
        rows.extend(lock_rows(reader, condition, on_locked).await?);
    }

    let changes = rows.iter().map(|row| RowChange {
        snapshot: Some(&spec.snapshot),
        ..row.inserted(entity)
    });
    let events = build_events(entity, &changes.collect::<Vec<_>>());
    let emitted_keys = rows.iter().map(RowOrKey::key).collect();
    // Free the rows before the events are written.
    drop(rows);
    let written = emit(conn, events, emitted_keys).await?;
    // This comes last, because its lock blocks the renewal of the relay's lease.
    if let Some(checkpoint) = &spec.checkpoint {
        checkpoint.save(conn).await?;
    }
    Ok(written)
}

/// Locks and reads the rows that match `condition`, in primary key order.
async fn lock_rows(
    reader: Reader<'_>,
    condition: Condition,
    on_locked: OnLocked,
) -> Result<Vec<RowOrKey>, DbErr> {
    let (conn, entity, whole_rows) = (reader.conn, reader.entity, reader.whole_rows);
    let mut select =
        select_for_update(conn, entity, condition, LockFor::Update, whole_rows).await?;
    if on_locked == OnLocked::Skip
        && let Some(lock) = LockFor::Update.lock(conn.backend())
    {
        select.lock_with_behavior(lock, LockBehavior::SkipLocked);
    }
    order_by_key(entity, &mut select);

    // Force the primary key index on MySQL, which would otherwise scan a small table and lock all
    // of its rows. A view has no index, and gets the plain SELECT.
    let index = (conn.backend() == DbBackend::MySql).then_some(Index::PRIMARY.name);
    reader.read_all(&query_preferring_index(conn, &select, index).await?)
}
