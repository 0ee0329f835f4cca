//! RabbitMQ: a fanout exchange, and a queue for each listener that is gone with it.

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
use super::sender::{Sender, Server, within};
use crate::delivery::BatchLimits;
use crate::delivery::amqp::{Broker, Message, Publisher, declare_fanout, name_problem, short};
use crate::error::ConfigError;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// The longest name of the exchange, in bytes: a queue's begins with it and has at most 255.
const LONGEST_EXCHANGE: usize = 200;

/// How long it may take to send a signal, or to connect and listen.
const DONE_WITHIN: Duration = Duration::from_secs(30);

/// Wakes relays of all processes through RabbitMQ, whatever the database is. A signal is a message to the exchange `hare_outbox`, which has the
/// topics in order, each on a line; an empty one wakes every relay.
///
/// ```no_run
/// # fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{RabbitMqWakeup, outbox};
///
/// // Once, before the first event is written or a relay started.
/// outbox::set_wakeup(RabbitMqWakeup::new("amqp://user:password@localhost:5672/%2f"))?;
/// # Ok(())
/// # }
/// ```
///
/// Signals go out after the commit: topics are gathered for a few milliseconds and sent together, and no writer waits for the broker. If it
/// cannot be reached, that is logged, and relays find the events by polling. What a process has gathered when it dies is found so, too;
/// [`close`](OutboxWakeup::close) sends it. In a plain SeaORM transaction nobody sees the commit: see
/// [`signal_after_commit`](crate::signal_after_commit()).
///
/// The exchange is a durable fanout exchange and declared when it is first used, so the user needs the permission to configure it. Each process
/// listens on a connection of its own, with a queue that is deleted when it stops.
pub struct RabbitMqWakeup {
    sender: Arc<Sender<Publisher>>,
}

impl RabbitMqWakeup {
    /// Signals through the broker at this URL, like `amqp://user:password@host:5672/vhost`, or `amqps://` with TLS. The virtual host `/`
    /// is written `%2f`. It connects when it first signals or listens, and again when the connection was lost.
    pub fn new(url: &str) -> Self {
        Self::to(Broker::at(url), "hare_outbox")
    }

    /// Signals and listens through a connection of the application's, on channels of its own. It is never closed here, nor opened again: have
    /// it [recover](lapin::ConnectionProperties::enable_auto_recover) by itself.
    pub fn with_connection(connection: Arc<Connection>) -> Self {
        Self::to(Broker::Own(connection), "hare_outbox")
    }

    fn to(broker: Broker, exchange: &str) -> Self {
        let mut publisher = Publisher::new(broker);
        // A name that AMQP does not allow is refused by `check`.
        publisher.declared = short(exchange).ok();
        let sender = Sender::new(publisher, exchange.to_owned());
        Self { sender }
    }

    /// The exchange. Default `hare_outbox`, from 1 to 200 bytes, and not beginning with `amq.`, which the broker keeps for itself. Relays hear
    /// only what is signalled through theirs.
    #[must_use]
    pub fn exchange(self, name: impl AsRef<str>) -> Self {
        Self::to(self.sender.server.broker.clone(), name.as_ref())
    }

    /// Binds a new queue to the exchange, and consumes from it.
    async fn subscribe(&self, exchange: ShortString) -> lapin::Result<Subscription> {
        let connection = self.sender.server.broker.connect().await?;
        let channel = connection.create_channel().await?;
        declare_fanout(&channel, &exchange).await?;
        // With a name of ours: a connection that recovers declares it again, and must not do so with one of the broker's.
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
            .basic_consume(queue, ShortString::default(), options, FieldTable::default())
            .await?;
        Ok(Subscription {
            consumer,
            _channel: channel,
            _connection: connection,
        })
    }
}

/// A queue that is listened to. Dropped, the consumer and the channel end, and with them the queue; then the connection, if it was opened
/// for it.
struct Subscription {
    consumer: Consumer,
    _channel: lapin::Channel,
    _connection: Arc<Connection>,
}

impl fmt::Debug for RabbitMqWakeup {
    /// Without user and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RabbitMqWakeup")
            .field("broker", &self.sender.server.broker)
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
        let mut problems = Vec::from_iter(self.sender.server.broker.problem("RabbitMqWakeup"));
        if name.is_empty() || name.starts_with("amq.") {
            problems.push(format!(
                "the `exchange` of `RabbitMqWakeup` is {name:?}: it must not be empty, nor begin with `amq.`, which only RabbitMQ declares"
            ));
        }
        problems.extend(name_problem("RabbitMqWakeup", "exchange", name, LONGEST_EXCHANGE));
        ConfigError::check(problems)
    }

    async fn listen(&self, _db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let exchange = short(&self.sender.channel).map_err(WakeupError::new)?;
        let late = || format!("RabbitMQ did not let it listen within {DONE_WITHIN:?}");
        let mut subscription = within(DONE_WITHIN, self.subscribe(exchange), late).await?;
        // Anything may have been written before it listened.
        signals.merge(&[]);
        // A connection that recovers by itself ends this too: signals went by unheard.
        while let Some(delivered) = subscription.consumer.next().await {
            let delivered = delivered.map_err(WakeupError::new)?;
            signals.merge(&message::read(&delivered.data));
        }
        Err(WakeupError::new("the queue that listens was deleted"))
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Server for Publisher {
    async fn tell(&self, exchange: &str, topics: &[String]) -> Result<(), WakeupError> {
        let id = Uuid::now_v7().to_string();
        let message = Message::new(&id, "", BasicProperties::default(), message::write(topics));
        let mut message = message.map_err(WakeupError::new)?;
        // A signal that no relay listens to is no failure.
        message.is_mandatory = false;
        let limits = BatchLimits::new(1, DONE_WITHIN);
        let answer = self.publish(exchange, vec![Ok(message)], limits).await.pop();
        answer.transpose().map(drop).map_err(WakeupError::new)
    }

    async fn close(&self) {
        Publisher::close(self).await;
    }
}
