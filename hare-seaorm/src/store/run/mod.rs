//! [`Store`] runs the statements of relays and operators: on a pooled connection, to completion,
//! and in READ COMMITTED. [`deadline`] bounds how long a relay waits for a statement, and [`pool`]
//! reserves a SQLite pool for each write. [`transaction`] has the settings of its transactions, and
//! [`primary`] keeps its queries away from replicas. [`indexes`] completes their index hints.
//!
//! At a stricter isolation level PostgreSQL tracks what a relay reads from the outbox, and aborts
//! writers that insert conflicting events with a serialisation failure
//! (<https://www.postgresql.org/docs/current/transaction-iso.html#XACT-SERIALIZABLE>). The module
//! `store::claim` explains why READ COMMITTED is sufficient for a relay.
//!
//! Invariant: a relay never makes a *writer* (a transaction that inserts events) fail. On SQLite,
//! this holds for a deferred transaction only while the relay can
//! [reserve its pool](crate::connection::reservation). Tested in `tests/databases/isolation.rs` and
//! `tests/adoption/`.
//!
//! `docs/reference/databases.md#sqlite-transactions` lists the unprotected cases. On PostgreSQL
//! above READ COMMITTED, a cancellation of a scheduled event also gets a retryable error if a relay
//! has dispatched the event since the snapshot.
//!
//! Invariant: PostgreSQL [compiles](https://www.postgresql.org/docs/current/jit-decision.html) no
//! recurring statement. It would do so for each execution, often for seconds, whenever skewed
//! statistics inflate the estimated cost. If a server has JIT, transactions turn it off locally,
//! and a query gets a transaction unless it is [bounded](Store::bounded). Writes outside a
//! transaction find their rows by key, or at the start of an index. Tested in
//! `tests/subscriptions/jit.rs`.
//!
//! Invariant: dropping a relay does not cancel a running statement. Only a [`Deadline`] cancels
//! one, and the statement's connection is then closed. Tested in `tests/relay/cancel.rs`.

pub(super) mod caller;
pub(crate) mod deadline;
pub(super) mod idle;
pub(super) mod indexes;
pub(super) mod pool;
pub(crate) mod primary;
mod transaction;

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use sea_orm::sea_query::TableRef;
use sea_orm::{
    ConnAcquireErr, ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr,
    FromQueryResult, QueryResult, Statement, TryGetable,
};

use super::run::deadline::{Deadline, Expiry, RoundTrip};
use super::run::pool::StorePool;
use super::run::transaction::{Limits, read_committed};
use super::sql::clock::Clock;
use super::sql::floor::{Floors, QueueId};
use super::sql::max_list_len;
use super::sql::needs::Needs;
use super::sql::table::{IndexNames, TableNames};
use crate::connection::reservation::Reserve;
use crate::connection::{
    AnyOutput, Conn, ErasedFuture, PRIMARY_HINT, close_idle_connections, erase_output,
    restore_output, run_to_completion, session_defaults,
};
use crate::error::{Error, is_read_only, is_unknown_index};
use crate::event::OutboxEntity;
use crate::event::subscription::SubscriptionRef;

/// An outbox table with its connection pool and its clock.
///
/// Many methods take `during`, a phrase such as "claiming events" that identifies the operation in
/// errors, logs and SQL comments.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    db: DatabaseConnection,
    reserve: Reserve,
    pub(super) names: TableNames,
    outbox: &'static str,
    /// `None` for operators' calls, which may scan the whole table.
    deadline: Option<Deadline>,
    /// What [`verify`](Self::verify) has confirmed. The copies of this store share it.
    pub(super) verified: Arc<Mutex<Needs>>,
    /// Empty unless the store belongs to a running relay.
    floors: Arc<Mutex<Floors>>,
    /// See [`on_primary`](Self::on_primary).
    requires_primary: bool,
    /// Whether a proxy is known to send reads to a replica. The copies of this store share it.
    has_split_reads: Arc<AtomicBool>,
    /// See [`bounded`](Self::bounded).
    is_bounded: bool,
}

impl Store {
    /// Creates a store without a deadline. `table` overrides the entity's table.
    pub(crate) fn new<E: OutboxEntity>(
        db: DatabaseConnection,
        table: Option<TableRef>,
        clock: Clock,
    ) -> Self {
        let mut names = TableNames::of::<E>(db.get_database_backend());
        if let Some(table) = table {
            names = names.in_table(table);
        }
        names.clock = clock;
        let outbox = E::default().table_name();
        Self {
            db,
            reserve: Reserve::DEFAULT,
            names,
            outbox,
            deadline: None,
            requires_primary: false,
            has_split_reads: Arc::default(),
            is_bounded: false,
            floors: Arc::default(),
            verified: Arc::default(),
        }
    }

    /// Gives every statement this deadline.
    pub(crate) fn with_deadline(mut self, deadline: Deadline) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Returns a copy whose statements keep their timeout, but ignore the shutdown of this run.
    pub(crate) fn for_any_run(&self) -> Self {
        let mut store = self.clone();
        if let Some(deadline) = &mut store.deadline {
            deadline.stopping = tokio::sync::watch::channel(false).1;
        }
        store
    }

    pub(super) fn without_deadline(self) -> Self {
        Self {
            deadline: None,
            ..self
        }
    }

    /// Shares the results of [`verify`](Self::verify) with the other stores of a handle.
    pub(crate) fn with_verified(self, verified: Arc<Mutex<Needs>>) -> Self {
        Self { verified, ..self }
    }

    /// Sets whether writes reserve a SQLite pool.
    pub(crate) fn with_reserve(self, reserve: Reserve) -> Self {
        Self { reserve, ..self }
    }

    /// Returns a copy with ten times the timeout, for background work that may scan much of the
    /// table.
    pub(crate) fn for_background(&self) -> Self {
        let mut store = self.clone();
        if let Some(deadline) = &mut store.deadline {
            deadline.timeout *= 10;
        }
        store
    }

    /// Returns a copy for a frequent query whose estimated cost is low with any statistics. Such a
    /// query needs no transaction to turn JIT off, which saves three round trips. If it writes, it
    /// also cannot keep its locks while the relay is frozen.
    pub(super) fn bounded(&self) -> Self {
        Self {
            is_bounded: true,
            ..self.clone()
        }
    }

    /// Returns the same store on another pool of the same database.
    pub(crate) fn on_pool(&self, db: DatabaseConnection) -> Self {
        Self { db, ..self.clone() }
    }

    /// Returns the store for the queue of `subscription`.
    pub(crate) fn for_subscription(&self, subscription: SubscriptionRef) -> Self {
        let mut store = self.for_outbox();
        store.names.subscription = Some(subscription);
        store
    }

    /// Returns the store for the outbox table itself.
    pub(crate) fn for_outbox(&self) -> Self {
        let mut store = self.clone();
        store.names.subscription = None;
        store.names.spans_subscriptions = false;
        store
    }

    /// Returns the store that lists and counts the rows of all subscriptions. It cannot write them.
    pub(crate) fn across_subscriptions(&self) -> Self {
        let mut store = self.clone();
        store.names = self.names.across_subscriptions();
        store
    }

    /// Returns whether this store reads [all subscriptions](Self::across_subscriptions).
    pub(crate) fn spans_subscriptions(&self) -> bool {
        self.names.spans_subscriptions
    }

    /// Returns the subscription whose queue this store uses.
    pub(crate) fn subscription(&self) -> Option<&SubscriptionRef> {
        self.names.subscription.as_ref()
    }

    /// Returns the subscription's name, for logs and reports.
    pub(crate) fn subscription_name(&self) -> Option<&str> {
        self.subscription().map(|subscription| &*subscription.name)
    }

    /// Returns the floors of all queues, which the copies of this store share.
    pub(crate) fn floors(&self) -> MutexGuard<'_, Floors> {
        self.floors.lock()
    }

    pub(crate) fn queue_id(&self) -> QueueId {
        self.subscription().map_or(QueueId::Outbox, |subscription| {
            QueueId::Subscription(subscription.id)
        })
    }

    /// Returns the names for a search that starts at the queue's floor, if it has one.
    pub(super) fn names_with_floor(&self) -> Cow<'_, TableNames> {
        match self.floors().get(self.queue_id()) {
            Some(floor) => Cow::Owned(self.names.with_floor(floor)),
            None => Cow::Borrowed(&self.names),
        }
    }

    /// Returns the names, for statements on another connection than this store's.
    pub(crate) fn into_names(self) -> TableNames {
        self.names
    }

    pub(crate) fn db(&self) -> &DatabaseConnection {
        &self.db
    }

    /// Returns the pool for the statements of [`run`](Self::run).
    pub(super) fn pool(&self) -> StorePool {
        StorePool {
            db: self.db.clone(),
            reserve: self.reserve,
        }
    }

    /// Returns the pool for a backfill that this store's relay runs. Above READ COMMITTED, the
    /// renewals of the relay's lease would abort the backfill's transactions.
    pub(crate) fn conn(&self) -> Conn<'_> {
        Conn::new(&self.db)
            .with_reserve(self.reserve)
            .read_committed()
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.names.clock
    }

    /// Returns the entity's table name, for logs and messages. It is not quoted for use in SQL.
    pub(crate) fn outbox(&self) -> &'static str {
        self.outbox
    }

    pub(crate) fn backend(&self) -> DbBackend {
        self.names.backend
    }

    /// Runs `statement` and returns the number of affected rows.
    ///
    /// The statement gets an explicit transaction only if it needs a server-side timeout, or if the
    /// pool's default isolation level is stricter than READ COMMITTED.
    pub(super) async fn execute(
        &self,
        during: &'static str,
        statement: Statement,
    ) -> Result<u64, Error> {
        let pool = self.pool();
        let statement = self.prepare(during, statement).await?;
        let limits = self.limits(during);
        let result = self.run(during, async move {
            let defaults = session_defaults(&pool.db).await;
            if limits.statement.is_some() || defaults.is_strict {
                read_committed(&pool, defaults, limits, |txn| txn.execute_raw(statement)).await
            } else {
                pool.execute_raw(statement).await
            }
        });
        Ok(result.await?.rows_affected())
    }

    /// Runs `statements` in one transaction, and returns the total number of affected rows.
    pub(super) async fn execute_atomically(
        &self,
        during: &'static str,
        statements: Vec<Statement>,
    ) -> Result<u64, Error> {
        let statements = match <[Statement; 1]>::try_from(statements) {
            Ok([statement]) => return self.execute(during, statement).await,
            Err(statements) if statements.is_empty() => return Ok(0),
            Err(statements) => statements,
        };
        self.in_transaction(during, move |transaction| {
            Box::pin(async move {
                let mut affected = 0;
                for statement in statements {
                    let result = transaction.execute_raw(with_label(during, statement));
                    affected += result.await?.rows_affected();
                }
                Ok(affected)
            })
        })
        .await
    }

    /// Runs one statement per chunk of `sequences`, in order. Each chunk commits separately.
    pub(super) async fn in_chunks(
        &self,
        during: &'static str,
        sequences: &[i64],
        statement: impl Fn(&[i64]) -> Statement,
    ) -> Result<(), Error> {
        for chunk in sequences.chunks(max_list_len(self.backend())) {
            self.execute(during, statement(chunk)).await?;
        }
        Ok(())
    }

    /// Runs `statement` like [`execute`](Self::execute), and returns its rows. It also gets a
    /// transaction if PostgreSQL might compile it, or if a proxy would send it to a replica.
    pub(super) async fn rows(
        &self,
        during: &'static str,
        statement: Statement,
    ) -> Result<Vec<QueryResult>, Error> {
        let statement = self.prepare(during, statement).await?;
        if self.requires_primary {
            return self.rows_from_primary(during, statement).boxed().await;
        }
        let pool = self.pool();
        let limits = self.limits(during);
        let is_bounded = self.is_bounded;
        self.run(during, async move {
            let defaults = session_defaults(&pool.db).await;
            let may_be_compiled = defaults.has_jit && !is_bounded;
            let has_limits = limits.statement.is_some() || limits.pins_primary;
            if has_limits || defaults.is_strict || may_be_compiled {
                read_committed(&pool, defaults, limits, |txn| txn.query_all_raw(statement)).await
            } else {
                pool.query_all_raw(statement).await
            }
        })
        .await
    }

    /// Returns true if `statement` yields at least one row.
    pub(super) async fn exists(
        &self,
        during: &'static str,
        statement: Statement,
    ) -> Result<bool, Error> {
        Ok(!self.rows(during, statement).await?.is_empty())
    }

    /// Runs `statement` and decodes each row with `read`.
    pub(super) async fn all<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: RowDecoder<T>,
    ) -> Result<Vec<T>, Error> {
        let rows = self.rows(during, statement).await?;
        decode(&rows, read).map_err(|error| Error::database(during, error))
    }

    /// Runs a statement that yields at most one row, and decodes that row.
    pub(super) async fn optional<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: RowDecoder<T>,
    ) -> Result<Option<T>, Error> {
        Ok(self.all(during, statement, read).await?.pop())
    }

    /// Runs a statement that yields exactly one row, and decodes it. A missing row is an error.
    pub(super) async fn one<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: RowDecoder<T>,
    ) -> Result<T, Error> {
        let missing = || {
            Error::database(
                during,
                DbErr::RecordNotFound("the query returned no row".to_owned()),
            )
        };
        self.optional(during, statement, read)
            .await?
            .ok_or_else(missing)
    }

    /// Runs `work` in a READ COMMITTED transaction, which is rolled back if `work` fails.
    pub(super) fn in_transaction<T: Send + 'static>(
        &self,
        during: &'static str,
        work: impl for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, DbErr>>
        + Send
        + 'static,
    ) -> impl Future<Output = Result<T, Error>> {
        let work: TransactionWork = Box::new(|transaction| erase_output(work(transaction)));
        restore_output(self.erased_transaction(during, work))
    }

    fn erased_transaction(
        &self,
        during: &'static str,
        work: TransactionWork,
    ) -> ErasedFuture<'_, Error> {
        let pool = self.pool();
        let limits = Limits {
            idle: None,
            ..self.limits(during)
        };
        let transaction = async move {
            let defaults = session_defaults(&pool.db).await;
            read_committed(&pool, defaults, limits, work).await
        };
        self.run_erased(during, transaction.boxed())
    }

    /// Runs `work` in a separate task until `work` finishes or misses the deadline. The task
    /// continues even if the caller is dropped.
    ///
    /// `work` must not move its statements to another task, where the deadline could not cancel
    /// them.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        during: &'static str,
        work: impl Future<Output = Result<T, DbErr>> + Send + 'static,
    ) -> impl Future<Output = Result<T, Error>> {
        restore_output(self.run_erased(during, erase_output(work)))
    }

    fn run_erased(
        &self,
        during: &'static str,
        work: ErasedFuture<'static>,
    ) -> ErasedFuture<'_, Error> {
        let db = self.db.clone();
        let outbox = self.outbox;
        let deadline = self.deadline.clone();
        let pool = self.pool();
        let indexes = Arc::clone(&self.names.indexes);
        let work = Box::pin(async move {
            pool.reserve.before_reading(&pool.db).await?;
            let result = work.await;
            if result.as_ref().is_err_and(is_unknown_index) {
                // The index was renamed, hidden or dropped, so it must be looked up again.
                *indexes.lock() = IndexNames::default();
            }
            result
        });
        let task = async move { Ok(supervise(&db, outbox, deadline, during, work).await) };
        Box::pin(async move {
            let outcome = run_to_completion(task).await;
            let value = outcome.map_err(|error| Error::database(during, error))??;
            if let Some(deadline) = &self.deadline {
                *deadline.last_round_trip.lock() = Some(RoundTrip {
                    ended_at: self.clock().monotonic(),
                    wall_time: chrono::Utc::now(),
                });
            }
            Ok(value)
        })
    }
}

/// The statements of a transaction.
type TransactionWork = Box<dyn for<'t> FnOnce(&'t DatabaseTransaction) -> ErasedFuture<'t> + Send>;

/// Runs `work` under the deadline. A missed deadline becomes an [`Error::Retryable`].
///
/// Closes the pool's idle connections after a failure that suggests they are unusable: a read-only
/// database, a timeout while acquiring a connection, or a statement timeout.
async fn supervise(
    db: &DatabaseConnection,
    outbox: &'static str,
    deadline: Option<Deadline>,
    during: &'static str,
    work: ErasedFuture<'static>,
) -> Result<AnyOutput, Error> {
    let outcome = match &deadline {
        Some(deadline) => {
            deadline
                .enforce(db.get_database_backend(), during, work)
                .await
        }
        None => Ok(work.await),
    };
    match outcome {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => {
            if is_read_only(&error) {
                reconnect_to_primary(db, outbox, during).await;
            } else if matches!(error, DbErr::ConnectionAcquire(ConnAcquireErr::Timeout)) {
                // Close idle connections, which may have caused the timeout. The pool pings each
                // before handing it out, so an unresponsive one can use up the whole acquire
                // timeout.
                close_idle_connections(db, Duration::ZERO).await;
            }
            Err(Error::database(during, error))
        }
        Err(expiry) => {
            let reason = expiry.reason();
            tracing::warn!(name: "hare.statement_timed_out", outbox, during, error = reason, "a statement timed out");
            if expiry != Expiry::Stop {
                // Close the idle connections, because a network fault or a failover may have broken
                // them too. Do not wait to close the busy ones. If the pool is merely exhausted,
                // they are healthy.
                close_idle_connections(db, Duration::ZERO).await;
            }
            Err(Error::retryable(during, reason))
        }
    }
}

/// Reports a read-only database, and closes the idle connections, which may still lead to the old
/// primary after a failover.
async fn reconnect_to_primary(db: &DatabaseConnection, outbox: &'static str, during: &'static str) {
    tracing::warn!(name: "hare.database_read_only", outbox, during, "the database is read-only, reconnecting");
    // Wait for sqlx to return the last connection to the pool, so that it is closed too.
    close_idle_connections(db, Duration::from_secs(1)).await;
}

/// Appends `during` to the statement as a SQL comment. Operators use the comment to find the
/// statement in the database log, and tests use it to wait for the statement.
///
/// On PostgreSQL, it also prepends [`PRIMARY_HINT`].
pub(super) fn with_label(during: &'static str, mut statement: Statement) -> Statement {
    if statement.db_backend == DbBackend::Postgres {
        statement.sql.insert_str(0, PRIMARY_HINT);
    }
    statement.sql.extend([" /* hare: ", during, " */"]);
    statement
}

/// A function that decodes one row.
type RowDecoder<T> = fn(&QueryResult) -> Result<T, DbErr>;

/// Runs `statement` on the caller's connection and decodes each row with `read`.
pub(super) async fn all<T>(
    db: &impl ConnectionTrait,
    statement: Statement,
    read: RowDecoder<T>,
) -> Result<Vec<T>, DbErr> {
    decode(&db.query_all_raw(statement).await?, read)
}

fn decode<T>(rows: &[QueryResult], read: RowDecoder<T>) -> Result<Vec<T>, DbErr> {
    // `collect` would compile some twenty more functions for each `T`.
    let mut decoded = Vec::with_capacity(rows.len());
    for row in rows {
        decoded.push(read(row)?);
    }
    Ok(decoded)
}

/// Decodes the `sequence` column of a row.
pub(super) fn sequence(row: &QueryResult) -> Result<i64, DbErr> {
    row.try_get("", "sequence")
}

/// Decodes a whole row as `M`.
pub(super) fn model<M: FromQueryResult>(row: &QueryResult) -> Result<M, DbErr> {
    M::from_query_result(row, "")
}

/// Decodes a count from an `i64` column. A negative value becomes 0.
pub(super) fn count(row: &QueryResult, column: &str) -> Result<u64, DbErr> {
    Ok(u64::try_from(row.try_get::<i64>("", column)?).unwrap_or(0))
}

/// Decodes a nullable column. `NULL` becomes `T::default()`.
pub(super) fn or_default<T: TryGetable + Default>(
    row: &QueryResult,
    column: &str,
) -> Result<T, DbErr> {
    Ok(row.try_get::<Option<T>>("", column)?.unwrap_or_default())
}
