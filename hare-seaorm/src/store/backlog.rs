//! Counting what is not delivered.

use std::time::Duration;

use sea_orm::Statement;
use sea_orm::prelude::DateTimeUtc;

use super::clock::Clock;
use super::run::{Store, count};
use super::sql::{Fragment, no_primary, sql, statement};
use super::table::TableNames;
use super::topics::and_topics;
use super::waiting::{due_since, has_been_due};
use crate::error::Error;
use crate::event::Backlog;
use crate::event::topics::TopicFilter;

impl Store {
    /// Counts the events of these topics that are not published. Locks nothing.
    pub(crate) async fn backlog(&self, topics: &TopicFilter) -> Result<Backlog, Error> {
        let statement = statement(&self.names, &self.clock, topics);
        self.one("counting the backlog", statement, |row| {
            let pending = count(row, "pending")?;
            Ok(Backlog {
                pending,
                oldest_pending_age: age(pending, row.try_get("", "oldest")?, row.try_get("", "hare_now")?),
                dead_lettered: count(row, "dead_lettered")?,
            })
        })
        .await
    }
}

/// How long something is due of which `oldest` is the first, if anything is pending.
pub(super) fn age(pending: u64, oldest: Option<DateTimeUtc>, now: DateTimeUtc) -> Option<Duration> {
    // All may be delayed. One that was written by a clock ahead of ours is new.
    let age = oldest.map_or(Duration::ZERO, |oldest| {
        (now - oldest).to_std().unwrap_or_default()
    });
    (pending > 0).then_some(age)
}

fn statement(names: &TableNames, clock: &Clock, topics: &TopicFilter) -> Statement {
    let now = clock.now(names.backend);
    // The sequence in a form that no index fits: by the primary key, all delivered events would be read first.
    statement!(
        names,
        "SELECT (SELECT COUNT(*) {pending}) AS pending,\
         \n  (SELECT {since} {pending} AND {is_due} ORDER BY o.sequence + 0 LIMIT 1) AS oldest,\
         \n  (SELECT COUNT(*) {dead}) AS dead_lettered,\
         \n  {now} AS hare_now",
        pending = events(names, "IS NULL", topics),
        dead = events(names, "IS NOT NULL", topics),
        since = due_since(names.backend, "o"),
        is_due = has_been_due(names.backend, &now, "o"),
        now,
    )
}

/// The unpublished rows of these topics that are, or are not, dead letters; in the words of the partial indexes.
fn events(names: &TableNames, dead: &str, topics: &TopicFilter) -> Fragment {
    sql!(
        "FROM {table} AS o{hint} WHERE o.published_at IS NULL AND o.dead_lettered_at {dead}{topics}",
        table = names.table,
        hint = no_primary(names.backend),
        dead = Fragment::text(dead),
        topics = and_topics(names.backend, "o.", topics),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use super::*;
    use crate::outbox;

    fn sql(backend: DbBackend) -> String {
        let names = TableNames::of::<outbox::Entity>(backend);
        statement(&names, &Clock::default(), &TopicFilter::default()).sql
    }

    reviewed_sql!(sql);
}
