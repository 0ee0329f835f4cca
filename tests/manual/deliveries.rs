use std::time::Duration;

use aws_sdk_sqs::config::BehaviorVersion;
use hare_seaorm::delivery::webhook::Target;
use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::{
    CallableDelivery, KafkaDelivery, MemoryDelivery, NatsDelivery, OutboxDelivery, OutboxMessage,
    OutboxRelay, RabbitMqDelivery, Receiver, RedisStreamsDelivery, SnsDelivery, SqsDelivery,
    TaskiqDelivery, TopicRouter, WebhookDelivery, outbox,
};

struct ToFile(tokio::sync::Mutex<tokio::fs::File>);

#[async_trait::async_trait]
impl OutboxDelivery for ToFile {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        use tokio::io::AsyncWriteExt;

        let line = format!("{} {}\n", event.id, event.payload.as_str());
        let mut file = self.0.lock().await;
        file.write_all(line.as_bytes())
            .await
            .map_err(DeliveryError::unavailable)?;
        file.sync_data().await.map_err(DeliveryError::failed)?; // delivered only once it is on disk
        Ok(Receipt::default())
    }
}

/// Constructs the deliveries of the page. Their URLs are not the test's own, so never send an event
/// through them or give them to a relay.
fn all() -> Vec<Box<dyn OutboxDelivery>> {
    let sqs_client = aws_sdk_sqs::Client::from_conf(
        aws_sdk_sqs::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .build(),
    );
    let sns_client = aws_sdk_sns::Client::from_conf(
        aws_sdk_sns::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .build(),
    );
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let kafka = KafkaDelivery::new("kafka-1:9092,kafka-2:9092");
    let rabbitmq =
        RabbitMqDelivery::new("amqp://user:password@localhost:5672/%2f").exchange("events");
    let nats = NatsDelivery::new("nats://user:password@localhost:4222").subject_prefix("events");
    let sqs = SqsDelivery::new(
        sqs_client,
        "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo",
    );
    let sns = SnsDelivery::new(sns_client, "arn:aws:sns:eu-central-1:123456789012:events");
    let redis = RedisStreamsDelivery::new("redis://localhost:6379/0");
    let webhook =
        WebhookDelivery::new(Target::new("https://stock.example/events").standard_secret(secret));
    let taskiq = TaskiqDelivery::redis_stream("redis://localhost:6379/0").queue("tasks");

    let customers = WebhookDelivery::with_target(|event: outbox::Model| async move {
        find_customers_url(&event.topic).await.map(Target::new)
    })
    .forward_headers(["traceparent"]);

    let print = CallableDelivery::new(|event: outbox::Model| async move {
        println!("{} {}", event.topic, event.payload.as_str());
        Ok::<_, std::io::Error>(())
    });

    let billing = Receiver::new("billing", MemoryDelivery::new())
        .concurrency(5)
        .rate_limit(20, Duration::from_secs(1));
    let router = TopicRouter::new()
        .route("billing.*", billing)
        .route("shop.stock.counted", MemoryDelivery::new())
        .default_route(print);

    let partner = WebhookDelivery::new("https://partner.example/events")
        .forward_headers(["traceparent", "tracestate"]);
    let index = MemoryDelivery::new();
    let search = Receiver::new("search", index).forward_headers(["tenant"]);

    // `check` creates a Kafka client, which must not be able to resolve the page's broker names.
    let kafka = kafka.option("bootstrap.servers", "127.0.0.1:1");

    vec![
        Box::new(kafka),
        Box::new(rabbitmq),
        Box::new(nats),
        Box::new(sqs),
        Box::new(sns),
        Box::new(redis),
        Box::new(webhook),
        Box::new(taskiq),
        Box::new(customers),
        Box::new(router),
        Box::new(partner),
        Box::new(search),
    ]
}

async fn find_customers_url(topic: &str) -> std::io::Result<String> {
    Ok(format!("https://{topic}.example"))
}

#[test]
fn every_documented_delivery_has_valid_options() {
    for delivery in all() {
        delivery.check().unwrap();
    }
}

#[tokio::test]
async fn a_relay_uses_a_custom_delivery() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    let event = outbox::enqueue(&db, OutboxMessage::new("a", &7)?)
        .await?
        .event;
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("events");
    let file = tokio::fs::File::create(&path).await?;
    OutboxRelay::new(db, ToFile(file.into()))
        .poll_once()
        .await?;
    assert_eq!(std::fs::read_to_string(&path)?, format!("{} 7\n", event.id));
    Ok(())
}
