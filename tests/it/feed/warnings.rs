//! Warnings about conditions under which a reader of the outbox can miss events.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::admin::{OutboxAdmin, Tail};
use hare_seaorm::capture::backfill;
use hare_seaorm::relay::Retention;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{at, set, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::customer;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Shop, TestDb, logs, on_backends};
use sea_orm::{ConnectionTrait, Set, TransactionTrait};
use tracing::instrument::WithSubscriber;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::{insert, on_demand, with_many_gaps};

const INCOMPLETE: [&str; 1] = ["hare.tail_incomplete"];

#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<&'static str>>>);

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        if *metadata.level() == Level::WARN && metadata.name().starts_with("hare.") {
            self.0.lock().unwrap().push(metadata.name());
        }
    }
}

/// Returns the names of the warnings that `work` logs in its own task.
async fn warnings_of(work: impl Future) -> Vec<&'static str> {
    // Without a global subscriber, another test could disable a log event for all threads.
    logs::listen();
    let warnings = Warnings::default();
    let subscriber = tracing_subscriber::registry().with(warnings.clone());
    work.with_subscriber(subscriber).await;
    warnings.0.lock().unwrap().clone()
}

/// Reads all new events, and returns the warnings.
async fn drain(tail: &mut Tail<'_>) -> Vec<&'static str> {
    warnings_of(async { while !tail.next().await.unwrap().is_empty() {} }).await
}

#[on_backends(mariadb, mysql)]
async fn a_tail_warns_of_a_commit_in_a_gap_that_looked_empty(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(0);
    drain(&mut tail).await;
    insert(&t, &t.db, &with_many_gaps()).await;
    assert!(drain(&mut tail).await.is_empty());
    insert(&t, &t.db, &[2]).await;
    eventually(async || drain(&mut tail).await == INCOMPLETE).await;
}

#[on_backends(sqlite)]
async fn a_tail_warns_once_of_a_failover_to_a_server_with_a_slow_clock(t: TestDb) {
    insert(&t, &t.db, &[1, 1000, 2000]).await;
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(0);
    drain(&mut tail).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence > 1")
        .await;
    insert(&t, &t.db, &[2]).await;
    set(&t, 2, &format!("created_at = {}", at(&t, -60.0))).await;
    assert_eq!(drain(&mut tail).await, INCOMPLETE);
    assert!(drain(&mut tail).await.is_empty());
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_tail_returns_a_late_commit_that_reuses_a_sequence(t: TestDb) {
    insert(&t, &t.db, &[1, 2]).await;
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(0);
    drain(&mut tail).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence = 2")
        .await;
    insert(&t, &t.db, &[3]).await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &[2]).await;
    drain(&mut tail).await;
    slow.commit().await.unwrap();
    assert_eq!(tail.next().await.unwrap()[0].sequence, 2);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_tail_warns_once_if_its_events_are_deleted_on_delivery(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone()).topics(["mail"]);
    let mut tail = admin.tail(0);
    drain(&mut tail).await;
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .retention(Retention::new().published(Duration::ZERO));
    for (topic, expected) in [("other", &[][..]), ("mail", &INCOMPLETE), ("mail", &[])] {
        write(&t, topic, None).await;
        relay.flush(10).await.unwrap();
        assert_eq!(drain(&mut tail).await, expected, "{topic}");
    }
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_tail_that_may_not_read_the_horizon_fails(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox"]).await;
    let result = OutboxAdmin::new(role.db.clone()).tail(0).next().await;
    role.drop().await;
    let error = result.unwrap_err().to_string();
    assert!(
        error.contains("hare_horizon") && error.contains("GRANT SELECT"),
        "{error}"
    );
}

#[on_backends(postgres)]
async fn a_feed_and_a_tail_refuse_a_cached_sequence(t: TestDb) {
    t.execute("ALTER SEQUENCE hare_outbox_sequence_seq CACHE 100")
        .await;
    let of_feed = on_demand(&t).listen().start().await.err();
    let of_tail = OutboxAdmin::new(t.db.clone()).tail(0).next().await.err();
    for error in [of_feed, of_tail] {
        let error = error.expect("the start fails").to_string();
        assert!(error.contains("_seq CACHE 1`"), "{error}");
    }
}

#[on_backends(mariadb, mysql)]
async fn a_backfill_fails_if_another_cluster_node_writes_events(t: Shop) {
    let nodes = [t.another_pool(1).await, t.another_pool(1).await];
    for (node, offset) in nodes.iter().zip(1..) {
        let settings =
            format!("SET auto_increment_increment = 3, auto_increment_offset = {offset}");
        node.execute_unprepared(&settings).await.unwrap();
        let ada = customer::ActiveModel {
            name: Set("Ada".to_owned()),
            password: Set("x".to_owned()),
            ..Default::default()
        };
        ada.insert(node).await.unwrap();
        let rows = backfill::<customer::Entity>(&nodes[0]).batch_size(1);
        let error = rows.await.err().map(|error| error.to_string());
        let is_refused = error.map(|error| error.contains("several cluster nodes"));
        assert_eq!(is_refused, (offset == 2).then_some(true));
    }
}

#[on_backends(sqlite)]
async fn previous_events_need_a_retention_that_keeps_some_events(t: TestDb) {
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .previous_events()
        .retention(Retention::new().published(Duration::ZERO));
    let error = relay.poll_once().await.unwrap_err().to_string();
    assert!(error.contains("`previous_events`"), "{error}");
    let kept = Retention::new().published(Duration::from_hours(1));
    let relay = relay.topic_retention("order.*", kept);
    relay.poll_once().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_cli_refuses_a_cleanup_without_the_table_of_horizons(t: TestDb) {
    t.execute("DROP TABLE hare_horizon").await;
    let published = format!("published_at = {}", at(&t, -7200.0));
    set(&t, write(&t, "a", None).await, &published).await;
    let arguments = ["cleanup", "--published", "1h", "--yes"];
    let (code, _, errors) = hare_seaorm_tests::cli::run(&t.url, &arguments).await;
    assert_eq!((code, t.count("hare_outbox").await), (2, 1), "{errors}");
    assert!(errors.contains("`hare_horizon` is missing"), "{errors}");
}
