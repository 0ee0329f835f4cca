//! The retries that operators have requested, as `hare_operation` records them.
//!
//! Circuit breakers are in the memory of each relay, so a retry cannot change them. A relay
//! with an open circuit reads these records instead. No statement here takes a lock.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, FromQueryResult, QueryResult, Statement};

use super::dead_letters::{FailedEventFilter, and_ids, matches_filter};
use super::operations::Action;
use crate::error::Error;
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::store::queue::backlog::is_pending;
use crate::store::run::{Store, count, model};
use crate::store::sql::conventions::last_error::{outage_condition, unsuccessful_condition};
use crate::store::sql::conventions::operation::parse_subscription_name;
use crate::store::sql::statement;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_all_filters;

const DURING_RETRY: &str = "counting failed events";

/// The recent retries of an outbox and of all its subscriptions.
#[derive(Debug, Default)]
pub(crate) struct RetryRequests(Vec<RetryRequest>);

#[derive(Debug)]
struct RetryRequest {
    /// The qualified name of the outbox.
    outbox: String,
    /// `None` if the retry applies to the whole outbox.
    subscription: Option<i64>,
    /// `None` if the retry can have any topic.
    topic: Option<TopicPattern>,
    requested_at: DateTimeUtc,
}

impl RetryRequests {
    /// Returns the time of the latest retry that applies to the queue of `store`. A retry of one
    /// topic pattern counts only if that `is_relevant`.
    pub(crate) fn latest(
        &self,
        store: &Store,
        is_relevant: impl Fn(&TopicPattern) -> bool,
    ) -> Option<DateTimeUtc> {
        let queue = store.subscription().map(|subscription| subscription.id);
        self.0
            .iter()
            .filter(|request| request.subscription.is_none() || request.subscription == queue)
            .filter(|request| request.topic.as_ref().is_none_or(&is_relevant))
            .map(|request| request.requested_at)
            .max()
    }
}

/// The events that a retry is about to make due.
#[derive(Debug, Default)]
pub(crate) struct FailedCount {
    pub(crate) events: u64,
    /// Their topic, if they all have the same.
    pub(crate) topic: Option<String>,
}

impl Store {
    /// Returns the retries of the last `period`.
    pub(crate) async fn retry_requests(&self, period: Duration) -> Result<RetryRequests, Error> {
        let outbox = self.name_in_operations().await?;
        let statement = requests_statement(&self.names, period);
        let mut requests = self
            .all("looking for retries", statement, read_request)
            .await?;
        // SQLite's table names are case-insensitive.
        requests.retain(|request| request.outbox.eq_ignore_ascii_case(&outbox.qualified));
        Ok(RetryRequests(requests))
    }

    /// Counts the events that match `filter`.
    pub(crate) async fn count_failed(
        &self,
        filter: &FailedEventFilter,
    ) -> Result<FailedCount, Error> {
        if filter.matches_nothing() {
            return Ok(FailedCount::default());
        }
        let statement = count_statement(&self.names, filter);
        self.one(DURING_RETRY, statement, |row| {
            let first: Option<String> = row.try_get("", "first_topic")?;
            let last: Option<String> = row.try_get("", "last_topic")?;
            Ok(FailedCount {
                events: count(row, "events")?,
                topic: last.filter(|last| first.as_ref() == Some(last)),
            })
        })
        .await
    }

    /// Returns whether an open circuit may be delaying a pending event that has the topics and ids
    /// of `filter`.
    ///
    /// An outage marks only the events that were sent, which can have other topics. After
    /// `max_unavailable`, it leaves an ordinary failure instead.
    pub(crate) async fn may_await_probe(&self, filter: &FailedEventFilter) -> Result<bool, Error> {
        if filter.matches_nothing() {
            return Ok(false);
        }
        let statement = awaiting_statement(&self.names, filter);
        let counts = self.one(DURING_RETRY, statement, model::<Awaiting>).await?;
        if counts.selected == 0 || counts.unavailable + counts.unsuccessful > 0 {
            return Ok(counts.selected > 0);
        }
        let all = TopicFilter::default();
        Ok(!self.outages_of_dead_letters(&all).await?.is_empty())
    }
}

/// The row of [`awaiting_statement`].
#[derive(FromQueryResult)]
struct Awaiting {
    selected: i64,
    unavailable: i64,
    unsuccessful: i64,
}

fn read_request(row: &QueryResult) -> Result<RetryRequest, DbErr> {
    let queue: String = row.try_get("", "outbox")?;
    let (name, subscription) = match parse_subscription_name(&queue) {
        Some((name, id)) => (name, Some(id)),
        None => (queue.as_str(), None),
    };
    let topic: Option<String> = row.try_get("", "topic")?;
    Ok(RetryRequest {
        outbox: name.to_owned(),
        subscription,
        topic: topic.and_then(|topic| TopicPattern::parse_stored(&topic).ok()),
        requested_at: row.try_get("", "requested_at")?,
    })
}

fn requests_statement(names: &TableNames, period: Duration) -> Statement {
    // After the clock has been set back, a retry in the future would end every backoff.
    statement!(
        names,
        "SELECT outbox, topic, MAX(ended_at) AS requested_at FROM hare_operation\
         \nWHERE action = {action} AND ended_at > {since} AND ended_at <= {now} GROUP BY outbox, topic",
        action = Action::Retry.name(),
        since = names.before(period),
    )
}

fn count_statement(names: &TableNames, filter: &FailedEventFilter) -> Statement {
    statement!(
        names,
        "SELECT COUNT(*) AS events, MIN(o.topic) AS first_topic, MAX(o.topic) AS last_topic\
         \nFROM {table} AS o{no_primary} WHERE {o_scope}{selected}",
        selected = matches_filter(names, filter),
    )
}

fn awaiting_statement(names: &TableNames, filter: &FailedEventFilter) -> Statement {
    statement!(
        names,
        "SELECT COUNT(CASE WHEN 1 = 1{topics}{ids} THEN 1 END) AS selected,\
         \n  COUNT(CASE WHEN {unsuccessful}{topics}{ids} THEN 1 END) AS unsuccessful,\
         \n  COUNT(CASE WHEN {outage} THEN 1 END) AS unavailable\
         \nFROM {table} AS o{no_primary} WHERE {o_scope}{is_pending}",
        is_pending = is_pending("o."),
        topics = and_all_filters(names.backend, &filter.topics),
        ids = and_ids(filter),
        unsuccessful = unsuccessful_condition("o."),
        outage = outage_condition(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        requests_statement(names, Duration::from_secs(60)),
        count_statement(names, &FailedEventFilter::default()),
        awaiting_statement(names, &FailedEventFilter::default()),
    ]);
}
