//! Records failures, defers and releases events, and renews leases. Successes are recorded in
//! `publish`.
//!
//! An event is *held* by a claim while it is unpublished and carries that claim's lease token.
//!
//! Invariant: every statement here affects only held events. A relay that lost its lease therefore
//! cannot fail, release or renew an event that another relay holds, nor a new event that got the
//! same sequence after a failover.
//!
//! Rows are selected by sequence, in chunks, and each statement is one round trip. On MySQL the
//! primary key is forced, because on a small table the optimizer would scan all rows and wait for
//! any row that a writer has locked.

use std::collections::HashSet;
use std::slice;
use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use uuid::Uuid;

use super::failure_events::OnRejection;
use super::waiting::is_scheduled;
use crate::error::Error;
use crate::event::failure::FailureEvent;
use crate::store::run::{Store, sequence};
use crate::store::sql::clock::interval_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, case_by_sequence, in_batch, max_list_len, padded, sql, statement,
    table_sql, unindexed,
};

/// A failed delivery to record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) sequence: i64,
    /// The text to store in `last_error`.
    pub(crate) error: String,
    /// The delay before the next attempt. `None` makes the event a dead letter.
    pub(crate) retry_after: Option<Duration>,
    /// Whether the dead letter stops blocking later events of its ordering key. Ignored if the
    /// event is retried.
    pub(crate) releases_key: bool,
}

/// An event to postpone without counting an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Deferral {
    pub(crate) sequence: i64,
    /// The text to store in `last_error`.
    pub(crate) reason: String,
    pub(crate) delay: Duration,
}

/// The `SET` assignment that undoes a claim's increment of `claims`.
const UNCOUNT_CLAIM: &str = "claims = CASE WHEN claims > 0 THEN claims - 1 ELSE 0 END, ";

/// The `SET` assignments that clear an event's lease.
pub(in crate::store) const CLEAR_LEASE: &str =
    "lease_token = NULL, lease_until = NULL, leased_by = NULL";

impl Store {
    /// Records failed deliveries and returns the sequences that were updated. Events that the claim
    /// `token` no longer holds are skipped.
    pub(crate) async fn fail(
        &self,
        token: Uuid,
        failures: &[Failure],
    ) -> Result<HashSet<i64>, Error> {
        let mut recorded = HashSet::new();
        for chunk in failures.chunks(MAX_CHUNK_ROWS) {
            recorded.extend(self.fail_chunk(token, chunk).await?);
        }
        Ok(recorded)
    }

    /// Like [`fail`](Self::fail) for dead letters, but also writes their failure events. It takes
    /// up to [`MAX_FAILURE_EVENTS`](super::failure_events::MAX_FAILURE_EVENTS).
    pub(crate) async fn fail_with_events(
        &self,
        token: Uuid,
        failures: &[(Failure, FailureEvent)],
    ) -> Result<Vec<i64>, Error> {
        let update = |failure| fail_statement(&self.names, token, slice::from_ref(failure));
        let updates = failures
            .iter()
            .map(|(failure, event)| (update(failure), event));
        self.dead_letter_with_events(updates.collect(), OnRejection::Log)
            .await
    }

    /// Records one chunk of failures, and returns the sequences that were updated.
    async fn fail_chunk(&self, token: Uuid, chunk: &[Failure]) -> Result<Vec<i64>, Error> {
        const DURING: &str = "recording failed deliveries";
        let fail = fail_statement(&self.names, token, chunk);
        if self.backend() != DbBackend::MySql {
            return self.bounded().all(DURING, fail, sequence).await;
        }
        // MySQL has no `RETURNING`, so first select the rows that `token` still holds. Lock them,
        // so that they are exactly the rows that the update then changes.
        let sequences: Vec<i64> = chunk.iter().map(|failure| failure.sequence).collect();
        let lock = held_statement(&self.names, token, &sequences, RowLock::ForUpdate);
        self.in_transaction(DURING, move |transaction| {
            Box::pin(async move {
                let held = transaction.query_all_raw(lock).await?;
                if !held.is_empty() {
                    transaction.execute_raw(fail).await?;
                }
                held.iter()
                    .map(sequence)
                    .collect::<Result<Vec<i64>, DbErr>>()
            })
        })
        .await
    }

    /// Releases the leases on undelivered events. Events that the claim `token` no longer holds are
    /// skipped.
    pub(crate) async fn release(
        &self,
        token: Uuid,
        sequences: &[i64],
        claims: ClaimCount,
    ) -> Result<(), Error> {
        let statement = |chunk: &[i64]| release_statement(&self.names, token, chunk, claims);
        self.in_chunks("releasing leases", sequences, statement)
            .await
    }

    /// Releases the events with [`ClaimCount::Decrement`], and makes each due after its delay.
    /// Returns whether the claim still held all of them.
    pub(crate) async fn defer(&self, token: Uuid, deferrals: &[Deferral]) -> Result<bool, Error> {
        let mut matched = 0;
        for chunk in deferrals.chunks(MAX_CHUNK_ROWS) {
            let statement = defer_statement(&self.names, token, chunk);
            matched += self.execute("deferring events", statement).await?;
        }
        Ok(matched == deferrals.len() as u64)
    }

    /// Sets only the `last_error` of each listed sequence that the claim `token` still holds.
    /// Returns whether it still holds all of them.
    pub(crate) async fn set_last_errors(
        &self,
        token: Uuid,
        errors: &[(i64, String)],
    ) -> Result<bool, Error> {
        let mut matched = 0;
        for chunk in errors.chunks(MAX_CHUNK_ROWS) {
            let statement = last_errors_statement(&self.names, token, chunk);
            matched += self.execute("recording an outage", statement).await?;
        }
        Ok(matched == errors.len() as u64)
    }

    /// Extends the leases to `lease` from now, and returns the sequences that the claim `token`
    /// still holds. Other events are left unchanged.
    pub(crate) async fn renew(
        &self,
        token: Uuid,
        lease: Duration,
        sequences: &[i64],
    ) -> Result<HashSet<i64>, Error> {
        const DURING: &str = "renewing leases";
        let mut held = HashSet::new();
        for chunk in sequences.chunks(max_list_len(self.backend())) {
            let statement = renew_statement(&self.names, token, lease, chunk);
            if self.backend() != DbBackend::MySql {
                held.extend(self.bounded().all(DURING, statement, sequence).await?);
            } else if self.execute(DURING, statement).await? == chunk.len() as u64 {
                // MySQL has no `RETURNING`, but the update matched as many rows as `chunk` has, so
                // all are still held. sqlx counts a matched row even if its value did not change.
                held.extend(chunk);
            } else {
                let statement = held_statement(&self.names, token, chunk, RowLock::None);
                held.extend(self.all(DURING, statement, sequence).await?);
            }
        }
        Ok(held)
    }
}

/// Builds the update that counts an attempt, stores the error and clears the lease of each failed
/// event. It also schedules the retry, or makes the event a dead letter.
fn fail_statement(names: &TableNames, token: Uuid, failures: &[Failure]) -> Statement {
    let backend = names.backend;
    let sequences_where = |predicate: fn(&&Failure) -> bool| -> Vec<i64> {
        failures
            .iter()
            .filter(predicate)
            .map(|failure| failure.sequence)
            .collect()
    };
    // The delay of a dead letter is `NULL`, which makes its `next_attempt_at` `NULL` too.
    let delays = case_by_sequence(failures, |failure| {
        (
            failure.sequence,
            interval_value(backend, failure.retry_after),
        )
    });
    let dead = sequences_where(|failure| failure.retry_after.is_none());
    let dead_lettered_at = if dead.is_empty() {
        Fragment::text("NULL")
    } else {
        table_sql!(
            names,
            "CASE WHEN sequence IN ({dead}) THEN {now} END",
            dead = padded(&dead),
        )
    };
    let releasing =
        sequences_where(|failure| failure.retry_after.is_none() && failure.releases_key);
    let releases_key = if releasing.is_empty() {
        Fragment::value(false)
    } else {
        sql!("sequence IN ({releasing})", releasing = padded(&releasing))
    };
    statement!(
        names,
        "UPDATE {table}{by_primary} SET attempts = attempts + 1,\
         \n  last_error = {errors},\
         \n  next_attempt_at = {next},\
         \n  dead_lettered_at = {dead_lettered_at},\
         \n  releases_key = {releases_key},\
         \n  claims = 0, {clear_lease}\
         \nWHERE {scope}{is_held}{returning}",
        errors = case_by_sequence(failures, |failure| (
            failure.sequence,
            failure.error.clone()
        )),
        next = names.clock.now_plus(backend, Some(delays)),
        dead_lettered_at,
        releases_key,
        clear_lease = Fragment::text(CLEAR_LEASE),
        is_held = is_held(backend, token, &sequences_where(|_| true)),
        returning = returning(backend),
    )
}

fn defer_statement(names: &TableNames, token: Uuid, deferrals: &[Deferral]) -> Statement {
    let backend = names.backend;
    let delay = |event: &Deferral| (event.sequence, interval_value(backend, Some(event.delay)));
    let reason = |event: &Deferral| (event.sequence, event.reason.clone());
    let sequences: Vec<i64> = deferrals.iter().map(|event| event.sequence).collect();
    statement!(
        names,
        "UPDATE {table}{by_primary} SET last_error = {reasons},\
         \n  next_attempt_at = {next},\
         \n  {uncount_claim}{clear_lease}\
         \nWHERE {scope}{is_held}",
        reasons = case_by_sequence(deferrals, reason),
        next = names
            .clock
            .now_plus(backend, Some(case_by_sequence(deferrals, delay))),
        uncount_claim = Fragment::text(UNCOUNT_CLAIM),
        clear_lease = Fragment::text(CLEAR_LEASE),
        is_held = is_held(backend, token, &sequences),
    )
}

fn last_errors_statement(names: &TableNames, token: Uuid, errors: &[(i64, String)]) -> Statement {
    let sequences: Vec<i64> = errors.iter().map(|(sequence, _)| *sequence).collect();
    statement!(
        names,
        "UPDATE {table}{by_primary} SET last_error = {texts}\
         \nWHERE {scope}{is_held}",
        texts = case_by_sequence(errors, Clone::clone),
        is_held = is_held(names.backend, token, &sequences),
    )
}

/// The effect of a release on the column `claims`, which counts the claims without an outcome.
#[derive(Clone, Copy)]
pub(crate) enum ClaimCount {
    /// Undoes the claim's increment, as if the event had not been claimed.
    Decrement,
    /// For possible poison events, which may be crashing the relay. Relays recognise such events by
    /// their count, and claim them individually.
    Keep,
}

fn release_statement(
    names: &TableNames,
    token: Uuid,
    sequences: &[i64],
    claim_count: ClaimCount,
) -> Statement {
    let claims = match claim_count {
        // A scheduled event keeps a count of one. It may have been sent, and a cancellation has no
        // other evidence of that.
        ClaimCount::Decrement => sql!(
            "claims = CASE WHEN claims > 1 THEN claims - 1\
             \n  WHEN {is_scheduled} THEN claims ELSE 0 END, ",
            is_scheduled = is_scheduled(""),
        ),
        ClaimCount::Keep => Fragment::default(),
    };
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {claims}{clear_lease}\
         \nWHERE {scope}{is_held}",
        claims,
        clear_lease = Fragment::text(CLEAR_LEASE),
        is_held = is_held(names.backend, token, sequences),
    )
}

fn renew_statement(
    names: &TableNames,
    token: Uuid,
    lease: Duration,
    sequences: &[i64],
) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET lease_until = {until}\
         \nWHERE {scope}{is_held}{returning}",
        until = names.after(Some(lease)),
        is_held = is_held(names.backend, token, sequences),
        returning = returning(names.backend),
    )
}

/// Whether a query locks the rows that it reads.
#[derive(Clone, Copy)]
enum RowLock {
    None,
    ForUpdate,
}

/// Builds a query for the events in `sequences` that the claim `token` holds. Only for MySQL, which
/// has no `RETURNING`.
fn held_statement(names: &TableNames, token: Uuid, sequences: &[i64], lock: RowLock) -> Statement {
    let lock = match lock {
        RowLock::None => "",
        RowLock::ForUpdate => "\nFOR UPDATE",
    };
    statement!(
        names,
        "SELECT sequence FROM {table} FORCE INDEX (PRIMARY)\
         \nWHERE {scope}{is_held}{lock}",
        is_held = is_held(names.backend, token, sequences),
        lock = Fragment::text(lock),
    )
}

/// Returns the condition that a row is unpublished, in a form that keeps the planner from choosing
/// a partial index for it.
pub(in crate::store) fn unpublished(backend: DbBackend) -> Fragment {
    unindexed(backend, &Fragment::text("published_at IS NULL"))
}

/// Returns the condition that a row is one of `sequences`, carries `token` and is unpublished.
pub(super) fn is_held(backend: DbBackend, token: Uuid, sequences: &[i64]) -> Fragment {
    sql!(
        "{sequence_matches} AND lease_token = {token} AND {unpublished}",
        sequence_matches = in_batch(backend, "sequence", sequences),
        token,
        unpublished = unpublished(backend),
    )
}

/// Returns the `RETURNING sequence` clause, or an empty fragment on MySQL, which does not support
/// it.
fn returning(backend: DbBackend) -> Fragment {
    match backend {
        DbBackend::MySql => Fragment::default(),
        _ => Fragment::text("\nRETURNING sequence"),
    }
}

/// Returns the start of a `DELETE` by primary key, up to its `WHERE`, and the qualifier to put
/// before column names in the condition (`"o."` or empty).
///
/// On MySQL this uses the multi-table syntax, the only `DELETE` that accepts an index hint.
pub(in crate::store) fn delete_clause(names: &TableNames) -> (Fragment, &'static str) {
    let (template, qualifier) = match names.backend {
        DbBackend::MySql => (
            "{by_key_is_safe}DELETE o FROM {table} AS o FORCE INDEX (PRIMARY)",
            "o.",
        ),
        _ => ("DELETE FROM {table}", ""),
    };
    (table_sql!(names, template), qualifier)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let token = Uuid::nil();
        let second = Duration::from_secs(1);
        let failure = |sequence, retry_after, releases_key| Failure {
            sequence,
            error: "refused".to_owned(),
            retry_after,
            releases_key,
        };
        let failures = [failure(1, Some(second), false), failure(2, None, true)];
        let deferral = Deferral {
            sequence: 1,
            reason: "throttled".to_owned(),
            delay: second,
        };
        vec![
            fail_statement(names, token, &failures),
            fail_statement(names, token, &failures[..1]),
            release_statement(names, token, &[1, 2], ClaimCount::Decrement),
            release_statement(names, token, &[1, 2], ClaimCount::Keep),
            renew_statement(names, token, Duration::from_secs(60), &[1, 2]),
            held_statement(names, token, &[1, 2], RowLock::ForUpdate),
            defer_statement(names, token, &[deferral]),
            last_errors_statement(names, token, &[(1, "down".to_owned())]),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
