//! Sends real events to each consumer and checks that it skips duplicates.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

use std::future::Ready;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::delivery::webhook::Target;
use hare_seaorm::testing::event;
use hare_seaorm::{
    KafkaDelivery, OutboxDelivery, RabbitMqDelivery, RedisStreamsDelivery, WebhookDelivery, outbox,
};
use hare_seaorm_tests::service::kafka_broker;
use hare_seaorm_tests::{unique_name, within};
use lapin::options::{
    BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions,
    QueueDeclareOptions, QueueDeleteOptions,
};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Connection, ConnectionProperties};
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use sea_orm::{Database, EntityTrait};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// The Python interpreter for which `scripts/services up` installs the broker clients.
const PYTHON: &str = "/var/tmp/hare-taskiq/bin/python";
const NOT_JSON: &[u8] = b"not JSON\xff";
const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

fn env_or(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

fn rabbitmq() -> String {
    env_or(
        "HARE_TEST_RABBITMQ_URL",
        "amqp://guest:guest@127.0.0.1:5672/%2f",
    )
}

fn redis() -> String {
    env_or("HARE_TEST_REDIS_URL", "redis://127.0.0.1:6379")
}

fn rust(source: &str) -> Command {
    let mut program = Command::new(env!("CARGO_BIN_EXE_receivers"));
    program.arg(source);
    program
}

fn python(script: &str) -> Command {
    let mut program = Command::new(PYTHON);
    program.arg(format!("{}/python/{script}.py", env!("CARGO_MANIFEST_DIR")));
    program.env("PYTHONDONTWRITEBYTECODE", "1");
    program
}

async fn deliver(delivery: &dyn OutboxDelivery, event: &outbox::Model) {
    let sending = async {
        while let Err(error) = delivery.deliver(event).await {
            // The webhook server may not be listening yet.
            assert!(error.is_unavailable(), "{error}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), sending)
        .await
        .unwrap();
}

/// Starts a consumer of `queue`, whose database is `file`.
fn spawn(mut program: Command, queue: &str, file: &Path) -> Child {
    program
        .env("DATABASE", file)
        .env("DATABASE_URL", sqlite_url(file))
        .env("KAFKA_BROKERS", kafka_broker())
        .env("RABBITMQ_URL", rabbitmq())
        .env("REDIS_URL", redis())
        .env("WEBHOOK_SECRET", SECRET)
        .env("QUEUE", queue)
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    program.spawn().expect("run `scripts/services up` first")
}

fn sqlite_url(file: &Path) -> String {
    format!("sqlite:{}?mode=rwc", file.display())
}

/// Sends an event, a duplicate of it and a second event, then checks the consumer's output.
///
/// The queue of a Rust consumer must already have the message [`NOT_JSON`].
async fn assert_processed_once(program: Command, queue: &str, delivery: impl OutboxDelivery) {
    assert_processed_once_after(None::<Ready<()>>, program, queue, delivery).await;
}

/// Like [`assert_processed_once`]. With a `delay`, the consumer starts only after the events have
/// been sent and `delay` has completed.
async fn assert_processed_once_after(
    delay: Option<impl Future<Output = ()>>,
    program: Command,
    queue: &str,
    delivery: impl OutboxDelivery,
) {
    let is_rust = program.as_std().get_program() != PYTHON;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("reminders.db");
    let change = |status: &str| {
        let payload = json!({
            "model": "library.Loan", "operation": "update", "pk": 7, "changed": ["status"],
            "before": null, "after": {"id": 7, "status": status},
            "occurred_at": "2026-12-01T12:00:00+00:00",
        });
        let mut event = event("library.loan.updated", &payload);
        event.ordering_key = Some("library.Loan:7".to_owned());
        event
    };
    let (overdue, returned) = (change("overdue"), change("returned"));
    let sending = async {
        for sent in [&overdue, &overdue, &returned] {
            deliver(&delivery, sent).await;
        }
    };
    let mut program = if let Some(delay) = delay {
        sending.await;
        delay.await;
        spawn(program, queue, &file)
    } else {
        let program = spawn(program, queue, &file);
        sending.await;
        program
    };
    let mut lines = BufReader::new(program.stdout.take().unwrap()).lines();
    let mut output = vec!["loan 7 is overdue", "loan 7 is returned"];
    if !is_rust {
        output.insert(1, "loan 7: duplicate skipped");
    }
    for wanted in output {
        let line = tokio::time::timeout(Duration::from_secs(90), lines.next_line()).await;
        assert_eq!(line.unwrap().unwrap().as_deref(), Some(wanted));
    }
    if is_rust {
        let db = Database::connect(sqlite_url(&file)).await.unwrap();
        let mut stored = outbox::Entity::find().all(&db).await.unwrap();
        stored.sort_by_key(|event| event.sequence);
        let [invalid, first, _] = <[_; 3]>::try_from(stored).unwrap();
        let report: serde_json::Value = invalid.payload.parse().unwrap();
        assert_eq!(report["body"], r"not JSON\xff");
        assert_eq!(first.topic, "received.library.loan.updated");
        assert_eq!(first.ordering_key.unwrap(), "received:library.Loan:7");
        assert_eq!(first.idempotency_key.unwrap(), overdue.id.to_string());
    }
}

/// Waits until `queue` exists and has this number of consumers.
async fn until_consumers(connection: &Connection, queue: &str, count: u32) {
    let options = QueueDeclareOptions {
        passive: true,
        ..Default::default()
    };
    let waiting = async {
        loop {
            // The broker closes the channel if the queue is missing.
            let channel = connection.create_channel().await.unwrap();
            let found = channel.queue_declare(queue.into(), options, FieldTable::default());
            if found
                .await
                .is_ok_and(|found| found.consumer_count() == count)
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(30), waiting).await;
    waited.expect("the consumer should declare its queue");
}

/// RabbitMQ 4 drops a message after 20 redeliveries, unless the queue has another limit.
#[tokio::test]
async fn rabbitmq_consumers_declare_a_queue_that_survives_restarts_and_skip_duplicates() {
    let url = rabbitmq();
    let connection = Connection::connect(&url, ConnectionProperties::default())
        .await
        .unwrap();
    let channel = connection.create_channel().await.unwrap();
    let confirming = channel.confirm_select(ConfirmSelectOptions::default());
    confirming.await.unwrap();
    for is_rust in [true, false] {
        let program = || match is_rust {
            true => rust("rabbitmq"),
            false => python("from_rabbitmq"),
        };
        let (queue, folder) = (unique_name(), tempfile::tempdir().unwrap());
        let mut first = spawn(program(), &queue, &folder.path().join("reminders.db"));
        until_consumers(&connection, &queue, 1).await;
        first.kill().await.unwrap();
        until_consumers(&connection, &queue, 0).await;
        if is_rust {
            let (options, properties) =
                (BasicPublishOptions::default(), BasicProperties::default());
            let key = queue.as_str().into();
            let sent = channel.basic_publish("".into(), key, options, NOT_JSON, properties);
            sent.await.unwrap().await.unwrap();
        }
        let restart_often = async {
            for _ in 0..25 {
                let crashing = connection.create_channel().await.unwrap();
                let options = BasicQosOptions::default();
                crashing.basic_qos(2, options).await.unwrap();
                let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
                let name = queue.as_str().into();
                let consuming = crashing.basic_consume(name, "".into(), options, arguments);
                let mut messages = consuming.await.unwrap();
                within(messages.next()).await.unwrap().unwrap();
                crashing.close(200, "".into()).await.unwrap();
            }
        };
        let delivery = RabbitMqDelivery::new(&url).routing_key(&queue);
        assert_processed_once_after(Some(restart_often), program(), &queue, delivery).await;
        let options = QueueDeleteOptions::default();
        let deleting = channel.queue_delete(queue.as_str().into(), options);
        deleting.await.unwrap();
    }
}

#[tokio::test]
async fn redis_stream_consumers_skip_duplicates() {
    let client = redis::Client::open(redis()).unwrap();
    let mut connection = client.get_multiplexed_async_connection().await.unwrap();
    for (program, is_rust) in [(rust("redis"), true), (python("from_redis"), false)] {
        let stream = unique_name();
        if is_rust {
            let mut add = redis::cmd("XADD");
            add.arg(&stream).arg("*").arg("event").arg(NOT_JSON);
            let _: String = add.query_async(&mut connection).await.unwrap();
        }
        let delivery = RedisStreamsDelivery::new(redis()).stream(&stream);
        assert_processed_once(program, &stream, delivery).await;
        let _: i32 = redis::cmd("DEL")
            .arg(&stream)
            .query_async(&mut connection)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn the_kafka_consumer_skips_duplicates() {
    let topic = unique_name();
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", kafka_broker());
    let admin: AdminClient<DefaultClientContext> = config.create().unwrap();
    let new = NewTopic::new(&topic, 1, TopicReplication::Fixed(1));
    let created = admin.create_topics([&new], &AdminOptions::new()).await;
    created.unwrap()[0].as_ref().unwrap();
    let delivery = KafkaDelivery::new(kafka_broker()).topic(&topic);
    assert_processed_once(python("from_kafka"), &topic, delivery).await;
}

#[tokio::test]
async fn the_webhook_consumer_skips_duplicates() {
    let port = hare_seaorm_tests::free_port();
    let mut program = python("from_webhook");
    program.env("PORT", port.to_string());
    let target = Target::new(format!("http://127.0.0.1:{port}/")).standard_secret(SECRET);
    assert_processed_once(program, "", WebhookDelivery::new(target)).await;
}
