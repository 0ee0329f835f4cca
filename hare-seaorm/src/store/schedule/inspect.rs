//! Reads whether the events of schedule keys are pending, and whether a relay has claimed them.
//!
//! Invariant: an event that shows a claim is not locked, because that would delay its relay.

use std::collections::{HashMap, HashSet};

use sea_orm::{DbBackend, DbErr, QueryResult};
use uuid::Uuid;

use super::key::Key;
use super::transaction::{Attempt, Schedule, conflict, lock_error};
use crate::store::history::horizon::event_columns;
use crate::store::queue::publish::EventRef;
use crate::store::row_security::{Command, Table, require_rows};
use crate::store::sql::conventions::dispatched;
use crate::store::sql::table::{TableNames, json_contains};
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, and_without_scan, in_sequences, padded, sql, table_sql,
};

/// The state of a scheduled event.
#[derive(Default)]
pub(super) struct Event {
    /// Whether the call may delete the event. On MySQL, its locks must still confirm that.
    pub(super) is_cancellable: bool,
    /// Whether a relay can still send it, if only as a retried dead letter.
    pub(super) is_pending: bool,
    /// Whether one of its rows has [failed](has_failed).
    pub(super) has_failed: bool,
    pub(super) is_due: bool,
    pub(super) is_published: bool,
    /// The number of its rows in `hare_delivery`.
    pub(super) deliveries: usize,
    pub(super) ordering_key: Option<String>,
    /// Its row of [`events_query`], if `history` can read the event.
    pub(super) change: Option<QueryResult>,
}

impl Event {
    /// Decodes a row of [`events_query`].
    pub(super) fn decode(row: QueryResult) -> Result<(EventRef, Self), DbErr> {
        let flag = |name| row.try_get::<bool>("", name);
        let event = EventRef {
            sequence: row.try_get("", "sequence")?,
            id: row.try_get("", "id")?,
        };
        let state = Self {
            is_cancellable: flag("is_unclaimed")?,
            is_pending: flag("is_pending")?,
            has_failed: flag("has_failed")?,
            is_due: flag("is_due")?,
            is_published: flag("is_published")?,
            deliveries: usize::try_from(row.try_get::<i64>("", "deliveries")?).unwrap_or_default(),
            ordering_key: row.try_get("", "ordering_key")?,
            change: flag("may_be_change")?.then_some(row),
        };
        Ok((event, state))
    }

    /// Returns whether the event may have been sent although it shows no claim. Without its rows,
    /// a dispatched event does not show that.
    pub(super) fn lacks_evidence(&self) -> bool {
        self.deliveries == 0 && self.is_due && self.is_published
    }
}

/// The events of some keys. An absent event has been deleted, or on MySQL is a late event that only
/// a lock may find.
#[derive(Default)]
pub(super) struct Events(pub(super) HashMap<EventRef, Event>);

impl Events {
    pub(super) fn is_pending(&self, event: EventRef) -> bool {
        self.0.get(&event).is_some_and(|state| state.is_pending)
    }

    /// Returns the current event of `key`, if the call may delete it.
    pub(super) fn cancellable(&self, key: &Key) -> Option<EventRef> {
        let is_cancellable =
            |event: &EventRef| self.0.get(event).is_some_and(|it| it.is_cancellable);
        key.current().filter(is_cancellable)
    }

    pub(super) fn ordering_key(&self, event: EventRef) -> Option<&str> {
        self.0.get(&event)?.ordering_key.as_deref()
    }
}

impl Schedule<'_> {
    /// Reads the events of the locked `keys`. Only the `unwanted` ones can be cancellable. On
    /// PostgreSQL, the same statement locks those that are.
    ///
    /// One pending late event decides a call's result. If there is one at either end of a long
    /// list, the events in between are not read, and count as pending.
    pub(super) async fn inspect(
        &self,
        keys: &[(&str, &Key)],
        unwanted: &HashSet<EventRef>,
    ) -> Result<Events, DbErr> {
        let parts = Vec::from_iter(keys.iter().map(|(_, key)| key.ends_and_middle()));
        let mut listed = Vec::from_iter(parts.iter().flat_map(|(ends, _)| ends).copied());
        let mut events = Events::default();
        if listed.is_empty() {
            return Ok(events);
        }
        for chunk in listed.chunks(MAX_CHUNK_ROWS) {
            self.inspect_chunk(chunk, unwanted, &mut events).await?;
        }
        for ((_, key), (ends, middle)) in keys.iter().zip(parts) {
            let current = key.current();
            let is_pending_and_late = |&it: &EventRef| Some(it) != current && events.is_pending(it);
            if ends.iter().any(is_pending_and_late) {
                for event in middle {
                    events.0.entry(*event).or_default().is_pending = true;
                }
                continue;
            }
            for chunk in middle.chunks(MAX_CHUNK_ROWS) {
                self.inspect_chunk(chunk, unwanted, &mut events).await?;
            }
            listed.extend(middle);
        }
        if self.names.backend == DbBackend::MySql {
            self.add_unseen(keys, unwanted, &mut events).await?;
        }
        let is_cancellable = |event: &EventRef| events.0.get(event).map(|it| it.is_cancellable);
        let relies_on_all_rows = listed.iter().any(|it| is_cancellable(it) != Some(false));
        match self.require_all_rows().await {
            Err(error) if relies_on_all_rows => return Err(error),
            Err(_) => events.0.values_mut().for_each(|it| it.is_pending = true),
            Ok(()) => {}
        }
        Ok(events)
    }

    async fn inspect_chunk(
        &self,
        listed: &[EventRef],
        unwanted: &HashSet<EventRef>,
        events: &mut Events,
    ) -> Result<(), DbErr> {
        let mut query = events_query(self.names, listed, true);
        let ids = listed.iter().filter(|event| unwanted.contains(event));
        let ids = Vec::from_iter(ids.map(|event| event.id));
        let locks = self.names.backend == DbBackend::Postgres && !ids.is_empty();
        if locks {
            query = with_locks(self.names, query, &ids, self.attempt);
        }
        let rows = match locks {
            true => self.rows(query).await,
            false => self.unlocked_rows(query).await,
        };
        for row in rows.map_err(lock_error)? {
            let lacks_lock = locks
                && match row.try_get::<Option<bool>>("", "is_locked")? {
                    None => true,
                    Some(true) => false,
                    // The row was claimed after the statement's snapshot, and must not stay locked.
                    Some(false) => return Err(conflict(None)),
                };
            let (event, mut state) = Event::decode(row)?;
            state.is_cancellable &=
                unwanted.contains(&event) && !lacks_lock && !state.lacks_evidence();
            events.0.insert(event, state);
        }
        Ok(())
    }

    /// Adds the current events that an [unlocked read](Self::unlocked_rows) misses on MySQL. A lock
    /// still finds them. A lock on a deleted event would cover a gap, and could block writers.
    async fn add_unseen(
        &self,
        keys: &[(&str, &Key)],
        unwanted: &HashSet<EventRef>,
        events: &mut Events,
    ) -> Result<(), DbErr> {
        let current = keys
            .iter()
            .filter_map(|(name, key)| Some((*name, key.current()?)));
        let absent = Vec::from_iter(current.filter(|(_, event)| !events.0.contains_key(event)));
        let names = Vec::from_iter(absent.iter().map(|(name, _)| *name));
        let visible = self.read(&names).await?;
        for (name, event) in absent {
            if visible.get(name).and_then(|key| key.latest) != Some(event) {
                let unseen = Event {
                    is_cancellable: unwanted.contains(&event),
                    is_pending: true,
                    ..Event::default()
                };
                events.0.insert(event, unseen);
            }
        }
        Ok(())
    }

    /// Fails if row-level security can hide an event or one of its rows.
    async fn require_all_rows(&self) -> Result<(), DbErr> {
        if !self.is_protected {
            return Ok(());
        }
        let writes = [Command::Update, Command::Delete];
        let needs = [Table::Outbox, Table::Delivery].map(|table| writes.map(|it| (table, it)));
        Ok(require_rows(self.conn, self.names, needs.as_flattened()).await?)
    }
}

/// Returns the condition that the row `alias` of a scheduled event has no evidence of a claim,
/// apart from its `published_at`. Only a claim clears the due time.
fn has_no_claim(alias: &str) -> Fragment {
    sql!(
        "{of}.claims = 0 AND {of}.attempts = 0 AND {of}.lease_token IS NULL AND {of}.last_error IS NULL\
         \n    AND {of}.dead_lettered_at IS NULL AND {of}.next_attempt_at IS NOT NULL",
        of = Fragment::text(alias),
    )
}

/// Returns the condition that the row `alias` awaits a retry or is a dead letter, and has no lease.
pub(super) fn has_failed(alias: &str) -> Fragment {
    sql!(
        "({of}.published_at IS NULL AND {of}.lease_token IS NULL\
         \n    AND ({of}.attempts > 0 OR {of}.dead_lettered_at IS NOT NULL))",
        of = Fragment::text(alias),
    )
}

/// Returns the condition that no relay has claimed the row `d` of `hare_delivery`.
pub(super) fn is_unclaimed_delivery() -> Fragment {
    let has_no_claim = has_no_claim("d");
    sql!("d.published_at IS NULL AND {has_no_claim}", has_no_claim)
}

/// Returns the condition that no direct relay has claimed the event `o`.
fn is_unclaimed_event() -> Fragment {
    sql!(
        "((o.published_at IS NULL OR {is_dispatched}) AND {has_no_claim}) IS TRUE",
        is_dispatched = dispatched::condition(),
        has_no_claim = has_no_claim("o"),
    )
}

/// Builds the query for the rows that have the sequences of `events`. Unless it `reads_deliveries`,
/// a dispatched event counts as pending.
pub(super) fn events_query(
    names: &TableNames,
    events: &[EventRef],
    reads_deliveries: bool,
) -> Fragment {
    let backend = names.backend;
    let count = |condition: Fragment| {
        table_sql!(
            names,
            "(SELECT COUNT(*) FROM {delivery_table} AS d{by_primary}\
             \n    WHERE d.sequence = o.sequence AND d.id = o.id{condition}{without_scan})",
            condition,
            without_scan = and_without_scan(backend, "d.sequence"),
        )
    };
    let states = if reads_deliveries {
        "{is_unclaimed} AND {claimed} = 0 AS is_unclaimed,\
         \n  o.published_at IS NULL OR {undelivered} > 0 AS is_pending,\n  {deliveries} AS deliveries,\
         \n  {has_failed} OR {failed} > 0 AS has_failed"
    } else {
        "{is_unclaimed} AS is_unclaimed,\
         \n  (o.published_at IS NULL OR {is_dispatched}) IS TRUE AS is_pending, 0 * o.sequence AS deliveries,\
         \n  {has_failed} AS has_failed"
    };
    let states = sql!(
        states,
        is_unclaimed = is_unclaimed_event(),
        is_dispatched = dispatched::condition(),
        claimed = count(sql!(" AND NOT ({it})", it = is_unclaimed_delivery())),
        undelivered = count(Fragment::text(" AND (d.published_at IS NULL) IS TRUE")),
        deliveries = count(Fragment::default()),
        has_failed = has_failed("o"),
        failed = count(sql!(" AND {it} IS TRUE", it = has_failed("d"))),
    );
    let has_member = |quoted_name| json_contains(backend, "payload", quoted_name);
    let sequences = Vec::from_iter(events.iter().map(|event| event.sequence));
    table_sql!(
        names,
        "SELECT o.sequence, o.id, {columns}, o.ordering_key, o.published_at IS NOT NULL AS is_published,\
         \n  {states},\
         \n  (o.next_attempt_at <= {now}{elapsed} OR o.next_attempt_at = {parked}) IS TRUE AS is_due,\
         \n  ({has_members}) IS TRUE AS may_be_change\
         \nFROM {outbox_table} AS o{by_primary} WHERE {is_listed}{without_scan}",
        columns = event_columns(backend),
        states,
        // On PostgreSQL, `now()` is the start of the caller's transaction.
        elapsed = names.only_on(DbBackend::Postgres, " + (statement_timestamp() - now())"),
        has_members = Fragment::joined(" AND ", [r#""model""#, r#""operation""#].map(has_member)),
        is_listed = in_sequences(backend, "o.sequence", &sequences),
    )
}

/// Makes an [`events_query`] on PostgreSQL lock the unclaimed events among `ids`. It skips a due
/// event that is locked. `is_locked` is null without a lock, and false if the locked row has a
/// claim.
fn with_locks(names: &TableNames, query: Fragment, ids: &[Uuid], attempt: Attempt) -> Fragment {
    let lock = table_sql!(
        names,
        "SELECT {is_unclaimed}\
         \n    FROM {outbox_table} AS o WHERE o.sequence = e.sequence AND o.id = e.id{without_scan} FOR UPDATE",
        is_unclaimed = is_unclaimed_event(),
    );
    sql!(
        "WITH e AS MATERIALIZED (\n{query}\n)\
         \nSELECT e.*, CASE WHEN NOT e.is_unclaimed OR e.id NOT IN ({ids}) THEN NULL\
         \n  WHEN NOT e.is_due THEN ({lock})\
         \n  WHEN {locks_due} THEN ({lock} SKIP LOCKED) END AS is_locked\nFROM e",
        query,
        ids = padded(ids),
        lock,
        locks_due = attempt == Attempt::First,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVENT: EventRef = EventRef {
        sequence: 7,
        id: Uuid::nil(),
    };

    reviewed_sql!(|names| {
        let mut query = events_query(names, &[EVENT], true);
        if names.backend == DbBackend::Postgres {
            query = with_locks(names, query, &[EVENT.id], Attempt::First);
        }
        let parts = [events_query(names, &[EVENT], false), query];
        Vec::from_iter(parts.map(|part| part.into_statement(names.backend)))
    });
}
