//! Finds the topics that plain relays deliver, before an outbox starts dispatching.
//!
//! Dispatching stops all plain relays, and discards the events that no subscription matches. Plain
//! relays register nowhere, so the evidence is an event that one has published, failed or leased
//! since the last dispatched event. The [horizon](crate::store::horizon) adds the topics whose
//! events have been deleted. Tested in `tests/it/subscriptions/switching.rs`.

use std::time::Duration;

use itertools::Itertools;
use sea_orm::{FromQueryResult, Statement};

use super::dispatch::DISPATCHED_MARKER;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{NewSubscription, SubscriptionSet};
use crate::event::topics::{TopicPattern, quote_list};
use crate::store::run::{Store, model};
use crate::store::sql::{inline_number, statement};
use crate::store::table::TableNames;

/// The number of events that one statement reads.
const PAGE_SIZE: usize = 50_000;

/// A topic whose last event has been deleted counts as in use for this long after that event.
const MAX_TOPIC_IDLE_TIME: Duration = Duration::from_secs(400 * 24 * 60 * 60);

/// Some sequences of one topic's events in a page.
#[derive(FromQueryResult)]
struct TopicInPage {
    topic: String,
    first_event: i64,
    last_plain: Option<i64>,
    last_dispatched: Option<i64>,
}

impl Store {
    /// Fails if `set` is empty, and plain relays deliver a topic that is neither in one of `first`
    /// nor `abandoned`.
    pub(crate) async fn check_switch(
        &self,
        set: &SubscriptionSet,
        first: &[NewSubscription],
        abandoned: &[String],
    ) -> Result<(), Error> {
        let covered = first.iter().flat_map(|new| &new.topics).chain(abandoned);
        let covered = Vec::from_iter(covered.filter_map(|text| TopicPattern::parse(text).ok()));
        if !set.list.is_empty() || covered.iter().any(TopicPattern::is_every_topic) {
            return Ok(());
        }
        let mut left_out = self.plain_topics_outside(&covered).await?;
        for pattern in set.switched_back_topics() {
            if !covered.iter().any(|other| other.covers(pattern)) {
                left_out.push(pattern.to_string());
            }
        }
        if left_out.is_empty() {
            return Ok(());
        }
        Err(ConfigError::new(format!(
            "relays without subscriptions deliver the topics {}, whose events nobody would receive \
             after the switch to subscriptions: create the subscriptions of all consumers together \
             (`together_with`, or `hare-outbox subscriptions create --with`), or give these topics \
             up (`abandon_topics`, or `--abandon-topic`)",
            quote_list(&left_out.iter().sorted().dedup().collect_vec())
        ))
        .into())
    }

    /// Reads the outbox backwards, up to the first page that has such topics or a dispatched event.
    async fn plain_topics_outside(&self, covered: &[TopicPattern]) -> Result<Vec<String>, Error> {
        let is_left_out = |topic: &str| !covered.iter().any(|pattern| pattern.matches(topic));
        let mut has_plain_events = false;
        let mut before = i64::MAX;
        loop {
            let statement = page_statement(&self.names, before);
            let mut page: Vec<TopicInPage> = self
                .all("looking for plain relays", statement, model)
                .await?;
            let Some(first_event) = page.iter().map(|row| row.first_event).min() else {
                let mut deleted = self.deleted_plain_topics(has_plain_events).await?;
                deleted.retain(|topic| is_left_out(topic));
                return Ok(deleted);
            };
            let last_dispatched = page.iter().filter_map(|row| row.last_dispatched).max();
            page.retain(|row| row.last_plain > last_dispatched);
            has_plain_events |= !page.is_empty();
            page.retain(|row| is_left_out(&row.topic));
            if !page.is_empty() || last_dispatched.is_some() {
                return Ok(page.into_iter().map(|row| row.topic).collect());
            }
            before = first_event;
        }
    }

    /// Returns the topics of the deleted events of an outbox that holds no dispatched event.
    ///
    /// Those events may have been dispatched too, so they count only if something shows that the
    /// outbox has a plain relay. Only such a relay raises a horizon in advance.
    async fn deleted_plain_topics(&self, has_plain_events: bool) -> Result<Vec<String>, Error> {
        let horizons = self.recent_horizons(MAX_TOPIC_IDLE_TIME).await?;
        let horizons = horizons.unwrap_or_default();
        if !has_plain_events && !horizons.iter().any(|horizon| horizon.is_ahead) {
            return Ok(Vec::new());
        }
        Ok(horizons.into_iter().map(|horizon| horizon.topic).collect())
    }
}

fn page_statement(names: &TableNames, before: i64) -> Statement {
    statement!(
        names,
        "SELECT p.topic, MIN(p.sequence) AS first_event, MAX(p.plain) AS last_plain, MAX(p.dispatched) AS last_dispatched\
         \nFROM (SELECT o.topic, o.sequence, CASE WHEN o.leased_by = {marker} THEN o.sequence END AS dispatched,\
         \n    CASE WHEN o.leased_by = {marker} THEN NULL\
         \n      WHEN COALESCE(o.published_at, o.dead_lettered_at, o.lease_until) IS NOT NULL\
         \n        OR o.attempts > 0 OR o.last_error IS NOT NULL THEN o.sequence END AS plain\
         \n  FROM {outbox_table} AS o WHERE o.sequence < {before} ORDER BY o.sequence DESC LIMIT {limit}\
         \n) AS p GROUP BY p.topic",
        marker = DISPATCHED_MARKER,
        before,
        limit = inline_number(PAGE_SIZE),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![page_statement(names, 9)]);
}
