//! Untested engines are problems. The servers only report those engines' versions.

use hare_seaorm::capture::{Finding, check_only};
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::subscriptions::assert_error;
use hare_seaorm_tests::{Backend, Private, Server, TestDb, on_backends};
use sea_orm::DatabaseConnection;

async fn assert_reported(db: &DatabaseConnection, text: &str) {
    let report = check_only(db, |_| false).await.unwrap();
    assert_error(report.into_result(), &[text]);

    let relay = OutboxRelay::new(db.clone(), MemoryDelivery::new());
    assert_error(relay.start().await, &["[Finding::UntestedEngine]", text]);
    // TiDB also caches ids.
    let accepting = relay
        .accept(Finding::UntestedEngine)
        .accept(Finding::UnorderedSequence);
    accepting.start().await.unwrap().stop().await;
}

#[on_backends(postgres)]
async fn engines_that_speak_the_postgres_protocol_are_reported(t: TestDb) {
    assert_eq!(
        check_only(&t.db, |_| false).await.unwrap().problems(),
        [""; 0]
    );
    let (_, name) = t.url.rsplit_once('/').unwrap();
    t.execute(&format!(
        "ALTER DATABASE {name} SET search_path = public, pg_catalog"
    ))
    .await;
    for (version, text) in [
        (
            "CockroachDB CCL v25.2.0 (x86_64-pc-linux-gnu)",
            "not tested on CockroachDB, and its nodes",
        ),
        (
            "PostgreSQL 15.2-YB-2.25.1.0-b0 on x86_64-pc-linux-gnu",
            "not tested on YugabyteDB, and its connections",
        ),
    ] {
        t.execute(&format!(
            "CREATE OR REPLACE FUNCTION public.version() RETURNS text LANGUAGE sql \
             AS $$SELECT '{version}'$$"
        ))
        .await;
        assert_reported(&t.another_pool(2).await, text).await;
    }
}

#[on_backends(postgres)]
async fn enabling_two_phase_commit_does_nothing_without_citus(t: TestDb) {
    hare_seaorm_tests::citus::enable_two_phase_commit(&t).await;
    assert_eq!(t.count("pg_trigger WHERE NOT tgisinternal").await, 0);
}

#[on_backends(mariadb)]
async fn engines_that_speak_the_mysql_protocol_are_reported(backend: Private) {
    for (suffix, text) in [
        ("Vitess", "so a row can commit without its event"),
        ("TiDB-v8.5.0", "not tested on TiDB, and its servers"),
    ] {
        let version = format!("--version=10.11.0-MariaDB-{suffix}");
        let server = Server::start_with(backend, &[&version]).await;
        let t = TestDb::on_server(Backend::MariaDb, server.url()).await;
        assert_reported(&t.db, text).await;
    }
}
