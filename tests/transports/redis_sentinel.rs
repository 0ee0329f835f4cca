//! A Redis Sentinel failover, for streams, taskiq's queues and the wakeup.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::testing::event;
use hare_seaorm::wakeup::Signals;
use hare_seaorm::{
    OutboxDelivery, OutboxWakeup, RedisStreamsDelivery, RedisWakeup, TaskiqDelivery,
};
use hare_seaorm_tests::within;
use redis::Value;
use sea_orm::DatabaseConnection;
use serde_json::json;

use crate::logs;
use crate::redis_server::RedisServer;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The commands that count the entries of the three deliveries.
const LENGTHS: [&str; 3] = ["XLEN events", "XLEN task-stream", "LLEN task-list"];

/// Repeats `command` until the debug output of its reply contains `text`.
async fn until_reply(server: &RedisServer, command: &str, text: &str) {
    let mut connection = server.connection().await;
    let mut request = redis::Cmd::new();
    request.arg(command.split(' ').collect::<Vec<_>>());
    within(async {
        loop {
            let reply = request.query_async::<Value>(&mut connection).await;
            if reply.is_ok_and(|reply| format!("{reply:?}").contains(text)) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
    .await;
}

/// Sends an event through each delivery. Like a relay, it retries while Redis is unavailable.
async fn deliver(deliveries: [&dyn OutboxDelivery; 3]) {
    let task = event("a", &json!({ "name": "a" }));
    within(async {
        for delivery in deliveries {
            while let Err(error) = delivery.deliver(&task).await {
                assert!(error.is_unavailable(), "{error:?}");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    })
    .await;
}

/// Starts a primary, its replica, and a Sentinel that monitors them under the name `shop`. Only the
/// Sentinel's user `watcher` may run `ROLE`, which a lookup needs.
async fn monitored_pair() -> (RedisServer, RedisServer, RedisServer) {
    let primary = RedisServer::start(&["--repl-diskless-sync-delay", "0"]).await;
    let port = primary.port.to_string();
    let replica = RedisServer::start(&["--replicaof", "127.0.0.1", &port]).await;
    // Sentinel looks for replicas immediately, and then only every ten seconds.
    until_reply(&primary, "INFO replication", "state=online").await;
    until_reply(&replica, "INFO replication", "master_link_status:up").await;
    let sentinel = RedisServer::start(&["--sentinel"]).await;
    for command in [
        format!("SENTINEL MONITOR shop 127.0.0.1 {port} 1").as_str(),
        "ACL SETUSER watcher on >s3/cret +sentinel +role",
        "ACL SETUSER default -role",
    ] {
        let _: String = sentinel.query(command).await;
    }
    (primary, replica, sentinel)
}

#[tokio::test]
async fn deliveries_and_the_wakeup_follow_a_sentinel_failover() {
    logs::listen();
    let (mut primary, replica, sentinel) = monitored_pair().await;
    // This user skips the check of `min-replicas-to-write`, which the promoted replica, having no
    // replica of its own, could not meet.
    for server in [&primary, &replica] {
        let _: String = server
            .query("ACL SETUSER app on >pw ~* &* +@all -config")
            .await;
    }
    // The first address is not a Sentinel, so lookups must go on to the second.
    let url = format!(
        "redis+sentinel://app:pw@127.0.0.1:{},127.0.0.1:{}/shop\
         ?sentinel_username=watcher&sentinel_password=s3%2Fcret",
        replica.port, sentinel.port
    );
    let deliveries: [&dyn OutboxDelivery; 3] = [
        &RedisStreamsDelivery::new(&url).stream("events"),
        &TaskiqDelivery::redis_stream(&url).queue("task-stream"),
        &TaskiqDelivery::redis_list(&url).queue("task-list"),
    ];
    deliver(deliveries).await;
    for length in LENGTHS {
        until_reply(&replica, length, "int(1)").await;
    }
    let wakeup = Arc::new(RedisWakeup::new(&url));
    let listening = Arc::clone(&wakeup);
    // Like a relay, subscribe again whenever the subscription ends.
    let listener = tokio::spawn(async move {
        let (db, signals) = (DatabaseConnection::default(), Signals::default());
        while listening.listen(&db, &signals).await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    until_reply(&primary, "PUBSUB NUMSUB hare_outbox", "int(1)").await;

    let old_address = format!("127.0.0.1:{}", primary.port);
    assert!(logs::containing("hare.redis_failed_over").is_empty());

    // Without this setting from the manual, the old primary would accept writes and lose them.
    let _: String = primary.query("CONFIG SET min-replicas-to-write 1").await;
    until_reply(&sentinel, "SENTINEL FAILOVER shop", "ok").await;
    let address = "SENTINEL GET-MASTER-ADDR-BY-NAME shop";
    until_reply(&sentinel, address, &format!("\"{}\"", replica.port)).await;
    until_reply(&primary, "INFO replication", "connected_slaves:0").await;
    deliver(deliveries).await;
    for length in LENGTHS {
        assert_eq!(replica.query::<usize>(length).await, 2, "{length}");
    }
    let warnings = logs::containing("hare.redis_failed_over");
    assert!(warnings[0].contains(&old_address), "{warnings:?}");
    assert!(warnings[0].contains("may have lost events"), "{warnings:?}");

    // Sentinel would close the subscription itself, but only after ten seconds.
    primary.kill();
    until_reply(&replica, "PUBSUB NUMSUB hare_outbox", "int(1)").await;
    listener.abort();
    let client = redis::Client::open(replica.url()).unwrap();
    let mut subscription = client.get_async_pubsub().await.unwrap();
    subscription.subscribe("hare_outbox").await.unwrap();
    let mut messages = subscription.into_on_message();
    within(async {
        // A signal is dropped if its lookup times out.
        while tokio::time::timeout(POLL_INTERVAL, messages.next())
            .await
            .is_err()
        {
            let _ = wakeup.signal(&["a".to_owned()]).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_primary_that_accepts_writes_without_replicas_is_unavailable() {
    let (primary, _replica, sentinel) = monitored_pair().await;
    let delivery: &dyn OutboxDelivery = &RedisStreamsDelivery::new(format!(
        "redis+sentinel://127.0.0.1:{}/shop?sentinel_username=watcher&sentinel_password=s3%2Fcret",
        sentinel.port
    ));
    let sent = event("a", &1);
    let error = within(delivery.deliver(&sent)).await.unwrap_err();
    assert!(
        error.is_unavailable() && error.to_string().contains("`min-replicas-to-write` is 0"),
        "{error}"
    );
    assert_eq!(primary.query::<usize>("XLEN a").await, 0);

    let _: String = primary.query("CONFIG SET min-replicas-to-write 1").await;
    within(delivery.deliver(&sent)).await.unwrap();
}
