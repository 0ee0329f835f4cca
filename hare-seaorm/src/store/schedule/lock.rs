//! Locks scheduled events and their rows in `hare_delivery` on MySQL, before `delete` removes them.
//!
//! The snapshots of `delete` include these statements.
//!
//! Invariant: a cancellation waits only for the rows of an event that is not due. Relays lock those
//! only to dispatch or copy them, and wait for no other such row meanwhile. On MySQL, it also
//! waits for an event that only a lock can find, such as one that follows its snapshot.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};
use uuid::Uuid;

use super::inspect::{Event, Events, events_query, is_unclaimed_delivery};
use super::key::Key;
use super::transaction::Schedule;
use crate::store::queue::publish::EventRef;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, sql, table_sql};

/// The subscription ids of the two rows that [`insert_fences`] adds for each event.
const FENCES: [i64; 2] = [i64::MIN, i64::MAX];

/// The rows of `hare_delivery` to delete on MySQL, as pairs of a sequence and a subscription id.
#[derive(Default)]
#[must_use = "the fences must be deleted"]
pub(super) struct LockedRows(pub(super) Vec<(i64, i64)>);

/// What a locking read does with a row that another transaction has locked.
#[derive(Clone, Copy)]
pub(super) enum IfLocked {
    Wait,
    Skip,
}

impl Schedule<'_> {
    /// On MySQL, locks the cancellable events of at most [`MAX_CHUNK_ROWS`] keys, and updates
    /// `events` with their latest state. InnoDB keeps the locks even if it is too late.
    ///
    /// It also locks the late events that `events` lacks, to find out whether they exist. The
    /// caller must have a later event for each, which ends the gap of a deleted one.
    pub(super) async fn lock_events(
        &self,
        keys: &[&Key],
        events: &mut Events,
    ) -> Result<LockedRows, DbErr> {
        if self.names.backend != DbBackend::MySql {
            return Ok(LockedRows::default());
        }
        let cancellable = Vec::from_iter(keys.iter().filter_map(|key| events.cancellable(key)));
        let late = keys.iter().flat_map(|key| &key.late).copied();
        let absent = Vec::from_iter(late.filter(|event| !events.0.contains_key(event)));
        let (due, not_due): (Vec<_>, Vec<_>) =
            cancellable.iter().partition(|it| events.0[it].is_due);
        let mut locked = HashMap::new();
        let awaited = [not_due, absent.clone()].concat();
        for (listed, if_locked) in [(&awaited, IfLocked::Wait), (&due, IfLocked::Skip)] {
            for chunk in listed.chunks(MAX_CHUNK_ROWS) {
                let query = locking(events_query(self.names, chunk, false), if_locked);
                for row in self.rows(query).await? {
                    locked.extend([Event::decode(row)?]);
                }
            }
        }
        for event in absent {
            events.0.extend(locked.remove_entry(&event));
        }
        for event in &cancellable {
            let inspected = events.0.remove(event).unwrap_or_default();
            let state = match locked.remove(event) {
                Some(latest) => Event {
                    deliveries: inspected.deliveries,
                    ..latest
                },
                None => Event {
                    is_cancellable: false,
                    ..inspected
                },
            };
            events.0.insert(*event, state);
        }
        let is_cancellable = |event: &EventRef| events.0[event].is_cancellable;
        let cancellable = Vec::from_iter(cancellable.into_iter().filter(is_cancellable));
        if cancellable.is_empty() {
            return Ok(LockedRows::default());
        }
        self.lock_deliveries(&cancellable, &due, events).await
    }

    /// Locks the rows of the `locked` events in `hare_delivery`, and checks them for claims.
    async fn lock_deliveries(
        &self,
        locked: &[EventRef],
        due: &[EventRef],
        events: &mut Events,
    ) -> Result<LockedRows, DbErr> {
        let fences = locked.iter().map(|event| event.sequence);
        let mut rows = Vec::from_iter(fences.cartesian_product(FENCES));
        self.change(insert_fences(self.names, &rows), rows.len())
            .await?;
        let due = Vec::from_iter(locked.iter().copied().filter(|it| due.contains(it)));
        let free = self.deliveries(&due, IfLocked::Skip).await?;
        let is_busy = |event: &EventRef| {
            let free = free.get(&event.sequence).map_or(0, Vec::len);
            due.contains(event) && free < events.0[event].deliveries
        };
        let awaited = Vec::from_iter(locked.iter().copied().filter(|it| !is_busy(it)));
        let mut deliveries = self.deliveries(&awaited, IfLocked::Wait).await?;
        for event in locked {
            let Some(state) = events.0.get_mut(event) else {
                continue;
            };
            let own = deliveries.remove(&event.sequence).unwrap_or_default();
            state.deliveries = own.len();
            state.is_cancellable = awaited.contains(event)
                && own.iter().all(|(_, is_unclaimed)| *is_unclaimed)
                && !state.lacks_evidence();
            if state.is_cancellable {
                rows.extend(own.iter().map(|(id, _)| (event.sequence, *id)));
            }
        }
        Ok(LockedRows(rows))
    }

    /// Locks the rows of `events`. Returns their subscriptions by sequence, and for each whether it
    /// is unclaimed.
    async fn deliveries(
        &self,
        events: &[EventRef],
        if_locked: IfLocked,
    ) -> Result<HashMap<i64, Vec<(i64, bool)>>, DbErr> {
        let mut found: HashMap<_, Vec<_>> = HashMap::new();
        if events.is_empty() {
            return Ok(found);
        }
        let query = lock_deliveries(self.names, events, if_locked);
        for row in self.rows(query).await? {
            let is_unclaimed = row.try_get::<i64>("", "is_unclaimed")? == 1;
            let delivery = (row.try_get("", "subscription_id")?, is_unclaimed);
            let sequence = row.try_get("", "sequence")?;
            found.entry(sequence).or_default().push(delivery);
        }
        Ok(found)
    }
}

fn locking(query: Fragment, if_locked: IfLocked) -> Fragment {
    match if_locked {
        IfLocked::Wait => sql!("{query}\nFOR UPDATE", query),
        IfLocked::Skip => sql!("{query}\nFOR UPDATE SKIP LOCKED", query),
    }
}

/// Builds the MySQL `INSERT` of a row before and a row after each event's rows in `hare_delivery`.
///
/// At REPEATABLE READ, a locking read also
/// [locks the gaps](https://dev.mysql.com/doc/refman/8.4/en/innodb-locking.html#innodb-gap-locks)
/// around its rows, which would block the dispatch of other events. These rows end the gaps, and
/// keep doing so after they are deleted. They are never committed.
pub(super) fn insert_fences(names: &TableNames, fences: &[(i64, i64)]) -> Fragment {
    let row = |&(sequence, subscription): &(i64, i64)| {
        table_sql!(
            names,
            "({sequence}, {subscription}, {id}, '', {now})",
            sequence,
            subscription,
            id = Uuid::nil(),
        )
    };
    table_sql!(
        names,
        "INSERT INTO {delivery_table} (sequence, subscription_id, id, topic, created_at) VALUES {rows}",
        rows = Fragment::joined(", ", fences.iter().map(row)),
    )
}

/// Builds the MySQL query that locks each event's rows between the [`FENCES`]. With an equality on
/// the sequence, or a list, MySQL could ignore those bounds.
pub(super) fn lock_deliveries(
    names: &TableNames,
    events: &[EventRef],
    if_locked: IfLocked,
) -> Fragment {
    let lock = |event: &EventRef| {
        let query = table_sql!(
            names,
            "SELECT d.sequence, d.subscription_id, CAST(({is_unclaimed}) AS SIGNED) AS is_unclaimed\
             \nFROM {delivery_table} AS d{by_primary}\
             \nWHERE d.sequence >= {sequence} AND d.sequence <= {sequence}\
             \n  AND d.subscription_id > {first} AND d.subscription_id < {last} AND d.id = {id}",
            is_unclaimed = is_unclaimed_delivery(),
            sequence = event.sequence,
            first = FENCES[0],
            last = FENCES[1],
            id = event.id,
        );
        sql!("({query})", query = locking(query, if_locked))
    };
    Fragment::joined("\nUNION ALL ", events.iter().map(lock))
}
