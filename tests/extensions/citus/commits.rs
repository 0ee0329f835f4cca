//! Crashes of the coordinator in the middle of a commit.
//!
//! A node that waits for a synchronous standby has written its commit or prepare record, but does
//! not answer. That holds a commit at a known point.

use hare_seaorm::inbox::Inbox;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::Server;
use hare_seaorm_tests::admin::{admin, execute, until};
use hare_seaorm_tests::citus::enable_two_phase_commit;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::waiting::eventually;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, TransactionTrait};
use sea_orm_migration::SchemaManager;

use super::Citus;
use crate::entities::{row, sale};

const INSERT: &str = "INSERT INTO sale VALUES (1, 1, NULL, 'raw')";

/// Makes `node` hold its commits, or release them.
async fn hold_commits(node: &Server, is_held: bool) {
    let names = if is_held { "absent" } else { "" };
    let db = admin(node).await;
    execute(
        &db,
        &format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'"),
    )
    .await;
    execute(&db, "SELECT pg_reload_conf()").await;
}

/// Crashes the coordinator while `write` commits, and restarts it. The commit is held on the
/// coordinator or on the workers.
async fn crash<F>(
    t: &mut Citus,
    is_held_on_coordinator: bool,
    write: impl FnOnce(DatabaseConnection) -> F,
) where
    F: Future<Output = Result<(), DbErr>>,
{
    let cluster = &mut t.cluster;
    let held = match is_held_on_coordinator {
        true => std::slice::from_mut(&mut cluster.coordinator),
        false => &mut cluster.workers,
    };
    let mut nodes = Vec::new();
    for node in held {
        // A reload takes effect at an unknown time, and a restart at once.
        hold_commits(node, true).await;
        node.stop();
        node.start_again().await;
        nodes.push(admin(node).await);
    }
    let is_held = async || {
        let sql = "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
        for node in &nodes {
            if hare_seaorm_tests::admin::row(node, sql)
                .await
                .try_get_by_index(0)
                .unwrap()
            {
                return true;
            }
        }
        false
    };
    let crash = async {
        eventually(is_held).await;
        cluster.coordinator.stop_immediately();
    };
    let (written, ()) = tokio::join!(write(t.t.another_pool(1).await), crash);
    written.unwrap_err();
    cluster
        .coordinator
        .add_setting("--synchronous_standby_names=");
    cluster.coordinator.start_again().await;
    for worker in &cluster.workers {
        hold_commits(worker, false).await;
        let is_idle =
            "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
        until(&admin(worker).await, is_idle).await;
    }
}

async fn recover(t: &Citus) {
    t.execute("SELECT recover_prepared_transactions()").await;
    t.cluster.until_recovered().await;
}

async fn captured_insert(db: DatabaseConnection) -> Result<(), DbErr> {
    row!(sale, 1, 1, "new").insert(&db).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn without_the_trigger_a_crash_loses_the_event() {
    let mut t = Citus::start().await;
    let manager = SchemaManager::new(&t.db);
    hare_seaorm_migration::disable_two_phase_commit(&manager)
        .await
        .unwrap();
    crash(&mut t, false, captured_insert).await;
    recover(&t).await;
    assert_eq!(
        (t.count("sale").await, t.count("hare_outbox").await),
        (1, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_crash_before_the_coordinator_commits_keeps_no_row() {
    let mut t = Citus::start().await;
    crash(&mut t, false, captured_insert).await;
    recover(&t).await;
    crash(&mut t, false, async |db| {
        let txn = db.begin().await?;
        outbox::enqueue(&txn, OutboxMessage::new("custom", &1)?).await?;
        txn.execute_unprepared(INSERT).await?;
        txn.commit().await
    })
    .await;
    recover(&t).await;
    crash(&mut t, false, async |db| {
        let inbox = Inbox::new("consumer");
        let work = async |txn: &_| ConnectionTrait::execute_unprepared(txn, INSERT).await;
        inbox.process_once(&db, "event", work).await.map(drop)
    })
    .await;
    recover(&t).await;
    for table in ["sale", "hare_outbox", "hare_history", "hare_inbox"] {
        assert_eq!(t.count(table).await, 0, "{table}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn after_a_later_crash_the_event_precedes_its_row_and_a_backfill_waits() {
    let mut t = Citus::start().await;
    crash(&mut t, true, captured_insert).await;
    assert_eq!(
        (t.count("sale").await, t.count("hare_outbox").await),
        (0, 1)
    );

    let direct = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    direct.flush(10).await.unwrap();
    let search = MemoryDelivery::new();
    let subscription = Subscription::new("search", search.clone()).topics(["sale"]);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(subscription.start_at(Start::Backfill));
    let error = relay.flush(10).await.unwrap_err();
    assert!(error.to_string().contains("two-phase commit"), "{error}");

    recover(&t).await;
    relay.flush(10).await.unwrap();
    assert_eq!(search.topics(), ["sale"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_writer_needs_no_privilege_for_two_phase_commit() {
    let t = Citus::start().await;
    let role = Role::new(&t).await;
    role.grant_only(&[
        "SELECT, INSERT ON sale",
        "INSERT ON hare_outbox, hare_history",
    ])
    .await;
    let two_phase_commits = t.count("pg_dist_transaction").await;
    captured_insert(role.db.clone()).await.unwrap();
    assert_eq!(t.count("pg_dist_transaction").await, two_phase_commits + 1);
    role.drop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn two_phase_commit_survives_the_replica_role_and_the_end_of_another_schema() {
    let t = Citus::start().await;
    t.execute(
        "CREATE SCHEMA tenant; CREATE TABLE tenant.hare_outbox (LIKE hare_outbox INCLUDING ALL)",
    )
    .await;
    enable_two_phase_commit(&t).await;
    t.execute("DROP FUNCTION public.hare_two_phase_commit() CASCADE")
        .await;
    let two_phase_commits = t.count("pg_dist_transaction").await;
    t.execute(&format!(
        "SET LOCAL session_replication_role = replica; {INSERT}; \
         INSERT INTO tenant.hare_outbox (id, topic, payload, headers) \
         VALUES (gen_random_uuid(), 't', '1', '{{}}')"
    ))
    .await;
    assert_eq!(t.count("pg_dist_transaction").await, two_phase_commits + 1);
}
