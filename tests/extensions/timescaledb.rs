//! Hypertables, on a private server.

use hare_seaorm::capture::{backfill, triggers};
use hare_seaorm_tests::{Backend, Server, TestDb};
use sea_orm::{ColumnTrait, QueryFilter};

use crate::entities::{COLUMNS, label, row, set_text, upsert, visit};
use crate::{assert_mirrored, assert_refused, check};

/// Returns a database in which `table` is still an ordinary table, and its server.
async fn start(table: &str) -> (Server, TestDb) {
    let settings = [
        "--shared_preload_libraries=timescaledb",
        "--timescaledb.telemetry_level=off",
    ];
    let server = Server::start_with(Backend::Postgres, &settings).await;
    let t = TestDb::on_server(Backend::Postgres, server.url()).await;
    t.execute("CREATE EXTENSION timescaledb").await;
    t.execute(&format!(
        "CREATE TABLE {table} ({COLUMNS}, PRIMARY KEY (tenant, id))"
    ))
    .await;
    (server, t)
}

async fn convert(t: &TestDb, table: &str) {
    t.execute(&format!(
        "SELECT create_hypertable('{table}', by_range('id', 2))"
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak timescaledb`"]
async fn the_portable_strategy_captures_writes_across_chunks() {
    let (_server, t) = start("label").await;
    convert(&t, "label").await;
    assert_eq!(check(&t, &["Label"]).await.warnings(), [""; 0]);
    let rows = (1..=6).map(|id| row!(label, 1, id, "new"));
    label::Entity::insert_many(rows).exec(&t.db).await.unwrap();
    let rows = (4..=9).map(|id| row!(label, 1, id, "upserted"));
    upsert!(label, rows).exec(&t.db).await.unwrap();
    row!(label, 1, 1, "one").update(&t.db).await.unwrap();
    set_text!(label, "all").exec(&t.db).await.unwrap();
    let delete = label::Entity::delete_by_id((1, 1));
    delete.exec(&t.db).await.unwrap();
    let delete = label::Entity::delete_many().filter(label::Column::Id.gt(4));
    delete.exec(&t.db).await.unwrap();
    backfill::<label::Entity>(&t.db).await.unwrap();
    assert_eq!(assert_mirrored(&t, "label").await, 12 + 10 + 6 + 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak timescaledb`"]
async fn the_default_strategy_is_reported_and_its_failure_names_the_option() {
    let (_server, t) = start("visit").await;
    convert(&t, "visit").await;
    let rows = (1..=6).map(|id| row!(visit, 1, id, "new"));
    visit::Entity::insert_many(rows).exec(&t.db).await.unwrap();
    let words = ["TimescaleDB hypertable", "strategy = \"portable\""];
    assert_refused(visit::Entity::delete_many().exec(&t.db).await, &words);
    assert_eq!(assert_mirrored(&t, "visit").await, 6);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak timescaledb`"]
async fn triggers_are_refused_reported_and_removable() {
    const INSERT: &str = "INSERT INTO traced SELECT 1, n, NULL, '' FROM generate_series(1, 6) n";
    let only = |label: &str| label == "store.Traced";
    let (_server, t) = start("traced").await;
    triggers::install().only(only).run(&t.db).await.unwrap();
    convert(&t, "traced").await;
    let report = check(&t, &["Traced"]).await;
    let problems = report.problems().concat();
    assert!(problems.contains("TimescaleDB hypertable"), "{report}");
    assert!(problems.contains("triggers::remove"), "{report}");

    // The chunks get copies of the row trigger.
    t.execute(&format!(
        "SET hare_seaorm.triggers = off; {INSERT}; RESET ALL"
    ))
    .await;
    triggers::remove().only(only).run(&t.db).await.unwrap();
    assert_eq!(t.count("pg_trigger WHERE tgname LIKE '0_hare%'").await, 0);
    assert_eq!(t.count("pg_proc WHERE proname LIKE 'hare%'").await, 0);
    t.execute("DELETE FROM traced; TRUNCATE traced").await;

    let installed = triggers::install().only(only).run(&t.db).await;
    let error = installed.unwrap_err().to_string();
    assert!(error.contains("TimescaleDB hypertable"), "{error}");
}
