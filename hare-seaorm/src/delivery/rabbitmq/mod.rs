//! Publishes events to an existing RabbitMQ exchange.

pub(crate) mod amqp;

use std::sync::Arc;

use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Connection};

use self::amqp::{
    Broker, MAX_NAME_LEN, Message, PERSISTENT, Publisher, name_problem, short_string,
};
use super::cloud_events::Content;
use super::destination::Destinations;
use super::header_filter::HeaderFilter;
use super::ordering::OrderMonitor;
use super::{BatchLimits, DeliveryError, DeliveryResult, HeaderNames, OutboxDelivery, deliver_one};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// The maximum length of the header prefix in bytes. An AMQP header name can have 255 bytes, so
/// this leaves room for a suffix such as `idempotency-key`.
const MAX_HEADER_PREFIX_LEN: usize = 200;

/// Publishes each event to RabbitMQ as a persistent message.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{OutboxRelay, RabbitMqDelivery};
///
/// let delivery = RabbitMqDelivery::new("amqp://user:password@localhost:5672/%2f").exchange("events");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// The message body is the payload, and the message id is the event id. The timestamp is the time
/// when the event was created. On a named exchange, the routing key is the event's topic. The
/// [headers](HeaderNames) include the ordering key.
///
/// The delivery does not declare exchanges or queues. Create and bind them beforehand. Give a
/// quorum queue a high `x-delivery-limit`, because RabbitMQ 4 otherwise [drops a
/// message](https://www.rabbitmq.com/docs/quorum-queues#poison-message-handling) after 20
/// redeliveries.
///
/// # Delivery guarantees
///
/// An event is delivered when the broker
/// [confirms it](https://www.rabbitmq.com/docs/confirms#publisher-confirms). For a durable queue,
/// the message is then on disk. For a quorum queue, it is on a majority of the replicas. A message
/// can arrive without being confirmed, so consumers can see duplicates.
///
/// # Error classification
///
/// | Condition | Classified as |
/// |---|---|
/// | The broker is unreachable or closes the connection | [Unavailable](DeliveryError::unavailable) |
/// | The broker is low on memory or disk space | Unavailable |
/// | A queue rejects the message (`basic.nack`), for example because it is full | Unavailable |
/// | The message is not routed to any queue | [Failed](DeliveryError::failed) |
/// | The exchange does not exist | Failed |
/// | The headers exceed the broker's frame size (128 KiB by default) | Failed |
/// | A header is named `CC` or `BCC`, which RabbitMQ [reserves](https://www.rabbitmq.com/docs/sender-selected) | Failed |
/// | The message is not confirmed in time | Failed |
///
/// An unroutable message fails because it would otherwise be lost. If you expect unroutable
/// messages, configure an [alternate exchange](https://www.rabbitmq.com/docs/ae).
///
/// # Ordering
///
/// Each event is confirmed before the next event of its ordering key is sent, so the queue stores
/// them in order. To process them in order, use a
/// [single active consumer](https://www.rabbitmq.com/docs/consumers#single-active-consumer).
///
/// A message on a blocked or unresponsive connection cannot be recalled, so a duplicate can appear
/// after later events. The delivery logs `hare.sends_abandoned` when it stops waiting for one.
///
/// There is no order between queues, so bind one queue to all topics of an entity, for example with
/// `shop.order.*`. On the default exchange, a captured change goes to its entity's queue:
/// `shop.order.updated` goes to `shop.order`. So does a change of an order's line, if its ordering
/// key starts with `shop.Order:`. So does a custom event with such a key, if its topic starts with
/// `shop.order.`. Any other goes to the queue that its topic names. A queue has no tenant. The
/// delivery logs `hare.order_not_preserved` once if it still sends a key to a second queue.
#[doc(alias = "AMQP")]
#[derive(Debug)]
pub struct RabbitMqDelivery {
    publisher: Publisher,
    exchange: String,
    routing_key: Destinations,
    headers: HeaderNames,
    binary_cloud_events: bool,
    order: OrderMonitor,
}

impl RabbitMqDelivery {
    /// Creates a delivery for the broker at `url`, such as `amqp://user:password@host:5672/vhost`.
    ///
    /// Use `amqps://` for TLS, and write the virtual host `/` as `%2f`. The delivery connects when
    /// it sends the first event, and reconnects if the connection is lost.
    pub fn new(url: &str) -> Self {
        Self::from_broker(Broker::from_url(url))
    }

    /// Creates a delivery that opens its own channels on an existing connection.
    ///
    /// The delivery never closes or reopens the connection, so enable
    /// [automatic recovery](lapin::ConnectionProperties::enable_auto_recover) on it.
    pub fn with_connection(connection: Arc<Connection>) -> Self {
        Self::from_broker(Broker::External(connection))
    }

    fn from_broker(broker: Broker) -> Self {
        Self {
            publisher: Publisher::new(broker),
            exchange: String::new(),
            routing_key: Destinations::default(),
            headers: HeaderNames::default(),
            binary_cloud_events: false,
            order: OrderMonitor::new("set the `exchange` or `routing_key` of `RabbitMqDelivery`"),
        }
    }

    /// Sets the exchange to publish to. The name can have at most 255 bytes.
    ///
    /// Without this option, the delivery uses RabbitMQ's default exchange, which routes each
    /// message to the queue whose name equals the routing key.
    #[must_use]
    pub fn exchange(mut self, name: impl Into<String>) -> Self {
        self.exchange = name.into();
        self
    }

    /// Sets a fixed routing key of at most 255 bytes, instead of [the default](Self#ordering).
    #[must_use]
    pub fn routing_key(mut self, key: impl Into<String>) -> Self {
        self.routing_key = Destinations::Fixed(key.into());
        self
    }

    /// Sends each event to the queue that its own topic names. A row's insert, update and delete
    /// then go to three queues, so **a consumer can get the delete before the insert**.
    ///
    /// Of this method and [`routing_key`](Self::routing_key), the last call applies.
    #[must_use]
    pub fn unordered_destination_per_topic(mut self) -> Self {
        self.routing_key = Destinations::PerTopic;
        self
    }

    /// Gives each tenant of an entity its own queue, such as `shop.order.7`.
    ///
    /// A custom event keeps the `{tenant}` in its topic. A tenant is percent-encoded, with a dot
    /// for each `%`. If that is too long, it is hashed. An event without a tenant goes to
    /// `shop.order`, so **give a tenant to every entity and custom event that shares a key**.
    ///
    /// Of this method and [`routing_key`](Self::routing_key), the last call applies.
    #[must_use]
    pub fn destination_per_tenant(mut self) -> Self {
        self.routing_key = Destinations::PerTenant;
        self
    }

    /// Sets the name prefix of the [library's headers](HeaderNames).
    ///
    /// The prefix can have at most 200 bytes. The default is `hare-outbox-`.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.headers.prefix = prefix.into();
        self
    }

    /// Sends only the listed headers of each event. By default, all of them are sent.
    ///
    /// The library's headers are always sent. See [`HeaderNames`](HeaderNames#allow-list) for how
    /// names are matched and validated.
    ///
    /// The list does not affect the message properties or the attributes of a CloudEvent. A headers
    /// exchange can route only by the headers that are sent.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.headers.filter = HeaderFilter::only(names);
        self
    }

    /// Sends CloudEvents in binary mode, with the data as the body and the attributes as headers
    /// such as `ce-id`.
    ///
    /// The default is structured mode, with the content type `application/cloudevents+json`. Other
    /// payloads are not affected.
    #[must_use]
    pub fn binary_cloud_events(mut self) -> Self {
        self.binary_cloud_events = true;
        self
    }

    /// Builds the message for `event`. Fails if its headers, content type or routing key are not
    /// valid in AMQP.
    fn build_message<M: OutboxEvent>(&self, event: &M) -> Result<Message, DeliveryError> {
        let content = Content::of(event.payload().as_str(), self.binary_cloud_events);
        let attributes = content
            .attributes
            .into_iter()
            .map(|(name, value)| (format!("ce-{name}"), value));
        let event_headers = self.headers.headers_of(event)?;
        let mut headers = FieldTable::default();
        for (name, value) in event_headers.into_iter().chain(attributes) {
            headers.insert(short_string(&name)?, AMQPValue::LongString(value.into()));
        }
        let content_type = short_string(&content.content_type).map_err(|_| {
            DeliveryError::failed(format!(
                "the CloudEvent's `datacontenttype` is not valid in AMQP: it must have at most \
                 {MAX_NAME_LEN} bytes and no NUL characters"
            ))
        })?;
        let mut properties = BasicProperties::default()
            .with_content_type(content_type)
            .with_delivery_mode(PERSISTENT)
            .with_headers(headers);
        // An AMQP timestamp is an unsigned number of seconds since the Unix epoch.
        if let Ok(created_at) = u64::try_from(event.created_at().timestamp()) {
            properties = properties.with_timestamp(created_at);
        }
        let is_default = self.routing_key.follow_keys();
        // Only on the default exchange does the routing key identify the queue.
        let routing_key = if is_default && !self.exchange.is_empty() {
            event.topic().into()
        } else {
            self.routing_key.of(event)
        };
        if is_default && self.exchange.is_empty() {
            self.order.record(event, &routing_key);
        }
        let id = event.id().to_string();
        Message::new(&id, &routing_key, properties, &*content.body)
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for RabbitMqDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        let messages = events
            .iter()
            .map(|event| (event, self.build_message(event)))
            .collect();
        self.publisher
            .publish_events(&self.exchange, messages, limits)
            .await
    }

    fn check(&self) -> Result<(), ConfigError> {
        const OWNER: &str = "RabbitMqDelivery";
        let routing_key = match &self.routing_key {
            Destinations::Fixed(key) => key.as_str(),
            _ => "",
        };
        let mut problems = Vec::from_iter(self.publisher.broker.problem(OWNER));
        for (option, value, max_len) in [
            ("exchange", self.exchange.as_str(), MAX_NAME_LEN),
            ("routing_key", routing_key, MAX_NAME_LEN),
            (
                "header_prefix",
                self.headers.prefix(),
                MAX_HEADER_PREFIX_LEN,
            ),
        ] {
            problems.extend(name_problem(OWNER, option, value, max_len));
        }
        problems.extend(self.headers.filter.problems());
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
            delivery.build_message(&crate::testing::event("a", &payload))
        };
        assert!(message(&"x".repeat(255)).is_ok());
        for content_type in [&"x".repeat(256), "text/\0"] {
            let error = message(content_type).unwrap_err();
            assert!(!error.is_unavailable() && error.text().contains("`datacontenttype`"));
        }
    }
}
