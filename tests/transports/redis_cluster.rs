//! Redis Cluster during an outage and a slot migration, for streams and for taskiq's queues.

use std::time::Duration;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, RedisStreamsDelivery, TaskiqDelivery, outbox};
use hare_seaorm_tests::within;
use redis::cluster::ClusterClientBuilder;
use redis::cluster_async::ClusterConnection;
use redis::streams::StreamRangeReply;
use serde_json::{Value, json};

use crate::redis_server::{RedisServer, cluster, until_cluster_state};

/// The hash tag puts all three keys into this slot, which the first node owns.
const SLOT: u16 = 3300;
const EVENTS: &str = "{b}events";
const TASK_STREAM: &str = "{b}task-stream";
const TASK_LIST: &str = "{b}task-list";

const LONG: Duration = Duration::from_secs(50);
const SHORT: Duration = Duration::from_millis(300);

fn client(nodes: &[RedisServer]) -> ClusterClientBuilder {
    ClusterClientBuilder::new(nodes.iter().map(RedisServer::url)).connection_timeout(LONG)
}

async fn connect(client: ClusterClientBuilder) -> ClusterConnection {
    client
        .build()
        .unwrap()
        .get_async_connection()
        .await
        .unwrap()
}

fn tasks(count: usize) -> Vec<outbox::Model> {
    (0..count)
        .map(|_| event("a", &json!({ "name": "a" })))
        .collect()
}

/// Sends the events to each of the three keys, and returns all results.
async fn send(
    connection: &ClusterConnection,
    events: &[outbox::Model],
    timeout: Duration,
) -> Vec<Result<Receipt, DeliveryError>> {
    let deliveries: [&dyn OutboxDelivery; 3] = [
        &RedisStreamsDelivery::with_connection(connection.clone()).stream(EVENTS),
        &TaskiqDelivery::redis_stream_with(connection.clone()).queue(TASK_STREAM),
        &TaskiqDelivery::redis_list_with(connection.clone()).queue(TASK_LIST),
    ];
    let mut results = Vec::new();
    for delivery in deliveries {
        results.extend(within(delivery.deliver_batch(events, BatchLimits::new(1, timeout))).await);
    }
    results
}

async fn deliver(connection: &ClusterConnection, events: &[outbox::Model]) {
    let results = send(connection, events, LONG).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

async fn assert_unavailable(
    connection: &ClusterConnection,
    events: &[outbox::Model],
    timeout: Duration,
) {
    for result in send(connection, events, timeout).await {
        let error = result.unwrap_err();
        // `busy` would count as an attempt if another node accepted a later event.
        assert!(error.is_unavailable() && !error.is_busy(), "{error}");
    }
}

/// Asserts that each of the three keys holds exactly these events, in order.
async fn assert_stored(node: &RedisServer, events: &[outbox::Model]) {
    let stream = async |key: &str, field: &str| -> Vec<String> {
        let entries: StreamRangeReply = node.query(&format!("XRANGE {key} - +")).await;
        entries
            .ids
            .iter()
            .map(|entry| entry.get(field).unwrap())
            .collect()
    };
    let mut list: Vec<String> = node.query(&format!("LRANGE {TASK_LIST} 0 -1")).await;
    list.reverse();
    let expected: Vec<Value> = events.iter().map(|event| json!(event.id)).collect();
    for (key, entries, id) in [
        (EVENTS, stream(EVENTS, "event").await, "id"),
        (TASK_STREAM, stream(TASK_STREAM, "data").await, "task_id"),
        (TASK_LIST, list, "task_id"),
    ] {
        let id_of = |entry: &String| serde_json::from_str::<Value>(entry).unwrap()[id].take();
        assert_eq!(
            entries.iter().map(id_of).collect::<Vec<_>>(),
            expected,
            "{key}"
        );
    }
}

#[tokio::test]
async fn a_slot_migration_neither_duplicates_nor_reorders_entries() {
    let nodes = cluster().await;
    let (source, target) = (&nodes[0], &nodes[1]);
    let connection = connect(client(&nodes)).await;
    let events = tasks(20);
    deliver(&connection, &events[..5]).await;

    // <https://redis.io/docs/latest/commands/cluster-setslot/>
    let source_id: String = source.query("CLUSTER MYID").await;
    let target_id: String = target.query("CLUSTER MYID").await;
    let set_slot = |state: &str, id: &str| format!("CLUSTER SETSLOT {SLOT} {state} {id}");
    target.query::<()>(&set_slot("IMPORTING", &source_id)).await;
    source.query::<()>(&set_slot("MIGRATING", &target_id)).await;
    deliver(&connection, &events[5..10]).await;

    // The source now replies `ASK`.
    let keys = [EVENTS, TASK_STREAM, TASK_LIST].join(" ");
    let migrate = format!("MIGRATE 127.0.0.1 {}  0 50000 KEYS {keys}", target.port);
    assert_eq!(source.query::<String>(&migrate).await, "OK");
    deliver(&connection, &events[10..15]).await;

    // The source now replies `MOVED`.
    for node in [target, source] {
        node.query::<()>(&set_slot("NODE", &target_id)).await;
    }
    deliver(&connection, &events[15..]).await;
    assert_stored(target, &events).await;
}

#[tokio::test]
async fn a_cluster_outage_uses_no_attempts() {
    let mut nodes = cluster().await;
    let connection = connect(client(&nodes)).await;
    let with_timeout = connect(client(&nodes).overall_response_timeout(Some(SHORT))).await;
    let without_retries = connect(client(&nodes).retries(0)).await;
    let events = tasks(3);

    // Without its third node, the first one replies `CLUSTERDOWN`.
    nodes[2].freeze();
    until_cluster_state(&nodes[..1], "fail").await;
    assert_unavailable(&connection, &events, SHORT).await;
    assert_unavailable(&with_timeout, &events, LONG).await;
    assert_unavailable(&without_retries, &events, LONG).await;

    nodes[2].thaw();
    until_cluster_state(&nodes, "ok").await;
    deliver(&connection, &events).await;
    assert_stored(&nodes[0], &events).await;

    nodes[0].kill();
    assert_unavailable(&connection, &events, SHORT).await;
}
