//! Finds the topics that direct relays deliver, before and after an outbox starts dispatching.
//!
//! Dispatching stops all direct relays, and discards the events that no subscription matches.
//! Direct relays register nowhere, so the evidence is an event that one has published, failed or
//! leased since the last dispatched event. The [horizon](crate::store::history::horizon) adds the
//! topics whose events have been deleted. Tested in `tests/subscriptions/switching.rs`.

use std::time::Duration;

use itertools::Itertools;
use sea_orm::{FromQueryResult, Statement};

use super::survey::Survey;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{NewSubscription, SubscriptionSet};
use crate::event::topics::{TopicPattern, coverage, quote_list};
use crate::store::history::horizon;
use crate::store::run::{Store, all, model};
use crate::store::sql::conventions::dispatched;
use crate::store::sql::table::TableNames;
use crate::store::sql::{inline_number, statement};

const DURING: &str = "looking for direct relays";

/// The number of events that one statement reads.
const PAGE_SIZE: usize = 50_000;

/// The size of the first page of a check that is frequent, and normally needs no other page.
const FIRST_PAGE_SIZE: usize = 100;

/// A topic whose last event has been deleted counts as in use for this long after that event.
const MAX_TOPIC_IDLE_TIME: Duration = Duration::from_hours(400 * 24);

/// Whether deleted events are evidence of a direct relay, if nothing else is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deleted {
    AreEvidence,
    /// A relay without any subscription may have dispatched them.
    MayBeDispatched,
}

/// The evidence of direct relays among the stored events.
enum Evidence {
    /// Direct relays deliver these topics, which the subscriptions leave out.
    LeftOut(Vec<String>),
    /// No such topic follows the last dispatched event.
    Dispatched,
    /// Direct relays deliver topics of the subscriptions, and possibly others.
    OfCoveredTopics,
    None,
}

/// Some sequences of one topic's events in a page.
#[derive(FromQueryResult)]
struct TopicInPage {
    topic: String,
    first_event: i64,
    last_direct: Option<i64>,
    last_dispatched: Option<i64>,
}

impl Store {
    /// Fails if `set` is empty, and direct relays deliver a topic that is neither in one of `first`
    /// nor `abandoned`.
    pub(crate) async fn check_switch(
        &self,
        set: &SubscriptionSet,
        first: &[NewSubscription],
        abandoned: &[String],
        deleted: Deleted,
    ) -> Result<(), Error> {
        let left_out = Survey::Store(self)
            .left_out_topics(set, first, abandoned, deleted)
            .await?;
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
}

impl Survey<'_> {
    /// Fails if the outbox has no subscription, and direct relays deliver a topic that is not
    /// `abandoned`. They would keep delivering until a transaction has committed the first one.
    pub(crate) async fn require_no_direct_relay(self, abandoned: &[String]) -> Result<(), Error> {
        let set = self.subscriptions().await?;
        let left_out = self.left_out_topics(&set, &[], abandoned, Deleted::MayBeDispatched);
        if left_out.await?.is_empty() {
            return Ok(());
        }
        Err(ConfigError::new(
            "relays without subscriptions deliver the outbox's events, and its first subscription \
             would stop them: switch to subscriptions before you create one in a transaction",
        )
        .into())
    }

    /// Returns the topics for which [`Store::check_switch`] fails.
    async fn left_out_topics(
        self,
        set: &SubscriptionSet,
        first: &[NewSubscription],
        abandoned: &[String],
        deleted: Deleted,
    ) -> Result<Vec<String>, Error> {
        let covered = first.iter().flat_map(|new| &new.topics).chain(abandoned);
        let covered = Vec::from_iter(covered.filter_map(|text| TopicPattern::parse(text).ok()));
        if !set.list.is_empty() || covered.iter().any(TopicPattern::is_every_topic) {
            return Ok(Vec::new());
        }
        let first_page_size = match first {
            [] => FIRST_PAGE_SIZE,
            _ => PAGE_SIZE,
        };
        let mut left_out = match self.stored_evidence(&covered, first_page_size).await? {
            Evidence::LeftOut(topics) => topics,
            evidence => {
                self.horizon_topics(set, &covered, evidence, deleted)
                    .await?
            }
        };
        let is_covered = coverage(&covered);
        let uncovered = set.switched_back_topics().filter(|it| !is_covered(it));
        left_out.extend(uncovered.map(ToString::to_string));
        Ok(left_out)
    }

    /// Reads the outbox backwards, up to the first page that has a dispatched event, or a direct
    /// relay's event outside `covered`.
    async fn stored_evidence(
        self,
        covered: &[TopicPattern],
        mut size: usize,
    ) -> Result<Evidence, Error> {
        let mut evidence = Evidence::None;
        let mut before = i64::MAX;
        loop {
            let statement = page_statement(self.names(), before, size);
            let mut page: Vec<TopicInPage> = match self {
                Self::Store(store) => store.all(DURING, statement, model).await?,
                Self::Caller(conn, _) => (all(&conn, statement, model).await)
                    .map_err(|error| Error::database(DURING, error))?,
            };
            let Some(first_event) = page.iter().map(|row| row.first_event).min() else {
                return Ok(evidence);
            };
            let last_dispatched = page.iter().filter_map(|row| row.last_dispatched).max();
            page.retain(|row| row.last_direct > last_dispatched);
            if !page.is_empty() {
                evidence = Evidence::OfCoveredTopics;
            }
            page.retain(|row| is_left_out(&row.topic, covered));
            if !page.is_empty() {
                let topics = page.into_iter().map(|row| row.topic);
                return Ok(Evidence::LeftOut(topics.collect()));
            }
            if last_dispatched.is_some() {
                return Ok(Evidence::Dispatched);
            }
            (before, size) = (first_event, PAGE_SIZE);
        }
    }

    /// Returns the topics outside `covered` whose deleted events a direct relay may have delivered.
    async fn horizon_topics(
        self,
        set: &SubscriptionSet,
        covered: &[TopicPattern],
        evidence: Evidence,
        deleted: Deleted,
    ) -> Result<Vec<String>, Error> {
        let mut horizons = match self {
            Self::Store(store) => store.horizons_since(MAX_TOPIC_IDLE_TIME, None).await?,
            Self::Caller(conn, names) => horizon::recent(conn, names, MAX_TOPIC_IDLE_TIME).await?,
        };
        // Only a direct relay raises a horizon in advance.
        let is_running = horizons.iter().any(|horizon| horizon.is_ahead);
        let since = match evidence {
            Evidence::Dispatched => i64::MAX,
            Evidence::OfCoveredTopics => i64::MIN,
            _ if is_running => i64::MIN,
            _ if deleted == Deleted::MayBeDispatched => i64::MAX,
            // Direct relays can only have resumed after the last subscription was removed.
            _ => set.last_change(),
        };
        horizons.retain(|horizon| {
            is_left_out(&horizon.topic, covered)
                && (horizon.is_ahead || horizon.deleted_until.timestamp_micros() > since)
        });
        Ok(horizons.into_iter().map(|horizon| horizon.topic).collect())
    }
}

fn is_left_out(topic: &str, covered: &[TopicPattern]) -> bool {
    !covered.iter().any(|pattern| pattern.matches(topic))
}

fn page_statement(names: &TableNames, before: i64, size: usize) -> Statement {
    statement!(
        names,
        "SELECT p.topic, MIN(p.sequence) AS first_event, MAX(p.direct) AS last_direct, MAX(p.dispatched) AS last_dispatched\
         \nFROM (SELECT o.topic, o.sequence, CASE WHEN {is_dispatched} THEN o.sequence END AS dispatched,\
         \n    CASE WHEN {is_dispatched} THEN NULL\
         \n      WHEN COALESCE(o.published_at, o.dead_lettered_at, o.lease_until) IS NOT NULL\
         \n        OR o.attempts > 0 OR o.last_error IS NOT NULL THEN o.sequence END AS direct\
         \n  FROM {outbox_table} AS o WHERE o.sequence < {before} ORDER BY o.sequence DESC LIMIT {limit}\
         \n) AS p GROUP BY p.topic",
        is_dispatched = dispatched::condition(),
        before,
        limit = inline_number(size),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![page_statement(names, 9, PAGE_SIZE)]);
}
