//! Summarises the backlog and the failures of every subscription, for the dashboard.
//!
//! Reading a pending row costs several times as much as reading its index entry. The summary
//! therefore counts in the index, and each search for a row stops at its first match.

use std::collections::HashMap;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::overview::{SubscriptionBacklog, backlogs_statement, decode_backlog, from_subscription};
use crate::error::Error;
use crate::store::queue::backlog::{is_dead, is_pending};
use crate::store::queue::waiting::{due_since_in_subscription, has_been_due};
use crate::store::run::Store;
use crate::store::sql::conventions::last_error::{outage_condition, postponed_condition};
use crate::store::sql::conventions::subscription::has_start_failed;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, max_list_len, padded, sql, statement, table_sql};

const DURING: &str = "measuring the lag";

/// The failures of one subscription that relays are still retrying.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SubscriptionFailures {
    /// Whether the last send of a pending event found the receiver unavailable.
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
    /// False if the first pending event was delayed, so another one may have been due for longer.
    is_lag_known: bool,
}

impl Store {
    /// Returns the summary of every subscription, by id. The search for an outage has no limit,
    /// because a sample could miss one. Takes no locks.
    pub(crate) async fn subscription_summaries(
        &self,
    ) -> Result<HashMap<i64, SubscriptionSummary>, Error> {
        let statement = summary_statement(&self.names);
        let rows = self.all(DURING, statement, decode_summary).await?;
        let delayed = Vec::from_iter(
            rows.iter()
                .filter_map(|(id, summary)| (!summary.is_lag_known).then_some(*id)),
        );
        let mut summaries: HashMap<i64, SubscriptionSummary> = rows.into_iter().collect();
        // As a subquery, this fallback would raise the estimated cost so much that PostgreSQL
        // spends a second on JIT compilation:
        // <https://www.postgresql.org/docs/current/jit-decision.html>.
        for ids in delayed.chunks(max_list_len(self.backend())) {
            let filter = sql!(" AND s.id IN ({ids})", ids = padded(ids));
            let statement = backlogs_statement(&self.names, &filter);
            for (id, backlog) in self.all(DURING, statement, decode_backlog).await? {
                if let Some(summary) = summaries.get_mut(&id) {
                    summary.backlog = backlog;
                }
            }
        }
        Ok(summaries)
    }
}

fn decode_summary(row: &QueryResult) -> Result<(i64, SubscriptionSummary), DbErr> {
    let (id, backlog) = decode_backlog(row)?;
    let token: Option<Uuid> = row.try_get("", "lease_token")?;
    let oldest: Option<DateTimeUtc> = row.try_get("", "oldest")?;
    let unavailable: Option<i64> = row.try_get("", "unavailable")?;
    let retrying: Option<i64> = row.try_get("", "retrying")?;
    let summary = SubscriptionSummary {
        backlog,
        failures: SubscriptionFailures {
            is_unavailable: unavailable.is_some(),
            is_retrying: retrying.is_some(),
            has_start_failed: has_start_failed(token),
        },
        is_lag_known: backlog.pending == 0 || oldest.is_some(),
    };
    Ok((id, summary))
}

/// Builds the summary. `oldest` is null unless the first pending event has been due since it was
/// written. `unavailable` and `retrying` are each the sequence of one such event, or null.
fn summary_statement(names: &TableNames) -> Statement {
    // The order makes PostgreSQL use the index of pending rows. MySQL would sort the rows for it.
    let order = match names.backend {
        DbBackend::Postgres => "ORDER BY o.next_attempt_at, o.sequence ",
        _ => "",
    };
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
            order = Fragment::text(order),
        )
    };
    // The index holds `next_attempt_at`, so only the rows that have a due time are read.
    let is_retrying = sql!(
        "o.next_attempt_at IS NOT NULL AND {postponed}",
        postponed = postponed_condition("o."),
    );
    statement!(
        names,
        "SELECT s.id, s.created_at, s.served_at, s.disabled_at, s.lease_token, {now} AS hare_now, b.pending,\
         \n  (SELECT CASE WHEN {is_due} AND {since} = o.created_at THEN o.created_at END\
         \n    FROM {delivery_table} AS o{by_primary} WHERE o.sequence = b.first_sequence AND o.subscription_id = s.id) AS oldest,\
         \n  (SELECT COUNT(*) {dead}) AS dead_lettered,\
         \n  {unavailable} AS unavailable,\
         \n  {retrying} AS retrying\
         \nFROM (\
         \n  SELECT s.id, COUNT(o.sequence) AS pending, MIN(o.sequence) AS first_sequence\
         \n  FROM {subscription_table} AS s LEFT JOIN {delivery_table} AS o{delivery_by_state}\
         \n    ON o.subscription_id = s.id AND {is_pending}\
         \n  WHERE s.outbox = {outbox_key} GROUP BY s.id\
         \n) AS b JOIN {subscription_table} AS s ON s.id = b.id",
        is_pending = is_pending("o."),
        is_due = has_been_due(names, "o"),
        since = due_since_in_subscription(names, "o"),
        dead = from_subscription(names, &is_dead("o.")),
        unavailable = any_pending(outage_condition()),
        retrying = any_pending(is_retrying),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![summary_statement(names)]);
}
