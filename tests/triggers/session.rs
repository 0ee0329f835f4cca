//! The headers that a session supplies, `with_context` for raw SQL, and the off switch.

use futures_util::future::join_all;
use hare_seaorm::capture::triggers::{ORIGIN_HEADER, disable_for};
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use hare_seaorm::{CallableDelivery, Connection, Error, OutboxMessage, OutboxRelay, begin, outbox};
use hare_seaorm_tests::gate::drop_after;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::sea_query::Table;
use sea_orm::{ConnectionTrait, DbBackend, Statement, TransactionTrait};
use sea_orm_migration::SchemaManager;

use crate::fixture::{CREATE_LOAN, headers, install, loan, payload, take, take_summaries};

fn insert(id: usize) -> Statement {
    Statement::from_string(
        DbBackend::Postgres,
        format!("INSERT INTO loan VALUES ({id})"),
    )
}

async fn run(db: &impl ConnectionTrait, sql: &str) {
    db.execute_unprepared(sql).await.unwrap();
}

async fn as_user<F: Future>(user: &str, work: F) -> F::Output {
    with_context(ContextHeaders::new().header("user", user).unwrap(), work).await
}

/// Removes the events, and returns the key and the user of each, such as `1Ada`.
async fn take_users(t: &TestDb) -> Vec<String> {
    let events = take(t).await;
    let describe = |event| {
        let headers = headers(event);
        let user = headers["user"].as_str().unwrap_or_default();
        format!("{}{user}", payload(event)["pk"])
    };
    events.iter().map(describe).collect()
}

#[on_backends(postgres, postgres18)]
async fn session_headers_override_the_context_and_end_with_the_transaction(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let db = t.another_pool(1).await;
    let txn = begin(&db).await.unwrap();
    run(
        &txn,
        r#"SET LOCAL hare_seaorm.headers = '{"n": 1, "user": "é\"", "n": [1.10]}'"#,
    )
    .await;
    let mut context = ContextHeaders::new();
    for name in ["user", "request", ORIGIN_HEADER, "Hare-Outbox-Replay"] {
        context = context.header(name, "a").unwrap();
    }
    with_context(context, txn.execute_raw(insert(1)))
        .await
        .unwrap();
    txn.commit().await.unwrap();
    db.execute_raw(insert(2)).await.unwrap();
    run(
        &db,
        "SET LOCAL hare_seaorm.headers = '{}'; INSERT INTO loan VALUES (3)",
    )
    .await;
    let events = take(&t).await;
    let texts: Vec<_> = events.iter().map(|event| event.headers.as_str()).collect();
    let merged = r#"{"request":"a","user":"é\"","n":[1.10],"hare-outbox-origin":"trigger"}"#;
    let default = r#"{"hare-outbox-origin":"trigger"}"#;
    assert_eq!(texts, [merged, default, default]);
}

#[on_backends(postgres, postgres18)]
async fn invalid_and_reserved_session_headers_fail_the_write(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    for headers in [
        "{",
        "[]",
        "null",
        r#"{"": 1}"#,
        r#"{"a": ["\u0000"]}"#,
        r#"{"a": "\ud800"}"#,
        r#"{"hare-outbox-origin": "library"}"#,
        r#"{"\u0048ARE-outbox-replay": null}"#,
    ] {
        let sql = format!("SET LOCAL hare_seaorm.headers = '{headers}'; {}", insert(1));
        let error = t.db.execute_unprepared(&sql).await.unwrap_err().to_string();
        assert!(
            error.contains("set hare_seaorm.headers to"),
            "{headers}: {error}"
        );
    }
    assert_eq!(t.count("loan").await, 0);
}

#[on_backends(postgres, postgres18)]
async fn each_raw_statement_gets_its_own_context(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = begin(&t.db).await.unwrap();
    as_user("a", txn.execute_raw(insert(1))).await.unwrap();
    as_user("b", txn.execute(Table::truncate().table("loan")))
        .await
        .unwrap();
    as_user("c", txn.query_one_raw(insert(2))).await.unwrap();
    as_user("d", txn.query_all_raw(insert(3))).await.unwrap();
    as_user("e", run(&txn, &insert(4).sql)).await;
    txn.execute_raw(insert(5)).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1a", "1b", "2c", "3d", "4e", "5"]);
}

#[on_backends(postgres, postgres18)]
async fn concurrent_contexts_stay_separate(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = begin(&t.db).await.unwrap();
    let writes = [(1, "a"), (2, "b")].map(|(id, user)| as_user(user, txn.execute_raw(insert(id))));
    let (results, plain) = tokio::join!(join_all(writes), txn.execute_raw(insert(3)));
    assert!(results.iter().chain([&plain]).all(Result::is_ok));
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1a", "2b", "3"]);
}

#[on_backends(postgres, postgres18)]
async fn a_context_does_not_outlive_a_nested_transaction(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = begin(&t.db).await.unwrap();
    let nested = txn.begin().await.unwrap();
    as_user("a", nested.execute_raw(insert(1))).await.unwrap();
    nested.commit().await.unwrap();
    txn.execute_raw(insert(2)).await.unwrap();
    let nested = txn.begin().await.unwrap();
    let error = as_user("b", nested.execute_raw(insert(1)))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("loan_pkey"), "{error}");
    nested.rollback().await.unwrap();
    txn.execute_raw(insert(3)).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1a", "2", "3"]);
}

#[on_backends(postgres, postgres18)]
async fn a_raw_savepoint_does_not_restore_a_context(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = begin(&t.db).await.unwrap();
    for (id, sql, is_valid) in [
        (1, "SAVEPOINT s", true),
        (2, "SAVEPOINT s; DELETE FROM loan", true),
        (3, "SAVEPOINT s; INSERT INTO loan VALUES (1)", false),
    ] {
        assert_eq!(
            as_user("a", txn.execute_unprepared(sql)).await.is_ok(),
            is_valid
        );
        run(&txn, "ROLLBACK TO s").await;
        txn.execute_raw(insert(id)).await.unwrap();
    }
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1", "2", "3"]);
}

#[on_backends(postgres, postgres18)]
async fn a_context_takes_no_snapshot_before_lock_or_set_transaction(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = begin(&t.db).await.unwrap();
    for sql in [
        "LOCK loan IN SHARE UPDATE EXCLUSIVE MODE",
        "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; INSERT INTO loan VALUES (1)",
    ] {
        as_user("O'Neil\\", run(&txn, sql)).await;
    }
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1O'Neil\\"]);
}

#[on_backends(postgres, postgres18)]
async fn a_cancelled_statement_does_not_leak_its_context(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    for awaits in 0_usize.. {
        let (db, gate) = t.gated_pool(1).await;
        let txn = begin(&db).await.unwrap();
        let write = as_user("a", txn.execute_raw(insert(1)));
        let result = drop_after(&gate, awaits, write).await;
        within(txn.execute_raw(insert(2))).await.unwrap();
        txn.commit().await.unwrap();
        let users = take_users(&t).await;
        assert!(users == ["1a", "2"] || users == ["2"], "{users:?}");
        if result.is_some() {
            assert!(awaits >= 3);
            break;
        }
        t.execute("DELETE FROM loan; DELETE FROM hare_outbox").await;
    }
}

#[on_backends(postgres, postgres18)]
async fn raw_sql_without_a_context_or_on_a_pool_runs_no_extra_statement(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let mut db = t.another_pool(2).await;
    let statements = Statements::watch(&mut db);
    let db = Connection::new(db);
    let txn = db.begin().await.unwrap();
    statements.take();
    txn.execute_raw(insert(1)).await.unwrap();
    as_user("a", db.execute_raw(insert(2))).await.unwrap();
    // The pool verifies the triggers once a second.
    let mut statements = statements.take();
    statements.retain(|sql| !sql.contains("tgenabled"));
    assert_eq!(statements, [insert(1).sql, insert(2).sql]);
    txn.commit().await.unwrap();
    assert_eq!(take_users(&t).await, ["1", "2"]);
}

#[on_backends(postgres)]
async fn a_handlers_raw_sql_gets_the_cause_only_if_that_needs_no_extra_statement(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let handler = CallableDelivery::new(move |_: outbox::Model| {
        let db = db.clone();
        async move {
            let txn = begin(&db).await?;
            txn.execute_raw(insert(1)).await?;
            as_user("a", txn.execute_raw(insert(2))).await?;
            txn.commit().await
        }
    });
    let message = OutboxMessage::new("order", "body").unwrap();
    let cause = outbox::enqueue(&t.db, message).await.unwrap().event;
    let relay = OutboxRelay::new(t.db.clone(), handler).topics(["order"]);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);

    let mut statements = statements.take();
    statements.retain(|sql| sql.contains("hare_seaorm.context") || sql.starts_with("INSERT"));
    assert_eq!((statements.len(), &statements[0]), (4, &insert(1).sql));
    let events = take(&t).await;
    assert!(headers(&events[1])[CAUSE_ID_HEADER].is_null());
    assert_eq!(headers(&events[2])[CAUSE_ID_HEADER], cause.id.to_string());
    assert_eq!(headers(&events[2])[CAUSE_DEPTH_HEADER], 1);
}

#[on_backends(postgres, postgres18)]
async fn the_off_switch_silences_only_the_raw_sql_of_one_transaction(t: TestDb) {
    const WRITES: &str = "UPDATE loan SET status = ''; TRUNCATE loan; INSERT INTO loan VALUES (1)";
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let db = t.another_pool(1).await;
    run(
        &db,
        &format!("SET LOCAL hare_seaorm.triggers = off; {WRITES}"),
    )
    .await;
    db.execute_raw(insert(2)).await.unwrap();

    let migration = db.begin().await.unwrap();
    disable_for(SchemaManager::new(&migration).get_connection())
        .await
        .unwrap();
    run(&migration, WRITES).await;
    migration.commit().await.unwrap();

    let txn = begin(&db).await.unwrap();
    let nested = txn.begin().await.unwrap();
    disable_for(&nested).await.unwrap();
    nested.rollback().await.unwrap();
    txn.execute_raw(insert(3)).await.unwrap();
    disable_for(&txn).await.unwrap();
    run(&txn, WRITES).await;
    loan::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    db.execute_raw(insert(4)).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert Loan:2",
            "insert Loan:3",
            "*delete Loan:1",
            "insert Loan:4"
        ]
    );
}

#[on_backends(postgres, sqlite)]
async fn the_off_switch_refuses_a_pool_only_on_postgres(t: TestDb) {
    for result in [
        disable_for(&t.db).await,
        disable_for(&Connection::new(t.db.clone())).await,
        disable_for(SchemaManager::new(&t.db).get_connection()).await,
    ] {
        if t.is(DbBackend::Postgres) {
            assert!(
                matches!(result, Err(Error::Unsupported { .. })),
                "{result:?}"
            );
        } else {
            result.unwrap();
        }
    }
    disable_for(&t.db.begin().await.unwrap()).await.unwrap();
}
