//! Adds and lists the subscriptions in `hare_subscription`.
//!
//! Invariant: every change that affects dispatching gives the row a new random `revision`. A relay
//! compares the sum of the revisions with that of its cached list, in the statement that reads the
//! events to dispatch.
//!
//! Invariant: an id is never assigned twice, even after a restore has reset the table's counter.
//! Tested in `tests/subscriptions/restores.rs`.

use std::collections::HashMap;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::due_later::time;
use crate::error::Error;
use crate::event::backfills::Backfills;
use crate::event::disabling::Disabled;
use crate::event::failure::add_failure_aliases;
use crate::event::subscription::{
    NewSubscription, OperatorChange, Start, StoredSubscription, SubscriptionRef, SubscriptionSet,
    about_subscription,
};
use crate::event::topics::{TopicPattern, stored_patterns};
use crate::store::row_security::{Table, subscriptions_are_protected};
use crate::store::run::idle::DEFAULT_IDLE_TIMEOUT;
use crate::store::run::{Store, all, with_label};
use crate::store::sql::conventions::subscription::{
    CHANGE, FORMER_NAME, is_switching_back, not_switching_back_condition, started_at,
};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, sql, statement, table_sql};

/// The columns that an `INSERT` sets.
pub(super) const COLUMNS: &str =
    "id, outbox, name, topics, start_mode, is_started, revision, created_at";

/// The columns of the subscription `s` that [`decode`] reads.
const DECODED_COLUMNS: &str = "s.id, s.name, s.topics, s.start_mode, s.is_started, s.start_position, s.revision, s.created_at,\
    \n  s.pending_copy, s.discard_before, s.disabled_at, s.disabled_reason, s.missed_since, s.recent_attempts,\
    \n  s.backfills, s.has_gap";

impl Store {
    /// Returns the subscriptions of this outbox.
    pub(crate) async fn subscriptions(&self) -> Result<SubscriptionSet, Error> {
        self.read_set(list_statement(&self.names)).await
    }

    /// Returns the enabled subscriptions to failure events, without reading thousands of others.
    pub(crate) async fn failure_handlers(&self) -> Result<Vec<StoredSubscription>, Error> {
        Ok(self.read_set(handlers_statement(&self.names)).await?.list)
    }

    async fn read_set(&self, query: Statement) -> Result<SubscriptionSet, Error> {
        const DURING: &str = "reading subscriptions";
        let rows = self.rows(DURING, query).await?;
        self.require_visible(Table::Subscription).await?;
        decode_set(&rows).map_err(|error| Error::database(DURING, error))
    }

    /// Returns whether this outbox has a subscription.
    pub(crate) async fn has_subscriptions(&self) -> Result<bool, Error> {
        let statement = any_statement(&self.names);
        let exists = self.exists("looking for subscriptions", statement).await?;
        if !exists {
            self.require_visible(Table::Subscription).await?;
        }
        Ok(exists)
    }

    /// Returns the subscription that has the name `name`, or had it before a rename.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if it does not exist.
    pub(crate) async fn require_subscription(
        &self,
        name: &str,
    ) -> Result<StoredSubscription, Error> {
        let set = self.subscriptions().await?;
        match set.known_as(name) {
            Some(stored) => Ok(stored.clone()),
            None => Ok(set.require(name)?.clone()),
        }
    }

    /// Applies `changes` to the subscriptions `ids` in one transaction, skipping locked ones.
    /// Returns true if none was skipped.
    pub(super) async fn change_unlocked(
        &self,
        during: &'static str,
        ids: Vec<i64>,
        changes: impl FnOnce(&TableNames, &[i64]) -> Vec<Statement> + Send + 'static,
    ) -> Result<bool, Error> {
        let names = self.names.clone();
        self.in_timed_transaction(during, DEFAULT_IDLE_TIMEOUT, move |db| {
            Box::pin(async move {
                let locked = try_lock(db, &names, during, &ids).await?;
                if !locked.is_empty() {
                    for change in changes(&names, &locked) {
                        db.execute_raw(with_label(during, change)).await?;
                    }
                }
                Ok(locked.len() == ids.len())
            })
        })
        .await
    }

    /// Replaces the topics of a subscription. Does nothing if it has been changed or removed since
    /// `stored` was read.
    pub(crate) async fn replace_topics(
        &self,
        stored: &StoredSubscription,
        topics: &[String],
    ) -> Result<(), Error> {
        let statement = topics_statement(
            &self.names,
            stored.id,
            stored.revision,
            topics,
            None,
            None,
            false,
        );
        self.execute("changing a subscription", statement)
            .await
            .map(drop)
    }
}

/// Returns an id for a new row: the current time in microseconds, followed by ten random bits.
pub(crate) fn new_id() -> i64 {
    (chrono::Utc::now().timestamp_micros() << 10) + rand::random_range(0..1 << 10)
}

/// Sorts `subscriptions` by name, and numbers those without an id from `first_id`.
pub(super) fn with_ids(
    subscriptions: &[NewSubscription],
    first_id: i64,
) -> Vec<(i64, &NewSubscription)> {
    let mut sorted = Vec::from_iter(subscriptions);
    sorted.sort_unstable_by_key(|new| &new.name);
    let numbered = sorted.into_iter().zip(first_id..);
    Vec::from_iter(numbered.map(|(new, id)| (new.id.unwrap_or(id), new)))
}

/// Returns a value for the `revision` column. The sum of millions of them fits into an `i64`.
pub(super) fn new_revision() -> i64 {
    rand::random_range(1..1 << 40)
}

/// Returns a query for the [revision](SubscriptionSet::revision) of this outbox's subscriptions.
pub(super) fn revision_query(names: &TableNames) -> Fragment {
    let integer = match names.backend {
        DbBackend::MySql => "SIGNED",
        _ => "bigint",
    };
    table_sql!(
        names,
        "SELECT CAST(COALESCE(SUM(s.revision),\
         \n    (SELECT -MAX(c.revision) FROM {subscription_table} AS c WHERE c.outbox = {changes_key}), 0) AS {integer}) AS revision\
         \n  FROM {subscription_table} AS s WHERE s.outbox = {outbox_key}",
        integer = Fragment::text(integer),
    )
}

/// Returns the columns that a claim of the subscription's queue adds for each event `x`.
///
/// `hare_revision` is 0 if the subscription has been removed or renamed, or is no longer
/// [claimable](StoredSubscription::is_claimable). The other two are the times from which
/// `max_unavailable` counts.
pub(in crate::store) fn claim_columns(
    names: &TableNames,
    subscription: &SubscriptionRef,
) -> Fragment {
    table_sql!(
        names,
        "COALESCE((SELECT s.revision FROM {subscription_table} AS s\
         \n    WHERE s.id = {id} AND s.name = {name} AND {is_not_switching_back}\
         \n      AND (s.is_started OR s.start_mode <> 'retained')\
         \n      AND s.pending_copy IS NULL AND s.discard_before IS NULL AND s.missed_since IS NULL), 0) AS hare_revision,\
         \n  (SELECT COALESCE({started_at}, {now})\
         \n    FROM {subscription_table} AS s WHERE s.id = {id}) AS hare_started_at,\
         \n  CASE WHEN x.next_attempt_at BETWEEN x.published_at AND {now} THEN x.next_attempt_at\
         \n    ELSE x.published_at END AS hare_queued_at",
        id = subscription.id,
        name = &*subscription.name,
        is_not_switching_back = not_switching_back_condition(),
        started_at = started_at(),
    )
}

pub(in crate::store) fn decode_set(rows: &[QueryResult]) -> Result<SubscriptionSet, DbErr> {
    let mut set = SubscriptionSet::default();
    let mut former_names = Vec::new();
    for row in rows {
        set.read_at = row.try_get("", "hare_now")?;
        let name: String = row.try_get("", "name")?;
        let number: i64 = row.try_get("", "revision")?;
        match row.try_get::<String>("", "start_mode")?.as_str() {
            CHANGE => {
                let direct_topics = decode_topics(row)?.unwrap_or_default();
                let change = OperatorChange {
                    number,
                    direct_topics,
                };
                set.changes
                    .extend(name.parse::<i64>().ok().zip(Some(change)));
            }
            FORMER_NAME => former_names.push((number, name)),
            _ => set.list.push(decode(row)?),
        }
    }
    for (id, name) in former_names {
        if set.named(&name).is_none()
            && let Some(stored) = set.list.iter_mut().find(|stored| stored.id == id)
        {
            stored.former_names.push(name);
        }
    }
    add_failure_aliases(&mut set);
    Ok(set)
}

/// Returns `None` if the list is empty or invalid.
fn decode_topics(row: &QueryResult) -> Result<Option<Vec<TopicPattern>>, DbErr> {
    let topics = serde_json::from_str::<Vec<String>>(&row.try_get::<String>("", "topics")?).ok();
    Ok(Some(stored_patterns(&topics.unwrap_or_default())).filter(|list| !list.is_empty()))
}

/// Decodes a subscription. A row that cannot be decoded is an error, because events must not be
/// dispatched without it.
pub(super) fn decode(row: &QueryResult) -> Result<StoredSubscription, DbErr> {
    let name: String = row.try_get("", "name")?;
    let invalid = |column: &str| {
        let problem = format!("its `{column}` in `hare_subscription` is invalid: correct the row");
        DbErr::Type(about_subscription(&name, &problem))
    };
    let position: Option<String> = row.try_get("", "start_position")?;
    let start = Start::parse(&row.try_get::<String>("", "start_mode")?);
    let text = |column| row.try_get::<Option<String>>("", column);
    let reason = serde_json::from_value(serde_json::json!(text("disabled_reason")?));
    let disabled = match (row.try_get("", "disabled_at")?, reason) {
        (Some(at), Ok(reason)) => Some(Disabled { at, reason }),
        (Some(_), Err(_)) => return Err(invalid("disabled_reason")),
        (None, _) => None,
    };
    let recent = serde_json::from_str(text("recent_attempts")?.as_deref().unwrap_or("{}"));
    let backfills = serde_json::from_str(text("backfills")?.as_deref().unwrap_or("{}"));
    Ok(StoredSubscription {
        id: row.try_get("", "id")?,
        former_names: Vec::new(),
        failure_aliases: Vec::new(),
        topics: decode_topics(row)?.ok_or_else(|| invalid("topics"))?,
        start: start.ok_or_else(|| invalid("start_mode"))?,
        is_started: row.try_get("", "is_started")?,
        is_switching_back: is_switching_back(position.as_deref()),
        pending_copy: row.try_get("", "pending_copy")?,
        discard_before: row.try_get("", "discard_before")?,
        disabled,
        missed_since: row.try_get("", "missed_since")?,
        recent: recent.map_err(|_| invalid("recent_attempts"))?,
        backfills: backfills.map_err(|_| invalid("backfills"))?,
        has_gap: row.try_get::<Option<bool>>("", "has_gap")? == Some(true),
        revision: row.try_get("", "revision")?,
        created_at: row.try_get("", "created_at")?,
        name: name.into(),
    })
}

pub(in crate::store) fn list_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT {columns},\
         \n  {now} AS hare_now\
         \nFROM {subscription_table} AS s WHERE s.outbox IN ({outbox_key}, {changes_key}, {names_key}) ORDER BY s.id",
        columns = Fragment::text(DECODED_COLUMNS),
    )
}

fn handlers_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT {columns},\
         \n  {now} AS hare_now\
         \nFROM {subscription_table} AS s\
         \nWHERE s.outbox = {outbox_key} AND s.disabled_at IS NULL AND s.topics LIKE '%\"hare.failed%'",
        columns = Fragment::text(DECODED_COLUMNS),
    )
}

/// Builds a query for [`decode`]. `clause` follows the table `s`. SQLite gets no `lock`.
pub(super) fn select_statement(
    names: &TableNames,
    clause: Fragment,
    lock: &'static str,
) -> Statement {
    statement!(
        names,
        "SELECT {columns}\nFROM {subscription_table} AS s{clause}{lock}",
        columns = Fragment::text(DECODED_COLUMNS),
        clause,
        lock = Fragment::text(match names.backend {
            DbBackend::Sqlite => "",
            _ => lock,
        }),
    )
}

/// Locks the subscriptions `ids` without waiting, and returns the ids that it has locked. A relay
/// must not wait, because the application can hold a lock for long. It does nothing on SQLite.
pub(super) async fn try_lock(
    db: &impl ConnectionTrait,
    names: &TableNames,
    during: &'static str,
    ids: &[i64],
) -> Result<Vec<i64>, DbErr> {
    if names.backend == DbBackend::Sqlite {
        return Ok(ids.to_vec());
    }
    let lock = with_label(during, lock_statement(names, ids));
    all(db, lock, |row| row.try_get("", "id")).await
}

fn lock_statement(names: &TableNames, ids: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT id FROM {subscription_table}{by_primary} WHERE {is_listed} FOR UPDATE SKIP LOCKED",
        is_listed = in_sequences(names.backend, "id", ids),
    )
}

fn any_statement(names: &TableNames) -> Statement {
    any_subscription(names).into_statement(names.backend)
}

fn any_subscription(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "SELECT s.id FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} LIMIT 1",
    )
}

/// Returns an expression that is 1 if the outbox has a subscription or row-level security may hide
/// one, and otherwise 0.
pub(in crate::store) fn subscription_marker(names: &TableNames) -> Fragment {
    let template = match names.backend {
        DbBackend::Postgres => "CASE WHEN EXISTS ({any}) OR {is_protected} THEN 1 ELSE 0 END",
        _ => "CASE WHEN EXISTS ({any}) THEN 1 ELSE 0 END",
    };
    table_sql!(
        names,
        template,
        any = any_subscription(names),
        is_protected = subscriptions_are_protected(names),
    )
}

pub(super) fn insert_statement(
    names: &TableNames,
    subscriptions: &[NewSubscription],
    first_id: i64,
    copies: &HashMap<i64, String>,
) -> Statement {
    // Sorted rows keep concurrent relays from deadlocking on the unique index.
    let sorted = with_ids(subscriptions, first_id);
    let rows = sorted.into_iter().map(|(id, new)| {
        table_sql!(
            names,
            "({id}, {outbox_key}, {name}, {topics}, {start}, {is_started}, {revision}, {now}, {copy})",
            copy = copies.get(&id).cloned(),
            id,
            name = new.name,
            topics = serde_json::json!(new.topics).to_string(),
            start = new.start.as_str(),
            is_started = new.start == Start::Now,
            revision = new_revision(),
        )
    });
    let on_conflict = match names.backend {
        DbBackend::MySql => "ON DUPLICATE KEY UPDATE id = id",
        DbBackend::Postgres => "ON CONFLICT (outbox, name) DO NOTHING",
        // SQLite checks a conflict target against the connection's cached schema, which may have
        // been read while the migration had created the table but not yet its index.
        _ => "ON CONFLICT DO NOTHING",
    };
    statement!(
        names,
        "INSERT INTO {subscription_table} ({columns}, pending_copy)\nVALUES {rows}\n{on_conflict}",
        columns = Fragment::text(COLUMNS),
        rows = Fragment::joined(", ", rows),
        on_conflict = Fragment::text(on_conflict),
    )
}

/// Builds the `UPDATE` that sets the topics. If it `discards`, a relay then discards the
/// undelivered events of other topics.
pub(super) fn topics_statement(
    names: &TableNames,
    id: i64,
    revision: i64,
    topics: &[String],
    copy: Option<String>,
    backfills: Option<&Backfills>,
    discards: bool,
) -> Statement {
    let never = time(names, DateTimeUtc::UNIX_EPOCH);
    let discard = sql!(
        ", discard_before = COALESCE(discard_before, {never})",
        never
    );
    statement!(
        names,
        "UPDATE {subscription_table} SET topics = {topics}, revision = {new_revision}{copy}{backfills}{discard}\
         \nWHERE id = {id} AND revision = {revision}",
        discard = if discards {
            discard
        } else {
            Fragment::default()
        },
        copy = copy.map_or_default(|copy| sql!(", pending_copy = {copy}", copy)),
        backfills = backfills.map_or_default(|it| sql!(", backfills = {text}", text = it.text())),
        topics = serde_json::json!(topics).to_string(),
        new_revision = new_revision(),
        id,
        revision,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let new = NewSubscription {
            id: None,
            name: "mail".to_owned(),
            topics: vec!["*".to_owned()],
            start: Start::Now,
        };
        let reference = SubscriptionRef {
            id: 1,
            name: "mail".into(),
        };
        vec![
            list_statement(names),
            handlers_statement(names),
            lock_statement(names, &[1, 3]),
            any_statement(names),
            topics_statement(
                names,
                1,
                2,
                &new.topics,
                Some(String::new()),
                Some(&Backfills::default()),
                true,
            ),
            insert_statement(names, &[new], 1, &HashMap::from([(1, String::new())])),
            claim_columns(names, &reference).into_statement(names.backend),
        ]
    });
}
