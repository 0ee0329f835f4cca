//! Saves the position of a subscription's backfill in each transaction that emits its snapshots.
//!
//! Invariant: a failover that loses one of these transactions fails the next one, or the end of the
//! start. Each transaction saves a distinct position, and only in place of the previous one. Tested
//! in `tests/subscriptions/backfill.rs`.

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use sea_orm::sea_query::SelectStatement;
use sea_orm::{DbErr, QueryResult};
use uuid::Uuid;

use super::backfill_position::Position;
use crate::connection::Conn;
use crate::error::Error;
use crate::store::Store;

/// The position of a backfill that a relay runs under its lease on a subscription's start.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    store: Store,
    subscription_id: i64,
    token: Uuid,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The position that the last transaction has committed. It is empty if there is none.
    saved: String,
    /// The position that the next transaction saves. It covers only earlier batches.
    next: Position,
}

impl Checkpoint {
    /// Reads the saved position. `token` must hold the lease.
    pub(crate) async fn load(
        store: &Store,
        subscription_id: i64,
        token: Uuid,
    ) -> Result<Self, Error> {
        let saved = store.start_position(subscription_id).await?;
        let mut next = Position::parse(saved.as_deref());
        next.count_transaction();
        let saved = saved.unwrap_or_default();
        Ok(Self {
            store: store.clone(),
            subscription_id,
            token,
            state: Mutex::new(State { saved, next }),
        })
    }

    /// Locks the position that the next transaction saves.
    pub(crate) fn position(&self) -> MappedMutexGuard<'_, Position> {
        MutexGuard::map(self.state.lock(), |state| &mut state.next)
    }

    /// Returns the position that the last transaction has committed.
    pub(crate) fn saved(&self) -> String {
        self.state.lock().saved.clone()
    }

    /// Runs the query for a page of keys, unless the server is a former primary, which may lack
    /// rows.
    pub(crate) async fn read_keys(
        &self,
        select: &SelectStatement,
    ) -> Result<Vec<QueryResult>, DbErr> {
        Ok(self.store.backfill_keys(select).await?)
    }

    /// Saves the position in the transaction of `conn`. Call [`confirm`](Self::confirm) after the
    /// commit.
    pub(super) async fn save(&self, conn: Conn<'_>) -> Result<(), DbErr> {
        let from = self.saved();
        let to = self.position().to_text();
        self.store
            .advance_start(&conn, self.subscription_id, self.token, &from, &to)
            .await
    }

    /// Saves the position after a batch, so that another attempt need not repeat the batch. The
    /// next transaction reports any conflict.
    pub(crate) async fn save_between_batches(&self) {
        let from = self.saved();
        let to = self.position().to_text();
        let save = self
            .store
            .save_start(self.subscription_id, self.token, &from, &to);
        if let Ok(true) = save.await {
            self.confirm();
        }
    }

    pub(super) fn confirm(&self) {
        let mut state = self.state.lock();
        state.saved = state.next.to_text();
        state.next.count_transaction();
    }
}
