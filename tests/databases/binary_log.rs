//! MariaDB and MySQL with statement-based binary logging and other settings that need a restart.

use hare_seaorm::capture::check_only;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::shop::{customer, widget};
use hare_seaorm_tests::{Private, Server, TestDb, on_backends};
use sea_orm::Set;

#[on_backends(mariadb, mysql)]
async fn statement_based_logging_allows_captured_writes_but_rejects_claims(backend: Private) {
    let server = Server::start_with(
        backend,
        &[
            "--log-bin=log",
            "--server-id=1",
            "--binlog-format=STATEMENT",
        ],
    )
    .await;
    let t = TestDb::on_server(backend, server.url()).await;
    t.create_table(widget::both::Entity).await;
    t.create_table(customer::Entity).await;
    let new = || widget::both::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    new()
        .insert(&t.db)
        .await
        .unwrap()
        .delete(&t.db)
        .await
        .unwrap();
    assert_eq!(t.events().await.len(), 2);

    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone());
    let error = relay.flush(10).await.unwrap_err().to_string();
    assert!(error.contains("`binlog_format` is STATEMENT"), "{error}");
    let check = async |db| {
        check_only(db, |label| label == "shop.Customer")
            .await
            .unwrap()
    };
    let report = check(&t.db).await;
    assert_eq!(report.problems().len(), 1, "{report}");
    assert!(
        report.problems()[0].contains("set it to MIXED or ROW"),
        "{report}"
    );

    t.execute("SET GLOBAL binlog_format = MIXED").await;
    let db = t.another_pool(2).await;
    check(&db).await.into_result().unwrap();
    assert_eq!(
        OutboxRelay::new(db, receiver.clone())
            .flush(10)
            .await
            .unwrap()
            .delivered,
        2
    );
}

#[on_backends(mariadb)]
async fn rollback_on_timeout_is_a_problem_on_a_plain_connection(backend: Private) {
    let server = Server::start_with(backend, &["--innodb-rollback-on-timeout"]).await;
    let t = TestDb::on_server(backend, server.url()).await;
    let report = check_only(&t.db, |_| false).await.unwrap();
    assert!(
        matches!(report.problems(), [problem] if problem.contains("innodb_rollback_on_timeout")),
        "{report}"
    );
    let capturing = hare_seaorm::Connection::new(t.db.clone());
    let report = check_only(&capturing, |_| false).await.unwrap();
    assert!(report.problems().is_empty(), "{report}");
}
