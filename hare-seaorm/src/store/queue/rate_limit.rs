//! Token buckets that all relays share, in the table `hare_rate_limit`.
//!
//! A receiver's bucket is one row with one time, as in the generic cell rate algorithm (GCRA).
//! `empty_at_us` is the time at which the bucket was empty, in microseconds of the database's
//! clock. The bucket has gained one token per interval since then, up to the burst. Taking a token
//! moves the time forward by one interval.
//!
//! GCRA usually stores the time at which the bucket will be full. That time depends on the limit,
//! so it would keep blocking a receiver whose limit has been raised. `empty_at_us` is never in the
//! future, so a changed limit applies at once.
//!
//! Invariant: in any span of time, relays with the same limit together take at most the burst plus
//! one token per interval. The `UPDATE` that takes tokens checks that they still exist, so no lock
//! is held between statements. Tested in `tests/relay/rate_limits.rs`.

use std::time::Duration;

use sea_orm::{DbBackend, FromQueryResult, Statement};

use crate::error::Error;
use crate::event::rate_limit::RateLimit;
use crate::logs::Chain;
use crate::store::row_security::{Command, Table};
use crate::store::run::{Store, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement, table_sql};

const DURING: &str = "taking rate limit tokens";

/// How often one call reads the bucket before it gives way to the relays that compete for it.
const MAX_ROUNDS: u32 = 10;

/// The wait after [`MAX_ROUNDS`] lost races.
const CONTENTION_WAIT: Duration = Duration::from_millis(10);

/// How far a stored time may be ahead of the clock before the bucket is reset.
///
/// The clocks of a cluster's nodes differ slightly. If the slowest node reset the bucket each time,
/// the other nodes would gain that difference in tokens again and again.
const MAX_CLOCK_SKEW_US: i64 = 1_000_000;

/// The longest time that a bucket may take to fill: 1,000 years. It keeps the arithmetic within 64
/// bits.
const MAX_FILL_TIME_US: i64 = 1_000 * 365 * 24 * 60 * 60 * 1_000_000;

/// The result of [`Store::take_tokens`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grant {
    /// This many tokens were taken: at least one, and no more than were wanted.
    Granted(usize),
    /// No token was taken. Try again after this time, when the bucket has enough.
    Wait(Duration),
}

impl Store {
    /// Takes up to `wanted` tokens from the bucket of `receiver`, or none if it has fewer than
    /// `needed`. Both must be at least 1, and count as at most the burst.
    ///
    /// A new bucket starts full. A call that finds the bucket empty writes nothing, unless the
    /// database's clock has stepped back. The bucket is then reset to empty, once.
    ///
    /// # Errors
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, tokens may have been taken. They are not returned to the bucket.
    pub(crate) async fn take_tokens(
        &self,
        receiver: &str,
        limit: RateLimit,
        needed: usize,
        wanted: usize,
    ) -> Result<Grant, Error> {
        let bucket = Bucket::new(receiver, limit);
        let wanted = i64::try_from(wanted).unwrap_or(i64::MAX);
        let wanted = wanted.clamp(1, bucket.burst);
        let needed = i64::try_from(needed).unwrap_or(i64::MAX).clamp(1, wanted);
        for round in 1..=MAX_ROUNDS {
            match self.try_take_tokens(bucket, needed, wanted).await {
                Ok(Some(grant)) => return Ok(grant),
                Ok(None) => {}
                Err(error) if round < MAX_ROUNDS && self.is_write_conflict(&error) => {
                    tracing::debug!(
                        name: "hare.rate_limit_conflict",
                        outbox = self.outbox(),
                        error = %Chain(&error),
                        "taking rate limit tokens conflicted with another relay; retrying"
                    );
                }
                Err(error) => return Err(error),
            }
        }
        // A hidden bucket loses every round.
        self.require_rows(&[(Table::RateLimit, Command::Update)])
            .await?;
        Ok(Grant::Wait(CONTENTION_WAIT))
    }

    /// Reads the bucket and acts on its state. Returns `None` if it must be read again, because
    /// this call has created or reset it, or because another relay took the tokens first.
    async fn try_take_tokens(
        &self,
        bucket: Bucket<'_>,
        needed: i64,
        wanted: i64,
    ) -> Result<Option<Grant>, Error> {
        let names = &self.names;
        let is_postgres = self.backend() == DbBackend::Postgres;
        // The combined statement takes whatever the bucket has.
        let is_combined = is_postgres && needed == 1;
        // MySQL has no `UPDATE ... RETURNING`. On SQLite, any `UPDATE` takes the database's write
        // lock, even if the bucket is empty. Both therefore read first.
        let read = if is_postgres {
            read_and_take_statement(names, bucket, if is_combined { wanted } else { 0 })
        } else {
            read_statement(names, bucket)
        };
        let state = self
            .bounded()
            .optional(DURING, read, model::<BucketState>)
            .await?;
        let Some(state) = state else {
            self.execute(DURING, create_statement(names, bucket))
                .await?;
            return Ok(None);
        };

        let elapsed_us = state.now_us.saturating_sub(state.empty_at_us);
        if elapsed_us < -MAX_CLOCK_SKEW_US {
            let reset = reset_statement(names, bucket, state.empty_at_us);
            self.execute(DURING, reset).await?;
            return Ok(None);
        }
        let needed_us = needed * bucket.interval_us;
        if elapsed_us < needed_us {
            let wait_us = needed_us.abs_diff(elapsed_us);
            return Ok(Some(Grant::Wait(Duration::from_micros(wait_us))));
        }

        let tokens = wanted.min(elapsed_us / bucket.interval_us);
        let is_taken = if is_combined {
            state.taken > 0
        } else {
            let take = take_statement(names, bucket, tokens);
            self.execute(DURING, take).await? > 0
        };
        let tokens = usize::try_from(tokens).unwrap_or(1);
        Ok(is_taken.then_some(Grant::Granted(tokens)))
    }

    /// Returns true if the server rolled a statement back in favour of a concurrent one, as Galera
    /// does when two nodes change the same row.
    ///
    /// A missed deadline has no source and does not count. Neither does a busy SQLite file, for
    /// which the statement has already waited.
    fn is_write_conflict(&self, error: &Error) -> bool {
        self.backend() != DbBackend::Sqlite
            && matches!(error, Error::Retryable { source, .. } if source.is_some())
    }
}

/// A receiver's limit, in the units of the table.
#[derive(Debug, Clone, Copy)]
struct Bucket<'a> {
    receiver: &'a str,
    /// The time in which the bucket gains one token. At least 1.
    interval_us: i64,
    /// The number of tokens in a full bucket. At least 1.
    burst: i64,
}

impl<'a> Bucket<'a> {
    /// Converts `limit`. The interval is rounded up, so that the rate is never exceeded.
    fn new(receiver: &'a str, limit: RateLimit) -> Self {
        let events = u128::from(limit.events.max(1));
        let interval_us = limit.period.as_nanos().div_ceil(events * 1_000);
        let interval_us = i64::try_from(interval_us).unwrap_or(i64::MAX);
        let interval_us = interval_us.clamp(1, MAX_FILL_TIME_US);
        Self {
            receiver,
            interval_us,
            burst: i64::from(limit.burst).clamp(1, MAX_FILL_TIME_US / interval_us),
        }
    }

    /// Returns the time that an empty bucket takes to fill.
    fn fill_time_us(self) -> i64 {
        self.burst * self.interval_us
    }
}

/// A bucket's row and the database's time, before any tokens were taken.
#[derive(Debug, FromQueryResult)]
struct BucketState {
    empty_at_us: i64,
    now_us: i64,
    /// The number of tokens that the reading statement took.
    taken: i64,
}

/// Returns an expression for the current Unix time in microseconds.
fn now_us(names: &TableNames) -> Fragment {
    let template = match names.backend {
        DbBackend::Postgres => "CAST(EXTRACT(EPOCH FROM {now}) * 1000000 AS bigint)",
        DbBackend::MySql => "TIMESTAMPDIFF(MICROSECOND, '1970-01-01 00:00:00', {now})",
        // SQLite's clock counts milliseconds. 2440587.5 is the Julian day of the Unix epoch.
        _ => "(CAST(ROUND((julianday({now}) - 2440587.5) * 86400000) AS INTEGER) * 1000)",
    };
    table_sql!(names, template)
}

/// Builds the query for the [`BucketState`]. It returns no row if the bucket does not exist.
fn read_statement(names: &TableNames, bucket: Bucket<'_>) -> Statement {
    statement!(
        names,
        "SELECT empty_at_us, {now_us} AS now_us, 0 AS taken FROM hare_rate_limit\
         \nWHERE receiver = {receiver}",
        now_us = now_us(names),
        receiver = bucket.receiver,
    )
}

/// Builds the `UPDATE` that takes exactly `tokens` tokens, or changes nothing if fewer are left.
/// `tokens` must not exceed the burst.
fn take_statement(names: &TableNames, bucket: Bucket<'_>, tokens: i64) -> Statement {
    let greatest = match names.backend {
        DbBackend::Sqlite => "MAX",
        _ => "GREATEST",
    };
    statement!(
        names,
        "UPDATE hare_rate_limit\
         \nSET empty_at_us = {greatest}(empty_at_us, {now_us} - {fill_time}) + {cost}\
         \nWHERE receiver = {receiver} AND empty_at_us <= {now_us} - {cost}",
        greatest = Fragment::text(greatest),
        now_us = now_us(names),
        fill_time = bucket.fill_time_us(),
        cost = tokens * bucket.interval_us,
        receiver = bucket.receiver,
    )
}

/// Builds PostgreSQL's combination of [`read_statement`] and [`take_statement`]. `wanted` must not
/// exceed the burst.
///
/// If the `UPDATE` waits for another relay, PostgreSQL checks its condition again on the new row
/// (<https://www.postgresql.org/docs/current/transaction-iso.html#XACT-READ-COMMITTED>).
fn read_and_take_statement(names: &TableNames, bucket: Bucket<'_>, wanted: i64) -> Statement {
    statement!(
        names,
        "WITH bucket AS (\
         \n  SELECT receiver, empty_at_us, now_us,\
         \n    LEAST({wanted}, (now_us - empty_at_us) / {interval}) AS tokens\
         \n  FROM hare_rate_limit, (SELECT {now_us} AS now_us) AS clock\
         \n  WHERE receiver = {receiver}\
         \n), updated AS (\
         \n  UPDATE hare_rate_limit AS r\
         \n  SET empty_at_us = GREATEST(r.empty_at_us, b.now_us - {fill_time}) + b.tokens * {interval}\
         \n  FROM bucket AS b\
         \n  WHERE r.receiver = b.receiver AND b.tokens > 0\
         \n    AND r.empty_at_us <= b.now_us - b.tokens * {interval}\
         \n  RETURNING b.tokens\
         \n)\
         \nSELECT empty_at_us, now_us, COALESCE((SELECT tokens FROM updated), 0) AS taken FROM bucket",
        wanted,
        interval = bucket.interval_us,
        now_us = now_us(names),
        receiver = bucket.receiver,
        fill_time = bucket.fill_time_us(),
    )
}

/// Builds the `INSERT` of a full bucket. It changes nothing if the bucket exists.
fn create_statement(names: &TableNames, bucket: Bucket<'_>) -> Statement {
    let on_conflict = match names.backend {
        // `INSERT IGNORE` would also hide errors other than a duplicate key.
        DbBackend::MySql => "ON DUPLICATE KEY UPDATE empty_at_us = empty_at_us",
        _ => "ON CONFLICT (receiver) DO NOTHING",
    };
    statement!(
        names,
        "INSERT INTO hare_rate_limit (receiver, empty_at_us)\
         \nVALUES ({receiver}, {now_us} - {fill_time})\
         \n{on_conflict}",
        receiver = bucket.receiver,
        now_us = now_us(names),
        fill_time = bucket.fill_time_us(),
        on_conflict = Fragment::text(on_conflict),
    )
}

/// Builds the `UPDATE` that makes a bucket empty as of now, if it still has the time `seen_us` and
/// that time is in the future.
///
/// A statement reads the clock before it waits for a lock, so a slow read can see a time that only
/// appears to be in the future. This statement starts after `seen_us` was written. It therefore
/// matches only if the clock has really stepped back.
fn reset_statement(names: &TableNames, bucket: Bucket<'_>, seen_us: i64) -> Statement {
    statement!(
        names,
        "UPDATE hare_rate_limit SET empty_at_us = {now_us}\
         \nWHERE receiver = {receiver} AND empty_at_us = {seen_us} AND empty_at_us > {now_us}",
        now_us = now_us(names),
        receiver = bucket.receiver,
        seen_us,
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::{ConnectOptions, ConnectionTrait, Database};
    use sea_orm_migration::SchemaManager;

    use super::*;
    use crate::outbox;
    use crate::store::sql::clock::Clock;

    const SECOND: Duration = Duration::from_secs(1);
    const HOUR: Duration = Duration::from_hours(1);

    fn limit(events: u32, period: Duration, burst: u32) -> RateLimit {
        RateLimit {
            events,
            period,
            burst,
        }
    }

    async fn store() -> Store {
        let options = ConnectOptions::new("sqlite::memory:")
            .max_connections(1)
            .to_owned();
        let db = Database::connect(options).await.unwrap();
        for migration in hare_seaorm_migration::recommended_migrations() {
            migration.up(&SchemaManager::new(&db)).await.unwrap();
        }
        Store::new::<outbox::Entity>(db, None, Clock::default())
    }

    #[test]
    fn the_interval_is_rounded_up_to_whole_microseconds() {
        let interval = |events, period| Bucket::new("mail", limit(events, period, 1)).interval_us;
        assert_eq!(interval(4, SECOND), 250_000);
        assert_eq!(interval(3, SECOND), 333_334);
        assert_eq!(interval(2, Duration::from_nanos(2_001)), 2);
        assert_eq!(interval(u32::MAX, SECOND), 1);
    }

    #[tokio::test]
    async fn a_grant_is_bounded_by_the_request_and_by_the_tokens_left() {
        let store = store().await;
        let take = |wanted| store.take_tokens("mail", limit(1, HOUR, 5), 1, wanted);
        assert_eq!(take(2).await.unwrap(), Grant::Granted(2));
        assert_eq!(take(usize::MAX).await.unwrap(), Grant::Granted(3));
        let Grant::Wait(wait) = take(1).await.unwrap() else {
            panic!("the bucket is not empty");
        };
        assert!(HOUR / 2 < wait && wait <= HOUR, "{wait:?}");
    }

    #[tokio::test]
    async fn a_bucket_with_fewer_tokens_than_needed_keeps_them() {
        let store = store().await;
        let take = |needed| store.take_tokens("mail", limit(1, HOUR, 5), needed, 4);
        assert_eq!(take(3).await.unwrap(), Grant::Granted(4));
        let grant = take(3).await.unwrap();
        assert!(
            matches!(grant, Grant::Wait(wait) if wait > HOUR),
            "{grant:?}"
        );
        assert_eq!(take(1).await.unwrap(), Grant::Granted(1));
    }

    #[tokio::test]
    async fn extreme_limits_do_not_overflow() {
        let store = store().await;
        let slowest = limit(1, Duration::MAX, u32::MAX);
        let take = || store.take_tokens("slow", slowest, 1, usize::MAX);
        assert_eq!(take().await.unwrap(), Grant::Granted(1));
        assert!(matches!(take().await.unwrap(), Grant::Wait(_)));

        let fastest = limit(u32::MAX, Duration::from_nanos(1), u32::MAX);
        let grant = store.take_tokens("fast", fastest, 1, 1_000).await.unwrap();
        assert_eq!(grant, Grant::Granted(1_000));
    }

    #[tokio::test]
    async fn a_stored_time_in_the_far_future_costs_one_interval() {
        let store = store().await;
        let insert = format!("INSERT INTO hare_rate_limit VALUES ('mail', {})", i64::MAX);
        store.db().execute_unprepared(&insert).await.unwrap();
        let grant = store.take_tokens("mail", limit(1, HOUR, 5), 1, 1).await;
        assert!(
            matches!(grant, Ok(Grant::Wait(wait)) if wait <= HOUR),
            "{grant:?}"
        );
    }

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let bucket = Bucket::new("mail", limit(5, SECOND, 10));
        let mut statements = vec![read_statement(names, bucket)];
        statements.push(match names.backend {
            DbBackend::Postgres => read_and_take_statement(names, bucket, 3),
            _ => take_statement(names, bucket, 3),
        });
        statements.push(create_statement(names, bucket));
        statements.push(reset_statement(names, bucket, 0));
        statements
    }

    reviewed_sql!(every_statement);
}
