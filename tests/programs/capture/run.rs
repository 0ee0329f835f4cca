//! Runs a program, including its transactions and cancellations, and decides which errors are
//! expected.

use futures_util::future::{BoxFuture, try_join_all};
use hare_seaorm::capture::with_context;
use hare_seaorm::{Connection, Error, Transaction};
use hare_seaorm_tests::gate::{Gate, drop_after};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbErr, RuntimeErr,
    TransactionSession, TransactionTrait,
};
use tokio::sync::watch;

use super::origins::Origins;
use super::program::{End, Program, Step};
use super::write::Write;

/// Describes a violated invariant.
pub type Failure = String;

/// Runs programs. The first session has a pool of one connection, so a write that it cancels has
/// ended before its next write starts.
pub struct Runner<'t> {
    t: &'t TestDb,
    one: DatabaseConnection,
    gate: Gate,
    /// The number of statements that have completed on the pool `one`.
    ended: watch::Receiver<usize>,
    many: DatabaseConnection,
    pub origins: Origins,
}

/// The connection or transaction that a write runs on.
#[derive(Clone, Copy)]
enum Target<'a> {
    PlainPool(&'a DatabaseConnection),
    CapturingPool(&'a Connection),
    PlainTxn(&'a DatabaseTransaction),
    CapturingTxn(&'a Transaction),
}

impl Target<'_> {
    fn is_pool(self) -> bool {
        matches!(self, Self::PlainPool(_) | Self::CapturingPool(_))
    }

    async fn ping(self) -> Result<(), DbErr> {
        let result = match self {
            Self::PlainPool(db) => db.execute_unprepared("SELECT 1").await,
            Self::CapturingPool(db) => db.execute_unprepared("SELECT 1").await,
            Self::PlainTxn(db) => db.execute_unprepared("SELECT 1").await,
            Self::CapturingTxn(db) => db.execute_unprepared("SELECT 1").await,
        };
        result.map(drop)
    }
}

/// The known state of a transaction.
#[derive(Debug, Clone, Copy, Default)]
struct TransactionState {
    /// Writes record their [origin](Origins) in their events.
    records_origins: bool,
    /// The number of the outermost transaction, or of the write on a pool. It is `None` if the
    /// transaction cannot have an id.
    number: Option<i64>,
    /// Other sessions write at the same time.
    is_shared: bool,
    /// A statement failed outside a savepoint, so PostgreSQL rejects all further statements.
    is_aborted: bool,
    /// A captured write was cancelled in this transaction.
    has_cancelled_write: bool,
    /// A write was cancelled in this transaction or a nested one. sqlx reports the error of a
    /// cancelled statement to the next statement.
    may_have_stale_error: bool,
    /// The transaction was rolled back with all enclosing ones, either by InnoDB to resolve a
    /// deadlock, or by SeaORM because a nested one failed to begin. A capturing transaction then
    /// refuses to continue, while a plain one does not notice.
    is_rolled_back: bool,
}

impl TransactionState {
    /// Returns whether any statement may fail because of an earlier failure or cancellation.
    fn may_fail(self) -> bool {
        self.is_aborted || self.may_have_stale_error || self.is_rolled_back
    }

    /// Returns whether Citus has given up a worker's part of the transaction, which can follow a
    /// distributed deadlock inside a savepoint.
    fn has_failed_on_citus(self, error: &DbErr) -> bool {
        let error = format!("{error:?}");
        // A worker reports an aborted transaction (25P02) or a missing savepoint (3B001).
        let is_out_of_step = error.contains("while executing command on")
            && (error.contains("25P02") || error.contains("3B001"));
        self.is_shared && (is_out_of_step || error.contains("connection marked as essential"))
    }
}

/// Parts of the errors that Citus also returns without capture.
const CITUS_LIMITS: [&str; 2] = [
    "modifying the partition value",
    "there was a parallel operation",
];

enum Cause {
    /// The database or the library rejected the write.
    Refused,
    /// The write would have changed an ordering key.
    KeyChange,
    Retryable,
    Unexpected,
}

impl Cause {
    fn of(error: &DbErr) -> Self {
        match Error::find(error) {
            Some(found) if found.is_retryable() => return Self::Retryable,
            Some(Error::Unsupported { .. }) => return Self::Refused,
            Some(Error::Validation { reason, .. })
                if reason.contains("ordering_key_may_change") =>
            {
                return Self::KeyChange;
            }
            Some(_) => return Self::Unexpected,
            None => {}
        }
        let driver = match error {
            DbErr::RecordNotUpdated
            | DbErr::RecordNotInserted
            | DbErr::RecordNotFound(_)
            | DbErr::BackendNotSupported { .. } => {
                return Self::Refused;
            }
            DbErr::Exec(RuntimeErr::SqlxError(driver))
            | DbErr::Query(RuntimeErr::SqlxError(driver)) => driver,
            _ => return Self::Unexpected,
        };
        let Some(code) = driver
            .as_database_error()
            .and_then(|database| database.code())
        else {
            return Self::Unexpected;
        };
        match (code.parse::<u32>().map(|number| number & 0xff), &*code) {
            (_, "40001" | "40P01") => Self::Retryable,
            // An upsert affected a row twice (21000), or a constraint was violated (class 23).
            (_, "21000") => Self::Refused,
            _ if CITUS_LIMITS
                .iter()
                .any(|text| driver.to_string().contains(text)) =>
            {
                Self::Refused
            }
            (_, code) if code.len() == 5 && code.starts_with("23") => Self::Refused,
            (Ok(5 | 6), _) => Self::Retryable,
            (Ok(19), _) => Self::Refused,
            _ => Self::Unexpected,
        }
    }
}

impl<'t> Runner<'t> {
    pub async fn new(t: &'t TestDb) -> Self {
        let (mut one, gate) = t.gated_pool(1).await;
        let ended = Statements::count(&mut one);
        let many = t.another_pool(5).await;
        Self {
            t,
            one,
            gate,
            ended,
            many,
            origins: Origins::default(),
        }
    }

    /// Runs the first session, then the others concurrently.
    pub async fn run(&self, program: &Program) -> Result<(), Failure> {
        let (first, others) = program.sessions.split_first().expect("a session");
        let capturing = [&self.one, &self.many].map(|pool| Connection::new(pool.clone()));
        let [one, many] = match program.is_capturing {
            true => [
                Target::CapturingPool(&capturing[0]),
                Target::CapturingPool(&capturing[1]),
            ],
            false => [Target::PlainPool(&self.one), Target::PlainPool(&self.many)],
        };
        let initial = TransactionState {
            records_origins: program.has_transaction_ids,
            ..TransactionState::default()
        };
        let mut state = initial;
        self.steps(one, first, &mut state).await?;
        let concurrent = others.iter().map(|steps| async move {
            let mut state = TransactionState {
                is_shared: true,
                ..initial
            };
            self.steps(many, steps, &mut state).await
        });
        try_join_all(concurrent).await?;
        // This gets the connection only after the last dropped transaction has been rolled back.
        let end = self.one.execute_unprepared("SELECT 1").await;
        end.map(drop)
            .map_err(|error| format!("the pool's connection is broken: {error:?}"))
    }

    fn steps<'a>(
        &'a self,
        target: Target<'a>,
        steps: &'a [Step],
        state: &'a mut TransactionState,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            for step in steps {
                if target.is_pool() {
                    let is_plain =
                        matches!(step, Step::Transaction { is_capturing, .. } if !is_capturing);
                    let has_id = !is_plain || self.t.backend == Backend::Postgres;
                    state.number = has_id.then(|| self.origins.next_number());
                }
                match step {
                    Step::Write {
                        write,
                        cancel_after,
                        uses_inner,
                    } => {
                        self.write(target, write, *cancel_after, *uses_inner, state)
                            .await?;
                    }
                    Step::Transaction {
                        is_capturing,
                        steps,
                        end,
                    } => {
                        macro_rules! inside {
                            ($begin:expr, $target:ident) => {
                                self.inside(
                                    $begin.await,
                                    |begun| Target::$target(begun),
                                    steps,
                                    *end,
                                    *state,
                                )
                                .await?
                            };
                        }
                        let inner = match target {
                            Target::PlainPool(db) if *is_capturing => {
                                inside!(hare_seaorm::begin(db), CapturingTxn)
                            }
                            Target::PlainPool(db) => inside!(db.begin(), PlainTxn),
                            Target::CapturingPool(db) if *is_capturing => {
                                inside!(db.begin(), CapturingTxn)
                            }
                            Target::CapturingPool(db) => inside!(db.plain().begin(), PlainTxn),
                            Target::PlainTxn(outer) => inside!(outer.begin(), PlainTxn),
                            Target::CapturingTxn(outer) => inside!(outer.begin(), CapturingTxn),
                        };
                        if !target.is_pool() {
                            *state = inner;
                        }
                    }
                }
                if state.is_rolled_back && !matches!(target, Target::CapturingTxn(_)) {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Runs steps in a transaction and ends it. Returns the new state of the enclosing transaction.
    async fn inside<T: TransactionSession>(
        &self,
        begun: Result<T, DbErr>,
        target: impl for<'a> Fn(&'a T) -> Target<'a> + Send,
        steps: &[Step],
        end: End,
        outer: TransactionState,
    ) -> Result<TransactionState, Failure> {
        let may_fail = |state: TransactionState, error: &DbErr| {
            state.may_fail()
                || state.has_failed_on_citus(error)
                || ((state.has_cancelled_write || state.is_shared)
                    && matches!(Cause::of(error), Cause::Retryable))
        };
        let transaction = match begun {
            Ok(transaction) => transaction,
            Err(error) if may_fail(outer, &error) => {
                return Ok(TransactionState {
                    is_rolled_back: true,
                    ..outer
                });
            }
            Err(error) => return Err(format!("failed to begin a transaction: {error:?}")),
        };
        let mut inner = outer;
        self.steps(target(&transaction), steps, &mut inner).await?;
        // A documented exception: the library cannot stop a plain transaction from committing.
        let must_not_commit = matches!(target(&transaction), Target::PlainTxn(_))
            && (inner.has_cancelled_write || inner.is_rolled_back);
        match end {
            End::Commit if !must_not_commit => match transaction.commit().await {
                Ok(()) => return Ok(inner),
                Err(error) if may_fail(inner, &error) => {}
                Err(error) => return Err(format!("failed to commit a transaction: {error:?}")),
            },
            End::Drop => drop(transaction),
            End::Commit | End::RollBack => {
                let rolled_back = transaction.rollback().await;
                // InnoDB may already have rolled it back, together with the enclosing transactions.
                if let Err(error) = rolled_back
                    && !inner.may_fail()
                    && !inner.has_failed_on_citus(&error)
                {
                    return Err(format!("failed to roll back a transaction: {error:?}"));
                }
            }
        }
        Ok(TransactionState {
            is_rolled_back: inner.is_rolled_back,
            may_have_stale_error: inner.may_have_stale_error,
            ..outer
        })
    }

    async fn write(
        &self,
        target: Target<'_>,
        write: &Write,
        cancel_after: Option<usize>,
        uses_inner: bool,
        state: &mut TransactionState,
    ) -> Result<(), Failure> {
        let is_mysql_family = self.t.backend.is_mysql_family();
        let is_plain = matches!(target, Target::PlainTxn(_));
        let target = match target {
            // On MariaDB and MySQL, SeaORM's own statements on the inner transaction must not be
            // cancelled or deadlock.
            Target::CapturingTxn(txn)
                if uses_inner && !(is_mysql_family && (write.is_generic() || write.reads())) =>
            {
                Target::PlainTxn(txn.plain())
            }
            target => target,
        };
        let by_entity;
        let write = match target {
            Target::CapturingTxn(_) | Target::CapturingPool(_) => write,
            Target::PlainTxn(_) | Target::PlainPool(_) => {
                by_entity = write.by_entity();
                &by_entity
            }
        };
        let is_inner_transaction = matches!(target, Target::PlainTxn(_)) && !is_plain;
        let cancel_after = cancel_after.filter(|_| !(is_mysql_family && is_plain));
        let running = Box::pin(async move {
            match target {
                Target::PlainPool(db) => self.run_on_pool(write.run(db), cancel_after).await,
                Target::CapturingPool(db) => self.run_on_pool(write.run(db), cancel_after).await,
                Target::PlainTxn(db) => self.run_inside(write.run(db), cancel_after).await,
                Target::CapturingTxn(db) => self.run_inside(write.run(db), cancel_after).await,
            }
        });
        let number = self.origins.next_number();
        let outcome = match state.records_origins {
            true => with_context(Origins::headers(state.number, number), running).await,
            false => running.await,
        };
        let is_pool = target.is_pool();
        let is_plain_connection = matches!(target, Target::PlainPool(_) | Target::PlainTxn(_));
        let Some(outcome) = outcome else {
            state.has_cancelled_write |= !is_pool;
            state.may_have_stale_error |= !is_pool;
            return Ok(());
        };
        let Err(error) = outcome else { return Ok(()) };
        if write.is_generic() && !is_pool && matches!(error, DbErr::Exec(_) | DbErr::Query(_)) {
            // A capturing transaction does not see SeaORM's statement on its inner transaction, so
            // it does not learn of the failure.
            state.has_cancelled_write |= is_inner_transaction;
            state.is_aborted |= self.t.backend == Backend::Postgres;
            state.is_rolled_back |=
                is_mysql_family && matches!(Cause::of(&error), Cause::Retryable);
            return Ok(());
        }
        if state.has_cancelled_write || state.may_fail() {
            return Ok(());
        }
        let cause = Cause::of(&error);
        let is_refused_move = matches!(cause, Cause::KeyChange) && write.may_move_a_label();
        if is_refused_move {
            self.origins.record_refusal(number);
        }
        let is_refused_by_database =
            matches!(cause, Cause::Refused) && Error::find(&error).is_none();
        match cause {
            _ if state.has_failed_on_citus(&error) => state.may_have_stale_error |= !is_pool,
            Cause::Retryable if state.is_shared => {
                state.is_rolled_back |= is_mysql_family && !is_pool;
                // A single-statement write has no savepoint, so it aborts the transaction.
                state.is_aborted |= !is_mysql_family && !is_pool && target.ping().await.is_err();
            }
            // `docs/reference/writes.md` lists the generic writes that are rejected on a plain
            // connection.
            Cause::Refused
                if write.is_generic() && is_plain_connection && Error::find(&error).is_some() => {}
            // The database does not report which of the conflicting rows it updated.
            Cause::Refused
                if is_mysql_family
                    && write.may_conflict_with_several_rows()
                    && Error::find(&error).is_some() => {}
            _ if is_refused_move || is_refused_by_database => match target.ping().await {
                Ok(()) => {}
                // A single-statement write aborts the transaction, as SeaORM's own writes do.
                Err(_) if self.t.backend == Backend::Postgres && !is_pool => {
                    state.is_aborted = true
                }
                Err(then) => {
                    return Err(format!(
                        "after {write:?} failed with {error:?}, the connection is unusable: \
                         {then:?}"
                    ));
                }
            },
            _ => return Err(format!("{write:?} failed: {error:?}")),
        }
        Ok(())
    }

    /// Cancels `work` after the given number of statements. A write on a pool runs in its own task,
    /// so the caller has too few await points to count those instead.
    async fn run_on_pool<T>(
        &self,
        work: impl Future<Output = T>,
        cancel_after: Option<usize>,
    ) -> Option<T> {
        let Some(statements) = cancel_after else {
            return Some(work.await);
        };
        let mut ended = self.ended.clone();
        let start = *ended.borrow_and_update();
        tokio::select! {
            biased;
            _ = ended.wait_for(|count| count - start > statements) => None,
            outcome = work => Some(outcome),
        }
    }

    async fn run_inside<T>(
        &self,
        work: impl Future<Output = T>,
        cancel_after: Option<usize>,
    ) -> Option<T> {
        match cancel_after {
            Some(polls) => drop_after(&self.gate, polls, work).await,
            None => Some(work.await),
        }
    }
}
