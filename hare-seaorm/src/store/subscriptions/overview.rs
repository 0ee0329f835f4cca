//! Reads the state of all subscriptions of an outbox. The number of statements does not depend on
//! the number of subscriptions, and none takes locks. The exception is [`Store::mark_served`].

use std::collections::HashMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::event::Status;
use crate::event::subscription::{EventInSubscription, SubscriptionRef, SubscriptionSet};
use crate::store::queue::backlog::{BacklogQuery, DURING_LAG, is_dead, is_pending};
use crate::store::row_security::READ_SUBSCRIPTIONS;
use crate::store::run::Store;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, max_list_len, padded, sql, statement};

/// How often a running relay records that it serves its subscriptions.
pub(crate) const SERVED_INTERVAL: Duration = Duration::from_secs(20);

/// A subscription is unserved if no relay has recorded it for this long.
const UNSERVED_AFTER: Duration = Duration::from_secs(60);

/// The undelivered events of one subscription, and whether a relay serves it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SubscriptionBacklog {
    pub(crate) pending: u64,
    /// The longest time that a pending event has been due. `None` if none is pending.
    pub(crate) lag: Option<Duration>,
    pub(crate) dead_lettered: u64,
    pub(crate) served_at: Option<DateTimeUtc>,
    /// Whether it is enabled and older than [`UNSERVED_AFTER`], and no relay has served it for that
    /// long.
    pub(crate) is_unserved: bool,
    is_enabled: bool,
}

impl SubscriptionBacklog {
    /// An enabled subscription lags at least as much as dispatching does.
    pub(crate) fn include_dispatch_lag(&mut self, lag: Option<Duration>) {
        self.lag = self.lag.max(lag.filter(|_| self.is_enabled));
    }
}

impl Store {
    /// Returns the ids of the subscriptions that have an event that is due, parked, or becomes due
    /// within `horizon`. Each subscription that has a floor takes one more statement.
    pub(crate) async fn subscriptions_with_work(
        &self,
        set: &SubscriptionSet,
        horizon: Duration,
    ) -> Result<Vec<i64>, Error> {
        let with_floor = self.floors().subscriptions();
        let statement = work_statement(&self.names, horizon, &with_floor);
        let read = |row: &QueryResult| row.try_get("", "id");
        let mut ids = self
            .all("checking for pending events", statement, read)
            .await?;
        for stored in with_floor.iter().filter_map(|&id| set.get(id)) {
            let queue = self.for_subscription(stored.reference());
            if queue.has_work_within(horizon).await? {
                ids.push(stored.id);
            }
        }
        Ok(ids)
    }

    /// Returns the subscriptions that have a dead letter that is older than `age`.
    pub(in crate::store) async fn subscriptions_with_dead_letters(
        &self,
        age: Duration,
    ) -> Result<Vec<SubscriptionRef>, Error> {
        let statement = dead_letters_statement(&self.names, age);
        self.all("cleaning up", statement, decode_reference).await
    }

    /// Returns the state of the event `id` in each of its subscriptions, ordered by name.
    pub(crate) async fn subscriptions_of_event(
        &self,
        id: Uuid,
    ) -> Result<Vec<EventInSubscription>, Error> {
        let statement = of_event_statement(&self.names, id);
        self.all("reading an event", statement, decode_state).await
    }

    /// Measures every subscription, and returns the results by id. It reads their whole backlogs.
    pub(crate) async fn subscription_backlogs(
        &self,
    ) -> Result<HashMap<i64, SubscriptionBacklog>, Error> {
        self.backlogs_of(None).await
    }

    /// Measures the subscription with the id `only`, or every subscription for `None`.
    pub(crate) async fn backlogs_of(
        &self,
        only: Option<i64>,
    ) -> Result<HashMap<i64, SubscriptionBacklog>, Error> {
        let filter = only.map_or_default(|id| sql!(" AND s.id = {id}", id));
        let statement = serving_statement(&self.names, &filter);
        let mut backlogs = self.all(DURING_LAG, statement, decode_serving).await?;
        let query = BacklogQuery::by_subscription(&self.names, filter);
        let groups = self.count_backlog::<i64>(DURING_LAG, query).await?;
        for (id, backlog) in &mut backlogs {
            if let Some(counts) = groups.get(id) {
                backlog.pending = counts.pending;
                backlog.lag = counts.oldest_pending_age;
                backlog.dead_lettered = counts.dead_lettered;
            }
        }
        Ok(backlogs.into_iter().collect())
    }

    /// Returns whether the subscription `id` still exists.
    pub(crate) async fn has_subscription(&self, id: i64) -> Result<bool, Error> {
        let statement = serving_statement(&self.names, &sql!(" AND s.id = {id}", id));
        let exists = self.exists("looking for a subscription", statement).await?;
        if !exists {
            self.require_rows(&READ_SUBSCRIPTIONS).await?;
        }
        Ok(exists)
    }

    /// Records that a relay serves these subscriptions, except for those that are locked.
    pub(crate) async fn mark_served(&self, ids: &[i64]) -> Result<(), Error> {
        for chunk in ids.chunks(max_list_len(self.backend())) {
            let update = |names: &TableNames, ids: &[i64]| vec![served_statement(names, ids)];
            self.change_unlocked("recording served subscriptions", chunk.to_vec(), update)
                .await?;
        }
        Ok(())
    }
}

/// Decodes the id of a subscription, and its state without any events.
fn decode_serving(row: &QueryResult) -> Result<(i64, SubscriptionBacklog), DbErr> {
    let served_at: Option<DateTimeUtc> = row.try_get("", "served_at")?;
    let since = served_at.unwrap_or(row.try_get("", "created_at")?);
    let now: DateTimeUtc = row.try_get("", "hare_now")?;
    let disabled_at: Option<DateTimeUtc> = row.try_get("", "disabled_at")?;
    let backlog = SubscriptionBacklog {
        served_at,
        is_unserved: disabled_at.is_none() && since + UNSERVED_AFTER < now,
        is_enabled: disabled_at.is_none(),
        ..SubscriptionBacklog::default()
    };
    Ok((row.try_get("", "id")?, backlog))
}

fn decode_reference(row: &QueryResult) -> Result<SubscriptionRef, DbErr> {
    Ok(SubscriptionRef {
        id: row.try_get("", "id")?,
        name: row.try_get::<String>("", "name")?.into(),
    })
}

fn decode_state(row: &QueryResult) -> Result<EventInSubscription, DbErr> {
    let published_at = row.try_get("", "published_at")?;
    let dead_lettered_at = row.try_get("", "dead_lettered_at")?;
    Ok(EventInSubscription {
        subscription: row.try_get("", "name")?,
        status: Status::from_times(published_at, dead_lettered_at),
        attempts: row.try_get("", "attempts")?,
        last_error: row.try_get("", "last_error")?,
        published_at,
        dead_lettered_at,
        waits_for: None,
    })
}

fn work_statement(names: &TableNames, horizon: Duration, except: &[i64]) -> Statement {
    let except = match except {
        [] => Fragment::default(),
        ids => sql!(" AND s.id NOT IN ({ids})", ids = padded(ids)),
    };
    // The order makes PostgreSQL use the index of pending rows. MySQL would sort the rows for it.
    let order = names.only_on(
        DbBackend::Postgres,
        "ORDER BY o.next_attempt_at, o.sequence ",
    );
    statement!(
        names,
        "SELECT s.id FROM {subscription_table} AS s WHERE s.outbox = {outbox_key}{except} AND (\
         \n  SELECT 1 FROM {delivery_table} AS o{in_queue_order}\
         \n  WHERE o.subscription_id = s.id AND {is_pending}\
         \n    AND (o.next_attempt_at IS NULL OR o.next_attempt_at <= {until} OR o.next_attempt_at = {parked})\
         \n  {order}LIMIT 1\
         \n) IS NOT NULL",
        except,
        is_pending = is_pending("o."),
        until = names.after(Some(horizon)),
        order,
    )
}

fn dead_letters_statement(names: &TableNames, age: Duration) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.name FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} AND (\
         \n  SELECT MIN(o.dead_lettered_at) FROM {delivery_table} AS o{no_primary}\
         \n  WHERE o.subscription_id = s.id AND {is_dead}\
         \n) < {before}",
        is_dead = is_dead("o."),
        before = names.before(age),
    )
}

fn of_event_statement(names: &TableNames, id: Uuid) -> Statement {
    statement!(
        names,
        "SELECT s.name, d.attempts, d.last_error, d.published_at, d.dead_lettered_at FROM {outbox_table} AS o\
         \nJOIN {delivery_table} AS d ON d.sequence = o.sequence AND d.id = o.id\
         \nJOIN {subscription_table} AS s ON s.id = d.subscription_id\
         \nWHERE o.id = {id} AND s.outbox = {outbox_key} ORDER BY s.name",
        id,
    )
}

/// `filter` is empty, or a condition on the subscription `s` that starts with ` AND`.
fn serving_statement(names: &TableNames, filter: &Fragment) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.created_at, s.served_at, s.disabled_at, {now} AS hare_now\
         \nFROM {subscription_table} AS s WHERE s.outbox = {outbox_key}{filter}",
        filter,
    )
}

fn served_statement(names: &TableNames, ids: &[i64]) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table}{by_primary} SET served_at = {now} WHERE {is_listed}",
        is_listed = in_sequences(names.backend, "id", ids),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let minute = Duration::from_secs(60);
        vec![
            work_statement(names, minute, &[]),
            dead_letters_statement(names, minute),
            of_event_statement(names, Uuid::nil()),
            serving_statement(names, &Fragment::default()),
            served_statement(names, &[1, 3]),
        ]
    });
}
