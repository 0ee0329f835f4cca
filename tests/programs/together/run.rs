//! Runs a program, captured or uncaptured, and records the result of each call.

use std::time::Duration;

use futures_util::future::join_all;
use hare_seaorm::Error;
use hare_seaorm_tests::TestDb;
use sea_orm::sqlx::mysql::MySqlDatabaseError;
use sea_orm::{
    ConnectOptions, Database, DatabaseConnection, DatabaseExecutor, DatabaseTransaction, DbErr,
    RuntimeErr, TransactionTrait,
};
use serde_json::Value as Json;

use super::entities::{self, Mode};
use super::program::{Call, Conflict, Program, Step, Within};

/// The maximum number of sessions in a program, including the enclosing transaction. The pool has
/// no spare connection, so a write that takes a second one can block forever.
const CONNECTIONS: u32 = 8;

#[derive(Debug, Clone)]
pub struct Response {
    pub call: Call,
    pub result: Result<Json, Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// A deadlock, a lock timeout or a serialisation failure.
    Aborted(String),
    /// The database or SeaORM rejected the call. `code` is the SQLSTATE, if there is one.
    Refused { code: String, text: String },
}

impl Fault {
    pub fn of(error: &DbErr) -> Self {
        let driver = match error {
            DbErr::Exec(RuntimeErr::SqlxError(driver))
            | DbErr::Query(RuntimeErr::SqlxError(driver)) => driver.as_database_error(),
            _ => None,
        };
        let code = driver.and_then(|driver| driver.code()).unwrap_or_default();
        let is_lock_timeout = driver
            .and_then(|driver| driver.try_downcast_ref::<MySqlDatabaseError>())
            .is_some_and(|driver| driver.number() == 1205);
        let is_busy = code.len() < 5
            && code
                .parse()
                .is_ok_and(|code: u32| [5, 6].contains(&(code & 0xff)));
        let is_retryable = Error::find(error).is_some_and(Error::is_retryable);
        if is_retryable
            || is_busy
            || is_lock_timeout
            || ["40001", "40P01", "55P03"].contains(&&*code)
        {
            return Self::Aborted(error.to_string());
        }
        Self::Refused {
            code: code.into_owned(),
            text: driver.map_or_else(
                || format!("{error:?}"),
                |driver| driver.message().to_owned(),
            ),
        }
    }

    /// Returns whether both faults are equal, ignoring the quoted values in their messages.
    pub fn is_like(&self, other: &Self) -> bool {
        let kind = |fault: &Self| match fault {
            Self::Aborted(_) => String::new(),
            Self::Refused { code, text } => {
                let quoted = text.split('\'').step_by(2);
                format!("{code} {}", quoted.collect::<String>())
            }
        };
        kind(self) == kind(other)
    }
}

impl Call {
    /// Returns whether a race with another session can explain `fault`, with or without capture.
    pub fn may_lose_race(&self, fault: &Fault) -> bool {
        let Fault::Refused { code, text } = fault else {
            return false;
        };
        let is_duplicate = ["23505", "23000", "1555", "2067"].contains(&&**code);
        let is_missing = ["RecordNotUpdated", "RecordNotFound", "RecordNotInserted"]
            .iter()
            .any(|variant| text.starts_with(variant));
        match self {
            Self::Insert(_) | Self::Save(_) => is_duplicate || is_missing,
            Self::Update(_) | Self::Delete(_) => is_missing,
            Self::InsertMany { conflict, .. } => is_duplicate && *conflict == Conflict::Fails,
            Self::UpdateMany { .. } | Self::DeleteMany { .. } => false,
        }
    }
}

pub async fn pool(t: &TestDb) -> DatabaseConnection {
    if !t.backend.is_mysql_family() {
        return t.another_pool(CONNECTIONS).await;
    }
    let mut options = ConnectOptions::new(&t.url);
    options
        .max_connections(CONNECTIONS)
        .acquire_timeout(Duration::from_secs(20))
        .sqlx_logging(false)
        .map_sqlx_mysql_opts(|mysql| mysql.statement_cache_capacity(2000))
        .map_sqlx_mysql_pool_opts(|pool| {
            pool.after_connect(|connection, _| {
                Box::pin(async move {
                    let limit = "SET innodb_lock_wait_timeout = 5";
                    sea_orm::sqlx::Executor::execute(connection, limit)
                        .await
                        .map(drop)
                })
            })
        });
    Database::connect(options)
        .await
        .expect("the database is reachable")
}

enum AnyTransaction {
    Plain(DatabaseTransaction),
    Capturing(hare_seaorm::Transaction),
}

impl AnyTransaction {
    async fn begin(db: &DatabaseConnection, is_capturing: bool) -> Self {
        match is_capturing {
            true => Self::Capturing(hare_seaorm::begin(db).await.expect("a transaction begins")),
            false => Self::Plain(db.begin().await.expect("a transaction begins")),
        }
    }

    fn executor(&self) -> DatabaseExecutor<'_> {
        match self {
            Self::Plain(txn) => txn.into(),
            Self::Capturing(txn) => DatabaseExecutor::Transaction(txn.plain()),
        }
    }

    async fn end(self, commits: bool) {
        let ended = match (self, commits) {
            (Self::Plain(txn), true) => txn.commit().await,
            (Self::Plain(txn), false) => txn.rollback().await,
            (Self::Capturing(txn), true) => txn.commit().await,
            (Self::Capturing(txn), false) => txn.rollback().await,
        };
        ended.expect("a transaction ends");
    }
}

/// Runs a program on a pool, with the entity that `mode` selects.
#[derive(Clone, Copy)]
pub struct Runner<'a> {
    pub db: &'a DatabaseConnection,
    pub program: &'a Program,
    pub mode: Mode,
}

impl Runner<'_> {
    /// Returns each session's responses. The first entry has those of the initial insert and the
    /// enclosing transaction.
    pub async fn run(self) -> Vec<Vec<Response>> {
        let initial_rows = Call::InsertMany {
            rows: self.program.initial_rows.clone(),
            conflict: Conflict::Fails,
            returns: false,
        };
        let mut first = vec![self.call(&initial_rows, &self.db.into()).await];
        let mut enclosing = match &self.program.enclosing {
            Some(step) => Some(self.begin(step, &mut first).await),
            None => None,
        };
        // Otherwise each insert into the locked gap would wait until its lock timeout.
        if self.program.duplicates_lock_gaps
            && first.last().is_some_and(|last| last.result.is_err())
            && let Some((txn, _)) = enclosing.take()
        {
            txn.end(false).await;
        }
        let sessions = self
            .program
            .sessions
            .iter()
            .map(|steps| self.session(steps));
        let mut responses = join_all(sessions).await;
        if let Some((txn, commits)) = enclosing {
            txn.end(commits).await;
        }
        responses.insert(0, first);
        responses
    }

    async fn session(self, steps: &[Step]) -> Vec<Response> {
        let mut responses = Vec::new();
        for step in steps {
            if step.within == Within::Pool {
                for call in &step.calls {
                    responses.push(self.call(call, &self.db.into()).await);
                }
            } else {
                let (txn, commits) = self.begin(step, &mut responses).await;
                txn.end(commits).await;
            }
        }
        responses
    }

    /// Runs a transaction's calls until one fails. Returns the transaction and whether to commit
    /// it.
    async fn begin(self, step: &Step, responses: &mut Vec<Response>) -> (AnyTransaction, bool) {
        let Within::Transaction {
            is_capturing,
            commits,
        } = step.within
        else {
            panic!("a transaction: {step:?}");
        };
        // A capturing transaction captures every write to a captured table, even through the
        // uncaptured entity.
        let txn =
            AnyTransaction::begin(self.db, is_capturing && self.mode != Mode::Uncaptured).await;
        for call in &step.calls {
            let response = self.call(call, &txn.executor()).await;
            let failed = response.result.is_err();
            responses.push(response);
            if failed {
                return (txn, false);
            }
        }
        (txn, commits)
    }

    async fn call(self, call: &Call, db: &DatabaseExecutor<'_>) -> Response {
        let result = entities::write(call, self.program.table, self.mode, db).await;
        Response {
            call: call.clone(),
            result: result.map_err(|error| Fault::of(&error)),
        }
    }
}
