//! Reads events for inspection, tailing and replay. Nothing here locks or writes.
//!
//! Sequences are allocated before the commit, so an event can become visible after one with a
//! higher sequence. A reader that follows the outbox must therefore check again later for any
//! sequences that were missing. See [`feed`](crate::store::feed).

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::budget::fitting_prefix;
use crate::error::Error;
use crate::event::listed::ListedEvent;
use crate::event::topics::TopicFilter;
use crate::event::{OutboxEvent, Status};
use crate::store::queue::waiting::head_of_key;
use crate::store::run::{Store, count, model, or_default, sequence};
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::expired;
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, and_topics_indexed};
use crate::store::sql::{Fragment, in_sequences, number, padded, sql, statement, table_sql};

/// Selects the topics to list, and whether to load payloads.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListOptions {
    pub(crate) topics: TopicFilter,
    pub(crate) with_payload: bool,
}

/// Selects the delivered events that match all of these fields.
#[derive(Debug, Clone)]
pub(crate) struct DeliveredFilter {
    pub(crate) topics: TopicFilter,
    pub(crate) ordering_key: Option<String>,
    /// The exclusive lower bound on the sequence.
    pub(crate) after: i64,
    /// The inclusive upper bound on the sequence.
    pub(crate) last: i64,
    /// The inclusive lower bound on `created_at`.
    pub(crate) since: Option<DateTimeUtc>,
    /// The exclusive upper bound on `created_at`.
    pub(crate) before: Option<DateTimeUtc>,
}

impl Default for DeliveredFilter {
    fn default() -> Self {
        Self {
            topics: TopicFilter::default(),
            ordering_key: None,
            after: 0,
            last: i64::MAX,
            since: None,
            before: None,
        }
    }
}

impl Store {
    /// Returns the highest sequence, or 0 if the table is empty.
    pub(crate) async fn newest_sequence(&self) -> Result<i64, Error> {
        let statement = newest_statement(&self.names);
        let read = |row: &QueryResult| or_default(row, "newest");
        self.one("looking for the newest event", statement, read)
            .await
    }

    /// Returns the time by the database's clock.
    pub(crate) async fn current_time(&self) -> Result<DateTimeUtc, Error> {
        let statement = statement!(self.names, "SELECT {now} AS hare_now");
        let read = |row: &QueryResult| row.try_get("", "hare_now");
        self.one("reading the time", statement, read).await
    }

    /// Returns whether the delivered event `sequence` has neither expired nor been deleted.
    pub(crate) async fn is_replayable(&self, sequence: i64) -> Result<bool, Error> {
        let filter = DeliveredFilter {
            after: sequence - 1,
            last: sequence,
            ..DeliveredFilter::default()
        };
        let statement = delivered_statement(&self.names, &Fragment::text("o.sequence"), &filter, 1);
        self.exists("looking for a replayed event", statement).await
    }

    /// Returns the last `limit` events of the selected topics, in ascending sequence order.
    pub(crate) async fn latest_events(
        &self,
        options: &ListOptions,
        limit: u64,
    ) -> Result<Vec<ListedEvent>, Error> {
        let statement = latest_statement(&self.names, options, limit);
        let mut events = self.all("reading events", statement, read_listed).await?;
        events.reverse();
        Ok(events)
    }

    /// Returns the full rows of the first events that match `filter`, in sequence order.
    ///
    /// It returns at most `limit` events, whose payloads add up to at most `max_bytes`. If the
    /// first event is larger, it is returned alone. An empty result means that no event matches.
    pub(crate) async fn delivered_events<M: OutboxEvent>(
        &self,
        filter: &DeliveredFilter,
        limit: usize,
        max_bytes: usize,
    ) -> Result<Vec<M>, Error> {
        let size = self.names.payload_bytes();
        let sizes = sql!("o.sequence, {size} AS size", size);
        let read_size = |row: &QueryResult| {
            let size = usize::try_from(count(row, "size")?).unwrap_or(usize::MAX);
            Ok((sequence(row)?, size))
        };
        let mut page = filter.clone();
        loop {
            page.last = filter.last;
            let statement = delivered_statement(&self.names, &sizes, &page, limit);
            let events = self
                .all("measuring delivered events", statement, read_size)
                .await?;
            let fitting = fitting_prefix(events.iter().map(|(_, size)| *size), max_bytes).max(1);
            let Some(&(last, _)) = events.get(fitting - 1) else {
                return Ok(Vec::new());
            };
            page.last = last;
            let columns = self.names.columns(Some("o"));
            let statement = delivered_statement(&self.names, &columns, &page, fitting);
            let events = self
                .all("reading delivered events", statement, model)
                .await?;
            if !events.is_empty() {
                return Ok(events);
            }
            // A cleanup has deleted the measured events, but later ones may remain.
            page.after = last;
        }
    }

    /// Returns the sequence and the headers of the first 1,000 events that match `filter`.
    #[cfg(feature = "dashboard")]
    pub(crate) async fn delivered_headers(
        &self,
        filter: &DeliveredFilter,
    ) -> Result<Vec<(i64, crate::json::JsonText)>, Error> {
        let columns = self.names.columns_except_payload();
        let statement = delivered_statement(&self.names, &columns, filter, 1000);
        let read = |row: &QueryResult| Ok((sequence(row)?, row.try_get("", "headers")?));
        self.all("reading delivered events", statement, read).await
    }

    /// Returns the ordering keys that have an event before the start of `filter` which was
    /// dispatched early and is still not due.
    pub(crate) async fn keys_waiting_before(
        &self,
        filter: &DeliveredFilter,
    ) -> Result<Vec<String>, Error> {
        if filter.after <= 0 && filter.since.is_none() {
            return Ok(Vec::new());
        }
        let statement = waiting_keys_statement(&self.names, filter);
        let read = |row: &QueryResult| row.try_get("", "ordering_key");
        self.all("looking for scheduled events", statement, read)
            .await
    }

    /// Returns the events with these sequences, in sequence order. Events that do not exist or
    /// belong to other topics are omitted.
    pub(crate) async fn events_by_sequence(
        &self,
        options: &ListOptions,
        sequences: &[i64],
    ) -> Result<Vec<ListedEvent>, Error> {
        let statement = by_sequence_statement(&self.names, options, sequences);
        self.all("reading events", statement, read_listed).await
    }

    /// Returns the full row of the event with this id, and the database's current time.
    pub(crate) async fn find_event<M: OutboxEvent>(
        &self,
        id: Uuid,
    ) -> Result<Option<(M, DateTimeUtc)>, Error> {
        let statement = find_statement(&self.names, id);
        let read = |row: &QueryResult| Ok((model(row)?, row.try_get("", "hare_now")?));
        self.optional("reading an event", statement, read).await
    }

    /// Returns each of up to 1,000 `sequences` that exists, with its [`NextInLine`].
    pub(crate) async fn next_in_line(
        &self,
        sequences: &[i64],
    ) -> Result<Vec<(i64, NextInLine)>, Error> {
        let statement = next_in_line_statement(&self.names, sequences);
        self.all("reading the first event of a key", statement, |row| {
            let next = NextInLine {
                event: read_listed(row)?,
                leased_by: row.try_get("", "leased_by")?,
                lease_until: row.try_get("", "lease_until")?,
                next_attempt_at: row.try_get("", "next_attempt_at")?,
                now: row.try_get("", "hare_now")?,
            };
            Ok((row.try_get("", "waiting")?, next))
        })
        .await
    }
}

/// The row that decides when an event is delivered: the head of its ordering key, or its own row if
/// it has no key or is a dead letter.
#[derive(Debug)]
pub(crate) struct NextInLine {
    pub(crate) event: ListedEvent,
    pub(crate) leased_by: Option<String>,
    pub(crate) lease_until: Option<DateTimeUtc>,
    pub(crate) next_attempt_at: Option<DateTimeUtc>,
    /// The database's current time.
    pub(crate) now: DateTimeUtc,
}

fn newest_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT MAX(o.sequence) AS newest FROM {outbox_table} AS o"
    )
}

fn latest_statement(names: &TableNames, options: &ListOptions, limit: u64) -> Statement {
    // `o.sequence > 0` is always true. It is there because `{topics}` starts with `AND`.
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{event_join} WHERE {o_scope}o.sequence > 0{topics} ORDER BY o.sequence DESC LIMIT {limit}",
        columns = list_columns(names, options),
        topics = and_topics_indexed(names.backend, "o.", &options.topics),
        limit = number(limit),
    )
}

fn delivered_statement(
    names: &TableNames,
    columns: &Fragment,
    filter: &DeliveredFilter,
    limit: usize,
) -> Statement {
    let to_value = |time: DateTimeUtc| time_value(names.backend, Some(time));
    let key = filter.ordering_key.as_deref();
    let since = filter.since.map(to_value);
    let before = filter.before.map(to_value);
    let is_unexpired = match names.subscription {
        Some(_) => expired::joined_and_unexpired_condition(),
        None => expired::unexpired_condition(),
    };
    let conditions = [
        key.map(|key| sql!(" AND o.ordering_key = {key}", key)),
        since.map(|since| sql!(" AND o.created_at >= {since}", since)),
        before.map(|before| sql!(" AND o.created_at < {before}", before)),
        Some(sql!(" AND {is_unexpired}", is_unexpired)),
    ];
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{event_join}\
         \nWHERE {o_scope}o.published_at IS NOT NULL AND o.sequence > {after} AND o.sequence <= {last}{conditions}{topics}\
         \nORDER BY o.sequence LIMIT {limit}",
        columns,
        after = filter.after,
        last = filter.last,
        conditions = Fragment::joined("", conditions.into_iter().flatten()),
        topics = and_topics_indexed(names.backend, "o.", &filter.topics),
        limit = number(limit),
    )
}

fn waiting_keys_statement(names: &TableNames, filter: &DeliveredFilter) -> Statement {
    let has_key = match filter.ordering_key.as_deref() {
        Some(key) => sql!("o.ordering_key = {key}", key),
        None => Fragment::text("o.ordering_key IS NOT NULL"),
    };
    let since = filter.since.map(|it| time_value(names.backend, Some(it)));
    let or_is_older = since.map(|since| sql!(" OR o.created_at < {since}", since));
    statement!(
        names,
        "SELECT DISTINCT o.ordering_key FROM {table} AS o\
         \nWHERE {o_scope}{has_key} AND (o.sequence <= {after}{or_is_older}) AND {is_unexpired}{topics}\
         \n  AND o.next_attempt_at > o.published_at AND o.next_attempt_at > {now}\
         \n  AND o.next_attempt_at <> {parked} AND {is_postponed} IS NOT TRUE",
        has_key,
        after = filter.after,
        or_is_older = or_is_older.unwrap_or_default(),
        is_unexpired = expired::unexpired_condition(),
        topics = and_topics_indexed(names.backend, "o.", &filter.topics),
        is_postponed = postponed_condition("o."),
    )
}

fn by_sequence_statement(
    names: &TableNames,
    options: &ListOptions,
    sequences: &[i64],
) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{event_join} WHERE {o_scope}o.sequence IN ({sequences}){topics} ORDER BY o.sequence",
        columns = list_columns(names, options),
        sequences = padded(sequences),
        topics = and_topics(names.backend, "o.", &options.topics),
    )
}

fn find_statement(names: &TableNames, id: Uuid) -> Statement {
    let has_id = match names.subscription {
        None => "o.id = {id}",
        // `hare_delivery` has no index on `id`.
        Some(_) => {
            "o.sequence = (SELECT y.sequence FROM {outbox_table} AS y WHERE y.id = {id}) AND o.id = {id}"
        }
    };
    statement!(
        names,
        "SELECT {all_columns}, {now} AS hare_now FROM {table} AS o{event_join} WHERE {o_scope}{has_id}",
        has_id = table_sql!(names, has_id, id),
    )
}

fn next_in_line_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    // A join on the subquery could scan the table if its statistics are stale.
    let template = match names.backend {
        DbBackend::Postgres => {
            "CROSS JOIN LATERAL (SELECT * FROM {table} AS o WHERE {o_scope}o.sequence = p.head LIMIT 1) AS o"
        }
        DbBackend::MySql => {
            "STRAIGHT_JOIN {table} AS o{by_primary} ON {o_scope}o.sequence = p.head"
        }
        _ => "CROSS JOIN {table} AS o ON {o_scope}o.sequence = p.head",
    };
    statement!(
        names,
        "SELECT p.waiting, {columns}, o.leased_by, o.lease_until, o.next_attempt_at, {now} AS hare_now FROM (\
         \n  SELECT i.sequence AS waiting, COALESCE(CASE WHEN i.dead_lettered_at IS NULL THEN ({head}) END, i.sequence) AS head\
         \n  FROM {table} AS i{by_primary} WHERE {i_scope}{is_listed} LIMIT 1000\
         \n) AS p {join}",
        columns = Fragment::text(LISTED_COLUMNS),
        head = head_of_key(names, "i.ordering_key"),
        is_listed = in_sequences(names.backend, "i.sequence", sequences),
        join = table_sql!(names, template),
    )
}

/// The columns of a [`ListedEvent`], except for the optional payload.
pub(super) const LISTED_COLUMNS: &str = "o.sequence, o.id, o.topic, o.ordering_key, o.created_at, o.attempts, o.last_error, o.published_at, \
                           o.dead_lettered_at";

fn list_columns(names: &TableNames, options: &ListOptions) -> Fragment {
    let payload = options.with_payload.then(|| names.payload());
    let columns = [Fragment::text(LISTED_COLUMNS)].into_iter().chain(payload);
    Fragment::joined(", ", columns)
}

/// Decodes a row that has the [`LISTED_COLUMNS`] and, optionally, `payload`.
pub(super) fn read_listed(row: &QueryResult) -> Result<ListedEvent, DbErr> {
    let time = |column| row.try_get::<Option<DateTimeUtc>>("", column);
    Ok(ListedEvent {
        sequence: row.try_get("", "sequence")?,
        id: row.try_get("", "id")?,
        topic: row.try_get("", "topic")?,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        status: Status::from_times(time("published_at")?, time("dead_lettered_at")?),
        attempts: row.try_get("", "attempts")?,
        last_error: row.try_get("", "last_error")?,
        // Ignore errors. The query may not have selected the payload, and a payload that is not
        // valid JSON must not hide the rest of the event.
        payload: row.try_get("", "payload").ok(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let options = ListOptions {
            topics: TopicFilter::of_patterns(&["shop.order.created"], &[]),
            with_payload: true,
        };
        let filter = DeliveredFilter {
            topics: options.topics.clone(),
            ordering_key: Some("k".to_owned()),
            since: Some(DateTimeUtc::UNIX_EPOCH),
            before: Some(DateTimeUtc::UNIX_EPOCH),
            ..DeliveredFilter::default()
        };
        vec![
            newest_statement(names),
            latest_statement(names, &options, 10),
            latest_statement(names, &ListOptions::default(), 10),
            by_sequence_statement(names, &options, &[1, 2]),
            delivered_statement(
                names,
                &names.columns(Some("o")),
                &DeliveredFilter::default(),
                100,
            ),
            delivered_statement(names, &names.columns(Some("o")), &filter, 100),
            waiting_keys_statement(names, &filter),
            find_statement(names, Uuid::nil()),
            next_in_line_statement(names, &[1, 2]),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
