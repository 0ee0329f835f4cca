//! Deleting what is over, a batch at a time.
//!
//! Invariant: a row is deleted only if it is published, or a dead letter, and has been for longer than asked *when it is
//! deleted*: one that is retried meanwhile stays. A batch finds its rows without waiting and names them by their keys.
//!
//! Each batch begins where the one before it ended, so that however many rows stay (of topics that are kept for longer), or are
//! deleted and not yet vacuumed, they are passed once and not once per batch.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};

use super::clock::{Clock, time_value};
use super::run::{Store, count, sequence};
use super::sql::{Fragment, no_primary, number, padded, sql, statement};
use super::table::TableNames;
use super::topics::and_topics;
use crate::error::Error;
use crate::event::topics::TopicFilter;

/// What is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Over {
    Published,
    DeadLettered,
}

/// The rows that a cleanup is about.
#[derive(Debug, Clone)]
pub(crate) struct Old {
    pub(crate) over: Over,
    pub(crate) older_than: Duration,
    /// Of the topics that each of them includes.
    pub(crate) topics: Vec<TopicFilter>,
}

/// Since when rows must have been over to be looked at, so that what was looked at before is not again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Oldest,
    Ago(Duration),
    At(DateTimeUtc),
}

/// What one batch did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) deleted: u64,
    /// Where the next one begins; `None` if nothing was left to find.
    pub(crate) next: Option<Start>,
}

impl Store {
    /// Deletes at most `limit` of the oldest rows.
    pub(crate) async fn delete_old(&self, old: &Old, start: Start, limit: u64) -> Result<Batch, Error> {
        const DURING: &str = "cleaning up";
        let (names, clock) = (&self.names, &self.clock);
        if names.backend != DbBackend::MySql {
            let statement = delete_statement(names, clock, old, start, limit);
            let deleted = self.rows(DURING, statement).await?;
            return Ok(Batch {
                deleted: deleted.len() as u64,
                next: next(&deleted, start, limit),
            });
        }
        // A DELETE that searched for its rows would lock all that it passes, gaps included, and wait for writers.
        let statement = find_statement(names, clock, old, start, limit);
        let rows = self.rows(DURING, statement).await?;
        let found: Result<Vec<i64>, DbErr> = rows.iter().map(sequence).collect();
        let found = found.map_err(|error| Error::database(DURING, error))?;
        let deleted = match found.is_empty() {
            true => 0,
            false => {
                self.execute(DURING, mysql_delete_statement(names, clock, old, &found))
                    .await?
            }
        };
        Ok(Batch {
            deleted,
            next: next(&rows, start, limit),
        })
    }

    /// Counts what a cleanup would delete. Locks nothing.
    pub(crate) async fn count_old(&self, old: &Old) -> Result<u64, Error> {
        let statement = count_statement(&self.names, &self.clock, old);
        self.one("counting old events", statement, |row| count(row, "old"))
            .await
    }

    /// Whether at least `events` (one or more) delivered ones of these topics are kept. Locks nothing.
    pub(crate) async fn keeps(&self, topics: &TopicFilter, events: u64) -> Result<bool, Error> {
        let statement = keeps_statement(&self.names, topics, events);
        self.exists("counting delivered events", statement).await
    }
}

/// Where the batch after these rows begins: with the last of them, whose time others may share. A time that cannot be read is no
/// reason to stop.
fn next(rows: &[QueryResult], start: Start, limit: u64) -> Option<Start> {
    let times = rows.iter().filter_map(|row| row.try_get("", "since").ok());
    let is_last = (rows.len() as u64) < limit;
    (!is_last).then(|| times.max().map_or(start, Start::At))
}

fn count_statement(names: &TableNames, clock: &Clock, old: &Old) -> Statement {
    statement!(
        names,
        "SELECT COUNT(*) AS old FROM {table} AS o\nWHERE {condition}",
        condition = condition(names, clock, old),
    )
}

fn keeps_statement(names: &TableNames, topics: &TopicFilter, events: u64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{hint}\
         \nWHERE o.published_at IS NOT NULL{topics}\
         \nORDER BY o.published_at LIMIT 1 OFFSET {before}",
        hint = no_primary(names.backend),
        topics = and_topics(names.backend, "o.", topics),
        before = number(events.saturating_sub(1)),
    )
}

/// Whether the row `of` is to go; in the words of the partial indexes.
fn condition(names: &TableNames, clock: &Clock, old: &Old) -> Fragment {
    let template = match old.over {
        Over::Published => "o.published_at IS NOT NULL AND o.published_at < {before}{topics}",
        Over::DeadLettered => {
            "o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL AND o.dead_lettered_at < {before}{topics}"
        }
    };
    let topics = old
        .topics
        .iter()
        .map(|filter| and_topics(names.backend, "o.", filter));
    sql!(
        template,
        before = clock.before(names.backend, old.older_than),
        topics = Fragment::joined("", topics),
    )
}

/// The column that says since when a row is over.
fn since(over: Over) -> Fragment {
    Fragment::text(match over {
        Over::Published => "published_at",
        Over::DeadLettered => "dead_lettered_at",
    })
}

fn find(names: &TableNames, clock: &Clock, old: &Old, start: Start, limit: u64, columns: &str) -> Fragment {
    let since = since(old.over);
    let from = match start {
        Start::Oldest => None,
        Start::Ago(length) => Some(clock.before(names.backend, length)),
        Start::At(time) => Some(Fragment::value(time_value(names.backend, Some(time)))),
    };
    let from = from.map(|from| sql!(" AND o.{since} >= {from}", since, from));
    sql!(
        "SELECT {columns} FROM {table} AS o\
         \n  WHERE {condition}{from}\
         \n  ORDER BY o.{since} LIMIT {limit}",
        columns = Fragment::text(columns),
        table = names.table,
        condition = condition(names, clock, old),
        from = from.unwrap_or_default(),
        since,
        limit = number(limit),
    )
}

fn find_statement(names: &TableNames, clock: &Clock, old: &Old, start: Start, limit: u64) -> Statement {
    let columns = match old.over {
        Over::Published => "o.sequence, o.published_at AS since",
        Over::DeadLettered => "o.sequence, o.dead_lettered_at AS since",
    };
    find(names, clock, old, start, limit, columns).into_statement(names.backend)
}

/// One statement. On PostgreSQL the rows are locked as they are found, so that one that has changed meanwhile is looked at again,
/// and one that somebody holds is left for the next time.
fn delete_statement(names: &TableNames, clock: &Clock, old: &Old, start: Start, limit: u64) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "DELETE FROM {table} WHERE sequence = ANY (ARRAY(\
             \n  {find}\
             \n  FOR UPDATE OF o SKIP LOCKED))\
             \nRETURNING {since} AS since"
        }
        _ => "DELETE FROM {table} WHERE sequence IN (\n  {find})\nRETURNING {since} AS since",
    };
    statement!(
        names,
        template,
        find = find(names, clock, old, start, limit, "o.sequence"),
        since = since(old.over),
    )
}

/// Deletes rows by their keys, if they are still to go. In the form for several tables, the only one with an index hint.
fn mysql_delete_statement(names: &TableNames, clock: &Clock, old: &Old, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "DELETE o FROM {table} AS o FORCE INDEX (PRIMARY)\
         \nWHERE o.sequence IN ({sequences}) AND {condition}",
        sequences = padded(sequences),
        condition = condition(names, clock, old),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox;

    fn every_statement(backend: DbBackend) -> String {
        let names = TableNames::of::<outbox::Entity>(backend);
        let clock = Clock::default();
        let statements = [Over::Published, Over::DeadLettered].map(|over| {
            let old = Old {
                over,
                older_than: Duration::from_secs(60),
                topics: vec![TopicFilter::default()],
            };
            let starts = [
                Start::Oldest,
                Start::Ago(Duration::from_secs(120)),
                Start::At(DateTimeUtc::UNIX_EPOCH),
            ];
            let batches = starts.map(|start| match backend {
                DbBackend::MySql => find_statement(&names, &clock, &old, start, 1000).sql,
                _ => delete_statement(&names, &clock, &old, start, 1000).sql,
            });
            let mut statements = batches.to_vec();
            if backend == DbBackend::MySql {
                statements.push(mysql_delete_statement(&names, &clock, &old, &[1, 2]).sql);
            }
            statements.push(count_statement(&names, &clock, &old).sql);
            statements
        });
        let keeps = keeps_statement(&names, &TopicFilter::default(), 1_000_000).sql;
        [statements.concat(), vec![keeps]].concat().join("\n\n")
    }

    reviewed_sql!(every_statement);
}
