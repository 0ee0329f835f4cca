//! The table in which an erasure rewrites events, and the locks under which it does so.
//!
//! A catch-up, a copy of retained events and a switch back can make a delivered event pending again
//! after an erasure has checked it. Each locks the event to do so, and the first two then skip it
//! if it is erased. An erasure therefore repeats its check once it has the lock.
//!
//! Invariant: an erasure changes no event that a consumer awaits. Tested in
//! `tests/history/erasure_races.rs`.

use std::collections::{BTreeSet, HashMap};

use futures_util::future::BoxFuture;
use sea_orm::DbErr;
use uuid::Uuid;

use crate::capture::TableName;
use crate::connection::{Conn, Kind, session_defaults};
use crate::error::Error;
use crate::history::entity::Entity;
use crate::history::source::{read_error, table_names};
use crate::store::history::{self as store, ReadMode, StoredPayload};
use crate::store::queue::attempts;
use crate::store::queue::publish::EventRef;
use crate::store::sql::table::TableNames;
use crate::store::subscriptions::erasure as deliveries;
use crate::transaction::{Written, atomic};

/// An outbox or `hare_history`.
#[derive(Clone)]
pub(super) struct ErasedTable {
    pub(super) table: TableName,
    pub(super) names: TableNames,
    /// False for `hare_history`, whose events are never delivered.
    pub(super) is_outbox: bool,
}

/// The result of [`ErasedTable::lock`].
pub(super) struct LockedEvents {
    /// The events that may be rewritten.
    pub(super) delivered: Vec<StoredPayload>,
    /// The ids of the events that are pending or dead letters, in the outbox or in a subscription.
    pub(super) awaited: BTreeSet<Uuid>,
}

impl ErasedTable {
    pub(super) fn new(conn: Conn<'_>, table: &TableName) -> Self {
        Self {
            table: table.clone(),
            names: table_names(conn, table),
            is_outbox: *table != TableName::of::<Entity>(),
        }
    }

    /// Fails if `conn` cannot see the latest deliveries.
    pub(super) async fn check_snapshot(&self, conn: Conn<'_>) -> Result<(), Error> {
        if self.is_outbox
            && !matches!(conn.kind(), Kind::Pool(_))
            && deliveries::misses_later_commits(conn)
                .await
                .map_err(read_error)?
        {
            return Err(Error::cannot(
                "erase events in this transaction",
                "its snapshot hides the events that a subscription has queued since it began; \
                 erase on a pool, or in READ COMMITTED",
            ));
        }
        Ok(())
    }

    /// Removes the events that a consumer may still receive from `events`, which has at most
    /// [`store::MAX_LOCKED_EVENTS`]. Returns how many of them are pending, and how many are dead
    /// letters. Takes no locks.
    pub(super) async fn keep_delivered(
        &self,
        conn: Conn<'_>,
        events: &mut Vec<EventRef>,
    ) -> Result<(usize, usize), DbErr> {
        if !self.is_outbox || events.is_empty() {
            return Ok((0, 0));
        }
        // A dispatch or a copy adds its rows before it ends, so those rows must be read last.
        let mut awaited = deliveries::needed(conn, &self.names, events).await?;
        let mode = ReadMode::Snapshot;
        awaited.extend(deliveries::unpublished(conn, &self.names, events, mode).await?);
        let mut is_dead_by_id: HashMap<Uuid, bool> = HashMap::new();
        for event in awaited {
            *is_dead_by_id.entry(event.id).or_default() |= event.is_dead;
        }
        events.retain(|event| !is_dead_by_id.contains_key(&event.id));
        let dead_letters = is_dead_by_id.values().filter(|is_dead| **is_dead).count();
        Ok((is_dead_by_id.len() - dead_letters, dead_letters))
    }

    /// Removes the recorded delivery errors of `events`, which may quote their values. With
    /// `clears_keys`, also removes the ordering keys of their rows in subscriptions.
    pub(super) async fn clear_deliveries(
        &self,
        conn: Conn<'_>,
        events: &[EventRef],
        clears_keys: bool,
    ) -> Result<(), DbErr> {
        if self.is_outbox {
            deliveries::clear(conn, &self.names, "last_error", events).await?;
            if clears_keys {
                deliveries::clear(conn, &self.names, "ordering_key", events).await?;
            }
        }
        attempts::remove(conn, &Vec::from_iter(events.iter().map(|event| event.id))).await
    }

    /// Runs `work` in the caller's transaction, or in a new one on a pool.
    pub(super) async fn in_transaction<T, W>(&self, conn: Conn<'_>, work: W) -> Result<T, DbErr>
    where
        T: Send + 'static,
        W: for<'c> FnOnce(Conn<'c>, Self) -> BoxFuture<'c, Result<T, DbErr>> + Send + 'static,
    {
        let table = self.clone();
        let Kind::Pool(pool) = conn.kind() else {
            return work(conn, table).await;
        };
        // A snapshot would predate the commit of a transaction whose lock `work` waits for.
        let needs_level = self.is_outbox && session_defaults(pool).await.is_strict;
        atomic(conn, move |conn| {
            Box::pin(async move {
                if needs_level {
                    deliveries::use_read_committed(conn).await?;
                }
                work(conn, table).await.map(Written::without_events)
            })
        })
        .await
    }

    /// Locks 1 to [`store::MAX_LOCKED_EVENTS`] events until the transaction ends, and reads them
    /// again. A rewrite of their earlier contents would restore what another erasure has removed.
    pub(super) async fn lock(
        &self,
        conn: Conn<'_>,
        events: &[EventRef],
    ) -> Result<LockedEvents, DbErr> {
        let mut delivered = store::lock_payloads(conn, &self.names, events).await?;
        let mut awaited = BTreeSet::new();
        if self.is_outbox {
            let unpublished = delivered.iter().filter(|it| it.published_at.is_none());
            awaited.extend(unpublished.map(|event| event.id));
            let mode = ReadMode::LatestCommitted;
            let queued = deliveries::unpublished(conn, &self.names, events, mode).await?;
            awaited.extend(queued.into_iter().map(|event| event.id));
        }
        delivered.retain(|event| !awaited.contains(&event.id));
        Ok(LockedEvents { delivered, awaited })
    }
}
