//! Deletes old published events and dead letters in batches.
//!
//! Invariant: a row is deleted only if, *at the time of the `DELETE`*, it has been published or
//! dead-lettered for longer than the requested age. A dead letter that is retried during a cleanup
//! is kept. So is an event that a subscription still needs.
//!
//! Each batch selects its rows without waiting for locks, raises the
//! [horizon](crate::store::history::horizon) of their topics, and then deletes the rows by primary
//! key. The *horizon* is the time up to which a topic's events may have been deleted.
//!
//! A batch starts where the previous one ended. If it started at the oldest row, every batch would
//! rescan the rows that remain in the index: rows of topics with a longer retention, and deleted
//! rows that have not been vacuumed.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};

use crate::error::{Error, is_unknown_table};
use crate::event::topics::TopicFilter;
use crate::logs::Chain;
use crate::store::history::horizon::{TopicTimes, add_events, event_columns};
use crate::store::row_security::{Command, Need, READ_SUBSCRIPTIONS, Table};
use crate::store::run::{Store, count, sequence};
use crate::store::schedule::may_have_keys;
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::{dispatched, expired};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_all_filters, and_topics};
use crate::store::sql::{Fragment, in_sequences, max_list_len, number, sql, statement, unindexed};
use crate::store::subscriptions::{is_unneeded, nobody_is_copying};

const DURING: &str = "cleaning up";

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

impl Protection {
    fn new(may_be_needed: bool) -> Self {
        if may_be_needed {
            Self::Subscriptions
        } else {
            Self::None
        }
    }
}

/// The result of deleting one batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchOutcome {
    pub(crate) deleted: u64,
    /// Where the next batch starts, or `None` if the cleanup is finished.
    pub(crate) next: Option<BatchStart>,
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
        if start != BatchStart::Oldest || !self.deletes_published_events(filter) {
            let protection = self.protection(filter).await?;
            return self.delete_batch(filter, protection, start, limit).await;
        }
        let probe = self.has_subscription_tables_and(may_have_keys(&self.names));
        let (has_tables, has_keys) = match probe.await {
            // An empty SQLite database lacks `sqlite_sequence`. The batch then names the outbox.
            Err(Error::Database { source, .. }) if is_unknown_table(&source) => {
                (self.has_subscription_tables().await?, false)
            }
            result => result?,
        };
        let protection = Protection::new(has_tables);
        let outcome = self.delete_batch(filter, protection, start, limit).await?;
        if has_keys && let Err(error) = self.prune_schedule_keys().await {
            tracing::warn!(
                name: "hare.schedule_keys_not_pruned",
                target: "hare_seaorm::store::cleanup",
                outbox = self.outbox(), error = %Chain(&error),
                "failed to remove the schedule keys of deleted events, so `hare_schedule` grows"
            );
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
        let statement = select_batch_statement(&self.names, filter, protection, start, limit);
        let rows = self.rows(DURING, statement).await?;
        let policies = self.policies().await?;
        policies.require(&self.cleanup_needs(protection))?;
        if rows.is_empty() {
            return Ok(BatchOutcome {
                deleted: 0,
                next: None,
            });
        }
        // A dispatched event shows that there are subscriptions, even if the role cannot see them.
        if protection == Protection::None
            && rows.iter().any(may_be_needed)
            && self.still_has_subscription_tables().await?
        {
            // The tables have just been created.
            return Ok(BatchOutcome {
                deleted: 0,
                next: Some(start),
            });
        }
        if protection == Protection::Subscriptions {
            self.require_no_hidden_subscriber(&policies, &sorted_sequences(&rows)?)
                .await?;
        }
        let is_full = rows.len() as u64 == limit;
        // Find the latest time at which a row entered its final state. A timestamp that cannot be
        // decoded is skipped, so that it does not stop the cleanup.
        let latest_time = rows
            .iter()
            .filter_map(|row| row.try_get::<DateTimeUtc>("", "since").ok())
            .max();

        let (kept, rows): (Vec<_>, Vec<_>) = rows
            .into_iter()
            .partition(|row| protection == Protection::Subscriptions && may_be_needed(row));
        let mut marked = 0;
        for chunk in sorted_sequences(&kept)?.chunks(max_list_len(self.backend())) {
            marked += self
                .execute(DURING, mark_statement(&self.names, filter, chunk))
                .await?;
        }
        let sequences = sorted_sequences(&rows)?;
        let mut deleted = 0;
        if !sequences.is_empty() {
            let mut times = TopicTimes::new();
            add_events(&mut times, &rows);
            self.raise_horizon(&times).await?;
            let statement =
                delete_statement(&self.names, filter, protection, &sequences, latest_time);
            deleted = match protection {
                Protection::None => self.execute(DURING, statement).await?,
                Protection::Subscriptions => {
                    self.delete_with_deliveries(DURING, statement, &sequences)
                        .await?
                }
            };
        }

        // The next batch starts at `latest_time` rather than after it, because `limit` may have cut
        // off other rows with the same time.
        let next = latest_time.map_or(start, BatchStart::At);
        // Stop if the batch made no progress. If a trigger or a row-level security policy prevents
        // the deletion, the same batch would be selected forever.
        let is_stuck = deleted + marked == 0 && next == start;
        let next = (is_full && !is_stuck).then_some(next);
        Ok(BatchOutcome { deleted, next })
    }

    /// Returns the stores of this outbox's subscriptions in which `filter` may match dead letters.
    /// Their delivered rows need no cleanup, because they are deleted with their events.
    pub(crate) async fn subscriptions_to_clean(
        &self,
        filter: &CleanupFilter,
    ) -> Result<Vec<Self>, Error> {
        if filter.state == FinalState::Published
            || self.subscription().is_some()
            || !self.has_subscription_tables().await?
        {
            return Ok(Vec::new());
        }
        let subscriptions = self
            .subscriptions_with_dead_letters(filter.older_than)
            .await?;
        self.require_rows(&READ_SUBSCRIPTIONS).await?;
        let to_store = |subscription| self.for_subscription(subscription);
        Ok(subscriptions.into_iter().map(to_store).collect())
    }

    async fn protection(&self, filter: &CleanupFilter) -> Result<Protection, Error> {
        Ok(Protection::new(
            self.deletes_published_events(filter) && self.has_subscription_tables().await?,
        ))
    }

    fn deletes_published_events(&self, filter: &CleanupFilter) -> bool {
        filter.state == FinalState::Published && self.subscription().is_none()
    }

    fn cleanup_needs(&self, protection: Protection) -> Vec<Need> {
        // `FOR UPDATE` applies the policies for `UPDATE`.
        let mut needs = self.queue_needs(&[Command::Update, Command::Delete]);
        if protection == Protection::Subscriptions {
            needs.extend([
                (Table::Subscription, Command::Select),
                (Table::Delivery, Command::Delete),
            ]);
        }
        needs
    }

    /// Returns whether a cleanup deletes nothing, because a subscription is to copy the events.
    pub(crate) async fn is_cleanup_suspended(&self, filter: &CleanupFilter) -> Result<bool, Error> {
        let condition = nobody_is_copying(&self.names);
        let statement = statement!(self.names, "SELECT 1 AS one WHERE {condition}", condition);
        Ok(self.protection(filter).await? == Protection::Subscriptions
            && !self.exists("looking for subscriptions", statement).await?)
    }

    /// Counts the events that a cleanup with this filter would delete. Takes no locks.
    pub(crate) async fn count_old(&self, filter: &CleanupFilter) -> Result<u64, Error> {
        let protection = self.protection(filter).await?;
        self.require_rows(&self.cleanup_needs(protection)).await?;
        let statement = count_statement(&self.names, filter, protection);
        self.one("counting old events", statement, |row| count(row, "old"))
            .await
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

/// Returns whether a subscription may need the event in a row of [`select_batch_statement`].
fn may_be_needed(row: &QueryResult) -> bool {
    !matches!(row.try_get::<i32>("", "may_be_needed"), Ok(0))
}

fn sorted_sequences(rows: &[QueryResult]) -> Result<Vec<i64>, Error> {
    let sequences: Result<Vec<i64>, DbErr> = rows.iter().map(sequence).collect();
    let mut sequences = sequences.map_err(|error| Error::database(DURING, error))?;
    sequences.sort_unstable();
    Ok(sequences)
}

fn count_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
) -> Statement {
    statement!(
        names,
        "SELECT COUNT(*) AS old FROM {table} AS o\nWHERE {o_scope}{condition}",
        condition = matches_filter(names, filter, protection),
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
fn matches_filter(names: &TableNames, filter: &CleanupFilter, protection: Protection) -> Fragment {
    let template = match filter.state {
        FinalState::Published => "o.published_at IS NOT NULL AND o.published_at < {before}{topics}",
        FinalState::DeadLettered => {
            "o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL AND o.dead_lettered_at < {before}{topics}"
        }
    };
    let topics = and_all_filters(names.backend, &filter.topics);
    let is_old = sql!(template, before = names.before(filter.older_than), topics);
    match protection {
        Protection::None => is_old,
        Protection::Subscriptions => Fragment::joined(
            "\n  AND ",
            [is_old, is_unneeded(names), nobody_is_copying(names)],
        ),
    }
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
    // On PostgreSQL, skip locked rows. `delete_statement` skips them too, so they would take up
    // room in the batch without being deleted.
    let skip_locked = match names.backend {
        DbBackend::Postgres => "\nFOR UPDATE OF o SKIP LOCKED",
        _ => "",
    };
    // A dispatch gives its events the same time. MySQL's index already orders them by due time and
    // sequence, and any other order would sort the whole range.
    let tie_break = match (protection, names.backend) {
        (Protection::None, _) | (_, DbBackend::MySql) => "",
        _ => ", o.sequence",
    };
    let is_old = matches_filter(names, filter, Protection::None);
    let (condition, may_be_needed) = match protection {
        Protection::None => (
            is_old,
            sql!(
                "o.published_at IS NOT NULL AND {is_dispatched}",
                is_dispatched = dispatched::condition()
            ),
        ),
        Protection::Subscriptions => {
            let is_unneeded = is_unneeded(names);
            let has_work = sql!(
                "(o.ordering_key IS NOT NULL AND {is_unexpired} OR {is_unneeded})",
                is_unexpired = expired::unexpired_condition(),
                is_unneeded
            );
            (
                Fragment::joined("\n  AND ", [is_old, has_work, nobody_is_copying(names)]),
                sql!("NOT ({is_unneeded})", is_unneeded),
            )
        }
    };
    statement!(
        names,
        "SELECT o.sequence, o.{since} AS since, {columns},\
         \n  CASE WHEN {may_be_needed} THEN 1 ELSE 0 END AS may_be_needed FROM {table} AS o\
         \nWHERE {o_scope}{condition}{from}\
         \nORDER BY o.{since}{tie_break} LIMIT {limit}{skip_locked}",
        tie_break = Fragment::text(tie_break),
        since,
        columns = event_columns(names.backend),
        may_be_needed,
        condition,
        from = from.unwrap_or_default(),
        limit = number(limit),
        skip_locked = Fragment::text(skip_locked),
    )
}

/// Builds the `UPDATE` that marks the events that a subscription keeps as expired.
fn mark_statement(names: &TableNames, filter: &CleanupFilter, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "UPDATE {outbox_table} AS o{by_primary} SET {mark}\nWHERE {is_one} AND {is_old}",
        mark = expired::assignment(),
        is_one = in_sequences(names.backend, "o.sequence", sequences),
        is_old = unindexed(
            names.backend,
            &matches_filter(names, filter, Protection::None)
        ),
    )
}

/// Builds the `DELETE` of the rows with these sequences that still match `filter`.
///
/// `latest_time` is the latest time at which an event of the batch entered its final state. Rows
/// with a later time are kept. Such a row was not in the batch, so the horizon was not raised for
/// it. It can be a new event that has reused one of `sequences` after a failover.
fn delete_statement(
    names: &TableNames,
    filter: &CleanupFilter,
    protection: Protection,
    sequences: &[i64],
    latest_time: Option<DateTimeUtc>,
) -> Statement {
    let backend = names.backend;
    let mut is_old = matches_filter(names, filter, protection);
    // Omit the `latest_time` bound on SQLite, which has no failover. SQLite also compares times as
    // text, so the bound could wrongly keep a row whose time is stored in another format.
    if latest_time.is_some() && backend != DbBackend::Sqlite {
        let since = Fragment::text(filter.state.column());
        let last = time_value(backend, latest_time);
        is_old = sql!("{is_old} AND o.{since} <= {last}", is_old, since, last);
    }
    let template = match backend {
        DbBackend::Postgres => {
            "{delete} WHERE {scope}sequence = ANY (ARRAY(\
             \n  SELECT o.sequence FROM {table} AS o WHERE {o_scope}{is_one} AND {is_old}\
             \n  FOR UPDATE OF o SKIP LOCKED))"
        }
        DbBackend::MySql => "{delete}\nWHERE {o_scope}{is_one} AND {is_old}",
        _ => "{delete} AS o\nWHERE {o_scope}{is_one} AND {is_old}",
    };
    statement!(
        names,
        template,
        delete = crate::store::queue::settle::delete_clause(names).0,
        is_one = in_sequences(backend, "o.sequence", sequences),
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
            statements.push(delete_statement(
                names,
                &filter,
                Protection::None,
                &[1, 3],
                Some(DateTimeUtc::UNIX_EPOCH),
            ));
            statements.push(count_statement(names, &filter, Protection::None));
            if state == FinalState::Published && names.subscription.is_none() {
                statements.extend([
                    select_batch_statement(names, &filter, Protection::Subscriptions, starts[0], 9),
                    mark_statement(names, &filter, &[1, 3]),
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
