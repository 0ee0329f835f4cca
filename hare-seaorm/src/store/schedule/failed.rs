//! Deletes the failed values of a debounce, which would block the value that has replaced them.
//!
//! A writer does that for the values that have already failed. A relay does it for a value that
//! fails after it was replaced in flight. With subscriptions, only the failed rows of
//! `hare_delivery` are deleted.
//!
//! Invariant: no leased row is deleted, and no lock is waited for. Tested in
//! `tests/subscriptions/scheduling/debounce.rs`.

use std::borrow::Cow;

use sea_orm::{DbBackend, DbErr};

use super::inspect::{Event, events_query, has_failed};
use super::key::Key;
use super::transaction::{Attempt, Schedule, lock_error};
use crate::connection::Conn;
use crate::error::Error;
use crate::event::subscription::SubscriptionRef;
use crate::store::queue::attempts;
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::Store;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, table_sql, unindexed};

const DURING: &str = "deleting replaced values";

impl Store {
    /// Deletes those of the `failed` events that a debounced value has replaced, and returns their
    /// ordering keys. It finds an event only if its ordering key is its schedule key.
    pub(crate) async fn discard_corrected(
        &self,
        failed: Vec<(String, EventRef)>,
    ) -> Result<Vec<String>, Error> {
        let has_deliveries = self.subscription().is_some();
        let names = self.for_outbox().names;
        // On SQLite, a transaction that starts with a read could not wait for the write lock.
        if self.backend() == DbBackend::Sqlite {
            let db = self.pool();
            let steps =
                async move { discard(Conn::new(&db), &names, failed, has_deliveries).await };
            return self.run(DURING, steps).await;
        }
        self.in_transaction(DURING, move |transaction| {
            Box::pin(async move {
                discard(
                    Conn::from_write_transaction(transaction),
                    &names,
                    failed,
                    has_deliveries,
                )
                .await
            })
        })
        .await
    }
}

/// Runs the steps of [`Store::discard_corrected`].
async fn discard(
    conn: Conn<'_>,
    names: &TableNames,
    failed: Vec<(String, EventRef)>,
    has_deliveries: bool,
) -> Result<Vec<String>, DbErr> {
    let schedule = Schedule::new(conn, names, Attempt::First);
    let listed = Vec::from_iter(failed.iter().map(|(name, _)| name.as_str()));
    let keys = schedule.read(&listed).await?;
    let mut freed = Vec::new();
    for (name, event) in failed {
        let is_corrected = |key: &Key| key.is_debounced() && key.late.contains(&event);
        if keys.get(&name).is_some_and(is_corrected) {
            let query = events_query(names, &[event], has_deliveries);
            for row in schedule.rows(query).await? {
                let (_, mut state) = Event::decode(row)?;
                schedule.discard_failed(event, &mut state).await?;
            }
            freed.push(name);
        }
    }
    Ok(freed)
}

impl Schedule<'_> {
    /// Deletes the rows of `event` that have failed and are neither leased nor locked.
    pub(super) async fn discard_failed(
        &self,
        event: EventRef,
        state: &mut Event,
    ) -> Result<(), DbErr> {
        if !state.has_failed || self.attempt == Attempt::Repeated {
            return Ok(());
        }
        let mut queues = Vec::new();
        if state.deliveries == 0 {
            queues.push(Cow::Borrowed(self.names));
        } else {
            for row in self
                .unlocked_rows(failed_subscriptions(self.names, event))
                .await?
            {
                let mut names = self.names.clone();
                names.subscription = Some(SubscriptionRef {
                    id: row.try_get("", "subscription_id")?,
                    name: "".into(),
                });
                queues.push(Cow::Owned(names));
            }
        }
        for queue in &queues {
            if queue.backend != DbBackend::Sqlite {
                let locked = self.rows(lock_failed(queue, event)).await;
                if locked.map_err(lock_error)?.is_empty() {
                    continue;
                }
            }
            if state.deliveries == 0 {
                self.raise_horizon(state.change.take()).await?;
            }
            if self.execute(delete_failed(queue, event)).await? > 0 && state.deliveries == 0 {
                attempts::remove(self.conn, &[event.id]).await?;
            }
        }
        Ok(())
    }
}

/// Returns the condition that the row `o` belongs to `event` and has failed.
fn is_failed_row(names: &TableNames, event: EventRef) -> Fragment {
    table_sql!(
        names,
        "{o_scope}{is_listed} AND {has_failed}",
        is_listed = RowFilter::ById(&[event]).condition(names.backend, "o."),
        has_failed = unindexed(names.backend, &has_failed("o")),
    )
}

/// Builds the query for the subscriptions in which `event` has failed.
fn failed_subscriptions(names: &TableNames, event: EventRef) -> Fragment {
    table_sql!(
        names,
        "SELECT o.subscription_id FROM {delivery_table} AS o{by_primary} WHERE {is_failed}",
        is_failed = is_failed_row(names, event),
    )
}

fn lock_failed(queue: &TableNames, event: EventRef) -> Fragment {
    table_sql!(
        queue,
        "SELECT o.sequence FROM {table} AS o{by_primary} WHERE {is_failed}\nFOR UPDATE SKIP LOCKED",
        is_failed = is_failed_row(queue, event),
    )
}

fn delete_failed(queue: &TableNames, event: EventRef) -> Fragment {
    let template = match queue.backend {
        DbBackend::MySql => "DELETE o FROM {table} AS o{by_primary} WHERE {is_failed}",
        _ => "DELETE FROM {table} AS o WHERE {is_failed}",
    };
    table_sql!(queue, template, is_failed = is_failed_row(queue, event))
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const EVENT: EventRef = EventRef {
        sequence: 7,
        id: Uuid::nil(),
    };

    reviewed_queue_sql!(|names| {
        let parts = [failed_subscriptions, lock_failed, delete_failed];
        Vec::from_iter(parts.map(|part| part(names, EVENT).into_statement(names.backend)))
    });
}
