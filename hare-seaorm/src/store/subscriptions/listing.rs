//! Reads `hare_delivery` by sequence, for lists that cover all subscriptions. Takes no locks.

use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::event::Status;
use crate::store::run::{Store, count, sequence};
use crate::store::sql::conventions::last_error::{postponed_condition, unsuccessful_condition};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, number, statement, table_sql};

/// One or more subscriptions, of which only one is named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubscriptionGroup {
    pub(crate) name: String,
    pub(crate) count: u64,
}

impl SubscriptionGroup {
    /// Decodes the columns `subscription` and `subscriptions`.
    pub(in crate::store) fn read(row: &QueryResult) -> Result<Self, DbErr> {
        Ok(Self {
            name: row.try_get("", "subscription")?,
            count: count(row, "subscriptions")?,
        })
    }
}

/// The subscriptions in which an event has the same state.
#[derive(Debug, Clone)]
pub(crate) struct SharedState {
    pub(crate) id: Uuid,
    pub(crate) status: Status,
    /// The highest number of failed attempts.
    pub(crate) attempts: i32,
    /// The last error in one of the subscriptions.
    pub(crate) last_error: Option<String>,
    pub(crate) subscriptions: SubscriptionGroup,
}

impl Store {
    /// Returns the states of the events with these `sequences`, most urgent first: dead letters,
    /// retries, outages, other pending events and deliveries.
    pub(crate) async fn shared_states(&self, sequences: &[i64]) -> Result<Vec<SharedState>, Error> {
        if sequences.is_empty() {
            return Ok(Vec::new());
        }
        let statement = states_statement(&self.names, sequences);
        self.all("searching events", statement, |row| {
            Ok(SharedState {
                id: row.try_get("", "id")?,
                status: match row.try_get::<i32>("", "urgency")? {
                    0 => Status::DeadLettered,
                    4 => Status::Published,
                    _ => Status::Pending,
                },
                attempts: row.try_get("", "attempts")?,
                last_error: row.try_get("", "last_error")?,
                subscriptions: SubscriptionGroup::read(row)?,
            })
        })
        .await
    }

    /// Returns the sequence at which a backward scan of `hare_delivery` from `below` has read
    /// `rows` rows, or `None` if there are fewer.
    pub(crate) async fn delivery_scan_end(
        &self,
        below: i64,
        rows: i64,
    ) -> Result<Option<i64>, Error> {
        let statement = scan_end_statement(&self.names, below, rows);
        self.optional("searching events", statement, sequence).await
    }

    /// Returns the names of the first `limit` subscriptions, in order.
    pub(crate) async fn subscription_names(&self, limit: usize) -> Result<Vec<String>, Error> {
        let statement = names_statement(&self.names, limit);
        self.all("reading subscriptions", statement, |row| {
            row.try_get("", "name")
        })
        .await
    }
}

/// Returns the `FROM` list for reading the rows `o` of all subscriptions `s` by sequence. It reads
/// `hare_delivery` first, so that each range is scanned once, and not once per subscription.
pub(in crate::store) fn deliveries_by_sequence(names: &TableNames) -> Fragment {
    let template = match names.backend {
        // The limit keeps PostgreSQL from choosing another join order.
        DbBackend::Postgres => {
            "{delivery_table} AS o CROSS JOIN LATERAL (SELECT s.id, s.name FROM {subscription_table} AS s WHERE s.id = o.subscription_id AND s.outbox = {outbox_key} LIMIT 1) AS s"
        }
        DbBackend::MySql => {
            "{delivery_table} AS o{by_primary} STRAIGHT_JOIN {subscription_table} AS s{by_primary} ON s.id = o.subscription_id AND s.outbox = {outbox_key}"
        }
        _ => {
            "{delivery_table} AS o CROSS JOIN {subscription_table} AS s ON s.id = o.subscription_id AND +s.outbox = {outbox_key}"
        }
    };
    table_sql!(names, template)
}

fn states_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.id, CASE WHEN o.published_at IS NOT NULL THEN 4 WHEN o.dead_lettered_at IS NOT NULL THEN 0\
         \n    WHEN {postponed} THEN 1 WHEN {unsuccessful} THEN 2 ELSE 3 END AS urgency,\
         \n  MAX(o.attempts) AS attempts, MIN(o.last_error) AS last_error,\
         \n  MIN(s.name) AS subscription, COUNT(*) AS subscriptions\
         \nFROM {rows}\
         \nWHERE {is_listed} GROUP BY 1, 2 ORDER BY 2",
        postponed = postponed_condition("o."),
        unsuccessful = unsuccessful_condition("o."),
        rows = deliveries_by_sequence(names),
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
    )
}

fn scan_end_statement(names: &TableNames, below: i64, rows: i64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {delivery_table} AS o{by_primary} WHERE o.sequence < {below}\
         \nORDER BY o.sequence DESC LIMIT 1 OFFSET {rows}",
        below,
        rows,
    )
}

fn names_statement(names: &TableNames, limit: usize) -> Statement {
    statement!(
        names,
        "SELECT s.name FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} ORDER BY s.name LIMIT {limit}",
        limit = number(limit),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        states_statement(names, &[9, 7]),
        scan_end_statement(names, 100, 2_000),
        names_statement(names, 100),
    ]);
}
