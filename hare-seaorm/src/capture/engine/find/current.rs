//! Evaluates a filter on MariaDB or MySQL without starting the transaction's snapshot.
//!
//! The locking clauses of a SELECT do not reach into a stored function, nor into a view that the
//! server materialises. Both would read from the snapshot, and so start it. The application's later
//! reads would then miss what others commit while it waits for a lock.
//!
//! In any statement other than a SELECT, InnoDB [locks what it reads][locks], as it does for the
//! write. Such a filter is therefore evaluated by `SET`, which stores the keys of its rows in a
//! user variable. The rows are then read by these keys.
//!
//! Invariant: capture starts the snapshot only if the write itself would. Tested in
//! `tests/capture/key_round_trips/`.
//!
//! [locks]: https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html

use itertools::Itertools;
use sea_orm::sea_query::{Expr, ExprTrait, LockType, Query, SelectStatement};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::keys::{ambiguous_rows, too_many_keys};
use super::mysql::{MAX_SELECTS_PER_UNION, query_locked_rows, union_all};
use super::report::{self, Report, Subqueries};
use crate::capture::data::{Column, StoredForm, TableName, table_ref, with_alias};
use crate::capture::sql::{Clauses, MAX_LIMIT, Sources};
use crate::connection::{Conn, attribution, backticked};
use crate::error::Error;
use crate::sql::Fragment;

const BACKEND: DbBackend = DbBackend::MySql;

/// Above this length, the keys are worth a round trip that frees them.
const MAX_KEPT_BYTES: usize = 64 * 1024;

/// The column of the rows that [`collect`] reads.
pub(crate) const KEY_ALIAS: &str = "hare_key";

impl Subqueries {
    /// Looks up what the filter of `clauses` reads, unless the snapshot does not matter.
    pub(crate) async fn of_filter(
        conn: Conn<'_>,
        clauses: &Clauses,
        is_on_pool: bool,
    ) -> Result<Self, DbErr> {
        if is_on_pool || conn.backend() != BACKEND {
            return Ok(Self::Unknown);
        }
        Self::of(conn, clauses.filter.sources()).await
    }

    /// Looks up whether the locking clauses of a SELECT reach all of its `sources`.
    pub(crate) async fn of(conn: Conn<'_>, sources: Sources) -> Result<Self, DbErr> {
        if sources.has_unknown {
            return Ok(Self::MayStartSnapshot);
        }
        for name in &sources.tables {
            if conn.cascading_parents(name).await?.is_none() {
                return Ok(Self::MayStartSnapshot);
            }
        }
        Ok(Self::ReadOnlyTables)
    }
}

/// A locking read of the rows that the filter of `clauses` selects in `table`.
pub(crate) struct CurrentRead<'a> {
    pub(crate) table: &'a TableName,
    pub(crate) clauses: &'a Clauses,
    /// The filter's `ORDER BY` and `LIMIT`, in the form for a SELECT.
    pub(crate) order: Fragment,
    /// The columns that identify a row if the table has no primary key.
    pub(crate) key: Vec<String>,
    /// The entity's columns, if the table has one.
    pub(crate) columns: &'a [Column],
    /// The columns to read, from the table under the alias of `clauses`.
    pub(crate) select: SelectStatement,
}

impl CurrentRead<'_> {
    /// Passes each row to `consume`, in the filter's order and with a [`Report`].
    ///
    /// # Errors
    /// Fails if the keys find other rows than the filter has selected.
    pub(crate) async fn run(
        mut self,
        conn: Conn<'_>,
        consume: &mut (dyn FnMut(QueryResult) -> Result<(), DbErr> + Send),
    ) -> Result<(), DbErr> {
        let indexes = self.table.mysql_indexes(conn).await?;
        if let Some(primary) = indexes.into_iter().find(|index| index.name == "PRIMARY") {
            self.key = Vec::from_iter(primary.parts.into_iter().filter_map(|part| part.column));
        }
        let report = format!(", @{} = {}", report::ALIAS, Report::sql(self.clauses));
        let keys = collect(conn, self.table, self.locking_select(), &report).await?;

        let report = Expr::cust(format!("CAST(@{} AS CHAR)", report::ALIAS));
        (self.select.expr_as(report, report::ALIAS)).lock(LockType::Update);
        let mut found = 0;
        // A list of keys could scan the whole index, and lock every row.
        for chunk in Vec::from_iter(keys.iter().unique()).chunks(MAX_SELECTS_PER_UNION) {
            let selects = chunk.iter().map(|key| self.select_by(key)).try_collect()?;
            let union = union_all(selects).into_statement(BACKEND);
            let rows = conn.query_all_raw(union).await?;
            found += rows.len();
            rows.into_iter().try_for_each(&mut *consume)?;
        }
        if found != keys.len() {
            return Err(ambiguous_rows(self.table).into());
        }
        Ok(())
    }

    /// Returns the SELECT of the rows that have `key`, a result of [`Self::locking_select`].
    fn select_by(&self, key: &str) -> Result<SelectStatement, Error> {
        let forms = Vec::from_iter(key.split_terminator(','));
        // `CONCAT_WS` omits a NULL.
        if forms.len() != self.key.len() {
            return Err(ambiguous_rows(self.table));
        }
        let mut select = self.select.clone();
        for (name, form) in self.key.iter().zip(forms) {
            select.and_where(Expr::col(name.clone()).eq(StoredForm::parse_mysql(form)?.to_expr()));
        }
        Ok(select)
    }

    /// Returns the SELECT that evaluates the filter, and lists the stored forms of each row's key.
    fn locking_select(&self) -> Fragment {
        let form = |name: &String| {
            let mut columns = self.columns.iter();
            match columns.find(|column| column.name.eq_ignore_ascii_case(name)) {
                Some(column) => column.select_form(&backticked(name), BACKEND),
                None => StoredForm::select(&backticked(name), BACKEND),
            }
        };
        let forms = self.key.iter().map(form).join(", ");
        let key = Expr::cust(format!("CAST(CONCAT_WS(',', {forms}) AS CHAR)"));
        let (filter, alias) = (&self.clauses.filter, self.clauses.alias.as_deref());
        let select = Query::select()
            .expr_as(key, KEY_ALIAS)
            .from(with_alias(table_ref(self.table), alias))
            .cond_where(filter.to_condition(BACKEND))
            .take();
        let mut sql = Fragment::of(&select, BACKEND).with_clause(self.order.clone());
        if !filter.has_limit() {
            // A derived table without a limit could be merged, and lose its order.
            sql.push(&format!(" LIMIT {MAX_LIMIT}"));
        }
        sql.push(" FOR UPDATE");
        sql
    }
}

/// Runs `select` inside a `SET`, and returns the text of its column [`KEY_ALIAS`] for each row.
/// `assignments` continues that statement.
///
/// # Errors
/// Fails if the texts, which are for a write of `table`, exceed `max_allowed_packet`.
pub(crate) async fn collect(
    conn: Conn<'_>,
    table: &TableName,
    select: Fragment,
    assignments: &str,
) -> Result<Vec<String>, DbErr> {
    // MariaDB truncates the array at that length, which the count would reveal.
    let mut set = Fragment::text(format!(
        "/*M! SET STATEMENT group_concat_max_len = 1073741824 FOR */ SET @hare_keys = \
         (SELECT CONCAT('[', COUNT(*), ',', IFNULL(JSON_ARRAYAGG({KEY_ALIAS}), '[]'), ']') FROM "
    ))
    .followed_by(select.parenthesized());
    set.push(&format!(" AS hare_selected){assignments}"));
    let set = set.into_statement(BACKEND);
    attribution::keeping_facts(query_locked_rows(conn, set)).await?;

    let get = Statement::from_string(BACKEND, "SELECT CAST(@hare_keys AS CHAR)");
    let row = conn.query_one_raw(get).await?;
    let json: Option<String> = row.map_or(Ok(None), |row| row.try_get_by_index(0))?;
    if json.as_ref().map_or(0, String::len) > MAX_KEPT_BYTES {
        attribution::keeping_facts(conn.execute_unprepared("SET @hare_keys = NULL")).await?;
    }
    match json.and_then(|json| serde_json::from_str::<(usize, Vec<String>)>(&json).ok()) {
        Some((count, keys)) if count == keys.len() => Ok(keys),
        _ => Err(too_many_keys(table).into()),
    }
}
