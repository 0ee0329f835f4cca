//! The statements with which the live feed and `admin::Tail` follow an outbox: they read ranges of
//! sequences, and find out which missing sequences can still be committed.
//!
//! Nothing here locks or writes. A range is a pair of its first and last sequence.

pub(crate) mod lock_holders;
pub(crate) mod tail;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, IsolationLevel, QueryResult, Statement, TransactionOptions,
};

use super::feed::tail::{NumberedEvent, is_scheduled, read_numbered_event};
use super::run::{Store, or_default};
use super::sql::table::TableNames;
use super::sql::topics::and_topics;
use super::sql::{Fragment, inline_number, number, pad, sql, statement, table_sql};
use crate::connection::{begin_in_current_task, log_rollback_failure};
use crate::error::Error;
use crate::event::OutboxEvent;
use crate::event::topics::TopicFilter;

/// The number of sequences in a block of [`Store::uncommitted_blocks`].
const BLOCK_SIZE: i64 = 1024;

const DURING_WRITERS: &str = "looking for open transactions";

/// Which rows a statement sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    Committed,
    /// Also the rows of open transactions. Only MariaDB and MySQL support this:
    /// <https://dev.mysql.com/doc/refman/8.4/en/innodb-transaction-isolation-levels.html>.
    Uncommitted,
}

/// Which columns a scan reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Columns {
    /// The columns of a [`NumberedEvent`].
    Keys,
    /// The keys, the topic and the size of the payload.
    Sizes,
    /// All columns and the size of the payload. A payload of more than this many bytes is left out.
    WithPayloadUpTo(usize),
    All,
}

/// A read of the first events in some ranges of sequences.
#[derive(Debug)]
pub(crate) struct Scan<'a> {
    /// Disjoint ranges in ascending order.
    pub(crate) ranges: &'a [(i64, i64)],
    pub(crate) topics: TopicFilter,
    pub(crate) columns: Columns,
    /// The sequence of an event whose payload is neither read nor measured, or 0. Ignored with
    /// [`Columns::All`].
    pub(crate) omit_payload_of: i64,
    pub(crate) limit: usize,
}

impl<'a> Scan<'a> {
    /// Creates a scan of all topics.
    pub(crate) fn new(ranges: &'a [(i64, i64)], columns: Columns, limit: usize) -> Self {
        Self {
            ranges,
            topics: TopicFilter::default(),
            columns,
            omit_payload_of: 0,
            limit,
        }
    }
}

/// A row that a [`Scan`] has returned.
pub(crate) struct ScannedRow {
    pub(crate) key: NumberedEvent,
    /// The size of the payload, or 0 if the scan did not measure it.
    pub(crate) payload_bytes: usize,
    selected: Columns,
    columns: QueryResult,
}

impl ScannedRow {
    fn read(columns: QueryResult, selected: Columns) -> Result<Self, DbErr> {
        let payload_bytes: i64 = match selected {
            Columns::Keys | Columns::All => 0,
            _ => or_default(&columns, "hare_payload_bytes")?,
        };
        Ok(Self {
            key: read_numbered_event(&columns)?,
            payload_bytes: usize::try_from(payload_bytes).unwrap_or(usize::MAX),
            selected,
            columns,
        })
    }

    /// Returns true if the scan has read all columns of this row.
    pub(crate) fn has_payload(&self) -> bool {
        match self.selected {
            Columns::Keys | Columns::Sizes => false,
            Columns::WithPayloadUpTo(max_bytes) => self.payload_bytes <= max_bytes,
            Columns::All => true,
        }
    }

    /// Decodes a row that [has its payload](Self::has_payload). Returns `None` if a value does not
    /// fit its field. sqlx panics on some values, such as PostgreSQL's infinite timestamps.
    pub(crate) fn decode<M: OutboxEvent>(&self) -> Option<M> {
        let decode = AssertUnwindSafe(|| M::from_query_result(&self.columns, ""));
        catch_unwind(decode).ok()?.ok()
    }

    /// Returns the topic, or `None` if it was not read or cannot be decoded.
    pub(crate) fn topic(&self) -> Option<String> {
        self.columns.try_get("", "topic").ok()
    }
}

/// An open PostgreSQL transaction that has written to the outbox, or is about to.
#[derive(Debug, Clone)]
pub(crate) struct OpenWriter {
    /// The virtual transaction id. It can change when the transaction is prepared.
    pub(crate) id: String,
    /// Whether the transaction is prepared for two-phase commit.
    pub(crate) is_prepared: bool,
}

impl Store {
    /// Runs `scan` and returns the rows in sequence order. It uses one snapshot, except on SQLite,
    /// where events commit in sequence order.
    pub(crate) async fn scan(
        &self,
        scan: &Scan<'_>,
        visibility: Visibility,
    ) -> Result<Vec<ScannedRow>, Error> {
        if self.backend() != DbBackend::Sqlite {
            return self.scan_at_once(scan, visibility).await;
        }
        // With ranges joined by `OR`, SQLite would also read the events outside them.
        let mut rows = Vec::new();
        for ranges in scan.ranges.chunks(1) {
            let part = Scan {
                ranges,
                topics: scan.topics.clone(),
                limit: scan.limit - rows.len(),
                ..*scan
            };
            rows.extend(self.scan_at_once(&part, visibility).await?);
            if rows.len() == scan.limit {
                break;
            }
        }
        Ok(rows)
    }

    async fn scan_at_once(
        &self,
        scan: &Scan<'_>,
        visibility: Visibility,
    ) -> Result<Vec<ScannedRow>, Error> {
        if scan.ranges.is_empty() {
            return Ok(Vec::new());
        }
        let during = match visibility {
            Visibility::Committed => "looking for new events",
            Visibility::Uncommitted => "looking for uncommitted events",
        };
        let statement = scan_statement(&self.names, scan);
        let rows = self.visible_rows(during, statement, visibility).await?;
        let read = |columns| {
            ScannedRow::read(columns, scan.columns).map_err(|error| Error::database(during, error))
        };
        rows.into_iter().map(read).collect()
    }

    /// Returns the lowest sequence, or 0 if the table is empty.
    pub(crate) async fn oldest_sequence(&self) -> Result<i64, Error> {
        let statement = oldest_statement(&self.names);
        let read = |row: &QueryResult| or_default(row, "oldest");
        self.one("looking for the oldest event", statement, read)
            .await
    }

    /// Returns a checksum of the sequences that exist in `range`. The checksums of disjoint ranges
    /// add up to the checksum of their union. Not for SQLite.
    pub(crate) async fn range_checksum(
        &self,
        range: (i64, i64),
        visibility: Visibility,
    ) -> Result<i64, Error> {
        const DURING: &str = "checking for late commits";
        let statement = checksum_statement(&self.names, range);
        let rows = self.visible_rows(DURING, statement, visibility).await?;
        let checksum = rows.first().map_or(Ok(0), |row| or_default(row, "total"));
        checksum.map_err(|error| Error::database(DURING, error))
    }

    /// Returns ranges that cover every uncommitted event up to the sequence `last`, and possibly
    /// other events. Only for MariaDB and MySQL.
    ///
    /// An uncommitted event is pending, so it is enough to compare the pending events that the two
    /// visibilities show.
    pub(crate) async fn uncommitted_blocks(&self, last: i64) -> Result<Vec<(i64, i64)>, Error> {
        let all = self.pending_blocks(last, Visibility::Uncommitted).await?;
        let committed = self.pending_blocks(last, Visibility::Committed).await?;
        let firsts = all.difference(&committed).map(|&(first, _)| first);
        let block = |first: i64| (first, first.saturating_add(BLOCK_SIZE - 1));
        Ok(firsts.map(block).collect())
    }

    /// Returns the first sequence and the checksum of each block that has pending events.
    async fn pending_blocks(
        &self,
        last: i64,
        visibility: Visibility,
    ) -> Result<BTreeSet<(i64, i64)>, Error> {
        const DURING: &str = "looking for uncommitted events";
        let statement = pending_blocks_statement(&self.names, last);
        let rows = self.visible_rows(DURING, statement, visibility).await?;
        let blocks: Result<_, DbErr> = rows.iter().map(read_block).collect();
        blocks.map_err(|error| Error::database(DURING, error))
    }

    /// Returns the transactions that can still commit an event whose sequence is already allocated.
    /// Returns `None` on a standby, which cannot see them. Only for PostgreSQL.
    pub(crate) async fn open_writers(&self) -> Result<Option<Vec<OpenWriter>>, Error> {
        let statement = writers_statement(&self.names);
        let writers = self.all(DURING_WRITERS, statement, read_writer).await?;
        Ok(writers.into_iter().collect())
    }

    /// Returns when the oldest [open writer](Self::open_writers) began, or else the current time.
    /// Only for PostgreSQL.
    ///
    /// Returns `None` if the server hides that time from the role, or if `created_at` cannot be
    /// compared with it. With the default `now()`, an event can look older than its sequence is.
    async fn writers_since(&self) -> Result<Option<DateTimeUtc>, Error> {
        let statement = writers_since_statement(&self.names);
        let read = |row: &QueryResult| row.try_get("", "since");
        self.one(DURING_WRITERS, statement, read).await
    }

    /// Returns the transaction id of each open writer in `writers`, which are
    /// [virtual ids](OpenWriter::id), and of each prepared one. It is `None` for a writer that has
    /// none yet. Only for PostgreSQL.
    pub(crate) async fn transaction_ids(
        &self,
        writers: &[&str],
    ) -> Result<Vec<Option<i64>>, Error> {
        let statement = transaction_ids_statement(&self.names, writers);
        let read = |row: &QueryResult| row.try_get("", "xid");
        self.all(DURING_WRITERS, statement, read).await
    }

    /// Returns whether any of these transactions has committed, or is too old to tell. Only for
    /// PostgreSQL. `ids` must not be empty.
    pub(crate) async fn may_have_committed(&self, ids: &[i64]) -> Result<bool, Error> {
        let statement = committed_statement(&self.names, ids);
        self.exists(DURING_WRITERS, statement).await
    }

    /// Runs `statement`. On MySQL it sets the isolation level for both visibilities, because the
    /// session's default could be READ UNCOMMITTED.
    pub(super) async fn visible_rows(
        &self,
        during: &'static str,
        statement: Statement,
        visibility: Visibility,
    ) -> Result<Vec<QueryResult>, Error> {
        if self.backend() != DbBackend::MySql {
            return self.rows(during, statement).await;
        }
        let statement = self.prepare(during, statement).await?;
        if visibility == Visibility::Committed {
            return self
                .in_transaction(during, move |txn| txn.query_all_raw(statement))
                .await;
        }
        let db = self.db().clone();
        self.run(during, async move {
            let options = TransactionOptions {
                isolation_level: Some(IsolationLevel::ReadUncommitted),
                ..TransactionOptions::default()
            };
            let transaction = begin_in_current_task(&db, options).await?;
            let rows = transaction.query_all_raw(statement).await;
            log_rollback_failure(transaction.rollback().await);
            rows
        })
        .await
    }
}

fn read_block(row: &QueryResult) -> Result<(i64, i64), DbErr> {
    Ok((row.try_get("", "block_start")?, row.try_get("", "total")?))
}

/// Decodes a row of [`writers_statement`]. The row that marks a standby becomes `None`.
fn read_writer(row: &QueryResult) -> Result<Option<OpenWriter>, DbErr> {
    let id: Option<String> = row.try_get("", "writer")?;
    let is_prepared = row.try_get("", "is_prepared")?;
    Ok(id.map(|id| OpenWriter { id, is_prepared }))
}

fn select_list(names: &TableNames, scan: &Scan<'_>) -> Fragment {
    let keys = Fragment::text("o.sequence, o.id, o.created_at");
    let omitted = scan.omit_payload_of;
    let size = names.payload_bytes();
    let measured = sql!(
        "CASE WHEN o.sequence <> {omitted} THEN {size} END AS hare_payload_bytes",
        omitted,
        size,
    );
    match scan.columns {
        Columns::Keys => keys,
        Columns::Sizes => sql!("{keys}, o.topic, {measured}", keys, measured),
        // Unlike `columns_with_small_payload`, this does not measure the omitted payload. An idle
        // feed reads that row in every poll.
        Columns::WithPayloadUpTo(max_bytes) => sql!(
            "{others},\
             \n  CASE WHEN o.sequence = {omitted} THEN NULL WHEN {size} <= {max} THEN o.payload END AS payload,\
             \n  {measured}",
            others = names.columns_except_payload(),
            omitted,
            size,
            max = number(max_bytes),
            measured,
        ),
        Columns::All => names.columns(Some("o")),
    }
}

fn scan_statement(names: &TableNames, scan: &Scan<'_>) -> Statement {
    let columns = [select_list(names, scan), is_scheduled(names.backend)];
    let columns = Fragment::joined(",\n  ", columns);
    let topics = and_topics(names.backend, "o.", &scan.topics);
    let limit = inline_number(scan.limit);
    if names.backend == DbBackend::Postgres {
        // With ranges joined by `OR`, PostgreSQL would read all the events between the ranges too.
        // `{in_queue_order}` keeps it from sorting a whole range if its statistics are outdated.
        let firsts = scan.ranges.iter().map(|range| range.0).join(",");
        let lasts = scan.ranges.iter().map(|range| range.1).join(",");
        return statement!(
            names,
            "SELECT {columns} FROM {table} AS o WHERE o.sequence = ANY (ARRAY(\
             \n  SELECT found.sequence\
             \n  FROM unnest(string_to_array({firsts}, ',')::bigint[], string_to_array({lasts}, ',')::bigint[]) AS r (low, high)\
             \n  CROSS JOIN LATERAL (\
             \n    SELECT o.sequence FROM {table} AS o{in_queue_order} WHERE o.sequence BETWEEN r.low AND r.high{topics}\
             \n    ORDER BY o.sequence LIMIT {limit}\
             \n  ) AS found ORDER BY found.sequence LIMIT {limit}\
             \n)) ORDER BY o.sequence",
            columns,
            firsts,
            lasts,
            topics,
            limit,
        );
    }
    let between =
        |&(first, last): &(i64, i64)| sql!("o.sequence BETWEEN {first} AND {last}", first, last);
    statement!(
        names,
        "SELECT {columns} FROM {table} AS o{by_primary}\
         \nWHERE ({ranges}){topics} ORDER BY o.sequence LIMIT {limit}",
        columns,
        ranges = Fragment::joined(" OR ", pad(scan.ranges).map(between)),
        topics,
        limit,
    )
}

fn oldest_statement(names: &TableNames) -> Statement {
    statement!(names, "SELECT MIN(o.sequence) AS oldest FROM {table} AS o")
}

/// Returns an aggregate that adds up a hash of each sequence.
fn checksum(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        DbBackend::Postgres => "SUM(hashint8(o.sequence))",
        _ => "CAST(SUM(CRC32(o.sequence)) AS SIGNED)",
    })
}

fn checksum_statement(names: &TableNames, (first, last): (i64, i64)) -> Statement {
    statement!(
        names,
        "SELECT {total} AS total FROM {table} AS o{by_primary} WHERE o.sequence BETWEEN {first} AND {last}",
        total = checksum(names.backend),
        first,
        last,
    )
}

fn pending_blocks_statement(names: &TableNames, last: i64) -> Statement {
    statement!(
        names,
        "SELECT CAST(o.sequence DIV {size} * {size} AS SIGNED) AS block_start, {total} AS total FROM {table} AS o{no_primary}\
         \nWHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.sequence <= {last} GROUP BY block_start",
        size = Fragment::text(BLOCK_SIZE.to_string()),
        total = checksum(names.backend),
        last,
    )
}

/// Returns the condition that `l` is the lock that every `INSERT` takes on the outbox
/// (<https://www.postgresql.org/docs/current/view-pg-locks.html>).
fn is_writer(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "l.locktype = 'relation' AND l.mode = 'RowExclusiveLock' AND l.relation = to_regclass({quoted_name})\
         \n  AND l.database = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())"
    )
}

/// Builds the query for [`Store::open_writers`]. On a standby, it returns a row without a writer.
fn writers_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT l.virtualtransaction AS writer, l.pid IS NULL AS is_prepared FROM pg_catalog.pg_locks AS l\
         \nWHERE {is_writer}\
         \nUNION ALL SELECT NULL, false WHERE pg_is_in_recovery()",
        is_writer = is_writer(names),
    )
}

/// Builds the query for [`Store::writers_since`]. A role sees the activity of the roles that it is
/// a member of, or of all with `pg_read_all_stats`
/// (<https://www.postgresql.org/docs/current/monitoring-stats.html#MONITORING-STATS-VIEWS>).
/// A prepared transaction has no activity.
fn writers_since_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT CASE WHEN COUNT(*) = COUNT(a.xact_start) AND EXISTS (\
         \n  SELECT FROM pg_catalog.pg_attrdef AS e\
         \n  JOIN pg_catalog.pg_attribute AS c ON c.attrelid = e.adrelid AND c.attnum = e.adnum\
         \n  WHERE e.adrelid = to_regclass({quoted_name}) AND c.attname = 'created_at'\
         \n    AND pg_get_expr(e.adbin, e.adrelid) = 'clock_timestamp()'\
         \n) THEN COALESCE(MIN(a.xact_start), now()) END AS since\
         \nFROM pg_catalog.pg_locks AS l LEFT JOIN pg_catalog.pg_stat_get_activity(NULL) AS a ON a.pid = l.pid\
         \nWHERE {is_writer}",
        is_writer = is_writer(names),
    )
}

/// Builds the query for [`Store::transaction_ids`]. A transaction holds a lock on its own id, and
/// on the higher ids of its savepoints. `pg_locks` has 32 bits of an id, and the snapshot the
/// epoch.
fn transaction_ids_statement(names: &TableNames, writers: &[&str]) -> Statement {
    statement!(
        names,
        "WITH locks AS MATERIALIZED (SELECT * FROM pg_catalog.pg_locks)\
         \nSELECT (\
         \n  SELECT MIN(s.next + ((x.transactionid::text::bigint - s.next + 2147483648) & 4294967295) - 2147483648)\
         \n  FROM locks AS x, txid_snapshot_xmax(txid_current_snapshot()) AS s (next)\
         \n  WHERE x.virtualtransaction = l.virtualtransaction AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock'\
         \n) AS xid FROM locks AS l\
         \nWHERE {is_writer}\
         \n  AND (l.pid IS NULL OR l.virtualtransaction = ANY (string_to_array({writers}, ',')))",
        is_writer = is_writer(names),
        writers = writers.join(","),
    )
}

/// Builds the query for [`Store::may_have_committed`], with
/// [`txid_status`](https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-TXID-SNAPSHOT).
fn committed_statement(names: &TableNames, ids: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM unnest(ARRAY[{ids}]) AS t (xid) WHERE COALESCE(txid_status(t.xid), 'committed') = 'committed'",
        ids = Fragment::list(ids.iter().copied()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let filtered = Scan {
            topics: TopicFilter::of_patterns(&["shop.*"], &[]),
            ..Scan::new(
                &[(3, 4), (7, i64::MAX)],
                Columns::WithPayloadUpTo(1_000),
                100,
            )
        };
        let mut statements = vec![
            scan_statement(names, &Scan::new(&[(7, i64::MAX)], Columns::Keys, 100)),
            scan_statement(names, &Scan::new(&[(7, i64::MAX)], Columns::Sizes, 100)),
            scan_statement(names, &filtered),
            scan_statement(names, &Scan::new(&[(3, 4)], Columns::All, 100)),
            oldest_statement(names),
        ];
        match names.backend {
            DbBackend::Postgres => {
                statements.extend([
                    checksum_statement(names, (3, 7)),
                    writers_statement(names),
                    writers_since_statement(names),
                ]);
            }
            DbBackend::MySql => statements.extend([
                checksum_statement(names, (3, 7)),
                pending_blocks_statement(names, 7),
            ]),
            _ => {}
        }
        statements
    }

    reviewed_sql!(every_statement);
}
