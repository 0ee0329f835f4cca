//! Deletes old published events and dead letters in batches.
//!
//! Invariant: a row is deleted only if, *at the time of the `DELETE`*, it has been published or
//! dead-lettered for longer than the requested age. A dead letter that is retried during a cleanup
//! is kept. So is an event that a subscription still needs, or that a pending failure event refers
//! to.
//!
//! Each batch selects its rows without waiting for locks, raises the
//! [horizon](crate::store::history::horizon) of their topics, and then deletes the rows by primary
//! key. The *horizon* is the time up to which a topic's events may have been deleted.
//! [`expiry`](super::expiry) has that last step.
//!
//! A batch starts where the previous one ended. If it started at the oldest row, every batch would
//! rescan the rows that remain in the index: rows of topics with a longer retention, and deleted
//! rows that have not been vacuumed.

use std::collections::{BTreeSet, HashSet};
use std::iter::zip;
use std::time::Duration;

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, Statement};

use super::expiry::{Batch, DURING, OldEvent};
use crate::connection::Conn;
use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::history::horizon::{TopicTimes, add_events, event_columns};
use crate::store::row_security::{Command, Need, READ_SUBSCRIPTIONS, Table};
use crate::store::run::idle::DEFAULT_IDLE_TIMEOUT;
use crate::store::run::{Store, count};
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::expired;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_all_filters, and_topics};
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, in_sequences, number, sql, statement, unindexed,
};
use crate::store::subscriptions::{is_unneeded, nobody_is_copying};

/// The default for the maximum number of events that one statement deletes.
pub(crate) const DEFAULT_BATCH_SIZE: u64 = 1000;

/// The most events that one dispatch publishes.
const MAX_TIES: u64 = 1_000;

/// A state in which relays no longer try to deliver an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FinalState {
    Published,
    DeadLettered,
}

impl FinalState {
    /// Returns the column that holds the time at which an event entered this state.
    pub(in crate::store) fn column(self) -> &'static str {
        match self {
            Self::Published => "published_at",
            Self::DeadLettered => "dead_lettered_at",
        }
    }
}

/// Selects the events that a cleanup deletes.
#[derive(Debug, Clone)]
pub(crate) struct CleanupFilter {
    pub(crate) state: FinalState,
    /// How long an event must have been in `state`.
    pub(crate) older_than: Duration,
    /// An event's topic must match all of these filters.
    pub(crate) topics: Vec<TopicFilter>,
}

/// Where a batch starts to scan: an inclusive lower bound on the time at which events entered their
/// [`FinalState`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchStart {
    /// No lower bound.
    Oldest,
    /// This long before the database's current time.
    Ago(Duration),
    At(DateTimeUtc),
}

/// Which of the expired rows a cleanup must keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protection {
    None,
    /// The events that a subscription still needs.
    Subscriptions,
}

/// The result of deleting one batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchOutcome {
    pub(crate) deleted: u64,
    /// Where the next batch starts, or `None` if the cleanup is finished.
    pub(crate) next: Option<BatchStart>,
    /// Whether old events remain, because they are locked or a new subscription is to copy them. A
    /// later cleanup must not start after them.
    pub(crate) is_blocked: bool,
}

impl Store {
    /// Deletes up to `limit` events that match `filter`, oldest first, beginning at `start`.
    ///
    /// The first batch of a full cleanup of published events also prunes the schedule keys.
    pub(crate) async fn delete_old(
        &self,
        filter: &CleanupFilter,
        start: BatchStart,
        limit: u64,
    ) -> Result<BatchOutcome, Error> {
        let protection = self.protection(filter);
        let outcome = self.delete_batch(filter, protection, start, limit).await?;
        if start == BatchStart::Oldest && protection == Protection::Subscriptions {
            self.prune_schedule_keys().await?;
        }
        Ok(outcome)
    }

    async fn delete_batch(
        &self,
        filter: &CleanupFilter,
        protection: Protection,
        start: BatchStart,
        limit: u64,
    ) -> Result<BatchOutcome, Error> {
        let names = &self.names;
        let statement = select_batch_statement(names, filter, protection, start, limit);
        let mut rows = self.rows(DURING, statement).await?;
        let policies = self.policies().await?;
        policies.require(&self.cleanup_needs(protection))?;
        let is_full = rows.len() as u64 == limit;
        // Find the latest time at which a row entered its final state. A timestamp that cannot be
        // decoded is skipped, so that it does not stop the cleanup.
        let latest_time = rows
            .iter()
            .filter_map(|row| row.try_get::<DateTimeUtc>("", "since").ok())
            .max();
        let has_deliveries = protection == Protection::Subscriptions;
        if has_deliveries
            && self.backend() == DbBackend::MySql
            && let Some(time) = latest_time.filter(|_| is_full)
        {
            let ties = ties_statement(names, filter, time);
            rows.extend(self.rows(DURING, ties).await?);
        }
        let events: Result<Vec<_>, DbErr> = rows.iter().map(OldEvent::decode).collect();
        let events = events.map_err(|error| Error::database(DURING, error))?;
        let outcome = BatchOutcome {
            deleted: 0,
            next: None,
            is_blocked: events.iter().any(|event| event.is_suspended),
        };
        if events.is_empty() || outcome.is_blocked {
            return Ok(outcome);
        }
        let sequences = Vec::from_iter(events.iter().map(|it| it.sequence).sorted().dedup());
        if has_deliveries {
            self.require_no_hidden_subscriber(&policies, &sequences)
                .await?;
        }
        // A failure event commits with its dead letter, so this read must follow that of the batch.
        let awaited = self.awaited_sequences(protection).await?;
        let is_deletable = |it: &OldEvent| !it.may_be_needed && !awaited.contains(&it.sequence);
        let deletable = events.iter().filter(|it| is_deletable(it));
        let deletable = HashSet::from_iter(deletable.map(|event| event.sequence));
        // Only an event with an ordering key is marked as expired.
        let expiring = (events.iter()).filter(|it| is_deletable(it) || it.ordering_key.is_some());
        let expiring = Vec::from_iter(expiring.map(|event| event.sequence).sorted().dedup());
        if has_deliveries && !expiring.is_empty() {
            let topics = rows.iter().filter_map(|row| row.try_get("", "topic").ok());
            self.record_gaps(&expiring, &deletable, &topics.collect())
                .await?;
        }
        let rows = zip(rows, &events).filter(|(_, event)| is_deletable(event));
        let mut times = TopicTimes::new();
        add_events(&mut times, &Vec::from_iter(rows.map(|(row, _)| row)));
        self.raise_horizon(&times).await?;

        let batch = Batch {
            names: names.clone(),
            deletable,
            recheck: recheck_statement(names, filter, protection, &sequences, latest_time),
            sequences,
            has_deliveries,
        };
        let timeout = DEFAULT_IDLE_TIMEOUT;
        let progress =
            self.in_timed_transaction(DURING, timeout, |db| Box::pin(batch.run(Conn::new(db))));
        let progress = progress.await?;

        // The next batch starts at `latest_time` rather than after it, because `limit` may have cut
        // off other rows with the same time. It must select a blocked event again.
        let next = latest_time.filter(|_| !progress.is_blocked);
        let next = next.map_or(start, BatchStart::At);
        // Stop if the batch made no progress. If a trigger or a row-level security policy prevents
        // the deletion, the same batch would be selected forever.
        let is_stuck = progress.deleted + progress.marked == 0 && next == start;
        Ok(BatchOutcome {
            deleted: progress.deleted,
            next: (is_full && !is_stuck).then_some(next),
            is_blocked: progress.is_blocked,
        })
    }

    /// Returns the events that failure handlers have yet to load. That includes an event which has
    /// been retried and delivered, because a handler would take it for a deleted dead letter.
    async fn awaited_sequences(&self, protection: Protection) -> Result<BTreeSet<i64>, Error> {
        let own = self.subscription().map(|subscription| subscription.id);
        if own.is_none() && protection == Protection::None {
            return Ok(BTreeSet::new());
        }
        let mut pending = self.pending_failures().await?;
        pending.retain(|(_, failure)| own.is_none_or(|id| id == failure.subscription_id));
        Ok(pending.iter().map(|(_, it)| it.sequence).collect())
    }

    /// Returns the stores of this outbox's subscriptions in which `filter` may match dead letters.
    /// Their delivered rows need no cleanup, because they are deleted with their events.
    pub(crate) async fn subscriptions_to_clean(
        &self,
        filter: &CleanupFilter,
    ) -> Result<Vec<Self>, Error> {
        if filter.state == FinalState::Published || self.subscription().is_some() {
            return Ok(Vec::new());
        }
        let subscriptions = self
            .subscriptions_with_dead_letters(filter.older_than)
            .await?;
        self.require_rows(&READ_SUBSCRIPTIONS).await?;
        let to_store = |subscription| self.for_subscription(subscription);
        Ok(subscriptions.into_iter().map(to_store).collect())
    }

    fn protection(&self, filter: &CleanupFilter) -> Protection {
        if filter.state == FinalState::Published && self.subscription().is_none() {
            Protection::Subscriptions
        } else {
            Protection::None
        }
    }

    fn cleanup_needs(&self, protection: Protection) -> Vec<Need> {
        // `FOR UPDATE` applies the policies for `UPDATE`.
        let mut needs = self.queue_needs(&[Command::Update, Command::Delete]);
        needs.push((Table::Attempt, Command::Delete));
        if protection == Protection::Subscriptions {
            needs.push((Table::Subscription, Command::Select));
            needs.push((Table::Delivery, Command::Delete));
        }
        needs
    }

    /// Counts the events that a cleanup with this filter would delete. Takes no locks.
    pub(crate) async fn count_old(&self, filter: &CleanupFilter) -> Result<u64, Error> {
        let protection = self.protection(filter);
        self.require_rows(&self.cleanup_needs(protection)).await?;
        let count_where = |condition: Fragment| {
            let statement = count_statement(&self.names, filter, protection, &condition);
            self.one("counting old events", statement, |row| count(row, "old"))
        };
        let mut old = count_where(Fragment::default()).await?;
        let awaited = Vec::from_iter(self.awaited_sequences(protection).await?);
        for chunk in awaited.chunks(MAX_CHUNK_ROWS) {
            let is_listed = in_sequences(self.backend(), "o.sequence", chunk);
            let kept = count_where(sql!(" AND {is_listed}", is_listed));
            old = old.saturating_sub(kept.await?);
        }
        Ok(old)
    }

    /// Returns whether the table holds at least `min_events` published events of these topics.
    /// `min_events` must be positive. Takes no locks.
    pub(crate) async fn has_published_at_least(
        &self,
        topics: &TopicFilter,
        min_events: u64,
    ) -> Result<bool, Error> {
        let statement = nth_published_statement(&self.names, topics, min_events);
        self.exists("counting delivered events", statement).await
    }
}

fn count_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
    range: &Fragment,
) -> Statement {
    let mut conditions = vec![matches_filter(names, filter)];
    if protection == Protection::Subscriptions {
        conditions.extend([
            is_unneeded(names, filter.older_than),
            nobody_is_copying(names),
        ]);
    }
    statement!(
        names,
        "SELECT COUNT(*) AS old FROM {table} AS o\nWHERE {o_scope}{condition}{range}",
        range,
        condition = Fragment::joined("\n  AND ", conditions),
    )
}

/// Builds a query for the `n`th published event of these topics, counting from 1.
fn nth_published_statement(names: &TableNames, topics: &TopicFilter, n: u64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}o.published_at IS NOT NULL{topics}\
         \nORDER BY o.published_at LIMIT 1 OFFSET {before}",
        topics = and_topics(names.backend, "o.", topics),
        before = number(n.saturating_sub(1)),
    )
}

/// Returns the condition that the row `o` matches `filter`. It repeats the predicates of the
/// partial indexes, so that the planner can use those indexes.
fn matches_filter(names: &TableNames, filter: &CleanupFilter) -> Fragment {
    let template = match filter.state {
        FinalState::Published => "o.published_at IS NOT NULL AND o.published_at < {before}{topics}",
        FinalState::DeadLettered => {
            "o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL AND o.dead_lettered_at < {before}{topics}"
        }
    };
    let topics = and_all_filters(names.backend, &filter.topics);
    sql!(template, before = names.before(filter.older_than), topics)
}

/// Builds the query that selects the next batch to delete, or to mark as expired.
///
/// The rows are selected in a separate step because the horizon must be raised to cover them before
/// they are deleted. On MySQL, a `DELETE` that searched for its own rows would also lock every row
/// and gap that it scans, and wait for writers.
fn select_batch_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
    start: BatchStart,
    limit: u64,
) -> Statement {
    let since = Fragment::text(filter.state.column());
    let from = match start {
        BatchStart::Oldest => None,
        BatchStart::Ago(age) => Some(names.before(age)),
        BatchStart::At(time) => Some(Fragment::value(time_value(names.backend, Some(time)))),
    };
    let from = from.map(|from| sql!(" AND o.{since} >= {from}", since, from));
    select_statement(names, filter, protection, &from.unwrap_or_default(), limit)
}

/// Builds the query for the scheduled events that were dispatched at `time`. MySQL sorts them after
/// the others, so a batch could end between one of them and the later events of its key.
fn ties_statement(names: &TableNames, filter: &CleanupFilter, time: DateTimeUtc) -> Statement {
    let range = sql!(
        " AND o.published_at = {time} AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NOT NULL",
        time = time_value(names.backend, Some(time)),
    );
    select_statement(names, filter, Protection::Subscriptions, &range, MAX_TIES)
}

fn select_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
    range: &Fragment,
    limit: u64,
) -> Statement {
    // One statement gives its events the same time. MySQL's index already orders them by due time
    // and sequence, and any other order would sort the whole range.
    let tie_break = match names.backend {
        DbBackend::MySql => "",
        _ => ", o.sequence",
    };
    let has_work = (protection == Protection::Subscriptions).then(|| {
        sql!(
            "\n  AND (o.ordering_key IS NOT NULL AND {is_unexpired} OR {is_unneeded})",
            is_unexpired = expired::unexpired_condition(),
            is_unneeded = is_unneeded(names, filter.older_than),
        )
    });
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o\
         \nWHERE {o_scope}{is_old}{has_work}{range}\
         \nORDER BY o.{since}{tie_break} LIMIT {limit}",
        columns = batch_columns(names, filter, protection),
        is_old = matches_filter(names, filter),
        has_work = has_work.unwrap_or_default(),
        range,
        since = Fragment::text(filter.state.column()),
        tie_break = Fragment::text(tie_break),
        limit = number(limit),
    )
}

/// Returns the columns of an [`OldEvent`], and those that the horizon needs.
fn batch_columns(names: &TableNames, filter: &CleanupFilter, protection: Protection) -> Fragment {
    let (may_be_needed, may_run) = match protection {
        Protection::None => (Fragment::text("FALSE"), Fragment::text("TRUE")),
        Protection::Subscriptions => (
            sql!(
                "NOT ({is_unneeded})",
                is_unneeded = is_unneeded(names, filter.older_than)
            ),
            nobody_is_copying(names),
        ),
    };
    sql!(
        "o.sequence, o.id, o.ordering_key, o.{since} AS since, {columns},\
         \n  CASE WHEN {may_be_needed} THEN 1 ELSE 0 END AS may_be_needed,\
         \n  CASE WHEN {may_run} THEN 0 ELSE 1 END AS is_suspended",
        since = Fragment::text(filter.state.column()),
        columns = event_columns(names.backend),
        may_be_needed,
        may_run,
    )
}

/// Builds the query for the rows with these sequences that still match `filter`.
///
/// `latest_time` is the latest time at which an event of the batch entered its final state. Rows
/// with a later time are kept. Such a row was not in the batch, so the horizon was not raised for
/// it. It can be a new event that has reused one of `sequences` after a failover.
fn recheck_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
    sequences: &[i64],
    latest_time: Option<DateTimeUtc>,
) -> Statement {
    let backend = names.backend;
    let mut is_old = matches_filter(names, filter);
    // Omit the `latest_time` bound on SQLite, which has no failover. SQLite also compares times as
    // text, so the bound could wrongly keep a row whose time is stored in another format.
    if latest_time.is_some() && backend != DbBackend::Sqlite {
        let since = Fragment::text(filter.state.column());
        let last = time_value(backend, latest_time);
        is_old = sql!("{is_old} AND o.{since} <= {last}", is_old, since, last);
    }
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{by_primary}\nWHERE {o_scope}{is_listed} AND {is_old}",
        columns = batch_columns(names, filter, protection),
        is_listed = in_sequences(backend, "o.sequence", sequences),
        is_old = unindexed(backend, &is_old),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let mut statements = Vec::new();
        for state in [FinalState::Published, FinalState::DeadLettered] {
            let filter = CleanupFilter {
                state,
                older_than: Duration::from_secs(60),
                topics: vec![TopicFilter::default()],
            };
            let starts = [
                BatchStart::Oldest,
                BatchStart::Ago(Duration::from_secs(120)),
                BatchStart::At(DateTimeUtc::UNIX_EPOCH),
            ];
            statements.extend(starts.map(|start| {
                select_batch_statement(names, &filter, Protection::None, start, 1000)
            }));
            let time = DateTimeUtc::UNIX_EPOCH;
            statements.push(recheck_statement(
                names,
                &filter,
                Protection::None,
                &[1, 3],
                Some(time),
            ));
            let all = Fragment::default();
            statements.push(count_statement(names, &filter, Protection::None, &all));
            if state == FinalState::Published && names.subscription.is_none() {
                statements.extend([
                    select_batch_statement(names, &filter, Protection::Subscriptions, starts[0], 9),
                    ties_statement(names, &filter, time),
                ]);
            }
        }
        statements.push(nth_published_statement(
            names,
            &TopicFilter::default(),
            1_000_000,
        ));
        statements
    }

    reviewed_queue_sql!(every_statement);
}
