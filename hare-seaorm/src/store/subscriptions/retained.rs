//! Copies the events that an outbox retains to a new subscription, a page at a time.
//!
//! Invariant: the saved position never passes a page whose rows were not stored, even if a failover
//! loses commits. The position changes together with the rows, and only from its previous value.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::rows::{
    Candidate, Purpose, batch_size, candidate_columns, insert_statement, lock_statement,
    with_idle_timeout,
};
use crate::error::Error;
use crate::event::is_erased;
use crate::event::subscription::StoredSubscription;
use crate::json::JsonText;
use crate::store::run::{Store, with_label};
use crate::store::sql::{Fragment, inline_number, statement};
use crate::store::table::TableNames;

const DURING: &str = "copying retained events";

impl Store {
    /// Adds the matching events that are in the outbox now to a subscription, whether or not they
    /// have been dispatched. It continues from the saved position. `token` must hold the lease on
    /// the subscription's start.
    ///
    /// # Cancel safety
    /// If cancelled, another call continues after the last stored page.
    pub(crate) async fn copy_retained(
        &self,
        subscription: &StoredSubscription,
        token: Uuid,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let names = &self.names;
        let id = subscription.id;
        let last = self.newest_sequence().await?;
        let mut position = self.start_position(id).await?.unwrap_or_default();
        loop {
            let after = position.parse().unwrap_or(i64::MIN);
            let page = self
                .all(DURING, retained_statement(names, after, last), decode)
                .await?;
            let Some(end) = page.last().map(|(event, _)| event.sequence.to_string()) else {
                return Ok(());
            };
            let mut sequences = Vec::new();
            for (event, is_erased) in page {
                if !is_erased && event.is_addressed_to(id) && subscription.matches(&event.topic) {
                    sequences.push(event.sequence);
                }
            }
            let mut statements = Vec::new();
            if !sequences.is_empty() {
                // The locks keep a cleanup that has already started from deleting the events.
                if self.backend() != DbBackend::Sqlite {
                    statements.push(lock_statement(
                        names,
                        &sequences,
                        Purpose::Retained,
                        idle_timeout,
                    ));
                }
                let rows = Vec::from_iter(sequences.iter().map(|&sequence| (id, sequence)));
                statements.push(insert_statement(names, &rows, Purpose::Retained));
            }
            statements.push(advance_statement(names, id, token, &position, &end));
            self.store_page(statements, idle_timeout).await?;
            position = end;
        }
    }

    /// Runs `statements`, the last of which advances the position.
    async fn store_page(
        &self,
        statements: Vec<Statement>,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let advanced = if self.backend() == DbBackend::Sqlite {
            let db = self.pool();
            self.run(DURING, async move { execute_all(&db, statements).await })
                .await?
        } else {
            self.in_transaction(DURING, move |transaction| {
                let work = execute_all(transaction, statements);
                Box::pin(with_idle_timeout(transaction, idle_timeout, work))
            })
            .await?
        };
        if advanced > 0 {
            return Ok(());
        }
        Err(Error::Retryable {
            what: DURING,
            reason: "another relay has taken over, or the saved position has changed".to_owned(),
            source: None,
        })
    }
}

/// Returns the number of rows that the last statement affected.
async fn execute_all(db: &impl ConnectionTrait, statements: Vec<Statement>) -> Result<u64, DbErr> {
    let mut affected = 0;
    for statement in statements {
        affected = db
            .execute_raw(with_label(DURING, statement))
            .await?
            .rows_affected();
    }
    Ok(affected)
}

/// Decodes an event, and whether it has been erased.
fn decode(row: &QueryResult) -> Result<(Candidate, bool), DbErr> {
    // An undecodable payload is reported when the event is delivered.
    let payload = row
        .try_get::<Option<JsonText>>("", "payload")
        .unwrap_or_default();
    Ok((
        Candidate::decode(row)?,
        payload.as_ref().is_some_and(is_erased),
    ))
}

/// Builds the query for a page of all events. The payload is null unless it may have been erased.
fn retained_statement(names: &TableNames, after: i64, last: i64) -> Statement {
    let payload_text = match names.backend {
        DbBackend::Postgres => "CAST(o.payload AS text)",
        _ => "o.payload",
    };
    statement!(
        names,
        "SELECT {columns},\
         \n  CASE WHEN SUBSTR({payload_text}, 1, 11) IN ({prefixes}) THEN o.payload END AS payload\
         \nFROM {outbox_table} AS o WHERE o.sequence > {after} AND o.sequence <= {last}\
         \nORDER BY o.sequence LIMIT {limit}",
        columns = candidate_columns(names.backend),
        payload_text = Fragment::text(payload_text),
        prefixes = Fragment::list([r#"{"changed":"#, r#"{"data":{"c"#]),
        after,
        last,
        limit = inline_number(batch_size(names)),
    )
}

fn advance_statement(names: &TableNames, id: i64, token: Uuid, from: &str, to: &str) -> Statement {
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

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        retained_statement(names, 0, 9),
        advance_statement(names, 1, Uuid::nil(), "", "9"),
    ]);
}
