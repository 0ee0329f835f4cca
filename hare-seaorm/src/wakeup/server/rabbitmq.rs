//! A wakeup that publishes to a RabbitMQ fanout exchange. Each listener binds a temporary queue.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use lapin::options::{BasicConsumeOptions, QueueBindOptions, QueueDeclareOptions};
use lapin::types::{FieldTable, ShortString};
use lapin::{BasicProperties, Connection, Consumer};
use sea_orm::{DatabaseConnection, DbBackend};
use uuid::Uuid;

use super::message;
use super::sender::{Sender, Transport, with_timeout};
use crate::delivery::rabbitmq::amqp::{
    Broker, Message, Publisher, declare_fanout, name_problem, short_string,
};
use crate::error::ConfigError;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// The maximum length of the exchange name. Queue names add a suffix to it, and must fit in 255
/// bytes.
const MAX_EXCHANGE_BYTES: usize = 200;

/// The timeout for publishing a signal, and for connecting and subscribing.
const BROKER_TIMEOUT: Duration = Duration::from_secs(30);

/// Wakes the relays of all processes through RabbitMQ. It works with any database.
///
/// The default exchange is `hare_outbox`. Each message lists the topics of new events, sorted and
/// one per line. An empty message wakes every relay.
///
/// ```no_run
/// # fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{RabbitMqWakeup, outbox};
///
/// // Call this once, before writing an event or starting a relay.
/// outbox::set_wakeup(RabbitMqWakeup::new("amqp://user:password@localhost:5672/%2f"))?;
/// # Ok(())
/// # }
/// ```
///
/// After a commit, the wakeup buffers topics for a few milliseconds and sends them in the
/// background, so a writer never waits for the broker. If the broker is unavailable, the error is
/// logged and relays find the events by polling. Relays also fall back to polling if the process
/// crashes before it sends a signal. Call [`close`](OutboxWakeup::close) to send buffered signals
/// before the process exits. After you commit a plain SeaORM transaction, call
/// [`signal_after_commit`](crate::signal_after_commit()).
///
/// The wakeup declares a durable fanout exchange on first use, so the RabbitMQ user needs the
/// configure permission for it. Each relay listens on its own queue, which is deleted when the
/// relay stops. If the wakeup was created from a URL, each relay also has its own connection.
pub struct RabbitMqWakeup {
    sender: Arc<Sender<Publisher>>,
}

impl RabbitMqWakeup {
    /// Creates a wakeup for the broker at this URL, such as `amqp://user:password@host:5672/vhost`.
    ///
    /// Use `amqps://` for TLS, and write the virtual host `/` as `%2f`. The wakeup connects on
    /// first use, and reconnects if the connection is lost.
    pub fn new(url: &str) -> Self {
        Self::from_broker(Broker::from_url(url), "hare_outbox")
    }

    /// Creates a wakeup that opens its own channels on an existing connection.
    ///
    /// The wakeup never closes or reopens the connection, so enable [automatic
    /// recovery](lapin::ConnectionProperties::enable_auto_recover) on it.
    pub fn with_connection(connection: Arc<Connection>) -> Self {
        Self::from_broker(Broker::External(connection), "hare_outbox")
    }

    fn from_broker(broker: Broker, exchange: &str) -> Self {
        let mut publisher = Publisher::new(broker);
        // The error can be ignored here, because `check` reports a name that AMQP does not allow.
        publisher.fanout_exchange = short_string(exchange).ok();
        let sender = Sender::new(publisher, exchange.to_owned());
        Self { sender }
    }

    /// Sets the exchange. Writers and relays must use the same one.
    ///
    /// The default is `hare_outbox`. The name must have 1 to 200 bytes. It must not start with
    /// `amq.`, which RabbitMQ reserves.
    #[must_use]
    pub fn exchange(self, name: impl AsRef<str>) -> Self {
        Self::from_broker(self.sender.transport.broker.clone(), name.as_ref())
    }

    /// Binds a new queue to the exchange, and consumes from it.
    async fn subscribe(&self, exchange: ShortString) -> lapin::Result<Subscription> {
        let connection = self.sender.transport.broker.connect().await?;
        let channel = connection.create_channel().await?;
        declare_fanout(&channel, &exchange).await?;
        // Name the queue here instead of letting the broker do it. After an automatic recovery, the
        // connection redeclares the queue by name. The broker would reject a name that it had
        // generated, because such names have the reserved prefix `amq.`.
        let queue = ShortString::truncated(format!("{exchange}.{}", Uuid::now_v7()));
        let options = QueueDeclareOptions::exclusive().auto_delete();
        channel
            .queue_declare(queue.clone(), options, FieldTable::default())
            .await?;
        channel
            .queue_bind(
                queue.clone(),
                exchange,
                ShortString::default(),
                QueueBindOptions::default(),
                FieldTable::default(),
            )
            .await?;
        let options = BasicConsumeOptions {
            no_ack: true,
            exclusive: true,
            ..Default::default()
        };
        let consumer = channel
            .basic_consume(
                queue,
                ShortString::default(),
                options,
                FieldTable::default(),
            )
            .await?;
        Ok(Subscription {
            consumer,
            _channel: channel,
            _connection: connection,
        })
    }
}

/// A listener's consumer, and the channel and connection that it needs.
///
/// The field order is the drop order. Dropping the consumer and the channel deletes the queue. The
/// connection then closes, if it was opened for this subscription.
struct Subscription {
    consumer: Consumer,
    _channel: lapin::Channel,
    _connection: Arc<Connection>,
}

impl fmt::Debug for RabbitMqWakeup {
    /// Omits the user name and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RabbitMqWakeup")
            .field("broker", &self.sender.transport.broker)
            .field("exchange", &self.sender.channel)
            .finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for RabbitMqWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.sender.signal(topics)
    }

    fn check(&self, _backend: DbBackend) -> Result<(), ConfigError> {
        let name = &self.sender.channel;
        let mut problems = Vec::from_iter(self.sender.transport.broker.problem("RabbitMqWakeup"));
        if name.is_empty() || name.starts_with("amq.") {
            problems.push(format!(
                "the `exchange` of `RabbitMqWakeup` is {name:?}: it must not be empty or start with the \
                 reserved prefix `amq.`"
            ));
        }
        problems.extend(name_problem(
            "RabbitMqWakeup",
            "exchange",
            name,
            MAX_EXCHANGE_BYTES,
        ));
        ConfigError::check(problems)
    }

    async fn listen(&self, _db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let exchange = short_string(&self.sender.channel).map_err(WakeupError::new)?;
        let timeout_message =
            || format!("subscribing to the RabbitMQ exchange timed out after {BROKER_TIMEOUT:?}");
        let mut subscription =
            with_timeout(BROKER_TIMEOUT, self.subscribe(exchange), timeout_message).await?;
        // Trigger a poll, because signals sent before this point were missed.
        signals.merge(&[]);
        // A lost connection ends this loop with an error, even if the connection recovers
        // automatically. The relay then calls `listen` again, and the poll above finds the events
        // whose signals were missed.
        while let Some(delivery) = subscription.consumer.next().await {
            let delivery = delivery.map_err(WakeupError::new)?;
            signals.merge(&message::decode(&delivery.data));
        }
        Err(WakeupError::new("the listener's queue was deleted"))
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Transport for Publisher {
    async fn notify(&self, exchange: &str, topics: &[String]) -> Result<(), WakeupError> {
        let id = Uuid::now_v7().to_string();
        let body = message::encode(topics);
        let mut message =
            Message::new(&id, "", BasicProperties::default(), body).map_err(WakeupError::new)?;
        // If no relay is listening, no queue is bound to the exchange. Let the broker discard the
        // message then, instead of returning it as unroutable.
        message.is_mandatory = false;
        self.publish_signal(exchange, message, BROKER_TIMEOUT)
            .await
            .map_err(WakeupError::new)
    }

    async fn close(&self) {
        Publisher::close(self).await;
    }
}
