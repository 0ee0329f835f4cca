//! Tracks the start of a subscription that begins with retained events, missed events or a
//! backfill.
//!
//! One relay at a time does that work, under a lease. Each of its transactions saves the position.
//! If the relay stops, another continues from there. Repeating a part of the work is harmless.

use std::time::Duration;

use sea_orm::sea_query::SelectStatement;
use sea_orm::{ConnectionTrait, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::registry::new_revision;
use crate::error::Error;
use crate::event::backfills::Backfills;
use crate::event::subscription::{Start, StoredSubscription};
use crate::store::run::{Store, with_label};
use crate::store::sql::conventions::subscription::{FAILED_TOKEN, started_at_assignment};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement, table_sql};

const DURING: &str = "starting a subscription";

impl Store {
    /// Takes the lease on the start of the subscription `id`. Returns false if another relay holds
    /// it, or if the subscription has been started or removed.
    pub(crate) async fn lease_start(
        &self,
        id: i64,
        token: Uuid,
        lease: Duration,
    ) -> Result<bool, Error> {
        let statement = lease_statement(&self.names, id, token, lease);
        Ok(self.execute(DURING, statement).await? > 0)
    }

    /// Begins the backfill that a deploy has requested, at `position`. Returns false if the
    /// subscription has changed since `stored` was read.
    pub(crate) async fn begin_backfill(
        &self,
        stored: &StoredSubscription,
        position: String,
    ) -> Result<bool, Error> {
        let (id, backfills) = (stored.id, stored.backfills.clone().begun());
        let begin =
            backfill_statement(&self.names, id, stored.revision, Some(position), &backfills);
        Ok(self.execute(DURING, begin).await? > 0)
    }

    /// Returns the saved position, if there is one.
    pub(crate) async fn start_position(&self, id: i64) -> Result<Option<String>, Error> {
        let primary = self.on_primary();
        let position = primary.optional(DURING, position_statement(&self.names, id), |row| {
            row.try_get::<Option<String>>("", "start_position")
        });
        Ok(position.await?.flatten())
    }

    /// Runs a backfill's query for a page of keys on the primary. The query has no deadline,
    /// because it can scan the entity's table.
    pub(crate) async fn backfill_keys(
        &self,
        select: &SelectStatement,
    ) -> Result<Vec<QueryResult>, Error> {
        let store = self.on_primary().without_deadline();
        store.rows(DURING, self.backend().build(select)).await
    }

    /// Replaces the saved position `from` with `to`, in the transaction `db`. `from` is empty if
    /// no position is saved.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if `token` no longer holds the lease, or if the saved position
    /// is not `from`, because a failover has lost a transaction.
    pub(crate) async fn advance_start(
        &self,
        db: &impl ConnectionTrait,
        id: i64,
        token: Uuid,
        from: &str,
        to: &str,
    ) -> Result<(), DbErr> {
        let statement = with_label(DURING, advance_statement(&self.names, id, token, from, to));
        if db.execute_raw(statement).await?.rows_affected() == 0 {
            return Err(position_conflict(DURING).into());
        }
        Ok(())
    }

    /// Like [`advance_start`](Self::advance_start), but in a transaction of its own. Returns false
    /// instead of a conflict.
    pub(crate) async fn save_start(
        &self,
        id: i64,
        token: Uuid,
        from: &str,
        to: &str,
    ) -> Result<bool, Error> {
        let statement = advance_statement(&self.names, id, token, from, to);
        Ok(self.execute(DURING, statement).await? > 0)
    }

    /// Sets the lease to end after `lease`. `None` releases the lease. Returns false if `token` no
    /// longer holds it.
    pub(crate) async fn renew_start(
        &self,
        id: i64,
        token: Uuid,
        lease: Option<Duration>,
    ) -> Result<bool, Error> {
        let statement = renew_statement(&self.names, id, token, lease);
        Ok(self.execute(DURING, statement).await? > 0)
    }

    /// Releases the lease, if `token` still holds it, and records that the attempt has failed.
    pub(crate) async fn fail_start(&self, id: i64, token: Uuid) -> Result<(), Error> {
        let statement = fail_statement(&self.names, id, token);
        self.execute(DURING, statement).await.map(drop)
    }

    /// Marks the subscription as started. Returns false if `token` no longer holds the lease, or
    /// if `position` is not the saved one, because a failover has lost a transaction.
    pub(crate) async fn finish_start(
        &self,
        id: i64,
        token: Uuid,
        position: &str,
    ) -> Result<bool, Error> {
        let statement = finish_statement(&self.names, id, token, position);
        Ok(self.execute(DURING, statement).await? > 0)
    }
}

/// Returns the error for an [`advance_statement`] that has matched no row.
pub(super) fn position_conflict(during: &'static str) -> Error {
    Error::retryable(
        during,
        "another relay has taken over, or the saved position has changed",
    )
}

fn lease_statement(names: &TableNames, id: i64, token: Uuid, lease: Duration) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET lease_token = {token}, lease_until = {until}\
         \nWHERE id = {id} AND NOT is_started AND (lease_until IS NULL OR lease_until < {now})",
        token,
        until = names.after(Some(lease)),
        id,
    )
}

fn position_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "SELECT start_position FROM {subscription_table} WHERE id = {id}",
        id
    )
}

pub(super) fn advance_statement(
    names: &TableNames,
    id: i64,
    token: Uuid,
    from: &str,
    to: &str,
) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET start_position = {to}\
         \nWHERE id = {id} AND lease_token = {token} AND COALESCE(start_position, '') = {from}",
        to,
        id,
        token,
        from,
    )
}

fn renew_statement(names: &TableNames, id: i64, token: Uuid, lease: Option<Duration>) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET lease_until = {until}\
         \nWHERE id = {id} AND lease_token = {token}",
        until = names.after(lease),
        id,
        token,
    )
}

fn fail_statement(names: &TableNames, id: i64, token: Uuid) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET lease_token = {failed}, lease_until = NULL\
         \nWHERE id = {id} AND lease_token = {token}",
        failed = FAILED_TOKEN,
        id,
        token,
    )
}

/// Builds the `UPDATE` that begins a backfill at `position`, or else at the first row. It revokes
/// the lease, so a running backfill can neither save its position nor finish.
pub(super) fn backfill_statement(
    names: &TableNames,
    id: i64,
    revision: i64,
    position: Option<String>,
    backfills: &Backfills,
) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET start_mode = {start}, is_started = FALSE, revision = {new},\
         \n  start_position = {position}, backfills = {backfills}, lease_token = NULL, lease_until = NULL\
         \nWHERE id = {id} AND revision = {revision}",
        start = Start::Backfill.as_str(),
        new = new_revision(),
        position,
        backfills = backfills.text(),
        id,
        revision,
    )
}

/// Builds the `UPDATE` that only stores `backfills`.
pub(super) fn backfills_statement(names: &TableNames, id: i64, backfills: &Backfills) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET backfills = {backfills}, revision = {revision} WHERE id = {id}",
        backfills = backfills.text(),
        revision = new_revision(),
        id,
    )
}

/// Builds the `UPDATE` that ends the start, whichever relay holds its lease.
pub(super) fn cancel_statement(names: &TableNames, id: i64) -> Statement {
    end_statement(names, id, Fragment::default())
}

fn finish_statement(names: &TableNames, id: i64, token: Uuid, position: &str) -> Statement {
    let guard = " AND lease_token = {token} AND COALESCE(start_position, '') = {position}";
    end_statement(names, id, sql!(guard, token, position))
}

/// Builds the `UPDATE` that ends the start. `guard` continues its condition.
fn end_statement(names: &TableNames, id: i64, guard: Fragment) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET is_started = {yes}, revision = {revision},\
         \n  start_position = NULL, missed_since = NULL, lease_token = NULL, {set_started_at}\
         \nWHERE id = {id}{guard}",
        guard,
        yes = true,
        revision = new_revision(),
        set_started_at = started_at_assignment(&table_sql!(names, "{now}")),
        id,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        lease_statement(names, 1, Uuid::nil(), Duration::from_secs(10)),
        position_statement(names, 1),
        advance_statement(names, 1, Uuid::nil(), "", "9"),
        renew_statement(names, 1, Uuid::nil(), None),
        finish_statement(names, 1, Uuid::nil(), "7"),
        fail_statement(names, 1, Uuid::nil()),
        backfill_statement(names, 1, 2, None, &Backfills::default()),
        backfills_statement(names, 1, &Backfills::default()),
        cancel_statement(names, 1),
    ]);
}
