//! Redis' publish and subscribe: wakes the relays of every process that can reach the server.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use redis::{Client, Value};
use sea_orm::{DatabaseConnection, DbBackend};

use super::sender::{Sender, Server, within};
use super::{health_check_problem, message};
use crate::delivery::redis_server::RedisServer;
use crate::error::ConfigError;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// How long it may take to connect and subscribe.
const SUBSCRIBED_WITHIN: Duration = Duration::from_secs(30);

/// How long it may take to connect and publish; less than a sender waits.
const PUBLISHED_WITHIN: Duration = Duration::from_secs(20);

/// Wakes relays of all processes through a Redis server, whatever the database: on the channel `hare_outbox`, with the topics of new
/// events as lines of a message. An empty message wakes every relay.
///
/// ```no_run
/// # fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{RedisWakeup, outbox};
///
/// outbox::set_wakeup(RedisWakeup::new("redis://127.0.0.1"))?; // once, before the first event is written or a relay started
/// # Ok(())
/// # }
/// ```
///
/// Topics are gathered for a few milliseconds after their commits, and published by a task of its own: a writer never waits for Redis, nor
/// fails with it. What is not published, because Redis is away or the process dies, relays find by polling. In a plain SeaORM transaction,
/// whose commit nobody sees, only [`signal_after_commit`](crate::signal_after_commit()) signals.
///
/// A relay listens on a connection of its own. If that is lost the relay subscribes again, and polls at once, because Redis
/// [keeps no message](https://redis.io/docs/latest/develop/pubsub/) for who is not there.
pub struct RedisWakeup {
    sender: Arc<Sender<Arc<RedisServer>>>,
    health_check: Duration,
}

impl RedisWakeup {
    /// Uses the server at this address: `redis://[user[:password]@]host[:port]`, or `rediss://` for TLS, which trusts the certificates that
    /// the operating system trusts. Connects when it is first used.
    pub fn new(url: impl AsRef<str>) -> Self {
        Self::on(RedisServer::at(url.as_ref()))
    }

    /// Uses a client of your own, for certificates that the operating system does not know or other settings. It is asked for connections,
    /// which the wakeup opens and closes.
    pub fn with_client(client: Client) -> Self {
        Self::on(RedisServer::new(Ok(client)))
    }

    fn on(server: RedisServer) -> Self {
        Self {
            sender: Sender::new(Arc::new(server), "hare_outbox".to_owned()),
            health_check: Duration::from_secs(30),
        }
    }

    /// The channel. Default `hare_outbox`; not empty. Relays hear only what is published on theirs. It is the same in all databases of a
    /// server.
    #[must_use]
    pub fn channel(self, name: impl Into<String>) -> Self {
        let sender = Sender::new(Arc::clone(&self.sender.server), name.into());
        Self { sender, ..self }
    }

    /// How often a silent subscription is asked for a sign of life, which it must give within the same time; else it is opened again. A
    /// connection that a firewall has forgotten would be silent for ever. Default 30 s, above zero and at most a day.
    #[must_use]
    pub fn health_check(mut self, every: Duration) -> Self {
        self.health_check = every;
        self
    }
}

impl fmt::Debug for RedisWakeup {
    /// Without the address, which may hold a password.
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
        let mut problems = Vec::from_iter(self.sender.server.problem("RedisWakeup"));
        if self.sender.channel.is_empty() {
            problems.push(
                "the channel of `RedisWakeup` is empty: name one, or leave it out to take `hare_outbox`"
                    .to_owned(),
            );
        }
        problems.extend(health_check_problem("RedisWakeup", self.health_check));
        ConfigError::check(problems)
    }

    async fn listen(&self, _: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let Sender { server, channel, .. } = &*self.sender;
        let subscribed = server.subscribe(channel, SUBSCRIBED_WITHIN).await;
        let mut subscription = subscribed.map_err(WakeupError::new)?;
        // Anything may have been written before it listened.
        signals.merge(&[]);
        let silent = || "the subscription at Redis does not answer any more".to_owned();
        loop {
            let next = tokio::time::timeout(self.health_check, subscription.on_message().next()).await;
            match next {
                Ok(Some(message)) => signals.merge(&message::read(message.get_payload_bytes())),
                Ok(None) => return Err(WakeupError::new("the subscription at Redis was closed")),
                // What is published meanwhile is kept for the next round.
                Err(_) => drop(within(self.health_check, subscription.ping::<Value>(), silent).await?),
            }
        }
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Server for Arc<RedisServer> {
    async fn tell(&self, channel: &str, topics: &[String]) -> Result<(), WakeupError> {
        let mut commands = redis::pipe();
        commands.publish(channel, message::write(topics));
        let answers = self.run(commands, PUBLISHED_WITHIN).await;
        let published = answers.into_iter().collect::<Result<Vec<_>, _>>();
        published.map(drop).map_err(WakeupError::new)
    }

    async fn close(&self) {
        RedisServer::close(self).await;
    }
}
