//! What `check`, a starting relay and a failed write report.

use hare_seaorm::capture::triggers;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::Migrator;
use hare_seaorm_tests::citus::{connect, enable_two_phase_commit};
use hare_seaorm_tests::subscriptions::assert_error;
use sea_orm::{ColumnTrait, DatabaseConnection, QueryFilter};
use sea_orm_migration::{MigratorTrait, SchemaManager};

use super::Citus;
use crate::entities::{COLUMNS, row, set_text, upsert, visit};
use crate::{assert_mirrored, assert_refused, check};

async fn assert_relay_fails(db: &DatabaseConnection, text: &str) {
    let relay = OutboxRelay::new(db.clone(), MemoryDelivery::new());
    assert_error(relay.start().await, &["[Finding::Citus", text]);
}

async fn assert_problem(t: &Citus, text: &str) {
    assert_error(check(t, &["Sale"]).await.into_result(), &[text]);
    assert_relay_fails(&t.db, text).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn the_failures_of_the_default_strategy_name_the_option() {
    let t = Citus::start().await;
    t.distribute("visit", "").await;
    let rows = (1..=9).map(|tenant| row!(visit, tenant, 1, "new"));
    visit::Entity::insert_many(rows).exec(&t.db).await.unwrap();
    let words = ["Citus", "strategy = \"portable\""];
    assert_refused(row!(visit, 1, 1, "a").update(&t.db).await, &words);
    assert_refused(set_text!(visit, "a").exec(&t.db).await, &words);
    let one_tenant = set_text!(visit, "a").filter(visit::Column::Tenant.eq(1));
    assert_refused(one_tenant.exec(&t.db).await, &words);
    assert_refused(
        upsert!(visit, [row!(visit, 1, 1, "a")]).exec(&t.db).await,
        &words,
    );
    assert_refused(
        visit::Entity::delete_by_id((1, 1)).exec(&t.db).await,
        &words,
    );
    assert_refused(visit::Entity::delete_many().exec(&t.db).await, &words);
    assert_eq!(assert_mirrored(&t, "visit").await, 9);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_one_phase_commit_is_reported_until_it_is_fixed() {
    let t = Citus::start().await;
    let manager = SchemaManager::new(&t.db);
    hare_seaorm_migration::disable_two_phase_commit(&manager)
        .await
        .unwrap();
    assert_problem(&t, "`hare_inbox`, `hare_outbox`, `hare_schedule`").await;
    for damage in [
        "ALTER TABLE hare_history DISABLE TRIGGER hare_two_phase_commit",
        "SELECT undistribute_table('hare_two_phase_commit')",
    ] {
        enable_two_phase_commit(&t).await;
        assert_eq!(check(&t, &["Sale"]).await.problems(), [""; 0]);
        t.execute(damage).await;
        let report = check(&t, &["Sale"]).await;
        assert!(
            report
                .problems()
                .concat()
                .contains("enable_two_phase_commit"),
            "{report}"
        );
    }
    enable_two_phase_commit(&t).await;
    assert_eq!(check(&t, &["Sale"]).await.problems(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_outbox_that_citus_manages_is_reported() {
    let t = Citus::start().await;
    let manager = SchemaManager::new(&t.db);
    hare_seaorm_migration::disable_two_phase_commit(&manager)
        .await
        .unwrap();
    t.execute("SELECT create_reference_table('hare_outbox')")
        .await;
    assert_problem(&t, "Citus manages `hare_outbox`").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_outbox_on_a_worker_is_reported() {
    let t = Citus::start().await;
    let worker = connect(&t.cluster.workers[0], &t).await;
    Migrator::up(&worker, None).await.unwrap();
    let report = hare_seaorm::capture::check_only(&worker, |label| label == "store.Sale").await;
    let text = "leads to a Citus worker";
    assert!(report.unwrap().problems().concat().contains(text));
    assert_relay_fails(&worker, text).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn triggers_are_refused_reported_and_removable() {
    let t = Citus::start().await;
    let only = |label: &str| label == "store.Traced";
    t.execute(&format!(
        "CREATE TABLE traced ({COLUMNS}, PRIMARY KEY (tenant, id))"
    ))
    .await;
    triggers::install().only(only).run(&t.db).await.unwrap();
    // Citus refuses to distribute a table with triggers. It converts one like this if the table
    // gets a foreign key to a reference table.
    t.execute("SELECT citus_add_local_table_to_metadata('traced')")
        .await;
    let report = check(&t, &["Traced"]).await;
    assert!(
        report.problems().concat().contains("is a Citus table"),
        "{report}"
    );

    assert_eq!(
        triggers::remove().only(only).run(&t.db).await.unwrap(),
        ["store.Traced"]
    );
    t.execute("INSERT INTO traced VALUES (1, 1, NULL, 'raw'); TRUNCATE traced")
        .await;
    let error = triggers::install().only(only).run(&t.db).await.unwrap_err();
    assert!(error.to_string().contains("is a Citus table"), "{error}");
    assert_eq!(t.count("pg_trigger WHERE tgname LIKE '0_hare%'").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_outbox_in_a_distributed_schema_is_reported() {
    let t = Citus::start().await;
    t.execute("CREATE SCHEMA tenant").await;
    let mut options = sea_orm::ConnectOptions::new(&t.url);
    options.set_schema_search_path("tenant");
    let db = sea_orm::Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    t.execute("SELECT citus_schema_distribute('tenant')").await;
    assert_relay_fails(&db, "Citus manages `hare_outbox`").await;
}
