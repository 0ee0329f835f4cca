//! Events that failed: looking at dead letters, giving them another chance, removing them; and having those tried at once that wait for their next
//! attempt.
//!
//! Invariant: nothing here touches a row that is in another state when the statement writes; each says so in its own condition,
//! whatever an earlier read has seen. Rows are found without locks and changed by their keys.

use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::clock::Clock;
use super::run::{Store, model, sequence};
use super::settle::delete;
use super::sql::{Fragment, by_primary, number, of_found, padded, sql, statement};
use super::table::TableNames;
use super::topics::and_topics;
use super::waiting::parked;
use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::event::{DeadLetter, OutboxEvent};

/// What became of an event that failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Failed {
    #[default]
    ForGood,
    /// It waits for its next attempt.
    Waits,
}

/// Some of these: those that every part of it names.
#[derive(Debug, Clone, Default)]
pub(crate) struct Selection {
    pub(crate) failed: Failed,
    pub(crate) topics: Vec<TopicFilter>,
    /// `None` for every one.
    pub(crate) ids: Option<Vec<Uuid>>,
}

impl Selection {
    /// Whether it names none, so that there is nothing to ask.
    fn is_empty(&self) -> bool {
        self.ids.as_ref().is_some_and(Vec::is_empty)
    }
}

/// An event, as far as a change needs to know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailedEvent {
    pub(crate) sequence: i64,
    pub(crate) topic: String,
}

impl Store {
    /// The first `limit` with a sequence above `after`, in order, without their bodies. Locks nothing.
    pub(crate) async fn list_dead_letters(
        &self,
        selection: &Selection,
        after: i64,
        limit: u64,
    ) -> Result<Vec<DeadLetter>, Error> {
        if selection.is_empty() {
            return Ok(Vec::new());
        }
        let statement = list_statement(&self.names, selection, after, limit);
        self.all("listing dead letters", statement, read).await
    }

    /// The one dead letter that a selection by its id names, whole. Locks nothing.
    pub(crate) async fn find_dead_letter<M: OutboxEvent>(
        &self,
        selection: &Selection,
    ) -> Result<Option<M>, Error> {
        let statement = find_statement(&self.names, selection);
        self.optional("reading a dead letter", statement, model).await
    }

    /// The first `limit` with a sequence above `after`, in order. Locks nothing.
    pub(crate) async fn failed_events(
        &self,
        selection: &Selection,
        after: i64,
        limit: u64,
    ) -> Result<Vec<FailedEvent>, Error> {
        if selection.is_empty() {
            return Ok(Vec::new());
        }
        let statement = failed_statement(&self.names, &self.clock, selection, after, limit);
        self.all("listing failed events", statement, |row| {
            Ok(FailedEvent {
                sequence: sequence(row)?,
                topic: row.try_get("", "topic")?,
            })
        })
        .await
    }

    /// Has the named events tried at once that have failed so, and answers how many. The error of the last failure stays.
    ///
    /// What waited keeps its count of attempts; a dead letter is pending again, as if it had not been tried. They are due from now on: with a due
    /// time they are found by every claim, wherever it begins to look for others, and have not waited for their receiver yet, however old they are.
    pub(crate) async fn retry(&self, failed: Failed, sequences: &[i64]) -> Result<u64, Error> {
        let during = match failed {
            Failed::ForGood => "retrying dead letters",
            Failed::Waits => "retrying events",
        };
        let statement = retry_statement(&self.names, &self.clock, failed, sequences);
        self.execute(during, statement).await
    }

    /// Deletes the named dead letters, and answers how many.
    pub(crate) async fn remove_dead_letters(&self, sequences: &[i64]) -> Result<u64, Error> {
        let statement = remove_statement(&self.names, sequences);
        self.execute("removing dead letters", statement).await
    }
}

fn read(row: &QueryResult) -> Result<DeadLetter, DbErr> {
    Ok(DeadLetter {
        sequence: row.try_get("", "sequence")?,
        id: row.try_get("", "id")?,
        topic: row.try_get("", "topic")?,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        dead_lettered_at: row.try_get("", "dead_lettered_at")?,
        attempts: row.try_get("", "attempts")?,
        last_error: row.try_get("", "last_error")?,
        releases_key: row.try_get("", "releases_key")?,
    })
}

fn list_statement(names: &TableNames, selection: &Selection, after: i64, limit: u64) -> Statement {
    const COLUMNS: &str = "o.sequence, o.id, o.topic, o.ordering_key, o.created_at, o.dead_lettered_at, o.attempts, o.last_error, \
                           o.releases_key";
    page(names, &Clock::default(), COLUMNS, selection, after, limit).into_statement(names.backend)
}

fn find_statement(names: &TableNames, selection: &Selection) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o\nWHERE {selected}",
        columns = names.columns(Some("o")),
        selected = selected(names, &Clock::default(), selection),
    )
}

fn failed_statement(
    names: &TableNames,
    clock: &Clock,
    selection: &Selection,
    after: i64,
    limit: u64,
) -> Statement {
    page(names, clock, "o.sequence, o.topic", selection, after, limit).into_statement(names.backend)
}

fn retry_statement(names: &TableNames, clock: &Clock, failed: Failed, sequences: &[i64]) -> Statement {
    let template = match failed {
        Failed::ForGood => {
            "attempts = 0, claims = 0, next_attempt_at = {now}, dead_lettered_at = NULL, releases_key = {no}"
        }
        Failed::Waits => "next_attempt_at = {now}",
    };
    let fresh = sql!(
        template,
        now = clock.now(names.backend),
        no = Fragment::value(false)
    );
    statement!(
        names,
        "UPDATE {table}{hint} SET {fresh}\nWHERE {named}",
        hint = by_primary(names.backend),
        fresh,
        named = named(names.backend, clock, "", failed, sequences),
    )
}

fn remove_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let (delete, of) = delete(names);
    statement!(
        names,
        "{delete}\nWHERE {named}",
        delete,
        named = named(names.backend, &Clock::default(), of, Failed::ForGood, sequences),
    )
}

/// Whether a row has failed so, now.
fn has_failed(backend: DbBackend, clock: &Clock, of: &str, failed: Failed) -> Fragment {
    let template = match failed {
        Failed::ForGood => "{of}published_at IS NULL AND {of}dead_lettered_at IS NOT NULL",
        Failed::Waits => {
            "{of}published_at IS NULL AND {of}dead_lettered_at IS NULL AND {of}attempts > 0 \
             AND {of}next_attempt_at > {now} AND {of}next_attempt_at <> {parked}"
        }
    };
    sql!(
        template,
        of = Fragment::text(of),
        now = clock.now(backend),
        parked = parked(backend)
    )
}

/// Whether a row is one of these and has failed so, now.
fn named(backend: DbBackend, clock: &Clock, of: &str, failed: Failed, sequences: &[i64]) -> Fragment {
    sql!(
        "{of}sequence IN ({sequences}) AND {has_failed}",
        of = Fragment::text(of),
        sequences = padded(sequences),
        has_failed = of_found(backend, &has_failed(backend, clock, of, failed)),
    )
}

fn page(
    names: &TableNames,
    clock: &Clock,
    columns: &str,
    selection: &Selection,
    after: i64,
    limit: u64,
) -> Fragment {
    // The sequence in a form that no index fits: by the primary key, all delivered events would be read first.
    sql!(
        "SELECT {columns} FROM {table} AS o\
         \nWHERE {selected} AND o.sequence + 0 > {after}\
         \nORDER BY o.sequence + 0 LIMIT {limit}",
        columns = Fragment::text(columns),
        table = names.table,
        selected = selected(names, clock, selection),
        after = Fragment::value(after),
        limit = number(limit),
    )
}

/// Whether the row `o` is one that the selection names; in the words of the partial indexes.
fn selected(names: &TableNames, clock: &Clock, selection: &Selection) -> Fragment {
    let topics = selection
        .topics
        .iter()
        .map(|filter| and_topics(names.backend, "o.", filter));
    let ids = match &selection.ids {
        Some(ids) => sql!(" AND o.id IN ({ids})", ids = padded(ids)),
        None => Fragment::default(),
    };
    sql!(
        "{has_failed}{topics}{ids}",
        has_failed = has_failed(names.backend, clock, "o.", selection.failed),
        topics = Fragment::joined("", topics),
        ids,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox;
    use crate::outbox::topics::TopicPattern;

    fn every_statement(backend: DbBackend) -> String {
        let names = TableNames::of::<outbox::Entity>(backend);
        let shop = TopicFilter {
            included: Some(vec![TopicPattern::Prefix("shop.".to_owned())]),
            excluded: vec![],
        };
        let clock = Clock::default();
        let waiting = Selection {
            failed: Failed::Waits,
            ..Selection::default()
        };
        let selection = Selection {
            topics: vec![TopicFilter::default(), shop],
            ids: Some(vec![Uuid::nil()]),
            ..Selection::default()
        };
        [
            list_statement(&names, &Selection::default(), 0, 100),
            find_statement(&names, &selection),
            failed_statement(&names, &clock, &selection, 7, 100),
            retry_statement(&names, &clock, Failed::ForGood, &[1, 2]),
            remove_statement(&names, &[1, 2]),
            failed_statement(&names, &clock, &waiting, 7, 100),
            retry_statement(&names, &clock, Failed::Waits, &[1, 2]),
        ]
        .map(|statement| statement.sql)
        .join("\n\n")
    }

    reviewed_sql!(every_statement);
}
