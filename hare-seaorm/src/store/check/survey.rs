//! Finds out which topics and ordering keys an outbox has, for checks and notices. Takes no locks.
//!
//! Invariant: a missing privilege is an error, but does not abort the caller's transaction. Tested
//! in `tests/subscriptions/topic_mistakes.rs`.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use crate::connection::Conn;
use crate::error::{ConfigError, Error};
use crate::event::former_keys::FormerKeys;
use crate::event::subscription::SubscriptionSet;
use crate::event::topics::TopicFilter;
use crate::json::JsonText;
use crate::store::catalog::would_be_denied;
use crate::store::run::{Store, count};
use crate::store::sql::table::{DELIVERY_TABLE, SUBSCRIPTION_TABLE, TableNames};
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, inline_number, sql, statement, table_sql};
use crate::store::subscriptions::{decode_set, list_statement};

const DURING: &str = "inspecting topics and ordering keys";

/// The number of events whose topics count as recent.
const RECENT_EVENTS: usize = 10_000;

/// Runs the queries, either on the application's connection or for a relay or an operator.
#[derive(Clone, Copy)]
pub(crate) enum Survey<'a> {
    Caller(Conn<'a>, &'a TableNames),
    Store(&'a Store),
}

impl<'a> Survey<'a> {
    /// Returns the outbox's subscriptions. On the application's connection, the set is empty if
    /// their table is not visible, because the check of a writer must work without it.
    pub(crate) async fn subscriptions(self) -> Result<SubscriptionSet, Error> {
        let names = self.names();
        if let Self::Caller(conn, _) = self
            && !(conn.catalog_has_row(tables_statement(names)).await).map_err(database_error)?
        {
            return Ok(SubscriptionSet::default());
        }
        let rows = self.read(SUBSCRIPTION_TABLE, list_statement(names)).await?;
        decode_set(&rows).map_err(database_error)
    }

    /// Counts the newest events by topic.
    pub(crate) async fn recent_topics(self) -> Result<BTreeMap<String, u64>, Error> {
        self.count_recent("events").await
    }

    /// Returns the topics of the published ones among the newest events.
    pub(crate) async fn published_topics(self) -> Result<Vec<String>, Error> {
        let mut topics = self.count_recent("published").await?;
        topics.retain(|_, published| *published > 0);
        Ok(topics.into_keys().collect())
    }

    async fn count_recent(self, column: &str) -> Result<BTreeMap<String, u64>, Error> {
        let names = self.names();
        let rows = self.read(&names.name, recent_statement(names)).await?;
        let decode = |row: &QueryResult| Ok((row.try_get("", "topic")?, count(row, column)?));
        rows.iter()
            .map(|row| decode(row).map_err(database_error))
            .collect()
    }

    /// Like [`recent_topics`](Self::recent_topics), for the topics that no subscription of `set`
    /// has. The result is empty if `set` is.
    pub(crate) async fn unsubscribed_topics(
        self,
        set: &SubscriptionSet,
    ) -> Result<BTreeMap<String, u64>, Error> {
        if set.list.is_empty() {
            return Ok(BTreeMap::new());
        }
        let mut topics = self.recent_topics().await?;
        topics.retain(|topic, _| !set.has_topic(topic));
        Ok(topics)
    }

    /// Returns the indexes of those `keys` that have a pending event or a dead letter, in the
    /// outbox or in one of its subscriptions. It reads the whole backlog. `keys` must not be empty.
    pub(crate) async fn with_undelivered_events(
        self,
        keys: &[FormerKeys],
    ) -> Result<Vec<usize>, Error> {
        let names = self.names();
        // The outbox comes first, because a dispatch moves events from there to the subscriptions.
        let statement = undelivered_statement(names, keys, IN_OUTBOX);
        let mut rows = self.read(&names.name, statement).await?;
        if !self.subscriptions().await?.list.is_empty() {
            let statement = undelivered_statement(names, keys, IN_SUBSCRIPTIONS);
            rows.extend(self.read(DELIVERY_TABLE, statement).await?);
        }
        let mut indexes = Vec::new();
        for row in rows {
            let index: i32 = row.try_get("", "found").map_err(database_error)?;
            indexes.extend(usize::try_from(index));
        }
        indexes.sort_unstable();
        indexes.dedup();
        Ok(indexes)
    }

    pub(super) fn names(self) -> &'a TableNames {
        match self {
            Self::Caller(_, names) => names,
            Self::Store(store) => &store.names,
        }
    }

    /// Runs a query on `table`, if that cannot abort the caller's transaction.
    async fn read(self, table: &str, query: Statement) -> Result<Vec<QueryResult>, Error> {
        if let Self::Caller(conn, names) = self
            && would_be_denied(conn, names, table)
                .await
                .map_err(database_error)?
        {
            return Err(ConfigError::new(format!("this role lacks `SELECT` on `{table}`")).into());
        }
        match self {
            Self::Caller(conn, _) => conn.query_all_raw(query).await.map_err(database_error),
            Self::Store(store) => store.rows(DURING, query).await,
        }
    }
}

impl Store {
    /// Returns the payloads of the last few events of `topics`, newest first. The query has no
    /// deadline, because it can scan the outbox.
    pub(crate) async fn newest_payloads(
        &self,
        topics: &TopicFilter,
    ) -> Result<Vec<JsonText>, Error> {
        let query = payloads_statement(&self.names, topics);
        let store = self.clone().without_deadline();
        store
            .all(DURING, query, |row| row.try_get("", "payload"))
            .await
    }
}

fn payloads_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    statement!(
        names,
        "SELECT o.payload FROM {outbox_table} AS o WHERE TRUE{topics} ORDER BY o.sequence DESC LIMIT 8",
        topics = and_topics(names.backend, "o.", topics),
    )
}

fn database_error(source: DbErr) -> Error {
    Error::database(DURING, source)
}

fn tables_statement(names: &TableNames) -> Statement {
    let marker = names.sibling_marker(SUBSCRIPTION_TABLE);
    statement!(names, "SELECT 1 AS one WHERE {marker} = 1", marker)
}

fn recent_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT r.topic, COUNT(*) AS events, COUNT(r.published_at) AS published\
         \nFROM (SELECT o.topic, o.published_at FROM {outbox_table} AS o ORDER BY o.sequence DESC LIMIT {limit}) AS r GROUP BY r.topic",
        limit = inline_number(RECENT_EVENTS),
    )
}

const IN_OUTBOX: &str = "{outbox_table} AS o{no_primary} WHERE";

const IN_SUBSCRIPTIONS: &str = "{subscription_table} AS s CROSS JOIN {delivery_table} AS o{no_primary}\
    \nWHERE s.outbox = {outbox_key} AND o.subscription_id = s.id AND";

/// Builds a query for the index in `keys` of each undelivered event, or -1. Its two parts repeat
/// the predicates of the partial indexes.
fn undelivered_statement(
    names: &TableNames,
    keys: &[FormerKeys],
    source: &'static str,
) -> Statement {
    let find = Fragment::text(match names.backend {
        DbBackend::Postgres => "strpos",
        _ => "INSTR",
    });
    let cases = keys.iter().enumerate().map(|(index, keys)| {
        let test = Fragment::text(if keys.is_prefix { "= 1" } else { "> 0" });
        let has = |text: &str| sql!("{find}(o.ordering_key, {text}) {test}", find, text, test);
        let mut matches = has(&keys.text);
        if keys.current.contains(&keys.text) {
            matches = sql!(
                "{matches} AND NOT ({current})",
                matches,
                current = has(&keys.current)
            );
        }
        sql!(
            " WHEN {matches} THEN {index}",
            matches,
            index = inline_number(index)
        )
    });
    let unpublished = sql!(
        "SELECT CASE{cases} ELSE -1 END AS found\nFROM {source} o.published_at IS NULL",
        cases = Fragment::joined("", cases),
        source = table_sql!(names, source),
    );
    statement!(
        names,
        "{unpublished} AND o.dead_lettered_at IS NULL\
         \nUNION {unpublished} AND o.dead_lettered_at IS NOT NULL",
        unpublished,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let keys =
            [("shop.Order:", true), (":shop.Order", false)].map(|(text, is_prefix)| FormerKeys {
                text: text.to_owned(),
                is_prefix,
                current: text.replace("Order", "Orders"),
            });
        vec![
            tables_statement(names),
            recent_statement(names),
            payloads_statement(names, &TopicFilter::of_patterns(&["shop.*"], &[])),
            undelivered_statement(names, &keys, IN_OUTBOX),
            undelivered_statement(names, &keys[..1], IN_SUBSCRIPTIONS),
        ]
    });
}
