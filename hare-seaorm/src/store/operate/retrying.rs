//! Lists retrying events, and turns them into dead letters on behalf of an operator.
//!
//! Invariant: a leased event never becomes a dead letter. The `UPDATE` checks the lease under the
//! row's lock, and a claim rechecks `dead_lettered_at` under the same lock.
//!
//! Invariant: the `UPDATE` clears the token of an expired lease. To that lease's relay, the row
//! looks as if another relay had taken it over and failed its last attempt.
//!
//! The dead letter keeps holding its ordering key, so no event becomes claimable. Nothing needs to
//! be unparked, and no [floor](crate::store::sql::floor) needs to be lowered.
//!
//! Tested in `tests/relay/retrying.rs`.

use std::slice;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use super::dead_letters::{
    FailedEvent, FailedEventFilter, FailureState, is_one_of, page_statement,
};
use crate::error::Error;
use crate::event::failure::WatchedSubscription;
use crate::event::retrying::RetryingEvent;
use crate::store::queue::failure_events::{MAX_FAILURE_EVENTS, OnRejection};
use crate::store::queue::settle::CLEAR_LEASE;
use crate::store::run::Store;
use crate::store::sql::conventions::parked::is_parked_until;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement, table_sql};

impl Store {
    /// Returns the first `limit` matching events with a sequence above `after`, in sequence order.
    /// Takes no locks.
    pub(crate) async fn list_retrying(
        &self,
        filter: &FailedEventFilter,
        after: i64,
        limit: u64,
    ) -> Result<Vec<RetryingEvent>, Error> {
        if filter.matches_nothing() {
            return Ok(Vec::new());
        }
        let limit = self.page_limit(limit).await?;
        let statement = list_statement(&self.names, filter, after, limit);
        let mut page = self
            .all("listing retrying events", statement, read_retrying)
            .await?;
        if let Some(name) = self.subscription_name() {
            for event in &mut page {
                event.subscription = Some(name.to_owned());
            }
        }
        Ok(page)
    }

    /// Turns each of `events` that is still retrying and is not leased into a dead letter, and
    /// returns their number. They keep their `attempts` and `last_error`. If this queue is
    /// `watched`, they get failure events.
    pub(crate) async fn dead_letter(
        &self,
        events: &[FailedEvent],
        watched: Option<&WatchedSubscription>,
    ) -> Result<u64, Error> {
        let (mut plain, mut reported) = (Vec::new(), Vec::new());
        for event in events {
            // An operator's decision continues no loop, so the depth starts again.
            match watched
                .and_then(|it| it.failure_of(event.sequence, Some(event.id), &event.topic, 0))
            {
                Some(failure) => reported.push((slice::from_ref(event), failure)),
                None => plain.push(event.clone()),
            }
        }
        let update = |events| dead_letter_statement(&self.names, events);
        let mut total = 0;
        if !plain.is_empty() {
            total += self
                .execute("dead-lettering events", update(&plain))
                .await?;
        }
        for chunk in reported.chunks(MAX_FAILURE_EVENTS) {
            let updates = chunk
                .iter()
                .map(|(event, failure)| (update(event), failure));
            let recorded = self.dead_letter_with_events(updates.collect(), OnRejection::Fail);
            total += recorded.await?.len() as u64;
        }
        Ok(total)
    }
}

fn read_retrying(row: &QueryResult) -> Result<RetryingEvent, DbErr> {
    let now: DateTimeUtc = row.try_get("", "hare_now")?;
    let next_attempt_at: Option<DateTimeUtc> = row.try_get("", "next_attempt_at")?;
    let lease_until: Option<DateTimeUtc> = row.try_get("", "lease_until")?;
    Ok(RetryingEvent {
        subscription: row.try_get("", "subscription").ok(),
        sequence: row.try_get("", "sequence")?,
        id: row.try_get("", "id")?,
        topic: row.try_get("", "topic")?,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        attempts: row.try_get("", "attempts")?,
        last_error: row.try_get("", "last_error")?,
        next_attempt_at: next_attempt_at.filter(|&time| !is_parked_until(time)),
        is_leased: lease_until.is_some_and(|until| until >= now),
    })
}

fn list_statement(
    names: &TableNames,
    filter: &FailedEventFilter,
    after: i64,
    limit: u64,
) -> Statement {
    let columns = table_sql!(
        names,
        "o.sequence, o.id, o.topic, o.ordering_key, o.created_at, o.attempts, o.last_error,\
         \n  o.next_attempt_at, o.lease_until, {now} AS hare_now",
    );
    page_statement(names, &columns, filter, after, limit)
}

fn dead_letter_statement(names: &TableNames, events: &[FailedEvent]) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET dead_lettered_at = {now}, next_attempt_at = NULL,\
         \n  releases_key = {no}, claims = 0, {clear_lease}\
         \nWHERE {scope}{named} AND (lease_until IS NULL OR lease_until < {now})",
        no = false,
        clear_lease = Fragment::text(CLEAR_LEASE),
        named = is_one_of(names, "", FailureState::Retrying, events),
    )
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let filter = FailedEventFilter {
            state: FailureState::Retrying,
            ..FailedEventFilter::default()
        };
        let events = [1, 2].map(|sequence| FailedEvent {
            sequence,
            id: Uuid::nil(),
            topic: "shop.order".to_owned(),
        });
        vec![
            list_statement(names, &filter, 7, 100),
            dead_letter_statement(names, &events),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
