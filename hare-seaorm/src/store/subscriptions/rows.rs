//! Adds rows to `hare_delivery`, for a dispatch or for a subscription's retained events.

use std::collections::HashMap;
use std::time::Duration;

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use super::registry::revision_query;
use crate::store::queue::waiting::is_scheduled;
use crate::store::run::{all, model, sequence, with_label};
use crate::store::sql::conventions::backfill::{BACKFILL_HEADER, backfill_recipient};
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::{TableNames, json_contains, json_text};
use crate::store::sql::{Fragment, in_sequences, max_list_len, sql, table_sql, unindexed};

/// The maximum number of events in one transaction.
const MAX_EVENTS: usize = 1_000;

/// The columns of `hare_delivery` that a dispatch sets, apart from its key, and their values for
/// the event `o`. A dead letter stays one, and a delayed event keeps its due time. A backoff ends,
/// because it concerned the delivery of a direct relay.
const COPIED_COLUMNS: [(&str, &str); 10] = [
    ("topic", "o.topic"),
    ("ordering_key", "o.ordering_key"),
    ("created_at", "o.created_at"),
    ("max_attempts", "o.max_attempts"),
    (
        "next_attempt_at",
        "CASE WHEN {postponed} THEN NULL ELSE NULLIF(o.next_attempt_at, {parked}) END",
    ),
    ("dead_lettered_at", "o.dead_lettered_at"),
    ("releases_key", "o.releases_key"),
    (
        "attempts",
        "CASE WHEN o.dead_lettered_at IS NULL THEN 0 ELSE o.attempts END",
    ),
    (
        "last_error",
        "CASE WHEN o.dead_lettered_at IS NOT NULL THEN o.last_error END",
    ),
    ("id", "o.id"),
];

/// Why rows are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Dispatch,
    /// A new subscription gets events that may already have been dispatched.
    Retained,
}

impl Purpose {
    /// Returns the label of its statements.
    pub(super) const fn during(self) -> &'static str {
        match self {
            Self::Dispatch => "dispatching events",
            Self::Retained => "copying retained events",
        }
    }
}

/// An event, with the columns that determine its subscriptions.
pub(super) struct Candidate {
    pub(super) sequence: i64,
    pub(super) topic: String,
    /// The only subscription that receives the event, if it belongs to a backfill.
    recipient: Option<i64>,
}

impl Candidate {
    pub(super) fn decode(row: &QueryResult) -> Result<Self, DbErr> {
        let recipient = match row.try_get::<Option<String>>("", "headers")? {
            Some(headers) => backfill_recipient(&headers, row.try_get::<Uuid>("", "id")?),
            None => None,
        };
        Ok(Self {
            sequence: sequence(row)?,
            topic: row.try_get("", "topic")?,
            recipient,
        })
    }

    pub(super) fn is_addressed_to(&self, subscription_id: i64) -> bool {
        self.recipient.is_none_or(|id| id == subscription_id)
    }
}

/// The key of a row in `hare_delivery`: the id of its subscription and the sequence of its event.
pub(super) type DeliveryKey = (i64, i64);

pub(super) fn batch_size(names: &TableNames) -> usize {
    MAX_EVENTS.min(max_list_len(names.backend))
}

/// Returns the columns of a [`Candidate`] for the event `o`. The headers are null unless they may
/// address the event to a subscription.
pub(super) fn candidate_columns(backend: DbBackend) -> Fragment {
    sql!(
        "o.sequence, o.id, o.topic,\n    CASE WHEN {has_header} THEN {headers} END AS headers",
        has_header = json_contains(backend, "headers", BACKFILL_HEADER),
        headers = json_text(backend, "headers"),
    )
}

/// The state of an event after it has been locked.
#[derive(FromQueryResult)]
pub(super) struct LockedEvent {
    pub(super) sequence: i64,
    pub(super) is_pending: bool,
    /// The revision of the subscriptions.
    pub(super) revision: i64,
}

/// Locks at least the first of `sequences`, which are in ascending order, and truncates the list
/// before the first event that it could not lock. Not for SQLite.
pub(super) async fn lock_first_events(
    db: &impl ConnectionTrait,
    names: &TableNames,
    sequences: &mut Vec<i64>,
    idle_timeout: Duration,
) -> Result<(), DbErr> {
    let is_listed = |sequences| in_sequences(names.backend, "o.sequence", sequences);
    let (first, rest) = sequences.split_at(1);
    let (awaited, attempted) = match names.backend {
        _ if rest.is_empty() => (is_listed(first), None),
        DbBackend::MySql => (is_listed(first), Some(is_listed(rest))),
        _ => {
            let is_awaited = sql!(
                "o.sequence = {first} OR o.next_attempt_at IS NULL",
                first = first[0]
            );
            let select = |template: &'static str| {
                let condition = unindexed(names.backend, &sql!(template, is_awaited));
                Fragment::joined(" AND ", [is_listed(sequences), condition])
            };
            (select("{is_awaited}"), Some(select("NOT ({is_awaited})")))
        }
    };
    let locks = Locks {
        awaited: Some(awaited),
        attempted,
    };
    let locked = lock_events(db, names, locks, Purpose::Retained, idle_timeout).await?;
    let locked = rest.iter().take_while(|it| locked.contains_key(it));
    sequences.truncate(1 + locked.count());
    Ok(())
}

/// The conditions on the events `o` to lock.
///
/// A relay must not wait for a writer while it holds a lock, or it could deadlock that writer. A
/// [cancellation](crate::store::schedule) locks an event that has a due time. On MariaDB and MySQL,
/// a writer that repeats an idempotency key
/// [locks any event](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html).
pub(super) struct Locks {
    /// The events to wait for, which are locked first.
    pub(super) awaited: Option<Fragment>,
    /// The events to skip if they are locked.
    pub(super) attempted: Option<Fragment>,
}

/// Locks events, and returns them by sequence. Not for SQLite.
pub(super) async fn lock_events(
    db: &impl ConnectionTrait,
    names: &TableNames,
    locks: Locks,
    purpose: Purpose,
    idle_timeout: Duration,
) -> Result<HashMap<i64, LockedEvent>, DbErr> {
    let mut locked = HashMap::new();
    for statement in lock_statements(names, locks, purpose, idle_timeout) {
        let statement = with_label(purpose.during(), statement);
        let events = all(db, statement, model::<LockedEvent>).await?;
        locked.extend(events.into_iter().map(|event| (event.sequence, event)));
    }
    Ok(locked)
}

/// Builds the queries of [`lock_events`]. PostgreSQL needs only one.
fn lock_statements(
    names: &TableNames,
    locks: Locks,
    purpose: Purpose,
    idle_timeout: Duration,
) -> Vec<Statement> {
    let query = |condition| lock_query(names, &condition, purpose, idle_timeout);
    let awaited = locks.awaited.map(query);
    let skipping = |condition| sql!("{lock} SKIP LOCKED", lock = query(condition));
    let attempted = locks.attempted.map(skipping);
    let queries = match (awaited, attempted) {
        (Some(awaited), Some(attempted)) if names.backend == DbBackend::Postgres => vec![sql!(
            "WITH awaited AS MATERIALIZED (\n{awaited}\n), attempted AS MATERIALIZED (\n{attempted}\n)\
             \nSELECT * FROM awaited UNION ALL SELECT * FROM attempted",
            awaited,
            attempted,
        )],
        (awaited, attempted) => Vec::from_iter(awaited.into_iter().chain(attempted)),
    };
    let statement = |query: Fragment| query.into_statement(names.backend);
    queries.into_iter().map(statement).collect()
}

/// Builds the query that locks the events that match `condition`, in sequence order.
///
/// On PostgreSQL it also changes settings for the rest of the transaction. A dispatch
/// [commits asynchronously](https://www.postgresql.org/docs/current/wal-async-commit.html), because
/// it is simply repeated if a crash undoes it. Sequential scans are disabled, because a plan that
/// was made for an empty outbox would read the whole table for each row.
fn lock_query(
    names: &TableNames,
    condition: &Fragment,
    purpose: Purpose,
    idle_timeout: Duration,
) -> Fragment {
    let clauses = match names.backend {
        DbBackend::Postgres => {
            "\n  AND (SELECT set_config('idle_in_transaction_session_timeout', {timeout}, true)\
             \n    || set_config('enable_seqscan', 'off', true){commit}) <> ''\
             \nORDER BY o.sequence FOR NO KEY UPDATE"
        }
        _ => "\nORDER BY o.sequence FOR UPDATE",
    };
    table_sql!(
        names,
        "SELECT o.sequence, o.published_at IS NULL AS is_pending, ({revision}) AS revision\
         \nFROM {outbox_table} AS o{by_primary} WHERE {condition}{clauses}",
        revision = revision_query(names),
        condition,
        clauses = sql!(
            clauses,
            timeout = idle_timeout.as_millis().to_string(),
            commit = Fragment::text(match purpose {
                Purpose::Dispatch => " || set_config('synchronous_commit', 'off', true)",
                Purpose::Retained => "",
            }),
        ),
    )
}

/// Builds the `INSERT` of these rows. It leaves an existing row of the same event unchanged.
///
/// An existing row belongs to another event if the outbox has reused a sequence, for example after
/// a `TRUNCATE`. That row is replaced, or the new event would be lost.
pub(super) fn insert_statement(
    names: &TableNames,
    rows: &[DeliveryKey],
    purpose: Purpose,
) -> Statement {
    let insert = insert(names, rows, purpose);
    if names.backend != DbBackend::Postgres || rows.is_empty() {
        return insert.into_statement(names.backend);
    }
    // A cancellation above READ COMMITTED cannot see the new rows. This update makes it fail
    // instead of missing them.
    let sequences = Vec::from_iter(rows.iter().map(|row| row.1));
    let statement = table_sql!(
        names,
        "WITH touched AS (\
         \n  UPDATE {outbox_table} AS o SET claims = claims WHERE {is_listed} AND {is_scheduled}\
         \n)\n{insert}",
        is_listed = in_sequences(names.backend, "o.sequence", &sequences),
        is_scheduled = unindexed(names.backend, &is_scheduled("o.")),
        insert,
    );
    statement.into_statement(names.backend)
}

/// Like [`insert_statement`], for use inside another statement.
pub(super) fn insert(names: &TableNames, rows: &[DeliveryKey], purpose: Purpose) -> Fragment {
    // SQLite has no row locks, so another relay may have dispatched the events since they were
    // read.
    let recheck = match (names.backend, purpose) {
        (DbBackend::Sqlite, Purpose::Dispatch) => " AND +o.published_at IS NULL",
        _ => "",
    };
    let postponed = postponed_condition("o.");
    let values = COPIED_COLUMNS.map(|(_, value)| table_sql!(names, value, postponed));
    table_sql!(
        names,
        "INSERT INTO {delivery_table} (subscription_id, sequence, {columns})\
         \nSELECT t.subscription_id, o.sequence, {values}\n{source}{recheck}\n{on_conflict}",
        recheck = Fragment::text(recheck),
        columns = Fragment::text(COPIED_COLUMNS.iter().map(|(name, _)| name).join(", ")),
        values = Fragment::joined(", ", values),
        source = row_source(names, rows),
        on_conflict = replace_other_event(names.backend),
    )
}

/// Returns the `FROM` clause that has the subscription `t` and the event `o` of each of `rows`. The
/// rows are bound as text, so that the statement is the same for any number of them.
fn row_source(names: &TableNames, rows: &[DeliveryKey]) -> Fragment {
    if names.backend == DbBackend::Postgres {
        return table_sql!(
            names,
            "FROM unnest(CAST(CAST({ids} AS text) AS bigint[]), CAST(CAST({sequences} AS text) AS bigint[])) AS t (subscription_id, sequence)\
             \nCROSS JOIN LATERAL (SELECT * FROM {outbox_table} AS o WHERE o.sequence = t.sequence LIMIT 1) AS o",
            ids = format!("{{{}}}", rows.iter().map(|row| row.0).join(",")),
            sequences = format!("{{{}}}", rows.iter().map(|row| row.1).join(",")),
        );
    }
    let template = match names.backend {
        DbBackend::MySql => {
            "FROM JSON_TABLE({rows}, '$[*]' COLUMNS (subscription_id BIGINT PATH '$[0]', sequence BIGINT PATH '$[1]')) AS t\
             \nSTRAIGHT_JOIN {outbox_table} AS o{by_primary} ON o.sequence = t.sequence"
        }
        _ => {
            "FROM (SELECT json_extract(value, '$[0]') AS subscription_id, json_extract(value, '$[1]') AS sequence FROM json_each({rows})) AS t\
             \nCROSS JOIN {outbox_table} AS o WHERE o.sequence = t.sequence"
        }
    };
    table_sql!(names, template, rows = serde_json::json!(rows).to_string())
}

/// Returns the conflict clause of [`insert_statement`].
fn replace_other_event(backend: DbBackend) -> Fragment {
    let reset = [
        "published_at",
        "lease_until",
        "leased_by",
        "lease_token",
        "claims",
    ];
    // `id` comes last, because MySQL's assignments see the results of the earlier ones.
    let columns = reset
        .into_iter()
        .chain(COPIED_COLUMNS.map(|(name, _)| name));
    Fragment::text(if backend == DbBackend::MySql {
        let assign = |name| {
            format!(
                "hare_delivery.{name} = IF(hare_delivery.id = VALUES(id), hare_delivery.{name}, VALUES({name}))"
            )
        };
        format!(
            "ON DUPLICATE KEY UPDATE {}",
            columns.map(assign).join(",\n  ")
        )
    } else {
        format!(
            "ON CONFLICT (sequence, subscription_id) DO UPDATE SET {}\nWHERE hare_delivery.id <> excluded.id",
            columns
                .map(|name| format!("{name} = excluded.{name}"))
                .join(",\n  ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let mut statements = vec![insert_statement(
            names,
            &[(1, 1), (2, 1)],
            Purpose::Dispatch,
        )];
        if names.backend != DbBackend::Sqlite {
            let is_listed = |sequences| Some(in_sequences(names.backend, "o.sequence", sequences));
            let locks = Locks {
                awaited: is_listed(&[1]),
                attempted: is_listed(&[3, 5]),
            };
            let timeout = Duration::from_secs(10);
            statements.extend(lock_statements(names, locks, Purpose::Dispatch, timeout));
        }
        statements
    });
}
