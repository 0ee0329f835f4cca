//! A connection that captures the statements that are run on it: what SeaORM's own builders, and code that knows nothing of captures,
//! are run on.

mod connections;
mod target;

use sea_orm::sea_query::Query;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Statement, StatementBuilder};

#[cfg(feature = "stream")]
use self::target::tables_of;
use self::target::{WrittenTable, target_of};
use super::any_entity::{AnyEntity, Column};
#[cfg(feature = "stream")]
use super::engine::cascade::{Cause, cascades_of_table};
use super::engine::plan::{Want, Write, plan};
use super::engine::uncaptured::{self, Answer};
use super::engine::write::run;
#[cfg(feature = "stream")]
use super::registry;
use super::registry::TableName;
use super::sql::anatomy;
use crate::connection::{Conn, DataStatement, downcast_statement};
use crate::error::Error;

/// A connection whose writing statements are captured; others go through.
pub(crate) struct CapturingConnection<'a> {
    conn: Conn<'a>,
    whose: Whose,
}

/// Which entity a writing statement is on.
#[derive(Clone, Copy)]
enum Whose {
    /// This one: the statement comes from its own builder. What `execute` has to answer.
    Entity(&'static AnyEntity, Want),
    /// The one whose table it names.
    ByTable,
    /// Nobody asked for it to be captured.
    Nobody,
}

/// What a statement's caller reads of its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reads {
    Result,
    Rows,
}

impl<'a> CapturingConnection<'a> {
    /// For a builder of this entity.
    pub(crate) fn of_entity(conn: Conn<'a>, entity: &'static AnyEntity, result: Want) -> Self {
        Self {
            conn,
            whose: Whose::Entity(entity, result),
        }
    }

    /// For statements whose tables tell whose they are, if the connection captures statements.
    pub(crate) fn by_table(conn: Conn<'a>) -> Self {
        let whose = match conn.captures_statements() {
            true => Whose::ByTable,
            false => Whose::Nobody,
        };
        Self { conn, whose }
    }

    /// Runs a statement that makes events; `None` if it makes none.
    async fn run(&self, statement: Option<DataStatement<'_>>, reads: Reads) -> Result<Option<Answer>, DbErr> {
        let is_read = |statement: &DataStatement<'_>| matches!(statement, DataStatement::Select(_));
        let Some(statement) = statement.filter(|statement| !is_read(statement) && !self.conn.is_mock())
        else {
            return Ok(None);
        };
        let (entity, result) = match self.whose {
            Whose::Nobody => return Ok(None),
            Whose::Entity(entity, result) => (entity, result),
            Whose::ByTable => match target_of(self.conn, statement).await? {
                WrittenTable::Nothing => return Ok(None),
                WrittenTable::Uncaptured(table) => return self.run_uncaptured(table, statement, reads).await,
                WrittenTable::Captured(entity) => (entity, Want::Result),
            },
        };
        let Some(mut write) = Write::of(statement) else {
            return Ok(None);
        };
        let mut answers = Ok(());
        if matches!(self.whose, Whose::ByTable) {
            // It may have been named with its schema, and the entity without, or the other way round.
            write.name_table(entity.table_ref.clone());
            if reads == Reads::Rows {
                answers = check_answer(entity, &write, self.conn.backend());
            }
        }
        let Some(planned) = plan(self.conn, entity, write).await? else {
            return Ok(None);
        };
        answers?;
        Ok(Some(match reads {
            Reads::Result => {
                let outcome = run(self.conn, planned, result).await?;
                Answer::Result(outcome.into_result(self.conn).await?)
            }
            Reads::Rows => Answer::Rows(run(self.conn, planned, Want::Rows).await?.rows),
        }))
    }

    async fn run_uncaptured(
        &self,
        table: TableName,
        statement: DataStatement<'_>,
        reads: Reads,
    ) -> Result<Option<Answer>, DbErr> {
        let Some(write) = Write::of(statement) else {
            return Ok(None);
        };
        match uncaptured::reaching(self.conn, &table, &write).await? {
            Some(cascades) => {
                let reads_rows = reads == Reads::Rows;
                let answer = uncaptured::run(self.conn, table, write, cascades, reads_rows);
                answer.await.map(Some)
            }
            None => Ok(None),
        }
    }
}

#[async_trait::async_trait]
impl ConnectionTrait for CapturingConnection<'_> {
    fn get_database_backend(&self) -> DbBackend {
        self.conn.backend()
    }
    fn support_returning(&self) -> bool {
        self.conn.returns_rows()
    }
    fn is_mock_connection(&self) -> bool {
        self.conn.is_mock()
    }
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        self.conn.execute_raw(statement).await
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        self.conn.execute_unprepared(sql).await
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        self.conn.query_one_raw(statement).await
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        self.conn.query_all_raw(statement).await
    }
    async fn execute<S: StatementBuilder>(&self, statement: &S) -> Result<ExecResult, DbErr> {
        match self.run(downcast_statement(statement), Reads::Result).await? {
            Some(Answer::Result(result)) => Ok(result),
            _ => self.conn.execute(statement).await,
        }
    }
    async fn query_one<S: StatementBuilder>(&self, statement: &S) -> Result<Option<QueryResult>, DbErr> {
        match self.run(downcast_statement(statement), Reads::Rows).await? {
            Some(Answer::Rows(rows)) => Ok(rows.into_iter().next()),
            _ => self.conn.query_one(statement).await,
        }
    }
    async fn query_all<S: StatementBuilder>(&self, statement: &S) -> Result<Vec<QueryResult>, DbErr> {
        match self.run(downcast_statement(statement), Reads::Rows).await? {
            Some(Answer::Rows(rows)) => Ok(rows),
            _ => self.conn.query_all(statement).await,
        }
    }
}

/// Refuses a statement whose caller reads other columns of its rows than are given back for this entity.
///
/// The rows hold every column of the entity in the form that its model reads, as for SeaORM's own statements, and a `RETURNING` of
/// another kind would be answered with values that it did not ask for.
fn check_answer(entity: &AnyEntity, write: &Write, backend: DbBackend) -> Result<(), Error> {
    let asked = match write {
        Write::Insert(statement) => anatomy::returning(statement, backend),
        Write::Update(statement) => anatomy::returning(statement, backend),
        Write::Delete(statement) => anatomy::returning(statement, backend),
    };
    let as_enums = |column: &Column| column.returned_as_enum(backend);
    let known = [
        entity.returning(backend, true),
        entity.returning(backend, false),
        Query::returning().exprs(entity.columns.iter().map(as_enums)),
    ];
    let is_known = known.into_iter().any(|known| {
        let bare = Query::delete()
            .from_table(entity.table_ref.clone())
            .returning(known)
            .take();
        anatomy::returning(&bare, backend) == asked
    });
    if is_known {
        return Ok(());
    }
    Err(Error::unsupported(
        format!("a RETURNING of its own, of a statement on `{}`", entity.label),
        "its events need other columns; use SeaORM's `exec_with_returning`, or read the rows afterwards",
    ))
}

/// A statement whose rows are to be streamed.
#[cfg(feature = "stream")]
pub(crate) struct Streamed {
    statement: Statement,
    /// The table that it writes, and what it does there.
    written: Option<(TableName, Cause)>,
}

#[cfg(feature = "stream")]
impl Streamed {
    pub(crate) fn of<S: StatementBuilder>(statement: &S, backend: DbBackend) -> Self {
        let written = downcast_statement(statement).and_then(|statement| {
            // An insert may replace rows.
            let cause = Write::of(statement)?.cause().unwrap_or(Cause::Delete);
            Some((tables_of(statement, backend).into_iter().next()?, cause))
        });
        Self {
            statement: backend.build(statement),
            written,
        }
    }

    /// The statement as it is.
    ///
    /// # Errors
    /// [`Error::Unsupported`] if it writes captured rows, by itself or through foreign keys: they would be there before their events.
    pub(crate) async fn checked(self, conn: Conn<'_>) -> Result<Statement, DbErr> {
        let Some((table, cause)) = self.written else {
            return Ok(self.statement);
        };
        if registry::table(&table, conn.backend()).is_none()
            && cascades_of_table(conn, &table, cause).await?.is_none()
        {
            return Ok(self.statement);
        }
        Err(Error::unsupported(
            format!("a stream of the rows that a statement on `{table}` writes"),
            "events of captured rows are written after its last row; fetch them all",
        )
        .into())
    }
}
