//! Makes new events replace those of their schedule keys, in the caller's transaction.
//!
//! A call [locks the keys](Schedule::start), [inspects their events](Schedule::prepare), inserts
//! the new events and [deletes the old ones](Schedule::finish).
//!
//! Invariant: an event gets its sequence while its key is locked or has no row, so the event that
//! stays has the highest sequence.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, FromQueryResult};
use uuid::Uuid;

use super::inspect::Events;
use super::key::{Caller, Cancellation, Key};
use super::keys::{IS_NEW_KEY, Keys};
use super::transaction::{Attempt, Schedule};
use crate::context::clock_offset;
use crate::event::OutboxEntity;
use crate::store::queue::publish::EventRef;
use crate::store::sql::MAX_CHUNK_ROWS;
use crate::store::write::insert::{DueTime, NewEvent, conditional_insert};
use crate::store::write::not_before;

/// The schedule key of a message.
#[derive(Debug, Clone)]
pub(crate) struct KeyRequest {
    pub(crate) name: String,
    /// The maximum wait of a debounce.
    pub(crate) max_wait: Option<Duration>,
}

/// The result of [`Schedule::start`].
pub(crate) enum Started<M> {
    /// The only event has been written, and its key was new.
    Written(M),
    Locked(Keys),
}

/// The effect of one new event.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Replaced {
    Previous(Cancellation),
    /// The event has been deleted again, because its caller is [overtaken](Caller::Overtaken).
    Overtaken,
    /// The event has been deleted again, because its caller is [superseded](Caller::Superseded).
    Superseded,
}

/// The locked keys of a call, and the state of their events.
pub(crate) struct Prepared {
    keys: Keys,
    events: Events,
    /// The caller for each key, if that may differ from [`Caller::Application`].
    callers: HashMap<String, Caller>,
}

impl Prepared {
    /// Returns the time by which a debounced event must be due. A burst continues while its event
    /// can be replaced.
    fn due_by(&self, request: &KeyRequest) -> Option<DateTimeUtc> {
        let own = DueTime::After(request.max_wait?).at(self.keys.now);
        let key = self.keys.by_name.get(&request.name)?;
        let of_burst = self.events.cancellable(key).and(key.due_by);
        Some(of_burst.map_or(own, |time| time.min(own)))
    }

    /// Returns the id of each key's latest event that is pending, with the key's name.
    pub(crate) fn pending_events(&self) -> impl Iterator<Item = (Uuid, &str)> {
        self.keys.by_name.iter().filter_map(|(name, key)| {
            let latest = key.latest.filter(|event| self.events.is_pending(*event))?;
            Some((latest.id, name.as_str()))
        })
    }

    /// Limits the due time of `event` if it is debounced.
    pub(crate) fn limit_due_time(&self, event: &mut NewEvent, request: &KeyRequest) {
        if let (Some(due), Some(due_by)) = (&mut event.not_before, self.due_by(request)) {
            let time = due.at(self.keys.now).min(due_by);
            *due = DueTime::At(time);
            not_before::restamp(&mut event.headers, time);
        }
    }
}

/// An inserted event that has a schedule key.
struct Inserted {
    /// Its position among the messages.
    index: usize,
    event: EventRef,
    due_by: Option<DateTimeUtc>,
}

impl Schedule<'_> {
    /// Locks the keys of `events`. On PostgreSQL, it also writes a single event whose key is new.
    pub(crate) async fn start<E: OutboxEntity>(
        &mut self,
        events: &[NewEvent],
        requests: &[Option<KeyRequest>],
    ) -> Result<Started<E::Model>, DbErr> {
        let (event, request) = match (self.names.backend, self.attempt, events, requests) {
            // An idempotency key must be locked after the schedule key, or writers could deadlock.
            (DbBackend::Postgres, Attempt::First, [event], [Some(request)])
                if event.idempotency_key.is_none() =>
            {
                (event, request)
            }
            _ => {
                let names = requests.iter().flatten().map(|it| it.name.as_str());
                let names = Vec::from_iter(BTreeSet::from_iter(names));
                return Ok(Started::Locked(self.lock(&names).await?));
            }
        };
        let insert = conditional_insert::<E>(event, IS_NEW_KEY)?;
        let (keys, rows) = self
            .insert_if_new(&request.name, request.max_wait, insert)
            .await?;
        for (key, row) in keys.by_name.values().zip(rows) {
            let sequence: Option<i64> = row.try_get("", "sequence")?;
            let id = event.id;
            let inserted = sequence.map(|sequence| EventRef { sequence, id });
            if inserted.is_some() && inserted == key.latest {
                return Ok(Started::Written(E::Model::from_query_result(&row, "")?));
            }
            self.discard(inserted.as_slice()).await?;
        }
        Ok(Started::Locked(keys))
    }

    /// Inspects the events that `requests` replace. The caller handles the events `handled`.
    pub(crate) async fn prepare(
        &mut self,
        keys: Keys,
        requests: &[Option<KeyRequest>],
        handled: &[Uuid],
    ) -> Result<Prepared, DbErr> {
        let mut callers = HashMap::new();
        if !handled.is_empty() {
            let caller = |(name, key): (&String, &Key)| (name.clone(), key.caller(handled));
            callers.extend(keys.by_name.iter().map(caller));
        }
        let mut unwanted = HashSet::new();
        for request in requests.iter().flatten() {
            if request.max_wait.is_some() {
                // The last value of a debounce wins, even if a handler writes it.
                callers.remove(&request.name);
            }
            // Once the maximum wait has ended, the event is left to the relays. Otherwise frequent
            // writes could keep replacing it before one of them claims it.
            let now = DueTime::After(clock_offset()).at(keys.now);
            let is_overdue = |key: &&Key| key.due_by.is_some_and(|time| time <= now);
            let key = keys.by_name.get(&request.name);
            let key = key.filter(|key| request.max_wait.is_none() || !is_overdue(key));
            unwanted.extend(key.and_then(Key::current));
        }
        let changeable = (keys.by_name.iter())
            .filter(|(name, _)| callers.get(*name).is_none_or(|it| it.may_change_key()))
            .map(|(name, key)| (name.as_str(), key));
        let events = self.inspect(&Vec::from_iter(changeable), &unwanted).await?;
        Ok(Prepared {
            keys,
            events,
            callers,
        })
    }

    /// Assigns the keys. `inserted` has the position, the key and the event of each message that
    /// has a key and was not a duplicate. Returns their effects by position.
    pub(crate) async fn finish(
        &self,
        prepared: Prepared,
        inserted: Vec<(usize, &KeyRequest, EventRef)>,
    ) -> Result<HashMap<usize, Replaced>, DbErr> {
        let mut by_key: HashMap<&str, Vec<Inserted>> = HashMap::new();
        for (index, request, event) in inserted {
            let due_by = prepared.due_by(request);
            by_key.entry(&request.name).or_default().push(Inserted {
                index,
                event,
                due_by,
            });
        }
        let mut events = prepared.events;
        let mut effects = HashMap::new();
        let mut assigned = Vec::new();
        for (name, key) in prepared.keys.by_name {
            match by_key.remove(name.as_str()) {
                // The key belongs only to duplicates, which were not written.
                None if key.latest.is_none() => self.remove(&name).await?,
                None => {}
                Some(inserted) => assigned.push(Assignment {
                    caller: *prepared.callers.get(&name).unwrap_or(&Caller::Application),
                    name,
                    key,
                    inserted,
                }),
            }
        }
        for chunk in assigned.chunks_mut(MAX_CHUNK_ROWS) {
            self.assign(chunk, &mut events, &mut effects).await?;
        }
        let mut discarded = Vec::new();
        for Assignment { key, inserted, .. } in &assigned {
            let inserted = inserted.iter().map(|it| it.event);
            discarded.extend(inserted.filter(|event| key.latest != Some(*event)));
        }
        self.discard(&discarded).await?;
        Ok(effects)
    }

    async fn assign(
        &self,
        assignments: &mut [Assignment],
        events: &mut Events,
        effects: &mut HashMap<usize, Replaced>,
    ) -> Result<(), DbErr> {
        let changeable = assignments.iter().filter(|it| it.caller.may_change_key());
        let keys = Vec::from_iter(changeable.map(|it| &it.key));
        let locked = self.lock_events(&keys, events).await?;
        let (mut deleted, mut changed) = (Vec::new(), Vec::new());
        for Assignment {
            name,
            key,
            caller,
            inserted,
        } in assignments
        {
            let previous = events.cancellable(key);
            if let Some(effect) = refusal(key, *caller, previous) {
                effects.extend(inserted.iter().map(|it| (it.index, effect)));
                continue;
            }
            deleted.extend(previous);
            for (position, new) in inserted.iter().enumerate() {
                let has_deleted = position > 0 || previous.is_some();
                let is_pending = |event| events.is_pending(event);
                let result = key.replace(new.event, *caller, has_deleted, is_pending);
                effects.insert(new.index, Replaced::Previous(result));
                key.due_by = new.due_by;
            }
            if key.is_debounced() {
                for event in &key.late {
                    if let Some(state) = events.0.get_mut(event) {
                        self.discard_failed(*event, state).await?;
                    }
                }
            }
            changed.push((name.as_str(), &*key));
        }
        self.delete(&deleted, events, locked, &changed).await
    }
}

/// Returns why `caller` must not replace the current event of `key`. `cancellable` is that event,
/// if it can be deleted.
fn refusal(key: &Key, caller: Caller, cancellable: Option<EventRef>) -> Option<Replaced> {
    match caller {
        Caller::Superseded => Some(Replaced::Superseded),
        Caller::Overtaken => Some(Replaced::Overtaken),
        // A second successor would supersede the first, which has started to run.
        _ if key.has_successor_of(caller) && cancellable.is_none() => Some(Replaced::Overtaken),
        Caller::Application | Caller::Handler(_) => None,
    }
}

/// A locked key, and its new events in the order of their messages.
struct Assignment {
    name: String,
    key: Key,
    caller: Caller,
    inserted: Vec<Inserted>,
}
