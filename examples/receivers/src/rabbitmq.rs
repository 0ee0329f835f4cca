//! A consumer for a RabbitMQ queue.

use futures_util::StreamExt;
use lapin::options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{Connection, ConnectionProperties};
use sea_orm::DatabaseConnection;

use crate::BoxError;
use crate::incoming::{Message, store};

/// Consumes a queue until the database or the broker fails. RabbitMQ then redelivers all
/// unacknowledged messages to the next consumer.
pub async fn receive(db: &DatabaseConnection, url: &str, queue: &str) -> Result<(), BoxError> {
    let connection = Connection::connect(url, ConnectionProperties::default()).await?;
    let channel = connection.create_channel().await?;
    // By default, RabbitMQ 4 drops a message after 20 redeliveries, and every restart causes one:
    // <https://www.rabbitmq.com/docs/quorum-queues#poison-message-handling>.
    let mut arguments = FieldTable::default();
    arguments.insert(
        "x-queue-type".into(),
        AMQPValue::LongString("quorum".into()),
    );
    arguments.insert("x-delivery-limit".into(), AMQPValue::LongInt(i32::MAX));
    let options = QueueDeclareOptions {
        durable: true,
        ..Default::default()
    };
    channel
        .queue_declare(queue.into(), options, arguments)
        .await?;
    channel.basic_qos(100, BasicQosOptions::default()).await?;
    let options = BasicConsumeOptions::default();
    let arguments = FieldTable::default();
    let mut messages = channel
        .basic_consume(queue.into(), "reminders".into(), options, arguments)
        .await?;
    while let Some(delivery) = messages.next().await {
        let delivery = delivery?;
        let header = |name: &str| {
            let value = delivery.properties.headers().as_ref()?.inner().get(name)?;
            str::from_utf8(value.as_long_string()?.as_bytes()).ok()
        };
        let message = Message {
            id: header("hare-outbox-event-id"),
            topic: header("hare-outbox-topic"),
            ordering_key: header("hare-outbox-ordering-key"),
            body: &delivery.data,
        };
        store(db, message).await?;
        delivery.ack(BasicAckOptions::default()).await?;
    }
    Ok(())
}
