//! A capturing connection refuses the statements that would change captured rows without an event,
//! however they are spelled and whatever they write through. `tests/programs/raw_sql/` varies them.

use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{ConnectionTrait, DbErr, Statement, StreamTrait, TransactionTrait};

mod ware {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "ware")]
    #[hare(capture(app = "raw"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub n: i32,
        pub maker_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Creates the captured `ware`, its uncaptured parent `maker`, and `other`, each with one row.
async fn prepare(t: &TestDb) -> Connection {
    let order = if t.backend.is_mysql_family() {
        "`order`"
    } else {
        "\"order\""
    };
    t.execute(&format!(
        "CREATE TABLE maker (id int PRIMARY KEY, n int);
         CREATE TABLE other (id int PRIMARY KEY, n int, {order} int);
         CREATE TABLE ware (id int PRIMARY KEY, n int, maker_id int,
            FOREIGN KEY (maker_id) REFERENCES maker (id) ON UPDATE CASCADE ON DELETE CASCADE);
         INSERT INTO maker VALUES (1, 1);
         INSERT INTO other VALUES (1, 1, 1);
         INSERT INTO ware VALUES (1, 1, 1)"
    ))
    .await;
    Connection::new(t.db.clone())
}

#[track_caller]
fn assert_refusal<T>(result: Result<T, DbErr>, sql: &str) {
    let error = result.err().unwrap_or_else(|| panic!("accepted: {sql}"));
    let is_refusal = matches!(Error::find(&error), Some(Error::Unsupported { .. }));
    assert!(
        is_refusal && error.to_string().contains("raw.Ware"),
        "{sql}: {error}"
    );
}

/// Asserts that each method for raw SQL refuses `sql`, and that the row of `ware` is unchanged.
async fn assert_refused(t: &TestDb, db: &Connection, sql: &str) {
    let statement = || Statement::from_string(t.db.get_database_backend(), sql);
    assert_refusal(db.execute_unprepared(sql).await, sql);
    assert_refusal(db.execute_raw(statement()).await, sql);
    assert_refusal(db.query_one_raw(statement()).await, sql);
    assert_refusal(db.query_all_raw(statement()).await, sql);
    assert_refusal(db.stream_raw(statement()).await, sql);
    assert_eq!(t.count("ware WHERE n = 1 AND maker_id = 1").await, 1);
}

#[on_backends(sqlite)]
async fn a_byte_order_mark_hides_no_write(t: TestDb) {
    let db = prepare(&t).await;
    assert_refused(&t, &db, "\u{feff}DELETE FROM ware").await;
    assert_refused(&t, &db, "SELECT 1;\n\u{feff}DELETE FROM ware").await;
}

#[on_backends(mariadb, mysql)]
async fn a_column_named_like_a_keyword_hides_no_write(t: TestDb) {
    let db = prepare(&t).await;
    let sql = "UPDATE other o JOIN ware w ON o.id = w.id SET o.n = o.order, w.n = 2";
    assert_refused(&t, &db, sql).await;
    let sql = "DELETE w FROM other o JOIN maker m ON m.id = o.order JOIN ware w";
    assert_refused(&t, &db, sql).await;
    let sql = "UPDATE other o JOIN ware w ON o.id = w.id SET o.n = o.order, o.order = w.n";
    db.execute_unprepared(sql).await.unwrap();
}

#[on_every_backend]
async fn a_view_with_keywords_as_names_hides_no_later_write(t: TestDb) {
    let db = prepare(&t).await;
    let view = "CREATE VIEW v AS SELECT n AS event, id AS begin FROM other";
    assert_refused(&t, &db, &format!("{view}; DELETE FROM ware")).await;
    db.execute_unprepared(view).await.unwrap();
}

/// Creates an updatable view of `table`, in which `id` is named `code`.
async fn create_view(t: &TestDb, view: &str, table: &str, id: &str) {
    let query = format!("SELECT {id} AS code, n FROM {table}");
    t.execute(&format!("CREATE VIEW {view} AS {query}")).await;
    if t.backend == Backend::Sqlite {
        t.execute(&format!(
            "CREATE TRIGGER {view}_update INSTEAD OF UPDATE ON {view} BEGIN
                UPDATE {table} SET n = new.n WHERE {id} = old.code; END;
             CREATE TRIGGER {view}_delete INSTEAD OF DELETE ON {view} BEGIN
                DELETE FROM {table} WHERE {id} = old.code; END"
        ))
        .await;
    }
}

#[on_every_backend]
async fn a_write_through_a_view_is_refused(t: TestDb) {
    let db = prepare(&t).await;
    create_view(&t, "wares", "ware", "id").await;
    create_view(&t, "all_wares", "wares", "code").await;
    create_view(&t, "makers", "maker", "id").await;
    create_view(&t, "others", "other", "id").await;
    for sql in [
        "UPDATE wares SET n = 2",
        "DELETE FROM all_wares",
        "DELETE FROM makers",
    ] {
        assert_refused(&t, &db, sql).await;
    }
    if t.backend != Backend::Sqlite {
        assert_refused(&t, &db, "UPDATE makers SET code = 2").await;
        let script = "CREATE VIEW fresh AS SELECT * FROM ware; DELETE FROM fresh";
        assert_refused(&t, &db, script).await;
    }
    let allowed = "UPDATE makers SET n = 2; UPDATE others SET n = (SELECT MAX(n) FROM wares)";
    db.execute_unprepared(allowed).await.unwrap();
}

#[on_every_backend]
async fn a_typed_write_through_a_view_is_captured_or_refused(t: TestDb) {
    let db = prepare(&t).await;
    create_view(&t, "wares", "ware", "id").await;
    t.execute("CREATE VIEW makers AS SELECT * FROM maker").await;
    let update = |view| Query::update().table(view).value("n", 2).take();
    assert_refusal(db.execute(&update("wares")).await, "an update");
    if t.backend == Backend::Sqlite {
        return;
    }
    db.execute(&update("makers")).await.unwrap();
    let mut delete = Query::delete();
    delete.from_table("makers").and_where(Expr::col("id").eq(1));
    let result = db.execute(&delete).await;
    if t.backend == Backend::Postgres {
        assert_eq!(result.unwrap().rows_affected(), 1);
        assert_eq!(t.events().await.len(), 1);
    } else {
        assert_refusal(result, "a delete");
    }
}

#[on_backends(postgres)]
async fn a_write_through_a_partition_trigger_or_rule_is_refused(t: TestDb) {
    t.execute(
        "CREATE TABLE ware (id int, n int, maker_id int) PARTITION BY RANGE (id);
         CREATE TABLE ware_all PARTITION OF ware DEFAULT;
         INSERT INTO ware VALUES (1, 1, 1);
         CREATE VIEW wish AS SELECT 1 AS n;
         CREATE RULE grant_wish AS ON UPDATE TO wish DO INSTEAD UPDATE ware SET n = new.n;
         CREATE FUNCTION clear() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN DELETE FROM ware; RETURN old; END';
         CREATE TRIGGER clear INSTEAD OF DELETE ON wish FOR EACH ROW EXECUTE FUNCTION clear()",
    )
    .await;
    let db = Connection::new(t.db.clone());
    for sql in [
        "TRUNCATE ware_all",
        "UPDATE wish SET n = 2",
        "DELETE FROM wish",
    ] {
        assert_refused(&t, &db, sql).await;
    }
}

#[on_backends(postgres)]
async fn a_write_to_a_parent_or_child_of_a_captured_table_is_refused(t: TestDb) {
    t.execute(
        "CREATE TABLE goods (id int, n int, maker_id int);
         CREATE TABLE ware () INHERITS (goods);
         CREATE TABLE other () INHERITS (goods);
         CREATE TABLE old_ware () INHERITS (ware);
         INSERT INTO ware VALUES (1, 1, 1)",
    )
    .await;
    let db = Connection::new(t.db.clone());
    assert_refused(&t, &db, "INSERT INTO old_ware VALUES (2, 1, 1)").await;
    assert_refused(&t, &db, "DELETE FROM goods").await;
    let allowed = "INSERT INTO goods VALUES (3, 1, 1); DELETE FROM other";
    db.execute_unprepared(allowed).await.unwrap();
}

#[on_backends(postgres)]
async fn an_insert_that_can_reach_a_captured_partition_is_refused(t: TestDb) {
    t.execute(
        "CREATE TABLE goods (id int, n int, maker_id int) PARTITION BY LIST (n);
         CREATE TABLE ware PARTITION OF goods DEFAULT;
         INSERT INTO ware VALUES (1, 1, 1)",
    )
    .await;
    let db = Connection::new(t.db.clone());
    assert_refused(&t, &db, "INSERT INTO goods VALUES (2, 1, 1)").await;
}

#[on_backends(postgres)]
async fn a_changed_search_path_hides_no_view_or_function(t: TestDb) {
    let db = prepare(&t).await;
    t.execute(
        "CREATE SCHEMA api;
         CREATE VIEW api.wares AS SELECT * FROM ware;
         CREATE FUNCTION api.raise() RETURNS void LANGUAGE sql AS 'UPDATE public.ware SET n = 2';
         CREATE FUNCTION outer_call() RETURNS void LANGUAGE plpgsql SET search_path = api
            AS 'BEGIN PERFORM raise(); END'",
    )
    .await;
    assert_refused(&t, &db, "SET search_path = api; UPDATE wares SET n = 2").await;
    assert_refused(&t, &db, "SELECT outer_call()").await;
}

#[on_backends(postgres)]
async fn writes_that_only_resemble_captured_ones_are_allowed(t: TestDb) {
    let db = prepare(&t).await;
    t.execute(
        "CREATE SCHEMA archive;
         CREATE TABLE archive.ware (n int);
         CREATE FUNCTION clear() RETURNS void LANGUAGE sql SET search_path = ''
            AS 'DELETE FROM archive.ware';
         CREATE VIEW wares AS SELECT * FROM ware;
         CREATE FUNCTION redirect() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN UPDATE other SET n = new.n; RETURN new; END';
         CREATE TRIGGER redirect INSTEAD OF UPDATE ON wares FOR EACH ROW
            EXECUTE FUNCTION redirect()",
    )
    .await;
    for sql in [
        "SELECT clear()",
        "UPDATE wares SET n = 2",
        "DO $$ BEGIN ALTER TABLE ware ADD c int; END $$ LANGUAGE 'plpgsql'",
    ] {
        let result = db.execute_unprepared(sql).await;
        assert!(result.is_ok(), "{sql}: {result:?}");
    }
    assert_refused(&t, &db, "DELETE FROM wares").await;
    let block = "DO LANGUAGE 'plpgsql' $$ BEGIN DELETE FROM ware; END $$";
    assert_refused(&t, &db, block).await;
}

/// Creates a procedure without parameters.
async fn create_procedure(t: &TestDb, name: &str, body: &str) {
    let (start, end) = match t.backend {
        Backend::Postgres => ("LANGUAGE plpgsql AS $$", "$$"),
        _ => ("", ""),
    };
    let sql = format!("CREATE PROCEDURE {name}() {start} BEGIN {body}; END {end}");
    t.execute(&sql).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_call_of_a_routine_that_writes_captured_rows_is_refused(t: TestDb) {
    let db = prepare(&t).await;
    let is_postgres = t.backend == Backend::Postgres;
    create_procedure(
        &t,
        "raise_all",
        "IF true THEN UPDATE ware SET n = 2; END IF",
    )
    .await;
    create_procedure(&t, "outer_call", "CALL raise_all()").await;
    create_procedure(&t, "copy_n", "UPDATE other SET n = (SELECT n FROM ware)").await;
    let (function, dynamic) = if is_postgres {
        (
            "LANGUAGE sql AS 'DELETE FROM maker; SELECT 1'",
            "DO $$ BEGIN EXECUTE format('DELETE FROM %I', 'ware'); END $$",
        )
    } else {
        (
            "DETERMINISTIC BEGIN DELETE FROM maker; RETURN 1; END",
            "SET @s = CONCAT('DELETE FROM ', 'ware'); PREPARE s FROM @s; EXECUTE s",
        )
    };
    t.execute(&format!("CREATE FUNCTION wipe() RETURNS int {function}"))
        .await;
    for sql in [
        "CALL raise_all()",
        "CALL outer_call()",
        "SELECT wipe()",
        dynamic,
    ] {
        assert_refused(&t, &db, sql).await;
    }
    db.execute_unprepared("CALL copy_n()").await.unwrap();
}

/// MySQL's `information_schema` shows a body without the escapes of its strings.
#[on_backends(mariadb, mysql)]
async fn apostrophes_in_a_routine_hide_no_write(t: TestDb) {
    let db = prepare(&t).await;
    let around = |write| format!("SET @a = 'it''s'; {write}; SET @b = 'it''s'");
    create_procedure(&t, "raise_all", &around("UPDATE ware SET n = 2")).await;
    create_procedure(
        &t,
        "copy_n",
        &around("UPDATE other JOIN ware SET other.n = 2"),
    )
    .await;
    assert_refused(&t, &db, "CALL raise_all()").await;
    let txn = db.begin().await.unwrap();
    assert_refusal(txn.execute_unprepared("CALL raise_all()").await, "a call");
    txn.execute_unprepared("CALL copy_n()").await.unwrap();
    txn.commit().await.unwrap();
}

#[on_backends(mysql)]
async fn the_lookup_of_a_view_or_procedure_starts_no_snapshot(t: TestDb) {
    let db = prepare(&t).await;
    create_view(&t, "others", "other", "id").await;
    create_procedure(&t, "raise_other", "UPDATE other SET n = '3'").await;
    let txn = db.begin().await.unwrap();
    let script = "INSERT INTO others VALUES (2, 2); CALL raise_other()";
    txn.execute_unprepared(script).await.unwrap();
    t.execute("INSERT INTO maker VALUES (2, 2)").await;
    let makers = Query::select().column("id").from("maker").take();
    assert_eq!(txn.query_all(&makers).await.unwrap().len(), 2);
    txn.commit().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn reads_cost_no_lookup_and_writes_a_cached_one(t: TestDb) {
    prepare(&t).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let db = Connection::new(pool);
    let run =
        |sql: String| db.execute_raw(Statement::from_string(t.db.get_database_backend(), sql));
    run("SELECT COUNT(*), MAX(n) FROM ware".to_owned())
        .await
        .unwrap();
    assert_eq!(statements.take_all().len(), 1);
    let start = std::time::Instant::now();
    for id in 2..22 {
        run(format!("INSERT INTO other (id) VALUES ({id})"))
            .await
            .unwrap();
    }
    // On SQLite, a lookup that has to read the schema takes six statements.
    let per_lookup = if t.backend == Backend::Sqlite { 6 } else { 2 };
    let lookups = statements.take_all().len() - 20;
    assert!(
        lookups as u64 <= per_lookup * (1 + start.elapsed().as_secs()),
        "{lookups}"
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_transactions_of_a_plain_pool_share_their_lookups(t: TestDb) {
    prepare(&t).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let start = std::time::Instant::now();
    for id in 2..22 {
        let txn = hare_seaorm::begin(&pool).await.unwrap();
        let sql = format!("INSERT INTO other (id) VALUES ({id})");
        txn.execute_unprepared(&sql).await.unwrap();
        txn.commit().await.unwrap();
    }
    let lookups = statements.take_all().len() as u64;
    assert!(lookups <= 2 * (2 + start.elapsed().as_secs()), "{lookups}");
}

#[on_backends(mariadb, matrix(mysql))]
async fn an_insert_can_read_the_row_count_of_the_previous_statement(t: TestDb) {
    let txn = prepare(&t).await.begin().await.unwrap();
    for sql in [
        "UPDATE maker SET n = 2",
        "INSERT INTO other VALUES (2, ROW_COUNT(), 0);",
    ] {
        txn.execute_unprepared(sql).await.unwrap();
    }
    txn.commit().await.unwrap();
    assert_eq!(t.count("other WHERE id = 2 AND n = 1").await, 1);
}

#[on_backends(postgres)]
async fn a_refused_script_has_not_committed(t: TestDb) {
    let db = prepare(&t).await;
    for start in [
        "SET LOCAL lock_timeout = '5s'",
        "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; LOCK ware",
    ] {
        let txn = db.begin().await.unwrap();
        let script = format!("{start}; UPDATE ware SET n = 2; COMMIT");
        assert_refusal(txn.execute_unprepared(&script).await, &script);
        txn.rollback().await.unwrap();
        assert_eq!(t.count("ware WHERE n = 1").await, 1, "{script}");
    }
    // The check still follows the statements that no query may precede.
    let txn = db.begin().await.unwrap();
    let script = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s; DELETE FROM other";
    txn.execute_unprepared(script).await.unwrap();
    txn.execute_unprepared("SELECT 1 / 0").await.unwrap_err();
    let result = txn.execute_unprepared("ROLLBACK TO s; UPDATE other SET n = 2");
    assert_eq!(result.await.unwrap().rows_affected(), 1);
    txn.commit().await.unwrap();
}

#[on_every_backend]
async fn an_upsert_of_a_parent_that_keeps_its_key_is_allowed(t: TestDb) {
    let db = prepare(&t).await;
    let upsert = |assignments: &str| {
        let clause = if t.backend.is_mysql_family() {
            "DUPLICATE KEY UPDATE"
        } else {
            "CONFLICT (id) DO UPDATE SET"
        };
        format!("INSERT INTO maker VALUES (1, 5) ON {clause} {assignments}")
    };
    let (kept, changed) = if t.backend.is_mysql_family() {
        ("id = VALUES(id), n = VALUES(n)", "id = VALUES(n)")
    } else {
        ("id = excluded.id, n = excluded.n", "id = excluded.n")
    };
    db.execute_unprepared(&upsert(kept)).await.unwrap();
    assert_eq!(t.count("maker WHERE n = 5").await, 1);
    assert_refused(&t, &db, &upsert(changed)).await;
}

#[on_every_backend]
async fn an_assignment_counts_only_for_its_own_table(t: TestDb) {
    let db = prepare(&t).await;
    let script = "UPDATE maker SET n = 2; UPDATE other SET id = 3";
    db.execute_unprepared(script).await.unwrap();
    assert_refused(&t, &db, "UPDATE other SET n = 2; UPDATE maker SET id = 3").await;
    if t.backend.is_mysql_family() {
        let sql = "UPDATE maker m, other o SET m.n = 3, o.id = 4";
        db.execute_unprepared(sql).await.unwrap();
    }
}

#[on_backends(sqlite)]
async fn a_refusal_starts_with_what_happened(t: TestDb) {
    let db = prepare(&t).await;
    let error = db.execute_unprepared("DELETE FROM ware").await.unwrap_err();
    let message = "cannot run a raw DELETE on `ware`: it can change rows of `raw.Ware` without";
    let text = error.to_string();
    assert!(
        text.starts_with(&format!("Execution Error: {message}")),
        "{text}"
    );
    assert!(Error::report(&error).to_string().starts_with(message));
    assert!(!hare_seaorm::is_retryable(&error) && error.sql_err().is_none());
}
