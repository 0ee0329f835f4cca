//! Sends real events to each consumer and checks that it detects duplicates.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

use std::process::Stdio;
use std::time::Duration;

use hare_seaorm::delivery::webhook::Target;
use hare_seaorm::testing::event;
use hare_seaorm::{
    KafkaDelivery, OutboxDelivery, RabbitMqDelivery, RedisStreamsDelivery, WebhookDelivery, outbox,
};
use hare_seaorm_tests::service::kafka_broker;
use hare_seaorm_tests::unique_name;
use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties};
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// The Python interpreter for which `scripts/services up` installs the broker clients.
const PYTHON: &str = "/var/tmp/hare-taskiq/bin/python";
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

/// Sends an event, a duplicate of it and a second event, then checks the consumer's output.
async fn assert_processed_once(mut program: Command, queue: &str, delivery: impl OutboxDelivery) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("reminders.db");
    program
        .env("DATABASE", &file)
        .env(
            "DATABASE_URL",
            format!("sqlite:{}?mode=rwc", file.display()),
        )
        .env("KAFKA_BROKERS", kafka_broker())
        .env("RABBITMQ_URL", rabbitmq())
        .env("REDIS_URL", redis())
        .env("WEBHOOK_SECRET", SECRET)
        .env("QUEUE", queue)
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let mut program = program.spawn().expect("run `scripts/services up` first");
    let mut lines = BufReader::new(program.stdout.take().unwrap()).lines();
    let change = |status: &str| {
        let payload = json!({
            "model": "library.Loan", "operation": "update", "pk": 7, "changed": ["status"],
            "before": null, "after": {"id": 7, "status": status},
            "occurred_at": "2026-12-01T12:00:00+00:00",
        });
        event("library.loan.updated", &payload)
    };
    let (overdue, returned) = (change("overdue"), change("returned"));
    for sent in [&overdue, &overdue, &returned] {
        deliver(&delivery, sent).await;
    }
    for wanted in [
        "loan 7 is overdue",
        "loan 7: duplicate skipped",
        "loan 7 is returned",
    ] {
        let line = tokio::time::timeout(Duration::from_secs(90), lines.next_line()).await;
        assert_eq!(line.unwrap().unwrap().as_deref(), Some(wanted));
    }
}

#[tokio::test]
async fn rabbitmq_consumers_skip_duplicates() {
    let url = rabbitmq();
    let connection = Connection::connect(&url, ConnectionProperties::default())
        .await
        .unwrap();
    let channel = connection.create_channel().await.unwrap();
    for program in [rust("rabbitmq"), python("from_rabbitmq")] {
        let queue = unique_name();
        let options = QueueDeclareOptions {
            auto_delete: true,
            ..Default::default()
        };
        let declared = channel.queue_declare(queue.as_str().into(), options, FieldTable::default());
        declared.await.unwrap();
        let delivery = RabbitMqDelivery::new(&url).routing_key(&queue);
        assert_processed_once(program, &queue, delivery).await;
    }
}

#[tokio::test]
async fn redis_stream_consumers_skip_duplicates() {
    for program in [rust("redis"), python("from_redis")] {
        let stream = unique_name();
        let delivery = RedisStreamsDelivery::new(redis()).stream(&stream);
        assert_processed_once(program, &stream, delivery).await;
        let client = redis::Client::open(redis()).unwrap();
        let mut connection = client.get_multiplexed_async_connection().await.unwrap();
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
