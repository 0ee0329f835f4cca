//! How relays and operators run their statements: each on a connection of the pool, to its end, and in READ COMMITTED.
//!
//! In a stricter isolation PostgreSQL watches what a relay reads of the outbox, and ends writers whose events come in between with a
//! serialisation failure (<https://www.postgresql.org/docs/current/transaction-iso.html#XACT-SERIALIZABLE>). What a relay does needs no
//! more than READ COMMITTED: see `claim`.
//!
//! Invariant: a relay disturbs no writer (`tests/databases/isolation.rs`), and one that is dropped leaves no statement cut
//! (`tests/it/relay/cancel.rs`).

use futures_util::future::BoxFuture;
use sea_orm::sea_query::TableRef;
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr, FromQueryResult,
    IsolationLevel, QueryResult, Statement, TryGetable,
};

use super::clock::Clock;
use super::sql::long_chunk;
use super::table::TableNames;
use crate::connection::{in_own_transaction, is_strict, uncut};
use crate::error::Error;
use crate::event::OutboxEntity;

/// An outbox table with its pool and its clock. `during`, wherever it is asked for, is what an error says was being done.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    db: DatabaseConnection,
    pub(super) names: TableNames,
    outbox: &'static str,
}

impl Store {
    /// `table`: another than the entity's own.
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
        Self { db, names, outbox }
    }

    pub(crate) fn db(&self) -> &DatabaseConnection {
        &self.db
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.names.clock
    }

    /// The name of the outbox table, for people.
    pub(crate) fn outbox(&self) -> &'static str {
        self.outbox
    }

    pub(super) fn backend(&self) -> DbBackend {
        self.names.backend
    }

    /// Answers how many rows the statement wrote.
    pub(super) async fn execute(&self, during: &'static str, statement: Statement) -> Result<u64, Error> {
        let (db, statement) = (self.db.clone(), named(during, statement));
        let done = to_its_end(during, async move {
            match is_strict(&db).await {
                true => in_own_transaction(&db, COMMITTED, |own| own.execute_raw(statement)).await,
                false => db.execute_raw(statement).await,
            }
        });
        Ok(done.await?.rows_affected())
    }

    /// Runs a statement for each chunk of these sequences, in order.
    pub(super) async fn in_chunks(
        &self,
        during: &'static str,
        sequences: &[i64],
        statement: impl Fn(&[i64]) -> Statement,
    ) -> Result<(), Error> {
        for chunk in sequences.chunks(long_chunk(self.backend())) {
            self.execute(during, statement(chunk)).await?;
        }
        Ok(())
    }

    pub(super) async fn rows(
        &self,
        during: &'static str,
        statement: Statement,
    ) -> Result<Vec<QueryResult>, Error> {
        let (db, statement) = (self.db.clone(), named(during, statement));
        to_its_end(during, async move {
            match is_strict(&db).await {
                true => in_own_transaction(&db, COMMITTED, |own| own.query_all_raw(statement)).await,
                false => db.query_all_raw(statement).await,
            }
        })
        .await
    }

    pub(super) async fn exists(&self, during: &'static str, statement: Statement) -> Result<bool, Error> {
        Ok(!self.rows(during, statement).await?.is_empty())
    }

    /// Reads every row of a statement.
    pub(super) async fn all<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: Read<T>,
    ) -> Result<Vec<T>, Error> {
        let read: Result<_, DbErr> = self.rows(during, statement).await?.iter().map(read).collect();
        read.map_err(|error| Error::database(during, error))
    }

    /// Reads the row of a statement that gives at most one.
    pub(super) async fn optional<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: Read<T>,
    ) -> Result<Option<T>, Error> {
        Ok(self.all(during, statement, read).await?.pop())
    }

    /// Reads the row of a statement that always gives one.
    pub(super) async fn one<T>(
        &self,
        during: &'static str,
        statement: Statement,
        read: Read<T>,
    ) -> Result<T, Error> {
        let missing = || Error::database(during, DbErr::RecordNotFound("the answer".to_owned()));
        self.optional(during, statement, read).await?.ok_or_else(missing)
    }

    /// Runs statements that belong together.
    pub(super) async fn in_transaction<T: Send + 'static>(
        &self,
        during: &'static str,
        work: impl for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, DbErr>> + Send + 'static,
    ) -> Result<T, Error> {
        let db = self.db.clone();
        let work = async move { in_own_transaction(&db, COMMITTED, work).await };
        to_its_end(during, work).await
    }
}

const COMMITTED: Option<IsolationLevel> = Some(IsolationLevel::ReadCommitted);

/// Says in a comment what a statement is for: operators find it by that in the database's log, and tests wait for it.
pub(super) fn named(during: &'static str, mut statement: Statement) -> Statement {
    statement.sql.extend([" /* hare: ", during, " */"]);
    statement
}

/// Runs statements to their end, also if the caller is dropped meanwhile.
pub(super) async fn to_its_end<T: Send + 'static>(
    during: &'static str,
    work: impl Future<Output = Result<T, DbErr>> + Send + 'static,
) -> Result<T, Error> {
    uncut(work).await.map_err(|error| Error::database(during, error))
}

/// What is read of a row.
type Read<T> = fn(&QueryResult) -> Result<T, DbErr>;

/// Reads every row of a statement, on the caller's connection.
pub(super) async fn all<T>(
    db: &impl ConnectionTrait,
    statement: Statement,
    read: Read<T>,
) -> Result<Vec<T>, DbErr> {
    db.query_all_raw(statement).await?.iter().map(read).collect()
}

pub(super) fn sequence(row: &QueryResult) -> Result<i64, DbErr> {
    row.try_get("", "sequence")
}

pub(super) fn model<M: FromQueryResult>(row: &QueryResult) -> Result<M, DbErr> {
    M::from_query_result(row, "")
}

pub(super) fn count(row: &QueryResult, column: &str) -> Result<u64, DbErr> {
    Ok(u64::try_from(row.try_get::<i64>("", column)?).unwrap_or(0))
}

/// Reads a column, and null as 0 or an empty text.
pub(super) fn or_default<T: TryGetable + Default>(row: &QueryResult, column: &str) -> Result<T, DbErr> {
    Ok(row.try_get::<Option<T>>("", column)?.unwrap_or_default())
}
