//! A wakeup that uses Redis Pub/Sub to reach the relays of every process.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use redis::{Client, Value};
use sea_orm::{DatabaseConnection, DbBackend};

use super::health_check::health_check_problem;
use super::message;
use super::sender::{Sender, Transport, with_timeout};
use crate::delivery::redis::server::RedisServer;
use crate::error::ConfigError;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// The timeout for connecting and subscribing.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for connecting and publishing. It is chosen to expire before the timeout that
/// [`Sender`] applies to each message.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(20);

/// Wakes the relays of all processes through Redis Pub/Sub. It works with any database.
///
/// The default channel is `hare_outbox`. Each message lists the topics of new events, one per line.
/// An empty message wakes every relay.
///
/// ```no_run
/// # fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{RedisWakeup, outbox};
///
/// // Call this once, before writing an event or starting a relay.
/// outbox::set_wakeup(RedisWakeup::new("redis://127.0.0.1"))?;
/// # Ok(())
/// # }
/// ```
///
/// After a commit, the wakeup buffers topics for a few milliseconds and publishes them in the
/// background, so Redis never delays or fails a write. If Redis is unavailable or the process
/// crashes, relays find the events by polling. After you commit a plain SeaORM transaction, call
/// [`signal_after_commit`](crate::signal_after_commit()).
///
/// Each relay listens on its own connection. If that connection is lost, the relay subscribes again
/// and polls immediately, because Redis [does not keep
/// messages](https://redis.io/docs/latest/develop/pubsub/) for disconnected subscribers.
///
/// After a failover, the wakeup stays on the old primary until that server closes its connections,
/// because a replica also accepts `PUBLISH`. Sentinel closes them when it demotes the server. Until
/// then, relays may find events only by polling.
#[doc(alias = "pubsub")]
pub struct RedisWakeup {
    sender: Arc<Sender<Arc<RedisServer>>>,
    health_check: Duration,
}

impl RedisWakeup {
    /// Creates a wakeup for the server at this URL, in the form
    /// `redis://[user[:password]@]host[:port]`.
    ///
    /// Use `rediss://` for TLS, which trusts the operating system's root certificates. The wakeup
    /// connects on first use. It also accepts a
    /// [Sentinel URL](crate::RedisStreamsDelivery#failover-and-redis-sentinel).
    pub fn new(url: impl AsRef<str>) -> Self {
        Self::from_server(RedisServer::from_url(url.as_ref()))
    }

    /// Creates a wakeup from an existing client, for example to use custom certificates.
    ///
    /// The wakeup opens and closes its own connections through the client.
    pub fn with_client(client: Client) -> Self {
        Self::from_server(RedisServer::new(Ok(client)))
    }

    fn from_server(server: RedisServer) -> Self {
        Self {
            sender: Sender::new(Arc::new(server), "hare_outbox".to_owned()),
            health_check: Duration::from_secs(30),
        }
    }

    /// Sets the Pub/Sub channel. Writers and relays must use the same one.
    ///
    /// The default is `hare_outbox`. The name must not be empty. Channels are shared by all
    /// databases of a Redis server.
    #[must_use]
    pub fn channel(self, name: impl Into<String>) -> Self {
        let sender = Sender::new(Arc::clone(&self.sender.transport), name.into());
        Self { sender, ..self }
    }

    /// Sets how often an idle subscription is checked.
    ///
    /// If the server does not respond within the same period, the relay reconnects. This detects
    /// connections that a firewall has silently dropped.
    ///
    /// The default is 30 s. The interval must be greater than zero and at most one day.
    #[doc(alias = "keepalive")]
    #[must_use]
    pub fn health_check(mut self, every: Duration) -> Self {
        self.health_check = every;
        self
    }
}

impl fmt::Debug for RedisWakeup {
    /// Omits the URL, which may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisWakeup")
            .field("channel", &self.sender.channel)
            .field("health_check", &self.health_check)
            .finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for RedisWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.sender.signal(topics)
    }

    fn check(&self, _: DbBackend) -> Result<(), ConfigError> {
        let mut problems = Vec::from_iter(self.sender.transport.problem("RedisWakeup"));
        if self.sender.channel.is_empty() {
            problems.push(
                "the channel of `RedisWakeup` is empty: set a name, or omit it to use `hare_outbox`"
                    .to_owned(),
            );
        }
        problems.extend(health_check_problem("RedisWakeup", self.health_check));
        ConfigError::check(problems)
    }

    async fn listen(&self, _: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let (server, channel) = (&self.sender.transport, &self.sender.channel);
        let subscribed = server.subscribe(channel, SUBSCRIBE_TIMEOUT).await;
        let mut subscription = subscribed.map_err(WakeupError::new)?;
        // Trigger a poll, because signals sent before this point were missed.
        signals.merge(&[]);
        let timeout_message = || "the Redis subscription did not respond to `PING`".to_owned();
        loop {
            let next =
                tokio::time::timeout(self.health_check, subscription.on_message().next()).await;
            match next {
                Ok(Some(message)) => signals.merge(&message::decode(message.get_payload_bytes())),
                Ok(None) => return Err(WakeupError::new("the Redis subscription was closed")),
                Err(_) => {
                    // The subscription is idle, so check that it is alive. Messages that arrive
                    // during the ping are buffered for the next iteration.
                    let ping = subscription.ping::<Value>();
                    with_timeout(self.health_check, ping, timeout_message).await?;
                }
            }
        }
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Transport for Arc<RedisServer> {
    async fn notify(&self, channel: &str, topics: &[String]) -> Result<(), WakeupError> {
        let mut commands = redis::pipe();
        commands.publish(channel, message::encode(topics));
        for reply in self.run(commands, PUBLISH_TIMEOUT).await {
            reply.map_err(WakeupError::new)?;
        }
        Ok(())
    }

    async fn close(&self) {
        RedisServer::close(self).await;
    }
}
