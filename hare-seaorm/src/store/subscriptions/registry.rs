//! Adds, lists, changes and removes the rows of `hare_subscription`.
//!
//! Invariant: every change that affects dispatching gives the row a new random `revision`. A relay
//! compares the sum of the revisions with that of its cached list, in the statement that reads the
//! events to dispatch.

use sea_orm::{DbBackend, DbErr, QueryResult, Statement};

use crate::error::{ConfigError, Error};
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, SubscriptionSet, about_subscription,
};
use crate::event::topics::{TopicFilter, parse_patterns};
use crate::store::run::{Store, sequence};
use crate::store::settle::{delete_clause, unpublished};
use crate::store::sql::{Fragment, in_sequences, max_list_len, number, sql, statement, table_sql};
use crate::store::table::TableNames;
use crate::store::topics::and_topics;

impl Store {
    /// Returns the subscriptions of this outbox. Their tables must exist.
    pub(crate) async fn subscriptions(&self) -> Result<SubscriptionSet, Error> {
        let statement = list_statement(&self.names);
        let list = self.all("reading subscriptions", statement, decode).await?;
        Ok(SubscriptionSet(list))
    }

    /// Returns whether this outbox has a subscription. Their tables must exist.
    pub(crate) async fn has_subscriptions(&self) -> Result<bool, Error> {
        let statement = any_statement(&self.names);
        self.exists("looking for subscriptions", statement).await
    }

    /// Returns the subscription `name`.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if it does not exist.
    pub(crate) async fn require_subscription(
        &self,
        name: &str,
    ) -> Result<StoredSubscription, Error> {
        self.require_subscription_tables().await?;
        let set = self.subscriptions().await?;
        set.named(name).cloned().ok_or_else(|| {
            let problem = "it does not exist: check the name, or create the subscription first";
            ConfigError::new(about_subscription(name, problem)).into()
        })
    }

    /// Stores those of `subscriptions` whose names are not in use. One statement stores them all,
    /// so that no event is dispatched to only some of them. The list must not be empty.
    pub(crate) async fn add_subscriptions(
        &self,
        subscriptions: &[NewSubscription],
    ) -> Result<(), Error> {
        let statement = insert_statement(&self.names, subscriptions);
        self.execute("creating subscriptions", statement).await?;
        Ok(())
    }

    /// Replaces the topics of a subscription. Returns false and changes nothing if it has been
    /// changed or removed since `stored` was read.
    pub(crate) async fn replace_topics(
        &self,
        stored: &StoredSubscription,
        topics: &[String],
    ) -> Result<bool, Error> {
        let statement = topics_statement(&self.names, stored.id, stored.revision, topics);
        Ok(self.execute("changing a subscription", statement).await? > 0)
    }

    /// Deletes the row of a subscription, and returns whether it existed.
    pub(crate) async fn remove_subscription(&self, id: i64) -> Result<bool, Error> {
        let statement = remove_statement(&self.names, id);
        Ok(self.execute("removing a subscription", statement).await? > 0)
    }

    /// Deletes the pending events and dead letters of `topics` from this store's subscription, in
    /// batches. Returns their number. The events stay in the outbox.
    pub(crate) async fn discard_undelivered(&self, topics: &TopicFilter) -> Result<u64, Error> {
        const DURING: &str = "discarding a subscription's events";
        assert!(self.subscription().is_some(), "not a subscription's store");
        let mut discarded = 0;
        loop {
            let statement = undelivered_statement(&self.names, topics);
            let mut sequences = self.all(DURING, statement, sequence).await?;
            if sequences.is_empty() {
                return Ok(discarded);
            }
            sequences.sort_unstable();
            let statement = discard_statement(&self.names, &sequences);
            match self.execute(DURING, statement).await? {
                // A trigger or a row security policy could keep the same rows forever.
                0 if !self
                    .exists(DURING, undelivered_statement(&self.names, topics))
                    .await? => {}
                0 => return Err(not_discarded()),
                deleted => discarded += deleted,
            }
        }
    }
}

fn not_discarded() -> Error {
    Error::Retryable {
        what: "discarding a subscription's events",
        reason: "the rows of a batch were delivered meanwhile, or cannot be deleted".to_owned(),
        source: None,
    }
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
        "SELECT CAST(COALESCE(SUM(s.revision), 0) AS {integer}) AS revision\
         \n  FROM {subscription_table} AS s WHERE s.outbox = {outbox_key}",
        integer = Fragment::text(integer),
    )
}

/// Decodes a subscription. A row that cannot be decoded is an error, because events must not be
/// dispatched without it.
fn decode(row: &QueryResult) -> Result<StoredSubscription, DbErr> {
    let name: String = row.try_get("", "name")?;
    let invalid = |column: &str| {
        let problem = format!("its `{column}` in `hare_subscription` is invalid: correct the row");
        DbErr::Type(about_subscription(&name, &problem))
    };
    let topics = serde_json::from_str::<Vec<String>>(&row.try_get::<String>("", "topics")?).ok();
    let topics = topics.and_then(|topics| parse_patterns("topics", &topics).ok());
    let start = Start::parse(&row.try_get::<String>("", "start_mode")?);
    Ok(StoredSubscription {
        id: row.try_get("", "id")?,
        topics: topics.ok_or_else(|| invalid("topics"))?,
        start: start.ok_or_else(|| invalid("start_mode"))?,
        is_started: row.try_get("", "is_started")?,
        revision: row.try_get("", "revision")?,
        created_at: row.try_get("", "created_at")?,
        name: name.into(),
    })
}

fn list_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.name, s.topics, s.start_mode, s.is_started, s.revision, s.created_at\
         \nFROM {subscription_table} AS s WHERE s.outbox = {outbox_key} ORDER BY s.id",
    )
}

fn any_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT s.id FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} LIMIT 1",
    )
}

fn insert_statement(names: &TableNames, subscriptions: &[NewSubscription]) -> Statement {
    // Sorted rows keep concurrent relays from deadlocking on the unique index.
    let mut subscriptions = Vec::from_iter(subscriptions);
    subscriptions.sort_unstable_by_key(|new| &new.name);
    let rows = subscriptions.into_iter().map(|new| {
        table_sql!(
            names,
            "({outbox_key}, {name}, {topics}, {start}, {is_started}, {revision}, {now})",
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
        "INSERT INTO {subscription_table} (outbox, name, topics, start_mode, is_started, revision, created_at)\
         \nVALUES {rows}\n{on_conflict}",
        rows = Fragment::joined(", ", rows),
        on_conflict = Fragment::text(on_conflict),
    )
}

fn topics_statement(names: &TableNames, id: i64, revision: i64, topics: &[String]) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET topics = {topics}, revision = {new_revision}\
         \nWHERE id = {id} AND revision = {revision}",
        topics = serde_json::json!(topics).to_string(),
        new_revision = new_revision(),
        id,
        revision,
    )
}

fn remove_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "DELETE FROM {subscription_table} WHERE id = {id}",
        id
    )
}

fn undelivered_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}o.published_at IS NULL{topics} LIMIT {limit}",
        topics = and_topics(names.backend, "o.", topics),
        limit = number(max_list_len(names.backend)),
    )
}

fn discard_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let (delete, prefix) = delete_clause(names);
    let is_listed = in_sequences(names.backend, &format!("{prefix}sequence"), sequences);
    statement!(
        names,
        "{delete} WHERE {scope}{condition}",
        delete,
        condition = sql!(
            "{is_listed} AND {unpublished}",
            is_listed,
            unpublished = unpublished(names.backend)
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    mod of_subscriptions {
        use super::*;

        reviewed_sql!(|names| {
            let new = NewSubscription {
                name: "mail".to_owned(),
                topics: vec!["*".to_owned()],
                start: Start::Now,
            };
            vec![
                list_statement(names),
                any_statement(names),
                topics_statement(names, 1, 2, &new.topics),
                insert_statement(names, &[new]),
                remove_statement(names, 1),
            ]
        });
    }

    reviewed_queue_sql!(|names| vec![
        undelivered_statement(names, &TopicFilter::default()),
        discard_statement(names, &[1, 3]),
    ]);
}
