//! Cheap queries that show whether and when a queue has events to claim. They take no locks.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{QueryResult, Statement};

use super::waiting::{DueRange, any_parked};
use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::run::Store;
use crate::store::sql::clock::time_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, selective, sql, statement, table_sql};

impl Store {
    /// Returns whether any event of any topic is due, parked, or becomes due within `horizon`. It
    /// reads at most three index entries that are visible, however long the queue is.
    pub(crate) async fn has_work_within(&self, horizon: Duration) -> Result<bool, Error> {
        let statement = has_work_statement(&self.names_with_floor(), horizon);
        let read = |row: &QueryResult| row.try_get::<Option<i32>>("", "found");
        let found = self
            .bounded()
            .one("checking for pending events", statement, read)
            .await?;
        Ok(found.is_some())
    }

    /// Finds the earliest due time among the pending events of these topics. Only times after
    /// `last_checked_at` and less than `limit` in the future count. The same statement checks
    /// whether the queue has work now.
    ///
    /// `last_checked_at` is the [`NextDue::checked_at`] of the previous call. For `None`, the
    /// search starts `limit` ago. Passing the database's own time back lets this search start
    /// exactly when the previous query ran. The relay could not measure that moment itself, because
    /// statement latency is unknown.
    pub(crate) async fn next_due(
        &self,
        topics: &TopicFilter,
        last_checked_at: Option<DateTimeUtc>,
        limit: Duration,
    ) -> Result<NextDue, Error> {
        let statement =
            next_due_statement(&self.names_with_floor(), topics, last_checked_at, limit);
        self.bounded()
            .one("looking for the next due time", statement, |row| {
                let checked_at: DateTimeUtc = row.try_get("", "hare_now")?;
                let due: Option<DateTimeUtc> = row.try_get("", "next_attempt_at")?;
                Ok(NextDue {
                    delay: due.map(|due| (due - checked_at).to_std().unwrap_or_default()),
                    checked_at,
                    has_work: row.try_get::<Option<i32>>("", "found")?.is_some(),
                })
            })
            .await
    }
}

fn has_work_statement(names: &TableNames, horizon: Duration) -> Statement {
    statement!(
        names,
        "SELECT {work} AS found",
        work = any_work(names, horizon)
    )
}

/// Returns an expression that is null unless an event is due, parked or due within `horizon`.
/// Stragglers count as due until the floor is next raised.
fn any_work(names: &TableNames, horizon: Duration) -> Fragment {
    if !names.stragglers().is_empty() {
        return Fragment::text("1");
    }
    let any_pending = |condition: &Fragment, range: DueRange| {
        table_sql!(
            names,
            "SELECT 1 FROM {table} AS o{in_queue_order}\
             \n  WHERE {o_scope}o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {condition}\
             \n  ORDER BY {order} LIMIT 1",
            condition,
            order = range.order(names.backend),
        )
    };
    let is_due_soon = sql!(
        "o.next_attempt_at <= {until}",
        until = names.after(Some(horizon))
    );
    sql!(
        "COALESCE(({immediate}),\n  ({scheduled}),\n  ({parked_event}))",
        immediate = any_pending(&DueRange::Immediate.condition(names), DueRange::Immediate),
        scheduled = any_pending(&is_due_soon, DueRange::Scheduled),
        parked_event = any_parked(names),
    )
}

/// The result of [`Store::next_due`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct NextDue {
    /// The time until the next event becomes due. Zero if it is already due, and `None` if no event
    /// was found.
    pub(crate) delay: Option<Duration>,
    /// The database's time when the query ran.
    pub(crate) checked_at: DateTimeUtc,
    /// Whether any event of any topic is due or parked, even if it is leased or blocked.
    pub(crate) has_work: bool,
}

fn next_due_statement(
    names: &TableNames,
    topics: &TopicFilter,
    last_checked_at: Option<DateTimeUtc>,
    limit: Duration,
) -> Statement {
    let backend = names.backend;
    let since = match last_checked_at {
        Some(time) => Fragment::value(time_value(backend, Some(time))),
        None => names.before(limit),
    };
    let is_later = sql!("o.next_attempt_at > {since}", since);
    statement!(
        names,
        "SELECT {now} AS hare_now, (\
         \n  SELECT o.next_attempt_at FROM {table} AS o{in_queue_order}\
         \n  WHERE {o_scope}o.published_at IS NULL AND o.dead_lettered_at IS NULL\
         \n    AND {is_later} AND o.next_attempt_at < {until}{topics}\
         \n  ORDER BY o.next_attempt_at, o.sequence LIMIT 1\
         \n) AS next_attempt_at, {work} AS found",
        work = any_work(names, Duration::ZERO),
        is_later = selective(backend, &is_later),
        until = names.after(Some(limit)),
        topics = and_topics(backend, "o.", topics),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::assert_indexes_are_used;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let minute = Duration::from_secs(60);
        vec![
            next_due_statement(names, &TopicFilter::default(), None, minute),
            has_work_statement(names, minute),
        ]
    }

    reviewed_queue_sql!(every_statement);

    #[tokio::test]
    async fn queries_use_indexes_despite_statistics_of_a_long_queue() {
        assert_indexes_are_used(every_statement).await;
    }
}
