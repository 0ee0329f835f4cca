//! Renames subscriptions, and keeps a *record* of each rename, change and removal.
//!
//! A [record](crate::store::sql::conventions::subscription) commits together with its change.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, Statement};

use super::registry::{COLUMNS, new_id, new_revision};
use crate::error::Error;
use crate::event::subscription::{StoredSubscription, SubscriptionSet};
use crate::store::run::{Store, with_label};
use crate::store::sql::conventions::subscription::{CHANGE, FORMER_NAME};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement, table_sql};

/// How long the record of a change is kept. A relay needs it only at its next poll.
const CHANGE_RETENTION: Duration = Duration::from_hours(30 * 24);

impl Store {
    /// Gives `stored` the name `to`, and keeps its current name as a former one.
    pub(crate) async fn rename_subscription(
        &self,
        stored: &StoredSubscription,
        to: &str,
    ) -> Result<(), Error> {
        const DURING: &str = "renaming a subscription";
        let change = rename_statement(&self.names, stored.id, &stored.name, to);
        let record = former_name_statement(&self.names, stored.id, &stored.name);
        let is_changed = self.execute_guarded(DURING, vec![change, record]).await? > 0;
        is_changed.then_some(()).ok_or_else(|| conflict(DURING))
    }

    /// Deletes the expired records of removals. Without subscriptions, the last record may be that
    /// of a switch back, so all stay.
    pub(crate) async fn forget_old_removals(&self, set: &SubscriptionSet) -> Result<(), Error> {
        let expired_before = (chrono::Utc::now() - CHANGE_RETENTION).timestamp_micros();
        for (&id, change) in &set.changes {
            if change.number < expired_before && set.get(id).is_none() && !set.list.is_empty() {
                let forget = forget_statement(&self.names, id);
                self.execute("deleting old records", forget).await?;
            }
        }
        Ok(())
    }

    /// Runs `statements` in a transaction, and returns the number of rows that the last affects. It
    /// stops and returns 0 if the first affects no row.
    pub(super) async fn execute_guarded(
        &self,
        during: &'static str,
        statements: Vec<Statement>,
    ) -> Result<u64, Error> {
        self.in_transaction(during, move |transaction| {
            Box::pin(async move {
                let mut affected = 0;
                for (index, statement) in statements.into_iter().enumerate() {
                    let result = transaction
                        .execute_raw(with_label(during, statement))
                        .await?;
                    affected = result.rows_affected();
                    if index == 0 && affected == 0 {
                        break;
                    }
                }
                Ok(affected)
            })
        })
        .await
    }
}

pub(super) fn conflict(what: &'static str) -> Error {
    Error::retryable(
        what,
        "another session changed the subscriptions at the same time",
    )
}

/// Returns the number for a change of `set`. It is the time in microseconds, so that it also
/// exceeds the numbers that a restore has lost.
pub(super) fn next_change(set: &SubscriptionSet) -> i64 {
    chrono::Utc::now()
        .timestamp_micros()
        .max(set.last_change() + 1)
}

pub(super) fn change_statement(
    names: &TableNames,
    id: i64,
    number: i64,
    direct_topics: &[String],
) -> Statement {
    let values = table_sql!(
        names,
        "{changes_key}, {name}, {topics}, {kind}, TRUE, {number}",
        name = id.to_string(),
        topics = serde_json::json!(direct_topics).to_string(),
        kind = CHANGE,
        number,
    );
    upsert_statement(names, &values)
}

fn former_name_statement(names: &TableNames, id: i64, name: &str) -> Statement {
    let values = table_sql!(
        names,
        "{names_key}, {name}, '[]', {kind}, TRUE, {id}",
        name,
        kind = FORMER_NAME,
        id
    );
    upsert_statement(names, &values)
}

/// Builds the statement that stores a record. `values` has the columns from `outbox` to `revision`.
fn upsert_statement(names: &TableNames, values: &Fragment) -> Statement {
    let on_conflict = match names.backend {
        DbBackend::MySql => {
            "ON DUPLICATE KEY UPDATE topics = VALUES(topics), revision = VALUES(revision)"
        }
        _ => {
            "ON CONFLICT (outbox, name) DO UPDATE SET topics = excluded.topics, revision = excluded.revision"
        }
    };
    statement!(
        names,
        "INSERT INTO {subscription_table} ({columns})\nVALUES ({id}, {values}, {now})\n{on_conflict}",
        columns = Fragment::text(COLUMNS),
        id = new_id(),
        values,
        on_conflict = Fragment::text(on_conflict),
    )
}

/// Builds the `DELETE` of the record of a change to the subscription `id`.
fn forget_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "DELETE FROM {subscription_table} WHERE outbox = {changes_key} AND name = {name}",
        name = id.to_string(),
    )
}

fn rename_statement(names: &TableNames, id: i64, from: &str, to: &str) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET name = {to}, revision = {revision} WHERE id = {id} AND name = {from}",
        to,
        revision = new_revision(),
        id,
        from,
    )
}

pub(super) fn remove_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "DELETE FROM {subscription_table} WHERE id = {id}",
        id
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        change_statement(names, 1, 2, &[]),
        former_name_statement(names, 1, "mail"),
        forget_statement(names, 1),
        rename_statement(names, 1, "mail", "email"),
        remove_statement(names, 1),
    ]);
}
