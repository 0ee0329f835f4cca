//! Dispatches events: adds a row to `hare_delivery` for each of an event's subscriptions, and marks
//! the event as published.
//!
//! Any number of relays can dispatch at once, and each dispatches for all subscriptions.
//!
//! Invariant: a subscription gets every matching event that commits after the subscription itself.
//! The statement that reads the events also reads the revision of the subscriptions. If that
//! differs from the revision of the relay's list, nothing is dispatched until the list has been
//! reloaded.
//!
//! Invariant: an event's rows never become visible before those of an earlier event of its key. A
//! dispatch takes the first unpublished events, whatever their state, and skips none. It waits for
//! another dispatch that has locked some of them.
//!
//! On SQLite the steps run without a transaction, which would block all writers while a delivery
//! blocks the relay's thread. That is safe, because rows are added before their events are
//! published, and adding a row again has no effect.
//!
//! Tested in `tests/it/subscriptions/` and `tests/faults/`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::registry::revision_query;
use super::rows::{
    Candidate, DeliveryKey, Purpose, batch_size, candidate_columns, insert, lock_statement,
    with_idle_timeout,
};
use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::store::run::{Store, all, sequence, with_label};
use crate::store::settle::unpublished;
use crate::store::sql::{Fragment, in_sequences, inline_number, sql, statement, table_sql};
use crate::store::table::TableNames;
use crate::store::waiting::DueRange;

const DURING: &str = "dispatching events";

/// The `leased_by` of a dispatched event. A relay without subscriptions leaves that column null.
pub(in crate::store) const DISPATCHED_MARKER: &str = "hare:dispatched";

/// The number of rows after which a dispatch takes no further event.
const MAX_ROWS: usize = 10_000;

/// The settings of a dispatch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DispatchOptions {
    /// Whether to dispatch events, to nobody, while the outbox has no subscription at all.
    pub(crate) without_subscriptions: bool,
    /// How long the transaction may be idle before the server ends it. A frozen relay would
    /// otherwise keep all others from dispatching.
    pub(crate) idle_timeout: Duration,
}

/// The result of one dispatch.
#[derive(Debug, Default)]
pub(crate) struct Dispatched {
    pub(crate) events: usize,
    /// The subscriptions that have new rows, from this dispatch or from a concurrent one.
    pub(crate) recipients: BTreeSet<i64>,
    /// The sequence of the last event, if more events may follow it.
    pub(crate) continues_after: Option<i64>,
}

impl Store {
    /// Dispatches the next batch of events. Replaces `set` first if it is out of date.
    ///
    /// # Cancel safety
    /// If cancelled, the batch may still be dispatched.
    pub(crate) async fn dispatch(
        &self,
        set: &mut Arc<SubscriptionSet>,
        options: DispatchOptions,
    ) -> Result<Dispatched, Error> {
        loop {
            let names = self.names.clone();
            let cached = Arc::clone(set);
            let dispatched = if self.backend() == DbBackend::Sqlite {
                let db = self.pool();
                let steps = async move { dispatch(&db, &names, &cached, options).await };
                self.run(DURING, steps).await?
            } else {
                self.in_transaction(DURING, move |transaction| {
                    Box::pin(async move { dispatch(transaction, &names, &cached, options).await })
                })
                .await?
            };
            match dispatched {
                Some(dispatched) => return Ok(dispatched),
                None => *set = Arc::new(self.subscriptions().await?),
            }
        }
    }

    /// Dispatches the events that are in the outbox now, unless it has no subscription. It also
    /// waits for concurrent dispatches of those events.
    pub(crate) async fn dispatch_existing(&self, idle_timeout: Duration) -> Result<(), Error> {
        let options = DispatchOptions {
            without_subscriptions: false,
            idle_timeout,
        };
        let newest = self.newest_sequence().await?;
        let mut set = Arc::default();
        loop {
            let dispatched = self.dispatch(&mut set, options).await?;
            if dispatched.continues_after.is_none_or(|last| last >= newest) {
                return Ok(());
            }
        }
    }
}

/// Runs the steps of a dispatch. Returns `None` if `set` is out of date.
async fn dispatch(
    db: &impl ConnectionTrait,
    names: &TableNames,
    set: &SubscriptionSet,
    options: DispatchOptions,
) -> Result<Option<Dispatched>, DbErr> {
    let mut events = Vec::new();
    for row in db
        .query_all_raw(with_label(DURING, front_statement(names)))
        .await?
    {
        if row.try_get::<i64>("", "revision")? != set.revision() {
            return Ok(None);
        }
        if row.try_get::<Option<i64>>("", "sequence")?.is_some() {
            events.push(Candidate::decode(&row)?);
        }
    }
    if events.is_empty() || (set.0.is_empty() && !options.without_subscriptions) {
        return Ok(Some(Dispatched::default()));
    }
    let (sequences, rows) = fan_out(&events, set);
    let has_more = sequences.len() < events.len() || events.len() == batch_size(names);
    let dispatched = Dispatched {
        events: sequences.len(),
        recipients: rows.iter().map(|&(id, _)| id).collect(),
        continues_after: sequences.last().copied().filter(|_| has_more),
    };
    let write = write(db, names, sequences, rows, options.idle_timeout);
    with_idle_timeout(db, options.idle_timeout, write).await?;
    Ok(Some(dispatched))
}

/// Returns the sequences of the first events whose rows fit into one dispatch, and those rows.
fn fan_out(events: &[Candidate], set: &SubscriptionSet) -> (Vec<i64>, Vec<DeliveryKey>) {
    let mut by_topic: HashMap<&str, Vec<i64>> = HashMap::new();
    let mut sequences = Vec::new();
    let mut rows = Vec::new();
    for event in events {
        let matching = by_topic
            .entry(&event.topic)
            .or_insert_with(|| set.matching(&event.topic).collect());
        let recipients = matching.iter().filter(|&&id| event.is_addressed_to(id));
        rows.extend(recipients.map(|&id| (id, event.sequence)));
        sequences.push(event.sequence);
        if rows.len() >= MAX_ROWS {
            break;
        }
    }
    // On PostgreSQL, this keeps the rows of one claim on a few pages.
    rows.sort_unstable();
    (sequences, rows)
}

/// Inserts `rows` and publishes the events, except for those that another relay has dispatched.
async fn write(
    db: &impl ConnectionTrait,
    names: &TableNames,
    mut sequences: Vec<i64>,
    mut rows: Vec<DeliveryKey>,
    idle_timeout: Duration,
) -> Result<(), DbErr> {
    if names.backend != DbBackend::Sqlite {
        let lock = with_label(
            DURING,
            lock_statement(names, &sequences, Purpose::Dispatch, idle_timeout),
        );
        let read = |row: &QueryResult| Ok((sequence(row)?, row.try_get::<bool>("", "is_pending")?));
        let locked = all(db, lock, read).await?.into_iter();
        let pending: HashSet<i64> = locked
            .filter_map(|(sequence, is_pending)| is_pending.then_some(sequence))
            .collect();
        sequences.retain(|sequence| pending.contains(sequence));
        rows.retain(|(_, sequence)| pending.contains(sequence));
    }
    for statement in write_statements(names, &sequences, &rows) {
        db.execute_raw(with_label(DURING, statement)).await?;
    }
    Ok(())
}

/// Builds the statements that insert `rows` and then publish the events. PostgreSQL does both in
/// one round trip.
fn write_statements(names: &TableNames, sequences: &[i64], rows: &[DeliveryKey]) -> Vec<Statement> {
    if sequences.is_empty() {
        return Vec::new();
    }
    let publish = publish(names, sequences);
    let insert = (!rows.is_empty()).then(|| insert(names, rows, Purpose::Dispatch));
    let parts = match insert {
        None => vec![publish],
        Some(insert) if names.backend == DbBackend::Postgres => {
            vec![sql!(
                "WITH inserted AS (\n{insert}\n)\n{publish}",
                insert,
                publish
            )]
        }
        Some(insert) => vec![insert, publish],
    };
    Vec::from_iter(
        parts
            .into_iter()
            .map(|part| part.into_statement(names.backend)),
    )
}

/// Builds the query for the first unpublished events, and the revision of the subscriptions. If
/// there is no such event, it returns one row with only the revision.
fn front_statement(names: &TableNames) -> Statement {
    let limit = inline_number(batch_size(names));
    let range = |source: &str, order: Fragment| {
        table_sql!(
            names,
            "SELECT * FROM (SELECT {columns}\n    FROM {source}\n    ORDER BY {order} LIMIT {limit}) AS w",
            columns = candidate_columns(names.backend),
            source = table_sql!(
                names,
                source,
                is_immediate = DueRange::Immediate.condition(names)
            ),
            order,
            limit,
        )
    };
    let immediate = "{outbox_table} AS o{in_queue_order}\
        \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_immediate}";
    let scheduled = match names.backend {
        // The inner order selects the index of pending events. With statistics of an idle outbox,
        // PostgreSQL would otherwise read all unpublished events from the lane index.
        DbBackend::Postgres => {
            "(SELECT o.* FROM {outbox_table} AS o{in_queue_order}\
             \n      WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NOT NULL\
             \n      ORDER BY o.next_attempt_at, o.sequence OFFSET 0) AS o"
        }
        _ => {
            "{outbox_table} AS o{no_primary}\
             \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NOT NULL"
        }
    };
    let dead = match names.backend {
        DbBackend::MySql => {
            "{outbox_table} AS o{no_primary} WHERE o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL"
        }
        // The `CASE` leaves only the index of dead letters. Without the inner order, PostgreSQL
        // would scan an outbox that has no statistics yet.
        DbBackend::Postgres => {
            "(SELECT o.* FROM {outbox_table} AS o{in_queue_order}\
             \n      WHERE o.dead_lettered_at IS NOT NULL AND CASE WHEN o.published_at IS NULL THEN true END\
             \n      ORDER BY o.dead_lettered_at OFFSET 0) AS o"
        }
        _ => {
            "{outbox_table} AS o WHERE o.dead_lettered_at IS NOT NULL AND CASE WHEN o.published_at IS NULL THEN true END"
        }
    };
    // No index has the last two ranges in sequence order. They are normally empty, because events
    // are dispatched without regard to their due time. `+ 0` rules out a scan of the primary key.
    let sorted = || Fragment::text("o.sequence + 0");
    let ranges = [
        range(immediate, DueRange::Immediate.order(names.backend)),
        range(scheduled, sorted()),
        range(dead, sorted()),
    ];
    statement!(
        names,
        "SELECT r.revision, f.sequence, f.id, f.topic, f.headers\
         \nFROM ({revision}) AS r LEFT JOIN (\n  {ranges}\n) AS f ON 1 = 1\
         \nORDER BY f.sequence LIMIT {limit}",
        revision = revision_query(names),
        ranges = Fragment::joined("\n  UNION ALL\n  ", ranges),
        limit,
    )
}

fn publish(names: &TableNames, sequences: &[i64]) -> Fragment {
    table_sql!(
        names,
        "UPDATE {outbox_table}{by_primary} SET published_at = {now}, leased_by = {marker}, lease_token = NULL, lease_until = NULL,\
         \n  claims = 0, dead_lettered_at = NULL, releases_key = {no}\
         \nWHERE {is_listed} AND {unpublished}",
        marker = DISPATCHED_MARKER,
        no = false,
        is_listed = in_sequences(names.backend, "sequence", sequences),
        unpublished = unpublished(names.backend),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| [
        vec![front_statement(names)],
        write_statements(names, &[1, 3], &[(7, 1)])
    ]
    .concat());
}
