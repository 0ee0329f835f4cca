//! Repeats a test for each table and write path, and compares the events with the changed rows.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{Event, TestDb, numbers};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbErr, FromQueryResult,
    TransactionTrait,
};
use serde_json::{Value as Json, json};

use super::tables::{Schema, Table, lot};
use super::write::Write;

/// Rows by their table, tenant and id.
type Rows = BTreeMap<(&'static str, i32, i32), lot::Model>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Api {
    /// SeaORM's builders on its own connection, without capture.
    Plain,
    /// The entity's methods on SeaORM's connection.
    Entity,
    /// SeaORM's builders on a [`Connection`].
    Builder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Pool,
    Transaction,
}

/// One repetition of a test.
#[derive(Clone, Copy)]
pub(super) struct Case<'t> {
    pub(super) t: &'t TestDb,
    pub(super) table: Table,
    pub(super) api: Api,
    pub(super) scope: Scope,
    schema: Schema,
}

/// Runs `test` for each table of `schema`, on each write path.
pub(super) async fn for_each_case<'t>(t: &'t TestDb, schema: Schema, test: impl AsyncFn(Case<'t>)) {
    for_each_case_of(t, schema, &schema.tables(t.backend), test).await;
}

/// Runs `test` for each of `tables`, on each write path. Reports all failed cases at the end.
pub(super) async fn for_each_case_of<'t>(
    t: &'t TestDb,
    schema: Schema,
    tables: &[Table],
    test: impl AsyncFn(Case<'t>),
) {
    run_cases(t, schema, tables, &|case| test(case).boxed_local()).await;
}

/// Takes a trait object, so that it is compiled only once.
async fn run_cases<'t, 'f>(
    t: &'t TestDb,
    schema: Schema,
    tables: &[Table],
    test: &dyn Fn(Case<'t>) -> LocalBoxFuture<'f, ()>,
) {
    let mut failed = Vec::new();
    for &table in tables {
        schema.create(t, table).await;
        let apis = [
            (table == tables[0]).then_some(Api::Plain),
            (table != Table::Uncaptured).then_some(Api::Entity),
            Some(Api::Builder),
        ];
        for api in apis.into_iter().flatten() {
            for scope in [Scope::Pool, Scope::Transaction] {
                let case = Case {
                    t,
                    table,
                    api,
                    scope,
                    schema,
                };
                if AssertUnwindSafe(test(case)).catch_unwind().await.is_err() {
                    failed.push(format!("{table:?}/{api:?}/{scope:?}"));
                }
            }
        }
    }
    assert!(
        failed.is_empty(),
        "failed cases of {schema:?}: {}",
        failed.join(", ")
    );
}

/// In the SQL arguments of these methods, `$table` stands for the written table.
impl<'t> Case<'t> {
    /// Creates `table`, and returns its case for a transaction of a [`Connection`].
    pub(super) async fn create(t: &'t TestDb, schema: Schema, table: Table) -> Self {
        schema.create(t, table).await;
        Self {
            t,
            table,
            api: Api::Builder,
            scope: Scope::Transaction,
            schema,
        }
    }

    pub(super) async fn execute(self, sql: &str) {
        self.t
            .execute(&sql.replace("$table", self.table.name()))
            .await;
    }

    pub(super) fn expr(self, sql: &str) -> Expr {
        Expr::cust(sql.replace("$table", self.table.name()))
    }

    /// Replaces the rows with the ids 1 to `count`, where `n` equals the id. If there is a child
    /// table, each row gets one child.
    pub(super) async fn fill(self, count: usize) {
        let numbers = numbers(count);
        self.execute(&format!(
            "DELETE FROM $table; INSERT INTO $table (id, n) SELECT n, n FROM {numbers} ORDER BY 1"
        ))
        .await;
        if self.schema == Schema::Children {
            self.execute("INSERT INTO lot_child (id, parent_id) SELECT id, id FROM $table")
                .await;
        }
    }

    pub(super) fn update(self, column: &'static str, value: &str, filter: Option<Expr>) -> Write {
        let mut update = Query::update();
        update
            .table(self.table.name())
            .value(column, self.expr(value));
        Write::Update(update.and_where_option(filter).take().into())
    }

    pub(super) fn delete(self, filter: Option<Expr>) -> Write {
        let mut delete = Query::delete();
        delete.from_table(self.table.name());
        Write::Delete(delete.and_where_option(filter).take().into())
    }

    /// Returns an `INSERT ... SELECT` that copies the matching rows, and adds 100 to their ids.
    pub(super) fn copy(self, filter: Expr) -> Write {
        let select = Query::select()
            .exprs([Expr::cust("id + 100"), Expr::col("n")])
            .from(self.table.name())
            .and_where(filter)
            .take();
        let mut insert = Query::insert();
        insert.into_table(self.table.name()).columns(["id", "n"]);
        insert.select_from(select).unwrap();
        Write::Insert(insert.into())
    }

    /// Returns an insert of one row, where `n` is SQL.
    pub(super) fn insert(self, id: i32, n: &str, on_conflict: Option<&OnConflict>) -> Write {
        let mut insert = Query::insert();
        insert.into_table(self.table.name()).columns(["id", "n"]);
        insert.values_panic([Expr::val(id), self.expr(n)]);
        if let Some(on_conflict) = on_conflict {
            insert.on_conflict(on_conflict.clone());
        }
        Write::Insert(insert.into())
    }

    pub(super) fn run(self, write: Write) -> LocalBoxFuture<'t, Outcome> {
        self.run_on(&self.t.db, write)
    }

    pub(super) fn run_on(
        self,
        pool: &DatabaseConnection,
        write: Write,
    ) -> LocalBoxFuture<'t, Outcome> {
        let pool = pool.clone();
        Box::pin(async move { self.observe(self.open(&pool).await.finish(write)).await })
    }

    /// Begins the case's transaction on `pool`, if it has one.
    pub(super) async fn open(self, pool: &DatabaseConnection) -> Session {
        let capturing = Connection::new(pool.clone());
        let handle = match (self.api, self.scope) {
            (Api::Builder, Scope::Pool) => Handle::CapturingPool(capturing),
            (Api::Builder, Scope::Transaction) => {
                Handle::CapturingTransaction(capturing.begin().await.unwrap())
            }
            (_, Scope::Pool) => Handle::Pool(pool.clone()),
            (_, Scope::Transaction) => Handle::Transaction(pool.begin().await.unwrap()),
        };
        let entity = (self.api == Api::Entity).then_some(self.table);
        Session { handle, entity }
    }

    /// Awaits `write`, and collects its effects.
    pub(super) async fn observe(self, write: LocalBoxFuture<'_, Result<u64, DbErr>>) -> Outcome {
        let before = self.read().await;
        let result = write.await;
        let after = self.read().await;
        let summary = |event: Event| {
            let payload = &event.payload;
            json!([
                event.topic,
                event.operation(),
                payload["pk"],
                image_of_json(&payload["before"]),
                image_of_json(&payload["after"])
            ])
        };
        let own = after.iter().filter(|(key, _)| key.0 == self.table.name());
        Outcome {
            result,
            rows: own.map(|(_, row)| row.clone()).collect(),
            is_unchanged: before == after,
            events: sorted(self.t.take_events().await.into_iter().map(summary)),
            changes: self.changes(&before, &after),
        }
    }

    async fn read(self) -> Rows {
        let child = (self.schema == Schema::Children).then_some("lot_child");
        let mut rows = Rows::new();
        for table in child.into_iter().chain([self.table.name()]) {
            for row in self.t.rows(&format!("SELECT * FROM {table}")).await {
                let row = lot::Model::from_query_result(&row, "").unwrap();
                rows.insert((table, row.tenant, row.id), row);
            }
        }
        rows
    }

    /// Returns the expected event of each captured row that differs.
    fn changes(self, before: &Rows, after: &Rows) -> Vec<String> {
        let keys = BTreeSet::from_iter(before.keys().chain(after.keys()));
        sorted(keys.into_iter().filter_map(|key| {
            let (table, _, id) = *key;
            let (old, new) = (before.get(key), after.get(key));
            if old == new || self.api == Api::Plain || table == Table::Uncaptured.name() {
                return None;
            }
            let has_before = table == self.table.name() && self.table.has_before_images();
            let (operation, old) = match (old, new) {
                (None, _) => ("insert", None),
                (_, None) => ("delete", old),
                _ => ("update", old.filter(|_| has_before)),
            };
            Some(json!([
                table,
                operation,
                id,
                old.map(image),
                new.map(image)
            ]))
        }))
    }
}

fn image(row: &lot::Model) -> Json {
    json!([row.id, row.tenant, row.parent_id, row.n, row.note])
}

fn image_of_json(row: &Json) -> Option<Json> {
    let values = ["id", "tenant", "parent_id", "n", "note"].map(|field| &row[field]);
    row.is_object().then(|| json!(values))
}

fn sorted(events: impl Iterator<Item = Json>) -> Vec<String> {
    let mut events = Vec::from_iter(events.map(|event| event.to_string()));
    events.sort();
    events
}

enum Handle {
    Pool(DatabaseConnection),
    Transaction(DatabaseTransaction),
    CapturingPool(Connection),
    CapturingTransaction(hare_seaorm::Transaction),
}

/// The pool or open transaction of a case.
pub(super) struct Session {
    handle: Handle,
    /// The table whose entity runs the write, unless SeaORM's builders do.
    entity: Option<Table>,
}

impl Session {
    pub(super) async fn execute(&self, sql: &str) {
        let result = match &self.handle {
            Handle::Pool(db) => db.execute_unprepared(sql).await,
            Handle::Transaction(db) => db.execute_unprepared(sql).await,
            Handle::CapturingPool(db) => db.execute_unprepared(sql).await,
            Handle::CapturingTransaction(db) => db.execute_unprepared(sql).await,
        };
        result.unwrap();
    }

    /// Runs `write` and commits. It also commits after an error, to expose any partial write.
    pub(super) fn finish(self, write: Write) -> LocalBoxFuture<'static, Result<u64, DbErr>> {
        Box::pin(async move {
            let result = match (&self.handle, self.entity) {
                (Handle::Pool(db), Some(table)) => write.by_entity(table, db).await,
                (Handle::Transaction(db), Some(table)) => write.by_entity(table, db).await,
                (Handle::Pool(db), None) => write.by_builder(db).await,
                (Handle::Transaction(db), None) => write.by_builder(db).await,
                (Handle::CapturingPool(db), _) => write.by_builder(db).await,
                (Handle::CapturingTransaction(db), _) => write.by_builder(db).await,
            };
            let committed = match self.handle {
                Handle::Transaction(txn) => txn.commit().await,
                Handle::CapturingTransaction(txn) => txn.commit().await,
                Handle::Pool(_) | Handle::CapturingPool(_) => Ok(()),
            };
            result.and_then(|count| committed.map(|()| count))
        })
    }
}

/// The result and the effects of a write.
#[must_use]
pub(super) struct Outcome {
    result: Result<u64, DbErr>,
    /// The rows of the written table afterwards, sorted by tenant and id.
    pub(super) rows: Vec<lot::Model>,
    is_unchanged: bool,
    events: Vec<String>,
    changes: Vec<String>,
}

impl Outcome {
    /// Asserts the reported number of rows, the column `n` of all rows, and exact events.
    #[track_caller]
    pub(super) fn assert(&self, count: u64, values: impl IntoIterator<Item = i32>) {
        assert_eq!(self.result.as_ref().err(), None);
        let actual = Vec::from_iter(self.rows.iter().map(|row| row.n));
        assert_same("rows", &actual, &Vec::from_iter(values));
        self.assert_count(count);
    }

    /// Asserts the reported number of rows, and exact events.
    #[track_caller]
    pub(super) fn assert_count(&self, count: u64) {
        assert_eq!(self.result, Ok(count));
        assert_same("events", &self.events, &self.changes);
    }

    /// Asserts that the write had no effect, and failed with an error that contains `text`.
    #[track_caller]
    pub(super) fn assert_error(&self, text: &str) {
        let error = self.result.as_ref().unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
        self.assert_no_effect();
    }

    /// Asserts that MariaDB's snapshot isolation rejected the write, with a retryable error.
    #[track_caller]
    pub(super) fn assert_record_changed(&self) {
        self.assert_error("Record has changed since last read");
        assert!(self.result.as_ref().is_err_and(hare_seaorm::is_retryable));
    }

    /// Like [`assert`](Self::assert), but also accepts [`Error::Unsupported`] without any effect.
    #[track_caller]
    pub(super) fn assert_unless_refused(&self, count: u64, values: impl IntoIterator<Item = i32>) {
        match self.result.as_ref().err().and_then(Error::find) {
            Some(Error::Unsupported { .. }) => self.assert_no_effect(),
            _ => self.assert(count, values),
        }
    }

    #[track_caller]
    fn assert_no_effect(&self) {
        assert!(self.is_unchanged, "a failed write changed rows");
        assert_eq!(self.events, [""; 0]);
    }
}

/// Like `assert_eq`, but prints only a few items from the first difference on.
#[track_caller]
fn assert_same<T: PartialEq + std::fmt::Debug>(what: &str, actual: &[T], expected: &[T]) {
    let same = actual
        .iter()
        .zip(expected)
        .take_while(|(a, b)| a == b)
        .count();
    let [actual, expected] = [actual, expected].map(|all| &all[same..all.len().min(same + 6)]);
    assert_eq!(actual, expected, "the {what} differ at index {same}");
}
