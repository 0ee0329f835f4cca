//! Writes [failure events](crate::event::failure) together with their dead letters.
//!
//! Invariant: a failure event commits if and only if its dead letter does. Each update matches only
//! a row that is not a dead letter yet, so repeating it adds no event. Tested in
//! `tests/it/subscriptions/failures.rs` and `tests/faults/`.

use sea_orm::{ConnectionTrait, DbBackend, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::event::Headers;
use crate::event::cause::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use crate::event::failure::FailureEvent;
use crate::store::run::{Store, with_label};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement};

/// The maximum number of dead letters in one transaction. Each takes two round trips.
pub(crate) const MAX_FAILURE_EVENTS: usize = 50;

const DURING: &str = "recording dead letters with their failure events";

impl Store {
    /// Runs each update, which makes one row a dead letter, and inserts its event if it did.
    /// Returns the sequences of these dead letters.
    pub(in crate::store) async fn dead_letter_with_events(
        &self,
        updates: Vec<(Statement, &FailureEvent)>,
    ) -> Result<Vec<i64>, Error> {
        let steps = Vec::from_iter(updates.into_iter().map(|(update, event)| {
            let insert = insert_statement(&self.names, Uuid::now_v7(), event);
            (event.payload.sequence, update, insert)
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
}

fn insert_statement(names: &TableNames, id: Uuid, event: &FailureEvent) -> Statement {
    let mut headers = Headers::default();
    if let Some(cause) = event.payload.event_id {
        headers.set_string(CAUSE_ID_HEADER, &cause.to_string());
    }
    headers.set_json(CAUSE_DEPTH_HEADER.to_owned(), event.depth.to_string());
    let cast = match names.backend {
        DbBackend::Postgres => "::json",
        _ => "",
    };
    statement!(
        names,
        "INSERT INTO {outbox_table} (id, topic, payload, headers)\
         \nVALUES ({id}, {topic}, {payload}{cast}, {headers}{cast})",
        id,
        topic = event.topic.as_str(),
        payload = serde_json::json!(event.payload).to_string(),
        headers = headers.to_json(),
        cast = Fragment::text(cast),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::failure::FailurePayload;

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
        vec![insert_statement(names, Uuid::nil(), &event)]
    }

    reviewed_sql!(every_statement);
}
