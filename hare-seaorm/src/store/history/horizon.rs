//! The *horizon* is a time, kept per outbox and topic. The library has deleted no event that was
//! created after that time.
//!
//! `history` reads the horizon to determine how far back the stored events are complete.
//!
//! Invariant: the horizon of an event's topic is raised to the event's `created_at` before the
//! event is deleted, and a horizon never moves back. Tested in `tests/history/horizon.rs`. The
//! [cancellation](crate::store::schedule) of a scheduled event raises it only if it may be a
//! change.
//!
//! `history` reads the horizon after the events, so it never mistakes a deleted event for a change
//! that did not happen.
//!
//! Each write is one autocommit upsert with sorted keys, so concurrent writes cannot deadlock and
//! a relay that hangs holds no lock.
//!
//! Horizons are stored in a table named `hare_horizon`. An outbox uses the one in its own schema
//! (on MySQL, its database), under its bare table name. Programs therefore agree whether or not
//! they qualify the name, and a dump can be restored under another name. If that schema has no
//! `hare_horizon`, the outbox uses the one that the connection finds by default, under the name
//! `schema.table`. Readers consult both tables.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use crate::connection::Conn;
use crate::error::{Error, is_denied, is_unknown_table};
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::store::row_security::{self, Command, Table};
use crate::store::run::Store;
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::future_horizon::is_ahead;
use crate::store::sql::table::{TableNames, quoted, table_ref};
use crate::store::sql::topics::and_topics_indexed;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, in_sequences, max_list_len, sql, statement};

const TABLE: &str = "hare_horizon";
const DURING: &str = "accessing the horizon";

/// How far the library has deleted the events of some topics. `None` if no deletion is recorded.
///
/// Events created up to and including this time may have been deleted. The time can be in the
/// future, because a relay that deletes events on delivery raises the horizon in advance.
pub(crate) type Horizon = Option<DateTimeUtc>;

/// The horizon of one topic.
#[derive(Debug)]
pub(crate) struct TopicHorizon {
    pub(crate) topic: String,
    pub(crate) deleted_until: DateTimeUtc,
    /// Whether it is [in the future](is_ahead): a relay deletes events on delivery.
    pub(crate) is_ahead: bool,
    /// Whether it is within the age that was passed to [`Store::horizons_since`].
    pub(crate) is_recent: bool,
}

/// The time to raise each topic's horizon to. The topics are sorted, so concurrent upserts lock
/// their rows in the same order and cannot deadlock.
pub(crate) type TopicTimes = BTreeMap<String, DateTimeUtc>;

/// Returns the latest horizon of the topics that match one of `patterns`.
///
/// A caller that also reads events must read them before the horizon, unless both reads share a
/// snapshot. In the opposite order, a cleanup between the two reads could delete events that the
/// returned horizon does not cover.
pub(crate) async fn read(
    conn: Conn<'_>,
    names: &TableNames,
    patterns: Vec<TopicPattern>,
) -> Result<Horizon, DbErr> {
    if patterns.is_empty() {
        return Ok(None);
    }
    let topics = and_topics_indexed(names.backend, "", &TopicFilter::including(patterns));
    Executor::Caller(conn)
        .read(names, &topics)
        .await
        .map_err(into_db_error)
}

/// Like [`Store::horizons_since`] without `since`, on the caller's connection.
pub(in crate::store) async fn recent(
    conn: Conn<'_>,
    names: &TableNames,
    age: Duration,
) -> Result<Vec<TopicHorizon>, Error> {
    Executor::Caller(conn).recent(names, age, None).await
}

/// Raises the horizon to cover these events. Call it before deleting the events.
pub(crate) async fn record(
    conn: Conn<'_>,
    names: &TableNames,
    sequences: &[i64],
) -> Result<(), DbErr> {
    Executor::Caller(conn)
        .record(names, sequences)
        .await
        .map_err(into_db_error)
}

/// Like [`record`], for a caller that has already read the events.
pub(in crate::store) async fn raise(
    conn: Conn<'_>,
    names: &TableNames,
    times: &TopicTimes,
) -> Result<(), DbErr> {
    Executor::Caller(conn)
        .raise(names, times)
        .await
        .map_err(into_db_error)
}

impl Store {
    /// Like [`read`], for the topics that match a filter.
    pub(crate) async fn horizon_of_topics(&self, topics: &TopicFilter) -> Result<Horizon, Error> {
        self.horizon_after(topics, None).await
    }

    /// Returns the horizon of `topics` if it is later than `since`, so that an unread event may
    /// have been deleted. Call it after reading the events. It reads only the later horizons.
    pub(crate) async fn horizon_after(
        &self,
        topics: &TopicFilter,
        since: Option<DateTimeUtc>,
    ) -> Result<Horizon, Error> {
        let condition = and_after(self.backend(), topics, since);
        Executor::Store(self).read(&self.names, &condition).await
    }

    /// Returns whether the horizon of `topics` has reached `time`. It is fastest if that is the
    /// horizon of one of the topics.
    pub(crate) async fn has_horizon_reached(
        &self,
        topics: &TopicFilter,
        time: DateTimeUtc,
    ) -> Result<bool, Error> {
        let query = |location: &Location| reached_statement(self.backend(), location, topics, time);
        Ok(!Executor::Store(self)
            .query(&self.names, query)
            .await?
            .is_empty())
    }

    /// Returns the latest of the horizons that are at least `age` old.
    pub(crate) async fn horizon_older_than(&self, age: Duration) -> Result<Horizon, Error> {
        let is_old = and_older_than(&self.names, age);
        Executor::Store(self).read(&self.names, &is_old).await
    }

    /// Returns the horizons that are less than `age` old, or later than `since`.
    pub(crate) async fn horizons_since(
        &self,
        age: Duration,
        since: Option<DateTimeUtc>,
    ) -> Result<Vec<TopicHorizon>, Error> {
        Executor::Store(self).recent(&self.names, age, since).await
    }

    /// Like [`record`], for relays and operators.
    pub(in crate::store) async fn record_horizon(&self, sequences: &[i64]) -> Result<(), Error> {
        // The events of a subscription's rows stay in the outbox.
        if self.subscription().is_some() {
            return Ok(());
        }
        Executor::Store(self).record(&self.names, sequences).await
    }

    /// Raises each topic's horizon to the time in `times`. A later horizon is left unchanged.
    pub(crate) async fn raise_horizon(&self, times: &TopicTimes) -> Result<(), Error> {
        if self.subscription().is_some() {
            return Ok(());
        }
        Executor::Store(self).raise(&self.names, times).await
    }
}

/// Decodes a row of [`recent_statement`].
fn read_topic_horizon(row: &QueryResult, age: Duration) -> Result<TopicHorizon, DbErr> {
    let deleted_until = row.try_get("", "deleted_until")?;
    let read_at: DateTimeUtc = row.try_get("", "read_at")?;
    Ok(TopicHorizon {
        topic: row.try_get("", "topic")?,
        deleted_until,
        is_ahead: is_ahead(deleted_until, read_at),
        is_recent: deleted_until > read_at - age,
    })
}

/// Returns the columns of the event `o` that [`add_events`] reads.
pub(in crate::store) fn event_columns(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        // Select null in place of `infinity`, because sqlx panics when it decodes that value.
        DbBackend::Postgres => {
            "o.topic, CASE WHEN isfinite(o.created_at) THEN o.created_at END AS created_at"
        }
        _ => "o.topic, o.created_at",
    })
}

/// Raises each topic's entry in `times` to the latest `created_at` among the `rows` of that topic.
///
/// An undecodable `created_at` counts as now, and a row with an undecodable topic is skipped.
/// Returning an error instead would keep the caller from ever deleting that row.
pub(in crate::store) fn add_events(times: &mut TopicTimes, rows: &[QueryResult]) {
    for row in rows {
        let Ok(topic) = row.try_get::<String>("", "topic") else {
            continue;
        };
        let created_at = row
            .try_get::<DateTimeUtc>("", "created_at")
            .unwrap_or_else(|_| SystemTime::now().into());
        let latest = times.entry(topic).or_insert(created_at);
        *latest = created_at.max(*latest);
    }
}

/// A `hare_horizon` table that may hold the horizons of an outbox.
struct Location {
    table: Fragment,
    /// The outbox's value in the `outbox` column.
    outbox: String,
    /// Whether row-level security applies to the role.
    is_protected: bool,
}

impl Location {
    /// Creates the location of the `hare_horizon` in `schema`, or for `None`, of the one that the
    /// connection finds by default.
    fn new(backend: DbBackend, schema: Option<String>, outbox: &str) -> Self {
        Self {
            table: Fragment::text(quoted(backend, table_ref(schema, TABLE.to_owned()))),
            // Lowercase the name, so that `Outbox` and `outbox` share their horizons. Table names
            // are case-insensitive on SQLite, and can be on MySQL.
            outbox: if backend == DbBackend::Postgres {
                outbox.to_owned()
            } else {
                outbox.to_lowercase()
            },
            is_protected: false,
        }
    }

    /// Reads a row of [`locations_statement`].
    fn from_catalog(row: &QueryResult) -> Result<Self, DbErr> {
        let schema: String = row.try_get("", "horizon_schema")?;
        let outbox: String = row.try_get("", "outbox")?;
        Ok(Self {
            is_protected: row.try_get("", "is_protected")?,
            ..Self::new(DbBackend::Postgres, Some(schema), &outbox)
        })
    }
}

/// Runs the statements: with a relay's deadline and isolation level, or on the caller's connection.
#[derive(Clone, Copy)]
enum Executor<'a> {
    Store(&'a Store),
    Caller(Conn<'a>),
}

impl Executor<'_> {
    /// Returns the latest horizon across all [locations](Self::locations). `topics` is empty, or
    /// conditions that start with `AND`.
    async fn read(self, names: &TableNames, topics: &Fragment) -> Result<Horizon, Error> {
        let statement = |location: &Location| read_statement(names.backend, location, topics);
        let mut latest: Option<DateTimeUtc> = None;
        for row in self.query(names, statement).await? {
            latest = latest.max(row.try_get("", "deleted_until").map_err(database_error)?);
        }
        Ok(latest)
    }

    /// See [`Store::horizons_since`].
    async fn recent(
        self,
        names: &TableNames,
        age: Duration,
        since: Option<DateTimeUtc>,
    ) -> Result<Vec<TopicHorizon>, Error> {
        let statement = |location: &Location| recent_statement(names, location, age, since);
        let rows = self.query(names, statement).await?;
        let horizons = rows.iter().map(|row| read_topic_horizon(row, age));
        horizons.try_collect().map_err(database_error)
    }

    /// Returns the rows of `statement` at all locations. Fails if none exists.
    async fn query(
        self,
        names: &TableNames,
        statement: impl Fn(&Location) -> Statement,
    ) -> Result<Vec<QueryResult>, Error> {
        let (mut found, mut absence) = (None::<Vec<_>>, None);
        for location in self.locations(names).await? {
            if location.is_protected {
                self.require_rows(names).await?;
            }
            match self.rows(statement(&location)).await {
                Err(error) if is_absent(names, &error) => absence = Some(error),
                rows => found.get_or_insert_default().extend(rows?),
            }
        }
        match (found, absence) {
            (None, Some(error)) => Err(error),
            (found, _) => Ok(found.unwrap_or_default()),
        }
    }

    /// Fails if row-level security hides horizons from the role.
    async fn require_rows(self, names: &TableNames) -> Result<(), Error> {
        let needs = [(Table::Horizon, Command::Select)];
        match self {
            Self::Store(store) => store.require_rows(&needs).await,
            Self::Caller(conn) => row_security::require_rows(conn, names, &needs).await,
        }
    }

    /// Reads the topics and times of these events, and raises the horizon to cover them.
    async fn record(self, names: &TableNames, sequences: &[i64]) -> Result<(), Error> {
        let mut times = TopicTimes::new();
        for chunk in sequences.chunks(max_list_len(names.backend)) {
            let rows = self.rows(events_statement(names, chunk)).await?;
            add_events(&mut times, &rows);
        }
        self.raise(names, &times).await
    }

    /// Writes `times` to the first location that exists.
    async fn raise(self, names: &TableNames, times: &TopicTimes) -> Result<(), Error> {
        let mut result = Ok(());
        if times.is_empty() {
            return result;
        }
        for location in self.locations(names).await? {
            result = self.write(names.backend, &location, times).await;
            if !result.as_ref().is_err_and(|error| is_absent(names, error)) {
                break;
            }
        }
        result
    }

    /// Upserts `times` into the table at `location`.
    async fn write(
        self,
        backend: DbBackend,
        location: &Location,
        times: &TopicTimes,
    ) -> Result<(), Error> {
        let times = Vec::from_iter(times);
        for chunk in times.chunks(MAX_CHUNK_ROWS) {
            self.execute(raise_statement(backend, location, chunk))
                .await?;
        }
        Ok(())
    }

    /// Returns the `hare_horizon` tables to try, starting with the one in the outbox's own schema.
    /// The list is never empty, so that a statement reports a missing table.
    async fn locations(self, names: &TableNames) -> Result<Vec<Location>, Error> {
        let backend = names.backend;
        let schema = &names.schema;
        let table = &names.name;
        match (backend, schema) {
            (DbBackend::Postgres, _) => {
                let rows = self.rows(locations_statement(names)).await?;
                if rows.is_empty() {
                    return Ok(vec![Location::new(backend, None, table)]);
                }
                let locations = rows.iter().map(Location::from_catalog);
                locations.try_collect().map_err(database_error)
            }
            (DbBackend::MySql, Some(schema)) => {
                let mut locations = vec![Location::new(backend, Some(schema.clone()), table)];
                if !self.rows(other_database_statement(names)).await?.is_empty() {
                    locations.push(Location::new(backend, None, &format!("{schema}.{table}")));
                }
                Ok(locations)
            }
            _ => Ok(vec![Location::new(backend, None, table)]),
        }
    }

    async fn rows(self, statement: Statement) -> Result<Vec<QueryResult>, Error> {
        match self {
            Self::Store(store) => store.rows(DURING, statement).await,
            Self::Caller(conn) => conn.query_all_raw(statement).await.map_err(database_error),
        }
    }

    async fn execute(self, statement: Statement) -> Result<(), Error> {
        match self {
            Self::Store(store) => store.execute(DURING, statement).await.map(drop),
            Self::Caller(conn) => conn
                .execute_raw(statement)
                .await
                .map(drop)
                .map_err(database_error),
        }
    }
}

fn database_error(source: DbErr) -> Error {
    Error::database(DURING, source)
}

/// Unwraps the `DbErr` for the functions that run on the caller's connection.
fn into_db_error(error: Error) -> DbErr {
    match error {
        Error::Database { source, .. } => source,
        error => error.into(),
    }
}

/// Returns whether a location has no table. Only MariaDB and MySQL try one that may not exist, and
/// they check the privileges first.
fn is_absent(names: &TableNames, error: &Error) -> bool {
    names.backend == DbBackend::MySql
        && matches!(error, Error::Database { source, .. } if is_denied(source) || is_unknown_table(source))
}

/// Builds the PostgreSQL query for the existing `hare_horizon` tables, with the outbox's name in
/// each.
fn locations_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT hn.nspname::text AS horizon_schema,\
         \n  CASE WHEN h.relnamespace = o.relnamespace THEN o.relname::text\
         \n    ELSE n.nspname || '.' || o.relname END AS outbox,\
         \n  row_security_active(h.oid) AS is_protected\
         \nFROM pg_catalog.pg_class AS o JOIN pg_catalog.pg_namespace AS n ON n.oid = o.relnamespace\
         \nJOIN pg_catalog.pg_class AS h\
         \n  ON h.oid IN (to_regclass(quote_ident(n.nspname) || '.hare_horizon'), to_regclass('hare_horizon'))\
         \nJOIN pg_catalog.pg_namespace AS hn ON hn.oid = h.relnamespace\
         \nWHERE o.oid = to_regclass({quoted_name}) ORDER BY h.relnamespace <> o.relnamespace"
    )
}

/// Builds the MySQL query that returns a row if the connection has a default database other than
/// the outbox's.
fn other_database_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM DUAL WHERE DATABASE() <> {schema_name}"
    )
}

/// Builds the query for the topic and `created_at` of each of these events.
fn events_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{by_primary} WHERE {is_one}",
        columns = event_columns(names.backend),
        is_one = in_sequences(names.backend, "o.sequence", sequences),
    )
}

fn and_after(backend: DbBackend, topics: &TopicFilter, since: Option<DateTimeUtc>) -> Fragment {
    let since = since.map(|since| time_value(backend, Some(since)));
    let is_later = since.map_or_default(|since| sql!(" AND deleted_until > {since}", since));
    Fragment::joined("", [is_later, and_topics_indexed(backend, "", topics)])
}

fn reached_statement(
    backend: DbBackend,
    location: &Location,
    topics: &TopicFilter,
    time: DateTimeUtc,
) -> Statement {
    sql!(
        "SELECT 1 AS one FROM {horizon} WHERE outbox = {outbox} AND deleted_until >= {time}{topics}\
         \nORDER BY deleted_until LIMIT 1",
        horizon = location.table,
        outbox = location.outbox,
        time = time_value(backend, Some(time)),
        topics = and_topics_indexed(backend, "", topics),
    )
    .into_statement(backend)
}

fn and_older_than(names: &TableNames, age: Duration) -> Fragment {
    sql!(" AND deleted_until <= {time}", time = names.before(age))
}

fn recent_statement(
    names: &TableNames,
    location: &Location,
    age: Duration,
    since: Option<DateTimeUtc>,
) -> Statement {
    statement!(
        names,
        "SELECT topic, deleted_until, {now} AS read_at FROM {horizon}\
         \nWHERE outbox = {outbox} AND (deleted_until > {time} OR deleted_until > {since})",
        horizon = location.table,
        outbox = location.outbox,
        time = names.before(age),
        since = time_value(names.backend, since),
    )
}

fn read_statement(backend: DbBackend, location: &Location, topics: &Fragment) -> Statement {
    sql!(
        "SELECT MAX(deleted_until) AS deleted_until FROM {horizon} WHERE outbox = {outbox}{topics}",
        horizon = location.table,
        outbox = location.outbox,
        topics,
    )
    .into_statement(backend)
}

/// Builds the upsert that raises each topic's horizon to its time, and never lowers it.
fn raise_statement(
    backend: DbBackend,
    location: &Location,
    times: &[(&String, &DateTimeUtc)],
) -> Statement {
    // On SQLite, round up to the end of the millisecond. SQLite truncates `created_at` to
    // milliseconds, so a deleted event may have been written up to 999 microseconds after `time`.
    let rounding = Duration::from_micros(if backend == DbBackend::Sqlite { 999 } else { 0 });
    let rows = times.iter().map(|&(topic, &time)| {
        sql!(
            "({outbox}, {topic}, {time})",
            outbox = location.outbox,
            topic = topic.as_str(),
            time = time_value(backend, Some(time + rounding)),
        )
    });
    let template = match backend {
        DbBackend::MySql => {
            "INSERT INTO {horizon} (outbox, topic, deleted_until) VALUES {rows}\
             \nON DUPLICATE KEY UPDATE deleted_until = GREATEST(deleted_until, VALUES(deleted_until))"
        }
        _ => {
            "INSERT INTO {horizon} AS h (outbox, topic, deleted_until) VALUES {rows}\
             \nON CONFLICT (outbox, topic) DO UPDATE SET deleted_until = excluded.deleted_until\
             \nWHERE h.deleted_until < excluded.deleted_until"
        }
    };
    let rows = Fragment::joined(", ", rows);
    sql!(template, horizon = location.table, rows).into_statement(backend)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let backend = names.backend;
        let location = Location::new(backend, None, "hare_outbox");
        let topics = ["loan".to_owned(), "mail".to_owned()];
        let filter = TopicFilter::of_patterns(&["loan", "mail.*"], &[]);
        let time = DateTimeUtc::UNIX_EPOCH;
        let mut statements = vec![
            events_statement(names, &[1, 3]),
            read_statement(backend, &location, &Fragment::default()),
            read_statement(backend, &location, &and_after(backend, &filter, Some(time))),
            reached_statement(backend, &location, &filter, time),
            read_statement(backend, &location, &and_older_than(names, Duration::ZERO)),
            recent_statement(names, &location, Duration::ZERO, Some(time)),
            raise_statement(
                backend,
                &location,
                &[(&topics[0], &time), (&topics[1], &time)],
            ),
        ];
        match backend {
            DbBackend::Postgres => statements.push(locations_statement(names)),
            DbBackend::MySql => statements.push(other_database_statement(names)),
            _ => {}
        }
        statements
    }

    reviewed_sql!(every_statement);
}
