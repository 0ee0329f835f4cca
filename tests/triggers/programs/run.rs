//! Runs one session of a program.

use hare_seaorm::{Connection, Error, Transaction, is_retryable};
use sea_orm::{
    DatabaseConnection, DatabaseExecutor, DatabaseTransaction, DbErr, IsolationLevel, RuntimeErr,
    TransactionTrait,
};

use super::program::{Kind, Orm, Raw, Session, Step, Table, Write};

enum Handle {
    Pool(DatabaseConnection),
    PlainTransaction(DatabaseTransaction),
    Connection(Connection),
    Transaction(Transaction),
}

pub const HANDLES: [&str; 4] = ["pool", "plain transaction", "Connection", "Transaction"];

impl Handle {
    fn name(&self) -> &'static str {
        match self {
            Self::Pool(_) => "pool",
            Self::PlainTransaction(_) => "plain transaction",
            Self::Connection(_) => "Connection",
            Self::Transaction(_) => "Transaction",
        }
    }

    async fn write(&self, write: Write, pool: &DatabaseConnection) -> Result<u64, DbErr> {
        match self {
            Self::Pool(db) => write.run(&DatabaseExecutor::from(db), pool).await,
            Self::PlainTransaction(db) => write.run(&DatabaseExecutor::from(db), pool).await,
            Self::Connection(db) => write.run(db, pool).await,
            Self::Transaction(db) => write.run(db, pool).await,
        }
    }

    async fn begin(&self, level: Option<IsolationLevel>) -> Result<Self, DbErr> {
        Ok(match self {
            Self::Pool(db) => Self::PlainTransaction(db.begin_with_config(level, None).await?),
            Self::PlainTransaction(db) => Self::PlainTransaction(db.begin().await?),
            Self::Connection(db) => Self::Transaction(db.begin_with_config(level, None).await?),
            Self::Transaction(db) => Self::Transaction(db.begin().await?),
        })
    }

    async fn end(self, commits: bool) -> Result<(), DbErr> {
        match self {
            Self::PlainTransaction(txn) if commits => txn.commit().await,
            Self::PlainTransaction(txn) => txn.rollback().await,
            Self::Transaction(txn) if commits => txn.commit().await,
            Self::Transaction(txn) => txn.rollback().await,
            Self::Pool(_) | Self::Connection(_) => unreachable!("not a transaction"),
        }
    }
}

#[derive(Default)]
pub struct Outcome {
    /// The coverage cases of the session. A write counts only if it changed rows and was committed.
    pub cases: Vec<String>,
    /// The coverage cases of the refused writes, which count even after a rollback.
    pub refusals: Vec<String>,
    pub unexpected_errors: Vec<String>,
}

pub async fn run(pool: &DatabaseConnection, session: &Session) -> Outcome {
    let handle = match session.is_capturing {
        true => Handle::Connection(Connection::new(pool.clone())),
        false => Handle::Pool(pool.clone()),
    };
    let mut outcome = Outcome::default();
    for step in &session.steps {
        run_step(pool, &handle, step, &mut outcome).await;
    }
    outcome
}

/// Returns false if the step failed, and may have aborted the transaction of `handle`.
async fn run_step(
    pool: &DatabaseConnection,
    handle: &Handle,
    step: &Step,
    outcome: &mut Outcome,
) -> bool {
    let Err(error) = Box::pin(try_step(pool, handle, step, outcome)).await else {
        return true;
    };
    if let Some(case) = refused_key_change(step, &error) {
        outcome.refusals.push(case);
    } else if !is_expected(step, &error) {
        let failure = format!("{step:?} on {}: {error:?}", handle.name());
        outcome.unexpected_errors.push(failure);
    }
    outcome.cases.push("failure".to_owned());
    false
}

async fn try_step(
    pool: &DatabaseConnection,
    handle: &Handle,
    step: &Step,
    outcome: &mut Outcome,
) -> Result<(), DbErr> {
    let on = handle.name();
    match step {
        Step::Write(write @ Write { kind, table, .. }) => {
            if handle.write(*write, pool).await? > 0 {
                outcome.cases.push(format!("{kind:?} on {on}"));
                outcome.cases.push(format!("{kind:?} of {table:?}"));
            }
        }
        Step::Transaction {
            steps,
            is_repeatable_read,
            ignores_errors,
            commits,
        } => {
            let level = is_repeatable_read.then_some(IsolationLevel::RepeatableRead);
            let txn = handle.begin(level).await?;
            let (start, mut is_ok) = (outcome.cases.len(), true);
            for step in steps {
                // Open no savepoint after a failure. If `SAVEPOINT` fails, sqlx still tries to roll
                // back to it, and the next statement gets that error.
                if is_ok || (*ignores_errors && matches!(step, Step::Write(_))) {
                    is_ok &= run_step(pool, &txn, step, outcome).await;
                }
            }
            let cases = outcome.cases.split_off(start);
            txn.end(*commits && (is_ok || *ignores_errors)).await?;
            if is_ok && !cases.is_empty() {
                let end = if *commits { "commit" } else { "rollback" };
                outcome.cases.push(format!("{end} on {on}"));
                if *commits {
                    outcome.cases.extend(cases);
                }
            }
        }
    }
    Ok(())
}

/// Returns a coverage case if `error` refuses to change an ordering key, and `step` can change one.
fn refused_key_change(step: &Step, error: &DbErr) -> Option<String> {
    let Step::Write(Write { kind, table, .. }) = step else {
        return None;
    };
    let may_change_key = match kind {
        // A crate's new key cascades to its express parcels. Their key and a tally's are fixed.
        Kind::Orm(Orm::ChangeKey) | Kind::Raw(Raw::ShiftKeys) => {
            matches!(table, Table::Crate | Table::ExpressParcel | Table::Tally)
        }
        Kind::Orm(Orm::Update | Orm::GenericUpdate | Orm::Upsert | Orm::BuilderUpsert)
        | Kind::Raw(Raw::Update | Raw::Script) => {
            matches!(table, Table::ExpressParcel | Table::Tally)
        }
        _ => false,
    };
    let origin = match Error::find(error) {
        Some(_) => "library",
        None => "trigger",
    };
    (may_change_key && format!("{error:?}").contains("ordering_key_may_change"))
        .then(|| format!("write to {table:?} refused by {origin}"))
}

/// Returns true if random values, contention or a documented limit can explain `error`.
fn is_expected(step: &Step, error: &DbErr) -> bool {
    let is = |kind| matches!(step, Step::Write(write) if write.kind == kind);
    match (Error::find(error), error) {
        _ if is_retryable(error) => true,
        (Some(Error::RolledBack { .. }), _) | (_, DbErr::RecordNotUpdated) => true,
        (Some(unsupported @ Error::Unsupported { .. }), _) => {
            is(Kind::Orm(Orm::GenericDelete)) && unsupported.to_string().contains("cascades")
        }
        // SeaORM reads the row again after a generic update, when it may be gone.
        (_, DbErr::RecordNotFound(_)) => is(Kind::Orm(Orm::GenericUpdate)),
        (
            _,
            DbErr::Exec(RuntimeErr::SqlxError(error)) | DbErr::Query(RuntimeErr::SqlxError(error)),
        ) => {
            let code = error.as_database_error().and_then(|error| error.code());
            match code.as_deref() {
                // A foreign key, unique or check violation, or an aborted transaction.
                Some("23503" | "23505" | "23514" | "25P02") => true,
                // `TRUNCATE` is refused above `READ COMMITTED`.
                Some("0A000") => is(Kind::Raw(Raw::Truncate)),
                _ => false,
            }
        }
        _ => false,
    }
}
