//! A shard move waits for the captured writes and backfills that are locking rows of the shard.

use std::time::Duration;

use hare_seaorm::Connection;
use hare_seaorm::capture::backfill;
use hare_seaorm_tests::citus::{connect, move_sql};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{ColumnTrait, ConnectionTrait, QueryFilter, TransactionTrait};

use super::Citus;
use crate::entities::{COLUMNS, row, sale, set_text};
use crate::{assert_mirrored, check};

const FIRST_TENANT: &str = "get_shard_id_for_distribution_column('sale', 1)";

/// Starts a move while `write` waits for the first sale, and then updates that sale. If the move
/// did not wait, `write` would read the old copy of the row, which lacks the update.
async fn assert_survives_a_move<T>(t: &Citus, shard: &str, write: impl Future<Output = T>) -> T {
    let blocker = t.db.begin().await.unwrap();
    let lock = "SELECT FROM sale WHERE tenant = 1 AND id = 1 FOR UPDATE";
    blocker.execute_unprepared(lock).await.unwrap();
    let interfere = async {
        eventually(async || t.count("citus_lock_waits").await > 0).await;
        let shard = t.rows(&format!("SELECT {shard}")).await;
        let shard: i64 = shard[0].try_get_by_index(0).unwrap();
        let sql = move_sql(&shard.to_string(), "block_writes");
        let (session, db) = (connect(&t.cluster.coordinator, t).await, t.db.clone());
        let mover = tokio::spawn(async move {
            session.execute_unprepared(&sql).await.unwrap();
            let update = set_text!(sale, "moved").filter(sale::Column::Tenant.eq(1));
            update.exec(&db).await.unwrap();
        });
        let waits = "pg_locks WHERE locktype = 'advisory' AND NOT granted";
        eventually(async || mover.is_finished() || t.count(waits).await > 0).await;
        blocker.rollback().await.unwrap();
        mover.await.unwrap();
    };
    let (result, ()) = tokio::join!(write, interfere);
    assert_mirrored(t, "sale").await;
    result
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn updates_and_deletes_have_current_before_images() {
    let t = Citus::start().await;
    t.insert_sales(1..=9, 1..=1).await;
    let by_key = row!(sale, 1, 1, "by key").update(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, by_key)
        .await
        .unwrap();
    let few = set_text!(sale, "few").exec(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, few).await.unwrap();
    t.insert_sales(10..=150, 1..=1).await;
    let many = set_text!(sale, "many").exec(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, many)
        .await
        .unwrap();
    let delete = sale::Entity::delete_many().exec(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, delete)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_backfill_emits_no_outdated_snapshot() {
    let t = Citus::start().await;
    t.insert_sales(1..=1, 1..=1).await;
    let run = backfill::<sale::Entity>(&t.db).into_future();
    assert_survives_a_move(&t, FIRST_TENANT, run).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_move_of_a_distributed_schema_waits_too() {
    let mut t = Citus::start().await;
    t.execute(&format!(
        "DROP TABLE sale; CREATE SCHEMA tenant; \
         CREATE TABLE tenant.sale ({COLUMNS}, PRIMARY KEY (tenant, id))"
    ))
    .await;
    t.distribute_schema("tenant").await;
    t.insert_sales(1..=1, 1..=1).await;
    let shard = "shardid FROM pg_dist_shard WHERE logicalrelid = 'sale'::regclass";
    let update = row!(sale, 1, 1, "by key").update(&t.db);
    assert_survives_a_move(&t, shard, update).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_role_that_may_update_one_column_blocks_a_move() {
    let t = Citus::start().await;
    t.insert_sales(1..=1, 1..=1).await;
    let role = Role::new(&t).await;
    role.grant_only(&[
        "SELECT, UPDATE (text) ON sale",
        "INSERT ON hare_outbox, hare_history",
    ])
    .await;
    let update = set_text!(sale, "restricted").exec(&role.db);
    assert_survives_a_move(&t, FIRST_TENANT, update)
        .await
        .unwrap();
    role.drop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_table_that_is_distributed_after_startup_is_protected() {
    let t = Citus::start().await;
    t.execute("SELECT undistribute_table('sale')").await;
    assert_eq!(check(&t, &["Sale"]).await.problems(), [""; 0]);
    t.insert_sales(1..=1, 1..=1).await;
    t.execute("SELECT create_distributed_table('sale', 'tenant')")
        .await;
    let update = row!(sale, 1, 1, "by key").update(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, update)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_process_that_started_without_citus_detects_it_after_a_minute() {
    let t = Citus::start().await;
    let plain = TestDb::on_server(Backend::Postgres, t.cluster.coordinator.url()).await;
    let create = format!("CREATE TABLE sale ({COLUMNS}, PRIMARY KEY (tenant, id))");
    plain.execute(&create).await;
    set_text!(sale, "plain").exec(&plain.db).await.unwrap();

    t.insert_sales(1..=1, 1..=1).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let is_pinned = async || {
        row!(sale, 1, 1, "early").update(&db).await.unwrap();
        let sql = statements.take();
        sql.iter().any(|sql| sql.contains("(SELECT FALSE)"))
    };
    assert!(!is_pinned().await, "the check on `plain` is still current");
    let until_pinned = async {
        while !is_pinned().await {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(90), until_pinned)
        .await
        .unwrap();
    let update = row!(sale, 1, 1, "by key").update(&t.db);
    assert_survives_a_move(&t, FIRST_TENANT, update)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn the_first_cascade_of_a_process_pins_its_uncaptured_parent() {
    let t = Citus::start().await;
    t.distribute("shop", "").await;
    t.distribute_child("line", "shop").await;
    t.execute("INSERT INTO shop VALUES (1, 1, NULL, 'raw')")
        .await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let is_first = Expr::col("tenant").eq(1);
    let delete = Query::delete()
        .from_table("shop")
        .and_where(is_first)
        .take();
    Connection::new(db).execute(&delete).await.unwrap();
    let sql = statements.take();
    let position = |text| sql.iter().position(|sql| sql.contains(text)).unwrap();
    assert!(
        position("(SELECT FALSE)") < position("FOR UPDATE"),
        "{sql:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_view_of_a_distributed_table_is_reported() {
    let t = Citus::start().await;
    t.execute("CREATE VIEW label AS SELECT * FROM sale").await;
    let problems = check(&t, &["Label"]).await.problems().concat();
    assert!(problems.contains("can emit outdated rows"), "{problems}");
}
