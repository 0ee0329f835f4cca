//! Summarises the backlog and the failures of every subscription, for the dashboard.

use std::collections::HashMap;

use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::overview::SubscriptionBacklog;
use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::{DURING_LAG, is_pending};
use crate::store::run::Store;
use crate::store::sql::conventions::last_error::{outage_condition, postponed_condition};
use crate::store::sql::conventions::subscription::has_start_failed;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement, table_sql};

/// The failures of one subscription that relays are still retrying.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SubscriptionFailures {
    /// Whether it has an [outage](Store::find_outages).
    pub(crate) is_unavailable: bool,
    /// Whether a pending event has a retry time, after a failed attempt or a deferral.
    pub(crate) is_retrying: bool,
    /// Whether an attempt to start it has failed, and the next one has not begun.
    pub(crate) has_start_failed: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct SubscriptionSummary {
    pub(crate) backlog: SubscriptionBacklog,
    pub(crate) failures: SubscriptionFailures,
}

impl Store {
    /// Returns the summary of every subscription, by id. The search for an outage has no limit,
    /// because a sample could miss one. Takes no locks.
    pub(crate) async fn subscription_summaries(
        &self,
    ) -> Result<HashMap<i64, SubscriptionSummary>, Error> {
        let backlogs = self.subscription_backlogs().await?;
        let statement = failures_statement(&self.names);
        let rows = self.all(DURING_LAG, statement, decode_failures).await?;
        let summaries = rows.into_iter().filter_map(|(id, failures)| {
            let backlog = *backlogs.get(&id)?;
            Some((id, SubscriptionSummary { backlog, failures }))
        });
        let mut summaries = HashMap::<_, _>::from_iter(summaries);
        let all = TopicFilter::default();
        for subscription in self.recently_unavailable().await? {
            if let Some(summary) = summaries.get_mut(&subscription.id)
                && summary.backlog.pending > 0
                && !summary.failures.is_unavailable
            {
                let queue = self.for_subscription(subscription);
                let outages = queue.outages_of_dead_letters(&all).await?;
                summary.failures.is_unavailable = !outages.is_empty();
            }
        }
        Ok(summaries)
    }
}

fn decode_failures(row: &QueryResult) -> Result<(i64, SubscriptionFailures), DbErr> {
    let token: Option<Uuid> = row.try_get("", "lease_token")?;
    let unavailable: Option<i64> = row.try_get("", "unavailable")?;
    let retrying: Option<i64> = row.try_get("", "retrying")?;
    let failures = SubscriptionFailures {
        is_unavailable: unavailable.is_some(),
        is_retrying: retrying.is_some(),
        has_start_failed: has_start_failed(token),
    };
    Ok((row.try_get("", "id")?, failures))
}

/// Builds a query in which `unavailable` and `retrying` are each the sequence of one such event, or
/// null. Each search stops at its first match.
fn failures_statement(names: &TableNames) -> Statement {
    // The order makes PostgreSQL use the index of pending rows. MySQL would sort the rows for it.
    let order = names.only_on(
        DbBackend::Postgres,
        "ORDER BY o.next_attempt_at, o.sequence ",
    );
    let hint = match names.backend {
        DbBackend::Postgres => table_sql!(names, "{in_queue_order}"),
        _ => table_sql!(names, "{delivery_by_state}"),
    };
    let any_pending = |condition: Fragment| {
        table_sql!(
            names,
            "(SELECT o.sequence FROM {delivery_table} AS o{hint}\
             \n    WHERE o.subscription_id = s.id AND {is_pending}\
             \n    AND {condition} {order}LIMIT 1)",
            is_pending = is_pending("o."),
            hint,
            condition,
            order,
        )
    };
    // The index holds `next_attempt_at`, so only the rows that have a due time are read.
    let is_retrying = sql!(
        "o.next_attempt_at IS NOT NULL AND {postponed}",
        postponed = postponed_condition("o."),
    );
    statement!(
        names,
        "SELECT s.id, s.lease_token,\
         \n  {unavailable} AS unavailable,\
         \n  {retrying} AS retrying\
         \nFROM {subscription_table} AS s WHERE s.outbox = {outbox_key}",
        unavailable = any_pending(outage_condition()),
        retrying = any_pending(is_retrying),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![failures_statement(names)]);
}
