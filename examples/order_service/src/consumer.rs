//! A Kafka consumer that computes each customer's total from order events.
//!
//! In production, this would be a separate service.

use std::time::Duration;

use hare_seaorm::Connection;
use hare_seaorm::inbox::{Inbox, Processed, ReceivedChange};
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::message::{BorrowedMessage, Headers};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};
use sea_orm::DbErr;
use serde::Deserialize;

use crate::{BoxError, customer_total};

/// The columns of an order that this consumer uses.
#[derive(Deserialize)]
struct Order {
    customer: String,
    cents: i64,
}

/// Consumes the topic until the future is dropped.
pub async fn run(db: &Connection, brokers: &str, topic: &str) -> Result<(), BoxError> {
    let consumer: StreamConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", "customer-totals")
        .set("auto.offset.reset", "earliest")
        .set("enable.auto.offset.store", "false") // commit offsets only after processing
        .create()?;
    // In production, use `subscribe` so that several processes share the partitions. This example
    // uses `assign` because joining a group takes 20 seconds on the broker from `scripts/services`.
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_offset(topic, 0, Offset::Stored)?;
    consumer.assign(&partitions)?;
    let mut last_error = None;
    loop {
        let message = match consumer.recv().await {
            Ok(message) => message,
            // Log a repeated error only once. The client keeps returning it until it has
            // reconnected.
            Err(error) => {
                if last_error.as_ref() != Some(&error) {
                    tracing::warn!(%error, "failed to receive from Kafka");
                }
                last_error = Some(error);
                continue;
            }
        };
        // Retry instead of skipping, because an order's events must be applied in sequence.
        while let Err(error) = process(db, &message).await {
            tracing::error!(
                error = &*error,
                offset = message.offset(),
                "failed to process event; retrying"
            );
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        // If this fails, Kafka may redeliver the message, and the inbox skips the duplicate.
        if let Err(error) = consumer.store_offset_from_message(&message) {
            tracing::warn!(%error, "failed to store offset; the event may be redelivered");
        }
    }
}

/// Applies an order event to the customer totals, unless the inbox has already recorded it.
async fn process(db: &Connection, message: &BorrowedMessage<'_>) -> Result<(), BoxError> {
    let headers = message.headers().ok_or("missing headers")?;
    let event_id = headers
        .iter()
        .find(|header| header.key == "hare-outbox-event-id")
        .and_then(|header| header.value)
        .ok_or("missing event id")?;
    let event_id = str::from_utf8(event_id)?;
    let change: ReceivedChange<Order> =
        serde_json::from_slice(message.payload().unwrap_or_default())?;
    let processed = Inbox::new("customer-totals")
        .process_once(db, event_id, async |txn| {
            if let Some(order) = &change.before {
                customer_total::add(txn, &order.customer, -order.cents).await?;
            }
            if let Some(order) = &change.after {
                customer_total::add(txn, &order.customer, order.cents).await?;
            }
            Ok::<_, DbErr>(())
        })
        .await?;
    let order_id = change.pk::<i32>()?;
    let operation = change.operation;
    match processed {
        Processed::Now(()) => println!("order {order_id}: {operation} applied"),
        Processed::Before => println!("order {order_id}: duplicate {operation} skipped"),
    }
    Ok(())
}
