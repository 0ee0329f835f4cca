//! Finds the events that a subscription has yet to handle, for a caller that waits for them.
//!
//! Invariant: one statement reads the outbox, the queue and the subscription's revision. An event
//! that a relay dispatches meanwhile is therefore in one of the two tables. Tested in
//! `tests/subscriptions/waiting.rs`.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use super::due_later::time;
use crate::error::Error;
use crate::event::subscription::SubscriptionRef;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::is_pending;
use crate::store::queue::waiting::{DueRange, has_been_due};
use crate::store::run::{Store, model};
use crate::store::sql::conventions::subscription::has_start_failed;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_all_filters, and_topics};
use crate::store::sql::{Fragment, sql, statement, table_sql, unindexed};
use crate::store::write::not_before;

/// Selects the events that a caller waits for.
#[derive(Clone)]
pub(crate) struct Awaited {
    pub(crate) subscription: SubscriptionRef,
    /// The subscription's topics, which select its undispatched events.
    pub(crate) subscribed: TopicFilter,
    /// Each of these filters must include an event's topic.
    pub(crate) filters: Vec<TopicFilter>,
    pub(crate) last_sequence: i64,
    /// Events that were scheduled for a later time are left out.
    pub(crate) due_by: DateTimeUtc,
}

/// One awaited event of each state, if there is any.
#[derive(FromQueryResult)]
pub(crate) struct Unhandled {
    /// The subscription's revision, or `None` if it has been removed.
    pub(crate) revision: Option<i64>,
    lease_token: Option<Uuid>,
    pub(crate) dead_letter: Option<Uuid>,
    pub(crate) pending: Option<Uuid>,
}

impl Unhandled {
    pub(crate) fn has_start_failed(&self) -> bool {
        has_start_failed(self.lease_token)
    }
}

impl Store {
    /// Looks for awaited events in the outbox and in the subscription's queue. Takes no locks.
    pub(crate) async fn find_unhandled(&self, awaited: &Awaited) -> Result<Unhandled, Error> {
        let statement = unhandled_statement(&self.names, awaited);
        self.one("looking for unhandled events", statement, model)
            .await
    }
}

fn unhandled_statement(names: &TableNames, awaited: &Awaited) -> Statement {
    let (mut queue, mut outbox) = (names.clone(), names.clone());
    (queue.subscription, outbox.subscription) = (Some(awaited.subscription.clone()), None);
    let subscribed = and_topics(names.backend, "o.", &awaited.subscribed);
    // The queue comes first, because the outbox can have a backlog of other topics to skip.
    let tables = [(queue, Fragment::default()), (outbox, subscribed)];
    let searches = tables.map(|(names, topics)| searches(&names, awaited, &topics));
    let (dead, pending): (Vec<_>, Vec<_>) = searches.into_iter().unzip();
    statement!(
        names,
        "SELECT (SELECT s.revision FROM {subscription_table} AS s WHERE s.id = {id}) AS revision,\
         \n(SELECT s.lease_token FROM {subscription_table} AS s WHERE s.id = {id}) AS lease_token,\
         \nCOALESCE({dead}) AS dead_letter,\nCOALESCE({pending}) AS pending",
        id = awaited.subscription.id,
        dead = Fragment::joined(",", dead),
        pending = Fragment::joined(",", pending),
    )
}

/// Returns the subqueries for an awaited dead letter of one table, and those for a pending event.
/// Each reads one range of an index, up to the first match.
fn searches(names: &TableNames, awaited: &Awaited, topics: &Fragment) -> (Fragment, Fragment) {
    let (backend, last) = (names.backend, awaited.last_sequence);
    let first = |range: Fragment, filter: Fragment, order: Fragment| {
        table_sql!(
            names,
            "\n  (SELECT o.id FROM {table} AS o{by_state}{in_queue_order}\
             \n    WHERE {o_scope}{range} AND {filter}{topics}{filters}\
             \n    ORDER BY {order} LIMIT 1)",
            range,
            filter = unindexed(backend, &filter),
            topics,
            filters = and_all_filters(backend, &awaited.filters),
            order,
        )
    };
    let dead = first(
        sql!("o.dead_lettered_at IS NOT NULL"),
        sql!("o.published_at IS NULL AND o.sequence <= {last}", last),
        sql!("o.dead_lettered_at"),
    );
    let is_pending = is_pending("o.");
    let immediate = first(
        sql!(
            "{is_pending} AND {range} AND o.sequence <= {last}",
            is_pending,
            range = DueRange::Immediate.condition(names),
            last,
        ),
        sql!("true"),
        DueRange::Immediate.order(backend),
    );
    // Unparking and retries move a row's due time past `due_by`, so the subquery reads the original
    // one from the outbox. Without it, a stream of reminders could keep the wait from ending.
    // `IS TRUE` skips the subquery for an event that is not due, whose condition is null.
    let is_awaited = table_sql!(
        names,
        "o.sequence <= {last} AND {has_been_due} IS TRUE\
         \n      AND (SELECT w.next_attempt_at > {due_by} AND {scheduled_for} > {due_by}\
         \n        FROM {outbox_table} AS w{by_primary} WHERE w.sequence = o.sequence) IS NOT TRUE",
        last,
        has_been_due = has_been_due(names, "o"),
        due_by = time(names, awaited.due_by),
        scheduled_for = not_before::expression(backend, "w"),
    );
    let range = sql!("{is_pending} AND o.next_attempt_at IS NOT NULL", is_pending);
    let timed = first(range, is_awaited, DueRange::Scheduled.order(backend));
    (dead, Fragment::joined(",", [immediate, timed]))
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let awaited = Awaited {
            subscription: SubscriptionRef {
                id: 1,
                name: "mail".into(),
            },
            subscribed: TopicFilter::of_patterns(&["a"], &[]),
            filters: Vec::new(),
            last_sequence: 9,
            due_by: DateTimeUtc::UNIX_EPOCH,
        };
        vec![unhandled_statement(names, &awaited)]
    });
}
