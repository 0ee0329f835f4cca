//! Cancels the events of one schedule key, in the caller's transaction.

use std::collections::HashSet;

use sea_orm::DbErr;
use uuid::Uuid;

use super::key::{Caller, Cancellation, Key};
use super::lock::LockedRows;
use super::transaction::Schedule;
use crate::store::queue::publish::EventRef;

/// The result of a cancellation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcome {
    pub(crate) cancellation: Cancellation,
    /// Whether it has deleted the latest event, which is possible even if it is too late.
    pub(crate) has_deleted: bool,
    /// Whether it has deleted an event, or stopped the handler of one from scheduling a successor.
    pub(crate) has_effect: bool,
    /// Whether the deleted event held an ordering key.
    pub(crate) has_freed_key: bool,
}

impl From<Cancellation> for Outcome {
    fn from(cancellation: Cancellation) -> Self {
        Self {
            cancellation,
            has_deleted: false,
            has_effect: false,
            has_freed_key: false,
        }
    }
}

impl Schedule<'_> {
    /// Cancels the key `name`. `handled` has the events that the caller handles.
    pub(crate) async fn cancel(&mut self, name: &str, handled: &[Uuid]) -> Result<Outcome, DbErr> {
        let key = self.lock_one(name).await?;
        let caller = key.caller(handled);
        self.cancel_locked(name, key, caller).await
    }

    /// Cancels the key `name` on behalf of an operator, unless it has a later event than `id`.
    pub(super) async fn cancel_event(&mut self, name: &str, id: Uuid) -> Result<Outcome, DbErr> {
        let key = self.lock_one(name).await?;
        if key.latest.is_some_and(|event| event.id != id) {
            return Ok(Cancellation::NotFound.into());
        }
        self.cancel_locked(name, key, Caller::Application).await
    }

    /// Deletes a scheduled event, with or without a key, unless a relay has claimed it.
    pub(super) async fn cancel_any(&mut self, event: EventRef) -> Result<(), DbErr> {
        // A key of its own lasts for this transaction. The event's real key becomes stale.
        let name = format!("hare:{}", event.id);
        let mut key = self.lock_one(&name).await?;
        key.latest = Some(event);
        let outcome = self.cancel_locked(&name, key, Caller::Application).await?;
        match outcome.cancellation {
            Cancellation::TooLate => self.remove(&name).await,
            Cancellation::Cancelled | Cancellation::NotFound => Ok(()),
        }
    }

    async fn lock_one(&mut self, name: &str) -> Result<Key, DbErr> {
        let keys = self.lock(&[name]).await?.by_name;
        Ok(keys.into_values().next().unwrap_or_default())
    }

    async fn cancel_locked(
        &mut self,
        name: &str,
        mut key: Key,
        caller: Caller,
    ) -> Result<Outcome, DbErr> {
        let Some(latest) = key.latest else {
            self.remove(name).await?;
            return Ok(Cancellation::NotFound.into());
        };
        if !caller.may_change_key() {
            return Ok(Cancellation::TooLate.into());
        }
        let unwanted = HashSet::from_iter(key.current());
        let mut events = self.inspect(&[(name, &key)], &unwanted).await?;
        let locked = match events.cancellable(&key) {
            Some(_) => self.lock_events(&[&key], &mut events).await?,
            None => LockedRows::default(),
        };
        let (deleted, before) = (events.cancellable(&key), key.clone());
        let cancellation = if deleted.is_some() {
            key.cancel(caller, |event| events.is_pending(event))
        } else {
            key.cancel_too_late(caller);
            Cancellation::TooLate
        };
        let outcome = Outcome {
            cancellation,
            has_deleted: deleted.is_some(),
            has_effect: deleted.is_some() || (key != before && events.is_pending(latest)),
            has_freed_key: deleted.is_some() && events.ordering_key(latest).is_some(),
        };
        let changed = (key != before && key.latest.is_some()).then_some((name, &key));
        self.delete(deleted.as_slice(), &mut events, locked, changed.as_slice())
            .await?;
        if key.latest.is_none() {
            self.remove(name).await?;
        }
        Ok(outcome)
    }
}
