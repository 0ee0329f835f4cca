//! Dispatches events: adds a row to `hare_delivery` for each of an event's subscriptions, and marks
//! the event as published.
//!
//! Any number of relays can dispatch at once, and each dispatches for all subscriptions.
//!
//! Invariant: a subscription gets every matching event that commits after the subscription itself.
//! The statement that reads the events also reads the revision of the subscriptions. If that
//! differs from the revision of the relay's list, nothing is dispatched until the list has been
//! reloaded. The revision is checked again before the events are published, because a switch back
//! may have made them pending again since. If the subscriptions change faster than a relay can
//! reload them, the dispatch reads them itself, once it has locked its events.
//!
//! For that invariant, a direct relay also checks for subscriptions after each claim
//! (`relay/pipeline/ownership.rs`), and a cleanup keeps the events that one still needs
//! (`retention.rs`). It holds across a rename, a switch back and a restore, which
//! `tests/subscriptions/life_cycle/` checks against a model. A new subscription also gets the
//! dispatched events that are not due yet (`scheduled.rs`).
//!
//! Invariant: an event's rows never become visible before those of an earlier event of its key. A
//! dispatch takes the first unpublished events, whatever their state. It waits for another dispatch
//! that has locked some of them, or [skips](super::selection) whole keys. A dispatch that starts at
//! the [floor](crate::store::sql::floor) checks each key for an event below it, and starts again
//! from the front if there is one.
//!
//! On SQLite the steps run without a transaction, which would block all writers while a delivery
//! blocks the relay's thread. That is safe, because rows are added before their events are
//! published, and adding a row again has no effect.
//!
//! Tested in `tests/subscriptions/` and `tests/faults/`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use tokio::time::Instant;

use super::registry::{decode_set, list_statement, revision_query};
use super::retained::write_lock_statement;
use super::rows::{
    DeliveryKey, LockedEvent, Purpose, batch_size, candidate_columns, insert, lock_events,
};
use super::selection::{FrontEvent, Selection, locks, select};
use crate::connection::Conn;
use crate::error::Error;
use crate::event::subscription::SubscriptionSet;
use crate::store::queue::settle::unpublished;
use crate::store::queue::waiting::{DueRange, head_of_key};
use crate::store::row_security::{Command, Table, require_rows, subscriptions_are_protected};
use crate::store::run::idle::with_idle_timeout;
use crate::store::run::indexes::find_indexes;
use crate::store::run::{Store, all, with_label};
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;
use crate::store::sql::conventions::dispatched;
use crate::store::sql::floor::{Floor, QueueId};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, and_from_sequence, in_batch, inline_number, sql, statement, table_sql,
};

const DURING: &str = Purpose::Dispatch.during();

/// The number of rows after which a dispatch takes no further event.
const MAX_ROWS: usize = 10_000;

/// How long [`Store::dispatch_until`] waits before it tries a skipped event again.
const SKIP_INTERVAL: Duration = Duration::from_millis(20);

/// The settings of a dispatch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DispatchOptions {
    /// Whether to publish events, without any recipient, while the outbox has no subscription.
    pub(crate) without_subscriptions: bool,
    /// Whether to start at the floor of the outbox. A wrong floor hides events for a while.
    pub(crate) starts_at_floor: bool,
    /// Whether to read the subscriptions if the given ones are out of date, instead of giving up.
    pub(crate) follows_changes: bool,
    /// How long the transaction may be idle before the server ends it. A frozen relay would
    /// otherwise keep all others from dispatching.
    pub(crate) idle_timeout: Duration,
}

/// The result of one dispatch.
#[derive(Debug, Default)]
pub(crate) struct Dispatched {
    pub(crate) events: usize,
    /// When the list of subscriptions was found to be current, by the database's clock.
    pub(crate) confirmed_at: DateTimeUtc,
    /// The subscriptions that have new rows, from this dispatch or from a concurrent one.
    pub(crate) recipients: BTreeSet<i64>,
    /// The topics of the events that no subscription matches.
    pub(crate) unsubscribed_topics: Vec<String>,
    /// The sequence of the last event, if more events may follow it.
    pub(crate) continues_after: Option<i64>,
    /// The sequences of the first and the last event.
    range: Option<(i64, i64)>,
    /// The sequence of the first event that was left for a later dispatch.
    pub(crate) first_skipped: Option<i64>,
}

impl Store {
    /// Dispatches the next batch of events. Returns `None` if `set` is out of date.
    ///
    /// # Cancel safety
    /// If cancelled, the batch may still be dispatched.
    pub(crate) async fn dispatch(
        &self,
        set: &Arc<SubscriptionSet>,
        options: DispatchOptions,
    ) -> Result<Option<Dispatched>, Error> {
        let Some(mut total) = self.dispatch_page(set, options, None).await? else {
            return Ok(None);
        };
        // Skipped events must not keep those behind them from being dispatched.
        while total.first_skipped.is_some()
            && total.events < batch_size(&self.names) / 2
            && let Some(after) = total.continues_after
        {
            let Some(page) = self.dispatch_page(set, options, Some(after + 1)).await? else {
                return Ok(None);
            };
            total.events += page.events;
            total.recipients.extend(page.recipients);
            total.unsubscribed_topics.extend(page.unsubscribed_topics);
            total.continues_after = page.continues_after;
        }
        Ok(Some(total))
    }

    /// Dispatches one batch, from the sequence `from` or else from the front.
    async fn dispatch_page(
        &self,
        set: &Arc<SubscriptionSet>,
        options: DispatchOptions,
        from: Option<i64>,
    ) -> Result<Option<Dispatched>, Error> {
        let mut names = self.names.clone();
        if options.starts_at_floor && from.is_none() {
            names.floor = self
                .floors()
                .get(QueueId::Outbox)
                .map(Floor::without_stragglers);
        }
        let set = Arc::clone(set);
        if self.backend() == DbBackend::Sqlite && !options.follows_changes {
            let db = self.pool();
            let steps = async move { dispatch(&Conn::new(&db), &names, &set, options, from).await };
            return self.run(DURING, steps).await;
        }
        let dispatching = self.in_transaction(DURING, move |transaction| {
            Box::pin(async move {
                let conn = Conn::new(transaction);
                dispatch(&conn, &names, &set, options, from).await
            })
        });
        let dispatched = dispatching.await?;
        if let Some(dispatched) = &dispatched
            && let Some((first, last)) = dispatched.range
        {
            let mut floors = self.floors();
            floors.record_events(QueueId::Outbox, last);
            floors.include(QueueId::Outbox, [first]);
            for &id in &dispatched.recipients {
                floors.include(QueueId::Subscription(id), [first]);
            }
        }
        Ok(dispatched)
    }

    /// Dispatches the events that are in the outbox now, unless it has no subscription. It also
    /// waits for concurrent dispatches of those events. Returns the subscriptions as last read.
    pub(crate) async fn dispatch_existing(
        &self,
        idle_timeout: Duration,
    ) -> Result<Arc<SubscriptionSet>, Error> {
        let newest = self.newest_sequence().await?;
        let mut follows_changes = false;
        loop {
            let set = Arc::new(self.subscriptions().await?);
            set.require_no_switch_back()?;
            if self
                .dispatch_until(&set, newest, follows_changes, idle_timeout)
                .await?
            {
                return Ok(set);
            }
            follows_changes = true;
        }
    }

    /// Dispatches at least the events up to the sequence `last`. Returns false if `set` is out of
    /// date.
    pub(super) async fn dispatch_until(
        &self,
        set: &Arc<SubscriptionSet>,
        last: i64,
        follows_changes: bool,
        idle_timeout: Duration,
    ) -> Result<bool, Error> {
        let options = DispatchOptions {
            without_subscriptions: false,
            starts_at_floor: false,
            follows_changes,
            idle_timeout,
        };
        let mut stuck = (None, Instant::now());
        while let Some(dispatched) = self.dispatch(set, options).await? {
            if dispatched.first_skipped.is_some_and(|first| first <= last) {
                if stuck.0 != dispatched.first_skipped {
                    stuck = (dispatched.first_skipped, Instant::now());
                } else if stuck.1.elapsed() > idle_timeout {
                    let reason = "another transaction has locked a scheduled event";
                    return Err(Error::retryable(DURING, reason));
                }
                tokio::time::sleep(SKIP_INTERVAL).await;
            } else if dispatched.continues_after.is_none_or(|end| end >= last) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Runs the steps of a dispatch. Returns `None` if `set` is out of date.
async fn dispatch(
    db: &Conn<'_>,
    names: &TableNames,
    set: &SubscriptionSet,
    options: DispatchOptions,
    from: Option<i64>,
) -> Result<Option<Dispatched>, DbErr> {
    if options.follows_changes && names.backend == DbBackend::Sqlite {
        db.execute_raw(with_label(DURING, write_lock_statement(names, 0)))
            .await?;
    }
    let follows_changes = options.follows_changes && !set.list.is_empty();
    let revision = set.revision();
    let mut events = Vec::new();
    let (front, blocked_keys) = read_front(db, names, from).await?;
    let confirmed_at = front.first().map(|row| row.try_get("", "hare_now"));
    let confirmed_at = match confirmed_at.transpose()? {
        _ if follows_changes => set.read_at,
        time => time.unwrap_or_default(),
    };
    let is_protected = names.backend == DbBackend::Postgres
        && front
            .first()
            .map(|row| row.try_get("", "is_protected"))
            .transpose()?
            == Some(true);
    for row in front {
        if row.try_get::<i64>("", "revision")? != revision && !follows_changes {
            return Ok(None);
        }
        if row.try_get::<Option<i64>>("", "sequence")?.is_some() {
            events.push(FrontEvent::decode(&row)?);
        }
    }
    events.sort_unstable_by_key(|event| event.candidate.sequence);
    if events.is_empty() || (set.list.is_empty() && !options.without_subscriptions) {
        return Ok(Some(Dispatched {
            confirmed_at,
            ..Dispatched::default()
        }));
    }
    if is_protected {
        // The revision does not cover hidden subscriptions.
        let needs = [(Table::Subscription, Command::Select)];
        require_rows(*db, names, &needs).await?;
    }
    let mut plan = fan_out(&events, set);
    let blocked_keys = blocked_keys.iter().map(String::as_str).collect();
    let steps = async {
        let mut locked = HashMap::new();
        if names.backend != DbBackend::Sqlite {
            let locks = locks(names.backend, &events[..plan.length]);
            locked = lock_events(db, names, locks, Purpose::Dispatch, options.idle_timeout).await?;
        }
        if follows_changes {
            let list = with_label(DURING, list_statement(names));
            let current = decode_set(&db.query_all_raw(list).await?)?;
            if current.list.is_empty() || current.require_no_switch_back().is_err() {
                return Ok(None);
            }
            plan = fan_out(&events[..plan.length], &current);
        } else if locked.values().any(|event| event.revision != revision) {
            return Ok(None);
        }
        write(db, names, &events, blocked_keys, &locked, &plan).await
    };
    let selection = with_idle_timeout(db, options.idle_timeout, steps).await?;
    Ok(selection.map(
        |Selection {
             sequences,
             length,
             first_skipped,
         }| {
            let has_more = length < events.len() || events.len() == batch_size(names);
            let last = events[..length].last().filter(|_| has_more);
            Dispatched {
                events: sequences.len(),
                confirmed_at,
                recipients: plan.rows.iter().map(|&(id, _)| id).collect(),
                unsubscribed_topics: plan.unsubscribed_topics,
                continues_after: last.map(|event| event.candidate.sequence),
                range: sequences.first().copied().zip(sequences.last().copied()),
                first_skipped,
            }
        },
    ))
}

/// Runs [`front_statement`] from the sequence `from`, and also returns the keys that have an
/// earlier event. Without `from`, it starts at the floor, or at the front if the floor hides an
/// earlier event of one of the keys.
///
/// The check can use a later snapshot. If an earlier event has been published in between, its rows
/// are already visible.
async fn read_front(
    db: &Conn<'_>,
    names: &TableNames,
    from: Option<i64>,
) -> Result<(Vec<QueryResult>, Vec<String>), DbErr> {
    let query = |statement| db.query_all_raw(with_label(DURING, statement));
    let Some(start) = from.or(names.floor.as_ref().map(|floor| floor.from)) else {
        return Ok((query(front_statement(names, None)).await?, Vec::new()));
    };
    let names = &find_indexes(db, names).await?;
    let front = query(front_statement(names, from)).await?;
    let mut sequences = Vec::new();
    for row in &front {
        sequences.extend(row.try_get::<Option<i64>>("", "sequence")?);
    }
    if sequences.is_empty() {
        return Ok((front, Vec::new()));
    }
    let hidden = with_label(DURING, hidden_keys_statement(names, &sequences, start));
    let hidden_keys = all(db, hidden, |row| row.try_get("", "ordering_key")).await?;
    if hidden_keys.is_empty() || from.is_some() {
        return Ok((front, hidden_keys));
    }
    let mut names = names.clone();
    names.floor = None;
    Ok((query(front_statement(&names, None)).await?, Vec::new()))
}

/// Builds the query for the keys of these events that have their heads below `floor`.
fn hidden_keys_statement(names: &TableNames, sequences: &[i64], floor: i64) -> Statement {
    // The inner limit cannot remove a row. It keeps the planner from moving the lookup into the
    // subquery, where it would run for each event of a key.
    statement!(
        names,
        "SELECT k.ordering_key FROM (\
         \n  SELECT DISTINCT o.ordering_key FROM {outbox_table} AS o{by_primary}\
         \n  WHERE {is_listed} LIMIT {limit}\
         \n) AS k WHERE CASE WHEN k.ordering_key IS NOT NULL THEN ({head}) END < {floor}",
        is_listed = in_batch(names.backend, "o.sequence", sequences),
        limit = inline_number(batch_size(names)),
        head = head_of_key(names, "k.ordering_key"),
        floor,
    )
}

/// The rows that a dispatch adds.
struct FanOut {
    /// The number of events whose rows fit into one dispatch.
    length: usize,
    rows: Vec<DeliveryKey>,
    unsubscribed_topics: Vec<String>,
    /// The revision of the subscriptions.
    revision: i64,
}

fn fan_out(events: &[FrontEvent], set: &SubscriptionSet) -> FanOut {
    let mut by_topic: HashMap<&str, Vec<i64>> = HashMap::new();
    let mut length = 0;
    let mut rows = Vec::new();
    for event in events.iter().map(|event| &event.candidate) {
        let matching = by_topic
            .entry(&event.topic)
            .or_insert_with(|| set.matching(&event.topic).collect());
        let recipients = matching.iter().filter(|&&id| event.is_addressed_to(id));
        rows.extend(recipients.map(|&id| (id, event.sequence)));
        length += 1;
        if rows.len() >= MAX_ROWS {
            break;
        }
    }
    // On PostgreSQL, this keeps the rows of one claim on a few pages.
    rows.sort_unstable();
    by_topic.retain(|topic, matching| matching.is_empty() && !set.has_topic(topic));
    FanOut {
        length,
        rows,
        unsubscribed_topics: by_topic.into_keys().map(str::to_owned).collect(),
        revision: set.revision(),
    }
}

/// Inserts the rows of those of `events` that it can take, and publishes them, except for those
/// that another relay has dispatched.
///
/// On SQLite, it publishes nothing and returns `None` if the subscriptions have changed.
async fn write(
    db: &Conn<'_>,
    names: &TableNames,
    events: &[FrontEvent],
    blocked_keys: HashSet<&str>,
    locked: &HashMap<i64, LockedEvent>,
    plan: &FanOut,
) -> Result<Option<Selection>, DbErr> {
    let backend = names.backend;
    let is_sqlite = backend == DbBackend::Sqlite;
    let (events, mut rows, revision) = (&events[..plan.length], plan.rows.clone(), plan.revision);
    let is_locked = |sequence| is_sqlite || locked.contains_key(&sequence);
    let selection = select(backend, events, is_locked, blocked_keys);
    let mut pending = selection.sequences.clone();
    pending.retain(|sequence| is_sqlite || locked.get(sequence).is_some_and(|it| it.is_pending));
    rows.retain(|(_, sequence)| pending.binary_search(sequence).is_ok());
    let mut published = 0;
    for statement in write_statements(names, &pending, &rows, revision) {
        published = db
            .execute_raw(with_label(DURING, statement))
            .await?
            .rows_affected();
    }
    if is_sqlite && published == 0 {
        let query = with_label(DURING, revision_query(names).into_statement(backend));
        if all(db, query, |row| row.try_get::<i64>("", "revision")).await? != [revision] {
            return Ok(None);
        }
    }
    Ok(Some(selection))
}

/// Builds the statements that insert `rows` and then publish the events. PostgreSQL does both in
/// one round trip.
fn write_statements(
    names: &TableNames,
    sequences: &[i64],
    rows: &[DeliveryKey],
    revision: i64,
) -> Vec<Statement> {
    if sequences.is_empty() {
        return Vec::new();
    }
    let mut publish = publish(names, sequences);
    if names.backend == DbBackend::Sqlite {
        let current = revision_query(names);
        publish = sql!(
            "{publish} AND ({current}) = {revision}",
            publish,
            current,
            revision
        );
    }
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

/// Builds the query for the first unpublished events from the sequence `from`, and the revision of
/// the subscriptions. If there is no such event, it returns one row with only the revision.
///
/// MariaDB creates a temporary table [on disk](https://mariadb.com/kb/en/memory-storage-engine/) if
/// it has a text column, which triples the time of this query. On MariaDB and MySQL, the headers
/// are therefore read last, and the result is not sorted. Tested in `tests/subscriptions/cost.rs`.
fn front_statement(names: &TableNames, from: Option<i64>) -> Statement {
    let limit = inline_number(batch_size(names));
    let (columns, template) = match names.backend {
        DbBackend::MySql => (
            sql!(
                "o.sequence, o.id, o.topic, INSTR(o.headers, '{header}') > 0 AS is_addressed",
                header = Fragment::text(BACKFILL_HEADER),
            ),
            "SELECT r.revision, {now} AS hare_now, f.sequence, f.id, f.topic, f.ordering_key, f.has_due_time,\
             \n  CASE WHEN f.is_addressed THEN (SELECT o.headers FROM {outbox_table} AS o{by_primary} WHERE o.sequence = f.sequence) END AS headers\
             \nFROM ({revision}) AS r LEFT JOIN (\n  {ranges}\n  ORDER BY sequence LIMIT {limit}\n) AS f ON 1 = 1",
        ),
        backend => (
            candidate_columns(backend),
            "SELECT r.revision, {now} AS hare_now, f.sequence, f.id, f.topic, f.headers, f.ordering_key, f.has_due_time{is_protected}\
             \nFROM ({revision}) AS r LEFT JOIN (\n  {ranges}\n) AS f ON 1 = 1{with_cached_plan}\
             \nORDER BY f.sequence LIMIT {limit}",
        ),
    };
    let range = |source: &'static str, order: Fragment| {
        table_sql!(
            names,
            "SELECT * FROM (SELECT {columns}, o.ordering_key, o.next_attempt_at IS NOT NULL AS has_due_time\
             \n    FROM {source}\n    ORDER BY {order} LIMIT {limit}) AS w",
            columns,
            source = table_sql!(
                names,
                source,
                is_immediate = DueRange::Immediate.condition(names),
                from = and_from_sequence(names.backend, from),
            ),
            order,
            limit,
        )
    };
    let immediate = "{outbox_table} AS o{in_queue_order}\
        \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_immediate}{from}";
    let scheduled = match names.backend {
        // The inner order selects the index of pending events. With statistics of an idle outbox,
        // PostgreSQL would otherwise read all unpublished events from the lane index.
        DbBackend::Postgres => {
            "(SELECT o.* FROM {outbox_table} AS o{in_queue_order}\
             \n      WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NOT NULL{from}\
             \n      ORDER BY o.next_attempt_at, o.sequence OFFSET 0) AS o"
        }
        _ => {
            "{outbox_table} AS o{in_queue_order}\
             \n    WHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NOT NULL{from}"
        }
    };
    let dead = match names.backend {
        DbBackend::MySql => {
            "{outbox_table} AS o{in_queue_order} WHERE o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL{from}"
        }
        // `num_nulls` leaves only the index of dead letters. For an outbox without statistics,
        // PostgreSQL assumes that `IS NOT NULL` matches most rows, and would scan the table and
        // JIT-compile every dispatch. It assumes that a range matches few.
        DbBackend::Postgres => {
            "(SELECT o.* FROM {outbox_table} AS o{in_queue_order}\
             \n      WHERE o.dead_lettered_at BETWEEN '-infinity' AND 'infinity' AND num_nulls(o.published_at) = 1{from}\
             \n      ORDER BY o.dead_lettered_at OFFSET 0) AS o"
        }
        _ => {
            "{outbox_table} AS o WHERE o.dead_lettered_at IS NOT NULL AND CASE WHEN o.published_at IS NULL THEN true END{from}"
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
    let is_protected = match names.backend {
        DbBackend::Postgres => sql!(
            ", {it} AS is_protected",
            it = subscriptions_are_protected(names)
        ),
        _ => Fragment::default(),
    };
    statement!(
        names,
        template,
        is_protected,
        revision = revision_query(names),
        ranges = Fragment::joined("\n  UNION ALL\n  ", ranges),
        limit,
    )
}

fn publish(names: &TableNames, sequences: &[i64]) -> Fragment {
    table_sql!(
        names,
        "UPDATE {outbox_table}{by_primary} SET published_at = {now}{elapsed}, leased_by = {marker}, lease_token = NULL, lease_until = NULL,\
         \n  claims = 0, dead_lettered_at = NULL, releases_key = {no}\
         \nWHERE {is_listed} AND {unpublished}",
        // PostgreSQL's `now()` is the transaction's start, which can precede an event's commit.
        elapsed = Fragment::text(match names.backend {
            DbBackend::Postgres => " + (statement_timestamp() - now())",
            _ => "",
        }),
        marker = dispatched::MARKER,
        no = false,
        is_listed = in_batch(names.backend, "sequence", sequences),
        unpublished = unpublished(names.backend),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| [
        vec![
            front_statement(names, None),
            hidden_keys_statement(names, &[8, 10], 7)
        ],
        write_statements(names, &[1, 3], &[(7, 1)], 5)
    ]
    .concat());
}
