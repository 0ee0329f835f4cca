//! Finds the subscriptions whose deliveries or start are failing, from what relays have stored.

use std::collections::HashMap;

use sea_orm::{QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::conventions::last_error::{outage_condition, postponed_condition};
use crate::store::conventions::subscription::has_start_failed;
use crate::store::run::{Store, count};
use crate::store::sql::statement;
use crate::store::table::TableNames;

/// The failures of one subscription that relays are still retrying.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SubscriptionFailures {
    /// Whether the last send of a pending event found the receiver unavailable.
    pub(crate) is_unavailable: bool,
    /// Whether a pending event has had a failed attempt or a deferral.
    pub(crate) is_retrying: bool,
    /// Whether an attempt to start it has failed, and the next one has not begun.
    pub(crate) has_start_failed: bool,
}

impl Store {
    /// Returns the failures of every subscription, by id. It reads their whole backlogs once,
    /// because a sample could miss an outage. Takes no locks.
    pub(crate) async fn subscription_failures(
        &self,
    ) -> Result<HashMap<i64, SubscriptionFailures>, Error> {
        let read = |row: &QueryResult| {
            let token: Option<Uuid> = row.try_get("", "lease_token")?;
            let failures = SubscriptionFailures {
                is_unavailable: count(row, "unavailable")? > 0,
                is_retrying: count(row, "retrying")? > 0,
                has_start_failed: has_start_failed(token),
            };
            Ok((row.try_get("", "id")?, failures))
        };
        let rows = self.all("counting errors", failures_statement(&self.names), read);
        Ok(rows.await?.into_iter().collect())
    }
}

fn failures_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.lease_token, COUNT(CASE WHEN {outage} THEN 1 END) AS unavailable,\
         \n  COUNT(CASE WHEN {postponed} THEN 1 END) AS retrying\
         \nFROM {subscription_table} AS s LEFT JOIN {delivery_table} AS o{no_primary}\
         \n  ON o.subscription_id = s.id AND o.published_at IS NULL AND o.dead_lettered_at IS NULL\
         \n  AND ({outage} OR {postponed})\
         \nWHERE s.outbox = {outbox_key} GROUP BY s.id, s.lease_token",
        outage = outage_condition(),
        postponed = postponed_condition("o."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![failures_statement(names)]);
}
