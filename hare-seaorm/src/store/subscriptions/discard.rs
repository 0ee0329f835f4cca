//! Deletes the pending events and dead letters of a subscription from `hare_delivery`.

use std::time::Duration;

use sea_orm::Statement;

use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::queue::settle::delete_clause;
use crate::store::run::{Store, sequence};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{
    Fragment, in_sequences, max_list_len, number, statement, table_sql, unindexed,
};

const DURING: &str = "discarding a subscription's events";

/// The interval between checks of the events in flight.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How many batches in a row may delete nothing. A relay can claim all rows of a batch first, but a
/// trigger or a row security policy could keep them forever.
const MAX_EMPTY_BATCHES: usize = 10;

/// What happens to the events that a relay has leased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlight {
    /// They are deleted only if they are still undelivered when their leases end.
    Wait,
    /// They are deleted at once, although the relay may still send them.
    Discard,
}

impl Store {
    /// Deletes the undelivered rows of `topics` from this store's subscription, in batches. Returns
    /// their number. The events stay in the outbox.
    pub(crate) async fn discard_undelivered(
        &self,
        topics: &TopicFilter,
        in_flight: InFlight,
    ) -> Result<u64, Error> {
        self.take_undelivered(topics, in_flight, &|_| Vec::new())
            .await
    }

    /// Like [`discard_undelivered`](Self::discard_undelivered). The statements of `prepare` run
    /// before the `DELETE` of each batch of sequences, and [guard](Self::execute_guarded) it.
    pub(super) async fn take_undelivered(
        &self,
        topics: &TopicFilter,
        in_flight: InFlight,
        prepare: &(dyn Fn(&[i64]) -> Vec<Statement> + Sync),
    ) -> Result<u64, Error> {
        assert!(self.subscription().is_some(), "not a subscription's store");
        let names = &self.names;
        let mut total = 0;
        let mut empty_batches = 0;
        while empty_batches < MAX_EMPTY_BATCHES {
            let statement = undelivered_statement(names, topics, in_flight);
            let mut sequences = self.all(DURING, statement, sequence).await?;
            if sequences.is_empty() {
                let remaining = undelivered_statement(names, topics, InFlight::Discard);
                if !self.exists(DURING, remaining).await? {
                    return Ok(total);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            sequences.sort_unstable();
            let mut statements = prepare(&sequences);
            statements.push(discard_statement(names, &sequences, in_flight));
            let deleted = self.execute_guarded(DURING, statements).await?;
            total += deleted;
            empty_batches = if deleted == 0 { empty_batches + 1 } else { 0 };
        }
        Err(Error::Retryable {
            what: DURING,
            reason: "other sessions keep changing the rows, or they cannot be deleted".to_owned(),
            source: None,
        })
    }
}

/// Returns the condition that a row may be deleted now.
fn is_discardable(names: &TableNames, in_flight: InFlight) -> Fragment {
    let template = match in_flight {
        InFlight::Wait => "published_at IS NULL AND (lease_until IS NULL OR lease_until < {now})",
        InFlight::Discard => "published_at IS NULL",
    };
    table_sql!(names, template)
}

fn undelivered_statement(
    names: &TableNames,
    topics: &TopicFilter,
    in_flight: InFlight,
) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}{is_discardable}{topics} LIMIT {limit}",
        is_discardable = is_discardable(names, in_flight),
        topics = and_topics(names.backend, "o.", topics),
        limit = number(max_list_len(names.backend)),
    )
}

fn discard_statement(names: &TableNames, sequences: &[i64], in_flight: InFlight) -> Statement {
    let (delete, prefix) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{is_listed} AND {is_discardable}",
        delete,
        is_listed = in_sequences(names.backend, &format!("{prefix}sequence"), sequences),
        is_discardable = unindexed(names.backend, &is_discardable(names, in_flight)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        undelivered_statement(names, &TopicFilter::default(), InFlight::Wait),
        discard_statement(names, &[1, 3], InFlight::Wait),
    ]);
}
