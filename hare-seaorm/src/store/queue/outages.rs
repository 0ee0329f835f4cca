//! Finds unavailable receivers, from the errors that relays have left on pending events.
//!
//! If an operator dead-letters those events, the error returns only with the next probe. Meanwhile,
//! the dead letters report the outage. Tested in `tests/dashboard/stuck_events.rs`.

use std::time::Duration;

use sea_orm::{DbErr, QueryResult, Statement};

use super::backlog::{is_dead, is_pending};
use super::waiting::due_since;
use crate::error::Error;
use crate::event::outage::Outage;
use crate::event::subscription::SubscriptionRef;
use crate::event::topics::TopicFilter;
use crate::store::run::Store;
use crate::store::sql::conventions::last_error::{outage_condition, outage_error};
use crate::store::sql::table::{TableNames, read_subscription};
use crate::store::sql::topics::{and_topics, unindexed_topic};
use crate::store::sql::{Fragment, inline_number, sql, statement, table_sql, unindexed};

/// The maximum number of combinations of an error and a topic that one query returns.
const MAX_GROUPS: usize = 100;

/// How long a dead letter can report an outage. A probe normally follows within a minute.
const MAX_DEAD_LETTER_AGE: Duration = Duration::from_mins(5);

/// How many sequences after such a dead letter are searched for a delivery, which ends the report.
const MAX_SEARCHED_SEQUENCES: usize = 10_000;

const DURING: &str = "looking for outages";

/// The number of pending events in which [`Store::sample_outages`] looks for an error.
const SAMPLE_SIZE: usize = 20_000;

impl Store {
    /// Returns the outages among the first pending events of this queue.
    pub(crate) async fn sample_outages(&self) -> Result<Vec<Outage>, Error> {
        let all = TopicFilter::default();
        self.find_outages(&all, Some(SAMPLE_SIZE)).await
    }

    /// Returns one outage for each distinct error among the pending events of these topics, oldest
    /// first. It reads `max_scanned` events, or the whole backlog for `None`. Takes no locks.
    pub(crate) async fn find_outages(
        &self,
        topics: &TopicFilter,
        max_scanned: Option<usize>,
    ) -> Result<Vec<Outage>, Error> {
        let statement = outages_statement(&self.names, topics, max_scanned);
        let mut groups = self.all(DURING, statement, read_group).await?;
        // A subscription has one receiver, so any pending error is newer than its dead letters'.
        if groups.is_empty() || self.subscription().is_none() {
            let mut older = self.outages_of_dead_letters(topics).await?;
            older.retain(|old| groups.iter().all(|group| group.topics != old.topics));
            groups.extend(older);
        }
        let mut outages: Vec<Outage> = Vec::new();
        for group in groups {
            match outages.iter_mut().find(|known| known.error == group.error) {
                Some(known) => known.topics.extend(group.topics),
                None => outages.push(group),
            }
        }
        for outage in &mut outages {
            outage.subscription = self.subscription_name().map(str::to_owned);
            outage.topics.sort_unstable();
            outage.topics.dedup();
        }
        Ok(outages)
    }

    /// Returns the outages that this queue's dead letters report, one for each error and topic.
    pub(in crate::store) async fn outages_of_dead_letters(
        &self,
        topics: &TopicFilter,
    ) -> Result<Vec<Outage>, Error> {
        let statement = dead_letters_statement(&self.names, topics);
        self.all(DURING, statement, read_group).await
    }

    /// Returns the subscriptions whose dead letters may report an outage.
    pub(crate) async fn recently_unavailable(&self) -> Result<Vec<SubscriptionRef>, Error> {
        let statement = subscriptions_statement(&self.names.across_subscriptions());
        self.all(DURING, statement, read_subscription).await
    }
}

fn read_group(row: &QueryResult) -> Result<Outage, DbErr> {
    let last_error: String = row.try_get("", "last_error")?;
    Ok(Outage {
        subscription: None,
        topics: vec![row.try_get("", "topic")?],
        error: outage_error(&last_error).unwrap_or(&last_error).to_owned(),
        waiting_since: row.try_get("", "waiting_since")?,
    })
}

fn outages_statement(
    names: &TableNames,
    topics: &TopicFilter,
    max_scanned: Option<usize>,
) -> Statement {
    let limit = |events| sql!(" LIMIT {events}", events = inline_number(events));
    statement!(
        names,
        "SELECT p.last_error, p.topic, MIN(p.since) AS waiting_since FROM (\
         \n  SELECT o.last_error, o.topic, CASE WHEN {outage} THEN {since} END AS since\
         \n  FROM {table} AS o{no_primary}\
         \n  WHERE {o_scope}{is_pending}{topics}{limit}\
         \n) AS p WHERE p.since IS NOT NULL\
         \nGROUP BY p.last_error, p.topic ORDER BY waiting_since, p.topic LIMIT {max_groups}",
        is_pending = is_pending("o."),
        outage = outage_condition(),
        since = due_since(names, "o"),
        topics = and_topics(names.backend, "o.", topics),
        limit = max_scanned.map_or_default(limit),
        max_groups = inline_number(MAX_GROUPS),
    )
}

/// Returns the clauses that select the recent dead letters `o` with an outage's error.
fn from_dead_letters(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "FROM {each_subscription}{table} AS o{by_state}\
         \n  WHERE {o_scope}{is_dead} AND o.dead_lettered_at > {recently} AND {outage}",
        is_dead = is_dead("o."),
        recently = names.before(MAX_DEAD_LETTER_AGE),
        outage = outage_condition(),
    )
}

fn dead_letters_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    // With direct relays, another topic can have another receiver.
    let of_receiver = |row| match names.has_delivery_rows() {
        true => Fragment::default(),
        false => sql!(
            " AND {topic} = g.topic",
            topic = unindexed_topic(names.backend, row)
        ),
    };
    statement!(
        names,
        "SELECT g.last_error, g.topic, g.waiting_since FROM (\
         \n  SELECT o.last_error, o.topic, MIN({since}) AS waiting_since,\
         \n    MIN(o.sequence) AS lowest, MAX(o.dead_lettered_at) AS ended_at\
         \n  {dead_letters}{topics}\
         \n  GROUP BY o.last_error, o.topic LIMIT {max_groups}\
         \n) AS g WHERE (\
         \n  SELECT 1 FROM {table} AS e{no_primary} WHERE {e_scope}{is_pending}{waits} LIMIT 1\
         \n) IS NOT NULL AND (\
         \n  SELECT 1 FROM {table} AS d{by_primary} WHERE {d_scope}d.sequence > g.lowest\
         \n    AND d.sequence <= g.lowest + {window} AND {is_delivered}{received} LIMIT 1\
         \n) IS NULL ORDER BY g.waiting_since, g.topic",
        since = due_since(names, "o"),
        dead_letters = from_dead_letters(names),
        topics = and_topics(names.backend, "o.", topics),
        max_groups = inline_number(MAX_GROUPS),
        is_pending = is_pending("e."),
        waits = of_receiver("e."),
        window = inline_number(MAX_SEARCHED_SEQUENCES),
        is_delivered = unindexed(names.backend, &sql!("d.published_at >= g.ended_at")),
        received = of_receiver("d."),
    )
}

fn subscriptions_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT DISTINCT s.id AS subscription_id, s.name AS subscription\n  {dead_letters}",
        dead_letters = from_dead_letters(names),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        outages_statement(names, &TopicFilter::default(), None),
        outages_statement(names, &TopicFilter::default(), Some(100)),
        dead_letters_statement(names, &TopicFilter::default()),
        subscriptions_statement(&names.across_subscriptions()),
    ]);
}
