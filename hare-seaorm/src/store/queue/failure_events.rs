//! Writes [failure events](crate::event::failure) together with their dead letters.
//!
//! Invariant: a failure event commits if and only if its dead letter does, unless the outbox
//! rejects it. Each update matches only a row that is not a dead letter yet, so repeating it adds
//! no event. Tested in `tests/subscriptions/{failures,failure_columns}.rs` and `tests/faults/`.

use std::collections::HashMap;

use sea_orm::{ConnectionTrait, DbBackend, QueryResult, Statement};
use uuid::Uuid;

use super::backlog::is_pending;
use crate::connection::Conn;
use crate::error::{Error, is_rejected_write};
use crate::event::cause::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use crate::event::failure::{FAILURE_TOPIC_PREFIX, FailureEvent, FailurePayload};
use crate::event::subscription::StoredSubscription;
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::event::{Headers, tenant};
use crate::json::JsonText;
use crate::logs::Chain;
use crate::store::catalog::{column_names, generated_columns};
use crate::store::run::{Store, sequence, with_label};
use crate::store::sql::table::{TableNames, is_library_column};
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, in_sequences, sql, statement, table_sql};

/// The maximum number of dead letters in one transaction. Each takes two round trips.
pub(crate) const MAX_FAILURE_EVENTS: usize = 50;

const DURING: &str = "recording dead letters with their failure events";

/// The statement that makes one row a dead letter, and the failure event of that row.
type Update<'a> = (Statement, &'a FailureEvent);

/// What happens to a dead letter whose failure event the outbox rejects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::store) enum OnRejection {
    /// It is not recorded, and the caller gets the error.
    Fail,
    /// It is recorded alone, because a relay would otherwise send its event again and again.
    Log,
}

impl Store {
    /// Runs each update, and inserts its event if it matched. Returns the sequences of these dead
    /// letters.
    pub(in crate::store) async fn dead_letter_with_events(
        &self,
        updates: Vec<Update<'_>>,
        on_rejection: OnRejection,
    ) -> Result<Vec<i64>, Error> {
        let columns = self.custom_columns().await?;
        match self.run_updates(&updates, &columns).await {
            Err(error) if is_rejection(&error) => {}
            result => return result,
        }
        let mut recorded = Vec::new();
        for one in updates.chunks(1) {
            let mut result = self.run_updates(one, &columns).await;
            if !columns.is_empty() && result.as_ref().is_err_and(is_rejection) {
                // A copy can violate a unique constraint, which the column's default does not.
                result = self.run_updates(one, &[]).await;
            }
            match result {
                Err(error) if on_rejection == OnRejection::Log && is_rejection(&error) => {
                    recorded.extend(self.dead_letter_alone(&one[0], &error).await?);
                }
                result => recorded.extend(result?),
            }
        }
        Ok(recorded)
    }

    /// Returns the sequence and payload of each failure event that a subscription to failures has
    /// yet to handle, unless that is disabled. Takes no locks.
    pub(crate) async fn pending_failures(&self) -> Result<Vec<(i64, FailurePayload)>, Error> {
        let handlers = self.failure_handlers().await?;
        // The outbox comes first, or an event that is dispatched meanwhile would be missed.
        let outbox = (!handlers.is_empty()).then(|| self.for_outbox());
        let handlers = handlers.iter().map(StoredSubscription::reference);
        let queues = Vec::from_iter(handlers.map(|it| self.for_subscription(it)));
        let read = |row: &QueryResult| {
            let payload = row.try_get::<JsonText>("", "payload").ok();
            Ok(Some(sequence(row)?).zip(payload.and_then(|it| it.parse::<FailurePayload>().ok())))
        };
        let mut pending = Vec::new();
        for queue in outbox.into_iter().chain(queues) {
            let statement = pending_statement(&queue.names);
            pending.extend(queue.all("reading failure events", statement, read).await?);
        }
        Ok(pending.into_iter().flatten().collect())
    }

    /// Returns the outbox's custom columns that can be written. It reads the catalog, because an
    /// operator has no entity.
    pub(in crate::store) async fn custom_columns(&self) -> Result<Vec<String>, Error> {
        let (db, names) = (self.pool(), self.for_outbox().names);
        let lookup = async move {
            let mut columns = column_names(Conn::new(&db), &names).await?;
            columns.retain(|name| !is_library_column(name));
            if !columns.is_empty() {
                let generated = generated_columns(Conn::new(&db), &names).await?;
                columns.retain(|name| !generated.contains(name));
            }
            Ok(columns)
        };
        self.run(DURING, lookup).await
    }

    /// Returns the tenant of each of the outbox's events at `sequences` that has one.
    pub(in crate::store) async fn tenants_of(
        &self,
        sequences: &[i64],
    ) -> Result<HashMap<i64, String>, Error> {
        let read = |row: &QueryResult| {
            let headers = row.try_get::<JsonText>("", "headers").ok();
            Ok(Some(sequence(row)?).zip(headers.and_then(|it| tenant::read(it.as_str()))))
        };
        let rows = self.all(DURING, headers_statement(&self.names, sequences), read);
        Ok(rows.await?.into_iter().flatten().collect())
    }

    /// Runs the updates and their inserts in one transaction. The inserts copy `columns`.
    async fn run_updates(
        &self,
        updates: &[Update<'_>],
        columns: &[String],
    ) -> Result<Vec<i64>, Error> {
        let sequences = Vec::from_iter(updates.iter().map(|(_, event)| event.payload.sequence));
        let tenants = self.tenants_of(&sequences).await?;
        let steps = Vec::from_iter(updates.iter().map(|(update, event)| {
            let tenant = tenants.get(&event.payload.sequence).map(String::as_str);
            let insert = insert_statement(&self.names, Uuid::now_v7(), event, tenant, columns);
            (event.payload.sequence, update.clone(), insert)
        }));
        self.in_transaction(DURING, move |transaction| {
            Box::pin(async move {
                let mut recorded = Vec::new();
                for (sequence, update, insert) in steps {
                    let updated = transaction.execute_raw(with_label(DURING, update)).await?;
                    if updated.rows_affected() > 0 {
                        transaction.execute_raw(with_label(DURING, insert)).await?;
                        recorded.push(sequence);
                    }
                }
                Ok(recorded)
            })
        })
        .await
    }

    /// Runs an update whose failure event was rejected with `error`. Returns its sequence if it
    /// matched.
    async fn dead_letter_alone(
        &self,
        (update, event): &Update<'_>,
        error: &Error,
    ) -> Result<Option<i64>, Error> {
        if self.execute(DURING, update.clone()).await? == 0 {
            return Ok(None);
        }
        let payload = &event.payload;
        tracing::error!(
            name: "hare.failure_event_rejected",
            outbox = self.outbox(), subscription = payload.subscription,
            sequence = payload.sequence, event_id = payload.event_id.map(tracing::field::display),
            error = %Chain(error),
            "the outbox has rejected a failure event, so no failure handler gets this dead letter; \
             handle it by hand, and check the relay's `INSERT` privilege and the outbox's constraints"
        );
        Ok(Some(payload.sequence))
    }
}

pub(crate) fn is_rejection(error: &Error) -> bool {
    matches!(error, Error::Integrity { .. })
        || matches!(error, Error::Database { source, .. } if is_rejected_write(source))
}

fn pending_statement(names: &TableNames) -> Statement {
    let prefix = TopicPattern::Prefix(FAILURE_TOPIC_PREFIX.to_owned());
    let failures = TopicFilter::including(vec![prefix]);
    statement!(
        names,
        "SELECT o.sequence, payload FROM {table} AS o{event_join}\nWHERE {o_scope}{is_pending}{topics}",
        is_pending = is_pending("o."),
        topics = and_topics(names.backend, "o.", &failures),
    )
}

fn headers_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.headers FROM {outbox_table} AS o WHERE {is_listed}",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
    )
}

fn insert_statement(
    names: &TableNames,
    id: Uuid,
    event: &FailureEvent,
    tenant: Option<&str>,
    columns: &[String],
) -> Statement {
    let notice = Notice {
        topic: &event.topic,
        payload: serde_json::json!(event.payload),
        cause_sequence: event.payload.sequence,
        cause_id: event.payload.event_id,
        depth: event.depth,
        tenant,
    };
    notice_statement(names, id, &notice, columns)
}

/// An event that the library writes because another event, its cause, has failed.
pub(in crate::store) struct Notice<'a> {
    pub(in crate::store) topic: &'a str,
    pub(in crate::store) payload: serde_json::Value,
    pub(in crate::store) cause_sequence: i64,
    pub(in crate::store) cause_id: Option<Uuid>,
    pub(in crate::store) depth: u32,
    /// The tenant of the cause.
    pub(in crate::store) tenant: Option<&'a str>,
}

/// Builds the insert of `event`, which takes `columns` from its cause. They are null if that has
/// been deleted.
pub(in crate::store) fn notice_statement(
    names: &TableNames,
    id: Uuid,
    event: &Notice<'_>,
    columns: &[String],
) -> Statement {
    let mut headers = Headers::default();
    if let Some(cause) = event.cause_id {
        headers.set_string(CAUSE_ID_HEADER, &cause.to_string());
    }
    headers.set_json(CAUSE_DEPTH_HEADER.to_owned(), event.depth.to_string());
    let mut headers = headers.to_json();
    tenant::stamp(&mut headers, event.tenant, None);
    let values = sql!(
        "{id}, {topic}, {payload}{cast}, {headers}{cast}",
        id,
        topic = event.topic,
        payload = event.payload.to_string(),
        headers,
        cast = names.only_on(DbBackend::Postgres, "::json"),
    );
    let list = |template| {
        let entry = |name: &String| sql!(template, name = names.column(name));
        Fragment::joined("", columns.iter().map(entry))
    };
    let row = match columns {
        [] => sql!("VALUES ({values})", values),
        _ => table_sql!(
            names,
            "SELECT {values}{copies} FROM (SELECT 1 AS one) AS o\
             \nLEFT JOIN {outbox_table} AS x ON x.sequence = {sequence} AND x.id = {event_id}",
            values,
            copies = list(", x.{name}"),
            sequence = event.cause_sequence,
            event_id = event.cause_id,
        ),
    };
    statement!(
        names,
        "INSERT INTO {outbox_table} (id, topic, payload, headers{columns})\n{row}",
        columns = list(", {name}"),
        row,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let event = FailureEvent {
            topic: "hare.failed.payments".to_owned(),
            payload: FailurePayload {
                subscription: "payments".to_owned(),
                subscription_id: 1,
                sequence: 2,
                event_id: Some(Uuid::nil()),
                topic: "shop.charge".to_owned(),
            },
            depth: 1,
        };
        let insert = |columns| insert_statement(names, Uuid::nil(), &event, None, columns);
        vec![
            insert(&[]),
            insert(&["tenant_id".to_owned()]),
            headers_statement(names, &[2]),
        ]
    }

    reviewed_sql!(every_statement);

    mod pending {
        use super::*;

        reviewed_queue_sql!(|names| vec![pending_statement(names)]);
    }
}
