//! The log of operator actions, in the table `hare_operation`. It also records which topics are
//! paused.
//!
//! A *hold* is an operation that keeps relays from claiming a topic: a pause or a replay. It is
//! active while its `ended_at` is null and its `holds_until`, if any, is in the future.
//!
//! # Outbox names
//!
//! Rows refer to an outbox by its fully qualified name, as the database resolves it. Programs
//! therefore agree whether or not they qualify the table name. The stored name includes the schema
//! (PostgreSQL) or database (MySQL), which changes when a dump is restored under another name.
//! Writes use the current name.
//!
//! Reads are more lenient, so that pauses survive such a restore. An outbox in the same schema as
//! `hare_operation` matches rows by table name, whatever schema they name. The exception is rows
//! that belong to an external outbox.
//!
//! An outbox is *external* if it is in a different schema from `hare_operation`. Its first
//! operation adds a marker row.
//!
//! [`conventions::operation`](crate::store::sql::conventions::operation) defines that row, and the
//! names of subscriptions.
//!
//! Tested in `tests/relay/restored_pauses.rs`.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::event::pause::TopicPause;
use crate::store::run::{Store, model};
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::operation::{
    SEPARATOR, external_marker_condition, external_marker_values, name_without_id,
    parse_subscription_name, subscription_name,
};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, number, sql, statement};

const LOOKING_FOR_PAUSES: &str = "looking for paused topics";
const RECORDING: &str = "recording an operation";

/// The text before the event id in the description of an action on a single event. The dashboard
/// looks for this prefix to link to the event.
pub(crate) const SINGLE_EVENT_PREFIX: &str = "the event ";

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Relays stop claiming the events of a topic.
    Pause,
    /// Published events are delivered again, or a topic is paused meanwhile.
    Replay,
    /// Failed events are retried, and relays [probe](super::retry_requests) their receivers.
    Retry,
    /// Events are deleted.
    Delete,
    /// Retrying events become dead letters.
    DeadLetter,
    /// A scheduled event is cancelled.
    Cancel,
    /// Subscriptions are created, changed or removed.
    Subscription,
    /// A delivered event is queued again. Holds the time of the previous delivery.
    Resend(Option<DateTimeUtc>),
}

impl Action {
    /// Returns the value for the `action` column.
    pub(in crate::store) fn name(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Replay => "replay",
            Self::Retry => "retry",
            Self::Delete => "delete",
            Self::DeadLetter => "dead_letter",
            Self::Cancel => "cancel",
            Self::Subscription => "subscription",
            Self::Resend(_) => "resend",
        }
    }
}

/// How `hare_operation` refers to an outbox.
#[derive(Debug, Clone, FromQueryResult)]
pub(crate) struct OutboxName {
    /// The outbox's value in the `outbox` column.
    pub(in crate::store) qualified: String,
    /// Whether the outbox is in a different schema from `hare_operation`.
    pub(in crate::store) is_external: bool,
}

/// An active pause or replay. Relays do not claim the events of its topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) id: Uuid,
    /// The outbox name that the hold was stored under.
    outbox: String,
    pub(crate) pause: TopicPause,
}

/// A [`Hold`] to be added.
#[derive(Debug, Clone)]
pub(crate) struct NewHold {
    pub(crate) action: Action,
    pub(crate) topic: String,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    /// How long the hold lasts. `None` if it lasts until it is ended.
    pub(crate) duration: Option<Duration>,
}

/// An action that is not a [`Hold`].
#[derive(Debug, Clone)]
pub(crate) struct FinishedOperation {
    pub(crate) action: Action,
    /// The topic or pattern that a retry or a replay is restricted to, if there is exactly one.
    pub(crate) topic: Option<String>,
    pub(crate) operator: Option<String>,
    /// A human-readable description of the selected events, stored in the `reason` column.
    pub(crate) description: String,
    /// The number of events that were affected.
    pub(crate) events: u64,
}

/// A recorded retry that a later one can replace.
#[derive(Debug, FromQueryResult)]
struct RetryRecord {
    id: Uuid,
    topic: Option<String>,
    operator: Option<String>,
}

impl Store {
    /// Returns the name under which `hare_operation` refers to this outbox.
    pub(crate) async fn name_in_operations(&self) -> Result<OutboxName, Error> {
        let statement = name_statement(&self.names);
        self.one(LOOKING_FOR_PAUSES, statement, model).await
    }

    /// Adds a hold that starts immediately, and returns its id.
    pub(crate) async fn add_hold(
        &self,
        outbox: &OutboxName,
        hold: &NewHold,
    ) -> Result<Uuid, Error> {
        self.mark_if_external(outbox).await?;
        let id = Uuid::now_v7();
        let name = queue_name(&self.names, &outbox.qualified);
        let statement = add_hold_statement(&self.names, &name, id, hold);
        self.execute("pausing topics", statement).await.map(|_| id)
    }

    /// Sets a hold to expire `duration` from now. Returns false and changes nothing if the hold has
    /// already ended, has expired, or has no expiry.
    pub(crate) async fn extend_hold(&self, id: Uuid, duration: Duration) -> Result<bool, Error> {
        let statement = extend_hold_statement(&self.names, id, duration);
        Ok(self.execute("pausing topics", statement).await? > 0)
    }

    /// Ends these holds on behalf of `operator`, and returns true if any was still active. `ids`
    /// must not be empty.
    pub(crate) async fn end_holds(
        &self,
        ids: &[Uuid],
        operator: Option<String>,
    ) -> Result<bool, Error> {
        let statement = end_holds_statement(&self.names, ids, operator);
        Ok(self.execute("resuming topics", statement).await? > 0)
    }

    /// Records a finished operation, and returns its id.
    ///
    /// A retry without an operator, or of no events, is recorded mainly for relays. It replaces the
    /// last such record of its queue, topic and operator, so that a loop cannot fill the table.
    pub(crate) async fn record_operation(
        &self,
        operation: &FinishedOperation,
    ) -> Result<Uuid, Error> {
        let (names, outbox) = (&self.names, self.name_in_operations().await?);
        let name = queue_name(names, &outbox.qualified);
        let is_audited = operation.operator.is_some() && operation.events > 0;
        if operation.action == Action::Retry && !is_audited {
            let statement = replaceable_statement(names, &name);
            let records = self.all(RECORDING, statement, model::<RetryRecord>).await?;
            let is_same =
                |it: &RetryRecord| it.topic == operation.topic && it.operator == operation.operator;
            if let Some(RetryRecord { id, .. }) = records.into_iter().find(is_same) {
                let statement = replace_statement(names, id, operation);
                if self.execute(RECORDING, statement).await? > 0 {
                    return Ok(id);
                }
            }
        }
        self.mark_if_external(&outbox).await?;
        let id = Uuid::now_v7();
        let statement = record_operation_statement(names, &name, id, operation);
        self.execute(RECORDING, statement).await.map(|_| id)
    }

    /// Corrects the number of events of a recorded operation.
    pub(crate) async fn set_operation_events(&self, id: Uuid, events: u64) -> Result<(), Error> {
        let statement = set_events_statement(&self.names, id, events);
        self.execute(RECORDING, statement).await.map(drop)
    }

    /// Returns the active holds of this outbox and of the store's subscriptions, oldest first.
    pub(crate) async fn active_holds(&self, outbox: &OutboxName) -> Result<Vec<Hold>, Error> {
        let statement = active_holds_statement(&self.names, outbox);
        let mut holds = Vec::new();
        let subscription_suffix = queue_name(&self.names, "");
        let subscriptions = if self.spans_subscriptions() {
            Some(self.subscriptions().await?)
        } else {
            None
        };
        for mut hold in self.all(LOOKING_FOR_PAUSES, statement, read_hold).await? {
            if let Some(name) = self.subscription_name()
                && let Some(outbox) = hold.outbox.strip_suffix(&subscription_suffix)
            {
                hold.outbox = outbox.to_owned();
                hold.pause.subscription = Some(name.to_owned());
            } else if let Some(subscriptions) = &subscriptions
                && let Some((outbox, id)) = parse_subscription_name(&hold.outbox)
            {
                // The holds of a removed subscription have no effect.
                let Some(stored) = subscriptions.get(id) else {
                    continue;
                };
                hold.outbox = outbox.to_owned();
                hold.pause.subscription = Some(stored.name.to_string());
            }
            // The query can return holds under another schema, such as `old.hare_outbox` for
            // `public.hare_outbox`. Keep such a hold if it is this outbox's own, from before a
            // restore. Skip it if `old.hare_outbox` exists as an external outbox. The query
            // excludes only external outboxes that have a marker row, which stored data can lack.
            if hold.outbox != outbox.qualified && self.backend() != DbBackend::Sqlite {
                let is_external = external_outbox_exists_statement(&self.names, &hold.outbox);
                if self.exists(LOOKING_FOR_PAUSES, is_external).await? {
                    continue;
                }
            }
            holds.push(hold);
        }
        Ok(holds)
    }

    /// Adds the marker row if the outbox is external and has no marker yet. Concurrent calls may
    /// add two markers, which is harmless.
    async fn mark_if_external(&self, outbox: &OutboxName) -> Result<(), Error> {
        const DURING: &str = "marking an external outbox";
        let (names, name) = (&self.names, &outbox.qualified);
        let is_marked = || self.exists(DURING, is_marked_statement(names, name));
        if outbox.is_external && !is_marked().await? {
            let mark = mark_statement(names, name, Uuid::now_v7());
            self.execute(DURING, mark).await?;
        }
        Ok(())
    }
}

/// Builds the query for the [`OutboxName`].
fn name_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT n.nspname || '.' || c.relname AS qualified,\
             \n  n.oid <> (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = regclass(CAST('hare_operation' AS text))) AS is_external\
             \nFROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace\
             \nWHERE c.oid = regclass({quoted_name})"
        }
        DbBackend::MySql => {
            "SELECT CONCAT(COALESCE({schema_name}, DATABASE()), '.', {table_name}) AS qualified,\
             \n  COALESCE({schema_name}, DATABASE()) <> DATABASE() AS is_external"
        }
        _ => "SELECT {table_name} AS qualified, FALSE AS is_external",
    };
    statement!(names, template)
}

/// Returns the condition that the row `o` of `hare_operation` belongs to this outbox. A row belongs
/// to `public.hare_outbox` if it has that name. Unless this outbox is external, a row under another
/// schema, such as `old.hare_outbox`, belongs to it too. The exception is a row whose name was
/// already marked as external when the row was written.
///
/// The rows of the subscriptions that `names` covers match too.
pub(in crate::store) fn belongs_to_outbox(names: &TableNames, outbox: &OutboxName) -> Fragment {
    let column = Fragment::text("o.outbox");
    let of_outbox = has_name(names, outbox, &column, "");
    let of_subscription = if names.spans_subscriptions {
        let stored = name_without_id(names.backend);
        has_name(names, outbox, &stored, &SEPARATOR.to_string())
    } else if names.subscription.is_some() {
        has_name(names, outbox, &column, &queue_name(names, ""))
    } else {
        return of_outbox;
    };
    Fragment::joined(" OR ", [of_outbox, of_subscription]).parenthesized()
}

/// Returns the value of the `outbox` column for the queue of `names`, given that of its outbox.
fn queue_name(names: &TableNames, outbox: &str) -> String {
    match &names.subscription {
        Some(subscription) => subscription_name(outbox, subscription.id),
        None => outbox.to_owned(),
    }
}

/// Returns the condition that `stored`, an expression on the row `o`, is the outbox's name,
/// followed by `suffix`.
fn has_name(names: &TableNames, outbox: &OutboxName, stored: &Fragment, suffix: &str) -> Fragment {
    let template = match names.backend {
        // SQLite's table names are case-insensitive.
        DbBackend::Sqlite => "{stored} = {name} COLLATE NOCASE",
        _ if outbox.is_external => "{stored} = {name}",
        _ => {
            "({stored} = {name} OR RIGHT({stored}, CHAR_LENGTH({suffix})) = {suffix} AND NOT EXISTS (\
             \n  SELECT 1 FROM hare_operation AS m WHERE {is_marker} AND {marked_name} = {stored} AND m.began_at <= o.began_at))"
        }
    };
    let marked_name = match suffix {
        "" => Fragment::text("m.topic"),
        _ => sql!("CONCAT(m.topic, {suffix})", suffix),
    };
    sql!(
        template,
        stored,
        is_marker = external_marker_condition("m."),
        marked_name,
        name = format!("{}{suffix}", outbox.qualified),
        suffix = format!(".{}{suffix}", names.name)
    )
}

/// Builds a query that returns a row if `stored_name` is an existing external outbox. `stored_name`
/// is this outbox's table name qualified with another schema, such as `old.hare_outbox`.
///
/// A MySQL database that has its own `hare_operation` does not count. Such a database is assumed to
/// be the source of a restored dump.
fn external_outbox_exists_statement(names: &TableNames, stored_name: &str) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT 1 AS one FROM pg_catalog.pg_tables WHERE schemaname = {schema} AND tablename = {table_name}"
        }
        _ => {
            "SELECT 1 AS one FROM information_schema.tables WHERE table_schema = {schema} AND table_name = {table_name}\
             \n  AND NOT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = {schema} AND table_name = 'hare_operation')"
        }
    };
    let schema = stored_name.strip_suffix(&format!(".{}", names.name));
    statement!(names, template, schema = schema.unwrap_or(stored_name))
}

/// Builds a query that returns a row if the external `outbox` has its marker row.
fn is_marked_statement(names: &TableNames, outbox: &str) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM hare_operation WHERE {is_marker} AND topic = {outbox}",
        is_marker = external_marker_condition(""),
        outbox,
    )
}

/// Builds the `INSERT` of the marker row for the external `outbox`.
fn mark_statement(names: &TableNames, outbox: &str, id: Uuid) -> Statement {
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, topic, ended_at) VALUES ({id}, {marker}, {now})",
        id,
        marker = external_marker_values(outbox),
    )
}

fn add_hold_statement(names: &TableNames, outbox: &str, id: Uuid, hold: &NewHold) -> Statement {
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, topic, operator, reason, holds_until)\
         \nVALUES ({id}, {outbox}, {action}, {topic}, {operator}, {reason}, {until})",
        id,
        outbox,
        action = hold.action.name(),
        topic = hold.topic,
        operator = hold.operator.clone(),
        reason = hold.reason.clone(),
        until = names.after(hold.duration),
    )
}

fn extend_hold_statement(names: &TableNames, id: Uuid, duration: Duration) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET holds_until = {until}\
         \nWHERE id = {id} AND ended_at IS NULL AND holds_until > {now}",
        until = names.after(Some(duration)),
        id,
    )
}

fn end_holds_statement(names: &TableNames, ids: &[Uuid], operator: Option<String>) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET ended_at = {now}, ended_by = {by}\
         \nWHERE id IN ({ids}) AND ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now})",
        by = operator,
        ids = Fragment::list(ids.iter().copied()),
    )
}

fn record_operation_statement(
    names: &TableNames,
    outbox: &str,
    id: Uuid,
    operation: &FinishedOperation,
) -> Statement {
    let delivered_at = match operation.action {
        Action::Resend(time) => time,
        _ => None,
    };
    // `ended_at` is set, so the row is never read as an active hold.
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, topic, operator, reason, events, ended_at, delivered_at)\
         \nVALUES ({id}, {outbox}, {action}, {topic}, {operator}, {what}, {events}, {now}, {delivered_at})",
        id,
        outbox,
        action = operation.action.name(),
        topic = operation.topic.clone(),
        operator = operation.operator.clone(),
        what = operation.description,
        events = number(operation.events),
        delivered_at = time_value(names.backend, delivered_at),
    )
}

fn replaceable_statement(names: &TableNames, outbox: &str) -> Statement {
    statement!(
        names,
        "SELECT id, topic, operator FROM hare_operation\
         \nWHERE outbox = {outbox} AND action = {action} AND (operator IS NULL OR events = 0)",
        outbox,
        action = Action::Retry.name(),
    )
}

fn replace_statement(names: &TableNames, id: Uuid, operation: &FinishedOperation) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET reason = {what}, events = {events}, began_at = {now}, ended_at = {now}\
         \nWHERE id = {id}",
        what = operation.description,
        events = number(operation.events),
        id,
    )
}

fn set_events_statement(names: &TableNames, id: Uuid, events: u64) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET events = {events} WHERE id = {id}",
        events = number(events),
        id,
    )
}

fn read_hold(row: &QueryResult) -> Result<Hold, DbErr> {
    let action: String = row.try_get("", "action")?;
    Ok(Hold {
        id: row.try_get("", "id")?,
        outbox: row.try_get("", "outbox")?,
        pause: TopicPause {
            topic: row.try_get("", "topic")?,
            is_replay: action == Action::Replay.name(),
            operator: row.try_get("", "operator")?,
            reason: row.try_get("", "reason")?,
            since: row.try_get("", "began_at")?,
            until: row.try_get("", "holds_until")?,
            subscription: None,
        },
    })
}

fn active_holds_statement(names: &TableNames, outbox: &OutboxName) -> Statement {
    statement!(
        names,
        "SELECT id, outbox, topic, action, operator, reason, began_at, holds_until FROM hare_operation AS o\
         \nWHERE ended_at IS NULL AND (holds_until IS NULL OR holds_until > {now}) AND topic IS NOT NULL\
         \n  AND {of_outbox}\
         \nORDER BY began_at, id",
        of_outbox = belongs_to_outbox(names, outbox),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::sea_query::IntoTableRef;

    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let id = Uuid::nil();
        let hold = NewHold {
            action: Action::Pause,
            topic: "mail.*".to_owned(),
            operator: None,
            reason: None,
            duration: None,
        };
        let operation = FinishedOperation {
            action: Action::Retry,
            topic: None,
            operator: Some("ada".to_owned()),
            description: "every one".to_owned(),
            events: 7,
        };
        let outbox = |is_external| OutboxName {
            qualified: "public.hare_outbox".to_owned(),
            is_external,
        };
        let mut statements = vec![
            name_statement(names),
            name_statement(
                &names
                    .clone()
                    .in_table(("accounts", "outbox").into_table_ref()),
            ),
            add_hold_statement(names, "public.hare_outbox", id, &hold),
            extend_hold_statement(names, id, Duration::from_secs(60)),
            end_holds_statement(names, &[id], None),
            active_holds_statement(names, &outbox(false)),
            record_operation_statement(names, "public.hare_outbox", id, &operation),
            replaceable_statement(names, "public.hare_outbox"),
            replace_statement(names, id, &operation),
            set_events_statement(names, id, 6),
        ];
        if names.backend != DbBackend::Sqlite {
            statements.extend([
                active_holds_statement(names, &outbox(true)),
                external_outbox_exists_statement(names, "accounts.hare_outbox"),
                is_marked_statement(names, "accounts.hare_outbox"),
                mark_statement(names, "accounts.hare_outbox", id),
            ]);
        }
        statements
    }

    reviewed_sql!(every_statement);
}
