//! RabbitMQ: events as messages to an exchange that is there.

use std::sync::Arc;

use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Connection};

use super::amqp::{Broker, LONGEST_NAME, Message, PERSISTENT, Publisher, name_problem, short};
use super::cloud_events::Content;
use super::{BatchLimits, DeliveryError, HeaderNames, OutboxDelivery, Receipt, deliver_one};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// Publishes events to RabbitMQ, each as a persistent message: the payload is the body, the event's id the message id, its topic the routing
/// key, and the time when it was written the timestamp.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{OutboxRelay, RabbitMqDelivery};
///
/// let delivery = RabbitMqDelivery::new("amqp://user:password@localhost:5672/%2f").exchange("events");
/// let relay = OutboxRelay::new(db, delivery).start()?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// The exchange must be there, and the queues bound to it: the delivery declares neither. An event counts as delivered once the broker has
/// confirmed it, which for a durable queue means that it is on disk, and for a quorum queue on most of its nodes
/// ([publisher confirms](https://www.rabbitmq.com/docs/confirms#publisher-confirms)).
///
/// # What fails, and what waits
///
/// An event that no queue takes fails: it would be lost. Where that is no mistake, give the exchange an
/// [alternate one](https://www.rabbitmq.com/docs/ae). It also fails if the exchange is missing, its headers have more bytes than a frame
/// (128 KiB, unless the broker says otherwise), one of them is called `CC` or `BCC`, which RabbitMQ reads
/// [for itself](https://www.rabbitmq.com/docs/sender-selected), or the broker does not confirm it in time.
///
/// If the broker cannot be reached, closes the connection, takes no messages because it is short of memory or disk space, or refuses one for
/// the sake of its queue (`basic.nack`: that is full, for one), nothing counts as an attempt, and the relay asks again later. A message may have
/// arrived all the same, so a receiver sees some twice.
///
/// # Order
///
/// Events of a key are confirmed one after the other, so a queue has them in order. Its consumers keep it if there is one of them at a time:
/// [single active consumer](https://www.rabbitmq.com/docs/consumers#single-active-consumer).
#[derive(Debug)]
pub struct RabbitMqDelivery {
    publisher: Publisher,
    exchange: String,
    routing_key: Option<String>,
    headers: HeaderNames,
    sends_binary: bool,
}

impl RabbitMqDelivery {
    /// Publishes to the broker at this URL, like `amqp://user:password@host:5672/vhost`, or `amqps://` with TLS. The virtual host `/` is
    /// written `%2f`. It connects with the first event, and again when the connection was lost.
    pub fn new(url: &str) -> Self {
        Self::to(Broker::at(url))
    }

    /// Publishes through a connection of the application's, on channels of its own. It is never closed here, nor opened again: have it
    /// [recover](lapin::ConnectionProperties::enable_auto_recover) by itself.
    pub fn with_connection(connection: Arc<Connection>) -> Self {
        Self::to(Broker::Own(connection))
    }

    fn to(broker: Broker) -> Self {
        Self {
            publisher: Publisher::new(broker),
            exchange: String::new(),
            routing_key: None,
            headers: HeaderNames::default(),
            sends_binary: false,
        }
    }

    /// The exchange to publish to, at most 255 bytes. Default: the broker's own without a name, which brings a message to the queue that is
    /// called as its routing key.
    #[must_use]
    pub fn exchange(mut self, name: impl Into<String>) -> Self {
        self.exchange = name.into();
        self
    }

    /// One routing key for all events, at most 255 bytes. Default: each event's topic.
    #[must_use]
    pub fn routing_key(mut self, key: impl Into<String>) -> Self {
        self.routing_key = Some(key.into());
        self
    }

    /// What the names of the library's own headers begin with. Default `hare-outbox-`, at most 200 bytes.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.headers = HeaderNames::with_prefix(prefix);
        self
    }

    /// Sends events whose payload is a CloudEvent in the binary mode: the data as the body, and the attributes as headers (`ce-id`).
    /// Default: the structured one, with the content type `application/cloudevents+json`.
    #[must_use]
    pub fn binary_cloud_events(mut self) -> Self {
        self.sends_binary = true;
        self
    }

    fn message<M: OutboxEvent>(&self, event: &M) -> Result<Message, DeliveryError> {
        let content = Content::of(event.payload().as_str(), self.sends_binary);
        let attributes = content.attributes.into_iter();
        let attributes = attributes.map(|(name, value)| (format!("ce-{name}"), value));
        let mut headers = FieldTable::default();
        for (name, value) in self.headers.headers_of(event)?.into_iter().chain(attributes) {
            headers.insert(short(&name)?, AMQPValue::LongString(value.into()));
        }
        let content_type = short(&content.content_type).map_err(|_| {
            DeliveryError::failed(format!(
                "the `datacontenttype` of a CloudEvent must have at most {LONGEST_NAME} bytes in AMQP, and no NUL"
            ))
        })?;
        let mut properties = BasicProperties::default()
            .with_content_type(content_type)
            .with_delivery_mode(PERSISTENT)
            .with_headers(headers);
        // In seconds since 1970.
        if let Ok(written_at) = u64::try_from(event.created_at().timestamp()) {
            properties = properties.with_timestamp(written_at);
        }
        let routing_key = self.routing_key.as_deref().unwrap_or_else(|| event.topic());
        let id = event.id().to_string();
        Message::new(&id, routing_key, properties, &*content.body)
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for RabbitMqDelivery {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<Result<Receipt, DeliveryError>> {
        let message = |event| limits.begin(event).and_then(|()| self.message(event));
        let messages = events.iter().map(message).collect();
        self.publisher.publish(&self.exchange, messages, limits).await
    }

    fn check(&self) -> Result<(), ConfigError> {
        const OWNER: &str = "RabbitMqDelivery";
        let routing_key = self.routing_key.as_deref().unwrap_or_default();
        let mut problems = Vec::from_iter(self.publisher.broker.problem(OWNER));
        problems.extend(name_problem(OWNER, "exchange", &self.exchange, LONGEST_NAME));
        problems.extend(name_problem(OWNER, "routing_key", routing_key, LONGEST_NAME));
        problems.extend(name_problem(OWNER, "header_prefix", self.headers.prefix(), 200));
        ConfigError::check(problems)
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.publisher.close().await;
        Ok(())
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests {
    use super::*;

    #[test]
    fn a_content_type_that_amqp_cannot_carry_fails_its_event() {
        let delivery = RabbitMqDelivery::new("").binary_cloud_events();
        let message = |content_type: &str| {
            let mut payload =
                serde_json::json!({"specversion": "1.0", "id": "7", "source": "/a", "type": "b"});
            payload["datacontenttype"] = content_type.into();
            delivery.message(&crate::testing::event("a", &payload))
        };
        assert!(message(&"x".repeat(255)).is_ok());
        for content_type in [&"x".repeat(256), "text/\0"] {
            let error = message(content_type).unwrap_err();
            assert!(!error.is_unavailable() && error.text().contains("`datacontenttype`"));
        }
    }
}
