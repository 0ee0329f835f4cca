//! A project without a `Migrator` gets its tables from `install` or from `hare-outbox sql`.

use futures_util::future::join_all;
use hare_seaorm_migration::{OutboxTable, install, recommended_migrations};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Empty, Migrator, TestDb, on_backends, on_every_backend, within};
use sea_orm_migration::{MigratorTrait, SchemaManager};

use crate::migration_rerun::schema;

/// Returns the schema without the tables that record migrations.
async fn library_schema(t: &TestDb) -> Vec<String> {
    let mut lines = schema(t).await;
    lines.retain(|line| !line.contains("hare_migration") && !line.contains("seaql_migrations"));
    lines
}

/// Returns the output of `hare-outbox sql` for the steps after `step`.
pub(crate) async fn sql_after(backend: Backend, step: &str) -> String {
    let database = match backend {
        Backend::Postgres => "postgres",
        Backend::MySql => "mysql",
        Backend::MariaDb => "mariadb",
        Backend::Sqlite => "sqlite",
    };
    let (code, sql, errors) = run("", &["sql", database, "--after", step]).await;
    assert_eq!((code, errors.as_str()), (0, ""));
    sql
}

#[on_every_backend]
async fn all_routes_give_the_same_schema_and_can_move_to_a_migrator(t: TestDb) {
    let expected = library_schema(&t).await;

    let installed = TestDb::empty(t.backend).await;
    install(&installed.db).await.unwrap();
    assert_eq!(library_schema(&installed).await, expected);

    let scripted = TestDb::empty(t.backend).await;
    scripted.execute(&sql_after(t.backend, "0").await).await;
    assert_eq!(library_schema(&scripted).await, expected);

    for moved in [&installed, &scripted] {
        moved.insert_event("hare_outbox", &[]).await.unwrap();
        Migrator::up(&moved.db, None).await.unwrap();
        assert_eq!(library_schema(moved).await, expected);
        assert_eq!(moved.count("hare_outbox").await, 1);
    }

    // The manual's way to move without a rerun.
    for sql in [
        "DELETE FROM seaql_migrations",
        "INSERT INTO seaql_migrations SELECT version, applied_at FROM hare_migration",
    ] {
        installed.execute(sql).await;
    }
    let pending = Migrator::get_pending_migrations(&installed.db).await;
    assert!(pending.unwrap().is_empty());
}

#[on_every_backend]
async fn processes_start_together_after_a_failed_and_a_cancelled_call(t: Empty) {
    // This pool stays open, so a lock that it kept would block the others.
    let mut first = t.another_pool(1).await;
    t.execute("CREATE TABLE hare_outbox (id integer)").await;
    install(&first).await.unwrap_err();
    t.execute("DROP TABLE hare_outbox").await;

    let pools = join_all((0..4).map(|_| t.another_pool(1))).await;
    let mut statements = Statements::count(&mut first);
    tokio::select! {
        result = install(&first) => panic!("the call was not cancelled: {result:?}"),
        // By its fifth statement, the call has taken the lock.
        _ = statements.wait_for(|count| *count >= 5) => {}
    }
    for result in within(join_all(pools.iter().map(install))).await {
        result.unwrap();
    }
    within(first.close()).await.unwrap();

    let recorded = usize::try_from(t.count("hare_migration").await).unwrap();
    assert_eq!(recorded, recommended_migrations().len());
    let expected = library_schema(&TestDb::new(t.backend).await).await;
    assert_eq!(library_schema(&t).await, expected);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_older_release_only_reads_the_records_after_a_rollback(t: Empty) {
    install(&t.db).await.unwrap();
    t.execute("INSERT INTO hare_migration VALUES ('m20990101_000001_hare_drop_inbox', 0)")
        .await;
    t.execute("DROP TABLE hare_inbox").await;
    let newer = schema(&t).await;

    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    install(&db).await.unwrap();
    let statements = statements.take_all();
    assert_eq!(statements.len(), 2, "{statements:?}");
    assert_eq!(schema(&t).await, newer);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn install_adds_to_a_migrators_tables_and_keeps_their_optional_indexes(t: Empty) {
    let db = t.another_pool(1).await;
    Migrator::up(&db, Some(7)).await.unwrap();
    let manager = SchemaManager::new(&t.db);
    let outbox = OutboxTable::new("hare_outbox");
    outbox.index_topic(&manager).await.unwrap();
    outbox.index_previous(&manager).await.unwrap();
    let before = schema(&t).await;
    let recorded = t.count("seaql_migrations").await;

    install(&t.db).await.unwrap();
    let after = schema(&t).await;
    // On SQLite, a line is a whole table, and a later migration adds a column to this one.
    for line in before.iter().filter(|line| !line.contains("\"ended_by\"")) {
        assert!(after.contains(line), "{line}");
    }
    assert_eq!(t.count("hare_schedule").await, 0);
    assert_eq!(t.count("seaql_migrations").await, recorded);
}

#[tokio::test]
async fn released_sql_steps_keep_their_numbers() {
    let steps = async |after: &str| -> Vec<String> {
        let lines = objects("", &["sql", "postgres", "--after", after]).await;
        lines
            .iter()
            .map(|line| format!("{} {}", line["step"], line["name"].as_str().unwrap()))
            .collect()
    };
    // Only append to this list.
    let released = [
        "1 m20261201_000001_hare_create_outbox",
        "2 m20261201_000002_hare_create_inbox",
        "3 m20261221_000001_hare_leave_room",
        "5 m20261222_000002_hare_create_operation",
        "6 m20261222_000003_hare_create_history",
        "7 m20261222_000004_hare_create_attempt",
        "8 m20261222_000005_hare_drop_topic_index",
        "9 m20261226_000001_hare_create_horizon",
        "11 m20261227_000001_hare_create_rate_limit",
        "12 m20261227_000002_hare_create_subscription",
        "13 m20261230_000001_hare_create_schedule",
        "14 m20270101_000001_hare_extend_schedule",
        "15 m20270101_000002_hare_drop_history_lane",
        "16 m20270101_000003_hare_vacuum_outbox",
        "17 m20270101_000004_hare_vacuum_delivery",
        "18 m20270103_000001_hare_add_earlier_causes",
        "19 m20270103_000002_hare_add_pending_copy",
        "21 m20270106_000001_hare_restrict_inbox",
        "22 m20270106_000002_hare_restrict_tables",
        "23 m20270107_000001_hare_add_disabling",
        "24 m20270108_000001_hare_create_form",
        "25 m20270109_000001_hare_close_inbox",
        "26 m20270109_000002_hare_close_tables",
        "27 m20270109_000003_hare_add_backfills",
        "28 m20270109_000004_hare_index_horizon",
        "29 m20270110_000001_hare_add_delivered_at",
    ];
    assert_eq!(steps("0").await, released);
    assert_eq!(steps("3").await, released[3..]);
    for backend in [Backend::MariaDb, Backend::MySql] {
        let sql = sql_after(backend, "19").await;
        assert!(sql.starts_with("-- Step 20: m20270105_000001_hare_convert_to_utf8mb4\n"));
    }

    let (code, _, errors) = run("", &["sql", "postgres", "--table", "own"]).await;
    assert_eq!(code, 2, "{errors}");
}
