//! Implements `StreamTrait` for [`Connection`] and [`Transaction`].
//!
//! Streaming a statement that writes captured rows is rejected, because the caller would receive
//! the rows before their events are written.

use std::pin::Pin;

use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr, Statement,
    StatementBuilder, StreamTrait,
};

use super::raw::check_raw;
use crate::capture::engine::mark::may_have_triggers;
use crate::capture::engine::written_tables::changed_entities;
use crate::capture::sql::written_tables;
use crate::connection::{Conn, Connection, LastResultUse, Transaction};
use crate::context::is_capture_off;
use crate::error::Error;

/// The future that opens a stream.
type StreamFuture<'a, S> = Pin<Box<dyn Future<Output = Result<S, DbErr>> + Send + 'a>>;

impl StreamTrait for Connection {
    type Stream<'a> = <DatabaseConnection as StreamTrait>::Stream<'a>;

    fn get_database_backend(&self) -> DbBackend {
        ConnectionTrait::get_database_backend(self.plain())
    }

    fn stream_raw<'a>(&'a self, statement: Statement) -> StreamFuture<'a, Self::Stream<'a>> {
        Box::pin(async move {
            check_raw(Conn::new(self), &statement.sql).await?;
            self.plain().stream_raw(statement).await
        })
    }

    /// Fails with [`Error::Unsupported`] if the statement writes captured rows.
    fn stream<'a, S: StatementBuilder + Sync>(
        &'a self,
        statement: &S,
    ) -> StreamFuture<'a, Self::Stream<'a>> {
        checked_stream(self, statement)
    }
}

impl StreamTrait for Transaction {
    type Stream<'a> = <DatabaseTransaction as StreamTrait>::Stream<'a>;

    fn get_database_backend(&self) -> DbBackend {
        ConnectionTrait::get_database_backend(self)
    }

    fn stream_raw<'a>(&'a self, statement: Statement) -> StreamFuture<'a, Self::Stream<'a>> {
        Box::pin(async move {
            self.session().check_usable()?;
            check_raw(Conn::new(self), &statement.sql).await?;
            let uses = LastResultUse::of(&statement.sql, self.get_database_backend());
            if uses.reads_id || uses.reads_count {
                self.session().check_last_result(uses).await?;
            }
            self.plain().stream_raw(statement).await
        })
    }

    /// Fails with [`Error::Unsupported`] if the statement writes captured rows.
    fn stream<'a, S: StatementBuilder + Sync>(
        &'a self,
        statement: &S,
    ) -> StreamFuture<'a, Self::Stream<'a>> {
        checked_stream(self, statement)
    }
}

/// Streams the rows of `statement`, or fails with [`Error::Unsupported`] if it may write captured
/// rows.
fn checked_stream<'a, C>(
    db: &'a C,
    statement: &impl StatementBuilder,
) -> StreamFuture<'a, C::Stream<'a>>
where
    C: ConnectionTrait + StreamTrait,
{
    let statement = ConnectionTrait::get_database_backend(db).build(statement);
    Box::pin(async move {
        let (conn, sql) = (Conn::new(db), &statement.sql);
        // A stream cannot set a mark, so capture triggers would ignore `without_capture`.
        if !is_capture_off() || may_have_triggers(conn) {
            for table in written_tables(sql, conn.backend()) {
                if !changed_entities(conn, &table).await?.is_empty() {
                    let name = table.name;
                    let what = format!("streaming the rows that a statement on `{name}` writes");
                    let reason = "events can only be written after the last row has been read; \
                                  fetch all rows instead";
                    return Err(Error::unsupported(what, reason).into());
                }
            }
        }
        db.stream_raw(statement).await
    })
}
