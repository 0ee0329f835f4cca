//! What operators did to an outbox, in the table `hare_operation`: above all which topics are paused.
//!
//! What holds until somebody ends it, or until a time, has no `ended_at`. An outbox is known here by its name as the database has it, so that a
//! program which names the schema means the same one as a program that does not.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement, Value};
use uuid::Uuid;

use super::clock::{Clock, no_span, span};
use super::run::Store;
use super::sql::{Fragment, number, sql};
use super::table::TableNames;
use crate::error::{Error, is_denied};

/// What is done to an outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Relays leave the topic alone.
    Pause,
    /// The same, while its old events are delivered again.
    Replay,
    /// Events that failed are tried again.
    Retry,
    /// Dead letters are deleted.
    Delete,
}

impl Action {
    fn name(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Replay => "replay",
            Self::Retry => "retry",
            Self::Delete => "delete",
        }
    }
}

/// A topic that relays leave alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hold {
    /// A topic, or the beginning of several with a `*`.
    pub(crate) topic: String,
    pub(crate) is_replay: bool,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) since: DateTimeUtc,
    pub(crate) until: Option<DateTimeUtc>,
}

impl Store {
    /// The name under which an outbox stands in the table; `None` if there is no such table, or it may not be read.
    pub(crate) async fn name_in_operations(&self) -> Result<Option<String>, Error> {
        const DURING: &str = "looking for paused topics";
        let read = |row: &QueryResult| row.try_get("", "outbox");
        let name = self.optional(DURING, name_statement(&self.names), read).await?;
        // MySQL lists a table to whoever has any right on it.
        if name.is_some() && self.backend() == DbBackend::MySql {
            let look = Statement::from_string(self.backend(), "SELECT 1 FROM hare_operation LIMIT 1");
            match self.exists(DURING, look).await {
                Err(Error::Database { source, .. }) if is_denied(&source) => return Ok(None),
                looked => looked?,
            };
        }
        Ok(name)
    }

    /// Adds what holds from now on, for so long, or until somebody ends it.
    pub(crate) async fn hold(&self, outbox: &str, new: &NewHold) -> Result<Uuid, Error> {
        let id = Uuid::now_v7();
        let statement = begin_statement(self.backend(), &self.clock, outbox, id, new);
        self.execute("pausing topics", statement).await.map(|_| id)
    }

    /// Has it hold for so long from now on; false if it has ended.
    pub(crate) async fn prolong_hold(&self, id: Uuid, lasts: Duration) -> Result<bool, Error> {
        let statement = prolong_statement(self.backend(), &self.clock, id, lasts);
        Ok(self.execute("pausing topics", statement).await? > 0)
    }

    /// Ends what holds, and answers whether there was any.
    pub(crate) async fn end_hold(&self, ended: &WhichHolds, by: Option<String>) -> Result<bool, Error> {
        let statement = end_statement(self.backend(), &self.clock, ended, by);
        Ok(self.execute("resuming topics", statement).await? > 0)
    }

    /// Adds what was done.
    pub(crate) async fn note(&self, outbox: &str, done: &FinishedOperation) -> Result<(), Error> {
        let statement = note_statement(self.backend(), &self.clock, outbox, Uuid::now_v7(), done);
        self.execute("writing down an operation", statement)
            .await
            .map(drop)
    }

    /// What holds now, the oldest first.
    pub(crate) async fn holds(&self, outbox: &str) -> Result<Vec<Hold>, Error> {
        let statement = holds_statement(self.backend(), &self.clock, outbox);
        self.all("looking for paused topics", statement, read).await
    }
}

fn name_statement(names: &TableNames) -> Statement {
    let (schema, name) = &names.plain;
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT n.nspname || '.' || c.relname AS outbox\
             \nFROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace\
             \nWHERE c.oid = to_regclass({quoted}) AND has_table_privilege(to_regclass('hare_operation'), 'SELECT')"
        }
        DbBackend::MySql => {
            "SELECT CONCAT(COALESCE({schema}, DATABASE()), '.', {name}) AS outbox\
             \nFROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'hare_operation'"
        }
        _ => "SELECT {name} AS outbox FROM sqlite_master WHERE type = 'table' AND name = 'hare_operation'",
    };
    let parts = [
        ("quoted", &Fragment::value(names.quoted_table())),
        ("schema", &Fragment::value(schema.clone())),
        ("name", &Fragment::value(name.as_str())),
    ];
    Fragment::fill(template, &parts).into_statement(names.backend)
}

/// What is to hold.
#[derive(Debug, Clone)]
pub(crate) struct NewHold {
    pub(crate) action: Action,
    pub(crate) topic: String,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) lasts: Option<Duration>,
}

fn begin_statement(backend: DbBackend, clock: &Clock, outbox: &str, id: Uuid, new: &NewHold) -> Statement {
    sql!(
        "INSERT INTO hare_operation (id, outbox, action, topic, operator, reason, holds_until)\
         \nVALUES ({id}, {outbox}, {action}, {topic}, {operator}, {reason}, {until})",
        id = Fragment::value(id),
        outbox = Fragment::value(outbox),
        action = Fragment::value(new.action.name()),
        topic = Fragment::value(new.topic.as_str()),
        operator = Fragment::value(new.operator.clone()),
        reason = Fragment::value(new.reason.clone()),
        until = until(backend, clock, new.lasts),
    )
    .into_statement(backend)
}

fn until(backend: DbBackend, clock: &Clock, lasts: Option<Duration>) -> Fragment {
    let length: Value = lasts.map_or_else(|| no_span(backend), |lasts| span(backend, lasts));
    clock.after(backend, &Fragment::value(length))
}

fn prolong_statement(backend: DbBackend, clock: &Clock, id: Uuid, lasts: Duration) -> Statement {
    sql!(
        "UPDATE hare_operation SET holds_until = {until}\
         \nWHERE id = {id} AND ended_at IS NULL AND holds_until > {now}",
        until = until(backend, clock, Some(lasts)),
        id = Fragment::value(id),
        now = clock.now(backend),
    )
    .into_statement(backend)
}

/// Which of what holds is ended.
#[derive(Debug, Clone)]
pub(crate) enum WhichHolds {
    One(Uuid),
    /// Every pause of exactly this topic.
    PausesOf {
        outbox: String,
        topic: String,
    },
}

fn end_statement(backend: DbBackend, clock: &Clock, ended: &WhichHolds, by: Option<String>) -> Statement {
    let now = clock.now(backend);
    let which = match ended {
        WhichHolds::One(id) => sql!("id = {id}", id = Fragment::value(*id)),
        WhichHolds::PausesOf { outbox, topic } => sql!(
            "outbox = {outbox} AND action = 'pause' AND topic = {topic}",
            outbox = Fragment::value(outbox.as_str()),
            topic = Fragment::value(topic.as_str()),
        ),
    };
    sql!(
        "UPDATE hare_operation SET ended_at = {now}, ended_by = {by}\
         \nWHERE {which} AND ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now})",
        now,
        by = Fragment::value(by),
        which,
    )
    .into_statement(backend)
}

/// What was done to events and is over.
#[derive(Debug, Clone)]
pub(crate) struct FinishedOperation {
    pub(crate) action: Action,
    pub(crate) operator: String,
    /// Which events, for people.
    pub(crate) what: String,
    pub(crate) events: u64,
}

fn note_statement(
    backend: DbBackend,
    clock: &Clock,
    outbox: &str,
    id: Uuid,
    done: &FinishedOperation,
) -> Statement {
    // It has ended, and so holds no topic.
    sql!(
        "INSERT INTO hare_operation (id, outbox, action, operator, reason, events, ended_at)\
         \nVALUES ({id}, {outbox}, {action}, {operator}, {what}, {events}, {now})",
        id = Fragment::value(id),
        outbox = Fragment::value(outbox),
        action = Fragment::value(done.action.name()),
        operator = Fragment::value(done.operator.as_str()),
        what = Fragment::value(done.what.as_str()),
        events = number(done.events),
        now = clock.now(backend),
    )
    .into_statement(backend)
}

fn read(row: &QueryResult) -> Result<Hold, DbErr> {
    let action: String = row.try_get("", "action")?;
    Ok(Hold {
        topic: row.try_get("", "topic")?,
        is_replay: action == Action::Replay.name(),
        operator: row.try_get("", "operator")?,
        reason: row.try_get("", "reason")?,
        since: row.try_get("", "began_at")?,
        until: row.try_get("", "holds_until")?,
    })
}

fn holds_statement(backend: DbBackend, clock: &Clock, outbox: &str) -> Statement {
    sql!(
        "SELECT topic, action, operator, reason, began_at, holds_until FROM hare_operation\
         \nWHERE outbox = {outbox} AND ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now})\
         \n  AND topic IS NOT NULL\
         \nORDER BY began_at, id",
        outbox = Fragment::value(outbox),
        now = clock.now(backend),
    )
    .into_statement(backend)
}

#[cfg(test)]
mod tests {
    use sea_orm::sea_query::IntoTableRef;

    use super::*;
    use crate::outbox;

    fn every_statement(backend: DbBackend) -> String {
        let names = TableNames::of::<outbox::Entity>(backend);
        let (clock, id) = (Clock::default(), Uuid::nil());
        let new = NewHold {
            action: Action::Pause,
            topic: "mail.*".to_owned(),
            operator: None,
            reason: None,
            lasts: None,
        };
        let done = FinishedOperation {
            action: Action::Retry,
            operator: "ada".to_owned(),
            what: "every one".to_owned(),
            events: 7,
        };
        let of_topic = WhichHolds::PausesOf {
            outbox: "public.hare_outbox".to_owned(),
            topic: "mail.*".to_owned(),
        };
        let statements = [
            name_statement(&names),
            name_statement(&names.in_table(("accounts", "outbox").into_table_ref())),
            begin_statement(backend, &clock, "public.hare_outbox", id, &new),
            prolong_statement(backend, &clock, id, Duration::from_secs(60)),
            end_statement(backend, &clock, &WhichHolds::One(id), None),
            end_statement(backend, &clock, &of_topic, None),
            holds_statement(backend, &clock, "public.hare_outbox"),
            note_statement(backend, &clock, "public.hare_outbox", id, &done),
        ];
        statements.map(|statement| statement.sql).join("\n\n")
    }

    reviewed_sql!(every_statement);
}
