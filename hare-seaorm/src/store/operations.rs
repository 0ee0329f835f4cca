//! What operators did to an outbox, in the table `hare_operation`: above all which topics are paused.
//!
//! What holds until somebody ends it, or until a time, has no `ended_at`. An outbox is known here by its name as the database has it, so that a
//! program which names the schema means the same one as a program that does not.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::run::Store;
use super::sql::{if_usable, number, sql, statement};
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

    /// Adds a hold that begins now, and answers its id. Without a length it lasts until somebody ends it.
    pub(crate) async fn hold(&self, outbox: &str, new: &NewHold) -> Result<Uuid, Error> {
        let id = Uuid::now_v7();
        let statement = begin_statement(&self.names, outbox, id, new);
        self.execute("pausing topics", statement).await.map(|_| id)
    }

    /// Makes a hold last so long from now on; false if it has ended.
    pub(crate) async fn prolong_hold(&self, id: Uuid, lasts: Duration) -> Result<bool, Error> {
        let statement = prolong_statement(&self.names, id, lasts);
        Ok(self.execute("pausing topics", statement).await? > 0)
    }

    /// Ends these holds, and answers whether there was any.
    pub(crate) async fn end_hold(&self, ended: &WhichHolds, by: Option<String>) -> Result<bool, Error> {
        let statement = end_statement(&self.names, ended, by);
        Ok(self.execute("resuming topics", statement).await? > 0)
    }

    /// Records a finished operation.
    pub(crate) async fn note(&self, outbox: &str, done: &FinishedOperation) -> Result<(), Error> {
        let statement = note_statement(&self.names, outbox, Uuid::now_v7(), done);
        self.execute("writing down an operation", statement)
            .await
            .map(drop)
    }

    /// The holds in force, the oldest first.
    pub(crate) async fn holds(&self, outbox: &str) -> Result<Vec<Hold>, Error> {
        let statement = holds_statement(&self.names, outbox);
        self.all("looking for paused topics", statement, read).await
    }
}

fn name_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT n.nspname || '.' || c.relname AS outbox\
             \nFROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace\
             \n{if_usable} AND c.oid = to_regclass({quoted_name})"
        }
        DbBackend::MySql => {
            "SELECT CONCAT(COALESCE({schema_name}, DATABASE()), '.', {table_name}) AS outbox\n{if_usable}"
        }
        _ => "SELECT {table_name} AS outbox {if_usable}",
    };
    let if_usable = if_usable(names.backend, "hare_operation", "SELECT");
    statement!(names, template, if_usable)
}

/// A [`Hold`] to be added.
#[derive(Debug, Clone)]
pub(crate) struct NewHold {
    pub(crate) action: Action,
    pub(crate) topic: String,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) lasts: Option<Duration>,
}

fn begin_statement(names: &TableNames, outbox: &str, id: Uuid, new: &NewHold) -> Statement {
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, topic, operator, reason, holds_until)\
         \nVALUES ({id}, {outbox}, {action}, {topic}, {operator}, {reason}, {until})",
        id,
        outbox,
        action = new.action.name(),
        topic = new.topic,
        operator = new.operator,
        reason = new.reason,
        until = names.after(new.lasts),
    )
}

fn prolong_statement(names: &TableNames, id: Uuid, lasts: Duration) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET holds_until = {until}\
         \nWHERE id = {id} AND ended_at IS NULL AND holds_until > {now}",
        until = names.after(Some(lasts)),
        id,
    )
}

/// Which holds are ended.
#[derive(Debug, Clone)]
pub(crate) enum WhichHolds {
    One(Uuid),
    /// Every pause of exactly this topic.
    PausesOf {
        outbox: String,
        topic: String,
    },
}

fn end_statement(names: &TableNames, ended: &WhichHolds, by: Option<String>) -> Statement {
    let which = match ended {
        WhichHolds::One(id) => sql!("id = {id}", id = *id),
        WhichHolds::PausesOf { outbox, topic } => sql!(
            "outbox = {outbox} AND action = 'pause' AND topic = {topic}",
            outbox,
            topic,
        ),
    };
    statement!(
        names,
        "UPDATE hare_operation SET ended_at = {now}, ended_by = {by}\
         \nWHERE {which} AND ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now})",
        by,
        which,
    )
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

fn note_statement(names: &TableNames, outbox: &str, id: Uuid, done: &FinishedOperation) -> Statement {
    // It has ended, and so holds no topic.
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, operator, reason, events, ended_at)\
         \nVALUES ({id}, {outbox}, {action}, {operator}, {what}, {events}, {now})",
        id,
        outbox,
        action = done.action.name(),
        operator = done.operator,
        what = done.what,
        events = number(done.events),
    )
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

fn holds_statement(names: &TableNames, outbox: &str) -> Statement {
    statement!(
        names,
        "SELECT topic, action, operator, reason, began_at, holds_until FROM hare_operation\
         \nWHERE outbox = {outbox} AND ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now})\
         \n  AND topic IS NOT NULL\
         \nORDER BY began_at, id",
        outbox,
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::sea_query::IntoTableRef;

    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let id = Uuid::nil();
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
        vec![
            name_statement(names),
            name_statement(&names.clone().in_table(("accounts", "outbox").into_table_ref())),
            begin_statement(names, "public.hare_outbox", id, &new),
            prolong_statement(names, id, Duration::from_secs(60)),
            end_statement(names, &WhichHolds::One(id), None),
            end_statement(names, &of_topic, None),
            holds_statement(names, "public.hare_outbox"),
            note_statement(names, "public.hare_outbox", id, &done),
        ]
    }

    reviewed_sql!(every_statement);
}
