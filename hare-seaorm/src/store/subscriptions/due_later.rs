//! Remembers which events are scheduled, so that a relay need not scan the outbox for each
//! [copy](super::scheduled). No index has the due times of published events.
//!
//! Invariant: after a refresh, the list has every committed event that is due after its bound. An
//! event that one refresh cannot see is dispatched after that refresh began, so the next finds it
//! by its `published_at`, or among the undispatched events. The list may also have other sequences,
//! so its user checks each event again. Tested in `tests/subscriptions/transactions.rs`.

use std::collections::{BTreeSet, HashMap};

use chrono::TimeDelta;
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use super::retention::is_due_after;
use crate::error::Error;
use crate::store::run::{Store, sequence};
use crate::store::sql::clock::time_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, statement, unindexed};

pub(super) const DURING: &str = "copying scheduled events";

/// The most events that one statement of a full scan reads.
const WINDOW: usize = 50_000;

/// The age at which the list is rebuilt, which drops the events that have become due.
const MAX_AGE: TimeDelta = TimeDelta::hours(1);

/// How far a refresh reaches back before the previous one, to allow for a clock that is adjusted.
const OVERLAP: TimeDelta = TimeDelta::seconds(5);

/// How far the bound lies before the first copy's, for transactions that commit out of order.
const SLACK: TimeDelta = TimeDelta::minutes(10);

/// The events that are due after some time.
#[derive(Debug)]
pub(crate) struct ScheduledEvents {
    due_after: DateTimeUtc,
    scanned_at: DateTimeUtc,
    refreshed_at: DateTimeUtc,
    by_topic: HashMap<String, BTreeSet<i64>>,
}

impl ScheduledEvents {
    /// Returns the sequences of the wanted topics, in ascending order.
    pub(super) fn sequences(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<i64> {
        let wanted = self.by_topic.iter().filter(|(topic, _)| is_wanted(topic));
        Vec::from_iter(wanted.flat_map(|(_, it)| it).copied().sorted().dedup())
    }
}

impl Store {
    /// Returns at least the events that are due after `due_after`. It scans the outbox only if
    /// `known` cannot be brought up to date.
    pub(super) async fn scheduled_events(
        &self,
        known: Option<ScheduledEvents>,
        due_after: DateTimeUtc,
    ) -> Result<ScheduledEvents, Error> {
        let (names, now) = (&self.names, self.current_time().await?);
        let usable = known.filter(|known| {
            known.due_after <= due_after
                && (known.refreshed_at..known.scanned_at + MAX_AGE).contains(&now)
        });
        if let Some(mut events) = usable {
            let since = events.refreshed_at - OVERLAP;
            let statement = recent_statement(names, since, events.due_after);
            self.add_scheduled(&mut events, statement).await?;
            events.refreshed_at = now;
            return Ok(events);
        }
        let mut events = ScheduledEvents {
            due_after: due_after - SLACK,
            scanned_at: now,
            refreshed_at: now,
            by_topic: HashMap::new(),
        };
        let optional = |row: &QueryResult| row.try_get::<Option<i64>>("", "sequence");
        let (mut after, last) = (i64::MIN, self.newest_sequence().await?);
        while after < last
            && let Some(end) = (self.one(DURING, window_statement(names, after), optional)).await?
        {
            let statement = scan_statement(names, after, end, events.due_after);
            self.add_scheduled(&mut events, statement).await?;
            after = end;
        }
        Ok(events)
    }

    async fn add_scheduled(
        &self,
        events: &mut ScheduledEvents,
        query: Statement,
    ) -> Result<(), Error> {
        for (topic, sequence) in self.all(DURING, query, topic_and_sequence).await? {
            events.by_topic.entry(topic).or_default().insert(sequence);
        }
        Ok(())
    }
}

pub(super) fn topic_and_sequence(row: &QueryResult) -> Result<(String, i64), DbErr> {
    Ok((row.try_get("", "topic")?, sequence(row)?))
}

pub(super) fn time(names: &TableNames, time: DateTimeUtc) -> Fragment {
    Fragment::value(time_value(names.backend, Some(time)))
}

/// Builds the query for the last sequence of the [`WINDOW`] that follows `after`.
fn window_statement(names: &TableNames, after: i64) -> Statement {
    statement!(
        names,
        "SELECT MAX(w.sequence) AS sequence FROM (\
         \n  SELECT o.sequence FROM {outbox_table} AS o{by_primary} WHERE o.sequence > {after} ORDER BY o.sequence LIMIT {limit}\
         \n) AS w",
        after,
        limit = inline_number(WINDOW),
    )
}

fn scan_statement(names: &TableNames, after: i64, end: i64, due_after: DateTimeUtc) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.topic FROM {outbox_table} AS o{by_primary}\
         \nWHERE o.sequence > {after} AND o.sequence <= {end} AND {is_due_later}",
        after,
        end,
        is_due_later = unindexed(names.backend, &is_due_after(names, &time(names, due_after))),
    )
}

/// Builds the query for the scheduled events that are undispatched, or were dispatched at or after
/// `since`. PostgreSQL assumes that a range with two bounds matches few rows.
fn recent_statement(names: &TableNames, since: DateTimeUtc, due_after: DateTimeUtc) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.topic FROM {outbox_table} AS o{no_primary}\
         \nWHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_due_later}\
         \nUNION ALL SELECT o.sequence, o.topic FROM {outbox_table} AS o{no_primary}\
         \nWHERE o.published_at IS NOT NULL AND o.published_at BETWEEN {since} AND {parked} AND {is_due_later}",
        since = time(names, since),
        is_due_later = is_due_after(names, &time(names, due_after)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let time = DateTimeUtc::UNIX_EPOCH;
        vec![
            window_statement(names, 0),
            scan_statement(names, 0, 9, time),
            recent_statement(names, time, time),
        ]
    });
}
