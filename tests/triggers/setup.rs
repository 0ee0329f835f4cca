//! Installing, refreshing and removing the triggers.

use std::time::Duration;

use futures_util::future::try_join_all;
use hare_seaorm::Error;
use hare_seaorm::capture::triggers::{self, Setup};
use hare_seaorm_tests::database::until_sessions_wait_for_a_lock;
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DbBackend, Statement, TransactionTrait};
use sea_orm_migration::MigratorTrait;
use tokio::process::Command;

use crate::fixture::{CREATE_LOAN, install, loan, named, take_summaries};
use crate::installation::{CREATE_PARTITIONED_LOAN, assert_healthy, refresh};

const INSERT: &str = "INSERT INTO loan SELECT count(*) + 1, 'open' FROM loan";
const RETYPE: &str = "ALTER TABLE loan ALTER status TYPE varchar";

/// Returns `install`, `refresh` and `remove` for `Loan`.
fn actions() -> [Setup; 3] {
    [triggers::install(), triggers::refresh(), triggers::remove()]
        .map(|setup| setup.only(named(&["Loan"])))
}

async fn text(db: &impl ConnectionTrait, sql: &str) -> String {
    let statement = Statement::from_string(DbBackend::Postgres, sql);
    let row = db.query_one_raw(statement).await.unwrap().unwrap();
    row.try_get_by_index(0).unwrap()
}

/// Returns the row versions of the triggers and their functions, which any DDL on them changes.
async fn versions(t: &TestDb) -> String {
    let sql = "SELECT array_to_string(ARRAY(SELECT xmin FROM pg_trigger WHERE tgname ~ '^0_hare' \
               UNION ALL SELECT xmin FROM pg_proc WHERE proname ~ '^hare_capture'), ',')";
    text(&t.db, sql).await
}

/// Returns each action with SQL that gives it work, and the events of an `INSERT` after it.
fn life_cycle() -> [(&'static str, Setup, &'static [&'static str]); 3] {
    let [install, refresh, remove] = actions();
    [
        (CREATE_PARTITIONED_LOAN, install, &["insert Loan:1"]),
        (RETYPE, refresh, &["insert Loan:2"]),
        ("SELECT", remove, &[]),
    ]
}

#[on_backends(postgres, postgres18)]
async fn every_action_is_idempotent(t: TestDb) {
    for (ddl, setup, events) in life_cycle() {
        t.execute(ddl).await;
        assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Loan"]);
        let before = versions(&t).await;
        assert!(setup.run(&t.db).await.unwrap().is_empty());
        assert!(refresh(&t.db, &["Loan"]).await.is_empty());
        assert_eq!(versions(&t).await, before);
        t.execute(INSERT).await;
        assert_eq!(take_summaries(&t).await, events);
    }
    assert_eq!(versions(&t).await, "");
}

#[on_backends(postgres, postgres18)]
async fn printed_sql_takes_effect_only_when_it_is_executed(t: TestDb) {
    for (ddl, setup, events) in life_cycle() {
        t.execute(ddl).await;
        let before = versions(&t).await;
        let sql = setup.sql(&t.db).await.unwrap();
        assert_eq!(versions(&t).await, before);
        t.execute(&sql.repeat(2)).await;
        assert_eq!(setup.sql(&t.db).await.unwrap(), "");
        t.execute(INSERT).await;
        assert_eq!(take_summaries(&t).await, events);
    }
}

#[on_backends(postgres, postgres18)]
async fn several_processes_can_run_an_action_at_once(t: TestDb) {
    let pool = t.another_pool(4).await;
    for (ddl, setup, events) in life_cycle() {
        t.execute(ddl).await;
        let setup = setup.lock_timeout(Duration::MAX);
        let first = pool.begin().await.unwrap();
        setup.run(&first).await.unwrap();
        let (others, ()) = tokio::join!(try_join_all((0..3).map(|_| setup.run(&pool))), async {
            until_sessions_wait_for_a_lock(&t, 3).await;
            first.commit().await.unwrap();
        });
        others.unwrap();
        t.execute(INSERT).await;
        assert_eq!(take_summaries(&t).await, events);
    }
}

#[on_backends(postgres, postgres18)]
async fn every_action_times_out_on_a_locked_table(t: TestDb) {
    for (ddl, setup, _) in life_cycle() {
        t.execute(ddl).await;
        let before = versions(&t).await;
        let holder = t.db.begin().await.unwrap();
        holder.execute_unprepared("LOCK loan").await.unwrap();
        let impatient = setup.clone().lock_timeout(Duration::ZERO);
        let error = within(impatient.run(&t.db)).await.unwrap_err();
        assert!(matches!(error, Error::Retryable { .. }), "{error}");
        assert!(error.to_string().contains("`loan` could not be locked"));
        holder.rollback().await.unwrap();
        assert_eq!(versions(&t).await, before);
        assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Loan"]);
    }
}

#[on_backends(postgres, postgres18)]
async fn refreshing_a_stale_function_does_not_wait_for_writers(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute(RETYPE).await;
    let writer = t.db.begin().await.unwrap();
    let lock = "LOCK loan, hare_outbox IN ROW EXCLUSIVE MODE";
    writer.execute_unprepared(lock).await.unwrap();
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    writer.rollback().await.unwrap();
}

#[on_backends(postgres, postgres18)]
async fn actions_keep_the_settings_of_a_transaction_and_roll_back_with_it(t: TestDb) {
    let settings = "SELECT string_agg(name || setting, ',' ORDER BY name) FROM pg_settings \
                    WHERE name !~ '^plpgsql'";
    let custom = "SET LOCAL lock_timeout = '7s'; SET LOCAL search_path = 'a, b', public";
    for (ddl, setup, _) in life_cycle() {
        t.execute(ddl).await;
        let txn = t.db.begin().await.unwrap();
        txn.execute_unprepared(custom).await.unwrap();
        let before = text(&txn, settings).await;
        assert_eq!(setup.run(&txn).await.unwrap(), ["library.Loan"]);
        assert_eq!(text(&txn, settings).await, before);
        txn.rollback().await.unwrap();
        assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Loan"]);
    }
}

#[on_backends(postgres, postgres18)]
async fn each_tenant_schema_has_its_own_triggers_and_outbox(t: Empty) {
    let [install, _, remove] = actions();
    let db = t.another_pool(1).await;
    for tenant in ["north", "south"] {
        let sql = format!("CREATE SCHEMA {tenant}; SET search_path = {tenant}; {CREATE_LOAN}");
        db.execute_unprepared(&sql).await.unwrap();
        Migrator::up(&db, None).await.unwrap();
        assert_eq!(install.run(&db).await.unwrap(), ["library.Loan"]);
        assert_healthy(&db, &["Loan"]).await;
    }
    let sql = "INSERT INTO north.loan VALUES (1), (2); INSERT INTO loan VALUES (1)";
    db.execute_unprepared(sql).await.unwrap();
    remove.run(&db).await.unwrap();
    t.execute("TRUNCATE north.loan, south.loan").await;
    assert_eq!(t.count("north.hare_outbox").await, 4);
    assert_eq!(t.count("south.hare_outbox").await, 1);
}

/// The system's `pg_dump` refuses a newer server, such as PostgreSQL 18.
#[on_backends(postgres)]
async fn a_restored_dump_has_working_triggers_and_no_new_events(t: TestDb) {
    install(&t, CREATE_PARTITIONED_LOAN, &["Loan"]).await;
    t.execute(INSERT).await;
    let copy = TestDb::empty(t.backend).await;
    let dump = tempfile::NamedTempFile::new().unwrap();
    let path = dump.path().to_str().unwrap();
    for (program, arguments) in [
        ("pg_dump", ["--format=custom", "--file", path, &t.url]),
        ("pg_restore", ["--exit-on-error", "-d", &copy.url, path]),
    ] {
        let output = Command::new(program).args(arguments).output().await;
        let output = output.expect("run `scripts/services up` first");
        assert!(output.status.success(), "{output:?}");
    }
    assert_healthy(&copy.db, &["Loan"]).await;
    copy.execute(INSERT).await;
    loan::Entity::delete_by_id(1).exec(&copy.db).await.unwrap();
    assert_eq!(
        take_summaries(&copy).await,
        ["insert Loan:1", "insert Loan:2", "*delete Loan:1"]
    );
}
