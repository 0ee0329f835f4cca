//! Checks a statement that reads the last id or row count. MySQL's id is restored if it is known.
//! Otherwise, a statement that would get a value of the library is refused.
//!
//! The id is right if it differs from the library's. Two tables can generate the same number, so it
//! is also right if a later insert of the application has set it.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, Value};

use super::sql::{InsertTarget, LastResultUse, count_function, id_function};
use crate::connection::session::SessionGuard;
use crate::connection::session::request::Request;
use crate::error::{Error, is_denied_on};

/// Selects the sequences that the transaction may have used, with their table as `d.refobjid`.
/// `nextval` locks its sequence until the transaction ends.
const LOCKED_SEQUENCES: &str = "\
    SELECT DISTINCT CAST(s.oid AS bigint), CAST(s.relname AS text) FROM pg_catalog.pg_locks l \
    JOIN pg_catalog.pg_class s ON s.oid = l.relation AND s.relkind = 'S' \
    JOIN pg_catalog.pg_depend d \
        ON d.classid = CAST('pg_catalog.pg_class' AS regclass) AND d.objid = s.oid \
    WHERE l.pid = pg_backend_pid() AND l.mode = 'RowExclusiveLock'";

/// Any table with these columns counts as an outbox, which covers custom ones. The writer cannot
/// name the table instead, because it may be a capture trigger that another process has installed.
const OF_AN_OUTBOX: &str = "(SELECT count(*) = 3 FROM pg_catalog.pg_attribute a \
    WHERE a.attrelid = d.refobjid \
    AND a.attname IN ('dead_lettered_at', 'lease_token', 'ordering_key'))";

impl SessionGuard<'_> {
    /// Ensures that a statement reads the last id and row count that it would without events.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the right value cannot be restored.
    pub(in crate::connection::session) async fn check_last_result(
        &self,
        uses: LastResultUse,
    ) -> Result<(), DbErr> {
        let backend = self.get_database_backend();
        if uses.reads_count
            && let Some(function) = count_function(backend)
            && self.session.last_result.0.lock().count.is_replaced()
        {
            return Err(refusal(function, "use the `rows_affected` of the write"));
        }
        let is_restorable = || self.session.last_result.0.lock().own_id.is_some();
        let needs_id = uses.reads_id || (uses.may_read_id && !uses.reads_count && is_restorable());
        if needs_id && !Box::pin(self.restore_id(uses.reads_count)).await? {
            return Err(refusal(
                id_function(backend),
                "use the value that the write returns, or read it before the next event is written",
            ));
        }
        Ok(())
    }

    /// Returns true if the session's last id is right, or has been restored.
    async fn restore_id(&self, keeps_count: bool) -> Result<bool, DbErr> {
        let backend = self.get_database_backend();
        let state = &self.session.last_result.0;
        let (insert, own_id) = {
            let state = state.lock();
            (state.library_insert.clone(), state.own_id)
        };
        let mut is_right = match (backend, &insert) {
            // A capture trigger inserts events unobserved.
            (DbBackend::Postgres, _) => !self.is_lastval_of(OF_AN_OUTBOX, None).await?,
            (_, None) => return Ok(true),
            // Any further statement would replace the row count.
            (DbBackend::MySql, _) if keeps_count => return Ok(false),
            (_, Some(insert)) => match insert.id {
                Some(id) => {
                    let function = id_function(backend);
                    self.is_true(format!("SELECT {function}() <> {id}")).await?
                }
                None => false,
            },
        };
        if let Some(id) = own_id.filter(|_| !is_right) {
            self.execute_directly(format!("DO LAST_INSERT_ID({id})"))
                .await?;
            is_right = true;
        }
        for target in insert.iter().flat_map(|insert| &insert.later_inserts) {
            is_right = is_right || self.has_set_id(target).await?;
        }
        if is_right && backend != DbBackend::Postgres {
            state.lock().library_insert = None;
        }
        Ok(is_right)
    }

    /// Returns true if an insert that added a row to `target` has set the last id.
    async fn has_set_id(&self, target: &InsertTarget) -> Result<bool, DbErr> {
        let table = &target.table;
        match self.get_database_backend() {
            DbBackend::Postgres => {
                let condition = "d.refobjid = to_regclass($1)";
                self.is_lastval_of(condition, Some(table.into())).await
            }
            DbBackend::MySql => {
                let sql = format!("SHOW COLUMNS FROM {table} WHERE Extra LIKE '%auto_increment%'");
                let Some(row) = self.query_directly(sql, None).await?.pop() else {
                    return Ok(false);
                };
                Ok(target.omits(&row.try_get_by_index::<String>(0)?))
            }
            _ => {
                let sql = format!("SELECT 1 FROM {table} WHERE _rowid_ = last_insert_rowid()");
                // The query fails for a table without a rowid.
                Ok(self.is_true(sql).await.unwrap_or(false))
            }
        }
    }

    /// Returns true if `lastval()` is the value of one of the [`LOCKED_SEQUENCES`] that satisfy
    /// `condition`.
    async fn is_lastval_of(&self, condition: &str, value: Option<Value>) -> Result<bool, DbErr> {
        let sql = format!("{LOCKED_SEQUENCES} AND {condition}");
        for row in self.query_directly(sql, value).await? {
            let sequence: i64 = row.try_get_by_index(0)?;
            let name: String = row.try_get_by_index(1)?;
            self.execute_directly("SAVEPOINT hare_lastval").await?;
            // An insert needs no privilege on an identity column's sequence, but both functions do:
            // <https://www.postgresql.org/docs/current/functions-sequence.html>. A denial
            // must come from `lastval`, because it then names the sequence that was used last.
            let sql = format!(
                "SELECT lastval() = CASE WHEN has_sequence_privilege(s, 'USAGE, SELECT') \
                 THEN currval(s) END IS TRUE FROM CAST({sequence} AS oid) AS s"
            );
            // `currval` also fails for a sequence that was only locked, as by `TRUNCATE`.
            let is_equal = self.is_true(sql).await;
            let is_equal = is_equal.unwrap_or_else(|error| is_denied_on(&error, &name));
            self.execute_directly("ROLLBACK TO hare_lastval; RELEASE hare_lastval")
                .await?;
            if is_equal {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn is_true(&self, sql: String) -> Result<bool, DbErr> {
        let rows = self.query_directly(sql, None).await?;
        rows.first()
            .map_or(Ok(false), |row| row.try_get_by_index(0))
    }

    async fn query_directly(
        &self,
        sql: String,
        value: Option<Value>,
    ) -> Result<Vec<QueryResult>, DbErr> {
        let query = Statement::from_sql_and_values(self.get_database_backend(), sql, value);
        Ok(self.send(Request::QueryAll(query)).await?.rows)
    }
}

fn refusal(function: &str, fix: &str) -> DbErr {
    let what = format!("reading `{function}()` after a captured write or an event");
    let reason = format!("it would describe a statement of the library; {fix}");
    Error::unsupported(what, reason).into()
}
